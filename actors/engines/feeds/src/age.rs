//! The age of the vulnerability data that a result depends on. Data that is too old is a gap.
//!
//! A generation is rebuilt whenever one feed syncs, so its build time hides the feeds that fail.

use crate::dataset::Dataset;
use crate::limits::FEED_STALE_MS;
use crate::source::NVD_EXPLOITED;
use kedge_artifact::advisory::{AdvisorySource, Scope, SeverityRank};
use kedge_artifact::finding::Matches;
use kedge_artifact::problem::Problem;
use kedge_artifact::time::Timestamp;

/// The code of the gap for expired data.
pub const DATA_OUTDATED: &str = "advisory_data_outdated";

const KEV: &str = "kev";

/// How long data may be used after its source last confirmed it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct AgeLimit {
    /// `None` if data never expires.
    pub max_ms: Option<i64>,
    /// No data expires before this time.
    pub not_before: Timestamp,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FeedAge {
    /// The driver's name.
    pub feed: String,
    /// For example `debian:12` or `npm`, or the driver's name for data without a scope.
    pub scope: String,
    /// When the source last confirmed the data.
    pub fetched: Timestamp,
    /// Whether the data is old enough for a warning.
    pub is_stale: bool,
    /// From this time on, the data is a gap.
    pub expires_at: Option<Timestamp>,
}

impl AgeLimit {
    /// Returns true if the data is old enough for a warning.
    #[must_use]
    pub fn is_stale(self, fetched: Timestamp, now: Timestamp) -> bool {
        let stale_ms = self.max_ms.map_or(FEED_STALE_MS, |max_ms| FEED_STALE_MS.min(max_ms / 2));
        now > fetched.plus_ms(stale_ms)
    }

    #[must_use]
    pub fn age(self, feed: String, scope: String, fetched: Timestamp, now: Timestamp) -> FeedAge {
        let expires_at = self.max_ms.map(|max_ms| fetched.plus_ms(max_ms).max(self.not_before));
        FeedAge { feed, scope, fetched, is_stale: self.is_stale(fetched, now), expires_at }
    }
}

impl FeedAge {
    /// Returns the gap if the data has expired. `remedy` is the step that closes it.
    #[must_use]
    pub fn gap(&self, now: Timestamp, remedy: &str) -> Option<Problem> {
        let Self { scope, fetched, .. } = self;
        let expires_at = self.expires_at.filter(|at| *at < now)?;

        let message = format!(
            "the vulnerability data for {scope} is from {fetched}, and expired at {expires_at}; {remedy}"
        );
        Some(Problem::error(DATA_OUTDATED, scope, message))
    }
}

/// Returns the labels of the data whose newer records could change this result. A finding can become
/// known exploited, and NVD can rate an unrated one or add one for Alpine.
#[must_use]
pub fn needed_labels(matches: &Matches) -> Vec<String> {
    let mut labels: Vec<String> = matches.coverage.iter().map(|it| it.scope.clone()).collect();

    if matches.needs_kev() {
        labels.push(KEV.to_owned());
    }
    if matches.has_alpine_packages() {
        labels.push(NVD_EXPLOITED.to_owned());
    }
    if matches.has_alpine_packages()
        || matches.findings.iter().any(|finding| finding.severity == SeverityRank::Unknown)
    {
        labels.push(Scope::Cpe.label());
    }
    labels
}

impl Dataset {
    /// Returns the oldest data with one of the labels. A release that its tracker has dropped is
    /// exempt, because no newer data exists.
    #[must_use]
    pub fn oldest_of(&self, labels: &[String], limit: AgeLimit, now: Timestamp) -> Option<FeedAge> {
        let is_needed = |label: &str| labels.iter().any(|needed| needed == label);

        let covered = self.coverage_all().iter();
        let scopes =
            covered.filter(|(scope, _)| is_needed(&scope.label()) && !self.is_retired(scope));
        let scopes = scopes.map(|(scope, fetched)| (*fetched, scope.label()));

        // These documents have no scope.
        let catalogs = self.manifest().inputs().filter_map(|(feed, input)| {
            let label = if feed == KEV { KEV } else { &input.document };
            is_needed(label).then(|| (input.fetched, label.to_owned()))
        });

        let (fetched, label) = scopes.chain(catalogs).min()?;
        let groups = self.groups().into_iter().filter(|group| group.label() == label);
        let feed = groups.min_by_key(|group| group.fetched).map(|group| group.driver);

        Some(limit.age(feed.unwrap_or_default(), label, fetched, now))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_artifact::time::DAY_MS;

    fn age_after(days: i64, limit: AgeLimit) -> (bool, bool) {
        let now = Timestamp(days * DAY_MS + 1);
        let age = limit.age("osv".to_owned(), "npm".to_owned(), Timestamp(0), now);
        (age.is_stale, age.gap(now, "sync").is_some())
    }

    #[test]
    fn a_warning_precedes_the_gap() {
        let week = AgeLimit { max_ms: Some(7 * DAY_MS), ..AgeLimit::default() };
        assert_eq!(age_after(2, week), (false, false));
        assert_eq!(age_after(3, week), (true, false));
        assert_eq!(age_after(7, week), (true, true));

        let two_days = AgeLimit { max_ms: Some(2 * DAY_MS), ..AgeLimit::default() };
        assert_eq!(age_after(1, two_days), (true, false));
    }

    #[test]
    fn a_grace_period_postpones_the_gap_but_not_the_warning() {
        let limit = AgeLimit { max_ms: Some(7 * DAY_MS), not_before: Timestamp(400 * DAY_MS) };
        assert_eq!(age_after(399, limit), (true, false));
        assert_eq!(age_after(400, limit), (true, true));
    }

    #[test]
    fn data_without_a_limit_only_gets_a_warning() {
        assert_eq!(age_after(400, AgeLimit::default()), (true, false));
    }
}
