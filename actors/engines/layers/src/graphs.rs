//! Builds the [`Project`]s of a directory. A *list* is a file that names dependencies with their versions: a lock
//! file, or a manifest with exact versions. Each list is joined with the manifests that it serves.

use crate::limits::WORKSPACE_DEPTH_MAX;
use crate::links::{normalize_path, split};
use crate::locks::{directory_of, upward};
use crate::merged::Sighting;
use crate::relations::PackageFile;
use crate::tree::Squash;
use kedge_artifact::image::FileKind;
use kedge_artifact::package::{PackageId, PackageKind};
use kedge_artifact::project::{Direct, Edge, Fingerprint, Manifest, Node, Project};
use kedge_artifact::provenance::Provenance;
use kedge_catalogers::development::DirectDependency;
use kedge_catalogers::evidence::{self, Role};
use kedge_catalogers::graph::FileGraph;
use kedge_catalogers::{CatalogResult, Reads, SETTINGS_FILES, SelectedReader, Selection};
use std::collections::{BTreeMap, HashMap, HashSet};

/// The packages of each list, by its path.
#[derive(Default)]
pub(crate) struct Lists(BTreeMap<String, List>);

struct List {
    kind: PackageKind,
    /// Index of the file's [`PackageFile`]. A manifest whose packages come from its declaration has none.
    file_index: Option<usize>,
    nodes: Vec<Node>,
    /// The index of the node for each of the file's packages.
    node_indexes: HashMap<usize, u32>,
}

/// A sighting in a list, before its package has an ID.
pub(crate) struct ListEntry {
    path: String,
    origin: Option<(usize, usize)>,
    kind: PackageKind,
    development: bool,
}

impl Lists {
    /// Returns `None` for an installed or built package.
    pub(crate) fn entry(&self, sighting: &Sighting, catalogers: Selection) -> Option<ListEntry> {
        let Sighting { package, path, origin } = sighting;
        let is_list = || match (origin, catalogers.select(path, 0o644, 1)) {
            _ if evidence::is_in_installed_package(path) => false,
            (None, _) => matches!(role(path), Some(Role::Manifest(..))),
            (Some(_), Some(SelectedReader::Whole { cataloger, .. })) => {
                cataloger.reads == Reads::Declared
            }
            // Only an included requirements file has packages without a cataloger for its name.
            (Some(_), reader) => reader.is_none() && package.kind == PackageKind::Python,
        };

        let is_known =
            origin.is_some() && self.0.get(path).is_some_and(|list| list.file_index.is_some());
        (is_known || is_list()).then(|| ListEntry {
            path: path.clone(),
            origin: *origin,
            kind: package.kind,
            development: package.development,
        })
    }

    pub(crate) fn add(&mut self, entry: Option<ListEntry>, package: PackageId) {
        let Some(ListEntry { path, origin, kind, development }) = entry else { return };
        let list = self.0.entry(path).or_insert_with(|| List {
            kind,
            file_index: origin.map(|(file_index, _)| file_index),
            nodes: Vec::new(),
            node_indexes: HashMap::new(),
        });

        list.node_indexes.extend(origin.map(|(_, row)| (row, list.nodes.len() as u32)));
        list.nodes.push(Node { package, development, needs: Vec::new() });
    }
}

fn role(path: &str) -> Option<Role> {
    evidence::find(path).map(|found| found.evidence.role)
}

fn absolute(path: &str) -> String {
    if path.is_empty() { String::new() } else { format!("/{path}") }
}

struct ManifestFile<'a> {
    path: &'a str,
    directory: &'a str,
    kind: PackageKind,
    found: &'a CatalogResult,
    fingerprint: Option<Fingerprint>,
    /// True if a lock file in a parent directory may serve the manifest.
    may_be_member: bool,
}

