//! Parameters: small, named, cluster-wide values. A parameter's version is its ETag, which allows
//! conditional writes.

use crate::Context;
use crate::error::AppError;
use crate::handler::{BINARY, Handlers, Request, Response};
use crate::identity::Identity;
use http::header::{ETAG, IF_MATCH, IF_NONE_MATCH};
use http::{HeaderMap, HeaderName, HeaderValue};
use kedge_api::kedge::parameters as api;
use kedge_api::kedge::parameters::{
    DeleteParameter, GetParameter, ListParameters, Operations, PARAMETER_BYTES_MAX, PutParameter,
};
use kedge_model::cluster::Parameter;
use kedge_model::command::{self, Command};
use kedge_model::limits::PAGE_ROWS_MAX;
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_state::parameter;
use kedge_state::row::StateError;

const PREFER: HeaderName = HeaderName::from_static("prefer");

/// The time of the last write, in RFC 3339 format.
const LAST_UPDATED: HeaderName = HeaderName::from_static("kedge-last-updated");

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(list_parameters)
        .add(get_parameter)
        .add_http(put_parameter)
        .add_http(delete_parameter)
}

fn api_parameter(parameter: &Parameter, bytes: usize) -> api::Parameter {
    api::Parameter {
        name: parameter.name.clone(),
        version: parameter.version,
        bytes: bytes as u64,
        last_updated: parameter.last_updated,
    }
}

fn etag(version: u64) -> HeaderValue {
    HeaderValue::from_str(&format!("\"{version}\"")).expect("digits and quotes are a header value")
}

