//! The ways into a cluster, as its objects declare them. No connection is tested.
//!
//! `objects` has the fields of Services, Ingresses, Gateways and routes, `clouds` recognizes internal
//! load balancers, `routers` recognizes products with other routes, and `entrances` follows each
//! route to the Services behind it.

mod clouds;
mod entrances;
mod objects;
mod routers;

pub(super) use entrances::Entrance;

use super::api::Api;
use super::cluster::{Cluster, Namespace};
use super::follow::{Kind, follow};
use super::objects::Pod;
use crate::Logger;
use crate::limits::{DISCOVERY_INTERVAL, ROUTING_OUTAGE_MAX};
use crate::nodes::FailureLog;
use futures::FutureExt as _;
use futures::future::{BoxFuture, join_all};
use kedge_api::anchore::inventory::{KubernetesRoute, KubernetesRouting, Labels};
use kedge_api::kedge::triage::Exposure;
use objects::{Facts, Object};
use parking_lot::Mutex;
use serde::Deserialize;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use tokio::time::Instant;

const GATEWAY_VERSIONS: &[&str] = &["v1", "v1beta1", "v1alpha3", "v1alpha2"];

/// The name, the API path and the [`Kind::VERSIONS`] of each kind.
const KINDS: [(&str, &str, &[&str]); 18] = [
    ("Service", "api/v1/services", &[]),
    ("Ingress", "apis/networking.k8s.io/v1/ingresses", &[]),
    ("Gateway", "apis/gateway.networking.k8s.io/{}/gateways", GATEWAY_VERSIONS),
    ("HTTPRoute", "apis/gateway.networking.k8s.io/{}/httproutes", GATEWAY_VERSIONS),
    ("GRPCRoute", "apis/gateway.networking.k8s.io/{}/grpcroutes", GATEWAY_VERSIONS),
    ("TLSRoute", "apis/gateway.networking.k8s.io/{}/tlsroutes", GATEWAY_VERSIONS),
    ("TCPRoute", "apis/gateway.networking.k8s.io/{}/tcproutes", GATEWAY_VERSIONS),
    ("UDPRoute", "apis/gateway.networking.k8s.io/{}/udproutes", GATEWAY_VERSIONS),
    ("Route", "apis/route.openshift.io/{}/routes", &["v1"]),
    ("TargetGroupBinding", "apis/elbv2.k8s.aws/{}/targetgroupbindings", &["v1beta1"]),
    ("EKS TargetGroupBinding", "apis/eks.amazonaws.com/{}/targetgroupbindings", &["v1"]),
    ("GlobalAccelerator", "apis/aga.k8s.aws/{}/globalaccelerators", &["v1beta1"]),
    ("IngressRoute", "apis/traefik.io/{}/ingressroutes", &["v1alpha1"]),
    ("IngressRouteTCP", "apis/traefik.io/{}/ingressroutetcps", &["v1alpha1"]),
    ("IngressRouteUDP", "apis/traefik.io/{}/ingressrouteudps", &["v1alpha1"]),
    ("TraefikService", "apis/traefik.io/{}/traefikservices", &["v1alpha1"]),
    ("Middleware", "apis/traefik.io/{}/middlewares", &["v1alpha1"]),
    ("VirtualService", "apis/networking.istio.io/{}/virtualservices", &["v1", "v1beta1"]),
];

const DISCOVERY: &str = "APIGroup";
pub(super) const POD: &str = "Pod";

