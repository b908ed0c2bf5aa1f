//! Notices of registries: what was pushed, as each kind of registry writes it, and the secret that
//! they come with.

use crate::Context;
use crate::assets::subscriptions;
use crate::error::AppError;
use crate::identity::Identity;
use crate::limits::PUSHES_TOLD_MAX;
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use kedge_actors::watches::{Push, PushOutcome};
use kedge_artifact::digest::Digest;
use kedge_artifact::reference::{Reference, repository_is_valid, tag_is_valid};
use kedge_model::account::AccountState;
use kedge_model::permission::Permission;
use kedge_model::subscription::Change;
use kedge_model::tokens::AccountName;
use kedge_state::row::StateError;
use kedge_state::{account, subscription};
use serde_json::Value;
use std::collections::BTreeSet;

/// What became of the tags in a notice.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Noticed {
    /// Tags that are looked at now.
    pub accepted: usize,
    /// Tags that nobody watches.
    pub ignored: usize,
}

fn text<'a>(value: &'a Value, pointer: &str) -> &'a str {
    value.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}

fn push(registry: &str, repository: &str, tag: &str) -> Push {
    Push {
        registry: registry.to_ascii_lowercase(),
        repository: repository.to_owned(),
        tag: tag.to_owned(),
    }
}

/// What a full name of a tag says, such as `host/path:tag`.
fn of_reference(name: &str) -> Option<Push> {
    let reference: Reference = name.parse().ok()?;
    Some(push(&reference.registry, &reference.repository, reference.tag.as_deref()?))
}

/// distribution sends a list of such events, Azure one of them.
fn of_distribution(event: &Value) -> Push {
    let target = (text(event, "/target/repository"), text(event, "/target/tag"));
    push(text(event, "/request/host"), target.0, target.1)
}

/// Amazon ECR by way of EventBridge. The registry's name follows from account and region.
fn of_ecr(event: &Value) -> Push {
    let region = text(event, "/region");
    let end = if region.starts_with("cn-") { ".cn" } else { "" };
    let host = format!("{}.dkr.ecr.{region}.amazonaws.com{end}", text(event, "/account"));
    push(&host, text(event, "/detail/repository-name"), text(event, "/detail/image-tag"))
}

/// Harbor, in its own format (`event_data`) and as CloudEvents (`data`).
fn of_harbor(data: &Value) -> Vec<Push> {
    let repository = text(data, "/repository/repo_full_name");
    let resources = data.get("resources").and_then(Value::as_array);
    let one = |resource: &Value| {
        let tag = text(resource, "/tag");
        let host = text(resource, "/resource_url").split('/').next().unwrap_or_default();
        push(host, repository, tag)
    };
    resources.into_iter().flatten().map(one).collect()
}

/// Quay names the tags, older ones with their images.
fn of_quay(notice: &Value, name: &str) -> Vec<Push> {
    let tags: Vec<&str> = match notice.get("updated_tags") {
        Some(Value::Array(tags)) => tags.iter().filter_map(Value::as_str).collect(),
        Some(Value::Object(tags)) => tags.keys().map(String::as_str).collect(),
        Some(Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_)) | None => {
            Vec::new()
        }
    };
    let (host, repository) = name.split_once('/').unwrap_or_default();
    tags.into_iter().map(|tag| push(host, repository, tag)).collect()
}

/// Google sends what its registries say in a message of Pub/Sub.
fn of_google(data: &str) -> Option<Push> {
    let event: Value = serde_json::from_slice(&STANDARD.decode(data).ok()?).ok()?;
    of_reference(text(&event, "/tag"))
}

