//! Agents that run elsewhere: they register, and report how they are.

pub(crate) mod anchore;

use crate::Context;
use crate::error::AppError;
use crate::identity::Identity;
use kedge_model::command::{Command, Response, entities};
use kedge_model::integration::{Answer, Change};
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_sha256::Sha256;
use kedge_state::integration as state;
use serde_json::{Map, Value};

pub(crate) use kedge_model::integration::{AgentRegistration, Health, Integration};
pub(crate) use kedge_state::integration::is_late;

/// Words in the names of settings that hold secrets.
const SECRETS: [&str; 5] = ["password", "passwd", "secret", "token", "credential"];

fn change(change: Change) -> Command {
    Command::Entity(Box::new(entities::Change::Integration(change)))
}

/// The id of a registration: the same on every node, however often an agent registers.
fn uuid(registration: &str, instance: &str) -> String {
    let mut hash = Sha256::new();
    hash.update(registration.as_bytes());
    hash.update([0]);
    hash.update(instance.as_bytes());
    let hash = hash.finalize();
    let mut bytes = [0_u8; 16];
    bytes.copy_from_slice(&hash[..16]);
    // RFC 9562, 5.8: version 8 is for ids made in one's own way.
    bytes[6] = (bytes[6] & 0x0f) | 0x80;
    bytes[8] = (bytes[8] & 0x3f) | 0x80;
    let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    let parts = [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]];
    parts.join("-")
}

/// Settings without what must not be stored in clear.
pub(crate) fn without_secrets(settings: Map<String, Value>) -> Map<String, Value> {
    let is_secret = |name: &str| {
        let name = name.to_ascii_lowercase();
        SECRETS.iter().any(|word| name.contains(word))
    };
    let clean = |(name, value): (String, Value)| match value {
        Value::Object(inner) => (name, Value::Object(without_secrets(inner))),
        Value::String(text) if !text.is_empty() && is_secret(&name) => (name, "******".into()),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) | Value::Array(_) => {
            (name, value)
        }
    };
    settings.into_iter().map(clean).collect()
}

/// Registers an agent. Answers it, and whether it is a new one.
///
/// # Errors
/// 400 for a malformed registration, 403, 409 when another user has registered it.
pub(crate) async fn register_integration(
    cx: &Context,
    caller: &Identity,
    about: AgentRegistration,
) -> Result<(Integration, bool), AppError> {
    cx.allow(caller, Permission::RegisterIntegration)?;
    if about.registration_id.is_empty() {
        return Err(AppError::invalid("'registration_id' must not be empty"));
    }
    let register = Change::Register {
        account: caller.account.clone(),
        uuid: uuid(&about.registration_id, &about.instance_id),
        about: Box::new(about),
    };
    let answer = cx.propose(caller.caller(), change(register)).await?;
    let Response::Entity(answer) = answer else {
        return Err(AppError::unexpected("an integration"));
    };
    let entities::Answer::Integration(Answer::Registered(known, is_new)) = *answer else {
        return Err(AppError::unexpected("an integration"));
    };
    Ok((*known, is_new))
}

/// Keeps the report of an agent.
///
/// # Errors
/// 400, 403, 404 when it is not registered.
pub(crate) async fn report_health(
    cx: &Context,
    caller: &Identity,
    uuid: &str,
    interval_s: u32,
    health: Health,
) -> Result<(), AppError> {
    cx.allow(caller, Permission::ReportHealth)?;
    let (account, uuid) = (caller.account.clone(), uuid.to_owned());
    let report = Change::Report { account, uuid, interval_s, health };
    cx.propose(caller.caller(), change(report)).await.map(drop)
}

/// The account's agents.
///
/// # Errors
/// 403.
pub(crate) fn list_integrations(
    cx: &Context,
    caller: &Identity,
) -> Result<Vec<Integration>, AppError> {
    cx.allow(caller, Permission::ListIntegrations)?;
    Ok(cx.handle().read(|view| state::list(view, &caller.account))?)
}

/// One agent.
///
/// # Errors
/// 403, 404.
pub(crate) fn get_integration(
    cx: &Context,
    caller: &Identity,
    uuid: &str,
) -> Result<Integration, AppError> {
    cx.allow(caller, Permission::GetIntegration)?;
    let found = cx.handle().read(|view| state::get(view, &caller.account, uuid))?;
    let code = RejectionCode::IntegrationNotFound;
    found.ok_or_else(|| Rejection::new(code, "integration not found").into())
}

/// Forgets an agent; one that reports only with `force`.
///
/// # Errors
/// 400, 403, 404.
pub(crate) async fn delete_integration(
    cx: &Context,
    caller: &Identity,
    uuid: &str,
    force: bool,
) -> Result<(), AppError> {
    let (account, uuid) = (caller.account.clone(), uuid.to_owned());
    let delete = Change::Delete { account, uuid, force };
    cx.propose(caller.caller(), change(delete)).await.map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn ids_follow_from_the_registration() {
        let one = uuid("a", "b");
        assert_eq!((one.as_str(), one.len()), (uuid("a", "b").as_str(), 36));
        assert_ne!(one, uuid("ab", ""));
        assert_eq!(&one[14..15], "8");
    }

    #[test]
    fn secrets_in_settings_are_not_kept() {
        let settings = json!({
            "anchore": {"user": "a", "password": "hunter2", "http": {"insecure": true}},
            "apiToken": "x", "token": "",
        });
        let Value::Object(settings) = settings else { panic!("it is an object") };
        let clean = Value::Object(without_secrets(settings));
        assert_eq!(clean["anchore"]["password"], "******");
        assert_eq!((&clean["apiToken"], &clean["token"]), (&json!("******"), &json!("")));
        assert_eq!(clean["anchore"]["http"]["insecure"], true);
    }
}
