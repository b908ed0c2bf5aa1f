//! Generations of vulnerability data: status, difference, going back.

use crate::Context;
use crate::error::AppError;
use crate::handler::Handlers;
use crate::identity::Identity;
use crate::system::feeds::kedge::generation;
use crate::system::generations;
use crate::system::generations as cx;
use kedge_api::kedge::generations::{
    DiffGenerations, DiffGenerationsQuery, DriverDifference, FeedAge, FeedHold, FeedProgress,
    FeedStatus, GenerationDifference, GetFeedStatus, Operations, ReleaseFeeds, RollBackFeeds,
    RollBackRequest,
};

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(get_feed_status)
        .add(roll_back_feeds)
        .add(release_feeds)
        .add(diff_generations)
}

fn progress(feed: kedge_model::feed_sync::FeedProgress) -> FeedProgress {
    FeedProgress {
        feed: feed.feed,
        stage: feed.stage,
        received_bytes: feed.received_bytes,
        documents_done: feed.documents_done,
        document_count: feed.document_count,
        record_count: feed.records,
    }
}

fn status(status: cx::FeedStatus) -> FeedStatus {
    let state = status.state;
    let hold = status.hold.map(|hold| FeedHold {
        refused: hold.refused,
        waiting: generation(&hold.waiting, None),
        since: hold.since,
        by: hold.by,
    });
    FeedStatus {
        active: state.active.as_ref().map(|active| generation(active, state.previous.as_ref())),
        previous: state.previous.as_ref().map(|previous| generation(previous, None)),
        hold,
        last_sync: state.last_sync,
        is_syncing: status.is_syncing,
        is_first_sync: status.is_syncing && !status.has_synced,
        progress: status.progress.into_iter().map(progress).collect(),
        oldest_feed: None,
    }
}

pub(crate) fn feed_age(age: cx::FeedAge) -> FeedAge {
    let cx::FeedAge { feed, scope, fetched, is_stale } = age;
    FeedAge { feed, scope, fetched, is_stale }
}

async fn get_feed_status(
    cx: &Context,
    caller: &Identity,
    _: GetFeedStatus,
) -> Result<FeedStatus, AppError> {
    let status = status(generations::feed_status(cx, caller)?);
    // A rollback needs the status even if the generation in use is unreadable.
    let oldest = generations::oldest_feed(cx, caller).await.unwrap_or_else(|error| {
        tracing::warn!(%error, "failed to determine the age of the vulnerability data");
        None
    });
    Ok(FeedStatus { oldest_feed: oldest.map(feed_age), ..status })
}

async fn roll_back_feeds(
    cx: &Context,
    caller: &Identity,
    RollBackFeeds { body: request }: RollBackFeeds,
) -> Result<FeedStatus, AppError> {
    let RollBackRequest { generation } = request;
    Ok(status(generations::roll_back_feeds(cx, caller, &generation).await?))
}

async fn release_feeds(
    cx: &Context,
    caller: &Identity,
    _: ReleaseFeeds,
) -> Result<FeedStatus, AppError> {
    Ok(status(generations::release_feeds(cx, caller).await?))
}

async fn diff_generations(
    cx: &Context,
    caller: &Identity,
    DiffGenerations { query }: DiffGenerations,
) -> Result<GenerationDifference, AppError> {
    let DiffGenerationsQuery { from, to } = query;
    let from = from.as_deref().unwrap_or("previous");
    let to = to.as_deref().unwrap_or("active");
    let (from, to, drivers) = generations::diff_generations(cx, caller, from, to).await?;
    let driver = |driver: cx::DriverDifference| DriverDifference {
        driver: driver.driver,
        records_before: driver.records_before,
        records_after: driver.records_after,
        documents: driver.documents,
    };
    Ok(GenerationDifference { from, to, drivers: drivers.into_iter().map(driver).collect() })
}
