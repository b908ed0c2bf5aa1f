//! Re-evaluates images whose exceptions have expired.

use crate::estate::OutdatedImages;
use crate::limits::EXCEPTIONS_INTERVAL;
use crate::runtime::fault::Fault;
use crate::runtime::periodic::{RunsOn, Task};
use crate::services::Services;
use kedge_model::command::{Command, entities};
use kedge_model::exception::Change;
use kedge_state::account;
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
    let (shared, mut count) = (&services.shared, 0);
    for account in shared.handle.read(account::list)? {
        let all = shared.handle.read(|view| kedge_state::exception::list(view, &account.name))?;
        // Use the guarded time, because an exception is marked as ended only once. If a wrong clock
        // ended it early, its images would not be re-evaluated when it really expires.
        let now = shared.guarded_now()?;
        for exception in all.into_iter().filter(|it| !it.is_ended && !it.is_active_at(now)) {
            let OutdatedImages { first: images, rest } =
                services.estate.affected_by(&account.name, &exception.subject).await?;
            // The exception no longer applies. If a step fails before the exception is marked as
            // ended, the next run repeats all steps.
            services.estate.queue_evaluations(&account.name, &rest).await?;
            let change = Change::End { account: account.name.clone(), id: exception.id, images };
            let change = entities::Change::Exception(change);
            shared.propose(Command::Entity(Box::new(change))).await?;
            count += 1;
        }
    }
    Ok(count)
}
