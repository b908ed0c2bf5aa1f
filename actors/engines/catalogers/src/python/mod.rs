//! Python distributions. This module catalogs installed metadata: `*.dist-info/METADATA`,
//! `*.egg-info/PKG-INFO` and `*.egg-info` files.
//!
//! `egg`, `vendored` and `direct_url` cover other installed forms. `lock`, `pipfile`,
//! `requirements` and `setup` read a project's dependencies, with `groups` for development groups
//! and `includes` for files that include each other. `resolution` reads what a lock file covers.
//! `names` parses names and requirements for all of them.
//!
//! Formats: packaging.python.org "Core metadata specifications" (all versions), PEP 503 (names),
//! PEP 508 (`Requires-Dist`), PEP 639 (`License-Expression`).
//!
//! Except for auditwheel's, SBOM files under `*.dist-info/sboms` (PEP 770) are read by the `sbom-file` cataloger.

mod annotations;
pub(super) mod auditwheel;
pub(super) mod direct_url;
pub(super) mod egg;
mod groups;
pub(super) mod handwritten;
pub(super) mod includes;
pub(super) mod lock;
mod names;
pub(super) mod pipfile;
mod record;
pub(super) mod requirements;
mod resolution;
pub(super) mod setup;
pub(super) mod vendored;

use self::names::{installed, is_name};
pub(super) use self::names::{listed, pinned_requirement, requirement_name};
pub(super) use self::requirements::requirement;
use crate::limits::MANIFEST_BYTES_MAX;
use crate::text::{self, Stanza};
use crate::{CatalogResult, Cataloger, CatalogerInput, Need, Reads, Want};
use kedge_artifact::package::{Package, PackageKind};
use kedge_artifact::problem::Problem;
use kedge_sbom::licenses::{copyright, normal};

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "python",
    about: "installed Python distributions: METADATA, PKG-INFO",
    reads: Reads::Installed,
    version: 6,
    endings: &[
        ".dist-info/metadata",
        "pkg-info",
        ".egg-info",
        ".dist-info/record",
        auditwheel::ENDING,
    ],
    wants,
    catalog,
};

/// Maximum dependencies per distribution. The longest lists (metapackages) have a few hundred.
const NEEDS_MAX: usize = 2_000;

/// A longer `License` field is the license text rather than its name.
const LICENSE_NAME_BYTES_MAX: usize = 120;

fn wants(path: &str, _mode: u32, size: u64) -> Want {
    let ends = |suffix: &str| {
        let at = path.len().wrapping_sub(suffix.len());
        path.as_bytes().get(at..).is_some_and(|end| end.eq_ignore_ascii_case(suffix.as_bytes()))
    };
    let is_metadata = match path.as_bytes().last() {
        Some(b'A') => ends(".dist-info/METADATA"),
        // A file list names no package, so skipping a large one is not a gap.
        Some(b'D') => path.ends_with(record::ENDING) && size <= MANIFEST_BYTES_MAX,
        Some(b'n') => path.ends_with(auditwheel::ENDING) && size <= MANIFEST_BYTES_MAX,
        Some(b'O' | b'o') => {
            ends(".egg-info/PKG-INFO") || ends("/EGG-INFO/PKG-INFO") || ends(".egg-info")
        }
        _ => false,
    };
    if is_metadata { Want::Whole { bytes_max: MANIFEST_BYTES_MAX } } else { Want::No }
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    if file.path.ends_with(record::ENDING) {
        return record::catalog(file);
    }
    if file.path.ends_with(auditwheel::ENDING) {
        return auditwheel::catalog(file);
    }

    metadata(file.path, file.bytes)
}

/// Parses core metadata. `place` is the file's path, without a leading slash.
fn metadata(place: &str, bytes: &[u8]) -> CatalogResult {
    let content = String::from_utf8_lossy(bytes);
    let stanza = text::header(&content);
    match package(&stanza, place) {
        Ok(package) => CatalogResult {
            packages: vec![package],
            needs: needs(&stanza),
            ..CatalogResult::default()
        },
        Err(what) => {
            let place = format!("/{place}");
            let problem = Problem::degraded("python_metadata_malformed", place, what);
            CatalogResult { problems: vec![problem], ..CatalogResult::default() }
        }
    }
}

