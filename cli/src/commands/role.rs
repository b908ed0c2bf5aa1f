//! `kedgectl role`.

use crate::Session;
use crate::exit::{Exit, Failure};
use crate::output::list::{Column, ListOutput, column, wide, wraps};
use crate::output::table::{Cell, Tone};
use crate::text;
use clap::{Args, Subcommand};
use kedge_api::anchore::roles::{
    DeleteMemberQuery, DeleteRoleUser, GetRole, ListRoles, RoleSummary,
};
use kedge_api::anchore::users::GetUser;
use kedge_api::kedge::roles::{
    AccessQuery, DeleteRole, ExplainAccess, GrantRequest, GrantRole, ListAccountsMembers, Member,
    MembersQuery, PutRole, RoleRequest,
};
use kedge_api::kedge::team_roles::ListTeamMembers;
use kedge_api::kedge::teams::ListTeams;
use kedge_client::Client;

/// Manage roles and permissions (RBAC)
#[derive(Debug, Subcommand)]
pub(crate) enum RoleCommand {
    /// List roles
    List(ListOutput),
    /// Show a role's permissions
    Get(ShowArgs),
    /// Create a custom role, or replace its permissions
    Add(CreateArgs),
    /// Delete a custom role and revoke it from all members
    Delete(DeleteArgs),
    /// Grant a role to a user in an account
    Grant(GrantArgs),
    /// Revoke a role from a user
    Revoke(RevokeArgs),
    /// List role assignments
    Members(MembersArgs),
    /// Explain why a user has or lacks a permission, and list the users who have it
    Why(WhyArgs),
}

