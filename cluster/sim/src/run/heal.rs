//! The healing phase: all faults stop, and the cluster must recover.

use std::sync::atomic::Ordering;

use kedge_model::command::Command;
use kedge_model::job::JobState;
use kedge_model::tokens::RequestId;
use kedge_state::row::{self, Answered};
use kedge_storage::keyspaces::{Key, Keyspace};

use super::{BoxedFailure, Run};
use crate::client::Client;
use crate::events::{Ended, EventKind};
use crate::limits::{ELECTION_MS_MAX, HEALING_MS_MAX};
use crate::machine::Machine;
use crate::network::LinkConditions;
use crate::operations::{self, Slot};

/// Time after which an unanswered probe write is retried.
const PROBE_MS: u64 = 6_000;

impl Run {
    /// Stops all faults, then checks that the cluster elects a leader, accepts writes, converges
    /// and finishes all jobs.
    pub(super) fn heal(&mut self) -> Result<(), BoxedFailure> {
        self.trace.note(self.now_ms, "healing");
        self.network.restore_links();
        self.network.set_conditions(LinkConditions::CALM);
        self.manners.calm.store(true, Ordering::Relaxed);
        for number in 0..self.machines.len() {
            let machine = &mut self.machines[number];
            machine.sync_ms = (1, 4);
            machine.starts_at_ms = machine.starts_at_ms.min(self.now_ms);
            machine.still_until_ms = machine.still_until_ms.min(self.now_ms);
            let node = machine.node;
            if machine.skew_ms.swap(0, Ordering::Relaxed) > 0 {
                self.see(EventKind::ClockSetBack(node))?;
            }
        }
        let healed_ms = self.now_ms;
        let mut is_served = false;
        let mut probe: Option<Slot> = None;
        let mut probe_sent_ms = self.now_ms;
        while self.now_ms < healed_ms + HEALING_MS_MAX {
            self.tick(true)?;
            if !is_served {
                // The probed node may still be paused, or exit before it responds.
                if probe.is_none() || self.now_ms >= probe_sent_ms + PROBE_MS {
                    probe = self.probe();
                    probe_sent_ms = self.now_ms;
                }
                match probe.as_ref().and_then(Slot::take) {
                    Some(Ended::Applied(_)) => is_served = true,
                    Some(Ended::Read(..) | Ended::Failed(_) | Ended::Unknown(_)) => probe = None,
                    None => {}
                }
                if self.now_ms > healed_ms + ELECTION_MS_MAX {
                    let reason =
                        format!("no write succeeded within {ELECTION_MS_MAX} ms of the last fault");
                    return Err(self.broken("a healed cluster serves", reason));
                }
            }
            if is_served && self.is_converged() {
                return self.check_final_state();
            }
        }
        let reason = format!(
            "the cluster did not converge and finish its jobs within {HEALING_MS_MAX} ms: {}",
            self.describe()
        );
        Err(self.broken("a healed cluster converges and finishes its work", reason))
    }

    fn probe(&mut self) -> Option<Slot> {
        let mut request = [0xee; 16];
        request[..8].copy_from_slice(&self.now_ms.to_be_bytes());
        let command = Command::PutParameter {
            name: "probe".into(),
            value: self.now_ms.to_be_bytes().to_vec(),
            expect: None,
        };
        self.propose(RequestId(request), operations::administrator(), &command)
    }

    fn open_jobs(&self) -> Option<usize> {
        let handle = self.machines.iter().find(|machine| !machine.is_retired())?.handle()?;
        let jobs = handle.read(kedge_state::job::list).ok()?;
        Some(jobs.iter().filter(|job| !job.state.is_final()).count())
    }

    fn is_converged(&self) -> bool {
        let digests: Vec<_> = self
            .machines
            .iter()
            .filter(|machine| !machine.is_retired())
            .map(|machine| machine.handle().and_then(kedge_cluster::Handle::state_digest))
            .collect();
        digests.iter().all(|digest| digest.is_some() && *digest == digests[0])
            && self.clients.iter().all(Client::is_idle)
            && self.open_jobs() == Some(0)
    }

    fn describe(&self) -> String {
        let state = |machine: &Machine| match machine.handle() {
            Some(handle) => {
                let metrics = handle.metrics();
                format!(
                    "{} applied {:?} in term {}{}",
                    machine.node,
                    metrics.applied_index.unwrap_or(0),
                    metrics.term,
                    if metrics.is_leader { ", leader" } else { "" }
                )
            }
            None => format!("{} is not up", machine.node),
        };
        let nodes: Vec<String> = self.machines.iter().map(state).collect();
        let busy = self.clients.iter().filter(|client| !client.is_idle()).count();
        format!("{}; {busy} clients waiting; {:?} open jobs", nodes.join("; "), self.open_jobs())
    }

    fn check_final_state(&mut self) -> Result<(), BoxedFailure> {
        let mut states = Vec::new();
        let mut forgotten = Vec::new();
        let mut jobs = Vec::new();
        for machine in &self.machines {
            let Some(handle) = machine.handle() else { continue };
            let (node, Some((index, digest))) = (machine.node, handle.state_digest()) else {
                continue;
            };
            states.push((node, index, digest));
            jobs = handle.read(kedge_state::job::list).unwrap_or_default();
            for (request, operation) in &self.acknowledged {
                let key = Key::new(Keyspace::Requests).fixed(&request.0);
                let known = handle.read(|view| row::get::<Answered>(view, key));
                if !matches!(known, Ok(Some(_))) {
                    forgotten.push(format!("operation {operation} on {node}"));
                }
            }
            self.summary.entries_count = index;
        }
        self.summary.jobs.0 = jobs.len() as u64;
        self.summary.jobs.1 = jobs.iter().filter(|job| job.state == JobState::Done).count() as u64;
        self.see(EventKind::Converged { states, jobs, forgotten })
    }
}
