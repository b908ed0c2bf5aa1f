//! Locked CocoaPods from `Podfile.lock`.
//!
//! Format (guides.cocoapods.org): `PODS` is a list of `- Name (version)`, each with its
//! dependencies nested below. Subspecs (`Name/Part`) share the pod's version and are merged into
//! one package, because advisories name the pod.

use super::listing::{Listing, malformed};
use super::places::is_named;
use super::yaml::{self, Yaml};
use super::{CatalogResult, Cataloger, CatalogerInput, Reads, Want, blank};
use crate::limits::MANIFEST_BYTES_MAX;
use kedge_artifact::package::PackageKind;
use std::collections::HashMap;

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "cocoapods",
    about: "locked CocoaPods: Podfile.lock",
    reads: Reads::Declared,
    version: 1,
    endings: &["podfile.lock"],
    wants,
    catalog,
};

const MALFORMED: &str = "podfile_lock_malformed";

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    let locked = is_named(path, "Podfile.lock");
    if locked { Want::Whole { bytes_max: MANIFEST_BYTES_MAX } } else { Want::No }
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let content = String::from_utf8_lossy(file.bytes);
    let document = match yaml::document(&content) {
        Ok(document) => document,
        Err(error) => return malformed(file.path, MALFORMED, error),
    };
    let Some(pods) = document.get("PODS") else {
        return malformed(file.path, MALFORMED, "missing 'PODS' key");
    };
    let mut list = Listing::new(file.path, MALFORMED);
    let mut known: HashMap<&str, u32> = HashMap::new();
    for item in pods.items() {
        // `Name (version)`, either alone or as the key of a dependency list.
        let (text, needs) = match item {
            Yaml::Map(entries) => match entries.as_slice() {
                [(text, needs)] => (text.as_ref(), needs.items()),
                _ => ("", &[][..]),
            },
            Yaml::Scalar(text) => (text.as_ref(), &[][..]),
            Yaml::Null | Yaml::List(_) => ("", &[][..]),
        };
        let (name, version) = name_and_version(text);
        let index = match known.get(name) {
            Some(index) => Some(*index),
            None => list.add(blank::with_purl(PackageKind::Cocoapods, name, version, &[])),
        };
        let Some(index) = index else { continue };
        known.insert(name, index);
        for need in needs.iter().filter_map(Yaml::text) {
            let (needed, _) = name_and_version(need);
            if needed != name {
                list.need_named(index, needed, "");
            }
        }
    }
    list.finish()
}

/// Splits `Name/Part (version)` into the pod name and the version.
fn name_and_version(text: &str) -> (&str, &str) {
    let (name, rest) = text.split_once(" (").unwrap_or((text, ""));
    let pod = name.split('/').next().unwrap_or(name);
    (pod.trim(), rest.strip_suffix(')').unwrap_or(""))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> CatalogResult {
        assert_ne!(wants("Podfile.lock", 0o644, 1), Want::No);
        catalog(CatalogerInput { path: "Podfile.lock", bytes: text.as_bytes() })
    }

    #[test]
    fn lock_file() {
        let found = read(include_str!("../testdata/cocoapods/Podfile.lock"));
        let purls: Vec<_> = found.packages.iter().map(|package| package.purl.as_str()).collect();
        assert_eq!(
            purls,
            [
                "pkg:cocoapods/AFNetworking@4.0.1",
                "pkg:cocoapods/GoogleUtilities@7.11.5",
                "pkg:cocoapods/PromisesObjC@2.3.1",
            ]
        );
        let needs: Vec<_> =
            found.needs.iter().map(|need| (need.from, need.any_of[0].as_str())).collect();
        assert_eq!(needs, [(1, "PromisesObjC")]);
        assert_eq!(found.problems, []);
    }

    #[test]
    fn malformed_lock_files_are_reported() {
        for text in [
            "",
            "PODS:\n  - A\n",
            "PODS:\n  - A ()\n",
            "PODS:\n  - A (1 2)\n",
            "PODS:\n  - [A (1)]\n",
            "PODS:\n  - \"A (1)\n",
            "DEPENDENCIES:\n  - A\n",
            "\u{0}",
        ] {
            let found = read(text);
            assert_eq!(found.packages, [], "{text:?}");
            assert_eq!(found.problems[0].code, MALFORMED, "{text:?}");
        }
    }
}
