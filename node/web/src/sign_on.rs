//! Single sign-on: redirects the browser to an identity provider and handles the callback.

use crate::BASE;
use crate::client::{Client, cookie, encode};
use crate::form::Form;
use crate::limits::SAML_FORM_BYTES_MAX;
use crate::page::PageError;
use crate::response::{document, redirect};
use crate::sign_in::{self, Page, begin, next, page};
use crate::templates::Templates;
use http::header::{LOCATION, SET_COOKIE};
use http::{HeaderMap, HeaderValue, Method, Request, StatusCode};
use kedge_api::anchore::users::Secret;
use kedge_api::kedge::providers::{
    BeginSignOn, FinishSignOn, GetIdentityProviderMetadata, ListSignOn, SignOnReturned,
};
use kedge_api::operation::Operation as _;
use kedge_rest::{Body, Interface, Response};
use minijinja::context;
use percent_encoding::percent_decode_str;

/// Path prefix below `/console`. It is followed by the provider's name and, for the callback,
/// `/callback`.
pub(crate) const PATH: &str = "/sign-in/";
/// Template of the page shown after the callback.
pub(crate) const TEMPLATE: (&str, &str) =
    ("signed_in.html", include_str!("../templates/signed_in.html"));
/// Cookie that holds the login state while the browser is at the provider.
const PENDING: &str = "kedge-sign-on";
/// Cookie lifetime, equal to the time for which the API accepts the login state.
const PENDING_SECONDS: u32 = 600;

/// Returns the identity providers that get a button on the sign-in page.
pub(crate) async fn choices(client: &Client) -> minijinja::Value {
    // Password login still works if this request fails.
    let found = client.call(ListSignOn {}).await.unwrap_or_default();
    minijinja::Value::from(minijinja::value::Serde(found.providers))
}

fn decode(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

fn query_param(request: &Request<()>, wanted: &str) -> Option<String> {
    let query = request.uri().query().unwrap_or_default().as_bytes();
    let found = url::form_urlencoded::parse(query).find(|(name, _)| name == wanted);
    found.map(|(_, value)| value.into_owned()).filter(|value| !value.is_empty())
}

/// `SameSite` attribute of the login state cookie. The callback is a cross-site request, so the
/// cookie cannot be as strict as a session cookie.
const SAME_SITE_LAX: &str = "SameSite=Lax";
const SAME_SITE_LAX_SECURE: &str = "SameSite=Lax; Secure";
/// Browsers send only `SameSite=None` cookies with a cross-site form. Over plain HTTP, they store
/// such cookies only for localhost. That is enough, because localhost is the only address without
/// TLS that the SAML settings accept.
const SAME_SITE_NONE: &str = "SameSite=None; Secure";

/// Builds the login state cookie. An empty value deletes the cookie.
fn pending(value: &str, sent: &str) -> Option<HeaderValue> {
    let seconds = if value.is_empty() { 0 } else { PENDING_SECONDS };
    let text =
        format!("{PENDING}={value}; Path={BASE}/sign-in; HttpOnly; Max-Age={seconds}; {sent}");
    HeaderValue::from_str(&text).ok()
}

/// Handles `place`, the part of the path after [`PATH`].
pub(crate) async fn answer(
    (interface, templates): (&Interface, &Templates),
    place: &str,
    request: &Request<()>,
    body: Body,
) -> Response {
    let client = Client::new(interface.clone(), request.headers());
    let is_form = request.method() == Method::POST;
    let answered = match (place.strip_suffix("/callback"), place.strip_suffix("/metadata")) {
        (Some(provider), _) if is_form || request.method() == Method::GET => {
            let form = is_form.then_some(body);
            handle_callback(&client, templates, provider, request, form).await
        }
        _ if request.method() != Method::GET => Err(PageError::method_not_allowed()),
        (None, Some(provider)) => {
            client.open(GetIdentityProviderMetadata { provider: decode(provider) }.encode()).await
        }
        _ => redirect_to_provider(&client, place, request).await,
    };
    match answered {
        Ok(response) => response,
        Err(refusal) => {
            let shown = Page { templates, providers: choices(&client).await };
            page(&shown, request.headers(), ("", ""), Some(refusal))
        }
    }
}

/// Redirects the browser to the provider.
async fn redirect_to_provider(
    client: &Client,
    provider: &str,
    request: &Request<()>,
) -> Result<Response, PageError> {
    let begun = client.call(BeginSignOn { provider: decode(provider) }).await?;
    let after = next(&query_param(request, "next").unwrap_or_default());
    let value = format!("{}.{}", begun.pending.expose(), encode(&after));
    let sent = if begun.returns_with_form {
        SAME_SITE_NONE
    } else if begun.console_url.starts_with("https://") {
        SAME_SITE_LAX_SECURE
    } else {
        SAME_SITE_LAX
    };
    let (Ok(url), Some(cookie)) = (HeaderValue::from_str(&begun.url), pending(&value, sent)) else {
        let why = "The identity provider's login URL is invalid.";
        return Err(PageError::new(StatusCode::BAD_GATEWAY, why));
    };
    let mut response = redirect("");
    response.headers_mut().insert(LOCATION, url);
    response.headers_mut().append(SET_COOKIE, cookie);
    Ok(response)
}

/// Handles the callback and starts a session. Browsers omit the session cookie from cross-site
/// requests, so the response is a page that navigates onward instead of a redirect.
async fn handle_callback(
    client: &Client,
    templates: &Templates,
    provider: &str,
    request: &Request<()>,
    form: Option<Body>,
) -> Result<Response, PageError> {
    let headers: &HeaderMap = request.headers();
    let kept = cookie(headers, PENDING).unwrap_or_default();
    let (kept, after) = kept.split_once('.').unwrap_or((kept, ""));
    let after = begin(&decode(after));
    let body = match form {
        // The form comes from the provider's site, and is valid only for the login that this
        // browser started.
        Some(form) => {
            let form = Form::read_foreign(form, SAML_FORM_BYTES_MAX).await?;
            SignOnReturned {
                pending: Secret::new(kept),
                state: String::new(),
                code: None,
                issuer: None,
                error: None,
                saml_response: Some(Secret::new(form.exact("SAMLResponse"))),
            }
        }
        None => SignOnReturned {
            pending: Secret::new(kept),
            state: query_param(request, "state").unwrap_or_default(),
            code: query_param(request, "code").map(Secret::new),
            issuer: query_param(request, "iss"),
            error: query_param(request, "error_description")
                .or_else(|| query_param(request, "error")),
            saml_response: None,
        },
    };
    let cookies = client.session(FinishSignOn { provider: decode(provider), body }).await?;
    let text = templates.render(TEMPLATE.0, &context! { next => after });
    let text = text.map_err(|error| {
        tracing::error!(%error, "failed to render the page after sign-in");
        PageError::new(StatusCode::INTERNAL_SERVER_ERROR, "The page could not be rendered.")
    })?;
    let mut response = document(text, StatusCode::OK, headers);
    let account = sign_in::first_account(&client.with_session(&cookies)).await;
    let other = sign_in::switch(&account, "").headers().get(SET_COOKIE).cloned();
    for cookie in cookies.into_iter().chain(other).chain(pending("", SAME_SITE_LAX)) {
        response.headers_mut().append(SET_COOKIE, cookie);
    }
    Ok(response)
}
