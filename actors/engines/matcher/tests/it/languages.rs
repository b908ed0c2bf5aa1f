//! Language ecosystems: names, schemes, lists of versions, Go's main module.

use kedge_artifact::advisory::{FixState, RangeKind};
use kedge_artifact::finding::MatchRule;
use kedge_artifact::go::GoCode;
use kedge_artifact::package::{Package, PackageDetails, PackageKind};

use crate::fixture::*;

fn go(name: &str, version: &str, main: bool, toolchain: &str) -> Package {
    let mut package = package(PackageKind::Go, name, version);
    let (toolchain, sum, code) = (toolchain.into(), String::new(), GoCode::default());
    package.details = PackageDetails::Go { main, toolchain, sum, code };
    package
}

#[test]
fn each_ecosystem_uses_its_own_data_and_order() {
    let check = |kind, scope: &str, name: &str, fixed: &str, inside: &str, outside: &str| {
        let feed = feed(vec![row(scope, name, "X-1").fixed(fixed)]);
        let result = matches(None, vec![package(kind, name, inside)], &feed);
        assert_eq!(found(&result), [format!("X-1 {name}")], "{inside} < {fixed}");
        assert_eq!(result.findings[0].why.rule, MatchRule::Ecosystem);
        let result = matches(None, vec![package(kind, name, outside)], &feed);
        assert!(result.findings.is_empty(), "{outside} is not < {fixed}");
        assert!(result.problems.is_empty());
    };
    check(PackageKind::Python, "pypi", "django", "4.2", "4.2rc1", "4.2.post1");
    check(PackageKind::Npm, "npm", "@scope/Name", "2.0.0", "2.0.0-beta.1", "2.0.0");
    check(PackageKind::Java, "maven", "org.x:y", "2.15.0", "2.15.0-rc1", "2.15.0.Final");
    check(PackageKind::Go, "go", "golang.org/x/net", "0.17.0", "v0.9.0", "v0.17.0");
    check(PackageKind::Rust, "crates.io", "time", "0.2.23", "0.2.9", "0.3.0");
    check(PackageKind::Gem, "rubygems", "rails", "7.0.4.1", "7.0.4", "7.0.4.1");
    check(PackageKind::Composer, "packagist", "symfony/http-kernel", "5.4.20", "5.4.3", "6.0.0");
    check(PackageKind::Nuget, "nuget", "newtonsoft.json", "13.0.1", "12.0.3.1", "13.0.1.0");
}

#[test]
fn names_are_normalized_per_ecosystem() {
    let feed = feed(vec![row("pypi", "zope-interface", "P"), row("nuget", "a.b", "N")]);
    let packages = vec![
        package(PackageKind::Python, "Zope.Interface", "1.0"),
        package(PackageKind::Nuget, "A.B", "1.0"),
    ];
    assert_eq!(found(&matches(None, packages, &feed)), ["N A.B", "P Zope.Interface"]);
}

#[test]
fn ecosystems_do_not_mix() {
    let feed = feed(vec![row("npm", "requests", "X-1")]).covering(&["pypi"]);
    let result = matches(None, vec![package(PackageKind::Python, "requests", "1.0")], &feed);
    assert!(result.findings.is_empty());
}

#[test]
fn several_ranges_and_listed_versions() {
    let feed = feed(vec![
        row("npm", "x", "RANGES")
            .range(Some("0"), Some("1.5.0"), None)
            .or_range(Some("2.0.0"), None, Some("2.3.0"))
            .edit(|_, row| row.fix.versions = vec!["1.5.0".into(), "2.3.1".into()]),
        row("npm", "x", "LIST").versions(&["2.1.0", "not a version"]),
    ]);
    let ids =
        |version: &str| found(&matches(None, vec![package(PackageKind::Npm, "x", version)], &feed));
    assert_eq!(ids("1.0.0"), ["RANGES x"]);
    assert_eq!(ids("1.5.0"), [""; 0]);
    assert_eq!(ids("2.1.0"), ["LIST x", "RANGES x"]);
    assert_eq!(ids("2.3.0"), ["RANGES x"]);
    assert_eq!(ids("2.3.1"), [""; 0]);
    let result = matches(None, vec![package(PackageKind::Npm, "x", "2.1.0")], &feed);
    let why = |index: usize| result.findings[index].why.range.as_str();
    assert_eq!((why(0), why(1)), ("= 2.1.0", ">= 2.0.0, <= 2.3.0"));
    // Fixed versions older than the installed version are omitted.
    assert_eq!(result.findings[1].fix.versions, ["2.3.1"]);
}

