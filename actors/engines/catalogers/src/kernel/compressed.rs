//! Decompresses gzip (RFC 1952), zstd (RFC 8878) and xz (tukaani.org, "The .xz File Format" 1.2),
//! detected by their magic bytes. For xz, only the first block is read and LZMA2 must be the only
//! filter, which is how the kernel build writes modules.

use super::limits::{INFLATED_BYTES_MAX, XZ_WINDOW_BYTES_MAX};
use crate::limits::ZSTD_WINDOW_LOG_MAX;
use flate2::bufread::GzDecoder;
use lzma_rust2::Lzma2Reader;
use std::borrow::Cow;
use std::io::Read;

const XZ_MAGIC: &[u8] = b"\xfd7zXZ\0";
const XZ_STREAM_HEADER_BYTES: usize = 12;
const XZ_FILTER_LZMA2: u64 = 0x21;
/// Memory that the LZMA2 reader needs in addition to its window.
const XZ_OVERHEAD_KIB: u32 = 1024;

/// Returns a module's content, decompressed if necessary.
pub(super) fn inflate<'a>(bytes: &'a [u8], name: &str) -> Result<Cow<'a, [u8]>, &'static str> {
    match reader(bytes)? {
        Some(reader) => all(reader).map(Cow::Owned),
        None if name.ends_with(".ko") => Ok(Cow::Borrowed(bytes)),
        None => Err("file has a compression extension, but is not gzip, xz or zstd data"),
    }
}

/// Returns a streaming decompressor, or `None` if the data is in none of the three formats.
pub(crate) fn reader<'a>(bytes: &'a [u8]) -> Result<Option<Box<dyn Read + 'a>>, &'static str> {
    if bytes.starts_with(b"\x1f\x8b") {
        return Ok(Some(Box::new(GzDecoder::new(bytes))));
    }
    if bytes.starts_with(b"\x28\xb5\x2f\xfd") {
        let mut decoder = zstd::stream::read::Decoder::with_buffer(bytes)
            .map_err(|_| "failed to initialize the zstd decoder")?;
        decoder
            .window_log_max(ZSTD_WINDOW_LOG_MAX)
            .map_err(|_| "failed to initialize the zstd decoder")?;
        return Ok(Some(Box::new(decoder)));
    }
    if bytes.starts_with(XZ_MAGIC) {
        let (window, at) = xz_block(bytes).ok_or(
            "unsupported xz header (expected only LZMA2, with a window of at most 64 MiB)",
        )?;
        let rest = bytes.get(at..).ok_or("xz data is truncated")?;
        let kib = window / 1024 + XZ_OVERHEAD_KIB;
        let reader = Lzma2Reader::new_mem_limit(rest, window, kib, None);
        return Ok(Some(Box::new(reader.map_err(|_| "failed to initialize the xz decoder")?)));
    }
    Ok(None)
}

fn all(reader: impl Read) -> Result<Vec<u8>, &'static str> {
    let mut inflated = Vec::new();
    let read = reader.take(INFLATED_BYTES_MAX + 1).read_to_end(&mut inflated);
    if read.is_err() {
        return Err("failed to decompress the kernel module");
    }
    if inflated.len() as u64 > INFLATED_BYTES_MAX {
        return Err("decompressed kernel module exceeds 256 MiB");
    }
    Ok(inflated)
}

/// Returns the window size and data offset of the first block.
fn xz_block(bytes: &[u8]) -> Option<(u32, usize)> {
    let header = bytes.get(XZ_STREAM_HEADER_BYTES..)?;
    let header_bytes = (usize::from(*header.first()?) + 1) * 4;
    let flags = *header.get(1)?;
    let mut rest = header.get(2..header_bytes)?;
    // Skip the optional compressed and uncompressed sizes. Exactly one filter must follow.
    for bit in [0x40, 0x80] {
        if flags & bit != 0 {
            vli(&mut rest)?;
        }
    }
    if flags & 0x3f != 0 || vli(&mut rest)? != XZ_FILTER_LZMA2 || vli(&mut rest)? != 1 {
        return None;
    }
    let bits = u32::from(*rest.first()?);
    // Sizes alternate between 2^n and 3·2^n; 40 means 4 GiB.
    let window = (2 | (bits & 1)).checked_shl(bits / 2 + 11).filter(|_| bits < 40)?;
    (window <= XZ_WINDOW_BYTES_MAX).then_some((window, XZ_STREAM_HEADER_BYTES + header_bytes))
}

/// Reads a variable-length integer: seven bits per byte, least significant first.
fn vli(rest: &mut &[u8]) -> Option<u64> {
    let mut value = 0u64;
    for index in 0..9 {
        let (byte, behind) = rest.split_first()?;
        *rest = behind;
        value |= u64::from(byte & 0x7f) << (index * 7);
        if byte & 0x80 == 0 {
            return Some(value);
        }
    }
    None
}
