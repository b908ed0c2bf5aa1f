//! Subjects of changes to user groups: which roles, in which accounts, were granted or revoked.
//!
//! These texts are replicated state: rewording one needs a new cluster version.

use crate::group;
use crate::row::StateError;
use kedge_model::group::{Change, Group, GroupRole};
use kedge_model::team_role::{self, Holder};
use kedge_storage::kv::View;

/// Returns the subject of a change. It reads the state `before` the change, because a revoked role
/// no longer exists afterward.
pub(super) fn subject(before: &dyn View, change: &Change) -> Result<String, StateError> {
    let id = match change {
        Change::Create { name, .. } => return Ok(name.clone()),
        Change::Describe { id, .. }
        | Change::Delete { id }
        | Change::AddRoles { id, .. }
        | Change::RemoveRoles { id, .. }
        | Change::AddUsers { id, .. }
        | Change::RemoveUsers { id, .. } => id,
    };
    let group = group::get(before, id)?;
    let group = group.as_ref();
    let name = group.map_or("(unknown)", |group| group.name.as_str());
    Ok(match change {
        Change::Create { .. } | Change::Describe { .. } => format!("group {name}"),
        Change::Delete { .. } => format!("group {name}: {}", roles(group, |_| true)),
        Change::AddRoles { account, roles, .. } => {
            format!("group {name}: {} in {account}", roles.join(", "))
        }
        Change::RemoveRoles { roles: ids, accounts, .. } => {
            let is_revoked =
                |role: &GroupRole| ids.contains(&role.id) || accounts.contains(&role.account);
            format!("group {name}: {}", roles(group, is_revoked))
        }
        Change::AddUsers { users, .. } | Change::RemoveUsers { users, .. } => {
            format!("{} in group {name}: {}", users.join(" "), roles(group, |_| true))
        }
    })
}

fn roles(group: Option<&Group>, is_listed: impl Fn(&GroupRole) -> bool) -> String {
    let listed = group.into_iter().flat_map(|group| &group.roles).filter(|role| is_listed(role));
    let listed: Vec<String> = listed.map(|it| format!("{} in {}", it.role, it.account)).collect();
    if listed.is_empty() { "no roles".to_owned() } else { listed.join(", ") }
}

/// Returns the subject of a change to a role in a team.
pub(super) fn team_subject(
    before: &dyn View,
    change: &team_role::Change,
) -> Result<String, StateError> {
    let of = match change {
        team_role::Change::Grant { of, .. } | team_role::Change::Revoke { of } => of,
        team_role::Change::AddImage(command) => return Ok(command.digest.to_string()),
    };

    let holder = match &of.holder {
        Holder::User(name) => name.clone(),
        Holder::Group(id) => {
            let group = group::get(before, id)?;
            format!("group {}", group.as_ref().map_or("(unknown)", |group| group.name.as_str()))
        }
    };
    Ok(format!("{holder}: {} in team {}", of.role, of.team))
}
