//! Indexes the members of a tar file, so that they can be read in place without extraction.

use crate::error::TargetError;
use crate::limits::{
    ARCHIVE_LINKS_MAX, ARCHIVE_MEMBERS_MAX, ARCHIVE_META_BYTES_MAX, ARCHIVE_PADDING_BYTES_MAX,
    SPOOL_BYTES_MAX,
};
use crate::sources::unpack::{is_packed, unpacked};
use crate::spec::{SpecError, TargetSpec};
use kedge_artifact::problem::Problem;
use std::collections::HashMap;
use std::fs::File;
use std::io::{BufRead as _, BufReader, Read, Seek, SeekFrom, Take};
use std::path::{Path, PathBuf};

const BLOCK: u64 = 512;

#[derive(Debug, Clone, PartialEq, Eq)]
enum Member {
    File {
        offset: u64,
        size: u64,
    },
    /// Name of the target member.
    Link(String),
}

/// A tar file with its table of contents.
#[derive(Debug)]
pub(crate) struct Archive {
    path: PathBuf,
    members: HashMap<String, Member>,
    /// Number of bytes after the end marker, if they are not just padding.
    unread: Option<u64>,
}

impl Archive {
    /// Reads the headers.
    pub(crate) fn open(path: &Path) -> Result<Self, TargetError> {
        let file = open_file(path)?;
        let length = file.metadata().map_err(TargetError::file(path))?.len();
        let mut scan = Scan {
            path,
            input: BufReader::new(file),
            length,
            offset: 0,
            members: HashMap::new(),
            name: None,
            link: None,
            size: None,
        };
        while scan.next()? {}
        let unread = scan.after_end()?;
        Ok(Self { path: path.to_owned(), members: scan.members, unread })
    }

    /// Returns remarks about the archive as a whole.
    pub(crate) fn notes(&self) -> Vec<Problem> {
        let what = |bytes: u64| {
            let what = format!(
                "data after the end of the archive was not read ({bytes} bytes); `docker load` \
                 and other tools also ignore it"
            );
            Problem::info("archive_data_after_end", "", what)
        };
        self.unread.map(what).into_iter().collect()
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.members.contains_key(name)
    }

    /// Follows links within the archive, and returns the member's resolved name, offset and size.
    fn find(&self, name: &str) -> Result<(String, u64, u64), TargetError> {
        let mut name = inside(&self.path, name)?;
        for _ in 0..=ARCHIVE_LINKS_MAX {
            match self.members.get(&name) {
                Some(Member::File { offset, size }) => return Ok((name, *offset, *size)),
                Some(Member::Link(target)) => name = target.clone(),
                None => {
                    let what = format!("archive has no member '{}'", shown(&name));
                    return Err(TargetError::form(&self.path, what));
                }
            }
        }
        let what = format!("too many levels of links to '{}' (limit: 8)", shown(&name));
        Err(TargetError::form(&self.path, what))
    }

    /// Returns a member's resolved name and size.
    pub(crate) fn member(&self, name: &str) -> Result<(String, u64), TargetError> {
        self.find(name).map(|(name, _, size)| (name, size))
    }

    /// Reads a member in place.
    pub(crate) fn reader(&self, name: &str) -> Result<Take<File>, TargetError> {
        let (_, offset, size) = self.find(name)?;
        let mut file = open_file(&self.path)?;
        file.seek(SeekFrom::Start(offset)).map_err(TargetError::file(&self.path))?;
        Ok(file.take(size))
    }

