//! OS package files in a directory: `*.deb` and `*.rpm`.
//!
//! Formats: deb(5): an `ar` archive whose second member is a tar archive with the file `control`.
//! rpm, docs/manual/format_v4.md: an unused 96-byte lead, a signature header, padding to eight
//! bytes, and the same header that the package database stores.
//!
//! These packages are not installed, so the squash drops them if there is a package database.

use super::kernel::compressed;
use super::octets::{FileProblems, Order, u32_at};
use super::places::file_name;
use super::{CatalogResult, Cataloger, CatalogerInput, Reads, Want, dpkg, rpm};
use std::io::Read;

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "package-files",
    about: "OS package files that are not installed: *.deb, *.rpm",
    reads: Reads::Declared,
    version: 1,
    endings: &[".deb", ".rpm"],
    wants,
    catalog,
};

/// Bytes read from a file. The metadata comes first. The largest header in Fedora 40, with 90,000
/// file names, is 9 MB.
const HEAD_BYTES: u64 = 16 << 20;
/// Bytes read from the decompressed control archive. `control` comes before the checksums.
const CONTROL_BYTES_MAX: u64 = 16 << 20;

const MALFORMED: &str = "package_file_malformed";

const AR_MAGIC: &[u8] = b"!<arch>\n";
const AR_HEADER_BYTES: usize = 60;
const TAR_BLOCK_BYTES: usize = 512;
const RPM_LEAD_BYTES: usize = 96;
const RPM_LEAD_MAGIC: &[u8] = b"\xed\xab\xee\xdb";
const RPM_HEADER_MAGIC: &[u8] = b"\x8e\xad\xe8\x01";
/// The magic and four reserved bytes.
const RPM_INTRO_BYTES: usize = 8;

/// Returns true if the path is a package file rather than a package database.
#[must_use]
pub fn is_package_file(path: &str) -> bool {
    // Source packages are never installed.
    let is_rpm = path.ends_with(".rpm") && !path.ends_with(".src.rpm");
    path.ends_with(".deb") || is_rpm
}

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    if is_package_file(path) { Want::Head { bytes: HEAD_BYTES } } else { Want::No }
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let read = match file_name(file.path).ends_with(".deb") {
        true => control(file.bytes).map(|text| dpkg::of_control(&text, file.path)),
        false => rpm_header(file.bytes).and_then(rpm::of_header),
    };
    read.unwrap_or_else(|what| {
        let mut problems = FileProblems::of(file.path);
        problems.degraded(MALFORMED, what);
        CatalogResult { problems: problems.finish(), ..CatalogResult::default() }
    })
}

/// Returns the header that rpm would store in its database.
fn rpm_header(bytes: &[u8]) -> Result<&[u8], String> {
    let cut = || "not an RPM package, or truncated".to_owned();
    let rest = bytes.strip_prefix(RPM_LEAD_MAGIC).and(bytes.get(RPM_LEAD_BYTES..));
    let signature = rest.and_then(rpm_blob).ok_or_else(cut)?;
    let count = |at| u32_at(signature, at, Order::Big).map(u64::from);
    let (entries, data) = count(0).zip(count(4)).ok_or_else(cut)?;
    let signature_bytes = (8 + entries * 16 + data).next_multiple_of(8);
    let header = usize::try_from(signature_bytes).ok().and_then(|end| signature.get(end..));
    header.and_then(rpm_blob).ok_or_else(cut)
}

fn rpm_blob(bytes: &[u8]) -> Option<&[u8]> {
    bytes.starts_with(RPM_HEADER_MAGIC).then(|| bytes.get(RPM_INTRO_BYTES..))?
}

