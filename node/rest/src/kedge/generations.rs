//! Generations of vulnerability data: status, difference, going back.

use crate::frame::dispatch::Handlers;
use crate::frame::errors::Failure;
use crate::kedge::feeds::generation;
use kedge_api::kedge::generations::{
    DiffGenerations, DiffGenerationsQuery, DriverDifference, FeedAge, FeedHold, FeedProgress,
    FeedStatus, GenerationDifference, GetFeedStatus, Operations, ReleaseFeeds, RollBackFeeds,
    RollBackRequest,
};
use kedge_app::App;
use kedge_app::generations as app;
use kedge_app::identity::Identity;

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

fn status(status: app::FeedStatus) -> FeedStatus {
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

pub(crate) fn feed_age(age: app::FeedAge) -> FeedAge {
    let app::FeedAge { feed, scope, fetched, is_stale } = age;
    FeedAge { feed, scope, fetched, is_stale }
}

async fn get_feed_status(
    app: &App,
    caller: &Identity,
    _: GetFeedStatus,
) -> Result<FeedStatus, Failure> {
    let status = status(app.feed_status(caller)?);
    // A rollback needs the status even if the generation in use is unreadable.
    let oldest = app.oldest_feed(caller).await.unwrap_or_else(|error| {
        tracing::warn!(%error, "failed to determine the age of the vulnerability data");
        None
    });
    Ok(FeedStatus { oldest_feed: oldest.map(feed_age), ..status })
}

async fn roll_back_feeds(
    app: &App,
    caller: &Identity,
    RollBackFeeds { body: request }: RollBackFeeds,
) -> Result<FeedStatus, Failure> {
    let RollBackRequest { generation } = request;
    Ok(status(app.roll_back_feeds(caller, &generation).await?))
}

async fn release_feeds(
    app: &App,
    caller: &Identity,
    _: ReleaseFeeds,
) -> Result<FeedStatus, Failure> {
    Ok(status(app.release_feeds(caller).await?))
}

async fn diff_generations(
    app: &App,
    caller: &Identity,
    DiffGenerations { query }: DiffGenerations,
) -> Result<GenerationDifference, Failure> {
    let DiffGenerationsQuery { from, to } = query;
    let from = from.as_deref().unwrap_or("previous");
    let to = to.as_deref().unwrap_or("active");
    let (from, to, drivers) = app.diff_generations(caller, from, to).await?;
    let driver = |driver: app::DriverDifference| DriverDifference {
        driver: driver.driver,
        records_before: driver.records_before,
        records_after: driver.records_after,
        documents: driver.documents,
    };
    Ok(GenerationDifference { from, to, drivers: drivers.into_iter().map(driver).collect() })
}
