//! Checks one tag, and submits its images if it has changed.

use super::agenda::Item;
use super::{Defaults, Watches};
use crate::registries::credentials;
use crate::registries::lookup::{Platforms, ResolvedImage};
use crate::runtime::fault::Fault;
use kedge_artifact::digest::Digest;
use kedge_artifact::image::Platform;
use kedge_artifact::reference::Reference;
use kedge_model::image::Failure;
use kedge_model::limits::ERROR_BYTES_MAX;
use kedge_model::subscription::{Answer, Change, Found, FoundImage, WatchedTag};
use kedge_state::row::StateError;
use kedge_state::{image, subscription, tag};

/// Why a tag is checked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reason {
    /// The check was scheduled.
    Due,
    /// The tag existed when its repository was first checked.
    FirstCheck,
    /// The registry sent a push notification.
    Push,
}

/// Returns true if an error code is specific to one tag's image.
fn is_of_tag(code: &str) -> bool {
    matches!(
        code,
        "image_too_large"
            | "limit_exceeded"
            | "registry_answer_too_large"
            | "digest_mismatch"
            | "manifest_malformed"
            | "manifest_unsupported"
            | "not_an_image"
            | "layer_unsupported"
            | "platform_not_found"
    )
}

pub(super) fn failure(fault: &Fault) -> Failure {
    let end = fault.message.floor_char_boundary(ERROR_BYTES_MAX);
    Failure { code: fault.code.clone(), message: fault.message[..end].to_owned() }
}

pub(super) fn reference(item: &Item) -> Reference {
    Reference {
        registry: item.place.registry.clone(),
        repository: item.place.repository.clone(),
        tag: (!item.is_list()).then(|| item.place.tag.clone()),
        digest: None,
    }
}

impl Watches {
    /// Checks a tag and submits its image for analysis if it changed. Returns false if the tag was
    /// deleted.
    pub(super) async fn check_tag(&self, item: &Item, reason: Reason) -> Result<bool, Fault> {
        let seen = self.seen(item)?;
        let (registry, repository) = (&item.place.registry, &item.place.repository);
        let endpoint =
            credentials::for_repository(&self.shared, &item.account, registry, repository).await?;
        let known = self.known(item)?;
        let mut now = None;
        // Read an unknown tag directly; a HEAD request would be wasted.
        if seen.is_some() || !known.is_empty() {
            match self.shared.registry.digest(&endpoint, &reference(item)).await {
                Ok(digest) => now = digest,
                Err(kedge_registry::Error::NotFound { .. }) => {
                    self.record_deleted_tag(item).await?;
                    return Ok(false);
                }
                Err(error) => return Err(error.into()),
            }
        }
        let is_same = seen.is_some_and(|seen| now == Some(seen.digest) && !seen.is_gone);
        if !is_same {
            if reason != Reason::Push {
                self.check_pull_budget(&endpoint, &reference(item)).await?;
            }
            self.take(item, now, seen.as_ref(), &known, reason).await?;
        }
        Ok(true)
    }

    /// Returns the digests that a registry may report for the tag's latest known image: the image
    /// digest and the index digest.
    fn known(&self, item: &Item) -> Result<Vec<Digest>, StateError> {
        self.shared.handle.read(|view| {
            let place = &item.place;
            let (registry, repository, tag) = (&place.registry, &place.repository, &place.tag);
            let tag = tag::tag(view, &item.account, registry, repository, tag)?;
            let newest = tag.and_then(|tag| tag.history.first().map(|(digest, _)| *digest));
            let Some(newest) = newest else { return Ok(Vec::new()) };
            let image = image::brief(view, &item.account, &newest)?;
            Ok(image.map_or_else(Vec::new, |image| vec![image.digest, image.parent_digest]))
        })
    }

    async fn record_deleted_tag(&self, item: &Item) -> Result<(), Fault> {
        let (account, place) = (item.account.clone(), item.place.without_tag());
        let tags = vec![item.place.tag.clone()];
        self.propose(Change::Gone { account, place, tags }).await?;
        Ok(())
    }

