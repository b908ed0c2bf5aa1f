//! Determines which projects ship a package. A finding is new in each project that starts to ship it. Each
//! member of a workspace counts as a project.

use super::data::Query;
use kedge_artifact::package::{Package, PackageId};
use kedge_artifact::project::{Edge, Manifest, Project};
use kedge_artifact::sbom::Sbom;
use kedge_catalogers::development::is_development_file_name;
use kedge_catalogers::evidence::{self, Role};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

/// The directories of the projects that ship each package. Installed and built copies do not count, because a
/// fresh checkout lacks them.
pub(super) struct Shipping<'a> {
    directories: HashMap<&'a PackageId, BTreeSet<&'a str>>,
    /// The packages of the projects that were left out.
    excused: HashSet<&'a PackageId>,
}

impl<'a> Shipping<'a> {
    /// `excused` has the paths of projects that do not count.
    pub(super) fn of(sbom: &'a Sbom, has_development: bool, excused: &BTreeSet<String>) -> Self {
        let mut shipping = Self { directories: HashMap::new(), excused: HashSet::new() };
        if sbom.projects.is_empty() {
            shipping.directories =
                sbom.packages.iter().map(|it| (&it.id, by_locations(it))).collect();
        }

        for project in &sbom.projects {
            let members = members_by_node(project, has_development);
            let nodes = project.nodes.iter().zip(members);

            for (node, members) in nodes.filter(|(node, _)| has_development || !node.development) {
                if excused.contains(&project.path) {
                    shipping.excused.insert(&node.package);
                    continue;
                }

                let directories = shipping.directories.entry(&node.package).or_default();
                if members.is_empty() {
                    directories.insert(&project.directory);
                }
                directories.extend(members);
            }
        }
        shipping
    }

    pub(super) fn directories(&self, package: &PackageId) -> impl Iterator<Item = &'a str> {
        self.directories.get(package).into_iter().flatten().copied()
    }

    /// Returns the number of projects that ship a package. A package outside all projects counts once.
    pub(super) fn copies(&self, package: &PackageId) -> usize {
        self.directories(package).count().max(usize::from(!self.excused.contains(package)))
    }

    pub(super) fn has_projects(&self) -> bool {
        self.directories.values().any(|directories| !directories.is_empty())
    }
}

/// Returns the directories of a project, which are several in a workspace.
pub(super) fn directories_of(project: &Project) -> BTreeSet<&str> {
    let members = project.manifests.iter().map(|manifest| member_directory(project, manifest));
    members.chain([project.directory.as_str()]).collect()
}

/// Only a manifest below the project's directory is a member with a directory of its own.
fn member_directory<'a>(project: &'a Project, manifest: &'a Manifest) -> &'a str {
    let directory = manifest.path.rsplit_once('/').map_or("", |(directory, _)| directory);
    let is_below =
        directory.strip_prefix(&project.directory).is_some_and(|rest| rest.starts_with('/'));
    let is_member = is_below && !manifest.name.is_empty();

    if is_member { directory } else { &project.directory }
}

/// Returns, for each node of a project, the directories of the workspace members that need it.
fn members_by_node(project: &Project, has_development: bool) -> Vec<Vec<&str>> {
    let mut members = vec![Vec::new(); project.nodes.len()];

    for manifest in &project.manifests {
        let directory = member_directory(project, manifest);
        let roots = manifest.direct.iter().filter(|direct| has_development || !direct.development);
        let mut pending: Vec<usize> = roots.map(|direct| direct.edge.node_index()).collect();

        while let Some(index) = pending.pop() {
            if let Some(known) =
                members.get_mut(index).filter(|known| known.last() != Some(&directory))
            {
                known.push(directory);
                pending.extend(project.nodes[index].needs.iter().map(Edge::node_index));
            }
        }
    }
    members
}

/// For an SBOM without graphs, from another tool or an older release.
fn by_locations(package: &Package) -> BTreeSet<&str> {
    let is_list = |path: &&str| {
        let path = path.trim_start_matches('/');
        let role = evidence::find(path).map(|found| found.evidence.role);
        let is_named = matches!(role, Some(Role::LockFile(_) | Role::Manifest(..)));
        let is_for_development = is_development_file_name(path.rsplit('/').next().unwrap_or(path))
            || evidence::is_for_development(path);

        (is_named || path.ends_with(".txt"))
            && (package.development || !is_for_development)
            && !evidence::is_in_installed_package(path)
    };

    let paths = package.locations.iter().map(|it| it.path.as_str()).filter(is_list);
    paths.map(|path| path.rsplit_once('/').map_or("", |(directory, _)| directory)).collect()
}

/// The packages that each project ships, by its directory. A package is written as in the inventory.
pub(crate) type ProjectInventory = BTreeMap<String, BTreeSet<String>>;

/// What a baseline records about its projects.
#[derive(Default)]
pub(super) struct BaselineProjects {
    pub(super) inventory: ProjectInventory,
    /// The paths of the target's lock files that only resolve what the baseline declares.
    pub(super) generated: BTreeSet<String>,
}

impl BaselineProjects {
    /// Returns true if the baseline has a project in this directory that ships none of these packages.
    pub(super) fn lacks(&self, directory: &str, releases: &[String]) -> bool {
        self.inventory
            .get(directory)
            .is_some_and(|shipped| releases.iter().all(|it| !shipped.contains(it)))
    }

    /// Finds the lock files that the job has created for unchanged manifests. The baseline would have resolved to
    /// the same packages. A committed lock file is a change, because it chooses versions.
    pub(super) fn excuse_generated(
        &mut self,
        baseline: &Sbom,
        query: &Query<'_>,
        untracked: &BTreeSet<String>,
    ) {
        let digest = |manifest: &Manifest| Some(manifest.fingerprint?.digest(query.args.dev));
        let earlier = baseline.projects.iter().flat_map(|project| &project.manifests);
        let earlier: HashMap<&String, _> =
            earlier.map(|manifest| (&manifest.path, digest(manifest))).collect();

        let is_unchanged = |manifest: &Manifest| {
            digest(manifest).is_some() && earlier.get(&manifest.path) == Some(&digest(manifest))
        };
        let is_generated = |project: &&Project| {
            // With a lock file of its own, the baseline shows what it ships.
            let is_locked = |other: &Project| {
                other.directory == project.directory
                    && other.manifests.iter().all(|it| it.path != other.path)
                    && other
                        .manifests
                        .iter()
                        .any(|it| project.manifests.iter().any(|own| own.path == it.path))
            };
            let mut manifests =
                project.manifests.iter().filter(|it| it.path != project.path).peekable();

            untracked.contains(&project.path)
                && manifests.peek().is_some()
                && manifests.all(is_unchanged)
                && !baseline.projects.iter().any(is_locked)
        };

        let projects = query.content.sbom.projects.iter().filter(is_generated);
        self.generated = projects.map(|project| project.path.clone()).collect();
    }
}
