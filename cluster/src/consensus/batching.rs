//! Submits commands to the engine in batches.
//!
//! A round trip through the engine, the log and the followers costs far more than adding a command
//! to that round trip. Only a few batches are in flight, and commands that arrive meanwhile form
//! the next batch. A single command does not wait, and the cost per command falls under load.

use futures::stream::{FuturesUnordered, StreamExt};
use kedge_model::command::Outcome;
use openraft::Raft;
use openraft::errors::ClientWriteError;
use openraft::raft::{WriteOption, WriteResult};
use tokio::sync::{OwnedSemaphorePermit, mpsc, oneshot};

use super::machine::Machine;
use super::{CommandBytes, EngineError, Reply, TypeConfig, leader_of};
use crate::limits::{BATCH_COMMANDS_MAX, BATCHES_IN_FLIGHT_MAX};

/// Index and outcome of a command.
type CommandResult = Result<(u64, Outcome), EngineError>;

/// The capacity that a command holds until it is applied, even if its caller cancels.
pub(crate) type ProposalPermits = [OwnedSemaphorePermit; 2];

struct Proposal {
    command: CommandBytes,
    done: oneshot::Sender<CommandResult>,
    room: ProposalPermits,
}

/// The submission queue. Its task ends when this is dropped.
pub(super) struct Batching {
    // Bounded by the permits that each proposal holds.
    queue: mpsc::UnboundedSender<Proposal>,
}

impl Batching {
    pub(super) fn new(raft: Raft<TypeConfig, Machine>) -> Self {
        let (queue, waiting) = mpsc::unbounded_channel();
        kedge_task::spawn(run(raft, waiting));
        Self { queue }
    }

    /// Writes a command and waits until it is applied. Canceling does not withdraw the command.
    pub(super) async fn write(&self, command: Vec<u8>, room: ProposalPermits) -> CommandResult {
        let stopped = || EngineError::Stopped("the node is stopping".to_owned());
        let (done, answer) = oneshot::channel();
        let proposal = Proposal { command: command.into(), done, room };
        self.queue.send(proposal).map_err(|_| stopped())?;
        answer.await.unwrap_or_else(|_| Err(stopped()))
    }
}

async fn run(raft: Raft<TypeConfig, Machine>, mut waiting: mpsc::UnboundedReceiver<Proposal>) {
    let mut under_way = FuturesUnordered::new();
    let mut batch = Vec::new();
    loop {
        let has_room = under_way.len() < BATCHES_IN_FLIGHT_MAX;
        tokio::select! {
            biased;
            Some(()) = under_way.next() => {}
            count = waiting.recv_many(&mut batch, BATCH_COMMANDS_MAX), if has_room => {
                if count == 0 {
                    break;
                }
                under_way.push(write(raft.clone(), std::mem::take(&mut batch)));
            }
        }
    }
    while under_way.next().await.is_some() {}
}

async fn write(raft: Raft<TypeConfig, Machine>, batch: Vec<Proposal>) {
    let mut callers = Vec::with_capacity(batch.len());
    let commands = batch.into_iter().map(|Proposal { command, done, room }| {
        callers.push((done, room));
        command
    });
    let written =
        raft.client_write_many(commands.collect::<Vec<_>>(), WriteOption::default()).await;
    let mut failed = EngineError::Stopped("the node is stopping".to_owned());
    let mut answers = match written {
        // The stream ends at its first fatal error, and would panic if it were polled again.
        Ok(answers) => Some(answers.fuse()),
        Err(fatal) => {
            failed = fatal.into();
            None
        }
    };
    for (done, room) in callers {
        let next = match &mut answers {
            Some(answers) => answers.next().await,
            None => None,
        };
        let answer = match next {
            Some(Ok(result)) => to_written(result),
            Some(Err(fatal)) => Err(fatal.into()),
            None => Err(failed.clone()),
        };
        drop(room);
        // The caller may have canceled.
        let _ = done.send(answer);
    }
}

fn to_written(result: WriteResult<TypeConfig>) -> CommandResult {
    match result {
        Ok(answer) => match answer.response {
            Reply::Outcome(outcome) => Ok((answer.log_id.index, outcome)),
            Reply::Nothing => {
                Err(EngineError::Stopped("command was applied without an outcome".to_owned()))
            }
        },
        Err(ClientWriteError::ForwardToLeader(forward)) => {
            Err(EngineError::NotLeader { leader: leader_of(&forward) })
        }
        Err(ClientWriteError::LogEntryDiscarded(forward)) => {
            Err(EngineError::Unknown { leader: leader_of(&forward) })
        }
        Err(
            error @ (ClientWriteError::ChangeMembershipError(_)
            | ClientWriteError::PreconditionFailed(_)),
        ) => Err(EngineError::Stopped(format!("unexpected response to a command: {error}"))),
    }
}
