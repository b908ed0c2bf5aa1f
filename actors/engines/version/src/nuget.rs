//! NuGet package versions, following "Package versioning" in the NuGet documentation and
//! `VersionComparer` in NuGet.Client.
//!
//! A version has one to four numbers (missing ones are zero) and a case-insensitive pre-release.
//! Build metadata is ignored. NuGet treats pre-release numbers over 2^31 as words. Here they remain
//! numbers, so that dates with and without a time are ordered the same way.

use std::cmp::Ordering;

use crate::semver::{Semver, order_pre};
use crate::text::{compare_ignoring_case, compare_numbers};
use crate::{Scheme, VersionError};

/// Compares two NuGet versions. Fails if a version is empty or too long, does not start with a
/// number, or has more than four numbers.
pub fn compare(a: &str, b: &str) -> Result<Ordering, VersionError> {
    let (a, b) = (parse(a)?, parse(b)?);
    Ok(compare_numbers(a.core, b.core).then_with(|| order_pre(a.pre, b.pre, compare_ignoring_case)))
}

fn parse(version: &str) -> Result<Semver<'_>, VersionError> {
    let parsed = Semver::parse(Scheme::Nuget, version)?;
    if parsed.core_len() > 4 {
        return Err(VersionError::invalid(Scheme::Nuget, version, "more than four numbers"));
    }
    Ok(parsed)
}
