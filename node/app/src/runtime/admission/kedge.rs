//! Admission webhooks, and what Kubernetes asks them.

use crate::Context;
use crate::error::AppError;
use crate::handler::{Handlers, Request};
use crate::identity::Identity;
use crate::limits::{ADMISSION_BODY_BYTES_MAX, WARNING_CHARS_MAX, WARNINGS_MAX};
use crate::runtime::admission;
use crate::runtime::admission::review;
use crate::runtime::admission::{Mode, Outcome, Pin, Review, Reviewed, WebhookView, missing};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::header::{AUTHORIZATION, CONTENT_LENGTH};
use kedge_api::anchore::users::Secret;
use kedge_api::kedge::admission::{
    AdmissionRule, AdmissionRules, AdmissionWebhook, AdmissionWebhookList, DeleteAdmissionWebhook,
    GetAdmissionWebhook, ListAdmissionWebhooks, Operations, ParsedReview, PinAdmission,
    PutAdmissionWebhook, PutWebhookQuery, ReviewAdmission, ReviewQuery, WebhookAddress,
    parse_review,
};
use kedge_model::admission::{Rule, Webhook};
use serde_json::{Map, Value, json};
use std::time::Duration;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(list_admission_webhooks)
        .add(get_admission_webhook)
        .add(put_admission_webhook)
        .add(delete_admission_webhook)
        .add_http(review_admission)
        .add_http(pin_admission)
}

fn word<T: Copy>(
    name: &str,
    given: &str,
    all: &[T],
    text: fn(T) -> &'static str,
) -> Result<T, AppError> {
    all.iter().copied().find(|it| text(*it) == given).ok_or_else(|| {
        let known: Vec<&str> = all.iter().map(|it| text(*it)).collect();
        AppError::Malformed(format!("{name} must be one of {}", known.join(", ")))
    })
}

fn outcome(name: &str, given: &str) -> Result<Outcome, AppError> {
    word(name, given, &Outcome::ALL, Outcome::as_str)
}

fn rule(rule: AdmissionRule) -> Result<Rule, AppError> {
    let AdmissionRule {
        name,
        namespaces,
        labels,
        service_accounts,
        images,
        mode,
        policy_id,
        failed,
        unknown,
        pin,
    } = rule;
    let mode = match mode.as_deref() {
        None => Mode::Policy,
        Some(given) => word("mode", given, &Mode::ALL, Mode::as_str)?,
    };
    let failed = match failed.as_deref() {
        None => Outcome::Block,
        Some(given) => outcome("failed", given)?,
    };
    let unknown = match unknown.as_deref() {
        None => failed,
        Some(given) => outcome("unknown", given)?,
    };
    let pin = match pin.as_deref() {
        None => Pin::Off,
        Some(given) => word("pin", given, &Pin::ALL, Pin::as_str)?,
    };
    Ok(Rule {
        name,
        namespaces,
        labels,
        service_accounts,
        images,
        mode,
        policy: policy_id.unwrap_or_default(),
        failed,
        unknown,
        pin,
    })
}

fn shown(rule: Rule) -> AdmissionRule {
    AdmissionRule {
        name: rule.name,
        namespaces: rule.namespaces,
        labels: rule.labels,
        service_accounts: rule.service_accounts,
        images: rule.images,
        mode: Some(rule.mode.as_str().to_owned()),
        policy_id: Some(rule.policy).filter(|policy| !policy.is_empty()),
        failed: Some(rule.failed.as_str().to_owned()),
        unknown: Some(rule.unknown.as_str().to_owned()),
        pin: Some(rule.pin.as_str().to_owned()),
    }
}

/// The path of an address, each part of it encoded.
fn path(webhook: &Webhook, key: &str) -> Option<Secret> {
    let mut url = url::Url::parse("http://node/kedge/v1/admission").ok()?;
    url.path_segments_mut().ok()?.extend([&webhook.account.0, &webhook.name, key]);
    Some(Secret::new(url.path().to_owned()))
}

fn webhook(webhook: Webhook, key: Option<String>) -> AdmissionWebhook {
    let path = key.and_then(|key| path(&webhook, &key));
    AdmissionWebhook {
        name: webhook.name,
        account_name: webhook.account.0,
        path,
        rules: webhook.rules.into_iter().map(shown).collect(),
        unmatched: webhook.unmatched.as_str().to_owned(),
        created_at: webhook.created_at,
        last_updated: webhook.last_updated,
    }
}

async fn list_admission_webhooks(
    cx: &Context,
    caller: &Identity,
    _: ListAdmissionWebhooks,
) -> Result<AdmissionWebhookList, AppError> {
    let found = admission::list_webhooks(cx, caller)?;
    let webhooks = found.into_iter().map(|found| webhook(found, None)).collect();
    Ok(AdmissionWebhookList { webhooks })
}

