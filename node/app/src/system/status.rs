//! Health, readiness, version and service endpoints, and the statistics for the metrics.

use crate::Context;
use crate::error::AppError;
use crate::handler::{Handlers, JSON, Request, Response, convert};
use crate::identity::{Identity, Need};
use crate::limits::{READY_LAG_ENTRIES, STATISTICS_CACHE_TTL, STATISTICS_CACHE_TTL_FACTOR};
use crate::system::{probes, support};
use kedge_actors::feeds::sync::ABSENT;
use kedge_api::anchore::system::{
    API_VERSION, ApiRelease, CONTRACT_RELEASE, DbRelease, DeleteService, DescribeErrorCodes,
    DescribePolicy, GateSpec, GetOpenapi, GetServiceDetail, GetServicesByName,
    GetServicesByNameAndHost, GetStatus, GetSwagger, HealthCheck, HealthCheckRoot, HealthReady,
    ListServices, Livez, Metrics, Operations, Ping, PingRoot, Readyz, ReadyzWrite, SERVICE_NAMES,
    Service, ServiceRelease, ServiceVersion, StatusResponse, SystemStatusResponse, VersionCheck,
    VersionCheckRoot,
};
use kedge_api::error::{AnchoreErrorCode, error_codes};
use kedge_api::openapi::OPENAPI_JSON;
use kedge_artifact::time::Timestamp;
use kedge_model::cluster::NodeState;
use kedge_model::feed::DriverReport;
use kedge_model::image::AnalysisState;
use kedge_model::job::{JobKind, JobState};
use kedge_model::permission::Permission;
use kedge_model::tokens::NodeId;
use kedge_state::{driver, feed, image, job};
use serde_json::json;
use std::sync::Arc;
use tokio::time::Instant;

/// A node's Raft metrics.
pub type ConsensusMetrics = kedge_cluster::Metrics;
pub use kedge_cluster::blobs::BlobStatus;
pub use kedge_cluster::status::{ClusterStatus, LaneNumbers};

const LEADER_CHECK: &str = "leader";
const QUORUM_CHECK: &str = "quorum";

/// The database schema version. The API contract requires digits.
const DB_VERSION: &str = "5210";

/// The API prefix that `GET /` and `GET /v2` return.
const PREFIX: &str = "v2";

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add_http(ping_root)
        .add_http(ping)
        .add_http(health_check_root)
        .add_http(health_ready)
        .add_http(health_check)
        .add_http(version_check_root)
        .add_http(version_check)
        .add_http(get_swagger)
        .add_http(get_openapi)
        .add_http(livez)
        .add_http(readyz)
        .add_http(readyz_write)
        .add_http(metrics)
        .add(get_status)
        .add(get_service_detail)
        .add(describe_error_codes)
        .add(describe_policy)
        .add(list_services)
        .add(get_services_by_name)
        .add(get_services_by_name_and_host)
        .add(delete_service)
}

#[derive(Clone)]
struct NodeStatus {
    node: NodeId,
    base_url: String,
    /// Whether the node accepts writes.
    available: bool,
    busy: bool,
    /// The node's problems. Empty if there are none.
    message: String,
}

/// A readiness check and its result.
pub(crate) struct Check {
    pub name: &'static str,
    pub ok: bool,
    pub text: String,
}

/// Counts over the whole state, which are cached briefly.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Statistics {
    pub jobs: Vec<(JobKind, JobState, u64)>,
    pub images: Vec<(AnalysisState, u64)>,
    /// The name, last success and consecutive failure count of each feed. A disabled feed has no
    /// last success and no failures.
    pub feeds: Vec<(String, Option<Timestamp>, u32)>,
    pub blob_bytes: u64,
}

#[must_use]
pub fn consensus(cx: &Context) -> ConsensusMetrics {
    cx.handle().metrics()
}

/// Returns true if this node or its leader rejects writes for lack of disk space.
pub(crate) fn is_disk_low(cx: &Context) -> bool {
    consensus(cx).is_disk_low || cx.handle().quorum().is_leader_disk_low
}

/// Returns a warning for lists of stored results, while these cannot follow changes.
pub(crate) fn stale_results_warning(cx: &Context) -> Option<String> {
    let text = "Verdicts and findings in this list may be out of date: the disk is nearly full, so \
                new results are not stored. Gates are not affected. Run 'kedgectl doctor'.";
    is_disk_low(cx).then(|| text.to_owned())
}

