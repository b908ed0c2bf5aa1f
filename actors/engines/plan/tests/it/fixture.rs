//! An in-memory advisory source, and builders for packages and policies.

use kedge_artifact::advisory::*;
use kedge_artifact::digest::Digest;
use kedge_artifact::distro::Distro;
use kedge_artifact::enrichment::Enrichment;
use kedge_artifact::finding::Matches;
use kedge_artifact::image::Layer;
use kedge_artifact::package::*;
use kedge_artifact::sbom::*;
use kedge_artifact::time::Timestamp;
use kedge_matcher::{MatchOptions, find_matches};
use kedge_plan::{Asset, BaseCandidate, Checks, CurrentBase, PolicyCheck, Prediction, Threshold};
use kedge_policy::document::{PolicyRule, RuleParam};
use kedge_policy::facts::Previous;
use kedge_policy::{Evaluation, ImageFacts, Policy, PolicyContext};
use kedge_remedy::{FixPlan, FixStep};
use std::sync::Arc;

const NOW: Timestamp = Timestamp(1_000);

#[derive(Debug, Default)]
pub(crate) struct Feed(Vec<Candidate>);

impl Feed {
    /// Adds an advisory. Each range is `INTRODUCED..FIXED`, and either end may be empty.
    pub(crate) fn with(
        mut self,
        package: &str,
        id: &str,
        rank: SeverityRank,
        ranges: &[&str],
    ) -> Self {
        let (scope, package) = package.split_once(' ').expect("a scope and a name");
        let (scope, level) = match scope.split_once(':') {
            Some(_) => (Scope::of_label(scope), Level::Source),
            None if scope == "cpe" => (Scope::Cpe, Level::Product),
            None => (Scope::Ecosystem { name: scope.into() }, Level::Module),
        };
        let range = |text: &&str| {
            let (from, to) = text.split_once("..").expect("a range");
            let end = |text: &str| (!text.is_empty()).then(|| text.to_owned());
            Range {
                kind: RangeKind::Ecosystem,
                introduced: end(from),
                fixed: end(to),
                last_affected: None,
            }
        };
        let ranges: Vec<Range> = ranges.iter().map(range).collect();
        let versions: Vec<String> = ranges.iter().filter_map(|it| it.fixed.clone()).collect();
        let state = if versions.is_empty() { FixState::NotFixed } else { FixState::Fixed };
        let affected = Affected {
            scope,
            package: package.into(),
            level,
            verdict: Verdict::Affected,
            ranges,
            versions: Vec::new(),
            qualifiers: Qualifiers::default(),
            fix: Fix { state, versions, ..Fix::default() },
        };
        self.0.push(Candidate { vulnerability: Arc::new(record(id, rank)), affected });
        self
    }

    pub(crate) fn high(self, package: &str, id: &str, ranges: &[&str]) -> Self {
        self.with(package, id, SeverityRank::High, ranges)
    }

    /// Adds an entry to Red Hat's map of repositories.
    pub(crate) fn content_set(self, name: &str, stream: &str) -> Self {
        let mut feed = self.high(&format!("map {name}"), name, &[]);
        let row = &mut feed.0.last_mut().expect("the new row").affected;
        row.scope = Scope::of_label("rhel content sets");
        row.versions.push(stream.into());
        feed
    }

    pub(crate) fn find(&self, sbom: &Sbom) -> Matches {
        find_matches(sbom, self, &MatchOptions::default())
    }
}

fn record(id: &str, rank: SeverityRank) -> Vulnerability {
    let (scheme, value) = (SeverityScheme::Word, rank.as_str().into());
    Vulnerability {
        id: id.into(),
        driver: "test".into(),
        aliases: Vec::new(),
        upstream: Vec::new(),
        status: VulnerabilityStatus::Active,
        published: Some(NOW),
        modified: None,
        withdrawn: None,
        summary: String::new(),
        details: String::new(),
        cwes: Vec::new(),
        ssvc: Ssvc::default(),
        references: Vec::new(),
        severities: vec![Severity { scheme, value, source: "test".into(), score: None, rank }],
    }
}

impl AdvisorySource for Feed {
    fn generation(&self) -> String {
        "test".into()
    }

    fn candidates(&self, scope: &Scope, package: &str) -> Result<Vec<Candidate>, SourceError> {
        let rows = self
            .0
            .iter()
            .filter(|it| it.affected.scope == *scope && it.affected.package == package);
        Ok(rows.cloned().collect())
    }

    fn coverage(&self, scope: &Scope) -> Option<Timestamp> {
        self.0.iter().any(|row| row.affected.scope == *scope).then_some(NOW)
    }

    fn by_id(&self, _: &str) -> Result<Vec<Advisory>, SourceError> {
        Ok(Vec::new())
    }

    fn epss(&self, _: &str) -> Option<Epss> {
        None
    }

    fn kev(&self, _: &str) -> Option<Kev> {
        None
    }

    fn enrichment(&self) -> Enrichment {
        Enrichment { kev: true, epss: true, nvd: true, end_of_life: true }
    }

    fn end_of_life(&self, product: &str, release: &str) -> Option<EndOfLife> {
        (product == "debian" && ["10", "11"].contains(&release)).then(|| EndOfLife {
            product: product.into(),
            release: release.into(),
            support_ends: None,
            life_ends: Some(Timestamp(0)),
        })
    }
}

