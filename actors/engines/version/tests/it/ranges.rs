//! Tests OSV ranges, range expressions and invalid input.

use kedge_version::limits::{COMPARATORS_MAX, RANGE_BYTES_MAX};
use kedge_version::{EpochPolicy, Options, Scheme, VersionError, constraint, ranges};

#[test]
fn events_follow_the_osv_schema() {
    let check = |version, introduced, fixed, last, expect: bool| {
        let found = ranges::contains(Scheme::Semver, version, introduced, fixed, last);
        assert_eq!(found, Ok(expect), "{version} in {introduced:?} {fixed:?} {last:?}");
    };
    check("0.1.0-a", Some("0"), Some("1.0.0"), None, true);
    check("1.0.0", Some("0"), Some("1.0.0"), None, false);
    check("1.0.0-rc.1", None, Some("1.0.0"), None, true);
    check("1.0.0", Some("1.0.0"), Some("2.0.0"), None, true);
    check("0.9.9", Some("1.0.0"), None, None, false);
    check("9.9.9", Some("1.0.0"), None, None, true);
    check("1.5.0", Some("1.0.0"), None, Some("1.5.0"), true);
    check("1.5.1", Some("1.0.0"), None, Some("1.5.0"), false);
    check("1.5.1", None, None, None, true);
    // `fixed` takes precedence, so `last_affected` does not widen the range.
    check("1.5.0", None, Some("1.5.0"), Some("1.5.0"), false);
}

#[test]
fn unreadable_versions_are_errors_even_in_open_ranges() {
    assert!(ranges::contains(Scheme::Semver, "latest", None, None, None).is_err());
    assert!(ranges::contains(Scheme::Semver, "1.0.0", Some("0"), Some("soon"), None).is_err());
    assert!(ranges::contains(Scheme::Deb, "1.0", None, Some(""), None).is_err());
    assert!(ranges::same(Scheme::Semver, "1.0.0", "latest").is_err());
}

#[test]
fn python_local_builds_count_as_their_public_version() {
    let last = |v| ranges::contains(Scheme::Pep440, v, None, None, Some("2.0.0"));
    assert_eq!(last("2.0.0+cu118"), Ok(true));
    assert_eq!(last("2.0.1+cu118"), Ok(false));
    assert_eq!(ranges::same(Scheme::Pep440, "2.0.0+cu118", "2.0"), Ok(true));
    assert_eq!(ranges::same(Scheme::Pep440, "2.0.0+cu118", "2.0+cu117"), Ok(false));
}

#[test]
fn epoch_policy_reaches_ranges() {
    let zero = Options { rpm_epoch: EpochPolicy::Zero };
    let bounds = (None, Some("1:2.0-1"), None);
    let contains = |options| ranges::contains_with(Scheme::Rpm, options, "3.0-1", bounds);
    assert_eq!(contains(Options::default()), Ok(false));
    assert_eq!(contains(zero), Ok(true));
}

/// `testdata/ranges.txt` lists, for each scheme, ranges with versions inside and outside them.
#[test]
fn range_texts_follow_their_package_managers() {
    let mut scheme = Scheme::Fuzzy;
    let mut seen = Vec::new();
    let mut broken = Vec::new();
    let lines = include_str!("../../testdata/ranges.txt").lines();
    for line in lines.filter(|line| !line.is_empty() && !line.starts_with('#')) {
        if let Some(name) = line.strip_prefix('[').and_then(|line| line.strip_suffix(']'))
            && let Ok(named) = name.parse()
        {
            scheme = named;
            seen.push(scheme);
            continue;
        }
        let mut parts = line.split(';').map(str::trim);
        let range = parts.next().unwrap_or_default();
        for expected in [true, false] {
            for version in parts.next().expect("three parts").split_whitespace() {
                let found = constraint::satisfies(scheme, version, range);
                if found != Ok(expected) {
                    broken.push(format!("{scheme}: {version} in {range}: {found:?}"));
                }
            }
        }
    }
    assert!(broken.is_empty(), "\n{}", broken.join("\n"));
    seen.sort();
    assert_eq!(seen, Scheme::ALL, "a scheme has no ranges");
}

