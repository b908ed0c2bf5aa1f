//! Feeds: how each works and when it ran, and the generation in use as a file.

use crate::Context;
use crate::error::AppError;
use crate::handler::BINARY;
use crate::handler::{Handlers, Request, Response};
use crate::identity::Identity;
use crate::limits::FILE_CHUNK_BYTES;
use crate::system::feeds;
use crate::system::feeds::anchore::sync;
use crate::system::feeds::{DriverUpdate, DriverView};
use crate::system::generations;
use crate::upload;
use http::header::{CONTENT_DISPOSITION, CONTENT_LENGTH};
use kedge_api::anchore::feeds::SyncFeedsResponse;
use kedge_api::anchore::users::Secret;
use kedge_api::kedge::feeds::{
    ExportFeeds, FeedDriver, FeedDriverList, FeedGeneration, GetFeedDriver, GetFeedGeneration,
    GetFeedManifest, ImportFeeds, ImportFeedsQuery, ListFeedDrivers, Operations, PutFeedDriver,
    ReadFeedSegment, ReadSegmentQuery, SetFeedDriverRequest, SyncDriversQuery, SyncFeedDrivers,
};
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
    cx: &Context,
    caller: &Identity,
    SyncFeedDrivers { query }: SyncFeedDrivers,
) -> Result<SyncFeedsResponse, AppError> {
    let SyncDriversQuery { driver: drivers, force } = query;
    sync(cx, caller, drivers, force.unwrap_or(false)).await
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
    cx: &Context,
    caller: &Identity,
    _: ListFeedDrivers,
) -> Result<FeedDriverList, AppError> {
    let drivers = feeds::list_feed_drivers(cx, caller).await?;
    Ok(FeedDriverList { drivers: drivers.into_iter().map(driver).collect() })
}

async fn get_feed_driver(
    cx: &Context,
    caller: &Identity,
    GetFeedDriver { driver: name }: GetFeedDriver,
) -> Result<FeedDriver, AppError> {
    Ok(driver(feeds::get_feed_driver(cx, caller, &name).await?))
}

async fn put_feed_driver(
    cx: &Context,
    caller: &Identity,
    PutFeedDriver { driver: name, body: settings }: PutFeedDriver,
) -> Result<FeedDriver, AppError> {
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
    Ok(driver(feeds::put_feed_driver(cx, caller, &name, wanted).await?))
}

async fn get_feed_generation(
    cx: &Context,
    caller: &Identity,
    _: GetFeedGeneration,
) -> Result<FeedGeneration, AppError> {
    let (active, previous) = generations::feed_generation(cx, caller)?;
    Ok(generation(&active, previous.as_ref()))
}

async fn export_feeds(
    cx: &Context,
    caller: &Identity,
    _: ExportFeeds,
) -> Result<Response, AppError> {
    let file = tokio::fs::File::from_std(generations::export_feeds(cx, caller).await?);
    let size = file.metadata().await.map_err(|error| {
        AppError::internal(format!("failed to read the exported generation: {error}"))
    })?;
    Ok(Response::stream(BINARY, ReaderStream::with_capacity(file, FILE_CHUNK_BYTES))
        .with_header(CONTENT_LENGTH, size.len())
        .with_header(CONTENT_DISPOSITION, "attachment; filename=\"kedge-feeds.generation\""))
}

async fn get_feed_manifest(
    cx: &Context,
    caller: &Identity,
    _: GetFeedManifest,
) -> Result<Response, AppError> {
    Ok(Response::bytes(BINARY, generations::feed_manifest(cx, caller).await?))
}

async fn read_feed_segment(
    cx: &Context,
    caller: &Identity,
    ReadFeedSegment { digest, query }: ReadFeedSegment,
) -> Result<Response, AppError> {
    let ReadSegmentQuery { offset, length } = query;
    Ok(Response::bytes(
        BINARY,
        generations::read_feed_segment(cx, caller, &digest, offset, length).await?,
    ))
}

async fn import_feeds(
    cx: &Context,
    mut request: Request,
    ImportFeeds { query }: ImportFeeds,
) -> Result<FeedGeneration, AppError> {
    let ImportFeedsQuery { force } = query;
    let caller = &request.take_caller()?;
    let mut upload = upload::receive_feeds(cx, caller).await?;
    while let Some(piece) = request.chunk().await? {
        upload.write(&piece).await?;
    }
    let force = force.unwrap_or(false);
    let state = generations::import_feeds(cx, caller, upload, None, force).await?;
    let active =
        state.active.as_ref().ok_or_else(|| AppError::unexpected("an active generation"))?;
    Ok(generation(active, state.previous.as_ref()))
}
