//! The names under which images are in use. Mappings and waivers apply by name, so a tag that has moved
//! on keeps its verdict and its alert for as long as the image is used under it.

use super::{AssetsInUse, releases};
use crate::checks::names;
use crate::runtime::fault::Fault;
use crate::runtime::shared::{Shared, blocking};
use kedge_model::tokens::AccountName;
use kedge_model::usage::UseReason;
use kedge_state::evaluation::retention;
use kedge_state::row::StateError;
use kedge_state::{build, image, usage};
use kedge_storage::keyspaces::Keyspace;
use kedge_storage::kv::View;

/// The rows that can change the names. Any other change that matters also changes a mark.
const INPUTS: [Keyspace; 8] = [
    Keyspace::Tags,
    Keyspace::Inventories,
    Keyspace::ApplicationArtifacts,
    Keyspace::EndsOfSupport,
    Keyspace::Pins,
    Keyspace::LastAdmissions,
    Keyspace::AdmittedVerdicts,
    Keyspace::UseMarks,
];

/// Keeps this node's copy of an account's names up to date.
#[derive(Default)]
pub(crate) struct NameReader {
    /// The revisions of [`INPUTS`] before the last read.
    revisions: Option<Vec<u64>>,
}

impl NameReader {
    /// After an error, the earlier names stay in effect.
    pub(crate) async fn update(
        &mut self,
        shared: &Shared,
        account: &AccountName,
    ) -> Result<(), Fault> {
        let revisions = INPUTS.iter().map(|keyspace| shared.handle.revision(*keyspace)).collect();
        if self.revisions.is_some() && self.revisions == revisions {
            return Ok(());
        }

        let mut in_use = AssetsInUse::read_complete(shared, account).await?;
        let handle = shared.handle.clone();
        let owner = account.clone();
        let read = move || {
            handle.read(|view| add_unreported(&mut in_use, view, &owner))?;
            Ok::<_, Fault>(in_use.references)
        };
        let references = blocking(move || Ok(read())).await??;

        shared.running.set_in_use(account, &references.into());
        self.revisions = revisions;
        Ok(())
    }
}

/// Adds the names of releases, pins and admissions to those that agents report. Blocks.
fn add_unreported(
    in_use: &mut AssetsInUse,
    view: &dyn View,
    account: &AccountName,
) -> Result<(), StateError> {
    // Neither a pin nor an admission without a verdict records a name.
    let pins = build::pins(view, account)?.into_iter();
    let mut unnamed: Vec<_> = pins.map(|pin| (pin.image, pin.at)).collect();
    for admission in usage::admissions(view, account)? {
        if retention::admitted_names(view, account, &admission.image)?.is_empty() {
            unnamed.push((admission.image, admission.at));
        }
    }

    let mut inferred = Vec::new();
    for (digest, at) in unnamed {
        if let Some(image) = image::brief(view, account, &digest)? {
            inferred.push((digest, names::own_since(view, &image, at)?));
        }
    }

    let mut admitted = Vec::new();
    for (image, reasons) in &in_use.reasons {
        if reasons.contains(&UseReason::Admitted) {
            admitted.push((*image, retention::admitted_names(view, account, image)?));
        }
    }

    let inferred = releases::with_platforms(view, account, inferred)?;
    let released = releases::released_names(view, account)?;
    for (image, names) in [inferred, released, admitted].into_iter().flatten() {
        in_use.references.entry(image).or_default().extend(names);
    }
    Ok(())
}
