//! Counts of an account's images and findings.

use crate::Context;
use crate::error::AppError;
use crate::findings::list::{Reader, to_finding_counts};
use crate::findings::search::anchore::to_search_coverage;
use crate::handler::Handlers;
use crate::identity::Identity;
use crate::reuse::{Computed, Freshness, Reused};
use kedge_actors::estate::finding_list::Movements;
use kedge_api::kedge::summary::FindingChanges;
use kedge_api::kedge::summary::{
    AnalysisCounts, DayList, DaySummary, GetSummary, ListDays, Operations, Summary, VerdictCounts,
};
use kedge_artifact::time::{DAY_MS, Timestamp};
use kedge_model::day::Day;
use kedge_model::image::AnalysisState;
use kedge_model::ledger::Movement;
use kedge_model::tokens::AccountName;
use kedge_policy::Outcome;
use kedge_storage::keyspaces::Keyspace;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().add(get_summary).add(list_days)
}

async fn get_summary(cx: &Context, caller: &Identity, _: GetSummary) -> Result<Summary, AppError> {
    let assets = Reader::of_caller(cx, caller).await?.assets;
    let summary = cx.system().estate().summary(&caller.account, assets).await?;

    let state = |state: AnalysisState| count_of(&summary.by_state, &state);
    let verdict = |outcome: Outcome| count_of(&summary.by_verdict, &outcome);
    Ok(Summary {
        analysis: AnalysisCounts {
            not_analyzed: state(AnalysisState::NotAnalyzed),
            analyzing: state(AnalysisState::Analyzing),
            analyzed: state(AnalysisState::Analyzed),
            analysis_failed: state(AnalysisState::Failed),
        },
        verdicts: VerdictCounts {
            go: verdict(Outcome::Go),
            warn: verdict(Outcome::Warn),
            stop: verdict(Outcome::Stop),
            none: verdict(Outcome::Incomplete),
        },
        incomplete_assets: Some(summary.incomplete_assets),
        findings: to_finding_counts(&summary.findings, summary.has_kev_data),
        known_exploited_images: summary.has_kev_data.then_some(summary.exploited_images),
        generation: summary.generation,
        looked_at: to_search_coverage(summary.indexed),
    })
}

async fn list_days(
    cx: &Context,
    caller: &Identity,
    ListDays { query }: ListDays,
) -> Result<DayList, AppError> {
    let reader = Reader::of_caller(cx, caller).await?;
    let changes = if reader.may_approximate(cx, query) {
        approximate_changes(cx, reader).await?
    } else {
        total_changes(cx, &reader).await?
    };

    Ok(DayList { days: days(cx, &caller.account)?, changes })
}

async fn total_changes(cx: &Context, reader: &Reader) -> Result<Option<FindingChanges>, AppError> {
    Ok(week(cx, reader).await?.map(|week| week.changes(&week.movements.total())))
}

/// A user who has just accepted a finding expects it among the changes.
const WAIVERS: [Keyspace; 4] = [
    Keyspace::TriageDecisions,
    Keyspace::Exceptions,
    Keyspace::VexDocuments,
    Keyspace::Annotations,
];

/// The changes of the last week, with the revisions of [`WAIVERS`] that they include.
type CachedChanges = ([Option<u64>; WAIVERS.len()], Option<FindingChanges>);
pub(super) type Weeks = Reused<CachedChanges>;

async fn approximate_changes(
    cx: &Context,
    reader: Reader,
) -> Result<Option<FindingChanges>, AppError> {
    let key = cx.account_key(&reader.account)?;
    let revisions = WAIVERS.map(|keyspace| cx.handle().revision(keyspace));
    let freshness = |last: &Computed<CachedChanges>| {
        let has_same_waivers = last.value.0 == revisions && !revisions.contains(&None);
        if has_same_waivers { last.approximate_freshness() } else { Freshness::Expired }
    };

    let context = cx.clone();
    let computation = async move { Ok((revisions, total_changes(&context, &reader).await?)) };
    let ready = cx.findings.weeks.get_if_ready(&key, freshness, Box::pin(computation)).await?;
    Ok(ready.and_then(|(_, changes)| changes))
}

/// The movements of the last seven days, or of as many as were recorded.
pub(crate) struct Week {
    pub(crate) movements: Movements,
    is_full: bool,
}

impl Week {
    pub(crate) const fn changes(&self, movement: &Movement) -> FindingChanges {
        let Movement {
            opening,
            opened,
            copied: _,
            fixed,
            accepted,
            superseded,
            deleted,
            reassessed,
            transferred,
        } = *movement;
        FindingChanges {
            since: self.movements.since,
            full_week: self.is_full,
            opening,
            opened,
            closed: movement.closed(),
            fixed,
            accepted,
            superseded,
            deleted,
            reassessed,
            transferred,
            closing: movement.closing(),
        }
    }
}

/// The ledger covers all assets, so a reader who sees only some of them gets `None`.
pub(crate) async fn week(cx: &Context, reader: &Reader) -> Result<Option<Week>, AppError> {
    if !reader.sees_all_assets(cx) {
        return Ok(None);
    }

    let start = cx.now().plus_ms(-7 * DAY_MS);
    let movements = cx.system().estate().movements(&reader.account, &reader.assets, start).await?;
    Ok(movements.map(|movements| Week { is_full: movements.since == start, movements }))
}

/// Returns the daily counts, newest first.
pub(crate) fn days(cx: &Context, account: &AccountName) -> Result<Vec<DaySummary>, AppError> {
    let mut days = cx.handle().read(|view| kedge_state::day::list(view, account))?;
    // Days in the future were recorded by a clock that was ahead.
    days.retain(|day| i64::from(day.day) <= cx.now().0 / DAY_MS);
    Ok(days.iter().map(to_day_summary).collect())
}

fn count_of<K: PartialEq>(counts: &[(K, u64)], key: &K) -> u64 {
    counts.iter().find(|(kind, _)| kind == key).map_or(0, |(_, count)| *count)
}

fn to_day_summary(day: &Day) -> DaySummary {
    let [critical, high, medium, low, negligible, unknown] = day.findings;
    let at = Timestamp(i64::from(day.day) * DAY_MS).to_string();
    DaySummary {
        date: at.split('T').next().unwrap_or_default().to_owned(),
        images: day.images,
        stopped: day.stopped,
        known_exploited_images: day.exploited(),
        critical,
        high,
        medium,
        low,
        negligible,
        unknown,
        fixable: day.fixable,
    }
}
