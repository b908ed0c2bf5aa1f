//! Keeps the verdict history of sources and uploaded SBOMs up to date.

use crate::estate::finding_list::current_sources;
use crate::limits::{NEW_SOURCE_MS, SOURCE_VERDICTS_INTERVAL};
use crate::runtime::fault::Fault;
use crate::runtime::periodic::{RunsOn, Task};
use crate::runtime::shared::blocking;
use crate::services::Services;
use kedge_model::account::AccountState;
use kedge_model::source::VERDICT_LEVEL;
use kedge_model::tokens::AccountName;
use kedge_state::{account, source, version};
use std::sync::Arc;

pub(super) const TASK: Task<Services> = Task {
    name: "evaluate_sources",
    interval: SOURCE_VERDICTS_INTERVAL,
    runs_on: RunsOn::Leader,
    is_eager: true,
    failure: "failed to record the verdicts of sources",
    run: |services| Box::pin(evaluate(services)),
};

/// Returns the number of recorded verdicts.
async fn evaluate(services: Arc<Services>) -> Result<u64, Fault> {
    let handle = &services.shared.handle;
    if handle.read(version::level)? < VERDICT_LEVEL {
        return Ok(0);
    }
    let mut total = Ok(0);
    for account in handle.read(account::list)? {
        if account.state == AccountState::Enabled {
            // A failure in one account must not stop the others.
            let count = evaluate_account(&services, &account.name).await;
            total = total.and_then(|total| Ok(total + count?));
        }
    }
    total
}

async fn evaluate_account(services: &Services, account: &AccountName) -> Result<u64, Fault> {
    let (handle, name) = (services.shared.handle.clone(), account.clone());
    let mut sources = blocking(move || Ok(handle.read(|view| source::list(view, &name)))).await??;
    let current = current_sources(&sources);
    // A commit that is superseded at once still gets its first verdict.
    let since = services.shared.now().plus_ms(-NEW_SOURCE_MS);
    sources.retain(|source| current.contains(&source.id) || source.last_updated > since);
    services.evaluator.record_source_verdicts(account, &sources).await
}
