//! Registries. Every method answers a list, also for one; no answer has a password.

use crate::Context;
use crate::assets::registries;
use crate::assets::registries::{RegistryEntry, RegistryInput};
use crate::error::AppError;
use crate::handler::Handlers;
use crate::identity::Identity;
use kedge_api::anchore::registries::{
    CreateRegistry, DeleteRegistry, GetRegistry, ListRegistries, Operations, RegistryConfiguration,
    RegistryConfigurationRequest, RegistryProblem, RegistryPullBudget, UpdateRegistry,
    ValidateQuery,
};
use kedge_api::anchore::users::Secret;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(list_registries)
        .add(create_registry)
        .add(get_registry)
        .add(update_registry)
        .add(delete_registry)
}

fn registry(cx: &Context, entry: RegistryEntry) -> RegistryConfiguration {
    let budget = registries::registry_budget(cx, &entry);
    let RegistryEntry { row, reach, trouble } = entry;
    RegistryConfiguration {
        registry: row.registry,
        registry_name: row.name,
        registry_user: row.user,
        registry_type: row.kind.as_str().to_owned(),
        registry_verify: row.verify_tls,
        account_name: row.account.0,
        created_at: row.created_at,
        last_updated: row.last_updated,
        registry_cacert: reach.certificates,
        registry_token_hosts: reach.token_hosts,
        registry_mirrors: reach.mirrors,
        registry_proxy: reach.proxy,
        registry_problem: trouble.map(|trouble| RegistryProblem {
            code: trouble.failure.code,
            message: trouble.failure.message,
            since: trouble.since,
        }),
        registry_pull_budget: budget.map(|budget| RegistryPullBudget {
            limit: budget.limit,
            remaining: budget.remaining,
            window_s: budget.window_s,
        }),
    }
}

fn input(body: RegistryConfigurationRequest) -> RegistryInput {
    let RegistryConfigurationRequest {
        registry,
        registry_name,
        registry_user,
        registry_pass,
        registry_type,
        registry_verify,
        registry_cacert,
        registry_token_hosts,
        registry_mirrors,
        registry_proxy,
    } = body;
    RegistryInput {
        registry,
        name: registry_name,
        user: registry_user,
        password: registry_pass.map(Secret::into_text),
        kind: registry_type,
        verify_tls: registry_verify,
        certificates: registry_cacert,
        token_hosts: registry_token_hosts,
        mirrors: registry_mirrors,
        proxy: registry_proxy,
    }
}

async fn list_registries(
    cx: &Context,
    caller: &Identity,
    _: ListRegistries,
) -> Result<Vec<RegistryConfiguration>, AppError> {
    let rows = registries::list_registries(cx, caller).await?;
    Ok(rows.into_iter().map(|row| registry(cx, row)).collect())
}

async fn create_registry(
    cx: &Context,
    caller: &Identity,
    CreateRegistry { query, body }: CreateRegistry,
) -> Result<Vec<RegistryConfiguration>, AppError> {
    let ValidateQuery { validate } = query;
    let validate = validate.unwrap_or(true);
    let row = registries::create_registry(cx, caller, input(body), validate).await?;
    Ok(vec![registry(cx, row)])
}

async fn get_registry(
    cx: &Context,
    caller: &Identity,
    GetRegistry { registry: name }: GetRegistry,
) -> Result<Vec<RegistryConfiguration>, AppError> {
    Ok(vec![registry(cx, registries::get_registry(cx, caller, &name).await?)])
}

async fn update_registry(
    cx: &Context,
    caller: &Identity,
    UpdateRegistry { registry: name, query, body }: UpdateRegistry,
) -> Result<Vec<RegistryConfiguration>, AppError> {
    let ValidateQuery { validate } = query;
    let validate = validate.unwrap_or(true);
    let row = registries::update_registry(cx, caller, &name, input(body), validate).await?;
    Ok(vec![registry(cx, row)])
}

async fn delete_registry(
    cx: &Context,
    caller: &Identity,
    DeleteRegistry { registry: name }: DeleteRegistry,
) -> Result<(), AppError> {
    registries::delete_registry(cx, caller, &name).await?;
    Ok(())
}
