//! Responds to authentication challenges, and decides which hosts may receive credentials.

use crate::challenge::{self, Challenge};
use crate::client::{Client, check_repository, pull_scope};
use crate::endpoint::{Credential, Endpoint, Password};
use crate::error::Error;
use crate::limits::{
    TOKEN_BYTES_MAX, TOKEN_LEEWAY, TOKEN_LIFE_DEFAULT, TOKEN_LIFE_MAX, TOKEN_RESPONSE_BYTES_MAX,
    TOKENS_MAX,
};
use crate::login::form;
use crate::retry::parse_retry_after;
use crate::session::{Session, is_at, read_body};
use crate::transport::failed;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::header::{AUTHORIZATION, RETRY_AFTER, WWW_AUTHENTICATE};
use http::{HeaderMap, HeaderValue, Method};
use kedge_egress::label;
use kedge_sha256::Sha256;
use quick_cache::sync::Cache;
use std::time::Duration;
use tokio::time::Instant;
use url::Url;
use zeroize::Zeroizing;

/// Token servers on a different host than their registry, from the providers' documentation. Names
/// must match exactly: suffix rules have leaked passwords to look-alike hosts.
const REALMS: [(&str, &str); 2] =
    [("registry-1.docker.io", "auth.docker.io"), ("registry.gitlab.com", "gitlab.com")];

/// The cache key of a token: a hash of the registry, connection rules, credentials and scope. Two
/// accounts share an entry only if they would send identical requests.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) struct TokenKey([u8; 32]);

/// An in-memory cache of `Authorization` headers.
pub(crate) struct TokenCache(Cache<TokenKey, (HeaderValue, Instant)>);

impl Default for TokenCache {
    fn default() -> Self {
        Self(Cache::new(TOKENS_MAX))
    }
}

impl TokenCache {
    pub(crate) fn get(&self, key: &TokenKey) -> Option<HeaderValue> {
        let (header, until) = self.0.get(key)?;
        (until > Instant::now()).then_some(header)
    }

    pub(crate) fn forget(&self, key: &TokenKey) {
        self.0.remove(key);
    }

    pub(crate) fn remember(&self, key: TokenKey, header: HeaderValue, until: Instant) {
        self.0.insert(key, (header, until));
    }
}

impl Session {
    pub(crate) fn token_key(&self, scope: &str) -> TokenKey {
        let route = self.route(&self.base);
        let (username, password) = match &self.endpoint.credential {
            Credential::Anonymous => ("", ""),
            Credential::Basic { username, password } => (username.as_str(), password.expose()),
            Credential::Identity { token } => ("", token.expose()),
            // A username cannot contain a colon, so this cannot collide with basic credentials.
            Credential::Token { token } => (":", token.expose()),
        };
        let mut hasher = Sha256::new();
        hasher.update(self.connection_profile(&self.base).fingerprint());
        hasher.update([route.reach_index(), u8::from(route.verify)]);
        for part in [self.base.as_str(), scope, username, password] {
            hasher.update((part.len() as u64).to_le_bytes());
            hasher.update(part);
        }
        TokenKey(hasher.finalize())
    }

    /// Describes an authentication failure without revealing secrets.
    pub(crate) fn rejection_message(&self) -> String {
        match &self.endpoint.credential {
            Credential::Anonymous => "anonymous access is not allowed".into(),
            Credential::Basic { username, .. } => {
                format!("the credentials of user '{}' were rejected", printable(username))
            }
            Credential::Identity { .. } => "the identity token was rejected".into(),
            Credential::Token { .. } => "the bearer token was rejected".into(),
        }
    }

    fn auth_failed(&self, what: impl Into<String>) -> Error {
        Error::AuthFailed { host: self.host(), what: what.into() }
    }

