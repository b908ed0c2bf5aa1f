//! `kedgectl user`.

use crate::Session;
use crate::anchorectl;
use crate::commands::role::account;
use crate::exit::{Exit, Failure};
use crate::output::list::{ListOutput, column, wide};
use crate::text;
use crate::{environment, input};
use clap::{Args, Subcommand};
use kedge_api::anchore::roles::GetRole;
use kedge_api::anchore::users::{
    AccessCredential, AddCredential, CreateUser, CreateUserCredential, CredentialKind,
    CredentialRequest, DeleteUser, GetAccountUser, ListAllSystemUsers, ListUsers, Secret, User,
    UserCreationRequest, UserKind,
};
use kedge_api::kedge::roles::{GrantRequest, GrantRole};
use kedge_api::kedge::users::{CreateUserWithRole, NewUserRequest};
use kedge_api::password::weakness;
use kedge_client::Client;

/// Variable for another user's new password, which is separate from the login password.
const PASSWORDS: [&str; 2] = ["KEDGE_USER_PASSWORD", "ANCHORECTL_USER_PASSWORD"];

/// The account of the administrators.
pub(crate) const ADMIN_ACCOUNT: &str = "admin";

/// Manage users
#[derive(Debug, Subcommand)]
pub(crate) enum UserCommand {
    /// List users
    List(ListArgs),
    /// Create a user
    Add(PasswordArgs),
    /// Show a user
    Get {
        #[command(flatten)]
        user: NameArgs,
        #[command(flatten)]
        output: ListOutput,
    },
    /// Delete a user
    Delete(NameArgs),
    /// Set a user's password, or your own
    SetPassword(SetArgs),
}

