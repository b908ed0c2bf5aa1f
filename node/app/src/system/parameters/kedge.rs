//! Parameters: raw values with a version as their entity tag.

use crate::Context;
use crate::error::AppError;
use crate::handler::BINARY;
use crate::handler::{Handlers, Request, Response};
use crate::identity::Identity;
use crate::system::parameters;
use http::header::{ETAG, IF_MATCH, IF_NONE_MATCH};
use http::{HeaderMap, HeaderName, HeaderValue};
use kedge_api::kedge::parameters as api;
use kedge_api::kedge::parameters::{
    DeleteParameter, GetParameter, ListParameters, Operations, PARAMETER_BYTES_MAX, PutParameter,
};
use kedge_model::cluster::Parameter;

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
        last_updated: parameter.last_updated,
    }
}

fn tag(version: u64) -> HeaderValue {
    HeaderValue::from_str(&format!("\"{version}\"")).expect("digits and quotes are a header value")
}

/// What the headers expect of the version: `If-Match: "<version>"` or `If-None-Match: *`.
fn expectation(headers: &HeaderMap) -> Result<Option<u64>, AppError> {
    let malformed = |name: &str, form: &str| AppError::Malformed(format!("{name}: must be {form}"));
    let text = |name: HeaderName| headers.get(name).map(|value| value.to_str().unwrap_or_default());
    match (text(IF_MATCH), text(IF_NONE_MATCH)) {
        (None, None) => Ok(None),
        (None, Some("*")) => Ok(Some(0)),
        (None, Some(_)) => Err(malformed("If-None-Match", "*")),
        (Some(_), Some(_)) => {
            Err(AppError::Malformed("If-Match and If-None-Match are mutually exclusive".to_owned()))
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

/// Returns true if the request has `Prefer: return=minimal` (RFC 7240, section 4.2). Omitting the
/// response body saves work for clients that write often.
fn prefers_minimal(headers: &HeaderMap) -> bool {
    let wishes = headers.get_all(PREFER).iter().filter_map(|value| value.to_str().ok());
    let is_minimal = |wish: &str| wish.trim().eq_ignore_ascii_case("return=minimal");
    wishes.flat_map(|wishes| wishes.split(',')).any(is_minimal)
}

async fn list_parameters(
    cx: &Context,
    caller: &Identity,
    ListParameters { query }: ListParameters,
) -> Result<api::ParameterList, AppError> {
    let api::ListParametersQuery { prefix, limit, after } = query;
    let listed = parameters::list_parameters(cx, caller, prefix, after, limit);
    let page = listed.await?;
    let parameters = page.parameters.iter().map(|row| described(row, row.value.len())).collect();
    Ok(api::ParameterList { parameters, next: page.next })
}

async fn get_parameter(
    cx: &Context,
    caller: &Identity,
    GetParameter { name }: GetParameter,
) -> Result<Response, AppError> {
    let parameter = parameters::get_parameter(cx, caller, &name)?;
    Ok(Response::bytes(BINARY, parameter.value)
        .with_header(ETAG, tag(parameter.version))
        .with_header(LAST_UPDATED, parameter.last_updated.to_string()))
}

async fn put_parameter(
    cx: &Context,
    mut request: Request,
    PutParameter { name }: PutParameter,
) -> Result<Response, AppError> {
    let caller = &request.take_caller()?;
    let expect = expectation(&request.headers)?;
    let is_minimal = prefers_minimal(&request.headers);
    let value = request.read_body(PARAMETER_BYTES_MAX, "parameters").await?;
    let bytes = value.len();
    let parameter = parameters::put_parameter(cx, caller, &name, value.into(), expect).await?;
    let tag = tag(parameter.version);
    if is_minimal {
        return Ok(Response::empty(204).with_header(ETAG, tag));
    }
    Ok(Response::json(&described(&parameter, bytes))?.with_header(ETAG, tag))
}

async fn delete_parameter(
    cx: &Context,
    mut request: Request,
    DeleteParameter { name }: DeleteParameter,
) -> Result<(), AppError> {
    let caller = &request.take_caller()?;
    let expect = expectation(&request.headers)?;
    parameters::delete_parameter(cx, caller, &name, expect).await?;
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
