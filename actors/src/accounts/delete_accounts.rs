//! Removes the data of accounts pending deletion, so that their names are free before the next
//! regular pruning.

use crate::limits::PRUNE_ROUNDS_MAX;
use crate::runtime::fault::Fault;
use crate::services::Services;
use kedge_model::account::AccountState;
use kedge_model::command::{Command, Response};
use kedge_state::account;

/// Returns the number of rows removed.
pub(super) async fn delete(services: &Services) -> Result<u64, Fault> {
    let shared = &services.shared;
    let mut total = 0;
    for _ in 0..PRUNE_ROUNDS_MAX {
        let accounts = shared.handle.read(account::list)?;
        if accounts.iter().all(|account| account.state != AccountState::Deleting) {
            break;
        }
        let Response::Count(count) = shared.propose(Command::Prune).await? else { break };
        if count == 0 {
            // Until an upgrade is finalized, the account names remain in use.
            break;
        }
        total += count;
    }
    Ok(total)
}
