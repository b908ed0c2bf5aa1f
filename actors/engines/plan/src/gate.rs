//! Evaluates the policy and the threshold for a predicted asset.

use crate::input::{Checks, Prediction};
use crate::scenario::State;
use kedge_artifact::finding::Finding;
use kedge_artifact::not_checked::{NotChecked, not_checked};
use kedge_assess::{Evidence, Gate, GateResult, Rating, Threshold};
use kedge_policy::evaluation::PolicyFinding;
use kedge_policy::gates::vulnerabilities::{denied_ids, trigger_id};
use kedge_policy::{Action, Evaluation};
use kedge_remedy::PlanVerdict;
use std::borrow::Cow;
use std::collections::HashMap;

/// A cause of a blocking verdict.
#[derive(PartialEq, Eq, Hash)]
enum Blocker {
    /// Covers the causes that the evaluation does not list.
    Verdict,
    /// A rule set ID and rule ID, with the trigger ID if the rule names a finding. The trigger IDs
    /// of other rules are hashes of their messages, which can change with a package's version.
    Rule(String, String, Option<String>),
    /// The trigger ID of a finding at or above the threshold.
    Threshold(String),
}

pub(crate) struct Assessment<'a> {
    pub(crate) verdict: Option<PlanVerdict>,
    pub(crate) evaluation: Option<Cow<'a, Evaluation>>,
    threshold: Threshold,
    blockers: HashMap<Blocker, usize>,
    /// The trigger IDs that a rule blocks on. Several versions of a package share an ID; the value
    /// is true if the rule blocks on all of them.
    blocking_ids: HashMap<String, bool>,
}

impl<'a> Assessment<'a> {
    pub(crate) fn of(state: &State<'_>, checks: &Checks<'a>) -> Self {
        let evaluation = checks.policy.map(|policy| {
            if state.is_unchanged() {
                return Cow::Borrowed(policy.current);
            }
            let (sbom, matches) = state.documents();
            let base = state.rebased.map(|rebased| rebased.candidate);
            Cow::Owned((policy.evaluate)(&Prediction { sbom: &sbom, matches: &matches, base }))
        });
        let threshold = checks.threshold;
        let mut blockers: HashMap<Blocker, usize> = HashMap::new();
        let mut add = |blocker| *blockers.entry(blocker).or_default() += 1;
        for finding in state.findings.iter().filter(|finding| threshold.blocks(**finding)) {
            add(Blocker::Threshold(trigger_id(finding)));
        }
        let stopped = evaluation.as_deref().filter(|it| it.final_action == Action::Stop);
        for result in stopped.iter().flat_map(|it| &it.findings) {
            if result.action == Action::Stop {
                for id in blocked_ids(result, &state.findings) {
                    add(Blocker::Rule(result.policy_id.clone(), result.rule_id.clone(), id));
                }
            }
        }

        let verdict = decide(state, checks, evaluation.as_deref());
        if verdict == Some(PlanVerdict::Blocked) {
            blockers.insert(Blocker::Verdict, 1);
        }

        let blocking_ids = blocking_ids(&blockers, &state.findings);
        Self { verdict, evaluation, threshold, blockers, blocking_ids }
    }

    pub(crate) fn is_blocked(&self) -> bool {
        self.verdict == Some(PlanVerdict::Blocked)
    }

    /// Returns true if the finding, or the same finding in another version of the package, blocks.
    pub(crate) fn may_block(&self, finding: &Finding) -> bool {
        self.threshold.blocks(finding) || self.blocking_ids.contains_key(&trigger_id(finding))
    }

    pub(crate) fn surely_blocks(&self, finding: &Finding) -> bool {
        self.threshold.blocks(finding) || self.blocking_ids.get(&trigger_id(finding)) == Some(&true)
    }

    /// Returns true if `other` has every blocker of this assessment.
    pub(crate) fn is_as_good_as(&self, other: &Assessment<'_>) -> bool {
        self.blockers.iter().all(|(blocker, count)| other.blockers.get(blocker) >= Some(count))
    }
}

/// Returns `None` if there is nothing to enforce.
fn decide(
    state: &State<'_>,
    checks: &Checks<'_>,
    evaluation: Option<&Evaluation>,
) -> Option<PlanVerdict> {
    let Checks { threshold, secret_count, accepts_gap, .. } = *checks;
    let policy = evaluation.map(|_| Action::Stop);
    let gate = Gate { threshold, secrets: secret_count > 0, policy, ..Gate::default() };
    if !gate.is_set() {
        return None;
    }

    let mut asset = Evidence { secret_count, ..evaluation.map(Evidence::from).unwrap_or_default() };
    asset.verdict_gaps.extend(not_checked(state.outside_gaps()));
    if threshold.is_set() {
        asset.findings = state.findings.iter().map(|finding| Rating::from(*finding)).collect();
        asset.finding_gaps = not_checked(&state.gaps());
    }

    let is_refused = |gap: &NotChecked| !accepts_gap(&gap.code);
    asset.finding_gaps.retain(is_refused);
    asset.verdict_gaps.retain(is_refused);

    let warns = asset.action == Some(Action::Warn);
    Some(match gate.decide(&[asset]) {
        GateResult::Failed { .. } => PlanVerdict::Blocked,
        GateResult::Incomplete { .. } => PlanVerdict::Incomplete,
        GateResult::Passed if warns => PlanVerdict::Warning,
        GateResult::Passed => PlanVerdict::Passed,
    })
}

/// Returns the trigger IDs of the findings that a result is about, or one `None` if it is not about
/// findings.
fn blocked_ids(result: &PolicyFinding, findings: &[&Finding]) -> Vec<Option<String>> {
    if result.names_finding() {
        return vec![Some(result.trigger_id.clone())];
    }

    let ids = denied_ids(result);
    let denied = findings.iter().filter(|finding| ids.iter().any(|id| finding.is_about(id)));
    let denied: Vec<_> = denied.map(|finding| Some(trigger_id(finding))).collect();
    if denied.is_empty() { vec![None] } else { denied }
}

fn blocking_ids(
    blockers: &HashMap<Blocker, usize>,
    findings: &[&Finding],
) -> HashMap<String, bool> {
    let mut ids: HashMap<String, bool> = HashMap::new();
    if blockers.is_empty() {
        return ids;
    }
    let mut copies: HashMap<String, usize> = HashMap::new();
    for finding in findings {
        *copies.entry(trigger_id(finding)).or_default() += 1;
    }
    for (blocker, count) in blockers {
        if let Blocker::Rule(_, _, Some(id)) = blocker {
            *ids.entry(id.clone()).or_default() |= copies.get(id) == Some(count);
        }
    }
    ids
}
