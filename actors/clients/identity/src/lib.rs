//! Clients for identity providers. They authenticate users and check whether the users are still
//! active.
//!
//! [`openid`] implements OpenID Connect, [`ldap`] LDAP and [`saml`] SAML. [`workload`]
//! verifies the tokens of pipelines and pods. Every token and assertion
//! is verified before use: signature, issuer, audience, originating request and validity period.
//! HTTP requests go through `kedge_egress`.
//!
//! This crate knows nothing about kedge's users, roles or sessions. It returns only the provider's
//! claims, as a [`Person`].

pub mod limits;

pub mod certificates;
pub mod jwt;
pub mod keys;
pub mod ldap;
pub mod openid;
pub mod saml;
pub mod workload;

mod discovery;
mod exchange;

use std::fmt;
use zeroize::Zeroizing;

/// A user authenticated by a provider.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Person {
    /// The provider's permanent identifier for the user.
    pub subject: String,
    /// The current user name.
    pub name: String,
    /// Group names as the provider reports them.
    pub groups: Vec<String>,
}

/// A string that is redacted in `Debug` output and zeroed on drop.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(Zeroizing<String>);

impl Secret {
    #[must_use]
    pub fn new(text: String) -> Self {
        Self(Zeroizing::new(text))
    }

    /// Returns the secret. Never log it.
    #[must_use]
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(…)")
    }
}

/// A failed request to a provider or a failed verification. Contains no secrets; text from the
/// provider is truncated and has no control characters.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The request failed or timed out.
    #[error("the identity provider is unavailable: {0}")]
    Unreachable(String),
    /// The response is invalid.
    #[error("invalid response from the identity provider: {0}")]
    Malformed(String),
    /// The provider rejected the request.
    #[error("the identity provider rejected the login: {0}")]
    Refused(String),
    /// The ID token is invalid.
    #[error("the identity provider's token is invalid: {0}")]
    Token(#[from] jwt::TokenError),
    /// The SAML assertion is invalid.
    #[error("the identity provider's assertion is invalid: {0}")]
    Assertion(String),
    /// The user is authenticated, but a login would lack the roles of some groups.
    #[error("failed to read the user's groups: {0}")]
    Groups(String),
    /// The stored settings cannot work with this provider.
    #[error("the identity provider's settings do not work: {0}")]
    Settings(String),
    /// The provider authenticated a user from outside the allowed domains.
    #[error("this account cannot log in: {0}")]
    Domain(String),
    /// The password is wrong or the user does not exist.
    #[error("wrong name or password")]
    WrongPassword,
}

/// A user's status at the provider after login.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum UserStatus {
    /// The user is still active.
    Known {
        /// The refresh token for the next check.
        token: Secret,
        /// The current groups, or `None` if the provider does not report them. If this is an error,
        /// the caller must still keep `token`, because it may be the only valid refresh token.
        groups: Result<Option<Vec<String>>, Error>,
    },
    /// The provider requires an interactive login, and does not report whether the user is active.
    LoginRequired,
    /// The user was deleted or disabled.
    Gone,
}

/// Truncates provider text and replaces control characters for display.
pub(crate) fn plain(text: &str) -> String {
    let visible = text.chars().map(|c| if c.is_control() { ' ' } else { c });
    visible.take(limits::PROVIDER_MESSAGE_CHARS_MAX).collect()
}
