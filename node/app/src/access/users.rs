//! Users and their passwords.
//!
//! `anchore` contains most handlers. `kedge` creates a user with a chosen role. This module
//! contains the lookups and conversions that they share.

pub(super) mod anchore;
pub(super) mod kedge;

use crate::Context;
use crate::error::AppError;
use crate::identity::Identity;
use kedge_api::anchore::users::{GrantType, UnifiedRole, User, UserKind, UserTeamRole};
use kedge_model::account::{self as model, NO_PASSWORD};
use kedge_model::command::{Command, Response};
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::role::{HeldRole, Profile, RoleOrigin};
use kedge_model::team_role::TeamRole;
use kedge_model::tokens::AccountName;
use kedge_state::user;

pub(super) fn user_not_found() -> AppError {
    Rejection::new(RejectionCode::UserNotFound, "User not found").into()
}

/// Returns a user of this account, or a 404 error. Checks no permission.
pub(super) fn find_user(
    cx: &Context,
    account: &AccountName,
    name: &str,
) -> Result<model::User, AppError> {
    let found = cx.handle().read(|view| user::user(view, name));
    found?.filter(|user| user.account == *account).ok_or_else(user_not_found)
}

async fn change_user(
    cx: &Context,
    caller: &Identity,
    command: Command,
) -> Result<model::User, AppError> {
    let Response::User(user) = cx.propose(caller.caller(), command).await? else {
        return Err(AppError::unexpected("a user"));
    };
    Ok(*user)
}

pub(super) fn has_password(user: &model::User) -> bool {
    user.password_hash != NO_PASSWORD
}

fn role_to_api(held: HeldRole) -> UnifiedRole {
    let HeldRole { member, through } = held;
    let (granter, grant_type) = match through {
        RoleOrigin::Grant => (None, GrantType::Direct),
        RoleOrigin::Group { is_provided: false } => {
            (Some(member.granted_by), GrantType::GroupMembership)
        }
        RoleOrigin::Group { is_provided: true } => {
            (Some(member.granted_by), GrantType::SsoGroupMembership)
        }
    };
    UnifiedRole {
        role_name: member.role.as_str().to_owned(),
        domain_name: member.account.0,
        granter,
        grant_type,
        granted_at: member.granted_at,
    }
}

fn team_role_to_api(TeamRole { account, team, role, .. }: TeamRole) -> UserTeamRole {
    UserTeamRole { role, team, account: account.0 }
}

fn to_api(profile: Profile) -> User {
    let Profile { user: row, held, team_roles, provider, is_administrator, has_trust_rule } =
        profile;
    let kedge_limited = row.account.is_admin() && !is_administrator;
    let with_password = has_password(&row);
    User {
        username: row.name,
        account_name: row.account.0,
        kind: if provider.is_some() { UserKind::Saml } else { UserKind::Native },
        source: provider.clone(),
        created_at: row.created_at,
        last_updated: row.last_updated,
        idp_name: provider,
        password_last_updated: with_password.then_some(row.password_updated_at),
        unified_roles: held.into_iter().map(role_to_api).collect(),
        kedge_limited,
        kedge_trust_rule: has_trust_rule,
        kedge_team_roles: team_roles.into_iter().map(team_role_to_api).collect(),
    }
}
