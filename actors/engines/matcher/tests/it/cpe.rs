//! Matching against NVD: binaries, kernels, plugins, and vulnerabilities that distributions have
//! not fixed.

use kedge_artifact::advisory::FixState;
use kedge_artifact::finding::MatchRule;
use kedge_artifact::package::Package;
use kedge_artifact::package::PackageKind::{
    Apk, Cpan, Deb, Gem, Kernel, Nix, Npm, Terraform, Wordpress,
};
use kedge_matcher::MatchOptions;

use crate::fixture::*;

#[test]
fn binaries_match_by_vendor_and_product_with_a_reason() {
    let feed = feed(vec![row("cpe", "nodejs:node.js", "CVE-1").fixed("18.19.1")]);
    let node = program("node", "18.19.0", &["a:nodejs:node.js:18.19.0"]);
    let result = matches(None, vec![node], &feed);
    assert_eq!(found(&result), ["CVE-1 node"]);
    let finding = &result.findings[0];
    assert_eq!(finding.why.rule, MatchRule::Cpe);
    assert_eq!(finding.why.searched_name, "nodejs:node.js");
    assert_eq!(finding.why.compared_version, "18.19.0");
    // The fix for a binary is the upstream version that NVD lists.
    assert_eq!(finding.fix.versions, ["18.19.1"]);
    assert_eq!(result.coverage[0].scope, "cpe");
    assert!(result.problems.is_empty());
}

#[test]
fn updates_of_java_are_part_of_its_version() {
    let listed = |version: &str| row("cpe", "oracle:openjdk", version).versions(&[version]);
    let feed = feed(vec![
        listed("1.8.0_302"),
        listed("1.8.0_311"),
        row("cpe", "oracle:openjdk", "RANGE").range(Some("1.8.0"), None, Some("1.8.0_302")),
    ]);
    let jvm =
        |update: &str| program("openjdk", "x", &[&format!("a:oracle:openjdk:1.8.0:{update}")]);
    let result = matches(None, vec![jvm("update302")], &feed);
    assert_eq!(found(&result), ["1.8.0_302 openjdk", "RANGE openjdk"]);
    let result = matches(None, vec![jvm("update311")], &feed);
    assert_eq!(found(&result), ["1.8.0_311 openjdk"]);
}

#[test]
fn any_version_without_a_range_is_no_known_version() {
    let feed = feed(vec![
        row("cpe", "x:y", "ANY"),
        row("cpe", "x:y", "NONE").versions(&["-"]),
        row("cpe", "x:y", "NOTHING").versions(&[]),
        row("cpe", "x:y", "RANGE").range(None, None, Some("2.0")),
    ]);
    let result = matches(None, vec![program("y", "1.0", &["a:x:y:1.0"])], &feed);
    assert_eq!(found(&result), ["RANGE y"]);
    assert!(result.problems.is_empty(), "{:?}", result.problems);
}

#[test]
fn platforms_must_be_the_images_own() {
    let on = |id: &str, platforms: &[&str]| {
        let platforms = platforms.iter().map(|platform| (*platform).to_owned()).collect();
        let row = row("cpe", "redis:redis", id).fixed("7.0");
        row.edit(|_, row| row.qualifiers.platforms = platforms)
    };
    let feed = feed(vec![
        on("DEBIAN-10", &["o:debian:debian_linux:10.0", "o:debian:debian_linux:11.0"]),
        on("DEBIAN-12", &["o:debian:debian_linux:12.0"]),
        on("LINUX", &["o:linux:linux_kernel:-"]),
        on("ROUTER", &["h:cisco:router:-"]),
        on("WINDOWS", &["o:microsoft:windows:-"]),
    ]);
    let redis = || vec![program("redis", "6.0", &["a:redis:redis:6.0"])];
    let of = |distro| found(&matches(distro, redis(), &feed));
    assert_eq!(of(distro("debian", "12")), ["DEBIAN-12 redis", "LINUX redis"]);
    assert_eq!(of(distro("alpine", "3.19")), ["LINUX redis"]);
    assert_eq!(of(None), ["LINUX redis"]);
}

#[test]
fn a_stated_cpe_counts_unless_a_distribution_decides() {
    let feed = feed(vec![row("cpe", "x:x", "CVE-1").fixed("9")]).covering(&["npm", "rubygems"]);
    let reported = |kind| {
        let mut package = program("x", "1.0.0", &["a:x:x:1.0.0"]);
        package.kind = kind;
        found(&matches(distro("debian", "12"), vec![package], &feed))
    };
    for kind in [Deb, Apk] {
        assert_eq!(reported(kind), [""; 0], "{kind}");
    }
    for kind in [Kernel, Npm, Gem, Terraform] {
        assert_eq!(reported(kind), ["CVE-1 x"], "{kind}");
    }
}

