//! Notification endpoints and their queued messages.
//!
//! An *endpoint* is a destination whose *selectors* choose events. A *delivery* is one message to
//! an endpoint. It holds one or more *topics*, each of which summarizes the events of one type. A
//! delivery stays *open* for a while to collect related events. `route` turns events into
//! deliveries, `gather` joins those of one change, `pace` decides when they are due, and `send` leases
//! them to senders and records the results. `incident` closes the incidents and issues of closed alerts.
//!
//! Every recorded event is passed to `route_event` in the same batch. Code that needs to notify
//! users therefore only records an event. Notifications without an event report known exploited
//! vulnerabilities in a new image, and new findings of an image in use that has no tag.

pub mod audit;
mod dropped;
mod gather;
mod hold;
mod incident;
mod key;
mod pace;
mod query;
mod reschedule;
mod route;
mod send;
mod topic;
mod upgrade;

pub(crate) use gather::refresh_cause;
pub use hold::hold;
pub(crate) use incident::{release_incidents, transfer_incidents};
pub use query::{
    deliveries, delivery, endpoint, endpoints, incident, is_due, is_on, kinds, reminded, state,
};
pub(crate) use reschedule::reschedule;
pub(crate) use route::{
    EventContext, check_enabled, release, route_event, route_event_to, send_follow_up, send_notice,
    with_recipients,
};
pub(crate) use send::{forget_account, prune};

use crate::apply::{Result, Work, reject};
use crate::event::{self, Draft};
use crate::row::{self, rows};
use crate::{access, refresh};
use kedge_artifact::time::Timestamp;
use kedge_model::account::{Account, AccountState};
use kedge_model::event::EventLevel;
use kedge_model::limits::{
    ENDPOINT_SELECTORS_MAX, ENDPOINT_TEXT_BYTES_MAX, ENDPOINTS_MAX, PAGE_ROWS_MAX, SEALED_BYTES_MAX,
};
use kedge_model::message;
use kedge_model::notification::{
    Answer, Change, Delivery, Endpoint, EndpointState, Expiry, ExpiryKind, Incident, KindState,
    ReminderCursor, Selector,
};
use kedge_model::rejection::RejectionCode;
use kedge_model::tokens::AccountName;

rows! {
    Endpoint => Endpoints, 1, "notification endpoint", [];
    EndpointState => EndpointStates, 1, "state of a notification endpoint", [];
    KindState => EndpointKinds, 1, "kind of notification endpoint", [];
    Delivery => Deliveries, 1, "delivery", [];
    Incident => Incidents, 1, "incident", [];
    ReminderCursor => System, 1, "told endings", [];
}

pub(crate) fn apply(work: &mut Work<'_, '_>, change: &Change) -> Result<Answer> {
    match change {
        Change::Put { endpoint, before } => put(work, endpoint, *before),
        Change::Delete { account, id } => {
            let Some(known) = endpoint(&work.txn, account, id)? else { return not_found() };
            if is_global(&known) {
                access::allow_global(work)?;
            }
            audit::update(work, Some(&known), None)?;
            row::delete(&mut work.txn, key::endpoint(account, id))?;
            // Pending deliveries to the endpoint are deleted when they become due.
            row::delete(&mut work.txn, key::state(account, id))?;
            dropped::take(work, account, id)?;
            Ok(Answer::Done)
        }
        Change::SetKind { kind, is_enabled } => {
            let state = KindState { kind: *kind, is_enabled: *is_enabled, last_updated: work.at() };
            row::put(&mut work.txn, key::kind(*kind), &state)?;
            Ok(Answer::Kind(state))
        }
        Change::Take { limit, until, busy } => send::take(work, *limit, *until, busy),
        Change::Report(outcomes) => send::report(work, outcomes),
        Change::Resend { account, numbers } => send::resend(work, account, numbers),
        Change::Remind { before, now, endings } => remind(work, *before, *now, endings),
        Change::LinkIssue { delivery, url } => {
            incident::link_issue(work, delivery, url)?;
            Ok(Answer::Done)
        }
        Change::Wake { account, id } => {
            send::wake(work, account, id)?;
            Ok(Answer::Done)
        }
        Change::Refreshed { changes, news } => {
            refresh::record(work, changes, news, refresh::Verdicts::Outdated)?;
            Ok(Answer::Done)
        }
        Change::Arrived { account, digest, news } => {
            refresh::notify_new_image(work, account, digest, news, &[])?;
            Ok(Answer::Done)
        }
        Change::Rebuilt { account, digest, news, known_ids } => {
            refresh::notify_new_image(work, account, digest, news, known_ids)?;
            Ok(Answer::Done)
        }
    }
}

