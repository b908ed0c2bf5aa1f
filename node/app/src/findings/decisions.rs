//! Triage decisions: one action on any number of findings.

mod convert;
mod token;

use super::list::{Reader, coverage_warnings};
use super::{fixes, notices};
use crate::Context;
use crate::access::team_limits::{TeamLimit, intersect};
use crate::error::AppError;
use crate::handler::{Handlers, time, unknown};
use crate::identity::Identity;
use crate::limits::NOTICE_ASSETS_MAX;
use convert::{from_scope, summarize, to_action, to_decision, to_status, to_summary};
use kedge_actors::estate::finding_list::{FindingQuery, Proposal, State};
use kedge_api::kedge::decisions as api;
use kedge_api::kedge::decisions::{
    CreateDecision, DECISION_PAGE_DEFAULT, DECISION_PAGE_MAX, DecisionAction, DecisionStatus,
    EditDecision, GetDecision, JUSTIFICATIONS, ListDecisions, Operations, PreviewDecision,
    ReviewDecision, RevokeDecision,
};
use kedge_model::decision::{Action, Answer, Change, Create, Decision, Scope, Terms};
use kedge_model::limits::DECISIONS_SIZE_MAX;
use kedge_model::message;
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::team::NO_TEAM;
use kedge_model::triage::{Notice, TICKET_EVENT};
use kedge_state::{decision as state, team, triage};
use std::collections::BTreeSet;

/// Maximum number of repositories that a warning names.
const WARNING_NAMES_MAX: usize = 3;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(list_decisions)
        .add(create_decision)
        .add(preview_decision)
        .add(get_decision)
        .add(edit_decision)
        .add(review_decision)
        .add(revoke_decision)
}

async fn list_decisions(
    cx: &Context,
    caller: &Identity,
    ListDecisions { query }: ListDecisions,
) -> Result<api::DecisionList, AppError> {
    let api::ListDecisionsQuery { status, action, vulnerability, offset, limit } = query;
    let limit = limit.unwrap_or(DECISION_PAGE_DEFAULT);
    if limit > DECISION_PAGE_MAX {
        return Err(AppError::invalid(format!("limit must be at most {DECISION_PAGE_MAX}")));
    }
    let (account, now) = (caller.account.clone(), cx.now());
    let all = cx.read_blocking(move |it| it.read(|view| state::list(view, &account))).await?;
    let teams = cx.team_limit(caller, Permission::ListVulnAnnotations)?;
    let mut rows = Vec::new();
    for row in all.into_iter().filter(|row| is_within(row, &teams)) {
        let has_status = status.is_none_or(|status| {
            status == to_status(row.status_at(now))
                || (status == DecisionStatus::Pending && row.request.is_some())
        });
        let has_action = action.is_none_or(|action| action == to_action(&row.action));
        if has_status && has_action && is_about(cx, &row, vulnerability.as_deref()).await? {
            rows.push(row);
        }
    }
    let total = rows.len();
    let page = rows.into_iter().skip(offset.unwrap_or(0)).take(limit);
    Ok(api::DecisionList { decisions: page.map(|row| to_decision(row, now)).collect(), total })
}

fn is_within(row: &Decision, limit: &TeamLimit) -> bool {
    limit.as_ref().is_none_or(|teams| row.summary.is_within(row.scope, teams))
}

async fn is_about(cx: &Context, row: &Decision, id: Option<&str>) -> Result<bool, AppError> {
    let Some(id) = id.map(str::trim) else { return Ok(true) };
    let listed = &row.summary.vulnerabilities;
    if listed.iter().any(|own| own.eq_ignore_ascii_case(id)) {
        return Ok(true);
    }
    if listed.len() as u64 == row.summary.vulnerability_count {
        return Ok(false);
    }
    let coverage = cx.system().estate().load_coverage(row).await?;
    Ok(coverage.vulnerabilities().any(|own| own.eq_ignore_ascii_case(id)))
}

/// A selection with what a decision on it would cover.
struct Draft {
    query: FindingQuery,
    scope: Scope,
    proposal: Proposal,
    warnings: Vec<String>,
    /// Number of selected assets whose findings are not known yet.
    pending_count: u64,
    /// Whether the decision would reach assets outside the teams that the caller is limited to.
    exceeds_teams: bool,
}

const fn closes_findings(action: DecisionAction) -> bool {
    matches!(action, DecisionAction::Accept | DecisionAction::NotAffected)
}

