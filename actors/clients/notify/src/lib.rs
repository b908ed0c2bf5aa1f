//! Formats notifications and sends them to endpoints.
//!
//! An *endpoint* is a destination: email, Slack, Teams, Jira, GitHub or a webhook. `message`
//! converts a stored delivery into the data that templates and webhooks receive, `texts` and
//! `template` render it, and `sender` sends it once. The caller decides when to send and whether to
//! retry. Addresses are checked at connection time with the rules of `kedge-egress`.
//!
//! This crate does not access the replicated state or know how secrets are encrypted.

pub mod limits;

pub mod asset;
pub mod message;
pub mod note;
pub mod options;
pub mod sender;
pub mod template;
pub mod texts;

mod address;
mod kinds;
mod mail;
mod oauth;
mod reach;
mod repeats;
mod request;
mod signature;
mod smtp;
mod syslog;
mod throttle;
mod title;

pub use address::{check_hook, check_url, redact_url};
pub use mail::{Attachment, Email};
pub use signature::{new_secret, read_secret};

use kedge_model::notification::SendResult;
use serde::{Deserialize, Serialize};
use zeroize::Zeroize;

/// An endpoint's write-only secrets and its [`options`], stored as encrypted JSON.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, Zeroize)]
#[zeroize(drop)]
pub struct Secrets {
    /// The full URL, if it is a secret.
    #[serde(default)]
    pub url: String,
    /// Password, token, key or OAuth client secret.
    #[serde(default)]
    pub password: String,
    /// Webhook signing secret (`whsec_…`).
    #[serde(default)]
    pub signing: String,
    /// The previous signing secret, which stays in use during rotation.
    #[serde(default)]
    pub signing_before: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub oauth: Option<options::OAuth>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jira: Option<options::JiraOptions>,
}

/// Redacts all fields.
impl std::fmt::Debug for Secrets {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Secrets(…)")
    }
}

/// Follows each address that the mail server rejected in [`DeliveryOutcome::text`].
pub const RECIPIENT_REJECTED: &str = "was rejected";

/// The result of one delivery attempt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeliveryOutcome {
    pub result: SendResult,
    /// One-line description without secrets.
    pub text: String,
    /// The issue that the attempt created.
    pub issue: Option<kedge_model::ticket::Issue>,
}

impl DeliveryOutcome {
    const fn new(result: SendResult, text: String) -> Self {
        Self { result, text, issue: None }
    }

    const fn delivered(text: String) -> Self {
        Self::new(SendResult::Delivered, text)
    }

    const fn failed(text: String) -> Self {
        Self::new(SendResult::Failed { pause_ms: 0 }, text)
    }

    const fn refused(text: String) -> Self {
        Self::new(SendResult::Refused, text)
    }
}

/// Identifies credentials in a cache without storing them.
fn fingerprint(parts: &[&str]) -> kedge_artifact::digest::Digest {
    kedge_artifact::digest::Digest::of(zeroize::Zeroizing::new(format!("{parts:?}")).as_bytes())
}
