//! Uploads on the Assets page, and the page of an uploaded SBOM.

use super::{MARKUP, assert_is_page, links, node_with_image, start_node};
use crate::imports::sbom;
use kedge_artifact::project::{Direct, Edge, Manifest, Node, Project};
use kedge_artifact::sbom::Sbom;
use kedge_testkit::node::{Client, TestNode, TestResponse};
use reqwest::StatusCode;
use serde_json::json;

async fn upload(client: &Client, name: &str, version: &str, document: &str) -> TestResponse {
    let fields =
        [("action", "upload"), ("name", name), ("version", version), ("document", document)];
    client.submit("/console/sources", &fields).await
}

/// Returns the path of the page that an upload redirects to, without the query.
fn uploaded_path(added: &TestResponse) -> String {
    assert!(added.status.is_redirection(), "{}", added.text);
    added.headers["location"].to_str().unwrap().strip_suffix("?done=added").unwrap().to_owned()
}

async fn page(node: &TestNode, path: &str) -> String {
    let answer = node.admin.get(path).await;
    assert_is_page(path, &answer);
    answer.text
}

#[tokio::test]
async fn an_uploaded_sbom_shows_its_packages_and_exploited_vulnerabilities() {
    let node = start_node().await;
    node.sync_feeds().await;
    assert!(page(&node, "/console/sources").await.contains("type=\"file\""));
    let path = uploaded_path(&upload(&node.admin, MARKUP, "7", &sbom("widget").to_string()).await);
    let id = path.strip_prefix("/console/sources/").unwrap();
    let source = node.admin.get(&format!("/v2/sources/{id}")).await.json();
    assert_eq!(source["host"], "");
    assert_eq!(source["repository_name"], MARKUP);
    assert_eq!(source["revision"], "7");

    let text = page(&node, &path).await;
    assert!(text.contains("<strong>widget<") && text.contains("CVE-2030-0002"), "{text}");
    let exploited: Vec<&str> = text.lines().filter(|row| row.contains(">exploited<")).collect();
    assert!(matches!(exploited[..], [row] if row.contains("CVE-2030-0001")), "{text}");
    assert!(text.contains("Copy as Markdown"), "{text}");
    let findings = format!("/console/findings?asset={id}");
    assert!(links(&text).any(|link| link == findings), "{text}");
}

#[tokio::test]
async fn the_packages_of_an_sbom_are_paged_and_filtered() {
    let node = start_node().await;
    let package = |index| {
        let name = format!("part-{index:03}");
        json!({"type": "library", "name": name, "version": "1", "purl": format!("pkg:npm/{name}@1")})
    };
    let mut document = sbom("widget");
    document["components"] = (0..130).map(package).collect();
    let path = uploaded_path(&upload(&node.admin, "gateway", "1", &document.to_string()).await);
    for (query, count) in [("", 100), ("?page=2", 30), ("?q=PART-12", 10), ("?q=absent", 0)] {
        let text = page(&node, &format!("{path}{query}")).await;
        assert_eq!(text.matches("<strong>part-").count(), count, "{query}: {text}");
    }
    let next = format!("{path}?page=2#packages");
    assert!(links(&page(&node, &path).await).any(|link| link == next));
}

#[tokio::test]
async fn a_rejected_upload_shows_the_error_in_the_form() {
    let node = start_node().await;
    let valid = sbom("widget").to_string();
    for (version, document) in [("1", "not an SBOM"), ("1", ""), (" ", valid.as_str())] {
        let rejected = upload(&node.admin, "gateway", version, document).await;
        assert_eq!(rejected.status, StatusCode::BAD_REQUEST, "{}", rejected.text);
        let form = rejected.text.split_once("<dialog id=\"upload\"").unwrap().1;
        for part in [" data-open>", "role=\"alert\"", "value=\"gateway\""] {
            assert!(form.contains(part), "{part}: {form}");
        }
    }
    assert_eq!(node.admin.get("/v2/sources").await.json()["items"], json!([]));
}

