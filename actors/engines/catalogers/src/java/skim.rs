//! *Skimming* reduces an archive while it streams. It is used for archives that are too large to
//! buffer.
//!
//! A ZIP archive can be read forward by its local headers. Relevant members are kept, nested
//! archives are skimmed recursively, and everything else is skipped. The central directory at the
//! end is authoritative, as in Java. The result is a small archive that has every member of the
//! central directory, but the irrelevant members are empty. It is cataloged like any other archive.
//! A member that was not at its listed offset is written as a corrupt member. A member that the
//! central directory does not list is reported.
//!
//! Source: PKWARE APPNOTE.TXT 6.3.10, sections 4.3.7 (local header), 4.3.9 (data descriptor).
//! Streaming writers (`jar`, Maven) do not know a member's size when they write its header. Such a
//! member ends at a descriptor that has the right byte count and is followed by the next header.

use super::limits::{NESTING_MAX, SKIMMED_BYTES_MAX, SKIMMED_INFLATED_BYTES_MAX};
use super::zip::{Archive, zip64_extra};
use crate::octets::{Order, u16_at, u32_at, u64_at};
use crate::python::egg;
use flate2::{Decompress, FlushDecompress, Status};
use kedge_artifact::problem::Problem;
use std::collections::HashMap;

const LOCAL: &[u8] = b"PK\x03\x04";
const LOCAL_BYTES: usize = 30;
const CENTRAL_BYTES: usize = 46;
const DESCRIPTOR: &[u8] = b"PK\x07\x08";
/// The longest descriptor: signature, checksum and two sizes of eight bytes.
const DESCRIPTOR_BYTES_MAX: usize = 24;
/// Signatures that can follow a member's data: another member, the central directory, or an end
/// record.
const HEADERS: [&[u8; 2]; 5] = [b"\x03\x04", b"\x01\x02", b"\x05\x06", b"\x06\x06", b"\x05\x05"];
/// An offset that no member can have and that is not the zip64 placeholder.
const NOWHERE: u32 = 0xffff_fffe;
const INFLATE_STEP_BYTES: usize = 64 << 10;

/// How much of a member to keep.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Keep {
    /// Only the name.
    Name,
    /// Up to this many bytes of content.
    Content(usize),
    /// The relevant members of this nested archive.
    Archive,
}

/// The kind of metadata to keep from an archive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Contents {
    /// Java packages.
    Java,
    /// A Python distribution.
    Egg,
}

impl Contents {
    fn keep(self, name: &[u8]) -> Keep {
        match self {
            Self::Java => super::keep(name),
            Self::Egg => egg::keep(name),
        }
    }
}

/// Remaining budget for kept and decompressed bytes, shared by all nested archives.
struct Budget {
    bytes: usize,
    inflated: u64,
    /// True once a budget is exhausted.
    is_cut: bool,
}

impl Budget {
    fn take(&mut self, bytes: usize) -> bool {
        match self.bytes.checked_sub(bytes) {
            Some(rest) => self.bytes = rest,
            None => self.is_cut = true,
        }
        !self.is_cut
    }
}

/// Skims one archive as a stream.
pub struct Skim {
    archive: Walk,
    left: Budget,
}

impl Skim {
    /// Creates a skimmer, to be fed from the archive's first byte.
    pub fn new(wanted: Contents) -> Self {
        let (bytes, inflated) = (SKIMMED_BYTES_MAX, SKIMMED_INFLATED_BYTES_MAX);
        let left = Budget { bytes, inflated, is_cut: false };
        Self { archive: Walk::new(wanted, 0), left }
    }

    pub fn feed(&mut self, bytes: &[u8]) {
        self.archive.feed(bytes, &mut self.left);
    }

    /// Returns the reduced archive and any problems. `place` is the location of the original.
    pub fn finish(mut self, place: &str) -> (Vec<u8>, Vec<Problem>) {
        let (bytes, hidden) = self.archive.finish(&mut self.left);
        let mut problems = Vec::new();
        if self.left.is_cut {
            let what = "archive was only partly read (limit: 96 MiB of metadata or 8 GiB of \
                 decompressed data)";
            problems.push(Problem::degraded("java_archive_cut", place, what));
        }
        if hidden > 0 {
            let what = format!(
                "archive members skipped because they are not in the central directory: \
                 {hidden}; Java ignores them too"
            );
            problems.push(Problem::info("java_members_unlisted", place, what));
        }
        (bytes, problems)
    }
}

enum State {
    /// Searching for the next header.
    Between,
    /// In a local header.
    Header,
    /// In a member with this many bytes left.
    Data(u64),
    /// In a deflate stream, which marks its own end. The data starts at this offset.
    Inflating(u64),
    /// In a member that ends at a data descriptor. The data starts at this offset.
    Unknown(u64),
    /// In or after the central directory.
    Directory,
}

