//! Marks expired exceptions as ended.

use crate::limits::EXCEPTIONS_INTERVAL;
use crate::runtime::fault::Fault;
use crate::runtime::periodic::{RunsOn, Task};
use crate::services::Services;
use kedge_model::exception::Change;
use kedge_state::{account, exception};
use std::sync::Arc;

pub(super) const TASK: Task<Services> = Task {
    name: "end_exceptions",
    interval: EXCEPTIONS_INTERVAL,
    runs_on: RunsOn::Leader,
    is_eager: false,
    failure: "failed to expire exceptions",
    run: |services| Box::pin(end(services)),
};

/// Returns the number of expired exceptions.
async fn end(services: Arc<Services>) -> Result<u64, Fault> {
    let shared = &services.shared;
    // Use the guarded time, because an exception is marked as ended only once.
    let now = shared.guarded_now()?;

    let mut count = 0;
    for account in shared.handle.read(account::list)? {
        let all = shared.handle.read(|view| exception::list(view, &account.name))?;
        for exception in all.into_iter().filter(|it| !it.is_ended && !it.is_active_at(now)) {
            let account = account.name.clone();
            let change = Change::End { account, id: exception.id, images: Vec::new() };
            shared.propose(change.into()).await?;
            count += 1;
        }
    }
    Ok(count)
}
