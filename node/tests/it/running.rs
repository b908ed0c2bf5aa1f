//! Agent registration, health reports and inventories.

use kedge_testkit::image::{ImageBuilder, debian};
use kedge_testkit::node::TestNode;
use kedge_testkit::registry::FakeRegistry;
use reqwest::StatusCode;
use serde_json::{Value, json};

fn registration(interval: u32) -> Value {
    json!({"registration_id": "b6b6d7ca-27ba-4f59-9ef5-1c0f0f1e2f4a", "registration_instance_id": "pod-1",
        "type": "k8s_inventory_agent", "name": "agent", "version": "1.8.0", "started_at": "2026-01-01T10:00:00Z",
        "uptime": 12.5, "username": "admin", "configuration": {"anchore": {"password": "canary-1"}},
        "cluster_name": "prod", "namespace": "anchore", "health_report_interval": interval, "new_field": 1})
}

#[tokio::test]
async fn an_agent_registers_once_and_reports() {
    let node = TestNode::start().await;
    let place = "/v2/system/integrations/registration";
    let first = node.admin.post(place, &registration(60)).await;
    assert_eq!(first.status, StatusCode::CREATED, "{}", first.text);
    let again = node.admin.post(place, &registration(60)).await;
    assert_eq!(again.status, StatusCode::OK);
    let (first, again) = (first.json(), again.json());
    assert_eq!(first["uuid"], again["uuid"]);
    assert!(first["uptime"].is_number() && !first.to_string().contains("canary"), "{first}");
    assert_eq!(first["integration_status"]["state"], "registered");
    assert_eq!(node.admin.post(place, &registration(5)).await.status, StatusCode::BAD_REQUEST);

    let uuid = first["uuid"].as_str().unwrap();
    let report = json!({"uuid": "3f2b0b5e-7d0a-4a53-8c0a-0d6f1f3b5a11", "protocol_version": 1,
        "timestamp": "2026-01-01T10:01:00Z", "uptime": 72.0, "health_report_interval": 60,
        "health_data": {"type": "k8s_inventory_agent", "version": 1, "errors": [],
            "account_k8s_inventory_reports": {"admin": {"has_errors": true, "batches": [
                {"batch_index": 1, "error": "refused"}]}}}});
    let path = format!("/v2/system/integrations/{uuid}");
    let reported = node.admin.post(&format!("{path}/health-report"), &report).await;
    assert_eq!((reported.status, reported.text.as_str()), (StatusCode::CREATED, ""));
    let known = node.admin.get(&path).await.json();
    assert_eq!(known["integration_status"]["state"], "active");
    assert_eq!(known["reported_status"]["state"], "unhealthy");
    assert_eq!((&known["uptime"], &known["accounts"]), (&json!(72.0), &json!(["admin"])));
    let degraded = node.admin.get("/v2/system/integrations?only_degraded=true").await.json();
    assert_eq!(degraded["items"].as_array().unwrap().len(), 1);
    assert_eq!(node.admin.delete(&path).await.status, StatusCode::BAD_REQUEST, "it reports");
    assert_eq!(
        node.admin.delete(&format!("{path}?force=true")).await.status,
        StatusCode::NO_CONTENT
    );
    let gone = node.admin.post(&format!("{path}/health-report"), &report).await;
    assert_eq!(gone.status, StatusCode::NOT_FOUND);
}

