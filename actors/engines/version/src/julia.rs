//! Julia package versions, following `VersionNumber` in the manual and in `base/version.jl`.
//!
//! These are semantic versions with one to three numbers. A pre-release may directly follow the
//! last number (`1.0rc1`). Build metadata is ordered, because binary packages are rebuilt as
//! `1.1.10+0`, `1.1.10+1`.

use std::cmp::Ordering;

use crate::semver::Semver;
use crate::{Scheme, VersionError};

/// Compares two Julia versions. Fails if a version is empty or too long, does not start with a
/// number, or has more than three numbers.
pub fn compare(a: &str, b: &str) -> Result<Ordering, VersionError> {
    Ok(parse(a)?.order_with_build(&parse(b)?))
}

fn parse(version: &str) -> Result<Semver<'_>, VersionError> {
    let parsed = Semver::parse(Scheme::Julia, version)?;
    if parsed.core_len() > 3 {
        return Err(VersionError::invalid(Scheme::Julia, version, "more than three numbers"));
    }
    Ok(parsed)
}
