//! A worker pool for one kind of job. Work is pulled, never pushed.
//!
//! When a permit is free and the local state shows work, the pool waits for its turn (`turn`) and
//! requests a lease on the highest-priority job (`acquire`). It then runs the job in a separate
//! task and reports the result under the lease's epoch (`hold`).
//!
//! Events only wake the pool; a timer catches missed events. An idle pool proposes nothing. A panic
//! or a stuck job costs only one attempt of that job.

mod acquire;
pub(crate) mod hold;
mod turn;

use crate::limits::{
    BACKOFF_MAX, DRAIN_GRACE, LEAVE_GRACE, NOTHING_BACKOFF, POLL, UNAVAILABLE_BACKOFF,
};
use crate::runtime::duty::Duty;
use crate::runtime::shared::Shared;
use crate::runtime::status::{ActorKind, REQUESTED_PANIC};
use crate::runtime::supervisor::{ChildSpec, Supervised};
use crate::runtime::task::{AbortOnDrop, Backoff, jittered, spawn_linked};
use acquire::{Answer, WaitingJob, request_lease};
use hold::Grant;
use kedge_model::command::Command;
use kedge_model::event::Event;
use kedge_model::job::{Job, JobKind, Priority};
use kedge_model::tokens::{Epoch, JobId};
use kedge_state::row::StateError;
use kedge_state::{schedule, version};
use ractor::{Actor, ActorProcessingErr, ActorRef, RpcReplyPort};
use std::collections::HashMap;
use std::future::Future;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::watch;
use tokio::time::Instant;

/// Why an attempt failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JobError {
    /// Stable code.
    pub code: String,
    /// Human-readable. Never contains secrets.
    pub message: String,
    /// Whether a retry may succeed.
    pub transient: bool,
    /// The delay that a remote service requested, if it exceeds the normal backoff. The attempt
    /// then does not count.
    pub wait: Option<Duration>,
}

/// The work that a pool runs.
pub trait Work: Send + Sync + 'static {
    const KIND: JobKind;
    /// Timeout for one attempt.
    const DEADLINE: Duration;
    /// How long this node accepts no job of this kind after a failed attempt. The cause may be
    /// specific to this node, so another node gets the chance to retry.
    const COOLDOWN: Duration = Duration::ZERO;
    /// Whether the last of several permits is reserved for interactive jobs.
    const RESERVES_PERMIT: bool = false;

    /// Returns the number of running jobs that only wait for another system, and need no permit.
    fn exempt_count(&self) -> usize {
        0
    }

    /// Runs one job and returns the command that stores its result. Must be idempotent, because the
    /// lease can be lost at any time. Dropping the future must stop the work.
    fn run(&self, job: Job) -> impl Future<Output = Result<Command, JobError>> + Send;
}

pub enum Message {
    /// There may be work.
    Wake,
    /// The timer fired: check for work regardless of events.
    Poll,
    /// The cluster responded to a lease request.
    Answered(Answered),
    /// An attempt ended; true if it failed.
    Ended(JobId, Epoch, bool),
    /// The node's duty changed.
    Duty,
    /// The grace period with this number ended.
    GraceOver(u64),
    /// Accept no more work, and reply when none is left.
    Drain(RpcReplyPort<()>),
    /// A stopping node's grace period ended.
    DrainNow,
    /// Reply with the pool's load, after all earlier messages are handled.
    Report(RpcReplyPort<Report>),
    Panic,
}

/// A pool's current load.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Report {
    /// Maximum number of concurrent jobs.
    pub permits: usize,
    /// Number of running jobs.
    pub running: usize,
    /// Whether a lease request is in flight.
    pub is_asking: bool,
}

/// The response to a lease request.
pub struct Answered(Answer);

pub struct Arguments<W> {
    pub shared: Arc<Shared>,
    pub work: Arc<W>,
    /// Maximum number of concurrent jobs.
    pub permits: usize,
    pub duty: watch::Receiver<Duty>,
}

