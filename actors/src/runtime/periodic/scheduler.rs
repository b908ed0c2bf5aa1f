//! The actor that starts, queues and supervises the workers of one task.
//!
//! A *round* is one run over all subjects, and is the unit of the task's status and metrics. A slow
//! worker keeps its round open, but the other workers still run at every interval.

use super::worker::{self, Start};
use super::{Routine, Schedule, Slot, Task};
use crate::limits::{
    ACTOR_STOP_TIMEOUT, ERROR_LOG_INTERVAL, RESTART_BACKOFF_MAX, RESTART_BACKOFF_MIN,
};
use crate::metrics::Metrics;
use crate::runtime::duty::Duty;
use crate::runtime::fault::Fault;
use crate::runtime::status::{ActorKind, REQUESTED_PANIC, Record};
use crate::runtime::supervisor::{Supervised, exit_of};
use crate::runtime::task::{AbortOnDrop, backoff, spawn_linked, staggered};
use futures::future::join_all;
use ractor::{Actor, ActorProcessingErr, ActorRef, SpawnErr, SupervisionEvent};
use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

pub(super) enum Message {
    /// The interval elapsed.
    Due,
    /// The node took the task over, or a run was requested.
    Now,
    /// The pause of this subject's worker ended.
    Resume(String),
    /// A run for this subject ended.
    Ended(String, Result<u64, Fault>),
    Panic,
}

/// Why workers are queued.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Trigger<'a> {
    /// Skips the workers that are running.
    Timer,
    /// Repeats the current runs, because they may have read their input before the request.
    Request,
    Retry(&'a str),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Idle,
    Queued,
    Running {
        since: Instant,
        repeats: bool,
    },
    /// Waits for a retry after an error or a panic.
    Paused,
}

/// The scheduler's view of one subject.
struct Entry {
    record: Arc<Record>,
    /// `None` between a panic and the restart.
    actor: Option<ActorRef<Start>>,
    phase: Phase,
    /// Panics since the last completed run.
    panic_count: usize,
    /// When an error was last logged.
    logged_at: Option<Instant>,
}

impl Entry {
    const fn is_busy(&self) -> bool {
        matches!(self.phase, Phase::Queued | Phase::Running { .. })
    }
}

impl Drop for Entry {
    fn drop(&mut self) {
        if let Some(actor) = &self.actor {
            actor.kill();
        }
    }
}

struct Round {
    started: Instant,
    /// The subjects whose run has not ended.
    pending: HashSet<String>,
    item_count: u64,
}

#[derive(Clone)]
pub(super) struct Arguments {
    pub(super) task: Arc<Task>,
    pub(super) slot: Arc<Slot>,
    pub(super) duty: watch::Receiver<Duty>,
    pub(super) metrics: Metrics,
}

pub(super) struct State {
    task: Arc<Task>,
    record: Arc<Record>,
    duty: watch::Receiver<Duty>,
    metrics: Metrics,
    entries: HashMap<String, Entry>,
    /// The error of each subject whose last run failed.
    errors: BTreeMap<String, Fault>,
    queue: VecDeque<String>,
    running_count: usize,
    round: Option<Round>,
    _listeners: [AbortOnDrop<()>; 2],
}

pub(super) struct Scheduler;

impl Supervised for Scheduler {
    const KIND: ActorKind = ActorKind::Task;
    const PANIC: Message = Message::Panic;
}

impl Actor for Scheduler {
    type Msg = Message;
    type State = State;
    type Arguments = Arguments;

    async fn pre_start(
        &self,
        myself: ActorRef<Message>,
        arguments: Arguments,
    ) -> Result<State, ActorProcessingErr> {
        let Arguments { task, slot, duty, metrics } = arguments;
        let record = Arc::clone(&slot.record);

        // The workers of an earlier scheduler stopped with it. Repeat the round that it left open.
        record.retain_children(|_| false);
        if std::mem::take(&mut record.history.lock().is_busy) {
            myself.send_message(Message::Now)?;
        }

        let listeners = [
            spawn_linked(&myself, on_request(slot, myself.clone())),
            spawn_linked(&myself, on_takeover(Arc::clone(&task), duty.clone(), myself.clone())),
        ];
        let state = State {
            task,
            record,
            duty,
            metrics,
            entries: HashMap::new(),
            errors: BTreeMap::new(),
            queue: VecDeque::new(),
            running_count: 0,
            round: None,
            _listeners: listeners.map(AbortOnDrop),
        };
        state.set_timer(&myself);
        Ok(state)
    }

