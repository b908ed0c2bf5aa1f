//! Checks every piece of [evidence](kedge_catalogers::evidence) in a target, that is, every file
//! that indicates that software is present. A file that is neither read nor covered by another file
//! is a *leftover*, and is reported.

use crate::bundles::bundled_projects;
use crate::links::split;
use crate::locks::{Locks, Project, project_of, upward};
use crate::merged::Sighting;
use crate::stack::Place;
use crate::test_data::is_for_development;
use crate::tree::Squash;
use crate::uncovered;
use kedge_artifact::image::FileKind;
use kedge_artifact::package::{Package, PackageKind};
use kedge_artifact::problem::Problem;
use kedge_artifact::provenance::Provenance;
use kedge_catalogers::binary::{PACKED_NOT_READ, PROGRAM_VERSION_UNKNOWN};
use kedge_catalogers::declaration::Declaration;
use kedge_catalogers::evidence::{self, Evidence, Role};
use kedge_catalogers::{
    CatalogResult, DEVELOPMENT_NOT_READ, DEVELOPMENT_VERSION_NOT_EXACT, LOCK_NOT_ENFORCED,
    REQUIREMENTS_INCOMPLETE, SelectedReader, VERSION_NOT_EXACT,
};
use std::collections::{BTreeMap, HashMap, HashSet};

pub(crate) const DATABASE_NOT_READ: &str = "package_database_not_read";
pub(crate) const OS_NOT_SUPPORTED: &str = "os_not_supported";

/// A visible file that matches the evidence table.
struct Item<'a> {
    path: String,
    place: Place,
    evidence: &'static Evidence,
    /// Length of the prefix of `path` that is its project directory.
    root_bytes: usize,
    found: Option<&'a CatalogResult>,
    /// True if a cataloger selected the file. That cataloger reports its own errors.
    is_read: bool,
    /// True for a `package.json` outside the workspaces of the projects above it.
    is_independent: bool,
    /// True for test data and examples.
    is_for_development: bool,
}

impl Item<'_> {
    fn root(&self) -> &str {
        &self.path[..self.root_bytes]
    }

    fn project(&self, kind: PackageKind) -> Project<'_> {
        Project { kind, root: self.root(), is_member: !self.is_independent }
    }

    fn declaration(&self) -> Option<&Declaration> {
        self.found?.declaration.as_deref()
    }

    fn has_packages(&self) -> bool {
        self.found.is_some_and(|found| !found.packages.is_empty())
    }

    fn leftover(&self, code: &'static str, is_gap: bool, cause: &str) -> Option<Leftover> {
        let message = match self.evidence.remedy {
            "" => cause.to_owned(),
            remedy => format!("{cause}; {remedy}"),
        };
        self.leftover_with(code, is_gap, message)
    }

    fn leftover_with(&self, code: &'static str, is_gap: bool, message: String) -> Option<Leftover> {
        let path = self.path.clone();
        Some(match is_gap && self.is_for_development {
            true => Leftover { path, code: DEVELOPMENT_NOT_READ, message, is_gap: false },
            false => Leftover { path, code, message, is_gap },
        })
    }
}

/// An evidence file that is neither read nor covered. It is reported unless a package owns the
/// file.
pub(crate) struct Leftover {
    /// Path without leading slash.
    pub(crate) path: String,
    code: &'static str,
    message: String,
    is_gap: bool,
}

impl Leftover {
    pub(crate) fn is_for_development(&self) -> bool {
        self.code == DEVELOPMENT_NOT_READ
    }
}

/// The lock files and assembly lists that cover other files of a target.
#[derive(Default)]
struct Cover<'i> {
    locks: Locks,
    /// The name of a lock file that was read, by its kind and directory.
    read_locks: HashMap<(PackageKind, &'i str), &'i str>,
    /// Directories with a `*.deps.json`.
    assembly_lists: HashSet<&'i str>,
    /// Directories with a Plug'n'Play registry that was read.
    loaders: HashSet<&'i str>,
    /// The npm projects of an image whose dependencies are in a bundle.
    bundled: HashSet<String>,
    /// The target is a project's source tree, not an image or a root file system.
    is_project: bool,
}

