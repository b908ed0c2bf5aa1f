//! Kubernetes admission webhooks and their decisions.

use crate::apply::{Result, Work, cut, reject};
use crate::event::{self, Borrowed, Draft};
use crate::row::{self, StateError, at, rows};
use crate::{evaluation, image};
use kedge_artifact::time::Timestamp;
use kedge_model::account::Account;
use kedge_model::admission::{
    Answer, Change, Decision, Mode, OldKey, OldKeys, Outcome, REGISTRATION_LEVEL, Registration,
    Rule, Webhook,
};
use kedge_model::audit::RETENTION_SINCE;
use kedge_model::event::EventLevel;
use kedge_model::job::Priority;
use kedge_model::limits::{
    ADMISSION_RULES_BYTES_MAX, ADMISSION_RULES_MAX, DECISIONS_MAX, ERROR_BYTES_MAX,
    WEBHOOK_NAME_BYTES_MAX, WEBHOOK_OLD_KEYS_MAX, WEBHOOK_REGISTRATION_BYTES_MAX, WEBHOOKS_MAX,
};
use kedge_model::message;
use kedge_model::rejection::RejectionCode;
use kedge_model::tokens::AccountName;
use kedge_storage::keyspaces::{Key, Keyspace};
use kedge_storage::kv::View;

/// Service name of decision events.
const SERVICE: &str = "admission";
/// The detail that marks a decision in which a breakglass rule applied.
const BREAKGLASS: &str = "breakglass";
/// Text that ends the message of a breakglass decision, if the decision was recorded before the
/// `breakglass` detail existed.
const BREAKGLASS_REASON_BEFORE_10: &str = " lets everything pass";

rows! {
    Webhook => Webhooks, 1, "webhook", [];
    Registration => WebhookRegistrations, 1, "webhook registration", [];
    OldKeys => WebhookOldKeys, 1, "old webhook keys", [];
}

pub fn get(
    view: &dyn View,
    account: &AccountName,
    name: &str,
) -> std::result::Result<Option<Webhook>, StateError> {
    row::get(view, at::webhook(account, name))
}

/// Returns an account's webhooks, sorted by name.
pub fn list(
    view: &dyn View,
    account: &AccountName,
) -> std::result::Result<Vec<Webhook>, StateError> {
    row::all(view, &at::webhooks(account))
}

fn registration_key(account: &AccountName, name: &str) -> Key {
    Key::new(Keyspace::WebhookRegistrations).text(&account.0).text(name)
}

fn old_keys_key(account: &AccountName, name: &str) -> Key {
    Key::new(Keyspace::WebhookOldKeys).text(&account.0).text(name)
}

pub fn registration(
    view: &dyn View,
    webhook: &Webhook,
) -> std::result::Result<Option<Registration>, StateError> {
    row::get(view, registration_key(&webhook.account, &webhook.name))
}

/// Returns the replaced keys that are still valid at `now`.
pub fn old_keys(
    view: &dyn View,
    webhook: &Webhook,
    now: Timestamp,
) -> std::result::Result<Vec<OldKey>, StateError> {
    let OldKeys(mut keys) =
        row::get(view, old_keys_key(&webhook.account, &webhook.name))?.unwrap_or_default();
    keys.retain(|key| now < key.expires_at);
    Ok(keys)
}

