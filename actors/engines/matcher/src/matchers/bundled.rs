//! Libraries that a wheel copied from RHEL or one of its rebuilds, which patch them without changing the
//! version in the file.

use std::borrow::Cow;
use std::ops::RangeInclusive;
use std::sync::LazyLock;

use kedge_artifact::advisory::{Level, Scope};
use kedge_artifact::finding::MatchRule;
use kedge_artifact::package::{Package, PackageKind};
use kedge_version::Scheme;

use super::{Lookup, Role};

/// The releases that manylinux images are built on. A library from another release is matched against NVD.
const RELEASES: RangeInclusive<u8> = 6..=10;

/// The tag in the version of each release's packages, and the scope of its advisories.
static SCOPES: LazyLock<Vec<(String, Scope)>> = LazyLock::new(|| {
    let entry = |release| (format!(".el{release}"), Scope::of_label(&format!("rhel:{release}")));
    RELEASES.map(entry).collect()
});

/// Lets Red Hat's advisories decide for a library whose source package is known. NVD still applies to the
/// vulnerabilities that Red Hat does not list, because the package may be from another repository.
pub(super) fn add_builder<'a>(package: &'a Package, lookups: &mut Vec<Lookup<'a>>) {
    let Some(lookup) = builder_lookup(package) else { return };

    lookups.iter_mut().for_each(|lookup| lookup.role = Role::Disclosure);
    lookups.push(lookup);
}

fn builder_lookup(package: &Package) -> Option<Lookup<'_>> {
    let source = package.source.as_ref().filter(|_| package.kind == PackageKind::Binary)?;
    let version = source.version.as_deref()?;
    let (_, scope) = SCOPES.iter().find(|(tag, _)| version.contains(tag))?;

    Some(Lookup {
        scope,
        name: Cow::Borrowed(&source.name),
        level: Level::Source,
        version: Cow::Borrowed(version),
        scheme: Scheme::Rpm,
        rule: MatchRule::DistroSource,
        role: Role::Base,
    })
}
