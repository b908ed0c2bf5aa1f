//! Development dependencies are matched only on request.

use kedge_artifact::finding::ReasonKind;
use kedge_artifact::package::Package;
use kedge_artifact::package::PackageKind::Npm;
use kedge_matcher::{AdvisoryCache, MatchOptions, Matching};

use crate::fixture::*;

fn packages() -> Vec<Package> {
    let mut test = package(Npm, "test", "1.0.0");
    test.development = true;
    vec![package(Npm, "run", "1.0.0"), test]
}

#[test]
fn development_dependencies_are_skipped_and_counted() {
    let feed = feed(vec![row("npm", "run", "CVE-1"), row("npm", "test", "CVE-2")]);
    let result = matches(None, packages(), &feed);
    assert_eq!(found(&result), ["CVE-1 run"]);
    assert_eq!(result.coverage[0].package_count, 1, "coverage has what was compared");
    assert_eq!(codes(&result), ["development_not_matched"]);
    assert_eq!(result.problems[0].message, "1 development dependency");
    assert!(!result.problems[0].is_gap(), "it was left out on purpose");
    let options = MatchOptions { development: true, ..MatchOptions::default() };
    let result = matches_with(None, packages(), &feed, &options);
    assert_eq!(found(&result), ["CVE-1 run", "CVE-2 test"]);
    assert_eq!((result.coverage[0].package_count, codes(&result).len()), (2, 0));
}

#[test]
fn an_explanation_reports_skipped_matches() {
    let feed = feed(vec![row("npm", "test", "CVE-2"), row("npm", "test", "CVE-3").fixed("0.9.0")]);
    let sbom = sbom(None, packages());
    let explain = |id: &str, development: bool| {
        let options = MatchOptions { development, ..MatchOptions::default() };
        let matching = Matching {
            sbom: &sbom,
            source: &feed,
            options: &options,
            cache: &AdvisoryCache::new(),
        };
        let mut reasons = matching.explain_absence(id, None);
        (reasons.remove(0).kind, reasons.len())
    };
    assert_eq!(explain("CVE-2", false), (ReasonKind::Development, 0));
    assert_eq!(explain("CVE-2", true), (ReasonKind::Reported, 0));
    assert_eq!(explain("CVE-3", false), (ReasonKind::Fixed, 0), "there is nothing to leave out");
}
