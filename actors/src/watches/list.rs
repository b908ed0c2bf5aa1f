//! Checks a repository's tag list, and schedules its tags.

use super::agenda::Item;
use super::check::{failure, reference};
use super::poller::{Poller, TagListSummary, next_check};
use super::{Watches, choice, schedule};
use crate::registries::credentials;
use crate::runtime::fault::Fault;
use kedge_artifact::digest::Digest;
use kedge_artifact::reference::Reference;
use kedge_model::limits::{PAGE_ROWS_MAX, WATCHED_TAGS_MAX};
use kedge_model::subscription::{Change, SubscriptionTarget, Watch, WatchedTag};
use kedge_state::row::StateError;
use kedge_state::subscription;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

impl Poller<'_> {
    /// Returns when the tag list is due again.
    pub(super) async fn check_list(&self, item: &Arc<Item>) -> Result<i64, Fault> {
        let now = self.watches.now();
        let Some(watched) = self.watched(item) else { return Ok(now) };
        let Some(watch) = &watched.watch else { return Ok(now) };
        let (registry, repository) = (&item.place.registry, &item.place.repository);
        let endpoint =
            credentials::for_repository(&self.watches.shared, &item.account, registry, repository)
                .await?;
        let tags = self.watches.shared.registry.tags(&endpoint, repository).await?;
        let existing = self.watches.existing(watch).await?;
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
        let (seen, first) = self.watches.shared.handle.read(|view| {
            let seen = subscription::watched_tags(view, &item.account, &item.place)?;
            let last = subscription::repository(view, &item.account, &item.place)?;
            Ok::<_, StateError>((seen, last.and_then(|last| last.first_tags)))
        })?;
        self.watches.record_deleted_tags(item, &seen, &tags).await?;
        let seen: HashMap<String, WatchedTag> = seen.into_iter().collect();
        let (first, old) = self.watches.first_tags(first, &tags, &chosen, &seen).await?;
        let mut waiting = None;
        if let Some(tag) = chosen.iter().find(|tag| !seen.contains_key(*tag)).cloned() {
            let next = Reference { tag: Some(tag), ..reference(item) };
            waiting = self.watches.check_pull_budget(&endpoint, &next).await.err();
        }

        let next = self.plan_tags(item, &chosen, &seen, &old);
        self.state.agenda.lock().failures.clear(item);

        let listed = TagListSummary { tags: tags.len(), chosen: chosen.len(), first };
        let of_tag = self.state.agenda.lock().failures.of_repository(item);
        self.note(item, Some(listed), waiting.as_ref().map(failure).or(of_tag))?;
        Ok(next)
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
        let now = self.watches.now();
        let Some(watched) = self.watched(item) else { return now };
        let follows_tags = watched.watch.as_ref().is_some_and(|watch| watch.follows_tags);
        let names: HashSet<&str> = chosen.iter().map(String::as_str).collect();
        let mut agenda = self.state.agenda.lock();
        agenda.retain(item, |item| {
            let tag = item.place.tag.as_str();
            item.is_list() || watched.tags.contains(tag) || names.contains(tag)
        });
        // Include the tags that are about to be scheduled.
        let sleeping = agenda.sleeping_ms().max(schedule::sleeping_ms(chosen.len()));
        let inherited = agenda.failures.take_inherited(item);

        let mut newest = 0;
        for tag in chosen {
            let place = SubscriptionTarget { tag: tag.clone(), ..item.place.clone() };
            let one = Arc::new(Item { account: item.account.clone(), place });
            match seen.get(tag).filter(|seen| !seen.is_gone) {
                None => {
                    if let Some(failure) = &inherited {
                        agenda.failures.record(Arc::clone(&one), failure.clone(), now);
                    }
                    agenda.find(one, old.contains(tag));
                }
                Some(seen) => {
                    newest = newest.max(seen.moved_at.0);
                    if follows_tags && !watched.ignored.contains(tag) {
                        let due = next_check(&one, seen.moved_at, now, sleeping);
                        agenda.follow(one, due, inherited.as_ref(), now);
                    } else if !watched.tags.contains(tag) {
                        // A push notification added the tag, and no later check would clear this.
                        agenda.failures.clear(&one);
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
}

impl Watches {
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
}
