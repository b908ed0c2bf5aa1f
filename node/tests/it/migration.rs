//! What a node does for the assets and clients that come from Anchore. `.ci/migration.sh` tests the importer.

use crate::imports::{sbom, send};
use crate::notifications::receiver;
use kedge_api::kedge::imports::SourceName;
use kedge_testkit::image::debian_layers;
use kedge_testkit::node::TestNode;
use kedge_testkit::registry::FakeRegistry;
use reqwest::{Method, StatusCode};
use serde_json::{Value, json};

const HISTORY: &str = "/kedge/v1/imports/history";
const HOLD: &str = "/kedge/v1/imports/hold";
const PASSWORD: &str = "a-long-password-4711";

/// Activates a policy with one rule that stops, and returns its record.
async fn stop_on(node: &TestNode, gate: &str, trigger: &str) -> Value {
    let rule = json!({"id": "r", "gate": gate, "trigger": trigger, "action": "STOP", "params": []});
    let document = json!({
        "id": "p", "name": "p", "version": "2",
        "rule_sets": [{"id": "s", "name": "s", "version": "2", "artifact_type": "image", "rules": [rule]}],
        "mappings": [{
            "id": "m", "name": "m", "registry": "*", "repository": "*", "image": {"type": "tag", "value": "*"},
            "rule_set_ids": ["s"], "allowlist_ids": [],
        }],
    });

    let mut record = node.admin.post("/v2/policies", &document).await.ok();
    record["active"] = json!(true);
    node.admin.put("/v2/policies/p", &record).await.ok();
    record
}

/// An image of a registry that the node knows only from a bare SBOM.
struct ImportedImage {
    node: TestNode,
    tag: String,
    digest: String,
    _registry: FakeRegistry,
}

impl ImportedImage {
    async fn start() -> Self {
        let node = TestNode::start().await;
        let registry = FakeRegistry::open().await;
        node.admin
            .post("/v2/registries?validate=false", &json!({"registry": registry.host()}))
            .await
            .ok();
        node.sync_feeds().await;

        let tag = registry.push("team/app", "1", &debian_layers().build());
        let digest = node.analyze(&tag).await["image_digest"].as_str().unwrap().to_owned();

        let request = json!({"tags": [tag], "digest": digest, "force": true});
        send(
            &node.admin,
            "/kedge/v1/imports/images",
            &[("request", &request), ("sbom", &sbom("app"))],
        )
        .await
        .ok();
        Self { node, tag, digest, _registry: registry }
    }

    async fn status(&self, more: &str) -> Value {
        let path = format!("/v2/images/{}/check?tag={}{more}", self.digest, self.tag);
        self.node.admin.get(&path).await.ok()["evaluations"][0]["status"].take()
    }
}

#[tokio::test]
async fn a_stop_rule_without_evidence_fails_until_the_image_is_added_again() {
    let image = ImportedImage::start().await;
    stop_on(&image.node, "files", "suid_or_guid_set").await;

    assert_eq!(image.status("").await, "fail");
    assert_eq!(image.status("&kedge_allow_incomplete=true").await, "pass");

    let path = format!("/v2/images/{}/check?tag={}&history=true", image.digest, image.tag);
    let history = image.node.admin.get(&path).await.ok()["evaluations"].take();
    assert_eq!([&history[0]["status"], &history[1]["status"]], ["fail", "pass"], "{history}");

    image.node.analyze(&image.tag).await;
    assert_eq!(image.status("").await, "pass");
}

#[tokio::test]
async fn a_vulnerability_rule_without_the_advisories_of_an_ecosystem_fails() {
    let node = TestNode::start().await;
    node.sync_feeds().await;

    let component = json!({"type": "library", "name": "plug", "version": "1.0.0", "purl": "pkg:hex/plug@1.0.0"});
    let sbom = json!({"bomFormat": "CycloneDX", "specVersion": "1.5", "components": [component]});
    let digest = format!("sha256:{}", "a".repeat(64));
    let request = json!({"tags": ["example.com/app:1"], "digest": digest});
    send(&node.admin, "/kedge/v1/imports/images", &[("request", &request), ("sbom", &sbom)])
        .await
        .ok();

    let mut record = stop_on(&node, "vulnerabilities", "kev_list").await;
    let path = format!("/v2/images/{digest}/check?tag=example.com/app:1");
    let verdict = node.admin.get(&path).await.ok()["evaluations"][0].take();
    assert_eq!(verdict["status"], "fail");
    assert!(
        verdict["evaluation_problems"]
            .to_string()
            .contains("until a feed has data (no advisory data"),
        "{verdict}"
    );

    record["policy"]["rule_sets"][0]["rules"][0]["action"] = json!("WARN");
    node.admin.put("/v2/policies/p", &record).await.ok();
    assert_eq!(node.admin.get(&path).await.ok()["evaluations"][0]["status"], "fail");

    record["policy"]["rule_sets"][0]["rules"][0]["gate"] = json!("always");
    record["policy"]["rule_sets"][0]["rules"][0]["trigger"] = json!("always");
    node.admin.put("/v2/policies/p", &record).await.ok();
    assert_eq!(node.admin.get(&path).await.ok()["evaluations"][0]["status"], "pass");
}

