//! Triage decisions and their life cycle.

use crate::apply::{Result, Work, cut, reject};
use crate::event::{self, Draft};
use crate::row::{self, StateError, rows};
use crate::{notification, team_role, ticket, triage, waiver};
use kedge_artifact::time::Timestamp;
use kedge_model::approval;
use kedge_model::decision::{
    Action, Answer, Change, Create, Decision, Request, Status, Step, StepKind, Terms,
};
use kedge_model::event::EventLevel;
use kedge_model::limits::{
    DECISION_NOTICE_MS, DECISION_STEP_BYTES_MAX, DECISION_STEPS_MAX, DECISIONS_SIZE_MAX,
    TRIAGE_DECISIONS_MAX,
};
use kedge_model::message::{self, Message};
use kedge_model::permission::Permission;
use kedge_model::rejection::RejectionCode;
use kedge_model::ticket::DECISION_DETAIL;
use kedge_model::tokens::AccountName;
use kedge_model::waiver::WaiverId;
use kedge_storage::keyspaces::{Key, Keyspace};
use kedge_storage::kv::View;

rows! {
    Decision => TriageDecisions, 1, "triage decision", [Decision::blobs];
}

type Read<T> = std::result::Result<T, StateError>;

fn decisions(account: &AccountName) -> Key {
    Key::new(Keyspace::TriageDecisions).text(&account.0)
}

fn counter(account: &AccountName, name: &str) -> Key {
    Key::new(Keyspace::DecisionCounters).text(&account.0).text(name)
}

/// Returns an account's decisions, newest first.
pub fn list(view: &dyn View, account: &AccountName) -> Read<Vec<Decision>> {
    row::all(view, &decisions(account))
}

pub fn get(view: &dyn View, account: &AccountName, id: u64) -> Read<Option<Decision>> {
    row::get(view, decisions(account).newest_first(id))
}

/// Returns a number that changes with every change to the account's decisions; 0 if it has none.
pub fn revision(view: &dyn View, account: &AccountName) -> Read<u64> {
    row::counter(view, counter(account, "revision"))
}

/// Returns true if [`Change::CheckExpiry`] would change the decision at `now`.
#[must_use]
pub fn is_expiry_due(decision: &Decision, now: Timestamp) -> bool {
    let notice_ms = if decision.is_reminded { 0 } else { DECISION_NOTICE_MS };
    let is_near = decision.terms.expires_at.is_some_and(|end| end <= now.plus_ms(notice_ms));
    decision.status == Status::Active && is_near
}

pub(crate) fn apply(work: &mut Work<'_, '_>, change: &Change) -> Result<Answer> {
    authorize(work, change)?;
    let decision = match change {
        Change::Create(command) => create(work, command)?,
        Change::Edit { account, id, revision, terms } => {
            edit(work, existing(work, account, *id, Some(*revision))?, terms)?
        }
        Change::Review { account, id, revision, is_approved, comment } => {
            review(work, existing(work, account, *id, Some(*revision))?, *is_approved, comment)?
        }
        Change::Revoke { account, id } => {
            let mut decision = existing(work, account, *id, None)?;
            check_open(&decision)?;
            decision.request = None;
            set_status(&mut decision, Status::Revoked);
            add_step(work, &mut decision, StepKind::Revoked, "")?;
            decision
        }
        Change::CheckExpiry { account, id } => {
            check_expiry(work, existing(work, account, *id, None)?)?
        }
        Change::Settle { account, id, revision } => {
            let known = existing(work, account, *id, None)?;
            Decision { is_settled: known.is_settled || known.revision == *revision, ..known }
        }
    };
    let (account, revision) = (&decision.account, work.fresh());
    row::put(&mut work.txn, decisions(account).newest_first(decision.id), &decision)?;
    row::set_counter(&mut work.txn, counter(account, "revision"), revision)?;
    Ok(Answer::Decision(Box::new(decision)))
}

