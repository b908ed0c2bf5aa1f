//! Access tokens for SMTP, from the client credentials or refresh token grant (RFC 6749).

use crate::limits::{RESPONSE_CHARS_MAX, TOKEN_CACHE_SECONDS_MAX};
use crate::message::line;
use crate::options::OAuth;
use crate::request::{Request, call};
use crate::{check_url, fingerprint};
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_egress::Client;
use serde_json::Value;
use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use url::form_urlencoded::Serializer;
use zeroize::Zeroizing;

const ENTRA_URL: &str = "https://login.microsoftonline.com/";
/// The scope that Exchange Online requires for the client credentials grant.
const EXCHANGE_SCOPE: &str = "https://outlook.office365.com/.default";

type Token = Zeroizing<String>;

/// Access tokens and their renewal times, by credentials.
#[derive(Default)]
pub(crate) struct TokenCache(Mutex<HashMap<Digest, (Token, Timestamp)>>);

fn cache_key(oauth: &OAuth, secret: &str) -> Digest {
    fingerprint(&[&oauth.token_url, &oauth.client_id, &oauth.scope, &oauth.refresh_token, secret])
}

fn form(oauth: &OAuth, secret: &str) -> String {
    let is_client = oauth.refresh_token.is_empty();
    let scope = match oauth.scope.as_str() {
        "" if is_client && oauth.token_url.starts_with(ENTRA_URL) => EXCHANGE_SCOPE,
        scope => scope,
    };
    let pairs = [
        ("grant_type", if is_client { "client_credentials" } else { "refresh_token" }),
        ("client_id", oauth.client_id.as_str()),
        ("client_secret", secret),
        ("refresh_token", oauth.refresh_token.as_str()),
        ("scope", scope),
    ];
    let pairs = pairs.into_iter().filter(|(_, value)| !value.is_empty());
    Serializer::new(String::new()).extend_pairs(pairs).finish()
}

/// Describes an error response (RFC 6749, 5.2). Other fields could contain tokens.
fn describe_error(body: &Value, secrets: [&str; 2]) -> String {
    let mut text = body["error"].as_str().unwrap_or("the response has no access token").to_owned();
    if let Some(description) = body["error_description"].as_str() {
        text = format!("{text}: {description}");
    }
    for secret in secrets.into_iter().filter(|secret| !secret.is_empty()) {
        text = text.replace(secret, "…");
    }
    line(text.lines().next().unwrap_or_default(), RESPONSE_CHARS_MAX)
}

impl TokenCache {
    fn lock(&self) -> MutexGuard<'_, HashMap<Digest, (Token, Timestamp)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) async fn get(
        &self,
        client: &Client,
        oauth: &OAuth,
        secret: &str,
        now: Timestamp,
    ) -> Result<Token, String> {
        let key = cache_key(oauth, secret);
        self.lock().retain(|_, (_, renew_at)| now < *renew_at);
        let cached = self.lock().get(&key).cloned();
        if let Some((token, _)) = cached {
            return Ok(token);
        }
        let request = Request {
            content_type: "application/x-www-form-urlencoded",
            body: form(oauth, secret).into_bytes(),
            ..Request::json(check_url(&oauth.token_url)?, &Value::Null)
        };
        let response = call(client, &request).await.map_err(|outcome| outcome.text)?;
        let body = response.json();
        let Some(token) = body["access_token"].as_str() else {
            let error = describe_error(&body, [secret, &oauth.refresh_token]);
            return Err(format!("{}: {error}", response.summary()));
        };
        let token = Zeroizing::new(token.to_owned());
        let seconds = body["expires_in"].as_i64().unwrap_or(0) / 2;
        let renew_at = now.plus_ms(seconds.clamp(0, TOKEN_CACHE_SECONDS_MAX) * 1_000);
        self.lock().insert(key, (token.clone(), renew_at));
        Ok(token)
    }

    /// Drops a token that may be revoked, or may predate a newly granted permission.
    pub(crate) fn evict(&self, oauth: &OAuth, secret: &str) {
        self.lock().remove(&cache_key(oauth, secret));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_exchange_scope_is_the_default_for_entra() {
        let token_url = format!("{ENTRA_URL}t/oauth2/v2.0/token");
        let oauth = OAuth { token_url, client_id: "c".into(), ..OAuth::default() };
        assert_eq!(
            form(&oauth, "a&b"),
            "grant_type=client_credentials&client_id=c&client_secret=a%26b\
             &scope=https%3A%2F%2Foutlook.office365.com%2F.default"
        );
    }

    #[test]
    fn errors_do_not_repeat_secrets() {
        let body = serde_json::json!({"error": "e", "error_description": "bad hunter2\r\nTrace"});
        assert_eq!(describe_error(&body, ["hunter2", ""]), "e: bad …");
    }
}
