//! Java archives that lie in a Maven repository, or are linked from one: it tells their names.

use crate::merged::Sighting;
use crate::stack::{Stack, Visible};
use kedge_artifact::package::{Package, PackageDetails};
use kedge_artifact::problem::Problem;
use kedge_catalogers::java::VERSION_UNKNOWN;
use kedge_catalogers::java::repository::{self, Place};
use std::collections::HashMap;

/// What repositories say of the archives in an image, by their real paths.
pub(crate) struct Repositories(HashMap<String, Vec<Place>>);

impl Repositories {
    /// Looks through the image, when there is an archive whose name is not known in full.
    pub(crate) fn of(stack: &Stack<'_>, others: &[Sighting], problems: &[Problem]) -> Self {
        let is_asked = others.iter().any(|sighting| is_nameless(&sighting.package))
            || problems.iter().any(|problem| problem.code == VERSION_UNKNOWN);
        let mut known: HashMap<String, Vec<Place>> = HashMap::new();
        for visible in stack.visible().iter().filter(|_| is_asked) {
            let Some(place) = repository::place(&visible.path) else { continue };
            if let Some(archive) = stack.open(&visible.path) {
                known.entry(archive.path.to_string()).or_default().push(place);
            }
        }
        Self(known)
    }

    /// Names an archive whose group nothing in it tells, by its place or by its classes.
    pub(crate) fn rename(&self, sighting: &mut Sighting) {
        if let Some(places) = self.0.get(&sighting.path)
            && is_nameless(&sighting.package)
        {
            repository::rename(&mut sighting.package, places);
        }
        repository::name_by_project(&mut sighting.package);
    }

    /// Packages of archives in which nothing tells a version, and takes the problem back.
    pub(crate) fn named<'s, 'a>(
        &self,
        stack: &'s Stack<'a>,
        problems: &mut Vec<Problem>,
    ) -> Vec<(Package, &'s Visible<'a>)> {
        let mut found = Vec::new();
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

/// Whether it is a whole archive, not one inside another, and its group is unknown or inferred.
fn is_nameless(package: &Package) -> bool {
    matches!(&package.details, PackageDetails::Java { group, classes, .. } if group.is_none() || !classes.is_empty())
        && package.locations.iter().all(|location| !location.path.contains('!'))
}
