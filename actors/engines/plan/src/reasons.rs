//! Summarizes the results of each policy rule in a sentence.

use crate::findings;
use crate::gate::Assessment;
use crate::input::Checks;
use crate::limits::MESSAGES_MAX;
use crate::text::{agree, list};
use kedge_artifact::advisory::{FixState, SeverityRank};
use kedge_artifact::finding::Finding;
use kedge_assess::Threshold;
use kedge_policy::document::PolicyRule;
use kedge_policy::evaluate::EVALUATION_ERROR;
use kedge_policy::evaluation::{FinalReason, PolicyFinding};
use kedge_policy::gates::vulnerabilities::trigger_id;
use kedge_policy::{Action, Evaluation, PolicyDocument};
use kedge_remedy::PolicyReason;
use std::collections::HashSet;

const INCOMPLETE: &str = "A rule could not be evaluated completely.";

/// (gate, trigger or empty for any, sentence, advice) for the rules that name no finding.
const SENTENCES: [(&str, &str, &str, &str); 16] = [
    (
        "signatures",
        "not_signed",
        "The image has no signature that the policy accepts.",
        "Sign the image with the key or identity of a trusted signer.",
    ),
    (
        "signatures",
        "provenance_missing",
        "The image has no build provenance that the policy accepts.",
        "Build the image in an allowed pipeline, and attach signed provenance.",
    ),
    (
        "signatures",
        "attestation_missing",
        "A required attestation is missing or not verified.",
        "Attach the attestation, signed by a trusted signer.",
    ),
    (
        "dockerfile",
        "effective_user",
        "The image runs as a user that the policy does not allow.",
        "Add a USER instruction with an allowed user.",
    ),
    (
        "dockerfile",
        "exposed_ports",
        "The image exposes a port that the policy does not allow.",
        "Remove the EXPOSE instruction.",
    ),
    (
        "secret_scans",
        "",
        "The secret search does not give the result that the policy requires.",
        "If a secret was found, revoke it and remove it from the layer that adds it.",
    ),
    ("malware", "scans", "The malware scan has matches.", "Remove the files."),
    (
        "licenses",
        "",
        "Packages have licenses that the policy does not allow.",
        "Replace the packages, or add them to an allowlist.",
    ),
    (
        "packages",
        "denylist",
        "Packages are on the policy's denylist.",
        "Remove or replace the packages.",
    ),
    ("packages", "required_package", "A required package is missing.", "Install the package."),
    (
        "distro",
        "",
        "The policy does not allow the distribution.",
        "Rebuild on a supported base image.",
    ),
    (
        "ancestry",
        "",
        "The base image is unknown or not allowed.",
        "Rebuild on an allowed base image.",
    ),
    ("files", "", "Files match a rule of the policy.", "Remove or change the files."),
    ("vulnerabilities", "denylist", "Vulnerabilities are on the policy's denylist.", ""),
    (
        "vulnerabilities",
        "stale_feed_data",
        "The vulnerability data is missing or out of date.",
        "Update the feeds.",
    ),
    (
        "vulnerabilities",
        "vulnerability_data_unavailable",
        "There is no vulnerability data for the distribution.",
        "Enable its feed, or use a supported distribution.",
    ),
];

/// Returns the reasons for a verdict, blocking reasons first.
pub(crate) fn of(
    assessment: &Assessment<'_>,
    open: &[&Finding],
    checks: &Checks<'_>,
) -> Vec<PolicyReason> {
    let mut reasons: Vec<PolicyReason> = threshold(checks.threshold, open).into_iter().collect();
    reasons.extend(secrets(checks.secret_count));
    if let (Some(evaluation), Some(policy)) = (&assessment.evaluation, checks.policy) {
        reasons.extend(rules(evaluation, policy.document, open));
    }
    reasons.sort_by_key(|reason| !reason.blocking);
    reasons
}

