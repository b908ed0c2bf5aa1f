//! Validates every response in the tests against the OpenAPI document.

use axum::http::StatusCode;
use kedge_api::openapi::OPENAPI_JSON;
use kedge_api::routes::{Route, all};
use serde_json::Value;
use std::sync::LazyLock;

static DOCUMENT: LazyLock<Value> = LazyLock::new(|| serde_json::from_str(OPENAPI_JSON).unwrap());

/// Finds a request's route. A route without parameters takes precedence.
fn route(method: &str, path: &str) -> Option<&'static Route> {
    let path = path.split('?').next().unwrap_or_default();
    let path = format!("/{}", path.trim_matches('/'));
    let fits = |route: &&Route| {
        let mut given = path.split('/');
        let fits = route.path.split('/').all(|part| match given.next() {
            Some(given) => part == given || (part.starts_with('{') && !given.is_empty()),
            None => false,
        });
        route.method.as_str() == method && fits && (route.tail || given.next().is_none())
    };
    all().filter(fits).min_by_key(|route| route.path_params().count())
}

/// Panics if a response does not match the document.
pub(crate) fn check(method: &str, path: &str, status: StatusCode, media: &str, text: &str) {
    let Some(route) = route(method, path) else { return };
    let responses = &DOCUMENT["paths"][route.path][method.to_ascii_lowercase()]["responses"];
    let response = responses.get(status.as_str()).unwrap_or(&responses["default"]);
    assert!(!response.is_null(), "{method} {path}: {status} is not in the document");
    let media = media.split(';').next().unwrap_or_default();
    let Some(schema) = response.pointer(&format!("/content/{}/schema", media.replace('/', "~1")))
    else {
        return;
    };
    if !media.ends_with("json") {
        return;
    }
    let value: Value = serde_json::from_str(text).unwrap_or_default();
    if let Err(what) = fits(schema, &value, "") {
        panic!("{method} {path} answers {status} against its schema: {what}\n{text}");
    }
}

/// Returns a route's minimal input: only what the document requires.
pub(crate) fn least(route: &Route) -> Value {
    let operation = &DOCUMENT["paths"][route.path][route.method.as_str().to_ascii_lowercase()];
    least_of(&operation["requestBody"]["content"]["application/json"]["schema"])
}

fn least_of(schema: &Value) -> Value {
    let schema = resolved(schema);
    if let Some(word) = schema["enum"].get(0) {
        return word.clone();
    }
    if let Some(first) = schema["oneOf"].get(0).or_else(|| schema["anyOf"].get(0)) {
        return least_of(first);
    }
    let mut members = serde_json::Map::new();
    for part in schema["allOf"].as_array().into_iter().flatten() {
        members.extend(least_of(part).as_object().cloned().unwrap_or_default());
    }
    for name in schema["required"].as_array().into_iter().flatten().filter_map(Value::as_str) {
        members.insert(name.to_owned(), least_of(&schema["properties"][name]));
    }
    let kind = schema["type"].as_str().or_else(|| schema["type"][0].as_str());
    match (kind.unwrap_or_default(), schema["format"].as_str().unwrap_or_default()) {
        ("array", _) => Value::Array(Vec::new()),
        ("string", "date-time") => "2999-01-31T00:00:00Z".into(),
        ("string", "uuid") => "3f2b0b5e-7d0a-4a53-8c0a-0d6f1f3b5a11".into(),
        ("string", _) => "x".into(),
        ("integer" | "number", _) => schema["minimum"].as_f64().map_or(1, |it| it as i64).into(),
        ("boolean", _) => false.into(),
        _ => Value::Object(members),
    }
}

fn resolved(schema: &Value) -> &Value {
    let mut schema = schema;
    while let Some(target) = schema["$ref"].as_str() {
        schema = DOCUMENT.pointer(&target[1..]).unwrap_or(&Value::Null);
    }
    schema
}

fn is_of_type(kind: &str, value: &Value) -> bool {
    match kind {
        "object" => value.is_object(),
        "array" => value.is_array(),
        "string" => value.is_string(),
        "boolean" => value.is_boolean(),
        "integer" => value.is_i64() || value.is_u64(),
        "number" => value.is_number(),
        "null" => value.is_null(),
        _ => false,
    }
}

fn fits(schema: &Value, value: &Value, place: &str) -> Result<(), String> {
    let schema = resolved(schema);
    let kinds: Vec<&str> = match &schema["type"] {
        Value::String(kind) => vec![kind],
        Value::Array(kinds) => kinds.iter().filter_map(Value::as_str).collect(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::Object(_) => Vec::new(),
    };
    if !kinds.is_empty() && !kinds.iter().any(|kind| is_of_type(kind, value)) {
        return Err(format!("{place} must be {}, not {value}", kinds.join(" or ")));
    }
    if let Some(words) = schema["enum"].as_array().filter(|words| !words.contains(value)) {
        return Err(format!("{place} must be one of {words:?}, not {value}"));
    }
    for part in schema["allOf"].as_array().into_iter().flatten() {
        fits(part, value, place)?;
    }
    for choice in ["oneOf", "anyOf"] {
        if let Some(choices) = schema[choice].as_array() {
            let found = choices.iter().any(|choice| fits(choice, value, place).is_ok());
            found.then_some(()).ok_or_else(|| format!("{place} is none of its forms: {value}"))?;
        }
    }
    if schema["format"] == "date-time"
        && let Some(text) = value.as_str()
        && !(text.contains('T') && text.ends_with('Z'))
    {
        return Err(format!("{place} must be a time, not '{text}'"));
    }
    for (index, item) in value.as_array().into_iter().flatten().enumerate() {
        if schema["items"].is_object() {
            fits(&schema["items"], item, &format!("{place}/{index}"))?;
        }
    }
    let Some(members) = value.as_object() else { return Ok(()) };
    for name in schema["required"].as_array().into_iter().flatten().filter_map(Value::as_str) {
        if !members.contains_key(name) {
            return Err(format!("{place}/{name} is missing"));
        }
    }
    for (name, member) in members {
        match (schema["properties"].get(name), &schema["additionalProperties"]) {
            (Some(schema), _) => fits(schema, member, &format!("{place}/{name}"))?,
            (None, Value::Bool(false)) => return Err(format!("{place}/{name} is not known")),
            (None, schema) if schema.is_object() => {
                fits(schema, member, &format!("{place}/{name}"))?;
            }
            (None, _) => {}
        }
    }
    Ok(())
}
