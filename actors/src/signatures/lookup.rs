//! Asks the registries for an image's attachments, and records what has changed.

use super::coverage::stored_error;
use super::memory::Reservation;
use super::store::{self, Collection, Listing};
use super::{Location, Signatures};
use crate::limits::{
    SIGNATURE_LARGE_BYTES, SIGNATURE_LOCATIONS_MAX, SIGNATURE_LOOKUP_TIMEOUT,
    SIGNATURE_RECORD_ATTEMPTS, SIGNATURE_REPOSITORIES_MAX,
};
use crate::registries::credentials::for_repository;
use crate::runtime::fault::Fault;
use crate::runtime::shared::blocking;
use kedge_artifact::attachment::Discovery;
use kedge_artifact::reference::Reference;
use kedge_artifact::text::truncate_bytes;
use kedge_model::command::entities::EntityChange as _;
use kedge_model::image::Image;
use kedge_model::limits::ERROR_BYTES_MAX;
use kedge_model::signature::{Answer, Change, Documents, Lookup, LookupUpdate};
use kedge_model::tokens::AccountName;
use kedge_policy::Policy;
use kedge_registry::Budget;
use kedge_registry::limits::DISCOVERY_BYTES_MAX;
use kedge_state::{policy, signature};
use std::collections::HashSet;
use tokio::time::{Instant, timeout_at};

#[derive(Default)]
pub(super) struct LookupOptions {
    /// The location from which a workload pulls the image, which its tags may not name.
    pub(super) hint: Option<Location>,
    /// Leaves the last pulls of a rate-limited registry to users.
    pub(super) is_background: bool,
    /// Until this time an evaluation job waits for the result, so no other job is needed.
    pub(super) awaited_until: Option<Instant>,
}

/// Returns the registry of an image's newest tag.
pub(super) fn main_registry(image: &Image) -> String {
    image.tags.first().map(|tag| tag.registry.clone()).unwrap_or_default()
}

/// Returns the locations to search. An image's row names only its newest index, so earlier
/// locations are searched for as long as they have attachments.
fn locations(image: &Image, hint: Option<&Location>, known: &[Listing]) -> Vec<Location> {
    let index = Some(image.parent_digest).filter(|index| *index != image.digest);
    let mut seen = HashSet::new();
    let tags = image.tags.iter().filter(|tag| seen.insert((&tag.registry, &tag.repository)));
    let tagged = tags.take(SIGNATURE_REPOSITORIES_MAX).map(|tag| Location {
        registry: tag.registry.clone(),
        repository: tag.repository.clone(),
        index,
    });
    let earlier = known.iter().filter(|it| !it.attachments.is_empty()).map(|it| &it.location);
    let mut locations: Vec<Location> = Vec::new();
    for new in tagged.chain(hint.cloned()).chain(earlier.cloned()) {
        let covers = |it: &Location| {
            (&it.registry, &it.repository) == (&new.registry, &new.repository)
                && (new.index.is_none() || it.index == new.index)
        };
        if locations.len() < SIGNATURE_LOCATIONS_MAX && !locations.iter().any(covers) {
            locations.push(new);
        }
    }
    locations
}

