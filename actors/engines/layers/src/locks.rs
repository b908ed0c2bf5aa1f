//! Determines whether lock files or installed packages cover a project's manifest.

use crate::links::{normalize_path, split};
use crate::merged::Sighting;
use kedge_artifact::package::{Package, PackageKind};
use kedge_catalogers::declaration::Declaration;
use kedge_catalogers::declaration::requirement::{Requirement, Resolution};
use kedge_catalogers::evidence::{self, LockPlace, Role};
use kedge_catalogers::{CatalogResult, UnversionedPackage};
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
    /// Packages whose version a project forces, by kind, directory and normalized name.
    overridden: HashSet<(PackageKind, String, String)>,
    /// The dependencies that workspaces define for their members, by kind, directory and name.
    inheritable: HashMap<(PackageKind, String, String), Requirement>,
    /// The directories with a lock file of npm itself. Other tools ignore its overrides.
    locked_by_npm: HashSet<String>,
    /// The directories with a lock file that Gradle wrote. A lock file with a graph was just resolved instead.
    locked_by_gradle: HashSet<String>,
    /// The directories whose build does not read its lock file.
    unlocked_builds: HashSet<String>,
    /// The roots of Cargo workspaces.
    workspaces: HashSet<String>,
    /// The directories that npm projects have as dependencies.
    linked: HashSet<String>,
    /// What the lock files of each directory cover.
    resolutions: HashMap<(PackageKind, String), Vec<Resolution>>,
}

struct Listed {
    version: String,
    listing: Listing,
    is_development: bool,
}

impl Listed {
    /// Returns true if this is the runtime dependency that a manifest asks for.
    fn serves(&self, kind: PackageKind, pin: Option<&str>) -> bool {
        // npm and Gradle projects often override their versions.
        let is_binding = !matches!(kind, PackageKind::Npm | PackageKind::Java);
        let pin = pin.filter(|_| is_binding && self.listing != Listing::Installed);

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

/// Returns the directory of the project that a manifest or list belongs to.
pub(crate) fn directory_of(path: &str) -> &str {
    evidence::find(path).map_or_else(|| project_of(path), |found| found.root)
}

/// `v1.2.0` and `1.2` are the same version.
fn is_same_version(a: &str, b: &str) -> bool {
    let [a, b] = [a, b].map(|version| version.trim_start_matches('v').trim_end_matches(".0"));
    a == b
}

/// Compares only the release numbers: lock files add a platform or spell a suffix in their own way.
fn is_same_release(a: &str, b: &str) -> bool {
    let a = release(a);
    let b = release(b);

    // A branch or a commit cannot be compared.
    a.is_empty() || b.is_empty() || a == b
}

/// Returns the leading numbers of a version, without trailing zeros.
fn release(version: &str) -> Vec<u64> {
    let mut parts =
        version.trim_start_matches('v').split(|c: char| !c.is_ascii_digit() && c != '.');
    let numbers = parts.next().unwrap_or_default().split('.');
    let mut numbers: Vec<u64> = numbers.map_while(|part| part.parse().ok()).collect();

    while numbers.len() > 1 && numbers.last() == Some(&0) {
        numbers.pop();
    }
    numbers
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
            let project =
                if listing == Listing::LockFile { directory_of(path) } else { project_of(path) };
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

    /// Records a lock file's aliases, its resolution, and its direct dependencies, which include local
    /// ones and those for other platforms.
    pub(crate) fn add_names(&mut self, kind: PackageKind, root: &str, lock: &CatalogResult) {
        let direct = lock.purpose.iter().flat_map(|it| &it.asked).flat_map(|it| &it.any_of);
        let names = direct.chain(lock.provides.iter().map(|provided| &provided.name));
        self.names.extend(names.map(|name| (kind, root.to_owned(), normalized(name))));

        let resolution = lock.purpose.as_ref().map(|it| it.resolution.clone()).unwrap_or_default();
        self.add_overrides(kind, root, &resolution.overridden);
        self.resolutions.entry((kind, root.to_owned())).or_default().push(resolution);
    }

    fn add_overrides(&mut self, kind: PackageKind, root: &str, names: &[String]) {
        self.overridden.extend(names.iter().map(|name| (kind, root.to_owned(), normalized(name))));
    }

    pub(crate) fn add_lock_of_npm(&mut self, root: &str) {
        self.locked_by_npm.insert(root.to_owned());
    }

    pub(crate) fn add_lock_of_gradle(&mut self, root: &str) {
        self.locked_by_gradle.insert(root.to_owned());
    }

    pub(crate) fn add_lock_of_tree(&mut self, kind: PackageKind, root: &str) {
        self.locked_trees.insert((kind, root.to_owned()));
    }

    pub(crate) fn add_project(&mut self, kind: PackageKind, root: &str, declaration: &Declaration) {
        self.projects.insert((kind, normalized(&declaration.project)));
        self.add_overrides(kind, root, &declaration.overridden);
        self.unlocked_builds.extend(declaration.ignores_lock.then(|| root.to_owned()));
        self.workspaces.extend(declaration.is_workspace.then(|| root.to_owned()));

        for directory in &declaration.linked {
            let path = format!("{root}/{directory}");
            self.linked.extend(normalize_path(path.as_bytes()).map(String::from));
        }
        for (name, requirement) in &declaration.inheritable {
            self.inheritable.insert((kind, root.to_owned(), name.clone()), requirement.clone());
        }
    }

    /// Returns true if the project's lock file may differ from what its build resolves.
    pub(crate) fn is_unenforced(&self, project: &Project<'_>) -> bool {
        project.kind == PackageKind::Java
            && self.unlocked_builds.contains(project.root)
            && self.locked_by_gradle.contains(project.root)
    }

    /// Returns true if the project itself locks or installs the package, or its workspace locks that version.
    pub(crate) fn is_listed_for(&self, project: &Project<'_>, package: &Package) -> bool {
        let listed = |directory: &str| {
            self.packages
                .get(&(package.kind, directory.to_owned(), normalized(&package.name)))
                .into_iter()
                .flatten()
        };
        let is_unenforced = self.is_unenforced(project);
        let serves = |it: &Listed| {
            package.development
                || it.serves(package.kind, Some(&package.version))
                    && (!is_unenforced || it.version == package.version)
        };

        let workspaces =
            upward(project.root).filter(|_| project.is_member && project.kind == PackageKind::Npm);
        let mut shared = workspaces.flat_map(listed).filter(|it| it.listing == Listing::LockFile);
        listed(project.root).any(serves)
            || shared.any(|it| serves(it) && it.version == package.version)
    }

    /// Returns true if the package is locked or installed for the project. A package from a parent
    /// directory must have the version that the project pins.
    pub(crate) fn provides(&self, project: &Project<'_>, name: &str, pin: Option<&str>) -> bool {
        self.versions(project, name, pin).next().is_some()
    }

    /// Returns true if a version in the range of `wanted` is locked or installed for the project.
    pub(crate) fn provides_in_range(
        &self,
        project: &Project<'_>,
        wanted: &UnversionedPackage,
    ) -> bool {
        self.versions(project, &wanted.name, None).any(|version| wanted.allows(version))
    }

    fn versions<'l>(
        &'l self,
        project: &'l Project<'_>,
        name: &str,
        pin: Option<&'l str>,
    ) -> impl Iterator<Item = &'l str> {
        let name = normalized(name);
        let is_linked = self.is_linked(project);

        let usable = upward(project.root).flat_map(move |at| {
            let known = self.packages.get(&(project.kind, at.to_owned(), name.clone()));
            known.into_iter().flatten().filter(
                move |Listed { version, listing, is_development }| {
                    // uv's lock file records what each member needs at runtime.
                    if *is_development
                        && *listing == Listing::LockFile
                        && project.kind == PackageKind::Python
                    {
                        return false;
                    }

                    let is_shared = *listing == Listing::Installed
                        || *listing == Listing::LockFile && (project.is_member || is_linked);
                    at == project.root
                        || is_shared && pin.is_none_or(|pin| is_same_version(pin, version))
                },
            )
        });
        usable.map(|listed| listed.version.as_str())
    }

