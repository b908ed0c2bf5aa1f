//! Severities as Harbor is to see them: it lets an image pass or not by nothing else.

use kedge_artifact::advisory::{FixState, SeverityRank};
use kedge_artifact::finding::Finding;
use kedge_policy::Action;
use kedge_policy::evaluation::{Evaluation, PolicyFinding};
use kedge_policy::gates::vulnerabilities::trigger_id;
use std::collections::HashSet;

/// The severities of an image's findings, and what else is to be told.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Rating {
    /// One for each finding of the matcher, in its order; none for what is left out.
    pub severities: Vec<Option<SeverityRank>>,
    /// For what the policy stops the image beside these. Each is critical.
    pub stops: Vec<Stop>,
}

/// Something for which a policy stops an image and which is no finding of the matcher.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Stop {
    /// Gate.
    pub gate: String,
    /// Trigger.
    pub trigger: String,
    /// For people.
    pub message: String,
}

/// By the advisories alone.
pub(super) fn by_advisories(findings: &[Finding]) -> Rating {
    let severities = findings.iter().map(|finding| Some(finding.severity)).collect();
    Rating { severities, stops: Vec::new() }
}

/// Leaves out what its vendor will not fix. What is rated `kept` stays.
pub(super) fn hide_wont_fix(rating: &mut Rating, findings: &[Finding], kept: Option<SeverityRank>) {
    for (severity, finding) in rating.severities.iter_mut().zip(findings) {
        if finding.fix.state == FixState::WontFix && (kept.is_none() || *severity != kept) {
            *severity = None;
        }
    }
}

/// By a verdict: what it stops or cannot judge is critical, and nothing else is. A threshold of
/// "critical" in Harbor then blocks what the policy blocks.
pub(super) fn by_verdict(findings: &[Finding], verdict: &Evaluation) -> Rating {
    let is_stopped = verdict.final_action == Action::Stop;
    let stopping = |it: &&PolicyFinding| is_stopped && it.action == Action::Stop && !it.allowlisted;
    let stops: Vec<&PolicyFinding> = verdict.findings.iter().filter(stopping).collect();
    let triggers: HashSet<&str> = stops.iter().map(|stop| stop.trigger_id.as_str()).collect();
    let mut told = HashSet::new();
    let rate = |finding: &Finding| {
        let id = trigger_id(finding);
        if triggers.contains(id.as_str()) {
            told.insert(id);
            return Some(SeverityRank::Critical);
        }
        Some(finding.severity.min(SeverityRank::High))
    };
    let severities = findings.iter().map(rate).collect();
    let others = stops.iter().filter(|stop| !told.contains(&stop.trigger_id));
    let mut others: Vec<Stop> = others
        .map(|stop| Stop {
            gate: stop.gate.clone(),
            trigger: stop.trigger.clone(),
            message: stop.message.clone(),
        })
        .collect();
    if is_stopped && stops.is_empty() {
        // A denied image has no finding for it.
        others.push(Stop {
            gate: "policy".to_owned(),
            trigger: "denied".to_owned(),
            message: "the policy does not allow this image".to_owned(),
        });
    }
    // Harbor lets what is unknown pass, and the policy has not said that it may.
    if !is_stopped && let Some(first) = verdict.not_checked().first() {
        others.push(Stop {
            gate: "policy".to_owned(),
            trigger: "not_checked".to_owned(),
            message: format!(
                "the policy cannot be evaluated completely for this image; not checked: {first}"
            ),
        });
    }
    Rating { severities, stops: others }
}