#[tokio::test]
async fn adding_an_image_again_keeps_an_sbom_that_is_enough_for_the_policy() {
    let image = ImportedImage::start().await;
    stop_on(&image.node, "always", "always").await;

    assert_eq!(image.node.analyze(&image.tag).await["kedge_analyzer_version"], Value::Null);
}

#[tokio::test]
async fn only_an_administrator_sets_dates_and_only_earlier_ones() {
    let ImportedImage { node, digest, .. } = &ImportedImage::start().await;
    let added = |time: &str| json!({"asset": digest, "added_at": time});
    let created_at =
        async || node.admin.get(&format!("/v2/images/{digest}")).await.ok()["created_at"].take();

    let user = json!({"username": "ann", "password": PASSWORD, "role": "read-write"});
    node.admin.post("/kedge/v1/accounts/admin/users", &user).await.ok();
    let refusal = node.client("ann", PASSWORD).post(HISTORY, &added("2020-01-01T00:00:00Z")).await;
    assert_eq!(refusal.status, StatusCode::FORBIDDEN);

    for (time, status) in [
        ("1970-01-01T00:00:00Z", StatusCode::BAD_REQUEST),
        ("2021-01-01T00:00:00Z", StatusCode::NO_CONTENT),
        ("2022-01-01T00:00:00Z", StatusCode::NO_CONTENT),
    ] {
        assert_eq!(node.admin.post(HISTORY, &added(time)).await.status, status, "{time}");
    }
    assert_eq!(created_at().await, "2021-01-01T00:00:00Z");
}

#[tokio::test]
async fn the_first_grant_creates_the_role_for_inventory_agents() {
    let node = TestNode::start().await;
    let user = json!({"username": "agent", "password": PASSWORD, "role": "inventory-agent"});
    node.admin.post("/kedge/v1/accounts/admin/users", &user).await.ok();

    let own = node.client("agent", PASSWORD).get("/kedge/v1/access/permissions").await.ok();
    assert_eq!(own["permissions"], json!(["syncInventory", "registerIntegration", "reportHealth"]));
}

/// Imports an image that the default policy stops.
async fn import(node: &TestNode, repository: &str, is_held: bool) {
    let digest = kedge_artifact::digest::Digest::of(repository.as_bytes()).to_string();
    if is_held {
        node.admin.post(HOLD, &json!({"asset": digest})).await.ok();
    }

    let request =
        json!({"tags": [format!("registry.example.com/{repository}:1")], "digest": digest});
    let parts = [("request", &request), ("sbom", &sbom("app"))];
    send(&node.admin, "/kedge/v1/imports/images", &parts).await.ok();
}

/// Adds a webhook, and returns its ID.
async fn webhook(node: &TestNode, url: &str, selectors: Value) -> Value {
    let body = json!({
        "kind": "webhook", "configuration": {"description": "siem", "url": url},
        "selectors": selectors, "pace": {"every": "event"},
    });
    node.admin.post("/kedge/v1/notifications/endpoints", &body).await.ok()["id"].take()
}

#[tokio::test]
async fn a_hold_withholds_only_the_events_of_its_assets() {
    let node = TestNode::start().await;
    node.sync_without_nvd().await;
    let (url, mut received) = receiver(&[200; 16]).await;
    webhook(&node, &url, json!([{"type": "*"}])).await;

    let name = SourceName { host: "h".into(), repository: "migrated".into(), revision: "1".into() };
    node.admin.post(HOLD, &json!({"asset": name.id()})).await.ok();
    let request = json!({"host": "h", "repository_name": "migrated", "revision": "1"});
    let parts = [("request", &request), ("sbom", &sbom("app"))];
    send(&node.admin, "/kedge/v1/imports/sources", &parts).await.ok();

    import(&node, "migrated", true).await;
    node.admin.until("/kedge/v1/alerts", |list| list.to_string().contains("migrated")).await;
    import(&node, "pipeline", false).await;

    // Messages leave in order.
    loop {
        let message = received.recv().await.unwrap().1;
        assert!(!message.to_string().contains("migrated"), "{message}");
        if message["type"] == kedge_model::alert::OPENED_EVENT {
            break;
        }
    }

    node.admin.call(Method::DELETE, HOLD, None).await.ok();
    let digest = kedge_artifact::digest::Digest::of(b"migrated");
    node.admin.call(Method::DELETE, &format!("/v2/images/{digest}?force=true"), None).await.ok();
    while !received.recv().await.unwrap().1.to_string().contains(&digest.to_string()) {}
}

#[tokio::test]
async fn a_view_is_not_notified_of_the_findings_of_held_assets() {
    let node = TestNode::start().await;
    node.sync_without_nvd().await;
    let (url, mut received) = receiver(&[200]).await;
    let endpoint = webhook(&node, &url, json!([])).await;
    node.admin
        .put("/kedge/v1/views/all", &json!({"filter": "", "endpoints": [endpoint]}))
        .await
        .ok();

    import(&node, "migrated", true).await;
    import(&node, "pipeline", false).await;

    let message = received.recv().await.unwrap().1.to_string();
    assert!(message.contains("pipeline"), "{message}");
    assert!(!message.contains("migrated"), "{message}");
}
