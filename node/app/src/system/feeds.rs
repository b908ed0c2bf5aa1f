//! Vulnerability feeds: their drivers, how each works and fared, and bringing them up to date.

pub(crate) mod anchore;
pub(crate) mod kedge;

use crate::Context;
use crate::error::AppError;
use crate::identity::{Identity, Need};
use crate::limits::JOB_LOOK_INTERVAL;
use crate::repeat;
use crate::system::generations::has_synced;
use kedge_actors::feeds::FeedGroup;
use kedge_actors::feeds::driver::FeedDriver;
use kedge_actors::feeds::sync::ABSENT;
use kedge_artifact::time::Timestamp;
use kedge_model::command::{Command, PutDriver, Response};
use kedge_model::feed::{DriverReport, Generation};
use kedge_model::job::{Job, JobState};
use kedge_model::permission::Permission;
use kedge_state::{driver, feed, job};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

pub(crate) use kedge_actors::feeds::driver::DriverUpdate;

/// A dataset of the contract.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Dataset {
    /// Advisories.
    Vulnerabilities,
    /// Known exploited vulnerabilities.
    Kev,
    /// Exploit prediction.
    Epss,
}

impl Dataset {
    /// All datasets, in the order they are listed.
    pub(crate) const ALL: [Self; 3] = [Self::Vulnerabilities, Self::Kev, Self::Epss];

    /// The feed's name; clients wait for the feed `vulnerabilities`.
    pub(crate) const fn feed(self) -> &'static str {
        match self {
            Self::Vulnerabilities => "vulnerabilities",
            Self::Kev => "kev",
            Self::Epss => "epss",
        }
    }

    /// The dataset's name.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Vulnerabilities => "vulnerability_db",
            Self::Kev => "kev_db",
            Self::Epss => "epss_db",
        }
    }

    fn of_driver(driver: &str) -> Self {
        match driver {
            "kev" => Self::Kev,
            "epss" => Self::Epss,
            _ => Self::Vulnerabilities,
        }
    }
}

/// A part of a dataset: one scope.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Group {
    /// For instance `debian:12`.
    pub name: String,
    /// Records of all drivers.
    pub record_count: u64,
    /// When the newest of the data was fetched.
    pub fetched: Option<Timestamp>,
}

/// A dataset with its groups.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct FeedView {
    /// Which.
    pub dataset: Dataset,
    /// Its groups, by name.
    pub groups: Vec<Group>,
    /// Whether any driver of it is on.
    pub enabled: bool,
    /// The generation it comes from.
    pub generation: Option<Generation>,
    /// Whether a sync or an import has finished with data. Before that, the generation is partial.
    pub has_synced: bool,
    /// When a sync last ended well for it.
    pub last_success: Option<Timestamp>,
    /// When a sync last ended, whatever its outcome.
    pub last_attempt: Option<Timestamp>,
    /// Drivers whose last attempt brought nothing.
    pub missing: Missing,
}

/// A driver, how it works and how it fared.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct DriverView {
    /// The driver.
    pub driver: FeedDriver,
    /// How it fared; empty before the first attempt.
    pub report: DriverReport,
    /// Since its last success.
    pub age_ms: Option<i64>,
    /// Scopes it covers, sorted.
    pub scopes: Vec<String>,
}

/// Drivers that are on and whose last attempt brought nothing.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Missing {
    /// Those that failed, and why; their data is as before.
    pub failed: Vec<(String, String)>,
    /// Those of which the mirror has nothing.
    pub absent: Vec<String>,
}

impl Missing {
    fn of(
        drivers: &[FeedDriver],
        reports: &[DriverReport],
        is_meant: impl Fn(&str) -> bool,
    ) -> Self {
        let mut missing = Self::default();
        for report in reports.iter().filter(|report| !report.error.is_empty()) {
            let name = report.name.as_str();
            if !is_meant(name)
                || !drivers.iter().any(|driver| driver.name == name && driver.enabled)
            {
                continue;
            }
            match report.error.starts_with(ABSENT) {
                true => missing.absent.push(name.to_owned()),
                false => missing.failed.push((name.to_owned(), report.error.clone())),
            }
        }
        missing
    }
}

/// How a sync that somebody waited for stands.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum SyncOutcome {
    /// What could be fetched is in use.
    Done(Missing),
    /// It still runs.
    Running(Box<Job>),
}

fn groups_of(dataset: Dataset, groups: &[FeedGroup]) -> Vec<Group> {
    let mut merged: BTreeMap<&str, Group> = BTreeMap::new();
    for group in groups.iter().filter(|group| Dataset::of_driver(&group.driver) == dataset) {
        let row = merged.entry(&group.scope).or_default();
        row.name.clone_from(&group.scope);
        row.record_count += group.record_count;
        row.fetched = row.fetched.max(group.fetched);
    }
    merged.into_values().collect()
}

