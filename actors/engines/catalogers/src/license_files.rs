//! License files, such as `LICENSE`, `COPYING` and `NOTICE`. They list no packages, so a file that is not read is no gap.

use crate::limits::LICENSE_FILE_BYTES_MAX;
use crate::places::file_name;
use crate::{CatalogResult, Cataloger, CatalogerInput, Reads, Want, listing, text};
use kedge_artifact::license::{LicenseTexts, Licensing};
use kedge_sbom::licenses::{FileRole, read_file};

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "license-files",
    about: "the licenses and copyright lines of packages: LICENSE, COPYING, NOTICE, *.nuspec",
    reads: Reads::Installed,
    version: 2,
    endings: &[],
    wants,
    catalog,
};

/// Packages from Windows mark every file as executable. Those of a program's size are scanned as programs.
const EXECUTABLE_BYTES_MAX: u64 = 40 << 10;

const NUSPEC: &str = ".nuspec";

fn role(path: &str) -> Option<FileRole> {
    let name = file_name(path);
    let directory = path[..path.len() - name.len()].trim_end_matches('/');

    // A wheel keeps the files of its bundled code in subdirectories.
    match FileRole::of(name) {
        Some(_) if directory.contains(".dist-info/licenses/") => Some(FileRole::Notice),
        role => role,
    }
}

/// `cargo vendor` writes each crate's manifest with its final values.
fn is_vendored_manifest(path: &str) -> bool {
    path.ends_with("/Cargo.toml") && path.rsplit('/').nth(2) == Some("vendor")
}

fn wants(path: &str, mode: u32, size: u64) -> Want {
    let may_be_program =
        || mode & 0o111 != 0 && (size > EXECUTABLE_BYTES_MAX || path.contains("bin/"));
    let is_evidence = role(path).is_some() || is_vendored_manifest(path) || path.ends_with(NUSPEC);

    if is_evidence && (1..=LICENSE_FILE_BYTES_MAX).contains(&size) && !may_be_program() {
        // Unlike a whole file, a head adds no digest to the stored file list.
        Want::Head { bytes: LICENSE_FILE_BYTES_MAX }
    } else {
        Want::No
    }
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    if is_vendored_manifest(file.path) {
        return CatalogResult { licensing: declaration(file.bytes), ..CatalogResult::default() };
    }

    if file.path.ends_with(NUSPEC) {
        return CatalogResult { licensing: nuspec(file.bytes), ..CatalogResult::default() };
    }

    let mut license_texts = LicenseTexts::new();
    let licensing =
        role(file.path).map(|role| Box::new(read_file("", role, file.bytes, &mut license_texts)));

    CatalogResult { licensing, license_texts, ..CatalogResult::default() }
}

/// Returns the expression of a NuGet package. It is empty if the package names a license file instead.
fn nuspec(manifest: &[u8]) -> Option<Box<Licensing>> {
    let root = listing::xml::lenient_document(manifest).ok()?;
    let metadata = root.child("metadata")?;

    let is_expression = metadata.child("license")?.attribute("type") == Some("expression");
    let expression = metadata.text_of("license").filter(|_| is_expression).map(text::cut);
    Some(Box::new(Licensing { expression: expression.unwrap_or_default(), ..Licensing::default() }))
}

/// Returns the `license` of a `Cargo.toml` as the expression.
fn declaration(manifest: &[u8]) -> Option<Box<Licensing>> {
    let manifest = listing::toml(manifest).ok()?;
    let license = manifest.get("package")?.get("license")?.as_str()?;

    Some(Box::new(Licensing { expression: text::cut(license), ..Licensing::default() }))
}
