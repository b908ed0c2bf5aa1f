//! The fields of the objects that route traffic, and what the agent keeps of them.

use super::{Key, Target, clouds};
use crate::kubernetes::objects::Pod;
use kedge_api::anchore::inventory::Labels;
use serde::Deserialize;
use serde_json::Value;

/// An object of any of the kinds. Their specs are small, and differ in the types of equal names.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Object {
    metadata: Metadata,
    spec: Value,
    status: Value,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Metadata {
    name: String,
    namespace: String,
    labels: Labels,
    annotations: Labels,
}

/// A namespace and a name.
pub(super) type Name = (String, String);

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Facts {
    Service(Service),
    Gateway(Frontend),
    Route(Route),
    /// Describes an object that may expose any Service in a way that the agent cannot follow.
    OtherRouter(&'static str),
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Service {
    /// See [`Target::encode`]. Empty if the Service's endpoints are set in another way.
    pub(super) selector: String,
    pub(super) reach: Reach,
    /// For an `ExternalName` that names a Service of this cluster.
    pub(super) alias_of: Option<Name>,
}

/// How a Service is reached from outside the cluster, apart from routes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reach {
    None,
    LoadBalancer,
    InternalLoadBalancer,
    ExternalAddress,
    NodePort,
    /// A Google load balancer outside the cluster can use it.
    EndpointGroup,
    /// A Service of another cluster can use it.
    NotLocal,
}

/// The load balancer of an Ingress or a Gateway.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Frontend {
    pub(super) class: String,
    pub(super) is_internal: bool,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Route {
    pub(super) hosts: Vec<String>,
    pub(super) parents: Vec<Parent>,
    pub(super) services: Vec<Name>,
    /// Whether a backend is not a Service, so that any pod of the namespace may be behind it.
    pub(super) has_other_backend: bool,
}

/// Where the traffic of a route comes from.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Parent {
    Own(Frontend),
    Gateway(Name),
    /// A load balancer that is not declared in the cluster, or an ingress controller.
    Unknown,
}

fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Adds the values of all fields with this name, at any depth.
fn collect<'a>(value: &'a Value, name: &str, found: &mut Vec<&'a Value>) {
    items(value).for_each(|item| collect(item, name, found));
    for (key, field) in value.as_object().into_iter().flatten() {
        found.extend((key == name).then_some(field));
        collect(field, name, found);
    }
}

fn all<'a>(value: &'a Value, name: &str) -> Vec<&'a Value> {
    let mut found = Vec::new();
    collect(value, name, &mut found);
    found
}

/// Reads the arguments that the ingress controllers for NGINX and `HAProxy` share.
pub(super) fn controller_facts(Pod { metadata, spec, .. }: &Pod) -> Option<Facts> {
    let maps = ["--tcp-services-configmap", "--udp-services-configmap", "--configmap-tcp-services"];
    if maps.iter().any(|name| spec.argument(name).is_some()) {
        return Some(Facts::OtherRouter("an ingress controller's ConfigMap"));
    }

    let (namespace, name) = spec.argument("--default-backend-service")?.split_once('/')?;
    let namespace = if namespace.starts_with("$(") { &metadata.namespace } else { namespace };
    Some(Facts::Route(Route {
        hosts: Vec::new(),
        parents: vec![Parent::Unknown],
        services: vec![(namespace.to_owned(), name.to_owned())],
        has_other_backend: false,
    }))
}

impl Object {
    pub(super) fn key(&self, kind: &'static str) -> Key {
        (kind, self.metadata.namespace.clone(), self.metadata.name.clone())
    }

    pub(super) fn facts(self, kind: &str) -> Facts {
        match kind {
            "Service" => Facts::Service(self.service()),
            "Gateway" => Facts::Gateway(self.gateway()),
            "Ingress" => Facts::Route(self.ingress()),
            "Route" => Facts::Route(self.openshift_route()),
            "TargetGroupBinding" | "EKS TargetGroupBinding" => {
                Facts::Route(self.target_group_binding())
            }
            // It gives public addresses also to internal load balancers.
            "GlobalAccelerator" => Facts::OtherRouter("a GlobalAccelerator"),
            "IngressRoute" | "IngressRouteTCP" | "IngressRouteUDP" => {
                Facts::Route(self.traefik_route(Parent::Own(self.frontend())))
            }
            "TraefikService" | "Middleware" => Facts::Route(self.traefik_route(Parent::Unknown)),
            "VirtualService" => Facts::Route(self.virtual_service()),
            _ => Facts::Route(self.gateway_route()),
        }
    }

