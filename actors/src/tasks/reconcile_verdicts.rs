//! Re-evaluates the assets whose stored verdicts are outdated.

use crate::limits::RECONCILE_INTERVAL;
use crate::runtime::periodic::{RunsOn, Task};
use crate::services::Services;

pub(super) const TASK: Task<Services> = Task {
    name: "reconcile_verdicts",
    interval: RECONCILE_INTERVAL,
    runs_on: RunsOn::Members,
    is_eager: true,
    failure: "failed to re-evaluate outdated verdicts",
    run: |services| Box::pin(async move { services.reconciler.run(&services).await }),
};
