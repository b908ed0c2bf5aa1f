//! Determines which images are running, based on the inventory that agents report.

use super::Archives;
use crate::runtime::fault::Fault;
use crate::usage::containers;
use kedge_artifact::digest::Digest;
use kedge_artifact::image::Platform;
use kedge_artifact::reference::Reference;
use kedge_artifact::time::Timestamp;
use kedge_model::image::{Image, ImageTag};
use kedge_model::tokens::AccountName;
use kedge_state::row::StateError;
use kedge_state::{archive, image, inventory};
use kedge_storage::kv::View;
use serde::Deserialize;
use std::collections::{HashMap, HashSet};

/// The set of running images in an account.
#[derive(Debug, Clone, Default)]
pub struct RunningImages {
    /// Image digests reported by agents.
    digests: HashSet<String>,
    /// The tags of containers whose digest is not the digest of a known image. For a container
    /// without a tag, the key is its repository. If the container's digest is the index digest of
    /// known images, the value lists the platforms of those images.
    names: HashMap<String, Vec<Platform>>,
}

impl RunningImages {
    /// Resolves containers to the account's images. Reads all images of the account, so it blocks.
    pub(crate) fn read(
        view: &dyn View,
        account: &AccountName,
        containers: &HashSet<Container>,
    ) -> Result<Self, StateError> {
        let mut images = image::list(view, account)?;
        images.extend(archive::list(view, account)?.into_iter().map(|it| it.image));
        Ok(Self::among(containers, &images))
    }

    /// Resolves containers to the given images.
    pub(crate) fn among(containers: &HashSet<Container>, images: &[Image]) -> Self {
        let own: HashSet<String> = images.iter().map(|image| image.digest.to_string()).collect();
        let mut indexes: HashMap<String, Vec<Platform>> = HashMap::new();
        for Image { parent_digest, platform, .. } in images {
            indexes.entry(parent_digest.to_string()).or_default().push(platform.clone());
        }
        let mut running = Self::default();
        for Container { image_tag, image_digest } in containers {
            let reference = image_tag.parse::<Reference>().ok();
            // A container whose image has not been pulled yet may pin a digest in its reference.
            let pinned = reference.as_ref().and_then(|it| it.digest);
            let pinned = pinned.filter(|_| image_digest.is_empty()).map(|it| it.to_string());
            let image_digest = pinned.as_ref().unwrap_or(image_digest);
            if !image_digest.is_empty() {
                running.digests.insert(image_digest.clone());
            }
            if own.contains(image_digest) {
                continue;
            }
            // An image records only the newest index that lists it, but containers may run an
            // earlier index.
            let Some(Reference { registry, repository, tag, .. }) = reference else {
                continue;
            };
            if let Ok(digest) = image_digest.parse::<Digest>() {
                // The tag given to an image that was added because this container runs it.
                let tag = inventory::untagged(&digest);
                running.names.insert(format!("{registry}/{repository}:{tag}"), Vec::new());
            }
            let name = match tag {
                Some(tag) => format!("{registry}/{repository}:{tag}"),
                None => format!("{registry}/{repository}"),
            };
            let found = indexes.get(image_digest).map(Vec::as_slice).unwrap_or_default();
            let of_all = running.names.entry(name).or_insert_with(|| found.to_vec());
            of_all.retain(|platform| found.contains(platform));
        }
        running
    }

    /// Returns true if the image may be running. A container matches if it reports the image's
    /// digest or index digest. If the container's digest is inconclusive, a matching tag is enough.
    #[must_use]
    pub fn has(&self, image: &Image) -> bool {
        let may_be = |name: String| {
            self.names.get(&name).is_some_and(|found| !found.contains(&image.platform))
        };
        let is_of_index = image.parent_digest != image.digest;
        let is_named = |seen: &ImageTag| {
            may_be(seen.full_tag())
                || (is_of_index && may_be(format!("{}/{}", seen.registry, seen.repository)))
        };
        !self.is_empty()
            && (self.digests.contains(&image.digest.to_string())
                || self.digests.contains(&image.parent_digest.to_string())
                || image.tags.iter().any(is_named))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.digests.is_empty() && self.names.is_empty()
    }
}

