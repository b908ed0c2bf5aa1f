//! Reads file content from prefetched ranges of a blob.

use super::Ranges;
use super::table::{Piece, Table};
use crate::limits::{RANGE_BYTES_MAX, RANGE_GAP_BYTES_MAX, RANGES_AHEAD};
use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt as _};
use kedge_artifact::digest::Digest;
use kedge_layers::decode::{Decoder, Encoding, decode};
use kedge_layers::layer::{LayerError, LayerExpectation, Limits};
use kedge_layers::limits::CHUNK_BYTES;
use kedge_sha256::Sha256;
use std::cell::RefCell;
use std::io::{self, Read};
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;
use tokio::runtime::Handle;

/// Returns the ranges that cover the selected files, merging nearby ones. Fails if the files are
/// not in table order.
pub(super) fn plan(table: &Table, wanted: &[bool]) -> Result<Vec<Range<u64>>, LayerError> {
    let mut ranges: Vec<Range<u64>> = Vec::new();
    let mut last = 0;
    let files = table.entries.iter().zip(wanted).filter(|(_, wanted)| **wanted);
    for piece in files.flat_map(|(entry, _)| &entry.pieces) {
        let Some(offset) = piece.offset else { continue };
        if offset < last {
            return Err(damaged(table.encoding, "the table of contents is not in order"));
        }
        last = offset;
        match ranges.last_mut() {
            Some(range) if offset <= range.end.saturating_add(RANGE_GAP_BYTES_MAX) => {
                range.end = range.end.max(piece.end);
            }
            _ => ranges.push(offset..piece.end),
        }
    }
    Ok(ranges)
}

pub(super) fn damaged(encoding: Encoding, what: &str) -> LayerError {
    LayerError::Corrupt { encoding: encoding.as_str(), message: what.to_owned() }
}

/// The current range and the stream of prefetched ranges.
struct Window {
    runtime: Handle,
    coming: BoxStream<'static, io::Result<(u64, Bytes)>>,
    at: u64,
    held: Bytes,
}

impl Window {
    fn new(runtime: Handle, ranges: Arc<dyn Ranges>, wanted: Vec<Range<u64>>) -> Self {
        let split = |range: Range<u64>| {
            let starts = range.clone().step_by(RANGE_BYTES_MAX as usize);
            starts.map(move |start| start..range.end.min(start + RANGE_BYTES_MAX))
        };
        let tasks = runtime.clone();
        let requests = stream::iter(wanted.into_iter().flat_map(split)).map(move |range| {
            let (ranges, start) = (Arc::clone(&ranges), range.start);
            // Spawn a task so that the download continues while the catalogers run.
            let task = tasks.spawn(async move { ranges.read(range).await });
            async move { Ok((start, task.await?.map_err(io::Error::other)?)) }
        });
        let coming = requests.buffered(RANGES_AHEAD).boxed();
        Self { runtime, coming, at: 0, held: Bytes::new() }
    }

    /// Reads bytes at `offset`, which must not be before the current range.
    fn read(&mut self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        while offset >= self.at + self.held.len() as u64 {
            let next = self.runtime.block_on(self.coming.next());
            (self.at, self.held) = next.ok_or(io::ErrorKind::UnexpectedEof)??;
        }
        let skip = offset.checked_sub(self.at).ok_or(io::ErrorKind::InvalidInput)?;
        let here = &self.held[usize::try_from(skip).map_err(io::Error::other)?..];
        let count = here.len().min(buffer.len());
        buffer[..count].copy_from_slice(&here[..count]);
        Ok(count)
    }
}

/// One compressed stream of the blob.
struct Stream {
    window: Rc<RefCell<Window>>,
    at: u64,
    end: u64,
}

impl Read for Stream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let left = usize::try_from(self.end - self.at).unwrap_or(usize::MAX).min(buffer.len());
        if left == 0 {
            return Ok(0);
        }
        let count = self.window.borrow_mut().read(self.at, &mut buffer[..left])?;
        self.at += count as u64;
        Ok(count)
    }
}

/// An open stream. Small files may share one.
struct Open {
    offset: u64,
    decoder: Decoder<Stream>,
    /// Uncompressed bytes consumed so far.
    position: u64,
    /// Decompressed bytes that are not consumed yet.
    rest: Vec<u8>,
}

/// Reads pieces in blob order.
pub(super) struct Pieces<'a> {
    window: Rc<RefCell<Window>>,
    encoding: Encoding,
    limits: &'a Limits,
    open: Option<Open>,
    scratch: Vec<u8>,
}

impl<'a> Pieces<'a> {
    pub(super) fn new(
        runtime: Handle,
        ranges: Arc<dyn Ranges>,
        wanted: Vec<Range<u64>>,
        encoding: Encoding,
        limits: &'a Limits,
    ) -> Self {
        let window = Rc::new(RefCell::new(Window::new(runtime, ranges, wanted)));
        Self { window, encoding, limits, open: None, scratch: vec![0; CHUNK_BYTES] }
    }

    /// Passes a piece to `take` in chunks, and verifies its digest against the table of contents.
    pub(super) fn read(
        &mut self,
        piece: &Piece,
        mut take: impl FnMut(&[u8]),
    ) -> Result<(), LayerError> {
        let Some(offset) = piece.offset else {
            self.scratch.fill(0);
            let mut left = piece.length;
            while left > 0 {
                let count = left.min(self.scratch.len() as u64);
                take(&self.scratch[..count as usize]);
                left -= count;
            }
            return Ok(());
        };
        let is_open = |open: &Open| open.offset == offset && open.position <= piece.inner;
        let mut open = match self.open.take().filter(is_open) {
            Some(open) => open,
            None => {
                let stream = Stream { window: Rc::clone(&self.window), at: offset, end: piece.end };
                let decoder =
                    decode(stream, self.encoding, &LayerExpectation::default(), self.limits)?;
                Open { offset, decoder, position: 0, rest: Vec::new() }
            }
        };
        let skip = piece.inner - open.position;
        open.read(skip, &mut self.scratch, |_| {})?;
        let mut hasher = Sha256::new();
        open.read(piece.length, &mut self.scratch, |bytes| {
            hasher.update(bytes);
            take(bytes);
        })?;
        let found = Digest::from_bytes(hasher.finalize());
        if piece.digest != Some(found) {
            return Err(damaged(
                self.encoding,
                "a file does not match its digest in the table of contents",
            ));
        }
        self.open = Some(open);
        Ok(())
    }
}

impl Open {
    fn read(
        &mut self,
        length: u64,
        scratch: &mut [u8],
        mut take: impl FnMut(&[u8]),
    ) -> Result<(), LayerError> {
        let mut left = length;
        self.position += length;
        while left > 0 {
            if self.rest.is_empty() {
                let chunk = self.decoder.next_chunk(scratch)?;
                if chunk.is_empty() {
                    return Err(LayerError::Truncated {
                        encoding: self.decoder.encoding().as_str(),
                    });
                }
                self.rest.extend_from_slice(chunk);
            }
            let count = self.rest.len().min(usize::try_from(left).unwrap_or(usize::MAX));
            take(&self.rest[..count]);
            self.rest.drain(..count);
            left -= count as u64;
        }
        Ok(())
    }
}
