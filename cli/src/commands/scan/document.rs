//! The JSON document of a scan result.
//!
//! Findings have the same shape as in the node's `/kedge/v1/images/{digest}/findings`. The document
//! has no timestamp of the run, so the same input and data always produce the same bytes.

use super::reports::GateReport;
use super::shipping::ProjectInventory;
use crate::exit::Failure;
use crate::output::API_VERSION;
use kedge_api::kedge::analyzers::SecretReport;
use kedge_api::kedge::findings::{self as api, convert};
use kedge_api::kedge::fix_plan::FixPlan;
use kedge_api::kedge::signatures::ImageSignatures;
use kedge_artifact::extras::{State, analyzer};
use kedge_artifact::finding::Matches;
use kedge_artifact::not_checked::{NotChecked, not_checked};
use kedge_artifact::unidentified::unidentified;
use kedge_assess::GateResult;
use kedge_policy::Evaluation;
use serde::{Deserialize, Serialize};

/// `kind` of the document.
pub(crate) const KIND: &str = "ScanResult";

/// Returns the gaps to report. The document includes KEV data, so missing KEV data is a gap even if
/// no CI gate needs it.
fn reported_gaps(gaps: &[NotChecked], matches: &Matches) -> Vec<NotChecked> {
    let is_known = |gap: &NotChecked| gaps.iter().any(|known| known.code == gap.code);
    let exploited = not_checked(matches.exploited_unknown().as_ref());
    let exploited = exploited.into_iter().filter(|gap| !is_known(gap));
    gaps.iter().cloned().chain(exploited).collect()
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ScanDocument {
    pub(crate) api_version: String,
    pub(crate) kind: String,
    pub(crate) target: Target,
    pub(crate) sbom: SbomSummary,
    /// Generation of the advisory data.
    pub(crate) generation: String,
    /// Version of the matching rules.
    pub(crate) engine: String,
    pub(crate) findings: Vec<api::Finding>,
    pub(crate) suppressed: Vec<api::SuppressedFinding>,
    pub(crate) coverage: Vec<api::Coverage>,
    pub(crate) problems: Vec<api::Problem>,
    /// Gaps, one entry per kind. Absent in results of the first release.
    #[serde(default)]
    pub(crate) not_checked: Vec<api::NotChecked>,
    /// Absent before release 0.21.
    #[serde(default)]
    pub(crate) unidentified: api::UnidentifiedSoftware,
    /// Number of development packages that were not checked.
    #[serde(default)]
    pub(crate) development_not_judged: usize,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) policy: Option<Evaluation>,
    /// Secrets, if the secret scan ran.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) secrets: Option<Vec<SecretReport>>,
    /// Set if there are trusted signers or signature rules.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) signatures: Option<ImageSignatures>,
    /// The fix plan, with `--fix-plan`.
    #[serde(rename = "fix_plan", skip_deserializing, skip_serializing_if = "Option::is_none")]
    pub(crate) fix_plan: Option<FixPlan>,
    /// The comparison with `--baseline`. `findings` then has only the new findings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) baseline: Option<Changes>,
    /// Set if the scan has a CI gate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) gate: Option<GateDocument>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct GateDocument {
    /// `passed`, `failed` or `incomplete`.
    pub(crate) result: String,
    /// Why the gate did not pass: a summary, and then each cause that is not a finding.
    pub(crate) reasons: Vec<String>,
}

