//! Parses an `AdmissionReview` or `ImageReview` with bounded memory.
//!
//! A JSON tree can take 80 times the size of its text. Most of a pod's data is in arrays that
//! admission never reads (`env`, `ports`, `managedFields`). Inside arrays, the parser therefore
//! keeps only the paths to an `image` or `metadata` key, and the keys that select an operating
//! system. A kept element stays at its index, because
//! patches refer to elements by index.

use super::windows;
use serde::Deserialize;
use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value, json};
use std::cell::Cell;

/// Memory limit for the tree of one review, excluding its strings. An update of a pod with 500
/// containers uses about half.
pub const REVIEW_TREE_BYTES_MAX: usize = 4 << 20;

/// Estimated size of an object. A map allocates room for eleven entries at once.
const OBJECT_BYTES: usize = 640;
/// Estimated size of a map entry: the key and value in a half-filled map, plus their smallest
/// allocations.
const ENTRY_BYTES: usize = 160;
/// Estimated size of an array element, in a vector whose capacity has just doubled.
const ELEMENT_BYTES: usize = 2 * size_of::<Value>();

/// The result of [`parse_review`].
#[derive(Debug)]
pub enum ParsedReview {
    /// The parts that admission reads.
    Complete {
        /// The pruned document.
        review: Value,
        /// Upper estimate of the tree's memory use, excluding its strings.
        tree_bytes: usize,
    },
    /// The tree exceeds [`REVIEW_TREE_BYTES_MAX`]. Holds a response that denies the request. An
    /// HTTP error is not used, because Kubernetes would then admit the object under `failurePolicy:
    /// Ignore`.
    Denied(Value),
}

/// Parses the body of a review. Fails if the body is not valid JSON.
pub fn parse_review(bytes: &[u8]) -> Result<ParsedReview, serde_json::Error> {
    let used = Cell::new(0);
    let mut parser = serde_json::Deserializer::from_slice(bytes);
    let parsed =
        Pruner { used: &used, is_in_array: false, keeps_all: false }.deserialize(&mut parser);
    if used.get() > REVIEW_TREE_BYTES_MAX {
        return denial(bytes).map(ParsedReview::Denied);
    }
    let review = parsed?.value;
    parser.end()?;
    Ok(ParsedReview::Complete { review, tree_bytes: used.get() })
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Envelope {
    api_version: String,
    kind: String,
    request: RequestId,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct RequestId {
    uid: String,
}

fn denial(bytes: &[u8]) -> Result<Value, serde_json::Error> {
    let Envelope { api_version, kind, request } = serde_json::from_slice(bytes)?;
    let reason = format!(
        "the object is too large to evaluate (memory limit: {REVIEW_TREE_BYTES_MAX} bytes); use \
         fewer containers, labels or annotations"
    );
    if kind == "ImageReview" {
        let status = json!({"allowed": false, "reason": reason});
        return Ok(json!({"apiVersion": api_version, "kind": kind, "status": status}));
    }
    let status = json!({"code": 403, "reason": "Forbidden", "message": reason});
    let response = json!({"uid": request.uid, "allowed": false, "status": status});
    Ok(json!({"apiVersion": api_version, "kind": kind, "response": response}))
}

struct Subtree {
    value: Value,
    /// Whether the subtree has an `image` or `metadata` key at any depth.
    is_relevant: bool,
}

impl Subtree {
    fn scalar<E>(value: impl Into<Value>) -> Result<Self, E> {
        Ok(Self { value: value.into(), is_relevant: false })
    }
}

#[derive(Clone, Copy)]
struct Pruner<'a> {
    used: &'a Cell<usize>,
    is_in_array: bool,
    keeps_all: bool,
}

impl Pruner<'_> {
    fn charge<E: Error>(self, bytes: usize) -> Result<(), E> {
        self.used.set(self.used.get().saturating_add(bytes));
        if self.used.get() > REVIEW_TREE_BYTES_MAX {
            return Err(E::custom("review exceeds the memory limit"));
        }
        Ok(())
    }
}

