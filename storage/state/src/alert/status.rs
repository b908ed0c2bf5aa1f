//! The status of a tag, which its alert follows.

use super::{Read, bounded, of_tag, settle_tag};
use crate::apply::{Result, Work};
use crate::{build, evaluation, image, policy, row, tag, triage, usage, verdict, version};
use kedge_artifact::digest::Digest;
use kedge_artifact::image::Platform;
use kedge_model::alert::{SERIES_LEVEL, UnusedTag};
use kedge_model::evaluation::{Action, Evaluation};
use kedge_model::limits::{BUILDS_MARKED_MAX, IMAGE_PLATFORMS_LOOK_MAX};
use kedge_model::tokens::AccountName;
use kedge_storage::keyspaces::{Key, Keyspace};
use kedge_storage::kv::View;

/// The status of a tag under a policy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TagStatus {
    /// At least one of the tag's images fails.
    Fails(Box<Evaluation>),
    /// All of the tag's images pass.
    Passes,
    /// The tag has not been evaluated yet.
    Unknown,
    /// The tag no longer needs to pass, for the given reason.
    Gone(String),
}

/// Returns the status of a tag (`registry/repository:tag`) under a policy, from stored verdicts.
/// The status covers the images of all platforms of the latest push, and then the earlier images that
/// are in use.
pub fn tag_status(
    view: &dyn View,
    account: &AccountName,
    tag: &str,
    policy: &str,
) -> Read<TagStatus> {
    if policy::active(view, account)?.is_none_or(|active| active.id != policy) {
        return Ok(TagStatus::Gone(format!("the policy {policy} is not active any more")));
    }
    let images = newest_push(view, account, tag)?;
    if images.is_empty() {
        return Ok(TagStatus::Gone("no image has the tag any more".to_owned()));
    }

    let status = push_status(view, account, tag, policy, &images)?;
    let is_decided = match status {
        TagStatus::Fails(_) => true,
        // An alert keeps its image until the new one has a verdict.
        TagStatus::Unknown => of_tag(view, account, tag, policy)?.is_some(),
        TagStatus::Passes | TagStatus::Gone(_) => false,
    };
    if is_decided || version::level(view)? < SERIES_LEVEL {
        return Ok(status);
    }

    let failure = failure_in_use(view, account, tag, policy)?;
    Ok(failure.map_or(status, |verdict| TagStatus::Fails(Box::new(verdict))))
}

/// Returns the verdict of the newest image that is in use under a tag, and fails.
fn failure_in_use(
    view: &dyn View,
    account: &AccountName,
    tag: &str,
    policy: &str,
) -> Read<Option<Evaluation>> {
    let Some((registry, repository, name)) = split(tag) else { return Ok(None) };
    let name = (registry.to_owned(), repository.to_owned(), name.to_owned());

    for digest in tag::named(view, account, &name)? {
        if usage::reason(view, account, &digest)?.is_some()
            && row::get::<UnusedTag>(view, unused_key(account, &digest, tag))?.is_none()
            && let Some(verdict) = evaluation::latest(view, account, &digest, tag, policy)?
            && verdict.action == Action::Stop
        {
            return Ok(Some(verdict));
        }
    }
    Ok(None)
}

fn push_status(
    view: &dyn View,
    account: &AccountName,
    tag: &str,
    policy: &str,
    images: &[Digest],
) -> Read<TagStatus> {
    let mut current = Vec::new();
    let mut reason = "a newer build supersedes the image";
    for digest in images {
        if !build::is_retired(view, account, digest)? {
            current.push(*digest);
        } else if build::is_inactive(view, account, digest)? {
            reason = "the build is inactive";
        }
    }
    if current.is_empty() {
        return Ok(TagStatus::Gone(reason.to_owned()));
    }

    let mut standing = TagStatus::Passes;
    for digest in current {
        match evaluation::latest(view, account, &digest, tag, policy)? {
            Some(verdict) if verdict.action == Action::Stop => {
                return Ok(TagStatus::Fails(Box::new(verdict)));
            }
            Some(_) => {}
            None => standing = TagStatus::Unknown,
        }
    }
    Ok(standing)
}

