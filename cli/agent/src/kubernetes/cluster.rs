//! The agent's in-memory view of a cluster. Shared strings are interned, so 100,000 pods take tens
//! of megabytes.

use super::controllers::{Controller, KINDS};
use super::objects::{Metadata, Node as NodeObject, NodeInfo, Pod as PodObject, PodSpec};
use super::routing::{Entrance, POD, Routing, Target};
use crate::Route;
use crate::limits::REPORT_GAP;
use kedge_api::anchore::inventory::Labels;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The labels that Kubernetes sets on the pods of a Job or a `DaemonSet`. The names of these pods
/// have the same form, so the node needs one of the labels to derive the kind of workload.
const OWNER_LABELS: [&str; 3] =
    ["batch.kubernetes.io/job-name", "job-name", "pod-template-generation"];

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Container {
    /// Empty unless the container is running.
    pub(super) id: Box<str>,
    pub(super) name: Arc<str>,
    pub(super) image: Arc<str>,
    pub(super) digest: Arc<str>,
}

/// The kind and name of a workload.
pub(super) type Owner = (&'static str, Box<str>);

/// The pod template of a controller.
#[derive(Debug)]
pub(super) struct Template {
    pub(super) containers: Box<[Container]>,
    pub(super) target: Target,
    round: u32,
}

/// A pod that has not finished.
#[derive(Debug)]
pub(super) struct Pod {
    pub(super) name: Box<str>,
    pub(super) node: Arc<str>,
    /// Not a map, which takes over 500 bytes even for one label.
    pub(super) labels: Box<[(String, String)]>,
    pub(super) owner: Option<Owner>,
    pub(super) containers: Box<[Container]>,
    /// The containers that are not running.
    pub(super) declared: Box<[Container]>,
    pub(super) target: Target,
    round: u32,
}

/// A namespace that is reported.
#[derive(Debug, Default)]
pub(super) struct Namespace {
    pub(super) uid: Box<str>,
    pub(super) labels: Labels,
    /// By UID.
    pub(super) pods: HashMap<Box<str>, Pod>,
    pub(super) templates: HashMap<Owner, Template>,
    pub(super) entrances: Vec<Entrance>,
    /// Whether the last report lacked a kind of controller.
    was_incomplete: bool,
    /// The index of the namespace's account in `Nodes::clients`.
    pub(super) to: usize,
    has_changed: bool,
    pub(super) is_deleted: bool,
    sent_at: Option<Instant>,
    round: u32,
}

/// A Kubernetes node.
#[derive(Debug, Default)]
pub(super) struct Node {
    pub(super) uid: Box<str>,
    pub(super) labels: Labels,
    pub(super) info: NodeInfo,
    round: u32,
}

/// Whether the watch for each kind of object is up to date.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct SyncState {
    pub(super) namespaces: bool,
    pub(super) nodes: bool,
    pub(super) pods: bool,
}

pub(super) struct Cluster {
    pub(super) namespaces: HashMap<Box<str>, Namespace>,
    pub(super) nodes: HashMap<Box<str>, Node>,
    pub(super) have_nodes_changed: bool,
    pub(super) current: SyncState,
    /// Whether each kind of controller is readable. A kind is absent until its first list has ended.
    readable: BTreeMap<&'static str, bool>,
    pub(super) routing: Routing,
    /// The kinds of routes that were unreadable at the last [`Self::update_entrances`].
    pub(super) unreadable_routes: Vec<&'static str>,
    texts: HashSet<Arc<str>>,
    route: Route,
    has_labels: bool,
}

impl Cluster {
    pub(super) fn new(route: Route, has_labels: bool) -> Self {
        Self {
            namespaces: HashMap::new(),
            nodes: HashMap::new(),
            have_nodes_changed: false,
            current: SyncState::default(),
            readable: BTreeMap::new(),
            routing: Routing::default(),
            unreadable_routes: Vec::new(),
            texts: HashSet::new(),
            route,
            has_labels,
        }
    }

    /// Interns a string.
    fn intern(&mut self, text: &str) -> Arc<str> {
        if let Some(known) = self.texts.get(text) {
            return Arc::clone(known);
        }

        // Drop unused strings instead of growing. The labels of each Job are unique.
        if self.texts.len() == self.texts.capacity() {
            self.texts.retain(|text| Arc::strong_count(text) > 1);
            self.texts.reserve(self.texts.len());
        }

        let fresh: Arc<str> = text.into();
        self.texts.insert(Arc::clone(&fresh));
        fresh
    }

    fn container(&mut self, [name, image, digest, id]: [&str; 4]) -> Container {
        Container {
            id: id.into(),
            name: self.intern(name),
            image: self.intern(image),
            digest: self.intern(digest),
        }
    }