#[test]
fn the_end_of_the_matching_range_is_a_fix_when_the_row_names_none() {
    let feed = feed(vec![row("npm", "x", "A").range(None, Some("1.5.0"), None)]);
    let result = matches(None, vec![package(PackageKind::Npm, "x", "1.0.0")], &feed);
    assert_eq!(result.findings[0].fix.state, FixState::Fixed);
    assert_eq!(result.findings[0].fix.versions, ["1.5.0"]);
}

#[test]
fn python_local_builds_are_their_public_version() {
    let feed = feed(vec![
        row("pypi", "torch", "LAST").range(None, None, Some("2.0.0")),
        row("pypi", "torch", "LIST").versions(&["2.0.0"]),
    ]);
    let result = matches(None, vec![package(PackageKind::Python, "torch", "2.0.0+cu118")], &feed);
    assert_eq!(found(&result), ["LAST torch", "LIST torch"]);
}

#[test]
fn go_main_modules_without_a_release_are_skipped_and_reported() {
    let feed = feed(vec![row("go", "example.com/app", "GO-1")]);
    for version in ["(devel)", "v0.0.0-20240101000000-0123456789ab", ""] {
        let result = matches(None, vec![go("example.com/app", version, true, "")], &feed);
        assert!(result.findings.is_empty(), "{version}");
        assert_eq!(codes(&result), ["go_main_module_without_release"]);
    }
    let result = matches(None, vec![go("example.com/app", "v1.0.0+incompatible", true, "")], &feed);
    assert_eq!(found(&result), ["GO-1 example.com/app"]);
    let reported = |name: &str| {
        let result = matches(None, vec![go(name, "(devel)", true, "")], &feed);
        result.problems.iter().map(kedge_artifact::problem::Problem::is_gap).collect::<Vec<_>>()
    };
    assert_eq!(reported("example.com/app"), [true]);
    assert_eq!(
        reported("example.com/mine"),
        [false],
        "no advisory has the name: nothing is missed"
    );
    // A dependency's pseudo-version is an ordinary version. `(devel)` means a local directory.
    let pseudo = go("example.com/app", "v0.0.0-20240101000000-0123456789ab", false, "");
    assert_eq!(found(&matches(None, vec![pseudo], &feed)).len(), 1);
    let result = matches(None, vec![go("example.com/app", "(devel)", false, "")], &feed);
    assert_eq!(codes(&result), ["go_module_replaced"]);
}

#[test]
fn a_go_program_with_a_version_of_its_own_leaves_no_gap() {
    let go_data = || row("go", "example.com/app", "GO-1");
    let nvd = feed(vec![go_data(), row("cpe", "x:app", "CVE-1").fixed("2.0.0")]);
    let gaps = |program: Package, feed: &Feed| {
        let mut main = go("example.com/app", "(devel)", true, "");
        main.locations = package(PackageKind::Binary, "app", "").locations;
        let result = matches(None, vec![main, program], feed);
        let gaps = result.problems.iter().filter(|problem| problem.is_gap());
        (found(&result), gaps.map(|problem| problem.code.clone()).collect::<Vec<_>>())
    };
    let app = |version: &str| program("app", version, &["a:x:app"]);
    let gap = "go_main_module_without_release";
    assert_eq!(gaps(app("1.0.0"), &nvd), (vec!["CVE-1 app".to_owned()], vec![]));
    let (_, without_nvd) = gaps(app("1.0.0"), &feed(vec![go_data()]));
    assert_eq!(without_nvd, [gap, "nvd_data_missing"]);
    let (_, without_version) = gaps(app(""), &nvd);
    assert_eq!(without_version, [gap, "package_version_missing"]);
    let (_, without_name) = gaps(program("app", "1.0.0", &[]), &nvd);
    assert_eq!(without_name, [gap]);
    let mut elsewhere = app("1.0.0");
    elsewhere.locations[0].path.push_str("-other");
    assert_eq!(gaps(elsewhere, &nvd).1, [gap]);
}

