//! Runtime inventory of Kubernetes and ECS: agent reports and queries.

use crate::kedge::triage::Exposure;
use crate::query::{limit, page_number};
use crate::routes::Access::InAccount;
use crate::routes::{ApiFamily, Body, Repeat};
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

operations! {
    ApiFamily::Anchore;

    /// Report the inventory of Kubernetes namespaces
    PostKubernetesInventory: POST "/v2/kubernetes-inventory", InAccount(Permission::SyncInventory),
        raw_body(Body::Json, KubernetesInventory),
        .status(201)
        // Agents resend the inventory every few minutes.
        .repeat(Repeat::Never)
        .unaudited();

    /// Report the inventory of an ECS cluster
    PostEcsInventory: POST "/v2/ecs-inventory", InAccount(Permission::SyncInventory),
        raw_body(Body::Json, EcsInventory),
        .status(204).repeat(Repeat::Never).unaudited();

    /// List running images by context
    GetImageInventory: GET "/v2/inventories", InAccount(Permission::ListRuntimeInventories),
        query: InventoriesQuery => InventoryItems;

    /// Delete a context's inventory
    DeleteInventory: DELETE "/v2/inventories", InAccount(Permission::DeleteInventory),
        query: DeleteInventoryQuery,
        .status(204);

    /// List Kubernetes namespaces
    GetKubernetesNamespaces: GET "/v2/kubernetes-namespaces",
        InAccount(Permission::GetKubernetesNamespaces),
        query: InventoryPageQuery => KubernetesNamespaces;

    /// Delete the namespace inventory of one cluster or all clusters
    DeleteKubernetesNamespaces: DELETE "/v2/kubernetes-namespaces",
        InAccount(Permission::DeleteKubernetesNamespaces),
        query: DeleteNamespacesQuery,
        .status(204);

    /// Get a Kubernetes namespace
    GetKubernetesNamespace: GET "/v2/kubernetes-namespaces/{namespace_id}",
        InAccount(Permission::GetKubernetesNamespaces),
        path(namespace_id: String) => KubernetesNamespace;

    /// List Kubernetes nodes
    GetKubernetesNodes: GET "/v2/kubernetes-nodes", InAccount(Permission::GetKubernetesNodes),
        query: InventoryPageQuery => KubernetesNodes;

    /// Get a Kubernetes node
    GetKubernetesNode: GET "/v2/kubernetes-nodes/{node_id}",
        InAccount(Permission::GetKubernetesNodes),
        path(node_id: String) => KubernetesNode;

    /// List Kubernetes pods
    GetKubernetesPods: GET "/v2/kubernetes-pods", InAccount(Permission::GetKubernetesPods),
        query: InventoryPageQuery => KubernetesPods;

    /// Get a Kubernetes pod
    GetKubernetesPod: GET "/v2/kubernetes-pods/{pod_id}", InAccount(Permission::GetKubernetesPods),
        path(pod_id: String) => KubernetesPod;

    /// List Kubernetes containers
    GetKubernetesContainers: GET "/v2/kubernetes-containers",
        InAccount(Permission::GetKubernetesContainers),
        query: InventoryPageQuery => KubernetesContainers;

    /// List ECS containers
    GetEcsContainers: GET "/v2/ecs-containers", InAccount(Permission::GetEcsContainers),
        query: InventoryPageQuery => EcsContainers;

    /// List ECS services
    GetEcsServices: GET "/v2/ecs-services", InAccount(Permission::GetEcsServices),
        query: InventoryPageQuery => EcsServices;

    /// List ECS tasks
    GetEcsTasks: GET "/v2/ecs-tasks", InAccount(Permission::GetEcsTasks),
        query: InventoryPageQuery => EcsTasks;
}

/// Labels, annotations or tags.
pub type Labels = BTreeMap<String, String>;

/// Pagination of the inventory lists.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct InventoryPageQuery {
    /// Page number, starting at 1.
    #[serde(deserialize_with = "page_number")]
    #[cfg_attr(test, param(minimum = 1))]
    pub page: u32,
    /// Page size (default and maximum: 1,000). 0 selects the default.
    #[serde(default, deserialize_with = "limit")]
    pub page_size: Option<u32>,
}

/// Query of `GET /v2/inventories`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
#[serde(default)]
pub struct InventoriesQuery {
    /// `ecs` or `kubernetes`.
    pub inventory_type: Option<String>,
    /// Filter by image digest.
    pub image_digest: Option<String>,
    /// Filter by context: `CLUSTER/NAMESPACE` for Kubernetes, or the ARN of an ECS cluster.
    pub context: Option<String>,
}

/// Query of `DELETE /v2/inventories`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct DeleteInventoryQuery {
    /// `ecs` or `kubernetes`.
    pub inventory_type: String,
    /// `CLUSTER/NAMESPACE` for Kubernetes, or the ARN of an ECS cluster.
    pub context: String,
    /// Delete only this image's entries.
    pub image_digest: Option<String>,
}

