//! The supervision tree: six supervisors under one root.
//!
//! Each supervisor has a module of the same name, whose `actors.rs` lists its children. The node
//! adds the tasks of its API with [`Tree::add`]. See `docs/decisions/050-supervision.md`.

use crate::limits::{ACTOR_STOP_TIMEOUT, DRAIN_GRACE};
use crate::runtime::duty::Duty;
use crate::runtime::periodic::{Task, Tasks};
use crate::runtime::pool;
use crate::runtime::status::{ActorKind, ActorStatus};
use crate::runtime::supervisor::{Branch, ChildSpec, TreeContext};
use crate::services::Services;
use crate::{accounts, analyzers, feeds, maintenance, registries, watches};
use futures::future::join_all;
use ractor::{ActorCell, ActorRef, SpawnErr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::{Mutex, mpsc, watch};

/// A top-level supervisor.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Group {
    Accounts,
    Registries,
    Watches,
    Analyzers,
    Feeds,
    Maintenance,
}

/// In the order of [`Group`].
const GROUP_NAMES: [&str; 6] =
    ["accounts", "registries", "watches", "analyzers", "feeds", "maintenance"];

/// The tasks of a restore drill, which must contact no other system and delete nothing.
const DRILL_TASKS: [&str; 7] = [
    "requeue_jobs",
    "follow_changes",
    "index_images",
    "count_findings",
    "repair_blobs",
    "scrub_blobs",
    "pack_blobs",
];

/// A node's running actors.
pub struct Tree {
    root: Branch,
    root_cell: ActorCell,
    groups: [Branch; 6],
    tasks: Tasks,
    duty: watch::Receiver<Duty>,
    is_stopping: Arc<AtomicBool>,
    fatal: Mutex<mpsc::UnboundedReceiver<String>>,
}

impl Tree {
    /// Starts the supervisors. They start their children in the background.
    pub(crate) async fn start(services: &Arc<Services>, duty: Duty) -> Result<Self, SpawnErr> {
        let metrics = services.shared.metrics.clone();
        let (fatal_sender, fatal) = mpsc::unbounded_channel();
        let context = TreeContext {
            metrics: metrics.clone(),
            fatal: fatal_sender,
            is_stopping: Arc::default(),
        };

        let root = Branch::new("node", &context);
        let groups = GROUP_NAMES.map(|name| Branch::new(name, &context));
        for group in &groups {
            root.add(group.spec());
        }

        let (duty_sender, duty) = watch::channel(duty);
        let tree = Self {
            root_cell: root.start_root().await?,
            root,
            groups,
            tasks: Tasks::new(duty.clone(), metrics),
            duty,
            is_stopping: context.is_stopping,
            fatal: Mutex::new(fatal),
        };
        tree.add_children(services, duty_sender);
        Ok(tree)
    }

    fn add_children(&self, services: &Arc<Services>, duty: watch::Sender<Duty>) {
        let (settled_sender, settled) = watch::channel(false);
        let is_drill = services.shared.handle.is_drill();
        let fill = |group: Group, actors: Vec<ChildSpec>, tasks: Vec<Task>| {
            for actor in actors {
                self.groups[group as usize].add(actor);
            }
            for task in tasks {
                if !is_drill || DRILL_TASKS.contains(&task.name) {
                    self.add(group, task);
                }
            }
        };

        fill(
            Group::Maintenance,
            vec![maintenance::actors::duty_monitor(services, duty, settled)],
            maintenance::actors::tasks(services),
        );
        fill(
            Group::Analyzers,
            analyzers::actors::actors(services, &self.duty),
            analyzers::actors::tasks(services, settled_sender),
        );
        fill(
            Group::Feeds,
            feeds::actors::actors(services, &self.duty),
            feeds::actors::tasks(services),
        );
        fill(Group::Accounts, Vec::new(), accounts::actors::tasks(services));
        fill(Group::Registries, Vec::new(), registries::actors::tasks(services));
        fill(Group::Watches, Vec::new(), watches::actors::tasks(services));
    }

    /// Starts a task under a supervisor.
    pub fn add(&self, group: Group, task: Task) {
        self.groups[group as usize].add(self.tasks.register(task));
    }

    pub(crate) const fn tasks(&self) -> &Tasks {
        &self.tasks
    }

    pub(crate) fn duty(&self) -> Duty {
        self.duty.borrow().clone()
    }

    /// Returns the status of the actors, each before its children.
    #[must_use]
    pub fn status(&self) -> Vec<ActorStatus> {
        self.root.record.descendants(&self.duty())
    }

    /// Makes an actor panic, for tests. A worker panics in its current or next run, and the only
    /// worker of a task has an empty name. Returns false if the actor is not running.
    #[must_use]
    pub fn request_panic(&self, path: &[&str]) -> bool {
        self.root.record.find(path).is_some_and(|record| record.request_panic())
    }

    /// Waits until an actor exceeds the restart limit, and returns the reason.
    pub(crate) async fn fatal(&self) -> String {
        tokio::select! {
            Some(reason) = async { self.fatal.lock().await.recv().await } => reason,
            _ = self.root_cell.wait(None) => "the root supervisor stopped".to_owned(),
        }
    }

    /// Lets the pools finish or release their jobs, and then stops all actors.
    pub(crate) async fn stop(&self) {
        self.is_stopping.store(true, Ordering::SeqCst);
        let timeout = Some(DRAIN_GRACE + ACTOR_STOP_TIMEOUT);

        let children = self.groups.iter().flat_map(|group| group.record.children());
        let pools: Vec<ActorRef<pool::Message>> = children
            .filter(|child| child.kind == ActorKind::Pool)
            .filter_map(|pool| pool.cell().map(ActorRef::from))
            .collect();
        join_all(pools.iter().map(|pool| pool.call(pool::Message::Drain, timeout))).await;

        // The root may have stopped already.
        let _ = self.root_cell.stop_and_wait(None, timeout).await;
    }
}
