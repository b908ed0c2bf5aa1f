//! Records the expiry of decisions, exceptions and annotations, and reminds of expiring decisions. A
//! waiver stops hiding findings on time, even before this task runs.

use crate::runtime::fault::Fault;
use crate::runtime::shared::{Shared, blocking};
use crate::services::Services;
use kedge_artifact::time::Timestamp;
use kedge_model::account::AccountState;
use kedge_model::command::Command;
use kedge_model::tokens::AccountName;
use kedge_model::{annotation, decision, exception};
use kedge_state::account;
use kedge_state::annotation::has_expired;
use kedge_state::clock::guarded;
use kedge_state::row::StateError;
use kedge_storage::kv::View;

/// Returns the number of commands proposed.
pub(super) async fn expire(services: &Services) -> Result<u64, Fault> {
    let shared = &services.shared;

    // A failure in one account must not stop the others.
    let mut results = vec![expire_annotations(shared).await];
    for account in shared.handle.read(account::list)? {
        if account.state != AccountState::Deleting {
            results.push(expire_in_account(shared, account.name).await);
        }
    }
    results.into_iter().sum()
}

async fn expire_annotations(shared: &Shared) -> Result<u64, Fault> {
    let mut count = 0;
    while shared.handle.read(|view| has_expired(view, guarded(view, shared.now())?))? {
        shared.propose(annotation::Change::End.into()).await?;
        count += 1;
    }
    Ok(count)
}

async fn expire_in_account(shared: &Shared, account: AccountName) -> Result<u64, Fault> {
    // Use the guarded time, because an expiry is recorded only once.
    let now = shared.guarded_now()?;
    let handle = shared.handle.clone();
    let commands = blocking(move || Ok(handle.read(|view| due(view, &account, now)))).await??;

    let count = commands.len() as u64;
    for command in commands {
        shared.propose(command).await?;
    }
    Ok(count)
}

fn due(view: &dyn View, account: &AccountName, now: Timestamp) -> Result<Vec<Command>, StateError> {
    let mut commands = Vec::new();
    for row in kedge_state::exception::list(view, account)? {
        if !row.is_ended && !row.is_active_at(now) {
            let end =
                exception::Change::End { account: row.account, id: row.id, images: Vec::new() };
            commands.push(end.into());
        }
    }

    for row in kedge_state::decision::list(view, account)? {
        let account = account.clone();
        if kedge_state::decision::is_expiry_due(&row, now) {
            commands.push(decision::Change::CheckExpiry { account, id: row.id }.into());
        } else if !row.is_settled {
            // Only settled decisions are deleted after their retention.
            let settle = decision::Change::Settle { account, id: row.id, revision: row.revision };
            commands.push(settle.into());
        }
    }
    Ok(commands)
}
