//! Decodes the path, query and JSON body of a request. Each error names the parameter or field.

use super::Request;
use super::parse_errors::{cut, in_body, in_query};
use crate::error::AppError;
use crate::limits::{JSON_BODY_BYTES_MAX, QUERY_BYTES_MAX};
use bytes::Bytes;
use http::Uri;
use kedge_api::operation::Input;
use kedge_api::routes::Route;
use kedge_artifact::time::Timestamp;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::collections::BTreeMap;
use std::fmt::Display;
use std::str::FromStr;

/// The names and percent-decoded values of a request's path parameters.
pub type PathParameters = Vec<(String, String)>;

/// The parts of a request from which its operation is decoded.
pub(crate) struct Received {
    path: PathParameters,
    uri: Uri,
    /// Empty unless the route's body is parsed as JSON.
    body: Bytes,
}

impl Received {
    /// Reads the body if the route declares a JSON body.
    pub(crate) async fn read(
        route: &Route,
        path: PathParameters,
        request: &mut Request,
    ) -> Result<Self, AppError> {
        let body = match route.parses_body {
            true => request.read_body(JSON_BODY_BYTES_MAX, "JSON requests").await?,
            false => Bytes::new(),
        };
        let body = without_fields(body, route.read_only);
        Ok(Self { path, uri: request.uri.clone(), body })
    }

    fn path_text(&self, name: &str) -> Result<&str, AppError> {
        let found = self.path.iter().find(|(known, _)| known == name);
        found
            .map(|(_, value)| kedge_api::operation::unescape_dots(value))
            .ok_or_else(|| invalid_path(name, &"missing"))
    }
}

/// Removes fields from a JSON object. Any other body is unchanged, so that its error stays precise.
fn without_fields(body: Bytes, fields: &[&str]) -> Bytes {
    if fields.is_empty() {
        return body;
    }
    let Ok(Value::Object(mut object)) = serde_json::from_slice(&body) else { return body };

    let count = object.len();
    object.retain(|key, _| !fields.contains(&key.as_str()));
    if object.len() == count { body } else { Value::Object(object).to_string().into() }
}

fn invalid_path(name: &str, error: &dyn Display) -> AppError {
    AppError::Malformed(cut(&format!("path: invalid '{name}': {error}")))
}

impl Input for Received {
    type Error = AppError;

    fn path<T: FromStr<Err: Display>>(&self, name: &str) -> Result<T, AppError> {
        self.path_text(name)?.parse().map_err(|error| invalid_path(name, &error))
    }

    /// A repeated key is a list, as is a value with commas. An empty value counts as missing.
    fn query<T: DeserializeOwned>(&self) -> Result<T, AppError> {
        read_query(self.uri.query().unwrap_or_default())
    }

    fn body<T: DeserializeOwned + Serialize>(&self) -> Result<T, AppError> {
        let body: T = parse_json(&self.body)?;
        check_objects(&self.body, &body)?;
        Ok(body)
    }
}

pub(crate) fn read_query<T: DeserializeOwned>(query: &str) -> Result<T, AppError> {
    let query = merged(query)?;
    let reader = serde_urlencoded::Deserializer::new(url::form_urlencoded::parse(query.as_bytes()));
    serde_path_to_error::deserialize(reader)
        .map_err(|error| AppError::Malformed(in_query(&error.to_string())))
}

/// Joins the values of repeated keys with commas, and drops empty values.
fn merged(query: &str) -> Result<String, AppError> {
    if query.len() > QUERY_BYTES_MAX {
        let text = format!("the query exceeds the limit of {QUERY_BYTES_MAX} bytes");
        return Err(AppError::Malformed(text));
    }
    let mut merged: BTreeMap<String, String> = BTreeMap::new();
    for (key, value) in url::form_urlencoded::parse(query.as_bytes()) {
        if value.is_empty() {
            continue;
        }
        let text = merged.entry(key.into_owned()).or_default();
        if !text.is_empty() {
            text.push(',');
        }
        text.push_str(&value);
    }
    Ok(url::form_urlencoded::Serializer::new(String::new()).extend_pairs(&merged).finish())
}

/// The error for a path parameter that is not one of the `known` values.
pub(crate) fn unknown(what: &str, known: &[&str]) -> AppError {
    AppError::Malformed(format!("path: unknown {what}; expected one of {}", known.join(", ")))
}

/// Rejects an array in place of an object. Serde would read its items as the fields, in order.
fn check_objects<T: Serialize>(bytes: &[u8], body: &T) -> Result<(), AppError> {
    let unreadable = |error: serde_json::Error| AppError::Malformed(cut(&error.to_string()));
    let sent: Value = serde_json::from_slice(bytes).map_err(unreadable)?;
    let read = serde_json::to_value(body).map_err(unreadable)?;
    match array_for_object(&sent, &read) {
        None => Ok(()),
        Some(place) => {
            let place = place.trim_start_matches('.');
            let place = if place.is_empty() { "." } else { place };
            Err(AppError::Malformed(in_body(place, "invalid type: sequence, expected an object")))
        }
    }
}

