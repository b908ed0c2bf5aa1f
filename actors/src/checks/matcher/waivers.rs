//! Selects the exceptions, VEX statements and decisions that apply to an asset.

use super::Matcher;
use crate::checks::decisions::{ActiveDecisions, CoverageIndex};
use crate::checks::named_waivers::NamedWaivers;
use crate::checks::vex::{AddError, Statements, Summary};
use crate::checks::{active_exceptions, names};
use crate::images::results::attached::AttachedDocuments;
use crate::limits::WAIVER_REPOSITORIES_MAX;
use crate::runtime::fault::Fault;
use kedge_artifact::digest::Digest;
use kedge_assess::Name;
use kedge_model::asset::StoredAsset;
use kedge_model::decision::{Decision, Scope};
use kedge_model::tokens::AccountName;
use std::sync::Arc;

impl Matcher {
    /// Returns the statements that apply to an asset under a name, or under all its names.
    pub async fn statements(
        &self,
        asset: &dyn StoredAsset,
        name: Option<&Name>,
    ) -> Result<Arc<Statements>, Fault> {
        let statements = self.unloaded_statements(asset, name).await?;
        self.documents.load_attached(&self.shared, statements).await
    }

    /// Has the key of [`Self::statements`] but reads no attached document, which keeps admission fast.
    pub(super) async fn unloaded_statements(
        &self,
        asset: &dyn StoredAsset,
        name: Option<&Name>,
    ) -> Result<Arc<Statements>, Fault> {
        let names = self.waiver_names(asset, name)?;
        let undecided = self.documents.of_asset(&self.shared, asset, &names).await?;
        let own = self.decisions(asset.account()).await?.of_asset(asset.digest(), &names);
        if own.is_empty() {
            return Ok(undecided);
        }

        let mut all = undecided.with(own.mark(&undecided.mark), undecided.options.clone());
        all.decided = Some((own, undecided.mark.clone()));
        Ok(Arc::new(all))
    }

    /// Returns the statements under all names of an asset, without triage decisions.
    pub(crate) async fn undecided_statements(
        &self,
        asset: &dyn StoredAsset,
    ) -> Result<Arc<Statements>, Fault> {
        let names = self.waiver_names(asset, None)?;
        let statements = self.documents.of_asset(&self.shared, asset, &names).await?;
        self.documents.load_attached(&self.shared, statements).await
    }

    fn waiver_names(
        &self,
        asset: &dyn StoredAsset,
        name: Option<&Name>,
    ) -> Result<Vec<Name>, Fault> {
        if let Some(name) = name {
            return Ok(vec![name.clone()]);
        }

        let mut names = names::repositories(&self.shared, asset)?;
        if names.len() > WAIVER_REPOSITORIES_MAX {
            names.clear();
        }
        Ok(names)
    }

    pub(crate) async fn named_waivers(&self, account: &AccountName) -> Result<NamedWaivers, Fault> {
        Ok(NamedWaivers::new(
            &active_exceptions::of_account(&self.shared, account)?,
            &*self.decisions(account).await?,
            self.vex(account).await?.names_repositories(),
        ))
    }

    /// Returns true if the findings under `name` may differ from those under all of the asset's
    /// names.
    pub(in crate::checks) async fn depends_on_name(
        &self,
        asset: &dyn StoredAsset,
        name: &Name,
        attached: &AttachedDocuments,
    ) -> Result<bool, Fault> {
        let own = names::repositories(&self.shared, asset)?;
        let repositories: Vec<String> =
            own.iter().chain([name]).map(Name::full_repository).collect();
        if repositories.iter().all(|repository| *repository == repositories[0]) {
            return Ok(false);
        }

        let waivers = self.named_waivers(asset.account()).await?;
        Ok(waivers.distinguish(repositories.iter().map(String::as_str), !attached.is_empty()))
    }

    pub(crate) async fn decisions(
        &self,
        account: &AccountName,
    ) -> Result<Arc<ActiveDecisions>, Fault> {
        self.decisions.of(&self.shared, account).await
    }

    /// Returns the sorted repositories that a decision is limited to.
    pub async fn covered_repositories(&self, decision: &Decision) -> Result<Vec<String>, Fault> {
        if !matches!(decision.scope, Scope::Repository | Scope::Team) {
            return Ok(Vec::new());
        }

        let coverage = CoverageIndex::load(&self.shared, decision).await?;
        let mut repositories: Vec<String> = coverage.places.into_keys().collect();
        repositories.sort_unstable();
        Ok(repositories)
    }

    /// Returns the statements in an account's VEX documents.
    pub async fn vex(&self, account: &AccountName) -> Result<Arc<Statements>, Fault> {
        self.documents.of(&self.shared, account).await
    }

    /// Parses and stores an uploaded VEX document. Returns its blob digest and a summary of its
    /// usable statements.
    pub async fn add_vex(
        &self,
        account: &AccountName,
        bytes: Vec<u8>,
    ) -> Result<(Digest, Summary), AddError> {
        self.documents.add(&self.shared, account, bytes).await
    }
}