/// Explains how a decision applies to images that are in several repositories.
fn repository_warnings(proposal: &Proposal, scope: Scope) -> Vec<String> {
    let list = |names: &BTreeSet<String>| {
        let first: Vec<&str> = names.iter().take(WARNING_NAMES_MAX).map(String::as_str).collect();
        match names.len() - first.len() {
            0 => first.join(", "),
            more => format!("{} and {more} more", first.join(", ")),
        }
    };

    let mut warnings = Vec::new();
    if scope == Scope::Asset && !proposal.added_repositories.is_empty() {
        warnings.push(format!(
            "This decision covers a selected image under all its names, in {}. To cover one \
             repository, use the scope 'repository'.",
            list(&proposal.added_repositories)
        ));
    } else if !proposal.added_repositories.is_empty() {
        warnings.push(format!(
            "This decision also covers all builds in {}, because a selected image is there too. \
             To leave them out, filter by repository.",
            list(&proposal.added_repositories)
        ));
    }
    if !proposal.omitted_repositories.is_empty() {
        warnings.push(format!(
            "This decision does not cover {}, where a selected image is too. Its verdict there \
             does not change, and lists show its findings as open. To cover the image under every \
             name, use the scope 'asset'.",
            list(&proposal.omitted_repositories)
        ));
    }
    warnings
}

async fn draft(
    cx: &Context,
    caller: &Identity,
    api::DecisionPreviewRequest { selection, action, scope }: api::DecisionPreviewRequest,
) -> Result<Draft, AppError> {
    let query = Reader::of_caller(cx, caller).await?.select(cx, selection).await?;
    if query.findings.states.contains(&State::Fixed) {
        return Err(AppError::invalid("fixed findings need no decision; select another state"));
    }
    let (scope, estate) = (from_scope(scope), cx.system().estate());
    let (mut proposal, coverage) =
        estate.propose(&caller.account, query.clone(), (scope, closes_findings(action))).await?;
    let mut warnings = coverage_warnings(&coverage);
    if proposal.closed_count > 0 {
        warnings.push(format!(
            "Left out: {} of the selected findings, which an exception, a VEX statement or a \
             matching rule has already closed.",
            proposal.closed_count
        ));
    }
    warnings.extend(repository_warnings(&proposal, scope));
    if proposal.selected.vulnerabilities.is_empty() {
        warnings.push("The selection has no findings that this decision could cover.".to_owned());
    }
    // A caller who may not decide at all can still preview.
    let deciding = cx.team_limit(caller, Permission::CreateVulnAnnotation).unwrap_or_default();
    let exceeds_teams = match intersect(query.assets.visible_teams.clone(), deciding) {
        Some(teams) => reaches_other_teams(cx, caller, teams, scope, &proposal).await?,
        None => false,
    };
    if exceeds_teams {
        proposal.covered = proposal.selected.clone();
        let text = "This decision would cover assets outside the teams in which you may decide. \
                    Select only the findings of those teams, and use the scope 'asset'. For an image that is also in \
                    another team's repository, filter by your repository and use the scope 'repository'.";
        warnings.push(text.to_owned());
    }
    Ok(Draft { query, scope, proposal, warnings, pending_count: coverage.pending, exceeds_teams })
}

/// A shared repository counts even if the other team's assets lack the findings, because the
/// decision would cover their later versions.
async fn reaches_other_teams(
    cx: &Context,
    caller: &Identity,
    teams: Vec<String>,
    scope: Scope,
    proposal: &Proposal,
) -> Result<bool, AppError> {
    if proposal.covered.teams.iter().any(|team| !teams.contains(team)) {
        return Ok(true);
    }
    match scope {
        // The decision would also apply under the names in the repositories of other teams.
        Scope::Asset => {
            Ok(proposal.shared_teams.iter().any(|it| it != NO_TEAM && !teams.contains(it)))
        }
        Scope::Account => Ok(true),
        Scope::Repository | Scope::Team => {
            let own = cx.team_assets(&caller.account, teams).await?;
            let repositories = proposal.coverage.places.clone();
            Ok(cx.system().estate().has_other_assets(&caller.account, own, repositories).await?)
        }
    }
}

