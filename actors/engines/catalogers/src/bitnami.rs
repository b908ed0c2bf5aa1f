//! Components of Bitnami images.
//!
//! Formats: `/opt/bitnami/.bitnami_components.json`, a map from name to architecture, distribution
//! and version (with revision), and `/opt/bitnami/<name>/.spdx-<name>.spdx`, an SPDX document in
//! JSON or tag-value format (SPDX 2.3, clauses 7 and 11). Package URL: purl-spec, type `bitnami`.

use crate::limits::MANIFEST_BYTES_MAX;
use crate::octets::FileProblems;
use crate::{CatalogResult, Cataloger, CatalogerInput, Need, Reads, Want, blank, text};
use kedge_artifact::package::{Package, PackageKind};
use packageurl::PackageUrl;
use serde::Deserialize;
use std::collections::{BTreeMap, HashMap};
use std::str::FromStr as _;

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "bitnami",
    about: "Bitnami components: opt/bitnami/.bitnami_components.json, .spdx-*.spdx",
    reads: Reads::Installed,
    version: 2,
    endings: &[".bitnami_components.json", ".spdx"],
    wants,
    catalog,
};

/// Maximum packages per file. The largest documents have about 100.
const PACKAGES_MAX: usize = 10_000;

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    let wanted = path == COMPONENTS || is_document(path);
    if wanted { Want::Whole { bytes_max: MANIFEST_BYTES_MAX } } else { Want::No }
}

const COMPONENTS: &str = "opt/bitnami/.bitnami_components.json";

fn is_document(path: &str) -> bool {
    path.ends_with(".spdx")
        && path.starts_with("opt/bitnami/")
        && path.rsplit('/').next().is_some_and(|name| name.starts_with(".spdx-"))
}

#[derive(Deserialize)]
struct Component {
    version: String,
    #[serde(default)]
    arch: Option<String>,
    #[serde(default)]
    distro: Option<String>,
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let mut problems = FileProblems::of(file.path);
    let mut found = CatalogResult::default();
    if file.path == COMPONENTS {
        components(file.bytes, &mut problems, &mut found);
    } else {
        let parsed = match file.bytes.trim_ascii_start().first() {
            Some(b'{') => serde_json::from_slice(file.bytes).map_err(|error| error.to_string()),
            _ => Ok(tag_value(&String::from_utf8_lossy(file.bytes))),
        };
        match parsed {
            Ok(document) => packages(document, &mut problems, &mut found),
            Err(error) => problems.degraded("bitnami_spdx_malformed", error),
        }
    }
    found.problems = problems.finish();
    found
}

fn components(bytes: &[u8], problems: &mut FileProblems, found: &mut CatalogResult) {
    // Sorted for a deterministic order.
    let rows: BTreeMap<String, Component> = match serde_json::from_slice(bytes) {
        Ok(rows) => rows,
        Err(error) => return problems.degraded("bitnami_components_malformed", error.to_string()),
    };
    if rows.len() > PACKAGES_MAX {
        problems.degraded("bitnami_packages_cut", "file has more than 10000 components");
    }
    for (name, row) in rows.into_iter().take(PACKAGES_MAX) {
        let (arch, distro) = (row.arch.unwrap_or_default(), row.distro.unwrap_or_default());
        match package(&name, &row.version, &arch, &distro) {
            Some(package) => found.packages.push(package),
            None => problems.degraded(
                "bitnami_component_malformed",
                "a component has an invalid name or version",
            ),
        }
    }
}

fn package(name: &str, version: &str, arch: &str, distro: &str) -> Option<Package> {
    let name = name.to_lowercase();
    let qualifiers = [("arch", arch), ("distro", distro)];
    let mut package =
        blank::installed_with_purl(PackageKind::Bitnami, &name, version, &qualifiers)?;
    package.architecture = text::is_token(arch).then(|| arch.to_owned());
    Some(package)
}

#[derive(Deserialize, Default)]
struct Document {
    #[serde(default)]
    packages: Vec<SpdxPackage>,
    #[serde(default)]
    relationships: Vec<Relationship>,
}

#[derive(Deserialize, Default)]
struct SpdxPackage {
    #[serde(rename = "SPDXID", default)]
    id: String,
    #[serde(rename = "licenseDeclared", default)]
    license: Option<String>,
    #[serde(rename = "externalRefs", default)]
    references: Vec<Reference>,
}

#[derive(Deserialize, Default)]
struct Reference {
    #[serde(rename = "referenceType", default)]
    kind: String,
    #[serde(rename = "referenceLocator", default)]
    locator: String,
}

#[derive(Deserialize, Default)]
struct Relationship {
    #[serde(rename = "spdxElementId", default)]
    from: String,
    #[serde(rename = "relationshipType", default)]
    kind: String,
    #[serde(rename = "relatedSpdxElement", default)]
    to: String,
}

