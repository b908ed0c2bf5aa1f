//! The requests of remote workers. Leases are replicated, so any node can serve any request.

use crate::Context;
use crate::access::credentials::{LoginAttempt, login};
use crate::access::keys::hash;
use crate::access::logins::Credentials;
use crate::error::AppError;
use crate::handler::{Handlers, Request, parse_json};
use crate::limits::{JSON_BODY_BYTES_MAX, LEASE_AUDIT_INTERVAL, LEASES_AUDITED_MAX};
use crate::system::probes;
use crate::upload::Kind;
use crate::upload::document::{Received, document_upload};
use kedge_actors::limits::{POLL, WORKER_POLL};
use kedge_actors::remote::dispatch::check_version;
use kedge_actors::runtime::pool::JobError;
use kedge_api::kedge::leases::{
    AnalysisLease, AnalysisQueue, FailAnalysis, FinishAnalysis, GetAnalysisQueue, LeaseAnalysis,
    LeaseFailure, LeaseRequest, LeaseResponse, Operations, ReleaseAnalyses, RenewAnalysis,
    WorkerQuery,
};
use kedge_api::operation::Operation as _;
use kedge_model::audit::{self, Attempt, Origin};
use kedge_model::command::Command;
use kedge_model::event::Event;
use kedge_model::job::{Job, JobKind};
use kedge_model::limits::WORKER_REFRESH_MS;
use kedge_model::message;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::tokens::{AccountName, Caller, JobId, NodeId};
use kedge_model::worker::{Answer, Change, WorkerKey, holder_name};
use kedge_state::{job, schedule, worker};
use std::collections::HashMap;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

#[derive(Default)]
pub(super) struct State {
    /// Held by the one request that watches the queue, so that a job causes one proposal per node.
    turn: tokio::sync::Mutex<()>,
    /// When a lease was last audited, by worker, account and registry.
    audited: parking_lot::Mutex<HashMap<(NodeId, AccountName, String), Instant>>,
}

pub(super) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add_http(lease_analysis)
        .add_http(renew_analysis)
        .add_http(get_analysis_queue)
        .add_http(finish_analysis)
        .add_http(fail_analysis)
        .add_http(release_analyses)
}

/// An authenticated worker process.
struct Worker {
    id: NodeId,
    name: String,
    version: String,
    address: String,
    key: WorkerKey,
}

fn this_node(cx: &Context) -> Caller {
    Caller::Node(cx.system().node())
}

async fn authenticate(
    cx: &Context,
    request: &mut Request,
    query: WorkerQuery,
) -> Result<Worker, AppError> {
    let WorkerQuery { name, version } = query;
    let Some(Credentials::Basic(instance, value)) = login(&request.headers, request.client) else {
        return Err(AppError::Unauthenticated);
    };
    cx.confirm().await?;
    let key = cx.handle().read(|view| worker::key_by_hash(view, &hash(&value)))?;
    // A drill has the keys of the production cluster, but must not cause pulls.
    let Some(key) = key.filter(|_| !cx.handle().is_drill()) else {
        (request.record_login)(LoginAttempt::Refused);
        return Err(AppError::Unauthenticated);
    };
    let address = request.client.address.map(|it| it.to_string()).unwrap_or_default();
    Ok(Worker { id: key.worker_id(&instance), name, version, address, key })
}

impl Worker {
    async fn register(&self, cx: &Context) -> Result<(), AppError> {
        let known = cx.handle().read(|view| worker::get(view, self.id))?;
        // A changed name must be validated, because it appears in the audit log.
        let known = known.filter(|it| it.name == self.name);
        if known.is_some_and(|it| it.seen_at.0.abs_diff(cx.now().0) < WORKER_REFRESH_MS) {
            return Ok(());
        }
        let change = Change::Register { id: self.id, name: self.name.clone(), key: self.key.hash };
        cx.change(this_node(cx), change).await.map(drop)
    }

    /// Returns the job if this worker holds it. Each command checks the epoch again.
    fn held(&self, cx: &Context, id: u64, epoch: u64) -> Result<Job, AppError> {
        let is_held = |job: &Job| {
            job.epoch.0 == epoch && job.lease.as_ref().is_some_and(|lease| lease.node == self.id)
        };
        let lost = || Rejection::of(RejectionCode::LeaseLost, message::lease_lost(&id, &epoch));
        Ok(cx.handle().read(|view| job::get(view, JobId(id)))?.filter(is_held).ok_or_else(lost)?)
    }

    /// Leases the next analysis, if one is due by `deadline`.
    async fn lease(&self, cx: &Context, deadline: Instant) -> Result<Option<Job>, AppError> {
        let Ok(_turn) = timeout_at(deadline, cx.monitoring.leases.turn.lock()).await else {
            return Ok(None);
        };
        loop {
            if probes::is_draining(cx) {
                return Err(AppError::refused(503, "stopping", "the node is stopping"));
            }
            let mut events = cx.handle().events();
            // A worker that was removed while it waited must not delay the others.
            if cx.handle().read(|view| worker::get(view, self.id))?.is_none() {
                return Ok(None);
            }
            let due =
                cx.handle().read(|view| schedule::next(view, JobKind::Analyze, cx.now(), 1))?;
            let change = Change::Lease { id: self.id, until: cx.system().dispatcher().lease_end() };
            if !due.is_empty()
                && let Answer::Job(job) = cx.change(this_node(cx), change).await?
            {
                return Ok(Some(*job));
            }
            let is_other = |event| !matches!(event, Event::JobReady(JobKind::Analyze));
            let ready = async { while events.recv().await.is_ok_and(is_other) {} };
            // No event announces the end of a job's retry delay.
            let _ = timeout_at(deadline.min(Instant::now() + POLL), ready).await;
            if Instant::now() >= deadline {
                return Ok(None);
            }
        }
    }