/// Returns the version from `If-Match: "<version>"`, or 0 for `If-None-Match: *`, which requires
/// that the parameter does not exist.
fn expected_version(headers: &HeaderMap) -> Result<Option<u64>, AppError> {
    let malformed = |name: &str, form: &str| AppError::Malformed(format!("{name}: must be {form}"));
    let text = |name: HeaderName| headers.get(name).map(|value| value.to_str().unwrap_or_default());
    match (text(IF_MATCH), text(IF_NONE_MATCH)) {
        (None, None) => Ok(None),
        (None, Some("*")) => Ok(Some(0)),
        (None, Some(_)) => Err(malformed("If-None-Match", "*")),
        (Some(_), Some(_)) => {
            Err(AppError::Malformed("If-Match and If-None-Match are mutually exclusive".to_owned()))
        }
        (Some(etag), None) => {
            let digits = etag.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
            let version = digits.and_then(|digits| digits.parse::<u64>().ok());
            // Version 0 is reserved for `If-None-Match: *`.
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
    let preferences = headers.get_all(PREFER).iter().filter_map(|value| value.to_str().ok());
    let is_minimal = |preference: &str| preference.trim().eq_ignore_ascii_case("return=minimal");
    preferences.flat_map(|preferences| preferences.split(',')).any(is_minimal)
}

/// Converts a version conflict from 409 to 412, the status of a failed precondition.
fn precondition_error(error: AppError) -> AppError {
    if let AppError::Rejected(rejection) = &error
        && rejection.code == RejectionCode::VersionConflict
    {
        return AppError::refused(412, "version_conflict", rejection.message.clone());
    }
    error
}

fn parameter_not_found() -> AppError {
    Rejection::new(RejectionCode::ParameterNotFound, "parameter not found").into()
}

async fn list_parameters(
    cx: &Context,
    _: &Identity,
    ListParameters { query }: ListParameters,
) -> Result<api::ParameterList, AppError> {
    let api::ListParametersQuery { prefix, limit, after } = query;
    let limit = limit.map_or(PAGE_ROWS_MAX, |limit| limit as usize).clamp(1, PAGE_ROWS_MAX);
    let prefix = prefix.unwrap_or_default();
    let page = cx.read_blocking(move |handle| {
        handle.read(|view| {
            let mut found = Vec::new();
            // The scan starts after the prefix, so it omits a parameter with exactly that name.
            let is_first_page = after.as_ref().is_none_or(|after| *after < prefix);
            if is_first_page && !prefix.is_empty() {
                found.extend(parameter::parameter(view, &prefix)?);
            }
            let from = if is_first_page { Some(prefix.clone()) } else { after };
            let from = from.filter(|name| !name.is_empty());
            // An extra row shows whether there is another page.
            let row_limit = (limit + 1).min(PAGE_ROWS_MAX);
            let rows = parameter::parameters(view, from.as_deref(), row_limit)?;
            let is_truncated = rows.len() == row_limit;
            found.extend(rows);
            Ok::<_, StateError>((found, prefix, is_truncated))
        })
    });
    let (mut parameters, prefix, is_truncated) = page.await?;
    let before = parameters.len();
    parameters.retain(|parameter| parameter.name.starts_with(&prefix));
    let is_past_prefix = parameters.len() < before;
    let has_more = parameters.len() > limit || (is_truncated && !is_past_prefix);
    parameters.truncate(limit);
    let next = parameters.last().filter(|_| has_more).map(|parameter| parameter.name.clone());
    let parameters = parameters.iter().map(|row| api_parameter(row, row.value.len())).collect();
    Ok(api::ParameterList { parameters, next })
}

async fn get_parameter(
    cx: &Context,
    _: &Identity,
    GetParameter { name }: GetParameter,
) -> Result<Response, AppError> {
    let found = cx.handle().read(|view| parameter::parameter(view, &name))?;
    let parameter = found.ok_or_else(parameter_not_found)?;
    Ok(Response::bytes(BINARY, parameter.value)
        .with_header(ETAG, etag(parameter.version))
        .with_header(LAST_UPDATED, parameter.last_updated.to_string()))
}

async fn put_parameter(
    cx: &Context,
    mut request: Request,
    PutParameter { name }: PutParameter,
) -> Result<Response, AppError> {
    let caller = &request.take_caller()?;
    let expect = expected_version(&request.headers)?;
    let is_minimal = prefers_minimal(&request.headers);
    let value = request.read_body(PARAMETER_BYTES_MAX, "parameters").await?;
    // The command's response omits the value.
    let bytes = value.len();
    cx.allow_system(caller, Permission::UpdateSystemConfig)?;
    let command = Command::PutParameter { name, value: value.into(), expect };
    let response = cx.propose(caller.caller(), command).await.map_err(precondition_error)?;
    let command::Response::Parameter(parameter) = response else {
        return Err(AppError::unexpected("a parameter"));
    };
    let etag = etag(parameter.version);
    if is_minimal {
        return Ok(Response::empty(204).with_header(ETAG, etag));
    }
    Ok(Response::json(&api_parameter(&parameter, bytes))?.with_header(ETAG, etag))
}

async fn delete_parameter(
    cx: &Context,
    mut request: Request,
    DeleteParameter { name }: DeleteParameter,
) -> Result<(), AppError> {
    let caller = &request.take_caller()?;
    let expect = expected_version(&request.headers)?;
    cx.allow_system(caller, Permission::UpdateSystemConfig)?;
    let command = Command::DeleteParameter { name, expect };
    cx.propose(caller.caller(), command).await.map_err(precondition_error)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(headers: &[(HeaderName, &'static str)]) -> Result<Option<u64>, ()> {
        let pairs =
            headers.iter().map(|(name, text)| (name.clone(), HeaderValue::from_static(text)));
        expected_version(&pairs.collect()).map_err(|_| ())
    }

    #[test]
    fn parses_precondition_headers() {
        assert_eq!(parse(&[]), Ok(None));
        assert_eq!(parse(&[(IF_MATCH, "\"17\"")]), Ok(Some(17)));
        assert_eq!(parse(&[(IF_NONE_MATCH, "*")]), Ok(Some(0)));
        for bad in ["17", "*", "\"\"", "\"0\"", "\"1\", \"2\"", "W/\"1\"", "\"-1\""] {
            assert_eq!(parse(&[(IF_MATCH, bad)]), Err(()), "{bad}");
        }
        assert_eq!(parse(&[(IF_NONE_MATCH, "\"1\"")]), Err(()));
        assert_eq!(parse(&[(IF_MATCH, "\"1\""), (IF_NONE_MATCH, "*")]), Err(()));
    }
}
