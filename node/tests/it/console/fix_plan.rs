//! The fix plan and the layers of an image.

use super::findings::page;
use super::start_node;
use kedge_testkit::image::debian_layers;
use kedge_testkit::registry::FakeRegistry;
use serde_json::json;

#[tokio::test]
async fn an_image_shows_its_plan_secrets_and_layers() {
    let node = start_node().await;
    let registry = FakeRegistry::open().await;
    node.admin.post("/v2/registries", &json!({"registry": registry.host()})).await;
    node.analyze(&registry.push("base/python", "1", &debian_layers().build())).await;
    let token = ["ghp_zQWBuTSOoRi4A9", "spHcVY5ncnsDkxkJ", "0mLq17"].concat();
    let image = debian_layers().layer(&[("app/.env", token.as_bytes())]).build();
    let image = node.analyze(&registry.push("team/app", "1", &image)).await;
    let digest = image["image_digest"].as_str().unwrap();
    let path = format!("/console/images/{digest}");

    let unchecked = page(&node, &path).await;
    assert!(unchecked.contains("Not checked") && !unchecked.contains(">Passed<"), "{unchecked}");

    node.sync_feeds().await;
    let plan = node.admin.get(&format!("/kedge/v1/images/{digest}/fix-plan")).await.json();
    let step = &plan["steps"][0];
    let text = page(&node, &path).await;
    for part in [&plan["summary"], &step["title"], &plan["reasons"][0]["sentence"]] {
        assert!(text.contains(&format!(">{}", part.as_str().unwrap())), "{part}: {text}");
    }
    for part in ["data-copy=\"## Fix plan for ", "/app/.env:1", "kedgectl image fix "] {
        assert!(text.contains(part), "{part}: {text}");
    }
    assert!(!text.contains(&token));

    let layers = page(&node, &format!("{path}/layers")).await;
    assert_eq!(layers.matches(">Base image</span>").count(), 2, "{layers}");
    assert!(layers.contains("/packages?layer=1\">2<"), "{layers}");
    let packages = page(&node, &format!("{path}/packages?layer=1")).await;
    assert!(packages.contains(">libssl3<") && !packages.contains(">Django<"), "{packages}");
    let findings = page(&node, &format!("{path}/vulnerabilities?layer=2")).await;
    assert!(findings.contains("3.2.0") && !findings.contains(">libssl3<"), "{findings}");
}
