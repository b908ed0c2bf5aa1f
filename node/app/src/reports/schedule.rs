//! Runs of saved reports whose results are kept: those that somebody starts, and those that are due.

use crate::error::AppError;
use crate::limits::{REPORT_LOOK_INTERVAL, REPORT_RUN_MAX};
use crate::{App, Inner};
use kedge_actors::reports;
use kedge_model::account::AccountState;
use kedge_model::report::{Answer, Change, Outcome, Run};
use kedge_model::tokens::{AccountName, Caller};
use kedge_state::clock::is_future;
use kedge_state::{account, report as state};
use std::collections::HashSet;
use std::sync::{Arc, Weak};
use tokio::sync::Mutex;
use tokio::time::MissedTickBehavior;

/// The runs that this node makes. Held while one begins, so that none is taken for broken off.
pub(crate) type Runs = Mutex<HashSet<String>>;

/// Looks regularly what is due, as long as the use cases are there.
pub(crate) fn run(inner: &Arc<Inner>) {
    let known: Weak<Inner> = Arc::downgrade(inner);
    kedge_task::spawn(async move {
        let mut ticks = tokio::time::interval(REPORT_LOOK_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            let Some(inner) = known.upgrade() else { return };
            if let Err(error) = (App { inner }).look_at_reports().await {
                tracing::warn!(%error, "failed to check scheduled reports, retrying");
            }
        }
    });
}

impl App {
    /// Ends what broke off, and starts what is due.
    pub(crate) async fn look_at_reports(&self) -> Result<(), AppError> {
        let duty = self.system().duty();
        let leads = duty.is_leader && duty.is_settled;
        for account in self.handle().read(account::list)? {
            let reports = self.handle().read(|view| state::list(view, &account.name))?;
            if reports.is_empty() || account.state != AccountState::Enabled {
                continue;
            }
            self.end_broken_runs(&account.name, leads).await?;
            if !leads {
                continue;
            }
            let (now, guarded) = (self.now(), self.system().guarded_now()?);
            for report in reports {
                // A run moves a schedule back that a wrong clock has left in the future.
                let is_stranded = is_future(report.begun_at, now);
                if reports::next_run(&report).is_some_and(|at| at <= guarded || is_stranded) {
                    let (account, name) = (report.account, report.name);
                    let begin = Change::Begin { account, name, is_scheduled: true };
                    self.begin_run(Caller::Node(self.system().node()), begin).await?;
                }
            }
        }
        Ok(())
    }

    /// Runs of this node that it does not know were those of its last start. Runs of others go on for too
    /// long when their node is gone.
    async fn end_broken_runs(&self, account: &AccountName, leads: bool) -> Result<(), AppError> {
        let (own, node) = (self.inner.report_runs.lock().await, self.system().node());
        let runs = self.handle().read(|view| state::runs(view, account))?;
        let (now, guarded) = (self.now(), self.system().guarded_now()?);
        let latest = guarded.plus_ms(-i64::try_from(REPORT_RUN_MAX.as_millis()).unwrap_or(0));
        let is_broken = |run: &Run| {
            let is_lost = run.node == node && !own.contains(&run.id);
            let is_overdue = run.begun_at < latest || is_future(run.begun_at, now);
            run.outcome == Outcome::Running && (is_lost || (leads && is_overdue))
        };
        for run in runs.iter().filter(|run| is_broken(run)) {
            let why = "the node running the report stopped; run it again, or wait for the next \
                 scheduled run";
            self.end_run(run, Outcome::Failed(why.to_owned())).await?;
        }
        Ok(())
    }

    async fn end_run(&self, run: &Run, outcome: Outcome) -> Result<(), AppError> {
        let (account, id) = (run.account.clone(), run.id.clone());
        let end = Change::End { account, id, outcome };
        self.change_report(Caller::Node(self.system().node()), end).await.map(drop)
    }

    /// Begins a run and makes its report in the background.
    pub(super) async fn begin_run(&self, caller: Caller, begin: Change) -> Result<Run, AppError> {
        let mut own = self.inner.report_runs.lock().await;
        let Answer::Run(run) = self.change_report(caller, begin).await? else {
            return Err(AppError::unexpected("a run"));
        };
        if run.outcome == Outcome::Running {
            own.insert(run.id.clone());
            let (app, run) = (self.clone(), (*run).clone());
            kedge_task::spawn(async move { app.make(run).await });
        }
        Ok(*run)
    }

    async fn make(self, run: Run) {
        let made = tokio::time::timeout(REPORT_RUN_MAX, self.make_result(&run)).await;
        let outcome = match made {
            Ok(Ok(outcome)) => outcome,
            Ok(Err(error)) => Outcome::Failed(error.to_string()),
            Err(_) => Outcome::Failed("timed out after one hour".to_owned()),
        };
        if let Err(error) = self.end_run(&run, outcome).await {
            tracing::warn!(report = run.report, %error, "failed to record the report result");
        }
        self.inner.report_runs.lock().await.remove(&run.id);
    }

    async fn make_result(&self, run: &Run) -> Result<Outcome, AppError> {
        let found = self.handle().read(|view| state::get(view, &run.account, &run.report))?;
        let report = found.ok_or_else(super::not_found)?;
        // Only who may see what runs can save a report that tells it.
        let table = self.open_report(&run.account, report.definition, true, None).await?;
        let (document, row_count) = self.system().reports().store(table).await?;
        Ok(Outcome::Done { document, row_count })
    }
}
