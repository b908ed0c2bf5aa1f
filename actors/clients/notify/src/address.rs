//! Validates and redacts endpoint URLs, many of which are secrets.

use crate::syslog;
use kedge_model::notification::Preset;
use url::Url;

/// Longer path segments are treated as secrets.
const NAME_CHARS_MAX: usize = 15;

/// Shorter path segments are names, such as `v2`.
const TOKEN_BYTES_MIN: usize = 8;

/// Parses an HTTP or HTTPS endpoint URL without embedded credentials.
pub fn check_url(text: &str) -> Result<Url, String> {
    let url = Url::parse(text).map_err(|error| format!("invalid URL: {error}"))?;
    if !matches!(url.scheme(), "http" | "https") || url.host_str().is_none_or(str::is_empty) {
        return Err("must start with https:// or http:// and include a host".to_owned());
    }
    if !url.username().is_empty() || url.password().is_some() {
        return Err(
            "must not contain credentials; use the user name and password fields".to_owned()
        );
    }
    Ok(url)
}

/// Parses a webhook URL. The syslog preset uses `tls://` or `tcp://` instead of HTTP.
pub fn check_hook(preset: Preset, text: &str) -> Result<Url, String> {
    match preset {
        Preset::Syslog => syslog::check(text),
        Preset::Plain | Preset::PagerDuty | Preset::Opsgenie | Preset::Jsm | Preset::Cef => {
            check_url(text)
        }
    }
}

/// Redacts a URL for display. Anyone with the full URL of a Slack or Teams webhook can post to it.
#[must_use]
pub fn redact_url(url: &Url) -> String {
    let host = kedge_egress::label(url);
    let is_long = |part: &&str| part.chars().count() > NAME_CHARS_MAX;
    let mut path: Vec<&str> =
        url.path().split('/').map(|part| if is_long(&part) { "…" } else { part }).collect();

    // A short token ends the path.
    let is_word = |part: &str| !part.contains(|c: char| c.is_ascii_digit() || c.is_uppercase());
    if let Some(last) = path.last_mut().filter(|it| it.len() >= TOKEN_BYTES_MIN && !is_word(it)) {
        *last = "…";
    }

    let query = if url.query().is_some() { "?…" } else { "" };
    format!("{}://{host}{}{query}", url.scheme(), path.join("/"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_in_addresses_are_not_shown() {
        let shown = |text: &str| redact_url(&check_url(text).unwrap());
        assert_eq!(
            shown("https://hooks.slack.com/services/T0000001/B0000001/abcdefghijklmnopqrstuvwx"),
            "https://hooks.slack.com/services/T0000001/B0000001/…"
        );
        assert_eq!(shown("http://siem.example:8088/in?token=x"), "http://siem.example:8088/in?…");
        assert_eq!(shown("https://chat.example/hooks/Xk3p9a0Q"), "https://chat.example/hooks/…");
        for bad in ["", "siem.example", "ftp://a", "https://", "https://user:password@a/"] {
            assert!(check_url(bad).is_err(), "{bad}");
        }
    }
}
