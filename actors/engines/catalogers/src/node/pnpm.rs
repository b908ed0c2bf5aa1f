//! pnpm's `pnpm-lock.yaml`, lockfile versions 5 to 9 and 13.
//!
//! Source: pnpm/spec, lockfile/5.2.md, 6.0.md and 9.0.md. `packages` is keyed by `/name/1.0.0_peer`
//! (5), `/name@1.0.0(peer@2)` (6) or `name@1.0.0` (9). Since version 9, dependency edges are in
//! `snapshots`. Packages from repositories, archives and directories are keyed by their source, and
//! have their version in the entry. Up to version 6, each package has a `dev` flag. Direct
//! dependencies are in `importers`, or at the top level of older single-project files. Version 13 calls
//! them `projects`, and has the edges in `packages` again.

use super::names::{Source, is_local_directory, is_own_lock, is_version, listed, split};
use crate::development;
use crate::listing::limits::{LOCK_BYTES_MAX, NEEDS_MAX};
use crate::listing::{self, Listing, json};
use crate::workspace::PATTERNS_MAX;
use crate::yaml::{self, Yaml};
use crate::{CatalogResult, Cataloger, CatalogerInput, Reads, Want};
use kedge_artifact::package::PackageKind;
use kedge_artifact::provenance::Provenance;
use std::borrow::Cow;
use std::collections::HashMap;

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "pnpm-lock",
    about: "Node modules locked by pnpm: pnpm-lock.yaml",
    reads: Reads::Declared,
    version: 7,
    endings: &["pnpm-lock.yaml"],
    wants,
    catalog,
};

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    match is_own_lock(path, &["pnpm-lock.yaml"]) {
        true => Want::Whole { bytes_max: LOCK_BYTES_MAX },
        false => Want::No,
    }
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let content = json::text(file.bytes);
    // The lock for pnpm's own configuration may come first, as a separate YAML document.
    let documents = match yaml::documents(&content) {
        Ok(documents) => documents,
        Err(what) => return listing::malformed(file.path, "pnpm_lock_malformed", what),
    };
    if !documents.iter().any(|document| document.get("lockfileVersion").is_some()) {
        return listing::malformed(
            file.path,
            "pnpm_lock_malformed",
            "missing 'lockfileVersion' key",
        );
    }
    let mut lock = Listing::of(file.path);
    let mut has_flags = false;
    for (place, document) in documents.iter().enumerate() {
        if place + 1 < documents.len() && is_of_pnpm(document) {
            continue;
        }
        let version = document.field("lockfileVersion").unwrap_or_default();
        lock.check_format("pnpm_lock_malformed", version, &["5", "6", "7", "8", "9", "13"]);

        let major = version.split('.').next().and_then(|text| text.parse::<u32>().ok());
        let slashed = major.unwrap_or(9) < 6;
        Reader { lock: &mut lock, slashed, keys: HashMap::new() }.read(document);

        let packages = document.get("packages").map(Yaml::entries).unwrap_or_default();
        has_flags |= packages.iter().any(|(_, entry)| entry.get("dev").is_some());
    }

    let found = lock.finish();
    let mut found = if has_flags { found } else { development::mark_by_roots(found) };
    let members = documents
        .iter()
        .flat_map(importers)
        .map(|(directory, _)| directory.to_string())
        .filter(|it| it != ".");
    for member in members.take(PATTERNS_MAX) {
        found.purpose.get_or_insert_default().workspaces.push(member);
    }

    let overrides = documents.iter().filter_map(|it| it.get("overrides")).flat_map(Yaml::entries);
    for (selector, _) in overrides {
        let resolution = &mut found.purpose.get_or_insert_default().resolution;
        resolution.overridden.push(super::overridden_name(selector));
    }
    found
}

fn importers<'d, 'a>(document: &'d Yaml<'a>) -> &'d [(Cow<'a, str>, Yaml<'a>)] {
    let projects = document.get("importers").or_else(|| document.get("projects"));
    projects.map(Yaml::entries).unwrap_or_default()
}

/// pnpm 11 and later prepend a document that locks pnpm itself for every platform.
fn is_of_pnpm(document: &Yaml<'_>) -> bool {
    importers(document)
        .iter()
        .any(|(_, importer)| importer.get("packageManagerDependencies").is_some())
}

struct Reader<'l, 'a> {
    lock: &'l mut Listing,
    /// Keys of version 5: a slash between name and version.
    slashed: bool,
    keys: HashMap<&'a str, u32>,
}