/// The kind, namespace and name of an object.
type Key = (&'static str, String, String);

#[derive(Debug, Clone, Copy)]
enum Health {
    Readable,
    NeverRead,
    FailingSince(Instant),
}

/// The objects of all namespaces, because a route can lead to a Service in another one.
#[derive(Default)]
pub(super) struct Routing {
    /// Each with the number of the list that it is from.
    objects: BTreeMap<Key, (Facts, u32)>,
    other_router: Option<String>,
    health: BTreeMap<&'static str, Health>,
    pub(super) has_changed: bool,
}

impl Routing {
    fn put(&mut self, kind: &'static str, object: Object, round: u32) {
        self.insert(object.key(kind), object.facts(kind), round);
    }

    /// Keeps the pod of an ingress controller whose arguments add routes.
    pub(super) fn put_pod(&mut self, pod: &Pod, round: u32) {
        if let Some(facts) = objects::controller_facts(pod) {
            self.insert(
                (POD, pod.metadata.namespace.clone(), pod.metadata.name.clone()),
                facts,
                round,
            );
        }
    }

    fn insert(&mut self, key: Key, facts: Facts, round: u32) {
        self.has_changed |= self.objects.get(&key).is_none_or(|(known, _)| *known != facts);
        self.objects.insert(key, (facts, round));
    }

    pub(super) fn delete(&mut self, key: &Key) {
        self.has_changed |= self.objects.remove(key).is_some();
    }

    /// Removes the objects of a kind that its latest list did not contain.
    pub(super) fn keep(&mut self, kind: &str, round: u32) {
        let count = self.objects.len();
        self.objects.retain(|key, (_, own)| key.0 != kind || *own == round);
        self.has_changed |= self.objects.len() != count;
    }

    fn set_readable(&mut self, kind: &'static str, is_readable: bool) {
        let health = match (is_readable, self.health.get(kind)) {
            (true, _) => Health::Readable,
            (false, Some(Health::Readable)) => Health::FailingSince(Instant::now()),
            (false, known) => known.copied().unwrap_or(Health::NeverRead),
        };
        self.health.insert(kind, health);
    }

    #[cfg(test)]
    pub(super) fn set_all_readable(&mut self) {
        let kinds = KINDS.iter().map(|(kind, ..)| *kind).chain([DISCOVERY]);
        kinds.for_each(|kind| self.set_readable(kind, true));
    }

    pub(super) fn has_tried_all(&self) -> bool {
        self.health.len() > KINDS.len()
    }

    pub(super) fn unreadable_kinds(&self) -> Vec<&'static str> {
        let unreadable = self.health.iter().filter(|(_, health)| match health {
            Health::Readable => false,
            Health::NeverRead => true,
            Health::FailingSince(time) => time.elapsed() >= ROUTING_OUTAGE_MAX,
        });
        unreadable.map(|(kind, _)| *kind).collect()
    }
}

/// The properties of a pod or template that decide which routes lead to it.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Target {
    /// The result of [`Self::encode`], which replicas share.
    pub(super) labels: Arc<str>,
    pub(super) is_on_host: bool,
}

impl Target {
    /// Returns a line `KEY=VALUE` for each label.
    pub(super) fn encode(labels: Option<&Labels>) -> String {
        labels.into_iter().flatten().flat_map(|(key, value)| [key, "=", value, "\n"]).collect()
    }

    fn has_labels(&self, selector: &str) -> bool {
        selector.lines().all(|label| self.labels.lines().any(|own| own == label))
    }
}

/// Returns the routes that lead to a pod or a template of the namespace.
pub(super) fn of_namespace(namespace: &Namespace, unreadable_kinds: &[&str]) -> KubernetesRouting {
    let mut members: HashMap<&Target, (Vec<&str>, Vec<&str>)> = HashMap::new();
    for (uid, pod) in &namespace.pods {
        let (pods, images) = members.entry(&pod.target).or_default();
        pods.push(uid);
        images.extend(pod.containers.iter().chain(&pod.declared).map(|it| &*it.image));
    }
    for template in namespace.templates.values() {
        let (_, images) = members.entry(&template.target).or_default();
        images.extend(template.containers.iter().map(|it| &*it.image));
    }

    let route = |entrance: &Entrance, is_behind: &dyn Fn(&Target) -> bool| {
        let behind = || members.iter().filter(|(target, _)| is_behind(target)).map(|(_, it)| it);
        KubernetesRoute {
            exposure: entrance.exposure,
            description: entrance.description.clone(),
            class: entrance.class.clone(),
            pod_uids: behind().flat_map(|(pods, _)| pods).map(|uid| (*uid).to_owned()).collect(),
            images: behind().flat_map(|(_, images)| images).map(|it| (*it).to_owned()).collect(),
        }
    };

    let on_host = Entrance {
        exposure: Exposure::Unknown,
        description: "Host network or host port".to_owned(),
        class: String::new(),
        selector: String::new(),
    };
    let selected =
        namespace.entrances.iter().map(|it| route(it, &|pod| pod.has_labels(&it.selector)));
    let routes = selected.chain([route(&on_host, &|pod| pod.is_on_host)]);

    KubernetesRouting {
        unreadable_kinds: unreadable_kinds.iter().map(|kind| (*kind).to_owned()).collect(),
        routes: routes.filter(|route| !route.images.is_empty()).collect(),
    }
}

