//! What watches a node is about things that it tells, and what it says of itself has a way out.

use kedge_testkit::node::TestNode;
use std::collections::BTreeSet;

/// The metrics that a file of rules or panels names, as a node declares them.
fn named(file: &str) -> BTreeSet<String> {
    let path = kedge_tidy::root().join("node/package/monitoring").join(file);
    let text = std::fs::read_to_string(path).unwrap();
    let is_of_name = |c: char| c.is_ascii_alphanumeric() || c == '_';
    let names = text.split(|c| !is_of_name(c)).filter(|word| word.starts_with("kedge_"));
    let declared = |name: &str| {
        let ends = ["_total", "_bucket", "_count", "_sum"];
        let end = ends.iter().find_map(|end| name.strip_suffix(end));
        end.unwrap_or(name).to_owned()
    };
    names.map(declared).collect()
}

/// Whether the product registers a metric of this name. Those with labels are told once there is something to
/// count, so not all can be seen at a new node.
fn is_registered(name: &str) -> bool {
    let name = name.trim_start_matches("kedge_");
    let name =
        ["_seconds", "_bytes"].iter().find_map(|unit| name.strip_suffix(unit)).unwrap_or(name);
    let places = ["actors/src/metrics.rs", "node/rest/src/frame/metrics.rs"];
    let text = places.map(|place| std::fs::read_to_string(kedge_tidy::root().join(place)).unwrap());
    text.concat().contains(&format!("\"{name}\""))
}

#[tokio::test]
async fn alerts_and_dashboard_are_about_metrics_that_exist() {
    let node = TestNode::start().await;
    let text = node.admin.get("/metrics").await.text;
    let declared = text.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split(' ').next());
    let declared: BTreeSet<&str> = declared.collect();
    for file in ["alerts.yaml", "dashboard.json"] {
        let named = named(file);
        assert!(named.len() > 8, "{file}: {named:?}");
        let missing: Vec<&String> =
            named.iter().filter(|name| !declared.contains(name.as_str())).collect();
        let missing: Vec<_> = missing.into_iter().filter(|name| !is_registered(name)).collect();
        assert!(missing.is_empty(), "{file} names {missing:?}, a node has {declared:?}");
    }
}

#[tokio::test]
async fn the_age_of_the_feeds_is_told_after_a_restart() {
    let mut node = TestNode::start().await;
    node.sync_feeds().await;
    node.restart().await;
    let lines = ["kedge_feed_last_success_timestamp_seconds", "kedge_feed_age_seconds"]
        .map(|name| format!("{name}{{feed=\"debian\"}}"));
    node.admin
        .until_answer(
            |admin| async move { admin.get("/metrics").await },
            |answer| lines.iter().all(|line| answer.text.contains(line)),
        )
        .await;
}

#[tokio::test]
async fn a_new_node_is_told_what_it_lacks() {
    let node = TestNode::start().await;
    let found = node.admin.get("/kedge/v1/system/doctor").await.json();
    let findings = found["findings"].as_array().unwrap();
    let of = |check: &str| findings.iter().find(|finding| finding["check"] == check).unwrap();
    assert_eq!(of("feeds")["level"], "fail", "{found}");
    assert_eq!(of("backups")["level"], "warn", "{found}");
    assert_eq!(of("quorum")["level"], "ok", "{found}");
    for finding in findings.iter().filter(|finding| finding["level"] != "ok") {
        assert!(!finding["advice"].as_str().unwrap().is_empty(), "{finding}");
    }
}