    /// Records that the worker receives an account's access to a registry, unless this node has
    /// recently done so.
    async fn audit(&self, cx: &Context, job: &Job, registry: String) -> Result<(), AppError> {
        let subject = format!("{} ({}): access to {registry}", self.name, holder_name(self.id));
        let (audited, entry) =
            (&cx.monitoring.leases.audited, (self.id, job.account.clone(), registry));
        if audited.lock().get(&entry).is_some_and(|at| at.elapsed() < LEASE_AUDIT_INTERVAL) {
            return Ok(());
        }
        let attempt = Attempt {
            at: cx.now(),
            user: format!("(worker key {})", self.key.name),
            account: job.account.clone(),
            origin: Origin {
                address: self.address.clone(),
                request_id: String::new(),
                operation: LeaseAnalysis::ROUTE.operation_id.to_owned(),
                path: LeaseAnalysis::ROUTE.path.to_owned(),
            },
            outcome: "done".to_owned(),
        };
        cx.change(this_node(cx), audit::Change::Record(vec![(attempt, subject)])).await?;
        let mut audited = audited.lock();
        if audited.len() >= LEASES_AUDITED_MAX {
            audited.clear();
        }
        audited.insert(entry, Instant::now());
        Ok(())
    }
}

async fn lease_analysis(
    cx: &Context,
    mut request: Request,
    LeaseAnalysis { query }: LeaseAnalysis,
) -> Result<LeaseResponse, AppError> {
    let worker = authenticate(cx, &mut request, query).await?;
    let body = request.read_body(JSON_BODY_BYTES_MAX, "JSON requests").await?;
    check_version(&worker.version)?;
    let LeaseRequest { has_malware_scanner, wait } = parse_json(&body)?;
    let dispatcher = cx.system().dispatcher();
    dispatcher.check_malware_scanner(has_malware_scanner)?;
    worker.register(cx).await?;
    let deadline = Instant::now() + if wait { WORKER_POLL } else { Duration::ZERO };
    let Some(job) = worker.lease(cx, deadline).await? else {
        return Ok(LeaseResponse { lease: None });
    };
    // The job may be newer than this node's copy of its image and credentials.
    cx.confirm().await?;
    let (registry, assignment) = match dispatcher.assign(&job).await {
        Ok(assigned) => assigned,
        Err(fault) => {
            cx.propose(this_node(cx), dispatcher.fail(&job, fault.into())).await?;
            return Ok(LeaseResponse { lease: None });
        }
    };
    worker.audit(cx, &job, registry).await?;
    let (job, epoch) = (job.id.0, job.epoch.0);
    tracing::info!(job, epoch, worker = ?worker.name, key = worker.key.name, "leased job to worker");
    Ok(LeaseResponse { lease: Some(AnalysisLease { job, epoch, assignment }) })
}

async fn renew_analysis(
    cx: &Context,
    mut request: Request,
    RenewAnalysis { job, epoch, query }: RenewAnalysis,
) -> Result<(), AppError> {
    let worker = authenticate(cx, &mut request, query).await?;
    let (job, until) = (worker.held(cx, job, epoch)?, cx.system().dispatcher().lease_end());
    cx.propose(this_node(cx), Command::RenewLease { job: job.id, epoch: job.epoch, until }).await?;
    worker.register(cx).await
}

async fn get_analysis_queue(
    cx: &Context,
    mut request: Request,
    GetAnalysisQueue { job, epoch, query }: GetAnalysisQueue,
) -> Result<AnalysisQueue, AppError> {
    let job = authenticate(cx, &mut request, query).await?.held(cx, job, epoch)?;
    let are_others_waiting = cx.system().dispatcher().are_others_waiting(&job).await?;
    Ok(AnalysisQueue { are_others_waiting })
}

async fn finish_analysis(
    cx: &Context,
    mut request: Request,
    FinishAnalysis { job, epoch, query }: FinishAnalysis,
) -> Result<(), AppError> {
    let worker = authenticate(cx, &mut request, query).await?;
    let job = worker.held(cx, job, epoch)?;
    // Subjects the body to the limits on large requests per user and account.
    (request.record_login)(LoginAttempt::Known(holder_name(worker.id), job.account.clone()));
    let mut upload = document_upload(cx, Kind::Analysis);
    request.receive_body(&mut upload).await?;
    check_version(&worker.version)?;
    let Received { bytes, turn, .. } = upload.finish().await?;
    let system = cx.system().clone();
    let finish = turn.run(async move { Ok(system.dispatcher().accept(job, bytes).await?) }).await?;
    drop(turn);
    cx.propose(this_node(cx), finish).await.map(drop)
}

async fn fail_analysis(
    cx: &Context,
    mut request: Request,
    FailAnalysis { job, epoch, query }: FailAnalysis,
) -> Result<(), AppError> {
    let job = authenticate(cx, &mut request, query).await?.held(cx, job, epoch)?;
    let body = request.read_body(JSON_BODY_BYTES_MAX, "JSON requests").await?;
    let LeaseFailure { code, message, transient, wait_s } = parse_json(&body)?;
    let [code, message] = [code, message].map(|text| text.replace(char::is_control, " "));
    let wait = wait_s.map(|seconds| Duration::from_secs(seconds.into()));
    let fail = cx.system().dispatcher().fail(&job, JobError { code, message, transient, wait });
    cx.propose(this_node(cx), fail).await.map(drop)
}

async fn release_analyses(
    cx: &Context,
    mut request: Request,
    ReleaseAnalyses { query }: ReleaseAnalyses,
) -> Result<(), AppError> {
    let id = authenticate(cx, &mut request, query).await?.id;
    cx.change(this_node(cx), Change::Remove { id }).await.map(drop)
}
