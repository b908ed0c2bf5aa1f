//! Truncates and escapes text, and matches `*` patterns.

/// Returns the first `chars_max` characters of `text`.
#[must_use]
pub fn truncate_chars(text: &str, chars_max: usize) -> String {
    text.chars().take(chars_max).collect()
}

/// Returns at most `bytes_max` bytes from the start of `text`, without splitting a character.
#[must_use]
pub fn truncate_bytes(text: &str, bytes_max: usize) -> String {
    text[..text.floor_char_boundary(bytes_max)].to_owned()
}

/// Escapes text for an HTML or XML element, or for an attribute in double quotes.
#[must_use]
pub fn escape_markup(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        match character {
            '&' => escaped.push_str("&amp;"),
            '<' => escaped.push_str("&lt;"),
            '>' => escaped.push_str("&gt;"),
            '"' => escaped.push_str("&quot;"),
            _ => escaped.push(character),
        }
    }
    escaped
}

/// Returns true if all of `text` matches `pattern`, in which `*` stands for any characters.
///
/// The state machine uses this function, so its results must not change.
#[must_use]
pub fn wildcard(pattern: &str, text: &str) -> bool {
    let mut parts = pattern.split('*');
    let first = parts.next().unwrap_or_default();
    let Some(mut rest) = text.strip_prefix(first) else { return false };
    let Some(last) = parts.next_back() else { return rest.is_empty() };
    // Taking the first occurrence of each middle part leaves the most text for the remaining parts.
    for part in parts {
        let Some(at) = rest.find(part) else { return false };
        rest = &rest[at + part.len()..];
    }
    rest.ends_with(last)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn truncation_keeps_characters_whole() {
        assert_eq!(truncate_chars("äöü", 2), "äö");
        assert_eq!(truncate_bytes("äöü", 3), "ä");
        assert_eq!(truncate_bytes("äöü", 9), "äöü");
    }

    #[test]
    fn markup_characters_become_entities() {
        assert_eq!(escape_markup("<a b=\"&lt;\">'ä"), "&lt;a b=&quot;&amp;lt;&quot;&gt;'ä");
    }

    #[test]
    fn wildcards() {
        for (pattern, text, expect) in [
            ("*", "", true),
            ("*", "anything", true),
            ("a", "a", true),
            ("a", "ab", false),
            ("a*", "ab", true),
            ("*b", "ab", true),
            ("a*b*c", "a1b2c", true),
            ("a*b*c", "a1c", false),
            ("CVE-2019-1234+*", "CVE-2019-1234+openssl", true),
            ("*+openssl", "CVE-2019-1234+openssl", true),
            ("a*a", "a", false),
            ("lib.so", "libxso", false),
            ("", "", true),
            ("", "a", false),
        ] {
            assert_eq!(wildcard(pattern, text), expect, "{pattern} {text}");
        }
    }
}
