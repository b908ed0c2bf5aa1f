use kedge::boot::Node;
use kedge_artifact::time::Timestamp;
use kedge_testkit::image::debian;
use kedge_testkit::node::{Client, PASSWORD, TestNode};
use kedge_testkit::registry::FakeRegistry;
use reqwest::StatusCode;
use serde_json::json;

#[tokio::test]
async fn what_was_acknowledged_is_there_after_a_restart() {
    let mut node = TestNode::start().await;
    let registry = FakeRegistry::open().await;
    node.admin.post("/v2/registries", &json!({"registry": registry.host()})).await;
    node.sync_feeds().await;
    let reference = registry.push("a", "1", &debian());
    let image = node.analyze(&reference).await;
    let digest = image["image_digest"].as_str().unwrap();
    let path = format!("/v2/images/{digest}/vuln/all");
    let before = node.admin.get(&path).await.json();
    node.restart().await;
    let after = node.admin.get(&path).await;
    assert_eq!(after.status, StatusCode::OK, "{}", after.text);
    assert_eq!(after.json(), before);
    let registries = node.admin.get("/v2/registries").await.json();
    assert_eq!(registries[0]["registry"], registry.host());
}

#[tokio::test]
async fn a_job_that_was_running_is_finished_after_a_restart() {
    let mut node = TestNode::start().await;
    let registry = FakeRegistry::open().await;
    node.admin.post("/v2/registries", &json!({"registry": registry.host()})).await;
    let reference = registry.push("a", "1", &debian());
    // The configuration is a blob too and is fetched when the image is added.
    let image = debian();
    let body = json!({"source": {"tag": {"pull_string": reference}}});
    let config = &image.blobs.last().unwrap().digest;
    let added = node.admin.post("/v2/images", &body).await;
    assert_eq!(added.status, StatusCode::OK, "{}", added.text);
    assert!(registry.served(config) > 0);
    node.restart().await;
    let image = node.wait_analyzed(&image.manifest.digest).await;
    assert_eq!(image["analysis_status"], "analyzed", "{image}");
    let events = node.admin.get("/v2/events?event_type=user.image.analysis.completed").await.json();
    assert_eq!(events["results"].as_array().unwrap().len(), 1, "once: {events}");
}

#[tokio::test]
async fn a_second_node_on_the_same_directory_is_refused() {
    let node = TestNode::start().await;
    let config = kedge::config::Config {
        data_dir: node.data_dir().to_owned(),
        listen: "127.0.0.1:0".into(),
        ..kedge::config::Config::default()
    };
    let Err(error) = Node::start(&config, None).await else {
        panic!("two nodes on one folder");
    };
    let text = format!("{error:#}");
    assert!(text.contains(&node.data_dir().display().to_string()), "{text}");
    assert!(text.contains("in use") || text.contains("another process"), "{text}");
}

#[tokio::test]
async fn a_directory_of_a_newer_version_is_refused_and_left_alone() {
    let mut node = TestNode::start().await;
    node.stop().await;
    let format = node.data_dir().join("FORMAT");
    let before = std::fs::read_to_string(&format).unwrap();
    let newer: String = before.chars().map(|c| if c.is_ascii_digit() { '9' } else { c }).collect();
    std::fs::write(&format, &newer).unwrap();
    let config = kedge::config::Config {
        data_dir: node.data_dir().to_owned(),
        listen: "127.0.0.1:0".into(),
        ..kedge::config::Config::default()
    };
    let Err(error) = Node::start(&config, None).await else {
        panic!("a newer format was opened");
    };
    let text = format!("{error:#}");
    assert!(text.contains("format 9, but this version supports up to"), "{text}");
    assert_eq!(std::fs::read_to_string(&format).unwrap(), newer);
}

#[tokio::test]
async fn health_needs_no_login_and_metrics_are_reported() {
    let node = TestNode::start().await;
    let open = node.admin.anonymous();
    for path in ["/livez", "/readyz", "/health", "/version", "/v2/version", "/metrics", "/v2"] {
        let answer = open.get(path).await;
        assert_eq!(answer.status, StatusCode::OK, "{path}: {}", answer.text);
    }
    let version = open.get("/version").await.json();
    assert_eq!(version["api"]["version"], "2");
    let metrics = open.get("/metrics").await.text;
    for name in ["kedge_raft_term", "kedge_jobs", "kedge_build_info", "kedge_http_requests"] {
        assert!(metrics.contains(name), "{name} is missing");
    }
}

#[tokio::test]
async fn an_unusable_data_directory_is_reported() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("file");
    std::fs::write(&file, b"not a folder").unwrap();
    let config = kedge::config::Config {
        data_dir: file.clone(),
        listen: "127.0.0.1:0".into(),
        ..kedge::config::Config::default()
    };
    let Err(error) = Node::start(&config, None).await else {
        panic!("a file was taken for a folder");
    };
    let text = format!("{error:#}");
    assert!(text.contains(&file.display().to_string()), "{text}");
    assert_eq!(std::fs::read(&file).unwrap(), b"not a folder");
}

