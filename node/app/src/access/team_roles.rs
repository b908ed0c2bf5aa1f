//! Grants and revokes roles that are limited to a team's assets.

use crate::Context;
use crate::access::authentication::login;
use crate::access::roles::find_role;
use crate::error::AppError;
use crate::handler::{Handlers, time};
use crate::identity::Identity;
use kedge_actors::estate::finding_list::AssetFilter;
use kedge_api::kedge::team_roles::{
    GrantTeamRole, ListTeamMembers, Operations, RevokeTeamRole, RevokeTeamRoleQuery,
    TeamGrantRequest, TeamMember, TeamMemberList,
};
use kedge_model::message;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::team::is_team_name;
use kedge_model::team_role::{Answer, Change, Holder, TeamGrant, TeamRole};
use kedge_model::tokens::AccountName;
use kedge_state::row::StateError;
use kedge_state::{group, team, team_role as state};

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().add(list_team_members).add(grant_team_role).add(revoke_team_role)
}

async fn list_team_members(
    cx: &Context,
    caller: &Identity,
    ListTeamMembers { name }: ListTeamMembers,
) -> Result<TeamMemberList, AppError> {
    let (account, now) = (caller.account.clone(), cx.now());
    let mut grants =
        cx.read_blocking(move |it| it.read(|view| state::list(view, &account))).await?;
    grants.retain(|grant| grant.of.team == name && now < grant.end());
    if grants.is_empty() {
        check_team(cx, &caller.account, &name).await?;
    }
    let members = grants.into_iter().map(|grant| to_member(cx, grant));
    let mut members = members.collect::<Result<Vec<_>, _>>()?;
    members.sort_by_cached_key(|it| (it.group.clone(), it.username.clone(), it.role.clone()));
    Ok(TeamMemberList { members })
}

async fn grant_team_role(
    cx: &Context,
    caller: &Identity,
    GrantTeamRole { name: team, body }: GrantTeamRole,
) -> Result<TeamMember, AppError> {
    let TeamGrantRequest { username, group, role, expires_at } = body;
    check_team(cx, &caller.account, &team).await?;
    let holder = find_holder(cx, username, group)?;
    if let Holder::User(name) = &holder
        && login(cx, name)?.is_some_and(|login| login.is_administrator)
    {
        return Err(AppError::invalid(format!(
            "{name} is an administrator, so a team role cannot limit this user; first revoke the \
             role administrator"
        )));
    }
    find_role(cx, &role)?;
    let expires_at = expires_at.map(|text| time("expires_at", &text)).transpose()?;
    let of = TeamRole { account: caller.account.clone(), team, holder, role };
    match cx.change(caller.caller(), Change::Grant { of, expires_at }).await? {
        Answer::Granted(grant) => to_member(cx, grant),
        Answer::Revoked | Answer::Image(_) => Err(AppError::unexpected("a grant")),
    }
}

async fn revoke_team_role(
    cx: &Context,
    caller: &Identity,
    RevokeTeamRole { name: team, query }: RevokeTeamRole,
) -> Result<(), AppError> {
    let RevokeTeamRoleQuery { username, group, role } = query;
    let holder = find_holder(cx, username, group)?;
    let of = TeamRole { account: caller.account.clone(), team, holder, role };
    cx.change(caller.caller(), Change::Revoke { of }).await.map(drop)
}

/// Fails with 404 unless the team has settings, a rule or an asset.
pub(super) async fn check_team(
    cx: &Context,
    account: &AccountName,
    name: &str,
) -> Result<(), AppError> {
    let missing = || {
        let text =
            "team not found; run 'kedgectl team list', or add it with 'kedgectl team rule add'";
        Err(Rejection::new(RejectionCode::TeamNotFound, text).into())
    };
    if !is_team_name(name) {
        return missing();
    }
    let is_stored = cx.handle().read(|view| {
        let has_rule = team::rules(view, account)?.rules.iter().any(|rule| rule.team == name);
        Ok::<_, StateError>(has_rule || team::get(view, account, name)?.is_some())
    })?;
    if is_stored {
        return Ok(());
    }
    let own = cx.team_assets(account, vec![name.to_owned()]).await?;
    let filter = AssetFilter { include_older: true, ..own };
    match cx.system().estate().select_assets(account, filter).await?.is_empty() {
        true => missing(),
        false => Ok(()),
    }
}

fn find_holder(
    cx: &Context,
    user: Option<String>,
    group: Option<String>,
) -> Result<Holder, AppError> {
    match (user, group) {
        (Some(user), None) => Ok(Holder::User(user)),
        (None, Some(name)) => {
            let found = cx.handle().read(group::list)?.into_iter().find(|it| it.name == name);
            let missing =
                || Rejection::of(RejectionCode::GroupNotFound, message::group_not_found());
            Ok(Holder::Group(found.ok_or_else(missing)?.id))
        }
        (Some(_), Some(_)) | (None, None) => Err(AppError::invalid("set either username or group")),
    }
}

fn to_member(cx: &Context, grant: TeamGrant) -> Result<TeamMember, AppError> {
    let TeamGrant { of: TeamRole { team, holder, role, .. }, granted_at, granted_by, expires_at } =
        grant;
    let (username, group) = match holder {
        Holder::User(name) => (Some(name), None),
        Holder::Group(id) => {
            (None, cx.handle().read(|view| group::get(view, &id))?.map(|group| group.name))
        }
    };
    Ok(TeamMember { team, username, group, role, granted_at, granted_by, expires_at })
}
