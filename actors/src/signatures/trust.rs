//! Compiles an account's signers and the trusted root into a verifier.

use super::Signatures;
use super::memory::Reservation;
use crate::limits::DOCUMENT_SIGNERS_MAX;
use crate::runtime::fault::Fault;
use crate::runtime::shared::blocking;
use kedge_artifact::attachment::Discovery;
use kedge_artifact::attestation::{Attestations, Signer};
use kedge_artifact::digest::Digest;
use kedge_feeds::dataset::Dataset;
use kedge_model::tokens::AccountName;
use kedge_signature::{Trust, VERSION, Verification};
use kedge_state::signature::{self, StoredSigner};
use std::collections::HashMap;
use std::sync::Arc;

/// Everything besides the attachments that a verification depends on.
pub(super) struct TrustInputs {
    pub(super) id: Digest,
    /// The signers' names.
    pub(super) signers: Vec<String>,
    account: AccountName,
    /// Provides the public trusted root.
    dataset: Option<Arc<Dataset>>,
}

pub(super) struct Verifier {
    trust: Result<Trust, kedge_signature::Error>,
    /// Signer IDs by name.
    ids: HashMap<String, Digest>,
}

impl Verifier {
    /// Holds `memory` until the work ends, even if the caller stops waiting.
    pub(super) async fn verify(
        self: Arc<Self>,
        discovery: Discovery,
        memory: Option<Reservation>,
    ) -> Result<Verification, Fault> {
        let verify = move || match &self.trust {
            Ok(trust) => Ok(trust.verify(&discovery)),
            Err(error) => Ok(Verification {
                attestations: Attestations::unavailable(error.to_string()),
                documents: Vec::new(),
                is_provisional: false,
            }),
        };
        Ok(blocking(move || {
            let _memory = memory;
            verify()
        })
        .await?)
    }

    pub(super) fn signer_ids(&self, names: &[String]) -> Vec<Digest> {
        let ids = names.iter().filter_map(|name| self.ids.get(name).copied());
        ids.take(DOCUMENT_SIGNERS_MAX).collect()
    }
}

impl Signatures {
    pub(super) async fn trust_inputs(&self, account: &AccountName) -> Result<TrustInputs, Fault> {
        let dataset = self.matcher.dataset().await?;
        let set = self.shared.handle.read(|view| signature::signer_set(view, account))?;
        let root = dataset.as_deref().and_then(Dataset::trusted_root).unwrap_or_default();
        // The signers can change before `verifier` reads them. The time ensures that the ID of such
        // a verifier is never current again.
        let changed_at = set.changed_at.map_or(0, |at| at.0);
        let mut bytes = format!("{VERSION} {account} {changed_at} {root}\0").into_bytes();
        bytes.extend(set.members.iter().flat_map(|(_, id)| id.as_bytes()));
        let signers = set.members.into_iter().map(|(name, _)| name).collect();
        Ok(TrustInputs { id: Digest::of(&bytes), signers, account: account.clone(), dataset })
    }

    pub(super) async fn verifier(&self, inputs: &TrustInputs) -> Result<Arc<Verifier>, Fault> {
        if let Some(cached) = self.verifiers.get(&inputs.id) {
            return Ok(cached);
        }
        let (mut signers, mut ids) = (Vec::new(), HashMap::new());
        for stored in self.shared.handle.read(|view| signature::signers(view, &inputs.account))? {
            signers.push(self.load_signer(&stored).await?);
            ids.insert(stored.row.name, stored.row.id);
        }
        let dataset = inputs.dataset.clone();
        let compile =
            move || Ok(Trust::new(&signers, dataset.as_deref().and_then(Dataset::trusted_root)));
        let verifier = Arc::new(Verifier { trust: blocking(compile).await?, ids });
        self.verifiers.insert(inputs.id, Arc::clone(&verifier));
        Ok(verifier)
    }

    /// Returns a signer with the text of its trusted root.
    pub async fn load_signer(
        &self,
        StoredSigner { row, kinds }: &StoredSigner,
    ) -> Result<Signer, Fault> {
        let trusted_root = match row.trusted_root {
            Some(blob) => Some(String::from_utf8_lossy(&self.shared.get_blob(blob).await?).into()),
            None => None,
        };
        let trusted_for = kinds.clone().map(|kinds| kinds.0);
        Ok(Signer { name: row.name.clone(), method: row.method.clone(), trusted_root, trusted_for })
    }
}
