//! Tells people: makes the words of a message, puts them into the form that an endpoint wants, and sends
//! them.
//!
//! A message and its endpoint are rows of `kedge-model`; which is sent when, and what follows from the answer,
//! is for others to decide. Addresses are checked when they are connected to, as everywhere
//! (`kedge-egress`).
//!
//! It must not read or change the state, or know how secrets are sealed.

pub mod limits;

pub mod message;
pub mod sender;
pub mod template;
pub mod texts;

mod address;
mod kinds;
mod mail;
mod reach;
mod request;
mod signature;
mod smtp;
mod syslog;

pub use address::{check_hook, check_url, shown};
pub use signature::{new_secret, read_secret};

use serde::{Deserialize, Serialize};
use zeroize::Zeroize;

/// What an endpoint has that nobody may read again. It is sealed as JSON.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, Zeroize)]
#[zeroize(drop)]
pub struct Secrets {
    /// The whole address, when it is a secret itself.
    #[serde(default)]
    pub url: String,
    /// Password, token or key.
    #[serde(default)]
    pub password: String,
    /// What webhooks are signed with: `whsec_…`.
    #[serde(default)]
    pub signing: String,
    /// The one before, which signs too for a while.
    #[serde(default)]
    pub signing_before: String,
}

/// Without any of it.
impl std::fmt::Debug for Secrets {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Secrets(…)")
    }
}

/// What an endpoint said to a message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Answer {
    /// What follows from it.
    pub result: kedge_model::notification::Sent,
    /// In words: one line, without secrets.
    pub text: String,
}
