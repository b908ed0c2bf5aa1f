//! Checks one tag or one repository's tag list.

use super::agenda::{DueCheck, Item};
use super::{Defaults, Watches, choice, next_check, schedule};
use crate::limits::{WATCH_CHECK_TIMEOUT, WATCH_RECORD_INTERVAL_MS};
use crate::registries::credentials;
use crate::registries::lookup::{Platforms, ResolvedImage};
use crate::runtime::fault::Fault;
use kedge_artifact::digest::Digest;
use kedge_artifact::image::Platform;
use kedge_artifact::reference::Reference;
use kedge_artifact::time::Timestamp;
use kedge_model::image::Failure;
use kedge_model::limits::{ERROR_BYTES_MAX, PAGE_ROWS_MAX, WATCHED_TAGS_MAX};
use kedge_model::subscription::{
    Answer, Change, Found, FoundImage, SubscriptionTarget, Watch, WatchedRepository, WatchedTag,
};
use kedge_state::row::StateError;
use kedge_state::{image, subscription, tag};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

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

/// A summary of a tag list.
struct TagListSummary {
    /// Total number of tags.
    tags: usize,
    /// Number of selected tags.
    chosen: usize,
    /// Blob with the tags that existed at the first check.
    first: Option<Digest>,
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

/// Returns true if an error code originates in this cluster, not in the registry.
fn is_of_cluster(code: &str) -> bool {
    matches!(
        code,
        "unavailable"
            | "disk_full"
            | "stopping"
            | "starting"
            | "state_unreadable"
            | "document_unavailable"
            | "document_unreadable"
    )
}

fn failure(fault: &Fault) -> Failure {
    let end = fault.message.floor_char_boundary(ERROR_BYTES_MAX);
    Failure { code: fault.code.clone(), message: fault.message[..end].to_owned() }
}

fn reference(item: &Item) -> Reference {
    Reference {
        registry: item.place.registry.clone(),
        repository: item.place.repository.clone(),
        tag: (!item.is_list()).then(|| item.place.tag.clone()),
        digest: None,
    }
}

impl Watches {
    /// Runs one check and reschedules it.
    pub(super) async fn run_check(&self, due: DueCheck) {
        let (item, reason) = match due {
            DueCheck::Check(item) | DueCheck::Find(item, false) => (item, Reason::Due),
            DueCheck::Find(item, true) => (item, Reason::FirstCheck),
        };
        let look = async {
            match item.is_list() {
                true => self.check_list(&item).await,
                false => self.check_tag(&item, reason).await,
            }
        };
        let result = tokio::time::timeout(WATCH_CHECK_TIMEOUT, look).await.unwrap_or_else(|_| {
            let text = format!("request to registry {} timed out", item.place.registry);
            Err(Fault::transient("registry_timeout", 504, text))
        });
        let now = self.now();
        match result {
            Ok(next) => {
                let mut agenda = self.agenda.lock();
                agenda.answered(&item, now);
                agenda.again(&item, next, now);
            }
            Err(fault) => self.failed(&item, &fault),
        }
    }

    fn failed(&self, item: &Arc<Item>, fault: &Fault) {
        let (registry, repository) = (&item.place.registry, &item.place.repository);
        let code = fault.code.as_str();
        tracing::debug!(registry, repository, code, "failed to check registry");
        if is_of_cluster(code) {
            // Not the registry's fault. The check is due again in a minute.
            return;
        }
        if fault.transient {
            self.back_off(item, fault);
        } else {
            let now = self.now();
            let mut agenda = self.agenda.lock();
            let next = now + agenda.sleeping_ms(registry);
            agenda.again(item, next, now);
        }
        if !item.is_list() && self.watched(item).is_some_and(|it| it.watch.is_some()) {
            // The repository's status comes from checking its tag list.
            return;
        }
        if let Err(error) = self.note(item, None, Some(failure(fault))) {
            tracing::warn!(%error, "failed to read the status of a watched repository");
        }
    }

