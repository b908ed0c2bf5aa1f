//! The status of each actor: its state, its restarts and its last error.
//!
//! Supervisors write these records and handlers read them, so a status request never waits for a
//! mailbox. A record outlives the restarts of its actor.

use crate::limits::{ACTOR_ERROR_BYTES_MAX, RECENT_RESTARTS_WINDOW, WORKERS_LISTED_MAX};
use crate::runtime::duty::Duty;
use crate::runtime::fault::Fault;
use crate::runtime::periodic::RunsOn;
use kedge_artifact::time::Timestamp;
use parking_lot::Mutex;
use ractor::ActorCell;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use tokio::time::Instant;

/// The message of a panic that a test requested.
pub(crate) const REQUESTED_PANIC: &str = "a test requested this panic";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ActorKind {
    Supervisor,
    /// Leases and runs jobs.
    Pool,
    /// Reacts to changes in the cluster.
    Monitor,
    /// Schedules the workers of a periodic task.
    Task,
    /// Runs a task for one subject, such as an account or a registry.
    Worker,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ActorState {
    Running,
    /// Waits for its next run.
    Idle,
    /// Another node runs the task.
    Standby,
    /// The last run failed.
    Failing,
    /// Stopped unexpectedly, and waits for its restart.
    Restarting,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ActorError {
    /// By this node's clock.
    pub at: Timestamp,
    pub message: String,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ActorStatus {
    /// The names from the top-level supervisor down to the actor.
    pub path: Vec<String>,
    pub kind: ActorKind,
    pub state: ActorState,
    /// Since the node started. A task's count includes its workers.
    pub restart_count: u64,
    /// Within [`RECENT_RESTARTS_WINDOW`].
    pub recent_restart_count: usize,
    /// The cause of the last restart.
    pub last_restart: Option<ActorError>,
    /// The cause of the last restart or failed run.
    pub last_error: Option<ActorError>,
    /// At most [`WORKERS_LISTED_MAX`] of a task's workers have their own status.
    pub worker_count: usize,
}

/// The outcome of one run of a task or worker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Run {
    /// By this node's clock.
    pub ended_at: Timestamp,
    pub duration: Duration,
    /// The number of items processed, or the error.
    pub result: Result<u64, Fault>,
}

/// One incarnation of an actor.
pub(crate) struct Instance {
    pub(crate) cell: ActorCell,
    pub(crate) request_panic: Box<dyn Fn() + Send>,
}

#[derive(Default)]
pub(crate) struct History {
    instance: Option<Instance>,
    is_restarting: bool,
    restart_count: u64,
    recent_restarts: VecDeque<Instant>,
    last_restart: Option<ActorError>,
    last_error: Option<ActorError>,
    pub(crate) is_busy: bool,
    pub(crate) last_run: Option<Run>,
    pub(crate) last_success: Option<Timestamp>,
}

impl History {
    fn restarts_within(&self, window: Duration) -> usize {
        self.recent_restarts.iter().rev().take_while(|at| at.elapsed() <= window).count()
    }
}

/// An actor's place in the tree, and its history.
pub(crate) struct Record {
    /// Empty for the only worker of a task without subjects.
    pub(crate) name: String,
    pub(crate) kind: ActorKind,
    pub(crate) runs_on: RunsOn,
    pub(crate) history: Mutex<History>,
    children: Mutex<Vec<Arc<Record>>>,
}

impl Record {
    pub(crate) fn new(name: &str, kind: ActorKind, runs_on: RunsOn) -> Arc<Self> {
        Arc::new(Self {
            name: name.to_owned(),
            kind,
            runs_on,
            history: Mutex::default(),
            children: Mutex::default(),
        })
    }

    pub(crate) fn children(&self) -> Vec<Arc<Self>> {
        self.children.lock().clone()
    }

    pub(crate) fn add_child(&self, child: Arc<Self>) {
        self.children.lock().push(child);
    }

    pub(crate) fn retain_children(&self, keep: impl Fn(&str) -> bool) {
        self.children.lock().retain(|child| keep(&child.name));
    }

    pub(crate) fn find(self: &Arc<Self>, path: &[&str]) -> Option<Arc<Self>> {
        let Some((name, rest)) = path.split_first() else { return Some(Arc::clone(self)) };
        self.children().iter().find(|child| child.name == *name)?.find(rest)
    }

    pub(crate) fn cell(&self) -> Option<ActorCell> {
        self.history.lock().instance.as_ref().map(|instance| instance.cell.clone())
    }

    /// Returns false if the actor is not running.
    pub(crate) fn request_panic(&self) -> bool {
        let history = self.history.lock();
        history.instance.as_ref().map(|instance| (instance.request_panic)()).is_some()
    }

    pub(crate) fn started(&self, instance: Instance) {
        let mut history = self.history.lock();
        history.instance = Some(instance);
        history.is_restarting = false;
    }

    /// Records that the actor stopped unexpectedly.
    pub(crate) fn crashed(&self, reason: &str) {
        self.count_restart(reason);

        let mut history = self.history.lock();
        history.instance = None;
        history.is_restarting = true;
    }

    pub(crate) fn count_restart(&self, reason: &str) {
        let mut history = self.history.lock();
        let expired =
            history.recent_restarts.len() - history.restarts_within(RECENT_RESTARTS_WINDOW);
        history.recent_restarts.drain(..expired);
        history.recent_restarts.push_back(Instant::now());
        history.restart_count += 1;

        history.last_restart = Some(error_now(reason));
        history.last_error = history.last_restart.clone();
    }

    pub(crate) fn restarts_within(&self, window: Duration) -> usize {
        self.history.lock().restarts_within(window)
    }

    pub(crate) fn set_busy(&self, is_busy: bool) {
        self.history.lock().is_busy = is_busy;
    }

    /// Records the end of a run. Returns its end time if it succeeded.
    pub(crate) fn run_ended(
        &self,
        duration: Duration,
        result: Result<u64, Fault>,
    ) -> Option<Timestamp> {
        let ended_at = wall_clock();
        let success = result.is_ok().then_some(ended_at);

        let mut history = self.history.lock();
        if let Err(fault) = &result {
            history.last_error = Some(error_now(&fault.message));
        }
        history.is_busy = false;
        history.last_success = success.or(history.last_success);
        history.last_run = Some(Run { ended_at, duration, result });
        success
    }

    /// Returns the status of all actors below this one, each before its children.
    pub(crate) fn descendants(&self, duty: &Duty) -> Vec<ActorStatus> {
        let mut statuses = Vec::new();
        self.collect(&[], duty, &mut statuses);
        statuses
    }

    fn collect(&self, path: &[String], duty: &Duty, statuses: &mut Vec<ActorStatus>) {
        for child in self.children() {
            let status = child.status(path, duty);
            let path = status.path.clone();
            statuses.push(status);

            if child.kind == ActorKind::Task {
                statuses.extend(child.workers(&path, duty));
            } else {
                child.collect(&path, duty, statuses);
            }
        }
    }

    /// Returns the status of a task's first workers. Those with a problem come first.
    fn workers(&self, path: &[String], duty: &Duty) -> Vec<ActorStatus> {
        let workers = self.children().into_iter().filter(|worker| !worker.name.is_empty());
        let mut statuses: Vec<_> = workers.map(|worker| worker.status(path, duty)).collect();

        statuses.sort_by_cached_key(|status| {
            let is_down = matches!(status.state, ActorState::Failing | ActorState::Restarting);
            (!is_down, status.restart_count == 0, status.path.clone())
        });
        statuses.truncate(WORKERS_LISTED_MAX);
        statuses
    }

    fn status(&self, parent: &[String], duty: &Duty) -> ActorStatus {
        let is_worker =
            |child: &&Arc<Self>| child.kind == ActorKind::Worker && !child.name.is_empty();
        let worker_count = self.children.lock().iter().filter(is_worker).count();

        let history = self.history.lock();
        ActorStatus {
            path: parent.iter().chain([&self.name]).cloned().collect(),
            kind: self.kind,
            state: self.state(&history, duty),
            restart_count: history.restart_count,
            recent_restart_count: history.restarts_within(RECENT_RESTARTS_WINDOW),
            last_restart: history.last_restart.clone(),
            last_error: history.last_error.clone(),
            worker_count,
        }
    }

    fn state(&self, history: &History, duty: &Duty) -> ActorState {
        let has_runs = matches!(self.kind, ActorKind::Task | ActorKind::Worker);

        if history.is_restarting {
            ActorState::Restarting
        } else if !self.runs_on.includes(duty) {
            ActorState::Standby
        } else if history.last_run.as_ref().is_some_and(|run| run.result.is_err()) {
            ActorState::Failing
        } else if has_runs && !history.is_busy {
            ActorState::Idle
        } else {
            ActorState::Running
        }
    }
}

fn error_now(message: &str) -> ActorError {
    let end = message.floor_char_boundary(ACTOR_ERROR_BYTES_MAX);
    ActorError { at: wall_clock(), message: message[..end].to_owned() }
}

fn wall_clock() -> Timestamp {
    let since_epoch = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    Timestamp(i64::try_from(since_epoch.as_millis()).unwrap_or(i64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_model::tokens::NodeId;

    fn task_with_workers(count: usize) -> Arc<Record> {
        let root = Record::new("node", ActorKind::Supervisor, RunsOn::AllNodes);
        let task = Record::new("task", ActorKind::Task, RunsOn::Leader);
        for index in 0..count {
            task.add_child(Record::new(&format!("w{index:03}"), ActorKind::Worker, RunsOn::Leader));
        }
        root.add_child(task);
        root
    }

    #[test]
    fn a_failing_worker_is_listed_among_many() {
        let root = task_with_workers(WORKERS_LISTED_MAX + 20);
        let last = format!("w{:03}", WORKERS_LISTED_MAX + 19);
        let fault = Fault::permanent("broken", 500, "x".repeat(2 * ACTOR_ERROR_BYTES_MAX));
        root.find(&["task", &last]).unwrap().run_ended(Duration::ZERO, Err(fault));

        let statuses = root.descendants(&Duty::alone(NodeId(1)));

        assert_eq!(statuses.len(), 1 + WORKERS_LISTED_MAX);
        assert_eq!(statuses[0].worker_count, WORKERS_LISTED_MAX + 20);
        assert_eq!(statuses[1].path, ["task", last.as_str()]);
        assert_eq!(statuses[1].state, ActorState::Failing);
        assert_eq!(statuses[1].last_error.as_ref().unwrap().message.len(), ACTOR_ERROR_BYTES_MAX);
    }

    #[tokio::test(start_paused = true)]
    async fn old_restarts_stay_in_the_total_only() {
        let root = task_with_workers(0);
        let task = root.find(&["task"]).unwrap();
        task.count_restart("old");
        tokio::time::advance(RECENT_RESTARTS_WINDOW * 2).await;
        task.count_restart("new");

        let status = root.descendants(&Duty::alone(NodeId(1))).remove(0);

        assert_eq!(status.restart_count, 2);
        assert_eq!(status.recent_restart_count, 1);
    }
}
