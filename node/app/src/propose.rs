//! Proposes commands and confirms reads. Both retry for a short time while a leader is elected.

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

/// Returns true if a retry is safe and may succeed soon.
fn is_transient(error: &ProposeError) -> bool {
    let ProposeError::Unavailable { reason, .. } = error else { return false };
    match reason {
        // A retry has the same request ID, so the command is applied at most once.
        Unavailable::LeaderChanged
        | Unavailable::NoLeader
        | Unavailable::NotLeader { .. }
        | Unavailable::NoQuorum
        | Unavailable::Behind => true,
        // The request has already waited for a long time, or a retry would add to the load.
        Unavailable::Timeout
        | Unavailable::Overloaded
        | Unavailable::PeerDiskFull { .. }
        | Unavailable::OtherCluster { .. }
        | Unavailable::DiskFull { .. } => false,
    }
}

/// Boxed by a function that is not `async`, so that its code is not compiled again for each caller.
type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = Result<T, AppError>> + Send + 'a>>;

impl Context {
    /// Waits until this node has applied every write that any node acknowledged before the call.
    ///
    /// # Errors
    /// 503 `no_quorum` if no quorum responds within [`QUORUM_WAIT`].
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

    /// Proposes a command on behalf of the current request, and records it in the audit log.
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

    /// Adds the last known leader to an outage, so that the client can retry there.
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
    fn only_transient_errors_are_retried() {
        let tried = |reason: Unavailable| is_transient(&reason.into());
        assert!(tried(Unavailable::NoLeader) && tried(Unavailable::NoQuorum));
        assert!(tried(Unavailable::LeaderChanged));
        assert!(!tried(Unavailable::Timeout) && !tried(Unavailable::Overloaded));
        assert!(!tried(Unavailable::DiskFull { reserve_bytes: 1 }));
        assert!(!is_transient(&ProposeError::Stopped("x".into())));
    }
}
