//! The protocol between parent and child.
//!
//! A request (`Order`) is a length-prefixed bincode value. The pipe for a layer's bytes is passed
//! with it as a file descriptor. Replies can be large, so they are streamed in chunks and never
//! buffered whole. Both sides run the same binary, so the encoding needs no version.

use crate::limits::{CHILD_ORDER_BYTES_MAX, CHILD_REPLY_BYTES_MAX};
use kedge_artifact::digest::Digest;
use kedge_catalogers::Selection;
use kedge_catalogers::binary::UserClassifiers;
use kedge_layers::decode::Encoding;
use kedge_layers::extras::ExtrasSpec;
use kedge_layers::layer::{LayerError, LayerExpectation, LayerFacts, Limits};
use kedge_layers::linked::LinkNames;
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer,
    SendAncillaryMessage, SendFlags, recvmsg, sendmsg,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::HashSet;
use std::io::{self, IoSlice, IoSliceMut, Read, Write};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

/// Bytes of one chunk of a reply.
const CHUNK: usize = 64 << 10;

/// The resource limits of a child.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChildBudget {
    /// Memory in bytes. The parent kills a child that exceeds it, and the kernel's limit is
    /// slightly higher.
    pub memory_bytes: u64,
    /// CPU time of all threads, in seconds.
    pub cpu_seconds: u64,
}

/// The sandbox features that are active in a child.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sandbox {
    /// Resource limits are in effect.
    pub rlimits: bool,
    /// System calls are filtered.
    pub seccomp: bool,
}

/// A request from the parent.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Order {
    /// The first request, which sets the limits for all later ones.
    Begin { budget: ChildBudget, limits: WireLimits },
    /// Reads a layer from the descriptor passed with this request. `threads` is the total thread
    /// limit for the last layer, and zero for the others.
    Read { id: u32, encoding: WireEncoding, expected: WireExpected, threads: usize },
}

/// A reply from the child.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Reply {
    /// The child has entered the sandbox and accepts requests.
    Ready(Sandbox),
    Layer {
        id: u32,
        outcome: Box<Outcome>,
    },
}

#[expect(clippy::large_enum_variant, reason = "always boxed")]
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Outcome {
    Facts(LayerFacts),
    Refused(Refusal),
    Panicked(String),
}

/// Serializable [`Limits`]. Each side has its own budget and gate.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct WireLimits {
    blob_bytes_max: u64,
    tar_bytes_max: u64,
    ratio_max: u64,
    ratio_floor_bytes: u64,
    entries_max: u64,
    path_bytes_max: u64,
    held_bytes_max: u64,
    catalogers: String,
    /// The user's classifier file, verified by the parent.
    classifiers: String,
    capture: bool,
    extras: ExtrasSpec,
    links: Option<LinkNames>,
}

impl WireLimits {
    pub(super) fn of(limits: &Limits) -> Self {
        // Destructure exhaustively, so that a new field cannot be forgotten.
        let Limits {
            blob_bytes_max,
            tar_bytes_max,
            ratio_max,
            ratio_floor_bytes,
            entries_max,
            path_bytes_max,
            held,
            bodies: _,
            catalogers,
            classifiers,
            capture,
            extras,
            reserve: _,
            links,
        } = limits;
        Self {
            blob_bytes_max: *blob_bytes_max,
            tar_bytes_max: *tar_bytes_max,
            ratio_max: *ratio_max,
            ratio_floor_bytes: *ratio_floor_bytes,
            entries_max: *entries_max,
            path_bytes_max: *path_bytes_max as u64,
            held_bytes_max: held.max(),
            catalogers: catalogers.names().join(","),
            classifiers: classifiers.text().to_owned(),
            capture: *capture,
            extras: extras.spec(),
            links: links.as_deref().cloned(),
        }
    }