/// For a caller whose role is limited to teams, the decisions of other teams do not exist.
fn authorize(work: &Work<'_, '_>, change: &Change) -> Result<()> {
    let (account, id, permission) = match change {
        Change::Create(create) => {
            let teams = team_role::allow(work, &create.account, Permission::CreateVulnAnnotation)?;
            return match teams.is_none_or(|teams| create.summary.is_within(create.scope, &teams)) {
                true => Ok(()),
                false => reject(RejectionCode::Forbidden, message::decision_exceeds_teams()),
            };
        }
        Change::Review { account, id, .. } if work.knows(approval::LEVEL) => {
            (account, id, Permission::ApproveVulnAnnotation)
        }
        Change::Edit { account, id, .. } | Change::Review { account, id, .. } => {
            (account, id, Permission::UpdateVulnAnnotation)
        }
        Change::Revoke { account, id } => (account, id, Permission::DeleteVulnAnnotation),
        // Only nodes may propose these.
        Change::CheckExpiry { .. } | Change::Settle { .. } => return Ok(()),
    };
    let Some(teams) = team_role::allow(work, account, permission)? else { return Ok(()) };
    match get(&work.txn, account, *id)?.is_some_and(|it| it.summary.is_within(it.scope, &teams)) {
        true => Ok(()),
        false => reject(RejectionCode::DecisionNotFound, message::decision_not_found(id)),
    }
}

fn existing(
    work: &Work<'_, '_>,
    account: &AccountName,
    id: u64,
    revision: Option<u32>,
) -> Result<Decision> {
    match get(&work.txn, account, id)? {
        None => reject(RejectionCode::DecisionNotFound, message::decision_not_found(&id)),
        Some(known) if revision.is_some_and(|revision| revision != known.revision) => {
            reject(RejectionCode::VersionConflict, message::decision_changed(&id))
        }
        Some(known) => Ok(known),
    }
}

fn check_open(decision: &Decision) -> Result<()> {
    match decision.status {
        Status::Pending | Status::Active | Status::Expired => Ok(()),
        Status::Rejected | Status::Revoked => {
            reject(RejectionCode::DecisionState, message::decision_closed(&decision.id))
        }
    }
}

fn check_terms(work: &Work<'_, '_>, action: &Action, terms: &Terms) -> Result<()> {
    triage::check_text("reason", &terms.reason)?;
    if action.closes_findings() && terms.reason.trim().is_empty() {
        return reject(RejectionCode::Invalid, message::decision_without_reason());
    }
    if terms.expires_at.is_some_and(|end| end <= work.at()) {
        return reject(RejectionCode::Invalid, message::expiry_in_past());
    }
    Ok(())
}

fn create(work: &mut Work<'_, '_>, command: &Create) -> Result<Decision> {
    let Create { account, action, scope, coverage, summary, terms, notice } = command;
    triage::check_account(work, account)?;
    check_terms(work, action, terms)?;
    match action {
        Action::Accept => {}
        Action::NotAffected(justification) => triage::check_text("justification", justification)?,
        Action::Assign(assignee) => triage::check_name("assignee", assignee)?,
        Action::Ticket(endpoint) => notification::check_enabled(work, account, endpoint)?,
    }
    make_room(work, account, summary.size)?;
    let id = row::counter(&work.txn, counter(account, "id"))? + 1;
    row::set_counter(&mut work.txn, counter(account, "id"), id)?;
    if let Some(notice) = notice {
        let mut notice = notice.clone();
        if work.knows(kedge_model::ticket::LEVEL) {
            notice.topic.details.push((DECISION_DETAIL.to_owned(), id.to_string()));
        }
        notification::send_notice(work, account, &notice)?;
    }
    let decision = Decision {
        account: account.clone(),
        id,
        action: action.clone(),
        scope: *scope,
        coverage: *coverage,
        summary: summary.clone(),
        status: Status::Pending,
        terms: terms.clone(),
        request: None,
        created_by: triage::author(work),
        created_at: work.at(),
        history: Vec::new(),
        revision: 0,
        is_settled: true,
        is_reminded: false,
    };
    propose(work, decision, terms, StepKind::Created)
}

