//! Encodes a record in three pieces: the facts that matching needs, the rows, and the
//! human-readable texts.
//!
//! Facts and rows are stored together, so a lookup does not decompress texts. Each row is
//! length-prefixed, so a lookup decodes only the rows that it needs.

use super::format::{push_number, push_piece, take_number, take_piece};
use super::segment::DatasetError;
use super::{damaged, id_key, index::IdKind, package_key};
use crate::limits;
use bincode::error::EncodeError;
use kedge_artifact::advisory::{Advisory, Affected, Link, Ssvc, Vulnerability};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// The initial size of the buffers for encoding, so that few of them have to grow.
const USUAL_PIECE_BYTES: usize = 1 << 10;

/// The human-readable fields of a record.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Texts {
    summary: String,
    details: String,
    cwes: Vec<String>,
    references: Vec<Link>,
}

impl Texts {
    fn take(from: &mut Vulnerability) -> Self {
        Self {
            summary: std::mem::take(&mut from.summary),
            details: std::mem::take(&mut from.details),
            cwes: std::mem::take(&mut from.cwes),
            references: std::mem::take(&mut from.references),
        }
    }

    /// Moves the texts back into their record.
    pub(super) fn put(self, into: &mut Vulnerability) {
        into.summary = self.summary;
        into.details = self.details;
        into.cwes = self.cwes;
        into.references = self.references;
    }
}

/// An encoded record with its index keys, before it is added to a block.
pub(super) struct Record<'a> {
    /// Facts and rows.
    pub(super) head: &'a [u8],
    pub(super) texts: &'a [u8],
    packages: &'a [u8],
    ids: &'a [u8],
}

/// Encodes a record for the sorter by concatenating the fields of a [`Record`].
pub(super) fn encode(advisory: Advisory) -> Result<Vec<u8>, EncodeError> {
    let Advisory { mut vulnerability, affected } = advisory;
    let texts = Texts::take(&mut vulnerability);
    let standard = bincode::config::standard();
    let head = encode_head(&vulnerability, affected.iter())?;

    let keys = affected.iter().map(|row| package_key(&row.scope, &row.package));
    let packages: Vec<u8> = keys.flat_map(u64::to_le_bytes).collect();

    let mut ids = Vec::new();
    let mut name = |id: &String, kind: IdKind| {
        ids.extend(id_key(id).to_le_bytes());
        push_number(&mut ids, u64::from(kind.number()));
    };
    name(&vulnerability.id, IdKind::Own);
    vulnerability.aliases.iter().for_each(|id| name(id, IdKind::Alias));
    vulnerability.upstream.iter().for_each(|id| name(id, IdKind::Upstream));
    let mut bytes = Vec::with_capacity(
        packages.len() + ids.len() + head.len() + texts.details.len() + USUAL_PIECE_BYTES,
    );
    push_piece(&mut bytes, &packages);
    push_piece(&mut bytes, &ids);
    push_piece(&mut bytes, &head);
    bincode::serde::encode_into_std_write(&texts, &mut bytes, standard)?;
    Ok(bytes)
}

/// Encodes a [`Head`]. The record must have no texts.
pub(super) fn encode_head<'a>(
    record: &Vulnerability,
    rows: impl Iterator<Item = &'a Affected>,
) -> Result<Vec<u8>, EncodeError> {
    let standard = bincode::config::standard();
    let mut head = Vec::with_capacity(USUAL_PIECE_BYTES);
    let mut piece = Vec::with_capacity(USUAL_PIECE_BYTES);

    bincode::serde::encode_into_std_write(record, &mut piece, standard)?;
    if record.ssvc != Ssvc::default() {
        bincode::serde::encode_into_std_write(record.ssvc, &mut piece, standard)?;
    }
    push_piece(&mut head, &piece);

    for row in rows {
        piece.clear();
        bincode::serde::encode_into_std_write(row, &mut piece, standard)?;
        push_piece(&mut head, &piece);
    }
    Ok(head)
}

