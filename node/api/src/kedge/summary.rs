//! Counts of an account's images and findings.

pub use crate::remedy::FindingCounts;

use crate::anchore::search::LookedAt;
use crate::kedge::finding_list::FindingPage;
use crate::query::flag;
use crate::routes::Access::InAccount;
use crate::routes::ApiFamily;
use kedge_artifact::time::{DAY_MS, Timestamp};
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

operations! {
    ApiFamily::Kedge;

    /// Count images by status and verdict, and findings by severity
    GetSummary: GET "/kedge/v1/summary", InAccount(Permission::ListImages) => Summary;

    /// Get daily image and finding counts
    ListDays: GET "/kedge/v1/summary/days", InAccount(Permission::ListImages),
        query: ApproximateQuery => DayList;
}

/// Query of an operation whose result is expensive in a large account.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct ApproximateQuery {
    /// In an account with more than 500 images, accept a result that is up to 2 minutes old, or none while it is computed.
    #[serde(default, deserialize_with = "flag")]
    pub approximate: Option<bool>,
}

/// Counts of the current assets and their findings.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct Summary {
    /// Image counts by analysis status.
    pub analysis: AnalysisCounts,
    /// Image counts by verdict, as in `GET /kedge/v1/assets?kind=image`.
    pub verdicts: VerdictCounts,
    /// Number of images, sources and SBOMs in `GET /kedge/v1/assets?verdict=incomplete`. Nodes before
    /// 0.24 omit it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub incomplete_assets: Option<u64>,
    /// Open findings of all current assets, as in `GET /kedge/v1/findings` without filters.
    pub findings: FindingCounts,
    /// Number of images with a known exploited vulnerability. Null while the `kev` feed has no
    /// data.
    pub known_exploited_images: Option<u64>,
    /// Generation that the findings are based on. Empty if there is no feed data.
    pub generation: String,
    /// Number of analyzed images included in the finding counts.
    pub looked_at: LookedAt,
}

/// Daily counts.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct DayList {
    /// Days, newest first. Days without counts are omitted.
    pub days: Vec<DaySummary>,
    /// The changes of the last seven days, if they are known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub changes: Option<FindingChanges>,
}

/// How the open critical and high findings changed. `opening + opened + transferred - closed` equals
/// `closing`. A finding that a rebuild carries over is neither opened nor closed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct FindingChanges {
    /// Seven days ago. Later if kedge began to record changes since then, and earlier if it was not
    /// running then.
    pub since: Timestamp,
    /// Whether `since` is seven days ago.
    pub full_week: bool,
    pub opening: u64,
    /// New, returned, reopened, or now rated at least high.
    pub opened: u64,
    /// The sum of the next five numbers.
    pub closed: u64,
    /// The newer build lacks the finding.
    pub fixed: u64,
    /// Accepted or not affected.
    pub accepted: u64,
    /// The asset is no longer current, but a current asset of its repository still has the finding.
    pub superseded: u64,
    /// The asset was deleted, archived or became inactive, and was not replaced.
    pub deleted: u64,
    /// Closed by a lower rating, a withdrawn advisory or a correction.
    pub reassessed: u64,
    /// Received from other teams, minus those handed over.
    pub transferred: i64,
    pub closing: u64,
}

impl FindingChanges {
    /// Returns the difference between the closing and the opening count.
    #[must_use]
    pub const fn net(&self) -> i64 {
        self.closing.cast_signed() - self.opening.cast_signed()
    }

    /// Returns the causes of closed findings that occurred, with their numbers.
    #[must_use]
    pub fn causes(&self) -> Vec<(&'static str, u64)> {
        let all = [
            ("fixed", self.fixed),
            ("accepted", self.accepted),
            ("superseded", self.superseded),
            ("deleted", self.deleted),
            ("reassessed", self.reassessed),
        ];
        all.into_iter().filter(|(_, count)| *count > 0).collect()
    }
}

/// Counts for one day. The severity fields count findings.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct DaySummary {
    /// Date in UTC, such as `2030-01-31`.
    pub date: String,
    /// Number of current images.
    pub images: u64,
    /// Number of images that failed the active policy.
    pub stopped: u64,
    /// Number of images with a known exploited vulnerability. Null if CISA KEV data was missing.
    pub known_exploited_images: Option<u64>,
    pub critical: u64,
    pub high: u64,
    pub medium: u64,
    pub low: u64,
    pub negligible: u64,
    pub unknown: u64,
    /// Number of findings that have a fix.
    pub fixable: u64,
}

/// Updates today's critical and high findings from `all`, which must cover the whole account, and
/// returns their change in seven days. Does neither if `all` lacks the findings of some assets.
pub fn update_trend(days: &mut [DaySummary], all: &FindingPage, now_ms: i64) -> Option<i64> {
    if all.coverage.checked == 0 || all.coverage.pending + all.coverage.failed > 0 {
        return None;
    }
    let [today, last_week] = [0, 7].map(|days| Timestamp(now_ms - days * DAY_MS).to_string());
    let FindingCounts { critical, high, .. } = all.findings;
    if let Some(day) = days.iter_mut().find(|day| today.starts_with(&day.date)) {
        (day.critical, day.high) = (critical, high);
    }
    let before = days.iter().find(|day| last_week.starts_with(&day.date))?;
    (critical + high).checked_signed_diff(before.critical + before.high)
}

/// Image counts by analysis status.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct AnalysisCounts {
    pub not_analyzed: u64,
    pub analyzing: u64,
    pub analyzed: u64,
    pub analysis_failed: u64,
}

/// Images by verdict.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct VerdictCounts {
    /// Allowed.
    pub go: u64,
    /// Allowed with a warning.
    pub warn: u64,
    /// Blocked.
    pub stop: u64,
    /// Not evaluated, or incomplete.
    pub none: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_complete_counts_are_compared_with_last_week() {
        let now = "2030-01-08T09:00:00Z".parse::<Timestamp>().unwrap().0;
        let day = |date: &str, high| DaySummary { date: date.into(), high, ..Default::default() };
        let mut days = [day("2030-01-08", 8), day("2030-01-02", 9), day("2030-01-01", 10)];
        let mut all = FindingPage::default();
        (all.findings.high, all.coverage.checked, all.coverage.pending) = (6, 1, 1);
        assert_eq!((update_trend(&mut days, &all, now), days[0].high), (None, 8));
        all.coverage.pending = 0;
        assert_eq!((update_trend(&mut days, &all, now), days[0].high), (Some(-4), 6));
        assert_eq!(update_trend(&mut days[..2], &all, now), None);
    }
}
