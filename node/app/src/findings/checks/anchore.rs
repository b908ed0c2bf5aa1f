//! Policy evaluations in the format of the Anchore API.

use crate::Context;
use crate::assets::builds;
use crate::error::AppError;
use crate::findings::checks;
use crate::findings::checks::platforms::check_platforms;
use crate::findings::checks::stale_feeds::Spared;
use crate::findings::checks::status::fail_if_incomplete;
use crate::findings::checks::{CheckInput, ImageEvaluations, PolicyFinding, Verdict};
use crate::handler::{Handlers, Serialized, convert, large};
use crate::identity::Identity;
use kedge_api::anchore::checks::{
    CheckQuery, GetImagePolicyCheckByDigest, Operations, PolicyAction, PolicyEvaluation,
    PolicyEvaluationDetails, PolicyEvaluationFinding, PolicyEvaluationRemediation,
    PolicyEvaluationRemediationSuggestion, PolicyEvaluationResult, PolicyFindingAllowlistMatch,
    PolicyStatus,
};
use kedge_api::kedge::findings::convert::not_checked;
use std::collections::{BTreeMap, HashSet};

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().add(get_image_policy_check_by_digest)
}

/// The gate, trigger and trigger ID, which identify the same finding in the base image.
pub(crate) type FindingKey = (String, String, String);

fn finding_keys(base: &Verdict) -> HashSet<FindingKey> {
    let findings = base.detail.findings.iter();
    findings.map(|f| (f.gate.clone(), f.trigger.clone(), f.trigger_id.clone())).collect()
}

/// Converts policy findings. Moves the strings, because there may be 100,000 findings.
pub(crate) fn findings(
    rows: Vec<PolicyFinding>,
    base: Option<&HashSet<FindingKey>>,
) -> Vec<PolicyEvaluationFinding> {
    let finding = |row: PolicyFinding| {
        let key = || (row.gate.clone(), row.trigger.clone(), row.trigger_id.clone());
        let inherited_from_base = base.map(|base| base.contains(&key()));
        PolicyEvaluationFinding {
            trigger_id: row.trigger_id,
            gate: row.gate,
            trigger: row.trigger,
            message: row.message,
            action: action(row.action.as_str()),
            policy_id: row.policy_id,
            recommendation: row.recommendation,
            rule_id: row.rule_id,
            allowlisted: row.allowlisted,
            allowlist_match: row.allowlist_match.map(|found| PolicyFindingAllowlistMatch {
                id: found.id,
                name: found.name,
                matched_rule_id: found.matched_rule_id,
            }),
            inherited_from_base,
            kedge_cve: row.cve,
        }
    };
    rows.into_iter().map(finding).collect()
}

/// Converts an action name of the engine, which uses the contract's names. An unknown name fails
/// closed as `stop`.
pub(crate) fn action(word: &str) -> PolicyAction {
    match word {
        "go" => PolicyAction::Go,
        "warn" => PolicyAction::Warn,
        _ => PolicyAction::Stop,
    }
}

/// Groups the findings' trigger IDs by recommendation.
fn remediations(findings: &[PolicyEvaluationFinding]) -> Vec<PolicyEvaluationRemediation> {
    let mut by_text: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for finding in findings.iter().filter(|finding| !finding.recommendation.is_empty()) {
        by_text.entry(&finding.recommendation).or_default().push(finding.trigger_id.clone());
    }
    let row = |(message, trigger_ids): (&str, Vec<String>)| PolicyEvaluationRemediation {
        suggestions: vec![PolicyEvaluationRemediationSuggestion {
            message: message.to_owned(),
            preferred: true,
        }],
        trigger_ids,
    };
    by_text.into_iter().map(row).collect()
}

