//! Records each account's counts for today, for trends. The last counts of a day are retained.
//! Also ends the current period of each ledger.

use crate::limits::DAY_INTERVAL;
use crate::runtime::fault::Fault;
use crate::runtime::periodic::{RunsOn, Task};
use crate::services::Services;
use kedge_model::account::AccountState;
use kedge_model::command::{Command, entities};
use kedge_model::day::{Change, Day};
use kedge_model::limits::DAYS_AT_A_TIME_MAX;
use kedge_state::{account, version};
use std::sync::Arc;

const DAY_MS: i64 = 86_400_000;

pub(super) const TASK: Task<Services> = Task {
    name: "record_days",
    interval: DAY_INTERVAL,
    runs_on: RunsOn::Leader,
    is_eager: false,
    failure: "failed to record daily counts",
    run: |services| Box::pin(record(services)),
};

/// Returns the number of accounts recorded.
async fn record(services: Arc<Services>) -> Result<u64, Fault> {
    let shared = &services.shared;
    let accounts = shared.handle.read(account::list)?;
    let now = shared.now();
    // A row for a wrong date would never expire, and would displace a real row.
    if now > shared.guarded_now()?.plus_ms(DAY_MS) {
        return Ok(0);
    }
    let today = u32::try_from(now.0 / DAY_MS).unwrap_or_default();
    let mut current = services.estate.current_assets(&accounts);
    let mut days = Vec::new();
    for account in accounts.into_iter().filter(|it| it.state != AccountState::Deleting) {
        let assets = current.remove(&account.name).unwrap_or_default();
        let summary = services.estate.summary(&account.name, assets.clone()).await?;
        // A partial count would stay in the trend as an improvement.
        if summary.generation.is_empty() || summary.pending > 0 {
            continue;
        }
        if let Err(error) = services.estate.advance_ledger(&account.name, &assets).await {
            tracing::warn!(account = %account.name, %error, "failed to record the changes of findings");
        }

        let day = summary.day(today);
        // An account without images has no trend.
        if day != (Day { day: today, ..Day::default() }) {
            days.push((account.name, day));
        }
    }
    let count = days.len() as u64;
    for days in days.chunks(DAYS_AT_A_TIME_MAX) {
        let change = entities::Change::Day(Change::Record(days.to_vec()));
        let record = Command::Entity(Box::new(change));
        // The command is not accepted until the upgrade is finalized.
        if shared.handle.read(version::level)? >= record.level() {
            shared.propose(record).await?;
        }
    }
    Ok(count)
}
