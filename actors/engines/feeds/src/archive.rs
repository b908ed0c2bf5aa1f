//! Reads JSON records from zip, tar and compressed tar archives (see [`unpack`]). The format is
//! detected from the first bytes.
//!
//! Nothing is extracted to disk. Member names are used only to select records and to report
//! problems, so a name with `../` is harmless.

use crate::parse::{Output, ParseError, ReadSeek};
use crate::{limits, unpack};
use std::io::{self, BufReader, Read, Seek, SeekFrom};

/// Size of a tar header, and the unit of padding.
const TAR_BLOCK: usize = 512;

/// Size limits and the member filter for an archive.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ArchiveLimits {
    /// Description and value of the size limit for one record, in bytes.
    record: (&'static str, u64),
    /// Description and value of the size limit for all members together, in bytes.
    archive: (&'static str, u64),
    member_count: usize,
    /// File name prefix of the members that are records.
    prefix: &'static str,
    /// File name suffix of the members that are records.
    suffix: &'static str,
}

/// Sufficient for collections of OSV records.
const DEFAULT_LIMITS: ArchiveLimits = ArchiveLimits {
    record: ("record size in bytes", limits::RECORD_BYTES),
    archive: ("uncompressed size in bytes", limits::ARCHIVE_BYTES),
    member_count: limits::ARCHIVE_RECORDS,
    prefix: "",
    suffix: ".json",
};

/// For distributions that list every build of every architecture (Red Hat, Ubuntu).
pub(crate) const LARGE: ArchiveLimits = ArchiveLimits {
    record: ("record size in bytes", limits::LARGE_RECORD_BYTES),
    archive: ("uncompressed size in bytes", limits::LARGE_ARCHIVE_BYTES),
    ..DEFAULT_LIMITS
};

/// For Chainguard's millions of small records. The archive also has an index of over 100 MB.
pub(crate) const CHAINGUARD: ArchiveLimits = ArchiveLimits {
    archive: LARGE.archive,
    member_count: limits::CHAINGUARD_STATEMENTS,
    prefix: "CGA-",
    ..DEFAULT_LIMITS
};

/// For the errata of several RPM repositories.
pub(crate) const UPDATEINFO: ArchiveLimits =
    ArchiveLimits { suffix: crate::source::TOPIC_ENDING, ..LARGE };

/// Callback that receives a record's name and bytes, and the output.
pub(crate) type Visit<'a> = dyn FnMut(&str, &[u8], &mut Output<'_>) + 'a;

/// Calls `visit` with the name and bytes of every JSON record in an archive. Skips directories
/// named `index`, which contain listings (vuln.go.dev).
pub(crate) fn each_record(
    input: &mut dyn ReadSeek,
    out: &mut Output<'_>,
    visit: &mut Visit<'_>,
) -> Result<(), ParseError> {
    each_record_within(input, DEFAULT_LIMITS, out, visit)
}

/// Like [`each_record`], with custom limits.
pub(crate) fn each_record_within(
    input: &mut dyn ReadSeek,
    room: ArchiveLimits,
    out: &mut Output<'_>,
    visit: &mut Visit<'_>,
) -> Result<(), ParseError> {
    let mut magic = [0u8; 4];
    let length = read_up_to(input, &mut magic)?;
    input.seek(SeekFrom::Start(0))?;
    if matches!(&magic[..length], b"PK\x03\x04" | b"PK\x05\x06") {
        return zip_records(input, room, out, visit);
    }
    let mut plain = unpack::stream(input)?;
    let mut start = [0u8; TAR_BLOCK];
    let length = read_up_to(&mut *plain, &mut start)?;
    let start = &start[..length];
    let mut whole = start.chain(plain);
    if start.get(257..262) == Some(b"ustar") {
        return tar_records(&mut whole, room, out, visit);
    }
    // Treat a bare JSON record as an archive with one member.
    if start.trim_ascii_start().starts_with(b"{") {
        let (name, limit) = room.record;
        let bytes = crate::json::read_all(&mut whole, limit, name)?;
        visit("", &bytes, out);
        return Ok(());
    }
    Err(ParseError::Archive(
        "expected a zip, tar or compressed tar archive, or a JSON record".into(),
    ))
}

fn is_record(name: &str, room: ArchiveLimits) -> bool {
    let mut parts = name.rsplit('/');
    let file = parts.next().unwrap_or_default();

    file.starts_with(room.prefix) && file.ends_with(room.suffix) && !parts.any(|it| it == "index")
}

fn limit_error((name, limit): (&'static str, u64)) -> ParseError {
    ParseError::Limit { name, limit }
}

fn too_many_members(room: ArchiveLimits) -> ParseError {
    limit_error(("number of archive members", room.member_count as u64))
}

/// A buffered reader that keeps its buffer on a seek, because the zip reader seeks to each member.
struct SeekBuffer<'a> {
    input: BufReader<&'a mut dyn ReadSeek>,
    position: u64,
}

impl<'a> SeekBuffer<'a> {
    fn new(input: &'a mut dyn ReadSeek) -> io::Result<Self> {
        let position = input.stream_position()?;
        Ok(Self { input: BufReader::with_capacity(64 << 10, input), position })
    }
}

impl Read for SeekBuffer<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.input.read(buffer)?;
        self.position += length as u64;
        Ok(length)
    }
}

impl Seek for SeekBuffer<'_> {
    fn seek(&mut self, target: SeekFrom) -> io::Result<u64> {
        if let SeekFrom::Start(position) = target
            && let Some(distance) = position.checked_signed_diff(self.position)
        {
            self.input.seek_relative(distance)?;
            self.position = position;
        } else if target != SeekFrom::Current(0) {
            self.position = self.input.seek(target)?;
        }
        Ok(self.position)
    }
}