impl<'de> DeserializeSeed<'de> for Pruner<'_> {
    type Value = Subtree;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Subtree, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Pruner<'_> {
    type Value = Subtree;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_unit<E: Error>(self) -> Result<Subtree, E> {
        Subtree::scalar(Value::Null)
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<Subtree, E> {
        Subtree::scalar(value)
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<Subtree, E> {
        Subtree::scalar(value)
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<Subtree, E> {
        Subtree::scalar(value)
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<Subtree, E> {
        Subtree::scalar(value)
    }

    fn visit_str<E: Error>(self, value: &str) -> Result<Subtree, E> {
        Subtree::scalar(value)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<Subtree, A::Error> {
        let (mut kept, mut index, mut before) = (Vec::new(), 0, self.used.get());
        while let Some(element) = elements.next_element_seed(Self { is_in_array: true, ..self })? {
            if element.is_relevant || self.keeps_all {
                self.charge::<A::Error>((index + 1 - kept.len()) * ELEMENT_BYTES)?;
                kept.resize(index, Value::Null);
                kept.push(element.value);
                before = self.used.get();
            } else {
                self.used.set(before);
            }
            index += 1;
        }
        Ok(Subtree { is_relevant: !kept.is_empty(), value: Value::Array(kept) })
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Subtree, A::Error> {
        self.charge::<A::Error>(OBJECT_BYTES)?;
        let (mut kept, mut is_relevant) = (Map::new(), false);
        while let Some(key) = entries.next_key::<String>()? {
            let keeps_all = self.keeps_all || windows::KEYS.contains(&key.as_str());
            let is_wanted = keeps_all || key == "image" || key == "metadata";
            let is_in_array = self.is_in_array && !is_wanted;
            let before = self.used.get();
            let entry = entries.next_value_seed(Self { is_in_array, keeps_all, ..self })?;
            is_relevant |= is_wanted || entry.is_relevant;
            if is_in_array
                && !entry.is_relevant
                && (entry.value.is_object() || entry.value.is_array())
            {
                self.used.set(before);
            } else {
                self.charge::<A::Error>(ENTRY_BYTES)?;
                kept.insert(key, entry.value);
            }
        }
        Ok(Subtree { value: Value::Object(kept), is_relevant })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(object: &Value) -> ParsedReview {
        let request = json!({"uid": "7", "object": object, "oldObject": object});
        let review = json!({"apiVersion": "v", "kind": "AdmissionReview", "request": request});
        parse_review(review.to_string().as_bytes()).unwrap()
    }

    #[test]
    fn images_keep_their_position_and_templates_their_labels() {
        let volume = json!({"name": "b", "image": {"reference": "data:1"}});
        let metadata = json!({"labels": {"app": "web"}});
        let template = |container: Value, first_volume: Value| {
            let spec = json!({"serviceAccountName": "ci", "containers": [container],
                "volumes": [first_volume, volume]});
            json!({"parts": [{"metadata": metadata, "spec": spec}]})
        };
        let container =
            json!({"image": "a:1", "env": [{"name": "A"}], "resources": {"limits": {}}});
        let sent = template(container, json!({"name": "a", "emptyDir": {}}));
        let ParsedReview::Complete { review, .. } = parse(&sent) else { panic!("denied") };
        assert_eq!(review["request"]["object"], template(json!({"image": "a:1"}), Value::Null));
    }

    #[test]
    fn a_large_pod_fits_and_padding_costs_nothing() {
        let container = json!({"name": "c", "image": "a:1", "imagePullPolicy": "Always",
            "terminationMessagePath": "/dev/termination-log", "terminationMessagePolicy": "File",
            "env": vec![json!({"name": "A", "value": "b"}); 50]});
        let pod = json!({"spec": {"containers": vec![container; 500]}});
        let ParsedReview::Complete { tree_bytes, .. } = parse(&pod) else { panic!("denied") };
        assert!(tree_bytes < REVIEW_TREE_BYTES_MAX / 2, "{tree_bytes}");
        let padded = json!({"padding": vec![json!({"": 0}); 100_000]});
        let ParsedReview::Complete { tree_bytes, .. } = parse(&padded) else { panic!("denied") };
        assert!(tree_bytes < 10_000, "{tree_bytes}");
    }

    #[test]
    fn a_tree_over_the_limit_is_denied_and_invalid_json_is_an_error() {
        let mut sparse = vec![json!(0); 100_000];
        sparse.push(json!({"image": "a"}));
        let wide: Map<String, Value> = (0..20_000).map(|n| (n.to_string(), json!({}))).collect();
        for object in [json!(vec![json!({"image": 0}); 10_000]), json!(sparse), json!(wide)] {
            let ParsedReview::Denied(denial) = parse(&object) else { panic!("parsed") };
            assert_eq!(denial["response"]["uid"], "7");
            assert_eq!(denial["response"]["allowed"], false);
        }
        for text in ["", "{} x", &"[".repeat(10_000)] {
            assert!(parse_review(text.as_bytes()).is_err());
        }
    }
}
