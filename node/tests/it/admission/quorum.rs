//! Admission on a node that has lost the other nodes of its cluster.

use super::{add, answer, harmless, pod, webhook};
use futures::future::join_all;
use kedge_rig::wait::free_addresses;
use kedge_testkit::node::TestNode;
use kedge_testkit::registry::FakeRegistry;
use serde_json::{Value, json};
use tempfile::TempDir;

#[tokio::test(flavor = "multi_thread")]
async fn a_node_without_a_quorum_says_so_in_each_response() {
    let directory = TempDir::new().unwrap();
    let secret = directory.path().join("secret");
    std::fs::write(&secret, "the shared secret of this test's cluster").unwrap();

    let addresses: Vec<String> =
        free_addresses(3).unwrap().iter().map(ToString::to_string).collect();
    let start = |address: &String| {
        let address = address.clone();
        TestNode::start_with(|config| {
            config.cluster.listen = address;
            config.cluster.seeds.clone_from(&addresses);
            config.cluster.secret_file.clone_from(&secret);
        })
    };
    let mut nodes = join_all(addresses.iter().map(start)).await;
    let mut node = nodes.remove(0);
    node.admin
        .until("/kedge/v1/cluster/status", |_| node.node().handle().quorum().voters_count == 3)
        .await;

    let registry = FakeRegistry::open().await;
    add(&node, &registry).await;
    node.sync_feeds().await;
    let image = pod(&registry.push("shop/base", "1", &harmless()));
    let path = webhook(&node, json!([{"name": "all", "mode": "analysis"}]), "block").await;

    let confirmed = answer(&node, &path, &image).await;
    assert_eq!(confirmed["auditAnnotations"]["no-quorum"], Value::Null, "{confirmed}");

    for other in &mut nodes {
        other.stop().await;
    }
    let unconfirmed = answer(&node, &path, &image).await;
    assert_eq!(unconfirmed["allowed"], true, "{unconfirmed}");
    assert_eq!(unconfirmed["auditAnnotations"]["no-quorum"], "true", "{unconfirmed}");
    assert!(unconfirmed["warnings"][0].as_str().unwrap().contains("no quorum"), "{unconfirmed}");
    node.stop().await;
}
