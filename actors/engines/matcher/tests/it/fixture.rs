//! An in-memory advisory source and builders for rows and packages.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use kedge_artifact::advisory::*;
use kedge_artifact::distro::Distro;
use kedge_artifact::enrichment::Enrichment;
use kedge_artifact::finding::{Finding, Matches};
use kedge_artifact::package::*;
use kedge_artifact::sbom::*;
use kedge_artifact::time::Timestamp;
use kedge_matcher::{MatchOptions, find_matches};

/// `debian:12`, `ubuntu:22.04+esm`, `npm`, `cpe`.
pub(crate) fn scope(label: &str) -> Scope {
    match label.split_once(':') {
        None if label == "cpe" => Scope::Cpe,
        None => Scope::Ecosystem { name: label.into() },
        Some((id, rest)) => {
            let (version, channel) = rest.split_once('+').unwrap_or((rest, ""));
            Scope::Distro { id: id.into(), version: version.into(), channel: channel.into() }
        }
    }
}

#[derive(Clone)]
pub(crate) struct Row {
    pub(crate) record: Vulnerability,
    pub(crate) row: Affected,
}

/// Returns a row that affects all versions of a package. Its level is binary for RPM distributions
/// except Rocky, source for other distributions, module for ecosystems, and product for CPEs.
pub(crate) fn row(scope_label: &str, package: &str, id: &str) -> Row {
    let level = match scope_label.split_once(':').map(|(id, _)| id) {
        None if scope_label == "cpe" => Level::Product,
        None => Level::Module,
        Some("almalinux" | "rhel" | "oracle" | "amazon" | "sles") => Level::Binary,
        Some(_) => Level::Source,
    };
    let record = Vulnerability {
        id: id.into(),
        driver: "test".into(),
        aliases: Vec::new(),
        upstream: Vec::new(),
        status: VulnerabilityStatus::Active,
        published: Some(Timestamp(1)),
        modified: None,
        withdrawn: None,
        summary: format!("summary of {id}"),
        details: String::new(),
        cwes: Vec::new(),
        ssvc: Ssvc::default(),
        references: Vec::new(),
        severities: Vec::new(),
    };
    let row = Affected {
        scope: scope(scope_label),
        package: package.into(),
        level,
        verdict: Verdict::Affected,
        ranges: Vec::new(),
        versions: Vec::new(),
        qualifiers: Qualifiers::default(),
        fix: Fix::default(),
    };
    Row { record, row }.range(None, None, None)
}

fn owned(texts: &[&str]) -> Vec<String> {
    texts.iter().map(|text| (*text).to_owned()).collect()
}

impl Row {
    fn with(mut self, change: impl FnOnce(&mut Vulnerability, &mut Affected)) -> Self {
        change(&mut self.record, &mut self.row);
        self
    }

    /// Replaces the ranges.
    pub(crate) fn range(self, from: Option<&str>, fixed: Option<&str>, last: Option<&str>) -> Self {
        self.with(|_, row| row.ranges.clear()).or_range(from, fixed, last)
    }

    pub(crate) fn or_range(
        self,
        from: Option<&str>,
        fixed: Option<&str>,
        last: Option<&str>,
    ) -> Self {
        self.with(|_, row| {
            row.ranges.push(Range {
                kind: RangeKind::Ecosystem,
                introduced: from.map(str::to_owned),
                fixed: fixed.map(str::to_owned),
                last_affected: last.map(str::to_owned),
            });
        })
    }

    pub(crate) fn fixed(self, version: &str) -> Self {
        self.range(None, Some(version), None).with(|_, row| {
            row.fix.state = FixState::Fixed;
            row.fix.versions = vec![version.to_owned()];
        })
    }

    pub(crate) fn versions(self, versions: &[&str]) -> Self {
        self.with(|_, row| {
            row.ranges.clear();
            row.versions = owned(versions);
        })
    }

    pub(crate) fn aliases(self, ids: &[&str]) -> Self {
        self.with(|record, _| record.aliases = owned(ids))
    }

    pub(crate) fn upstream(self, ids: &[&str]) -> Self {
        self.with(|record, _| record.upstream = owned(ids))
    }

    pub(crate) fn verdict(self, verdict: Verdict) -> Self {
        self.with(|_, row| row.verdict = verdict)
    }

