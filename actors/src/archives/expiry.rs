//! Lifecycle policies, which delete old images in all accounts.

use super::plan::{TagPosition, named_by_tags};
use super::{Archives, Removals, images, unused_since};
use crate::limits::EXPIRED_AT_ONCE_MAX;
use crate::runtime::fault::Fault;
use crate::usage::AssetsInUse;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::{DAY_MS, Timestamp};
use kedge_layers::lineage::{StatedBase, chain_ids};
use kedge_model::command::Command;
use kedge_model::image::{AnalysisState, Image, ImageTag, Tag};
use kedge_model::lifecycle::{Conditions, LifecyclePolicy};
use kedge_model::tokens::AccountName;
use kedge_state::{lifecycle, tag};
use std::collections::{HashMap, HashSet};

/// The annotation that marks an image as a base image.
const MARK: &str = "anchore.user/marked_base_image";

fn is_marked(image: &Image) -> bool {
    image.annotations.iter().any(|(key, value)| key == MARK && value == "true")
}

/// Returns true if the image matches the conditions, ignoring the base image condition.
fn matches(conditions: &Conditions, image: &Image, is_in_use: bool, now: Timestamp) -> bool {
    let since = match image.analysis {
        AnalysisState::Analyzed => unused_since(image),
        AnalysisState::Failed if conditions.includes_failed => Some(image.last_updated),
        AnalysisState::NotAnalyzed | AnalysisState::Analyzing | AnalysisState::Failed => None,
    };
    let age = i64::from(conditions.days) * DAY_MS;
    since.is_some_and(|since| conditions.days == 0 || now.0.saturating_sub(since.0) > age)
        && (conditions.includes_running || !is_in_use)
}

/// Removes the newest image of a tag from `going` if an older image of that tag is retained.
fn retain_newest_of_tags(going: &mut Vec<Image>, images: &[Image], tags: &[Tag]) {
    let histories: HashMap<_, _> =
        tags.iter().map(|it| ((&it.registry, &it.repository, &it.tag), &it.history)).collect();
    let mut places = Vec::new();
    for image in images.iter().filter(|image| image.analysis == AnalysisState::Analyzed) {
        for seen in &image.tags {
            let history = histories.get(&(&seen.registry, &seen.repository, &seen.tag));
            let at = history.and_then(|all| all.iter().position(|it| it.0 == image.digest));
            // An image that has dropped out of the history is older than all of its entries.
            let newer = at.unwrap_or(usize::MAX);
            places.push(TagPosition { tag: seen.full_tag(), digest: image.digest, newer });
        }
    }
    loop {
        let digests: HashSet<Digest> = going.iter().map(|image| image.digest).collect();
        let needed = named_by_tags(&places, &digests);
        if needed.is_empty() {
            return;
        }
        going.retain(|image| !needed.contains(&image.digest));
    }
}

impl Archives {
    /// Returns the conditions of the enabled lifecycle policies.
    pub(super) fn conditions(&self) -> Result<Vec<Conditions>, Fault> {
        let policies = self.shared.handle.read(lifecycle::list)?;
        let enabled = policies.iter().filter(|policy| policy.settings.is_enabled);
        Ok(enabled.filter_map(LifecyclePolicy::current).copied().collect())
    }

    /// Returns the account's images that the conditions would delete, oldest first.
    pub async fn expired(
        &self,
        account: &AccountName,
        conditions: &[Conditions],
    ) -> Result<Removals<Image>, Fault> {
        if conditions.is_empty() {
            return Ok(Removals { images: Vec::new(), in_use_count: 0 });
        }

        let in_use = AssetsInUse::read_complete(&self.shared, account).await?;
        let (running, owner) = (self.running(account).await?, account.clone());
        let images = self.read(move |view| images(view, &owner)).await?;
        let now = self.shared.guarded_now()?;
        let mut found = Vec::new();
        let mut in_use_count = 0;
        let mut bases = None;
        for image in &images {
            let is_in_use = in_use.reason(&image.digest).is_some() || running.has(image);
            let matching = || conditions.iter().filter(|it| matches(it, image, is_in_use, now));
            if matching().next().is_none() || in_use.is_pinned_or_released(&image.digest) {
                in_use_count +=
                    u64::from(conditions.iter().any(|it| matches(it, image, false, now)));
                continue;
            }
            if !matching().any(|it| it.includes_bases) {
                if bases.is_none() {
                    bases = Some(self.bases(&images).await?);
                }
                if bases.as_ref().is_some_and(|bases| bases.contains(&image.digest)) {
                    continue;
                }
            }
            found.push(image.clone());
        }
        if !found.is_empty() {
            let owner = account.clone();
            let tags = self.read(move |view| tag::tags(view, &owner)).await?;
            retain_newest_of_tags(&mut found, &images, &tags);
        }
        found.sort_by_key(unused_since);
        Ok(Removals { images: found, in_use_count })
    }

