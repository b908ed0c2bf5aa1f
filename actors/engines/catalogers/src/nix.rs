//! Packages in a Nix store, from the store's database or from the names of store paths.
//!
//! Sources: Nix, `schema.sql` (`ValidPaths`, `Refs`); Nix manual, "Store path" and
//! `builtins.parseDrvName`. A store path is `/nix/store/<32
//! characters>-<name>-<version>[-<output>]`, and the version starts at the first dash that is not
//! followed by a letter. Paths without a version (scripts, sources, patches, configuration) are not
//! packages. Derivations (`.drv`) are not read, because they describe a build, not an installed
//! package.
//!
//! All outputs of a package (`-bin`, `-dev`) are merged into one.

use crate::limits::PACKAGE_DATABASE_BYTES_MAX;
use crate::octets::FileProblems;
use crate::sqlite::{self, Value};
use crate::{CatalogResult, Cataloger, CatalogerInput, DependencyBudget, Need, Reads, Want, blank};
use kedge_artifact::package::{Package, PackageKind};
use std::collections::HashMap;

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "nix",
    about: "Nix store packages: nix/var/nix/db/db.sqlite, or directory names in nix/store",
    reads: Reads::Installed,
    version: 1,
    endings: &["/db.sqlite", "/db.sqlite-wal"],
    wants,
    catalog,
};

const STORE: &str = "nix/store/";

pub(crate) const DATABASE: &str = "nix/var/nix/db/db.sqlite";
const DATABASE_LOG: &str = "nix/var/nix/db/db.sqlite-wal";

/// Maximum store paths per database. A workstation has about 40,000, and an image a few hundred.
const PATHS_MAX: usize = 200_000;

/// References between store paths; each path has about six.
const REFERENCES_MAX: usize = 1_000_000;

/// Length of the hash in a store path.
const HASH_BYTES: usize = 32;

/// Output names used in nixpkgs.
const OUTPUTS: &[&str] = &[
    "bin", "data", "debug", "dev", "devdoc", "devman", "dist", "doc", "docdev", "info", "lib",
    "lib32", "libs", "man", "nc", "out", "static", "terminfo", "tools",
];

/// Name suffixes of sources and build recipes.
const NO_PACKAGES: &[&str] = &[
    ".drv", ".patch", ".diff", ".tar.gz", ".tar.xz", ".tar.bz2", ".tgz", ".zip", "-source", ".lock",
];

fn wants(path: &str, _mode: u32, size: u64) -> Want {
    let wanted = path == DATABASE || (path == DATABASE_LOG && size > 0);
    if wanted { Want::Whole { bytes_max: PACKAGE_DATABASE_BYTES_MAX } } else { Want::No }
}

/// Extracts the name and version from the last component of a store path.
fn split(path: &str) -> Option<(&str, &str)> {
    let (hash, name) = path.split_at_checked(HASH_BYTES)?;
    let is_digit =
        |byte: u8| byte.is_ascii_digit() || (byte.is_ascii_lowercase() && !b"eotu".contains(&byte));
    let name = name.strip_prefix('-').filter(|_| hash.bytes().all(is_digit))?;
    if NO_PACKAGES.iter().any(|ending| name.ends_with(ending)) {
        return None;
    }
    let dash = name
        .match_indices('-')
        .map(|(at, _)| at)
        .find(|at| name[at + 1..].starts_with(|c: char| !c.is_ascii_alphabetic()))?;
    let (name, version) = (&name[..dash], &name[dash + 1..]);
    let version = match version.rsplit_once('-') {
        Some((version, output)) if OUTPUTS.contains(&output) => version,
        _ => version,
    };
    // Names such as `linux-6.6.8-modules` have a version, but `foo-.config` does not.
    (version.starts_with(|c: char| c.is_ascii_digit())).then_some((name, version))
}

/// The package of a store path, given by its last part (`<hash>-<name>-<version>`).
fn store_package(path: &str) -> Option<Package> {
    let (name, version) = split(path)?;
    blank::with_purl(PackageKind::Nix, name, version, &[])
}

/// Returns the package for a directory directly in a Nix store, or `None` for any other directory.
/// Images built by Nix usually have a store but no database. `path` has no leading slash, as in
/// [`CatalogerInput::path`].
pub fn of_directory(path: &str) -> Option<Package> {
    let name = path.strip_prefix(STORE)?;
    if name.contains('/') { None } else { store_package(name) }
}

/// Returns the store directory that contains a file.
pub fn directory_of(path: &str) -> Option<&str> {
    let (name, _) = path.strip_prefix(STORE)?.split_once('/')?;
    Some(&path[..STORE.len() + name.len()])
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let mut problems = FileProblems::of(file.path);
    let mut found = CatalogResult::default();
    if file.path == DATABASE_LOG {
        let what =
            "Nix database has a write-ahead log; changes that are only in the log were not read";
        problems.degraded("nix_wal_present", what);
    } else {
        database(file.bytes, &mut problems, &mut found);
    }
    found.problems = problems.finish();
    found
}