    pub(crate) fn unaffected(self) -> Self {
        self.verdict(Verdict::Unaffected)
    }

    pub(crate) fn level(self, level: Level) -> Self {
        self.with(|_, row| row.level = level)
    }

    pub(crate) fn module(self, module: &str) -> Self {
        self.with(|_, row| row.qualifiers.module = Some(module.into()))
    }

    pub(crate) fn architecture(self, architecture: &str) -> Self {
        self.with(|_, row| row.qualifiers.architectures = vec![architecture.into()])
    }

    pub(crate) fn state(self, state: FixState) -> Self {
        self.with(|_, row| row.fix.state = state)
    }

    pub(crate) fn withdrawn(self) -> Self {
        self.with(|record, _| record.withdrawn = Some(Timestamp(2)))
    }

    pub(crate) fn status(self, status: VulnerabilityStatus) -> Self {
        self.with(|record, _| record.status = status)
    }

    pub(crate) fn severity(self, scheme: SeverityScheme, rank: SeverityRank, source: &str) -> Self {
        self.with(|record, _| {
            record.severities.push(Severity {
                scheme,
                value: rank.as_str().into(),
                source: source.into(),
                score: None,
                rank,
            });
        })
    }

    pub(crate) fn edit(self, change: impl FnOnce(&mut Vulnerability, &mut Affected)) -> Self {
        self.with(change)
    }
}

#[derive(Default)]
pub(crate) struct Feed {
    pub(crate) rows: Vec<Row>,
    pub(crate) covered: BTreeSet<Scope>,
    pub(crate) epss: BTreeMap<String, f64>,
    pub(crate) kev: BTreeSet<String>,
    pub(crate) ends: Vec<EndOfLife>,
    pub(crate) broken: bool,
    /// Scopes whose feed has not been downloaded yet, with its name.
    pub(crate) pending: BTreeMap<Scope, &'static str>,
}

/// Covers the scopes of its rows.
pub(crate) fn feed(rows: Vec<Row>) -> Feed {
    let covered = rows.iter().map(|row| row.row.scope.clone()).collect();
    Feed { rows, covered, ..Feed::default() }
}

impl Feed {
    /// Changes every row.
    pub(crate) fn edit_all(mut self, change: impl Fn(Row) -> Row) -> Self {
        self.rows = self.rows.into_iter().map(change).collect();
        self
    }

    pub(crate) fn covering(mut self, labels: &[&str]) -> Self {
        self.covered.extend(labels.iter().map(|label| scope(label)));
        self
    }
}

impl AdvisorySource for Feed {
    fn generation(&self) -> String {
        "test-generation".into()
    }

    fn candidates(&self, scope: &Scope, package: &str) -> Result<Vec<Candidate>, SourceError> {
        if self.broken {
            return Err(SourceError("disk gone".into()));
        }
        let wanted = |row: &&Row| {
            let name = row.row.package.as_str();
            let is_named = name == package || scope.short_name(name) == Some(package);
            row.row.scope == *scope && is_named
        };
        let candidate = |row: &Row| Candidate {
            vulnerability: Arc::new(row.record.clone()),
            affected: row.row.clone(),
        };
        Ok(self.rows.iter().filter(wanted).map(candidate).collect())
    }

    fn coverage(&self, scope: &Scope) -> Option<Timestamp> {
        self.covered.contains(scope).then_some(Timestamp(1_000))
    }

    fn pending_feed(&self, scope: &Scope) -> Option<&str> {
        self.pending.get(scope).copied()
    }

    fn by_id(&self, id: &str) -> Result<Vec<Advisory>, SourceError> {
        let named =
            |row: &&Row| row.record.id == id || row.record.aliases.iter().any(|alias| alias == id);
        let advisory = |row: &Row| Advisory {
            vulnerability: row.record.clone(),
            affected: vec![row.row.clone()],
        };
        Ok(self.rows.iter().filter(named).map(advisory).collect())
    }

    fn epss(&self, cve: &str) -> Option<Epss> {
        self.epss.get(cve).map(|score| Epss {
            score: *score,
            percentile: *score,
            date: Timestamp(1_000),
        })
    }

    fn kev(&self, cve: &str) -> Option<Kev> {
        self.kev.contains(cve).then(|| Kev {
            added: Timestamp(1_000),
            due: None,
            ransomware: false,
            action: "update".into(),
        })
    }