    /// Returns `None` if a cataloger or rule is unknown, which means that the parent is a different
    /// version.
    pub(super) fn into_limits(self) -> Option<Limits> {
        use kedge_layers::budget::{Budget, Reserve};
        let catalogers = Selection::parse(&self.catalogers, Selection::none()).ok()?;
        let classifiers = match self.classifiers.as_str() {
            "" => UserClassifiers::default(),
            text => UserClassifiers::parse(text.as_bytes()).ok()?,
        };
        Some(Limits {
            blob_bytes_max: self.blob_bytes_max,
            tar_bytes_max: self.tar_bytes_max,
            ratio_max: self.ratio_max,
            ratio_floor_bytes: self.ratio_floor_bytes,
            entries_max: self.entries_max,
            path_bytes_max: usize::try_from(self.path_bytes_max).ok()?,
            held: Budget::new(self.held_bytes_max),
            bodies: crate::bodies::gate(crate::limits::BODIES_BYTES_MAX),
            catalogers,
            classifiers,
            capture: self.capture,
            extras: self.extras.compile().ok()?,
            reserve: Reserve::default(),
            links: self.links.map(Arc::new),
        })
    }
}

/// Serializable [`Encoding`].
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) enum WireEncoding {
    Gzip,
    Zstd,
    Plain,
    Detect,
}

impl From<Encoding> for WireEncoding {
    fn from(encoding: Encoding) -> Self {
        match encoding {
            Encoding::Gzip => Self::Gzip,
            Encoding::Zstd => Self::Zstd,
            Encoding::Plain => Self::Plain,
            Encoding::Detect => Self::Detect,
        }
    }
}

impl From<WireEncoding> for Encoding {
    fn from(encoding: WireEncoding) -> Self {
        match encoding {
            WireEncoding::Gzip => Self::Gzip,
            WireEncoding::Zstd => Self::Zstd,
            WireEncoding::Plain => Self::Plain,
            WireEncoding::Detect => Self::Detect,
        }
    }
}

/// Serializable `LayerExpectation`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct WireExpected {
    digest: Option<Digest>,
    size: Option<u64>,
    diff_id: Option<Digest>,
}

impl From<&LayerExpectation> for WireExpected {
    fn from(expected: &LayerExpectation) -> Self {
        Self { digest: expected.digest, size: expected.size, diff_id: expected.diff_id }
    }
}

impl From<WireExpected> for LayerExpectation {
    fn from(expected: WireExpected) -> Self {
        Self { digest: expected.digest, size: expected.size, diff_id: expected.diff_id }
    }
}

/// Serializable [`LayerError`].
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Refusal {
    Read(String),
    BlobSize { expected: u64, found: u64 },
    BlobDigest { expected: Digest, found: Digest },
    DiffId { expected: Digest, found: Digest },
    Truncated { encoding: String },
    Corrupt { encoding: String, message: String },
    Compression { stated: String, found: String },
    TarTruncated { offset: u64 },
    Tar { offset: u64, what: String },
    Limit { limit: String, max: u64 },
}

impl From<LayerError> for Refusal {
    fn from(error: LayerError) -> Self {
        match error {
            LayerError::Read(source) => Self::Read(source.to_string()),
            LayerError::BlobSize { expected, found } => Self::BlobSize { expected, found },
            LayerError::BlobDigest { expected, found } => Self::BlobDigest { expected, found },
            LayerError::DiffId { expected, found } => Self::DiffId { expected, found },
            LayerError::Truncated { encoding } => Self::Truncated { encoding: encoding.into() },
            LayerError::Corrupt { encoding, message } => {
                Self::Corrupt { encoding: encoding.into(), message }
            }
            LayerError::Compression { stated, found } => {
                Self::Compression { stated: stated.into(), found }
            }
            LayerError::TarTruncated { offset } => Self::TarTruncated { offset },
            LayerError::Tar { offset, what } => Self::Tar { offset, what: what.into() },
            LayerError::Limit { limit, max } => Self::Limit { limit: limit.into(), max },
        }
    }
}

