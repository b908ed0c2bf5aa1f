//! Identifies Java archives by their paths in a Maven repository, or by links from one.

use crate::merged::Sighting;
use crate::stack::{Stack, VisibleEntry};
use kedge_artifact::package::{Package, PackageDetails};
use kedge_artifact::problem::Problem;
use kedge_catalogers::java::repository::{self, RepositoryEntry};
use kedge_catalogers::java::{NAME_NOT_CONFIRMED, VERSION_UNKNOWN};
use std::collections::HashMap;

/// The repository coordinates of an image's archives, by resolved path.
pub(crate) struct Repositories(HashMap<String, Vec<RepositoryEntry>>);

impl Repositories {
    /// Searches the image, but only if some archive is not fully identified.
    pub(crate) fn of(stack: &Stack<'_>, others: &[Sighting], problems: &[Problem]) -> Self {
        let is_needed = others.iter().any(|sighting| is_nameless(&sighting.package))
            || problems.iter().any(|problem| problem.code == VERSION_UNKNOWN);
        let mut known: HashMap<String, Vec<RepositoryEntry>> = HashMap::new();
        for visible in stack.visible().iter().filter(|_| is_needed) {
            let Some(place) = repository::place(&visible.path) else { continue };
            if let Some(archive) = stack.open(&visible.path) {
                known.entry(archive.path.to_string()).or_default().push(place);
            }
        }
        Self(known)
    }

    /// Names an archive without a declared group after its repository path or its classes.
    pub(crate) fn rename(&self, sighting: &mut Sighting) {
        if let Some(places) = self.0.get(&sighting.path)
            && is_nameless(&sighting.package)
        {
            repository::rename(&mut sighting.package, places);
        }
        repository::name_by_project(&mut sighting.package);
    }

    /// Returns packages for archives without a declared version, and removes their problems.
    pub(crate) fn named<'s, 'a>(
        &self,
        stack: &'s Stack<'a>,
        problems: &mut Vec<Problem>,
    ) -> Vec<(Package, &'s VisibleEntry<'a>)> {
        let mut found = Vec::new();
        // The path in a repository confirms the name.
        let is_listed = |it: &Problem| self.0.contains_key(it.place.trim_start_matches('/'));
        problems.retain(|problem| problem.message != NAME_NOT_CONFIRMED || !is_listed(problem));

        problems.retain(|problem| {
            let path = problem.place.trim_start_matches('/');
            let places = self.0.get(path).filter(|_| problem.code == VERSION_UNKNOWN);
            let named = places.and_then(|places| repository::named(path, places));
            let Some(archive) = named.and_then(|named| Some((named, stack.find(path)?))) else {
                return true;
            };
            found.push(archive);
            false
        });
        found
    }
}

/// Returns true for a top-level archive whose group is unknown or inferred.
fn is_nameless(package: &Package) -> bool {
    matches!(&package.details, PackageDetails::Java { group, classes, .. } if group.is_none() || !classes.is_empty())
        && package.locations.iter().all(|location| !location.path.contains('!'))
}
