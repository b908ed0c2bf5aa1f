//! The images, sources and uploaded SBOMs of an account, with their verdicts and open findings.

use crate::kedge::finding_list::{AssetKind, AssetScope};
use crate::kedge::summary::FindingCounts;
use crate::kedge::triage::Exposure;
use crate::query::{flag, list};
use crate::routes::Access::InAccount;
use crate::routes::ApiFamily;
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

operations! {
    ApiFamily::Kedge;

    /// List images, sources and uploaded SBOMs with their verdicts and open findings
    ListAssets: GET "/kedge/v1/assets", InAccount(Permission::ListImages),
        query: ListAssetsQuery => AssetPage;
}

/// Query of `GET /kedge/v1/assets`. An asset must match every filter that is set.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
#[serde(deny_unknown_fields)]
pub struct ListAssetsQuery {
    /// Any part of a current or former name, ignoring case, or at least the first eight digits of
    /// a digest or UUID.
    pub text: Option<String>,
    /// Filter by kind of asset.
    #[cfg_attr(test, param(inline))]
    pub kind: Option<AssetKind>,
    /// Whether to include older digests and versions (default: `current`).
    #[cfg_attr(test, param(inline))]
    pub assets: Option<AssetScope>,
    /// Filter by verdict.
    #[cfg_attr(test, param(inline))]
    pub verdict: Option<AssetVerdict>,
    /// Filter by progress of the analysis.
    #[cfg_attr(test, param(inline))]
    pub status: Option<AssetStatus>,
    /// Filter by whether an open finding is in CISA's KEV catalog. Omits unchecked assets.
    #[serde(default, deserialize_with = "flag")]
    pub exploited: Option<bool>,
    /// Filter by whether agents report the asset as running.
    #[serde(default, deserialize_with = "flag")]
    pub running: Option<bool>,
    /// Filter by whether the internet can reach a workload with the asset.
    #[cfg_attr(test, param(inline))]
    pub exposure: Option<Exposure>,
    /// Comma-separated teams. `none` selects the assets without a team.
    #[serde(default, deserialize_with = "list")]
    #[cfg_attr(test, param(value_type = Option<String>))]
    pub team: Vec<String>,
    /// Return only images that are built on the image with this digest, also through other images.
    pub base: Option<String>,
    /// A distribution, with a release (`debian:12`) or without (`debian`).
    pub distro: Option<String>,
    /// Return only images that run in this cluster.
    pub cluster: Option<String>,
    /// Return only images that run in this Kubernetes namespace.
    pub namespace: Option<String>,
    /// A repository with or without its host, or the name of an uploaded SBOM. `*` matches any text.
    pub repository: Option<String>,
    /// An image label or annotation, as `KEY` or `KEY=VALUE`. `*` in the value matches any text.
    pub label: Option<String>,
    /// The assets of an application version, current or not: `NAME@VERSION`, or `NAME` for the
    /// newest version.
    pub application: Option<String>,
    /// Comma-separated IDs of assets, current or not: image digests, or UUIDs of sources and SBOMs.
    pub asset: Option<String>,
    /// With `repository`, only the first asset of each repository is a row (default: `asset`).
    #[cfg_attr(test, param(inline))]
    pub group: Option<AssetGrouping>,
    /// The order of the rows (default: `verdict`).
    #[cfg_attr(test, param(inline))]
    pub sort: Option<AssetOrder>,
    /// Number of rows to skip.
    pub offset: Option<u64>,
    /// Page size (default: 50, maximum: 500). With 0, the response has only counts.
    pub limit: Option<usize>,
}

states! {
    /// The verdict of the active policy. It is `incomplete` if the policy does not block the asset,
    /// but the asset is not evaluated or a part of it is not checked.
    AssetVerdict { Stop = "stop", Warn = "warn", Incomplete = "incomplete", Go = "go" }
}

states! {
    /// The unit of a row.
    AssetGrouping { Asset = "asset", Repository = "repository" }
}

states! {
    /// An asset is `pending` until it is analyzed and matched against the feeds, and `failed` if
    /// one of these steps failed.
    AssetStatus { Checked = "checked", Pending = "pending", Failed = "failed" }
}

states! {
    /// `verdict` lists the worst first. `findings` compares critical findings, then high findings,
    /// and so on. `name` and `team` are ascending, and all other orders are descending.
    AssetOrder {
        Verdict = "verdict",
        Findings = "findings",
        Exploited = "exploited",
        Overdue = "overdue",
        Running = "running",
        Team = "team",
        Name = "name",
        Added = "added",
    }
}

