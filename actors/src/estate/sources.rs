//! Adds the SBOMs of sources, including uploaded SBOMs, to the index. No event announces a source,
//! so each package search looks for new ones.

use super::indexer::Indexer;
use super::off_thread;
use crate::runtime::fault::Fault;
use kedge_artifact::digest::Digest;
use kedge_estate::Numbers;
use kedge_model::asset::StoredAsset;
use kedge_model::source::Source;
use kedge_model::tokens::AccountName;
use kedge_state::row::StateError;
use kedge_state::{account, source};
use std::cmp::Reverse;
use std::collections::HashSet;
use std::sync::Arc;
use tokio::time::Instant;

/// Maximum number of sources named for each package. One line of a table has room for no more.
const SOURCES_NAMED_MAX: usize = 5;

/// The sources of an account that a search covers.
#[derive(Debug, Default)]
pub(super) struct IndexedSources {
    /// Each source with its document number, newest first.
    sources: Vec<(u32, Source)>,
    pub(super) numbers: Numbers,
    /// Number of sources that are unreadable or not indexed yet.
    pub(super) missing_count: u64,
}

/// The sources that contain a package.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SourceMatches {
    pub count: u64,
    /// The ID and name of the newest few.
    pub newest: Vec<(String, String)>,
}

impl IndexedSources {
    pub(super) fn in_documents(&self, documents: &Numbers) -> SourceMatches {
        let found = || self.sources.iter().filter(|(number, _)| documents.contains(*number));
        let newest =
            found().take(SOURCES_NAMED_MAX).map(|(_, it)| (it.id.clone(), it.name.to_string()));
        SourceMatches { count: found().count() as u64, newest: newest.collect() }
    }
}

impl Indexer {
    /// Indexes the account's new sources until `until`. `among` limits the sources.
    pub(super) async fn index_sources(
        self: &Arc<Self>,
        account: &AccountName,
        among: Option<&HashSet<Digest>>,
        until: Instant,
    ) -> Result<IndexedSources, Fault> {
        let (handle, account) = (self.shared.handle.clone(), account.clone());
        let mut all =
            off_thread(move || Ok(handle.read(|view| source::list(view, &account))?)).await?;
        all.retain(|source| among.is_none_or(|among| among.contains(&source.digest())));
        all.sort_by_key(|source| Reverse(source.last_updated));
        let mut indexed = IndexedSources::default();
        for source in all {
            let number = || self.index.number(source.result.sbom_content.as_bytes());
            if number().is_none() && Instant::now() < until {
                self.add_sbom(&source).await?;
            }
            match number() {
                Some(number) => {
                    indexed.numbers.insert(number);
                    indexed.sources.push((number, source));
                }
                None => indexed.missing_count += 1,
            }
        }
        Ok(indexed)
    }

    /// Returns the documents of the sources of all accounts. Blocks.
    pub(super) fn source_documents(&self) -> Result<Numbers, StateError> {
        let mut numbers = Numbers::new();
        for account in self.shared.handle.read(account::list)? {
            let sources = self.shared.handle.read(|view| source::list(view, &account.name))?;
            let contents = sources.iter().map(|source| source.result.sbom_content.as_bytes());
            numbers.extend(contents.filter_map(|content| self.index.number(content)));
        }
        Ok(numbers)
    }
}
