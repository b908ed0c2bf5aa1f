//! `kedgectl decision`: reviews and changes the decisions that `kedgectl finding` makes.

use crate::Session;
use crate::commands::exception;
use crate::commands::finding::filters::{choice, not_blank};
use crate::exit::{Exit, Failure};
use crate::limits::NAMES_SHOWN;
use crate::output::list::{Column, ListOutput, column, spare, whole, wide};
use crate::output::table::{Cell, Tone};
use crate::text;
use crate::ui::Ui;
use clap::{ArgGroup, Args, Subcommand};
use kedge_api::kedge::decisions::{
    DECISION_PAGE_MAX, Decision, DecisionAction, DecisionPreview, DecisionStatus, DecisionStep,
    EditDecision, EditRequest, FindingSummary, GetDecision, ListDecisions, ListDecisionsQuery,
    ReviewDecision, ReviewRequest, RevokeDecision,
};
use kedge_client::Client;

/// Review, renew and revoke triage decisions
#[derive(Debug, Subcommand)]
pub(crate) enum DecisionCommand {
    /// List decisions, newest first
    List(ListArgs),
    /// Show a decision and its history
    Get(IdArgs),
    /// Change the reason or expiry of a decision, or renew an expired decision
    #[command(alias = "renew")]
    Edit(EditArgs),
    /// Approve another user's request
    Approve(ReviewArgs),
    /// Reject a request, or withdraw your own
    Reject(ReviewArgs),
    /// Revoke a decision, which reopens the findings that it closed
    Revoke(IdArgs),
}

#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    /// Filter by status; pending includes edits and renewals that await approval
    #[arg(long, value_name = "STATUS", value_parser = choice::<DecisionStatus>(&["pending", "active", "rejected", "revoked", "expired"]))]
    status: Option<DecisionStatus>,
    /// Filter by action
    #[arg(long, value_name = "ACTION", value_parser = choice::<DecisionAction>(&["accept", "not_affected", "assign", "ticket"]))]
    action: Option<DecisionAction>,
    /// Filter by vulnerability ID, as shown by 'finding list'
    #[arg(long, value_name = "ID", value_parser = not_blank)]
    vulnerability: Option<String>,
    /// Maximum number of decisions
    #[arg(long, value_name = "COUNT", default_value_t = 1000, value_parser = clap::value_parser!(u32).range(1..))]
    limit: u32,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct IdArgs {
    /// Decision ID, as shown by 'decision list'
    id: u64,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("change").required(true).multiple(true))]
pub(crate) struct EditArgs {
    /// New reason
    #[arg(long, value_name = "TEXT", group = "change")]
    reason: Option<String>,
    /// New expiry: 30d or 90d from now, 2030-06-30, an RFC 3339 time or never
    #[arg(long, value_name = "TIME", group = "change", value_parser = Expiry::parse)]
    expires: Option<Expiry>,
    #[command(flatten)]
    decision: IdArgs,
}

#[derive(Debug, Args)]
pub(crate) struct ReviewArgs {
    /// Comment for the decision's history
    #[arg(long, value_name = "TEXT")]
    comment: Option<String>,
    /// Fail unless the decision still has this revision, as shown by 'decision get'
    #[arg(long, value_name = "NUMBER")]
    revision: Option<u32>,
    #[command(flatten)]
    decision: IdArgs,
}

/// An RFC 3339 time, or `None` for never.
#[derive(Debug, Clone)]
pub(crate) struct Expiry(pub(crate) Option<String>);

impl Expiry {
    pub(crate) fn parse(argument: &str) -> Result<Self, String> {
        (argument != "never").then(|| exception::expiry(argument)).transpose().map(Self)
    }
}

