//! Records each account's counts for today, for trends. The last counts of a day are retained.
//! Also ends the current period of each ledger.

use crate::runtime::fault::Fault;
use crate::services::Services;
use kedge_artifact::time::DAY_MS;
use kedge_model::account::AccountState;
use kedge_model::command::{Command, entities};
use kedge_model::day::{Change, Day};
use kedge_model::tokens::AccountName;
use kedge_state::{account, version};
use std::sync::Arc;

/// Disabled accounts keep their trend.
pub(super) fn accounts(services: &Arc<Services>) -> Result<Vec<AccountName>, Fault> {
    let mut accounts = services.shared.handle.read(account::list)?;
    services.estate.retain_current_assets(&accounts);

    accounts.retain(|account| account.state != AccountState::Deleting);
    Ok(accounts.into_iter().map(|account| account.name).collect())
}

/// Returns 1 if the account has counts.
pub(super) async fn record(services: &Services, account: &AccountName) -> Result<u64, Fault> {
    let shared = &services.shared;
    let now = shared.now();
    // A row for a wrong date would never expire, and would displace a real row.
    if now > shared.guarded_now()?.plus_ms(DAY_MS) {
        return Ok(0);
    }

    let assets = services.estate.current_assets(account);
    let summary = services.estate.summary(account, assets.clone()).await?;
    // A partial count would stay in the trend as an improvement.
    if summary.generation.is_empty() || summary.pending > 0 {
        return Ok(0);
    }
    if let Err(error) = services.estate.advance_ledger(account, &assets).await {
        tracing::warn!(%account, %error, "failed to record the changes of findings");
    }

    let today = u32::try_from(now.0 / DAY_MS).unwrap_or_default();
    let day = summary.day(today);
    // An account without images has no trend.
    if day == (Day { day: today, ..Day::default() }) {
        return Ok(0);
    }

    let change = entities::Change::Day(Change::Record(vec![(account.clone(), day)]));
    let record = Command::Entity(Box::new(change));
    // The command is not accepted until the upgrade is finalized.
    if shared.handle.read(version::level)? >= record.level() {
        shared.propose(record).await?;
    }
    Ok(1)
}