#[tokio::test]
async fn what_runs_is_known_by_cluster_namespace_and_image() {
    let node = TestNode::start().await;
    let registry = FakeRegistry::open().await;
    let entry = json!({"registry": registry.host()});
    node.admin.post("/v2/registries?validate=false", &entry).await;
    let image = node.analyze(&registry.push("shop/web", "1", &debian())).await;
    let digest = image["image_digest"].as_str().unwrap();
    let id = |n: u32| format!("00000000-0000-4000-8000-{n:012}");
    let namespace = |n: u32, name: &str| json!({"uid": id(n), "name": name, "labels": {"a": "b"}});
    let pod = |n: u32, of: u32| json!({"uid": id(n), "name": format!("p{n}"), "namespace_uid": id(of), "node_uid": id(9)});
    let container = |n: u32, digest: &str| {
        json!({"id": format!("containerd://{n}"), "name": "c",
        "pod_uid": id(n), "image_tag": "q.io/shop/web:1", "image_digest": digest})
    };
    let report = json!({"cluster_name": "prod", "timestamp": "2026-01-01T10:00:00Z",
        "serverVersionMetadata": {"major": "1"},
        "namespaces": [namespace(1, "shop"), namespace(2, "web")],
        "nodes": [{"uid": id(9), "name": "node-1", "arch": "amd64"}],
        "pods": [pod(11, 1), pod(12, 1), pod(13, 2)],
        "containers": [container(11, digest), container(12, digest), container(13, "")]});
    let sent = node.admin.post("/v2/kubernetes-inventory", &report).await;
    assert_eq!((sent.status, sent.text.as_str()), (StatusCode::CREATED, ""));

    let items = node.admin.get("/v2/inventories").await.json();
    assert_eq!(items["items"].as_array().unwrap().len(), 2, "one for each image and context");
    assert_eq!(items["items"][0]["context"], "prod/shop");
    for (path, key, count) in [
        ("/v2/kubernetes-namespaces?page=1", "namespaces", 2),
        ("/v2/kubernetes-nodes?page=1", "nodes", 1),
        ("/v2/kubernetes-pods?page=1&page_size=2", "pods", 2),
        ("/v2/kubernetes-pods?page=2&page_size=2", "pods", 1),
        ("/v2/kubernetes-containers?page=1", "containers", 3),
        ("/v2/ecs-containers?page=1", "containers", 0),
    ] {
        let found = node.admin.get(path).await.json();
        assert_eq!(found[key].as_array().unwrap().len(), count, "{path}: {found}");
    }
    assert_eq!(node.admin.get("/v2/kubernetes-pods").await.status, StatusCode::BAD_REQUEST);
    assert_eq!(
        node.admin.get(&format!("/v2/kubernetes-pods/{}", id(11))).await.json()["name"],
        "p11"
    );
    assert_eq!(
        node.admin.get(&format!("/v2/kubernetes-nodes/{}", id(1))).await.status,
        StatusCode::NOT_FOUND
    );

    let running = node.admin.get("/kedge/v1/running-images").await.json();
    let first = &running["images"][0];
    assert_eq!((&first["image_digest"], &first["container_count"]), (&json!(digest), &json!(2)));
    assert_eq!(
        (&first["analysis_status"], &first["is_running"]),
        (&json!("analyzed"), &json!(true))
    );
    let one = format!("/kedge/v1/running-images?image_digest={digest}&namespace=web");
    assert_eq!(node.admin.get(&one).await.json()["images"], json!([]));

    let delete = "/v2/inventories?inventory_type=kubernetes&context=prod%2Fshop";
    let reported_at = || {
        let key = (kedge_model::inventory::Runtime::Kubernetes, "prod", "shop");
        let stored = node
            .node()
            .handle()
            .read(|view| kedge_state::inventory::get(view, &"admin".into(), key));
        stored.unwrap().unwrap().last_seen
    };
    let before = reported_at();
    node.admin.delete(&format!("{delete}&image_digest={digest}")).await.ok();
    assert_eq!(reported_at(), before, "a deletion is not a report");
    assert_eq!(node.admin.delete(delete).await.status, StatusCode::NO_CONTENT);
    assert_eq!(node.admin.delete(delete).await.status, StatusCode::NOT_FOUND);
    assert_eq!(node.admin.delete("/v2/kubernetes-namespaces").await.status, StatusCode::NO_CONTENT);
    assert_eq!(node.admin.get("/v2/inventories").await.json()["items"], json!([]));
}

