//! The findings of all assets in an account: filtered, grouped, sorted and counted.

use crate::kedge::assets::AssetVerdict;
use crate::kedge::summary::FindingCounts;
use crate::kedge::triage::{Exposure, TargetPreset};
use crate::query::{flag, list};
use crate::routes::Access::InAccount;
use crate::routes::ApiFamily;
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

operations! {
    ApiFamily::Kedge;

    /// List and count the findings of all images, sources and uploaded SBOMs
    ListFindings: GET "/kedge/v1/findings", InAccount(Permission::ListImages),
        query: ListFindingsQuery => FindingPage;
}

/// Default number of rows on a page.
pub const FINDING_PAGE_DEFAULT: usize = 50;
/// Maximum number of rows on a page. Each row of an ungrouped list may read one SBOM.
pub const FINDING_PAGE_MAX: usize = 500;
/// Maximum number of supported releases that a page names.
pub const AFFECTED_RELEASES_MAX: usize = 100;
/// The value of `assignee` that selects the findings without one.
pub use kedge_model::decision::UNASSIGNED;
/// The value of `state` that selects every state except `fixed`.
pub const ALL_STATES: &str = "all";

/// Query of `GET /kedge/v1/findings`. A finding must match every filter that is set.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
#[serde(deny_unknown_fields)]
pub struct ListFindingsQuery {
    /// Any part of a vulnerability ID, alias, package name or asset name, ignoring case. For a
    /// known exploited vulnerability, also any part of its title.
    pub text: Option<String>,
    /// Comma-separated vulnerability IDs or aliases. An advisory's ID also selects the CVEs that it is about.
    pub vulnerability: Option<String>,
    /// A package name as in a row. If no package has exactly this name, case and the Maven group are
    /// ignored.
    pub package: Option<String>,
    /// An installed package version.
    pub package_version: Option<String>,
    /// A package type as in a row, or as in the Anchore API.
    pub package_type: Option<String>,
    /// Comma-separated severities.
    #[serde(default, deserialize_with = "list")]
    #[cfg_attr(test, param(value_type = Option<String>))]
    pub severity: Vec<String>,
    /// Minimum severity. Known exploited and malicious findings without a rating also match.
    pub min_severity: Option<String>,
    /// Filter by whether the vulnerability is in CISA's KEV catalog.
    #[serde(default, deserialize_with = "flag")]
    pub exploited: Option<bool>,
    /// Minimum EPSS probability, from 0 to 1.
    pub min_epss: Option<f64>,
    /// Filter by whether a fixed version exists.
    #[serde(default, deserialize_with = "flag")]
    pub fixable: Option<bool>,
    /// Comma-separated states (`open`, `accepted`, `not_affected`, `suppressed`), or `all`
    /// (default: `open`). `fixed` cannot be combined with other states.
    #[serde(default, deserialize_with = "list")]
    #[cfg_attr(test, param(value_type = Option<String>))]
    pub state: Vec<String>,
    /// Filter by whether the package came with the base image.
    #[cfg_attr(test, param(inline))]
    pub origin: Option<FindingOrigin>,
    /// Return only findings that were first seen in this many last days.
    pub max_age_days: Option<u32>,
    /// Return only findings that were first seen more than this many days ago.
    pub min_age_days: Option<u32>,
    /// Filter by whether the finding is open after its due date.
    #[serde(default, deserialize_with = "flag")]
    pub overdue: Option<bool>,
    /// Computes due dates with this preset instead of the account's, as a preview.
    #[cfg_attr(test, param(inline))]
    pub preset: Option<TargetPreset>,
    /// Return only findings with this assignee, or `none` for unassigned findings.
    pub assignee: Option<String>,
    /// Return only findings that the active decision with this ID covers.
    pub decision: Option<u64>,
    /// The ID of a waiver. Selects the findings that it hides, whatever their state.
    pub waiver: Option<String>,
    /// Comma-separated teams. `none` selects the assets without a team.
    #[serde(default, deserialize_with = "list")]
    #[cfg_attr(test, param(value_type = Option<String>))]
    pub team: Vec<String>,
    /// An image label or annotation, as `KEY` or `KEY=VALUE`. `*` in the value matches any text.
    pub label: Option<String>,
    /// The assets of an application version, current or not: `NAME@VERSION`, or `NAME` for the
    /// newest version.
    pub application: Option<String>,
    /// Filter by whether agents report the asset as running.
    #[serde(default, deserialize_with = "flag")]
    pub running: Option<bool>,
    /// Filter by whether the internet can reach a workload with the asset.
    #[cfg_attr(test, param(inline))]
    pub exposure: Option<Exposure>,
    /// Return only images that run in this cluster.
    pub cluster: Option<String>,
    /// Return only images that run in this Kubernetes namespace.
    pub namespace: Option<String>,
    /// A repository with or without its host, or the name of an uploaded SBOM. `*` matches any text.
    pub repository: Option<String>,
    /// Comma-separated IDs of assets, current or not: image digests, or UUIDs of sources and SBOMs.
    pub asset: Option<String>,
    /// Return only images that are built on the image with this digest. With `origin=base`, it must
    /// be their direct base.
    pub base: Option<String>,
    /// Return only findings that the image with this digest has in no version of the package.
    pub absent_from: Option<String>,
    /// Filter by kind of asset.
    #[cfg_attr(test, param(inline))]
    pub kind: Option<AssetKind>,
    /// Whether to include older digests and versions (default: `current`).
    #[cfg_attr(test, param(inline))]
    pub assets: Option<AssetScope>,
    /// The unit of a row (default: `vulnerability`).
    #[cfg_attr(test, param(inline))]
    pub group: Option<FindingGrouping>,
    /// The order of the rows (default: `risk` for upgrades, and otherwise `priority`).
    #[cfg_attr(test, param(inline))]
    pub sort: Option<FindingOrder>,
    /// The name of a saved view, which provides the parameters that are not set here.
    pub view: Option<String>,
    /// Number of rows to skip.
    pub offset: Option<u64>,
    /// Page size (default: 50, maximum: 500). With 0, the response has only counts.
    pub limit: Option<usize>,
}