#[test]
fn builds_of_known_projects_are_looked_up_as_those() {
    let feed = feed(vec![
        row("cpe", "haxx:curl", "CVE-1").fixed("8.5.0"),
        row("cpe", "soap::lite_project:soap::lite", "CVE-2")
            .fixed("1.15")
            .edit(|_, row| row.qualifiers.target_software = "perl".into()),
        row("cpe", "haxx:curl", "CVE-3").fixed("8.5.0").edit(|_, row| {
            row.qualifiers.target_software = "windows".into();
        }),
    ]);
    let packages = vec![package(Nix, "curl", "8.4.0"), package(Cpan, "SOAP::Lite", "1.14")];
    let result = matches(None, packages, &feed);
    assert_eq!(found(&result), ["CVE-1 curl", "CVE-2 SOAP::Lite"]);
}

#[test]
fn plugins_come_from_their_own_feed_when_there_is_one() {
    let nvd = row("cpe", "somebody:contact_form", "CVE-nvd")
        .fixed("6.0")
        .edit(|_, row| row.qualifiers.target_software = "wordpress".into());
    let plugin = || {
        let mut plugin = package(Wordpress, "contact-form", "5.9.3");
        plugin.origin = Some("Somebody".into());
        vec![plugin]
    };
    let result = matches(None, plugin(), &feed(vec![nvd.clone()]));
    assert_eq!(found(&result), ["CVE-nvd contact-form"]);
    let own = row("wordpress", "contact-form", "CVE-own").fixed("5.9.5");
    let result = matches(None, plugin(), &feed(vec![nvd, own]));
    assert_eq!(found(&result), ["CVE-own contact-form"]);
}

#[test]
fn alpine_uses_nvd_for_unfixed_vulnerabilities_if_enabled() {
    let nvd = |id: &str| row("cpe", "haxx:curl", id).fixed("8.6.0");
    let feed = feed(vec![
        row("alpine:3.19", "curl", "CVE-fixed").fixed("8.5.0-r0"),
        nvd("CVE-fixed"),
        nvd("CVE-open"),
        nvd("CVE-rejected"),
        // Statements for all releases are in the scope without a release.
        row("alpine:", "curl", "CVE-rejected").unaffected().versions(&[]),
    ]);
    let libcurl = || vec![source(package(Apk, "libcurl", "8.5.0-r0"), "curl", None)];
    let options = MatchOptions { nvd_for_alpine: true, ..MatchOptions::default() };
    let result = matches_with(distro("alpine", "3.19.1"), libcurl(), &feed, &options);
    assert_eq!(found(&result), ["CVE-open libcurl"]);
    assert_eq!(suppressed(&result), ["not_affected CVE-rejected libcurl"]);
    let finding = &result.findings[0];
    assert_eq!(finding.why.compared_version, "8.5.0");
    // 8.6.0 is not a version of the Alpine package.
    assert_eq!((finding.fix.state, finding.fix.versions.len()), (FixState::Unknown, 0));
    let remarks: Vec<&str> = result.problems.iter().map(|it| it.code.as_str()).collect();
    assert_eq!(remarks, [kedge_matcher::OS_BY_NVD]);
    let result = matches(distro("alpine", "3.19.1"), libcurl(), &feed);
    assert_eq!(found(&result), [""; 0]);
}

#[test]
fn alpine_uses_nvd_for_known_exploited_vulnerabilities_by_default() {
    let nvd = |id: &str| row("cpe", "haxx:curl", id).fixed("8.6.0");
    let mut feed = feed(vec![
        row("alpine:3.19", "curl", "CVE-fixed").fixed("8.5.0-r0"),
        row("alpine:", "curl", "CVE-rejected").unaffected().versions(&[]),
        nvd("CVE-fixed"),
        nvd("CVE-rejected"),
        nvd("CVE-exploited"),
        nvd("CVE-other"),
    ]);
    feed.kev = ["CVE-fixed", "CVE-rejected", "CVE-exploited"].map(String::from).into();
    let libcurl = source(package(Apk, "libcurl", "8.5.0-r0"), "curl", None);

    let result = matches(distro("alpine", "3.19.1"), vec![libcurl], &feed);

    assert_eq!(found(&result), ["CVE-exploited libcurl"]);
}

