//! Pulses: status messages that every node exchanges with every other node once per second.
//!
//! Consensus does not depend on pulses. They carry status for display, clocks (for comparing row
//! timestamps), addresses, and state digests. The digests must be equal on all nodes at the same
//! index.

use std::sync::Arc;
use std::time::Duration;

use kedge_model::cluster::NodeState;
use kedge_model::tokens::NodeId;
use kedge_peer::rpc::Transport;
use kedge_peer::rpc::wire::{Answer, Lane, PeerError, Pulse, Refusal, Request};
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior};

use crate::inner::Inner;
use crate::limits::{DIGEST_EVERY_ENTRIES, PULSE_DIGESTS_MAX, PULSE_PROBLEMS_MAX};
use crate::membership::alerts::Alerts;
use crate::membership::roster::STOPPED;

const PULSE_INTERVAL: Duration = Duration::from_secs(1);
/// A slower response is useless for estimating clock skew, and the next pulse is due.
const PULSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Maximum shutdown delay caused by an unresponsive peer.
const STOP_TIMEOUT: Duration = Duration::from_millis(200);

/// How long startup waits for another process with this ID to stop sending pulses. Peers still have
/// recent pulses from a process that was just killed.
const DUPLICATE_TIMEOUT: Duration = Duration::from_secs(6);

/// Returns once no reachable peer reports another process with this node's ID.
///
/// # Errors
/// `DuplicateNode` if another process keeps running under this ID, because both would vote;
/// `NotMember` if the ID was removed.
pub(crate) async fn announce_start(
    transport: &dyn Transport,
    peers: &[NodeId],
    pulse: Pulse,
) -> Result<(), Refusal> {
    let deadline = Instant::now() + DUPLICATE_TIMEOUT;
    loop {
        let requests = peers.iter().map(|peer| {
            let request = Request::Pulse(Box::new(pulse.clone()));
            transport.call(*peer, Lane::Work, request, PULSE_TIMEOUT)
        });
        let answers = futures::future::join_all(requests).await;
        let is_refused = |expected: Refusal| {
            answers.iter().any(|answer| {
                matches!(answer, Err(PeerError::Refused { refusal, .. }) if *refusal == expected)
            })
        };
        if is_refused(Refusal::NotMember) {
            return Err(Refusal::NotMember);
        }
        if !is_refused(Refusal::DuplicateNode) {
            return Ok(());
        }
        if Instant::now() >= deadline {
            return Err(Refusal::DuplicateNode);
        }
        tokio::time::sleep(PULSE_INTERVAL / 2).await;
    }
}

/// Notifies the peers that this process has stopped voting, so that the node's next process need
/// not wait for a timeout. Peers with an older release report this notification as a duplicate
/// node, but their response is ignored.
pub(crate) async fn announce_stop(inner: &Inner) {
    let requests = inner.peers().into_iter().map(|peer| {
        let pulse = Pulse { run: STOPPED, ..Pulse::default() };
        inner.transport.call(peer, Lane::Work, Request::Pulse(Box::new(pulse)), STOP_TIMEOUT)
    });
    // Peers that miss this notification wait for the timeout instead.
    futures::future::join_all(requests).await;
}

