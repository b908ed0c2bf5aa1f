//! Parses PHP's serialization format, except objects.
//!
//! Source: php-src, ext/standard/var.c. Lengths are in bytes, and are checked against the input
//! before use.

use std::borrow::Cow;

/// Depth of nested arrays; registry files have up to eight.
const NESTING_MAX: usize = 64;

/// Maximum values per file. Package file lists have a few thousand files with five values each.
const VALUES_MAX: usize = 500_000;

#[derive(Debug, Clone, PartialEq)]
pub(super) enum Value<'a> {
    /// `s:3:"abc";`
    Text(&'a [u8]),
    /// `a:1:{key;value}`, in order. Integer keys are kept as strings.
    Array(Vec<(Cow<'a, [u8]>, Value<'a>)>),
    /// A number, a boolean or null.
    Other,
}

impl<'a> Value<'a> {
    /// Looks up a key in an array.
    pub(super) fn get(&self, key: &str) -> Option<&Self> {
        let Self::Array(pairs) = self else { return None };
        pairs.iter().find(|(known, _)| known.as_ref() == key.as_bytes()).map(|(_, value)| value)
    }

    /// Returns the string if it is valid UTF-8.
    pub(super) fn text(&self) -> Option<&'a str> {
        match self {
            Self::Text(bytes) => std::str::from_utf8(bytes).ok(),
            Self::Array(_) | Self::Other => None,
        }
    }
}

/// Parses a whole file. Errors include the byte offset.
pub(super) fn read(bytes: &[u8]) -> Result<Value<'_>, String> {
    let mut reader = Reader { bytes, at: 0, values: 0 };
    reader
        .value(0)
        .map_err(|what| format!("cannot parse serialized PHP data at byte {}: {what}", reader.at))
}

struct Reader<'a> {
    bytes: &'a [u8],
    at: usize,
    values: usize,
}

impl<'a> Reader<'a> {
    fn value(&mut self, depth: usize) -> Result<Value<'a>, &'static str> {
        self.values += 1;
        if self.values > VALUES_MAX {
            return Err("the file has more than 500000 values");
        }
        if depth > NESTING_MAX {
            return Err("arrays are nested more than 64 levels deep");
        }
        match self.byte()? {
            b'N' => self.expect(b";").map(|()| Value::Other),
            b'i' | b'b' | b'd' => {
                self.expect(b":")?;
                self.until(b';').map(|_| Value::Other)
            }
            b's' => self.text().map(Value::Text),
            b'a' => self.array(depth),
            _ => Err("unsupported value type, such as an object or reference"),
        }
    }

    fn byte(&mut self) -> Result<u8, &'static str> {
        let byte = *self.bytes.get(self.at).ok_or("unexpected end of file")?;
        self.at += 1;
        Ok(byte)
    }

    fn expect(&mut self, text: &[u8]) -> Result<(), &'static str> {
        let end = self.at + text.len();
        match self.bytes.get(self.at..end) == Some(text) {
            true => {
                self.at = end;
                Ok(())
            }
            false => Err("unexpected character"),
        }
    }

    /// Returns the bytes before `end` and skips `end`. Searches at most 64 bytes.
    fn until(&mut self, end: u8) -> Result<&'a [u8], &'static str> {
        let rest = &self.bytes[self.at..self.bytes.len().min(self.at + 64)];
        let length = memchr::memchr(end, rest).ok_or("a number does not end within 64 bytes")?;
        self.at += length + 1;
        Ok(&rest[..length])
    }

    fn length(&mut self) -> Result<usize, &'static str> {
        self.expect(b":")?;
        let digits = self.until(b':')?;
        let text = std::str::from_utf8(digits).ok();
        text.and_then(|text| text.parse::<usize>().ok())
            .ok_or("the length of a string or array is not a number")
    }

    /// Parses a string after its `s`.
    fn text(&mut self) -> Result<&'a [u8], &'static str> {
        let length = self.length()?;
        self.expect(b"\"")?;
        let end = self.at.checked_add(length).ok_or("string length is too large")?;
        let text = self.bytes.get(self.at..end).ok_or("string extends past the end of the file")?;
        self.at = end;
        self.expect(b"\";")?;
        Ok(text)
    }

    /// Parses an array after its `a`.
    fn array(&mut self, depth: usize) -> Result<Value<'a>, &'static str> {
        let count = self.length()?;
        self.expect(b"{")?;
        let mut pairs = Vec::new();
        for _ in 0..count {
            let key = match self.byte()? {
                b's' => self.text()?,
                b'i' => {
                    self.expect(b":")?;
                    self.until(b';')?
                }
                _ => return Err("array key is not a string or an integer"),
            };
            let value = self.value(depth + 1)?;
            pairs.push((Cow::Borrowed(key), value));
        }
        self.expect(b"}")?;
        Ok(Value::Array(pairs))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values() {
        let value = read(b"a:3:{s:1:\"a\";s:2:\"\";\";i:5;a:1:{i:0;N;}s:1:\"d\";d:0.5;}").unwrap();
        assert_eq!(value.get("a").and_then(Value::text), Some("\";"));
        assert_eq!(value.get("5").and_then(|inner| inner.get("0")), Some(&Value::Other));
        assert_eq!((value.get("x"), value.text()), (None, None));
    }

    #[test]
    fn invalid_lengths_and_depths() {
        for text in [
            "",
            "s",
            "s:",
            "s:9:\"a\";",
            "s:18446744073709551615:\"a\";",
            "s:-1:\"\";",
            "s:1:\"ab\";",
            "a:99999999999:{",
            "a:1:{N;N;}",
            "a:1:{i:0;N;",
            "a:0:{",
            "O:1:\"A\":0:{}",
            "r:1;",
            "i:5",
            "b:",
            "x",
        ] {
            assert!(read(text.as_bytes()).is_err(), "{text}");
        }
        let deep = "a:1:{i:0;".repeat(100_000);
        assert!(read(deep.as_bytes()).unwrap_err().contains("64 levels"));
        let wide = format!("a:{}:{{{}", VALUES_MAX + 1, "i:0;N;".repeat(VALUES_MAX + 1));
        assert!(read(wide.as_bytes()).unwrap_err().contains("500000 values"));
    }
}
