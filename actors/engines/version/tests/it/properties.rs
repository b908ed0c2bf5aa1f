//! Property tests: every scheme is a total order, agrees with independent implementations, and does
//! not panic on malicious input.

use crate::tables;
use kedge_version::{EpochPolicy, Options, Scheme, constraint, ranges};
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::{TestCaseResult, TestRunner};
use std::cmp::Ordering;

/// Generates strings that resemble versions of any scheme.
fn version_like() -> impl Strategy<Value = String> {
    prop_oneof![
        3 => "[0-9]{1,2}(\\.[0-9]{1,2}){0,3}([-_.~^+]?(a|b|rc|alpha|beta|sp|dev|post|pre|p|r|x)[0-9]{0,2}){0,2}",
        2 => "[0-2](\\.[0-2]){0,2}(-[0-2]){0,2}",
        2 => "([0-2][:!])?[0-2](\\.[0-2]){0,2}(-(0|1|alpha|b1)(\\.[0-2])?){0,2}(\\+[0-2a])?",
        1 => "[0-2](\\.[0-2]|_alpha|_p1|a|~1){0,3}(-r[0-2])?",
        1 => "[0-9a-c.~^:+-]{1,8}",
    ]
}

/// Generates versions from a scheme's table, splices of two of them, and `version_like` strings.
/// The properties skip versions that the scheme rejects.
fn versions(scheme: Scheme) -> impl Strategy<Value = String> {
    let known = tables::versions(scheme);
    let spliced = (select(known.clone()), 0..12_usize, select(known.clone()), 0..12_usize)
        .prop_map(|(a, kept, b, cut)| a.chars().take(kept).chain(b.chars().skip(cut)).collect());
    prop_oneof![2 => select(known).prop_map(str::to_owned), 4 => spliced, 1 => version_like()]
}

fn compare(scheme: Scheme, a: &str, b: &str) -> Option<Ordering> {
    // By design, the automatic epoch policy is not a total order; see `EpochPolicy`.
    let options = Options { rpm_epoch: EpochPolicy::Zero };
    scheme.compare_with(a, b, options).ok()
}

/// Runs a property for every scheme, over lists of its versions.
fn for_every_scheme(length: usize, property: impl Fn(Scheme, &[String]) -> TestCaseResult) {
    for scheme in Scheme::ALL {
        let config = ProptestConfig { failure_persistence: None, ..ProptestConfig::default() };
        let list = prop::collection::vec(versions(scheme), length);
        let result = TestRunner::new(config).run(&list, |list| property(scheme, &list));
        result.unwrap_or_else(|error| panic!("{scheme}: {error}"));
    }
}

#[test]
fn every_scheme_is_a_total_order() {
    for_every_scheme(5, |scheme, list| {
        let valid: Vec<&String> =
            list.iter().filter(|version| scheme.validate(version).is_ok()).collect();
        let order = |a: &str, b: &str| compare(scheme, a, b).expect("both are valid");
        let orders: Vec<Vec<Ordering>> =
            valid.iter().map(|a| valid.iter().map(|b| order(a, b)).collect()).collect();
        for (i, a) in valid.iter().enumerate() {
            prop_assert_eq!(orders[i][i], Ordering::Equal, "{}", a);
            for (j, b) in valid.iter().enumerate() {
                prop_assert_eq!(orders[i][j], orders[j][i].reverse(), "{} {}", a, b);
                for (k, c) in valid.iter().enumerate() {
                    let (ab, bc) = (orders[i][j], orders[j][k]);
                    if ab.is_le() && bc.is_le() {
                        // Transitivity: the result is `Less` if either step is.
                        prop_assert_eq!(orders[i][k], ab.min(bc), "{} {} {}", a, b, c);
                    }
                }
            }
        }
        Ok(())
    });
}

#[test]
fn ranges_leave_no_gap() {
    for_every_scheme(2, |scheme, list| {
        let (version, bound) = (&list[0], &list[1]);
        // A bound with a delimiter would be split in a range expression.
        let whole = !bound.contains(|c: char| c.is_whitespace() || "<>=!|&,".contains(c));
        let text = format!("< {bound} || >= {bound}");
        if whole && let Ok(inside) = constraint::satisfies(scheme, version, &text) {
            prop_assert!(inside, "{} {}", version, bound);
        }
        let before = ranges::contains(scheme, version, None, Some(bound), None);
        let after = ranges::contains(scheme, version, Some(bound), None, None);
        if let (Ok(before), Ok(after)) = (before, after) {
            prop_assert!(before || after, "{} {}", version, bound);
        }
        Ok(())
    });
}

fn agrees(scheme: Scheme, theirs: impl Fn(&str, &str) -> Option<Ordering>) {
    let config = ProptestConfig { failure_persistence: None, ..ProptestConfig::default() };
    let pair = (versions(scheme), versions(scheme));
    let result = TestRunner::new(config).run(&pair, |(a, b)| {
        if let (Some(ours), Some(theirs)) = (compare(scheme, &a, &b), theirs(&a, &b)) {
            prop_assert_eq!(ours, theirs, "{} {}", a, b);
        }
        Ok(())
    });
    result.unwrap_or_else(|error| panic!("{scheme}: {error}"));
}

#[test]
fn independent_implementations_agree() {
    agrees(Scheme::Deb, |a, b| Some(deb_version::compare_versions(a, b)));
    // The reference crate treats any text before a colon as the epoch and splits at the first
    // hyphen. rpm requires the epoch to be digits and splits at the last hyphen.
    let plain = |text: &str| !text.contains([':', '(']) && text.matches('-').count() == 1;
    agrees(Scheme::Rpm, |a, b| {
        let both = plain(a) && plain(b);
        both.then(|| rpm_version::Evr::parse(a).cmp(&rpm_version::Evr::parse(b)))
    });
    let parse = |text: &str| text.parse::<pep440_rs::Version>().ok();
    agrees(Scheme::Pep440, |a, b| {
        for text in [a, b] {
            let ours = Scheme::Pep440.validate(text).is_ok();
            assert_eq!(ours, parse(text).is_some(), "pep440 grammar {text}");
        }
        Some(parse(a)?.cmp(&parse(b)?))
    });
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn hostile_text_never_panics(a in "\\PC{0,40}", b in version_like(), range in "[<>=~^!|,&x*\\[\\]() 0-9.\\PC-]{0,40}") {
        for scheme in Scheme::ALL {
            let _ = scheme.compare(&a, &b);
            let _ = ranges::contains(scheme, &b, Some(&a), Some(&b), None);
            let _ = constraint::satisfies(scheme, &b, &range);
            let _ = constraint::satisfies(scheme, &b, &a);
        }
    }
}

#[test]
fn handles_long_and_unusual_input() {
    let huge = "9".repeat(1_000);
    let bigger = format!("1{}", "0".repeat(1_000));
    for scheme in Scheme::ALL {
        assert_eq!(scheme.compare(&huge, &bigger), Ok(Ordering::Less), "{scheme}");
        for text in ["1".repeat(1 << 20), "1.".repeat(1 << 19), "\u{1F600}".repeat(1 << 18)] {
            assert!(scheme.validate(&text).is_err(), "{scheme}");
        }
        for text in ["", " ", "1\u{0}2", "1\n2", "\u{a0}"] {
            assert!(scheme.validate(text).is_err(), "{scheme} {text:?}");
        }
    }
}
