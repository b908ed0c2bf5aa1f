//! Policies. An account can have many, and exactly one is active.

use crate::apply::{Result, Work, reject};
use crate::event;
use crate::row::{self, StateError, at};
use kedge_model::command::{PutPolicy, Response};
use kedge_model::event::EventLevel;
use kedge_model::limits::{
    POLICIES_MAX, POLICY_ID_BYTES_MAX, POLICY_TEXT_BYTES_MAX, POLICY_VERSIONS_MAX,
};
use kedge_model::message::{self, Message};
use kedge_model::policy::{Answer, Change, Policy, PolicySource, PolicyVersion, VERSIONS_LEVEL};
use kedge_model::rejection::RejectionCode;
use kedge_model::tokens::{AccountName, Caller};
use kedge_storage::keyspaces::{Key, Keyspace};
use kedge_storage::kv::View;

type Read<T> = std::result::Result<T, StateError>;

/// The rows of policies are older than the entity table, so `row` lists them.
pub(crate) const KINDS: &[row::Kind] = &[];

pub(crate) fn apply(work: &mut Work<'_, '_>, change: &Change) -> Result<Answer> {
    let Change::RenewDefault { account, previous, policy } = change;

    if get(&work.txn, account, &policy.id)?.is_some_and(|known| known.document == *previous) {
        let account = account.clone();
        put(work, &PutPolicy { account, policy: policy.clone(), create: false, active: None })?;
    }
    Ok(Answer::Done)
}

pub(crate) fn put(work: &mut Work<'_, '_>, command: &PutPolicy) -> Result<Response> {
    let account = &command.account;
    let seed = &command.policy;
    if [&seed.id, &seed.name, &seed.description]
        .iter()
        .any(|text| text.len() > POLICY_TEXT_BYTES_MAX)
        || !(1..=POLICY_ID_BYTES_MAX).contains(&seed.id.len())
    {
        return reject(
            RejectionCode::Limit,
            message::policy_text_length(&POLICY_ID_BYTES_MAX, &POLICY_TEXT_BYTES_MAX),
        );
    }
    let known = row::get::<Policy>(&work.txn, at::policy(account, &seed.id))?;
    let mut policy = match (known, command.create) {
        (Some(_), true) => {
            return reject(RejectionCode::PolicyExists, message::policy_exists(&seed.id));
        }
        // The contract fixes this text.
        (None, false) => {
            return reject(RejectionCode::PolicyNotFound, message::policy_to_update_not_found());
        }
        (Some(known), false) => known,
        (None, true) => fresh(work, command)?,
    };
    if command.active == Some(false) && policy.active {
        return reject(RejectionCode::PolicyActive, message::cannot_deactivate_policy());
    }
    let before = policy.clone();
    let changed = policy.document != seed.document;
    seed.name.clone_into(&mut policy.name);
    seed.description.clone_into(&mut policy.description);
    policy.document = seed.document;
    policy.last_updated = work.at();
    let activated = command.active == Some(true) && !policy.active;
    if activated {
        deactivate_current(work, account)?;
        policy.active = true;
        let key = at::policy_active(account).build();
        work.txn.put(key, seed.id.as_bytes().to_vec()).map_err(StateError::from)?;
    }
    row::put(&mut work.txn, at::policy(account, &seed.id), &policy)?;
    if command.create || changed {
        remember(work, (!command.create).then_some(&before), &policy)?;
    }
    if activated {
        record(work, account, &policy, "user.policy.active.updated", message::policy_activated())?;
    } else if policy.active && changed {
        let kind = "user.policy.active.content_change";
        record(work, account, &policy, kind, message::active_policy_edited())?;
    }
    Ok(Response::Policy(Box::new(policy)))
}

/// Adds the policy's new content to its version history. `before` is the previous row.
fn remember(work: &mut Work<'_, '_>, before: Option<&Policy>, policy: &Policy) -> Result<()> {
    if !work.knows(VERSIONS_LEVEL) {
        return Ok(());
    }
    let key = || versions_of(&policy.account, &policy.id);
    let known = match before {
        Some(before) => versions(&work.txn, before)?,
        None => Vec::new(),
    };
    if let [first] = &known[..] {
        // This version may be older than the version history feature, and then has no row yet.
        row::put(&mut work.txn, key().newest_first(first.number), first)?;
    }
    let version = PolicyVersion {
        number: known.first().map_or(1, |newest| newest.number + 1),
        name: policy.name.clone(),
        document: policy.document,
        at: work.at(),
        by: match &work.entry.caller {
            Caller::User { user, .. } => user.clone(),
            Caller::Node(_) => String::new(),
        },
    };
    row::put(&mut work.txn, key().newest_first(version.number), &version)?;
    for old in known.iter().skip(POLICY_VERSIONS_MAX - 1) {
        row::delete(&mut work.txn, key().newest_first(old.number))?;
    }
    Ok(())
}

