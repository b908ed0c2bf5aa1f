//! Known exploited vulnerabilities that Alpine has not fixed.

use crate::imports::send;
use crate::notifications::receiver;
use kedge_testkit::feeds::{KEV_PATH, OVERRIDES, OVERRIDES_PATH, put};
use kedge_testkit::node::TestNode;
use serde_json::json;

const CVE: &str = "CVE-2030-0200";
const TAG: &str = "registry.example.com/shop/web:1";

/// Starts a node whose feeds have the CVE only in NVD.
async fn start() -> TestNode {
    let node = TestNode::start().await;
    let mirror = node.path("mirror");

    let packages = json!([{"pkg": {"name": "curl", "secfixes": {"8.0.0-r0": ["CVE-2030-0201"]}}}]);
    let secdb = json!({"distroversion": "v3.22", "packages": packages});
    for repository in ["main", "community"] {
        put(&mirror, &format!("secdb.alpinelinux.org/v3.22/{repository}.json"), &secdb.to_string());
    }

    let product =
        json!({"vulnerable": true, "criteria": "cpe:2.3:a:haxx:curl:8.5.0:*:*:*:*:*:*:*"});
    let record = json!({"id": CVE, "configurations": [{"nodes": [{"operator": "OR", "cpeMatch": [product]}]}]});
    let page = json!({"totalResults": 1, "vulnerabilities": [{"cve": record}]});
    put(&mirror, "services.nvd.nist.gov/rest/json/cves/2.0", &page.to_string());
    put(&mirror, OVERRIDES_PATH, OVERRIDES);

    node.sync_feeds().await;
    node
}

#[tokio::test]
async fn an_image_stops_and_is_announced_when_kev_lists_its_unfixed_vulnerability() {
    let node = start().await;
    let purl = "pkg:apk/alpine/curl@8.5.0-r0?distro=alpine-3.22.0";
    let curl = json!({"type": "library", "name": "curl", "version": "8.5.0-r0", "purl": purl});
    let sbom = json!({"bomFormat": "CycloneDX", "specVersion": "1.6", "components": [curl]});
    let digest = format!("sha256:{}", "a".repeat(64));
    let request = json!({"tags": [TAG], "digest": digest});
    let config = json!({
        "architecture": "amd64", "os": "linux", "rootfs": {"type": "layers", "diff_ids": []},
        "history": [{"created_by": "USER app", "empty_layer": true}],
    });
    let parts = [("request", &request), ("sbom", &sbom), ("config", &config)];
    send(&node.admin, "/kedge/v1/imports/images", &parts).await.ok();

    let check = format!("/v2/images/{digest}/check?tag={TAG}");
    let verdict = async || node.admin.get(&check).await.ok()["evaluations"][0].take();
    let before = verdict().await;
    assert_eq!(before["status"], "pass", "{before}");

    let (url, mut received) = receiver(&[200]).await;
    let endpoint = json!({
        "kind": "webhook", "configuration": {"description": "siem", "url": url},
        "selectors": [{"type": "user.checks.tag.vulnerabilities.update"}], "pace": {"every": "event"},
    });
    node.admin.post("/kedge/v1/notifications/endpoints", &endpoint).await.ok();

    let catalog = json!({"vulnerabilities": [{"cveID": CVE, "dateAdded": "2030-01-02"}]});
    put(&node.path("mirror"), KEV_PATH, &catalog.to_string());
    node.sync_feeds().await;

    assert_eq!(verdict().await["status"], "fail");
    let message = received.recv().await.unwrap().1.to_string();
    assert!(message.contains(CVE), "{message}");
}
