//! The session cookie.

use crate::handler::Client;
use http::header::COOKIE;
use http::{HeaderMap, HeaderValue};

/// Browsers accept a `__Host-` cookie only over TLS, and only from the host itself.
const NAME_SECURE: &str = "__Host-kedge-session";
/// The name over plain HTTP, where browsers reject the `__Host-` prefix.
const NAME_PLAIN: &str = "kedge-session";

fn name(client: Client) -> &'static str {
    if client.is_secure { NAME_SECURE } else { NAME_PLAIN }
}

pub(crate) fn read(headers: &HeaderMap, client: Client) -> Option<String> {
    let pairs = headers.get_all(COOKIE).iter().filter_map(|value| value.to_str().ok());
    let mut pairs =
        pairs.flat_map(|pairs| pairs.split(';')).filter_map(|pair| pair.split_once('='));
    let (_, value) = pairs.find(|(key, _)| key.trim() == name(client))?;
    Some(value.trim().to_owned()).filter(|value| !value.is_empty())
}

/// Returns the `Set-Cookie` header for a session. An empty value deletes the cookie.
pub(crate) fn write(value: &str, client: Client) -> Option<HeaderValue> {
    let secure = if client.is_secure { "; Secure" } else { "" };
    let expiry = if value.is_empty() { "; Max-Age=0" } else { "" };
    let text =
        format!("{}={value}; Path=/; HttpOnly; SameSite=Strict{secure}{expiry}", name(client));
    let mut header = HeaderValue::from_str(&text).ok()?;
    header.set_sensitive(true);
    Some(header)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read_from(cookies: &[&'static str]) -> Option<String> {
        let pairs = cookies.iter().map(|text| (COOKIE, HeaderValue::from_static(text)));
        read(&pairs.collect(), Client::default())
    }

    #[test]
    fn finds_the_session_cookie_among_other_cookies() {
        let expected = Some("abc".to_owned());
        assert_eq!(read_from(&["kedge-session=abc"]), expected);
        assert_eq!(read_from(&["a=b; kedge-session=abc; c=d"]), expected);
        assert_eq!(read_from(&["a=b", "kedge-session=abc"]), expected);
        for invalid in ["", "kedge-session", "kedge-session=", "xkedge-session=abc"] {
            assert_eq!(read_from(&[invalid]), None, "{invalid}");
        }
        // The cookie's name must match the connection, which is plain HTTP here.
        assert_eq!(read_from(&["__Host-kedge-session=abc"]), None);
    }
}