fn database(bytes: &[u8], problems: &mut FileProblems, found: &mut CatalogResult) {
    let mut rows: HashMap<i64, u32> = HashMap::new();
    let mut known: HashMap<(String, String), u32> = HashMap::new();
    let mut seen = 0usize;
    let damage = sqlite::rows(bytes, "ValidPaths", &mut |id, row| {
        seen += 1;
        let Some([_, Value::Text(path)]) = sqlite::columns(row) else { return };
        let path = String::from_utf8_lossy(path);
        let last = path.rsplit('/').next().unwrap_or("");
        let Some(package) = store_package(last).filter(|_| seen <= PATHS_MAX) else { return };
        let next = u32::try_from(found.packages.len()).unwrap_or(u32::MAX);
        let key = (package.name.clone(), package.version.clone());
        let index = *known.entry(key).or_insert(next);
        if index == next {
            found.packages.push(package);
        }
        rows.insert(id, index);
    });
    for error in damage {
        problems.error("nix_sqlite_damaged", error.to_string());
    }
    if seen > PATHS_MAX {
        problems.error(
            "nix_too_many_paths",
            "Nix database has more than 200000 store paths; the rest are omitted",
        );
    }
    references(bytes, &rows, problems, found);
}

/// Adds the rows of `Refs (referrer, reference)` as dependency edges.
fn references(
    bytes: &[u8],
    rows: &HashMap<i64, u32>,
    problems: &mut FileProblems,
    found: &mut CatalogResult,
) {
    if rows.is_empty() {
        return;
    }
    let mut edges: Vec<(u32, u32)> = Vec::new();
    let mut seen = 0usize;
    let damage = sqlite::rows(bytes, "Refs", &mut |_, row| {
        seen += 1;
        let Some([Value::Integer(from), Value::Integer(to)]) = sqlite::columns(row) else { return };
        if let (Some(from), Some(to)) = (rows.get(&from), rows.get(&to))
            && from != to
            && seen <= REFERENCES_MAX
        {
            edges.push((*from, *to));
        }
    });
    for error in damage {
        problems.info("nix_references_damaged", error.to_string());
    }
    if seen > REFERENCES_MAX {
        problems.info(
            "nix_too_many_references",
            "Nix database has more than 1000000 references; the dependency graph is incomplete",
        );
    }
    edges.sort_unstable();
    edges.dedup();
    let mut left = DependencyBudget::new();
    for (from, to) in edges {
        let Some(needed) = found.packages.get(to as usize) else { continue };
        if !left.take(needed.name.len() + needed.version.len()) {
            break;
        }
        let (kind, version) = (PackageKind::Nix, needed.version.clone());
        found.needs.push(Need { from, kind, any_of: vec![needed.name.clone()], version });
    }
    if let Some(problem) = left.problem(DATABASE) {
        problems.push(problem);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HASH: &str = "0c5iq8nl1h3v0kjqs6c5lzq8qwvbd1x4";

    fn database() -> Vec<u8> {
        zstd::decode_all(&include_bytes!("../testdata/nix/db.sqlite.zst")[..]).unwrap()
    }

    fn read(bytes: &[u8]) -> CatalogResult {
        assert_ne!(wants(DATABASE, 0o644, bytes.len() as u64), Want::No);
        catalog(CatalogerInput { path: DATABASE, bytes })
    }

    #[test]
    fn names_versions_and_outputs() {
        for (name, parts) in [
            ("glibc-2.38-44", Some(("glibc", "2.38-44"))),
            ("glibc-2.38-44-bin", Some(("glibc", "2.38-44"))),
            ("gtk+3-3.24.38-dev", Some(("gtk+3", "3.24.38"))),
            ("python3.11-requests-2.31.0", Some(("python3.11-requests", "2.31.0"))),
            ("font-awesome-6.4.2", Some(("font-awesome", "6.4.2"))),
            ("unit-script-start", None),
            ("source", None),
            ("hello-2.12.1.tar.gz", None),
            ("hello-2.12.1.drv", None),
            ("x-.config", None),
            ("", None),
        ] {
            assert_eq!(split(&format!("{HASH}-{name}")), parts, "{name}");
        }
        assert_eq!(split(&format!("{}-a-1", HASH.replace('0', "e"))), None, "not the alphabet");
        assert_eq!(split("é".repeat(20).as_str()), None);
        let package = of_directory(&format!("nix/store/{HASH}-gtk+3-3.24.38")).unwrap();
        assert_eq!(package.purl, "pkg:nix/gtk%2B3@3.24.38");
        for other in ["nix/store", "nix/store/x", "usr/lib", ""] {
            assert_eq!(of_directory(other), None);
        }
        assert_eq!(of_directory(&format!("nix/store/{HASH}-hello-2.12.1/bin")), None);
    }

    #[test]
    fn database_has_packages_and_dependencies() {
        let found = read(&database());
        assert_eq!(found.problems, []);
        let rows: Vec<_> =
            found.packages.iter().map(|p| format!("{} {}", p.name, p.version)).collect();
        assert_eq!(rows, ["glibc 2.38-44", "openssl 3.0.13", "curl 8.6.0"]);
        let needs: Vec<_> = found
            .needs
            .iter()
            .map(|need| (need.from, need.any_of[0].as_str(), need.version.as_str()))
            .collect();
        assert_eq!(
            needs,
            [(1, "glibc", "2.38-44"), (2, "glibc", "2.38-44"), (2, "openssl", "3.0.13")]
        );
    }

    #[test]
    fn corruption_is_reported() {
        let whole = database();
        assert_eq!(read(b"").problems[0].code, "nix_sqlite_damaged");
        assert!(!read(&whole[..whole.len() / 2]).problems.is_empty());
        let log = catalog(CatalogerInput { path: DATABASE_LOG, bytes: b"x" });
        assert_eq!(log.problems[0].code, "nix_wal_present");
        assert_eq!(wants(DATABASE_LOG, 0, 0), Want::No);
        for at in (0..whole.len()).step_by(37) {
            let mut damaged = whole.clone();
            damaged[at] ^= 0xff;
            assert!(read(&damaged).packages.len() <= 6);
        }
    }
}
