//! Streaming search through one binary. Bytes arrive once and in order, and only those that a match
//! needs are copied.
//!
//! A possible start is tested only once `LOOK_AHEAD_BYTES` after it are available. The untested
//! tail of each chunk is carried over and joined with the start of the next. `functions` collects
//! Go function names from the same stream, and `legacy_toolchain` finds the Go version of binaries
//! older than Go 1.18.

use super::elf::{Elf, Section};
use super::embedded::Embedded;
use super::golang::{self, BuildInfo, Form, Inline};
use super::limits::{
    AUDIT_JSON_BYTES_MAX, GO_INFO_BYTES_MAX, LOOK_AHEAD_BYTES, SECTION_NAMES_BYTES,
};
use super::memory::Memory;
use super::names::Names;
use super::notes;
use super::platform::platform;
use super::rust::{self, Inflater};
use super::sections::{mach_o_audit_section, pe_audit_section};
use crate::CatalogResult;
use crate::octets::{FileProblems, Order, u32_at};
use kedge_artifact::package::Package;
use memchr::memmem;
use std::ops::Range;

mod audit;
mod functions;
mod legacy_toolchain;

use self::audit::Audit;
use self::functions::Functions;
use self::legacy_toolchain::LegacyToolchain;

/// The executable format.
#[derive(Debug, Clone, Copy)]
pub(super) enum Format {
    Elf(Elf),
    Pe,
    MachO,
    /// Several Mach-O binaries in one file. Only Go build info is searched for.
    MachOFat,
}

/// Maximum number of architectures in a fat Mach-O file. Java class files have the same magic
/// number. In a class file, the next number is the format version, which is 45 or more.
const FAT_ARCHITECTURES_MAX: u32 = 30;

impl Format {
    /// Returns true if an executable can start with these bytes.
    pub(super) fn is_magic(start: [u8; 4]) -> bool {
        let mach_o =
            matches!(start[..], [0xcf | 0xce, 0xfa, 0xed, 0xfe] | [0xfe, 0xed, 0xfa, 0xcf | 0xce]);
        &start == b"\x7fELF"
            || start.starts_with(b"MZ")
            || start == [0xca, 0xfe, 0xba, 0xbe]
            || mach_o
    }

    /// Detects the format of a file that starts with `head`.
    pub(super) fn of(head: &[u8]) -> Option<Self> {
        let start: [u8; 4] = head.get(..4)?.try_into().ok()?;
        if !Self::is_magic(start) {
            return None;
        }
        if let Some(elf) = Elf::parse(head) {
            return Some(Self::Elf(elf));
        }
        if start.starts_with(b"MZ") {
            let header = u32_at(head, 0x3c, Order::Little)? as usize;
            return head.get(header..)?.starts_with(b"PE\0\0").then_some(Self::Pe);
        }
        if start == [0xca, 0xfe, 0xba, 0xbe] {
            let count = u32_at(head, 4, Order::Big)?;
            return (count <= FAT_ARCHITECTURES_MAX).then_some(Self::MachOFat);
        }
        (start != *b"\x7fELF").then_some(Self::MachO)
    }
}

/// Collects a file range that is known in advance.
pub(super) struct RangeCapture {
    pub(super) range: Range<u64>,
    pub(super) bytes: Vec<u8>,
}

impl RangeCapture {
    pub(super) fn new(range: Range<u64>) -> Self {
        Self { range, bytes: Vec::new() }
    }

    pub(super) fn offer(&mut self, base: u64, bytes: &[u8]) {
        let next = self.range.start + self.bytes.len() as u64;
        if let Some(new) = part(base, bytes, next) {
            let left = usize::try_from(self.range.end.saturating_sub(next)).unwrap_or(usize::MAX);
            self.bytes.extend_from_slice(&new[..new.len().min(left)]);
        }
    }

    pub(super) fn is_complete(&self) -> bool {
        self.bytes.len() as u64 == self.range.end - self.range.start
    }

