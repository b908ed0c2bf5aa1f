//! The runner for periodic tasks.
//!
//! A task consists of a name, an interval, the nodes that run it, and an async function. It runs on
//! schedule, when this node takes it over, or on request, and never concurrently with itself. The
//! runner counts runs, records the last result, and cancels a run when the node stops.
//!
//! To add a task, create a file in `actors/src/tasks/` and add it to `TASKS`:
//!
//! ```text
//! pub(super) const TASK: Task<Services> = Task {
//!     name: "check_watches",
//!     interval: Duration::from_secs(60),
//!     runs_on: RunsOn::Leader,
//!     is_eager: true,
//!     failure: "failed to check watches",
//!     run: |services| Box::pin(check(services)),
//! };
//!
//! /// Returns the number of items processed.
//! async fn check(services: Arc<Services>) -> Result<u64, Fault> { … }
//! ```
//!
//! A task may be canceled at any `await` and may run twice when the leader changes, so it must be
//! idempotent. Work that is expensive or must not be lost belongs in a job
//! ([`crate::runtime::pool`]), which the task only submits.

use crate::metrics::Metrics;
use crate::runtime::duty::Duty;
use crate::runtime::fault::Fault;
use crate::runtime::task::{AbortOnDrop, panic_text, staggered};
use futures::FutureExt;
use futures::future::BoxFuture;
use kedge_artifact::time::Timestamp;
use parking_lot::Mutex;
use ractor::{Actor, ActorProcessingErr, ActorRef};
use std::marker::PhantomData;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

/// Which nodes run a task.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RunsOn {
    /// The leader, for changes to replicated state.
    Leader,
    /// Every node that holds the state, which excludes workers.
    Members,
    /// Every node, for local resources.
    AllNodes,
}

impl RunsOn {
    fn includes(self, duty: &Duty) -> bool {
        match self {
            Self::Leader => duty.is_leader && duty.is_settled,
            Self::Members => duty.is_member(),
            Self::AllNodes => true,
        }
    }
}

/// A periodic task that uses services of type `C`.
pub(crate) struct Task<C> {
    /// The name in metrics, logs and [`Tasks`]: a verb and its object.
    pub(crate) name: &'static str,
    /// Time between starts. Up to 10% jitter prevents nodes from starting at the same time.
    pub(crate) interval: Duration,
    pub(crate) runs_on: RunsOn,
    /// Whether to run as soon as this node takes the task over, instead of one interval later.
    pub(crate) is_eager: bool,
    /// The log message for a failed run.
    pub(crate) failure: &'static str,
    /// Runs the task once and returns the number of items processed.
    pub(crate) run: fn(Arc<C>) -> BoxFuture<'static, Result<u64, Fault>>,
}

/// The outcome of one run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Run {
    /// By this node's clock.
    pub ended_at: Timestamp,
    pub duration: Duration,
    /// The number of items processed, or the error.
    pub result: Result<u64, Fault>,
}

/// The status of a periodic task on this node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskStatus {
    pub name: &'static str,
    /// Time between starts.
    pub interval: Duration,
    pub runs_on: RunsOn,
    /// Whether this node currently runs the task.
    pub is_here: bool,
    pub is_running: bool,
    /// The last run on this node.
    pub last: Option<Run>,
    /// When the task last succeeded on this node.
    pub last_success: Option<Timestamp>,
}

struct Slot {
    name: &'static str,
    interval: Duration,
    runs_on: RunsOn,
    progress: Mutex<Progress>,
    /// Signals a request for an immediate run.
    requested: Notify,
}

#[derive(Default)]
struct Progress {
    is_running: bool,
    last: Option<Run>,
    last_success: Option<Timestamp>,
}

impl Slot {
    fn update(&self, change: impl FnOnce(&mut Progress)) {
        change(&mut self.progress.lock());
    }
}

/// A handle to inspect and trigger this node's periodic tasks. Clones share the state.
#[derive(Clone)]
pub struct Tasks {
    slots: Arc<[Slot]>,
    duty: watch::Receiver<Duty>,
}

impl Tasks {
    pub(crate) fn new<'t, C: 't>(
        tasks: impl IntoIterator<Item = &'t Task<C>>,
        duty: watch::Receiver<Duty>,
    ) -> Self {
        let slot = |task: &Task<C>| Slot {
            name: task.name,
            interval: task.interval,
            runs_on: task.runs_on,
            progress: Mutex::default(),
            requested: Notify::new(),
        };
        Self { slots: tasks.into_iter().map(slot).collect(), duty }
    }

    #[must_use]
    pub fn status(&self) -> Vec<TaskStatus> {
        let duty = self.duty.borrow();
        let status = |slot: &Slot| {
            let progress = slot.progress.lock();
            TaskStatus {
                name: slot.name,
                interval: slot.interval,
                runs_on: slot.runs_on,
                is_here: slot.runs_on.includes(&duty),
                is_running: progress.is_running,
                last: progress.last.clone(),
                last_success: progress.last_success,
            }
        };
        self.slots.iter().map(status).collect()
    }

    /// Requests a run now, or right after the current one. Returns false if this node does not run
    /// a task with that name.
    pub fn run_now(&self, name: &str) -> bool {
        let slot = self.slots.iter().find(|slot| slot.name == name);
        let slot = slot.filter(|slot| slot.runs_on.includes(&self.duty.borrow()));
        slot.is_some_and(|slot| {
            slot.requested.notify_one();
            true
        })
    }
}

