//! Compares the verdicts of two policies on the same facts and identifies the rules that cause a
//! difference.

use crate::Outcome;
use crate::document::{Allowlist, PolicyDocument, RuleSet};
use crate::evaluate::{evaluate_source, evaluate_within};
use crate::evaluation::{Action, Evaluation, FinalReason, PolicyFinding};
use crate::facts::{ImageFacts, ImageName};
use crate::policy::{Policy, Selection};
use crate::sink::Budget;
use kedge_artifact::time::Timestamp;
use std::cell::RefCell;
use std::collections::HashMap;

/// Maximum number of rules listed for one change.
const CAUSES_MAX: usize = 20;

/// One finding per rule is enough to determine the rule's effect on the verdict.
const BUDGET: Budget =
    Budget { findings_per_rule_max: 1, findings_max: 10_000, findings_bytes_max: 4 << 20 };

/// Index of the selected mapping in each policy.
type Mappings = (Option<usize>, Option<usize>);

#[derive(Debug)]
pub struct Comparison<'a> {
    before: &'a Policy,
    after: &'a Policy,
    /// Caches whether two mappings have the same rules and allowlists. Many images share a pair.
    equal: RefCell<HashMap<Mappings, bool>>,
}

/// A changed verdict.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    pub before: Action,
    pub after: Action,
    /// The causes of the stricter verdict, or the image list entry that overrides the rules.
    pub causes: Vec<Cause>,
}

/// The verdicts of an asset for which at least one policy's result is incomplete: it has a gap and
/// does not stop.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GapChange {
    pub before: Action,
    pub after: Action,
    pub was_incomplete: bool,
    /// The first gap of the second policy. `None` if its result is complete or stops.
    pub gap: Option<String>,
}

/// A part of a policy that determines a verdict.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Cause {
    /// Rule set ID; empty if the cause is not a rule.
    pub rule_set: String,
    /// ID of the rule or image list entry.
    pub rule: String,
    /// The rule's gate, or else the section of the document: `mappings`, `denylisted_images` or
    /// `allowlisted_images`.
    pub gate: String,
    /// Empty if the cause is not a rule.
    pub trigger: String,
    /// Message of the first finding.
    pub message: String,
}

/// The result of evaluating an image against both policies.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ComparisonResult {
    /// `None` if the verdicts are equal.
    pub change: Option<Change>,
    /// True if the evaluation of the second policy has gaps.
    pub is_incomplete: bool,
    /// `None` if both results are complete, or if the same verdict remains incomplete although a
    /// mapping matches.
    pub gap_change: Option<GapChange>,
}

impl<'a> Comparison<'a> {
    #[must_use]
    pub fn new(before: &'a Policy, after: &'a Policy) -> Self {
        Self { before, after, equal: RefCell::default() }
    }

    /// Returns each policy's selection for an image name. For a given image, names with equal
    /// selections get equal verdicts. Returns `None` if the selections are equivalent, so that the
    /// verdicts cannot differ.
    #[must_use]
    pub fn differs(&self, name: &ImageName<'_>) -> Option<(Selection, Selection)> {
        let (before, after) = (self.before.select_name(name), self.after.select_name(name));
        (!self.is_equal(before, after)).then_some((before, after))
    }

    fn is_equal(&self, before: Selection, after: Selection) -> bool {
        if self.before.usable.is_none() || self.after.usable.is_none() {
            return false;
        }
        if before.denied.is_some() || after.denied.is_some() {
            return before.denied.is_some() && after.denied.is_some();
        }
        if before.allowed.is_some() || after.allowed.is_some() {
            return before.allowed.is_some() && after.allowed.is_some();
        }
        let pair = (before.mapping, after.mapping);
        *self.equal.borrow_mut().entry(pair).or_insert_with(|| {
            parts(self.before.document(), before) == parts(self.after.document(), after)
        })
    }

    /// Evaluates an image against both policies.
    #[must_use]
    pub fn evaluate(&self, facts: &ImageFacts<'_>, now: Timestamp) -> ComparisonResult {
        let before = evaluate_within(BUDGET, self.before, facts, now);
        let after = evaluate_within(BUDGET, self.after, facts, now);
        compare(&before, &after, || causes(&before, &after))
    }

    /// Evaluates a source or an uploaded SBOM against both policies.
    #[must_use]
    pub fn evaluate_source(&self, facts: &ImageFacts<'_>, now: Timestamp) -> ComparisonResult {
        let (before, _) = evaluate_source(self.before, facts, now);
        let (after, _) = evaluate_source(self.after, facts, now);
        let strict = if after.final_action > before.final_action { &after } else { &before };
        compare(&before, &after, || rules_or_problem(strict))
    }
}

