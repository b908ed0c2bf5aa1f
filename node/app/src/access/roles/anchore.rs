//! The Anchore API for roles and their members.

use crate::Context;
use crate::access::accounts;
use crate::access::roles;
use crate::access::roles::{MemberFilter, NewMember};
use crate::access::users::user_not_found;
use crate::error::AppError;
use crate::handler::Handlers;
use crate::identity::{Identity, Need};
use kedge_api::anchore::roles::{
    AccountRole, AddRoleUser, DeleteMemberQuery, DeleteRoleUser, DomainQuery, GetRole,
    ListRoleMembers, ListRoles, ListUserRoles, MyRoles, Operations, Role, RoleMember,
    RoleMembership, RolePermission, RoleSummary, UserRolesQuery,
};
use kedge_model::account as model;
use kedge_model::own_role::AnyRole;
use kedge_model::permission::Permission;
use kedge_model::role::{self as row, HeldRole};
use kedge_model::tokens::AccountName;
use kedge_state::user;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(my_roles)
        .add(list_roles)
        .add(get_role)
        .add(list_role_members)
        .add(add_role_user)
        .add(delete_role_user)
        .add(list_user_roles)
}

fn role_to_api(role: &AnyRole) -> Role {
    let permission = |permission: Permission| RolePermission {
        action: permission.as_str().to_owned(),
        target: "*".to_owned(),
    };
    Role {
        name: role.as_str().to_owned(),
        description: role.description().to_owned(),
        permissions: role.permissions().map(permission).collect(),
        immutable: matches!(role, AnyRole::BuiltIn(_)),
    }
}

fn member_to_api(row: row::Member) -> RoleMember {
    RoleMember {
        username: row.user,
        for_account: Some(row.account.0.clone()),
        domain_name: Some(row.account.0),
        created_at: Some(row.granted_at.to_string()),
    }
}

/// Returns the account of a request. `for_account` is the API contract's older name for the field.
fn domain(domain_name: Option<String>, for_account: Option<String>) -> Option<AccountName> {
    domain_name.or(for_account).map(AccountName)
}

fn require_domain(domain: Option<AccountName>) -> Result<AccountName, AppError> {
    let missing = || AppError::Malformed("'domain_name' is a required property".to_owned());
    domain.ok_or_else(missing)
}

async fn my_roles(
    cx: &Context,
    caller: &Identity,
    _: MyRoles,
) -> Result<Vec<AccountRole>, AppError> {
    let memberships = roles::caller_roles(cx, caller)?;
    let to_api =
        |(HeldRole { member: row, .. }, account): (HeldRole, Option<model::Account>)| AccountRole {
            for_account: row.account.0.clone(),
            domain_name: row.account.0,
            roles: role_to_api(&row.role),
            account: account.map(accounts::to_api),
        };
    Ok(memberships.into_iter().map(to_api).collect())
}

async fn list_roles(
    cx: &Context,
    _: &Identity,
    _: ListRoles,
) -> Result<Vec<RoleSummary>, AppError> {
    let summary = |role: AnyRole| RoleSummary {
        name: role.as_str().to_owned(),
        description: role.description().to_owned(),
    };
    Ok(roles::all_roles(cx)?.into_iter().map(summary).collect())
}

async fn get_role(
    cx: &Context,
    _: &Identity,
    GetRole { role_name: name }: GetRole,
) -> Result<Role, AppError> {
    Ok(role_to_api(&roles::find_role(cx, &name)?))
}

async fn list_role_members(
    cx: &Context,
    caller: &Identity,
    ListRoleMembers { role_name: name, query }: ListRoleMembers,
) -> Result<Vec<RoleMember>, AppError> {
    let DomainQuery { for_account, domain_name } = query;
    let account = domain(domain_name, for_account);
    roles::find_role(cx, &name)?;
    let filter = MemberFilter { account, role: Some(name), user: None };
    let members = roles::role_members(cx, caller, filter).await?;
    Ok(members.into_iter().map(|held| member_to_api(held.member)).collect())
}

async fn add_role_user(
    cx: &Context,
    caller: &Identity,
    AddRoleUser { role_name: name, body }: AddRoleUser,
) -> Result<RoleMember, AppError> {
    let RoleMember { username, for_account, domain_name, created_at: _ } = body;
    let account = require_domain(domain(domain_name, for_account))?;
    let new = NewMember { user: username, account, role: name, expires_at: None };
    roles::grant_role(cx, caller, new).await.map(member_to_api)
}

async fn delete_role_user(
    cx: &Context,
    caller: &Identity,
    DeleteRoleUser { role_name: name, query }: DeleteRoleUser,
) -> Result<(), AppError> {
    let DeleteMemberQuery { username, for_account, domain_name } = query;
    let account = require_domain(domain(domain_name, for_account))?;
    roles::revoke_role(cx, caller, &username, account, &name).await
}

async fn list_user_roles(
    cx: &Context,
    caller: &Identity,
    ListUserRoles { username, query }: ListUserRoles,
) -> Result<Vec<RoleMembership>, AppError> {
    let UserRolesQuery { for_account, domain_name, role } = query;
    let account = domain(domain_name, for_account);
    role.as_deref().map(|name| roles::find_role(cx, name)).transpose()?;
    let mut found = if username == caller.user {
        roles::caller_roles(cx, caller)?.into_iter().map(|(held, _)| held).collect()
    } else {
        let all = MemberFilter { user: Some(username.clone()), ..MemberFilter::default() };
        let found = roles::role_members(cx, caller, all).await?;
        let row = cx.handle().read(|view| user::user(view, &username))?;
        let is_managed = row.is_some_and(|user| {
            cx.authorize(caller, &Need::In(user.account, Permission::GetUser)).is_ok()
        });
        // A user who is not visible to the caller must look like a missing user.
        if found.is_empty() && !is_managed {
            return Err(user_not_found());
        }
        found
    };
    let filter = MemberFilter { account, role, user: Some(username) };
    found.retain(|held| {
        filter.matches(held)
            && filter.account.as_ref().is_none_or(|account| *account == held.member.account)
    });
    let membership = |HeldRole { member: row, .. }: HeldRole| RoleMembership {
        role: row.role.as_str().to_owned(),
        for_account: row.account.0.clone(),
        domain_name: row.account.0,
        created_at: row.granted_at,
        kedge_expires_at: row.expires_at,
    };
    Ok(found.into_iter().map(membership).collect())
}
