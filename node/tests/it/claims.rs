//! Images whose configuration claims the diff ID of a different layer.

use kedge_testkit::image::{DEBIAN_12, Image, ImageBuilder, dpkg_status};
use kedge_testkit::node::TestNode;
use kedge_testkit::registry::FakeRegistry;
use reqwest::StatusCode;
use serde_json::{Value, json};

fn debian_with(package: (&str, &str, &str)) -> ImageBuilder {
    ImageBuilder::new().layer(&[
        ("etc/os-release", DEBIAN_12.as_bytes()),
        ("var/lib/dpkg/status", dpkg_status(&[package]).as_bytes()),
    ])
}

/// Submits or resubmits an image and waits for its analysis.
async fn analyze(node: &TestNode, registry: &FakeRegistry, name: &str, image: &Image) -> Value {
    let body = json!({"source": {"tag": {"pull_string": registry.push(name, "1", image)}}});
    let answer = node.admin.post("/v2/images?force=true", &body).await;
    assert_eq!(answer.status, StatusCode::OK, "{}", answer.text);
    node.wait_analyzed(&image.manifest.digest).await
}

/// The configuration gives a vulnerable layer the diff ID of a harmless, cached layer.
#[tokio::test]
async fn a_layer_with_the_diff_id_of_a_known_one_is_read_and_refused() {
    let node = TestNode::start().await;
    let registry = FakeRegistry::open().await;
    node.admin.post("/v2/registries", &json!({"registry": registry.host()})).await;
    node.sync_feeds().await;
    let honest = debian_with(("base-files", "12.4", "")).build();
    let vulnerable = ("libssl3", "3.0.9-1", "openssl");
    let liar = debian_with(vulnerable).claim(&honest.diff_ids()[0]).build();
    let layer = &liar.blobs[0].digest;

    let image = analyze(&node, &registry, "honest", &honest).await;
    assert_eq!(image["analysis_status"], "analyzed", "{image}");
    // The rejected layer is not cached, so a retry also fails.
    for times in 1..=2 {
        let image = analyze(&node, &registry, "liar", &liar).await;
        assert_eq!(image["analysis_status"], "analysis_failed", "{image}");
        assert_eq!(registry.served(layer), times, "its own bytes were read");
    }
    let digest = &liar.manifest.digest;
    let answer = node.admin.get(&format!("/v2/images/{digest}/vuln/all")).await;
    assert_eq!(answer.status, StatusCode::NOT_FOUND, "{}", answer.text);
    let events = node.admin.get("/v2/events?event_type=user.image.analysis.failed").await.json();
    assert!(events.to_string().contains("has diff ID"), "{events}");

    // The same layer with its true diff ID.
    let image = analyze(&node, &registry, "true", &debian_with(vulnerable).build()).await;
    assert_eq!(image["analysis_status"], "analyzed", "{image}");
    let path = format!("/v2/images/{}/vuln/all", image["image_digest"].as_str().unwrap());
    let found = node.admin.get(&path).await.json();
    assert!(!found["vulnerabilities"].as_array().unwrap().is_empty(), "{found}");
}
