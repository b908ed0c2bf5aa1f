//! Identifies the development dependencies that cannot be identified from a single file. Some lock
//! files do not list the direct dependencies, so the adjacent manifest is needed. Modules installed
//! in a working tree do not record why they were installed, so the lock file is needed.

use crate::limits::WORKSPACE_DEPTH_MAX;
use crate::links::split;
use crate::merged::Sighting;
use crate::relations::PackageFile;
use crate::tree::Squash;
use kedge_artifact::package::PackageKind;
use kedge_artifact::problem::Problem;
use kedge_catalogers::development::{DirectDependency, development_only};
use kedge_catalogers::{CatalogResult, DEVELOPMENT_NOT_READ, evidence};
use std::collections::{HashMap, HashSet};

/// Directories in which package managers install the packages of a lock file.
const INSTALLED: [(PackageKind, &str); 5] = [
    (PackageKind::Npm, "node_modules/"),
    (PackageKind::Composer, "vendor/"),
    (PackageKind::Gem, "vendor/"),
    (PackageKind::Python, ".venv/"),
    (PackageKind::Python, "venv/"),
];

/// Runtimes that their packagers require among the development dependencies, and then ship.
const SHIPPED_RUNTIMES: [&str; 3] = ["electron", "electron-nightly", "nw"];

/// The projects that share one lock file.
#[derive(Default)]
struct Projects<'a> {
    /// Their direct dependencies.
    asked: Vec<DirectDependency>,
    /// Their names, if the lock file lists them too.
    names: HashSet<&'a str>,
    /// True if a manifest is next to the lock file. Otherwise the lock file is unrelated to the
    /// projects below it.
    has_own: bool,
}

impl Projects<'_> {
    /// Adds the lock file's direct dependencies that no manifest declares, as runtime dependencies.
    fn add_unstated(&mut self, found: &CatalogResult) {
        let stated: HashSet<String> =
            self.asked.iter().flat_map(|one| one.any_of.iter().cloned()).collect();
        let asked = found.purpose.iter().flat_map(|purpose| &purpose.asked);
        let unstated = asked.filter(|one| !one.any_of.iter().any(|it| stated.contains(it)));
        self.asked.extend(unstated.cloned());
    }
}

