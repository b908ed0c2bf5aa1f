//! Separates the copies of a package. An SBOM has one package for each version, but each project,
//! Python environment or program that contains it needs its own change.

use crate::instructions::Upgrade;
use kedge_artifact::package::{Package, PackageKind};
use kedge_artifact::sbom::{Sbom, TargetKind};
use std::collections::BTreeMap;

/// Files that describe the project in their directory, together with other files.
const PROJECT_FILES: [&str; 3] = ["go.mod", "go.sum", "Cargo.lock"];

/// The copies of a step's packages that one change upgrades.
pub(crate) struct Place<'a> {
    /// A directory or file. Empty for the top directory, and if the SBOM has no locations.
    pub(crate) path: &'a str,
    /// Each installed package, with only its locations in this place, and its replacement.
    copies: Vec<(Package, &'a Package)>,
}

impl Place<'_> {
    pub(crate) fn upgrades(&self) -> Vec<Upgrade<'_>> {
        self.copies.iter().map(|(old, new)| (old, *new)).collect()
    }

    /// Returns the path as the user knows it: relative, unless it is in an image.
    pub(crate) fn name(&self, sbom: &Sbom) -> &str {
        match self.path {
            "" => "the top directory",
            path if sbom.target.kind == TargetKind::Image => path,
            path => path.trim_start_matches('/'),
        }
    }
}

/// Returns the places of the packages, sorted by path. There is at least one.
pub(crate) fn of<'a>(upgrades: &[Upgrade<'a>]) -> Vec<Place<'a>> {
    let mut places: BTreeMap<&str, Vec<(Package, &Package)>> = BTreeMap::new();
    for &(old, new) in upgrades {
        let mut locations: BTreeMap<&str, Vec<_>> = BTreeMap::new();
        for location in &old.locations {
            locations.entry(containing(old, &location.path)).or_default().push(location.clone());
        }
        if locations.is_empty() {
            locations.insert("", Vec::new());
        }
        let template = Package { locations: Vec::new(), ..old.clone() };
        for (path, locations) in locations {
            places.entry(path).or_default().push((Package { locations, ..template.clone() }, new));
        }
    }
    places.into_iter().map(|(path, copies)| Place { path, copies }).collect()
}

/// Returns the place that contains one of a package's locations.
pub(crate) fn containing<'p>(package: &Package, path: &'p str) -> &'p str {
    const PYTHON_DIRECTORY: &str = "-packages/";
    if let Some((project, _)) = path.split_once("/node_modules/") {
        return project;
    }
    if let Some(start) = path.find(PYTHON_DIRECTORY) {
        return &path[..start + PYTHON_DIRECTORY.len() - 1];
    }
    if let Some((archive, _)) = path.split_once('!') {
        return archive;
    }
    let (directory, file) = path.rsplit_once('/').unwrap_or_default();
    let is_one_of_several = package.kind == PackageKind::Npm
        || PROJECT_FILES.contains(&file)
        || file.ends_with(".jar") && crate::origin::is_own_archive(package, file);
    if is_one_of_several { directory } else { path }
}
