//! Version, health, status, services, policy language.

use crate::error::AnchoreErrorCode;
use crate::operation::Raw;
use crate::routes::Access::{AnyUser, InAccount, InSystem, Open};
use crate::routes::{ApiFamily, ConcurrencyLimit, Probe, Reads};
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
use serde_json::Value;
#[cfg(test)]
use utoipa::ToSchema;

/// Value of `api.version`. Agents fall back to version 1 unless they receive exactly this string.
pub const API_VERSION: &str = "2";

/// Product version reported to the contract's clients. It is the Anchore Enterprise release whose
/// API kedge serves. kedge's own version is not used, because agents reject versions below 5.11.0.
pub const CONTRACT_RELEASE: &str = "5.21.0";

operations! {
    ApiFamily::Anchore;

    /// Get the API version
    PingRoot: GET "/", Open => String;

    /// Get the API version
    Ping: GET "/v2", Open => String;

    /// Check that the server responds
    HealthCheckRoot: GET "/health", Open;

    /// Check readiness (same as /readyz)
    HealthReady: GET "/health/ready", Open => Raw,
        .produces("text/plain").probe(Probe::Readiness).limit(ConcurrencyLimit::Monitoring);

    /// Check that the server responds
    HealthCheck: GET "/v2/health", Open;

    /// Get the service, API and database versions
    VersionCheckRoot: GET "/version", Open => ServiceVersion;

    /// Get the service, API and database versions
    VersionCheck: GET "/v2/version", Open => ServiceVersion;

    /// Get the OpenAPI document at the path that older clients use
    GetSwagger: GET "/swagger.json", Open => Value;

    /// Get the OpenAPI document
    GetOpenapi: GET "/v2/openapi.json", Open => Value,
        .alias("/openapi.json");

    /// Check liveness
    Livez: GET "/livez", Open => Raw,
        .produces("text/plain").probe(Probe::Liveness).alias("/healthz");

    /// Check readiness; add ?verbose for details, or ?stale=ok to allow a recently lost quorum
    Readyz: GET "/readyz", Open => Raw,
        .produces("text/plain").probe(Probe::Readiness).limit(ConcurrencyLimit::Monitoring);

    /// Check readiness for writes; add ?verbose for details
    ReadyzWrite: GET "/readyz/write", Open => Raw,
        .produces("text/plain").probe(Probe::Readiness).limit(ConcurrencyLimit::Monitoring);

    /// Get Prometheus metrics
    Metrics: GET "/metrics", Open => Raw,
        .produces("text/plain").limit(ConcurrencyLimit::Monitoring);

    /// Get the status of the API service
    GetStatus: GET "/v2/status", AnyUser => StatusResponse,
        .reads(Reads::Node);

    /// Get the status of all services
    GetServiceDetail: GET "/v2/system", AnyUser => SystemStatusResponse,
        .reads(Reads::Node);

    /// List error codes
    DescribeErrorCodes: GET "/v2/system/error-codes", AnyUser => Vec<AnchoreErrorCode>,
        .reads(Reads::Node);

    /// Describe the policy language's gates, triggers and parameters
    DescribePolicy: GET "/v2/system/policy-spec", AnyUser => Vec<GateSpec>,
        .reads(Reads::Node);

    /// List the services of all nodes
    ListServices: GET "/v2/system/services", InAccount(Permission::ListServices) => Vec<Service>,
        .reads(Reads::Node);

    /// List a service's instances on all nodes
    GetServicesByName: GET "/v2/system/services/{service_name}", InAccount(Permission::GetService),
        path(service_name: String) => Vec<Service>,
        .reads(Reads::Node);

    /// Get a service on one node
    GetServicesByNameAndHost: GET "/v2/system/services/{service_name}/{host_id}",
        InAccount(Permission::GetService),
        path(service_name: String, host_id: String) => Vec<Service>,
        .reads(Reads::Node);

    /// Delete a service that is down
    DeleteService: DELETE "/v2/system/services/{service_name}/{host_id}",
        InSystem(Permission::DeleteService),
        path(service_name: String, host_id: String),
        .reads(Reads::Node);
}

/// Response of `GET /version`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ServiceVersion {
    pub service: ServiceRelease,
    pub api: ApiRelease,
    pub db: DbRelease,
}

/// Version of the service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ServiceRelease {
    /// Semantic version.
    pub version: String,
}

/// Version of the API.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ApiRelease {
    /// Always [`API_VERSION`].
    pub version: String,
}

/// Version of the database.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct DbRelease {
    /// Schema version, as a string of digits.
    pub schema_version: String,
}

/// Status of one service.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct StatusResponse {
    /// Whether the service accepts work.
    pub available: bool,
    /// Whether the service is processing work.
    pub busy: bool,
    /// Whether the service is running.
    pub up: bool,
    pub message: String,
    /// Version of the service.
    pub version: String,
    /// Version of the database.
    pub db_version: String,
    /// Free-form details reported by the service.
    #[cfg_attr(test, schema(value_type = Object))]
    pub detail: Value,
}

/// Response of `GET /v2/system`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct SystemStatusResponse {
    /// All services of all nodes.
    pub service_states: Vec<Service>,
}

/// Service names that a node reports. Clients poll until each name has an entry whose `status` is
/// true, so every node reports all of them.
pub const SERVICE_NAMES: &[&str] =
    &["apiext", "catalog", "policy_engine", "simplequeue", "analyzer"];

/// One service of one node.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct Service {
    /// Node ID.
    pub host_id: String,
    /// One of [`SERVICE_NAMES`].
    pub service_name: String,
    pub base_url: String,
    /// `available`, `down`, `orphaned` or `registered`.
    pub status_message: String,
    pub service_detail: StatusResponse,
    /// Whether the service is healthy.
    pub status: bool,
    /// Version of the service.
    pub version: String,
}

/// Support status of a gate, trigger or parameter.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(rename_all = "lowercase")]
pub enum SpecState {
    /// Supported.
    Active,
    /// Still supported, but scheduled for removal.
    Deprecated,
    /// Removed. Policies that use it are rejected.
    Eol,
}

/// The artifact type that a gate evaluates.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(rename_all = "lowercase")]
#[cfg_attr(test, schema(as = GateArtifactType))]
pub enum ArtifactType {
    /// A container image.
    Image,
    /// A source repository.
    Source,
    /// An imported SBOM.
    Sbom,
}

/// A gate of the policy language.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct GateSpec {
    /// Name used in policy documents.
    pub name: String,
    pub description: String,
    pub supported_artifact_type: ArtifactType,
    pub state: SpecState,
    /// The gate to use instead.
    pub superseded_by: Option<String>,
    pub triggers: Vec<TriggerSpec>,
}

/// A trigger of a gate.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct TriggerSpec {
    /// Name used in policy documents.
    pub name: String,
    pub description: String,
    pub state: SpecState,
    /// The trigger to use instead.
    pub superseded_by: Option<String>,
    pub parameters: Vec<TriggerParamSpec>,
}

/// A parameter of a trigger.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct TriggerParamSpec {
    /// Name used in policy documents.
    pub name: String,
    pub description: String,
    /// An example value.
    pub example: Option<String>,
    pub state: SpecState,
    /// The parameter to use instead.
    pub superseded_by: Option<String>,
    /// Whether a rule must set it.
    pub required: bool,
    /// Describes the accepted values.
    #[cfg_attr(test, schema(value_type = Object))]
    pub validator: Value,
}
