//! Reads credentials from request headers.

use crate::access::cookie;
use crate::access::logins::Credentials;
use crate::handler::Client;
use crate::limits::AUTHORIZATION_BYTES_MAX;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::HeaderMap;
use http::header::AUTHORIZATION;
use kedge_model::tokens::AccountName;

/// How far a request's authentication got. The audit log records it if the request fails.
#[derive(Debug, Clone, Default)]
pub enum LoginAttempt {
    /// The request had no credentials.
    #[default]
    None,
    /// A token or session was rejected.
    Refused,
    /// A login with this user name was rejected.
    RefusedUser(String),
    /// This user is authenticated and acts in this account.
    Known(String, AccountName),
}

/// What the audit log records if these credentials are refused.
pub fn refused_login(credentials: &Credentials) -> LoginAttempt {
    match credentials {
        Credentials::Basic(user, _) => LoginAttempt::RefusedUser(user.clone()),
        Credentials::Bearer(_) | Credentials::Session(_) => LoginAttempt::Refused,
    }
}

/// What a request shows to be let in.
pub fn login(headers: &HeaderMap, client: Client) -> Option<Credentials> {
    credentials(headers).or_else(|| session(headers, client))
}

/// User name and password of HTTP basic authentication (RFC 7617, UTF-8), or a bearer token (RFC 6750).
pub(crate) fn credentials(headers: &HeaderMap) -> Option<Credentials> {
    let value = headers.get(AUTHORIZATION)?.to_str().ok()?;
    if value.len() > AUTHORIZATION_BYTES_MAX {
        return None;
    }
    let (scheme, encoded) = value.split_once(' ')?;
    if scheme.eq_ignore_ascii_case("bearer") {
        return Some(Credentials::Bearer(encoded.trim().to_owned()));
    }
    if !scheme.eq_ignore_ascii_case("basic") {
        return None;
    }
    let decoded = String::from_utf8(STANDARD.decode(encoded.trim()).ok()?).ok()?;
    let (user, password) = decoded.split_once(':')?;
    Some(Credentials::Basic(user.to_owned(), password.to_owned()))
}

/// The cookie of a browser, which sends it unasked.
fn session(headers: &HeaderMap, client: Client) -> Option<Credentials> {
    // Whoever logs in otherwise means that, right or wrong.
    let is_alone = !headers.contains_key(AUTHORIZATION);
    cookie::read(headers, client).filter(|_| is_alone).map(Credentials::Session)
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::HeaderValue;

    fn with(value: &str) -> Option<Credentials> {
        let mut headers = HeaderMap::new();
        headers.insert(AUTHORIZATION, HeaderValue::from_str(value).unwrap());
        credentials(&headers)
    }

    fn basic(text: &str) -> String {
        format!("Basic {}", STANDARD.encode(text))
    }

    #[test]
    fn basic_credentials() {
        let pair = |a: &str, b: &str| Some(Credentials::Basic(a.to_owned(), b.to_owned()));
        assert_eq!(with(&basic("bob:secret")), pair("bob", "secret"));
        assert_eq!(with(&basic("bob:a:b:c")), pair("bob", "a:b:c"));
        assert_eq!(with(&basic("bob:")), pair("bob", ""));
        assert_eq!(with(&basic("bob:pä")), pair("bob", "pä"));
        assert_eq!(with(&basic("bob:secret").replace("Basic", "bAsIc")), pair("bob", "secret"));
        for bad in ["", "Basic", "Basic %%%", "Digest abc", &basic("bob"), "Basic /w=="] {
            assert_eq!(with(bad), None, "{bad}");
        }
        assert_eq!(with("bearer abc"), Some(Credentials::Bearer("abc".to_owned())));
        assert_eq!(with(&basic(&format!("bob:{}", "x".repeat(AUTHORIZATION_BYTES_MAX)))), None);
    }
}