    /// Queues the result of a repository check for storage, if it changed or the stored one is old.
    fn note(
        &self,
        item: &Item,
        list: Option<TagListSummary>,
        failure: Option<Failure>,
    ) -> Result<(), StateError> {
        let (account, place) = (item.account.clone(), item.place.without_tag());
        let before =
            self.shared.handle.read(|view| subscription::repository(view, &account, &place))?;
        let kept = before.as_ref().map_or((0, 0), |it| (it.tag_count, it.chosen_count));
        let count = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
        let (tag_count, chosen_count) =
            list.as_ref().map_or(kept, |list| (count(list.tags), count(list.chosen)));
        let first_tags = list.and_then(|list| list.first);
        let checked_at = self.shared.now();
        let now = WatchedRepository { checked_at, tag_count, chosen_count, failure, first_tags };
        let code = |row: &WatchedRepository| row.failure.as_ref().map(|it| it.code.clone());
        let needs_storing = before.is_none_or(|before| {
            checked_at.0.saturating_sub(before.checked_at.0) > WATCH_RECORD_INTERVAL_MS
                || (before.tag_count, before.chosen_count) != (tag_count, chosen_count)
                || (before.first_tags.is_none() && first_tags.is_some())
                || code(&before) != code(&now)
        });
        if needs_storing {
            self.checks.lock().push((account, place, now));
        }
        Ok(())
    }

    /// Returns the tags that existed before the repository was watched.
    pub(super) async fn existing(&self, watch: &Watch) -> Result<HashSet<String>, Fault> {
        let Some(blob) = watch.existing else { return Ok(HashSet::new()) };

        // Unlike other errors of the cluster, this one is permanent and must show on the watch.
        self.names(blob).await.map_err(|error| {
            let text = "the list of excluded tags is lost; run 'kedgectl system repair', or watch \
                        the repository again";
            if error.is_lost_document() {
                Fault::permanent("watch_unreadable", 409, text)
            } else {
                error
            }
        })
    }

    async fn names(&self, blob: Digest) -> Result<HashSet<String>, Fault> {
        let names = self.shared.get_blob(blob).await?;
        let names = String::from_utf8_lossy(&names);
        Ok(names.lines().map(str::to_owned).collect())
    }

    async fn check_list(&self, item: &Arc<Item>) -> Result<i64, Fault> {
        let now = self.now();
        let Some(watched) = self.watched(item) else { return Ok(now) };
        let Some(watch) = &watched.watch else { return Ok(now) };
        let (registry, repository) = (&item.place.registry, &item.place.repository);
        let endpoint =
            credentials::for_repository(&self.shared, &item.account, registry, repository).await?;
        let tags = self.shared.registry.tags(&endpoint, repository).await?;
        let existing = self.existing(watch).await?;
        let mut chosen = choice::choose(&watch.choice, &tags);
        chosen.retain(|tag| !existing.contains(tag));
        if chosen.len() > WATCHED_TAGS_MAX {
            let text = format!(
                "{} has {} tags to watch (limit: {WATCHED_TAGS_MAX}); \
                 select fewer by pattern, by version or by keeping only the newest",
                item.place.key(),
                chosen.len()
            );
            return Err(Fault::permanent("limit", 400, text));
        }
        let (seen, first) = self.shared.handle.read(|view| {
            let seen = subscription::watched_tags(view, &item.account, &item.place)?;
            let last = subscription::repository(view, &item.account, &item.place)?;
            Ok::<_, StateError>((seen, last.and_then(|last| last.first_tags)))
        })?;
        self.record_deleted_tags(item, &seen, &tags).await?;
        let seen: HashMap<String, WatchedTag> = seen.into_iter().collect();
        let (first, old) = self.first_tags(first, &tags, &chosen, &seen).await?;
        let mut waiting = None;
        if let Some(tag) = chosen.iter().find(|tag| !seen.contains_key(*tag)).cloned() {
            let next = Reference { tag: Some(tag), ..reference(item) };
            waiting = self.check_pull_budget(&endpoint, &next).await.err();
        }
        let listed = TagListSummary { tags: tags.len(), chosen: chosen.len(), first };
        self.note(item, Some(listed), waiting.as_ref().map(failure))?;
        Ok(self.plan_tags(item, &chosen, &seen, &old))
    }

    /// Returns the digest of the blob that lists the tags that existed at the first check. Also
    /// returns these tags if they are still needed. The list is stored because adding all of its
    /// tags takes many minutes and can span restarts and backoffs.
    async fn first_tags(
        &self,
        first: Option<Digest>,
        tags: &[String],
        chosen: &[String],
        seen: &HashMap<String, WatchedTag>,
    ) -> Result<(Option<Digest>, HashSet<String>), Fault> {
        let Some(first) = first else {
            // If there are very many tags, store only the selected ones.
            let tags = if tags.len() > WATCHED_TAGS_MAX { chosen } else { tags };
            let blob = self.shared.put_blob(tags.join("\n").into_bytes()).await?;
            return Ok((Some(blob), tags.iter().cloned().collect()));
        };
        if chosen.iter().all(|tag| seen.contains_key(tag)) {
            return Ok((Some(first), HashSet::new()));
        }
        match self.names(first).await {
            // Reporting an old tag as new is better than missing a new one.
            Err(error) if error.is_lost_document() => Ok((Some(first), HashSet::new())),
            names => Ok((Some(first), names?)),
        }
    }

