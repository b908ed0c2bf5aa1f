//! Sends CEF lines as syslog messages (RFC 5424) over TLS (RFC 5425) or TCP (RFC 6587), for SIEMs
//! without an HTTP input.

use crate::DeliveryOutcome;
use crate::kinds::cef;
use crate::limits::{CLOSE_TIMEOUT, CONNECT_TIMEOUT, RESPONSE_TIMEOUT};
use crate::message::Message;
use crate::reach::resolve;
use kedge_egress::{Fault, Rules, Trust, tls_config};
use rustls_pki_types::ServerName;
use std::io;
use std::sync::Arc;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use url::Url;

/// The first facility for local use.
const LOCAL0: u8 = 16;

/// Maximum length of `MSGID` (RFC 5424, 6).
const TYPE_CHARS_MAX: usize = 32;

/// Parses a syslog URL: `tls://siem.example.com:6514`, or `tcp://` without encryption.
pub(crate) fn check(text: &str) -> Result<Url, String> {
    let url = Url::parse(text).map_err(|error| format!("invalid URL: {error}"))?;
    let is_place = url.host_str().is_some_and(|host| !host.is_empty()) && url.port().is_some();
    let is_all = url.path().trim_matches('/').is_empty() && url.query().is_none();
    match matches!(url.scheme(), "tls" | "tcp") && is_place && is_all && url.username().is_empty() {
        true => Ok(url),
        false => {
            Err("expected a syslog URL such as tls://siem.example.com:6514, or tcp:// without \
             encryption"
                .to_owned())
        }
    }
}

/// Returns the longest suffix of an event type that fits in `MSGID`.
fn ending(event: &str) -> &str {
    let starts = std::iter::once(0).chain(event.match_indices('.').map(|(at, _)| at + 1));
    let mut endings = starts.map(|start| &event[start..]);
    endings.find(|ending| ending.len() <= TYPE_CHARS_MAX).unwrap_or("-")
}

/// Returns length-prefixed syslog messages. Each line of a custom body becomes one message.
pub(crate) fn frames(message: &Message, own: Option<&str>) -> Vec<u8> {
    let severity = cef::severity(&message.severity);
    let own = own.map(|text| {
        let lines = text.lines().filter(|line| !line.trim().is_empty());
        lines.map(|line| cef::Line { severity, text: line.to_owned() }).collect()
    });
    let mut frames = Vec::new();
    for line in own.unwrap_or_else(|| cef::lines(message)) {
        let severity = match line.severity {
            10.. => 2,
            7..10 => 3,
            5..7 => 4,
            3..5 => 5,
            _ => 6,
        };
        let kind = message.topics.first().map_or("-", |topic| ending(&topic.event));
        let priority = LOCAL0 * 8 + severity;
        let text = format!("<{priority}>1 {} - kedge - {kind} - {}", message.created_at, line.text);
        frames.extend_from_slice(format!("{} {text}", text.len()).as_bytes());
    }
    frames
}

/// Writes all frames and waits for the server to close the connection, because syslog has no
/// acknowledgments.
async fn write(mut io: impl AsyncRead + AsyncWrite + Unpin, frames: &[u8]) -> io::Result<()> {
    io.write_all(frames).await?;
    io.shutdown().await?;
    let mut rest = [0; 64];
    match timeout(CLOSE_TIMEOUT, io.read(&mut rest)).await {
        // A server that keeps its side open also counts as success.
        Ok(Ok(_)) | Err(_) => Ok(()),
        Ok(Err(error)) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(()),
        Ok(Err(error)) => Err(error),
    }
}

async fn exchange(rules: &Rules, url: &Url, verify: bool, frames: &[u8]) -> Result<(), String> {
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    let addresses = resolve(rules, (host, url.port().unwrap_or_default())).await?;
    let plain = |error: &io::Error| Fault::of_any(error, false).what;
    let stream = match timeout(CONNECT_TIMEOUT, TcpStream::connect(&addresses[..])).await {
        Ok(stream) => stream.map_err(|error| plain(&error))?,
        Err(_) => return Err("connection timed out".to_owned()),
    };
    if url.scheme() == "tcp" {
        return write(stream, frames).await.map_err(|error| plain(&error));
    }
    let trust = if verify { Trust::Roots(Vec::new()) } else { Trust::AnyCertificate };
    let config = tls_config(&trust).map_err(|error| error.to_string())?;
    let name = ServerName::try_from(host.to_owned()).map_err(|error| error.to_string())?;
    let stream = TlsConnector::from(Arc::new(config)).connect(name, stream).await;
    let stream = stream.map_err(|error| plain(&error))?;
    write(stream, frames).await.map_err(|error| plain(&error))
}

pub(crate) async fn send(rules: &Rules, url: &Url, verify: bool, frames: &[u8]) -> DeliveryOutcome {
    let host = kedge_egress::label(url);
    let sent = timeout(RESPONSE_TIMEOUT, exchange(rules, url, verify, frames)).await;
    let sent = sent
        .unwrap_or_else(|_| Err(format!("timed out after {} seconds", RESPONSE_TIMEOUT.as_secs())));
    match sent {
        Ok(()) => DeliveryOutcome::delivered(format!("{host}: sent")),
        Err(what) => DeliveryOutcome::failed(format!("{host}: {what}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::tests::message;

    #[test]
    fn each_message_comes_after_its_length() {
        let frames = String::from_utf8(frames(&message(), None)).unwrap();
        let (length, rest) = frames.split_once(' ').unwrap();
        let (first, second) = rest.split_at(length.parse().unwrap());
        assert!(first.starts_with("<130>1 2030-03-17T17:46:40Z - kedge - "), "{first}");
        assert!(first.contains(" tag.vulnerabilities.update - CEF:0|kedge|"), "{first}");
        assert!(second.contains(" <133>1 "), "{second}");
        let own = String::from_utf8(super::frames(&message(), Some("a\n\nb"))).unwrap();
        assert_eq!(own.matches("<130>1 ").count(), 2, "{own}");
    }

    #[test]
    fn urls_require_a_scheme_and_port() {
        assert!(check("tls://siem.example:6514").is_ok() && check("tcp://10.0.0.1:601/").is_ok());
        for bad in ["siem:6514", "tls://siem.example", "https://a:1", "tls://a:1/x", "tls://u@a:1"]
        {
            assert!(check(bad).is_err(), "{bad}");
        }
    }
}
