//! Explains a verdict step by step: the selected mapping, each rule's findings and their effect.

use crate::document::PolicyDocument;
use crate::evaluate::EVALUATION_ERROR;
use crate::evaluation::{Action, Evaluation, FinalReason, PolicyFinding};
use serde::Serialize;

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Line {
    /// `mapping`, `rule`, `images` (an image list) or `verdict`.
    pub step: &'static str,
    /// ID of the mapping, rule or entry. A rule ID is prefixed with its rule set ID.
    pub id: String,
    /// The gate and trigger of a rule, or the patterns of a mapping.
    pub subject: String,
    /// Effect on the verdict.
    pub action: Action,
    pub text: String,
}

/// Explains a verdict. `document` must be the policy that produced it.
#[must_use]
pub fn explain(document: &PolicyDocument, evaluation: &Evaluation) -> Vec<Line> {
    let mut lines = vec![mapping(evaluation)];
    let mapped = evaluation.matched_mapping_rule.iter().flat_map(|mapping| &mapping.rule_set_ids);
    for set in mapped.filter_map(|id| document.rule_sets.iter().find(|set| set.id == *id)) {
        for rule in &set.rules {
            let is_of_rule = |it: &&PolicyFinding| it.policy_id == set.id && it.rule_id == rule.id;
            let findings: Vec<&PolicyFinding> =
                evaluation.findings.iter().filter(is_of_rule).collect();
            let worst = findings.iter().map(|finding| finding.action).max();
            lines.push(Line {
                step: "rule",
                id: format!("{}/{}", set.id, rule.id),
                subject: format!("{}/{}", rule.gate, rule.trigger),
                action: worst.unwrap_or_default(),
                text: summarize_findings(&findings),
            });
        }
    }
    let lists = [
        (&evaluation.matched_denylisted_images_rule, Action::Stop, "denied"),
        (&evaluation.matched_allowlisted_images_rule, Action::Go, "allowed"),
    ];
    lines.extend(lists.into_iter().filter_map(|(entry, action, word)| {
        let entry = entry.as_ref()?;
        let text = format!("'{}' is on the list of {word} images", entry.name);
        let subject = format!("{}/{}:{}", entry.registry, entry.repository, entry.image.value);
        Some(Line { step: "images", id: entry.id.clone(), subject, action, text })
    }));
    let text = match evaluation.final_action_reason {
        FinalReason::PolicyEvaluation => "the strictest rule determines the verdict",
        FinalReason::Allowlisted => "the list of allowed images overrides the rules",
        FinalReason::Denylisted => "the list of denied images overrides the rules",
    };
    lines.push(Line {
        step: "verdict",
        id: String::new(),
        subject: String::new(),
        action: evaluation.final_action,
        text: text.to_owned(),
    });
    lines
}

fn mapping(evaluation: &Evaluation) -> Line {
    let (id, subject, text) = match &evaluation.matched_mapping_rule {
        Some(rule) => (
            rule.id.clone(),
            format!("{}/{}:{}", rule.registry, rule.repository, rule.image.value),
            format!("'{}' is the first matching mapping", rule.name),
        ),
        None => (
            String::new(),
            String::new(),
            "no mapping matches, so no rules are evaluated".to_owned(),
        ),
    };
    Line { step: "mapping", id, subject, action: Action::Go, text }
}

/// Summarizes a rule's findings, starting with the first that is not waived.
fn summarize_findings(findings: &[&PolicyFinding]) -> String {
    let accepted = findings.iter().filter(|finding| finding.allowlisted).count();
    let counting = findings.iter().filter(|finding| !finding.allowlisted);
    let mut parts = Vec::new();
    let is_evaluated = |finding: &&&PolicyFinding| finding.trigger_id != EVALUATION_ERROR;
    let count = counting.clone().filter(is_evaluated).count();
    if let Some(first) = counting.clone().find(is_evaluated) {
        let more = if count > 1 { format!(" (and {} more)", count - 1) } else { String::new() };
        parts.push(format!("{}{more}", first.message));
    }
    parts.extend(counting.filter(|it| !is_evaluated(it)).map(|it| it.message.clone()));
    if accepted > 0 {
        let lists = findings.iter().find_map(|finding| finding.allowlist_match.as_ref());
        let list = lists.map(|list| list.name.as_str()).unwrap_or_default();
        parts.push(format!("{accepted} waived by allowlist '{list}'"));
    }
    if parts.is_empty() { "no findings".to_owned() } else { parts.join("; ") }
}
