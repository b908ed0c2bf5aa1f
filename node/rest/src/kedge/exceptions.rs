//! Exceptions of an account.

use crate::anchore::search::looked_at;
use crate::frame::dispatch::Handlers;
use crate::frame::errors::Failure;
use crate::frame::extract::time;
use crate::kedge::search::vulnerable_image;
use kedge_api::kedge::exceptions as api;
use kedge_api::kedge::exceptions::{
    DeleteException, ListExceptions, Operations, PreviewException, PutException,
};
use kedge_app::App;
use kedge_app::exceptions::{NewException, scope};
use kedge_app::identity::Identity;
use kedge_model::exception::{Exception, Scope, Subject};

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(list_exceptions)
        .add(put_exception)
        .add(preview_exception)
        .add(delete_exception)
}

fn subject(given: api::ExceptionSubject) -> Result<Subject, Failure> {
    let api::ExceptionSubject { vulnerability, package, image, repository } = given;
    Ok(Subject {
        scope: scope(image.as_deref(), repository)?,
        vulnerability,
        package: package.unwrap_or_default(),
    })
}

fn exception(app: &App, row: Exception) -> api::Exception {
    let active = app.is_exception_active(&row);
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
    app: &App,
    caller: &Identity,
    _: ListExceptions,
) -> Result<api::ExceptionList, Failure> {
    let rows = app.list_exceptions(caller)?;
    let exceptions = rows.into_iter().map(|row| exception(app, row)).collect();
    Ok(api::ExceptionList { exceptions })
}

async fn put_exception(
    app: &App,
    caller: &Identity,
    PutException { body }: PutException,
) -> Result<api::Exception, Failure> {
    let api::ExceptionRequest { subject: given, reason, owner, expires_at } = body;
    let new = NewException {
        subject: subject(given)?,
        reason,
        owner,
        expires_at: expires_at.map(|text| time("expires_at", &text)).transpose()?,
    };
    let row = app.put_exception(caller, new).await?;
    Ok(exception(app, row))
}

async fn preview_exception(
    app: &App,
    caller: &Identity,
    PreviewException { body }: PreviewException,
) -> Result<api::ExceptionPreview, Failure> {
    let found = app.preview_exception(caller, &subject(body)?).await?;
    Ok(api::ExceptionPreview {
        images: found.images.iter().map(vulnerable_image).collect(),
        has_more: found.is_more,
        looked_at: looked_at(found.indexed),
    })
}

async fn delete_exception(
    app: &App,
    caller: &Identity,
    DeleteException { id }: DeleteException,
) -> Result<(), Failure> {
    app.delete_exception(caller, &id).await?;
    Ok(())
}
