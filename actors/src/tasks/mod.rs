//! Periodic tasks, one per file. [`crate::runtime::periodic`] runs them and explains how to add
//! one.

mod analyze_running;
mod archive_images;
mod check_registries;
mod check_signatures;
mod check_users;
mod check_watches;
mod collect_garbage;
mod count_findings;
mod delete_accounts;
mod expire_waivers;
mod expiry_reminders;
mod free_disk;
mod index_images;
mod make_backups;
mod measure_disk;
mod prune_rows;
mod reanalyze_images;
mod reconcile_verdicts;
mod record_days;
mod renew_logins;
mod request_sync;
mod send_notifications;
mod settle_alerts;
mod supersede_builds;
mod watch_agents;

use crate::runtime::periodic::Task;
use crate::services::Services;
use kedge_cluster::Handle;

/// Returns the periodic tasks that this node runs. A restore drill runs only those that contact no
/// other system and delete nothing.
pub(crate) fn enabled(handle: &Handle) -> impl Iterator<Item = &'static Task<Services>> + use<> {
    let in_drill = [count_findings::TASK.name, index_images::TASK.name];
    let is_drill = handle.is_drill();
    TASKS.iter().filter(move |task| !is_drill || in_drill.contains(&task.name))
}

const TASKS: &[Task<Services>] = &[
    analyze_running::TASK,
    archive_images::TASK,
    check_registries::TASK,
    check_signatures::TASK,
    check_users::TASK,
    check_watches::TASK,
    collect_garbage::TASK,
    count_findings::TASK,
    delete_accounts::TASK,
    expire_waivers::TASK,
    free_disk::TASK,
    index_images::TASK,
    make_backups::TASK,
    measure_disk::TASK,
    prune_rows::TASK,
    reanalyze_images::TASK,
    reconcile_verdicts::TASK,
    record_days::TASK,
    renew_logins::TASK,
    request_sync::TASK,
    settle_alerts::TASK,
    send_notifications::TASK,
    expiry_reminders::TASK,
    supersede_builds::TASK,
    watch_agents::TASK,
];
