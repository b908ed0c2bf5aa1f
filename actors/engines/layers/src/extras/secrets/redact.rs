//! Hides secrets in the texts of an image's configuration, history and Dockerfile.

use super::{Scan, SecretSearch};
use kedge_artifact::credentials::without_credentials;
use regex::{Captures, Regex};
use std::sync::LazyLock;

const MASK: &str = "***";

/// Matches the name of a variable or option that holds a secret.
const NAME: &str = concat!(
    r"(?:[\w.-]*(?:PASSWORD|PASSWD|PASSPHRASE|SECRET|TOKEN|CREDENTIAL|",
    r"(?:API|ACCESS|PRIVATE|LICENSE)[_-]?KEY)[\w.-]*|[\w.-]*_(?:PASS|PWD|AUTH|PAT))",
);

/// Matches a word of a shell, with or without quotes.
const VALUE: &str = r#"(?<value>"[^"\n]*"|'[^'\n]*'|[^\s"']+)"#;

/// Each expression has the group `value`. Most secrets have no form that a rule could recognize.
static ASSIGNMENTS: LazyLock<[Regex; 6]> = LazyLock::new(|| {
    let patterns = [
        format!("(?i-u:(?<name>{NAME})=){VALUE}"),
        // The old form of ENV has no equals sign.
        format!(r"(?m)(?-u:(?:^|\bENV )(?<name>{NAME}) +)(?<value>[^=\s].*)"),
        format!(r#"(?i-u:--(?:password|token|api-key) +|_authToken["']? +){VALUE}"#),
        r#"(?i-u:authorization: *(?:bearer|basic|token) +|private-token: *)(?<value>[^\s"']+)"#
            .into(),
        r#"(?-u:\bcurl\b)[^&;|]*? (?:-u|--user) +["']?[^\s:]+:(?<value>[^\s"']+)"#.into(),
        r#"(?-u:\becho\b) +["']?[A-Za-z0-9_.-]+:(?<value>[^\s"'|]+)(?<rest>["']? *\| *(?:sudo +)?chpasswd)"#
            .into(),
    ];
    patterns.map(|pattern| Regex::new(&pattern).expect("a test uses the expressions"))
});

/// Returns true if an assignment only refers to a secret, or is a setting about one.
fn is_harmless(name: &str, value: &str) -> bool {
    let name = name.to_ascii_uppercase();
    let value = value.trim_matches(['"', '\'']);

    ["FILE", "PATH", "DIR", "VERSION", "URL"].iter().any(|ending| name.ends_with(ending))
        || value.starts_with(['$', '-'])
        || value.starts_with("/run/secrets/")
        || ["", "0", "1", "true", "false", "yes", "no"].contains(&&*value.to_ascii_lowercase())
}

/// Replaces the secrets that the built-in rules find, and the values of variables that are named like
/// secrets. Also removes the credentials from URLs.
#[must_use]
pub fn redact(text: &str) -> String {
    let mut text = without_found(&SecretSearch::builtin(), text);

    for assignment in &*ASSIGNMENTS {
        let mask = |found: &Captures<'_>| {
            let name = found.name("name").map_or("", |name| name.as_str());
            let rest = found.name("rest").map_or("", |rest| rest.as_str());
            let kept = &found[0][..found[0].len() - found["value"].len() - rest.len()];
            if is_harmless(name, &found["value"]) {
                found[0].to_owned()
            } else {
                format!("{kept}{MASK}{rest}")
            }
        };
        text = assignment.replace_all(&text, mask).into_owned();
    }
    without_credentials(&text).into_owned()
}

fn without_found(search: &SecretSearch, text: &str) -> String {
    let mut scan = Scan::default();
    scan.feed(search, text.as_bytes());

    let mut kept = Vec::new();
    let mut done = 0;
    for hit in scan.end(search).0 {
        let [start, end] = [hit.span.start, hit.span.end].map(|at| at as usize);
        if start >= done {
            kept.extend_from_slice(&text.as_bytes()[done..start]);
            kept.extend_from_slice(MASK.as_bytes());
        }
        done = done.max(end);
    }

    kept.extend_from_slice(&text.as_bytes()[done..]);
    String::from_utf8_lossy(&kept).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_that_are_named_like_secrets_are_hidden() {
        for (text, expected) in [
            ("ENV DB_PASSWORD=hunter2 PORT=80", "ENV DB_PASSWORD=*** PORT=80"),
            ("ENV PGPASSWORD=\"two words\"", "ENV PGPASSWORD=***"),
            ("RUN echo 'root:abc' | chpasswd", "RUN echo 'root:***' | chpasswd"),
            ("ENV API_TOKEN two words", "ENV API_TOKEN ***"),
            ("RUN |1 npm_token=abc /bin/sh -c npm ci", "RUN |1 npm_token=*** /bin/sh -c npm ci"),
            (
                "RUN helm registry login --password abc h",
                "RUN helm registry login --password *** h",
            ),
            ("RUN curl -f -u me:abc https://h.example", "RUN curl -f -u me:*** https://h.example"),
            (
                "RUN curl -H 'Authorization: Bearer abc' h",
                "RUN curl -H 'Authorization: Bearer ***' h",
            ),
            (
                "RUN pip install -i https://me:abc@h.example x",
                "RUN pip install -i https://h.example x",
            ),
        ] {
            assert_eq!(redact(text), expected);
        }
    }

    #[test]
    fn a_token_is_hidden_under_any_name() {
        let token = ["dop", "v1", &"0123456789abcdef".chars().rev().collect::<String>().repeat(4)]
            .join("_");

        assert_eq!(redact(&format!("LABEL note={token} a=b")), "LABEL note=*** a=b");
    }

    #[test]
    fn references_and_settings_are_shown() {
        for text in [
            "ENV DB_PASSWORD_FILE=/etc/db TOKENIZERS_PARALLELISM=false GPG_KEY=A035C8C1",
            "RUN TOKEN=$(cat /run/secrets/token) make",
            "RUN --mount=type=secret,id=npm npm ci",
            "passwd -l root",
            "ARG NPM_TOKEN",
        ] {
            assert_eq!(redact(text), text);
        }
    }
}
