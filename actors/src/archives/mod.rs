//! Archive rules and lifecycle policies.
//!
//! An *archive rule* moves an account's old images to the archive or deletes them from the archive.
//! A *lifecycle policy* deletes old images in all accounts. `running` finds the images that agents
//! report as running, `plan` selects the images that the rules apply to, and `expiry` applies the
//! lifecycle policies. `retention` deletes old sources, application versions and exceptions.

mod expiry;
mod plan;
mod retention;
pub(crate) mod running;

pub use plan::PlannedTransition;
pub use retention::Expirations;
pub use running::RunningImages;

use crate::images::results::Results;
use crate::limits::LAST_RUN_RECORD_INTERVAL_MS;
use crate::runtime::fault::Fault;
use crate::runtime::shared::Shared;
use crate::usage::AssetsInUse;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::archive::{ArchivedImage, Change, LEVEL, Rule, Terms, Transition};
use kedge_model::command::{Command, entities};
use kedge_model::image::{Image, ImageTag};
use kedge_model::limits::{ARCHIVE_IMAGES_MAX, PAGE_ROWS_MAX};
use kedge_model::tokens::AccountName;
use kedge_state::row::StateError;
use kedge_state::{archive, build, image, tag, version};
use kedge_storage::blobs::BlobDigest;
use kedge_storage::kv::View;
use plan::{Candidate, count_in_use, plan};
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

/// The images that rules or policies remove.
#[derive(Debug)]
pub struct Removals<T> {
    pub images: Vec<T>,
    /// Number of further images that match, but are in use.
    pub in_use_count: u64,
}

/// Applies archive rules and lifecycle policies. Cheap to share.
pub struct Archives {
    shared: Arc<Shared>,
    results: Arc<Results>,
}

impl Archives {
    #[must_use]
    pub const fn new(shared: Arc<Shared>, results: Arc<Results>) -> Self {
        Self { shared, results }
    }

    /// Returns the size on disk of the image's documents that are stored on this node.
    #[must_use]
    pub fn size_bytes(&self, image: &Image) -> u64 {
        let blobs = image.blobs().into_iter().map(|blob| BlobDigest::new(*blob.as_bytes()));
        let stored = blobs.map(|blob| self.shared.handle.blobs().stored_bytes(&blob));
        // The size is only displayed, so unreadable blobs count as zero.
        stored.filter_map(|bytes| bytes.ok().flatten()).sum()
    }

    /// Returns the rules that apply to an account: its own rules and the global ones.
    pub fn rules(&self, account: &AccountName) -> Result<Vec<Rule>, Fault> {
        let admin = AccountName::admin();
        let (mut rules, everywhere) = self.shared.handle.read(|view| {
            let of_admin = archive::rules(view, admin)?;
            Ok::<_, StateError>((archive::rules(view, account)?, of_admin))
        })?;
        if account != admin {
            rules.extend(everywhere.into_iter().filter(|rule| rule.terms.is_global));
        }
        Ok(rules)
    }

    /// Returns the images that would be archived or deleted now, either by the stored rules or by
    /// an unsaved rule with `terms`.
    pub async fn preview(
        &self,
        account: &AccountName,
        terms: Option<Terms>,
    ) -> Result<Removals<PlannedTransition>, Fault> {
        let rules = match terms {
            Some(terms) => {
                let (account, created_at) = (account.clone(), self.shared.now());
                vec![Rule { account, id: String::new(), terms, created_at }]
            }
            None => self.rules(account)?,
        };
        let running = self.running(account).await?;
        self.plan(account, rules, running).await
    }

    async fn plan(
        &self,
        account: &AccountName,
        rules: Vec<Rule>,
        running: RunningImages,
    ) -> Result<Removals<PlannedTransition>, Fault> {
        if rules.is_empty() {
            return Ok(Removals { images: Vec::new(), in_use_count: 0 });
        }

        let in_use = AssetsInUse::read_complete(&self.shared, account).await?;
        let (account, now) = (account.clone(), self.shared.guarded_now()?);
        let images = self.read(move |view| candidates(view, &account, &in_use, &running)).await?;

        Ok(Removals {
            images: plan(&rules, &images, now),
            in_use_count: count_in_use(&rules, &images, now),
        })
    }

