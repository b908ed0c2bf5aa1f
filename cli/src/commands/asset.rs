//! `kedgectl asset`: lists images, sources and uploaded SBOMs with their verdicts and open findings.

mod settings;

use super::finding::filters::{AssetFilters, choice, not_blank};
use crate::Session;
use crate::exit::{Exit, Failure};
use crate::output::list::{Column, ListOutput, extra, spare, whole, wide};
use crate::output::table::{Cell, Tone};
use crate::text;
use crate::ui::Ui;
use clap::{ArgAction, Args, Subcommand};
use kedge_api::kedge::assets::{
    AssetOrder, AssetRow, AssetStatus, AssetVerdict, ListAssets, ListAssetsQuery,
};
use kedge_api::kedge::finding_list::FINDING_PAGE_MAX;
use kedge_api::kedge::summary::FindingCounts;

pub(super) const VERDICTS: &[&str] = &["stop", "warn", "incomplete", "go"];

/// List images, sources and uploaded SBOMs with their verdicts and open findings
#[derive(Debug, Subcommand)]
pub(crate) enum AssetCommand {
    /// List the current assets, worst verdict first
    List(Box<ListArgs>),
    /// Show or change whether superseded and inactive builds retire
    Settings(settings::SettingsArgs),
}

#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    /// Match any part of a name, or the start of a digest or UUID
    #[arg(long, value_name = "TEXT", value_parser = not_blank)]
    text: Option<String>,
    /// Filter by verdict
    #[arg(long, value_name = "VERDICT", value_parser = choice::<AssetVerdict>(VERDICTS))]
    verdict: Option<AssetVerdict>,
    /// Filter by the progress of the analysis
    #[arg(long, value_name = "STATUS", value_parser = choice::<AssetStatus>(&["checked", "pending", "failed"]))]
    status: Option<AssetStatus>,
    /// Select only assets with a known exploited vulnerability; =false excludes them
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", require_equals = true, action = ArgAction::Set)]
    exploited: Option<bool>,
    /// Filter by distribution, such as debian or debian:12
    #[arg(long, value_name = "NAME[:RELEASE]", value_parser = not_blank)]
    distro: Option<String>,
    /// Sort the rows (default: verdict)
    #[arg(long, value_name = "ORDER", value_parser = choice::<AssetOrder>(&["verdict", "findings", "exploited", "overdue", "running", "team", "name", "added"]))]
    sort: Option<AssetOrder>,
    /// Maximum number of rows
    #[arg(long, value_name = "COUNT", default_value_t = 1000, value_parser = clap::value_parser!(u32).range(1..))]
    limit: u32,
    #[command(flatten)]
    output: ListOutput,
    #[command(flatten)]
    filters: AssetFilters,
}

pub(crate) async fn run(session: &Session, command: AssetCommand) -> Result<Exit, Failure> {
    match command {
        AssetCommand::List(args) => list(session, *args).await?,
        AssetCommand::Settings(args) => settings::run(session, args).await?,
    }
    Ok(Exit::Ok)
}

async fn list(session: &Session, args: ListArgs) -> Result<(), Failure> {
    let ListArgs { text, verdict, status, exploited, distro, sort, limit, output, filters } = args;
    let client = session.client()?;
    let shared = filters.resolve(session, &client).await?.into_query();
    let query = ListAssetsQuery { text, verdict, status, exploited, distro, sort, ..shared };
    let request = |offset, row_count: usize| {
        let limit = Some(row_count.min(FINDING_PAGE_MAX));
        client.call(ListAssets { query: ListAssetsQuery { offset, limit, ..query.clone() } })
    };
    let limit = limit as usize;
    let mut all = request(None, limit).await?;
    while all.next_offset.is_some() && all.rows.len() < limit {
        let page = request(all.next_offset, limit - all.rows.len()).await?;
        note_change(&mut all.warnings, page.row_count != all.row_count);
        all.next_offset = page.next_offset.filter(|_| !page.rows.is_empty());
        all.rows.extend(page.rows);
    }
    output.list_in(session.out, "AssetList", &all, &all.rows, &columns())?;
    if all.older_count > 0 {
        let count = all.older_count;
        session
            .ui
            .note(&format!("older digests and versions: {count}; add --assets all to list them"));
    }
    if all.superseded_count > 0 {
        let count = all.superseded_count;
        session.ui.note(&format!("retired builds among them: {count} (--assets superseded)"));
    }
    note_outdated(&mut all.warnings, all.verdicts_outdated);
    report(session.ui, all.rows.len(), all.row_count, &all.warnings);
    Ok(())
}

