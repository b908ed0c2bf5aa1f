//! Normalizes real-world documents so that `oci-spec` can parse them.
//!
//! The types of `oci-spec` (0.10) reject a document that lacks any required field, even a field
//! that kedge does not use. Real images lack `schemaVersion`, a descriptor's `mediaType`, `rootfs`
//! or part of a platform, and have `null` where Go encoded an empty slice. Normalization retains
//! only the fields of a [`Shape`], treats `null` as absent, and gives absent required fields an
//! empty value.
//!
//! No other part of the document is held in memory, and lists are truncated just above their limit,
//! so memory use is at most a fixed multiple of the input size. Duplicate fields are rejected,
//! because parsers might disagree on which of the values to use.

use super::ManifestError;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kedge_artifact::digest::Digest;
use serde::Deserialize;
use serde::de::{
    DeserializeSeed, Deserializer, Error, IgnoredAny, MapAccess, SeqAccess, Unexpected, Visitor,
};
use serde_json::{Map, Value};
use std::fmt;

/// The expected type of a JSON value, and the parts of it to retain.
pub(super) enum Shape {
    Text,
    /// An optional string. A value of any other type counts as absent.
    Embedded,
    Number,
    Flag,
    /// Always this string, regardless of the document.
    Fixed(&'static str),
    /// A list with a length limit. One extra element is retained so that callers can detect the
    /// excess.
    List(&'static Shape, usize),
    /// An object, of which only the listed fields are retained.
    Object(&'static [Field]),
    /// A map with string values.
    Texts,
    /// A set of keys. The values (Go's `struct{}`) become empty objects.
    Names,
}

/// A known field of an object.
pub(super) struct Field {
    name: &'static str,
    shape: Shape,
    needed: bool,
}

/// A field that becomes empty when it is absent.
pub(super) const fn needed(name: &'static str, shape: Shape) -> Field {
    Field { name, shape, needed: true }
}

/// A field that may be absent.
pub(super) const fn optional(name: &'static str, shape: Shape) -> Field {
    Field { name, shape, needed: false }
}

impl Shape {
    fn empty(&self) -> Value {
        match self {
            Self::Text | Self::Embedded => Value::from(""),
            Self::Number => Value::from(0),
            Self::Flag => Value::from(false),
            Self::Fixed(text) => Value::from(*text),
            Self::List(..) => Value::Array(Vec::new()),
            Self::Object(fields) => {
                let needed = fields.iter().filter(|field| field.needed);
                needed.map(|field| (field.name.to_owned(), field.shape.empty())).collect()
            }
            Self::Texts | Self::Names => Value::Object(Map::new()),
        }
    }

    const fn name(&self) -> &'static str {
        match self {
            Self::Text | Self::Embedded | Self::Fixed(_) => "a string",
            Self::Number => "an unsigned number",
            Self::Flag => "true or false",
            Self::List(..) => "a list",
            Self::Object(_) | Self::Texts | Self::Names => "an object",
        }
    }
}

/// Parses and normalizes a document. Fails on invalid JSON, or if a retained field has the wrong
/// type or is duplicated.
pub(super) fn read(bytes: &[u8], shape: &'static Shape) -> Result<Value, serde_json::Error> {
    let mut deserializer = serde_json::Deserializer::from_slice(bytes);
    let value = ShapeSeed(shape).deserialize(&mut deserializer)?;
    deserializer.end()?;
    Ok(value.unwrap_or_else(|| shape.empty()))
}

/// Validates a descriptor's digest and rewrites it in the form that `oci-spec` accepts. A digest
/// with another algorithm is left as is, so that an unsupported document type is reported first.
/// Embedded content is verified and dropped, because content is always fetched by digest.
pub(super) fn check_descriptor(
    descriptor: &mut Value,
    document: &'static str,
) -> Result<(), ManifestError> {
    let Some(fields) = descriptor.as_object_mut() else { return Ok(()) };
    let (data, size) = (fields.remove("data"), fields.get("size").and_then(Value::as_u64));
    let Some(Value::String(text)) = fields.get_mut("digest") else { return Ok(()) };
    match text.parse::<Digest>() {
        Ok(digest) => {
            *text = digest.to_string();
            let data = data.as_ref().and_then(Value::as_str).unwrap_or_default();
            check_embedded(data, &digest, size, document)
        }
        Err(_) if oci_spec::image::Digest::try_from(text.as_str()).is_ok() => Ok(()),
        Err(source) => Err(ManifestError::Digest { document, source }),
    }
}

/// Verifies that a descriptor's embedded `data` (OCI image-spec, `descriptor.md`) matches its
/// digest and size. Some tools use the embedded data and others fetch the blob, so a mismatch would
/// show them different images. An empty string means that nothing is embedded.
pub fn check_embedded(
    data: &str,
    digest: &Digest,
    size: Option<u64>,
    document: &'static str,
) -> Result<(), ManifestError> {
    let is_content = |bytes: Vec<u8>| {
        Digest::of(&bytes) == *digest && size.is_none_or(|size| size == bytes.len() as u64)
    };
    if data.is_empty() || STANDARD.decode(data).is_ok_and(is_content) {
        return Ok(());
    }
    Err(ManifestError::EmbeddedData { document, digest: *digest })
}

/// Deserializes one value; `null` becomes `None`.
struct ShapeSeed(&'static Shape);

impl<'de> DeserializeSeed<'de> for ShapeSeed {
    type Value = Option<Value>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        match self.0 {
            Shape::Fixed(_) => {
                deserializer.deserialize_ignored_any(IgnoredAny)?;
                Ok(Some(self.0.empty()))
            }
            Shape::Embedded => {
                let value = Value::deserialize(deserializer)?;
                Ok(Some(value).filter(Value::is_string))
            }
            Shape::Text
            | Shape::Number
            | Shape::Flag
            | Shape::List(..)
            | Shape::Object(_)
            | Shape::Texts
            | Shape::Names => deserializer.deserialize_any(self),
        }
    }
}

impl<'de> Visitor<'de> for ShapeSeed {
    type Value = Option<Value>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0.name())
    }

