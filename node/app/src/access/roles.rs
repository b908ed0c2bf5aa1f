//! Roles and who has them: in accounts where the caller may know it.

pub(crate) mod anchore;
pub(crate) mod kedge;

use crate::Context;
use crate::access::accounts;
use crate::error::AppError;
use crate::identity::{Identity, Need};
use crate::text::check_user_name;
use kedge_artifact::time::Timestamp;
use kedge_model::account::{Account, Role, User};
use kedge_model::command::entities::{Answer, Change};
use kedge_model::command::{Command, Response};
use kedge_model::own_role::{self, AnyRole};
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::role::{self, HeldRole, Member, Profile};
use kedge_model::tokens::AccountName;
use kedge_state::row::StateError;
use kedge_state::{access, account, own_role as own_roles, role as state, user};

/// Which members of roles.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct MemberFilter {
    /// Only in this account.
    pub account: Option<AccountName>,
    /// Only of the role of this name.
    pub role: Option<String>,
    /// Only this user.
    pub user: Option<String>,
}

impl MemberFilter {
    fn takes(&self, HeldRole { member, .. }: &HeldRole) -> bool {
        self.role.as_ref().is_none_or(|role| role == member.role.as_str())
            && self.user.as_ref().is_none_or(|user| *user == member.user)
    }
}

/// A role to be given.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct NewMember {
    /// To whom.
    pub user: String,
    /// Where it holds.
    pub account: AccountName,
    /// The name of the role.
    pub role: String,
    /// When it ends by itself.
    pub expires_at: Option<Timestamp>,
}

/// Why a user may do something or not.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct AccessReport {
    /// Who.
    pub user: String,
    /// Where.
    pub account: AccountName,
    /// What.
    pub permission: Permission,
    /// Whether they may.
    pub allowed: bool,
    /// Why, in words.
    pub reason: String,
    /// Names of roles that allow it.
    pub roles: Vec<String>,
    /// Roles that the user has there.
    pub held: Vec<HeldRole>,
    /// Who else may; `None` when the caller may not know.
    pub holders: Option<Vec<HeldRole>>,
}

/// The role of the contract of this name: only these can limit a key.
///
/// # Errors
/// 404.
pub(crate) fn role_named(name: &str) -> Result<Role, AppError> {
    Role::named(name).ok_or_else(|| {
        let known = Role::ALL.map(Role::as_str).join(", ");
        AppError::not_found("role_not_found", format!("Role not found; available roles: {known}"))
    })
}

fn user_not_found() -> AppError {
    Rejection::new(RejectionCode::UserNotFound, "User not found").into()
}

/// A user with all roles that hold now: in one account, or in all.
pub(crate) fn profile(
    cx: &Context,
    user: User,
    account: Option<&AccountName>,
) -> Result<Profile, AppError> {
    let now = cx.now();
    let mut shown = cx.handle().read(|view| state::show(view, vec![user], account, now))?;
    shown.pop().ok_or_else(|| AppError::unexpected("a user"))
}

/// The caller's own roles, each with its account.
///
/// # Errors
/// 401 when the user was deleted meanwhile.
pub(crate) async fn own_roles(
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

/// Members of roles, in the account that is named or in all where the caller may know them.
///
/// # Errors
/// 403 in an account that is named.
pub(crate) async fn role_members(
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
        None => accounts_with(cx, caller, Permission::ListRoleMembers)?,
    };
    let now = cx.now();
    cx.read_blocking(move |handle| {
        let mut found = Vec::new();
        for account in accounts {
            found.extend(handle.read(|view| state::of_account(view, &account, now))?);
        }
        found.retain(|member| filter.takes(member));
        Ok::<_, StateError>(found)
    })
    .await
}

