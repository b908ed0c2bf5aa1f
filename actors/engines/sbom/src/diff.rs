//! Compares two SBOMs.

use kedge_artifact::package::{Package, PackageKind};
use kedge_artifact::sbom::Sbom;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The identity of a package in a comparison.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PackageKey {
    pub kind: PackageKind,
    pub name: String,
    /// Empty if the package has no architecture.
    pub architecture: String,
}

/// A package that is in only one of the SBOMs, regardless of version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OneSidedPackage {
    pub package: PackageKey,
    /// Sorted as strings.
    pub versions: Vec<String>,
}

/// A package whose versions differ between the SBOMs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct VersionChange {
    pub package: PackageKey,
    /// Versions only in the old SBOM.
    pub from: Vec<String>,
    /// Versions only in the new SBOM.
    pub to: Vec<String>,
}

/// A package whose licenses differ between the SBOMs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LicenseChange {
    pub package: PackageKey,
    /// Licenses only in the old SBOM, normalized and sorted.
    pub from: Vec<String>,
    /// Licenses only in the new SBOM.
    pub to: Vec<String>,
}

/// The difference between two SBOMs. Each list is sorted by kind, name and architecture.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SbomDiff {
    pub added: Vec<OneSidedPackage>,
    pub removed: Vec<OneSidedPackage>,
    pub changed: Vec<VersionChange>,
    pub relicensed: Vec<LicenseChange>,
}

impl SbomDiff {
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.added.is_empty()
            && self.removed.is_empty()
            && self.changed.is_empty()
            && self.relicensed.is_empty()
    }
}

type Versions<'a> = BTreeMap<PackageKey, BTreeSet<&'a str>>;

fn versions(sbom: &Sbom) -> Versions<'_> {
    let mut out = Versions::new();
    for package in &sbom.packages {
        out.entry(package_key(package)).or_default().insert(&package.version);
    }
    out
}

fn package_key(package: &Package) -> PackageKey {
    PackageKey {
        kind: package.kind,
        name: package.name.clone(),
        architecture: package.architecture.clone().unwrap_or_default(),
    }
}

type Licenses = BTreeMap<PackageKey, BTreeSet<String>>;

/// Returns the licenses of each package, normalized where possible so that `Expat` equals `MIT`.
fn licenses(sbom: &Sbom) -> Licenses {
    let mut out = Licenses::new();
    for package in &sbom.packages {
        let entry = out.entry(package_key(package)).or_default();
        let normal = |text: &String| super::licenses::normal(text).unwrap_or_else(|| text.clone());
        entry.extend(package.licenses.iter().map(normal));
    }
    out
}

fn without<T: Ord + ToString>(a: &BTreeSet<T>, b: &BTreeSet<T>) -> Vec<String> {
    a.difference(b).map(ToString::to_string).collect()
}

/// Compares two SBOMs by package. Locations are ignored, so a moved package is not a difference.
#[must_use]
pub fn diff(old: &Sbom, new: &Sbom) -> SbomDiff {
    let relicensed = relicensed(&licenses(old), &licenses(new));
    let (old, new) = (versions(old), versions(new));
    let owned = |set: &BTreeSet<&str>| set.iter().map(|version| (*version).to_owned()).collect();
    let only = |here: &Versions<'_>, there: &Versions<'_>| {
        let rows = here.iter().filter(|(package, _)| !there.contains_key(package));
        rows.map(|(package, set)| OneSidedPackage {
            package: package.clone(),
            versions: owned(set),
        })
        .collect()
    };
    let changed = old.iter().filter_map(|(package, from)| {
        let to = new.get(package)?;
        (from != to).then(|| VersionChange {
            package: package.clone(),
            from: without(from, to),
            to: without(to, from),
        })
    });
    SbomDiff {
        added: only(&new, &old),
        removed: only(&old, &new),
        changed: changed.collect(),
        relicensed,
    }
}

/// Returns the license changes. A package is skipped if its license is unknown in one or both
/// SBOMs.
fn relicensed(old: &Licenses, new: &Licenses) -> Vec<LicenseChange> {
    let rows = old.iter().filter_map(|(package, from)| {
        let to = new.get(package)?;
        let known = !from.is_empty() && !to.is_empty();
        (known && from != to).then(|| LicenseChange {
            package: package.clone(),
            from: without(from, to),
            to: without(to, from),
        })
    });
    rows.collect()
}
