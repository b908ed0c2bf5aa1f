//! Kubernetes admission webhooks: their configuration (`webhooks`), and the reviews that Kubernetes sends.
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
mod last_admitted;
mod memory;
mod policy;
mod review;
mod rules;
mod skipped;
mod summary;
mod webhooks;
mod workload;
mod written_tag;

pub(crate) use decisions::flush;
pub(super) use decisions::start;
pub(crate) use webhooks::check_policy_unused;

use crate::Context;
use crate::access::keys::hash;
use crate::error::{AppError, Outage};
use crate::handler::{Handlers, Request};
use crate::limits::{ADMISSION_BODY_BYTES_MAX, WARNING_CHARS_MAX, WARNINGS_MAX};
use crate::system::probes;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::header::{AUTHORIZATION, CONTENT_LENGTH};
use kedge_api::kedge::admission::{
    NO_QUORUM_ANNOTATION, Operations, ParsedReview, PinAdmission, ReviewAdmission, ReviewQuery,
    WebhookAddress, parse_review,
};
use kedge_model::account::AccountState;
use kedge_model::admission::{Outcome, Webhook};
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
    last_admitted: last_admitted::LastAdmittedQueue,
    decisions: decisions::DecisionQueue,
    indexes: images::IndexCache,
    caches: evaluate::Caches,
    plans: advice::Plans,
}

pub(super) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(webhooks::list_admission_webhooks)
        .add(webhooks::get_admission_webhook)
        .add(webhooks::put_admission_webhook)
        .add(webhooks::put_admission_registration)
        .add(webhooks::rotate_admission_key)
        .add(webhooks::delete_admission_webhook)
        .add_http(review_admission)
        .add_http(pin_admission)
}

/// Returns the error for both an unknown webhook and a wrong key.
fn not_found() -> AppError {
    Rejection::new(RejectionCode::WebhookNotFound, "admission webhook not found").into()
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
    let webhook = found.ok_or_else(not_found)?;

    // Both values are hashes of unguessable keys, so the comparison's timing reveals nothing.
    let key_hash = hash(key);
    if webhook.key_hash == key_hash {
        return Ok(webhook);
    }

    let old_keys = cx.handle().read(|view| state::old_keys(view, &webhook, cx.now()))?;
    old_keys.iter().any(|old| old.hash == key_hash).then_some(webhook).ok_or_else(not_found)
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
    // The API server keeps its connections to a pod that has left the Service.
    if !probes::may_admit(cx) {
        return Err(AppError::Outage(Box::new(Outage::isolated())));
    }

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
            if result.lacks_quorum {
                status.insert("auditAnnotations".to_owned(), json!({NO_QUORUM_ANNOTATION: "true"}));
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
    let ReviewResult { outcome, reason, warnings, digests, replacements, would_pin, lacks_quorum } =
        result;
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
    if lacks_quorum {
        annotations.insert(NO_QUORUM_ANNOTATION.to_owned(), "true".into());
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
            lacks_quorum: false,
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
