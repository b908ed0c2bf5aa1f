//! Marks the builds that newer builds have superseded, and unmarks those that are current again.

use crate::limits::BUILDS_INTERVAL;
use crate::runtime::periodic::{RunsOn, Task};
use crate::services::Services;

pub(super) const TASK: Task<Services> = Task {
    name: "supersede_builds",
    interval: BUILDS_INTERVAL,
    runs_on: RunsOn::Leader,
    is_eager: true,
    failure: "failed to update superseded builds",
    run: |services| Box::pin(async move { services.estate.mark_all_builds().await }),
};
