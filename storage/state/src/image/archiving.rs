//! Moves images from the working set to the archive, and restores them unchanged.

use super::{active_analysis, remove_rows, write};
use crate::apply::{Result, Work};
use crate::row::{self, at};
use crate::{job, tag};
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::archive::ArchivedImage;
use kedge_model::event::Event;
use kedge_model::image::Image;
use kedge_model::tokens::AccountName;

/// Returns true if an analysis of the image is queued or running.
pub(crate) fn is_busy(work: &Work<'_, '_>, account: &AccountName, digest: &Digest) -> Result<bool> {
    Ok(active_analysis(work, account, digest)?.is_some())
}

/// Removes an image from the working set. For each of its tags, returns the time at which the tag
/// started pointing to the image.
pub(crate) fn archive_image(work: &mut Work<'_, '_>, image: &Image) -> Result<Vec<Timestamp>> {
    let (account, digest) = (&image.account, &image.digest);
    for job in job::of_image(&work.txn, account, digest)? {
        if !job.state.is_final() {
            job::withdraw(work, job)?;
        }
    }
    let pointed_at = tag::withdraw(work, image)?;
    row::delete(&mut work.txn, at::image(account, digest))?;
    if let Some(id) = image.image_id {
        row::delete(&mut work.txn, at::image_by_id(account, &id, digest))?;
    }
    work.announce(Event::ImageChanged { account: account.clone(), digest: *digest });
    Ok(pointed_at)
}

/// Restores an image to the working set and to the histories of its tags.
pub(crate) fn restore_image(work: &mut Work<'_, '_>, archived: &ArchivedImage) -> Result<()> {
    let image = Image { last_updated: work.at(), ..archived.image.clone() };
    tag::give_back(work, &image, &archived.pointed_at)?;
    if let Some(id) = image.image_id {
        row::mark(&mut work.txn, at::image_by_id(&image.account, &id, &image.digest))?;
    }
    write(work, &image)
}

/// Deletes the remaining rows of an archived image.
pub(crate) fn forget(work: &mut Work<'_, '_>, image: &Image) -> Result<()> {
    remove_rows(work, image)
}
