//! Chiseled Ubuntu: `manifest.wall` lists the packages whose slices were installed.
//!
//! Format: Chisel's documentation, "Chisel manifest": zstd-compressed, one JSON object per line.
//! Ubuntu's advisories use source package names, which the manifest lacks. These names come from
//! `data/ubuntu-sources.txt`.

use crate::limits::{MANIFEST_BYTES_MAX, OWNED_BYTES_MAX, STANZAS_MAX};
use crate::listing::malformed;
use crate::{
    CatalogResult, Cataloger, CatalogerInput, OwnedFiles, Reads, Want, blank, file_lists_truncated,
    own,
};
use kedge_artifact::package::{Package, PackageKind, SourcePackage};
use kedge_artifact::problem::Problem;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::io::Read as _;

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "chisel",
    about: "chiseled Ubuntu packages: var/lib/chisel/manifest.wall",
    reads: Reads::Installed,
    version: 1,
    endings: &["manifest.wall"],
    wants,
    catalog,
};

/// Where Ubuntu's `base-files` slice puts the manifest.
pub const MANIFEST: &str = "var/lib/chisel/manifest.wall";

/// Maximum size of a decompressed manifest. An image with a JDK has about 1 MB.
const DECOMPRESSED_BYTES_MAX: u64 = 64 << 20;

const SOURCES: &str = include_str!("../data/ubuntu-sources.txt");

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    if path == MANIFEST { Want::Whole { bytes_max: MANIFEST_BYTES_MAX } } else { Want::No }
}

#[derive(Deserialize, Default)]
#[serde(default)]
struct Line {
    jsonwall: String,
    kind: String,
    name: String,
    version: String,
    arch: String,
    /// `package_slice`, in lines of kind `content`.
    slice: String,
    path: String,
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    read(file).unwrap_or_else(|what| malformed(file.path, "chisel_manifest_malformed", what))
}

fn read(file: CatalogerInput<'_>) -> Result<CatalogResult, String> {
    let mut text = String::new();
    let decoder = zstd::Decoder::new(file.bytes).map_err(|error| error.to_string())?;
    decoder.take(DECOMPRESSED_BYTES_MAX).read_to_string(&mut text).map_err(|it| it.to_string())?;
    if text.len() as u64 == DECOMPRESSED_BYTES_MAX {
        return Err("decompressed manifest exceeds 64 MiB".to_owned());
    }
    let (mut found, mut owned) = (CatalogResult::default(), BTreeMap::<String, Vec<String>>::new());
    let (mut left, mut unknown) = (OWNED_BYTES_MAX, Vec::new());
    for (index, line) in text.lines().enumerate() {
        let invalid = |what: &dyn std::fmt::Display| format!("line {}: {what}", index + 1);
        let line: Line = serde_json::from_str(line).map_err(|error| invalid(&error))?;
        match line.kind.as_str() {
            _ if index == 0 && line.jsonwall.is_empty() => {
                return Err(invalid(&"no jsonwall header"));
            }
            "package" if found.packages.len() >= STANZAS_MAX => {
                return Err(invalid(&"more than 250000 packages"));
            }
            "package" => {
                let package = package(&line)
                    .ok_or_else(|| invalid(&"missing or invalid package name or version"))?;
                unknown.extend(package.source.is_none().then_some(line.name));
                found.packages.push(package);
            }
            "content" if left > 0 => {
                let name = line.slice.split('_').next().unwrap_or_default().to_owned();
                let path = line.path.trim_start_matches('/');
                if !own(owned.entry(name).or_default(), "", path, &mut left) {
                    found.problems.push(file_lists_truncated(file.path));
                    left = 0;
                }
            }
            _ => {}
        }
    }
    if !unknown.is_empty() {
        let what = format!(
            "the source package of {} is unknown, so advisories may be missed; add a dpkg status file \
             with chisel-wrapper",
            crate::text::cut(&unknown.join(", "))
        );
        found.problems.push(Problem::degraded(
            "source_package_unknown",
            format!("/{MANIFEST}"),
            what,
        ));
    }
    let (kind, architecture) = (PackageKind::Deb, String::new);
    let list = |(name, files)| OwnedFiles { kind, name, architecture: architecture(), files };
    found.owned = owned.into_iter().map(list).collect();
    Ok(found)
}

