//! Version, health, readiness, metrics, status, services, the policy language.

use crate::Context;
use crate::error::AppError;
use crate::handler::{Handlers, JSON, Request, Response, convert};
use crate::identity::Identity;
use crate::system::status;
use crate::system::status::{Check, NodeStatus};
use crate::system::support;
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
    Ok(readiness(&status::probe(cx), request.uri.query()))
}

async fn readyz(cx: &Context, request: Request, _: Readyz) -> Result<Response, AppError> {
    Ok(readiness(&status::probe(cx), request.uri.query()))
}

async fn readyz_write(
    cx: &Context,
    request: Request,
    _: ReadyzWrite,
) -> Result<Response, AppError> {
    Ok(readiness(&status::write_probe(cx), request.uri.query()))
}

fn readiness(checks: &[Check], query: Option<&str>) -> Response {
    let ready = checks.iter().all(|check| check.ok);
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

async fn get_status(
    cx: &Context,
    caller: &Identity,
    _: GetStatus,
) -> Result<StatusResponse, AppError> {
    Ok(status_response(&status::status(cx, caller)?))
}

async fn get_service_detail(
    cx: &Context,
    caller: &Identity,
    _: GetServiceDetail,
) -> Result<SystemStatusResponse, AppError> {
    let statuses = status::statuses(cx, caller)?;
    Ok(SystemStatusResponse { service_states: services(&statuses) })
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
    let spec: Value = status::describe_policy(cx, caller)?;
    convert(&spec)
}

async fn list_services(
    cx: &Context,
    caller: &Identity,
    _: ListServices,
) -> Result<Vec<Service>, AppError> {
    Ok(services(&status::nodes(cx, caller, Permission::ListServices)?))
}

async fn get_services_by_name(
    cx: &Context,
    caller: &Identity,
    GetServicesByName { service_name: name }: GetServicesByName,
) -> Result<Vec<Service>, AppError> {
    let mut services = services(&status::nodes(cx, caller, Permission::GetService)?);
    services.retain(|service| service.service_name == name);
    Ok(services)
}

async fn get_services_by_name_and_host(
    cx: &Context,
    caller: &Identity,
    GetServicesByNameAndHost { service_name: name, host_id: host }: GetServicesByNameAndHost,
) -> Result<Vec<Service>, AppError> {
    let mut services = services(&status::nodes(cx, caller, Permission::GetService)?);
    services.retain(|service| service.service_name == name && service.host_id == host);
    Ok(services)
}

async fn delete_service(
    cx: &Context,
    caller: &Identity,
    DeleteService { service_name: name, host_id: host }: DeleteService,
) -> Result<(), AppError> {
    status::delete_service(cx, caller, SERVICE_NAMES, &name, &host)?;
    Ok(())
}
