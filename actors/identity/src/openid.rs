//! OpenID Connect: the authorization code flow with PKCE (OpenID Connect Core 3.1, RFC 7636).

use crate::discovery::{self, Provider};
use crate::exchange::{Request, send};
use crate::jwt::{self, Claims, ExpectedClaims, TokenError};
use crate::keys::KeySet;
use crate::limits::{DISCOVERY_TTL, GROUPS_MAX, KEY_REFRESH_INTERVAL};
use crate::{Error, Person, Secret, UserStatus, plain};
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use http::Method;
use kedge_egress::{Client, label};
use parking_lot::Mutex;
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use std::sync::Arc;
use tokio::time::Instant;
use url::{Url, form_urlencoded};
use zeroize::Zeroizing;

pub use crate::discovery::check_url;

/// OpenID Connect client settings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    /// The issuer URL, exactly as the provider reports it.
    pub issuer: String,
    pub client_id: String,
    /// Client secret; `None` for a public client.
    pub secret: Option<Secret>,
    pub redirect_url: String,
    /// Scopes to request in addition to `openid`.
    pub scopes: Vec<String>,
    /// The claim with the user name.
    pub user_claim: String,
    /// The claim with the groups.
    pub groups_claim: String,
}

/// The secrets of a login in progress. All are required to complete it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingLogin {
    state: String,
    nonce: String,
    verifier: String,
}

impl std::fmt::Debug for PendingLogin {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Begun(…)")
    }
}

/// The parameters of the provider's redirect back to kedge.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CallbackParams {
    /// Identifies the login.
    pub state: String,
    /// Single-use authorization code.
    pub code: Option<String>,
    /// The `iss` parameter (RFC 9207).
    pub issuer: Option<String>,
    /// The provider's error, if the login failed.
    pub error: Option<String>,
}

/// An OpenID Connect client with cached discovery data.
#[derive(Debug)]
pub struct OpenId {
    client: Client,
    settings: Settings,
    known: Mutex<Option<CachedProvider>>,
}

#[derive(Debug, Clone)]
struct CachedProvider {
    provider: Arc<Provider>,
    since: Instant,
    /// When an unknown key last caused a key refresh.
    keys_refreshed_at: Option<Instant>,
}

#[derive(Deserialize)]
struct Tokens {
    #[serde(default)]
    id_token: String,
    #[serde(default)]
    access_token: String,
    #[serde(default)]
    refresh_token: Option<String>,
}

/// Returns 256 random bits in Base64url.
fn random() -> Result<String, Error> {
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes)
        .map_err(|error| Error::Unreachable(format!("failed to generate random bytes: {error}")))?;
    Ok(URL_SAFE_NO_PAD.encode(bytes))
}

impl OpenId {
    #[must_use]
    pub fn new(client: Client, settings: Settings) -> Self {
        Self { client, settings, known: Mutex::default() }
    }

    #[must_use]
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    async fn provider(&self) -> Result<Arc<Provider>, Error> {
        let known = self.known.lock().clone();
        if let Some(known) = known.filter(|known| known.since.elapsed() < DISCOVERY_TTL) {
            return Ok(known.provider);
        }
        let found = Provider::discover(&self.client, &self.settings.issuer).await?;
        let provider = Arc::new(found);
        let (known, since) = (Arc::clone(&provider), Instant::now());
        *self.known.lock() =
            Some(CachedProvider { provider: known, since, keys_refreshed_at: None });
        Ok(provider)
    }

    /// Starts a login. Returns the authorization URL and the state needed to complete it.
    ///
    /// # Errors
    /// Fails if discovery fails.
    pub async fn begin(&self) -> Result<(Url, PendingLogin), Error> {
        let provider = self.provider().await?;
        let begun = PendingLogin { state: random()?, nonce: random()?, verifier: random()? };
        let challenge = URL_SAFE_NO_PAD.encode(digest(&SHA256, begun.verifier.as_bytes()));
        let mut scopes = vec!["openid"];
        scopes.extend(self.settings.scopes.iter().map(String::as_str));
        // A refresh token allows checking later whether the user is still active.
        let offline = "offline_access";
        if provider.supports_offline_access && !scopes.contains(&offline) {
            scopes.push(offline);
        }
        let mut url = provider.authorization.clone();
        url.query_pairs_mut()
            .append_pair("response_type", "code")
            .append_pair("client_id", &self.settings.client_id)
            .append_pair("redirect_uri", &self.settings.redirect_url)
            .append_pair("scope", &scopes.join(" "))
            .append_pair("state", &begun.state)
            .append_pair("nonce", &begun.nonce)
            .append_pair("code_challenge", &challenge)
            .append_pair("code_challenge_method", "S256");
        Ok((url, begun))
    }

