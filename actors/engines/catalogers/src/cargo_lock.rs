//! `Cargo.lock`, versions 1 to 4: an array of `package` tables. A dependency is written as `name`,
//! `name version` or `name version (source)`, whichever is the shortest unambiguous form.
//!
//! Source: rust-lang/cargo, src/cargo/core/resolver/encode.rs.

use super::development;
use super::listing::{self, ListedPackage, Listing, limits::TOML_BYTES_MAX};
use super::places::{file_name, vcs_url};
use super::{CatalogResult, Cataloger, CatalogerInput, Reads, Want};
use kedge_artifact::credentials::without_credentials;
use kedge_artifact::hash::Hash;
use kedge_artifact::package::{Package, PackageKind};
use std::collections::HashMap;
use toml::{Table, Value};

pub(super) const CATALOGER: Cataloger = Cataloger {
    name: "cargo-lock",
    about: "locked Rust crates: Cargo.lock",
    reads: Reads::Declared,
    version: 4,
    endings: &["cargo.lock"],
    wants,
    catalog,
};

/// The Git and sparse URLs of the crates.io index.
const CRATES_IO: [&str; 2] =
    ["registry+https://github.com/rust-lang/crates.io-index", "sparse+https://index.crates.io/"];

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    // Cargo's registry cache holds the lock files that crates were published with.
    match file_name(path) == "Cargo.lock" && !path.contains("registry/src/") {
        true => Want::Whole { bytes_max: TOML_BYTES_MAX },
        false => Want::No,
    }
}

struct Row<'a> {
    index: u32,
    version: &'a str,
    source: &'a str,
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let document = match listing::toml(file.bytes) {
        Ok(document) => document,
        Err(what) => return listing::malformed(file.path, "cargo_lock_malformed", what),
    };
    // Version 1 lists the project separately.
    let root = document.get("root").and_then(Value::as_table);
    let rows = match document.get("package") {
        Some(Value::Array(rows)) => rows.as_slice(),
        None if root.is_some() || document.contains_key("version") => &[],
        _ => {
            return listing::malformed(
                file.path,
                "cargo_lock_malformed",
                "missing 'package' array",
            );
        }
    };
    let mut lock = Listing::of(file.path);
    let format = listing::scalar(document.get("version"));
    lock.check_format("cargo_lock_malformed", &format, &["1", "2", "3", "4"]);

    let mut by_name: HashMap<&str, Vec<Row<'_>>> = HashMap::new();
    let mut crates = Vec::new();
    for table in root.into_iter().chain(rows.iter().filter_map(Value::as_table)) {
        let text = |key: &str| table.get(key).and_then(Value::as_str).unwrap_or_default();
        let (name, version, source) = (text("name"), text("version"), text("source"));
        let Some(package) = listed(name, version, source) else {
            lock.degraded(
                "cargo_lock_entry_malformed",
                format_args!("invalid entry for package {name:?}"),
            );
            continue;
        };
        let Some(index) = lock.add(package) else { continue };
        lock.hash(index, Hash::new("SHA-256", text("checksum")));
        by_name.entry(name).or_default().push(Row { index, version, source });
        crates.push((index, table));
    }
    for (from, table) in crates {
        for wanted in dependencies(table) {
            if let Some(to) = find(&by_name, wanted) {
                lock.need(from, to);
            }
        }
    }
    development::with_manifest("Cargo.toml", lock.finish())
}

fn dependencies(table: &Table) -> impl Iterator<Item = &str> {
    let list = table.get("dependencies").and_then(Value::as_array);
    list.into_iter().flatten().filter_map(Value::as_str)
}

fn find(by_name: &HashMap<&str, Vec<Row<'_>>>, wanted: &str) -> Option<u32> {
    let mut words = wanted.split(' ');
    let rows = by_name.get(words.next()?)?;
    let (version, source) = (words.next(), words.next());
    let source = source.map(|text| text.trim_start_matches('(').trim_end_matches(')'));
    let fits = |row: &&Row<'_>| {
        version.is_none_or(|version| row.version == version)
            // The revision after `#` may be omitted.
            && source.is_none_or(|source| {
                row.source == source || row.source.split('#').next() == Some(source)
            })
    };
    rows.iter().find(fits).map(|row| row.index)
}

