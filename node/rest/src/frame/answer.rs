//! Serializes responses. Those with thousands of findings, packages or files are built and serialized
//! on a blocking thread.

use crate::frame::errors::{Failure, status};
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::marker::PhantomData;

/// A value of type `T` as JSON.
pub(crate) struct Serialized<T>(Vec<u8>, PhantomData<fn() -> T>);

impl<T: Serialize> Serialized<T> {
    pub(crate) fn of(value: &T) -> Result<Self, Failure> {
        Ok(Self(serde_json::to_vec(value).map_err(unwritable)?, PhantomData))
    }
}

impl<T> Serialized<T> {
    pub(crate) fn into_bytes(self) -> Vec<u8> {
        self.0
    }
}

impl<T> IntoResponse for Serialized<T> {
    fn into_response(self) -> Response {
        json(200, self.0)
    }
}

pub(crate) fn json(code: u16, bytes: Vec<u8>) -> Response {
    (status(code), [(CONTENT_TYPE, "application/json")], bytes).into_response()
}

/// Builds a response and serializes it on a blocking thread.
pub(crate) async fn large<T: Serialize + 'static>(
    build: impl FnOnce() -> Result<T, Failure> + Send + 'static,
) -> Result<Serialized<T>, Failure> {
    let span = tracing::Span::current();
    let task = kedge_task::spawn_blocking(move || span.in_scope(|| Serialized::of(&build()?)));
    // The task fails only if it panics.
    task.await.map_err(|_| Failure::Panicked)?
}

fn unwritable(error: serde_json::Error) -> Failure {
    tracing::error!(%error, "failed to serialize response");
    Failure::Panicked
}

/// Turns a value of the engines into the words of the interface, where both have the same form.
pub(crate) fn convert<A, B>(value: &A) -> Result<B, Failure>
where
    A: Serialize,
    B: DeserializeOwned,
{
    let broken = |error: serde_json::Error| {
        tracing::error!(%error, "failed to convert result to its API type");
        Failure::Panicked
    };
    serde_json::from_value(serde_json::to_value(value).map_err(broken)?).map_err(broken)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn answers_and_failures_arrive() {
        let response = large(|| Ok(["a"])).await.unwrap().into_response();
        assert_eq!(response.headers()[CONTENT_TYPE], "application/json");
        let body = axum::body::to_bytes(response.into_body(), 100).await.unwrap();
        assert_eq!(&body[..], br#"["a"]"#);
        let failed = large(|| Err::<(), _>(Failure::Malformed("bad".to_owned()))).await;
        assert!(matches!(failed, Err(Failure::Malformed(_))));
        let panicked = large(|| -> Result<(), Failure> { panic!("on purpose") }).await;
        assert!(matches!(panicked, Err(Failure::Panicked)));
    }
}
