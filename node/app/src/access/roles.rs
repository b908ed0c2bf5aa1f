//! Built-in and custom roles, and their members.
//!
//! This module looks up, grants and revokes roles for the handlers in `anchore` and `kedge`.
//! Callers see memberships only in accounts where they may list them, and their own memberships.

pub(super) mod anchore;
pub(super) mod kedge;

use crate::Context;
use crate::access::accounts;
use crate::error::AppError;
use crate::identity::{Identity, Need};
use kedge_artifact::time::Timestamp;
use kedge_model::account::{Account, Role, User};
use kedge_model::own_role::{self, AnyRole};
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::role::{self, HeldRole, Member, Profile};
use kedge_model::tokens::AccountName;
use kedge_model::tokens::Caller;
use kedge_state::row::StateError;
use kedge_state::{account, own_role as custom_roles, role as state, user};

#[derive(Default)]
struct MemberFilter {
    account: Option<AccountName>,
    role: Option<String>,
    user: Option<String>,
}

impl MemberFilter {
    /// Compares the role and the user, but not the account.
    fn matches(&self, HeldRole { member, .. }: &HeldRole) -> bool {
        self.role.as_ref().is_none_or(|role| role == member.role.as_str())
            && self.user.as_ref().is_none_or(|user| *user == member.user)
    }
}

pub(super) struct NewMember {
    pub user: String,
    /// The account in which the role applies.
    pub account: AccountName,
    pub role: String,
    pub expires_at: Option<Timestamp>,
}

/// Returns the scope of an API key with this name. A custom role cannot be one.
pub(super) fn key_scope(name: &str) -> Result<Role, AppError> {
    let limiting = Role::ALL.into_iter().filter(|role| *role != Role::Administrator);
    let mut scopes = limiting.chain([Role::ReadAll]);
    let known = scopes.clone().map(Role::as_str);

    scopes.find(|role| role.as_str() == name).ok_or_else(|| {
        let known = known.collect::<Vec<_>>().join(", ");
        AppError::not_found("role_not_found", format!("Role not found; available roles: {known}"))
    })
}

/// Returns a user with their current roles, in one account or in all accounts.
pub(super) fn profile(
    cx: &Context,
    user: User,
    account: Option<&AccountName>,
) -> Result<Profile, AppError> {
    let now = cx.now();
    let mut profiles = cx.handle().read(|view| state::show(view, vec![user], account, now))?;
    profiles.pop().ok_or_else(|| AppError::unexpected("a user"))
}

/// Returns the caller's roles, each with its account. Fails with 401 if the user has been deleted.
fn caller_roles(
    cx: &Context,
    caller: &Identity,
) -> Result<Vec<(HeldRole, Option<Account>)>, AppError> {
    let now = cx.now();
    cx.handle().read(|view| {
        let user = user::user(view, &caller.user)?;
        let user = user.ok_or(AppError::Unauthenticated)?;
        let held = state::of_user(view, &user, None, now)?;
        let with_account = |held: HeldRole| {
            let account = account::get(view, &held.member.account)?;
            Ok((held, account))
        };
        held.into_iter().map(with_account).collect()
    })
}

/// Returns the role members in the filter's account, or in all accounts where the caller may list
/// them.
async fn role_members(
    cx: &Context,
    caller: &Identity,
    filter: MemberFilter,
) -> Result<Vec<HeldRole>, AppError> {
    let accounts = match &filter.account {
        Some(account) => {
            let need = Need::In(account.clone(), Permission::ListRoleMembers);
            cx.authorize(caller, &need)?;
            accounts::existing_account(cx, account).await?;
            vec![account.clone()]
        }
        None => permitted_accounts(cx, caller, Permission::ListRoleMembers)?,
    };
    let now = cx.now();
    cx.read_blocking(move |handle| {
        let mut found = Vec::new();
        for account in accounts {
            found.extend(handle.read(|view| state::of_account(view, &account, now))?);
        }
        found.retain(|member| filter.matches(member));
        Ok::<_, StateError>(found)
    })
    .await
}