    /// Completes a login. Returns the user and the refresh token, if any.
    pub async fn finish(
        &self,
        begun: &PendingLogin,
        returned: &CallbackParams,
        now_s: i64,
    ) -> Result<(Person, Option<Secret>), Error> {
        // Compare digests so that timing does not reveal the expected state.
        let hashed = |text: &str| digest(&SHA256, text.as_bytes());
        if hashed(&begun.state).as_ref() != hashed(&returned.state).as_ref() {
            return Err(Error::Refused("this login was not started in this browser".to_owned()));
        }
        if returned.issuer.as_ref().is_some_and(|issuer| *issuer != self.settings.issuer) {
            return Err(Error::Refused("the response is from a different provider".to_owned()));
        }
        let Some(code) = &returned.code else {
            let reason =
                returned.error.as_deref().unwrap_or("the response has neither a code nor an error");
            return Err(Error::Refused(plain(reason)));
        };
        let form = [
            ("grant_type", "authorization_code"),
            ("code", code),
            ("redirect_uri", &self.settings.redirect_url),
            ("code_verifier", &begun.verifier),
        ];
        let tokens = self.request_tokens(&form).await?;
        let tokens: Tokens = tokens.read("token endpoint")?;
        let claims = self.verify(&tokens.id_token, Some(&begun.nonce), now_s).await?;
        let person = self.person(claims, &tokens.access_token).await?;
        Ok((person, tokens.refresh_token.map(Secret::new)))
    }

    /// Uses a refresh token to check whether the user is still active, and returns the current
    /// groups.
    pub async fn check_user(
        &self,
        token: &Secret,
        subject: &str,
        now_s: i64,
    ) -> Result<UserStatus, Error> {
        let form = [("grant_type", "refresh_token"), ("refresh_token", token.expose())];
        let answer = self.request_tokens(&form).await?;
        // `invalid_grant` means that the token is expired or revoked (RFC 6749, 5.2), which is also
        // how providers report disabled and deleted users. Any other error concerns the client.
        if answer.status.is_client_error() && answer.refusal().error == "invalid_grant" {
            return Ok(UserStatus::Gone);
        }
        let tokens: Tokens = answer.read("token endpoint")?;
        let groups = self.groups_now(&tokens, subject, now_s).await;
        let token = tokens.refresh_token.map_or_else(|| token.clone(), Secret::new);
        Ok(UserStatus::Known { token, groups })
    }

    /// Returns the groups for refreshed tokens.
    async fn groups_now(
        &self,
        tokens: &Tokens,
        subject: &str,
        now_s: i64,
    ) -> Result<Option<Vec<String>>, Error> {
        let claim = &self.settings.groups_claim;
        if claim.is_empty() {
            return Ok(None);
        }
        let has_id_token = !tokens.id_token.is_empty();
        if has_id_token {
            let claims = self.verify(&tokens.id_token, None, now_s).await?;
            if claims.subject != subject {
                return Err(TokenError::Claim("subject (sub) does not match the user").into());
            }
            if claims.all.contains_key(claim) {
                return Ok(Some(groups(claims.all.get(claim))));
            }
        }
        let more = self.userinfo(subject, &tokens.access_token).await?;
        // Providers omit the claim for a user without groups, so a missing claim usually means no
        // groups. However, a refresh may return no ID token (Core 12.2). The claim may then be
        // missing only because the provider never includes it in UserInfo.
        let is_reported = has_id_token || more.contains_key(claim);
        Ok(is_reported.then(|| groups(more.get(claim))))
    }

    /// Fetches claims from the UserInfo endpoint. Returns no claims if the provider has no such
    /// endpoint.
    async fn userinfo(
        &self,
        subject: &str,
        access_token: &str,
    ) -> Result<Map<String, Value>, Error> {
        let provider = self.provider().await?;
        let Some(place) = provider.userinfo.as_ref() else { return Ok(Map::new()) };
        let authorization = Some(Zeroizing::new(format!("Bearer {access_token}")));
        let request = Request { authorization, ..Request::get(place) };
        let more: Map<String, Value> = send(&self.client, request).await?.read(&label(place))?;
        // The subject must match (OpenID Connect Core 5.3.2).
        if more.get("sub").and_then(Value::as_str) != Some(subject) {
            return Err(Error::Malformed(
                "userinfo_endpoint returned a different subject".to_owned(),
            ));
        }
        Ok(more)
    }

