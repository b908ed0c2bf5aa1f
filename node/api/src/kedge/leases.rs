//! The requests of `kedge worker`. The routes accept no user's credentials. Their handlers require a
//! worker key, and check it before they read a body.

use crate::routes::Access::Open;
use crate::routes::{ApiFamily, Body, ConcurrencyLimit, Header, Timeout};
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

/// Media type of a result.
pub const RESULT_MEDIA_TYPE: &str = "application/octet-stream";

const KEY: &[Header] = &[Header {
    name: "Authorization",
    description: "Required. Basic authentication, with a random secret of the worker process as the \
                  username and a worker key as the password.",
}];

operations! {
    ApiFamily::Kedge;

    /// Wait up to 10 seconds for an analysis and lease it (for `kedge worker` only)
    LeaseAnalysis: POST "/kedge/v1/worker/leases", Open,
        query: WorkerQuery, raw_body(Body::Json, LeaseRequest) => LeaseResponse,
        .limit(ConcurrencyLimit::Workers).headers(KEY).unaudited();

    /// Renew a lease (for `kedge worker` only)
    RenewAnalysis: POST "/kedge/v1/worker/leases/{job}/{epoch}/renewal", Open,
        path(job: u64, epoch: u64), query: WorkerQuery,
        .status(204).limit(ConcurrencyLimit::Workers).headers(KEY).unaudited();

    /// Ask whether a stalled analysis delays others (for `kedge worker` only)
    GetAnalysisQueue: GET "/kedge/v1/worker/leases/{job}/{epoch}/queue", Open,
        path(job: u64, epoch: u64), query: WorkerQuery => AnalysisQueue,
        .limit(ConcurrencyLimit::Workers).headers(KEY);

    /// Upload the result of a leased analysis (for `kedge worker` only)
    FinishAnalysis: POST "/kedge/v1/worker/leases/{job}/{epoch}/result", Open,
        path(job: u64, epoch: u64), query: WorkerQuery, raw_body(Body::Bytes(RESULT_MEDIA_TYPE)),
        .status(204).limit(ConcurrencyLimit::Workers).headers(KEY).unaudited()
        .timeout(Timeout::Transfer);

    /// Report that a leased analysis failed (for `kedge worker` only)
    FailAnalysis: POST "/kedge/v1/worker/leases/{job}/{epoch}/failure", Open,
        path(job: u64, epoch: u64), query: WorkerQuery, raw_body(Body::Json, LeaseFailure),
        .status(204).limit(ConcurrencyLimit::Workers).headers(KEY).unaudited();

    /// Requeue the jobs of a worker that stops (for `kedge worker` only)
    ReleaseAnalyses: DELETE "/kedge/v1/worker/leases", Open,
        query: WorkerQuery,
        .status(204).limit(ConcurrencyLimit::Workers).headers(KEY).unaudited();
}

/// Describes the worker that sends a request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct WorkerQuery {
    /// Display name of the worker.
    pub name: String,
    /// Analyzer version. To lease or finish a job, it must equal the node's.
    pub version: String,
}

/// A request for a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct LeaseRequest {
    pub has_malware_scanner: bool,
    /// Whether to wait if no job is queued.
    pub wait: bool,
}

/// The result of a request for a job.
#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct LeaseResponse {
    /// Omitted if no job is queued.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lease: Option<AnalysisLease>,
}

/// A leased analysis.
#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct AnalysisLease {
    pub job: u64,
    pub epoch: u64,
    /// The image, its registry credentials and the settings. The format changes between releases.
    #[cfg_attr(test, schema(value_type = Object))]
    pub assignment: serde_json::Value,
}

/// The queue behind a leased analysis.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct AnalysisQueue {
    /// Whether an analysis of another account or registry is waiting.
    pub are_others_waiting: bool,
}

/// A failed attempt.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct LeaseFailure {
    pub code: String,
    pub message: String,
    /// Whether a retry may succeed.
    pub transient: bool,
    /// Postpones the job for this many seconds, without counting the attempt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wait_s: Option<u32>,
}