    async fn handle(
        &self,
        myself: ActorRef<Message>,
        message: Message,
        state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        match message {
            Message::Due => {
                state.set_timer(&myself);
                state.queue_workers(&myself, Trigger::Timer).await?;
            }
            Message::Now => state.queue_workers(&myself, Trigger::Request).await?,
            Message::Resume(subject) => state.resume(&myself, &subject).await?,
            Message::Ended(subject, result) => state.run_ended(&myself, subject, result),
            Message::Panic => panic!("{REQUESTED_PANIC}"),
        }
        state.advance();
        Ok(())
    }

    async fn handle_supervisor_evt(
        &self,
        myself: ActorRef<Message>,
        event: SupervisionEvent,
        state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        let Some((id, reason)) = exit_of(event) else { return Ok(()) };

        // The worker of a removed subject has no entry.
        let is_worker = |entry: &Entry| entry.actor.as_ref().is_some_and(|it| it.get_id() == id);
        let crashed = state.entries.iter().find(|(_, entry)| is_worker(entry));
        if let Some(subject) = crashed.map(|(subject, _)| subject.clone()) {
            state.worker_crashed(&myself, subject, &reason);
            state.advance();
        }
        Ok(())
    }

    async fn post_stop(
        &self,
        myself: ActorRef<Message>,
        _state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        // A stop signal would wait for the end of the run.
        let workers = myself.get_children();
        join_all(workers.iter().map(|worker| worker.kill_and_wait(Some(ACTOR_STOP_TIMEOUT)))).await;
        Ok(())
    }
}

impl State {
    fn is_here(&self) -> bool {
        self.task.runs_on.includes(&self.duty.borrow())
    }

    fn set_timer(&self, myself: &ActorRef<Message>) {
        if let Some(interval) = self.task.schedule.interval() {
            myself.send_after(staggered(interval), || Message::Due);
        }
    }

    /// Gives each current subject a worker, and queues those that `trigger` selects.
    async fn queue_workers(
        &mut self,
        myself: &ActorRef<Message>,
        trigger: Trigger<'_>,
    ) -> Result<(), SpawnErr> {
        // The state would be outdated when this node takes the task over again.
        if !self.is_here() {
            self.remove_workers(&HashSet::new());
            return Ok(());
        }

        let routines = match (self.task.work.routines)() {
            Ok(routines) => routines,
            Err(error) => {
                tracing::warn!(task = self.task.name, %error, "{}", self.task.failure);
                self.record_round(Duration::ZERO, Err(error));
                return Ok(());
            }
        };
        self.remove_workers(&routines.iter().map(|(subject, _)| subject.as_str()).collect());

        for (subject, routine) in routines {
            if !matches!(trigger, Trigger::Retry(only) if only != subject) {
                self.queue_worker(myself, subject, routine, trigger).await?;
            }
        }

        // A task without subjects has nothing to do, and succeeds.
        if self.round.is_none() && (self.entries.is_empty() || !self.queue.is_empty()) {
            self.open_round();
        }
        Ok(())
    }

    /// Stops the workers of other subjects than `current`, unless they are busy.
    fn remove_workers(&mut self, current: &HashSet<&str>) {
        let count = self.entries.len();
        self.entries.retain(|subject, entry| entry.is_busy() || current.contains(subject.as_str()));

        if self.entries.len() < count {
            self.errors.retain(|subject, _| self.entries.contains_key(subject));
            self.record.retain_children(|subject| self.entries.contains_key(subject));
        }
    }