/// Adds only the packages with a `pkg:bitnami` purl. The document's other packages are skipped,
/// because no file that this cataloger reads confirms them.
fn packages(document: Document, problems: &mut FileProblems, found: &mut CatalogResult) {
    let mut rows: HashMap<String, u32> = HashMap::new();
    if document.packages.len() > PACKAGES_MAX {
        problems.degraded("bitnami_packages_cut", "document has more than 10000 packages");
    }
    for stated in document.packages.into_iter().take(PACKAGES_MAX) {
        let url = stated.references.iter().find(|reference| reference.kind == "purl");
        let Some(url) = url.filter(|url| url.locator.starts_with("pkg:bitnami/")) else { continue };
        let Some(mut package) = of_url(&url.locator) else {
            problems.degraded("bitnami_purl_malformed", "a package has an invalid package URL");
            continue;
        };
        let license = stated.license.filter(|text| text != "NOASSERTION" && text != "NONE");
        text::push_license(&mut package.licenses, license.as_deref().unwrap_or(""));
        rows.insert(stated.id, u32::try_from(found.packages.len()).unwrap_or(u32::MAX));
        found.packages.push(package);
    }
    for relationship in document.relationships.into_iter().take(PACKAGES_MAX) {
        let known = matches!(relationship.kind.as_str(), "CONTAINS" | "DEPENDS_ON");
        let ends = (rows.get(&relationship.from), rows.get(&relationship.to));
        let (true, (Some(from), Some(to))) = (known, ends) else { continue };
        if let Some(needed) = found.packages.get(*to as usize) {
            let (kind, version) = (PackageKind::Bitnami, needed.version.clone());
            found.needs.push(Need {
                from: *from,
                kind,
                any_of: vec![needed.name.clone()],
                version,
            });
        }
    }
}

fn of_url(url: &str) -> Option<Package> {
    let url = PackageUrl::from_str(url).ok()?;
    let qualifier = |key: &str| url.qualifiers().get(key).map_or("", AsRef::as_ref);
    package(url.name(), url.version().unwrap_or_default(), qualifier("arch"), qualifier("distro"))
}

/// Parses the tag-value format. `PackageName:` starts a package, and `ExternalRef: PACKAGE-MANAGER
/// purl <url>` gives its URL.
fn tag_value(content: &str) -> Document {
    let mut document = Document::default();
    for (tag, value) in content.lines().filter_map(|line| line.split_once(": ")) {
        if tag == "PackageName" && document.packages.len() <= PACKAGES_MAX {
            document.packages.push(SpdxPackage::default());
        }
        if tag == "Relationship" && document.relationships.len() < PACKAGES_MAX {
            let mut words = value.split_ascii_whitespace().map(str::to_owned);
            let mut next = || words.next().unwrap_or_default();
            let (from, kind, to) = (next(), next(), next());
            document.relationships.push(Relationship { from, kind, to });
        }
        let Some(package) = document.packages.last_mut() else { continue };
        match tag {
            "SPDXID" => package.id = value.trim().to_owned(),
            "PackageLicenseDeclared" => package.license = Some(value.trim().to_owned()),
            "ExternalRef" if package.references.len() < 100 => {
                let mut words = value.split_ascii_whitespace().skip(1).map(str::to_owned);
                let (kind, locator) = (words.next(), words.next());
                let (kind, locator) = (kind.unwrap_or_default(), locator.unwrap_or_default());
                package.references.push(Reference { kind, locator });
            }
            _ => {}
        }
    }
    document
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::listing::testing::purls;

    const DOCUMENT: &str = "opt/bitnami/redis/.spdx-redis.spdx";

    fn read(path: &str, bytes: &[u8]) -> CatalogResult {
        assert_ne!(wants(path, 0o644, bytes.len() as u64), Want::No, "{path}");
        catalog(CatalogerInput { path, bytes })
    }

    #[test]
    fn components_by_name() {
        let found = read(COMPONENTS, include_bytes!("../testdata/bitnami/components.json"));
        assert_eq!(
            purls(&found),
            [
                "pkg:bitnami/gosu@1.14.0-1?arch=amd64&distro=debian-12",
                "pkg:bitnami/redis@7.4.1-0?arch=amd64&distro=debian-12",
            ]
        );
        assert_eq!(found.packages[1].architecture.as_deref(), Some("amd64"));
    }

    #[test]
    fn documents_as_json_and_as_tags() {
        let json = read(DOCUMENT, include_bytes!("../testdata/bitnami/redis.spdx"));
        assert_eq!(
            purls(&json),
            [
                "pkg:bitnami/redis@7.4.1-0?arch=amd64&distro=debian-12",
                "pkg:bitnami/jemalloc@5.3.0-0?arch=amd64&distro=debian-12",
            ]
        );
        assert_eq!(json.packages[0].licenses, ["RSALv2"]);
        assert!(json.packages[1].licenses.is_empty());
        assert_eq!(json.needs[0].any_of, ["jemalloc"]);
        let tags = read(DOCUMENT, include_bytes!("../testdata/bitnami/redis-tags.spdx"));
        assert_eq!(tags, json);
    }

    #[test]
    fn malformed_input() {
        for path in [COMPONENTS, DOCUMENT] {
            for bytes in [&b"{"[..], b"{\"packages\": 1, \"a\": 2}", b"{\"a\": {}}"] {
                assert!(read(path, bytes).packages.is_empty());
            }
        }
        assert_eq!(read(COMPONENTS, b"").problems.len(), 1);
        assert_eq!(read(DOCUMENT, b"\xff\0: \n").packages.len(), 0);
        let bad = b"PackageName: x\nExternalRef: PACKAGE-MANAGER purl pkg:bitnami/\n";
        assert_eq!(read(DOCUMENT, bad).problems.len(), 1);
        for path in ["opt/x/.spdx-a.spdx", "opt/bitnami/a/a.spdx", ".bitnami_components.json"] {
            assert_eq!(wants(path, 0, 1), Want::No, "{path}");
        }
    }
}
