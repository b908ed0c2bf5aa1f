//! R package versions, following `package_version` in R's base package ("Writing R Extensions"
//! §1.1.1).
//!
//! A version is a list of numbers separated by dots or hyphens, which are equivalent. As in R's
//! comparison operators, missing numbers are zero.

use std::cmp::Ordering;

use crate::text::{check, compare_lists, order_digits, take_numbers};
use crate::{Scheme, VersionError};

/// Compares two R versions. Fails unless both are numbers separated by dots or hyphens, within the
/// length limit.
pub fn compare(a: &str, b: &str) -> Result<Ordering, VersionError> {
    let (a, b) = (parse(a)?, parse(b)?);
    Ok(compare_lists(a.split(['.', '-']), b.split(['.', '-']), order_digits))
}

fn parse(version: &str) -> Result<&str, VersionError> {
    let whole = check(Scheme::Cran, version)?;
    match take_numbers(whole, b".-") {
        (numbers, "") => Ok(numbers),
        _ => Err(VersionError::invalid(
            Scheme::Cran,
            whole,
            "expected numbers separated by dots or hyphens",
        )),
    }
}
