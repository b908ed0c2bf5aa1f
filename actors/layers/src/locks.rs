//! Determines whether lock files or installed packages cover a project's manifest.

use crate::links::split;
use crate::merged::Sighting;
use kedge_artifact::package::{Package, PackageKind};
use kedge_catalogers::CatalogResult;
use kedge_catalogers::declaration::Declaration;
use kedge_catalogers::evidence::{self, LockPlace, Role};
use std::collections::{BTreeMap, HashMap, HashSet};

/// The lock files and packages of a tree, by the directory of the project that they belong to.
#[derive(Default)]
pub(crate) struct Locks {
    /// Whether each lock file was read without a gap, so that its package list is complete.
    locked: BTreeMap<(PackageKind, String), bool>,
    /// Lock files that list the dependencies of all subprojects.
    locked_trees: HashSet<(PackageKind, String)>,
    /// Packages by kind, directory and normalized name.
    packages: HashMap<(PackageKind, String, String), Vec<Listed>>,
    /// Directories with a runtime requirements file, from which `setup.py` often reads its
    /// dependencies.
    with_requirements: HashSet<String>,
    /// The projects in the tree, which may depend on each other.
    projects: HashSet<(PackageKind, String)>,
    /// Names that a lock file accounts for without a package, by kind and directory.
    names: HashSet<(PackageKind, String, String)>,
}

struct Listed {
    version: String,
    listing: Listing,
    is_development: bool,
}

impl Listed {
    /// Returns true if this is the runtime dependency that a manifest asks for.
    fn serves(&self, kind: PackageKind, pin: Option<&str>) -> bool {
        // NuGet's version is a minimum, and npm and Gradle projects often override theirs.
        let is_binding = !matches!(kind, PackageKind::Nuget | PackageKind::Npm | PackageKind::Java);
        let pin = pin.filter(|_| is_binding && self.listing == Listing::LockFile);

        !self.is_development && pin.is_none_or(|pin| is_same_release(pin, &self.version))
    }
}

/// The source of a package, which determines whether projects in subdirectories use it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Listing {
    /// Subprojects find it at runtime.
    Installed,
    /// Only workspace members use it.
    LockFile,
    /// Subprojects do not use it.
    Other,
}

/// A project with a manifest.
pub(crate) struct Project<'a> {
    pub(crate) kind: PackageKind,
    pub(crate) root: &'a str,
    /// True if the project may share the lock file of a parent directory.
    pub(crate) is_member: bool,
}

/// Normalizes a package name at least as loosely as its ecosystem does.
fn normalized(name: &str) -> String {
    name.to_ascii_lowercase().replace(['_', '.'], "-")
}

/// Returns a directory and its ancestors.
pub(crate) fn upward(directory: &str) -> impl Iterator<Item = &str> {
    std::iter::successors(Some(directory), |at| (!at.is_empty()).then(|| split(at).0))
}

/// Returns the directory of the project for which the file at `path` lists or installs packages.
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

/// `v1.2.0` and `1.2` are the same version.
fn is_same_version(a: &str, b: &str) -> bool {
    let [a, b] = [a, b].map(|version| version.trim_start_matches('v').trim_end_matches(".0"));
    a == b
}

/// Compares only the release numbers: lock files add a platform or spell a suffix in their own way.
fn is_same_release(a: &str, b: &str) -> bool {
    let [a, b] = [a, b].map(|version| {
        let mut parts =
            version.trim_start_matches('v').split(|c: char| !c.is_ascii_digit() && c != '.');
        let release = parts.next().unwrap_or_default();
        release.split('.').map_while(|part| part.parse().ok()).collect::<Vec<u64>>()
    });
    let number = |all: &[u64], at: usize| all.get(at).copied().unwrap_or(0);

    // A branch or a commit cannot be compared.
    a.is_empty()
        || b.is_empty()
        || (0..a.len().max(b.len())).all(|at| number(&a, at) == number(&b, at))
}

impl Locks {
    /// Records the packages that lock files list or that are installed.
    pub(crate) fn add_packages(&mut self, sightings: &[Sighting]) {
        for of_file in sightings.chunk_by(|a, b| a.path == b.path) {
            let path = &of_file[0].path;
            let listing = match evidence::find(path).map(|found| found.evidence.role) {
                _ if evidence::is_in_installed_package(path) => Listing::Installed,
                Some(Role::Manifest(..)) => continue,
                Some(Role::LockFile(_)) => Listing::LockFile,
                Some(_) | None => Listing::Other,
            };
            let project = project_of(path);
            for Sighting { package, .. } in of_file {
                if package.kind == PackageKind::Python
                    && listing != Listing::LockFile
                    && !package.development
                {
                    self.with_requirements.insert(project.to_owned());
                }
                let key = (package.kind, project.to_owned(), normalized(&package.name));
                let version = package.version.clone();
                let listed = Listed { version, listing, is_development: package.development };
                self.packages.entry(key).or_default().push(listed);
            }
        }
    }

    pub(crate) fn add_lock_file(&mut self, kind: PackageKind, root: &str, is_complete: bool) {
        *self.locked.entry((kind, root.to_owned())).or_insert(true) &= is_complete;
    }

