//! Derives from a binary's headers the regions in which bundlers leave their markers.

use crate::binary::elf::{Elf, SEGMENT_INTERPRETER, SEGMENT_LOAD, SEGMENT_NOTE};
use crate::binary::limits::{
    CONSTANTS_BYTES_MIN, CONSTANTS_EDGE_BYTES, NOTES_BYTES_MAX, VARIABLES_BYTES_MAX,
};
use crate::binary::memory::Part;
use crate::binary::scan::{Format, RangeCapture};
use crate::binary::sections::{mach_o_parts, pe_parts};
use std::ops::Range;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Region {
    /// The start of an ELF note segment.
    Notes,
    /// The start or the end of a large read-only segment.
    Constants,
    /// The start of a writable segment.
    Variables,
    /// Data that was appended to the linker's output. Most binaries have none.
    Overlay,
}

#[derive(Default)]
pub(super) struct Layout {
    pub(super) regions: Vec<(Region, Range<u64>)>,
    has_interpreter: bool,
}

impl Layout {
    /// Returns the layout of a PE or Mach-O file.
    pub(super) fn of_head(format: Format, head: &[u8]) -> Self {
        let parts = match format {
            Format::Pe => pe_parts(head).unwrap_or_default(),
            Format::MachO => mach_o_parts(head),
            Format::Elf(_) | Format::MachOFat => Vec::new(),
        };

        let mut layout = Self::default();
        if let Some(part) = parts.iter().find(|part| part.is_data) {
            layout.add_start(Region::Variables, part, VARIABLES_BYTES_MAX);
        }
        if let Some(end) = parts.iter().map(Part::end).max() {
            layout.regions.push((Region::Overlay, end..u64::MAX));
        }
        layout
    }

    /// Returns the layout of an ELF file with the program headers in `table`.
    pub(super) fn of_elf(elf: &Elf, table: &RangeCapture) -> Self {
        let segments = || elf.segments(&table.bytes);
        let has_interpreter = segments().any(|(kind, _)| kind == SEGMENT_INTERPRETER);
        let mut layout = Self { regions: Vec::new(), has_interpreter };

        for (kind, part) in segments() {
            if kind == SEGMENT_NOTE {
                layout.add_start(Region::Notes, &part, NOTES_BYTES_MAX);
            } else if kind == SEGMENT_LOAD && part.is_data {
                layout.add_start(Region::Variables, &part, VARIABLES_BYTES_MAX);
            } else if kind == SEGMENT_LOAD && has_interpreter && part.bytes >= CONSTANTS_BYTES_MIN {
                let tail = part.end() - CONSTANTS_EDGE_BYTES..part.end();
                layout.add_start(Region::Constants, &part, CONSTANTS_EDGE_BYTES);
                layout.regions.push((Region::Constants, tail));
            }
        }

        let table_end = elf.section_table().map(|(at, bytes)| at.saturating_add(bytes));
        if let Some(end) = segments().map(|(_, part)| part.end()).chain(table_end).max() {
            layout.regions.push((Region::Overlay, end..u64::MAX));
        }

        // Whether earlier bytes are still available would depend on the chunk size.
        for (_, range) in &mut layout.regions {
            range.start = range.start.max(table.range.end);
        }
        layout
    }

    fn add_start(&mut self, region: Region, part: &Part, bytes_max: u64) {
        let end = part.end().min(part.offset.saturating_add(bytes_max));
        self.regions.push((region, part.offset..end));
    }

    /// Returns true if Linux can run the file as a program.
    pub(super) fn can_start(&self, format: Format, name: &str) -> bool {
        let Format::Elf(elf) = format else { return false };

        // A static, position-independent executable has the same headers as a plugin.
        let is_plugin = name.rsplit_once('.').is_some_and(|(_, extension)| {
            !matches!(extension, "bin" | "exe" | "static" | "linux")
                && extension.bytes().all(|byte| byte.is_ascii_alphabetic())
        });

        elf.is_fixed_executable()
            || elf.is_shared_with_entry() && (self.has_interpreter || !is_plugin)
    }
}
