//! Periodic tasks: their definition, and a handle to inspect and trigger them.
//!
//! A task has one `scheduler` actor, and one `worker` actor for each of its *subjects*, such as
//! accounts or registries. A worker owns the task's state for its subject. It never runs
//! concurrently with itself, and a slow or failing worker does not delay the others. After a panic,
//! the worker is restarted with new state and runs again.
//!
//! To add a task, add it to the `actors.rs` of its supervisor:
//!
//! ```text
//! Task {
//!     name: "settle_alerts",
//!     schedule: Schedule::Every(ALERTS_INTERVAL),
//!     runs_on: RunsOn::Leader,
//!     failure: "failed to reconcile alerts",
//!     work: Work::per_subject(services, ACCOUNTS_AT_A_TIME, all, |services, account, (): &mut ()| {
//!         Box::pin(settle(services, account))
//!     }),
//! }
//! ```
//!
//! A run may be canceled at any `await` and may happen twice when the leader changes, so it must be
//! idempotent. Work that is expensive or must not be lost belongs in a job
//! ([`crate::runtime::pool`]), which the task only submits.

mod scheduler;
mod worker;

use crate::metrics::Metrics;
use crate::runtime::duty::Duty;
use crate::runtime::fault::Fault;
use crate::runtime::status::{ActorKind, Record, Run};
use crate::runtime::supervisor::ChildSpec;
use futures::future::BoxFuture;
use kedge_artifact::time::Timestamp;
use parking_lot::Mutex;
use scheduler::Scheduler;
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Notify, watch};

/// Which nodes run a task.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RunsOn {
    /// The leader, for changes to replicated state.
    Leader,
    /// Every node that holds the state, which excludes nodes with the role `worker`.
    Members,
    /// Every node, for local resources.
    AllNodes,
}

impl RunsOn {
    pub(crate) fn includes(self, duty: &Duty) -> bool {
        match self {
            Self::Leader => duty.is_leader && duty.is_settled,
            Self::Members => duty.is_member(),
            Self::AllNodes => true,
        }
    }
}

/// When a task runs. Intervals are between starts, and have up to 10% jitter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Schedule {
    Every(Duration),
    /// Also runs as soon as this node takes the task over.
    NowAndEvery(Duration),
    /// Runs only when this node takes the task over. The run may last until the node stops.
    Once,
}

impl Schedule {
    const fn interval(self) -> Option<Duration> {
        match self {
            Self::Every(interval) | Self::NowAndEvery(interval) => Some(interval),
            Self::Once => None,
        }
    }
}

/// A periodic task.
pub struct Task {
    /// The name in metrics, logs and the tree: a verb and its object.
    pub name: &'static str,
    pub schedule: Schedule,
    pub runs_on: RunsOn,
    /// The log message for a failed run.
    pub failure: &'static str,
    pub work: Work,
}

/// One run. It returns the number of items processed.
pub type RunFuture<'a> = BoxFuture<'a, Result<u64, Fault>>;

/// A task's function, bound to one subject and its state.
trait Routine: Send {
    fn run(&mut self) -> RunFuture<'_>;
}

struct BoundRoutine<C, K, S> {
    context: C,
    subject: K,
    state: S,
    run: for<'a> fn(&'a C, &'a K, &'a mut S) -> RunFuture<'a>,
}

impl<C: Send, K: Send, S: Send> Routine for BoundRoutine<C, K, S> {
    fn run(&mut self) -> RunFuture<'_> {
        (self.run)(&self.context, &self.subject, &mut self.state)
    }
}

/// The name of each current subject, and a routine with new state.
type Routines = Vec<(String, Box<dyn Routine>)>;

/// The subjects of a task, and the function that runs for each.
pub struct Work {
    routines: Box<dyn Fn() -> Result<Routines, Fault> + Send + Sync>,
    concurrency: usize,
    repeats_until_idle: bool,
    pause_after_error: Duration,
}

impl Work {
    /// Returns work without subjects or state.
    pub fn single<C>(context: &C, run: for<'a> fn(&'a C) -> RunFuture<'a>) -> Self
    where
        C: Clone + Send + Sync + 'static,
    {
        let context = (context.clone(), run);
        Self::per_subject(
            &context,
            1,
            |_| Ok(vec![""]),
            |(context, run), _, (): &mut ()| run(context),
        )
    }