fn fresh(work: &Work<'_, '_>, command: &PutPolicy) -> Result<Policy> {
    let account = &command.account;
    if row::keys(&work.txn, &at::policies(account), POLICIES_MAX)?.len() >= POLICIES_MAX {
        return reject(RejectionCode::Limit, message::too_many_policies(&POLICIES_MAX));
    }
    Ok(Policy {
        account: account.clone(),
        id: command.policy.id.clone(),
        name: String::new(),
        description: String::new(),
        active: false,
        source: PolicySource::Local,
        document: command.policy.document,
        created_at: work.at(),
        last_updated: work.at(),
    })
}

fn deactivate_current(work: &mut Work<'_, '_>, account: &AccountName) -> Result<()> {
    let key = at::policy_active(account).build();
    let id = work.txn.get(&key).map_err(StateError::from)?;
    let Some(id) = id.and_then(|bytes| String::from_utf8(bytes.into()).ok()) else { return Ok(()) };
    if let Some(mut current) = row::get::<Policy>(&work.txn, at::policy(account, &id))? {
        current.active = false;
        current.last_updated = work.at();
        row::put(&mut work.txn, at::policy(account, &id), &current)?;
    }
    Ok(())
}

fn record(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    policy: &Policy,
    kind: &'static str,
    message: Message,
) -> Result<()> {
    event::record_for(
        work,
        account,
        event::Draft {
            kind,
            level: EventLevel::Info,
            resource: ("policy", &policy.id),
            message,
            details: vec![("document".to_owned(), policy.document.to_string())],
            service: "policy_engine",
        },
    )
}

pub(crate) fn delete(work: &mut Work<'_, '_>, account: &AccountName, id: &str) -> Result<Response> {
    match row::get::<Policy>(&work.txn, at::policy(account, id))? {
        None => reject(RejectionCode::PolicyNotFound, message::policy_not_found()),
        Some(policy) if policy.active => {
            // The contract fixes this text.
            reject(RejectionCode::PolicyActive, message::cannot_delete_active_policy())
        }
        Some(_) => {
            row::delete(&mut work.txn, at::policy(account, id))?;
            for key in row::keys(&work.txn, &versions_of(account, id), POLICY_VERSIONS_MAX)? {
                work.txn.delete(key).map_err(StateError::from)?;
            }
            Ok(Response::Done)
        }
    }
}

pub fn get(view: &dyn View, account: &AccountName, id: &str) -> Read<Option<Policy>> {
    row::get(view, at::policy(account, id))
}

/// Returns an account's policies, sorted by ID.
pub fn list(view: &dyn View, account: &AccountName) -> Read<Vec<Policy>> {
    row::all(view, &at::policies(account))
}

/// Returns up to `POLICY_VERSIONS_MAX` versions of a policy, newest first.
pub fn versions(view: &dyn View, policy: &Policy) -> Read<Vec<PolicyVersion>> {
    let known: Vec<PolicyVersion> = row::all(view, &versions_of(&policy.account, &policy.id))?;
    if !known.is_empty() {
        return Ok(known);
    }
    // The policy has not changed since version history was introduced.
    let Policy { name, document, created_at, .. } = policy.clone();
    Ok(vec![PolicyVersion { number: 1, name, document, at: created_at, by: String::new() }])
}

/// Key prefix of a policy's versions.
pub(crate) fn versions_of(account: &AccountName, id: &str) -> Key {
    Key::new(Keyspace::PolicyVersions).text(&account.0).text(id)
}

pub fn active(view: &dyn View, account: &AccountName) -> Read<Option<Policy>> {
    let id = view.get(&at::policy_active(account).build())?;
    match id.and_then(|bytes| String::from_utf8(bytes.into()).ok()) {
        Some(id) => get(view, account, &id),
        None => Ok(None),
    }
}