    fn complete(self) -> Option<Vec<u8>> {
        self.is_complete().then_some(self.bytes)
    }
}

/// Returns the part of `bytes` that starts at file offset `next`. `base` is the file offset of the
/// first byte of `bytes`.
fn part(base: u64, bytes: &[u8], next: u64) -> Option<&[u8]> {
    bytes.get(usize::try_from(next.checked_sub(base)?).ok()?..).filter(|part| !part.is_empty())
}

/// Collects bytes from a marker on until the value is complete.
struct MarkerCapture {
    next: u64,
    bytes: Vec<u8>,
}

#[derive(Default)]
struct Go {
    info: Option<MarkerCapture>,
    list: Option<MarkerCapture>,
    pointers: Option<Form>,
    found: Option<BuildInfo>,
    list_found: Option<String>,
    error: Option<&'static str>,
}

/// Scan state of one binary.
pub(super) struct Scan {
    format: Format,
    /// Offset of the next byte that is fed.
    position: u64,
    carry: Vec<u8>,
    /// The search for the toolchain version of binaries older than Go 1.18. Set for a Go binary
    /// until inline build info is found.
    pointed: Option<Box<LegacyToolchain>>,
    functions: Option<Box<Functions>>,
    /// The target platform.
    platform: Option<String>,
    section_table: Option<RangeCapture>,
    /// The bytes before the section table, where linkers put the section names.
    section_names: Option<RangeCapture>,
    /// True if the headers show a GraalVM native executable.
    is_native_image: bool,
    /// True if the headers show a dependency list that is over the limit.
    is_audit_too_large: bool,
    audit_section: Option<RangeCapture>,
    /// ELF note segments.
    notes: Vec<RangeCapture>,
    go: Go,
    audit: Audit,
    embedded: Embedded,
}

impl Scan {
    pub(super) fn new(format: Format, head: &[u8]) -> Self {
        let (section_table, audit_section) = match format {
            Format::Elf(elf) => {
                let table =
                    elf.section_table().and_then(|(at, bytes)| Some(at..at.checked_add(bytes)?));
                (table, None)
            }
            Format::Pe => (None, pe_audit_section(head)),
            Format::MachO => (None, mach_o_audit_section(head)),
            Format::MachOFat => (None, None),
        };
        let notes = match format {
            Format::Elf(elf) => elf.notes(head),
            Format::Pe | Format::MachO | Format::MachOFat => Vec::new(),
        };
        let is_elf = matches!(format, Format::Elf(_));
        let is_go = match format {
            Format::Elf(_) => has_go_note(head),
            // In these formats the build ID is at the start of the code.
            Format::Pe | Format::MachO => memmem::find(head, b"Go build ID: \"").is_some(),
            Format::MachOFat => false,
        };
        // A build may omit the build ID. Only Go's linker puts the section table at the start.
        let is_linked_by_go = section_table.as_ref().is_some_and(|it| it.start < head.len() as u64);
        let memory = Memory::of(format, head).filter(|_| is_go || is_linked_by_go);
        let order = match format {
            Format::Elf(elf) => Some(elf.order),
            Format::Pe | Format::MachO => Some(Order::Little),
            // A fat file contains several binaries. The build info would describe only one of them,
            // but the functions would come from all of them.
            Format::MachOFat => None,
        };
        let fits = |range: &Range<u64>| range.end - range.start <= AUDIT_JSON_BYTES_MAX as u64;
        Self {
            format,
            position: 0,
            carry: Vec::new(),
            pointed: memory.map(|memory| Box::new(LegacyToolchain::new(memory))),
            functions: order.map(|order| Box::new(Functions::new(order))),
            platform: platform(format, head),
            section_names: section_table.as_ref().map(|table| {
                RangeCapture::new(table.start.saturating_sub(SECTION_NAMES_BYTES)..table.start)
            }),
            is_native_image: !is_elf && has_any(head, &[b"__svm_heap\0", b".svm_hea"]),
            is_audit_too_large: audit_section.as_ref().is_some_and(|range| !fits(range)),
            section_table: section_table.map(RangeCapture::new),
            audit_section: audit_section.filter(fits).map(RangeCapture::new),
            notes: notes.into_iter().map(RangeCapture::new).collect(),
            go: Go::default(),
            embedded: Embedded::new(format, head, is_go),
            audit: Audit {
                searching: is_elf,
                inflater: Inflater::new(),
                active: None,
                candidates: Vec::new(),
                trials: 0,
                streams: 0,
                error: None,
            },
        }
    }