/// The tags that a notice is about; none when it is about something else.
fn read(notice: &Value) -> BTreeSet<Push> {
    let mut pushes = Vec::new();
    // distribution tells of pulls, too: to look at a tag for that would cause the next notice.
    let is_news = |event: &&Value| text(event, "/action") != "pull";
    if let Some(events) = notice.get("events").and_then(Value::as_array) {
        pushes.extend(events.iter().filter(is_news).map(of_distribution));
    } else if notice.get("target").is_some() {
        pushes.extend(Some(notice).filter(is_news).map(of_distribution));
    } else if notice.get("push_data").is_some() {
        let repository = text(notice, "/repository/repo_name");
        pushes.push(push("docker.io", repository, text(notice, "/push_data/tag")));
    } else if let Some(data) = notice.get("event_data").or_else(|| notice.get("data")) {
        pushes.extend(of_harbor(data));
    } else if let Some(name) = notice.get("docker_url").and_then(Value::as_str) {
        pushes.extend(of_quay(notice, name));
    } else if text(notice, "/source") == "aws.ecr" {
        pushes.push(of_ecr(notice));
    } else {
        pushes.extend(of_google(text(notice, "/message/data")));
    }
    pushes.retain(|push| repository_is_valid(&push.repository) && tag_is_valid(&push.tag));
    pushes.into_iter().collect()
}

/// Makes the secret with which registries tell of pushes to the account; one before ends. Answers
/// it; it is nowhere to be read later.
///
/// # Errors
/// 403.
pub(crate) async fn create_registry_hook(
    cx: &Context,
    caller: &Identity,
) -> Result<String, AppError> {
    cx.allow(caller, Permission::CreateRepository)?;
    let mut random = [0; 32];
    getrandom::fill(&mut random).map_err(|error| AppError::internal(error.to_string()))?;
    let account = URL_SAFE_NO_PAD.encode(&caller.account.0);
    let secret = format!("{account}.{}", URL_SAFE_NO_PAD.encode(random));
    let hash = *Digest::of(secret.as_bytes()).as_bytes();
    let account = caller.account.clone();
    subscriptions::change_subscription(cx, caller, Change::PutHook { account, hash }).await?;
    Ok(secret)
}

/// Takes the secret back: notices with it are refused.
///
/// # Errors
/// 403.
pub(crate) async fn delete_registry_hook(cx: &Context, caller: &Identity) -> Result<(), AppError> {
    cx.allow(caller, Permission::CreateRepository)?;
    let account = caller.account.clone();
    subscriptions::change_subscription(cx, caller, Change::DeleteHook { account }).await?;
    Ok(())
}

/// The account whose secret it is.
fn account_of_hook(cx: &Context, secret: &str) -> Result<AccountName, AppError> {
    let name = secret.split_once('.').and_then(|(name, _)| URL_SAFE_NO_PAD.decode(name).ok());
    let name = name.and_then(|name| String::from_utf8(name).ok()).unwrap_or_default();
    let name = AccountName(name);
    let known = cx.handle().read(|view| {
        let account = account::get(view, &name)?;
        let is_enabled = account.is_some_and(|it| it.state == AccountState::Enabled);
        let hook = subscription::hook(view, &name)?;
        Ok::<_, StateError>(hook.filter(|_| is_enabled))
    })?;
    // Hashes are compared, so the time that takes tells nothing of the secret.
    let hash = *Digest::of(secret.as_bytes()).as_bytes();
    match known.is_some_and(|hook| hook.hash == hash) {
        true => Ok(name),
        false => Err(AppError::refused(403, "hook_refused", "invalid registry webhook secret")),
    }
}