    /// Records a lock file's aliases, and its direct dependencies, which include local ones and those
    /// for other platforms.
    pub(crate) fn add_names(&mut self, kind: PackageKind, root: &str, lock: &CatalogResult) {
        let direct = lock.purpose.iter().flat_map(|it| &it.asked).flat_map(|it| &it.any_of);
        let names = direct.chain(lock.provides.iter().map(|provided| &provided.name));
        self.names.extend(names.map(|name| (kind, root.to_owned(), normalized(name))));
    }

    pub(crate) fn add_lock_of_tree(&mut self, kind: PackageKind, root: &str) {
        self.locked_trees.insert((kind, root.to_owned()));
    }

    pub(crate) fn add_project(&mut self, kind: PackageKind, name: &str) {
        self.projects.insert((kind, normalized(name)));
    }

    /// Returns true if the project in `root` itself locks or installs the package.
    pub(crate) fn is_listed_in(&self, root: &str, package: &Package) -> bool {
        let listed = self.packages.get(&(package.kind, root.to_owned(), normalized(&package.name)));
        let pin = Some(package.version.as_str());
        listed.into_iter().flatten().any(|it| package.development || it.serves(package.kind, pin))
    }

    /// Returns true if the package is locked or installed for the project. A package from a parent
    /// directory must have the version that the project pins.
    pub(crate) fn provides(&self, project: &Project<'_>, name: &str, pin: Option<&str>) -> bool {
        let name = normalized(name);
        upward(project.root).any(|at| {
            let known = self.packages.get(&(project.kind, at.to_owned(), name.clone()));
            known.into_iter().flatten().any(|Listed { version, listing, is_development }| {
                // uv's lock file records what each member needs at runtime.
                if *is_development
                    && *listing == Listing::LockFile
                    && project.kind == PackageKind::Python
                {
                    return false;
                }

                let is_shared = *listing == Listing::Installed
                    || *listing == Listing::LockFile && project.is_member;
                at == project.root
                    || is_shared && pin.is_none_or(|pin| is_same_version(pin, version))
            })
        })
    }

    /// Returns true if the project's manifest adds nothing to what other files list. `declaration` is
    /// `None` if the manifest was not read.
    pub(crate) fn cover(
        &self,
        project: &Project<'_>,
        place: LockPlace,
        declaration: Option<&Declaration>,
    ) -> bool {
        let Project { kind, root, .. } = *project;
        let lock = |directory: &str| self.locked.get(&(kind, directory.to_owned()));
        let is_locked_above = upward(root).any(|at| lock(at).is_some());

        // An incomplete lock file has its own gap.
        let is_compared =
            kind != PackageKind::Npm && place == LockPlace::Beside && lock(root) == Some(&true);
        if is_compared && declaration.is_some_and(|it| self.first_stale(project, it).is_some()) {
            return false;
        }

        let is_in_place = match place {
            LockPlace::Beside => {
                lock(root).is_some_and(|is_complete| !is_complete || kind != PackageKind::Npm)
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
        let pins: HashMap<&str, &str> =
            declaration.pinned.iter().map(|it| (it.name.as_str(), it.version.as_str())).collect();
        let is_local = |name: &&String| self.projects.contains(&(kind, normalized(name)));
        let mut names = declaration.required.iter().filter(|name| !is_local(name)).peekable();
        match names.peek() {
            Some(_) => names.all(|name| self.provides(project, name, pins.get(&**name).copied())),
            None if kind == PackageKind::Java && declaration.has_conditional => {
                is_locked_above || self.is_locked_below(kind, root)
            }
            None => is_locked_above || self.with_requirements.contains(root),
        }
    }

    /// Returns a dependency that the lock file beside the manifest lacks, has in another version than
    /// the manifest pins, or has only for development.
    pub(crate) fn first_stale<'d>(
        &self,
        project: &Project<'_>,
        declaration: &'d Declaration,
    ) -> Option<&'d String> {
        // Gradle refuses to build with a stale lock file, and does not lock unused constraints.
        if project.kind == PackageKind::Java {
            return None;
        }

        let pins = declaration.pinned.iter().filter(|it| !it.development);
        let pins: HashMap<&String, &str> = pins.map(|it| (&it.name, it.version.as_str())).collect();

        declaration
            .required
            .iter()
            .find(|name| self.is_stale(project, name, pins.get(name).copied()))
    }

    fn is_stale(&self, project: &Project<'_>, name: &str, pin: Option<&str>) -> bool {
        let key = (project.kind, project.root.to_owned(), normalized(name));
        let is_nuget = project.kind == PackageKind::Nuget;

        // A .NET framework can provide a package, so only a pinned one is certain to be listed.
        if is_nuget && pin.is_none() || self.projects.contains(&(project.kind, key.2.clone())) {
            return false;
        }

        let Some(listed) = self.packages.get(&key) else {
            return !self.names.contains(&key) && !self.provides(project, name, None);
        };

        !listed.iter().any(|it| it.serves(project.kind, pin))
    }

    /// Returns true if a directory below `root` has a lock file.
    fn is_locked_below(&self, kind: PackageKind, root: &str) -> bool {
        let prefix = if root.is_empty() { String::new() } else { format!("{root}/") };
        let next = self.locked.range((kind, prefix.clone())..).next();
        next.is_some_and(|((found, directory), _)| *found == kind && directory.starts_with(&prefix))
    }
}
