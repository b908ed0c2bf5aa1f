//! Conan package versions, following "Versions" in the Conan reference and the client's `Version`
//! class.
//!
//! A version is a list of dot-separated items, and missing items are zero. A hyphen starts a
//! pre-release, and a plus starts build metadata, which is also ordered. Conan compares a number
//! with a word as text, which is not a total order (2 < 10 < 1a < 2). Here an item's leading number
//! is compared first (1 < 1a < 2 < 10), and items without one sort last.

use std::cmp::Ordering;

use crate::text::{check, compare_digits, compare_lists, take_digits};
use crate::{Scheme, VersionError};

/// Compares two Conan versions. Fails if a version is empty or too long, or has an empty item or
/// characters outside printable ASCII.
pub fn compare(a: &str, b: &str) -> Result<Ordering, VersionError> {
    let (a, b) = (parse(a)?, parse(b)?);
    let pre = match (a.pre, b.pre) {
        (Some(x), Some(y)) => compare_items(x, y),
        // The version without a pre-release is newer.
        (x, y) => y.is_some().cmp(&x.is_some()),
    };
    let build = || match (a.build, b.build) {
        (Some(x), Some(y)) => compare_items(x, y),
        (x, y) => x.is_some().cmp(&y.is_some()),
    };
    Ok(compare_items(a.items, b.items).then(pre).then_with(build))
}

struct Version<'a> {
    items: &'a str,
    pre: Option<&'a str>,
    build: Option<&'a str>,
}

fn parse(version: &str) -> Result<Version<'_>, VersionError> {
    let whole = check(Scheme::Conan, version)?;
    let invalid = |reason| Err(VersionError::invalid(Scheme::Conan, whole, reason));
    if !whole.bytes().all(|byte| byte.is_ascii_graphic()) {
        return invalid("only printable ASCII without spaces is allowed");
    }
    let (rest, build) = match whole.rsplit_once('+') {
        Some((rest, build)) => (rest, Some(build)),
        None => (whole, None),
    };
    let (items, pre) = match rest.split_once('-') {
        Some((items, pre)) => (items, Some(pre)),
        None => (rest, None),
    };
    if [Some(items), pre, build]
        .into_iter()
        .flatten()
        .any(|part| part.split('.').any(str::is_empty))
    {
        return invalid("a component is empty");
    }
    Ok(Version { items, pre, build })
}

fn compare_items(a: &str, b: &str) -> Ordering {
    compare_lists(a.split('.'), b.split('.'), |x, y| {
        let (digits_x, rest_x) = take_digits(x.unwrap_or("0"));
        let (digits_y, rest_y) = take_digits(y.unwrap_or("0"));
        digits_x
            .is_empty()
            .cmp(&digits_y.is_empty())
            .then_with(|| compare_digits(digits_x, digits_y))
            .then_with(|| rest_x.cmp(rest_y))
    })
}
