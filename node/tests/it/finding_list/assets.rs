//! The lists of assets and workloads, whose counts must equal those of the findings.

use super::fixture::{
    Fixture, Upload, column, get, post, put, python_image, text, upload, with_python,
};
use super::{DJANGO, FLASK, REQUESTS};
use kedge_testkit::image::ImageBuilder;
use kedge_testkit::node::{Client, TestNode};
use reqwest::StatusCode;
use serde_json::{Value, json};

const SBOM: Upload<'static> =
    Upload { host: "", name: "firmware", version: "7", packages: &[REQUESTS] };

async fn assets(client: &Client, query: &str) -> Value {
    get(client, &format!("/kedge/v1/assets?{query}")).await
}

async fn workloads(client: &Client, query: &str) -> Value {
    get(client, &format!("/kedge/v1/workloads?{query}")).await
}

/// Reports pods in `prod/shop`, each with its name and the digests of its containers.
async fn report(client: &Client, pods: &[(&str, &[&str])]) {
    let pod =
        |(name, _): &(&str, &[&str])| json!({"uid": name, "name": name, "namespace_uid": "n"});
    let mut containers = Vec::new();
    for (name, digests) in pods {
        containers.extend(digests.iter().map(|digest| {
            let tag = digest.replace("sha256", "registry.invalid/other");
            json!({"id": format!("{name}-{digest}"), "name": "main", "pod_uid": name,
                "image_tag": tag, "image_digest": digest})
        }));
    }
    let report = json!({
        "cluster_name": "prod", "timestamp": "2026-01-01T10:00:00Z", "nodes": [],
        "namespaces": [{"uid": "n", "name": "shop"}],
        "pods": pods.iter().map(pod).collect::<Vec<_>>(), "containers": containers
    });
    let analysis = json!({"enabled": false, "images_an_hour": 10});
    put(client, "/kedge/v1/running-images/analysis", &analysis).await;
    post(client, "/v2/kubernetes-inventory", &report).await;
    client.until("/kedge/v1/workloads", |page| page["row_count"] != 0).await;
}

async fn assert_equals_findings(fixture: &Fixture, row: &Value, ids: &str) {
    let listed = fixture.list(&format!("asset={ids}")).await;
    assert_eq!(row["finding_count"], listed["finding_count"], "{row}");
    assert_eq!(row["findings"], listed["findings"], "{row}");
    let overdue = fixture.list(&format!("asset={ids}&overdue=true")).await;
    assert_eq!(row["overdue_count"], overdue["finding_count"], "{row}");
}

#[tokio::test]
async fn assets_are_filtered_sorted_and_counted_like_their_findings() {
    let fixture = Fixture::start().await;
    let admin = &fixture.node.admin;
    let old = fixture.add_image("shop/web", &python_image(&[REQUESTS])).await;
    let web = fixture.add_image("shop/web", &python_image(&[DJANGO, FLASK, REQUESTS])).await;
    let clean = fixture.add_image("data/etl", &python_image(&[("six", "1.0")])).await;
    let sbom = upload(admin, &SBOM).await;
    let accept = json!({"selection": {"filter": format!("asset={sbom}")}, "action": "accept",
        "scope": "asset", "reason": "isolated"});
    post(admin, "/kedge/v1/decisions", &accept).await;

    let page = assets(admin, "sort=name").await;
    assert_eq!(column(&page, "/id"), [&*clean, &*sbom, &*web]);
    assert_eq!(page["kinds"], json!({"image": 2, "source": 0, "sbom": 1}));
    assert_eq!(page["older_count"], 1);
    for (row, count) in page["rows"].as_array().unwrap().iter().zip([0, 0, 3]) {
        assert_eq!(row["finding_count"], count, "{row}");
        assert_equals_findings(&fixture, row, &text(&row["id"])).await;
    }
    for (query, expected) in [
        ("exploited=true".to_owned(), vec![&*web]),
        ("exploited=false&kind=image".to_owned(), vec![&*clean]),
        ("text=ETL".to_owned(), vec![&*clean]),
        (format!("text={}", &web[..19]), vec![&*web]),
        ("repository=shop/*&assets=all&sort=findings".to_owned(), vec![&*web, &*old]),
        ("sort=name&offset=1&limit=1".to_owned(), vec![&*sbom]),
        ("offset=18446744073709551615".to_owned(), vec![]),
    ] {
        assert_eq!(column(&assets(admin, &query).await, "/id"), expected, "{query}");
    }
    for query in ["limit=501", "verdict=fine", "base=x", "color=red"] {
        let response = admin.get(&format!("/kedge/v1/assets?{query}")).await;
        assert_eq!(response.status, StatusCode::BAD_REQUEST, "{query}");
    }
    assert_eq!(admin.get("/kedge/v1/assets?team=typo").await.status, StatusCode::NOT_FOUND);
}

