//! Whether a lock file, or what is installed, covers a project's manifest.

use crate::links::split;
use crate::merged::Sighting;
use kedge_artifact::package::{Package, PackageKind};
use kedge_catalogers::declaration::Declaration;
use kedge_catalogers::evidence::{self, LockPlace, Role};
use std::collections::{BTreeSet, HashSet};

/// The lock files and packages of a tree, by the directory of the project that they belong to.
#[derive(Default)]
pub(crate) struct Locks {
    locked: BTreeSet<(PackageKind, String)>,
    /// Lock files that list the dependencies of all subprojects.
    locked_trees: HashSet<(PackageKind, String)>,
    /// Kind, directory and normalized name.
    packages: HashSet<(PackageKind, String, String)>,
    /// Directories with a requirements file for run time. `setup.py` often reads its list from there.
    with_requirements: HashSet<String>,
    /// The projects in the tree, which may depend on each other.
    projects: HashSet<(PackageKind, String)>,
}

/// A name as its ecosystem compares it, or more loosely.
fn normalized(name: &str) -> String {
    name.to_ascii_lowercase().replace(['_', '.'], "-")
}

/// A directory and all above it.
pub(crate) fn upward(directory: &str) -> impl Iterator<Item = &str> {
    std::iter::successors(Some(directory), |at| (!at.is_empty()).then(|| split(at).0))
}

/// The directory of the project for which the file at `path` lists or installs packages.
pub(crate) fn project_of(path: &str) -> &str {
    let before = |name: &str| {
        let mut places = path.match_indices(name).map(|(at, _)| &path[..at]);
        places.find(|it| it.is_empty() || it.ends_with('/')).map(|it| it.trim_end_matches('/'))
    };
    if let Some(library) = before("site-packages/") {
        // `PROJECT/.venv/lib/python3.12`, or `PROJECT/.venv/Lib` on Windows.
        let depth = if split(library).1.starts_with("python") { 3 } else { 2 };
        return upward(library).nth(depth).unwrap_or_default();
    }
    let directory = split(path).0;
    before("node_modules/").or_else(|| before("vendor/")).unwrap_or(match split(directory) {
        (above, "requirements") => above,
        _ => directory,
    })
}

impl Locks {
    /// Records the packages that lock files list or that are installed.
    pub(crate) fn add_packages(&mut self, sightings: &[Sighting]) {
        for Sighting { package, path, .. } in sightings {
            let role = evidence::find(path).map(|found| found.evidence.role);
            if matches!(role, Some(Role::Manifest(..))) && !path.contains("node_modules/") {
                continue;
            }
            let project = project_of(path).to_owned();
            if package.kind == PackageKind::Python && role.is_none() && !package.development {
                self.with_requirements.insert(project.clone());
            }
            self.packages.insert((package.kind, project, normalized(&package.name)));
        }
    }

    pub(crate) fn add_lock_file(&mut self, kind: PackageKind, root: &str) {
        self.locked.insert((kind, root.to_owned()));
    }

    pub(crate) fn add_lock_of_tree(&mut self, kind: PackageKind, root: &str) {
        self.locked_trees.insert((kind, root.to_owned()));
    }

    pub(crate) fn add_project(&mut self, kind: PackageKind, name: &str) {
        self.projects.insert((kind, normalized(name)));
    }

    /// Returns true if the project in `root` itself locks or installs some version of the package.
    pub(crate) fn is_listed_in(&self, root: &str, package: &Package) -> bool {
        self.packages.contains(&(package.kind, root.to_owned(), normalized(&package.name)))
    }

    /// Returns true if a file in `directory` or above lists or installs the package.
    pub(crate) fn has_package(&self, kind: PackageKind, directory: &str, name: &str) -> bool {
        let name = normalized(name);
        upward(directory).any(|at| self.packages.contains(&(kind, at.to_owned(), name.clone())))
    }

    /// Returns true if the manifest of the project in `root` adds nothing to what other files list.
    /// `declaration` is `None` if the manifest was not read.
    pub(crate) fn cover(
        &self,
        (kind, place): (PackageKind, LockPlace),
        root: &str,
        declaration: Option<&Declaration>,
    ) -> bool {
        let is_locked = |directory: &str| self.locked.contains(&(kind, directory.to_owned()));
        let is_locked_above = upward(root).any(is_locked);
        let is_in_place = match place {
            LockPlace::Beside => {
                is_locked(root)
                    || upward(root).any(|at| self.locked_trees.contains(&(kind, at.to_owned())))
            }
            LockPlace::Above => is_locked_above,
            LockPlace::Below => is_locked_above || self.is_locked_below(kind, root),
        };
        let Some(declaration) = declaration.filter(|_| !is_in_place) else {
            return is_in_place || is_locked_above;
        };
        if declaration.is_partial {
            return kind == PackageKind::Python && self.with_requirements.contains(root);
        }
        let is_local = |name: &&String| self.projects.contains(&(kind, normalized(name)));
        let mut names = declaration.required.iter().filter(|name| !is_local(name)).peekable();
        match names.peek() {
            Some(_) => names.all(|name| self.has_package(kind, root, name)),
            None => is_locked_above || self.with_requirements.contains(root),
        }
    }

    /// Returns true if a directory below `root` has a lock file.
    fn is_locked_below(&self, kind: PackageKind, root: &str) -> bool {
        let prefix = if root.is_empty() { String::new() } else { format!("{root}/") };
        let next = self.locked.range((kind, prefix.clone())..).next();
        next.is_some_and(|(found, directory)| *found == kind && directory.starts_with(&prefix))
    }
}
