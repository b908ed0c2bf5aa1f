//! Installed vcpkg ports: `vcpkg/status`, `share/<port>/vcpkg.spdx.json`.
//!
//! Formats: github.com/microsoft/vcpkg-tool. `status` resembles Debian's, and since 2021 each port
//! also has an SPDX document. The package version is the library's version, the port revision is a
//! purl qualifier, and the triplet is the architecture.

use super::listing::{Listing, malformed};
use super::places::is_named;
use super::{CatalogResult, Cataloger, CatalogerInput, Reads, Want, blank, text};
use crate::limits::{MANIFEST_BYTES_MAX, PACKAGE_DATABASE_BYTES_MAX};
use kedge_artifact::package::{Package, PackageKind};
use serde::Deserialize;

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "vcpkg",
    about: "installed vcpkg ports: vcpkg/status, vcpkg.spdx.json",
    reads: Reads::Installed,
    version: 1,
    endings: &["vcpkg/status", "vcpkg.spdx.json"],
    wants,
    catalog,
};

const MALFORMED: &str = "vcpkg_database_malformed";

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    if is_named(path, "vcpkg/status") {
        return Want::Whole { bytes_max: PACKAGE_DATABASE_BYTES_MAX };
    }
    let document = is_named(path, "vcpkg.spdx.json");
    if document { Want::Whole { bytes_max: MANIFEST_BYTES_MAX } } else { Want::No }
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    if file.path.ends_with(".json") {
        return document(file);
    }
    let content = String::from_utf8_lossy(file.bytes);
    let mut list = Listing::new(file.path, MALFORMED);
    let mut any = false;
    text::stanzas(&content, |stanza| {
        let field = |key: &str| stanza.get(key).unwrap_or("");
        any |= stanza.get("package").is_some();
        // Each feature of a port has its own stanza, without a version.
        if field("status") != "install ok installed" || stanza.get("feature").is_some() {
            return true;
        }
        let revision = field("port-version");
        let package = port(field("package"), field("version"), revision, field("architecture"));
        if let Some(index) = list.add(package) {
            for need in field("depends").split(',') {
                list.need_named(index, name_of(need), "");
            }
        }
        true
    });
    match any || content.trim().is_empty() {
        true => list.finish(),
        false => malformed(file.path, MALFORMED, "not a vcpkg status file"),
    }
}

/// Extracts the port name from `zlib:x64-linux`, `curl[ssl]` or `zlib (linux)`.
fn name_of(need: &str) -> &str {
    need.trim().split([':', '[', '(', ' ']).next().unwrap_or("")
}

pub(super) fn port(name: &str, version: &str, revision: &str, triplet: &str) -> Option<Package> {
    let revision = if revision == "0" { "" } else { revision };
    let mut package =
        blank::with_purl(PackageKind::Vcpkg, name, version, &[("port_version", revision)])?;
    package.architecture = text::is_token(triplet).then(|| triplet.to_owned());
    Some(package)
}

#[derive(Deserialize)]
struct Document {
    /// `zlib:x64-linux@1.3#1 <abi>`
    #[serde(default)]
    name: String,
    packages: Vec<Described>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Described {
    #[serde(rename = "SPDXID", default)]
    id: String,
    #[serde(default)]
    name: String,
    #[serde(default)]
    version_info: String,
    #[serde(default)]
    license_concluded: String,
    #[serde(default)]
    license_declared: String,
}

fn document(file: CatalogerInput<'_>) -> CatalogResult {
    let document: Document = match serde_json::from_slice(file.bytes) {
        Ok(document) => document,
        Err(error) => return malformed(file.path, MALFORMED, error),
    };
    // The other two packages describe the built files and the sources.
    let Some(described) = document.packages.iter().find(|package| package.id == "SPDXRef-port")
    else {
        return malformed(file.path, MALFORMED, "SPDX document has no SPDXRef-port package");
    };
    let mut list = Listing::new(file.path, MALFORMED);
    let (version, revision) = split_version(&described.version_info);
    let rest = document.name.split_once(':').map_or("", |(_, rest)| rest);
    let triplet = rest.split('@').next().unwrap_or("");
    let index = list.add(port(&described.name, version, revision, triplet));
    let known = |text: &&str| !matches!(*text, "" | "NOASSERTION" | "NONE");
    let licenses = [described.license_concluded.as_str(), &described.license_declared];
    if let Some(package) = index.and_then(|index| list.package(index))
        && let Some(license) = licenses.iter().copied().find(known)
    {
        text::push_license(&mut package.licenses, license);
    }
    list.finish()
}

/// `1.3#1` is version 1.3 in the first revision of the port.
pub(super) fn split_version(text: &str) -> (&str, &str) {
    text.split_once('#').unwrap_or((text, ""))
}

#[cfg(test)]
mod tests {
    use super::*;

    const PORT: &str = "opt/vcpkg/installed/x64-linux/share/zlib/vcpkg.spdx.json";

    fn read(path: &str, text: &str) -> CatalogResult {
        assert_ne!(wants(path, 0o644, 1), Want::No, "{path}");
        catalog(CatalogerInput { path, bytes: text.as_bytes() })
    }

    #[test]
    fn status() {
        let text = include_str!("../testdata/vcpkg/status");
        let found = read("opt/vcpkg/installed/vcpkg/status", text);
        let purls: Vec<_> = found.packages.iter().map(|package| package.purl.as_str()).collect();
        assert_eq!(purls, ["pkg:vcpkg/libpng@1.6.40?port_version=2", "pkg:vcpkg/zlib@1.3"]);
        assert_eq!(found.packages[0].architecture.as_deref(), Some("x64-linux"));
        let needs: Vec<_> = found.needs.iter().map(|need| need.any_of[0].as_str()).collect();
        assert_eq!(needs, ["vcpkg-cmake", "zlib"]);
        assert_eq!(found.problems, []);
        assert_eq!(read("vcpkg/status", ""), CatalogResult::default());
        let other = text.replace("x64-linux", "arm64-linux");
        let both = read("vcpkg/status", &format!("{text}\n{other}"));
        assert_eq!(both.packages.len(), 4, "one port for two triplets is two packages");
    }

    #[test]
    fn spdx_document_of_a_port() {
        let found = read(PORT, include_str!("../testdata/vcpkg/vcpkg.spdx.json"));
        let package = &found.packages[0];
        assert_eq!(package.purl, "pkg:vcpkg/zlib@1.3?port_version=1");
        assert_eq!(package.version, "1.3");
        assert_eq!(package.architecture.as_deref(), Some("x64-linux"));
        assert_eq!(package.licenses, ["Zlib"]);
        assert_eq!(found.packages.len(), 1);
        assert_eq!(found.problems, []);
    }

    #[test]
    fn malformed_databases_are_reported() {
        for (path, text) in [
            (PORT, ""),
            (PORT, "{}"),
            (PORT, r#"{"packages":[]}"#),
            (PORT, r#"{"packages":[{"SPDXID":"SPDXRef-port","name":"zlib"}]}"#),
            (PORT, r#"{"packages":{"SPDXID":"SPDXRef-port"}}"#),
            ("vcpkg/status", "\u{0}\u{1}\n"),
            ("vcpkg/status", "Package: a b\nVersion: 1\nStatus: install ok installed\n"),
            ("vcpkg/status", "Package: a\nStatus: install ok installed\n"),
        ] {
            let found = read(path, text);
            assert_eq!(found.packages, [], "{text:?}");
            assert_eq!(found.problems[0].code, MALFORMED, "{text:?}");
        }
    }
}
