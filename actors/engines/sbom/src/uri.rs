//! Web addresses in the form that CycloneDX and SPDX require (RFC 3986). Validators reject a whole
//! document for one invalid URI.

use core::net::Ipv6Addr;
use std::borrow::Cow;
use std::fmt::Write as _;

/// Returns the text as a valid `http` or `https` URI, with disallowed characters after the host
/// percent-encoded. `None` if it has another scheme, white space, an invalid host or port, or user
/// information, which may be a credential.
pub(crate) fn web_address(text: &str) -> Option<Cow<'_, str>> {
    let rest = text.strip_prefix("https://").or_else(|| text.strip_prefix("http://"))?;
    let (authority, tail) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
    if !is_host_and_port(authority) || tail.contains(|c: char| c.is_whitespace() || c.is_control())
    {
        return None;
    }
    let (bytes, fragment) = (tail.as_bytes(), tail.find('#'));
    let is_allowed = |at: usize| match bytes[at] {
        b'#' => fragment == Some(at),
        b'%' => bytes.get(at + 1..at + 3).is_some_and(|hex| hex.iter().all(u8::is_ascii_hexdigit)),
        byte => byte.is_ascii_alphanumeric() || b"-._~!$&'()*+,;=:@/?".contains(&byte),
    };
    if (0..bytes.len()).all(is_allowed) {
        return Some(Cow::Borrowed(text));
    }
    let mut encoded = text[..text.len() - tail.len()].to_owned();
    for (at, byte) in bytes.iter().enumerate() {
        if is_allowed(at) {
            encoded.push(char::from(*byte));
        } else {
            write!(encoded, "%{byte:02X}").ok()?;
        }
    }
    Some(Cow::Owned(encoded))
}

fn is_host_and_port(authority: &str) -> bool {
    let with_port = authority.rsplit_once(':').filter(|_| !authority.ends_with(']'));
    let (host, port) = with_port.unwrap_or((authority, "0"));
    let is_host = match host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
        Some(address) => address.parse::<Ipv6Addr>().is_ok(),
        None => {
            let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
            !host.is_empty() && host.bytes().all(is_allowed)
        }
    };
    is_host && port.bytes().all(|byte| byte.is_ascii_digit()) && port.parse::<u16>().is_ok()
}

#[cfg(test)]
mod tests {
    use super::web_address;

    #[test]
    fn valid_addresses_are_unchanged() {
        for text in [
            "https://example.com",
            "http://example.com:8080/a%20b/@c:d?e=f&g=(h)#i/j?k",
            "https://[2001:db8::1]/",
            "https://[2001:db8::1]:443",
        ] {
            assert_eq!(web_address(text).as_deref(), Some(text));
        }
    }

    #[test]
    fn disallowed_characters_after_the_host_are_encoded() {
        for (tail, expected) in [
            ("/a|b?c[]=1", "/a%7Cb?c%5B%5D=1"),
            ("/#a#b", "/#a%23b"),
            ("/100%", "/100%25"),
            ("/%zz", "/%25zz"),
            ("/é${x}", "/%C3%A9$%7Bx%7D"),
        ] {
            let text = format!("https://example.com{tail}");
            assert_eq!(web_address(&text).unwrap(), format!("https://example.com{expected}"));
        }
    }

    #[test]
    fn other_texts_are_rejected() {
        for text in [
            "https://git.example.com:team/gadget",
            "https://example.com:/a",
            "https://example.com:+1",
            "https://example.com:65536",
            "https://user:token@example.com/a",
            "https://https://example.com",
            "https://[example.com]/",
            "https://${host}/a",
            "https:///a",
            "https://example.com/a b",
            "git@example.com:team/gadget.git",
            "",
        ] {
            assert_eq!(web_address(text), None, "{text}");
        }
    }
}
