//! Explains gaps that a running feed sync may close.

use crate::Session;
use kedge_api::kedge::generations::{FeedProgress, GetFeedStatus};
use kedge_artifact::not_checked::NotChecked;
use kedge_client::Client;
use kedge_policy::evaluation::FEED_GAPS;

/// Warns if a result lacks vulnerability data while a sync is running.
pub(super) async fn warn(session: &Session, client: &Client, gaps: &[NotChecked]) {
    if !gaps.iter().any(|gap| FEED_GAPS.contains(&&*gap.code)) {
        return;
    }
    // The gap is already reported, so a node without this route is not an error.
    let Ok(status) = client.call(GetFeedStatus {}).await else { return };
    let progress = progress(&status.progress);
    if status.is_first_sync {
        session.ui.warn(&format!(
            "the first feed sync is running{progress}, so this result is incomplete; wait for it \
             with 'kedgectl system wait --feeds --timeout 30m'"
        ));
    } else if !status.progress.is_empty() {
        session.ui.warn(&format!(
            "a feed sync is running{progress} and may add the missing data; see 'kedgectl feed status'"
        ));
    }
}

fn progress(feeds: &[FeedProgress]) -> String {
    if feeds.is_empty() {
        return String::new();
    }
    let finished = feeds.iter().filter(|feed| matches!(&*feed.stage, "done" | "failed")).count();
    format!(" ({finished} of {} feeds finished)", feeds.len())
}