/// A member in the reduced archive. Keyed by its original header offset.
struct KeptMember {
    at: u32,
    bytes: u32,
    method: u16,
    is_listed: bool,
}

/// Skim state of one archive, which may be nested.
struct Walk {
    wanted: Contents,
    depth: usize,
    /// Offset of the next byte.
    at: u64,
    state: State,
    /// Buffered bytes that need more input before they can be parsed.
    held: Vec<u8>,
    /// Offset of the current member's header.
    start: u64,
    name: Vec<u8>,
    method: u16,
    take: MemberSink,
    kept: HashMap<u64, KeptMember>,
    out: Vec<u8>,
    directory_at: u64,
    directory: Vec<u8>,
    hidden: usize,
}

/// Decompresses and stores the current member's data.
#[derive(Default)]
struct MemberSink {
    inflate: Option<Decompress>,
    goal: Destination,
    has_ended: bool,
    is_broken: bool,
}

#[derive(Default)]
enum Destination {
    #[default]
    Nothing,
    Content(Vec<u8>, usize),
    Archive(Box<Walk>),
}

impl Walk {
    fn new(wanted: Contents, depth: usize) -> Self {
        Self {
            wanted,
            depth,
            at: 0,
            state: State::Between,
            held: Vec::new(),
            start: 0,
            name: Vec::new(),
            method: 0,
            take: MemberSink::default(),
            kept: HashMap::new(),
            out: Vec::new(),
            directory_at: 0,
            directory: Vec::new(),
            hidden: 0,
        }
    }

    fn feed(&mut self, mut bytes: &[u8], left: &mut Budget) {
        while !bytes.is_empty() {
            let used = match self.state {
                State::Between => self.search(bytes, None, left),
                State::Unknown(start) => self.search(bytes, Some(start), left),
                State::Header => self.header(bytes, left),
                State::Data(rest) => {
                    let used = usize::try_from(rest).unwrap_or(usize::MAX).min(bytes.len());
                    self.take.feed(&bytes[..used], left);
                    self.state = State::Data(rest - used as u64);
                    if rest == used as u64 {
                        self.end_member(left);
                    }
                    used
                }
                State::Inflating(start) => {
                    let (used, has_ended) = self.take.feed(bytes, left);
                    if has_ended {
                        self.end_member(left);
                    } else if self.take.is_broken {
                        self.state = State::Unknown(start);
                    }
                    used
                }
                State::Directory => {
                    if left.take(bytes.len()) {
                        self.directory.extend_from_slice(bytes);
                    }
                    bytes.len()
                }
            };
            self.at += used as u64;
            bytes = &bytes[used..];
        }
    }

    /// Advances to the next header. If `data` is set, it is the start of a member of unknown
    /// length. In that case, a header is accepted only if it follows the member's data descriptor,
    /// and the bytes before the descriptor belong to the member.
    fn search(&mut self, bytes: &[u8], data: Option<u64>, left: &mut Budget) -> usize {
        // The header is usually close. A small window avoids copying the same bytes repeatedly.
        let bytes = &bytes[..bytes.len().min(if data.is_some() { 16 << 10 } else { 256 })];
        let carried = self.held.len();
        let mut window = std::mem::take(&mut self.held);
        window.extend_from_slice(bytes);
        let offset = self.at - carried as u64;
        // Headers that start before this were checked with the previous chunk.
        let new = carried.saturating_sub(3);
        let mut marks = memchr::memmem::find_iter(&window[new..], b"PK").map(|at| new + at);
        let found = marks.find_map(|at| {
            let kind = window.get(at + 2..at + 4)?;
            let descriptor = match data {
                _ if !HEADERS.iter().any(|header| *header == kind) => None,
                None => Some(0),
                Some(start) => descriptor(&window[..at], (offset + at as u64).checked_sub(start)?),
            };
            descriptor.map(|bytes| (at, bytes))
        });
        if let Some((at, descriptor)) = found {
            if data.is_some() {
                self.take.feed(&window[..at - descriptor], left);
                self.end_member(left);
            }
            self.start = offset + at as u64;
            self.held = window[at..at + 4].to_vec();
            self.state = State::Header;
            return at + 4 - carried;
        }
        let keep = window.len().min(DESCRIPTOR_BYTES_MAX + 3);
        let search_len = window.len() - keep;
        if data.is_some() {
            self.take.feed(&window[..search_len], left);
        }
        window.drain(..search_len);
        self.held = window;
        bytes.len()
    }