    async fn queue_worker(
        &mut self,
        myself: &ActorRef<Message>,
        subject: String,
        routine: Box<dyn Routine>,
        trigger: Trigger<'_>,
    ) -> Result<(), SpawnErr> {
        let entry = self.entries.entry(subject.clone()).or_insert_with(|| {
            let record = Record::new(&subject, ActorKind::Worker, self.task.runs_on);
            self.record.add_child(Arc::clone(&record));
            Entry { record, actor: None, phase: Phase::Idle, panic_count: 0, logged_at: None }
        });

        match &mut entry.phase {
            Phase::Idle => {
                if entry.actor.is_none() {
                    let (actor, instance) = worker::spawn(myself, subject.clone(), routine).await?;
                    entry.actor = Some(actor);
                    entry.record.started(instance);
                }
                entry.phase = Phase::Queued;
                self.queue.push_back(subject);
            }
            Phase::Running { repeats, .. } => *repeats |= trigger == Trigger::Request,
            Phase::Queued | Phase::Paused => {}
        }
        Ok(())
    }

    async fn resume(&mut self, myself: &ActorRef<Message>, subject: &str) -> Result<(), SpawnErr> {
        let paused = self.entries.get_mut(subject).filter(|entry| entry.phase == Phase::Paused);
        let Some(entry) = paused else { return Ok(()) };

        entry.phase = Phase::Idle;
        self.queue_workers(myself, Trigger::Retry(subject)).await
    }

    fn run_ended(
        &mut self,
        myself: &ActorRef<Message>,
        subject: String,
        result: Result<u64, Fault>,
    ) {
        let work = &self.task.work;
        let has_backlog = work.repeats_until_idle && result.as_ref().is_ok_and(|count| *count > 0);
        let pause = if result.is_err() { work.pause_after_error } else { Duration::ZERO };
        let Some(entry) = self.entries.get_mut(&subject) else { return };
        let Phase::Running { since, repeats } = entry.phase else { return };

        entry.panic_count = 0;
        if !pause.is_zero() {
            entry.phase = Phase::Paused;
            resume_after(myself, pause, &subject);
        } else if repeats || has_backlog {
            entry.phase = Phase::Queued;
            self.queue.push_back(subject.clone());
        } else {
            entry.phase = Phase::Idle;
        }

        let is_repeated = self.errors.get(&subject) == result.as_ref().err()
            && entry.logged_at.is_some_and(|at| at.elapsed() < ERROR_LOG_INTERVAL);
        if !is_repeated && let Err(error) = &result {
            entry.logged_at = Some(Instant::now());
            let subject = Some(subject.as_str()).filter(|subject| !subject.is_empty());
            tracing::warn!(task = self.task.name, subject, %error, "{}", self.task.failure);
        }
        if !has_backlog && let Some(round) = &mut self.round {
            round.pending.remove(&subject);
        }
        self.record_run(subject, since, result);
    }

    fn worker_crashed(&mut self, myself: &ActorRef<Message>, subject: String, reason: &str) {
        let Some(entry) = self.entries.get_mut(&subject) else { return };
        let phase = std::mem::replace(&mut entry.phase, Phase::Paused);
        entry.actor = None;

        // A worker that keeps panicking ends up running no more often than a healthy one.
        let wait_max = self.task.schedule.interval().unwrap_or_default().max(RESTART_BACKOFF_MAX);
        let wait = backoff(RESTART_BACKOFF_MIN, wait_max, entry.panic_count);
        entry.panic_count += 1;
        resume_after(myself, wait, &subject);

        let message = format!("the task panicked: {reason}");
        entry.record.crashed(&message);
        self.record.count_restart(&about(&subject, &message));
        self.metrics.actor_restarted(self.task.name);
        let wait_ms = wait.as_millis() as u64;
        tracing::warn!(
            actor = self.task.name,
            subject,
            reason,
            wait_ms,
            "actor stopped, restarting"
        );

        self.queue.retain(|queued| *queued != subject);
        if let Some(round) = &mut self.round {
            round.pending.remove(&subject);
        }
        if let Phase::Running { since, .. } = phase {
            self.record_run(subject, since, Err(Fault::permanent("panicked", 500, message)));
        }
    }