impl<'i> Cover<'i> {
    /// Returns the name of the project's lock file. The member of an npm workspace uses that of the workspace.
    fn lock_name(&self, project: &Project<'_>) -> Option<&'i str> {
        let is_shared = project.kind == PackageKind::Npm && project.is_member;
        let mut directories = upward(project.root).filter(|at| is_shared || *at == project.root);
        directories.find_map(|at| self.read_locks.get(&(project.kind, at)).copied())
    }
}

impl<'a> Squash<'a> {
    /// Finds the leftovers. Also adds to `sightings` the packages that uncovered files declare.
    pub(crate) fn account(
        &mut self,
        sightings: &mut Vec<Sighting>,
        is_project: bool,
    ) -> Vec<Leftover> {
        let mut items = self.items();
        mark_shipped(&mut items);
        let cover = self.cover(&items, sightings, is_project);
        self.find_versions(sightings, &cover);
        self.find_indirect_requirements(sightings, &cover);
        self.downgrade_test_data_gaps(is_project);
        let mut leftovers = self.modules_without_metadata(sightings);
        if is_project {
            leftovers.extend(self.broken_links());
        }

        for item in &items {
            let (leftover, is_declaration_used) = outcome(item, &cover);
            leftovers.extend(leftover);
            let declared = item.declaration().filter(|_| is_declaration_used);
            let pinned = declared.iter().flat_map(|declaration| &declaration.pinned);
            for package in
                pinned.filter(|it| !cover.locks.is_listed_for(&item.project(it.kind), it))
            {
                let development = package.development || is_project && item.is_for_development;
                let package = Package { development, ..package.clone() };
                sightings.push(self.sighting(package, &item.path, item.place));
            }
        }
        leftovers
    }

    /// Finds Python modules in a `site-packages` directory without any package metadata, which some
    /// Dockerfiles delete to save space.
    fn modules_without_metadata(&self, sightings: &[Sighting]) -> Vec<Leftover> {
        const DIRECTORY: &str = "site-packages/";
        let python = sightings.iter().filter(|it| it.package.kind == PackageKind::Python);
        // Metadata in a deeper directory belongs to a vendored copy.
        let metadata = python.filter_map(|it| it.path.split_once(DIRECTORY));
        let described: HashSet<&str> = metadata
            .filter(|(_, file)| file.matches('/').count() <= 1 || file.contains(".egg/"))
            .map(|it| it.0)
            .collect();
        let leftover = |path: &str| {
            let (root, module) = path.strip_suffix("/__init__.py")?.split_once(DIRECTORY)?;
            let is_unknown = !module.contains('/')
                && !described.contains(root)
                && !evidence::is_in_installed_package(root)
                && !evidence::is_for_development(root);
            is_unknown.then(|| Leftover {
                path: path.to_owned(),
                code: "package_database_missing",
                message: "Python packages have no metadata; keep their dist-info directories"
                    .into(),
                is_gap: true,
            })
        };
        self.stack.visible().iter().filter_map(|visible| leftover(&visible.path)).collect()
    }

    /// Finds the manifests and lock files that link to a file outside the project.
    fn broken_links(&self) -> Vec<Leftover> {
        let is_list = |path: &str| {
            let role = evidence::find(path).map(|found| found.evidence.role);
            matches!(role, Some(Role::Manifest(..) | Role::LockFile(_)))
                || path.ends_with(".txt") && self.catalogers.select(path, 0o644, 1).is_some()
        };

        let links = self
            .stack
            .visible()
            .iter()
            .filter(|it| self.stack.entry(it.place).kind == FileKind::Symlink);
        let lists = links
            .map(|link| &*link.path)
            .filter(|path| is_list(path) && !evidence::is_in_installed_package(path));

        let leftover = |path: &str| Leftover {
            path: path.to_owned(),
            code: "link_target_missing",
            message: "the file links to one outside the target; scan a directory that has both"
                .into(),
            is_gap: !evidence::is_for_development(path),
        };
        lists.filter(|path| self.stack.open(path).is_none()).map(leftover).collect()
    }