impl Squash<'_> {
    /// Marks the development dependencies that can be identified only from several files.
    pub(super) fn mark_development(&mut self, others: &mut [Sighting], files: &[PackageFile<'_>]) {
        self.mark_by_manifests(others, files);
        if self.is_directory {
            mark_installed(others);
            self.unmark_runtimes(others);
            self.mark_programs(others);
        }
    }

    /// Removes the modules of a Plug'n'Play loader if a working tree's lock file lists them too.
    /// Only the lock file shows which of them are development dependencies.
    pub(super) fn remove_locked_modules(&self, others: &mut Vec<Sighting>) {
        let is_loader = |it: &Sighting| split(&it.path).1.starts_with(".pnp.");
        if !self.is_directory || !others.iter().any(is_loader) {
            return;
        }

        let locked = others.iter().filter(|it| split(&it.path).1 == "yarn.lock");
        let locked: HashSet<_> = locked.map(|it| key(split(&it.path).0, it)).collect();
        others.retain(|it| !is_loader(it) || !locked.contains(&key(split(&it.path).0, it)));
    }

    /// A runtime ships only if a project declares it. Some development tools depend on one too.
    fn unmark_runtimes(&self, others: &mut [Sighting]) {
        let is_runtime = |it: &&mut Sighting| {
            it.package.kind == PackageKind::Npm
                && SHIPPED_RUNTIMES.contains(&it.package.name.as_str())
        };

        for sighting in others.iter_mut().filter(is_runtime) {
            let name = sighting.package.name.as_str();
            let is_named = |asked: &String| asked.split('@').next() == Some(name);

            let manifests = self.stack.visible().iter().filter(|it| {
                split(&it.path).1 == "package.json"
                    && !evidence::is_in_installed_package(&it.path)
                    && !evidence::is_for_development(&it.path)
            });
            let purposes =
                manifests.filter_map(|it| self.stack.facts(it.place)?.found.purpose.as_ref());
            let is_declared =
                purposes.flat_map(|it| &it.asked).flat_map(|it| &it.any_of).any(is_named);

            sighting.package.development &= !is_declared;
        }
    }

    /// Marks binaries inside a development Node module, such as esbuild's, as development
    /// dependencies.
    fn mark_programs(&mut self, others: &mut [Sighting]) {
        let modules = others.iter().filter(|it| it.package.development);
        let modules = modules.filter_map(|it| it.path.strip_suffix("/package.json"));
        let modules: HashSet<String> = modules.map(str::to_owned).collect();
        let is_inside = |path: &str| module_of(path).is_some_and(|it| modules.contains(it));
        for sighting in others.iter_mut().filter(|it| it.package.kind != PackageKind::Npm) {
            sighting.package.development |= is_inside(&sighting.path);
        }
        for gap in self.problems.iter_mut().filter(|it| it.is_gap()) {
            if is_inside(gap.place.trim_start_matches('/')) {
                *gap = Problem::info(DEVELOPMENT_NOT_READ, &*gap.place, &*gap.message);
            }
        }
    }

    fn mark_by_manifests(&self, others: &mut [Sighting], files: &[PackageFile<'_>]) {
        let locks = files.iter().enumerate().filter_map(|(index, file)| {
            let manifest = file.found.purpose.as_ref()?.manifest.as_str();
            (!manifest.is_empty()).then_some(((split(&file.path).0, manifest), index))
        });
        let locks: HashMap<(&str, &str), usize> = locks.collect();
        if locks.is_empty() {
            return;
        }
        let manifests: HashSet<&str> = locks.keys().map(|(_, name)| *name).collect();
        let mut projects: HashMap<usize, Projects<'_>> = HashMap::new();
        for visible in self.stack.visible() {
            let (folder, name) = split(&visible.path);
            let found = self.stack.facts(visible.place).map(|facts| &facts.found);
            let Some(found) = found.filter(|_| manifests.contains(name)) else { continue };
            // Workspace members are below the directory of the shared lock file.
            let above =
                std::iter::successors(Some(folder), |at| (!at.is_empty()).then(|| split(at).0));
            let above = above.take(WORKSPACE_DEPTH_MAX);
            let mut locked = above.filter_map(|at| Some((at, *locks.get(&(at, name))?)));
            if let Some((at, lock)) = locked.next() {
                let projects = projects.entry(lock).or_default();
                projects.has_own |= at == folder;
                let Some(purpose) = &found.purpose else { continue };
                projects.asked.extend(purpose.asked.iter().cloned());
                projects.names.extend((!purpose.project.is_empty()).then_some(&*purpose.project));
            }
        }
        let mut marked: HashSet<(usize, usize)> = HashSet::new();
        for (lock, mut projects) in projects.into_iter().filter(|(_, it)| it.has_own) {
            let found = files[lock].found;
            projects.add_unstated(found);
            let rows = development_only(found, &projects.asked, &projects.names);
            marked.extend(rows.into_iter().map(|row| (lock, row)));
        }
        for sighting in others {
            let is_marked = sighting.origin.is_some_and(|origin| marked.contains(&origin));
            sighting.package.development |= is_marked;
        }
    }
}

/// Marks installed packages that the project's lock file lists as development dependencies. This
/// applies only to working trees: in an image, every installed package counts.
fn mark_installed(others: &mut [Sighting]) {
    // Keyed by lock file directory, kind, name and version.
    let mut locked: HashMap<(String, PackageKind, String, String), bool> = HashMap::new();
    for sighting in others.iter().filter(|sighting| project(sighting).is_none()) {
        let package = &sighting.package;
        if INSTALLED.iter().any(|(kind, _)| *kind == package.kind) {
            let key = key(split(&sighting.path).0, sighting);
            *locked.entry(key).or_insert(true) &= package.development;
        }
    }
    if !locked.values().any(|development| *development) {
        return;
    }
    for sighting in others {
        let Some(project) = project(sighting).map(str::to_owned) else { continue };
        if locked.get(&key(&project, sighting)) == Some(&true) {
            sighting.package.development = true;
        }
    }
}

/// Returns the directory of the innermost Node module that contains a file.
pub(crate) fn module_of(path: &str) -> Option<&str> {
    let (_, inside) = path.rsplit_once("node_modules/")?;
    let (end, _) = inside.match_indices('/').nth(usize::from(inside.starts_with('@')))?;
    Some(&path[..path.len() - inside.len() + end])
}

fn key(folder: &str, sighting: &Sighting) -> (String, PackageKind, String, String) {
    let package = &sighting.package;
    (folder.to_owned(), package.kind, package.name.clone(), package.version.clone())
}

/// Returns the directory of the project that a package is installed in.
fn project(sighting: &Sighting) -> Option<&str> {
    let path = sighting.path.as_str();
    let folders = INSTALLED.iter().filter(|(kind, _)| *kind == sighting.package.kind);
    let mut places =
        folders.flat_map(|(_, folder)| path.match_indices(folder)).map(|(at, _)| &path[..at]);
    let before = places.find(|before| before.is_empty() || before.ends_with('/'))?;
    Some(before.trim_end_matches('/'))
}