/// The datasets with their groups.
///
/// # Errors
/// 403 when the account is not enabled.
pub(crate) async fn list_feeds(cx: &Context, caller: &Identity) -> Result<Vec<FeedView>, AppError> {
    cx.authorize(caller, &Need::Any)?;
    let state = cx.handle().read(feed::state)?;
    let reports = cx.handle().read(driver::reports)?;
    let groups = cx.system().feeds().groups().await?;
    let drivers = cx.system().feeds().drivers()?;
    let view = |dataset| {
        let mine = |name: &str| Dataset::of_driver(name) == dataset;
        let successes = reports.iter().filter(|report| mine(&report.name));
        FeedView {
            dataset,
            groups: groups_of(dataset, &groups),
            enabled: drivers.iter().any(|driver| driver.enabled && mine(&driver.name)),
            generation: state.active.clone(),
            has_synced: has_synced(&state, &reports),
            last_success: successes.filter_map(|report| report.last_success).max(),
            last_attempt: state.last_sync,
            missing: Missing::of(&drivers, &reports, mine),
        }
    };
    Ok(Dataset::ALL.into_iter().map(view).collect())
}

/// One dataset.
///
/// # Errors
/// 400 when there is no data for it: the contract declares no 404 here; 403.
pub(crate) async fn get_feed(
    cx: &Context,
    caller: &Identity,
    name: &str,
) -> Result<FeedView, AppError> {
    cx.allow(caller, Permission::ListFeeds)?;
    let feeds = list_feeds(cx, caller).await?;
    let found = feeds.into_iter().find(|feed| feed.dataset.name() == name);
    let found = found.filter(|feed| feed.generation.is_some());
    found.ok_or_else(|| AppError::invalid(format!("no data for '{name}'; sync the feeds first")))
}

/// The drivers and how each fared.
///
/// # Errors
/// 403 when the account is not enabled.
pub(crate) async fn list_feed_drivers(
    cx: &Context,
    caller: &Identity,
) -> Result<Vec<DriverView>, AppError> {
    cx.authorize(caller, &Need::Any)?;
    let reports = cx.handle().read(driver::reports)?;
    let groups = cx.system().feeds().groups().await?;
    let now = cx.system().now();
    let view = |driver: FeedDriver| {
        let mine = groups.iter().filter(|group| group.driver == driver.name);
        let mut scopes: Vec<String> = mine.map(|group| group.scope.clone()).collect();
        scopes.sort();
        scopes.dedup();
        let report = reports.iter().find(|report| report.name == driver.name);
        let report = report.cloned().unwrap_or_default();
        let age_ms = report.last_success.map(|at| (now.0 - at.0).max(0));
        DriverView { driver, report, age_ms, scopes }
    };
    Ok(cx.system().feeds().drivers()?.into_iter().map(view).collect())
}

/// One driver.
///
/// # Errors
/// 403 when the account is not enabled, 404.
pub(crate) async fn get_feed_driver(
    cx: &Context,
    caller: &Identity,
    name: &str,
) -> Result<DriverView, AppError> {
    cx.system().feeds().check_names(&[name.to_owned()])?;
    let drivers = list_feed_drivers(cx, caller).await?;
    let found = drivers.into_iter().find(|view| view.driver.name == name);
    found.ok_or_else(|| AppError::unexpected("a driver"))
}

/// Sets how a driver works from now on, on all nodes.
///
/// # Errors
/// 400 for a malformed setting, 403, 404, 409 when somebody else changed it since.
pub(crate) async fn put_feed_driver(
    cx: &Context,
    caller: &Identity,
    name: &str,
    wanted: DriverUpdate,
) -> Result<DriverView, AppError> {
    cx.allow_system(caller, Permission::UpdateFeeds)?;
    let command = cx.system().feeds().driver_command(name, wanted)?;
    cx.propose(caller.caller(), Command::PutDriver(Box::new(command))).await?;
    get_feed_driver(cx, caller, name).await
}

