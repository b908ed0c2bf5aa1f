//! Composes emails (RFC 5322) with plain text and HTML parts (RFC 2046). The output is ASCII, which
//! every server accepts.

use crate::kinds::MessageText;
use crate::message::line;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kedge_artifact::time::Timestamp;
use kedge_model::notification::Mail;
use url::Host;

/// Maximum text bytes per encoded word, which may be 75 characters in total (RFC 2047, 2).
const WORD_BYTES_MAX: usize = 42;

/// Length of a Base64 line (RFC 2045, 6.8).
const LINE_CHARS: usize = 76;

/// Maximum number of recipients per endpoint.
const RECEIVERS_MAX: usize = 50;

/// An email that is sent directly, and not as the notification of an event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Email {
    /// The local part of the `Message-ID`, without dashes.
    pub key: String,
    /// Comma-separated addresses, which replace those of the endpoint.
    pub recipients: String,
    pub subject: String,
    /// Plain text. Lines that start with a dash become list items in the HTML part.
    pub text: String,
    pub attachment: Attachment,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Attachment {
    pub file_name: String,
    pub media_type: &'static str,
    pub bytes: Vec<u8>,
}

/// A sender or recipient.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Mailbox {
    name: String,
    /// `local@domain`.
    pub(crate) address: String,
}

impl Mailbox {
    /// Parses `ann@example.com` or `Ann <ann@example.com>`. Internationalized domains are
    /// supported.
    fn read(text: &str) -> Option<Self> {
        let text = text.trim();
        if text.contains(char::is_control) {
            return None;
        }
        let (name, address) = match text.strip_suffix('>') {
            Some(rest) => rest.rsplit_once('<')?,
            None => ("", text),
        };
        let (local, domain) = address.rsplit_once('@')?;
        let Ok(Host::Domain(domain)) = Host::parse(domain) else { return None };
        // Quoted local parts and address literals are not supported.
        let is_local =
            |byte: u8| byte.is_ascii_alphanumeric() || b"!#$%&'*+-/=?^_`{|}~.".contains(&byte);
        let is_domain =
            |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.' | b'_');
        let is_address = (1..=64).contains(&local.len())
            && (1..=255).contains(&domain.len())
            && local.bytes().all(is_local)
            && domain.bytes().all(is_domain)
            && !domain.starts_with(['.', '-']);
        let name = name.trim().trim_matches('"').trim().to_owned();
        is_address.then(|| Self { name, address: format!("{local}@{domain}") })
    }

    /// Formats the mailbox for a header.
    fn shown(&self) -> String {
        match self.name.is_empty() {
            true => self.address.clone(),
            false => format!("{} <{}>", encoded(&self.name), self.address),
        }
    }

    pub(crate) fn domain(&self) -> &str {
        self.address.split_once('@').map_or("", |(_, domain)| domain)
    }
}

/// Splits an address list. Quoted names may contain commas.
fn listed(text: &str) -> impl Iterator<Item = &str> {
    let mut is_quoted = false;
    let parts = text.split(move |c| {
        is_quoted ^= c == '"';
        matches!(c, ',' | ';') && !is_quoted
    });
    parts.filter(|part| !part.trim().is_empty())
}

fn read_field(field: &str, text: &str) -> Result<Mailbox, String> {
    Mailbox::read(text)
        .ok_or_else(|| format!("{field}: '{}' is not a valid email address", line(text, 80)))
}

/// Parses an address list. Errors name `field`.
pub(crate) fn recipients(field: &str, text: &str) -> Result<Vec<Mailbox>, String> {
    let to = listed(text).map(|one| read_field(field, one)).collect::<Result<Vec<_>, _>>()?;
    if to.is_empty() || to.len() > RECEIVERS_MAX {
        return Err(format!("{field}: expected 1 to {RECEIVERS_MAX} email addresses"));
    }
    Ok(to)
}

/// Parses the sender and recipients of an email endpoint.
pub(crate) fn check(mail: &Mail) -> Result<(Mailbox, Vec<Mailbox>), String> {
    let to = recipients("to", &mail.to)?;
    Ok((read_field("from", &mail.from)?, to))
}

/// Encodes header text as RFC 2047 encoded words, unless it is short and plain.
fn encoded(text: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || " -_.:/()".contains(c);
    if text.len() < LINE_CHARS && text.chars().all(is_plain) {
        return text.to_owned();
    }
    let (mut words, mut rest) = (Vec::new(), text);
    while !rest.is_empty() {
        let (word, more) = rest.split_at(rest.floor_char_boundary(WORD_BYTES_MAX));
        words.push(format!("=?utf-8?B?{}?=", STANDARD.encode(word)));
        rest = more;
    }
    words.join("\r\n ")
}

/// Formats a date such as `23 Dec 2026 06:21:51 +0000`.
fn date(at: Timestamp) -> String {
    const MONTHS: [&str; 12] =
        ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];
    let text = at.to_string();
    let part = |range| text.get(range).unwrap_or_default();
    let month =
        part(5..7).parse::<usize>().ok().and_then(|month| MONTHS.get(month.wrapping_sub(1)));
    format!("{} {} {} {} +0000", part(8..10), month.unwrap_or(&"Jan"), part(0..4), part(11..19))
}

fn text_part(boundary: &str, kind: &str, text: &str) -> String {
    let text = text.replace("\r\n", "\n").replace('\n', "\r\n");
    part(boundary, &format!("Content-Type: {kind}; charset=utf-8"), text.as_bytes())
}