pub(crate) fn apply(work: &mut Work<'_, '_>, change: &Change) -> Result<Answer> {
    match change {
        Change::Put { account, name, key_hash, rules, unmatched } => {
            check(name, rules)?;
            let known = get(&work.txn, account, name)?;
            if key_hash.is_some() && work.knows(REGISTRATION_LEVEL) {
                row::delete(&mut work.txn, old_keys_key(account, name))?;
            }

            let key_hash = key_hash.or(known.as_ref().map(|known| known.key_hash));
            let Some(key_hash) = key_hash else { return missing(name) };
            if known.is_none()
                && row::keys(&work.txn, &at::webhooks(account), WEBHOOKS_MAX)?.len() >= WEBHOOKS_MAX
            {
                return reject(RejectionCode::Limit, message::too_many_webhooks(&WEBHOOKS_MAX));
            }
            let webhook = Webhook {
                account: account.clone(),
                name: name.clone(),
                key_hash,
                rules: rules.clone(),
                unmatched: *unmatched,
                created_at: known.map_or(work.at(), |known| known.created_at),
                last_updated: work.at(),
            };
            row::put(&mut work.txn, at::webhook(account, name), &webhook)?;
            Ok(Answer::Webhook(webhook))
        }
        Change::Delete { account, name } => {
            if get(&work.txn, account, name)?.is_none() {
                return missing(name);
            }
            row::delete(&mut work.txn, at::webhook(account, name))?;
            if work.knows(REGISTRATION_LEVEL) {
                row::delete(&mut work.txn, registration_key(account, name))?;
                row::delete(&mut work.txn, old_keys_key(account, name))?;
            }
            Ok(Answer::Done)
        }
        Change::PutRegistration { account, name, registration } => {
            let Some(webhook) = get(&work.txn, account, name)? else { return missing(name) };
            put_registration(work, webhook, registration)
        }
        Change::RotateKey { account, name, key_hash, old_key_s } => {
            let Some(webhook) = get(&work.txn, account, name)? else { return missing(name) };
            rotate_key(work, webhook, *key_hash, *old_key_s)
        }
        Change::Record(decisions) => record(work, decisions),
        Change::MarkAdmitted(verdicts) => {
            evaluation::retention::mark_admitted(work, verdicts)?;
            Ok(Answer::Done)
        }
        Change::Analyze(command) => {
            image::add_as(work, command, Priority::Admission)?;
            Ok(Answer::Done)
        }
    }
}

fn put_registration(
    work: &mut Work<'_, '_>,
    webhook: Webhook,
    registration: &Registration,
) -> Result<Answer> {
    let Registration { url, ca_base64, exempt, .. } = registration;
    let exempt_bytes: usize = exempt.iter().map(|name| name.len() + size_of::<u64>()).sum();
    if url.len() + ca_base64.len() + exempt_bytes > WEBHOOK_REGISTRATION_BYTES_MAX {
        let text = message::webhook_registration_too_large(&WEBHOOK_REGISTRATION_BYTES_MAX);
        return reject(RejectionCode::Limit, text);
    }

    row::put(&mut work.txn, registration_key(&webhook.account, &webhook.name), registration)?;
    Ok(Answer::Webhook(webhook))
}

/// Keeps earlier keys too, because the output of the last rotation may never have been applied.
fn rotate_key(
    work: &mut Work<'_, '_>,
    known: Webhook,
    key_hash: [u8; 32],
    old_key_s: u32,
) -> Result<Answer> {
    let mut keys = old_keys(&work.txn, &known, work.at())?;
    if keys.len() >= WEBHOOK_OLD_KEYS_MAX {
        let text = message::too_many_old_webhook_keys(&WEBHOOK_OLD_KEYS_MAX);
        return reject(RejectionCode::Limit, text);
    }

    let expires_at = work.at().plus_ms(i64::from(old_key_s) * 1_000);
    keys.push(OldKey { hash: known.key_hash, expires_at });
    row::put(&mut work.txn, old_keys_key(&known.account, &known.name), &OldKeys(keys))?;

    let webhook = Webhook { key_hash, last_updated: work.at(), ..known };
    row::put(&mut work.txn, at::webhook(&webhook.account, &webhook.name), &webhook)?;
    Ok(Answer::Webhook(webhook))
}

fn missing<T>(name: &str) -> Result<T> {
    reject(RejectionCode::WebhookNotFound, message::webhook_not_found(&name))
}

