//! An account's event list.

pub(crate) mod retention;

use crate::apply::{Result, Work, cut, reject};
use crate::notification;
use crate::row::{self, StateError, at};
use kedge_artifact::time::Timestamp;
use kedge_model::command::Response;
use kedge_model::event::{Event, EventLevel, EventRecord};
use kedge_model::limits::{ERROR_BYTES_MAX, PAGE_ROWS_MAX};
use kedge_model::message::{self, Message};
use kedge_model::rejection::RejectionCode;
use kedge_model::tokens::{AccountName, NodeId};
use kedge_storage::keyspaces::{Key, Keyspace};
use kedge_storage::kv::{View, prefix_end};
use serde::Deserialize;

type Read<T> = std::result::Result<T, StateError>;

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
    let record = append(work, account, draft)?;
    notification::route_event(work, &record, None)
}

/// Builds the event record without storing it, and returns it with its number.
pub(crate) fn complete(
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
pub(crate) fn append(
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
pub(crate) struct ClusterEvent<'a> {
    pub(crate) kind: &'static str,
    pub(crate) resource: (&'static str, &'a str),
    pub(crate) message: Message,
    pub(crate) details: Vec<(String, String)>,
}

/// Records a cluster change in the `admin` account and wakes its watchers.
pub(crate) fn record_cluster_event(work: &mut Work<'_, '_>, fact: ClusterEvent<'_>) -> Result<()> {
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

pub(crate) fn delete(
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
        Ok(self.txn.get(key).map_err(StateError::from)?.is_some())
    }
}

/// Rows per read; roughly the largest page of events.
const ROWS_AT_A_TIME: usize = 128;

/// An [`EventRecord`] that borrows from its row's bytes, for filtering without a copy. It must have
/// the same fields in the same order.
#[derive(Debug, Deserialize)]
pub struct Borrowed<'a> {
    /// Unique and ordered by time.
    pub id: &'a str,
    pub at: Timestamp,
    pub account: &'a str,
    pub kind: &'a str,
    pub level: EventLevel,
    pub resource_kind: &'a str,
    pub resource_id: &'a str,
    /// The stored form; see [`message::render`].
    pub message: &'a str,
    #[serde(borrow)]
    pub details: Vec<(&'a str, &'a str)>,
    /// The component that caused the event.
    pub service: &'a str,
    /// The node that proposed the command that recorded the event.
    pub node: NodeId,
}

/// A part of an account's event list with its own retention. All events of a tier are newer than
/// the events of the next tier, so the whole list is the concatenation of the tiers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Tier {
    /// The newest events of any type.
    Recent,
    /// Older admission decisions.
    Decisions,
    /// Still older admission decisions in which a breakglass rule applied.
    Breakglass,
}

impl Tier {
    pub(crate) const ALL: [Self; 3] = [Self::Recent, Self::Decisions, Self::Breakglass];

    pub(crate) fn prefix(self, account: &AccountName) -> Key {
        let decisions = |tier| Key::new(Keyspace::Decisions).text(&account.0).byte(tier);
        match self {
            Self::Recent => at::events(account),
            Self::Decisions => decisions(1),
            Self::Breakglass => decisions(2),
        }
    }

    /// Key of the tier's event counter, so that pruning does not need to count rows.
    pub(crate) fn counter(self, account: &AccountName) -> Key {
        let name = match self {
            Self::Recent => "events",
            Self::Decisions => "admission_decisions",
            Self::Breakglass => "breakglass_decisions",
        };
        at::counter(name, account)
    }

    /// The key of an event; `None` if `id` is malformed.
    pub(crate) fn key(self, account: &AccountName, id: &str) -> Option<Key> {
        let number = u64::from_str_radix(id, 16).ok().filter(|_| id.len() == 16)?;
        Some(self.prefix(account).newest_first(number))
    }
}

fn rendered(event: EventRecord) -> EventRecord {
    EventRecord { message: message::render(&event.message), ..event }
}

