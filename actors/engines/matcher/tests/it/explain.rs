//! Explanations of why a vulnerability is not reported.

use kedge_artifact::advisory::VulnerabilityStatus;
use kedge_artifact::finding::{Reason, ReasonKind};
use kedge_artifact::package::PackageKind::{Deb, Gem, Java, Npm, Python, Rpm};
use kedge_artifact::package::{Package, PackageDetails};
use kedge_artifact::vex::{Statement, Status};
use kedge_matcher::{AdvisoryCache, MatchOptions, Matching};
use std::sync::Arc;

use crate::fixture::*;

fn explain(
    id: &str,
    name: Option<&str>,
    distro: &str,
    packages: Vec<Package>,
    feed: &Feed,
) -> Vec<Reason> {
    let (os, version) = distro.split_once(' ').expect("a name and a version");
    let sbom = sbom(crate::fixture::distro(os, version), packages);
    let (options, shelf) = (MatchOptions::default(), AdvisoryCache::new());
    Matching { sbom: &sbom, source: feed, options: &options, cache: &shelf }
        .explain_absence(id, name)
}

/// Returns the strongest reason.
fn first(id: &str, packages: Vec<Package>, feed: &Feed) -> (ReasonKind, String) {
    let reason = explain(id, None, "debian 12", packages, feed).remove(0);
    (reason.kind, reason.text)
}

#[test]
fn each_rule_and_each_row_has_its_reason() {
    use ReasonKind::*;
    let x = || vec![package(Deb, "x", "2-1")];
    let check = |row: Row, expect: ReasonKind, part: &str| {
        let (kind, text) = first("CVE-1", x(), &feed(vec![row]));
        assert_eq!(kind, expect, "{text}");
        assert!(text.contains(part), "{text}");
    };
    let of = || row("debian:12", "x", "CVE-1");
    check(of(), Reported, "reported: ");
    check(of().unaffected(), NotAffected, "not affected");
    check(of().fixed("1-5"), Fixed, "fixed in 1-5; 2-1 is installed");
    check(
        of().range(Some("3-1"), None, None),
        OutsideRanges,
        "2-1 is outside the affected range >= 3-1",
    );
    check(of().withdrawn(), Withdrawn, "withdrawn on 1970");
    check(of().status(VulnerabilityStatus::Rejected), Rejected, "was rejected");
    check(row("debian:12", "y", "CVE-1"), OtherPackages, "affects y in debian:12");
    check(row("debian:12", "x", "CVE-2"), UnknownId, "no advisory has the ID CVE-1");
    check(row("debian:11", "x", "CVE-1"), NoData, "no data for debian:12: 1 package not matched");
    let undecided = of().verdict(kedge_artifact::advisory::Verdict::UnderInvestigation);
    let of_photon = undecided.edit(|record, _| record.driver = "photon".into());
    check(of_photon, UnderInvestigation, "has not stated which versions");
    let mut arm = x();
    arm[0].architecture = Some("arm64".into());
    let (kind, text) = first("CVE-1", arm, &feed(vec![of().architecture("amd64")]));
    assert_eq!((kind, text.as_str()), (OtherArchitecture, "only on amd64"));
}

#[test]
fn aliases_lead_to_the_reason_too() {
    let rows = vec![
        row("npm", "x", "GHSA-1").aliases(&["CVE-1"]).fixed("1.5.0"),
        row("npm", "x", "GHSA-2").upstream(&["CVE-2", "CVE-3"]).fixed("1.5.0"),
    ];
    let feed = feed(rows);
    for id in ["CVE-1", "GHSA-1", "CVE-2"] {
        let reasons = explain(id, None, "debian 12", vec![package(Npm, "x", "1.5.0")], &feed);
        assert_eq!(reasons[0].kind, ReasonKind::Fixed, "{id}");
        assert_eq!(reasons[0].package_name, "x 1.5.0");
        assert_eq!(reasons[0].scope, "npm");
        assert!(reasons[0].record.starts_with("GHSA"));
    }
}