    /// Runs a query on a blocking thread, because reading all images of an account would stall the
    /// runtime.
    async fn read<R: Send + 'static>(
        &self,
        query: impl FnOnce(&dyn View) -> Result<R, StateError> + Send + 'static,
    ) -> Result<R, Fault> {
        let shared = Arc::clone(&self.shared);
        match kedge_task::spawn_blocking(move || shared.handle.read(query)).await {
            Ok(found) => Ok(found?),
            Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
            Err(_) => Err(Fault::transient("stopping", 503, "the node is stopping")),
        }
    }

    /// Applies the archive rules and lifecycle policies to an account. Returns the number of images
    /// archived or deleted.
    pub async fn round(&self, account: &AccountName) -> Result<u64, Fault> {
        if self.shared.handle.read(version::level)? < LEVEL {
            return Ok(0);
        }

        // A failed step must not stop the others.
        let moved = self.apply_rules(account).await;
        let expired = self.expire(account, &self.conditions()?).await;
        let pruned = self.apply_retention(account).await;
        Ok(moved? + expired? + pruned?)
    }

    async fn apply_rules(&self, account: &AccountName) -> Result<u64, Fault> {
        let running = self.running(account).await?;
        self.record_running(account, &running).await?;
        let planned = self.plan(account, self.rules(account)?, running).await?;
        let mut moves: BTreeMap<(Transition, Option<String>), Vec<Digest>> = BTreeMap::new();
        for PlannedTransition { digest, transition, rules, .. } in planned.images {
            moves.entry((transition, rules.into_iter().next())).or_default().push(digest);
        }
        let mut count = 0;
        for ((transition, rule), digests) in moves {
            for digests in digests.chunks(ARCHIVE_IMAGES_MAX) {
                let mut unpinned = Vec::new();
                for digest in digests {
                    unpinned.extend((!self.is_pinned(account, digest)?).then_some(*digest));
                }
                if unpinned.is_empty() {
                    continue;
                }
                count += unpinned.len() as u64;

                let account = account.clone();
                let rule = rule.clone();
                let change = match transition {
                    Transition::Archive => {
                        let images = self.with_sizes(&account, &unpinned)?;
                        Change::Archive { account, images, rule }
                    }
                    Transition::Delete => Change::Delete { account, digests: unpinned, rule },
                };
                self.propose(change).await?;
            }
        }
        if count > 0 {
            tracing::info!(
                account = account.0,
                count,
                in_use_count = planned.in_use_count,
                "archive rules applied"
            );
        }
        Ok(count)
    }

    /// Returns true if an image is pinned. A round can take minutes, so this may have happened since its plan.
    fn is_pinned(&self, account: &AccountName, image: &Digest) -> Result<bool, Fault> {
        Ok(self.shared.handle.read(|view| build::pin(view, account, image))?.is_some())
    }

    /// Pairs each digest with the image's size, as the archive command requires.
    pub fn with_sizes(
        &self,
        account: &AccountName,
        digests: &[Digest],
    ) -> Result<Vec<(Digest, u64)>, Fault> {
        let sized = digests.iter().map(|digest| {
            let image = self.shared.handle.read(|view| image::brief(view, account, digest))?;
            Ok((*digest, image.map_or(0, |image| self.size_bytes(&image))))
        });
        sized.collect()
    }

    /// Records which images are running, because rules can exclude images that ran recently.
    async fn record_running(
        &self,
        account: &AccountName,
        running: &RunningImages,
    ) -> Result<(), Fault> {
        if running.is_empty() {
            return Ok(());
        }
        let (owner, running, now) = (account.clone(), running.clone(), self.shared.now());
        let look_up = move |view: &dyn View| {
            let known = archive::last_runs(view, &owner)?;
            let is_old = |digest: &Digest| {
                known.get(digest).is_none_or(|run| now.0 - run.at.0 > LAST_RUN_RECORD_INTERVAL_MS)
            };
            let images = images(view, &owner)?.into_iter();
            let ran = images.filter(|image| running.has(image) && is_old(&image.digest));
            Ok(ran.map(|image| image.digest).collect::<Vec<_>>())
        };
        let ran = self.read(look_up).await?;
        for digests in ran.chunks(PAGE_ROWS_MAX) {
            let (account, digests) = (account.clone(), digests.to_vec());
            self.propose(Change::Ran { account, digests }).await?;
        }
        Ok(())
    }

    async fn propose(&self, change: Change) -> Result<(), Fault> {
        let change = entities::Change::Archive(change);
        self.shared.propose(Command::Entity(Box::new(change))).await?;
        Ok(())
    }
}

