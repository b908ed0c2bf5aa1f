//! Automatic analysis of running images, and lookup of images by the names that agents report.

use crate::apply::{Result, Work, reject};
use crate::event::{self, Draft};
use crate::row::{self, StateError, at};
use crate::{image, tag};
use kedge_artifact::digest::Digest;
use kedge_artifact::image::Platform;
use kedge_artifact::reference::Reference;
use kedge_model::account::{Account, AccountState};
use kedge_model::command::AddImage;
use kedge_model::event::EventLevel;
use kedge_model::image::Image;
use kedge_model::inventory::{Answer, RunningAnalysis, Unreadable};
use kedge_model::job::Priority;
use kedge_model::limits::DECISIONS_MAX;
use kedge_model::message;
use kedge_model::rejection::RejectionCode;
use kedge_model::tokens::AccountName;
use kedge_storage::keyspaces::{Key, Keyspace};
use kedge_storage::kv::View;

/// From this cluster version on, the placeholder tag of an image index may name several images, one
/// per platform.
const INDEX_TAG_KEPT_SINCE: u32 = 9;

fn key(account: &AccountName) -> Key {
    Key::new(Keyspace::RunningAnalyses).text(&account.0)
}

/// Returns the account's settings for automatic analysis, if it has ever set them.
pub fn settings(
    view: &dyn View,
    account: &AccountName,
) -> std::result::Result<Option<RunningAnalysis>, StateError> {
    row::get(view, key(account))
}

pub(super) fn set(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    (is_on, images_an_hour): (bool, u32),
) -> Result<Answer> {
    let (account, last_updated) = (account.clone(), work.at());
    let settings = RunningAnalysis { account, is_on, images_an_hour, last_updated };
    row::put(&mut work.txn, key(&settings.account), &settings)?;
    Ok(Answer::Analysis(settings))
}

/// Adds a running image. Its reported name must not move a tag back to an older image, because old
/// images keep running for weeks.
pub(super) fn analyze(work: &mut Work<'_, '_>, command: &AddImage) -> Result<Answer> {
    let AddImage { account, registry, repository, tag, .. } = command;
    let owner = row::get::<Account>(&work.txn, at::account(account))?;
    let is_off = settings(&work.txn, account)?.is_some_and(|settings| !settings.is_on);
    if is_off || owner.is_none_or(|owner| owner.state != AccountState::Enabled) {
        return Ok(Answer::Done);
    }
    let known = tag::tag(&work.txn, account, registry, repository, tag)?;
    let is_newest = known.is_none_or(|known| {
        known.history.first().is_none_or(|(newest, _)| *newest == command.digest)
    });
    let is_kept = is_newest || (work.knows(INDEX_TAG_KEPT_SINCE) && is_untagged(tag));
    let tag = if is_kept { tag.clone() } else { untagged(&command.parent_digest) };
    image::add_as(work, &AddImage { tag, ..command.clone() }, Priority::Watch)?;
    Ok(Answer::Done)
}

pub(super) fn record_unreadable(work: &mut Work<'_, '_>, found: &[Unreadable]) -> Result<Answer> {
    if found.len() > DECISIONS_MAX {
        return reject(
            RejectionCode::Limit,
            message::running_image_batch_too_large(&DECISIONS_MAX),
        );
    }
    for Unreadable { account, image, digest, code, reason } in found {
        // The account has since been deleted and must not get new rows.
        if row::get::<Account>(&work.txn, at::account(account))?.is_none() {
            continue;
        }
        let mut details = vec![("code".to_owned(), code.clone())];
        if !digest.is_empty() {
            details.push(("digest".to_owned(), digest.clone()));
        }
        let draft = Draft {
            kind: "system.image_analysis.running_image_failed",
            level: EventLevel::Error,
            resource: ("image_tag", image),
            message: message::verbatim(reason),
            details,
            service: "catalog",
        };
        event::record_for(work, account, draft)?;
    }
    Ok(Answer::Done)
}

/// Length of a placeholder tag.
const UNTAGGED_CHARS: usize = "sha256-".len() + 12;

/// Returns the placeholder tag for an untagged image: a prefix of its digest.
#[must_use]
pub fn untagged(digest: &Digest) -> String {
    digest.to_string().replace(':', "-").chars().take(UNTAGGED_CHARS).collect()
}

/// Returns true if a tag has the form that [`untagged`] produces.
#[must_use]
pub fn is_untagged(tag: &str) -> bool {
    let is_hex = |text: &str| text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    tag.len() == UNTAGGED_CHARS && tag.strip_prefix("sha256-").is_some_and(is_hex)
}

/// Number of a tag's digests to compare with a running image. Older images keep running for weeks.
const DIGESTS_TRIED: usize = 16;

/// Resolves a reported digest and name to an image: the image with that digest, or an image of the
/// index with that digest. Without a digest, returns the tag's newest image. Reads only the image's
/// own row, without overflow tags.
pub fn image_of(
    view: &dyn View,
    account: &AccountName,
    reported: (&str, &str),
) -> std::result::Result<Option<Image>, StateError> {
    image_on(view, account, reported, None)
}

/// Returns true if two platforms have the same OS and architecture. Kubernetes nodes report no
/// variant.
#[must_use]
pub fn is_same_machine(one: &Platform, other: &Platform) -> bool {
    one.os == other.os && one.architecture == other.architecture
}

/// Like [`image_of`], but if the platform is known, only that platform's image of an index matches.
/// If there is no digest, the image has not been pulled yet. In that case, the tag's newest image
/// is returned if no image exists for the platform.
pub fn image_on(
    view: &dyn View,
    account: &AccountName,
    (digest, name): (&str, &str),
    platform: Option<&Platform>,
) -> std::result::Result<Option<Image>, StateError> {
    let fits = |image: &Image| platform.is_none_or(|it| is_same_machine(it, &image.platform));
    let tag_of = |reference: &Reference, tag: &str| {
        tag::tag(view, account, &reference.registry, &reference.repository, tag)
    };
    let reference = name.parse::<Reference>().ok();
    let Ok(digest) = digest.parse::<Digest>() else {
        // The image has not been pulled yet or its digest was not reported, so only the tag is
        // available.
        let Some(reference) = reference.filter(|_| digest.is_empty()) else { return Ok(None) };
        let tag = tag_of(&reference, reference.tag.as_deref().unwrap_or_default())?;
        let newest = tag.and_then(|tag| tag.history.first().map(|(newest, _)| *newest));
        let newest = newest.map_or(Ok(None), |newest| image::brief(view, account, &newest))?;
        let Some(other) = newest.as_ref().filter(|image| !fits(image)) else { return Ok(newest) };
        let index = other.parent_digest.to_string();
        return Ok(image_on(view, account, (index.as_str(), name), platform)?.or(newest));
    };
    if let Some(image) = image::brief(view, account, &digest)? {
        return Ok(Some(image));
    }
    let Some(reference) = reference else { return Ok(None) };
    let of_index = untagged(&digest);
    for tag in reference.tag.iter().chain([&of_index]) {
        let history = tag_of(&reference, tag)?.map(|tag| tag.history).unwrap_or_default();
        for (known, _) in history.iter().take(DIGESTS_TRIED) {
            let image = image::brief(view, account, known)?;
            // An image records only its newest index. An earlier index can still be recognized by
            // its placeholder tag.
            let is_it = |image: &Image| image.parent_digest == digest || *tag == of_index;
            if let Some(image) = image.filter(is_it).filter(fits) {
                return Ok(Some(image));
            }
        }
    }
    Ok(None)
}
