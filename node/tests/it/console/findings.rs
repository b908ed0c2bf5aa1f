//! The Findings page, and the pages that show its counts.

use super::{assert_is_page, links, node_with_image, start_node};
use crate::imports::{sbom, send};
use kedge_testkit::node::TestNode;
use kedge_testkit::registry::FakeRegistry;
use reqwest::StatusCode;
use serde_json::json;

/// Starts a node with an image and an uploaded SBOM that both have CVE-2030-0001 and CVE-2030-0002.
pub(super) async fn node_with_assets() -> (TestNode, FakeRegistry) {
    let (node, registry, _) = node_with_image().await;
    let about = json!({"host": "", "repository_name": "supplier-app", "revision": "7", "contents": {"sbom": ""}});
    let parts = [("request", &about), ("sbom", &sbom("widget"))];
    let added = send(&node.admin, "/kedge/v1/imports/sources", &parts).await;
    assert_eq!(added.status, StatusCode::OK, "{}", added.text);
    node.admin.until("/kedge/v1/findings", |page| page["coverage"]["checked"] == 2).await;
    (node, registry)
}

pub(super) async fn page(node: &TestNode, path: &str) -> String {
    let answer = node.admin.get(path).await;
    assert_is_page(path, &answer);
    answer.text.replace("&#x2f;", "/").replace("&amp;", "&")
}

/// Returns the links to the Findings page whose text starts with a number, with that number.
fn counts(page: &str) -> Vec<(String, u64)> {
    let count = |anchor: &str| {
        let anchor = anchor.split_once("</a>")?.0;
        let link = links(anchor).next().filter(|link| link.starts_with("/console/findings?"))?;
        let mut texts = anchor.split('<').filter_map(|part| Some(part.split_once('>')?.1));
        let text = texts.find(|text| !text.trim().is_empty())?;
        let text = text.trim().trim_start_matches("1 of ");
        Some((link, text.split_whitespace().next()?.parse().ok()?))
    };
    page.split("<a ").skip(1).filter_map(count).collect()
}

#[tokio::test]
async fn every_count_links_to_a_list_of_that_length() {
    let (node, _registry) = node_with_assets().await;
    for path in [
        "/console/",
        "/console/findings",
        "/console/findings?group=upgrade",
        "/console/findings?group=asset&min_severity=high",
        "/console/findings?group=team",
        "/console/vulnerabilities/CVE-2030-0001",
    ] {
        let counts = counts(&page(&node, path).await);
        assert!(!counts.is_empty(), "{path} has no counts");
        for (link, count) in counts {
            let list = node.admin.get(&link.replace("/console/", "/kedge/v1/")).await.json();
            assert_eq!(list["row_count"], count, "{link} on {path}");
            page(&node, &link).await;
        }
    }
}

#[tokio::test]
async fn the_export_of_a_grouped_list_has_every_finding() {
    let (node, _registry) = node_with_assets().await;
    let list = node.admin.get("/kedge/v1/findings").await.json();
    assert_ne!(list["row_count"], list["finding_count"]);
    let html = page(&node, "/console/findings").await;
    let link = html.split('"').find(|text| text.starts_with("/console/export/")).unwrap();
    let csv = node.admin.get(link).await.text;
    assert_eq!(list["finding_count"], csv.lines().count() - 1, "{csv}");
}

#[tokio::test]
async fn an_unchecked_sbom_and_its_application_do_not_claim_to_have_no_findings() {
    let (node, _registry, _) = node_with_image().await;
    let purl = "pkg:deb/ubuntu/widget@1?distro=ubuntu-24.04";
    let mut document = sbom("widget");
    document["components"] =
        json!([{"type": "library", "name": "widget", "version": "1", "purl": purl}]);

    let about = json!({"host": "", "repository_name": "gateway", "revision": "2", "contents": {"sbom": ""}});
    let parts = [("request", &about), ("sbom", &document)];
    let source = send(&node.admin, "/kedge/v1/imports/sources", &parts).await.ok();
    let source_id = source["uuid"].as_str().unwrap();

    let application = node.admin.post("/v2/applications", &json!({"name": "shop"})).await.ok();
    let application_id = application["application_id"].as_str().unwrap();
    let version = json!({"version_name": "1"});
    node.admin.post("/v2/applications/shop/versions", &version).await.ok();
    let artifact = json!({"artifact_type": "source", "artifact_keys": {"uuid": source_id}});
    node.admin.post("/v2/applications/shop/versions/1/artifacts", &artifact).await.ok();

    for path in [format!("sources/{source_id}"), format!("applications/{application_id}")] {
        let text = page(&node, &format!("/console/{path}")).await;

        assert!(text.contains("<span class=\"soft\">No known findings<"), "{path}: {text}");
        assert!(!text.contains(">no findings<"), "{path}: {text}");
    }
}

