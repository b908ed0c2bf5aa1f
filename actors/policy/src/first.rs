//! Documents of version 1, which say the same in other words.

use crate::gates::{Validator, find, modern};
use serde::Deserialize;
use serde_json::{Map, Value, json};

/// The version of these documents.
const VERSION: &str = "1_0";

/// Objects and their members that are called otherwise today.
const MEMBERS: &[(&str, &str)] = &[
    ("policies", "rule_sets"),
    ("whitelists", "allowlists"),
    ("whitelist_ids", "allowlist_ids"),
    ("policy_ids", "rule_set_ids"),
    ("whitelisted_images", "allowlisted_images"),
    ("blacklisted_images", "denylisted_images"),
    ("comment", "description"),
];

/// Lists whose elements need an id today, and may have had none.
const NEED_IDS: &[&str] =
    &["rules", "mappings", "items", "allowlisted_images", "denylisted_images"];

/// Members that tools of that time wrote beside the policy, and that decide nothing.
const DROPPED: &[&str] = &["created_at", "last_modified"];

/// The only member that tells how the others are called.
#[derive(Deserialize)]
struct Versioned {
    version: String,
}

/// Whether a document is of this version.
pub(crate) fn is_first(json: &[u8]) -> bool {
    serde_json::from_slice::<Versioned>(json).is_ok_and(|document| document.version == VERSION)
}

/// The document in version 2.
pub(crate) fn convert(document: Value) -> Value {
    convert_in(document, "")
}

/// `place` is the list or member that the value is in, by its name of today. The reader of JSON bounds the
/// depth.
fn convert_in(value: Value, place: &str) -> Value {
    match value {
        Value::Object(members) => Value::Object(object(members, place)),
        Value::Array(items) => {
            let items = items.into_iter().enumerate().map(|(index, item)| {
                let mut item = convert_in(item, place);
                if let (true, Value::Object(members)) = (NEED_IDS.contains(&place), &mut item) {
                    let id = format!("{place}-{}", index + 1);
                    members.entry("id").or_insert(Value::String(id));
                }
                item
            });
            Value::Array(items.collect())
        }
        Value::String(text) if place == "version" && text == VERSION => json!("2"),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => value,
    }
}

/// Some documents have a `description` beside the `comment` that becomes one: both texts are kept.
fn join_texts(members: &mut Map<String, Value>) {
    if !members.contains_key("comment") {
        return;
    }
    let Some(Value::String(description)) = members.remove("description") else { return };
    let comment = members.get("comment").and_then(Value::as_str).unwrap_or_default();
    let mut texts = vec![comment, description.as_str()];
    texts.retain(|text| !text.is_empty());
    texts.dedup();
    let joined = texts.join("\n");
    members.insert("comment".to_owned(), Value::String(joined));
}

fn object(mut members: Map<String, Value>, place: &str) -> Map<String, Value> {
    join_texts(&mut members);
    let mut converted = Map::new();
    for (name, value) in members {
        let found = MEMBERS.iter().find(|(old, _)| *old == name);
        let name = found.map_or(name, |(_, new)| (*new).to_owned());
        // A mapping had one policy or several.
        match (place, name.as_str()) {
            ("mappings", "policy_id") => {
                converted.insert("rule_set_ids".to_owned(), json!([value]));
            }
            (_, name) => {
                let value = convert_in(value, name);
                converted.insert(name.to_owned(), value);
            }
        }
    }
    if place == "rules" {
        converted.entry("params").or_insert_with(|| json!([]));
        rename_words(&mut converted);
    }
    if place == "mappings" {
        converted.entry("allowlist_ids").or_insert_with(|| json!([]));
    }
    // Names were optional.
    if let ("" | "rule_sets" | "allowlists", Some(id)) = (place, converted.get("id").cloned()) {
        converted.entry("name").or_insert(id);
    }
    if place.is_empty() {
        converted.retain(|name, _| !DROPPED.contains(&name.as_str()));
        for name in ["rule_sets", "mappings"] {
            converted.entry(name).or_insert_with(|| json!([]));
        }
    }
    converted
}

/// Renames the words of the language in a rule: its trigger, and values that are one of a fixed list. Any
/// other value is the user's, such as a package that is called `blacklist`.
fn rename_words(rule: &mut Map<String, Value>) {
    let gate = rule.get("gate").and_then(Value::as_str).and_then(find);
    let Some(Value::String(name)) = rule.get_mut("trigger") else { return };
    *name = modern(name).into_owned();
    let Some(trigger) = gate.and_then(|gate| gate.trigger(name)) else { return };
    let Some(Value::Array(params)) = rule.get_mut("params") else { return };
    for param in params {
        let known = param.get("name").and_then(Value::as_str).and_then(|name| trigger.param(name));
        if known.is_some_and(|known| matches!(known.validator, Validator::Words(_)))
            && let Some(Value::String(value)) = param.get_mut("value")
        {
            *value = modern(value).into_owned();
        }
    }
}
