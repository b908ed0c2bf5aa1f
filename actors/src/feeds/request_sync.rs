//! Requests a feed sync when one is due. Only the leader does this, so the cluster gets one
//! request. Any eligible node can then lease the job.

use crate::feeds::driver;
use crate::runtime::fault::Fault;
use crate::runtime::shared::Shared;
use crate::services::Services;
use kedge_cluster::ProposeError;
use kedge_model::command::Command;
use kedge_model::rejection::RejectionCode;
use kedge_state::row::StateError;
use kedge_state::{feed, version};

pub(super) async fn request(services: &Services) -> Result<u64, Fault> {
    measure(&services.shared)?;
    let Some(command) = due(&services.shared)? else { return Ok(0) };
    match services.shared.propose(command).await {
        Ok(_) => {
            tracing::info!("requested scheduled feed sync");
            Ok(1)
        }
        Err(ProposeError::Rejected(rejection))
            if rejection.code == RejectionCode::FeedSyncRunning =>
        {
            Ok(0)
        }
        Err(error) => Err(error.into()),
    }
}

/// Sets the feed metrics from the state. A sync sets them only on the node that runs it. Without
/// this function, there would be no metrics for data that was imported, or that was fetched before
/// the last start.
fn measure(shared: &Shared) -> Result<(), Fault> {
    for report in shared.handle.read(kedge_state::driver::reports)? {
        if let Some(at) = report.last_success {
            shared.metrics.feed(&report.name, at.0 / 1_000, report.record_count);
        }
    }
    Ok(())
}

/// Returns the command for the sync that is due, if any.
fn due(shared: &Shared) -> Result<Option<Command>, Fault> {
    if shared.handle.read(feed::open_sync)?.is_some() {
        return Ok(None);
    }
    let drivers = Command::SyncDrivers { drivers: Vec::new(), force: false };
    if shared.handle.read(version::level)? < drivers.level() {
        return Ok(is_due(shared)?.then_some(Command::SyncFeeds { force: false }));
    }
    let (set, reports) = shared.handle.read(|view| {
        Ok::<_, StateError>((
            kedge_state::driver::drivers(view)?,
            kedge_state::driver::reports(view)?,
        ))
    })?;
    let cluster = shared.handle.identity().cluster.to_string();
    let ways = driver::driver_configs(&shared.options.feeds, &set);
    let drivers = driver::due(&ways, &reports, &cluster, shared.now());
    // An empty list would mean all drivers.
    let is_due = !drivers.is_empty();
    Ok(is_due.then_some(Command::SyncDrivers { drivers, force: false }))
}

/// Before cluster version 3, all drivers are fetched together.
fn is_due(shared: &Shared) -> Result<bool, Fault> {
    let hours = i64::from(shared.options.feeds.interval_hours);
    let last = shared.handle.read(feed::state)?.last_sync;
    // A sync recorded in the future was recorded by a wrong clock.
    let due = |age: i64| age < 0 || age >= hours * 3_600_000;
    Ok(hours > 0 && last.is_none_or(|last| due(shared.now().0 - last.0)))
}
