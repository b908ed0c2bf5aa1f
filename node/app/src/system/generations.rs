//! Generations of vulnerability data: which is in use, going back, moving them from place to place.

pub(crate) mod kedge;

use crate::Context;
use crate::error::AppError;
use crate::identity::{Identity, Need};
use crate::upload::Upload;
use kedge_model::command::Command;
use kedge_model::feed::{DriverReport, FeedState, Generation, Hold};
use kedge_model::feed_sync::FeedProgress;
use kedge_model::permission::Permission;
use kedge_state::row::StateError;
use kedge_state::{driver, feed};

pub(crate) use kedge_actors::feeds::age::FeedAge;
pub(crate) use kedge_actors::feeds::difference::DriverDifference;

/// Digits of an id that are enough to name a generation: there are three.
const ID_DIGITS_MIN: usize = 4;

/// Which generation is in use, and which waits.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct FeedStatus {
    /// In use, and the one before.
    pub state: FeedState,
    /// Why no newer one is put to use.
    pub hold: Option<Hold>,
    /// Whether a sync waits or runs.
    pub is_syncing: bool,
    /// Whether a sync or an import has finished with data.
    pub has_synced: bool,
    /// The progress of each feed of the running sync.
    pub progress: Vec<FeedProgress>,
}

/// Returns true if a sync or an import has finished with data. A running sync activates partial generations
/// but reports its feeds only at the end. `last_sync` is no evidence, because a failed sync sets it too.
pub(crate) fn has_synced(state: &FeedState, reports: &[DriverReport]) -> bool {
    let has_success = reports.iter().any(|report| report.last_success.is_some());
    state.active.as_ref().is_some_and(|active| active.imported || has_success)
}

pub(crate) fn no_generation() -> AppError {
    AppError::not_found(
        "feed_generation_not_found",
        "there is no vulnerability data yet; sync or import it",
    )
}

impl FeedStatus {
    /// The generation that people name by a word or the first digits of its id.
    fn named(&self, name: &str) -> Result<&Generation, AppError> {
        let waiting = self.hold.as_ref().map(|hold| &hold.waiting);
        let (active, previous) = (self.state.active.as_ref(), self.state.previous.as_ref());
        let found = match name {
            "active" => active,
            "previous" => previous,
            "waiting" => waiting,
            id if id.len() >= ID_DIGITS_MIN => {
                let all = [active, previous, waiting].into_iter().flatten();
                all.into_iter().find(|generation| generation.id.starts_with(id))
            }
            _ => None,
        };
        found.ok_or_else(|| {
            let shown: String = name.chars().take(64).collect();
            let text = format!(
                "generation '{shown}' not found; specify active, previous, waiting or an ID"
            );
            AppError::not_found("feed_generation_not_found", text)
        })
    }
}

/// Returns the oldest feed that the account's images need.
///
/// # Errors
/// 403 when the account is not enabled, or when the data cannot be read.
pub(crate) async fn oldest_feed(
    cx: &Context,
    caller: &Identity,
) -> Result<Option<FeedAge>, AppError> {
    cx.authorize(caller, &Need::Any)?;
    Ok(cx.system().estate().oldest_feed(Some(&caller.account)).await?)
}

/// Which generation is in use, and which waits.
///
/// # Errors
/// 403 when the account is not enabled.
pub(crate) fn feed_status(cx: &Context, caller: &Identity) -> Result<FeedStatus, AppError> {
    cx.authorize(caller, &Need::Any)?;
    let status = cx.handle().read(|view| {
        let state = feed::state(view)?;
        Ok::<_, StateError>(FeedStatus {
            has_synced: has_synced(&state, &driver::reports(view)?),
            state,
            hold: feed::hold(view)?,
            is_syncing: feed::open_sync(view)?.is_some(),
            progress: kedge_state::feed_sync::progress(view)?,
        })
    })?;
    Ok(status)
}

/// Returns true if a feed sync or an import has finished with data.
///
/// # Errors
/// When the store fails.
pub(crate) fn has_synced_feeds(cx: &Context) -> Result<bool, AppError> {
    Ok(cx.handle().read(|view| {
        Ok::<_, StateError>(has_synced(&feed::state(view)?, &driver::reports(view)?))
    })?)
}

/// The generation in use and the one before.
///
/// # Errors
/// 403 when the account is not enabled, 404 when there is none.
pub(crate) fn feed_generation(
    cx: &Context,
    caller: &Identity,
) -> Result<(Generation, Option<Generation>), AppError> {
    let state = feed_status(cx, caller)?.state;
    Ok((state.active.ok_or_else(no_generation)?, state.previous))
}

