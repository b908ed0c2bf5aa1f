//! Version, health, status, services, policy language.

use crate::error::AnchoreErrorCode;
use crate::routes::Access::{AnyUser, InAccount, InSystem, Open};
use crate::routes::{ApiFamily, Body, ConcurrencyLimit, Probe, Reads, Route, schema};
use crate::table::routes;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

/// Value of `api.version`. Agents fall back to version 1 unless they receive exactly this string.
pub const API_VERSION: &str = "2";

/// Product version reported to the contract's clients. It is the Anchore Enterprise release whose
/// API kedge serves. kedge's own version is not used, because agents reject versions below 5.11.0.
pub const CONTRACT_RELEASE: &str = "5.21.0";

routes!(
    ApiFamily::Anchore,
    ping_root = Route::get("/", Open).gives(Body::JsonString).about("Get the API version"),
    ping = Route::get("/v2", Open).gives(Body::JsonString).about("Get the API version"),
    health_check_root = Route::get("/health", Open).about("Check that the server responds"),
    health_ready = Route::get("/health/ready", Open)
        .gives(Body::Bytes("text/plain"))
        .probe(Probe::Readiness)
        .limit(ConcurrencyLimit::Monitoring)
        .about("Check readiness (same as /readyz)"),
    health_check = Route::get("/v2/health", Open).about("Check that the server responds"),
    version_check_root = Route::get("/version", Open)
        .gives(Body::Json(schema::<ServiceVersion>))
        .about("Get the service, API and database versions"),
    version_check = Route::get("/v2/version", Open)
        .gives(Body::Json(schema::<ServiceVersion>))
        .about("Get the service, API and database versions"),
    get_swagger = Route::get("/swagger.json", Open)
        .gives(Body::JsonObject)
        .about("Get the OpenAPI document at the path that older clients use"),
    get_openapi = Route::get("/v2/openapi.json", Open)
        .gives(Body::JsonObject)
        .alias("/openapi.json")
        .about("Get the OpenAPI document"),
    livez = Route::get("/livez", Open)
        .gives(Body::Bytes("text/plain"))
        .probe(Probe::Liveness)
        .alias("/healthz")
        .about("Check liveness"),
    readyz = Route::get("/readyz", Open)
        .gives(Body::Bytes("text/plain"))
        .probe(Probe::Readiness)
        .limit(ConcurrencyLimit::Monitoring)
        .about("Check readiness; add ?verbose for details"),
    readyz_write = Route::get("/readyz/write", Open)
        .gives(Body::Bytes("text/plain"))
        .probe(Probe::Readiness)
        .limit(ConcurrencyLimit::Monitoring)
        .about("Check readiness for writes; add ?verbose for details"),
    metrics = Route::get("/metrics", Open)
        .gives(Body::Bytes("text/plain"))
        .limit(ConcurrencyLimit::Monitoring)
        .about("Get Prometheus metrics"),
    get_status = Route::get("/v2/status", AnyUser)
        .reads(Reads::Node)
        .gives(Body::Json(schema::<StatusResponse>))
        .about("Get the status of the API service"),
    get_service_detail = Route::get("/v2/system", AnyUser)
        .reads(Reads::Node)
        .gives(Body::Json(schema::<SystemStatusResponse>))
        .about("Get the status of all services"),
    describe_error_codes = Route::get("/v2/system/error-codes", AnyUser)
        .reads(Reads::Node)
        .gives(Body::List(schema::<AnchoreErrorCode>))
        .about("List error codes"),
    describe_policy = Route::get("/v2/system/policy-spec", AnyUser)
        .reads(Reads::Node)
        .gives(Body::List(schema::<GateSpec>))
        .about("Describe the policy language's gates, triggers and parameters"),
    list_services = Route::get("/v2/system/services", InAccount(Permission::ListServices))
        .reads(Reads::Node)
        .gives(Body::List(schema::<Service>))
        .about("List the services of all nodes"),
    get_services_by_name =
        Route::get("/v2/system/services/{service_name}", InAccount(Permission::GetService))
            .reads(Reads::Node)
            .gives(Body::List(schema::<Service>))
            .about("List a service's instances on all nodes"),
    get_services_by_name_and_host = Route::get(
        "/v2/system/services/{service_name}/{host_id}",
        InAccount(Permission::GetService)
    )
    .reads(Reads::Node)
    .gives(Body::List(schema::<Service>))
    .about("Get a service on one node"),
    delete_service = Route::delete(
        "/v2/system/services/{service_name}/{host_id}",
        InSystem(Permission::DeleteService)
    )
    .reads(Reads::Node)
    .about("Delete a service that is down"),
);

/// Response of `GET /version`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ServiceVersion {
    pub service: ServiceRelease,
    pub api: ApiRelease,
    pub db: DbRelease,
}

/// Version of the service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ServiceRelease {
    /// Semantic version.
    pub version: String,
}

/// Version of the API.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ApiRelease {
    /// Always [`API_VERSION`].
    pub version: String,
}

/// Version of the database.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DbRelease {
    /// Schema version, as a string of digits.
    pub schema_version: String,
}

/// Status of one service.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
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
    #[schema(value_type = Object)]
    pub detail: Value,
}

/// Response of `GET /v2/system`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct SystemStatusResponse {
    /// All services of all nodes.
    pub service_states: Vec<Service>,
}

/// Service names that a node reports. Clients poll until each name has an entry whose `status` is
/// true, so every node reports all of them.
pub const SERVICE_NAMES: &[&str] =
    &["apiext", "catalog", "policy_engine", "simplequeue", "analyzer"];

/// One service of one node.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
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
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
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
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
#[schema(as = GateArtifactType)]
pub enum ArtifactType {
    /// A container image.
    Image,
    /// A source repository.
    Source,
    /// An imported SBOM.
    Sbom,
}

/// A gate of the policy language.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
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
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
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
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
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
    #[schema(value_type = Object)]
    pub validator: Value,
}