pub enum Message {
    /// The interval elapsed.
    Due,
    /// The node took the task over, or a run was requested.
    Now,
    /// A run ended, with its duration and result.
    Ended(Duration, Result<u64, Fault>),
}

pub(crate) struct Arguments<C: 'static> {
    pub(crate) task: &'static Task<C>,
    pub(crate) services: Arc<C>,
    /// Receives the task's status. Must include the task.
    pub(crate) tasks: Tasks,
    pub(crate) metrics: Metrics,
}

pub(crate) struct State<C: 'static> {
    arguments: Arguments<C>,
    index: usize,
    running: Option<AbortOnDrop<()>>,
    is_again: bool,
    _listeners: [AbortOnDrop<()>; 2],
}

impl<C> State<C> {
    fn slot(&self) -> &Slot {
        &self.arguments.tasks.slots[self.index]
    }

    fn is_here(&self) -> bool {
        self.arguments.task.runs_on.includes(&self.arguments.tasks.duty.borrow())
    }
}

/// The actor that runs one task.
pub(crate) struct Periodic<C>(PhantomData<C>);

impl<C> Periodic<C> {
    pub(crate) const fn new() -> Self {
        Self(PhantomData)
    }
}

impl<C: Send + Sync + 'static> Actor for Periodic<C> {
    type Msg = Message;
    type State = State<C>;
    type Arguments = Arguments<C>;

    async fn pre_start(
        &self,
        myself: ActorRef<Message>,
        arguments: Arguments<C>,
    ) -> Result<State<C>, ActorProcessingErr> {
        let Arguments { task, tasks, .. } = &arguments;
        let index = tasks.slots.iter().position(|slot| slot.name == task.name);
        let index = index.ok_or("the task is not in the table")?;
        myself.send_after(staggered(task.interval), || Message::Due);
        let on_request = kedge_task::spawn(on_request(tasks.clone(), index, myself.clone()));
        let on_duty =
            kedge_task::spawn(on_duty(tasks.duty.clone(), task.runs_on, task.is_eager, myself));
        let listeners = [on_request, on_duty].map(AbortOnDrop);
        Ok(State { arguments, index, running: None, is_again: false, _listeners: listeners })
    }

    async fn handle(
        &self,
        myself: ActorRef<Message>,
        message: Message,
        state: &mut State<C>,
    ) -> Result<(), ActorProcessingErr> {
        match message {
            Message::Due => {
                myself.send_after(staggered(state.arguments.task.interval), || Message::Due);
                if state.running.is_none() {
                    run(&myself, state);
                }
            }
            Message::Now if state.running.is_some() => state.is_again = true,
            Message::Now => run(&myself, state),
            Message::Ended(duration, result) => {
                state.running = None;
                ended(state, duration, result);
                if std::mem::take(&mut state.is_again) {
                    run(&myself, state);
                }
            }
        }
        Ok(())
    }

    async fn post_stop(
        &self,
        _myself: ActorRef<Message>,
        state: &mut State<C>,
    ) -> Result<(), ActorProcessingErr> {
        state.running = None;
        state.slot().update(|progress| progress.is_running = false);
        Ok(())
    }
}

fn run<C: Send + Sync + 'static>(myself: &ActorRef<Message>, state: &mut State<C>) {
    if !state.is_here() {
        return;
    }
    state.slot().update(|progress| progress.is_running = true);
    let (work, services) = (state.arguments.task.run, Arc::clone(&state.arguments.services));
    let actor = myself.clone();
    state.running = Some(AbortOnDrop(kedge_task::spawn(async move {
        let start = Instant::now();
        // A panic fails only this run, not the timer or the node.
        let run = AssertUnwindSafe(async move { work(services).await }).catch_unwind().await;
        let result = run.unwrap_or_else(|panic| {
            let text = format!("the task panicked: {}", panic_text(panic.as_ref()));
            Err(Fault::permanent("panicked", 500, text))
        });
        // The actor may have stopped.
        let _ = actor.send_message(Message::Ended(start.elapsed(), result));
    })));
}

/// Records and logs the outcome of a run.
fn ended<C>(state: &State<C>, duration: Duration, result: Result<u64, Fault>) {
    let task = state.arguments.task;
    let since_epoch = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let now = Timestamp(i64::try_from(since_epoch.as_millis()).unwrap_or(i64::MAX));
    let success = result.is_ok().then_some(now);
    state.arguments.metrics.task_ended(task.name, duration, success);
    match &result {
        Ok(count) => tracing::debug!(task = task.name, count, "task finished"),
        Err(error) => tracing::warn!(task = task.name, %error, "{}", task.failure),
    }
    state.slot().update(|progress| {
        progress.is_running = false;
        progress.last = Some(Run { ended_at: now, duration, result });
        progress.last_success = success.or(progress.last_success);
    });
}

async fn on_request(tasks: Tasks, index: usize, actor: ActorRef<Message>) {
    loop {
        tasks.slots[index].requested.notified().await;
        if actor.send_message(Message::Now).is_err() {
            return;
        }
    }
}

/// Runs an eager task whenever the node takes it over: at startup, or on becoming the leader.
async fn on_duty(
    mut duty: watch::Receiver<Duty>,
    runs_on: RunsOn,
    is_eager: bool,
    actor: ActorRef<Message>,
) {
    while is_eager && duty.wait_for(|duty| runs_on.includes(duty)).await.is_ok() {
        if actor.send_message(Message::Now).is_err() {
            return;
        }
        if duty.wait_for(|duty| !runs_on.includes(duty)).await.is_err() {
            return;
        }
    }
}

#[cfg(test)]
mod tests;
