//! Small named values of the whole system, changed conditionally.

pub(crate) mod kedge;

use crate::Context;
use crate::error::AppError;
use crate::identity::Identity;
use kedge_model::cluster::Parameter;
use kedge_model::command::{Command, Response};
use kedge_model::limits::PAGE_ROWS_MAX;
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_state::parameter;
use kedge_state::row::StateError;

/// A page of parameters by name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ParameterPage {
    /// The parameters.
    pub parameters: Vec<Parameter>,
    /// What to pass as `after` for the next page.
    pub next: Option<String>,
}

/// The state says 409; a request with a condition is answered with the status of a failed one.
fn conditional(error: AppError) -> AppError {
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

/// A parameter with its value.
///
/// # Errors
/// 403, 404.
pub(crate) fn get_parameter(
    cx: &Context,
    caller: &Identity,
    name: &str,
) -> Result<Parameter, AppError> {
    cx.allow_system(caller, Permission::GetSystemConfig)?;
    let found = cx.handle().read(|view| parameter::parameter(view, name))?;
    found.ok_or_else(parameter_not_found)
}

/// Parameters by name, those that begin with `prefix`.
///
/// # Errors
/// 403.
pub(crate) async fn list_parameters(
    cx: &Context,
    caller: &Identity,
    prefix: Option<String>,
    after: Option<String>,
    limit: Option<u32>,
) -> Result<ParameterPage, AppError> {
    cx.allow_system(caller, Permission::GetSystemConfig)?;
    let limit = limit.map_or(PAGE_ROWS_MAX, |limit| limit as usize).clamp(1, PAGE_ROWS_MAX);
    let prefix = prefix.unwrap_or_default();
    let page = cx.read_blocking(move |handle| {
        handle.read(|view| {
            let mut found = Vec::new();
            // Names after the prefix follow the parameter that has just this name.
            let begins = after.as_ref().is_none_or(|after| *after < prefix);
            if begins && !prefix.is_empty() {
                found.extend(parameter::parameter(view, &prefix)?);
            }
            let from = if begins { Some(prefix.clone()) } else { after };
            let from = from.filter(|name| !name.is_empty());
            // One more than wanted tells whether there is another page.
            let asked = (limit + 1).min(PAGE_ROWS_MAX);
            let rows = parameter::parameters(view, from.as_deref(), asked)?;
            let cut = rows.len() == asked;
            found.extend(rows);
            Ok::<_, StateError>((found, prefix, cut))
        })
    });
    let (mut parameters, prefix, cut) = page.await?;
    let before = parameters.len();
    parameters.retain(|parameter| parameter.name.starts_with(&prefix));
    let left_prefix = parameters.len() < before;
    let more = parameters.len() > limit || (cut && !left_prefix);
    parameters.truncate(limit);
    let next = parameters.last().filter(|_| more).map(|parameter| parameter.name.clone());
    Ok(ParameterPage { parameters, next })
}

/// Sets a parameter; with `expect` only if it has this version now, 0 meaning that it must not
/// exist. The answer has no value: the caller knows it.
///
/// # Errors
/// 400 for a bad name or a value over its limit, 403, 412 when somebody else was faster.
pub(crate) async fn put_parameter(
    cx: &Context,
    caller: &Identity,
    name: &str,
    value: Vec<u8>,
    expect: Option<u64>,
) -> Result<Parameter, AppError> {
    cx.allow_system(caller, Permission::UpdateSystemConfig)?;
    let command = Command::PutParameter { name: name.to_owned(), value, expect };
    let answer = cx.propose(caller.caller(), command).await.map_err(conditional)?;
    let Response::Parameter(parameter) = answer else {
        return Err(AppError::unexpected("a parameter"));
    };
    Ok(*parameter)
}

/// Removes a parameter; with `expect` only if it has this version now.
///
/// # Errors
/// 403, 404, 412 when somebody else changed it.
pub(crate) async fn delete_parameter(
    cx: &Context,
    caller: &Identity,
    name: &str,
    expect: Option<u64>,
) -> Result<(), AppError> {
    cx.allow_system(caller, Permission::UpdateSystemConfig)?;
    let command = Command::DeleteParameter { name: name.to_owned(), expect };
    cx.propose(caller.caller(), command).await.map_err(conditional)?;
    Ok(())
}
