//! `kedgectl job`.

use crate::Session;
use crate::exit::{Exit, Failure};
use crate::output::list::{Column, ListOutput, column, spare, whole, wide};
use crate::output::table::{Cell, Tone};
use crate::text;
use clap::{Args, Subcommand, ValueEnum};
use kedge_api::kedge::jobs::{CancelJob, GetJob, Job, JobState, ListJobs, ListJobsQuery, RetryJob};

/// List, retry and cancel background jobs
#[derive(Debug, Subcommand)]
pub(crate) enum JobCommand {
    /// List jobs, newest first
    List(ListArgs),
    /// Show a job
    Get(IdArgs),
    /// Retry a parked or canceled job
    Retry(IdArgs),
    /// Cancel a job
    Cancel(IdArgs),
}

#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    /// Filter by state
    #[arg(long, value_name = "STATE")]
    state: Option<State>,
    /// Filter by kind: analyze, evaluate, sync, …
    #[arg(long, value_name = "KIND")]
    kind: Option<String>,
    /// Filter by subject, such as an image digest
    #[arg(long, value_name = "SUBJECT")]
    subject: Option<String>,
    /// Maximum number of results
    #[arg(long, value_name = "COUNT", default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=1000))]
    limit: u32,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct IdArgs {
    /// Job ID
    id: String,
    #[command(flatten)]
    output: ListOutput,
}

/// Job state as a flag value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum State {
    /// Queued
    Ready,
    /// Running
    Leased,
    /// Finished
    Done,
    /// Failed and no longer retried
    Parked,
    /// Canceled
    Cancelled,
}

const fn word(state: JobState) -> &'static str {
    match state {
        JobState::Ready => "ready",
        JobState::Leased => "leased",
        JobState::Done => "done",
        JobState::Parked => "parked",
        JobState::Cancelled => "cancelled",
    }
}

impl State {
    const fn api(self) -> JobState {
        match self {
            Self::Ready => JobState::Ready,
            Self::Leased => JobState::Leased,
            Self::Done => JobState::Done,
            Self::Parked => JobState::Parked,
            Self::Cancelled => JobState::Cancelled,
        }
    }
}

pub(crate) async fn run(session: &Session, command: JobCommand) -> Result<Exit, Failure> {
    let client = session.client()?;
    match command {
        JobCommand::List(args) => {
            let query = ListJobsQuery {
                state: args.state.map(State::api),
                kind: args.kind,
                subject: args.subject,
                limit: Some(args.limit),
                after: None,
            };
            let list = client.call(ListJobs { query }).await?;
            args.output.list(session.out, "JobList", &list.jobs, &columns())?;
            if list.next.is_some() {
                session.ui.note("more jobs are available; add a filter or raise --limit");
            }
        }
        JobCommand::Get(args) => {
            let job = client.call(GetJob { job_id: args.id }).await?;
            show(session, &args.output, &job)?;
        }
        JobCommand::Retry(args) => {
            let job = client.call(RetryJob { job_id: args.id }).await?;
            show(session, &args.output, &job)?;
        }
        JobCommand::Cancel(args) => {
            let job = client.call(CancelJob { job_id: args.id }).await?;
            show(session, &args.output, &job)?;
        }
    }
    Ok(Exit::Ok)
}

fn state(job: &Job) -> Cell {
    let tone = match job.state {
        JobState::Done => Tone::Good,
        JobState::Parked => Tone::Bad,
        JobState::Cancelled => Tone::Dim,
        JobState::Ready | JobState::Leased => Tone::Warn,
    };
    Cell::toned(word(job.state), tone)
}

fn show(session: &Session, output: &ListOutput, job: &Job) -> Result<(), Failure> {
    let problems: Vec<String> =
        job.problems.iter().map(|p| format!("{}: {}", p.code, p.message)).collect();
    let facts = vec![
        ("job", job.id.as_str().into()),
        ("kind", job.kind.as_str().into()),
        ("subject", job.subject.as_str().into()),
        ("state", state(job)),
        ("queued before", job.queued_before.map(|n| n.to_string()).unwrap_or_default().into()),
        ("attempts", format!("{} of {}", job.attempts, job.attempts_max).into()),
        ("node", job.node.clone().unwrap_or_default().into()),
        ("error", job.last_error.clone().unwrap_or_default().into()),
        ("problems", problems.join("; ").into()),
        ("created", job.created_at.to_string().into()),
        ("updated", job.updated_at.to_string().into()),
    ];
    output.object(session.out, "Job", job, facts)
}

fn columns() -> [Column<Job>; 8] {
    [
        column("JOB", |job| job.id.as_str().into()),
        whole("KIND", |job| job.kind.as_str().into()),
        column("SUBJECT", |job| text::short_digest(&job.subject).into()),
        whole("STATE", state),
        spare("ATTEMPTS", |job| format!("{}/{}", job.attempts, job.attempts_max).into()),
        spare("UPDATED", |job| text::age(job.updated_at).into()),
        wide("ERROR", |job| job.last_error.clone().unwrap_or_default().into()),
        wide("NODE", |job| job.node.clone().unwrap_or_default().into()),
    ]
}
