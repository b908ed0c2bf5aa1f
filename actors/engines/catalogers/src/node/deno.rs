//! npm and JSR modules in `deno.lock`, versions 2 to 5. URL imports have no name or version and are
//! skipped.
//!
//! Source: denoland/deno_lockfile. Keys are `name@version`; npm keys may add peers after an
//! underscore. A JSR package is listed under its name in JSR's npm registry, `@jsr/scope__name` at
//! npm.jsr.io (jsr.io, "npm compatibility").

use super::names::{Source, is_own_lock, listed, split};
use crate::listing::limits::{LOCK_BYTES_MAX, NEEDS_MAX};
use crate::listing::{self, Listing, json};
use crate::{CatalogResult, Cataloger, CatalogerInput, Reads, Want};
use serde::Deserialize;
use serde_json::value::RawValue;
use std::borrow::Cow;
use std::collections::HashMap;

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "deno-lock",
    about: "npm and JSR modules locked by Deno: deno.lock",
    reads: Reads::Declared,
    version: 3,
    endings: &["deno.lock"],
    wants,
    catalog,
};

/// JSR's npm-compatible registry.
const JSR_REGISTRY: &str = "https://npm.jsr.io";

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    match is_own_lock(path, &["deno.lock"]) {
        true => Want::Whole { bytes_max: LOCK_BYTES_MAX },
        false => Want::No,
    }
}

#[derive(Deserialize)]
struct Document<'a> {
    #[serde(borrow, default)]
    npm: json::Rows<'a>,
    #[serde(borrow, default)]
    jsr: json::Rows<'a>,
    /// Version 3 nests `npm` and `jsr` here.
    #[serde(borrow)]
    packages: Option<&'a RawValue>,
    #[serde(borrow)]
    specifiers: Option<&'a RawValue>,
    #[serde(borrow, rename = "version")]
    format: Option<&'a RawValue>,
}

#[derive(Deserialize)]
struct Inner<'a> {
    #[serde(borrow, default)]
    npm: json::Rows<'a>,
    #[serde(borrow, default)]
    jsr: json::Rows<'a>,
    #[serde(borrow)]
    specifiers: Option<&'a RawValue>,
}

#[derive(Deserialize)]
struct Entry<'a> {
    #[serde(borrow)]
    integrity: Option<&'a RawValue>,
    #[serde(borrow)]
    dependencies: Option<&'a RawValue>,
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let content = json::text(file.bytes);
    let document = match json::read::<Document<'_>>(&content) {
        Ok(document) => document,
        Err(what) => return listing::malformed(file.path, "deno_lock_malformed", what),
    };
    let mut lock = Listing::of(file.path);
    let format = document.format.map_or("", RawValue::get);
    lock.check_format("deno_lock_malformed", format, &["2", "3", "4", "5"]);

    let mut reader = Reader { lock, keys: HashMap::new(), names: HashMap::new() };
    let mut dependents = Vec::new();
    let mut specifiers = json::strings(document.specifiers);
    if let Some(inner) = document.packages.and_then(json::member::<Inner<'_>>) {
        reader.rows(inner.npm, Origin::Npm, &mut dependents);
        reader.rows(inner.jsr, Origin::Jsr, &mut dependents);
        specifiers.extend(json::strings(inner.specifiers));
    }
    reader.rows(document.npm, Origin::Npm, &mut dependents);
    reader.rows(document.jsr, Origin::Jsr, &mut dependents);
    reader.connect(&specifiers.into_iter().collect(), dependents);
    reader.lock.finish()
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Origin {
    Npm,
    Jsr,
}

struct Reader<'a> {
    lock: Listing,
    keys: HashMap<(Origin, Cow<'a, str>), u32>,
    /// `None` where a name has several versions.
    names: HashMap<(Origin, String), Option<u32>>,
}

