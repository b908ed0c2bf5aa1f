//! Evaluates policies on an asset and its findings.

use crate::{Asset, AssetKind};
use kedge_artifact::finding::Matches;
use kedge_artifact::time::Timestamp;
use kedge_policy::compare::ComparisonResult;
use kedge_policy::document::SourceMappingRule;
use kedge_policy::evaluation::{FinalReason, PolicyFinding};
use kedge_policy::{Comparison, Evaluation, Policy};
use kedge_sbom::correct::{Correction, relicensed};
use std::collections::HashSet;

/// An asset with its findings.
#[derive(Debug, Clone, Copy)]
pub struct Assessment<'a> {
    pub asset: Asset<'a>,
    /// The result of [`crate::Finder::find`] for the asset's SBOM and name.
    pub findings: &'a Matches,
    /// Those that set a license apply to the policy's rules.
    pub corrections: &'a [Correction],
}

#[derive(Debug, Clone)]
pub struct Verdict {
    /// Has the outcome, the gaps and the period in which the verdict is valid.
    pub evaluation: Evaluation,
    /// The mapping that selected the rules for a source or SBOM.
    pub source_mapping: Option<SourceMappingRule>,
}

impl Assessment<'_> {
    /// Evaluates a policy, with the mappings for the kind of asset.
    #[must_use]
    pub fn verdict(&self, policy: &Policy, now: Timestamp) -> Verdict {
        let sbom = relicensed(self.asset.sbom, self.corrections);
        let asset = Asset { sbom: &sbom, ..self.asset };

        let as_image = |details| {
            let facts = asset.image_facts(details, self.findings);
            Verdict {
                evaluation: kedge_policy::evaluate(policy, &facts, now),
                source_mapping: None,
            }
        };
        let as_source = |name| {
            let facts = asset.source_facts(name, self.findings);
            let (evaluation, source_mapping) = kedge_policy::evaluate_source(policy, &facts, now);
            Verdict { evaluation, source_mapping }
        };

        let mut verdict = match self.asset.kind {
            AssetKind::Image(details) => as_image(details),
            AssetKind::Source => as_source(self.asset.name),
            AssetKind::Local { details, source } => {
                both(policy, as_image(details), as_source(source))
            }
        };

        // An image without packages still has a configuration and files that other rules can check.
        if !matches!(self.asset.kind, AssetKind::Image(_)) {
            verdict.evaluation.add_gaps(asset.sbom.nothing_to_check());
        }

        verdict.evaluation.add_cves(&self.findings.findings);
        verdict
    }

    /// Compares the verdicts of two policies.
    #[must_use]
    pub fn compare(&self, comparison: &Comparison<'_>, now: Timestamp) -> ComparisonResult {
        let sbom = relicensed(self.asset.sbom, self.corrections);
        let asset = Asset { sbom: &sbom, ..self.asset };
        let findings = self.findings;

        match asset.kind {
            AssetKind::Image(details) => {
                comparison.evaluate(&asset.image_facts(details, findings), now)
            }
            AssetKind::Source => {
                comparison.evaluate_source(&asset.source_facts(asset.name, findings), now)
            }
            AssetKind::Local { source, .. } => {
                comparison.evaluate_source(&asset.source_facts(source, findings), now)
            }
        }
    }
}

/// Combines the verdicts of a local target. It needs no image mapping, and needs a source mapping
/// only if the policy has any.
fn both(policy: &Policy, image: Verdict, source: Verdict) -> Verdict {
    if source.source_mapping.is_none() && policy.document().source_mappings.is_empty() {
        return image;
    }
    let is_listed = image.evaluation.final_action_reason != FinalReason::PolicyEvaluation;
    if image.evaluation.matched_mapping_rule.is_none() && !is_listed {
        return source;
    }

    let Verdict { evaluation: added, source_mapping } = source;
    let mut evaluation = image.evaluation;

    let mut gaps = evaluation.not_checked();
    for gap in added.not_checked() {
        if !gaps.contains(&gap) {
            gaps.push(gap);
        }
    }
    evaluation.not_checked = Some(gaps);

    // The list of allowed images does not waive the rules for sources.
    if evaluation.final_action_reason == FinalReason::Allowlisted {
        evaluation.final_action_reason = FinalReason::PolicyEvaluation;
    }
    evaluation.passed &= added.passed;
    evaluation.final_action = evaluation.final_action.max(added.final_action);
    evaluation.policy_action = evaluation.policy_action.max(added.policy_action);
    evaluation.unlisted_finding_count += added.unlisted_finding_count;
    evaluation.validity.from = evaluation.validity.from.max(added.validity.from);
    evaluation.validity.until = evaluation.validity.until.min(added.validity.until);

    // Policies often have the same rule for images and sources.
    let key = |it: &PolicyFinding| (it.trigger.clone(), it.trigger_id.clone(), it.action);
    let known: HashSet<_> = evaluation.findings.iter().map(key).collect();
    evaluation.findings.extend(added.findings.into_iter().filter(|it| !known.contains(&key(it))));
    for problem in added.problems {
        if !evaluation.problems.contains(&problem) {
            evaluation.problems.push(problem);
        }
    }

    Verdict { evaluation, source_mapping }
}
