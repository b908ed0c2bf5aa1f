//! The supervisor, which restarts its children with exponential backoff.
//!
//! A child that stops unexpectedly is restarted alone, after a delay that doubles with each restart
//! in the window. If a child that the node needs keeps stopping, the supervisor reports a fatal
//! error, and the node stops with that reason. A periodic task is restarted for as long as it fails.

use crate::limits::{
    ACTOR_STOP_TIMEOUT, RESTART_BACKOFF_MAX, RESTART_BACKOFF_MIN, RESTART_WINDOW, RESTARTS_MAX,
};
use crate::metrics::Metrics;
use crate::runtime::periodic::RunsOn;
use crate::runtime::status::{ActorKind, Instance, REQUESTED_PANIC, Record};
use crate::runtime::task::{AbortOnDrop, backoff, spawn_linked};
use futures::future::{BoxFuture, join_all};
use ractor::{Actor, ActorCell, ActorId, ActorProcessingErr, ActorRef, SpawnErr, SupervisionEvent};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::{mpsc, watch};

/// An actor that a supervisor can start.
pub(crate) trait Supervised: Actor {
    const KIND: ActorKind;
    /// The message that makes the actor panic, for tests.
    const PANIC: Self::Msg;
}

type Start = dyn Fn(ActorCell) -> BoxFuture<'static, Result<Instance, SpawnErr>> + Send + Sync;

/// Describes how to start one child.
#[derive(Clone)]
pub(crate) struct ChildSpec {
    /// The name in logs and metrics, from a closed set.
    name: &'static str,
    pub(crate) record: Arc<Record>,
    start: Arc<Start>,
}

impl ChildSpec {
    /// `make` is called for every start, so a restarted actor begins with new state.
    pub(crate) fn new<A: Supervised>(
        name: &'static str,
        make: impl Fn() -> (A, A::Arguments) + Send + Sync + 'static,
    ) -> Self {
        Self::with_record(name, Record::new(name, A::KIND, RunsOn::AllNodes), make)
    }

    pub(crate) fn with_record<A: Supervised>(
        name: &'static str,
        record: Arc<Record>,
        make: impl Fn() -> (A, A::Arguments) + Send + Sync + 'static,
    ) -> Self {
        let start: Arc<Start> = Arc::new(move |supervisor| {
            let (actor, arguments) = make();
            Box::pin(async move {
                let (actor, _) = A::spawn_linked(None, actor, arguments, supervisor).await?;
                let cell = actor.get_cell();
                let request_panic = Box::new(move || drop(actor.send_message(A::PANIC)));
                Ok(Instance { cell, request_panic })
            })
        });
        Self { name, record, start }
    }
}

/// The state that all supervisors of a tree share.
#[derive(Clone)]
pub(crate) struct TreeContext {
    pub(crate) metrics: Metrics,
    /// Receives the reason when a child exceeds the restart limit.
    pub(crate) fatal: mpsc::UnboundedSender<String>,
    /// Set when the node stops. No child is started afterwards.
    pub(crate) is_stopping: Arc<AtomicBool>,
}

/// A supervisor's list of children, which outlives the supervisor's restarts.
pub(crate) struct Branch {
    name: &'static str,
    pub(crate) record: Arc<Record>,
    children: watch::Sender<Vec<ChildSpec>>,
    context: TreeContext,
}

impl Branch {
    pub(crate) fn new(name: &'static str, context: &TreeContext) -> Self {
        Self {
            name,
            record: Record::new(name, ActorKind::Supervisor, RunsOn::AllNodes),
            children: watch::Sender::default(),
            context: context.clone(),
        }
    }

    /// Adds a child. A running supervisor starts it immediately.
    pub(crate) fn add(&self, child: ChildSpec) {
        self.record.add_child(Arc::clone(&child.record));
        self.children.send_modify(|children| children.push(child));
    }

    fn arguments(&self) -> Arguments {
        Arguments { specs: self.children.subscribe(), context: self.context.clone() }
    }

    /// Returns this supervisor as the child of another.
    pub(crate) fn spec(&self) -> ChildSpec {
        let arguments = self.arguments();
        let make = move || (Supervisor, arguments.clone());
        ChildSpec::with_record(self.name, Arc::clone(&self.record), make)
    }

    /// Starts this supervisor as the root of a tree.
    pub(crate) async fn start_root(&self) -> Result<ActorCell, SpawnErr> {
        let (root, _) = Supervisor::spawn(None, Supervisor, self.arguments()).await?;
        Ok(root.get_cell())
    }
}