#[test]
fn the_build_number_of_alpines_openjdk_is_not_compared_with_nvd() {
    let feed = feed(vec![
        row("alpine:3.19", "curl", "CVE-other").fixed("8.5.0-r0"),
        row("cpe", "oracle:openjdk", "CVE-open").fixed("17.0.14"),
        row("cpe", "oracle:openjdk", "CVE-fixed").fixed("17.0.13"),
    ]);
    let java = source(package(Apk, "openjdk17-jre", "17.0.13_p11-r0"), "openjdk17", None);
    let options = MatchOptions { nvd_for_alpine: true, ..MatchOptions::default() };

    let result = matches_with(distro("alpine", "3.19.1"), vec![java], &feed, &options);

    assert_eq!(found(&result), ["CVE-open openjdk17-jre"]);
}

#[test]
fn a_version_that_is_a_time_is_compared_in_the_spelling_of_nvd() {
    let mut feed = feed(vec![
        row("alpine:3.19", "curl", "CVE-other").fixed("8.5.0-r0"),
        row("cpe", "minio:minio", "CVE-open").fixed("2025-05-24t17-08-31z"),
        row("cpe", "minio:minio", "CVE-fixed").fixed("2023-03-20t20-16-18z"),
    ]);
    feed.kev = ["CVE-open", "CVE-fixed"].map(String::from).into();
    let minio = package(Apk, "minio", "0.20250524.170830-r5");

    let result = matches(distro("alpine", "3.19.1"), vec![minio], &feed);

    assert_eq!(found(&result), ["CVE-open minio"]);
}

/// Assigned CPEs supplement the ecosystem's data and replace guessed CPEs.
#[test]
fn packages_match_by_assigned_cpes() {
    let feed = feed(vec![
        row("npm", "left", "GHSA-1").fixed("2.0"),
        row("cpe", "acme:left", "CVE-1").fixed("2.0"),
        row("cpe", "curl:curl", "CVE-2").fixed("2.0"),
    ]);
    let packages = || vec![package(Npm, "left", "1.0"), package(Nix, "curl", "1.0")];
    let given = packages().into_iter().map(|it| it.id);
    let cpes = given.map(|id| (id, vec!["cpe:2.3:a:acme:left:*:*:*:*:*:*:*:*".to_owned()]));
    let options = MatchOptions { cpes: cpes.collect(), ..MatchOptions::default() };
    let result = matches_with(None, packages(), &feed, &options);
    assert_eq!(found(&result), ["CVE-1 curl", "CVE-1 left", "GHSA-1 left"]);
}

#[test]
fn owned_binaries_are_covered_by_their_os_package() {
    let feed = feed(vec![row("cpe", "openssl:openssl", "CVE-1").fixed("3.0.13")]);
    let mine: Package = program("libcrypto", "3.0.11", &["a:openssl:openssl:3.0.11"]);
    let packages = vec![package(Deb, "openssl", "3.0.11-1"), owned_by(mine, "openssl")];
    let feed = feed.covering(&["debian:12"]);
    let result = matches(distro("debian", "12"), packages, &feed);
    assert_eq!(suppressed(&result), ["owned_by_os_package CVE-1 libcrypto"]);
    let covered: Vec<_> =
        result.coverage.iter().map(|c| (c.scope.as_str(), c.package_count)).collect();
    assert_eq!(covered, [("debian:12", 2)]);
}

#[test]
fn java_8_has_two_spellings() {
    let feed = feed(vec![row("cpe", "oracle:openjdk", "CVE-1").versions(&["8_382", "8_392"])]);
    let run = |update: u32| {
        let cpe = format!("a:oracle:openjdk:1.8.0:update{update}");
        found(&matches(None, vec![program("openjdk", "1.8.0", &[&cpe])], &feed))
    };

    assert_eq!(run(392), ["CVE-1 openjdk"]);
    assert_eq!(run(402), [""; 0]);
}

#[test]
fn the_range_of_a_cna_applies_until_the_ecosystem_has_an_advisory() {
    let of_cna = || {
        let row = row("pypi", "thrift", "CVE-2030-1").fixed("0.24.0");
        row.edit(|record, _| record.driver = "nvd".into())
    };
    let reviewed = row("pypi", "thrift", "GHSA-1").aliases(&["CVE-2030-1"]).fixed("0.22.1");
    let run = |rows| {
        let thrift = package(kedge_artifact::package::PackageKind::Python, "thrift", "0.22.1");
        found(&matches(None, vec![thrift], &feed(rows)))
    };

    assert_eq!(run(vec![of_cna()]), ["CVE-2030-1 thrift"]);
    assert_eq!(run(vec![of_cna(), reviewed]), [""; 0]);
}
