//! `image check --baseline`: lets an image pass if only findings that another image has too stop it.

use kedge_api::anchore::checks::{
    FinalActionReason, PolicyAction, PolicyEvaluationFinding, PolicyEvaluationResult, PolicyStatus,
};
use kedge_artifact::finding::is_malware_id;
use std::collections::HashMap;

/// The results of two images that have the action `stop`.
pub(super) struct Comparison<'a> {
    /// Includes every result that is not about a vulnerability in a package.
    pub(super) new: Vec<&'a PolicyEvaluationFinding>,
    pub(super) unchanged_count: usize,
    pub(super) fixed_count: usize,
    pub(super) status: PolicyStatus,
}

fn listed(result: &PolicyEvaluationResult) -> &[PolicyEvaluationFinding] {
    result.details.as_ref().map_or(&[][..], |details| &details.findings)
}

fn stops(result: &PolicyEvaluationResult) -> impl Iterator<Item = &PolicyEvaluationFinding> {
    listed(result).iter().filter(|finding| finding.action == PolicyAction::Stop)
}

/// The trigger ID of such a result is `VULNERABILITY+PACKAGE`, without a version or path.
fn key(finding: &PolicyEvaluationFinding) -> Option<(&str, &str)> {
    let is_comparable = finding.gate.eq_ignore_ascii_case("vulnerabilities")
        && finding.trigger.eq_ignore_ascii_case("package")
        && !is_malware_id(&finding.trigger_id);
    is_comparable.then_some((&finding.rule_id, &finding.trigger_id))
}

impl<'a> Comparison<'a> {
    /// Both results have details, and are from the same policy and tag.
    pub(super) fn of(
        result: &'a PolicyEvaluationResult,
        baseline: &PolicyEvaluationResult,
    ) -> Self {
        let mut before: HashMap<_, usize> = HashMap::new();
        for key in stops(baseline).filter_map(key) {
            *before.entry(key).or_default() += 1;
        }

        let mut new = Vec::new();
        let mut unchanged_count = 0;
        for finding in stops(result) {
            match key(finding).and_then(|key| before.get_mut(&key)).filter(|count| **count > 0) {
                Some(count) => {
                    *count -= 1;
                    unchanged_count += 1;
                }
                None => new.push(finding),
            }
        }

        // A node lists only the first results of a very large evaluation.
        let is_explained = result.final_action_reason == FinalActionReason::PolicyEvaluation
            && listed(result).len() as u64 >= result.number_of_findings
            && unchanged_count > 0;
        let status =
            if is_explained && new.is_empty() { PolicyStatus::Pass } else { result.status };

        Self { new, unchanged_count, fixed_count: before.values().sum(), status }
    }
}
