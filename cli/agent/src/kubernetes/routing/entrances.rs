//! Follows load balancers and routes to the pods behind them.

use super::objects::{Facts, Frontend, Name, Parent, Reach, Route, Service};
use super::{Key, POD, Routing};
use crate::limits::SERVICE_ALIASES_MAX;
use kedge_api::kedge::triage::Exposure;
use std::collections::HashMap;

/// A way from outside the cluster to some pods of a namespace.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::kubernetes) struct Entrance {
    pub(super) exposure: Exposure,
    pub(super) description: String,
    pub(super) class: String,
    /// See [`super::Target::encode`]. Empty selects all pods.
    pub(super) selector: String,
}

/// By namespace.
type Entrances = HashMap<String, Vec<Entrance>>;

impl Entrance {
    fn new(exposure: Exposure, description: String) -> Self {
        Self { exposure, description, class: String::new(), selector: String::new() }
    }

    /// For a route that may lead to any pod of the namespace.
    fn without_selector(self, cause: &str) -> Self {
        let is_internal = self.exposure == Exposure::Internal;
        let exposure = if is_internal { Exposure::Internal } else { Exposure::Unknown };
        Self { exposure, description: format!("{} ({cause})", self.description), ..self }
    }
}

impl Routing {
    pub(in crate::kubernetes) fn entrances(&self) -> Entrances {
        let mut all = Entrances::new();
        let mut services = Vec::new();
        let mut router = self.other_router.as_deref();

        for (key, (facts, _)) in &self.objects {
            match facts {
                Facts::Route(route) => self.add_route(&mut all, key, route),
                Facts::Service(service) => services.push((key, service)),
                Facts::OtherRouter(name) => router = router.or(Some(name)),
                Facts::Gateway(_) => {}
            }
        }

        // A route comes first, because its host says more than the name of a Service.
        for ((_, namespace, name), service) in services {
            for entrance in
                Self::of_service(&format!("Service {namespace}/{name}"), service, router)
            {
                self.add(&mut all, &(namespace.clone(), name.clone()), entrance);
            }
        }
        all
    }

    fn facts(&self, kind: &'static str, (namespace, name): &Name) -> Option<&Facts> {
        Some(&self.objects.get(&(kind, namespace.clone(), name.clone()))?.0)
    }

    fn of_service(
        label: &str,
        service: &Service,
        router: Option<&str>,
    ) -> impl Iterator<Item = Entrance> {
        let own = match service.reach {
            Reach::None => None,
            Reach::LoadBalancer => Some((Exposure::Exposed, "load balancer")),
            Reach::ExternalAddress => Some((Exposure::Exposed, "external IP address")),
            Reach::InternalLoadBalancer => Some((Exposure::Internal, "internal load balancer")),
            Reach::NodePort => Some((Exposure::Unknown, "node port")),
            Reach::EndpointGroup => Some((Exposure::Unknown, "standalone endpoint group")),
            Reach::NotLocal => Some((Exposure::Unknown, "shared with other clusters")),
        };
        let own = own.map(|(exposure, way)| Entrance::new(exposure, format!("{label}, {way}")));

        let router = router.filter(|_| !service.selector.is_empty());
        let possible = router.map(|router| {
            let description =
                format!("{label}, which {router} may expose; kedge cannot read its routes");
            Entrance::new(Exposure::Unknown, description)
        });
        own.into_iter().chain(possible)
    }

    fn add_route(&self, all: &mut Entrances, (kind, namespace, name): &Key, route: &Route) {
        let mut description = match *kind {
            POD => format!("Default backend of the ingress controller in {namespace}"),
            _ => format!("{kind} {namespace}/{name}"),
        };
        description.extend(route.hosts.first().map(|host| format!(", host {host}")));
        if route.hosts.iter().any(|host| *host != route.hosts[0]) {
            description.push_str(" and others");
        }

        for parent in &route.parents {
            let entrance = self.through(parent, &description);
            route.services.iter().for_each(|service| self.add(all, service, entrance.clone()));

            if route.has_other_backend {
                let entrance = entrance.without_selector("a backend is not a Service");
                all.entry(namespace.clone()).or_default().push(entrance);
            }
        }
    }

    /// A route whose Gateway is missing counts as exposed, because the agent may lag behind.
    fn through(&self, parent: &Parent, description: &str) -> Entrance {
        let Frontend { class, is_internal } = match parent {
            Parent::Unknown => return Entrance::new(Exposure::Unknown, description.to_owned()),
            Parent::Own(frontend) => frontend.clone(),
            Parent::Gateway(name) => match self.facts("Gateway", name) {
                Some(Facts::Gateway(frontend)) => frontend.clone(),
                Some(Facts::Service(_) | Facts::Route(_) | Facts::OtherRouter(_)) | None => {
                    Frontend::default()
                }
            },
        };

        let entrance = match is_internal {
            true => {
                Entrance::new(Exposure::Internal, format!("{description}, internal load balancer"))
            }
            false => Entrance::new(Exposure::Exposed, description.to_owned()),
        };
        Entrance { class, ..entrance }
    }

    /// Adds an entrance to the pods behind a Service.
    fn add<'a>(&'a self, all: &mut Entrances, mut name: &'a Name, entrance: Entrance) {
        for _ in 0..SERVICE_ALIASES_MAX {
            let Some(Facts::Service(service)) = self.facts("Service", name) else { return };
            if let Some(target) = &service.alias_of {
                name = target;
                continue;
            }

            let entrance = match service.selector.is_empty() {
                true => entrance.without_selector("its Service has no selector"),
                false => Entrance { selector: service.selector.clone(), ..entrance },
            };
            return all.entry(name.0.clone()).or_default().push(entrance);
        }
    }
}