#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    /// Filter by account
    #[arg(short = 'A', long, alias = "in", value_name = "ACCOUNT")]
    account: Option<String>,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct PasswordArgs {
    /// Username
    username: String,
    /// Account of the user (default: your own)
    #[arg(short = 'A', long, alias = "in", value_name = "ACCOUNT")]
    account: Option<String>,
    /// Grant this role (repeatable; default: none)
    #[arg(long, value_name = "ROLE")]
    role: Vec<String>,
    /// Read the password from standard input
    #[arg(long)]
    password_stdin: bool,
    /// Make the user log in through this identity provider instead of with a password
    #[arg(long, alias = "idp_name", value_name = "PROVIDER", conflicts_with = "password_stdin")]
    sso: Option<String>,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct SetArgs {
    /// Username (default: you)
    username: Option<String>,
    /// Account of the user (default: your own)
    #[arg(short = 'A', long, alias = "in", value_name = "ACCOUNT")]
    account: Option<String>,
    /// Read the password from standard input
    #[arg(long)]
    password_stdin: bool,
}

#[derive(Debug, Args)]
pub(crate) struct NameArgs {
    /// Username
    username: String,
    /// Account of the user (default: your own)
    #[arg(short = 'A', long, alias = "in", value_name = "ACCOUNT")]
    account: Option<String>,
}

pub(crate) async fn run(session: &Session, command: UserCommand) -> Result<Exit, Failure> {
    let client = session.client()?;
    match command {
        UserCommand::List(args) => list(session, &client, &args).await?,
        UserCommand::Add(args) => add(session, &client, args).await?,
        UserCommand::Get { user: NameArgs { username, account: named }, output } => {
            let account_name = account(session, &client, named).await?;
            show(session, &output, &client.call(GetAccountUser { account_name, username }).await?)?;
        }
        UserCommand::Delete(args) => {
            session.confirm(&format!("delete user {}?", args.username))?;
            let account_name = account(session, &client, args.account).await?;
            client.send(DeleteUser { account_name, username: args.username.clone() }).await?;
            session.ui.note(&format!("deleted user {}", args.username));
        }
        UserCommand::SetPassword(args) => set_password(session, &client, args).await?,
    }
    Ok(Exit::Ok)
}

/// Reads a new password and rejects a weak password. For compatibility, a script gets only a
/// warning if it uses only flags that earlier releases had.
fn new_password(
    session: &Session,
    from_stdin: bool,
    user: &str,
    question: &str,
    is_strict: bool,
) -> Result<Secret, Failure> {
    let password = input::required_password(session.ui, from_stdin, &PASSWORDS, question)?;
    if let Some(reason) = weakness(password.expose(), user) {
        let is_scripted = from_stdin || environment::first(&PASSWORDS).is_some();
        if is_strict || !is_scripted {
            return Err(Failure::usage(reason));
        }
        session.ui.warn(&reason);
    }
    Ok(password)
}

async fn add(session: &Session, client: &Client, args: PasswordArgs) -> Result<(), Failure> {
    let PasswordArgs { username, account: named, role, password_stdin, sso, output } = args;
    let question = format!("password for the new user {username}");
    let is_anchore_default = anchorectl::is_invoked() && role.is_empty();
    let read = || new_password(session, password_stdin, &username, &question, !is_anchore_default);
    let password = sso.is_none().then(read).transpose()?;
    let account_name = account(session, client, named).await?;
    let mut roles = role.into_iter();
    let has_default = is_anchore_default && account_name != ADMIN_ACCOUNT;
    let role = roles.next().or_else(|| has_default.then(|| "read-write".to_owned()));
    // A misspelled role must not leave a user with only some of the roles.
    for role_name in roles.clone() {
        client.send(GetRole { role_name }).await?;
    }
    // As in Anchore, AnchoreCTL's users of `admin` are administrators.
    let mut user = if role.is_some() || !is_anchore_default {
        let body = NewUserRequest { username, password, idp_name: sso, role };
        client.call(CreateUserWithRole { account_name, body }).await?
    } else {
        let user_type = sso.as_ref().map(|_| UserKind::Saml);
        let body = UserCreationRequest { username, password, user_type, idp_name: sso };
        client.call(CreateUser { account_name, body }).await?
    };
    session.ui.note(&granted(&user, !is_anchore_default));
    for role in roles {
        let User { username, account_name, .. } = user;
        let account = Some(account_name.clone());
        let body = GrantRequest { username: username.clone(), role, account, expires_at: None };
        client.send(GrantRole { body }).await?;
        user = client.call(GetAccountUser { account_name, username }).await?;
    }
    show(session, &output, &user)
}

fn granted(user: &User, was_chosen: bool) -> String {
    let User { username, account_name, unified_roles, kedge_limited, .. } = user;
    if account_name == ADMIN_ACCOUNT && !kedge_limited {
        return format!("granted {username} administrator, with full access to every account");
    }
    let Some(role) = unified_roles.first().map(|role| &role.role_name) else {
        let quoted = crate::text::shell(username);
        return format!(
            "granted {username} no role; run 'kedgectl role grant {quoted} ROLE --account {account_name}'"
        );
    };
    let default = if was_chosen { "" } else { " (the default; choose another role with --role)" };
    format!("granted {username} {role} in {account_name}{default}")
}

async fn set_password(session: &Session, client: &Client, args: SetArgs) -> Result<(), Failure> {
    let whose = args.username.as_deref().unwrap_or("the current user");
    let question = format!("new password for {whose}");
    let user = args.username.as_deref().unwrap_or_default();
    let value = new_password(session, args.password_stdin, user, &question, false)?;
    let body = CredentialRequest { kind: CredentialKind::Password, value, created_at: None };
    let response = match args.username.clone() {
        None => client.bytes(AddCredential { body }).await?,
        Some(username) => {
            let account_name = account(session, client, args.account).await?;
            client.bytes(CreateUserCredential { account_name, username, body }).await?
        }
    };
    let _: AccessCredential = client.json(&response)?;
    session.ui.note(&format!("set the password of {whose}"));
    if args.username.is_none() {
        session.ui.note("this ended your saved logins; run 'kedgectl login' again");
    }
    Ok(())
}

async fn list(session: &Session, client: &Client, args: &ListArgs) -> Result<(), Failure> {
    let rows = match &args.account {
        Some(account) => client.call(ListUsers { account_name: account.clone() }).await?,
        None if anchorectl::is_invoked() => {
            client.call(ListUsers { account_name: account(session, client, None).await? }).await?
        }
        None => client.call(ListAllSystemUsers {}).await?.items,
    };
    let columns = [
        column("USER", |row: &User| row.username.as_str().into()),
        column("ACCOUNT", |row: &User| row.account_name.as_str().into()),
        column("ROLES", |row: &User| roles(row).into()),
        column("CREATED", |row: &User| text::age(row.created_at).into()),
        wide("PASSWORD CHANGED", |row: &User| {
            row.password_last_updated.map(text::age).unwrap_or_default().into()
        }),
        wide("SSO", |row: &User| row.idp_name.clone().unwrap_or_default().into()),
    ];
    args.output.list(session.out, "UserList", &rows, &columns)
}

fn roles(user: &User) -> String {
    let mut roles: Vec<String> =
        user.unified_roles.iter().map(|r| format!("{}@{}", r.role_name, r.domain_name)).collect();
    let in_teams = user.kedge_team_roles.iter();
    roles.extend(in_teams.map(|held| format!("{}@{}/{}", held.role, held.account, held.team)));
    roles.join(" ")
}

fn show(session: &Session, output: &ListOutput, user: &User) -> Result<(), Failure> {
    let facts = vec![
        ("user", user.username.as_str().into()),
        ("account", user.account_name.as_str().into()),
        ("roles", roles(user).into()),
        ("logs in through", user.idp_name.clone().unwrap_or_default().into()),
        ("created", user.created_at.to_string().into()),
    ];
    output.object(session.out, "User", user, facts)
}