#[tokio::test]
async fn ecs_is_reported_whole() {
    let node = TestNode::start().await;
    let arn = |what: &str| format!("arn:aws:ecs:eu-central-1:1:{what}");
    let report = |containers: Value| {
        json!({"cluster_arn": arn("cluster/c"), "timestamp": "2026-01-01T10:00:00Z", "tasks": null,
            "services": [{"arn": arn("service/s"), "tags": {"a": "b"}}], "containers": containers})
    };
    let container = json!({"arn": arn("container/1"), "task_arn": arn("task/1"), "image_tag": "a:1", "image_digest": ""});
    let sent = node.admin.post("/v2/ecs-inventory", &report(json!([container]))).await;
    assert_eq!(sent.status, StatusCode::NO_CONTENT, "{}", sent.text);
    let containers = node.admin.get("/v2/ecs-containers?page=1").await.json();
    assert_eq!(containers["containers"][0]["context"], arn("cluster/c"));
    node.admin.post("/v2/ecs-inventory", &report(json!([]))).await;
    assert_eq!(node.admin.get("/v2/ecs-containers?page=1").await.json()["containers"], json!([]));
    assert_eq!(
        node.admin.get("/v2/ecs-services?page=1").await.json()["services"][0]["tags"]["a"],
        "b"
    );
    let empty = json!({"cluster_arn": "", "timestamp": "", "containers": []});
    assert_eq!(node.admin.post("/v2/ecs-inventory", &empty).await.status, StatusCode::BAD_REQUEST);
}

#[tokio::test]
async fn running_images_are_analyzed_automatically() {
    let node = TestNode::start_with(|config| config.work.running.analyze = true).await;
    let registry = FakeRegistry::open().await;
    let entry = json!({"registry": registry.host()});
    node.admin.post("/v2/registries?validate=false", &entry).await;
    let (image, gone) =
        (registry.push("shop/web", "1", &debian()), format!("{}/shop/gone:1", registry.host()));
    let place = "/kedge/v1/running-images/analysis";
    let known = node.admin.get(place).await.json();
    assert_eq!(known, json!({"enabled": true, "images_an_hour": 200}));

    let id = |n: u32| format!("00000000-0000-4000-8000-{n:012}");
    let container = |n: u32, image: &str| json!({"id": format!("containerd://{n}"), "name": "c", "pod_uid": id(2), "image_tag": image});
    let report = |containers: Value| {
        json!({"cluster_name": "prod", "timestamp": "2026-01-01T10:00:00Z",
            "namespaces": [{"uid": id(1), "name": "shop"}],
            "pods": [{"uid": id(2), "name": "p", "namespace_uid": id(1)}], "containers": containers})
    };
    let off = json!({"enabled": false, "images_an_hour": 1});
    assert_eq!(node.admin.put(place, &off).await.json(), off);
    let containers = report(json!([container(1, &image), container(2, &gone)]));
    let sent = node.admin.post("/v2/kubernetes-inventory", &containers).await;
    assert_eq!(sent.status, StatusCode::CREATED, "{}", sent.text);
    assert_eq!(node.admin.get("/v2/images").await.json()["items"], json!([]), "it is switched off");

    node.admin.put(place, &json!({"enabled": true, "images_an_hour": 5})).await;
    let running = node.admin.until("/kedge/v1/running-images", |running| {
        let images = running["images"].as_array().unwrap();
        images.iter().any(|it| it["image_tag"] == image && it["analysis_status"] == "analyzed")
    });
    running.await;
    let events = "/v2/events?event_type=system.image_analysis.running_image_failed";
    let observed = node.admin.until(events, |events| events["results"][0].is_object()).await;
    assert!(observed.to_string().contains("shop/gone:1"), "{observed}");
}

#[tokio::test]
async fn an_image_that_has_ended_is_in_the_history() {
    let node = TestNode::start().await;
    let registry = FakeRegistry::open().await;
    let name = |tag: &str| format!("{}/shop/web:{tag}", registry.host());
    for tag in ["1", "2", "2"] {
        let container = json!({"arn": "arn:1", "task_arn": "arn:t", "image_tag": name(tag), "image_digest": ""});
        let report = json!({"cluster_arn": "arn:aws:ecs:eu-central-1:1:cluster/c",
            "timestamp": "2026-01-01T10:00:00Z", "containers": [container]});
        let sent = node.admin.post("/v2/ecs-inventory", &report).await;
        assert_eq!(sent.status, StatusCode::NO_CONTENT, "{}", sent.text);
    }
    let rows = |list: Value| -> Value {
        let row = |it: &Value| json!([it["image_tag"], it["container_count"], it["is_running"]]);
        list["images"].as_array().unwrap().iter().map(row).collect()
    };
    let now = node.admin.get("/kedge/v1/running-images").await.json();
    assert_eq!(rows(now), json!([[name("2"), 1, true]]));
    let history = node.admin.get("/kedge/v1/running-images?history=true").await.json();
    assert_eq!(rows(history), json!([[name("2"), 1, true], [name("1"), 0, false]]));
}

