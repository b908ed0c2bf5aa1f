//! Pruning of events. An admission decision that is pruned from one [`Tier`] moves to the next
//! tier. Other events therefore cannot displace decisions, and routine decisions cannot displace
//! breakglass decisions.

use super::{Borrowed, Tier};
use crate::apply::{Result, Work};
use crate::row::{self, StateError};
use crate::{admission, audit};
use kedge_model::audit::RETENTION_SINCE;
use kedge_model::event::EventRecord;
use kedge_model::limits::PAGE_ROWS_MAX;
use kedge_model::tokens::AccountName;
use kedge_storage::kv::{View, prefix_end};

/// Returns the number of events that were deleted or moved.
pub(crate) fn prune(work: &mut Work<'_, '_>, account: &AccountName) -> Result<u64> {
    let retention = audit::retention(&work.txn)?;
    let mut count = 0;
    for tier in Tier::ALL {
        let limit = match tier {
            Tier::Recent => retention.events,
            Tier::Decisions => retention.admission_decisions,
            Tier::Breakglass => retention.breakglass_decisions,
        };
        count += prune_tier(work, account, tier, limit)?;
    }
    Ok(count)
}

fn prune_tier(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    tier: Tier,
    limit: u64,
) -> Result<u64> {
    let known = row::counter(&work.txn, tier.counter(account))?;
    let excess = known.saturating_sub(limit).min(PAGE_ROWS_MAX as u64);
    if excess == 0 {
        return Ok(0);
    }
    // The oldest events are at the end of the newest-first order.
    let prefix = tier.prefix(account).build();
    let oldest = work
        .txn
        .range(&prefix, prefix_end(&prefix).as_deref(), true, excess as usize)
        .map_err(StateError::from)?;
    let count = oldest.len() as u64;
    for (key, bytes) in oldest {
        if work.knows(RETENTION_SINCE)
            && let Some(next) = next_tier(tier, &bytes)?
        {
            let moved = [&next.prefix(account).build()[..], &key[prefix.len()..]].concat();
            work.txn.put(moved, bytes.to_vec()).map_err(StateError::from)?;
            let next_count = row::counter(&work.txn, next.counter(account))?;
            row::set_counter(&mut work.txn, next.counter(account), next_count + 1)?;
        }
        work.txn.delete(key).map_err(StateError::from)?;
    }
    row::set_counter(&mut work.txn, tier.counter(account), known - count)?;
    Ok(count)
}

/// The tier that a stored event moves to; `None` if it is deleted.
fn next_tier(tier: Tier, bytes: &[u8]) -> Result<Option<Tier>> {
    let event = row::decode_borrowing::<EventRecord, Borrowed<'_>>(bytes)?;
    Ok(match tier {
        Tier::Recent => admission::is_decision(&event).then_some(Tier::Decisions),
        Tier::Decisions => admission::is_breakglass(&event).then_some(Tier::Breakglass),
        Tier::Breakglass => None,
    })
}
