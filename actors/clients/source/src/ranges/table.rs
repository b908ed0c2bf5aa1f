//! Parses a layer's table of contents, which gives the location of each file in the blob.
//!
//! eStargz (`docs/estargz.md` in containerd's stargz-snapshotter) and zstd:chunked (`pkg/chunked`
//! in containers/storage) use the same table format. Both can also be read as ordinary layers.

use super::Ranges;
use crate::limits::{TABLE_BYTES_MAX, TABLE_PACKED_BYTES_MAX};
use kedge_artifact::digest::Digest;
use kedge_artifact::image::FileKind;
use kedge_layers::decode::{Encoding, decode};
use kedge_layers::layer::{LayerExpectation, Limits};
use serde::Deserialize;
use std::collections::HashMap;

const ESTARGZ_DIGEST: &str = "containerd.io/snapshot/stargz/toc.digest";
/// The second name is written by tools from before 2023.
const CHUNKED_DIGEST: [&str; 2] = [
    "io.github.containers.zstd-chunked.manifest-checksum",
    "io.containers.zstd-chunked.manifest-checksum",
];
const CHUNKED_POSITION: [&str; 2] = [
    "io.github.containers.zstd-chunked.manifest-position",
    "io.containers.zstd-chunked.manifest-position",
];

/// The footer is an empty gzip member whose extra field has the offset of the table.
const ESTARGZ_FOOTER_BYTES: u64 = 51;

const TAR_BLOCK_BYTES: usize = 512;

/// The location of a layer's table, from its descriptor in the manifest.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Place {
    /// The offset is in the blob's footer. The digest covers the JSON.
    Footer(Digest),
    /// The digest covers the compressed bytes.
    At { offset: u64, length: u64, digest: Digest },
}

impl Place {
    /// Parses a layer's annotations. Returns `None` if it has no table.
    pub(crate) fn of(annotations: &HashMap<String, String>) -> Option<Self> {
        if let Some(digest) = annotations.get(ESTARGZ_DIGEST) {
            return digest.parse().ok().map(Self::Footer);
        }
        let any = |names: [&str; 2]| names.iter().find_map(|name| annotations.get(*name));
        let digest = any(CHUNKED_DIGEST)?.parse().ok()?;
        // Offset, length, uncompressed length and version.
        let mut position = any(CHUNKED_POSITION)?.split(':').map(str::parse);
        let (offset, length) = (position.next()?.ok()?, position.next()?.ok()?);
        Some(Self::At { offset, length, digest })
    }
}

/// The files of a layer.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Table {
    pub(crate) entries: Vec<Entry>,
    pub(crate) encoding: Encoding,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Entry {
    pub(crate) path: String,
    pub(crate) link: String,
    pub(crate) kind: FileKind,
    pub(crate) mode: u32,
    pub(crate) uid: u32,
    pub(crate) gid: u32,
    pub(crate) size: u64,
    /// Its content, in order and without gaps.
    pub(crate) pieces: Vec<Piece>,
}

/// A part of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Piece {
    /// Blob offset of its compressed stream; `None` if the piece is all zeros.
    pub(crate) offset: Option<u64>,
    /// Blob offset of the next stream.
    pub(crate) end: u64,
    /// Offset of the piece in the decompressed stream.
    pub(crate) inner: u64,
    /// Uncompressed length.
    pub(crate) length: u64,
    /// Digest of the uncompressed piece.
    pub(crate) digest: Option<Digest>,
}

