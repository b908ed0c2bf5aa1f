//! The names under which an account's images run.

use super::Watches;
use crate::limits::INVENTORY_CURRENT_MS;
use crate::runtime::fault::Fault;
use crate::runtime::running_references::References;
use crate::runtime::shared::blocking;
use kedge_cluster::ReadSet;
use kedge_model::inventory::Inventory;
use kedge_model::tokens::AccountName;
use kedge_state::inventory;
use std::sync::Arc;

/// The inputs of a result about running images. Resolving those reads a row for each of them, so a result is
/// reused while its inputs are the same.
pub struct RunningInputs {
    /// The account's reports, and whether each was current.
    reports: Vec<(Inventory, bool)>,
    /// Must record the lookup of each image.
    pub images: ReadSet,
}

impl RunningInputs {
    /// Returns true if a result with the `earlier` inputs is still valid.
    #[must_use]
    pub fn confirms(&self, earlier: &Self) -> bool {
        self.reports == earlier.reports && earlier.images.is_unchanged()
    }
}

pub(super) type KnownReferences = (Arc<RunningInputs>, Arc<References>);

impl Watches {
    /// Call this before reading the reports and images.
    pub async fn running_inputs(&self, account: &AccountName) -> Result<RunningInputs, Fault> {
        let handle = self.shared.handle.clone();
        let account = account.clone();
        let reports = blocking(move || Ok(handle.read(|view| inventory::list(view, &account))));

        let since = self.shared.now().plus_ms(-INVENTORY_CURRENT_MS);
        let reports = reports.await??.into_iter().map(|report| {
            let is_current = report.last_seen >= since;
            (report, is_current)
        });
        Ok(RunningInputs { reports: reports.collect(), images: self.shared.handle.read_set() })
    }

    /// Returns the references that agents report for each of the account's images, and makes them
    /// count as names of these images.
    pub async fn running_references(
        &self,
        account: &AccountName,
    ) -> Result<Arc<References>, Fault> {
        let inputs = self.running_inputs(account).await?;

        let known = self.references.get(account).filter(|(earlier, _)| inputs.confirms(earlier));
        let references = match known {
            Some((_, references)) => references,
            None => {
                let references = Arc::new(self.read_references(account, &inputs.images).await?);
                self.references
                    .insert(account.clone(), (Arc::new(inputs), Arc::clone(&references)));
                references
            }
        };

        self.shared.running.set(account, &references);
        Ok(references)
    }

    async fn read_references(
        &self,
        account: &AccountName,
        images: &ReadSet,
    ) -> Result<References, Fault> {
        let names = self.running_names(account).await?;

        let mut references = References::new();
        for (name, image) in self.resolve_names(account, names, images.clone()).await? {
            if let Some(image) = image {
                references.entry(image).or_default().insert(name.image_tag);
            }
        }
        Ok(references)
    }
}
