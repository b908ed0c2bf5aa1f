//! Images that ran. A report replaces the one before, so each carries what is gone since.

use super::{Container, Document, Runtime};
use crate::Context;
use crate::error::AppError;
use crate::limits::INVENTORY_ENDED_MAX;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::limits::INVENTORY_KEPT_MS;
use kedge_model::tokens::AccountName;
use kedge_state::inventory as state;
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::{BTreeMap, HashSet};

/// An image that does not run in a part of a cluster any more.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Ended {
    /// See [`Container::image_tag`].
    pub image_tag: String,
    /// See [`Container::image_digest`].
    pub image_digest: String,
    /// When it was last reported.
    pub last_seen: Timestamp,
}

impl Ended {
    /// Whether it is recent enough to be told of.
    pub(super) fn is_kept(&self, now: Timestamp) -> bool {
        self.last_seen > now.plus_ms(-INVENTORY_KEPT_MS)
    }
}

/// The images of a stored document, without its pods.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Before {
    /// Of each its two names are read.
    containers: Vec<Ended>,
    ended: Vec<Ended>,
}

/// What ran `before`, which was last reported at `seen`, and is not in `containers`; the newest first.
fn ended(
    (before, seen): (Before, Timestamp),
    containers: &[Container],
    now: Timestamp,
) -> Vec<Ended> {
    // A container that had no digest yet goes on under its name.
    let running: HashSet<&str> = containers
        .iter()
        .flat_map(|it| [it.image_digest.as_str(), it.image_tag.as_str()])
        .collect();
    let last = before.containers.into_iter().map(|it| Ended { last_seen: seen, ..it });
    let mut all: Vec<Ended> = last.chain(before.ended).collect();
    let mut taken = HashSet::new();
    all.retain(|it| {
        let name = if it.image_digest.is_empty() { &it.image_tag } else { &it.image_digest };
        it.is_kept(now) && !running.contains(name.as_str()) && taken.insert(name.clone())
    });
    all.sort_by_key(|it| Reverse(it.last_seen));
    all.truncate(INVENTORY_ENDED_MAX);
    all
}

/// Adds to the parts of a report, by namespace, what ran there earlier.
pub(super) async fn carry_ended(
    cx: &Context,
    account: &AccountName,
    runtime: Runtime,
    cluster: &str,
    parts: &mut BTreeMap<String, Document>,
) -> Result<(), AppError> {
    for (namespace, document) in parts {
        let place = (runtime, cluster, namespace.as_str());
        let known = cx.handle().read(|view| state::get(view, account, place))?;
        let Some(known) = known else { continue };
        match images_before(cx, known.document).await {
            Ok(before) => {
                let before = (before, known.last_seen);
                let now = cx.system().guarded_now()?;
                document.ended = ended(before, &document.containers, now);
            }
            // Refusing the report would keep the damaged one for ever.
            Err(error) => {
                tracing::warn!(%account, %error, "failed to read previously running images")
            }
        }
    }
    Ok(())
}

/// Past the cache of documents: this one is about to be replaced.
async fn images_before(cx: &Context, document: Digest) -> Result<Before, AppError> {
    let bytes = cx.system().get_document(document).await?;
    let read = crate::blocking(move || serde_json::from_slice::<Before>(&bytes)).await?;
    read.map_err(|error| AppError::internal(format!("inventory: {error}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn image(tag: &str, digest: &str, seen: i64) -> Ended {
        Ended { image_tag: tag.into(), image_digest: digest.into(), last_seen: Timestamp(seen) }
    }

    #[test]
    fn what_is_gone_is_carried_once_and_for_a_time() {
        let now = INVENTORY_KEPT_MS + 5;
        let before = Before {
            containers: vec![image("a:1", "old", 0), image("a:1", "old", 0), image("a:1", "", 0)],
            ended: vec![image("b:1", "b", 6), image("a:1", "new", 6), image("c:1", "c", 5)],
        };
        let running = Container {
            image_tag: "a:1".into(),
            image_digest: "new".into(),
            ..Container::default()
        };
        let found = ended((before, Timestamp(9)), &[running], Timestamp(now));
        assert_eq!(found, [image("a:1", "old", 9), image("b:1", "b", 6)]);
    }

    #[test]
    fn the_oldest_go_when_there_are_too_many() {
        let many = (0..INVENTORY_ENDED_MAX).map(|number| image("a", &number.to_string(), 1));
        let before = Before { containers: vec![image("b", "b", 0)], ended: many.collect() };
        let found = ended((before, Timestamp(2)), &[], Timestamp(3));
        assert_eq!((found.len(), &found[0]), (INVENTORY_ENDED_MAX, &image("b", "b", 2)));
    }
}