fn attachment_part(boundary: &str, attachment: &Attachment) -> String {
    let Attachment { file_name, media_type, bytes } = attachment;
    let name = file_name.replace(|c: char| !c.is_ascii_alphanumeric() && c != '.', "-");
    let headers = format!(
        "Content-Type: {media_type}\r\nContent-Disposition: attachment;\r\n filename=\"{name}\""
    );
    part(boundary, &headers, bytes)
}

fn part(boundary: &str, headers: &str, bytes: &[u8]) -> String {
    let encoded = STANDARD.encode(bytes);
    let mut body =
        format!("--{boundary}\r\n{headers}\r\nContent-Transfer-Encoding: base64\r\n\r\n");
    for line in encoded.as_bytes().chunks(LINE_CHARS) {
        body.extend(line.iter().map(|byte| char::from(*byte)));
        body.push_str("\r\n");
    }
    body
}

/// Wraps lines of escaped HTML in a page. Lines that start with a dash become list items.
fn page(text: &str) -> String {
    let mut body = String::new();
    let mut is_list = false;
    for line in text.lines() {
        let item = line.strip_prefix("- ");
        if item.is_some() != is_list {
            body += if is_list {
                "</ul>\n"
            } else {
                "<ul style=\"margin:4px 0 12px;padding-left:20px\">\n"
            };
            is_list = !is_list;
        }
        match item {
            Some(item) => body += &format!("<li>{item}</li>\n"),
            None if line.is_empty() => {}
            None => body += &format!("<div>{line}</div>\n"),
        }
    }
    if is_list {
        body += "</ul>\n";
    }
    format!(
        "<!doctype html>\n<html><body style=\"font-family:Arial,Helvetica,sans-serif;font-size:14px;\
         line-height:1.5\">\n{body}</body></html>\n"
    )
}

/// Composes an email. Its `Message-ID` comes from the message key, so that receivers can drop
/// duplicates.
pub(crate) fn compose(
    from: &Mailbox,
    to: &[Mailbox],
    key: &str,
    at: Timestamp,
    words: &MessageText,
    html: &str,
    attachment: Option<&Attachment>,
) -> String {
    let to: Vec<String> = to.iter().map(Mailbox::shown).collect();
    let headers = [
        ("Date", date(at)),
        ("From", from.shown()),
        ("To", to.join(",\r\n ")),
        ("Subject", encoded(&line(&words.title, usize::MAX))),
        ("Message-ID", format!("<{key}@{}>", from.domain())),
        ("Auto-Submitted", "auto-generated".to_owned()),
        ("MIME-Version", "1.0".to_owned()),
    ];
    let mut mail = String::new();
    for (name, value) in headers {
        mail += &format!("{name}: {value}\r\n");
    }
    // Base64 contains no dashes, so a boundary cannot occur in a part.
    let (inner, outer) = (format!("--{key}"), format!("--mixed-{key}"));
    let plain = text_part(&inner, "text/plain", &words.text);
    let html = text_part(&inner, "text/html", &page(html));
    let texts = format!(
        "Content-Type: multipart/alternative; boundary=\"{inner}\"\r\n\r\n{plain}{html}--{inner}--\r\n"
    );
    let Some(attachment) = attachment else { return mail + &texts };
    let file = attachment_part(&outer, attachment);
    format!(
        "{mail}Content-Type: multipart/mixed; boundary=\"{outer}\"\r\n\r\n--{outer}\r\n{texts}\r\n\
         {file}--{outer}--\r\n"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mail() -> Mail {
        Mail {
            host: "mail.example".into(),
            port: 587,
            user: String::new(),
            uses_tls: true,
            from: "kedge <kedge@shop.example>".into(),
            to: "ann@shop.example, Zoë <zoe@shop.example>; \"Doe, Jane\" <jane@größe.example>,"
                .into(),
        }
    }

    #[test]
    fn an_email_has_a_stable_id_and_no_injected_headers() {
        let (from, to) = check(&mail()).unwrap();
        let title = "neu: größer\r\nBcc: eve@evil.example".to_owned();
        let words = MessageText { title, text: "a line\n.\nanother".into() };
        let at = Timestamp(1_798_006_911_000);
        let mail = compose(&from, &to, "msg_1", at, &words, "a\n- b", None);
        assert!(mail.starts_with("Date: 23 Dec 2026 06:21:51 +0000\r\n"), "{mail}");
        assert!(mail.contains("Message-ID: <msg_1@shop.example>\r\n"), "{mail}");
        assert!(mail.contains("From: kedge <kedge@shop.example>\r\n"), "{mail}");
        assert!(!mail.contains("Bcc") && mail.is_ascii(), "{mail}");
        assert!(mail.split("\r\n").all(|line| line.len() <= 78 && !line.contains(['\r', '\n'])));
    }

    #[test]
    fn addresses_are_checked() {
        let to = check(&mail()).unwrap().1;
        assert_eq!(to[1].address, "zoe@shop.example");
        assert_eq!(
            (to[2].name.as_str(), to[2].address.split('@').next()),
            ("Doe, Jane", Some("jane"))
        );
        assert!(to[2].address.is_ascii(), "{}", to[2].address);
        for bad in [
            "kedge",
            "",
            "a@b\r\nRCPT TO:<x@y>",
            "<a@b",
            "\"a b\"@c.example",
            "a@[127.0.0.1]",
            "jörg@b.example",
            "a@b> SIZE=1 <c@d e",
        ] {
            assert!(check(&Mail { from: bad.into(), ..mail() }).is_err(), "{bad}");
        }
        assert!(check(&Mail { to: " , ".into(), ..mail() }).unwrap_err().starts_with("to: "));
    }
}