    async fn request_tokens(
        &self,
        fields: &[(&str, &str)],
    ) -> Result<crate::exchange::ProviderResponse, Error> {
        let provider = self.provider().await?;
        let (form, authorization) = self.form(fields, provider.secret_in_form);
        let (method, form) = (Method::POST, Some(form));
        let request = Request { method, url: &provider.token, authorization, form };
        send(&self.client, request).await
    }

    /// Returns the form body and, if client authentication uses it, the `Authorization` header.
    fn form(
        &self,
        fields: &[(&str, &str)],
        secret_in_form: bool,
    ) -> (Zeroizing<String>, Option<Zeroizing<String>>) {
        let Settings { client_id, secret, .. } = &self.settings;
        let mut form = form_urlencoded::Serializer::new(String::new());
        form.extend_pairs(fields);
        let mut authorization = None;
        match secret {
            Some(secret) if !secret_in_form => {
                // Both values are form-encoded first (RFC 6749, 2.3.1).
                let encoded = |text: &str| -> String {
                    form_urlencoded::byte_serialize(text.as_bytes()).collect()
                };
                let pair = format!("{}:{}", encoded(client_id), encoded(secret.expose()));
                let pair = Zeroizing::new(pair);
                authorization = Some(Zeroizing::new(format!("Basic {}", STANDARD.encode(&*pair))));
            }
            Some(secret) => {
                form.append_pair("client_id", client_id);
                form.append_pair("client_secret", secret.expose());
            }
            None => {
                form.append_pair("client_id", client_id);
            }
        }
        (Zeroizing::new(form.finish()), authorization)
    }

    async fn verify(&self, token: &str, nonce: Option<&str>, now_s: i64) -> Result<Claims, Error> {
        let Settings { issuer, client_id, .. } = &self.settings;
        let expected = ExpectedClaims { issuer, audience: client_id, nonce, now_s };
        let provider = self.provider().await?;
        match jwt::verify(token, &provider.keys, &expected) {
            Err(TokenError::UnknownKey) => {
                let keys = self.newer_keys(&provider).await?;
                Ok(jwt::verify(token, &keys, &expected)?)
            }
            verified => Ok(verified?),
        }
    }

    /// Refreshes the provider's keys, which may have been rotated.
    async fn newer_keys(&self, provider: &Provider) -> Result<KeySet, Error> {
        {
            let mut known = self.known.lock();
            let Some(known) = known.as_mut() else { return Ok(provider.keys.clone()) };
            if known.keys_refreshed_at.is_some_and(|last| last.elapsed() < KEY_REFRESH_INTERVAL) {
                return Ok(known.provider.keys.clone());
            }
            known.keys_refreshed_at = Some(Instant::now());
        }
        let keys = discovery::keys(&self.client, &provider.keys_at).await?;
        if let Some(known) = self.known.lock().as_mut() {
            known.provider = Arc::new(Provider { keys: keys.clone(), ..provider.clone() });
        }
        Ok(keys)
    }

    /// Reads the name and groups from the ID token, falling back to the UserInfo endpoint.
    async fn person(&self, claims: Claims, access_token: &str) -> Result<Person, Error> {
        let Settings { user_claim, groups_claim, .. } = &self.settings;
        let Claims { subject, all: mut known } = claims;
        let lacks = |known: &Map<String, Value>| {
            !known.contains_key(user_claim)
                || (!groups_claim.is_empty() && !known.contains_key(groups_claim))
        };
        if lacks(&known) {
            for (name, value) in self.userinfo(&subject, access_token).await? {
                known.entry(name).or_insert(value);
            }
        }
        let name = known.get(user_claim).and_then(Value::as_str).unwrap_or_default();
        if name.is_empty() {
            let text = format!("the user name is missing (claim '{}')", plain(user_claim));
            return Err(Error::Malformed(text));
        }
        if user_claim == "email" && known.get("email_verified") == Some(&Value::Bool(false)) {
            return Err(Error::Refused("the email address is not verified".to_owned()));
        }
        Ok(Person { subject, name: name.to_owned(), groups: groups(known.get(groups_claim)) })
    }
}

/// Parses a groups claim, which is a list or a single string.
fn groups(claim: Option<&Value>) -> Vec<String> {
    match claim {
        Some(Value::String(one)) => vec![one.clone()],
        Some(Value::Array(several)) => {
            let names = several.iter().filter_map(Value::as_str);
            names.take(GROUPS_MAX).map(str::to_owned).collect()
        }
        _ => Vec::new(),
    }
}
