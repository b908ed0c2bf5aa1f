//! Generates the OpenAPI document from the operations and their types.

use super::{API_RELEASE, OPENAPI_JSON};
use crate::error::{ApiError, ProblemDocument};
use crate::routes::{Access, ApiFamily, Auth, Body, Method, Route, all};
use kedge_model::permission::Permission;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use utoipa::openapi::path::{Parameter, ParameterIn};
use utoipa::{IntoParams, ToSchema};

/// Properties that may be `null`. The contract omits all other missing values, so `null` is removed
/// from the schemas of the other optional fields.
const NULLABLE: &[(&str, &str)] = &[
    ("FilesContent", "linkdest"),
    ("FilesContent", "sha256"),
    ("GateSpec", "superseded_by"),
    ("TriggerSpec", "superseded_by"),
    ("TriggerParamSpec", "superseded_by"),
    ("TriggerParamSpec", "example"),
    ("PolicyEvaluationFinding", "allowlist_match"),
    ("PolicyEvaluationFinding", "inherited_from_base"),
    ("PolicyEvaluationResult", "comparison_image_digest"),
    ("PolicyEvaluationResult", "matched_allowlisted_images_rule"),
    ("PolicyEvaluationResult", "matched_denylisted_images_rule"),
    ("PolicyEvaluationResult", "matched_mapping_rule"),
    ("Subscription", "subscription_value"),
    // `null` means unknown, which differs from 0.
    ("Summary", "known_exploited_images"),
    ("DaySummary", "known_exploited_images"),
    ("FindingCounts", "known_exploited"),
    ("Waiver", "finding_count"),
    ("Waiver", "exploited_count"),
    ("FindingPage", "next_offset"),
    ("FindingPage", "vulnerability_known"),
    ("RowVulnerability", "epss"),
    ("AssetPage", "next_offset"),
    ("AssetRow", "finding_count"),
    ("AssetRow", "findings"),
    ("AssetRow", "overdue_count"),
    ("AssetRow", "base"),
    ("WorkloadPage", "next_offset"),
    ("WorkloadRow", "finding_count"),
    ("WorkloadRow", "findings"),
    ("WorkloadRow", "overdue_count"),
    ("WorkloadRow", "top_finding"),
    ("WorkloadImage", "id"),
    ("LinkedCount", "count"),
    ("WeeklyTeam", "within_target_percent"),
    ("FixTime", "mean_days"),
    ("WeeklyEmail", "schedule"),
    ("WeeklyEmail", "next_at"),
    ("WeeklyEmail", "endpoint"),
];

/// Generates the document.
pub(crate) fn document() -> Value {
    let mut schemas = Vec::new();
    Of::<ApiError>::schema(&mut schemas);
    Of::<ProblemDocument>::schema(&mut schemas);
    let mut paths: BTreeMap<&str, Map<String, Value>> = BTreeMap::new();
    for route in all() {
        let operation = operation(route, &mut schemas);
        paths.entry(route.path).or_default().insert(method_key(route.method), operation);
    }
    let components: BTreeMap<String, Value> =
        schemas.into_iter().map(|(name, schema)| (name, to_value(&schema))).collect();
    let components: BTreeMap<&String, Value> = components
        .iter()
        .map(|(name, schema)| (name, without_null(name, schema.clone())))
        .collect();
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "kedge",
            "description": "Container image security: inventory, vulnerabilities, policy. Paths \
                            under /v2 follow the Anchore Enterprise v2 API; paths under \
                            /kedge/v1 are kedge's own.",
            "version": API_RELEASE,
            "license": {"name": "Apache-2.0", "identifier": "Apache-2.0"}
        },
        "servers": [{"url": "/"}],
        "security": [{"basic": []}, {"bearer": []}],
        "paths": paths,
        "components": {
            "schemas": components,
            "securitySchemes": {
                "basic": {"type": "http", "scheme": "basic"},
                "bearer": {"type": "http", "scheme": "bearer"}
            }
        }
    })
}