pub(crate) async fn run(session: &Session, command: DecisionCommand) -> Result<Exit, Failure> {
    let client = session.client()?;
    match command {
        DecisionCommand::List(args) => list(session, &client, args).await?,
        DecisionCommand::Get(IdArgs { id, output }) => {
            let decision = client.call(GetDecision { id }).await?;
            let mut facts = facts(&decision);
            facts.extend(decision.history.iter().map(|step| (step.event.as_str(), describe(step))));
            output.object(session.out, "Decision", &decision, facts)?;
        }
        DecisionCommand::Edit(args) => edit(session, &client, args).await?,
        DecisionCommand::Approve(args) => review(session, &client, args, true).await?,
        DecisionCommand::Reject(args) => review(session, &client, args, false).await?,
        DecisionCommand::Revoke(IdArgs { id, output }) => {
            let known = client.call(GetDecision { id }).await?;
            let (action, covered) = (action(&known), counts(&known.covered));
            session.confirm(&format!("revoke decision {id} ({action}: {covered})?"))?;
            show(session, &output, &client.call(RevokeDecision { id }).await?)?;
        }
    }
    Ok(Exit::Ok)
}

async fn list(session: &Session, client: &Client, args: ListArgs) -> Result<(), Failure> {
    let ListArgs { status, action, vulnerability, limit, output } = args;
    let (mut rows, limit) = (Vec::new(), limit as usize);
    let total = loop {
        let query = ListDecisionsQuery {
            status,
            action,
            vulnerability: vulnerability.clone(),
            offset: Some(rows.len()),
            limit: Some((limit - rows.len()).min(DECISION_PAGE_MAX)),
        };
        let page = client.call(ListDecisions { query }).await?;
        let is_empty = page.decisions.is_empty();
        rows.extend(page.decisions);
        if is_empty || rows.len() >= page.total.min(limit) {
            break page.total;
        }
    };
    output.list(session.out, "DecisionList", &rows, &columns())?;
    if rows.len() < total {
        let shown = rows.len();
        session
            .ui
            .note(&format!("showing {shown} of {total} decisions; add a filter or raise --limit"));
    }
    Ok(())
}

async fn edit(session: &Session, client: &Client, args: EditArgs) -> Result<(), Failure> {
    let EditArgs { reason, expires, decision: IdArgs { id, output } } = args;
    let known = client.call(GetDecision { id }).await?;
    // An edit replaces a pending request, so it starts from the terms of that request.
    let (old_reason, old_end) =
        known.request.map_or((known.reason, known.expires_at), |it| (it.reason, it.expires_at));
    if expires.is_none() && old_end.is_some_and(|end| end <= text::now()) {
        return Err(Failure::usage(format!("decision {id} has expired"))
            .hint("pass --expires to renew the decision"));
    }
    let body = EditRequest {
        revision: known.revision,
        reason: reason.unwrap_or(old_reason),
        expires_at: expires.map_or_else(|| old_end.map(|end| end.to_string()), |expiry| expiry.0),
    };
    show(session, &output, &client.call(EditDecision { id, body }).await?)
}

async fn review(
    session: &Session,
    client: &Client,
    args: ReviewArgs,
    approve: bool,
) -> Result<(), Failure> {
    let ReviewArgs { comment, revision, decision: IdArgs { id, output } } = args;
    let known = client.call(GetDecision { id }).await?;
    let Some(request) = &known.request else {
        let status = known.status.as_str();
        return Err(Failure::error(format!(
            "decision {id} is {status} and has no pending request"
        ))
        .hint("list the requests with 'kedgectl decision list --status pending'"));
    };
    note_facts(session.ui, &facts(&known));
    let verb = if approve { "approve" } else { "reject" };
    session.confirm(&format!("{verb} the request of {} for decision {id}?", request.by))?;
    let revision = revision.unwrap_or(known.revision);
    let body = ReviewRequest { revision, approve, comment: comment.unwrap_or_default() };
    let reviewed = client.call(ReviewDecision { id, body }).await?;
    if !approve && reviewed.status != DecisionStatus::Rejected {
        session.ui.note("the change was rejected, and the earlier terms remain");
    }
    show(session, &output, &reviewed)
}

