//! The names under which an account's images run.

use super::Watches;
use crate::runtime::fault::Fault;
use crate::runtime::running_references::References;
use crate::runtime::shared::blocking;
use kedge_model::tokens::AccountName;
use kedge_state::inventory;
use std::collections::{HashMap, HashSet};

impl Watches {
    /// Returns the references that agents report for each of the account's images, and makes them
    /// count as names of these images.
    pub async fn running_references(&self, account: &AccountName) -> Result<References, Fault> {
        let references = self.read_references(account).await?;
        self.shared.running.set(account, &references);
        Ok(references)
    }

    async fn read_references(&self, account: &AccountName) -> Result<References, Fault> {
        let names = self.running_names(account, &mut HashSet::new()).await?;
        if names.is_empty() {
            return Ok(HashMap::new());
        }

        let handle = self.shared.handle.clone();
        let account = account.clone();
        let resolve = move || {
            let mut references = References::new();
            for name in names {
                let reported = (name.image_digest.as_str(), name.image_tag.as_str());
                let platform = name.platform.as_ref();
                let image =
                    handle.read(|it| inventory::image_on(it, &account, reported, platform))?;
                if let Some(image) = image {
                    references.entry(image.digest).or_default().insert(name.image_tag);
                }
            }
            Ok(references)
        };
        blocking(move || Ok(resolve())).await?
    }
}