impl<'a> Reader<'_, 'a> {
    fn read(mut self, document: &'a Yaml<'a>) {
        let packages = document.get("packages").map(Yaml::entries).unwrap_or_default();
        for (key, entry) in packages {
            if let Some(index) = self.package(key, entry) {
                self.keys.insert(key, index);
            }
        }
        let snapshots = document.get("snapshots").map(Yaml::entries).unwrap_or_default();
        for (key, _) in snapshots {
            if let Some(index) = self.keys.get(without_peers(key)).copied() {
                self.keys.insert(key, index);
            }
        }
        self.projects(document);
        let mut left = NEEDS_MAX;
        for (key, entry) in packages.iter().chain(snapshots) {
            let Some(from) = self.keys.get(key.as_ref()).copied() else { continue };
            for list in ["dependencies", "optionalDependencies"] {
                for (name, wanted) in entry.get(list).map(Yaml::entries).unwrap_or_default() {
                    if left == 0 {
                        return self.lock.lacks_edges();
                    }
                    left -= 1;
                    if let Some(to) = self.find(name, wanted.text().unwrap_or_default()) {
                        self.lock.need(from, to);
                    }
                }
            }
        }
    }

    /// Collects the direct dependencies of the lock file's projects.
    fn projects(&mut self, document: &'a Yaml<'a>) {
        let members =
            importers(document).iter().map(|(member, project)| (member.as_ref(), project));
        for (member, project) in members.chain([("", document)]) {
            let lists = [
                ("dependencies", false),
                ("optionalDependencies", false),
                ("devDependencies", true),
            ];
            for (list, development) in lists {
                for (name, locked) in project.get(list).map(Yaml::entries).unwrap_or_default() {
                    let version = locked.field("version").or_else(|| locked.text());
                    if let Some(index) = self.find(name, version.unwrap_or_default()) {
                        let range = locked.field("specifier").unwrap_or_default();
                        self.lock.root(member, index, range, development);
                    }
                }
            }
        }
    }

    fn package(&mut self, key: &'a str, entry: &Yaml<'_>) -> Option<u32> {
        let (name, version) = match self.slashed {
            true => slashed_key(key),
            false => split(without_peers(key).trim_start_matches('/')).unwrap_or_default(),
        };
        // If the key is a URL, the entry has the name and version.
        let name = entry.field("name").unwrap_or(name);
        let version = match is_version(version) {
            true => version,
            false => entry.field("version").unwrap_or_default(),
        };
        if version.is_empty() {
            let reference = split(without_peers(key)).map_or(key, |(_, reference)| reference);
            if !is_local_directory(reference) {
                self.lock.without_version(PackageKind::Npm, key);
            }
            return None;
        }
        let Some(mut package) = listed(name, version, &source(entry)) else {
            self.lock.degraded(
                "pnpm_lock_entry_malformed",
                format_args!("invalid name or version for package {key:?}"),
            );
            return None;
        };
        package.development = entry.field("dev") == Some("true");

        let index = self.lock.add(package)?;
        self.lock.integrity(
            index,
            entry.get("resolution").and_then(|it| it.field("integrity")).unwrap_or_default(),
        );
        Some(index)
    }

    /// Resolves a dependency. `wanted` is a version with its peers, or a package key.
    fn find(&self, name: &str, wanted: &str) -> Option<u32> {
        let forms =
            [format!("{name}@{wanted}"), format!("/{name}@{wanted}"), format!("/{name}/{wanted}")];
        let mut keys = forms.iter().map(String::as_str).chain([wanted]);
        keys.find_map(|key| self.keys.get(key).copied())
    }
}

fn source(entry: &Yaml<'_>) -> Source {
    let Some(resolution) = entry.get("resolution") else { return Source::default() };
    match (resolution.field("repo"), resolution.field("commit"), resolution.field("tarball")) {
        (Some(url), Some(commit), _) => Source::git(url, commit),
        (_, _, Some(url)) => Source::resolved(url),
        _ if resolution.get("directory").is_some() => Source::own(Provenance::Source),
        _ => Source::default(),
    }
}

/// Strips the peers from `name@1.0.0(peer@2.0.0)`.
fn without_peers(key: &str) -> &str {
    key.split('(').next().unwrap_or(key)
}

