//! Access tokens. Errors have the form of RFC 6749, section 5.2.

use crate::frame::context::{self, Login, source};
use crate::frame::dispatch::Handlers;
use crate::frame::errors::{Failure, app_failure, status};
use crate::frame::extract::read_body;
use crate::frame::guard::{credentials, refused_login};
use crate::limits::FORM_BYTES_MAX;
use axum::Json;
use axum::extract::Request;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use kedge_api::anchore::tokens::{
    GetOauthToken, GetOauthTokenV1, Operations, RevokeOauthToken, TokenRequest, TokenResponse,
    TokenResponseV1,
};
use kedge_api::anchore::users::Secret;
use kedge_app::App;
use kedge_app::error::AppError;
use kedge_app::logins::{Credentials, Tokens};
use serde_json::json;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add_http(get_oauth_token)
        .add_http(get_oauth_token_v1)
        .add_http(revoke_oauth_token)
}

/// A refusal in the words of RFC 6749.
fn refused(error: &str, description: &str) -> Response {
    let body = json!({"error": error, "error_description": description});
    (StatusCode::BAD_REQUEST, Json(body)).into_response()
}

/// Any other error of a use case, also where clients of OAuth look for it.
fn error_body(error: &AppError) -> Response {
    let body = json!({"error": error.code(), "error_description": error.to_string()});
    (status(error.status()), Json(body)).into_response()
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
async fn exchange(app: &App, request: Request) -> Result<Tokens, Response> {
    let header = credentials(request.headers());
    let body = read_body(request, FORM_BYTES_MAX, "forms").await;
    let TokenRequest { grant_type, username, password, client_id: _, refresh_token } =
        read_form(&body.map_err(IntoResponse::into_response)?);
    let wrong = "the user name, password, API key or refresh token is invalid or expired";
    let mut login = Login::Refused;
    let issued = match grant_type.as_deref().unwrap_or("password") {
        "password" => {
            let given = username.zip(password);
            let given =
                given.map(|(user, password)| Credentials::Basic(user, password.into_text()));
            let Some(credentials) = given.or(header) else {
                return Err(refused("invalid_request", "username and password are required"));
            };
            login = refused_login(&credentials);
            app.issue_tokens(&credentials, source()).await
        }
        "refresh_token" => match &refresh_token {
            Some(token) => app.refresh_tokens(token.expose()),
            None => return Err(refused("invalid_request", "refresh_token is required")),
        },
        _ => {
            let text = "grant_type must be password or refresh_token";
            return Err(refused("unsupported_grant_type", text));
        }
    };
    issued.map_err(|error| {
        if matches!(error, AppError::Unauthenticated) {
            context::set_login(login);
            return refused("invalid_grant", wrong);
        }
        app_failure(&error, error_body)
    })
}

async fn get_oauth_token(
    app: &App,
    request: Request,
    _: GetOauthToken,
) -> Result<Response, Failure> {
    Ok(match exchange(app, request).await {
        Ok(tokens) => Json(TokenResponse {
            access_token: Secret::new(tokens.access),
            expires_in: tokens.access_life.as_secs(),
            token_type: "Bearer".to_owned(),
            refresh_token: Secret::new(tokens.refresh),
        })
        .into_response(),
        Err(refusal) => refusal,
    })
}

async fn revoke_oauth_token(
    app: &App,
    request: Request,
    _: RevokeOauthToken,
) -> Result<Response, Failure> {
    let body = read_body(request, FORM_BYTES_MAX, "forms").await?;
    let mut fields = url::form_urlencoded::parse(&body);
    let Some((_, token)) = fields.find(|(name, _)| name == "token") else {
        return Ok(refused("invalid_request", "token is required"));
    };
    Ok(match app.revoke_token(&token).await {
        Ok(()) => StatusCode::OK.into_response(),
        Err(AppError::Unauthenticated) => {
            let text = "Revocation of the provided token type is not supported";
            let body = json!({"error": "unsupported_token_type", "error_description": text});
            (StatusCode::UNAUTHORIZED, Json(body)).into_response()
        }
        Err(error) => app_failure(&error, error_body),
    })
}

async fn get_oauth_token_v1(
    app: &App,
    request: Request,
    _: GetOauthTokenV1,
) -> Result<Response, Failure> {
    Ok(match exchange(app, request).await {
        Ok(tokens) => Json(TokenResponseV1 { token: Secret::new(tokens.access) }).into_response(),
        Err(refusal) => refusal,
    })
}
