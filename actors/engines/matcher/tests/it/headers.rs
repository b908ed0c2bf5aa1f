//! Kernel headers are suppressed before the lookup.

use kedge_artifact::finding::ReasonKind;
use kedge_artifact::package::Package;
use kedge_artifact::package::PackageKind::{Apk, Deb, Rpm};
use kedge_matcher::limits::SEVERITY_LOOKUPS_MAX;
use kedge_matcher::{AdvisoryCache, MatchOptions, Matching, needed_scopes};

use crate::fixture::*;

fn of_linux(name: &str) -> Package {
    source(package(Deb, name, "6.1.76-1"), "linux", None)
}

#[test]
fn no_row_is_read_for_headers() {
    let cases = [
        (("debian", "12"), "debian:12", of_linux("linux-kbuild-6.1")),
        (("ubuntu", "24.04"), "ubuntu:24.04", of_linux("linux-libc-dev")),
        (("ubuntu", "24.04"), "ubuntu:24.04", of_linux("linux-aws-headers-6.8.0-1008")),
        (("rhel", "9"), "rhel:9", package(Rpm, "kernel-headers", "5.14.0-1.el9")),
        (("alpine", "3.20.1"), "alpine:3.20", package(Apk, "linux-headers", "6.6-r0")),
    ];
    for ((id, version), label, headers) in cases {
        // Reading any row fails.
        let feed = Feed { broken: true, ..feed(Vec::new()).covering(&[label]) };
        let result = matches(distro(id, version), vec![headers.clone()], &feed);
        assert!(codes(&result).contains(&"kernel_headers_suppressed"), "{label}: {result:?}");
        assert!(result.problems.iter().all(|problem| !problem.is_gap()), "{label}: {result:?}");
        assert_eq!((&*result.coverage[0].scope, result.coverage[0].package_count), (label, 1));
        let listed = matches_with_headers(distro(id, version), vec![headers], &feed);
        assert!(codes(&listed).contains(&"advisory_data_unreadable"), "{label}: {listed:?}");
    }
}

#[test]
fn an_installed_kernel_is_reported_and_its_headers_are_counted() {
    let names = ["linux-headers-6.1.0-18-amd64", "linux-image-6.1.0-18-amd64", "linux-libc-dev"];
    let feed = feed(vec![row("debian:12", "linux", "CVE-1")]);
    let result = matches(distro("debian", "12"), names.map(of_linux).into(), &feed);
    assert_eq!(found(&result), ["CVE-1 linux-image-6.1.0-18-amd64"]);
    assert!(result.suppressed.is_empty());
    let remarks: Vec<&str> = result.problems.iter().map(|problem| &*problem.message).collect();
    assert_eq!(remarks, ["2 kernel header packages suppressed: headers contain no kernel code"]);
}

#[test]
fn listing_the_matches_of_headers_adds_no_gap() {
    let cves = (0..=SEVERITY_LOOKUPS_MAX).map(|index| format!("CVE-2030-{index}")).collect();
    let feed = feed(vec![row("debian:12", "linux", "DSA-1").edit(|it, _| it.upstream = cves)]);
    let listed = |name| matches_with_headers(distro("debian", "12"), vec![of_linux(name)], &feed);
    assert_eq!(codes(&listed("linux-image-amd64")), ["severity_lookups_truncated"]);
    let headers = listed("linux-libc-dev");
    assert_eq!(suppressed(&headers), ["kernel_headers DSA-1 linux-libc-dev"]);
    assert_eq!(codes(&headers), ["kernel_headers_suppressed"]);
}

#[test]
fn a_change_of_kernel_advisories_does_not_concern_headers() {
    let sbom = sbom(distro("debian", "12"), vec![of_linux("linux-libc-dev")]);
    let (options, shelf) = (&MatchOptions::default(), &AdvisoryCache::new());
    let source = &feed(vec![row("debian:12", "linux", "CVE-1")]);
    let matching = Matching { sbom: &sbom, source, options, cache: shelf };
    assert!(matching.lookups().is_empty());

    // The release's data is still needed. Otherwise the coverage would have a gap, and no scan
    // would download the data that closes it.
    assert_eq!(needed_scopes(&sbom, options), [scope("debian:12")].into());
}

#[test]
fn one_vulnerability_of_headers_is_explained() {
    let sbom = sbom(distro("debian", "12"), vec![of_linux("linux-libc-dev")]);
    let source = &feed(vec![
        row("debian:12", "linux", "CVE-2030-1"),
        row("debian:12", "linux", "DSA-1").upstream(&["CVE-2030-2"]),
        row("debian:12", "linux", "CVE-2030-3").fixed("6.1.1-1"),
    ]);
    let (options, shelf) = (&MatchOptions::default(), &AdvisoryCache::new());
    let matching = Matching { sbom: &sbom, source, options, cache: shelf };
    let listed = |id: &str| -> Vec<String> {
        let matches = matching.kernel_header_matches(id).into_iter();
        matches.map(|it| format!("{} {}", it.rule, it.finding.vulnerability)).collect()
    };
    assert_eq!(listed("cve-2030-1"), ["kernel_headers CVE-2030-1"]);
    assert_eq!(listed("CVE-2030-2"), ["kernel_headers DSA-1"]);
    assert!(listed("CVE-2030-3").is_empty());
    let reason = |id: &str| matching.explain_absence(id, None).remove(0);
    assert!(reason("CVE-2030-1").text.starts_with("kernel_headers: "));
    assert_eq!(reason("CVE-2030-3").kind, ReasonKind::Fixed);
}
