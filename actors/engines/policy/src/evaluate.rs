//! Evaluates a policy against the facts about an image, source or SBOM.

use crate::allowlist::ActiveAllowlists;
use crate::clock::{Clock, Validity};
use crate::document::{Allowlist, ArtifactType, PolicyDocument, RuleSet, SourceMappingRule};
use crate::evaluation::{Action, Evaluation, EvaluationProblem, FinalReason};
use crate::facts::ImageFacts;
use crate::gates::packages::check_types;
use crate::gates::vulnerabilities::VulnerabilityIds;
use crate::gates::{CannotEvaluate, Dependency, Rule};
use crate::limits::PROBLEMS_MAX;
use crate::params::Params;
use crate::pattern::Overrun;
use crate::policy::{Policy, ResolvedPolicy, ResolvedRule};
use crate::sink::{Budget, Findings, RuleLocation, Sink, UnlistedFindings};
use kedge_artifact::not_checked::{NotChecked, not_checked};
use kedge_artifact::problem::{Problem, ProblemSeverity};
use kedge_artifact::time::Timestamp;
use std::cell::OnceCell;

/// Trigger ID of the finding for a rule that could not be evaluated.
pub const EVALUATION_ERROR: &str = "evaluation_error";

/// The code of the gap that a `STOP` rule leaves if it cannot be evaluated.
pub(crate) const RULE_NOT_JUDGED: &str = "policy_rule_not_judged";

/// Evaluates an image. Never fails: an unusable policy stops the image and reports problems, and a
/// rule that cannot be evaluated produces a finding and a problem.
#[must_use]
pub fn evaluate(policy: &Policy, facts: &ImageFacts<'_>, now: Timestamp) -> Evaluation {
    evaluate_within(Budget::default(), policy, facts, now)
}

/// Like `evaluate`, with custom limits on the listed findings.
#[must_use]
pub fn evaluate_within(
    budget: Budget,
    policy: &Policy,
    facts: &ImageFacts<'_>,
    now: Timestamp,
) -> Evaluation {
    let document = policy.document();
    // An unusable policy selects nothing.
    let selection = policy.usable.as_ref().map(|_| policy.select(facts));
    let mapping = selection.and_then(|selection| document.mappings.get(selection.mapping?));
    let rules = mapping.map(|it| MappedRules {
        rule_sets: &it.rule_set_ids,
        allowlists: &it.allowlist_ids,
        artifact: ArtifactType::Image,
    });
    let has_overrun = selection.is_some_and(|selection| selection.has_overrun);
    let RuleResults { action: policy_action, findings, problems, gaps, validity } =
        evaluate_rules(budget, policy, rules, facts, now).stopped_if(has_overrun);
    let denied = selection.and_then(|found| document.denylisted_images.get(found.denied?));
    let allowed = selection.and_then(|found| document.allowlisted_images.get(found.allowed?));
    let allowed = allowed.filter(|_| !has_overrun);
    let (final_action, final_action_reason) = match (denied, allowed) {
        (Some(_), _) => (Action::Stop, FinalReason::Denylisted),
        (None, Some(_)) => (Action::Go, FinalReason::Allowlisted),
        (None, None) => (policy_action, FinalReason::PolicyEvaluation),
    };
    // A verdict from an image list does not depend on the analysis, so it has no gaps.
    let gaps = match final_action_reason {
        FinalReason::PolicyEvaluation => not_checked(&gaps),
        FinalReason::Allowlisted | FinalReason::Denylisted => Vec::new(),
    };
    Evaluation {
        passed: final_action.passes(),
        final_action,
        final_action_reason,
        policy_action,
        findings: findings.listed,
        unlisted_finding_count: findings.left_out.findings,
        problems,
        matched_mapping_rule: mapping.cloned(),
        matched_allowlisted_images_rule: allowed.cloned(),
        matched_denylisted_images_rule: denied.cloned(),
        evaluated_at: now,
        not_checked: Some(gaps),
        validity,
    }
}