/// Checks the account's limits. If it is full, deletes its oldest decision that has ended.
fn make_room(work: &mut Work<'_, '_>, account: &AccountName, size: u64) -> Result<()> {
    let all = list(&work.txn, account)?;
    let is_live = |it: &&Decision| matches!(it.status, Status::Pending | Status::Active);
    if all.iter().filter(is_live).map(|it| it.summary.size).sum::<u64>() + size > DECISIONS_SIZE_MAX
    {
        return reject(RejectionCode::Limit, message::decisions_too_large(&DECISIONS_SIZE_MAX));
    }
    if all.len() >= TRIAGE_DECISIONS_MAX {
        let is_ended = |it: &&Decision| !is_live(it) && it.is_settled && it.request.is_none();
        let Some(oldest) = all.iter().rfind(is_ended) else {
            return reject(
                RejectionCode::Limit,
                message::too_many_triage_decisions(&TRIAGE_DECISIONS_MAX),
            );
        };
        row::delete(&mut work.txn, decisions(account).newest_first(oldest.id))?;
        ticket::forget(work, account, oldest.id)?;
    }
    Ok(())
}

fn edit(work: &mut Work<'_, '_>, decision: Decision, terms: &Terms) -> Result<Decision> {
    check_open(&decision)?;
    check_terms(work, &decision.action, terms)?;
    propose(work, decision, terms, StepKind::Edited)
}

/// Puts terms into effect, or requests their approval. Earlier terms stay in effect meanwhile.
fn propose(
    work: &mut Work<'_, '_>,
    mut decision: Decision,
    terms: &Terms,
    kind: StepKind,
) -> Result<Decision> {
    let settings = triage::settings(&work.txn, &decision.account)?;
    if !(settings.requires_approval && decision.action.closes_findings()) {
        activate(work, &mut decision, terms.clone())?;
        add_step(work, &mut decision, kind, &terms.reason)?;
        return Ok(decision);
    }
    if decision.status == Status::Pending {
        decision.terms = terms.clone();
    }
    decision.request = Some(Request { terms: terms.clone(), by: triage::author(work) });
    add_step(work, &mut decision, StepKind::Requested, &terms.reason)?;
    Ok(decision)
}

fn activate(work: &mut Work<'_, '_>, decision: &mut Decision, terms: Terms) -> Result<()> {
    // An expiry that is not recorded yet has already reopened the findings.
    set_status(decision, decision.status_at(work.at()));
    set_status(decision, Status::Active);
    // A decision for less than the notice period is meant to end soon, and gets no reminder.
    let soon = work.at().plus_ms(DECISION_NOTICE_MS);
    decision.is_reminded = terms.expires_at.is_some_and(|end| end <= soon);
    (decision.terms, decision.request) = (terms, None);
    Ok(waiver::drop_review(work, &decision.account, &WaiverId::Decision(decision.id))?)
}

fn set_status(decision: &mut Decision, status: Status) {
    let changes_effect = (decision.status == Status::Active) != (status == Status::Active);
    decision.is_settled &= !(changes_effect && decision.action.closes_findings());
    decision.status = status;
}

fn review(
    work: &mut Work<'_, '_>,
    mut decision: Decision,
    is_approved: bool,
    comment: &str,
) -> Result<Decision> {
    triage::check_text("comment", comment)?;
    let Some(request) = decision.request.take() else {
        return reject(RejectionCode::DecisionState, message::decision_not_pending(&decision.id));
    };
    if !is_approved {
        if decision.status == Status::Pending {
            set_status(&mut decision, Status::Rejected);
        }
        add_step(work, &mut decision, StepKind::Rejected, comment)?;
        return Ok(decision);
    }
    // Another user's edit of a pending decision does not make its creator a second user.
    let reviewer = triage::author(work);
    let is_creator = decision.status == Status::Pending && decision.created_by == reviewer;
    if request.by == reviewer || is_creator {
        return reject(RejectionCode::OwnRequest, message::decision_own_request(&decision.id));
    }
    check_terms(work, &decision.action, &request.terms)?;
    activate(work, &mut decision, request.terms)?;
    add_step(work, &mut decision, StepKind::Approved, comment)?;
    Ok(decision)
}