impl From<Refusal> for LayerError {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::Read(what) => Self::Read(io::Error::other(what)),
            Refusal::BlobSize { expected, found } => Self::BlobSize { expected, found },
            Refusal::BlobDigest { expected, found } => Self::BlobDigest { expected, found },
            Refusal::DiffId { expected, found } => Self::DiffId { expected, found },
            Refusal::Truncated { encoding } => Self::Truncated { encoding: interned(encoding) },
            Refusal::Corrupt { encoding, message } => {
                Self::Corrupt { encoding: interned(encoding), message }
            }
            Refusal::Compression { stated, found } => {
                Self::Compression { stated: interned(stated), found }
            }
            Refusal::TarTruncated { offset } => Self::TarTruncated { offset },
            Refusal::Tar { offset, what } => Self::Tar { offset, what: interned(what) },
            Refusal::Limit { limit, max } => Self::Limit { limit: interned(limit), max },
        }
    }
}

/// Interns a string that was a constant in the child. The limits keep a compromised child from
/// filling the parent's memory.
fn interned(word: String) -> &'static str {
    const WORDS_MAX: usize = 512;
    const BYTES_MAX: usize = 256;
    static WORDS: OnceLock<Mutex<HashSet<&'static str>>> = OnceLock::new();
    let mut words =
        WORDS.get_or_init(Mutex::default).lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(known) = words.get(word.as_str()) {
        return known;
    }
    if words.len() >= WORDS_MAX || word.len() > BYTES_MAX {
        return "(unknown)";
    }
    let word: &'static str = Box::leak(word.into_boxed_str());
    words.insert(word);
    word
}

fn malformed(error: impl std::fmt::Display) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error.to_string())
}

