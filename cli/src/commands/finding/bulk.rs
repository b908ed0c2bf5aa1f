//! Commands that act on all findings that match the filters.

use super::filters::{Filters, choice, not_blank};
use crate::Session;
use crate::commands::decision::{self, Expiry, counts, summary_facts};
use crate::exit::Failure;
use crate::output::list::{Column, ListOutput, whole, wraps};
use crate::output::table::{Cell, Tone};
use crate::text;
use clap::Args;
use kedge_api::kedge::decisions::{
    CreateDecision, DecisionAction, DecisionPreview, DecisionPreviewRequest, DecisionRequest,
    DecisionScope, JUSTIFICATIONS, PreviewDecision, Selection,
};
use kedge_api::kedge::triage::{NotifiedTeam, NotifyRequest, NotifyTeams};
use kedge_client::Client;

/// Parameters that do not count as a filter, because they are used to select more findings.
const WIDENING: [&str; 2] = ["state", "assets"];

#[derive(Debug, Args)]
pub(crate) struct AcceptArgs {
    /// Reason for accepting the risk
    #[arg(long, value_name = "TEXT", value_parser = not_blank)]
    reason: String,
    #[command(flatten)]
    terms: Terms,
}

#[derive(Debug, Args)]
pub(crate) struct NotAffectedArgs {
    /// Reason why the assets are not affected
    #[arg(long, value_name = "TEXT", value_parser = not_blank)]
    reason: String,
    /// OpenVEX justification
    #[arg(long, value_name = "NAME", value_parser = JUSTIFICATIONS)]
    justification: Option<String>,
    #[command(flatten)]
    terms: Terms,
}

#[derive(Debug, Args)]
pub(crate) struct AssignArgs {
    /// New assignee: a user or any other name
    #[arg(long, value_name = "NAME", value_parser = not_blank)]
    to: String,
    /// Reason for the assignment
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
    #[command(flatten)]
    terms: Terms,
}

#[derive(Debug, Args)]
pub(crate) struct TicketArgs {
    /// Name or ID of the notification endpoint, usually Jira or GitHub
    #[arg(long, value_name = "ENDPOINT", value_parser = not_blank)]
    endpoint: String,
    /// Text to include in the ticket
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
    #[command(flatten)]
    terms: Terms,
}

#[derive(Debug, Args)]
pub(crate) struct NotifyArgs {
    /// Text to include in each message
    #[arg(long, alias = "reason", value_name = "TEXT")]
    note: Option<String>,
    #[command(flatten)]
    target: Target,
}

#[derive(Debug, Args)]
struct Terms {
    /// Cover only the selected findings (asset), or also the same vulnerabilities and packages in
    /// present and future assets of their repositories, their teams or the account
    #[arg(long, value_name = "SCOPE", default_value = "repository", value_parser = choice::<DecisionScope>(&["asset", "repository", "team", "account"]))]
    scope: DecisionScope,
    /// Expiry: 30d, 90d, 2030-06-30, an RFC 3339 time or never
    #[arg(long, value_name = "TIME", default_value = "never", value_parser = Expiry::parse)]
    expires: Expiry,
    #[command(flatten)]
    target: Target,
}

#[derive(Debug, Args)]
struct Target {
    /// Allow a selection without a filter, which is every open finding of the current assets
    #[arg(long)]
    all: bool,
    /// Show the preview without changing or sending anything
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    output: ListOutput,
    #[command(flatten)]
    filters: Filters,
}

/// The arguments of any kind of decision.
pub(super) struct Draft {
    action: DecisionAction,
    reason: Option<String>,
    /// The justification, assignee or endpoint, depending on the action.
    detail: Option<String>,
    terms: Terms,
}

impl From<AcceptArgs> for Draft {
    fn from(AcceptArgs { reason, terms }: AcceptArgs) -> Self {
        Self { action: DecisionAction::Accept, reason: Some(reason), detail: None, terms }
    }
}

