//! The result of a policy evaluation.

use crate::Validity;
use crate::document::{ImageSelectionRule, MappingRule};
use crate::evaluate::{EVALUATION_ERROR, RULE_NOT_JUDGED};
use kedge_artifact::enrichment::{KEV_MISSING, RATINGS_MISSING};
use kedge_artifact::finding::Finding;
use kedge_artifact::not_checked::{NotChecked, not_checked};
use kedge_artifact::problem::Problem;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};
use std::collections::HashMap;

/// The gates that need more of an image than its SBOM.
const CONTENT_GATES: [&str; 8] = [
    "dockerfile",
    "files",
    "malware",
    "metadata",
    "packages",
    "passwd_file",
    "retrieved_files",
    "secret_scans",
];

/// The triggers that fire because an analyzer has no result.
const ABSENCE_TRIGGERS: [&str; 2] = ["content_not_available", "scan_not_run"];

/// Codes of the gaps that a feed sync may close.
pub const FEED_GAPS: [&str; 5] =
    ["advisory_data_missing", "feed_missing", KEV_MISSING, "nvd_data_missing", RATINGS_MISSING];

/// The outcome of a finding, rule set or policy, ordered from least to most strict.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(rename_all = "lowercase")]
pub enum Action {
    #[default]
    Go,
    Warn,
    Stop,
}

impl Action {
    /// Parses `GO`, `WARN` or `STOP`, ignoring case.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        [Self::Go, Self::Warn, Self::Stop]
            .into_iter()
            .find(|action| action.as_str().eq_ignore_ascii_case(text))
    }

    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Go => "go",
            Self::Warn => "warn",
            Self::Stop => "stop",
        }
    }

    #[must_use]
    pub const fn passes(self) -> bool {
        match self {
            Self::Go | Self::Warn => true,
            Self::Stop => false,
        }
    }
}

/// A verdict as gates and lists report it, ordered from best to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Outcome {
    Go,
    Warn,
    /// No rule stops the asset, but a gap may hide a reason to.
    Incomplete,
    Stop,
}

impl Outcome {
    #[must_use]
    pub const fn of(action: Action, has_gaps: bool) -> Self {
        match (action, has_gaps) {
            (Action::Stop, _) => Self::Stop,
            (Action::Warn | Action::Go, true) => Self::Incomplete,
            (Action::Warn, false) => Self::Warn,
            (Action::Go, false) => Self::Go,
        }
    }

    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Go => "go",
            Self::Warn => "warn",
            Self::Incomplete => "incomplete",
            Self::Stop => "stop",
        }
    }
}

/// The part of the policy that determined the final action.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FinalReason {
    PolicyEvaluation,
    Allowlisted,
    Denylisted,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PolicyFinding {
    /// Stable ID that allowlist items refer to.
    pub trigger_id: String,
    pub gate: String,
    pub trigger: String,
    pub message: String,
    /// `go` if the finding is allowlisted.
    pub action: Action,
    /// Rule set ID.
    pub policy_id: String,
    /// The rule's recommendation, or empty.
    pub recommendation: String,
    pub rule_id: String,
    pub allowlisted: bool,
    pub allowlist_match: Option<AllowlistMatch>,
    /// Set by [`Evaluation::add_cves`]. It is not stored, so that a new alias changes no verdict.
    #[serde(skip)]
    pub cve: Option<String>,
}

/// Returns the message of a policy finding as people read it.
#[must_use]
pub fn with_cve(cve: Option<&str>, message: &str) -> String {
    cve.map_or_else(|| message.to_owned(), |cve| format!("{cve}: {message}"))
}

/// Hides the secrets in a message that quotes a line of a Dockerfile. Rules and trigger IDs use the line
/// itself.
pub(crate) fn without_secrets(gate: &str, message: &str) -> String {
    const QUOTE: &str = " for line '";

    match message.split_once(QUOTE).filter(|_| gate == "dockerfile") {
        Some((rule, line)) => {
            let line =
                kedge_layers::extras::secrets::redact(line.strip_suffix('\'').unwrap_or(line));
            format!("{rule}{QUOTE}{line}'")
        }
        None => message.to_owned(),
    }
}

impl PolicyFinding {
    /// Returns true if the trigger ID identifies a vulnerability in a package.
    #[must_use]
    pub fn names_finding(&self) -> bool {
        self.gate.eq_ignore_ascii_case("vulnerabilities") && self.trigger_id.contains('+')
    }

    /// Returns the ID in a trigger ID such as `GHSA-…+lodash`, unless it is a CVE ID.
    #[must_use]
    pub fn advisory(&self) -> Option<&str> {
        let (id, _) = self.trigger_id.split_once('+')?;
        (self.gate == "vulnerabilities" && !id.starts_with("CVE-")).then_some(id)
    }
}

/// The allowlist item that waives a finding.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AllowlistMatch {
    /// Allowlist ID.
    pub id: String,
    pub name: String,
    /// Item ID.
    pub matched_rule_id: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ProblemSeverity {
    /// Part of the policy could not be evaluated.
    Error,
    /// The policy was evaluated, with a caveat.
    Warn,
}

/// A problem that prevented or limited the evaluation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EvaluationProblem {
    pub severity: ProblemSeverity,
    /// Problem class, such as `NoMatchedMappingWarning`.
    pub problem_type: String,
    pub details: String,
}

impl EvaluationProblem {
    #[must_use]
    pub fn error(problem_type: &str, details: impl Into<String>) -> Self {
        let severity = ProblemSeverity::Error;
        Self { severity, problem_type: problem_type.to_owned(), details: details.into() }
    }

