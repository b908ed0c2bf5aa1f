//! The node and the cluster as a whole: status, services, readiness, counts, the policy language.

pub(crate) mod anchore;

use crate::Context;
use crate::error::AppError;
use crate::identity::{Identity, Need};
use crate::limits::{READY_LAG_ENTRIES, STATISTICS_REUSED, STATISTICS_REUSED_TIMES};
use crate::system::probes;
use kedge_actors::feeds::sync::ABSENT;
use kedge_artifact::time::Timestamp;
use kedge_model::cluster::NodeState;
use kedge_model::feed::DriverReport;
use kedge_model::image::AnalysisState;
use kedge_model::job::{JobKind, JobState};
use kedge_model::permission::Permission;
use kedge_model::tokens::NodeId;
use kedge_state::{driver, feed, image, job};
use serde_json::Value;
use std::sync::Arc;
use tokio::time::Instant;

/// Where a node stands in the consensus.
pub type ConsensusMetrics = kedge_cluster::Metrics;
pub use kedge_cluster::blobs::BlobStatus;
pub use kedge_cluster::status::{ClusterStatus, LaneNumbers};

/// How one node stands.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct NodeStatus {
    /// Which.
    pub node: NodeId,
    /// Where clients reach it.
    pub base_url: String,
    /// Whether it takes requests that change something.
    pub available: bool,
    /// Whether it works on something.
    pub busy: bool,
    /// What is wrong; empty when nothing is.
    pub message: String,
}

/// One condition of being ready.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Check {
    /// Its name.
    pub name: &'static str,
    /// Whether it is met.
    pub ok: bool,
    /// More about it.
    pub text: String,
}

/// Counts over the whole state. At most a few seconds old.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Statistics {
    /// Jobs by kind and state.
    pub jobs: Vec<(JobKind, JobState, u64)>,
    /// Images by state.
    pub images: Vec<(AnalysisState, u64)>,
    /// Feeds with the time of their last success and their consecutive failures. A disabled feed has
    /// neither.
    pub feeds: Vec<(String, Option<Timestamp>, u32)>,
    /// Bytes of all blobs.
    pub blob_bytes: u64,
}

/// The policy language, as the contract describes it.
pub(crate) fn policy_spec() -> Value {
    kedge_policy::spec::spec(false)
}

/// Where the node stands in the cluster.
#[must_use]
pub fn consensus(cx: &Context) -> ConsensusMetrics {
    cx.handle().metrics()
}

/// The cluster as this node sees it, for the metrics.
#[must_use]
pub fn cluster_view(cx: &Context) -> ClusterStatus {
    cx.handle().cluster_status()
}

/// What each lane to the peers carried.
#[must_use]
pub fn lanes(cx: &Context) -> Vec<(&'static str, LaneNumbers)> {
    cx.handle().lanes()
}

/// How the blobs of this node are.
#[must_use]
pub fn blob_status(cx: &Context) -> BlobStatus {
    cx.handle().peer_blobs().status()
}

/// The conditions of being ready, each with its outcome.
pub(crate) fn readiness(cx: &Context) -> Vec<Check> {
    let metrics = consensus(cx);
    let state = cx.handle().read(feed::state);
    let store = match &state {
        Ok(_) => String::new(),
        Err(_) => "failed to read the state".to_owned(),
    };
    let quorum = cx.handle().quorum();
    let leader = quorum.leader.map_or_else(|| "none".to_owned(), |leader| leader.to_string());
    let answer =
        format!("{} of {} voters are reachable", quorum.reachable_count, quorum.voters_count);
    let claim = cx.handle().other_cluster();
    let hung = if metrics.is_disk_hung { "disk I/O is hanging" } else { "" };
    let draining = probes::is_draining(cx);
    let committed = metrics.committed_index.unwrap_or(0);
    let lag = committed.saturating_sub(metrics.applied_index.unwrap_or(0));
    let check = |name, ok, text| Check { name, ok, text };
    vec![
        check("store", state.is_ok(), store),
        check("leader", quorum.is_led, leader),
        check("quorum", quorum.is_there(), answer),
        check("cluster", claim.is_none(), claim.unwrap_or_default()),
        check("applied", lag <= READY_LAG_ENTRIES, format!("{lag} entries behind")),
        check("log_disk", !metrics.is_disk_hung, hung.to_owned()),
        check("draining", !draining, draining.to_string()),
    ]
}

/// The conditions under which changes succeed here, too.
pub(crate) fn write_readiness(cx: &Context) -> Vec<Check> {
    let mut checks = readiness(cx);
    let disk = |name, is_low: bool| {
        let text = if is_low { "nearly full; reads and deletions still work" } else { "" };
        Check { name, ok: !is_low, text: text.to_owned() }
    };
    checks.push(disk("disk", consensus(cx).is_disk_low));
    checks.push(disk("leader_disk", cx.handle().quorum().is_leader_disk_low));
    checks
}

/// [`Context::readiness`], for somebody who decides by it whether to send requests here.
pub(crate) fn probe(cx: &Context) -> Vec<Check> {
    probed(cx, readiness(cx))
}

/// The same with [`Context::write_readiness`].
pub(crate) fn write_probe(cx: &Context) -> Vec<Check> {
    probed(cx, write_readiness(cx))
}

fn probed(cx: &Context, checks: Vec<Check>) -> Vec<Check> {
    cx.monitoring.probes.answered(checks.iter().all(|check| check.ok));
    checks
}

