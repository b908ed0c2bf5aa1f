//! `image check --baseline`: lets an image pass if only findings that another image has too stop it.

use kedge_api::anchore::checks::{
    FinalActionReason, PolicyAction, PolicyEvaluationFinding, PolicyEvaluationResult, PolicyStatus,
};
use kedge_artifact::finding::is_malware_id;
use kedge_artifact::finding_identity::{FindingIdentity, continuations};
use kedge_artifact::package::PackageKind;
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
        && ["package", "kev_list"]
            .iter()
            .any(|trigger| finding.trigger.eq_ignore_ascii_case(trigger))
        && !is_malware_id(&finding.trigger_id);
    is_comparable.then_some((&finding.rule_id, &finding.trigger_id))
}

/// For the trigger ID of a finding, the other trigger IDs that it has in the baseline.
pub(super) type FormerIds = HashMap<String, Vec<String>>;

pub(super) fn former_ids(
    baseline: &[FindingIdentity<'_>],
    image: &[FindingIdentity<'_>],
) -> FormerIds {
    let mut former = FormerIds::new();
    for (old, new) in continuations(baseline, image) {
        if image[new].is_known_from(baseline[old]) {
            former.entry(trigger_id(image[new])).or_default().push(trigger_id(baseline[old]));
        }
    }
    former
}

/// The API contract fixes this format, which omits the group of a Maven package.
fn trigger_id(finding: FindingIdentity<'_>) -> String {
    let maven = finding.package.rsplit_once(':').filter(|_| finding.kind == PackageKind::Java);
    format!("{}+{}", finding.advisory, maven.map_or(finding.package, |(_, artifact)| artifact))
}

impl<'a> Comparison<'a> {
    /// Both results have details, and are from the same policy and tag.
    pub(super) fn of(
        result: &'a PolicyEvaluationResult,
        baseline: &PolicyEvaluationResult,
        former_ids: &FormerIds,
    ) -> Self {
        let mut before: HashMap<_, Vec<&String>> = HashMap::new();
        for finding in stops(baseline) {
            if let Some(key) = key(finding) {
                before.entry(key).or_default().push(&finding.message);
            }
        }

        // Equal messages are paired first, so that the copy that was added is the one left over.
        let mut new: Vec<_> = stops(result).collect();
        for needs_same_message in [true, false] {
            new.retain(|finding| {
                let Some(messages) = key(finding).and_then(|key| before.get_mut(&key)) else {
                    return true;
                };
                let index =
                    messages.iter().position(|it| !needs_same_message || **it == finding.message);
                index.map(|index| messages.swap_remove(index)).is_none()
            });
        }

        // A renamed finding takes the place of one that is left over.
        new.retain(|finding| {
            let Some((rule, id)) = key(finding) else { return true };
            let mut former = former_ids.get(id).into_iter().flatten();
            former.find_map(|id| before.get_mut(&(rule, id.as_str()))?.pop()).is_none()
        });
        let unchanged_count = stops(result).count() - new.len();

        // A node lists only the first results of a very large evaluation.
        let is_explained = result.final_action_reason == FinalActionReason::PolicyEvaluation
            && listed(result).len() as u64 >= result.number_of_findings
            && unchanged_count > 0;
        let status =
            if is_explained && new.is_empty() { PolicyStatus::Pass } else { result.status };

        Self { new, unchanged_count, fixed_count: before.values().map(Vec::len).sum(), status }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    /// Each result is a gate, a trigger and a trigger ID.
    fn failed(results: &[[&str; 3]]) -> PolicyEvaluationResult {
        let finding = |[gate, trigger, id]: &[&str; 3]| {
            json!({"gate": gate, "trigger": trigger, "trigger_id": id, "message": "", "action": "stop",
                "policy_id": "p", "rule_id": "r", "recommendation": "", "allowlisted": false,
                "inherited_from_base": false})
        };
        let findings: Vec<_> = results.iter().map(finding).collect();

        let result = json!({"evaluation_time": "2026-01-01T00:00:00Z", "evaluation_problems": [],
            "status": "fail", "final_action": "stop", "final_action_reason": "policy_evaluation",
            "image_allowlisted": false, "image_denylisted": false, "image_mapped_to_rule": true,
            "number_of_findings": findings.len(),
            "details": {"policy": {"id": "p", "name": "p", "version": "2", "rule_sets": [], "mappings": []}, "policy_action": "stop",
                "findings": findings, "remediations": []}});
        serde_json::from_value(result).unwrap()
    }

    #[test]
    fn a_renamed_package_passes_and_an_added_package_fails() {
        let advisory = "CVE-2030-1".to_owned();
        let finding = |package| FindingIdentity {
            advisory: &advisory,
            aliases: &[],
            cves: &[],
            kind: PackageKind::Deb,
            package,
            source: "openssl",
        };
        let former = former_ids(&[finding("libssl3")], &[finding("libssl3t64")]);

        let old = ["vulnerabilities", "package", "CVE-2030-1+libssl3"];
        let new = ["vulnerabilities", "package", "CVE-2030-1+libssl3t64"];
        let status = |result| Comparison::of(&result, &failed(&[old]), &former).status;

        assert_eq!(status(failed(&[new])), PolicyStatus::Pass);
        assert_eq!(status(failed(&[old, new])), PolicyStatus::Fail);
    }

    #[test]
    fn only_vulnerabilities_that_the_baseline_has_as_often_pass() {
        let old = ["vulnerabilities", "package", "CVE-2030-1+zlib"];
        let malware = ["vulnerabilities", "package", "MAL-2030-1+tint"];
        let root = ["dockerfile", "effective_user", "1a2b"];
        let baseline = failed(&[old, malware, root]);
        let status = |result| Comparison::of(&result, &baseline, &FormerIds::new()).status;

        assert_eq!(status(failed(&[old])), PolicyStatus::Pass);
        for other in [old, malware, root, ["vulnerabilities", "package", "CVE-2030-2+zlib"]] {
            assert_eq!(status(failed(&[old, other])), PolicyStatus::Fail, "{other:?}");
        }

        let cut = PolicyEvaluationResult { number_of_findings: 2, ..failed(&[old]) };
        assert_eq!(status(cut), PolicyStatus::Fail);
    }
}