    fn record_run(&mut self, subject: String, since: Instant, result: Result<u64, Fault>) {
        self.running_count -= 1;
        self.entries[&subject].record.run_ended(since.elapsed(), result.clone());

        match result {
            Ok(count) => {
                self.errors.remove(&subject);
                if let Some(round) = &mut self.round {
                    round.item_count += count;
                }
            }
            Err(fault) => {
                self.errors.insert(subject, fault);
            }
        }
    }

    /// Closes a complete round, and starts as many queued workers as the concurrency allows.
    fn advance(&mut self) {
        if let Some(round) = self.round.take_if(|round| round.pending.is_empty()) {
            self.record_round(round.started.elapsed(), self.round_result(round.item_count));
            if self.running_count > 0 || !self.queue.is_empty() {
                self.open_round();
            }
        }

        if !self.queue.is_empty() && !self.is_here() {
            self.abandon_round();
        }

        while self.running_count < self.task.work.concurrency
            && let Some(subject) = self.queue.pop_front()
            && let Some(entry) = self.entries.get_mut(&subject)
            && let Some(actor) = &entry.actor
        {
            entry.phase = Phase::Running { since: Instant::now(), repeats: false };
            entry.record.set_busy(true);
            self.running_count += 1;

            // This run may never end, so its start must clear an earlier failure.
            if self.task.schedule == Schedule::Once {
                self.record.history.lock().last_run = None;
            }

            // If the worker has stopped, its exit event ends the run.
            let _ = actor.send_message(Start);
        }
    }

    fn open_round(&mut self) {
        let busy = self.entries.iter().filter(|(_, entry)| entry.is_busy());
        let pending = busy.map(|(subject, _)| subject.clone()).collect();
        self.round = Some(Round { started: Instant::now(), pending, item_count: 0 });
        self.record.set_busy(true);
    }

    /// Leaves the queued subjects to the node that has taken the task over.
    fn abandon_round(&mut self) {
        for subject in self.queue.drain(..) {
            self.entries.entry(subject).and_modify(|entry| entry.phase = Phase::Idle);
        }
        self.round = None;
        self.record.set_busy(false);
    }

    /// A round fails if the last run of any subject failed.
    fn round_result(&self, item_count: u64) -> Result<u64, Fault> {
        let Some((subject, fault)) = self.errors.first_key_value() else { return Ok(item_count) };

        let mut message = about(subject, &fault.message);
        if self.errors.len() > 1 {
            message = format!("{message} (and {} more)", self.errors.len() - 1);
        }
        Err(Fault { message, ..fault.clone() })
    }

    fn record_round(&self, duration: Duration, result: Result<u64, Fault>) {
        if let Ok(count) = result {
            tracing::debug!(task = self.task.name, count, "task finished");
        }
        let success = self.record.run_ended(duration, result);
        self.metrics.task_ended(self.task.name, duration, success);
    }
}

fn resume_after(scheduler: &ActorRef<Message>, pause: Duration, subject: &str) {
    let subject = subject.to_owned();
    scheduler.send_after(pause, || Message::Resume(subject));
}

/// Prefixes a message with its subject, if the task has subjects.
fn about(subject: &str, message: &str) -> String {
    if subject.is_empty() { message.to_owned() } else { format!("{subject}: {message}") }
}

async fn on_request(slot: Arc<Slot>, actor: ActorRef<Message>) {
    loop {
        slot.requested.notified().await;
        if actor.send_message(Message::Now).is_err() {
            return;
        }
    }
}

/// Runs the task whenever the node takes it over, at startup or on becoming the leader, if its
/// schedule requires that.
async fn on_takeover(task: Arc<Task>, mut duty: watch::Receiver<Duty>, actor: ActorRef<Message>) {
    if matches!(task.schedule, Schedule::Every(_)) {
        return;
    }

    while duty.wait_for(|duty| task.runs_on.includes(duty)).await.is_ok() {
        if actor.send_message(Message::Now).is_err() {
            return;
        }
        if duty.wait_for(|duty| !task.runs_on.includes(duty)).await.is_err() {
            return;
        }
    }
}
