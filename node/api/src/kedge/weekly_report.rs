//! The one-page weekly report, and its delivery by email.

use crate::kedge::finding_list::AssetCoverage;
use crate::kedge::reports::ReportRun;
use crate::kedge::summary::{DaySummary, FindingChanges};
use crate::operation::Raw;
use crate::routes::Access::InAccount;
use crate::routes::{ApiFamily, Timeout};
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::ToSchema;

operations! {
    ApiFamily::Kedge;

    /// Get the weekly report. Also needs `listImages`
    GetWeeklyReport: GET "/kedge/v1/weekly-report", InAccount(Permission::ViewReports)
        => WeeklyReport,
        .timeout(Timeout::Transfer);

    /// Get the weekly report as a one-page PDF. Also needs `listImages`
    GetWeeklyReportPdf: GET "/kedge/v1/weekly-report/pdf", InAccount(Permission::ViewReports)
        => Raw,
        .produces("application/pdf").timeout(Timeout::Transfer);

    /// Get the schedule, recipients and past deliveries of the weekly report
    GetWeeklyEmail: GET "/kedge/v1/weekly-report/email", InAccount(Permission::ViewReports)
        => WeeklyEmail;

    /// Set the schedule and recipients of the weekly report
    PutWeeklyEmail: PUT "/kedge/v1/weekly-report/email", InAccount(Permission::UpdateReports),
        body: WeeklyEmailRequest => WeeklyEmail,
        .read_only(&["next_at", "deliveries"]);

    /// Stop sending the weekly report, and delete its delivery history
    DeleteWeeklyEmail: DELETE "/kedge/v1/weekly-report/email", InAccount(Permission::UpdateReports),
        .status(204);

    /// Start sending the weekly report to its recipients
    SendWeeklyEmail: POST "/kedge/v1/weekly-report/email/deliveries",
        InAccount(Permission::UpdateReports) => ReportRun,
        .status(202);
}

/// The state of an account's current assets, and the changes of the last seven days.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct WeeklyReport {
    pub account: String,
    pub generated_at: Timestamp,
    /// The last seven days, such as `Dec 14 – Dec 21, 2026`.
    pub period: String,
    pub headline: String,
    /// The sentences below the headline.
    pub summary: String,
    pub figures: Vec<WeeklyFigure>,
    /// How the critical and high findings changed, if that is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub changes: Option<FindingChanges>,
    /// The daily counts of up to 12 weeks, newest first.
    pub trend: Vec<DaySummary>,
    /// Up to 6 teams, those with the most overdue findings first.
    pub teams: Vec<WeeklyTeam>,
    /// Number of teams that have open findings or changes.
    pub team_count: u64,
    /// The 3 vulnerabilities with the highest priority.
    pub risks: Vec<WeeklyItem>,
    /// The 3 upgrades that remove the most risk.
    pub upgrades: Vec<WeeklyItem>,
    /// Critical and high vulnerabilities, as in the report `time-to-fix`.
    pub time_to_fix: Vec<FixTime>,
    pub accepted: LinkedCount,
    pub coverage: AssetCoverage,
    /// The coverage as a sentence, followed by the reasons why findings may be missing.
    pub coverage_notes: Vec<String>,
    /// The remediation targets as a sentence.
    pub targets: String,
}

/// A number of findings.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct LinkedCount {
    /// Null if the data for it is missing.
    pub count: Option<u64>,
    /// The query string of `GET /kedge/v1/findings` that lists these findings.
    pub filter: String,
}

/// A key figure.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct WeeklyFigure {
    /// `exploited`, `overdue`, `severe` or `new`.
    pub name: String,
    /// Display name.
    pub label: String,
    pub findings: LinkedCount,
    /// Context for the number, or the reason why it is unknown.
    pub detail: String,
    /// The difference to seven days ago, if that was recorded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub change: Option<i64>,
}

/// The open findings of a team.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct WeeklyTeam {
    /// `none` stands for assets without a team.
    pub name: String,
    /// Overdue findings of any severity.
    pub overdue: LinkedCount,
    /// Critical and high findings.
    pub severe: LinkedCount,
    /// Critical and high findings that were first seen in the last seven days.
    pub new: LinkedCount,
    /// How the team's critical and high findings changed, if that is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub changes: Option<FindingChanges>,
    /// The critical and high findings that are on time, as a share of these and all overdue findings,
    /// rounded down. Null if none has a due date.
    pub within_target_percent: Option<u64>,
}

/// A vulnerability or an upgrade.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct WeeklyItem {
    pub title: String,
    /// The findings of the vulnerability, or those that the upgrade fixes.
    pub findings: LinkedCount,
    /// The text that follows the number of findings, such as `(12 exploited) in 6 assets`.
    pub detail: String,
    /// The first teams, as text. Empty if no asset has a team.
    pub teams: String,
}

/// The time to fix vulnerabilities of one severity.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct FixTime {
    pub severity: String,
    pub fixed_count: u64,
    /// Null if no vulnerability was fixed.
    pub mean_days: Option<f64>,
}

/// Body of `PUT /kedge/v1/weekly-report/email`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct WeeklyEmailRequest {
    /// Words (`Every Monday at 08:00`), a cron expression or an interval, in UTC. If omitted, the
    /// report is sent only on request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schedule: Option<String>,
    /// 1 to 50 email addresses.
    pub recipients: Vec<String>,
    /// ID or name of the email endpoint whose server and sender address are used. Optional if the
    /// account has one email endpoint.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
}

/// The delivery of the weekly report by email.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct WeeklyEmail {
    /// Empty if the email is not set up.
    pub recipients: Vec<String>,
    /// The schedule in words. Null if the report is sent only on request.
    pub schedule: Option<String>,
    /// Time of the next delivery.
    pub next_at: Option<Timestamp>,
    /// ID of the email endpoint.
    pub endpoint: Option<String>,
    /// The deliveries of the last 90 days, newest first. `row_count` is the number of recipients.
    pub deliveries: Vec<ReportRun>,
}
