//! Exceptions: findings that somebody takes responsibility for.

pub(crate) mod kedge;

use crate::Context;
use crate::error::AppError;
use crate::findings::search;
use crate::findings::search::FoundImages;
use crate::identity::Identity;
use kedge_actors::estate::{Occurrence, OutdatedImages};
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::command::entities::{Answer, Change};
use kedge_model::command::{Command, Response};
use kedge_model::exception::{self, Exception, Scope, Subject};
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_state::exception as state;

/// An exception to be made.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct NewException {
    /// What it is about.
    pub subject: Subject,
    /// Why the risk is accepted.
    pub reason: String,
    /// Who answers for it; whoever makes it when absent.
    pub owner: Option<String>,
    /// When it stops to count.
    pub expires_at: Option<Timestamp>,
}

/// The scope with these parts: an image, a repository, or everything.
///
/// # Errors
/// 400 when both are named, or the digest is none.
pub(crate) fn scope(image: Option<&str>, repository: Option<String>) -> Result<Scope, AppError> {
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

/// Whether an exception may name this package.
fn check_package(text: &str) -> Result<(), AppError> {
    if text.is_empty() || kedge_artifact::purl::package(text).is_some() {
        return Ok(());
    }
    Err(AppError::invalid("package: expected a package URL (pkg:TYPE/NAME)"))
}

/// The exceptions of the account, those that end first before the others.
///
/// # Errors
/// 403.
pub(crate) fn list_exceptions(cx: &Context, caller: &Identity) -> Result<Vec<Exception>, AppError> {
    cx.allow(caller, Permission::ListVulnAnnotations)?;
    let mut all = cx.handle().read(|view| state::list(view, &caller.account))?;
    all.sort_by_cached_key(|it| {
        (it.expires_at.is_none(), it.expires_at, it.subject.vulnerability.clone())
    });
    Ok(all)
}

/// Whether an exception counts now.
pub(crate) fn is_exception_active(cx: &Context, exception: &Exception) -> bool {
    exception.is_active_at(cx.now())
}

/// The findings that an exception would cover.
///
/// # Errors
/// 400 for a package that is no package URL, 403.
pub(crate) async fn preview_exception(
    cx: &Context,
    caller: &Identity,
    subject: &Subject,
) -> Result<FoundImages<Occurrence>, AppError> {
    cx.allow(caller, Permission::ListImages)?;
    check_package(&subject.package)?;
    let found = cx.system().estate().covered(&caller.account, subject).await?;
    search::with_tags(cx, found).await
}

/// Makes an exception, or replaces the one about the same thing. Findings and verdicts heed it from
/// now on.
///
/// # Errors
/// 400 for a package that is no package URL and over a limit, 403.
pub(crate) async fn put_exception(
    cx: &Context,
    caller: &Identity,
    new: NewException,
) -> Result<Exception, AppError> {
    cx.allow(caller, Permission::CreateVulnAnnotation)?;
    let NewException { subject, reason, owner, expires_at } = new;
    check_package(&subject.package)?;
    let OutdatedImages { first: images, rest } =
        cx.system().estate().affected_by(&caller.account, &subject).await?;
    let change = exception::Change::Put {
        account: caller.account.clone(),
        subject,
        reason,
        owner: owner.unwrap_or_else(|| caller.user.clone()),
        expires_at,
        images,
    };
    let answer = change_exception(cx, caller, change).await?;
    judge_rest(cx, caller, &rest).await;
    match answer {
        exception::Answer::Exception(exception) => Ok(*exception),
        exception::Answer::Done => Err(AppError::unexpected("an exception")),
    }
}

/// Deletes an exception: what it covered counts again.
///
/// # Errors
/// 403, 404.
pub(crate) async fn delete_exception(
    cx: &Context,
    caller: &Identity,
    id: &str,
) -> Result<(), AppError> {
    cx.allow(caller, Permission::DeleteVulnAnnotation)?;
    let found = cx.handle().read(|view| state::get(view, &caller.account, id))?;
    let missing = || Rejection::new(RejectionCode::ExceptionNotFound, "exception not found");
    let subject = found.ok_or_else(missing)?.subject;
    let OutdatedImages { first: images, rest } =
        cx.system().estate().affected_by(&caller.account, &subject).await?;
    let (account, id) = (caller.account.clone(), id.to_owned());
    change_exception(cx, caller, exception::Change::Delete { account, id, images }).await?;
    judge_rest(cx, caller, &rest).await;
    Ok(())
}

/// Has the images judged anew that the command of a change had no room for. The change is made, so a
/// failure is not its answer: these verdicts are then renewed when somebody asks.
pub(crate) async fn judge_rest(cx: &Context, caller: &Identity, images: &[Digest]) {
    let account = &caller.account;
    if let Err(error) = cx.system().estate().queue_evaluations(account, images).await {
        tracing::warn!(%account, %error, "failed to queue policy evaluations");
    }
}

async fn change_exception(
    cx: &Context,
    caller: &Identity,
    change: exception::Change,
) -> Result<exception::Answer, AppError> {
    let command = Command::Entity(Box::new(Change::Exception(change)));
    let response = cx.propose(caller.caller(), command).await?;
    if let Response::Entity(answer) = response
        && let Answer::Exception(answer) = *answer
    {
        return Ok(answer);
    }
    Err(AppError::unexpected("an exception"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scopes() {
        assert_eq!(scope(None, None).unwrap(), Scope::Account);
        let repository = "q.io/team/app".to_owned();
        let found = scope(None, Some(repository.clone())).unwrap();
        assert_eq!(found, Scope::Repository(repository.clone()));
        let digest = Digest::of(b"image");
        assert_eq!(scope(Some(&digest.to_string()), None).unwrap(), Scope::Image(digest));
        for bad in [scope(Some("latest"), None), scope(Some("x"), Some(repository))] {
            assert_eq!(bad.unwrap_err().status(), 400);
        }
    }

    #[test]
    fn packages_are_package_urls() {
        assert!(check_package("").is_ok() && check_package("pkg:deb/debian/openssl").is_ok());
        assert_eq!(check_package("openssl").unwrap_err().status(), 400);
    }
}
