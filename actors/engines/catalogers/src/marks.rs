//! Recognizes package metadata by its content, for files whose names do not identify it.

use super::{rpm, sqlite};
use crate::limits::MANIFEST_BYTES_MAX;

/// Files up to this size are treated as one-line files, such as `/etc/debian_version`.
const LINE_BYTES_MAX: usize = 128;

/// Maximum length of the first key in a list of fields: `Metadata-Version:`, `PRETTY_NAME=`.
const KEY_BYTES_MAX: usize = 40;

/// Bytes searched for the first checksum of Python's `RECORD`, which follows a path.
const RECORD_START_BYTES: usize = 512;

/// Prefix of a gemspec.
const RUBY: &[u8] = b"# -*- encoding";

/// Prefix of a source map. Source maps are JSON too, and larger than all manifests combined.
const SOURCE_MAP: &[u8] = b"{\"version\":3";

/// Returns true if a cataloger of installed packages might read this content: a database, a JSON
/// object, or text that begins with a field. False positives are acceptable.
pub fn may_be_metadata(bytes: &[u8]) -> bool {
    if rpm::is_database(bytes) || bytes.starts_with(sqlite::MAGIC) {
        return true;
    }
    if bytes.len() as u64 > MANIFEST_BYTES_MAX {
        return false;
    }
    let text = bytes.strip_prefix(b"\xef\xbb\xbf").unwrap_or(bytes).trim_ascii_start();
    if text.starts_with(b"{") {
        return !text.starts_with(SOURCE_MAP);
    }
    let is_line = text.len() <= LINE_BYTES_MAX && std::str::from_utf8(text).is_ok();
    is_line || text.starts_with(RUBY) || begins_with_field(text) || is_python_record(text)
}

fn is_python_record(text: &[u8]) -> bool {
    memchr::memmem::find(&text[..text.len().min(RECORD_START_BYTES)], b",sha256=").is_some()
}

fn begins_with_field(text: &[u8]) -> bool {
    let is_key = |byte: &&u8| byte.is_ascii_alphanumeric() || b"-_%".contains(byte);
    let key = text.iter().take(KEY_BYTES_MAX + 1).take_while(is_key).count();
    let is_whole = matches!(text.get(key), Some(b':' | b'=' | b'\n' | b'\r'));
    (1..=KEY_BYTES_MAX).contains(&key) && is_whole
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metadata_is_recognized() {
        let long = " ".repeat(LINE_BYTES_MAX);
        for text in [
            "{\n  \"name\": \"a\"",
            "\u{feff}{\"name\":\"a\"",
            "Metadata-Version: 2.1\nName: a",
            "Package: a\nVersion: 1",
            "C:Q1abc=\nP:musl",
            "NAME=\"Fedora Linux\"",
            "%NAME%\nbash",
            "# -*- encoding: utf-8 -*-\n# stub: rake",
            "SQLite format 3\0",
            "RpmP",
            "six.py,sha256=TOOf,34549",
        ] {
            assert!(may_be_metadata(format!("{text}{long}").as_bytes()), "{text}");
        }
        assert!(may_be_metadata(b"12.5\n"), "a line is short");
        for text in
            ["\"use strict\";", "{\"version\":3,\"sources\":[]", "/* a */", "\u{7f}ELF", "PK"]
        {
            assert!(!may_be_metadata(format!("{text}{long}x").as_bytes()), "{text}");
        }
    }
}