fn to_value<T: serde::Serialize>(value: &T) -> Value {
    serde_json::to_value(value).expect("OpenAPI objects have only string keys")
}

fn method_key(method: Method) -> String {
    method.as_str().to_ascii_lowercase()
}

pub(crate) type Schemas = Vec<(String, utoipa::openapi::RefOr<utoipa::openapi::Schema>)>;

/// Returns the schema of a body, and registers the named schemas that it refers to.
type SchemaFn = fn(&mut Schemas) -> Value;

/// The parts of an operation that only the OpenAPI document needs.
#[derive(Default)]
pub(crate) struct Documentation {
    pub(crate) summary: &'static str,
    query: Vec<Parameter>,
    pub(crate) request: Option<SchemaFn>,
    pub(crate) response: Option<SchemaFn>,
}

impl Documentation {
    pub(crate) fn query<T: IntoParams>(&mut self) {
        self.query = T::into_params(|| Some(ParameterIn::Query));
    }
}

/// `Of::<T>::schema` is the [`SchemaFn`] of `T`. For lists, the inherent method takes precedence over
/// the method of [`Plain`].
pub(crate) struct Of<T>(std::marker::PhantomData<T>);

impl<T: ToSchema> Of<Vec<T>> {
    pub(crate) fn schema(schemas: &mut Schemas) -> Value {
        json!({"type": "array", "items": <Of<T> as Plain>::schema(schemas)})
    }
}

pub(crate) trait Plain {
    fn schema(schemas: &mut Schemas) -> Value;
}

impl<T: ToSchema> Plain for Of<T> {
    fn schema(schemas: &mut Schemas) -> Value {
        match T::name().as_ref() {
            "String" => json!({"type": "string"}),
            "Value" => json!({"type": "object"}),
            name => {
                T::schemas(schemas);
                schemas.push((name.to_owned(), T::schema()));
                json!({"$ref": format!("#/components/schemas/{name}")})
            }
        }
    }
}

fn operation(route: &Route, schemas: &mut Schemas) -> Value {
    let mut documentation = Documentation::default();
    (route.document)(&mut documentation);
    let mut operation = Map::new();
    operation.insert("operationId".into(), json!(route.operation_id));
    operation.insert("summary".into(), json!(documentation.summary));
    operation.insert("tags".into(), json!([tag(route.path)]));
    operation.insert(
        "x-anchore-authz-action".into(),
        json!(route.permission().map_or("None", Permission::as_str)),
    );
    if route.auth() == Auth::None {
        operation.insert("security".into(), json!([]));
    }
    let parameters = parameters(route, &documentation.query);
    if !parameters.is_empty() {
        operation.insert("parameters".into(), Value::Array(parameters));
    }
    if let Some(content) = content(route.request, documentation.request, schemas) {
        operation.insert("requestBody".into(), json!({"required": true, "content": content}));
    }
    let mut success = Map::new();
    success.insert("description".into(), json!("success"));
    if let Some(content) = content(route.response, documentation.response, schemas) {
        success.insert("content".into(), content);
    }
    let mut responses = Map::new();
    responses.insert(route.status.to_string(), Value::Object(success));
    if let Some((status, description)) = route.or_status {
        responses.insert(status.to_string(), json!({"description": description}));
    }
    if route.auth() == Auth::Basic {
        responses
            .insert("401".into(), json!({"description": "credentials are missing or invalid"}));
    }
    responses.insert("default".into(), failure(route));
    operation.insert("responses".into(), Value::Object(responses));
    Value::Object(operation)
}

