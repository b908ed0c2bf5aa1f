//! Maven's `pom.xml`: the project and its direct and indirect dependencies. Dependencies are
//! resolved from the other projects in the tree and from the local Maven repository. Nothing is
//! downloaded. If the runtime dependencies of a project remain incomplete, the project has a
//! partial [`Declaration`], and the squash reports it.
//!
//! `file` parses one POM, `model` computes the effective POM from its parents and imported BOMs
//! (lists of managed versions), and `graph` resolves the dependencies.
//!
//! Dependencies with the scope `test` are development dependencies. Dependencies with the scope
//! `provided` are runtime dependencies, because the server supplies them at runtime.
//!
//! Format: maven.apache.org, "POM Reference" and "Introduction to the Dependency Mechanism".

mod file;
mod fingerprint;
mod graph;
mod model;
mod profiles;
pub mod settings;
#[cfg(test)]
mod tests;

use self::file::Pom;
use self::graph::Graph;
use self::model::{Lineage, Resolver, StoredPoms};
use self::profiles::Invocation;
use super::licensing::PomLicenses;
use super::listed;
use super::metadata::Coordinates;
use crate::declaration::Declaration;
use crate::listing::{self, Listing, json, limits::TEXT_BYTES_MAX, xml};
use crate::places::{file_name, joined};
use crate::text;
use crate::{CatalogResult, Cataloger, CatalogerInput, Reads, Want};
use kedge_artifact::java::managed_versions;
use kedge_artifact::package::{Package, PackageKind};
use kedge_artifact::problem::Problem;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::rc::Rc;

/// The organizations and developers of a POM that are searched for a name.
const CREDITS_MAX: usize = 16;

pub const CATALOGER: Cataloger = Cataloger {
    name: "maven-pom",
    about: "Java libraries that a Maven project depends on: pom.xml",
    reads: Reads::Declared,
    version: 8,
    endings: &["pom.xml"],
    wants,
    catalog,
};

/// Code of the remark that names a missing POM.
pub const POM_NOT_FOUND: &str = "maven_pom_not_found";

/// The options with which Maven starts in a directory and below it.
const OPTIONS_FILE: &str = ".mvn/maven.config";

/// Read access to a local Maven repository. Paths are relative to its root.
pub trait LocalRepository {
    /// Returns the content of a file, or `None` if it is missing or unreadable.
    fn read(&self, path: &str) -> Option<Vec<u8>>;

    /// Returns the names in a directory, in any order.
    fn list(&self, directory: &str) -> Vec<String>;
}

/// Returns `localRepository` of a `settings.xml`, as written.
#[must_use]
pub fn configured_repository(settings: &[u8]) -> Option<String> {
    xml::lenient_document(settings).ok()?.text_of("localRepository").map(str::to_owned)
}

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    // A POM under META-INF belongs to an unpacked archive, whose dependencies may not be present.
    match file_name(path) == "pom.xml" && !path.contains("META-INF/maven/") {
        true => Want::Whole { bytes_max: TEXT_BYTES_MAX },
        false => Want::No,
    }
}

/// Returns the coordinates in a `pom.xml`, or `None` if any of them depends on another file.
pub(super) fn coordinates(bytes: &[u8]) -> Option<Coordinates> {
    Lineage::alone(Rc::new(Pom::parse(bytes).ok()?)).coordinates()
}

/// Returns the project and the dependencies whose versions a `pom.xml` itself states.
pub(super) fn declared(bytes: &[u8]) -> Vec<Package> {
    let Ok(pom) = Pom::parse(bytes).map(Rc::new) else { return Vec::new() };
    let mut resolver = Resolver::new(&[("pom.xml", Rc::clone(&pom))], None);
    project("pom.xml", pom, &mut resolver, &mut HashSet::new()).packages
}

/// The licenses that a `pom.xml` itself lists.
pub(super) fn licenses(bytes: &[u8]) -> PomLicenses {
    const END: &[u8] = b"</licenses>";
    let Some(at) = memchr::memmem::find(bytes, END) else { return PomLicenses::of_header(bytes) };
    // Parse only up to the end of the license list, because this code runs for most archives and
    // the list is near the top. The shortened document is well-formed only if the list belongs to
    // the project. A list in a plugin or a comment makes it malformed.
    let head = [&bytes[..at], END, b"</project>"].concat();
    let root = xml::lenient_document(&head).or_else(|_| xml::lenient_document(bytes));
    root.map(|root| file::licenses(&root)).unwrap_or_default()
}

