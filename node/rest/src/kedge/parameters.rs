//! Parameters: raw values with a version as their entity tag.

use crate::frame::Server;
use crate::frame::dispatch::Handlers;
use crate::frame::errors::Failure;
use crate::frame::extract::{read_body, take_caller};
use axum::Json;
use axum::extract::{FromRequest, FromRequestParts, Request};
use axum::http::header::{CONTENT_TYPE, ETAG, IF_MATCH, IF_NONE_MATCH};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use kedge_api::kedge::parameters as api;
use kedge_api::kedge::parameters::{
    DeleteParameter, GetParameter, ListParameters, Operations, PARAMETER_BYTES_MAX, PutParameter,
};
use kedge_app::App;
use kedge_app::identity::Identity;
use kedge_model::cluster::Parameter;
use std::convert::Infallible;

const PREFER: HeaderName = HeaderName::from_static("prefer");

/// When the value was written, RFC 3339.
const LAST_UPDATED: HeaderName = HeaderName::from_static("kedge-last-updated");

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(list_parameters)
        .add(get_parameter)
        .add_http(put_parameter)
        .add_http(delete_parameter)
}

fn described(parameter: &Parameter, bytes: usize) -> api::Parameter {
    api::Parameter {
        name: parameter.name.clone(),
        version: parameter.version,
        bytes: bytes as u64,
        last_updated: parameter.last_updated.to_string(),
    }
}

fn tag(version: u64) -> HeaderValue {
    HeaderValue::from_str(&format!("\"{version}\"")).expect("digits and quotes are a header value")
}

/// What the headers expect of the version: `If-Match: "<version>"` or `If-None-Match: *`.
fn expectation(headers: &HeaderMap) -> Result<Option<u64>, Failure> {
    let malformed = |name: &str, form: &str| Failure::Malformed(format!("{name}: must be {form}"));
    let text = |name: HeaderName| headers.get(name).map(|value| value.to_str().unwrap_or_default());
    match (text(IF_MATCH), text(IF_NONE_MATCH)) {
        (None, None) => Ok(None),
        (None, Some("*")) => Ok(Some(0)),
        (None, Some(_)) => Err(malformed("If-None-Match", "*")),
        (Some(_), Some(_)) => {
            Err(Failure::Malformed("If-Match and If-None-Match are mutually exclusive".to_owned()))
        }
        (Some(tag), None) => {
            let digits = tag.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
            let version = digits.and_then(|digits| digits.parse::<u64>().ok());
            // 0 would mean that it must not exist, which is the other header's word.
            let version = version.filter(|version| *version > 0);
            version
                .map(Some)
                .ok_or_else(|| malformed("If-Match", "a single version number in double quotes"))
        }
    }
}

/// What a request expects of the version; see [`expectation`].
struct Expected(Option<u64>);

impl FromRequestParts<Server> for Expected {
    type Rejection = Failure;

    async fn from_request_parts(parts: &mut Parts, _: &Server) -> Result<Self, Failure> {
        expectation(&parts.headers).map(Self)
    }
}

/// Whether the client is content with an answer without a body: `Prefer: return=minimal` (RFC 7240,
/// section 4.2). Who writes often saves both sides a part of the work.
struct Minimal(bool);

impl FromRequestParts<Server> for Minimal {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &Server) -> Result<Self, Infallible> {
        let wishes = parts.headers.get_all(PREFER).iter().filter_map(|value| value.to_str().ok());
        let is_minimal = |wish: &str| wish.trim().eq_ignore_ascii_case("return=minimal");
        Ok(Self(wishes.flat_map(|wishes| wishes.split(',')).any(is_minimal)))
    }
}

/// The bytes of a value.
struct Value(Bytes);

impl FromRequest<Server> for Value {
    type Rejection = Failure;

    async fn from_request(request: Request, _: &Server) -> Result<Self, Failure> {
        read_body(request, PARAMETER_BYTES_MAX, "parameters").await.map(Self)
    }
}

async fn list_parameters(
    app: &App,
    caller: &Identity,
    ListParameters { query }: ListParameters,
) -> Result<api::ParameterList, Failure> {
    let listed = app.list_parameters(caller, query.prefix, query.after, query.limit);
    let page = listed.await?;
    let parameters = page.parameters.iter().map(|row| described(row, row.value.len())).collect();
    Ok(api::ParameterList { parameters, next: page.next })
}

async fn get_parameter(
    app: &App,
    caller: &Identity,
    GetParameter { name }: GetParameter,
) -> Result<Response, Failure> {
    let parameter = app.get_parameter(caller, &name)?;
    let written = HeaderValue::from_str(&parameter.last_updated.to_string());
    let mut response = parameter.value.into_response();
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/octet-stream"));
    headers.insert(ETAG, tag(parameter.version));
    if let Ok(written) = written {
        headers.insert(LAST_UPDATED, written);
    }
    Ok(response)
}

async fn put_parameter(
    app: &App,
    mut request: Request,
    PutParameter { name }: PutParameter,
) -> Result<Response, Failure> {
    let caller = &take_caller(&mut request)?;
    let bytes = value.len();
    let parameter = app.put_parameter(caller, &name, value.into(), expect).await?;
    let tag = tag(parameter.version);
    if is_minimal {
        return Ok((StatusCode::NO_CONTENT, [(ETAG, tag)]).into_response());
    }
    Ok(([(ETAG, tag)], Json(described(&parameter, bytes))).into_response())
}

async fn delete_parameter(
    app: &App,
    mut request: Request,
    DeleteParameter { name }: DeleteParameter,
) -> Result<(), Failure> {
    let caller = &take_caller(&mut request)?;
    app.delete_parameter(caller, &name, expect).await?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn expects(headers: &[(HeaderName, &'static str)]) -> Result<Option<u64>, ()> {
        let pairs =
            headers.iter().map(|(name, text)| (name.clone(), HeaderValue::from_static(text)));
        expectation(&pairs.collect()).map_err(|_| ())
    }

    #[test]
    fn conditions() {
        assert_eq!(expects(&[]), Ok(None));
        assert_eq!(expects(&[(IF_MATCH, "\"17\"")]), Ok(Some(17)));
        assert_eq!(expects(&[(IF_NONE_MATCH, "*")]), Ok(Some(0)));
        for bad in ["17", "*", "\"\"", "\"0\"", "\"1\", \"2\"", "W/\"1\"", "\"-1\""] {
            assert_eq!(expects(&[(IF_MATCH, bad)]), Err(()), "{bad}");
        }
        assert_eq!(expects(&[(IF_NONE_MATCH, "\"1\"")]), Err(()));
        assert_eq!(expects(&[(IF_MATCH, "\"1\""), (IF_NONE_MATCH, "*")]), Err(()));
    }
}
