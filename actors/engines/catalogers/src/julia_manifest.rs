//! Locked Julia packages from `Manifest.toml`.
//!
//! Format: pkgdocs.julialang.org "Manifest.toml", versions 1 and 2. A standard library package
//! without a version gets the Julia version, if the file records it.

use super::julia::{JULIA_TOML_BYTES_MAX, julia};
use super::listing::{Listing, malformed};
use super::places::components;
use super::{CatalogResult, Cataloger, CatalogerInput, Reads, Want};
use toml::{Table, Value};

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "julia-manifest",
    about: "locked Julia packages: Manifest.toml",
    reads: Reads::Declared,
    version: 1,
    endings: &[".toml"],
    wants,
    catalog,
};

const MALFORMED: &str = "julia_manifest_malformed";

/// `Manifest.toml`, `JuliaManifest.toml`, `Manifest-v1.11.toml`.
fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    let name = components(path).next().unwrap_or("");
    let stem = name.strip_suffix(".toml").unwrap_or("");
    let stem = stem.strip_prefix("Julia").unwrap_or(stem);
    let manifest = stem == "Manifest" || stem.starts_with("Manifest-v");
    if manifest { Want::Whole { bytes_max: JULIA_TOML_BYTES_MAX } } else { Want::No }
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let content = String::from_utf8_lossy(file.bytes);
    let manifest: Table = match toml::from_str(&content) {
        Ok(manifest) => manifest,
        Err(error) => return malformed(file.path, MALFORMED, error.message()),
    };
    let text = |key: &str| manifest.get(key).and_then(Value::as_str).unwrap_or("");
    let format = text("manifest_format");
    let packages = match (format.starts_with("2."), manifest.get("deps")) {
        (true, Some(Value::Table(packages))) => packages,
        (true, None) => return CatalogResult::default(),
        (false, _) if format.is_empty() => &manifest,
        _ => return malformed(file.path, MALFORMED, "unsupported manifest format"),
    };
    let mut list = Listing::new(file.path, MALFORMED);
    for (name, entries) in packages {
        // Keys with non-array values, such as `julia_version`, describe the file itself.
        for entry in entries.as_array().map_or(&[][..], Vec::as_slice) {
            locked(name, entry, text("julia_version"), &mut list);
        }
    }
    list.finish()
}

fn locked(name: &str, entry: &Value, julia_version: &str, list: &mut Listing) {
    let text = |key: &str| entry.get(key).and_then(Value::as_str);
    let elsewhere = text("path").is_some() || text("git-tree-sha1").is_some();
    let version = match text("version") {
        Some(version) => version,
        // The entry is a project directory, or a standard library package in a file that does not
        // record the Julia version.
        None if elsewhere || julia_version.is_empty() => return,
        None => julia_version,
    };
    let Some(index) = list.add(julia(name, version, text("uuid").unwrap_or(""))) else { return };
    match entry.get("deps") {
        Some(Value::Array(names)) => {
            names
                .iter()
                .filter_map(Value::as_str)
                .for_each(|need| list.need_named(index, need, ""));
        }
        // A table with UUIDs is used if a name is ambiguous.
        Some(Value::Table(names)) => names.keys().for_each(|need| list.need_named(index, need, "")),
        Some(_) | None => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::listing::testing::purls;

    fn read(text: &str) -> CatalogResult {
        assert_ne!(wants("app/Manifest.toml", 0o644, 1), Want::No);
        catalog(CatalogerInput { path: "app/Manifest.toml", bytes: text.as_bytes() })
    }

    #[test]
    fn second_format() {
        let found = read(include_str!("../testdata/julia/Manifest.toml"));
        assert_eq!(
            purls(&found),
            [
                "pkg:julia/Dates@1.9.0?uuid=ade2ca70-3891-5945-98fb-dc099432e06a",
                "pkg:julia/JSON@0.21.4?uuid=682c06a0-de6a-54ab-a142-c8b1cf79cde6",
                "pkg:julia/Parsers@2.7.2?uuid=69de0a69-1ddd-5017-9359-2bf0b02dc9f0",
            ]
        );
        let needs: Vec<_> =
            found.needs.iter().map(|need| (need.from, need.any_of[0].as_str())).collect();
        assert_eq!(needs, [(1, "Dates"), (1, "Parsers"), (2, "Dates")]);
        assert_eq!(found.problems, []);
    }

    #[test]
    fn first_format() {
        let text = "# machine-generated\n[[Dates]]\ndeps = [\"Printf\"]\n\
                    uuid = \"ade2ca70-3891-5945-98fb-dc099432e06a\"\n\n[[Example]]\n\
                    git-tree-sha1 = \"46e4\"\nuuid = \"7876af07-990d-54b4-ab0e-23690620f79a\"\n\
                    version = \"0.5.3\"\n";
        let purl = "pkg:julia/Example@0.5.3?uuid=7876af07-990d-54b4-ab0e-23690620f79a";
        assert_eq!(purls(&read(text)), [purl]);
        assert_eq!(read(""), CatalogResult::default());
        assert_eq!(read("manifest_format = \"2.0\"\n"), CatalogResult::default());
    }

    #[test]
    fn malformed_manifests_are_reported() {
        let deep = format!("a = {}", "[".repeat(100_000));
        for text in [
            "[[A]]\nversion = \"1\"\n",
            "[[A]]\nversion = \"1 2\"\nuuid = \"ade2ca70-3891-5945-98fb-dc099432e06a\"\n",
            "manifest_format = \"3.0\"\n",
            "manifest_format = \"2.0\"\ndeps = 5\n",
            "[[A\n",
            "\u{0}",
            &deep,
        ] {
            let found = read(text);
            assert_eq!(found.packages, [], "{text:?}");
            assert_eq!(found.problems[0].code, MALFORMED, "{text:?}");
        }
        assert_eq!(wants("Cargo.toml", 0, 1), Want::No);
        assert_ne!(wants("JuliaManifest.toml", 0, 1), Want::No);
        assert_ne!(wants("Manifest-v1.11.toml", 0, 1), Want::No);
    }
}