/// Name and version of `/name/1.0.0`, `/@scope/name/1.0.0_peer@2.0.0`, `registry.host/name/1.0.0`.
fn slashed_key(key: &str) -> (&str, &str) {
    let path = match key.strip_prefix('/') {
        Some(path) => path,
        None => key.split_once('/').map_or("", |(_, path)| path),
    };
    let scope = match path.starts_with('@') {
        true => path.find('/').map_or(0, |at| at + 1),
        false => 0,
    };
    let Some(end) = path[scope..].find('/').map(|at| scope + at) else { return (path, "") };
    let version = path[end + 1..].split(['/', '_', '(']).next().unwrap_or_default();
    (&path[..end], version)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::listing::testing::{codes, edges, purls, survives};

    fn read(bytes: &[u8]) -> CatalogResult {
        let path = "app/pnpm-lock.yaml";
        assert_ne!(wants(path, 0o644, bytes.len() as u64), Want::No);
        catalog(CatalogerInput { path, bytes })
    }

    const PURLS: [&str; 5] = [
        "pkg:npm/%40babel/core@7.1.0",
        "pkg:npm/debug@4.3.4",
        "pkg:npm/ms@2.1.2",
        "pkg:npm/supports-color@8.1.1",
        "pkg:npm/forked@0.2.0?download_url=https:%2F%2Fcodeload.example.org%2Fforked%2Ftar.gz%2Fabc",
    ];

    const EDGES: [&str; 4] = [
        "@babel/core 7.1.0 -> debug 4.3.4",
        "@babel/core 7.1.0 -> ms 2.1.2",
        "debug 4.3.4 -> ms 2.1.2",
        "debug 4.3.4 -> supports-color 8.1.1",
    ];

    #[test]
    fn versions_5_6_and_9() {
        let files: [&[u8]; 3] = [
            include_bytes!("../../testdata/pnpm-lock/v5.yaml"),
            include_bytes!("../../testdata/pnpm-lock/v6.yaml"),
            include_bytes!("../../testdata/pnpm-lock/v9.yaml"),
        ];
        for bytes in files {
            let found = read(bytes);
            assert_eq!(found.problems, []);
            assert_eq!(purls(&found), PURLS);
            assert_eq!(edges(&found), EDGES);
            survives(bytes, read);
        }
    }

    #[test]
    fn the_lock_of_pnpm_itself_is_left_out() {
        let own = "lockfileVersion: '9.0'\nimporters:\n  .:\n    packageManagerDependencies:\n      \
                   pnpm: {version: 12.0.0}\npackages:\n  pnpm@12.0.0: {}\n";
        let project = "lockfileVersion: '9.0'\npackages:\n  a@1.0.0: {}\n";
        let found = read(format!("---\n{own}---\n{project}").as_bytes());
        assert_eq!(purls(&found), ["pkg:npm/a@1.0.0"]);
    }

    #[test]
    fn version_13_has_projects() {
        let text = r#"{"lockfileVersion": "13.0",
            "projects": {".": {"dependencies": {"a": "1.0.0",}, "devDependencies": {"c": "1.0.0",},},},
            "packages": {"a@1.0.0": {"dependencies": {"b": "1.0.0",},}, "b@1.0.0": {}, "c@1.0.0": {},},
        }"#;
        let found = read(text.as_bytes());

        assert_eq!(found.problems, []);
        let development: Vec<_> = found.packages.iter().map(|it| it.development).collect();
        assert_eq!(development, [false, false, true]);

        let unknown = read(text.replace("13.0", "14.0").as_bytes());
        assert!(unknown.problems[0].is_gap());
    }

    #[test]
    fn keys_of_version_5() {
        assert_eq!(slashed_key("/a/1.0.0"), ("a", "1.0.0"));
        assert_eq!(slashed_key("/@s/a/1.0.0_x@1+y@2"), ("@s/a", "1.0.0"));
        assert_eq!(slashed_key("registry.npmjs.org/a/1.0.0/x@1"), ("a", "1.0.0"));
        for key in ["", "/", "a", "/@", "/@a", "/@a/", "/a/"] {
            assert_eq!(slashed_key(key).1, "", "{key}");
        }
    }

    #[test]
    fn bad_files() {
        for text in ["", "a: 1", "lockfileVersion: [", "- a", "lockfileVersion: *a"] {
            assert_eq!(codes(&read(text.as_bytes())), ["pnpm_lock_malformed"], "{text}");
        }
        let text = "lockfileVersion: '9.0'\npackages:\n  a@1.0.0: 5\n  '@@1.0.0': {}\n  b: {}\n\
                    \x20 c@file:../c: {name: c}\nsnapshots: 7\n";
        let found = read(text.as_bytes());
        assert_eq!(purls(&found), ["pkg:npm/a@1.0.0"]);
        assert_eq!(codes(&found), ["pnpm_lock_entry_malformed", "version_not_exact"]);
    }
}