#[tokio::test]
async fn unanalyzed_running_images_appear_in_reports() {
    let node = TestNode::start().await;
    let registry = FakeRegistry::open().await;
    let name = format!("{}/team/stranger:1", registry.host());
    let container =
        json!({"arn": "arn:1", "task_arn": "arn:t", "image_tag": name, "image_digest": ""});
    let report = json!({"cluster_arn": "arn:aws:ecs:eu-central-1:1:cluster/c",
        "timestamp": "2026-01-01T10:00:00Z", "containers": [container]});
    let sent = node.admin.post("/v2/ecs-inventory", &report).await;
    assert_eq!(sent.status, StatusCode::NO_CONTENT, "{}", sent.text);
    for template in ["exploited", "images", "compliance"] {
        let place = format!("/kedge/v1/report-templates/{template}/report");
        let path = format!("{place}?format=json&columns=image,containers,note");
        let found = node.admin.get(&format!("{path}&running=true")).await.json();
        let row = &found["rows"][0];
        assert_eq!((&row["image"], &row["containers"]), (&json!(name), &json!(1)), "{found}");
        assert!(row["note"].as_str().unwrap().contains("not analyzed"), "{found}");
        for other in ["running=true&repository=team/app", "running=false"] {
            let found = node.admin.get(&format!("{path}&{other}")).await.json();
            assert_eq!(found["rows"], json!([]), "{template}, {other}");
        }
    }
}

/// Reports that the namespace `shop` runs these images, by name and digest.
pub(crate) async fn report_shop(node: &TestNode, timestamp: &str, images: &[(&str, &str)]) {
    let id = |n: u32| format!("00000000-0000-4000-8000-{n:012}");
    let containers: Vec<Value> = images
        .iter()
        .enumerate()
        .map(|(n, (tag, digest))| {
            json!({"id": format!("containerd://{n}"), "name": "c", "pod_uid": id(2),
                "image_tag": tag, "image_digest": digest})
        })
        .collect();
    let report = json!({"cluster_name": "prod", "timestamp": timestamp,
        "namespaces": [{"uid": id(1), "name": "shop"}],
        "pods": [{"uid": id(2), "name": "p", "namespace_uid": id(1)}], "containers": containers});
    let sent = node.admin.post("/v2/kubernetes-inventory", &report).await;
    assert_eq!(sent.status, StatusCode::CREATED, "{}", sent.text);
}

/// Returns the running images and their container counts.
async fn running_now(node: &TestNode) -> Value {
    let list = node.admin.get("/kedge/v1/running-images").await.json();
    let row = |it: &Value| json!([it["image_tag"], it["container_count"]]);
    list["images"].as_array().unwrap().iter().map(row).collect()
}

#[tokio::test]
async fn two_agents_of_one_cluster_count_nothing_twice() {
    let node = TestNode::start().await;
    let registry = FakeRegistry::open().await;
    let name = format!("{}/shop/web:1", registry.host());
    for instance in ["pod-1", "pod-2"] {
        let mut body = registration(60);
        body["registration_instance_id"] = json!(instance);
        let known = node.admin.post("/v2/system/integrations/registration", &body).await;
        assert_eq!(known.status, StatusCode::CREATED, "{}", known.text);
        report_shop(&node, "2026-01-01T10:00:00Z", &[(name.as_str(), "")]).await;
        assert_eq!(running_now(&node).await, json!([[name, 1]]));
    }
    let agents = node.admin.get("/v2/system/integrations").await.json();
    assert_eq!(agents["items"].as_array().unwrap().len(), 2);
    // Neither agent has sent a health report yet.
    let page = node.admin.get("/console/running").await;
    assert_eq!(page.status, StatusCode::OK, "{}", page.text);
}