    pub(super) fn feed(&mut self, chunk: &[u8]) {
        let sections = [&mut self.section_table, &mut self.section_names, &mut self.audit_section];
        for capture in sections.into_iter().flatten().chain(&mut self.notes) {
            capture.offer(self.position, chunk);
        }
        if let Some(pointed) = &mut self.pointed {
            pointed.offer(self.position, chunk);
        }
        self.embedded.feed(self.position, chunk);
        self.offer(self.position, chunk);
        let carry_base = self.position - self.carry.len() as u64;
        let chunk_base = self.position;
        self.position += chunk.len() as u64;
        if chunk.len() < LOOK_AHEAD_BYTES {
            self.carry.extend_from_slice(chunk);
            if self.carry.len() >= 2 * LOOK_AHEAD_BYTES {
                let mut window = std::mem::take(&mut self.carry);
                let search_len = window.len() - LOOK_AHEAD_BYTES;
                self.search(carry_base, &window, search_len);
                window.drain(..search_len);
                self.carry = window;
            }
            return;
        }
        let mut seam = std::mem::take(&mut self.carry);
        let search_len = seam.len();
        seam.extend_from_slice(&chunk[..LOOK_AHEAD_BYTES]);
        self.search(carry_base, &seam, search_len);
        // Matches that start in the carried-over bytes continue in this chunk.
        self.offer(chunk_base, chunk);
        let search_len = chunk.len() - LOOK_AHEAD_BYTES;
        self.search(chunk_base, chunk, search_len);
        seam.clear();
        seam.extend_from_slice(&chunk[search_len..]);
        self.carry = seam;
    }

    /// Searches for starts in the first `search_len` bytes of `window`, which is at file offset
    /// `base`.
    fn search(&mut self, base: u64, window: &[u8], search_len: usize) {
        if search_len == 0 {
            return;
        }
        self.search_go(base, window, search_len);
        if let Some(functions) = &mut self.functions {
            functions.search(base, window, search_len);
        }
        if self.audit.searching {
            self.audit.search(base, window, search_len);
        }
    }

    fn search_go(&mut self, base: u64, window: &[u8], search_len: usize) {
        if self.go.found.is_some() {
            return;
        }
        let within = |mark: &[u8]| &window[..window.len().min(search_len + mark.len() - 1)];
        for at in memmem::find_iter(within(golang::MAGIC), golang::MAGIC) {
            let offset = base + at as u64;
            let aligned = offset.is_multiple_of(golang::ALIGN);
            if !aligned || self.go.info.is_some() || self.go.found.is_some() {
                continue;
            }
            match golang::form(&window[at..]) {
                None => {}
                Some(form @ Form::Pointers { .. }) => {
                    self.go.pointers.get_or_insert(form);
                }
                Some(Form::Inline) => {
                    self.go.info = Some(MarkerCapture { next: offset, bytes: Vec::new() });
                    self.go.offer_info(base, window);
                }
            }
        }
        if self.go.found.is_some() {
            self.pointed = None;
        }
        if let Some(pointed) = &mut self.pointed {
            pointed.search(base, window, search_len);
        }
        if self.go.list.is_none() && self.go.list_found.is_none() {
            let mark = golang::LIST_START;
            if let Some(at) = memmem::find(within(mark), mark) {
                self.go.list = Some(MarkerCapture { next: base + at as u64, bytes: Vec::new() });
                self.go.offer_list(base, window);
            }
        }
    }