#[test]
fn the_standard_library_comes_from_the_toolchain_once() {
    let feed = feed(vec![row("go", "stdlib", "GO-2").fixed("1.21.5").edit(|_, row| {
        row.ranges[0].kind = RangeKind::Semver;
    })]);
    let app = |toolchain| go("example.com/app", "(devel)", true, toolchain);
    let result = matches(None, vec![app("go1.21.4 X:boringcrypto")], &feed);
    assert_eq!(found(&result), ["GO-2 example.com/app"]);
    assert_eq!(result.findings[0].why.searched_name, "stdlib");
    assert!(matches(None, vec![app("go1.21.5")], &feed).findings.is_empty());
    // A dependency in the same binary does not repeat the standard library's finding.
    let dependency = go("example.com/lib", "v1.0.0", false, "go1.21.4");
    assert!(matches(None, vec![dependency], &feed).findings.is_empty());
    // The standard library is not duplicated if the cataloger already lists it.
    let listed = package(PackageKind::Go, "stdlib", "1.21.4");
    assert_eq!(found(&matches(None, vec![app("go1.21.4"), listed], &feed)), ["GO-2 stdlib"]);
}

/// Returns an archive with a group, a Java package for its classes, or neither.
fn java(name: &str, group: Option<&str>, classes: &str) -> Package {
    let mut package = package(PackageKind::Java, name, "2.14.1");
    package.details = PackageDetails::Java {
        group: group.map(str::to_owned),
        artifact: name.rsplit(':').next().unwrap_or(name).into(),
        implementation_version: String::new(),
        specification_version: String::new(),
        sha1: String::new(),
        classes: classes.into(),
    };
    package
}

#[test]
fn java_archives_by_group_and_artifact() {
    let feed = feed(vec![row("maven", "org.apache.logging.log4j:log4j-core", "GHSA-1")]);
    let group = Some("org.apache.logging.log4j");
    let result = matches(None, vec![java("log4j-core", group, "")], &feed);
    assert_eq!(found(&result), ["GHSA-1 log4j-core"]);
    assert_eq!(result.findings[0].why.assumed, "");
    // The advisory does not affect the sibling artifact.
    assert!(matches(None, vec![java("log4j-api", group, "")], &feed).findings.is_empty());
    assert!(matches(None, vec![java("log4j-core", Some("x"), "")], &feed).findings.is_empty());
}

#[test]
fn java_archives_without_a_group() {
    let feed = feed(vec![
        row("maven", "com.google.code.gson:gson", "GHSA-1"),
        row("maven", "org.jenkins-ci.plugins:gson", "GHSA-2"),
        row("maven", "org.apache.httpcomponents:core", "GHSA-3"),
    ]);
    let check = |name: &str, classes: &str, expect: &[&str], assumed: &str| {
        let result = matches(None, vec![java(name, None, classes)], &feed);
        assert_eq!(found(&result), expect, "{name} {classes}");
        assert!(result.problems.iter().all(|it| !it.is_gap()), "{:?}", result.problems);
        if let Some(finding) = result.findings.first() {
            assert_eq!(finding.why.assumed, assumed);
            assert!(finding.why.searched_name.ends_with(&format!(":{name}")));
        }
        suppressed(&result).join(" ")
    };
    let certain =
        "group com.google.code.gson: the archive's classes are in com.google.gson.internal";
    assert_eq!(check("gson", "com.google.gson.internal", &["GHSA-1 gson"], certain), "");
    let doubt = "in doubt: group com.google.code.gson; the archive declares no group, and only its name matches";
    assert_eq!(check("gson", "", &["GHSA-1 gson"], doubt), "");
    // Apache has more than one project.
    let doubt = "in doubt: group org.apache.httpcomponents; the archive declares no group, and its classes \
                 are in org.apache.other";
    assert_eq!(check("core", "org.apache.other", &["GHSA-3 core"], doubt), "");
    assert_eq!(check("other", "org.other", &[], ""), "", "no advisory has the name");
}

