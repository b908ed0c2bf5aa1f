//! Exceptions: an account's accepted risks.

use crate::apply::{Result, Work, reject};
use crate::row::{self, StateError, at, rows};
use crate::{refresh, triage, waiver};
use kedge_artifact::digest::Digest;
use kedge_model::exception::{Answer, Change, Exception, Scope, Subject};
use kedge_model::limits::{
    EXCEPTION_IMAGES_MAX, EXCEPTION_TEXT_BYTES_MAX, EXCEPTIONS_MAX, PACKAGE_URL_BYTES_MAX,
    VULNERABILITY_ID_BYTES_MAX,
};
use kedge_model::message;
use kedge_model::rejection::RejectionCode;
use kedge_model::tokens::AccountName;
use kedge_model::waiver::WaiverId;
use kedge_storage::kv::View;

rows! {
    Exception => Exceptions, 1, "exception", [];
}

/// Returns an account's exceptions, including expired exceptions.
pub fn list(
    view: &dyn View,
    account: &AccountName,
) -> std::result::Result<Vec<Exception>, StateError> {
    row::all(view, &at::exceptions(account))
}

pub fn get(
    view: &dyn View,
    account: &AccountName,
    id: &str,
) -> std::result::Result<Option<Exception>, StateError> {
    row::get(view, at::exception(account, id))
}

pub(crate) fn apply(work: &mut Work<'_, '_>, change: &Change) -> Result<Answer> {
    let (Change::Put { account, images, .. }
    | Change::Delete { account, images, .. }
    | Change::End { account, images, .. }) = change;
    if images.len() > EXCEPTION_IMAGES_MAX {
        return reject(
            RejectionCode::Limit,
            message::too_many_affected_images(&EXCEPTION_IMAGES_MAX),
        );
    }
    let answer = match change {
        Change::Put { subject, reason, owner, expires_at, .. } => {
            triage::check_no_approval(work, account)?;
            check(subject, [reason, owner])?;
            if expires_at.is_some_and(|end| end <= work.at()) {
                return reject(RejectionCode::Invalid, message::expiry_in_past());
            }
            let exception = Exception {
                account: account.clone(),
                id: subject.id(),
                subject: subject.clone(),
                reason: reason.clone(),
                owner: owner.clone(),
                expires_at: *expires_at,
                is_ended: false,
                created_at: work.at(),
                created_by: triage::author(work),
            };
            put(work, exception)?
        }
        Change::Delete { id, .. } => {
            existing(work, account, id)?;
            row::delete(&mut work.txn, at::exception(account, id))?;
            Answer::Done
        }
        Change::End { id, .. } => {
            let exception = existing(work, account, id)?;
            if exception.is_active_at(work.at()) {
                return reject(RejectionCode::Invalid, message::exception_still_active());
            }
            let exception = Exception { is_ended: true, ..exception };
            row::put(&mut work.txn, at::exception(account, id), &exception)?;
            Answer::Exception(Box::new(exception))
        }
    };
    queue_reevaluations(work, account, images)?;
    Ok(answer)
}

fn check(subject: &Subject, texts: [&String; 2]) -> Result<()> {
    let within = |what: &str, length: usize, most: usize, name: &str| {
        if (1..=most).contains(&length) {
            return Ok(());
        }
        reject(RejectionCode::Limit, message::exception_field_length(&what, &most, &name))
    };
    let id_bytes = subject.vulnerability.len();
    within("vulnerability", id_bytes, VULNERABILITY_ID_BYTES_MAX, "VULNERABILITY_ID_BYTES_MAX")?;
    // An empty package matches all packages.
    let package_bytes = subject.package.len().max(1);
    within("package", package_bytes, PACKAGE_URL_BYTES_MAX, "PACKAGE_URL_BYTES_MAX")?;
    if let Scope::Repository(name) = &subject.scope {
        within("repository", name.len(), PACKAGE_URL_BYTES_MAX, "PACKAGE_URL_BYTES_MAX")?;
    }
    for (what, text) in ["reason", "owner"].into_iter().zip(texts) {
        let length = text.trim().len();
        within(what, length, EXCEPTION_TEXT_BYTES_MAX, "EXCEPTION_TEXT_BYTES_MAX")?;
    }
    Ok(())
}

fn put(work: &mut Work<'_, '_>, exception: Exception) -> Result<Answer> {
    let account = &exception.account;
    let place = at::exception(account, &exception.id);
    let is_new = row::get::<Exception>(&work.txn, place.clone())?.is_none();
    let known = row::keys(&work.txn, &at::exceptions(account), EXCEPTIONS_MAX)?;
    if is_new && known.len() >= EXCEPTIONS_MAX {
        return reject(RejectionCode::Limit, message::too_many_exceptions(&EXCEPTIONS_MAX));
    }
    waiver::drop_review(work, account, &WaiverId::Exception(exception.id.clone()))?;
    row::put(&mut work.txn, place, &exception)?;
    Ok(Answer::Exception(Box::new(exception)))
}

fn existing(work: &Work<'_, '_>, account: &AccountName, id: &str) -> Result<Exception> {
    match get(&work.txn, account, id)? {
        Some(exception) => Ok(exception),
        None => reject(RejectionCode::ExceptionNotFound, message::exception_not_found()),
    }
}

fn queue_reevaluations(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    images: &[Digest],
) -> Result<()> {
    images.iter().try_for_each(|digest| refresh::queue_reevaluation(work, account, digest))
}
