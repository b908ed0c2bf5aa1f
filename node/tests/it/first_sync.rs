//! A node whose first feed sync has not finished.

use kedge_testkit::image::debian;
use kedge_testkit::node::TestNode;
use kedge_testkit::registry::FakeRegistry;
use reqwest::{Method, StatusCode};
use serde_json::json;
use std::net::TcpListener;

#[tokio::test]
async fn a_partial_generation_is_shown_as_a_running_first_sync() {
    let node = TestNode::start().await;
    let registry = FakeRegistry::open().await;
    node.admin.post("/v2/registries", &json!({"registry": registry.host()})).await;
    let image = node.analyze(&registry.push("team/app", "1", &debian())).await;
    let image_page = format!("/console/images/{}", image["image_digest"].as_str().unwrap());
    // This server accepts connections but never responds, so the feed stays unfinished.
    let stalled = TcpListener::bind("127.0.0.1:0").unwrap();
    let source = json!({"base_url": format!("http://{}", stalled.local_addr().unwrap())});
    node.admin.put("/kedge/v1/feeds/drivers/debian", &source).await;
    let admin = node.admin.clone();
    let sync =
        tokio::spawn(async move { admin.call(Method::POST, "/v2/system/feeds", None).await });

    let status = node.admin.until("/kedge/v1/feeds/status", |it| it["active"].is_object()).await;
    assert_eq!(status["is_first_sync"], true, "{status}");
    let feeds = node.admin.get("/v2/system/feeds").await;
    assert!(feeds.text.contains("vulnerabilities") && !feeds.text.contains("last_full_sync"));
    for (page, text) in [
        ("/console/", "The first feed sync is running: "),
        (&image_page, "The first feed sync is running: "),
        ("/console/feeds", ">Downloading<"),
        ("/kedge/v1/system/doctor", "the first feed sync has not finished"),
    ] {
        let answer = node.admin.get(page).await;
        assert!(answer.text.contains(text), "{page}: {}", answer.text);
    }

    drop(stalled);
    sync.await.unwrap();
    let status = node.admin.until("/kedge/v1/feeds/status", |it| it["is_syncing"] == false).await;
    assert_eq!(status["is_first_sync"], false, "{status}");
    assert!(node.admin.get("/v2/system/feeds").await.text.contains("last_full_sync"));
    assert!(!node.admin.get(&image_page).await.text.contains("first feed sync"));
}

#[tokio::test]
async fn anchore_clients_get_a_stop_until_the_first_sync_has_finished() {
    let node = TestNode::start().await;
    let registry = FakeRegistry::open().await;
    node.admin.post("/v2/registries", &json!({"registry": registry.host()})).await;
    let tag = registry.push("team/app", "1", &debian());
    let image = node.analyze(&tag).await;
    let check = format!("/v2/images/{}/check?tag={tag}", image["image_digest"].as_str().unwrap());
    let newest = async |path: &str| node.admin.get(path).await.json()["evaluations"][0].clone();

    let early = newest(&check).await;
    assert_eq!((&early["status"], &early["final_action"]), (&json!("fail"), &json!("stop")));
    assert!(early["evaluation_problems"].to_string().contains("FeedsNotSyncedError"), "{early}");
    let own = newest(&format!("{check}&kedge_allow_incomplete=true")).await;
    assert_eq!(own["final_action"], "warn", "{own}");
    assert!(own["kedge_not_checked"].to_string().contains("advisory_data_missing"), "{own}");

    node.admin.call(Method::POST, "/v2/system/feeds", None).await;
    let synced = newest(&check).await;
    assert!(!synced.to_string().contains("FeedsNotSyncedError"), "{synced}");
}

#[tokio::test]
async fn a_sync_is_rejected_if_no_node_runs_syncs() {
    let node = TestNode::start_with(|config| config.work.feeds.sync = false).await;

    let response = node.admin.call(Method::POST, "/v2/system/feeds", None).await;
    assert_eq!(response.status, StatusCode::CONFLICT, "{}", response.text);
    assert!(response.text.contains("feed_sync_disabled"), "{}", response.text);

    let status = node.admin.get("/kedge/v1/feeds/status").await.json();
    assert_eq!(status["is_syncing"], false, "{status}");
}