/// Returns the accounts in which the caller has a permission.
fn permitted_accounts(
    cx: &Context,
    caller: &Identity,
    permission: Permission,
) -> Result<Vec<AccountName>, AppError> {
    let now = cx.now();
    let known = cx.handle().read(|view| {
        if caller.is_administrator {
            let all = account::list(view)?;
            return Ok::<_, StateError>(all.into_iter().map(|account| account.name).collect());
        }
        let Some(user) = user::user(view, &caller.user)? else {
            return Ok(Vec::new());
        };
        let held = state::of_user(view, &user, None, now)?;
        Ok(held.into_iter().map(|held| held.member.account).collect())
    });
    let mut accounts: Vec<AccountName> = known?;
    accounts.sort_unstable();
    accounts.dedup();
    accounts.retain(|account| cx.authorize(caller, &Need::In(account.clone(), permission)).is_ok());
    Ok(accounts)
}

/// Grants a role. Fails with 403 if the role has a permission that the caller lacks.
pub(super) async fn grant_role(
    cx: &Context,
    caller: &Identity,
    new: NewMember,
) -> Result<Member, AppError> {
    let need = Need::In(new.account.clone(), Permission::CreateRoleMember);
    cx.authorize(caller, &need)?;
    let NewMember { user, account, role: name, expires_at } = new;
    match provide_role(cx, &name).await? {
        AnyRole::BuiltIn(role) => {
            let change = role::Change::Grant { user, account, role, expires_at };
            let role::Answer::Granted(member) = cx.change(caller.caller(), change).await? else {
                return Err(AppError::unexpected("a member"));
            };
            Ok(member.into())
        }
        role @ AnyRole::Custom(_) => {
            let change =
                own_role::Change::Grant { user: user.clone(), account, role: name, expires_at };
            let own_role::Answer::Granted(grant) = cx.change(caller.caller(), change).await? else {
                return Err(AppError::unexpected("a member"));
            };
            let own_role::CustomGrant { account, granted_at, granted_by, expires_at, .. } = grant;
            Ok(Member { user, account, role, granted_at, granted_by, expires_at })
        }
    }
}

pub(super) async fn revoke_role(
    cx: &Context,
    caller: &Identity,
    user: &str,
    account: AccountName,
    name: &str,
) -> Result<(), AppError> {
    cx.authorize(caller, &Need::In(account.clone(), Permission::DeleteRoleMember))?;
    let user = user.to_owned();
    match find_role(cx, name)? {
        AnyRole::BuiltIn(role) => {
            cx.change(caller.caller(), role::Change::Revoke { user, account, role }).await?;
        }
        AnyRole::Custom(_) => {
            let role = name.to_owned();
            cx.change(caller.caller(), own_role::Change::Revoke { user, account, role }).await?;
        }
    }
    Ok(())
}

/// Returns the built-in roles, followed by the custom roles.
fn all_roles(cx: &Context) -> Result<Vec<AnyRole>, AppError> {
    let custom = cx.handle().read(custom_roles::list)?.into_iter().map(AnyRole::Custom);
    Ok(Role::ALL.into_iter().map(AnyRole::BuiltIn).chain(custom).collect())
}

/// Anchore's role for its Kubernetes and ECS agents.
const INVENTORY_AGENT: &str = "inventory-agent";

/// Like [`find_role`], but creates [`INVENTORY_AGENT`] as a custom role at its first grant. A built-in role would
/// replace the custom one that an operator may already have defined.
pub(super) async fn provide_role(cx: &Context, name: &str) -> Result<AnyRole, AppError> {
    let found = find_role(cx, name);
    if found.is_ok() || name != INVENTORY_AGENT {
        return found;
    }

    let permissions =
        [Permission::RegisterIntegration, Permission::ReportHealth, Permission::SyncInventory];
    let change = own_role::Change::Put {
        name: name.to_owned(),
        description: "Report the inventory of a cluster".to_owned(),
        permissions: permissions.map(|permission| permission.as_str().to_owned()).into(),
    };
    cx.change(Caller::Node(cx.system().node()), change).await?;
    find_role(cx, name)
}

/// Returns the built-in or custom role with this name, or a 404 error.
pub(super) fn find_role(cx: &Context, name: &str) -> Result<AnyRole, AppError> {
    if let Some(role) = cx.handle().read(|view| custom_roles::named(view, name))? {
        return Ok(role);
    }
    let known = all_roles(cx)?;
    let known: Vec<&str> = known.iter().map(AnyRole::as_str).collect();
    let text = format!("Role not found; available roles: {}", known.join(", "));
    Err(Rejection::new(RejectionCode::RoleNotFound, text).into())
}
