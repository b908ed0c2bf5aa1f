//! Trust rules and their users.

use crate::apply::{Result, Work, cut, reject};
use crate::row::{self, StateError, rows};
use crate::{account, own_role, role, team_role, triage, user};
use kedge_model::account::Role;
use kedge_model::limits::{SUBJECT_BYTES_MAX, TRUST_RULES_MAX};
use kedge_model::message;
use kedge_model::rejection::RejectionCode;
use kedge_model::team_role::{Holder, TeamRole};
use kedge_model::tokens::AccountName;
use kedge_model::trust::{Answer, Change, TrustRule};
use kedge_storage::keyspaces::{Key, Keyspace};
use kedge_storage::kv::View;

rows! {
    TrustRule => TrustRules, 1, "trust rule", [];
}

type Read<T> = std::result::Result<T, StateError>;

fn all() -> Key {
    Key::new(Keyspace::TrustRules)
}

/// Returns all rules, sorted by name.
pub fn list(view: &dyn View) -> Read<Vec<TrustRule>> {
    row::all(view, &all())
}

pub fn get(view: &dyn View, name: &str) -> Read<Option<TrustRule>> {
    row::get(view, all().text(name))
}

pub(crate) fn apply(work: &mut Work<'_, '_>, change: &Change) -> Result<Answer> {
    match change {
        Change::Put { rule, account, role, team } => {
            let rule = put(work, rule, account)?;
            grant(work, &rule.name, account, role, team.as_ref())?;
            Ok(Answer::Rule(Box::new(rule)))
        }
        Change::Delete { name } => {
            existing(work, name)?;
            if let Some(user) = user::user(&work.txn, name)? {
                account::remove_user(work, &user)?;
            }
            Ok(Answer::Done)
        }
        Change::RecordOwner { name, last_updated, owner_id } => {
            let mut rule = existing(work, name)?;
            if rule.owner_id.is_none() && rule.last_updated == *last_updated {
                rule.owner_id = Some(cut(owner_id, SUBJECT_BYTES_MAX));
                row::put(&mut work.txn, all().text(name), &rule)?;
            }
            Ok(Answer::Rule(Box::new(rule)))
        }
    }
}

fn existing(work: &Work<'_, '_>, name: &str) -> Result<TrustRule> {
    match get(&work.txn, name)? {
        Some(rule) => Ok(rule),
        None => reject(RejectionCode::UserNotFound, message::trust_rule_not_found(&name)),
    }
}

/// Stores a rule with a new user, so that nothing remains of the rights of a rule that it replaces.
fn put(work: &mut Work<'_, '_>, rule: &TrustRule, account: &AccountName) -> Result<TrustRule> {
    triage::check_account(work, account)?;
    if let Err(cause) = rule.check() {
        return reject(RejectionCode::Invalid, message::trust_rule_invalid(&cause));
    }

    let known = get(&work.txn, &rule.name)?;
    if let Some(user) = user::user(&work.txn, &rule.name)? {
        if known.is_none() || user.account != *account {
            return reject(RejectionCode::UserExists, message::trust_rule_name_taken(&rule.name));
        }
        account::remove_user(work, &user)?;
    }
    if row::keys(&work.txn, &all(), TRUST_RULES_MAX)?.len() >= TRUST_RULES_MAX {
        return reject(RejectionCode::Limit, message::too_many_trust_rules(&TRUST_RULES_MAX));
    }

    // Access tokens name this time, so each version of a rule needs its own.
    let earliest = known.map_or(work.at(), |known| known.last_updated.plus_ms(1));
    let rule = TrustRule { owner_id: None, last_updated: earliest.max(work.at()), ..rule.clone() };
    row::put(&mut work.txn, all().text(&rule.name), &rule)?;
    user::write_bare(work, account, &rule.name)?;
    Ok(rule)
}

fn grant(
    work: &mut Work<'_, '_>,
    user: &str,
    account: &AccountName,
    role: &str,
    team: Option<&String>,
) -> Result<()> {
    let user = user.to_owned();
    let account = account.clone();

    match (team.cloned(), Role::named(role)) {
        (Some(team), _) => {
            let of = TeamRole { account, team, holder: Holder::User(user), role: role.to_owned() };
            let change = kedge_model::team_role::Change::Grant { of, expires_at: None };
            team_role::apply(work, &change).map(drop)
        }
        (None, Some(role)) => {
            let change = kedge_model::role::Change::Grant { user, account, role, expires_at: None };
            role::apply(work, &change).map(drop)
        }
        (None, None) => {
            let role = role.to_owned();
            let change =
                kedge_model::own_role::Change::Grant { user, account, role, expires_at: None };
            own_role::apply(work, &change).map(drop)
        }
    }
}

/// Rejects a password or key for a rule's user, which would bypass the rule.
pub(crate) fn check_may_have_secret(work: &Work<'_, '_>, name: &str) -> Result<()> {
    if get(&work.txn, name)?.is_some() {
        return reject(RejectionCode::Invalid, message::trust_rule_has_no_secret(&name));
    }
    Ok(())
}

/// Deletes the rule of a deleted user.
pub(crate) fn forget_user(work: &mut Work<'_, '_>, name: &str) -> Result<()> {
    if get(&work.txn, name)?.is_some() {
        row::delete(&mut work.txn, all().text(name))?;
    }
    Ok(())
}
