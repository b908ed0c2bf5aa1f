//! npm's lock files: `package-lock.json` and `npm-shrinkwrap.json`, versions 1 to 4.
//!
//! Format: docs.npmjs.com, "package-lock.json". Since version 2, `packages` has an entry for each
//! install path (`node_modules/a/node_modules/b`). In version 1, `dependencies` nests in the same
//! way. Dependencies are resolved as in Node: first in the module's own `node_modules`, then in
//! those of its parent directories.

use super::names::{Source, aliased, is_local_directory, is_own_lock, is_version, listed};
use crate::listing::limits::{LOCK_BYTES_MAX, NEEDS_MAX, ROWS_MAX};
use crate::listing::{self, Listing, json};
use crate::places::file_name;
use crate::{CatalogResult, Cataloger, CatalogerInput, Reads, Want};
use crate::{text, workspace};
use kedge_artifact::package::PackageKind;
use kedge_artifact::provenance::Provenance;
use serde::Deserialize;
use serde_json::value::RawValue;
use std::borrow::Cow;
use std::collections::HashMap;

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "npm-lock",
    about: "Node modules locked by npm: package-lock.json, npm-shrinkwrap.json",
    reads: Reads::Declared,
    version: 6,
    endings: &["package-lock.json", "npm-shrinkwrap.json"],
    wants,
    catalog,
};

/// Depth of nested `node_modules`, in all lock file versions. Real trees have up to ten levels.
const NESTING_MAX: usize = 32;

/// Maximum length of an install path. Real paths have 400 bytes at ten levels.
const PLACE_BYTES_MAX: usize = 1024;

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    match is_own_lock(path, &["package-lock.json", "npm-shrinkwrap.json"]) {
        true => Want::Whole { bytes_max: LOCK_BYTES_MAX },
        false => Want::No,
    }
}

#[derive(Deserialize)]
struct Document<'a> {
    #[serde(borrow)]
    name: Option<json::Text<'a>>,
    #[serde(borrow)]
    version: Option<json::Text<'a>>,
    #[serde(borrow)]
    packages: Option<json::Rows<'a>>,
    #[serde(borrow)]
    dependencies: Option<json::Rows<'a>>,
    #[serde(borrow, rename = "lockfileVersion")]
    format: Option<&'a RawValue>,
}

/// An entry of `packages` (since version 2) or `dependencies` (version 1).
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Entry<'a> {
    #[serde(borrow)]
    name: Option<json::Text<'a>>,
    #[serde(borrow)]
    version: Option<json::Text<'a>>,
    #[serde(borrow)]
    resolved: Option<&'a RawValue>,
    #[serde(default)]
    link: bool,
    /// True for a development-only package. If an optional dependency also needs the package, npm
    /// sets `devOptional` instead.
    #[serde(default)]
    dev: bool,
    #[serde(borrow)]
    integrity: Option<&'a RawValue>,
    #[serde(borrow)]
    license: Option<&'a RawValue>,
    #[serde(borrow)]
    dependencies: Option<&'a RawValue>,
    #[serde(borrow)]
    optional_dependencies: Option<&'a RawValue>,
    #[serde(borrow)]
    peer_dependencies: Option<&'a RawValue>,
    #[serde(borrow)]
    dev_dependencies: Option<&'a RawValue>,
    #[serde(borrow)]
    requires: Option<&'a RawValue>,
    #[serde(borrow)]
    workspaces: Option<&'a RawValue>,
}

/// The content of an install path.
enum Place<'a> {
    Package(u32),
    /// A link to another path.
    Link(Cow<'a, str>),
}