/// A container's image, as reported by an agent.
#[derive(Clone, Default, PartialEq, Eq, Hash, Deserialize)]
#[serde(default)]
pub(crate) struct Container {
    pub(crate) image_tag: String,
    pub(crate) image_digest: String,
}

impl Archives {
    /// Returns the running images. The last report counts until it is deleted, because an agent
    /// that stops reporting does not imply that nothing is running.
    pub async fn running(&self, account: &AccountName) -> Result<RunningImages, Fault> {
        let containers = containers(&self.shared, account, Timestamp(i64::MIN)).await?;
        if containers.is_empty() {
            return Ok(RunningImages::default());
        }
        let account = account.clone();
        self.read(move |view| RunningImages::read(view, &account, &containers)).await
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use kedge_model::image::AnalysisState;

    pub(crate) fn digest(name: &str) -> Digest {
        Digest::of(name.as_bytes())
    }

    /// Returns an image in `q.io/app`.
    pub(crate) fn image(name: &str, index: &str, platform: &str, tag: &str) -> Image {
        let at = Timestamp(0);
        let (registry, repository) = ("q.io".to_owned(), "app".to_owned());
        Image {
            account: "a".into(),
            digest: digest(name),
            parent_digest: digest(index),
            image_id: None,
            tags: vec![ImageTag { registry, repository, tag: tag.to_owned(), detected_at: at }],
            analysis: AnalysisState::Analyzed,
            created_at: at,
            last_updated: at,
            analyzed_at: Some(at),
            annotations: Vec::new(),
            dockerfile: None,
            platform: platform.parse().unwrap(),
            result: None,
            failure: None,
        }
    }

    /// Returns, for each image, whether the container may be running it.
    fn run_by(tag: &str, reported: &str, images: &[Image]) -> Vec<bool> {
        let container =
            Container { image_tag: tag.to_owned(), image_digest: digest(reported).to_string() };
        let running = RunningImages::among(&HashSet::from([container]), images);
        images.iter().map(|image| running.has(image)).collect()
    }

    #[test]
    fn tags_match_when_the_container_digest_is_unknown() {
        let images = [
            image("unchanged", "second index", "linux/amd64", "1"),
            image("earlier", "earlier", "linux/amd64", "1"),
            image("other", "other index", "linux/amd64", "2"),
        ];
        assert_eq!(run_by("q.io/app:1", "first index", &images), [true, true, false]);
        assert_eq!(run_by("q.io/app:1", "second index", &images), [true, false, false]);
        assert_eq!(run_by("q.io/app:1", "earlier", &images), [false, true, false]);
        let pinned = format!("q.io/app@{}", digest("first index"));
        assert_eq!(run_by(&pinned, "first index", &images), [true, false, true]);
        assert_eq!(run_by("q.io/web:1", "first index", &images), [false; 3]);
    }

    #[test]
    fn a_digest_in_a_name_counts_and_so_does_the_tag_that_stands_for_an_index() {
        let of_first = inventory::untagged(&digest("first index"));
        let images = [
            image("single", "single", "linux/amd64", "1"),
            image("unchanged", "second index", "linux/amd64", &of_first),
        ];
        assert_eq!(run_by("q.io/app:2", "first index", &images), [false, true]);
        let image_tag = format!("q.io/app@{}", digest("single"));
        let starting = HashSet::from([Container { image_tag, ..Container::default() }]);
        let running = RunningImages::among(&starting, &images);
        assert!(running.has(&images[0]) && !running.has(&images[1]));
    }

    #[test]
    fn an_index_known_for_one_platform_does_not_exclude_other_platforms() {
        let images = [
            image("unchanged", "second index", "linux/amd64", "1"),
            image("replaced", "first index", "linux/arm64", "1"),
            image("new", "second index", "linux/arm64", "1"),
        ];
        assert_eq!(run_by("q.io/app:1", "first index", &images), [true, true, false]);
    }
}