#[tokio::test]
async fn accepted_findings_are_counted_as_hidden() {
    let (node, _registry) = node_with_assets().await;
    let request = json!({"subject": {"vulnerability": "CVE-2030-0001"}, "reason": "unused"});
    node.admin.post("/kedge/v1/exceptions", &request).await;
    node.admin.until("/kedge/v1/findings", |page| page["states"]["accepted"] == 2).await;

    let open = page(&node, "/console/findings").await;
    assert!(open.contains("2 are hidden:") && open.contains(">2 accepted<"), "{open}");
    assert!(!open.contains("CVE-2030-0001"), "{open}");
    let all = page(&node, "/console/findings?state=all").await;
    assert!(all.contains("CVE-2030-0001") && !all.contains("hidden:"), "{all}");
    let one = page(&node, "/console/vulnerabilities/CVE-2030-0001").await;
    for text in ["team/app", "supplier-app", ">accepted</span>", "unused"] {
        assert!(one.contains(text), "{text}: {one}");
    }
}

#[tokio::test]
async fn paging_keeps_the_filters_and_sorting_returns_to_the_first_page() {
    let (node, _registry) = node_with_assets().await;
    let path = "/console/findings?group=finding&limit=1&offset=1&package=libssl3";
    let text = page(&node, path).await;
    for part in [
        "2–2 of 4 findings",
        "rel=\"prev\" href=\"/console/findings?group=finding&limit=1&package=libssl3\"",
        "rel=\"next\" href=\"/console/findings?group=finding&limit=1&offset=2&package=libssl3\"",
        "href=\"/console/findings?group=finding&limit=1&package=libssl3&sort=severity\"",
        "kedgectl finding list --group finding --limit 1 --package libssl3",
    ] {
        assert!(text.contains(part), "{part}: {text}");
    }
    assert!(page(&node, "/console/findings?offset=999").await.contains("This page has no rows."));
}

#[tokio::test]
async fn an_uploaded_sbom_is_found_by_name() {
    let (node, _registry) = node_with_assets().await;
    let found = page(&node, "/console/search?q=Supplier").await;
    for part in ["supplier-app@7", "/console/findings?text=Supplier"] {
        assert!(found.contains(part), "{part}: {found}");
    }
    let unknown = page(&node, "/console/vulnerabilities/CVE-2030-9999").await;
    assert!(unknown.contains("no feed has a record of this ID"), "{unknown}");
}

#[tokio::test]
async fn invalid_filters_and_missing_data_are_reported() {
    let node = start_node().await;
    for query in ["group=color", "running=maybe", "offset=-1", "severty=high"] {
        let answer = node.admin.get(&format!("/console/findings?{query}")).await;
        assert_eq!(answer.status, StatusCode::BAD_REQUEST, "{query}: {}", answer.text);
    }
    let text = page(&node, "/console/findings").await;
    assert!(text.contains("no vulnerability data") && !text.contains("Exploited and running"));
    assert!(page(&node, "/console/findings?exploited=true").await.contains("KEV"));
}

#[tokio::test]
async fn another_distribution_does_not_rate_the_findings_of_a_vulnerability() {
    let (node, _registry) = node_with_assets().await;
    // Photon publishes scores without a CVSS vector.
    let entry =
        |id| json!({"cve_id": id, "pkg": "openssl", "cve_score": 9.8, "res_ver": "3-1.ph4"});
    let entries = json!([entry("CVE-2030-0002"), entry("CVE-2030-0777")]).to_string();
    let directory = node.path("mirror/packages.broadcom.com/photon/photon_cve_metadata");
    std::fs::create_dir_all(&directory).unwrap();
    std::fs::write(directory.join("cve_data_photon4.0.json"), entries).unwrap();
    node.sync_feeds().await;
    for (id, severity) in [("CVE-2030-0002", "medium"), ("CVE-2030-0777", "critical")] {
        let html = page(&node, &format!("/console/vulnerabilities/{id}")).await;
        let heading = html.split_once("<h1>").unwrap().1.split_once("</h1>").unwrap().0;
        assert!(heading.contains(severity), "{heading}");
        assert!(html.contains(&format!("photon: {id}")), "{html}");
    }
}