    /// Reads a small member into memory.
    pub(crate) fn bytes(
        &self,
        name: &str,
        (limit, max): (&'static str, u64),
    ) -> Result<Vec<u8>, TargetError> {
        let mut reader = self.reader(name)?;
        if reader.limit() > max {
            let path = self.path.clone();
            return Err(TargetError::Limit { path, what: "document", limit, max });
        }
        let mut bytes = Vec::new();
        reader.read_to_end(&mut bytes).map_err(TargetError::file(&self.path))?;
        Ok(bytes)
    }
}

/// Opens a regular file. Other file types could block forever.
pub(crate) fn open_file(path: &Path) -> Result<File, TargetError> {
    let kind = std::fs::metadata(path).map_err(TargetError::file(path))?;
    if !kind.is_file() {
        return Err(TargetError::form(path, "not a regular file"));
    }
    File::open(path).map_err(TargetError::file(path))
}

/// Normalizes a member name, and rejects names that escape the archive.
fn inside(path: &Path, name: &str) -> Result<String, TargetError> {
    let traversal = || TargetError::Traversal { path: path.to_owned(), name: shown(name) };
    if name.starts_with('/') || name.contains('\0') {
        return Err(traversal());
    }
    let mut parts: Vec<&str> = Vec::new();
    for part in name.split('/') {
        match part {
            "" | "." => {}
            ".." => {
                parts.pop().ok_or_else(traversal)?;
            }
            part => parts.push(part),
        }
    }
    if parts.is_empty() { Err(traversal()) } else { Ok(parts.join("/")) }
}

fn shown(name: &str) -> String {
    name.chars().take(200).flat_map(char::escape_default).collect()
}

/// The state of the header scan.
struct Scan<'a> {
    path: &'a Path,
    input: BufReader<File>,
    length: u64,
    offset: u64,
    members: HashMap<String, Member>,
    /// From extension headers, for the next entry.
    name: Option<String>,
    link: Option<String>,
    size: Option<u64>,
}