fn to_result(
    verdict: Verdict,
    kedge_changed: Option<Vec<String>>,
    base: Option<(&str, &HashSet<FindingKey>)>,
    with_details: bool,
) -> Result<PolicyEvaluationResult, AppError> {
    let Verdict { evaluation, detail, policy, admitted_at } = verdict;
    let number_of_findings = detail.findings.len() as u64 + detail.unlisted_finding_count;
    let kedge_not_checked = Some(not_checked(&detail.not_checked()));
    let details = if with_details {
        let findings = findings(detail.findings, base.map(|(_, finding_keys)| finding_keys));
        Some(PolicyEvaluationDetails {
            policy: convert(policy.document())?,
            policy_action: action(detail.policy_action.as_str()),
            remediations: remediations(&findings),
            findings,
        })
    } else {
        None
    };
    Ok(PolicyEvaluationResult {
        details,
        comparison_image_digest: base.map(|(digest, _)| digest.to_owned()),
        evaluation_time: evaluation.at,
        evaluation_problems: convert(&detail.problems)?,
        status: if detail.passed { PolicyStatus::Pass } else { PolicyStatus::Fail },
        final_action: action(detail.final_action.as_str()),
        final_action_reason: convert(&detail.final_action_reason)?,
        image_allowlisted: detail.matched_allowlisted_images_rule.is_some(),
        matched_allowlisted_images_rule: convert(&detail.matched_allowlisted_images_rule)?,
        image_denylisted: detail.matched_denylisted_images_rule.is_some(),
        matched_denylisted_images_rule: convert(&detail.matched_denylisted_images_rule)?,
        image_mapped_to_rule: detail.matched_mapping_rule.is_some(),
        matched_mapping_rule: convert(&detail.matched_mapping_rule)?,
        number_of_findings,
        kedge_not_checked,
        kedge_changed,
        kedge_admitted_at: admitted_at,
    })
}

pub(crate) fn evaluation(
    checked: ImageEvaluations,
    with_details: bool,
) -> Result<PolicyEvaluation, AppError> {
    let base = checked.base.as_ref();
    let base = base.map(|base| (base.evaluation.digest.to_string(), finding_keys(base)));
    let base = base.as_ref().map(|(digest, finding_keys)| (digest.as_str(), finding_keys));
    let changes = checked.changes();
    let evaluations = checked.evaluations.into_iter().zip(changes);
    Ok(PolicyEvaluation {
        policy_id: checked.policy_id,
        image_digest: checked.image.digest,
        evaluated_tag: checked.tag,
        evaluations: evaluations
            .map(|(verdict, changed)| to_result(verdict, changed, base, with_details))
            .collect::<Result<_, _>>()?,
    })
}

async fn get_image_policy_check_by_digest(
    cx: &Context,
    caller: &Identity,
    GetImagePolicyCheckByDigest { image_digest: digest, query }: GetImagePolicyCheckByDigest,
) -> Result<Serialized<PolicyEvaluation>, AppError> {
    let CheckQuery {
        policy_id,
        tag,
        detail,
        history,
        interactive,
        base_digest,
        kedge_allow_incomplete,
        kedge_passive,
    } = query;
    let input = CheckInput {
        policy_id,
        tag,
        detail: detail.unwrap_or(true),
        history: history.unwrap_or(false),
        interactive: interactive.unwrap_or(false),
        base: base_digest,
        // Anchore's admission controller uses this route, and reads only the status.
        spared: if kedge_allow_incomplete == Some(true) {
            Spared::Nothing
        } else {
            Spared::Deployed
        },
    };
    // The reservation must last until the response is serialized.
    let memory = checks::verdict_memory(cx);
    let mut checked = check_platforms(cx, caller, &digest, &input, &memory).await?;
    if let Some(newest) = checked.evaluations.first_mut() {
        let recorded = (input.history && newest.detail.passed).then(|| newest.clone());
        fail_if_incomplete(&mut newest.detail, kedge_allow_incomplete);

        // A history keeps the verdict as it was recorded, after the present answer.
        if let Some(recorded) = recorded.filter(|_| !newest.detail.passed) {
            newest.evaluation.at = cx.now();
            newest.admitted_at = None;
            checked.evaluations.insert(1, recorded);
        }
    }

    if kedge_passive != Some(true) {
        builds::record_check(cx, &checked.image)?;
    }
    large(move || evaluation(checked, detail.unwrap_or(true))).await
}
