//! Continues with the public sources where a shared copy is unavailable, stale or incomplete.

use super::{ManifestError, SharedCopy};
use crate::limits::{SHARED_COPY_AGE_MS, SHARED_COPY_BYTES_PER_SECOND, SHARED_COPY_TIMEOUT};
use crate::options::Options;
use crate::outcome::{DriverState, SyncOutcome};
use crate::sync::SyncError;
use futures::future::BoxFuture;
use kedge_artifact::advisory::Scope;
use kedge_artifact::time::Timestamp;
use kedge_feeds::dataset::{Dataset, Manifest, SegmentFile};
use kedge_feeds::{SOURCES, Source};
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// Ecosystems that the OSV schema defines, but for which osv.dev has no archive yet.
const UNPUBLISHED_ECOSYSTEMS: [&str; 1] = ["conancenter"];

/// A copy that does not keep its consumer waiting, because other sources have the data.
pub struct WithTimeouts {
    copy: Box<dyn SharedCopy>,
    /// The first timeout, with which all later requests fail at once.
    failure: OnceLock<String>,
}

impl WithTimeouts {
    #[must_use]
    pub fn new(copy: Box<dyn SharedCopy>) -> Self {
        Self { copy, failure: OnceLock::new() }
    }

    async fn within<T>(
        &self,
        timeout: Duration,
        request: impl Future<Output = T>,
    ) -> Result<T, String> {
        if let Some(failure) = self.failure.get() {
            return Err(failure.clone());
        }

        let message = || format!("a request timed out after {} seconds", timeout.as_secs());
        tokio::time::timeout(timeout, request)
            .await
            .map_err(|_| self.failure.get_or_init(message).clone())
    }
}

impl SharedCopy for WithTimeouts {
    fn place(&self) -> String {
        self.copy.place()
    }

    fn manifest(&self) -> BoxFuture<'_, Result<Manifest, ManifestError>> {
        Box::pin(async { self.within(SHARED_COPY_TIMEOUT, self.copy.manifest()).await? })
    }

    fn read(&self, file: SegmentFile, range: Range<u64>) -> BoxFuture<'_, Result<Vec<u8>, String>> {
        let transfer =
            Duration::from_secs((range.end - range.start) / SHARED_COPY_BYTES_PER_SECOND);
        Box::pin(async move {
            self.within(SHARED_COPY_TIMEOUT + transfer, self.copy.read(file, range)).await?
        })
    }
}

/// Returns the feeds that `options` fetch and that are absent, incomplete or stale in a copy, each with
/// the reason.
#[must_use]
pub fn outdated_feeds(
    manifest: &Manifest,
    options: &Options,
    age_max_ms: i64,
) -> BTreeMap<&'static str, String> {
    let mut outdated = BTreeMap::new();

    for source in SOURCES.iter().filter(|source| options.fetches(source)) {
        let name = source.name;
        let is_needed =
            |driver: &str, document: &str| driver == name && options.selects(source, document);

        let lacks = |scope: &Scope| {
            source.is_required_for("", scope)
                && !manifest.inputs().any(|(driver, input)| {
                    driver == name && source.is_required_for(&input.document, scope)
                })
        };
        let is_incomplete = options.scopes.iter().flatten().any(lacks)
            || manifest.missing.iter().any(|it| is_needed(&it.driver, &it.document));

        // The documents of ended releases keep their old time.
        let inputs = manifest.inputs().filter(|(driver, _)| *driver == name);
        let reason = match inputs.map(|(_, input)| input.fetched).max() {
            None => format!("the shared copy lacks the {name} feed"),
            Some(fetched) if options.now.0 - fetched.0 > age_max_ms => {
                format!("the {name} feed in the shared copy is from {fetched}")
            }
            Some(_) if is_incomplete => {
                format!("the {name} feed in the shared copy is incomplete")
            }
            Some(_) if options.scopes.is_some() => continue,
            Some(_) => {
                let oldest = options.now.plus_ms(-age_max_ms);
                let Some(ecosystem) = outdated_ecosystem(manifest, source, oldest) else {
                    continue;
                };
                format!("the {name} feed in the shared copy has no current data for {ecosystem}")
            }
        };
        outdated.insert(name, reason);
    }
    outdated
}

