//! The kedge API for role members, custom roles and explanations of access decisions.

use crate::Context;
use crate::access::roles;
use crate::access::roles::{MemberFilter, NewMember};
use crate::access::users::user_not_found;
use crate::error::AppError;
use crate::handler::{Handlers, time};
use crate::identity::{Identity, Need};
use kedge_api::kedge::roles::{
    AccessQuery, AccessReport, DeleteRole, ExplainAccess, GetOwnPermissions, GrantRequest,
    GrantRole, ListAccountsMembers, ListOwnAccounts, Member, MemberList, MembersQuery, Operations,
    OwnAccounts, OwnPermissions, PutRole, RoleReport, RoleRequest,
};
use kedge_api::names::check_user_name;
use kedge_model::account::{AccountState, Role};
use kedge_model::own_role::{self, AnyRole};
use kedge_model::permission::Permission;
use kedge_model::role::{HeldRole, RoleOrigin};
use kedge_model::team_role::TEAM_PERMISSIONS;
use kedge_model::tokens::{AccountName, Caller};
use kedge_state::{access, account, administrator, role as state, team_role, user};

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(list_accounts_members)
        .add(grant_role)
        .add(explain_access)
        .add(list_own_accounts)
        .add(get_own_permissions)
        .add(put_role)
        .add(delete_role)
}

