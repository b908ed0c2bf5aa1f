//! Determines which advisory scopes each image needs, such as `debian:12` or `npm`. Each distinct
//! package is matched once, however many images contain it.

use super::indexer::{Indexer, fault};
use super::row::{NAME, Row};
use super::vulnerable::{Source, find};
use super::{Estate, off_thread};
use crate::checks::inputs::coverage_key;
use crate::runtime::fault::Fault;
use crate::runtime::pinned::Priority;
use kedge_artifact::package::PackageKind;
use kedge_estate::Numbers;
use kedge_feeds::dataset::Dataset;
use std::collections::{BTreeMap, HashMap};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

/// Number of packages matched per batch.
const ROWS_AT_A_TIME: usize = 256;

/// The scopes of all documents.
#[derive(Debug, Default)]
pub(super) struct Scopes {
    /// The scopes change only with this property of a generation.
    coverage_key: u64,
    /// Scope labels by a hash of the row. A collision is expected in about one in a million
    /// installations.
    rows: HashMap<u64, Arc<[String]>>,
    /// The documents that need each scope.
    documents: HashMap<String, Numbers>,
    /// Documents that were examined, including those without a scope.
    examined: Numbers,
}

impl Scopes {
    /// Returns the labels of the scopes that any of the documents needs.
    pub(super) fn of(&self, documents: &Numbers) -> Vec<String> {
        let needed = self.documents.iter().filter(|(_, numbers)| !numbers.is_disjoint(documents));
        needed.map(|(scope, _)| scope.clone()).collect()
    }

    /// Returns true if all the documents were examined with the feeds of this generation.
    pub(super) fn covers(&self, documents: &Numbers, data: &Dataset) -> bool {
        self.coverage_key == coverage_key(data) && documents.is_subset(&self.examined)
    }

    fn add(&mut self, scopes: &[String], numbers: &Numbers) {
        for scope in scopes {
            *self.documents.entry(scope.clone()).or_default() |= numbers;
        }
    }

    /// Matches packages that have not been seen before.
    fn examine(&mut self, new: &mut Vec<(u64, Row, Numbers)>, data: &Dataset) {
        // Match each package kind separately, because the matcher reports scopes for a whole batch.
        let mut kinds: BTreeMap<PackageKind, (Vec<Row>, Vec<_>)> = BTreeMap::new();
        for (key, row, numbers) in new.drain(..) {
            let (rows, places) = kinds.entry(row.package.kind).or_default();
            rows.push(row);
            places.push((key, numbers));
        }
        for (rows, places) in kinds.into_values() {
            let found = find(&rows, &Source { data });
            for ((key, numbers), found) in places.into_iter().zip(found) {
                self.add(&found.scopes, &numbers);
                self.rows.insert(key, found.scopes);
            }
        }
    }

    fn extend(&mut self, other: Self) {
        self.rows.extend(other.rows);
        self.examined |= other.examined;
        for (scope, numbers) in other.documents {
            *self.documents.entry(scope).or_default() |= numbers;
        }
    }
}

fn hash(row: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    row.hash(&mut hasher);
    hasher.finish()
}

impl Estate {
    /// Finds the scopes of the documents that were not examined with the active generation's feeds. Work that
    /// has begun continues if the future is dropped.
    pub(super) async fn update_scopes(&self) -> Result<(), Fault> {
        let turn = Arc::clone(&self.indexer.updating_scopes).lock_owned().await;
        let Some(data) = self.matcher.dataset().await? else { return Ok(()) };

        let indexer = Arc::clone(&self.indexer);
        off_thread(move || {
            let _turn = turn;
            let has_same_feeds = indexer.scopes.read().coverage_key == coverage_key(&data);
            let priority = if has_same_feeds { Priority::Normal } else { Priority::Background };

            priority.run(|| indexer.update_scopes(&data))
        })
        .await
    }
}

impl Indexer {
    /// Blocks; a generation with other feeds takes a few seconds per 100,000 distinct packages.
    fn update_scopes(&self, data: &Dataset) -> Result<(), Fault> {
        let coverage_key = coverage_key(data);
        self.index.flush(true).map_err(fault)?;
        let (is_same, examined) = {
            let scopes = self.scopes.read();
            let is_same = scopes.coverage_key == coverage_key;
            (is_same, if is_same { scopes.examined.clone() } else { Numbers::new() })
        };
        let documents = self.index.written() - examined;
        let mut more = Scopes { coverage_key, examined: documents.clone(), ..Scopes::default() };
        let mut new = Vec::new();
        let visit = |term: &[u8], row: &[u8], numbers: Numbers| {
            if !term.starts_with(NAME.as_bytes()) {
                return;
            }

            let key = hash(row);
            let earlier = || self.scopes.read().rows.get(&key).cloned().filter(|_| is_same);
            if let Some(scopes) = more.rows.get(&key).cloned().or_else(earlier) {
                more.add(&scopes, &numbers);
            } else if let Ok(row) = Row::decode(row) {
                new.push((key, row, numbers));
            }
            if new.len() == ROWS_AT_A_TIME {
                more.examine(&mut new, data);
            }
        };
        self.index.rows_of(&documents, visit).map_err(fault)?;
        more.examine(&mut new, data);
        let mut scopes = self.scopes.write();
        match is_same {
            true => scopes.extend(more),
            false => *scopes = more,
        }
        Ok(())
    }
}