/// Evaluates a source repository with the mapping that matches its host and name. The facts
/// describe it as the image `HOST/REPOSITORY:REVISION`. Gates that need more than packages and
/// vulnerabilities cannot be evaluated. Without a host, the target is the SBOM `NAME:VERSION`, and
/// `sbom_mappings` take precedence.
#[must_use]
pub fn evaluate_source(
    policy: &Policy,
    facts: &ImageFacts<'_>,
    now: Timestamp,
) -> (Evaluation, Option<SourceMappingRule>) {
    let overrun = Overrun::default();
    let narrowed = crate::sboms::policy_for(policy, facts, &overrun);
    let artifact = if narrowed.is_some() { ArtifactType::Sbom } else { ArtifactType::Source };
    let policy = narrowed.as_ref().unwrap_or(policy);
    let document = policy.document();
    let chosen = policy
        .usable
        .as_ref()
        .and_then(|_| policy.select_source(facts.registry, facts.repository, &overrun));
    let mapping = chosen.and_then(|index| document.source_mappings.get(index));
    let rules = mapping.map(|it| MappedRules {
        rule_sets: &it.rule_set_ids,
        allowlists: &it.allowlist_ids,
        artifact,
    });
    let RuleResults { action, findings, problems, gaps, validity } =
        evaluate_rules(Budget::default(), policy, rules, facts, now).stopped_if(overrun.occurred());
    let evaluation = Evaluation {
        passed: action.passes(),
        final_action: action,
        final_action_reason: FinalReason::PolicyEvaluation,
        policy_action: action,
        findings: findings.listed,
        unlisted_finding_count: findings.left_out.findings,
        problems,
        matched_mapping_rule: None,
        matched_allowlisted_images_rule: None,
        matched_denylisted_images_rule: None,
        evaluated_at: now,
        not_checked: Some(not_checked(&gaps)),
        validity,
    };
    (evaluation, mapping.cloned())
}

/// The rule sets and allowlists that a mapping selects.
struct MappedRules<'a> {
    rule_sets: &'a [String],
    allowlists: &'a [String],
    /// The artifact type that the rule sets must have.
    artifact: ArtifactType,
}

/// The result of evaluating a mapping's rules.
struct RuleResults<'a> {
    action: Action,
    findings: Findings<'a>,
    problems: Vec<EvaluationProblem>,
    gaps: Vec<Problem>,
    validity: Validity,
}

impl RuleResults<'_> {
    /// Stops the target if a pattern in a mapping or image list reached the backtracking limit. In
    /// that case, it is unknown whether other rules should apply or whether the image is denied.
    fn stopped_if(mut self, has_overrun: bool) -> Self {
        if has_overrun {
            let details =
                format!("a mapping or image list cannot be evaluated: {}", Overrun::reason());
            self.gaps.push(Problem::error(RULE_NOT_JUDGED, "", details.as_str()));
            self.problems.push(EvaluationProblem::error("RuleEvaluationError", details));
            self.action = Action::Stop;
        }
        self
    }
}

fn evaluate_rules<'a>(
    budget: Budget,
    policy: &'a Policy,
    mapped: Option<MappedRules<'_>>,
    facts: &'a ImageFacts<'a>,
    now: Timestamp,
) -> RuleResults<'a> {
    let usable = policy.usable.as_ref();
    let lists = mapped.as_ref().map(|it| allowlists(policy.document(), it.allowlists));
    let lists = lists.unwrap_or_default();
    let clock = Clock::new(now);
    let allowlists = ActiveAllowlists::new(&lists, &policy.expressions, &clock);
    let findings = Findings::new(budget, allowlists);
    let mut run = Run {
        facts,
        clock,
        findings,
        problems: policy.problems.clone(),
        failures: Vec::new(),
        names: OnceCell::new(),
        policy_gaps: Vec::new(),
        missing: Default::default(),
        accepts_data_gaps: None,
    };
    let action = match (usable, &mapped) {
        (None, _) => Action::Stop,
        (Some(_), None) => {
            run.unmapped();
            Action::Go
        }
        (Some(usable), Some(mapped)) => run.mapping(policy, usable, mapped),
    };
    run.problems.extend(usable.into_iter().flat_map(|usable| usable.flaws.iter().cloned()));
    run.rule_problems();
    run.data_problems();
    run.budget_problem();
    run.cut_problems();

    let Run { findings, problems, policy_gaps: mut gaps, clock, accepts_data_gaps, .. } = run;
    match accepts_data_gaps {
        Some(true) => {}
        // Missing advisories cannot change a verdict if no rule reads them.
        None if !policy.document().needs_advisories() => {
            gaps.extend(facts.sbom.problems.iter().cloned())
        }
        Some(false) | None => {
            gaps.extend(facts.problems().cloned().chain(facts.sbom.nothing_to_check()))
        }
    }
    RuleResults { action, findings, problems, gaps, validity: clock.validity() }
}

