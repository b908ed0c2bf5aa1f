//! Marks npm and Python packages that do not come from a registry, in cases where this cannot be
//! determined from a single file.

use crate::limits::WORKSPACE_DEPTH_MAX;
use crate::links::split;
use crate::locks::upward;
use crate::merged::Sighting;
use crate::tree::Squash;
use kedge_artifact::package::PackageKind;
use kedge_artifact::provenance::Provenance;
use kedge_catalogers::development::Purpose;
use kedge_catalogers::workspace;
use std::collections::{HashMap, HashSet};

/// A `package.json` next to one of these is the root of a project.
const PROJECT_FILES: [&str; 6] = [
    "package-lock.json",
    "npm-shrinkwrap.json",
    "yarn.lock",
    "pnpm-lock.yaml",
    "bun.lock",
    "node_modules",
];

/// How a `package.json` names a Git repository (docs.npmjs.com, "Git URLs as Dependencies").
const GIT_PROTOCOLS: [&str; 6] = ["git+", "git:", "github:", "gitlab:", "bitbucket:", "gist:"];

impl Squash<'_> {
    /// Records the provenance of packages in their package URLs.
    pub(super) fn mark_provenance(&self, others: &mut Vec<Sighting>) {
        apply_direct_urls(others);
        for sighting in others.iter_mut() {
            let provenance = if sighting.package.kind == PackageKind::Npm {
                self.of_manifest(&sighting.path)
            } else if sighting.package.kind == PackageKind::Python && is_develop(&sighting.path) {
                Provenance::Source
            } else {
                Provenance::Registry
            };
            if provenance != Provenance::Registry {
                provenance.record(&mut sighting.package.purl);
            }
        }
        apply_lock_files(others);
    }

    pub(super) fn of_manifest(&self, path: &str) -> Provenance {
        let (directory, "package.json") = split(path) else { return Provenance::Registry };
        if let Some((project, name)) = directory.split_once("node_modules/") {
            let project = self.purpose(project.trim_end_matches('/'), "package.json");
            let is_git = project.is_some_and(|project| is_git_dependency(project, name));
            return if is_git { Provenance::Source } else { Provenance::Registry };
        }
        let is_member = ancestors(directory).skip(1).any(|root| {
            let relative = directory[root.len()..].trim_start_matches('/');
            let lists = ["package.json", "pnpm-lock.yaml"].map(|name| self.purpose(root, name));
            lists.into_iter().flatten().any(|it| workspace::includes(&it.workspaces, relative))
        });
        let has = |name: &&str| self.stack.find(&join(directory, name)).is_some();
        if is_member {
            Provenance::Local
        } else if PROJECT_FILES.iter().any(has) || self.is_pnpm_workspace(directory) {
            Provenance::Source
        } else {
            Provenance::Registry
        }
    }

    /// Returns true if the directory is in a pnpm workspace whose lock file was not read, as is the
    /// default in images. The workspace members are then unknown, so advisories still apply to
    /// them.
    fn is_pnpm_workspace(&self, directory: &str) -> bool {
        let has = |root: &str, name: &str| self.stack.find(&join(root, name)).is_some();
        ancestors(directory).any(|root| {
            has(root, "pnpm-workspace.yaml") && self.purpose(root, "pnpm-lock.yaml").is_none()
        })
    }

    fn purpose(&self, directory: &str, name: &str) -> Option<&Purpose> {
        let visible = self.stack.find(&join(directory, name))?;
        self.stack.facts(visible.place)?.found.purpose.as_deref()
    }
}

fn join(directory: &str, name: &str) -> String {
    if directory.is_empty() { name.to_owned() } else { format!("{directory}/{name}") }
}

/// Returns the directory and its ancestors, nearest first.
fn ancestors(directory: &str) -> impl Iterator<Item = &str> {
    upward(directory).take(WORKSPACE_DEPTH_MAX)
}

fn is_git_dependency(project: &Purpose, name: &str) -> bool {
    let descriptors = project.asked.iter().filter_map(|asked| asked.any_of.first());
    let mut ranges = descriptors.filter_map(|it| it.strip_prefix(name)?.strip_prefix('@'));
    ranges.any(|range| {
        // `owner/repository` is short for GitHub.
        let address = range.split('#').next().unwrap_or(range);
        let is_short = address.matches('/').count() == 1
            && !address.contains([':', '@'])
            && !address.starts_with(['.', '/', '~']);
        is_short || GIT_PROTOCOLS.iter().any(|protocol| range.starts_with(protocol))
    })
}

/// Returns true for the `NAME.egg-info` that `setup.py develop` writes into the source tree. The
/// `egg-info` of a regular installation has a version in its name, or is in `site-packages`.
fn is_develop(path: &str) -> bool {
    let stem = path.strip_suffix(".egg-info/PKG-INFO");
    stem.is_some_and(|stem| !split(stem).1.contains('-') && !stem.contains("-packages/"))
}

/// Moves the provenance from each `direct_url.json` to the distribution in its directory.
fn apply_direct_urls(others: &mut Vec<Sighting>) {
    let is_origin = |it: &mut Sighting| it.path.ends_with(".dist-info/direct_url.json");
    let directories: HashSet<String> =
        others.extract_if(.., is_origin).map(|it| split(&it.path).0.to_owned()).collect();
    if directories.is_empty() {
        return;
    }
    for sighting in others.iter_mut().filter(|it| directories.contains(split(&it.path).0)) {
        Provenance::Source.record(&mut sighting.package.purl);
    }
}

/// Replaces the package URL of a package with the URL from a lock file in the same or a parent
/// directory. Does nothing if the lock file also lists a registry package with that name and
/// version.
fn apply_lock_files(others: &mut [Sighting]) {
    let is_candidate =
        |it: &Sighting| matches!(it.package.kind, PackageKind::Npm | PackageKind::Python);
    let is_lock = |it: &Sighting| {
        let name = split(&it.path).1;
        name.contains("lock") || name == "npm-shrinkwrap.json"
    };
    let key = |directory: &str, it: &Sighting| {
        (directory.to_owned(), it.package.kind, it.package.name.clone(), it.package.version.clone())
    };
    let locked = || others.iter().filter(|it| is_candidate(it) && is_lock(it));
    let is_own = |it: &&Sighting| Provenance::of(&it.package.purl) != Provenance::Registry;
    let mut own: HashMap<_, Option<String>> = locked()
        .filter(is_own)
        .map(|it| (key(split(&it.path).0, it), Some(it.package.purl.clone())))
        .collect();
    let names: HashSet<String> = own.keys().map(|(_, _, name, _)| name.clone()).collect();
    for public in locked().filter(|it| names.contains(&it.package.name) && !is_own(it)) {
        own.insert(key(split(&public.path).0, public), None);
    }
    for sighting in others.iter_mut().filter(|it| names.contains(&it.package.name) && !is_lock(it))
    {
        let nearest = ancestors(split(&sighting.path).0).find_map(|at| own.get(&key(at, sighting)));
        let Some(Some(purl)) = nearest else { continue };
        let (locked, found) = (Provenance::of(purl), Provenance::of(&sighting.package.purl));
        // Package managers install workspace members as links. If there is a copy instead of a
        // link, the copy came from a registry. This indicates dependency confusion.
        let is_substitute = (locked, found) == (Provenance::Local, Provenance::Registry)
            && ["node_modules/", "-packages/"].iter().any(|it| sighting.path.contains(it));
        if locked >= found && !is_substitute {
            sighting.package.purl.clone_from(purl);
        }
    }
}
