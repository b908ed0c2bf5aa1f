//! The ranges that manifests and lock files declare for a dependency.

use crate::Scheme;
use crate::constraint::satisfies;

/// Returns whether a range allows a version. `ecosystem` is the type of a package URL. Returns `None` for an
/// empty range, and for branches, tags and addresses.
#[must_use]
pub fn allows(ecosystem: &str, range: &str, version: &str) -> Option<bool> {
    let version = version.trim_start_matches('v');
    let release = version.split(|c: char| !c.is_ascii_digit() && c != '.').next();
    let release = release.unwrap_or_default().trim_end_matches('.');
    if range.is_empty() || release.is_empty() || version.ends_with("-dev") {
        return None;
    }

    // Lock files add a platform to a version, and package managers differ on prereleases.
    let scheme = scheme(ecosystem, range)?;
    Some(satisfies(scheme, version, range).ok()? || satisfies(scheme, release, range).ok()?)
}

fn scheme(ecosystem: &str, range: &str) -> Option<Scheme> {
    let is_of_poetry = range.contains('^') || range.replace("~=", "").contains('~');

    Some(match ecosystem {
        // Poetry's caret and tilde have the same meaning as Conan's.
        "pypi" if is_of_poetry => Scheme::Conan,
        "pypi" => Scheme::Pep440,
        "npm" => Scheme::Npm,
        "cargo" => Scheme::Semver,
        "composer" => Scheme::Composer,
        "nuget" => Scheme::Nuget,
        "gem" => Scheme::Gem,
        "hex" => Scheme::Hex,
        _ => return None,
    })
}
