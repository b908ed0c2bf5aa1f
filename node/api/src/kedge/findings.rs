//! Image findings in the native format. Unlike the contract's format, the native format includes
//! suppressed findings, gaps and the reason for each match.

pub mod convert;

pub use crate::remedy::NotChecked;

use crate::routes::Access::InAccount;
use crate::routes::ApiFamily;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

operations! {
    ApiFamily::Kedge;

    /// List an image's findings and the reason for each match
    GetImageFindings: GET "/kedge/v1/images/{image_digest}/findings",
        InAccount(Permission::GetImage),
        path(image_digest: String), query: FindingsQuery => ImageFindings;

    /// Explain why a vulnerability is or is not reported for an image
    ExplainVulnerability: GET "/kedge/v1/images/{image_digest}/explain/{vulnerability}",
        InAccount(Permission::GetImage),
        path(image_digest: String, vulnerability: String), query: ExplainQuery => Explanation;

    /// List the findings of a source or uploaded SBOM, and the reason for each match
    GetSourceFindings: GET "/kedge/v1/sources/{source_id}/findings",
        InAccount(Permission::GetSource),
        path(source_id: String), query: FindingsQuery => ImageFindings;

    /// Explain why a vulnerability is or is not reported for a source or uploaded SBOM
    ExplainSourceVulnerability: GET "/kedge/v1/sources/{source_id}/explain/{vulnerability}",
        InAccount(Permission::GetSource),
        path(source_id: String, vulnerability: String) => Explanation;
}

/// Query of `GET /kedge/v1/images/{image_digest}/findings`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
#[serde(deny_unknown_fields)]
pub struct FindingsQuery {
    /// Filter by vulnerability ID or alias.
    pub vulnerability: Option<String>,
    /// Filter by package name.
    pub package: Option<String>,
    /// Minimum severity, such as `low` or `medium`.
    pub severity: Option<String>,
}

/// Query of `GET /kedge/v1/images/{image_digest}/explain/{vulnerability}`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
#[serde(deny_unknown_fields)]
pub struct ExplainQuery {
    /// Apply the waivers of this repository: `REGISTRY/REPOSITORY`. By default, a finding is open
    /// unless it is closed in all of the image's repositories.
    pub repository: Option<String>,
}

/// Why a vulnerability is or is not reported for an image.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct Explanation {
    /// For a source, a hash of its ID.
    #[cfg_attr(test, schema(value_type = String))]
    pub image_digest: Digest,
    /// The requested vulnerability.
    pub vulnerability: String,
    /// Generation of the advisory data.
    pub generation: String,
    /// Reported findings.
    pub findings: Vec<Finding>,
    /// Suppressed findings and the reason for each.
    pub suppressed: Vec<SuppressedFinding>,
    /// Reasons why the vulnerability is not reported for the image or for some of its packages.
    /// Each reason names the relevant package, if there is one.
    pub absences: Vec<Absence>,
    /// Reasons why documents that are attached to the image were not applied.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub remarks: Vec<String>,
}

/// A reason why a vulnerability is not reported.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct Absence {
    /// Stable reason code: `not_affected`, `vex`, `fixed`, `suppressed`, `owned_by_os_package`,
    /// `development`, `under_investigation`, `outside_ranges`, `other_module`,
    /// `other_architecture`, `other_platform`, `withdrawn`, `rejected`, `not_matched`, `no_data`,
    /// `other_packages`, `no_such_package` or `unknown_id`.
    pub reason: String,
    /// Human-readable explanation.
    pub text: String,
    /// The relevant package in the image, or empty.
    pub package: String,
    /// The advisory that the reason is based on, or empty.
    pub record: String,
}

/// The complete matching result for an image.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ImageFindings {
    /// For a source, a hash of its ID.
    #[cfg_attr(test, schema(value_type = String))]
    pub image_digest: Digest,
    /// Generation of the advisory data.
    pub generation: String,
    /// Version of the matching rules.
    pub engine: String,
    /// Number of running containers, as reported by agents.
    #[serde(default)]
    pub running: u64,
    /// Findings, most severe first.
    pub findings: Vec<Finding>,
    /// Matches that were suppressed.
    pub suppressed: Vec<SuppressedFinding>,
    /// The scopes in the SBOM and the data that they were matched against.
    pub coverage: Vec<Coverage>,
    /// Individual remarks and gaps from matching and analysis.
    pub problems: Vec<Problem>,
    /// Gaps, one entry per kind. Everything that is not listed here was checked.
    #[serde(default)]
    pub not_checked: Vec<NotChecked>,
    #[serde(default)]
    pub unidentified: UnidentifiedSoftware,
}

/// Software that no advisory can match. It is not a gap.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct UnidentifiedSoftware {
    /// Executables that no package accounts for, including the entry point.
    pub executable_count: u64,
    /// Packages whose guessed name is in no feed.
    pub package_count: u64,
    /// The entry point, then the other executables, then the packages.
    pub items: Vec<UnidentifiedItem>,
}

