//! Searches, pages and status reports must not make an incomplete or failed result look clean.

use kedge_testkit::image::{ImageBuilder, debian};
use kedge_testkit::node::TestNode;
use kedge_testkit::registry::FakeRegistry;
use reqwest::StatusCode;
use serde_json::{Value, json};

async fn start() -> (TestNode, FakeRegistry) {
    let (node, registry) = (TestNode::start().await, FakeRegistry::open().await);
    node.admin.post("/v2/registries?validate=false", &json!({"registry": registry.host()})).await;
    node.sync_feeds().await;
    (node, registry)
}

/// Adds the Debian image and returns its digest.
async fn add_debian(node: &TestNode, registry: &FakeRegistry) -> String {
    let image = node.analyze(&registry.push("team/app", "1", &debian())).await;
    image["image_digest"].as_str().unwrap().to_owned()
}

async fn page(node: &TestNode, path: &str) -> String {
    let answer = node.admin.get(&format!("/console{path}")).await;
    assert_eq!(answer.status, StatusCode::OK, "{path}: {}", answer.text);
    answer.text
}

#[tokio::test]
async fn the_console_matches_part_of_a_name_and_routes_stay_exact() {
    let (node, registry) = start().await;
    let manifest = |name: &str| json!({"name": name, "version": "1.0.0"}).to_string();
    let (short, scoped) = (manifest("jango"), manifest("@jango/core"));
    let image = kedge_testkit::image::debian_layers().layer(&[
        ("app/node_modules/jango/package.json", short.as_bytes()),
        ("app/node_modules/@jango/core/package.json", scoped.as_bytes()),
    ]);
    node.analyze(&registry.push("team/app", "1", &image.build())).await;
    assert!(page(&node, "/packages?q=jango").await.contains("3.2.0"));
    assert!(!page(&node, "/packages?q=jango&exact=yes").await.contains("3.2.0"));
    assert!(page(&node, "/packages?q=%40jango%2Fcore").await.contains("1.0.0"));
    assert!(page(&node, "/vulnerabilities?package=jango").await.contains("PYSEC-2030-1"));
    let exact = node.admin.get("/kedge/v1/packages?package=jango").await.json();
    assert_eq!(exact["packages"].as_array().unwrap().len(), 1, "{exact}");
}

#[tokio::test]
async fn accepted_findings_are_listed_as_accepted() {
    let (node, registry) = start().await;
    let digest = add_debian(&node, &registry).await;
    let form =
        page(&node, &format!("/exceptions/new?vulnerability=CVE-2030-0001&image={digest}")).await;
    assert!(form.contains(&format!("--asset {digest} --vulnerability CVE-2030-0001")), "{form}");
    let request = json!({"subject": {"vulnerability": "CVE-2030-0001"}, "reason": "unused"});
    node.admin.post("/kedge/v1/exceptions", &request).await;

    let path = "/kedge/v1/query/images/by-vulnerability?vulnerability_id=CVE-2030-0001";
    assert_eq!(node.admin.get(path).await.json()["returned_count"], 0);
    let found = node.admin.get(&format!("{path}&include_suppressed=true")).await.json();
    let package = &found["images"][0]["affected_packages"][0];
    assert_eq!(package["suppressed_by"], "accepted_risk", "{found}");
    assert_eq!(package["suppression_reason"], "accepted by admin: unused");
    for path in ["/vulnerabilities/CVE-2030-0001", "/vulnerabilities?exploited=yes"] {
        let text = page(&node, path).await;
        assert!(text.contains(">accepted</span>") && text.contains(&digest), "{text}");
    }
    for (class, count) in [("all", json!(1)), ("non-os", Value::Null)] {
        let found = node.admin.get(&format!("/v2/images/{digest}/vuln/{class}")).await.json();
        assert_eq!(found["kedge_accepted_count"], count);
    }
}

#[tokio::test]
async fn the_age_of_the_data_is_that_of_the_oldest_needed_feed() {
    let (node, registry) = start().await;
    let synced = node.admin.post("/kedge/v1/feeds/sync?driver=osv,kev", &json!({})).await;
    assert_eq!(synced.status, StatusCode::OK, "{}", synced.text);
    let oldest =
        async || node.admin.get("/kedge/v1/feeds/status").await.json()["oldest_feed"].clone();
    assert_eq!(oldest().await["feed"], "debian", "without images every feed counts");

    let metadata: &[u8] = b"Metadata-Version: 2.1\nName: Django\nVersion: 3.2.0\n";
    let python = ImageBuilder::new().layer(&[("lib/Django-3.2.0.dist-info/METADATA", metadata)]);
    node.analyze(&registry.push("team/python", "1", &python.build())).await;
    let age = oldest().await;
    assert!(age["feed"] == "osv" || age["feed"] == "kev", "{age}");

    add_debian(&node, &registry).await;
    let age = oldest().await;
    assert_eq!((&age["scope"], &age["is_stale"]), (&json!("debian:12"), &json!(false)));
    assert!(page(&node, "/").await.contains("Oldest feed: debian,"));
    assert!(page(&node, "/feeds").await.contains("oldest feed: debian, debian:12"));
}

#[tokio::test]
async fn an_uploaded_rule_for_exploited_vulnerabilities_covers_unrated_ones() {
    let (node, registry) = start().await;
    let tracker = node.path("mirror/security-tracker.debian.org/tracker/data/json");
    let unrated = std::fs::read_to_string(&tracker).unwrap().replace("high", "not yet assigned");
    std::fs::write(tracker, unrated).unwrap();
    node.sync_without_nvd().await;
    let digest = add_debian(&node, &registry).await;
    let policy = |id: &str, more: &[(&str, &str)]| {
        let fixed = [("package_type", "all"), ("known_exploited_vulnerability", "true")];
        let params: Vec<Value> = fixed
            .iter()
            .chain(more)
            .map(|(name, value)| json!({"name": name, "value": value}))
            .collect();
        let rule = json!({"id": "r", "gate": "vulnerabilities", "trigger": "package",
            "action": "STOP", "params": params});
        json!({"id": id, "name": id, "version": "2", "allowlists": [],
            "rule_sets": [{"id": "s", "name": "s", "version": "2", "rules": [rule]}],
            "mappings": [{"id": "m", "name": "m", "registry": "*", "repository": "*",
                "image": {"type": "tag", "value": "*"}, "rule_set_ids": ["s"], "allowlist_ids": []}]})
    };
    let packs = node.admin.get("/kedge/v1/policies/packs").await.json();
    let preselected = packs["packs"][0]["id"].as_str().unwrap();
    let unfixed_only = [("fix_available", "false")];
    for (id, more, action) in [("any", &[][..], "stop"), ("unfixed", &unfixed_only[..], "go")] {
        let document = policy(id, more).to_string();
        let fields = [("action", "add"), ("ready", preselected), ("document", document.as_str())];
        node.admin.submit("/console/policies", &fields).await;
        let tag = format!("{}/team/app:1", registry.host());
        let check =
            node.admin.get(&format!("/v2/images/{digest}/check?tag={tag}&policy_id={id}")).await;
        assert_eq!(check.json()["evaluations"][0]["final_action"], action, "{}", check.text);
    }
}

#[tokio::test]
async fn the_running_page_shows_the_analysis_setting() {
    let node = TestNode::start().await;
    for (offered, next) in [("analyze", "leave"), ("leave", "analyze")] {
        assert!(page(&node, "/running").await.contains(&format!("value=\"{offered}\"")));
        node.admin.submit("/console/running", &[("action", offered)]).await;
        assert!(page(&node, "/running").await.contains(&format!("value=\"{next}\"")));
    }
}
