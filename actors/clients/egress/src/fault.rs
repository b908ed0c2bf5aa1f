//! Classifies transport failures.

use crate::address::BlockedAddress;
use url::Url;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FaultKind {
    /// The egress rules blocked the request.
    Egress,
    /// The certificate is untrusted or does not match the host.
    Certificate,
    /// The server does not support TLS or an acceptable configuration.
    Tls,
    /// The connection failed or was interrupted.
    Connection,
    Timeout,
    /// The response is not HTTP, or its headers exceed the limits.
    Malformed,
}

/// A request that failed without a response.
#[derive(Debug, Clone)]
pub struct Fault {
    pub kind: FaultKind,
    /// A user-facing description. It contains no part of the URL except the host.
    pub what: String,
}

/// Returns a URL's `host` or `host:port` for messages. The path and query are never shown, because
/// in redirect URLs they contain signatures.
#[must_use]
pub fn label(url: &Url) -> String {
    let host = url.host_str().unwrap_or("");
    url.port().map_or_else(|| host.to_owned(), |port| format!("{host}:{port}"))
}

impl Fault {
    #[must_use]
    pub const fn new(kind: FaultKind, what: String) -> Self {
        Self { kind, what }
    }

    /// Classifies an error by its source chain. The text comes from the innermost known error,
    /// because the HTTP client's own message includes the URL.
    #[must_use]
    pub fn of(error: &reqwest::Error) -> Self {
        let is_timeout = error.is_timeout();
        Self::of_any(error, is_timeout)
    }

    /// Like `of`, for protocols other than HTTP. `is_timeout` applies if no source has a known
    /// type.
    #[must_use]
    pub fn of_any(error: &(dyn std::error::Error + 'static), is_timeout: bool) -> Self {
        let fault = |kind, what: String| Self { kind, what };
        let mut next = Some(error);
        let mut io_text = None;
        while let Some(current) = next {
            if let Some(refused) = current.downcast_ref::<BlockedAddress>() {
                return fault(FaultKind::Egress, refused.to_string());
            }
            if let Some(tls) = current.downcast_ref::<rustls::Error>() {
                return Self::of_tls(tls);
            }
            if let Some(http) = current.downcast_ref::<hyper::Error>()
                && http.is_parse()
            {
                let what = "the HTTP response is malformed or has too many headers";
                return fault(FaultKind::Malformed, what.into());
            }
            if let Some(what) = of_proxy(current) {
                return fault(FaultKind::Connection, what.into());
            }
            next = current.source();
            if let Some(io) = current.downcast_ref::<std::io::Error>() {
                io_text = Some(io.to_string());
                // `source` on a wrapping `io::Error` skips the wrapped error.
                next = io.get_ref().map(|inner| inner as &(dyn std::error::Error + 'static));
            }
        }
        if is_timeout {
            return fault(FaultKind::Timeout, "the connection timed out".into());
        }
        let what = io_text.unwrap_or_else(|| "the connection was interrupted".into());
        fault(FaultKind::Connection, what)
    }

    fn of_tls(error: &rustls::Error) -> Self {
        let kind = if matches!(error, rustls::Error::InvalidCertificate(_)) {
            FaultKind::Certificate
        } else {
            FaultKind::Tls
        };
        let mut what = if let rustls::Error::InvalidCertificate(certificate) = error {
            describe_certificate_error(certificate)
        } else {
            error.to_string()
        };
        what.truncate(what.floor_char_boundary(300));
        Self { kind, what }
    }
}

/// Describes a proxy's refusal to tunnel. Matches on text because the HTTP client does not export
/// the error type.
fn of_proxy(error: &(dyn std::error::Error + 'static)) -> Option<&'static str> {
    match error.to_string().strip_prefix("tunnel error: ")? {
        "proxy authorization required" => Some("the proxy credentials are missing or wrong"),
        "unsuccessful" => Some("the proxy refused to connect to the host"),
        "unexpected end of file" | "proxy response headers too long" => {
            Some("the configured proxy did not respond like an HTTP proxy")
        }
        _ => None,
    }
}

/// Describes a certificate error for server administrators.
fn describe_certificate_error(error: &rustls::CertificateError) -> String {
    use rustls::CertificateError as Wrong;
    if matches!(error, Wrong::UnknownIssuer) {
        return "the certificate is signed by an unknown CA".into();
    }
    if matches!(error, Wrong::Other(_)) {
        return "the certificate is self-signed or is not a server certificate".into();
    }
    format!("the certificate is not trusted: {error}")
}