/// Returns an ecosystem of the feed that is absent or stale. A pull keeps a document that the copy
/// lacks, so only its age reveals that nothing updates it.
fn outdated_ecosystem(
    manifest: &Manifest,
    source: &Source,
    oldest: Timestamp,
) -> Option<&'static str> {
    source.document_names()?.into_iter().find_map(|document| {
        let ecosystem = source.ecosystem_of(document)?;
        let is_current =
            manifest.input(source.name, document).is_some_and(|it| it.fetched >= oldest);

        (!is_current && !UNPUBLISHED_ECOSYSTEMS.contains(&ecosystem)).then_some(ecosystem)
    })
}

/// The sync from the public sources that completes a [`pull`](super::pull).
pub struct Fallback {
    pulled: Option<SyncOutcome>,
    reasons: BTreeMap<&'static str, String>,
}

impl Fallback {
    /// Passes on every error except that of an unavailable copy.
    pub fn after(
        pulled: Result<SyncOutcome, SyncError>,
        options: &Options,
    ) -> Result<Self, SyncError> {
        let feeds = SOURCES.iter().filter(|source| options.fetches(source));
        let pulled = match pulled {
            Err(SyncError::Shared(error)) if !error.is_untrusted => {
                return Ok(Self {
                    pulled: None,
                    reasons: feeds.map(|it| (it.name, error.to_string())).collect(),
                });
            }
            result => result?,
        };

        let outdated = pulled
            .dataset
            .as_ref()
            .map(|it| outdated_feeds(it.manifest(), options, SHARED_COPY_AGE_MS));
        let mut reasons = outdated.unwrap_or_default();
        for feed in
            pulled.drivers.iter().filter(|feed| feeds.clone().any(|it| it.name == feed.driver))
        {
            let reason = match &feed.state {
                DriverState::Failed { reason } => reason.clone(),
                DriverState::Absent { location } => {
                    format!("{location} lacks the {} feed", feed.driver)
                }
                DriverState::Updated
                | DriverState::Unchanged
                | DriverState::NotRequested
                | DriverState::Disabled => continue,
            };
            reasons.insert(feed.driver, reason);
        }
        Ok(Self { pulled: Some(pulled), reasons })
    }

    /// Runs `sync` for the feeds that need it, and returns the outcome of both steps.
    pub async fn run<E, F>(
        self,
        options: &Options,
        previous: Option<Arc<Dataset>>,
        sync: impl FnOnce(Options, Option<Arc<Dataset>>) -> F,
    ) -> Result<SyncOutcome, E>
    where
        F: Future<Output = Result<SyncOutcome, E>>,
    {
        let pulled = match self.pulled {
            Some(pulled) if self.reasons.is_empty() => return Ok(pulled),
            pulled => pulled,
        };

        let drivers = self.reasons.keys().map(|name| (*name).to_owned()).collect();
        let previous = pulled.as_ref().and_then(|it| it.dataset.clone()).or(previous);
        let mut outcome = sync(Options { drivers, ..options.clone() }, previous).await?;

        for feed in &mut outcome.drivers {
            if let Some(reason) = self.reasons.get(feed.driver) {
                feed.remarks.insert(0, format!("{reason}; using the public sources"));
            } else if let Some(copied) =
                pulled.iter().flat_map(|it| &it.drivers).find(|it| it.driver == feed.driver)
            {
                feed.clone_from(copied);
            }
        }

        if let Some(pulled) = pulled {
            outcome.changed |= pulled.changed;
            outcome.dataset = outcome.dataset.or(pulled.dataset);
        }
        Ok(outcome)
    }

    /// Returns why feeds need the public sources.
    pub fn reasons(&self) -> impl Iterator<Item = &str> {
        self.reasons.values().map(String::as_str)
    }
}
