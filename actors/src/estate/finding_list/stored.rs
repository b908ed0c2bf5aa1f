//! Keeps the shared matches of a table in the disk cache, so that a restart need not match again.
//!
//! Statements and scores are not stored; they are applied again. The matches are split into parts,
//! and a header has their digests. If anything is missing, damaged or from another write, the stored
//! table is ignored.

use super::batch::{MatchBatch, RowKey, RowMatch, RowMatches, SharedAsset, to_set};
use super::cache::Cache;
use super::loader::Loader;
use super::record::Match;
use super::table::Table;
use crate::checks::inputs::coverage_key;
use crate::checks::matcher::engine_version;
use crate::estate::off_thread;
use crate::estate::row::{Row, Surroundings};
use crate::limits::TABLE_STORE_PAUSE_FACTOR;
use crate::runtime::cache::Cache as DiskCache;
use crate::runtime::fault::Fault;
use crate::runtime::pinned::Priority;
use kedge_artifact::digest::Digest;
use kedge_assess::Suppression;
use kedge_estate::Numbers;
use kedge_feeds::dataset::Dataset;
use kedge_model::correction::Correction;
use kedge_model::tokens::AccountName;
use kedge_state::feed;
use kedge_storage::codec::{self, Stored};
use serde::{Deserialize, Serialize};
use std::collections::HashMap;
use std::sync::Arc;
use tokio::sync::OwnedMutexGuard;
use tokio::time::Instant;

/// Matches or assets in one part, which is then a few megabytes.
const ITEMS_PER_PART: usize = 10_000;

#[derive(Serialize, Deserialize)]
struct Header {
    /// Identifies the code that matched.
    version: (String, u8),
    generation: String,
    coverage_key: u64,
    corrections: Vec<Correction>,
    gaps: Vec<(String, StoredSet)>,
    parts: Vec<Digest>,
}

impl Stored for Header {
    /// Increment on any change to the types of the header or of a part.
    const VERSION: u8 = 3;
    const NAME: &'static str = "header of a findings table";
}

#[derive(Default, Serialize, Deserialize)]
struct Part {
    assets: Vec<StoredAsset>,
    rows: Vec<(Vec<u8>, Vec<StoredMatch>)>,
}

type StoredMatch = (Match, Option<Suppression>, StoredSet);

impl Stored for Part {
    const VERSION: u8 = Header::VERSION;
    const NAME: &'static str = "part of a findings table";
}

#[derive(Serialize, Deserialize)]
struct StoredAsset {
    number: u32,
    digest: Digest,
    content: Option<Digest>,
    surroundings: Surroundings,
}

/// Asset numbers in Roaring's portable format.
#[derive(Serialize, Deserialize)]
struct StoredSet(Vec<u8>);

impl StoredSet {
    fn new(numbers: &Numbers) -> Self {
        let mut bytes = Vec::with_capacity(numbers.serialized_size());
        numbers.serialize_into(&mut bytes).expect("writing to memory cannot fail");
        Self(bytes)
    }

    /// `numbers` has the present number for each stored one.
    fn renumbered(&self, numbers: &[Option<u32>]) -> Option<Numbers> {
        let stored = Numbers::deserialize_from(self.0.as_slice()).ok()?;
        Some(to_set(stored.iter().filter_map(|it| *numbers.get(it as usize)?).collect()))
    }
}

fn version() -> (String, u8) {
    (engine_version(), Row::VERSION)
}

fn header_key(account: &AccountName) -> String {
    format!("findings\0{account}")
}

fn part_key(account: &AccountName, index: usize) -> String {
    format!("findings\0{account}\0{index}")
}

/// Stores the table if it has changed, unless that would take too much of the node's time. Unlocks
/// the table before it writes. Blocks.
pub(super) fn save_if_due(mut cache: OwnedMutexGuard<Cache>, loader: &Loader) {
    let started = Instant::now();
    let next_save = Arc::clone(&cache.next_save);
    // The lock also keeps two writes apart.
    let Some(mut next_save) = next_save.try_lock() else { return };
    let Some(data) = cache.table.data.clone() else { return };
    if !cache.table.shared.is_modified || next_save.is_some_and(|due| started < due) {
        return;
    }

    let table = &cache.table;
    let gaps = table.gaps.iter().chain(&table.package_gaps);
    let gaps = gaps.map(|(gap, assets)| (gap.clone(), StoredSet::new(assets)));
    let mut header = Header {
        version: version(),
        generation: data.manifest().generation.clone(),
        coverage_key: coverage_key(&data),
        corrections: cache.inputs.corrections.clone(),
        gaps: gaps.collect(),
        parts: Vec::new(),
    };
    let assets: Vec<_> = table.shared.assets.clone().into_iter().collect();
    let rows = table.shared.to_matches();
    cache.table.shared.is_modified = false;
    drop(cache);

    let disk = &loader.indexer.shared.cache;
    let parts = Priority::Background.run(|| write_parts(disk, &loader.account, &assets, rows));
    let written = parts.and_then(|parts| {
        header.parts = parts;
        codec::encode(&header)
    });
    match written {
        Ok(bytes) => disk.put(&header_key(&loader.account), &bytes),
        Err(error) => tracing::warn!(%error, "failed to store the findings table"),
    }
    *next_save = Some(started + started.elapsed() * TABLE_STORE_PAUSE_FACTOR);
}