impl<'a> Record<'a> {
    /// Splits the output of [`encode`].
    pub(super) fn read(mut bytes: &'a [u8]) -> Option<Self> {
        let packages = take_piece(&mut bytes)?;
        let ids = take_piece(&mut bytes)?;
        let head = take_piece(&mut bytes)?;
        Some(Self { head, texts: bytes, packages, ids })
    }

    /// Returns the package key of each row.
    pub(super) fn packages(&self) -> impl Iterator<Item = u64> {
        self.packages.as_chunks::<8>().0.iter().map(|key| u64::from_le_bytes(*key))
    }

    /// Returns the key of each ID, with the number of its `IdKind`.
    pub(super) fn ids(&self) -> impl Iterator<Item = (u64, u16)> {
        let mut rest = self.ids;
        std::iter::from_fn(move || {
            let (key, after) = rest.split_first_chunk::<8>()?;
            rest = after;
            Some((u64::from_le_bytes(*key), take_number(&mut rest)? as u16))
        })
    }
}

/// ID, feed name, aliases and upstream IDs.
pub(super) type Names = (String, String, Vec<String>, Vec<String>);

/// Facts and rows of a record in a block.
#[derive(Debug, Clone, Copy)]
pub(super) struct Head<'a> {
    facts: &'a [u8],
    rows: &'a [u8],
}

impl<'a> Head<'a> {
    /// Splits a record's head into facts and rows.
    pub(super) fn read(mut bytes: &'a [u8]) -> Result<Self, DatasetError> {
        let facts = take_piece(&mut bytes).ok_or_else(|| damaged("record is truncated"))?;
        Ok(Self { facts, rows: bytes })
    }

    /// Decodes the record without its texts. Only some records end with SSVC ratings, which earlier
    /// releases ignore.
    pub(super) fn vulnerability(&self) -> Result<Vulnerability, DatasetError> {
        let (mut vulnerability, length) = decode_first::<Vulnerability>(self.facts)?;
        if length < self.facts.len() {
            vulnerability.ssvc = decode(&self.facts[length..])?;
        }
        Ok(vulnerability)
    }

    /// Decodes the record's own ID, which is its first field.
    pub(super) fn id(&self) -> Result<String, DatasetError> {
        decode(self.facts)
    }

    /// Decodes the ID, feed name, aliases and upstream IDs, which are the first fields of a
    /// [`Vulnerability`].
    pub(super) fn names(&self) -> Result<Names, DatasetError> {
        decode(self.facts)
    }

    /// Returns the encoded rows.
    pub(super) fn rows(&self) -> Pieces<'a> {
        Pieces(self.rows)
    }

    /// Decodes all rows.
    pub(super) fn affected(&self) -> Result<Vec<Affected>, DatasetError> {
        self.rows().map(|row| decode(row?)).collect()
    }
}

/// An iterator over length-prefixed byte strings.
#[derive(Debug, Clone)]
pub(super) struct Pieces<'a>(pub(super) &'a [u8]);

impl<'a> Iterator for Pieces<'a> {
    type Item = Result<&'a [u8], DatasetError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.0.is_empty() {
            return None;
        }
        let piece = take_piece(&mut self.0);
        if piece.is_none() {
            self.0 = &[];
        }
        Some(piece.ok_or_else(|| damaged("block is truncated")))
    }
}

pub(super) fn nth<'a>(pieces: &mut Pieces<'a>, number: usize) -> Result<&'a [u8], DatasetError> {
    pieces.nth(number).unwrap_or_else(|| Err(damaged("record or row number is out of range")))
}

pub(super) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, DatasetError> {
    Ok(decode_first(bytes)?.0)
}

/// Also returns the number of bytes that the value takes.
fn decode_first<T: DeserializeOwned>(bytes: &[u8]) -> Result<(T, usize), DatasetError> {
    let config = bincode::config::standard().with_limit::<{ limits::ENCODED_RECORD_BYTES * 4 }>();
    bincode::serde::decode_from_slice(bytes, config)
        .map_err(|error| DatasetError::Damaged(format!("failed to decode a record: {error}")))
}
