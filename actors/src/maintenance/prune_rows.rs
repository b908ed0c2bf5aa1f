//! Removes old rows. Rows are replicated, so only the leader does this.

use crate::limits::PRUNE_ROUNDS_MAX;
use crate::runtime::fault::Fault;
use crate::services::Services;
use kedge_model::command::{Command, Response};

/// Each log entry removes a bounded number of rows. Repeats enough times to clear a busy day, and
/// leaves any remainder to the next run.
pub(super) async fn prune(services: &Services) -> Result<u64, Fault> {
    let mut total = 0;
    let mut pruned = Ok(());
    for _ in 0..PRUNE_ROUNDS_MAX {
        match services.shared.propose(Command::Prune).await {
            Ok(Response::Count(0)) => break,
            Ok(Response::Count(count)) => total += count,
            Ok(_) => break,
            Err(error) => {
                pruned = Err(error);
                break;
            }
        }
    }
    if total > 0 {
        tracing::info!(count = total, "pruned old rows");
    }
    pruned?;
    Ok(total)
}