    /// Returns true for an npm project that is the dependency of another, outside a workspace.
    fn is_linked(&self, project: &Project<'_>) -> bool {
        project.kind == PackageKind::Npm && !project.is_member && self.linked.contains(project.root)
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

        if declaration.is_some_and(|it| self.first_stale(project, it).is_some()) {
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
            // uv asks the build backend of each member for its dependencies.
            let is_in_workspace = |directory| self.is_in_workspace(kind, directory, declaration);
            return kind == PackageKind::Python
                && (self.with_requirements.contains(root)
                    || self.lock_directory(project, declaration).is_some_and(is_in_workspace));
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

    /// Returns a dependency for which the project's lock file is out of date.
    pub(crate) fn first_stale<'d>(
        &'d self,
        project: &Project<'_>,
        declaration: &'d Declaration,
    ) -> Option<&'d String> {
        let kind = project.kind;
        let is_locked_here = self.locked.get(&(kind, project.root.to_owned())) == Some(&true);
        if let Some(name) = self.first_missing(project, declaration).filter(|_| is_locked_here) {
            return Some(name);
        }

        if let Some(forced) = declaration.forced.iter().find(|it| self.ignores(project.root, it)) {
            return Some(&forced.name);
        }

        let directory = self.lock_directory(project, declaration)?;
        let is_whole =
            directory == project.root || self.is_in_workspace(kind, directory, declaration);

        let mut compared = declaration.requirements.iter().filter(|it| is_whole || !it.is_optional);
        compared.find_map(|requirement| self.unmet(project, directory, requirement))
    }