/// Accounts in which the caller has a permission.
fn accounts_with(
    cx: &Context,
    caller: &Identity,
    permission: Permission,
) -> Result<Vec<AccountName>, AppError> {
    let now = cx.now();
    let known = cx.handle().read(|view| {
        if caller.home.is_admin() {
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

/// Roles of a user: one's own, or those in accounts where the caller may know them.
///
/// # Errors
/// 404 when there is no such user, or nothing of them that the caller may know.
pub(crate) async fn roles_of(
    cx: &Context,
    caller: &Identity,
    mut filter: MemberFilter,
    user: &str,
) -> Result<Vec<HeldRole>, AppError> {
    filter.user = Some(user.to_owned());
    let account = filter.account.clone();
    let in_account =
        |held: &HeldRole| account.as_ref().is_none_or(|account| *account == held.member.account);
    if user == caller.user {
        let own = own_roles(cx, caller).await?.into_iter().map(|(held, _)| held);
        return Ok(own.filter(|held| filter.takes(held) && in_account(held)).collect());
    }
    let all = MemberFilter { user: filter.user.clone(), ..MemberFilter::default() };
    let mut found = role_members(cx, caller, all).await?;
    let known = cx.handle().read(|view| user::user(view, user))?;
    let is_managed = known.is_some_and(|user| {
        cx.authorize(caller, &Need::In(user.account, Permission::GetUser)).is_ok()
    });
    // Whoever is of no concern to the caller might as well not exist.
    if found.is_empty() && !is_managed {
        return Err(user_not_found());
    }
    found.retain(|held| filter.takes(held) && in_account(held));
    Ok(found)
}

/// Gives a user a role.
///
/// # Errors
/// 400 when it would have ended already, 403 also for a role with more permissions than the
/// caller has, 404.
pub(crate) async fn grant_role(
    cx: &Context,
    caller: &Identity,
    new: NewMember,
) -> Result<Member, AppError> {
    let need = Need::In(new.account.clone(), Permission::CreateRoleMember);
    cx.authorize(caller, &need)?;
    let NewMember { user, account, role: name, expires_at } = new;
    let role = any_role(cx, &name)?;
    let change = match role.clone() {
        AnyRole::BuiltIn(role) => {
            Change::Role(role::Change::Grant { user: user.clone(), account, role, expires_at })
        }
        AnyRole::Custom(_) => {
            let user = user.clone();
            Change::OwnRole(own_role::Change::Grant { user, account, role: name, expires_at })
        }
    };
    let answer = change_entity(cx, caller, change).await?;
    if let Answer::Role(role::Answer::Granted(member)) = &answer {
        return Ok(member.clone().into());
    }
    let Answer::OwnRole(own_role::Answer::Granted(grant)) = answer else {
        return Err(AppError::unexpected("a member"));
    };
    let own_role::CustomGrant { account, granted_at, granted_by, expires_at, .. } = grant;
    Ok(Member { user, account, role, granted_at, granted_by, expires_at })
}

/// Takes a role away.
///
/// # Errors
/// 403, 404 also when the user has it not.
pub(crate) async fn revoke_role(
    cx: &Context,
    caller: &Identity,
    user: &str,
    account: AccountName,
    name: &str,
) -> Result<(), AppError> {
    cx.authorize(caller, &Need::In(account.clone(), Permission::DeleteRoleMember))?;
    let user = user.to_owned();
    let change = match any_role(cx, name)? {
        AnyRole::BuiltIn(role) => Change::Role(role::Change::Revoke { user, account, role }),
        AnyRole::Custom(_) => {
            let role = name.to_owned();
            Change::OwnRole(own_role::Change::Revoke { user, account, role })
        }
    };
    change_entity(cx, caller, change).await.map(drop)
}

async fn change_entity(
    cx: &Context,
    caller: &Identity,
    change: Change,
) -> Result<Answer, AppError> {
    let command = Command::Entity(Box::new(change));
    let Response::Entity(answer) = cx.propose(caller.caller(), command).await? else {
        return Err(AppError::unexpected("a role"));
    };
    Ok(*answer)
}

/// All roles: those of the contract, then those that operators made.
///
/// # Errors
/// When the state cannot be read.
pub(crate) fn roles(cx: &Context) -> Result<Vec<AnyRole>, AppError> {
    let own = cx.handle().read(own_roles::list)?;
    Ok(Role::ALL
        .into_iter()
        .map(AnyRole::BuiltIn)
        .chain(own.into_iter().map(AnyRole::Custom))
        .collect())
}

/// The role of this name, whoever made it.
///
/// # Errors
/// 404.
pub(crate) fn any_role(cx: &Context, name: &str) -> Result<AnyRole, AppError> {
    if let Some(role) = cx.handle().read(|view| own_roles::named(view, name))? {
        return Ok(role);
    }
    let known = roles(cx)?;
    let known: Vec<&str> = known.iter().map(AnyRole::as_str).collect();
    let text = format!("Role not found; available roles: {}", known.join(", "));
    Err(Rejection::new(RejectionCode::RoleNotFound, text).into())
}

/// Makes a role, or changes what it allows.
///
/// # Errors
/// 400 for a name of the contract or an unknown permission, 403.
pub(crate) async fn put_role(
    cx: &Context,
    caller: &Identity,
    name: String,
    description: String,
    permissions: Vec<String>,
) -> Result<AnyRole, AppError> {
    cx.allow_system(caller, Permission::ManageRoles)?;
    check_user_name(&name)?;
    let change = own_role::Change::Put { name, description, permissions };
    let answer = change_entity(cx, caller, Change::OwnRole(change)).await?;
    let Answer::OwnRole(own_role::Answer::Role(role)) = answer else {
        return Err(AppError::unexpected("a role"));
    };
    Ok(AnyRole::Custom(role))
}

/// Removes a role that an operator made; whoever has it loses it.
///
/// # Errors
/// 400 for a role of the contract, 403, 404.
pub(crate) async fn delete_role(
    cx: &Context,
    caller: &Identity,
    name: &str,
) -> Result<(), AppError> {
    cx.allow_system(caller, Permission::ManageRoles)?;
    let change = own_role::Change::Delete { name: name.to_owned() };
    change_entity(cx, caller, Change::OwnRole(change)).await.map(drop)
}

/// Why a user may do something or not.
///
/// # Errors
/// 400 for an unknown permission, 403 for another user whose roles the caller may not know, 404.
pub(crate) async fn explain_access(
    cx: &Context,
    identity: &Identity,
    user: &str,
    account: AccountName,
    permission: &str,
) -> Result<AccessReport, AppError> {
    let permission = Permission::named(permission).ok_or_else(|| {
        AppError::invalid(
            "permission must be an action name as shown in authorization errors, such as \
             getImage",
        )
    })?;
    let may_list = Need::In(account.clone(), Permission::ListRoleMembers);
    let may_know = cx.authorize(identity, &may_list);
    if user != identity.user {
        may_know.as_ref().map_err(|_| user_not_found())?;
    }
    let now = cx.now();
    let row = cx.handle().read(|view| user::user(view, user))?;
    let row = row.ok_or_else(user_not_found)?;
    let may_get = Need::In(row.account.clone(), Permission::GetUser);
    let is_visible =
        user == identity.user || row.account == account || cx.authorize(identity, &may_get).is_ok();
    let mut roles = roles(cx)?;
    roles.retain(|role| role.permits(permission));
    cx.handle().read(|view| {
        let caller = Identity::of_user(&row).caller();
        let answer = access::check(view, &caller, &account, permission, now)?;
        let held = state::of_user(view, &row, Some(&account), now)?;
        // A user of another account without a role here must look like a missing user.
        if held.is_empty() && !is_visible {
            return Err(user_not_found());
        }
        let members = match may_know {
            Ok(()) => Some(state::of_account(view, &account, now)?),
            Err(_) => None,
        };
        let permits = |held: &HeldRole| held.member.role.permits(permission);
        let reason = match &answer {
            Err(refusal) => refusal.message.clone(),
            Ok(_) if row.account.is_admin() => {
                "members of the admin account have all permissions".to_owned()
            }
            Ok(_) => {
                let own = held.iter().filter(|held| permits(held));
                let own: Vec<&str> = own.map(|held| held.member.role.as_str()).collect();
                format!("allowed by the role {} in {account}", own.join(" and "))
            }
        };
        let others = |held: &HeldRole| permits(held) && held.member.user != user;
        Ok(AccessReport {
            user: user.to_owned(),
            account: account.clone(),
            permission,
            allowed: answer.is_ok(),
            reason,
            roles: roles.iter().map(|role| role.as_str().to_owned()).collect(),
            held,
            holders: members.map(|members| members.into_iter().filter(others).collect()),
        })
    })
}