#[tokio::test]
async fn accepted_findings_are_counted_and_named_in_the_history() {
    let (node, _registry) = super::findings::node_with_assets().await;
    let sources = node.admin.get("/v2/sources").await.json();
    let path = format!("/console/sources/{}", sources["items"][0]["uuid"].as_str().unwrap());
    assert!(!page(&node, &path).await.contains(" hidden: "));
    let images = node.admin.get("/kedge/v1/images").await.json();
    let digest = images["images"][0]["image_digest"].as_str().unwrap();
    let history = format!("/console/images/{digest}/history");
    assert!(!page(&node, &history).await.contains("triage decisions"));

    let accept = json!({"selection": {"filter": "vulnerability=CVE-2030-0002"}, "action": "accept",
        "scope": "asset", "reason": "isolated"});
    let decided = node.admin.post("/kedge/v1/decisions", &accept).await;
    assert!(decided.status.is_success(), "{}", decided.text);
    let text = page(&node, &path).await;
    assert!(text.contains("1 finding is hidden: ") && text.contains(">1 accepted<"), "{text}");
    let (_, list) = text.split_once("<h2>Vulnerabilities</h2>").unwrap();
    assert!(!list.contains("CVE-2030-0002</a>"), "{text}");
    assert!(page(&node, &history).await.contains("triage decisions or exceptions"));
}

#[tokio::test]
async fn selected_assets_are_deleted_and_the_filter_is_kept() {
    let node = start_node().await;
    let path = uploaded_path(&upload(&node.admin, "kiosk", "7", &sbom("widget").to_string()).await);
    let id = path.strip_prefix("/console/sources/").unwrap();
    let list = "/console/assets?kind=sbom";
    let text = page(&node, &format!("{list}&add=sbom")).await;
    assert!(text.contains(id) && text.contains("\"upload-title\" data-open"), "{text}");
    assert!(text.contains("kedgectl asset list --kind sbom<"), "{text}");
    let refused = node.admin.submit(list, &[("action", "analyze"), ("row", id)]).await;
    assert_eq!(refused.status, StatusCode::BAD_REQUEST, "{}", refused.text);
    let deleted = node.admin.submit(list, &[("action", "delete"), ("row", id)]).await;
    assert_eq!(deleted.headers["location"], "/console/assets?done=deleted&kind=sbom");
    assert!(!page(&node, list).await.contains(id));
}

#[tokio::test]
async fn unidentified_software_is_counted_and_named_with_the_entry_point_first() {
    let (node, _registry, digest) = node_with_image().await;
    let text = page(&node, &format!("/console/images/{digest}")).await;
    assert!(!text.contains("Unidentified software"), "{text}");

    let remark = |code: &str, place: &str| json!({"code": code, "severity": "info", "place": place, "message": "m"});
    let tools =
        (0..120).map(|index| remark("executable_unidentified", &format!("/bin/{MARKUP}{index}")));
    let mut document = node.admin.get(&format!("/v2/images/{digest}/sboms/native-json")).await.ok();
    document["problems"] =
        tools.chain([remark("entry_point_unidentified", "/srv/daemon")]).collect();
    let path = uploaded_path(&upload(&node.admin, "app", "1", &document.to_string()).await);

    let text = page(&node, &path).await;
    let (_, card) = text.split_once("Unidentified software").unwrap();
    assert!(card.contains("121 executables"), "{card}");
    assert!(card.split("</li>").next().unwrap().contains("daemon"), "{card}");
    assert!(card.contains("The first 100 are shown"), "{card}");
}

#[tokio::test]
async fn an_indirect_dependency_shows_its_path() {
    let node = start_node().await;
    let mut document = sbom("widget");
    document["components"] = ["outer", "middle", "inner"]
        .map(|name| json!({"type": "library", "name": name, "version": "1", "purl": format!("pkg:npm/{name}@1")}))
        .into();

    let imported = kedge_sbom::import(document.to_string().as_bytes()).unwrap();
    let project_node = |name: &str, needs: Vec<Edge>| {
        let package = imported.packages.iter().find(|package| package.name == name).unwrap();
        Node { package: package.id.clone(), development: false, needs }
    };
    let edge = |index| Edge(index, String::new());
    let direct = vec![Direct { edge: edge(0), development: false }];
    let project = Project {
        manifests: vec![Manifest { direct, ..Manifest::default() }],
        nodes: vec![
            project_node("outer", vec![edge(1)]),
            project_node("middle", vec![edge(2)]),
            project_node("inner", Vec::new()),
        ],
        ..Project::default()
    };

    let document = json!(Sbom { projects: vec![project], ..imported });
    let path = uploaded_path(&upload(&node.admin, "shop", "1", &document.to_string()).await);
    let text = page(&node, &format!("{path}?q=inner")).await;
    assert!(text.contains(">via outer › middle<"), "{text}");
}