/// A page of assets, with the counts of all pages.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct AssetPage {
    pub rows: Vec<AssetRow>,
    /// Number of rows on all pages.
    pub row_count: u64,
    /// The `offset` of the next page. Null on the last page.
    pub next_offset: Option<u64>,
    /// The assets that match all filters except `kind`, by kind.
    pub kinds: KindTotals,
    /// The assets that match all filters except `verdict`, by verdict.
    pub verdicts: VerdictTotals,
    /// True if passing verdicts await a re-evaluation, so that `verdicts` and the filter `verdict` may omit
    /// blocked assets. It is based on up to 100 of those verdicts.
    #[serde(default)]
    pub verdicts_outdated: bool,
    /// Number of older digests and versions that `assets=all` adds. The filters `verdict`, `status`
    /// and `exploited` do not apply to this number.
    pub older_count: u64,
    /// How many of these are superseded or inactive builds.
    #[serde(default)]
    pub superseded_count: u64,
    /// Up to 50 base images of the matching assets, those with the most images first.
    pub base_images: Vec<BaseImageName>,
    /// Reasons why the result may be incomplete. Show them with the rows.
    pub warnings: Vec<String>,
}

/// Asset counts by kind.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct KindTotals {
    pub image: u64,
    pub source: u64,
    pub sbom: u64,
}

/// Counts of assets or workloads by verdict.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct VerdictTotals {
    pub stop: u64,
    pub warn: u64,
    pub incomplete: u64,
    pub go: u64,
}

impl VerdictTotals {
    pub const fn add(&mut self, verdict: AssetVerdict) {
        match verdict {
            AssetVerdict::Stop => self.stop += 1,
            AssetVerdict::Warn => self.warn += 1,
            AssetVerdict::Incomplete => self.incomplete += 1,
            AssetVerdict::Go => self.go += 1,
        }
    }
}

/// An image, a source or an uploaded SBOM.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct AssetRow {
    /// An image digest, or the UUID of a source or SBOM.
    pub id: String,
    #[cfg_attr(test, schema(inline))]
    pub kind: AssetKind,
    /// `REGISTRY/REPOSITORY:TAG`, `HOST/REPOSITORY@REVISION` or `NAME@VERSION`.
    pub name: String,
    /// The other tags that point to the image.
    pub other_names: Vec<String>,
    /// False for an older digest or version.
    pub current: bool,
    /// True if newer builds have replaced the image, although a tag still points to it.
    #[serde(default)]
    pub superseded: bool,
    /// Whether the image is an inactive build.
    #[serde(default)]
    pub inactive: bool,
    /// Whether the asset is in use, for example because it runs, is pinned or belongs to a supported release.
    #[serde(default)]
    pub in_use: bool,
    /// The name without its tag or version.
    #[serde(default)]
    pub repository: String,
    /// Number of matching assets in the repository.
    #[serde(default)]
    pub repository_asset_count: u64,
    /// Number of superseded or inactive builds in the repository that the filters omit.
    #[serde(default)]
    pub repository_superseded_count: u64,
    /// True if any matching asset of the repository is running.
    #[serde(default)]
    pub repository_running: bool,
    /// True if a newer analyzer may find more packages.
    pub outdated: bool,
    #[cfg_attr(test, schema(inline))]
    pub verdict: AssetVerdict,
    /// The name under which the asset has this verdict, which is the worst under any of its names.
    /// Omitted if it has not been evaluated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verdict_name: Option<String>,
    /// True if an input has changed since the verdict was stored. A gate evaluates the asset again.
    #[serde(default)]
    pub verdict_outdated: bool,
    #[cfg_attr(test, schema(inline))]
    pub status: AssetStatus,
    /// The reasons why the verdict or the findings may be incomplete.
    pub gaps: Vec<String>,
    /// Number of open findings. Null unless the status is `checked`.
    pub finding_count: Option<u64>,
    /// The open findings by severity. Null unless the status is `checked`.
    pub findings: Option<FindingCounts>,
    /// Number of open findings that are past their due date. Null unless the status is `checked`.
    pub overdue_count: Option<u64>,
    /// Number of running containers. 0 if the caller may not list the inventory.
    pub containers: u64,
    /// The greatest exposure of the asset's workloads. Omitted if the caller may not list the inventory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(inline))]
    pub exposure: Option<Exposure>,
    /// The route or rule that determines `exposure`. Omitted if no workload uses the asset.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub exposure_reason: String,
    /// The clusters in which the image runs, sorted.
    pub clusters: Vec<String>,
    /// `none` if no rule assigns the asset to a team.
    pub team: String,
    /// For example `debian:12`. Empty if no distribution was detected.
    pub distro: String,
    /// Null if the account does not have the base image.
    pub base: Option<BaseImageName>,
    pub added_at: Timestamp,
}

/// An image that other images are built on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct BaseImageName {
    pub digest: String,
    /// `REGISTRY/REPOSITORY:TAG`. The tag may have moved to another image.
    pub name: String,
}
