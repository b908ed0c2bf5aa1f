//! Resolves declared dependencies into relationships between the packages of an image.
//!
//! A dependency (a *need*) resolves to the package that the ecosystem's own tools would use. For an
//! installed Node module, that is the package in the nearest `node_modules` directory toward the
//! root. Otherwise it is the package of that name in the nearest file, starting with the file that
//! declares the dependency. An unresolved dependency is ignored, because optional dependencies are
//! common.

use crate::limits::{NAMESAKES_MAX, RELATIONSHIPS_MAX};
use crate::links::split;
use kedge_artifact::package::{PackageId, PackageKind};
use kedge_artifact::problem::Problem;
use kedge_artifact::sbom::{Relationship, RelationshipKind};
use kedge_catalogers::{CatalogResult, Need, OwnedFiles};
use std::collections::{HashMap, HashSet};

/// One visible file in which packages were found.
pub(crate) struct PackageFile<'a> {
    /// Its path, without leading slash.
    pub(crate) path: String,
    pub(crate) found: &'a CatalogResult,
    /// The ID of each package after merging; `None` if it was dropped.
    pub(crate) ids: Vec<Option<PackageId>>,
}

impl PackageFile<'_> {
    fn id(&self, index: u32) -> Option<&PackageId> {
        self.ids.get(index as usize)?.as_ref()
    }
}

/// A package that may satisfy a dependency.
#[derive(Clone, Copy)]
struct Candidate<'a> {
    id: &'a PackageId,
    version: &'a str,
    architecture: &'a str,
    /// Index of its file.
    file: usize,
}

type Name<'a> = (PackageKind, &'a str);

/// Lookup tables for resolving dependencies.
#[derive(Default)]
struct Index<'a> {
    named: HashMap<Name<'a>, Vec<Candidate<'a>>>,
    provided: HashMap<Name<'a>, Vec<Candidate<'a>>>,
    /// Packages of `package.json` files by path.
    modules: HashMap<&'a str, &'a PackageId>,
    /// Owners of files that are needed by path.
    owners: HashMap<Name<'a>, &'a PackageId>,
}

/// Returns the sorted, deduplicated relationships of an image. `lists` are the file lists of its OS
/// packages, because some packages depend on a file such as `/bin/sh`. Incomplete if `going_on`
/// returns false.
pub(crate) fn relationships<'a>(
    files: &'a [PackageFile<'a>],
    lists: impl Iterator<Item = &'a OwnedFiles>,
    going_on: &dyn Fn() -> bool,
) -> (Vec<Relationship>, Option<Problem>) {
    let mut index = Index::of(files);
    index.add_owners(files, lists);
    let mut edges = Edges::default();
    for (at, file) in files.iter().enumerate() {
        if !going_on() {
            break;
        }
        for need in &file.found.needs {
            let Some(from) = file.id(need.from) else { continue };
            for to in index.meet(files, at, need) {
                edges.add(from, to, RelationshipKind::DependsOn);
            }
        }
        for held in &file.found.holds {
            if let (Some(from), Some(to)) = (file.id(held.outer), file.id(held.inner)) {
                edges.add(from, to, RelationshipKind::Contains);
            }
        }
    }
    edges.finish()
}

#[derive(Default)]
struct Edges<'a> {
    kept: HashSet<(&'a PackageId, &'a PackageId, RelationshipKind)>,
    is_cut: bool,
}

impl<'a> Edges<'a> {
    fn add(&mut self, from: &'a PackageId, to: &'a PackageId, kind: RelationshipKind) {
        if from == to {
            return;
        }
        if self.kept.len() < RELATIONSHIPS_MAX {
            self.kept.insert((from, to, kind));
        } else {
            self.is_cut |= !self.kept.contains(&(from, to, kind));
        }
    }

    fn finish(self) -> (Vec<Relationship>, Option<Problem>) {
        let edge = |(from, to, kind): (&PackageId, &PackageId, _)| Relationship {
            from: from.clone(),
            to: to.clone(),
            kind,
        };
        let mut edges: Vec<Relationship> = self.kept.into_iter().map(edge).collect();
        edges.sort();
        let problem = self.is_cut.then(|| {
            let what = format!("only the first {RELATIONSHIPS_MAX} relationships are listed");
            Problem::info("relationships_cut", "", what)
        });
        (edges, problem)
    }
}

