//! The age of the vulnerability data that a scan has used.

use super::data::{Advisories, Query};
use crate::exit::Failure;
use crate::{Session, text};
use kedge_artifact::finding::Matches;
use kedge_artifact::problem::Problem;
use kedge_artifact::time::DAY_MS;
use kedge_feeds::age::{AgeLimit, FeedAge, needed_labels};
use kedge_feeds::limits::{DATA_AGE_DAYS_MAX, IMPORTED_DATA_AGE_DAYS_MAX};
use std::time::Duration;

const UPDATE: &str = "kedgectl db update";

/// Returns the oldest data that the result depends on. `max` is `--max-db-age`.
pub(super) fn oldest(
    advisories: &Advisories<'_>,
    matches: &Matches,
    max: Option<Duration>,
) -> Option<FeedAge> {
    let now = text::now();

    // Only a bundle is a single file.
    let is_imported = !advisories.dataset.manifest().has_segments();
    let days = if is_imported { IMPORTED_DATA_AGE_DAYS_MAX } else { DATA_AGE_DAYS_MAX };
    let max_ms = match max {
        Some(max) => i64::try_from(max.as_millis()).unwrap_or(i64::MAX),
        None => i64::from(days) * DAY_MS,
    };
    let limit = AgeLimit { max_ms: Some(max_ms), ..AgeLimit::default() };

    let advisory_data = advisories.dataset.oldest_of(&needed_labels(matches), limit, now);
    let ratings = advisories.outdated_ratings;
    let ratings =
        ratings.map(|at| limit.age("nvd".to_owned(), "NVD's ratings".to_owned(), at, now));

    advisory_data.into_iter().chain(ratings).min_by_key(|age| age.fetched)
}

/// Returns the gap if the data has expired.
pub(super) fn gap(
    query: &Query<'_>,
    advisories: &Advisories<'_>,
    matches: &Matches,
) -> Option<Problem> {
    let remedy = format!("run '{UPDATE}' or import a newer bundle, or pass a longer --max-db-age");
    oldest(advisories, matches, query.args.max_db_age)?.gap(text::now(), &remedy)
}

/// Warns about data that expires soon. Fails if it exceeds `--max-db-age`, also without a gate.
pub(super) fn check(
    session: &Session,
    age: Option<FeedAge>,
    has_flag: bool,
) -> Result<(), Failure> {
    let Some(FeedAge { scope, fetched, is_stale, expires_at: Some(expires_at), .. }) = age else {
        return Ok(());
    };

    let what = format!("the vulnerability data for {scope} was fetched {}", text::age(fetched));
    let is_expired = expires_at < text::now();

    if has_flag && is_expired {
        let failure = Failure::error(format!("{what}, which exceeds --max-db-age"));
        return Err(failure.code("database_stale").hint(UPDATE));
    }
    if is_stale && !has_flag && !is_expired {
        let day = text::date(expires_at);
        session
            .ui
            .warn(&format!("{what}, and is a gap from {day}; get newer data with '{UPDATE}'"));
    }
    Ok(())
}