impl ManifestFile<'_> {
    fn name(&self) -> &str {
        self.found.declaration.as_ref().map_or("", |declaration| &declaration.project)
    }

    fn manifest(&self, direct: Vec<Direct>) -> Manifest {
        Manifest {
            path: absolute(self.path),
            name: self.name().to_owned(),
            fingerprint: self.fingerprint,
            direct,
            overrides: self.found.purpose.iter().flat_map(|it| it.overrides.clone()).collect(),
        }
    }

    /// Returns the declared range of each runtime dependency, by its name in lowercase.
    fn ranges(&self) -> HashMap<String, &str> {
        let requirements = self.found.declaration.iter().flat_map(|it| &it.requirements);
        let plain = requirements.filter(|it| !it.range.contains([':', '/']));
        plain.map(|it| (it.name.to_ascii_lowercase(), it.range.as_str())).collect()
    }

    fn direct_dependencies(&self) -> Vec<DirectDependency> {
        let asked: Vec<_> = self.found.purpose.iter().flat_map(|it| it.asked.clone()).collect();
        if !asked.is_empty() {
            return asked;
        }

        let required = self.found.declaration.iter().flat_map(|it| &it.required);
        required.map(|name| DirectDependency::named(self.kind, name, false)).collect()
    }
}

impl Squash<'_> {
    pub(super) fn projects(&self, lists: &Lists, files: &[PackageFile<'_>]) -> Vec<Project> {
        let manifests = self.manifests();
        let mut served = served_manifests(lists, files, &manifests);

        let mut projects = Vec::new();
        for (path, list) in &lists.0 {
            let manifests = served.remove(path.as_str()).unwrap_or_default();
            let mut project = Project {
                path: absolute(path),
                directory: absolute(directory_of(path)),
                manifests: Vec::new(),
                nodes: list.nodes.clone(),
            };

            match list.file_index {
                Some(index) => Join { list, file: &files[index], manifests }.complete(&mut project),
                None => {
                    let root = |(node, index): (&Node, u32)| Direct {
                        edge: Edge(index, String::new()),
                        development: node.development,
                    };
                    let direct = || list.nodes.iter().zip(0..).map(root).collect();
                    project.manifests = manifests.iter().map(|it| it.manifest(direct())).collect();
                }
            }
            projects.push(project);
        }

        // A manifest without a list still has a fingerprint.
        for (path, manifests) in served {
            projects.push(Project {
                path: absolute(path),
                directory: absolute(directory_of(path)),
                manifests: manifests.iter().map(|it| it.manifest(Vec::new())).collect(),
                nodes: Vec::new(),
            });
        }

        // A Go module without requirements has no list, and no separate manifest.
        let is_bare = |path: &&str| split(path).1 == "go.mod" && !lists.0.contains_key(*path);
        let read = self.stack.visible().iter().filter(|it| self.stack.facts(it.place).is_some());
        projects.extend(read.map(|visible| &*visible.path).filter(is_bare).map(|path| Project {
            path: absolute(path),
            directory: absolute(directory_of(path)),
            manifests: Vec::new(),
            nodes: Vec::new(),
        }));

        projects.sort_by(|a, b| a.path.cmp(&b.path));
        projects
    }

    fn manifests(&self) -> Vec<ManifestFile<'_>> {
        let manifests = self.stack.visible().iter().filter_map(|visible| {
            let path = &*visible.path;
            let is_link = self.stack.entry(visible.place).kind == FileKind::Symlink;
            let place = if is_link { self.stack.open(path)?.place } else { visible.place };

            let found = &self.stack.facts(place)?.found;
            let fingerprint = found.fingerprint.as_deref().copied();
            let kind = match role(path) {
                _ if fingerprint.is_none() || evidence::is_in_installed_package(path) => {
                    return None;
                }
                Some(Role::Manifest(kind, _)) => kind,
                _ => found.packages.first().map_or(PackageKind::Other, |package| package.kind),
            };

            let is_npm_member =
                kind == PackageKind::Npm && self.of_manifest(path) == Provenance::Local;
            let may_be_member =
                is_npm_member || matches!(kind, PackageKind::Rust | PackageKind::Python);
            let fingerprint = fingerprint.map(|own| self.with_workspace(own, path, may_be_member));

            let directory = directory_of(path);
            Some(ManifestFile { path, directory, kind, found, fingerprint, may_be_member })
        });
        manifests.collect()
    }

    /// Adds the files from which a manifest can inherit versions, and the settings of its resolver.
    fn with_workspace(&self, own: Fingerprint, path: &str, may_be_member: bool) -> Fingerprint {
        let (directory, name) = split(path);
        let facts = |directory: &str, name: &str| {
            let path = format!("{directory}/{name}");
            Some(&self.stack.facts(self.stack.find(path.trim_start_matches('/'))?.place)?.found)
        };

        let directories = || upward(directory).take(WORKSPACE_DEPTH_MAX);
        let is_root = |found: &&CatalogResult| {
            name == "package.json" || found.declaration.as_ref().is_some_and(|it| it.is_workspace)
        };
        let roots = directories().skip(1).filter(|_| may_be_member);
        let roots = roots.filter_map(|at| facts(at, name)).filter(is_root);

        let settings = SETTINGS_FILES.iter().filter(|(manifest, _)| *manifest == name);
        let settings =
            settings.flat_map(|(_, file)| directories().filter_map(move |at| facts(at, file)));
        roots
            .chain(settings)
            .filter_map(|it| it.fingerprint.as_deref().copied())
            .fold(own, Fingerprint::joined)
    }
}

