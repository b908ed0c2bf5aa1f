//! Reads from Anchore's API. Responses stay untyped, because its versions differ in which fields
//! they have, and in how they write times and missing values.

use crate::exit::{Exit, Failure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use kedge_api::kedge::imports::HISTORY_START;
use kedge_api::operation::Operation;
use kedge_api::routes::Method;
use kedge_artifact::reference::Reference;
use kedge_artifact::time::Timestamp;
use kedge_client::{Client, Error, Request};
use serde_json::Value;
use std::time::Duration;

/// Further attempts after the client's own, for a long rate limit or a failing gateway.
const ATTEMPTS_MAX: u32 = 4;

/// The longest `Retry-After` that is followed.
const WAIT_MAX: Duration = Duration::from_secs(300);

const GATEWAY_WAIT: Duration = Duration::from_secs(1);

pub(super) struct Anchore(Client);

impl Anchore {
    pub(super) fn new(client: Client) -> Self {
        Self(client)
    }

    pub(super) fn url(&self) -> &str {
        self.0.node()
    }

    pub(super) fn in_account(&self, account: &str) -> Self {
        Self(self.0.in_account(account))
    }

    /// Sends a request. An operation that could change Anchore does not compile.
    pub(super) async fn bytes<O: Operation>(&self, operation: O) -> Result<Vec<u8>, Failure> {
        const { assert!(matches!(O::ROUTE.method, Method::Get)) };
        self.fetch(Request::new(operation)).await.map_err(|error| failure(O::ROUTE.path, error))
    }

    pub(super) async fn get(&self, operation: impl Operation) -> Result<Value, Failure> {
        serde_json::from_slice(&self.bytes(operation).await?).map_err(|error| {
            Failure::error(format!(
                "{} did not return JSON ({error}); pass the URL of the API, not of the UI",
                self.url()
            ))
        })
    }

    /// Returns the items of a list, with or without an envelope.
    pub(super) async fn list<O: Operation>(&self, operation: O) -> Result<Vec<Value>, Failure> {
        let mut response = self.get(operation).await?;
        let list = if response.is_object() { response["items"].take() } else { response };

        match list {
            Value::Array(items) => Ok(items),
            Value::Null => Ok(Vec::new()),
            Value::Bool(_) | Value::Number(_) | Value::String(_) | Value::Object(_) => Err(
                Failure::error(format!("Anchore's response to {} is not a list", O::ROUTE.path)),
            ),
        }
    }

    /// Like [`Self::list`], for a route that older versions lack.
    pub(super) async fn optional_list(
        &self,
        operation: impl Operation,
    ) -> Result<Vec<Value>, Failure> {
        match self.list(operation).await {
            Err(failure) if failure.exit == Exit::NotFound => Ok(Vec::new()),
            result => result,
        }
    }

    /// Like [`Self::get`], for a document that may not exist.
    pub(super) async fn optional(
        &self,
        operation: impl Operation,
    ) -> Result<Option<Value>, Failure> {
        match self.get(operation).await {
            Err(failure) if failure.exit == Exit::NotFound => Ok(None),
            result => result.map(Some),
        }
    }

    async fn fetch(&self, request: Request) -> Result<Vec<u8>, Error> {
        let mut attempt_count = 0;
        loop {
            let error = match self.0.fetch(request.clone()).await {
                Ok(response) => return Ok(response.bytes),
                Err(error) => error,
            };

            attempt_count += 1;
            match wait_after(&error).filter(|_| attempt_count <= ATTEMPTS_MAX) {
                Some(wait) => tokio::time::sleep(wait).await,
                None => return Err(error),
            }
        }
    }
}

fn wait_after(error: &Error) -> Option<Duration> {
    let Error::Refused(refusal) = error else { return None };

    match refusal.status {
        429 => refusal.retry_after.filter(|wait| *wait <= WAIT_MAX),
        502 | 504 => Some(GATEWAY_WAIT),
        _ => None,
    }
}

/// The usual hints are about a kedge node. A missing permission affects only its own request.
fn failure(route: &str, error: Error) -> Failure {
    let status = if let Error::Refused(refusal) = &error { refusal.status } else { 0 };
    let failure = Failure::from(error);

    let refusal = || format!("Anchore returned {status} for {route}: {}", failure.message);
    let (exit, message) = match status {
        401 => (Exit::Auth, "Anchore rejected the credentials; they may have expired".to_owned()),
        403 => (Exit::Error, refusal()),
        0 => (failure.exit, format!("Anchore: {}", failure.message)),
        _ => (failure.exit, refusal()),
    };
    Failure { exit, message, hint: None, ..failure }
}

/// Returns a field's text, or an empty one.
pub(super) fn text(object: &Value, field: &str) -> String {
    object[field].as_str().unwrap_or_default().to_owned()
}

/// Returns a field's time, unless it stands for an unknown one.
pub(super) fn time(object: &Value, field: &str) -> Option<Timestamp> {
    object[field].as_str()?.parse().ok().filter(|time| *time >= HISTORY_START)
}

/// Returns a tag as kedge stores it: with `library/` for an official image of Docker Hub.
pub(super) fn stored_tag(tag: &str) -> String {
    tag.parse::<Reference>().ok().and_then(|it| it.full_tag()).unwrap_or_else(|| tag.to_owned())
}

/// Decodes Base64, which may have line breaks. Returns `None` for an empty text.
pub(super) fn decoded(base64: &Value) -> Option<Vec<u8>> {
    let text = base64.as_str()?.replace(char::is_whitespace, "");
    STANDARD.decode(text).ok().filter(|bytes| !bytes.is_empty())
}

pub(super) fn items(list: &Value) -> &[Value] {
    list.as_array().map(Vec::as_slice).unwrap_or_default()
}

/// Converts an object to a request of the same API.
pub(super) fn convert<T: serde::de::DeserializeOwned>(object: &Value) -> Result<T, Failure> {
    serde_path_to_error::deserialize(without_nulls(object))
        .map_err(|error| Failure::error(format!("unexpected response from Anchore: {error}")))
}

pub(super) fn without_nulls(value: &Value) -> Value {
    match value {
        Value::Array(items) => items.iter().map(without_nulls).collect(),
        Value::Object(fields) => {
            let present = fields.iter().filter(|(_, value)| !value.is_null());
            present.map(|(key, value)| (key.clone(), without_nulls(value))).collect()
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => value.clone(),
    }
}