fn compare(
    before: &Evaluation,
    after: &Evaluation,
    causes: impl FnOnce() -> Vec<Cause>,
) -> ComparisonResult {
    let is_incomplete = !after.not_checked().is_empty();
    let change = (before.final_action != after.final_action).then(|| Change {
        before: before.final_action,
        after: after.final_action,
        causes: causes(),
    });
    ComparisonResult { change, is_incomplete, gap_change: gap_change(before, after) }
}

fn gap_change(before: &Evaluation, after: &Evaluation) -> Option<GapChange> {
    let gaps = |evaluation: &Evaluation| match evaluation.outcome() {
        Outcome::Incomplete => evaluation.not_checked(),
        Outcome::Go | Outcome::Warn | Outcome::Stop => Vec::new(),
    };
    let (was_incomplete, gaps) = (!gaps(before).is_empty(), gaps(after));
    let (before, after) = (before.final_action, after.final_action);
    let is_unmapped = gaps.iter().any(|gap| gap.code == "policy_mapping_missing");
    let gap = match is_unmapped {
        true => Some("no mapping matches, so no rules are evaluated".to_owned()),
        false => gaps.into_iter().next().map(|gap| gap.message),
    };
    let is_listed = match (was_incomplete, gap.is_some()) {
        (true, true) => is_unmapped || before != after,
        (was, is) => was || is,
    };
    is_listed.then_some(GapChange { before, after, was_incomplete, gap })
}

/// Returns the selected rule sets and allowlists in order, or `None` if no mapping matches.
fn parts(
    document: &PolicyDocument,
    selection: Selection,
) -> Option<(Vec<&RuleSet>, Vec<&Allowlist>)> {
    let mapping = document.mappings.get(selection.mapping?)?;
    let sets = mapping.rule_set_ids.iter();
    let sets = sets.filter_map(|id| document.rule_sets.iter().find(|set| set.id == *id));
    let lists = mapping.allowlist_ids.iter();
    let lists = lists.filter_map(|id| document.allowlists.iter().find(|list| list.id == *id));
    Some((sets.collect(), lists.collect()))
}

fn causes(before: &Evaluation, after: &Evaluation) -> Vec<Cause> {
    let is_stricter = after.final_action > before.final_action;
    let (strict, mild) = if is_stricter { (after, before) } else { (before, after) };
    // Image lists override the rules, so adding or removing an entry is the cause.
    let listed = match (strict.final_action_reason, mild.final_action_reason) {
        (FinalReason::Denylisted, _) => strict.matched_denylisted_images_rule.as_ref(),
        (_, FinalReason::Allowlisted) => mild.matched_allowlisted_images_rule.as_ref(),
        (FinalReason::PolicyEvaluation | FinalReason::Allowlisted, _) => None,
    };
    if let Some(entry) = listed {
        let is_denied = strict.final_action_reason == FinalReason::Denylisted;
        let (gate, word) = match is_denied {
            true => ("denylisted_images", "denied"),
            false => ("allowlisted_images", "allowed"),
        };
        let message = format!("'{}' is on the list of {word} images", entry.name);
        return vec![part(gate, &entry.id, message)];
    }
    if mild.matched_mapping_rule.is_none() {
        let message = "no mapping matches, so no rules are evaluated".to_owned();
        let mut causes = vec![part("mappings", "", message)];
        causes.extend(rules(strict));
        return causes;
    }
    rules_or_problem(strict)
}

fn rules_or_problem(strict: &Evaluation) -> Vec<Cause> {
    match rules(strict) {
        none if none.is_empty() => {
            let problems = strict.problems.first().map(|problem| problem.details.clone());
            vec![part("policy", "", problems.unwrap_or_default())]
        }
        rules => rules,
    }
}

fn part(gate: &str, id: &str, message: String) -> Cause {
    let (gate, rule) = (gate.to_owned(), id.to_owned());
    Cause { rule_set: String::new(), rule, gate, trigger: String::new(), message }
}

/// Returns the distinct rules that determine a verdict.
fn rules(evaluation: &Evaluation) -> Vec<Cause> {
    let decides = |finding: &&PolicyFinding| {
        !finding.allowlisted && finding.action == evaluation.policy_action
    };
    let mut causes: Vec<Cause> = Vec::new();
    for finding in evaluation.findings.iter().filter(decides) {
        let is_known = |cause: &Cause| {
            cause.rule_set == finding.policy_id
                && cause.rule == finding.rule_id
                && cause.trigger == finding.trigger
        };
        if causes.len() < CAUSES_MAX && !causes.iter().any(is_known) {
            causes.push(Cause {
                rule_set: finding.policy_id.clone(),
                rule: finding.rule_id.clone(),
                gate: finding.gate.clone(),
                trigger: finding.trigger.clone(),
                message: finding.message.clone(),
            });
        }
    }
    causes
}