/// The organization that a `pom.xml` itself names, or else its first developer. Only those elements are parsed.
pub(super) fn producer(bytes: &[u8]) -> Option<String> {
    let elements = |name: &str| {
        let end_tag = format!("</{name}>");
        let start_tag = format!("<{name}>");

        let element = |start: usize| {
            let length = memchr::memmem::find(&bytes[start..], end_tag.as_bytes())? + end_tag.len();
            xml::lenient_document(&bytes[start..start + length]).ok()
        };
        let starts = memchr::memmem::find_iter(bytes, &start_tag).take(CREDITS_MAX);
        starts.filter_map(element).collect::<Vec<_>>()
    };

    // A developer's own `organization` is plain text, so it has no `name`.
    ["organization", "developer"].into_iter().flat_map(elements).find_map(|element| {
        element.text_of("name").filter(|name| !name.contains("${")).map(crate::text::cut)
    })
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    catalog_all(&[file], None).pop().unwrap_or_default()
}

pub(crate) fn includes(file: CatalogerInput<'_>) -> Vec<String> {
    joined(file.path, OPTIONS_FILE).into_iter().collect()
}

/// Reads all project files of a tree, which inherit from and depend on each other.
pub fn catalog_all(
    files: &[CatalogerInput<'_>],
    repository: Option<&dyn LocalRepository>,
) -> Vec<CatalogResult> {
    let poms = parse_all(files, false);
    let mut stored = StoredPoms::new();
    let mut found = catalog_build(&poms, repository, &mut stored);

    let may_differ = files.iter().any(|file| profiles::depends_on_machine(file.bytes));
    if let Some(others) =
        may_differ.then(|| parse_all(files, true)).filter(|others| *others != poms)
    {
        for (result, other) in found.iter_mut().zip(catalog_build(&others, repository, &mut stored))
        {
            add_other_build(result, other);
        }
    }
    found
}

/// Adds the packages that the project ships on some machines, and the gap if they are incomplete.
fn add_other_build(found: &mut CatalogResult, other: CatalogResult) {
    let both = found.fingerprint.take().zip(other.fingerprint);
    found.fingerprint = both.map(|(own, other)| Box::new(own.joined(*other)));

    let is_partial = |declaration: &Option<Box<Declaration>>| {
        declaration.as_ref().is_some_and(|it| it.is_partial)
    };
    if is_partial(&other.declaration) && !is_partial(&found.declaration) {
        found.problems.extend(other.problems.into_iter().filter(|it| it.code == POM_NOT_FOUND));
        found.declaration = other.declaration;
    }

    let indexes: HashMap<String, usize> =
        found.packages.iter().map(|it| it.purl.clone()).zip(0..).collect();
    for package in other.packages.into_iter().filter(|package| !package.development) {
        match indexes.get(&package.purl) {
            Some(index) => found.packages[*index].development = false,
            None => found.packages.push(package),
        }
    }
}

/// A file's path, and its content or the reason why it is no POM.
type ParsedFile<'a> = (&'a str, Result<Rc<Pom>, String>);

fn parse_all<'a>(files: &[CatalogerInput<'a>], has_any_machine: bool) -> Vec<ParsedFile<'a>> {
    let invocation = |file: &CatalogerInput<'_>| Invocation::of_options(&json::text(file.bytes));
    let options = files
        .iter()
        .filter_map(|file| Some((file.path.strip_suffix(OPTIONS_FILE)?, invocation(file))));
    let options: Vec<(&str, Invocation)> = options.collect();

    let parse = |file: &CatalogerInput<'_>| {
        let nearest = options
            .iter()
            .filter(|(at, _)| file.path.starts_with(at))
            .max_by_key(|(at, _)| at.len());
        let mut invocation = nearest.map(|(_, it)| it.clone()).unwrap_or_default();
        invocation.has_any_machine = has_any_machine;
        Pom::parse_for(file.bytes, &invocation).map(Rc::new)
    };
    files.iter().map(|file| (file.path, parse(file))).collect()
}

