//! The cookie of a session.

use crate::handler::Client;
use http::header::COOKIE;
use http::{HeaderMap, HeaderValue};

/// A name that browsers accept only over TLS, and from nobody but this very host.
const NAME_SECURE: &str = "__Host-kedge-session";
/// Over plain HTTP they would refuse that one.
const NAME_PLAIN: &str = "kedge-session";

fn name(client: Client) -> &'static str {
    if client.is_secure { NAME_SECURE } else { NAME_PLAIN }
}

/// The value that the browser sent.
pub(crate) fn read(headers: &HeaderMap, client: Client) -> Option<String> {
    let pairs = headers.get_all(COOKIE).iter().filter_map(|value| value.to_str().ok());
    let mut pairs = pairs.flat_map(|pairs| pairs.split(';')).filter_map(|it| it.split_once('='));
    let (_, value) = pairs.find(|(known, _)| known.trim() == name(client))?;
    Some(value.trim().to_owned()).filter(|value| !value.is_empty())
}

/// `Set-Cookie` for a session; an empty value makes the browser forget it.
pub(crate) fn write(value: &str, client: Client) -> Option<HeaderValue> {
    let secure = if client.is_secure { "; Secure" } else { "" };
    let forget = if value.is_empty() { "; Max-Age=0" } else { "" };
    let text =
        format!("{}={value}; Path=/; HttpOnly; SameSite=Strict{secure}{forget}", name(client));
    let mut header = HeaderValue::from_str(&text).ok()?;
    header.set_sensitive(true);
    Some(header)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(cookies: &[&'static str]) -> Option<String> {
        let pairs = cookies.iter().map(|text| (COOKIE, HeaderValue::from_static(text)));
        read(&pairs.collect(), Client::default())
    }

    #[test]
    fn the_cookie_among_others() {
        let ours = Some("abc".to_owned());
        assert_eq!(with(&["kedge-session=abc"]), ours);
        assert_eq!(with(&["a=b; kedge-session=abc; c=d"]), ours);
        assert_eq!(with(&["a=b", "kedge-session=abc"]), ours);
        for none in ["", "kedge-session", "kedge-session=", "xkedge-session=abc"] {
            assert_eq!(with(&[none]), None, "{none}");
        }
        // Set by a page of another host of the same domain: only the name proves that it was not.
        assert_eq!(with(&["__Host-kedge-session=abc"]), None);
    }
}
