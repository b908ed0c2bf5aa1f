//! What Harbor does with reports: it shares their records among images, and blocks pulls by them.

use super::{VULNERABILITIES, admin, artifact, begin};
use kedge_app::runtime::harbor::Severities;
use kedge_testkit::image::{debian, debian_layers};
use kedge_testkit::node::TestNode;
use kedge_testkit::registry::FakeRegistry;
use serde_json::{Value, json};
use std::collections::HashMap;

/// An item's ID, package and version.
type RecordKey = [String; 3];

/// Stores reports like `toSchema` in Harbor's `pkg/scan/postprocessors/report_converters.go`.
#[derive(Default)]
struct Database {
    records: HashMap<RecordKey, Value>,
    reports: HashMap<&'static str, Vec<RecordKey>>,
}

impl Database {
    /// A later report replaces the severity of a record, and keeps its description.
    fn store(&mut self, image: &'static str, report: &Value) {
        let mut keys = Vec::new();
        for item in report["vulnerabilities"].as_array().unwrap() {
            let key = ["id", "package", "version"].map(|name| item[name].to_string());
            let record = self.records.entry(key.clone()).or_insert_with(|| item.clone());
            record["severity"] = item["severity"].clone();
            keys.push(key);
        }
        self.reports.insert(image, keys);
    }

    /// Returns the records that prevent a pull at the threshold "critical".
    fn blocking(&self, image: &str) -> Vec<&Value> {
        let records = self.reports[image].iter().map(|key| &self.records[key]);
        records.filter(|record| record["severity"] == "Critical").collect()
    }
}

/// Starts a node whose active policy has these rules for the tag `prod`, and none for other tags.
async fn with_production_rules(rules: Value) -> TestNode {
    let node =
        TestNode::start_with(|config| config.app.harbor.severities = Severities::Policy).await;
    node.sync_feeds().await;

    let mapping = |id: &str, tag: &str| {
        json!({"id": id, "name": id, "registry": "*", "repository": "*",
            "image": {"type": "tag", "value": tag}, "rule_set_ids": [id], "allowlist_ids": []})
    };
    let rule_set = |id: &str, rules: Value| json!({"id": id, "name": id, "version": "2", "artifact_type": "image", "rules": rules});
    let policy = json!({"id": "p", "name": "p", "version": "2",
        "mappings": [mapping("strict", "prod"), mapping("lenient", "*")],
        "rule_sets": [rule_set("strict", rules), rule_set("lenient", json!([]))],
        "allowlists": [], "allowlisted_images": [], "denylisted_images": []});
    node.admin.post("/v2/policies", &policy).await.ok();
    let active = json!({"policy_id": "p", "active": true});
    node.admin.put("/v2/policies/p?active=true", &active).await.ok();
    node
}

#[tokio::test]
async fn images_with_the_same_packages_keep_their_verdicts_in_both_orders() {
    let rule = json!({"id": "1", "gate": "vulnerabilities", "trigger": "package", "action": "STOP",
        "params": [{"name": "package_type", "value": "all"}]});
    let node = with_production_rules(json!([rule])).await;
    let registry = FakeRegistry::open().await;
    let harbor = admin(&node);

    let mut reports = HashMap::new();
    for tag in ["dev", "prod"] {
        let image = debian_layers().label("stage", tag).build();
        registry.push("library/app", tag, &image);
        let id = begin(&harbor, &registry, tag, &image.manifest.digest).await;
        reports.insert(tag, harbor.report(&id, VULNERABILITIES, "").await);
    }

    for order in [["dev", "prod"], ["prod", "dev"]] {
        let mut database = Database::default();
        for tag in order {
            database.store(tag, &reports[tag]);
        }

        let ids: Vec<&Value> = database.blocking("prod").iter().map(|it| &it["id"]).collect();
        let expected = ["POLICY-CVE-2030-0001", "POLICY-CVE-2030-0002", "POLICY-CVE-2030-0100"];
        assert!(expected.iter().all(|id| ids.contains(&&json!(id))), "{order:?}: {ids:?}");
        assert_eq!(database.blocking("dev"), [] as [&Value; 0], "{order:?}");
    }
}

