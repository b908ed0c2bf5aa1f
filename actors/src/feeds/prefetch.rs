//! Fetches a newly activated generation from a peer immediately, so that the first evaluation need
//! not wait for it.

use crate::checks::matcher::Matcher;
use crate::limits::{SPREAD_RETRY_MAX, SPREAD_RETRY_MIN};
use crate::runtime::duty::Duty;
use crate::runtime::fault::Fault;
use crate::runtime::shared::Shared;
use crate::runtime::status::{ActorKind, REQUESTED_PANIC};
use crate::runtime::supervisor::Supervised;
use crate::runtime::task::{AbortOnDrop, Backoff, spawn_linked};
use kedge_model::event::Event;
use kedge_model::job::JobKind;
use ractor::{Actor, ActorProcessingErr, ActorRef};
use std::sync::Arc;
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::watch;

pub(super) enum Message {
    /// A generation was, or may have been, activated.
    Fetch,
    Fetched(Result<bool, Fault>),
    Panic,
}

#[derive(Clone)]
pub(super) struct Arguments {
    pub(super) shared: Arc<Shared>,
    pub(super) matcher: Arc<Matcher>,
    pub(super) duty: watch::Receiver<Duty>,
}

pub(super) struct State {
    shared: Arc<Shared>,
    matcher: Arc<Matcher>,
    duty: watch::Receiver<Duty>,
    fetching: Option<AbortOnDrop<()>>,
    is_again: bool,
    backoff: Backoff,
    _listener: AbortOnDrop<()>,
}

pub(super) struct Prefetcher;

impl Supervised for Prefetcher {
    const KIND: ActorKind = ActorKind::Monitor;
    const PANIC: Message = Message::Panic;
}

impl Actor for Prefetcher {
    type Msg = Message;
    type State = State;
    type Arguments = Arguments;

    async fn pre_start(
        &self,
        myself: ActorRef<Message>,
        arguments: Arguments,
    ) -> Result<State, ActorProcessingErr> {
        let Arguments { shared, matcher, duty } = arguments;
        let listener = spawn_linked(&myself, on_events(Arc::clone(&shared), myself.clone()));
        // A generation may have been activated while this node was down.
        myself.send_message(Message::Fetch)?;
        let backoff = Backoff::new(SPREAD_RETRY_MIN, SPREAD_RETRY_MAX);
        let _listener = AbortOnDrop(listener);
        Ok(State { shared, matcher, duty, fetching: None, is_again: false, backoff, _listener })
    }

    async fn handle(
        &self,
        myself: ActorRef<Message>,
        message: Message,
        state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        match message {
            Message::Fetch if state.fetching.is_some() => state.is_again = true,
            Message::Fetch => fetch(&myself, state),
            Message::Fetched(outcome) => {
                state.fetching = None;
                fetched(&myself, state, outcome);
            }
            Message::Panic => panic!("{REQUESTED_PANIC}"),
        }
        Ok(())
    }
}

fn fetch(myself: &ActorRef<Message>, state: &mut State) {
    // A node that runs no evaluations needs no vulnerability data.
    let evaluates = {
        let duty = state.duty.borrow();
        duty.is_member() && duty.serving(JobKind::Evaluate).any(|node| node == state.shared.node)
    };
    if !evaluates {
        return;
    }
    let (matcher, prefetcher) = (Arc::clone(&state.matcher), myself.clone());
    state.fetching = Some(AbortOnDrop(spawn_linked(myself, async move {
        let outcome = matcher.prefetch().await;
        // The actor may have stopped.
        let _ = prefetcher.send_message(Message::Fetched(outcome));
    })));
}

fn fetched(myself: &ActorRef<Message>, state: &mut State, outcome: Result<bool, Fault>) {
    let metrics = &state.shared.metrics;
    match outcome {
        Ok(is_there) => {
            state.backoff.reset();
            if is_there {
                metrics.generation_fetched("ok");
            }
        }
        Err(error) => {
            metrics.generation_fetched("failed");
            let wait = state.backoff.wait();
            tracing::warn!(%error, wait_ms = wait.as_millis() as u64, "failed to fetch vulnerability data from peers");
            myself.send_after(wait, || Message::Fetch);
        }
    }
    if std::mem::take(&mut state.is_again) {
        fetch(myself, state);
    }
}

async fn on_events(shared: Arc<Shared>, prefetcher: ActorRef<Message>) {
    let mut events = shared.handle.events();
    loop {
        let changed = match events.recv().await {
            // A node that becomes active again may have missed a generation.
            Ok(Event::GenerationActivated | Event::ClusterChanged) => true,
            Err(RecvError::Lagged(_)) => true,
            Ok(
                Event::JobReady(_)
                | Event::ImageChanged { .. }
                | Event::Recorded
                | Event::LiveUpdate(_),
            ) => false,
            Err(RecvError::Closed) => return,
        };
        if changed && prefetcher.send_message(Message::Fetch).is_err() {
            return;
        }
    }
}