#[tokio::test]
async fn the_clock_of_an_agent_decides_nothing() {
    let node = TestNode::start().await;
    let registry = FakeRegistry::open().await;
    for year in ["2999", "1971"] {
        let time = format!("{year}-01-01T00:00:00Z");
        let name = format!("{}/shop/web:{year}", registry.host());
        report_shop(&node, &time, &[(name.as_str(), "")]).await;
        assert_eq!(running_now(&node).await, json!([[name, 1]]), "the last report counts");
        let list = node.admin.get("/kedge/v1/running-images").await.json();
        assert!(!list["images"][0]["last_seen"].as_str().unwrap().starts_with(year), "{list}");

        let mut body = registration(60);
        body["started_at"] = json!(time);
        let known = node.admin.post("/v2/system/integrations/registration", &body).await.json();
        let uuid = known["uuid"].as_str().unwrap();
        let health = json!({"uuid": uuid, "protocol_version": 1, "timestamp": time,
            "uptime": 72.0, "health_report_interval": 60,
            "health_data": {"type": "k8s_inventory_agent", "version": 1, "errors": []}});
        let path = format!("/v2/system/integrations/{uuid}");
        let sent = node.admin.post(&format!("{path}/health-report"), &health).await;
        assert_eq!(sent.status, StatusCode::CREATED, "{}", sent.text);
        let known = node.admin.get(&path).await.json();
        assert_eq!(known["integration_status"]["state"], "active");
        assert!(!known["last_seen"].as_str().unwrap().starts_with(year), "{known}");
    }
}

/// Starts a node with two running indexes that contain the same image. Returns the image's digest
/// and the indexes' digests.
async fn run_two_indexes() -> (TestNode, FakeRegistry, String, [String; 2]) {
    let node = TestNode::start_with(|config| config.work.running.analyze = true).await;
    let registry = FakeRegistry::open().await;
    let entry = json!({"registry": registry.host()});
    node.admin.post("/v2/registries?validate=false", &entry).await;
    let unchanged = debian();
    let arm = ImageBuilder::new().layer(&[("a", b"arm")]).architecture("arm64").build();
    registry.push("shop/web", "amd64", &unchanged);
    registry.push("shop/web", "arm64", &arm);
    let (_, first) = registry.push_index("shop/web", "1", &[&unchanged]);
    let (name, second) = registry.push_index("shop/web", "1", &[&unchanged, &arm]);
    node.analyze(&name).await;
    let both = [(name.as_str(), first.as_str()), (name.as_str(), second.as_str())];
    report_shop(&node, "2026-01-01T10:00:00Z", &both).await;
    let digest = unchanged.manifest.digest.as_str();
    let has_both = |list: &Value| {
        let images = list["images"].as_array().unwrap();
        images.iter().filter(|it| it["image_digest"] == digest).count() == 2
    };
    node.admin.until("/kedge/v1/running-images", has_both).await;
    (node, registry, digest.to_owned(), [first, second])
}

/// Returns selected fields of each running image.
async fn listed(node: &TestNode, query: &str, fields: [&str; 2]) -> Vec<Value> {
    let list = node.admin.get(&format!("/kedge/v1/running-images{query}")).await.json();
    let row = |it: &Value| json!([it[fields[0]], it[fields[1]]]);
    list["images"].as_array().unwrap().iter().map(row).collect()
}

#[tokio::test]
async fn an_image_is_found_by_both_indexes_that_run_it() {
    let (node, _registry, digest, indexes) = run_two_indexes().await;
    let found = listed(&node, "", ["image_digest", "reported_digest"]).await;
    assert!(indexes.iter().all(|index| found.contains(&json!([digest, index]))), "{found:?}");
}

