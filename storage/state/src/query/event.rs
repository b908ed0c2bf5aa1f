//! Event queries.

use crate::row::{self, StateError, at};
use kedge_artifact::time::Timestamp;
use kedge_model::event::{EventLevel, EventRecord};
use kedge_model::message;
use kedge_model::tokens::{AccountName, NodeId};
use kedge_storage::keyspaces::{Key, Keyspace};
use kedge_storage::kv::{View, prefix_end};
use serde::Deserialize;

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

pub fn get(
    view: &dyn View,
    account: &AccountName,
    id: &str,
) -> Result<Option<EventRecord>, StateError> {
    for key in Tier::ALL.into_iter().filter_map(|tier| tier.key(account, id)) {
        if let Some(event) = row::get(view, key)? {
            return Ok(Some(rendered(event)));
        }
    }
    Ok(None)
}

/// Returns all of an account's events, newest first.
pub fn list(view: &dyn View, account: &AccountName) -> Result<Vec<EventRecord>, StateError> {
    find(view, account, &|_| true, (0, usize::MAX))
}

/// Returns up to `limit` events that match `keeps`, newest first, after skipping the first
/// `skipped` matches. Stops reading at the last result.
pub fn find(
    view: &dyn View,
    account: &AccountName,
    keeps: &dyn Fn(&Borrowed<'_>) -> bool,
    (mut skipped, limit): (usize, usize),
) -> Result<Vec<EventRecord>, StateError> {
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
        fn get(&self, key: &[u8]) -> Result<Option<Value>, KvError> {
            Ok(self.0.iter().find(|row| row.0[..] == *key).map(|row| row.1.clone()))
        }

        fn range(
            &self,
            start: &[u8],
            end: Option<&[u8]>,
            _: bool,
            limit: usize,
        ) -> Result<Page, KvError> {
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