async fn get_admission_webhook(
    cx: &Context,
    caller: &Identity,
    GetAdmissionWebhook { webhook: name }: GetAdmissionWebhook,
) -> Result<AdmissionWebhook, AppError> {
    Ok(webhook(admission::get_webhook(cx, caller, &name)?, None))
}

async fn put_admission_webhook(
    cx: &Context,
    caller: &Identity,
    PutAdmissionWebhook { webhook: name, query, body }: PutAdmissionWebhook,
) -> Result<AdmissionWebhook, AppError> {
    let PutWebhookQuery { renew } = query;
    let AdmissionRules { rules, unmatched } = body;
    let unmatched = outcome("unmatched", &unmatched)?;
    let rules = rules.into_iter().map(rule).collect::<Result<Vec<_>, _>>()?;
    let renew = renew.unwrap_or_default();
    let put = admission::put_webhook(cx, caller, &name, rules, unmatched, renew).await?;
    let WebhookView { webhook: stored, key } = put;
    Ok(webhook(stored, key))
}

async fn delete_admission_webhook(
    cx: &Context,
    caller: &Identity,
    DeleteAdmissionWebhook { webhook: name }: DeleteAdmissionWebhook,
) -> Result<(), AppError> {
    admission::delete_webhook(cx, caller, &name).await?;
    Ok(())
}

/// A duration as Go writes it, as far as Kubernetes uses that: `10s`, `1m30s`, `500ms`.
fn duration(text: &str) -> Option<Duration> {
    let mut total = Duration::ZERO;
    let mut rest = text;
    while !rest.is_empty() {
        let end = rest.find(|c: char| !c.is_ascii_digit())?;
        let count: u64 = rest[..end].parse().ok()?;
        rest = &rest[end..];
        let end = rest.find(|c: char| c.is_ascii_digit()).unwrap_or(rest.len());
        let unit_ms = match &rest[..end] {
            "ms" => 1,
            "s" => 1_000,
            "m" => 60_000,
            _ => return None,
        };
        rest = &rest[end..];
        total = total.checked_add(Duration::from_millis(count.checked_mul(unit_ms)?))?;
    }
    Some(total)
}

async fn review_admission(
    cx: &Context,
    request: Request,
    ReviewAdmission { account, webhook, key, query }: ReviewAdmission,
) -> Result<Value, AppError> {
    review(cx, account, webhook, key, &query, request, false).await
}

async fn pin_admission(
    cx: &Context,
    request: Request,
    PinAdmission { account, webhook, key, query }: PinAdmission,
) -> Result<Value, AppError> {
    review(cx, account, webhook, key, &query, request, true).await
}

async fn review(
    cx: &Context,
    account: String,
    name: String,
    key: String,
    query: &ReviewQuery,
    mut request: Request,
    is_pinning: bool,
) -> Result<Value, AppError> {
    let ReviewQuery { timeout } = query;
    let headers = &request.headers;
    let [authorization, length] =
        [AUTHORIZATION, CONTENT_LENGTH].map(|name| headers.get(name)?.to_str().ok());
    let address = WebhookAddress::read([&account, &name, &key], authorization);
    let WebhookAddress { account, name, key } = address.ok_or_else(missing)?;
    let budget = admission::authorize_review(cx, &account, &name, &key)?;
    let reserve = |bytes| {
        let limit = "admission review memory";
        budget.reserve(bytes).ok_or(AppError::AccountOverloaded { limit })
    };
    let limit = ADMISSION_BODY_BYTES_MAX;
    let length = length.and_then(|text| text.parse::<usize>().ok()).unwrap_or(limit);
    // Once for the body, and once for the strings that are copied from it.
    let _body_memory = reserve(2 * length.min(limit))?;
    let parsed = parse_review(&request.read_body(limit, "admission reviews").await?);
    let malformed = |error| AppError::Malformed(format!("the body is not valid JSON: {error}"));
    let (mut asked, _tree_memory) = match parsed.map_err(malformed)? {
        ParsedReview::Complete { review, tree_bytes } => (review, reserve(tree_bytes)?),
        ParsedReview::Denied(denial) => return Ok(denial),
    };
    let patience = timeout.as_deref().and_then(duration);
    let place = (account.as_str(), name.as_str(), key.as_str());
    let kind = asked["kind"].as_str().unwrap_or_default().to_owned();
    match kind.as_str() {
        "AdmissionReview" => {
            let request = asked["request"].take();
            let Some(uid) = request["uid"].as_str().filter(|uid| !uid.is_empty()) else {
                let text = "'uid' is a required property - 'request'".to_owned();
                return Err(AppError::Malformed(text));
            };
            let uid = uid.to_owned();
            let reviewed =
                review::review_admission(cx, place, of_object(request, is_pinning), patience)
                    .await?;
            Ok(json!({
                "apiVersion": asked["apiVersion"],
                "kind": kind,
                "response": admission_response(&uid, reviewed),
            }))
        }
        "ImageReview" => {
            let review = of_images(&asked["spec"]);
            let reviewed = review::review_admission(cx, place, review, patience).await?;
            let mut status = Map::new();
            status.insert("allowed".to_owned(), (reviewed.outcome < Outcome::Block).into());
            if reviewed.outcome == Outcome::Block {
                status.insert("reason".to_owned(), reviewed.reason.into());
            }
            let version = &asked["apiVersion"];
            Ok(json!({"apiVersion": version, "kind": kind, "status": status}))
        }
        _ => {
            let text = "'kind' must be AdmissionReview or ImageReview".to_owned();
            Err(AppError::Malformed(text))
        }
    }
}

