//! Verifies ID tokens (OpenID Connect Core 3.1.3.7, RFC 8725).

use crate::keys::{Algorithm, KeySet};
use crate::limits::{CLOCK_SKEW_S, SUBJECT_BYTES_MAX, TOKEN_AGE_MAX_S, TOKEN_BYTES_MAX};
use crate::plain;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::Deserialize;
use serde_json::{Map, Value};

/// The reason why a token was rejected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    #[error("not a signed JWT")]
    Malformed,
    #[error("size exceeds the limit of {TOKEN_BYTES_MAX} bytes")]
    TooLong,
    /// The token is unsigned or uses an unsupported algorithm.
    #[error("signature algorithm '{0}' is not accepted")]
    Algorithm(String),
    #[error("signed with a key that the provider does not publish")]
    UnknownKey,
    #[error("signature verification failed")]
    Signature,
    /// A claim is missing or wrong.
    #[error("{0}")]
    Claim(&'static str),
    #[error("expired {0} s ago; check the clocks of the provider and this node")]
    Expired(i64),
    /// The token is not valid yet.
    #[error("not valid until {0} s from now; check the clocks of the provider and this node")]
    Future(i64),
    /// The token is too old for a login that has just completed.
    #[error("issued {0} s ago, which is too old; check the clocks of the provider and this node")]
    Old(i64),
}

/// The expected claims of a token.
#[derive(Debug, Clone, Copy)]
pub struct ExpectedClaims<'a> {
    pub issuer: &'a str,
    pub audience: &'a str,
    /// The login's nonce; `None` for a refreshed token (OpenID Connect Core 12.2).
    pub nonce: Option<&'a str>,
    /// The current time, in seconds since the Unix epoch.
    pub now_s: i64,
}

/// The claims of a verified token.
#[derive(Debug, Clone, PartialEq)]
pub struct Claims {
    /// The `sub` claim.
    pub subject: String,
    /// All claims.
    pub all: Map<String, Value>,
}

#[derive(Deserialize)]
struct Header {
    alg: String,
    #[serde(default)]
    kid: Option<String>,
    /// Critical extensions. None are supported.
    #[serde(default)]
    crit: Option<Value>,
}

/// A decoded, unverified token.
struct Parts<'a> {
    header: Header,
    signed: &'a str,
    payload: Vec<u8>,
    signature: Vec<u8>,
}

fn decode_token(token: &str) -> Result<Parts<'_>, TokenError> {
    if token.len() > TOKEN_BYTES_MAX {
        return Err(TokenError::TooLong);
    }
    let malformed = |_| TokenError::Malformed;
    let (signed, signature) = token.rsplit_once('.').ok_or(TokenError::Malformed)?;
    let (header, payload) = signed.split_once('.').ok_or(TokenError::Malformed)?;
    let header = URL_SAFE_NO_PAD.decode(header).map_err(malformed)?;
    Ok(Parts {
        header: serde_json::from_slice(&header).map_err(|_| TokenError::Malformed)?,
        signed,
        payload: URL_SAFE_NO_PAD.decode(payload).map_err(malformed)?,
        signature: URL_SAFE_NO_PAD.decode(signature).map_err(malformed)?,
    })
}

/// Verifies an ID token's signature, issuer, audience, nonce and times, and returns its claims.
///
/// # Errors
/// `UnknownKey` may mean that the provider has rotated its keys.
pub fn verify(
    token: &str,
    keys: &KeySet,
    expected: &ExpectedClaims<'_>,
) -> Result<Claims, TokenError> {
    check(signed_claims(token, keys)?, expected)
}

/// Verifies that a Keycloak access token was issued to this client for `subject`, and returns its
/// claims. The token's audience lists other services, so `azp` identifies the client.
pub(crate) fn verify_access_token(
    token: &str,
    keys: &KeySet,
    expected: &ExpectedClaims<'_>,
    subject: &str,
) -> Result<Map<String, Value>, TokenError> {
    let all = signed_claims(token, keys)?;
    let required = [("iss", expected.issuer), ("azp", expected.audience), ("sub", subject)];
    if required.iter().any(|(name, value)| all.get(*name).and_then(Value::as_str) != Some(*value)) {
        return Err(TokenError::Claim("iss, azp or sub does not match this login"));
    }
    check_times(&all, expected.now_s, TOKEN_AGE_MAX_S)?;
    Ok(all)
}

