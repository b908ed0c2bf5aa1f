//! Registration and health reports of agents.

use crate::Context;
use crate::error::AppError;
use crate::findings::alerts::anchore::invalid_choice;
use crate::handler::{Handlers, Response};
use crate::identity::Identity;
use kedge_api::anchore::integrations::{
    DeleteIntegration, DeleteIntegrationQuery, GetIntegrationById, HandleHealthReport, HealthData,
    HealthReport, INTEGRATION_TYPES, Integration, IntegrationList, IntegrationRegister,
    IntegrationState, IntegrationsQuery, ListIntegrations, Operations, RegisterIntegration,
    SentBatch, SentInventory,
};
use kedge_artifact::time::Timestamp;
use kedge_model::integration::{
    AgentRegistration, Answer, Change, Health, Integration as StoredIntegration,
};
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_sha256::Sha256;
use kedge_state::integration as state;
use serde_json::{Map, Value};

/// A setting is a secret if its name contains one of these words.
const SECRET_WORDS: [&str; 5] = ["password", "passwd", "secret", "token", "credential"];

pub(super) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(register_integration)
        .add(handle_health_report)
        .add(list_integrations)
        .add(get_integration_by_id)
        .add(delete_integration)
}

/// Derives a registration's UUID, so that it is the same on every node and for every retry.
fn derive_uuid(registration: &str, instance: &str) -> String {
    let mut hash = Sha256::new();
    hash.update(registration.as_bytes());
    hash.update([0]);
    hash.update(instance.as_bytes());
    let hash = hash.finalize();
    let mut bytes = [0_u8; 16];
    bytes.copy_from_slice(&hash[..16]);
    // Version 8 is for custom UUID formats (RFC 9562, section 5.8).
    bytes[6] = (bytes[6] & 0x0f) | 0x80;
    bytes[8] = (bytes[8] & 0x3f) | 0x80;
    let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    let parts = [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]];
    parts.join("-")
}

/// Masks the secrets in an agent's settings, which must not be stored in plaintext.
fn mask_secrets(settings: Map<String, Value>) -> Map<String, Value> {
    let mask_setting = |(name, value): (String, Value)| {
        let lowercase = name.to_ascii_lowercase();
        (name, mask(value, SECRET_WORDS.iter().any(|word| lowercase.contains(word))))
    };
    settings.into_iter().map(mask_setting).collect()
}

