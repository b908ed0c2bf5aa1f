//! Agents: registration and health.

use crate::Context;
use crate::error::AppError;
use crate::findings::alerts::anchore::one_of;
use crate::handler::{Handlers, Response};
use crate::identity::Identity;
use crate::runtime::integrations;
use crate::runtime::integrations::{
    AgentRegistration, Health, Integration as Known, is_late, without_secrets,
};
use kedge_api::anchore::integrations::{
    DeleteIntegration, DeleteIntegrationQuery, GetIntegrationById, HandleHealthReport, HealthData,
    HealthReport, INTEGRATION_TYPES, Integration, IntegrationList, IntegrationRegister,
    IntegrationState, IntegrationsQuery, ListIntegrations, Operations, RegisterIntegration,
    SentBatch, SentInventory,
};
use kedge_artifact::time::Timestamp;
use serde_json::Value;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(register_integration)
        .add(handle_health_report)
        .add(list_integrations)
        .add(get_integration_by_id)
        .add(delete_integration)
}

fn reported(known: &Known) -> Option<IntegrationState> {
    let health = known.health.as_ref()?;
    let state = if health.errors.is_empty() { "healthy" } else { "unhealthy" };
    let reason = health.errors.join("; ");
    Some(IntegrationState { state: state.to_owned(), reason, updated_at: None })
}

fn integration(known: Known, now: Timestamp) -> Integration {
    let (state, reason) = match (&known.health, is_late(&known, now)) {
        (_, true) => ("inactive", "the agent stopped reporting"),
        (None, false) => ("registered", ""),
        (Some(_), false) => ("active", ""),
    };
    let last_seen = known.last_seen;
    let integration_status = IntegrationState {
        state: state.to_owned(),
        reason: reason.to_owned(),
        updated_at: Some(last_seen),
    };
    let reported_status = reported(&known);
    let (uptime_ms, accounts) =
        known.health.map_or_else(Default::default, |health| (health.uptime_ms, health.accounts));
    let about = known.about;
    Integration {
        uuid: known.uuid,
        kind: about.kind,
        name: about.name,
        description: about.description,
        version: about.version,
        reported_status,
        integration_status,
        started_at: about.started_at,
        last_seen,
        uptime: uptime_ms as f64 / 1_000.0,
        account_name: known.account.0,
        username: if about.username.is_empty() { known.user } else { about.username },
        explicitly_account_bound: about.accounts,
        accounts,
        namespaces: about.namespaces,
        configuration: serde_json::from_str(&about.configuration)
            .unwrap_or_else(|_| Value::Object(serde_json::Map::new())),
        cluster_name: about.cluster,
        namespace: about.namespace,
        health_report_interval: about.interval_s,
        registration_id: about.registration_id,
        registration_instance_id: about.instance_id,
    }
}

/// Seconds as milliseconds; nothing for what is no length of time.
fn milliseconds(seconds: f64) -> u64 {
    // The conversion ends at the bounds, and makes 0 of what is no number.
    (seconds * 1_000.0) as u64
}

async fn register_integration(
    cx: &Context,
    caller: &Identity,
    RegisterIntegration { body }: RegisterIntegration,
) -> Result<Response, AppError> {
    let IntegrationRegister {
        registration_id,
        registration_instance_id,
        kind,
        name,
        description,
        version,
        started_at,
        uptime: _,
        username,
        explicitly_account_bound,
        namespaces,
        configuration,
        cluster_name,
        namespace,
        health_report_interval,
    } = body;
    if !INTEGRATION_TYPES.contains(&kind.as_str()) {
        return Err(one_of("type", INTEGRATION_TYPES));
    }
    let configuration = without_secrets(configuration.unwrap_or_default());
    let about = AgentRegistration {
        registration_id,
        instance_id: registration_instance_id,
        kind,
        name,
        description,
        version,
        started_at: started_at.and_then(|text| text.parse().ok()),
        username,
        accounts: explicitly_account_bound.unwrap_or_default(),
        namespaces: namespaces.unwrap_or_default(),
        configuration: Value::Object(configuration).to_string(),
        cluster: cluster_name,
        namespace,
        interval_s: health_report_interval,
    };
    let (known, is_new) = integrations::register_integration(cx, caller, about).await?;
    let status = if is_new { 201 } else { 200 };
    let answer = integration(known, cx.system().now());
    Ok(Response::json(&answer)?.with_status(status))
}

async fn handle_health_report(
    cx: &Context,
    caller: &Identity,
    HandleHealthReport { integration_uuid: uuid, body }: HandleHealthReport,
) -> Result<(), AppError> {
    let HealthReport {
        uuid: _,
        protocol_version: _,
        timestamp: _,
        uptime,
        health_report_interval,
        health_data,
    } = body;
    let HealthData { kind: _, version: _, errors, account_k8s_inventory_reports } = health_data;
    let sent = account_k8s_inventory_reports.unwrap_or_default();
    let mut errors = errors.unwrap_or_default();
    for (account, SentInventory { has_errors: _, batches }) in &sent {
        let batches = batches.iter().flatten().map(|SentBatch { error }| error);
        let failed = batches.filter(|error| !error.is_empty());
        errors.extend(failed.map(|error| format!("account {account}: {error}")));
    }
    let accounts = sent.into_keys().collect();
    let health = Health { uptime_ms: milliseconds(uptime), errors, accounts };
    integrations::report_health(cx, caller, &uuid, health_report_interval, health).await?;
    Ok(())
}

async fn list_integrations(
    cx: &Context,
    caller: &Identity,
    ListIntegrations { query }: ListIntegrations,
) -> Result<IntegrationList, AppError> {
    let IntegrationsQuery { only_degraded } = query;
    let now = cx.system().now();
    let known = integrations::list_integrations(cx, caller)?.into_iter();
    let mut items: Vec<Integration> = known.map(|known| integration(known, now)).collect();
    if only_degraded.unwrap_or_default() {
        items.retain(|it| {
            let is_ill = it.reported_status.as_ref().is_some_and(|own| own.state == "unhealthy");
            is_ill || it.integration_status.state == "inactive"
        });
    }
    Ok(IntegrationList { items })
}

async fn get_integration_by_id(
    cx: &Context,
    caller: &Identity,
    GetIntegrationById { integration_uuid: uuid }: GetIntegrationById,
) -> Result<Integration, AppError> {
    let known = integrations::get_integration(cx, caller, &uuid)?;
    Ok(integration(known, cx.system().now()))
}

async fn delete_integration(
    cx: &Context,
    caller: &Identity,
    DeleteIntegration { integration_uuid: uuid, query }: DeleteIntegration,
) -> Result<(), AppError> {
    let DeleteIntegrationQuery { force } = query;
    let force = force.unwrap_or_default();
    integrations::delete_integration(cx, caller, &uuid, force).await?;
    Ok(())
}