/// Query of `DELETE /v2/kubernetes-namespaces`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
#[serde(default)]
pub struct DeleteNamespacesQuery {
    /// Delete only this cluster's namespaces.
    pub cluster_name: Option<String>,
}

/// A Kubernetes agent's inventory report. Additional fields from newer agents are ignored.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct KubernetesInventory {
    pub cluster_name: String,
    /// Time at which the inventory was collected. Has no effect, because the server records the
    /// time of receipt.
    #[cfg_attr(test, schema(format = DateTime))]
    pub timestamp: String,
    /// Namespaces whose complete inventory is in this report.
    #[serde(default)]
    pub namespaces: Vec<KubernetesInventoryNamespace>,
    #[serde(default)]
    pub nodes: Vec<KubernetesInventoryNode>,
    /// Pods of these namespaces.
    #[serde(default)]
    pub pods: Vec<KubernetesInventoryPod>,
    /// Containers of these pods.
    #[serde(default)]
    pub containers: Vec<KubernetesInventoryContainer>,
}

/// A namespace in a report.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct KubernetesInventoryNamespace {
    pub uid: String,
    pub name: String,
    #[serde(default)]
    pub labels: Labels,
    #[serde(default)]
    pub annotations: Labels,
    /// Images that workloads declare, apart from their running containers. A kedge extension.
    #[serde(default)]
    pub declared: Vec<KubernetesDeclaredImage>,
    /// Kinds of controllers that the agent cannot read. Their previously reported templates remain.
    /// A kedge extension.
    #[serde(default)]
    pub unreadable_kinds: Vec<String>,
    /// Whether the namespace was deleted, so that no template remains. A kedge extension.
    #[serde(default)]
    pub is_deleted: bool,
    /// Without it, the exposure of the namespace's workloads is unknown. A kedge extension.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub routing: Option<KubernetesRouting>,
}

/// The routes from outside the cluster into a namespace.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct KubernetesRouting {
    /// Kinds that the agent cannot read. If there are any, a workload without a route is not internal.
    pub unreadable_kinds: Vec<String>,
    pub routes: Vec<KubernetesRoute>,
}

/// A load balancer, an Ingress or another way to some pods.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct KubernetesRoute {
    #[cfg_attr(test, schema(inline))]
    pub exposure: Exposure,
    /// For example, `Ingress shop/web, host shop.example.com`.
    pub description: String,
    /// The class of the Ingress or Gateway. Empty for other routes.
    pub class: String,
    pub pod_uids: BTreeSet<String>,
    /// The image references in those pods, and in the templates that the route selects.
    pub images: BTreeSet<String>,
}

/// A container in a controller's template, or a container of an unfinished pod that is not running.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct KubernetesDeclaredImage {
    pub owner: KubernetesOwner,
    /// Name of the container.
    pub container: String,
    /// Image reference.
    pub image_tag: String,
    /// Image digest from the pod's status. Empty if the container has not run.
    #[serde(default)]
    pub image_digest: String,
    #[serde(default)]
    pub is_template: bool,
}

/// The workload that a pod or a template belongs to.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct KubernetesOwner {
    /// For example, `Deployment`.
    pub kind: String,
    pub name: String,
}

/// A node in a report.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(default)]
pub struct KubernetesInventoryNode {
    pub uid: String,
    pub name: String,
    pub labels: Labels,
    pub annotations: Labels,
    /// Has no effect.
    pub kernel_version: String,
    /// CPU architecture. Has no effect.
    pub arch: String,
    /// Has no effect.
    pub container_runtime_version: String,
    /// Has no effect.
    pub kube_proxy_version: String,
    /// Has no effect.
    pub kubelet_version: String,
    /// Has no effect.
    pub operating_system: String,
}

/// A pod in a report.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct KubernetesInventoryPod {
    pub uid: String,
    pub name: String,
    pub namespace_uid: String,
    #[serde(default)]
    pub node_uid: String,
    /// If omitted, the owner is derived from the pod's labels and name. A kedge extension.
    #[serde(default)]
    pub owner: Option<KubernetesOwner>,
    #[serde(default)]
    pub labels: Labels,
    #[serde(default)]
    pub annotations: Labels,
}

/// A container in a report.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct KubernetesInventoryContainer {
    /// `containerID` from the container status.
    pub id: String,
    pub name: String,
    /// Image reference, as reported by Kubernetes.
    pub image_tag: String,
    /// Image digest. Empty if the image has not been pulled yet.
    #[serde(default)]
    pub image_digest: String,
    pub pod_uid: String,
}