/// Goes back from a generation to the one before, on all nodes, and stays there.
///
/// # Errors
/// 403, 404 when `from` is not in use or there is none before it.
pub(crate) async fn roll_back_feeds(
    cx: &Context,
    caller: &Identity,
    from: &str,
) -> Result<FeedStatus, AppError> {
    cx.allow_system(caller, Permission::UpdateFeeds)?;
    let from = feed_status(cx, caller)?.named(from)?.id.clone();
    cx.propose(caller.caller(), Command::RollBackFeeds { from }).await?;
    feed_status(cx, caller)
}

/// Puts the newest generation to use, and every later one again.
///
/// # Errors
/// 403, 404 when none waits.
pub(crate) async fn release_feeds(cx: &Context, caller: &Identity) -> Result<FeedStatus, AppError> {
    cx.allow_system(caller, Permission::UpdateFeeds)?;
    cx.propose(caller.caller(), Command::ReleaseFeeds).await?;
    feed_status(cx, caller)
}

/// What is different in two generations; answers their ids too.
///
/// # Errors
/// 403 when the account is not enabled, 404 for an unknown one.
pub(crate) async fn diff_generations(
    cx: &Context,
    caller: &Identity,
    from: &str,
    to: &str,
) -> Result<(String, String, Vec<DriverDifference>), AppError> {
    let status = feed_status(cx, caller)?;
    let (older, newer) = (status.named(from)?, status.named(to)?);
    let difference = cx.system().feeds().difference(older, newer).await?;
    Ok((older.id.clone(), newer.id.clone(), difference))
}

/// Puts an uploaded generation to use.
///
/// # Errors
/// 400 when it is damaged or older than the one in use (without `force`), 403.
pub(crate) async fn import_feeds(
    cx: &Context,
    caller: &Identity,
    mut upload: Upload,
    checksum: Option<&str>,
    force: bool,
) -> Result<FeedState, AppError> {
    cx.allow_system(caller, Permission::UpdateFeeds)?;
    upload.finish(checksum).await?;
    let path = upload.path().to_owned();
    let state = cx.system().feeds().import(caller.caller(), path, force).await?;
    drop(upload);
    Ok(state)
}

/// Returns the manifest of the active generation.
///
/// # Errors
/// 403 when the account is not enabled, 404 without a generation, 409 for a single file.
pub(crate) async fn feed_manifest(cx: &Context, caller: &Identity) -> Result<Vec<u8>, AppError> {
    cx.authorize(caller, &Need::Any)?;
    cx.system().feeds().manifest().await?.ok_or_else(no_generation)
}

/// Reads part of a segment.
///
/// # Errors
/// 400 for an invalid digest or range, 403 when the account is not enabled, 404.
pub(crate) async fn read_feed_segment(
    cx: &Context,
    caller: &Identity,
    digest: &str,
    offset: u64,
    length: u64,
) -> Result<Vec<u8>, AppError> {
    cx.authorize(caller, &Need::Any)?;
    let digest = digest.parse().map_err(|error| AppError::invalid(format!("digest: {error}")))?;
    Ok(cx.system().feeds().read_segment(digest, offset, length).await?)
}

/// The generation in use as one file.
///
/// # Errors
/// 403 when the account is not enabled, 404 when there is none.
pub(crate) async fn export_feeds(
    cx: &Context,
    caller: &Identity,
) -> Result<std::fs::File, AppError> {
    feed_generation(cx, caller)?;
    cx.system().feeds().export().await?.ok_or_else(no_generation)
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_artifact::digest::Digest;
    use kedge_artifact::time::Timestamp;

    #[test]
    fn a_partial_generation_after_a_failed_sync_is_not_a_finished_sync() {
        let state = |imported| FeedState {
            active: Some(Generation {
                id: "1".into(),
                blob: Digest::of(b"1"),
                bytes: 1,
                built_at: Timestamp(2),
                record_count: 1,
                imported,
            }),
            last_sync: Some(Timestamp(1)),
            ..FeedState::default()
        };
        let report = |last_success| [DriverReport { last_success, ..DriverReport::default() }];
        assert!(!has_synced(&state(false), &report(None)));
        assert!(has_synced(&state(false), &report(Some(Timestamp(3)))));
        assert!(has_synced(&state(true), &[]));
        assert!(!has_synced(&FeedState::default(), &report(Some(Timestamp(3)))));
    }
}