#[derive(Debug, Args)]
pub(crate) struct ShowArgs {
    /// Role name
    role: String,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct CreateArgs {
    /// Role name
    role: String,
    /// Comma-separated permissions (see 'kedgectl role get full-control')
    #[arg(long, required = true, value_name = "PERMISSION", value_delimiter = ',')]
    allow: Vec<String>,
    /// Role description (default: unchanged)
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct DeleteArgs {
    /// Role name
    role: String,
}

#[derive(Debug, Args)]
pub(crate) struct GrantArgs {
    /// Username
    username: String,
    /// Role name
    role: String,
    /// Account that the role applies to (default: your own)
    #[arg(short = 'A', long, alias = "in", value_name = "ACCOUNT")]
    account: Option<String>,
    /// Expiry, as a duration (8h, 30d), date (2027-01-31) or RFC 3339 time
    #[arg(long = "expires", alias = "until", value_name = "TIME")]
    until: Option<String>,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct RevokeArgs {
    /// Username
    username: String,
    /// Role name
    role: String,
    /// Account that the role applies to (default: your own)
    #[arg(short = 'A', long, alias = "in", value_name = "ACCOUNT")]
    account: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct MembersArgs {
    /// Filter by role
    role: Option<String>,
    /// Filter by account (default: all accounts that you can view)
    #[arg(short = 'A', long, alias = "in", value_name = "ACCOUNT")]
    account: Option<String>,
    /// Filter by user
    #[arg(long, value_name = "NAME")]
    username: Option<String>,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct WhyArgs {
    /// Username
    username: String,
    /// Permission, as named in the authorization error, such as createImage
    permission: String,
    /// Account to check (default: your own)
    #[arg(short = 'A', long, alias = "in", value_name = "ACCOUNT")]
    account: Option<String>,
    #[command(flatten)]
    output: ListOutput,
}

pub(crate) async fn run(session: &Session, command: RoleCommand) -> Result<Exit, Failure> {
    // The request names the account itself, so the caller does not need to switch to it.
    let client = session.client_for_own_account()?;
    match command {
        RoleCommand::List(output) => {
            let rows = client.call(ListRoles {}).await?;
            let columns = [
                column("ROLE", |row: &RoleSummary| row.name.as_str().into()),
                wraps("FOR", |row: &RoleSummary| row.description.as_str().into()),
            ];
            output.list(session.out, "RoleList", &rows, &columns)?;
        }
        RoleCommand::Get(args) => {
            let role = client.call(GetRole { role_name: args.role }).await?;
            let actions: Vec<&str> = role.permissions.iter().map(|it| it.action.as_str()).collect();
            let facts = vec![
                ("role", role.name.as_str().into()),
                ("for", role.description.as_str().into()),
                ("allows", actions.join(" ").into()),
            ];
            args.output.object(session.out, "Role", &role, facts)?;
        }
        RoleCommand::Add(args) => create(session, &client, args).await?,
        RoleCommand::Delete(args) => {
            session.confirm(&format!("delete role {}?", args.role))?;
            client.send(DeleteRole { role_name: args.role.clone() }).await?;
            session.ui.note(&format!("deleted role {}", args.role));
        }
        RoleCommand::Grant(args) => grant(session, &client, args).await?,
        RoleCommand::Revoke(args) => revoke(session, &client, args).await?,
        RoleCommand::Members(args) => {
            let account = args.account.or_else(|| session.overrides().account.clone());
            let query = MembersQuery { account, role: args.role, username: args.username };
            let list = client.call(ListAccountsMembers { query: query.clone() }).await?;
            args.output.list(session.out, "RoleMemberList", &list.members, &columns())?;
            if query.account == session.overrides().account {
                note_team_roles(session, &client, &query).await;
            }
        }
        RoleCommand::Why(args) => why(session, &client, args).await?,
    }
    Ok(Exit::Ok)
}

/// Reports the roles in the current account's teams, if the caller may list them.
async fn note_team_roles(session: &Session, client: &Client, query: &MembersQuery) {
    for team in client.call(ListTeams {}).await.unwrap_or_default().teams {
        let Ok(list) = client.call(ListTeamMembers { name: team.name }).await else { return };
        let mut members = list.members;
        members.retain(|it| query.role.as_ref().is_none_or(|role| it.role == *role));
        members.retain(|it| query.username.is_none() || it.username == query.username);
        for member in members {
            let group = member.group.map(|name| format!("group {name}"));
            let holder = member.username.or(group).unwrap_or_default();
            session.ui.note(&format!("{holder} has {} in team {}", member.role, member.team));
        }
    }
}

/// Returns the account from `--in`, else from `--account`, else the user's own.
pub(crate) async fn account(
    session: &Session,
    client: &Client,
    named: Option<String>,
) -> Result<String, Failure> {
    if let Some(name) = named.or_else(|| session.overrides().account.clone()) {
        return Ok(name);
    }
    Ok(client.call(GetUser {}).await?.account_name)
}

async fn create(session: &Session, client: &Client, args: CreateArgs) -> Result<(), Failure> {
    let description = match args.description {
        Some(description) => description,
        None => {
            let known = client.call(GetRole { role_name: args.role.clone() }).await;
            known.map(|role| role.description).unwrap_or_default()
        }
    };

    let body = RoleRequest { description, permissions: args.allow };
    let role = client.call(PutRole { role_name: args.role, body }).await?;
    let facts = vec![
        ("role", role.name.as_str().into()),
        ("for", role.description.as_str().into()),
        ("allows", role.permissions.join(" ").into()),
    ];
    args.output.object(session.out, "Role", &role, facts)
}

async fn grant(session: &Session, client: &Client, args: GrantArgs) -> Result<(), Failure> {
    let body = GrantRequest {
        username: args.username,
        role: args.role,
        account: Some(account(session, client, args.account).await?),
        expires_at: args.until.as_deref().map(text::until).transpose().map_err(Failure::usage)?,
    };
    let member = client.call(GrantRole { body }).await?;
    let facts = vec![
        ("user", member.username.as_str().into()),
        ("role", member.role.as_str().into()),
        ("account", member.account.as_str().into()),
        ("until", text::time_or(member.expires_at, "revoked").into()),
    ];
    args.output.object(session.out, "RoleMember", &member, facts)
}

async fn revoke(session: &Session, client: &Client, args: RevokeArgs) -> Result<(), Failure> {
    let account = account(session, client, args.account).await?;
    let query = DeleteMemberQuery {
        username: args.username.clone(),
        for_account: None,
        domain_name: Some(account.clone()),
    };
    client.send(DeleteRoleUser { role_name: args.role.clone(), query }).await?;
    let RevokeArgs { username, role, .. } = args;
    session.ui.note(&format!("{username} no longer has the role {role} in {account}"));

    // The user may keep the same access through another role, or through a group.
    let query = MembersQuery { account: Some(account), role: None, username: Some(username) };
    let left = client.call(ListAccountsMembers { query }).await.unwrap_or_default().members;
    for Member { username, role, account, group, .. } in left {
        let origin = group.map(|name| format!(", through the group {name}")).unwrap_or_default();
        session.ui.note(&format!("{username} still has the role {role} in {account}{origin}"));
    }
    Ok(())
}

async fn why(session: &Session, client: &Client, args: WhyArgs) -> Result<(), Failure> {
    let query = AccessQuery {
        username: Some(args.username),
        permission: args.permission,
        account: Some(account(session, client, args.account).await?),
    };
    let report = client.call(ExplainAccess { query }).await?;
    let allowed = match report.allowed {
        true => Cell::toned("yes", Tone::Good),
        false => Cell::toned("no", Tone::Bad),
    };
    let names = |members: &[Member]| {
        let names = members.iter().map(|it| format!("{} ({})", it.username, it.role));
        names.collect::<Vec<_>>().join(", ")
    };
    let held: Vec<&str> = report.held.iter().map(|member| member.role.as_str()).collect();
    let mut facts = vec![
        ("user", report.username.as_str().into()),
        ("account", report.account.as_str().into()),
        ("may", report.permission.as_str().into()),
        ("allowed", allowed),
        ("because", report.reason.as_str().into()),
        ("has", held.join(", ").into()),
        ("needs one of", report.roles.join(", ").into()),
    ];
    facts.extend(report.holders.as_deref().map(|holders| ("granted to", names(holders).into())));
    args.output.object(session.out, "AccessReport", &report, facts)
}

fn columns() -> [Column<Member>; 7] {
    [
        column("USER", |row| row.username.as_str().into()),
        column("ROLE", |row| row.role.as_str().into()),
        column("ACCOUNT", |row| row.account.as_str().into()),
        column("UNTIL", |row| text::time_or(row.expires_at, "").into()),
        wide("SINCE", |row| text::age(row.granted_at).into()),
        wide("BY", |row| row.granted_by.clone().unwrap_or_default().into()),
        wide("GROUP", |row| row.group.clone().unwrap_or_default().into()),
    ]
}