fn check_expiry(work: &mut Work<'_, '_>, mut decision: Decision) -> Result<Decision> {
    let end = decision.terms.expires_at.filter(|_| is_expiry_due(&decision, work.at()));
    match end {
        None => {}
        Some(end) if end <= work.at() => {
            set_status(&mut decision, Status::Expired);
            add_step(work, &mut decision, StepKind::Expired, "")?;
        }
        Some(end) => {
            decision.is_reminded = true;
            let text = message::decision_expiring(&decision.id, &title(&decision), &end);
            announce(work, &decision, "user.decision.expiring", text)?;
        }
    }
    Ok(decision)
}

/// Appends to the history and records an event.
fn add_step(
    work: &mut Work<'_, '_>,
    decision: &mut Decision,
    kind: StepKind,
    text: &str,
) -> Result<()> {
    let by = triage::author(work);
    let (id, title) = (&decision.id, &title(decision));
    let (event, message) = match kind {
        StepKind::Created => ("user.decision.created", message::decision_created(id, title, &by)),
        StepKind::Requested => {
            ("user.decision.requested", message::decision_requested(id, title, &by))
        }
        StepKind::Edited => ("user.decision.edited", message::decision_edited(id, title, &by)),
        StepKind::Approved => {
            ("user.decision.approved", message::decision_approved(id, title, &by))
        }
        StepKind::Rejected => {
            ("user.decision.rejected", message::decision_rejected(id, title, &by))
        }
        StepKind::Revoked => ("user.decision.revoked", message::decision_revoked(id, title, &by)),
        StepKind::Expired => ("user.decision.expired", message::decision_expired(id, title)),
    };
    if decision.history.len() >= DECISION_STEPS_MAX {
        decision.history.remove(1);
    }
    let expires_at = latest_terms(decision).expires_at;
    let text = cut(text, DECISION_STEP_BYTES_MAX);
    decision.history.push(Step { kind, at: work.at(), by, text, expires_at });
    decision.revision = decision.revision.wrapping_add(1);
    announce(work, decision, event, message)
}

fn latest_terms(decision: &Decision) -> &Terms {
    decision.request.as_ref().map_or(&decision.terms, |request| &request.terms)
}

/// Returns the first vulnerability and the number of the others, such as `CVE-2021-44228 +2`.
fn title(decision: &Decision) -> String {
    let first = decision.summary.vulnerabilities.first().map_or("", String::as_str);
    match decision.summary.vulnerability_count.saturating_sub(1) {
        0 => first.to_owned(),
        others => format!("{first} +{others}"),
    }
}

fn announce(
    work: &mut Work<'_, '_>,
    decision: &Decision,
    kind: &'static str,
    message: Message,
) -> Result<()> {
    let action = match decision.action {
        Action::Accept => "accept",
        Action::NotAffected(_) => "not_affected",
        Action::Assign(_) => "assign",
        Action::Ticket(_) => "ticket",
    };
    let terms = latest_terms(decision);
    let details = [
        ("action", Some(action.to_owned())),
        ("findings", Some(decision.summary.finding_count.to_string())),
        ("assets", Some(decision.summary.asset_count.to_string())),
        ("expires_at", terms.expires_at.map(|end| end.to_string())),
        ("reason", Some(cut(&terms.reason, DECISION_STEP_BYTES_MAX))),
    ];
    let details = details.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?)));
    let draft = Draft {
        kind,
        level: EventLevel::Info,
        resource: ("decision", &decision.id.to_string()),
        message,
        details: details.collect(),
        service: "policy_engine",
    };
    event::record_for(work, &decision.account, draft)
}
