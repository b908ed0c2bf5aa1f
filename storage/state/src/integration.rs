//! Registered agents and their health.

use crate::apply::{Result, Work, cut, reject};
use crate::event::{self, Draft};
use crate::row::{self, StateError, at, rows};
use kedge_artifact::time::Timestamp;
use kedge_model::event::EventLevel;
use kedge_model::integration::{AgentRegistration, Answer, Change, Health, Integration};
use kedge_model::limits::{
    ERROR_BYTES_MAX, INTEGRATION_BYTES_MAX, INTEGRATION_ERRORS_MAX, INTEGRATION_INTERVAL_S,
    INTEGRATIONS_MAX,
};
use kedge_model::message;
use kedge_model::rejection::RejectionCode;
use kedge_model::tokens::{AccountName, Caller};
use kedge_storage::kv::View;
use std::fmt::Display;

rows! {
    Integration => Integrations, 1, "integration", [];
}

/// Number of reports that an agent may miss before it counts as inactive. A single report can be
/// lost in transit.
const MISSED_MAX: i64 = 2;

/// Returns true if the agent has missed too many reports.
#[must_use]
pub fn is_late(integration: &Integration, now: Timestamp) -> bool {
    let interval_ms = i64::from(integration.about.interval_s) * 1_000;
    now > integration.last_seen.plus_ms(interval_ms * (MISSED_MAX + 1))
}

pub fn get(
    view: &dyn View,
    account: &AccountName,
    uuid: &str,
) -> std::result::Result<Option<Integration>, StateError> {
    row::get(view, at::integration(account, uuid))
}

pub fn list(
    view: &dyn View,
    account: &AccountName,
) -> std::result::Result<Vec<Integration>, StateError> {
    row::all(view, &at::integrations(account))
}

pub(crate) fn apply(work: &mut Work<'_, '_>, change: &Change) -> Result<Answer> {
    match change {
        Change::Register { account, uuid, about } => register(work, account, uuid, about),
        Change::Report { account, uuid, interval_s, health } => {
            let mut known = existing(work, account, uuid)?;
            known.about.interval_s = interval(*interval_s)?;
            let errors = health.errors.iter().take(INTEGRATION_ERRORS_MAX);
            known.health = Some(Health {
                errors: errors.map(|text| cut(text, ERROR_BYTES_MAX / 4)).collect(),
                accounts: health.accounts.iter().take(INTEGRATION_ERRORS_MAX).cloned().collect(),
                ..health.clone()
            });
            seen(work, known).map(|_| Answer::Done)
        }
        Change::Delete { account, uuid, force } => {
            let known = existing(work, account, uuid)?;
            if !force && known.health.is_some() && !is_late(&known, work.at()) {
                return reject(RejectionCode::Invalid, message::integration_active());
            }
            row::delete(&mut work.txn, at::integration(account, uuid))?;
            Ok(Answer::Done)
        }
        Change::Silent(found) => {
            for (account, uuid, last_seen) in found.iter().take(INTEGRATIONS_MAX) {
                silent(work, account, uuid, *last_seen)?;
            }
            Ok(Answer::Done)
        }
    }
}

fn existing(work: &Work<'_, '_>, account: &AccountName, uuid: &str) -> Result<Integration> {
    match get(&work.txn, account, uuid)? {
        Some(known) => Ok(known),
        None => reject(RejectionCode::IntegrationNotFound, message::integration_not_found()),
    }
}

fn interval(seconds: u32) -> Result<u32> {
    if INTEGRATION_INTERVAL_S.contains(&seconds) {
        return Ok(seconds);
    }
    let (least, most) = (INTEGRATION_INTERVAL_S.start(), INTEGRATION_INTERVAL_S.end());
    reject(RejectionCode::Invalid, message::health_interval_invalid(&least, &most))
}

fn bytes(about: &AgentRegistration) -> usize {
    let AgentRegistration {
        registration_id, instance_id, kind, name, description, version, ..
    } = about;
    let texts = [registration_id, instance_id, kind, name, description, version];
    let more = [&about.username, &about.configuration, &about.cluster, &about.namespace];
    let lists = about.accounts.iter().chain(&about.namespaces);
    texts.into_iter().chain(more).chain(lists).map(|text| text.len() + 1).sum()
}

fn register(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    uuid: &str,
    about: &AgentRegistration,
) -> Result<Answer> {
    interval(about.interval_s)?;
    if bytes(about) > INTEGRATION_BYTES_MAX {
        return reject(
            RejectionCode::Limit,
            message::integration_too_large(&INTEGRATION_BYTES_MAX),
        );
    }
    let user = match &work.entry.caller {
        Caller::User { user, .. } => user.clone(),
        Caller::Node(node) => node.to_string(),
    };
    let known = get(&work.txn, account, uuid)?;
    if known.as_ref().is_some_and(|known| known.user != user) {
        return reject(RejectionCode::IntegrationExists, message::integration_of_other_user());
    }
    let is_new = known.is_none();
    if is_new
        && row::keys(&work.txn, &at::integrations(account), INTEGRATIONS_MAX)?.len()
            >= INTEGRATIONS_MAX
    {
        return reject(RejectionCode::Limit, message::too_many_integrations(&INTEGRATIONS_MAX));
    }
    let known = known.unwrap_or_else(|| Integration {
        account: account.clone(),
        uuid: uuid.to_owned(),
        user,
        about: about.clone(),
        created_at: work.at(),
        last_seen: work.at(),
        health: None,
        is_silent: false,
    });
    let registered = seen(work, Integration { about: about.clone(), ..known })?;
    Ok(Answer::Registered(Box::new(registered), is_new))
}

/// Records that an agent is active.
fn seen(work: &mut Work<'_, '_>, mut known: Integration) -> Result<Integration> {
    if known.is_silent {
        record_agent_event(work, &known, "user.integration.active", message::agent_active)?;
    }
    known.is_silent = false;
    known.last_seen = work.at();
    row::put(&mut work.txn, at::integration(&known.account, &known.uuid), &known)?;
    Ok(known)
}

fn silent(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    uuid: &str,
    last_seen: Timestamp,
) -> Result<()> {
    let known = get(&work.txn, account, uuid)?;
    // The agent may have reported since the check.
    let known = known.filter(|known| !known.is_silent && known.last_seen == last_seen);
    let Some(mut known) = known else { return Ok(()) };
    record_agent_event(work, &known, "user.integration.inactive", message::agent_inactive)?;
    known.is_silent = true;
    Ok(row::put(&mut work.txn, at::integration(account, uuid), &known)?)
}

fn record_agent_event(
    work: &mut Work<'_, '_>,
    known: &Integration,
    kind: &'static str,
    message: fn(&dyn Display, &dyn Display) -> message::Message,
) -> Result<()> {
    let AgentRegistration { name, kind: program, cluster, namespace, .. } = &known.about;
    let name = if name.is_empty() { program } else { name };
    let level = if known.is_silent { EventLevel::Info } else { EventLevel::Error };
    let mut details = vec![
        ("cluster".to_owned(), cluster.clone()),
        ("last_seen".to_owned(), known.last_seen.to_string()),
        ("name".to_owned(), name.clone()),
        ("namespace".to_owned(), namespace.clone()),
    ];
    details.retain(|(_, value)| !value.is_empty());
    let message = message(name, cluster);
    let (resource, service) = (("integration", known.uuid.as_str()), "catalog");
    event::record_for(
        work,
        &known.account,
        Draft { kind, level, resource, message, details, service },
    )
}
