//! The handlers that create, change and delete admission webhooks.

use super::{WEBHOOK_KEY_PREFIX, not_found};
use crate::Context;
use crate::access::keys::{generate_secret, hash};
use crate::error::AppError;
use crate::identity::Identity;
use crate::repeat;
use kedge_api::anchore::users::Secret;
use kedge_api::kedge::admission::{
    AdmissionRule, AdmissionRules, AdmissionWebhook, AdmissionWebhookList, DeleteAdmissionWebhook,
    GetAdmissionWebhook, KeyRotation, ListAdmissionWebhooks, ManifestOptions,
    PutAdmissionRegistration, PutAdmissionWebhook, PutWebhookQuery, RotateAdmissionKey,
};
use kedge_model::admission::{Answer, Change, Mode, Outcome, Pin, Registration, Rule, Webhook};
use kedge_model::limits::WEBHOOK_OLD_KEY_SECONDS_MAX;
use kedge_model::tokens::AccountName;
use kedge_state::{admission as state, policy};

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

fn to_api_registration(registration: Registration) -> ManifestOptions {
    let Registration {
        url,
        is_agent,
        ca_base64,
        timeout_s,
        fail_open,
        exempt,
        is_image_policy,
        has_mutating,
    } = registration;
    ManifestOptions {
        url,
        is_agent,
        ca_base64,
        timeout_s,
        fail_open,
        exempt,
        is_image_policy,
        has_mutating,
    }
}

fn parse_registration(options: ManifestOptions) -> Result<Registration, AppError> {
    options.check().map_err(AppError::invalid)?;

    let ManifestOptions {
        url,
        is_agent,
        ca_base64,
        timeout_s,
        fail_open,
        exempt,
        is_image_policy,
        has_mutating,
    } = options;
    Ok(Registration {
        url,
        is_agent,
        ca_base64,
        timeout_s,
        fail_open,
        exempt,
        is_image_policy,
        has_mutating,
    })
}

/// Converts a webhook. Only the key's hash is stored, so `key` is known only when it is generated.
fn to_api_webhook(
    cx: &Context,
    webhook: Webhook,
    key: Option<String>,
) -> Result<AdmissionWebhook, AppError> {
    let path = key.and_then(|key| webhook_path(&webhook, &key));
    let registration = cx.handle().read(|view| state::registration(view, &webhook))?;
    let old_keys = cx.handle().read(|view| state::old_keys(view, &webhook, cx.now()))?;

    Ok(AdmissionWebhook {
        name: webhook.name,
        account_name: webhook.account.0,
        path,
        rules: webhook.rules.into_iter().map(to_api_rule).collect(),
        unmatched: webhook.unmatched.as_str().to_owned(),
        registration: registration.map(to_api_registration),
        old_keys_expire_at: old_keys.iter().map(|key| key.expires_at).collect(),
        created_at: webhook.created_at,
        last_updated: webhook.last_updated,
    })
}

pub(super) async fn list_admission_webhooks(
    cx: &Context,
    caller: &Identity,
    _: ListAdmissionWebhooks,
) -> Result<AdmissionWebhookList, AppError> {
    let stored = cx.handle().read(|view| state::list(view, &caller.account))?;
    let webhooks = stored.into_iter().map(|webhook| to_api_webhook(cx, webhook, None));
    Ok(AdmissionWebhookList { webhooks: webhooks.collect::<Result<_, _>>()? })
}

pub(super) async fn get_admission_webhook(
    cx: &Context,
    caller: &Identity,
    GetAdmissionWebhook { webhook: name }: GetAdmissionWebhook,
) -> Result<AdmissionWebhook, AppError> {
    let webhook = cx.handle().read(|view| state::get(view, &caller.account, &name))?;
    to_api_webhook(cx, webhook.ok_or_else(not_found)?, None)
}

/// Generates a key if the webhook is new or `renew` is set. A new key invalidates the previous URL.
pub(super) async fn put_admission_webhook(
    cx: &Context,
    caller: &Identity,
    PutAdmissionWebhook { webhook: name, query, body }: PutAdmissionWebhook,
) -> Result<AdmissionWebhook, AppError> {
    let PutWebhookQuery { renew } = query;
    let AdmissionRules { rules, unmatched } = body;
    let unmatched = parse_outcome("unmatched", &unmatched)?;
    let rules = rules.into_iter().map(parse_rule).collect::<Result<Vec<_>, _>>()?;
    let existing = cx.handle().read(|view| state::get(view, &caller.account, &name))?;
    check_policies(cx, &caller.account, &rules, existing.as_ref())?;

    let needs_key = renew.unwrap_or_default() || existing.is_none() || repeat::is_repeated();
    let key = needs_key.then(new_key).transpose()?;
    let put = Change::Put {
        account: caller.account.clone(),
        name,
        key_hash: key.as_deref().map(hash),
        rules,
        unmatched,
    };
    change_webhook(cx, caller, put, key).await
}

