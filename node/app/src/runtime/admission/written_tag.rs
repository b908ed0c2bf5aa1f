//! Checks the tag in `REPOSITORY:TAG@DIGEST`. A runtime ignores that tag, so anyone can write the
//! tag of a lenient rule or mapping next to any digest.

use super::evaluate::{ReviewContext, resolve_digest};
use crate::Context;
use crate::text::untagged;
use kedge_artifact::digest::Digest;
use kedge_artifact::reference::Reference;
use kedge_state::row::StateError;
use kedge_state::{image, tag};
use tokio::time::timeout;

/// A reference with both a tag and a digest.
pub(super) struct WrittenTag {
    /// The reference without the digest.
    tagged: Reference,
    digest: Digest,
}

impl WrittenTag {
    pub(super) fn of(reference: &Reference) -> Option<Self> {
        let digest = reference.digest.filter(|_| reference.tag.is_some())?;
        Some(Self { tagged: Reference { digest: None, ..reference.clone() }, digest })
    }

    /// Returns the reference with a tag that says nothing about the image.
    pub(super) fn with_placeholder(&self) -> String {
        format!("{}:{}@{}", self.tagged.name(), untagged(&self.digest), self.digest)
    }

    /// Returns whether the tag points to the digest or has done so. False if that is unknown.
    pub(super) async fn is_true(&self, cx: &Context, review: &ReviewContext<'_>) -> bool {
        if self.is_recorded(cx, review).unwrap_or(false) {
            return true;
        }

        // A slow registry must not turn a failure into an unknown result.
        let lookup = resolve_digest(cx, &review.webhook.account, &self.tagged);
        matches!(timeout(review.signature_wait(), lookup).await, Ok(Ok(it)) if it == self.digest)
    }

    fn is_recorded(&self, cx: &Context, review: &ReviewContext<'_>) -> Result<bool, StateError> {
        let account = &review.webhook.account;
        let Reference { registry, repository, tag: name, .. } = &self.tagged;
        let name = name.as_deref().unwrap_or_default();

        cx.handle().read(|view| {
            let row = tag::tag(view, account, registry, repository, name)?;
            for (digest, _) in row.into_iter().flat_map(|row| row.history) {
                let index = image::brief(view, account, &digest)?.map(|it| it.parent_digest);
                if digest == self.digest || index == Some(self.digest) {
                    return Ok(true);
                }
            }
            Ok(false)
        })
    }
}
