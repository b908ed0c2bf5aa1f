//! This node's *duty*: its role and state, whether it is the leader, and which nodes accept work.
//! One actor computes it, and the others watch it.

use crate::limits::DUTY_INTERVAL;
use crate::runtime::shared::Shared;
use crate::runtime::status::{ActorKind, REQUESTED_PANIC};
use crate::runtime::supervisor::Supervised;
use crate::runtime::task::{AbortOnDrop, every, spawn_linked};
use kedge_model::cluster::{NodeRole, NodeState};
use kedge_model::event::Event;
use kedge_model::job::JobKind;
use kedge_model::tokens::NodeId;
use kedge_state::node;
use kedge_state::row::StateError;
use kedge_storage::kv::View;
use ractor::{Actor, ActorProcessingErr, ActorRef};
use std::sync::Arc;
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::watch;
use tokio::task::JoinHandle;

/// A node's role and state in the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Duty {
    pub role: NodeRole,
    /// A node that the cluster does not know counts as removed.
    pub state: NodeState,
    /// Whether the node believes that it is the leader.
    pub is_leader: bool,
    /// Whether the jobs from the node's previous run have been identified, so that any new lease
    /// belongs to this run.
    pub is_settled: bool,
    /// The nodes that accept work, sorted by ID, including this one if it does.
    pub workers: Vec<(NodeId, NodeRole)>,
}

impl Duty {
    /// Returns the duty of an active node without peers.
    #[must_use]
    pub fn alone(node: NodeId) -> Self {
        Self {
            role: NodeRole::Voter,
            state: NodeState::Active,
            is_leader: true,
            is_settled: true,
            workers: vec![(node, NodeRole::Voter)],
        }
    }

    /// Returns true if the node may currently accept jobs of this kind.
    #[must_use]
    pub fn takes(&self, kind: JobKind) -> bool {
        self.is_settled && self.state == NodeState::Active && serves(self.role, kind)
    }

    /// Returns true if the node takes part in member-only work such as housekeeping.
    #[must_use]
    pub fn is_member(&self) -> bool {
        match (self.role, self.state) {
            (NodeRole::Voter | NodeRole::Learner, NodeState::Active | NodeState::Draining) => true,
            (NodeRole::Worker, _) | (_, NodeState::Removed) => false,
        }
    }

    /// Returns the nodes that accept jobs of this kind.
    pub fn serving(&self, kind: JobKind) -> impl Iterator<Item = NodeId> + '_ {
        self.workers.iter().filter(move |(_, role)| serves(*role, kind)).map(|(node, _)| *node)
    }
}

/// Returns true if a role accepts jobs of this kind. A worker has no vulnerability data and no
/// vote; it only offloads analyses.
const fn serves(role: NodeRole, kind: JobKind) -> bool {
    match (role, kind) {
        (NodeRole::Voter | NodeRole::Learner, _) | (NodeRole::Worker, JobKind::Analyze) => true,
        (NodeRole::Worker, JobKind::Evaluate | JobKind::SyncFeeds | JobKind::Refresh) => false,
    }
}

/// Reads the role, state and workers from the node rows.
pub fn read(view: &dyn View, node: NodeId) -> Result<Duty, StateError> {
    let nodes = node::nodes(view)?;
    // Until a cluster has a CA, it has one node and no node rows.
    if nodes.is_empty() {
        return Ok(Duty { is_leader: false, is_settled: false, ..Duty::alone(node) });
    }
    let own = nodes.iter().find(|row| row.id == node);
    Ok(Duty {
        role: own.map_or(NodeRole::Worker, |row| row.role),
        state: own.map_or(NodeState::Removed, |row| row.state),
        is_leader: false,
        is_settled: false,
        workers: nodes
            .iter()
            .filter(|row| row.state == NodeState::Active)
            .map(|row| (row.id, row.role))
            .collect(),
    })
}

pub enum Message {
    /// The timer fired.
    Tick,
    /// The node rows changed, or the previous run's jobs were identified.
    Changed,
    Panic,
}

#[derive(Clone)]
pub struct Arguments {
    pub shared: Arc<Shared>,
    pub duty: watch::Sender<Duty>,
    /// Whether the previous run's jobs have been identified.
    pub settled: watch::Receiver<bool>,
}

pub struct State {
    shared: Arc<Shared>,
    duty: watch::Sender<Duty>,
    settled: watch::Receiver<bool>,
    timer: JoinHandle<()>,
    _listeners: [AbortOnDrop<()>; 2],
}

/// The actor that keeps the duty up to date.
pub struct DutyMonitor;