/// An ECS agent's inventory report.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct EcsInventory {
    pub cluster_arn: String,
    /// Time at which the inventory was collected. Has no effect, because the server records the
    /// time of receipt.
    #[cfg_attr(test, schema(format = DateTime))]
    pub timestamp: String,
    #[serde(default)]
    pub tasks: Option<Vec<EcsInventoryTask>>,
    #[serde(default)]
    pub containers: Vec<EcsInventoryContainer>,
    #[serde(default)]
    pub services: Option<Vec<EcsInventoryService>>,
}

/// A task in a report.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct EcsInventoryTask {
    pub arn: String,
    #[serde(default)]
    pub service_arn: String,
    #[serde(default)]
    pub task_definition_arn: String,
    #[serde(default)]
    pub tags: Option<Labels>,
}

/// A container in a report.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct EcsInventoryContainer {
    pub arn: String,
    #[serde(default)]
    pub task_arn: String,
    /// Image reference, as reported by ECS.
    pub image_tag: String,
    #[serde(default)]
    pub image_digest: String,
}

/// A service in a report.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct EcsInventoryService {
    pub arn: String,
    #[serde(default)]
    pub tags: Option<Labels>,
}

/// Response of `GET /v2/inventories`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct InventoryItems {
    /// One item per image and context.
    pub items: Vec<InventoryItem>,
}

/// A running image.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct InventoryItem {
    /// `ecs` or `kubernetes`.
    pub inventory_type: String,
    /// `CLUSTER/NAMESPACE` for Kubernetes, or the ARN of an ECS cluster.
    pub context: String,
    /// Image reference, as reported by the agent.
    pub image_tag: String,
    pub image_digest: String,
    /// Time of the context's first report.
    pub created_at: Timestamp,
    /// Time of the last report.
    pub last_updated: Timestamp,
    /// Time of the last report.
    pub last_seen: Timestamp,
}

/// Response of `GET /v2/kubernetes-namespaces`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct KubernetesNamespaces {
    pub namespaces: Vec<KubernetesNamespace>,
}

/// A Kubernetes namespace.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct KubernetesNamespace {
    pub uid: String,
    pub name: String,
    pub labels: Labels,
    pub annotations: Labels,
    /// Time of the last report.
    pub last_seen: String,
}

/// Response of `GET /v2/kubernetes-nodes`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct KubernetesNodes {
    /// The nodes, under the field name that the Anchore API uses.
    pub namespaces: Vec<KubernetesNode>,
    /// Same as `namespaces`.
    pub nodes: Vec<KubernetesNode>,
}

/// A Kubernetes node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct KubernetesNode {
    pub uid: String,
    pub name: String,
    pub labels: Labels,
    pub annotations: Labels,
    /// Time of the cluster's last report.
    pub last_seen: String,
}

/// Response of `GET /v2/kubernetes-pods`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct KubernetesPods {
    /// The pods, under the field name that the Anchore API uses.
    pub namespaces: Vec<KubernetesPod>,
    /// Same as `namespaces`.
    pub pods: Vec<KubernetesPod>,
}

/// A Kubernetes pod.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct KubernetesPod {
    /// Pod UID.
    pub id: String,
    pub name: String,
    pub account_name: String,
    pub labels: Labels,
    pub annotations: Labels,
    /// Node UID.
    pub node_id: String,
    /// Namespace UID.
    pub namespace_id: String,
    /// Time of the last report.
    pub last_seen: String,
}

/// Response of `GET /v2/kubernetes-containers`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct KubernetesContainers {
    pub containers: Vec<KubernetesContainer>,
}

/// A Kubernetes container.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct KubernetesContainer {
    /// `containerID` from the container status.
    pub id: String,
    pub name: String,
    /// Pod UID.
    pub pod_id: String,
    pub account_name: String,
    /// Location, as `CLUSTER/NAMESPACE`.
    pub context: String,
    /// Image reference, as reported by Kubernetes.
    pub image_tag: String,
    pub image_digest: String,
}

/// Response of `GET /v2/ecs-containers`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct EcsContainers {
    pub containers: Vec<EcsContainer>,
}

/// An ECS container.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct EcsContainer {
    pub arn: String,
    pub task_arn: String,
    pub account_name: String,
    /// Cluster ARN.
    pub context: String,
    /// Image reference, as reported by ECS.
    pub image_tag: String,
    pub image_digest: String,
}

/// Response of `GET /v2/ecs-services`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct EcsServices {
    pub services: Vec<EcsService>,
}

/// An ECS service.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct EcsService {
    pub arn: String,
    pub cluster_arn: String,
    pub tags: Labels,
    pub account_name: String,
}

/// Response of `GET /v2/ecs-tasks`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct EcsTasks {
    pub tasks: Vec<EcsTask>,
}

/// An ECS task.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct EcsTask {
    pub arn: String,
    pub cluster_arn: String,
    pub service_arn: String,
    pub task_definition_arn: String,
    pub tags: Labels,
    pub account_name: String,
}
