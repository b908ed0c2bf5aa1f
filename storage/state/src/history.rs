//! Gives a migrated asset its earlier dates and authors.

pub mod hold;

use crate::apply::{Result, Work, reject};
use crate::{annotation, first_seen, image, refresh, source};
use kedge_artifact::digest::Digest;
use kedge_model::history::{Answer, AssetHistory, AssetId, Change, backdate};
use kedge_model::message;
use kedge_model::rejection::RejectionCode;

/// This module has no rows of its own.
pub(crate) const KINDS: &[crate::row::Kind] = &[];

pub(crate) fn apply(work: &mut Work<'_, '_>, change: &Change) -> Result<Answer> {
    match change {
        Change::Import(history) => import(work, history)?,
        Change::Hold { account, asset } => hold::extend(work, account, asset.as_ref())?,
        Change::Release { account } => hold::release(work, account)?,
    }
    Ok(Answer::Done)
}

fn import(work: &mut Work<'_, '_>, history: &AssetHistory) -> Result<()> {
    match &history.asset {
        AssetId::Image(digest) => backdate_image(work, digest, history)?,
        AssetId::Source(id) => source::backdate_source(work, id, history)?,
    }

    for (repository, sightings) in &history.sightings {
        first_seen::backdate(work, &history.account, repository, sightings)?;
    }
    Ok(())
}

fn backdate_image(work: &mut Work<'_, '_>, digest: &Digest, history: &AssetHistory) -> Result<()> {
    let account = &history.account;
    let Some(mut image) = image::brief(&work.txn, account, digest)? else {
        return reject(RejectionCode::ImageNotFound, message::image_not_found());
    };

    backdate(&mut image.created_at, history.added_at);
    if let Some(analyzed_at) = &mut image.analyzed_at {
        backdate(analyzed_at, history.analyzed_at);
    }
    for tag in &mut image.tags {
        let full_tag = tag.full_tag();
        let detected = history.tags.iter().find(|(name, _)| *name == full_tag);
        backdate(&mut tag.detected_at, detected.map(|(_, time)| *time));
    }
    image::write(work, &image)?;

    for authorship in &history.annotations {
        annotation::set_authorship(work, account, digest, authorship)?;
    }
    if image.result.is_some() {
        refresh::queue_reevaluation(work, account, digest)?;
    }
    Ok(())
}
