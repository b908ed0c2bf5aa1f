//! Bun's text lock file `bun.lock`: JSON with comments and trailing commas.
//!
//! Format: bun.sh, "Lockfile". `packages` is keyed by install path (`a`, or `a/b` for a `b` nested
//! in `a`). An entry is an array that starts with `name@version` and contains an object with the
//! dependencies. The older binary `bun.lockb` is not read.

use super::names::{Source, is_local_directory, is_own_lock, is_version, listed, split};
use crate::development;
use crate::listing::limits::{LOCK_BYTES_MAX, NEEDS_MAX};
use crate::listing::{self, Listing, json};
use crate::{CatalogResult, Cataloger, CatalogerInput, Reads, Want};
use kedge_artifact::package::PackageKind;
use kedge_artifact::provenance::Provenance;
use serde::Deserialize;
use serde_json::value::RawValue;
use std::borrow::Cow;
use std::collections::HashMap;

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "bun-lock",
    about: "Node modules locked by Bun: bun.lock",
    reads: Reads::Declared,
    version: 6,
    endings: &["bun.lock"],
    wants,
    catalog,
};

/// Maximum depth of an install path. Real ones have up to five levels.
const NESTING_MAX: usize = 32;

/// Maximum length of an install path.
const PLACE_BYTES_MAX: usize = 1024;

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    match is_own_lock(path, &["bun.lock"]) {
        true => Want::Whole { bytes_max: LOCK_BYTES_MAX },
        false => Want::No,
    }
}

#[derive(Deserialize)]
struct Document<'a> {
    #[serde(borrow, default)]
    workspaces: json::Rows<'a>,
    #[serde(borrow, default)]
    packages: json::Rows<'a>,
    #[serde(borrow, rename = "lockfileVersion")]
    format: Option<&'a RawValue>,
}

/// A workspace, or the object in an entry.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Info<'a> {
    #[serde(borrow)]
    name: Option<&'a RawValue>,
    #[serde(borrow)]
    version: Option<&'a RawValue>,
    #[serde(borrow)]
    dependencies: Option<&'a RawValue>,
    #[serde(borrow)]
    optional_dependencies: Option<&'a RawValue>,
    #[serde(borrow)]
    peer_dependencies: Option<&'a RawValue>,
    /// Set only for workspaces.
    #[serde(borrow)]
    dev_dependencies: Option<&'a RawValue>,
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let content = json::without_comments(&json::text(file.bytes));
    let document = match json::read::<Document<'_>>(&content) {
        Ok(document) => document,
        Err(what) => return listing::malformed(file.path, "bun_lock_malformed", what),
    };
    let mut lock = Listing::of(file.path);
    let format = document.format.map_or("", RawValue::get);
    lock.check_format("bun_lock_malformed", format, &["0", "1", "2", "3"]);

    let workspaces: HashMap<&str, &RawValue> =
        document.workspaces.0.iter().map(|(path, raw)| (path.as_ref(), *raw)).collect();
    let mut places: HashMap<&str, u32> = HashMap::new();
    let mut dependents = Vec::new();
    for (place, raw) in &document.packages.0 {
        let items = json::member::<Vec<&RawValue>>(raw).filter(|_| place.len() <= PLACE_BYTES_MAX);
        let Some(items) = items else {
            lock.degraded(
                "bun_lock_entry_malformed",
                format_args!("invalid lock file entry {place:?}"),
            );
            continue;
        };
        let info = items.iter().skip(1).find_map(|item| json::member::<Info<'_>>(item));
        let ident = json::string(items.first().copied()).unwrap_or_default();
        let Some((index, own)) = package(&mut lock, &ident, &workspaces) else { continue };
        lock.integrity(index, &json::string(items.last().copied()).unwrap_or_default());
        places.insert(place, index);
        dependents.extend(own.or(info).map(|info| (index, place.as_ref(), info)));
    }
    connect(&mut lock, &places, dependents);
    add_roots(&mut lock, &places, &document.workspaces);
    development::mark_by_roots(lock.finish())
}

/// Records the direct dependencies of the workspaces.
fn add_roots(lock: &mut Listing, places: &HashMap<&str, u32>, workspaces: &json::Rows<'_>) {
    for (member, raw) in &workspaces.0 {
        let Some(info) = json::member::<Info<'_>>(raw) else { continue };
        let place = json::string(info.name).unwrap_or_default();

        let running = [info.dependencies, info.optional_dependencies, info.peer_dependencies];
        let running = running.into_iter().flat_map(json::strings).map(|entry| (entry, false));
        let developing =
            json::strings(info.dev_dependencies).into_iter().map(|entry| (entry, true));

        for ((name, range), development) in running.chain(developing).take(NEEDS_MAX) {
            if let Some(index) = find(places, &place, &name) {
                lock.root(member, index, &range, development);
            }
        }
    }
}

