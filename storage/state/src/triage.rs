//! Triage settings and saved views, and the checks that decisions and teams share with them.

use crate::apply::{Result, Work, reject};
use crate::row::{self, StateError, at, rows};
use crate::{approval, notification, team, team_role};
use kedge_model::account::Account;
use kedge_model::limits::{
    NOTICE_ENDPOINTS_MAX, SAVED_VIEWS_MAX, TARGET_DAYS_MAX, TRIAGE_NAME_BYTES_MAX,
    TRIAGE_TEXT_BYTES_MAX,
};
use kedge_model::message;
use kedge_model::permission::Permission;
use kedge_model::rejection::RejectionCode;
use kedge_model::tokens::{AccountName, Caller};
use kedge_model::triage::{Answer, Change, SavedView, Settings, Targets};
use kedge_storage::keyspaces::{Key, Keyspace};
use kedge_storage::kv::View;

rows! {
    Settings => TriageSettings, 1, "triage settings", [];
    SavedView => SavedViews, 1, "saved view", [];
}

type Read<T> = std::result::Result<T, StateError>;

fn settings_of(account: &AccountName) -> Key {
    Key::new(Keyspace::TriageSettings).text(&account.0)
}

fn views_of(account: &AccountName) -> Key {
    Key::new(Keyspace::SavedViews).text(&account.0)
}

/// Names that differ only in case are the same view.
fn view_key(account: &AccountName, name: &str) -> Key {
    views_of(account).text(&name.to_ascii_lowercase())
}

pub fn settings(view: &dyn View, account: &AccountName) -> Read<Settings> {
    Ok(row::get(view, settings_of(account))?.unwrap_or_default())
}

/// Returns the saved views, sorted by name.
pub fn views(view: &dyn View, account: &AccountName) -> Read<Vec<SavedView>> {
    row::all(view, &views_of(account))
}

pub fn saved_view(view: &dyn View, account: &AccountName, name: &str) -> Read<Option<SavedView>> {
    row::get(view, view_key(account, name))
}

pub(crate) fn apply(work: &mut Work<'_, '_>, change: &Change) -> Result<Answer> {
    match change {
        Change::SetSettings { account, settings } => set_settings(work, account, settings)?,
        Change::PutView { account, name, filter, endpoints } => {
            let view = SavedView {
                name: name.clone(),
                filter: filter.clone(),
                endpoints: endpoints.clone(),
                updated_by: author(work),
                updated_at: work.at(),
            };
            put_view(work, account, &view)?;
            return Ok(Answer::View(Box::new(view)));
        }
        Change::DeleteView { account, name } => {
            let Some(known) = saved_view(&work.txn, account, name)? else {
                return reject(RejectionCode::ViewNotFound, message::view_not_found());
            };
            if !known.endpoints.is_empty() {
                work.allow(account, Permission::UpdateNotificationEndpointConfiguration)?;
            }
            row::delete(&mut work.txn, view_key(account, name))?;
        }
        Change::Send { account, notice } => {
            allow_notice(work, account, &notice.endpoints)?;
            notification::send_notice(work, account, notice)?;
        }
    }
    Ok(Answer::Done)
}

fn allow_notice(work: &Work<'_, '_>, account: &AccountName, endpoints: &[String]) -> Result<()> {
    let Some(teams) = team_role::allow(work, account, Permission::CreateVulnAnnotation)? else {
        return Ok(());
    };
    let mut own = Vec::new();
    for name in teams {
        own.extend(team::get(&work.txn, account, &name)?.into_iter().flat_map(|it| it.endpoints));
    }
    match endpoints.iter().all(|id| own.contains(id)) {
        true => Ok(()),
        false => reject(RejectionCode::Forbidden, message::notice_exceeds_teams()),
    }
}