/// A package index, its install path and its three dependency maps.
type Dependent<'a> = (u32, Cow<'a, str>, [Option<&'a RawValue>; 3]);

struct Reader<'a> {
    lock: Listing,
    places: HashMap<Cow<'a, str>, Place<'a>>,
    /// Packages whose dependencies are not yet resolved, in file order.
    dependencies: Vec<Dependent<'a>>,
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let content = json::text(file.bytes);
    let document = match json::read::<Document<'_>>(&content) {
        Ok(document) => document,
        Err(what) => return listing::malformed(file.path, "npm_lock_malformed", what),
    };
    let mut lock = Listing::of(file.path);
    let format = document.format.map_or("", RawValue::get);
    lock.check_format("npm_lock_malformed", format, &["1", "2", "3", "4"]);

    let mut reader = Reader { lock, places: HashMap::new(), dependencies: Vec::new() };
    match (document.packages, document.dependencies) {
        (Some(packages), _) => reader.flat(packages, document.name.as_ref()),
        (None, nested) => {
            if let (Some(name), Some(version)) = (&document.name, &document.version) {
                reader.lock_root(&name.0, &version.0);
            }
            reader.nested(nested.unwrap_or_default(), "", 0);
        }
    }
    reader.connect();
    reader.lock.finish()
}

impl<'a> Reader<'a> {
    fn malformed(&mut self, place: &str) {
        self.lock.degraded(
            "npm_lock_entry_malformed",
            format_args!("invalid lock file entry {place:?}"),
        );
    }