#[tokio::test]
async fn a_nearly_full_disk_refuses_writes_by_name_and_reads_go_on() {
    let mut node = TestNode::start().await;
    node.stop().await;
    let mut config = node.config().clone();
    // No disk has that much free.
    config.store.disk_reserve_mib = 1 << 40;
    let full = Node::start(&config, None).await.unwrap();
    let client = node.client_of(&full);
    let entry = json!({"registry": "h.io"});
    let refused = client
        .until_answer(
            |client| {
                let entry = entry.clone();
                async move { client.post("/v2/registries?validate=false", &entry).await }
            },
            |answer| answer.status == StatusCode::INSUFFICIENT_STORAGE,
        )
        .await;
    assert!(refused.headers.contains_key("retry-after"));
    assert_eq!(client.get("/v2/registries").await.status, StatusCode::OK);
    full.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_with_a_full_disk_is_ready_to_be_read() {
    let mut node = TestNode::start().await;
    node.stop().await;
    let mut config = node.config().clone();
    // More than any disk has.
    config.store.disk_reserve_mib = 1 << 40;
    let full = Node::start(&config, None).await.unwrap();
    let client = node.client_of(&full);
    let readable = client.get("/readyz?verbose").await;
    assert_eq!(readable.status, 200, "{}", readable.text);
    let writable = client.get("/readyz/write?verbose").await;
    assert_eq!(writable.status, 503);
    assert!(writable.text.contains("[-] disk nearly full"), "{}", writable.text);
    assert_eq!(client.get("/v2/images").await.status, 200);
    full.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn at_the_disk_reserve_an_administrator_signs_in_and_revokes_access() {
    let mut node = TestNode::start().await;
    let user = json!({"username": "eve", "password": "a long password 1"});
    node.admin.post("/v2/accounts", &json!({"name": "tenant"})).await.ok();
    node.admin.post("/v2/accounts/tenant/users", &user).await.ok();
    let expires_at = Timestamp(node.node().handle().now_ms() + 86_400_000);
    let key = json!({"name": "leaked", "expires_at": expires_at});
    node.admin.post("/v2/user/api-keys", &key).await.ok();
    node.stop().await;

    let mut config = node.config().clone();
    config.store.disk_reserve_mib = 1 << 40;
    let full = Node::start(&config, None).await.unwrap();
    let admin = node.client_of(&full);
    let is_writable = |client: Client| async move { client.get("/readyz/write").await };
    admin.until_answer(is_writable, |response| response.status == 503).await;

    let login = json!({"username": "admin", "password": PASSWORD});
    admin.anonymous().post("/kedge/v1/session", &login).await.ok();
    admin.delete("/v2/user/api-keys/leaked").await.ok();
    let password = json!({"type": "password", "value": "another long password 2"});
    admin.post("/v2/accounts/tenant/users/eve/credentials", &password).await.ok();
    admin.put("/v2/accounts/tenant/state", &json!({"state": "disabled"})).await.ok();

    let enabled = admin.put("/v2/accounts/tenant/state", &json!({"state": "enabled"})).await;
    assert_eq!(enabled.status, StatusCode::INSUFFICIENT_STORAGE);
    full.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn at_the_disk_reserve_the_cache_shrinks_and_gates_work() {
    let mut node = TestNode::start().await;
    let registry = FakeRegistry::open().await;
    node.admin.post("/v2/registries", &json!({"registry": registry.host()})).await.ok();
    node.sync_feeds().await;
    let tag = registry.push("a", "1", &debian());
    let image = node.analyze(&tag).await;
    node.admin.post("/v2/policies", &kedge_testkit::policy::signed_by_release()).await.ok();
    node.stop().await;

    let mut config = node.config().clone();
    config.store.disk_reserve_mib = 1 << 40;
    let full = Node::start(&config, None).await.unwrap();

    let has_freed = || {
        let tasks = full.system().tasks().status();
        tasks.iter().any(|task| {
            task.name == "free_disk"
                && task
                    .last
                    .as_ref()
                    .is_some_and(|run| run.result.as_ref().is_ok_and(|count| *count > 0))
        })
    };
    let health = |client: Client| async move { client.get("/livez").await };
    node.client_of(&full).until_answer(health, |_| has_freed()).await;

    // No verdict is stored for this policy.
    let digest = image["image_digest"].as_str().unwrap();
    let path = format!("/v2/images/{digest}/check?tag={tag}&policy_id=signed");
    assert_eq!(node.client_of(&full).get(&path).await.ok()["evaluations"][0]["status"], "fail");

    for list in
        ["assets?verdict=stop", "findings", "query/images/by-vulnerability?vulnerability_id=CVE-1"]
    {
        let page = node.client_of(&full).get(&format!("/kedge/v1/{list}")).await.ok();
        assert!(page["warnings"].to_string().contains("may be out of date"), "{list}: {page}");
    }
    full.stop().await.unwrap();
}
