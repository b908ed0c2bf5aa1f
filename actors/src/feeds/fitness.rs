//! Checks whether a new generation is fit to replace the active generation. Each document was
//! already compared with its previous version when it was read. This module checks the generation
//! as a whole.

use kedge_artifact::advisory::{AdvisorySource, Scope, SourceError};
use std::collections::{BTreeMap, BTreeSet};

/// Maximum percentage of records that a new generation may lose.
const LOST_PERCENT_MAX: u64 = 25;

/// Below this record count, a loss is not significant.
const RECORDS_MIN: u64 = 1_000;

/// Packages that always have known vulnerabilities, one per kind of data. If the active generation
/// has advisories for such a package and the new generation has none, the build is faulty.
const CANARIES: &[(&str, &str)] = &[
    ("pypi", "django"),
    ("npm", "lodash"),
    ("maven", "org.apache.logging.log4j:log4j-core"),
    ("go", "stdlib"),
    ("crates.io", "openssl"),
    ("rubygems", "rails"),
    ("nuget", "newtonsoft.json"),
    ("packagist", "symfony/http-kernel"),
    ("debian:11", "openssl"),
    ("debian:12", "openssl"),
    ("debian:13", "openssl"),
    ("ubuntu:22.04", "openssl"),
    ("ubuntu:24.04", "openssl"),
    ("alpine:3.20", "openssl"),
    ("alpine:3.22", "openssl"),
    ("almalinux:9", "openssl"),
    ("rocky:9", "openssl"),
    ("rhel:9", "openssl"),
    ("amazon:2023", "openssl"),
];

/// The parts of a generation that the check needs.
pub(crate) struct Candidate<'a> {
    pub(crate) data: &'a dyn AdvisorySource,
    /// Record count per driver.
    pub(crate) records: BTreeMap<&'a str, u64>,
}

/// Returns the reason to reject `new`, if any. Data from the drivers in `off` is allowed to be
/// missing.
pub(crate) fn rejection_reason(
    new: &Candidate<'_>,
    old: &Candidate<'_>,
    off: &BTreeSet<String>,
) -> Result<Option<String>, SourceError> {
    let count = |candidate: &Candidate<'_>| -> u64 {
        let kept = candidate.records.iter().filter(|(name, _)| !off.contains(**name));
        kept.map(|(_, records)| records).sum()
    };
    let (before, after) = (count(old), count(new));
    if before >= RECORDS_MIN && after < before - before * LOST_PERCENT_MAX / 100 {
        let text = format!(
            "it has {after} records, over {LOST_PERCENT_MAX}% fewer than the active \
             generation's {before}"
        );
        return Ok(Some(text));
    }
    for (label, package) in CANARIES {
        let scope = Scope::of_label(label);
        let known = old.data.candidates(&scope, package)?;
        // Packages from a disabled driver are expected to disappear.
        let is_missed = !known.is_empty()
            && known.iter().all(|row| !off.contains(&row.vulnerability.driver))
            && new.data.candidates(&scope, package)?.is_empty();
        if is_missed {
            return Ok(Some(format!(
                "it has no advisories for {package} in {label}, but the active generation does"
            )));
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_artifact::advisory::{
        Advisory, Affected, Candidate as Row, EndOfLife, Epss, Fix, Kev, Level, Qualifiers,
        Verdict, Vulnerability, VulnerabilityStatus,
    };
    use kedge_artifact::time::Timestamp;
    use std::sync::Arc;

    /// An advisory source with the given (label, name) packages, all from one driver.
    struct FakeSource(&'static [(&'static str, &'static str)]);

    impl AdvisorySource for FakeSource {
        fn generation(&self) -> String {
            String::new()
        }

        fn candidates(&self, scope: &Scope, package: &str) -> Result<Vec<Row>, SourceError> {
            let label = scope.label();
            if !self.0.contains(&(label.as_str(), package)) {
                return Ok(Vec::new());
            }
            let vulnerability = Arc::new(Vulnerability {
                id: "X-1".into(),
                driver: "osv".into(),
                aliases: Vec::new(),
                upstream: Vec::new(),
                status: VulnerabilityStatus::Active,
                published: None,
                modified: None,
                withdrawn: None,
                summary: String::new(),
                details: String::new(),
                cwes: Vec::new(),
                ssvc: kedge_artifact::advisory::Ssvc::default(),
                references: Vec::new(),
                severities: Vec::new(),
            });
            let affected = Affected {
                scope: scope.clone(),
                package: package.into(),
                level: Level::Module,
                verdict: Verdict::Affected,
                ranges: Vec::new(),
                versions: Vec::new(),
                qualifiers: Qualifiers::default(),
                fix: Fix::default(),
            };
            Ok(vec![Row { vulnerability, affected }])
        }

        fn coverage(&self, _: &Scope) -> Option<Timestamp> {
            None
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

        fn end_of_life(&self, _: &str, _: &str) -> Option<EndOfLife> {
            None
        }
    }

    const FULL: FakeSource = FakeSource(&[("pypi", "django"), ("npm", "lodash")]);
    const CUT: FakeSource = FakeSource(&[("pypi", "django")]);

    fn check(
        new: (&'static FakeSource, u64),
        old: (&'static FakeSource, u64),
        off: &[&str],
    ) -> Option<String> {
        let candidate = |(data, records): (&'static FakeSource, u64)| Candidate {
            data,
            records: [("osv", records)].into(),
        };
        let off = off.iter().map(|name| (*name).to_owned()).collect();
        rejection_reason(&candidate(new), &candidate(old), &off).unwrap()
    }

    #[test]
    fn a_generation_that_lost_many_records_or_a_canary_is_rejected() {
        assert_eq!(check((&FULL, 7_500), (&FULL, 10_000), &[]), None);
        let shrunk = check((&FULL, 7_499), (&FULL, 10_000), &[]).unwrap();
        assert!(shrunk.contains("7499") && shrunk.contains("10000"), "{shrunk}");
        let blind = check((&CUT, 10_000), (&FULL, 10_000), &[]).unwrap();
        assert!(blind.contains("lodash in npm"), "{blind}");
        assert_eq!(check((&FULL, 10), (&CUT, 900), &[]), None, "small ones may change");
    }

    #[test]
    fn data_of_a_disabled_driver_may_be_missing() {
        assert_eq!(check((&CUT, 0), (&FULL, 10_000), &["osv"]), None);
    }
}
