//! What watching a repository would mean, before anybody does.

use super::{Watches, choice, schedule};
use crate::limits::{WATCH_SAMPLES, WATCH_SLEEP_MIN_MS};
use crate::registries::credentials;
use crate::runtime::fault::Fault;
use futures::future::join_all;
use kedge_artifact::reference::Reference;
use kedge_model::subscription::{Place, Watch};
use kedge_model::tokens::AccountName;
use kedge_state::subscription;
use std::collections::HashSet;

/// The tags of a repository, and what those that count would cost.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Preview {
    /// All tags that the registry has.
    pub tags: Vec<String>,
    /// Those that count.
    pub chosen: Vec<String>,
    /// Those that count and were not seen yet: their images would be analysed.
    pub new: Vec<String>,
    /// Compressed bytes of the images behind the new tags, by those of some of them. Layers that
    /// several have are counted for each, so it is at most that.
    pub download_bytes: u64,
    /// Requests that looking for changes would take in an hour, once all are known.
    pub requests_hour: u64,
}

impl Watches {
    /// The tags of a repository as its registry lists them.
    ///
    /// # Errors
    /// What the registry says.
    pub async fn tags(&self, account: &AccountName, place: &Place) -> Result<Vec<String>, Fault> {
        let (registry, repository) = (&place.registry, &place.repository);
        let endpoint =
            credentials::for_repository(&self.shared, account, registry, repository).await?;
        Ok(self.shared.registry.tags(&endpoint, repository).await?)
    }

    /// What a watch would find and cost. Asks the registry and changes nothing.
    ///
    /// # Errors
    /// What the registry says.
    pub async fn preview(
        &self,
        account: &AccountName,
        place: &Place,
        watch: &Watch,
        tags: Vec<String>,
    ) -> Result<Preview, Fault> {
        let existing = self.existing(watch).await?;
        let mut chosen = choice::choose(&watch.choice, &tags);
        chosen.retain(|tag| !existing.contains(tag));
        let seen =
            self.shared.handle.read(|view| subscription::watched_tags(view, account, place))?;
        let seen: HashSet<String> = seen.into_iter().map(|(tag, _)| tag).collect();
        let new: Vec<String> = chosen.iter().filter(|tag| !seen.contains(*tag)).cloned().collect();
        let download_bytes = self.estimate(account, place, watch, &new).await;
        let looks = if watch.follows_tags { chosen.len() } else { 0 };
        let sleeping = schedule::sleeping_ms(looks + 1);
        let list = (sleeping / 4).max(WATCH_SLEEP_MIN_MS / 4);
        let an_hour = |interval: i64| 3_600_000 / interval.max(1);
        let requests_hour = looks as i64 * an_hour(sleeping) + an_hour(list);
        let requests_hour = u64::try_from(requests_hour).unwrap_or_default();
        Ok(Preview { tags, chosen, new, download_bytes, requests_hour })
    }

    /// Bytes of the images behind some tags, by those of a few spread over them. One that cannot be
    /// read counts for nothing: it would not be downloaded either.
    async fn estimate(
        &self,
        account: &AccountName,
        place: &Place,
        watch: &Watch,
        tags: &[String],
    ) -> u64 {
        let Some(defaults) = self.defaults.get() else { return 0 };
        let step = tags.len().div_ceil(WATCH_SAMPLES).max(1);
        let size = async |tag: &String| {
            let reference = Reference {
                registry: place.registry.clone(),
                repository: place.repository.clone(),
                tag: Some(tag.clone()),
                digest: None,
            };
            let image = match watch.platforms.first() {
                Some(platform) => self.registries.resolve(account, &reference, platform).await,
                None => {
                    self.registries.resolve_default(account, &reference, &defaults.platform).await
                }
            };
            image.map_or(0, |image| image.size_bytes)
        };
        let sizes = join_all(tags.iter().step_by(step).map(size)).await;
        let samples = sizes.len().max(1) as u64;
        let platforms = watch.platforms.len().max(1) as u64;
        sizes.iter().sum::<u64>().saturating_mul(tags.len() as u64 * platforms) / samples
    }
}
