//! Kubernetes admission webhooks: their configuration, and the reviews that Kubernetes sends.
//!
//! A webhook's URL contains a key, because most clusters cannot be configured to send other
//! credentials. The key authorizes only reviews by that webhook, which need no other login.
//!
//! A handler reserves `memory` for the request and passes it to `review`, which extracts the images
//! with `workload`. For each image, `evaluate` applies the rule that `rules` selects: `images`
//! resolves and submits the image, and `summary` shortens the policy's verdict. `decisions` records
//! the result as an event, and `advice` appends the top fix to a denial. For images without a
//! verdict, `skipped` applies the signature rules and `denylist` applies the image denylist.

mod admitted;
mod advice;
mod decisions;
mod denylist;
mod evaluate;
mod images;
mod memory;
mod policy;
mod review;
mod rules;
mod skipped;
mod summary;
mod workload;
mod written_tag;

pub(super) use decisions::start;

use crate::Context;
use crate::access::keys::{generate_secret, hash};
use crate::error::AppError;
use crate::handler::{Handlers, Request};
use crate::identity::Identity;
use crate::limits::{ADMISSION_BODY_BYTES_MAX, WARNING_CHARS_MAX, WARNINGS_MAX};
use crate::repeat;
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
use kedge_model::account::AccountState;
use kedge_model::admission::{Answer, Change, Mode, Outcome, Pin, Rule, Webhook};
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::tokens::AccountName;
use kedge_state::{account, admission as state};
use review::{Review, ReviewResult, evaluate_review};
use serde_json::{Map, Value, json};
use std::time::Duration;

/// The prefix of a key and of its encoding for Services. A path segment that contains the prefix is
/// never logged.
pub const WEBHOOK_KEY_PREFIX: &str = "kwh";

#[derive(Default)]
pub(super) struct State {
    budgets: memory::ReviewBudgets,
    admitted: admitted::AdmittedQueue,
    decisions: decisions::DecisionQueue,
    indexes: images::IndexCache,
    caches: evaluate::Caches,
    plans: advice::Plans,
}

pub(super) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(list_admission_webhooks)
        .add(get_admission_webhook)
        .add(put_admission_webhook)
        .add(delete_admission_webhook)
        .add_http(review_admission)
        .add_http(pin_admission)
}

/// Returns the error for both an unknown webhook and a wrong key.
fn not_found() -> AppError {
    Rejection::new(RejectionCode::WebhookNotFound, "admission webhook not found").into()
}

fn parse_keyword<T: Copy>(
    name: &str,
    value: &str,
    all: &[T],
    text: fn(T) -> &'static str,
) -> Result<T, AppError> {
    all.iter().copied().find(|it| text(*it) == value).ok_or_else(|| {
        let known: Vec<&str> = all.iter().map(|it| text(*it)).collect();
        AppError::Malformed(format!("{name} must be one of {}", known.join(", ")))
    })
}

fn parse_outcome(name: &str, value: &str) -> Result<Outcome, AppError> {
    parse_keyword(name, value, &Outcome::ALL, Outcome::as_str)
}

