//! The dependency graph of one project. Version conflicts are resolved (*mediated*) breadth first,
//! as in Maven 3: the declaration nearest to the project wins. Among declarations at the same
//! depth, the first wins.

use super::file::{ArtifactId, Dependency, fill};
use super::model::{Library, Lineage, Management, Resolver};
use crate::java::limits::CHAIN_MAX;
use std::collections::HashMap;
use std::rc::Rc;

/// A dependency that version mediation selected.
pub(super) struct Node {
    pub(super) dependency: Rc<Dependency>,
    /// `None` if the version is not known exactly.
    pub(super) version: Option<String>,
    /// The node that introduced it; `None` for a direct dependency.
    pub(super) parent: Option<usize>,
    pub(super) children: Vec<usize>,
    pub(super) is_development: bool,
    /// True if all its own dependencies are known.
    pub(super) is_resolved: bool,
    /// The project declares or manages its scope, so it is not derived from the nodes that need it.
    has_fixed_scope: bool,
    /// The project's management entry for the dependency.
    managed: Option<Rc<Dependency>>,
    pub(super) library: Option<Rc<Library>>,
}

impl Node {
    fn exclusions(&self) -> impl Iterator<Item = &(String, String)> {
        let managed = self.managed.iter().flat_map(|managed| &managed.exclusions);
        self.dependency.exclusions.iter().chain(managed)
    }
}

pub(super) struct Graph {
    /// Direct dependencies first.
    pub(super) nodes: Vec<Node>,
    /// True if a limit stopped the resolution.
    pub(super) is_cut: bool,
    missing_parent: Option<ArtifactId>,
    management: Management,
    by_key: HashMap<String, usize>,
}

impl Graph {
    pub(super) fn of(lineage: &Lineage, resolver: &mut Resolver<'_>) -> Self {
        let mut graph = Self {
            nodes: Vec::new(),
            is_cut: false,
            missing_parent: lineage.missing.clone(),
            management: resolver.management(lineage, 0),
            by_key: HashMap::new(),
        };
        for dependency in resolver.dependencies(lineage, &graph.management) {
            graph.add(Rc::new(dependency), None, resolver);
        }
        let mut next = 0;
        while next < graph.nodes.len() && !resolver.is_exhausted() {
            let library = graph.nodes[next].library.clone();
            for dependency in library.iter().flat_map(|library| &library.dependencies) {
                let child = graph.add(Rc::clone(dependency), Some(next), resolver);
                graph.nodes[next].children.extend(child);
            }
            next += 1;
        }
        graph.is_cut = resolver.is_exhausted();
        graph.derive_scopes();
        graph
    }

    /// Yields the runtime dependencies whose version a parent or BOM outside the tree selects, each
    /// after that parent or BOM.
    pub(super) fn externally_managed(&self) -> impl Iterator<Item = (String, String)> {
        self.nodes.iter().filter(|node| !node.is_development).filter_map(|node| {
            let version = node.version.as_ref()?;
            let source = self.management.source(&node.dependency.key(), version)?;
            Some((source.to_string(), node.dependency.id(version).to_string()))
        })
    }

    /// Returns true if run-time dependencies may be missing or have other versions.
    pub(super) fn is_incomplete(&self) -> bool {
        self.is_cut
            || self.missing_project_pom().is_some()
            || self.nodes.iter().any(|node| !node.is_development && !node.is_resolved)
    }

    /// Returns the first POM that is needed to resolve the runtime dependencies and was not found.
    pub(super) fn first_missing(&self) -> Option<String> {
        let unresolved = self.nodes.iter().filter(|it| !it.is_development && !it.is_resolved);
        let mut ids = unresolved.filter_map(|it| Some(it.dependency.id(it.version.as_ref()?)));
        self.missing_project_pom().cloned().or_else(|| ids.next()).map(|id| id.to_string())
    }

    /// Returns the project's missing parent or BOM. A missing parent always matters, because it can
    /// add dependencies. A BOM only changes existing dependencies, so it matters only if the
    /// project has runtime dependencies.
    fn missing_project_pom(&self) -> Option<&ArtifactId> {
        let has_dependencies = self.nodes.iter().any(|node| !node.is_development);
        let bom = self.management.missing.as_ref().filter(|_| has_dependencies);
        self.missing_parent.as_ref().or(bom)
    }

