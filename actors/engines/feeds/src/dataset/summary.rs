//! A *summary* stands in for the segments that every scan may consult, such as those of NVD and OSV.
//!
//! The ratings of a scan's CVEs are spread over thousands of blocks, and a short name requires all
//! blocks of its scope. A summary has both in one small file, so a scan opens a summarized segment
//! only to look up a package. It also has NVD's rows of the known exploited CVEs, which every Alpine
//! image needs. See `docs/decisions/028-segments.md`.

use super::format::push_piece;
use super::record::{Head, Pieces, decode, encode_head};
use super::short_names::{ShortNames, add_short_names};
use super::{BuildError, Dataset, DatasetError, Part, damaged, format, segment};
use crate::{limits, record};
use kedge_artifact::advisory::{
    Advisory, AdvisorySource, Affected, Candidate, Fix, Level, Qualifiers, Scope, Severity,
    Verdict, Vulnerability, VulnerabilityStatus,
};
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

/// IDs that differ only in this many final bytes are stored together.
const SUFFIX_BYTES: usize = 2;

/// Starts the keys of the products in [`Summary::groups`], which no prefix of an ID equals. This key
/// itself shows that the summary has the products.
const EXPLOITED_KEY: &str = "exploited ";

/// The encoding is positional. A change needs another field in [`super::Manifest`].
#[derive(Default, Serialize, Deserialize)]
pub struct Summary {
    pub(super) parts: Vec<Part>,
    pub(super) short_names: ShortNames,
    kinds: Vec<RecordKind>,
    ratings: Vec<Severity>,
    /// By the prefix of an ID: pairs of pieces, each a suffix and an [`AbridgedRecord`].
    /// By product: one piece for each known exploited record, which is a head with that product's rows.
    groups: BTreeMap<Vec<u8>, Vec<u8>>,
}

/// The fields that many records have in common.
#[derive(Serialize, Deserialize)]
struct RecordKind {
    part_index: usize,
    driver: String,
    status: VulnerabilityStatus,
    withdrawn: Option<Timestamp>,
    scopes: BTreeSet<Scope>,
}

#[derive(Serialize, Deserialize)]
struct AbridgedRecord {
    /// `None` if the record is listed under its own ID.
    id: Option<String>,
    kind_index: usize,
    rating_indexes: Vec<usize>,
}

/// Returns the key of an ID that summaries cover: a CVE, or a derived ID such as `ALPINE-CVE-…`.
pub(super) fn key(id: &str) -> Option<String> {
    Some(id.to_ascii_uppercase()).filter(|key| key.contains("CVE-"))
}

fn exploited_key(product: &str) -> Vec<u8> {
    format!("{EXPLOITED_KEY}{product}").into_bytes()
}

fn split(key: &str) -> (&[u8], &[u8]) {
    key.as_bytes().split_at(key.len().saturating_sub(SUFFIX_BYTES))
}

impl Summary {
    /// Summarizes the advisories in `parts`. Equal parts produce equal bytes.
    pub fn encode<'a>(
        dataset: &Dataset,
        parts: impl Iterator<Item = &'a Part>,
    ) -> Result<Vec<u8>, BuildError> {
        let mut writer = Writer::default();
        for part in parts {
            writer.add_part(dataset, part)?;
        }
        writer.add_exploited(dataset)?;

        let bytes = encode(&writer.summary)?;
        let limit = limits::RESIDENT_SECTION_BYTES;
        if bytes.len() as u64 > limit {
            let cause = format!("the summary exceeds the limit of {limit} bytes");
            return Err(BuildError::Encode(cause));
        }
        Ok(format::pack(&bytes)?)
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, DatasetError> {
        segment::decode(bytes)
    }

    /// Returns the part of a document, if it is summarized.
    #[must_use]
    pub fn part(&self, driver: &str, document: &str) -> Option<&Part> {
        self.parts.iter().find(|part| part.driver == driver && part.document == document)
    }

    /// Returns the records whose ID or alias has this [`key`], each with its part. They have only
    /// their ID, feed, status and ratings, and an empty row for each scope.
    pub(super) fn records(&self, key: &str) -> Result<Vec<(&Part, Advisory)>, DatasetError> {
        let (prefix, suffix) = split(key);
        let mut pieces = Pieces(self.groups.get(prefix).map_or(&[], Vec::as_slice));
        let invalid = || damaged("invalid summary");

        let mut records = Vec::new();
        while let Some(listed) = pieces.next() {
            let bytes = pieces.next().ok_or_else(invalid)??;
            if listed? == suffix {
                records.push(self.expand(key, decode(bytes)?).ok_or_else(invalid)?);
            }
        }
        Ok(records)
    }

    /// Returns the rows of a product whose CVE is in KEV, or `None` if the summary has no such rows
    /// for any product.
    pub(super) fn exploited_rows(
        &self,
        product: &str,
    ) -> Option<Result<Vec<Candidate>, DatasetError>> {
        self.groups.get(EXPLOITED_KEY.as_bytes())?;
        let group = self.groups.get(&exploited_key(product)).map_or(&[][..], Vec::as_slice);

        Some(Pieces(group).try_fold(Vec::new(), |mut rows, head| {
            let head = Head::read(head?)?;
            let record = Arc::new(head.vulnerability()?);
            let candidate = |affected| Candidate { vulnerability: Arc::clone(&record), affected };

            rows.extend(head.affected()?.into_iter().map(candidate));
            Ok(rows)
        }))
    }

    fn expand(&self, key: &str, abridged: AbridgedRecord) -> Option<(&Part, Advisory)> {
        let kind = self.kinds.get(abridged.kind_index)?;
        let ratings = abridged.rating_indexes.iter().map(|index| self.ratings.get(*index).cloned());
        let vulnerability = Vulnerability {
            status: kind.status,
            withdrawn: kind.withdrawn,
            severities: ratings.collect::<Option<_>>()?,
            ..record::vulnerability(&kind.driver, abridged.id.as_deref().unwrap_or(key))
        };

        let affected = kind.scopes.iter().map(empty_row).collect();
        Some((self.parts.get(kind.part_index)?, Advisory { vulnerability, affected }))
    }
}