/// Records one reminder event for each item that expires soon.
fn remind(
    work: &mut Work<'_, '_>,
    before: ReminderCursor,
    now: ReminderCursor,
    endings: &[Expiry],
) -> Result<Answer> {
    if endings.len() > PAGE_ROWS_MAX {
        return reject(RejectionCode::Limit, message::reminder_batch_too_large(&PAGE_ROWS_MAX));
    }
    if reminded(&work.txn)? != before {
        return Ok(Answer::Done);
    }
    for Expiry { account, kind, name, ends_at } in endings {
        let (kind, resource, message) = match kind {
            ExpiryKind::ApiKey => {
                ("user.key.expiring", "api_key", message::key_expiring(name, ends_at))
            }
            ExpiryKind::Exception => {
                ("user.exception.expiring", "exception", message::exception_expiring(name, ends_at))
            }
        };
        let draft = Draft {
            kind,
            level: EventLevel::Info,
            resource: (resource, name),
            message,
            details: vec![("ends_at".to_owned(), ends_at.to_string())],
            service: "notifications",
        };
        event::record_for(work, account, draft)?;
    }
    row::put(&mut work.txn, key::reminded(), &now)?;
    Ok(Answer::Done)
}

/// Returns true if the endpoint receives events of all accounts.
#[must_use]
pub fn is_global(endpoint: &Endpoint) -> bool {
    endpoint.selectors.iter().any(|selector| selector.is_global)
}

fn not_found<T>() -> Result<T> {
    reject(RejectionCode::EndpointNotFound, message::endpoint_not_found())
}

fn put(work: &mut Work<'_, '_>, requested: &Endpoint, before: Option<Timestamp>) -> Result<Answer> {
    let account = &requested.account;
    match row::get::<Account>(&work.txn, row::at::account(account))? {
        Some(known) if known.state == AccountState::Enabled => {}
        Some(_) => {
            return reject(
                RejectionCode::AccountNotEnabled,
                message::endpoint_account_not_enabled(),
            );
        }
        None => return reject(RejectionCode::AccountNotFound, message::account_not_found()),
    }
    let known = endpoint(&work.txn, account, &requested.id)?;
    match (&known, before) {
        (None, Some(_)) => return not_found(),
        (Some(known), before) if before != Some(known.last_updated) => {
            return reject(RejectionCode::EndpointChanged, message::endpoint_changed());
        }
        (Some(_), _) => {}
        (None, None) => {
            let count = row::keys(&work.txn, &key::endpoints(account), ENDPOINTS_MAX)?.len();
            if count >= ENDPOINTS_MAX {
                return reject(RejectionCode::Limit, message::too_many_endpoints(&ENDPOINTS_MAX));
            }
        }
    }
    check(requested)?;
    if is_global(requested) || known.as_ref().is_some_and(is_global) {
        access::allow_global(work)?;
    }
    audit::update(work, known.as_ref(), Some(requested))?;

    let mut endpoint = requested.clone();
    endpoint.created_at = known.as_ref().map_or(work.at(), |known| known.created_at);
    // Two changes in the same millisecond must get different timestamps.
    let after = known.as_ref().map(|known| known.last_updated.plus_ms(1));
    endpoint.last_updated = after.map_or(work.at(), |after| after.max(work.at()));
    row::put(&mut work.txn, key::endpoint(account, &requested.id), &endpoint)?;
    // The change may have fixed the endpoint, so retry its pending deliveries immediately.
    send::wake(work, account, &requested.id)?;
    Ok(Answer::Endpoint(Box::new(endpoint)))
}

/// Removes an endpoint's default selectors, which cover the whole account.
pub(crate) fn drop_default_events(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    id: &str,
) -> Result<()> {
    let known = endpoint(&work.txn, account, id)?;
    let Some(known) = known.filter(|it| Selector::are_defaults(&it.selectors)) else {
        return Ok(());
    };

    let last_updated = known.last_updated.plus_ms(1).max(work.at());
    let changed = Endpoint { selectors: Vec::new(), last_updated, ..known };
    Ok(row::put(&mut work.txn, key::endpoint(account, id), &changed)?)
}

fn check(endpoint: &Endpoint) -> Result<()> {
    if endpoint.selectors.len() > ENDPOINT_SELECTORS_MAX {
        return reject(RejectionCode::Limit, message::too_many_selectors(&ENDPOINT_SELECTORS_MAX));
    }
    if is_global(endpoint) && endpoint.account != *AccountName::admin() {
        return reject(RejectionCode::Forbidden, message::global_selector_outside_admin());
    }
    if endpoint.sealed.len() > SEALED_BYTES_MAX {
        return reject(RejectionCode::Limit, message::endpoint_secrets_too_long());
    }
    let conditions = endpoint.selectors.iter().map(|selector| {
        let labels: usize = selector.condition.labels.iter().map(String::len).sum();
        selector.event.len() + selector.resource_kind.len() + labels
    });
    let texts = [
        &endpoint.description,
        &endpoint.title_template,
        &endpoint.body_template,
        &endpoint.console_url,
    ];
    let bytes = texts.iter().map(|text| text.len()).chain(conditions).sum::<usize>();
    if bytes > ENDPOINT_TEXT_BYTES_MAX {
        return reject(
            RejectionCode::Limit,
            message::endpoint_text_too_long(&ENDPOINT_TEXT_BYTES_MAX),
        );
    }
    Ok(())
}
