//! Field and parameter names in v1 and v2.

use super::table::Row;
use serde_json::{Map, Value};

/// Field names in v1 and v2.
const MEMBERS: &[(&str, &str)] = &[
    ("imageDigest", "image_digest"),
    ("imageId", "image_id"),
    ("parentDigest", "parent_digest"),
    ("fulltag", "full_tag"),
    ("fulldigest", "full_digest"),
    ("userId", "account_name"),
    ("policyId", "policy_id"),
    ("hostid", "host_id"),
    ("servicename", "service_name"),
    ("generated_uuid", "event_id"),
    ("pullstring", "pull_string"),
    ("superceded_by", "superseded_by"),
];

/// Query parameter names in v1 and v2.
const PARAMETERS: &[(&str, &str)] = &[
    ("fulltag", "full_tag"),
    ("policyId", "policy_id"),
    ("imageDigests", "image_digests"),
    ("autosubscribe", "auto_subscribe"),
    ("dryrun", "dry_run"),
    ("source_servicename", "source_service_name"),
    ("source_hostid", "source_host_id"),
    ("flush", "force_sync"),
];

/// Objects with user-defined keys, which are not renamed.
const FREE: &[&str] = &["annotations", "details", "metadata", "match", "validator"];

/// Renames a query's parameters to v2, and adds the row's defaults.
pub(super) fn query(query: &str, row: &Row) -> String {
    let mut pairs: Vec<(String, String)> = url::form_urlencoded::parse(query.as_bytes())
        .map(|(name, value)| {
            let known = PARAMETERS.iter().find(|(old, _)| *old == name);
            (known.map_or(name.into_owned(), |(_, new)| (*new).to_owned()), value.into_owned())
        })
        .collect();
    for (name, value) in row.defaults {
        if !pairs.iter().any(|(known, _)| known == name) {
            pairs.push(((*name).to_owned(), (*value).to_owned()));
        }
    }
    url::form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish()
}

/// Renames a document's fields from v1 to v2.
pub(super) fn newer(document: Value) -> Value {
    rename(document, |name| MEMBERS.iter().find(|(old, _)| *old == name).map(|(_, new)| *new))
}

/// Renames a document's fields from v2 to v1.
pub(super) fn older(document: Value) -> Value {
    rename(document, |name| MEMBERS.iter().find(|(_, new)| *new == name).map(|(old, _)| *old))
}

/// The JSON parser limits the recursion depth.
fn rename(value: Value, other: fn(&str) -> Option<&'static str>) -> Value {
    match value {
        Value::Object(members) => {
            let members = members.into_iter().map(|(name, value)| {
                let value = match FREE.contains(&name.as_str()) {
                    true => value,
                    false => rename(value, other),
                };
                (other(&name).map_or(name, str::to_owned), value)
            });
            Value::Object(members.collect::<Map<_, _>>())
        }
        Value::Array(items) => items.into_iter().map(|item| rename(item, other)).collect(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => value,
    }
}
