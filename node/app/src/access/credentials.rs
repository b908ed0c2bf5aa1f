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

/// Returns the attempt that the audit log records if these credentials are rejected.
pub fn refused_login(credentials: &Credentials) -> LoginAttempt {
    match credentials {
        Credentials::Basic(user, _) => LoginAttempt::RefusedUser(user.clone()),
        Credentials::Bearer(_) | Credentials::Session(_) => LoginAttempt::Refused,
    }
}

/// Returns a request's credentials, from the `Authorization` header or the session cookie.
pub fn login(headers: &HeaderMap, client: Client) -> Option<Credentials> {
    parse_authorization(headers).or_else(|| parse_session(headers, client))
}

/// Parses HTTP basic authentication (RFC 7617, UTF-8) or a bearer token (RFC 6750).
pub(super) fn parse_authorization(headers: &HeaderMap) -> Option<Credentials> {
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

fn parse_session(headers: &HeaderMap, client: Client) -> Option<Credentials> {
    // Browsers send the cookie automatically, so an `Authorization` header takes precedence even if
    // it is invalid.
    let has_no_header = !headers.contains_key(AUTHORIZATION);
    cookie::read(headers, client).filter(|_| has_no_header).map(Credentials::Session)
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::HeaderValue;

    fn parse(value: &str) -> Option<Credentials> {
        let mut headers = HeaderMap::new();
        headers.insert(AUTHORIZATION, HeaderValue::from_str(value).unwrap());
        parse_authorization(&headers)
    }

    fn basic(text: &str) -> String {
        format!("Basic {}", STANDARD.encode(text))
    }

    #[test]
    fn basic_credentials() {
        let pair = |a: &str, b: &str| Some(Credentials::Basic(a.to_owned(), b.to_owned()));
        assert_eq!(parse(&basic("bob:secret")), pair("bob", "secret"));
        assert_eq!(parse(&basic("bob:a:b:c")), pair("bob", "a:b:c"));
        assert_eq!(parse(&basic("bob:")), pair("bob", ""));
        assert_eq!(parse(&basic("bob:pä")), pair("bob", "pä"));
        assert_eq!(parse(&basic("bob:secret").replace("Basic", "bAsIc")), pair("bob", "secret"));
        for bad in ["", "Basic", "Basic %%%", "Digest abc", &basic("bob"), "Basic /w=="] {
            assert_eq!(parse(bad), None, "{bad}");
        }
        assert_eq!(parse("bearer abc"), Some(Credentials::Bearer("abc".to_owned())));
        assert_eq!(parse(&basic(&format!("bob:{}", "x".repeat(AUTHORIZATION_BYTES_MAX)))), None);
    }
}
