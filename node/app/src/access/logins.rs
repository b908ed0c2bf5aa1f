//! Access tokens: what a client gets for its password or API key when it wants to send that only once.
//!
//! A token is not stored: it is sealed with a key that all nodes of the cluster have, so each of them
//! knows whose it is. It names the credential it was got for, and ends with it.

pub(crate) mod anchore;

use crate::Context;
use crate::access::authentication;
use crate::access::keys;
use crate::access::keys::{KEY_PREFIX, hash};
use crate::access::sessions;
use crate::callers::Login;
use crate::error::AppError;
use crate::identity::{Identity, Scope};
use crate::limits::{ACCESS_TOKEN_LIFE, NAME_BYTES_MAX, REFRESH_TOKEN_LIFE, TOKEN_BYTES_MAX};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use kedge_artifact::time::Timestamp;
use kedge_model::command::Command;
use kedge_model::command::entities::Change;
use kedge_model::revocation as model;
use kedge_model::tokens::{AccountName, Caller};
use kedge_state::{account, revocation};
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::net::IpAddr;
use std::time::Duration;

/// What tokens are sealed for: nothing else that is sealed opens as one.
const PLACE: &str = "access token";

/// The user name with which an API key is sent as a password.
pub const KEY_USER: &str = "_api_key";

/// What a client shows to be let in.
#[derive(Clone, PartialEq, Eq)]
pub enum Credentials {
    /// User name and password, or [`KEY_USER`] and an API key.
    Basic(String, String),
    /// An API key or an access token.
    Bearer(String),
    /// The cookie of a session.
    Session(String),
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

/// An access token, and what makes the next one.
pub(crate) struct Tokens {
    /// Sent with requests.
    pub access: String,
    /// How long that is good for.
    pub access_life: Duration,
    /// Exchanged for another access token.
    pub refresh: String,
}

/// Which credential a token was got for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
enum Origin {
    /// The password of this user, told from earlier and later ones.
    Password(String, [u8; 16]),
    /// The API key with this hash.
    Key([u8; 32]),
}

/// What a token says.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Sealed {
    origin: Origin,
    expires_at_ms: i64,
    /// Whether it is good for another access token, and nothing else.
    is_refresh: bool,
}

impl Login {
    /// Tells the password that is stored now from every other one, without saying anything of it.
    pub(crate) fn password_tag(&self) -> [u8; 16] {
        // Users of providers have no password here: the next one of that name is told by its age.
        let made = self.external.as_ref().map(|_| self.user.created_at.0.to_string());
        let made = made.unwrap_or_default();
        let hash = hash(&format!("password\0{}{made}", self.user.password_hash));
        let mut tag = [0; 16];
        tag.copy_from_slice(&hash[..16]);
        tag
    }
}

/// Who shows these credentials; see [`Context::authenticate`] for `source`.
///
/// # Errors
/// As there.
pub async fn log_in(
    cx: &Context,
    credentials: &Credentials,
    source: Option<IpAddr>,
) -> Result<Identity, AppError> {
    match credentials {
        Credentials::Basic(user, key) if user == KEY_USER => keys::authenticate_key(cx, key),
        Credentials::Basic(user, password) => {
            let (user, password) = whole_name(cx, user, password)?;
            authentication::authenticate(cx, &user, password, source).await
        }
        Credentials::Session(cookie) => sessions::authenticate_session(cx, cookie),
        Credentials::Bearer(value) if value.starts_with(KEY_PREFIX) => {
            keys::authenticate_key(cx, value)
        }
        Credentials::Bearer(token) => {
            let sealed = open_token(cx, token)?;
            if sealed.is_refresh {
                return Err(AppError::Unauthenticated);
            }
            identify_origin(cx, &sealed.origin)
        }
    }
}

/// Names may have colons, but in a header of HTTP basic the first one ends the name (RFC 7617,
/// section 2). When there is no user of that name, the rest of it is looked for in the password.
fn whole_name<'a>(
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

/// Tokens in exchange for a password or an API key.
///
/// # Errors
/// As [`Context::log_in`].
pub(crate) async fn issue_tokens(
    cx: &Context,
    credentials: &Credentials,
    source: Option<IpAddr>,
) -> Result<Tokens, AppError> {
    let identity = log_in(cx, credentials, source).await?;
    let origin = match credentials {
        Credentials::Basic(user, key) if user == KEY_USER => Origin::Key(hash(key)),
        Credentials::Basic(..) => {
            let login =
                authentication::login(cx, &identity.user)?.ok_or(AppError::Unauthenticated)?;
            Origin::Password(identity.user, login.password_tag())
        }
        Credentials::Bearer(value) if value.starts_with(KEY_PREFIX) => Origin::Key(hash(value)),
        // It would live for ever.
        Credentials::Bearer(_) | Credentials::Session(_) => {
            return Err(AppError::Unauthenticated);
        }
    };
    let refresh = seal_token(cx, &origin, REFRESH_TOKEN_LIFE, true)?;
    tokens(cx, &origin, refresh)
}

