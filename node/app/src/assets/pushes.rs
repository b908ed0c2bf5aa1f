//! Push notifications from registries, and the webhook secret that authenticates them.
//!
//! The operations belong to the repositories API, so `repositories` registers these handlers.

use crate::Context;
use crate::error::AppError;
use crate::handler::{Request, parse_json};
use crate::identity::Identity;
use crate::limits::{NOTICE_BODY_BYTES_MAX, NOTICE_TAGS_MAX};
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use http::header::AUTHORIZATION;
use kedge_actors::watches::{Push, PushOutcome};
use kedge_api::anchore::users::Secret;
use kedge_api::kedge::repositories::{
    CreateRegistryHook, DeleteRegistryHook, NoticeAnswer, NoticeQuery, RegistryHook, RegistryNotice,
};
use kedge_artifact::digest::Digest;
use kedge_artifact::reference::{Reference, repository_is_valid, tag_is_valid};
use kedge_model::account::AccountState;
use kedge_model::subscription::Change;
use kedge_model::tokens::AccountName;
use kedge_state::row::StateError;
use kedge_state::{account, subscription};
use serde_json::Value;
use std::collections::BTreeSet;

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

/// Parses a tag reference such as `host/path:tag`.
fn parse_reference(name: &str) -> Option<Push> {
    let reference: Reference = name.parse().ok()?;
    Some(push(&reference.registry, &reference.repository, reference.tag.as_deref()?))
}

/// Parses an event of CNCF Distribution, which sends a list of events. Azure sends a single event.
fn parse_distribution(event: &Value) -> Push {
    let target = (text(event, "/target/repository"), text(event, "/target/tag"));
    push(text(event, "/request/host"), target.0, target.1)
}

/// Parses an Amazon ECR event from EventBridge. The account and region determine the host.
fn parse_ecr(event: &Value) -> Push {
    let region = text(event, "/region");
    let suffix = if region.starts_with("cn-") { ".cn" } else { "" };
    let host = format!("{}.dkr.ecr.{region}.amazonaws.com{suffix}", text(event, "/account"));
    push(&host, text(event, "/detail/repository-name"), text(event, "/detail/image-tag"))
}

/// Parses Harbor's payload: `event_data` in its own format, or `data` in CloudEvents.
fn parse_harbor(data: &Value) -> Vec<Push> {
    let repository = text(data, "/repository/repo_full_name");
    let resources = data.get("resources").and_then(Value::as_array);
    let to_push = |resource: &Value| {
        let tag = text(resource, "/tag");
        let host = text(resource, "/resource_url").split('/').next().unwrap_or_default();
        push(host, repository, tag)
    };
    resources.into_iter().flatten().map(to_push).collect()
}