pub fn get(view: &dyn View, account: &AccountName, id: &str) -> Read<Option<EventRecord>> {
    for key in Tier::ALL.into_iter().filter_map(|tier| tier.key(account, id)) {
        if let Some(event) = row::get(view, key)? {
            return Ok(Some(rendered(event)));
        }
    }
    Ok(None)
}

/// Returns all of an account's events, newest first.
pub fn list(view: &dyn View, account: &AccountName) -> Read<Vec<EventRecord>> {
    find(view, account, &|_| true, (0, usize::MAX))
}

/// Returns up to `limit` events that match `keeps`, newest first, after skipping the first
/// `skipped` matches. Stops reading at the last result.
pub fn find(
    view: &dyn View,
    account: &AccountName,
    keeps: &dyn Fn(&Borrowed<'_>) -> bool,
    (mut skipped, limit): (usize, usize),
) -> Read<Vec<EventRecord>> {
    let mut found = Vec::new();
    for tier in Tier::ALL {
        let mut start = tier.prefix(account).build();
        let end = prefix_end(&start);
        while found.len() < limit {
            let rows = view.range(&start, end.as_deref(), false, ROWS_AT_A_TIME)?;
            let Some((last, _)) = rows.last() else { break };
            // The smallest key after `last`.
            start = [&last[..], &[0]].concat();
            for (_, bytes) in &rows {
                if found.len() == limit {
                    break;
                }
                if !keeps(&row::decode_borrowing::<EventRecord, Borrowed<'_>>(bytes)?) {
                    continue;
                }
                match skipped.checked_sub(1) {
                    Some(rest) => skipped = rest,
                    None => found.push(rendered(row::decode(bytes)?)),
                }
            }
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_storage::kv::{KvError, Page, Value};
    use std::cell::Cell;

    /// Sorted rows, and a count of the rows read.
    struct Counted(Page, Cell<usize>);

    impl View for Counted {
        fn get(&self, key: &[u8]) -> std::result::Result<Option<Value>, KvError> {
            Ok(self.0.iter().find(|row| row.0[..] == *key).map(|row| row.1.clone()))
        }

        fn range(
            &self,
            start: &[u8],
            end: Option<&[u8]>,
            _: bool,
            limit: usize,
        ) -> std::result::Result<Page, KvError> {
            let is_inside = |key: &[u8]| key >= start && end.is_none_or(|end| key < end);
            let page: Page =
                self.0.iter().filter(|row| is_inside(&row.0)).take(limit).cloned().collect();
            self.1.set(self.1.get() + page.len());
            Ok(page)
        }
    }

    fn event(number: u64) -> EventRecord {
        EventRecord {
            id: format!("{number:016x}"),
            at: Timestamp(5),
            account: "a".into(),
            kind: "a.b.c".into(),
            level: if number.is_multiple_of(100) { EventLevel::Error } else { EventLevel::Info },
            resource_kind: "policy".into(),
            resource_id: "p".into(),
            message: "changed".into(),
            details: vec![("by".into(), "ann".into())],
            service: "catalog".into(),
            node: NodeId(7),
        }
    }

    #[test]
    fn reading_ends_with_the_page() {
        let account = AccountName::from("a");
        let stored = |number: u64| {
            let key = at::events(&account).newest_first(number).build();
            (key, row::encode(&event(number)).unwrap().into())
        };
        let view = Counted((1..=1000).rev().map(stored).collect(), Cell::new(0));
        assert_eq!(find(&view, &account, &|_| true, (2, 2)).unwrap(), [event(998), event(997)]);
        assert_eq!(view.1.get(), ROWS_AT_A_TIME);
        let is_error = |event: &Borrowed<'_>| {
            let texts = [event.kind, event.resource_kind, event.resource_id, event.service];
            assert_eq!((texts, event.node), (["a.b.c", "policy", "p", "catalog"], NodeId(7)));
            event.level == EventLevel::Error
        };
        assert_eq!(find(&view, &account, &is_error, (8, 5)).unwrap(), [event(200), event(100)]);
        let all = find(&view, &account, &|_| true, (0, usize::MAX)).unwrap();
        assert_eq!(all, (1..=1000).rev().map(event).collect::<Vec<_>>());
    }
}
