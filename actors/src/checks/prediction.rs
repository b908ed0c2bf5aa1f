//! Matches and evaluates changed versions of an asset, with the asset's own advisory data,
//! statements and policy context. Nothing is stored.

use crate::checks::evaluator::{Evaluator, Facts, parts};
use crate::checks::matcher::SbomMatcher;
use crate::checks::policy_context::PolicyContext;
use crate::checks::sources::source_facts;
use crate::runtime::fault::Fault;
use kedge_artifact::finding::Matches;
use kedge_artifact::sbom::Sbom;
use kedge_artifact::time::Timestamp;
use kedge_model::image::{Image, ImageTag};
use kedge_policy::facts::{Ancestor, Ancestry};
use kedge_policy::{Evaluation, ImageFacts, Policy};
use std::sync::Arc;

/// The inputs for predictions about one asset. The methods block.
pub struct Predictor {
    facts: Facts,
    seen: ImageTag,
    is_source: bool,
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
    /// Gathers the inputs for an image under a tag, or for a source that was converted to an image.
    /// Without a policy ID, the predictor only matches.
    pub async fn predictor(
        &self,
        asset: &Image,
        tag: &str,
        is_source: bool,
        policy_id: Option<&str>,
    ) -> Result<Predictor, Fault> {
        let seen = parts(asset, tag);
        let policy = match policy_id {
            Some(id) => {
                let policy = self.policy(&asset.account, Some(id)).await?.policy;
                let rows = self.context_rows(asset, &seen, &[&*policy]).await?;
                Some((policy, self.load_context(asset, rows).await?))
            }
            None => None,
        };
        let facts = self.gather(asset).await?;
        let matcher = self.matcher.for_asset(asset).await?;
        Ok(Predictor { facts, seen, is_source, matcher, policy, now: self.shared.now() })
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
        self.facts.sbom()
    }

    #[must_use]
    pub fn matches(&self) -> &Matches {
        &self.facts.matches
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
        let ancestry;
        let mut facts = ImageFacts {
            sbom,
            matches: Some(matches),
            ..context.with(self.facts.named(&self.seen))
        };
        if self.is_source {
            let facts = source_facts(facts.context.history, self.facts.named(&self.seen));
            let facts = ImageFacts { sbom, matches: Some(matches), ..facts };
            return Some(kedge_policy::evaluate_source(policy, &facts, self.now).0);
        }
        if let Some(base) = base {
            let unknown = facts.context.ancestry.map(|it| it.unknown.clone()).unwrap_or_default();
            ancestry = Ancestry { ancestors: base.ancestors.clone(), unknown };
            facts.context.ancestry = Some(&ancestry);
            facts.context.base = Some(&base.sbom);
        }
        Some(kedge_policy::evaluate(policy, &facts, self.now))
    }
}
