//! Exceptions, which suppress findings as accepted risks.

use crate::Context;
use crate::error::AppError;
use crate::findings::list::{Reader, UPDATING};
use crate::findings::search;
use crate::findings::search::anchore::to_search_coverage;
use crate::findings::search::kedge::vulnerable_image;
use crate::handler::{Handlers, time};
use crate::identity::Identity;
use kedge_api::kedge::exceptions as api;
use kedge_api::kedge::exceptions::{
    DeleteException, ListExceptions, Operations, PreviewException, PutException,
};
use kedge_artifact::digest::Digest;
use kedge_model::exception::{Answer, Change, Exception, Scope, Subject};
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_state::exception as state;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(list_exceptions)
        .add(put_exception)
        .add(preview_exception)
        .add(delete_exception)
}

async fn list_exceptions(
    cx: &Context,
    caller: &Identity,
    _: ListExceptions,
) -> Result<api::ExceptionList, AppError> {
    let mut rows = cx.handle().read(|view| state::list(view, &caller.account))?;
    rows.sort_by_cached_key(|it| {
        (it.expires_at.is_none(), it.expires_at, it.subject.vulnerability.clone())
    });
    let exceptions = rows.into_iter().map(|row| to_api(cx, row)).collect();
    Ok(api::ExceptionList { exceptions })
}

/// Creates an exception, or replaces the exception with the same subject.
async fn put_exception(
    cx: &Context,
    caller: &Identity,
    PutException { body }: PutException,
) -> Result<api::Exception, AppError> {
    let api::ExceptionRequest { subject, reason, owner, expires_at } = body;
    let subject = parse_subject(subject)?;
    let expires_at = expires_at.map(|text| time("expires_at", &text)).transpose()?;
    check_package(&subject.package)?;
    let change = Change::Put {
        account: caller.account.clone(),
        subject,
        reason,
        owner: owner.unwrap_or_else(|| caller.user.clone()),
        expires_at,
        images: Vec::new(),
    };
    match cx.change(caller.caller(), change).await? {
        Answer::Exception(exception) => Ok(to_api(cx, *exception)),
        Answer::Done => Err(AppError::unexpected("an exception")),
    }
}

async fn preview_exception(
    cx: &Context,
    caller: &Identity,
    PreviewException { body }: PreviewException,
) -> Result<api::ExceptionPreview, AppError> {
    let subject = parse_subject(body)?;
    check_package(&subject.package)?;

    let estate = cx.system().estate();
    let account = &caller.account;
    let assets = Reader::of_caller(cx, caller).await?.assets;
    let (images, unchecked_images) = estate.covered(account, &subject).await?;
    let (sources, unchecked_sources) =
        estate.covered_sources(account, &subject, assets.clone()).await?;
    let found = search::with_tags(cx, images.matches).await?;
    let rows = found.images.iter().map(|row| {
        let digest = &row.0.image.digest;
        vulnerable_image(row, &images.assets[digest], assets.containers.contains_key(digest))
    });
    let rows = rows.collect();

    let mut warnings = Vec::new();
    for (kind, count) in [("images", unchecked_images), ("sources and SBOMs", unchecked_sources)] {
        if count > 0 {
            warnings.push(format!("{kind} that could not be checked: {count}"));
        }
    }
    if images.coverage.is_updating {
        warnings.push(UPDATING.to_owned());
    }
    warnings.extend(estate.scope_warning(account, &subject.scope, assets).await?);

    Ok(api::ExceptionPreview {
        sources,
        warnings,
        images: rows,
        has_more: found.has_more,
        looked_at: to_search_coverage(found.indexed),
    })
}

async fn delete_exception(
    cx: &Context,
    caller: &Identity,
    DeleteException { id }: DeleteException,
) -> Result<(), AppError> {
    let found = cx.handle().read(|view| state::get(view, &caller.account, &id))?;
    let missing = || Rejection::new(RejectionCode::ExceptionNotFound, "exception not found");
    found.ok_or_else(missing)?;

    let change = Change::Delete { account: caller.account.clone(), id, images: Vec::new() };
    cx.change(caller.caller(), change).await?;
    Ok(())
}

fn to_api(cx: &Context, row: Exception) -> api::Exception {
    let active = row.is_active_at(cx.now());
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

fn parse_subject(subject: api::ExceptionSubject) -> Result<Subject, AppError> {
    let api::ExceptionSubject { vulnerability, package, image, repository } = subject;
    Ok(Subject {
        scope: parse_scope(image.as_deref(), repository)?,
        vulnerability,
        package: package.unwrap_or_default(),
    })
}

fn parse_scope(image: Option<&str>, repository: Option<String>) -> Result<Scope, AppError> {
    match (image, repository) {
        (Some(_), Some(_)) => {
            Err(AppError::invalid("specify either an image or a repository, not both"))
        }
        (Some(digest), None) => {
            let digest: Result<Digest, _> = digest.parse();
            let digest = digest.map_err(|error| AppError::invalid(format!("image: {error}")))?;
            Ok(Scope::Image(digest))
        }
        (None, Some(repository)) => Ok(Scope::Repository(repository)),
        (None, None) => Ok(Scope::Account),
    }
}

fn check_package(text: &str) -> Result<(), AppError> {
    if text.is_empty() || kedge_artifact::purl::package(text).is_some() {
        return Ok(());
    }
    Err(AppError::invalid("package: expected a package URL (pkg:TYPE/NAME)"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scopes() {
        assert_eq!(parse_scope(None, None).unwrap(), Scope::Account);
        let repository = "q.io/team/app".to_owned();
        let found = parse_scope(None, Some(repository.clone())).unwrap();
        assert_eq!(found, Scope::Repository(repository.clone()));
        let digest = Digest::of(b"image");
        assert_eq!(parse_scope(Some(&digest.to_string()), None).unwrap(), Scope::Image(digest));
        for bad in [parse_scope(Some("latest"), None), parse_scope(Some("x"), Some(repository))] {
            assert_eq!(bad.unwrap_err().status(), 400);
        }
    }

    #[test]
    fn packages_are_package_urls() {
        assert!(check_package("").is_ok() && check_package("pkg:deb/debian/openssl").is_ok());
        assert_eq!(check_package("openssl").unwrap_err().status(), 400);
    }
}
