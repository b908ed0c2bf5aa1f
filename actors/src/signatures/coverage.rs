//! The gap of an image whose attached SBOMs are unknown.
//!
//! An attached SBOM adds packages. If the account trusts a signer for SBOMs, an image is therefore
//! not fully checked until one lookup has succeeded. Later failures leave no gap, so that a registry
//! outage does not stop admission.

use kedge_artifact::attestation::Kind;
use kedge_artifact::finding::Matches;
use kedge_artifact::problem::Problem;
use kedge_model::asset::StoredAsset;
use kedge_model::signature::Lookup;
use kedge_model::tokens::AccountName;
use kedge_state::row::StateError;
use kedge_state::signature::StoredSigner;
use kedge_state::{image, signature};
use kedge_storage::kv::View;
use std::sync::Arc;

/// Starts the stored error of a lookup, if an earlier one found no attachments. Never change it.
const AFTER_SUCCESS: &str = "since the last successful lookup: ";

#[derive(Debug, Clone, Copy)]
pub(crate) struct LookupCoverage {
    pub(crate) is_required: bool,
    pub(crate) has_succeeded: bool,
    /// False for a source and for the image of a one-time scan.
    has_lookups: bool,
}

impl LookupCoverage {
    pub(crate) fn read(view: &dyn View, asset: &dyn StoredAsset) -> Result<Self, StateError> {
        let is_required = is_required(view, asset.account())?;
        let has_lookups = is_required
            && asset.image().is_some()
            && image::brief(view, asset.account(), &asset.digest())?.is_some();

        Ok(Self { is_required, has_succeeded: has_succeeded(view, asset)?, has_lookups })
    }

    pub(crate) fn gap(self) -> Option<Problem> {
        let message = "the registry may have signed SBOMs with more packages, but no lookup has \
                       succeeded; see 'kedgectl image signatures'";
        (self.has_lookups && !self.has_succeeded)
            .then(|| Problem::degraded("attachment_lookup_missing", "", message))
    }

    pub(crate) fn add_gap(self, mut matches: Arc<Matches>) -> Arc<Matches> {
        if let Some(gap) = self.gap() {
            Arc::make_mut(&mut matches).problems.push(gap);
        }
        matches
    }
}

/// Returns true if the account trusts a signer for SBOMs.
pub(crate) fn is_required(view: &dyn View, account: &AccountName) -> Result<bool, StateError> {
    let signs_sboms =
        |signer: &StoredSigner| signer.kinds.as_ref().is_none_or(|it| it.0.contains(&Kind::Sbom));
    Ok(signature::has_signers(view, account)?
        && signature::signers(view, account)?.iter().any(signs_sboms))
}

pub(crate) fn has_succeeded(view: &dyn View, asset: &dyn StoredAsset) -> Result<bool, StateError> {
    let lookup = signature::lookup(view, asset.account(), &asset.digest())?;
    Ok(lookup.as_ref().is_some_and(records_success))
}

fn records_success(lookup: &Lookup) -> bool {
    lookup.attachments.is_some()
        || lookup.error.as_ref().is_none_or(|error| error.starts_with(AFTER_SUCCESS))
}

/// Returns the error to store for a failed lookup, given the row that it replaces.
pub(super) fn stored_error(before: Option<&Lookup>, message: &str) -> String {
    match before.filter(|before| before.attachments.is_none() && records_success(before)) {
        Some(_) => format!("{AFTER_SUCCESS}{message}"),
        None => message.to_owned(),
    }
}
