//! Sends whole namespaces to kedge, in the same format as Anchore's agents. Declared images are in
//! additional fields, which older nodes ignore.

use super::cluster::{self, Cluster};
use super::routing;
use crate::limits::{PAUSE, REPORT_NAMESPACES, REPORT_PODS, REPORT_POLL_INTERVAL};
use crate::nodes::FailureLog;
use crate::{Logger, Nodes, now};
use kedge_api::anchore::inventory::{KubernetesRouting, Labels, PostKubernetesInventory};
use parking_lot::Mutex;
use serde::Serialize;
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::Instant;

#[derive(Serialize)]
struct Report<'a> {
    cluster_name: &'a str,
    timestamp: String,
    namespaces: Vec<Namespace<'a>>,
    nodes: Vec<Node<'a>>,
    pods: Vec<Pod<'a>>,
    containers: Vec<Container<'a>>,
}

#[derive(Serialize)]
struct Namespace<'a> {
    uid: &'a str,
    name: &'a str,
    labels: &'a Labels,
    declared: BTreeSet<DeclaredImage<'a>>,
    unreadable_kinds: &'a [&'a str],
    is_deleted: bool,
    routing: KubernetesRouting,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
struct Owner<'a> {
    kind: &'a str,
    name: &'a str,
}

impl<'a> Owner<'a> {
    fn new((kind, name): &'a cluster::Owner) -> Self {
        Self { kind, name }
    }
}

#[derive(PartialEq, Eq, PartialOrd, Ord, Serialize)]
struct DeclaredImage<'a> {
    owner: Owner<'a>,
    container: &'a str,
    image_tag: &'a str,
    image_digest: &'a str,
    is_template: bool,
}

/// Omits the templates of unreadable kinds, which may be outdated.
fn declared_images<'a>(
    namespace: &'a cluster::Namespace,
    unreadable_kinds: &[&str],
) -> BTreeSet<DeclaredImage<'a>> {
    let mut images = BTreeSet::new();
    let mut add = |owner, containers: &'a [cluster::Container], is_template| {
        images.extend(containers.iter().map(|container| DeclaredImage {
            owner,
            container: &container.name,
            image_tag: &container.image,
            image_digest: &container.digest,
            is_template,
        }));
    };

    for (owner, template) in &namespace.templates {
        if !unreadable_kinds.contains(&owner.0) {
            add(Owner::new(owner), &template.containers, true);
        }
    }
    for pod in namespace.pods.values() {
        let bare = Owner { kind: "Pod", name: &pod.name };
        add(pod.owner.as_ref().map_or(bare, Owner::new), &pod.declared, false);
    }
    images
}

#[derive(Default, Serialize)]
struct Node<'a> {
    uid: &'a str,
    name: &'a str,
    labels: Cow<'a, Labels>,
    arch: &'a str,
    kernel_version: &'a str,
    container_runtime_version: &'a str,
    kube_proxy_version: &'a str,
    kubelet_version: &'a str,
    operating_system: &'a str,
}

#[derive(Serialize)]
struct Pod<'a> {
    uid: &'a str,
    name: &'a str,
    namespace_uid: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    node_uid: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    owner: Option<Owner<'a>>,
    #[serde(skip_serializing_if = "<[_]>::is_empty", serialize_with = "as_map")]
    labels: &'a [(String, String)],
}

fn as_map<S: serde::Serializer>(pairs: &[(String, String)], out: S) -> Result<S::Ok, S::Error> {
    out.collect_map(pairs.iter().map(|(key, value)| (key, value)))
}

#[derive(Serialize)]
struct Container<'a> {
    id: &'a str,
    name: &'a str,
    image_tag: &'a str,
    image_digest: &'a str,
    pod_uid: &'a str,
}

/// A report that is ready to be sent.
struct PreparedReport {
    to: usize,
    names: Vec<Box<str>>,
    has_all_nodes: bool,
    unreadable_kinds: Vec<&'static str>,
    bytes: Vec<u8>,
}

/// When all Kubernetes nodes were last reported to the agent's own account.
type NodesReportedAt = Option<Instant>;

/// The index of the agent's own account.
const OWN: usize = 0;

/// The labels that determine which image of an index runs.
const PLATFORM_LABELS: [&str; 2] = ["kubernetes.io/arch", "kubernetes.io/os"];