/// Returns the manifests of each list. A manifest that is a list, or that no list serves, is under its own path.
fn served_manifests<'m>(
    lists: &'m Lists,
    files: &[PackageFile<'_>],
    manifests: &'m [ManifestFile<'m>],
) -> BTreeMap<&'m str, Vec<&'m ManifestFile<'m>>> {
    // Requirements files serve as lock files.
    let mut locks: HashMap<(PackageKind, &str), Vec<(&str, &List)>> = HashMap::new();
    for (path, list) in
        lists.0.iter().filter(|(path, _)| !matches!(role(path), Some(Role::Manifest(..))))
    {
        locks.entry((list.kind, directory_of(path))).or_default().push((path, list));
    }

    let has_member = |path: &str, list: &List, manifest: &ManifestFile<'_>| {
        let Some(found) = list.file_index.map(|index| files[index].found) else { return false };
        let member = manifest.directory[directory_of(path).len()..].trim_start_matches('/');

        let mut roots = found.purpose.iter().flat_map(|purpose| &purpose.roots);
        let mut namesakes = found.packages.iter().filter(|package| package.name == manifest.name());
        manifest.kind == PackageKind::Npm
            || roots.any(|root| root.member == member)
            || namesakes.any(|package| Provenance::of(&package.purl) != Provenance::Registry)
    };

    let mut served: BTreeMap<&str, Vec<_>> = BTreeMap::new();
    for manifest in manifests {
        let is_declaration = matches!(role(manifest.path), Some(Role::Manifest(..)));
        let depth = if manifest.may_be_member { WORKSPACE_DEPTH_MAX } else { 1 };
        let nearest =
            upward(manifest.directory).take(depth).find_map(|at| locks.get(&(manifest.kind, at)));

        let is_served_by = |(path, list): &&(&str, &List)| {
            directory_of(path) == manifest.directory || has_member(path, list, manifest)
        };
        let serving = nearest.filter(|_| is_declaration).into_iter().flatten().filter(is_served_by);

        let mut paths: Vec<&str> = serving.map(|(path, _)| *path).collect();
        if paths.is_empty() || lists.0.contains_key(manifest.path) {
            paths.push(manifest.path);
        }
        for path in paths {
            served.entry(path).or_default().push(manifest);
        }
    }
    served
}

/// A file with a graph, and the manifests that it serves.
struct Join<'j> {
    list: &'j List,
    file: &'j PackageFile<'j>,
    manifests: Vec<&'j ManifestFile<'j>>,
}

