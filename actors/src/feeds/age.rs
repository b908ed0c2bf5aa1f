//! The age limit of a node's vulnerability data, and the oldest feed of an estate.

use crate::runtime::fault::Fault;
use crate::runtime::shared::Shared;
use kedge_artifact::time::{DAY_MS, Timestamp};
use kedge_feeds::age::AgeLimit;
use kedge_feeds::dataset::Dataset;
use kedge_feeds::limits::DATA_AGE_DAYS_MAX;
use kedge_feeds::trusted_root;
use kedge_model::cluster::DATA_EXPIRY_LEVEL;
use kedge_state::{feed, version};

pub use kedge_feeds::age::FeedAge;
pub use kedge_feeds::limits::FEED_STALE_MS;

/// Feeds without a scope that rate every finding.
const RATINGS: [&str; 2] = ["kev", "epss"];

/// Returns the limit for the active generation.
pub(crate) fn limit(shared: &Shared) -> Result<AgeLimit, Fault> {
    let Shared { handle, options, .. } = shared;
    if handle.read(version::level)? < DATA_EXPIRY_LEVEL {
        return Ok(AgeLimit::default());
    }

    let is_imported = handle.read(feed::state)?.active.is_some_and(|it| it.imported);
    let days =
        if is_imported { options.feeds.imported_max_age_days } else { options.feeds.max_age_days };

    // Data that was old before the upgrade gets the same days of warning as other data.
    let upgraded_at = handle.read(version::data_expiry_since)?;
    let not_before = upgraded_at.map(|at| at.plus_ms(i64::from(DATA_AGE_DAYS_MAX) * DAY_MS));

    Ok(AgeLimit {
        max_ms: (days > 0).then(|| i64::from(days) * DAY_MS),
        not_before: not_before.unwrap_or_default(),
    })
}

/// Returns the oldest of the feeds that provide `scopes` or the ratings (KEV and EPSS). If `scopes`
/// is empty, returns the oldest of all feeds.
pub(crate) fn oldest(
    data: &Dataset,
    scopes: &[String],
    limit: AgeLimit,
    now: Timestamp,
) -> Option<FeedAge> {
    let groups = data.groups().into_iter().filter(|group| group.driver != trusted_root::FEED);
    let ages = groups.filter_map(|group| {
        let scope = group.label();
        let is_needed =
            scopes.is_empty() || scopes.contains(&scope) || RATINGS.contains(&scope.as_str());

        // No gate needs the other tables to be current.
        let expires = group.scope.is_some() || scope == "kev";
        let limit = if expires { limit } else { AgeLimit::default() };

        group.fetched.filter(|_| is_needed).map(|at| limit.age(group.driver, scope, at, now))
    });

    ages.min_by_key(|age| (!(age.is_stale && age.expires_at.is_some()), age.fetched))
}
