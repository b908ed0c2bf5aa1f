//! Converts OVAL definitions to advisories.

use super::dialect::{SAP, VersionCondition};
use super::{Definition, Test};
use crate::source::Dialect;
use crate::{limits, record, severity, streams, text};
use kedge_artifact::advisory::{Advisory, Affected, FixState, Level, Scope, Vulnerability};
use std::collections::{BTreeMap, BTreeSet};

/// The context shared by all definitions in a document.
pub(super) struct Reader<'a> {
    pub(super) driver: &'a str,
    pub(super) document: &'a str,
    pub(super) dialect: Dialect,
    /// The release to use if definitions do not name one.
    pub(super) release: Option<String>,
    /// Set if the document is complete for only one release.
    pub(super) single_release: Option<String>,
}

/// The key by which tests are grouped into rows.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Key<'a> {
    scope: Scope,
    name: &'a str,
    module: &'a str,
}

/// Version conditions and the architectures that they apply to.
type Tests<'a> = BTreeMap<&'a VersionCondition, BTreeSet<&'a str>>;

impl Reader<'_> {
    /// Returns the advisory for a definition, or `None` if it only covers other products.
    pub(super) fn advisory(
        &self,
        definition: &Definition,
        tests: &[Test],
    ) -> Result<Option<Advisory>, String> {
        if definition.too_large {
            return Err(format!("too many criteria (limit: {})", limits::OVAL_CRITERIA));
        }
        let vulnerability = self.vulnerability(definition)?;
        if tests.is_empty() {
            return Ok(None);
        }
        check(tests)?;

        let mut grouped: BTreeMap<Key<'_>, Tests<'_>> = BTreeMap::new();
        for test in tests {
            let module = test.gate.module.as_deref().unwrap_or_default();
            let architecture = test.gate.architecture.as_deref().unwrap_or_default();
            for scope in self.scopes(test)? {
                let key = Key { scope, name: &test.name, module };
                let versions = grouped.entry(key).or_default();
                versions.entry(&test.condition).or_default().insert(architecture);
            }
        }
        let mut affected = Vec::new();
        for (key, tests) in &grouped {
            let build = build_after(&grouped, key, tests);
            let rows = self.rows(key, tests, build, definition, &vulnerability.id);
            if let Some(scope) = inherited_scope(&grouped, key) {
                let lend = |row: &Affected| Affected { scope: scope.clone(), ..row.clone() };
                affected.extend(rows.iter().map(lend));
            }
            if !is_sap_scope(&key.scope) {
                affected.extend(rows);
            }
        }
        if affected.len() > limits::ROWS {
            return Err(format!("too many affected packages (limit: {})", limits::ROWS));
        }
        Ok((!affected.is_empty()).then_some(Advisory { vulnerability, affected }))
    }

    fn vulnerability(&self, definition: &Definition) -> Result<Vulnerability, String> {
        let references = &definition.references;
        let of = |source: &str| references.iter().find(|r| r.source.eq_ignore_ascii_case(source));
        let (id, reference) = match self.dialect {
            Dialect::Oracle => {
                let erratum = of("elsa").ok_or("definition has no erratum reference")?;
                (erratum.id.trim(), Some(erratum))
            }
            Dialect::Suse => (definition.title.trim(), of("SUSE CVE")),
            Dialect::AzureLinux => {
                let cve = of("CVE").ok_or("definition has no CVE reference")?;
                (cve.id.trim(), Some(cve))
            }
        };
        if !text::is_id(id) {
            return Err("invalid advisory ID".into());
        }
        let mut record = record::vulnerability(self.driver, id);
        if self.dialect == Dialect::Oracle {
            record.upstream = record::cves(references.iter().map(|r| r.id.as_str()));
            let title = definition.title.split_once(": ").map_or("", |(_, title)| title);
            record.summary = text::line(title, limits::SUMMARY_CHARS);
        }
        record.published = definition.issued.parse().ok();
        record.details = text::truncate(&definition.description, limits::DETAILS_CHARS);
        record.references = reference.map(|r| record::link(&r.url)).unwrap_or_default();
        record.severities.extend(severity::word(&definition.severity, self.driver));
        for (cve, vector) in &definition.vectors {
            let Some(rating) = severity::vector(vector, self.driver) else { continue };
            if record.upstream.len() > 1 && text::is_cve(cve) {
                record.severities.push(rating.only_for(cve));
                continue;
            }

            // SUSE also lists NVD's vector, which is often identical.
            if record.severities.len() < limits::SEVERITIES && !record.severities.contains(&rating)
            {
                record.severities.push(rating);
            }
        }
        Ok(record)
    }

    fn scopes(&self, test: &Test) -> Result<Vec<Scope>, String> {
        match (&test.gate.platforms, &self.release) {
            (Some(platforms), _) => {
                Ok(platforms.iter().filter(|scope| self.covers(scope)).cloned().collect())
            }
            (None, Some(release)) => Ok(vec![record::distro(self.driver, release, "")]),
            (None, None) => Err(format!("the test for {} has no release", test.name)),
        }
    }

    /// Returns true if the document covers this release. Products that share packages appear in
    /// each other's documents, but with incomplete data.
    fn covers(&self, scope: &Scope) -> bool {
        let Scope::Distro { id, version, .. } = scope else { return false };
        if let Some(release) = &self.single_release {
            return id == self.driver && version == release;
        }

        self.is_of_family(id) && record::is_release(version)
    }

    fn is_of_family(&self, id: &str) -> bool {
        match self.document {
            name if name.starts_with("suse.linux.enterprise.server.") => id == "sles",
            name if name.starts_with("suse.") => id == "sle-micro",
            name if name.starts_with("opensuse.leap.") => id == "opensuse-leap",
            name if name.starts_with("opensuse.") => id == "opensuse-tumbleweed",
            _ => true,
        }
    }

    /// Returns true if a test is for the document's distribution, in a release of an unknown form.
    pub(super) fn has_unknown_release(&self, tests: &[Test]) -> bool {
        let is_unknown = |scope: &Scope| {
            matches!(scope, Scope::Distro { id, version, .. }
                if self.is_of_family(id) && !record::is_release(version))
        };
        tests.iter().filter_map(|test| test.gate.platforms.as_deref()).flatten().any(is_unknown)
    }

    /// Azure Linux lists source packages; the other vendors list binary packages.
    fn level(&self) -> Level {
        match self.dialect {
            Dialect::AzureLinux => Level::Source,
            Dialect::Oracle | Dialect::Suse => Level::Binary,
        }
    }

    fn rows(
        &self,
        key: &Key<'_>,
        tests: &Tests<'_>,
        build: Option<&str>,
        definition: &Definition,
        id: &str,
    ) -> Vec<Affected> {
        let (scope, name, level) = (&key.scope, key.name, self.level());
        let is_start = |it: &&VersionCondition| {
            matches!(it, VersionCondition::Never | VersionCondition::After(_))
        };
        if tests.keys().all(is_start) {
            return vec![record::unaffected(scope, name, level)];
        }
        // Architectures matter only where they have different versions.
        let apart = tests.values().collect::<BTreeSet<_>>().len() > 1;
        let architectures: BTreeSet<&str> = match apart {
            true => tests.values().flatten().copied().collect(),
            false => BTreeSet::from([""]),
        };
        let mut rows = Vec::new();
        for architecture in architectures {
            let here = |(_, on): &(&&VersionCondition, &BTreeSet<&str>)| {
                !apart || on.contains(architecture)
            };
            let conditions: Vec<&VersionCondition> =
                tests.iter().filter(here).map(|(conditions, _)| *conditions).collect();
            for mut row in versions(scope, name, level, &conditions, build) {
                if self.dialect == Dialect::AzureLinux {
                    row.ranges[0].introduced = conditions.iter().find_map(|it| lower_bound(it));
                }
                if self.dialect == Dialect::Oracle {
                    row.qualifiers.module = Some(key.module.to_owned());
                    row.fix.advisory = id.to_owned();
                    row.fix.available = definition.issued.parse().ok();
                }
                if row.fix.state == FixState::Fixed && !definition.advisory_date.is_empty() {
                    row.fix.available = definition.advisory_date.trim().parse().ok();
                }
                if !architecture.is_empty() {
                    row.qualifiers.architectures = vec![architecture.to_owned()];
                }
                rows.push(row);
            }
        }
        rows
    }
}

