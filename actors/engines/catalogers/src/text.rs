//! Parses control files (RFC 822 style), as used by Debian, Python and others: `Key: value` lines,
//! continuation lines that start with whitespace, and stanzas separated by empty lines. Also
//! validates and sanitizes field values.

use crate::limits::STANZA_FIELDS_MAX;
use kedge_artifact::package::FIELD_BYTES_MAX;
use kedge_artifact::text::truncate_bytes;

/// One stanza: its fields in order, with lowercase keys. Only the first line of each value is kept,
/// because no field that is read spans several lines.
#[derive(Debug, Default)]
pub(crate) struct Stanza<'a> {
    /// One-based line number of the first line.
    pub(crate) line: usize,
    fields: Vec<(String, &'a str)>,
    /// Number of lines that are neither a field nor a continuation.
    pub(crate) stray_lines: usize,
}

impl<'a> Stanza<'a> {
    /// Returns the trimmed first line of the first field called `key`.
    pub(crate) fn get(&self, key: &str) -> Option<&'a str> {
        self.all(key).next()
    }

    /// Yields the first line of each field called `key`.
    pub(crate) fn all<'s>(&'s self, key: &'s str) -> impl Iterator<Item = &'a str> + 's {
        self.fields.iter().filter(move |(name, _)| name == key).map(|(_, value)| *value)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.fields.is_empty()
    }

    fn line(&mut self, line: &'a str) {
        if line.starts_with([' ', '\t']) {
            self.stray_lines += usize::from(self.fields.is_empty());
            return;
        }
        match line.split_once(':') {
            _ if self.fields.len() >= STANZA_FIELDS_MAX => self.stray_lines += 1,
            Some((key, value)) if !key.is_empty() && !key.contains(char::is_whitespace) => {
                self.fields.push((key.to_ascii_lowercase(), value.trim()));
            }
            _ => self.stray_lines += 1,
        }
    }
}

/// Calls `each` with every stanza of `text`, until it returns `false`.
pub(crate) fn stanzas<'a>(text: &'a str, mut each: impl FnMut(Stanza<'a>) -> bool) {
    let mut stanza = Stanza::default();
    for (index, line) in text.lines().enumerate() {
        if line.trim().is_empty() {
            let full = !stanza.is_empty() || stanza.stray_lines > 0;
            if full && !each(std::mem::take(&mut stanza)) {
                return;
            }
            continue;
        }
        if stanza.is_empty() && stanza.stray_lines == 0 {
            stanza.line = index + 1;
        }
        stanza.line(line);
    }
    if !stanza.is_empty() || stanza.stray_lines > 0 {
        each(stanza);
    }
}

/// Parses a message header: the fields before the first empty line. A line of spaces continues a field.
pub(crate) fn header(text: &str) -> Stanza<'_> {
    let mut stanza = Stanza { line: 1, ..Stanza::default() };
    for line in text.lines().take_while(|line| !line.is_empty()) {
        stanza.line(line);
    }
    stanza
}

/// Truncates a field to [`FIELD_BYTES_MAX`] at a character boundary.
pub(crate) fn cut(value: &str) -> String {
    truncate_bytes(value, FIELD_BYTES_MAX)
}

/// Returns true for a valid package name or version: not empty, not too long, and without
/// whitespace or unprintable characters. Such a value is safe in a purl, a table and a log line.
pub(crate) fn is_token(value: &str) -> bool {
    !value.is_empty()
        && value.len() <= FIELD_BYTES_MAX
        && !value.contains(|c: char| c.is_whitespace() || c.is_control() || is_bidi(c))
}

/// Sanitizes a version for use in a purl, a table and a log line: collapses whitespace and escapes
/// invisible characters. A package with an unusual version is still listed, and the matcher decides
/// whether the version is comparable.
pub(crate) fn version(value: &str) -> String {
    let mut out = String::with_capacity(value.len().min(FIELD_BYTES_MAX));
    for word in value.split_whitespace() {
        if !out.is_empty() {
            out.push(' ');
        }
        for c in word.chars() {
            match c.is_control() || is_bidi(c) {
                true => out.extend(c.escape_unicode()),
                false => out.push(c),
            }
        }
        if out.len() > FIELD_BYTES_MAX {
            return cut(&out);
        }
    }
    out
}

/// Returns true for bidirectional control characters, which can make one name look like another.
fn is_bidi(c: char) -> bool {
    matches!(c, '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Adds a license unless it is empty, a duplicate, or over the limit.
pub(crate) fn push_license(licenses: &mut Vec<String>, license: &str) {
    let license = license.trim();
    if license.is_empty() || licenses.len() >= kedge_artifact::package::LICENSES_MAX {
        return;
    }
    let license = cut(license);
    if !licenses.contains(&license) {
        licenses.push(license);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stanzas_fields_and_strays() {
        let text = "A: 1\nB: 2\n more\n\n\n lost\nnonsense\nC:3\n";
        let mut seen = Vec::new();
        stanzas(text, |stanza| {
            seen.push((stanza.line, stanza.get("b"), stanza.get("c"), stanza.stray_lines));
            true
        });
        assert_eq!(seen, [(1, Some("2"), None, 0), (6, None, Some("3"), 2)]);
    }

    #[test]
    fn versions_stay_what_they_are() {
        for same in ["1.0", "v1.2", "workspace:*", "latest", "", "^1 || 2"] {
            assert_eq!(version(same), same);
        }
        assert_eq!(version(" 1.0\n beta\t"), "1.0 beta");
        assert_eq!(version("1\u{202e}\0"), "1\\u{202e}\\u{0}");
        assert_eq!(version(&"9".repeat(2000)).len(), FIELD_BYTES_MAX);
    }

    #[test]
    fn tokens() {
        assert!(is_token("libc6") && is_token("1.0~rc1+b2"));
        for bad in ["", "a b", "a\u{202e}b", "a\nb", "a\0"] {
            assert!(!is_token(bad), "{bad:?}");
        }
        assert!(!is_token(&"x".repeat(2000)));
    }
}