pub struct State<W> {
    shared: Arc<Shared>,
    work: Arc<W>,
    permits: usize,
    duty: watch::Receiver<Duty>,
    // Keyed by attempt, because a job whose lease was lost may be leased again while the old
    // attempt is still ending.
    running: HashMap<(JobId, Epoch), watch::Sender<bool>>,
    // At most one lease request is in flight.
    asking: Option<AbortOnDrop<()>>,
    // When this node first saw work that it is leaving to nodes with an earlier turn.
    seen: Option<Instant>,
    // No lease request is sent before this time.
    pause: Instant,
    nothing: Backoff,
    unavailable: Backoff,
    draining: Option<RpcReplyPort<()>>,
    is_stopping: bool,
    // Counts how often the node started draining. A new count invalidates earlier grace periods.
    leaves: u64,
    is_leaving: bool,
    _listeners: [AbortOnDrop<()>; 2],
}

/// The pool actor.
pub struct Pool<W>(PhantomData<W>);

impl<W> Pool<W> {
    #[must_use]
    pub const fn new() -> Self {
        Self(PhantomData)
    }
}

impl<W> Default for Pool<W> {
    fn default() -> Self {
        Self::new()
    }
}

/// Returns a pool for a supervisor to start.
pub(crate) fn spec<W: Work>(
    name: &'static str,
    shared: &Arc<Shared>,
    duty: &watch::Receiver<Duty>,
    work: Arc<W>,
    permits: usize,
) -> ChildSpec {
    let shared = Arc::clone(shared);
    let duty = duty.clone();
    ChildSpec::new(name, move || {
        let shared = Arc::clone(&shared);
        (
            Pool::<W>::new(),
            Arguments { shared, work: Arc::clone(&work), permits, duty: duty.clone() },
        )
    })
}

impl<W: Work> Supervised for Pool<W> {
    const KIND: ActorKind = ActorKind::Pool;
    const PANIC: Message = Message::Panic;
}

impl<W: Work> Actor for Pool<W> {
    type Msg = Message;
    type State = State<W>;
    type Arguments = Arguments<W>;

    async fn pre_start(
        &self,
        myself: ActorRef<Message>,
        arguments: Arguments<W>,
    ) -> Result<State<W>, ActorProcessingErr> {
        let Arguments { shared, work, permits, duty } = arguments;
        let on_events = spawn_linked(&myself, on_events::<W>(Arc::clone(&shared), myself.clone()));
        let on_duty = spawn_linked(&myself, on_duty(duty.clone(), myself.clone()));
        // The listeners hold the node's resources, so they must end with the state, however the
        // actor ends.
        let listeners = [on_events, on_duty].map(AbortOnDrop);
        myself.send_message(Message::Poll)?;
        Ok(State {
            shared,
            work,
            permits,
            duty,
            running: HashMap::new(),
            asking: None,
            seen: None,
            pause: Instant::now(),
            nothing: Backoff::new(NOTHING_BACKOFF, BACKOFF_MAX),
            unavailable: Backoff::new(UNAVAILABLE_BACKOFF, BACKOFF_MAX),
            draining: None,
            is_stopping: false,
            leaves: 0,
            is_leaving: false,
            _listeners: listeners,
        })
    }

    async fn handle(
        &self,
        myself: ActorRef<Message>,
        message: Message,
        state: &mut State<W>,
    ) -> Result<(), ActorProcessingErr> {
        match message {
            Message::Wake => {}
            Message::Poll => {
                myself.send_after(jittered(POLL), || Message::Poll);
            }
            Message::Answered(Answered(answer)) => answered(&myself, state, answer),
            Message::Ended(job, epoch, failed) => {
                state.running.remove(&(job, epoch));
                state.shared.metrics.running(W::KIND, state.running.len());
                if failed && !W::COOLDOWN.is_zero() {
                    pause(&myself, state, W::COOLDOWN);
                }
                finish_draining(state);
            }
            Message::Duty => change_duty(&myself, state),
            Message::GraceOver(leave) if leave == state.leaves && state.is_leaving => {
                release_all(state);
            }
            Message::GraceOver(_) => {}
            Message::Drain(reply) => {
                state.is_stopping = true;
                state.draining = Some(reply);
                finish_draining(state);
                myself.send_after(DRAIN_GRACE, || Message::DrainNow);
            }
            Message::DrainNow => {
                // An unanswered request must not delay shutdown. Any job that it obtained goes to
                // another node when the lease expires.
                state.asking = None;
                release_all(state);
                finish_draining(state);
            }
            Message::Report(reply) => {
                let (permits, running) = (state.permits, state.running.len());
                // The caller may have stopped waiting.
                let _ = reply.send(Report { permits, running, is_asking: state.asking.is_some() });
            }
            Message::Panic => panic!("{REQUESTED_PANIC}"),
        }
        pull(&myself, state);
        Ok(())
    }
}

