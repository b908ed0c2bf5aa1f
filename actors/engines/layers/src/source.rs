//! Buffers, counts and hashes the compressed bytes of a layer.

use crate::layer::LayerError;
use crate::limits::CHUNK_BYTES;
use kedge_artifact::digest::Digest;
use kedge_sha256::Sha256;
use std::io::{self, BufRead, Read};

pub(crate) struct Source<R> {
    inner: R,
    buffer: Box<[u8]>,
    start: usize,
    end: usize,
    /// Buffer offset of the first byte that is not hashed yet.
    hashed: usize,
    hasher: Sha256,
    /// Bytes read so far.
    pub(crate) read: u64,
    bytes_max: u64,
    size: Option<u64>,
    /// The error that ended the source. Stored here because decompressors pass on only the error
    /// kind.
    pub(crate) failed: Option<LayerError>,
}

impl<R: Read> Source<R> {
    /// Creates a source that fails after more than `size` or `bytes_max` bytes.
    pub(crate) fn new(inner: R, size: Option<u64>, bytes_max: u64) -> Self {
        Self {
            inner,
            buffer: vec![0; CHUNK_BYTES].into_boxed_slice(),
            start: 0,
            end: 0,
            hashed: 0,
            hasher: Sha256::new(),
            read: 0,
            bytes_max,
            size,
            failed: None,
        }
    }

    /// Appends one read to the buffer. Returns false at the end of the input.
    fn more(&mut self) -> Result<bool, LayerError> {
        let count = loop {
            match self.inner.read(&mut self.buffer[self.end..]) {
                Ok(count) => break count,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(LayerError::Read(error)),
            }
        };
        self.end += count;
        self.read += count as u64;
        if let Some(expected) = self.size
            && self.read > expected
        {
            return Err(LayerError::BlobSize { expected, found: self.read });
        }
        if self.read > self.bytes_max {
            return Err(LayerError::Limit { limit: "compressed bytes", max: self.bytes_max });
        }
        Ok(count > 0)
    }

    /// Hashes the pending bytes and adds `bytes` to `other`, which is faster than doing both
    /// separately. If this is not called, [`Source::fill`] hashes the bytes before overwriting
    /// them.
    pub(crate) fn hash_with(&mut self, other: &mut Sha256, bytes: &[u8]) {
        self.hasher.update_both(&self.buffer[self.hashed..self.end], other, bytes);
        self.hashed = self.end;
    }

    fn hash(&mut self) {
        self.hasher.update(&self.buffer[self.hashed..self.end]);
        self.hashed = self.end;
    }

    /// Returns at least `least` buffered bytes, unless the input ends first. `least` must be far
    /// below the buffer size. An error is stored in `failed`.
    pub(crate) fn fill(&mut self, least: usize) -> Result<&[u8], ()> {
        while self.end - self.start < least {
            self.hash();
            self.buffer.copy_within(self.start..self.end, 0);
            self.end -= self.start;
            (self.start, self.hashed) = (0, self.end);
            match self.more() {
                Ok(true) => {}
                Ok(false) => break,
                Err(error) => {
                    (self.start, self.end, self.hashed) = (0, 0, 0);
                    self.failed = Some(error);
                    return Err(());
                }
            }
        }
        Ok(&self.buffer[self.start..self.end])
    }

    /// Consumes the next bytes without a copy, and returns their number for [`Source::last`].
    pub(crate) fn advance(&mut self) -> Result<usize, ()> {
        let count = self.fill(1)?.len();
        self.start += count;
        Ok(count)
    }

    pub(crate) fn last(&self, count: usize) -> &[u8] {
        &self.buffer[self.start - count..self.start]
    }

    /// Discards the remaining input and returns the digest and size of the whole blob. Also returns
    /// an earlier stored error.
    pub(crate) fn drain(&mut self) -> Result<(Digest, u64), LayerError> {
        if let Some(error) = self.failed.take() {
            return Err(error);
        }
        loop {
            self.hash();
            (self.start, self.end, self.hashed) = (0, 0, 0);
            if !self.more()? {
                break;
            }
        }
        let digest = std::mem::take(&mut self.hasher).finalize();
        Ok((Digest::from_bytes(digest), self.read))
    }
}

impl<R: Read> Read for Source<R> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let available = self.fill_buf()?;
        let count = available.len().min(out.len());
        out[..count].copy_from_slice(&available[..count]);
        self.consume(count);
        Ok(count)
    }
}

impl<R: Read> BufRead for Source<R> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        self.fill(1).map_err(|()| io::Error::other("layer source failed"))
    }

    fn consume(&mut self, count: usize) {
        self.start = (self.start + count).min(self.end);
    }
}