impl Scan<'_> {
    fn damaged(&self, what: &str) -> TargetError {
        TargetError::form(self.path, format!("corrupt tar archive at byte {}: {what}", self.offset))
    }

    /// Returns the number of bytes after the first zero block, unless they are all zeros.
    fn after_end(&mut self) -> Result<Option<u64>, TargetError> {
        let (start, mut looked_at) = (self.offset, 0);
        while looked_at < ARCHIVE_PADDING_BYTES_MAX {
            let chunk = self.input.fill_buf().map_err(TargetError::file(self.path))?;
            let count = chunk.len();
            if count == 0 {
                return Ok(None);
            }
            if chunk.iter().any(|byte| *byte != 0) {
                break;
            }
            looked_at += count as u64;
            self.input.consume(count);
        }
        Ok(Some(self.length.saturating_sub(start)))
    }

    /// Reads one header. Returns false at the end.
    fn next(&mut self) -> Result<bool, TargetError> {
        if self.offset >= self.length {
            return Ok(false);
        }
        let mut header = [0_u8; BLOCK as usize];
        self.input.read_exact(&mut header).map_err(|_| self.damaged("unexpected end of file"))?;
        if header.iter().all(|byte| *byte == 0) {
            self.offset += BLOCK;
            return Ok(false);
        }
        check_sum(&header).map_err(|what| self.damaged(what))?;
        self.offset += BLOCK;
        let size = number(&header[124..136]).ok_or_else(|| self.damaged("invalid size field"))?;
        match header[156] {
            kind @ (b'L' | b'K' | b'x') => {
                let data = self.meta(size)?;
                self.extend(kind, &data);
                return Ok(true);
            }
            b'g' => return self.skip(size).map(|()| true),
            _ => {}
        }
        let size = self.size.take().unwrap_or(size);
        let name = self.name.take().unwrap_or_else(|| header_name(&header));
        let link = self.link.take().unwrap_or_else(|| text(&header[157..257]));
        self.keep(header[156], &name, &link, size)?;
        // Links have no body, regardless of their size field.
        let body = if matches!(header[156], b'1' | b'2') { 0 } else { size };
        self.skip(body)?;
        Ok(true)
    }

    fn keep(&mut self, kind: u8, name: &str, link: &str, size: u64) -> Result<(), TargetError> {
        let member = match kind {
            0 | b'0' | b'7' => Member::File { offset: self.offset, size },
            b'1' => Member::Link(inside(self.path, link)?),
            // An absolute target is always outside the archive.
            b'2' if link.starts_with('/') => Member::Link(inside(self.path, link)?),
            b'2' => {
                let folder = name.rsplit_once('/').map_or("", |(folder, _)| folder);
                Member::Link(inside(self.path, &format!("./{folder}/{link}"))?)
            }
            _ => return Ok(()),
        };
        if self.members.len() >= ARCHIVE_MEMBERS_MAX {
            return Err(TargetError::Limit {
                path: self.path.to_owned(),
                what: "archive",
                limit: "members",
                max: ARCHIVE_MEMBERS_MAX as u64,
            });
        }
        // A later member of the same name replaces the earlier one, as tar does.
        self.members.insert(inside(self.path, name)?, member);
        Ok(())
    }

    fn padded(&self, size: u64) -> Result<u64, TargetError> {
        let end =
            size.checked_next_multiple_of(BLOCK).and_then(|size| self.offset.checked_add(size));
        // The padding of the last member may be missing.
        if self.offset.checked_add(size).is_none_or(|end| end > self.length) {
            return Err(self.damaged("member extends past the end of the file"));
        }
        end.ok_or_else(|| self.damaged("size field out of range"))
    }

    fn skip(&mut self, size: u64) -> Result<(), TargetError> {
        let end = self.padded(size)?;
        let by = i64::try_from(end - self.offset)
            .map_err(|_| self.damaged("size field out of range"))?;
        self.input.seek_relative(by).map_err(TargetError::file(self.path))?;
        self.offset = end;
        Ok(())
    }

    fn meta(&mut self, size: u64) -> Result<Vec<u8>, TargetError> {
        if size > ARCHIVE_META_BYTES_MAX {
            return Err(TargetError::Limit {
                path: self.path.to_owned(),
                what: "extension header",
                limit: "bytes",
                max: ARCHIVE_META_BYTES_MAX,
            });
        }
        let end = self.padded(size)?;
        let mut data = vec![0; (end - self.offset) as usize];
        self.input.read_exact(&mut data).map_err(|_| self.damaged("unexpected end of file"))?;
        self.offset = end;
        data.truncate(size as usize);
        Ok(data)
    }

    fn extend(&mut self, kind: u8, data: &[u8]) {
        match kind {
            b'L' => self.name = Some(text(data)),
            b'K' => self.link = Some(text(data)),
            _ => {
                for (key, value) in pax_records(data) {
                    match key {
                        "path" => self.name = Some(value.to_owned()),
                        "linkpath" => self.link = Some(value.to_owned()),
                        "size" => self.size = value.parse().ok(),
                        _ => {}
                    }
                }
            }
        }
    }
}

/// Parses `length key=value\n` records, where the length includes itself (POSIX.1-2017, "pax
/// Extended Header").
fn pax_records(mut data: &[u8]) -> Vec<(&str, &str)> {
    let mut records = Vec::new();
    while let Some(space) = data.iter().position(|byte| *byte == b' ') {
        let length = std::str::from_utf8(&data[..space]).ok().and_then(|text| text.parse().ok());
        let Some(record) = length.and_then(|length: usize| data.get(space + 1..length)) else {
            break;
        };
        data = &data[space + 1 + record.len()..];
        let record = std::str::from_utf8(record).ok().and_then(|text| text.strip_suffix('\n'));
        records.extend(record.and_then(|text| text.split_once('=')));
    }
    records
}

fn text(field: &[u8]) -> String {
    let end = field.iter().position(|byte| *byte == 0).unwrap_or(field.len());
    String::from_utf8_lossy(&field[..end]).into_owned()
}

/// Returns `prefix/name` of a ustar header. GNU headers use the prefix field for other data.
fn header_name(header: &[u8; 512]) -> String {
    let name = text(&header[..100]);
    let prefix = text(&header[345..500]);
    if &header[257..263] == b"ustar\0" && !prefix.is_empty() {
        format!("{prefix}/{name}")
    } else {
        name
    }
}