impl Signatures {
    /// Returns the first registry failure, which is also recorded. The caller holds the image's lock.
    pub(super) async fn look_up(
        &self,
        image: &Image,
        options: &LookupOptions,
    ) -> Result<Option<Fault>, Fault> {
        let registry = (image.account.clone(), main_registry(image));
        let mut memory = self.reserve(Some(self.registry_permits.acquire(registry).await));
        for _ in 0..SIGNATURE_RECORD_ATTEMPTS {
            let (before, at) = (self.stored(image)?, self.shared.now());
            let stored = before.as_ref().and_then(|it| it.attachments.clone());
            let known = match &stored {
                Some(stored) => store::load(&self.shared, stored, &mut memory).await,
                None => Ok(Collection::default()),
            };
            let unreadable = known.as_ref().err().cloned();
            let known = known.unwrap_or_default();
            let listings = known.listings.clone();
            let (found, failure) = self.search(image, known, options, &mut memory).await;
            // A complete lookup replaces lost blobs.
            if let (Some(unreadable), Some(_)) = (unreadable, &failure) {
                return Err(unreadable);
            }
            let error = failure.as_ref().map(|it| stored_error(before.as_ref(), &it.message));
            let error = error.map(|text| truncate_bytes(&text, ERROR_BYTES_MAX));
            let attachments = stored.filter(|_| found.listings == listings);
            let lookup = Lookup { attachments, error, at };
            if self.record(image, before, lookup, found, options.awaited_until).await? {
                return Ok(failure);
            }
        }
        let text = "other nodes are updating the image's signatures; try again";
        Err(Fault::transient("unavailable", 503, text))
    }

    /// Verifies the stored attachments against the current signers, without a registry request.
    pub(super) async fn verify_again(&self, image: &Image) -> Result<(), Fault> {
        let Some(before) = self.stored(image)? else { return Ok(()) };
        let Some(stored) = &before.attachments else { return Ok(()) };
        let mut memory = self.reserve(None);
        let known = store::load(&self.shared, stored, &mut memory).await?;
        self.record(image, Some(before.clone()), before, known, None).await.map(drop)
    }

    /// Searches all locations. A location that fails keeps its known attachments.
    async fn search(
        &self,
        image: &Image,
        Collection { listings: before, contents }: Collection,
        options: &LookupOptions,
        memory: &mut Reservation,
    ) -> (Collection, Option<Fault>) {
        let deadline = Instant::now() + SIGNATURE_LOOKUP_TIMEOUT;
        let mut known = Discovery { attachments: Vec::new(), contents };
        let (mut listings, mut failure) = (Vec::new(), None);
        for location in locations(image, options.hint.as_ref(), &before) {
            let discover = self.discover(image, &location, &known, options.is_background, memory);
            let result = timeout_at(deadline, discover).await.unwrap_or_else(|_| {
                let (registry, seconds) = (&location.registry, SIGNATURE_LOOKUP_TIMEOUT.as_secs());
                let text = format!("registry {registry}: the lookup timed out after {seconds} s");
                Err(Fault::transient("registry_unreachable", 504, text))
            });
            match result.and_then(|found| check_size(&known, found)) {
                Ok(Discovery { attachments, contents }) => {
                    let digests = contents.keys().copied().collect();
                    listings.push(Listing { location, attachments, contents: digests });
                    known.contents.extend(contents);
                }
                Err(fault) => {
                    let covered = [Location { index: None, ..location.clone() }, location];
                    listings
                        .extend(before.iter().filter(|it| covered.contains(&it.location)).cloned());
                    failure = failure.or(Some(fault));
                }
            }
        }
        listings.retain(|it| !it.attachments.is_empty() || !it.contents.is_empty());
        listings.sort_by(|one, other| one.location.cmp(&other.location));
        listings.dedup();
        let used: HashSet<_> = listings.iter().flat_map(|it| &it.contents).collect();
        known.contents.retain(|digest, _| used.contains(digest));
        (Collection { listings, contents: known.contents }, failure)
    }

    async fn discover(
        &self,
        image: &Image,
        Location { registry, repository, index }: &Location,
        known: &Discovery,
        is_background: bool,
        memory: &mut Reservation,
    ) -> Result<Discovery, Fault> {
        let client = &self.shared.registry;
        let endpoint = for_repository(&self.shared, &image.account, registry, repository).await?;
        let reference = Reference {
            registry: registry.clone(),
            repository: repository.clone(),
            tag: None,
            digest: Some(image.digest),
        };
        if is_background
            && client.budget_now(&endpoint, &reference).await?.as_ref().is_some_and(Budget::is_low)
        {
            let text = format!("registry {registry} has few pulls left, so the lookup is deferred");
            return Err(Fault::transient("pull_budget_low", 429, text));
        }
        let known_bytes: usize = known.contents.values().map(Vec::len).sum();
        if !memory.is_large() && known_bytes <= SIGNATURE_LARGE_BYTES {
            let (digest, limit) = (image.digest, SIGNATURE_LARGE_BYTES as u64);
            match client.discover_within(&endpoint, repository, digest, *index, known, limit).await
            {
                Err(error) if error.exceeds_discovery_size() => {}
                result => return Ok(result?),
            }
        }
        memory.enlarge().await;
        Ok(client.discover(&endpoint, repository, image.digest, *index, known).await?)
    }

