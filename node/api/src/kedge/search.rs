//! Searches across images and advisories.

use crate::anchore::images::VerdictAction;
use crate::anchore::search::{ImageReference, LookedAt};
use crate::kedge::findings::{Epss, Kev, NotChecked, SeverityStatement};
use crate::query::{flag, limit, list, page};
use crate::routes::Access::{AnyUser, InAccount};
use crate::routes::ApiFamily;
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

// The contract has no `/v2` operation that finds images by vulnerability.
operations! {
    ApiFamily::Kedge;

    /// Find images affected by a vulnerability
    QueryImagesByVulnerability: GET "/kedge/v1/query/images/by-vulnerability",
        InAccount(Permission::ListImages),
        query: QueryByVulnerabilityQuery => PaginatedVulnerableImageList;

    /// Search advisories
    SearchVulnerabilities: GET "/kedge/v1/vulnerabilities", AnyUser,
        query: SearchVulnerabilitiesQuery => VulnerabilityRecordList;
}

/// Query of `GET /kedge/v1/query/images/by-vulnerability`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
#[serde(deny_unknown_fields)]
pub struct QueryByVulnerabilityQuery {
    /// Vulnerability ID or alias. Optional with `known_exploited=true`.
    pub vulnerability_id: Option<String>,
    /// Match only known exploited vulnerabilities. Without an ID, every known exploited
    /// vulnerability matches.
    #[serde(default, deserialize_with = "flag")]
    pub known_exploited: Option<bool>,
    /// Filter by scope, such as `debian:12`.
    pub namespace: Option<String>,
    /// Filter by package name.
    pub affected_package: Option<String>,
    /// Minimum severity.
    pub severity: Option<String>,
    /// Omit vulnerabilities that the vendor will not fix (default: false).
    #[serde(default, deserialize_with = "flag")]
    pub vendor_only: Option<bool>,
    /// Filter by the active policy's latest verdict.
    #[cfg_attr(test, param(inline))]
    pub verdict: Option<VerdictAction>,
    /// Return only images that agents report as running.
    #[serde(default, deserialize_with = "flag")]
    pub running: Option<bool>,
    /// Include findings that an exception, an annotation or a VEX document suppresses (default: false).
    #[serde(default, deserialize_with = "flag")]
    pub include_suppressed: Option<bool>,
    /// Page number, starting at 1.
    #[serde(default, deserialize_with = "page")]
    #[cfg_attr(test, param(minimum = 1))]
    pub page: Option<u32>,
    /// Page size. 0 or omitted selects the maximum.
    #[serde(default, deserialize_with = "limit")]
    pub limit: Option<u32>,
}

/// Response of `GET /kedge/v1/query/images/by-vulnerability`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct PaginatedVulnerableImageList {
    /// The requested page number.
    pub page: String,
    /// Next page number. Empty on the last page.
    pub next_page: String,
    /// Number of images on this page.
    pub returned_count: usize,
    pub images: Vec<VulnerableImage>,
    /// Number of images searched.
    #[serde(default)]
    pub looked_at: LookedAt,
    /// Reasons why the list may be incomplete or out of date. Omitted if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// An image and its affected packages.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct VulnerableImage {
    pub image: ImageReference,
    pub affected_packages: Vec<VulnerablePackage>,
    /// Latest verdict of the active policy. Omitted before the first evaluation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(inline))]
    pub verdict: Option<VerdictAction>,
    /// Number of running containers, as reported by agents. Omitted if none is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub running: Option<u64>,
    /// False for an earlier or retired build that is not in use, which the list of findings omits by
    /// default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub current: Option<bool>,
}

/// A package affected by the vulnerability.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct VulnerablePackage {
    #[serde(default)]
    pub vulnerability_id: String,
    pub name: String,
    pub version: String,
    /// Package type, such as `dpkg` or `python`.
    #[serde(rename = "type")]
    pub kind: String,
    /// Scope of the advisory.
    pub namespace: String,
    /// `Critical`, `High`, `Medium`, `Low`, `Negligible` or `Unknown`.
    pub severity: String,
    /// Versions that contain the fix.
    pub fix: Vec<String>,
    /// `accepted_risk`, `vex_not_affected` or `vex_fixed`; absent if the finding is open.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub suppressed_by: Option<String>,
    /// Who suppressed the finding, and why.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub suppression_reason: Option<String>,
}