    #[must_use]
    pub fn warn(problem_type: &str, details: impl Into<String>) -> Self {
        let severity = ProblemSeverity::Warn;
        Self { severity, problem_type: problem_type.to_owned(), details: details.into() }
    }
}

/// The verdict and its findings. Mirrors the contract's `PolicyEvaluationResult`; the caller adds
/// the policy document and the base image digest.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Evaluation {
    pub passed: bool,
    /// The action after applying the image lists.
    pub final_action: Action,
    pub final_action_reason: FinalReason,
    /// The action from the rules alone.
    pub policy_action: Action,
    /// Findings in rule order, including allowlisted findings.
    pub findings: Vec<PolicyFinding>,
    /// Number of findings omitted because of the budget. They still affect the actions.
    #[serde(default, skip_serializing_if = "is_none")]
    pub unlisted_finding_count: u64,
    pub problems: Vec<EvaluationProblem>,
    pub matched_mapping_rule: Option<MappingRule>,
    /// The matching entry in the list of allowed images.
    pub matched_allowlisted_images_rule: Option<ImageSelectionRule>,
    /// The matching entry in the list of denied images.
    pub matched_denylisted_images_rule: Option<ImageSelectionRule>,
    pub evaluated_at: Timestamp,
    /// `None` in verdicts stored by the first release. Use [`Evaluation::not_checked`] instead.
    #[serde(default)]
    pub not_checked: Option<Vec<NotChecked>>,
    /// It is not part of the stored details, so that equal outcomes have equal bytes.
    #[serde(skip)]
    pub validity: Validity,
}

impl Evaluation {
    /// Hides the secrets in the messages that earlier releases stored.
    #[must_use]
    pub fn without_secrets(mut self) -> Self {
        for finding in self.findings.iter_mut().filter(|finding| finding.gate == "dockerfile") {
            finding.message = without_secrets(&finding.gate, &finding.message);
        }
        self
    }

    /// Adds the CVE ID to each result that names a finding by another ID.
    pub fn add_cves(&mut self, findings: &[Finding]) {
        let by_advisory: HashMap<&str, &Finding> =
            findings.iter().map(|it| (it.vulnerability.as_str(), it)).collect();

        for result in &mut self.findings {
            result.cve = result.advisory().and_then(|id| by_advisory.get(id)?.other_display_id());
        }
    }

    #[must_use]
    pub fn outcome(&self) -> Outcome {
        Outcome::of(self.final_action, !self.not_checked().is_empty())
    }

    /// Returns the gaps in the evaluation. A CI gate does not pass with a gap.
    #[must_use]
    pub fn not_checked(&self) -> Vec<NotChecked> {
        match (&self.not_checked, self.final_action_reason) {
            (Some(gaps), _) => gaps.clone(),
            (None, FinalReason::PolicyEvaluation) => {
                let problems = self.problems.iter();
                gaps_of(problems.map(|p| (p.problem_type.as_str(), p.details.as_str())))
            }
            (None, FinalReason::Allowlisted | FinalReason::Denylisted) => Vec::new(),
        }
    }

    /// Adds gaps that the rules cannot see. A verdict from an image list has none.
    pub fn add_gaps(&mut self, gaps: impl IntoIterator<Item = Problem>) {
        let added = not_checked(&Vec::from_iter(gaps));
        if !added.is_empty() && self.final_action_reason == FinalReason::PolicyEvaluation {
            self.not_checked = Some([self.not_checked(), added].concat());
        }
    }

    /// Returns true if a blocking rule lacks evidence that only the image's layers and configuration have.
    #[must_use]
    pub fn lacks_image_contents(&self) -> bool {
        let has_gap = self.not_checked().iter().any(|gap| gap.code == RULE_NOT_JUDGED);

        self.findings.iter().filter(|finding| !finding.allowlisted).any(|finding| {
            let is_unevaluated = has_gap && finding.trigger_id == EVALUATION_ERROR;
            let stops_on_absence = finding.action == Action::Stop
                && ABSENCE_TRIGGERS.contains(&finding.trigger.as_str());

            CONTENT_GATES.contains(&finding.gate.as_str()) && (is_unevaluated || stops_on_absence)
        })
    }
}

/// Derives the gaps of a verdict from the classes and texts of its problems. Used for verdicts that
/// the first release stored.
fn gaps_of<'a>(problems: impl Iterator<Item = (&'a str, &'a str)>) -> Vec<NotChecked> {
    let gaps: Vec<Problem> = problems.filter_map(|(class, text)| as_stored(class, text)).collect();
    not_checked(&gaps)
}

fn as_stored(class: &str, details: &str) -> Option<Problem> {
    match class {
        "NoMatchedMappingWarning" => Some(Problem::error("policy_mapping_missing", "", details)),
        "RuleEvaluationError" => Some(Problem::error("policy_rule_not_judged", "", details)),
        "RuleSetNotApplicableError" => {
            Some(Problem::error("policy_rule_set_not_applied", "", details))
        }
        "AnalysisIncompleteError" | "MatchingIncompleteError" => {
            details.split_once(": ").map(|(code, message)| Problem::error(code, "", message))
        }
        "AnalysisDegradedWarning" | "MatchingDegradedWarning" => {
            details.split_once(": ").map(|(code, message)| Problem::degraded(code, "", message))
        }
        _ => None,
    }
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
const fn is_none(count: &u64) -> bool {
    *count == 0
}
