//! Go module and toolchain versions, following the "Versions" section of the Go modules reference.
//!
//! These are semantic versions with an optional `v` or `go` prefix. `+incompatible` is build
//! metadata, a pseudo-version is an ordinary pre-release, and the toolchain version `1.22rc1`
//! equals `1.22.0-rc.1`, as in the Go vulnerability database. Text after a space (` X:experiment`)
//! is ignored, as is a distributor's toolchain suffix (`go1.22.1-bigcorp`; see package
//! `go/version`).

use std::cmp::Ordering;

use crate::semver::{Semver, order_identifiers};
use crate::text::{check, compare_numbers, take};
use crate::{Scheme, VersionError};

/// Compares two Go versions. Fails unless both are one to three numbers with an optional
/// pre-release, within the length limit. `(devel)` is invalid.
pub fn compare(a: &str, b: &str) -> Result<Ordering, VersionError> {
    let ((a, pre_a), (b, pre_b)) = (parse(a)?, parse(b)?);
    Ok(compare_numbers(a.core, b.core).then_with(|| order_pre(pre_a, pre_b)))
}

/// Returns the bare semantic version, without the prefix, build metadata or trailing text.
#[must_use]
pub fn clean(version: &str) -> &str {
    let version = version.split_whitespace().next().unwrap_or("");
    let version = match version.strip_prefix("go") {
        Some(toolchain) => toolchain.split_once('-').map_or(toolchain, |(bare, _)| bare),
        None => version.strip_prefix('v').unwrap_or(version),
    };
    version.split_once('+').map_or(version, |(bare, _)| bare)
}

/// Returns true for a pseudo-version without a base tag (`v0.0.0-20210101000000-abcdefabcdef`, or
/// `v2.0.0-…` for a `/v2` module). The toolchain writes these for untagged modules, so they do not
/// identify a release.
#[must_use]
pub fn is_untagged_pseudo(version: &str) -> bool {
    let after_major = clean(version).trim_start_matches(|c: char| c.is_ascii_digit());
    let Some(rest) = after_major.strip_prefix(".0.0-") else {
        return false;
    };
    match rest.split_once('-') {
        Some((time, hash)) => {
            time.len() == 14
                && time.bytes().all(|byte| byte.is_ascii_digit())
                && hash.bytes().all(|byte| byte.is_ascii_hexdigit())
        }
        None => false,
    }
}

/// The first pre-release identifier and the remaining ones; empty if there are none.
type Pre<'a> = (&'a str, &'a str);

fn parse(version: &str) -> Result<(Semver<'_>, Pre<'_>), VersionError> {
    let whole = check(Scheme::Go, version)?;
    let invalid = |reason| VersionError::invalid(Scheme::Go, whole, reason);
    let bare = clean(whole);
    let parsed = Semver::parse(Scheme::Go, bare).map_err(|_| invalid("invalid syntax"))?;
    if parsed.core_len() > 3 {
        return Err(invalid("more than three numbers"));
    }
    // Only toolchains have a pre-release without a hyphen: `1.22rc1`.
    let pre = match take(parsed.pre, |byte| byte.is_ascii_lowercase()) {
        toolchain if !bare.contains('-') => toolchain,
        _ => parsed.pre.split_once('.').unwrap_or((parsed.pre, "")),
    };
    Ok((parsed, pre))
}

/// Compares pre-releases as semver does. A version without one is newest.
fn order_pre(a: Pre<'_>, b: Pre<'_>) -> Ordering {
    match (a.0, b.0) {
        ("", "") => Ordering::Equal,
        ("", _) => Ordering::Greater,
        (_, "") => Ordering::Less,
        (x, y) => order_identifiers(x, y, str::cmp).then_with(|| match (a.1, b.1) {
            ("", "") => Ordering::Equal,
            ("", _) => Ordering::Less,
            (_, "") => Ordering::Greater,
            (x, y) => order_identifiers(x, y, str::cmp),
        }),
    }
}