/// Returns a route's error response. Native routes return problem documents. The contract's routes
/// return the contract's error body from handlers, and problem documents from the router. Token
/// routes have their own format (RFC 6749, section 5.2).
fn failure(route: &Route) -> Value {
    let problem = json!({"schema": {"$ref": "#/components/schemas/ProblemDocument"}});
    let mut content = Map::new();
    content.insert("application/problem+json".into(), problem);
    if route.api_family == ApiFamily::Anchore {
        let text = json!({"type": "string"});
        let error = match route.path.contains("/oauth/") {
            true => json!({
                "type": "object", "required": ["error"],
                "properties": {"error": text, "error_description": text}
            }),
            false => json!({"$ref": "#/components/schemas/ApiError"}),
        };
        content.insert("application/json".into(), json!({"schema": error}));
    }
    if route.api_family == ApiFamily::Harbor {
        let error = json!({"schema": {"type": "object"}});
        content.insert(crate::harbor::scans::ERROR.into(), error);
    }
    json!({"description": "failure", "content": content})
}

fn tag(path: &str) -> &str {
    let rest = path.strip_prefix("/v2/").or_else(|| path.strip_prefix("/kedge/v1/"));
    rest.and_then(|rest| rest.split('/').next()).unwrap_or("root")
}

fn parameters(route: &Route, query: &[Parameter]) -> Vec<Value> {
    let mut parameters: Vec<Value> = route
        .path_params()
        .map(|name| {
            json!({"name": name, "in": "path", "required": true, "schema": path_schema(name)})
        })
        .collect();
    for parameter in query {
        let mut value = to_value(parameter);
        if let Some(schema) = value.get_mut("schema") {
            strip_null(schema);
        }
        parameters.push(value);
    }
    if matches!(route.access, Access::InAccount(_)) {
        parameters.push(json!({
            "name": "x-anchore-account", "in": "header", "required": false,
            "description": "Account in which to perform the request", "schema": {"type": "string"}
        }));
    }
    if route.takes_stale() {
        parameters.push(json!({
            "name": "stale", "in": "query", "required": false,
            "description": "If set to ok, read from this node's local state, which may lag behind the \
                 cluster",
            "schema": {"type": "string", "enum": ["ok"]}
        }));
    }
    if route.takes_idempotency_key() {
        parameters.push(json!({
            "name": "Idempotency-Key", "in": "header", "required": false,
            "description": "Unique key that makes the request safe to retry for one day",
            "schema": {"type": "string", "maxLength": crate::query::IDEMPOTENCY_KEY_CHARS_MAX}
        }));
    }
    parameters.extend(route.headers.iter().map(|header| {
        json!({"name": header.name, "in": "header", "required": false,
            "description": header.description, "schema": {"type": "string"}})
    }));
    parameters
}

fn path_schema(name: &str) -> Value {
    match name {
        "image_digest" => json!({"type": "string", "pattern": "^sha256:[a-fA-F0-9]{64}$"}),
        "vuln_type" => {
            json!({"type": "string", "enum": crate::anchore::vulnerabilities::VULNERABILITY_TYPES})
        }
        "feed" => json!({"type": "string", "enum": crate::anchore::feeds::DATASETS}),
        _ => json!({"type": "string"}),
    }
}

fn content(body: Body, schema: Option<SchemaFn>, schemas: &mut Schemas) -> Option<Value> {
    let mut declared = || schema.expect("the operation declares the body's type")(schemas);
    let (media, schema) = match body {
        Body::Empty => return None,
        Body::Json => ("application/json", declared()),
        Body::JsonObject => ("application/json", json!({"type": "object"})),
        Body::Form => ("application/x-www-form-urlencoded", declared()),
        Body::Bytes(media) => (media, json!({"type": "string"})),
        Body::Document(media) => {
            let any = |media: &&str| ((*media).to_owned(), json!({"schema": {}}));
            return Some(Value::Object(media.iter().map(any).collect()));
        }
        Body::Parts => ("multipart/form-data", declared()),
        Body::Upload => (
            "multipart/form-data",
            json!({
                "type": "object", "required": ["file"],
                "properties": {"file": {"type": "string", "format": "binary"}}
            }),
        ),
    };
    let mut content = Map::new();
    content.insert(media.to_owned(), json!({"schema": schema}));
    Some(Value::Object(content))
}

