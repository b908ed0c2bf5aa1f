//! Fixes of support channels.

use kedge_artifact::advisory::FixState;
use kedge_artifact::package::Package;
use kedge_artifact::package::PackageKind::{Deb, Rpm};
use kedge_matcher::MatchOptions;

use crate::fixture::*;

/// The recommended versions of each finding.
fn fixes(
    release: (&str, &str),
    packages: &[Package],
    feed: &Feed,
    setting: Option<bool>,
) -> Vec<String> {
    let options = MatchOptions { extended_support: setting, ..MatchOptions::default() };
    let result = matches_with(distro(release.0, release.1), packages.to_vec(), feed, &options);
    result.findings.iter().map(|finding| finding.fix.versions.join(",")).collect()
}

#[test]
fn a_rhel_build_is_compared_with_the_stream_that_it_was_built_for() {
    let (main, eus) = ("0:2.9-6.el9_5.2", "0:2.9-6.el9_4.3");
    let feed = feed(vec![
        row("rhel:9", "x", "CVE-1").fixed(main),
        row("rhel:9.4+eus", "x", "CVE-1").fixed(eus),
        row("rhel:9.0+e4s", "x", "CVE-1").fixed("0:2.9-1.el9_0.2"),
    ]);
    for (release, version, setting, expected) in [
        ("9.4", "2.9-6.el9_4.3", None, None),
        ("9.0", "2.9-1.el9_0.2", None, None),
        ("9.4", "2.9-6.el9_4", None, Some(main)),
        ("9.4", "2.9-6.el9_4", Some(true), Some(eus)),
        ("9.4", "2.9-3.el9_2.1", Some(true), Some(eus)),
        ("9.4", "2.9-6.el9_4.3", Some(false), Some(main)),
        // Higher than the fix for 9.4, but built for 9.5 before its own fix.
        ("9.4", "2.9-6.el9_5.1", None, Some(main)),
        ("9.4", "2.9-6.el9_5.1", Some(true), Some(main)),
    ] {
        let found = fixes(("rhel", release), &[package(Rpm, "x", version)], &feed, setting);
        assert_eq!(found, Vec::from_iter(expected), "{version} {setting:?}");
    }
}

#[test]
fn ltss_fixes_are_recommended_to_subscribers_only() {
    let feed = feed(vec![
        row("sles:15.4", "x", "CVE-1").state(FixState::NotFixed),
        row("sles:15.4+ltss", "x", "CVE-1").fixed("0:1-2"),
    ]);
    let run = |packages: &[Package]| fixes(("sles", "15.4"), packages, &feed, None);
    let (old, release) = (package(Rpm, "x", "1-1"), package(Rpm, "sles-ltss-release", "15.4-1"));
    assert_eq!(run(std::slice::from_ref(&old)), [""]);
    assert_eq!(run(&[old, release]), ["0:1-2"]);
    assert_eq!(run(&[package(Rpm, "x", "1-2")]), [""; 0]);
}

#[test]
fn a_fips_build_needs_the_fix_of_its_own_channel() {
    let (regular, fips) = ("1.1.1f-1ubuntu2.16", "1.1.1f-1ubuntu2.fips.16");
    let feed = feed(vec![
        row("ubuntu:20.04", "openssl", "CVE-1").fixed(regular),
        row("ubuntu:20.04+fips-updates", "openssl", "CVE-1").fixed(fips),
    ]);
    let run =
        |version| fixes(("ubuntu", "20.04"), &[package(Deb, "openssl", version)], &feed, None);
    assert_eq!(run("1.1.1f-1ubuntu2.fips.7"), [fips]);
    assert_eq!(run("1.1.1f-1ubuntu2.7"), [regular]);
    assert_eq!((run(fips).len(), run(regular).len()), (0, 0));
}