/// Returns an account's images with all their tags.
fn images(view: &dyn View, account: &AccountName) -> Result<Vec<Image>, StateError> {
    let mut images = image::list(view, account)?;
    for image in &mut images {
        let older = tag::older_tags(view, image)?;
        image.tags.extend(older);
    }
    Ok(images)
}

/// Returns an account's archived images with all their tags.
fn archived_images(
    view: &dyn View,
    account: &AccountName,
) -> Result<Vec<ArchivedImage>, StateError> {
    let mut archived = archive::list(view, account)?;
    for ArchivedImage { image, pointed_at, .. } in &mut archived {
        let older = tag::older_tags(view, image)?;
        pointed_at.extend(older.iter().map(|seen| seen.detected_at));
        image.tags.extend(older);
    }
    Ok(archived)
}

/// Returns the time from which an analyzed image's age is counted. Resubmitting or restoring the
/// image resets it.
fn unused_since(image: &Image) -> Option<Timestamp> {
    image.analyzed_at.map(|at| at.max(image.last_updated))
}

/// For each tag, the times at which it started pointing to images that are now archived.
type ArchivedTagTimes = HashMap<String, Vec<Timestamp>>;

/// Returns an account's analyzed images, including archived ones.
fn candidates(
    view: &dyn View,
    account: &AccountName,
    in_use: &AssetsInUse,
    running: &RunningImages,
) -> Result<Vec<Candidate>, StateError> {
    let (archived, last_runs) =
        (archived_images(view, account)?, archive::last_runs(view, account)?);
    let mut archived_tags = ArchivedTagTimes::new();
    for ArchivedImage { image, pointed_at, .. } in &archived {
        for (seen, since) in image.tags.iter().zip(pointed_at) {
            archived_tags.entry(seen.full_tag()).or_default().push(*since);
        }
    }
    let last_run = |digest: &Digest| last_runs.get(digest).map(|run| run.at);
    let is_in_use = |image: &Image| in_use.reason(&image.digest).is_some() || running.has(image);

    // Unless a version has recorded its index, `AssetsInUse` knows only the platforms outside the archive.
    let unarchived = images(view, account)?;
    let all = unarchived.iter().chain(archived.iter().map(|archived| &archived.image));
    let kept = all.filter(|image| in_use.is_pinned_or_released(&image.digest));
    let kept_indexes: HashSet<Digest> = kept.map(|image| image.parent_digest).collect();

    let mut found = Vec::new();
    for image in unarchived {
        let Some(since) = unused_since(&image).filter(|_| image.result.is_some()) else { continue };
        let tags = image.tags.iter().map(|seen| {
            Ok((
                seen.clone(),
                count_newer(view, account, seen, &image.digest, None, &archived_tags)?,
            ))
        });
        found.push(Candidate {
            digest: image.digest,
            tags: tags.collect::<Result<_, StateError>>()?,
            since,
            is_archived: false,
            is_in_use: is_in_use(&image),
            last_run: last_run(&image.digest),
        });
    }
    for ArchivedImage { image, pointed_at, archived_at, .. } in &archived {
        let tags = image.tags.iter().zip(pointed_at).map(|(seen, at)| {
            Ok((
                seen.clone(),
                count_newer(view, account, seen, &image.digest, Some(*at), &archived_tags)?,
            ))
        });
        found.push(Candidate {
            digest: image.digest,
            tags: tags.collect::<Result<_, StateError>>()?,
            since: *archived_at,
            is_archived: true,
            is_in_use: is_in_use(image) || kept_indexes.contains(&image.parent_digest),
            last_run: last_run(&image.digest),
        });
    }
    Ok(found)
}

/// Counts the images that a tag has pointed to after this image. `at` is the time when the tag
/// pointed to this image, for images that are no longer in the tag's history.
fn count_newer(
    view: &dyn View,
    account: &AccountName,
    seen: &ImageTag,
    digest: &Digest,
    at: Option<Timestamp>,
    archived_tags: &ArchivedTagTimes,
) -> Result<usize, StateError> {
    let ImageTag { registry, repository, tag, detected_at } = seen;
    let history = tag::tag(view, account, registry, repository, tag)?;
    let history = history.map(|tag| tag.history).unwrap_or_default();
    let own = history.iter().find(|(known, _)| known == digest).map(|(_, since)| *since);
    let own = at.or(own).unwrap_or(*detected_at);
    let kept = history.iter().filter(|(known, since)| known != digest && *since > own).count();
    let archived = archived_tags.get(&seen.full_tag()).into_iter().flatten();
    Ok(kept + archived.filter(|since| **since > own).count())
}
