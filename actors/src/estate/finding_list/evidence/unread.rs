//! The files that the analysis of each asset could not read. Comparing them between two builds shows
//! whether a finding was fixed or only hidden.

use crate::estate::finding_list::table::Table;
use crate::estate::indexer::fault;
use crate::estate::row::{UNREAD, unread_ids};
use crate::images::results::gap_count;
use crate::runtime::fault::Fault;
use kedge_artifact::sbom::Sbom;
use kedge_estate::{Index, Numbers};
use kedge_model::image::AnalysisResult;
use std::collections::{BTreeSet, HashMap};

/// The gaps in the analysis of one asset.
#[derive(Debug, Clone, Default)]
pub struct UnreadFiles {
    pub(crate) count: u32,
    /// See [`unread_ids`]. Empty while they are unknown.
    pub(crate) ids: BTreeSet<u64>,
}

impl UnreadFiles {
    #[must_use]
    pub fn of(result: &AnalysisResult, sbom: &Sbom) -> Self {
        Self { count: gap_count(result), ids: unread_ids(sbom) }
    }

    /// Returns true if `predecessor` had all of these gaps. They then did not hide its findings.
    #[must_use]
    pub fn are_known_from(&self, predecessor: &Self) -> bool {
        if self.count == 0 {
            return true;
        }

        // Files that differ only in their versions share an ID, so the count matters too.
        self.count <= predecessor.count
            && !self.ids.is_empty()
            && self.ids.is_subset(&predecessor.ids)
    }
}

/// The gaps of a table's assets, by asset number. They are also needed for older assets that were
/// never matched, so they come from the index.
#[derive(Clone, Default)]
pub(in crate::estate) struct UnreadByAsset {
    known: HashMap<u32, UnreadFiles>,
    /// The assets whose IDs have not been read.
    pending: Numbers,
}

static NONE: UnreadFiles = UnreadFiles { count: 0, ids: BTreeSet::new() };

impl UnreadByAsset {
    pub(in crate::estate) fn of(&self, asset: u32) -> &UnreadFiles {
        self.known.get(&asset).unwrap_or(&NONE)
    }

    /// Takes note of a new or changed asset.
    pub(in crate::estate) fn reset(&mut self, asset: u32, count: u32) {
        if count == 0 {
            self.known.remove(&asset);
            self.pending.remove(asset);
        } else {
            self.known.insert(asset, UnreadFiles { count, ids: BTreeSet::new() });
            self.pending.insert(asset);
        }
    }
}

impl Table {
    /// Reads the gaps of the assets that have been indexed since the last call. Blocks.
    pub(in crate::estate) fn read_unread_files(&mut self, index: &Index) -> Result<(), Fault> {
        let mut assets_by_document: HashMap<u32, Vec<u32>> = HashMap::new();
        for asset in &self.unread.pending {
            let content = self.asset(asset).inputs.content;
            if let Some(document) = content.and_then(|content| index.number(content.as_bytes())) {
                assets_by_document.entry(document).or_default().push(asset);
            }
        }
        if assets_by_document.is_empty() {
            return Ok(());
        }

        let wanted: Numbers = assets_by_document.keys().copied().collect();
        let postings = match index.get(UNREAD) {
            Ok(postings) => postings,
            // The index drops the file, and its documents are indexed again.
            Err(kedge_estate::Error::Damaged { .. }) => return Ok(()),
            Err(error) => return Err(fault(error)),
        };

        for (row, documents) in postings.rows {
            let Ok(id) = row.try_into().map(u64::from_le_bytes) else { continue };
            let documents = documents & &wanted;

            for asset in documents.iter().flat_map(|document| &assets_by_document[&document]) {
                self.unread.known.entry(*asset).or_default().ids.insert(id);
            }
        }

        self.unread.pending -= assets_by_document.into_values().flatten().collect::<Numbers>();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_artifact::problem::Problem;

    fn unread(paths: &[&str]) -> UnreadFiles {
        let mut sbom = kedge_matcher::blank::sbom(None, Vec::new());
        sbom.problems.extend(paths.iter().map(|path| Problem::degraded("unreadable", *path, "")));

        UnreadFiles { count: paths.len().try_into().unwrap(), ids: unread_ids(&sbom) }
    }

    #[test]
    fn a_new_version_of_an_unread_file_is_the_same_gap() {
        let earlier = unread(&["/app/vendor-1.2.3-3f9c2ab.jar"]);
        assert!(unread(&["/app/vendor-1.3-4be1f0a.jar"]).are_known_from(&earlier));
    }

    #[test]
    fn another_or_a_further_unread_file_is_a_new_gap() {
        let earlier = unread(&["/app/vendor-1.jar"]);

        assert!(!unread(&["/var/lib/dpkg/status"]).are_known_from(&earlier));
        assert!(!unread(&["/app/vendor-1.jar", "/app/vendor-2.jar"]).are_known_from(&earlier));
    }

    #[test]
    fn an_unknown_gap_is_new() {
        let unknown = UnreadFiles { count: 1, ids: BTreeSet::new() };
        assert!(!unknown.are_known_from(&unread(&["/app/vendor.jar"])));
    }
}
