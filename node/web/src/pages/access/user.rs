//! The password and API keys of another user, such as a service user.

use super::own::{NEW_KEY, new_key};
use crate::form::Form;
use crate::page::{Content, PageError, Visit, if_allowed};
use futures::join;
use kedge_api::anchore::keys::{ApiKeyPatch, ApiKeyStatus, DeleteUserApiKey, PatchUserApiKey};
use kedge_api::anchore::roles::ListRoles;
use kedge_api::anchore::users::{
    CreateUserCredential, CredentialKind, CredentialRequest, DeleteCredentialQuery,
    DeleteUserCredential, GetAccountUser, GetUser, Secret,
};
use kedge_api::kedge::keys::{KeysQuery, ListKeys};
use kedge_api::password::weakness;
use minijinja::context;
use minijinja::value::Serde;

/// Returns the current account and the page's user.
async fn owner(visit: &Visit) -> Result<(String, String), PageError> {
    let (own, username) = (visit.client.call(GetUser {}).await?, visit.param("username"));
    if own.username == username {
        return Err(PageError::Redirect("/access/own".to_owned()));
    }
    Ok((visit.client.account().map_or(own.account_name, str::to_owned), username.to_owned()))
}

pub(crate) async fn show(visit: Visit) -> Content {
    let (account_name, username) = owner(&visit).await?;
    let made = new_key(&visit, Some(username.clone())).await;
    let query = KeysQuery { username: Some(username.clone()), account: None };
    let (user, keys, roles) = join!(
        visit.client.call(GetAccountUser { account_name, username }),
        visit.client.call(ListKeys { query }),
        visit.client.call(ListRoles {}),
    );
    Ok(context! {
        made,
        user => Serde(user?),
        keys => if_allowed(keys)?.map(|list| Serde(list.keys)),
        roles => Serde(roles.unwrap_or_default()),
    })
}

pub(crate) async fn act(visit: Visit, form: Form) -> Result<String, PageError> {
    let (account_name, username) = owner(&visit).await?;
    let (client, key_name) = (&visit.client, form.text("name").to_owned());
    match form.action() {
        NEW_KEY => return Err(PageError::Draft),
        "revoke-key" => {
            let body = ApiKeyPatch { status: Some(ApiKeyStatus::Revoked), ..Default::default() };
            client.send(PatchUserApiKey { account_name, username, key_name, body }).await?;
        }
        "delete-key" => client.send(DeleteUserApiKey { account_name, username, key_name }).await?,
        "reset-password" => {
            let password = form.exact("password");
            if let Some(reason) = weakness(password, &username) {
                return Err(PageError::invalid(&reason));
            }
            let (kind, value) = (CredentialKind::Password, Secret::new(password));
            let body = CredentialRequest { kind, value, created_at: None };
            client.send(CreateUserCredential { account_name, username, body }).await?;
        }
        "remove-password" => {
            let query = DeleteCredentialQuery { credential_type: CredentialKind::Password };
            client.send(DeleteUserCredential { account_name, username, query }).await?;
        }
        _ => return Err(PageError::method_not_allowed()),
    }
    Ok(format!("/access/users/{}?done=saved", visit.segment("username")))
}
