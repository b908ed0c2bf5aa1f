//! The children of the `watches` supervisor.

use super::ANALYZE_RUNNING;
use super::poller::Poller;
use crate::limits::{REMOTE_SUBJECTS_AT_A_TIME, RUNNING_LOOK_INTERVAL, WATCH_ROUND};
use crate::runtime::periodic::{RunsOn, Schedule, Task, Work};
use crate::services::Services;
use std::sync::Arc;

pub(crate) fn tasks(services: &Arc<Services>) -> Vec<Task> {
    vec![
        Task {
            name: "check_watches",
            schedule: Schedule::NowAndEvery(WATCH_ROUND),
            runs_on: RunsOn::Leader,
            failure: "failed to check watches",
            work: Work::per_subject(
                &services.watches,
                REMOTE_SUBJECTS_AT_A_TIME,
                |watches| watches.hosts(),
                |watches, host, state| Box::pin(Poller::new(watches, state).round(host)),
            ),
        },
        Task {
            name: ANALYZE_RUNNING,
            schedule: Schedule::NowAndEvery(RUNNING_LOOK_INTERVAL),
            runs_on: RunsOn::Leader,
            failure: "failed to analyze running images",
            work: Work::per_subject(
                &services.watches,
                REMOTE_SUBJECTS_AT_A_TIME,
                |watches| watches.enabled_accounts(),
                |watches, account, memory| Box::pin(watches.analyze_running(account, memory)),
            ),
        },
    ]
}