fn empty_row(scope: &Scope) -> Affected {
    Affected {
        scope: scope.clone(),
        package: String::new(),
        level: Level::Module,
        verdict: Verdict::Affected,
        ranges: Vec::new(),
        versions: Vec::new(),
        qualifiers: Qualifiers::default(),
        fix: Fix::default(),
    }
}

/// Positions in a table, by encoded value.
type Indexes = HashMap<Vec<u8>, usize>;

#[derive(Default)]
struct Writer {
    summary: Summary,
    kind_indexes: Indexes,
    rating_indexes: Indexes,
}

impl Writer {
    fn add_part(&mut self, dataset: &Dataset, part: &Part) -> Result<(), BuildError> {
        for number in part.block_numbers() {
            let heads = dataset.half((number, false))?;
            for head in Pieces(&heads) {
                self.add_record(Head::read(head?)?)?;
            }
        }
        add_short_names(dataset, part, &mut self.summary.short_names)?;

        // As in the part's own segment.
        let part = Part { first_block: 0, input_digest: String::new(), ..part.clone() };
        self.summary.parts.push(part);
        Ok(())
    }

    fn add_exploited(&mut self, dataset: &Dataset) -> Result<(), BuildError> {
        // A scan can add a feed that the copy lacks, and must then read its rows.
        let has_feed = |name| dataset.parts().iter().any(|part| part.driver == name);
        let is_complete = dataset.coverage(&Scope::Cpe).is_some() && has_feed("nvd-overrides");
        if !is_complete || !has_feed("kev") {
            return Ok(());
        }

        let mut products = BTreeSet::new();
        for cve in dataset.kev_entries().keys() {
            let rows = dataset.records(cve, false)?.into_iter().flat_map(|record| record.affected);
            products.extend(rows.filter(|row| row.scope == Scope::Cpe).map(|row| row.package));
        }

        self.summary.groups.insert(exploited_key(""), Vec::new());
        for product in products {
            let rows = dataset.only_exploited(&dataset.joined(&Scope::Cpe, &product, false)?);
            let group = self.summary.groups.entry(exploited_key(&product)).or_default();

            for of_record in rows.chunk_by(|a, b| Arc::ptr_eq(&a.vulnerability, &b.vulnerability)) {
                let rows = of_record.iter().map(|row| &row.affected);
                let head = encode_head(&of_record[0].vulnerability, rows);
                push_piece(group, &head.map_err(|error| BuildError::Encode(error.to_string()))?);
            }
        }
        Ok(())
    }

    fn add_record(&mut self, head: Head<'_>) -> Result<(), BuildError> {
        let record = head.vulnerability()?;
        let ids = record.aliases.iter().chain([&record.id]);
        let keys: BTreeSet<String> = ids.filter_map(|id| key(id)).collect();
        if keys.is_empty() {
            return Ok(());
        }

        // The scope is the first field of a row.
        let scopes = head.rows().map(|row| decode::<Scope>(row?));
        let kind = RecordKind {
            part_index: self.summary.parts.len(),
            driver: record.driver.clone(),
            status: record.status,
            withdrawn: record.withdrawn,
            scopes: scopes.collect::<Result<_, _>>()?,
        };
        let kind_index = intern(&mut self.summary.kinds, &mut self.kind_indexes, kind)?;

        for key in keys {
            let rating_indexes = super::lookup::ratings_for(&record, &key)
                .into_iter()
                .map(|rating| intern(&mut self.summary.ratings, &mut self.rating_indexes, rating))
                .collect::<Result<_, _>>()?;
            let id = (record.id != key).then(|| record.id.clone());

            let (prefix, suffix) = split(&key);
            let group = self.summary.groups.entry(prefix.to_vec()).or_default();
            push_piece(group, suffix);
            push_piece(group, &encode(&AbridgedRecord { id, kind_index, rating_indexes })?);
        }
        Ok(())
    }
}

/// Returns the position of a value in `table`, and appends the value if it is new.
fn intern<T: Serialize>(
    table: &mut Vec<T>,
    indexes: &mut Indexes,
    value: T,
) -> Result<usize, BuildError> {
    Ok(*indexes.entry(encode(&value)?).or_insert_with(|| {
        table.push(value);
        table.len() - 1
    }))
}

fn encode(value: &impl Serialize) -> Result<Vec<u8>, BuildError> {
    bincode::serde::encode_to_vec(value, bincode::config::standard())
        .map_err(|error| BuildError::Encode(error.to_string()))
}