    fn local(&self, name: &str) -> Name {
        (self.metadata.namespace.clone(), name.to_owned())
    }

    fn reference(&self, reference: &Value) -> Name {
        let namespace = reference["namespace"].as_str().unwrap_or(&self.metadata.namespace);
        (namespace.to_owned(), text(&reference["name"]).to_owned())
    }

    /// Returns the Service that a DNS name in this namespace would resolve to.
    fn service_at(&self, host: &str) -> Option<Name> {
        match host.split('.').collect::<Vec<_>>()[..] {
            [""] => None,
            [name] => Some(self.local(name)),
            [name, namespace] | [name, namespace, "svc", ..] => {
                Some((namespace.into(), name.into()))
            }
            _ => None,
        }
    }

    fn annotation(&self, key: &str) -> Option<&str> {
        self.metadata.annotations.get(key).map(String::as_str)
    }

    fn addresses(&self) -> Vec<&str> {
        let points = items(&self.status["loadBalancer"]["ingress"]);
        points.flat_map(|point| [text(&point["ip"]), text(&point["hostname"])]).collect()
    }

    fn service(&self) -> Service {
        let spec = &self.spec;
        let has_groups =
            self.annotation("cloud.google.com/neg").is_some_and(|it| it.contains("exposed_ports"));
        let is_global = self.annotation("service.cilium.io/global") == Some("true");

        let is_internal =
            clouds::is_internal_service(&self.metadata.annotations, &self.addresses());
        let reach = match text(&spec["type"]) {
            _ if items(&spec["externalIPs"]).next().is_some() => Reach::ExternalAddress,
            "LoadBalancer" if !is_internal => Reach::LoadBalancer,
            _ if has_groups => Reach::EndpointGroup,
            _ if is_global => Reach::NotLocal,
            "LoadBalancer" => Reach::InternalLoadBalancer,
            "NodePort" => Reach::NodePort,
            _ => Reach::None,
        };

        let alias_of = self.service_at(text(&spec["externalName"]));
        let selector = Labels::deserialize(&spec["selector"]).ok();
        Service { selector: Target::encode(selector.as_ref()), reach, alias_of }
    }

    fn gateway(&self) -> Frontend {
        let class = text(&self.spec["gatewayClassName"]);
        let addresses: Vec<_> =
            items(&self.status["addresses"]).map(|it| text(&it["value"])).collect();

        let infrastructure = Labels::deserialize(&self.spec["infrastructure"]["annotations"]);
        let annotations = infrastructure.unwrap_or_default();
        Frontend {
            class: class.to_owned(),
            is_internal: clouds::is_internal_gateway(&annotations, class, &addresses),
        }
    }

    fn frontend(&self) -> Frontend {
        let class = self.annotation("kubernetes.io/ingress.class");
        let class = class.unwrap_or(text(&self.spec["ingressClassName"])).to_owned();
        let is_internal =
            clouds::is_internal_ingress(&self.metadata.annotations, &class, &self.addresses());
        Frontend { class, is_internal }
    }

    fn ingress(&self) -> Route {
        let named = all(&self.spec, "service").into_iter().map(|service| text(&service["name"]));
        let mut services: Vec<Name> = named.map(|name| self.local(name)).collect();

        for (key, value) in &self.metadata.annotations {
            if key.starts_with("alb.ingress.kubernetes.io/actions.") {
                let action: Value = serde_json::from_str(value).unwrap_or_default();
                let names = ["serviceName", "ServiceName"].map(|field| all(&action, field));
                services.extend(names.into_iter().flatten().map(|name| self.local(text(name))));
            } else if key == "nginx.ingress.kubernetes.io/default-backend" {
                services.push(self.local(value));
            }
        }

        let hosts = items(&self.spec["rules"]).filter_map(|rule| rule["host"].as_str());
        Route {
            hosts: hosts.map(str::to_owned).collect(),
            parents: vec![Parent::Own(self.frontend())],
            services,
            has_other_backend: false,
        }
    }

