//! Counts of an account's images and findings.

use crate::Context;
use crate::error::AppError;
use crate::findings::search::anchore::looked_at;
use crate::findings::summary;
use crate::findings::summary::{Counts, Tally};
use crate::handler::Handlers;
use crate::identity::Identity;
use kedge_api::kedge::summary::{
    AnalysisCounts, DayList, DaySummary, FindingCounts, GetSummary, ListDays, Operations, Summary,
    VerdictCounts,
};
use kedge_artifact::advisory::SeverityRank;
use kedge_artifact::time::Timestamp;
use kedge_model::day::Day;
use kedge_model::evaluation::Action;
use kedge_model::image::AnalysisState;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().add(get_summary).add(list_days)
}

fn findings(tally: &Tally, knows_exploited: bool) -> FindingCounts {
    let count = |wanted: SeverityRank| tally.of_severity(wanted);
    FindingCounts {
        critical: count(SeverityRank::Critical),
        high: count(SeverityRank::High),
        medium: count(SeverityRank::Medium),
        low: count(SeverityRank::Low),
        negligible: count(SeverityRank::Negligible),
        unknown: count(SeverityRank::Unknown),
        fixable: tally.fixable,
        known_exploited: knows_exploited.then_some(tally.exploited),
    }
}

/// The count of one kind.
fn of<K: PartialEq>(counts: &[(K, u64)], wanted: &K) -> u64 {
    counts.iter().find(|(kind, _)| kind == wanted).map_or(0, |(_, count)| *count)
}

fn day(day: &Day) -> DaySummary {
    let [critical, high, medium, low, negligible, unknown] = day.findings;
    let at = Timestamp(i64::from(day.day) * 86_400_000).to_string();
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

async fn list_days(cx: &Context, caller: &Identity, _: ListDays) -> Result<DayList, AppError> {
    Ok(DayList { days: summary::days(cx, caller)?.iter().map(day).collect() })
}

async fn get_summary(cx: &Context, caller: &Identity, _: GetSummary) -> Result<Summary, AppError> {
    let found: Counts = summary::summary(cx, caller).await?;
    let state = |state: AnalysisState| of(&found.by_state, &state);
    let verdict = |action: Action| of(&found.by_verdict, &action);
    Ok(Summary {
        analysis: AnalysisCounts {
            not_analyzed: state(AnalysisState::NotAnalyzed),
            analyzing: state(AnalysisState::Analyzing),
            analyzed: state(AnalysisState::Analyzed),
            analysis_failed: state(AnalysisState::Failed),
        },
        verdicts: VerdictCounts {
            go: verdict(Action::Go),
            warn: verdict(Action::Warn),
            stop: verdict(Action::Stop),
            none: found.unevaluated,
        },
        findings: findings(&found.findings, found.has_kev_data),
        known_exploited_images: found.has_kev_data.then_some(found.exploited_images),
        generation: found.generation,
        looked_at: looked_at(found.indexed),
    })
}