    /// Passes new bytes to every match in progress.
    fn offer(&mut self, base: u64, bytes: &[u8]) {
        self.go.offer_info(base, bytes);
        self.go.offer_list(base, bytes);
        self.audit.offer(base, bytes);
        if let Some(functions) = &mut self.functions {
            functions.offer(base, bytes);
        }
        if self.go.found.is_some() {
            self.pointed = None;
        }
    }

    /// Returns the results after the last chunk.
    pub(super) fn finish(mut self, path: &str) -> CatalogResult {
        let window = std::mem::take(&mut self.carry);
        self.search(self.position - window.len() as u64, &window, window.len());
        let mut problems = FileProblems::of(path);

        let is_native_image = self.is_native_image || self.has_section(b"\0.svm_heap\0");
        let sections = self.sections().unwrap_or_default();
        let mut found = self.embedded.finish(path, &sections, is_native_image);

        if let Some(info) = self.go_info(&mut problems) {
            let names = self.functions(&mut problems);
            let platform = self.platform.take();
            found.packages.extend(golang::packages(&info, names, platform, &mut problems));
        }
        if let Some(json) = self.audit_json(&mut problems) {
            found.packages.extend(rust::packages(&json, &mut problems));
        }
        found.packages.extend(self.note_package(&mut problems));
        found.problems.extend(problems.finish());
        found
    }

    fn sections(&self) -> Option<Vec<Section<'_>>> {
        let Format::Elf(elf) = self.format else { return None };
        let names = self.section_names.as_ref()?;
        elf.sections(&self.section_table.as_ref()?.bytes, names.range.start, &names.bytes)
    }

    /// Returns true if an ELF file has a section with this name, given between NUL bytes.
    fn has_section(&self, name: &[u8]) -> bool {
        self.section_names.as_ref().is_some_and(|names| has_any(&names.bytes, &[name]))
    }

    /// Returns the package from the package note, if any.
    fn note_package(&mut self, problems: &mut FileProblems) -> Option<Package> {
        let Format::Elf(elf) = self.format else { return None };
        let segments = std::mem::take(&mut self.notes).into_iter();
        segments
            .filter_map(RangeCapture::complete)
            .find_map(|segment| notes::package(&segment, elf.order, problems))
    }

    fn go_info(&mut self, problems: &mut FileProblems) -> Option<BuildInfo> {
        if let Some(info) = self.go.found.take() {
            return Some(info);
        }
        if self.go.info.is_some() {
            problems.degraded("go_buildinfo_malformed", "Go build info is truncated");
        } else if let Some(reason) = self.go.error {
            problems.degraded("go_buildinfo_malformed", format!("invalid Go build info: {reason}"));
        }
        let list = self.go.list_found.take();
        if let (Some(form), Some(pointed)) = (self.go.pointers, &self.pointed)
            && let Some(toolchain) = pointed.toolchain(form)
        {
            return Some(BuildInfo { toolchain, list: list.unwrap_or_default() });
        }

        // esbuild removes the build info from its releases.
        let without_info = self.pointed.as_ref().filter(|_| self.go.pointers.is_none());
        if let Some(toolchain) = without_info.and_then(|it| it.linked_toolchain())
            && let Some(list) = list
        {
            return Some(BuildInfo { toolchain, list });
        }

        if self.go.pointers.is_some() || list.is_some() {
            problems.degraded(
                "go_toolchain_unknown",
                "cannot determine the Go version: the binary has no build ID, is not an ELF \
                 file, or is corrupt",
            );
        }
        list.map(|list| BuildInfo { toolchain: String::new(), list })
    }

    /// Returns the binary's function names if the list is complete.
    fn functions(&mut self, problems: &mut FileProblems) -> Option<Names> {
        self.functions.take()?.finish().unwrap_or_else(|reason| {
            let what =
                "cannot read the Go function table, so advisories are matched by version only";
            problems.info("go_functions_unknown", format!("{what}: {reason}"));
            None
        })
    }

    fn audit_json(&mut self, problems: &mut FileProblems) -> Option<Vec<u8>> {
        if self.is_audit_too_large {
            let what = "cargo-auditable dependency list is too large (limit: 8 MiB)";
            problems.degraded("rust_audit_malformed", what);
        }
        if let Some(section) = self.audit_section.take() {
            let json = section.complete().ok_or("cargo-auditable dependency list is truncated");
            return match json.and_then(|bytes| rust::inflate(&bytes)) {
                Ok(json) => Some(json),
                Err(reason) => {
                    problems.degraded("rust_audit_malformed", reason);
                    None
                }
            };
        }
        let Format::Elf(elf) = self.format else { return None };
        let table = self.section_table.take().and_then(RangeCapture::complete);
        let mut candidates = std::mem::take(&mut self.audit.candidates);
        let real = match &table {
            Some(table) => candidates
                .iter()
                .position(|(offset, length, _)| elf.has_section(table, *offset, *length)),
            // Without section headers, accept the first candidate.
            None => (!candidates.is_empty()).then_some(0),
        };
        if let Some(index) = real {
            return Some(candidates.swap_remove(index).2);
        }
        let error = self
            .audit
            .active
            .map(|_| "cargo-auditable dependency list is truncated")
            .or(self.audit.error)
            .or((!self.audit.searching && self.has_section(b"\0.dep-v0\0")).then_some(
                "cargo-auditable dependency list was not found (limit: 200000 possible starts)",
            ));
        if let Some(reason) = error {
            problems.degraded("rust_audit_malformed", reason);
        } else if !candidates.is_empty() {
            let message =
                "ignored a cargo-auditable dependency list that is not in its own section";
            problems.info("rust_audit_unconfirmed", message);
        }
        None
    }
}

