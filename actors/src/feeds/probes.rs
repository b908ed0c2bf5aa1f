//! Checks the active generation against known answers, for `doctor`.

use super::Feeds;
use crate::runtime::fault::Fault;
use crate::runtime::shared::blocking;
use kedge_feeds::Source;
use kedge_matcher::probes;
use kedge_state::feed;
use std::collections::BTreeSet;

impl Feeds {
    /// Returns the failed probes of the feeds that are synced from their publishers. A mirror, copy
    /// or bundle may have partial or private data, for which no answers are known.
    pub async fn failed_probes(&self) -> Result<Vec<String>, Fault> {
        let active = self.shared.handle.read(feed::state)?.active;
        if active.is_none_or(|it| it.imported) || !self.shared.options.feeds.from.is_empty() {
            return Ok(Vec::new());
        }
        let Some(dataset) = self.matcher.dataset().await? else { return Ok(Vec::new()) };

        let is_complete = |name: &String| {
            dataset.manifest().drivers.iter().any(|it| it.name == *name)
                && !dataset.manifest().is_incomplete(name)
        };
        let drivers = self.drivers()?.into_iter();
        let public = drivers.filter(|it| it.enabled && is_publisher(&it.name, &it.base_url));
        let feeds: BTreeSet<String> = public.map(|it| it.name).filter(is_complete).collect();

        let now = self.now();
        Ok(blocking(move || Ok(probes::run(&*dataset, &feeds, now).failures)).await?)
    }
}

fn is_publisher(feed: &str, base_url: &str) -> bool {
    Source::named(feed).is_some_and(|source| source.base_url == base_url.trim_end_matches('/'))
}

#[cfg(test)]
mod tests {
    use super::is_publisher;
    use kedge_feeds::SOURCES;
    use kedge_fetch::Location;

    #[test]
    fn only_the_default_location_is_the_publisher() {
        for source in SOURCES {
            let default: Location = source.base_url.parse().unwrap();
            let mirrored = source.base_url.replace("https://", "https://mirror.example.com/");

            assert!(is_publisher(source.name, &default.to_string()), "{default}");
            assert!(!is_publisher(source.name, &mirrored), "{mirrored}");
        }
    }
}
