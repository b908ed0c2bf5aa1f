//! What was reported of one part of a cluster, as it is stored.

use super::Ended;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, HashMap};

/// Labels, annotations or tags.
pub(crate) type Labels = BTreeMap<String, String>;

/// A report about a namespace of Kubernetes, an ECS cluster, or what belongs to no namespace.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Document {
    /// The namespace.
    pub namespace: Option<Namespace>,
    /// Nodes of the cluster.
    pub nodes: Vec<Node>,
    /// Pods.
    pub pods: Vec<Pod>,
    /// Containers.
    pub containers: Vec<Container>,
    /// Services of ECS.
    pub services: Vec<Service>,
    /// Tasks of ECS.
    pub tasks: Vec<Task>,
    /// Images of earlier reports that are not in this one, the newest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ended: Vec<Ended>,
}

/// A namespace.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Namespace {
    /// Its UID.
    pub uid: String,
    /// Its name.
    pub name: String,
    /// Its labels.
    pub labels: Labels,
    /// Its annotations.
    pub annotations: Labels,
}

/// A node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Node {
    /// Its UID.
    pub uid: String,
    /// Its name.
    pub name: String,
    /// Its labels.
    pub labels: Labels,
    /// Its annotations.
    pub annotations: Labels,
    /// In which hour since 1970 it was last reported.
    pub seen_hour: i64,
}

/// A pod.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Pod {
    /// Its UID.
    pub uid: String,
    /// Its name.
    pub name: String,
    /// UID of its namespace.
    pub namespace_uid: String,
    /// UID of its node; may be empty.
    pub node_uid: String,
    /// Its labels.
    pub labels: Labels,
    /// Its annotations.
    pub annotations: Labels,
}

/// A container of a pod or task.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Container {
    /// Its id or ARN.
    pub id: String,
    /// Its name; may be empty.
    pub name: String,
    /// UID of its pod, or ARN of its task.
    pub of: String,
    /// The image as it is named there.
    pub image_tag: String,
    /// Its digest; empty when it is not pulled yet.
    pub image_digest: String,
}

/// A service of ECS.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Service {
    /// Its ARN.
    pub arn: String,
    /// Its tags.
    pub tags: Labels,
}

/// A task of ECS.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Task {
    /// Its ARN.
    pub arn: String,
    /// ARN of its service; may be empty.
    pub service_arn: String,
    /// ARN of its definition.
    pub task_definition_arn: String,
    /// Its tags.
    pub tags: Labels,
}

impl Document {
    pub(super) fn write(mut self) -> Result<Vec<u8>, serde_json::Error> {
        // The same report is the same document, whatever its order.
        self.nodes.sort_by(|a, b| a.uid.cmp(&b.uid));
        self.pods.sort_by(|a, b| a.uid.cmp(&b.uid));
        self.containers.sort_by(|a, b| (&a.of, &a.id, &a.name).cmp(&(&b.of, &b.id, &b.name)));
        self.services.sort_by(|a, b| a.arn.cmp(&b.arn));
        self.tasks.sort_by(|a, b| a.arn.cmp(&b.arn));
        serde_json::to_vec(&self)
    }

    pub(super) fn read(bytes: &[u8]) -> Result<Self, serde_json::Error> {
        serde_json::from_slice(bytes)
    }

    /// Adds the nodes that were reported before and lately.
    pub(super) fn merge_nodes(&mut self, known: Option<&Self>, hour: i64, hours_max: i64) {
        for node in &mut self.nodes {
            node.seen_hour = hour;
        }
        let reported: HashMap<String, ()> =
            self.nodes.iter().map(|node| (node.uid.clone(), ())).collect();
        let known = known.into_iter().flat_map(|known| &known.nodes);
        let lately = known
            .filter(|node| hour - node.seen_hour <= hours_max && !reported.contains_key(&node.uid));
        let lately: Vec<Node> = lately.cloned().collect();
        self.nodes.extend(lately);
    }
}

/// A report by the names of its namespaces. What belongs to none of them is under an empty name, with
/// the nodes.
pub(super) fn by_namespace(
    reported: Document,
    namespaces: Vec<Namespace>,
) -> BTreeMap<String, Document> {
    let names: HashMap<String, String> =
        namespaces.iter().map(|it| (it.uid.clone(), it.name.clone())).collect();
    let mut parts: BTreeMap<String, Document> = BTreeMap::new();
    for namespace in namespaces {
        let name = namespace.name.clone();
        parts.entry(name).or_default().namespace = Some(namespace);
    }
    let mut places: HashMap<String, String> = HashMap::new();
    for pod in reported.pods {
        let name = names.get(&pod.namespace_uid).cloned().unwrap_or_default();
        places.insert(pod.uid.clone(), name.clone());
        parts.entry(name).or_default().pods.push(pod);
    }
    for container in reported.containers {
        let name = places.get(&container.of).cloned().unwrap_or_default();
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
    fn a_report_is_taken_apart_by_namespace() {
        let reported = Document {
            nodes: vec![node("n", 0)],
            pods: vec![pod("p1", "u1"), pod("p2", "u2"), pod("p3", "unknown")],
            containers: vec![container("c1", "p1"), container("c2", "p2"), container("c3", "none")],
            ..Document::default()
        };
        let named = |uid: &str, name: &str| Namespace {
            uid: uid.into(),
            name: name.into(),
            ..Namespace::default()
        };
        let namespaces = vec![named("u1", "shop"), named("u2", "web"), named("u3", "empty")];
        let parts = by_namespace(reported, namespaces);
        let sizes: Vec<_> = parts
            .iter()
            .map(|(name, it)| (name.as_str(), it.pods.len(), it.containers.len(), it.nodes.len()))
            .collect();
        let expected = [("", 1, 1, 1), ("empty", 0, 0, 0), ("shop", 1, 1, 0), ("web", 1, 1, 0)];
        assert_eq!(sizes, expected);
    }

    #[test]
    fn nodes_of_other_reports_stay_for_a_while() {
        let known = Document {
            nodes: vec![node("a", 90), node("b", 99), node("c", 99)],
            ..Document::default()
        };
        let mut fresh = Document { nodes: vec![node("c", 0)], ..Document::default() };
        fresh.merge_nodes(Some(&known), 100, 5);
        let nodes: Vec<_> = fresh.nodes.iter().map(|it| (it.uid.as_str(), it.seen_hour)).collect();
        assert_eq!(nodes, [("c", 100), ("b", 99)]);
    }

    #[test]
    fn the_same_report_in_another_order_is_the_same_document() {
        let one = Document { pods: vec![pod("a", ""), pod("b", "")], ..Document::default() };
        let other = Document { pods: vec![pod("b", ""), pod("a", "")], ..Document::default() };
        assert_eq!(one.write().unwrap(), other.write().unwrap());
    }
}
