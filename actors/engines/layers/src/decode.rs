//! Decompresses a layer blob into tar bytes, and verifies its digest and size against the
//! descriptor.

use crate::gunzip::{Gunzip, GunzipError};
use crate::layer::{LayerError, LayerExpectation, Limits};
use crate::limits::CHUNK_BYTES;
use crate::source::Source;
use kedge_artifact::digest::Digest;
use kedge_sha256::Sha256;
use std::io::{self, Read};

/// How a layer blob is compressed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Encoding {
    /// gzip, one or many members (RFC 1952).
    Gzip,
    /// zstd, one or many frames (RFC 8878).
    Zstd,
    /// Not compressed.
    Plain,
    /// Not declared by the source; detected from the first bytes.
    Detect,
}

impl Encoding {
    /// Returns the encoding of a layer media type, or `None` if the type is unsupported.
    #[must_use]
    pub fn of_media_type(media_type: &str) -> Option<Self> {
        if !media_type.contains(".layer.") && !media_type.contains(".rootfs.") {
            return None;
        }
        match media_type.rsplit_once(['+', '.']).map(|(_, suffix)| suffix) {
            Some("gzip") => Some(Self::Gzip),
            Some("zstd") => Some(Self::Zstd),
            Some("tar") => Some(Self::Plain),
            _ => None,
        }
    }

    /// Returns the name used in messages and cache keys.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Gzip => "gzip",
            Self::Zstd => "zstd",
            Self::Plain => "plain tar",
            Self::Detect => "detected",
        }
    }
}

/// Detects the encoding from its magic number (RFC 1952; RFC 8878 frames and skippable frames). The
/// error is the name of a recognized but unsupported format.
fn sniff(head: &[u8]) -> Result<Encoding, &'static str> {
    match head {
        [0x1f, 0x8b, ..] => Ok(Encoding::Gzip),
        [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..] => Ok(Encoding::Zstd),
        [0xfd, b'7', b'z', b'X', b'Z', 0, ..] => Err("xz"),
        [b'B', b'Z', b'h', ..] => Err("bzip2"),
        [0x04, 0x22, 0x4d, 0x18, ..] => Err("lz4"),
        [0x5d, 0, 0, ..] => Err("lzma"),
        _ => Ok(Encoding::Plain),
    }
}

enum Inflate<R: Read> {
    Gzip(Box<Gunzip<R>>),
    Zstd(Box<zstd::stream::read::Decoder<'static, Source<R>>>),
    Plain(Box<Source<R>>),
}

/// Yields the tar bytes of a layer blob, and verifies the blob's size and digest at the end of the
/// stream.
pub struct Decoder<R: Read> {
    inflate: Inflate<R>,
    encoding: Encoding,
    digest: Option<Digest>,
    size: Option<u64>,
    inflated: u64,
    limits: Limits,
    blob: Option<(Digest, u64)>,
}

/// Starts decoding a layer blob. As in container runtimes, the first bytes determine the encoding,
/// which [`Decoder::encoding`] returns. Fails if the first read fails or the compression is
/// unsupported.
pub fn decode<R: Read>(
    reader: R,
    encoding: Encoding,
    expected: &LayerExpectation,
    limits: &Limits,
) -> Result<Decoder<R>, LayerError> {
    let mut source = Source::new(reader, expected.size, limits.blob_bytes_max);
    let found = first_bytes(&mut source, encoding)?;
    let inflate = match found {
        Encoding::Gzip => Inflate::Gzip(Box::new(Gunzip::new(source))),
        Encoding::Zstd => {
            let mut decoder = zstd::stream::read::Decoder::with_buffer(source)
                .map_err(|error| corrupt(Encoding::Zstd, &error))?;
            decoder
                .window_log_max(kedge_catalogers::limits::ZSTD_WINDOW_LOG_MAX)
                .map_err(|error| corrupt(Encoding::Zstd, &error))?;
            Inflate::Zstd(Box::new(decoder))
        }
        Encoding::Plain | Encoding::Detect => Inflate::Plain(Box::new(source)),
    };
    Ok(Decoder {
        inflate,
        encoding: found,
        digest: expected.digest,
        size: expected.size,
        inflated: 0,
        limits: limits.clone(),
        blob: None,
    })
}

/// Detects the encoding without consuming input. Waits for six bytes, so that short reads from a
/// slow socket do not change the result.
fn first_bytes<R: Read>(source: &mut Source<R>, stated: Encoding) -> Result<Encoding, LayerError> {
    let head = match source.fill(6) {
        Ok(head) => &head[..head.len().min(6)],
        Err(()) => return Err(source.drain().expect_err("the source failed")),
    };
    if head.is_empty() {
        return Ok(Encoding::Plain);
    }
    sniff(head).map_err(|found| LayerError::Compression {
        stated: stated.as_str(),
        found: found.to_owned(),
    })
}

fn corrupt(encoding: Encoding, error: &io::Error) -> LayerError {
    if error.kind() == io::ErrorKind::UnexpectedEof {
        return LayerError::Truncated { encoding: encoding.as_str() };
    }
    LayerError::Corrupt { encoding: encoding.as_str(), message: error.to_string() }
}

impl<R: Read> Decoder<R> {
    /// Returns the detected encoding, which may differ from the descriptor's.
    #[must_use]
    pub const fn encoding(&self) -> Encoding {
        self.encoding
    }