/// Another access token in exchange for a refresh token, which stays as it is.
///
/// # Errors
/// [`AppError::Unauthenticated`] when it ended, or the password or key that it was got for did.
pub(crate) fn refresh_tokens(cx: &Context, refresh: &str) -> Result<Tokens, AppError> {
    let sealed = open_token(cx, refresh)?;
    if !sealed.is_refresh || is_revoked(cx, refresh)? {
        return Err(AppError::Unauthenticated);
    }
    identify_origin(cx, &sealed.origin)?;
    tokens(cx, &sealed.origin, refresh.to_owned())
}

fn is_revoked(cx: &Context, token: &str) -> Result<bool, AppError> {
    Ok(cx.handle().read(|view| revocation::is_revoked(view, &hash(token)))?)
}

/// Ends a refresh token before its time; who has it may. One that is none or has ended is as good as
/// revoked (RFC 7009, section 2.2). Access tokens that were got for it end by themselves.
///
/// # Errors
/// [`AppError::Unauthenticated`] for an access token: it cannot be revoked.
pub(crate) async fn revoke_token(cx: &Context, token: &str) -> Result<(), AppError> {
    let Ok(sealed) = open_token(cx, token) else { return Ok(()) };
    if !sealed.is_refresh {
        return Err(AppError::Unauthenticated);
    }
    let ends_at = Timestamp(sealed.expires_at_ms);
    let change = Change::Revocation(model::Change::Revoke { hash: hash(token), ends_at });
    let node = Caller::Node(cx.system().node());
    cx.propose(node, Command::Entity(Box::new(change))).await?;
    Ok(())
}

fn tokens(cx: &Context, origin: &Origin, refresh: String) -> Result<Tokens, AppError> {
    let access = seal_token(cx, origin, ACCESS_TOKEN_LIFE, false)?;
    Ok(Tokens { access, access_life: ACCESS_TOKEN_LIFE, refresh })
}

fn identify_origin(cx: &Context, origin: &Origin) -> Result<Identity, AppError> {
    match origin {
        Origin::Key(hash) => keys::authenticate_key_hash(cx, hash),
        Origin::Password(user, tag) => {
            let login = authentication::login(cx, user)?.ok_or(AppError::Unauthenticated)?;
            if login.password_tag() != *tag {
                return Err(AppError::Unauthenticated);
            }
            // Whoever finds a token must not be able to keep the user out.
            Ok(Identity { scope: Scope::Key, ..Identity::of_user(login.enabled_user()?) })
        }
    }
}

/// The wrapped key of the administrators' account, which every cluster has.
pub(crate) fn token_key(cx: &Context) -> Result<Vec<u8>, AppError> {
    let account = cx.handle().read(|view| account::get(view, AccountName::admin()))?;
    let account = account.ok_or_else(|| AppError::internal("admin account not found"))?;
    Ok(account.data_key)
}

fn seal_token(
    cx: &Context,
    origin: &Origin,
    life: Duration,
    is_refresh: bool,
) -> Result<String, AppError> {
    let life_ms = i64::try_from(life.as_millis()).unwrap_or(i64::MAX);
    let expires_at_ms = cx.now().plus_ms(life_ms).0;
    let sealed = Sealed { origin: origin.clone(), expires_at_ms, is_refresh };
    let broken = |error: &dyn std::fmt::Display| AppError::internal(format!("token: {error}"));
    let plain = serde_json::to_vec(&sealed).map_err(|error| broken(&error))?;
    let (vault, key) = (cx.system().vault(), token_key(cx)?);
    let bytes = vault.seal(AccountName::admin(), &key, PLACE, &plain);
    Ok(URL_SAFE_NO_PAD.encode(bytes.map_err(|error| broken(&error))?))
}

fn open_token(cx: &Context, token: &str) -> Result<Sealed, AppError> {
    if token.len() > TOKEN_BYTES_MAX {
        return Err(AppError::Unauthenticated);
    }
    // Whatever is wrong with it, a stranger learns nothing more.
    let wrong = |_| AppError::Unauthenticated;
    let bytes = URL_SAFE_NO_PAD.decode(token).map_err(wrong)?;
    let (vault, key) = (cx.system().vault(), token_key(cx)?);
    let opened = vault.open(AccountName::admin(), &key, PLACE, &bytes);
    let opened = opened.map_err(|_| AppError::Unauthenticated)?;
    let sealed: Sealed =
        serde_json::from_slice(opened.expose()).map_err(|_| AppError::Unauthenticated)?;
    match cx.now() < Timestamp(sealed.expires_at_ms) {
        true => Ok(sealed),
        false => Err(AppError::Unauthenticated),
    }
}
