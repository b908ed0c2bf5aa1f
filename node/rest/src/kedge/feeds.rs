//! Feeds: how each works and when it ran, and the generation in use as a file.

use crate::anchore::feeds::sync;
use crate::frame::dispatch::Handlers;
use crate::frame::errors::Failure;
use crate::frame::extract::take_caller;
use crate::limits::FILE_CHUNK_BYTES;
use axum::body::Body;
use axum::extract::Request;
use axum::http::header::{CONTENT_DISPOSITION, CONTENT_LENGTH, CONTENT_TYPE};
use axum::response::{IntoResponse, Response};
use futures::TryStreamExt as _;
use kedge_api::anchore::feeds::SyncFeedsResponse;
use kedge_api::anchore::users::Secret;
use kedge_api::kedge::feeds::{
    ExportFeeds, FeedDriver, FeedDriverList, FeedGeneration, GetFeedDriver, GetFeedGeneration,
    GetFeedManifest, ImportFeeds, ImportFeedsQuery, ListFeedDrivers, Operations, PutFeedDriver,
    ReadFeedSegment, ReadSegmentQuery, SetFeedDriverRequest, SyncDriversQuery, SyncFeedDrivers,
};
use kedge_app::App;
use kedge_app::feeds::{DriverUpdate, DriverView};
use kedge_app::identity::Identity;
use kedge_model::feed::Generation;
use tokio_util::io::ReaderStream;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(list_feed_drivers)
        .add(get_feed_driver)
        .add(put_feed_driver)
        .add(sync_feed_drivers)
        .add(get_feed_generation)
        .add(export_feeds)
        .add(get_feed_manifest)
        .add(read_feed_segment)
        .add_http(import_feeds)
}

pub(crate) fn generation(active: &Generation, previous: Option<&Generation>) -> FeedGeneration {
    FeedGeneration {
        id: active.id.clone(),
        built_at: active.built_at,
        record_count: active.record_count,
        size: active.bytes,
        previous: previous.map(|previous| previous.id.clone()),
    }
}

async fn sync_feed_drivers(
    app: &App,
    caller: &Identity,
    SyncFeedDrivers { query }: SyncFeedDrivers,
) -> Result<SyncFeedsResponse, Failure> {
    let SyncDriversQuery { driver: drivers, force } = query;
    sync(app, caller, drivers, force.unwrap_or(false)).await
}

fn driver(view: DriverView) -> FeedDriver {
    let DriverView { driver, report, age_ms, scopes } = view;
    FeedDriver {
        name: driver.name,
        description: driver.description,
        licence: driver.license,
        base_url: driver.base_url,
        enabled: driver.enabled,
        schedule: driver.schedule,
        proxy: driver.proxy,
        has_ca: driver.has_ca,
        bytes_per_second: driver.bytes_per_second,
        has_token: driver.has_token,
        version: driver.version,
        last_attempt: report.last_attempt,
        last_success: report.last_success,
        age_s: age_ms.and_then(|age| u64::try_from(age / 1_000).ok()),
        last_error: Some(report.error).filter(|error| !error.is_empty()),
        failure_count: report.failure_count,
        record_count: report.record_count,
        record_change: report.record_change,
        received_bytes: report.received_bytes,
        scopes,
    }
}

async fn list_feed_drivers(
    app: &App,
    caller: &Identity,
    _: ListFeedDrivers,
) -> Result<FeedDriverList, Failure> {
    let drivers = app.list_feed_drivers(caller).await?;
    Ok(FeedDriverList { drivers: drivers.into_iter().map(driver).collect() })
}

async fn get_feed_driver(
    app: &App,
    caller: &Identity,
    GetFeedDriver { driver: name }: GetFeedDriver,
) -> Result<FeedDriver, Failure> {
    Ok(driver(app.get_feed_driver(caller, &name).await?))
}

async fn put_feed_driver(
    app: &App,
    caller: &Identity,
    PutFeedDriver { driver: name, body: settings }: PutFeedDriver,
) -> Result<FeedDriver, Failure> {
    let SetFeedDriverRequest {
        reset,
        enabled,
        schedule,
        base_url,
        proxy,
        ca_pem,
        bytes_per_second,
        token,
        version,
    } = settings;
    let wanted = DriverUpdate {
        reset: reset.unwrap_or(false),
        enabled,
        schedule,
        base_url,
        proxy,
        ca_pem,
        bytes_per_second,
        token: token.map(Secret::into_text),
        expect: version,
    };
    Ok(driver(app.put_feed_driver(caller, &name, wanted).await?))
}

async fn get_feed_generation(
    app: &App,
    caller: &Identity,
    _: GetFeedGeneration,
) -> Result<FeedGeneration, Failure> {
    let (active, previous) = app.feed_generation(caller)?;
    Ok(generation(&active, previous.as_ref()))
}

async fn export_feeds(app: &App, caller: &Identity, _: ExportFeeds) -> Result<Response, Failure> {
    let file = tokio::fs::File::from_std(app.export_feeds(caller).await?);
    let size = file.metadata().await.map_err(|error| {
        tracing::error!(%error, "failed to read the exported generation");
        Failure::Panicked
    })?;
    let body = Body::from_stream(ReaderStream::with_capacity(file, FILE_CHUNK_BYTES));
    let headers = [
        (CONTENT_TYPE, "application/octet-stream".to_owned()),
        (CONTENT_LENGTH, size.len().to_string()),
        (CONTENT_DISPOSITION, "attachment; filename=\"kedge-feeds.generation\"".to_owned()),
    ];
    Ok((headers, body).into_response())
}

async fn get_feed_manifest(
    app: &App,
    caller: &Identity,
    _: GetFeedManifest,
) -> Result<Response, Failure> {
    Ok(app.feed_manifest(caller).await?.into_response())
}

async fn read_feed_segment(
    app: &App,
    caller: &Identity,
    ReadFeedSegment { digest, query }: ReadFeedSegment,
) -> Result<Response, Failure> {
    let ReadSegmentQuery { offset, length } = query;
    Ok(app.read_feed_segment(caller, &digest, offset, length).await?.into_response())
}

async fn import_feeds(
    app: &App,
    mut request: Request,
    ImportFeeds { query }: ImportFeeds,
) -> Result<FeedGeneration, Failure> {
    let ImportFeedsQuery { force } = query;
    let caller = &take_caller(&mut request)?;
    let mut upload = app.receive_feeds(caller).await?;
    let mut pieces = request.into_body().into_data_stream();
    let broken = |_| Failure::Malformed("failed to read the complete request body".to_owned());
    while let Some(piece) = pieces.try_next().await.map_err(broken)? {
        upload.write(&piece).await?;
    }
    let force = force.unwrap_or(false);
    let state = app.import_feeds(caller, upload, None, force).await?;
    let active = state.active.as_ref().ok_or(Failure::Panicked)?;
    Ok(generation(active, state.previous.as_ref()))
}
