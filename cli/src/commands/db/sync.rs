//! Runs a feed sync for the local database, with progress in the terminal.

use super::store_failure;
use crate::Session;
use crate::exit::Failure;
use crate::text;
use kedge_feeds::dataset::Dataset;
use kedge_fetch::shared::{Fallback, SharedCopy};
use kedge_fetch::{
    DocumentResult, DocumentState, DriverResult, DriverState, FeedProgress, FeedSync, LocalStore,
    Options, Stage, SyncError, SyncOutcome,
};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// Interval between progress updates.
const TICK: Duration = Duration::from_millis(250);

/// Ticks between installations of a partial generation: five seconds. Finished feeds are listed at
/// the same interval, so a shorter sync lists none.
const TICKS_PER_INSTALL: u32 = 20;

/// Ticks between two lines of progress in a log: 30 seconds.
const TICKS_PER_LINE: u32 = 120;

/// Staging directory for new segments. Dropping it deletes any that were not installed.
pub(super) struct Incoming(pub(super) PathBuf);

impl Drop for Incoming {
    fn drop(&mut self) {
        // The directory does not exist if nothing has changed.
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

/// Fetches feeds. If `store` is given, the documents that it lacks are installed there as they
/// arrive. Other processes can then use them, and an interrupted run does not fetch them again.
pub(crate) async fn run(
    session: &Session,
    options: &Options,
    previous: Option<Arc<Dataset>>,
    store: Option<&LocalStore>,
) -> Result<SyncOutcome, Failure> {
    let stage = session.ui.stage("Fetching vulnerability data");
    let sync = FeedSync::new(options.clone(), previous).await.map_err(failure)?;
    let (mut ticks, mut listed) = (0, BTreeSet::new());
    let observe = || {
        ticks += 1;
        let (done, running): (Vec<_>, Vec<_>) = sync
            .progress()
            .into_iter()
            .partition(|feed| matches!(feed.stage, Stage::Done | Stage::Failed));
        let running: Vec<String> = running.iter().map(progress).collect();
        stage.detail(&running.join(", "));
        if ticks % TICKS_PER_LINE == 0 {
            stage.log(&running.join(", "));
        }
        if ticks % TICKS_PER_INSTALL == 0 {
            sync.take_notices().iter().for_each(|notice| session.ui.warn(notice));

            for feed in done.iter().filter(|feed| feed.records > 0 && listed.insert(feed.feed)) {
                let received = text::bytes(feed.received_bytes);
                let records = text::count_u64(feed.records, "record");
                let detail = format!("{records}, {received} downloaded");
                session.ui.finished(&format!("Feed {}", feed.feed), &detail);
            }
            if let (Some(store), Ok(Some(partial))) = (store, sync.take_partial())
                && let Err(error) = store.install(partial.manifest(), &options.output, false)
            {
                session.ui.warn(&store_failure(error).message);
            }
        }
        std::future::ready(())
    };
    let outcome = sync.run_observed(TICK, observe).await.map_err(failure)?;

    // A mirror that cannot answer lookups may still have NVD's files.
    let is_absent = |feed: &DriverResult| matches!(feed.state, DriverState::Absent { .. });
    if options.nvd.is_query() && outcome.drivers.iter().any(is_absent) {
        return Ok(outcome);
    }

    stage.done("Fetched feeds", &counts(&outcome));
    report(session, &outcome);
    Ok(outcome)
}

/// Copies the segments that differ from a shared copy.
pub(super) async fn pull(
    session: &Session,
    options: &Options,
    copy: &dyn SharedCopy,
    previous: Option<Arc<Dataset>>,
) -> Result<SyncOutcome, Failure> {
    let stage = session.ui.stage(&format!("Fetching vulnerability data from {}", copy.place()));
    let outcome = kedge_fetch::shared::pull(options, copy, previous).await.map_err(failure)?;
    let received = text::bytes(outcome.drivers.iter().map(|feed| feed.received_bytes).sum());
    stage.done("Fetched feeds", &format!("{}; {received} downloaded", counts(&outcome)));
    report(session, &outcome);
    Ok(outcome)
}

/// Like [`pull`], but continues with the public sources for the feeds that the copy cannot deliver.
pub(super) async fn pull_or_run(
    session: &Session,
    options: &Options,
    copy: &dyn SharedCopy,
    previous: Option<Arc<Dataset>>,
) -> Result<SyncOutcome, Failure> {
    let stage = session.ui.stage(&format!("Fetching vulnerability data from {}", copy.place()));
    let pulled = kedge_fetch::shared::pull(options, copy, previous.clone()).await;
    let summary = pulled.as_ref().map_or_else(|_| "unavailable".to_owned(), counts);
    let fallback = Fallback::after(pulled, options).map_err(failure)?;
    stage.done("Shared copy", &summary);

    for reason in BTreeSet::from_iter(fallback.reasons()) {
        session.ui.warn(&format!("{reason}; using the public sources"));
    }

    let sync = |options, previous| async move { run(session, &options, previous, None).await };
    fallback.run(options, previous, sync).await
}

fn progress(feed: &FeedProgress) -> String {
    let (done, count) = (feed.documents_done as u64, feed.document_count as u64);
    format!(
        "{} {}",
        feed.feed,
        text::feed_progress(feed.stage.as_str(), feed.received_bytes, done, count)
    )
}

pub(super) fn failure(error: SyncError) -> Failure {
    let failure = match &error {
        SyncError::UnknownDriver { .. } => return Failure::usage(&error),
        SyncError::Client(_)
        | SyncError::Shared(_)
        | SyncError::Cache { .. }
        | SyncError::Output { .. }
        | SyncError::Build(_)
        | SyncError::Stopped(_) => Failure::error(&error),
    };
    failure.code("feed_sync_failed")
}

fn counts(outcome: &SyncOutcome) -> String {
    let mut parts: BTreeMap<&str, usize> = BTreeMap::new();
    let is_counted =
        |feed: &&DriverResult| feed.state != DriverState::NotRequested || feed.records > 0;
    for driver in outcome.drivers.iter().filter(is_counted) {
        *parts.entry(word(&driver.state)).or_default() += 1;
    }
    let parts: Vec<String> = parts.iter().map(|(word, count)| format!("{count} {word}")).collect();
    parts.join(", ")
}

const fn word(state: &DriverState) -> &'static str {
    match state {
        DriverState::Updated => "updated",
        DriverState::Unchanged => "unchanged",
        DriverState::Failed { .. } => "failed",
        DriverState::Absent { .. } => "absent",
        DriverState::NotRequested => "kept",
        DriverState::Disabled => "disabled",
    }
}

/// Reports the data that could not be fetched, because missing data limits what scans can find.
fn report(session: &Session, outcome: &SyncOutcome) {
    if let Some(damage) = &outcome.previous_damaged {
        session.ui.warn(&format!("the previous database is damaged and was not used: {damage}"));
    }

    let mut absent = BTreeSet::new();
    for driver in &outcome.drivers {
        match &driver.state {
            DriverState::Failed { reason } => {
                let is_kept = |it: &DocumentResult| {
                    matches!(it.state, DocumentState::Failed { kept: true, .. })
                };
                let kept = if driver.documents.iter().any(is_kept) {
                    "; its previous data is kept"
                } else {
                    ""
                };
                session.ui.warn(&format!("feed {}: {reason}{kept}", driver.driver));
            }
            DriverState::Absent { .. } if kedge_feeds::Source::has_fallback(driver.driver) => {}
            DriverState::Absent { .. } => {
                absent.insert(driver.driver);
            }
            DriverState::Updated
            | DriverState::Unchanged
            | DriverState::NotRequested
            | DriverState::Disabled => {}
        }
        for remark in &driver.remarks {
            session.ui.note(&format!("feed {}: {remark}", driver.driver));
        }
        // Print one line per feed instead of one per document: NVD alone has 25 documents.
        let mut problems = driver
            .documents
            .iter()
            .flat_map(|it| it.problems.iter().map(move |problem| (it, problem)));
        if let Some((document, first)) = problems.next() {
            let count = text::count(1 + problems.count(), "problem");
            session.ui.note(&format!(
                "feed {}: {count}; the first is in {}: {}",
                driver.driver, document.location, first.message
            ));
        }
    }
    if !absent.is_empty() {
        let names: Vec<&str> = absent.into_iter().collect();
        session.ui.note(&format!("the mirror lacks these feeds: {}", names.join(", ")));
    }
}
