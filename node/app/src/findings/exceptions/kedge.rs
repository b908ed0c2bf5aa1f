//! Exceptions of an account.

use crate::Context;
use crate::error::AppError;
use crate::findings::exceptions;
use crate::findings::exceptions::{NewException, scope};
use crate::findings::search::anchore::looked_at;
use crate::findings::search::kedge::vulnerable_image;
use crate::handler::{Handlers, time};
use crate::identity::Identity;
use kedge_api::kedge::exceptions as api;
use kedge_api::kedge::exceptions::{
    DeleteException, ListExceptions, Operations, PreviewException, PutException,
};
use kedge_model::exception::{Exception, Scope, Subject};

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(list_exceptions)
        .add(put_exception)
        .add(preview_exception)
        .add(delete_exception)
}

fn subject(given: api::ExceptionSubject) -> Result<Subject, AppError> {
    let api::ExceptionSubject { vulnerability, package, image, repository } = given;
    Ok(Subject {
        scope: scope(image.as_deref(), repository)?,
        vulnerability,
        package: package.unwrap_or_default(),
    })
}

fn exception(cx: &Context, row: Exception) -> api::Exception {
    let active = exceptions::is_exception_active(cx, &row);
    let Subject { vulnerability, package, scope } = row.subject;
    let (image, repository) = match scope {
        Scope::Account => (None, None),
        Scope::Repository(name) => (None, Some(name)),
        Scope::Image(digest) => (Some(digest.to_string()), None),
    };
    let package = Some(package).filter(|package| !package.is_empty());
    api::Exception {
        id: row.id,
        subject: api::ExceptionSubject { vulnerability, package, image, repository },
        reason: row.reason,
        owner: row.owner,
        expires_at: row.expires_at,
        active,
        created_at: row.created_at,
        created_by: row.created_by,
    }
}

async fn list_exceptions(
    cx: &Context,
    caller: &Identity,
    _: ListExceptions,
) -> Result<api::ExceptionList, AppError> {
    let rows = exceptions::list_exceptions(cx, caller)?;
    let exceptions = rows.into_iter().map(|row| exception(cx, row)).collect();
    Ok(api::ExceptionList { exceptions })
}

async fn put_exception(
    cx: &Context,
    caller: &Identity,
    PutException { body }: PutException,
) -> Result<api::Exception, AppError> {
    let api::ExceptionRequest { subject: given, reason, owner, expires_at } = body;
    let new = NewException {
        subject: subject(given)?,
        reason,
        owner,
        expires_at: expires_at.map(|text| time("expires_at", &text)).transpose()?,
    };
    let row = exceptions::put_exception(cx, caller, new).await?;
    Ok(exception(cx, row))
}

async fn preview_exception(
    cx: &Context,
    caller: &Identity,
    PreviewException { body }: PreviewException,
) -> Result<api::ExceptionPreview, AppError> {
    let found = exceptions::preview_exception(cx, caller, &subject(body)?).await?;
    Ok(api::ExceptionPreview {
        images: found.images.iter().map(vulnerable_image).collect(),
        has_more: found.is_more,
        looked_at: looked_at(found.indexed),
    })
}

async fn delete_exception(
    cx: &Context,
    caller: &Identity,
    DeleteException { id }: DeleteException,
) -> Result<(), AppError> {
    exceptions::delete_exception(cx, caller, &id).await?;
    Ok(())
}
