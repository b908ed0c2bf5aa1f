//! API keys with scope and last use.

use crate::anchore::keys::status;
use crate::frame::Server;
use crate::frame::answer::Answer;
use crate::frame::errors::Failure;
use crate::frame::extract::{Caller, JsonBody, QueryParams, time};
use crate::frame::table::{Handler, handler};
use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use kedge_api::anchore::users::Secret;
use kedge_api::kedge::keys::{Handlers, Key, KeyList, KeyRequest, KeysQuery};
use kedge_app::identity::Identity;
use kedge_app::keys::{KeyView, NewKey, Owner};
use kedge_app::roles::role_named;

pub(crate) fn handlers() -> Handlers<Handler> {
    Handlers { list_keys: handler(list_keys), create_key: handler(create_key) }
}

fn key(server: &Server, (row, used): KeyView, value: Option<String>) -> Result<Key, Failure> {
    Ok(Key {
        account_only: server.app.is_key_account_only(&row)?,
        status: status(server.app.key_status(&row)),
        name: row.name,
        description: Some(row.description).filter(|text| !text.is_empty()),
        username: row.user,
        scope: row.scope.map(|role| role.as_str().to_owned()),
        created_at: row.created_at.to_string(),
        expires_at: row.expires_at.to_string(),
        last_used_at: used.map(|time| time.to_string()),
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
    State(server): State<Server>,
    Caller(caller): Caller,
    QueryParams(query): QueryParams<KeysQuery>,
) -> Answer<KeyList> {
    let owner = owner(&caller, query.username.as_ref(), query.account.as_ref());
    let keys = server.app.list_keys(&caller, owner).await?;
    let keys = keys.into_iter().map(|view| key(&server, view, None)).collect::<Result<_, _>>()?;
    Ok(Json(KeyList { keys }))
}

async fn create_key(
    State(server): State<Server>,
    Caller(caller): Caller,
    JsonBody(body): JsonBody<KeyRequest>,
) -> Result<(StatusCode, Json<Key>), Failure> {
    let new = NewKey {
        name: body.name,
        description: body.description.unwrap_or_default(),
        expires_at: time("expires_at", &body.expires_at)?,
        scope: body.scope.as_deref().map(role_named).transpose()?,
        is_account_only: body.account_only,
    };
    let owner = owner(&caller, body.username.as_ref(), body.account.as_ref());
    let (row, value) = server.app.create_key(&caller, owner, new).await?;
    Ok((StatusCode::CREATED, Json(key(&server, (row, None), Some(value))?)))
}
