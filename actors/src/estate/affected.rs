//! Finds the changes that a new generation makes to the findings of images. Each distinct package is
//! matched once per generation, however many images contain it.

use super::Estate;
use super::indexer::Indexer;
use super::lookup;
use super::row::Row;
use super::vulnerable::{Source, find};
use crate::feeds::refresh::{FindingChange, changes};
use crate::runtime::fault::Fault;
use kedge_artifact::digest::Digest;
use kedge_artifact::package::PackageKind;
use kedge_estate::Numbers;
use kedge_feeds::dataset::Dataset;
use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;

/// Number of package names matched per batch. A thousand packages take a few megabytes.
const NAMES_AT_A_TIME: usize = 64;

/// Changed findings that are kept in memory, at about a kilobyte each. Images with further changes
/// are compared through their SBOMs.
const CHANGES_KEPT_MAX: usize = 50_000;

/// The documents with a package whose findings differ between two generations.
pub(crate) struct AffectedDocuments {
    indexer: Arc<Indexer>,
    /// The documents that were compared.
    known: Numbers,
    /// The changes of each row that has any.
    rows: Vec<Vec<FindingChange>>,
    change_count: usize,
    /// Positions in `rows`, by document.
    positions: HashMap<u32, Vec<u32>>,
    /// The documents that may have changes besides those in `rows`.
    uncertain: Numbers,
}

impl AffectedDocuments {
    /// Returns the changes to the findings of this SBOM without statements, or `None` if only matching
    /// the SBOM shows them.
    pub(crate) fn changes(&self, content: &Digest) -> Option<impl Iterator<Item = &FindingChange>> {
        let number = self.indexer.index.number(content.as_bytes())?;
        if !self.known.contains(number) || self.uncertain.contains(number) {
            return None;
        }

        let positions = self.positions.get(&number).into_iter().flatten();
        Some(positions.flat_map(|position| &self.rows[*position as usize]))
    }

    fn compare(&mut self, rows: Vec<(Row, Numbers)>, before: &Dataset, after: &Dataset) {
        let (rows, documents): (Vec<Row>, Vec<Numbers>) = rows.into_iter().unzip();
        let [old, new] = [before, after].map(|data| find(&rows, &Source { data }));

        for (((row, documents), old), new) in rows.iter().zip(documents).zip(old).zip(new) {
            let own = changes(&old.findings, &new.findings);
            let is_complete = old.is_complete && new.is_complete;
            if own.is_empty() && is_complete {
                continue;
            }

            // The index lacks the code that Go programs link.
            let has_room = self.change_count + own.len() <= CHANGES_KEPT_MAX;
            if !is_complete || !has_room || row.package.kind == PackageKind::Go {
                self.uncertain |= documents;
                continue;
            }

            let position = u32::try_from(self.rows.len()).expect("the changes are limited");
            documents.iter().for_each(|it| self.positions.entry(it).or_default().push(position));
            self.change_count += own.len();
            self.rows.push(own);
        }
    }
}

impl Estate {
    /// Returns the documents affected by a new generation that changes the named packages.
    pub(crate) async fn affected_documents(
        &self,
        before: Arc<Dataset>,
        after: Arc<Dataset>,
        names: Arc<BTreeSet<String>>,
    ) -> Result<AffectedDocuments, Fault> {
        let indexer = Arc::clone(&self.indexer);
        super::off_thread(move || {
            let mut affected = AffectedDocuments {
                known: indexer.index.numbers(),
                indexer,
                rows: Vec::new(),
                change_count: 0,
                positions: HashMap::new(),
                uncertain: Numbers::new(),
            };

            // Several names can lead to one row.
            let mut seen = HashSet::new();
            let names: Vec<&str> = names.iter().map(String::as_str).collect();
            for names in names.chunks(NAMES_AT_A_TIME) {
                let mut rows = lookup::rows_about(&affected.indexer.index, names, None)?;
                rows.retain(|(row, _)| seen.insert(Digest::of(&row.encode())));
                affected.compare(rows, &before, &after);
            }
            Ok(affected)
        })
        .await
    }
}
