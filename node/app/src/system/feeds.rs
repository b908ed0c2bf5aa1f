//! Vulnerability feeds.
//!
//! `anchore` presents the feeds as the three datasets of the Anchore API. `kedge` configures each
//! feed's driver and transfers generations. Both start a sync through this module.

pub(crate) mod anchore;
pub(crate) mod availability;
pub(crate) mod kedge;

use crate::Context;
use crate::error::AppError;
use crate::identity::{Identity, Need};
use crate::limits::{FEED_LAG_MS_MAX, JOB_POLL_INTERVAL};
use crate::repeat;
use crate::system::generations::has_synced;
use kedge_actors::feeds::FeedGroup;
use kedge_actors::feeds::driver::FeedDriver;
use kedge_actors::feeds::sync::ABSENT;
use kedge_api::anchore::feeds::{FailedDriver, SyncFeedsResponse};
use kedge_artifact::time::Timestamp;
use kedge_model::command::{Command, Response};
use kedge_model::feed::{DriverReport, Generation};
use kedge_model::job::{Job, JobState};
use kedge_model::permission::Permission;
use kedge_state::{driver, feed, job};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// A dataset of the Anchore API.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Dataset {
    Vulnerabilities,
    Kev,
    Epss,
}

impl Dataset {
    /// All datasets, in the order of the feed list.
    const ALL: [Self; 3] = [Self::Vulnerabilities, Self::Kev, Self::Epss];

    /// Returns the feed name. Clients wait for a feed named `vulnerabilities`.
    const fn feed(self) -> &'static str {
        match self {
            Self::Vulnerabilities => "vulnerabilities",
            Self::Kev => "kev",
            Self::Epss => "epss",
        }
    }

    const fn name(self) -> &'static str {
        match self {
            Self::Vulnerabilities => "vulnerability_db",
            Self::Kev => "kev_db",
            Self::Epss => "epss_db",
        }
    }

    fn from_driver(driver: &str) -> Self {
        match driver {
            "kev" => Self::Kev,
            "epss" => Self::Epss,
            _ => Self::Vulnerabilities,
        }
    }
}

/// The records of one scope in a dataset, across all drivers.
#[derive(Default)]
struct Group {
    /// The scope, such as `debian:12`.
    name: String,
    record_count: u64,
    /// The time of the most recent download.
    fetched: Option<Timestamp>,
}

struct DatasetStatus {
    dataset: Dataset,
    /// Sorted by name.
    groups: Vec<Group>,
    /// Whether any driver of the dataset is enabled.
    enabled: bool,
    /// The active generation.
    generation: Option<Generation>,
    /// Whether a sync or an import has finished with data. Before that, the generation is partial.
    has_synced: bool,
    /// The latest successful sync of any driver of the dataset.
    last_success: Option<Timestamp>,
    /// The end of the latest sync, successful or not.
    last_attempt: Option<Timestamp>,
    failures: SyncFailures,
}

/// The enabled drivers whose last sync fetched no data, or no current data.
#[derive(Default)]
struct SyncFailures {
    /// Drivers that failed. They keep their previous data.
    failed: Vec<FailedDriver>,
    /// Drivers for which the mirror has no data.
    absent: Vec<String>,
    /// Drivers whose sources lack recent changes, with the time of their data.
    behind: Vec<(String, Timestamp)>,
}

impl SyncFailures {
    fn collect(
        drivers: &[FeedDriver],
        reports: &[DriverReport],
        is_selected: impl Fn(&str) -> bool,
    ) -> Self {
        let mut failures = Self::default();
        for report in reports.iter().filter(|report| !report.error.is_empty()) {
            let name = report.name.as_str();
            if !is_selected(name)
                || !drivers.iter().any(|driver| driver.name == name && driver.enabled)
            {
                continue;
            }
            match report.error.starts_with(ABSENT) {
                true => failures.absent.push(name.to_owned()),
                false => failures
                    .failed
                    .push(FailedDriver { name: name.to_owned(), reason: report.error.clone() }),
            }
        }
        failures
    }

    fn into_response(self) -> SyncFeedsResponse {
        SyncFeedsResponse {
            message: self.message(),
            kedge_failed: self.failed,
            kedge_absent: self.absent,
        }
    }

