//! Replaces likely secrets in text with a placeholder.

const PLACEHOLDER: &str = "[redacted]";

/// Keys whose value is secret if a `:` or `=` follows.
const SECRET_KEYS: [&str; 13] = [
    "authorization",
    "password",
    "passwd",
    "passphrase",
    "secret",
    "token",
    "api_key",
    "api-key",
    "apikey",
    "cookie",
    "credential",
    "signature",
    "private_key",
];
/// Authentication schemes, which are followed by a space and a secret.
const SCHEMES: [&str; 2] = ["basic ", "bearer "];
const JOIN_TOKEN_PREFIX: &str = "kedge1.";

pub(super) fn redact(text: &str) -> String {
    text.lines().map(redact_line).collect::<Vec<_>>().join("\n")
}

/// The bytes that can start a secret's marker. This table speeds up scanning megabytes of logs.
const IS_MARKER_START: [bool; 256] = {
    let mut table = [false; 256];
    let mut at = 0;
    while at < SECRET_KEYS.len() {
        table[SECRET_KEYS[at].as_bytes()[0] as usize] = true;
        at += 1;
    }
    let mut at = 0;
    while at < SCHEMES.len() {
        table[SCHEMES[at].as_bytes()[0] as usize] = true;
        at += 1;
    }
    table[JOIN_TOKEN_PREFIX.as_bytes()[0] as usize] = true;
    table[b':' as usize] = true;
    table
};

fn redact_line(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let lower = text.to_ascii_lowercase();
    let (mut at, mut copied) = (0, 0);
    while let Some(byte) = lower.as_bytes().get(at) {
        match IS_MARKER_START[usize::from(*byte)].then(|| secret_range(text, &lower, at)).flatten()
        {
            Some((begin, end)) => {
                out.push_str(&text[copied..begin]);
                out.push_str(PLACEHOLDER);
                (at, copied) = (end, end);
            }
            None => at += 1,
        }
    }
    out.push_str(&text[copied..]);
    out
}

/// Returns the byte range of the secret whose marker starts at `at`.
fn secret_range(text: &str, lower: &str, at: usize) -> Option<(usize, usize)> {
    let rest = &lower[at..];
    if rest.starts_with(JOIN_TOKEN_PREFIX) {
        let begin = at + JOIN_TOKEN_PREFIX.len();
        return Some((begin, word_end(text, begin))).filter(|(begin, end)| begin < end);
    }
    if rest.starts_with("://") {
        let begin = at + 3;
        let end = text[begin..]
            .find(['/', '?', '#', ' ', '"', '\''])
            .map_or(text.len(), |end| begin + end);
        let user = text[begin..end].rfind('@')?;
        return Some((begin, begin + user));
    }
    let starts_word = at == 0 || !lower.as_bytes()[at - 1].is_ascii_alphanumeric();
    if let Some(scheme) = SCHEMES.iter().find(|scheme| starts_word && rest.starts_with(**scheme)) {
        let begin = at + scheme.len();
        // The minimum length distinguishes credentials from prose such as "basic login".
        let end = word_end(text, begin);
        return (end - begin >= 8).then_some((begin, end));
    }
    let name = SECRET_KEYS.iter().find(|name| rest.starts_with(**name))?;
    value_range(text, at + name.len())
}

/// Returns the byte range of the value after a key that ends at `at`: `="x"`, `: x` or `":"x"`.
fn value_range(text: &str, at: usize) -> Option<(usize, usize)> {
    let bytes = text.as_bytes();
    let is_at =
        |at: usize, expected: &[u8]| bytes.get(at).is_some_and(|byte| expected.contains(byte));
    let mut begin = at;
    while is_at(begin, b"\"'\\ ") {
        begin += 1;
    }
    if !is_at(begin, b":=") {
        return None;
    }
    begin += 1;
    while is_at(begin, b" \\") {
        begin += 1;
    }
    if is_at(begin, b"\"'") {
        let quote = char::from(bytes[begin]);
        begin += 1;
        let end = text[begin..].find(quote).map_or(text.len(), |end| begin + end);
        return (begin < end).then_some((begin, end));
    }
    let end = word_end(text, begin);
    let word = text[begin..end].to_ascii_lowercase();
    // In `authorization: Basic …`, the secret is the word after the scheme.
    let end = match SCHEMES.iter().any(|scheme| scheme.trim_end() == word) {
        true => word_end(text, (end + 1).min(text.len())),
        false => end,
    };
    // These values are never secret.
    let is_plain = matches!(word.as_str(), "" | "true" | "false" | "null" | "none");
    (!is_plain).then_some((begin, end))
}

fn word_end(text: &str, begin: usize) -> usize {
    let ends = |c: char| c.is_whitespace() || matches!(c, ',' | ';' | '"' | '\'' | '}' | ')' | '&');
    text.get(begin..).and_then(|rest| rest.find(ends)).map_or(text.len(), |end| begin + end)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_secrets_are_redacted() {
        let check = |text: &str, expect: &str| assert_eq!(redact(text), expect, "{text}");
        check(
            "GET /v2 authorization: Basic YWRtaW46eA== ok",
            "GET /v2 authorization: [redacted] ok",
        );
        check("{\"password\":\"p w\",\"n\":1}", "{\"password\":\"[redacted]\",\"n\":1}");
        check("x token=abc, y", "x token=[redacted], y");
        check("sent Bearer eyJhbGciOi.x to h", "sent Bearer [redacted] to h");
        check("proxy http://u:p@h:1/x?y", "proxy http://[redacted]@h:1/x?y");
        check("join kedge1.AAAA_-b now", "join kedge1.[redacted] now");
        check("?X-Amz-Signature=abcdef&x=1", "?X-Amz-Signature=[redacted]&x=1");
        check("a\npassword = \"q\"", "a\npassword = \"[redacted]\"");
        for plain in [
            "secret_file = \"/run/secret\"",
            "[work.analyzers.secrets]",
            "a basic login, and its password is wrong",
            "https://h/x@y",
            "is_token=false",
            "grün: Ähre",
            "",
            "token",
            "password=",
        ] {
            check(plain, plain);
        }
    }
}