fn of_object(mut request: Value, is_pinning: bool) -> Review {
    Review::Object {
        object: request["object"].take(),
        old: request["oldObject"].take(),
        namespace: request["namespace"].as_str().unwrap_or_default().to_owned(),
        user: request["userInfo"]["username"].as_str().unwrap_or_default().to_owned(),
        is_dry_run: request["dryRun"].as_bool().unwrap_or_default(),
        is_pinning,
    }
}

fn of_images(spec: &Value) -> Review {
    let containers = spec["containers"].as_array().into_iter().flatten();
    let annotations = spec["annotations"].as_object().into_iter().flatten();
    let pair = |(key, value): (&String, &Value)| Some(format!("{key}={}", value.as_str()?));
    Review::Images {
        images: containers.filter_map(|it| Some(it["image"].as_str()?.to_owned())).collect(),
        annotations: annotations.filter_map(pair).collect(),
        namespace: spec["namespace"].as_str().unwrap_or_default().to_owned(),
    }
}

fn admission_response(uid: &str, reviewed: Reviewed) -> Value {
    let Reviewed { outcome, reason, warnings, digests, renamed, would_pin } = reviewed;
    let is_allowed = outcome < Outcome::Block;
    let mut response = json!({"uid": uid, "allowed": is_allowed});
    if !is_allowed {
        response["status"] = json!({"code": 403, "reason": "Forbidden", "message": reason});
    }
    if !warnings.is_empty() {
        let cut = |text: &String| text.chars().take(WARNING_CHARS_MAX).collect::<String>();
        response["warnings"] = warnings.iter().take(WARNINGS_MAX).map(cut).collect();
    }
    let mut notes = Map::new();
    if !digests.is_empty() {
        let line = |(image, digest): &(String, String)| format!("{image}={digest}");
        let lines: Vec<String> = digests.iter().take(WARNINGS_MAX).map(line).collect();
        notes.insert("judged".to_owned(), lines.join(" ").into());
    }
    if !would_pin.is_empty() {
        let images: Vec<String> = would_pin.into_iter().take(WARNINGS_MAX).collect();
        notes.insert("would-pin".to_owned(), images.join(" ").into());
    }
    if !notes.is_empty() {
        response["auditAnnotations"] = notes.into();
    }
    if !renamed.is_empty() {
        let change = |(path, name)| json!({"op": "replace", "path": path, "value": name});
        let patch: Value = renamed.into_iter().map(change).collect();
        response["patchType"] = "JSONPatch".into();
        response["patch"] = STANDARD.encode(patch.to_string()).into();
    }
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_as_kubernetes_sends_them() {
        assert_eq!(duration("10s"), Some(Duration::from_secs(10)));
        assert_eq!(duration("1m30s"), Some(Duration::from_secs(90)));
        assert_eq!(duration("500ms"), Some(Duration::from_millis(500)));
        for bad in ["s", "10", "10h", "-1s", "99999999999999999999s", "18446744073709551615m"] {
            assert_eq!(duration(bad), None, "{bad}");
        }
    }

    #[test]
    fn answers_have_the_form_of_kubernetes() {
        let reviewed = |outcome| Reviewed {
            outcome,
            reason: "a: bad".to_owned(),
            warnings: vec!["b: so so".to_owned()],
            digests: Vec::new(),
            renamed: vec![("/spec/containers/0/image".to_owned(), "b@x".to_owned())],
            would_pin: vec!["c@y".to_owned()],
        };
        let blocked = admission_response("7", reviewed(Outcome::Block));
        assert_eq!((&blocked["uid"], &blocked["allowed"]), (&json!("7"), &json!(false)));
        assert_eq!(blocked["status"]["message"], "a: bad");
        let warned = admission_response("7", reviewed(Outcome::Warn));
        assert_eq!((&warned["allowed"], &warned["status"]), (&json!(true), &Value::Null));
        assert_eq!(warned["warnings"], json!(["b: so so"]));
        assert_eq!(warned["auditAnnotations"], json!({"would-pin": "c@y"}));
        let patch = STANDARD.decode(warned["patch"].as_str().unwrap()).unwrap();
        let expected =
            json!([{"op": "replace", "path": "/spec/containers/0/image", "value": "b@x"}]);
        assert_eq!(serde_json::from_slice::<Value>(&patch).unwrap(), expected);
        assert_eq!(warned["patchType"], "JSONPatch");
    }
}