#[tokio::test]
async fn an_asset_that_was_not_checked_is_not_clean() {
    let node = TestNode::start().await;
    upload(&node.admin, &SBOM).await;
    let page = assets(&node.admin, "").await;
    let row = &page["rows"][0];
    assert!(row["verdict"] == "incomplete" || row["verdict"] == "stop", "{row}");
    assert_eq!((&row["status"], &row["finding_count"]), (&json!("pending"), &Value::Null));
    assert_eq!(row["gaps"], json!(["no vulnerability data"]));
    assert_eq!(page["warnings"].as_array().unwrap().len(), 1, "{page}");
}

#[tokio::test]
async fn another_tag_keeps_the_name_and_the_verdict_of_an_image() {
    let fixture = Fixture::start().await;
    let image = python_image(&[DJANGO]);
    fixture.add_image("shop/web", &image).await;
    fixture.node.admin.until("/kedge/v1/assets", |page| page["verdicts"]["stop"] == 1).await;
    let digest = fixture.add_image("mirror/web", &image).await;
    let name = format!("{}/shop/web:1", fixture.registry.host());
    let page = assets(&fixture.node.admin, "").await;
    assert_eq!(column(&page, "/name"), [&*name]);
    assert_eq!(column(&page, "/verdict"), ["stop"]);
    assert!(text(&page["rows"][0]["other_names"][0]).ends_with("/mirror/web:1"), "{page}");
    assert_eq!(column(&fixture.list("").await, "/asset/name"), [&*name]);
    let header = fixture.node.admin.get(&format!("/console/images/{digest}")).await.text;
    assert!(header.replace("&#x2f;", "/").contains("<h1>shop/web:1"), "{header}");
}

#[tokio::test]
async fn a_workload_has_the_findings_of_all_its_images() {
    let fixture = Fixture::start().await;
    let admin = &fixture.node.admin;
    let web = fixture.add_image("shop/web", &python_image(&[DJANGO, FLASK])).await;
    let proxy = fixture.add_image("edge/proxy", &python_image(&[REQUESTS])).await;
    let unknown = format!("sha256:{}", "a".repeat(64));
    let both: &[&str] = &[&web, &proxy];
    let pods = [
        ("web-7d9f8c6b5-x2k4b", both),
        ("web-7d9f8c6b5-x2k4c", both),
        ("gateway-0", &[proxy.as_str()][..]),
        ("other", &[unknown.as_str()][..]),
    ];
    report(admin, &pods).await;

    let page = workloads(admin, "sort=name").await;
    assert_eq!(column(&page, "/name"), ["gateway", "other", "web"]);
    assert_eq!(column(&page, "/kind"), ["StatefulSet", "Pod", "Deployment"]);
    assert_eq!(page["clusters"][0]["pod_count"], 4, "{page}");
    let (other, row) = (&page["rows"][1], &page["rows"][2]);
    assert_eq!((&other["verdict"], &other["finding_count"]), (&json!("incomplete"), &Value::Null));
    assert_eq!((&row["pod_count"], &row["finding_count"]), (&json!(2), &json!(3)));
    assert_eq!(row["top_finding"]["vulnerability"], "CVE-2030-0200");
    assert_equals_findings(&fixture, row, &format!("{web},{proxy}")).await;
    for (query, expected) in [
        ("exploited=true".to_owned(), vec!["web"]),
        ("exploited=false".to_owned(), vec!["gateway"]),
        ("text=cve-2030-0300&sort=pods".to_owned(), vec!["web", "gateway"]),
        (format!("asset={web}"), vec!["web"]),
        ("cluster=staging".to_owned(), vec![]),
    ] {
        assert_eq!(column(&workloads(admin, &query).await, "/name"), expected, "{query}");
    }
    let console = admin.get("/console/running?cluster=prod").await;
    assert_eq!(console.status, StatusCode::OK, "{}", console.text);
    for part in ["3 running workloads", "StatefulSet", "Image not added"] {
        assert!(console.text.contains(part), "{part}: {}", console.text);
    }
}

