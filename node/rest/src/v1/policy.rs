//! Converts policies to v1. The other direction needs no conversion, because the engine reads both.

use serde_json::{Map, Value, json};

/// Field names in v2 and v1.
const MEMBERS: &[(&str, &str)] = &[
    ("rule_sets", "policies"),
    ("allowlists", "whitelists"),
    ("allowlist_ids", "whitelist_ids"),
    ("allowlisted_images", "whitelisted_images"),
    ("denylisted_images", "blacklisted_images"),
    ("description", "comment"),
];

/// Fields that v1 does not have.
const LATER: &[&str] = &["source_mappings", "sbom_mappings", "artifact_type", "recommendation"];

pub(super) fn older(document: Value) -> Value {
    convert(document, "")
}

/// `place` is the v2 name of the field that contains the value.
fn convert(value: Value, place: &str) -> Value {
    match value {
        Value::Object(members) => Value::Object(object(members)),
        Value::Array(items) => items.into_iter().map(|item| convert(item, place)).collect(),
        Value::String(text) if place == "version" && text == "2" => json!("1_0"),
        Value::String(text) if matches!(place, "trigger" | "value") => json!(word(text)),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => value,
    }
}

fn object(members: Map<String, Value>) -> Map<String, Value> {
    let mut converted = Map::new();
    for (name, value) in members {
        if LATER.contains(&name.as_str()) {
            continue;
        }
        if name == "rule_set_ids" {
            // In v1, the field's name depends on whether a mapping has one value or several.
            match value.as_array().map(Vec::as_slice) {
                Some([only]) => converted.insert("policy_id".to_owned(), only.clone()),
                _ => converted.insert("policy_ids".to_owned(), value),
            };
            continue;
        }
        let old = MEMBERS.iter().find(|(new, _)| *new == name).map(|(_, old)| (*old).to_owned());
        let value = convert(value, &name);
        converted.insert(old.unwrap_or(name), value);
    }
    converted
}

/// Converts only exact matches, because a value may be the user's own text.
fn word(text: String) -> String {
    let is_word = text.split('_').all(|part| part.bytes().all(|byte| byte.is_ascii_alphabetic()));
    match is_word {
        true => text.replace("denylist", "blacklist").replace("allowlist", "whitelist"),
        false => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn documents_have_the_words_of_version_1() {
        let document = json!({
            "id": "p", "name": "n", "version": "2", "description": "d", "source_mappings": [],
            "rule_sets": [{"id": "r", "name": "r", "version": "2", "artifact_type": "image", "rules": [
                {"id": "1", "gate": "packages", "trigger": "denylist", "action": "STOP",
                 "params": [{"name": "name", "value": "on the denylist"}]}]}],
            "mappings": [
                {"id": "a", "rule_set_ids": ["r"], "allowlist_ids": []},
                {"id": "b", "rule_set_ids": ["r", "s"], "allowlist_ids": []}],
            "denylisted_images": []
        });
        let expect = json!({
            "id": "p", "name": "n", "version": "1_0", "comment": "d",
            "policies": [{"id": "r", "name": "r", "version": "1_0", "rules": [
                {"id": "1", "gate": "packages", "trigger": "blacklist", "action": "STOP",
                 "params": [{"name": "name", "value": "on the denylist"}]}]}],
            "mappings": [
                {"id": "a", "policy_id": "r", "whitelist_ids": []},
                {"id": "b", "policy_ids": ["r", "s"], "whitelist_ids": []}],
            "blacklisted_images": []
        });
        assert_eq!(older(document), expect);
    }
}
