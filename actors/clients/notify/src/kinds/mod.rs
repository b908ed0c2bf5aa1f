//! Builds the HTTP request for each kind of endpoint, following the service's documentation:
//! `rooms` for chats, `github` and `jira` for issue trackers, `webhook` for webhooks and their
//! presets, and `cef` for SIEMs.

pub(crate) mod cef;
mod github;
mod issues;
mod jira;
mod rooms;
mod webhook;

pub(crate) use github::GitHubApi;
pub(crate) use jira::JiraApi;
pub(crate) use rooms::{slack, teams};
pub(crate) use webhook::{Hook, webhook};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use url::Url;
use zeroize::Zeroizing;

/// The rendered title and text of a message.
pub(crate) struct MessageText {
    pub(crate) title: String,
    pub(crate) text: String,
}

/// Appends path segments to `base`, escaping each one.
fn under(base: &Url, segments: &[&str]) -> Url {
    let mut url = base.clone();
    if let Ok(mut path) = url.path_segments_mut() {
        path.pop_if_empty().extend(segments);
    }
    url
}

/// Returns a Basic authentication header (RFC 7617), or `None` without credentials.
fn basic(user: &str, password: &str) -> Option<Zeroizing<String>> {
    if user.is_empty() && password.is_empty() {
        return None;
    }
    let pair = Zeroizing::new(format!("{user}:{password}"));
    Some(Zeroizing::new(format!("Basic {}", STANDARD.encode(pair.as_bytes()))))
}

/// Returns Basic authentication, or a bearer token if there is no user name.
fn named_or_bearer(user: &str, password: &str) -> Option<Zeroizing<String>> {
    match user.is_empty() && !password.is_empty() {
        true => Some(Zeroizing::new(format!("Bearer {password}"))),
        false => basic(user, password),
    }
}
