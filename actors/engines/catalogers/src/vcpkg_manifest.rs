//! vcpkg ports that a project pins: the `overrides` of `vcpkg.json`.
//!
//! Format: learn.microsoft.com "vcpkg.json reference". All other versions come from a registry
//! revision (`builtin-baseline`) and are not in this file. Port manifests
//! (`ports/<name>/vcpkg.json`) are build recipes and are skipped.

use super::listing::{Listing, malformed};
use super::places::{components, is_named};
use super::vcpkg::{port, split_version};
use super::{CatalogResult, Cataloger, CatalogerInput, Reads, Want};
use crate::limits::MANIFEST_BYTES_MAX;
use serde::Deserialize;

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "vcpkg-manifest",
    about: "pinned vcpkg ports: vcpkg.json",
    reads: Reads::Declared,
    version: 1,
    endings: &["vcpkg.json"],
    wants,
    catalog,
};

const MALFORMED: &str = "vcpkg_manifest_malformed";

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    let manifest = is_named(path, "vcpkg.json") && components(path).nth(2) != Some("ports");
    if manifest { Want::Whole { bytes_max: MANIFEST_BYTES_MAX } } else { Want::No }
}

#[derive(Deserialize)]
struct Manifest {
    #[serde(default)]
    overrides: Vec<Override>,
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Override {
    #[serde(default)]
    name: String,
    version: Option<String>,
    version_semver: Option<String>,
    version_date: Option<String>,
    version_string: Option<String>,
    port_version: Option<u64>,
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let manifest: Manifest = match serde_json::from_slice(file.bytes) {
        Ok(manifest) => manifest,
        Err(error) => return malformed(file.path, MALFORMED, error),
    };
    let mut list = Listing::new(file.path, MALFORMED);
    for pin in manifest.overrides {
        let schemes = [pin.version, pin.version_semver, pin.version_date, pin.version_string];
        let stated = schemes.into_iter().flatten().next().unwrap_or_default();
        let (version, revision) = split_version(&stated);
        let revision = pin.port_version.map_or(revision.to_owned(), |number| number.to_string());
        list.add(port(&pin.name, version, &revision, ""));
    }
    list.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> CatalogResult {
        assert_ne!(wants("app/vcpkg.json", 0o644, 1), Want::No);
        catalog(CatalogerInput { path: "app/vcpkg.json", bytes: text.as_bytes() })
    }

    #[test]
    fn overrides() {
        let found = read(
            r#"{"name":"app","version":"1.0","builtin-baseline":"3426db05",
                "dependencies":["fmt",{"name":"zlib","version>=":"1.2.11#3"}],
                "overrides":[{"name":"fmt","version":"6.0.0"},
                  {"name":"icu","version-string":"69-1#2"},
                  {"name":"zlib","version-semver":"1.2.13","port-version":1}]}"#,
        );
        let purls: Vec<_> = found.packages.iter().map(|package| package.purl.as_str()).collect();
        assert_eq!(
            purls,
            [
                "pkg:vcpkg/fmt@6.0.0",
                "pkg:vcpkg/icu@69-1?port_version=2",
                "pkg:vcpkg/zlib@1.2.13?port_version=1"
            ]
        );
        assert_eq!(found.problems, []);
        assert_eq!(read("{}"), CatalogResult::default());
    }

    #[test]
    fn malformed_manifests_are_reported() {
        for text in ["", "7", r#"{"overrides":[{"name":"fmt"}]}"#, r#"{"overrides":{"name":1}}"#] {
            let found = read(text);
            assert_eq!(found.packages, [], "{text:?}");
            assert_eq!(found.problems[0].code, MALFORMED, "{text:?}");
        }
        assert_eq!(wants("vcpkg/ports/zlib/vcpkg.json", 0, 1), Want::No);
    }
}
