//! Compares the status of a stored verdict with the current inputs. The reconciler and the lists use
//! the same comparison.

use crate::checks::evaluator::{CompiledPolicy, Evaluator};
use crate::checks::inputs;
use crate::checks::named_waivers::NamedWaivers;
use crate::checks::names::{self, repository_part};
use crate::estate::finding_list::{Asset, AssetSnapshot, FingerprintRules};
use crate::runtime::fault::Fault;
use crate::signatures::coverage;
use kedge_artifact::time::Timestamp;
use kedge_assess::Name;
use kedge_model::asset::{AssetRow, StoredAsset};
use kedge_model::tokens::AccountName;
use kedge_model::verdict::{self, Inputs};
use kedge_state::{policy, version};

/// The current inputs that all verdicts of an account share.
pub struct AccountInputs {
    pub(super) account: AccountName,
    pub(super) policy: CompiledPolicy,
    pub(super) level: u32,
    pub(super) now: Timestamp,
    /// Empty without feed data.
    pub(super) generation: String,
    rules: u64,
    reads_context: bool,
    waivers: NamedWaivers,
}

impl AccountInputs {
    pub(crate) const fn account(&self) -> &AccountName {
        &self.account
    }

    /// Changes with the feeds and the policy, which can outdate all verdicts.
    pub(super) fn shared_key(&self) -> (String, u64) {
        (self.generation.clone(), self.rules)
    }

    #[must_use]
    pub fn fingerprint_rules(&self) -> FingerprintRules {
        let CompiledPolicy { document, policy, .. } = &self.policy;
        FingerprintRules { document: *document, epss: policy.epss_conditions() }
    }

    /// Returns true if the stored verdict under `name` has these inputs and has not expired.
    pub(super) fn is_current(&self, asset: &Asset, name: &str, wanted: Inputs) -> bool {
        let status = asset.verdict_under(name).and_then(|verdict| verdict.status.as_ref());
        status.is_some_and(|status| status.inputs == wanted && status.is_valid_at(self.now))
    }
}

impl Evaluator {
    /// Returns `None` if the account has no active policy.
    pub async fn account_inputs(
        &self,
        account: &AccountName,
    ) -> Result<Option<AccountInputs>, Fault> {
        let handle = &self.shared.handle;
        let Some(active) = handle.read(|view| policy::active(view, account))? else {
            return Ok(None);
        };

        let policy = self.policy(account, Some(&active.id)).await?;
        let data = self.matcher.dataset().await?;
        let requires_lookup = handle.read(|view| coverage::is_required(view, account))?;
        let now = self.shared.now();
        Ok(Some(AccountInputs {
            account: account.clone(),
            level: handle.read(version::level)?,
            now,
            generation: data.iter().map(|data| data.manifest().generation.as_str()).collect(),
            rules: self.rules_key(&policy, data.as_deref(), requires_lookup, now),
            reads_context: inputs::reads_context(&policy.policy),
            waivers: self.matcher.named_waivers(account).await?,
            policy,
        }))
    }

    /// Returns the inputs that a verdict under `name` would have now. Findings that the table does
    /// not have yet count as unchanged. Reads no row in the usual case.
    pub(super) async fn wanted_inputs(
        &self,
        current: &AccountInputs,
        AssetSnapshot { asset, fingerprint }: &AssetSnapshot,
        name: &str,
    ) -> Result<Inputs, Fault> {
        let status = asset.verdict_under(name).and_then(|verdict| verdict.status.as_ref());
        let findings = fingerprint.or(status.map(|status| status.inputs.findings));
        let mut wanted = Inputs {
            rules: current.rules,
            analysis: asset.analysis_key,
            findings: findings.unwrap_or_default(),
            context: 0,
        };

        let depends_on_name = asset.is_image() && {
            let own = asset.waiver_repositories().iter().map(String::as_str);
            current.waivers.distinguish(own.chain([repository_part(name)]), asset.has_documents())
        };
        if !depends_on_name && !current.reads_context {
            return Ok(wanted);
        }

        let stored = self.shared.handle.read(|view| asset.load(view, &current.account))?;
        let Some(stored) = stored else { return Ok(wanted) };
        let name = match stored.row() {
            AssetRow::Image(_) => Name::of_full_tag(name),
            AssetRow::Source(source) => names::of_source(source),
        };

        if depends_on_name {
            let engine = self.matcher.engine(&*stored, Some(&name)).await?;
            wanted.findings = inputs::named_findings_key(&current.generation, &engine);
        }
        if current.reads_context {
            wanted.context = self.context_key(&*stored, &name, current).await?;
        }
        Ok(wanted)
    }

    async fn context_key(
        &self,
        asset: &dyn StoredAsset,
        name: &Name,
        current: &AccountInputs,
    ) -> Result<u64, Fault> {
        let policy = &*current.policy.policy;
        Ok(inputs::context_key(policy, &self.context_rows(asset, name, &[policy]).await?.mark()))
    }

    /// Returns true if an asset has a verdict that may no longer hold under one of the names. That
    /// is unknown, and reported as false, until the cluster version stores the status of verdicts.
    pub async fn is_outdated(
        &self,
        current: &AccountInputs,
        snapshot: &AssetSnapshot,
        names: &[String],
    ) -> bool {
        if current.level < verdict::LEVEL || snapshot.asset.verdict().is_none() {
            return false;
        }
        if snapshot.fingerprint.is_none() {
            return true;
        }

        for name in names {
            let wanted = self.wanted_inputs(current, snapshot, name).await;
            if !wanted.is_ok_and(|wanted| current.is_current(&snapshot.asset, name, wanted)) {
                return true;
            }
        }
        false
    }
}
