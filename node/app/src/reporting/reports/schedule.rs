//! Runs saved reports in the background, on request or on a schedule, and stores their results.

use super::{not_found, open_report};
use crate::Context;
use crate::error::AppError;
use crate::findings::list::Reader;
use crate::limits::{REPORT_RUN_TIMEOUT, REPORT_SCHEDULE_POLL_INTERVAL};
use crate::reporting::weekly;
use crate::tasks;
use kedge_actors::reports;
use kedge_actors::runtime::periodic::{RunsOn, Schedule, Task};
use kedge_actors::runtime::task::catch_panic;
use kedge_actors::tree::Group;
use kedge_model::report::{Answer, Change, Outcome, Run};
use kedge_model::tokens::{AccountName, Caller};
use kedge_state::clock::is_future;
use kedge_state::report as state;
use std::collections::HashSet;
use tokio::sync::Mutex;

/// The IDs of the runs that this process is executing. The lock is held while a run begins, so that
/// a new run is not mistaken for an interrupted run.
pub(crate) type ActiveRuns = Mutex<HashSet<String>>;

/// Starts the task that runs scheduled reports.
pub(crate) fn start(cx: &Context) {
    let task = Task {
        name: "run_reports",
        schedule: Schedule::NowAndEvery(REPORT_SCHEDULE_POLL_INTERVAL),
        runs_on: RunsOn::AllNodes,
        failure: "failed to check scheduled reports, retrying",
        work: tasks::per_account(cx, |cx, account, (): &mut ()| {
            Box::pin(check_account(cx, account))
        }),
    };
    cx.system().tree().add(Group::Accounts, task);
}

/// Fails interrupted runs and, on the leader, starts the reports that are due.
async fn check_account(cx: &Context, account: &AccountName) -> Result<(), AppError> {
    let duty = cx.system().duty();
    let is_leader = duty.is_leader && duty.is_settled;

    let reports = cx.handle().read(|view| state::list(view, account))?;
    if reports.is_empty() {
        return Ok(());
    }
    fail_interrupted_runs(cx, account, is_leader).await?;
    if !is_leader {
        return Ok(());
    }

    let now = cx.now();
    let guarded = cx.system().guarded_now()?;
    let mut result = Ok(());
    for report in reports {
        // A clock that was ahead can leave the schedule in the future. A new run resets it.
        let is_stranded = is_future(report.begun_at, now);
        if reports::next_run(&report).is_some_and(|at| at <= guarded || is_stranded) {
            let begin =
                Change::Begin { account: report.account, name: report.name, is_scheduled: true };
            result =
                result.and(begin_run(cx, Caller::Node(cx.system().node()), begin).await.map(drop));
        }
    }
    result
}

/// Fails the runs that cannot finish.
///
/// A run that belongs to this node but is not active was interrupted by a restart. The leader also
/// fails overdue runs, because their node may be gone.
async fn fail_interrupted_runs(
    cx: &Context,
    account: &AccountName,
    is_leader: bool,
) -> Result<(), AppError> {
    let (active, node) = (cx.reporting.active_runs.lock().await, cx.system().node());
    let runs = cx.handle().read(|view| state::runs(view, account))?;
    let (now, guarded) = (cx.now(), cx.system().guarded_now()?);
    let cutoff = guarded.plus_ms(-i64::try_from(REPORT_RUN_TIMEOUT.as_millis()).unwrap_or(0));
    let is_interrupted = |run: &Run| {
        let is_lost = run.node == node && !active.contains(&run.id);
        let is_overdue = run.begun_at < cutoff || is_future(run.begun_at, now);
        run.outcome == Outcome::Running && (is_lost || (is_leader && is_overdue))
    };
    for run in runs.iter().filter(|run| is_interrupted(run)) {
        let reason = "the node running the report stopped; run it again, or wait for the next \
             scheduled run";
        end_run(cx, run, Outcome::Failed(reason.to_owned())).await?;
    }
    Ok(())
}

async fn end_run(cx: &Context, run: &Run, outcome: Outcome) -> Result<(), AppError> {
    let (account, id) = (run.account.clone(), run.id.clone());
    let end = Change::End { account, id, outcome };
    cx.change(Caller::Node(cx.system().node()), end).await?;
    Ok(())
}

/// Records the start of a run and generates its report in the background.
pub(crate) async fn begin_run(
    cx: &Context,
    caller: Caller,
    begin: Change,
) -> Result<Run, AppError> {
    let mut active = cx.reporting.active_runs.lock().await;
    let Answer::Run(run) = cx.change(caller, begin).await? else {
        return Err(AppError::unexpected("a run"));
    };
    if run.outcome == Outcome::Running {
        active.insert(run.id.clone());
        let (cx, run) = (cx.clone(), (*run).clone());
        kedge_task::spawn(async move { execute_run(&cx, run).await });
    }
    Ok(*run)
}

async fn execute_run(cx: &Context, run: Run) {
    let result =
        tokio::time::timeout(REPORT_RUN_TIMEOUT, catch_panic(generate_result(cx, &run))).await;
    let outcome = match result {
        Ok(Ok(Ok(outcome))) => outcome,
        Ok(Ok(Err(error))) => Outcome::Failed(error.to_string()),
        Ok(Err(_)) => Outcome::Failed("internal error; the node's log has the cause".to_owned()),
        Err(_) => Outcome::Failed("timed out after one hour".to_owned()),
    };
    if let Err(error) = end_run(cx, &run, outcome).await {
        tracing::warn!(report = run.report, %error, "failed to record the report result");
    }
    cx.reporting.active_runs.lock().await.remove(&run.id);
}

async fn generate_result(cx: &Context, run: &Run) -> Result<Outcome, AppError> {
    if run.report == weekly::email::NAME {
        return weekly::email::deliver(cx, run).await;
    }
    let report = cx.handle().read(|view| state::get(view, &run.account, &run.report))?;
    let report = report.ok_or_else(not_found)?;
    let reader = Reader::of_account(cx, &run.account).await?;
    // Saving a report with runtime data already required permission to list inventories.
    let table = open_report(cx, reader, report.definition, true, None).await?;
    let (document, row_count) = cx.system().reports().store(table).await?;
    Ok(Outcome::Done { document, row_count })
}
