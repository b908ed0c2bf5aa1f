//! Teams and their rules.

use crate::apply::{Result, Work, reject};
use crate::row::{self, StateError, rows};
use crate::{notification, team_role, triage};
use kedge_model::account::Account;
use kedge_model::limits::{
    TEAM_NAME_BYTES_MAX, TEAM_RULES_BYTES_MAX, TEAMS_MAX, TRIAGE_NAME_BYTES_MAX,
};
use kedge_model::message::{self, Message};
use kedge_model::rejection::RejectionCode;
use kedge_model::team::{Answer, Change, Team, TeamRule, TeamRules, is_team_name};
use kedge_model::tokens::AccountName;
use kedge_storage::keyspaces::{Key, Keyspace};
use kedge_storage::kv::View;

rows! {
    Team => Teams, 1, "team", [];
    TeamRules => TeamRules, 1, "team rules", [];
}

/// From this cluster version, an endpoint loses its default events when a team names it.
pub(crate) const OWN_ENDPOINTS_LEVEL: u32 = 28;

type Read<T> = std::result::Result<T, StateError>;

fn teams(account: &AccountName) -> Key {
    Key::new(Keyspace::Teams).text(&account.0)
}

fn rules_of(account: &AccountName) -> Key {
    Key::new(Keyspace::TeamRules).text(&account.0)
}

/// Returns the teams that have settings, sorted by name.
pub fn list(view: &dyn View, account: &AccountName) -> Read<Vec<Team>> {
    row::all(view, &teams(account))
}

pub fn get(view: &dyn View, account: &AccountName, name: &str) -> Read<Option<Team>> {
    row::get(view, teams(account).text(name))
}

pub fn rules(view: &dyn View, account: &AccountName) -> Read<TeamRules> {
    Ok(row::get(view, rules_of(account))?.unwrap_or_default())
}

/// Returns the first problem in a list of rules.
#[must_use]
pub fn check_rules(rules: &[TeamRule]) -> Option<Message> {
    let mut bytes = 0;
    for (position, rule) in (1..).zip(rules) {
        let TeamRule { team, repository, label, cluster, namespace, namespace_label } = rule;
        let conditions = [repository, label, cluster, namespace, namespace_label];
        if conditions.iter().all(|it| it.is_empty()) {
            return Some(message::team_rule_without_condition(&position));
        }
        if team.is_empty() && label.is_empty() == namespace_label.is_empty() {
            return Some(message::team_rule_without_team(&position));
        }
        if !team.is_empty() && !is_team_name(team) {
            return Some(invalid_name(team));
        }
        // Each text is stored with its length.
        bytes += conditions.iter().chain([&team]).map(|it| it.len() + 2).sum::<usize>();
    }
    (bytes > TEAM_RULES_BYTES_MAX).then(|| message::team_rules_too_large(&TEAM_RULES_BYTES_MAX))
}

pub(crate) fn invalid_name(name: &str) -> Message {
    let shown = crate::apply::cut(name, TRIAGE_NAME_BYTES_MAX);
    message::team_name_invalid(&shown, &TEAM_NAME_BYTES_MAX)
}

pub(crate) fn apply(work: &mut Work<'_, '_>, change: &Change) -> Result<Answer> {
    match change {
        Change::Put { account, team } => put(work, account, team)?,
        Change::Delete { account, name } => {
            let rules = rules(&work.txn, account)?.rules;
            if let Some(index) = rules.iter().position(|rule| rule.team == *name) {
                return reject(RejectionCode::Invalid, message::team_has_rule(name, &(index + 1)));
            }
            let revoked_count = team_role::revoke_team(work, account, name)?;
            if revoked_count == 0 && get(&work.txn, account, name)?.is_none() {
                return reject(RejectionCode::TeamNotFound, message::team_not_found());
            }
            row::delete(&mut work.txn, teams(account).text(name))?;
        }
        Change::SetRules { account, rules: new, revision } => {
            triage::check_account(work, account)?;
            team_role::covers_account(work, account)?;
            if let Some(problem) = check_rules(new) {
                return reject(RejectionCode::Invalid, problem);
            }
            let known = rules(&work.txn, account)?.revision;
            if revision.is_some_and(|revision| revision != known) {
                return reject(RejectionCode::VersionConflict, message::team_rules_changed());
            }
            let new = TeamRules { rules: new.clone(), revision: known.wrapping_add(1) };
            row::put(&mut work.txn, rules_of(account), &new)?;
            return Ok(Answer::Revision(new.revision));
        }
    }
    Ok(Answer::Done)
}

fn put(work: &mut Work<'_, '_>, account: &AccountName, team: &Team) -> Result<()> {
    triage::check_account(work, account)?;
    if !is_team_name(&team.name) {
        return reject(RejectionCode::Invalid, invalid_name(&team.name));
    }
    triage::check_text("description", &team.description)?;
    let known = get(&work.txn, account, &team.name)?;
    if known.is_none() && row::keys(&work.txn, &teams(account), TEAMS_MAX)?.len() >= TEAMS_MAX {
        return reject(RejectionCode::Limit, message::too_many_teams(&TEAMS_MAX));
    }
    let before = known.map(|known| known.endpoints).unwrap_or_default();
    triage::check_endpoints(work, account, &before, &team.endpoints)?;
    if work.knows(OWN_ENDPOINTS_LEVEL) {
        for id in team.endpoints.iter().filter(|id| !before.contains(id)) {
            notification::drop_default_events(work, account, id)?;
        }
    }
    Ok(row::put(&mut work.txn, teams(account).text(&team.name), team)?)
}

/// Stops the endpoints of existing teams from receiving the events of other teams.
pub(crate) fn migrate_endpoints(work: &mut Work<'_, '_>) -> Result<()> {
    for account in row::all::<Account>(&work.txn, &Key::new(Keyspace::Accounts))? {
        for id in list(&work.txn, &account.name)?.iter().flat_map(|team| &team.endpoints) {
            notification::drop_default_events(work, &account.name, id)?;
        }
    }
    Ok(())
}