    /// Submits the tag's current images to the state, which accepts each change once.
    async fn take(
        &self,
        item: &Item,
        digest: Option<Digest>,
        seen: Option<&WatchedTag>,
        known: &[Digest],
        reason: Reason,
    ) -> Result<Answer, Fault> {
        let watch = self
            .shared
            .handle
            .read(|view| subscription::watch(view, &item.account, &item.place))?;
        let platforms = watch.map(|watch| watch.platforms).unwrap_or_default();
        let is_analyzed = platforms.is_empty() && digest.is_some_and(|it| known.contains(&it));
        let images =
            if is_analyzed { Ok(Vec::new()) } else { self.images(item, platforms, digest).await };
        let (images, failure) = match images {
            Ok(images) => (images, None),
            // Without a digest, the failure could not be recognized next time.
            Err(fault)
                if is_of_tag(&fault.code)
                    || digest.is_some() && fault.code == "image_not_found" =>
            {
                // A tag that used to be an image keeps its old verdict, so that change is reported.
                let is_skipped = known.is_empty()
                    && self.is_artifact(&item.account, &reference(item), &fault).await?;
                (Vec::new(), (!is_skipped).then(|| failure(&fault)))
            }
            Err(fault) => return Err(fault),
        };
        let now = digest.or_else(|| images.last().map(|image| image.parent_digest));
        let now = match now {
            Some(now) => now,
            // The image is unreadable, so the digest serves only to recognize it next time.
            None => self.head(item).await?,
        };
        let found = Found {
            account: item.account.clone(),
            place: item.place.clone(),
            before: seen.map(|seen| seen.digest),
            digest: now,
            images,
            failure,
            is_push: reason == Reason::Push,
            is_first_look: reason == Reason::FirstCheck,
        };
        self.propose(Change::Found(Box::new(found))).await
    }

    async fn head(&self, item: &Item) -> Result<Digest, Fault> {
        let (registry, repository) = (&item.place.registry, &item.place.repository);
        let endpoint =
            credentials::for_repository(&self.shared, &item.account, registry, repository).await?;
        match self.shared.registry.digest(&endpoint, &reference(item)).await? {
            Some(digest) => Ok(digest),
            None => Ok(self.shared.registry.resolve(&endpoint, &reference(item)).await?.digest),
        }
    }

    /// Resolves a tag for the requested platforms that exist. The image that the tag should point
    /// to is last.
    async fn images(
        &self,
        item: &Item,
        platforms: Vec<Platform>,
        digest: Option<Digest>,
    ) -> Result<Vec<FoundImage>, Fault> {
        let Some(Defaults { platform, image_bytes_max }) = self.defaults.get() else {
            return Err(Fault::transient("starting", 503, "the node is starting"));
        };
        // Use the digest from the registry itself, because a mirror may have an older image under
        // the tag.
        let reference = Reference { digest, ..reference(item) };
        let mut found: Vec<ResolvedImage> = Vec::new();
        if platforms.is_empty() {
            found.push(self.registries.resolve_default(&item.account, &reference, platform).await?);
        }
        let mut missing = None;
        for platform in platforms {
            let only = Platforms::Chosen(vec![platform]);
            match self.registries.resolve_several(&item.account, &reference, &only).await {
                Ok(images) => found.extend(images),
                Err(fault) if fault.code == "platform_not_found" => missing = Some(fault),
                Err(fault) => return Err(fault),
            }
        }
        if let (Some(fault), true) = (missing, found.is_empty()) {
            return Err(fault);
        }
        let too_large = found.iter().find(|image| image.size_bytes > *image_bytes_max);
        if let Some(image) = too_large.filter(|_| *image_bytes_max > 0) {
            let text =
                format!("the image size is {} bytes (limit: {image_bytes_max})", image.size_bytes);
            return Err(Fault::permanent("image_too_large", 400, text));
        }
        found.sort_by_key(|image| image.platform == *platform);
        found.dedup_by_key(|image| image.digest);
        let images = found.into_iter().map(|image| FoundImage {
            digest: image.digest,
            parent_digest: digest.unwrap_or(image.parent_digest),
            image_id: image.image_id,
            platform: image.platform,
        });
        Ok(images.collect())
    }
}