    /// Returns the `Authorization` header for a challenge, and its expiry.
    pub(crate) async fn authorize(
        &self,
        challenges: &[Challenge],
        scope: &str,
        deadline: Instant,
    ) -> Result<(HeaderValue, Instant), Error> {
        if let Credential::Token { token } = &self.endpoint.credential {
            let header = secret_header(&Zeroizing::new(format!("Bearer {}", token.expose())))
                .ok_or_else(|| self.auth_failed("the token is not a valid HTTP header value"))?;
            return Ok((header, Instant::now() + TOKEN_LIFE_MAX));
        }
        let bearer = challenges.iter().find_map(|challenge| match challenge {
            Challenge::Bearer { realm, service } => Some((realm, service)),
            Challenge::Basic => None,
        });
        if let Some((realm, service)) = bearer {
            return self.fetch_token(realm, service, scope, deadline).await;
        }
        match &self.endpoint.credential {
            Credential::Basic { username, password } if challenges.contains(&Challenge::Basic) => {
                let header = basic(username, password).ok_or_else(|| {
                    self.auth_failed("the credentials cannot be encoded for basic authentication")
                })?;
                Ok((header, Instant::now() + TOKEN_LIFE_MAX))
            }
            Credential::Anonymous | Credential::Token { .. } => {
                Err(self.auth_failed(self.rejection_message()))
            }
            Credential::Basic { .. } => {
                Err(self
                    .auth_failed("the registry supports neither basic nor bearer authentication"))
            }
            Credential::Identity { .. } => Err(self.auth_failed(
                "an identity token requires a token server, but the registry has none",
            )),
        }
    }

    /// Parses and validates the token server's URL.
    fn realm_url(&self, realm: &str) -> Result<Url, Error> {
        let mut url =
            Url::parse(realm).map_err(|_| self.auth_failed("the token server URL is malformed"))?;
        match url.scheme() {
            "https" => {}
            "http" if self.base.scheme() == "http" => {}
            _ => return Err(self.auth_failed("the token server does not use HTTPS")),
        }
        if !url.username().is_empty() || url.password().is_some() || url.host().is_none() {
            return Err(self.auth_failed("the token server URL is malformed"));
        }
        url.set_fragment(None);
        Ok(url)
    }

    /// Returns true if a token server may receive the credentials: it is the registry itself, is
    /// listed in `REALMS`, or is configured for this registry. `HOST:*` matches every port of a
    /// host.
    fn realm_is_trusted(&self, realm: &Url) -> bool {
        let (Some(registry), Some(name)) = (self.base.host_str(), realm.host_str()) else {
            return false;
        };
        let is_named = |named: &String| match named.strip_suffix(":*") {
            Some(host) => host == name,
            None => is_at(realm, named),
        };
        // On the registry's own host, the path must not belong to another team's repository.
        (is_at(realm, &self.endpoint.host) && self.endpoint.covers(realm.path()))
            || (realm.port().is_none() && REALMS.contains(&(registry, name)))
            || self.endpoint.token_hosts.iter().any(is_named)
    }

    /// Fails unless the token server may receive the credentials.
    fn check_realm(&self, realm: &Url) -> Result<(), Error> {
        if self.realm_is_trusted(realm) {
            return Ok(());
        }
        Err(Error::RealmRefused { registry: self.host(), realm: label(realm) })
    }

    /// Sends the token request.
    async fn request_token(
        &self,
        mut url: Url,
        service: &str,
        scope: &str,
        deadline: Instant,
    ) -> Result<reqwest::Response, Error> {
        if let Credential::Identity { token } = &self.endpoint.credential {
            self.check_realm(&url)?;
            let fields = [
                ("grant_type", "refresh_token"),
                ("client_id", "kedge"),
                ("service", service),
                ("scope", scope),
                ("refresh_token", token.expose()),
            ];
            return self.post_form(&url, form(&fields), deadline).await;
        }
        if !service.is_empty() {
            url.query_pairs_mut().append_pair("service", service);
        }
        if !scope.is_empty() {
            url.query_pairs_mut().append_pair("scope", scope);
        }
        let mut headers = HeaderMap::new();
        if let Credential::Basic { username, password } = &self.endpoint.credential {
            self.check_realm(&url)?;
            url.query_pairs_mut().append_pair("account", username);
            let header = basic(username, password).ok_or_else(|| {
                self.auth_failed("the credentials cannot be encoded for basic authentication")
            })?;
            headers.insert(AUTHORIZATION, header);
        }
        let sent = self.send(Method::GET, &url, headers, deadline).await;
        sent.map_err(|fault| failed(fault, &url))
    }

