//! Proposes commands from any node.
//!
//! Only the leader writes to the log. Other nodes forward a command to the leader and then wait
//! until they have applied the entry, so that callers read their own writes. Nothing is written
//! during an election, so retrying is safe. If an attempt's outcome is unknown, only commands that
//! the state deduplicates by request ID are retried.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use kedge_model::cluster::{LEVEL_FIRST, check_level};
use kedge_model::command::{Entry, Outcome, Response};
use kedge_model::tokens::{Caller, NodeId};
use kedge_peer::rpc::wire::{Answer, Bytes, Lane, PeerError, Refusal, Request};
use tokio::sync::{Semaphore, TryAcquireError};
use tokio::time::Instant;

use crate::consensus::{EngineError, ProposalPermits};
use crate::errors::{ProposeError, Unavailable};
use crate::holds::Hold;
use crate::inner::Inner;
use crate::limits::{ENTRY_BYTES_MAX, PROPOSAL_BYTES_IN_FLIGHT_MAX, PROPOSALS_IN_FLIGHT_MAX};

/// How long a command or read waits for a leader. Slightly longer than a typical election.
pub(crate) const LEADER_TIMEOUT: Duration = Duration::from_secs(2);
/// A leader change wakes the waiting commands. This interval covers leader changes that only a peer
/// knows about.
pub(crate) const RETRY_INTERVAL: Duration = Duration::from_millis(25);
/// How long to wait for a forwarded entry to be applied locally before responding anyway.
pub(crate) const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);
/// Backward clock steps up to this size are smoothed. A larger step means that the earlier time was
/// wrong.
const STEP_BACK_MS_MAX: i64 = 2_000;

/// The leader's in-flight proposals.
pub(crate) struct Proposals {
    /// The commit timeout.
    timeout: Duration,
    places: Arc<Semaphore>,
    bytes: Arc<Semaphore>,
    stamps: Stamps,
}

impl Proposals {
    pub(crate) fn new(timeout: Duration) -> Self {
        let places = Arc::new(Semaphore::new(PROPOSALS_IN_FLIGHT_MAX));
        let bytes = Arc::new(Semaphore::new(PROPOSAL_BYTES_IN_FLIGHT_MAX));
        Self { timeout, places, bytes, stamps: Stamps::default() }
    }

    pub(crate) fn in_flight_count(&self) -> usize {
        PROPOSALS_IN_FLIGHT_MAX.saturating_sub(self.places.available_permits())
    }

    /// Reserves capacity for an encoded entry.
    fn admit(&self, bytes: usize) -> Result<ProposalPermits, TryAcquireError> {
        let bytes = u32::try_from(bytes).expect("checked against ENTRY_BYTES_MAX");
        let place = Arc::clone(&self.places).try_acquire_owned()?;
        Ok([place, Arc::clone(&self.bytes).try_acquire_many_owned(bytes)?])
    }
}

/// The leader's entry timestamps: its clock, without small backward steps.
#[derive(Debug, Default)]
pub(crate) struct Stamps(AtomicI64);

impl Stamps {
    pub(crate) fn next(&self, now_ms: i64) -> i64 {
        let last = self.0.load(Ordering::Relaxed);
        let smoothed =
            if last > now_ms && last - now_ms <= STEP_BACK_MS_MAX { last } else { now_ms };
        self.0.store(smoothed, Ordering::Relaxed);
        smoothed
    }
}

/// The failure of one attempt.
enum Attempt {
    /// Nothing was written; a retry may succeed.
    NotWritten(Unavailable),
    /// The entry may have been written.
    Unknown(Unavailable),
    /// Not retryable.
    Final(ProposeError),
}

impl From<EngineError> for Attempt {
    fn from(error: EngineError) -> Self {
        match error {
            EngineError::NotLeader { leader: Some(leader) } => {
                Self::NotWritten(Unavailable::NotLeader { leader })
            }
            EngineError::NotLeader { leader: None } => Self::NotWritten(Unavailable::NoLeader),
            EngineError::NoQuorum => Self::NotWritten(Unavailable::NoQuorum),
            EngineError::Unknown { leader: _ } => Self::Unknown(Unavailable::LeaderChanged),
            EngineError::Refused(reason) | EngineError::Stopped(reason) => {
                Self::Final(ProposeError::Stopped(reason))
            }
        }
    }
}

