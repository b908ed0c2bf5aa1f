//! Authenticates any kind of credentials, and implements the OAuth 2.0 token endpoints.
//!
//! A client exchanges its password or API key for tokens, so that it sends that secret only once.
//! Tokens are not stored. They are encrypted with a key that every node has, so any node can verify
//! them. A token identifies the credential that it was issued for, and is invalid without it.
//!
//! The endpoints return errors in the format of RFC 6749, section 5.2.

use crate::Context;
use crate::access::credentials::{LoginAttempt, parse_authorization, refused_login};
use crate::access::keys;
use crate::access::keys::{KEY_PREFIX, hash};
use crate::access::sessions;
use crate::access::{audit, authentication};
use crate::callers::Login;
use crate::error::AppError;
use crate::handler::{Handlers, JSON, Request, Response};
use crate::identity::{Identity, Scope};
use crate::limits::{
    ACCESS_TOKEN_TTL, FORM_BYTES_MAX, NAME_BYTES_MAX, REFRESH_TOKEN_TTL, TOKEN_BYTES_MAX,
};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use http::header::RETRY_AFTER;
use kedge_api::anchore::tokens::{
    GetOauthToken, GetOauthTokenV1, Operations, RevokeOauthToken, TokenRequest, TokenResponse,
    TokenResponseV1,
};
use kedge_api::anchore::users::Secret;
use kedge_api::kedge::sessions::CLI_TOKEN_PREFIX;
use kedge_artifact::time::Timestamp;
use kedge_model::revocation as model;
use kedge_model::tokens::{AccountName, Caller};
use kedge_state::{account, revocation, trust};
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::borrow::Cow;
use std::net::IpAddr;
use std::time::Duration;

/// The encryption context of tokens. It keeps other encrypted data from passing as a token.
const ENCRYPTION_CONTEXT: &str = "access token";

/// The user name with which an API key is sent as a password.
pub const KEY_USER: &str = "_api_key";

#[derive(Clone, PartialEq, Eq)]
pub enum Credentials {
    /// User name and password, or [`KEY_USER`] and an API key.
    Basic(String, String),
    /// An API key or an access token.
    Bearer(String),
    /// The value of a session cookie.
    Session(String),
}

impl Credentials {
    /// Returns the token of a session of `kedgectl login`.
    pub(super) fn cli_token(&self) -> Option<&str> {
        let (Self::Basic(_, value) | Self::Bearer(value)) = self else { return None };
        value.starts_with(CLI_TOKEN_PREFIX).then_some(value)
    }
}

impl std::fmt::Debug for Credentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Basic(user, _) => f.debug_tuple("Basic").field(user).finish_non_exhaustive(),
            Self::Bearer(_) => f.debug_tuple("Bearer").finish_non_exhaustive(),
            Self::Session(_) => f.debug_tuple("Session").finish_non_exhaustive(),
        }
    }
}

struct Tokens {
    access: String,
    refresh: String,
}

/// The credential that a token was issued for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Origin {
    /// A user name and the tag of that user's password.
    Password(String, [u8; 16]),
    /// The API key with this hash.
    Key([u8; 32]),
    /// The name of a trust rule, and the time at which the rule was stored.
    TrustRule(String, Timestamp),
}

/// The encrypted content of a token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Claims {
    origin: Origin,
    expires_at_ms: i64,
    /// A refresh token can only be exchanged for an access token.
    is_refresh: bool,
}

impl Login {
    /// Returns a tag that identifies the current password without revealing anything about it.
    pub(crate) fn password_tag(&self) -> [u8; 16] {
        // External users have no password. The creation time distinguishes users of the same name.
        let created_at = self.external.as_ref().map(|_| self.user.created_at.0.to_string());
        let created_at = created_at.unwrap_or_default();
        let hash = hash(&format!("password\0{}{created_at}", self.user.password_hash));
        let mut tag = [0; 16];
        tag.copy_from_slice(&hash[..16]);
        tag
    }
}

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add_http(get_oauth_token)
        .add_http(get_oauth_token_v1)
        .add_http(revoke_oauth_token)
}

