//! Reading requests: path, query, body, caller. Every mistake is answered with the place it is at.

use crate::frame::errors::Failure;
use crate::frame::mistakes::{cut, in_body, in_query};
use crate::limits::{JSON_BODY_BYTES_MAX, POLICY_BODY_BYTES_MAX, QUERY_BYTES_MAX};
use axum::RequestExt as _;
use axum::body::{Body, to_bytes};
use axum::extract::{Path, Query, Request};
use axum::http::header::CONTENT_LENGTH;
use axum::http::{HeaderMap, Uri};
use bytes::Bytes;
use futures::TryStreamExt as _;
use kedge_api::operation::Input;
use kedge_api::routes::Route;
use kedge_app::error::AppError;
use kedge_app::identity::Identity;
use kedge_app::upload::DocumentUpload;
use kedge_artifact::time::Timestamp;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::collections::BTreeMap;
use std::fmt::Display;
use std::str::FromStr;

/// Removes the authenticated user from a request. The guard puts it there unless the route is open.
pub(crate) fn take_caller(request: &mut Request) -> Result<Identity, Failure> {
    request.extensions_mut().remove::<Identity>().ok_or(Failure::App(AppError::Unauthenticated))
}

/// The parts of a request from which its operation is decoded.
pub(crate) struct Received {
    /// Names and percent-decoded values of the path parameters.
    path: Vec<(String, String)>,
    uri: Uri,
    /// Empty unless the route's body is parsed as JSON.
    body: Bytes,
}

impl Received {
    /// Reads the path parameters. If the server parses the route's body, takes that body too.
    pub(crate) async fn read(route: &Route, request: &mut Request) -> Result<Self, Failure> {
        let mut path = Vec::new();
        if route.path.contains('{') {
            let parameters = request.extract_parts::<Path<_>>().await;
            Path(path) =
                parameters.map_err(|error| Failure::Malformed(cut(&format!("path: {error}"))))?;
        }
        let mut body = Bytes::new();
        if route.parses_body {
            check_length(request.headers(), JSON_BODY_BYTES_MAX, "JSON requests")?;
            let taken = Request::new(std::mem::take(request.body_mut()));
            body = read_body(taken, JSON_BODY_BYTES_MAX, "JSON requests").await?;
        }
        Ok(Self { path, uri: request.uri().clone(), body })
    }

    fn path_text(&self, name: &str) -> Result<&str, Failure> {
        let found = self.path.iter().find(|(known, _)| known == name);
        found.map(|(_, value)| value.as_str()).ok_or_else(|| invalid_path(name, &"missing"))
    }
}

fn invalid_path(name: &str, error: &dyn Display) -> Failure {
    Failure::Malformed(cut(&format!("path: invalid '{name}': {error}")))
}

impl Input for Received {
    type Error = Failure;

    fn path<T: FromStr<Err: Display>>(&self, name: &str) -> Result<T, Failure> {
        self.path_text(name)?.parse().map_err(|error| invalid_path(name, &error))
    }

    /// A repeated key is a list, as is a value with commas. An empty value counts as missing.
    fn query<T: DeserializeOwned>(&self) -> Result<T, Failure> {
        read_query(self.uri.query().unwrap_or_default())
    }

    fn body<T: DeserializeOwned + Serialize>(&self) -> Result<T, Failure> {
        let body: T = parse_json(&self.body)?;
        check_objects(&self.body, &body)?;
        Ok(body)
    }
}

fn read_query<T: DeserializeOwned>(query: &str) -> Result<T, Failure> {
    match Query::<T>::try_from_uri(&merged(query)?) {
        Ok(Query(params)) => Ok(params),
        Err(error) => Err(unreadable_query(&error)),
    }
}