    fn enrichment(&self) -> Enrichment {
        Enrichment { kev: true, epss: true, nvd: true, end_of_life: true }
    }

    fn end_of_life(&self, product: &str, release: &str) -> Option<EndOfLife> {
        self.ends.iter().find(|end| end.product == product && end.release == release).cloned()
    }
}

/// Returns a package whose ID is its name.
pub(crate) fn package(kind: PackageKind, name: &str, version: &str) -> Package {
    Package {
        id: PackageId(name.into()),
        name: name.into(),
        version: version.into(),
        kind,
        purl: format!("pkg:{kind}/{name}@{version}"),
        architecture: None,
        source: None,
        licenses: Vec::new(),
        locations: vec![Location { path: format!("/where/{name}"), layer: None }],
        owned_by: None,
        author: None,
        hashes: Vec::new(),
        licensing: None,
        development: false,
        size: None,
        origin: kind.is_os().then(|| "Maintainers <team@debian.org>".into()),
        details: PackageDetails::None,
    }
}

pub(crate) fn source(mut package: Package, name: &str, version: Option<&str>) -> Package {
    let version = version.map(str::to_owned);
    package.source = Some(SourcePackage { name: name.into(), version });
    package
}

pub(crate) fn owned_by(mut package: Package, owner: &str) -> Package {
    package.owned_by = Some(PackageId(owner.into()));
    package
}

pub(crate) fn distro(id: &str, version: &str) -> Option<Distro> {
    Some(Distro { id: id.into(), version_id: version.into(), ..Distro::default() })
}

pub(crate) fn sbom(distro: Option<Distro>, packages: Vec<Package>) -> Sbom {
    Sbom {
        schema: SBOM_SCHEMA,
        generator: Generator { name: "kedge".into(), version: "test".into() },
        target: Target {
            kind: TargetKind::Directory,
            manifest: None,
            config: None,
            platform: None,
            layers: Vec::new(),
        },
        distro,
        packages,
        problems: Vec::new(),
        relationships: Vec::new(),
        projects: Vec::new(),
        authorship: Default::default(),
        license_texts: Default::default(),
    }
}

/// Matches with default options.
pub(crate) fn matches(distro: Option<Distro>, packages: Vec<Package>, feed: &Feed) -> Matches {
    find_matches(&sbom(distro, packages), feed, &MatchOptions::default())
}

/// `id package` of every finding, in order.
pub(crate) fn found(matches: &Matches) -> Vec<String> {
    let line = |f: &Finding| format!("{} {}", f.vulnerability, f.package_name);
    matches.findings.iter().map(line).collect()
}

/// `rule id package` of every suppressed match, in order.
pub(crate) fn suppressed(matches: &Matches) -> Vec<String> {
    matches
        .suppressed
        .iter()
        .map(|s| format!("{} {} {}", s.rule, s.finding.vulnerability, s.finding.package_name))
        .collect()
}

/// Codes of all problems, in order.
pub(crate) fn codes(matches: &Matches) -> Vec<&str> {
    matches.problems.iter().map(|problem| problem.code.as_str()).collect()
}

/// Returns a binary with declared CPEs (`part:vendor:product:version:update:…`), padded with `*`.
pub(crate) fn program(name: &str, version: &str, cpes: &[&str]) -> Package {
    let full = |cpe: &&str| {
        let missing = 11 - cpe.split(':').count();
        format!("cpe:2.3:{cpe}{}", ":*".repeat(missing))
    };
    let mut package = package(PackageKind::Binary, name, version);
    let (evidence, cpes) = ("classifier".to_owned(), cpes.iter().map(full).collect());
    package.details = PackageDetails::Program { evidence, cpes };
    package
}

/// Matches with default options, and lists the matches of kernel headers.
pub(crate) fn matches_with_headers(
    distro: Option<Distro>,
    packages: Vec<Package>,
    feed: &Feed,
) -> Matches {
    let options = MatchOptions { kernel_headers: true, ..MatchOptions::default() };
    matches_with(distro, packages, feed, &options)
}

pub(crate) fn matches_with(
    distro: Option<Distro>,
    packages: Vec<Package>,
    feed: &Feed,
    options: &MatchOptions,
) -> Matches {
    find_matches(&sbom(distro, packages), feed, options)
}
