//! Maps a binary's virtual addresses to file offsets, for following pointers.

use super::elf;
use super::scan::Format;
use super::sections::{mach_o_parts, pe_is_wide, pe_parts};
use crate::octets::Order;
use std::ops::Range;

/// A loadable segment or section.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Part {
    pub(super) address: u64,
    pub(super) offset: u64,
    /// Bytes in the file.
    pub(super) bytes: u64,
    /// True for writable data.
    pub(super) is_data: bool,
}

impl Part {
    /// Returns the file offset after the last byte.
    pub(super) fn end(&self) -> u64 {
        self.offset.saturating_add(self.bytes)
    }
}

/// The memory layout of a binary.
pub(super) struct Memory {
    pub(super) order: Order,
    /// True if pointers are 64 bits wide.
    pub(super) wide: bool,
    parts: Vec<Part>,
}

impl Memory {
    /// Parses the layout from the first bytes of the file.
    pub(super) fn of(format: Format, head: &[u8]) -> Option<Self> {
        let little = |wide, parts| Self { order: Order::Little, wide, parts };
        match format {
            Format::Elf(elf) => {
                Some(Self { order: elf.order, wide: elf.wide, parts: elf.parts(head) })
            }
            Format::Pe => Some(little(pe_is_wide(head), pe_parts(head)?)),
            Format::MachO => Some(little(true, mach_o_parts(head))),
            Format::MachOFat => None,
        }
    }

    /// Returns the file range of the writable data.
    pub(super) fn data(&self) -> Option<Range<u64>> {
        let data = self.parts.iter().find(|part| part.is_data)?;
        Some(data.offset..data.offset.checked_add(data.bytes)?)
    }

    /// Returns the file offset of an address.
    pub(super) fn offset_of(&self, address: u64) -> Option<u64> {
        self.parts.iter().find_map(|part| {
            let inside = address.checked_sub(part.address).filter(|inside| *inside < part.bytes)?;
            part.offset.checked_add(inside)
        })
    }

    /// Reads a pointer-sized integer at `offset`.
    pub(super) fn word(&self, bytes: &[u8], offset: usize) -> Option<u64> {
        elf::word(bytes, offset, self.order, self.wide)
    }
}
