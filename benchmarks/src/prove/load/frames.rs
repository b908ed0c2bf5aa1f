//! A minimal HTTP/2 implementation for repeating one kind of request: frames (RFC 9113, 4 and 6)
//! and header blocks (RFC 7541).
//!
//! The first request on a connection adds the shared headers to the server's dynamic table, and
//! later requests refer to them by index. The dynamic table for responses is disabled.

use anyhow::{Result, bail, ensure};
use bytes::{Bytes, BytesMut};

/// Size of a frame header.
const HEAD_BYTES: usize = 9;
/// The largest frame that every peer accepts.
const FRAME_BYTES_MAX: usize = 16_384;
/// Initial flow control window of a connection and of each stream.
pub(super) const FIRST_WINDOW: i64 = 65_535;
/// The client's receive window.
pub(super) const WINDOW: u32 = 16 << 20;
/// Size of the static table (RFC 7541, appendix A).
const STATIC_ENTRIES: usize = 61;
/// Default size of the server's dynamic table.
const TABLE_BYTES: u32 = 4_096;

pub(super) const DATA: u8 = 0;
pub(super) const HEADERS: u8 = 1;
pub(super) const RST_STREAM: u8 = 3;
pub(super) const SETTINGS: u8 = 4;
pub(super) const PING: u8 = 6;
pub(super) const GOAWAY: u8 = 7;
pub(super) const WINDOW_UPDATE: u8 = 8;

/// The `END_STREAM` flag, which is also `ACK` for settings and pings.
pub(super) const END: u8 = 0x1;
const END_HEADERS: u8 = 0x4;
const PADDED: u8 = 0x8;
const PRIORITY: u8 = 0x20;
const PRIORITY_BYTES: usize = 5;

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Frame {
    pub(super) kind: u8,
    pub(super) flags: u8,
    pub(super) stream: u32,
    pub(super) content: Bytes,
}

impl Frame {
    /// Removes a frame from the input. Returns `None` if the frame is incomplete.
    pub(super) fn take(input: &mut BytesMut) -> Option<Self> {
        let length = usize::try_from(number(input.get(..3)?)).ok()?;
        if input.len() < HEAD_BYTES + length {
            return None;
        }
        let head = input.split_to(HEAD_BYTES);
        // The highest bit is reserved.
        let stream = number(&head[5..]) & 0x7fff_ffff;
        let content = input.split_to(length).freeze();
        Some(Self { kind: head[3], flags: head[4], stream, content })
    }

    /// Returns true if the header block begins with a 2xx status.
    pub(super) fn is_success(&self) -> Result<bool> {
        ensure!(self.flags & END_HEADERS != 0, "headers in more than one frame");
        let skipped = usize::from(self.flags & PADDED != 0)
            + if self.flags & PRIORITY != 0 { PRIORITY_BYTES } else { 0 };
        let mut block = self.content.get(skipped..).unwrap_or_default();
        // Skip dynamic table size updates.
        while block.first().is_some_and(|first| first & 0xe0 == 0x20) {
            block = &block[1..];
        }
        // Indexes 8 to 14 are `:status` 200, 204, 206, 304, 400, 404 and 500. In a literal value,
        // the Huffman code of `2` is 00010.
        Ok(match block {
            [0x88..=0x8a, ..] => true,
            [0x8b..=0x8e, ..] => false,
            [0x48 | 0x08 | 0x18, 0x03, digit, ..] => *digit == b'2',
            [0x48 | 0x08 | 0x18, 0x80..=0xff, code, ..] => code >> 3 == 0b00010,
            _ => bail!("header block does not begin with a status"),
        })
    }
}

