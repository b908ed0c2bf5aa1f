//! Handlers for the status, comparison, rollback and release of generations.

use crate::Context;
use crate::error::AppError;
use crate::handler::Handlers;
use crate::identity::{Identity, Need};
use crate::system::generations::{GenerationState, api_generation, read_state};
use kedge_actors::feeds::{age, difference, statements};
use kedge_api::kedge::generations::{
    DiffGenerations, DiffGenerationsQuery, DriverDifference, FeedAge, FeedHold, FeedProgress,
    FeedStatements, FeedStatus, GenerationDifference, GetFeedStatus, Operations, ReleaseFeeds,
    RollBackFeeds, RollBackRequest,
};
use kedge_model::command::Command;
use kedge_model::feed_sync;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(get_feed_status)
        .add(roll_back_feeds)
        .add(release_feeds)
        .add(diff_generations)
}

fn api_progress(feed: feed_sync::FeedProgress) -> FeedProgress {
    FeedProgress {
        feed: feed.feed,
        stage: feed.stage,
        received_bytes: feed.received_bytes,
        documents_done: feed.documents_done,
        document_count: feed.document_count,
        record_count: feed.records,
    }
}

fn api_statements(statements: statements::FeedStatements) -> FeedStatements {
    let statements::FeedStatements { feed, counts, warning } = statements;
    FeedStatements { feed, total: counts.total, skipped: counts.skipped, warning }
}

fn api_status(status: GenerationState) -> FeedStatus {
    let state = status.state;
    let hold = status.hold.map(|hold| FeedHold {
        refused: hold.refused,
        waiting: api_generation(&hold.waiting, None),
        since: hold.since,
        by: hold.by,
    });
    FeedStatus {
        active: state.active.as_ref().map(|active| api_generation(active, state.previous.as_ref())),
        previous: state.previous.as_ref().map(|previous| api_generation(previous, None)),
        hold,
        last_sync: state.last_sync,
        is_syncing: status.is_syncing,
        is_first_sync: status.is_syncing && !status.has_synced,
        progress: status.progress.into_iter().map(api_progress).collect(),
        oldest_feed: None,
        statements: Vec::new(),
    }
}

pub(crate) fn feed_age(age: age::FeedAge) -> FeedAge {
    let age::FeedAge { feed, scope, fetched, is_stale, expires_at } = age;
    FeedAge { feed, scope, fetched, is_stale, expires_at }
}

/// Returns the oldest feed that the account's images need.
async fn oldest_feed(cx: &Context, caller: &Identity) -> Result<Option<age::FeedAge>, AppError> {
    cx.authorize(caller, &Need::Any)?;
    Ok(cx.system().estate().oldest_feed(Some(&caller.account)).await?)
}

async fn get_feed_status(
    cx: &Context,
    caller: &Identity,
    _: GetFeedStatus,
) -> Result<FeedStatus, AppError> {
    let status = api_status(read_state(cx, caller)?);
    // A rollback needs the status even if the active generation is unreadable.
    let oldest = oldest_feed(cx, caller).await.unwrap_or_else(|error| {
        tracing::warn!(%error, "failed to determine the age of the vulnerability data");
        None
    });
    let statements = cx.system().feeds().statements().await.unwrap_or_default();

    let statements = statements.into_iter().map(api_statements).collect();
    Ok(FeedStatus { oldest_feed: oldest.map(feed_age), statements, ..status })
}

async fn roll_back_feeds(
    cx: &Context,
    caller: &Identity,
    RollBackFeeds { body: request }: RollBackFeeds,
) -> Result<FeedStatus, AppError> {
    let RollBackRequest { generation } = request;
    let from = read_state(cx, caller)?.select(&generation)?.id.clone();
    cx.propose(caller.caller(), Command::RollBackFeeds { from }).await?;
    read_state(cx, caller).map(api_status)
}

async fn release_feeds(
    cx: &Context,
    caller: &Identity,
    _: ReleaseFeeds,
) -> Result<FeedStatus, AppError> {
    cx.propose(caller.caller(), Command::ReleaseFeeds).await?;
    read_state(cx, caller).map(api_status)
}

async fn diff_generations(
    cx: &Context,
    caller: &Identity,
    DiffGenerations { query }: DiffGenerations,
) -> Result<GenerationDifference, AppError> {
    let DiffGenerationsQuery { from, to } = query;
    let from = from.as_deref().unwrap_or("previous");
    let to = to.as_deref().unwrap_or("active");
    let state = read_state(cx, caller)?;
    let (older, newer) = (state.select(from)?, state.select(to)?);
    let drivers = cx.system().feeds().difference(older, newer).await?;
    let (from, to) = (older.id.clone(), newer.id.clone());
    let driver = |driver: difference::DriverDifference| DriverDifference {
        driver: driver.driver,
        records_before: driver.records_before,
        records_after: driver.records_after,
        documents: driver.documents,
    };
    Ok(GenerationDifference { from, to, drivers: drivers.into_iter().map(driver).collect() })
}
