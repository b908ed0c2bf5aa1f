//! OpenID Connect: the authorization code flow with PKCE (OpenID Connect Core 3.1, RFC 7636).

pub(crate) mod claims;
mod entra;
mod google;

use crate::discovery::{self, Provider};
use crate::exchange::{Body, OauthError, Request, send};
use crate::jwt::{self, Claims, ExpectedClaims, TokenError};
use crate::keys::KeySet;
use crate::limits::{DISCOVERY_TTL, KEY_REFRESH_INTERVAL};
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
    /// The claim with the user name. Dots select a nested claim.
    pub user_claim: String,
    /// The claim with the groups; empty if groups are not needed. Dots select a nested claim.
    pub groups_claim: String,
    /// The groups that grant roles. If there are none, the user's groups are not read.
    pub mapped_groups: Vec<String>,
    /// The domains whose users may log in; empty for all users.
    pub domains: Vec<String>,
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

/// Adds the fix to a rejection of the token endpoint, if the cause is a known setup mistake.
fn with_fix(error: Error, refusal: &OauthError) -> Error {
    let Error::Refused(text) = &error else { return error };
    let fix = match refusal.error.as_str() {
        "not_allowed" if text.starts_with("Offline tokens not allowed") => {
            "give the user the realm role offline_access in Keycloak"
        }
        "invalid_client" | "unauthorized_client" => "check the client ID and client secret",
        _ => return error,
    };
    Error::Refused(format!("{text}; ask an administrator to {fix}"))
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
    /// Fails if discovery fails, or if no login could succeed with these settings.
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
        if provider.is_google() {
            google::user_claim(&self.settings)?;
            google::add_parameters(&mut url, &self.settings.domains);
        }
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
        let tokens: Tokens =
            tokens.read("token endpoint").map_err(|error| with_fix(error, &tokens.refusal()))?;
        let claims = self.verify(&tokens.id_token, Some(&begun.nonce), now_s).await?;
        let person = self.person(claims, &tokens.access_token, now_s).await?;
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
        if answer.status.is_client_error() {
            let refusal = answer.refusal();
            if entra::requires_login(&refusal) {
                return Ok(UserStatus::LoginRequired);
            }
            // `invalid_grant` means that the token is expired or revoked (RFC 6749, 5.2), which is
            // also how providers report disabled and deleted users. Any other error concerns the
            // client.
            if refusal.error == "invalid_grant" && !entra::is_transient(&refusal) {
                return Ok(UserStatus::Gone);
            }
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
        if self.settings.groups_claim.is_empty() {
            return Ok(None);
        }
        let has_id_token = !tokens.id_token.is_empty();
        let claims = match has_id_token {
            true => self.verify(&tokens.id_token, None, now_s).await?,
            false => Claims { subject: subject.to_owned(), all: Map::new() },
        };
        if claims.subject != subject {
            return Err(TokenError::Claim("subject (sub) does not match the user").into());
        }
        let groups = self.groups(&claims, None, &tokens.access_token, now_s).await?;
        // Providers omit the claim for a user without groups, so a missing claim usually means no
        // groups. However, a refresh may return no ID token (Core 12.2). The claim may then be
        // missing only because the provider never includes it in UserInfo.
        Ok(groups.or_else(|| has_id_token.then(Vec::new)))
    }

    /// Returns the groups from the first source that has them, or `None` if no source does.
    /// `userinfo` is the UserInfo response if it was already fetched.
    async fn groups(
        &self,
        id_token: &Claims,
        userinfo: Option<Map<String, Value>>,
        access_token: &str,
        now_s: i64,
    ) -> Result<Option<Vec<String>>, Error> {
        let Settings { issuer, client_id, groups_claim: path, mapped_groups, .. } = &self.settings;
        if path.is_empty() || mapped_groups.is_empty() {
            return Ok(None);
        }
        if let Some(groups) = claims::groups(&id_token.all, path)? {
            return Ok(Some(groups));
        }
        let provider = self.provider().await?;
        let is_distributed = claims::is_distributed(&id_token.all, path);
        if is_distributed && let Some(url) = entra::membership_url(&provider) {
            let groups = entra::member_groups(&self.client, &url, access_token, mapped_groups);
            return groups.await.map(Some);
        }
        let userinfo = match userinfo {
            Some(userinfo) => userinfo,
            None => self.userinfo(&id_token.subject, access_token).await?,
        };
        if let Some(groups) = claims::groups(&userinfo, path)? {
            return Ok(Some(groups));
        }
        if is_distributed {
            return Err(Error::Groups(format!(
                "claim '{path}' is a distributed claim, which is supported only for Entra ID; add \
                 the groups to the ID token"
            )));
        }
        // By default, Keycloak includes roles only in the access token.
        if !matches!(path.split('.').next(), Some("realm_access" | "resource_access")) {
            return Ok(None);
        }
        let expected = ExpectedClaims { issuer, audience: client_id, nonce: None, now_s };
        match jwt::verify_access_token(access_token, &provider.keys, &expected, &id_token.subject) {
            Ok(all) => claims::groups(&all, path),
            // An opaque token has no claims.
            Err(TokenError::Malformed) => Ok(None),
            Err(error) => Err(Error::Groups(format!(
                "the access token is invalid: {error}; add claim '{path}' to the ID token"
            ))),
        }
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
        let request = Request::get(place).with_bearer(access_token);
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
        let (method, body) = (Method::POST, Some(Body::Form(form)));
        let request = Request { method, url: &provider.token, authorization, body };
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

    /// Checks the user's domain, and reads the name and groups. Claims that the ID token lacks come
    /// from the UserInfo endpoint.
    async fn person(
        &self,
        id_token: Claims,
        access_token: &str,
        now_s: i64,
    ) -> Result<Person, Error> {
        let Settings { user_claim, groups_claim, domains, .. } = &self.settings;
        let is_google = self.provider().await?.is_google();
        let user_claim =
            if is_google { google::user_claim(&self.settings)? } else { user_claim.as_str() };
        let lacks = |path: &str| claims::find(&id_token.all, path).is_none();
        let is_incomplete = lacks(user_claim)
            || (!groups_claim.is_empty() && lacks(groups_claim))
            || (!domains.is_empty() && lacks("email_verified"));
        let userinfo = match is_incomplete {
            true => Some(self.userinfo(&id_token.subject, access_token).await?),
            false => None,
        };
        let source =
            |path: &str| userinfo.as_ref().filter(|_| lacks(path)).unwrap_or(&id_token.all);
        let email_claims = source("email_verified");
        match is_google {
            true => google::check_domain(&id_token.all, domains)?,
            false => claims::check_email_domain(email_claims, domains)?,
        }
        let name = claims::find(source(user_claim), user_claim).and_then(Value::as_str);
        let Some(name) = name.filter(|name| !name.is_empty()).map(str::to_owned) else {
            return Err(Error::Malformed(format!(
                "the user name is missing (claim '{}'); set user_claim to a claim that the \
                 provider sends",
                plain(user_claim)
            )));
        };
        if user_claim == "email" && email_claims.get("email_verified") == Some(&Value::Bool(false))
        {
            return Err(Error::Refused("the email address is not verified".to_owned()));
        }
        let groups = self.groups(&id_token, userinfo, access_token, now_s).await?;
        Ok(Person { subject: id_token.subject, name, groups: groups.unwrap_or_default() })
    }
}
