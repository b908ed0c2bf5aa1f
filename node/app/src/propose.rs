//! Commands and confirmations: how long a request waits for a cluster that is choosing a leader,
//! and what it is told when that takes too long.

use crate::Context;
use crate::access::audit;
use crate::error::{AppError, Outage};
use crate::limits::{QUORUM_BACKOFF_MAX, QUORUM_BACKOFF_MIN, QUORUM_WAIT};
use crate::repeat;
use kedge_cluster::{ProposeError, Unavailable};
use kedge_model::command::entities::EntityChange;
use kedge_model::command::{Command, Response};
use kedge_model::tokens::Caller;
use std::pin::Pin;
use tokio::time::{Instant, timeout_at};

/// Whether the same may succeed a moment later, and trying again can do no harm.
fn is_transient(error: &ProposeError) -> bool {
    let ProposeError::Unavailable { reason, .. } = error else { return false };
    match reason {
        // The request id stays the same, so a command that took effect after all does so once.
        Unavailable::LeaderChanged
        | Unavailable::NoLeader
        | Unavailable::NotLeader { .. }
        | Unavailable::NoQuorum
        | Unavailable::Behind => true,
        // It has waited long already, or waiting would only make it worse.
        Unavailable::Timeout
        | Unavailable::Overloaded
        | Unavailable::PeerDiskFull { .. }
        | Unavailable::OtherCluster { .. }
        | Unavailable::DiskFull { .. } => false,
    }
}

/// A future of an answer. Boxed by a function that is not `async` itself: the code behind it is
/// compiled with this crate, not once more with whatever awaits it.
type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = Result<T, AppError>> + Send + 'a>>;

impl Context {
    /// Returns once this node has everything that was acknowledged before the call, anywhere in the
    /// cluster.
    ///
    /// # Errors
    /// 503 `no_quorum` when nobody can tell within [`QUORUM_WAIT`].
    pub fn confirm(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.confirm_in_time())
    }

    async fn confirm_in_time(&self) -> Result<(), AppError> {
        let until = Instant::now() + QUORUM_WAIT;
        let mut backoff = QUORUM_BACKOFF_MIN;
        loop {
            match timeout_at(until, self.handle().confirm_read()).await {
                Ok(Ok(())) => return Ok(()),
                Ok(Err(error)) if !is_transient(&error) => {
                    return Err(self.with_leader(error.into()));
                }
                Ok(Err(_)) | Err(_) if Instant::now() + backoff >= until => {
                    return Err(self.with_leader(AppError::Outage(Box::new(Outage::no_quorum()))));
                }
                Ok(Err(_)) | Err(_) => tokio::time::sleep(backoff).await,
            }
            backoff = (backoff * 2).min(QUORUM_BACKOFF_MAX);
        }
    }

    /// Proposes a command for a request. An election that passes soon goes unnoticed.
    pub(crate) fn propose(&self, caller: Caller, command: Command) -> BoxFuture<'_, Response> {
        Box::pin(self.propose_in_time(caller, command))
    }

    /// Proposes an entity's change, and returns that entity's answer.
    pub(crate) async fn change<C: EntityChange>(
        &self,
        caller: Caller,
        change: C,
    ) -> Result<C::Answer, AppError> {
        let response = self.propose(caller, change.into()).await?;
        C::answer(response).ok_or_else(|| AppError::unexpected("an answer from the same entity"))
    }

    async fn propose_in_time(
        &self,
        caller: Caller,
        command: Command,
    ) -> Result<Response, AppError> {
        let request = repeat::next_id().unwrap_or_else(|| self.handle().fresh_request());
        let mut entry = self.handle().entry(request, caller, audit::audited(self, command)?)?;
        let until = Instant::now() + QUORUM_WAIT;
        let mut backoff = QUORUM_BACKOFF_MIN;
        loop {
            match self.handle().submit(&mut entry).await {
                Ok(response) => return Ok(response),
                Err(error) if is_transient(&error) && Instant::now() + backoff < until => {
                    tokio::time::sleep(backoff).await;
                    backoff = (backoff * 2).min(QUORUM_BACKOFF_MAX);
                }
                Err(error) => return Err(self.with_leader(error.into())),
            }
        }
    }

    /// Adds who leads, as far as this node knows: a client may try there.
    pub(crate) fn with_leader(&self, mut error: AppError) -> AppError {
        if let AppError::Outage(outage) = &mut error {
            let status = self.handle().cluster_status();
            outage.leader = status.leader.map(|leader| leader.to_string());
            let leader = status.nodes.into_iter().find(|node| Some(node.id) == status.leader);
            outage.leader_url = leader.map(|node| node.api_url).filter(|url| !url.is_empty());
        }
        error
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_passes_is_tried_again() {
        let tried = |reason: Unavailable| is_transient(&reason.into());
        assert!(tried(Unavailable::NoLeader) && tried(Unavailable::NoQuorum));
        assert!(tried(Unavailable::LeaderChanged));
        assert!(!tried(Unavailable::Timeout) && !tried(Unavailable::Overloaded));
        assert!(!tried(Unavailable::DiskFull { reserve_bytes: 1 }));
        assert!(!is_transient(&ProposeError::Stopped("x".into())));
    }
}
