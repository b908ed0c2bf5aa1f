//! The stored format of one context's inventory.

use super::declared::DeclaredImage;
use super::ended::EndedImage;
use kedge_model::exposure::Routing;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

/// Labels, annotations or tags.
pub(crate) type Labels = BTreeMap<String, String>;

/// The inventory of a Kubernetes namespace, of an ECS cluster, or of the objects in a Kubernetes
/// cluster that belong to no namespace.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Document {
    pub namespace: Option<Namespace>,
    pub nodes: Vec<Node>,
    pub pods: Vec<Pod>,
    pub containers: Vec<Container>,
    pub services: Vec<Service>,
    pub tasks: Vec<Task>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub declared: BTreeSet<DeclaredImage>,
    /// The kinds of controllers whose templates in `declared` are from an earlier report.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unreadable_kinds: Vec<String>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_deleted: bool,
    /// The images that workloads ran in earlier reports, newest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ended: Vec<EndedImage>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub routing: Option<Routing>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Namespace {
    pub uid: String,
    pub name: String,
    pub labels: Labels,
    pub annotations: Labels,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Node {
    pub uid: String,
    pub name: String,
    pub labels: Labels,
    pub annotations: Labels,
    /// The time of the node's last report, in hours since the Unix epoch.
    pub seen_hour: i64,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Pod {
    pub uid: String,
    pub name: String,
    pub namespace_uid: String,
    /// May be empty.
    pub node_uid: String,
    /// The kind and name of the workload, if the agent reports them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<(String, String)>,
    pub labels: Labels,
    pub annotations: Labels,
}

/// A container in a Kubernetes pod or an ECS task.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Container {
    /// The container ID in Kubernetes, or the ARN in ECS.
    pub id: String,
    /// May be empty.
    pub name: String,
    /// The UID of the pod, or the ARN of the task.
    pub of: String,
    /// The image reference as reported.
    pub image_tag: String,
    /// Empty until the image is pulled.
    pub image_digest: String,
}

/// An ECS service.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Service {
    pub arn: String,
    pub tags: Labels,
}

/// An ECS task.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Task {
    pub arn: String,
    /// May be empty.
    pub service_arn: String,
    pub task_definition_arn: String,
    pub tags: Labels,
}

impl Document {
    pub(super) fn encode(mut self) -> Result<Vec<u8>, serde_json::Error> {
        // Sort, so that the document's digest does not depend on the order of the report.
        self.nodes.sort_by(|a, b| a.uid.cmp(&b.uid));
        self.pods.sort_by(|a, b| a.uid.cmp(&b.uid));
        self.containers.sort_by(|a, b| (&a.of, &a.id, &a.name).cmp(&(&b.of, &b.id, &b.name)));
        self.services.sort_by(|a, b| a.arn.cmp(&b.arn));
        self.tasks.sort_by(|a, b| a.arn.cmp(&b.arn));
        serde_json::to_vec(&self)
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Self, serde_json::Error> {
        serde_json::from_slice(bytes)
    }

    /// Timestamps the reported nodes, and adds the previous nodes seen within the last `hours_max`.
    pub(super) fn merge_nodes(&mut self, previous: Option<&Self>, hour: i64, hours_max: i64) {
        for node in &mut self.nodes {
            node.seen_hour = hour;
        }
        let reported: HashSet<String> = self.nodes.iter().map(|node| node.uid.clone()).collect();
        let previous = previous.into_iter().flat_map(|previous| &previous.nodes);
        let recent = previous
            .filter(|node| hour - node.seen_hour <= hours_max && !reported.contains(&node.uid));
        let recent: Vec<Node> = recent.cloned().collect();
        self.nodes.extend(recent);
    }
}

/// Splits a report by namespace name. Nodes, and objects without a known namespace, are stored
/// under the empty name. `namespaces` has a document without pods for each namespace.
pub(super) fn split_by_namespace(
    reported: Document,
    namespaces: Vec<Document>,
) -> BTreeMap<String, Document> {
    let mut names: HashMap<String, String> = HashMap::new();
    let mut parts: BTreeMap<String, Document> = BTreeMap::new();
    for document in namespaces {
        let Some(Namespace { uid, name, .. }) = &document.namespace else { continue };
        names.insert(uid.clone(), name.clone());
        parts.insert(name.clone(), document);
    }

    let mut pod_namespaces: HashMap<String, String> = HashMap::new();
    for pod in reported.pods {
        let name = names.get(&pod.namespace_uid).cloned().unwrap_or_default();
        pod_namespaces.insert(pod.uid.clone(), name.clone());
        parts.entry(name).or_default().pods.push(pod);
    }
    for container in reported.containers {
        let name = pod_namespaces.get(&container.of).cloned().unwrap_or_default();
        parts.entry(name).or_default().containers.push(container);
    }
    if !reported.nodes.is_empty() {
        parts.entry(String::new()).or_default().nodes = reported.nodes;
    }
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pod(uid: &str, namespace: &str) -> Pod {
        Pod { uid: uid.into(), namespace_uid: namespace.into(), ..Pod::default() }
    }

    fn container(id: &str, pod: &str) -> Container {
        Container { id: id.into(), of: pod.into(), ..Container::default() }
    }

    fn node(uid: &str, seen_hour: i64) -> Node {
        Node { uid: uid.into(), seen_hour, ..Node::default() }
    }

    #[test]
    fn a_report_is_split_by_namespace() {
        let reported = Document {
            nodes: vec![node("n", 0)],
            pods: vec![pod("p1", "u1"), pod("p2", "u2"), pod("p3", "unknown")],
            containers: vec![container("c1", "p1"), container("c2", "p2"), container("c3", "none")],
            ..Document::default()
        };
        let named = |uid: &str, name: &str| Document {
            namespace: Some(Namespace {
                uid: uid.into(),
                name: name.into(),
                ..Namespace::default()
            }),
            ..Document::default()
        };
        let namespaces = vec![named("u1", "shop"), named("u2", "web"), named("u3", "empty")];
        let parts = split_by_namespace(reported, namespaces);
        let sizes: Vec<_> = parts
            .iter()
            .map(|(name, it)| (name.as_str(), it.pods.len(), it.containers.len(), it.nodes.len()))
            .collect();
        let expected = [("", 1, 1, 1), ("empty", 0, 0, 0), ("shop", 1, 1, 0), ("web", 1, 1, 0)];
        assert_eq!(sizes, expected);
    }

    #[test]
    fn nodes_of_earlier_reports_are_retained_until_they_expire() {
        let previous = Document {
            nodes: vec![node("a", 90), node("b", 99), node("c", 99)],
            ..Document::default()
        };
        let mut fresh = Document { nodes: vec![node("c", 0)], ..Document::default() };
        fresh.merge_nodes(Some(&previous), 100, 5);
        let nodes: Vec<_> = fresh.nodes.iter().map(|it| (it.uid.as_str(), it.seen_hour)).collect();
        assert_eq!(nodes, [("c", 100), ("b", 99)]);
    }

    #[test]
    fn encoding_does_not_depend_on_order() {
        let one = Document { pods: vec![pod("a", ""), pod("b", "")], ..Document::default() };
        let other = Document { pods: vec![pod("b", ""), pod("a", "")], ..Document::default() };
        assert_eq!(one.encode().unwrap(), other.encode().unwrap());
    }
}