    fn items(&self) -> Vec<Item<'a>> {
        let items = self.stack.visible().iter().filter_map(|visible| {
            let matched = evidence::find(&visible.path)?;
            // Installed packages bundle these files, so they also count inside packages.
            let is_bundled = matches!(
                matched.evidence.role,
                Role::Assembly | Role::AssemblyList | Role::BundledLibrary
            );
            let is_installed = !is_bundled && evidence::is_in_installed_package(&visible.path);
            let entry = self.stack.entry(self.stack.content(visible.place));
            let is_lock_link = entry.kind == FileKind::Symlink
                && matches!(matched.evidence.role, Role::LockFile(_));
            if is_installed || !(entry.kind == FileKind::File && entry.size > 0 || is_lock_link) {
                return None;
            }

            // The members of a Go workspace list its vendored modules.
            let root = visible.path.strip_suffix("vendor/modules.txt");
            if root.is_some_and(|root| self.stack.find(&format!("{root}go.work")).is_some()) {
                return None;
            }

            let place = self.stack.open(&visible.path).map_or(visible.place, |file| file.place);
            let selected = self.catalogers.select(&visible.path, 0o644, entry.size);
            Some(Item {
                path: visible.path.to_string(),
                place,
                evidence: matched.evidence,
                root_bytes: matched.root.len(),
                found: self.stack.facts(place).map(|facts| &facts.found),
                is_independent: split(&visible.path).1 == "package.json"
                    && !is_build_output(&visible.path)
                    && self.of_manifest(&visible.path) != Provenance::Local,
                is_for_development: is_for_development(&self.stack, &visible.path),
                is_read: selected.is_some_and(|it| !matches!(it, SelectedReader::Binary)),
            })
        });
        items.collect()
    }

