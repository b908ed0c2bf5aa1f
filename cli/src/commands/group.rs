//! `kedgectl group`: user groups.

use crate::Session;
use crate::commands::role::account;
use crate::exit::{Exit, Failure};
use crate::output::list::{ListOutput, column};
use clap::{Args, Subcommand};
use kedge_api::anchore::groups::{
    MemberName, RoleName, UserGroup, UserGroupPost, UserGroupRolePost, UserGroupRoles,
    UserGroupUser, UserGroupUsers, UserGroupUsersPost,
};
use kedge_client::{Client, Method, Query, put};

/// Manage user groups and their roles
#[derive(Debug, Subcommand)]
pub(crate) enum GroupCommand {
    /// List user groups
    List(ListOutput),
    /// Show a user group with its roles and members
    Get(ShowArgs),
    /// Create a user group
    Create(CreateArgs),
    /// Delete a user group; its members lose the group's roles
    Delete(NameArgs),
    /// Add users to a user group
    Add(UsersArgs),
    /// Remove users from a user group
    Remove(UsersArgs),
    /// Grant a role in an account to a group
    Grant(RoleArgs),
    /// Revoke a role in an account from a group
    Revoke(RoleArgs),
}

#[derive(Debug, Args)]
pub(crate) struct ShowArgs {
    /// Group name
    name: String,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct CreateArgs {
    /// Group name
    name: String,
    /// Group description
    #[arg(long, value_name = "TEXT", default_value = "")]
    description: String,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct NameArgs {
    /// Group name
    name: String,
}

#[derive(Debug, Args)]
pub(crate) struct UsersArgs {
    /// Group name
    name: String,
    /// Usernames
    #[arg(required = true, value_name = "USERNAME")]
    users: Vec<String>,
}

#[derive(Debug, Args)]
pub(crate) struct RoleArgs {
    /// Group name
    name: String,
    /// Role name
    role: String,
    /// Account that the role applies to (default: your own)
    #[arg(short = 'A', long, alias = "in", value_name = "ACCOUNT")]
    account: Option<String>,
}

const GROUPS: [&str; 3] = ["v2", "system", "user-groups"];

fn place<'a>(name: &'a str, part: &'a str) -> Vec<&'a str> {
    let place = [GROUPS[0], GROUPS[1], GROUPS[2], name, part];
    place.into_iter().filter(|part| !part.is_empty()).collect()
}

pub(crate) async fn run(session: &Session, command: GroupCommand) -> Result<Exit, Failure> {
    let client = session.client_for_own_account()?;
    match command {
        GroupCommand::List(output) => {
            let rows: Vec<UserGroup> = client.get(&GROUPS, Query::new()).await?;
            let columns = [
                column("GROUP", |row: &UserGroup| row.name.as_str().into()),
                column("ROLES", |row: &UserGroup| roles(&row.account_roles).into()),
                column("FOR", |row: &UserGroup| row.description.as_str().into()),
            ];
            output.list(session.out, "UserGroupList", &rows, &columns)?;
        }
        GroupCommand::Get(args) => {
            let group: UserGroup = client.get(&place(&args.name, ""), Query::new()).await?;
            let users: UserGroupUsers =
                client.get(&place(&args.name, "users"), Query::new()).await?;
            show(session, &args.output, &group, &users.items)?;
        }
        GroupCommand::Create(args) => {
            let body = UserGroupPost { name: args.name, description: args.description };
            let group: UserGroup =
                client.send_json(Method::POST, &GROUPS, Query::new(), &body).await?;
            show(session, &args.output, &group, &[])?;
        }
        GroupCommand::Delete(args) => {
            session.confirm(&format!("delete user group {}?", args.name))?;
            client.delete(&place(&args.name, ""), Query::new()).await?;
            session.ui.note(&format!("deleted user group {}", args.name));
        }
        GroupCommand::Add(args) => {
            let usernames = args.users.into_iter().map(|username| MemberName { username });
            let body = UserGroupUsersPost { usernames: usernames.collect() };
            let place = place(&args.name, "users");
            let users: UserGroupUsers =
                client.send_json(Method::POST, &place, Query::new(), &body).await?;
            let members = crate::text::count(users.items.len(), "member");
            session.ui.note(&format!("{} has {members}", args.name));
        }
        GroupCommand::Remove(args) => {
            let mut query = Query::new();
            for user in &args.users {
                put(&mut query, "username", Some(user));
            }
            client.delete(&place(&args.name, "users"), query).await?;
            session.ui.note(&format!("removed {} from {}", args.users.join(", "), args.name));
        }
        GroupCommand::Grant(args) => {
            let account = account(session, &client, args.account).await?;
            let body = UserGroupRolePost {
                for_account: None,
                domain_name: Some(account.clone()),
                roles: vec![RoleName { role: args.role.clone() }],
            };
            let place = place(&args.name, "roles");
            let _: UserGroupRoles =
                client.send_json(Method::POST, &place, Query::new(), &body).await?;
            let text = format!("members of {} have the role {} in {account}", args.name, args.role);
            session.ui.note(&text);
        }
        GroupCommand::Revoke(args) => revoke(session, &client, args).await?,
    }
    Ok(Exit::Ok)
}

async fn revoke(session: &Session, client: &Client, args: RoleArgs) -> Result<(), Failure> {
    let account = account(session, client, args.account).await?;
    let roles: UserGroupRoles = client.get(&place(&args.name, "roles"), Query::new()).await?;
    let there = roles.items.iter().filter(|item| item.domain_name == account);
    let mut there = there.flat_map(|item| &item.roles);
    let found = there.find(|role| role.role == args.role).ok_or_else(|| {
        Failure::error(format!("{} does not have the role {} in {account}", args.name, args.role))
    })?;
    let mut query = Query::new();
    put(&mut query, "membership_id", Some(&found.membership_id));
    client.delete(&place(&args.name, "roles"), query).await?;
    let text = format!("members of {} no longer have the role {}", args.name, args.role);
    session.ui.note(&format!("{text} in {account}"));
    Ok(())
}

fn roles(roles: &UserGroupRoles) -> String {
    let all = roles.items.iter().flat_map(|item| {
        item.roles.iter().map(|role| format!("{}@{}", role.role, item.domain_name))
    });
    all.collect::<Vec<_>>().join(" ")
}

fn show(
    session: &Session,
    output: &ListOutput,
    group: &UserGroup,
    users: &[UserGroupUser],
) -> Result<(), Failure> {
    let members: Vec<&str> = users.iter().map(|user| user.username.as_str()).collect();
    let facts = vec![
        ("group", group.name.as_str().into()),
        ("for", group.description.as_str().into()),
        ("roles", roles(&group.account_roles).into()),
        ("members", members.join(" ").into()),
        ("id", group.group_uuid.as_str().into()),
    ];
    output.object(session.out, "UserGroup", group, facts)
}
