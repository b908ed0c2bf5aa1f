//! Recognizes the tools that pack an application into an executable without a package list.

use super::layout::Region;
use crate::binary::elf::Section;
use crate::binary::limits::UPX_HEADER_BYTES;
use crate::binary::scan::Format;
use memchr::memmem;

const BUN: &str = "`bun build --compile`";
const DENO: &str = "`deno compile`";
const NUITKA: &str = "Nuitka";
pub const PYINSTALLER: &str = "PyInstaller";

const SECTIONS: [(&[u8], &str); 5] = [
    (b".bun", BUN),
    (b".note.sui", DENO),
    (b"pydata", PYINSTALLER),
    (b".staticx.archive", "StaticX"),
    (b"__managedcode", ".NET Native AOT"),
];

/// The plain Bun runtime has a `.bun` section of this size.
const PLACEHOLDER_BYTES: u64 = 8;

const MARKERS: [(Region, &[u8], &str); 9] = [
    (Region::Notes, b"NODE_SEA_BLOB", "Node.js SEA"),
    (Region::Notes, b"d3n0l4nd", DENO),
    (Region::Constants, b"NUITKA_ONEFILE_PARENT", NUITKA),
    (Region::Constants, b"__nuitka_version__", NUITKA),
    // Older releases append the payload, as a Zstandard frame.
    (Region::Overlay, b"KAY\x28\xb5\x2f\xfd", NUITKA),
    (Region::Overlay, b"\n---- Bun! ----\n", BUN),
    (Region::Overlay, b"d3n0l4nd", DENO),
    (Region::Overlay, b"MEI\x0c\x0b\x0a\x0b\x0e", PYINSTALLER),
    (Region::Overlay, b"EXECPATH_FD, PAYLOAD_POSITION", "pkg"),
];

pub(super) fn of_head(format: Format, head: &[u8]) -> Option<&'static str> {
    let Format::Elf(elf) = format else { return None };

    // AppImage specification, "Image format": the magic is in the padding of the ELF header.
    if matches!(head.get(8..11), Some([b'A', b'I', 1 | 2])) {
        return Some("AppImage");
    }

    // UPX puts its own header after the program headers, and removes the sections.
    let start = &head[..head.len().min(UPX_HEADER_BYTES)];
    (elf.section_table().is_none() && memmem::find(start, b"UPX!").is_some()).then_some("UPX")
}

pub(super) fn of_region(region: Region, bytes: &[u8]) -> Option<&'static str> {
    let contains = |marker: &[u8]| {
        // A constant must be a whole C string, or this table would match kedge itself.
        let is_whole =
            |at: usize| bytes[..at].last() == Some(&0) && bytes.get(at + marker.len()) == Some(&0);
        memmem::find_iter(bytes, marker).any(|at| region != Region::Constants || is_whole(at))
    };

    let row = MARKERS.iter().find(|(place, marker, _)| *place == region && contains(marker));
    row.map(|(_, _, packer)| *packer)
}

pub(super) fn of_sections(sections: &[Section<'_>]) -> Option<&'static str> {
    let is_filled =
        |name: &[u8]| sections.iter().any(|it| it.name == name && it.bytes > PLACEHOLDER_BYTES);

    SECTIONS.iter().find(|(name, _)| is_filled(name)).map(|(_, packer)| *packer)
}
