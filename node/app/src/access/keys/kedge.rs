//! API keys with scope and last use.

use crate::Context;
use crate::access::keys;
use crate::access::keys::anchore::status;
use crate::access::keys::{KeyView, NewKey, Owner};
use crate::access::roles::role_named;
use crate::error::AppError;
use crate::handler::{Handlers, time};
use crate::identity::Identity;
use kedge_api::anchore::users::Secret;
use kedge_api::kedge::keys::{
    CreateKey, Key, KeyList, KeyRequest, KeysQuery, ListKeys, Operations,
};

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().add(list_keys).add(create_key)
}

fn key(cx: &Context, (row, used): KeyView, value: Option<String>) -> Result<Key, AppError> {
    Ok(Key {
        account_only: keys::is_key_account_only(cx, &row)?,
        status: status(keys::key_status(cx, &row)),
        name: row.name,
        description: Some(row.description).filter(|text| !text.is_empty()),
        username: row.user,
        scope: row.scope.map(|role| role.as_str().to_owned()),
        created_at: row.created_at,
        expires_at: row.expires_at,
        last_used_at: used,
        value: value.map(Secret::new),
    })
}

/// Whose keys a request means: those of a user that it names, or the caller's own.
fn owner<'a>(
    caller: &'a Identity,
    user: Option<&'a String>,
    account: Option<&'a String>,
) -> Owner<'a> {
    match user {
        Some(user) if *user != caller.user => {
            Owner::Of(account.map_or(caller.account.0.as_str(), String::as_str), user)
        }
        Some(_) | None => Owner::Own,
    }
}

async fn list_keys(
    cx: &Context,
    caller: &Identity,
    ListKeys { query }: ListKeys,
) -> Result<KeyList, AppError> {
    let KeysQuery { username, account } = query;
    let owner = owner(caller, username.as_ref(), account.as_ref());
    let keys = keys::list_keys(cx, caller, owner).await?;
    let keys = keys.into_iter().map(|view| key(cx, view, None)).collect::<Result<_, _>>()?;
    Ok(KeyList { keys })
}

async fn create_key(
    cx: &Context,
    caller: &Identity,
    CreateKey { body }: CreateKey,
) -> Result<Key, AppError> {
    let KeyRequest { name, expires_at, description, scope, account_only, username, account } = body;
    let new = NewKey {
        name,
        description: description.unwrap_or_default(),
        expires_at: time("expires_at", &expires_at)?,
        scope: scope.as_deref().map(role_named).transpose()?,
        is_account_only: account_only,
    };
    let owner = owner(caller, username.as_ref(), account.as_ref());
    let (row, value) = keys::create_key(cx, caller, owner, new).await?;
    key(cx, (row, None), Some(value))
}
