//! Access tokens. Errors have the form of RFC 6749, section 5.2.

use crate::Context;
use crate::access::credentials::LoginAttempt;
use crate::access::credentials::{credentials, refused_login};
use crate::access::logins;
use crate::access::logins::{Credentials, Tokens};
use crate::error::AppError;
use crate::handler::JSON;
use crate::handler::{Handlers, Request, Response};
use crate::limits::FORM_BYTES_MAX;
use http::header::RETRY_AFTER;
use kedge_api::anchore::tokens::{
    GetOauthToken, GetOauthTokenV1, Operations, RevokeOauthToken, TokenRequest, TokenResponse,
    TokenResponseV1,
};
use kedge_api::anchore::users::Secret;
use serde_json::json;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add_http(get_oauth_token)
        .add_http(get_oauth_token_v1)
        .add_http(revoke_oauth_token)
}

/// A refusal in the words of RFC 6749.
fn oauth_error(status: u16, error: &str, description: &str) -> Response {
    let body = json!({"error": error, "error_description": description});
    Response::bytes(JSON, body.to_string()).with_status(status)
}

fn refused(error: &str, description: &str) -> Result<Response, AppError> {
    Ok(oauth_error(400, error, description))
}

/// Any other error of a use case, also where clients of OAuth look for it.
fn failed(error: &AppError) -> Response {
    error.log_cause();
    let response = oauth_error(error.status(), error.code(), &error.to_string());
    match error.retry_after_s() {
        Some(seconds) => response.with_header(RETRY_AFTER, seconds),
        None => response,
    }
}

fn read_form(bytes: &[u8]) -> TokenRequest {
    let mut form = TokenRequest::default();
    for (name, value) in url::form_urlencoded::parse(bytes) {
        let value = Some(value.into_owned()).filter(|value| !value.is_empty());
        match name.as_ref() {
            "grant_type" => form.grant_type = value,
            "username" => form.username = value,
            "password" => form.password = value.map(Secret::new),
            "refresh_token" => form.refresh_token = value.map(Secret::new),
            // RFC 6749, section 3.2: unknown parameters are ignored.
            _ => {}
        }
    }
    form
}

/// Tokens, or the answer that says why there are none.
async fn exchange(
    cx: &Context,
    mut request: Request,
    respond: fn(Tokens) -> Result<Response, AppError>,
) -> Result<Response, AppError> {
    let header = credentials(&request.headers);
    let body = request.read_body(FORM_BYTES_MAX, "forms").await?;
    let TokenRequest { grant_type, username, password, client_id: _, refresh_token } =
        read_form(&body);
    let wrong = "the user name, password, API key or refresh token is invalid or expired";
    let mut login = LoginAttempt::Refused;
    let issued = match grant_type.as_deref().unwrap_or("password") {
        "password" => {
            let given = username.zip(password);
            let given =
                given.map(|(user, password)| Credentials::Basic(user, password.into_text()));
            let Some(credentials) = given.or(header) else {
                return refused("invalid_request", "username and password are required");
            };
            login = refused_login(&credentials);
            logins::issue_tokens(cx, &credentials, request.client.address).await
        }
        "refresh_token" => match &refresh_token {
            Some(token) => logins::refresh_tokens(cx, token.expose()),
            None => return refused("invalid_request", "refresh_token is required"),
        },
        _ => {
            let text = "grant_type must be password or refresh_token";
            return refused("unsupported_grant_type", text);
        }
    };
    match issued {
        Ok(tokens) => respond(tokens),
        Err(AppError::Unauthenticated) => {
            (request.record_login)(login);
            refused("invalid_grant", wrong)
        }
        Err(error) => Ok(failed(&error)),
    }
}

async fn get_oauth_token(
    cx: &Context,
    request: Request,
    _: GetOauthToken,
) -> Result<Response, AppError> {
    exchange(cx, request, |tokens| {
        Response::json(&TokenResponse {
            access_token: Secret::new(tokens.access),
            expires_in: tokens.access_life.as_secs(),
            token_type: "Bearer".to_owned(),
            refresh_token: Secret::new(tokens.refresh),
        })
    })
    .await
}

async fn revoke_oauth_token(
    cx: &Context,
    mut request: Request,
    _: RevokeOauthToken,
) -> Result<Response, AppError> {
    let body = request.read_body(FORM_BYTES_MAX, "forms").await?;
    let mut fields = url::form_urlencoded::parse(&body);
    let Some((_, token)) = fields.find(|(name, _)| name == "token") else {
        return refused("invalid_request", "token is required");
    };
    Ok(match logins::revoke_token(cx, &token).await {
        Ok(()) => Response::empty(200),
        Err(AppError::Unauthenticated) => {
            let text = "Revocation of the provided token type is not supported";
            oauth_error(401, "unsupported_token_type", text)
        }
        Err(error) => failed(&error),
    })
}

async fn get_oauth_token_v1(
    cx: &Context,
    request: Request,
    _: GetOauthTokenV1,
) -> Result<Response, AppError> {
    exchange(cx, request, |tokens| {
        Response::json(&TokenResponseV1 { token: Secret::new(tokens.access) })
    })
    .await
}
