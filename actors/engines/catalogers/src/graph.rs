//! The dependency graph within one file. Development flags and the graphs of projects are both read from it.

use crate::CatalogResult;
use crate::development::DirectDependency;
use kedge_artifact::package::PackageKind;
use std::collections::{HashMap, HashSet};

/// Maximum packages for one name. A lock file for several platforms has a few versions of a package.
const CANDIDATES_MAX: usize = 8;

/// Kind, name and version. An empty version matches all versions.
pub(crate) type Name<'a> = (PackageKind, &'a str, &'a str);

/// One file's packages, indexed by every name that can refer to them, and their dependencies.
pub struct FileGraph<'a> {
    named: HashMap<Name<'a>, Vec<usize>>,
    needs: HashMap<usize, Vec<Name<'a>>>,
}

impl<'a> FileGraph<'a> {
    /// The dependencies of the packages named in `projects` are omitted.
    #[must_use]
    pub fn of(found: &'a CatalogResult, projects: &HashSet<&str>) -> Self {
        let mut named: HashMap<Name<'a>, Vec<usize>> = HashMap::new();
        for (index, package) in found.packages.iter().enumerate() {
            let (kind, name) = (package.kind, package.name.as_str());
            for version in HashSet::from(["", package.version.as_str()]) {
                named.entry((kind, name, version)).or_default().push(index);
            }
        }
        for provided in &found.provides {
            let index = provided.package as usize;
            if let Some(package) = found.packages.get(index) {
                named.entry((package.kind, &provided.name, "")).or_default().push(index);
            }
        }
        let mut needs: HashMap<usize, Vec<Name<'a>>> = HashMap::new();
        let may_need = found.purpose.iter().flat_map(|purpose| &purpose.may_need);
        for need in found.needs.iter().chain(may_need) {
            let from = found.packages.get(need.from as usize);
            if from.is_none_or(|package| projects.contains(package.name.as_str())) {
                continue;
            }
            let names = need.any_of.iter().map(|name| (need.kind, name.as_str(), &*need.version));
            needs.entry(need.from as usize).or_default().extend(names);
        }
        Self { named, needs }
    }

    /// Returns the key under which a direct dependency is locked, falling back to any version.
    pub(crate) fn name<'b>(&self, dependency: &'b DirectDependency) -> Option<Name<'b>> {
        let names = dependency.any_of.iter().flat_map(|name| {
            [dependency.version.as_str(), ""]
                .map(|version| (dependency.kind, name.as_str(), version))
        });
        names.into_iter().find(|name| self.named.contains_key(name))
    }

    /// Yields the indexes of the packages that can meet a direct dependency.
    pub fn resolve<'b>(
        &'b self,
        dependency: &'b DirectDependency,
    ) -> impl Iterator<Item = usize> + 'b {
        self.name(dependency).into_iter().flat_map(|name| self.candidates(name))
    }

    /// Returns the indexes of the packages that a package needs, also through its extras.
    #[must_use]
    pub fn needs(&self, index: usize) -> Vec<usize> {
        let names = self.needs.get(&index).into_iter().flatten();
        names.flat_map(|name| self.candidates(*name)).filter(|it| *it != index).collect()
    }

    fn candidates(&self, name: Name<'_>) -> Vec<usize> {
        let named: &HashMap<Name<'_>, Vec<usize>> = &self.named;
        named.get(&name).into_iter().flatten().copied().take(CANDIDATES_MAX).collect()
    }

    /// Returns the packages that some package depends on.
    pub(crate) fn needed(&self) -> HashSet<usize> {
        let names: HashSet<&Name<'a>> = self.needs.values().flatten().collect();
        names.into_iter().filter_map(|name| self.named.get(name)).flatten().copied().collect()
    }

    /// Returns the packages with these names and their transitive dependencies. Each name is looked
    /// up once.
    pub(crate) fn reached<'b>(&'b self, mut names: Vec<Name<'b>>) -> HashSet<usize> {
        let (mut seen, mut reached) = (HashSet::new(), HashSet::new());
        while let Some(name) = names.pop() {
            if !seen.insert(name) {
                continue;
            }
            for index in self.named.get(&name).into_iter().flatten() {
                if reached.insert(*index) {
                    names.extend(self.needs.get(index).into_iter().flatten());
                }
            }
        }
        reached
    }
}
