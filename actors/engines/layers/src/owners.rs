//! Determines file ownership from package managers' file lists and from Nix store directories.

use crate::databases::Databases;
use crate::links::split;
use crate::merged::{Key, Sighting};
use crate::relations::PackageFile;
use crate::stack::Stack;
use kedge_artifact::package::{Package, PackageDetails, PackageId, PackageKind};
use kedge_catalogers::binary::set_go_release;
use kedge_catalogers::limits::PATH_BYTES_MAX;
use kedge_catalogers::nix;
use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap, HashSet};

/// Maps each file in `evidence` to the package in `managed` that owns it.
pub(crate) fn owners(
    stack: &Stack<'_>,
    managed: &BTreeMap<Key, Package>,
    files: &[PackageFile<'_>],
    evidence: &HashSet<&str>,
    databases: &Databases,
    going_on: &dyn Fn() -> bool,
) -> HashMap<String, PackageId> {
    if evidence.is_empty() {
        return HashMap::new();
    }
    let mut owners = of_store(managed, evidence);
    let mut evidence = Evidence::of(stack, evidence);
    let ids = Ids::of(managed, files);
    for visible in stack.visible() {
        let Some(facts) = stack.facts(visible.place) else { continue };
        if !facts.found.owned.is_empty() && !going_on() {
            break;
        }
        for owned in &facts.found.owned {
            if !databases.lists(owned.kind, &visible.path) {
                continue;
            }
            let name = (owned.kind, owned.name.as_str(), owned.architecture.as_str());
            let Some(id) = ids.find(&visible.path, name) else { continue };
            for file in &owned.files {
                if let Some(path) = evidence.find(file) {
                    owners.entry(path).or_insert_with(|| id.clone());
                }
            }
        }
    }
    owners
}

/// Returns the owner of a sighting. `listed` is the package whose file list has the file.
pub(crate) fn owner_of(
    managed: &BTreeMap<Key, Package>,
    sighting: &Sighting,
    listed: Option<&PackageId>,
) -> Option<PackageId> {
    let program = &sighting.package;
    if program.kind != PackageKind::Binary {
        return listed.cloned();
    }

    let Some(listed) = listed else {
        // Bitnami's components have no file list. Each has a directory, or a program of its name.
        let (directory, _) = sighting.path.strip_prefix("opt/bitnami/")?.split_once('/')?;
        let names = [program.name.as_str(), directory].into_iter();
        let mut components = names.flat_map(|name| named(managed, PackageKind::Bitnami, name));
        return components.next().map(|component| component.id.clone());
    };

    // Conda splits one installation into several packages, such as `python` and `libpython`.
    let main =
        named(managed, PackageKind::Conda, &program.name).find(|it| it.version == program.version);
    let is_part = || managed.values().any(|it| it.kind == PackageKind::Conda && it.id == *listed);
    Some(main.filter(|_| is_part()).map_or(listed, |main| &main.id).clone())
}

/// Gives a Go program the version of the Conda package that is named after it. Conda builds from source
/// archives, which record no version.
pub(crate) fn inherit_release(
    managed: &BTreeMap<Key, Package>,
    Sighting { package: module, path, .. }: &mut Sighting,
    owner: Option<&PackageId>,
) {
    if !matches!(module.details, PackageDetails::Go { main: true, .. }) {
        return;
    }

    let is_owner = |it: &&Package| it.kind == PackageKind::Conda && Some(&it.id) == owner;
    let Some(owner) = managed.values().find(is_owner) else { return };

    let is_in_path = |word| module.name.split(['/', '.', '-', '_']).any(|part| part == word);
    let mut words = owner.name.split(['-', '_']).filter(|word| !["go", "cli"].contains(word));
    if words.any(is_in_path) || crate::links::split(path).1 == owner.name {
        set_go_release(module, &owner.version);
    }
}

fn named<'a>(
    managed: &'a BTreeMap<Key, Package>,
    kind: PackageKind,
    name: &'a str,
) -> impl Iterator<Item = &'a Package> {
    let first = (kind, name.to_owned(), String::new(), String::new(), String::new());
    let packages = managed.range(first..).map(|(_, package)| package);
    packages.take_while(move |package| package.kind == kind && package.name == name)
}

