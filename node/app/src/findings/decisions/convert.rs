//! Converts decisions between their stored form and the API.

use crate::Context;
use crate::error::AppError;
use crate::findings::tickets;
use crate::findings::waivers::to_review;
use kedge_actors::estate::finding_list::FindingTotals;
use kedge_api::kedge::decisions as api;
use kedge_artifact::time::Timestamp;
use kedge_model::decision::{Action, Decision, Scope, Status, StepKind, Summary};
use kedge_model::limits::{DECISION_NAMES_MAX, TRIAGE_NAME_BYTES_MAX};
use kedge_model::waiver::WaiverId;
use kedge_state::waiver;

/// `size` is that of the decision's coverage.
pub(super) fn summarize(totals: &FindingTotals, size: u64) -> Summary {
    let first = |names: &mut dyn Iterator<Item = &String>| -> Vec<String> {
        let short = |name: &String| name[..name.floor_char_boundary(TRIAGE_NAME_BYTES_MAX)].into();
        names.take(DECISION_NAMES_MAX).map(short).collect()
    };
    let mut teams = first(&mut totals.teams.iter());
    teams.extend((totals.teams.len() > teams.len()).then(|| "*".to_owned()));
    Summary {
        finding_count: totals.finding_count(),
        asset_count: totals.assets.len() as u64,
        vulnerability_count: totals.vulnerabilities.len() as u64,
        vulnerabilities: first(&mut totals.vulnerabilities.keys()),
        assets: first(&mut totals.assets.iter()),
        teams,
        size,
    }
}

pub(super) fn to_summary(summary: Summary) -> api::FindingSummary {
    let Summary {
        finding_count,
        asset_count,
        vulnerability_count,
        vulnerabilities,
        assets,
        teams,
        ..
    } = summary;
    api::FindingSummary {
        finding_count,
        vulnerability_count,
        asset_count,
        vulnerabilities,
        assets,
        teams,
    }
}

/// Converts a decision, and adds its issue and its review.
pub(super) fn describe(cx: &Context, row: Decision) -> Result<api::Decision, AppError> {
    let now = cx.now();
    let issue = cx.handle().read(|view| tickets::issue(view, &row.account, row.id))?;

    let review =
        cx.handle().read(|view| waiver::review(view, &row.account, &WaiverId::Decision(row.id)))?;
    let review = review.filter(|_| row.status_at(now) == Status::Active).map(to_review);
    Ok(api::Decision { issue, review, ..to_decision(row, now) })
}

fn to_decision(row: Decision, now: Timestamp) -> api::Decision {
    let (action, status) = (to_action(&row.action), to_status(row.status_at(now)));
    let (justification, assignee, endpoint) = match row.action {
        Action::Accept => (None, None, None),
        Action::NotAffected(why) => (Some(why).filter(|why| !why.is_empty()), None, None),
        Action::Assign(assignee) => (None, Some(assignee), None),
        Action::Ticket(endpoint) => (None, None, Some(endpoint)),
    };
    let history = row.history.into_iter().map(|step| api::DecisionStep {
        event: to_event(step.kind),
        at: step.at,
        by: step.by,
        text: step.text,
        expires_at: step.expires_at,
    });
    api::Decision {
        id: row.id,
        action,
        scope: to_scope(row.scope),
        status,
        reason: row.terms.reason,
        expires_at: row.terms.expires_at,
        justification,
        assignee,
        endpoint,
        issue: None,
        review: None,
        covered: to_summary(row.summary),
        request: row.request.map(|request| api::PendingRequest {
            by: request.by,
            reason: request.terms.reason,
            expires_at: request.terms.expires_at,
            preview: None,
        }),
        created_by: row.created_by,
        created_at: row.created_at,
        revision: row.revision,
        history: history.collect(),
        repositories: Vec::new(),
    }
}

pub(super) const fn to_action(action: &Action) -> api::DecisionAction {
    match action {
        Action::Accept => api::DecisionAction::Accept,
        Action::NotAffected(_) => api::DecisionAction::NotAffected,
        Action::Assign(_) => api::DecisionAction::Assign,
        Action::Ticket(_) => api::DecisionAction::Ticket,
    }
}

pub(super) const fn to_status(status: Status) -> api::DecisionStatus {
    match status {
        Status::Pending => api::DecisionStatus::Pending,
        Status::Active => api::DecisionStatus::Active,
        Status::Rejected => api::DecisionStatus::Rejected,
        Status::Revoked => api::DecisionStatus::Revoked,
        Status::Expired => api::DecisionStatus::Expired,
    }
}

const fn to_event(kind: StepKind) -> api::DecisionEvent {
    match kind {
        StepKind::Created => api::DecisionEvent::Created,
        StepKind::Requested => api::DecisionEvent::Requested,
        StepKind::Edited => api::DecisionEvent::Edited,
        StepKind::Approved => api::DecisionEvent::Approved,
        StepKind::Rejected => api::DecisionEvent::Rejected,
        StepKind::Revoked => api::DecisionEvent::Revoked,
        StepKind::Expired => api::DecisionEvent::Expired,
    }
}

const fn to_scope(scope: Scope) -> api::DecisionScope {
    match scope {
        Scope::Asset => api::DecisionScope::Asset,
        Scope::Repository => api::DecisionScope::Repository,
        Scope::Team => api::DecisionScope::Team,
        Scope::Account => api::DecisionScope::Account,
    }
}

pub(super) const fn from_scope(scope: Option<api::DecisionScope>) -> Scope {
    match scope {
        Some(api::DecisionScope::Asset) => Scope::Asset,
        Some(api::DecisionScope::Repository) | None => Scope::Repository,
        Some(api::DecisionScope::Team) => Scope::Team,
        Some(api::DecisionScope::Account) => Scope::Account,
    }
}
