//! A prefilter with the hashed names in an SBOM. Most statements in a large document are about
//! other products and need no full comparison.

use kedge_artifact::package::Package;
use kedge_artifact::sbom::Sbom;
use std::collections::HashSet;

/// A set of name hashes. It may have false positives, but no false negatives.
pub(super) struct Names(HashSet<u64>);

impl Names {
    pub(super) fn of(sbom: &Sbom, target: &[String]) -> Self {
        let mut names = HashSet::new();
        names.extend(sbom.packages.iter().flat_map(of_package));
        names.extend(target.iter().flat_map(|name| numbers(name)));
        Self(names)
    }

    /// Returns true if a package URL or digest may identify something in the SBOM.
    pub(super) fn has(&self, name: &str) -> bool {
        numbers(name).any(|number| self.0.contains(&number))
    }
}

/// Returns the hashes of a package and of its source package.
pub(super) fn of_package(package: &Package) -> impl Iterator<Item = u64> {
    let source = package.source.as_ref().map(|source| number(source.name.as_bytes()));
    numbers(&package.purl).chain(source)
}

/// Returns a name's candidate hashes. There may be several because the start of the version is
/// ambiguous: the `@` of the npm scope in `pkg:npm/@x/left` looks like the start of a version.
pub(super) fn numbers(name: &str) -> impl Iterator<Item = u64> + use<> {
    let plain = name.split(['?', '#']).next().unwrap_or(name).trim_end_matches('/');
    let without = plain.rsplit_once('@').map_or(plain, |(name, _)| name);
    let last = |text: &str| {
        let last = text.rsplit('/').next().unwrap_or(text);
        number(last.split('@').next().unwrap_or(last).as_bytes())
    };
    [last(plain), last(without)].into_iter()
}

/// Returns the FNV-1a hash of a name after percent-decoding, lowercasing and unifying separators,
/// as some package URL types require.
fn number(mut name: &[u8]) -> u64 {
    let mut hash = 0xcbf2_9ce4_8422_2325_u64;
    while let Some((first, rest)) = name.split_first() {
        let escaped = rest.get(..2).filter(|_| *first == b'%');
        let code = escaped.and_then(|digits| std::str::from_utf8(digits).ok());
        let code = code.and_then(|digits| u8::from_str_radix(digits, 16).ok());
        name = if code.is_some() { &rest[2..] } else { rest };
        let byte = match code.unwrap_or(*first) {
            b'_' | b'.' => b'-',
            byte => byte.to_ascii_lowercase(),
        };
        hash = (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    }
    hash
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn different_spellings_are_one_name() {
        let same = |a: &str, b: &str| numbers(a).any(|a| numbers(b).any(|b| a == b));
        for (a, b) in [
            ("pkg:deb/debian/libstdc%2B%2B6@12", "pkg:deb/libstdc++6"),
            ("pkg:pypi/Zope_Interface", "pkg:pypi/zope.interface@1?a=b#c"),
            ("pkg:npm/%40x/left@1", "pkg:npm/@x/left"),
            ("pkg:npm/@x/left", "pkg:npm/@x/left@1"),
            ("pkg:oci/app?repository_url=q.io/team/app", "pkg:oci/app@sha256:00"),
            ("sha256:00", "sha256:00"),
        ] {
            assert!(same(a, b) && same(b, a), "{a} {b}");
        }
        assert!(!same("pkg:npm/left", "pkg:npm/right@1"));
    }
}
