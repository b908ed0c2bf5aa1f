//! Roles that are limited to the assets of one team.

use crate::Session;
use crate::commands::decision::Expiry;
use crate::exit::Failure;
use crate::output::list::{Column, ListOutput, spare, whole, wide};
use crate::text;
use clap::Args;
use kedge_api::kedge::team_roles::{
    GrantTeamRole, ListTeamMembers, RevokeTeamRole, RevokeTeamRoleQuery, TeamGrantRequest,
    TeamMember,
};
use kedge_client::Client;

#[derive(Debug, Args)]
pub(crate) struct RoleArgs {
    /// Team name
    team: String,
    /// Username, or the name of a user group with --group
    member: String,
    /// Role name
    role: String,
    /// Treat MEMBER as a user group
    #[arg(long)]
    group: bool,
}

impl RoleArgs {
    fn member_if(&self, is_group: bool) -> Option<String> {
        (self.group == is_group).then(|| self.member.clone())
    }
}

#[derive(Debug, Args)]
pub(crate) struct GrantArgs {
    #[command(flatten)]
    grant: RoleArgs,
    /// Expiry: 8h, 30d, 2030-06-30, an RFC 3339 time or never
    #[arg(long, value_name = "TIME", default_value = "never", value_parser = Expiry::parse)]
    expires: Expiry,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct MembersArgs {
    /// Team name
    team: String,
    #[command(flatten)]
    output: ListOutput,
}

pub(super) async fn grant(
    session: &Session,
    client: &Client,
    args: GrantArgs,
) -> Result<(), Failure> {
    let GrantArgs { grant, expires, output } = args;
    let (username, group) = (grant.member_if(false), grant.member_if(true));
    let body = TeamGrantRequest { username, group, role: grant.role, expires_at: expires.0 };
    let member = client.call(GrantTeamRole { name: grant.team, body }).await?;
    output.list_in(session.out, "TeamMember", &member, std::slice::from_ref(&member), &columns())
}

pub(super) async fn revoke(
    session: &Session,
    client: &Client,
    args: RoleArgs,
) -> Result<(), Failure> {
    let (username, group) = (args.member_if(false), args.member_if(true));
    let RoleArgs { team, member, role, .. } = args;
    let query = RevokeTeamRoleQuery { username, group, role: role.clone() };
    client.send(RevokeTeamRole { name: team.clone(), query }).await?;
    session.ui.note(&format!("revoked {role} in team {team} from {member}"));
    Ok(())
}

pub(super) async fn list(
    session: &Session,
    client: &Client,
    args: MembersArgs,
) -> Result<(), Failure> {
    let list = client.call(ListTeamMembers { name: args.team }).await?;
    args.output.list(session.out, "TeamMemberList", &list.members, &columns())
}

fn columns() -> [Column<TeamMember>; 6] {
    [
        whole("MEMBER", |row| {
            row.username.as_deref().or(row.group.as_deref()).unwrap_or_default().into()
        }),
        whole("KIND", |row| if row.username.is_some() { "user" } else { "group" }.into()),
        whole("ROLE", |row| row.role.as_str().into()),
        whole("EXPIRES", |row| text::time_or(row.expires_at, "never").into()),
        spare("GRANTED BY", |row| row.granted_by.as_str().into()),
        wide("GRANTED", |row| row.granted_at.to_string().into()),
    ]
}