fn check(name: &str, rules: &[Rule]) -> Result<()> {
    let is_plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    if !(1..=WEBHOOK_NAME_BYTES_MAX).contains(&name.len()) || !name.bytes().all(is_plain) {
        return reject(
            RejectionCode::Invalid,
            message::webhook_name_invalid(&WEBHOOK_NAME_BYTES_MAX),
        );
    }
    if rules.len() > ADMISSION_RULES_MAX {
        return reject(
            RejectionCode::Limit,
            message::too_many_admission_rules(&ADMISSION_RULES_MAX),
        );
    }
    let texts = |rule: &Rule| {
        let lists = [&rule.namespaces, &rule.labels, &rule.service_accounts, &rule.images];
        let listed = lists.into_iter().flatten().map(|text| text.len() + 1).sum::<usize>();
        rule.name.len() + rule.policy.len() + listed
    };
    if rules.iter().map(texts).sum::<usize>() > ADMISSION_RULES_BYTES_MAX {
        return reject(
            RejectionCode::Limit,
            message::admission_rules_too_large(&ADMISSION_RULES_BYTES_MAX),
        );
    }
    for (index, rule) in rules.iter().enumerate() {
        if rule.name.is_empty() || rules[..index].iter().any(|other| other.name == rule.name) {
            return reject(
                RejectionCode::Invalid,
                message::admission_rule_name_invalid(&rule.name),
            );
        }
    }
    Ok(())
}

fn record(work: &mut Work<'_, '_>, decisions: &[Decision]) -> Result<Answer> {
    if decisions.len() > DECISIONS_MAX {
        return reject(RejectionCode::Limit, message::too_many_decisions(&DECISIONS_MAX));
    }
    for decision in decisions {
        let Decision { account, webhook, answer, subject, reason, details } = decision;
        // The account has since been deleted and must not get new rows.
        if row::get::<Account>(&work.txn, at::account(account))?.is_none() {
            continue;
        }
        let (level, kind) = match answer {
            Outcome::Allow => (EventLevel::Info, "user.admission.allowed"),
            Outcome::Warn => (EventLevel::Info, "user.admission.warned"),
            Outcome::Block => (EventLevel::Error, "user.admission.blocked"),
        };
        let mut details: Vec<_> =
            details.iter().map(|(key, value)| (key.clone(), cut(value, ERROR_BYTES_MAX))).collect();
        details.push(("webhook".to_owned(), webhook.clone()));
        if work.knows(RETENTION_SINCE) && has_breakglass_rule(&work.txn, decision)? {
            details.push((BREAKGLASS.to_owned(), "true".to_owned()));
        }
        details.sort();
        let draft = Draft {
            kind,
            level,
            resource: ("workload", subject),
            message: message::verbatim(reason),
            details,
            service: SERVICE,
        };
        event::record_for(work, account, draft)?;
    }
    Ok(Answer::Done)
}

/// Returns true if one of the rules that a decision names is in breakglass mode.
fn has_breakglass_rule(view: &dyn View, decision: &Decision) -> Result<bool> {
    let Some((_, names)) = decision.details.iter().find(|(key, _)| key == "rule") else {
        return Ok(false);
    };
    // The names are joined by spaces, and may contain spaces.
    let names = format!(" {names} ");
    let is_named = |rule: &Rule| names.contains(&format!(" {} ", rule.name));
    let rules = get(view, &decision.account, &decision.webhook)?.map(|webhook| webhook.rules);
    Ok(rules.iter().flatten().any(|rule| rule.mode == Mode::Breakglass && is_named(rule)))
}

pub(crate) fn is_decision(event: &Borrowed<'_>) -> bool {
    event.service == SERVICE
}

pub(crate) fn is_breakglass(decision: &Borrowed<'_>) -> bool {
    decision.details.iter().any(|(key, _)| *key == BREAKGLASS)
        || decision.message.contains(BREAKGLASS_REASON_BEFORE_10)
}