/// Adds the package for `name@version`. Returns its index, and its workspace entry if it has one.
fn package<'a>(
    lock: &mut Listing,
    ident: &str,
    workspaces: &HashMap<&str, &'a RawValue>,
) -> Option<(u32, Option<Info<'a>>)> {
    let Some((name, rest)) = split(ident) else {
        lock.degraded(
            "bun_lock_entry_malformed",
            format_args!("invalid lock file entry {ident:?}"),
        );
        return None;
    };
    let mut own = None;
    let mut version = Cow::Borrowed(rest);
    if let Some(path) = rest.strip_prefix("workspace:") {
        own = workspaces.get(path).and_then(|raw| json::member::<Info<'a>>(raw));
        // A workspace needs no version.
        version = own.as_ref().and_then(|info| json::string(info.version))?;
    }
    if !is_version(&version) {
        // A repository or archive URL has no version, so it is counted as unversioned. A project
        // directory does not need a version.
        if !is_local_directory(rest) {
            lock.without_version(PackageKind::Npm, ident);
        }
        return None;
    }
    let provenance = if own.is_some() { Provenance::Local } else { Provenance::Registry };
    let Some(package) = listed(name, &version, &Source::own(provenance)) else {
        lock.degraded(
            "bun_lock_entry_malformed",
            format_args!("invalid lock file entry {ident:?}"),
        );
        return None;
    };
    Some((lock.add(package)?, own))
}

fn connect(
    lock: &mut Listing,
    places: &HashMap<&str, u32>,
    dependents: Vec<(u32, &str, Info<'_>)>,
) {
    let mut left = NEEDS_MAX;
    for (from, place, info) in dependents {
        let lists = [info.dependencies, info.optional_dependencies, info.peer_dependencies];
        for (name, range) in lists.into_iter().flat_map(json::strings) {
            if left == 0 {
                return lock.lacks_edges();
            }
            left -= 1;
            if let Some(to) = find(places, place, &name) {
                lock.need_within(from, to, &range);
            }
        }
    }
}

/// Resolves `name` for the module at `place`, searching its nested modules and then each
/// ancestor's.
fn find(places: &HashMap<&str, u32>, place: &str, name: &str) -> Option<u32> {
    if name.len() > PLACE_BYTES_MAX {
        return None;
    }
    let mut folder = place;
    for _ in 0..NESTING_MAX {
        let candidate = match folder {
            "" => Cow::Borrowed(name),
            _ => Cow::Owned([folder, "/", name].concat()),
        };
        if let Some(index) = places.get(candidate.as_ref()) {
            return Some(*index);
        }
        if folder.is_empty() {
            return None;
        }
        let above = folder.rsplit_once('/').map_or("", |(above, _)| above);
        // A scope and its name form one level: `a/@s/b`.
        let scope = above.rsplit_once('/').map_or(above, |(_, last)| last);
        folder = match scope.starts_with('@') {
            true => above.rsplit_once('/').map_or("", |(above, _)| above),
            false => above,
        };
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::listing::testing::{codes, edges, purls, survives};

    fn read(bytes: &[u8]) -> CatalogResult {
        let path = "app/bun.lock";
        assert_ne!(wants(path, 0o644, bytes.len() as u64), Want::No);
        catalog(CatalogerInput { path, bytes })
    }

    #[test]
    fn a_text_lock() {
        let bytes = include_bytes!("../../testdata/bun-lock/bun.lock");
        let found = read(bytes);
        assert_eq!(
            purls(&found),
            [
                "pkg:npm/%40acme/ui@0.2.0?repository_url=local",
                "pkg:npm/ansi-regex@5.0.1",
                "pkg:npm/string-width@5.1.2",
                "pkg:npm/ansi-regex@6.0.1",
            ]
        );
        assert_eq!(
            edges(&found),
            ["@acme/ui 0.2.0 -> string-width 5.1.2", "string-width 5.1.2 -> ansi-regex 6.0.1"]
        );
        assert_eq!(codes(&found), ["version_not_exact"], "one is of a repository");
        survives(bytes, read);
    }

    #[test]
    fn scope_and_name_are_one_level() {
        let places: HashMap<&str, u32> = [("a/b", 1), ("b", 2), ("@s/a/b", 3)].into();
        assert_eq!(find(&places, "a/@s/x", "b"), Some(1));
        assert_eq!(find(&places, "@s/a/@t/y", "b"), Some(3));
        assert_eq!(find(&places, "@s/c", "b"), Some(2));
        assert_eq!(find(&places, "@s/c", "d"), None);
    }

    #[test]
    fn bad_files() {
        for text in ["", "[1]", "{\"packages\":[]}", "{\"packages\":{\"a\":["] {
            assert_eq!(codes(&read(text.as_bytes())), ["bun_lock_malformed"], "{text}");
        }
        let text = r#"{"packages":{"a":{},"b":[],"c":[5],"d":["d@1 2"],"e":["/@1"],"f":["f@1",[]],
            "g":["g@workspace:none"],}}"#;
        let found = read(text.as_bytes());
        assert_eq!(purls(&found), ["pkg:npm/f@1"]);
        assert_eq!(codes(&found).len(), 5);
    }
}
