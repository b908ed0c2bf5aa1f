//! Runs of saved reports whose results are kept: those that somebody starts, and those that are due.

use crate::Context;
use crate::error::AppError;
use crate::limits::{REPORT_LOOK_INTERVAL, REPORT_RUN_MAX};
use kedge_actors::reports;
use kedge_model::account::AccountState;
use kedge_model::report::{Answer, Change, Outcome, Run};
use kedge_model::tokens::{AccountName, Caller};
use kedge_state::clock::is_future;
use kedge_state::{account, report as state};
use std::collections::HashSet;
use tokio::sync::Mutex;

/// The runs that this node makes. Held while one begins, so that none is taken for broken off.
pub(crate) type Runs = Mutex<HashSet<String>>;

/// Starts the task that runs scheduled reports.
pub(crate) fn start(cx: &Context) {
    cx.every(REPORT_LOOK_INTERVAL, |cx| {
        Box::pin(async move {
            if let Err(error) = look_at_reports(cx).await {
                tracing::warn!(%error, "failed to check scheduled reports, retrying");
            }
        })
    });
}

/// Ends what broke off, and starts what is due.
pub(crate) async fn look_at_reports(cx: &Context) -> Result<(), AppError> {
    let duty = cx.system().duty();
    let leads = duty.is_leader && duty.is_settled;
    for account in cx.handle().read(account::list)? {
        let reports = cx.handle().read(|view| state::list(view, &account.name))?;
        if reports.is_empty() || account.state != AccountState::Enabled {
            continue;
        }
        end_broken_runs(cx, &account.name, leads).await?;
        if !leads {
            continue;
        }
        let (now, guarded) = (cx.now(), cx.system().guarded_now()?);
        for report in reports {
            // A run moves a schedule back that a wrong clock has left in the future.
            let is_stranded = is_future(report.begun_at, now);
            if reports::next_run(&report).is_some_and(|at| at <= guarded || is_stranded) {
                let (account, name) = (report.account, report.name);
                let begin = Change::Begin { account, name, is_scheduled: true };
                begin_run(cx, Caller::Node(cx.system().node()), begin).await?;
            }
        }
    }
    Ok(())
}

/// Runs of this node that it does not know were those of its last start. Runs of others go on for too
/// long when their node is gone.
async fn end_broken_runs(cx: &Context, account: &AccountName, leads: bool) -> Result<(), AppError> {
    let (own, node) = (cx.reporting.report_runs.lock().await, cx.system().node());
    let runs = cx.handle().read(|view| state::runs(view, account))?;
    let (now, guarded) = (cx.now(), cx.system().guarded_now()?);
    let latest = guarded.plus_ms(-i64::try_from(REPORT_RUN_MAX.as_millis()).unwrap_or(0));
    let is_broken = |run: &Run| {
        let is_lost = run.node == node && !own.contains(&run.id);
        let is_overdue = run.begun_at < latest || is_future(run.begun_at, now);
        run.outcome == Outcome::Running && (is_lost || (leads && is_overdue))
    };
    for run in runs.iter().filter(|run| is_broken(run)) {
        let why = "the node running the report stopped; run it again, or wait for the next \
             scheduled run";
        end_run(cx, run, Outcome::Failed(why.to_owned())).await?;
    }
    Ok(())
}

async fn end_run(cx: &Context, run: &Run, outcome: Outcome) -> Result<(), AppError> {
    let (account, id) = (run.account.clone(), run.id.clone());
    let end = Change::End { account, id, outcome };
    crate::reporting::reports::change_report(cx, Caller::Node(cx.system().node()), end)
        .await
        .map(drop)
}

/// Begins a run and makes its report in the background.
pub(super) async fn begin_run(
    cx: &Context,
    caller: Caller,
    begin: Change,
) -> Result<Run, AppError> {
    let mut own = cx.reporting.report_runs.lock().await;
    let Answer::Run(run) = crate::reporting::reports::change_report(cx, caller, begin).await?
    else {
        return Err(AppError::unexpected("a run"));
    };
    if run.outcome == Outcome::Running {
        own.insert(run.id.clone());
        let (cx, run) = (cx.clone(), (*run).clone());
        kedge_task::spawn(async move { make(&cx, run).await });
    }
    Ok(*run)
}

async fn make(cx: &Context, run: Run) {
    let made = tokio::time::timeout(REPORT_RUN_MAX, make_result(cx, &run)).await;
    let outcome = match made {
        Ok(Ok(outcome)) => outcome,
        Ok(Err(error)) => Outcome::Failed(error.to_string()),
        Err(_) => Outcome::Failed("timed out after one hour".to_owned()),
    };
    if let Err(error) = end_run(cx, &run, outcome).await {
        tracing::warn!(report = run.report, %error, "failed to record the report result");
    }
    cx.reporting.report_runs.lock().await.remove(&run.id);
}

async fn make_result(cx: &Context, run: &Run) -> Result<Outcome, AppError> {
    let found = cx.handle().read(|view| state::get(view, &run.account, &run.report))?;
    let report = found.ok_or_else(super::not_found)?;
    // Only who may see what runs can save a report that tells it.
    let table =
        crate::reporting::reports::open_report(cx, &run.account, report.definition, true, None)
            .await?;
    let (document, row_count) = cx.system().reports().store(table).await?;
    Ok(Outcome::Done { document, row_count })
}