/// Runs until the node stops.
pub(crate) async fn run(inner: Arc<Inner>) {
    let mut stop = inner.lifecycle.stopped();
    let mut ticks = tokio::time::interval(PULSE_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    // Dropped with this loop, so that no task holds a reference to the node afterward.
    let mut exchanges = JoinSet::new();
    let mut alerts = Alerts::default();
    loop {
        tokio::select! {
            biased;
            () = stop.requested() => return,
            _ = ticks.tick() => {}
        }
        inner.refresh_roster();
        let pulse = inner.own_pulse();
        for peer in inner.peers() {
            let (inner, pulse) = (Arc::clone(&inner), pulse.clone());
            exchanges.spawn(async move { inner.exchange_pulse(peer, pulse).await });
        }
        inner.check_progress(pulse.applied_index);
        inner.check_digests();
        inner.expire_claims();
        alerts.check(&inner);
        while exchanges.try_join_next().is_some() {}
    }
}

impl Inner {
    /// Returns the nodes to send pulses to.
    pub(crate) fn peers(&self) -> Vec<NodeId> {
        let rows = self.roster.rows();
        let mut peers: Vec<NodeId> = rows
            .nodes
            .values()
            .filter(|node| node.state != NodeState::Removed)
            .map(|node| node.id)
            .collect();
        if peers.is_empty() {
            // No rows yet: use the Raft membership and the address book.
            let members = self.consensus.members();
            peers.extend(members.voters);
            peers.extend(members.learners);
            peers.extend(self.book_nodes());
            peers.sort_unstable();
            peers.dedup();
        }
        peers.retain(|node| *node != self.identity.node);
        peers
    }

    pub(super) async fn exchange_pulse(&self, peer: NodeId, pulse: Pulse) {
        let sent_ms = (self.clock)();
        let request = Request::Pulse(Box::new(pulse));
        match self.transport.call(peer, Lane::Work, request, PULSE_TIMEOUT).await {
            Ok(Answer::Pulse(answer)) => {
                self.roster.note_duplicate(peer, false);
                let middle_ms = sent_ms + ((self.clock)() - sent_ms) / 2;
                self.receive_pulse(peer, *answer, middle_ms);
            }
            // A brief report may refer to this node's previous process. A persistent report means
            // that a duplicate started while no peer was reachable.
            Err(PeerError::Refused { refusal: Refusal::DuplicateNode, .. }) => {
                if !self.roster.note_duplicate(peer, true) {
                    return;
                }
                let reason = format!("another process is running as {}", self.identity.node);
                tracing::error!(peer = peer.0, reason, "stopping the node");
                self.lifecycle.fail(reason);
            }
            Err(PeerError::Refused { refusal: Refusal::NotMember, .. }) => {
                self.stop_as_removed(peer).await;
            }
            // An unresponsive peer shows up as unreachable; no other action is needed.
            Ok(_) | Err(_) => {}
        }
    }

    /// Records a pulse that was created at local time `at_ms`.
    pub(crate) fn receive_pulse(&self, from: NodeId, mut pulse: Pulse, at_ms: i64) {
        self.merge_book(from, &std::mem::take(&mut pulse.book));
        pulse.problems.truncate(PULSE_PROBLEMS_MAX);
        pulse.digests.truncate(PULSE_DIGESTS_MAX);
        let ahead_ms = pulse.clock_ms.saturating_sub(at_ms);
        self.roster.record(from, pulse, ahead_ms);
    }

    pub(crate) fn own_pulse(&self) -> Pulse {
        let metrics = self.metrics();
        let row = self.roster.rows().nodes.get(&self.identity.node).cloned();
        let certificate = self.certificate_state();
        let report = self.report.lock().clone();
        Pulse {
            run: self.lifecycle.run,
            name: row
                .as_ref()
                .map_or_else(|| self.identity.node.to_string(), |row| row.name.clone()),
            api_url: report.api_url,
            version: self.version.clone(),
            level: self.level,
            clock_ms: (self.clock)(),
            uptime_ms: u64::try_from(self.lifecycle.started.elapsed().as_millis())
                .unwrap_or(u64::MAX),
            term: metrics.term,
            leader: metrics.leader,
            last_index: metrics.last_index.unwrap_or(0),
            committed_index: metrics.committed_index.unwrap_or(0),
            applied_index: metrics.applied_index.unwrap_or(0),
            digests: self.newest_digests(metrics.applied_index.unwrap_or(0)),
            store_bytes: self.storage.bytes(),
            jobs_count: report.jobs_count,
            is_disk_low: metrics.is_disk_low,
            is_draining: row.is_some_and(|row| row.state == NodeState::Draining),
            authority: certificate.authority,
            certificate_expires_ms: certificate.expires_ms,
            problems: self.problems(),
            book: self.book_places(),
        }
    }

    fn newest_digests(&self, applied_index: u64) -> Vec<(u64, [u8; 32])> {
        let newest = applied_index / DIGEST_EVERY_ENTRIES;
        let first = (newest + 1).saturating_sub(PULSE_DIGESTS_MAX as u64).max(1);
        let kept = (first..=newest).filter_map(|number| {
            let index = number * DIGEST_EVERY_ENTRIES;
            Some((index, self.storage.state.digest_at(index).ok()??))
        });
        kept.collect()
    }

    fn check_progress(&self, applied_index: u64) {
        let pulses = self.roster.last_pulses();
        let fresh = pulses.values().filter(|last| last.is_fresh());
        let committed_index = fresh.map(|last| last.pulse.committed_index).max().unwrap_or(0);
        self.progress.lock().observe(applied_index, committed_index);
    }

    /// Compares the peers' digests with this node's digests. A node whose digests differ from most
    /// of its peers has a corrupt state. The state must be rebuilt before the corruption spreads.
    fn check_digests(&self) {
        let mut agree = 0_usize;
        let mut differ = Vec::new();
        for (peer, last) in self.roster.last_pulses() {
            let compared = last.pulse.digests.iter().rev().find_map(|(index, digest)| {
                let own = self.storage.state.digest_at(*index).ok()??;
                Some((*index, own == *digest))
            });
            match compared {
                Some((_, true)) => agree += 1,
                Some((index, false)) => differ.push((peer, index)),
                None => {}
            }
        }
        let Some((peer, index)) = differ.first() else { return };
        tracing::error!(
            peer = peer.0,
            index,
            agree,
            differ = differ.len(),
            "state digests differ between nodes"
        );
        if differ.len() > agree && differ.len() >= 2 {
            self.rebuild_state(&format!(
                "the state at entry {index} differs from that of {} other nodes",
                differ.len()
            ));
        }
    }
}