/// Builds the package for a crate. Its source determines which advisories apply.
fn listed(name: &str, version: &str, source: &str) -> Option<Package> {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
    if !name.bytes().all(plain) {
        return None;
    }
    let (origin, key, value) = origin(source);
    let kind = PackageKind::Rust;
    let qualifiers = &[(key, value.as_str())];
    let listed = ListedPackage { kind, namespace: "", bare: name, name, version, qualifiers };
    listed.package().map(|package| Package { origin: origin.map(str::to_owned), ..package })
}

/// Returns the crate's origin, and the key and value of its purl qualifier. Origins have the same
/// names as in the Rust binary scanner.
fn origin(source: &str) -> (Option<&'static str>, &'static str, String) {
    if CRATES_IO.contains(&source) {
        return (None, "repository_url", String::new());
    }
    if source.is_empty() {
        return (Some("local"), "repository_url", "local".to_owned());
    }
    if let Some(url) = source.strip_prefix("git+") {
        let (url, commit) = url.rsplit_once('#').unwrap_or((url, ""));
        let url = vcs_url(url.split('?').next().unwrap_or(url), commit);
        return (Some("git"), "vcs_url", url);
    }
    let url = source.split_once('+').map_or(source, |(_, url)| url);
    (Some("registry"), "repository_url", without_credentials(url).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::listing::testing::{codes, edges, purls, survives};

    fn read(bytes: &[u8]) -> CatalogResult {
        let path = "app/Cargo.lock";
        assert_ne!(wants(path, 0o644, bytes.len() as u64), Want::No);
        catalog(CatalogerInput { path, bytes })
    }

    #[test]
    fn version_4() {
        let bytes = include_bytes!("../testdata/cargo-lock/v4.lock");
        let found = read(bytes);
        assert_eq!(found.problems, []);
        assert_eq!(
            purls(&found),
            [
                "pkg:cargo/app@0.1.0?repository_url=local",
                "pkg:cargo/bitflags@1.3.2",
                "pkg:cargo/bitflags@2.4.1",
                "pkg:cargo/forked@0.2.0?vcs_url=git%2Bhttps:%2F%2Fexample.org%2Fforked%400123abc",
                "pkg:cargo/inhouse@1.0.0?repository_url=https:%2F%2Fcrates.example.org%2F",
            ]
        );
        let origins: Vec<_> = found.packages.iter().map(|one| one.origin.as_deref()).collect();
        assert_eq!(origins, [Some("local"), None, None, Some("git"), Some("registry")]);
        assert_eq!(
            edges(&found),
            [
                "app 0.1.0 -> bitflags 2.4.1",
                "app 0.1.0 -> forked 0.2.0",
                "app 0.1.0 -> inhouse 1.0.0",
                "forked 0.2.0 -> bitflags 1.3.2",
            ]
        );
        survives(bytes, read);
    }

    #[test]
    fn version_1() {
        let bytes = include_bytes!("../testdata/cargo-lock/v1.lock");
        let found = read(bytes);
        assert_eq!(
            purls(&found),
            ["pkg:cargo/old@0.1.0?repository_url=local", "pkg:cargo/libc@0.2.50"]
        );
        assert_eq!(edges(&found), ["old 0.1.0 -> libc 0.2.50"]);
    }

    #[test]
    fn bad_files() {
        for text in ["", "x = 1", "package = 1", "[[package"] {
            assert_eq!(codes(&read(text.as_bytes())), ["cargo_lock_malformed"], "{text}");
        }
        assert_eq!(read(b"version = 4\n"), CatalogResult::default());
        let text =
            "[[package]]\nname='a'\n[[package]]\nname='a/b'\nversion='1'\n[[package]]\nname=5\n";
        assert_eq!(codes(&read(text.as_bytes())), ["cargo_lock_entry_malformed"; 3]);
        assert_eq!(wants("root/.cargo/registry/src/index-1/a-1/Cargo.lock", 0, 1), Want::No);
    }
}
