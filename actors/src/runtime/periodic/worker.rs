//! The actor that runs a task for one subject, and owns the state of that subject.

use super::{Routine, scheduler};
use crate::runtime::status::{Instance, REQUESTED_PANIC};
use ractor::{Actor, ActorProcessingErr, ActorRef, SpawnErr};
use std::sync::Arc;
use tokio::sync::Notify;

/// Starts a run. The scheduler sends the next message only after the run has ended.
pub(super) struct Start;

pub(super) struct State {
    subject: String,
    routine: Box<dyn Routine>,
    scheduler: ActorRef<scheduler::Message>,
    /// Makes the current or next run panic, for tests.
    panic: Arc<Notify>,
}

struct Worker;

pub(super) async fn spawn(
    scheduler: &ActorRef<scheduler::Message>,
    subject: String,
    routine: Box<dyn Routine>,
) -> Result<(ActorRef<Start>, Instance), SpawnErr> {
    let panic = Arc::new(Notify::new());
    let state = State { subject, routine, scheduler: scheduler.clone(), panic: Arc::clone(&panic) };
    let (actor, _) = Worker::spawn_linked(None, Worker, state, scheduler.get_cell()).await?;

    let request_panic = Box::new(move || panic.notify_one());
    let instance = Instance { cell: actor.get_cell(), request_panic };
    Ok((actor, instance))
}

impl Actor for Worker {
    type Msg = Start;
    type State = State;
    type Arguments = State;

    async fn pre_start(
        &self,
        _: ActorRef<Start>,
        state: State,
    ) -> Result<State, ActorProcessingErr> {
        Ok(state)
    }

    async fn handle(
        &self,
        _myself: ActorRef<Start>,
        Start: Start,
        state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        let result = tokio::select! {
            biased;
            () = state.panic.notified() => panic!("{REQUESTED_PANIC}"),
            result = state.routine.run() => result,
        };

        // The scheduler may have stopped.
        let _ =
            state.scheduler.send_message(scheduler::Message::Ended(state.subject.clone(), result));
        Ok(())
    }
}