/// Removes `null` from the properties of the schema `name`, except for those in [`NULLABLE`].
fn without_null(name: &str, mut schema: Value) -> Value {
    let Some(properties) = schema.get_mut("properties").and_then(Value::as_object_mut) else {
        return schema;
    };
    for (property, schema) in properties {
        if !NULLABLE.contains(&(name, property.as_str())) {
            strip_null(schema);
        }
    }
    schema
}

fn strip_null(schema: &mut Value) {
    if let Some(types) = schema.get_mut("type").filter(|types| types.is_array()) {
        let kept: Vec<Value> =
            types.as_array().into_iter().flatten().filter(|t| **t != "null").cloned().collect();
        if let [only] = kept.as_slice() {
            *types = only.clone();
        }
    }
    let Some(choices) = schema.get("oneOf").and_then(Value::as_array) else { return };
    let kept: Vec<Value> =
        choices.iter().filter(|c| c.get("type") != Some(&json!("null"))).cloned().collect();
    if kept.len() < choices.len()
        && let [only] = kept.as_slice()
    {
        *schema = only.clone();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;

    /// Run with `UPDATE_OPENAPI=1` to write the file.
    #[test]
    fn the_committed_document_is_the_generated_one() {
        let mut text = serde_json::to_string_pretty(&document()).unwrap();
        text.push('\n');
        if std::env::var_os("UPDATE_OPENAPI").is_some() {
            let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("openapi.json");
            std::fs::write(path, &text).unwrap();
            return;
        }
        assert!(
            text == OPENAPI_JSON,
            "node/api/openapi.json is out of date: UPDATE_OPENAPI=1 cargo test -p kedge-api"
        );
    }

    fn references(value: &Value, found: &mut Vec<String>) {
        match value {
            Value::Object(map) => {
                if let Some(Value::String(target)) = map.get("$ref") {
                    found.push(target.clone());
                }
                map.values().for_each(|value| references(value, found));
            }
            Value::Array(items) => items.iter().for_each(|value| references(value, found)),
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
        }
    }

    #[test]
    fn every_reference_resolves() {
        let document = document();
        let mut found = Vec::new();
        references(&document, &mut found);
        assert!(found.len() > 100);
        for target in found {
            let pointer = target.strip_prefix('#').unwrap();
            assert!(document.pointer(pointer).is_some(), "{target}");
        }
    }

    /// If types shared a schema name, the last one would overwrite the others.
    #[test]
    fn schema_names_are_unique() {
        let mut schemas = Vec::new();
        for route in all() {
            operation(route, &mut schemas);
        }
        let mut known = BTreeMap::new();
        for (name, schema) in &schemas {
            let schema = to_value(schema);
            let first = known.entry(name).or_insert_with(|| schema.clone());
            assert_eq!(*first, schema, "{name} is the name of two types");
        }
    }

    #[test]
    fn only_the_listed_properties_may_be_null() {
        let document = document();
        for (name, schema) in document["components"]["schemas"].as_object().unwrap() {
            for (property, schema) in schema["properties"].as_object().into_iter().flatten() {
                let listed = NULLABLE.contains(&(name.as_str(), property.as_str()));
                assert_eq!(schema.to_string().contains("\"null\""), listed, "{name}.{property}");
            }
        }
    }

    #[test]
    fn passwords_appear_in_requests_only() {
        let document = document();
        for (name, schema) in document["components"]["schemas"].as_object().unwrap() {
            let secret = schema.to_string().contains("\"password\"") && name != "CredentialKind";
            let request = name.ends_with("Request");
            let is_told = [
                // Reports only whether an account in an image has a password.
                "AccountReport",
                // Help text for the password field.
                "RegistryTypeHelp",
                // The contract uses one type for requests (with a password) and responses
                // (without).
                "NotificationConfiguration",
                // Returned once, on creation.
                "NotificationSigningSecret",
                "NotificationTarget",
            ]
            .contains(&name.as_str());
            assert!(!secret || request || is_told, "{name}");
        }
    }
}