async fn get_oauth_token(
    cx: &Context,
    request: Request,
    _: GetOauthToken,
) -> Result<Response, AppError> {
    exchange(cx, request, |tokens| {
        Response::json(&TokenResponse {
            access_token: Secret::new(tokens.access),
            expires_in: ACCESS_TOKEN_TTL.as_secs(),
            token_type: "Bearer".to_owned(),
            refresh_token: Secret::new(tokens.refresh),
        })
    })
    .await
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

/// Revokes a refresh token. Possession of the token is the only authorization. Access tokens cannot
/// be revoked, and stay valid until they expire.
async fn revoke_oauth_token(
    cx: &Context,
    mut request: Request,
    _: RevokeOauthToken,
) -> Result<Response, AppError> {
    let body = request.read_body(FORM_BYTES_MAX, "forms").await?;
    let mut fields = url::form_urlencoded::parse(&body);
    let Some((_, token)) = fields.find(|(name, _)| name == "token") else {
        return bad_request("invalid_request", "token is required");
    };
    let revoked = match open_token(cx, &token) {
        // An invalid or expired token counts as revoked (RFC 7009, section 2.2).
        Err(_) => Ok(()),
        Ok(claims) if !claims.is_refresh => Err(AppError::Unauthenticated),
        Ok(claims) => {
            let ends_at = Timestamp(claims.expires_at_ms);
            let change = model::Change::Revoke { hash: hash(&token), ends_at };
            cx.propose(Caller::Node(cx.system().node()), change.into()).await.map(drop)
        }
    };
    Ok(match revoked {
        Ok(()) => Response::empty(200),
        Err(AppError::Unauthenticated) => {
            let text = "Revocation of the provided token type is not supported";
            oauth_error(401, "unsupported_token_type", text)
        }
        Err(error) => to_oauth_error(&error),
    })
}

/// Runs the grant in a token request. `respond` builds the response if tokens are issued.
async fn exchange(
    cx: &Context,
    mut request: Request,
    respond: fn(Tokens) -> Result<Response, AppError>,
) -> Result<Response, AppError> {
    let header = parse_authorization(&request.headers);
    let body = request.read_body(FORM_BYTES_MAX, "forms").await?;
    let TokenRequest { grant_type, username, password, client_id: _, refresh_token } =
        read_form(&body);
    let invalid = "the user name, password, API key or refresh token is invalid or expired";

    // A new password or key may not have reached this node yet. A token also serves stale reads, so it is
    // issued without a quorum too. Each use checks its credential again.
    let _ = cx.confirm().await;

    let mut login = LoginAttempt::Refused;
    let issued = match grant_type.as_deref().unwrap_or("password") {
        "password" => {
            let from_form = username.zip(password);
            let from_form =
                from_form.map(|(user, password)| Credentials::Basic(user, password.into_text()));
            let Some(credentials) = from_form.or(header) else {
                return bad_request("invalid_request", "username and password are required");
            };
            login = refused_login(&credentials);
            issue_tokens(cx, &credentials, request.client.address).await
        }
        "refresh_token" => match &refresh_token {
            Some(token) => refresh_tokens(cx, token.expose()),
            None => return bad_request("invalid_request", "refresh_token is required"),
        },
        _ => {
            let text = "grant_type must be password or refresh_token";
            return bad_request("unsupported_grant_type", text);
        }
    };
    match issued {
        Ok(tokens) => respond(tokens),
        Err(AppError::Unauthenticated) => {
            (request.record_login)(login);
            bad_request("invalid_grant", invalid)
        }
        Err(error) => Ok(to_oauth_error(&error)),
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

fn oauth_error(status: u16, error: &str, description: &str) -> Response {
    let body = json!({"error": error, "error_description": description});
    Response::bytes(JSON, body.to_string()).with_status(status)
}

fn bad_request(error: &str, description: &str) -> Result<Response, AppError> {
    Ok(oauth_error(400, error, description))
}

/// Converts an error to the format that OAuth clients expect.
fn to_oauth_error(error: &AppError) -> Response {
    error.log_cause();
    let response = oauth_error(error.status(), error.code(), &error.to_string());
    match error.retry_after_s() {
        Some(seconds) => response.with_header(RETRY_AFTER, seconds),
        None => response,
    }
}

/// Authenticates credentials of any kind. `source` is the client's address, if known, and is used
/// to throttle failed password checks.
///
/// # Errors
/// Returns [`AppError::Unauthenticated`] for invalid credentials, and a 403 error if the user's
/// account is disabled.
pub async fn log_in(
    cx: &Context,
    credentials: &Credentials,
    source: Option<IpAddr>,
) -> Result<Identity, AppError> {
    let identity = authenticate(cx, credentials, source).await?;
    if identity.key_hash.is_none() {
        keys::record_login(cx, &identity.user);
    }
    Ok(identity)
}

async fn authenticate(
    cx: &Context,
    credentials: &Credentials,
    source: Option<IpAddr>,
) -> Result<Identity, AppError> {
    if let Some(token) = credentials.cli_token() {
        return sessions::authenticate_session(cx, token);
    }

    match credentials {
        Credentials::Basic(user, key) if user == KEY_USER => keys::authenticate_key(cx, key),
        Credentials::Basic(user, password) => {
            let (user, password) = split_basic_credentials(cx, user, password)?;
            authentication::authenticate(cx, &user, password, source).await
        }
        Credentials::Session(cookie) => sessions::authenticate_session(cx, cookie),
        Credentials::Bearer(value) if value.starts_with(KEY_PREFIX) => {
            keys::authenticate_key(cx, value)
        }
        Credentials::Bearer(token) => {
            let claims = open_token(cx, token)?;
            if claims.is_refresh {
                return Err(AppError::Unauthenticated);
            }
            authenticate_origin(cx, &claims.origin)
        }
    }
}

/// Splits basic credentials whose user name may contain colons. In the header, the first colon ends
/// the name (RFC 7617, section 2). If no such user exists, the name may continue in the password.
fn split_basic_credentials<'a>(
    cx: &Context,
    user: &'a str,
    password: &'a str,
) -> Result<(Cow<'a, str>, &'a str), AppError> {
    if !password.contains(':') || authentication::login(cx, user)?.is_some() {
        return Ok((Cow::Borrowed(user), password));
    }
    for (at, _) in password.match_indices(':') {
        let name = format!("{user}:{}", &password[..at]);
        if name.len() > NAME_BYTES_MAX {
            break;
        }
        if authentication::login(cx, &name)?.is_some() {
            return Ok((Cow::Owned(name), &password[at + 1..]));
        }
    }
    Ok((Cow::Borrowed(user), password))
}

async fn issue_tokens(
    cx: &Context,
    credentials: &Credentials,
    source: Option<IpAddr>,
) -> Result<Tokens, AppError> {
    // Such tokens would outlast the end of the session.
    if credentials.cli_token().is_some() {
        return Err(AppError::Unauthenticated);
    }

    let identity = log_in(cx, credentials, source).await?;
    let origin = match credentials {
        Credentials::Basic(user, key) if user == KEY_USER => Origin::Key(hash(key)),
        Credentials::Basic(..) => {
            let login =
                authentication::login(cx, &identity.user)?.ok_or(AppError::Unauthenticated)?;
            Origin::Password(identity.user.clone(), login.password_tag())
        }
        Credentials::Bearer(value) if value.starts_with(KEY_PREFIX) => Origin::Key(hash(value)),
        // A token that could be exchanged for new tokens would never expire.
        Credentials::Bearer(_) | Credentials::Session(_) => {
            return Err(AppError::Unauthenticated);
        }
    };
    audit::record_action(cx, &identity, "").await;

    let refresh = seal_token(cx, &origin, REFRESH_TOKEN_TTL, true)?;
    with_access_token(cx, &origin, refresh)
}

/// Issues a new access token for a refresh token, which is not rotated. Fails if the refresh token,
/// or the password or key that it was issued for, is no longer valid.
fn refresh_tokens(cx: &Context, refresh: &str) -> Result<Tokens, AppError> {
    let claims = open_token(cx, refresh)?;
    if !claims.is_refresh || is_revoked(cx, refresh)? {
        return Err(AppError::Unauthenticated);
    }
    authenticate_origin(cx, &claims.origin)?;
    with_access_token(cx, &claims.origin, refresh.to_owned())
}

fn is_revoked(cx: &Context, token: &str) -> Result<bool, AppError> {
    Ok(cx.handle().read(|view| revocation::is_revoked(view, &hash(token)))?)
}

fn with_access_token(cx: &Context, origin: &Origin, refresh: String) -> Result<Tokens, AppError> {
    let access = seal_token(cx, origin, ACCESS_TOKEN_TTL, false)?;
    Ok(Tokens { access, refresh })
}

pub(super) fn authenticate_origin(cx: &Context, origin: &Origin) -> Result<Identity, AppError> {
    match origin {
        Origin::Key(hash) => keys::authenticate_key_hash(cx, hash),
        Origin::Password(user, tag) => {
            let login = authentication::login(cx, user)?.ok_or(AppError::Unauthenticated)?;
            if login.password_tag() != *tag {
                return Err(AppError::Unauthenticated);
            }
            // A leaked token must not be able to lock the user out.
            Ok(Identity { scope: Scope::Key, ..login.identity()? })
        }
        Origin::TrustRule(name, last_updated) => {
            let rule = cx.handle().read(|view| trust::get(view, name))?;
            let login = authentication::login(cx, name)?
                .filter(|_| rule.is_some_and(|rule| rule.last_updated == *last_updated))
                .ok_or(AppError::Unauthenticated)?;
            Ok(Identity { scope: Scope::Key, ..login.identity()? })
        }
    }
}

/// Returns the wrapped data key of the account `admin`, which exists in every cluster.
pub(super) fn admin_data_key(cx: &Context) -> Result<Vec<u8>, AppError> {
    let account = cx.handle().read(|view| account::get(view, AccountName::admin()))?;
    let account = account.ok_or_else(|| AppError::internal("admin account not found"))?;
    Ok(account.data_key)
}

pub(super) fn seal_token(
    cx: &Context,
    origin: &Origin,
    lifetime: Duration,
    is_refresh: bool,
) -> Result<String, AppError> {
    let lifetime_ms = i64::try_from(lifetime.as_millis()).unwrap_or(i64::MAX);
    let expires_at_ms = cx.now().plus_ms(lifetime_ms).0;
    let claims = Claims { origin: origin.clone(), expires_at_ms, is_refresh };
    let internal = |error: &dyn std::fmt::Display| AppError::internal(format!("token: {error}"));
    let plain = serde_json::to_vec(&claims).map_err(|error| internal(&error))?;
    let (vault, key) = (cx.system().vault(), admin_data_key(cx)?);
    let bytes = vault.seal(AccountName::admin(), &key, ENCRYPTION_CONTEXT, &plain);
    Ok(URL_SAFE_NO_PAD.encode(bytes.map_err(|error| internal(&error))?))
}

fn open_token(cx: &Context, token: &str) -> Result<Claims, AppError> {
    if token.len() > TOKEN_BYTES_MAX {
        return Err(AppError::Unauthenticated);
    }
    // Every defect produces the same error, so that an attacker learns nothing from it.
    let invalid = |_| AppError::Unauthenticated;
    let bytes = URL_SAFE_NO_PAD.decode(token).map_err(invalid)?;
    let (vault, key) = (cx.system().vault(), admin_data_key(cx)?);
    let opened = vault.open(AccountName::admin(), &key, ENCRYPTION_CONTEXT, &bytes);
    let opened = opened.map_err(|_| AppError::Unauthenticated)?;
    let claims: Claims =
        serde_json::from_slice(opened.expose()).map_err(|_| AppError::Unauthenticated)?;
    match cx.now() < Timestamp(claims.expires_at_ms) {
        true => Ok(claims),
        false => Err(AppError::Unauthenticated),
    }
}
