//! The work of the `accounts` supervisor: verdicts, alerts, waivers, archives and notifications.
//!
//! Account data lives in the replicated state. The actors own only their progress.

pub(crate) mod actors;
mod delete_accounts;
mod expire_waivers;
mod expiry_reminders;
mod record_days;
mod settle_alerts;
mod watch_agents;

use crate::runtime::fault::Fault;
use kedge_cluster::Handle;
use kedge_model::account::AccountState;
use kedge_model::tokens::AccountName;
use kedge_state::account;

/// Returns the accounts for which background work runs.
pub fn enabled(handle: &Handle) -> Result<Vec<AccountName>, Fault> {
    let accounts = handle.read(account::list)?.into_iter();
    let enabled = accounts.filter(|account| account.state == AccountState::Enabled);
    Ok(enabled.map(|account| account.name).collect())
}