impl Supervised for DutyMonitor {
    const KIND: ActorKind = ActorKind::Monitor;
    const PANIC: Message = Message::Panic;
}

impl Actor for DutyMonitor {
    type Msg = Message;
    type State = State;
    type Arguments = Arguments;

    async fn pre_start(
        &self,
        myself: ActorRef<Message>,
        arguments: Arguments,
    ) -> Result<State, ActorProcessingErr> {
        let Arguments { shared, duty, settled } = arguments;
        let actor = myself.clone();
        let timer = every(DUTY_INTERVAL, move || actor.cast(Message::Tick).is_ok());
        let on_rows = spawn_linked(&myself, on_changes(Arc::clone(&shared), myself.clone()));
        let on_settled = spawn_linked(&myself, on_settled(settled.clone(), myself.clone()));
        let listeners = [on_rows, on_settled].map(AbortOnDrop);
        let mut state = State { shared, duty, settled, timer, _listeners: listeners };
        refresh(&mut state)?;
        Ok(state)
    }

    async fn handle(
        &self,
        _myself: ActorRef<Message>,
        message: Message,
        state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        match message {
            Message::Tick | Message::Changed => refresh(state)?,
            Message::Panic => panic!("{REQUESTED_PANIC}"),
        }
        Ok(())
    }

    async fn post_stop(
        &self,
        _myself: ActorRef<Message>,
        state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        state.timer.abort();
        Ok(())
    }
}

/// Rereads the duty, and publishes it if it changed.
fn refresh(state: &mut State) -> Result<(), StateError> {
    let shared = &state.shared;
    let mut found = shared.handle.read(|view| read(view, shared.node))?;
    found.is_leader = shared.handle.is_leader();
    found.is_settled = *state.settled.borrow();
    let before = state.duty.borrow().clone();
    if before == found {
        return Ok(());
    }
    if before.state != found.state || before.role != found.role {
        tracing::info!(
            state = found.state.as_str(),
            role = found.role.as_str(),
            "node role or state changed"
        );
    }
    shared.metrics.duty(found.state);
    state.duty.send_replace(found);
    Ok(())
}

async fn on_changes(shared: Arc<Shared>, keeper: ActorRef<Message>) {
    let mut events = shared.handle.events();
    loop {
        let changed = match events.recv().await {
            Ok(Event::ClusterChanged) | Err(RecvError::Lagged(_)) => true,
            Ok(
                Event::JobReady(_)
                | Event::GenerationActivated
                | Event::ImageChanged { .. }
                | Event::Recorded
                | Event::LiveUpdate(_),
            ) => false,
            Err(RecvError::Closed) => return,
        };
        if changed && keeper.send_message(Message::Changed).is_err() {
            return;
        }
    }
}

async fn on_settled(mut settled: watch::Receiver<bool>, keeper: ActorRef<Message>) {
    if settled.wait_for(|settled| *settled).await.is_ok() {
        // A stopped actor rereads the duty when it restarts.
        let _ = keeper.send_message(Message::Changed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn duty(role: NodeRole, state: NodeState) -> Duty {
        Duty { role, state, ..Duty::alone(NodeId(1)) }
    }

    #[test]
    fn only_active_nodes_take_work_and_workers_only_analyze() {
        for kind in JobKind::ALL {
            assert!(duty(NodeRole::Voter, NodeState::Active).takes(kind));
            assert!(duty(NodeRole::Learner, NodeState::Active).takes(kind));
            assert_eq!(
                duty(NodeRole::Worker, NodeState::Active).takes(kind),
                kind == JobKind::Analyze
            );
            for state in [NodeState::Draining, NodeState::Removed] {
                assert!(!duty(NodeRole::Voter, state).takes(kind));
            }
        }
        let unsettled = Duty { is_settled: false, ..Duty::alone(NodeId(1)) };
        assert!(!unsettled.takes(JobKind::Analyze), "the last run's jobs come first");
    }

    #[test]
    fn workers_and_removed_nodes_are_no_members() {
        assert!(duty(NodeRole::Voter, NodeState::Draining).is_member());
        assert!(!duty(NodeRole::Worker, NodeState::Active).is_member());
        assert!(!duty(NodeRole::Voter, NodeState::Removed).is_member());
    }

    #[test]
    fn a_cluster_without_rows_has_this_node_alone() {
        let empty = kedge_storage::memory::MemoryKv::new();
        let found = read(&empty, NodeId(7)).unwrap();
        assert_eq!(found.workers, [(NodeId(7), NodeRole::Voter)]);
        assert_eq!(found.state, NodeState::Active);
    }
}