/// The JSON parser limits the recursion depth.
fn mask(value: Value, is_secret: bool) -> Value {
    match value {
        Value::Object(settings) => Value::Object(mask_secrets(settings)),
        Value::Array(items) => items.into_iter().map(|item| mask(item, is_secret)).collect(),
        Value::String(text) if is_secret && !text.is_empty() => "******".into(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => value,
    }
}

fn reported_status(stored: &StoredIntegration) -> Option<IntegrationState> {
    let health = stored.health.as_ref()?;
    let state = if health.errors.is_empty() { "healthy" } else { "unhealthy" };
    let reason = health.errors.join("; ");
    Some(IntegrationState { state: state.to_owned(), reason, updated_at: None })
}

fn to_api_integration(stored: StoredIntegration, now: Timestamp) -> Integration {
    let (state, reason) = match (&stored.health, state::is_late(&stored, now)) {
        (_, true) => ("inactive", "the agent stopped reporting"),
        (None, false) => ("registered", ""),
        (Some(_), false) => ("active", ""),
    };
    let last_seen = stored.last_seen;
    let integration_status = IntegrationState {
        state: state.to_owned(),
        reason: reason.to_owned(),
        updated_at: Some(last_seen),
    };
    let reported_status = reported_status(&stored);
    let (uptime_ms, accounts) =
        stored.health.map_or_else(Default::default, |health| (health.uptime_ms, health.accounts));
    let about = stored.about;
    Integration {
        uuid: stored.uuid,
        kind: about.kind,
        name: about.name,
        description: about.description,
        version: about.version,
        reported_status,
        integration_status,
        started_at: about.started_at,
        last_seen,
        uptime: uptime_ms as f64 / 1_000.0,
        account_name: stored.account.0,
        username: if about.username.is_empty() { stored.user } else { about.username },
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

/// Converts seconds to milliseconds. The cast saturates, and maps NaN and negative values to 0.
fn to_milliseconds(seconds: f64) -> u64 {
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
        return Err(invalid_choice("type", INTEGRATION_TYPES));
    }
    let configuration = mask_secrets(configuration.unwrap_or_default());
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
    if about.registration_id.is_empty() {
        return Err(AppError::invalid("'registration_id' must not be empty"));
    }
    let register = Change::Register {
        account: caller.account.clone(),
        uuid: derive_uuid(&about.registration_id, &about.instance_id),
        about: Box::new(about),
    };
    let Answer::Registered(stored, is_new) = cx.change(caller.caller(), register).await? else {
        return Err(AppError::unexpected("an integration"));
    };
    let status = if is_new { 201 } else { 200 };
    Ok(Response::json(&to_api_integration(*stored, cx.system().now()))?.with_status(status))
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
    let health = Health { uptime_ms: to_milliseconds(uptime), errors, accounts };
    let account = caller.account.clone();
    let report = Change::Report { account, uuid, interval_s: health_report_interval, health };
    cx.propose(caller.caller(), report.into()).await?;
    Ok(())
}

async fn list_integrations(
    cx: &Context,
    caller: &Identity,
    ListIntegrations { query }: ListIntegrations,
) -> Result<IntegrationList, AppError> {
    let IntegrationsQuery { only_degraded } = query;
    let now = cx.system().now();
    let stored = cx.handle().read(|view| state::list(view, &caller.account))?.into_iter();
    let mut items: Vec<_> = stored.map(|stored| to_api_integration(stored, now)).collect();
    if only_degraded.unwrap_or_default() {
        items.retain(|it| {
            let is_unhealthy =
                it.reported_status.as_ref().is_some_and(|status| status.state == "unhealthy");
            is_unhealthy || it.integration_status.state == "inactive"
        });
    }
    Ok(IntegrationList { items })
}

async fn get_integration_by_id(
    cx: &Context,
    caller: &Identity,
    GetIntegrationById { integration_uuid: uuid }: GetIntegrationById,
) -> Result<Integration, AppError> {
    let stored = cx.handle().read(|view| state::get(view, &caller.account, &uuid))?;
    let code = RejectionCode::IntegrationNotFound;
    let stored = stored.ok_or_else(|| Rejection::new(code, "integration not found"))?;
    Ok(to_api_integration(stored, cx.system().now()))
}

/// Deletes an integration. An agent that still reports requires `force`.
async fn delete_integration(
    cx: &Context,
    caller: &Identity,
    DeleteIntegration { integration_uuid: uuid, query }: DeleteIntegration,
) -> Result<(), AppError> {
    let DeleteIntegrationQuery { force } = query;
    let force = force.unwrap_or_default();
    let delete = Change::Delete { account: caller.account.clone(), uuid, force };
    cx.propose(caller.caller(), delete.into()).await?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn uuids_are_derived_from_the_registration() {
        let one = derive_uuid("a", "b");
        assert_eq!((one.as_str(), one.len()), (derive_uuid("a", "b").as_str(), 36));
        assert_ne!(one, derive_uuid("ab", ""));
        assert_eq!(&one[14..15], "8");
    }

    #[test]
    fn secrets_in_settings_are_masked() {
        let settings = json!({
            "anchore": {"user": "a", "password": "hunter2", "http": {"insecure": true}},
            "apiToken": "x", "token": "", "tokens": ["x"],
            "registries": [{"host": "q.io", "password": "x"}],
        });
        let Value::Object(settings) = settings else { panic!("it is an object") };
        let clean = Value::Object(mask_secrets(settings));
        assert_eq!(clean["anchore"]["password"], "******");
        assert_eq!((&clean["apiToken"], &clean["token"]), (&json!("******"), &json!("")));
        assert_eq!(clean["tokens"], json!(["******"]));
        assert_eq!(clean["registries"], json!([{"host": "q.io", "password": "******"}]));
        assert_eq!(clean["anchore"]["http"]["insecure"], true);
    }
}
