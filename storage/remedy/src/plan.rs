//! A fix plan and its parts.

use super::{FindingCounts, NotChecked};
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::ToSchema;

/// The changes that remove an asset's findings.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct FixPlan {
    /// Name of the asset.
    pub target: String,
    /// The result in one line, such as `3 changes make this image pass`.
    pub summary: String,
    /// The effect on the open findings, in complete sentences.
    pub effect: String,
    /// Name of the evaluated policy. Omitted if no policy was evaluated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub policy: Option<String>,
    pub now: PlanOutcome,
    /// The prediction for the required steps.
    pub after_required: PlanOutcome,
    /// The prediction for all steps.
    pub after_all: PlanOutcome,
    /// Required steps first. In each part: the base image, then by the risk that a step removes.
    pub steps: Vec<FixStep>,
    /// The rules that block or warn now, blocking rules first.
    pub reasons: Vec<PolicyReason>,
    /// The rules that still block after the required steps.
    pub remaining: Vec<PolicyReason>,
    /// The packages that have findings after all steps, highest risk first.
    pub unfixed: Vec<PackageVulnerabilities>,
    /// The current base image and its share of the findings. Omitted if the base is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub base: Option<PlanBase>,
    /// The findings that do not come from `base`.
    pub own_findings: FindingCounts,
    /// Remarks about the whole plan, in complete sentences.
    pub notes: Vec<String>,
    /// Gaps in the analysis, the matching or the evaluation. The plan does not cover them.
    pub not_checked: Vec<NotChecked>,
}

impl FixPlan {
    /// Returns the steps that a short summary shows: the required steps, or else all steps.
    #[must_use]
    pub fn main_steps(&self) -> &[FixStep] {
        match self.steps.iter().take_while(|step| step.required).count() {
            0 => &self.steps,
            count => &self.steps[..count],
        }
    }
}

/// The current or predicted state of an asset.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct PlanOutcome {
    /// Omitted if no policy was evaluated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verdict: Option<PlanVerdict>,
    /// Open findings.
    pub findings: FindingCounts,
    /// True if the outcome depends on a step that is an estimate.
    pub estimate: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum PlanVerdict {
    Passed,
    /// Passed with a warning.
    Warning,
    /// No rule blocks, but something was not checked.
    Incomplete,
    Blocked,
}

impl PlanVerdict {
    #[must_use]
    pub const fn title(self) -> &'static str {
        match self {
            Self::Passed => "Passed",
            Self::Warning => "Warning",
            Self::Incomplete => "Incomplete",
            Self::Blocked => "Blocked",
        }
    }
}

/// One change to an asset.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct FixStep {
    pub kind: FixStepKind,
    /// Such as `Upgrade log4j-core`.
    pub title: String,
    /// The installed version or base image. Empty if the step has several installed versions.
    pub from: String,
    /// The target version or base image. Empty for a removal, and if there are several targets.
    pub to: String,
    /// True if the step is in the smallest set that removes every removable blocking finding.
    pub required: bool,
    /// True if the step applies to packages of the new base image, and so needs that step first.
    pub needs_base: bool,
    /// True if the packages come from a base image.
    pub from_base: bool,
    /// True if the result cannot be predicted exactly. `notes` has the reason.
    pub estimate: bool,
    /// `patch`, `minor` or `major`. Empty if the step is not an upgrade of a library or program.
    pub compatibility: String,
    /// The packages that change together.
    pub packages: Vec<PackageUpgrade>,
    /// The direct dependencies that bring the packages in. Empty if they are direct dependencies,
    /// and if the SBOM has no dependency graph.
    pub via: Vec<String>,
    /// The archive or package that contains the packages, or empty.
    pub bundled_in: String,
    /// What to do, in complete sentences.
    pub description: String,
    /// Commands and file changes. Each label states when its instruction applies.
    pub instructions: Vec<StepInstruction>,
    /// Counts of `fixed`.
    pub fixes: FindingCounts,
    /// The findings that the step removes, highest risk first.
    pub fixed: Vec<PlanFinding>,
    /// The findings that only the target has.
    pub introduced: Vec<PlanFinding>,
    /// The risk scores of `fixed` minus those of `introduced`.
    pub risk_removed: f64,
    /// The best version in the current release series, if the target is in a later series.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub alternative: Option<SeriesAlternative>,
    /// The other analyzed base images that would remove risk, best first.
    pub other_bases: Vec<PlanBase>,
    /// Caveats, in complete sentences.
    pub notes: Vec<String>,
}

impl FixStep {
    /// Returns the title with the versions, such as `Upgrade log4j-core 2.14.1 → 2.17.1`.
    #[must_use]
    pub fn headline(&self) -> String {
        let Self { title, from, to, .. } = self;
        match (self.kind, from.is_empty(), to.is_empty()) {
            (FixStepKind::BaseImage, ..) | (_, true, true) => title.clone(),
            (_, false, true) => format!("{title} {from}"),
            (_, true, false) => format!("{title} to {to}"),
            (_, false, false) => format!("{title} {from} → {to}"),
        }
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum FixStepKind {
    /// Upgrade a library or program, or a family of libraries.
    #[default]
    Upgrade,
    /// Upgrade the distribution's packages.
    OsPackages,
    /// Rebuild on another base image.
    BaseImage,
    /// Remove a malicious package.
    Remove,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct PackageUpgrade {
    pub name: String,
    #[serde(rename = "type")]
    pub kind: String,
    pub from: String,
    /// Empty if the package is removed.
    pub to: String,
    /// The package's first location.
    pub path: String,
    /// Its other locations. The step applies to all of them.
    pub other_paths: Vec<String>,
}

/// A command or file change.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct StepInstruction {
    /// The tool or file, such as `pip` or `Dockerfile`, and any condition.
    pub label: String,
    /// `sh`, `diff`, `dockerfile` or `xml`.
    pub language: String,
    pub text: String,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct PlanFinding {
    /// The CVE ID if there is one, or else the advisory ID.
    pub vulnerability: String,
    pub package: String,
    pub severity: String,
    pub known_exploited: bool,
    /// True if a rule blocks because of this finding. For an introduced finding: after all steps.
    pub blocking: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct SeriesAlternative {
    pub version: String,
    /// The findings at this version that the target does not have.
    pub leaves: Vec<PlanFinding>,
}

/// A base image and the open findings in its packages.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct PlanBase {
    /// Empty if the image belongs to a team that the caller cannot see.
    pub name: String,
    /// Manifest digest, or empty.
    pub digest: String,
    pub layer_count: u64,
    pub findings: FindingCounts,
}

/// The findings of one policy rule.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct PolicyReason {
    pub rule_id: String,
    /// The rule's position in its rule set, starting at 1. Zero for the list of denied images.
    pub rule_number: u64,
    pub gate: String,
    pub trigger: String,
    /// False if the rule only warns.
    pub blocking: bool,
    /// Such as `4 findings are known to be exploited.`
    pub sentence: String,
    /// What to do if no upgrade helps, or empty.
    pub advice: String,
    /// The vulnerabilities that the rule matches, by package.
    pub packages: Vec<PackageVulnerabilities>,
    /// The first messages of a rule that is not about single vulnerabilities.
    pub messages: Vec<String>,
    /// Number of the rule's findings.
    pub count: u64,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct PackageVulnerabilities {
    pub name: String,
    pub version: String,
    /// Highest risk first.
    pub vulnerabilities: Vec<String>,
}
