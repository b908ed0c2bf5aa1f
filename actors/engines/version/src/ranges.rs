//! Evaluates a range as the OSV schema defines it: from `introduced` (inclusive) to `fixed`
//! (exclusive) or `last_affected` (inclusive).

use std::cmp::Ordering;

use crate::{Options, Scheme, VersionError, bitnami, jvm, pep440, rpm};

/// Returns true if `version` is in the range. If `introduced` is absent or `"0"`, there is no lower
/// bound. `fixed` takes precedence over `last_affected`, and without either there is no upper
/// bound.
///
/// # Errors
/// Fails if the version, or a bound that must be compared, is invalid in the scheme.
pub fn contains(
    scheme: Scheme,
    version: &str,
    introduced: Option<&str>,
    fixed: Option<&str>,
    last_affected: Option<&str>,
) -> Result<bool, VersionError> {
    contains_with(scheme, Options::default(), version, (introduced, fixed, last_affected))
}

/// Like [`contains`], with options. `bounds` is `(introduced, fixed, last_affected)`.
pub fn contains_with(
    scheme: Scheme,
    options: Options,
    version: &str,
    bounds: (Option<&str>, Option<&str>, Option<&str>),
) -> Result<bool, VersionError> {
    let (introduced, fixed, last_affected) = bounds;
    let introduced = introduced.filter(|introduced| introduced.trim() != "0");
    if let Some(introduced) = introduced
        && !is_at_least(scheme, options, version, introduced)?
    {
        return Ok(false);
    }
    match (fixed, last_affected) {
        (Some(fixed), _) => Ok(scheme.compare_with(version, fixed, options)?.is_lt()),
        (None, Some(last)) => Ok(compare_with_bound(scheme, options, version, last)?.is_le()),
        // Report an invalid version even if there is no bound to compare it with.
        (None, None) if introduced.is_none() => scheme.validate(version).map(|()| true),
        (None, None) => Ok(true),
    }
}

/// Returns true if `version` matches a version that an advisory lists explicitly. Fails if the
/// strings differ and either is invalid in the scheme.
pub fn same(scheme: Scheme, version: &str, listed: &str) -> Result<bool, VersionError> {
    if version == listed {
        return Ok(true);
    }
    compare_with_bound(scheme, Options::default(), version, listed).map(Ordering::is_eq)
}

/// Compares a version with an inclusive bound. A bound without a build (`2.0`) matches every build
/// of that version (`2.0+cu118`, `2.0-3.el9`), so the build is compared only if the bound has one.
pub(crate) fn compare_with_bound(
    scheme: Scheme,
    options: Options,
    version: &str,
    bound: &str,
) -> Result<Ordering, VersionError> {
    let names_build = without_build(scheme, bound).len() < bound.len();
    let version = if names_build { version } else { without_build(scheme, version) };
    scheme.compare_with(version, bound, options)
}

/// Returns true if `version` is at least `bound`. A version without a build could be any build, so
/// it is not considered older than the first affected build.
pub(crate) fn is_at_least(
    scheme: Scheme,
    options: Options,
    version: &str,
    bound: &str,
) -> Result<bool, VersionError> {
    compare_with_bound(scheme, options, bound, version).map(Ordering::is_le)
}

/// Strips the build part of a version. This is the part that only distinguishes builds of the same
/// source, or that the scheme ignores when only one side has it. Debian and Gentoo treat a missing
/// revision as zero, and apk always compares the revision, so their versions are unchanged.
fn without_build(scheme: Scheme, version: &str) -> &str {
    match scheme {
        // PEP 440, "Version matching"; build metadata of semver.org §10.
        Scheme::Pep440 | Scheme::Pub | Scheme::Julia | Scheme::Conan => pep440::public(version),
        // rpm's dependencies and pacman's vercmp compare releases only when both are given.
        Scheme::Rpm | Scheme::Alpm => rpm::without_release(version),
        Scheme::Jvm => jvm::without_build(version),
        Scheme::Bitnami => bitnami::without_revision(version),
        Scheme::Deb
        | Scheme::Apk
        | Scheme::Portage
        | Scheme::Semver
        | Scheme::Npm
        | Scheme::Maven
        | Scheme::Go
        | Scheme::Gem
        | Scheme::Nuget
        | Scheme::Composer
        | Scheme::Hex
        | Scheme::Cran
        | Scheme::Hackage
        | Scheme::Openssl
        | Scheme::Kb
        | Scheme::Fuzzy => version,
    }
}
