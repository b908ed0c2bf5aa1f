//! An account's event list.

use super::{Result, Work, cut, reject};
use crate::notification;
use crate::query::event::Tier;
use crate::row::{self, StateError, at};
use kedge_model::command::Response;
use kedge_model::event::{Event, EventLevel, EventRecord};
use kedge_model::limits::{ERROR_BYTES_MAX, PAGE_ROWS_MAX};
use kedge_model::message::{self, Message};
use kedge_model::rejection::RejectionCode;
use kedge_model::tokens::AccountName;
use kedge_storage::keyspaces::Key;

/// The content of an event. The ID, time and node are added when it is recorded.
pub(crate) struct Draft<'a> {
    pub(crate) kind: &'static str,
    pub(crate) level: EventLevel,
    pub(crate) resource: (&'static str, &'a str),
    pub(crate) message: Message,
    pub(crate) details: Vec<(String, String)>,
    pub(crate) service: &'static str,
}

/// Adds an event to the list of `account` and routes it to matching notification endpoints.
pub(crate) fn record_for(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    draft: Draft<'_>,
) -> Result<()> {
    let record = list(work, account, draft)?;
    notification::route_event(work, &record, None)
}

/// Builds the event record without storing it, and returns it with its number.
pub(super) fn complete(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    draft: Draft<'_>,
) -> (u64, EventRecord) {
    let number = work.fresh();
    let record = EventRecord {
        id: format!("{number:016x}"),
        at: work.at(),
        account: account.clone(),
        kind: draft.kind.to_owned(),
        level: draft.level,
        resource_kind: draft.resource.0.to_owned(),
        resource_id: cut(draft.resource.1, ERROR_BYTES_MAX),
        message: cut(&draft.message.stored(work.level), ERROR_BYTES_MAX),
        details: draft.details,
        service: draft.service.to_owned(),
        node: work.entry.proposer,
    };
    (number, record)
}

/// Adds an event to the list of `account` without notifying. Used when the caller sends one
/// notification for several events.
pub(super) fn list(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    draft: Draft<'_>,
) -> Result<EventRecord> {
    let (number, record) = complete(work, account, draft);
    row::put(&mut work.txn, at::events(account).newest_first(number), &record)?;
    let counter = Tier::Recent.counter(account);
    let count = row::counter(&work.txn, counter.clone())?;
    row::set_counter(&mut work.txn, counter, count + 1)?;
    work.announce(Event::Recorded);
    Ok(record)
}

/// A change to the cluster itself.
pub(super) struct ClusterEvent<'a> {
    pub(super) kind: &'static str,
    pub(super) resource: (&'static str, &'a str),
    pub(super) message: Message,
    pub(super) details: Vec<(String, String)>,
}

/// Records a cluster change in the `admin` account and wakes its watchers.
pub(super) fn record_cluster_event(work: &mut Work<'_, '_>, fact: ClusterEvent<'_>) -> Result<()> {
    work.announce(Event::ClusterChanged);
    let draft = Draft {
        kind: fact.kind,
        level: EventLevel::Info,
        resource: fact.resource,
        message: fact.message,
        details: fact.details,
        service: "cluster",
    };
    record_for(work, AccountName::admin(), draft)
}

pub(super) fn delete(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    ids: &[String],
) -> Result<Response> {
    if ids.len() > PAGE_ROWS_MAX {
        return reject(RejectionCode::Limit, message::event_batch_too_large(&PAGE_ROWS_MAX));
    }
    let mut removed = Vec::new();
    for tier in Tier::ALL {
        let before = removed.len();
        for id in ids {
            if let Some(key) = tier.key(account, id).map(Key::build)
                && work.txn_has(&key)?
            {
                work.txn.delete(key).map_err(StateError::from)?;
                removed.push(id.clone());
            }
        }
        let deleted = (removed.len() - before) as u64;
        // Every cluster version writes the counter of `Tier::Recent`, even if it is unchanged.
        // Older versions have no other tier.
        if tier == Tier::Recent || deleted > 0 {
            let count = row::counter(&work.txn, tier.counter(account))?;
            row::set_counter(&mut work.txn, tier.counter(account), count.saturating_sub(deleted))?;
        }
    }
    Ok(Response::Removed(removed))
}

impl Work<'_, '_> {
    fn txn_has(&self, key: &[u8]) -> Result<bool> {
        use kedge_storage::kv::View;
        Ok(self.txn.get(key).map_err(StateError::from)?.is_some())
    }
}
