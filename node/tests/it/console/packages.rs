//! The exports of the Packages page.

use super::findings::{node_with_assets, page};
use crate::imports::{sbom, send};
use kedge_testkit::node::TestNode;
use serde_json::json;

/// Returns the rows of the CSV file behind a button, without the header.
async fn export(node: &TestNode, path: &str, button: &str) -> Vec<String> {
    let html = page(node, path).await;
    let label = format!("{button}</a>");
    let anchor = html.split("<a ").find(|anchor| anchor.contains(&label)).expect(&html);
    let link = anchor.split('"').find(|text| text.starts_with("/console/export/")).unwrap();

    let csv = node.admin.get(link).await.text;
    csv.lines().skip(1).map(str::to_owned).collect()
}

#[tokio::test]
async fn the_export_of_a_search_names_the_image_and_the_version() {
    let (node, registry) = node_with_assets().await;

    let rows = export(&node, "/console/packages?q=ssl", "Export images").await;

    let expected = format!("{}/team/app:1,libssl3,3.0.9-1,", registry.host());
    assert_eq!(rows.len(), 1, "{rows:?}");
    assert!(rows[0].starts_with(&expected), "{rows:?}");
}

#[tokio::test]
async fn the_export_of_a_search_in_a_team_names_the_image() {
    let (node, registry) = node_with_assets().await;

    let rows = export(&node, "/console/packages?q=ssl&team=none", "Export images").await;

    assert_eq!(rows.len(), 1, "{rows:?}");
    assert!(rows[0].starts_with(&format!("{}/team/app:1,", registry.host())), "{rows:?}");
}

#[tokio::test]
async fn the_export_of_packages_has_all_pages_and_names_the_sboms() {
    let (node, _registry) = node_with_assets().await;
    let package = |index| {
        let name = format!("part-{index:04}");
        json!({"type": "library", "name": name, "version": "1", "purl": format!("pkg:npm/{name}@1")})
    };
    let mut document = sbom("widget");
    document["components"] = (0..1200).map(package).collect();

    let about = json!({"host": "", "repository_name": "gateway", "revision": "2", "contents": {"sbom": ""}});
    let parts = [("request", &about), ("sbom", &document)];
    send(&node.admin, "/kedge/v1/imports/sources", &parts).await.ok();
    let last = "/kedge/v1/packages?package=part-1199";
    node.admin.until(last, |list| list["packages"][0]["source_count"] == 1).await;

    let rows = export(&node, "/console/packages?q=part-", "Export packages").await;

    assert_eq!(rows.len(), 1200);
    assert!(rows[1199].starts_with("part-1199,1,npm,0,1,gateway@2,"), "{}", rows[1199]);
}
