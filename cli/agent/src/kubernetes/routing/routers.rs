//! Recognizes products that route to Services with objects that the agent does not read.

use crate::kubernetes::discovery::ApiGroup;

/// API groups with such objects, and their products. An API server before Kubernetes 1.27 lists no kinds.
const KNOWN_GROUPS: [(&str, &str); 12] = [
    ("apisix.apache.org", "APISIX"),
    ("configuration.konghq.com", "Kong"),
    ("gateway.solo.io", "Gloo"),
    ("getambassador.io", "Emissary"),
    ("ingress.k8s.ngrok.com", "ngrok"),
    ("ingress.v1.haproxy.org", "HAProxy"),
    ("k8s.nginx.org", "NGINX"),
    ("ngrok.k8s.ngrok.com", "ngrok"),
    ("operator.h3poteto.dev", "a controller for AWS Global Accelerator"),
    ("projectcontour.io", "Contour"),
    ("serving.knative.dev", "Knative"),
    ("traefik.containo.us", "Traefik"),
];

/// In any other group, the name of a route's kind usually ends with one of these.
const KIND_ENDINGS: [&str; 18] = [
    "apidefinition",
    "apirule",
    "gateway",
    "httpproxy",
    "httpscaledobject",
    "ingress",
    "ingressroute",
    "listener",
    "loadbalancer",
    "route",
    "routegroup",
    "serviceexport",
    "transportserver",
    "tunnel",
    "tunnelbinding",
    "virtualhost",
    "virtualserver",
    "virtualservice",
];

/// Groups whose routes the agent reads, or whose kinds only sound like routes. Subdomains are included.
const EXEMPT_GROUPS: [&str; 20] = [
    "gateway.networking.k8s.io",
    "networking.istio.io",
    "networking.k8s.io",
    "openshift.io",
    "traefik.io",
    // A cloud's own load balancer needs a node port, an endpoint group or a target group.
    "azure.com",
    "cnrm.cloud.google.com",
    "crossplane.io",
    "services.k8s.aws",
    "upbound.io",
    // These kinds route something else, such as alerts or traffic within the cluster.
    "actions.github.com",
    "awx.ansible.com",
    "cluster.x-k8s.io",
    "gateway.nginx.org",
    "grafana.integreatly.org",
    "linkerd.io",
    "logging.banzaicloud.io",
    "networking.gke.io",
    "platform.confluent.io",
    "tigera.io",
];

/// Returns the name of an installed product, or of its kind of route.
pub(super) fn find(groups: &[ApiGroup]) -> Option<String> {
    let is_installed = |name: &str| groups.iter().any(|group| group.name == name);
    let known = KNOWN_GROUPS.iter().find(|(name, _)| is_installed(name));

    let product = known.map(|(_, product)| (*product).to_owned());
    product.or_else(|| groups.iter().filter_map(route_kind).min())
}

fn route_kind(ApiGroup { name, kinds }: &ApiGroup) -> Option<String> {
    let is_within = |domain: &&str| {
        name.strip_suffix(*domain).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
    };
    if EXEMPT_GROUPS.iter().any(is_within) {
        return None;
    }

    let is_route = |kind: &&String| {
        let kind = kind.to_lowercase();
        KIND_ENDINGS.iter().any(|ending| kind.ends_with(ending))
    };
    kinds.iter().filter(is_route).min().map(|kind| format!("a {kind} of {name}"))
}
