//! Installed Julia packages: `Project.toml` in a depot (`packages/<name>/<slug>/`) and in the
//! standard library (`stdlib/v1.9/<name>/`).
//!
//! Format: pkgdocs.julialang.org "Project.toml and Manifest.toml". Projects elsewhere are not
//! installed packages.

use super::listing::{Listing, malformed};
use super::places::components;
use super::{CatalogResult, Cataloger, CatalogerInput, Reads, Want, blank};
use kedge_artifact::package::{Package, PackageKind};
use kedge_artifact::purl::{PurlParts, build};
use serde::Deserialize;
use serde::de::IgnoredAny;
use std::collections::BTreeMap;

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "julia",
    about: "installed Julia packages: packages/*/*/Project.toml, stdlib/*/*/Project.toml",
    reads: Reads::Installed,
    version: 1,
    endings: &["project.toml"],
    wants,
    catalog,
};

/// Maximum size of a TOML file. Parsing needs about 30 times as much memory. The largest known
/// manifests are about 200 KB.
pub(super) const JULIA_TOML_BYTES_MAX: u64 = 2 << 20;

/// Possible lengths of the directory name that Julia derives from a version's hash.
const SLUG_BYTES: [usize; 2] = [4, 5];

const MALFORMED: &str = "julia_project_malformed";

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    let mut parts = components(path);
    if parts.next() != Some("Project.toml") {
        return Want::No;
    }
    let (slug, name, tree) = (parts.next(), parts.next(), parts.next());
    let is_slug = slug.is_some_and(|slug| {
        SLUG_BYTES.contains(&slug.len()) && slug.bytes().all(|byte| byte.is_ascii_alphanumeric())
    });
    let depot = tree == Some("packages") && is_slug;
    let standard = tree == Some("stdlib") && name.is_some_and(|name| name.starts_with('v'));
    if depot || standard { Want::Whole { bytes_max: JULIA_TOML_BYTES_MAX } } else { Want::No }
}

#[derive(Deserialize)]
struct Project {
    name: Option<String>,
    uuid: Option<String>,
    version: Option<String>,
    #[serde(default)]
    deps: BTreeMap<String, IgnoredAny>,
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let content = String::from_utf8_lossy(file.bytes);
    let project: Project = match toml::from_str(&content) {
        Ok(project) => project,
        Err(error) => return malformed(file.path, MALFORMED, error.message()),
    };
    // In older Julia releases, standard library packages have no version.
    let Some(version) = project.version else { return CatalogResult::default() };
    let mut list = Listing::new(file.path, MALFORMED);
    let (name, uuid) = (project.name.unwrap_or_default(), project.uuid.unwrap_or_default());
    if let Some(index) = list.add(julia(&name, &version, &uuid)) {
        project.deps.keys().for_each(|need| list.need_named(index, need, ""));
    }
    list.finish()
}

/// Builds a package. purl-spec requires the UUID, because names are not unique across registries.
pub(super) fn julia(name: &str, version: &str, uuid: &str) -> Option<Package> {
    let is_uuid = uuid.len() == 36 && uuid.bytes().all(|b| b.is_ascii_hexdigit() || b == b'-');
    let purl = build(&PurlParts {
        kind: PackageKind::Julia.purl_type(),
        name,
        version,
        qualifiers: &[("uuid", uuid)],
        ..PurlParts::default()
    });
    blank::of_purl(PackageKind::Julia, name, version, purl.filter(|_| is_uuid))
}

#[cfg(test)]
mod tests {
    use super::*;

    const PATH: &str = "root/.julia/packages/Example/aqsx3/Project.toml";

    fn read(path: &str, text: &str) -> CatalogResult {
        assert_ne!(wants(path, 0o644, 1), Want::No, "{path}");
        catalog(CatalogerInput { path, bytes: text.as_bytes() })
    }

    #[test]
    fn package_of_a_depot() {
        let text = "name = \"Example\"\nuuid = \"7876af07-990d-54b4-ab0e-23690620f79a\"\n\
                    version = \"0.5.3\"\n\n[deps]\nDates = \"ade2ca70-3891-5945-98fb-dc099432e06a\"\n\
                    [compat]\njulia = \"1\"\n";
        let found = read(PATH, text);
        let purl = "pkg:julia/Example@0.5.3?uuid=7876af07-990d-54b4-ab0e-23690620f79a";
        assert_eq!(found.packages[0].purl, purl);
        assert_eq!(found.needs[0].any_of, ["Dates"]);
        assert_eq!(found.problems, []);
        let path = "usr/share/julia/stdlib/v1.9/Dates/Project.toml";
        assert_eq!(read(path, text).packages.len(), 1);
        let text = "name = \"Dates\"\nuuid = \"ade2ca70-3891-5945-98fb-dc099432e06a\"\n";
        assert_eq!(read(path, text), CatalogResult::default());
    }

    #[test]
    fn malformed_projects_are_reported() {
        let deep = format!("version = \"1\"\na = {}", "[".repeat(100_000));
        for text in [
            "version = ",
            "version = 5",
            "version = \"1\"",
            "version = \"1\"\nname = \"A\"",
            "version = \"1\"\nname = \"A\"\nuuid = \"x\"",
            "\u{0}",
            &deep,
        ] {
            let found = read(PATH, text);
            assert_eq!(found.packages, [], "{text:?}");
            assert_eq!(found.problems[0].code, MALFORMED, "{text:?}");
        }
        for path in ["Project.toml", "app/docs/Project.toml", "packages/A/docs/test/Project.toml"] {
            assert_eq!(wants(path, 0, 1), Want::No, "{path}");
        }
    }
}
