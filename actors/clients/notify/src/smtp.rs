//! An SMTP client (RFC 5321) with STARTTLS (RFC 3207) or implicit TLS (RFC 8314).

use crate::limits::{CLOSE_TIMEOUT, CONNECT_TIMEOUT, MAIL_TIMEOUT, RESPONSE_CHARS_MAX};
use crate::mail::Mailbox;
use crate::message::line;
use crate::reach::resolve;
use crate::{DeliveryOutcome, RECIPIENT_REJECTED};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kedge_egress::{Fault, Rules, Trust, tls_config};
use kedge_model::notification::{Mail, SendResult};
use rustls_pki_types::ServerName;
use std::io;
use std::sync::Arc;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout, timeout_at};
use tokio_rustls::TlsConnector;
use zeroize::Zeroizing;

/// The port for implicit TLS.
const SUBMISSIONS: u16 = 465;

/// Limits on a reply's line length (512 in RFC 5321, 4.5.3.1.5) and line count.
const LINE_BYTES_MAX: u64 = 2_048;
const LINES_MAX: usize = 100;

/// Limit on a command without its CRLF (RFC 5321, 4.5.3.1.4).
const COMMAND_BYTES_MAX: usize = 510;

#[derive(Clone, Copy)]
pub(crate) enum Login<'a> {
    Password(&'a str),
    /// An OAuth 2.0 access token.
    Token(&'a str),
}

trait Io: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> Io for T {}

struct Failure {
    text: String,
    /// SMTP reply code, or 0 for other failures.
    code: u16,
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        Self { text: Fault::of_any(&error, false).what, code: 0 }
    }
}

fn failed<T>(text: impl Into<String>) -> Result<T, Failure> {
    Err(Failure { text: text.into(), code: 0 })
}

/// Marks a failure as retryable. Problems with the server, credentials or addresses can be fixed,
/// so a 5yz reply is permanent only if it rejects the message content.
fn retryable<T>(failure: Failure) -> Result<T, Failure> {
    failed(failure.text)
}

struct Reply {
    code: u16,
    lines: Vec<String>,
}

impl Reply {
    fn text(&self) -> String {
        line(&format!("{} {}", self.code, self.lines.join(" ")), RESPONSE_CHARS_MAX)
    }

    /// Returns the parameters of an extension in the EHLO reply, if the server supports it.
    fn offers(&self, keyword: &str) -> Option<String> {
        let lines = self.lines.iter().map(|line| line.to_ascii_uppercase());
        lines.into_iter().find_map(|line| {
            let rest = line.strip_prefix(keyword)?;
            (rest.is_empty() || rest.starts_with([' ', '='])).then(|| rest.to_owned())
        })
    }
}

struct Session {
    io: BufReader<Box<dyn Io>>,
}

impl Session {
    fn over(io: Box<dyn Io>) -> Self {
        Self { io: BufReader::new(io) }
    }

    async fn reply(&mut self) -> Result<Reply, Failure> {
        let mut lines = Vec::new();
        while lines.len() < LINES_MAX {
            let mut bytes = Vec::new();
            (&mut self.io).take(LINE_BYTES_MAX).read_until(b'\n', &mut bytes).await?;
            if !bytes.ends_with(b"\n") {
                return failed("the server closed the connection or is not an SMTP server");
            }
            let text = String::from_utf8_lossy(&bytes).trim_end().to_owned();
            let Some(code) = text.get(..3).and_then(|code| code.parse().ok()) else {
                return failed("the server sent an invalid SMTP reply");
            };
            lines.push(text.get(4..).unwrap_or_default().to_owned());
            if text.as_bytes().get(3) != Some(&b'-') {
                return Ok(Reply { code, lines });
            }
        }
        failed(format!("the server's reply exceeds the limit of {LINES_MAX} lines"))
    }

    /// Sends a command and expects a reply of `class`: 2 for success, 3 for more input.
    async fn command(&mut self, line: &str, class: u16) -> Result<Reply, Failure> {
        self.io.write_all(line.as_bytes()).await?;
        self.io.write_all(b"\r\n").await?;
        self.io.flush().await?;
        self.expect(class).await
    }

    async fn expect(&mut self, class: u16) -> Result<Reply, Failure> {
        let reply = self.reply().await?;
        match reply.code / 100 == class {
            true => Ok(reply),
            false => Err(Failure { text: reply.text(), code: reply.code }),
        }
    }

    async fn log_in_with_token(
        &mut self,
        offered: &str,
        user: &str,
        token: &str,
    ) -> Result<(), Failure> {
        if !offered.contains("XOAUTH2") {
            return failed("the server does not offer XOAUTH2; use a password instead of OAuth");
        }
        let plain = Zeroizing::new(format!("user={user}\x01auth=Bearer {token}\x01\x01"));
        let encoded = Zeroizing::new(STANDARD.encode(plain.as_bytes()));
        let mut line = Zeroizing::new(format!("AUTH XOAUTH2 {}", encoded.as_str()));
        // A long token needs its own line (RFC 4954, 4).
        if line.len() > COMMAND_BYTES_MAX {
            self.command("AUTH XOAUTH2", 3).await?;
            line = encoded;
        }
        match self.command(&line, 2).await {
            // Gmail rejects a token with a challenge, and sends the error after an empty response.
            Err(Failure { code: 334, .. }) => self.command("", 2).await.map(drop),
            reply => reply.map(drop),
        }
    }