/// Returns this node's view of the cluster.
#[must_use]
pub fn cluster_view(cx: &Context) -> ClusterStatus {
    cx.handle().cluster_status()
}

/// Returns the traffic counters of each lane to the peers.
#[must_use]
pub fn lanes(cx: &Context) -> Vec<(&'static str, LaneNumbers)> {
    cx.handle().lanes()
}

#[must_use]
pub fn blob_status(cx: &Context) -> BlobStatus {
    cx.handle().peer_blobs().status()
}

fn readiness(cx: &Context) -> Vec<Check> {
    let metrics = consensus(cx);
    let state = cx.handle().read(feed::state);
    let store = match &state {
        Ok(_) => String::new(),
        Err(_) => "failed to read the state".to_owned(),
    };
    let quorum = cx.handle().quorum();
    let leader = quorum.leader.map_or_else(|| "none".to_owned(), |leader| leader.to_string());
    let voters =
        format!("{} of {} voters are reachable", quorum.reachable_count, quorum.voters_count);
    let other_cluster = cx.handle().other_cluster();
    let hung = if metrics.is_disk_hung { "disk I/O is hanging" } else { "" };
    let draining = probes::is_draining(cx);
    let committed = metrics.committed_index.unwrap_or(0);
    let lag = committed.saturating_sub(metrics.applied_index.unwrap_or(0));
    let check = |name, ok, text| Check { name, ok, text };
    vec![
        check("store", state.is_ok(), store),
        check(LEADER_CHECK, quorum.is_led, leader),
        check(QUORUM_CHECK, quorum.is_there(), voters),
        check("cluster", other_cluster.is_none(), other_cluster.unwrap_or_default()),
        check("applied", lag <= READY_LAG_ENTRIES, format!("{lag} entries behind")),
        check("log_disk", !metrics.is_disk_hung, hung.to_owned()),
        check("draining", !draining, draining.to_string()),
    ]
}

/// Returns the readiness checks and the additional checks that writes require.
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

fn node_status(cx: &Context) -> NodeStatus {
    let mut messages: Vec<&str> =
        write_readiness(cx).into_iter().filter(|check| !check.ok).map(|check| check.name).collect();
    let available = messages.is_empty();
    messages.extend(Some(cx.options().notice.as_str()).filter(|notice| !notice.is_empty()));
    NodeStatus {
        node: cx.system().node(),
        base_url: cx.options().base_url.clone(),
        available,
        busy: consensus(cx).proposals_in_flight_count > 0,
        message: messages.join(", "),
    }
}

fn node_statuses(cx: &Context) -> Vec<NodeStatus> {
    let local_id = cx.system().node();
    let cluster = cx.handle().cluster_status();
    let to_status = |node: kedge_cluster::status::NodeStatus| {
        if node.id == local_id {
            return node_status(cx);
        }
        let mut problems = node.problems;
        if !node.reachable {
            problems.insert(0, "not reachable".to_owned());
        }
        if node.state == NodeState::Draining {
            problems.push("draining".to_owned());
        }
        NodeStatus {
            node: node.id,
            base_url: node.api_url,
            available: node.reachable && node.state == NodeState::Active,
            busy: node.jobs_count > 0,
            message: problems.join(", "),
        }
    };
    cluster.nodes.into_iter().map(to_status).collect()
}

/// Returns the statistics for the metrics. Computing them scans the state, so the result is cached
/// and concurrent callers wait for a single scan.
///
/// # Errors
/// Fails if the state cannot be read.
pub async fn statistics(cx: &Context) -> Result<Arc<Statistics>, AppError> {
    let mut cache = Arc::clone(&cx.monitoring.statistics).lock_owned().await;
    if let Some((at, known)) = &*cache
        && at.elapsed() < STATISTICS_CACHE_TTL
    {
        return Ok(Arc::clone(known));
    }
    let cx = cx.clone();
    // The task holds the lock, so a scraper that disconnects cannot cause a concurrent scan.
    crate::blocking(move || {
        let start = Instant::now();
        let statistics = Arc::new(count(&cx)?);
        // A slow scan is cached for longer.
        let from = Instant::now() + start.elapsed() * STATISTICS_CACHE_TTL_FACTOR;
        *cache = Some((from, Arc::clone(&statistics)));
        Ok(statistics)
    })
    .await?
}

