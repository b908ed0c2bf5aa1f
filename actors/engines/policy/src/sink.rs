//! Collects the findings of an evaluation. Findings over the budget are counted instead of listed,
//! and still affect the verdict.

use crate::allowlist::ActiveAllowlists;
use crate::document::{PolicyRule, RuleSet};
use crate::evaluation::{
    Action, AllowlistMatch, EvaluationProblem, PolicyFinding, without_secrets,
};
use crate::gates::{Gate, Trigger};
use crate::ids::{message_id, message_ids, vulnerability_id};
use crate::limits::{FINDINGS_BYTES_MAX, FINDINGS_MAX, FINDINGS_PER_RULE_MAX};
use kedge_artifact::finding::Finding;
use std::collections::BTreeSet;

/// Limits on the findings that an evaluation lists. Each rule always lists its first finding that
/// is not waived.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Budget {
    pub findings_per_rule_max: usize,
    pub findings_max: usize,
    /// Limit on the total size of the findings' texts.
    pub findings_bytes_max: usize,
}

impl Default for Budget {
    fn default() -> Self {
        Self {
            findings_per_rule_max: FINDINGS_PER_RULE_MAX,
            findings_max: FINDINGS_MAX,
            findings_bytes_max: FINDINGS_BYTES_MAX,
        }
    }
}

/// The rule that produced a finding.
#[derive(Clone, Copy)]
pub(crate) struct RuleLocation<'a> {
    pub(crate) set: &'a RuleSet,
    pub(crate) rule: &'a PolicyRule,
    pub(crate) gate: &'static Gate,
    pub(crate) trigger: &'static Trigger,
}

impl RuleLocation<'_> {
    pub(crate) fn name(&self) -> String {
        format!(
            "rule '{}' of rule set '{}' ({}/{})",
            self.rule.id, self.set.id, self.gate.name, self.trigger.name
        )
    }

    fn finding(
        &self,
        trigger_id: String,
        message: String,
        action: Action,
        allowlist_match: Option<AllowlistMatch>,
    ) -> PolicyFinding {
        let allowlisted = allowlist_match.is_some();
        PolicyFinding {
            trigger_id,
            gate: self.gate.name.to_owned(),
            trigger: self.trigger.name.to_owned(),
            message,
            action: if allowlisted { Action::Go } else { action },
            policy_id: self.set.id.clone(),
            recommendation: self.rule.recommendation.clone().unwrap_or_default(),
            rule_id: self.rule.id.clone(),
            allowlisted,
            allowlist_match,
            cve: None,
        }
    }
}

/// The findings of all rules, up to the budget.
pub(crate) struct Findings<'a> {
    budget: Budget,
    pub(crate) allowances: ActiveAllowlists<'a>,
    pub(crate) listed: Vec<PolicyFinding>,
    bytes: usize,
    /// The strictest action of all findings that are not waived, including unlisted findings.
    pub(crate) worst: Action,
    pub(crate) left_out: UnlistedFindings,
    /// Distinct warnings that do not affect the verdict.
    pub(crate) remarks: Vec<EvaluationProblem>,
    /// The types of remarks that the findings of some rule make unnecessary.
    pub(crate) superseded_remarks: Vec<&'static str>,
}

/// Findings that were counted but not listed.
#[derive(Default)]
pub(crate) struct UnlistedFindings {
    pub(crate) findings: u64,
    /// The first rule with unlisted findings.
    pub(crate) rule: String,
    pub(crate) more_rules: usize,
    /// The limits that were reached.
    pub(crate) limits: BTreeSet<&'static str>,
}

impl<'a> Findings<'a> {
    pub(crate) fn new(budget: Budget, allowances: ActiveAllowlists<'a>) -> Self {
        Self {
            budget,
            allowances,
            listed: Vec::new(),
            bytes: 0,
            worst: Action::default(),
            left_out: UnlistedFindings::default(),
            remarks: Vec::new(),
            superseded_remarks: Vec::new(),
        }
    }

    /// Lists a finding regardless of the budget.
    pub(crate) fn push(
        &mut self,
        place: &RuleLocation<'_>,
        id: String,
        message: String,
        action: Action,
    ) {
        let allowance = self.allowances.find(place.gate.name, &id, Vec::new);
        self.list(place, id, message, action, allowance);
    }

    fn list(
        &mut self,
        place: &RuleLocation<'_>,
        id: String,
        message: String,
        action: Action,
        allowance: Option<usize>,
    ) {
        let matched = allowance.map(|index| self.allowances.named(index));
        let finding = place.finding(id, message, action, matched);
        self.worst = self.worst.max(finding.action);
        self.bytes += bytes(&finding);
        self.listed.push(finding);
    }