    fn gateway_route(&self) -> Route {
        let parents =
            items(&self.spec["parentRefs"]).filter_map(|parent| match parent["kind"].as_str() {
                None | Some("Gateway") => Some(Parent::Gateway(self.reference(parent))),
                // A route of a service mesh, for traffic that is already in the cluster.
                Some("Service") => None,
                Some(_) => Some(Parent::Own(Frontend::default())),
            });

        let mirrors = all(&self.spec, "backendRef");
        let backends = all(&self.spec, "backendRefs").into_iter().flat_map(items).chain(mirrors);
        let (services, others): (Vec<_>, Vec<_>) = backends.partition(|backend| {
            matches!(backend["kind"].as_str(), None | Some("Service" | "ServiceImport"))
        });
        Route {
            hosts: items(&self.spec["hostnames"]).map(|host| text(host).to_owned()).collect(),
            parents: parents.collect(),
            services: services.into_iter().map(|service| self.reference(service)).collect(),
            has_other_backend: !others.is_empty(),
        }
    }

    fn openshift_route(&self) -> Route {
        let backends = items(&self.spec["alternateBackends"]).chain([&self.spec["to"]]);
        Route {
            hosts: self.spec["host"].as_str().map(str::to_owned).into_iter().collect(),
            parents: vec![Parent::Own(Frontend::default())],
            services: backends.map(|backend| self.local(text(&backend["name"]))).collect(),
            has_other_backend: false,
        }
    }

    /// The Services behind a `TraefikService` are found in that object.
    fn traefik_route(&self, parent: Parent) -> Route {
        let spec = &self.spec;
        let listed = ["services", "mirrors"].into_iter().flat_map(|name| all(spec, name));
        let single =
            ["service", "fallback", "mirroring"].into_iter().flat_map(|name| all(spec, name));
        let backends = listed.flat_map(items).chain(single);
        let services = backends.filter(|backend| backend["kind"] != "TraefikService");

        let rules = all(spec, "match").into_iter().map(text);
        let hosts = rules.filter_map(|rule| rule.split_once("Host(`")?.1.split('`').next());

        Route {
            hosts: hosts.map(str::to_owned).collect(),
            parents: vec![parent],
            services: services.map(|service| self.reference(service)).collect(),
            has_other_backend: false,
        }
    }

    /// Without a gateway, it applies only within the mesh. Without hosts, another one delegates to it.
    fn virtual_service(&self) -> Route {
        let hosts: Vec<_> = items(&self.spec["hosts"]).map(|host| text(host).to_owned()).collect();
        let gateways = all(&self.spec, "gateways").into_iter().flat_map(items);
        let gateways = gateways.map(text).filter(|gateway| *gateway != "mesh");
        let mut parents: Vec<_> = gateways
            .map(|gateway| Parent::Own(Frontend { class: gateway.to_owned(), is_internal: false }))
            .collect();
        parents.extend(hosts.is_empty().then_some(Parent::Unknown));

        let destinations = all(&self.spec, "host").into_iter();
        let services: Vec<_> = destinations.map(|host| self.service_at(text(host))).collect();
        Route {
            hosts,
            parents,
            has_other_backend: services.contains(&None),
            services: services.into_iter().flatten().collect(),
        }
    }

    /// AWS's controller also creates bindings for Ingresses and Services, which are read directly.
    fn target_group_binding(&self) -> Route {
        let is_stack = |key: &String| {
            key.contains(".k8s.aws/stack") || key.contains(".eks.amazonaws.com/stack")
        };
        let is_generated = self.metadata.labels.keys().any(is_stack);
        Route {
            hosts: Vec::new(),
            parents: (!is_generated).then_some(Parent::Unknown).into_iter().collect(),
            services: vec![self.local(text(&self.spec["serviceRef"]["name"]))],
            has_other_backend: false,
        }
    }
}
