//! Recognizes load balancers that a cloud creates without a public address.

use kedge_api::anchore::inventory::Labels;
use std::net::IpAddr;

/// Annotations with the value that makes a Service's load balancer internal. `*` is any value that is set.
const SERVICE_ANNOTATIONS: [(&str, &str); 16] = [
    ("cloud.google.com/load-balancer-type", "internal"),
    ("networking.gke.io/load-balancer-type", "internal"),
    ("load-balancer.hetzner.cloud/disable-public-network", "true"),
    ("oci-network-load-balancer.oraclecloud.com/internal", "true"),
    ("service.beta.kubernetes.io/alibaba-cloud-loadbalancer-address-type", "intranet"),
    ("service.beta.kubernetes.io/aws-load-balancer-internal", "true"),
    ("service.beta.kubernetes.io/aws-load-balancer-internal", "0.0.0.0/0"),
    (AWS_SCHEME, "internal"),
    ("service.beta.kubernetes.io/azure-load-balancer-internal", "true"),
    ("service.beta.kubernetes.io/cce-load-balancer-internal-vpc", "true"),
    ("service.beta.kubernetes.io/do-loadbalancer-network", "internal"),
    ("service.beta.kubernetes.io/oci-load-balancer-internal", "true"),
    ("service.beta.kubernetes.io/openstack-internal-load-balancer", "true"),
    ("service.beta.kubernetes.io/scw-loadbalancer-private", "true"),
    ("service.kubernetes.io/ibm-load-balancer-cloud-provider-ip-type", "private"),
    ("service.kubernetes.io/qcloud-loadbalancer-internal-subnetid", "*"),
];

const AWS_SCHEME: &str = "service.beta.kubernetes.io/aws-load-balancer-scheme";

/// A part of the ingress class, and an annotation with its value. Other controllers ignore the annotation.
const INGRESS_ANNOTATIONS: [(&str, &str, &str); 3] = [
    ("alb", "alb.ingress.kubernetes.io/scheme", "internal"),
    ("application-gateway", "appgw.ingress.kubernetes.io/use-private-ip", "true"),
    ("gce-internal", "kubernetes.io/ingress.class", "gce-internal"),
];

/// The Gateway classes of GKE's internal load balancers start with these.
const GATEWAY_CLASSES: [&str; 2] = ["gke-l7-rilb", "gke-l7-cross-regional-internal"];

fn has(annotations: &Labels, key: &str, wanted: &str) -> bool {
    let value = annotations.get(key).filter(|value| !value.is_empty());
    value.is_some_and(|value| wanted == "*" || value.eq_ignore_ascii_case(wanted))
}

/// `addresses` are those in the object's status. They can show that the cloud has ignored the
/// annotation, for example because it is for another cloud.
pub(super) fn is_internal_service(annotations: &Labels, addresses: &[&str]) -> bool {
    let is_on_aws = addresses.iter().any(|address| address.ends_with(".amazonaws.com"));
    let applies = |(key, wanted): &(&str, &str)| {
        has(annotations, key, wanted) && (!is_on_aws || key.contains("/aws-"))
    };

    // The scheme takes precedence over the older annotation.
    SERVICE_ANNOTATIONS.iter().any(applies)
        && !has(annotations, AWS_SCHEME, "internet-facing")
        && !addresses.iter().copied().any(is_public)
}

pub(super) fn is_internal_ingress(annotations: &Labels, class: &str, addresses: &[&str]) -> bool {
    let applies = |(part, key, wanted): &(&str, &str, &str)| {
        class.contains(part) && has(annotations, key, wanted)
    };
    INGRESS_ANNOTATIONS.iter().any(applies) && !addresses.iter().copied().any(is_public)
}

/// `annotations` are those for the Service that the Gateway's controller creates.
pub(super) fn is_internal_gateway(annotations: &Labels, class: &str, addresses: &[&str]) -> bool {
    let has_internal_class = GATEWAY_CLASSES.iter().any(|prefix| class.starts_with(prefix));
    (has_internal_class && !addresses.iter().copied().any(is_public))
        || is_internal_service(annotations, addresses)
}

fn is_public(address: &str) -> bool {
    match address.parse() {
        Ok(IpAddr::V4(address)) => {
            let is_shared = matches!(address.octets(), [100, 64..=127, _, _]);
            !(address.is_private() || is_shared)
        }
        Ok(IpAddr::V6(address)) => !address.is_unique_local(),
        // A classic or application load balancer of AWS has this prefix if it is internal.
        Err(_) => address.ends_with(".elb.amazonaws.com") && !address.starts_with("internal-"),
    }
}