fn parse_rule(rule: AdmissionRule) -> Result<Rule, AppError> {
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
        Some(value) => parse_keyword("mode", value, &Mode::ALL, Mode::as_str)?,
    };
    let failed = match failed.as_deref() {
        None => Outcome::Block,
        Some(value) => parse_outcome("failed", value)?,
    };
    let unknown = match unknown.as_deref() {
        None => failed,
        Some(value) => parse_outcome("unknown", value)?,
    };
    let pin = match pin.as_deref() {
        None => Pin::Off,
        Some(value) => parse_keyword("pin", value, &Pin::ALL, Pin::as_str)?,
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

fn to_api_rule(rule: Rule) -> AdmissionRule {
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

/// Returns the path of the webhook's URL, with each segment percent-encoded.
fn webhook_path(webhook: &Webhook, key: &str) -> Option<Secret> {
    let mut url = url::Url::parse("http://node/kedge/v1/admission").ok()?;
    url.path_segments_mut().ok()?.extend([&webhook.account.0, &webhook.name, key]);
    Some(Secret::new(url.path().to_owned()))
}

/// Converts a webhook. Only the key's hash is stored, so `key` is known only when it is generated.
fn to_api_webhook(webhook: Webhook, key: Option<String>) -> AdmissionWebhook {
    let path = key.and_then(|key| webhook_path(&webhook, &key));
    AdmissionWebhook {
        name: webhook.name,
        account_name: webhook.account.0,
        path,
        rules: webhook.rules.into_iter().map(to_api_rule).collect(),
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
    let stored = cx.handle().read(|view| state::list(view, &caller.account))?;
    let webhooks = stored.into_iter().map(|webhook| to_api_webhook(webhook, None)).collect();
    Ok(AdmissionWebhookList { webhooks })
}

async fn get_admission_webhook(
    cx: &Context,
    caller: &Identity,
    GetAdmissionWebhook { webhook: name }: GetAdmissionWebhook,
) -> Result<AdmissionWebhook, AppError> {
    let webhook = cx.handle().read(|view| state::get(view, &caller.account, &name))?;
    Ok(to_api_webhook(webhook.ok_or_else(not_found)?, None))
}

/// Generates a key if the webhook is new or `renew` is set. A new key invalidates the previous URL.
async fn put_admission_webhook(
    cx: &Context,
    caller: &Identity,
    PutAdmissionWebhook { webhook: name, query, body }: PutAdmissionWebhook,
) -> Result<AdmissionWebhook, AppError> {
    let PutWebhookQuery { renew } = query;
    let AdmissionRules { rules, unmatched } = body;
    let unmatched = parse_outcome("unmatched", &unmatched)?;
    let rules = rules.into_iter().map(parse_rule).collect::<Result<Vec<_>, _>>()?;
    let existing = cx.handle().read(|view| state::get(view, &caller.account, &name))?;
    let needs_key = renew.unwrap_or_default() || existing.is_none() || repeat::is_repeated();
    let key = needs_key.then(|| generate_secret(&format!("{WEBHOOK_KEY_PREFIX}_"))).transpose()?;
    let put = Change::Put {
        account: caller.account.clone(),
        name,
        key_hash: key.as_deref().map(hash),
        rules,
        unmatched,
    };
    let Answer::Webhook(webhook) = cx.change(caller.caller(), put).await? else {
        return Err(AppError::unexpected("a webhook"));
    };
    if key.as_deref().is_some_and(|key| hash(key) != webhook.key_hash) {
        // This request is a retry, and only the first response contained the key.
        let text = "an earlier attempt of this request created the webhook key, and the URL is \
             returned only once; renew the key";
        return Err(AppError::refused(409, "webhook_key_lost", text));
    }
    Ok(to_api_webhook(webhook, key))
}

async fn delete_admission_webhook(
    cx: &Context,
    caller: &Identity,
    DeleteAdmissionWebhook { webhook: name }: DeleteAdmissionWebhook,
) -> Result<(), AppError> {
    let delete = Change::Delete { account: caller.account.clone(), name };
    cx.propose(caller.caller(), delete.into()).await?;
    Ok(())
}

/// Returns the webhook that a URL identifies, if the key is correct.
fn authenticate_webhook(
    cx: &Context,
    account: &str,
    name: &str,
    key: &str,
) -> Result<Webhook, AppError> {
    let account = AccountName(account.to_owned());
    let found = cx.handle().read(|view| {
        // A disabled account must not decide admissions, and its credentials must not be used.
        let owner = account::get(view, &account)?;
        if owner.is_none_or(|owner| owner.state != AccountState::Enabled) {
            return Ok(None);
        }
        state::get(view, &account, name)
    })?;
    // Both values are hashes of unguessable keys, so the comparison's timing reveals nothing.
    found.filter(|webhook| webhook.key_hash == hash(key)).ok_or_else(not_found)
}

/// Parses the subset of Go's duration format that Kubernetes uses: `10s`, `1m30s`, `500ms`.
fn parse_duration(text: &str) -> Option<Duration> {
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
    handle_review(cx, account, webhook, key, &query, request, false).await
}

async fn pin_admission(
    cx: &Context,
    request: Request,
    PinAdmission { account, webhook, key, query }: PinAdmission,
) -> Result<Value, AppError> {
    handle_review(cx, account, webhook, key, &query, request, true).await
}

async fn handle_review(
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
    let WebhookAddress { account, name, key } = address.ok_or_else(not_found)?;
    // The key is checked before the body is read, and again when the review is evaluated.
    let owner = authenticate_webhook(cx, &account, &name, &key)?.account;
    let budget = cx.runtime.admission.budgets.for_account(&owner);
    let reserve = |bytes| {
        let limit = "admission review memory";
        budget.reserve(bytes).ok_or(AppError::AccountOverloaded { limit })
    };
    let limit = ADMISSION_BODY_BYTES_MAX;
    let length = length.and_then(|text| text.parse::<usize>().ok()).unwrap_or(limit);
    // Reserve the length twice: for the body, and for the strings that are copied from it.
    let _body_memory = reserve(2 * length.min(limit))?;
    let parsed = parse_review(&request.read_body(limit, "admission reviews").await?);
    let malformed = |error| AppError::Malformed(format!("the body is not valid JSON: {error}"));
    let (mut body, _tree_memory) = match parsed.map_err(malformed)? {
        ParsedReview::Complete { review, tree_bytes } => (review, reserve(tree_bytes)?),
        ParsedReview::Denied(denial) => return Ok(denial),
    };
    let timeout = timeout.as_deref().and_then(parse_duration);
    let kind = body["kind"].as_str().unwrap_or_default().to_owned();
    match kind.as_str() {
        "AdmissionReview" => {
            let request = body["request"].take();
            let Some(uid) = request["uid"].as_str().filter(|uid| !uid.is_empty()) else {
                let text = "'uid' is a required property - 'request'".to_owned();
                return Err(AppError::Malformed(text));
            };
            let uid = uid.to_owned();
            let review = object_review(request, is_pinning);
            let result = evaluate_review(cx, &account, &name, &key, review, timeout).await?;
            Ok(json!({
                "apiVersion": body["apiVersion"],
                "kind": kind,
                "response": admission_response(&uid, result),
            }))
        }
        "ImageReview" => {
            let review = image_review(&body["spec"]);
            let result = evaluate_review(cx, &account, &name, &key, review, timeout).await?;
            let mut status = Map::new();
            status.insert("allowed".to_owned(), (result.outcome < Outcome::Block).into());
            if result.outcome == Outcome::Block {
                status.insert("reason".to_owned(), result.reason.into());
            }
            let version = &body["apiVersion"];
            Ok(json!({"apiVersion": version, "kind": kind, "status": status}))
        }
        _ => {
            let text = "'kind' must be AdmissionReview or ImageReview".to_owned();
            Err(AppError::Malformed(text))
        }
    }
}

fn object_review(mut request: Value, is_pinning: bool) -> Review {
    Review::Object {
        object: request["object"].take(),
        old: request["oldObject"].take(),
        namespace: request["namespace"].as_str().unwrap_or_default().to_owned(),
        user: request["userInfo"]["username"].as_str().unwrap_or_default().to_owned(),
        is_dry_run: request["dryRun"].as_bool().unwrap_or_default(),
        is_pinning,
    }
}

fn image_review(spec: &Value) -> Review {
    let containers = spec["containers"].as_array().into_iter().flatten();
    let annotations = spec["annotations"].as_object().into_iter().flatten();
    let pair = |(key, value): (&String, &Value)| Some(format!("{key}={}", value.as_str()?));
    Review::Images {
        images: containers.filter_map(|it| Some(it["image"].as_str()?.to_owned())).collect(),
        annotations: annotations.filter_map(pair).collect(),
        namespace: spec["namespace"].as_str().unwrap_or_default().to_owned(),
    }
}

fn admission_response(uid: &str, result: ReviewResult) -> Value {
    let ReviewResult { outcome, reason, warnings, digests, replacements, would_pin } = result;
    let is_allowed = outcome < Outcome::Block;
    let mut response = json!({"uid": uid, "allowed": is_allowed});
    if !is_allowed {
        response["status"] = json!({"code": 403, "reason": "Forbidden", "message": reason});
    }
    if !warnings.is_empty() {
        let truncate = |text: &String| text.chars().take(WARNING_CHARS_MAX).collect::<String>();
        response["warnings"] = warnings.iter().take(WARNINGS_MAX).map(truncate).collect();
    }
    let mut annotations = Map::new();
    if !digests.is_empty() {
        let line = |(image, digest): &(String, String)| format!("{image}={digest}");
        let lines: Vec<String> = digests.iter().take(WARNINGS_MAX).map(line).collect();
        annotations.insert("judged".to_owned(), lines.join(" ").into());
    }
    if !would_pin.is_empty() {
        let images: Vec<String> = would_pin.into_iter().take(WARNINGS_MAX).collect();
        annotations.insert("would-pin".to_owned(), images.join(" ").into());
    }
    if !annotations.is_empty() {
        response["auditAnnotations"] = annotations.into();
    }
    if !replacements.is_empty() {
        let change = |(path, name)| json!({"op": "replace", "path": path, "value": name});
        let patch: Value = replacements.into_iter().map(change).collect();
        response["patchType"] = "JSONPatch".into();
        response["patch"] = STANDARD.encode(patch.to_string()).into();
    }
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_kubernetes_durations() {
        assert_eq!(parse_duration("10s"), Some(Duration::from_secs(10)));
        assert_eq!(parse_duration("1m30s"), Some(Duration::from_secs(90)));
        assert_eq!(parse_duration("500ms"), Some(Duration::from_millis(500)));
        for bad in ["s", "10", "10h", "-1s", "99999999999999999999s", "18446744073709551615m"] {
            assert_eq!(parse_duration(bad), None, "{bad}");
        }
    }

    #[test]
    fn responses_use_the_kubernetes_format() {
        let result = |outcome| ReviewResult {
            outcome,
            reason: "a: bad".to_owned(),
            warnings: vec!["b: so so".to_owned()],
            digests: Vec::new(),
            replacements: vec![("/spec/containers/0/image".to_owned(), "b@x".to_owned())],
            would_pin: vec!["c@y".to_owned()],
        };
        let blocked = admission_response("7", result(Outcome::Block));
        assert_eq!((&blocked["uid"], &blocked["allowed"]), (&json!("7"), &json!(false)));
        assert_eq!(blocked["status"]["message"], "a: bad");
        let warned = admission_response("7", result(Outcome::Warn));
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