    /// Versions 2 and 3.
    fn flat(&mut self, packages: json::Rows<'a>, project: Option<&json::Text<'a>>) {
        let root = packages.0.iter().find(|(place, _)| place.is_empty());
        let root = root.and_then(|(_, raw)| json::member::<Entry<'a>>(raw));
        let workspaces = workspace::patterns(root.and_then(|root| root.workspaces));
        let mut members = Vec::new();
        for (place, raw) in packages.0 {
            let entry = json::member::<Entry<'a>>(raw);
            let Some(entry) = entry.filter(|_| place.len() <= PLACE_BYTES_MAX) else {
                self.malformed(&place);
                continue;
            };
            if entry.link {
                if let Some(target) = json::string(entry.resolved) {
                    self.places.insert(place, Place::Link(target));
                }
                continue;
            }

            let dependencies =
                [entry.dependencies, entry.optional_dependencies, entry.peer_dependencies];
            let is_member = place.is_empty()
                || !place.contains("node_modules/") && workspace::includes(&workspaces, &place);
            if is_member {
                members.push((place.clone(), dependencies, entry.dev_dependencies));
            }

            let tail = place.rsplit_once("node_modules/").map_or(file_name(&place), |(_, t)| t);
            let own = if place.is_empty() { project } else { None };
            let name = entry.name.as_ref().or(own).map_or(tail, |name| &name.0);
            let version = entry.version.as_ref().map(|version| version.0.as_ref());
            let Some(version) = version.filter(|version| !version.is_empty()) else {
                // Applications and workspaces need no version.
                let folder =
                    json::string(entry.resolved).is_some_and(|target| is_local_directory(&target));
                if place.contains("node_modules/") && !folder {
                    self.lock.without_version_of(PackageKind::Npm, name, entry.dev);
                }
                continue;
            };
            let provenance = if place.contains("node_modules/") {
                Provenance::Registry
            } else if !place.is_empty() && is_member {
                Provenance::Local
            } else {
                Provenance::Source
            };
            let index = self.package(name, version, &entry, provenance);
            self.put(index, place, dependencies);
        }

        for (place, runtime, development) in members {
            runtime.into_iter().for_each(|list| self.add_roots(&place, list, false));
            self.add_roots(&place, development, true);
        }
    }

    fn add_roots(&mut self, member: &str, list: Option<&RawValue>, development: bool) {
        for (name, range) in json::strings(list) {
            if let Some(index) = self.find(member, &name) {
                self.lock.root(member, index, &range, development);
            }
        }
    }

    /// Version 1: reads the modules nested under one path.
    fn nested(&mut self, rows: json::Rows<'a>, above: &str, depth: usize) {
        if depth == NESTING_MAX {
            return self.malformed(above);
        }
        for (name, raw) in rows.0 {
            let slash = if above.is_empty() { "" } else { "/" };
            let place = [above, slash, "node_modules/", &name].concat();
            let entry = json::member::<Entry<'a>>(raw);
            let Some(entry) = entry.filter(|_| place.len() <= PLACE_BYTES_MAX) else {
                self.malformed(&place);
                continue;
            };
            if self.dependencies.len() == ROWS_MAX {
                return self.lock.too_long("lock file has more than 1000000 entries");
            }
            let stated = entry.version.as_ref().map_or("", |version| &version.0);
            let (real, version) = aliased(stated).unwrap_or((&name, stated));
            // A repository URL has no version.
            match is_version(version) {
                true => {
                    let index = self.package(real, version, &entry, Provenance::Registry);
                    self.put(index, Cow::Owned(place.clone()), [entry.requires, None, None]);
                }
                false if is_local_directory(version) => {}
                false => self.lock.without_version_of(PackageKind::Npm, real, entry.dev),
            }
            let below = entry.dependencies.and_then(json::member::<json::Rows<'a>>);
            self.nested(below.unwrap_or_default(), &place, depth + 1);
        }
    }

    fn lock_root(&mut self, name: &str, version: &str) {
        if let Some(package) = listed(name, version, &Source::own(Provenance::Source)) {
            self.lock.add(package);
        }
    }

    fn package(
        &mut self,
        name: &str,
        version: &str,
        entry: &Entry<'a>,
        provenance: Provenance,
    ) -> Option<u32> {
        let source = json::string(entry.resolved).map(|url| Source::resolved(&url));
        let Some(mut package) = listed(name, version, &source.unwrap_or_default()) else {
            self.malformed(name);
            return None;
        };
        if let Some(license) = json::string(entry.license) {
            text::push_license(&mut package.licenses, &license);
        }
        provenance.record(&mut package.purl);
        package.development = entry.dev;

        let index = self.lock.add(package)?;
        self.lock.integrity(index, &json::string(entry.integrity).unwrap_or_default());
        Some(index)
    }

    fn put(
        &mut self,
        index: Option<u32>,
        place: Cow<'a, str>,
        dependencies: [Option<&'a RawValue>; 3],
    ) {
        let Some(index) = index else { return };
        self.places.insert(place.clone(), Place::Package(index));
        if dependencies.iter().any(Option::is_some) {
            self.dependencies.push((index, place, dependencies));
        }
    }

    fn connect(&mut self) {
        // Count failed lookups too, because they cost as much as successful ones.
        let mut left = NEEDS_MAX;
        for (from, place, dependencies) in std::mem::take(&mut self.dependencies) {
            for (name, range) in dependencies.into_iter().flat_map(json::strings) {
                if left == 0 {
                    return self.lock.lacks_edges();
                }
                left -= 1;
                if let Some(to) = self.find(&place, &name) {
                    self.lock.need_within(from, to, &range);
                }
            }
        }
    }

    /// Resolves `name` for the module at `place`.
    fn find(&self, place: &str, name: &str) -> Option<u32> {
        if name.len() > PLACE_BYTES_MAX {
            return None;
        }
        let mut folder = place;
        let mut candidate = String::with_capacity(place.len() + 14 + name.len());
        for _ in 0..NESTING_MAX {
            candidate.clear();
            candidate.push_str(folder);
            candidate.push_str(if folder.is_empty() { "node_modules/" } else { "/node_modules/" });
            candidate.push_str(name);
            match self.places.get(candidate.as_str()) {
                Some(Place::Package(index)) => return Some(*index),
                Some(Place::Link(target)) => {
                    return match self.places.get(target.as_ref())? {
                        Place::Package(index) => Some(*index),
                        Place::Link(_) => None,
                    };
                }
                None if folder.is_empty() => return None,
                None => folder = above(folder),
            }
        }
        None
    }
}

/// Returns the parent directory of a project directory, or the directory whose `node_modules`
/// contains a module.
fn above(folder: &str) -> &str {
    match folder.rfind("node_modules/") {
        Some(at) => folder[..at].trim_end_matches('/'),
        None => folder.rsplit_once('/').map_or("", |(above, _)| above),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::listing::testing::{codes, edges, purls, survives};

    fn read(bytes: &[u8]) -> CatalogResult {
        let path = "app/package-lock.json";
        assert_ne!(wants(path, 0o644, bytes.len() as u64), Want::No);
        catalog(CatalogerInput { path, bytes })
    }

    #[test]
    fn version_3() {
        let bytes = include_bytes!("../../testdata/npm-lock/v3.json");
        let found = read(bytes);
        assert_eq!(found.problems, []);
        assert_eq!(
            purls(&found),
            [
                "pkg:npm/shop@1.0.0?repository_url=source",
                "pkg:npm/%40acme/ui@2.1.0",
                "pkg:npm/ansi-regex@5.0.1",
                "pkg:npm/string-width@5.1.2",
                "pkg:npm/forked@0.2.0?vcs_url=git%2Bssh:%2F%2Fgithub.com%2Facme%2Fforked.git%40abc123",
                "pkg:npm/strip-ansi@7.1.0",
                "pkg:npm/ansi-regex@6.0.1",
                "pkg:npm/helper@0.0.1?repository_url=local",
            ]
        );
        assert_eq!(
            edges(&found),
            [
                "@acme/ui 2.1.0 -> helper 0.0.1",
                "@acme/ui 2.1.0 -> string-width 5.1.2",
                "helper 0.0.1 -> ansi-regex 5.0.1",
                "shop 1.0.0 -> @acme/ui 2.1.0",
                "shop 1.0.0 -> ansi-regex 5.0.1",
                "shop 1.0.0 -> forked 0.2.0",
                "string-width 5.1.2 -> strip-ansi 7.1.0",
                "strip-ansi 7.1.0 -> ansi-regex 6.0.1",
            ]
        );
        assert_eq!(found.packages[2].licenses, ["MIT"]);
        survives(bytes, read);
    }

    #[test]
    fn version_1() {
        let bytes = include_bytes!("../../testdata/npm-lock/v1.json");
        let found = read(bytes);
        assert_eq!(
            purls(&found),
            [
                "pkg:npm/legacy@0.9.0?repository_url=source",
                "pkg:npm/debug@2.6.9",
                "pkg:npm/ms@2.0.0",
                "pkg:npm/ms@2.1.3",
                "pkg:npm/lodash@4.17.21",
            ]
        );
        assert_eq!(edges(&found), ["debug 2.6.9 -> lodash 4.17.21", "debug 2.6.9 -> ms 2.0.0"]);
        assert_eq!(codes(&found), ["version_not_exact"]);
        survives(bytes, read);
    }

    #[test]
    fn wanted_files_and_bad_ones() {
        assert_ne!(wants("npm-shrinkwrap.json", 0, 1), Want::No);
        for path in ["node_modules/a/package-lock.json", "a/my-package-lock.json", "package.json"] {
            assert_eq!(wants(path, 0, 1), Want::No, "{path}");
        }
        for text in ["", "[]", "{\"packages\":5}", "{\"packages\":{\"a\":"] {
            assert_eq!(codes(&read(text.as_bytes())), ["npm_lock_malformed"], "{text}");
        }
        let long = "x".repeat(PLACE_BYTES_MAX + 1);
        let text = format!(
            r#"{{"packages":{{"node_modules/a":5,"node_modules/../x":{{"version":"1"}},
            "node_modules/b":{{"version":"1 2"}},"{long}":{{}},
            "node_modules/c":{{"version":"1","dependencies":[],"license":{{}}}}}}}}"#
        );
        let found = read(text.as_bytes());
        assert_eq!(codes(&found), ["npm_lock_entry_malformed"; 4]);
        assert_eq!(purls(&found), ["pkg:npm/c@1"]);
        let mut deep = "{}".to_owned();
        for _ in 0..100 {
            deep = format!(r#"{{"a":{{"version":"1","dependencies":{deep}}}}}"#);
        }
        let found = read(format!(r#"{{"dependencies":{deep}}}"#).as_bytes());
        assert_eq!(codes(&found), ["npm_lock_entry_malformed"]);
    }
}
