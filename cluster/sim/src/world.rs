//! The environment of simulated nodes. It provides randomness and disk latency, and records every
//! applied entry.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use kedge_cluster::simulation;
use kedge_model::command::{Command, Outcome, Response};
use kedge_model::tokens::{JobId, NodeId};
use kedge_sha256::Sha256;
use kedge_storage::kv::View;

use crate::events::{Applied, EventKind, FirstApplication};
use crate::random::Random;

struct WorldState {
    running: NodeId,
    random: BTreeMap<NodeId, Random>,
    sync_ms: BTreeMap<NodeId, (u64, u64)>,
    happened: Vec<EventKind>,
    // Highest index that any node has applied.
    applied_index: Option<u64>,
}

/// The environment of one run. Clones share their state.
#[derive(Clone)]
pub struct World(Rc<RefCell<WorldState>>);

impl World {
    #[must_use]
    pub fn new(seed: &Random, nodes: &[NodeId]) -> Self {
        let random = nodes.iter().map(|node| (*node, seed.part("node", node.0))).collect();
        Self(Rc::new(RefCell::new(WorldState {
            running: NodeId(0),
            random,
            sync_ms: BTreeMap::new(),
            happened: Vec::new(),
            applied_index: None,
        })))
    }

    /// Sets the currently running node.
    pub fn run(&self, node: NodeId, sync_ms: (u64, u64)) {
        let mut inside = self.0.borrow_mut();
        inside.running = node;
        inside.sync_ms.insert(node, sync_ms);
    }

    /// Returns the events since the last call.
    #[must_use]
    pub fn take(&self) -> Vec<EventKind> {
        std::mem::take(&mut self.0.borrow_mut().happened)
    }
}

impl WorldState {
    fn random(&mut self) -> &mut Random {
        let node = self.running;
        self.random.entry(node).or_insert_with(|| Random::new(node.0))
    }
}

/// Returns the jobs that a command or its outcome refers to.
fn jobs_of(command: &Command, outcome: &Outcome) -> Vec<JobId> {
    let mut jobs = Vec::new();
    if let Command::LeaseJob { job, .. }
    | Command::RenewLease { job, .. }
    | Command::FinishAnalysis { job, .. }
    | Command::FailJob { job, .. }
    | Command::FinishJob { job, .. }
    | Command::ReleaseJob { job, .. }
    | Command::RetryJob { job }
    | Command::CancelJob { job } = command
    {
        jobs.push(*job);
    }
    if let Command::ExpireHeld { held } = command {
        jobs.extend(held.iter().map(|(job, ..)| *job));
    }
    if let Ok(Response::Job(job)) = outcome {
        jobs.push(job.id);
    }
    jobs.sort_unstable();
    jobs.dedup();
    jobs
}

fn first(command: &[u8], outcome: &Outcome, view: &dyn View) -> Option<FirstApplication> {
    let entry = kedge_state::decode_entry(command).ok()?;
    let jobs = jobs_of(&entry.command, outcome)
        .into_iter()
        .map(|id| (id, kedge_state::job::get(view, id).ok().flatten()))
        .collect();
    Some(FirstApplication { entry, outcome: outcome.clone(), jobs })
}

impl simulation::World for World {
    fn random(&self) -> u64 {
        self.0.borrow_mut().random().next()
    }

    fn sync_delay(&self, _log: &Path) -> Duration {
        let mut inside = self.0.borrow_mut();
        let node = inside.running;
        let (low, high) = inside.sync_ms.get(&node).copied().unwrap_or((1, 1));
        Duration::from_millis(inside.random().between(low, high))
    }

    fn applied(&self, applied: &simulation::Applied<'_>) {
        let mut inside = self.0.borrow_mut();
        let is_new = inside.applied_index.is_none_or(|known| applied.index > known);
        inside.applied_index = inside.applied_index.max(Some(applied.index));
        let command = applied.command.map(Sha256::digest);
        let first = match (applied.command, applied.outcome) {
            (Some(bytes), Some(outcome)) if is_new => first(bytes, outcome, applied.view),
            _ => None,
        };
        let seen = Applied {
            node: inside.running,
            index: applied.index,
            term: applied.term,
            leader: applied.leader,
            command,
            digest: applied.digest,
            first: first.map(Box::new),
        };
        inside.happened.push(EventKind::Applied(seen));
    }

    fn installed(&self, index: Option<u64>, digest: Option<[u8; 32]>) {
        let mut inside = self.0.borrow_mut();
        let node = inside.running;
        if let (Some(index), Some(digest)) = (index, digest) {
            inside.happened.push(EventKind::Installed { node, index, digest });
        }
    }
}