fn member_to_api(HeldRole { member: row, through }: HeldRole) -> Member {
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

fn members_to_api(rows: Vec<HeldRole>) -> Vec<Member> {
    rows.into_iter().map(member_to_api).collect()
}

async fn list_accounts_members(
    cx: &Context,
    caller: &Identity,
    ListAccountsMembers { query }: ListAccountsMembers,
) -> Result<MemberList, AppError> {
    let MembersQuery { account, role, username } = query;
    role.as_deref().map(|name| roles::find_role(cx, name)).transpose()?;
    let filter = MemberFilter { account: account.map(AccountName), role, user: username };
    let found = roles::role_members(cx, caller, filter).await?;
    Ok(MemberList { members: members_to_api(found) })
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
    Ok(member_to_api(roles::grant_role(cx, caller, new).await?.into()))
}

async fn explain_access(
    cx: &Context,
    caller: &Identity,
    ExplainAccess { query }: ExplainAccess,
) -> Result<AccessReport, AppError> {
    let AccessQuery { permission, username, account } = query;
    let user = username.unwrap_or_else(|| caller.user.clone());
    let account = account.map_or_else(|| caller.account.clone(), AccountName);
    let permission = Permission::named(&permission).ok_or_else(|| {
        AppError::invalid(
            "permission must be an action name as shown in authorization errors, such as \
             getImage",
        )
    })?;
    let may_list = Need::In(account.clone(), Permission::ListRoleMembers);
    let list_access = cx.authorize(caller, &may_list);
    if user != caller.user {
        list_access.as_ref().map_err(|_| user_not_found())?;
    }
    let now = cx.now();
    let row = cx.handle().read(|view| user::user(view, &user))?;
    let row = row.ok_or_else(user_not_found)?;
    let may_get = Need::In(row.account.clone(), Permission::GetUser);
    let is_visible =
        user == caller.user || row.account == account || cx.authorize(caller, &may_get).is_ok();
    let mut roles = roles::all_roles(cx)?;
    // Any role would be a better suggestion than that of an administrator.
    roles.retain(|role| role.permits(permission));
    if roles.len() > 1 {
        roles.retain(|role| *role != Role::Administrator.into());
    }

    cx.handle().read(|view| {
        let subject = Caller::User { user: row.name.clone(), account: row.account.clone() };
        let decision = access::check(view, &subject, &account, permission, now)?;
        let held = state::of_user(view, &row, Some(&account), now)?;
        let teams = team_role::teams(view, &user, &account, permission, now)?;
        // A user of another account without a role here must look like a missing user.
        if held.is_empty() && teams.is_empty() && !is_visible {
            return Err(user_not_found());
        }
        let members = match list_access {
            Ok(()) => Some(state::of_account(view, &account, now)?),
            Err(_) => None,
        };
        let permits = |held: &HeldRole| held.member.role.permits(permission);
        let reason = match &decision {
            Err(rejection) if teams.is_empty() => rejection.message.clone(),
            Err(_) => format!("allowed only for the assets of the team {}", teams.join(" and ")),
            Ok(_) if administrator::is_administrator(view, &row)? => {
                "allowed by the role administrator".to_owned()
            }
            Ok(_) => {
                let granting = held.iter().filter(|held| permits(held));
                let mut granting: Vec<&str> = granting.map(|it| it.member.role.as_str()).collect();
                granting.sort_unstable();
                granting.dedup();
                format!("allowed by the role {} in {account}", granting.join(" and "))
            }
        };
        let others = |held: &HeldRole| permits(held) && held.member.user != user;
        Ok(AccessReport {
            username: user.clone(),
            permission: permission.as_str().to_owned(),
            account: account.0.clone(),
            allowed: decision.is_ok() || !teams.is_empty(),
            reason,
            roles: roles.iter().map(|role| role.as_str().to_owned()).collect(),
            held: members_to_api(held),
            holders: members
                .map(|members| members.into_iter().filter(others).map(member_to_api).collect()),
        })
    })
}

async fn list_own_accounts(
    cx: &Context,
    caller: &Identity,
    _: ListOwnAccounts,
) -> Result<OwnAccounts, AppError> {
    let (held, now) = (roles::caller_roles(cx, caller)?, cx.now());
    cx.handle().read(|view| {
        let mut accounts = Vec::new();
        for row in account::list(view)? {
            let has_role = held.iter().any(|(role, _)| role.member.account == row.name)
                || !team_role::held(view, &caller.user, &row.name, now)?.is_empty();
            if has_role && row.state == AccountState::Enabled {
                accounts.push(row.name.0);
            }
        }
        Ok(OwnAccounts { accounts })
    })
}

async fn get_own_permissions(
    cx: &Context,
    caller: &Identity,
    _: GetOwnPermissions,
) -> Result<OwnPermissions, AppError> {
    let (user, account, now) = (&caller.user, &caller.account, cx.now());
    let mut own =
        OwnPermissions { administrator: caller.reaches_all_accounts(), ..Default::default() };
    cx.handle().read(|view| {
        for &permission in Permission::ALL.iter().filter(|it| caller.is_in_scope(account, **it)) {
            let name = permission.as_str().to_owned();
            if caller.is_administrator
                || access::check(view, &caller.caller(), account, permission, now)?.is_ok()
            {
                own.permissions.push(name);
            } else if TEAM_PERMISSIONS.contains(&permission)
                && !team_role::teams(view, user, account, permission, now)?.is_empty()
            {
                own.team_permissions.push(name);
            }
        }
        Ok::<_, AppError>(())
    })?;
    Ok(own)
}

async fn put_role(
    cx: &Context,
    caller: &Identity,
    PutRole { role_name: name, body }: PutRole,
) -> Result<RoleReport, AppError> {
    let RoleRequest { description, permissions } = body;
    check_user_name(&name).map_err(AppError::invalid)?;
    let change = own_role::Change::Put { name, description, permissions };
    let own_role::Answer::Role(role) = cx.change(caller.caller(), change).await? else {
        return Err(AppError::unexpected("a role"));
    };
    let role = AnyRole::Custom(role);
    Ok(RoleReport {
        name: role.as_str().to_owned(),
        description: role.description().to_owned(),
        permissions: role.permissions().map(|permission| permission.as_str().to_owned()).collect(),
    })
}

async fn delete_role(
    cx: &Context,
    caller: &Identity,
    DeleteRole { role_name: name }: DeleteRole,
) -> Result<(), AppError> {
    cx.change(caller.caller(), own_role::Change::Delete { name }).await?;
    Ok(())
}