    fn header(&mut self, bytes: &[u8], left: &mut Budget) -> usize {
        if !self.held.starts_with(LOCAL) {
            self.directory_at = self.start;
            self.directory = std::mem::take(&mut self.held);
            self.state = State::Directory;
            return 0;
        }
        let short = |at| usize::from(u16_at(&self.held, at, Order::Little).unwrap_or(0));
        let whole = match self.held.len() < LOCAL_BYTES {
            true => LOCAL_BYTES,
            false => LOCAL_BYTES + short(26) + short(28),
        };
        let used = (whole - self.held.len()).min(bytes.len());
        self.held.extend_from_slice(&bytes[..used]);
        let is_complete = self.held.len() >= LOCAL_BYTES
            && self.held.len() == LOCAL_BYTES + self.short(26) + self.short(28);
        if is_complete {
            self.begin_member(left);
        }
        used
    }

    fn short(&self, at: usize) -> usize {
        usize::from(u16_at(&self.held, at, Order::Little).unwrap_or(0))
    }

    /// Decides from a complete header how much of the member to keep and how to find its end.
    fn begin_member(&mut self, left: &mut Budget) {
        let header = std::mem::take(&mut self.held);
        let number = |at| u32_at(&header, at, Order::Little).map_or(0, u64::from);
        let (flags, method) =
            (u16_at(&header, 6, Order::Little), u16_at(&header, 8, Order::Little));
        let (flags, method) = (flags.unwrap_or(0), method.unwrap_or(0));
        let extra = header.len() - usize::from(u16_at(&header, 28, Order::Little).unwrap_or(0));
        let mut length = number(18);
        if length == 0xffff_ffff
            && let Some(wide) = zip64_extra(&header[extra..])
        {
            // The uncompressed size comes first.
            length = u64_at(wide, 8, Order::Little).unwrap_or(length);
        }
        self.name = header[LOCAL_BYTES..extra].to_vec();
        self.method = method;
        let is_readable = flags & 1 == 0 && matches!(method, 0 | 8);
        let goal = match self.wanted.keep(&self.name) {
            Keep::Name => Destination::Nothing,
            Keep::Archive if is_readable && self.depth < NESTING_MAX => {
                Destination::Archive(Box::new(Self::new(self.wanted, self.depth + 1)))
            }
            Keep::Content(most) if is_readable => Destination::Content(Vec::new(), most),
            Keep::Archive | Keep::Content(_) => Destination::Content(Vec::new(), 0),
        };
        let is_wanted = is_readable && !matches!(goal, Destination::Nothing);
        let inflate = (is_wanted && method == 8).then(|| Decompress::new(false));
        let data = self.start + header.len() as u64;
        self.state = match (length, &inflate) {
            (0, Some(_)) if flags & 8 != 0 => State::Inflating(data),
            (0, None) if flags & 8 != 0 => State::Unknown(data),
            _ => State::Data(length),
        };
        self.take = MemberSink { inflate, goal, ..MemberSink::default() };
        if matches!(self.state, State::Data(0)) {
            self.end_member(left);
        }
    }

    fn end_member(&mut self, left: &mut Budget) {
        self.state = State::Between;
        let MemberSink { inflate, goal, has_ended, is_broken } = std::mem::take(&mut self.take);
        let is_broken = is_broken || inflate.is_some() && !has_ended;
        let content = match goal {
            Destination::Nothing => return,
            Destination::Content(content, _) => content,
            Destination::Archive(archive) => {
                let (content, hidden) = archive.finish(left);
                self.hidden += hidden;
                // Refund the nested archive's bytes, which are charged to this archive below.
                left.bytes += content.len();
                content
            }
        };
        // An unreadable member is written as compressed and empty, so that reading it fails later.
        let is_plain = self.method == 0 || inflate.is_some() && !is_broken;
        let method = if is_plain { 0 } else { self.method };
        let content: &[u8] = if is_broken { &[] } else { &content };
        let needed = LOCAL_BYTES + self.name.len() + content.len();
        let fits = u32::try_from(self.out.len() + needed).is_ok_and(|end| end < NOWHERE);
        if !left.take(if fits { needed } else { usize::MAX }) {
            return;
        }
        let (at, bytes) = (self.out.len() as u32, content.len() as u32);
        self.out.extend_from_slice(LOCAL);
        self.out.extend_from_slice(&[0; LOCAL_BYTES - 4]);
        let lengths = (self.name.len() as u16).to_le_bytes();
        self.out[at as usize + 26..at as usize + 28].copy_from_slice(&lengths);
        self.out.extend_from_slice(&self.name);
        self.out.extend_from_slice(content);
        self.kept.insert(self.start, KeptMember { at, bytes, method, is_listed: false });
    }

