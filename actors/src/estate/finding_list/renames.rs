//! Follows findings to renamed OS packages, and records the package names that this needs. See
//! `docs/decisions/055-finding-identity.md`.

use super::cache::Cache;
use super::entry::Entry;
use super::table::Table;
use crate::checks::finding_history::recorded_name;
use crate::estate::indexer::fault;
use crate::estate::row::{NAME, Row};
use crate::estate::{Estate, off_thread};
use crate::runtime::fault::Fault;
use kedge_estate::{Index, Numbers};
use kedge_model::decision::Subject;
use kedge_model::first_seen::{Change, FindingKey, NAMES_LEVEL, PackageNames};
use kedge_model::limits::PACKAGE_NAMES_PER_COMMAND;
use kedge_model::tokens::AccountName;
use kedge_state::version;
use std::sync::Arc;

impl Table {
    /// Returns the keys that an entry had in the packages that it may have replaced.
    pub(super) fn predecessors(&self, entry: &Entry) -> Vec<FindingKey> {
        let predecessors = self.package_names.predecessors(entry.record.identity());
        predecessors.into_iter().map(|(_, key)| key).collect()
    }

    /// Returns those of [`Self::predecessors`] that have an entry. Unlike the others, they need no hashing.
    pub(super) fn known_predecessors(&self, entry: &Entry) -> Vec<FindingKey> {
        let Some(lineage) = entry.record.identity().lineage() else { return Vec::new() };

        let is_related = |it: &&Entry| self.package_names.contains(&lineage, &it.record.package);
        self.in_other_packages(entry).filter(is_related).map(|other| other.key).collect()
    }

    /// Returns true if an asset that has the entry lacks the finding `predecessor`.
    pub(super) fn has_replaced(&self, entry: &Entry, predecessor: FindingKey, asset: u32) -> bool {
        let mut earlier = self.in_other_packages(entry).filter(|other| other.key == predecessor);
        !earlier.any(|other| other.copies.first().is_some_and(|set| set.contains(asset)))
    }

    /// Returns those of `assets` that have the entry and pass [`Self::has_replaced`].
    pub(super) fn having_replaced(
        &self,
        entry: &Entry,
        predecessor: FindingKey,
        assets: &Numbers,
    ) -> Numbers {
        let earlier = self.in_other_packages(entry).filter(|other| other.key == predecessor);
        let sets = earlier.filter_map(|other| other.copies.first());

        sets.fold(&entry.copies[0] & assets, |rest, set| rest - set)
    }

    /// Returns those of `assets` in which the entry has replaced the package of a subject. The subject
    /// must be about the entry's vulnerability.
    pub(super) fn replacing(&self, entry: &Entry, subject: &Subject, assets: &Numbers) -> Numbers {
        let record = &entry.record;
        let has_subject = |lineage: String| self.package_names.contains(&lineage, &subject.package);
        let is_successor = record.kind == subject.kind
            && record.package != subject.package
            && !subject.beside.contains(&record.package)
            && record.identity().lineage().is_some_and(has_subject);
        let Some(present) = entry.copies.first().filter(|_| is_successor) else {
            return Numbers::new();
        };

        let earlier =
            self.in_other_packages(entry).filter(|other| other.record.package == subject.package);
        earlier
            .filter_map(|other| other.copies.first())
            .fold(present & assets, |rest, set| rest - set)
    }
}

impl Estate {
    /// Adds the names in older images to a table whose account has recorded no names yet. Earlier
    /// releases have recorded sightings for those images.
    pub(super) async fn recover_package_names(&self, account: &AccountName) -> Result<(), Fault> {
        let cache = self.cache(account).await;
        if cache.dates.has_older_names || self.indexer.is_rebuilding(Some(account)) {
            return Ok(());
        }

        let older = &cache.table.sets.images - &cache.table.checked;
        let contents: Vec<_> =
            older.iter().filter_map(|number| cache.table.asset(number).inputs.content).collect();
        drop(cache);

        let indexer = Arc::clone(&self.indexer);
        let read = move || {
            let documents =
                contents.iter().filter_map(|content| indexer.index.number(content.as_bytes()));
            indexed_names(&indexer.index, &documents.collect())
        };
        let names = off_thread(read).await?;

        let Cache { table, dates, .. } = &mut *self.cache(account).await;
        let missing = names.without(&table.package_names);
        if !missing.is_empty() {
            table.package_names.extend(missing);
            table.compared.clear();
        }
        dates.has_older_names = true;
        Ok(())
    }

    /// Records the names that only the table has.
    pub(super) async fn record_package_names(&self, account: &AccountName) -> Result<(), Fault> {
        let shared = &self.indexer.shared;
        if shared.handle.read(version::level)? < NAMES_LEVEL {
            return Ok(());
        }

        // The first recorded name ends the recovery on every node.
        let cache = self.cache(account).await;
        if !cache.dates.has_older_names {
            return Ok(());
        }

        // Another leader may have reached a limit with other names.
        let Cache { table, dates, .. } = &*cache;
        let mut missing = table.package_names.without(&dates.recorded_names);
        if !missing.is_empty() {
            let mut recorded = dates.recorded_names.clone();
            missing.retain(|name| recorded.insert(name.clone()));
        }
        drop(cache);

        for names in missing.chunks(PACKAGE_NAMES_PER_COMMAND) {
            let change = Change::RecordNames { account: account.clone(), names: names.to_vec() };
            shared.propose(change.into()).await?;
        }
        Ok(())
    }
}

/// Blocks.
fn indexed_names(index: &Index, documents: &Numbers) -> Result<PackageNames, Fault> {
    let mut names = PackageNames::default();
    if documents.is_empty() {
        return Ok(names);
    }

    index.flush(true).map_err(fault)?;
    let read = index.rows_of(documents, |term, row, _| {
        if term.starts_with(NAME.as_bytes())
            && let Ok(row) = Row::decode(row)
        {
            names.extend(recorded_name(&row.package));
        }
    });

    read.map_err(fault)?;
    Ok(names)
}
