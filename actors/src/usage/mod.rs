//! Decides which assets are *in use*, and why. Such an asset stays current, so its findings and alerts
//! stay open and no retention rule removes it.
//!
//! [`AssetsInUse::read`] is the only place that decides this. `workloads` has the evidence of agents,
//! and `releases` that of users and webhooks. `marks` stores the result in the replicated state, from which lists
//! and alerts read it, and `names` tells them under which names an image is used. `exposure` marks
//! whether the internet can reach it. See
//! `docs/decisions/054-assets-in-use.md`.

mod admitted;
mod exposure;
mod marks;
mod names;
mod releases;
mod workloads;

pub use admitted::AdmittedImage;
pub use exposure::repository_of;
pub(crate) use marks::{mark_replaced_images, update_marks};
pub(crate) use names::NameReader;
pub(crate) use releases::repositories_of_missing_releases;
pub use releases::{SupportedRelease, covering_pins, supported_releases, version_assets};
pub(crate) use workloads::containers;
pub use workloads::{Recency, ReportCache};

use crate::limits::RECENT_USE_MS;
use crate::runtime::fault::Fault;
use crate::runtime::running_references::References;
use crate::runtime::shared::{Shared, blocking};
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::exposure::Mark;
use kedge_model::tokens::AccountName;
use kedge_model::usage::UseReason;
use kedge_state::row::StateError;
use kedge_storage::keyspaces::Keyspace;
use kedge_storage::kv::View;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

/// The rows that the result and its marks depend on.
pub(crate) const INPUTS: [Keyspace; 13] = [
    Keyspace::Images,
    Keyspace::Tags,
    Keyspace::Sources,
    Keyspace::Inventories,
    Keyspace::Applications,
    Keyspace::ApplicationVersions,
    Keyspace::ApplicationArtifacts,
    Keyspace::EndsOfSupport,
    Keyspace::ReleasedIndexes,
    Keyspace::Pins,
    Keyspace::LastAdmissions,
    Keyspace::UseMarks,
    Keyspace::ExposureSettings,
];

/// The images, sources and SBOMs of an account that are in use.
#[derive(Debug, Clone, Default)]
pub struct AssetsInUse {
    reasons: HashMap<Digest, BTreeSet<UseReason>>,
    /// The references by which workloads use each image.
    references: References,
    /// The exposure of each image that a workload runs or declares.
    exposures: Arc<HashMap<Digest, Mark>>,
    /// Set if an agent's report is lost, so that further images may be in use.
    lost_report: Option<Fault>,
}

impl AssetsInUse {
    pub async fn read(shared: &Shared, account: &AccountName) -> Result<Self, Fault> {
        let since = recent_since(shared)?;
        let mut in_use = workloads::read(shared, account, since).await?;

        let account = account.clone();
        let resolve = move |view: &dyn View| {
            releases::add(&mut in_use, view, &account, since)?;
            Ok::<_, StateError>(in_use)
        };

        let handle = shared.handle.clone();
        Ok(blocking(move || Ok(handle.read(resolve))).await??)
    }

    /// Like [`Self::read`], but fails unless all other assets are known to be unused.
    pub async fn read_complete(shared: &Shared, account: &AccountName) -> Result<Self, Fault> {
        let mut in_use = Self::read(shared, account).await?;
        in_use.lost_report.take().map_or(Ok(in_use), Err)
    }

    /// Returns `None` if the asset is not in use.
    #[must_use]
    pub fn reason(&self, asset: &Digest) -> Option<&UseReason> {
        self.reasons.get(asset)?.first()
    }

    #[must_use]
    pub fn is_pinned_or_released(&self, asset: &Digest) -> bool {
        let mut reasons = self.reasons.get(asset).into_iter().flatten();
        reasons.any(|reason| matches!(reason, UseReason::Pinned | UseReason::Released(_)))
    }

    /// Returns the references that agents report for an image.
    pub(crate) fn references(&self, image: &Digest) -> impl Iterator<Item = &String> {
        self.references.get(image).into_iter().flatten()
    }

    pub fn assets(&self) -> impl Iterator<Item = &Digest> {
        self.reasons.keys()
    }

    pub(crate) fn insert(&mut self, asset: Digest, reason: UseReason) {
        self.reasons.entry(asset).or_default().insert(reason);
    }
}

/// Uses the guarded time, so that a jump of the clock closes nothing.
fn recent_since(shared: &Shared) -> Result<Timestamp, Fault> {
    Ok(shared.guarded_now()?.plus_ms(-RECENT_USE_MS))
}
