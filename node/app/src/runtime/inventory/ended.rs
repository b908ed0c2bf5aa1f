//! The history of images that no longer run. Each report replaces the previous document, so the
//! history is carried over into the new document.

use super::document::{Container, Document};
use crate::Context;
use crate::blocking;
use crate::error::AppError;
use crate::limits::INVENTORY_ENDED_MAX;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::inventory::Runtime;
use kedge_model::limits::INVENTORY_KEPT_MS;
use kedge_model::tokens::AccountName;
use kedge_state::inventory as state;
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::{BTreeMap, HashSet};

/// An image that no longer runs in a context.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct EndedImage {
    /// See [`Container::image_tag`].
    pub image_tag: String,
    /// See [`Container::image_digest`].
    pub image_digest: String,
    pub last_seen: Timestamp,
}

impl EndedImage {
    /// Returns whether the image is within the retention period.
    pub(super) fn is_retained(&self, now: Timestamp) -> bool {
        self.last_seen > now.plus_ms(-INVENTORY_KEPT_MS)
    }
}

/// The images of a stored document, without its pods.
#[derive(Default, Deserialize)]
#[serde(default)]
struct PreviousImages {
    /// Only each container's tag and digest are deserialized.
    containers: Vec<EndedImage>,
    ended: Vec<EndedImage>,
}

/// Returns the images of `previous` that are absent from `containers`, newest first. `last_seen` is
/// the time of the previous report.
fn find_ended(
    previous: PreviousImages,
    last_seen: Timestamp,
    containers: &[Container],
    now: Timestamp,
) -> Vec<EndedImage> {
    // A container that had no digest yet is matched by its tag.
    let running: HashSet<&str> = containers
        .iter()
        .flat_map(|it| [it.image_digest.as_str(), it.image_tag.as_str()])
        .collect();
    let last = previous.containers.into_iter().map(|it| EndedImage { last_seen, ..it });
    let mut all: Vec<EndedImage> = last.chain(previous.ended).collect();
    let mut unique = HashSet::new();
    all.retain(|it| {
        let name = if it.image_digest.is_empty() { &it.image_tag } else { &it.image_digest };
        it.is_retained(now) && !running.contains(name.as_str()) && unique.insert(name.clone())
    });
    all.sort_by_key(|it| Reverse(it.last_seen));
    all.truncate(INVENTORY_ENDED_MAX);
    all
}

/// Adds the history of ended images to each namespace's document.
pub(super) async fn carry_over(
    cx: &Context,
    account: &AccountName,
    runtime: Runtime,
    cluster: &str,
    parts: &mut BTreeMap<String, Document>,
) -> Result<(), AppError> {
    for (namespace, document) in parts {
        let key = (runtime, cluster, namespace.as_str());
        let stored = cx.handle().read(|view| state::get(view, account, key))?;
        let Some(stored) = stored else { continue };
        match load_previous_images(cx, stored.document).await {
            Ok(previous) => {
                let now = cx.system().guarded_now()?;
                document.ended = find_ended(previous, stored.last_seen, &document.containers, now);
            }
            // Rejecting the report would keep the corrupt document forever.
            Err(error) => {
                tracing::warn!(%account, %error, "failed to read previously running images")
            }
        }
    }
    Ok(())
}

/// Bypasses the document cache, because this document is about to be replaced.
async fn load_previous_images(cx: &Context, document: Digest) -> Result<PreviousImages, AppError> {
    let bytes = cx.system().get_document(document).await?;
    let images = blocking(move || serde_json::from_slice::<PreviousImages>(&bytes)).await?;
    images.map_err(|error| AppError::internal(format!("inventory: {error}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn image(tag: &str, digest: &str, seen: i64) -> EndedImage {
        EndedImage {
            image_tag: tag.into(),
            image_digest: digest.into(),
            last_seen: Timestamp(seen),
        }
    }

    #[test]
    fn ended_images_are_deduplicated_and_expire() {
        let now = INVENTORY_KEPT_MS + 5;
        let previous = PreviousImages {
            containers: vec![image("a:1", "old", 0), image("a:1", "old", 0), image("a:1", "", 0)],
            ended: vec![image("b:1", "b", 6), image("a:1", "new", 6), image("c:1", "c", 5)],
        };
        let running = Container {
            image_tag: "a:1".into(),
            image_digest: "new".into(),
            ..Container::default()
        };
        let found = find_ended(previous, Timestamp(9), &[running], Timestamp(now));
        assert_eq!(found, [image("a:1", "old", 9), image("b:1", "b", 6)]);
    }

    #[test]
    fn the_oldest_images_are_dropped_at_the_limit() {
        let many = (0..INVENTORY_ENDED_MAX).map(|number| image("a", &number.to_string(), 1));
        let previous =
            PreviousImages { containers: vec![image("b", "b", 0)], ended: many.collect() };
        let found = find_ended(previous, Timestamp(2), &[], Timestamp(3));
        assert_eq!((found.len(), &found[0]), (INVENTORY_ENDED_MAX, &image("b", "b", 2)));
    }
}