/// Octal text, or base 256 with the top bit set (GNU).
fn number(field: &[u8]) -> Option<u64> {
    if field[0] & 0x80 != 0 {
        let leading = field.len() - 8;
        let zeros = field[0] == 0x80 && field[1..leading].iter().all(|byte| *byte == 0);
        let bytes: [u8; 8] = field[leading..].try_into().ok()?;
        return zeros.then(|| u64::from_be_bytes(bytes));
    }
    let digits = std::str::from_utf8(field).ok()?.trim_matches([' ', '\0']);
    if digits.is_empty() { Some(0) } else { u64::from_str_radix(digits, 8).ok() }
}

fn check_sum(header: &[u8; 512]) -> Result<(), &'static str> {
    let stated = number(&header[148..156]).ok_or("invalid checksum field")?;
    // The checksum field itself counts as spaces.
    let others = header[..148].iter().chain(&header[156..]);
    let sum: u64 = others.map(|byte| u64::from(*byte)).sum::<u64>() + 8 * u64::from(b' ');
    if sum == stated { Ok(()) } else { Err("header checksum mismatch") }
}

/// Returns true if the file starts with a valid tar header.
fn is_tar(mut file: File) -> bool {
    let mut header = [0; BLOCK as usize];
    file.read_exact(&mut header).is_ok() && check_sum(&header).is_ok()
}

/// Returns true if a compressed archive has `manifest.json` or `oci-layout`, which often come last.
fn is_of_image(file: File) -> std::io::Result<bool> {
    let mut reader = unpacked(file)?.take(SPOOL_BYTES_MAX);
    let mut header = [0; BLOCK as usize];
    for _ in 0..ARCHIVE_MEMBERS_MAX {
        reader.read_exact(&mut header)?;
        let size = number(&header[124..136]).filter(|_| check_sum(&header).is_ok());
        let Some(size) = size else { return Ok(false) };
        let name = header[..100].split(|byte| *byte == 0).next().unwrap_or_default();
        let name = name.strip_prefix(b"./").unwrap_or(name);
        if [&b"manifest.json"[..], b"oci-layout"].contains(&name) {
            return Ok(true);
        }
        let padded = size.div_ceil(BLOCK).saturating_mul(BLOCK);
        std::io::copy(&mut reader.by_ref().take(padded), &mut std::io::sink())?;
    }
    Ok(false)
}

/// Detects the kind of image archive. For a compressed archive, the exact kind is determined when
/// it is read.
pub(crate) fn detect(path: &Path) -> Result<TargetSpec, SpecError> {
    let fail = |what| SpecError::File { path: path.to_owned(), what };
    if !path.is_file() {
        return Err(fail(
            "it is not a regular file; to scan a stream, send it to standard input and use the \
             target `docker-archive:-`",
        ));
    }
    let file = File::open(path).map_err(|_| fail("the file cannot be read"))?;
    if is_packed(path) {
        // A corrupt archive is treated as not being an image.
        return match is_of_image(file).unwrap_or(false) {
            true => Ok(TargetSpec::DockerArchive { path: path.to_owned(), name: None }),
            false => Err(fail(
                "it is compressed, and no manifest.json or oci-layout was found in it; to scan \
                 it as a single file, put `file:` before the path",
            )),
        };
    }
    let is_tar = path.extension().is_some_and(|ending| ending == "tar") || is_tar(file);
    if !is_tar {
        return Ok(TargetSpec::File(path.to_owned()));
    }
    let archive = Archive::open(path).map_err(|_| fail("the file is not a valid tar archive"))?;
    let (path, name) = (path.to_owned(), None);
    // Newer engines write both formats. Prefer OCI, which has the manifest digest.
    if archive.has("oci-layout") && archive.has("index.json") {
        Ok(TargetSpec::OciArchive { path, name })
    } else if archive.has("manifest.json") {
        Ok(TargetSpec::DockerArchive { path, name })
    } else {
        Err(fail(
            "the archive contains neither manifest.json nor an OCI layout (oci-layout and \
             index.json)",
        ))
    }
}

#[cfg(test)]
mod tests;
