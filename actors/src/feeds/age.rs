//! The age of the vulnerability data that results depend on.
//!
//! A generation is rebuilt whenever one feed syncs, so its build time hides feeds that fail.

use crate::limits::FEED_STALE_MS;
use kedge_artifact::time::Timestamp;
use kedge_feeds::dataset::Dataset;
use kedge_feeds::trusted_root;

/// Feeds without a scope that rate every finding.
const RATINGS: [&str; 2] = ["kev", "epss"];

/// When a feed was last fetched.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FeedAge {
    /// The driver's name.
    pub feed: String,
    /// For example `debian:12` or `npm`, or the driver's name for data without a scope.
    pub scope: String,
    /// When the data was last known to be current.
    pub fetched: Timestamp,
    /// Whether that was more than [`FEED_STALE_MS`] ago.
    pub is_stale: bool,
}

/// Returns the oldest of the feeds that provide `scopes` or the ratings (KEV and EPSS). If `scopes`
/// is empty, returns the oldest of all feeds.
#[must_use]
pub fn oldest(data: &Dataset, scopes: &[String], now: Timestamp) -> Option<FeedAge> {
    let groups = data.groups().into_iter().filter(|group| group.driver != trusted_root::FEED);
    let ages = groups.filter_map(|group| {
        let (scope, fetched) = (group.label(), group.fetched?);
        let is_needed =
            scopes.is_empty() || scopes.contains(&scope) || RATINGS.contains(&scope.as_str());
        let is_stale = now.0.saturating_sub(fetched.0) > FEED_STALE_MS;
        is_needed.then_some(FeedAge { feed: group.driver, scope, fetched, is_stale })
    });
    ages.min_by_key(|age| age.fetched)
}
