//! Parses Python distribution names and requirements: the parts of PEP 503, PEP 508 and PEP 440
//! that package lists need.

use crate::listing::ListedPackage;
use crate::text;
use kedge_artifact::package::{Package, PackageDetails, PackageKind};
use kedge_sbom::python_name;

/// Core metadata, "Name": ASCII letters and digits, with `.`, `-` and `_` inside.
pub(super) fn is_name(name: &str) -> bool {
    let ends = |byte: Option<&u8>| byte.is_some_and(u8::is_ascii_alphanumeric);
    name.len() <= 256
        && name.bytes().all(is_name_byte)
        && ends(name.as_bytes().first())
        && ends(name.as_bytes().last())
}

fn is_name_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"._-".contains(&byte)
}

/// Builds a declared distribution. Returns `None` if the name or version is invalid.
pub(crate) fn listed(name: &str, version: &str, qualifiers: &[(&str, &str)]) -> Option<Package> {
    installed(name, version, qualifiers).filter(|_| text::is_token(version))
}

/// Builds an installed distribution, even without a valid version. Returns `None` if the name is
/// invalid.
pub(super) fn installed(name: &str, version: &str, qualifiers: &[(&str, &str)]) -> Option<Package> {
    if !is_name(name) {
        return None;
    }
    let name = python_name(name);
    let kind = PackageKind::Python;
    let listed =
        ListedPackage { kind, namespace: "", bare: &name, name: &name, version, qualifiers };
    let details = PackageDetails::Python { top_level: Vec::new() };
    listed.installed().map(|package| Package { details, ..package })
}

/// Returns the normalized name at the start of a PEP 508 requirement.
pub(crate) fn requirement_name(requirement: &str) -> Option<String> {
    let requirement = requirement.trim_start();
    let end = requirement.bytes().position(|byte| !is_name_byte(byte));
    let name = &requirement[..end.unwrap_or(requirement.len())];
    is_name(name).then(|| python_name(name))
}

/// The distribution that a requirement pins: `name[extra]==1.0`, or the path or URL of a wheel or a
/// source archive. Markers and options after it are ignored.
pub(crate) fn pinned_requirement(requirement: &str) -> Option<Package> {
    let requirement = requirement.split(" --").next()?.split(';').next()?.trim();
    if let Some(package) = of_archive(requirement) {
        return Some(package);
    }
    let end = requirement.bytes().position(|byte| !is_name_byte(byte))?;
    let (name, rest) = (&requirement[..end], requirement[end..].trim_start());
    let extras = rest.strip_prefix('[').and_then(|extras| extras.split_once(']'));
    listed(name, pinned(extras.map_or(rest, |(_, specifier)| specifier))?, &[])
}

/// File names of PEP 427 and PEP 625: `name-1.0-py3-none-any.whl`, `name-1.0.tar.gz`.
fn of_archive(location: &str) -> Option<Package> {
    let path = location.split(['#', '?']).next()?;
    let file = path.rsplit(['/', '\\', ' ', '@']).next()?.replace("%2B", "+");
    let (name, version) = match file.strip_suffix(".whl") {
        Some(stem) => {
            let mut parts = stem.split('-');
            (parts.next()?, parts.next()?)
        }
        // Archives of a repository are named after a tag or branch, not after a distribution.
        None if path.contains("/archive/") => return None,
        None => file.strip_suffix(".tar.gz")?.rsplit_once('-')?,
    };
    listed(name, version, &[]).filter(|_| version.starts_with(|c: char| c.is_ascii_digit()))
}

/// Returns true if a marker refers to extras, so that the requirement applies only on request.
pub(super) fn requires_extra(marker: &str) -> bool {
    let words = |c: char| !(c.is_ascii_alphanumeric() || c == '_');
    marker.split(words).any(|word| word == "extra" || word == "extras")
}

/// Returns the version that a specifier pins: `== 1.2` or `=== 1.2`, alone or with other clauses.
pub(super) fn pinned(specifier: &str) -> Option<&str> {
    let specifier = specifier.trim().trim_start_matches('(').trim_end_matches(')');
    let mut pins = specifier.split(',').filter_map(exact);
    pins.next().filter(|_| pins.next().is_none())
}

fn exact(clause: &str) -> Option<&str> {
    let version = clause.trim().strip_prefix("==")?;
    let version = version.strip_prefix('=').unwrap_or(version).trim();
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b".+-_!".contains(&byte);
    (!version.is_empty() && version.bytes().all(plain)).then_some(version)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requirements() {
        let check = |text: &str, name: Option<&str>| {
            assert_eq!(requirement_name(text).as_deref(), name, "{text}");
        };
        check("Zope.Interface>=1", Some("zope-interface"));
        check("a[b,c] ~= 2", Some("a"));
        check("a @ https://example.org/x", Some("a"));
        check(".a", None);
        check("", None);
        assert!(
            requires_extra("python_version<'3' and extra=='x'")
                && !requires_extra("extras_x == ''")
        );
    }

    #[test]
    fn pins() {
        let exact = ["==1.2", " == 1.2 ", "===1.2", "(==1.2)", "==1.2,>=1.0", "!=1.1,==1.2"];
        for text in exact {
            assert_eq!(pinned(text), Some("1.2"), "{text}");
        }
        for text in ["", "1.2", ">=1.2", "==1.*", "~=1.2", "==1.2,==1.3", "==", "== a b"] {
            assert_eq!(pinned(text), None, "{text}");
        }
    }
}
