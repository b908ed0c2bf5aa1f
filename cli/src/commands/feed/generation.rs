//! `kedgectl feed status | diff | rollback | release`.

use crate::Session;
use crate::exit::Failure;
use crate::output::list::{ListOutput, column};
use crate::output::table::{Cell, Tone};
use crate::text;
use clap::Args;
use kedge_api::kedge::feeds::FeedGeneration;
use kedge_api::kedge::generations::{
    DiffGenerations, DiffGenerationsQuery, DriverDifference, FeedAge, FeedStatus, GetFeedStatus,
    ReleaseFeeds, RollBackFeeds, RollBackRequest,
};

#[derive(Debug, Args)]
pub(crate) struct DiffArgs {
    /// Older generation: active, previous, waiting, or an ID prefix
    #[arg(default_value = "previous")]
    from: String,
    /// Newer generation
    #[arg(default_value = "active")]
    to: String,
    #[command(flatten)]
    output: ListOutput,
}

fn generation_cell(generation: Option<&FeedGeneration>) -> Cell {
    let Some(generation) = generation else { return Cell::toned("none", Tone::Dim) };
    format!(
        "{}, built {}, {}",
        short(&generation.id),
        text::age(generation.built_at),
        text::count_u64(generation.record_count, "record")
    )
    .into()
}

pub(crate) fn warn_if_stale(session: &Session, stale_feed: Option<&FeedAge>) {
    if let Some(age) = stale_feed.map(describe_age) {
        session.ui.warn(&format!("stale vulnerability data: {age}; see 'kedgectl feed drivers'"));
    }
}

/// Formats a feed's age, such as `npm (feed osv), fetched 20 days ago`.
fn describe_age(age: &FeedAge) -> String {
    let expiry = age
        .expires_at
        .filter(|_| age.is_stale)
        .map(|at| format!(", a gap from {}", text::date(at)));
    format!(
        "{} (feed {}), fetched {}{}",
        age.scope,
        age.feed,
        text::age(age.fetched),
        expiry.unwrap_or_default()
    )
}

fn short(id: &str) -> String {
    id.chars().take(12).collect()
}

pub(super) async fn status(session: &Session, output: &ListOutput) -> Result<(), Failure> {
    let status = session.client()?.call(GetFeedStatus {}).await?;
    show(session, output, &status)
}

fn show(session: &Session, output: &ListOutput, status: &FeedStatus) -> Result<(), Failure> {
    let mut facts = vec![
        ("in use", generation_cell(status.active.as_ref())),
        ("before", generation_cell(status.previous.as_ref())),
        ("last sync", super::synced(status.last_sync)),
        ("syncing", if status.is_syncing { "yes".into() } else { "no".into() }),
    ];
    for it in status.progress.iter().filter(|it| it.stage != "done" || it.record_count > 0) {
        let (done, count) = (it.documents_done, it.document_count);
        let progress = text::feed_progress(&it.stage, it.received_bytes, done, count);
        facts.push(("feed", format!("{}: {progress}", it.feed).into()));
    }
    if let Some(age) = &status.oldest_feed {
        let cell = match age.is_stale {
            true => Cell::toned(format!("stale: {}", describe_age(age)), Tone::Warn),
            false => describe_age(age).into(),
        };
        facts.push(("oldest feed", cell));
    }
    for it in status.statements.iter().filter(|it| !it.skipped.is_empty()) {
        let skipped = text::skipped_statements(it.total, &it.skipped);
        facts.push(("skipped", format!("{}: {skipped}", it.feed).into()));
        if let Some(warning) = &it.warning {
            facts.push(("warning", Cell::toned(format!("{}: {warning}", it.feed), Tone::Warn)));
        }
    }
    if let Some(hold) = &status.hold {
        let text = format!(
            "{} rolled back from generation {} {}; new data is not activated until you run \
             'kedgectl feed release'",
            hold.by,
            short(&hold.refused),
            text::age(hold.since)
        );
        facts.push(("held", Cell::toned(text, Tone::Warn)));
        facts.push(("waiting", generation_cell(Some(&hold.waiting))));
    }
    output.object(session.out, "FeedStatus", status, facts)
}

pub(super) async fn diff(session: &Session, args: &DiffArgs) -> Result<(), Failure> {
    let query = DiffGenerationsQuery { from: Some(args.from.clone()), to: Some(args.to.clone()) };
    let found = session.client()?.call(DiffGenerations { query }).await?;
    let columns = [
        column("DRIVER", |row: &DriverDifference| row.driver.as_str().into()),
        column("BEFORE", |row: &DriverDifference| row.records_before.to_string().into()),
        column("AFTER", |row: &DriverDifference| row.records_after.to_string().into()),
        column("DOCUMENTS", |row: &DriverDifference| row.documents.join(" ").into()),
    ];
    args.output.list_in(session.out, "GenerationDifference", &found, &found.drivers, &columns)?;
    if found.drivers.is_empty() {
        session.ui.note("the generations do not differ");
    }
    Ok(())
}

pub(super) async fn roll_back(session: &Session, output: &ListOutput) -> Result<(), Failure> {
    let client = session.client()?;
    let status = client.call(GetFeedStatus {}).await?;
    let missing = || Failure::not_found("the node has no vulnerability data");
    let generation = status.active.ok_or_else(missing)?.id;
    session.confirm(&format!(
        "roll back from generation {} to the previous one?",
        short(&generation)
    ))?;
    // The request names the generation, so that a repeated request cannot roll back twice.
    let status = client.call(RollBackFeeds { body: RollBackRequest { generation } }).await?;
    show(session, output, &status)
}

pub(super) async fn release(session: &Session, output: &ListOutput) -> Result<(), Failure> {
    let status = session.client()?.call(ReleaseFeeds {}).await?;
    show(session, output, &status)
}