    /// Fetches a token (distribution specification, "Token Authentication"). The client sets the
    /// scope and ignores the scope in the challenge. A registry therefore cannot use the
    /// credentials to obtain a token for other repositories.
    async fn fetch_token(
        &self,
        realm: &str,
        service: &str,
        scope: &str,
        deadline: Instant,
    ) -> Result<(HeaderValue, Instant), Error> {
        let url = self.realm_url(realm)?;
        let response = self.request_token(url.clone(), service, scope, deadline).await?;
        let host = label(&url);
        let retry_after = response.headers().get(RETRY_AFTER).and_then(|value| value.to_str().ok());
        let retry_after = retry_after.and_then(parse_retry_after);
        match response.status().as_u16() {
            200 => {}
            429 => return Err(Error::RateLimited { host, retry_after }),
            status @ 500..=599 => return Err(Error::Unavailable { host, status, retry_after }),
            400 | 401 | 403 => {
                let what = format!("{} at token server {host}", self.rejection_message());
                return Err(self.auth_failed(what));
            }
            status => {
                let what = format!("token server {host} returned status {status}");
                return Err(self.auth_failed(what));
            }
        }
        let limit = (TOKEN_RESPONSE_BYTES_MAX, "bytes");
        let body = Zeroizing::new(read_body(response, &url, limit, deadline).await?.to_vec());
        let (token, life) = read_token(&body)
            .ok_or_else(|| self.auth_failed(format!("token server {host} returned no token")))?;
        Ok((token, Instant::now() + life))
    }
}

impl Client {
    /// Obtains a new bearer token for pulls from one repository, for use by another process.
    ///
    /// # Errors
    /// [`Error::AuthFailed`] if the credentials are wrong, or the registry has no token server.
    pub async fn pull_token(
        &self,
        endpoint: &Endpoint,
        repository: &str,
    ) -> Result<Password, Error> {
        check_repository(repository)?;
        let deadline = self.deadline();
        let session = Session::open(self.shared(), endpoint, deadline).await?;
        let url = session.url("/v2/");
        let sent = session.send(Method::GET, &url, HeaderMap::new(), deadline).await;
        let response = sent.map_err(|fault| failed(fault, &url))?;
        if let status @ (429 | 500..=599) = response.status().as_u16() {
            return Err(Error::Unavailable { host: session.host(), status, retry_after: None });
        }
        let lines = response.headers().get_all(WWW_AUTHENTICATE);
        let challenges = challenge::parse(lines.iter().filter_map(|line| line.to_str().ok()));
        let (header, _) = session.authorize(&challenges, &pull_scope(repository), deadline).await?;
        let token = header.to_str().ok().and_then(|text| text.strip_prefix("Bearer "));
        let token = token.ok_or_else(|| session.auth_failed("the registry has no token server"))?;
        Ok(Password::new(token.to_owned()))
    }
}

fn basic(username: &str, password: &Password) -> Option<HeaderValue> {
    // A colon in the username would shift the start of the password (RFC 7617, 2).
    if username.contains(':') {
        return None;
    }
    let pair = Zeroizing::new(format!("{username}:{}", password.expose()));
    let text = Zeroizing::new(format!("Basic {}", STANDARD.encode(pair.as_bytes())));
    secret_header(&text)
}