/// An object of the kind at this index of [`KINDS`].
#[derive(Deserialize)]
#[serde(transparent)]
struct OfKind<const INDEX: usize>(Object);

impl<const INDEX: usize> Kind for OfKind<INDEX> {
    const PATH: &'static str = KINDS[INDEX].1;
    const NAME: &'static str = KINDS[INDEX].0;
    const VERSIONS: &'static [&'static str] = KINDS[INDEX].2;

    fn put(self, cluster: &mut Cluster, round: u32) {
        cluster.routing.put(Self::NAME, self.0, round);
    }

    fn delete(self, cluster: &mut Cluster) {
        cluster.routing.delete(&self.0.key(Self::NAME));
    }

    fn listed(cluster: &mut Cluster, round: u32) {
        cluster.routing.keep(Self::NAME, round);
    }

    fn set_current(cluster: &mut Cluster, is_current: bool) {
        cluster.routing.set_readable(Self::NAME, is_current);
    }
}

async fn follow_other_routers(api: &Api, cluster: &Mutex<Cluster>, logger: &Logger) {
    let mut trouble = FailureLog::new(logger, "listing the API groups");
    loop {
        match api.groups().await {
            Ok(groups) => {
                trouble.record_success();
                let router = routers::find(&groups);

                let routing = &mut cluster.lock().routing;
                routing.has_changed |= routing.other_router != router;
                routing.other_router = router;
                routing.set_readable(DISCOVERY, true);
            }
            Err(error) => {
                trouble.record_failure(&error.to_string());
                cluster.lock().routing.set_readable(DISCOVERY, false);
            }
        }
        tokio::time::sleep(DISCOVERY_INTERVAL).await;
    }
}

/// Never returns.
pub(super) async fn follow_all(api: &Api, cluster: &Mutex<Cluster>, logger: &Logger) {
    let followers: [BoxFuture<'_, ()>; KINDS.len() + 1] = [
        follow::<OfKind<0>>(api, cluster, logger).boxed(),
        follow::<OfKind<1>>(api, cluster, logger).boxed(),
        follow::<OfKind<2>>(api, cluster, logger).boxed(),
        follow::<OfKind<3>>(api, cluster, logger).boxed(),
        follow::<OfKind<4>>(api, cluster, logger).boxed(),
        follow::<OfKind<5>>(api, cluster, logger).boxed(),
        follow::<OfKind<6>>(api, cluster, logger).boxed(),
        follow::<OfKind<7>>(api, cluster, logger).boxed(),
        follow::<OfKind<8>>(api, cluster, logger).boxed(),
        follow::<OfKind<9>>(api, cluster, logger).boxed(),
        follow::<OfKind<10>>(api, cluster, logger).boxed(),
        follow::<OfKind<11>>(api, cluster, logger).boxed(),
        follow::<OfKind<12>>(api, cluster, logger).boxed(),
        follow::<OfKind<13>>(api, cluster, logger).boxed(),
        follow::<OfKind<14>>(api, cluster, logger).boxed(),
        follow::<OfKind<15>>(api, cluster, logger).boxed(),
        follow::<OfKind<16>>(api, cluster, logger).boxed(),
        follow::<OfKind<17>>(api, cluster, logger).boxed(),
        follow_other_routers(api, cluster, logger).boxed(),
    ];
    join_all(followers).await;
}

#[cfg(test)]
mod tests;
