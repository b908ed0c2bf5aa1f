//! Helpers for HTTP headers, and detection of HTML error pages.

use super::{FetchError, FetchOutcome};
use crate::cache::Validators;
use crate::location::display_url;
use crate::token::Token;
use kedge_artifact::time::Timestamp;
use reqwest::Response;
use reqwest::header::{self, HeaderMap, HeaderName, HeaderValue};
use std::io::{self, Read};
use std::path::Path;
use url::Url;
use zeroize::Zeroizing;

/// Maximum length of a server's error message, in characters. NVD's has 15.
const REASON_CHARS: usize = 200;

/// Returns the header value for a token, marked as sensitive so that it is never logged.
pub(super) fn header_of(name: &HeaderName, token: &Token) -> Result<HeaderValue, &'static str> {
    let text = match *name == header::AUTHORIZATION {
        true => Zeroizing::new(format!("Bearer {}", token.expose())),
        false => Zeroizing::new(token.expose().to_owned()),
    };
    let mut value = HeaderValue::from_str(&text)
        .map_err(|_| "the feed's token is not a valid HTTP header value")?;
    value.set_sensitive(true);
    Ok(value)
}

/// Sets a header, unless the value is invalid.
pub(super) fn set(headers: &mut HeaderMap, name: HeaderName, value: &str) {
    if let Ok(value) = value.parse() {
        headers.insert(name, value);
    }
}

/// Returns the headers for a conditional request.
pub(super) fn conditions(known: Option<&Validators>) -> HeaderMap {
    let mut headers = HeaderMap::new();
    if let Some(known) = known {
        known.etag.iter().for_each(|etag| set(&mut headers, header::IF_NONE_MATCH, etag));
        // Send both, because some servers, such as CISA's, ignore ETags.
        known.modified.iter().for_each(|at| set(&mut headers, header::IF_MODIFIED_SINCE, at));
    }
    headers
}

/// Returns true if the name of a document shows that it is compressed.
pub(super) fn is_compressed(url: &Url) -> bool {
    [".gz", ".bz2", ".xz", ".zst", ".zip"].iter().any(|ending| url.path().ends_with(ending))
}

/// Requests gzip for a document that is not compressed.
pub(super) fn accept_gzip(url: &Url, mut headers: HeaderMap) -> HeaderMap {
    if !is_compressed(url) {
        set(&mut headers, header::ACCEPT_ENCODING, "gzip");
    }
    headers
}

/// Returns the validator for `If-Range`. Weak ETags are not used, because they do not guarantee
/// identical bytes.
pub(super) fn resume_validator(validators: &Validators) -> Option<&str> {
    let strong = validators.etag.as_deref().filter(|etag| !etag.starts_with("W/"));
    strong.or(validators.modified.as_deref())
}

pub(super) fn text(response: &Response, name: HeaderName) -> Option<&str> {
    response.headers().get(name).and_then(|value| value.to_str().ok())
}

/// Interprets a "not found" response. NVD also returns this status for an invalid API key, with the
/// reason in a header (<https://nvd.nist.gov/developers/start-here>).
pub(super) fn absent<T>(url: &Url, response: &Response) -> Result<FetchOutcome<T>, FetchError> {
    let Some(reason) = text(response, HeaderName::from_static("message")) else {
        return Ok(FetchOutcome::Absent);
    };
    let reason: String = reason.trim_end_matches('.').chars().take(REASON_CHARS).collect();
    let advice = match reason.to_ascii_lowercase().contains("apikey") {
        true => {
            "; set another token with 'kedgectl feed driver set nvd --token-file FILE', or in \
                 NVD_API_KEY for local updates"
        }
        false => "",
    };
    let what = format!("the server rejected the request: {reason}{advice}");
    Err(FetchError::Content { place: display_url(url), what })
}

pub(super) fn validators(response: &Response) -> Validators {
    let owned = |name| text(response, name).map(str::to_owned);
    Validators { etag: owned(header::ETAG), modified: owned(header::LAST_MODIFIED) }
}

/// Returns the start offset and total length of a partial response (`Content-Range: bytes 5-9/10`
/// or `bytes */10`, RFC 9110 §14.4).
pub(super) fn range_of(response: &Response) -> (Option<u64>, Option<u64>) {
    let range =
        text(response, header::CONTENT_RANGE).and_then(|range| range.strip_prefix("bytes "));
    let Some((piece, total)) = range.and_then(|range| range.split_once('/')) else {
        return (None, None);
    };
    let begin = piece.split('-').next().and_then(|begin| begin.parse().ok());
    (begin, total.parse().ok())
}

/// Parses an HTTP date such as `Sun, 06 Nov 1994 08:49:37 GMT`.
pub(crate) fn http_date(text: &str) -> Option<Timestamp> {
    let time = jiff::fmt::rfc2822::parse(text.trim()).ok()?;
    Some(Timestamp(time.timestamp().as_millisecond()))
}

/// Returns true if a file starts like an HTML page. Servers may return a maintenance page with
/// status 200, and no feed document is HTML.
pub(crate) fn begins_as_page(path: &Path) -> io::Result<bool> {
    let mut start = Vec::new();
    std::fs::File::open(path)?.take(512).read_to_end(&mut start)?;
    Ok(is_page(&start))
}

/// Returns true if the bytes start like an HTML page.
pub(crate) fn is_page(bytes: &[u8]) -> bool {
    let start = String::from_utf8_lossy(&bytes[..bytes.len().min(512)]).to_ascii_lowercase();
    let start = start.trim_start_matches('\u{feff}').trim_start();
    start.starts_with("<!doctype html") || start.starts_with("<html")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_html_pages() {
        for page in ["<!DOCTYPE html><p>", "\u{feff}\n <HTML lang=en>"] {
            assert!(is_page(page.as_bytes()), "{page}");
        }
        for document in ["<?xml version=\"1.0\"?>", "<oval>", "{\"a\":\"<html>\"}", "PK", ""] {
            assert!(!is_page(document.as_bytes()), "{document}");
        }
    }

    #[test]
    fn dates_of_headers() {
        assert_eq!(http_date("Sun, 06 Nov 1994 08:49:37 GMT"), Some(Timestamp(784_111_777_000)));
        assert_eq!(http_date("120"), None);
    }
}
