//! Finds the application that a bundler has embedded in a binary.
//!
//! `bundle` and `native_image` read the two formats that list their packages, and `packers`
//! recognizes the formats that do not. Only the few regions that `layout` derives from the headers
//! are searched. This is fast, and it distinguishes an application from the plain runtime, which
//! has the same markers among its constants.

mod bundle;
mod layout;
mod native_image;
mod packers;

pub use self::packers::PYINSTALLER;

use self::bundle::Bundle;
use self::layout::{Layout, Region};
use self::native_image::NativeImage;
use super::elf::Section;
use super::limits::MARKER_BYTES_MAX;
use super::scan::{Format, RangeCapture};
use crate::CatalogResult;
use kedge_artifact::problem::Problem;
use std::ops::Range;

/// Problem code for an executable whose packages cannot be listed.
pub const PACKED_NOT_READ: &str = "packed_executable_not_read";

/// Problem code for a GraalVM native executable without a usable SBOM.
pub const NATIVE_IMAGE_NOT_READ: &str = "native_image_not_read";

const REMEDY: &str = "attach or scan an SBOM made by the project's build tool";

/// Search state of one binary.
pub(super) struct Embedded {
    format: Format,
    /// Go binaries are not searched: their debug information looks like an overlay.
    is_go: bool,
    layout: Layout,
    /// The ELF program headers, until they are complete. Tools that add a segment move them.
    program_table: Option<RangeCapture>,
    /// The end of the previous chunk, for markers that span two chunks.
    carry: Vec<u8>,
    packer: Option<&'static str>,
    bundle: Bundle,
    native_image: NativeImage,
}

impl Embedded {
    pub(super) fn new(format: Format, head: &[u8], is_go: bool) -> Self {
        let program_table = match format {
            Format::Elf(elf) => elf.program_table().map(RangeCapture::new),
            Format::Pe | Format::MachO | Format::MachOFat => None,
        };

        let mut bundle = Bundle::default();
        bundle.find_signature(head);

        Self {
            format,
            is_go,
            layout: Layout::of_head(format, head),
            program_table,
            carry: Vec::new(),
            packer: packers::of_head(format, head),
            bundle,
            native_image: NativeImage::default(),
        }
    }

    /// Consumes the chunk at file offset `base`.
    pub(super) fn feed(&mut self, base: u64, chunk: &[u8]) {
        self.read_program_table(base, chunk);
        if self.is_go {
            return;
        }

        let mut seam = std::mem::take(&mut self.carry);
        let seam_base = base - seam.len() as u64;
        seam.extend_from_slice(&chunk[..chunk.len().min(MARKER_BYTES_MAX)]);
        self.search(seam_base, &seam);

        if chunk.len() > MARKER_BYTES_MAX {
            self.search(base, chunk);
            seam.extend_from_slice(&chunk[chunk.len() - MARKER_BYTES_MAX..]);
        }

        seam.drain(..seam.len().saturating_sub(MARKER_BYTES_MAX));
        self.carry = seam;
    }

    fn read_program_table(&mut self, base: u64, chunk: &[u8]) {
        let Format::Elf(elf) = self.format else { return };
        let Some(table) = &mut self.program_table else { return };

        table.offer(base, chunk);
        if table.is_complete() {
            self.layout = Layout::of_elf(&elf, table);
            self.program_table = None;
        }
    }

    /// Windows overlap, so a marker may be found twice.
    fn search(&mut self, base: u64, window: &[u8]) {
        for (region, range) in &self.layout.regions {
            let Some((start, bytes)) = clip(base, window, range) else { continue };

            self.packer = self.packer.or_else(|| packers::of_region(*region, bytes));
            if *region == Region::Variables {
                self.bundle.find_signature(bytes);
                self.native_image.search(start, bytes);
            }
        }

        self.bundle.offer(base, window);
        self.native_image.offer(base, window);
    }

    /// Returns the embedded packages, or a gap.
    pub(super) fn finish(
        &self,
        path: &str,
        sections: &[Section<'_>],
        is_native_image: bool,
    ) -> CatalogResult {
        let mut packer = self.packer.or_else(|| packers::of_sections(sections));
        let mut found = CatalogResult::default();

        if is_native_image {
            found = self.native_image.finish(path);
        } else if let Some(listed) = self.bundle.packages(path) {
            found = listed;
        } else if self.bundle.is_present() {
            packer = Some("the .NET single-file bundler");
        }

        let name = crate::places::file_name(path);
        let is_program =
            !super::is_library(name) && !name.ends_with(".debug") && !name.ends_with(".dbg");
        if let Some(packer) = packer.filter(|_| is_program) {
            let what =
                format!("the packages in an executable built with {packer} are unknown; {REMEDY}");
            found.problems.push(Problem::degraded(PACKED_NOT_READ, format!("/{path}"), what));
        }

        found.is_executable = is_program && self.layout.can_start(self.format, name);
        found
    }
}

/// Returns the part of a window that is inside `range`, and its file offset.
fn clip<'a>(base: u64, window: &'a [u8], range: &Range<u64>) -> Option<(u64, &'a [u8])> {
    let start = range.start.max(base);
    let end = range.end.min(base + window.len() as u64);

    (start < end).then(|| (start, &window[(start - base) as usize..(end - base) as usize]))
}
