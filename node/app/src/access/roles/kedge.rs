//! Members of roles, and why somebody may do something or not.

use crate::Context;
use crate::access::roles;
use crate::access::roles::{MemberFilter, NewMember};
use crate::error::AppError;
use crate::handler::{Handlers, time};
use crate::identity::Identity;
use kedge_api::kedge::roles::{
    AccessQuery, AccessReport, DeleteRole, ExplainAccess, GrantRequest, GrantRole,
    ListAccountsMembers, Member, MemberList, MembersQuery, Operations, PutRole, RoleReport,
    RoleRequest,
};
use kedge_model::own_role::AnyRole;
use kedge_model::role::{HeldRole, RoleOrigin};
use kedge_model::tokens::AccountName;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(list_accounts_members)
        .add(grant_role)
        .add(explain_access)
        .add(put_role)
        .add(delete_role)
}

fn member(HeldRole { member: row, through }: HeldRole) -> Member {
    let (granted_by, group) = match through {
        RoleOrigin::Grant => (Some(row.granted_by).filter(|name| !name.is_empty()), None),
        RoleOrigin::Group { .. } => (None, Some(row.granted_by)),
    };
    Member {
        username: row.user,
        role: row.role.as_str().to_owned(),
        account: row.account.0,
        granted_at: row.granted_at,
        granted_by,
        group,
        expires_at: row.expires_at,
    }
}

fn members(rows: Vec<HeldRole>) -> Vec<Member> {
    rows.into_iter().map(member).collect()
}

async fn list_accounts_members(
    cx: &Context,
    caller: &Identity,
    ListAccountsMembers { query }: ListAccountsMembers,
) -> Result<MemberList, AppError> {
    let MembersQuery { account, role, username } = query;
    role.as_deref().map(|name| roles::any_role(cx, name)).transpose()?;
    let filter = MemberFilter { account: account.map(AccountName), role, user: username };
    let found = roles::role_members(cx, caller, filter).await?;
    Ok(MemberList { members: members(found) })
}

async fn grant_role(
    cx: &Context,
    caller: &Identity,
    GrantRole { body }: GrantRole,
) -> Result<Member, AppError> {
    let GrantRequest { username, role, account, expires_at } = body;
    let new = NewMember {
        user: username,
        account: account.map_or_else(|| caller.account.clone(), AccountName),
        role,
        expires_at: expires_at.map(|text| time("expires_at", &text)).transpose()?,
    };
    Ok(member(roles::grant_role(cx, caller, new).await?.into()))
}

async fn explain_access(
    cx: &Context,
    caller: &Identity,
    ExplainAccess { query }: ExplainAccess,
) -> Result<AccessReport, AppError> {
    let AccessQuery { permission, username, account } = query;
    let user = username.unwrap_or_else(|| caller.user.clone());
    let account = account.map_or_else(|| caller.account.clone(), AccountName);
    let report = roles::explain_access(cx, caller, &user, account, &permission).await?;
    Ok(AccessReport {
        username: report.user,
        permission: report.permission.as_str().to_owned(),
        account: report.account.0,
        allowed: report.allowed,
        reason: report.reason,
        roles: report.roles,
        held: members(report.held),
        holders: report.holders.map(members),
    })
}

async fn put_role(
    cx: &Context,
    caller: &Identity,
    PutRole { role_name: name, body }: PutRole,
) -> Result<RoleReport, AppError> {
    let RoleRequest { description, permissions } = body;
    let role: AnyRole = roles::put_role(cx, caller, name, description, permissions).await?;
    Ok(RoleReport {
        name: role.as_str().to_owned(),
        description: role.description().to_owned(),
        permissions: role.permissions().map(|it| it.as_str().to_owned()).collect(),
    })
}

async fn delete_role(
    cx: &Context,
    caller: &Identity,
    DeleteRole { role_name: name }: DeleteRole,
) -> Result<(), AppError> {
    roles::delete_role(cx, caller, &name).await?;
    Ok(())
}