    /// Returns the account's base images: images whose layers another image builds on, that another
    /// image declares as its base, or that a user marked as a base.
    async fn bases(&self, images: &[Image]) -> Result<HashSet<Digest>, Fault> {
        let (mut stacks, mut stated) = (HashSet::new(), HashSet::new());
        for image in images.iter().filter(|image| image.result.is_some()) {
            let lineage = self.results.lineage(image).await?;
            let mut chain = chain_ids(&lineage.layers);
            // Exclude the full stack: if two images have identical layers, neither is known to be
            // the base.
            chain.pop();
            stacks.extend(chain);
            if let Some(StatedBase { name, digest }) = lineage.base {
                stated.extend(digest.map(|digest| digest.to_string()));
                stated.insert(name);
            }
        }
        let mut bases = HashSet::new();
        for image in images {
            let names = [image.digest.to_string(), image.parent_digest.to_string()];
            let mut names = names.into_iter().chain(image.tags.iter().map(ImageTag::full_tag));
            let is_stated = names.any(|name| stated.contains(&name));
            let is_below = match &image.result {
                Some(_) => self.results.stack(image).await?.is_some_and(|it| stacks.contains(&it)),
                None => false,
            };
            if is_below || is_stated || is_marked(image) {
                bases.insert(image.digest);
            }
        }
        Ok(bases)
    }

    /// Deletes the images that match the lifecycle policies and returns their number.
    pub(super) async fn expire(
        &self,
        account: &AccountName,
        conditions: &[Conditions],
    ) -> Result<u64, Fault> {
        let expired = self.expired(account, conditions).await?;
        let mut count = 0;
        for image in expired.images.into_iter().take(EXPIRED_AT_ONCE_MAX) {
            if self.is_pinned(account, &image.digest)? {
                continue;
            }

            let (account, digest) = (account.clone(), image.digest);
            let delete = Command::DeleteImage { account, digest, force: false };
            match self.shared.propose(delete).await.map_err(Fault::from) {
                Ok(_) => count += 1,
                // The image was already deleted or is being reanalyzed.
                Err(fault) if ["image_not_found", "image_busy"].contains(&&*fault.code) => {}
                Err(fault) => return Err(fault),
            }
        }
        if count > 0 {
            tracing::info!(account = account.0, count, "lifecycle policies applied");
        }
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_artifact::image::Platform;

    const NOW: Timestamp = Timestamp(1_000 * DAY_MS);

    /// Returns an image whose analysis ended `days` days ago.
    fn image(analysis: AnalysisState, days: i64) -> Image {
        let at = Timestamp(NOW.0 - days * DAY_MS);
        let digest = Digest::of(b"image");
        Image {
            account: "a".into(),
            digest,
            parent_digest: digest,
            image_id: None,
            tags: Vec::new(),
            analysis,
            created_at: at,
            last_updated: at,
            analyzed_at: (analysis == AnalysisState::Analyzed).then_some(at),
            annotations: Vec::new(),
            dockerfile: None,
            platform: Platform::default(),
            result: None,
            failure: None,
        }
    }

    #[test]
    fn the_newest_image_of_a_tag_is_not_deleted_before_the_older_ones() {
        let (registry, repository, tag) = ("q.io".to_owned(), "app".to_owned(), "1".to_owned());
        let seen = ImageTag { registry, repository, tag, detected_at: NOW };
        let images = ["newest", "between", "oldest"].map(|name| Image {
            digest: Digest::of(name.as_bytes()),
            tags: vec![seen.clone()],
            ..image(AnalysisState::Analyzed, 31)
        });
        let ImageTag { registry, repository, tag, .. } = seen;
        let history = images.iter().map(|image| (image.digest, NOW)).collect();
        let tags = [Tag { registry, repository, tag, history }];
        let deleted = |matched: &[Image]| {
            let mut going = matched.to_vec();
            retain_newest_of_tags(&mut going, &images, &tags);
            going.iter().map(|image| image.digest).collect::<Vec<_>>()
        };
        assert_eq!(deleted(&images[..2]), [images[1].digest]);
        assert_eq!((deleted(&images[1..]).len(), deleted(&images[..]).len()), (2, 3));
    }

    #[test]
    fn failed_and_running_images_match_only_when_included() {
        let plain = Conditions { days: 30, ..Conditions::default() };
        let old = image(AnalysisState::Analyzed, 31);
        assert!(matches(&plain, &old, false, NOW));
        assert!(!matches(&plain, &image(AnalysisState::Analyzed, 30), false, NOW));
        assert!(!matches(&plain, &image(AnalysisState::Analyzing, 31), false, NOW));
        let restored = Image { last_updated: NOW, ..old.clone() };
        assert!(!matches(&plain, &restored, false, NOW), "or submitted again");
        let any = Conditions { days: 0, ..plain };
        assert!(matches(&any, &image(AnalysisState::Analyzed, 0), false, NOW));

        let failed = image(AnalysisState::Failed, 31);
        assert!(!matches(&plain, &failed, false, NOW));
        assert!(matches(&Conditions { includes_failed: true, ..plain }, &failed, false, NOW));

        assert!(!matches(&plain, &old, true, NOW));
        assert!(matches(&Conditions { includes_running: true, ..plain }, &old, true, NOW));
    }
}
