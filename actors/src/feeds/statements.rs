//! The statements that each feed's parser has skipped in the active generation.

use super::Feeds;
use crate::runtime::fault::Fault;
use kedge_feeds::dataset::DriverManifest;
use kedge_feeds::skips::StatementCounts;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FeedStatements {
    pub feed: String,
    pub counts: StatementCounts,
    /// Set if the skipped share has recently jumped.
    pub warning: Option<String>,
}

impl Feeds {
    /// Returns the counts of each feed. Data that an earlier release has parsed has none.
    pub async fn statements(&self) -> Result<Vec<FeedStatements>, Fault> {
        let Some(dataset) = self.matcher.dataset().await? else { return Ok(Vec::new()) };

        let describe = |driver: &DriverManifest| FeedStatements {
            feed: driver.name.clone(),
            counts: driver.statements(),
            warning: driver.format_warning(self.now()),
        };
        let feeds = dataset.manifest().drivers.iter().map(describe);
        Ok(feeds.filter(|feed| !feed.counts.is_empty()).collect())
    }
}
