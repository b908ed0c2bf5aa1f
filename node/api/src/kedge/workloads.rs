//! The workloads that agents report, with the verdicts and open findings of their images.

use crate::kedge::assets::{AssetVerdict, VerdictTotals};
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

    /// List running workloads with their verdicts and open findings
    ListWorkloads: GET "/kedge/v1/workloads", InAccount(Permission::ListRuntimeInventories),
        query: ListWorkloadsQuery => WorkloadPage;
}

/// Query of `GET /kedge/v1/workloads`. A workload must match every filter that is set.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
#[serde(deny_unknown_fields)]
pub struct ListWorkloadsQuery {
    /// Any part of the name of a workload, namespace or image, ignoring case, or the ID of a
    /// vulnerability with an open finding.
    pub text: Option<String>,
    /// Filter by cluster.
    pub cluster: Option<String>,
    /// Filter by Kubernetes namespace.
    pub namespace: Option<String>,
    /// Filter by verdict.
    #[cfg_attr(test, param(inline))]
    pub verdict: Option<AssetVerdict>,
    /// Filter by whether an open finding is in CISA's KEV catalog. `false` omits workloads with
    /// unchecked images.
    #[serde(default, deserialize_with = "flag")]
    pub exploited: Option<bool>,
    /// Filter by whether the internet can reach the workload.
    #[cfg_attr(test, param(inline))]
    pub exposure: Option<Exposure>,
    /// Comma-separated teams, of which one must own an image of the workload. `none` selects the
    /// images without a team.
    #[serde(default, deserialize_with = "list")]
    #[cfg_attr(test, param(value_type = Option<String>))]
    pub team: Vec<String>,
    /// Return only workloads that run the image with this digest.
    pub asset: Option<String>,
    /// The order of the rows within each cluster (default: `verdict`).
    #[cfg_attr(test, param(inline))]
    pub sort: Option<WorkloadOrder>,
    /// Number of rows to skip.
    pub offset: Option<u64>,
    /// Page size (default: 50, maximum: 500). With 0, the response has only counts.
    pub limit: Option<usize>,
}

states! {
    /// `verdict` lists the worst first. `findings` compares critical findings, then high findings,
    /// and so on. `namespace`, `name` and `team` are ascending, and all other orders are descending.
    WorkloadOrder {
        Verdict = "verdict",
        Findings = "findings",
        Exploited = "exploited",
        Overdue = "overdue",
        Pods = "pods",
        Team = "team",
        Namespace = "namespace",
        Name = "name",
    }
}

/// A page of workloads, with the counts of all pages.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct WorkloadPage {
    /// Sorted by cluster, and then by `sort`.
    pub rows: Vec<WorkloadRow>,
    /// Number of rows on all pages.
    pub row_count: u64,
    /// The `offset` of the next page. Null on the last page.
    pub next_offset: Option<u64>,
    /// The workloads that match all filters except `verdict`, by verdict.
    pub verdicts: VerdictTotals,
    /// True if passing verdicts await a re-evaluation, so that `verdicts` and the filter `verdict` may omit
    /// blocked workloads. It is based on up to 100 of those verdicts.
    #[serde(default)]
    pub verdicts_outdated: bool,
    /// The clusters that have reported, sorted by name. Their counts include the workloads that
    /// match all filters except `cluster` and `verdict`.
    pub clusters: Vec<ClusterSummary>,
    /// Reasons why the result may be incomplete. Show them with the rows.
    pub warnings: Vec<String>,
}

/// The workloads of one cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ClusterSummary {
    /// The cluster's name, or its ARN for ECS.
    pub name: String,
    /// `kubernetes` or `ecs`.
    pub inventory_type: String,
    /// The namespaces of the workloads, sorted.
    pub namespaces: Vec<String>,
    pub workload_count: u64,
    /// Number of pods or ECS tasks.
    pub pod_count: u64,
    pub verdicts: VerdictTotals,
    /// Time of the last report.
    pub last_seen: Timestamp,
    /// True if the last report is older than 30 minutes. The cluster then has no workloads.
    pub stale: bool,
}

/// The pods or ECS tasks that have the same owner.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct WorkloadRow {
    pub cluster: String,
    /// Empty for ECS.
    pub namespace: String,
    /// `Deployment`, `StatefulSet`, `DaemonSet`, `CronJob`, `Job` or `Pod`, as derived from the
    /// labels and names of the pods. For ECS, `Service` or `Task`.
    pub kind: String,
    pub name: String,
    /// The worst verdict of the images, in the order `stop`, `incomplete`, `warn`, `go`. For a caller
    /// who is limited to teams, the row covers only the images of those teams.
    #[cfg_attr(test, schema(inline))]
    pub verdict: AssetVerdict,
    /// The images, those with the worst verdict first.
    pub images: Vec<WorkloadImage>,
    /// Number of open findings in the checked images. Null if no image is checked.
    pub finding_count: Option<u64>,
    /// Those findings by severity. Null if no image is checked.
    pub findings: Option<FindingCounts>,
    /// Number of those findings that are past their due date. Null if no image is checked.
    pub overdue_count: Option<u64>,
    /// The open finding with the highest priority.
    pub top_finding: Option<TopFinding>,
    /// Omitted by nodes before 0.27.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(inline))]
    pub exposure: Option<Exposure>,
    /// The route or rule that determines `exposure`.
    #[serde(default)]
    pub exposure_reason: String,
    /// Number of pods or ECS tasks.
    pub pod_count: u64,
    /// The teams of the images, sorted. `none` stands for images without a team.
    pub teams: Vec<String>,
}

/// An image that a workload runs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct WorkloadImage {
    /// The image's name as an asset, or else the reported reference.
    pub name: String,
    /// The image's digest. Null if the image has not been added to the account.
    pub id: Option<String>,
    #[cfg_attr(test, schema(inline))]
    pub verdict: AssetVerdict,
    /// The name under which the image has this verdict. It is the name that the workload runs, unless
    /// that has no tag or a tag that has not pointed to the image. Omitted if there is no verdict.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verdict_name: Option<String>,
    /// True if an input has changed since the verdict was stored. A gate evaluates the image again.
    #[serde(default)]
    pub verdict_outdated: bool,
    /// The reasons why the verdict or the findings may be incomplete.
    pub gaps: Vec<String>,
}

/// A vulnerability in a package.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct TopFinding {
    pub vulnerability: String,
    pub package: String,
}
