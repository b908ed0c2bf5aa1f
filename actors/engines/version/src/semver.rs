//! Semantic versions (semver.org 2.0.0), parsed strictly or leniently.
//!
//! Real advisories and packages need lenient parsing, which accepts a leading `v` or `=`, any
//! number of components, leading zeros, and a pre-release directly after the last number
//! (`1.2.3rc1`, as in node-semver's loose mode). Build metadata affects the order only in schemes
//! that specify it (pub, Julia).

use std::cmp::Ordering;

use crate::text::{check, compare_digits, compare_lists, compare_numbers, is_number, take_numbers};
use crate::{Scheme, VersionError};

/// Compares two versions leniently. Fails if a version is empty, too long or does not start with a
/// number.
pub fn compare(a: &str, b: &str) -> Result<Ordering, VersionError> {
    Ok(Semver::parse(Scheme::Semver, a)?.order(&Semver::parse(Scheme::Semver, b)?))
}

/// Validates a version against the exact grammar of semver.org.
pub fn validate_strict(version: &str) -> Result<(), VersionError> {
    let whole = check(Scheme::Semver, version)?;
    let invalid = |reason| Err(VersionError::invalid(Scheme::Semver, whole, reason));
    if whole.len() != version.len() {
        return invalid("has leading or trailing whitespace");
    }
    let (rest, build) = match whole.split_once('+') {
        Some((rest, build)) => (rest, Some(build)),
        None => (whole, None),
    };
    let (core, pre) = match rest.split_once('-') {
        Some((core, pre)) => (core, Some(pre)),
        None => (rest, None),
    };
    let leading_zero = |part: &str| part.len() > 1 && part.starts_with('0');
    let good_number = |part: &str| is_number(part) && !leading_zero(part);
    if core.split('.').count() != 3 || !core.split('.').all(good_number) {
        return invalid("three numbers without leading zeros are required");
    }
    if pre.is_some_and(|pre| {
        !identifiers(pre) || pre.split('.').any(|part| is_number(part) && leading_zero(part))
    }) {
        return invalid("invalid pre-release");
    }
    if build.is_some_and(|build| !identifiers(build)) {
        return invalid("invalid build metadata");
    }
    Ok(())
}

fn identifiers(text: &str) -> bool {
    text.split('.').all(|part| {
        !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
    })
}

/// A parsed version. Missing parts are empty.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Semver<'a> {
    /// Numbers between dots.
    pub(crate) core: &'a str,
    /// Identifiers between dots.
    pub(crate) pre: &'a str,
    /// Not validated. Only schemes that order build metadata use it.
    pub(crate) build: &'a str,
}

impl<'a> Semver<'a> {
    pub(crate) fn parse(scheme: Scheme, version: &'a str) -> Result<Self, VersionError> {
        let whole = check(scheme, version)?;
        let invalid = |reason| Err(VersionError::invalid(scheme, whole, reason));
        let bare = whole.trim_start_matches(['v', 'V', '=', ' ']);
        let (core, rest) = take_numbers(bare, b".");
        if core.is_empty() {
            return invalid("a number is missing");
        }
        if rest.is_empty() {
            return Ok(Self { core, pre: "", build: "" });
        }
        let (rest, build) = rest.split_once('+').unwrap_or((rest, ""));
        // In `1.2.RELEASE` and `1.2rc1`, the text after the numbers is treated as a pre-release.
        let pre = rest.strip_prefix(['-', '.']).unwrap_or(rest);
        if pre.is_empty() && !rest.is_empty() {
            return invalid("ends with a separator");
        }
        if !pre.bytes().all(|b| b.is_ascii_alphanumeric() || b"-._~".contains(&b)) {
            return invalid("unexpected character in the pre-release");
        }
        if !pre.is_empty() && pre.split('.').any(str::is_empty) {
            return invalid("a pre-release identifier is empty");
        }
        Ok(Self { core, pre, build })
    }

    /// Returns the number of numeric components.
    pub(crate) fn core_len(&self) -> usize {
        self.core.split('.').count()
    }

    /// Compares by precedence (semver.org §11), treating missing components as zero.
    pub(crate) fn order(&self, other: &Semver<'_>) -> Ordering {
        compare_numbers(self.core, other.core)
            .then_with(|| order_pre(self.pre, other.pre, str::cmp))
    }

    /// Compares by precedence, then by build metadata. No metadata sorts first, and identifiers are
    /// compared as in pre-releases.
    pub(crate) fn order_with_build(&self, other: &Semver<'_>) -> Ordering {
        self.order(other).then_with(|| match (self.build, other.build) {
            ("", "") => Ordering::Equal,
            ("", _) => Ordering::Less,
            (_, "") => Ordering::Greater,
            (x, y) => order_identifiers(x, y, str::cmp),
        })
    }
}

/// Compares pre-releases. A version without one is newest.
pub(crate) fn order_pre(a: &str, b: &str, words: fn(&str, &str) -> Ordering) -> Ordering {
    match (a, b) {
        ("", "") => Ordering::Equal,
        ("", _) => Ordering::Greater,
        (_, "") => Ordering::Less,
        (a, b) => order_identifiers(a, b, words),
    }
}

/// Compares dot-separated identifiers: numbers before words, and shorter lists before longer ones.
pub(crate) fn order_identifiers(a: &str, b: &str, words: fn(&str, &str) -> Ordering) -> Ordering {
    compare_lists(a.split('.'), b.split('.'), |x, y| match (x, y) {
        (Some(x), Some(y)) => match (is_number(x), is_number(y)) {
            (true, true) => compare_digits(x, y),
            (true, false) => Ordering::Less,
            (false, true) => Ordering::Greater,
            (false, false) => words(x, y),
        },
        (x, y) => x.is_some().cmp(&y.is_some()),
    })
}