/// A missing name or version is taken from the directory name (`requests-2.32.3.dist-info`).
fn package(stanza: &Stanza<'_>, place: &str) -> Result<Package, &'static str> {
    let (name, version) = (stanza.get("name"), stanza.get("version"));
    if name.or(version).is_none() {
        return Err("metadata has neither a Name nor a Version field");
    }
    let (folder_name, folder_version) = name_and_version_from_path(place).unwrap_or_default();
    let name = name.filter(|name| is_name(name)).unwrap_or(folder_name);
    let version = version.filter(|version| !version.is_empty());
    let package = installed(name, version.unwrap_or(folder_version), &[]);
    let package = package.ok_or("metadata has no valid Name field")?;
    Ok(Package { licenses: licenses(stanza), origin: origin(stanza), ..package })
}

/// Extracts the name and version from `…/name-version.dist-info/METADATA` or
/// `name-version-py3.11.egg-info`.
fn name_and_version_from_path(place: &str) -> Option<(&str, &str)> {
    let stem = place.split('/').rev().take(2).find_map(|part| {
        let (stem, end) = part.rsplit_once('.')?;
        matches!(end, "dist-info" | "egg-info").then_some(stem)
    })?;
    let mut parts = stem.split('-');
    Some((parts.next()?, parts.next().unwrap_or_default()))
}

/// Returns the dependencies that need no extra. Platform and interpreter markers are not evaluated:
/// an excluded dependency is not installed, and an edge to a missing package is dropped.
fn needs(stanza: &Stanza<'_>) -> Vec<Need> {
    let mut needs: Vec<Need> = Vec::new();
    for requirement in stanza.all("requires-dist").take(NEEDS_MAX) {
        let (wanted, marker) = requirement.split_once(';').unwrap_or((requirement, ""));
        let Some(name) = requirement_name(wanted).filter(|_| !names::requires_extra(marker)) else {
            continue;
        };
        let any_of = vec![name];
        if !needs.iter().any(|known| known.any_of == any_of) {
            needs.push(Need { from: 0, kind: PackageKind::Python, any_of, version: String::new() });
        }
    }
    needs
}

fn known(value: &&str) -> bool {
    !value.is_empty() && !value.eq_ignore_ascii_case("unknown")
}

fn licenses(stanza: &Stanza<'_>) -> Vec<String> {
    let mut licenses = Vec::new();
    if let Some(expression) = stanza.get("license-expression").filter(known) {
        text::push_license(&mut licenses, expression);
        return licenses;
    }

    // A field that starts with a copyright line has whole texts, often those of bundled libraries too.
    let has_classifier = stanza.all("classifier").any(|it| it.starts_with("License ::"));
    let is_text = |name: &str| {
        name.len() > LICENSE_NAME_BYTES_MAX || has_classifier && copyright(name).is_some()
    };
    if let Some(name) = stanza.get("license").filter(known).filter(|name| !is_text(name)) {
        text::push_license(&mut licenses, name);
        if normal(name).is_some() {
            return licenses;
        }
    }
    // A vague field such as `GPL` must not hide a classifier that names the exact license.
    let has_name = !licenses.is_empty();
    for classifier in stanza.all("classifier") {
        let Some(rest) = classifier.strip_prefix("License ::") else { continue };
        let last = rest.rsplit("::").next().unwrap_or("").trim();
        if last != "OSI Approved" && (!has_name || normal(last).is_some()) {
            text::push_license(&mut licenses, last);
        }
    }
    licenses
}

fn origin(stanza: &Stanza<'_>) -> Option<String> {
    ["author", "author-email", "maintainer", "maintainer-email"]
        .iter()
        .find_map(|key| stanza.get(key).filter(known))
        .map(text::cut)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(path: &str, bytes: &[u8]) -> CatalogResult {
        assert_ne!(wants(path, 0o644, bytes.len() as u64), Want::No, "{path}");
        catalog(CatalogerInput { path, bytes })
    }

    #[test]
    fn metadata_of_a_wheel() {
        let bytes = include_bytes!("../../testdata/python/METADATA");
        let path = "usr/lib/python3/site-packages/Zope.Interface-6.2.dist-info/METADATA";
        let found = read(path, bytes);
        let package = &found.packages[0];
        assert_eq!(package.name, "zope-interface");
        assert_eq!(package.version, "6.2");
        assert_eq!(package.purl, "pkg:pypi/zope-interface@6.2");
        assert_eq!(package.licenses, ["ZPL-2.1"]);
        let needs: Vec<&str> = found.needs.iter().map(|need| need.any_of[0].as_str()).collect();
        assert_eq!(needs, ["setuptools", "zope-event"]);
        assert_eq!(package.origin.as_deref(), Some("Zope Foundation and Contributors"));
    }

    #[test]
    fn eggs_and_license_fields() {
        let check = |path: &str, text: &str, licenses: &[&str]| {
            assert_eq!(read(path, text.as_bytes()).packages[0].licenses, licenses);
        };
        let egg = "usr/lib/python3/dist-packages/x-1.egg-info";
        check(egg, "Name: x\nVersion: 1\nLicense: UNKNOWN\n", &[]);
        check(
            "a/x.egg-info/PKG-INFO",
            "Name: x\nVersion: 1\nLicense-Expression: MIT OR Apache-2.0\nLicense: MIT\n",
            &["MIT OR Apache-2.0"],
        );
        check(
            "a/x.egg/EGG-INFO/PKG-INFO",
            "Name: x\nVersion: 1\nClassifier: License :: OSI Approved :: BSD License\n\
             Classifier: License :: OSI Approved\n",
            &["BSD License"],
        );
        let gpl = "GNU General Public License v3 (GPLv3)";
        let with_field = |field: &str| {
            format!("Name: x\nVersion: 1\nLicense: {field}\nClassifier: License :: {gpl}\n")
        };
        check(egg, &with_field("GPL"), &["GPL", gpl]);
        check(egg, &with_field("GPLv3+"), &["GPLv3+"]);
        check(egg, "Name: x\nVersion: 1\n\nLicense: in the body\n", &[]);
        assert_eq!(wants("a/METADATA", 0, 1), Want::No);
        assert_eq!(wants("a/x.dist-info/WHEEL", 0, 1), Want::No);
    }

    #[test]
    fn unusual_names_and_versions_are_listed() {
        let package = |path: &str, text: &str| {
            let found = read(path, text.as_bytes());
            assert_eq!(found.problems, []);
            let package = &found.packages[0];
            (package.name.clone(), package.version.clone())
        };
        let is = |name: &str, version: &str| (name.to_owned(), version.to_owned());
        let path = "lib/My_Tool-1.2.dist-info/METADATA";
        assert_eq!(package(path, "Name: x\nVersion: 1 2\n"), is("x", "1 2"));
        assert_eq!(package(path, "Name: x\nVersion: unknown\n"), is("x", "unknown"));
        assert_eq!(package(path, "Name: x\n"), is("x", "1.2"));
        assert_eq!(package(path, "Name: ../../x\nVersion: 1\n"), is("my-tool", "1"));
        let egg = "lib/a-3-py3.11.egg-info";
        assert_eq!(package(egg, "Name:\nVersion:\n"), is("a", "3"));
        assert_eq!(package("a/x.egg-info/PKG-INFO", "Name: x\n"), is("x", ""));
    }

    #[test]
    fn hostile_metadata_is_a_problem() {
        for text in ["\u{0}\u{1}", ""] {
            let found = read("x.dist-info/METADATA", text.as_bytes());
            assert!(found.packages.is_empty());
            assert_eq!(found.problems[0].code, "python_metadata_malformed");
        }
        let long = format!("Name: x\nVersion: 1\nLicense: {}\n", "y".repeat(8 << 20));
        assert!(read("x.dist-info/METADATA", long.as_bytes()).packages[0].licenses.is_empty());
    }
}
