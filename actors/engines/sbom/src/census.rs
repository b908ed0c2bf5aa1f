//! Checks the size limits of a JSON document before parsing. Also counts the document's fields, so
//! that fields that are not imported can be reported.

use crate::SbomError;
use crate::limits::{
    SBOM_LEFT_NAMES_MAX, SBOM_OBJECT_BYTES, SBOM_OBJECTS_MAX, SBOM_PACKAGES_MAX, SBOM_VALUES_MAX,
};
use serde::de::{DeserializeSeed, IgnoredAny, MapAccess, SeqAccess, Visitor};
use std::collections::BTreeMap;
use std::fmt;
use std::marker::PhantomData;

/// Checks the number of objects and values without parsing them: `{}` takes three bytes in a list,
/// but hundreds of bytes in memory.
pub(super) fn check_json(bytes: &[u8]) -> Result<(), SbomError> {
    // Each object and value takes at least one byte.
    if bytes.len() <= SBOM_OBJECTS_MAX.min(SBOM_VALUES_MAX) {
        return Ok(());
    }
    let (mut objects, mut values) = (0_usize, 0_usize);
    let (mut text, mut escaped) = (false, false);
    for byte in bytes {
        if text {
            match byte {
                _ if escaped => escaped = false,
                b'\\' => escaped = true,
                b'"' => text = false,
                _ => {}
            }
            continue;
        }
        match byte {
            b'"' => text = true,
            b'{' => objects += 1,
            b',' | b'[' => values += 1,
            _ => {}
        }
    }
    let objects_max = SBOM_OBJECTS_MAX.max(bytes.len() / SBOM_OBJECT_BYTES);
    if objects > objects_max {
        return Err(SbomError::Limit { limit: "JSON objects", max: objects_max });
    }
    let values_max = SBOM_VALUES_MAX.max(bytes.len() / SBOM_OBJECT_BYTES * 5);
    if values > values_max {
        return Err(SbomError::Limit { limit: "JSON values", max: values_max });
    }
    Ok(())
}

/// The number of occurrences of each field, by path (`components.hashes`).
pub(super) type Census = BTreeMap<String, usize>;

/// Selects the fields to descend into. Maps an object's path and a field name to the path of the
/// field's content, or to `None` if the field is only counted.
pub(super) type Descend = fn(&str, &str) -> Option<&'static str>;

/// Counts the fields of a document. Syntax errors are ignored; the format's reader reports them.
pub(super) fn census(bytes: &[u8], descend: Descend) -> Census {
    let mut counts = Census::new();
    let mut reader = serde_json::Deserializer::from_slice(bytes);
    let node = Node { path: "", counts: &mut counts, descend };
    match node.deserialize(&mut reader) {
        Ok(()) | Err(_) => counts,
    }
}

/// Increments a field's count. New names beyond the limit are counted together as `more`.
pub(super) fn count(counts: &mut Census, path: &str, name: &str) {
    let full = if path.is_empty() { name.to_owned() } else { format!("{path}.{name}") };
    let full: String = full.chars().take(80).collect();
    let room = counts.len() < SBOM_LEFT_NAMES_MAX || counts.contains_key(&full);
    *counts.entry(if room { full } else { "more".to_owned() }).or_default() += 1;
}

struct Node<'a> {
    path: &'static str,
    counts: &'a mut Census,
    descend: Descend,
}

impl<'de> DeserializeSeed<'de> for Node<'_> {
    type Value = ();

    fn deserialize<D: serde::Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Node<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("anything")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        while let Some(key) = map.next_key::<String>()? {
            count(self.counts, self.path, &key);
            match (self.descend)(self.path, &key) {
                Some(path) => {
                    let (counts, descend) = (&mut *self.counts, self.descend);
                    map.next_value_seed(Node { path, counts, descend })?;
                }
                None => {
                    map.next_value::<IgnoredAny>()?;
                }
            }
        }
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<(), A::Error> {
        loop {
            let (path, counts, descend) = (self.path, &mut *self.counts, self.descend);
            if seq.next_element_seed(Node { path, counts, descend })?.is_none() {
                return Ok(());
            }
        }
    }

    fn visit_bool<E>(self, _: bool) -> Result<(), E> {
        Ok(())
    }

    fn visit_i64<E>(self, _: i64) -> Result<(), E> {
        Ok(())
    }

    fn visit_u64<E>(self, _: u64) -> Result<(), E> {
        Ok(())
    }

    fn visit_f64<E>(self, _: f64) -> Result<(), E> {
        Ok(())
    }

    fn visit_str<E>(self, _: &str) -> Result<(), E> {
        Ok(())
    }

    fn visit_unit<E>(self) -> Result<(), E> {
        Ok(())
    }
}

/// Deserializes an optional list of packages. Keeps one element more than the limit so that the
/// caller can report the overflow, and skips the rest without building them.
pub(super) fn bounded<'de, D, T>(deserializer: D) -> Result<Option<Vec<T>>, D::Error>
where
    D: serde::Deserializer<'de>,
    T: serde::Deserialize<'de>,
{
    deserializer.deserialize_any(Bounded(PhantomData))
}

struct Bounded<T>(PhantomData<T>);

impl<'de, T: serde::Deserialize<'de>> Visitor<'de> for Bounded<T> {
    type Value = Option<Vec<T>>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list or null")
    }

    fn visit_unit<E>(self) -> Result<Self::Value, E> {
        Ok(None)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Self::Value, A::Error> {
        let mut out = Vec::new();
        while out.len() <= SBOM_PACKAGES_MAX {
            match seq.next_element()? {
                Some(one) => out.push(one),
                None => return Ok(Some(out)),
            }
        }
        while seq.next_element::<IgnoredAny>()?.is_some() {}
        Ok(Some(out))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_are_counted_by_path() {
        let descend: Descend = |path, key| (path.is_empty() && key == "list").then_some("list");
        let found = census(br#"{"a":{"b":1},"list":[{"x":1,"y":null},{"x":"s"},7]}"#, descend);
        let expect = [("a", 1), ("list", 1), ("list.x", 2), ("list.y", 1)];
        assert_eq!(found, expect.map(|(name, count)| (name.to_owned(), count)).into());
        assert!(census(b"{", descend).is_empty());
    }

    #[test]
    fn objects_are_bounded_before_they_are_read() {
        let text = format!("[{}]", "{},".repeat(SBOM_OBJECTS_MAX + 1));
        let error = check_json(text.as_bytes()).unwrap_err();
        assert!(matches!(error, SbomError::Limit { limit: "JSON objects", .. }));
        assert_eq!(check_json(format!(r#"["{}"]"#, "{\\\",".repeat(5_000_000)).as_bytes()), Ok(()));
        let text = "[".to_owned() + &",".repeat(SBOM_VALUES_MAX + 1);
        assert!(check_json(text.as_bytes()).is_err());
    }
}
