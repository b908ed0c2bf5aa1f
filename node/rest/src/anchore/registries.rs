//! Registries. Every method answers a list, also for one; no answer has a password.

use crate::frame::Server;
use crate::frame::answer::Answer;
use crate::frame::errors::Failure;
use crate::frame::extract::{Caller, JsonBody, PathParams, QueryParams};
use crate::frame::table::{Handler, handler};
use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use kedge_api::anchore::registries::{
    Handlers, RegistryConfiguration, RegistryConfigurationRequest, RegistryProblem,
    RegistryPullBudget, ValidateQuery,
};
use kedge_api::anchore::users::Secret;
use kedge_app::registries::{RegistryEntry, RegistryInput};

pub(crate) fn handlers() -> Handlers<Handler> {
    Handlers {
        list_registries: handler(list_registries),
        create_registry: handler(create_registry),
        get_registry: handler(get_registry),
        update_registry: handler(update_registry),
        delete_registry: handler(delete_registry),
    }
}

fn registry(server: &Server, entry: RegistryEntry) -> RegistryConfiguration {
    let budget = server.app.registry_budget(&entry);
    let RegistryEntry { row, reach, trouble } = entry;
    RegistryConfiguration {
        registry: row.registry,
        registry_name: row.name,
        registry_user: row.user,
        registry_type: row.kind.as_str().to_owned(),
        registry_verify: row.verify_tls,
        account_name: row.account.0,
        created_at: row.created_at.to_string(),
        last_updated: row.last_updated.to_string(),
        registry_cacert: reach.certificates,
        registry_token_hosts: reach.token_hosts,
        registry_mirrors: reach.mirrors,
        registry_proxy: reach.proxy,
        registry_problem: trouble.map(|trouble| RegistryProblem {
            code: trouble.failure.code,
            message: trouble.failure.message,
            since: trouble.since.to_string(),
        }),
        registry_pull_budget: budget.map(|budget| RegistryPullBudget {
            limit: budget.limit,
            remaining: budget.remaining,
            window_s: budget.window_s,
        }),
    }
}

fn input(body: RegistryConfigurationRequest) -> RegistryInput {
    RegistryInput {
        registry: body.registry,
        name: body.registry_name,
        user: body.registry_user,
        password: body.registry_pass.map(Secret::into_text),
        kind: body.registry_type,
        verify_tls: body.registry_verify,
        certificates: body.registry_cacert,
        token_hosts: body.registry_token_hosts,
        mirrors: body.registry_mirrors,
        proxy: body.registry_proxy,
    }
}

async fn list_registries(
    State(server): State<Server>,
    Caller(caller): Caller,
) -> Answer<Vec<RegistryConfiguration>> {
    let rows = server.app.list_registries(&caller).await?;
    Ok(Json(rows.into_iter().map(|row| registry(&server, row)).collect()))
}

async fn create_registry(
    State(server): State<Server>,
    Caller(caller): Caller,
    QueryParams(query): QueryParams<ValidateQuery>,
    JsonBody(body): JsonBody<RegistryConfigurationRequest>,
) -> Answer<Vec<RegistryConfiguration>> {
    let validate = query.validate.unwrap_or(true);
    let row = server.app.create_registry(&caller, input(body), validate).await?;
    Ok(Json(vec![registry(&server, row)]))
}

async fn get_registry(
    State(server): State<Server>,
    Caller(caller): Caller,
    PathParams(name): PathParams<String>,
) -> Answer<Vec<RegistryConfiguration>> {
    Ok(Json(vec![registry(&server, server.app.get_registry(&caller, &name).await?)]))
}

async fn update_registry(
    State(server): State<Server>,
    Caller(caller): Caller,
    PathParams(name): PathParams<String>,
    QueryParams(query): QueryParams<ValidateQuery>,
    JsonBody(body): JsonBody<RegistryConfigurationRequest>,
) -> Answer<Vec<RegistryConfiguration>> {
    let validate = query.validate.unwrap_or(true);
    let row = server.app.update_registry(&caller, &name, input(body), validate).await?;
    Ok(Json(vec![registry(&server, row)]))
}

async fn delete_registry(
    State(server): State<Server>,
    Caller(caller): Caller,
    PathParams(name): PathParams<String>,
) -> Result<StatusCode, Failure> {
    server.app.delete_registry(&caller, &name).await?;
    Ok(StatusCode::NO_CONTENT)
}