/// Verifies the signature, issuer and times of a pipeline's or pod's token. Such a token is used
/// throughout its lifetime, so its age is not limited.
pub(crate) fn verify_workload_token(
    token: &str,
    keys: &KeySet,
    issuer: &str,
    now_s: i64,
) -> Result<Map<String, Value>, TokenError> {
    let all = signed_claims(token, keys)?;
    if all.get("iss").and_then(Value::as_str) != Some(issuer) {
        return Err(TokenError::Claim("issuer (iss) does not match the configured issuer"));
    }

    check_times(&all, now_s, i64::MAX)?;
    Ok(all)
}

/// Returns the issuer that a token names. Nothing is verified, so use it only to select keys.
pub fn stated_issuer(token: &str) -> Result<String, TokenError> {
    #[derive(Deserialize)]
    struct Stated {
        iss: String,
    }

    let stated: Result<Stated, _> = serde_json::from_slice(&decode_token(token)?.payload);
    stated.map(|stated| plain(&stated.iss)).map_err(|_| TokenError::Malformed)
}

fn signed_claims(token: &str, keys: &KeySet) -> Result<Map<String, Value>, TokenError> {
    let Parts { header, signed, payload, signature } = decode_token(token)?;
    let refused = || TokenError::Algorithm(plain(&header.alg));
    let algorithm = Algorithm::named(&header.alg).ok_or_else(refused)?;
    if header.crit.is_some() {
        return Err(TokenError::Malformed);
    }
    let mut candidates = keys.candidates(header.kid.as_deref(), algorithm).peekable();
    if candidates.peek().is_none() {
        return Err(TokenError::UnknownKey);
    }
    if !candidates.any(|key| key.verifies(algorithm, signed.as_bytes(), &signature)) {
        return Err(TokenError::Signature);
    }
    serde_json::from_slice(&payload).map_err(|_| TokenError::Malformed)
}

fn check(all: Map<String, Value>, expected: &ExpectedClaims<'_>) -> Result<Claims, TokenError> {
    let text = |name: &str| all.get(name).and_then(Value::as_str);
    if text("iss") != Some(expected.issuer) {
        return Err(TokenError::Claim("issuer (iss) does not match the configured issuer"));
    }
    let is_ours = match all.get("aud") {
        Some(Value::String(audience)) => audience == expected.audience,
        // With several audiences, `azp` must be the client ID.
        Some(Value::Array(audiences)) => {
            let names_us = audiences.iter().any(|one| one.as_str() == Some(expected.audience));
            names_us && (audiences.len() == 1 || text("azp") == Some(expected.audience))
        }
        _ => false,
    };
    if !is_ours || text("azp").is_some_and(|party| party != expected.audience) {
        return Err(TokenError::Claim("audience (aud) does not match the client ID"));
    }
    if expected.nonce.is_some() && text("nonce") != expected.nonce {
        return Err(TokenError::Claim("nonce does not match this login"));
    }
    check_times(&all, expected.now_s, TOKEN_AGE_MAX_S)?;
    let subject = text("sub").unwrap_or_default().to_owned();
    if !(1..=SUBJECT_BYTES_MAX).contains(&subject.len()) {
        return Err(TokenError::Claim(
            "subject (sub) is missing or exceeds the limit of 255 bytes",
        ));
    }
    Ok(Claims { subject, all })
}

fn check_times(all: &Map<String, Value>, now_s: i64, age_max_s: i64) -> Result<(), TokenError> {
    // Seconds may have a fraction (RFC 7519, NumericDate).
    let time = |name: &str| all.get(name).and_then(Value::as_f64).map(|seconds| seconds as i64);
    let end = time("exp").ok_or(TokenError::Claim("expiry (exp) is missing"))?;
    let made = time("iat").ok_or(TokenError::Claim("issue time (iat) is missing"))?;
    let begin = time("nbf").unwrap_or(made).max(made);
    let past = |time: i64| now_s.saturating_sub(time);
    if past(begin) < -CLOCK_SKEW_S {
        return Err(TokenError::Future(-past(begin)));
    }
    if past(end) > CLOCK_SKEW_S {
        return Err(TokenError::Expired(past(end)));
    }
    if past(made) > age_max_s {
        return Err(TokenError::Old(past(made)));
    }
    Ok(())
}