pub(crate) enum Message {
    /// Start the children that were added to the branch.
    Added,
    /// Start the child at this position, whose backoff has elapsed.
    Restart(usize),
    Panic,
}

#[derive(Clone)]
pub(crate) struct Arguments {
    specs: watch::Receiver<Vec<ChildSpec>>,
    context: TreeContext,
}

pub(crate) struct State {
    specs: watch::Receiver<Vec<ChildSpec>>,
    context: TreeContext,
    children: Vec<ChildSpec>,
    _listener: AbortOnDrop<()>,
}

struct Supervisor;

impl Supervised for Supervisor {
    const KIND: ActorKind = ActorKind::Supervisor;
    const PANIC: Message = Message::Panic;
}

impl Actor for Supervisor {
    type Msg = Message;
    type State = State;
    type Arguments = Arguments;

    async fn pre_start(
        &self,
        myself: ActorRef<Message>,
        Arguments { specs, context }: Arguments,
    ) -> Result<State, ActorProcessingErr> {
        let listener = spawn_linked(&myself, on_additions(specs.clone(), myself.clone()));
        myself.send_message(Message::Added)?;
        Ok(State { specs, context, children: Vec::new(), _listener: AbortOnDrop(listener) })
    }

    async fn handle(
        &self,
        myself: ActorRef<Message>,
        message: Message,
        state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        match message {
            Message::Added => {
                let known_count = state.children.len();
                state.children = state.specs.borrow().clone();
                for position in known_count..state.children.len() {
                    state.start(&myself, position).await;
                }
            }
            Message::Restart(position) => state.start(&myself, position).await,
            Message::Panic => panic!("{REQUESTED_PANIC}"),
        }
        Ok(())
    }

    async fn handle_supervisor_evt(
        &self,
        myself: ActorRef<Message>,
        event: SupervisionEvent,
        state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        let Some((id, reason)) = exit_of(event) else { return Ok(()) };

        let is_child = |child: &ChildSpec| child.record.cell().is_some_and(|it| it.get_id() == id);
        if let Some(position) = state.children.iter().position(is_child)
            && !state.is_stopping()
        {
            state.restart_later(&myself, position, &reason);
        }
        Ok(())
    }

    async fn post_stop(
        &self,
        myself: ActorRef<Message>,
        _state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        let children = myself.get_children();
        let stops =
            children.iter().map(|child| child.stop_and_wait(None, Some(ACTOR_STOP_TIMEOUT)));
        join_all(stops).await;
        Ok(())
    }
}

impl State {
    fn is_stopping(&self) -> bool {
        self.context.is_stopping.load(Ordering::SeqCst)
    }

    async fn start(&self, myself: &ActorRef<Message>, position: usize) {
        if self.is_stopping() {
            return;
        }

        let child = &self.children[position];
        match (child.start)(myself.get_cell()).await {
            Ok(instance) => child.record.started(instance),
            Err(error) => self.restart_later(myself, position, &error.to_string()),
        }
    }

    /// Schedules a child's restart, or reports a fatal error if it restarts too often.
    fn restart_later(&self, myself: &ActorRef<Message>, position: usize, reason: &str) {
        let ChildSpec { name, record, .. } = &self.children[position];
        record.crashed(reason);
        self.context.metrics.actor_restarted(name);

        let restart_count = record.restarts_within(RESTART_WINDOW);
        if restart_count > RESTARTS_MAX && record.kind != ActorKind::Task {
            let window_s = RESTART_WINDOW.as_secs();
            let text = format!(
                "actor {name} stopped {restart_count} times within {window_s} s; last error: {reason}"
            );
            tracing::error!(actor = name, "{text}");
            // The receiver is gone only if the node is already stopping.
            let _ = self.context.fatal.send(text);
            return;
        }

        let wait = backoff(RESTART_BACKOFF_MIN, RESTART_BACKOFF_MAX, restart_count - 1);
        let wait_ms = wait.as_millis() as u64;
        tracing::warn!(actor = name, reason, wait_ms, "actor stopped, restarting");
        myself.send_after(wait, move || Message::Restart(position));
    }
}

/// Returns the child that stopped, and the reason.
pub(crate) fn exit_of(event: SupervisionEvent) -> Option<(ActorId, String)> {
    match event {
        SupervisionEvent::ActorTerminated(cell, _, reason) => {
            Some((cell.get_id(), reason.unwrap_or_else(|| "stopped without a reason".to_owned())))
        }
        SupervisionEvent::ActorFailed(cell, error) => Some((cell.get_id(), error.to_string())),
        SupervisionEvent::ActorStarted(_) | SupervisionEvent::ProcessGroupChanged(_) => None,
    }
}

