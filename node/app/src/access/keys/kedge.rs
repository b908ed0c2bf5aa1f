//! The kedge API for keys, which adds scopes and the time of the last use.

use crate::Context;
use crate::access::keys::{NewKey, Owner};
use crate::access::roles::key_scope;
use crate::access::users::user_not_found;
use crate::access::{authentication, keys};
use crate::error::AppError;
use crate::handler::{Handlers, time};
use crate::identity::Identity;
use kedge_api::anchore::users::Secret;
use kedge_api::kedge::keys::{
    CreateKey, Key, KeyList, KeyRequest, KeysQuery, ListKeys, Operations,
};
use kedge_artifact::time::Timestamp;
use kedge_model::key::ApiKey;
use kedge_model::tokens::AccountName;
use kedge_state::key as state;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().add(list_keys).add(create_key)
}

fn to_api(
    cx: &Context,
    row: ApiKey,
    last_used_at: Option<Timestamp>,
    value: Option<String>,
) -> Result<Key, AppError> {
    let home = authentication::login(cx, &row.user)?.ok_or_else(user_not_found)?;
    let valid_in = cx.handle().read(|view| state::only_account(view, &row, &home.user.account))?;

    Ok(Key {
        account_only: valid_in.is_some(),
        valid_in: valid_in.map(|account| account.0),
        status: keys::key_status(cx, &row),
        name: row.name,
        description: Some(row.description).filter(|text| !text.is_empty()),
        username: row.user,
        scope: row.scope.map(|role| role.as_str().to_owned()),
        created_at: row.created_at,
        expires_at: row.expires_at,
        last_used_at,
        value: value.map(Secret::new),
    })
}

/// Returns the user that the request names, or the caller if it names no other user.
fn owner<'a>(
    caller: &'a Identity,
    user: Option<&'a String>,
    account: Option<&'a String>,
) -> Owner<'a> {
    match user {
        Some(user) if *user != caller.user => {
            Owner::User { account: account.map_or(caller.account.0.as_str(), String::as_str), user }
        }
        Some(_) | None => Owner::Caller,
    }
}

async fn list_keys(
    cx: &Context,
    caller: &Identity,
    ListKeys { query }: ListKeys,
) -> Result<KeyList, AppError> {
    let KeysQuery { username, account } = query;
    let owner = owner(caller, username.as_ref(), account.as_ref());
    let keys = keys::list_keys(cx, caller, owner)?;
    let keys = keys.into_iter().map(|(row, last_used_at)| to_api(cx, row, last_used_at, None));
    Ok(KeyList { keys: keys.collect::<Result<_, _>>()? })
}

async fn create_key(
    cx: &Context,
    caller: &Identity,
    CreateKey { body }: CreateKey,
) -> Result<Key, AppError> {
    let KeyRequest {
        name,
        expires_at,
        description,
        scope,
        account_only,
        valid_in,
        username,
        account,
    } = body;
    let new = NewKey {
        name,
        description: description.unwrap_or_default(),
        expires_at: time("expires_at", &expires_at)?,
        scope: scope.as_deref().map(key_scope).transpose()?,
        is_account_only: account_only,
        valid_in: valid_in.clone().map(AccountName),
    };

    // An administrator need not know the account of the key's user.
    let named = username.as_deref().filter(|_| caller.reaches_all_accounts());
    let login = named.map(|name| authentication::login(cx, name)).transpose()?.flatten();
    let account = account.or(login.map(|login| login.user.account.0.clone())).or(valid_in);

    let owner = owner(caller, username.as_ref(), account.as_ref());
    let (row, value) = keys::create_key(cx, caller, owner, new).await?;
    to_api(cx, row, None, Some(value))
}