impl Join<'_> {
    fn complete(&self, project: &mut Project) {
        let found = self.file.found;
        let graph = FileGraph::of(found, &HashSet::new());

        let ranges = found.purpose.iter().flat_map(|purpose| &purpose.ranges);
        let ranges: HashMap<(usize, usize), &str> =
            ranges.map(|it| ((it.from as usize, it.to as usize), it.range.as_str())).collect();

        for (&row, &node_index) in
            self.list.node_indexes.iter().filter(|(row, _)| !self.is_own(**row))
        {
            let edges = graph.needs(row).into_iter().filter_map(|to| {
                self.edge(to, ranges.get(&(row, to)).copied().unwrap_or_default())
            });

            let needs = &mut project.nodes[node_index as usize].needs;
            needs.extend(edges);
            needs.sort();
            needs.dedup();
        }

        project.manifests = if found.purpose.as_ref().is_some_and(|it| !it.roots.is_empty()) {
            self.with_locked_roots()
        } else {
            self.manifests.iter().map(|it| it.manifest(self.declared_roots(it, &graph))).collect()
        };
    }

    /// Returns true for the package of one of the manifests. Its dependencies are the roots.
    fn is_own(&self, row: usize) -> bool {
        let package = &self.file.found.packages[row];
        if package.kind == PackageKind::Java {
            let mut roots = self.file.found.purpose.iter().flat_map(|purpose| &purpose.roots);
            return row == 0
                && self.file.path.ends_with("pom.xml")
                && roots.all(|it| it.package != 0);
        }

        Provenance::of(&package.purl) != Provenance::Registry
            && (self.manifests.iter().any(|it| it.name() == package.name)
                || self.is_unnamed_root(row))
    }

    /// A lock file that was found without its manifests may list the project too.
    fn is_unnamed_root(&self, row: usize) -> bool {
        let mut roots =
            self.file.found.purpose.iter().flat_map(|purpose| &purpose.roots).peekable();
        let package = &self.file.found.packages[row];

        self.manifests.is_empty()
            && roots.peek().is_some()
            && package.purl.contains("repository_url=")
            && roots.all(|root| root.package as usize != row)
    }

    fn edge(&self, row: usize, range: &str) -> Option<Edge> {
        Some(Edge(*self.list.node_indexes.get(&row)?, range.to_owned()))
    }

    fn declared_range<'r>(&self, row: usize, ranges: &HashMap<String, &'r str>) -> &'r str {
        let name =
            self.file.found.packages.get(row).map(|package| package.name.to_ascii_lowercase());
        name.and_then(|name| ranges.get(&name).copied()).unwrap_or_default()
    }

    fn declared_roots(&self, manifest: &ManifestFile<'_>, graph: &FileGraph<'_>) -> Vec<Direct> {
        let ranges = manifest.ranges();

        // If a package is locked in several versions, the project's own entry selects one.
        let mut packages = self.file.found.packages.iter().zip(0..);
        let own =
            packages.find(|(package, row)| package.name == manifest.name() && self.is_own(*row));
        let needed = own.map(|(_, row)| graph.needs(row)).unwrap_or_default();

        let mut roots = Vec::new();
        for dependency in manifest.direct_dependencies() {
            let mut rows: Vec<usize> = graph.resolve(&dependency).collect();
            if rows.iter().any(|row| needed.contains(row)) {
                rows.retain(|row| needed.contains(row));
            }

            let edges = rows
                .into_iter()
                .filter_map(|row| self.edge(row, self.declared_range(row, &ranges)));
            roots.extend(edges.map(|edge| Direct { edge, development: dependency.development }));
        }
        roots
    }

    /// Gives each root to the manifest in its member's directory. The file itself stands for a missing manifest.
    fn with_locked_roots(&self) -> Vec<Manifest> {
        let mut manifests: Vec<Manifest> =
            self.manifests.iter().map(|it| it.manifest(Vec::new())).collect();
        let mut indexes: HashMap<&str, usize> = HashMap::new();
        for (index, manifest) in self.manifests.iter().enumerate() {
            indexes.entry(manifest.directory).or_insert(index);
        }

        let roots = self
            .file
            .found
            .purpose
            .iter()
            .flat_map(|purpose| purpose.roots.chunk_by(|a, b| a.member == b.member));
        for of_member in roots {
            let directory = format!("{}/{}", directory_of(&self.file.path), of_member[0].member);
            let known =
                normalize_path(directory.as_bytes()).ok().and_then(|it| indexes.get(&*it).copied());
            let ranges = known.map(|index| self.manifests[index].ranges()).unwrap_or_default();

            let index = known.unwrap_or_else(|| {
                manifests.push(Manifest { path: absolute(&self.file.path), ..Manifest::default() });
                manifests.len() - 1
            });
            for root in of_member {
                let row = root.package as usize;
                let range = if root.range.is_empty() {
                    self.declared_range(row, &ranges)
                } else {
                    &root.range
                };

                let edge = self.edge(row, range);
                manifests[index]
                    .direct
                    .extend(edge.map(|edge| Direct { edge, development: root.development }));
            }
        }
        manifests
    }
}
