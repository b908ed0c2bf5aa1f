//! Reports match each image's findings, render in every format, and can be saved.

use kedge_testkit::image::{ImageBuilder, debian_layers, dpkg_status};
use kedge_testkit::node::TestNode;
use kedge_testkit::registry::FakeRegistry;
use reqwest::StatusCode;
use serde_json::{Value, json};

struct World {
    node: TestNode,
    registry: FakeRegistry,
    digest: String,
}

const FINDINGS: &str = "/kedge/v1/report-templates/vulnerabilities/report";

impl World {
    async fn new() -> Self {
        let node = TestNode::start().await;
        let registry = FakeRegistry::open().await;
        let login =
            json!({"registry": registry.host(), "registry_user": "u", "registry_pass": "p"});
        node.admin.post("/v2/registries?validate=false", &login).await;
        node.sync_feeds().await;
        let image = node.analyze(&registry.push("team/app", "1", &debian_layers().build())).await;
        let digest = image["image_digest"].as_str().unwrap().to_owned();
        Self { node, registry, digest }
    }

    async fn rows(&self, path: &str) -> Vec<Value> {
        let mark = if path.contains('?') { '&' } else { '?' };
        let answer = self.node.admin.get(&format!("{path}{mark}format=json")).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.text);
        answer.json()["rows"].as_array().unwrap().clone()
    }
}

fn texts(rows: &[Value], name: &str) -> Vec<String> {
    rows.iter().map(|row| row[name].as_str().unwrap_or_default().to_owned()).collect()
}

#[tokio::test]
async fn a_report_lists_the_findings_and_gaps_of_each_image() {
    let world = World::new().await;
    let admin = &world.node.admin;
    let own = admin.get(&format!("/kedge/v1/images/{}/findings", world.digest)).await.json();
    let mut own = texts(own["findings"].as_array().unwrap(), "vulnerability");
    let mut found = texts(&world.rows(FINDINGS).await, "vulnerability");
    own.sort();
    found.sort();
    assert!(own.len() == 3 && found == own, "{found:?}");

    // Reanalyzing an image does not make its findings new.
    let dates = format!("{FINDINGS}?columns=vulnerability,found");
    let (before, tag) = (world.rows(&dates).await, world.registry.host());
    let again = json!({"source": {"tag": {"pull_string": format!("{tag}/team/app:1")}}});
    let again = admin.post("/v2/images?force=true", &again).await;
    assert_eq!(again.status, StatusCode::OK, "{}", again.text);
    world.node.wait_analyzed(&world.digest).await;
    assert_eq!(world.rows(&dates).await, before);

    // An exception can apply to a single image.
    let subject = json!({"vulnerability": "CVE-2030-0001", "image": world.digest});
    let accepted = json!({"subject": subject, "reason": "r"});
    admin.post("/kedge/v1/exceptions", &accepted).await;
    assert_eq!(world.rows(FINDINGS).await.len(), 2);

    // The image has no findings, because there is no advisory data for its distribution.
    let status = dpkg_status(&[("openssl", "1.0", "")]);
    let strange = ImageBuilder::new().layer(&[
        ("etc/os-release", b"ID=strange\nVERSION_ID=1\n"),
        ("var/lib/dpkg/status", status.as_bytes()),
    ]);
    world.node.analyze(&world.registry.push("team/strange", "1", &strange.build())).await;
    let rows = world.rows(&format!("{FINDINGS}?text=strange")).await;
    assert_eq!(texts(&rows, "vulnerability"), ["unknown"], "{rows:?}");
    let columns = "vulnerability,severity,package";
    let csv = admin.get(&format!("{FINDINGS}?text=strange&format=csv&columns={columns}")).await;
    assert_eq!(csv.text.lines().nth(1), Some("unknown,,unknown"));
    assert!(rows[0]["note"].as_str().unwrap().contains("strange:1"), "{rows:?}");
    let by_id = world.rows("/kedge/v1/report-templates/images/report").await;
    assert_eq!(by_id.len(), 3, "{by_id:?}");
}

#[tokio::test]
async fn a_report_applies_corrections_and_annotations() {
    let world = World::new().await;
    let admin = &world.node.admin;
    let id = "CVE-2030-0001";
    let is_reported = async || {
        texts(&world.rows(FINDINGS).await, "vulnerability").iter().any(|found| found == id)
    };
    assert!(is_reported().await);
    let all =
        admin.get(&format!("/v2/images/{}/vuln/all?vendor_only=false", world.digest)).await.json();
    let found = all["vulnerabilities"].as_array().unwrap().iter().find(|it| it["vuln"] == id);
    let found = found.unwrap();

    let correction = json!({
        "type": "package", "description": "patched by us",
        "match": {"type": "os", "field_matches":
            [{"field_name": "package", "field_value": found["package_name"]}]},
        "replace": [{"field_name": "version", "field_value": "9999:1"}]
    });
    let made = admin.post("/v2/corrections", &correction).await.json();
    assert!(!is_reported().await);
    admin.delete(&format!("/v2/corrections/{}", made["uuid"].as_str().unwrap())).await;
    assert!(is_reported().await);

    let annotation = json!({
        "annotation": {"vulnerability_id": id, "status": "not_affected",
            "justification": "component_not_present"},
        "package_identifier": {"name": found["package_name"], "version": found["package_version"],
            "type": found["package_type"]}
    });
    let place = format!("/v2/images/{}/vuln-annotations", world.digest);
    let made = admin.post(&place, &annotation).await;
    assert_eq!(made.status, StatusCode::CREATED, "{}", made.text);
    assert!(!is_reported().await);
}

