//! The Anchore API for keys. Each operation exists for the caller's keys and for a named user's.

use crate::Context;
use crate::access::keys;
use crate::access::keys::{NewKey, Owner, authorize_owner, change_key};
use crate::error::AppError;
use crate::handler::{Handlers, time};
use crate::identity::Identity;
use kedge_api::anchore::keys::{
    ApiKey, ApiKeyList, ApiKeyPatch, ApiKeyStatus, CreateApiKey, CreateUserApiKey, DeleteApiKey,
    DeleteUserApiKey, GetApiKey, GetUserApiKey, ListApiKeys, ListUserApiKeys, Operations,
    PatchApiKey, PatchUserApiKey,
};
use kedge_api::anchore::users::Secret;
use kedge_model::key as row;
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_state::key as state;

/// The version of the format of key values.
const VERSION: &str = "1";

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(list_api_keys)
        .add(create_api_key)
        .add(get_api_key)
        .add(patch_api_key)
        .add(delete_api_key)
        .add(list_user_api_keys)
        .add(create_user_api_key)
        .add(get_user_api_key)
        .add(patch_user_api_key)
        .add(delete_user_api_key)
}

fn to_api(cx: &Context, row: row::ApiKey, value: Option<String>) -> ApiKey {
    ApiKey {
        status: Some(keys::key_status(cx, &row)),
        name: row.name,
        description: Some(row.description).filter(|text| !text.is_empty()),
        expires_at: row.expires_at.to_string(),
        created_at: Some(row.created_at.to_string()),
        updated_at: Some(row.updated_at.to_string()),
        version: Some(VERSION.to_owned()),
        value: value.map(Secret::new),
    }
}

fn list(cx: &Context, caller: &Identity, owner: Owner<'_>) -> Result<ApiKeyList, AppError> {
    let keys = keys::list_keys(cx, caller, owner)?;
    let items = keys.into_iter().map(|(row, _)| to_api(cx, row, None)).collect();
    Ok(ApiKeyList { items })
}

async fn create(
    cx: &Context,
    caller: &Identity,
    owner: Owner<'_>,
    body: ApiKey,
) -> Result<ApiKey, AppError> {
    let ApiKey {
        name,
        description,
        expires_at,
        created_at: _,
        updated_at: _,
        version: _,
        value: _,
        status: _,
    } = body;
    let new = NewKey {
        name,
        description: description.unwrap_or_default(),
        expires_at: time("expires_at", &expires_at)?,
        scope: None,
        is_account_only: false,
        valid_in: None,
    };
    let (row, value) = keys::create_key(cx, caller, owner, new).await?;
    Ok(to_api(cx, row, Some(value)))
}

fn get(cx: &Context, caller: &Identity, owner: Owner<'_>, name: &str) -> Result<ApiKey, AppError> {
    let user = authorize_owner(cx, caller, owner, Permission::GetApiKey)?;
    let found = cx.handle().read(|view| state::get(view, &user, name))?;
    let missing = || Rejection::new(RejectionCode::KeyNotFound, "API key not found");
    Ok(to_api(cx, found.ok_or_else(missing)?, None))
}

async fn patch(
    cx: &Context,
    caller: &Identity,
    owner: Owner<'_>,
    name: &str,
    body: ApiKeyPatch,
) -> Result<ApiKey, AppError> {
    let ApiKeyPatch { name: new_name, description, status } = body;
    let is_revocation = match (&new_name, &description, status) {
        (Some(_), None, None) | (None, Some(_), None) => false,
        (None, None, Some(ApiKeyStatus::Revoked)) => true,
        _ => {
            let text = "the body must set exactly one of name, description and status 'revoked'";
            return Err(AppError::Malformed(text.to_owned()));
        }
    };
    let user = authorize_owner(cx, caller, owner, Permission::UpdateApiKey)?;
    let name = name.to_owned();
    let change = match is_revocation {
        true => row::Change::Revoke { user, name },
        false => row::Change::Update { user, name, new_name, description },
    };
    Ok(to_api(cx, change_key(cx, caller, change).await?, None))
}

async fn delete(
    cx: &Context,
    caller: &Identity,
    owner: Owner<'_>,
    name: &str,
) -> Result<(), AppError> {
    let user = authorize_owner(cx, caller, owner, Permission::DeleteApiKey)?;
    cx.change(caller.caller(), row::Change::Delete { user, name: name.to_owned() }).await?;
    Ok(())
}

async fn list_api_keys(
    cx: &Context,
    caller: &Identity,
    _: ListApiKeys,
) -> Result<ApiKeyList, AppError> {
    list(cx, caller, Owner::Caller)
}

async fn create_api_key(
    cx: &Context,
    caller: &Identity,
    CreateApiKey { body }: CreateApiKey,
) -> Result<ApiKey, AppError> {
    create(cx, caller, Owner::Caller, body).await
}

async fn get_api_key(
    cx: &Context,
    caller: &Identity,
    GetApiKey { key_name: name }: GetApiKey,
) -> Result<ApiKey, AppError> {
    get(cx, caller, Owner::Caller, &name)
}

async fn patch_api_key(
    cx: &Context,
    caller: &Identity,
    PatchApiKey { key_name: name, body }: PatchApiKey,
) -> Result<ApiKey, AppError> {
    patch(cx, caller, Owner::Caller, &name, body).await
}

async fn delete_api_key(
    cx: &Context,
    caller: &Identity,
    DeleteApiKey { key_name: name }: DeleteApiKey,
) -> Result<(), AppError> {
    delete(cx, caller, Owner::Caller, &name).await
}

async fn list_user_api_keys(
    cx: &Context,
    caller: &Identity,
    ListUserApiKeys { account_name: account, username: user }: ListUserApiKeys,
) -> Result<ApiKeyList, AppError> {
    list(cx, caller, Owner::User { account: &account, user: &user })
}

async fn create_user_api_key(
    cx: &Context,
    caller: &Identity,
    CreateUserApiKey { account_name: account, username: user, body }: CreateUserApiKey,
) -> Result<ApiKey, AppError> {
    create(cx, caller, Owner::User { account: &account, user: &user }, body).await
}

async fn get_user_api_key(
    cx: &Context,
    caller: &Identity,
    GetUserApiKey { account_name: account, username: user, key_name: name }: GetUserApiKey,
) -> Result<ApiKey, AppError> {
    get(cx, caller, Owner::User { account: &account, user: &user }, &name)
}

async fn patch_user_api_key(
    cx: &Context,
    caller: &Identity,
    PatchUserApiKey {
        account_name: account,
        username: user,
        key_name: name,
        body,
    }: PatchUserApiKey,
) -> Result<ApiKey, AppError> {
    patch(cx, caller, Owner::User { account: &account, user: &user }, &name, body).await
}

async fn delete_user_api_key(
    cx: &Context,
    caller: &Identity,
    DeleteUserApiKey { account_name: account, username: user, key_name: name }: DeleteUserApiKey,
) -> Result<(), AppError> {
    delete(cx, caller, Owner::User { account: &account, user: &user }, &name).await
}
