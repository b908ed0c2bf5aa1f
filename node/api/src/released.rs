//! Compares the OpenAPI document with the document of each release in `testdata/released/`. A
//! request that a release accepted must still be valid, and a response must keep the fields that it
//! had.

use crate::openapi::generate::document;
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;
use std::path::Path;

/// Reviewed differences, one per line. Lines that start with `#` give the reason for the lines that
/// follow.
const ACCEPTED: &str = include_str!("../testdata/released/accepted.txt");

#[derive(Clone, Copy, PartialEq, Eq)]
enum Direction {
    Request,
    Response,
}

struct Comparison<'a> {
    released: &'a Value,
    current: &'a Value,
    /// The named schemas currently being compared. Stops the recursion in recursive schemas.
    open: Vec<&'a str>,
    breaks: BTreeSet<String>,
}

fn members(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

/// Returns the elements of an array, or the value itself if it is a string.
fn elements(value: &Value) -> Vec<&Value> {
    let single = value.is_string().then_some(value);
    value.as_array().into_iter().flatten().chain(single).collect()
}

/// Returns the elements of `these` that are not in `those`.
fn missing<'a>(these: &'a Value, those: &Value) -> Vec<&'a Value> {
    let those = elements(those);
    elements(these).into_iter().filter(|element| !those.contains(element)).collect()
}

fn resolve<'a>(schemas: &'a Value, mut schema: &'a Value) -> &'a Value {
    while let Some(target) = schema["$ref"].as_str() {
        schema = &schemas[target.trim_start_matches("#/components/schemas/")];
    }
    schema
}

impl<'a> Comparison<'a> {
    fn report(&mut self, place: &str, change: &str) {
        self.breaks.insert(format!("{place}: {change}"));
    }

    fn operation(&mut self, place: &str, old: &'a Value, new: &'a Value) {
        if new.is_null() {
            return self.report(place, "removed");
        }
        if old["id"] != new["operationId"] {
            self.report(place, "operationId changed");
        }
        let parameters = elements(&new["parameters"]);
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let name = |it: &Value| format!("{} {}", text(&it["in"]), text(&it["name"]));
        for (wanted, schema) in members(&old["parameters"]) {
            let place = format!("{place} {wanted}");
            match parameters.iter().copied().find(|it| name(it) == *wanted) {
                Some(found) => self.schema(&place, schema, &found["schema"], Direction::Request),
                None => self.report(&place, "removed"),
            }
        }
        let required = parameters.iter().filter(|it| it["required"] == true).map(|it| name(it));
        let body = (new["requestBody"]["required"] == true).then(|| "body".to_owned());
        for input in required.chain(body) {
            if !elements(&old["required"]).contains(&&json!(input)) {
                self.report(&format!("{place} {input}"), "now required");
            }
        }
        self.content(
            &format!("{place} body"),
            &old["body"],
            &new["requestBody"],
            Direction::Request,
        );
        for (status, content) in members(&old["responses"]) {
            let place = format!("{place} {status}");
            match new["responses"].get(status) {
                Some(response) => self.content(&place, content, response, Direction::Response),
                None => self.report(&place, "removed"),
            }
        }
    }

    fn content(&mut self, place: &str, old: &'a Value, new: &'a Value, direction: Direction) {
        for (media, schema) in members(old) {
            match new["content"].get(media) {
                Some(found) => self.schema(place, schema, &found["schema"], direction),
                None => self.report(&format!("{place} {media}"), "removed"),
            }
        }
    }

    fn schema(&mut self, place: &str, old: &'a Value, new: &'a Value, direction: Direction) {
        let name = old["$ref"].as_str();
        if name.is_some_and(|name| self.open.contains(&name)) {
            return;
        }
        let depth = self.open.len();
        self.open.extend(name);
        let old = resolve(&self.released["schemas"], old);
        let new = resolve(&self.current["components"]["schemas"], new);
        match direction {
            Direction::Request => self.request_constraints(place, old, new),
            Direction::Response => self.response_guarantees(place, old, new),
        }
        for (name, field) in members(&old["properties"]) {
            let place = format!("{place}.{name}");
            match new["properties"].get(name) {
                Some(found) => self.schema(&place, field, found, direction),
                None => self.report(&place, "removed"),
            }
        }
        for key in ["items", "additionalProperties"] {
            if old[key].is_object() {
                self.schema(&format!("{place}[]"), &old[key], &new[key], direction);
            }
        }
        for key in ["allOf", "oneOf", "anyOf"] {
            for (index, part) in elements(&old[key]).into_iter().enumerate() {
                match new[key].get(index) {
                    Some(found) => self.schema(place, part, found, direction),
                    None => self.report(place, &format!("{key}[{index}] removed")),
                }
            }
        }
        self.open.truncate(depth);
    }

