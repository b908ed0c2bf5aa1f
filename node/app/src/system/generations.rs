//! Generations of vulnerability data.
//!
//! This module reads and imports generations, also for the feed handlers. `kedge` contains the
//! handlers that compare, roll back and release them.

pub(crate) mod kedge;

use crate::Context;
use crate::error::AppError;
use crate::identity::{Identity, Need};
use crate::system::feeds::availability::is_unclaimed;
use crate::upload::Upload;
use kedge_api::kedge::feeds::FeedGeneration;
use kedge_model::feed::{DriverReport, FeedState, Generation, Hold};
use kedge_model::feed_sync::FeedProgress;
use kedge_model::permission::Permission;
use kedge_state::row::StateError;
use kedge_state::{driver, feed};

/// The shortest ID prefix that selects a generation. There are at most three candidates.
const ID_DIGITS_MIN: usize = 4;

struct GenerationState {
    /// The active and the previous generation.
    state: FeedState,
    /// Set while newer generations are held back.
    hold: Option<Hold>,
    /// Whether a sync is running or about to start.
    is_syncing: bool,
    has_synced: bool,
    progress: Vec<FeedProgress>,
}

/// Returns true if a sync or an import has finished with data. A running sync activates partial
/// generations but reports its feeds only at the end. `last_sync` is not sufficient, because a
/// failed sync sets it too.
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

impl GenerationState {
    /// Selects a generation by `active`, `previous`, `waiting` or an ID prefix.
    fn select(&self, name: &str) -> Result<&Generation, AppError> {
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

fn read_state(cx: &Context, caller: &Identity) -> Result<GenerationState, AppError> {
    cx.authorize(caller, &Need::Any)?;
    let status = cx.handle().read(|view| {
        let state = feed::state(view)?;
        Ok::<_, StateError>(GenerationState {
            has_synced: has_synced(&state, &driver::reports(view)?),
            state,
            hold: feed::hold(view)?,
            is_syncing: feed::open_sync(view)?.is_some_and(|sync| !is_unclaimed(&sync, cx.now())),
            progress: kedge_state::feed_sync::progress(view)?,
        })
    })?;
    Ok(status)
}

/// Returns true if a feed sync or an import has finished with data.
pub(crate) fn has_synced_feeds(cx: &Context) -> Result<bool, AppError> {
    Ok(cx.handle().read(|view| {
        Ok::<_, StateError>(has_synced(&feed::state(view)?, &driver::reports(view)?))
    })?)
}

pub(super) fn api_generation(active: &Generation, previous: Option<&Generation>) -> FeedGeneration {
    FeedGeneration {
        id: active.id.clone(),
        built_at: active.built_at,
        record_count: active.record_count,
        size: active.bytes,
        imported: active.imported,
        previous: previous.map(|previous| previous.id.clone()),
    }
}

pub(super) fn active_generation(
    cx: &Context,
    caller: &Identity,
) -> Result<FeedGeneration, AppError> {
    let state = read_state(cx, caller)?.state;
    Ok(api_generation(&state.active.ok_or_else(no_generation)?, state.previous.as_ref()))
}

/// Activates an uploaded generation. Without `force`, it must not be older than the active
/// generation.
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
