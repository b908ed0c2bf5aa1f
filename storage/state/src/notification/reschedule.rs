//! Reschedules the messages and endpoint backoffs that were scheduled while the clock was ahead.
//!
//! It is possible that the earlier clock was correct and the current clock is wrong. This module
//! therefore only sends messages earlier, and deletes nothing.

use super::route::move_to;
use super::{key, query};
use crate::apply::{Result, Work};
use crate::clock::is_future;
use crate::row::{self, StateError};
use kedge_artifact::time::{DAY_MS, Timestamp};
use kedge_model::limits::PAGE_ROWS_MAX;
use kedge_model::notification::{Delivery, DeliveryState, EndpointState};
use kedge_storage::kv::{View, prefix_end};

/// The longest regular wait: a weekly digest that falls into quiet hours.
const WAIT_MS_MAX: i64 = 8 * DAY_MS;

/// Finds the items that were scheduled while the clock was ahead, and makes them due now. Returns
/// the number of changed rows.
pub(crate) fn reschedule(work: &mut Work<'_, '_>) -> Result<u64> {
    Ok(endpoints(work)? + deliveries(work)?)
}

fn endpoints(work: &mut Work<'_, '_>) -> Result<u64> {
    let (now, mut count) = (work.at(), 0);
    for (place, mut state) in
        row::page::<EndpointState>(&work.txn, key::states(), None, usize::MAX)?
    {
        let is_answer_ahead = state.last.as_ref().is_some_and(|last| is_future(last.at, now));
        let is_too_long = is_future(state.rests_until, now.plus_ms(DAY_MS));
        if is_too_long || (is_answer_ahead && is_future(state.rests_until, now)) {
            state.rests_until = Timestamp(0);
            work.txn.put(place, row::encode(&state)?).map_err(StateError::from)?;
            count += 1;
        }
    }
    Ok(count)
}

fn deliveries(work: &mut Work<'_, '_>) -> Result<u64> {
    let (now, mut count) = (work.at(), 0);
    let prefix = key::all_due().build();
    let latest = work.txn.range(&prefix, prefix_end(&prefix).as_deref(), true, PAGE_ROWS_MAX);
    for (place, _) in latest.map_err(StateError::from)? {
        let Some((due, (account, number))) = key::read_due(&place) else { continue };
        if !is_future(due, now) {
            break;
        }
        let delivery = query::delivery(&work.txn, &account, number)?;
        let Some(mut delivery) = delivery.filter(|delivery| is_stranded(delivery, now)) else {
            continue;
        };
        // Move the message's other times out of the future too. Otherwise every later round would
        // reschedule the message again and cancel its regular backoff.
        delivery.created_at = delivery.created_at.min(now);
        delivery.tried_at = delivery.tried_at.map(|at| at.min(now));
        if let Some(last) = &mut delivery.last {
            last.at = last.at.min(now);
        }
        move_to(work, &mut delivery, now)?;
        count += 1;
    }
    Ok(count)
}

/// Returns true if a wrong clock set the message's due time. Called only for messages whose due
/// time is further ahead than the clock tolerance.
fn is_stranded(delivery: &Delivery, now: Timestamp) -> bool {
    // A lease lasts a minute at most.
    delivery.state == DeliveryState::Sending
        || is_future(delivery.due_at, now.plus_ms(WAIT_MS_MAX))
        || is_future(delivery.created_at, now)
        || delivery.last.as_ref().is_some_and(|last| is_future(last.at, now))
}