fn count(cx: &Context) -> Result<Statistics, AppError> {
    let jobs = cx.handle().read(job::list)?;
    let mut counts = Vec::new();
    for kind in JobKind::ALL {
        for state in JobState::ALL {
            let matching = jobs.iter().filter(|job| job.task.kind() == kind && job.state == state);
            counts.push((kind, state, matching.count() as u64));
        }
    }
    let feeds = cx.handle().read(driver::reports)?;
    let drivers = cx.system().feeds().drivers()?;
    let health = |row: DriverReport| {
        let is_enabled = drivers.iter().any(|it| it.name == row.name && it.enabled);
        // A mirror may omit feeds on purpose.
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

async fn ping_root(_: &Context, _: Request, _: PingRoot) -> Result<String, AppError> {
    Ok(PREFIX.to_owned())
}

async fn ping(_: &Context, _: Request, _: Ping) -> Result<String, AppError> {
    Ok(PREFIX.to_owned())
}

async fn health_check_root(_: &Context, _: Request, _: HealthCheckRoot) -> Result<(), AppError> {
    Ok(())
}

async fn health_check(_: &Context, _: Request, _: HealthCheck) -> Result<(), AppError> {
    Ok(())
}

fn version() -> ServiceVersion {
    ServiceVersion {
        service: ServiceRelease { version: CONTRACT_RELEASE.to_owned() },
        api: ApiRelease { version: API_VERSION.to_owned() },
        db: DbRelease { schema_version: DB_VERSION.to_owned() },
    }
}

async fn version_check_root(
    _: &Context,
    _: Request,
    _: VersionCheckRoot,
) -> Result<ServiceVersion, AppError> {
    Ok(version())
}

async fn version_check(
    _: &Context,
    _: Request,
    _: VersionCheck,
) -> Result<ServiceVersion, AppError> {
    Ok(version())
}

fn openapi() -> Response {
    Response::bytes(JSON, OPENAPI_JSON)
}

async fn get_swagger(_: &Context, _: Request, _: GetSwagger) -> Result<Response, AppError> {
    Ok(openapi())
}

async fn get_openapi(_: &Context, _: Request, _: GetOpenapi) -> Result<Response, AppError> {
    Ok(openapi())
}

async fn livez(_: &Context, _: Request, _: Livez) -> Result<Response, AppError> {
    Ok(Response::text("ok"))
}

async fn health_ready(
    cx: &Context,
    request: Request,
    _: HealthReady,
) -> Result<Response, AppError> {
    Ok(probe(cx, &readiness(cx), request.uri.query()))
}

async fn readyz(cx: &Context, request: Request, _: Readyz) -> Result<Response, AppError> {
    let query = request.uri.query();
    let allows_stale = query.is_some_and(|query| query.split('&').any(|pair| pair == "stale=ok"));

    let mut checks = readiness(cx);
    if allows_stale && cx.monitoring.probes.may_serve_stale_reads() {
        checks.retain(|check| check.ok || ![LEADER_CHECK, QUORUM_CHECK].contains(&check.name));
    }
    Ok(probe(cx, &checks, query))
}

async fn readyz_write(
    cx: &Context,
    request: Request,
    _: ReadyzWrite,
) -> Result<Response, AppError> {
    Ok(probe(cx, &write_readiness(cx), request.uri.query()))
}

/// Records a readiness probe and returns its response.
fn probe(cx: &Context, checks: &[Check], query: Option<&str>) -> Response {
    let ready = checks.iter().all(|check| check.ok);
    cx.monitoring.probes.record(cx.handle().quorum().is_working());

    let status = if ready { 200 } else { 503 };
    let mut text = String::new();
    if query.is_some_and(|query| query.split('&').any(is_verbose)) {
        for check in checks {
            let mark = if check.ok { "+" } else { "-" };
            text.push_str(format!("[{mark}] {} {}", check.name, check.text).trim_end());
            text.push('\n');
        }
    }
    text.push_str(if ready { "ok\n" } else { "not ready\n" });
    Response::text(text).with_status(status)
}

fn is_verbose(pair: &str) -> bool {
    matches!(pair, "verbose" | "verbose=" | "verbose=1" | "verbose=true")
}

async fn metrics(cx: &Context, _: Request, _: Metrics) -> Result<Response, AppError> {
    let text = support::metrics_text(cx).await;
    Ok(Response::bytes("application/openmetrics-text; version=1.0.0; charset=utf-8", text))
}

fn status_response(status: &NodeStatus) -> StatusResponse {
    StatusResponse {
        available: status.available,
        busy: status.busy,
        up: true,
        message: if status.message.is_empty() { "all good".into() } else { status.message.clone() },
        version: CONTRACT_RELEASE.to_owned(),
        db_version: DB_VERSION.to_owned(),
        detail: json!({"kedge_version": env!("CARGO_PKG_VERSION")}),
    }
}

/// Lists every Anchore service for each node, because every node performs all of their functions.
fn services(nodes: &[NodeStatus]) -> Vec<Service> {
    let node_services = |status: &NodeStatus| {
        let detail = status_response(status);
        let status = status.clone();
        SERVICE_NAMES.iter().map(move |name| Service {
            host_id: status.node.to_string(),
            service_name: (*name).to_owned(),
            base_url: status.base_url.clone(),
            status_message: if status.available { "available" } else { "down" }.to_owned(),
            service_detail: detail.clone(),
            status: status.available,
            version: CONTRACT_RELEASE.to_owned(),
        })
    };
    nodes.iter().flat_map(node_services).collect()
}

fn authorized_services(
    cx: &Context,
    caller: &Identity,
    permission: Permission,
) -> Result<Vec<Service>, AppError> {
    cx.allow(caller, permission)?;
    Ok(services(&node_statuses(cx)))
}

async fn get_status(
    cx: &Context,
    caller: &Identity,
    _: GetStatus,
) -> Result<StatusResponse, AppError> {
    cx.authorize(caller, &Need::Any)?;
    Ok(status_response(&node_status(cx)))
}

async fn get_service_detail(
    cx: &Context,
    caller: &Identity,
    _: GetServiceDetail,
) -> Result<SystemStatusResponse, AppError> {
    cx.authorize(caller, &Need::Any)?;
    Ok(SystemStatusResponse { service_states: services(&node_statuses(cx)) })
}

async fn describe_error_codes(
    _: &Context,
    _: &Identity,
    _: DescribeErrorCodes,
) -> Result<Vec<AnchoreErrorCode>, AppError> {
    Ok(error_codes())
}

async fn describe_policy(
    cx: &Context,
    caller: &Identity,
    _: DescribePolicy,
) -> Result<Vec<GateSpec>, AppError> {
    cx.authorize(caller, &Need::Any)?;
    convert(&kedge_policy::spec::spec(false))
}

async fn list_services(
    cx: &Context,
    caller: &Identity,
    _: ListServices,
) -> Result<Vec<Service>, AppError> {
    authorized_services(cx, caller, Permission::ListServices)
}

async fn get_services_by_name(
    cx: &Context,
    caller: &Identity,
    GetServicesByName { service_name: name }: GetServicesByName,
) -> Result<Vec<Service>, AppError> {
    let mut services = authorized_services(cx, caller, Permission::GetService)?;
    services.retain(|service| service.service_name == name);
    Ok(services)
}

async fn get_services_by_name_and_host(
    cx: &Context,
    caller: &Identity,
    GetServicesByNameAndHost { service_name: name, host_id: host }: GetServicesByNameAndHost,
) -> Result<Vec<Service>, AppError> {
    let mut services = authorized_services(cx, caller, Permission::GetService)?;
    services.retain(|service| service.service_name == name && service.host_id == host);
    Ok(services)
}

async fn delete_service(
    cx: &Context,
    _: &Identity,
    DeleteService { service_name: name, host_id: host }: DeleteService,
) -> Result<(), AppError> {
    let known = node_statuses(cx).iter().any(|node| node.node.to_string() == host);
    if !SERVICE_NAMES.contains(&name.as_str()) || !known {
        return Err(AppError::not_found("service_not_found", "service not found"));
    }
    // The API contract fixes this text. A node's services are deleted only by removing the node.
    Err(AppError::refused(409, "service_active", "cannot delete an active service"))
}
