//! Runs Docker credential helpers. `docker-credential-NAME` reads a server name from standard input
//! and prints JSON.

use crate::exit::Failure;
use crate::limits::{CONFIG_BYTES_MAX, HELPER_TIMEOUT};
use crate::ui::warn_once;
use kedge_registry::{Credential, Password};
use serde::Deserialize;
use std::io::{ErrorKind, Read, Write};
use std::process::{Child, Command, Stdio};
use std::time::Instant;

/// The username that marks the secret as an identity token.
const TOKEN_USER: &str = "<token>";

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct HelperOutput {
    #[serde(default, alias = "username")]
    username: String,
    #[serde(default, alias = "secret")]
    secret: String,
}

/// Returns a helper's credentials for a server, or `None` if it has none or is not installed. A helper
/// that does not work causes a warning if it `is_expected` to have credentials.
pub(super) fn get_credential(
    name: &str,
    server: &str,
    is_expected: bool,
) -> Result<Option<Credential>, Failure> {
    let is_name = |b: u8| b.is_ascii_alphanumeric() || b == b'-' || b == b'_' || b == b'.';
    let program = format!("docker-credential-{name}");
    let failed = |what: &str| {
        let text = format!("failed to get credentials for {server} from {program}: {what}");
        let hint = "log in again, or set KEDGE_REGISTRY_AUTH_USERNAME and _PASSWORD";
        Failure::error(text).code("credential_helper_failed").hint(hint)
    };
    if name.is_empty() || !name.bytes().all(is_name) {
        return Err(failed("invalid helper name"));
    }
    let warn = |what: &str| {
        if is_expected {
            warn_once(&format!("{program} {what}, so the credentials for {server} are not used"));
        }
    };

    let started = Command::new(&program)
        .arg("get")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn();
    let mut child = match started {
        Ok(child) => child,
        Err(error) if error.kind() == ErrorKind::NotFound => {
            warn("is not installed");
            return Ok(None);
        }
        Err(error) => return Err(failed(&error.to_string())),
    };
    let (text, is_fine) =
        run_helper(&mut child, server).map_err(|error| failed(&error.to_string()))?;
    if !is_fine {
        let text = text.trim();
        if text.is_empty() {
            warn("failed");
        }

        // Docker's own helpers print this on standard output.
        let is_unknown = text.is_empty() || text.contains("credentials not found");
        return if is_unknown { Ok(None) } else { Err(failed("the helper exited with an error")) };
    }
    let answer = serde_json::from_str::<HelperOutput>(&text)
        .map_err(|_| failed("the output is not valid JSON"))?;
    Ok(login(answer.username, answer.secret))
}

/// Sends the server name to the helper and reads its output, with a timeout.
fn run_helper(child: &mut Child, server: &str) -> std::io::Result<(String, bool)> {
    if let Some(mut stdin) = child.stdin.take() {
        // A helper may exit without reading its input.
        let _ = writeln!(stdin, "{server}");
    }
    let output = child.stdout.take();
    let reader = std::thread::spawn(move || {
        let mut text = String::new();
        let read = output.map(|output| output.take(CONFIG_BYTES_MAX).read_to_string(&mut text));
        read.unwrap_or(Ok(0)).map(|_| text)
    });
    let until = Instant::now() + HELPER_TIMEOUT;
    while !reader.is_finished() {
        if Instant::now() > until {
            child.kill()?;
            child.wait()?;
            let what = format!("timed out after {} seconds", HELPER_TIMEOUT.as_secs());
            return Err(std::io::Error::new(ErrorKind::TimedOut, what));
        }
        std::thread::park_timeout(HELPER_TIMEOUT / 1_000);
    }
    let text = reader
        .join()
        .map_err(|_| std::io::Error::other("failed to read the helper's output"))??;
    Ok((text, child.wait()?.success()))
}

/// Converts a username and secret from a file or helper to a credential.
pub(super) fn login(username: String, secret: String) -> Option<Credential> {
    if username.is_empty() || secret.is_empty() {
        return None;
    }
    let password = Password::new(secret);
    if username == TOKEN_USER {
        return Some(Credential::Identity { token: password });
    }
    Some(Credential::Basic { username, password })
}