impl Go {
    fn offer_info(&mut self, base: u64, bytes: &[u8]) {
        let Some(info) = &mut self.info else { return };
        let Some(new) = part(base, bytes, info.next) else { return };
        info.bytes.extend_from_slice(new);
        info.next += new.len() as u64;
        match golang::inline(&info.bytes) {
            Inline::More => {}
            Inline::Bad(reason) => {
                self.error = Some(reason);
                self.info = None;
            }
            Inline::Done(found) => {
                self.found = Some(found);
                self.info = None;
                self.list = None;
            }
        }
    }

    fn offer_list(&mut self, base: u64, bytes: &[u8]) {
        let Some(list) = &mut self.list else { return };
        let Some(new) = part(base, bytes, list.next) else { return };
        // The end marker may span two chunks.
        let from = list.bytes.len().saturating_sub(golang::LIST_END.len());
        list.bytes.extend_from_slice(new);
        list.next += new.len() as u64;
        if let Some(at) = memmem::find(&list.bytes[from..], golang::LIST_END) {
            list.bytes.truncate(from + at + golang::LIST_END.len());
            self.list_found = Some(golang::unmarked(&list.bytes)).filter(|list| !list.is_empty());
            self.list = None;
        } else if list.bytes.len() > GO_INFO_BYTES_MAX {
            self.list = None;
        }
    }
}

fn has_any(bytes: &[u8], marks: &[&[u8]]) -> bool {
    marks.iter().any(|mark| memmem::find(bytes, mark).is_some())
}

/// Returns true if the binary has Go's build ID note (name `Go`, type 4), which Go's linker writes
/// directly after the program headers.
fn has_go_note(head: &[u8]) -> bool {
    memmem::find_iter(head, b"Go\0\0").any(|at| {
        let words = |order| {
            let word = |back: usize| u32_at(head, at.checked_sub(back)?, order);
            (word(12), word(4)) == (Some(4), Some(4))
        };
        words(Order::Little) || words(Order::Big)
    })
}