async fn on_events<W: Work>(shared: Arc<Shared>, pool: ActorRef<Message>) {
    let mut events = shared.handle.events();
    loop {
        let wake = match events.recv().await {
            Ok(Event::JobReady(kind)) => kind == W::KIND,
            Ok(
                Event::GenerationActivated
                | Event::ImageChanged { .. }
                | Event::Recorded
                | Event::ClusterChanged
                | Event::LiveUpdate(_),
            ) => false,
            // Events were missed, so check for work.
            Err(RecvError::Lagged(_)) => true,
            Err(RecvError::Closed) => return,
        };
        if wake && pool.send_message(Message::Wake).is_err() {
            return;
        }
    }
}

async fn on_duty(mut duty: watch::Receiver<Duty>, pool: ActorRef<Message>) {
    while duty.changed().await.is_ok() {
        if pool.send_message(Message::Duty).is_err() {
            return;
        }
    }
}

/// Starts a grace period for running jobs when the node drains, and cancels it if the node becomes
/// active again.
fn change_duty<W: Work>(myself: &ActorRef<Message>, state: &mut State<W>) {
    use kedge_model::cluster::NodeState;
    let now = state.duty.borrow().state;
    match now {
        NodeState::Active => state.is_leaving = false,
        NodeState::Draining if !state.is_leaving => {
            state.is_leaving = true;
            state.leaves += 1;
            let leave = state.leaves;
            myself.send_after(LEAVE_GRACE, move || Message::GraceOver(leave));
        }
        NodeState::Draining => {}
        // The cluster no longer accepts this node's results.
        NodeState::Removed => {
            state.is_leaving = true;
            release_all(state);
        }
    }
}

/// Stops all running jobs. Each is released without counting an attempt.
fn release_all<W>(state: &State<W>) {
    for stop in state.running.values() {
        // The task may have ended already.
        let _ = stop.send(true);
    }
}

fn finish_draining<W>(state: &mut State<W>) {
    if state.running.is_empty()
        && state.asking.is_none()
        && let Some(reply) = state.draining.take()
    {
        // The caller may have stopped waiting.
        let _ = reply.send(());
    }
}

/// Suspends lease requests for `wait`.
fn pause<W>(myself: &ActorRef<Message>, state: &mut State<W>, wait: Duration) {
    state.pause = state.pause.max(Instant::now() + wait);
    myself.send_after(wait, || Message::Wake);
}

/// Requests a job if a permit is free, work is waiting and it is this node's turn.
fn pull<W: Work>(myself: &ActorRef<Message>, state: &mut State<W>) {
    let free =
        state.permits.saturating_sub(state.running.len().saturating_sub(state.work.exempt_count()));
    let is_idle = free > 0 && state.asking.is_none() && !state.is_stopping;
    if !is_idle || state.pause > Instant::now() || !state.duty.borrow().takes(W::KIND) {
        return;
    }
    let Some(found) = next_job::<W>(myself, state) else {
        state.seen = None;
        state.nothing.reset();
        return;
    };
    let is_kept = W::RESERVES_PERMIT && is_last(state.permits, free);
    if is_kept && !is_awaited(found.job.priority) {
        return;
    }
    let seen = *state.seen.get_or_insert_with(Instant::now);
    let turn = turn::wait(&found.job, state.shared.node, state.duty.borrow().serving(W::KIND));
    let waited = seen.elapsed();
    if waited < turn {
        myself.send_after(turn - waited, || Message::Wake);
        return;
    }
    let (shared, pool) = (Arc::clone(&state.shared), myself.clone());
    state.asking = Some(AbortOnDrop(spawn_linked(myself, async move {
        let answer = request_lease(&shared, found).await;
        // If the pool has stopped, a lease that was just granted expires.
        let _ = pool.send_message(Message::Answered(Answered(answer)));
    })));
}

