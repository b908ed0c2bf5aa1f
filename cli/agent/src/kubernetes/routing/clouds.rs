//! Recognizes load balancers that a cloud creates without a public address.

use kedge_api::anchore::inventory::Labels;
use std::net::IpAddr;

/// Annotations with the value that makes a load balancer internal. `*` is any value that is set.
const INTERNAL_ANNOTATIONS: [(&str, &str); 19] = [
    ("alb.ingress.kubernetes.io/scheme", "internal"),
    ("appgw.ingress.kubernetes.io/use-private-ip", "true"),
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
    ("kubernetes.io/ingress.class", "gce-internal"),
];

const AWS_SCHEME: &str = "service.beta.kubernetes.io/aws-load-balancer-scheme";

/// The Gateway classes of GKE's internal load balancers start with these.
const INTERNAL_CLASSES: [&str; 2] = ["gke-l7-rilb", "gke-l7-cross-regional-internal"];

/// `addresses` are those in the object's status. A public one shows that the cloud has ignored the
/// annotation, for example because it is for another cloud.
pub(super) fn is_internal<'a>(
    annotations: &Labels,
    class: &str,
    mut addresses: impl Iterator<Item = &'a str>,
) -> bool {
    let has = |(key, wanted): &(&str, &str)| {
        let value = annotations.get(*key).filter(|value| !value.is_empty());
        value.is_some_and(|value| *wanted == "*" || value.eq_ignore_ascii_case(wanted))
    };
    let is_declared = INTERNAL_ANNOTATIONS.iter().any(has)
        || INTERNAL_CLASSES.iter().any(|prefix| class.starts_with(prefix));

    // The scheme takes precedence over the older annotation.
    is_declared && !has(&(AWS_SCHEME, "internet-facing")) && !addresses.any(is_public)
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
