//! The exposure of one pod, under the objects of each case.

use super::super::discovery;
use super::super::objects::Metadata;
use super::*;
use Exposure::{Exposed, Internal, Unknown};
use serde_json::{Value, json};

const AZURE_INTERNAL: &str = "service.beta.kubernetes.io/azure-load-balancer-internal";

/// Each object is in the namespace `shop` and has the name `web`, unless it has metadata of its own.
fn cluster(pod_spec: &Value, objects: &[(&'static str, Value)]) -> Cluster {
    let mut cluster = Cluster::new(Arc::new(|_: &str| Some(0)), false);
    cluster
        .put_namespace(Metadata { name: "shop".into(), uid: "1".into(), ..Metadata::default() }, 1);

    let labels = json!({"app": "web", "tier": "front"});
    let pod =
        json!({"metadata": {"uid": "p", "namespace": "shop", "labels": labels}, "spec": pod_spec});
    cluster.put_pod(&serde_json::from_value(pod).unwrap(), 1);

    for (kind, object) in objects {
        let mut object = object.clone();
        for (field, default) in [("namespace", "shop"), ("name", "web")] {
            let value = &mut object["metadata"][field];
            *value = value.as_str().unwrap_or(default).into();
        }
        cluster.routing.put(kind, serde_json::from_value(object).unwrap(), 1);
    }
    cluster
}

fn routes(cluster: &mut Cluster) -> Vec<KubernetesRoute> {
    cluster.update_entrances();
    of_namespace(&cluster.namespaces["shop"], &[]).routes
}

fn containers() -> Value {
    json!({"containers": [{"name": "c", "image": "web:1"}]})
}

fn exposures(objects: &[(&'static str, Value)]) -> Vec<Exposure> {
    routes(&mut cluster(&containers(), objects)).iter().map(|route| route.exposure).collect()
}

fn service(kind: &str) -> (&'static str, Value) {
    ("Service", json!({"spec": {"type": kind, "selector": {"app": "web"}}}))
}

fn ingress() -> (&'static str, Value) {
    let path = json!({"backend": {"service": {"name": "web", "port": {"number": 80}}}});
    let rule = json!({"host": "shop.example.com", "http": {"paths": [path]}});
    ("Ingress", json!({"spec": {"ingressClassName": "nginx", "rules": [rule]}}))
}

#[test]
fn an_ingress_names_its_host_class_pods_and_images() {
    let expected = KubernetesRoute {
        exposure: Exposed,
        description: "Ingress shop/web, host shop.example.com".into(),
        class: "nginx".into(),
        pod_uids: ["p".to_owned()].into(),
        images: ["web:1".to_owned()].into(),
    };
    assert_eq!(routes(&mut cluster(&containers(), &[service("ClusterIP"), ingress()])), [expected]);
}

#[test]
fn the_type_and_selector_of_a_service_decide() {
    assert_eq!(exposures(&[service("ClusterIP")]), []);
    assert_eq!(exposures(&[service("NodePort")]), [Unknown]);
    assert_eq!(exposures(&[service("LoadBalancer")]), [Exposed]);

    let selecting =
        |selector| [("Service", json!({"spec": {"type": "LoadBalancer", "selector": selector}}))];
    assert_eq!(exposures(&selecting(json!({"app": "we"}))), []);
    assert_eq!(exposures(&selecting(json!({"app": "web", "tier": "back"}))), []);
    assert_eq!(exposures(&selecting(Value::Null)), [Unknown]);
}

#[test]
fn a_public_address_overrides_an_internal_annotation() {
    for (value, address, expected) in [
        ("true", "10.1.2.3", Internal),
        ("true", "20.1.2.3", Exposed),
        ("false", "10.1.2.3", Exposed),
        ("true", "web.elb.eu-west-1.amazonaws.com", Exposed),
    ] {
        let mut balancer = service("LoadBalancer");
        balancer.1["metadata"] = json!({"annotations": {AZURE_INTERNAL: value}});
        balancer.1["status"] = json!({"loadBalancer": {"ingress": [{"ip": address}]}});
        assert_eq!(exposures(&[balancer]), [expected], "{value} {address}");
    }
}

#[test]
fn an_annotation_for_another_controller_makes_no_ingress_internal() {
    let scheme = "alb.ingress.kubernetes.io/scheme";
    for (class, key, value, expected) in [
        ("alb", scheme, "internal", Internal),
        ("nginx", scheme, "internal", Exposed),
        ("nginx", AZURE_INTERNAL, "true", Exposed),
    ] {
        let mut route = ingress();
        route.1["spec"]["ingressClassName"] = class.into();
        route.1["metadata"] = json!({"annotations": {key: value}});
        assert_eq!(exposures(&[service("ClusterIP"), route]), [expected], "{class} {key}");
    }
}

#[test]
fn routes_lead_across_namespaces() {
    let edge = json!({"namespace": "edge"});
    let spec = json!({"type": "ExternalName", "externalName": "web.shop.svc.cluster.local"});
    let mut foreign = ingress();
    foreign.1["metadata"] = edge.clone();
    let alias = ("Service", json!({"metadata": edge, "spec": spec}));
    assert_eq!(exposures(&[service("ClusterIP"), alias, foreign]), [Exposed]);

    let rules = json!([{"backendRefs": [{"name": "web", "namespace": "shop"}]}]);
    for (parent, class, expected) in [
        ("Gateway", "envoy", vec![Exposed]),
        ("Gateway", "gke-l7-rilb", vec![Internal]),
        ("Service", "envoy", Vec::new()),
    ] {
        let spec = json!({"parentRefs": [{"kind": parent, "name": "web"}], "rules": rules});
        let route = ("HTTPRoute", json!({"metadata": edge, "spec": spec}));
        let gateway = ("Gateway", json!({"metadata": edge, "spec": {"gatewayClassName": class}}));
        assert_eq!(
            exposures(&[service("ClusterIP"), route, gateway]),
            expected,
            "{parent} {class}"
        );
    }
}

#[test]
fn a_way_that_the_agent_cannot_follow_is_unknown() {
    let mut on_host = containers();
    on_host["containers"][0]["ports"] = json!([{"containerPort": 80, "hostPort": 80}]);
    assert_eq!(routes(&mut cluster(&on_host, &[]))[0].exposure, Unknown);

    let mut with_kong = cluster(&containers(), &[service("ClusterIP")]);
    with_kong.routing.other_router = Some("Kong".into());
    assert_eq!(routes(&mut with_kong)[0].exposure, Unknown);

    for kind in ["TargetGroupBinding", "EKS TargetGroupBinding", "GlobalAccelerator"] {
        let object = (kind, json!({"spec": {"serviceRef": {"name": "web"}}}));
        assert_eq!(exposures(&[service("ClusterIP"), object]), [Unknown], "{kind}");
    }
}

#[test]
fn the_arguments_of_an_ingress_controller_add_routes() {
    for (args, expected) in [
        (json!(["--default-backend-service=$(POD_NAMESPACE)/web"]), vec![Unknown]),
        (json!(["--default-backend-service", "shop/other"]), Vec::new()),
        (json!(["--tcp-services-configmap", "edge/tcp"]), vec![Unknown]),
    ] {
        let mut cluster = cluster(&containers(), &[service("ClusterIP")]);
        let pod = json!({"metadata": {"uid": "c", "name": "controller", "namespace": "shop"},
            "spec": {"containers": [{"name": "c", "image": "controller:1", "args": args}]}});
        let pod: Pod = serde_json::from_value(pod).unwrap();

        cluster.put_pod(&pod, 1);
        assert_eq!(routes(&mut cluster).iter().map(|it| it.exposure).collect::<Vec<_>>(), expected);
        cluster.delete_pod(&pod.metadata);
        assert_eq!(routes(&mut cluster), []);
    }
}

#[tokio::test(start_paused = true)]
async fn only_a_lasting_failure_makes_a_kind_unreadable() {
    let mut routing = Routing::default();
    routing.set_readable("Gateway", false);
    routing.set_readable("Ingress", true);
    routing.set_readable("Ingress", false);
    assert_eq!(routing.unreadable_kinds(), ["Gateway"]);

    tokio::time::advance(ROUTING_OUTAGE_MAX).await;
    routing.set_readable("Ingress", false);
    assert_eq!(routing.unreadable_kinds(), ["Gateway", "Ingress"]);
}

#[test]
fn a_public_address_overrides_an_internal_gateway_class() {
    let is_internal =
        |address| clouds::is_internal_gateway(&Labels::new(), "gke-l7-rilb", &[address]);
    assert_eq!(["10.1.2.3", "34.1.2.3"].map(is_internal), [true, false]);
}

#[test]
fn traefik_exposes_the_services_that_its_objects_name() {
    let route = |backend| {
        let middlewares = [json!({"name": "web"})];
        json!({"routes": [{"match": "Host(`a.example`)", "middlewares": middlewares, "services": [backend]}]})
    };

    for (kind, spec, expected) in [
        ("IngressRoute", route(json!({"name": "web"})), vec![Exposed]),
        ("IngressRouteTCP", route(json!({"name": "web", "namespace": "shop"})), vec![Exposed]),
        ("IngressRoute", route(json!({"name": "other"})), Vec::new()),
        ("IngressRoute", route(json!({"name": "web", "kind": "TraefikService"})), Vec::new()),
        ("TraefikService", json!({"weighted": {"services": [{"name": "web"}]}}), vec![Unknown]),
        ("TraefikService", json!({"mirroring": {"name": "web"}}), vec![Unknown]),
        ("Middleware", json!({"errors": {"service": {"name": "web"}}}), vec![Unknown]),
    ] {
        let object = (kind, json!({"spec": spec}));
        assert_eq!(exposures(&[service("ClusterIP"), object]), expected, "{kind} {spec}");
    }
}

#[test]
fn a_virtual_service_exposes_only_through_a_gateway() {
    for (hosts, gateways, destination, expected) in [
        (json!(["*"]), json!(["edge/public"]), "web", vec![Exposed]),
        (json!(["*"]), json!(["mesh", "public"]), "web.shop.svc.cluster.local", vec![Exposed]),
        (json!(["*"]), json!(["public"]), "other", Vec::new()),
        (json!(["*"]), json!(["public"]), "entry.example.com", vec![Unknown]),
        (json!(["web"]), json!(["mesh"]), "web", Vec::new()),
        (json!(["web"]), Value::Null, "web", Vec::new()),
        (Value::Null, Value::Null, "web", vec![Unknown]),
    ] {
        let http = json!([{"route": [{"destination": {"host": destination}}]}]);
        let spec = json!({"hosts": hosts, "gateways": gateways, "http": http});
        let object = ("VirtualService", json!({"spec": spec}));
        assert_eq!(exposures(&[service("ClusterIP"), object]), expected, "{spec}");
    }
}

#[test]
fn a_router_is_recognized_by_its_group_or_by_a_kind() {
    let find = |list: Value| routers::find(&discovery::parse(list.to_string().as_bytes()).unwrap());
    let with_kind = |group, kind| {
        let resources = [json!({"responseKind": {"kind": kind}}), json!({"resource": "other"})];
        find(
            json!({"items": [{"metadata": {"name": group}, "versions": [{"resources": resources}]}]}),
        )
    };

    assert_eq!(find(json!({"groups": [{"name": "projectcontour.io"}]})).unwrap(), "Contour");
    assert_eq!(with_kind("zalando.org", "RouteGroup").unwrap(), "a RouteGroup of zalando.org");
    assert_eq!(with_kind("zalando.org", "Stack"), None);
    assert_eq!(with_kind("config.openshift.io", "Ingress"), None);
    assert!(with_kind("notopenshift.io", "Ingress").is_some());
}