fn secrets(count: usize) -> Option<PolicyReason> {
    (count > 0).then(|| PolicyReason {
        gate: "secrets".into(),
        blocking: true,
        sentence: format!("{count} {} found.", agree(count, "secret was", "secrets were")),
        advice: "Revoke each secret and remove it from the build.".into(),
        count: count as u64,
        ..PolicyReason::default()
    })
}

fn threshold(threshold: Threshold, open: &[&Finding]) -> Option<PolicyReason> {
    let matched: Vec<&Finding> = open.iter().copied().filter(|it| threshold.blocks(*it)).collect();
    (!matched.is_empty()).then(|| {
        let predicate = agree(matched.len(), "fails the gate", "fail the gate");
        PolicyReason {
            gate: "threshold".into(),
            blocking: true,
            ..about_findings(matched, predicate)
        }
    })
}

fn rules(
    evaluation: &Evaluation,
    document: &PolicyDocument,
    open: &[&Finding],
) -> Vec<PolicyReason> {
    let mut reasons = Vec::new();
    let whole = |sentence: &str, advice: &str| PolicyReason {
        blocking: true,
        sentence: sentence.into(),
        advice: advice.into(),
        count: 1,
        ..PolicyReason::default()
    };
    match evaluation.final_action_reason {
        FinalReason::Allowlisted => return reasons,
        FinalReason::Denylisted => reasons.push(whole(
            "The image is on the policy's list of denied images.",
            "Ask the policy's owner to remove the entry.",
        )),
        FinalReason::PolicyEvaluation => {}
    }
    let open: Vec<(String, &Finding)> = open.iter().map(|&it| (trigger_id(it), it)).collect();
    let results: Vec<_> = evaluation.findings.iter().filter(|it| it.action != Action::Go).collect();
    let is_same_rule = |a: &&PolicyFinding, b: &&PolicyFinding| {
        (&a.policy_id, &a.rule_id, a.action, a.names_finding())
            == (&b.policy_id, &b.rule_id, b.action, b.names_finding())
    };
    reasons.extend(results.chunk_by(is_same_rule).map(|results| rule(results, document, &open)));
    // One gap usually affects several rules in the same way.
    let mut seen = HashSet::new();
    reasons
        .retain(|it| it.sentence != INCOMPLETE || seen.insert((it.messages.clone(), it.blocking)));
    if evaluation.final_action == Action::Stop && !reasons.iter().any(|reason| reason.blocking) {
        let messages = evaluation.problems.iter().take(MESSAGES_MAX).map(|it| it.details.clone());
        let reason = whole("The policy could not be evaluated completely.", "");
        reasons.push(PolicyReason { messages: messages.collect(), ..reason });
    }
    reasons
}

fn rule(
    results: &[&PolicyFinding],
    document: &PolicyDocument,
    open: &[(String, &Finding)],
) -> PolicyReason {
    let first = results[0];
    let sets = document.rule_sets.iter().filter(|set| set.id == first.policy_id);
    let found = sets.flat_map(|set| set.rules.iter().zip(1..)).find(|it| it.0.id == first.rule_id);
    let mut reason = if first.names_finding() {
        let ids: HashSet<&str> = results.iter().map(|it| it.trigger_id.as_str()).collect();
        let matched = open.iter().filter(|(id, _)| ids.contains(id.as_str()));
        let matched: Vec<&Finding> = matched.map(|(_, finding)| *finding).collect();
        let predicate = predicate(first, found.map(|it| it.0), matched.len());
        about_findings(matched, &predicate)
    } else {
        about_messages(results, found.map(|it| it.0))
    };
    reason.rule_id.clone_from(&first.rule_id);
    reason.rule_number = found.map_or(0, |it| it.1);
    reason.gate.clone_from(&first.gate);
    reason.trigger.clone_from(&first.trigger);
    reason.blocking = first.action == Action::Stop;
    if !first.recommendation.is_empty() {
        reason.advice.clone_from(&first.recommendation);
    }
    reason
}