    async fn log_in(&mut self, offered: &str, user: &str, password: &str) -> Result<(), Failure> {
        if offered.contains("PLAIN") {
            let pair = Zeroizing::new(format!("\0{user}\0{password}"));
            let line = Zeroizing::new(format!("AUTH PLAIN {}", STANDARD.encode(pair.as_bytes())));
            return self.command(&line, 2).await.map(drop);
        }
        if offered.contains("LOGIN") {
            self.command("AUTH LOGIN", 3).await?;
            self.command(&STANDARD.encode(user), 3).await?;
            return self.command(&Zeroizing::new(STANDARD.encode(password)), 2).await.map(drop);
        }
        if offered.contains("XOAUTH2") {
            return failed("the server does not accept passwords; configure OAuth");
        }
        failed("the server supports neither PLAIN nor LOGIN authentication")
    }
}

async fn encrypt(io: Box<dyn Io>, host: &str, verify: bool) -> Result<Box<dyn Io>, Failure> {
    let trust = if verify { Trust::Roots(Vec::new()) } else { Trust::AnyCertificate };
    let config = tls_config(&trust).or_else(|error| failed(error.to_string()))?;
    let name = ServerName::try_from(host.to_owned()).or_else(|error| failed(error.to_string()))?;
    Ok(Box::new(TlsConnector::from(Arc::new(config)).connect(name, io).await?))
}

/// Connects, negotiates TLS and authenticates.
async fn connect(
    rules: &Rules,
    mail: &Mail,
    login: Login<'_>,
    verify: bool,
    domain: &str,
) -> Result<Session, Failure> {
    let addresses = resolve(rules, (&mail.host, mail.port)).await.or_else(failed)?;
    let Ok(stream) = timeout(CONNECT_TIMEOUT, TcpStream::connect(&addresses[..])).await else {
        return failed("connection timed out");
    };
    let mut io: Box<dyn Io> = Box::new(stream?);
    let begins_encrypted = mail.uses_tls && mail.port == SUBMISSIONS;
    if begins_encrypted {
        io = encrypt(io, &mail.host, verify).await?;
    }
    let mut session = Session::over(io);
    session.expect(2).await?;
    let hello = format!("EHLO {domain}");
    let mut offers = session.command(&hello, 2).await?;
    if mail.uses_tls && !begins_encrypted {
        // Never fall back to plaintext, which would allow a downgrade attack.
        if offers.offers("STARTTLS").is_none() {
            return failed("the server does not offer STARTTLS");
        }
        session.command("STARTTLS", 2).await?;
        if !session.io.buffer().is_empty() {
            return failed("received unexpected data before the TLS handshake");
        }
        session = Session::over(encrypt(session.io.into_inner(), &mail.host, verify).await?);
        offers = session.command(&hello, 2).await?;
    }
    if !mail.user.is_empty() {
        let offered = offers.offers("AUTH").unwrap_or_default();
        let logged_in = match login {
            Login::Password(password) => session.log_in(&offered, &mail.user, password).await,
            Login::Token(token) => session.log_in_with_token(&offered, &mail.user, token).await,
        };
        logged_in.or_else(|failure| failed(format!("authentication failed: {}", failure.text)))?;
    }
    Ok(session)
}

/// Sends an email to every accepted recipient. Returns the server's reply and the rejected
/// recipients.
async fn exchange(
    session: &mut Session,
    (from, to, text): (&Mailbox, &[Mailbox], &str),
) -> Result<String, Failure> {
    session.command(&format!("MAIL FROM:<{}>", from.address), 2).await.or_else(retryable)?;
    let mut refused = Vec::new();
    for one in to {
        match session.command(&format!("RCPT TO:<{}>", one.address), 2).await {
            Ok(_) => {}
            // One rejected recipient must not block the others.
            Err(Failure { text, code: 500.. }) => {
                refused.push(format!("{} {RECIPIENT_REJECTED}: {text}", one.address));
            }
            Err(failure) => return Err(failure),
        }
    }
    if refused.len() == to.len() {
        return failed(refused.join("; "));
    }
    session.command("DATA", 3).await.or_else(retryable)?;
    // The text ends with CRLF and has no line that starts with a dot.
    let reply = session.command(&format!("{text}."), 2).await?;
    refused.insert(0, reply.text());
    Ok(refused.join("; "))
}