/// Switches all drivers of a feed on or off.
///
/// # Errors
/// 400 for an unknown feed, 403.
pub(crate) async fn toggle_feed(
    cx: &Context,
    caller: &Identity,
    feed: &str,
    enabled: bool,
) -> Result<FeedView, AppError> {
    cx.allow_system(caller, Permission::UpdateFeeds)?;
    let dataset = Dataset::ALL.into_iter().find(|set| [set.feed(), set.name()].contains(&feed));
    // The contract declares no 404 here.
    let known = Dataset::ALL.map(Dataset::feed).join(", ");
    let missing = || AppError::invalid(format!("unknown feed '{feed}'; expected one of {known}"));
    let dataset = dataset.ok_or_else(missing)?;
    for driver in cx.system().feeds().drivers()? {
        if Dataset::of_driver(&driver.name) != dataset || driver.enabled == enabled {
            continue;
        }
        let known = cx.handle().read(|view| driver::driver(view, &driver.name))?;
        let mut settings = known.map(|known| known.settings).unwrap_or_default();
        settings.enabled = Some(enabled);
        let (name, expect) = (driver.name, Some(driver.version));
        let command = PutDriver { name, settings, expect };
        cx.propose(caller.caller(), Command::PutDriver(Box::new(command))).await?;
    }
    let feeds = list_feeds(cx, caller).await?;
    let found = feeds.into_iter().find(|view| view.dataset == dataset);
    found.ok_or_else(|| AppError::unexpected("a feed"))
}

/// Brings the data of some drivers up to date, of all that are on when none is named, and waits
/// for the end, up to a bound.
///
/// # Errors
/// 403, 404 for an unknown driver, 409 when a sync runs already, 502 when it failed.
pub(crate) async fn sync_feeds(
    cx: &Context,
    caller: &Identity,
    drivers: Vec<String>,
    force: bool,
) -> Result<SyncOutcome, AppError> {
    cx.allow_system(caller, Permission::UpdateFeeds)?;
    cx.system().feeds().check_names(&drivers)?;
    withdraw_waiting_sync(cx, caller).await?;
    let asked = drivers.clone();
    let command = match drivers.is_empty() {
        // Known to every version of the cluster.
        true => Command::SyncFeeds { force },
        false => Command::SyncDrivers { drivers, force },
    };
    // Before the proposal, so that no event of the job is missed.
    let mut events = cx.handle().events();
    let answer = cx.propose(caller.caller(), command).await?;
    let Response::Job(job) = answer else { return Err(AppError::unexpected("a job")) };
    let patience = Duration::from_secs(u64::from(cx.options().feed_sync_wait_s));
    let until = Instant::now() + patience;
    loop {
        let found = cx.handle().read(|view| job::get(view, job.id))?;
        let job = found.unwrap_or_else(|| (*job).clone());
        match job.state {
            JobState::Done => {
                let reports = cx.handle().read(driver::reports)?;
                let known = cx.system().feeds().drivers()?;
                let is_meant = |name: &str| asked.is_empty() || asked.iter().any(|it| it == name);
                return Ok(SyncOutcome::Done(Missing::of(&known, &reports, is_meant)));
            }
            JobState::Parked | JobState::Cancelled => return Err(sync_failed(&job)),
            JobState::Ready | JobState::Leased => {}
        }
        let now = Instant::now();
        if now >= until {
            return Ok(SyncOutcome::Running(Box::new(job)));
        }
        // Events are hints: a look from time to time finds what one missed.
        let look = JOB_LOOK_INTERVAL.min(until - now);
        let _ = tokio::time::timeout(look, events.recv()).await;
    }
}

/// A sync that failed waits before it is tried again; somebody who asks for one now should not
/// have to wait with it.
async fn withdraw_waiting_sync(cx: &Context, caller: &Identity) -> Result<(), AppError> {
    // The one that waits may be what this very request asked for the first time.
    if repeat::is_repeated() {
        return Ok(());
    }
    let open = cx.handle().read(feed::open_sync)?;
    let waits = |job: &Job| job.state == JobState::Ready && job.failure.is_some();
    let Some(job) = open.filter(waits) else { return Ok(()) };
    // Under an id of its own: a repetition of this request withdraws nothing, and its first
    // command must be the same as now.
    let withdrawn = cx.handle().propose(caller.caller(), Command::CancelJob { job: job.id });
    match withdrawn.await.map_err(AppError::from) {
        // Refused when it has ended since, which is as good.
        Ok(_) | Err(AppError::Rejected(_)) => Ok(()),
        Err(error) => Err(cx.with_leader(error)),
    }
}

fn sync_failed(job: &Job) -> AppError {
    let reason = job.failure.as_ref().map_or("the job was canceled", |failure| &failure.message);
    AppError::refused(502, "feed_sync_failed", format!("feed sync job {} failed: {reason}", job.id))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_of_one_scope_are_one_group() {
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
        let merged = groups_of(Dataset::Vulnerabilities, &groups);
        let short: Vec<_> = merged.iter().map(|g| (g.name.as_str(), g.record_count)).collect();
        assert_eq!(short, [("debian:12", 8), ("npm", 7)]);
        assert_eq!(merged[0].fetched, Some(Timestamp(2)));
        assert_eq!(groups_of(Dataset::Kev, &groups).len(), 1);
        assert!(groups_of(Dataset::Epss, &groups).is_empty());
    }
}
