//! Matches and evaluates changed versions of an asset, with the asset's own advisory data,
//! statements and policy context. Nothing is stored.

use crate::checks::evaluator::Evaluator;
use crate::checks::facts::{Facts, Matched};
use crate::checks::matcher::SbomMatcher;
use crate::checks::policy_context::PolicyContext;
use crate::runtime::fault::Fault;
use kedge_artifact::finding::Matches;
use kedge_artifact::sbom::Sbom;
use kedge_artifact::time::Timestamp;
use kedge_assess::Name;
use kedge_model::asset::StoredAsset;
use kedge_model::image::{Image, ImageTag};
use kedge_policy::facts::{Ancestor, Ancestry};
use kedge_policy::{Evaluation, Policy};
use std::sync::Arc;

/// The inputs for predictions about one asset. The methods block.
pub struct Predictor {
    facts: Facts,
    name: Name,
    matched: Matched,
    matcher: SbomMatcher,
    policy: Option<(Arc<Policy>, PolicyContext)>,
    now: Timestamp,
}

/// An image as the base of another image.
pub struct NewBase {
    pub sbom: Arc<Sbom>,
    /// The image and its own ancestors.
    ancestors: Vec<Ancestor>,
}

impl Evaluator {
    /// Gathers the inputs for an asset under a name. Without a policy ID, the predictor only matches.
    pub async fn predictor(
        &self,
        asset: &dyn StoredAsset,
        name: Name,
        policy_id: Option<&str>,
    ) -> Result<Predictor, Fault> {
        let policy = match policy_id {
            Some(id) => {
                let policy = self.policy(asset.account(), Some(id)).await?.policy;
                let rows = self.context_rows(asset, &name, &[&*policy]).await?;
                Some((policy, self.load_context(asset, rows).await?))
            }
            None => None,
        };

        let facts = self.facts(asset).await?;
        let mut matched = self.matched(asset, &name).await?;
        // As a gap of the SBOM, it remains in every prediction.
        if let Some(gap) = self.matcher.lookups(asset)?.gap() {
            Arc::make_mut(&mut matched.sbom).problems.push(gap);
        }

        let matcher = self.matcher.for_asset(asset, &name).await?;
        Ok(Predictor { facts, name, matched, matcher, policy, now: self.shared.now() })
    }

    pub async fn new_base(&self, image: &Image) -> Result<NewBase, Fault> {
        let proven = self.results.ancestors(image).await?.into_iter().filter(|it| it.is_proven);
        let below = proven.map(|it| Ancestor {
            digests: vec![it.digest, it.parent_digest],
            tags: it.tags,
            is_base: false,
        });
        let base = Ancestor {
            digests: vec![image.digest, image.parent_digest],
            tags: image.tags.iter().map(ImageTag::full_tag).collect(),
            is_base: true,
        };
        let ancestors = below.chain([base]).collect();
        Ok(NewBase { sbom: self.results.sbom(image).await?, ancestors })
    }
}

impl Predictor {
    #[must_use]
    pub fn sbom(&self) -> &Sbom {
        &self.matched.sbom
    }

    #[must_use]
    pub fn matches(&self) -> &Matches {
        &self.matched.matches
    }

    #[must_use]
    pub fn policy(&self) -> Option<&Policy> {
        self.policy.as_ref().map(|(policy, _)| &**policy)
    }

    #[must_use]
    pub fn find(&self, sbom: &Sbom) -> Matches {
        self.matcher.find(sbom)
    }

    /// Evaluates the asset with other packages and findings. Its files and configuration are
    /// unchanged. Returns `None` without a policy.
    #[must_use]
    pub fn evaluate(
        &self,
        sbom: &Sbom,
        matches: &Matches,
        base: Option<&NewBase>,
    ) -> Option<Evaluation> {
        let (policy, context) = self.policy.as_ref()?;
        let mut assessment = self.facts.assessment(&self.name, sbom, matches, Some(context));

        let ancestry;
        if let Some(base) = base {
            let context = &mut assessment.asset.context;
            let unknown = context.ancestry.map(|it| it.unknown.clone()).unwrap_or_default();
            ancestry = Ancestry { ancestors: base.ancestors.clone(), unknown };
            context.ancestry = Some(&ancestry);
            context.base = Some(&base.sbom);
        }
        Some(assessment.verdict(policy, self.now).evaluation)
    }
}