    /// Describes the limit that prevents listing another finding, if any.
    fn full(&self, of_rule: usize) -> Option<&'static str> {
        if of_rule >= self.budget.findings_per_rule_max {
            Some("limit on findings per rule")
        } else if self.listed.len() >= self.budget.findings_max {
            Some("limit on total findings")
        } else if self.bytes >= self.budget.findings_bytes_max {
            Some("limit on the size of findings")
        } else {
            None
        }
    }
}

/// Returns the size of a finding's texts.
fn bytes(finding: &PolicyFinding) -> usize {
    let PolicyFinding { trigger_id, message, policy_id, recommendation, rule_id, .. } = finding;
    let texts = [trigger_id, message, policy_id, recommendation, rule_id];
    texts.into_iter().map(String::len).sum()
}

/// Receives the findings of one rule.
pub(crate) struct Sink<'s, 'a> {
    place: RuleLocation<'s>,
    action: Action,
    findings: &'s mut Findings<'a>,
    listed: usize,
    left_out: u64,
    /// True once further findings cannot change the rule's effect on the verdict.
    settled: bool,
}

impl<'s, 'a> Sink<'s, 'a> {
    pub(crate) fn new(
        place: RuleLocation<'s>,
        action: Action,
        findings: &'s mut Findings<'a>,
    ) -> Self {
        let settled = action == Action::default();
        Self { place, action, findings, listed: 0, left_out: 0, settled }
    }

    /// Reports a finding whose trigger ID is a hash of its message.
    pub(crate) fn fire(&mut self, message: impl Into<String>) {
        self.fire_once(message, &[]);
    }

    /// Like `fire`, but allowlists also match the IDs of the `earlier` messages from other
    /// releases.
    pub(crate) fn fire_once(&mut self, message: impl Into<String>, earlier: &[String]) {
        let (gate, trigger) = (self.place.gate.name, self.place.trigger.name);
        let message = message.into();
        let older = || message_ids(gate, trigger, &message, earlier);
        let find =
            |allowances: &mut ActiveAllowlists<'_>, id: &str| allowances.find(gate, id, older);
        self.fire_with(
            || message_id(gate, trigger, &message),
            find,
            || without_secrets(gate, &message),
        );
    }

    /// Reports a finding with an explicit trigger ID.
    pub(crate) fn fire_as(&mut self, id: impl Into<String>, message: impl Into<String>) {
        let gate = self.place.gate.name;
        let find =
            |allowances: &mut ActiveAllowlists<'_>, id: &str| allowances.find(gate, id, Vec::new);
        self.fire_with(|| id.into(), find, || message.into());
    }

    /// Reports a vulnerability in a package.
    pub(crate) fn fire_for(&mut self, finding: &Finding, message: impl FnOnce() -> String) {
        let gate = self.place.gate.name;
        let find = |allowances: &mut ActiveAllowlists<'_>, _: &str| {
            allowances.find_vulnerability(gate, finding)
        };
        self.fire_with(|| vulnerability_id(finding), find, message);
    }

    /// Builds the ID and message only if needed, because a rule may fire thousands of times.
    fn fire_with(
        &mut self,
        id: impl FnOnce() -> String,
        find: impl FnOnce(&mut ActiveAllowlists<'a>, &str) -> Option<usize>,
        message: impl FnOnce() -> String,
    ) {
        let full = self.findings.full(self.listed);
        self.findings.left_out.limits.extend(full);
        if full.is_some() && self.settled {
            self.left_out += 1;
            return;
        }
        let id = id();
        let allowance = find(&mut self.findings.allowances, &id);
        // Always list the finding that determines the verdict.
        if full.is_some() && allowance.is_some() {
            self.left_out += 1;
            return;
        }
        self.settled |= allowance.is_none();
        self.listed += 1;
        self.findings.list(&self.place, id, message(), self.action, allowance);
    }

    /// Adds a warning to the evaluation's problems.
    pub(crate) fn remark(&mut self, problem_type: &str, details: String) {
        let remark = EvaluationProblem::warn(problem_type, details);
        if !self.findings.remarks.contains(&remark) {
            self.findings.remarks.push(remark);
        }
    }

    /// Removes the remarks of a type from the evaluation, whichever rule adds them.
    pub(crate) fn supersede_remarks(&mut self, problem_type: &'static str) {
        self.findings.superseded_remarks.push(problem_type);
    }

    /// Records the rule's unlisted findings.
    pub(crate) fn finish(self) {
        if self.left_out == 0 {
            return;
        }
        let left_out = &mut self.findings.left_out;
        if left_out.findings == 0 {
            left_out.rule = self.place.name();
        } else {
            left_out.more_rules += 1;
        }
        left_out.findings += self.left_out;
    }
}