#[tokio::test]
async fn a_digest_query_finds_an_image_running_under_both_indexes() {
    let (node, _registry, digest, indexes) = run_two_indexes().await;
    let fields = ["image_digest", "reported_digest"];
    let found = listed(&node, &format!("?image_digest={digest}"), fields).await;
    assert!(indexes.iter().all(|index| found.contains(&json!([digest, index]))), "{found:?}");
    let found = listed(&node, &format!("?image_digest={}", indexes[0]), fields).await;
    assert_eq!(found, [json!([digest, indexes[0]])], "an index stands for itself only");
}

/// Reports a container of an image on a node of each of these architectures.
async fn report_on(node: &TestNode, (name, digest): (&str, &str), architectures: &[&str]) {
    let id = |n: usize| format!("00000000-0000-4000-8000-{n:012}");
    let (mut nodes, mut pods, mut containers) = (Vec::new(), Vec::new(), Vec::new());
    for (i, architecture) in architectures.iter().enumerate() {
        let labels = json!({"kubernetes.io/arch": architecture, "kubernetes.io/os": "linux"});
        nodes.push(json!({"uid": id(10 + i), "name": "n", "labels": labels}));
        pods.push(
            json!({"uid": id(20 + i), "name": "p", "namespace_uid": id(1), "node_uid": id(10 + i)}),
        );
        containers.push(json!({"id": format!("containerd://{i}"), "name": "c",
            "pod_uid": id(20 + i), "image_tag": name, "image_digest": digest}));
    }
    let report = json!({"cluster_name": "prod", "timestamp": "2026-01-01T10:00:00Z",
        "namespaces": [{"uid": id(1), "name": "shop"}],
        "nodes": nodes, "pods": pods, "containers": containers});
    let sent = node.admin.post("/v2/kubernetes-inventory", &report).await;
    assert_eq!(sent.status, StatusCode::CREATED, "{}", sent.text);
}

#[tokio::test]
async fn the_index_child_for_the_node_platform_is_analyzed_and_counted() {
    let node = TestNode::start_with(|config| config.work.running.analyze = true).await;
    let registry = FakeRegistry::open().await;
    let entry = json!({"registry": registry.host()});
    node.admin.post("/v2/registries?validate=false", &entry).await;
    let amd = debian();
    let arm = ImageBuilder::new().layer(&[("a", b"arm")]).architecture("arm64").build();
    registry.push("shop/web", "amd64", &amd);
    registry.push("shop/web", "arm64", &arm);
    let (name, index) = registry.push_index("shop/web", "1", &[&amd, &arm]);
    let (amd, arm) = (amd.manifest.digest.as_str(), arm.manifest.digest.as_str());
    let (by_index, fields) = ((name.as_str(), index.as_str()), ["image_digest", "container_count"]);
    node.analyze(&name).await;

    report_on(&node, by_index, &["arm64"]).await;
    let has_arm = |list: &Value| list["images"][0]["image_digest"] == arm;
    node.admin.until("/kedge/v1/running-images", has_arm).await;
    let of_amd = format!("?image_digest={amd}");
    assert!(listed(&node, &of_amd, fields).await.is_empty(), "it is known and does not run");

    report_on(&node, by_index, &["arm64", "amd64", "arm64"]).await;
    assert_eq!(listed(&node, "", fields).await, [json!([arm, 2]), json!([amd, 1])]);
    assert_eq!(listed(&node, &of_amd, fields).await, [json!([amd, 1])]);

    report_on(&node, (name.as_str(), amd), &["arm64", "amd64", "arm64"]).await;
    assert_eq!(listed(&node, "", fields).await, [json!([amd, 3])], "its own digest is one image");
}

const DOCTOR: &str = "/kedge/v1/system/doctor";
const ASSETS_OF_TEAM: &str = "/kedge/v1/assets?team=sales";

/// Starts a node that assigns the namespace `shop` to the team `sales`.
async fn node_with_namespace_rule() -> (TestNode, FakeRegistry) {
    let node = TestNode::start_with(|config| config.work.running.analyze = true).await;
    let registry = FakeRegistry::open().await;
    node.admin.post("/v2/registries?validate=false", &json!({"registry": registry.host()})).await;

    let rules = json!({"rules": [{"team": "sales", "namespace": "shop"}]});
    node.admin.put("/kedge/v1/team-rules", &rules).await.ok();
    (node, registry)
}