#[test]
fn an_inferred_java_group_is_never_certain() {
    let feed = feed(vec![
        row("maven", "mysql:connector", "GHSA-1"),
        row("maven", "org.jenkins-ci.plugins:connector", "GHSA-2"),
        row("maven", "org.vendor:connector", "GHSA-3"),
    ]);
    let check = |name: &str, group: &str, classes: &str| {
        let result = matches(None, vec![java(name, Some(group), classes)], &feed);
        let findings = result.findings.iter();
        let mut lines: Vec<_> =
            findings.map(|it| format!("{} {}", it.vulnerability, it.why.assumed)).collect();
        lines.sort();
        lines
    };
    assert_eq!(
        check("org.vendor:connector", "org.vendor", "com.mysql.cj"),
        [
            "GHSA-1 in doubt: group mysql; matched by artifact ID because org.vendor is only inferred",
            "GHSA-3 group org.vendor: inferred from the archive's manifest or classes",
        ]
    );
    assert!(check("org.other:connector", "org.other", "org.other").is_empty(), "namesakes");
    assert_eq!(check("org.vendor:connector", "org.vendor", ""), ["GHSA-3 "], "a stated group");
    assert_eq!(check("mysql:connector", "org.vendor", "org.vendor"), ["GHSA-1 "], "a correction");
}

/// Most classes of Xalan 2.7.2 have only `org.apache` in common.
#[test]
fn an_artifact_named_after_its_group_matches_whatever_its_classes_are() {
    let feed = feed(vec![
        row("maven", "xalan:xalan", "GHSA-1"),
        row("maven", "org.vendor.core:core", "GHSA-2"),
    ]);
    let jars = vec![java("xalan", None, "org.apache"), java("core", None, "com.acme")];
    let result = matches(None, jars, &feed);
    assert_eq!(found(&result), ["GHSA-1 xalan"]);
    assert!(result.findings[0].why.assumed.starts_with("in doubt"));
}

#[test]
fn advisories_for_the_tomcat_distribution_apply_to_catalina() {
    let feed = feed(vec![
        row("maven", "org.apache.tomcat:tomcat", "GHSA-1"),
        row("maven", "org.apache.tomcat:tomcat-catalina", "GHSA-2"),
    ]);
    let jar = |name| java(name, Some("org.apache.tomcat"), "org.apache.catalina");
    let (catalina, juli) = ("org.apache.tomcat:tomcat-catalina", "org.apache.tomcat:tomcat-juli");
    let result = matches(None, vec![jar(catalina), jar(juli)], &feed);
    assert_eq!(found(&result), [format!("GHSA-1 {catalina}"), format!("GHSA-2 {catalina}")]);
}

#[test]
fn a_java_archive_without_a_version_is_a_gap_if_advisories_name_it() {
    let feed = feed(vec![
        row("maven", "xerces:xercesImpl", "GHSA-1"),
        row("maven", "org.vendor:core", "GHSA-2"),
    ]);
    let is_gap = |name: &str, classes: &str| {
        let jar = Package { version: String::new(), ..java(name, None, classes) };
        let result = matches(None, vec![jar], &feed);
        assert_eq!(codes(&result), ["java_not_identified", "package_version_missing"]);
        result.problems[1].is_gap()
    };
    assert!(is_gap("xercesImpl", "org.apache.xerces"));
    assert!(!is_gap("core", "com.acme.shop"), "a namesake");
    assert!(!is_gap("bootstrap", "org.apache.catalina"));
}

