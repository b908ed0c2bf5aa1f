//! Reads the `deps.json` of a .NET single-file application.
//!
//! The host program contains the offset of the bundle's header, followed by a signature. The offset
//! is zero in a host without a bundle. The header locates `deps.json`, which is never compressed.
//! Because the header follows the files, every text that starts like a `deps.json` is kept until
//! the header arrives.

use crate::binary::limits::{
    BUNDLE_HEADER_BYTES, BUNDLE_TEXT_BYTES_MAX, EMBEDDED_CANDIDATES_MAX, MARKER_BYTES_MAX,
};
use crate::binary::scan::RangeCapture;
use crate::octets::{Order, slice, u32_at, u64_at};
use crate::{CatalogResult, dotnet};
use memchr::{memchr, memmem};

const SIGNATURE: &[u8] = b"\x8b\x12\x02\xb9\x6a\x61\x20\x38\x72\x7b\x93\x02\x14\xd7\xa0\x32\
    \x13\xf5\xb9\xe6\xef\xae\x33\x18\xee\x3b\x2d\xce\x24\xb3\x6a\xae";

const FIRST_KEY: &[u8] = b"\"runtimeTarget\"";

#[derive(Default)]
pub(super) struct Bundle {
    header: Option<RangeCapture>,
    /// Each text runs from [`FIRST_KEY`] to the next NUL byte.
    texts: Vec<RangeCapture>,
}

impl Bundle {
    pub(super) fn is_present(&self) -> bool {
        self.header.is_some()
    }

    pub(super) fn find_signature(&mut self, bytes: &[u8]) {
        if self.is_present() {
            return;
        }

        self.header = memmem::find_iter(bytes, SIGNATURE).find_map(|at| {
            let start = u64_at(bytes, at.checked_sub(8)?, Order::Little).filter(|it| *it > 0)?;
            Some(RangeCapture::new(start..start.saturating_add(BUNDLE_HEADER_BYTES)))
        });
    }

    pub(super) fn offer(&mut self, base: u64, window: &[u8]) {
        let Some(header) = &mut self.header else { return };
        header.offer(base, window);

        for start in memmem::find_iter(window, FIRST_KEY).map(|at| base + at as u64) {
            let is_new = self.texts.last().is_none_or(|last| last.range.start < start);
            if is_new && self.texts.len() < EMBEDDED_CANDIDATES_MAX {
                self.texts.push(RangeCapture::new(start..start + BUNDLE_TEXT_BYTES_MAX));
            }
        }

        for text in &mut self.texts {
            let known = text.bytes.len();
            text.offer(base, window);

            if let Some(end) = memchr(0, &text.bytes[known..]) {
                text.bytes.truncate(known + end);
                text.range.end = text.range.start + text.bytes.len() as u64;
            }
        }
    }

    /// Returns `None` if there is no bundle, or if its `deps.json` was not found.
    pub(super) fn packages(&self, path: &str) -> Option<CatalogResult> {
        let (offset, length) = locate_deps(&self.header.as_ref()?.bytes)?;

        // Only a brace and white space precede the first key.
        let text = self.texts.iter().find(|text| text.range.start > offset)?;
        let skipped =
            Some(text.range.start - offset).filter(|it| *it <= MARKER_BYTES_MAX as u64)?;
        let rest = slice(&text.bytes, 0, length.checked_sub(skipped)?)?;

        Some(dotnet::deps::CATALOGER.read(path, &[b"{", rest].concat()))
    }
}

/// Returns the offset and length of `deps.json`. They follow the major and minor version, the file
/// count and a length-prefixed ID. Version 1 (.NET Core 3) lacks them.
fn locate_deps(header: &[u8]) -> Option<(u64, u64)> {
    if u32_at(header, 0, Order::Little)? < 2 {
        return None;
    }

    let at = 13 + usize::from(*header.get(12)?);
    Some((u64_at(header, at, Order::Little)?, u64_at(header, at + 8, Order::Little)?))
}
