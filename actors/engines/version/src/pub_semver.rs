//! pub.dev package versions, following Dart's `pub_semver` package.
//!
//! These are semantic versions with ordered build metadata, so `1.0.0+1` can fix `1.0.0`. A version
//! without metadata sorts first, and identifiers are compared as in a pre-release.

use std::cmp::Ordering;

use crate::semver::Semver;
use crate::{Scheme, VersionError};

/// Compares two pub versions leniently. Fails if a version is empty, too long or does not start
/// with a number.
pub fn compare(a: &str, b: &str) -> Result<Ordering, VersionError> {
    Ok(Semver::parse(Scheme::Pub, a)?.order_with_build(&Semver::parse(Scheme::Pub, b)?))
}
