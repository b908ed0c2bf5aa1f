//! Version, health, readiness, metrics, status, services, the policy language.

use crate::frame::answer::convert;
use crate::frame::dispatch::Handlers;
use crate::frame::errors::Failure;
use crate::frame::metrics::MEDIA_TYPE;
use axum::extract::Request;
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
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
use kedge_app::App;
use kedge_app::identity::Identity;
use kedge_app::system::{Check, NodeStatus};
use kedge_model::permission::Permission;
use serde_json::{Value, json};

/// Version of the store's schema as the contract writes it: digits.
const DB_VERSION: &str = "5210";

/// The prefix of the contract served, as `GET /` and `GET /v2` answer it.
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

async fn ping_root(_: &App, _: Request, _: PingRoot) -> Result<String, Failure> {
    Ok(PREFIX.to_owned())
}

async fn ping(_: &App, _: Request, _: Ping) -> Result<String, Failure> {
    Ok(PREFIX.to_owned())
}

async fn health_check_root(_: &App, _: Request, _: HealthCheckRoot) -> Result<(), Failure> {
    Ok(())
}

async fn health_check(_: &App, _: Request, _: HealthCheck) -> Result<(), Failure> {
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
    _: &App,
    _: Request,
    _: VersionCheckRoot,
) -> Result<ServiceVersion, Failure> {
    Ok(version())
}

async fn version_check(_: &App, _: Request, _: VersionCheck) -> Result<ServiceVersion, Failure> {
    Ok(version())
}

fn openapi() -> Response {
    ([(CONTENT_TYPE, "application/json")], OPENAPI_JSON).into_response()
}

async fn get_swagger(_: &App, _: Request, _: GetSwagger) -> Result<Response, Failure> {
    Ok(openapi())
}

async fn get_openapi(_: &App, _: Request, _: GetOpenapi) -> Result<Response, Failure> {
    Ok(openapi())
}

async fn livez(_: &App, _: Request, _: Livez) -> Result<Response, Failure> {
    Ok("ok".into_response())
}

async fn health_ready(app: &App, request: Request, _: HealthReady) -> Result<Response, Failure> {
    Ok(readiness(&app.probe(), request.uri().query()))
}

async fn readyz(app: &App, request: Request, _: Readyz) -> Result<Response, Failure> {
    Ok(readiness(&app.probe(), request.uri().query()))
}

async fn readyz_write(app: &App, request: Request, _: ReadyzWrite) -> Result<Response, Failure> {
    Ok(readiness(&app.write_probe(), request.uri().query()))
}

fn readiness(checks: &[Check], query: Option<&str>) -> Response {
    let ready = checks.iter().all(|check| check.ok);
    let status = if ready { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    let mut text = String::new();
    if query.is_some_and(|query| query.split('&').any(is_verbose)) {
        for check in checks {
            let mark = if check.ok { "+" } else { "-" };
            text.push_str(format!("[{mark}] {} {}", check.name, check.text).trim_end());
            text.push('\n');
        }
    }
    text.push_str(if ready { "ok\n" } else { "not ready\n" });
    (status, text).into_response()
}

fn is_verbose(pair: &str) -> bool {
    matches!(pair, "verbose" | "verbose=" | "verbose=1" | "verbose=true")
}

async fn metrics(app: &App, _: Request, _: Metrics) -> Result<Response, Failure> {
    let text = app.metrics_text().await;
    Ok(([(CONTENT_TYPE, MEDIA_TYPE)], text).into_response())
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

/// Every node has every role, so every node stands for all services of the contract.
fn services(nodes: &[NodeStatus]) -> Vec<Service> {
    let of_node = |status: &NodeStatus| {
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
    nodes.iter().flat_map(of_node).collect()
}

async fn get_status(app: &App, caller: &Identity, _: GetStatus) -> Result<StatusResponse, Failure> {
    Ok(status_response(&app.status(caller)?))
}

async fn get_service_detail(
    app: &App,
    caller: &Identity,
    _: GetServiceDetail,
) -> Result<SystemStatusResponse, Failure> {
    let statuses = app.statuses(caller)?;
    Ok(SystemStatusResponse { service_states: services(&statuses) })
}

async fn describe_error_codes(
    _: &App,
    _: &Identity,
    _: DescribeErrorCodes,
) -> Result<Vec<AnchoreErrorCode>, Failure> {
    Ok(error_codes())
}

async fn describe_policy(
    app: &App,
    caller: &Identity,
    _: DescribePolicy,
) -> Result<Vec<GateSpec>, Failure> {
    let spec: Value = app.policy_spec(caller)?;
    convert(&spec)
}

async fn list_services(
    app: &App,
    caller: &Identity,
    _: ListServices,
) -> Result<Vec<Service>, Failure> {
    Ok(services(&app.nodes(caller, Permission::ListServices)?))
}

async fn get_services_by_name(
    app: &App,
    caller: &Identity,
    GetServicesByName { service_name: name }: GetServicesByName,
) -> Result<Vec<Service>, Failure> {
    let mut services = services(&app.nodes(caller, Permission::GetService)?);
    services.retain(|service| service.service_name == name);
    Ok(services)
}

async fn get_services_by_name_and_host(
    app: &App,
    caller: &Identity,
    GetServicesByNameAndHost { service_name: name, host_id: host }: GetServicesByNameAndHost,
) -> Result<Vec<Service>, Failure> {
    let mut services = services(&app.nodes(caller, Permission::GetService)?);
    services.retain(|service| service.service_name == name && service.host_id == host);
    Ok(services)
}

async fn delete_service(
    app: &App,
    caller: &Identity,
    DeleteService { service_name: name, host_id: host }: DeleteService,
) -> Result<(), Failure> {
    app.delete_service(caller, SERVICE_NAMES, &name, &host)?;
    Ok(())
}
