//! Vulnerability data: the contract's datasets, our drivers and generations, upload and download.

use crate::Context;
use crate::error::AppError;
use crate::handler::{Handlers, Request, unknown};
use crate::identity::Identity;
use crate::system::feeds;
use crate::system::feeds::{Dataset, FeedView, Group, Missing, SyncOutcome};
use crate::system::generations;
use crate::upload;
use crate::upload::Upload;
use kedge_api::anchore::feeds::{
    DATASETS, FailedDriver, FeedDataRecord, FeedGroupMetadata, FeedMetadata, FeedVersionQuery,
    GetSystemFeed, GetSystemFeeds, Operations, PostSystemFeeds, SyncFeedsQuery, SyncFeedsResponse,
    ToggleFeedEnabled, ToggleFeedQuery, UploadFeedQuery, UploadSystemFeed,
};
use kedge_artifact::time::Timestamp;

/// Version of the format of generations, as the datasets tell it.
const DATA_VERSION: &str = "1";

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(get_system_feeds)
        .add(post_system_feeds)
        .add(toggle_feed_enabled)
        .add(get_system_feed)
        .add_http(upload_system_feed)
}

fn group(group: Group, enabled: bool) -> FeedGroupMetadata {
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

fn feed(view: FeedView) -> FeedMetadata {
    let built = view.generation.as_ref().map(|generation| generation.built_at);
    let synced = view.last_success.filter(|_| view.generation.is_some());
    FeedMetadata {
        name: view.dataset.feed().to_owned(),
        version: Some(DATA_VERSION.to_owned()),
        created_at: built,
        updated_at: view.last_attempt,
        data_service_built_at: built,
        enterprise_received_at: synced,
        groups: view.groups.into_iter().map(|row| group(row, view.enabled)).collect(),
        // Imported data may say nothing about its fetching; it is complete all the same.
        last_full_sync: synced.or(built.filter(|_| view.has_synced)),
        enabled: view.enabled,
        dataset_name: Some(view.dataset.name().to_owned()),
        dataset_checksum: view.generation.map(|generation| generation.blob.to_string()),
        kedge_failed: failed_drivers(view.missing.failed),
        kedge_absent: view.missing.absent,
    }
}

async fn get_system_feeds(
    cx: &Context,
    caller: &Identity,
    _: GetSystemFeeds,
) -> Result<Vec<FeedMetadata>, AppError> {
    Ok(feeds::list_feeds(cx, caller).await?.into_iter().map(feed).collect())
}

pub(crate) async fn sync(
    cx: &Context,
    caller: &Identity,
    drivers: Vec<String>,
    force: bool,
) -> Result<SyncFeedsResponse, AppError> {
    let (message, missing) = match feeds::sync_feeds(cx, caller, drivers, force).await? {
        SyncOutcome::Done(missing) => (synced(&missing), missing),
        SyncOutcome::Running(job) => {
            (format!("feed sync job {} is still running", job.id), Missing::default())
        }
    };
    let kedge_failed = failed_drivers(missing.failed);
    Ok(SyncFeedsResponse { message, kedge_failed, kedge_absent: missing.absent })
}

fn failed_drivers(failed: Vec<(String, String)>) -> Vec<FailedDriver> {
    failed.into_iter().map(|(name, reason)| FailedDriver { name, reason }).collect()
}

/// How a sync ended, for people.
fn synced(Missing { failed, absent }: &Missing) -> String {
    let mut message = match failed.as_slice() {
        [] if absent.is_empty() => return "feeds are up to date".to_owned(),
        [] => "feeds are synced".to_owned(),
        failed => {
            let reasons: Vec<String> =
                failed.iter().map(|(name, reason)| format!("{name}: {reason}")).collect();
            format!("these feeds failed and keep their previous data: {}", reasons.join("; "))
        }
    };
    if !absent.is_empty() {
        message.push_str(&format!("; the mirror has no data for {}", absent.join(", ")));
    }
    message
}

async fn post_system_feeds(
    cx: &Context,
    caller: &Identity,
    PostSystemFeeds { query }: PostSystemFeeds,
) -> Result<SyncFeedsResponse, AppError> {
    let SyncFeedsQuery { force_sync } = query;
    sync(cx, caller, Vec::new(), force_sync.unwrap_or(false)).await
}

async fn toggle_feed_enabled(
    cx: &Context,
    caller: &Identity,
    ToggleFeedEnabled { feed: name, query }: ToggleFeedEnabled,
) -> Result<FeedMetadata, AppError> {
    let ToggleFeedQuery { enabled } = query;
    let missing = || AppError::Malformed("Missing query parameter 'enabled'".to_owned());
    let enabled = enabled.ok_or_else(missing)?;
    Ok(feed(feeds::toggle_feed(cx, caller, &name, enabled).await?))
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
    let view = feeds::get_feed(cx, caller, &name).await?;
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

/// All datasets travel in one generation, so there is one upload for all of them.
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

/// The part `file` of a form.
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
        while let Some(piece) = part.chunk().await? {
            upload.write(&piece).await?;
        }
        return Ok(upload);
    }
    Err(AppError::Malformed("form: the part 'file' is missing".to_owned()))
}
