//! Missing data never looks like a clean result.

use kedge_artifact::package::PackageKind::{self, Binary, Deb, Gem, Npm, Rpm};
use kedge_artifact::problem::ProblemSeverity;
use kedge_artifact::time::Timestamp;

use crate::fixture::*;

#[test]
fn coverage_reports_package_counts_and_data_age() {
    let packages = vec![
        package(Deb, "a", "1-1"),
        package(Deb, "b", "1-1"),
        package(Npm, "c", "1.0.0"),
        package(Gem, "d", "1.0.0"),
        package(Binary, "e", "1.0"),
    ];
    let feed = feed(vec![]).covering(&["debian:12", "npm"]);
    let result = matches(distro("debian", "12"), packages, &feed);
    let lines: Vec<(&str, u32, Option<Timestamp>)> =
        result.coverage.iter().map(|c| (c.scope.as_str(), c.package_count, c.fetched)).collect();
    let fetched = Some(Timestamp(1_000));
    assert_eq!(
        lines,
        [("", 1, None), ("debian:12", 2, fetched), ("npm", 1, fetched), ("rubygems", 1, None)]
    );
    assert_eq!(codes(&result), ["advisory_data_missing", "binaries_not_matched"]);
    assert_eq!(result.problems[0].severity, ProblemSeverity::Error);
    assert_eq!(result.problems[0].place, "rubygems");
}

/// A binary without a CPE is not covered by any feed. A binary with a CPE is a gap while NVD has no
/// data.
#[test]
fn programs_are_missed_only_when_nvd_would_know_them() {
    let gaps = |feed: &Feed| -> Vec<String> {
        let packages =
            vec![package(Binary, "own", "1.0"), package(PackageKind::Conda, "openssl", "3.0.1")];
        let result = matches(None, packages, feed);
        kedge_artifact::not_checked::not_checked(&result.problems)
            .into_iter()
            .map(|gap| gap.code)
            .collect()
    };
    assert_eq!(gaps(&feed(vec![])), ["nvd_data_missing"]);
    assert_eq!(gaps(&feed(vec![]).covering(&["cpe"])), [""; 0]);
}

/// A package that an OS package owns is covered by its owner, regardless of its own name and
/// version.
#[test]
fn an_owned_package_is_not_a_separate_gap() {
    let owner = package(Deb, "python3-x", "1-1");
    let mut module = package(PackageKind::Python, "x", "weird one");
    let feed = feed(vec![row("pypi", "x", "A")]).covering(&["debian:12", "pypi"]);
    let gaps = |module: &kedge_artifact::package::Package| {
        let result = matches(distro("debian", "12"), vec![owner.clone(), module.clone()], &feed);
        assert_eq!(codes(&result), ["package_version_unreadable"]);
        kedge_artifact::not_checked::not_checked(&result.problems).len()
    };
    assert_eq!(gaps(&module), 1);
    module.owned_by = Some(owner.id.clone());
    assert_eq!(gaps(&module), 0);
}

#[test]
fn unknown_distributions_are_errors() {
    let feed = feed(vec![row("debian:12", "x", "CVE-1")]);
    let x = || vec![package(Deb, "x", "1-1")];
    let mut mint = distro("linuxmint", "21.3");
    if let Some(mint) = &mut mint {
        mint.id_like = vec!["ubuntu".into(), "debian".into()];
    }
    // No distribution, an unknown one, a derivative with an unknown codename, and an invalid
    // release.
    for distro in [None, distro("templeos", "5"), mint, distro("debian", "twelve")] {
        let result = matches(distro.clone(), x(), &feed);
        assert!(result.findings.is_empty());
        assert_eq!(codes(&result), ["distro_unknown"], "{distro:?}");
        assert_eq!(result.problems[0].severity, ProblemSeverity::Error);
        assert_eq!(result.coverage[0].fetched, None);
    }
}

#[test]
fn packages_of_another_package_manager_are_a_gap() {
    let packages = vec![package(Deb, "x", "1-1"), package(Rpm, "x", "1-1")];
    let feed = feed(vec![row("debian:12", "x", "CVE-1")]);
    let result = matches(distro("debian", "12"), packages, &feed);
    assert_eq!(found(&result), ["CVE-1 x"]);
    assert_eq!(codes(&result), ["distro_unknown"]);
    assert!(result.problems[0].message.contains("rpm"), "{}", result.problems[0].message);
}