/// Sends a request with an optional file descriptor.
pub(super) fn send_order(
    socket: impl AsFd,
    order: &Order,
    descriptor: Option<BorrowedFd<'_>>,
) -> io::Result<()> {
    let body = bincode::serde::encode_to_vec(order, bincode::config::standard());
    let body = body.map_err(malformed)?;
    let length = u32::try_from(body.len()).map_err(malformed)?;
    let frame = [&length.to_le_bytes()[..], &body].concat();
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let descriptors: Vec<BorrowedFd<'_>> = descriptor.into_iter().collect();
    let mut sent = 0;
    while sent < frame.len() {
        let mut ancillary = SendAncillaryBuffer::new(&mut space);
        // The descriptor is sent with the first byte.
        if sent == 0 && !descriptors.is_empty() {
            ancillary.push(SendAncillaryMessage::ScmRights(&descriptors));
        }
        let rest = [IoSlice::new(&frame[sent..])];
        match sendmsg(&socket, &rest, &mut ancillary, SendFlags::NOSIGNAL) {
            Ok(count) => sent += count,
            Err(rustix::io::Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

/// Receives the next request, or `None` if the parent has closed the socket.
pub(super) fn receive_order(socket: impl AsFd) -> io::Result<Option<(Order, Option<OwnedFd>)>> {
    let mut length = [0; 4];
    let (first, descriptor) = receive(&socket, &mut length)?;
    if first == 0 {
        return Ok(None);
    }
    fill(&socket, &mut length[first..])?;
    let length = u32::from_le_bytes(length) as usize;
    if length > CHILD_ORDER_BYTES_MAX {
        return Err(malformed("request to the analysis process is too large"));
    }
    let mut body = vec![0; length];
    fill(&socket, &mut body)?;
    let config = bincode::config::standard().with_limit::<CHILD_ORDER_BYTES_MAX>();
    let (order, _) = bincode::serde::decode_from_slice(&body, config).map_err(malformed)?;
    Ok(Some((order, descriptor)))
}

fn fill(socket: impl AsFd, mut rest: &mut [u8]) -> io::Result<()> {
    while !rest.is_empty() {
        match receive(&socket, rest)?.0 {
            0 => return Err(io::ErrorKind::UnexpectedEof.into()),
            count => rest = &mut rest[count..],
        }
    }
    Ok(())
}

fn receive(socket: impl AsFd, into: &mut [u8]) -> io::Result<(usize, Option<OwnedFd>)> {
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    loop {
        let mut ancillary = RecvAncillaryBuffer::new(&mut space);
        let mut slices = [IoSliceMut::new(into)];
        match recvmsg(&socket, &mut slices, &mut ancillary, RecvFlags::CMSG_CLOEXEC) {
            Ok(message) => {
                let descriptor = ancillary.drain().find_map(|item| match item {
                    RecvAncillaryMessage::ScmRights(mut descriptors) => descriptors.next(),
                    RecvAncillaryMessage::ScmCredentials(_) | _ => None,
                });
                return Ok((message.bytes, descriptor));
            }
            Err(rustix::io::Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
    }
}

/// Writes one value as a sequence of chunks, terminated by an empty chunk.
pub(super) fn write_reply(output: impl Write, reply: &Reply) -> io::Result<()> {
    let mut chunks = ChunkWriter { output, chunk: Vec::with_capacity(CHUNK) };
    bincode::serde::encode_into_std_write(reply, &mut chunks, bincode::config::standard())
        .map_err(malformed)?;
    chunks.put()?;
    chunks.output.write_all(&0_u32.to_le_bytes())?;
    chunks.output.flush()
}

struct ChunkWriter<W> {
    output: W,
    chunk: Vec<u8>,
}

impl<W: Write> ChunkWriter<W> {
    fn put(&mut self) -> io::Result<()> {
        if !self.chunk.is_empty() {
            self.output.write_all(&(self.chunk.len() as u32).to_le_bytes())?;
            self.output.write_all(&self.chunk)?;
            self.chunk.clear();
        }
        Ok(())
    }
}

impl<W: Write> Write for ChunkWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.chunk.len() == CHUNK {
            self.put()?;
        }
        let count = bytes.len().min(CHUNK - self.chunk.len());
        self.chunk.extend_from_slice(&bytes[..count]);
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Reads one value, or `None` if the child closed the socket between values.
pub(super) fn read_reply<T: DeserializeOwned>(input: impl Read) -> io::Result<Option<T>> {
    let mut chunks =
        ChunkReader { input, chunk: Vec::new(), at: 0, total: 0, begun: false, done: false };
    match chunks.refill() {
        Ok(()) => {}
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof && !chunks.begun => {
            return Ok(None);
        }
        Err(error) => return Err(error),
    }
    let config = bincode::config::standard().with_limit::<CHILD_REPLY_BYTES_MAX>();
    let value = bincode::serde::decode_from_std_read(&mut chunks, config).map_err(malformed)?;
    // Reject trailing bytes.
    let mut rest = [0];
    if chunks.read(&mut rest)? != 0 {
        return Err(malformed("response from the analysis process has trailing bytes"));
    }
    Ok(Some(value))
}

struct ChunkReader<R> {
    input: R,
    chunk: Vec<u8>,
    at: usize,
    total: usize,
    begun: bool,
    done: bool,
}

impl<R: Read> ChunkReader<R> {
    fn refill(&mut self) -> io::Result<()> {
        let mut length = [0; 4];
        self.input.read_exact(&mut length[..1])?;
        self.begun = true;
        self.input.read_exact(&mut length[1..])?;
        let length = u32::from_le_bytes(length) as usize;
        self.total += length;
        if length > CHUNK || self.total > CHILD_REPLY_BYTES_MAX {
            return Err(malformed("response from the analysis process is too large"));
        }
        self.done = length == 0;
        self.chunk.resize(length, 0);
        self.at = 0;
        self.input.read_exact(&mut self.chunk)
    }
}

impl<R: Read> Read for ChunkReader<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        if self.at == self.chunk.len() && !self.done {
            self.refill()?;
        }
        let count = into.len().min(self.chunk.len() - self.at);
        into[..count].copy_from_slice(&self.chunk[self.at..self.at + count]);
        self.at += count;
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::net::UnixStream;

    #[test]
    fn orders_travel_with_their_descriptor() {
        let (ours, theirs) = UnixStream::pair().unwrap();
        let (mut writer, reader) = UnixStream::pair().unwrap();
        let expected = WireExpected { digest: None, size: Some(3), diff_id: None };
        let order = Order::Read { id: 7, encoding: WireEncoding::Zstd, expected, threads: 2 };
        send_order(&ours, &order, Some(reader.as_fd())).unwrap();
        let limits = WireLimits::of(&Limits::default());
        let budget = ChildBudget { memory_bytes: 1, cpu_seconds: 2 };
        send_order(&ours, &Order::Begin { budget, limits: limits.clone() }, None).unwrap();
        drop((ours, reader));
        let (first, beside) = receive_order(&theirs).unwrap().unwrap();
        assert!(matches!(first, Order::Read { id: 7, threads: 2, .. }));
        writer.write_all(b"abc").unwrap();
        drop(writer);
        let mut text = String::new();
        UnixStream::from(beside.unwrap()).read_to_string(&mut text).unwrap();
        assert_eq!(text, "abc");
        let (second, beside) = receive_order(&theirs).unwrap().unwrap();
        assert!(beside.is_none());
        let Order::Begin { limits: same, .. } = second else { panic!("{second:?}") };
        assert_eq!(same, limits);
        let back = same.into_limits().unwrap();
        assert_eq!(WireLimits::of(&back), limits);
        assert!(receive_order(&theirs).unwrap().is_none());
    }

    #[test]
    fn damaged_orders_and_replies_are_refused() {
        let (mut ours, theirs) = UnixStream::pair().unwrap();
        ours.write_all(&u32::MAX.to_le_bytes()).unwrap();
        assert!(receive_order(&theirs).unwrap_err().to_string().contains("is too large"));
        let read = |bytes: &[u8]| read_reply::<Reply>(bytes).map(|reply| reply.is_some());
        assert!(!read(b"").unwrap());
        assert!(read(&[1, 0]).is_err());
        assert!(read(&u32::MAX.to_le_bytes()).unwrap_err().to_string().contains("is too large"));
        let mut good = Vec::new();
        let ready = Reply::Ready(Sandbox { rlimits: true, seccomp: false });
        write_reply(&mut good, &ready).unwrap();
        assert!(read(&good).unwrap());
        assert!(read(&good[..good.len() - 1]).is_err());
        let length = good.len();
        good[length - 4] = 1;
        good.push(0);
        assert!(read(&[&good[..], &[0; 4]].concat()).is_err(), "bytes after the end");
    }

    #[test]
    fn a_large_reply_goes_in_chunks() {
        let outcome = Box::new(Outcome::Panicked("x".repeat(300_000)));
        let mut bytes = Vec::new();
        write_reply(&mut bytes, &Reply::Layer { id: 3, outcome }).unwrap();
        let Some(Reply::Layer { id: 3, outcome }) = read_reply(bytes.as_slice()).unwrap() else {
            panic!("another reply")
        };
        assert!(matches!(*outcome, Outcome::Panicked(text) if text.len() == 300_000));
    }

    #[test]
    fn errors_round_trip() {
        let text = |error: LayerError| error.to_string();
        let check = |error: LayerError, again: LayerError| {
            assert_eq!(text(LayerError::from(Refusal::from(error))), text(again));
        };
        check(
            LayerError::Tar { offset: 5, what: "no header" },
            LayerError::Tar { offset: 5, what: "no header" },
        );
        check(
            LayerError::Limit { limit: "entries", max: 3 },
            LayerError::Limit { limit: "entries", max: 3 },
        );
        assert_eq!(interned("y".repeat(1000)), "(unknown)");
    }
}