fn catalog_build(
    poms: &[ParsedFile<'_>],
    repository: Option<&dyn LocalRepository>,
    stored: &mut StoredPoms,
) -> Vec<CatalogResult> {
    let readable: Vec<_> =
        poms.iter().filter_map(|(path, pom)| Some((*path, pom.clone().ok()?))).collect();
    let mut resolver = Resolver::new(&readable, repository);
    resolver.stored.extend(stored.drain());
    let mut managed = HashSet::new();

    // A fingerprint must not depend on what the repository has.
    let mut tree_resolver = Resolver::new(&readable, None);
    let found = poms.iter().cloned().map(|(path, pom)| match pom {
        Ok(pom) => CatalogResult {
            fingerprint: fingerprint::of(path, Rc::clone(&pom), &mut tree_resolver),
            ..project(path, pom, &mut resolver, &mut managed)
        },
        Err(_) if path.ends_with(OPTIONS_FILE) => CatalogResult::default(),
        Err(what) => listing::malformed(path, "maven_pom_malformed", what),
    });
    let found = found.collect();

    *stored = resolver.stored;
    found
}

/// Returns true for a project that the Maven Invoker builds to test a plugin.
fn is_test_project(path: &str) -> bool {
    ["src/it/", "target/it/"].iter().any(|folder| {
        path.match_indices(folder).any(|(at, _)| at == 0 || path[..at].ends_with('/'))
    })
}

/// Returns the remarks about managed versions. `reported` keeps the modules of a tree from repeating
/// them.
fn managed_remarks(path: &str, graph: &Graph, reported: &mut HashSet<String>) -> Vec<Problem> {
    let mut by_manager: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (manager, package) in graph.externally_managed() {
        if reported.insert(package.clone()) {
            by_manager.entry(manager).or_default().push(package);
        }
    }

    let place = format!("/{path}");
    by_manager
        .iter()
        .map(|(manager, packages)| managed_versions(&place, manager, packages))
        .collect()
}

fn project(
    path: &str,
    pom: Rc<Pom>,
    resolver: &mut Resolver<'_>,
    managed: &mut HashSet<String>,
) -> CatalogResult {
    let lineage = resolver.lineage(Some(path), pom);
    let graph = Graph::of(&lineage, resolver);
    let mut lock = Listing::of(path);
    let own = lineage.coordinates().and_then(|own| {
        let mut package = listed(&own.group, &own.artifact, &own.version)?;
        own.licenses.add_to(&mut package, "");
        lock.add(Package { development: is_test_project(path), ..package })
    });
    let mut indexes = Vec::with_capacity(graph.nodes.len());
    for node in &graph.nodes {
        let (group, artifact) = (&node.dependency.group, &node.dependency.artifact);
        let name = format!("{group}:{artifact}");
        let development = node.is_development || is_test_project(path);
        let Some(version) = &node.version else {
            lock.without_version_of(PackageKind::Java, &name, development);
            indexes.push(None);
            continue;
        };
        let mut package = listed(group, artifact, version);
        if let Some((package, library)) = package.as_mut().zip(node.library.as_ref()) {
            library.licenses.add_to(package, "");
        }
        if package.is_none() {
            lock.degraded(
                "maven_dependency_malformed",
                format_args!("invalid coordinates for dependency {name:?}"),
            );
        }
        indexes.push(package.and_then(|package| lock.add(Package { development, ..package })));
    }
    for (node, &index) in graph.nodes.iter().zip(&indexes) {
        let Some(index) = index else { continue };
        if node.parent.is_none() {
            lock.root("", index, "", node.is_development);
            own.into_iter().for_each(|own| lock.need(own, index));
        }
        node.children
            .iter()
            .filter_map(|child| indexes[*child])
            .for_each(|to| lock.need(index, to));
    }
    if graph.is_cut {
        lock.too_long(
            "too many Maven dependencies (limit: 1000000 entries or 20000000 resolution steps); \
             scan fewer modules at a time",
        );
    }
    let mut found = lock.finish();
    let declaration = match graph.is_incomplete() && !is_test_project(path) {
        true => Declaration::partial(),
        false => {
            let has_development = graph.nodes.iter().any(|node| !node.is_resolved);
            Declaration { has_development, ..Declaration::default() }
        }
    };
    if let Some(name) = graph.first_missing().filter(|_| resolver.has_repository()) {
        let what = format!(
            "the POM of {:?} or of its parent is missing or unreadable in the local Maven repository",
            text::cut(&name)
        );
        found.problems.push(Problem::info(POM_NOT_FOUND, format!("/{path}"), what));
    }
    found.problems.extend(managed_remarks(path, &graph, managed));
    found.declaration = declaration.into_field();
    found
}