impl From<&GateReport> for GateDocument {
    fn from(report: &GateReport) -> Self {
        let result = match report.result {
            GateResult::Passed => "passed",
            GateResult::Failed { .. } => "failed",
            GateResult::Incomplete { .. } => "incomplete",
        };
        Self { result: result.to_owned(), reasons: report.lines().cloned().collect() }
    }
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Changes {
    /// The argument of `--baseline`, or what `auto` stands for.
    pub(crate) name: String,
    pub(crate) new_count: usize,
    pub(crate) unchanged_count: usize,
    /// Null if there are new gaps. A gap whose file has changed is new.
    pub(crate) fixed: Option<Vec<api::Finding>>,
    /// The findings that only the change's own entries in an ignore file suppress.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) ignored: Vec<api::SuppressedFinding>,
    pub(crate) new_gap_count: usize,
    pub(crate) unchanged_gap_count: usize,
    pub(crate) fixed_gap_count: usize,
}

/// Returns true if the bytes claim to be a document that `scan -o json` wrote.
pub(super) fn is_report(bytes: &[u8]) -> bool {
    #[derive(Deserialize)]
    struct Header {
        kind: String,
    }

    serde_json::from_slice::<Header>(bytes).is_ok_and(|header| header.kind == KIND)
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Target {
    pub(crate) name: String,
    pub(crate) kind: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) image_digest: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) image_id: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) platform: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) distro: Option<String>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct SbomSummary {
    /// Digest of the native document.
    pub(crate) digest: String,
    pub(crate) generator: String,
    pub(crate) package_count: usize,
    /// The packages that were checked, for use as a baseline. Absent before release 0.20.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) packages: Option<Vec<String>>,
    /// With `--dev`, the packages that are not only for development, for the same use.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) shipped: Option<Vec<String>>,
    /// The identities of the target's gaps, for the same use.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) gaps: Vec<String>,
    /// The packages of each project, if there are several.
    #[serde(default, skip_serializing_if = "ProjectInventory::is_empty")]
    pub(crate) projects: ProjectInventory,
}

impl ScanDocument {
    /// Builds the document. `problems` includes the problems from the matcher, from the SBOM and
    /// from reading the target.
    pub(crate) fn new(
        content: &super::target::Content,
        matches: &Matches,
        policy: Option<Evaluation>,
        gaps: &[NotChecked],
    ) -> Self {
        let sbom = &content.sbom;
        let bytes = kedge_sbom::native::to_bytes(sbom);
        let target = Target {
            name: content.name.clone(),
            kind: content.kind.to_owned(),
            image_digest: sbom.target.manifest.map(|digest| digest.to_string()),
            image_id: sbom.target.config.map(|digest| digest.to_string()),
            platform: sbom.target.platform.as_ref().map(ToString::to_string),
            distro: sbom.distro.as_ref().map(kedge_artifact::distro::Distro::label),
        };
        let sources = matches.problems.iter().chain(&sbom.problems).chain(&content.notes);
        Self {
            api_version: API_VERSION.to_owned(),
            kind: KIND.to_owned(),
            target,
            sbom: SbomSummary {
                digest: kedge_artifact::digest::Digest::of(&bytes).to_string(),
                generator: format!("{} {}", sbom.generator.name, sbom.generator.version),
                package_count: sbom.packages.len(),
                packages: None,
                shipped: None,
                gaps: Vec::new(),
                projects: ProjectInventory::new(),
            },
            generation: matches.generation.clone(),
            engine: matches.engine.clone(),
            findings: matches.findings.iter().map(convert::finding).collect(),
            suppressed: matches.suppressed.iter().map(convert::suppressed).collect(),
            coverage: matches.coverage.iter().map(convert::coverage).collect(),
            unidentified: convert::unidentified(&unidentified(sources.clone())),
            problems: sources.map(convert::problem).collect(),
            not_checked: convert::not_checked(&reported_gaps(gaps, matches)),
            development_not_judged: 0,
            policy,
            secrets: secrets(content),
            signatures: content.attestations.as_ref().map(Into::into),
            fix_plan: None,
            baseline: None,
            gate: None,
        }
    }

    /// Reads a document that `scan -o json` wrote.
    pub(crate) fn read(bytes: &[u8]) -> Result<Self, Failure> {
        let hint = "create one with 'kedgectl scan TARGET -o json'";
        let document: Self = serde_json::from_slice(bytes)
            .map_err(|error| Failure::error(format!("not a scan result: {error}")).hint(hint))?;
        if document.kind != KIND || document.api_version != API_VERSION {
            return Err(Failure::error("unsupported scan result version").hint(hint));
        }
        Ok(document)
    }
}

/// Returns the secrets in the API's format, or `None` if the secret scan was off.
pub(crate) fn secrets(content: &super::target::Content) -> Option<Vec<SecretReport>> {
    let extras = &content.analysis.as_ref()?.analysis.extras;
    if extras.state(analyzer::SECRETS) == State::Off {
        return None;
    }
    let report = |found: &kedge_artifact::extras::SecretFinding| SecretReport {
        path: found.path.clone(),
        line: found.line,
        rule: found.rule.clone(),
        fingerprint: found.fingerprint.map(|digest| digest.to_string()),
        checked: found.checked,
        layer: found.layer.map(|digest| digest.to_string()),
        removed: found.removed,
    };
    Some(extras.secrets.iter().map(report).collect())
}