    /// Stores `found` unless nothing has changed. `lookup.attachments` is set if `found` is already
    /// stored. Returns false if another node has replaced `before`.
    async fn record(
        &self,
        Image { account, digest, .. }: &Image,
        before: Option<Lookup>,
        mut lookup: Lookup,
        found: Collection,
        awaited_until: Option<Instant>,
    ) -> Result<bool, Fault> {
        let trust = self.trust_inputs(account).await?;
        let old = self.shared.handle.read(|it| signature::stored_documents(it, account, digest))?;
        let had_documents = !old.0.is_empty();
        let documents;
        (lookup.attachments, documents) = match lookup.attachments {
            _ if found.listings.is_empty() => (None, Documents::default()),
            Some(stored) if stored.trust_id == trust.id => (Some(stored), old),
            stored => {
                let verifier = self.verifier(&trust).await?;
                let (stored, documents) =
                    store::save(&self.shared, found, stored, verifier, trust.id).await?;
                (Some(stored), documents)
            }
        };
        if before.as_ref().is_some_and(|it| *it == Lookup { at: it.at, ..lookup.clone() }) {
            return Ok(true);
        }
        let outcome =
            |it: &Lookup| (it.attachments.as_ref().map(|it| it.verification), it.error.clone());
        let is_new = before.as_ref().map(outcome) != Some(outcome(&lookup));
        let affects_verdict = had_documents
            || !documents.0.is_empty()
            || (is_new && self.is_required_by_active_policy(account).await?);
        let reevaluate = affects_verdict && awaited_until.is_none_or(|at| Instant::now() > at);
        let (account, digest) = (account.clone(), *digest);
        let update =
            LookupUpdate { account, digest, replaces: before, lookup, documents, reevaluate };
        let response = self.shared.propose(Change::Record(Box::new(update)).into()).await?;
        Ok(Change::answer(response) != Some(Answer::Superseded))
    }

    async fn is_required_by_active_policy(&self, account: &AccountName) -> Result<bool, Fault> {
        let active = self.shared.handle.read(|view| policy::active(view, account))?;
        let Some(document) = active.map(|it| it.document) else { return Ok(false) };
        if let Some(cached) = self.signature_policies.get(&document) {
            return Ok(cached);
        }
        let bytes = self.shared.get_blob(document).await?;
        let is_required = blocking(move || {
            let policy = serde_json::from_slice(&bytes).map(Policy::new);
            Ok(policy.is_ok_and(|policy| policy.required_context().attestations))
        })
        .await?;
        self.signature_policies.insert(document, is_required);
        Ok(is_required)
    }
}

/// Applies the size limit of one repository to all repositories together.
fn check_size(known: &Discovery, found: Discovery) -> Result<Discovery, Fault> {
    let new = found.contents.iter().filter(|(digest, _)| !known.contents.contains_key(digest));
    let total_bytes: usize = known.contents.iter().chain(new).map(|(_, it)| it.len()).sum();
    // The known contents include those that this lookup replaces.
    let limit = 2 * DISCOVERY_BYTES_MAX;
    if total_bytes as u64 > limit {
        let text = format!("the attachments in all repositories exceed {} MiB", limit >> 20);
        return Err(Fault::permanent("limit", 400, text));
    }
    Ok(found)
}
