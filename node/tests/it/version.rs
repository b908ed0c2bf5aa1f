//! Which release and commit a node reports.

use kedge_testkit::node::TestNode;
use std::process::Command;

#[test]
fn the_minor_version_is_the_cluster_version() {
    let output = Command::new(env!("CARGO_BIN_EXE_kedge")).arg("version").output().unwrap();
    let expected = format!(
        "kedge {}\ncommit {}\ncluster version {}\n",
        env!("CARGO_PKG_VERSION"),
        env!("KEDGE_BUILD_COMMIT"),
        env!("CARGO_PKG_VERSION_MINOR")
    );
    assert_eq!(String::from_utf8_lossy(&output.stdout), expected);
}

#[tokio::test]
async fn cluster_status_shows_the_commit_of_each_node() {
    let expected = match env!("KEDGE_BUILD_COMMIT") {
        "unknown" => env!("CARGO_PKG_VERSION").to_owned(),
        commit => format!("{}+{commit}", env!("CARGO_PKG_VERSION")),
    };
    let has_commit = |status: &serde_json::Value| status["nodes"][0]["version"] == expected;
    for peer_listen in ["127.0.0.1:0", ""] {
        let node = TestNode::start_with(|config| config.cluster.listen = peer_listen.into()).await;
        node.admin.until("/kedge/v1/cluster/status", has_commit).await;
    }
}