    fn request_constraints(&mut self, place: &str, old: &Value, new: &Value) {
        for key in ["type", "enum"] {
            let is_narrower = old[key].is_null() || !missing(&old[key], &new[key]).is_empty();
            if !new[key].is_null() && is_narrower {
                self.report(place, &format!("{key} narrowed"));
            }
        }
        for name in missing(&new["required"], &old["required"]) {
            self.report(&format!("{place}.{}", name.as_str().unwrap()), "now required");
        }
        let bounds = [("minimum", "maximum"), ("minLength", "maxLength"), ("minItems", "maxItems")];
        for (key, sign) in bounds.into_iter().flat_map(|(min, max)| [(min, 1.0), (max, -1.0)]) {
            let Some(bound) = new[key].as_f64() else { continue };
            if old[key].as_f64().is_none_or(|before| sign * bound > sign * before) {
                self.report(place, &format!("{key} narrowed"));
            }
        }
        if !new["pattern"].is_null() && new["pattern"] != old["pattern"] {
            self.report(place, "pattern changed");
        }
        if !old["default"].is_null() && new["default"] != old["default"] {
            self.report(place, "default changed");
        }
        if new["additionalProperties"] == false && old["additionalProperties"] != false {
            self.report(place, "unknown fields refused");
        }
    }

    fn response_guarantees(&mut self, place: &str, old: &Value, new: &Value) {
        let is_wider = new["type"].is_null() || !missing(&new["type"], &old["type"]).is_empty();
        if !old["type"].is_null() && is_wider {
            self.report(place, "type changed");
        }
        // New values are additions, like new fields.
        if !new["enum"].is_null() && !missing(&old["enum"], &new["enum"]).is_empty() {
            self.report(place, "enum value removed");
        }
        for name in missing(&old["required"], &new["required"]) {
            let name = name.as_str().unwrap();
            if new["properties"].get(name).is_some() {
                self.report(&format!("{place}.{name}"), "now optional");
            }
        }
    }
}

fn breaks(released: &Value, current: &Value) -> BTreeSet<String> {
    let mut comparison =
        Comparison { released, current, open: Vec::new(), breaks: BTreeSet::new() };
    for (place, operation) in members(&released["operations"]) {
        let (method, path) = place.split_once(' ').unwrap();
        let found = &current["paths"][path][method.to_ascii_lowercase()];
        comparison.operation(place, operation, found);
    }
    comparison.breaks
}

/// Returns the fixtures, keyed by release.
fn releases() -> Map<String, Value> {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata/released");
    let paths = std::fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    let read = |path: std::path::PathBuf| {
        let name = path.file_stem().unwrap().to_str().unwrap().to_owned();
        (name, serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap())
    };
    paths.filter(|path| path.extension().is_some_and(|it| it == "json")).map(read).collect()
}

#[test]
fn the_document_is_compatible_with_every_release() {
    let (current, releases) = (document(), releases());
    let commits = include_str!("../../../.ci/released.txt").lines();
    for commit in commits.filter(|line| !line.is_empty() && !line.starts_with('#')) {
        assert!(releases.contains_key(commit), "add testdata/released/{commit}.json");
    }

    let mut found = BTreeSet::new();
    for (name, released) in &releases {
        assert!(members(&released["operations"]).count() > 100, "{name}");
        found.extend(breaks(released, &current).iter().map(|line| format!("{name} {line}")));
    }
    let accepted = ACCEPTED.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    let accepted: BTreeSet<String> = accepted.map(str::to_owned).collect();
    let new: Vec<_> = found.difference(&accepted).collect();
    assert!(new.is_empty(), "incompatible with a release: {new:#?}");
    let stale: Vec<_> = accepted.difference(&found).collect();
    assert!(stale.is_empty(), "delete these lines from accepted.txt: {stale:#?}");
}

#[test]
fn each_kind_of_break_is_reported() {
    let (current, released) = (document(), &releases()["660b460"]);
    let before = breaks(released, &current);
    let (user, request) = ("/components/schemas/User", "/components/schemas/UserCreationRequest");
    let create = "/paths/~1v2~1accounts~1{account_name}~1users/post";
    let query = json!([{"in": "query", "name": "x", "required": true}]);
    for (parent, key, value, expected) in [
        ("/paths/~1v2~1user", "get", Value::Null, "GET /v2/user: removed"),
        (create, "operationId", json!("x"), "users: operationId changed"),
        (create, "parameters", json!([]), "users path account_name: removed"),
        (create, "parameters", query, "users query x: now required"),
        (create, "responses", json!({"201": {}}), "users 200: removed"),
        (create, "requestBody", json!({}), "users body application/json: removed"),
        (request, "required", json!(["username", "idp_name"]), "body.idp_name: now required"),
        (request, "additionalProperties", json!(false), "body: unknown fields refused"),
        (&format!("{request}/properties/password"), "minLength", json!(7), "minLength narrowed"),
        (&format!("{request}/properties/password"), "maxLength", json!(99), "maxLength narrowed"),
        ("/components/schemas/UserKind", "enum", json!(["native"]), "user_type: enum narrowed"),
        (user, "properties", json!({}), "GET /v2/user 200.username: removed"),
        (user, "required", json!([]), "users 200[].username: now optional"),
        (
            &format!("{user}/properties/username"),
            "type",
            json!("integer"),
            "username: type changed",
        ),
    ] {
        let mut changed = current.clone();
        changed.pointer_mut(parent).unwrap()[key] = value;
        let after = breaks(released, &changed);
        assert!(after.difference(&before).any(|line| line.ends_with(expected)), "{expected}");
    }
}