    fn target(&mut self, spec: &PodSpec, labels: Option<&Labels>) -> Target {
        Target { labels: self.intern(&Target::encode(labels)), is_on_host: spec.is_on_host() }
    }

    /// Marks the namespaces as changed whose routes differ from those of their last report.
    pub(super) fn update_entrances(&mut self) {
        let unreadable = self.routing.unreadable_kinds();
        let is_same = unreadable == self.unreadable_routes;
        self.unreadable_routes = unreadable;
        if !std::mem::take(&mut self.routing.has_changed) && is_same {
            return;
        }

        let mut all = self.routing.entrances();
        for (name, namespace) in &mut self.namespaces {
            let entrances = all.remove(&**name).unwrap_or_default();
            namespace.has_changed |= !is_same || entrances != namespace.entrances;
            namespace.entrances = entrances;
        }
    }

    /// Adds the namespace if necessary, because its watch may lag behind the other watches.
    fn namespace_mut(&mut self, name: &str, to: usize) -> &mut Namespace {
        self.namespaces
            .entry(name.into())
            .or_insert_with(|| Namespace { to, ..Namespace::default() })
    }

    pub(super) fn put_namespace(&mut self, object: Metadata, round: u32) {
        let Some(to) = (self.route)(&object.name) else { return };
        let namespace = self.namespaces.entry(object.name.into()).or_default();
        let labels = object.labels.unwrap_or_default();
        let is_same = *namespace.uid == *object.uid && namespace.labels == labels;
        namespace.has_changed |= !is_same;
        self.routing.has_changed |= !is_same;
        (namespace.uid, namespace.labels) = (object.uid.into(), labels);
        (namespace.to, namespace.round, namespace.is_deleted) = (to, round, false);
    }

    /// Marks a namespace as deleted. It is reported once more, as empty, and then removed.
    pub(super) fn delete_namespace(&mut self, name: &str) {
        if let Some(namespace) = self.namespaces.get_mut(name) {
            namespace.pods = HashMap::new();
            namespace.templates = HashMap::new();
            (namespace.has_changed, namespace.is_deleted) = (true, true);
        }
    }

    pub(super) fn keep_namespaces(&mut self, round: u32) {
        // A namespace without a UID is known only from its pods. It is newer than the namespace
        // list, so keep it.
        let is_old = |it: &Namespace| it.round != round && !it.uid.is_empty();
        let old = self.namespaces.iter().filter(|(_, it)| is_old(it));
        let old: Vec<Box<str>> = old.map(|(name, _)| name.clone()).collect();
        old.iter().for_each(|name| self.delete_namespace(name));
    }

    pub(super) fn put_node(&mut self, object: NodeObject, round: u32) {
        let NodeObject { metadata, status } = object;
        let (uid, labels) = (metadata.uid.into(), metadata.labels.unwrap_or_default());
        let node = Node { uid, labels, info: status.node_info, round };
        let known = self.nodes.get(metadata.name.as_str());
        // The kubelet updates its node constantly, so compare only the reported fields.
        self.have_nodes_changed |= known.is_none_or(|known| {
            known.uid != node.uid || known.labels != node.labels || known.info != node.info
        });
        self.nodes.insert(metadata.name.into(), node);
    }

    pub(super) fn delete_node(&mut self, name: &str) {
        self.nodes.remove(name);
    }

    pub(super) fn keep_nodes(&mut self, round: u32) {
        self.nodes.retain(|_, node| node.round == round);
    }

    pub(super) fn put_pod(&mut self, object: &PodObject, round: u32) {
        let PodObject { metadata, .. } = object;
        self.routing.put_pod(object, round);

        let namespace = metadata.namespace.as_str();
        let Some(to) = (self.route)(namespace) else { return };
        let running: Box<[_]> = object.running().map(|fields| self.container(fields)).collect();
        let declared: Box<[_]> = object.declared().map(|fields| self.container(fields)).collect();
        if running.is_empty() && declared.is_empty() {
            return self.delete_pod(metadata);
        }
        let node = self.intern(object.node());
        let target = self.target(&object.spec, metadata.labels.as_ref());
        let labels = metadata
            .labels
            .iter()
            .flatten()
            .filter(|(key, _)| self.has_labels || OWNER_LABELS.contains(&key.as_str()))
            .map(|(key, value)| (key.clone(), value.clone()))
            .collect();
        let namespace = self.namespace_mut(namespace, to);
        let fresh = Pod {
            name: metadata.name.as_str().into(),
            node,
            labels,
            owner: object.owner().map(|(kind, name)| (kind, name.into())),
            containers: running,
            declared,
            target,
            round,
        };
        let known = namespace.pods.get(metadata.uid.as_str());
        let is_same = known.is_some_and(|known| {
            known.containers == fresh.containers
                && known.declared == fresh.declared
                && known.owner == fresh.owner
                && known.node == fresh.node
                && known.target == fresh.target
                && known.labels == fresh.labels
        });
        namespace.has_changed |= !is_same;
        namespace.pods.insert(metadata.uid.as_str().into(), fresh);
    }