impl ListFindingsQuery {
    /// Returns the parameters that are set.
    #[must_use]
    pub fn to_pairs(&self) -> BTreeMap<String, String> {
        let request = crate::operation::Operation::encode(&ListFindings { query: self.clone() });
        request.query.into_iter().collect()
    }

    /// Returns the query string, as used in a selection or a saved view.
    #[must_use]
    pub fn to_filter(&self) -> String {
        serde_urlencoded::to_string(self.to_pairs()).expect("pairs of strings can be encoded")
    }

    /// Parses the result of [`Self::to_filter`].
    pub fn from_filter(filter: &str) -> Result<Self, String> {
        serde_urlencoded::from_str(filter).map_err(|error| error.to_string())
    }
}

states! {
    /// A finding is from the `base` image if that has the same package version. The origin is
    /// `unknown` if the account does not have the base image.
    FindingOrigin { Base = "base", Own = "own", Unknown = "unknown" }
}

states! {
    /// The kind of an asset.
    AssetKind { Image = "image", Source = "source", Sbom = "sbom" }
}

states! {
    /// `current` selects images that are tagged or running, and the latest versions of each
    /// source and SBOM. It omits the builds that `superseded` selects.
    AssetScope { Current = "current", All = "all", Superseded = "superseded" }
}

states! {
    /// The unit of a row. An `upgrade` is one installed version of a package.
    FindingGrouping {
        Vulnerability = "vulnerability",
        Upgrade = "upgrade",
        Asset = "asset",
        Team = "team",
        Finding = "finding",
    }
}

states! {
    /// `priority` ranks by known exploited or malicious, then running, then severity, then EPSS.
    /// `risk` ranks by `risk_removed`.
    /// `name` and `due` are ascending, and all other orders are descending.
    FindingOrder {
        Priority = "priority",
        Severity = "severity",
        Epss = "epss",
        Findings = "findings",
        Name = "name",
        FirstSeen = "first_seen",
        Due = "due",
        Risk = "risk",
    }
}

