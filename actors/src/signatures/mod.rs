//! Finds, stores and verifies the signatures and attestations of images.
//!
//! A *lookup* asks the registries for an image's attachments (`lookup`), and stores them as blobs
//! (`store`) with the result of verifying them (`trust`). That result is used only while the signers
//! and the trusted root are unchanged. Otherwise the stored attachments are verified again, without
//! a registry. `requests` coalesces and rate limits lookups, and `schedule` repeats them.

pub(crate) mod coverage;
mod lookup;
mod memory;
mod requests;
mod schedule;
mod store;
mod trust;

use crate::checks::matcher::Matcher;
use crate::limits::{SIGNATURE_HISTORIES_MAX, SIGNATURE_LOOKUPS_MAX, SIGNATURE_TRUSTS_MAX};
use crate::runtime::fault::Fault;
use crate::runtime::keyed::KeyedSemaphore;
use crate::runtime::shared::Shared;
use kedge_artifact::attestation::Attestations;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::image::Image;
use kedge_model::signature::Lookup;
use kedge_model::tokens::AccountName;
use kedge_state::signature;
use quick_cache::sync::Cache;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use tokio::sync::Semaphore;

/// A repository that may hold attachments of an image.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Location {
    pub registry: String,
    pub repository: String,
    /// An index that is claimed to list the image. The lookup checks the claim.
    pub index: Option<Digest>,
}

/// An image's attachments under the current signers.
pub struct SignatureStatus {
    pub attestations: Attestations,
    /// The latest lookup that this node knows of.
    pub checked_at: Option<Timestamp>,
    /// Why that lookup failed.
    pub error: Option<String>,
}

/// The rows that determine an image's attestations.
pub(crate) struct SignatureInputs {
    trust: trust::TrustInputs,
    lookup: Option<Lookup>,
}

impl SignatureInputs {
    /// Returns the line that these inputs add to the verdict key.
    pub(crate) fn key_line(&self) -> String {
        let Some(Lookup { attachments, error, at: _ }) = &self.lookup else {
            return format!("signatures {} unknown\n", self.trust.id);
        };
        let blobs = attachments.as_ref().map(|it| format!("{} {}", it.listing, it.verification));
        let error = error.as_deref().unwrap_or_default();
        format!("signatures {} {} {error}\n", self.trust.id, blobs.unwrap_or_default())
    }
}

type ImageKey = (AccountName, Digest);

fn key(image: &Image) -> ImageKey {
    (image.account.clone(), image.digest)
}

pub struct Signatures {
    shared: Arc<Shared>,
    matcher: Arc<Matcher>,
    /// Keyed by trust ID.
    verifiers: Cache<Digest, Arc<trust::Verifier>>,
    /// Kept in memory, because a lookup that finds no change writes nothing.
    histories: Cache<ImageKey, requests::History>,
    /// Held while an image's row is updated.
    image_locks: KeyedSemaphore<ImageKey>,
    registry_permits: KeyedSemaphore<(AccountName, String)>,
    /// The node's only permit for a large collection.
    large: Arc<Semaphore>,
    /// Keyed by the digest of the policy document.
    signature_policies: Cache<Digest, bool>,
}

impl Signatures {
    pub(crate) fn new(shared: Arc<Shared>, matcher: Arc<Matcher>) -> Self {
        Self {
            shared,
            matcher,
            verifiers: Cache::new(SIGNATURE_TRUSTS_MAX),
            histories: Cache::new(SIGNATURE_HISTORIES_MAX),
            image_locks: KeyedSemaphore::new(1),
            registry_permits: KeyedSemaphore::new(SIGNATURE_LOOKUPS_MAX),
            large: Arc::new(Semaphore::new(1)),
            signature_policies: Cache::new(SIGNATURE_TRUSTS_MAX),
        }
    }

    fn stored(&self, image: &Image) -> Result<Option<Lookup>, Fault> {
        Ok(self.shared.handle.read(|it| signature::lookup(it, &image.account, &image.digest))?)
    }

    /// Reads two rows, and neither verifies nor downloads anything.
    pub(crate) async fn inputs(&self, image: &Image) -> Result<SignatureInputs, Fault> {
        let trust = self.trust_inputs(&image.account).await?;
        Ok(SignatureInputs { trust, lookup: self.stored(image)? })
    }

    pub(crate) async fn attestations(
        &self,
        SignatureInputs { trust, lookup }: &SignatureInputs,
    ) -> Result<Attestations, Fault> {
        let mut attestations = match lookup.as_ref().map(|it| &it.attachments) {
            None if trust.signers.is_empty() => Attestations::default(),
            None => Attestations::unavailable("the image was not looked up in a registry yet"),
            Some(None) => Attestations::default(),
            Some(Some(stored)) if stored.trust_id == trust.id => {
                store::read_json(&self.shared, stored.verification).await?
            }
            Some(Some(stored)) => {
                let mut memory = self.reserve(None);
                let discovery =
                    store::load(&self.shared, stored, &mut memory).await?.into_discovery();
                self.verifier(trust).await?.verify(discovery, Some(memory)).await?.attestations
            }
        };
        if attestations.items.is_empty() && attestations.error.is_none() {
            attestations.error = lookup.as_ref().and_then(|it| it.error.clone());
        }
        attestations.trusted_signers.clone_from(&trust.signers);
        Ok(attestations)
    }

    /// Returns the stored attachments, without a registry request.
    pub async fn status(&self, image: &Image) -> Result<SignatureStatus, Fault> {
        let inputs = self.inputs(image).await?;
        let attestations = self.attestations(&inputs).await?;
        let checked_at = inputs.lookup.as_ref().map(|stored| self.checked_at(image, stored));
        let error = inputs.lookup.and_then(|it| it.error.or_else(|| attestations.error.clone()));
        Ok(SignatureStatus { attestations, checked_at, error })
    }
}