impl From<PeerError> for Attempt {
    fn from(error: PeerError) -> Self {
        match error {
            PeerError::Unreachable { node, .. } => {
                Self::NotWritten(Unavailable::NotLeader { leader: node })
            }
            PeerError::NoAnswer { .. } => Self::Unknown(Unavailable::Timeout),
            PeerError::Refused { node, refusal } => match refusal {
                Refusal::NotLeader { leader: Some(leader) } => {
                    Self::NotWritten(Unavailable::NotLeader { leader })
                }
                Refusal::NotLeader { leader: None }
                | Refusal::NotMember
                | Refusal::DuplicateNode => Self::NotWritten(Unavailable::NoLeader),
                Refusal::NoQuorum => Self::NotWritten(Unavailable::NoQuorum),
                Refusal::OutcomeUnknown => Self::Unknown(Unavailable::LeaderChanged),
                Refusal::Overloaded => Self::Final(Unavailable::Overloaded.into()),
                Refusal::DiskFull => Self::Final(Unavailable::PeerDiskFull { node }.into()),
                Refusal::Bad(reason) | Refusal::Missing(reason) | Refusal::Failed(reason) => {
                    tracing::warn!(peer = node.0, reason, "leader rejected the command");
                    Self::NotWritten(Unavailable::NoLeader)
                }
            },
        }
    }
}

impl Inner {
    /// Submits an entry to the log and returns the result of applying it.
    pub(crate) async fn submit(&self, entry: &mut Entry) -> Result<Response, ProposeError> {
        let needed = entry.command.level();
        if needed > LEVEL_FIRST && self.check_level(needed).is_err() {
            // This node may not have applied the version change yet.
            Box::pin(self.rounds.confirm(self)).await?;
            self.check_level(needed)?;
        }
        let allowed_when_disk_full = entry.command.allowed_when_disk_full();
        let is_repeatable = kedge_state::is_remembered(&entry.command);
        let deadline = Instant::now() + self.proposals.timeout;
        let leader_deadline = Instant::now() + LEADER_TIMEOUT.min(self.proposals.timeout);
        // The leader reported by a failed attempt.
        let mut hint = None;
        // Once an attempt may have been written, no later error may claim that nothing was written.
        let mut unknown: Option<Unavailable> = None;
        loop {
            if self.lifecycle.is_stopping() {
                return Err(match unknown {
                    Some(reason) => reason.into(),
                    None => ProposeError::Stopped("the node is stopping".to_owned()),
                });
            }
            let attempt = match hint.take().or(self.consensus.leader()) {
                Some(leader) if leader == self.identity.node => {
                    self.write(entry, allowed_when_disk_full, deadline).await
                }
                // Boxed, like the retry below. Most commands are neither forwarded nor retried, and
                // unboxed futures would enlarge every request's future.
                Some(leader) => Box::pin(self.forward(leader, encode(entry)?, deadline)).await,
                None => Err(Attempt::NotWritten(Unavailable::NoLeader)),
            };
            let (reason, until) = match attempt {
                Ok(outcome) => return Ok(outcome?),
                Err(Attempt::Final(error)) => return Err(unknown.map_or(error, Into::into)),
                Err(Attempt::NotWritten(reason)) if unknown.is_some() => (reason, deadline),
                Err(Attempt::NotWritten(reason)) => (reason, leader_deadline),
                Err(Attempt::Unknown(reason)) if is_repeatable => {
                    unknown = Some(reason.clone());
                    (reason, deadline)
                }
                Err(Attempt::Unknown(reason)) => return Err(reason.into()),
            };
            if Instant::now() + RETRY_INTERVAL >= until {
                return Err(unknown.unwrap_or_else(|| self.refine_reason(reason)).into());
            }
            hint = Box::pin(self.next_leader(&reason)).await;
        }
    }

    /// Keeps a command out of the log while any node may be unable to decode it. Such a node could
    /// never get past the entry, even if applying the entry would only reject the command.
    fn check_level(&self, needed: u32) -> Result<(), ProposeError> {
        let level = self.storage.state.read(kedge_state::version::level);
        let level = level.map_err(|error| ProposeError::Stopped(error.to_string()))?;
        Ok(check_level(level, needed)?)
    }