/// Rejects a new reference to a missing policy. An existing one must not prevent other changes.
fn check_policies(
    cx: &Context,
    account: &AccountName,
    rules: &[Rule],
    existing: Option<&Webhook>,
) -> Result<(), AppError> {
    let known = existing.map_or(&[][..], |webhook| &webhook.rules);
    for Rule { name, policy: id, .. } in rules.iter().filter(|rule| !rule.policy.is_empty()) {
        let is_unchanged = known.iter().any(|rule| rule.name == *name && rule.policy == *id);
        if !is_unchanged && cx.handle().read(|view| policy::get(view, account, id))?.is_none() {
            return Err(AppError::invalid(format!(
                "rule {name} uses policy {id}, which does not exist; use an ID from 'kedgectl \
                 policy list'"
            )));
        }
    }
    Ok(())
}

/// Fails if an admission rule uses the policy. Without it, every image would have an unknown result.
pub(crate) fn check_policy_unused(
    cx: &Context,
    account: &AccountName,
    id: &str,
) -> Result<(), AppError> {
    for webhook in cx.handle().read(|view| state::list(view, account))? {
        if let Some(rule) = webhook.rules.iter().find(|rule| !id.is_empty() && rule.policy == id) {
            let text = format!(
                "rule {} of admission webhook {} uses policy {id}; change or delete the rule first",
                rule.name, webhook.name
            );
            return Err(AppError::refused(409, "policy_in_use", text));
        }
    }
    Ok(())
}

pub(super) async fn put_admission_registration(
    cx: &Context,
    caller: &Identity,
    PutAdmissionRegistration { webhook: name, body }: PutAdmissionRegistration,
) -> Result<AdmissionWebhook, AppError> {
    let registration = parse_registration(body)?;
    let put = Change::PutRegistration { account: caller.account.clone(), name, registration };
    change_webhook(cx, caller, put, None).await
}

pub(super) async fn rotate_admission_key(
    cx: &Context,
    caller: &Identity,
    RotateAdmissionKey { webhook: name, body }: RotateAdmissionKey,
) -> Result<AdmissionWebhook, AppError> {
    let KeyRotation { keep_old_key_seconds: old_key_s } = body;
    if !(1..=WEBHOOK_OLD_KEY_SECONDS_MAX).contains(&old_key_s) {
        return Err(AppError::invalid(format!(
            "the old key can be kept for 1 to {WEBHOOK_OLD_KEY_SECONDS_MAX} seconds (7 days)"
        )));
    }

    let key = new_key()?;
    let account = caller.account.clone();
    let rotate = Change::RotateKey { account, name, key_hash: hash(&key), old_key_s };
    change_webhook(cx, caller, rotate, Some(key)).await
}

fn new_key() -> Result<String, AppError> {
    generate_secret(&format!("{WEBHOOK_KEY_PREFIX}_"))
}

/// `key` is the new key whose hash is in the change.
async fn change_webhook(
    cx: &Context,
    caller: &Identity,
    change: Change,
    key: Option<String>,
) -> Result<AdmissionWebhook, AppError> {
    let Answer::Webhook(webhook) = cx.change(caller.caller(), change).await? else {
        return Err(AppError::unexpected("a webhook"));
    };
    if key.as_deref().is_some_and(|key| hash(key) != webhook.key_hash) {
        // This request is a retry, and only the first response contained the key.
        let text = "an earlier attempt of this request created the webhook key, and the URL is \
             returned only once; renew the key";
        return Err(AppError::refused(409, "webhook_key_lost", text));
    }
    to_api_webhook(cx, webhook, key)
}

pub(super) async fn delete_admission_webhook(
    cx: &Context,
    caller: &Identity,
    DeleteAdmissionWebhook { webhook: name }: DeleteAdmissionWebhook,
) -> Result<(), AppError> {
    let delete = Change::Delete { account: caller.account.clone(), name };
    cx.propose(caller.caller(), delete.into()).await?;
    Ok(())
}
