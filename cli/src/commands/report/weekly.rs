//! The weekly report and its email.

use super::run::{ReportFormat, ReportOutput, write};
use super::saved::run_summary;
use crate::Session;
use crate::exit::{Exit, Failure};
use crate::output::Spec;
use crate::output::list::ListOutput;
use crate::output::table::Cell;
use crate::text;
use clap::{Args, Subcommand};
use kedge_api::kedge::reports::{ReportRun, RunState};
use kedge_api::kedge::summary::FindingChanges;
use kedge_api::kedge::weekly_report::{
    DeleteWeeklyEmail, GetWeeklyEmail, GetWeeklyReport, GetWeeklyReportPdf, LinkedCount,
    PutWeeklyEmail, SendWeeklyEmail, WeeklyEmail, WeeklyEmailRequest, WeeklyItem, WeeklyReport,
};
use kedge_client::Request;
use std::path::PathBuf;
use std::time::Duration;

/// How often `send` checks whether the delivery has ended.
const POLL_INTERVAL: Duration = Duration::from_millis(300);

#[derive(Debug, Subcommand)]
pub(crate) enum WeeklyCommand {
    /// Show the weekly report, or save it as a PDF
    Get(GetArgs),
    /// Set the schedule and recipients of the email
    Schedule(ScheduleArgs),
    /// Show the schedule, the recipients and the last delivery
    Status(ListOutput),
    /// Send the email now, and wait for the result
    Send,
    /// Stop sending the email, and delete its recipients and history
    Stop,
}