    /// Returns the digest and size of the blob, or `None` before the end of the stream.
    #[must_use]
    pub const fn blob(&self) -> Option<(Digest, u64)> {
        self.blob
    }

    fn source(&mut self) -> &mut Source<R> {
        match &mut self.inflate {
            Inflate::Gzip(decoder) => &mut decoder.source,
            Inflate::Zstd(decoder) => decoder.get_mut(),
            Inflate::Plain(source) => source,
        }
    }

    /// Reads the rest of the blob without decompressing it, and verifies its size and digest. Also
    /// called after an error, so that corruption in transit is reported as a digest mismatch and
    /// not as an invalid tar.
    pub fn verify(&mut self) -> Result<(Digest, u64), LayerError> {
        if let Some(blob) = self.blob {
            return Ok(blob);
        }
        let (expected_digest, expected_size) = (self.digest, self.size);
        let (digest, size) = self.source().drain()?;
        if let Some(expected) = expected_size
            && expected != size
        {
            return Err(LayerError::BlobSize { expected, found: size });
        }
        if let Some(expected) = expected_digest
            && expected != digest
        {
            return Err(LayerError::BlobDigest { expected, found: digest });
        }
        self.blob = Some((digest, size));
        Ok((digest, size))
    }

    /// Returns the size of the scratch buffer that [`Decoder::next_chunk`] needs.
    #[must_use]
    pub const fn scratch_bytes(&self) -> usize {
        match self.inflate {
            Inflate::Gzip(_) | Inflate::Plain(_) => 0,
            Inflate::Zstd(_) => CHUNK_BYTES,
        }
    }

    /// Returns the next tar bytes, from the decoder's own buffer or from `scratch`. Returns an
    /// empty slice at the end, after verifying the blob's size and digest.
    pub fn next_chunk<'a>(&'a mut self, scratch: &'a mut [u8]) -> Result<&'a [u8], LayerError> {
        let count = self.read(scratch)?;
        Ok(self.last(count, scratch))
    }

    /// Like [`Decoder::next_chunk`], and adds the chunk to the tar hash. This is faster than
    /// hashing separately, because part of the blob is hashed at the same time.
    pub fn next_hashed_chunk<'a>(
        &'a mut self,
        scratch: &'a mut [u8],
        tar: &mut Sha256,
    ) -> Result<&'a [u8], LayerError> {
        let count = self.read(scratch)?;
        match &mut self.inflate {
            Inflate::Gzip(decoder) => decoder.hash_last(count, tar),
            Inflate::Zstd(decoder) => decoder.get_mut().hash_with(tar, &scratch[..count]),
            Inflate::Plain(source) => tar.update(source.last(count)),
        }
        Ok(self.last(count, scratch))
    }

    /// Returns the most recent chunk.
    fn last<'a>(&'a self, count: usize, scratch: &'a [u8]) -> &'a [u8] {
        match &self.inflate {
            Inflate::Gzip(decoder) => decoder.last(count),
            Inflate::Zstd(_) => &scratch[..count],
            Inflate::Plain(source) => source.last(count),
        }
    }

    /// Decompresses the next chunk and returns its length.
    fn read(&mut self, scratch: &mut [u8]) -> Result<usize, LayerError> {
        let read = match &mut self.inflate {
            Inflate::Gzip(decoder) => decoder.next().map(<[u8]>::len),
            Inflate::Zstd(decoder) => decoder.read(scratch).map_err(|error| stream_error(&error)),
            Inflate::Plain(source) => source.advance().map_err(|()| GunzipError::Source),
        };
        match read {
            Ok(0) => self.verify().map(|_| 0),
            Ok(count) => self.count(count),
            Err(error) => Err(self.failed(error)),
        }
    }

    /// Converts a stream error. A digest mismatch takes precedence, because it indicates corruption
    /// in transit.
    fn failed(&mut self, error: GunzipError) -> LayerError {
        if let Err(error) = self.verify() {
            return error;
        }
        let encoding = self.encoding.as_str();
        match error {
            GunzipError::Truncated | GunzipError::Source => LayerError::Truncated { encoding },
            GunzipError::Corrupt(message) => LayerError::Corrupt { encoding, message },
        }
    }

    fn count(&mut self, count: usize) -> Result<usize, LayerError> {
        self.inflated += count as u64;
        let (inflated, max) = (self.inflated, self.limits.tar_bytes_max);
        if inflated > max {
            return Err(LayerError::Limit { limit: "uncompressed bytes", max });
        }
        let ratio_max = self.limits.ratio_max;
        if inflated > self.limits.ratio_floor_bytes
            && inflated / ratio_max > self.source().read.max(1)
        {
            return Err(LayerError::Limit {
                limit: "uncompressed bytes per compressed byte",
                max: ratio_max,
            });
        }
        Ok(count)
    }
}

fn stream_error(error: &io::Error) -> GunzipError {
    if error.kind() == io::ErrorKind::UnexpectedEof {
        return GunzipError::Truncated;
    }
    GunzipError::Corrupt(error.to_string())
}
