//! Parses the section tables at the start of PE and Mach-O files.
//!
//! Source: Microsoft, "PE Format"; Apple, `mach-o/loader.h`.

use super::memory::Part;
use crate::octets::{Order, u16_at, u32_at, u64_at};
use std::ops::Range;

/// Name that cargo-auditable gives its section on every platform.
const AUDIT_SECTION: &[u8] = b".dep-v0\0";

/// Magic number of the optional header for 64 bits (`PE32+`).
const PE_WIDE: u16 = 0x20b;

const MACH_O_SEGMENT_64: u32 = 0x19;
const MACH_O_HEADER_BYTES: usize = 32;
const MACH_O_SEGMENT_BYTES: usize = 72;
const MACH_O_SECTION_BYTES: usize = 80;

/// File offsets of the audit section of a PE file whose first bytes are `head`.
pub(super) fn pe_audit_section(head: &[u8]) -> Option<Range<u64>> {
    let section = pe_sections(head)?.1.find(|raw| raw.starts_with(AUDIT_SECTION))?;
    let (_, offset, bytes) = pe_place(section)?;
    Some(offset..offset + bytes)
}

/// The optional header of a PE file, and its section headers.
fn pe_sections(head: &[u8]) -> Option<(&[u8], impl Iterator<Item = &[u8]>)> {
    let start = u32_at(head, 0x3c, Order::Little)? as usize;
    let header = head.get(start..)?;
    if !header.starts_with(b"PE\0\0") {
        return None;
    }
    let count = usize::from(u16_at(header, 6, Order::Little)?);
    let optional_bytes = usize::from(u16_at(header, 20, Order::Little)?);
    let (optional, table) = header.get(24..)?.split_at_checked(optional_bytes)?;
    let (sections, _) = table.as_chunks::<40>();
    Some((optional, sections.iter().take(count).map(|raw| raw.as_slice())))
}

/// Returns a section's address relative to the image base, its file offset and its size.
fn pe_place(section: &[u8]) -> Option<(u64, u64, u64)> {
    let field = |at| u32_at(section, at, Order::Little).map(u64::from);
    // The raw size is padded to the file alignment; the virtual size is the actual size.
    Some((field(12)?, field(20)?, field(8)?.min(field(16)?)))
}

/// Returns the memory layout of a PE file's sections.
pub(super) fn pe_parts(head: &[u8]) -> Option<Vec<Part>> {
    let (optional, sections) = pe_sections(head)?;
    let base = match u16_at(optional, 0, Order::Little)? {
        PE_WIDE => u64_at(optional, 24, Order::Little)?,
        _ => u64::from(u32_at(optional, 28, Order::Little)?),
    };
    let part = |section: &[u8]| {
        let (address, offset, bytes) = pe_place(section)?;
        let address = base.checked_add(address)?;
        Some(Part { address, offset, bytes, is_data: section.starts_with(b".data\0") })
    };
    Some(sections.filter_map(part).collect())
}

/// Returns true for a 64-bit PE file.
pub(super) fn pe_is_wide(head: &[u8]) -> bool {
    pe_sections(head)
        .is_some_and(|(optional, _)| u16_at(optional, 0, Order::Little) == Some(PE_WIDE))
}

/// File offsets of the audit section of a 64-bit little-endian Mach-O file.
pub(super) fn mach_o_audit_section(head: &[u8]) -> Option<Range<u64>> {
    mach_o_segments(head).find_map(segment_audit_section)
}

/// Returns the memory layout of a 64-bit little-endian Mach-O file's segments.
pub(super) fn mach_o_parts(head: &[u8]) -> Vec<Part> {
    let part = |segment: &[u8]| {
        let field = |at| u64_at(segment, at, Order::Little);
        let is_data = segment.get(8..)?.starts_with(b"__DATA\0");
        Some(Part { address: field(24)?, offset: field(40)?, bytes: field(48)?, is_data })
    };
    mach_o_segments(head).filter_map(part).collect()
}

/// Yields the segment load commands.
fn mach_o_segments(head: &[u8]) -> impl Iterator<Item = &[u8]> {
    let count = u32_at(head, 16, Order::Little).unwrap_or(0);
    let mut at = MACH_O_HEADER_BYTES;
    let commands = (0..count).map_while(move |_| {
        let bytes = u32_at(head, at + 4, Order::Little)? as usize;
        let command = head.get(at..at.checked_add(bytes)?).filter(|_| bytes >= 8)?;
        at += bytes;
        Some(command)
    });
    commands.filter(|command| u32_at(command, 0, Order::Little) == Some(MACH_O_SEGMENT_64))
}

fn segment_audit_section(command: &[u8]) -> Option<Range<u64>> {
    let sections = command.get(MACH_O_SEGMENT_BYTES..)?;
    let (sections, _) = sections.as_chunks::<MACH_O_SECTION_BYTES>();
    let section = sections.iter().find(|raw| raw.starts_with(AUDIT_SECTION))?;
    let size = u64_at(section, 40, Order::Little)?;
    let offset = u64::from(u32_at(section, 48, Order::Little)?);
    Some(offset..offset.checked_add(size)?)
}
