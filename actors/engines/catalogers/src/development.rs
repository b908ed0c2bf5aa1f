//! Determines which packages in a lock file are development dependencies.
//!
//! Some lock files mark every package, and some mark only the direct dependencies. Others mark
//! nothing, and then the manifest is needed. An unmarked package is a development dependency if it
//! is reachable from a direct development dependency and is not reachable from any direct runtime
//! dependency.

use super::{CatalogResult, Need};
use crate::declaration::requirement::Resolution;
use crate::graph::FileGraph;
use kedge_artifact::package::{Package, PackageKind};
use kedge_artifact::project::Override;
use serde::{Deserialize, Serialize};
use std::collections::HashSet;

/// Remark code for a file with too many dependency edges. Reachability is then unknown.
pub(super) const DEPENDENCIES_CUT: &str = "dependencies_cut";

/// A direct dependency of a project.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DirectDependency {
    pub kind: PackageKind,
    /// The name and any aliases that the lock file may use. The first name that is in the lock file
    /// is used.
    pub any_of: Vec<String>,
    /// Exact version. Empty matches any locked version.
    pub version: String,
    /// True if needed only for development.
    pub development: bool,
}

impl DirectDependency {
    /// Refers to a specific locked package.
    pub(super) fn of(package: &Package, development: bool) -> Self {
        let Package { kind, name, version, .. } = package;
        Self { kind: *kind, any_of: vec![name.clone()], version: version.clone(), development }
    }

    /// Refers to any locked version of a name.
    pub fn named(kind: PackageKind, name: impl Into<String>, development: bool) -> Self {
        Self { kind, any_of: vec![name.into()], version: String::new(), development }
    }
}

/// A direct dependency that a lock file records, together with the package that meets it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockedRoot {
    /// The directory of the workspace member, relative to the project. Empty for the project itself.
    pub member: String,
    /// Index into [`CatalogResult::packages`].
    pub package: u32,
    /// Empty if the file does not record it.
    pub range: String,
    pub development: bool,
}

/// The range with which one package of a file needs another. Both are indexes into
/// [`CatalogResult::packages`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EdgeRange {
    pub from: u32,
    pub to: u32,
    pub range: String,
}

/// A file's data for the graph of its project. Stored separately because most files have none.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Purpose {
    /// Direct dependencies. They come from the manifest, or from a lock file that does not record
    /// their scope.
    pub asked: Vec<DirectDependency>,
    /// The project name, if this file is the manifest and the lock file also lists the project.
    pub project: String,
    /// File name of the manifest with the direct dependencies, if this file is a lock file that
    /// lacks them. Otherwise empty.
    pub manifest: String,
    /// Optional dependencies, such as extras. They are not edges in the SBOM, but can make a
    /// package reachable at runtime.
    pub may_need: Vec<Need>,
    /// Patterns for the directories of the project's [workspace members](crate::workspace).
    #[serde(default)]
    pub workspaces: Vec<String>,
    /// Set by lock files.
    #[serde(default)]
    pub resolution: Resolution,
    pub roots: Vec<LockedRoot>,
    pub ranges: Vec<EdgeRange>,
    pub overrides: Vec<Override>,
}

fn has_all_edges(found: &CatalogResult) -> bool {
    found.problems.iter().all(|problem| problem.code != DEPENDENCIES_CUT)
}

/// Records that the direct dependencies of this lock file are in the file named `manifest`.
pub(super) fn with_manifest(manifest: &str, mut found: CatalogResult) -> CatalogResult {
    if !manifest.is_empty() && !found.packages.is_empty() && has_all_edges(&found) {
        manifest.clone_into(&mut found.purpose.get_or_insert_default().manifest);
    }
    found
}

/// Returns true if a file name indicates development dependencies: `requirements-dev.txt`,
/// `test.txt`, `environment-dev.yml`. These formats have no groups, so projects use separate files.
#[must_use]
pub fn is_development_file_name(name: &str) -> bool {
    let words = ["dev", "develop", "development", "test", "tests", "testing"];
    let mut parts = name.split(|c: char| !c.is_ascii_alphanumeric());
    parts.any(|part| words.iter().any(|word| part.eq_ignore_ascii_case(word)))
}

/// Marks the development-only packages.
pub(super) fn mark(mut found: CatalogResult, direct: &[DirectDependency]) -> CatalogResult {
    if has_all_edges(&found) {
        for index in development_only(&found, direct, &HashSet::new()) {
            found.packages[index].development = true;
        }
    }
    found
}

/// Marks the development-only packages, from the roots that the file records.
pub(super) fn mark_by_roots(found: CatalogResult) -> CatalogResult {
    let roots = found.purpose.iter().flat_map(|purpose| &purpose.roots);
    let direct = roots.filter_map(|root| {
        Some(DirectDependency::of(found.packages.get(root.package as usize)?, root.development))
    });

    let direct: Vec<DirectDependency> = direct.collect();
    mark(found, &direct)
}

