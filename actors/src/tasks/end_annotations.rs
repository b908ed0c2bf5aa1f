//! Marks expired annotations as ended.

use crate::limits::EXCEPTIONS_INTERVAL;
use crate::runtime::fault::Fault;
use crate::runtime::periodic::{RunsOn, Task};
use crate::services::Services;
use kedge_model::annotation::Change;
use kedge_model::command::{Command, entities};
use kedge_state::annotation::has_expired;
use kedge_state::clock::guarded;
use std::sync::Arc;

pub(super) const TASK: Task<Services> = Task {
    name: "end_annotations",
    interval: EXCEPTIONS_INTERVAL,
    runs_on: RunsOn::Leader,
    is_eager: false,
    failure: "failed to expire annotations",
    run: |services| Box::pin(end(services)),
};

/// Returns the number of commands proposed.
async fn end(services: Arc<Services>) -> Result<u64, Fault> {
    let shared = &services.shared;
    let mut count = 0;
    while shared.handle.read(|view| has_expired(view, guarded(view, shared.now())?))? {
        let change = entities::Change::Annotation(Change::End);
        shared.propose(Command::Entity(Box::new(change))).await?;
        count += 1;
    }
    Ok(count)
}