fn write_parts(
    disk: &DiskCache,
    account: &AccountName,
    assets: &[(u32, SharedAsset)],
    rows: RowMatches,
) -> Result<Vec<Digest>, codec::CodecError> {
    let mut digests = Vec::new();
    let mut write = |part: Part| {
        let bytes = codec::encode(&part)?;
        disk.put(&part_key(account, digests.len()), &bytes);
        digests.push(Digest::of(&bytes));
        Ok(())
    };

    let stored = |(number, SharedAsset { asset, surroundings }): &(u32, SharedAsset)| StoredAsset {
        number: *number,
        digest: asset.digest,
        content: asset.inputs.content,
        surroundings: Surroundings::clone(surroundings),
    };
    for assets in assets.chunks(ITEMS_PER_PART) {
        write(Part { assets: assets.iter().map(stored).collect(), rows: Vec::new() })?;
    }

    let mut part = Part::default();
    let mut count = 0;
    for (row, all) in rows.0 {
        count += all.len();
        let all = all.into_iter().map(|(RowMatch { matched, suppression }, assets)| {
            (Arc::unwrap_or_clone(matched), suppression, StoredSet::new(&assets))
        });
        part.rows.push((row.to_vec(), all.collect()));

        if count >= ITEMS_PER_PART {
            write(std::mem::take(&mut part))?;
            count = 0;
        }
    }
    write(part)?;
    Ok(digests)
}

/// A stored table whose generation is available.
pub(super) struct StoredTable {
    header: Header,
    pub(super) data: Arc<Dataset>,
}

impl StoredTable {
    /// The stored table may be one generation behind, if the node stopped during an update.
    pub(super) async fn open(
        loader: &Loader,
        active: &Arc<Dataset>,
    ) -> Result<Option<Self>, Fault> {
        let shared = Arc::clone(&loader.indexer.shared);
        let key = header_key(&loader.account);
        let previous = shared.handle.read(feed::state)?.previous;

        let read = move || Ok(shared.cache.get(&key).and_then(|bytes| codec::decode(&bytes).ok()));
        let header: Option<Header> = off_thread(read).await?;
        let Some(header) = header.filter(|header| header.version == version()) else {
            return Ok(None);
        };

        let data = match previous {
            _ if header.generation == active.manifest().generation => Some(Arc::clone(active)),
            Some(previous) if previous.id == header.generation => {
                loader.matcher.generation(previous.blob).await.ok()
            }
            Some(_) | None => None,
        };
        let data = data.filter(|data| coverage_key(data) == header.coverage_key);
        Ok(data.map(|data| Self { header, data }))
    }

    /// Returns the stored matches of the table's assets that have not changed. Blocks.
    pub(super) fn read(
        &self,
        loader: &Loader,
        table: &Table,
        corrections: &[Correction],
    ) -> Option<MatchBatch> {
        if self.header.corrections != corrections {
            return None;
        }

        let mut batch = MatchBatch::default();
        let mut numbers: Vec<Option<u32>> = Vec::new();
        for (index, digest) in self.header.parts.iter().enumerate() {
            let bytes = loader.indexer.shared.cache.get(&part_key(&loader.account, index))?;
            let part: Part =
                codec::decode(&bytes).ok().filter(|_| Digest::of(&bytes) == *digest)?;

            // The parts with assets come first.
            add_assets(part.assets, table, &mut numbers, &mut batch.shared);
            for (row, all) in part.rows {
                let mut matches = Vec::with_capacity(all.len());
                for (matched, suppression, assets) in all {
                    let matched = RowMatch { matched: Arc::new(matched), suppression };
                    matches.push((matched, assets.renumbered(&numbers)?));
                }
                batch.rows.0.insert(RowKey::from(row), matches);
            }
        }

        for (gap, assets) in &self.header.gaps {
            batch.gaps.insert(gap.clone(), assets.renumbered(&numbers)?);
        }
        Some(batch)
    }
}

fn add_assets(
    stored: Vec<StoredAsset>,
    table: &Table,
    numbers: &mut Vec<Option<u32>>,
    shared: &mut HashMap<u32, SharedAsset>,
) {
    for StoredAsset { number: stored_number, digest, content, surroundings } in stored {
        let Some(number) = table.number(&digest) else { continue };
        let asset = Arc::clone(table.asset(number));
        if asset.inputs.content != content {
            continue;
        }

        numbers.resize(numbers.len().max(stored_number as usize + 1), None);
        numbers[stored_number as usize] = Some(number);
        shared.insert(number, SharedAsset { asset, surroundings: Arc::new(surroundings) });
    }
}