states! {
    /// A decision or an exception makes a finding `accepted`. A decision, a VEX statement or an
    /// annotation makes it `not_affected`, and a matching rule makes it `suppressed`. A finding of
    /// an older asset is `fixed` if no current asset of its repository has it.
    FindingState {
        Open = "open",
        Accepted = "accepted",
        NotAffected = "not_affected",
        Suppressed = "suppressed",
        Fixed = "fixed",
    }
}

/// A page of findings, with the counts of all pages.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct FindingPage {
    pub rows: Vec<FindingRow>,
    /// Number of rows on all pages.
    pub row_count: u64,
    /// The `offset` of the next page. Null on the last page.
    pub next_offset: Option<u64>,
    /// Number of matching findings.
    pub finding_count: u64,
    /// The matching findings by severity.
    pub findings: FindingCounts,
    /// The findings that match all filters except `state`, by state.
    pub states: StateCounts,
    /// Whether the feeds have a record of `vulnerability`. Null without that filter.
    pub vulnerability_known: Option<bool>,
    pub coverage: AssetCoverage,
    /// Reasons why the result may be incomplete or unexpectedly empty. Show them with the rows.
    pub warnings: Vec<String>,
    /// Generation that the findings are based on. Empty if there is no feed data.
    pub generation: String,
    /// On the first page of upgrades, up to 20 base images with the highest risk. Their findings
    /// are also in `rows`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub base_images: Vec<BaseImageRow>,
    /// Number of base images with matching findings. 0 on pages that do not list base images.
    #[serde(default)]
    pub base_image_count: u64,
    /// In a search by `vulnerability` or `text`, the number of superseded builds that also match.
    #[serde(default)]
    pub superseded_count: u64,
    /// In a search by `vulnerability`, the supported application versions that have a matching open or
    /// accepted finding, on any platform. Omitted if `limit` is 0, or if the caller may not get applications.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub supported_releases: Option<AffectedReleases>,
}

/// The supported releases that a vulnerability affects.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct AffectedReleases {
    /// Number of releases, including those that are not listed.
    pub count: u64,
    /// The first 100 releases, sorted by name.
    pub releases: Vec<AffectedRelease>,
}

/// A supported version of an application.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct AffectedRelease {
    /// `NAME@VERSION`, as in the filter `application`.
    pub name: String,
    pub application_id: String,
    pub version_id: String,
}

/// A change that removes findings.
#[derive(Debug, Clone, Copy)]
pub enum Upgrade<'a> {
    Rebuild(&'a BaseImageRow, &'a NewerBaseImage),
    Package(&'a FindingRow),
}

impl FindingPage {
    /// Ranks the rebuilds of base images together with the rows of a page that is grouped by
    /// upgrade. As in that list, changes that remove an exploited or critical finding come first.
    #[must_use]
    pub fn ranked_upgrades(&self) -> Vec<Upgrade<'_>> {
        let rebuilds = self.base_images.iter();
        let rebuilds = rebuilds.filter_map(|it| Some(Upgrade::Rebuild(it, it.newer.as_ref()?)));
        let mut all: Vec<_> = rebuilds.chain(self.rows.iter().map(Upgrade::Package)).collect();
        let rank = |upgrade: &Upgrade<'_>| {
            let (removed, risk) = match upgrade {
                Upgrade::Rebuild(_, it) => (&it.removed, it.risk_removed),
                Upgrade::Package(it) => (&it.findings, it.risk_removed),
            };
            (removed.known_exploited > Some(0), removed.critical > 0, risk)
        };
        all.sort_by(|a, b| rank(b).partial_cmp(&rank(a)).unwrap_or(std::cmp::Ordering::Equal));
        all
    }
}