    /// Returns work with one worker for each subject, which owns a state of type `S`. At most
    /// `concurrency` workers run at a time, and the others wait in order.
    pub fn per_subject<C, K, S>(
        context: &C,
        concurrency: usize,
        subjects: fn(&C) -> Result<Vec<K>, Fault>,
        run: for<'a> fn(&'a C, &'a K, &'a mut S) -> RunFuture<'a>,
    ) -> Self
    where
        C: Clone + Send + Sync + 'static,
        K: Display + Send + 'static,
        S: Default + Send + 'static,
    {
        let context = context.clone();
        let routines = Box::new(move || {
            let bind = |subject: K| -> (String, Box<dyn Routine>) {
                let name = subject.to_string();
                let context = context.clone();
                (name, Box::new(BoundRoutine { context, subject, state: S::default(), run }))
            };
            Ok(subjects(&context)?.into_iter().map(bind).collect())
        });
        Self { routines, concurrency, repeats_until_idle: false, pause_after_error: Duration::ZERO }
    }

    /// Queues a worker again whenever its run processed an item, so that subjects with a backlog
    /// take turns.
    #[must_use]
    pub fn repeat_until_idle(self) -> Self {
        Self { repeats_until_idle: true, ..self }
    }

    /// Retries a failed run after `pause`, and skips the subject until then.
    #[must_use]
    pub fn pause_after_error(self, pause: Duration) -> Self {
        Self { pause_after_error: pause, ..self }
    }
}

/// The status of a periodic task on this node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskStatus {
    pub name: &'static str,
    /// Whether this node currently runs the task.
    pub is_here: bool,
    pub is_running: bool,
    /// The last run on this node, over all subjects.
    pub last: Option<Run>,
    /// When the task last succeeded on this node.
    pub last_success: Option<Timestamp>,
}

/// The parts of a task that both its scheduler and [`Tasks`] use.
struct Slot {
    name: &'static str,
    record: Arc<Record>,
    /// Signals a request for an immediate run.
    requested: Notify,
}

/// A handle to inspect and trigger this node's periodic tasks.
pub struct Tasks {
    slots: Mutex<Vec<Arc<Slot>>>,
    duty: watch::Receiver<Duty>,
    metrics: Metrics,
}

impl Tasks {
    pub(crate) fn new(duty: watch::Receiver<Duty>, metrics: Metrics) -> Self {
        Self { slots: Mutex::default(), duty, metrics }
    }

    /// Adds a task, and returns its scheduler for a supervisor to start.
    pub(crate) fn register(&self, task: Task) -> ChildSpec {
        let name = task.name;
        let record = Record::new(name, ActorKind::Task, task.runs_on);
        let slot = Arc::new(Slot { name, record: Arc::clone(&record), requested: Notify::new() });
        self.slots.lock().push(Arc::clone(&slot));

        let arguments = scheduler::Arguments {
            task: Arc::new(task),
            slot,
            duty: self.duty.clone(),
            metrics: self.metrics.clone(),
        };
        ChildSpec::with_record(name, record, move || (Scheduler, arguments.clone()))
    }

    #[must_use]
    pub fn status(&self) -> Vec<TaskStatus> {
        let duty = self.duty.borrow().clone();
        let status = |slot: &Arc<Slot>| {
            let history = slot.record.history.lock();
            TaskStatus {
                name: slot.name,
                is_here: slot.record.runs_on.includes(&duty),
                is_running: history.is_busy,
                last: history.last_run.clone(),
                last_success: history.last_success,
            }
        };
        self.slots.lock().iter().map(status).collect()
    }

    /// Requests a run now, or right after the current one. Returns false if this node does not run
    /// a task with that name.
    pub fn run_now(&self, name: &str) -> bool {
        let slot = self.slots.lock().iter().find(|slot| slot.name == name).cloned();
        let Some(slot) = slot else { return false };

        let is_here = slot.record.runs_on.includes(&self.duty.borrow());
        if is_here {
            slot.requested.notify_one();
        }
        is_here
    }
}

#[cfg(test)]
mod tests;
