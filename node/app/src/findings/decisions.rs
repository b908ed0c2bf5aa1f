//! Triage decisions: one action on any number of findings.

mod convert;
mod draft;
mod token;

use super::waivers::approval::check_approver;
use super::{fixes, notices};
use crate::Context;
use crate::access::team_limits::TeamLimit;
use crate::error::AppError;
use crate::handler::{Handlers, time, unknown};
use crate::identity::Identity;
use crate::limits::NOTICE_ASSETS_MAX;
use convert::{describe, summarize, to_action, to_status};
use draft::{Draft, draft, preview_decision, preview_request};
use kedge_api::kedge::decisions as api;
use kedge_api::kedge::decisions::{
    CreateDecision, DECISION_PAGE_DEFAULT, DECISION_PAGE_MAX, DecisionAction, DecisionStatus,
    EditDecision, GetDecision, JUSTIFICATIONS, ListDecisions, Operations, ReviewDecision,
    RevokeDecision,
};
use kedge_model::decision::{Action, Answer, Change, Create, Decision, Status, Terms};
use kedge_model::limits::DECISIONS_SIZE_MAX;
use kedge_model::message;
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::triage::{Notice, TICKET_EVENT};
use kedge_state::{decision as state, team};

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
    Ok(api::DecisionList {
        decisions: page.map(|row| describe(cx, row)).collect::<Result<_, _>>()?,
        total,
    })
}

pub(super) fn is_within(row: &Decision, limit: &TeamLimit) -> bool {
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

    let mut decision = describe(cx, row.clone())?;
    if let Some(request) = &mut decision.request {
        request.preview = preview_request(cx, caller, &row, &repositories).await?;
    }
    Ok(api::Decision { repositories, ..decision })
}

async fn edit_decision(
    cx: &Context,
    caller: &Identity,
    EditDecision { id, body }: EditDecision,
) -> Result<api::Decision, AppError> {
    let api::EditRequest { revision, reason, expires_at } = body;
    edit(cx, caller, id, revision, parse_terms(&reason, expires_at.as_deref())?).await
}

pub(super) async fn edit(
    cx: &Context,
    caller: &Identity,
    id: u64,
    revision: u32,
    terms: Terms,
) -> Result<api::Decision, AppError> {
    check_present_teams(cx, caller, id, Permission::UpdateVulnAnnotation).await?;
    change(cx, caller, Change::Edit { account: caller.account.clone(), id, revision, terms }).await
}

/// Refuses to extend a decision whose assets have since moved to a team outside the caller's role.
/// The state checks only the teams at the time of the decision.
async fn check_present_teams(
    cx: &Context,
    caller: &Identity,
    id: u64,
    permission: Permission,
) -> Result<(), AppError> {
    let limit = cx.team_limit(caller, permission)?;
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
    review(cx, caller, id, revision, is_approved, comment).await
}

pub(super) async fn review(
    cx: &Context,
    caller: &Identity,
    id: u64,
    revision: u32,
    is_approved: bool,
    comment: String,
) -> Result<api::Decision, AppError> {
    let account = caller.account.clone();
    if is_approved {
        check_present_teams(cx, caller, id, Permission::ApproveVulnAnnotation).await?;

        let row = cx.handle().read(|view| state::get(view, &account, id))?;
        check_approver(cx, caller, &row.as_ref().map(requesters).unwrap_or_default())?;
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

/// Another user's edit of a pending decision does not make its creator a second user.
fn requesters(row: &Decision) -> Vec<&str> {
    let creator = (row.status == Status::Pending).then_some(&row.created_by);
    row.request.iter().map(|request| &request.by).chain(creator).map(String::as_str).collect()
}

async fn change(
    cx: &Context,
    caller: &Identity,
    change: Change,
) -> Result<api::Decision, AppError> {
    match cx.change(caller.caller(), change).await? {
        Answer::Decision(row) => describe(cx, *row),
        Answer::Done => Err(AppError::unexpected("a decision")),
    }
}