#[test]
fn an_image_without_packages_has_no_problems() {
    let result = matches(distro("templeos", "5"), vec![], &feed(vec![]));
    assert!(result.problems.is_empty() && result.coverage.is_empty());
}

#[test]
fn versions_that_cannot_be_read_are_problems() {
    let feed = feed(vec![row("npm", "x", "A"), row("npm", "x", "B").versions(&["weird one"])]);
    let result = matches(None, vec![package(Npm, "x", "weird one")], &feed);
    // The exact text that an advisory lists still matches.
    assert_eq!(found(&result), ["B x"]);
    assert_eq!(codes(&result), ["package_version_unreadable"]);
    assert!(result.problems[0].place.contains("/where/x"), "{}", result.problems[0].place);
    let result = matches(None, vec![package(Npm, "x", "")], &feed);
    assert_eq!(codes(&result), ["package_version_missing"]);
    let empty_deb = package(Deb, "x", "");
    let feed = crate::fixture::feed(vec![row("debian:12", "x", "A")]);
    let result = matches(distro("debian", "12"), vec![empty_deb], &feed);
    assert_eq!(codes(&result), ["package_version_missing"]);
}

#[test]
fn broken_rows_are_problems_and_do_not_hide_good_ones() {
    let feed = feed(vec![
        row("npm", "x", "BROKEN").fixed("soon"),
        row("npm", "x", "HALF").range(None, Some("soon"), None).or_range(None, Some("2.0.0"), None),
        row("npm", "x", "EMPTY").versions(&[]),
        row("npm", "x", "GOOD").fixed("2.0.0"),
    ]);
    let result = matches(None, vec![package(Npm, "x", "1.0.0")], &feed);
    assert_eq!(found(&result), ["GOOD x", "HALF x"]);
    let places: Vec<&str> = result.problems.iter().map(|p| p.place.as_str()).collect();
    assert_eq!(codes(&result), ["advisory_range_unreadable"; 2]);
    assert_eq!(places, ["BROKEN npm x", "EMPTY npm x"]);
}

#[test]
fn a_source_that_cannot_be_read_is_an_error_not_a_clean_image() {
    let mut feed = feed(vec![row("npm", "x", "A")]);
    feed.broken = true;
    let result = matches(None, vec![package(Npm, "x", "1.0.0")], &feed);
    assert!(result.findings.is_empty());
    assert_eq!(codes(&result), ["advisory_data_unreadable"]);
    assert_eq!(result.problems[0].severity, ProblemSeverity::Error);
    assert!(result.problems[0].message.contains("disk gone"));
}

#[test]
fn a_gap_names_why_a_distribution_has_no_data() {
    let message = |id: &str, version: &str, kind| {
        let result = matches(distro(id, version), vec![package(kind, "a", "1-r1")], &feed(vec![]));
        let gap = result.problems.iter().find(|it| it.code == "advisory_data_missing");
        gap.unwrap().message.clone()
    };
    for id in ["wolfi", "chainguard"] {
        let message = message(id, "20230201", PackageKind::Apk);
        assert!(message.contains(&format!("scan with '--enable-feed {id}'")), "{message}");
        assert!(message.contains(&format!("'kedgectl feed driver enable {id}'")), "{message}");
        assert!(message.contains(&format!("'kedgectl db update --driver {id}'")), "{message}");
    }
    assert!(message("ubuntu", "23.10", Deb).contains("omits releases whose support ended"));
    assert!(message("alpine", "3.20.0", PackageKind::Apk).ends_with("not matched"));
}

#[test]
fn a_debian_release_without_tracker_data_has_a_remark() {
    let has_remark = |drivers: &[&str]| {
        let of_driver = |driver: &&str| {
            let mut row = row("debian:10", "openssl", "CVE-2030-1").fixed("1.1-1");
            row.record.driver = (*driver).to_owned();
            row
        };
        let feed = feed(drivers.iter().map(of_driver).collect());
        let result = matches(distro("debian", "10"), vec![package(Deb, "a", "1-1")], &feed);
        codes(&result).contains(&"release_history_missing")
    };
    assert!(has_remark(&["debian-advisories"]));
    assert!(!has_remark(&["debian-advisories", "debian"]));
}