    /// Returns the reduced archive and the number of kept members that the central directory does
    /// not list.
    fn finish(mut self, left: &mut Budget) -> (Vec<u8>, usize) {
        let directory = std::mem::take(&mut self.directory);
        // The directory is freed on return, so refund its bytes.
        left.bytes += directory.len().saturating_sub(4);
        let Ok(archive) = Archive::open_end(&directory, self.directory_at) else {
            // Drop the kept data, because the central directory of a nested archive could be
            // mistaken for the central directory of this archive.
            let is_archive = !self.name.is_empty() || !directory.is_empty();
            return (if is_archive { LOCAL.to_vec() } else { Vec::new() }, self.hidden);
        };
        let start = self.out.len();
        for member in archive.members() {
            // Write a corrupt entry so that the reader reports the same error.
            let Ok(member) = member else {
                self.out.extend_from_slice(b"PK\x01\x02");
                break;
            };
            let kept = self.kept.get_mut(&member.local.saturating_add(archive.shift));
            let (at, bytes, method) = kept.map_or((NOWHERE, 0, member.method), |kept| {
                kept.is_listed = true;
                (kept.at, kept.bytes, kept.method)
            });
            if !left.take(CENTRAL_BYTES + member.name.len()) {
                break;
            }
            let mut entry = [0; CENTRAL_BYTES];
            entry[..4].copy_from_slice(b"PK\x01\x02");
            entry[8] = u8::from(member.encrypted);
            entry[10..12].copy_from_slice(&method.to_le_bytes());
            entry[20..24].copy_from_slice(&bytes.to_le_bytes());
            entry[28..30].copy_from_slice(&(member.name.len() as u16).to_le_bytes());
            entry[42..46].copy_from_slice(&at.to_le_bytes());
            self.out.extend_from_slice(&entry);
            self.out.extend_from_slice(member.name);
        }
        let length = (self.out.len() - start) as u32;
        let promised = (archive.declared_count as u16).to_le_bytes();
        self.out.extend_from_slice(b"PK\x05\x06\0\0\0\0");
        self.out.extend_from_slice(&promised);
        self.out.extend_from_slice(&promised);
        self.out.extend_from_slice(&length.to_le_bytes());
        self.out.extend_from_slice(&(start as u32).to_le_bytes());
        self.out.extend_from_slice(&[0; 2]);
        let hidden = self.kept.values().filter(|kept| !kept.is_listed).count();
        (self.out, self.hidden + hidden)
    }
}

impl MemberSink {
    /// Consumes member data. Returns the number of bytes used and whether the deflate stream ended.
    fn feed(&mut self, bytes: &[u8], left: &mut Budget) -> (usize, bool) {
        let Some(inflate) = &mut self.inflate else {
            self.goal.feed(bytes, left);
            return (bytes.len(), false);
        };
        if self.has_ended || self.is_broken {
            return (bytes.len(), self.has_ended);
        }
        let mut used = 0;
        let mut step = vec![0; INFLATE_STEP_BYTES];
        loop {
            let before = (inflate.total_in(), inflate.total_out());
            let status = inflate.decompress(&bytes[used..], &mut step, FlushDecompress::None);
            let taken = (inflate.total_in() - before.0) as usize;
            let made = (inflate.total_out() - before.1) as usize;
            used += taken;
            left.inflated = left.inflated.saturating_sub(made as u64);
            self.goal.feed(&step[..made], left);
            match status {
                Ok(Status::StreamEnd) => {
                    self.has_ended = true;
                    return (used, true);
                }
                Ok(Status::Ok | Status::BufError) if left.inflated > 0 => {
                    if taken == 0 && made == 0 || used == bytes.len() && made < step.len() {
                        return (bytes.len(), false);
                    }
                }
                Ok(Status::Ok | Status::BufError) | Err(_) => {
                    left.is_cut |= left.inflated == 0;
                    self.is_broken = true;
                    return (bytes.len(), false);
                }
            }
        }
    }
}

impl Destination {
    fn feed(&mut self, bytes: &[u8], left: &mut Budget) {
        match self {
            Self::Nothing => {}
            Self::Content(content, most) => {
                let room = most.saturating_sub(content.len());
                content.extend_from_slice(&bytes[..room.min(bytes.len())]);
            }
            Self::Archive(archive) => archive.feed(bytes, left),
        }
    }
}

/// Returns the size of the data descriptor at the end of `before`, if its size field equals
/// `length` minus the descriptor itself.
fn descriptor(before: &[u8], length: u64) -> Option<usize> {
    [(16, true, false), (24, true, true), (12, false, false), (20, false, true)]
        .into_iter()
        .find_map(|(bytes, is_signed, is_wide)| {
            let block = &before[before.len().checked_sub(bytes)?..];
            let rest = if is_signed { block.strip_prefix(DESCRIPTOR)? } else { block };
            let stated = match is_wide {
                true => u64_at(rest, 4, Order::Little)?,
                false => u32_at(rest, 4, Order::Little)?.into(),
            };
            (length.checked_sub(bytes as u64) == Some(stated)).then_some(bytes)
        })
}

#[cfg(test)]
mod tests;