/// Returns `0:1.19.0` for Microsoft's "greater than `0:1.19.0.cm2`".
fn lower_bound(condition: &VersionCondition) -> Option<String> {
    let VersionCondition::After(bound) = condition else { return None };
    let (version, _) = bound.rsplit_once(".cm").or(bound.rsplit_once(".azl"))?;
    (version != "0:0.0.0" && streams::is_version(version)).then(|| version.to_owned())
}

fn check(tests: &[Test]) -> Result<(), String> {
    let has_valid_name = |test: &Test| text::is_word(&test.name, limits::NAME_CHARS);
    let has_valid_version = |test: &Test| match &test.condition {
        VersionCondition::Before(version)
        | VersionCondition::UpTo(version)
        | VersionCondition::Exactly(version) => streams::is_version(version),
        VersionCondition::Always | VersionCondition::Never | VersionCondition::After(_) => true,
    };

    // The packages of one build are adjacent, and validating their version is slow.
    let mut builds = tests.chunk_by(|a, b| a.condition == b.condition);
    if tests.iter().all(has_valid_name) && builds.all(|build| has_valid_version(&build[0])) {
        Ok(())
    } else {
        Err("invalid package name or version".into())
    }
}

fn versions(
    scope: &Scope,
    name: &str,
    level: Level,
    condition: &[&VersionCondition],
    build: Option<&str>,
) -> Vec<Affected> {
    let mut rows = Vec::new();
    let mut fixes: Vec<&str> = Vec::new();
    if let Some(last) = last_patched(condition.iter().copied()) {
        // The upper bound here is not a fix. It is the first kernel that has a live patch.
        return vec![match build {
            Some(build) => record::fixed(scope, name, level, build),
            None => up_to(scope, name, level, last),
        }];
    }
    for condition in condition {
        match condition {
            VersionCondition::Before(version) => fixes.push(version),
            VersionCondition::UpTo(version) => rows.push(up_to(scope, name, level, version)),
            VersionCondition::Always => {
                rows.push(record::open(scope, name, level, FixState::NotFixed))
            }
            VersionCondition::Never | VersionCondition::After(_) | VersionCondition::Exactly(_) => {
            }
        }
    }
    for (index, range) in streams::ranges(&fixes, false) {
        let mut row = record::fixed(scope, name, level, fixes[index]);
        row.ranges = vec![range];
        rows.push(row);
    }
    rows
}

