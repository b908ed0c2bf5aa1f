//! Versions of components in Bitnami images, following the README of Bitnami's `go-version`. They
//! are semantic versions in which a hyphen starts the build revision, so `1.2.3-1` is newer than
//! `1.2.3`.
//!
//! That library treats every suffix as a revision, but Bitnami's database also lists upstream
//! pre-releases (`2.6.0-rc1`), which are older than the release. Here a suffix is a revision if it
//! starts with a digit, and a pre-release otherwise.

use std::cmp::Ordering;

use crate::semver::{Semver, order_identifiers};
use crate::text::compare_numbers;
use crate::{Scheme, VersionError};

/// Compares two Bitnami versions. Fails if a version is empty, too long or does not start with a
/// number.
pub fn compare(a: &str, b: &str) -> Result<Ordering, VersionError> {
    let (a, b) = (Semver::parse(Scheme::Bitnami, a)?, Semver::parse(Scheme::Bitnami, b)?);
    Ok(compare_numbers(a.core, b.core)
        .then_with(|| kind(a.pre).cmp(&kind(b.pre)))
        .then_with(|| order_identifiers(a.pre, b.pre, str::cmp)))
}

/// Strips the build revision, which upstream advisories do not use.
#[must_use]
pub fn without_revision(version: &str) -> &str {
    match version.split_once('-') {
        Some((upstream, suffix)) if kind(suffix) == Kind::Revision => upstream,
        Some(_) | None => version,
    }
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    PreRelease,
    Release,
    Revision,
}

fn kind(suffix: &str) -> Kind {
    match suffix.bytes().next() {
        None => Kind::Release,
        Some(byte) if byte.is_ascii_digit() => Kind::Revision,
        Some(_) => Kind::PreRelease,
    }
}
