//! Merges all occurrences (*sightings*) of a package into one record.

use crate::relations::PackageFile;
use kedge_artifact::package::{Package, PackageDetails, PackageId, PackageKind};
use kedge_artifact::provenance::Provenance;
use std::collections::BTreeMap;

/// One occurrence of a package in one file.
pub(crate) struct Sighting {
    pub(crate) package: Package,
    /// Path of the file, without leading slash.
    pub(crate) path: String,
    /// Indexes of the file and of the package within it. `None` if the package is identified by its
    /// path alone.
    pub(crate) origin: Option<(usize, usize)>,
}

/// OS packages, other packages, and the visible files that list them.
pub(crate) type Sightings<'a> = (Vec<Sighting>, Vec<Sighting>, Vec<PackageFile<'a>>);

/// Kind, name, version, architecture, and the owner's ID with the package's origin.
pub(crate) type Key = (PackageKind, String, String, String, String);

/// Merges a package into `merged` and returns its ID. `owner` is the package that owns its file, if
/// any.
pub(crate) fn add(
    merged: &mut BTreeMap<Key, Package>,
    mut package: Package,
    owner: Option<PackageId>,
) -> PackageId {
    let arch = package.architecture.clone().unwrap_or_default();
    let mut owner_text = owner.as_ref().map(|id| id.0.clone()).unwrap_or_default();
    // A crate from crates.io differs from a crate of the same name from another source.
    if let (PackageKind::Rust, Some(origin)) = (package.kind, &package.origin) {
        owner_text.push('@');
        owner_text.push_str(origin);
    }
    // A distribution's patched build of a library must not hide another build of the same version.
    if let (PackageKind::Binary, Some(source)) = (package.kind, &package.source) {
        owner_text.extend(source.version.as_deref());
    }
    // The project's own code must not hide a registry package of the same name and version.
    if matches!(package.kind, PackageKind::Npm | PackageKind::Python) {
        owner_text.push_str(Provenance::of(&package.purl).as_str());
    }
    package.id =
        PackageId::derive(package.kind, &package.name, &package.version, &arch, &owner_text);
    package.owned_by = owner;
    let id = package.id.clone();
    let key = (package.kind, package.name.clone(), package.version.clone(), arch, owner_text);
    match merged.get_mut(&key) {
        None => {
            merged.insert(key, package);
        }
        Some(kept) => {
            kedge_sbom::licenses::join(kept, &package);
            kedge_artifact::hash::add(&mut kept.hashes, package.hashes);
            kept.locations.append(&mut package.locations);
            kept.development &= package.development;
            if let (PackageDetails::Go { code, .. }, PackageDetails::Go { code: more, .. }) =
                (&mut kept.details, &package.details)
            {
                code.add(more);
            }
        }
    }
    id
}
