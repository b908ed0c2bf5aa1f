//! Images that run are analysed by themselves, and found again by the names that agents report.

use crate::apply::{Draft, Result, Work, add_image, record_event, reject};
use crate::query;
use crate::row::{self, StateError, at};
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

/// Since this cluster version a tag that stands for an index may name several images: one for each
/// platform.
const INDEX_TAG_KEPT_SINCE: u32 = 9;

fn key(account: &AccountName) -> Key {
    Key::new(Keyspace::RunningAnalyses).text(&account.0)
}

/// Whether images that run are analysed by themselves, when the account ever said.
///
/// # Errors
/// When the store fails.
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

/// Adds an image because it runs. What it is known by must not move a tag back: yesterday's image runs
/// for weeks.
pub(super) fn analyze(work: &mut Work<'_, '_>, command: &AddImage) -> Result<Answer> {
    let AddImage { account, registry, repository, tag, .. } = command;
    let owner = row::get::<Account>(&work.txn, at::account(account))?;
    let is_off = settings(&work.txn, account)?.is_some_and(|settings| !settings.is_on);
    if is_off || owner.is_none_or(|owner| owner.state != AccountState::Enabled) {
        return Ok(Answer::Done);
    }
    let known = query::image::tag(&work.txn, account, registry, repository, tag)?;
    let is_newest = known.is_none_or(|known| {
        known.history.first().is_none_or(|(newest, _)| *newest == command.digest)
    });
    let is_kept = is_newest || (work.knows(INDEX_TAG_KEPT_SINCE) && is_untagged(tag));
    let tag = if is_kept { tag.clone() } else { untagged(&command.parent_digest) };
    add_image(work, &AddImage { tag, ..command.clone() }, Priority::Watch)?;
    Ok(Answer::Done)
}

pub(super) fn tell(work: &mut Work<'_, '_>, found: &[Unreadable]) -> Result<Answer> {
    if found.len() > DECISIONS_MAX {
        return reject(
            RejectionCode::Limit,
            message::running_image_batch_too_large(&DECISIONS_MAX),
        );
    }
    for Unreadable { account, image, digest, code, reason } in found {
        // Deleted meanwhile: it must not get rows again.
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
        record_event(work, account, draft)?;
    }
    Ok(Answer::Done)
}

/// Characters of a digest that stand for a tag.
const UNTAGGED_CHARS: usize = "sha256-".len() + 12;

/// What stands for the tag of an image that has none: the beginning of its digest.
#[must_use]
pub fn untagged(digest: &Digest) -> String {
    digest.to_string().replace(':', "-").chars().take(UNTAGGED_CHARS).collect()
}

/// Whether a tag has the form that [`untagged`] gives.
fn is_untagged(tag: &str) -> bool {
    let is_hex = |text: &str| text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    tag.len() == UNTAGGED_CHARS && tag.strip_prefix("sha256-").is_some_and(is_hex)
}

/// Digests of a tag that are compared with one that runs: older ones run for weeks.
const DIGESTS_TRIED: usize = 16;

/// The image that was reported by digest and name: it is the image itself, or one of the index with that
/// digest; without a digest the newest of the tag. Its own row only.
///
/// # Errors
/// When the store fails.
pub fn image_of(
    view: &dyn View,
    account: &AccountName,
    reported: (&str, &str),
) -> std::result::Result<Option<Image>, StateError> {
    image_on(view, account, reported, None)
}

/// Whether two platforms have the same system and processor. Nodes of Kubernetes name no variant.
#[must_use]
pub fn is_same_machine(one: &Platform, other: &Platform) -> bool {
    one.os == other.os && one.architecture == other.architecture
}

/// As [`image_of`], on a machine whose platform may be known: of an index only the image for it counts.
/// Without a digest nothing is pulled yet, and the newest of the tag stands in when that one is missing.
///
/// # Errors
/// When the store fails.
pub fn image_on(
    view: &dyn View,
    account: &AccountName,
    (digest, name): (&str, &str),
    platform: Option<&Platform>,
) -> std::result::Result<Option<Image>, StateError> {
    let fits = |image: &Image| platform.is_none_or(|it| is_same_machine(it, &image.platform));
    let tag_of = |reference: &Reference, tag: &str| {
        query::image::tag(view, account, &reference.registry, &reference.repository, tag)
    };
    let reference = name.parse::<Reference>().ok();
    let Ok(digest) = digest.parse::<Digest>() else {
        // Not pulled yet, or nobody said what was: the tag is all there is.
        let Some(reference) = reference.filter(|_| digest.is_empty()) else { return Ok(None) };
        let tag = tag_of(&reference, reference.tag.as_deref().unwrap_or_default())?;
        let newest = tag.and_then(|tag| tag.history.first().map(|(newest, _)| *newest));
        let newest =
            newest.map_or(Ok(None), |newest| query::image::brief(view, account, &newest))?;
        let Some(other) = newest.as_ref().filter(|image| !fits(image)) else { return Ok(newest) };
        let index = other.parent_digest.to_string();
        return Ok(image_on(view, account, (index.as_str(), name), platform)?.or(newest));
    };
    if let Some(image) = query::image::brief(view, account, &digest)? {
        return Ok(Some(image));
    }
    let Some(reference) = reference else { return Ok(None) };
    let of_index = untagged(&digest);
    for tag in reference.tag.iter().chain([&of_index]) {
        let history = tag_of(&reference, tag)?.map(|tag| tag.history).unwrap_or_default();
        for (known, _) in history.iter().take(DIGESTS_TRIED) {
            let image = query::image::brief(view, account, known)?;
            // An image knows only its newest index; the tag that stands for an earlier one stays.
            let is_it = |image: &Image| image.parent_digest == digest || *tag == of_index;
            if let Some(image) = image.filter(is_it).filter(fits) {
                return Ok(Some(image));
            }
        }
    }
    Ok(None)
}
