//! An image can be found by every tag that it ever had, including after restarts and restores.

use crate::backup::{download, restore};
use kedge::boot::Node;
use kedge::config::Config;
use kedge_testkit::image::debian;
use kedge_testkit::node::{Client, TestNode};
use kedge_testkit::registry::FakeRegistry;
use reqwest::StatusCode;
use serde_json::{Value, json};

const TAGS: usize = 1_000;

/// Submits the image under its tags, as concurrently as a build server would.
async fn tag(client: &Client, name: &str, digest: &str) {
    let mut running = tokio::task::JoinSet::new();
    for place in 0..16 {
        let (client, name) = (client.clone(), name.to_owned());
        let pull_string = format!("{name}@{digest}");
        running.spawn(async move {
            for number in (place..TAGS).step_by(16) {
                let tag = format!("{name}:{number}");
                let source = json!({"digest": {"pull_string": pull_string, "tag": tag}});
                let answer = client.post("/v2/images", &json!({ "source": source })).await;
                assert_eq!(answer.status, StatusCode::OK, "{}", answer.text);
                assert_eq!(answer.json()["image_detail"][0]["full_tag"], tag);
            }
        });
    }
    running.join_all().await;
}

fn tags(image: &Value) -> Vec<String> {
    let details = image["image_detail"].as_array().unwrap().iter();
    let mut tags: Vec<String> =
        details.map(|detail| detail["full_tag"].as_str().unwrap().to_owned()).collect();
    tags.sort_unstable();
    tags
}

/// Looks for every tag in lists, and for every `step`th tag by name.
async fn check(client: &Client, name: &str, digest: &str, step: usize) {
    let mut expected: Vec<String> = (0..TAGS).map(|number| format!("{name}:{number}")).collect();
    for tag in expected.iter().step_by(step) {
        let list = client.get(&format!("/v2/images?full_tag={tag}")).await.json();
        assert_eq!(list["items"][0]["image_digest"], digest, "{tag}");
        assert_eq!(tags(&list["items"][0]), [tag.as_str()]);
    }
    expected.sort_unstable();
    let list = client.get("/v2/images").await.json();
    assert_eq!(list["items"].as_array().unwrap().len(), 1);
    assert_eq!(tags(&list["items"][0]), expected);
    assert_eq!(tags(&client.get(&format!("/v2/images/{digest}")).await.json()), expected);
    // Also evaluate under the oldest tag, for the first time.
    let oldest = client.get(&format!("/v2/images/{digest}/check?tag={name}:0")).await;
    assert_eq!(oldest.status, StatusCode::OK, "{}", oldest.text);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_image_with_a_thousand_tags_is_found_by_each() {
    let mut node = TestNode::start().await;
    let registry = FakeRegistry::open().await;
    node.admin.post("/v2/registries", &json!({"registry": registry.host()})).await;
    let image = node.analyze(&registry.push("team/app", "0", &debian())).await;
    let digest = image["image_digest"].as_str().unwrap();
    let name = format!("{}/team/app", registry.host());
    tag(&node.admin, &name, digest).await;
    check(&node.admin, &name, digest, 1).await;
    node.restart().await;
    check(&node.admin, &name, digest, 50).await;

    let bytes = download(&node).await.bytes().await.unwrap();
    let (file, data_dir) = (node.path("backup"), node.path("restored"));
    std::fs::write(&file, &bytes).unwrap();
    let deleted = node.admin.delete(&format!("/v2/images/{digest}")).await;
    assert_eq!(deleted.status, StatusCode::OK, "{}", deleted.text);
    for number in [0, 500, TAGS - 1] {
        let found = node.admin.get(&format!("/v2/images?full_tag={name}:{number}")).await;
        assert_eq!(found.status, StatusCode::NOT_FOUND, "{}", found.text);
    }
    node.stop().await;

    restore(&file, &data_dir).unwrap();
    let config = Config { data_dir, ..node.config().clone() };
    let restored = Node::start(&config, None).await.unwrap();
    check(&node.client_of(&restored), &name, digest, 50).await;
    restored.stop().await.unwrap();
}