#[tokio::test]
async fn every_template_comes_in_every_format() {
    let world = World::new().await;
    let admin = &world.node.admin;
    admin.put("/kedge/v1/views/all", &json!({"filter": ""})).await;
    let list = admin.get("/kedge/v1/report-templates").await.json();
    for template in list["templates"].as_array().unwrap() {
        let name = template["name"].as_str().unwrap();
        let columns = texts_of(&template["all_columns"]);
        let view = if name == "saved-view" { "&view=all" } else { "" };
        for format in texts_of(&list["formats"]) {
            let path = format!("/kedge/v1/report-templates/{name}/report?format={format}{view}");
            for path in [path.clone(), format!("{path}&columns={}", columns.join(","))] {
                let answer = admin.get(&path).await;
                assert_eq!(answer.status, StatusCode::OK, "{path}: {}", answer.text);
                let file = answer.headers["content-disposition"].to_str().unwrap();
                assert!(file.ends_with(&format!(".{format}\"")), "{file}");
            }
        }
        let page = admin.get(&format!("/console/reports?template={name}{view}")).await;
        assert_eq!(page.status, StatusCode::OK, "{name}: {}", page.text);
    }
    let licences = world.rows("/kedge/v1/report-templates/licences/report").await;
    assert_eq!(licences[0]["licence"], "unknown", "{licences:?}");
    let exploited = world.rows("/kedge/v1/report-templates/exploited/report").await;
    assert!(exploited.is_empty(), "nothing runs: {exploited:?}");
    for (query, word) in [
        ("severity=bad", "severity"),
        ("columns=nothing", "unknown column"),
        ("format=xls", "format"),
        ("licence=MIT", "no filter"),
    ] {
        let refused = admin.get(&format!("{FINDINGS}?{query}")).await;
        assert_eq!(refused.status, StatusCode::BAD_REQUEST, "{query}");
        assert!(refused.text.contains(word), "{}", refused.text);
    }
}

fn texts_of(list: &Value) -> Vec<String> {
    list.as_array().unwrap().iter().map(|it| it.as_str().unwrap().to_owned()).collect()
}

#[tokio::test]
async fn a_saved_report_keeps_its_results() {
    let world = World::new().await;
    let admin = &world.node.admin;
    let page = "/console/reports?template=vulnerabilities&severity=low";
    let fields = [("action", "save"), ("name", "all of it"), ("schedule", "0 7 * * 1")];
    let saved = admin.submit(page, &fields).await;
    assert_eq!(saved.headers["location"], "/console/reports?done=saved", "{}", saved.text);
    let run = admin.post("/kedge/v1/reports/all%20of%20it/results", &Value::Null).await;
    assert_eq!(run.status, StatusCode::ACCEPTED, "{}", run.text);
    let id = run.json()["id"].as_str().unwrap().to_owned();
    let has_ended = |list: &Value| list["reports"][0]["runs"][0]["state"] != "running";
    let list = admin.until("/kedge/v1/reports", has_ended).await;
    let report = &list["reports"][0];
    assert_eq!(report["runs"][0]["state"], "done", "{list}");
    assert_eq!(report["filters"], json!({"severity": "low"}));
    assert!(report["next_at"].as_str().unwrap().contains("T07:00:00"), "{list}");

    let kept = format!("/kedge/v1/reports/all%20of%20it/results/{id}");
    let rows = world.rows(&kept).await;
    assert_eq!(rows.len() as u64, report["runs"][0]["row_count"].as_u64().unwrap());
    let contract = format!("/v2/reporting/scheduled-query-results/{id}");
    let page = admin.get(&contract).await.json();
    assert_eq!((&page["results"], &page["next_page"]), (&json!(rows), &json!("")), "{page}");
    assert_eq!(admin.get(&format!("{contract}?page=2")).await.json()["returned_count"], 0);
    let missing = admin.get("/v2/reporting/scheduled-query-results/0-a").await;
    assert_eq!(missing.status, StatusCode::NOT_FOUND);
    let global = contract.replace("/scheduled", "/reports/global/scheduled");
    assert_eq!(admin.get(&global).await.status, StatusCode::OK);

    for (request, word) in [
        (json!({"name": "a/b", "template": "new"}), "name"),
        (json!({"name": "images", "template": "new"}), "reserved for a report template"),
        (json!({"name": "a", "template": "old"}), "template"),
        (json!({"name": "a", "template": "new", "schedule": "now and then"}), "schedule"),
        (json!({"name": "a", "template": "new", "keep_days": 9999}), "retention"),
    ] {
        let refused = admin.post("/kedge/v1/reports", &request).await;
        assert_eq!(refused.status, StatusCode::BAD_REQUEST, "{request}");
        assert!(refused.text.contains(word), "{}", refused.text);
    }
    let deleted = admin.delete("/kedge/v1/reports/all%20of%20it").await;
    assert_eq!(deleted.status, StatusCode::NO_CONTENT, "{}", deleted.text);
    assert_eq!(admin.get(&kept).await.status, StatusCode::NOT_FOUND);
}