/// Kind, name and architecture of an owner.
type Name<'a> = (PackageKind, &'a str, &'a str);

struct Ids<'a> {
    /// Packages with their own metadata file, by its path. Conda can have a different version in
    /// each environment.
    alone: HashMap<&'a str, &'a PackageId>,
    named: HashMap<Name<'a>, &'a PackageId>,
}

impl<'a> Ids<'a> {
    fn of(managed: &'a BTreeMap<Key, Package>, files: &'a [PackageFile<'a>]) -> Self {
        let mut named: HashMap<Name<'a>, &PackageId> = HashMap::new();
        for package in managed.values() {
            let arch = package.architecture.as_deref().unwrap_or("");
            named.insert((package.kind, &package.name, arch), &package.id);
            named.entry((package.kind, &package.name, "")).or_insert(&package.id);
        }
        let alone = files.iter().filter(|file| !file.found.owned.is_empty());
        let alone = alone.filter_map(|file| match &file.ids[..] {
            [Some(id)] => Some((file.path.as_str(), id)),
            _ => None,
        });
        Self { alone: alone.collect(), named }
    }

    fn find(&self, path: &str, name: Name<'_>) -> Option<&'a PackageId> {
        self.alone.get(path).or_else(|| self.named.get(&name)).copied()
    }
}

/// Returns the owners of files in a Nix store.
fn of_store(
    managed: &BTreeMap<Key, Package>,
    evidence: &HashSet<&str>,
) -> HashMap<String, PackageId> {
    let nix = managed.values().filter(|package| package.kind == PackageKind::Nix);
    let ids: HashMap<_, _> =
        nix.map(|package| ((&package.name, &package.version), &package.id)).collect();
    let mut owners = HashMap::new();
    for path in evidence.iter().filter(|_| !ids.is_empty()) {
        let package = nix::directory_of(path).and_then(nix::of_directory);
        let id = package.and_then(|package| ids.get(&(&package.name, &package.version)).copied());
        owners.extend(id.map(|id| ((*path).to_owned(), id.clone())));
    }
    owners
}

/// Looks up evidence files by the paths that package managers list.
struct Evidence<'a> {
    stack: &'a Stack<'a>,
    files: &'a HashSet<&'a str>,
    /// The directories that contain evidence files.
    directories: HashSet<&'a str>,
    /// The most recent directory. File lists are grouped by directory, and most directories contain
    /// no evidence.
    last: Directory,
}

/// A directory as it appears in a file list.
#[derive(Default)]
struct Directory {
    name: Option<String>,
    holds_evidence: bool,
    /// The resolved path, if links redirect the directory to one that contains evidence.
    elsewhere: Option<String>,
}

impl<'a> Evidence<'a> {
    fn of(stack: &'a Stack<'a>, files: &'a HashSet<&'a str>) -> Self {
        let directories = files.iter().map(|file| split(file).0).collect();
        Self { stack, files, directories, last: Directory::default() }
    }

    /// Returns the evidence path for a listed file. Lists have the packaged path (`/lib/x`), but a
    /// link may redirect it in the image (`/usr/lib/x`).
    fn find(&mut self, file: &str) -> Option<String> {
        let file = file.trim_start_matches('/');
        if file.len() > PATH_BYTES_MAX {
            return None;
        }
        let (directory, name) = split(file);
        if self.last.name.as_deref() != Some(directory) {
            self.last = self.look_at(file, directory);
        }
        if self.last.holds_evidence && self.files.contains(file) {
            return Some(file.to_owned());
        }
        let elsewhere = self.last.elsewhere.as_ref()?;
        let path =
            if elsewhere.is_empty() { name.to_owned() } else { format!("{elsewhere}/{name}") };
        self.files.contains(path.as_str()).then_some(path)
    }

    /// Resolves the directory that contains `file`.
    fn look_at(&self, file: &str, directory: &str) -> Directory {
        let elsewhere = match self.stack.resolve_parent(file) {
            Some(Cow::Owned(path)) => Some(split(&path).0.to_owned()),
            Some(Cow::Borrowed(_)) | None => None,
        };
        Directory {
            name: Some(directory.to_owned()),
            holds_evidence: self.directories.contains(directory),
            elsewhere: elsewhere.filter(|path| self.directories.contains(path.as_str())),
        }
    }
}