pub(crate) fn package(kind: PackageKind, name: &str, version: &str, path: &str) -> Package {
    Package {
        id: PackageId::derive(kind, name, version, "", path),
        name: name.into(),
        version: version.into(),
        kind,
        purl: format!("pkg:{kind}/{name}@{version}"),
        architecture: None,
        source: None,
        licenses: Vec::new(),
        locations: vec![Location { path: path.into(), layer: None }],
        owned_by: None,
        author: None,
        hashes: Vec::new(),
        licensing: None,
        development: false,
        size: None,
        origin: None,
        details: PackageDetails::None,
    }
}

pub(crate) fn npm(name: &str, version: &str) -> Package {
    package(PackageKind::Npm, name, version, &format!("/app/node_modules/{name}/package.json"))
}

pub(crate) fn jar(name: &str, version: &str) -> Package {
    let artifact = name.rsplit(':').next().expect("an artifact");
    package(PackageKind::Java, name, version, &format!("/app/lib/{artifact}-{version}.jar"))
}

pub(crate) fn deb(name: &str, version: &str) -> Package {
    package(PackageKind::Deb, name, version, "/var/lib/dpkg/status")
}

/// Returns a Debian 12 image with the given layers, lowest first.
pub(crate) fn image(layers: Vec<(&str, Vec<Package>)>) -> Sbom {
    let mut target = Target {
        kind: TargetKind::Image,
        manifest: None,
        config: None,
        platform: None,
        layers: Vec::new(),
    };
    let mut packages = Vec::new();
    for (name, added) in layers {
        let diff_id = Digest::of(name.as_bytes());
        target.layers.push(Layer { diff_id, blob: None, size: 1 });
        for mut package in added {
            package.locations.iter_mut().for_each(|location| location.layer = Some(diff_id));
            packages.push(package);
        }
    }
    let debian = Distro { id: "debian".into(), version_id: "12".into(), ..Distro::default() };
    Sbom {
        schema: SBOM_SCHEMA,
        generator: Generator { name: "kedge".into(), version: "test".into() },
        target,
        distro: packages.iter().any(|package| package.kind.is_os()).then_some(debian),
        packages,
        problems: Vec::new(),
        relationships: Vec::new(),
        projects: Vec::new(),
        authorship: Default::default(),
        license_texts: Default::default(),
    }
}

pub(crate) fn sbom(packages: Vec<Package>) -> Sbom {
    image(vec![("app", packages)])
}

pub(crate) fn stop_rule(gate: &str, trigger: &str, params: &[(&str, &str)]) -> PolicyRule {
    let param =
        |(name, value): &(&str, &str)| RuleParam { name: (*name).into(), value: (*value).into() };
    PolicyRule {
        id: format!("{gate}-{trigger}-{}", params.last().map_or("", |it| it.1)),
        gate: gate.into(),
        trigger: trigger.into(),
        action: "STOP".into(),
        description: None,
        params: params.iter().map(param).collect(),
        recommendation: None,
        warn_until: None,
    }
}

/// Returns a policy that stops on high and critical findings, and on `more`.
pub(crate) fn policy(more: Vec<PolicyRule>) -> Policy {
    let params = [("package_type", "all"), ("severity_comparison", ">="), ("severity", "high")];
    let mut document = kedge_policy::default::default_policy();
    document.rule_sets[0].rules =
        [vec![stop_rule("vulnerabilities", "package", &params)], more].concat();
    Policy::new(document)
}

pub(crate) fn evaluate(policy: &Policy, sbom: &Sbom, matches: &Matches) -> Evaluation {
    let facts = ImageFacts {
        registry: "registry.example.com",
        repository: "app",
        tag: "1",
        digest: &Digest::of(b"app"),
        image_id: None,
        sbom,
        files: None,
        extras: None,
        altered: None,
        matches: Some(matches),
        first_seen: None,
        since: None,
        previous: Previous::Unknown,
        context: PolicyContext::default(),
        dockerfile: None,
        size: None,
        layer_count: None,
        architecture: "amd64",
        os: "linux",
    };
    kedge_policy::evaluate(policy, &facts, NOW)
}

#[derive(Default)]
pub(crate) struct Setup<'a> {
    pub(crate) policy: Option<&'a Policy>,
    pub(crate) threshold: Threshold,
    pub(crate) base: Option<CurrentBase<'a>>,
    pub(crate) candidates: &'a [BaseCandidate<'a>],
}

impl Setup<'_> {
    pub(crate) fn plan(&self, sbom: &Sbom, feed: &Feed) -> FixPlan {
        let matches = feed.find(sbom);
        let current = self.policy.map(|policy| evaluate(policy, sbom, &matches));
        let predict =
            |it: &Prediction<'_>| evaluate(self.policy.expect("a policy"), it.sbom, it.matches);
        let policy = self.policy.zip(current.as_ref()).map(|(policy, current)| PolicyCheck {
            document: policy.document(),
            current,
            evaluate: &predict,
        });
        let Self { base, candidates, threshold, .. } = *self;
        let asset = Asset {
            name: "app:1",
            noun: "image",
            sbom,
            matches: &matches,
            problems: &[],
            base,
            candidates,
        };
        kedge_plan::plan(
            &asset,
            &Checks {
                find: &|sbom| feed.find(sbom),
                policy,
                threshold,
                secret_count: 0,
                accepts_gap: &|_| false,
            },
        )
    }
}

pub(crate) fn headlines(steps: &[FixStep]) -> Vec<String> {
    steps.iter().map(FixStep::headline).collect()
}