/// Takes a notice of a registry. Tags that are watched are looked at now; all others are ignored.
///
/// # Errors
/// 403 for a wrong secret, 400 for too many tags, 503 when there is too much to do: the registry
/// tells again.
pub(crate) async fn registry_notice(
    cx: &Context,
    secret: &str,
    notice: &Value,
) -> Result<Noticed, AppError> {
    let account = account_of_hook(cx, secret)?;
    let pushes = read(notice);
    if pushes.len() > PUSHES_TOLD_MAX {
        let text = format!("too many tags in one push notification (limit: {PUSHES_TOLD_MAX})");
        return Err(AppError::invalid(text));
    }
    let mut noticed = Noticed::default();
    for push in pushes {
        match cx.system().watches().pushed(&account, &push).await? {
            PushOutcome::Accepted => noticed.accepted += 1,
            PushOutcome::Unwatched => noticed.ignored += 1,
            PushOutcome::Busy => {
                let text = "too many concurrent push notifications; try again";
                return Err(AppError::refused(503, "busy", text));
            }
        }
    }
    Ok(noticed)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn of(notice: &Value) -> Vec<String> {
        let name = |push: &Push| format!("{}/{}:{}", push.registry, push.repository, push.tag);
        read(notice).iter().map(name).collect()
    }

    /// The forms are those of each registry's documentation.
    #[test]
    fn every_registry_is_understood() {
        let event = json!({"action": "push", "target": {"repository": "team/app", "tag": "1"},
            "request": {"host": "Q.io:5000", "method": "PUT"}});
        let by_digest = json!({"target": {"repository": "team/app"}, "request": {"host": "q.io"}});
        assert_eq!(of(&json!({"events": [event, by_digest]})), ["q.io:5000/team/app:1"]);
        assert_eq!(of(&event), ["q.io:5000/team/app:1"], "Azure");
        let pull = json!({"action": "pull", "target": {"repository": "team/app", "tag": "1"},
            "request": {"host": "q.io", "method": "HEAD"}});
        assert!(of(&json!({"events": [pull]})).is_empty() && of(&pull).is_empty());
        let hub = json!({"push_data": {"tag": "latest"}, "repository": {"repo_name": "team/app"}});
        assert_eq!(of(&hub), ["docker.io/team/app:latest"]);
        let data = json!({"resources": [{"tag": "1", "resource_url": "h.io/team/app:1"}],
            "repository": {"repo_full_name": "team/app"}});
        assert_eq!(of(&json!({"type": "PUSH_ARTIFACT", "event_data": data})), ["h.io/team/app:1"]);
        let cloud = json!({"specversion": "1.0", "type": "harbor.artifact.pushed", "data": data});
        assert_eq!(of(&cloud), ["h.io/team/app:1"]);
        let quay = json!({"docker_url": "quay.io/team/app", "updated_tags": ["1", "2"]});
        assert_eq!(of(&quay), ["quay.io/team/app:1", "quay.io/team/app:2"]);
        let old = json!({"docker_url": "quay.io/team/app", "updated_tags": {"1": "b750"}});
        assert_eq!(of(&old), ["quay.io/team/app:1"]);
        let ecr = json!({"source": "aws.ecr", "account": "123456789012", "region": "eu-west-1",
            "detail": {"repository-name": "app", "image-tag": "1", "action-type": "PUSH"}});
        assert_eq!(of(&ecr), ["123456789012.dkr.ecr.eu-west-1.amazonaws.com/app:1"]);
        let said = r#"{"action":"INSERT","tag":"europe-docker.pkg.dev/p/r/cx:1"}"#;
        let google = json!({"message": {"data": STANDARD.encode(said)}, "subscription": "s"});
        assert_eq!(of(&google), ["europe-docker.pkg.dev/p/r/app:1"]);
    }

    #[test]
    fn malformed_names_are_ignored() {
        let tags = json!(["../../x", "", "a?b", "a/b", "x".repeat(129), "1"]);
        let quay = |name: &str| of(&json!({"docker_url": name, "updated_tags": tags}));
        assert_eq!(quay("q.io/team/app"), ["q.io/team/app:1"]);
        for name in ["q.io/team/../app", "q.io/app?x", "q.io/"] {
            assert_eq!(quay(name), [""; 0], "{name}");
        }
    }

    #[test]
    fn what_is_no_push_is_ignored() {
        for notice in [
            json!({"action": "ping"}),
            json!({"events": [1, null, {}]}),
            json!({"event_data": []}),
            json!({"docker_url": 7, "updated_tags": 7}),
            json!({"message": {"data": "e30="}}),
            json!({"message": {"data": "no base64"}}),
            json!([]),
            json!("text"),
        ] {
            assert_eq!(of(&notice), [""; 0], "{notice}");
        }
    }
}