/// The query with repeated keys joined to lists and without empty values.
fn merged(query: &str) -> Result<Uri, Failure> {
    if query.len() > QUERY_BYTES_MAX {
        let text = format!("the query exceeds the limit of {QUERY_BYTES_MAX} bytes");
        return Err(Failure::Malformed(text));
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
    let query = url::form_urlencoded::Serializer::new(String::new()).extend_pairs(&merged).finish();
    let uri = format!("/?{query}").parse();
    uri.map_err(|error| Failure::Malformed(cut(&format!("query: {error}"))))
}

fn unreadable_query(error: &dyn std::error::Error) -> Failure {
    let reason = error.source().map_or_else(|| error.to_string(), ToString::to_string);
    Failure::Malformed(in_query(&reason))
}

/// Refuses a body that says itself that it is too large.
pub(crate) fn check_length(
    headers: &HeaderMap,
    limit: usize,
    name: &'static str,
) -> Result<(), Failure> {
    let announced = headers.get(CONTENT_LENGTH);
    let announced = announced.and_then(|value| value.to_str().ok()?.parse::<u64>().ok());
    match announced.is_some_and(|bytes| bytes > limit as u64) {
        true => Err(Failure::TooLarge { limit, name }),
        false => Ok(()),
    }
}

pub(crate) async fn read_body(
    request: Request,
    limit: usize,
    name: &'static str,
) -> Result<Bytes, Failure> {
    check_length(request.headers(), limit, name)?;
    let body: Body = request.into_body();
    match to_bytes(body, limit).await {
        Ok(bytes) => Ok(bytes),
        Err(error) => {
            let mut source: Option<&(dyn std::error::Error + 'static)> = Some(&error);
            while let Some(cause) = source {
                // The limiting body gives this text and no type of its own to downcast to.
                if cause.to_string() == "length limit exceeded" {
                    return Err(Failure::TooLarge { limit, name });
                }
                source = cause.source();
            }
            Err(Failure::Malformed("failed to read the complete request body".to_owned()))
        }
    }
}

/// Streams the body into an upload.
pub(crate) async fn receive_body(
    request: Request,
    upload: &mut DocumentUpload,
) -> Result<(), Failure> {
    let mut pieces = request.into_body().into_data_stream();
    let broken = |_| Failure::Malformed("failed to read the complete request body".to_owned());
    while let Some(piece) = pieces.try_next().await.map_err(broken)? {
        upload.write(&piece).await?;
    }
    Ok(())
}

/// Refuses arrays in the place of objects: the reader would take their elements for properties.
fn check_objects<T: Serialize>(bytes: &[u8], body: &T) -> Result<(), Failure> {
    let unreadable = |error: serde_json::Error| Failure::Malformed(cut(&error.to_string()));
    let sent: Value = serde_json::from_slice(bytes).map_err(unreadable)?;
    let read = serde_json::to_value(body).map_err(unreadable)?;
    match array_for_object(&sent, &read) {
        None => Ok(()),
        Some(place) => {
            let place = place.trim_start_matches('.');
            let place = if place.is_empty() { "." } else { place };
            Err(Failure::Malformed(in_body(place, "invalid type: sequence, expected an object")))
        }
    }
}

/// The place of the first array that was read as an object. Both values come from the reader, whose
/// depth is bounded.
fn array_for_object(sent: &Value, read: &Value) -> Option<String> {
    match (sent, read) {
        (Value::Array(_), Value::Object(_)) => Some(String::new()),
        (Value::Object(sent), Value::Object(read)) => sent.iter().find_map(|(key, value)| {
            array_for_object(value, read.get(key)?).map(|place| format!(".{key}{place}"))
        }),
        _ => None,
    }
}

/// Reads a body that contains a policy document.
pub(crate) async fn read_policy_body(request: Request) -> Result<Bytes, Failure> {
    read_body(request, POLICY_BODY_BYTES_MAX, "policies and other documents").await
}

/// Reads a JSON document; a mistake is told with its place.
pub(crate) fn parse_json<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Failure> {
    let mut reader = serde_json::Deserializer::from_slice(bytes);
    let value = serde_path_to_error::deserialize(&mut reader).map_err(|error| {
        let place = error.path().to_string();
        Failure::Malformed(in_body(&place, &error.inner().to_string()))
    })?;
    reader.end().map_err(|error| Failure::Malformed(in_body(".", &error.to_string())))?;
    Ok(value)
}

/// Reads a time of a body.
pub(crate) fn time(name: &str, text: &str) -> Result<Timestamp, Failure> {
    text.parse().map_err(|error| Failure::Malformed(format!("'{name}': {error}")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::ECHO_CHARS_MAX;
    use kedge_api::anchore::events::ListEventsQuery;
    use kedge_api::anchore::images::{DeleteImagesQuery, ImageAnalysisRequest, ListImagesQuery};
    use kedge_api::anchore::policies::PolicyUpdateRequest;

    fn mistake<T: DeserializeOwned>(result: Result<T, Failure>) -> String {
        match result {
            Err(Failure::Malformed(text)) => text,
            Err(other) => panic!("{other:?}"),
            Ok(_) => panic!("it was read"),
        }
    }

    #[test]
    fn mistakes_in_bodies_are_told_with_their_place() {
        let read = |text: &str| mistake(parse_json::<ImageAnalysisRequest>(text.as_bytes()));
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
    fn arrays_are_no_objects() {
        let check = |text: &str| {
            let body: ImageAnalysisRequest = parse_json(text.as_bytes()).unwrap();
            check_objects(text.as_bytes(), &body)
        };
        assert!(check(r#"{"source":{"tag":{"pull_string":"a"}}}"#).is_ok());
        assert!(mistake(check("[]")).contains("must be an object"));
        let text = mistake(check(r#"{"source":{"tag":["a"]}}"#));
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
    fn mistakes_in_queries_name_the_parameter() {
        let text = mistake(read_query::<DeleteImagesQuery>(""));
        assert_eq!(text, "Missing query parameter 'image_digests'");
        let text = mistake(read_query::<ListEventsQuery>("limit=many"));
        assert!(text.contains("limit"), "{text}");
        let text = mistake(read_query::<ListImagesQuery>("history=perhaps"));
        assert!(text.contains("history") && text.contains("boolean"), "{text}");
        let long = format!("full_tag={}", "x".repeat(QUERY_BYTES_MAX));
        assert!(mistake(read_query::<ListImagesQuery>(&long)).contains("query exceeds the limit"));
    }
}
