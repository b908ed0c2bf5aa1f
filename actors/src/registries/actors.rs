//! The children of the `registries` supervisor.

use super::upkeep;
use crate::limits::{
    REGISTRY_CHECK_INTERVAL, REMOTE_SUBJECTS_AT_A_TIME, RENEW_INTERVAL, SIGNATURE_TASK_INTERVAL,
};
use crate::runtime::periodic::{RunsOn, Schedule, Task, Work};
use crate::services::Services;
use std::sync::Arc;

pub(crate) fn tasks(services: &Arc<Services>) -> Vec<Task> {
    vec![
        Task {
            name: "check_registries",
            schedule: Schedule::Every(REGISTRY_CHECK_INTERVAL),
            // Each node may have a different network route to a registry.
            runs_on: RunsOn::AllNodes,
            failure: "failed to check registry",
            work: Work::per_subject(
                services,
                REMOTE_SUBJECTS_AT_A_TIME,
                |services| upkeep::checked_registries(&services.registries),
                |services, registry, (): &mut ()| {
                    Box::pin(upkeep::check(&services.registries, registry))
                },
            ),
        },
        Task {
            name: "renew_logins",
            schedule: Schedule::NowAndEvery(RENEW_INTERVAL),
            // Once for the whole cluster.
            runs_on: RunsOn::Leader,
            failure: "failed to renew registry token",
            work: Work::per_subject(
                services,
                REMOTE_SUBJECTS_AT_A_TIME,
                |services| upkeep::renewed_registries(&services.shared),
                |services, registry, (): &mut ()| {
                    Box::pin(upkeep::renew(&services.shared, registry))
                },
            ),
        },
        Task {
            name: "check_signatures",
            schedule: Schedule::Every(SIGNATURE_TASK_INTERVAL),
            runs_on: RunsOn::Leader,
            failure: "failed to check signatures",
            work: Work::per_subject(
                services,
                REMOTE_SUBJECTS_AT_A_TIME,
                |services| services.evaluator.signatures.accounts(),
                |services, account, schedule| {
                    Box::pin(services.evaluator.signatures.run_schedule(account, schedule))
                },
            ),
        },
    ]
}