fn all_nodes(cluster: &Cluster) -> Vec<Node<'_>> {
    let nodes = cluster.nodes.iter().map(|(name, node)| Node {
        uid: &node.uid,
        name,
        labels: Cow::Borrowed(&node.labels),
        arch: &node.info.architecture,
        kernel_version: &node.info.kernel_version,
        container_runtime_version: &node.info.container_runtime_version,
        kube_proxy_version: &node.info.kube_proxy_version,
        kubelet_version: &node.info.kubelet_version,
        operating_system: &node.info.operating_system,
    });
    nodes.collect()
}

/// Returns the Kubernetes node data for an account other than the agent's own. It has only the
/// platforms of the nodes that run pods in these namespaces. kedge merges these nodes with the
/// nodes from the account's earlier reports.
fn nodes_of_pods<'a>(cluster: &'a Cluster, names: &[Box<str>]) -> Vec<Node<'a>> {
    let pods = names.iter().flat_map(|name| cluster.namespaces[name].pods.values());
    let used: BTreeSet<&str> = pods.map(|pod| &*pod.node).collect();
    let known = used.into_iter().filter_map(|name| cluster.nodes.get_key_value(name));
    let nodes = known.map(|(name, node)| {
        let labels = PLATFORM_LABELS.iter().filter_map(|key| node.labels.get_key_value(*key));
        let labels: Labels = labels.map(|(key, value)| (key.clone(), value.clone())).collect();
        Node { uid: &node.uid, name, labels: Cow::Owned(labels), ..Node::default() }
    });
    nodes.collect()
}

/// Takes as many due namespaces of one account as fit in a report, leaving room for the Kubernetes
/// nodes.
fn take(cluster: &mut Cluster, interval: Duration) -> Option<Vec<Box<str>>> {
    let due = cluster.due(interval);
    let to = cluster.namespaces.get(due.first()?)?.to;
    let mut pods = 0;
    let own = due.into_iter().filter(|name| cluster.namespaces[name].to == to);
    let names: Vec<_> = own
        .take(REPORT_NAMESPACES - 1)
        .take_while(|name| {
            let is_first = pods == 0;
            pods += cluster.namespaces[name].pods.len() + cluster.namespaces[name].templates.len();
            is_first || pods <= REPORT_PODS
        })
        .collect();
    cluster.begin_report(&names);
    Some(names)
}

fn ready(
    cluster: &mut Cluster,
    name: &str,
    interval: Duration,
    nodes_reported_at: &mut NodesReportedAt,
) -> Option<PreparedReport> {
    if !cluster.is_current() {
        return None;
    }
    if std::mem::take(&mut cluster.have_nodes_changed) {
        *nodes_reported_at = None;
    }

    cluster.update_entrances();
    let names = take(cluster, interval)?;
    let unreadable_kinds = cluster.unreadable_kinds();
    let mut report = Report {
        cluster_name: name,
        timestamp: now(),
        namespaces: Vec::with_capacity(names.len()),
        nodes: Vec::new(),
        pods: Vec::new(),
        containers: Vec::new(),
    };
    let mut to = 0;
    for name in &names {
        let namespace = &cluster.namespaces[name];
        to = namespace.to;
        let (uid, labels) = (&*namespace.uid, &namespace.labels);
        report.namespaces.push(Namespace {
            uid,
            name,
            labels,
            declared: declared_images(namespace, &unreadable_kinds),
            unreadable_kinds: &unreadable_kinds,
            is_deleted: namespace.is_deleted,
            routing: routing::of_namespace(namespace, &cluster.unreadable_routes),
        });

        for (pod_uid, pod) in namespace.pods.iter().filter(|(_, pod)| !pod.containers.is_empty()) {
            report.pods.push(Pod {
                uid: pod_uid,
                name: &pod.name,
                namespace_uid: uid,
                node_uid: cluster.nodes.get(&*pod.node).map_or("", |node| &node.uid),
                owner: pod.owner.as_ref().map(Owner::new),
                labels: &pod.labels,
            });
            report.containers.extend(pod.containers.iter().map(|container| Container {
                id: &container.id,
                name: &container.name,
                image_tag: &container.image,
                image_digest: &container.digest,
                pod_uid,
            }));
        }
    }
    let has_all_nodes = to == OWN && nodes_reported_at.is_none_or(|at| at.elapsed() >= interval);
    if has_all_nodes {
        report.nodes = all_nodes(cluster);
    } else if to != OWN {
        report.nodes = nodes_of_pods(cluster, &names);
    }
    let bytes = crate::nodes::bytes(&report);
    Some(PreparedReport { to, names, has_all_nodes, unreadable_kinds, bytes })
}

