//! Concluded licenses in verdicts, reports and a release's export.

use kedge_testkit::image::debian_layers;
use kedge_testkit::node::TestNode;
use kedge_testkit::registry::FakeRegistry;
use serde_json::{Value, json};
use std::io::{Cursor, Read as _};

const VERSION: &str = "/kedge/v1/applications/shop/versions/1";
const REPORT: &str = "/kedge/v1/report-templates/licenses/report?format=json&licence=";

/// Starts a node with the release `shop 1`. Its package `pdf` names its license only in a file.
async fn start() -> (TestNode, FakeRegistry) {
    let node = TestNode::start_with(|config| config.app.organization = "Acme".to_owned()).await;
    let registry = FakeRegistry::open().await;
    node.admin
        .post("/v2/registries?validate=false", &json!({"registry": registry.host()}))
        .await
        .ok();
    node.sync_feeds().await;

    let grant = b"Copyright 2020 Paper Inc.\nUse it under the GNU Affero General Public License, version 3.";
    let image = debian_layers().layer(&[
        ("app/node_modules/pdf/package.json", br#"{"name": "pdf", "version": "1.0.0"}"#),
        ("app/node_modules/pdf/LICENSE", grant),
    ]);
    let reference = registry.push("team/app", "1", &image.build());
    node.analyze(&reference).await;

    node.admin.post("/v2/applications", &json!({"name": "shop"})).await.ok();
    node.admin.post("/v2/applications/shop/versions", &json!({"version_name": "1"})).await.ok();
    node.admin.post(&format!("{VERSION}/artifacts"), &json!({"images": [reference]})).await.ok();
    (node, registry)
}

async fn activate(node: &TestNode, document: &Value) {
    let mut record = node.admin.post("/v2/policies", document).await.ok();
    record["active"] = json!(true);
    node.admin
        .put(&format!("/v2/policies/{}", document["id"].as_str().unwrap()), &record)
        .await
        .ok();
}

fn pack() -> Value {
    serde_json::to_value(kedge_policy::packs::find("licenses").unwrap().document()).unwrap()
}

async fn await_verdict(node: &TestNode, verdict: &str) {
    let is_met = |row: &Value| row["verdict"] == verdict && row["verdict_outdated"] != true;
    node.admin.until("/kedge/v1/assets", |page| is_met(&page["rows"][0])).await;
}

async fn reported(node: &TestNode, license: &str) -> Vec<Value> {
    let report = node.admin.get(&format!("{REPORT}{license}")).await.ok();
    report["rows"].as_array().unwrap().iter().map(|row| row["package"].clone()).collect()
}

#[tokio::test]
async fn a_correction_changes_the_stored_verdict_and_the_report() {
    let (node, _registry) = start().await;
    activate(&node, &pack()).await;
    await_verdict(&node, "stop").await;
    assert_eq!(reported(&node, "AGPL").await, ["pdf"]);

    let correction = json!({
        "type": "package",
        "match": {"type": "npm", "field_matches": [{"field_name": "package", "field_value": "pdf"}]},
        "replace": [{"field_name": "license", "field_value": "LicenseRef-Paper-Commercial"}],
    });
    node.admin.post("/v2/corrections", &correction).await.ok();

    await_verdict(&node, "warn").await;
    assert_eq!(reported(&node, "AGPL").await, Vec::<Value>::new());
    assert_eq!(reported(&node, "restricted").await, ["pdf"]);

    for format in ["spdx-json", "cyclonedx-json"] {
        let sbom = node.admin.get(&format!("{VERSION}/sbom?format={format}")).await.json();
        let mut packages =
            sbom["packages"].as_array().or(sbom["components"].as_array()).unwrap().iter();

        let pdf = packages.find(|package| package["name"] == "pdf").unwrap();
        let stated = format!("{} {}", pdf["licenseConcluded"], pdf["licenses"]);
        assert!(stated.contains("LicenseRef-Paper-Commercial"), "{format}: {stated}");
    }
}

#[tokio::test]
async fn an_export_has_the_notices_and_names_the_organization() {
    let (node, _registry) = start().await;
    let archive =
        node.admin.download(&format!("{VERSION}/export?format=spdx-json&untriaged=true")).await;

    let mut archive = zip::ZipArchive::new(Cursor::new(archive)).unwrap();
    let mut read = |name: &str| {
        let mut text = String::new();
        archive.by_name(name).unwrap().read_to_string(&mut text).unwrap();
        text
    };

    let notices = read("shop-1.notices.txt");
    assert!(
        notices.contains("pdf 1.0.0 (npm)\n  License: AGPL-3.0-only\n  Copyright 2020 Paper Inc."),
        "{notices}"
    );

    let sbom: Value = serde_json::from_str(&read("shop-1.spdx.json")).unwrap();
    assert_eq!(sbom["creationInfo"]["creators"][1], "Organization: Acme");
    assert_eq!(sbom["packages"][0]["supplier"], "Organization: Acme");

    let vex: Value = serde_json::from_str(&read("shop-1.openvex.json")).unwrap();
    assert_eq!(vex["author"], "Acme");
    assert_eq!(vex["statements"][0]["status"], "under_investigation");
}

#[tokio::test]
async fn doctor_names_a_copy_of_the_old_pack() {
    let (node, _registry) = start().await;
    let mut old = pack();
    old["source_mappings"] = json!([]);
    old["rule_sets"].as_array_mut().unwrap().truncate(1);
    old["rule_sets"][0]["rules"] = json!([{
        "id": "rule-1", "gate": "licenses", "trigger": "denylist_partial_match", "action": "STOP",
        "params": [{"name": "licenses", "value": "AGPL,SSPL,OSL-"}],
    }]);
    activate(&node, &old).await;

    let diagnosis = node.admin.get("/kedge/v1/system/doctor").await;
    assert!(
        diagnosis.text.contains("passes many AGPL packages: admin/licenses"),
        "{}",
        diagnosis.text
    );
}