fn package(line: &Line) -> Option<Package> {
    let package = blank::package(PackageKind::Deb, &line.name, &line.version)?;
    Some(Package {
        architecture: crate::text::is_token(&line.arch).then(|| line.arch.clone()),
        source: source(&line.name, &line.version).map(|name| SourcePackage { name, version: None }),
        ..package
    })
}

/// Returns the name of the source package. In the table, `{1}` and `{2}` stand for the first one or
/// two numbers of the version, and a trailing `*` matches any suffix.
fn source(binary: &str, version: &str) -> Option<String> {
    let upstream = version.split_once(':').map_or(version, |(_, rest)| rest);
    let mut numbers = upstream.split(|c: char| !c.is_ascii_digit());
    let (major, minor) = (numbers.next()?, numbers.next().unwrap_or_default());
    let filled =
        |text: &str| text.replace("{1}", major).replace("{2}", &format!("{major}.{minor}"));
    let fits = |pattern: &str| match pattern.strip_suffix('*') {
        Some(prefix) if prefix.contains('{') => binary.starts_with(&filled(prefix)),
        Some(prefix) => binary.starts_with(prefix),
        None => binary == pattern,
    };
    let mut rows =
        SOURCES.lines().filter(|line| !line.starts_with('#')).filter_map(|it| it.split_once(' '));
    rows.find(|(_, binaries)| binaries.split(' ').any(fits)).map(|(source, _)| filled(source))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::listing::testing::codes;

    fn found(lines: &[&str]) -> CatalogResult {
        let bytes = zstd::encode_all(lines.join("\n").as_bytes(), 1).unwrap();
        catalog(CatalogerInput { path: MANIFEST, bytes: &bytes })
    }

    const HEADER: &str = r#"{"jsonwall":"1.0","schema":"1.0","count":3}"#;

    #[test]
    fn packages_get_their_source_and_files() {
        let found = found(&[
            HEADER,
            r#"{"kind":"content","slice":"libssl3t64_libs","path":"/usr/lib/x86_64-linux-gnu/libssl.so.3"}"#,
            r#"{"kind":"package","name":"libssl3t64","version":"3.0.13-0ubuntu3.1","arch":"amd64"}"#,
        ]);
        assert_eq!(found.packages[0].source.as_ref().unwrap().name, "openssl");
        assert_eq!(found.owned[0].files, ["usr/lib/x86_64-linux-gnu/libssl.so.3"]);
        assert_eq!(found.problems, []);
    }

    #[test]
    fn versioned_sources() {
        for (binary, version, expected) in [
            ("libc6", "2.39-0ubuntu8.3", "glibc"),
            ("libstdc++6", "14.2.0-4ubuntu2~24.04", "gcc-14"),
            ("libpython3.12-stdlib", "3.12.3-1ubuntu0.3", "python3.12"),
            ("openjdk-21-jre-headless", "21.0.5+11-1ubuntu1~24.04", "openjdk-21"),
            ("openjdk-8-jre-headless", "8u432-ga~us1-0ubuntu2~24.04", "openjdk-8"),
            ("aspnetcore-runtime-8.0", "8.0.11-0ubuntu1~24.04.1", "dotnet8"),
            ("libpq5", "16.6-0ubuntu0.24.04.1", "postgresql-16"),
        ] {
            assert_eq!(source(binary, version).as_deref(), Some(expected));
        }
    }

    #[test]
    fn an_unknown_source_or_a_damaged_manifest_is_a_gap() {
        let unknown = found(&[HEADER, r#"{"kind":"package","name":"libacme1","version":"1.0"}"#]);
        assert_eq!((unknown.packages.len(), codes(&unknown)), (1, vec!["source_package_unknown"]));
        assert_eq!(codes(&found(&[HEADER, "{\"kind\":"])), ["chisel_manifest_malformed"]);
        let plain = catalog(CatalogerInput { path: MANIFEST, bytes: HEADER.as_bytes() });
        assert_eq!(codes(&plain), ["chisel_manifest_malformed"]);
    }
}
