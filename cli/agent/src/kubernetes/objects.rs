//! The fields of Kubernetes objects that the agent uses.

use super::cluster::Cluster;
use super::follow::Kind;
use kedge_api::anchore::inventory::Labels;
use serde::Deserialize;

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Metadata {
    pub(super) name: String,
    pub(super) namespace: String,
    pub(super) uid: String,
    pub(super) labels: Option<Labels>,
    #[serde(rename = "ownerReferences")]
    pub(super) owners: Option<Vec<OwnerReference>>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct OwnerReference {
    pub(super) kind: String,
    name: String,
    controller: bool,
}

impl Metadata {
    pub(super) fn controller(&self) -> Option<&OwnerReference> {
        self.owners.iter().flatten().find(|owner| owner.controller)
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Namespace {
    pub(super) metadata: Metadata,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Node {
    pub(super) metadata: Metadata,
    pub(super) status: NodeStatus,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct NodeStatus {
    pub(super) node_info: NodeInfo,
}

#[derive(Debug, Default, Clone, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct NodeInfo {
    pub(super) architecture: String,
    pub(super) kernel_version: String,
    pub(super) container_runtime_version: String,
    pub(super) kube_proxy_version: String,
    pub(super) kubelet_version: String,
    pub(super) operating_system: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Pod {
    pub(super) metadata: Metadata,
    pub(super) spec: PodSpec,
    status: PodStatus,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct PodSpec {
    node_name: String,
    host_network: bool,
    containers: Vec<ContainerSpec>,
    init_containers: Vec<ContainerSpec>,
    ephemeral_containers: Vec<ContainerSpec>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct ContainerSpec {
    name: String,
    image: String,
    args: Option<Vec<String>>,
    ports: Option<Vec<ContainerPort>>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ContainerPort {
    host_port: u32,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct PodStatus {
    phase: String,
    container_statuses: Option<Vec<ContainerStatus>>,
    init_container_statuses: Option<Vec<ContainerStatus>>,
    ephemeral_container_statuses: Option<Vec<ContainerStatus>>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ContainerStatus {
    name: String,
    image: String,
    #[serde(rename = "imageID")]
    image_id: String,
    #[serde(rename = "containerID")]
    container_id: String,
    state: ContainerState,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct ContainerState {
    terminated: Option<serde::de::IgnoredAny>,
}

/// Extracts the digest from `docker-pullable://host/app@sha256:…`. An image that never came from a
/// registry has no such digest; its ID is the configuration digest instead.
fn digest(image_id: &str) -> &str {
    image_id.rsplit_once('@').map_or("", |(_, digest)| digest)
}

impl PodSpec {
    /// Returns the value of a container's argument, given as `--name=value` or as two arguments.
    pub(super) fn argument(&self, name: &str) -> Option<&str> {
        let mut all = self.containers.iter().flat_map(|container| container.args.iter().flatten());
        let found = all.find_map(|argument| argument.strip_prefix(name))?;
        found.strip_prefix('=').or_else(|| all.next().map(String::as_str))
    }

    /// Returns true if the pod can listen on an address of its node.
    pub(super) fn is_on_host(&self) -> bool {
        let containers = self.init_containers.iter().chain(&self.containers);
        let mut ports = containers.flat_map(|container| container.ports.iter().flatten());
        self.host_network || ports.any(|port| port.host_port > 0)
    }

    /// Returns the name and image of each container. A template may leave an image blank.
    pub(super) fn images(&self) -> impl Iterator<Item = (&str, &str)> {
        let containers = self.init_containers.iter().chain(&self.containers);
        let images = containers.map(|container| (container.name.as_str(), container.image.trim()));
        images.filter(|(_, image)| !image.is_empty())
    }
}

impl ContainerStatus {
    fn is_running(&self) -> bool {
        !self.container_id.is_empty() && self.state.terminated.is_none()
    }
}

impl Pod {
    /// Returns the kind and name of the pod's workload, if that is a well-known controller.
    pub(super) fn owner(&self) -> Option<(&'static str, &str)> {
        let OwnerReference { kind, name, .. } = self.metadata.controller()?;
        if kind != "ReplicaSet" {
            let known = ["DaemonSet", "Job", "StatefulSet"].into_iter().find(|known| known == kind);
            return Some((known?, name));
        }

        // A Deployment names each ReplicaSet after itself and the hash of the template.
        let hash = self.metadata.labels.as_ref()?.get("pod-template-hash")?;
        Some(("Deployment", name.strip_suffix(hash)?.strip_suffix('-')?))
    }

    /// Returns the same fields as [`Self::running`] for the other containers of an unfinished pod,
    /// such as its init containers. The ID is empty.
    pub(super) fn declared(&self) -> impl Iterator<Item = [&str; 4]> {
        let is_finished = matches!(self.status.phase.as_str(), "Succeeded" | "Failed");
        self.spec.images().filter(move |_| !is_finished).filter_map(|(name, image)| {
            let status = self.statuses().find(|status| status.name == name);
            let digest = status.map_or("", |status| digest(&status.image_id));
            (!status.is_some_and(ContainerStatus::is_running)).then_some([name, image, digest, ""])
        })
    }

    pub(super) fn node(&self) -> &str {
        &self.spec.node_name
    }

    fn statuses(&self) -> impl Iterator<Item = &ContainerStatus> {
        let status = &self.status;
        let all = [
            &status.container_statuses,
            &status.init_container_statuses,
            &status.ephemeral_container_statuses,
        ];
        all.into_iter().flatten().flatten()
    }

    /// Returns the name, image, digest and ID of each running container.
    pub(super) fn running(&self) -> impl Iterator<Item = [&str; 4]> {
        let running = self.statuses().filter(|status| status.is_running());
        running.map(|it| {
            // Prefer the image in the pod spec: the kubelet may report another name of the image,
            // or the image ID.
            let spec = &self.spec;
            let named = [&spec.containers, &spec.init_containers, &spec.ephemeral_containers];
            let own = named.into_iter().flatten().find(|named| named.name == it.name);
            let image = own.map(|own| own.image.as_str()).filter(|image| !image.is_empty());
            [&it.name, image.unwrap_or(&it.image), digest(&it.image_id), &it.container_id]
        })
    }
}

impl Kind for Namespace {
    const PATH: &'static str = "api/v1/namespaces";
    const NAME: &'static str = "namespaces";

    fn put(self, cluster: &mut Cluster, round: u32) {
        cluster.put_namespace(self.metadata, round);
    }

    fn delete(self, cluster: &mut Cluster) {
        cluster.delete_namespace(&self.metadata.name);
    }

    fn listed(cluster: &mut Cluster, round: u32) {
        cluster.keep_namespaces(round);
    }

    fn set_current(cluster: &mut Cluster, is_current: bool) {
        cluster.current.namespaces = is_current;
    }
}

impl Kind for Node {
    const PATH: &'static str = "api/v1/nodes";
    const NAME: &'static str = "nodes";

    fn put(self, cluster: &mut Cluster, round: u32) {
        cluster.put_node(self, round);
    }

    fn delete(self, cluster: &mut Cluster) {
        cluster.delete_node(&self.metadata.name);
    }

    fn listed(cluster: &mut Cluster, round: u32) {
        cluster.keep_nodes(round);
    }

    fn set_current(cluster: &mut Cluster, is_current: bool) {
        cluster.current.nodes = is_current;
    }
}

impl Kind for Pod {
    const PATH: &'static str = "api/v1/pods";
    const NAME: &'static str = "pods";

    fn put(self, cluster: &mut Cluster, round: u32) {
        cluster.put_pod(&self, round);
    }

    fn delete(self, cluster: &mut Cluster) {
        cluster.delete_pod(&self.metadata);
    }

    fn listed(cluster: &mut Cluster, round: u32) {
        cluster.keep_pods(round);
    }

    fn set_current(cluster: &mut Cluster, is_current: bool) {
        cluster.current.pods = is_current;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn only_running_containers_are_reported_with_their_spec_image() {
        let status = |name: &str, id: &str, state: &str| {
            json!({"name": name, "image": "sha256:1", "containerID": id, "state": {state: {}},
                "imageID": "docker-pullable://q.io/a@sha256:2"})
        };
        let mut pod: Pod = serde_json::from_value(json!({
            "metadata": {"name": "p", "labels": null},
            "spec": {"nodeName": "n", "containers": [{"name": "a", "image": "q.io/a:1"}, {"name": "b"}],
                "initContainers": [{"name": "i", "image": "init:1"}]},
            "status": {
                "containerStatuses": [status("a", "containerd://1", "running"), status("b", "", "waiting")],
                "initContainerStatuses": [status("i", "containerd://2", "terminated")],
                "ephemeralContainerStatuses": null,
            },
        }))
        .unwrap();
        let running: Vec<_> = pod.running().collect();
        assert_eq!(running, [["a", "q.io/a:1", "sha256:2", "containerd://1"]]);
        assert_eq!(digest("sha256:1"), "", "the id of a configuration is no digest of an image");

        assert_eq!(pod.declared().collect::<Vec<_>>(), [["i", "init:1", "sha256:2", ""]]);
        pod.status.phase = "Succeeded".into();
        assert_eq!(pod.declared().count(), 0);
    }
}