    fn message(&self) -> String {
        let Self { failed, absent, behind } = self;
        let mut message = match failed.as_slice() {
            [] if absent.is_empty() && behind.is_empty() => {
                return "feeds are up to date".to_owned();
            }
            [] => "feeds are synced".to_owned(),
            failed => {
                let reasons: Vec<String> = failed
                    .iter()
                    .map(|FailedDriver { name, reason }| format!("{name}: {reason}"))
                    .collect();
                format!("these feeds failed and keep their previous data: {}", reasons.join("; "))
            }
        };
        if !absent.is_empty() {
            message.push_str(&format!("; the mirror has no data for {}", absent.join(", ")));
        }
        for (name, time) in behind {
            message
                .push_str(&format!("; {name} lacks the changes since {time} (see the node's log)"));
        }
        message
    }
}

/// Returns the drivers whose data is older than their successful sync.
fn drivers_behind(reports: &[DriverReport], groups: &[FeedGroup]) -> Vec<(String, Timestamp)> {
    let behind = |report: &DriverReport| {
        let driver_groups = groups.iter().filter(|group| group.driver == report.name);
        let oldest = driver_groups.filter_map(|group| group.fetched).min()?;

        (oldest.plus_ms(FEED_LAG_MS_MAX) < report.last_success?)
            .then(|| (report.name.clone(), oldest))
    };
    reports.iter().filter(|report| report.error.is_empty()).filter_map(behind).collect()
}

fn merge_groups(dataset: Dataset, groups: &[FeedGroup]) -> Vec<Group> {
    let mut merged: BTreeMap<&str, Group> = BTreeMap::new();
    for group in groups.iter().filter(|group| Dataset::from_driver(&group.driver) == dataset) {
        let row = merged.entry(&group.scope).or_default();
        row.name.clone_from(&group.scope);
        row.record_count += group.record_count;
        row.fetched = row.fetched.max(group.fetched);
    }
    merged.into_values().collect()
}

async fn list_datasets(cx: &Context, caller: &Identity) -> Result<Vec<DatasetStatus>, AppError> {
    cx.authorize(caller, &Need::Any)?;
    let state = cx.handle().read(feed::state)?;
    let reports = cx.handle().read(driver::reports)?;
    let groups = cx.system().feeds().groups().await?;
    let drivers = cx.system().feeds().drivers()?;
    let view = |dataset| {
        let is_in_dataset = |name: &str| Dataset::from_driver(name) == dataset;
        let successes = reports.iter().filter(|report| is_in_dataset(&report.name));
        DatasetStatus {
            dataset,
            groups: merge_groups(dataset, &groups),
            enabled: drivers.iter().any(|driver| driver.enabled && is_in_dataset(&driver.name)),
            generation: state.active.clone(),
            has_synced: has_synced(&state, &reports),
            last_success: successes.filter_map(|report| report.last_success).max(),
            last_attempt: state.last_sync,
            failures: SyncFailures::collect(&drivers, &reports, is_in_dataset),
        }
    };
    Ok(Dataset::ALL.into_iter().map(view).collect())
}