async fn preview_decision(
    cx: &Context,
    caller: &Identity,
    PreviewDecision { body }: PreviewDecision,
) -> Result<api::DecisionPreview, AppError> {
    let settings = cx.handle().read(|view| triage::settings(view, &caller.account))?;
    let needs_approval = settings.requires_approval && closes_findings(body.action);
    let Draft { query, proposal, warnings, .. } = draft(cx, caller, body).await?;
    let has_inventory = !query.assets.containers.is_empty();
    Ok(api::DecisionPreview {
        selected: to_summary(summarize(&proposal.selected, 0)),
        covered: to_summary(summarize(&proposal.covered, 0)),
        running_asset_count: has_inventory.then_some(proposal.covered.running_count),
        container_count: has_inventory.then_some(proposal.covered.container_count),
        blocked_asset_count: proposal.covered.blocked_count,
        needs_approval,
        warnings,
        token: token::of(&proposal.selected.vulnerabilities),
    })
}

async fn create_decision(
    cx: &Context,
    caller: &Identity,
    CreateDecision { body }: CreateDecision,
) -> Result<api::Decision, AppError> {
    let api::DecisionRequest {
        selection,
        action: kind,
        scope,
        reason,
        expires_at,
        justification,
        assignee,
        endpoint,
        preview,
    } = body;
    cx.team_limit(caller, Permission::ListImages)?;
    let action = parse_action(cx, caller, kind, [justification, assignee, endpoint])?;
    let terms = parse_terms(&reason, expires_at.as_deref())?;
    let Draft { query, scope, proposal, warnings, pending_count, exceeds_teams } =
        draft(cx, caller, api::DecisionPreviewRequest { selection, action: kind, scope }).await?;
    if exceeds_teams {
        return Err(
            Rejection::of(RejectionCode::Forbidden, message::decision_exceeds_teams()).into()
        );
    }
    match preview {
        Some(token) => token::check(&token, &proposal.selected.vulnerabilities)?,
        // Without a preview, the caller would not learn that a part of the selection is missing.
        None if pending_count > 0 => {
            let text = "some selected assets are still being matched; try again shortly";
            return Err(AppError::refused(409, "selection_incomplete", text));
        }
        None => {}
    }
    if proposal.selected.vulnerabilities.is_empty() {
        return Err(AppError::refused(409, "selection_empty", warnings.join(" ")));
    }
    let summary = summarize(&proposal.covered, proposal.coverage.size());
    if summary.size > DECISIONS_SIZE_MAX {
        let text = message::decisions_too_large(&DECISIONS_SIZE_MAX);
        return Err(Rejection::of(RejectionCode::Limit, text).into());
    }
    let account = caller.account.clone();
    let mut notice = None;
    if let Action::Ticket(endpoint) = &action {
        let mut text = notices::Text::of_user(TICKET_EVENT, caller, &terms.reason);
        text.details.extend(Box::pin(fixes::ticket_details(cx, caller, &query)).await?);
        let topic = notices::topic(cx, &account, query, text, NOTICE_ASSETS_MAX).await?;
        notice = topic.map(|topic| Notice { endpoints: vec![endpoint.clone()], topic });
    }
    let coverage = cx.system().estate().store_coverage(proposal.coverage).await?;
    let create = Create { account, action, scope, coverage, summary, terms, notice };
    change(cx, caller, Change::Create(Box::new(create))).await
}

fn parse_action(
    cx: &Context,
    caller: &Identity,
    action: DecisionAction,
    values: [Option<String>; 3],
) -> Result<Action, AppError> {
    let fields = [
        ("justification", DecisionAction::NotAffected),
        ("assignee", DecisionAction::Assign),
        ("endpoint", DecisionAction::Ticket),
    ];
    let mut value = String::new();
    for ((field, owner), text) in fields.into_iter().zip(values) {
        let text = text.as_deref().map_or("", str::trim);
        if owner == action {
            text.clone_into(&mut value);
        }
        let problem = match (owner == action, text.is_empty()) {
            (false, false) => "applies only to",
            (true, true) if owner != DecisionAction::NotAffected => "is required for",
            (true, _) | (false, true) => continue,
        };
        return Err(AppError::invalid(format!(
            "{field} {problem} the action '{}'",
            owner.as_str()
        )));
    }
    Ok(match action {
        DecisionAction::Accept => Action::Accept,
        DecisionAction::NotAffected if value.is_empty() || JUSTIFICATIONS.contains(&&*value) => {
            Action::NotAffected(value)
        }
        DecisionAction::NotAffected => return Err(unknown("justification", &JUSTIFICATIONS)),
        DecisionAction::Assign => Action::Assign(value),
        DecisionAction::Ticket => Action::Ticket(ticket_endpoint(cx, caller, &value)?),
    })
}