#[test]
fn not_affected_rows_work_in_ecosystems_too() {
    // A rebuilder's statement without a version covers all versions.
    let feed = feed(vec![
        row("pypi", "x", "GHSA-1").aliases(&["CVE-1"]),
        row("pypi", "x", "CVE-1").unaffected().versions(&[]),
        row("pypi", "x", "GHSA-2"),
        row("pypi", "x", "GHSA-2").unaffected().versions(&["9.0"]),
    ]);
    let result = matches(None, vec![package(PackageKind::Python, "x", "1.0")], &feed);
    assert_eq!(found(&result), ["GHSA-2 x"]);
    assert_eq!(suppressed(&result), ["not_affected GHSA-1 x"]);
    assert!(result.problems.is_empty());
}

#[test]
fn the_end_of_a_range_is_not_a_fix_if_the_advisory_has_none() {
    let unfixed = row("npm", "x", "GHSA-1").range(None, Some("2.0.0"), None);
    let feed = feed(vec![unfixed.state(FixState::NotFixed)]);
    let run = |version| matches(None, vec![package(PackageKind::Npm, "x", version)], &feed);
    let fix = run("1.0.0").findings[0].fix.clone();
    assert_eq!((fix.state, fix.versions.len()), (FixState::NotFixed, 0));
    assert!(run("2.0.0").findings.is_empty());
}

#[test]
fn crates_from_elsewhere_are_not_those_of_crates_io() {
    let feed = feed(vec![row("crates.io", "time", "RUSTSEC-1").fixed("0.2.23")]);
    let check = |origin: Option<&str>, expect: bool| {
        let mut time = package(PackageKind::Rust, "time", "0.2.9");
        time.origin = origin.map(str::to_owned);
        let result = matches(None, vec![time], &feed);
        assert_eq!(!result.findings.is_empty(), expect, "{origin:?}");
        let problems: &[&str] = if expect { &[] } else { &["crate_not_from_crates_io"] };
        assert_eq!(codes(&result), problems, "{origin:?}");
    };
    check(None, true);
    check(Some("crates.io"), true);
    check(Some("local"), false);
    check(Some("git"), false);
    check(Some("registry"), false);
}

#[test]
fn a_fork_of_a_crate_is_a_gap_only_if_its_version_has_an_advisory() {
    let feed = feed(vec![row("crates.io", "time", "RUSTSEC-1").fixed("0.2.23")]);

    for (version, is_gap) in [("0.2.9", true), ("0.3.0-rc2", false), ("main", true)] {
        let mut time = package(PackageKind::Rust, "time", version);
        time.origin = Some("git".to_owned());

        assert_eq!(matches(None, vec![time], &feed).problems[0].is_gap(), is_gap, "{version}");
    }
}

#[test]
fn the_repository_of_a_product_is_matched_against_nvd() {
    let feed = feed(vec![
        row("cpe", "haxx:curl", "CVE-1").fixed("8.1.0"),
        row("cpe", "haxx:curl", "CVE-2").fixed("7.0.0"),
    ]);
    let repository = |name| vec![package(PackageKind::GithubAction, name, "curl-8_0_0")];

    assert_eq!(found(&matches(None, repository("curl/curl"), &feed)), ["CVE-1 curl/curl"]);
    assert_eq!(found(&matches(None, repository("acme/curl"), &feed)), [""; 0]);

    let without_nvd = matches(None, repository("curl/curl"), &crate::fixture::feed(Vec::new()));
    assert!(codes(&without_nvd).contains(&kedge_matcher::NVD_DATA_MISSING));
}
