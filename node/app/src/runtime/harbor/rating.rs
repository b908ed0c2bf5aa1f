//! Assigns the severities for a report. Harbor allows or blocks an image by severity alone.

use kedge_artifact::advisory::{FixState, SeverityRank};
use kedge_artifact::finding::Finding;
use kedge_policy::Action;
use kedge_policy::Outcome;
use kedge_policy::evaluation::{Evaluation, PolicyFinding};
use kedge_policy::gates::vulnerabilities::trigger_id;
use std::collections::HashSet;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Rating {
    /// One entry for each finding, in the same order. `None` omits the finding from the report.
    pub severities: Vec<Option<SeverityRank>>,
    /// The other reasons why the policy stops the image. Each is reported as critical.
    pub stops: Vec<Stop>,
}

/// A reason to stop an image that does not correspond to a vulnerability finding.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Stop {
    pub gate: String,
    pub trigger: String,
    pub message: String,
}

pub(super) fn by_advisories(findings: &[Finding]) -> Rating {
    let severities = findings.iter().map(|finding| Some(finding.severity)).collect();
    Rating { severities, stops: Vec::new() }
}

/// Omits the findings that the vendor will not fix, except those with the severity `kept`.
pub(super) fn hide_wont_fix(rating: &mut Rating, findings: &[Finding], kept: Option<SeverityRank>) {
    for (severity, finding) in rating.severities.iter_mut().zip(findings) {
        if finding.fix.state == FixState::WontFix && (kept.is_none() || *severity != kept) {
            *severity = None;
        }
    }
}

/// Rates as critical exactly the findings that the policy stops, and incomplete evaluations. A
/// threshold of "critical" in Harbor then blocks the same images as the policy.
pub(super) fn by_verdict(findings: &[Finding], verdict: &Evaluation) -> Rating {
    let is_stopped = verdict.final_action == Action::Stop;
    let stopping = |it: &&PolicyFinding| is_stopped && it.action == Action::Stop && !it.allowlisted;
    let stops: Vec<&PolicyFinding> = verdict.findings.iter().filter(stopping).collect();
    let triggers: HashSet<&str> = stops.iter().map(|stop| stop.trigger_id.as_str()).collect();
    let mut reported = HashSet::new();
    let rate = |finding: &Finding| {
        let id = trigger_id(finding);
        if triggers.contains(id.as_str()) {
            reported.insert(id);
            return Some(SeverityRank::Critical);
        }
        Some(finding.severity.min(SeverityRank::High))
    };
    let severities = findings.iter().map(rate).collect();
    let others = stops.iter().filter(|stop| !reported.contains(&stop.trigger_id));
    let mut others: Vec<Stop> = others
        .map(|stop| Stop {
            gate: stop.gate.clone(),
            trigger: stop.trigger.clone(),
            message: stop.message.clone(),
        })
        .collect();
    if is_stopped && stops.is_empty() {
        // The denylist stops an image without a policy finding.
        others.push(Stop {
            gate: "policy".to_owned(),
            trigger: "denied".to_owned(),
            message: "the policy does not allow this image".to_owned(),
        });
    }
    // Harbor allows unknown severities, but an incomplete evaluation must not pass.
    if verdict.outcome() == Outcome::Incomplete
        && let Some(first) = verdict.not_checked().first()
    {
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