/// Returns true if the verdict of an image that the tag points to is incomplete.
pub(super) fn has_gaps(
    view: &dyn View,
    account: &AccountName,
    tag: &str,
    policy: &str,
) -> Read<bool> {
    for image in newest_push(view, account, tag)? {
        if verdict::status(view, account, &image, policy, tag)?
            .is_some_and(|it| !it.gaps.is_empty())
        {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns a platform on which the tag last failed, and that was not added from its newest index.
pub(super) fn omitted_platform(
    view: &dyn View,
    account: &AccountName,
    tag: &str,
    policy: &str,
) -> Read<Option<Platform>> {
    let mut newest_index = None;
    let mut newer_platforms = Vec::new();

    for digest in recent_images(view, account, tag)? {
        let Some(image) = image::brief(view, account, &digest)? else { continue };

        // A single manifest was the tag's only platform, so it replaced all earlier ones.
        if image.parent_digest == digest {
            break;
        }

        let is_earlier = *newest_index.get_or_insert(image.parent_digest) != image.parent_digest;
        if is_earlier
            && !newer_platforms.contains(&image.platform)
            && let Some(verdict) = evaluation::latest(view, account, &digest, tag, policy)?
            && verdict.action == Action::Stop
        {
            return Ok(Some(image.platform));
        }
        newer_platforms.push(image.platform);
    }
    Ok(None)
}

/// Returns the last images that a tag has pointed to, newest first.
fn recent_images(view: &dyn View, account: &AccountName, tag: &str) -> Read<Vec<Digest>> {
    let Some((registry, repository, name)) = split(tag) else { return Ok(Vec::new()) };
    let Some(tag) = tag::tag(view, account, registry, repository, name)? else {
        return Ok(Vec::new());
    };

    Ok(tag.history.into_iter().take(IMAGE_PLATFORMS_LOOK_MAX).map(|(digest, _)| digest).collect())
}

/// Returns the images that a tag points to: several for an image index.
pub fn newest_push(view: &dyn View, account: &AccountName, tag: &str) -> Read<Vec<Digest>> {
    let mut images = Vec::new();
    let mut index = None;
    for digest in recent_images(view, account, tag)? {
        let Some(image) = image::brief(view, account, &digest)? else { continue };
        if *index.get_or_insert(image.parent_digest) != image.parent_digest {
            break;
        }
        images.push(digest);
    }
    Ok(images)
}

/// Splits `registry/repository:tag`.
fn split(tag: &str) -> Option<(&str, &str, &str)> {
    let (registry, rest) = tag.split_once('/')?;
    let (repository, name) = rest.rsplit_once(':')?;
    Some((registry, repository, name))
}

fn unused_key(account: &AccountName, image: &Digest, tag: &str) -> Key {
    Key::new(Keyspace::UnusedTags).text(&account.0).fixed(image.as_bytes()).text(tag)
}

pub fn unused_tags(view: &dyn View, account: &AccountName) -> Read<Vec<UnusedTag>> {
    row::all(view, &Key::new(Keyspace::UnusedTags).text(&account.0))
}

pub(super) fn set_unused(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    tags: &[UnusedTag],
    is_unused: bool,
) -> Result<()> {
    bounded(tags.len(), BUILDS_MARKED_MAX, "tags", "BUILDS_MARKED_MAX")?;
    triage::check_account(work, account)?;

    for unused in tags {
        let key = unused_key(account, &unused.image, &unused.tag);
        if is_unused {
            row::put(&mut work.txn, key, unused)?;
            settle_tag(work, account, &unused.tag)?;
        } else {
            // The verdict may be outdated. The reconciler renews it, and then opens the alert.
            row::delete(&mut work.txn, key)?;
        }
    }
    Ok(())
}