async fn on_additions(mut specs: watch::Receiver<Vec<ChildSpec>>, actor: ActorRef<Message>) {
    while specs.changed().await.is_ok() && actor.send_message(Message::Added).is_ok() {}
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::AtomicUsize;

    /// Panics in its first `failure_count` starts, and then reports that it is up.
    #[derive(Clone)]
    struct Fragile {
        failure_count: usize,
        start_count: Arc<AtomicUsize>,
        up: mpsc::UnboundedSender<()>,
    }

    impl Supervised for Fragile {
        const KIND: ActorKind = ActorKind::Monitor;
        const PANIC: () = ();
    }

    impl Actor for Fragile {
        type Msg = ();
        type State = ();
        type Arguments = ();

        async fn pre_start(&self, myself: ActorRef<()>, (): ()) -> Result<(), ActorProcessingErr> {
            if self.start_count.fetch_add(1, Ordering::SeqCst) < self.failure_count {
                myself.send_message(())?;
            } else {
                self.up.send(())?;
            }
            Ok(())
        }

        async fn handle(
            &self,
            _myself: ActorRef<()>,
            (): (),
            (): &mut (),
        ) -> Result<(), ActorProcessingErr> {
            panic!("a bug in the actor");
        }
    }

    struct World {
        root: Branch,
        cell: ActorCell,
        start_count: Arc<AtomicUsize>,
        up: mpsc::UnboundedReceiver<()>,
        fatal: mpsc::UnboundedReceiver<String>,
    }

    /// Starts the tree `root`, `group`, `fragile`.
    async fn start(failure_count: usize) -> World {
        let (fatal_sender, fatal) = mpsc::unbounded_channel();
        let metrics = Metrics::default();
        let context = TreeContext { metrics, fatal: fatal_sender, is_stopping: Arc::default() };

        let (up_sender, up) = mpsc::unbounded_channel();
        let start_count = Arc::new(AtomicUsize::new(0));
        let actor = Fragile { failure_count, start_count: Arc::clone(&start_count), up: up_sender };

        let group = Branch::new("group", &context);
        group.add(ChildSpec::new("fragile", move || (actor.clone(), ())));
        let root = Branch::new("root", &context);
        root.add(group.spec());

        let cell = root.start_root().await.unwrap();
        World { root, cell, start_count, up, fatal }
    }

    #[tokio::test(start_paused = true)]
    async fn a_panicking_child_is_restarted() {
        let mut world = start(3).await;

        world.up.recv().await.unwrap();

        assert_eq!(world.start_count.load(Ordering::SeqCst), 4);
        assert_eq!(world.root.context.metrics.restarts_of("fragile"), 3);
        assert!(world.fatal.try_recv().is_err(), "three restarts are within the limit");
    }

    #[tokio::test(start_paused = true)]
    async fn a_child_that_keeps_failing_is_fatal() {
        let mut world = start(usize::MAX).await;

        let reason = world.fatal.recv().await.unwrap();

        assert!(reason.contains("actor fragile stopped"), "{reason}");
        assert!(reason.contains("a bug in the actor"), "{reason}");
        assert_eq!(world.start_count.load(Ordering::SeqCst), RESTARTS_MAX + 1);
    }

    #[tokio::test(start_paused = true)]
    async fn a_restarted_supervisor_replaces_its_children() {
        let mut world = start(0).await;
        world.up.recv().await.unwrap();
        let first = world.root.record.find(&["group", "fragile"]).unwrap().cell().unwrap();

        assert!(world.root.record.find(&["group"]).unwrap().request_panic());
        world.up.recv().await.unwrap();

        assert_eq!(first.get_status(), ractor::ActorStatus::Stopped);
        assert_eq!(world.start_count.load(Ordering::SeqCst), 2);
    }

    #[tokio::test(start_paused = true)]
    async fn an_orderly_stop_ends_all_levels_without_restarts() {
        let mut world = start(0).await;
        world.up.recv().await.unwrap();
        let leaf = world.root.record.find(&["group", "fragile"]).unwrap().cell().unwrap();

        world.root.context.is_stopping.store(true, Ordering::SeqCst);
        world.cell.stop_and_wait(None, None).await.unwrap();

        assert_eq!(leaf.get_status(), ractor::ActorStatus::Stopped);
        assert_eq!(world.root.context.metrics.restarts_of("fragile"), 0);
    }
}
