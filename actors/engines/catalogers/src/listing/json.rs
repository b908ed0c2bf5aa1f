//! JSON parsing for lock files. Objects become bounded lists of pairs that borrow from the input,
//! so only used values are copied. Also handles the comments and trailing commas that some tools
//! write.

use super::limits::ROWS_MAX;
use serde::de::{Deserialize, Deserializer, Error, MapAccess, Visitor};
use serde_json::value::RawValue;
use std::borrow::Cow;
use std::fmt;
use std::marker::PhantomData;

pub(crate) use kedge_artifact::encoding::to_text as text;

/// A string that is borrowed where it has no escapes.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct Text<'a>(pub(crate) Cow<'a, str>);

struct TextVisitor;

impl<'de> Visitor<'de> for TextVisitor {
    type Value = Text<'de>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a string")
    }

    fn visit_borrowed_str<E: Error>(self, text: &'de str) -> Result<Text<'de>, E> {
        Ok(Text(Cow::Borrowed(text)))
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Text<'de>, E> {
        Ok(Text(Cow::Owned(text.to_owned())))
    }
}

impl<'de: 'a, 'a> Deserialize<'de> for Text<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_str(TextVisitor)
    }
}

/// The members of an object in order, at most [`ROWS_MAX`]; `null` has none.
#[derive(Debug)]
pub(crate) struct Pairs<'a, V>(pub(crate) Vec<(Cow<'a, str>, V)>);

impl<V> Default for Pairs<'_, V> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

struct PairsVisitor<V>(PhantomData<V>);

impl<'de, V: Deserialize<'de>> Visitor<'de> for PairsVisitor<V> {
    type Value = Pairs<'de, V>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_unit<E: Error>(self) -> Result<Self::Value, E> {
        Ok(Pairs(Vec::new()))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let mut pairs = Vec::new();
        while let Some((Text(key), value)) = map.next_entry::<Text<'de>, V>()? {
            if pairs.len() == ROWS_MAX {
                return Err(A::Error::custom("JSON object has more than 1000000 members"));
            }
            pairs.push((key, value));
        }
        Ok(Pairs(pairs))
    }
}

impl<'de: 'a, 'a, V: Deserialize<'de>> Deserialize<'de> for Pairs<'a, V> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(PairsVisitor(PhantomData))
    }
}

/// An object whose members are read one at a time.
pub(crate) type Rows<'a> = Pairs<'a, &'a RawValue>;

/// Parses one value. The error is the message from [`serde_json`].
pub(crate) fn read<'a, T: Deserialize<'a>>(text: &'a str) -> Result<T, String> {
    serde_json::from_str(text).map_err(|error| error.to_string())
}

/// Parses one member. Returns `None` if it has another type.
pub(crate) fn member<'a, T: Deserialize<'a>>(raw: &'a RawValue) -> Option<T> {
    serde_json::from_str(raw.get()).ok()
}

/// Returns the keys of an object; empty for other types.
pub(crate) fn names<'a>(raw: Option<&'a RawValue>) -> Vec<Cow<'a, str>> {
    let pairs = raw.and_then(member::<Rows<'a>>).unwrap_or_default();
    pairs.0.into_iter().map(|(name, _)| name).collect()
}

/// Returns the members of an object that have string values.
pub(crate) fn strings<'a>(raw: Option<&'a RawValue>) -> Vec<(Cow<'a, str>, Cow<'a, str>)> {
    let pairs = raw.and_then(member::<Rows<'a>>).unwrap_or_default();
    let text = |value: &'a RawValue| member::<Text<'a>>(value).map(|text| text.0);
    pairs.0.into_iter().filter_map(|(name, value)| Some((name, text(value)?))).collect()
}

/// Returns a string value, or `None` for other types.
pub(crate) fn string(raw: Option<&RawValue>) -> Option<Cow<'_, str>> {
    member::<Text<'_>>(raw?).map(|text| text.0)
}

/// Returns a string, or a number as written; empty for other types.
pub(crate) fn written(raw: &RawValue) -> Cow<'_, str> {
    let is_number = raw.get().starts_with(|c: char| c == '-' || c.is_ascii_digit());
    string(Some(raw)).unwrap_or(Cow::Borrowed(if is_number { raw.get() } else { "" }))
}

/// Replaces comments and trailing commas with spaces, which gives plain JSON of the same length.
pub(crate) fn without_comments(text: &str) -> String {
    let mut out = text.as_bytes().to_vec();
    let mut comma: Option<usize> = None;
    let mut at = 0;
    while at < out.len() {
        match out[at] {
            b'"' => {
                comma = None;
                at = string_end(&out, at);
                continue;
            }
            b'/' if matches!(out.get(at + 1), Some(b'/' | b'*')) => {
                let end = comment_end(&out, at);
                out[at..end].fill(b' ');
                at = end;
                continue;
            }
            b',' => comma = Some(at),
            b']' | b'}' => {
                if let Some(comma) = comma.take() {
                    out[comma] = b' ';
                }
            }
            byte if byte.is_ascii_whitespace() => {}
            _ => comma = None,
        }
        at += 1;
    }
    // Only whole comments and commas were replaced, so the result is still valid UTF-8.
    String::from_utf8(out).unwrap_or_default()
}

/// Returns the offset after the closing quote of the string at `start`.
fn string_end(bytes: &[u8], start: usize) -> usize {
    let mut at = start + 1;
    while let Some(found) = memchr::memchr2(b'"', b'\\', bytes.get(at..).unwrap_or_default()) {
        at += found;
        if bytes[at] == b'"' {
            return at + 1;
        }
        at += 2;
    }
    bytes.len()
}

fn comment_end(bytes: &[u8], start: usize) -> usize {
    let rest = &bytes[start..];
    let end = match rest[1] {
        b'/' => memchr::memchr(b'\n', rest),
        _ => memchr::memmem::find(&rest[2..], b"*/").map(|found| found + 4),
    };
    start + end.unwrap_or(rest.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pairs_keep_order_and_repeats() {
        let pairs: Rows<'_> = read(r#"{"b":1,"a":[{}],"b\u0031":"x","b":2}"#).unwrap();
        let keys: Vec<&str> = pairs.0.iter().map(|(key, _)| key.as_ref()).collect();
        assert_eq!(keys, ["b", "a", "b1", "b"]);
        assert!(read::<Rows<'_>>("null").unwrap().0.is_empty());
        assert!(read::<Rows<'_>>("[1]").is_err() && read::<Rows<'_>>("{").is_err());
        let many: String = (0..=ROWS_MAX).map(|_| "\"\":0,").collect();
        let error = read::<Rows<'_>>(&format!("{{{many}\"\":0}}")).unwrap_err();
        assert!(error.contains("more than 1000000 members"), "{error}");
    }

    #[test]
    fn comments_and_commas_go_strings_stay() {
        let plain = |text: &str| {
            let out = without_comments(text);
            assert_eq!(out.len(), text.len());
            out.split_whitespace().collect::<String>()
        };
        assert_eq!(plain("{\"a\": [1, 2, ], // x\n}"), r#"{"a":[1,2]}"#);
        assert_eq!(plain(r#"{"a,]":"//\",]", /* , */ }"#), r#"{"a,]":"//\",]"}"#);
        assert_eq!(plain("[1,/*é*/]"), "[1]");
        for text in ["\"", "\"\\", "/*", "//", "/", ",", "[,", "\"\\\\\",]"] {
            assert_eq!(without_comments(text).len(), text.len());
        }
    }
}