    /// Returns true if npm's lock file has a runtime package, but in no version that its override allows.
    fn ignores(&self, root: &str, forced: &Requirement) -> bool {
        let listed =
            self.packages.get(&(PackageKind::Npm, root.to_owned(), normalized(&forced.name)));
        let locked = || listed.into_iter().flatten().filter(|it| it.listing == Listing::LockFile);

        self.locked_by_npm.contains(root)
            && locked().any(|it| !it.is_development)
            && locked().all(|it| !forced.allows(PackageKind::Npm, &it.version))
    }

    /// Returns the directory of the project's own lock file or requirements file, or of the lock file
    /// of its workspace. An incomplete lock file is not compared, because it has its own gap.
    fn lock_directory<'p>(
        &self,
        project: &Project<'p>,
        declaration: &Declaration,
    ) -> Option<&'p str> {
        let kind = project.kind;
        let lock = |at: &'p str| Some((at, *self.locked.get(&(kind, at.to_owned()))?));

        let has_requirements =
            kind == PackageKind::Python && self.with_requirements.contains(project.root);
        if has_requirements && lock(project.root).is_none() {
            return Some(project.root);
        }

        let (directory, is_complete) = upward(project.root).find_map(lock)?;
        let key = (kind, directory.to_owned(), normalized(&declaration.project));
        let is_listed = self.names.contains(&key) || self.packages.contains_key(&key);
        let is_member =
            project.is_member && (is_listed || kind == PackageKind::Npm) || self.is_linked(project);

        (is_complete && (directory == project.root || is_member)).then_some(directory)
    }

    /// Returns false for a mere path dependency, whose optional dependencies are not locked.
    fn is_in_workspace(
        &self,
        kind: PackageKind,
        directory: &str,
        declaration: &Declaration,
    ) -> bool {
        let mut resolutions =
            self.resolutions.get(&(kind, directory.to_owned())).into_iter().flatten();

        if kind == PackageKind::Python {
            return resolutions.any(|it| it.members.contains(&declaration.project));
        }
        kind != PackageKind::Rust || self.workspaces.contains(directory)
    }

    /// Returns the package or extra that the lock file in `directory` lacks for a requirement.
    fn unmet<'r>(
        &'r self,
        project: &Project<'_>,
        directory: &str,
        requirement: &'r Requirement,
    ) -> Option<&'r String> {
        let kind = project.kind;
        let inherited =
            self.inheritable.get(&(kind, directory.to_owned(), requirement.name.clone()));
        let is_inherited = requirement.is_inherited;
        let requirement = if is_inherited { inherited? } else { requirement };

        let resolutions = self.resolutions.get(&(kind, directory.to_owned()));
        let resolutions = resolutions.map(Vec::as_slice).unwrap_or_default();
        let is_universal =
            kind != PackageKind::Python || resolutions.iter().any(|it| it.is_universal);

        let key = (kind, directory.to_owned(), normalized(&requirement.name));
        let is_overridden = self.overridden.contains(&key);
        let is_exempt = requirement.is_optional && !is_universal
            || is_overridden && kind != PackageKind::Nuget
            || self.projects.contains(&(kind, key.2.clone()));
        if is_exempt {
            return None;
        }

        let listed = self.packages.get(&key).into_iter().flatten();
        let listing = if resolutions.is_empty() { Listing::Other } else { Listing::LockFile };
        let mut locked = listed.filter(|it| it.listing == listing).peekable();

        // A linked project may be a development dependency itself. In other ecosystems,
        // `first_missing` or `provides` checks the usage.
        let is_for_runtime = kind == PackageKind::Npm && !self.is_linked(project);
        let is_usable = |it: &Listed| !is_for_runtime || !it.is_development;

        // NuGet takes a later version if its feed lacks the requested one.
        let minimum = is_overridden.then(|| requirement.as_minimum());
        let wanted = minimum.as_ref().unwrap_or(requirement);
        let is_met = match locked.peek() {
            Some(_) => locked.any(|it| is_usable(it) && wanted.allows(kind, &it.version)),
            // The names of ordinary dependencies are compared with installed packages too.
            None => self.names.contains(&key) || !requirement.is_optional && !is_inherited,
        };
        if !is_met {
            return Some(&requirement.name);
        }

        let mut extras = requirement.extras.iter().filter(|_| !resolutions.is_empty());
        extras.find(|extra| resolutions.iter().all(|it| it.extras.lacks(extra)))
    }

    /// Returns a dependency that the lock file beside the manifest lacks, has in another version than
    /// the manifest pins, or has only for development.
    fn first_missing<'d>(
        &self,
        project: &Project<'_>,
        declaration: &'d Declaration,
    ) -> Option<&'d String> {
        // Gradle refuses to build with a stale lock file, and does not lock unused constraints.
        if project.kind == PackageKind::Java {
            return None;
        }

        if project.kind == PackageKind::Npm {
            let is_local = |name: &str| self.projects.contains(&(project.kind, normalized(name)));
            let mut names = declaration.required.iter();
            return names.find(|name| !is_local(name) && !self.provides(project, name, None));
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
        if self.projects.contains(&(project.kind, key.2.clone())) {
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
