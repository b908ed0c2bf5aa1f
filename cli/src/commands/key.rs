//! `kedgectl key`.

use crate::Session;
use crate::exit::{Exit, Failure};
use crate::output::list::{Column, ListOutput, column, wide};
use crate::output::table::{Cell, Tone};
use crate::text;
use clap::{Args, Subcommand};
use kedge_api::anchore::keys::{
    ApiKeyPatch, ApiKeyStatus, DeleteApiKey, DeleteUserApiKey, PatchApiKey, PatchUserApiKey,
};
use kedge_api::anchore::users::Secret;
use kedge_api::kedge::keys::{CreateKey, Key, KeyRequest, KeysQuery, ListKeys};
use kedge_client::Client;

const NOTES: &str = "\
Other clients send the key as the password of the user _api_key, or as a bearer token.";

/// Default lifetime of a key.
const DEFAULT_LIFETIME: &str = "90d";

/// Manage API keys
#[derive(Debug, Subcommand)]
#[command(after_help = NOTES)]
pub(crate) enum KeyCommand {
    /// Create an API key and print it once
    #[command(after_help = NOTES)]
    Add(CreateArgs),
    /// List API keys
    List(ListArgs),
    /// Revoke an API key immediately; it remains in the list
    Revoke(NameArgs),
    /// Delete an API key
    Delete(NameArgs),
}

#[derive(Debug, Args)]
pub(crate) struct Owner {
    /// User who owns the key (default: you)
    #[arg(long, value_name = "NAME")]
    username: Option<String>,
    /// Account of the user in --username (default: your own). A new key is valid only in this account
    #[arg(short = 'A', long, alias = "in", value_name = "ACCOUNT")]
    account: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct CreateArgs {
    /// Key name
    name: String,
    /// Expiry, as a duration (90d), date (2027-01-31) or RFC 3339 time; at most one year
    #[arg(long = "expires", alias = "until", value_name = "TIME", default_value = DEFAULT_LIFETIME)]
    until: String,
    /// Limit the key to a role, such as read-only (see 'kedgectl role list'). read-all also reads
    /// users and system settings
    #[arg(long, value_name = "ROLE")]
    scope: Option<String>,
    /// Make the key valid only in its user's own account
    #[arg(long, requires = "scope")]
    account_only: bool,
    /// Key description
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
    #[command(flatten)]
    owner: Owner,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    #[command(flatten)]
    owner: Owner,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct NameArgs {
    /// Key name
    name: String,
    #[command(flatten)]
    owner: Owner,
}

pub(crate) async fn run(session: &Session, command: KeyCommand) -> Result<Exit, Failure> {
    let client = session.client_for_own_account()?;
    match command {
        KeyCommand::Add(args) => create(session, &client, args).await?,
        KeyCommand::List(args) => {
            let account = account_of(session, &args.owner);
            let query = KeysQuery { username: args.owner.username, account };
            let list = client.call(ListKeys { query }).await?;
            args.output.list(session.out, "ApiKeyList", &list.keys, &columns())?;
        }
        KeyCommand::Revoke(args) => {
            revoke(session, &client, &args).await?;
            session.ui.note(&format!("revoked API key {}", args.name));
        }
        KeyCommand::Delete(args) => {
            session.confirm(&format!("delete API key {}?", args.name))?;
            delete(session, &client, &args).await?;
            session.ui.note(&format!("deleted API key {}", args.name));
        }
    }
    Ok(Exit::Ok)
}

fn account_of(session: &Session, owner: &Owner) -> Option<String> {
    owner.account.clone().or_else(|| session.overrides().account.clone())
}

async fn revoke(session: &Session, client: &Client, args: &NameArgs) -> Result<(), Failure> {
    let key_name = args.name.clone();
    let body = ApiKeyPatch { status: Some(ApiKeyStatus::Revoked), ..ApiKeyPatch::default() };
    match args.owner.username.clone() {
        None => client.call(PatchApiKey { key_name, body }).await?,
        Some(username) => {
            let account_name =
                super::role::account(session, client, args.owner.account.clone()).await?;
            client.call(PatchUserApiKey { account_name, username, key_name, body }).await?
        }
    };
    Ok(())
}

async fn delete(session: &Session, client: &Client, args: &NameArgs) -> Result<(), Failure> {
    let key_name = args.name.clone();
    match args.owner.username.clone() {
        None => client.send(DeleteApiKey { key_name }).await?,
        Some(username) => {
            let account_name =
                super::role::account(session, client, args.owner.account.clone()).await?;
            client.send(DeleteUserApiKey { account_name, username, key_name }).await?;
        }
    }
    Ok(())
}

async fn create(session: &Session, client: &Client, args: CreateArgs) -> Result<(), Failure> {
    let named = account_of(session, &args.owner);
    let is_of_other_user = args.owner.username.is_some();

    // With both flags, the account is that of the key's user.
    let (account, valid_in) =
        if args.account_only && is_of_other_user { (named, None) } else { (None, named) };
    let body = KeyRequest {
        name: args.name,
        expires_at: text::until(&args.until).map_err(Failure::usage)?,
        description: args.description,
        scope: args.scope,
        account_only: args.account_only && valid_in.is_none(),
        valid_in,
        account,
        username: args.owner.username,
    };
    let key = client.call(CreateKey { body }).await?;
    let value = key.value.as_ref().map(Secret::expose).unwrap_or_default();
    let facts = vec![
        ("key", value.into()),
        ("name", key.name.as_str().into()),
        ("user", key.username.as_str().into()),
        ("scope", scope(&key).into()),
        ("until", key.expires_at.to_string().into()),
    ];
    args.output.object(session.out, "ApiKey", &key, facts)?;
    session.ui.note("save the key now: it cannot be shown again");
    Ok(())
}

fn scope(key: &Key) -> String {
    let role = key.scope.as_deref().unwrap_or_default();
    let account = key.valid_in.as_ref().map(|account| format!("(only in {account})"));
    format!("{role} {}", account.unwrap_or_default()).trim().to_owned()
}

fn status(status: ApiKeyStatus) -> Cell {
    match status {
        ApiKeyStatus::Active => Cell::toned("active", Tone::Good),
        ApiKeyStatus::Expired => Cell::toned("expired", Tone::Warn),
        ApiKeyStatus::Revoked => Cell::toned("revoked", Tone::Bad),
    }
}

fn columns() -> [Column<Key>; 8] {
    [
        column("NAME", |row| row.name.as_str().into()),
        column("STATUS", |row| status(row.status)),
        column("SCOPE", |row| scope(row).into()),
        column("UNTIL", |row| row.expires_at.to_string().into()),
        column("LAST USED", |row| row.last_used_at.map(text::age).unwrap_or_default().into()),
        wide("USER", |row| row.username.as_str().into()),
        wide("CREATED", |row| text::age(row.created_at).into()),
        wide("DESCRIPTION", |row| row.description.clone().unwrap_or_default().into()),
    ]
}
