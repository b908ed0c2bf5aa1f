//! Finds the images affected by a new generation: those with a package whose findings changed. Each
//! distinct package is matched once per generation, however many images contain it.

use super::Estate;
use super::indexer::Indexer;
use super::lookup;
use super::row::Row;
use super::vulnerable::{RowMatches, Source, find};
use crate::feeds::refresh::difference;
use crate::runtime::fault::Fault;
use kedge_artifact::digest::Digest;
use kedge_estate::Numbers;
use kedge_feeds::dataset::Dataset;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Number of package names matched per batch. A thousand packages take a few megabytes.
const NAMES_AT_A_TIME: usize = 64;

/// The documents with a package whose findings differ between two generations.
pub(crate) struct AffectedDocuments {
    keeper: Arc<Indexer>,
    numbers: Numbers,
    /// The documents that were compared.
    known: Numbers,
}

impl AffectedDocuments {
    /// Returns whether the findings for this SBOM may have changed, or `None` if it is not indexed.
    pub(crate) fn has(&self, content: &Digest) -> Option<bool> {
        let number = self.keeper.index.number(content.as_bytes())?;
        self.known.contains(number).then(|| self.numbers.contains(number))
    }
}

impl Estate {
    /// Returns the documents affected by a new generation that changes the named packages.
    pub(crate) async fn affected_documents(
        &self,
        before: Arc<Dataset>,
        after: Arc<Dataset>,
        names: BTreeSet<String>,
    ) -> Result<AffectedDocuments, Fault> {
        let keeper = Arc::clone(&self.indexer);
        let compare = move || {
            let (known, mut numbers) = (keeper.index.numbers(), Numbers::new());
            let names: Vec<&str> = names.iter().map(String::as_str).collect();
            for names in names.chunks(NAMES_AT_A_TIME) {
                let rows = lookup::rows_about(&keeper.index, names)?;
                numbers |= changed(rows, &before, &after);
            }
            Ok(AffectedDocuments { keeper, numbers, known })
        };
        super::off_thread(compare).await
    }
}

/// Returns the documents of the rows whose findings changed or may be incomplete.
fn changed(rows: Vec<(Row, Numbers)>, before: &Dataset, after: &Dataset) -> Numbers {
    let (rows, numbers): (Vec<Row>, Vec<Numbers>) = rows.into_iter().unzip();
    let find = |data| find(&rows, &Source { data, subject: None });
    let (was, is) = (find(before), find(after));
    let pairs = was.into_iter().zip(is).zip(numbers);
    let is_changed = |was: &RowMatches, is: &RowMatches| {
        !(was.is_complete && is.is_complete && difference(&was.findings, &is.findings).is_none())
    };
    let changed = pairs.filter(|((was, is), _)| is_changed(was, is)).map(|(_, numbers)| numbers);
    changed.fold(Numbers::new(), |all, numbers| all | numbers)
}