/// Resolves a ticket's endpoint. A role that is limited to teams reaches only their endpoints.
fn ticket_endpoint(cx: &Context, caller: &Identity, text: &str) -> Result<String, AppError> {
    let found = notices::endpoint_id(cx, &caller.account, text);
    let Some(own) = cx.team_limit(caller, Permission::CreateVulnAnnotation)? else { return found };
    let mut teams = cx.handle().read(|view| team::list(view, &caller.account))?;
    teams.retain(|team| own.contains(&team.name));
    // A missing endpoint returns the same error, which hides the names of other endpoints.
    found.ok().filter(|id| teams.iter().any(|team| team.endpoints.contains(id))).ok_or_else(|| {
        let text = "the notification endpoint is not an endpoint of your teams; use an ID from \
                    'kedgectl team list -o json', or ask an administrator to add the endpoint to \
                    your team";
        Rejection::new(RejectionCode::Forbidden, text).into()
    })
}

fn parse_terms(reason: &str, expires_at: Option<&str>) -> Result<Terms, AppError> {
    let expires_at = expires_at.map(|text| time("expires_at", text)).transpose()?;
    Ok(Terms { reason: reason.trim().to_owned(), expires_at })
}

async fn get_decision(
    cx: &Context,
    caller: &Identity,
    GetDecision { id }: GetDecision,
) -> Result<api::Decision, AppError> {
    let teams = cx.team_limit(caller, Permission::GetVulnAnnotation)?;
    let row = cx.handle().read(|view| state::get(view, &caller.account, id))?;
    let row = row.filter(|row| is_within(row, &teams));
    let missing =
        || Rejection::of(RejectionCode::DecisionNotFound, message::decision_not_found(&id));
    let row = row.ok_or_else(missing)?;

    let repositories = match teams {
        Some(_) => Vec::new(),
        None => cx.system().matcher().covered_repositories(&row).await?,
    };
    Ok(api::Decision { repositories, ..to_decision(row, cx.now()) })
}

async fn edit_decision(
    cx: &Context,
    caller: &Identity,
    EditDecision { id, body }: EditDecision,
) -> Result<api::Decision, AppError> {
    let api::EditRequest { revision, reason, expires_at } = body;
    let (account, terms) = (caller.account.clone(), parse_terms(&reason, expires_at.as_deref())?);
    check_present_teams(cx, caller, id).await?;
    change(cx, caller, Change::Edit { account, id, revision, terms }).await
}

/// Refuses to extend a decision whose assets have since moved to a team outside the caller's role.
/// The state checks only the teams at the time of the decision.
async fn check_present_teams(cx: &Context, caller: &Identity, id: u64) -> Result<(), AppError> {
    let limit = cx.team_limit(caller, Permission::UpdateVulnAnnotation)?;
    let row = cx.handle().read(|view| state::get(view, &caller.account, id))?;
    let row = row.filter(|row| is_within(row, &limit));
    let Some((row, teams)) = row.zip(limit) else { return Ok(()) };
    let own = cx.team_assets(&caller.account, teams).await?;
    if cx.system().estate().reaches_other_assets(&row, own).await? {
        let text = format!(
            "decision {id} now covers assets outside your teams; make a new decision for your own \
             assets"
        );
        return Err(Rejection::new(RejectionCode::Forbidden, text).into());
    }
    Ok(())
}

async fn review_decision(
    cx: &Context,
    caller: &Identity,
    ReviewDecision { id, body }: ReviewDecision,
) -> Result<api::Decision, AppError> {
    let api::ReviewRequest { revision, approve: is_approved, comment } = body;
    let account = caller.account.clone();
    if is_approved {
        check_present_teams(cx, caller, id).await?;
    }
    change(cx, caller, Change::Review { account, id, revision, is_approved, comment }).await
}

async fn revoke_decision(
    cx: &Context,
    caller: &Identity,
    RevokeDecision { id }: RevokeDecision,
) -> Result<api::Decision, AppError> {
    change(cx, caller, Change::Revoke { account: caller.account.clone(), id }).await
}

async fn change(
    cx: &Context,
    caller: &Identity,
    change: Change,
) -> Result<api::Decision, AppError> {
    match cx.change(caller.caller(), change).await? {
        Answer::Decision(row) => Ok(to_decision(*row, cx.now())),
        Answer::Done => Err(AppError::unexpected("a decision")),
    }
}