#[tokio::test]
async fn a_team_member_sees_only_the_assets_and_workloads_of_the_team() {
    let fixture = Fixture::start().await;
    let admin = &fixture.node.admin;
    let web = fixture.add_image("shop/web", &python_image(&[DJANGO])).await;
    let proxy = fixture.add_image("edge/proxy", &python_image(&[REQUESTS])).await;
    upload(admin, &SBOM).await;
    let rules = json!({"rules": [{"team": "shop", "repository": "shop/*"}]});
    put(admin, "/kedge/v1/team-rules", &rules).await;
    let both: &[&str] = &[&web, &proxy];
    report(admin, &[("web", both), ("gateway", &both[1..])]).await;
    let ann = fixture.add_account("dev").await.sending("x-anchore-account", "admin");
    let member = json!({"username": "dev-owner", "role": "read-only"});
    post(admin, "/kedge/v1/teams/shop/members", &member).await;

    let page = assets(&ann, "").await;
    assert_eq!(column(&page, "/id"), [&*web]);
    assert_eq!(page["kinds"], json!({"image": 1, "source": 0, "sbom": 0}));
    assert_eq!(assets(&ann, &format!("asset={proxy}")).await["row_count"], 0);
    let page = workloads(&ann, "").await;
    assert_eq!(column(&page, "/name"), ["web"]);
    assert_eq!(page["rows"][0]["finding_count"], 1, "{page}");
    assert_eq!(page["clusters"][0]["workload_count"], 1, "{page}");
    let body = page.to_string();
    assert!(!body.contains("proxy"), "{body}");
    assert!(!body.contains(proxy.trim_start_matches("sha256:")), "{body}");
}

#[tokio::test]
async fn a_finding_shows_the_incomplete_verdict_of_its_asset() {
    let fixture = Fixture::start().await;
    let admin = &fixture.node.admin;
    let broken = ImageBuilder::new().layer(&[("app/lib.jar", b"PK\x03\x04 truncated")]);
    fixture.add_image("shop/broken", &with_python(broken, &[REQUESTS]).build()).await;
    fixture.add_image("shop/intact", &python_image(&[REQUESTS])).await;
    let is_evaluated =
        |page: &Value| (0..2).all(|i| page["rows"][i]["asset"]["verdict"].is_string());
    let page = admin.until("/kedge/v1/findings?group=asset&sort=name", is_evaluated).await;
    let verdicts = column(&page, "/asset/verdict");
    assert!(verdicts[0] == "incomplete" && verdicts[1] != "incomplete", "{page}");
    assert_eq!(verdicts, column(&assets(admin, "sort=name").await, "/verdict"));

    let report = get(admin, "/kedge/v1/report-templates/compliance/report?format=json").await;
    for row in report["rows"].as_array().unwrap() {
        let is_broken = text(&row["image"]).contains("broken");
        assert_eq!(row["note"] == "incomplete: incomplete analysis", is_broken, "{row}");
    }
    assert!(report.to_string().contains("not checked completely: 1."), "{report}");
    let history = format!("/console/images/{}/history", text(&page["rows"][0]["asset"]["id"]));
    assert!(admin.get(&history).await.text.contains("Incomplete</span></td>"));
}
