//! Sessions. A browser uses an HTTP-only cookie, and a CSRF token for requests that make changes.
//! `kedgectl` sends its session's token in place of the password.

use crate::anchore::users::Secret;
use crate::routes::Access::{AnyUser, Open};
use crate::routes::{ApiFamily, ConcurrencyLimit, Header, Repeat};
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

/// Header for the CSRF token, which cookie-authenticated requests must send to make changes.
pub const CSRF_HEADER: &str = "x-csrf-token";

const CSRF: &[Header] = &[Header {
    name: CSRF_HEADER,
    description: "The session's csrf_token. Required for every cookie-authenticated request that makes a \
         change",
}];

// Managing another user's sessions requires `getUser` or `updateUser` in that user's account. The
// handler checks this.
operations! {
    ApiFamily::Kedge;

    /// Log in from a browser and set a session cookie
    BeginSession: POST "/kedge/v1/session", Open,
        body: SessionRequest => Session,
        .limit(ConcurrencyLimit::Logins).repeat(Repeat::Idempotent);

    /// Log in from a command line, and get a revocable token that replaces the password
    BeginCliSession: POST "/kedge/v1/cli-sessions", Open,
        body: SessionRequest => CliSession,
        .limit(ConcurrencyLimit::Logins).repeat(Repeat::Idempotent);

    /// Get the current session
    GetSession: GET "/kedge/v1/session", AnyUser => Session;

    /// Log out and end the current session
    EndSession: DELETE "/kedge/v1/session", AnyUser,
        .headers(CSRF).status(204);

    /// List a user's active sessions
    ListSessions: GET "/kedge/v1/sessions", AnyUser,
        query: SessionsQuery => SessionList;

    /// End a user's session
    EndOneSession: DELETE "/kedge/v1/sessions/{session_id}", AnyUser,
        path(session_id: String), query: SessionsQuery,
        .headers(CSRF).status(204);
}

/// Body of `POST /kedge/v1/session`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct SessionRequest {
    pub username: String,
    #[cfg_attr(test, schema(value_type = String, format = Password))]
    pub password: Secret,
}

/// The current session.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct Session {
    pub username: String,
    /// The user's account.
    pub account: String,
    /// Send as `X-CSRF-Token` with every request that makes a change.
    #[cfg_attr(test, schema(value_type = String))]
    pub csrf_token: Secret,
    /// Absolute expiration time, regardless of activity.
    pub expires_at: Timestamp,
}

/// Starts the token of a [`CliSession`].
pub const CLI_TOKEN_PREFIX: &str = "kedgelogin_";

/// Response of `POST /kedge/v1/cli-sessions`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct CliSession {
    pub username: String,
    /// The user's account.
    pub account: String,
    /// Send as the password, or as a bearer token.
    #[cfg_attr(test, schema(value_type = String))]
    pub token: Secret,
    pub expires_at: Timestamp,
}

/// Selects the user whose sessions are managed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
#[serde(deny_unknown_fields)]
pub struct SessionsQuery {
    /// A user in the current account (default: the caller).
    pub username: Option<String>,
}

/// Summary of a session.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct SessionReport {
    /// Session ID. Cannot be used to authenticate.
    pub id: String,
    /// Whether this session made the request.
    pub is_current: bool,
    pub created_at: Timestamp,
    /// Time of last use, accurate to a few minutes.
    pub last_used_at: Timestamp,
    /// Absolute expiration time, regardless of activity.
    pub expires_at: Timestamp,
    /// Client address at login.
    pub address: String,
    pub user_agent: String,
}

/// Response of `GET /kedge/v1/sessions`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct SessionList {
    /// Sessions, newest first.
    pub sessions: Vec<SessionReport>,
}