/// Parses a Quay notification. Older versions send a map from tag to image instead of a list.
fn parse_quay(notice: &Value, name: &str) -> Vec<Push> {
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

/// Parses the data of a Pub/Sub message from a Google registry.
fn parse_google(data: &str) -> Option<Push> {
    let event: Value = serde_json::from_slice(&STANDARD.decode(data).ok()?).ok()?;
    parse_reference(text(&event, "/tag"))
}

/// Returns the pushed tags in a notification, or an empty set for any other kind of notification.
fn parse_pushes(notice: &Value) -> BTreeSet<Push> {
    let mut pushes = Vec::new();
    // Distribution also reports pulls. Checking the tag would trigger another notification.
    let is_not_pull = |event: &&Value| text(event, "/action") != "pull";
    if let Some(events) = notice.get("events").and_then(Value::as_array) {
        pushes.extend(events.iter().filter(is_not_pull).map(parse_distribution));
    } else if notice.get("target").is_some() {
        pushes.extend(Some(notice).filter(is_not_pull).map(parse_distribution));
    } else if notice.get("push_data").is_some() {
        let repository = text(notice, "/repository/repo_name");
        pushes.push(push("docker.io", repository, text(notice, "/push_data/tag")));
    } else if let Some(data) = notice.get("event_data").or_else(|| notice.get("data")) {
        pushes.extend(parse_harbor(data));
    } else if let Some(name) = notice.get("docker_url").and_then(Value::as_str) {
        pushes.extend(parse_quay(notice, name));
    } else if text(notice, "/source") == "aws.ecr" {
        pushes.push(parse_ecr(notice));
    } else {
        pushes.extend(parse_google(text(notice, "/message/data")));
    }
    pushes.retain(|push| repository_is_valid(&push.repository) && tag_is_valid(&push.tag));
    pushes.into_iter().collect()
}

/// Replaces the account's webhook secret. Only its hash is stored, so it cannot be read again.
pub(super) async fn create_registry_hook(
    cx: &Context,
    caller: &Identity,
    _: CreateRegistryHook,
) -> Result<RegistryHook, AppError> {
    let mut random = [0; 32];
    getrandom::fill(&mut random).map_err(|error| AppError::internal(error.to_string()))?;
    let account = URL_SAFE_NO_PAD.encode(&caller.account.0);
    let secret = format!("{account}.{}", URL_SAFE_NO_PAD.encode(random));
    let hash = *Digest::of(secret.as_bytes()).as_bytes();
    let account = caller.account.clone();
    cx.change(caller.caller(), Change::PutHook { account, hash }).await?;
    let base = cx.options().base_url.trim_end_matches('/');
    let url = format!("{base}/kedge/v1/registry-notices?secret={secret}");
    Ok(RegistryHook { url: Secret::new(url), secret: Secret::new(secret) })
}

pub(super) async fn delete_registry_hook(
    cx: &Context,
    caller: &Identity,
    _: DeleteRegistryHook,
) -> Result<(), AppError> {
    let account = caller.account.clone();
    cx.change(caller.caller(), Change::DeleteHook { account }).await?;
    Ok(())
}

/// Extracts the secret from an `Authorization` header: a bearer token, a basic password with any
/// user name, or the bare value. Registries differ in which of these forms users can configure.
fn parse_secret(header: &str) -> String {
    let (scheme, rest) = header.split_once(' ').unwrap_or(("", header));
    if scheme.eq_ignore_ascii_case("basic")
        && let Ok(login) = STANDARD.decode(rest.trim())
        && let Ok(login) = String::from_utf8(login)
        && let Some((_, password)) = login.split_once(':')
    {
        return password.to_owned();
    }
    rest.trim().to_owned()
}

/// Returns the enabled account that owns the secret.
fn authenticate_hook(cx: &Context, secret: &str) -> Result<AccountName, AppError> {
    let name = secret.split_once('.').and_then(|(name, _)| URL_SAFE_NO_PAD.decode(name).ok());
    let name = name.and_then(|name| String::from_utf8(name).ok()).unwrap_or_default();
    let name = AccountName(name);
    let stored = cx.handle().read(|view| {
        let account = account::get(view, &name)?;
        let is_enabled = account.is_some_and(|it| it.state == AccountState::Enabled);
        let hook = subscription::hook(view, &name)?;
        Ok::<_, StateError>(hook.filter(|_| is_enabled))
    })?;
    // Comparing hashes keeps the timing from revealing the secret.
    let hash = *Digest::of(secret.as_bytes()).as_bytes();
    match stored.is_some_and(|hook| hook.hash == hash) {
        true => Ok(name),
        false => Err(AppError::refused(403, "hook_refused", "invalid registry webhook secret")),
    }
}

/// Triggers an immediate check of the watched tags in a notification, and ignores other tags.
/// Returns 503 under load, so that the registry retries.
pub(super) async fn registry_notice(
    cx: &Context,
    mut request: Request,
    RegistryNotice { query }: RegistryNotice,
) -> Result<NoticeAnswer, AppError> {
    let NoticeQuery { secret } = query;
    let header = request.headers.get(AUTHORIZATION).and_then(|value| value.to_str().ok());
    let secret = secret.map(Secret::into_text).or_else(|| header.map(parse_secret));
    let body = request.read_body(NOTICE_BODY_BYTES_MAX, "push notifications").await?;
    let notice: Value = parse_json(&body)?;
    let account = authenticate_hook(cx, &secret.unwrap_or_default())?;
    let pushes = parse_pushes(&notice);
    if pushes.len() > NOTICE_TAGS_MAX {
        let text = format!("too many tags in one push notification (limit: {NOTICE_TAGS_MAX})");
        return Err(AppError::invalid(text));
    }
    let mut response = NoticeAnswer::default();
    for push in pushes {
        match cx.system().watches().pushed(&account, &push).await? {
            PushOutcome::Accepted => response.accepted += 1,
            PushOutcome::Unwatched => response.ignored += 1,
            PushOutcome::Busy => {
                let text = "too many concurrent push notifications; try again";
                return Err(AppError::refused(503, "busy", text));
            }
        }
    }
    Ok(response)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn pushed_tags(notice: &Value) -> Vec<String> {
        let name = |push: &Push| format!("{}/{}:{}", push.registry, push.repository, push.tag);
        parse_pushes(notice).iter().map(name).collect()
    }

    /// The payloads follow each registry's documentation.
    #[test]
    fn parses_the_format_of_every_registry() {
        let event = json!({"action": "push", "target": {"repository": "team/app", "tag": "1"},
            "request": {"host": "Q.io:5000", "method": "PUT"}});
        let by_digest = json!({"target": {"repository": "team/app"}, "request": {"host": "q.io"}});
        assert_eq!(pushed_tags(&json!({"events": [event, by_digest]})), ["q.io:5000/team/app:1"]);
        assert_eq!(pushed_tags(&event), ["q.io:5000/team/app:1"], "Azure");
        let pull = json!({"action": "pull", "target": {"repository": "team/app", "tag": "1"},
            "request": {"host": "q.io", "method": "HEAD"}});
        assert!(
            pushed_tags(&json!({"events": [pull]})).is_empty() && pushed_tags(&pull).is_empty()
        );
        let hub = json!({"push_data": {"tag": "latest"}, "repository": {"repo_name": "team/app"}});
        assert_eq!(pushed_tags(&hub), ["docker.io/team/app:latest"]);
        let data = json!({"resources": [{"tag": "1", "resource_url": "h.io/team/app:1"}],
            "repository": {"repo_full_name": "team/app"}});
        assert_eq!(
            pushed_tags(&json!({"type": "PUSH_ARTIFACT", "event_data": data})),
            ["h.io/team/app:1"]
        );
        let cloud = json!({"specversion": "1.0", "type": "harbor.artifact.pushed", "data": data});
        assert_eq!(pushed_tags(&cloud), ["h.io/team/app:1"]);
        let quay = json!({"docker_url": "quay.io/team/app", "updated_tags": ["1", "2"]});
        assert_eq!(pushed_tags(&quay), ["quay.io/team/app:1", "quay.io/team/app:2"]);
        let old = json!({"docker_url": "quay.io/team/app", "updated_tags": {"1": "b750"}});
        assert_eq!(pushed_tags(&old), ["quay.io/team/app:1"]);
        let ecr = json!({"source": "aws.ecr", "account": "123456789012", "region": "eu-west-1",
            "detail": {"repository-name": "app", "image-tag": "1", "action-type": "PUSH"}});
        assert_eq!(pushed_tags(&ecr), ["123456789012.dkr.ecr.eu-west-1.amazonaws.com/app:1"]);
        let payload = r#"{"action":"INSERT","tag":"europe-docker.pkg.dev/p/r/app:1"}"#;
        let google = json!({"message": {"data": STANDARD.encode(payload)}, "subscription": "s"});
        assert_eq!(pushed_tags(&google), ["europe-docker.pkg.dev/p/r/app:1"]);
    }

    #[test]
    fn malformed_names_are_ignored() {
        let tags = json!(["../../x", "", "a?b", "a/b", "x".repeat(129), "1"]);
        let quay = |name: &str| pushed_tags(&json!({"docker_url": name, "updated_tags": tags}));
        assert_eq!(quay("q.io/team/app"), ["q.io/team/app:1"]);
        for name in ["q.io/team/../app", "q.io/app?x", "q.io/"] {
            assert_eq!(quay(name), [""; 0], "{name}");
        }
    }

    #[test]
    fn other_notifications_are_ignored() {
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
            assert_eq!(pushed_tags(&notice), [""; 0], "{notice}");
        }
    }

    #[test]
    fn parses_every_form_of_the_authorization_header() {
        let basic = format!("Basic {}", STANDARD.encode("any:s.1"));
        for header in ["Bearer s.1", "bearer s.1", "s.1", &basic] {
            assert_eq!(parse_secret(header), "s.1", "{header}");
        }
        assert_eq!(parse_secret("Basic ???"), "???");
    }
}
