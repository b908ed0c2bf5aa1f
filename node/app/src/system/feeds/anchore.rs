//! Feeds as datasets of the Anchore API.

use crate::Context;
use crate::error::AppError;
use crate::handler::{Handlers, Request, unknown};
use crate::identity::Identity;
use crate::system::feeds::{Dataset, DatasetStatus, Group, list_datasets, sync_feeds};
use crate::system::generations;
use crate::upload;
use crate::upload::Upload;
use kedge_api::anchore::feeds::{
    DATASETS, FeedDataRecord, FeedGroupMetadata, FeedMetadata, FeedVersionQuery, GetSystemFeed,
    GetSystemFeeds, Operations, PostSystemFeeds, SyncFeedsQuery, SyncFeedsResponse,
    ToggleFeedEnabled, ToggleFeedQuery, UploadFeedQuery, UploadSystemFeed,
};
use kedge_artifact::time::Timestamp;
use kedge_model::command::{Command, PutDriver};
use kedge_state::driver;

/// The generation format version that the datasets report.
const DATA_VERSION: &str = "1";

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(get_system_feeds)
        .add(post_system_feeds)
        .add(toggle_feed_enabled)
        .add(get_system_feed)
        .add_http(upload_system_feed)
}

fn group_metadata(group: Group, enabled: bool) -> FeedGroupMetadata {
    let fetched = group.fetched;
    FeedGroupMetadata {
        name: group.name,
        data_service_built_at: fetched,
        enterprise_received_at: fetched,
        created_at: fetched,
        last_sync: fetched,
        record_count: group.record_count,
        enabled,
    }
}

fn feed_metadata(view: DatasetStatus) -> FeedMetadata {
    let built = view.generation.as_ref().map(|generation| generation.built_at);
    let synced = view.last_success.filter(|_| view.generation.is_some());
    FeedMetadata {
        name: view.dataset.feed().to_owned(),
        version: Some(DATA_VERSION.to_owned()),
        created_at: built,
        updated_at: view.last_attempt,
        data_service_built_at: built,
        enterprise_received_at: synced,
        groups: view.groups.into_iter().map(|group| group_metadata(group, view.enabled)).collect(),
        // Imported data is complete even if it has no download time.
        last_full_sync: synced.or(built.filter(|_| view.has_synced)),
        enabled: view.enabled,
        dataset_name: Some(view.dataset.name().to_owned()),
        dataset_checksum: view.generation.map(|generation| generation.blob.to_string()),
        kedge_failed: view.failures.failed,
        kedge_absent: view.failures.absent,
    }
}

async fn get_system_feeds(
    cx: &Context,
    caller: &Identity,
    _: GetSystemFeeds,
) -> Result<Vec<FeedMetadata>, AppError> {
    Ok(list_datasets(cx, caller).await?.into_iter().map(feed_metadata).collect())
}

async fn post_system_feeds(
    cx: &Context,
    caller: &Identity,
    PostSystemFeeds { query }: PostSystemFeeds,
) -> Result<SyncFeedsResponse, AppError> {
    let SyncFeedsQuery { force_sync } = query;
    sync_feeds(cx, caller, Vec::new(), force_sync.unwrap_or(false)).await
}

async fn toggle_feed_enabled(
    cx: &Context,
    caller: &Identity,
    ToggleFeedEnabled { feed, query }: ToggleFeedEnabled,
) -> Result<FeedMetadata, AppError> {
    let ToggleFeedQuery { enabled } = query;
    let missing = || AppError::Malformed("Missing query parameter 'enabled'".to_owned());
    let enabled = enabled.ok_or_else(missing)?;
    let dataset =
        Dataset::ALL.into_iter().find(|set| [set.feed(), set.name()].contains(&feed.as_str()));
    // The API contract declares no 404 for this operation.
    let known = Dataset::ALL.map(Dataset::feed).join(", ");
    let missing = || AppError::invalid(format!("unknown feed '{feed}'; expected one of {known}"));
    let dataset = dataset.ok_or_else(missing)?;
    for driver in cx.system().feeds().drivers()? {
        if Dataset::from_driver(&driver.name) != dataset || driver.enabled == enabled {
            continue;
        }
        let known = cx.handle().read(|view| driver::driver(view, &driver.name))?;
        let mut settings = known.map(|known| known.settings).unwrap_or_default();
        settings.enabled = Some(enabled);
        let (name, expect) = (driver.name, Some(driver.version));
        let command = PutDriver { name, settings, expect };
        cx.propose(caller.caller(), Command::PutDriver(Box::new(command))).await?;
    }
    let datasets = list_datasets(cx, caller).await?;
    let found = datasets.into_iter().find(|status| status.dataset == dataset);
    found.map(feed_metadata).ok_or_else(|| AppError::unexpected("a feed"))
}

async fn get_system_feed(
    cx: &Context,
    caller: &Identity,
    GetSystemFeed { feed: name, query }: GetSystemFeed,
) -> Result<FeedDataRecord, AppError> {
    let FeedVersionQuery { version: _ } = query;
    if !DATASETS.contains(&name.as_str()) {
        return Err(unknown("feed", DATASETS));
    }
    let datasets = list_datasets(cx, caller).await?;
    let found = datasets.into_iter().find(|status| status.dataset.name() == name);
    // The API contract declares no 404 for this operation.
    let no_data = || AppError::invalid(format!("no data for '{name}'; sync the feeds first"));
    let view = found.filter(|status| status.generation.is_some()).ok_or_else(no_data)?;
    let received = view.last_success;
    let active = view.generation.as_ref();
    let built = active.map(|generation| generation.built_at);
    Ok(FeedDataRecord {
        id: active.map(|generation| generation.id.clone()).unwrap_or_default(),
        name: view.dataset.feed().to_owned(),
        dataset: name,
        data_format: "kedge-generation".to_owned(),
        checksum: active.map(|generation| generation.blob.to_string()).unwrap_or_default(),
        version: DATA_VERSION.to_owned(),
        data_service_built_at: built,
        enterprise_received_at: received,
    })
}

/// Imports a generation. It contains all datasets, so only one dataset accepts uploads.
async fn upload_system_feed(
    cx: &Context,
    mut request: Request,
    UploadSystemFeed { feed: name, query }: UploadSystemFeed,
) -> Result<(), AppError> {
    let UploadFeedQuery { version: _, built, checksum } = query;
    let caller = &request.take_caller()?;
    if !DATASETS.contains(&name.as_str()) {
        return Err(unknown("feed", DATASETS));
    }
    if name != Dataset::Vulnerabilities.name() {
        let text =
            format!("upload all data as one file to the feed {}", Dataset::Vulnerabilities.name());
        return Err(AppError::Malformed(text));
    }
    if let Err(error) = built.parse::<Timestamp>() {
        return Err(AppError::Malformed(format!("query parameter built: {error}")));
    }
    let upload = receive_file(cx, caller, request).await?;
    generations::import_feeds(cx, caller, upload, Some(&checksum), false).await?;
    Ok(())
}

/// Receives the `file` part of a multipart form.
async fn receive_file(
    cx: &Context,
    caller: &Identity,
    request: Request,
) -> Result<Upload, AppError> {
    let mut form = request.into_form()?;
    while let Some(mut part) = form.next_part().await? {
        if part.name() != "file" {
            continue;
        }
        let mut upload = upload::receive_feeds(cx, caller).await?;
        while let Some(chunk) = part.chunk().await? {
            upload.write(&chunk).await?;
        }
        return Ok(upload);
    }
    Err(AppError::Malformed("form: the part 'file' is missing".to_owned()))
}