    fn cover<'i>(
        &self,
        items: &'i [Item<'_>],
        sightings: &[Sighting],
        is_project: bool,
    ) -> Cover<'i> {
        let mut cover = Cover { is_project, ..Cover::default() };
        let damaged: HashSet<&str> = self
            .problems
            .iter()
            .filter(|it| it.is_gap())
            .filter_map(|it| it.place.get(1..))
            .collect();
        let mut has_manifests = false;
        for item in items {
            match item.evidence.role {
                // An empty lock file covers nothing. A corrupt or unread lock file is reported
                // separately.
                Role::LockFile(kind)
                    if item.has_packages() || !item.is_read || damaged.contains(&*item.path) =>
                {
                    let is_complete = item.is_read && !damaged.contains(&*item.path);
                    cover.locks.add_lock_file(kind, item.root(), is_complete);
                    if let Some(found) = item.found {
                        cover.locks.add_names(kind, item.root(), found);
                    }
                    cover
                        .read_locks
                        .extend(item.is_read.then_some(((kind, item.root()), split(&item.path).1)));
                    if item.path.ends_with("package-lock.json") {
                        cover.locks.add_lock_of_npm(item.root());
                    }
                    if item
                        .found
                        .and_then(|it| it.purpose.as_ref())
                        .is_none_or(|it| it.roots.is_empty())
                        && item.path.ends_with(".lockfile")
                    {
                        cover.locks.add_lock_of_gradle(item.root());
                    }
                    if item.path.ends_with("verification-metadata.xml") {
                        cover.locks.add_lock_of_tree(kind, item.root());
                    }
                }
                Role::Manifest(kind, _) => {
                    if let Some(declaration) = item.declaration() {
                        has_manifests = true;
                        cover.locks.add_project(kind, item.root(), declaration);
                    }
                }
                Role::AssemblyList if item.is_read => {
                    cover.assembly_lists.insert(item.root());
                }
                Role::PackageLoader if item.is_read && item.declaration().is_none() => {
                    cover.loaders.insert(item.root());
                }
                Role::LockFile(_)
                | Role::PackageLoader
                | Role::PackageDatabase
                | Role::ApplicationArchive
                | Role::PackageArchive
                | Role::Archive
                | Role::AssemblyList
                | Role::Assembly
                | Role::BundledLibrary
                | Role::SystemLibrary
                | Role::Windows => {}
            }
        }

        let is_unread_lock = |item: &Item<'_>| {
            item.evidence.role == Role::LockFile(PackageKind::Npm) && !item.is_read
        };
        if !is_project && items.iter().any(is_unread_lock) {
            cover.bundled = bundled_projects(self.stack.visible().iter().map(|it| &*it.path));
        }

        if has_manifests || self.problems.iter().any(is_inexact) {
            cover.locks.add_packages(sightings);
        }
        cover
    }

    /// Removes the problem of a file that lists packages without versions, if all these packages
    /// are locked or installed. In a project's source tree, a Python package counts only for files
    /// in its own project directory or below.
    fn find_versions(&mut self, sightings: &[Sighting], cover: &Cover<'_>) {
        if !self.problems.iter().any(is_inexact) {
            return;
        }
        let key = |kind, name: &str| (kind, name.to_ascii_lowercase().replace(['_', '.'], "-"));
        let anywhere: HashSet<_> =
            sightings.iter().map(|it| key(it.package.kind, &it.package.name)).collect();
        let stack = &self.stack;
        self.problems.retain(|problem| {
            let path = problem.place.trim_start_matches('/');
            let file = stack.find(path).filter(|_| is_inexact(problem));
            let Some(facts) = file.and_then(|file| stack.facts(file.place)) else { return true };
            let names = &facts.found.unversioned;
            names.is_empty()
                || !names.iter().all(|it| {
                    match cover.is_project && it.kind == PackageKind::Python {
                        true => {
                            let project =
                                Project { kind: it.kind, root: project_of(path), is_member: true };
                            cover.locks.provides_in_range(&project, it)
                        }
                        false => anywhere.contains(&key(it.kind, &it.name)),
                    }
                })
        });
    }

    /// Removes the gap of a handwritten requirements file if a lock file or an installation has the
    /// indirect dependencies.
    fn find_indirect_requirements(&mut self, sightings: &[Sighting], cover: &Cover<'_>) {
        let is_resolved = |path: &str| {
            let root = project_of(path);
            let is_installed = |it: &Sighting| {
                it.package.kind == PackageKind::Python
                    && it.path.starts_with(root)
                    && it.path.contains("-packages/")
            };
            cover.read_locks.contains_key(&(PackageKind::Python, root))
                || sightings.iter().any(is_installed)
        };

        self.problems.retain(|problem| {
            problem.code != REQUIREMENTS_INCOMPLETE
                || !is_resolved(problem.place.trim_start_matches('/'))
        });
    }

    /// Downgrades gaps in test data, which is often malformed or unpinned on purpose. Outside a
    /// project, a malformed file may describe installed software.
    fn downgrade_test_data_gaps(&mut self, is_project: bool) {
        let stack = &self.stack;
        let problems = self.problems.iter_mut().filter(|it| it.is_gap());
        for problem in
            problems.filter(|it| is_for_development(stack, it.place.trim_start_matches('/')))
        {
            let code = match problem.code.as_str() {
                VERSION_NOT_EXACT => DEVELOPMENT_VERSION_NOT_EXACT,
                "include_not_read" | REQUIREMENTS_INCOMPLETE => DEVELOPMENT_NOT_READ,
                PACKED_NOT_READ | PROGRAM_VERSION_UNKNOWN if is_project => DEVELOPMENT_NOT_READ,
                code if is_project && code.ends_with("_malformed") => DEVELOPMENT_NOT_READ,
                _ => continue,
            };
            *problem = Problem::info(code, &*problem.place, &*problem.message);
        }
    }

    /// Reports the leftovers. Each gap is reported separately, and remarks
    /// with the same message are combined.
    pub(crate) fn report(&mut self, leftovers: Vec<Leftover>) {
        let mut remarks: BTreeMap<(&str, String), (String, usize)> = BTreeMap::new();
        for Leftover { path, code, message, is_gap } in leftovers {
            if is_gap {
                self.problems.push(Problem::degraded(code, format!("/{path}"), message));
            } else if code == LOCK_NOT_ENFORCED {
                // A baseline can turn each of these into a gap.
                self.problems.push(Problem::info(code, format!("/{path}"), message));
            } else {
                remarks.entry((code, message)).or_insert((path, 0)).1 += 1;
            }
        }
        for ((code, message), (path, count)) in remarks {
            let more = if count > 1 { format!(" ({count} such files)") } else { String::new() };
            self.problems.push(Problem::info(code, format!("/{path}"), message + &more));
        }
    }
}

