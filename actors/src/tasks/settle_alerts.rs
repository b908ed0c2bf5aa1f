//! Reconciles alerts. Closes alerts whose cause disappeared without a new verdict, and reopens
//! closed alerts that now fail for other reasons.

use crate::limits::ALERTS_INTERVAL;
use crate::runtime::fault::Fault;
use crate::runtime::periodic::{RunsOn, Task};
use crate::runtime::shared::{Shared, blocking};
use crate::services::Services;
use kedge_model::alert::{Alert, Change, LEVEL};
use kedge_model::command::{Command, entities};
use kedge_model::limits::ALERTS_SETTLED_MAX;
use kedge_model::tokens::AccountName;
use kedge_state::alert::{TagStatus, standing, tag_status};
use kedge_state::row::StateError;
use kedge_state::{account, version};
use kedge_storage::kv::View;
use std::sync::Arc;

pub(super) const TASK: Task<Services> = Task {
    name: "settle_alerts",
    interval: ALERTS_INTERVAL,
    runs_on: RunsOn::Leader,
    is_eager: false,
    failure: "failed to reconcile alerts",
    run: |services| Box::pin(settle(services)),
};

/// Returns the number of alerts processed.
async fn settle(services: Arc<Services>) -> Result<u64, Fault> {
    let shared = &services.shared;
    if shared.handle.read(version::level)? < LEVEL {
        return Ok(0);
    }
    let mut count = 0;
    for account in shared.handle.read(account::list)? {
        let account = account.name;
        let (state, owner) = (Arc::clone(shared), account.clone());
        let read = move || Ok(state.handle.read(|view| changed(view, &owner)));
        let (tags, doubtful) = blocking(read).await??;
        count += tags.len() as u64;
        for tags in tags.chunks(ALERTS_SETTLED_MAX) {
            let (account, tags, images) = (account.clone(), tags.to_vec(), Vec::new());
            propose(shared, Change::Settle { account, tags, images }).await?;
        }
        count += raise(&services, &account, doubtful).await?;
    }
    Ok(count)
}

async fn propose(shared: &Shared, change: Change) -> Result<(), Fault> {
    let change = entities::Change::Alert(change);
    shared.propose(Command::Entity(Box::new(change))).await?;
    Ok(())
}

type Changed = (Vec<(String, String)>, Vec<Alert>);

/// Returns the tags whose alerts are out of date, and the alerts that were closed before the latest
/// verdict.
fn changed(view: &dyn View, account: &AccountName) -> Result<Changed, StateError> {
    let (mut tags, mut doubtful) = Changed::default();
    for alert in standing(view, account)? {
        match tag_status(view, account, &alert.tag, &alert.policy)? {
            TagStatus::Unknown => {}
            TagStatus::Fails(verdict)
                if (verdict.digest, verdict.details) == (alert.digest, alert.details) =>
            {
                let closed = alert.closed.as_ref().map(|closed| closed.details);
                if closed.is_some_and(|known| known != alert.details) {
                    doubtful.push(alert);
                }
            }
            TagStatus::Fails(_) | TagStatus::Passes | TagStatus::Gone(_) => {
                tags.push((alert.tag, alert.policy));
            }
        }
    }
    Ok((tags, doubtful))
}

/// Opens new alerts for tags that fail for reasons other than those of the closed alert.
async fn raise(
    services: &Services,
    account: &AccountName,
    doubtful: Vec<Alert>,
) -> Result<u64, Fault> {
    let mut ids = Vec::new();
    for alert in doubtful {
        let Some(closed) = &alert.closed else { continue };
        let reasons = |details| services.evaluator.reasons(details);
        let has_new_reasons =
            match futures::try_join!(reasons(alert.details), reasons(closed.details)) {
                Ok((now, before)) => now.adds_to(&before),
                // A new failure must not go unnoticed.
                Err(error) if error.is_lost_document() => true,
                Err(error) => return Err(error),
            };
        if has_new_reasons {
            ids.push(alert.id());
        }
    }
    for ids in ids.chunks(ALERTS_SETTLED_MAX) {
        let (account, ids) = (account.clone(), ids.to_vec());
        propose(&services.shared, Change::Raise { account, ids }).await?;
    }
    Ok(ids.len() as u64)
}
