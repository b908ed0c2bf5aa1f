//! Google's differences from other providers. One issuer serves all Google accounts, and it has
//! neither the `preferred_username` claim nor the `offline_access` scope.

use super::{Settings, claims};
use crate::Error;
use serde_json::{Map, Value};
use url::Url;

/// Returns the claim with the user name. `email` replaces the default claim only if domains are
/// configured, so that the defaults never admit every Google account.
pub(super) fn user_claim(settings: &Settings) -> Result<&str, Error> {
    match settings.user_claim.as_str() {
        "preferred_username" if settings.domains.is_empty() => Err(Error::Settings(
            "Google authenticates every Google account; set the allowed domains (kedgectl \
             --domain) to your Google Workspace domain"
                .to_owned(),
        )),
        "preferred_username" => Ok("email"),
        claim => Ok(claim),
    }
}

/// Adds Google's parameters to an authorization URL.
pub(super) fn add_parameters(url: &mut Url, domains: &[String]) {
    let mut query = url.query_pairs_mut();
    // Without the consent prompt, only a user's first login returns a refresh token.
    query.append_pair("access_type", "offline").append_pair("prompt", "consent");
    // `hd` only filters the account chooser. The user can remove it.
    if let [first, others @ ..] = domains {
        query.append_pair("hd", if others.is_empty() { first.as_str() } else { "*" });
    }
}

/// Checks the Workspace domain. The email address is no proof, because a personal Google account
/// can have an address in any domain.
pub(super) fn check_domain(id_token: &Map<String, Value>, domains: &[String]) -> Result<(), Error> {
    let domain = id_token.get("hd").and_then(Value::as_str);
    claims::check_domain(domain, domains, "it is not a Google Workspace account (claim 'hd')")
}