#[derive(Deserialize)]
struct Document {
    entries: Vec<Row>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[derive(Default)]
struct Row {
    name: String,
    r#type: String,
    link_name: String,
    size: u64,
    mode: u32,
    uid: u32,
    gid: u32,
    offset: u64,
    inner_offset: u64,
    chunk_offset: u64,
    chunk_size: u64,
    chunk_digest: String,
    chunk_type: String,
    digest: String,
}

/// Fetches and verifies the table. After an error, the layer can still be pulled whole.
pub(crate) async fn fetch(
    place: Place,
    ranges: &dyn Ranges,
    blob_bytes: u64,
) -> Result<Table, String> {
    let read = async |from: u64, to: u64| {
        let length = to.checked_sub(from).filter(|_| to <= blob_bytes);
        let length = length.ok_or("the table of contents is outside the blob")?;
        if length > TABLE_PACKED_BYTES_MAX {
            return Err(format!(
                "the table of contents is too large: {length} bytes (limit: \
                 {TABLE_PACKED_BYTES_MAX})"
            ));
        }
        ranges.read(from..to).await.map_err(|error| error.to_string())
    };
    match place {
        Place::Footer(digest) => {
            let end = blob_bytes.saturating_sub(ESTARGZ_FOOTER_BYTES);
            let footer = read(end, blob_bytes).await?;
            let offset = named_by(&footer).ok_or("the blob has no eStargz footer")?;
            let tar = inflate(&read(offset, end).await?, Encoding::Gzip)?;
            let json = only_member(&tar).ok_or("the table of contents is truncated")?;
            check(digest, json)?;
            parse(json, offset, Encoding::Gzip)
        }
        Place::At { offset, length, digest } => {
            let packed = read(offset, offset.saturating_add(length)).await?;
            check(digest, &packed)?;
            parse(&inflate(&packed, Encoding::Zstd)?, offset, Encoding::Zstd)
        }
    }
}

fn check(expected: Digest, bytes: &[u8]) -> Result<(), String> {
    match Digest::of(bytes) {
        found if found == expected => Ok(()),
        found => Err(format!("the table of contents has digest {found}, expected {expected}")),
    }
}

/// Parses the offset in an eStargz footer: the extra field `SG` with 16 hex digits and `STARGZ`.
fn named_by(footer: &[u8]) -> Option<u64> {
    let extra = footer.get(12..38).filter(|extra| extra.starts_with(b"SG"))?;
    let (digits, mark) = extra[4..].split_at(16);
    let digits = std::str::from_utf8(digits).ok().filter(|_| mark == b"STARGZ")?;
    u64::from_str_radix(digits, 16).ok()
}

/// Returns the first file of a tar. Supports only the output of the eStargz writer.
fn only_member(tar: &[u8]) -> Option<&[u8]> {
    let size = std::str::from_utf8(tar.get(124..135)?).ok()?;
    let size = usize::from_str_radix(size.trim_matches(['\0', ' ']), 8).ok()?;
    tar.get(TAR_BLOCK_BYTES..)?.get(..size)
}

fn inflate(packed: &[u8], encoding: Encoding) -> Result<Vec<u8>, String> {
    let limits = Limits { tar_bytes_max: TABLE_BYTES_MAX, ..Limits::default() };
    let unpack = || {
        let mut decoder = decode(packed, encoding, &LayerExpectation::default(), &limits)?;
        let mut scratch = vec![0; decoder.scratch_bytes()];
        let mut bytes = Vec::new();
        loop {
            match decoder.next_chunk(&mut scratch)? {
                [] => return Ok(bytes),
                chunk => bytes.extend_from_slice(chunk),
            }
        }
    };
    unpack().map_err(|error: kedge_layers::layer::LayerError| error.to_string())
}

fn parse(json: &[u8], data_end: u64, encoding: Encoding) -> Result<Table, String> {
    let document: Document = serde_json::from_slice(json)
        .map_err(|error| format!("invalid table of contents: {error}"))?;
    let mut entries: Vec<Entry> = Vec::new();
    for row in document.entries {
        if row.r#type == "chunk" {
            let file = entries.last_mut().filter(|file| file.path == row.name);
            let file =
                file.ok_or_else(|| format!("a chunk of {:?} has no file entry", row.name))?;
            file.pieces.push(piece(&row, file.size, "")?);
            continue;
        }
        let kind = match row.r#type.as_str() {
            "reg" => FileKind::File,
            "dir" => FileKind::Directory,
            "symlink" => FileKind::Symlink,
            "hardlink" => FileKind::Hardlink,
            _ => FileKind::Special,
        };
        let has_content = kind == FileKind::File && row.size > 0;
        let pieces = match has_content {
            true => vec![piece(&row, row.size, &row.digest)?],
            false => Vec::new(),
        };
        entries.push(Entry {
            path: row.name,
            link: row.link_name,
            kind,
            mode: row.mode & 0o7777,
            uid: row.uid,
            gid: row.gid,
            size: if has_content { row.size } else { 0 },
            pieces,
        });
    }
    bound(&mut entries, data_end)?;
    Ok(Table { entries, encoding })
}

fn piece(row: &Row, size: u64, whole: &str) -> Result<Piece, String> {
    let rest = size.checked_sub(row.chunk_offset);
    let rest =
        rest.ok_or_else(|| format!("a chunk of {:?} starts after the end of the file", row.name))?;
    let length = if row.chunk_size == 0 { rest } else { row.chunk_size };
    let stated = match row.chunk_digest.as_str() {
        // A file with a single piece can use its own digest.
        "" if length == size => whole,
        digest => digest,
    };
    let is_zeros = row.chunk_type == "zeros";
    let digest = stated.parse().ok();
    if digest.is_none() && !is_zeros {
        return Err(format!("{:?} has no digest", row.name));
    }
    let offset = (!is_zeros).then_some(row.offset);
    Ok(Piece { offset, end: 0, inner: row.inner_offset, length, digest })
}

/// Finds the end of each stream, and checks that the pieces of each file add up to its size.
fn bound(entries: &mut [Entry], data_end: u64) -> Result<(), String> {
    let pieces = entries.iter().flat_map(|entry| &entry.pieces);
    let mut starts: Vec<u64> = pieces.filter_map(|piece| piece.offset).collect();
    starts.sort_unstable();
    starts.dedup();
    starts.push(data_end);
    for entry in entries {
        let mut length = 0_u64;
        for piece in &mut entry.pieces {
            length = length.saturating_add(piece.length);
            if let Some(offset) = piece.offset {
                let next = starts.partition_point(|start| *start <= offset);
                let end = starts.get(next).filter(|_| offset < data_end);
                piece.end = *end.ok_or_else(|| format!("{:?} is outside the blob", entry.path))?;
            }
        }
        if length != entry.size {
            return Err(format!("the chunks of {:?} do not add up to its size", entry.path));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn annotations_locate_the_table() {
        let digest = Digest::of(b"");
        let place = |entries: &[(&str, &str)]| {
            let text = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
            Place::of(&entries.iter().map(text).collect())
        };
        let sum = digest.to_string();
        assert_eq!(place(&[(ESTARGZ_DIGEST, &sum)]), Some(Place::Footer(digest)));
        for (checksum, position) in CHUNKED_DIGEST.into_iter().zip(CHUNKED_POSITION) {
            let found = place(&[(checksum, &sum), (position, "7:8:9:1")]);
            assert_eq!(found, Some(Place::At { offset: 7, length: 8, digest }));
            assert_eq!(place(&[(checksum, &sum), (position, "7")]), None);
        }
        assert_eq!(place(&[]), None);
    }
}
