//! Feed drivers, and the export and import of generations.

use crate::Context;
use crate::error::AppError;
use crate::handler::{BINARY, Handlers, Request, Response};
use crate::identity::{Identity, Need};
use crate::limits::FILE_CHUNK_BYTES;
use crate::system::feeds::sync_feeds;
use crate::system::generations::{self, api_generation, no_generation};
use crate::upload;
use http::header::{CONTENT_DISPOSITION, CONTENT_LENGTH};
use kedge_actors::feeds::driver::{self, DriverUpdate};
use kedge_api::anchore::feeds::SyncFeedsResponse;
use kedge_api::anchore::users::Secret;
use kedge_api::kedge::feeds::{
    ExportFeeds, FeedDriver, FeedDriverList, FeedGeneration, GetFeedDriver, GetFeedGeneration,
    GetFeedManifest, ImportFeeds, ImportFeedsQuery, ListFeedDrivers, Operations, PutFeedDriver,
    ReadFeedSegment, ReadSegmentQuery, SetFeedDriverRequest, SyncDriversQuery, SyncFeedDrivers,
};
use kedge_model::command::Command;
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

async fn sync_feed_drivers(
    cx: &Context,
    caller: &Identity,
    SyncFeedDrivers { query }: SyncFeedDrivers,
) -> Result<SyncFeedsResponse, AppError> {
    let SyncDriversQuery { driver: drivers, force } = query;
    sync_feeds(cx, caller, drivers, force.unwrap_or(false)).await
}

async fn read_drivers(cx: &Context, caller: &Identity) -> Result<Vec<FeedDriver>, AppError> {
    cx.authorize(caller, &Need::Any)?;
    let reports = cx.handle().read(kedge_state::driver::reports)?;
    let groups = cx.system().feeds().groups().await?;
    let now = cx.system().now();
    let api_driver = |driver: driver::FeedDriver| {
        let driver_groups = groups.iter().filter(|group| group.driver == driver.name);
        let mut scopes: Vec<String> = driver_groups.map(|group| group.scope.clone()).collect();
        scopes.sort();
        scopes.dedup();
        let report = reports.iter().find(|report| report.name == driver.name);
        let report = report.cloned().unwrap_or_default();
        let age_ms = report.last_success.map(|at| (now.0 - at.0).max(0));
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
    };
    Ok(cx.system().feeds().drivers()?.into_iter().map(api_driver).collect())
}

async fn find_driver(cx: &Context, caller: &Identity, name: &str) -> Result<FeedDriver, AppError> {
    cx.system().feeds().check_names(&[name.to_owned()])?;
    let found = read_drivers(cx, caller).await?.into_iter().find(|driver| driver.name == name);
    found.ok_or_else(|| AppError::unexpected("a driver"))
}

async fn list_feed_drivers(
    cx: &Context,
    caller: &Identity,
    _: ListFeedDrivers,
) -> Result<FeedDriverList, AppError> {
    Ok(FeedDriverList { drivers: read_drivers(cx, caller).await? })
}

async fn get_feed_driver(
    cx: &Context,
    caller: &Identity,
    GetFeedDriver { driver: name }: GetFeedDriver,
) -> Result<FeedDriver, AppError> {
    find_driver(cx, caller, &name).await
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
    let update = DriverUpdate {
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
    let command = cx.system().feeds().driver_command(&name, update)?;
    cx.propose(caller.caller(), Command::PutDriver(Box::new(command))).await?;
    find_driver(cx, caller, &name).await
}

async fn get_feed_generation(
    cx: &Context,
    caller: &Identity,
    _: GetFeedGeneration,
) -> Result<FeedGeneration, AppError> {
    generations::active_generation(cx, caller)
}

async fn export_feeds(
    cx: &Context,
    caller: &Identity,
    _: ExportFeeds,
) -> Result<Response, AppError> {
    generations::active_generation(cx, caller)?;
    let file = cx.system().feeds().export().await?.ok_or_else(no_generation)?;
    let file = tokio::fs::File::from_std(file);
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
    cx.authorize(caller, &Need::Any)?;
    let manifest = cx.system().feeds().manifest().await?.ok_or_else(no_generation)?;
    Ok(Response::bytes(BINARY, manifest))
}

async fn read_feed_segment(
    cx: &Context,
    caller: &Identity,
    ReadFeedSegment { digest, query }: ReadFeedSegment,
) -> Result<Response, AppError> {
    let ReadSegmentQuery { offset, length } = query;
    cx.authorize(caller, &Need::Any)?;
    let digest = digest.parse().map_err(|error| AppError::invalid(format!("digest: {error}")))?;
    Ok(Response::bytes(BINARY, cx.system().feeds().read_segment(digest, offset, length).await?))
}

async fn import_feeds(
    cx: &Context,
    mut request: Request,
    ImportFeeds { query }: ImportFeeds,
) -> Result<FeedGeneration, AppError> {
    let ImportFeedsQuery { force } = query;
    let caller = &request.take_caller()?;
    let mut upload = upload::receive_feeds(cx, caller).await?;
    while let Some(chunk) = request.chunk().await? {
        upload.write(&chunk).await?;
    }
    let force = force.unwrap_or(false);
    let state = generations::import_feeds(cx, caller, upload, None, force).await?;
    let active =
        state.active.as_ref().ok_or_else(|| AppError::unexpected("an active generation"))?;
    Ok(api_generation(active, state.previous.as_ref()))
}
