//! Periodic work: one frame for everything that a node does again and again.
//!
//! A task is a value: its name, its interval, which nodes run it, and an async function. The frame
//! starts it on time, at once when this node takes it over, or when somebody asks for it; never two
//! runs at a time. It counts the runs, keeps the last result, and ends a run when the node stops.
//!
//! A new task is one file in `actors/src/tasks/` and one row in `TASKS` there:
//!
//! ```text
//! pub(super) const TASK: Task<Services> = Task {
//!     name: "check_watches",
//!     interval: Duration::from_secs(60),
//!     runs_on: RunsOn::Leader,
//!     is_eager: true,
//!     failure: "cannot check watches",
//!     run: |services| Box::pin(check(services)),
//! };
//!
//! /// Answers how many there were.
//! async fn check(services: Arc<Services>) -> Result<u64, Fault> { … }
//! ```
//!
//! A task may be dropped at any `await`, and may run twice when the leader changes: what it does must
//! be safe to repeat. Work that is expensive or must not be lost is a job ([`crate::runtime::pool`]);
//! the task only submits it.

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
    /// The leader: for rows, which are the cluster's.
    Leader,
    /// Every node that holds the state; workers do not.
    Members,
    /// Every node: for what each has of its own.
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

/// One periodic task over services of type `C`.
pub(crate) struct Task<C> {
    /// Name in metrics, logs and [`Tasks`]: a verb and its object.
    pub(crate) name: &'static str,
    /// From one start to the next; up to a tenth is added, so that nodes do not run in lockstep.
    pub(crate) interval: Duration,
    /// Which nodes run it.
    pub(crate) runs_on: RunsOn,
    /// Whether it runs as soon as this node takes it over, and not one interval later.
    pub(crate) is_eager: bool,
    /// What the log says when a run fails.
    pub(crate) failure: &'static str,
    /// One run. Answers how many things it dealt with.
    pub(crate) run: fn(Arc<C>) -> BoxFuture<'static, Result<u64, Fault>>,
}

/// How one run of a task went.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Run {
    /// When it ended, by this node's clock.
    pub ended_at: Timestamp,
    /// How long it took.
    pub duration: Duration,
    /// How many things it dealt with, or why it failed.
    pub result: Result<u64, Fault>,
}

/// A periodic task as it stands on this node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskStatus {
    /// Its name.
    pub name: &'static str,
    /// From one start to the next.
    pub interval: Duration,
    /// Which nodes run it.
    pub runs_on: RunsOn,
    /// Whether this node is one of them now.
    pub is_here: bool,
    /// Whether it runs at this moment.
    pub is_running: bool,
    /// The last run on this node.
    pub last: Option<Run>,
    /// When one last succeeded on this node.
    pub last_success: Option<Timestamp>,
}

struct Slot {
    name: &'static str,
    interval: Duration,
    runs_on: RunsOn,
    progress: Mutex<Progress>,
    /// Somebody does not want to wait for the timer.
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

/// The periodic tasks of this node, for whoever looks at them or asks for a run. Clones share them.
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

    /// How every task stands.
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

    /// Asks for a run now, or right after the one that is under way. Answers whether this node runs
    /// a task of that name.
    pub fn run_now(&self, name: &str) -> bool {
        let slot = self.slots.iter().find(|slot| slot.name == name);
        let slot = slot.filter(|slot| slot.runs_on.includes(&self.duty.borrow()));
        slot.is_some_and(|slot| {
            slot.requested.notify_one();
            true
        })
    }
}

/// What the actor of a task is told.
pub enum Message {
    /// The interval is over.
    Due,
    /// The node took the task over, or somebody asked for a run.
    Now,
    /// A run ended after so long.
    Ended(Duration, Result<u64, Fault>),
}

/// What the actor of a task starts with.
pub(crate) struct Arguments<C: 'static> {
    /// The task.
    pub(crate) task: &'static Task<C>,
    /// What it works with.
    pub(crate) services: Arc<C>,
    /// Where it says how it went; the task is among them.
    pub(crate) tasks: Tasks,
    /// Counts its runs.
    pub(crate) metrics: Metrics,
}

/// State of a task's actor.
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
        let on_request = tokio::spawn(on_request(tasks.clone(), index, myself.clone()));
        let on_duty =
            tokio::spawn(on_duty(tasks.duty.clone(), task.runs_on, task.is_eager, myself));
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
    state.running = Some(AbortOnDrop(tokio::spawn(async move {
        let start = Instant::now();
        // A panic costs this run, and neither the timer nor the node.
        let run = AssertUnwindSafe(async move { work(services).await }).catch_unwind().await;
        let result = run.unwrap_or_else(|panic| {
            let text = format!("the task panicked: {}", panic_text(panic.as_ref()));
            Err(Fault::permanent("panicked", 500, text))
        });
        // A stopped actor needs no word of it.
        let _ = actor.send_message(Message::Ended(start.elapsed(), result));
    })));
}

/// Keeps, counts and logs how a run went.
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

/// An eager task runs whenever the node takes it over: when it starts, or becomes the leader.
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