#[derive(Debug, Args)]
pub(crate) struct GetArgs {
    /// Write the one-page PDF to this file
    #[arg(long, value_name = "FILE", conflicts_with = "output")]
    pdf: Option<PathBuf>,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct ScheduleArgs {
    /// Words ('Every Monday at 08:00') or a cron expression, in UTC; 'never' to send only on request
    when: String,
    /// Comma-separated email addresses (default: the current recipients)
    #[arg(long, value_name = "ADDRESSES", value_delimiter = ',')]
    to: Vec<String>,
    /// Name or ID of the email endpoint to send through (default: the current or only endpoint)
    #[arg(long, value_name = "NAME")]
    endpoint: Option<String>,
}

pub(super) async fn run(session: &Session, command: WeeklyCommand) -> Result<(), Failure> {
    let client = session.client()?;
    match command {
        WeeklyCommand::Get(GetArgs { pdf: Some(file), .. }) => {
            let output = Spec { format: ReportFormat("pdf"), file: Some(file) };
            write(session, Request::new(GetWeeklyReportPdf {}), &ReportOutput { output }).await
        }
        WeeklyCommand::Get(GetArgs { pdf: None, output }) => {
            let report = client.call(GetWeeklyReport {}).await?;
            let facts = facts(&report);
            let facts = facts.iter().map(|(name, text)| (name.as_str(), Cell::new(text.as_str())));
            output.object(session.out, "WeeklyReport", &report, facts.collect())
        }
        WeeklyCommand::Schedule(ScheduleArgs { when, to, endpoint }) => {
            let current = client.call(GetWeeklyEmail {}).await?;
            let body = WeeklyEmailRequest {
                schedule: Some(when).filter(|when| when != "never"),
                recipients: if to.is_empty() { current.recipients } else { to },
                endpoint: endpoint.or(current.endpoint),
            };
            if body.recipients.is_empty() {
                let text = "the weekly report has no recipients";
                return Err(Failure::usage(text).hint("name them with --to"));
            }
            status(session, &ListOutput::default(), &client.call(PutWeeklyEmail { body }).await?)
        }
        WeeklyCommand::Status(output) => {
            status(session, &output, &client.call(GetWeeklyEmail {}).await?)
        }
        WeeklyCommand::Send => send(session).await,
        WeeklyCommand::Stop => {
            client.send(DeleteWeeklyEmail {}).await?;
            session.ui.note("the weekly report is no longer sent");
            Ok(())
        }
    }
}

fn known(findings: &LinkedCount) -> String {
    findings.count.map_or_else(|| "unknown".to_owned(), |count| count.to_string())
}

fn describe_changes(changes: &FindingChanges) -> String {
    let causes = changes.causes().into_iter().map(|(cause, count)| format!(", {count} {cause}"));
    format!("{} new{} ({:+})", changes.opened, causes.collect::<String>(), changes.net())
}

fn facts(report: &WeeklyReport) -> Vec<(String, String)> {
    let mut facts = vec![
        ("Report".to_owned(), format!("account {}, {}", report.account, report.period)),
        ("Summary".to_owned(), format!("{}. {}", report.headline, report.summary)),
    ];
    for it in &report.figures {
        let change = it.change.map(|change| format!("; {change:+} since last week"));
        let (count, change) = (known(&it.findings), change.unwrap_or_default());
        facts.push((it.label.clone(), format!("{count} ({}{change})", it.detail)));
    }
    for it in &report.teams {
        let (overdue, severe, new) = (known(&it.overdue), known(&it.severe), known(&it.new));
        let changes = it.changes.as_ref().map_or_else(|| format!("{new} new"), describe_changes);
        let text = format!("{overdue} overdue, {severe} critical and high, {changes}");
        facts.push((format!("Team {}", it.name), text));
    }
    let item = |it: &WeeklyItem| {
        let findings = text::count_u64(it.findings.count.unwrap_or_default(), "finding");
        format!("{}: {findings} {}", it.title, it.detail)
    };
    for (name, items) in [("Risk", &report.risks), ("Recommended", &report.upgrades)] {
        let numbered = items.iter().enumerate();
        facts.extend(numbered.map(|(index, it)| (format!("{name} {}", index + 1), item(it))));
    }
    for it in &report.time_to_fix {
        let mean = |days: f64| format!("{days:.1} days on average, {} fixed", it.fixed_count);
        let text = it.mean_days.map_or_else(|| "none fixed yet".to_owned(), mean);
        facts.push((format!("Time to fix, {}", it.severity), text));
    }
    facts.push(("Accepted".to_owned(), known(&report.accepted)));
    facts.push(("Coverage".to_owned(), report.coverage_notes.join(" ")));
    facts
}

fn delivery(run: &ReportRun) -> Cell {
    let Some(count) = run.row_count else { return run_summary(run) };
    let recipients = text::count_u64(count, "recipient");
    Cell::new(format!("sent to {recipients}, {}", text::age(run.started_at)))
}

fn status(session: &Session, output: &ListOutput, email: &WeeklyEmail) -> Result<(), Failure> {
    let facts = vec![
        ("Schedule", Cell::new(email.schedule.as_deref().unwrap_or("never"))),
        ("Recipients", Cell::new(email.recipients.join(", "))),
        ("Next delivery", Cell::new(text::time_or(email.next_at, ""))),
        ("Last delivery", email.deliveries.first().map_or_else(|| Cell::new(""), delivery)),
    ];
    output.object(session.out, "WeeklyEmail", email, facts)
}

async fn send(session: &Session) -> Result<(), Failure> {
    let client = session.client()?;
    let mut run = client.call(SendWeeklyEmail {}).await?;
    let stage = session.ui.stage("Sending the weekly report");
    while run.state == RunState::Running {
        tokio::time::sleep(POLL_INTERVAL).await;
        let deliveries = client.call(GetWeeklyEmail {}).await?.deliveries;
        let found = deliveries.into_iter().find(|it| it.id == run.id);
        run =
            found.ok_or_else(|| Failure::not_found("the delivery was deleted before it ended"))?;
    }
    drop(stage);
    if let Some(problem) = run.problem {
        let hint = "check the recipients, and the server with 'kedgectl notification test'";
        return Err(Failure::new(Exit::Unavailable, problem).hint(hint));
    }
    let recipients = text::count_u64(run.row_count.unwrap_or_default(), "recipient");
    session.ui.note(&format!("sent the weekly report to {recipients}"));
    Ok(())
}