/// Extracts the `control` file from a `.deb`.
fn control(bytes: &[u8]) -> Result<String, String> {
    let mut rest = bytes.strip_prefix(AR_MAGIC).ok_or("not a Debian package")?;
    loop {
        let (header, body) = rest
            .split_at_checked(AR_HEADER_BYTES)
            .ok_or("Debian package has no control archive")?;
        let text = |range: std::ops::Range<usize>| String::from_utf8_lossy(&header[range]);
        let size: usize = text(48..58)
            .trim()
            .parse()
            .map_err(|_| "Debian package has a member with an invalid size")?;
        if text(0..16).starts_with("control.tar") {
            return control_of(&body[..size.min(body.len())]);
        }
        rest = body.get(size.next_multiple_of(2)..).ok_or("Debian package is truncated")?;
    }
}

fn control_of(archive: &[u8]) -> Result<String, String> {
    let mut tar = Vec::new();
    match compressed::reader(archive)? {
        // Ignore read errors: corruption after `control` does not matter.
        Some(reader) => drop(reader.take(CONTROL_BYTES_MAX).read_to_end(&mut tar)),
        None => tar.extend_from_slice(archive),
    }
    let mut rest = tar.as_slice();
    while let Some((header, body)) = rest.split_at_checked(TAR_BLOCK_BYTES) {
        let field = |range: std::ops::Range<usize>| {
            String::from_utf8_lossy(&header[range]).trim_matches(['\0', ' ']).to_owned()
        };
        let Ok(size) = usize::from_str_radix(&field(124..136), 8) else { break };
        if field(0..100).trim_start_matches("./") == "control" {
            let content = body.get(..size).ok_or("control file is truncated")?;
            return Ok(String::from_utf8_lossy(content).into_owned());
        }
        rest = body.get(size.next_multiple_of(TAR_BLOCK_BYTES)..).unwrap_or_default();
    }
    Err("Debian package has no control file".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_artifact::package::{PackageDetails, SourcePackage};

    fn read(path: &str, bytes: &[u8]) -> CatalogResult {
        assert_ne!(wants(path, 0o644, 1), Want::No, "{path}");
        catalog(CatalogerInput { path, bytes })
    }

    #[test]
    fn deb_in_every_compression() {
        for bytes in [
            include_bytes!("../testdata/package_files/xz.deb").as_slice(),
            include_bytes!("../testdata/package_files/gzip.deb"),
            include_bytes!("../testdata/package_files/zstd.deb"),
            include_bytes!("../testdata/package_files/none.deb"),
        ] {
            let found = read("pool/demo.deb", bytes);
            assert_eq!(found.problems, []);
            let [package] = &found.packages[..] else { panic!("{found:?}") };
            assert_eq!((&*package.name, &*package.version), ("libtool-demo", "1:2.0-3+b1"));
            let (name, version) = ("tool-demo".to_owned(), Some("1:2.0-3".to_owned()));
            assert_eq!(package.source, Some(SourcePackage { name, version }));
        }
    }

    #[test]
    fn rpm() {
        let found = read("pool/demo.rpm", include_bytes!("../testdata/package_files/demo.rpm"));
        assert_eq!(found.problems, []);
        let [package] = &found.packages[..] else { panic!("{found:?}") };
        assert_eq!((&*package.name, &*package.version), ("tool-demo", "1:2.0-3.el9"));
        assert_eq!(package.architecture.as_deref(), Some("x86_64"));
        let PackageDetails::Rpm { module, .. } = &package.details else { panic!("{package:?}") };
        assert_eq!(module.as_deref(), Some(""), "it is outside of modules");
        assert_eq!(wants("pool/demo.src.rpm", 0o644, 1), Want::No);
    }

    #[test]
    fn corrupt_files_are_reported() {
        let deb = include_bytes!("../testdata/package_files/xz.deb").as_slice();
        let rpm = include_bytes!("../testdata/package_files/demo.rpm").as_slice();
        for (path, whole) in [("a.deb", deb), ("a.rpm", rpm)] {
            for at in (0..whole.len()).step_by(7) {
                let found = read(path, &whole[..at]);
                assert!(found.packages.len() + found.problems.len() == 1, "{path} at {at}");
                let mut twisted = whole.to_vec();
                twisted[at] ^= 0xff;
                read(path, &twisted);
            }
            assert_eq!(read(path, b"").problems[0].code, MALFORMED);
        }
    }
}