fn zip_records(
    input: &mut dyn ReadSeek,
    room: ArchiveLimits,
    out: &mut Output<'_>,
    visit: &mut Visit<'_>,
) -> Result<(), ParseError> {
    let damaged = |error: zip::result::ZipError| ParseError::Archive(error.to_string());
    let mut archive = zip::ZipArchive::new(SeekBuffer::new(input)?).map_err(damaged)?;
    if archive.len() > room.member_count {
        return Err(too_many_members(room));
    }
    let (record, record_bytes) = room.record;
    let mut budget = room.archive.1;
    let mut bytes = Vec::new();
    for index in 0..archive.len() {
        let member = match archive.by_index(index) {
            Ok(member) => member,
            Err(error) => {
                out.skip("archive_member_unreadable", &format!("member {index}"), error);
                continue;
            }
        };
        let name = String::from_utf8_lossy(member.name_raw()).into_owned();
        if !is_record(&name, room) {
            continue;
        }
        bytes.clear();
        let read = member.take(record_bytes + 1).read_to_end(&mut bytes);
        budget = budget.checked_sub(bytes.len() as u64).ok_or(limit_error(room.archive))?;
        match read {
            Err(error) => out.skip("archive_member_unreadable", &name, error),
            Ok(_) if bytes.len() as u64 > record_bytes => {
                out.skip(
                    "record_too_large",
                    &name,
                    format!("{record} exceeds the limit of {record_bytes}"),
                );
            }
            Ok(_) => visit(&name, &bytes, out),
        }
    }
    Ok(())
}

/// Reads POSIX ustar and GNU archives. Long names (pax, GNU) are not decoded: a member with a long
/// name is recognized by its content.
fn tar_records(
    input: &mut dyn Read,
    room: ArchiveLimits,
    out: &mut Output<'_>,
    visit: &mut Visit<'_>,
) -> Result<(), ParseError> {
    let (record, record_bytes) = room.record;
    let mut input = input.take(room.archive.1);
    let mut bytes = Vec::new();
    let mut long_name = false;
    let mut members = 0;
    while let Some(member) = tar_header(&mut input)? {
        members += 1;
        if members > room.member_count {
            return Err(too_many_members(room));
        }
        bytes.clear();
        let kept = member.size.min(record_bytes + 1);
        (&mut input).take(kept).read_to_end(&mut bytes)?;
        let padded = member.size.div_ceil(TAR_BLOCK as u64) * TAR_BLOCK as u64;
        skip_bytes(&mut input, padded - bytes.len() as u64)?;
        match member.kind {
            b'0' | 0 => {
                let json = long_name && bytes.trim_ascii_start().starts_with(b"{");
                long_name = false;
                if !json && !is_record(&member.name, room) {
                    continue;
                }
            }
            b'L' | b'x' => {
                long_name = true;
                continue;
            }
            // Directories, links and the archive comment.
            _ => continue,
        }
        if member.size > record_bytes {
            out.skip(
                "record_too_large",
                &member.name,
                format!("{record} exceeds the limit of {record_bytes}"),
            );
        } else {
            visit(&member.name, &bytes, out);
        }
    }
    // Read to the end, so that the decompressor verifies its checksum.
    io::copy(&mut input, &mut io::sink())?;
    if input.limit() == 0 {
        return Err(limit_error(room.archive));
    }
    Ok(())
}

struct Member {
    name: String,
    size: u64,
    kind: u8,
}

/// Reads the next header. Returns `None` at the end of the archive.
fn tar_header(input: &mut dyn Read) -> Result<Option<Member>, ParseError> {
    let mut header = [0u8; TAR_BLOCK];
    let length = read_up_to(input, &mut header)?;
    if length == 0 || header.iter().all(|byte| *byte == 0) {
        return Ok(None);
    }
    let broken = |what: &str| ParseError::Archive(format!("tar header has an invalid {what}"));
    if length < TAR_BLOCK {
        return Err(ParseError::Archive("tar archive is truncated".into()));
    }
    let sum: u64 = header
        .iter()
        .enumerate()
        .map(|(index, byte)| if (148..156).contains(&index) { 32 } else { u64::from(*byte) })
        .sum();
    if octal(&header[148..156]) != Some(sum) {
        return Err(broken("checksum"));
    }
    let size = octal(&header[124..136]).ok_or_else(|| broken("size"))?;
    if size > limits::LARGE_ARCHIVE_BYTES {
        return Err(broken("size"));
    }
    let text = |field: &[u8]| {
        let end = field.iter().position(|byte| *byte == 0).unwrap_or(field.len());
        String::from_utf8_lossy(&field[..end]).into_owned()
    };
    let (name, prefix) = (text(&header[..100]), text(&header[345..500]));
    let posix = header[257..263] == *b"ustar\0";
    let name = if posix && !prefix.is_empty() { format!("{prefix}/{name}") } else { name };
    Ok(Some(Member { name, size, kind: header[156] }))
}

fn octal(field: &[u8]) -> Option<u64> {
    let text = std::str::from_utf8(field).ok()?;
    u64::from_str_radix(text.trim_matches(['\0', ' ']), 8).ok()
}

fn skip_bytes(input: &mut dyn Read, count: u64) -> Result<(), ParseError> {
    if io::copy(&mut input.take(count), &mut io::sink())? < count {
        return Err(ParseError::Archive("tar archive is truncated".into()));
    }
    Ok(())
}

fn read_up_to(input: &mut (impl Read + ?Sized), buffer: &mut [u8]) -> io::Result<usize> {
    let mut length = 0;
    while length < buffer.len() {
        match input.read(&mut buffer[length..])? {
            0 => break,
            count => length += count,
        }
    }
    Ok(length)
}
