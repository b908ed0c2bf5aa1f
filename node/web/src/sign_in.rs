//! Signing in and out, using the REST API's sessions and cookie.

use crate::client::{ACCOUNT_COOKIE, Client};
use crate::form::Form;
use crate::limits::SIGN_IN_BYTES_MAX;
use crate::page::PageError;
use crate::response::{document, internal_error, redirect};
use crate::templates::Templates;
use crate::{BASE, client, sign_on};
use futures::try_join;
use http::header::SET_COOKIE;
use http::{HeaderMap, HeaderValue, Method, Request, StatusCode, Uri};
use kedge_api::anchore::users::{
    AddCredential, CredentialKind, CredentialRequest, GetUser, Secret,
};
use kedge_api::kedge::roles::{GetOwnPermissions, ListOwnAccounts};
use kedge_api::kedge::sessions::{BeginSession, EndSession, SessionRequest};
use kedge_rest::{Body, Interface, Response};
use minijinja::{Value, context};

/// Path below `/console`.
pub(crate) const PATH: &str = "/sign-in";
pub(crate) const TEMPLATE: (&str, &str) =
    ("sign_in.html", include_str!("../templates/sign_in.html"));

/// Returns a sign-in link that leads back to `from` afterward.
pub(crate) fn link(from: &Uri) -> String {
    let from = from.path_and_query().map_or("", |from| from.as_str());
    format!("{BASE}{PATH}?next={}", client::encode(from))
}

/// Returns the redirect target after sign-in. Only console pages are allowed, which prevents open
/// redirects.
pub(crate) fn next(text: &str) -> String {
    let is_own = text.starts_with(&format!("{BASE}/")) && !text.contains(PATH);
    if is_own { text.to_owned() } else { format!("{BASE}/") }
}

/// Returns the first page of a new session: the requested page, or the setup page by default.
pub(crate) fn begin(text: &str) -> String {
    let next = next(text);
    if next == format!("{BASE}/") { format!("{BASE}{}", crate::pages::START) } else { next }
}

/// Returns the account in which a session begins. It is empty for the user's own account, unless the
/// user has roles only in others, as most users of an identity provider do.
pub(crate) async fn first_account(client: &Client) -> String {
    let answers = try_join!(
        client.call(GetUser {}),
        client.call(GetOwnPermissions {}),
        client.call(ListOwnAccounts {})
    );
    let Ok((user, permissions, own)) = answers else { return String::new() };

    if permissions.administrator || own.accounts.contains(&user.account_name) {
        return String::new();
    }
    own.accounts.into_iter().next().unwrap_or_default()
}

pub(crate) async fn answer(
    interface: &Interface,
    templates: &Templates,
    request: Request<Body>,
) -> Response {
    let (parts, body) = request.into_parts();
    let client = Client::new(interface.clone(), &parts.headers);
    let templates = &Page { templates, providers: sign_on::choices(&client).await };
    if parts.method != Method::POST {
        let query = parts.uri.query().unwrap_or_default().as_bytes();
        let requested = url::form_urlencoded::parse(query).find(|(name, _)| name == "next");
        let requested = requested.map(|(_, value)| next(&value)).unwrap_or_default();
        return page(templates, &parts.headers, (&requested, ""), None);
    }
    let form = match Form::read(&parts.headers, body, SIGN_IN_BYTES_MAX).await {
        Ok(form) => form,
        Err(refusal) => return page(templates, &parts.headers, ("", ""), Some(refusal)),
    };
    if form.action() == "switch" {
        return switch(form.text("account"), &format!("{BASE}/"));
    }
    if form.action() == "own-password" {
        return change_password(&client, &form).await.unwrap_or_else(|refusal| {
            let typed = (form.text("next"), form.text("username"));
            page(templates, &parts.headers, typed, Some(refusal))
        });
    }
    let session = match form.action() {
        "sign-out" => client.session(EndSession {}),
        _ => {
            let username = form.text("username").to_owned();
            let body = SessionRequest { username, password: Secret::new(form.exact("password")) };
            client.session(BeginSession { body })
        }
    };
    match session.await {
        // The selected account must not carry over to the next user.
        Ok(cookies) if form.action() == "sign-out" => {
            with_cookies(switch("", &format!("{BASE}{PATH}")), cookies)
        }
        Ok(cookies) => {
            let account = first_account(&client.with_session(&cookies)).await;
            with_cookies(switch(&account, &begin(form.text("next"))), cookies)
        }
        // A visitor without a session is already signed out.
        Err(PageError::SignIn) if form.action() == "sign-out" => redirect(&format!("{BASE}{PATH}")),
        Err(refusal) => {
            let typed = (form.text("next"), form.text("username"));
            page(templates, &parts.headers, typed, Some(refusal))
        }
    }
}

/// Changes the current user's password and starts a new session, because the change ends all
/// existing sessions.
async fn change_password(client: &Client, form: &Form) -> Result<Response, PageError> {
    let user = client.call(GetUser {}).await?;
    let password = form.exact("password");
    if let Some(reason) = kedge_api::password::weakness(password, &user.username) {
        let text = format!("Your password was not changed: {reason}. Go back to try again.");
        return Err(PageError::new(StatusCode::BAD_REQUEST, text));
    }
    let value = Secret::new(password);
    let body = CredentialRequest { kind: CredentialKind::Password, value, created_at: None };
    client.send(AddCredential { body }).await?;
    let body = SessionRequest { username: user.username, password: Secret::new(password) };
    let cookies = client.session(BeginSession { body }).await?;
    Ok(with_cookies(redirect(&next(form.text("next"))), cookies))
}

fn with_cookies(mut response: Response, cookies: Vec<HeaderValue>) -> Response {
    for cookie in cookies {
        response.headers_mut().append(SET_COOKIE, cookie);
    }
    response
}

/// Stores the selected account in a cookie; empty selects the user's own account. The API checks
/// access on every request.
pub(crate) fn switch(account: &str, next: &str) -> Response {
    let mut response = redirect(next);
    let account = client::encode(account);
    let cookie = format!(
        "{ACCOUNT_COOKIE}={account}; Path={BASE}; HttpOnly; SameSite=Lax; Max-Age=31536000"
    );
    if let Ok(cookie) = HeaderValue::from_str(&cookie) {
        response.headers_mut().append(SET_COOKIE, cookie);
    }
    response
}

/// The inputs for rendering the sign-in page.
pub(crate) struct Page<'a> {
    pub(crate) templates: &'a Templates,
    /// Identity providers that get a login button.
    pub(crate) providers: Value,
}

pub(crate) fn page(
    Page { templates, providers }: &Page<'_>,
    request_headers: &HeaderMap,
    (next, username): (&str, &str),
    refusal: Option<PageError>,
) -> Response {
    let status = refusal.as_ref().map_or(StatusCode::OK, PageError::status);
    let problem = refusal.map(|refusal| match refusal {
        PageError::SignIn => "Incorrect username or password.".to_owned(),
        PageError::Rejected { message, .. } => message,
        PageError::Redirect(_) | PageError::Draft => String::new(),
    });
    match templates.render(TEMPLATE.0, &context! { next, username, problem, providers }) {
        Ok(text) => document(text, status, request_headers),
        Err(error) => {
            tracing::error!(%error, "failed to render the sign-in page");
            internal_error(&error)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn redirects_stay_within_the_console() {
        assert_eq!(next("/console/images?q=a"), "/console/images?q=a");
        for foreign in ["", "//evil", "https://evil/console/", "/consoles", "/console/sign-in"] {
            assert_eq!(next(foreign), "/console/", "{foreign}");
        }
    }
}