fn up_to(scope: &Scope, name: &str, level: Level, version: &str) -> Affected {
    let mut row = record::open(scope, name, level, FixState::NotFixed);
    row.ranges[0].last_affected = Some(version.to_owned());
    row
}

/// Returns the newest individually listed kernel. SUSE lists kernels individually because each has
/// its own live patches.
fn last_patched<'a>(condition: impl Iterator<Item = &'a VersionCondition>) -> Option<&'a str> {
    let exact = |condition: &'a VersionCondition| match condition {
        VersionCondition::Exactly(version) => Some(version.as_str()),
        VersionCondition::Before(_)
        | VersionCondition::UpTo(_)
        | VersionCondition::Always
        | VersionCondition::After(_)
        | VersionCondition::Never => None,
    };
    condition.filter_map(exact).max_by(|a, b| streams::compare(a, b))
}

/// Returns the first kernel version after the last vulnerable one, taken from the other packages of
/// the same build.
fn build_after<'a>(
    grouped: &BTreeMap<Key<'_>, Tests<'a>>,
    key: &Key<'_>,
    tests: &Tests<'_>,
) -> Option<&'a str> {
    let last = last_patched(tests.keys().copied())?;
    let built = |(other, _): &(&Key<'_>, &Tests<'a>)| {
        other.scope == key.scope && other.name.starts_with("kernel-")
    };
    let fix = |condition: &'a VersionCondition| match condition {
        VersionCondition::Before(version) if streams::compare(version, last).is_gt() => {
            Some(version.as_str())
        }
        VersionCondition::Before(_)
        | VersionCondition::UpTo(_)
        | VersionCondition::Exactly(_)
        | VersionCondition::Always
        | VersionCondition::After(_)
        | VersionCondition::Never => None,
    };
    let fixes = grouped.iter().filter(built).flat_map(|(_, tests)| tests.keys().copied());
    fixes.filter_map(fix).min_by(|a, b| streams::compare(a, b))
}

/// Returns the base release's scope if it should inherit these rows. SUSE continues to update the
/// same packages in its paid extended support channels (LTSS, SAP), and its images contain those
/// updates. If only these channels have data for a package, that data also applies to the base
/// release.
fn inherited_scope(grouped: &BTreeMap<Key<'_>, Tests<'_>>, key: &Key<'_>) -> Option<Scope> {
    let Scope::Distro { id, version, channel } = &key.scope else { return None };
    let has_tests = |channel: &str| {
        let scope = record::distro(id, version, channel);
        grouped.contains_key(&Key { scope, ..key.clone() })
    };
    let lends = match channel.as_str() {
        "ltss" => !has_tests(""),
        SAP => !has_tests("") && !has_tests("ltss"),
        _ => false,
    };
    lends.then(|| record::distro(id, version, ""))
}

fn is_sap_scope(scope: &Scope) -> bool {
    matches!(scope, Scope::Distro { channel, .. } if channel == SAP)
}