/// How this node stands.
pub(crate) fn node_status(cx: &Context) -> NodeStatus {
    let mut said: Vec<&str> =
        write_readiness(cx).into_iter().filter(|check| !check.ok).map(|check| check.name).collect();
    let available = said.is_empty();
    said.extend(Some(cx.options().notice.as_str()).filter(|notice| !notice.is_empty()));
    NodeStatus {
        node: cx.system().node(),
        base_url: cx.options().base_url.clone(),
        available,
        busy: consensus(cx).proposals_in_flight_count > 0,
        message: said.join(", "),
    }
}

/// How all nodes stand, for who may know.
///
/// # Errors
/// 403 when the account is not enabled.
pub(crate) fn statuses(cx: &Context, caller: &Identity) -> Result<Vec<NodeStatus>, AppError> {
    cx.authorize(caller, &Need::Any)?;
    Ok(node_statuses(cx))
}

/// How this node stands, for who may know.
///
/// # Errors
/// 403 when the account is not enabled.
pub(crate) fn status(cx: &Context, caller: &Identity) -> Result<NodeStatus, AppError> {
    cx.authorize(caller, &Need::Any)?;
    Ok(node_status(cx))
}

/// The nodes, for the list of services.
///
/// # Errors
/// 403 without the permission.
pub(crate) fn nodes(
    cx: &Context,
    caller: &Identity,
    permission: Permission,
) -> Result<Vec<NodeStatus>, AppError> {
    cx.allow(caller, permission)?;
    Ok(node_statuses(cx))
}

fn node_statuses(cx: &Context) -> Vec<NodeStatus> {
    let own = cx.system().node();
    let cluster = cx.handle().cluster_status();
    let of = |node: kedge_cluster::status::NodeStatus| {
        if node.id == own {
            return node_status(cx);
        }
        let mut wrong = node.problems;
        if !node.reachable {
            wrong.insert(0, "not reachable".to_owned());
        }
        if node.state == NodeState::Draining {
            wrong.push("draining".to_owned());
        }
        NodeStatus {
            node: node.id,
            base_url: node.api_url,
            available: node.reachable && node.state == NodeState::Active,
            busy: node.jobs_count > 0,
            message: wrong.join(", "),
        }
    };
    cluster.nodes.into_iter().map(of).collect()
}

/// Forgets a service of a node that is gone.
///
/// # Errors
/// 403, 404 for an unknown one, 409 for a living one.
pub(crate) fn delete_service(
    cx: &Context,
    caller: &Identity,
    known_services: &[&str],
    service: &str,
    host: &str,
) -> Result<(), AppError> {
    cx.allow_system(caller, Permission::DeleteService)?;
    let known = node_statuses(cx).iter().any(|node| node.node.to_string() == host);
    if !known_services.contains(&service) || !known {
        return Err(AppError::not_found("service_not_found", "service not found"));
    }
    // The contract fixes this text. A node goes with all its services, when it is removed.
    Err(AppError::refused(409, "service_active", "cannot delete an active service"))
}

/// The policy language.
///
/// # Errors
/// 403 when the account is not enabled.
pub(crate) fn describe_policy(cx: &Context, caller: &Identity) -> Result<Value, AppError> {
    cx.authorize(caller, &Need::Any)?;
    Ok(policy_spec())
}

/// Counts for the metrics. They walk the state, so they are made at most every few seconds, by
/// one caller; others wait for it.
///
/// # Errors
/// When the state cannot be read.
pub async fn statistics(cx: &Context) -> Result<Arc<Statistics>, AppError> {
    let mut counted = Arc::clone(&cx.monitoring.counted).lock_owned().await;
    if let Some((at, known)) = &*counted
        && at.elapsed() < STATISTICS_REUSED
    {
        return Ok(Arc::clone(known));
    }
    let cx = cx.clone();
    // The lock goes with the work: a scraper that hangs up must not let another walk begin.
    crate::blocking(move || {
        let began = Instant::now();
        let statistics = Arc::new(count(&cx)?);
        // They count as new for longer when there is much to count.
        let from = Instant::now() + began.elapsed() * STATISTICS_REUSED_TIMES;
        *counted = Some((from, Arc::clone(&statistics)));
        Ok(statistics)
    })
    .await?
}

fn count(cx: &Context) -> Result<Statistics, AppError> {
    let jobs = cx.handle().read(job::list)?;
    let mut counts = Vec::new();
    for kind in JobKind::ALL {
        for state in JobState::ALL {
            let fits = jobs.iter().filter(|job| job.task.kind() == kind && job.state == state);
            counts.push((kind, state, fits.count() as u64));
        }
    }
    let feeds = cx.handle().read(driver::reports)?;
    let drivers = cx.system().feeds().drivers()?;
    let health = |row: DriverReport| {
        let is_enabled = drivers.iter().any(|it| it.name == row.name && it.enabled);
        // A mirror may leave feeds out on purpose.
        let is_expected = is_enabled && !row.error.starts_with(ABSENT);
        let failure_count = if is_expected { row.failure_count } else { 0 };
        (row.name, row.last_success.filter(|_| is_enabled), failure_count)
    };
    Ok(Statistics {
        jobs: counts,
        images: cx.handle().read(image::counts)?,
        feeds: feeds.into_iter().map(health).collect(),
        blob_bytes: cx.handle().blobs().total_bytes(),
    })
}
