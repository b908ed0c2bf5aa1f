//! The marks of assets in use, which the leader derives, and some of the evidence for them.

use crate::apply::{Result, Work, reject};
use crate::row::{self, StateError, rows};
use crate::{alert, application, build, image, triage};
use kedge_artifact::digest::Digest;
use kedge_model::application::{Artifact, Association, Version};
use kedge_model::event::Event;
use kedge_model::image::Image;
use kedge_model::limits::BUILDS_MARKED_MAX;
use kedge_model::message;
use kedge_model::rejection::RejectionCode;
use kedge_model::tokens::AccountName;
use kedge_model::usage::{Answer, Change, LEVEL, LastAdmission, ReleasedIndex, UseMark, UseReason};
use kedge_storage::keyspaces::{Key, Keyspace};
use kedge_storage::kv::View;

rows! {
    UseMark => UseMarks, 1, "use mark", [];
    LastAdmission => LastAdmissions, 1, "last admission", [];
    ReleasedIndex => ReleasedIndexes, 1, "released index", [];
}

type Read<T> = std::result::Result<T, StateError>;

fn mark_key(account: &AccountName, asset: &Digest) -> Key {
    Key::new(Keyspace::UseMarks).text(&account.0).fixed(asset.as_bytes())
}

fn admission_key(account: &AccountName, slot: &Digest) -> Key {
    Key::new(Keyspace::LastAdmissions).text(&account.0).fixed(slot.as_bytes())
}

/// Returns `None` if the asset is not marked as in use.
pub fn reason(view: &dyn View, account: &AccountName, asset: &Digest) -> Read<Option<UseReason>> {
    Ok(row::get::<UseMark>(view, mark_key(account, asset))?.map(|mark| mark.reason))
}

pub fn marks(view: &dyn View, account: &AccountName) -> Read<Vec<UseMark>> {
    row::all(view, &Key::new(Keyspace::UseMarks).text(&account.0))
}

pub fn admission(
    view: &dyn View,
    account: &AccountName,
    slot: &Digest,
) -> Read<Option<LastAdmission>> {
    row::get(view, admission_key(account, slot))
}

pub fn admissions(view: &dyn View, account: &AccountName) -> Read<Vec<LastAdmission>> {
    row::all(view, &Key::new(Keyspace::LastAdmissions).text(&account.0))
}

/// Prefix of the rows of an application's artifacts.
pub(crate) fn released_indexes(account: &AccountName, application: &str) -> Key {
    Key::new(Keyspace::ReleasedIndexes).text(&account.0).text(application)
}

/// Returns the recorded index of an artifact that resolves to `image`, unless the artifact has followed its
/// tag to another index.
pub fn released_index(
    view: &dyn View,
    version: &Version,
    association: &Association,
    image: &Image,
) -> Read<Option<ReleasedIndex>> {
    let follows_tag = matches!(association.artifact, Artifact::Tag { .. });

    Ok(recorded_index(view, version, association)?
        .filter(|it| !follows_tag || it.index == image.parent_digest))
}

/// Like [`released_index`], for an artifact whose own image was deleted or archived.
pub fn recorded_index(
    view: &dyn View,
    version: &Version,
    association: &Association,
) -> Read<Option<ReleasedIndex>> {
    let prefix = released_indexes(&version.account, &version.application);
    row::get(view, prefix.text(&version.id).text(&association.id))
}

pub(crate) fn apply(work: &mut Work<'_, '_>, change: &Change) -> Result<Answer> {
    match change {
        Change::Mark { account, marks } => {
            check_batch(work, account, marks.len())?;
            marks.iter().try_for_each(|new| mark(work, account, new))?;
        }
        Change::Unmark { account, assets } => {
            check_batch(work, account, assets.len())?;
            assets.iter().try_for_each(|asset| unmark(work, account, asset))?;
        }
        Change::RecordAdmissions { account, admissions } => {
            check_batch(work, account, admissions.len())?;

            for new in admissions {
                // A time in the future was recorded by a clock that was ahead.
                let is_later = |known: LastAdmission| new.at < known.at && known.at <= work.at();
                if !admission(&work.txn, account, &new.slot)?.is_some_and(is_later) {
                    row::put(&mut work.txn, admission_key(account, &new.slot), new)?;
                }
            }
        }
        Change::ForgetAdmissions { account, admissions } => {
            check_batch(work, account, admissions.len())?;

            for old in admissions {
                if admission(&work.txn, account, &old.slot)? == Some(*old) {
                    row::delete(&mut work.txn, admission_key(account, &old.slot))?;
                }
            }
        }
        Change::RecordIndex { account, application, version, association, index } => {
            let key = |prefix: Key| prefix.text(version).text(association);

            if row::get::<Association>(&work.txn, key(application::parts_of(account, application)))?
                .is_some()
            {
                row::put(&mut work.txn, key(released_indexes(account, application)), index)?;
            }
        }
    }
    Ok(Answer::Done)
}

pub(crate) fn check_batch(work: &Work<'_, '_>, account: &AccountName, count: usize) -> Result<()> {
    if count > BUILDS_MARKED_MAX {
        return reject(RejectionCode::Limit, message::build_batch_too_large(&BUILDS_MARKED_MAX));
    }
    triage::check_account(work, account)
}

/// Marks a pinned image at once, without waiting for the leader.
pub(crate) fn on_pin(work: &mut Work<'_, '_>, account: &AccountName, image: &Digest) -> Result<()> {
    if work.knows(LEVEL) && reason(&work.txn, account, image)?.is_none() {
        mark(work, account, &UseMark { asset: *image, reason: UseReason::Pinned })?;
    }
    Ok(())
}

fn mark(work: &mut Work<'_, '_>, account: &AccountName, new: &UseMark) -> Result<()> {
    let is_known = reason(&work.txn, account, &new.asset)?.is_some();
    row::put(&mut work.txn, mark_key(account, &new.asset), new)?;
    if is_known {
        return Ok(());
    }

    build::make_current(work, account, &new.asset)?;
    on_change(work, account, &new.asset)
}

fn unmark(work: &mut Work<'_, '_>, account: &AccountName, asset: &Digest) -> Result<()> {
    // The image may have been pinned since the leader looked.
    if build::pin(&work.txn, account, asset)?.is_some() {
        return Ok(());
    }

    row::delete(&mut work.txn, mark_key(account, asset))?;
    build::record_activity(work, account, asset)?;
    on_change(work, account, asset)
}

/// Runs when an asset starts or stops being in use.
fn on_change(work: &mut Work<'_, '_>, account: &AccountName, asset: &Digest) -> Result<()> {
    let Some(image) = image::brief(&work.txn, account, asset)? else { return Ok(()) };
    work.announce(Event::ImageChanged { account: account.clone(), digest: *asset });

    // When a use starts, the verdicts may be outdated. The reconciler renews them, and then opens alerts.
    if reason(&work.txn, account, asset)?.is_none() {
        image.tags.iter().try_for_each(|tag| alert::settle_tag(work, account, &tag.full_tag()))?;
    }
    Ok(())
}