fn set_settings(work: &mut Work<'_, '_>, account: &AccountName, new: &Settings) -> Result<()> {
    check_account(work, account)?;
    let Targets { exploited, critical, high, medium, low } = new.targets;
    if [exploited, critical, high, medium, low].iter().flatten().any(|it| *it > TARGET_DAYS_MAX) {
        return reject(RejectionCode::Limit, message::target_too_long(&TARGET_DAYS_MAX));
    }
    // A user whose decisions need approval must not be able to lift that requirement.
    if settings(&work.txn, account)?.requires_approval != new.requires_approval {
        work.allow(account, Permission::CreateRoleMember)?;
        if work.knows(kedge_model::approval::LEVEL) {
            approval::end_vex_exemption(work, account)?;
        }
    }
    Ok(row::put(&mut work.txn, settings_of(account), new)?)
}

fn put_view(work: &mut Work<'_, '_>, account: &AccountName, view: &SavedView) -> Result<()> {
    check_account(work, account)?;
    check_name("name", &view.name)?;
    check_text("filter", &view.filter)?;
    let known = saved_view(&work.txn, account, &view.name)?;
    let count = row::keys(&work.txn, &views_of(account), SAVED_VIEWS_MAX)?.len();
    if known.is_none() && count >= SAVED_VIEWS_MAX {
        return reject(RejectionCode::Limit, message::too_many_views(&SAVED_VIEWS_MAX));
    }
    let before = known.map(|known| known.endpoints).unwrap_or_default();
    // The filter of a notification rule determines what leaves the account.
    if !(before.is_empty() && view.endpoints.is_empty()) {
        work.allow(account, Permission::UpdateNotificationEndpointConfiguration)?;
    }
    check_endpoints(work, account, &before, &view.endpoints)?;
    Ok(row::put(&mut work.txn, view_key(account, &view.name), view)?)
}

/// Returns the name of the calling user; empty for a node.
pub(crate) fn author(work: &Work<'_, '_>) -> String {
    match &work.entry.caller {
        Caller::User { user, .. } => user.clone(),
        Caller::Node(_) => String::new(),
    }
}

/// Refuses a change that would close findings without the approval that the account requires.
pub(crate) fn check_no_approval(work: &Work<'_, '_>, account: &AccountName) -> Result<()> {
    match settings(&work.txn, account)?.requires_approval {
        true => reject(RejectionCode::ApprovalRequired, message::approval_required()),
        false => Ok(()),
    }
}

pub(crate) fn check_account(work: &Work<'_, '_>, account: &AccountName) -> Result<()> {
    match row::get::<Account>(&work.txn, at::account(account))? {
        Some(_) => Ok(()),
        None => reject(RejectionCode::AccountNotFound, message::account_not_found()),
    }
}

pub(crate) fn check_name(field: &str, name: &str) -> Result<()> {
    // A name may be a segment of a URL's path, where dots alone have another meaning.
    let is_blank = name.chars().all(|c| c.is_whitespace() || c == '.');
    if is_blank || name.len() > TRIAGE_NAME_BYTES_MAX || name.contains(char::is_control) {
        let text = message::triage_name_invalid(&field, &TRIAGE_NAME_BYTES_MAX);
        return reject(RejectionCode::Invalid, text);
    }
    Ok(())
}

pub(crate) fn check_text(field: &str, text: &str) -> Result<()> {
    if text.len() > TRIAGE_TEXT_BYTES_MAX {
        let text = message::triage_text_too_long(&field, &TRIAGE_TEXT_BYTES_MAX);
        return reject(RejectionCode::Limit, text);
    }
    Ok(())
}

/// Checks the endpoints that were added to a list. A deleted endpoint may stay in it.
pub(crate) fn check_endpoints(
    work: &Work<'_, '_>,
    account: &AccountName,
    before: &[String],
    endpoints: &[String],
) -> Result<()> {
    if endpoints.len() > NOTICE_ENDPOINTS_MAX {
        let text = message::too_many_notice_endpoints(&NOTICE_ENDPOINTS_MAX);
        return reject(RejectionCode::Limit, text);
    }
    for id in endpoints.iter().filter(|id| !before.contains(id)) {
        if notification::endpoint(&work.txn, account, id)?.is_none() {
            return reject(RejectionCode::EndpointNotFound, message::endpoint_not_found());
        }
    }
    Ok(())
}