fn secret_header(text: &str) -> Option<HeaderValue> {
    let mut header = HeaderValue::from_str(text).ok()?;
    header.set_sensitive(true);
    Some(header)
}

/// Parses the token and its lifetime from a token server's response.
fn read_token(body: &[u8]) -> Option<(HeaderValue, Duration)> {
    #[derive(serde::Deserialize)]
    struct TokenResponse {
        token: Option<String>,
        access_token: Option<String>,
        expires_in: Option<serde_json::Value>,
    }
    let answer: TokenResponse = serde_json::from_slice(body).ok()?;
    let token = answer.token.filter(|token| !token.is_empty()).or(answer.access_token)?;
    let token = Zeroizing::new(token);
    let plain = |b: u8| b.is_ascii_graphic();
    if token.is_empty() || token.len() > TOKEN_BYTES_MAX || !token.bytes().all(plain) {
        return None;
    }
    let named = answer.expires_in.and_then(|value| value.as_u64()).map(Duration::from_secs);
    // The specification's minimum is 60 seconds, but some servers return less or omit the field.
    let life = named.unwrap_or(TOKEN_LIFE_DEFAULT).min(TOKEN_LIFE_MAX);
    let header = secret_header(&Zeroizing::new(format!("Bearer {}", token.as_str())))?;
    Some((header, life.saturating_sub(TOKEN_LEEWAY)))
}

/// Removes control characters from a user-supplied name and truncates it for messages.
fn printable(text: &str) -> String {
    text.chars().filter(|c| !c.is_control()).take(60).collect()
}

impl std::fmt::Debug for TokenCache {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "TokenCache({} entries)", self.0.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_responses_are_parsed() {
        let check = |body: &str, expect: Option<(&str, u64)>| {
            let got = read_token(body.as_bytes());
            let got = got.as_ref().map(|(h, life)| (h.to_str().unwrap(), life.as_secs()));
            assert_eq!(got, expect, "{body}");
        };
        check(r#"{"token":"t"}"#, Some(("Bearer t", 50)));
        check(r#"{"access_token":"a","expires_in":300}"#, Some(("Bearer a", 290)));
        check(r#"{"token":"","access_token":"a","expires_in":"x"}"#, Some(("Bearer a", 50)));
        check(r#"{"token":"t","expires_in":99999999999}"#, Some(("Bearer t", 3590)));
        check(r#"{"token":"t","expires_in":-5}"#, Some(("Bearer t", 50)));
        check(r#"{"token":"t\r\nX-Evil: 1"}"#, None);
        check(r#"{"token":""}"#, None);
        check("{}", None);
        check("<html>", None);
        check(&format!(r#"{{"token":"{}"}}"#, "x".repeat(TOKEN_BYTES_MAX + 1)), None);
    }

    #[test]
    fn a_user_name_with_a_colon_is_not_sent() {
        assert!(basic("a:b", &Password::new("c".into())).is_none());
        let header = basic("bob", &Password::new("s3cret".into())).unwrap();
        assert_eq!(header, "Basic Ym9iOnMzY3JldA==");
        assert_eq!(format!("{header:?}"), "Sensitive");
    }

    #[test]
    fn the_cache_is_bounded() {
        let cache = TokenCache::default();
        let header = HeaderValue::from_static("x");
        let now = Instant::now();
        for index in 0..=TOKENS_MAX as u64 {
            let mut key = [0; 32];
            key[..8].copy_from_slice(&index.to_le_bytes());
            let until = now + Duration::from_secs(3600 + index);
            cache.remember(TokenKey(key), header.clone(), until);
        }
        let count = cache.0.len();
        assert!(count <= TOKENS_MAX && count > TOKENS_MAX / 4, "{count}");
        let mut last = [0; 32];
        last[..8].copy_from_slice(&(TOKENS_MAX as u64).to_le_bytes());
        assert!(cache.get(&TokenKey(last)).is_some());
    }
}