    fn visit_unit<E: Error>(self) -> Result<Self::Value, E> {
        Ok(None)
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Self::Value, E> {
        if matches!(self.0, Shape::Text) {
            return Ok(Some(Value::from(text)));
        }
        Err(E::invalid_type(Unexpected::Str(text), &self))
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<Self::Value, E> {
        if matches!(self.0, Shape::Number) {
            return Ok(Some(Value::from(number)));
        }
        Err(E::invalid_type(Unexpected::Unsigned(number), &self))
    }

    fn visit_bool<E: Error>(self, flag: bool) -> Result<Self::Value, E> {
        if matches!(self.0, Shape::Flag) {
            return Ok(Some(Value::from(flag)));
        }
        Err(E::invalid_type(Unexpected::Bool(flag), &self))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Self::Value, A::Error> {
        let Shape::List(element, count_max) = self.0 else {
            return Err(A::Error::invalid_type(Unexpected::Seq, &self));
        };
        let mut kept = Vec::new();
        while kept.len() <= *count_max {
            let Some(value) = list.next_element_seed(ShapeSeed(element))? else { break };
            kept.push(value.unwrap_or_default());
        }
        while list.next_element::<IgnoredAny>()?.is_some() {}
        Ok(Some(Value::Array(kept)))
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Self::Value, A::Error> {
        let kept = match self.0 {
            Shape::Object(fields) => object(fields, map)?,
            Shape::Texts => texts(map)?,
            Shape::Names => names(map)?,
            Shape::Text
            | Shape::Embedded
            | Shape::Number
            | Shape::Flag
            | Shape::Fixed(_)
            | Shape::List(..) => {
                return Err(A::Error::invalid_type(Unexpected::Map, &self));
            }
        };
        Ok(Some(Value::Object(kept)))
    }
}

fn object<'de, A: MapAccess<'de>>(
    fields: &'static [Field],
    mut map: A,
) -> Result<Map<String, Value>, A::Error> {
    let mut kept = Map::new();
    while let Some(name) = map.next_key::<String>()? {
        let Some(field) = fields.iter().find(|field| field.name == name) else {
            map.next_value::<IgnoredAny>()?;
            continue;
        };
        let value = map.next_value_seed(ShapeSeed(&field.shape))?.unwrap_or_default();
        if kept.insert(name, value).is_some() {
            return Err(A::Error::duplicate_field(field.name));
        }
    }
    kept.retain(|_, value| !value.is_null());
    for field in fields.iter().filter(|field| field.needed) {
        kept.entry(field.name).or_insert_with(|| field.shape.empty());
    }
    Ok(kept)
}

fn texts<'de, A: MapAccess<'de>>(mut map: A) -> Result<Map<String, Value>, A::Error> {
    let mut kept = Map::new();
    while let Some(name) = map.next_key::<String>()? {
        if let Some(text) = map.next_value_seed(ShapeSeed(&Shape::Text))? {
            kept.insert(name, text);
        }
    }
    Ok(kept)
}

fn names<'de, A: MapAccess<'de>>(mut map: A) -> Result<Map<String, Value>, A::Error> {
    let mut kept = Map::new();
    while let Some((name, _)) = map.next_entry::<String, IgnoredAny>()? {
        kept.insert(name, Value::Object(Map::new()));
    }
    Ok(kept)
}