/// Returns the path of the first array that was read as an object. The JSON parser limits the depth
/// of both values.
fn array_for_object(sent: &Value, read: &Value) -> Option<String> {
    match (sent, read) {
        (Value::Array(_), Value::Object(_)) => Some(String::new()),
        (Value::Object(sent), Value::Object(read)) => sent.iter().find_map(|(key, value)| {
            array_for_object(value, read.get(key)?).map(|place| format!(".{key}{place}"))
        }),
        _ => None,
    }
}

/// Parses a JSON document. An error includes the path of the invalid value.
pub(crate) fn parse_json<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, AppError> {
    let mut reader = serde_json::Deserializer::from_slice(bytes);
    let value = serde_path_to_error::deserialize(&mut reader).map_err(|error| {
        let place = error.path().to_string();
        AppError::Malformed(in_body(&place, &error.inner().to_string()))
    })?;
    reader.end().map_err(|error| AppError::Malformed(in_body(".", &error.to_string())))?;
    Ok(value)
}

/// Parses an RFC 3339 time from a body.
pub(crate) fn time(name: &str, text: &str) -> Result<Timestamp, AppError> {
    text.parse().map_err(|error| AppError::Malformed(format!("'{name}': {error}")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::ECHO_CHARS_MAX;
    use kedge_api::anchore::events::ListEventsQuery;
    use kedge_api::anchore::images::{DeleteImagesQuery, ImageAnalysisRequest, ListImagesQuery};
    use kedge_api::anchore::policies::PolicyUpdateRequest;

    fn error_text<T: DeserializeOwned>(result: Result<T, AppError>) -> String {
        match result {
            Err(AppError::Malformed(text)) => text,
            Err(other) => panic!("{other:?}"),
            Ok(_) => panic!("it was read"),
        }
    }

    #[test]
    fn body_errors_name_the_field() {
        let read = |text: &str| error_text(parse_json::<ImageAnalysisRequest>(text.as_bytes()));
        assert_eq!(
            read(r#"{"source":{"tag":{}}}"#),
            "'pull_string' is a required property - 'source.tag'"
        );
        let text = read(r#"{"source":{"tag":{"pull_string":7}}}"#);
        assert_eq!(text, "'source.tag.pull_string' must be text, not the number 7");
        assert_eq!(read(""), "the body is not complete JSON");
        assert!(read("{} x").contains("trailing"));
        assert!(read(&"[".repeat(10_000)).len() <= ECHO_CHARS_MAX);
        let long = format!(r#"{{"source":"{}"}}"#, "x".repeat(5_000));
        assert!(read(&long).len() <= ECHO_CHARS_MAX);
    }

    #[test]
    fn an_array_is_not_accepted_as_an_object() {
        let check = |text: &str| {
            let body: ImageAnalysisRequest = parse_json(text.as_bytes()).unwrap();
            check_objects(text.as_bytes(), &body)
        };
        assert!(check(r#"{"source":{"tag":{"pull_string":"a"}}}"#).is_ok());
        assert!(error_text(check("[]")).contains("must be an object"));
        let text = error_text(check(r#"{"source":{"tag":["a"]}}"#));
        assert!(text.contains("'source.tag'"), "{text}");
    }

    #[test]
    fn a_policy_inside_a_record_is_taken_as_it_is() {
        let text = r#"{"policy_id":"a","active":true,"policy":{ "id" : "a" }}"#;
        let read = parse_json::<PolicyUpdateRequest>(text.as_bytes()).unwrap();
        assert_eq!(read.policy.unwrap().get(), r#"{ "id" : "a" }"#);
    }

    #[test]
    fn queries_as_clients_write_them() {
        let read = |text: &str| read_query::<ListImagesQuery>(text).unwrap();
        assert_eq!(read("history=True").history, Some(true));
        assert_eq!(read("history=0&full_tag=").full_tag, None);
        assert_eq!(read("full_tag=q.io%2Fa%3A1").full_tag.as_deref(), Some("q.io/a:1"));
        assert_eq!(read("unknown=1"), ListImagesQuery::default());
        let read = |text: &str| read_query::<DeleteImagesQuery>(text).unwrap().image_digests;
        assert_eq!(read("image_digests=a,b"), ["a", "b"]);
        assert_eq!(read("image_digests=a&image_digests=b"), ["a", "b"]);
    }

    #[test]
    fn query_errors_name_the_parameter() {
        let text = error_text(read_query::<DeleteImagesQuery>(""));
        assert_eq!(text, "Missing query parameter 'image_digests'");
        let text = error_text(read_query::<ListEventsQuery>("limit=many"));
        assert!(text.contains("limit"), "{text}");
        let text = error_text(read_query::<ListImagesQuery>("history=perhaps"));
        assert!(text.contains("history") && text.contains("boolean"), "{text}");
        let long = format!("full_tag={}", "x".repeat(QUERY_BYTES_MAX));
        assert!(
            error_text(read_query::<ListImagesQuery>(&long)).contains("query exceeds the limit")
        );
    }
}