    pub(super) fn delete_pod(&mut self, object: &Metadata) {
        self.routing.delete(&(POD, object.namespace.clone(), object.name.clone()));

        let namespace = self.namespaces.get_mut(object.namespace.as_str());
        if let Some(namespace) = namespace
            && namespace.pods.remove(object.uid.as_str()).is_some()
        {
            namespace.has_changed = true;
        }
    }

    pub(super) fn keep_pods(&mut self, round: u32) {
        self.routing.keep(POD, round);

        for namespace in self.namespaces.values_mut() {
            let before = namespace.pods.len();
            namespace.pods.retain(|_, pod| pod.round == round);
            namespace.has_changed |= namespace.pods.len() != before;
        }
    }

    pub(super) fn put_controller(&mut self, kind: &'static str, object: &Controller, round: u32) {
        let metadata = &object.metadata;
        let Some(to) = (self.route)(&metadata.namespace) else { return };
        let Some((spec, labels)) = object.active_template(kind) else {
            return self.delete_controller(kind, metadata);
        };

        let containers = spec.images().map(|(name, image)| self.container([name, image, "", ""]));
        let containers = containers.collect();
        let template = Template { containers, target: self.target(spec, labels), round };
        let owner = (kind, metadata.name.as_str().into());

        let namespace = self.namespace_mut(&metadata.namespace, to);
        let known = namespace.templates.get(&owner);
        namespace.has_changed |= known.is_none_or(|known| {
            known.containers != template.containers || known.target != template.target
        });
        namespace.templates.insert(owner, template);
    }

    pub(super) fn delete_controller(&mut self, kind: &'static str, object: &Metadata) {
        if let Some(namespace) = self.namespaces.get_mut(object.namespace.as_str()) {
            let owner = (kind, object.name.as_str().into());
            namespace.has_changed |= namespace.templates.remove(&owner).is_some();
        }
    }

    pub(super) fn keep_controllers(&mut self, kind: &str, round: u32) {
        for namespace in self.namespaces.values_mut() {
            let before = namespace.templates.len();
            namespace
                .templates
                .retain(|owner, template| owner.0 != kind || template.round == round);
            namespace.has_changed |= namespace.templates.len() != before;
        }
    }

    pub(super) fn set_readable(&mut self, kind: &'static str, is_readable: bool) {
        let was_readable = self.readable.insert(kind, is_readable);
        if is_readable && was_readable == Some(false) {
            for namespace in self.namespaces.values_mut() {
                namespace.has_changed |= namespace.was_incomplete;
            }
        }
    }

