//! Admission: may these images run? Kubernetes asks a webhook, which answers by its own rules.
//!
//! The address of a webhook holds a key, because most clusters cannot be told to send anything else. The
//! key is good for this question alone, and nobody needs to log in for it.

mod decisions;
mod images;
mod judge;
pub(crate) mod kedge;
mod memory;
mod review;
mod told;
mod workload;

pub(crate) use decisions::start;
pub(crate) use memory::ReviewBudget;
pub(crate) use review::{Review, Reviewed};

use crate::Context;
use crate::access::keys::{fresh_secret, hash};
use crate::error::AppError;
use crate::identity::Identity;
use crate::repeat;
use kedge_model::account::AccountState;
use kedge_model::admission::{Answer, Change, Rule, Webhook};
use kedge_model::command::{Command, Response, entities};
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::tokens::AccountName;
use kedge_state::{account, admission as state};

pub(crate) use kedge_model::admission::{Mode, Outcome, Pin};

/// Common to the key and to its encoding for Services. A path segment that contains it is never logged.
pub const WEBHOOK_KEY_PREFIX: &str = "kwh";

/// What a node remembers for its answers.
#[derive(Default)]
pub(crate) struct Memory {
    budgets: memory::ReviewBudgets,
    decisions: decisions::Decisions,
    indexes: images::Indexes,
    names: judge::Names,
}

/// A webhook, and its key when it has just been made.
pub(crate) struct WebhookView {
    /// The webhook.
    pub webhook: Webhook,
    /// The key in its address; it is not known later.
    pub key: Option<String>,
}

fn change(change: Change) -> Command {
    Command::Entity(Box::new(entities::Change::Admission(change)))
}

/// The error for an unknown webhook or a wrong key.
pub(crate) fn missing() -> AppError {
    Rejection::new(RejectionCode::WebhookNotFound, "admission webhook not found").into()
}

/// Webhooks of the account, by name.
///
/// # Errors
/// 403.
pub(crate) fn list_webhooks(cx: &Context, caller: &Identity) -> Result<Vec<Webhook>, AppError> {
    cx.allow(caller, Permission::ListPolicies)?;
    Ok(cx.handle().read(|view| state::list(view, &caller.account))?)
}

/// One webhook.
///
/// # Errors
/// 403, 404.
pub(crate) fn get_webhook(
    cx: &Context,
    caller: &Identity,
    name: &str,
) -> Result<Webhook, AppError> {
    cx.allow(caller, Permission::GetPolicy)?;
    let found = cx.handle().read(|view| state::get(view, &caller.account, name))?;
    found.ok_or_else(missing)
}

/// Makes a webhook, or gives one other rules. It gets a key when it is new or `renew` is set; the
/// address before answers nothing any more.
///
/// # Errors
/// 400 for rules that cannot be, 403.
pub(crate) async fn put_webhook(
    cx: &Context,
    caller: &Identity,
    name: &str,
    rules: Vec<Rule>,
    unmatched: Outcome,
    renew: bool,
) -> Result<WebhookView, AppError> {
    cx.allow(caller, Permission::UpdatePolicy)?;
    let known = cx.handle().read(|view| state::get(view, &caller.account, name))?;
    let is_due = renew || known.is_none() || repeat::is_repeated();
    let key = is_due.then(|| fresh_secret(&format!("{WEBHOOK_KEY_PREFIX}_"))).transpose()?;
    let put = Change::Put {
        account: caller.account.clone(),
        name: name.to_owned(),
        key_hash: key.as_deref().map(hash),
        rules,
        unmatched,
    };
    let answer = cx.propose(caller.caller(), change(put)).await?;
    let Response::Entity(answer) = answer else {
        return Err(AppError::unexpected("a webhook"));
    };
    let entities::Answer::Admission(Answer::Webhook(webhook)) = *answer else {
        return Err(AppError::unexpected("a webhook"));
    };
    if key.as_deref().is_some_and(|key| hash(key) != webhook.key_hash) {
        // A repeated request: the first answer had the address, and it is nowhere else.
        let text = "an earlier attempt of this request created the webhook key, and the URL is \
             returned only once; renew the key";
        return Err(AppError::refused(409, "webhook_key_lost", text));
    }
    Ok(WebhookView { webhook, key })
}

/// Deletes a webhook: its address answers nothing any more.
///
/// # Errors
/// 403, 404.
pub(crate) async fn delete_webhook(
    cx: &Context,
    caller: &Identity,
    name: &str,
) -> Result<(), AppError> {
    let (account, name) = (caller.account.clone(), name.to_owned());
    cx.propose(caller.caller(), change(Change::Delete { account, name })).await?;
    Ok(())
}

/// Checks the key of a webhook before a review is read, and returns the memory budget for reading it.
///
/// # Errors
/// 404 when there is no webhook with this key.
pub(crate) fn authorize_review(
    cx: &Context,
    account: &str,
    name: &str,
    key: &str,
) -> Result<ReviewBudget, AppError> {
    let webhook = webhook_at(cx, account, name, key)?;
    Ok(cx.runtime.admission.budgets.of(&webhook.account))
}

/// The webhook at an address.
fn webhook_at(cx: &Context, account: &str, name: &str, key: &str) -> Result<Webhook, AppError> {
    let account = AccountName(account.to_owned());
    let found = cx.handle().read(|view| {
        // One that is disabled has no say in what runs, and its logins are not used.
        let owner = account::get(view, &account)?;
        if owner.is_none_or(|owner| owner.state != AccountState::Enabled) {
            return Ok(None);
        }
        state::get(view, &account, name)
    })?;
    // Both are hashes of something that cannot be guessed: how long comparing takes says nothing.
    found.filter(|webhook| webhook.key_hash == hash(key)).ok_or_else(missing)
}