pub(crate) async fn send(
    rules: &Rules,
    mail: &Mail,
    login: Login<'_>,
    verify: bool,
    content: (&Mailbox, &[Mailbox], &str),
    deadline: Instant,
) -> DeliveryOutcome {
    let sent = timeout_at(deadline, async {
        let mut session =
            connect(rules, mail, login, verify, content.0.domain()).await.or_else(retryable)?;
        let sent = exchange(&mut session, content).await;
        Ok::<_, Failure>((session, sent))
    });
    let sent = match sent.await {
        Ok(Ok((mut session, sent))) => {
            // The reply to QUIT does not affect the result.
            let _ = timeout(CLOSE_TIMEOUT, session.command("QUIT", 2)).await;
            sent
        }
        Ok(Err(failure)) => Err(failure),
        Err(_) => failed(format!("no response within {} seconds", MAIL_TIMEOUT.as_secs())),
    };
    let (result, text) = match sent {
        Ok(reply) => (SendResult::Delivered, reply),
        Err(Failure { text, code: 500.. }) => (SendResult::Refused, text),
        Err(Failure { text, .. }) => (SendResult::Failed { pause_ms: 0 }, text),
    };
    let host = format!("{}:{}", mail.host, mail.port);
    DeliveryOutcome::new(result, format!("{host}: {}", line(&text, RESPONSE_CHARS_MAX)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mail::check;
    use tokio::net::TcpListener;

    /// Starts a server that accepts one email. It replies to commands by prefix, and with 250 by
    /// default.
    async fn serve(answers: &'static [(&'static str, &'static str)]) -> u16 {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        tokio::spawn(async move {
            let mut io = BufReader::new(listener.accept().await.unwrap().0);
            io.write_all(b"220 hello\r\n").await.unwrap();
            let (mut line, mut is_text) = (String::new(), false);
            while io.read_line(&mut line).await.unwrap_or(0) > 0 {
                let begin = if is_text { "." } else { line.as_str() };
                if !is_text || line == ".\r\n" {
                    let found = answers.iter().find(|(command, _)| begin.starts_with(command));
                    let usual = if begin.starts_with("DATA") { "354 go on" } else { "250 fine" };
                    let answer = found.map_or(usual, |(_, answer)| answer);
                    is_text = begin.starts_with("DATA") && answer.starts_with('3');
                    io.write_all(format!("{answer}\r\n").as_bytes()).await.unwrap();
                }
                line.clear();
            }
        });
        port
    }

    async fn sent(answers: &'static [(&'static str, &'static str)]) -> DeliveryOutcome {
        let mail = Mail {
            host: "127.0.0.1".into(),
            port: serve(answers).await,
            user: String::new(),
            uses_tls: false,
            from: "kedge@shop.example".into(),
            to: "ann@shop.example, zoe@shop.example".into(),
        };
        let (from, to) = check(&mail).unwrap();
        let rules = Rules { networks: [].into(), explicit: true, is_for_tenant: false };
        let content = (&from, &to[..], "Subject: x\r\n\r\nDATA\r\n");
        send(&rules, &mail, Login::Password(""), true, content, Instant::now() + MAIL_TIMEOUT).await
    }

    #[tokio::test]
    async fn fixable_failures_are_retried() {
        let answer = sent(&[]).await;
        assert_eq!(answer.result, SendResult::Delivered, "{}", answer.text);
        let later = SendResult::Failed { pause_ms: 0 };
        for (command, said, result) in [
            ("RCPT TO:<zoe", "451 later", later),
            ("RCPT TO:", "550 unknown", later),
            ("MAIL", "530 log in first", later),
            ("DATA", "250 what?", later),
            (".", "451 later", later),
            (".", "554 spam", SendResult::Refused),
        ] {
            let answers = Box::leak(Box::new([(command, said)]));
            let answer = sent(answers).await;
            assert_eq!(answer.result, result, "{command}: {}", answer.text);
            assert!(answer.text.contains(said), "{}", answer.text);
        }
    }

    #[tokio::test]
    async fn a_rejected_recipient_does_not_block_the_others() {
        let answer = sent(&[("RCPT TO:<ann", "550 unknown")]).await;
        assert_eq!(answer.result, SendResult::Delivered);
        assert!(answer.text.ends_with("ann@shop.example was rejected: 550 unknown"), "{answer:?}");
    }

    #[tokio::test]
    async fn a_rejected_token_reports_the_error_after_the_challenge() {
        // The first line is "user=u^Aauth=Bearer t^A^A".
        let port = serve(&[
            ("AUTH XOAUTH2 dXNlcj11AWF1dGg9QmVhcmVyIHQBAQ==", "334 e30="),
            ("\r\n", "535 5.7.8 not accepted"),
        ]);
        let stream = TcpStream::connect(("127.0.0.1", port.await)).await.unwrap();
        let mut session = Session::over(Box::new(stream));
        assert!(session.expect(2).await.is_ok());
        let failure = session.log_in_with_token(" XOAUTH2", "u", "t").await.unwrap_err();
        assert_eq!(failure.text, "535 5.7.8 not accepted");
    }
}