#[test]
fn a_bound_that_names_no_build_means_every_build() {
    let check = |scheme: Scheme, version, first, last| {
        let found = ranges::contains(scheme, version, Some(first), None, Some(last));
        assert_eq!(found, Ok(true), "{scheme}: {version} in {first}..={last}");
    };
    check(Scheme::Rpm, "1.2-3.el9", "1.0", "1.2");
    check(Scheme::Alpm, "1:1.2-3", "1:1.2", "1:1.2");
    check(Scheme::Bitnami, "1.2.3-4", "1.2.3", "1.2.3");
    check(Scheme::Jvm, "17.0.9+9", "17", "17.0.9");
    check(Scheme::Julia, "1.1.10+3", "1.1.10", "1.1.10");
    // A version without a build could be any build.
    check(Scheme::Bitnami, "1.21.0", "1.21.0-0", "1.21.3");
    check(Scheme::Rpm, "1.2", "1.2-5", "1.2-7");
    assert_eq!(ranges::same(Scheme::Rpm, "1.2-3", "1.2-4"), Ok(false));
    assert_eq!(ranges::contains(Scheme::Rpm, "1.2-3", None, None, Some("1.2-2")), Ok(false));
}

#[test]
fn bad_ranges_are_refused_not_guessed() {
    assert_eq!(constraint::satisfies(Scheme::Npm, "1.0.0", ""), Ok(true));
    for (scheme, range) in [
        (Scheme::Semver, ""),
        (Scheme::Semver, "> 1 ||"),
        (Scheme::Semver, ">="),
        (Scheme::Semver, "< latest"),
        (Scheme::Deb, "^1.0"),
        (Scheme::Deb, "=1.*"),
        (Scheme::Pep440, "~=1"),
        (Scheme::Pep440, ">1.*"),
        (Scheme::Semver, "~> 1.0"),
        (Scheme::Pub, "~1.0"),
        (Scheme::Gem, "^1.0"),
        (Scheme::Gem, "1.*"),
        (Scheme::Hackage, "~1.0"),
        (Scheme::Kb, "< KB2"),
        (Scheme::Composer, ">1.*"),
        (Scheme::Nuget, "[1.0"),
        (Scheme::Maven, "[1.0"),
        (Scheme::Maven, "(1.0]"),
        (Scheme::Maven, "[]"),
        (Scheme::Maven, "[1,2] x"),
        (Scheme::Npm, "!1.0.0"),
        (Scheme::Npm, "1.2.3.4"),
        (Scheme::Npm, ">> 1"),
        (Scheme::Npm, "latest"),
        // The first comparator determines the result, but the invalid second one must still be
        // reported.
        (Scheme::Semver, "> 9, < soon"),
    ] {
        assert!(constraint::satisfies(scheme, "1", range).is_err(), "{scheme} {range:?}");
    }
}

#[test]
fn limit_errors_state_the_limit() {
    let long = "1".repeat(RANGE_BYTES_MAX + 1);
    let error = constraint::satisfies(Scheme::Semver, "1.0", &long).unwrap_err();
    assert!(error.to_string().contains("(limit: 65536)"), "{error}");
    assert!(matches!(error, VersionError::RangeTooLong { .. }));
    for scheme in [Scheme::Semver, Scheme::Npm] {
        let many = ">1 ".repeat(COMPARATORS_MAX + 1);
        let error = constraint::satisfies(scheme, "1.0", &many).unwrap_err();
        assert!(
            error.to_string().contains(&format!("too many comparators (limit: {COMPARATORS_MAX})")),
            "{error}"
        );
    }
    let error = Scheme::Deb.validate(&"1".repeat(1 << 20)).unwrap_err();
    assert!(error.to_string().contains("bytes (limit: 1024)"), "{error}");
    let error = Scheme::Go.validate(&"x".repeat(1000)).unwrap_err();
    assert!(error.to_string().len() < 200, "{error}");
}