/// Describes the conditions of a rule, except for the severity.
fn predicate(result: &PolicyFinding, rule: Option<&PolicyRule>, count: usize) -> String {
    let is = agree(count, "is", "are");
    let mut parts = Vec::new();
    let mut has_other_conditions = false;
    if result.trigger.eq_ignore_ascii_case("kev_list") {
        parts.push(format!("{is} known to be exploited"));
    }
    for param in rule.iter().flat_map(|rule| &rule.params).filter(|it| !it.value.is_empty()) {
        let is_true = param.value.eq_ignore_ascii_case("true");
        match param.name.to_ascii_lowercase().as_str() {
            "package_type" | "severity" | "severity_comparison" | "vendor_only" => {}
            "fix_available" if is_true => {
                parts.push(format!("{} a fix", agree(count, "has", "have")))
            }
            "overdue" if is_true => parts.push(format!("{is} overdue")),
            name if is_true && name.contains("exploited") => {
                parts.push(format!("{is} known to be exploited"));
            }
            _ => has_other_conditions = true,
        }
    }
    if has_other_conditions {
        parts.push(format!("{} the rule's conditions", agree(count, "meets", "meet")));
    }
    if parts.is_empty() { format!("{is} open") } else { list(&parts) }
}

fn about_findings(matched: Vec<&Finding>, predicate: &str) -> PolicyReason {
    let count = matched.len();
    let ranks = SeverityRank::ALL.into_iter().rev();
    let ranks = ranks.filter(|rank| matched.iter().any(|finding| finding.severity == *rank));
    let ranks: Vec<&str> = ranks.map(SeverityRank::as_str).collect();
    let rated = if ranks.len() > 2 || ranks.contains(&"unknown") {
        String::new()
    } else {
        ranks.join(" or ")
    };
    let subject = format!("{count} {rated}");
    let unfixed =
        matched.iter().filter(|it| it.fix.state != FixState::Fixed && !it.is_malware()).count();
    let advice = match unfixed {
        0 => String::new(),
        _ => format!(
            "{unfixed} {} no fix yet. Remove the package, or accept the risk.",
            agree(unfixed, "has", "have")
        ),
    };
    PolicyReason {
        sentence: format!(
            "{} {} {predicate}.",
            subject.trim_end(),
            agree(count, "finding", "findings")
        ),
        advice,
        packages: findings::grouped(matched),
        count: count as u64,
        ..PolicyReason::default()
    }
}

/// Describes a rule that requires or forbids a Dockerfile instruction.
fn instruction_sentence(rule: &PolicyRule) -> Option<String> {
    let param =
        |name: &str| rule.params.iter().find(|it| it.name == name).map(|it| it.value.as_str());
    let instruction = param("instruction")?.to_ascii_uppercase();
    Some(match param("check")? {
        "not_exists" => format!("The Dockerfile has no {instruction} instruction."),
        _ => format!("The policy does not allow this use of {instruction} in the Dockerfile."),
    })
}

fn about_messages(results: &[&PolicyFinding], rule: Option<&PolicyRule>) -> PolicyReason {
    let first = results[0];
    let known = SENTENCES.iter().find(|(gate, trigger, ..)| {
        first.gate.eq_ignore_ascii_case(gate)
            && (trigger.is_empty() || first.trigger.eq_ignore_ascii_case(trigger))
    });
    let mut messages: Vec<String> =
        results.iter().take(MESSAGES_MAX).map(|result| result.message.clone()).collect();
    let (sentence, advice) = match known {
        _ if first.trigger_id == EVALUATION_ERROR => (INCOMPLETE.to_owned(), ""),
        Some((.., sentence, advice)) => ((*sentence).to_owned(), *advice),
        None => {
            let message = || format!("{}.", messages.remove(0).trim_end_matches('.'));
            (rule.and_then(instruction_sentence).unwrap_or_else(message), "")
        }
    };
    let count = results.len() as u64;
    PolicyReason { sentence, advice: advice.to_owned(), messages, count, ..PolicyReason::default() }
}