/// Query of `GET /kedge/v1/vulnerabilities`. One of `id`, `package`, `purl` or `kev` is required to
/// look up advisories. The other parameters filter the results.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
#[serde(deny_unknown_fields)]
pub struct SearchVulnerabilitiesQuery {
    /// Comma-separated vulnerability IDs or aliases.
    #[serde(default, deserialize_with = "list")]
    #[cfg_attr(test, param(value_type = Option<String>))]
    pub id: Vec<String>,
    /// Package name, as spelled in the scope. Has no effect if `purl` is set.
    pub package: Option<String>,
    /// Package URL. Its type selects the ecosystem or distribution. If it has a version, only the
    /// advisories that affect this version are returned.
    pub purl: Option<String>,
    /// Filter by scope: `debian:12`, or `debian` for all releases.
    pub scope: Option<String>,
    /// Minimum severity.
    pub severity: Option<String>,
    /// If true, return only known exploited vulnerabilities; if false, exclude them.
    #[serde(default, deserialize_with = "flag")]
    pub kev: Option<bool>,
    /// Minimum EPSS probability, from 0 to 1.
    pub epss: Option<f64>,
    /// Return only advisories published or modified since this RFC 3339 time.
    pub since: Option<String>,
    /// Page size (default and maximum: 1,000).
    pub limit: Option<usize>,
    /// Pagination cursor: `next` from the previous page.
    pub after: Option<String>,
}

/// A page of advisories.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct VulnerabilityRecordList {
    /// Generation of the advisory data.
    pub generation: String,
    /// Advisories, sorted by ID.
    pub vulnerabilities: Vec<VulnerabilityRecord>,
    /// Gaps in the data. `kev` is omitted while CISA KEV data is missing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub not_checked: Vec<NotChecked>,
    /// Cursor to pass as `after` for the next page. Omitted on the last page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

states! {
    /// Status of a vulnerability record.
    RecordStatus {
        Active = "active",
        Analyzing = "analyzing",
        Disputed = "disputed",
        Rejected = "rejected",
        Withdrawn = "withdrawn",
    }
}

/// An advisory: one feed's record of a vulnerability.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct VulnerabilityRecord {
    /// Advisory ID in the feed.
    pub id: String,
    /// Feed driver that provided the advisory.
    pub driver: String,
    /// Other IDs of the same vulnerability.
    pub aliases: Vec<String>,
    /// IDs of the vulnerabilities that the advisory fixes or groups.
    pub upstream: Vec<String>,
    #[cfg_attr(test, schema(inline))]
    pub status: RecordStatus,
    /// Severity, in lowercase.
    pub severity: String,
    /// The advisory's own ratings, such as CVSS vectors.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub severities: Vec<SeverityStatement>,
    /// One-line summary.
    pub summary: String,
    /// Full description.
    pub details: String,
    /// Reference URLs.
    pub references: Vec<String>,
    /// Publication time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub published: Option<Timestamp>,
    /// Time of the last modification.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub modified: Option<Timestamp>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub epss: Option<Epss>,
    /// CISA KEV entry, if the vulnerability is known to be exploited.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kev: Option<Kev>,
    /// Packages listed in the advisory.
    pub affected: Vec<AffectedPackage>,
}

/// An advisory's entry for one package.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct AffectedPackage {
    /// Scope, such as `debian:12`.
    pub scope: String,
    pub package: String,
    /// `affected`, `unaffected` or `under_investigation`.
    pub verdict: String,
    /// Affected version ranges, such as `>= 1.0, < 1.2`, or `any` if unbounded.
    pub versions: Vec<String>,
    /// `fixed`, `not_fixed`, `wont_fix`, `deferred` or `unknown`.
    pub fix_state: String,
    /// Versions that contain the fix.
    pub fixed_in: Vec<String>,
}