/// Returns the indexes of a lock file's development-only packages. `projects` are the packages
/// whose manifests contributed to `direct`. The dependency edges of these projects are ignored,
/// because the lock file does not record which of the edges are needed at runtime.
#[must_use]
pub fn development_only(
    found: &CatalogResult,
    direct: &[DirectDependency],
    projects: &HashSet<&str>,
) -> Vec<usize> {
    if !direct.iter().any(|one| one.development) {
        return Vec::new();
    }
    let graph = FileGraph::of(found, projects);
    // Cargo locks every direct dependency. If a dependency is not found in the lock file, it is
    // locked under an unknown name.
    let is_lost =
        |one: &DirectDependency| one.kind == PackageKind::Rust && graph.name(one).is_none();
    if direct.iter().any(|one| !one.development && is_lost(one)) {
        return Vec::new();
    }
    let part = |development| {
        let direct = direct.iter().filter(move |one| one.development == development);
        direct.filter_map(|one| graph.name(one)).collect::<Vec<_>>()
    };
    let developing = graph.reached(part(true));
    // A package that nothing depends on is a direct dependency of a project whose manifest is
    // missing.
    let known = graph.reached(direct.iter().filter_map(|one| graph.name(one)).collect());
    let needed = graph.needed();
    let is_start = |index: &usize| !known.contains(index) && !needed.contains(index);
    let starts = (0..found.packages.len()).filter(is_start).map(|index| {
        let package = &found.packages[index];
        (package.kind, package.name.as_str(), package.version.as_str())
    });
    let running = graph.reached(part(false).into_iter().chain(starts).collect());
    let mut only: Vec<usize> = developing.difference(&running).copied().collect();
    only.sort_unstable();
    only
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::blank;
    use crate::listing::Listing;

    /// Builds a lock file from `name version` strings and edges by index.
    fn lock(packages: &[&str], edges: &[(u32, u32)]) -> CatalogResult {
        let mut lock = Listing::of("a.lock");
        for package in packages {
            let (name, version) = package.split_once(' ').unwrap();
            lock.add(blank::with_purl(PackageKind::Npm, name, version, &[]).unwrap());
        }
        edges.iter().for_each(|(from, to)| lock.need(*from, *to));
        lock.finish()
    }

    fn asked(names: &[&str]) -> Vec<DirectDependency> {
        let one = |text: &&str| {
            let (name, development) =
                text.strip_prefix("dev:").map_or((*text, false), |n| (n, true));
            let (name, version) = name.split_once(' ').unwrap_or((name, ""));
            DirectDependency {
                version: version.into(),
                ..DirectDependency::named(PackageKind::Npm, name, development)
            }
        };
        names.iter().map(one).collect()
    }

    fn only(found: &CatalogResult, asked: &[DirectDependency]) -> Vec<usize> {
        development_only(found, asked, &HashSet::new())
    }

    #[test]
    fn project_dependencies_come_from_manifests() {
        let found = lock(&["app 1", "log 1", "tempfile 1"], &[(0, 1), (0, 2)]);
        let asks = asked(&["app", "log", "dev:tempfile"]);
        assert_eq!(development_only(&found, &asks, &HashSet::from(["app"])), [2]);
        assert_eq!(only(&found, &asks), [0; 0]);
    }

    #[test]
    fn runtime_dependencies_are_not_marked_as_development() {
        let found =
            lock(&["app 1", "shared 1", "test 1", "tool 1", "loose 1"], &[(0, 1), (2, 1), (2, 3)]);
        assert_eq!(only(&found, &asked(&["app", "dev:test"])), [2, 3]);
        assert_eq!(only(&found, &asked(&["app", "test", "dev:test"])), [0; 0]);
        assert_eq!(only(&found, &asked(&["dev:test"])), [2, 3], "somebody asks for app");
        assert_eq!(only(&found, &asked(&["dev:app", "dev:test"])), [0, 1, 2, 3]);
        assert_eq!(only(&found, &asked(&["app"])), [0; 0], "nobody asks for the rest");
        let marked = mark(found, &asked(&["app", "dev:test"]));
        assert!(marked.packages[2].development && !marked.packages[1].development);
    }

    #[test]
    fn known_versions_are_distinguished() {
        let mut found = lock(&["a 1", "a 2", "b 1"], &[(2, 1), (0, 2), (2, 0)]);
        assert_eq!(only(&found, &asked(&["a 2", "dev:a 1"])), [0, 2]);
        assert_eq!(only(&found, &asked(&["a", "dev:b"])), [0; 0], "either may be meant");
        assert_eq!(only(&found, &asked(&["a 3", "dev:b"])), [0; 0], "one of them is there");
        found.provides.push(crate::ProvidedName { package: 1, name: "a@^2".into() });
        assert_eq!(only(&found, &asked(&["a@^2", "dev:b 1"])), [0, 2]);
    }

    #[test]
    fn dependencies_of_unknown_projects_are_runtime() {
        let found = lock(&["other 1", "web 1", "http 1", "mock 1"], &[(0, 1), (1, 2), (3, 2)]);
        assert_eq!(only(&found, &asked(&["dev:mock"])), [3]);
    }

    #[test]
    fn without_all_edges_nothing_is_known() {
        let found = lock(&["a 1", "b 1"], &[]);
        let asks = asked(&["a", "dev:b"]);
        assert!(mark(found.clone(), &asks).packages[1].development);
        assert_eq!(with_manifest("Gemfile", found.clone()).purpose.unwrap().manifest, "Gemfile");
        let cut = kedge_artifact::problem::Problem::info(DEPENDENCIES_CUT, "", "");
        let found = CatalogResult { problems: vec![cut], ..found };
        assert!(!mark(found.clone(), &asks).packages[1].development);
        assert_eq!(with_manifest("Gemfile", found).purpose, None);
    }

    #[test]
    fn many_names_for_one_package_cost_no_more_than_their_number() {
        let names: Vec<String> = (0..20_000).map(|index| format!("same {index}")).collect();
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        let mut found = lock(&names, &[]);
        let need = |from| crate::Need {
            from,
            kind: PackageKind::Npm,
            any_of: vec!["same".into()],
            version: String::new(),
        };
        found.needs = (0..20_000).map(need).collect();
        assert_eq!(only(&found, &asked(&["dev:same 7"])).len(), 20_000);
    }
}