/// The matching findings that images inherit from one base image. To list them, add
/// `base=DIGEST&origin=base` to the query.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct BaseImageRow {
    pub digest: String,
    /// `REGISTRY/REPOSITORY:TAG`. The tag may have moved to another image.
    pub name: String,
    pub finding_count: u64,
    pub findings: FindingCounts,
    /// Number of images with these findings.
    pub image_count: u64,
    pub running_image_count: u64,
    /// The teams of the images, those with the most images first. `none` stands for images without
    /// a team.
    pub teams: Vec<String>,
    /// Omitted if no analyzed image is known to be better.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub newer: Option<NewerBaseImage>,
}

/// An image to rebuild on. To list the findings that it removes, also add `absent_from=DIGEST`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct NewerBaseImage {
    pub digest: String,
    /// `REGISTRY/REPOSITORY:TAG`.
    pub name: String,
    /// Number of the inherited findings that this image does not have.
    pub removed_count: u64,
    pub removed: FindingCounts,
    /// The sum of their risk scores.
    pub risk_removed: f64,
    /// Number of findings that each rebuilt image would gain.
    pub introduced_count: u64,
    /// True if the removed findings may only be unreported: the image has another release that has
    /// ended, or other unread files.
    #[serde(default)]
    pub estimate: bool,
}

/// Finding counts by state.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct StateCounts {
    pub open: u64,
    pub accepted: u64,
    pub not_affected: u64,
    pub suppressed: u64,
}

/// How many of the selected assets the result covers.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct AssetCoverage {
    /// Number of assets that match the asset filters.
    pub assets: u64,
    /// Number of assets whose findings are included.
    pub checked: u64,
    /// Number of checked assets with packages or files that could not be checked.
    pub incomplete: u64,
    /// Number of assets that the node is still matching. Repeat the request to include them.
    pub pending: u64,
    /// Number of images that are waiting for analysis, or whose analysis failed.
    pub not_analyzed: u64,
    /// Number of assets that could not be matched.
    pub failed: u64,
    /// Whether the node is applying a feed update. Until that is done, all findings are those of the
    /// previous generation.
    #[serde(default)]
    pub updating: bool,
}

/// A group of findings. The fields from `vulnerability` to `origin` describe the group's finding
/// with the highest priority.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct FindingRow {
    /// Identifies the row in a selection with the same grouping. For a team, its name.
    pub key: String,
    pub vulnerability: RowVulnerability,
    pub package: RowPackage,
    pub asset: RowAsset,
    #[cfg_attr(test, schema(inline))]
    pub state: FindingState,
    /// Why the finding is not open. Empty if it is open.
    pub reason: String,
    /// The ID of the decision that closed the finding.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub decision: Option<u64>,
    /// When that decision expires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub closed_until: Option<Timestamp>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub assignee: Option<String>,
    /// The ID of the decision that created the finding's latest ticket.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ticket: Option<u64>,
    /// The Jira or GitHub issue of that ticket.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ticket_issue: Option<crate::kedge::decisions::TicketIssue>,
    #[cfg_attr(test, schema(inline))]
    pub origin: FindingOrigin,
    /// The teams of the group's assets, those with the most assets first. `none` stands for assets
    /// without a team.
    pub teams: Vec<String>,
    /// The earliest time at which one of the group's findings was seen in its repository.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_seen: Option<Timestamp>,
    /// Whether that finding existed before kedge began to record first-seen times for it.
    pub first_seen_estimated: bool,
    /// The earliest due date of the group's open findings. Omitted if no target applies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub due_at: Option<Timestamp>,
    /// The target and the inputs that give `due_at`, or no due date. Omitted without an open finding.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub due_reason: String,
    /// Number of the group's open findings that are past their due date.
    pub overdue_count: u64,
    /// Number of matching findings in the group.
    pub finding_count: u64,
    /// The group's matching findings by severity.
    pub findings: FindingCounts,
    /// The group's findings that match all filters except `state`, by state.
    pub states: StateCounts,
    /// Number of distinct vulnerabilities in the group.
    pub vulnerability_count: u64,
    /// Number of distinct package versions in the group.
    pub package_count: u64,
    /// Number of distinct assets in the group.
    pub asset_count: u64,
    /// Number of the group's assets that are running.
    pub running_asset_count: u64,
    /// Number of the group's assets that are exposed. 0 if the caller may not list the inventory.
    #[serde(default)]
    pub exposed_asset_count: u64,
    /// The sum of the risk scores of the group's matching findings that have a fix or are malicious.
    #[serde(default)]
    pub risk_removed: f64,
}