/// A project that another one needs at run time is not an example.
fn mark_shipped(items: &mut [Item<'_>]) {
    let declarations =
        items.iter().filter(|item| !item.is_for_development).filter_map(Item::declaration);
    let shipped: HashSet<String> =
        declarations.flat_map(|it| it.shipped_directories.clone()).collect();

    for item in items {
        item.is_for_development &= !shipped.contains(split(item.root()).1);
    }
}

fn is_build_output(path: &str) -> bool {
    path.split('/')
        .any(|part| matches!(part, "dist" | "build" | "target" | "pkg" | "bin" | "obj" | ".next"))
}

fn is_inexact(problem: &Problem) -> bool {
    matches!(problem.code.as_str(), VERSION_NOT_EXACT | DEVELOPMENT_VERSION_NOT_EXACT)
}

/// Returns the leftover of an item, if any, and whether its declared packages are used.
fn outcome(item: &Item<'_>, cover: &Cover<'_>) -> (Option<Leftover>, bool) {
    let is_project = cover.is_project;
    let leftover = match item.evidence.role {
        Role::Manifest(kind, place) => {
            let declaration = item.declaration();
            let needs = declaration.is_some_and(Declaration::has_run_time_dependencies);
            let has_any = needs || declaration.is_some_and(|it| it.has_development);
            let project = item.project(kind);
            if item.is_read && !has_any {
                return (None, false);
            }
            if cover.locks.cover(&project, place, declaration) {
                let is_unenforced =
                    cover.locks.is_unenforced(&project) && is_project && !item.is_for_development;
                let remark = item.leftover_with(
                    LOCK_NOT_ENFORCED,
                    false,
                    uncovered::NOT_ENFORCED.to_owned(),
                );
                return (remark.filter(|_| is_unenforced), is_unenforced);
            }

            let lock_name = cover.lock_name(&project);
            let stale = declaration.and_then(|it| cover.locks.first_stale(&project, it));
            let message = uncovered::message(lock_name, stale, item.evidence.remedy);
            let code =
                if is_project && !needs { DEVELOPMENT_NOT_READ } else { "lock_file_missing" };
            return (item.leftover_with(code, is_project && needs, message), is_project);
        }
        Role::Assembly => return assembly_outcome(item, cover),
        Role::PackageLoader if cover.loaders.contains(item.root()) => None,
        Role::PackageLoader if cover.read_locks.contains_key(&(PackageKind::Npm, item.root())) => {
            None
        }
        Role::PackageLoader => item.leftover(
            "lock_file_not_read",
            true,
            "the package list of Yarn Plug'n'Play was not read",
        ),
        // Only the Java archives in a ZIP file are read.
        _ if item.is_read && item.evidence.role != Role::Archive || item.has_packages() => None,
        Role::LockFile(kind) if cover.read_locks.contains_key(&(kind, item.root())) => None,
        Role::LockFile(PackageKind::Npm) if cover.bundled.contains(item.root()) => {
            let cause = "the image has this project's built code without node_modules, so its \
                 dependencies are unknown; add `--catalogers +declared` to `scan`, or to `image add --from registry --force`";
            item.leftover_with("lock_file_not_read", true, cause.to_owned())
        }
        Role::LockFile(_) if item.evidence.remedy.is_empty() => {
            let cause = "the cataloger for this lock file is disabled, which is the default for images; \
                 add `--catalogers +declared`";
            item.leftover("lock_file_not_read", false, cause)
        }
        Role::LockFile(_) => item.leftover(
            "lock_file_not_read",
            is_project,
            "the lock file has an unsupported format",
        ),
        Role::PackageDatabase => {
            item.leftover(DATABASE_NOT_READ, true, "package database was not read")
        }
        Role::Windows => item.leftover(OS_NOT_SUPPORTED, true, "the version of Windows is unknown"),
        role @ (Role::ApplicationArchive | Role::PackageArchive | Role::Archive) => {
            let is_gap = role == Role::ApplicationArchive
                || role == Role::PackageArchive && is_project && !is_build_output(&item.path);
            item.leftover("archive_not_read", is_gap, "the archive was not unpacked")
        }
        Role::BundledLibrary | Role::SystemLibrary => {
            let cause = "no package database lists the library, and its version was not recognized";
            item.leftover("library_not_identified", false, cause)
        }
        Role::AssemblyList => None,
    };
    (leftover, false)
}

fn assembly_outcome(item: &Item<'_>, cover: &Cover<'_>) -> (Option<Leftover>, bool) {
    let is_listed = upward(split(&item.path).0).any(|at| cover.assembly_lists.contains(at));
    let Some(declaration) = item.declaration().filter(|_| !is_listed) else {
        return (None, false);
    };

    let leftover = if declaration.is_partial {
        item.leftover("assembly_not_identified", true, "a .NET assembly has no version")
    } else {
        let cause = "the NuGet package is inferred from the assembly's name and version";
        item.leftover("assembly_inferred", false, cause)
    };
    (leftover, true)
}
