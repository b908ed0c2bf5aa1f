//! The status of a tag, which its alert follows.

use super::Read;
use crate::{build, evaluation, image, policy, tag};
use kedge_artifact::digest::Digest;
use kedge_model::evaluation::{Action, Evaluation};
use kedge_model::limits::IMAGE_PLATFORMS_LOOK_MAX;
use kedge_model::tokens::AccountName;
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
/// The status covers the images of all platforms of the latest push.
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

    let mut current = Vec::new();
    for digest in images {
        current.extend(build::supersession(view, account, &digest)?.is_none().then_some(digest));
    }
    if current.is_empty() {
        return Ok(TagStatus::Gone("a newer build supersedes the image".to_owned()));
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

/// Returns the images that a tag points to: several for an image index.
pub(crate) fn newest_push(view: &dyn View, account: &AccountName, tag: &str) -> Read<Vec<Digest>> {
    let parts = tag.split_once('/').and_then(|(registry, rest)| {
        let (repository, tag) = rest.rsplit_once(':')?;
        Some((registry, repository, tag))
    });
    let Some((registry, repository, name)) = parts else { return Ok(Vec::new()) };
    let Some(tag) = tag::tag(view, account, registry, repository, name)? else {
        return Ok(Vec::new());
    };
    let (mut images, mut index) = (Vec::new(), None);
    for (digest, _) in tag.history.into_iter().take(IMAGE_PLATFORMS_LOOK_MAX) {
        let Some(image) = image::brief(view, account, &digest)? else { continue };
        if *index.get_or_insert(image.parent_digest) != image.parent_digest {
            break;
        }
        images.push(digest);
    }
    Ok(images)
}