fn number(bytes: &[u8]) -> u32 {
    bytes.iter().fold(0, |number, byte| number << 8 | u32::from(*byte))
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ServerLimits {
    /// Maximum size of a request body.
    pub(super) body_bytes: u32,
    /// Maximum concurrent requests.
    pub(super) streams: u32,
}

/// Reads settings (RFC 9113, 6.5.2).
pub(super) fn allowed(settings: &[u8]) -> Result<ServerLimits> {
    let mut allowed = ServerLimits { body_bytes: 65_535, streams: u32::MAX };
    for setting in settings.as_chunks::<6>().0 {
        let value = number(&setting[2..]);
        match number(&setting[..2]) {
            1 => ensure!(value >= TABLE_BYTES, "header table of {value} bytes is too small"),
            3 => allowed.streams = value,
            4 => allowed.body_bytes = value,
            _ => {}
        }
    }
    Ok(allowed)
}

/// Appends a frame. `content` must not exceed the maximum frame size.
pub(super) fn put_frame(out: &mut Vec<u8>, kind: u8, flags: u8, stream: u32, content: &[u8]) {
    let length = u32::try_from(content.len()).expect("within the largest size");
    out.extend_from_slice(&length.to_be_bytes()[1..]);
    out.extend_from_slice(&[kind, flags]);
    out.extend_from_slice(&stream.to_be_bytes());
    out.extend_from_slice(content);
}

/// Appends the connection preface.
pub(super) fn put_preface(out: &mut Vec<u8>) {
    out.extend_from_slice(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
    let mut settings = Vec::new();
    // Disable the response header table and server push, and set the window size.
    for (name, value) in [(1_u16, 0), (2, 0), (4, WINDOW)] {
        settings.extend_from_slice(&name.to_be_bytes());
        settings.extend_from_slice(&u32::to_be_bytes(value));
    }
    put_frame(out, SETTINGS, 0, 0, &settings);
    put_frame(out, WINDOW_UPDATE, 0, 0, &WINDOW.to_be_bytes());
}

/// Appends a body and ends the stream.
pub(super) fn put_body(out: &mut Vec<u8>, stream: u32, body: &[u8]) {
    if body.is_empty() {
        return put_frame(out, DATA, END, stream, body);
    }
    let mut pieces = body.chunks(FRAME_BYTES_MAX).peekable();
    while let Some(piece) = pieces.next() {
        put_frame(out, DATA, if pieces.peek().is_none() { END } else { 0 }, stream, piece);
    }
}

/// Headers shared by all requests of a connection, with pseudo-headers first (RFC 9113, 8.3).
pub(super) type Common = [(&'static str, String)];

/// Appends a request's headers. `is_first` marks the first request on the connection.
pub(super) fn put_headers(
    out: &mut Vec<u8>,
    stream: u32,
    common: &Common,
    path: &str,
    is_first: bool,
) {
    let mut block = Vec::with_capacity(64);
    let put_path = |block: &mut Vec<u8>| {
        // Literal without indexing, with the name at index 4.
        block.push(0x04);
        put_text(block, path);
    };
    let pseudo_count = common.iter().filter(|(name, _)| name.starts_with(':')).count();
    for (at, (name, value)) in common.iter().enumerate() {
        if at == pseudo_count {
            put_path(&mut block);
        }
        if is_first {
            block.push(0x40);
            put_text(&mut block, name);
            put_text(&mut block, value);
        } else {
            // The newest entry comes first.
            let place = STATIC_ENTRIES + common.len() - at;
            block.push(0x80 | u8::try_from(place).expect("a few headers"));
        }
    }
    if pseudo_count == common.len() {
        put_path(&mut block);
    }
    put_frame(out, HEADERS, END_HEADERS, stream, &block);
}

/// Appends a length-prefixed string without Huffman coding (RFC 7541, 5.1 and 5.2).
fn put_text(out: &mut Vec<u8>, text: &str) {
    match text.len().checked_sub(0x7f) {
        None => out.push(u8::try_from(text.len()).expect("below 127")),
        Some(mut rest) => {
            out.push(0x7f);
            while rest >= 0x80 {
                out.push(0x80 | u8::try_from(rest & 0x7f).expect("seven bits"));
                rest >>= 7;
            }
            out.push(u8::try_from(rest).expect("seven bits"));
        }
    }
    out.extend_from_slice(text.as_bytes());
}
