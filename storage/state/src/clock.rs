//! The guarded time: the current time, but limited so that it advances no faster than the cluster's
//! uptime allows.
//!
//! Deletions and schedules compare stored times with the guarded time, so a clock that jumps ahead
//! does not make any row old or due. Expiry of credentials, grants and exceptions uses the plain
//! clock, because a delayed expiry would extend access.

use crate::row::{self, StateError, at};
use crate::version;
use kedge_artifact::time::Timestamp;
use kedge_model::cluster::PruneTime;
use kedge_model::limits::CLOCK_TOLERANCE_MS;
use kedge_storage::kv::View;

/// The first cluster version in which pruning stores its time.
pub(crate) const PRUNE_TIME_SINCE: u32 = 6;

/// The first cluster version in which commands other than pruning use the guarded time.
pub(crate) const GUARDED_SINCE: u32 = 10;

/// The time of the last round of pruning; before the first round, the time at which the cluster
/// version was set. `None` in a cluster that is too old to store either.
pub(crate) fn prune_time(view: &dyn View) -> Result<Option<PruneTime>, StateError> {
    if let Some(stored) = row::get(view, at::prune_time())? {
        return Ok(Some(stored));
    }
    let version = version::version(view)?.filter(|version| version.level >= PRUNE_TIME_SINCE);
    let since = version.map(|version| version.since);
    Ok(since.map(|now| PruneTime { now, moved_at: now, day_began: now, day_ms: 0 }))
}

/// Returns `now`, but at most [`CLOCK_TOLERANCE_MS`] after the time that pruning has reached.
pub fn guarded(view: &dyn View, now: Timestamp) -> Result<Timestamp, StateError> {
    Ok(prune_time(view)?.map_or(now, |pruned| now.min(pruned.now.plus_ms(CLOCK_TOLERANCE_MS))))
}

/// Returns a time that the cluster's clock has shown within the last rounds of pruning.
pub fn last_known(view: &dyn View) -> Result<Option<Timestamp>, StateError> {
    Ok(prune_time(view)?.map(|pruned| pruned.now))
}

/// Returns true if `stored`, the time of a past action, was written by a clock that was ahead.
#[must_use]
pub fn is_future(stored: Timestamp, now: Timestamp) -> bool {
    stored > now.plus_ms(CLOCK_TOLERANCE_MS)
}
