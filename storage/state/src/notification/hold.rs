//! Holds pending messages after a restore. The original cluster kept running after the backup and
//! may have sent them.

use super::{key, pace, query};
use crate::row::{self, StateError};
use kedge_artifact::time::Timestamp;
use kedge_model::limits::PAGE_ROWS_MAX;
use kedge_model::notification::{Attempt, DeliveryState};
use kedge_storage::kv::{Kv, Txn, prefix_end};

/// The status text of a held message.
const WHY: &str = "held: it may have been sent after the backup that was restored";

/// Holds the messages that may have been sent between the backup and `now_ms` (milliseconds since
/// 1970), until a user resends them. Messages scheduled for later, such as tomorrow's digest, are
/// unaffected. Returns the number of held messages.
pub fn hold(kv: &dyn Kv, now_ms: i64) -> Result<u64, StateError> {
    let now = Timestamp(now_ms);
    let prefix = key::all_due().build();
    let end = prefix_end(&prefix);
    let (mut from, mut count) = (prefix, 0);
    loop {
        let page = kv.range(&from, end.as_deref(), false, PAGE_ROWS_MAX)?;
        let Some((last, _)) = page.last() else { return Ok(count) };
        from = [last.as_slice(), &[0]].concat();
        let mut txn = Txn::new(kv);
        for (place, _) in &page {
            count += u64::from(hold_one(&mut txn, place, now)?);
        }
        kv.apply(txn.into_batch())?;
    }
}

fn hold_one(txn: &mut Txn<'_>, place: &[u8], now: Timestamp) -> Result<bool, StateError> {
    let Some((due, (account, number))) = key::read_due(place) else { return Ok(false) };
    let Some(mut delivery) = query::delivery(txn, &account, number)? else { return Ok(false) };
    // No state means that the endpoint was deleted. The message is removed when it becomes due.
    let Some(mut state) = query::state(txn, &account, &delivery.endpoint)? else {
        return Ok(false);
    };
    let is_later = match delivery.state {
        DeliveryState::Waiting => due > now,
        // An open message that waits only for related events may have been sent before its due
        // time, as soon as all its events had occurred.
        DeliveryState::Open => {
            let group = state.open.iter().find(|open| open.number == number);
            due > now && group.is_some_and(|open| pace::is_later(&open.group))
        }
        DeliveryState::Sending
        | DeliveryState::Delivered
        | DeliveryState::Dead
        | DeliveryState::Held => false,
    };
    if is_later {
        return Ok(false);
    }
    txn.delete(place.to_vec())?;
    delivery.state = DeliveryState::Held;
    delivery.last = Some(Attempt { at: now, answer: WHY.to_owned() });
    row::put(txn, key::delivery(&account, number), &delivery)?;
    state.open.retain(|open| open.number != number);
    state.unsent_count = state.unsent_count.saturating_sub(1);
    row::put(txn, key::state(&account, &delivery.endpoint), &state)?;
    Ok(true)
}