pub(crate) fn allowlists<'a>(policy: &'a PolicyDocument, ids: &[String]) -> Vec<&'a Allowlist> {
    let ids = ids.iter();
    ids.filter_map(|id| policy.allowlists.iter().find(|list| list.id == *id)).collect()
}

struct Run<'a> {
    facts: &'a ImageFacts<'a>,
    clock: Clock,
    findings: Findings<'a>,
    problems: Vec<EvaluationProblem>,
    failures: Vec<Failure>,
    names: OnceCell<VulnerabilityIds>,
    /// Gaps caused by the policy, as opposed to gaps in the data.
    policy_gaps: Vec<Problem>,
    /// Two cached descriptions: of the gaps in the image's contents, and of the gaps in the
    /// contents and the advisory data together.
    missing: [OnceCell<Option<String>>; 2],
    /// Whether an allowlist waives the gaps in the data for every blocking rule that they affect.
    /// `None` if they affect no such rule.
    accepts_data_gaps: Option<bool>,
}

/// A reason why rules could not be evaluated. One gap in the data often affects many rules.
struct Failure {
    reason: String,
    /// The first affected rule.
    rule: String,
    more_count: usize,
}

impl Run<'_> {
    /// Runs every rule of the mapping's rule sets and returns the strictest action that is not
    /// waived.
    fn mapping(
        &mut self,
        policy: &Policy,
        usable: &ResolvedPolicy,
        mapped: &MappedRules<'_>,
    ) -> Action {
        let mut is_stopped = false;
        for id in mapped.rule_sets {
            let mut sets = policy.document().rule_sets.iter().zip(&usable.rules);
            let Some((set, rules)) = sets.find(|(set, _)| set.id == *id) else { continue };
            if set.artifact_type == mapped.artifact {
                rules.iter().for_each(|rule| self.rule(policy, set, rule));
            } else {
                self.not_applicable(set, subjects(mapped.artifact));
                // An SBOM mapping overrides the source mappings. With a source mapping, this rule
                // set might have stopped the SBOM, so the SBOM must not pass.
                is_stopped |= mapped.artifact == ArtifactType::Sbom;
            }
        }
        if is_stopped { Action::Stop } else { self.findings.worst }
    }

    fn not_applicable(&mut self, set: &RuleSet, target: &str) {
        let subjects = subjects(set.artifact_type);
        let what = format!("the rule set is for {subjects}, not for {target}");
        self.policy_gaps.push(Problem::error("policy_rule_set_not_applied", &set.id, what));
        let details = format!("rule set '{}' is for {subjects}, not for {target}", set.id);
        self.problems.push(EvaluationProblem::error("RuleSetNotApplicableError", details));
    }

    fn rule(&mut self, policy: &Policy, set: &RuleSet, ready: &ResolvedRule) {
        let ResolvedRule { index, gate, trigger, action, ref flaws } = *ready;
        let rule = &set.rules[index];
        let place = RuleLocation { set, rule, gate, trigger };
        let blocks_from = rule.blocks_from().filter(|from| !self.clock.has_reached(*from));
        let action = if blocks_from.is_some() { Action::Warn } else { action };
        let overrun = Overrun::default();
        let params = Params::new(rule, trigger, &policy.expressions, &overrun);
        let input = Rule {
            facts: self.facts,
            clock: &self.clock,
            params,
            id: &rule.id,
            names: &self.names,
        };
        if input.skips_disabled_scan(gate) {
            return;
        }

        let first_index = self.findings.listed.len();
        let mut sink = Sink::new(place, action, &mut self.findings);
        let outcome = (trigger.check)(&input, &mut sink).and_then(|()| check_types(&input));
        sink.finish();
        if let Some(from) = blocks_from
            && self.findings.listed[first_index..].iter().any(|finding| !finding.allowlisted)
        {
            let details = format!("{} warns until {from} and then blocks", place.name());
            self.findings.remarks.push(EvaluationProblem::warn("RuleBlocksLaterWarning", details));
        }
        for flaw in flaws {
            self.policy_gaps(&place, format!("cannot be evaluated completely: {flaw}"));
        }
        if overrun.occurred() {
            self.policy_gaps(&place, format!("cannot be evaluated: {}", Overrun::reason()));
        }
        match outcome {
            Err(CannotEvaluate(reason)) => {
                self.policy_gaps(&place, format!("cannot be evaluated: {reason}"));
            }
            Ok(()) => {
                if let Some(gap) = self.gap(trigger.depends_on) {
                    self.data_gap(&place, format!("cannot be evaluated completely: {gap}"));
                }
            }
        }
    }

    /// Records the gap when no mapping matches.
    fn unmapped(&mut self) {
        let tag = self.facts.full_tag();
        let what = format!("no policy mapping matches {tag}, so no rules were evaluated");
        self.policy_gaps.push(Problem::error("policy_mapping_missing", "", what));
        let details = format!("No mapping rule matched the given tag {tag} for the bundle");
        self.problems.push(EvaluationProblem::warn("NoMatchedMappingWarning", details));
    }

    /// Returns true if an allowlist waives the rule's finding.
    fn failed(&mut self, place: &RuleLocation<'_>, message: String) -> bool {
        match self.failures.iter_mut().find(|failure| failure.reason == message) {
            Some(failure) => failure.more_count += 1,
            None => self.failures.push(Failure {
                reason: message.clone(),
                rule: place.name(),
                more_count: 0,
            }),
        }

        self.findings.push(place, EVALUATION_ERROR.to_owned(), message, Action::Warn);
        self.findings.listed.last().is_some_and(|it| it.allowlisted && it.rule_id == place.rule.id)
    }

    /// Records a failure that the rule itself caused. A failed `STOP` rule leaves a gap unless an
    /// allowlist waives the finding.
    fn policy_gaps(&mut self, place: &RuleLocation<'_>, message: String) {
        let is_waived = self.failed(place, message.clone());
        if !is_waived && self.blocks(place) {
            let (id, gate, trigger) = (&place.rule.id, place.gate.name, place.trigger.name);
            let rule = format!("rule '{id}' ({gate}/{trigger})");
            self.policy_gaps.push(Problem::error(RULE_NOT_JUDGED, rule, message));
        }
    }

    /// Records a failure that a gap in the data caused. Those gaps are reported once for all rules.
    fn data_gap(&mut self, place: &RuleLocation<'_>, message: String) {
        let is_waived = self.failed(place, message);
        if self.blocks(place) {
            self.accepts_data_gaps = Some(is_waived && self.accepts_data_gaps != Some(false));
        }
    }

    fn blocks(&self, place: &RuleLocation<'_>) -> bool {
        Action::parse(&place.rule.action) == Some(Action::Stop)
            && place.rule.blocks_from().is_none_or(|from| self.clock.has_reached(from))
    }

    /// Describes the missing data that makes a trigger's result incomplete, if any.
    fn gap(&self, rests_on: Dependency) -> Option<String> {
        let [contents, all] = &self.missing;
        let missing = match rests_on {
            Dependency::Nothing => return None,
            Dependency::Contents => contents.get_or_init(|| first(&self.facts.sbom.problems)),
            Dependency::Advisories => all.get_or_init(|| {
                first(self.facts.problems().chain(&self.facts.sbom.nothing_to_check()))
            }),
        };
        missing.clone()
    }

    /// Reports each reason once. The findings identify the individual rules.
    fn rule_problems(&mut self) {
        for Failure { reason, rule, more_count } in std::mem::take(&mut self.failures) {
            let more = match more_count {
                0 => String::new(),
                1 => " and 1 more rule".to_owned(),
                count => format!(" and {count} more rules"),
            };
            let details = format!("{rule}{more}: {reason}");
            self.problems.push(EvaluationProblem::error("RuleEvaluationError", details));
        }
        if self.findings.allowances.has_overrun() {
            let details = format!("an allowlist item cannot be evaluated: {}", Overrun::reason());
            self.problems.push(EvaluationProblem::error("AllowlistEvaluationError", details));
        }
        let superseded = &self.findings.superseded_remarks;
        self.findings.remarks.retain(|remark| !superseded.contains(&remark.problem_type.as_str()));
        self.problems.append(&mut self.findings.remarks);
    }

    /// Reports the gaps in analysis and matching, which affect every evaluation of the image.
    fn data_problems(&mut self) {
        let matching = self.facts.matches.map_or(&[][..], |matches| &matches.problems);
        let parts = [("Analysis", &self.facts.sbom.problems[..]), ("Matching", matching)];
        for (part, problems) in parts {
            let (grave, light): (Vec<&Problem>, Vec<&Problem>) =
                problems.iter().partition(|problem| problem.severity == ProblemSeverity::Error);
            self.problems.extend(not_checked(grave).iter().map(|gap| {
                EvaluationProblem::error(&format!("{part}IncompleteError"), describe(gap))
            }));
            self.problems.extend(not_checked(light).iter().map(|gap| {
                EvaluationProblem::warn(&format!("{part}DegradedWarning"), describe(gap))
            }));
        }
    }

    /// Reports the findings that were counted but not listed.
    fn budget_problem(&mut self) {
        let UnlistedFindings { findings, rule, more_rules, limits } = &self.findings.left_out;
        if *findings == 0 {
            return;
        }
        let more = match more_rules {
            0 => String::new(),
            1 => " and 1 more rule".to_owned(),
            count => format!(" and {count} more rules"),
        };
        let (noun, verb, pronoun) =
            if *findings == 1 { ("finding", "is", "it") } else { ("findings", "are", "them") };
        let limits: Vec<&str> = limits.iter().copied().collect();
        let details = format!(
            "{findings} more {noun} of {rule}{more} {verb} not listed ({}); the verdict includes \
             {pronoun}",
            limits.join(", ")
        );
        self.problems.push(EvaluationProblem::warn("TooManyFindingsWarning", details));
    }

    fn cut_problems(&mut self) {
        let total = self.problems.len();
        if total > PROBLEMS_MAX {
            // Sort errors first so that truncation drops warnings.
            self.problems.sort_by_key(|problem| problem.severity);
            self.problems.truncate(PROBLEMS_MAX);
            let dropped = total - PROBLEMS_MAX;
            let subject = if dropped == 1 { "problem is" } else { "problems are" };
            let details = format!("{dropped} more {subject} not listed (limit: {PROBLEMS_MAX})");
            self.problems.push(EvaluationProblem::warn("TooManyProblemsWarning", details));
        }
    }
}

const fn subjects(artifact: ArtifactType) -> &'static str {
    match artifact {
        ArtifactType::Image => "images",
        ArtifactType::Source => "source repositories",
        ArtifactType::Sbom => "SBOMs",
    }
}

/// Describes the first gap and counts the rest.
fn first<'a>(problems: impl IntoIterator<Item = &'a Problem>) -> Option<String> {
    match not_checked(problems).as_slice() {
        [] => None,
        [only] => Some(describe(only)),
        [first, rest @ ..] => Some(format!("{} (and {} more)", describe(first), rest.len())),
    }
}

fn describe(gap: &NotChecked) -> String {
    format!("{}: {}", gap.code, gap.message)
}
