//! Assigns the severities for a report. Harbor allows or blocks an image by severity alone.
//!
//! Harbor stores one severity and one description for each ID, package and version, and shares them
//! among all images (`report_converters.go`). A finding's severity must therefore not depend on a
//! verdict. Instead, a stopped image gets additional items, which are critical in every report.

use kedge_artifact::advisory::{FixState, SeverityRank};
use kedge_artifact::digest::Digest;
use kedge_artifact::finding::Finding;
use kedge_assess::{Evidence, Gate, GateResult};
use kedge_policy::Action;
use kedge_policy::evaluation::{Evaluation, PolicyFinding};
use kedge_policy::gates::vulnerabilities::trigger_id;
use std::collections::HashSet;

/// Hex digits of the message's digest in the version of an item.
const MESSAGE_ID_CHARS: usize = 12;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Rating {
    /// One entry for each finding, in the same order. `None` omits the finding from the report.
    pub severities: Vec<Option<SeverityRank>>,
    /// The indexes of the findings that the policy stops.
    pub stopped: Vec<usize>,
    /// The other reasons why the policy stops the image.
    pub stops: Vec<Stop>,
}

/// A reason to stop an image that does not correspond to a vulnerability finding.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Stop {
    pub gate: String,
    pub trigger: String,
    pub message: String,
}

/// Returns a version under which Harbor stores this message, and no other.
pub(super) fn message_id(message: &str) -> String {
    let mut id = Digest::of(message.as_bytes()).hex();
    id.truncate(MESSAGE_ID_CHARS);
    id
}

pub(super) fn by_advisories(findings: &[Finding]) -> Rating {
    let severities = findings.iter().map(|finding| Some(finding.ranked_severity())).collect();
    Rating { severities, ..Rating::default() }
}

/// Omits the findings that the vendor will not fix. The policy can still stop them.
pub(super) fn hide_wont_fix(rating: &mut Rating, findings: &[Finding]) {
    for (severity, finding) in rating.severities.iter_mut().zip(findings) {
        if finding.fix.state == FixState::WontFix {
            *severity = None;
        }
    }
}

/// Limits findings to high, so that a threshold of "critical" in Harbor blocks the same images as
/// the policy.
pub(super) fn by_verdict(findings: &[Finding], verdict: &Evaluation) -> Rating {
    let severities =
        findings.iter().map(|it| Some(it.ranked_severity().min(SeverityRank::High))).collect();

    let (is_stopped, gaps) = match Gate::of_policy().decide(&[Evidence::from(verdict)]) {
        GateResult::Passed => (false, Vec::new()),
        GateResult::Failed { gaps, .. } => (true, gaps),
        GateResult::Incomplete { gaps } => (false, gaps),
    };
    let stopping = |it: &&PolicyFinding| is_stopped && it.action == Action::Stop && !it.allowlisted;
    let results: Vec<&PolicyFinding> = verdict.findings.iter().filter(stopping).collect();
    let triggers: HashSet<&str> = results.iter().map(|it| it.trigger_id.as_str()).collect();

    let mut stopped = Vec::new();
    let mut reported = HashSet::new();
    for (index, finding) in findings.iter().enumerate() {
        let id = trigger_id(finding);
        if triggers.contains(id.as_str()) {
            stopped.push(index);
            reported.insert(id);
        }
    }

    let others = results.iter().filter(|result| !reported.contains(&result.trigger_id));
    let mut stops: Vec<Stop> = others
        .map(|result| Stop {
            gate: result.gate.clone(),
            trigger: result.trigger.clone(),
            message: result.message.clone(),
        })
        .collect();
    if is_stopped && results.is_empty() {
        // The denylist stops an image without a policy finding.
        stops.push(Stop {
            gate: "policy".to_owned(),
            trigger: "denied".to_owned(),
            message: "the policy does not allow this image".to_owned(),
        });
    }
    // Harbor allows unknown severities, but an incomplete evaluation must not pass.
    if let Some(first) = gaps.first() {
        stops.push(Stop {
            gate: "policy".to_owned(),
            trigger: "not_checked".to_owned(),
            message: format!(
                "the policy cannot be evaluated completely for this image; not checked: {first}"
            ),
        });
    }
    Rating { severities, stopped, stops }
}