/// The vulnerability of a finding.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct RowVulnerability {
    /// The CVE ID if the advisory has exactly one, and otherwise the advisory's ID.
    pub id: String,
    /// ID of the advisory that matched, as in the findings of one asset.
    pub advisory: String,
    /// All other IDs, sorted.
    pub aliases: Vec<String>,
    /// One-line summary. Empty if no feed has a summary.
    pub title: String,
    /// Severity, in lowercase.
    pub severity: String,
    /// Whether the vulnerability is in CISA's KEV catalog.
    pub exploited: bool,
    /// Whether the package is known malware.
    pub malicious: bool,
    /// Probability of exploitation within 30 days, from 0 to 1. Null without a score.
    pub epss: Option<f64>,
}

/// The package of a finding.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct RowPackage {
    pub name: String,
    pub version: String,
    /// Package type, such as `deb` or `python`.
    #[serde(rename = "type")]
    pub kind: String,
    /// The lowest later version that fixes the finding. In an `upgrade` row, the highest of those
    /// versions among the group's findings. Empty if there is no fix.
    pub fixed_in: String,
    /// The version to upgrade to, which also fixes the package's other open findings in the row's
    /// asset. Empty if `fixed_in` is empty.
    #[serde(default)]
    pub upgrade_to: String,
    /// The package's first location in the asset. Set only in `finding` rows.
    pub path: String,
}

/// An image, a source or an uploaded SBOM.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct RowAsset {
    /// An image digest, or the UUID of a source or SBOM.
    pub id: String,
    #[cfg_attr(test, schema(inline))]
    pub kind: AssetKind,
    /// `REGISTRY/REPOSITORY:TAG`, `HOST/REPOSITORY@REVISION` or `NAME@VERSION`.
    pub name: String,
    /// `none` if no rule assigns the asset to a team.
    pub team: String,
    /// False for an older digest or version.
    pub current: bool,
    /// Number of running containers. 0 if the caller may not list the inventory.
    pub containers: u64,
    /// The greatest exposure of the asset's workloads. Omitted if the caller may not list the inventory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(inline))]
    pub exposure: Option<Exposure>,
    /// The route or rule that determines `exposure`. Omitted if no workload uses the asset.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub exposure_reason: String,
    /// Latest verdict of the active policy. Omitted if there is none, and for older sources and SBOMs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(inline))]
    pub verdict: Option<AssetVerdict>,
    /// Last recorded verdict of an older source or SBOM. It is not kept up to date.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(inline))]
    pub last_verdict: Option<AssetVerdict>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removing_an_exploited_finding_outranks_removing_more_risk() {
        let counts = |count| FindingCounts { known_exploited: Some(count), ..Default::default() };
        let base = |name: &str, risk_removed, exploited| BaseImageRow {
            name: name.to_owned(),
            newer: Some(NewerBaseImage {
                risk_removed,
                removed: counts(exploited),
                ..Default::default()
            }),
            ..Default::default()
        };
        let base_images =
            vec![base("debian", 13.0, 0), base("python", 3.0, 8), base("java", 9.0, 4)];
        let page = FindingPage { base_images, ..Default::default() };
        let names = page.ranked_upgrades().into_iter().map(|upgrade| match upgrade {
            Upgrade::Rebuild(base, _) => &base.name,
            Upgrade::Package(row) => &row.key,
        });
        assert_eq!(names.collect::<Vec<_>>(), ["java", "python", "debian"]);
    }
}