/// Sends reports as they become due. Never returns.
pub(super) async fn run(
    cluster: &Mutex<Cluster>,
    (name, interval): (&str, Duration),
    nodes: &Nodes,
    logger: &Logger,
) {
    let mut trouble = FailureLog::new(logger, "inventory reporting");
    let (mut nodes_reported_at, mut pause, mut is_first) = (NodesReportedAt::None, PAUSE.0, true);
    let mut logged_kinds = Vec::new();
    loop {
        let next = ready(&mut cluster.lock(), name, interval, &mut nodes_reported_at);
        let Some(PreparedReport { to, names, has_all_nodes, unreadable_kinds, bytes }) = next
        else {
            tokio::time::sleep(REPORT_POLL_INTERVAL).await;
            continue;
        };

        if unreadable_kinds.iter().any(|kind| !logged_kinds.contains(kind)) {
            logger.warn(&format!(
                "cannot read the pod templates of {}, so the images of idle workloads may be \
                 missing; the agent's ClusterRole must allow list and watch for these kinds",
                unreadable_kinds.join(", ")
            ));
        }
        logged_kinds = unreadable_kinds;

        let sent = nodes.report(to, PostKubernetesInventory {}, bytes).await;
        cluster.lock().end_report(&names, sent.is_ok());
        match sent {
            Ok(()) => {
                trouble.record_success();
                pause = PAUSE.0;
                if has_all_nodes {
                    nodes_reported_at = Some(Instant::now());
                }
                if std::mem::take(&mut is_first) {
                    logger.note(&format!("reporting the inventory of cluster {name}"));
                }
            }
            Err(error) => {
                trouble.record_failure(&error);
                nodes.note(to, error);
                tokio::time::sleep(pause).await;
                pause = (pause * 2).min(PAUSE.1);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::objects::{Metadata, Node as NodeObject, Pod as PodObject};
    use super::*;
    use kedge_api::anchore::inventory::KubernetesInventory;
    use serde_json::{Value, json};
    use std::sync::Arc;

    fn set_current(cluster: &mut Cluster) {
        cluster.current = cluster::SyncState { namespaces: true, nodes: true, pods: true };
        for (kind, _, _) in super::super::controllers::KINDS {
            cluster.set_readable(kind, true);
        }
        cluster.routing.set_all_readable();
    }

    fn cluster_with_deployment() -> Cluster {
        let mut cluster = Cluster::new(Arc::new(|_: &str| Some(0)), false);
        let shop = Metadata { name: "shop".into(), uid: "1".into(), ..Metadata::default() };
        cluster.put_namespace(shop, 1);
        set_current(&mut cluster);

        let deployment = json!({"metadata": {"name": "web", "namespace": "shop"},
            "spec": {"template": {"spec": {"containers": [{"name": "c", "image": "a:1"}]}}}});
        cluster.put_controller("Deployment", &serde_json::from_value(deployment).unwrap(), 1);
        cluster
    }

    async fn report_of_change(cluster: &mut Cluster) -> KubernetesInventory {
        tokio::time::advance(crate::limits::REPORT_GAP * 2).await;
        let report = ready(cluster, "prod", Duration::MAX, &mut None).unwrap();
        serde_json::from_slice(&report.bytes).unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn an_unreadable_kind_is_named_until_it_recovers() {
        let mut cluster = cluster_with_deployment();
        cluster.set_readable("Deployment", false);
        let report = report_of_change(&mut cluster).await;
        assert_eq!(report.namespaces[0].unreadable_kinds, ["Deployment"]);
        assert_eq!(report.namespaces[0].declared, []);

        cluster.set_readable("Deployment", true);
        cluster.keep_controllers("Job", 2);
        let report = report_of_change(&mut cluster).await;
        assert!(report.namespaces[0].unreadable_kinds.is_empty());
        assert!(report.namespaces[0].declared[0].is_template);

        cluster.keep_controllers("Deployment", 2);
        assert_eq!(report_of_change(&mut cluster).await.namespaces[0].declared, []);
    }

    #[tokio::test(start_paused = true)]
    async fn a_deleted_namespace_declares_nothing() {
        let mut cluster = cluster_with_deployment();
        cluster.delete_namespace("shop");

        let report = report_of_change(&mut cluster).await;
        assert!(report.namespaces[0].is_deleted);
        assert_eq!(report.namespaces[0].declared, []);
    }

    #[tokio::test(start_paused = true)]
    async fn pending_replicas_declare_their_image_once_and_do_not_run() {
        let mut cluster = cluster_with_deployment();
        for uid in ["1", "2"] {
            let pod = json!({
                "metadata": {"uid": uid, "namespace": "shop", "labels": {"pod-template-hash": "56"},
                    "ownerReferences": [{"kind": "ReplicaSet", "name": "web-56", "controller": true}]},
                "spec": {"containers": [{"name": "c", "image": "a:0"}]},
            });
            cluster.put_pod(&serde_json::from_value(pod).unwrap(), 1);
        }

        let report = report_of_change(&mut cluster).await;
        let declared = &report.namespaces[0].declared;
        assert_eq!(report.pods, []);
        assert_eq!(declared.len(), 2);
        assert_eq!(declared[0].owner, declared[1].owner);
    }

    #[test]
    fn a_report_has_the_form_that_the_nodes_read() {
        let route = |name: &str| Some(usize::from(name == "team"));
        let mut cluster = Cluster::new(Arc::new(route), true);
        for name in ["shop", "team"] {
            let uid = name.to_owned();
            cluster.put_namespace(Metadata { name: name.into(), uid, ..Metadata::default() }, 1);
        }
        let pod: PodObject = serde_json::from_value(json!({
            "metadata": {"name": "p", "namespace": "shop", "uid": "1", "labels": {"a": "b"}},
            "spec": {"containers": [{"name": "c", "image": "a:1"}]},
            "status": {"containerStatuses": [{"name": "c", "containerID": "x", "imageID": "a@sha256:1"}]},
        }))
        .unwrap();
        cluster.put_pod(&pod, 1);
        let interval = Duration::from_secs(1);
        let mut nodes_reported_at = None;
        assert!(
            ready(&mut cluster, "prod", interval, &mut nodes_reported_at).is_none(),
            "nobody knows what runs"
        );
        set_current(&mut cluster);
        let first = ready(&mut cluster, "prod", interval, &mut nodes_reported_at).unwrap();
        let second = ready(&mut cluster, "prod", interval, &mut nodes_reported_at).unwrap();
        assert_eq!((first.to, second.to), (0, 1), "each account gets its own");
        let read: KubernetesInventory = serde_json::from_slice(&first.bytes).unwrap();
        assert_eq!(
            (read.namespaces[0].name.as_str(), read.pods[0].labels["a"].as_str()),
            ("shop", "b")
        );
        let container = &serde_json::from_slice::<Value>(&first.bytes).unwrap()["containers"][0];
        let expected = json!({"id": "x", "name": "c", "image_tag": "a:1", "image_digest": "sha256:1", "pod_uid": "1"});
        assert_eq!(container, &expected);
        assert!(ready(&mut cluster, "prod", interval, &mut nodes_reported_at).is_none());
    }

    #[test]
    fn another_account_learns_only_the_platforms_of_the_nodes_of_its_pods() {
        let route = |name: &str| Some(usize::from(name == "team"));
        let mut cluster = Cluster::new(Arc::new(route), true);
        for name in ["shop", "team"] {
            let uid = name.to_owned();
            cluster.put_namespace(Metadata { name: name.into(), uid, ..Metadata::default() }, 1);
            let labels = json!({"kubernetes.io/arch": "arm64", "kubernetes.io/os": "linux",
                "pool": "private"});
            let node: NodeObject = serde_json::from_value(json!({
                "metadata": {"name": format!("of-{name}"), "uid": name, "labels": labels},
                "status": {"nodeInfo": {"kernelVersion": "private"}},
            }))
            .unwrap();
            cluster.put_node(node, 1);
            let pod: PodObject = serde_json::from_value(json!({
                "metadata": {"name": "p", "namespace": name, "uid": name},
                "spec": {"nodeName": format!("of-{name}"), "containers": [{"name": "c", "image": "a:1"}]},
                "status": {"containerStatuses": [{"name": "c", "containerID": "x", "imageID": "y"}]},
            }))
            .unwrap();
            cluster.put_pod(&pod, 1);
        }
        set_current(&mut cluster);
        let mut next = || {
            let report = ready(&mut cluster, "prod", Duration::from_secs(300), &mut None).unwrap();
            serde_json::from_slice::<Value>(&report.bytes).unwrap()["nodes"].clone()
        };
        let (own, other) = (next(), next());
        assert_eq!(own.to_string().matches("private").count(), 4, "{own}");
        assert_eq!(other.as_array().unwrap().len(), 1, "{other}");
        assert_eq!((&other[0]["uid"], &other[0]["name"]), (&json!("team"), &json!("of-team")));
        let platform = json!({"kubernetes.io/arch": "arm64", "kubernetes.io/os": "linux"});
        assert_eq!(other[0]["labels"], platform);
        assert!(!other.to_string().contains("private"), "{other}");
    }
}