/// Reports a decision after a change. The user has seen its details, so they need `--output`.
pub(crate) fn show(session: &Session, output: &ListOutput, row: &Decision) -> Result<(), Failure> {
    if !output.is_plain() {
        output.object(session.out, "Decision", row, facts(row))?;
    }
    let (id, status) = (row.id, row.status.as_str());
    let command = format!("another user must run 'kedgectl waiver approve decision:{id}'");
    match (&row.request, row.status, row.expires_at) {
        (Some(_), DecisionStatus::Pending, _) => {
            session
                .ui
                .warn(&format!("decision {id} awaits approval and has no effect yet; {command}"));
        }
        (Some(_), ..) => session.ui.warn(&format!(
            "the change awaits approval, and decision {id} stays {status} meanwhile; {command}"
        )),
        (None, DecisionStatus::Active, Some(end)) => {
            session.ui.note(&format!("decision {id} is active until {end}"));
        }
        (None, DecisionStatus::Active, None) if row.action == DecisionAction::Accept => {
            session.ui.note(&format!(
                "decision {id} is active and never expires; to set an expiry, run 'kedgectl \
                 decision edit {id} --expires 30d'"
            ));
        }
        (None, ..) => session.ui.note(&format!("decision {id} is {status}")),
    }
    Ok(())
}

/// Prints facts on standard error, ahead of a prompt.
pub(crate) fn note_facts(ui: Ui, facts: &[(&str, Cell)]) {
    let width = facts.iter().map(|(name, _)| name.len()).max().unwrap_or(0);
    for (name, cell) in facts.iter().filter(|(_, cell)| !cell.text.is_empty()) {
        ui.note(&format!("{name:<width$}  {}", cell.text));
    }
}

/// `12 findings in 3 assets`.
pub(crate) fn counts(summary: &FindingSummary) -> String {
    let findings = text::count_u64(summary.finding_count, "finding");
    format!("{findings} in {}", text::count_u64(summary.asset_count, "asset"))
}