    /// Returns the node that stands for the dependency, unless it is excluded.
    fn add(
        &mut self,
        mut dependency: Rc<Dependency>,
        parent: Option<usize>,
        resolver: &mut Resolver<'_>,
    ) -> Option<usize> {
        let mut relocations = 0;
        loop {
            if parent.is_some() && self.is_excluded(&dependency, parent, resolver) {
                return None;
            }
            let key = dependency.key();
            if let Some(nearer) = self.by_key.get(&key) {
                return Some(*nearer);
            }
            let node = self.node(Rc::clone(&dependency), parent, resolver);
            match relocated(&node) {
                Some(target) if relocations < CHAIN_MAX => {
                    relocations += 1;
                    dependency = Rc::new(target);
                }
                target => {
                    let is_resolved = node.is_resolved && target.is_none();
                    self.by_key.insert(key, self.nodes.len());
                    self.nodes.push(Node { is_resolved, ..node });
                    return Some(self.nodes.len() - 1);
                }
            }
        }
    }

    fn node(
        &self,
        dependency: Rc<Dependency>,
        parent: Option<usize>,
        resolver: &mut Resolver<'_>,
    ) -> Node {
        resolver.spend(1, 1);
        // `dependencyManagement` only fills in the missing fields of a direct dependency, but it
        // overrides the fields of an indirect dependency. Its exclusions are added to those of both.
        let managed = resolver.managed(&self.management, &dependency.key());
        let overriding = |field: fn(&Dependency) -> &String| {
            managed.as_deref().map(field).filter(|text| parent.is_some() && !text.is_empty())
        };
        let version = overriding(|it| &it.version).unwrap_or(&dependency.version);
        let version = resolver.version(&dependency.id(version));
        let managed_scope = overriding(|it| &it.scope);
        let has_fixed_scope = parent.is_none() || managed_scope.is_some();
        let scope = managed_scope.unwrap_or(&dependency.scope);
        let is_development = !has_fixed_scope || scope == "test";
        // A `system` dependency is a file without a POM.
        let is_file = scope == "system";
        let library = version.as_ref().filter(|_| !is_file);
        let library = library.and_then(|version| resolver.library(&dependency.id(version)));
        let managed_exclusions = managed.iter().flat_map(|managed| &managed.exclusions);
        let mut exclusions = dependency.exclusions.iter().chain(managed_exclusions);
        let is_leaf = is_file || exclusions.any(|it| it.0 == "*" && it.1 == "*");
        Node {
            is_resolved: version.is_some()
                && (is_leaf || library.as_ref().is_some_and(|library| library.is_complete)),
            dependency,
            version,
            parent,
            children: Vec::new(),
            is_development,
            has_fixed_scope,
            managed,
            library,
        }
    }

    /// Returns true if a node on the path to the dependency excludes it, or a limit is reached.
    fn is_excluded(
        &self,
        dependency: &Dependency,
        parent: Option<usize>,
        resolver: &mut Resolver<'_>,
    ) -> bool {
        let matches = |pattern: &str, name: &str| pattern == "*" || pattern == name;
        let mut path = std::iter::successors(parent, |index| self.nodes[*index].parent);
        path.any(|index| {
            !resolver.spend(1, 0)
                || self.nodes[index].exclusions().any(|(group, artifact)| {
                    !resolver.spend(1, 0)
                        || matches(group, &dependency.group)
                            && matches(artifact, &dependency.artifact)
                })
        })
    }

    /// Marks an indirect dependency as needed at run time if any node that depends on it is needed
    /// at run time.
    fn derive_scopes(&mut self) {
        let mut pending: Vec<usize> =
            (0..self.nodes.len()).filter(|index| !self.nodes[*index].is_development).collect();
        while let Some(index) = pending.pop() {
            for child in self.nodes[index].children.clone() {
                let node = &mut self.nodes[child];
                if node.is_development && !node.has_fixed_scope {
                    node.is_development = false;
                    pending.push(child);
                }
            }
        }
    }
}

/// Returns the dependency with its new coordinates, if its POM relocates it to different
/// coordinates.
fn relocated(node: &Node) -> Option<Dependency> {
    let mut target = node.library.as_ref()?.relocation.clone()?;
    let source = node.dependency.id(node.version.as_ref()?);
    fill(&mut target.group, &source.group);
    fill(&mut target.artifact, &source.artifact);
    fill(&mut target.version, &source.version);
    (target != source).then(|| Dependency {
        group: target.group,
        artifact: target.artifact,
        version: target.version,
        ..Dependency::clone(&node.dependency)
    })
}
