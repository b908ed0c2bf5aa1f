//! Verifies the tokens that GitHub Actions, GitLab CI and Kubernetes issue to their workloads.

use crate::jwt::{self, TokenError};
use crate::keys::KeySet;
use crate::limits::{DISCOVERY_TTL, KEY_REFRESH_INTERVAL};
use crate::openid::claims;
use crate::{Error, discovery, plain};
use kedge_egress::Client;
use serde_json::{Map, Value};
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::Instant;

/// An OpenID issuer with its signing keys.
#[derive(Debug)]
pub struct Issuer {
    url: String,
    keys: KeySource,
}

#[derive(Debug)]
enum KeySource {
    Fixed(KeySet),
    /// With the last attempt. Failures are kept too, because anyone can send a token.
    Fetched(Box<Client>, Mutex<Option<(Instant, Result<KeySet, Error>)>>),
}

/// The claims of a token whose signature, issuer and times are valid.
#[derive(Debug)]
pub struct WorkloadClaims(Map<String, Value>);

impl WorkloadClaims {
    /// Returns a claim as text. Dots select a nested claim.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<String> {
        match claims::find(&self.0, name)? {
            Value::String(text) => Some(text.clone()),
            value @ (Value::Bool(_) | Value::Number(_)) => Some(value.to_string()),
            Value::Null | Value::Array(_) | Value::Object(_) => None,
        }
    }

    /// # Errors
    /// Names the token's audience if it is not `expected`.
    pub fn check_audience(&self, expected: &str) -> Result<(), String> {
        let audience = self.0.get("aud").unwrap_or(&Value::Null);
        let audiences = audience.as_array().map_or(std::slice::from_ref(audience), Vec::as_slice);

        let is_expected = |text: &str| text.trim_end_matches('/') == expected.trim_end_matches('/');
        if audiences.iter().filter_map(Value::as_str).any(is_expected) {
            return Ok(());
        }
        Err(format!("the token's audience is {}, and not {expected}", plain(&audience.to_string())))
    }
}

impl Issuer {
    /// Returns an issuer that publishes its keys.
    #[must_use]
    pub fn new(url: String, client: Client) -> Self {
        Self { url, keys: KeySource::Fetched(Box::new(client), Mutex::default()) }
    }

    /// Returns an issuer that is never contacted.
    ///
    /// # Errors
    /// Fails if `key_set` is not a JSON Web Key Set with a key.
    pub fn with_keys(url: String, key_set: &str) -> Result<Self, String> {
        let keys = KeySet::read(key_set.as_bytes())?;
        if keys.is_empty() {
            return Err("the key set has no keys".to_owned());
        }
        Ok(Self { url, keys: KeySource::Fixed(keys) })
    }

    /// Checks that the keys are available.
    pub async fn test(&self) -> Result<(), Error> {
        self.keys(Duration::ZERO).await.map(drop)
    }

    pub async fn verify(&self, token: &str, now_s: i64) -> Result<WorkloadClaims, Error> {
        let verify = |keys: KeySet| jwt::verify_workload_token(token, &keys, &self.url, now_s);

        let claims = match verify(self.keys(DISCOVERY_TTL).await?) {
            Err(TokenError::UnknownKey) => verify(self.keys(KEY_REFRESH_INTERVAL).await?),
            verified => verified,
        };
        Ok(WorkloadClaims(claims?))
    }

    /// Returns keys that were fetched less than `age_max` ago.
    async fn keys(&self, age_max: Duration) -> Result<KeySet, Error> {
        let (client, last) = match &self.keys {
            KeySource::Fixed(keys) => return Ok(keys.clone()),
            KeySource::Fetched(client, last) => (client, last),
        };

        // The lock makes concurrent logins share one request.
        let mut last = last.lock().await;
        if let Some((at, keys)) = &*last {
            let age_max = if keys.is_ok() { age_max } else { age_max.min(KEY_REFRESH_INTERVAL) };
            if at.elapsed() < age_max {
                return keys.clone();
            }
        }

        let keys = discovery::issuer_keys(client, &self.url).await;
        *last = Some((Instant::now(), keys.clone()));
        keys
    }
}