#[tokio::test]
async fn each_image_keeps_its_own_reason() {
    let params = json!([{"name": "attribute", "value": "architecture"},
        {"name": "check", "value": "exists"}]);
    let rule = json!({"id": "1", "gate": "metadata", "trigger": "attribute", "action": "STOP",
        "params": params});
    let node = with_production_rules(json!([rule])).await;
    let registry = FakeRegistry::open().await;
    let harbor = admin(&node);

    let mut database = Database::default();
    for architecture in ["amd64", "arm64"] {
        let image = debian_layers().architecture(architecture).build();
        registry.push("library/app", "prod", &image);
        let id = begin(&harbor, &registry, "prod", &image.manifest.digest).await;
        database.store(architecture, &harbor.report(&id, VULNERABILITIES, "").await);

        let reason = database.blocking(architecture)[0]["description"].as_str().unwrap();
        assert!(reason.contains(architecture), "{reason}");
    }
}

#[tokio::test]
async fn an_advisory_is_listed_by_its_cve_with_a_score_for_the_cvss_column() {
    let node = TestNode::start().await;
    node.sync_feeds().await;
    let registry = FakeRegistry::open().await;
    let image = debian();
    registry.push("library/app", "1", &image);
    let harbor = admin(&node);

    let id = begin(&harbor, &registry, "1", &image.manifest.digest).await;
    let report = harbor.report(&id, VULNERABILITIES, "").await;

    let items = report["vulnerabilities"].as_array().unwrap();
    let item = items.iter().find(|item| item["id"] == "CVE-2030-0100").unwrap();
    assert_eq!(item["vendor_attributes"]["advisory"], "PYSEC-2030-1");
    let sources = item["vendor_attributes"]["CVSS"].as_object().unwrap();
    assert_eq!(sources.values().next().unwrap()["V3Score"], 9.8);
}

#[tokio::test]
async fn an_untrusted_certificate_fails_the_scan_with_the_remedy() {
    let node = TestNode::start().await;
    let untrusted = TestNode::start_with(|config| config.tls.self_signed = true).await;
    let harbor = admin(&node);

    let url = format!("https://{}", untrusted.node().address());
    let artifact = artifact("library/app", "1", &debian().manifest.digest);
    let body = json!({"registry": {"url": url, "authorization": ""}, "artifact": artifact});
    let media = "application/vnd.scanner.adapter.scan.request+json; version=1.0";
    let request = harbor.http.post(format!("{}/scan", harbor.base)).header("content-type", media);
    let request = request.body(body.to_string());
    let (status, _, response) = harbor.send(request).await;

    assert!(!status.is_success(), "{response}");
    assert!(response["error"]["message"].to_string().contains("--registry-cacert"), "{response}");
}

/// Harbor keeps one report for each digest.
#[tokio::test]
async fn a_scan_under_a_lenient_name_does_not_unblock_the_same_digest() {
    let rule =
        json!({"id": "1", "gate": "always", "trigger": "always", "action": "STOP", "params": []});
    let node = with_production_rules(json!([rule])).await;
    let registry = FakeRegistry::open().await;
    let harbor = admin(&node);
    let image = debian();

    for (tag, is_blocked) in [("dev", false), ("prod", true), ("dev", true)] {
        registry.push("library/app", tag, &image);
        let id = begin(&harbor, &registry, tag, &image.manifest.digest).await;
        let report = harbor.report(&id, VULNERABILITIES, "").await;
        assert_eq!(report["severity"] == "Critical", is_blocked, "{tag}: {report}");
    }
}

/// The allowlist could otherwise remove every item that blocks the image.
#[tokio::test]
async fn a_stopped_image_also_has_an_item_for_its_gap() {
    let rule = json!({"id": "1", "gate": "vulnerabilities", "trigger": "package", "action": "STOP",
        "params": [{"name": "package_type", "value": "all"}]});
    let node = with_production_rules(json!([rule])).await;
    let registry = FakeRegistry::open().await;
    let harbor = admin(&node);
    let image = debian_layers().layer(&[("app/lib.jar", b"PK\x03\x04 truncated")]).build();
    registry.push("library/app", "prod", &image);

    let id = begin(&harbor, &registry, "prod", &image.manifest.digest).await;
    let report = harbor.report(&id, VULNERABILITIES, "").await.to_string();
    assert!(report.contains("POLICY-CVE-2030-0001") && report.contains("POLICY-not_checked"));
}
