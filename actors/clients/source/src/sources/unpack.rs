//! Decompresses image archives in the formats that `docker load` accepts, such as the output of
//! `docker save app | gzip`.

use crate::archive::open_file;
use crate::limits::XZ_MEMORY_KIB;
use lzma_rust2::XzReader;
use std::io::{self, BufReader, Cursor, Read};
use std::path::Path;

/// Bytes needed to detect the compression.
const MAGIC_BYTES: usize = 6;

/// Decompresses a stream, including concatenated members. An uncompressed stream is passed through.
pub(crate) fn unpacked(mut reader: impl Read + Send + 'static) -> io::Result<Box<dyn Read + Send>> {
    let mut head = Vec::new();
    reader.by_ref().take(MAGIC_BYTES as u64).read_to_end(&mut head)?;
    let packing = ArchiveCompression::of(&head);
    let whole = BufReader::with_capacity(64 << 10, Cursor::new(head).chain(reader));
    Ok(match packing {
        None => Box::new(whole),
        Some(ArchiveCompression::Gzip) => Box::new(flate2::read::MultiGzDecoder::new(whole)),
        Some(ArchiveCompression::Bzip2) => Box::new(bzip2::read::MultiBzDecoder::new(whole)),
        Some(ArchiveCompression::Xz) => {
            Box::new(XzReader::new_mem_limit(whole, true, XZ_MEMORY_KIB))
        }
        Some(ArchiveCompression::Zstd) => {
            Box::new(zstd::stream::read::Decoder::with_buffer(whole)?)
        }
    })
}

/// Returns true if the file is readable and has a compression that [`unpacked`] supports.
pub(crate) fn is_packed(path: &Path) -> bool {
    let mut head = Vec::new();
    let Ok(file) = open_file(path) else { return false };
    file.take(MAGIC_BYTES as u64).read_to_end(&mut head).is_ok()
        && ArchiveCompression::of(&head).is_some()
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ArchiveCompression {
    Gzip,
    Bzip2,
    Xz,
    Zstd,
}

impl ArchiveCompression {
    /// Detects the compression from its magic number (RFC 1952, RFC 8878, and the bzip2 and xz
    /// formats).
    fn of(head: &[u8]) -> Option<Self> {
        match head {
            [0x1f, 0x8b, ..] => Some(Self::Gzip),
            [b'B', b'Z', b'h', b'1'..=b'9', ..] => Some(Self::Bzip2),
            [0xfd, b'7', b'z', b'X', b'Z', 0] => Some(Self::Xz),
            [0x28, 0xb5, 0x2f, 0xfd, ..] => Some(Self::Zstd),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write as _;

    #[test]
    fn every_compression_round_trips() {
        let text = b"member by member ".repeat(5_000);
        let (first, second) = text.split_at(30_000);
        let gzip = |part: &[u8]| {
            let mut writer = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
            writer.write_all(part).unwrap();
            writer.finish().unwrap()
        };
        let bzip2 = |part: &[u8]| {
            let mut writer = bzip2::write::BzEncoder::new(Vec::new(), bzip2::Compression::fast());
            writer.write_all(part).unwrap();
            writer.finish().unwrap()
        };
        let zstd = |part: &[u8]| zstd::encode_all(part, 1).unwrap();
        for packed in [
            text.clone(),
            [gzip(first), gzip(second)].concat(),
            [bzip2(first), bzip2(second)].concat(),
            [zstd(first), zstd(second)].concat(),
        ] {
            let mut out = Vec::new();
            unpacked(Cursor::new(packed)).unwrap().read_to_end(&mut out).unwrap();
            assert!(out == text);
        }
        let mut cut = gzip(&text);
        cut.truncate(cut.len() / 2);
        let mut reader = unpacked(Cursor::new(cut)).unwrap();
        assert!(reader.read_to_end(&mut Vec::new()).is_err(), "a half is no archive");
    }
}
