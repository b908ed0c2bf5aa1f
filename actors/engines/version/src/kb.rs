//! Windows updates, identified by their Microsoft Knowledge Base article number (`KB5031356`).
//!
//! Numbers are assigned chronologically across all products, so an update with a higher number does
//! not necessarily include an update with a lower number. Updates are ordered only so that lists
//! can be sorted; range expressions accept only `=` and `!=`.

use std::cmp::Ordering;

use crate::text::{check, compare_digits, is_number, strip_word};
use crate::{Scheme, VersionError};

/// Compares two updates by number. Fails unless both are numbers with an optional `KB` prefix,
/// within the length limit.
pub fn compare(a: &str, b: &str) -> Result<Ordering, VersionError> {
    Ok(compare_digits(parse(a)?, parse(b)?))
}

fn parse(version: &str) -> Result<&str, VersionError> {
    let whole = check(Scheme::Kb, version)?;
    let number = strip_word(whole, "KB").unwrap_or(whole);
    if !is_number(number) {
        return Err(VersionError::invalid(
            Scheme::Kb,
            whole,
            "expected a Knowledge Base article number",
        ));
    }
    Ok(number)
}
