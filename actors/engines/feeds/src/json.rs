//! JSON helpers: lenient parsing for inconsistent feeds, and streaming for large documents.

use crate::limits;
use crate::parse::ParseError;
use serde::Deserialize;
use serde::de::value::MapAccessDeserializer;
use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, Visitor};
use serde_json::value::RawValue;
use std::cell::Cell;
use std::fmt;
use std::io::{BufReader, Read};
use std::marker::PhantomData;

/// Deserializes `null` as the type's default.
pub(crate) fn null_default<'de, D, T>(deserializer: D) -> Result<T, D::Error>
where
    D: Deserializer<'de>,
    T: Default + Deserialize<'de>,
{
    Ok(Option::<T>::deserialize(deserializer)?.unwrap_or_default())
}

/// A value that may be written as a plain string or as an object. Unlike an untagged enum, it is
/// deserialized without buffering its content.
pub(crate) struct TextOr<T>(pub(crate) T);

impl<'de, T: From<String> + Deserialize<'de>> Deserialize<'de> for TextOr<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(TextOrVisitor(PhantomData)).map(Self)
    }
}

struct TextOrVisitor<T>(PhantomData<T>);

impl<'de, T: From<String> + Deserialize<'de>> Visitor<'de> for TextOrVisitor<T> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a string or an object")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<T, E> {
        Ok(text.to_owned().into())
    }

    fn visit_string<E: Error>(self, text: String) -> Result<T, E> {
        Ok(text.into())
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<T, A::Error> {
        T::deserialize(MapAccessDeserializer::new(map))
    }
}

/// Reads all of `input`. Fails if it is longer than `limit` bytes; `name` describes the limit in
/// the error.
pub(crate) fn read_all(
    input: &mut dyn Read,
    limit: u64,
    name: &'static str,
) -> Result<Vec<u8>, ParseError> {
    let mut bytes = Vec::new();
    input.take(limit + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > limit {
        return Err(ParseError::Limit { name, limit });
    }
    Ok(bytes)
}

/// Deserializes a large record. Validating its UTF-8 once is faster than validating each string.
pub(crate) fn record<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<T, serde_json::Error> {
    match std::str::from_utf8(bytes) {
        Ok(text) => serde_json::from_str(text),
        // The invalid bytes may be in a string that is skipped.
        Err(_) => serde_json::from_slice(bytes),
    }
}

/// Deserializes a raw value.
pub(crate) fn part<'a, T: Deserialize<'a>>(raw: &'a RawValue) -> Result<T, serde_json::Error> {
    serde_json::from_str(raw.get())
}

/// Streams the entries of a JSON object. Only one entry, of at most `LARGE_RECORD_BYTES`, is in
/// memory at a time. Duplicate keys are visited each time they occur.
pub(crate) fn each_entry(
    input: &mut dyn Read,
    limit: u64,
    visit: &mut dyn FnMut(&str, &RawValue),
) -> Result<(), ParseError> {
    each_entry_within(input, limit, limits::LARGE_RECORD_BYTES, visit)
}

fn each_entry_within(
    input: &mut dyn Read,
    limit: u64,
    entry_limit: u64,
    visit: &mut dyn FnMut(&str, &RawValue),
) -> Result<(), ParseError> {
    let left = Cell::new(entry_limit);
    let mut limited = input.take(limit);
    let metered = MeteredReader { input: &mut limited, left: &left };
    let mut deserializer = serde_json::Deserializer::from_reader(BufReader::new(metered));
    let mut next = |key: &str, value: &RawValue| {
        left.set(entry_limit);
        visit(key, value);
    };
    let result = Entries { visit: &mut next }
        .deserialize(&mut deserializer)
        .and_then(|()| deserializer.end());
    drop(deserializer);
    if result.is_err() && left.get() == 0 {
        return Err(ParseError::Limit { name: "record size in bytes", limit: entry_limit });
    }
    if result.is_err() && limited.limit() == 0 {
        return Err(ParseError::Limit { name: "document size in bytes", limit });
    }
    Ok(result?)
}

/// A reader that reports end of file when an entry exceeds its size limit.
struct MeteredReader<'a, R> {
    input: R,
    left: &'a Cell<u64>,
}

impl<R: Read> Read for MeteredReader<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> std::io::Result<usize> {
        if self.left.get() == 0 {
            return Ok(0);
        }
        let length = self.input.read(buffer)?;
        self.left.set(self.left.get().saturating_sub(length as u64));
        Ok(length)
    }
}

struct Entries<'a> {
    visit: &'a mut dyn FnMut(&str, &RawValue),
}

impl<'de> DeserializeSeed<'de> for Entries<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_map(self)
    }
}

impl<'de> Visitor<'de> for Entries<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        while let Some(key) = map.next_key::<String>()? {
            let value: Box<RawValue> = map.next_value()?;
            (self.visit)(&key, &value);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_entry_and_document_size() {
        let text = format!("{{\"a\":[1],\"b\":\"{}\"}}", "x".repeat(100_000));
        let read = |limit, entry_limit| {
            let mut keys = String::new();
            let visit = &mut |key: &str, _: &RawValue| keys.push_str(key);
            each_entry_within(&mut text.as_bytes(), limit, entry_limit, visit).map(|()| keys)
        };
        assert_eq!(read(1 << 20, 1 << 20).unwrap(), "ab");
        for (limit, entry_limit, name) in
            [(1 << 20, 50_000, "record size in bytes"), (50_000, 1 << 20, "document size in bytes")]
        {
            let error = read(limit, entry_limit).unwrap_err().to_string();
            assert!(error.contains(name), "{error}");
        }
    }
}
