//! Package notes: JSON in an ELF note that identifies the package a binary was built for.
//!
//! Source: systemd.io, "Package Metadata for Executable Files": section `.note.package`, owner
//! `FDO`, type 0xcafe1a7e. The note is in a loaded segment, so the program headers at the start of
//! the file locate it.
//!
//! The package is listed as a binary, not as an OS package, because the note describes only one
//! file. The distribution's database, if present, is authoritative: the squash drops a note's
//! package if the database already lists that package.

use super::ELF_NOTE;
use super::limits::NAME_BYTES_MAX;
use crate::octets::{FileProblems, Order, u32_at};
use crate::{blank, text};
use kedge_artifact::package::{Package, PackageDetails, PackageKind};
use kedge_artifact::purl::{PurlParts, build};
use serde::Deserialize;

const OWNER: &[u8] = b"FDO\0";
const TYPE: u32 = 0xcafe_1a7e;
const HEADER_BYTES: usize = 12;

#[derive(Deserialize, Default)]
#[serde(default, rename_all = "camelCase")]
struct Note {
    #[serde(rename = "type")]
    kind: String,
    os: String,
    os_version: String,
    name: String,
    version: String,
    architecture: String,
    os_cpe: String,
    app_cpe: String,
    license: String,
}

/// Returns the package of the first package note in a note segment.
pub(super) fn package(
    segment: &[u8],
    order: Order,
    problems: &mut FileProblems,
) -> Option<Package> {
    let json = find(segment, order)?;
    let text = json.split(|byte| *byte == 0).next().unwrap_or_default();
    match serde_json::from_slice::<Note>(text) {
        Ok(note) => of_note(note).or_else(|| {
            problems.degraded("elf_note_malformed", "package note has no valid name and version");
            None
        }),
        Err(error) => {
            let what = format!("invalid package note: {error}");
            problems.degraded("elf_note_malformed", what);
            None
        }
    }
}

/// Returns the descriptor of the package note. Each note starts with its name size, descriptor size
/// and type. The name and descriptor are padded to a multiple of four bytes.
fn find(segment: &[u8], order: Order) -> Option<&[u8]> {
    let mut rest = segment;
    loop {
        let size = |at| usize::try_from(u32_at(rest, at, order)?).ok();
        let (name_bytes, text_bytes) = (size(0)?, size(4)?);
        let kind = u32_at(rest, 8, order)?;
        let text_at = HEADER_BYTES.checked_add(name_bytes.checked_next_multiple_of(4)?)?;
        let name = rest.get(HEADER_BYTES..HEADER_BYTES.checked_add(name_bytes)?)?;
        let text = rest.get(text_at..text_at.checked_add(text_bytes)?)?;
        if kind == TYPE && name == OWNER {
            return Some(text);
        }
        rest = rest.get(text_at.checked_add(text_bytes.checked_next_multiple_of(4)?)?..)?;
    }
}

fn of_note(note: Note) -> Option<Package> {
    let mut package = blank::package(PackageKind::Binary, &note.name, &note.version)?;
    let (os, os_version) = operating_system(&note);
    let distro = match (os.as_str(), os_version.as_str()) {
        ("", _) => String::new(),
        (os, "") => os.to_owned(),
        (os, version) => format!("{os}-{version}"),
    };
    let kinds = ["deb", "rpm", "apk", "alpm"];
    let kind = kinds.into_iter().find(|kind| *kind == note.kind).unwrap_or("generic");
    package.purl = build(&PurlParts {
        kind,
        namespace: &os,
        name: &note.name,
        version: &note.version,
        qualifiers: &[("arch", &note.architecture), ("distro", &distro)],
        subpath: "",
    })?;
    package.architecture = text::is_token(&note.architecture).then_some(note.architecture);
    text::push_license(&mut package.licenses, &note.license);
    let named = note.app_cpe.starts_with("cpe:") && note.app_cpe.len() <= NAME_BYTES_MAX;
    let cpes = named.then_some(note.app_cpe).into_iter().collect();
    package.details = PackageDetails::Program { evidence: ELF_NOTE.to_owned(), cpes };
    Some(package)
}

/// Returns the OS and its version from the note's fields, or else from
/// `cpe:/o:fedoraproject:fedora:40` or `cpe:2.3:o:…`.
fn operating_system(note: &Note) -> (String, String) {
    if text::is_token(&note.os) {
        let version = if text::is_token(&note.os_version) { note.os_version.as_str() } else { "" };
        return (note.os.clone(), version.to_owned());
    }
    let name = note.os_cpe.strip_prefix("cpe:/").or_else(|| note.os_cpe.strip_prefix("cpe:2.3:"));
    let mut parts = name.unwrap_or("").split(':').skip(2);
    let mut part = || parts.next().filter(|part| text::is_token(part) && *part != "*");
    (part().unwrap_or("").to_owned(), part().unwrap_or("").to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn note(owner: &[u8], kind: u32, json: &[u8]) -> Vec<u8> {
        let mut bytes = Vec::new();
        for number in [owner.len() as u32, json.len() as u32, kind] {
            bytes.extend(number.to_le_bytes());
        }
        for part in [owner, json] {
            bytes.extend(part);
            bytes.resize(bytes.len().next_multiple_of(4), 0);
        }
        bytes
    }

    fn read(segment: &[u8]) -> (Option<Package>, usize) {
        let mut problems = FileProblems::of("usr/bin/x");
        let package = package(segment, Order::Little, &mut problems);
        (package, problems.finish().len())
    }

    const JSON: &[u8] = br#"{"type":"rpm","name":"coreutils","version":"9.1-8.fc37","architecture":"x86_64","osCpe":"cpe:/o:fedoraproject:fedora:37","more":[1]}"#;

    #[test]
    fn package_note_is_found_after_other_notes() {
        let id = note(b"GNU\0", 3, &[7; 19]);
        let segment = [id.as_slice(), &note(OWNER, TYPE, &[JSON, b"\0\0"].concat())].concat();
        let package = read(&segment).0.unwrap();
        assert_eq!(
            package.purl,
            "pkg:rpm/fedora/coreutils@9.1-8.fc37?arch=x86_64&distro=fedora-37"
        );
        assert_eq!(package.kind, PackageKind::Binary);
        assert_eq!(package.architecture.as_deref(), Some("x86_64"));
    }

    #[test]
    fn other_types_are_generic() {
        let json =
            br#"{"name":"tool","version":"1.0","license":"MIT","appCpe":"cpe:2.3:a:x:tool:1.0"}"#;
        let package = read(&note(OWNER, TYPE, json)).0.unwrap();
        assert_eq!(
            (package.purl.as_str(), &package.licenses[0][..]),
            ("pkg:generic/tool@1.0", "MIT")
        );
        let cpes = vec!["cpe:2.3:a:x:tool:1.0".to_owned()];
        let evidence = "elf-note".to_owned();
        assert_eq!(package.details, PackageDetails::Program { evidence, cpes });
    }

    #[test]
    fn malformed_package_notes_are_reported() {
        for json in [&b""[..], b"{", b"{}", b"[1]", b"{\"name\":1}", b"\xff", &[b'['; 5000]] {
            assert_eq!(read(&note(OWNER, TYPE, json)).1, 1);
        }
        let whole = note(OWNER, TYPE, JSON);
        for end in 0..whole.len() {
            assert!(read(&whole[..end]).0.is_none());
        }
        assert_eq!(read(&[0xff; 64]), (None, 0));
        assert_eq!(read(&note(b"FDO\0", 5, JSON)), (None, 0));
    }
}
