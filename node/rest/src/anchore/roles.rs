//! Roles, and who has them where.

use super::accounts::account;
use crate::frame::dispatch::Handlers;
use crate::frame::errors::Failure;
use kedge_api::anchore::roles::{
    AccountRole, AddRoleUser, DeleteMemberQuery, DeleteRoleUser, DomainQuery, GetRole,
    ListRoleMembers, ListRoles, ListUserRoles, MyRoles, Operations, Role, RoleMember,
    RoleMembership, RolePermission, RoleSummary, UserRolesQuery,
};
use kedge_app::App;
use kedge_app::identity::Identity;
use kedge_app::roles::{MemberFilter, NewMember};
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

fn needed(domain: Option<AccountName>) -> Result<AccountName, Failure> {
    let missing = || Failure::Malformed("'domain_name' is a required property".to_owned());
    domain.ok_or_else(missing)
}

async fn my_roles(app: &App, caller: &Identity, _: MyRoles) -> Result<Vec<AccountRole>, Failure> {
    let own = app.own_roles(caller).await?;
    let shown =
        |(HeldRole { member: row, .. }, of): (HeldRole, Option<model::Account>)| AccountRole {
            for_account: row.account.0.clone(),
            domain_name: row.account.0,
            roles: role(&row.role),
            account: of.map(account),
        };
    Ok(own.into_iter().map(shown).collect())
}

async fn list_roles(app: &App, _: &Identity, _: ListRoles) -> Result<Vec<RoleSummary>, Failure> {
    let summary = |role: AnyRole| RoleSummary {
        name: role.as_str().to_owned(),
        description: role.description().to_owned(),
    };
    Ok(app.roles()?.into_iter().map(summary).collect())
}

async fn get_role(
    app: &App,
    _: &Identity,
    GetRole { role_name: name }: GetRole,
) -> Result<Role, Failure> {
    Ok(role(&app.any_role(&name)?))
}

async fn list_role_members(
    app: &App,
    caller: &Identity,
    ListRoleMembers { role_name: name, query }: ListRoleMembers,
) -> Result<Vec<RoleMember>, Failure> {
    let DomainQuery { for_account, domain_name } = query;
    let account = domain(domain_name, for_account);
    app.any_role(&name)?;
    let filter = MemberFilter { account, role: Some(name), user: None };
    let members = app.role_members(caller, filter).await?;
    Ok(members.into_iter().map(|held| member(held.member)).collect())
}

async fn add_role_user(
    app: &App,
    caller: &Identity,
    AddRoleUser { role_name: name, body }: AddRoleUser,
) -> Result<RoleMember, Failure> {
    let RoleMember { username, for_account, domain_name, created_at: _ } = body;
    let account = needed(domain(domain_name, for_account))?;
    let new = NewMember { user: username, account, role: name, expires_at: None };
    Ok(member(app.grant_role(caller, new).await?))
}

async fn delete_role_user(
    app: &App,
    caller: &Identity,
    DeleteRoleUser { role_name: name, query }: DeleteRoleUser,
) -> Result<(), Failure> {
    let DeleteMemberQuery { username, for_account, domain_name } = query;
    let account = needed(domain(domain_name, for_account))?;
    app.revoke_role(caller, &username, account, &name).await?;
    Ok(())
}

async fn list_user_roles(
    app: &App,
    caller: &Identity,
    ListUserRoles { username, query }: ListUserRoles,
) -> Result<Vec<RoleMembership>, Failure> {
    let UserRolesQuery { for_account, domain_name, role } = query;
    let account = domain(domain_name, for_account);
    role.as_deref().map(|name| app.any_role(name)).transpose()?;
    let filter = MemberFilter { account, role, user: None };
    let membership = |HeldRole { member: row, .. }: HeldRole| RoleMembership {
        role: row.role.as_str().to_owned(),
        for_account: row.account.0.clone(),
        domain_name: row.account.0,
        created_at: row.granted_at,
    };
    let held = app.roles_of(caller, filter, &username).await?;
    Ok(held.into_iter().map(membership).collect())
}