async fn declare(node: &TestNode, declared: Value, unreadable_kinds: &[&str]) -> StatusCode {
    let report = json!({"cluster_name": "prod", "timestamp": "2026-01-01T10:00:00Z",
        "namespaces": [{"uid": "n", "name": "shop", "declared": declared, "unreadable_kinds": unreadable_kinds}]});
    node.admin.post("/v2/kubernetes-inventory", &report).await.status
}

#[tokio::test]
async fn a_declared_image_is_analyzed_and_has_a_team_once_it_has_run() {
    let (node, registry) = node_with_namespace_rule().await;
    let image = registry.push("shop/report", "1", &debian());
    let declared = json!([{"owner": {"kind": "CronJob", "name": "report"}, "container": "c",
        "image_tag": image, "is_template": true}]);
    declare(&node, declared.clone(), &[]).await;
    node.admin.until("/kedge/v1/assets", |page| page["row_count"] == 1).await;
    assert_eq!(node.admin.get(ASSETS_OF_TEAM).await.ok()["row_count"], 0);

    report_shop(&node, "2026-01-01T10:00:00Z", &[(&image, "")]).await;
    declare(&node, declared, &[]).await;
    node.admin.until(ASSETS_OF_TEAM, |page| page["row_count"] == 1).await;
    assert_eq!(node.admin.get("/kedge/v1/running-images").await.ok()["images"], json!([]));

    declare(&node, json!([]), &["CronJob"]).await;
    assert_eq!(node.admin.get(ASSETS_OF_TEAM).await.ok()["row_count"], 1);
    assert!(node.admin.get(DOCTOR).await.text.contains("pod templates of CronJob"));

    declare(&node, json!([]), &[]).await;
    node.admin.until(ASSETS_OF_TEAM, |page| page["row_count"] == 0).await;
    assert!(!node.admin.get(DOCTOR).await.text.contains("pod templates"));

    assert!(declare(&node, json!([]), &["CronJob"; 200]).await.is_client_error());
}

#[tokio::test]
async fn a_silent_cluster_is_named_and_its_images_keep_their_team() {
    let (node, registry) = node_with_namespace_rule().await;
    let image = registry.push("shop/web", "1", &debian());
    report_shop(&node, "2026-01-01T10:00:00Z", &[(&image, "")]).await;
    node.admin.until(ASSETS_OF_TEAM, |page| page["row_count"] == 1).await;

    // Any write expires the cached placement.
    node.config().clock_offset.add_ms(kedge_artifact::time::HOUR_MS);
    node.admin.post("/v2/accounts", &json!({"name": "other"})).await;
    node.admin.until("/kedge/v1/workloads", |page| page["row_count"] == 0).await;
    assert_eq!(node.admin.get(ASSETS_OF_TEAM).await.ok()["row_count"], 1);
    assert!(node.admin.get(DOCTOR).await.text.contains("prod of account admin has not reported"));
    assert!(node.admin.get("/console/").await.text.contains("Cluster prod has stopped reporting"));

    node.admin.delete("/v2/kubernetes-namespaces?cluster_name=prod").await;
    node.admin.until(ASSETS_OF_TEAM, |page| page["row_count"] == 0).await;
    assert!(!node.admin.get(DOCTOR).await.text.contains("has not reported"));
}

#[tokio::test]
async fn doctor_names_the_routes_that_an_agent_cannot_read() {
    let node = TestNode::start().await;
    let routing = json!({"unreadable_kinds": ["Ingress"], "routes": []});
    let report = json!({"cluster_name": "prod", "timestamp": "2026-01-01T10:00:00Z",
        "namespaces": [{"uid": "n", "name": "shop", "routing": routing}]});
    node.admin.post("/v2/kubernetes-inventory", &report).await;

    assert!(node.admin.get(DOCTOR).await.text.contains("cannot read the routes of Ingress"));
}