pub(crate) fn summary_facts(covered: &FindingSummary) -> [(&'static str, Cell); 4] {
    [
        ("covered", counts(covered).into()),
        (
            "vulnerabilities",
            names(&covered.vulnerabilities, covered.vulnerability_count, NAMES_SHOWN),
        ),
        ("assets", names(&covered.assets, covered.asset_count, NAMES_SHOWN)),
        ("teams", covered.teams.join(", ").into()),
    ]
}

pub(crate) fn severities(preview: &DecisionPreview) -> Cell {
    let counts = preview.findings;
    let severities = [
        (counts.critical, "critical"),
        (counts.high, "high"),
        (counts.medium, "medium"),
        (counts.low, "low"),
        (counts.negligible, "negligible"),
        (counts.unknown, "unrated"),
    ];

    let present = severities.into_iter().filter(|(count, _)| *count > 0);
    present.map(|(count, name)| format!("{count} {name}")).collect::<Vec<_>>().join(", ").into()
}

pub(crate) fn exploited(preview: &DecisionPreview) -> Cell {
    let text = match preview.exploited_count {
        0 => String::new(),
        count => format!("{count}: {}", preview.exploited_vulnerabilities.join(", ")),
    };
    Cell::toned(text, Tone::Bad)
}

pub(crate) fn running(preview: &DecisionPreview) -> Cell {
    let count = preview.running_finding_count.filter(|count| *count > 0);
    count.map(|count| text::count_u64(count, "finding")).unwrap_or_default().into()
}

/// Returns the preview of the decision's pending request, if it has one.
pub(crate) fn request_facts(row: &Decision) -> Vec<(&'static str, Cell)> {
    let Some(preview) = row.request.as_ref().and_then(|request| request.preview.as_ref()) else {
        return Vec::new();
    };

    let covered = &preview.covered;
    let mut facts = vec![
        ("covered now", counts(covered).into()),
        ("assets now", names(&covered.assets, covered.asset_count, NAMES_SHOWN)),
        ("severities now", severities(preview)),
        ("exploited now", exploited(preview)),
        ("running now", running(preview)),
    ];
    facts.extend(
        preview.warnings.iter().map(|it| ("warning", Cell::toned(it.as_str(), Tone::Warn))),
    );
    facts
}

/// Lists the first names of `total`, and counts the rest.
pub(crate) fn names(first: &[String], total: u64, shown_max: usize) -> Cell {
    let shown = &first[..first.len().min(shown_max)];
    match total.saturating_sub(shown.len() as u64) {
        0 => shown.join(", ").into(),
        more => format!("{} +{more} more", shown.join(", ")).into(),
    }
}

fn facts(row: &Decision) -> Vec<(&'static str, Cell)> {
    let optional = |text: Option<&str>| Cell::from(text.unwrap_or_default());
    let request = row.request.as_ref().map(|request| {
        let end = text::time_or(request.expires_at, "never");
        format!("by {}, expires {end}: {}", request.by, request.reason)
    });
    let mut facts = vec![
        ("id", row.id.to_string().into()),
        ("action", action(row).into()),
        ("status", status(row)),
        ("scope", row.scope.as_str().into()),
        ("reason", row.reason.as_str().into()),
        ("justification", optional(row.justification.as_deref())),
        ("endpoint", optional(row.endpoint.as_deref())),
        ("expires", text::time_or(row.expires_at, "never").into()),
        ("pending request", optional(request.as_deref())),
    ];
    facts.extend(summary_facts(&row.covered));
    facts.extend(request_facts(row));
    if let Some(review) = &row.review {
        facts.push(("needs review", Cell::toned(review.summary(), Tone::Bad)));
    }
    if let Some(issue) = &row.issue {
        let state = if issue.closed { "closed" } else { "open" };
        let url = issue.url.as_deref().unwrap_or_default();
        facts.push(("issue", format!("{} ({state}) {url}", issue.key).trim_end().into()));
        facts.extend(issue.error.as_deref().map(|it| ("issue error", Cell::toned(it, Tone::Bad))));
    }
    facts.push(("revision", row.revision.to_string().into()));
    facts.push(("repositories", row.repositories.join(" ").into()));
    facts
}

fn describe(step: &DecisionStep) -> Cell {
    let part = |prefix: &str, text: &str| match text {
        "" => String::new(),
        text => format!("{prefix}{text}"),
    };
    format!("{}{}{}", step.at, part(" by ", &step.by), part(": ", &step.text)).into()
}

fn action(row: &Decision) -> String {
    match &row.assignee {
        Some(assignee) => format!("assign to {assignee}"),
        None => row.action.as_str().replace('_', " "),
    }
}

fn status(row: &Decision) -> Cell {
    let name = row.status.as_str();
    match (row.status, row.request.is_some()) {
        (DecisionStatus::Pending, _) => Cell::toned(name, Tone::Warn),
        (_, true) => Cell::toned(format!("{name}, change pending"), Tone::Warn),
        (DecisionStatus::Active, false) => Cell::toned(name, Tone::Good),
        (DecisionStatus::Rejected | DecisionStatus::Revoked | DecisionStatus::Expired, false) => {
            Cell::toned(name, Tone::Dim)
        }
    }
}

fn columns() -> [Column<Decision>; 11] {
    [
        whole("ID", |row| row.id.to_string().into()),
        column("ACTION", |row| action(row).into()),
        whole("STATUS", status),
        whole("VULNERABILITY", |row| {
            names(&row.covered.vulnerabilities, row.covered.vulnerability_count, 1)
        }),
        spare("SCOPE", |row| row.scope.as_str().into()),
        spare("FINDINGS", |row| row.covered.finding_count.to_string().into()),
        spare("BY", |row| row.created_by.as_str().into()),
        whole("EXPIRES", |row| row.expires_at.map_or_else(|| "never".into(), text::date).into()),
        wide("REASON", |row| row.reason.as_str().into()),
        wide("CREATED", |row| row.created_at.to_string().into()),
        wide("ISSUE", |row| row.issue.as_ref().map_or("", |issue| &issue.key).into()),
    ]
}