impl From<NotAffectedArgs> for Draft {
    fn from(NotAffectedArgs { reason, justification: detail, terms }: NotAffectedArgs) -> Self {
        Self { action: DecisionAction::NotAffected, reason: Some(reason), detail, terms }
    }
}

impl From<AssignArgs> for Draft {
    fn from(AssignArgs { to, reason, terms }: AssignArgs) -> Self {
        Self { action: DecisionAction::Assign, reason, detail: Some(to), terms }
    }
}

impl From<TicketArgs> for Draft {
    fn from(TicketArgs { endpoint, reason, terms }: TicketArgs) -> Self {
        Self { action: DecisionAction::Ticket, reason, detail: Some(endpoint), terms }
    }
}

async fn select(
    session: &Session,
    client: &Client,
    filters: Filters,
    all: bool,
) -> Result<Selection, Failure> {
    let query = filters.resolve(session, client).await?;
    // The node ignores a blank filter, so an unset shell variable would widen the selection.
    let texts = [
        ("text", &query.text),
        ("package-type", &query.package_type),
        ("cluster", &query.cluster),
        ("namespace", &query.namespace),
        ("repository", &query.repository),
        ("package", &query.package),
        ("package-version", &query.package_version),
    ];
    let is_blank = |text: &String| text.trim().is_empty();
    if let Some((flag, _)) = texts.iter().find(|(_, text)| text.as_ref().is_some_and(is_blank)) {
        return Err(Failure::usage(format!("--{flag} is empty; pass a value or omit the filter")));
    }
    if !all && query.to_pairs().keys().all(|name| WIDENING.contains(&name.as_str())) {
        return Err(Failure::usage("without a filter, the command applies to every finding")
            .hint("add a filter, or pass --all"));
    }
    Ok(Selection { filter: query.to_filter(), rows: Vec::new() })
}

pub(super) async fn decide(session: &Session, draft: Draft) -> Result<(), Failure> {
    let Draft { action, reason, detail, terms: Terms { scope, expires, target } } = draft;
    let Target { all, dry_run, output, filters } = target;
    let client = session.client()?;
    let selection = select(session, &client, filters.for_decision(), all).await?;
    let body = DecisionPreviewRequest { selection: selection.clone(), action, scope: Some(scope) };
    let preview = client.call(PreviewDecision { body }).await?;
    let facts = preview_facts(&preview, scope, &expires);
    match dry_run {
        true => output.object(session.out, "DecisionPreview", &preview, facts)?,
        false => decision::note_facts(session.ui, &facts),
    }
    if action == DecisionAction::Accept && expires.0.is_none() {
        session.ui.note("the acceptance never expires; to set an expiry, pass --expires 30d");
    }
    let is_waiver = matches!(action, DecisionAction::Accept | DecisionAction::NotAffected);
    if is_waiver && preview.exploited_count > 0 {
        let findings =
            text::count_u64(preview.exploited_count, "known exploited or malicious finding");
        session.ui.warn(&format!(
            "this covers {findings}; to omit exploited ones, add --exploited=false"
        ));
    }
    warn(session, &preview.warnings);
    if dry_run {
        return Ok(());
    }
    if preview.selected.finding_count == 0 {
        return Err(Failure::error("no findings are selected, so no decision was made")
            .code("selection_empty")
            .hint("check the filters with 'kedgectl finding list'"));
    }
    session.confirm(&question(action, detail.as_deref().unwrap_or_default(), &preview))?;
    let detail_of = |owner| detail.clone().filter(|_| action == owner);
    let body = DecisionRequest {
        selection,
        action,
        scope: Some(scope),
        reason: reason.unwrap_or_default(),
        expires_at: expires.0,
        justification: detail_of(DecisionAction::NotAffected),
        assignee: detail_of(DecisionAction::Assign),
        endpoint: detail_of(DecisionAction::Ticket),
        preview: Some(preview.token),
    };
    decision::show(session, &output, &client.call(CreateDecision { body }).await?)
}

