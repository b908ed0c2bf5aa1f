//! Reconciles alerts. Closes alerts whose cause disappeared without a new verdict, and reopens
//! closed alerts that now fail for other reasons.

use crate::runtime::fault::Fault;
use crate::runtime::pinned::Priority;
use crate::runtime::shared::{Shared, blocking};
use crate::services::Services;
use kedge_model::alert::{Alert, Change, LEVEL};
use kedge_model::command::{Command, entities};
use kedge_model::limits::ALERTS_SETTLED_MAX;
use kedge_model::tokens::AccountName;
use kedge_state::alert::{TagStatus, standing, tag_status};
use kedge_state::row::StateError;
use kedge_state::version;
use kedge_storage::kv::View;

/// Returns the number of alerts processed.
pub(super) async fn settle(services: &Services, account: &AccountName) -> Result<u64, Fault> {
    let shared = &services.shared;
    if shared.handle.read(version::level)? < LEVEL {
        return Ok(0);
    }

    let handle = shared.handle.clone();
    let owner = account.clone();
    let read = move || handle.read(|view| changed(view, &owner));
    let (tags, doubtful) = blocking(move || Ok(Priority::Background.run(read))).await??;

    for tags in tags.chunks(ALERTS_SETTLED_MAX) {
        let change =
            Change::Settle { account: account.clone(), tags: tags.to_vec(), images: Vec::new() };
        propose(shared, change).await?;
    }
    Ok(tags.len() as u64 + raise(services, account, doubtful).await?)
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
