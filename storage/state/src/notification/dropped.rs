//! Informs a receiver that has returned from an outage of the messages that it missed.

use super::route::{ENDPOINT, send_follow_up};
use super::topic;
use crate::apply::{Result, Work};
use crate::event::{self, Draft};
use crate::row;
use kedge_model::event::EventLevel;
use kedge_model::message;
use kedge_model::notification::{Delivery, Endpoint};
use kedge_model::tokens::AccountName;
use kedge_storage::keyspaces::{Key, Keyspace};

/// The first cluster version that counts dropped messages.
const LEVEL: u32 = 20;

fn key(account: &AccountName, endpoint: &str) -> Key {
    Key::new(Keyspace::DroppedMessages).text(&account.0).text(endpoint)
}

/// Counts a message that is no longer retried, or with -1, one that a user sends again.
pub(super) fn count(work: &mut Work<'_, '_>, delivery: &Delivery, change: i64) -> Result<()> {
    if !work.knows(LEVEL) {
        return Ok(());
    }

    let key = key(&delivery.account, &delivery.endpoint);
    match row::counter(&work.txn, key.clone())?.saturating_add_signed(change) {
        0 => Ok(row::delete(&mut work.txn, key)?),
        count => Ok(row::set_counter(&mut work.txn, key, count)?),
    }
}

/// Resets the count and returns it.
pub(super) fn take(work: &mut Work<'_, '_>, account: &AccountName, endpoint: &str) -> Result<u64> {
    let count = row::counter(&work.txn, key(account, endpoint))?;
    if count > 0 {
        row::delete(&mut work.txn, key(account, endpoint))?;
    }
    Ok(count)
}

/// Sends the count to an endpoint that has accepted a message again, whatever its selectors are.
pub(super) fn announce(work: &mut Work<'_, '_>, endpoint: &Endpoint, name: &str) -> Result<()> {
    let count = take(work, &endpoint.account, &endpoint.id)?;
    if count == 0 {
        return Ok(());
    }

    let draft = Draft {
        kind: "user.notification.messages.dropped",
        level: EventLevel::Error,
        resource: (ENDPOINT, &endpoint.id),
        message: message::messages_dropped(&name, &count),
        details: vec![("count".to_owned(), count.to_string())],
        service: "notifications",
    };
    let event = event::append(work, &endpoint.account, draft)?;
    send_follow_up(work, endpoint, topic::of(&event, &[])).map(drop)
}
