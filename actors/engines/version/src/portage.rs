//! Gentoo package versions, following the Package Manager Specification §3.2 (syntax) and §3.3
//! (comparison).
//!
//! The format is `digits{.digits}[letter]{_suffix[digits]}[-rN]`, and a missing revision is `-r0`.

use std::cmp::Ordering;

use crate::text::{
    check, compare_components, compare_digits, compare_lists, is_number, take, take_numbers,
};
use crate::{Scheme, VersionError};

/// Compares two Gentoo versions. Fails if a version is empty, too long or malformed.
pub fn compare(a: &str, b: &str) -> Result<Ordering, VersionError> {
    let (a, b) = (parse(a)?, parse(b)?);
    let order = compare_digits(a.first, b.first)
        .then_with(|| compare_components(a.others, b.others, order_component))
        .then_with(|| a.letter.cmp(b.letter))
        .then_with(|| compare_lists(words(a.suffixes), words(b.suffixes), order_suffix))
        .then_with(|| compare_digits(a.revision, b.revision));
    Ok(order)
}

/// Suffix words; those before [`POST_RELEASE`] sort before the version without a suffix.
const SUFFIXES: [&str; 5] = ["alpha", "beta", "pre", "rc", "p"];
const POST_RELEASE: usize = 4;

/// A parsed version. Missing parts are empty.
struct Ebuild<'a> {
    first: &'a str,
    /// `.1.2`
    others: &'a str,
    letter: &'a str,
    /// `_rc1_p2`
    suffixes: &'a str,
    revision: &'a str,
}

fn parse(version: &str) -> Result<Ebuild<'_>, VersionError> {
    let whole = check(Scheme::Portage, version)?;
    let invalid = |reason| Err(VersionError::invalid(Scheme::Portage, whole, reason));
    let (rest, revision) = match whole.rsplit_once("-r") {
        Some((rest, revision)) if is_number(revision) => (rest, revision),
        Some(_) => return invalid("the revision is not a number"),
        None => (whole, ""),
    };
    let (numbers, rest) = take_numbers(rest, b".");
    if numbers.is_empty() {
        return invalid("a number is missing");
    }
    let (first, others) = numbers.split_at(numbers.find('.').unwrap_or(numbers.len()));
    let (letter, suffixes) = take(rest, |byte| byte.is_ascii_lowercase());
    if letter.len() > 1 {
        return invalid("more than one letter");
    }
    let good = suffixes.is_empty() || suffixes.starts_with('_');
    if !good || !words(suffixes).all(|part| suffix(part).is_some()) {
        return invalid("unknown suffix");
    }
    Ok(Ebuild { first, others, letter, suffixes, revision })
}

/// Returns the suffixes without their leading underscores.
fn words(suffixes: &str) -> impl Iterator<Item = &str> {
    suffixes.split('_').skip(1)
}

/// Algorithm 3.3: a leading zero makes both components fractions.
fn order_component(a: &str, b: &str) -> Ordering {
    if a.starts_with('0') || b.starts_with('0') {
        return a.trim_end_matches('0').cmp(b.trim_end_matches('0'));
    }
    compare_digits(a, b)
}

/// Algorithms 3.5 and 3.6: an absent suffix lies between `_rc` and `_p`.
fn order_suffix(a: Option<&str>, b: Option<&str>) -> Ordering {
    // Doubling the index leaves a slot for the absent suffix.
    let key = |part: Option<_>| match part {
        Some((index, number)) => (2 * index + 1, number),
        None => (2 * POST_RELEASE, ""),
    };
    let ((x, digits_x), (y, digits_y)) = (key(a.and_then(suffix)), key(b.and_then(suffix)));
    x.cmp(&y).then_with(|| compare_digits(digits_x, digits_y))
}

/// Returns the index of a suffix word, and its number.
fn suffix(text: &str) -> Option<(usize, &str)> {
    let (word, number) = take(text, |byte| byte.is_ascii_lowercase());
    let index = SUFFIXES.iter().position(|suffix| *suffix == word)?;
    (number.is_empty() || is_number(number)).then_some((index, number))
}
