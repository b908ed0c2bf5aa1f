//! Roles, and who has them where.

use crate::Context;
use crate::access::accounts::anchore::account;
use crate::access::roles;
use crate::access::roles::{MemberFilter, NewMember};
use crate::error::AppError;
use crate::handler::Handlers;
use crate::identity::Identity;
use kedge_api::anchore::roles::{
    AccountRole, AddRoleUser, DeleteMemberQuery, DeleteRoleUser, DomainQuery, GetRole,
    ListRoleMembers, ListRoles, ListUserRoles, MyRoles, Operations, Role, RoleMember,
    RoleMembership, RolePermission, RoleSummary, UserRolesQuery,
};
use kedge_model::account as model;
use kedge_model::own_role::AnyRole;
use kedge_model::role::{self as row, HeldRole};
use kedge_model::tokens::AccountName;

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

fn role(role: &AnyRole) -> Role {
    let permission = |permission: kedge_model::permission::Permission| RolePermission {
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

fn member(row: row::Member) -> RoleMember {
    RoleMember {
        username: row.user,
        for_account: Some(row.account.0.clone()),
        domain_name: Some(row.account.0),
        created_at: Some(row.granted_at.to_string()),
    }
}

/// The contract's new name of the account, or its old one.
fn domain(domain_name: Option<String>, for_account: Option<String>) -> Option<AccountName> {
    domain_name.or(for_account).map(AccountName)
}

fn needed(domain: Option<AccountName>) -> Result<AccountName, AppError> {
    let missing = || AppError::Malformed("'domain_name' is a required property".to_owned());
    domain.ok_or_else(missing)
}

async fn my_roles(
    cx: &Context,
    caller: &Identity,
    _: MyRoles,
) -> Result<Vec<AccountRole>, AppError> {
    let own = roles::own_roles(cx, caller).await?;
    let shown =
        |(HeldRole { member: row, .. }, of): (HeldRole, Option<model::Account>)| AccountRole {
            for_account: row.account.0.clone(),
            domain_name: row.account.0,
            roles: role(&row.role),
            account: of.map(account),
        };
    Ok(own.into_iter().map(shown).collect())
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
    Ok(roles::roles(cx)?.into_iter().map(summary).collect())
}

async fn get_role(
    cx: &Context,
    _: &Identity,
    GetRole { role_name: name }: GetRole,
) -> Result<Role, AppError> {
    Ok(role(&roles::any_role(cx, &name)?))
}

async fn list_role_members(
    cx: &Context,
    caller: &Identity,
    ListRoleMembers { role_name: name, query }: ListRoleMembers,
) -> Result<Vec<RoleMember>, AppError> {
    let DomainQuery { for_account, domain_name } = query;
    let account = domain(domain_name, for_account);
    roles::any_role(cx, &name)?;
    let filter = MemberFilter { account, role: Some(name), user: None };
    let members = roles::role_members(cx, caller, filter).await?;
    Ok(members.into_iter().map(|held| member(held.member)).collect())
}

async fn add_role_user(
    cx: &Context,
    caller: &Identity,
    AddRoleUser { role_name: name, body }: AddRoleUser,
) -> Result<RoleMember, AppError> {
    let RoleMember { username, for_account, domain_name, created_at: _ } = body;
    let account = needed(domain(domain_name, for_account))?;
    let new = NewMember { user: username, account, role: name, expires_at: None };
    Ok(member(roles::grant_role(cx, caller, new).await?))
}

async fn delete_role_user(
    cx: &Context,
    caller: &Identity,
    DeleteRoleUser { role_name: name, query }: DeleteRoleUser,
) -> Result<(), AppError> {
    let DeleteMemberQuery { username, for_account, domain_name } = query;
    let account = needed(domain(domain_name, for_account))?;
    roles::revoke_role(cx, caller, &username, account, &name).await?;
    Ok(())
}

async fn list_user_roles(
    cx: &Context,
    caller: &Identity,
    ListUserRoles { username, query }: ListUserRoles,
) -> Result<Vec<RoleMembership>, AppError> {
    let UserRolesQuery { for_account, domain_name, role } = query;
    let account = domain(domain_name, for_account);
    role.as_deref().map(|name| roles::any_role(cx, name)).transpose()?;
    let filter = MemberFilter { account, role, user: None };
    let membership = |HeldRole { member: row, .. }: HeldRole| RoleMembership {
        role: row.role.as_str().to_owned(),
        for_account: row.account.0.clone(),
        domain_name: row.account.0,
        created_at: row.granted_at,
    };
    let held = roles::roles_of(cx, caller, filter, &username).await?;
    Ok(held.into_iter().map(membership).collect())
}
