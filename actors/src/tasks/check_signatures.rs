//! Looks up the signatures of images again; see [`crate::signatures`].

use crate::limits::SIGNATURE_TASK_INTERVAL;
use crate::runtime::periodic::{RunsOn, Task};
use crate::services::Services;

pub(super) const TASK: Task<Services> = Task {
    name: "check_signatures",
    interval: SIGNATURE_TASK_INTERVAL,
    runs_on: RunsOn::Leader,
    is_eager: false,
    failure: "failed to check signatures",
    run: |services| Box::pin(async move { services.evaluator.signatures.run_schedule().await }),
};
