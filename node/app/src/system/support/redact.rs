//! Takes what looks like a secret out of text.

/// What stands for it.
const GONE: &str = "[redacted]";

/// Names whose value is secret when a `:` or `=` follows.
const NAMES: [&str; 13] = [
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
/// Words that a secret follows after a blank.
const SCHEMES: [&str; 2] = ["basic ", "bearer "];
/// How join tokens begin.
const JOIN_TOKEN: &str = "kedge1.";

/// The text without secrets.
pub(super) fn redact(text: &str) -> String {
    text.lines().map(line).collect::<Vec<_>>().join("\n")
}

/// Whether something that announces a secret begins with this byte. Megabytes of log are looked through.
const BEGINS: [bool; 256] = {
    let mut begins = [false; 256];
    let mut at = 0;
    while at < NAMES.len() {
        begins[NAMES[at].as_bytes()[0] as usize] = true;
        at += 1;
    }
    let mut at = 0;
    while at < SCHEMES.len() {
        begins[SCHEMES[at].as_bytes()[0] as usize] = true;
        at += 1;
    }
    begins[JOIN_TOKEN.as_bytes()[0] as usize] = true;
    begins[b':' as usize] = true;
    begins
};

fn line(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let lower = text.to_ascii_lowercase();
    let (mut at, mut copied) = (0, 0);
    while let Some(byte) = lower.as_bytes().get(at) {
        match BEGINS[usize::from(*byte)].then(|| secret_at(text, &lower, at)).flatten() {
            Some((begin, end)) => {
                out.push_str(&text[copied..begin]);
                out.push_str(GONE);
                (at, copied) = (end, end);
            }
            None => at += 1,
        }
    }
    out.push_str(&text[copied..]);
    out
}

/// From where to where a secret goes that something at `at` announces.
fn secret_at(text: &str, lower: &str, at: usize) -> Option<(usize, usize)> {
    let rest = &lower[at..];
    if rest.starts_with(JOIN_TOKEN) {
        let begin = at + JOIN_TOKEN.len();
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
        // "basic login" is English; what is sent is long and has no vowels to speak of.
        let end = word_end(text, begin);
        return (end - begin >= 8).then_some((begin, end));
    }
    let name = NAMES.iter().find(|name| rest.starts_with(**name))?;
    value(text, at + name.len())
}

/// The value behind a name that ends at `at`: `="x"`, `: x`, `":"x"`.
fn value(text: &str, at: usize) -> Option<(usize, usize)> {
    let bytes = text.as_bytes();
    let is_at = |at: usize, wanted: &[u8]| bytes.get(at).is_some_and(|byte| wanted.contains(byte));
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
    // `authorization: Basic …` has its secret behind the second word.
    let end = match SCHEMES.iter().any(|scheme| scheme.trim_end() == word) {
        true => word_end(text, (end + 1).min(text.len())),
        false => end,
    };
    // Nothing is hidden by hiding these.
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
    fn secrets_go_and_the_rest_stays() {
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