    pub(super) fn unreadable_kinds(&self) -> Vec<&'static str> {
        let unreadable = self.readable.iter().filter(|(_, is_readable)| !**is_readable);
        unreadable.map(|(kind, _)| *kind).collect()
    }

    /// Returns true if the required watches are up to date, and each other kind was tried.
    pub(super) fn is_current(&self) -> bool {
        self.current.namespaces
            && self.current.nodes
            && self.current.pods
            && self.readable.len() == KINDS.len()
            && self.routing.has_tried_all()
    }

    /// Returns the namespaces that are due for a report, longest waiting first.
    pub(super) fn due(&self, interval: Duration) -> Vec<Box<str>> {
        let is_due = |namespace: &Namespace| {
            // A namespace has no UID until the namespace watch delivers it.
            let Some(sent_at) = namespace.sent_at.filter(|_| !namespace.uid.is_empty()) else {
                return !namespace.uid.is_empty();
            };
            let gap = REPORT_GAP + Duration::from_millis(namespace.pods.len() as u64);
            sent_at.elapsed() >= if namespace.has_changed { gap } else { interval }
        };
        let mut due: Vec<_> = self.namespaces.iter().filter(|(_, it)| is_due(it)).collect();
        due.sort_by_key(|(_, namespace)| (namespace.sent_at, namespace.to));
        due.into_iter().map(|(name, _)| name.clone()).collect()
    }

    /// Marks namespaces as reported. Later changes trigger a new report.
    pub(super) fn begin_report(&mut self, names: &[Box<str>]) {
        let is_incomplete = !self.unreadable_kinds().is_empty();
        for name in names {
            if let Some(namespace) = self.namespaces.get_mut(name) {
                (namespace.has_changed, namespace.sent_at) = (false, Some(Instant::now()));
                namespace.was_incomplete = is_incomplete;
            }
        }
    }

    /// Ends a report. If the report failed, its namespaces are marked as changed again. If it
    /// succeeded, the deleted namespaces are removed.
    pub(super) fn end_report(&mut self, names: &[Box<str>], has_arrived: bool) {
        for name in names {
            if !has_arrived && let Some(namespace) = self.namespaces.get_mut(name) {
                namespace.has_changed = true;
            } else if self.namespaces.get(name).is_some_and(|it| it.is_deleted && !it.has_changed) {
                self.namespaces.remove(name);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    const INTERVAL: Duration = Duration::from_secs(300);

    fn cluster() -> Cluster {
        let route = |name: &str| (!name.starts_with("kube-")).then_some(0);
        let mut cluster = Cluster::new(Arc::new(route), false);
        for name in ["shop", "web", "kube-system"] {
            cluster.put_namespace(metadata(name), 1);
        }
        cluster
    }

    fn metadata(name: &str) -> Metadata {
        Metadata { name: name.into(), uid: format!("uid of {name}"), ..Metadata::default() }
    }

    fn pod(namespace: &str, name: &str, image: &str) -> PodObject {
        serde_json::from_value(json!({
            "metadata": {"name": name, "namespace": namespace, "uid": name},
            "spec": {"nodeName": "n", "containers": [{"name": "c", "image": image}]},
            "status": {"containerStatuses": [{"name": "c", "containerID": "x", "imageID": "y"}]},
        }))
        .unwrap()
    }

    fn due(cluster: &Cluster) -> Vec<String> {
        let mut due: Vec<String> = cluster.due(INTERVAL).iter().map(ToString::to_string).collect();
        due.sort();
        due
    }

    fn report(cluster: &mut Cluster, has_arrived: bool) {
        let names = cluster.due(INTERVAL);
        cluster.begin_report(&names);
        cluster.end_report(&names, has_arrived);
    }

    #[test]
    fn by_default_a_pod_keeps_only_the_labels_of_its_owner() {
        for key in ["batch.kubernetes.io/job-name", "job-name", "pod-template-generation"] {
            let (mut cluster, mut pod) = (cluster(), pod("shop", "a", "a:1"));
            let owner = (key.to_owned(), "3".to_owned());
            pod.metadata.labels = Some([owner.clone(), ("app".into(), "web".into())].into());
            cluster.put_pod(&pod, 1);
            assert_eq!(*cluster.namespaces["shop"].pods["a"].labels, [owner]);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn changed_namespaces_are_due_before_unchanged_ones() {
        let mut cluster = cluster();
        assert_eq!(due(&cluster), ["shop", "web"], "each once, but not what has no route");
        report(&mut cluster, true);
        cluster.put_pod(&pod("shop", "a", "a:1"), 1);
        cluster.put_pod(&pod("kube-system", "b", "a:1"), 1);
        assert!(due(&cluster).is_empty(), "it was reported a moment ago");
        tokio::time::advance(REPORT_GAP * 2).await;
        assert_eq!(due(&cluster), ["shop"]);
        report(&mut cluster, true);
        tokio::time::advance(REPORT_GAP * 2).await;
        cluster.put_pod(&pod("shop", "a", "a:1"), 1);
        assert!(due(&cluster).is_empty(), "a pod whose containers stay is no news");
        cluster.put_pod(&pod("shop", "a", "a:2"), 1);
        report(&mut cluster, false);
        tokio::time::advance(REPORT_GAP * 2).await;
        assert_eq!(due(&cluster), ["shop"], "the report did not arrive");
        tokio::time::advance(INTERVAL).await;
        assert_eq!(due(&cluster), ["shop", "web"]);
    }

    #[tokio::test(start_paused = true)]
    async fn objects_missing_from_a_new_list_are_removed() {
        let mut cluster = cluster();
        cluster.put_pod(&pod("shop", "a", "a:1"), 1);
        cluster.put_pod(&pod("shop", "b", "a:1"), 1);
        cluster.put_pod(&pod("new", "c", "a:1"), 1);
        report(&mut cluster, true);
        cluster.put_pod(&pod("shop", "b", "a:1"), 2);
        cluster.put_pod(&pod("new", "c", "a:1"), 2);
        cluster.keep_pods(2);
        assert_eq!(cluster.namespaces["shop"].pods.len(), 1);
        cluster.put_namespace(metadata("shop"), 2);
        cluster.keep_namespaces(2);
        tokio::time::advance(REPORT_GAP * 2).await;
        assert_eq!(due(&cluster), ["shop", "web"], "the deleted one is reported as empty");
        report(&mut cluster, true);
        assert!(!cluster.namespaces.contains_key("web"));
        assert!(cluster.namespaces.contains_key("new"), "its own watch is behind that of pods");
    }
}
