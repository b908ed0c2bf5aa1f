//! Haskell package versions, following `Data.Version` and the Package Versioning Policy
//! (pvp.haskell.org).
//!
//! Dot-separated numbers are compared in turn. A shorter list is older, so `1.0` and `1.0.0` are
//! different versions.

use std::cmp::Ordering;

use crate::text::{check, compare_digits, compare_lists, take_numbers};
use crate::{Scheme, VersionError};

/// Compares two Haskell versions. Fails unless both are dot-separated numbers within the length
/// limit.
pub fn compare(a: &str, b: &str) -> Result<Ordering, VersionError> {
    Ok(compare_lists(parse(a)?.split('.'), parse(b)?.split('.'), |x, y| {
        x.is_some()
            .cmp(&y.is_some())
            .then_with(|| compare_digits(x.unwrap_or_default(), y.unwrap_or_default()))
    }))
}

fn parse(version: &str) -> Result<&str, VersionError> {
    let whole = check(Scheme::Hackage, version)?;
    match take_numbers(whole, b".") {
        (numbers, "") => Ok(numbers),
        _ => {
            Err(VersionError::invalid(Scheme::Hackage, whole, "expected numbers separated by dots"))
        }
    }
}