impl<'a> Reader<'a> {
    fn rows(
        &mut self,
        rows: json::Rows<'a>,
        origin: Origin,
        dependents: &mut Vec<(u32, Origin, &'a RawValue)>,
    ) {
        for (key, raw) in rows.0 {
            // Version 2 nests the packages one level deeper.
            if key == "packages" || key == "specifiers" {
                if let Some(rows) =
                    json::member::<json::Rows<'a>>(raw).filter(|_| key == "packages")
                {
                    self.rows(rows, origin, dependents);
                }
                continue;
            }
            let entry = json::member::<Entry<'a>>(raw);
            let package = entry.as_ref().and_then(|_| package(&key, origin));
            let Some(package) = package else {
                self.lock.degraded(
                    "deno_lock_entry_malformed",
                    format_args!("invalid lock file entry {key:?}"),
                );
                continue;
            };
            let name = (origin, split(&key).map_or(key.as_ref(), |(name, _)| name).to_owned());
            let Some(index) = self.lock.add(package) else { continue };
            self.lock.integrity(
                index,
                &json::string(entry.as_ref().and_then(|it| it.integrity)).unwrap_or_default(),
            );
            self.names
                .entry(name)
                .and_modify(|known| *known = known.filter(|known| *known == index))
                .or_insert(Some(index));
            self.keys.insert((origin, key), index);
            dependents
                .extend(entry.and_then(|entry| entry.dependencies).map(|raw| (index, origin, raw)));
        }
    }

    fn connect(
        &mut self,
        specifiers: &HashMap<Cow<'a, str>, Cow<'a, str>>,
        dependents: Vec<(u32, Origin, &'a RawValue)>,
    ) {
        let mut left = NEEDS_MAX;
        for (from, origin, raw) in dependents {
            for wanted in wanted(raw) {
                if left == 0 {
                    return self.lock.lacks_edges();
                }
                left -= 1;
                if let Some(to) = self.find(origin, wanted, specifiers) {
                    self.lock.need(from, to);
                }
            }
        }
    }

    /// Resolves `name@1.0.0`, `name` if only one version is locked, or a specifier such as
    /// `jsr:@s/name@^1`.
    fn find(
        &self,
        origin: Origin,
        wanted: Cow<'a, str>,
        specifiers: &HashMap<Cow<'a, str>, Cow<'a, str>>,
    ) -> Option<u32> {
        let protocols = [("npm:", Origin::Npm), ("jsr:", Origin::Jsr)];
        let stated = protocols.iter().find(|(protocol, _)| wanted.starts_with(protocol));
        let Some((protocol, origin)) = stated else {
            let only = self.names.get(&(origin, wanted.to_string())).copied().flatten();
            return self.keys.get(&(origin, wanted)).copied().or(only);
        };
        let bare = &wanted[protocol.len()..];
        let name = split(bare).map_or(bare, |(name, _)| name);
        // Locked as `1.0.0` (versions 4 and 5) or `jsr:@s/name@1.0.0` (version 3).
        let exact = specifiers.get(&wanted).map(|locked| match locked.strip_prefix(protocol) {
            Some(key) => key.to_owned(),
            None => format!("{name}@{locked}"),
        });
        let only = || self.names.get(&(*origin, name.to_owned())).copied().flatten();
        exact.and_then(|key| self.keys.get(&(*origin, key.into())).copied()).or_else(only)
    }
}

fn package(key: &str, origin: Origin) -> Option<kedge_artifact::package::Package> {
    let (name, version) = split(key)?;
    let version = version.split('_').next().unwrap_or(version);
    match origin {
        Origin::Npm => listed(name, version, &Source::default()),
        Origin::Jsr => {
            let (scope, bare) = name.strip_prefix('@')?.split_once('/')?;
            let source = Source::registry(JSR_REGISTRY);
            listed(&format!("@jsr/{scope}__{bare}"), version, &source)
        }
    }
}

/// Returns the dependency specifiers from an array (versions 4 and 5, and JSR) or an object's
/// values (versions 2 and 3).
fn wanted(raw: &RawValue) -> Vec<Cow<'_, str>> {
    match json::member::<Vec<json::Text<'_>>>(raw) {
        Some(items) => items.into_iter().map(|item| item.0).collect(),
        None => json::strings(Some(raw)).into_iter().map(|(_, value)| value).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::listing::testing::{codes, edges, purls, survives};

    fn read(bytes: &[u8]) -> CatalogResult {
        let path = "app/deno.lock";
        assert_ne!(wants(path, 0o644, bytes.len() as u64), Want::No);
        catalog(CatalogerInput { path, bytes })
    }

    const PURLS: [&str; 5] = [
        "pkg:npm/ansi-styles@6.2.1",
        "pkg:npm/chalk@5.3.0",
        "pkg:npm/react-dom@18.2.0",
        "pkg:npm/%40jsr/std__assert@1.0.6?repository_url=https:%2F%2Fnpm.jsr.io",
        "pkg:npm/%40jsr/std__internal@1.0.4?repository_url=https:%2F%2Fnpm.jsr.io",
    ];

    const EDGES: [&str; 2] =
        ["@jsr/std__assert 1.0.6 -> @jsr/std__internal 1.0.4", "chalk 5.3.0 -> ansi-styles 6.2.1"];

    #[test]
    fn versions_3_and_4() {
        let files: [&[u8]; 2] = [
            include_bytes!("../../testdata/deno-lock/v3.lock"),
            include_bytes!("../../testdata/deno-lock/v4.lock"),
        ];
        for bytes in files {
            let found = read(bytes);
            assert_eq!(found.problems, []);
            assert_eq!(
                (purls(&found), edges(&found)),
                (PURLS.to_vec(), EDGES.map(String::from).to_vec())
            );
            survives(bytes, read);
        }
    }

    #[test]
    fn version_2_and_bad_files() {
        let text = r#"{"version":"2","remote":{"https://x/y.ts":"ab"},"npm":{"specifiers":{"a":"a@1"},
            "packages":{"a@1.0.0":{"integrity":"x","dependencies":{"b":"b@2.0.0"}},"b@2.0.0":{}}}}"#;
        let found = read(text.as_bytes());
        assert_eq!(purls(&found), ["pkg:npm/a@1.0.0", "pkg:npm/b@2.0.0"]);
        assert_eq!(edges(&found), ["a 1.0.0 -> b 2.0.0"]);
        for text in ["", "[1]", "{\"npm\":[]}"] {
            assert_eq!(codes(&read(text.as_bytes())), ["deno_lock_malformed"], "{text}");
        }
        let text = r#"{"npm":{"a":{},"b@1":5,"@@1":{},"c@1 2":{}},"jsr":{"x@1":{},"@a/b@1":{}}}"#;
        let found = read(text.as_bytes());
        assert_eq!(codes(&found), ["deno_lock_entry_malformed"; 5]);
        assert_eq!(found.packages[0].name, "@jsr/a__b");
    }
}
