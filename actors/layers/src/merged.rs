//! Sightings of one package joined into one record.

use crate::relations::Seen;
use kedge_artifact::package::{Package, PackageDetails, PackageId, PackageKind};
use kedge_artifact::provenance::Provenance;
use std::collections::BTreeMap;

/// A package as one file states it, on its way to be merged with others.
pub(crate) struct Sighting {
    /// What it says.
    pub(crate) package: Package,
    /// Path of the file, without leading slash.
    pub(crate) path: String,
    /// Which of the files it is, and which of the file's packages; `None` when its name and place
    /// alone say what it is.
    pub(crate) origin: Option<(usize, usize)>,
}

/// What the visible files say: packages of package managers, then the rest, then the files.
pub(crate) type Sightings<'a> = (Vec<Sighting>, Vec<Sighting>, Vec<Seen<'a>>);

/// (kind, name, version, architecture, id of the owner and where a crate is from).
pub(crate) type Key = (PackageKind, String, String, String, String);

/// Adds a sighting of a package that `owner` owns, if anybody; the id that the package has.
pub(crate) fn add(
    merged: &mut BTreeMap<Key, Package>,
    mut package: Package,
    owner: Option<PackageId>,
) -> PackageId {
    let arch = package.architecture.clone().unwrap_or_default();
    let mut owner_text = owner.as_ref().map(|id| id.0.clone()).unwrap_or_default();
    // A crate of crates.io and one of the same name from elsewhere are two packages.
    if let (PackageKind::Rust, Some(origin)) = (package.kind, &package.origin) {
        owner_text.push('@');
        owner_text.push_str(origin);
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
            kept.locations.append(&mut package.locations);
            kept.development &= package.development;
            if let (PackageDetails::Go { code, .. }, PackageDetails::Go { code: more, .. }) =
                (&mut kept.details, &package.details)
            {
                code.add(more);
            }
            for license in package.licenses {
                if !kept.licenses.contains(&license) {
                    kept.licenses.push(license);
                }
            }
        }
    }
    id
}