    /// Records the tags that were deleted from the registry.
    async fn record_deleted_tags(
        &self,
        item: &Item,
        seen: &[(String, WatchedTag)],
        tags: &[String],
    ) -> Result<(), Fault> {
        let there: HashSet<&str> = tags.iter().map(String::as_str).collect();
        let gone = seen.iter().filter(|(tag, seen)| !seen.is_gone && !there.contains(tag.as_str()));
        let gone: Vec<String> = gone.map(|(tag, _)| tag.clone()).collect();
        for tags in gone.chunks(PAGE_ROWS_MAX) {
            let (account, place) = (item.account.clone(), item.place.clone());
            self.propose(Change::Gone { account, place, tags: tags.to_vec() }).await?;
        }
        Ok(())
    }

    /// Schedules a repository's tags: new tags immediately, and followed tags when they are due.
    /// Returns the time at which the tag list is due again.
    fn plan_tags(
        &self,
        item: &Arc<Item>,
        chosen: &[String],
        seen: &HashMap<String, WatchedTag>,
        old: &HashSet<String>,
    ) -> i64 {
        let now = self.now();
        let Some(watched) = self.watched(item) else { return now };
        let follows_tags = watched.watch.as_ref().is_some_and(|watch| watch.follows_tags);
        let names: HashSet<&str> = chosen.iter().map(String::as_str).collect();
        let mut agenda = self.agenda.lock();
        agenda.retain(item, |item| {
            let tag = item.place.tag.as_str();
            item.is_list() || watched.tags.contains(tag) || names.contains(tag)
        });
        // Include the tags that are about to be scheduled.
        let sleeping =
            agenda.sleeping_ms(&item.place.registry).max(schedule::sleeping_ms(chosen.len()));
        let mut newest = 0;
        for tag in chosen {
            let place = SubscriptionTarget { tag: tag.clone(), ..item.place.clone() };
            let one = Arc::new(Item { account: item.account.clone(), place });
            match seen.get(tag).filter(|seen| !seen.is_gone) {
                None => agenda.find(one, old.contains(tag), now),
                Some(seen) => {
                    newest = newest.max(seen.moved_at.0);
                    if follows_tags && !watched.ignored.contains(tag) {
                        let due = next_check(&one, seen, now, sleeping);
                        agenda.add(one, due, now);
                    }
                }
            }
        }
        // Check the list more often: it costs one request for any number of tags, and new tags
        // matter most.
        let interval =
            schedule::interval_ms(now.saturating_sub(newest), (sleeping / 4).max(60_000));
        schedule::next_ms(&item.account.0, &item.place, now, interval)
    }

    /// Checks a tag and submits its image for analysis if it changed. Returns when the tag is due
    /// again.
    pub(super) async fn check_tag(&self, item: &Arc<Item>, reason: Reason) -> Result<i64, Fault> {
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
                Err(kedge_registry::Error::NotFound { .. }) => return self.gone(item).await,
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
        let seen = self.seen(item)?;
        let sleeping = self.agenda.lock().sleeping_ms(registry);
        let moved_at = seen.map_or(Timestamp(0), |seen| seen.moved_at);
        // Only the leader stores check results, and a watched repository's status comes from its
        // tag list.
        let is_alone = self.watched(item).is_none_or(|it| it.watch.is_none());
        if reason != Reason::Push && is_alone && self.has_failed(item)? {
            self.note(item, None, None)?;
        }
        let seen = WatchedTag { digest: Digest::from_bytes([0; 32]), moved_at, is_gone: false };
        Ok(next_check(item, &seen, self.now(), sleeping))
    }

    fn has_failed(&self, item: &Item) -> Result<bool, StateError> {
        let place = item.place.without_tag();
        let last = self
            .shared
            .handle
            .read(|view| subscription::repository(view, &item.account, &place))?;
        Ok(last.is_some_and(|last| last.failure.is_some()))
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

    async fn gone(&self, item: &Item) -> Result<i64, Fault> {
        let (account, place) = (item.account.clone(), item.place.without_tag());
        let tags = vec![item.place.tag.clone()];
        self.propose(Change::Gone { account, place, tags }).await?;
        Ok(self.now() + self.agenda.lock().sleeping_ms(&item.place.registry))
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