/// Pages are selected by offset, so a change between two requests shifts the rows.
pub(super) fn note_change(warnings: &mut Vec<String>, has_changed: bool) {
    let text = "the list changed while it was read, so rows may be missing or repeated; run the \
                command again";
    if has_changed && warnings.iter().all(|known| known != text) {
        warnings.push(text.to_owned());
    }
}

pub(super) fn note_outdated(warnings: &mut Vec<String>, are_outdated: bool) {
    let text =
        "verdicts are being re-evaluated after a change, so more may be blocked; try again shortly";
    warnings.extend(are_outdated.then(|| text.to_owned()));
}

pub(super) fn report(ui: Ui, shown: usize, row_count: u64, warnings: &[String]) {
    if (shown as u64) < row_count {
        ui.note(&format!("showing {shown} of {row_count} rows; add a filter or raise --limit"));
    }
    for warning in warnings {
        ui.warn(warning);
    }
}

pub(super) fn verdict(verdict: AssetVerdict) -> Cell {
    let tone = match verdict {
        AssetVerdict::Stop => Tone::Bad,
        AssetVerdict::Warn | AssetVerdict::Incomplete => Tone::Warn,
        AssetVerdict::Go => Tone::Good,
    };
    Cell::toned(verdict.as_str(), tone)
}

/// Marks a verdict that is outdated, or that applies under another name than the displayed one.
pub(super) fn described_verdict(
    value: AssetVerdict,
    name: Option<&str>,
    is_outdated: bool,
) -> Cell {
    let mut cell = verdict(value);
    if let Some(name) = name {
        let without_host = name.split_once('/').map_or(name, |(_, rest)| rest);
        cell.text = format!("{} as {without_host}", cell.text);
    }
    if is_outdated {
        cell.text.push_str(" (outdated)");
    }
    cell
}

/// An asset that was not checked has no count, and must not look clean.
pub(super) fn count(number: Option<u64>, tone: Tone) -> Cell {
    match number {
        None => Cell::toned("unknown", Tone::Warn),
        Some(0) => Cell::toned("0", Tone::Dim),
        Some(number) => Cell::toned(number.to_string(), tone),
    }
}

pub(super) fn total(number: Option<u64>) -> Cell {
    number.map_or_else(|| Cell::toned("not checked", Tone::Warn), |it| it.to_string().into())
}

pub(super) fn exploited(findings: Option<FindingCounts>) -> Cell {
    count(findings.and_then(|it| it.known_exploited), Tone::Bad)
}

fn columns() -> Vec<Column<AssetRow>> {
    vec![
        whole("ASSET", |row: &AssetRow| row.name.as_str().into()),
        spare("KIND", |row| row.kind.as_str().into()),
        whole("VERDICT", |row: &AssetRow| verdict(row.verdict)).for_people(|row| {
            let other_name = row.verdict_name.as_deref().filter(|name| *name != row.name);
            described_verdict(row.verdict, other_name, row.verdict_outdated)
        }),
        whole("FINDINGS", |row| total(row.finding_count)),
        spare("CRITICAL", |row| count(row.findings.map(|it| it.critical), Tone::Bad)),
        extra("HIGH", |row| count(row.findings.map(|it| it.high), Tone::Severe)),
        whole("EXPLOITED", |row| exploited(row.findings)),
        spare("OVERDUE", |row| count(row.overdue_count, Tone::Bad)),
        spare("RUNNING", |row| row.containers.to_string().into()),
        spare("TEAM", |row| row.team.as_str().into()),
        wide("DISTRO", |row| row.distro.as_str().into()),
        wide("ADDED", |row| text::date(row.added_at).into()),
        wide("GAPS", |row| row.gaps.join("; ").into()),
        wide("ID", |row| row.id.as_str().into()),
        wide("EXPOSURE", |row| row.exposure.map_or("", |it| it.as_str()).into()),
    ]
}
