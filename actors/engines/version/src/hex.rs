//! Hex package versions, following the documentation of Elixir's `Version`. They are semantic
//! versions with their own requirement syntax: `~> 2.1` allows versions below 3.0, and `~> 2.1.0`
//! below 2.2 ([`crate::constraint`]).

use std::cmp::Ordering;

use crate::semver::Semver;
use crate::{Scheme, VersionError};

/// Compares two Hex versions leniently, ignoring build metadata. Fails if a version is empty, too
/// long or does not start with a number.
pub fn compare(a: &str, b: &str) -> Result<Ordering, VersionError> {
    Ok(Semver::parse(Scheme::Hex, a)?.order(&Semver::parse(Scheme::Hex, b)?))
}
