//! Finds the toolchain version of binaries that are older than Go 1.18, or lack build info.
//!
//! Older build info points to a string header in the writable data, and that header points to the
//! version string. The scan must follow both pointers without buffering the whole binary. It
//! therefore buffers only the writable data, which is small, and every string that could be the
//! version.

use super::RangeCapture;
use crate::binary::golang::Form;
use crate::binary::limits::{GO_DATA_BYTES_MAX, GO_VERSION_BYTES_MAX, GO_VERSION_TEXTS_MAX};
use crate::binary::memory::Memory;
use memchr::memmem;
use std::ffi::CStr;

/// Prefix of a version string.
const START: &[u8] = b"go1.";

pub(super) struct LegacyToolchain {
    memory: Memory,
    data: Option<RangeCapture>,
    /// File offset and first bytes of each candidate string.
    texts: Vec<(u64, Vec<u8>)>,
}

impl LegacyToolchain {
    pub(super) fn new(memory: Memory) -> Self {
        let data = memory.data().map(|mut range| {
            range.end = range.end.min(range.start.saturating_add(GO_DATA_BYTES_MAX));
            RangeCapture::new(range)
        });
        Self { memory, data, texts: Vec::new() }
    }

    /// Consumes bytes at file offset `base`.
    pub(super) fn offer(&mut self, base: u64, bytes: &[u8]) {
        if let Some(data) = &mut self.data {
            data.offer(base, bytes);
        }
    }

    /// Searches for candidates that start in the first `search_len` bytes of `window`.
    pub(super) fn search(&mut self, base: u64, window: &[u8], search_len: usize) {
        let within = &window[..window.len().min(search_len + START.len() - 1)];
        let left = GO_VERSION_TEXTS_MAX - self.texts.len();
        for at in memmem::find_iter(within, START).take(left) {
            let end = window.len().min(at + GO_VERSION_BYTES_MAX);
            self.texts.push((base + at as u64, window[at..end].to_vec()));
        }
    }

    /// Follows the build info's pointers and returns the version string.
    pub(super) fn toolchain(&self, form: Form) -> Option<String> {
        let Form::Pointers { version, wide, order } = form else { return None };
        if self.memory.wide != wide || self.memory.order != order {
            return None;
        }
        let pointer_bytes = if wide { 8 } else { 4 };
        let header = self.data(self.memory.offset_of(version)?, pointer_bytes * 2)?;
        let text = self.memory.offset_of(self.memory.word(header, 0)?)?;
        let length = usize::try_from(self.memory.word(header, pointer_bytes)?).ok()?;
        let known = self.texts.binary_search_by_key(&text, |(offset, _)| *offset);
        let bytes = match known {
            Ok(index) => self.texts[index].1.get(..length)?,
            Err(_) => self.data(text, length).filter(|bytes| bytes.starts_with(b"devel"))?,
        };
        (length <= GO_VERSION_BYTES_MAX).then(|| String::from_utf8_lossy(bytes).into_owned())
    }

    /// Returns the version that the linker has stored for `runtime.Version`. Unlike the strings of the source
    /// code, it ends with a zero byte.
    pub(super) fn linked_toolchain(&self) -> Option<String> {
        let texts = self.texts.iter().filter_map(|(_, text)| CStr::from_bytes_until_nul(text).ok());
        let is_release = |text: &&str| {
            let numbers = text[START.len()..].split('.');
            numbers.map(str::parse::<u16>).all(|number| number.is_ok())
        };

        let mut versions = texts.filter_map(|text| text.to_str().ok()).filter(is_release);
        let version = versions.next()?;
        versions.all(|other| other == version).then(|| version.to_owned())
    }

    fn data(&self, offset: u64, length: usize) -> Option<&[u8]> {
        let data = self.data.as_ref()?;
        let start = usize::try_from(offset.checked_sub(data.range.start)?).ok()?;
        data.bytes.get(start..start.checked_add(length)?)
    }
}
