//! Shared copies of feed data. This module opens the shared copy that this cluster syncs from, and
//! serves this cluster's own segments to `kedgectl`.

use super::{Feeds, driver};
use crate::limits::SEGMENT_READ_BYTES_MAX;
use crate::options::FeedOptions;
use crate::registries::credentials;
use crate::runtime::fault::Fault;
use crate::runtime::shared::blocking;
use kedge_artifact::digest::Digest;
use kedge_artifact::reference::Reference;
use kedge_feeds::Source;
use kedge_feeds::dataset::ReadAt;
use kedge_fetch::limits::{SHARED_COPY_AGE_MS, SHARED_COPY_TIMEOUT};
use kedge_fetch::shared::{Directory, Repository, SharedCopy, SharedError, outdated_feeds};
use kedge_fetch::{FileReader, Location, Options};
use kedge_model::tokens::AccountName;
use kedge_state::{feed, feed_sync};
use std::collections::BTreeMap;

/// The setting `work.feeds.from`.
pub(super) enum Publisher {
    Directory(Location),
    Registry(Reference),
}

impl Publisher {
    pub(super) fn of(options: &FeedOptions) -> Result<Option<Self>, String> {
        let parsed = match options.from.strip_prefix(Repository::SCHEME) {
            _ if options.from.is_empty() => return Ok(None),
            _ if options.keys.is_empty() => {
                Err("set work.feeds.keys to the publisher's key".into())
            }
            Some(name) => name.parse().map(Self::Registry).map_err(|error| error.to_string()),
            None => options.from.parse().map(Self::Directory).map_err(|error| error.to_string()),
        };
        parsed.map(Some).map_err(|cause| format!("work.feeds.from: {cause}"))
    }
}

impl Feeds {
    /// Opens the copy to sync from. A registry is reached with the credentials of the `admin` account.
    pub(super) async fn shared_copy(
        &self,
        publisher: &Publisher,
        options: &Options,
    ) -> Result<Box<dyn SharedCopy>, SharedError> {
        let keys = self.places.keys.clone();
        let reference = match publisher {
            Publisher::Directory(base) => {
                return Ok(Box::new(Directory::new(base.clone(), keys, options)?));
            }
            Publisher::Registry(reference) => reference.clone(),
        };
        let (host, repository) = (&reference.registry, &reference.repository);
        let endpoint =
            credentials::for_repository(&self.shared, AccountName::admin(), host, repository);
        let endpoint = endpoint.await.map_err(|error| SharedError::new(&reference, error))?;
        Ok(Box::new(Repository { client: self.shared.registry.clone(), endpoint, reference, keys }))
    }

    /// Reads the index of the shared copy, and returns why a sync would use the public sources. Such
    /// a sync succeeds, so the status of its feeds has no error.
    pub async fn fallback_reason(&self) -> Result<Option<String>, Fault> {
        let has_fallback = self.shared.options.feeds.fallback && !self.shared.handle.is_drill();
        let Some(publisher) = self.publisher.as_ref().filter(|_| has_fallback) else {
            return Ok(None);
        };

        let configs = self.driver_configs()?;
        let places = &self.places;
        let options =
            driver::fetch_options(&configs, places, &places.dir, self.now(), &BTreeMap::new());

        let check = self.check_copy(publisher, &options);
        let Ok(result) = tokio::time::timeout(SHARED_COPY_TIMEOUT, check).await else {
            let seconds = SHARED_COPY_TIMEOUT.as_secs();
            return Ok(Some(format!(
                "the shared copy of the feeds timed out after {seconds} seconds"
            )));
        };

        // An untrusted copy fails the sync.
        Ok(result.err().filter(|error| !error.is_untrusted).map(|error| error.to_string()))
    }

    async fn check_copy(
        &self,
        publisher: &Publisher,
        options: &Options,
    ) -> Result<(), SharedError> {
        let copy = self.shared_copy(publisher, options).await?;
        let manifest = kedge_fetch::shared::manifest(&*copy).await?;

        // A copy omits the optional feeds that may not be redistributed.
        let mut outdated = outdated_feeds(&manifest, options, SHARED_COPY_AGE_MS);
        outdated.retain(|name, _| {
            Source::named(name).is_some_and(|it| it.default_enabled) && !Source::has_fallback(name)
        });

        let Some((_, reason)) = outdated.pop_first() else { return Ok(()) };
        let others = Vec::from_iter(outdated.into_keys()).join(", ");
        let cause =
            if others.is_empty() { reason } else { format!("{reason} (also affected: {others})") };
        Err(SharedError::new(copy.place(), cause))
    }

    /// Returns the manifest of the active generation as JSON, or `None` without a generation.
    ///
    /// # Errors
    /// Returns status 409 if the generation is a single file.
    pub async fn manifest(&self) -> Result<Option<Vec<u8>>, Fault> {
        let Some(dataset) = self.matcher.dataset().await? else { return Ok(None) };
        if !dataset.manifest().has_segments() {
            let text = "the active generation is a single file: it was imported, or the upgrade is not \
                        finalized; use 'kedgectl feed export' and 'kedgectl db import'";
            return Err(Fault::permanent("feed_generation_not_segmented", 409, text));
        }
        Ok(Some(dataset.manifest().to_json()))
    }

    /// Reads part of a segment of the active or the previous generation.
    ///
    /// # Errors
    /// Returns status 404 for any other blob, and 400 for a range that is too large or outside the
    /// segment.
    pub async fn read_segment(
        &self,
        digest: Digest,
        offset: u64,
        length: u64,
    ) -> Result<Vec<u8>, Fault> {
        let is_segment = |view: &dyn kedge_storage::kv::View| {
            let manifests = feed::state(view)?.blobs();
            let lists = manifests.iter().map(|manifest| feed_sync::segments(view, manifest));
            lists.collect::<Result<Vec<_>, _>>().map(|lists| lists.concat().contains(&digest))
        };
        if !self.shared.handle.read(is_segment)? {
            let text =
                format!("{digest} is not a segment of the active or the previous generation");
            return Err(Fault::permanent("feed_segment_not_found", 404, text));
        }
        let invalid =
            |cause: String| Fault::permanent("invalid", 400, format!("segment {digest}: {cause}"));
        if length > SEGMENT_READ_BYTES_MAX {
            return Err(invalid(format!(
                "length exceeds the limit of {SEGMENT_READ_BYTES_MAX} bytes"
            )));
        }
        let path = self.shared.fetch_blob(digest).await?;
        let read = move || {
            let mut bytes = vec![0; length as usize];
            Ok(FileReader::open(&path)
                .and_then(|file| file.read_at(offset, &mut bytes))
                .map(|()| bytes))
        };
        blocking(read).await?.map_err(|error| invalid(format!("the range cannot be read: {error}")))
    }
}
