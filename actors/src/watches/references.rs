//! The names under which an account's images run.

use super::Watches;
use crate::runtime::fault::Fault;
use crate::runtime::running_references::References;
use kedge_model::tokens::AccountName;
use std::collections::HashMap;

impl Watches {
    /// Returns the references that agents report for each of the account's images, and makes them
    /// count as names of these images.
    pub async fn running_references(&self, account: &AccountName) -> Result<References, Fault> {
        let references = self.read_references(account).await?;
        self.shared.running.set(account, &references);
        Ok(references)
    }

    async fn read_references(&self, account: &AccountName) -> Result<References, Fault> {
        let names = self.running_names(account).await?;
        if names.is_empty() {
            return Ok(HashMap::new());
        }

        let mut references = References::new();
        for (name, image) in self.resolve_names(account, names).await? {
            if let Some(image) = image {
                references.entry(image).or_default().insert(name.image_tag);
            }
        }
        Ok(references)
    }
}