/// Returns true if only one of several permits is free.
const fn is_last(permits: usize, free: usize) -> bool {
    permits > 1 && free == 1
}

/// Returns true if a user is waiting for jobs of this priority.
const fn is_awaited(class: Priority) -> bool {
    class.rank() <= Priority::Interactive.rank()
}

/// Returns the next waiting job in the local state. Schedules a wake-up if a job becomes due before
/// the next poll.
fn next_job<W: Work>(myself: &ActorRef<Message>, state: &State<W>) -> Option<WaitingJob> {
    let now = state.shared.now();
    let found = state.shared.handle.read(|view| {
        let job = schedule::next(view, W::KIND, now, 1)?.into_iter().next();
        let level = version::level(view)?;
        let seen = job.map(|job| WaitingJob { job, level });
        Ok::<_, StateError>((seen, schedule::earliest(view, W::KIND)?))
    });
    let (seen, earliest) = match found {
        Ok(found) => found,
        Err(error) => {
            tracing::error!(kind = W::KIND.as_str(), %error, "failed to check for jobs");
            return None;
        }
    };
    if seen.is_none()
        && let Some(wait_ms) = earliest.and_then(|at| u64::try_from(at.0 - now.0).ok())
        && wait_ms < POLL.as_millis() as u64
    {
        myself.send_after(Duration::from_millis(wait_ms + 1), || Message::Wake);
    }
    seen
}

fn answered<W: Work>(myself: &ActorRef<Message>, state: &mut State<W>, answer: Answer) {
    state.asking = None;
    match answer {
        Answer::Granted(grant) => {
            state.nothing.reset();
            state.unavailable.reset();
            begin(myself, state, *grant);
        }
        Answer::Nothing => {
            state.unavailable.reset();
            // Another node was faster, or the local state is behind. Restart the turn for the next
            // job.
            state.seen = None;
            let wait = state.nothing.wait();
            pause(myself, state, wait);
        }
        Answer::Unavailable(retry_after) => {
            let wait = state.unavailable.wait().max(retry_after);
            tracing::debug!(
                kind = W::KIND.as_str(),
                wait_ms = wait.as_millis() as u64,
                "no leader"
            );
            pause(myself, state, wait);
        }
    }
    finish_draining(state);
}

fn begin<W: Work>(myself: &ActorRef<Message>, state: &mut State<W>, grant: Grant) {
    let (stop, stopped) = watch::channel(false);
    let (id, epoch) = (grant.job.id, grant.job.epoch);
    // A job granted while the node is leaving is released immediately, like a running one.
    if state.is_stopping || state.is_leaving {
        stop.send_replace(true);
    }
    state.running.insert((id, epoch), stop);
    state.shared.metrics.running(W::KIND, state.running.len());
    let shared = Arc::clone(&state.shared);
    let work = Arc::clone(&state.work);
    let pool = myself.clone();
    spawn_linked(myself, async move {
        let failed = hold::hold(&shared, work, grant, stopped).await;
        // The pool may have stopped.
        let _ = pool.send_message(Message::Ended(id, epoch, failed));
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_permit_is_reserved_for_interactive_jobs() {
        assert!(is_last(2, 1) && is_last(4, 1));
        assert!(!is_last(1, 1), "a single permit is for everything");
        assert!(!is_last(4, 2));
        let awaited: Vec<_> =
            Priority::BY_RANK.into_iter().filter(|class| is_awaited(*class)).collect();
        assert_eq!(awaited, [Priority::Admission, Priority::Interactive]);
    }
}