/// An unidentified executable or package.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct UnidentifiedItem {
    /// `entry_point`, `executable` or `package`.
    pub kind: String,
    /// The path of an executable, or `NAME@VERSION` of a package.
    pub name: String,
    /// Empty for a package without a location.
    pub path: String,
}

/// A vulnerability in a package.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct Finding {
    /// Preferred vulnerability ID.
    pub vulnerability: String,
    /// Other IDs of the same vulnerability.
    pub aliases: Vec<String>,
    /// CVE IDs, taken from the vulnerability's own IDs and from the IDs of the vulnerabilities that
    /// the advisory groups.
    pub cves: Vec<String>,
    /// Severity, in lowercase.
    pub severity: String,
    /// All severity ratings. The first determines `severity`.
    pub severities: Vec<SeverityStatement>,
    pub package: FindingPackage,
    pub fix: FindingFix,
    /// One-line summary.
    pub summary: String,
    /// Full description.
    pub details: String,
    /// Reference URLs, starting with the advisory.
    pub references: Vec<String>,
    /// Publication time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub published: Option<Timestamp>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub epss: Option<Epss>,
    /// CISA KEV entry, if the vulnerability is known to be exploited.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kev: Option<Kev>,
    /// Reason for the match.
    pub why: Why,
    /// The CVE ID to display instead of `vulnerability`. Omitted unless the advisory has exactly one CVE,
    /// under another ID.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cve: Option<String>,
}

/// A severity rating.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct SeverityStatement {
    /// `word`, `cvss2`, `cvss30`, `cvss31` or `cvss40`.
    pub scheme: String,
    /// Severity label or CVSS vector.
    pub value: String,
    /// Source of the rating.
    pub source: String,
    /// Base score of a CVSS vector.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub score: Option<f64>,
}

/// The package of a finding.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct FindingPackage {
    /// Package ID in the SBOM.
    pub id: String,
    /// Package type, such as `deb`.
    pub kind: String,
    pub name: String,
    pub version: String,
    /// Package URL.
    pub purl: String,
    pub path: String,
}

/// Fix information for a finding.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct FindingFix {
    /// `fixed`, `not_fixed`, `wont_fix`, `deferred` or `unknown`.
    pub state: String,
    /// Versions that contain the fix.
    pub versions: Vec<String>,
    /// Advisory that announced the fix, or empty.
    pub advisory: String,
    /// Time at which the fix became available.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub available: Option<Timestamp>,
}

/// A FIRST EPSS (Exploit Prediction Scoring System) score.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct Epss {
    /// Probability of exploitation within 30 days, from 0 to 1.
    pub score: f64,
    /// Proportion of vulnerabilities with the same or a lower score, from 0 to 1.
    pub percentile: f64,
    /// Date of the score (RFC 3339).
    pub date: Timestamp,
}

/// An entry in CISA's catalog of known exploited vulnerabilities (KEV).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct Kev {
    /// Date added to the catalog (RFC 3339).
    pub added: Timestamp,
    /// Remediation due date (RFC 3339).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub due: Option<Timestamp>,
    /// Whether the vulnerability is used in ransomware campaigns.
    pub ransomware: bool,
    /// Required action.
    pub action: String,
}

/// The reason for a match.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct Why {
    /// Matching rule: `distro`, `distro_source` or `ecosystem`.
    pub rule: String,
    /// Scope of the advisory, such as `debian:12`.
    pub scope: String,
    /// Feed driver that provided the advisory.
    pub driver: String,
    /// Package name that was looked up.
    pub searched_name: String,
    /// Version that was compared.
    pub compared_version: String,
    /// Version scheme.
    pub scheme: String,
    /// Range that contains the version.
    pub range: String,
    /// The advisory that matched.
    pub record: String,
    /// Other matching advisories for the same vulnerability.
    pub related: Vec<String>,
    /// Any assumption made about the package, such as the group of a Java archive that does not
    /// declare one. Starts with `in doubt` if the only evidence is a name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub assumed: Option<String>,
    /// The source package of an OS package, if it differs from `searched_name`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source_name: Option<String>,
}

/// A match that was suppressed.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct SuppressedFinding {
    pub finding: Finding,
    /// Stable code of the suppression rule.
    pub rule: String,
    /// Human-readable explanation.
    pub reason: String,
}

/// Availability of advisory data for one scope of the SBOM.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct Coverage {
    /// Scope, or empty if it could not be determined.
    pub scope: String,
    /// Number of packages in the scope.
    pub package_count: u32,
    /// Time at which the scope's data was downloaded. Omitted if the scope was not checked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fetched: Option<Timestamp>,
}

/// A problem with one part of an otherwise usable input.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct Problem {
    /// Stable problem code.
    pub code: String,
    /// `info`, `degraded` or `error`.
    pub severity: String,
    /// Location of the problem.
    pub place: String,
    pub message: String,
}