/// Syncs `drivers`, or all enabled drivers if the list is empty. Waits up to `feed_sync_wait_s` for
/// the job to finish.
async fn sync_feeds(
    cx: &Context,
    caller: &Identity,
    drivers: Vec<String>,
    force: bool,
) -> Result<SyncFeedsResponse, AppError> {
    cx.allow_system(caller, Permission::UpdateFeeds)?;
    cx.system().feeds().check_names(&drivers)?;
    availability::require_syncing_node(cx).await?;

    cancel_pending_retry(cx, caller).await?;
    let requested = drivers.clone();
    let command = match drivers.is_empty() {
        // Every cluster version supports this command.
        true => Command::SyncFeeds { force },
        false => Command::SyncDrivers { drivers, force },
    };
    // Subscribe before the proposal, so that no event of the job is missed.
    let mut events = cx.handle().events();
    let response = cx.propose(caller.caller(), command).await?;
    let Response::Job(job) = response else { return Err(AppError::unexpected("a job")) };
    let until = Instant::now() + Duration::from_secs(u64::from(cx.options().feed_sync_wait_s));
    loop {
        let found = cx.handle().read(|view| job::get(view, job.id))?;
        let job = found.unwrap_or_else(|| (*job).clone());
        match job.state {
            JobState::Done => {
                let reports = cx.handle().read(driver::reports)?;
                let known = cx.system().feeds().drivers()?;
                let is_selected =
                    |name: &str| requested.is_empty() || requested.iter().any(|it| it == name);

                let mut failures = SyncFailures::collect(&known, &reports, is_selected);
                failures.behind = drivers_behind(&reports, &cx.system().feeds().groups().await?);
                failures.behind.retain(|(name, _)| is_selected(name));
                return Ok(failures.into_response());
            }
            JobState::Parked | JobState::Cancelled => return Err(sync_error(&job)),
            JobState::Ready | JobState::Leased => {}
        }
        let now = Instant::now();
        if now >= until {
            return Ok(SyncFeedsResponse::unfinished(job.id));
        }
        // Events can be lost, so the job is also polled.
        let interval = JOB_POLL_INTERVAL.min(until - now);
        let _ = tokio::time::timeout(interval, events.recv()).await;
    }
}

/// Cancels a failed sync that is waiting for its retry, so that a manual sync starts immediately.
async fn cancel_pending_retry(cx: &Context, caller: &Identity) -> Result<(), AppError> {
    // The waiting job may belong to the first attempt of this request.
    if repeat::is_repeated() {
        return Ok(());
    }
    let open = cx.handle().read(feed::open_sync)?;
    let is_pending_retry = |job: &Job| job.state == JobState::Ready && job.failure.is_some();
    let Some(job) = open.filter(is_pending_retry) else { return Ok(()) };
    // The cancellation has its own request ID. A retry of this request skips the cancellation, and
    // its first command must match the first command of this attempt.
    let cancellation = cx.handle().propose(caller.caller(), Command::CancelJob { job: job.id });
    match cancellation.await.map_err(AppError::from) {
        // A rejection means that the job has ended in the meantime.
        Ok(_) | Err(AppError::Rejected(_)) => Ok(()),
        Err(error) => Err(cx.with_leader(error)),
    }
}

fn sync_error(job: &Job) -> AppError {
    let reason = job.failure.as_ref().map_or("the job was canceled", |failure| &failure.message);
    AppError::refused(502, "feed_sync_failed", format!("feed sync job {} failed: {reason}", job.id))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_that_is_older_than_its_sync_is_not_up_to_date() {
        let synced: Timestamp = "2030-01-01T12:00:00Z".parse().unwrap();
        let message = |fetched| {
            let report = DriverReport {
                name: "nvd".into(),
                last_success: Some(synced),
                ..Default::default()
            };
            let group =
                FeedGroup { driver: "nvd".into(), scope: "cpe".into(), record_count: 1, fetched };
            SyncFailures { behind: drivers_behind(&[report], &[group]), ..Default::default() }
                .message()
        };

        assert_eq!(message(Some(synced)), "feeds are up to date");
        assert!(
            message("2030-01-01T00:00:00Z".parse().ok())
                .contains("nvd lacks the changes since 2030-01-01T00")
        );
    }

    #[test]
    fn groups_are_merged_by_scope() {
        let group = |driver: &str, scope: &str, record_count, fetched| FeedGroup {
            driver: driver.into(),
            scope: scope.into(),
            record_count,
            fetched: Some(Timestamp(fetched)),
        };
        let groups = [
            group("debian", "debian:12", 5, 1),
            group("osv", "debian:12", 3, 2),
            group("osv", "npm", 7, 2),
            group("kev", "kev", 9, 3),
        ];
        let merged = merge_groups(Dataset::Vulnerabilities, &groups);
        let counts: Vec<_> = merged.iter().map(|g| (g.name.as_str(), g.record_count)).collect();
        assert_eq!(counts, [("debian:12", 8), ("npm", 7)]);
        assert_eq!(merged[0].fetched, Some(Timestamp(2)));
        assert_eq!(merge_groups(Dataset::Kev, &groups).len(), 1);
        assert!(merge_groups(Dataset::Epss, &groups).is_empty());
    }
}
