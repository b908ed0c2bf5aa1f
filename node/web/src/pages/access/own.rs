//! The visitor's own sessions and API keys.

use crate::form::Form;
use crate::page::{Content, PageError, Visit};
use futures::join;
use kedge_api::anchore::keys::{ApiKeyPatch, ApiKeyStatus, DeleteApiKey, PatchApiKey};
use kedge_api::anchore::roles::ListRoles;
use kedge_api::anchore::users::{GetUser, Secret};
use kedge_api::kedge::clients::ListClients;
use kedge_api::kedge::keys::{CreateKey, KeyRequest, KeysQuery, ListKeys};
use kedge_api::kedge::sessions::{EndOneSession, ListSessions, SessionsQuery};
use minijinja::value::Serde;
use minijinja::{Value, context};

/// Action of the form that creates a key.
pub(super) const NEW_KEY: &str = "new-key";

pub(crate) async fn show(visit: Visit) -> Content {
    let made = new_key(&visit, None).await;
    let (user, sessions, keys, roles, clients) = join!(
        visit.client.call(GetUser {}),
        visit.client.call(ListSessions { query: SessionsQuery::default() }),
        visit.client.call(ListKeys { query: KeysQuery::default() }),
        visit.client.call(ListRoles {}),
        visit.client.call(ListClients {}),
    );
    Ok(context! {
        made,
        clients => Serde(clients.unwrap_or_default().clients),
        user => Serde(user?),
        sessions => Serde(sessions?.sessions),
        keys => Serde(keys?.keys),
        // Roles are offered as key scopes. Users who cannot list roles can create only unscoped
        // keys.
        roles => Serde(roles.unwrap_or_default()),
    })
}

/// Creates the key of a submitted form for `username`, or for the visitor. The API returns a key's
/// value only on creation, so the key is created while rendering the page that displays it.
pub(super) async fn new_key(visit: &Visit, username: Option<String>) -> Option<Value> {
    let form = visit.form().filter(|form| visit.is_draft() && form.action() == NEW_KEY)?;
    let body = KeyRequest {
        name: form.text("name").to_owned(),
        expires_at: format!("{}T00:00:00Z", form.text("until")),
        description: None,
        scope: form.optional("scope"),
        account_only: false,
        valid_in: None,
        username,
        account: None,
    };
    Some(match visit.client.call(CreateKey { body }).await {
        Ok(key) => context! { name => key.name, value => key.value.map(Secret::into_text) },
        Err(error) => context! { error => error.value() },
    })
}

pub(crate) async fn act(visit: Visit, form: Form) -> Result<String, PageError> {
    let key_name = form.text("name").to_owned();
    match form.action() {
        NEW_KEY => return Err(PageError::Draft),
        "revoke-key" => {
            let body = ApiKeyPatch { status: Some(ApiKeyStatus::Revoked), ..Default::default() };
            visit.client.send(PatchApiKey { key_name, body }).await?;
        }
        "delete-key" => visit.client.send(DeleteApiKey { key_name }).await?,
        "end-session" => {
            let (session_id, query) = (form.text("id").to_owned(), SessionsQuery::default());
            visit.client.send(EndOneSession { session_id, query }).await?;
        }
        _ => return Err(PageError::method_not_allowed()),
    }
    Ok("/access/own?done=saved".to_owned())
}
