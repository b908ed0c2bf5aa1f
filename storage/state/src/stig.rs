//! STIG evaluations of images.

use crate::apply::{Result, Work, reject};
use crate::refresh;
use crate::row::{self, StateError, at, rows};
use kedge_artifact::digest::Digest;
use kedge_model::image::Image;
use kedge_model::limits::{STIG_PROFILE_BYTES_MAX, STIGS_PER_IMAGE_MAX};
use kedge_model::message;
use kedge_model::rejection::RejectionCode;
use kedge_model::stig::{Answer, Change, Evaluation};
use kedge_model::tokens::{AccountName, uuid_of};
use kedge_storage::keyspaces::{Key, Keyspace};
use kedge_storage::kv::View;

rows! {
    Evaluation => StigEvaluations, 1, "STIG evaluation", [Evaluation::blobs];
}

fn of(account: &AccountName, digest: &Digest) -> Key {
    Key::new(Keyspace::StigEvaluations).text(&account.0).fixed(digest.as_bytes())
}

/// Returns an image's evaluations, newest first.
pub fn list(
    view: &dyn View,
    account: &AccountName,
    digest: &Digest,
) -> std::result::Result<Vec<Evaluation>, StateError> {
    let mut found: Vec<Evaluation> = row::all(view, &of(account, digest))?;
    found.sort_by(|one, other| (&other.uploaded_at, &other.id).cmp(&(&one.uploaded_at, &one.id)));
    Ok(found)
}

pub fn get(
    view: &dyn View,
    account: &AccountName,
    digest: &Digest,
    id: &str,
) -> std::result::Result<Option<Evaluation>, StateError> {
    row::get(view, of(account, digest).text(id))
}

pub(crate) fn apply(work: &mut Work<'_, '_>, change: &Change) -> Result<Answer> {
    match change {
        Change::Put { account, digest, id, profile, file, controls } => {
            if profile.is_empty() || profile.len() > STIG_PROFILE_BYTES_MAX {
                return reject(
                    RejectionCode::Invalid,
                    message::stig_profile_length(&STIG_PROFILE_BYTES_MAX),
                );
            }
            if row::get::<Image>(&work.txn, at::image(account, digest))?.is_none() {
                return reject(RejectionCode::ImageNotFound, message::image_not_in_database());
            }
            let id = match id {
                Some(id) => existing(work, account, digest, id)?.id,
                None => new_id(work, account, digest)?,
            };
            let row = Evaluation {
                account: account.clone(),
                digest: *digest,
                id,
                profile: profile.clone(),
                file: *file,
                controls: *controls,
                uploaded_at: work.at(),
            };
            row::put(&mut work.txn, of(account, digest).text(&row.id), &row)?;
            refresh::queue_reevaluation(work, account, digest)?;
            Ok(Answer::Evaluation(Box::new(row)))
        }
        Change::Delete { account, digest, id } => {
            existing(work, account, digest, id)?;
            row::delete(&mut work.txn, of(account, digest).text(id))?;
            refresh::queue_reevaluation(work, account, digest)?;
            Ok(Answer::Done)
        }
    }
}

fn existing(
    work: &Work<'_, '_>,
    account: &AccountName,
    digest: &Digest,
    id: &str,
) -> Result<Evaluation> {
    match get(&work.txn, account, digest, id)? {
        Some(found) => Ok(found),
        None => reject(RejectionCode::StigNotFound, message::stig_not_found()),
    }
}

fn new_id(work: &mut Work<'_, '_>, account: &AccountName, digest: &Digest) -> Result<String> {
    if row::keys(&work.txn, &of(account, digest), STIGS_PER_IMAGE_MAX)?.len() == STIGS_PER_IMAGE_MAX
    {
        return reject(RejectionCode::Limit, message::too_many_stigs(&STIGS_PER_IMAGE_MAX));
    }
    Ok(uuid_of(&format!("stig\0{}", work.fresh())))
}

/// Removes the evaluations of a deleted image.
pub(crate) fn forget_image(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    digest: &Digest,
) -> Result<()> {
    for key in row::keys(&work.txn, &of(account, digest), STIGS_PER_IMAGE_MAX)? {
        work.txn.delete(key).map_err(StateError::from)?;
    }
    Ok(())
}