    /// Reports a lost quorum instead of a missing leader if both apply. An error about a missing
    /// leader would wrongly suggest that waiting helps.
    pub(crate) fn refine_reason(&self, reason: Unavailable) -> Unavailable {
        let is_leaderless = matches!(reason, Unavailable::NoLeader | Unavailable::NotLeader { .. });
        if is_leaderless && !self.quorum().is_there() { Unavailable::NoQuorum } else { reason }
    }

    /// Waits briefly for leadership to settle. Returns a leader hint if the hint is newer than the
    /// engine's information.
    pub(crate) async fn next_leader(&self, reason: &Unavailable) -> Option<NodeId> {
        let known = self.consensus.leader();
        let changed = self.consensus.wait(|status| status.leader != known);
        // A timeout is the usual case. If the engine has stopped, sleep so that the caller does not
        // spin until its deadline.
        if let Ok(Err(_)) = tokio::time::timeout(RETRY_INTERVAL, changed).await {
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
        match reason {
            // The peer named another leader, and the local engine has no newer information.
            Unavailable::NotLeader { leader }
                if self.consensus.leader() == known && Some(*leader) != known =>
            {
                Some(*leader)
            }
            Unavailable::NotLeader { .. }
            | Unavailable::NoLeader
            | Unavailable::NoQuorum
            | Unavailable::LeaderChanged
            | Unavailable::Timeout
            | Unavailable::Overloaded
            | Unavailable::Behind
            | Unavailable::OtherCluster { .. }
            | Unavailable::DiskFull { .. }
            | Unavailable::PeerDiskFull { .. } => None,
        }
    }

    /// Writes an entry as the leader, with the leader's timestamp.
    async fn write(
        &self,
        entry: &mut Entry,
        allowed_when_disk_full: bool,
        deadline: Instant,
    ) -> Result<Outcome, Attempt> {
        let timeout = deadline.saturating_duration_since(Instant::now());
        let (_, outcome) = self.lead(entry, allowed_when_disk_full, timeout).await?;
        Ok(outcome)
    }

    /// Writes a local or forwarded command as the leader. Returns its index and outcome.
    async fn lead(
        &self,
        entry: &mut Entry,
        allowed_when_disk_full: bool,
        timeout: Duration,
    ) -> Result<(u64, Outcome), Attempt> {
        if self.holds.any() {
            self.check_holds(entry, allowed_when_disk_full)?;
        }
        // A partitioned leader must fail fast instead of making clients wait for a quorum.
        if self.consensus.is_cut_off() {
            return Err(Attempt::NotWritten(Unavailable::NoQuorum));
        }
        entry.at.0 = self.proposals.stamps.next((self.clock)());
        let encoded = encode(entry).map_err(Attempt::Final)?;
        let overloaded = |_| Attempt::Final(Unavailable::Overloaded.into());
        let room = self.proposals.admit(encoded.len()).map_err(overloaded)?;
        let written = self.consensus.write(encoded, room);
        match tokio::time::timeout(timeout, written).await {
            Ok(outcome) => Ok(outcome?),
            Err(_) => Err(Attempt::Unknown(Unavailable::Timeout)),
        }
    }

    /// Fails if a hold blocks this command.
    fn check_holds(&self, entry: &Entry, allowed_when_disk_full: bool) -> Result<(), Attempt> {
        if self.holds.has(Hold::DiskLow) && !allowed_when_disk_full {
            let reserve_bytes = self.disk.reserve_bytes();
            return Err(Attempt::Final(Unavailable::DiskFull { reserve_bytes }.into()));
        }
        if self.holds.has(Hold::Silent) {
            return Err(Attempt::NotWritten(self.elsewhere()));
        }
        // The node's own commands concern only this cluster, so they are allowed.
        if matches!(entry.caller, Caller::User { .. })
            && let Some(claim) = self.claims.claim()
        {
            return Err(Attempt::Final(self.claimed(claim).into()));
        }
        Ok(())
    }

    /// Returns the error that points to the leader while this node's disk is hung.
    pub(crate) fn elsewhere(&self) -> Unavailable {
        self.leader().map_or(Unavailable::NoLeader, |leader| Unavailable::NotLeader { leader })
    }

    async fn forward(
        &self,
        leader: NodeId,
        entry: Vec<u8>,
        deadline: Instant,
    ) -> Result<Outcome, Attempt> {
        let timeout = deadline.saturating_duration_since(Instant::now());
        let request = Request::Propose { entry: Bytes(entry) };
        let answer = self.transport.call(leader, Lane::Work, request, timeout).await?;
        let Answer::Proposed { index, outcome } = answer else {
            let reason = "unexpected response to a proposal".to_owned();
            return Err(PeerError::NoAnswer { node: leader, reason }.into());
        };
        let outcome = kedge_state::decode_outcome(&outcome.0)
            .map_err(|error| Attempt::Final(ProposeError::Encode(error)))?;
        // The entry is committed even if this node lags.
        let _ = tokio::time::timeout(CATCH_UP_TIMEOUT, self.consensus.wait_applied(index)).await;
        Ok(outcome)
    }

    /// Handles a command forwarded by a peer.
    pub(crate) async fn serve_proposal(
        &self,
        from: NodeId,
        entry: &[u8],
    ) -> Result<Answer, Refusal> {
        if entry.len() > ENTRY_BYTES_MAX {
            let text = format!("entry is {} bytes (limit: {ENTRY_BYTES_MAX})", entry.len());
            return Err(Refusal::Bad(text));
        }
        let mut entry =
            kedge_state::decode_entry(entry).map_err(|error| Refusal::Bad(error.to_string()))?;
        if !self.is_leader() {
            return Err(Refusal::NotLeader { leader: self.consensus.leader() });
        }
        let allowed_when_disk_full = entry.command.allowed_when_disk_full();
        match self.lead(&mut entry, allowed_when_disk_full, self.proposals.timeout).await {
            Ok((index, outcome)) => {
                self.consensus.await_commit(from, index);
                let outcome = kedge_state::encode_outcome(&outcome)
                    .map_err(|error| Refusal::Failed(error.to_string()))?;
                Ok(Answer::Proposed { index, outcome: Bytes(outcome) })
            }
            Err(Attempt::NotWritten(reason)) => Err(to_refusal(&reason)),
            Err(Attempt::Unknown(_)) => Err(Refusal::OutcomeUnknown),
            Err(Attempt::Final(ProposeError::Unavailable { reason, .. })) => {
                Err(to_refusal(&reason))
            }
            // An engine that stops during a write may have written the entry.
            Err(Attempt::Final(ProposeError::Stopped(_))) => Err(Refusal::OutcomeUnknown),
            Err(Attempt::Final(error)) => Err(Refusal::Failed(error.to_string())),
        }
    }
}

fn to_refusal(reason: &Unavailable) -> Refusal {
    match reason {
        Unavailable::NotLeader { leader } => Refusal::NotLeader { leader: Some(*leader) },
        Unavailable::NoLeader | Unavailable::Behind => Refusal::NotLeader { leader: None },
        Unavailable::NoQuorum => Refusal::NoQuorum,
        Unavailable::LeaderChanged | Unavailable::Timeout => Refusal::OutcomeUnknown,
        Unavailable::Overloaded => Refusal::Overloaded,
        // Claims do not block a cluster that has a second node.
        Unavailable::OtherCluster { .. } => Refusal::Failed(reason.to_string()),
        Unavailable::DiskFull { .. } | Unavailable::PeerDiskFull { .. } => Refusal::DiskFull,
    }
}

/// Encodes an entry and enforces the size limit.
pub(crate) fn encode(entry: &Entry) -> Result<Vec<u8>, ProposeError> {
    let encoded = kedge_state::encode_entry(entry)?;
    if encoded.len() > ENTRY_BYTES_MAX {
        let (bytes, limit) = (encoded.len(), ENTRY_BYTES_MAX);
        return Err(ProposeError::TooLarge { bytes, limit });
    }
    Ok(encoded)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_small_backward_clock_steps_are_smoothed() {
        let stamps = Stamps::default();
        let times = [100, 90, 110, 5_000, 4_000, 4_999, 2_000, 2_001];
        let stamped: Vec<i64> = times.iter().map(|now| stamps.next(*now)).collect();
        assert_eq!(stamped, [100, 100, 110, 5_000, 5_000, 5_000, 2_000, 2_001]);
    }
}