#[test]
fn modules_owners_and_packages_without_a_version() {
    let node = |label: &str| {
        let mut package = package(Rpm, "nodejs", "16.1-1");
        let module = Some(label.to_owned());
        package.details = PackageDetails::Rpm { epoch: None, module, vendor: String::new() };
        vec![package]
    };
    let modular = feed(vec![row("rhel:8", "nodejs", "CVE-1").module("nodejs:18")]);
    let reasons = explain("CVE-1", None, "rhel 8", node("nodejs:16:1:a"), &modular);
    assert_eq!(reasons[0].kind, ReasonKind::OtherModule);
    assert_eq!(reasons[0].text, "only in module nodejs:18");

    let owned = vec![
        package(Deb, "python3-requests", "2.28.1-1"),
        owned_by(package(Python, "requests", "2.28.1"), "python3-requests"),
    ];
    let pypi = feed(vec![row("pypi", "requests", "CVE-1")]).covering(&["debian:12"]);
    assert_eq!(first("CVE-1", owned, &pypi).0, ReasonKind::OwnedByOsPackage);

    let maven = feed(vec![row("maven", "org:x", "CVE-1")]);
    let (kind, text) = first("CVE-1", vec![package(Java, "x", "")], &maven);
    assert_eq!(kind, ReasonKind::NotMatched);
    assert!(text.contains("version"), "{text}");
    let mut other = package(Java, "x", "1.0");
    other.details = PackageDetails::Java {
        group: None,
        artifact: "x".into(),
        implementation_version: String::new(),
        specification_version: String::new(),
        sha1: String::new(),
        classes: "com.other".into(),
    };
    let (kind, text) = first("CVE-1", vec![other], &maven);
    assert_eq!(kind, ReasonKind::Suppressed);
    assert!(text.contains("the archive's classes are in com.other"), "{text}");
}

#[test]
fn a_package_can_be_selected_by_any_of_its_names() {
    let packages = || {
        vec![
            source(package(Deb, "libssl3", "3.0-1"), "openssl", None),
            package(Gem, "rails", "7.0"),
        ]
    };
    let feed = feed(vec![row("debian:12", "openssl", "CVE-1").fixed("2.0-1")]);
    for name in ["libssl3", "openssl", "pkg:deb/libssl3@3.0-1"] {
        let reasons = explain("CVE-1", Some(name), "debian 12", packages(), &feed);
        let kinds: Vec<ReasonKind> = reasons.iter().map(|reason| reason.kind).collect();
        assert_eq!(kinds, [ReasonKind::Fixed], "{name}");
    }
    let reasons = explain("CVE-1", Some("curl"), "debian 12", packages(), &feed);
    assert_eq!(reasons[0].kind, ReasonKind::NoSuchPackage);
    // Without a package filter, the gaps are reported too.
    let reasons = explain("CVE-1", None, "debian 12", packages(), &feed);
    assert_eq!(reasons[1].kind, ReasonKind::NoData);
    assert_eq!(reasons[1].scope, "rubygems");
}

#[test]
fn vex_is_a_reason() {
    let mut x = package(Npm, "x", "1.0.0");
    x.purl = "pkg:npm/x@1.0.0".into();
    let statement = Statement {
        vulnerabilities: vec!["CVE-1".into()],
        products: vec![x.purl.clone()],
        subcomponents: Vec::new(),
        status: Status::NotAffected,
        justification: String::new(),
        text: String::new(),
        author: "us".into(),
        document: String::new(),
        at: None,
    };
    let sbom = sbom(None, vec![x]);
    let options = MatchOptions { vex: vec![Arc::new(vec![statement])], ..MatchOptions::default() };
    let (feed, shelf) = (feed(vec![row("npm", "x", "CVE-1")]), AdvisoryCache::new());
    let matching = Matching { sbom: &sbom, source: &feed, options: &options, cache: &shelf };
    assert_eq!(matching.explain_absence("CVE-1", None)[0].kind, ReasonKind::Vex);
}
