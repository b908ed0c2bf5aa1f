//! Malicious input causes no panic and gives bounded, deterministic output.

use kedge_artifact::advisory::{
    Advisory, AdvisorySource, Candidate, EndOfLife, Epss, Kev, Level, Scope, SourceError,
};
use kedge_artifact::enrichment::Enrichment;
use kedge_artifact::package::{PackageDetails, PackageKind};
use kedge_artifact::problem::ProblemSeverity;
use kedge_artifact::time::Timestamp;
use kedge_matcher::limits::{
    DETAILS_BYTES, FINDINGS_MAX, PROBLEMS_MAX, ROWS_MAX, ROWS_PER_NAME_MAX,
};
use kedge_matcher::{MatchOptions, find_matches};
use proptest::prelude::*;

use crate::fixture::*;

#[test]
fn truncated_problems_are_reported() {
    let packages = (0..PROBLEMS_MAX + 5)
        .map(|index| package(PackageKind::Java, &format!("jar{index:06}"), ""))
        .collect();
    let result = matches(None, packages, &feed(vec![]));
    assert_eq!(result.problems.len(), PROBLEMS_MAX + 1);
    let last = &result.problems[PROBLEMS_MAX];
    assert_eq!(last.code, "problems_truncated");
    assert!(last.message.contains("not listed (limit: 10000)"), "{}", last.message);
    // The more severe problem about missing data survives truncation.
    assert!(codes(&result).contains(&"advisory_data_missing"));
}

/// A source that repeats each of its rows a given number of times.
struct Flood(Vec<Candidate>, usize);

impl AdvisorySource for Flood {
    fn generation(&self) -> String {
        String::new()
    }
    fn candidates(&self, _: &Scope, name: &str) -> Result<Vec<Candidate>, SourceError> {
        let copies = if self.0[0].affected.package == name { self.1 } else { 0 };
        Ok(self.0.iter().flat_map(|row| std::iter::repeat_n(row, copies)).cloned().collect())
    }
    fn coverage(&self, _: &Scope) -> Option<Timestamp> {
        Some(Timestamp(0))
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
    fn enrichment(&self) -> Enrichment {
        Enrichment { end_of_life: true, ..Enrichment::default() }
    }
}

fn candidate(row: Row) -> Candidate {
    Candidate { vulnerability: row.record.into(), affected: row.row }
}

/// A malicious package database can list many binaries for a source with many advisories.
#[test]
fn truncated_findings_are_reported() {
    let rows = 1_000;
    let id = |n: usize| format!("CVE-2030-{}", 10_000 + n);
    let linux = (0..rows).map(|n| candidate(row("debian:12", "linux", &id(n)))).collect();
    let flood = Flood(linux, 1);
    let count = FINDINGS_MAX / rows;
    let packages = (0..count + 3)
        .map(|n| source(package(PackageKind::Deb, &format!("linux-{n}"), "6.1"), "linux", None))
        .collect();
    let sbom = sbom(distro("debian", "12"), packages);
    let result = find_matches(&sbom, &flood, &MatchOptions::default());
    assert_eq!(result.findings.len() + result.suppressed.len(), FINDINGS_MAX);
    assert_eq!(codes(&result), ["findings_truncated"]);
    let problem = &result.problems[0];
    assert_eq!(problem.severity, ProblemSeverity::Error);
    assert!(
        problem.message.contains("limit of 100000 findings")
            && problem.message.contains("3 packages")
    );
    // Unmatched packages are still counted.
    assert_eq!(result.coverage[0].package_count as usize, count + 3);
}

#[test]
fn an_exceeded_row_budget_is_reported() {
    // Rows for other packages are the cheapest and never match.
    let other = row("debian:12", "linux", "CVE-1").level(Level::Module);
    let flood = Flood(vec![candidate(other)], ROWS_PER_NAME_MAX);
    let count = ROWS_MAX / ROWS_PER_NAME_MAX;
    let packages = |count: usize| {
        (0..count)
            .map(|n| source(package(PackageKind::Deb, &format!("p{n}"), "6.1"), "linux", None))
            .collect()
    };
    let run = |count: usize| {
        let sbom = sbom(distro("debian", "12"), packages(count));
        find_matches(&sbom, &flood, &MatchOptions::default())
    };
    let result = run(count + 1);
    assert_eq!(codes(&result), ["advisory_rows_truncated"]);
    assert!(result.problems[0].message.contains("limit of 20000000 advisory rows"));
}

#[test]
fn long_texts_are_cut_between_characters() {
    let text = "é".repeat(DETAILS_BYTES);
    let row = row("npm", "x", "A").edit(|record, _| record.details = text);
    let result = matches(None, vec![package(PackageKind::Npm, "x", "1.0.0")], &feed(vec![row]));
    let details = &result.findings[0].details;
    assert!(details.len() <= DETAILS_BYTES && details.len() > DETAILS_BYTES - 8);
    assert!(details.starts_with("éé") && details.ends_with("é…"));
}

#[test]
fn truncated_rows_of_one_name_are_reported() {
    let row = row("npm", "x", "A").fixed("0.1.0");
    let flood = Flood(vec![candidate(row)], ROWS_PER_NAME_MAX + 1);
    let sbom = sbom(None, vec![package(PackageKind::Npm, "x", "1.0.0")]);
    let result = find_matches(&sbom, &flood, &MatchOptions::default());
    assert_eq!(codes(&result), ["advisory_rows_truncated"]);
    assert!(result.problems[0].message.contains("limit of 200000 per package"));
}

fn text() -> impl Strategy<Value = String> {
    prop_oneof!["[0-9.:~^+-]{0,8}", "[a-c@/:]{0,4}", "\\PC{0,12}"]
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn any_text_gives_a_deterministic_result(
        name in text(), version in text(), fixed in text(), introduced in text(), id in text(),
        distro_id in prop_oneof![Just("debian".to_owned()), Just("almalinux".to_owned()), text()],
        release in prop_oneof![Just("9".to_owned()), text()],
        kind in 0..PackageKind::ALL.len(), owner in text(), epoch in any::<u32>(),
    ) {
        let kind = PackageKind::ALL[kind];
        let mut package = owned_by(source(package(kind, &name, &version), &name, Some(&version)), &owner);
        package.purl = format!("pkg:{name}?epoch={version}");
        package.details = PackageDetails::Rpm { epoch: Some(epoch), module: None, vendor: String::new() };
        let scopes = ["debian:9", "almalinux:9", "npm", "pypi", "go", "maven", "rubygems"];
        let rows = scopes.map(|scope| {
            row(scope, &name, &id).range(Some(&introduced), Some(&fixed), None)
        });
        let feed = feed(rows.into());
        let sbom = sbom(distro(&distro_id, &release), vec![package]);
        let first = find_matches(&sbom, &feed, &MatchOptions::default());
        prop_assert_eq!(&first, &find_matches(&sbom, &feed, &MatchOptions::default()));
        // One package yields at most one match, and its coverage is reported.
        prop_assert!(first.findings.len() + first.suppressed.len() <= 1);
        prop_assert_eq!(first.coverage.iter().map(|c| c.package_count).max(), Some(1));
    }
}