impl<'a> Index<'a> {
    fn of(files: &'a [PackageFile<'a>]) -> Self {
        let mut index = Self::default();
        for (at, file) in files.iter().enumerate() {
            let candidate = |row: u32| {
                let package = file.found.packages.get(row as usize)?;
                let candidate = Candidate {
                    id: file.id(row)?,
                    version: &package.version,
                    architecture: package.architecture.as_deref().unwrap_or(""),
                    file: at,
                };
                Some((package, candidate))
            };
            for row in 0..file.found.packages.len() as u32 {
                let Some((package, candidate)) = candidate(row) else { continue };
                add(&mut index.named, (package.kind, &package.name), candidate);
                if package.kind == PackageKind::Npm && is_manifest(&file.path) {
                    index.modules.insert(&file.path, candidate.id);
                }
            }
            for provided in &file.found.provides {
                let Some((package, candidate)) = candidate(provided.package) else { continue };
                add(&mut index.provided, (package.kind, &provided.name), candidate);
            }
        }
        index
    }

    /// Finds the owners of the files that packages depend on by path.
    fn add_owners(
        &mut self,
        files: &'a [PackageFile<'a>],
        lists: impl Iterator<Item = &'a OwnedFiles>,
    ) {
        let needs = files.iter().flat_map(|file| &file.found.needs);
        let names = needs.flat_map(|need| need.any_of.iter().map(|name| (need.kind, name)));
        let paths = names.filter_map(|(kind, name)| Some((kind, name.strip_prefix('/')?)));
        let wanted: HashSet<Name<'a>> = paths.collect();
        if wanted.is_empty() {
            return;
        }
        for list in lists {
            let named = self.named.get(&(list.kind, list.name.as_str())).into_iter().flatten();
            let same = |one: &&Candidate<'_>| {
                list.architecture.is_empty() || one.architecture == list.architecture
            };
            let Some(owner) = named.clone().find(same) else { continue };
            for path in &list.files {
                if let Some(name) = wanted.get(&(list.kind, path.as_str())) {
                    self.owners.entry(*name).or_insert(owner.id);
                }
            }
        }
    }

    /// Resolves a dependency to the first alternative that is present.
    fn meet(&self, files: &[PackageFile<'_>], at: usize, need: &Need) -> Vec<&'a PackageId> {
        let path = files[at].path.as_str();
        if need.kind == PackageKind::Npm && is_manifest(path) {
            return need
                .any_of
                .iter()
                .find_map(|name| self.module(path, name))
                .into_iter()
                .collect();
        }
        let from = files[at].found.packages.get(need.from as usize);
        let architecture = from.and_then(|from| from.architecture.as_deref()).unwrap_or("");
        for name in &need.any_of {
            let key = (need.kind, name.as_str());
            for known in [&self.named, &self.provided] {
                let candidates = known.get(&key).map(Vec::as_slice).unwrap_or_default();
                let met = nearest(files, at, candidates, &need.version, architecture);
                if !met.is_empty() {
                    return met;
                }
            }
            let path = name.strip_prefix('/').unwrap_or("");
            if let Some(owner) = self.owners.get(&(need.kind, path)) {
                return vec![*owner];
            }
        }
        Vec::new()
    }

    /// Resolves a bare name as Node does: in `node_modules` of the module's directory and of each
    /// ancestor. See the Node.js documentation, "Loading from node_modules folders".
    fn module(&self, manifest: &str, name: &str) -> Option<&'a PackageId> {
        let mut directory = split(manifest).0;
        loop {
            let parent_is_store = split(directory).1 == "node_modules";
            if !parent_is_store {
                let slash = if directory.is_empty() { "" } else { "/" };
                let place = [directory, slash, "node_modules/", name, "/package.json"].concat();
                if let Some(id) = self.modules.get(place.as_str()) {
                    return Some(*id);
                }
            }
            if directory.is_empty() {
                return None;
            }
            directory = split(directory).0;
        }
    }
}

fn add<'a>(
    known: &mut HashMap<Name<'a>, Vec<Candidate<'a>>>,
    name: Name<'a>,
    candidate: Candidate<'a>,
) {
    let namesakes = known.entry(name).or_default();
    let is_new = namesakes.iter().all(|one| (one.id, one.file) != (candidate.id, candidate.file));
    if namesakes.len() < NAMESAKES_MAX && is_new {
        namesakes.push(candidate);
    }
}

fn is_manifest(path: &str) -> bool {
    path.ends_with("/package.json") || path == "package.json"
}

/// Returns the candidates with this version (any, if empty) whose file is nearest to the dependent
/// file. Ties prefer the same architecture.
fn nearest<'a>(
    files: &[PackageFile<'_>],
    at: usize,
    candidates: &[Candidate<'a>],
    version: &str,
    architecture: &str,
) -> Vec<&'a PackageId> {
    let rank = |one: &Candidate<'_>| {
        let near = match one.file == at {
            true => usize::MAX,
            false => shared_directories(&files[at].path, &files[one.file].path),
        };
        (near, one.architecture == architecture)
    };
    let fitting = || candidates.iter().filter(|one| version.is_empty() || one.version == version);
    let Some(best) = fitting().map(rank).max() else { return Vec::new() };
    let mut met: Vec<&PackageId> =
        fitting().filter(|one| rank(one) == best).map(|one| one.id).collect();
    met.sort();
    met.dedup();
    met
}

/// Returns the number of leading directories that two paths share.
fn shared_directories(one: &str, other: &str) -> usize {
    let (one, other) = (split(one).0, split(other).0);
    one.split('/').zip(other.split('/')).take_while(|(a, b)| a == b).count()
}

#[cfg(test)]
mod tests;