fn preview_facts(
    preview: &DecisionPreview,
    scope: DecisionScope,
    expires: &Expiry,
) -> Vec<(&'static str, Cell)> {
    let mut facts = vec![("selected", counts(&preview.selected).into())];
    facts.extend(summary_facts(&preview.covered));
    facts.extend([
        ("severities", decision::severities(preview)),
        ("exploited", decision::exploited(preview)),
        ("running", decision::running(preview)),
        (
            "repositories",
            decision::names(&preview.repositories, preview.repository_count, usize::MAX),
        ),
        ("scope", scope.as_str().into()),
        ("expires", expires.0.as_deref().unwrap_or("never").into()),
        ("approval", if preview.needs_approval { "required from another user" } else { "" }.into()),
    ]);
    facts
}

fn question(action: DecisionAction, detail: &str, preview: &DecisionPreview) -> String {
    let covered = counts(&preview.covered);
    let change = match action {
        DecisionAction::Accept => format!("accept {covered}"),
        DecisionAction::NotAffected => format!("mark {covered} as not affected"),
        DecisionAction::Assign => format!("assign {covered} to {detail}"),
        DecisionAction::Ticket => {
            format!("create a ticket in {detail} for {}", counts(&preview.selected))
        }
    };
    if preview.needs_approval { format!("request approval to {change}?") } else { change + "?" }
}

pub(super) async fn notify(session: &Session, args: NotifyArgs) -> Result<(), Failure> {
    let NotifyArgs { note, target: Target { all, dry_run, output, filters } } = args;
    let client = session.client()?;
    let selection = select(session, &client, filters, all).await?;
    let body = NotifyRequest { selection, note: note.unwrap_or_default(), dry_run: true };
    let preview = client.call(NotifyTeams { body: body.clone() }).await?;
    warn(session, &preview.warnings);
    if dry_run {
        return output.list_in(session.out, "NotifyResult", &preview, &preview.teams, &columns());
    }
    let teams = recipients(&preview.teams);
    if teams.is_empty() {
        return Err(Failure::error(
            "no message was sent: no team with an endpoint has a selected finding",
        )
        .hint(
            "check the filters, or add an endpoint with 'kedgectl team set NAME --notify ENDPOINT'",
        ));
    }
    session.confirm(&format!("notify {}?", teams.join(", ")))?;
    let mut sent =
        client.call(NotifyTeams { body: NotifyRequest { dry_run: false, ..body } }).await?;
    output.list_in(session.out, "NotifyResult", &sent, &sent.teams, &columns())?;
    sent.warnings.retain(|warning| !preview.warnings.contains(warning));
    warn(session, &sent.warnings);
    let count = text::count(recipients(&sent.teams).len(), "team");
    session.ui.note(&format!("queued messages for {count}"));
    Ok(())
}

/// Describes the teams that a message reaches.
fn recipients(teams: &[NotifiedTeam]) -> Vec<String> {
    let describe = |team: &NotifiedTeam| {
        format!("{} ({})", team.name, text::count_u64(team.finding_count, "finding"))
    };
    teams.iter().filter(|team| !team.endpoints.is_empty()).map(describe).collect()
}

fn warn(session: &Session, warnings: &[String]) {
    for warning in warnings {
        session.ui.warn(warning);
    }
}

fn columns() -> [Column<NotifiedTeam>; 4] {
    [
        whole("TEAM", |team| team.name.as_str().into()),
        whole("FINDINGS", |team| team.finding_count.to_string().into()),
        whole("ASSETS", |team| team.asset_count.to_string().into()),
        wraps("ENDPOINTS", |team| match team.endpoints.is_empty() {
            true => Cell::toned("not notified", Tone::Warn),
            false => team.endpoints.join(", ").into(),
        }),
    ]
}
