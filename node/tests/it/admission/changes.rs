//! Changes to a webhook that is in use.

use super::{ask, pod, review, stop_high, webhook};
use kedge_testkit::node::TestNode;
use reqwest::StatusCode;
use serde_json::{Value, json};

const WEBHOOK: &str = "/kedge/v1/admission/prod";

async fn is_accepted(node: &TestNode, path: &Value) -> bool {
    let body = review(&pod("q.io/app:1"), &Value::Null, false);
    ask(node, path.as_str().unwrap(), &body).await.status == StatusCode::OK
}

async fn rotate(node: &TestNode, seconds: u32) -> Value {
    let body = json!({"keep_old_key_seconds": seconds});
    node.admin.post(&format!("{WEBHOOK}/keys"), &body).await.ok()["path"].take()
}

#[tokio::test]
async fn a_rotation_keeps_the_old_keys_and_a_renewal_revokes_them() {
    let node = TestNode::start().await;
    let first = json!(webhook(&node, json!([]), "allow").await);

    let paths = [first, rotate(&node, 3_600).await, rotate(&node, 3_600).await];
    for path in &paths {
        assert!(is_accepted(&node, path).await, "{path}");
    }

    let rules = json!({"rules": [], "unmatched": "allow"});
    let renewed = node.admin.put(&format!("{WEBHOOK}?renew=true"), &rules).await.ok();
    assert!(is_accepted(&node, &renewed["path"]).await);
    for path in &paths {
        assert!(!is_accepted(&node, path).await, "{path}");
    }
}

#[tokio::test]
async fn an_old_key_expires() {
    let node = TestNode::start().await;
    let old = json!(webhook(&node, json!([]), "allow").await);

    let new = rotate(&node, 1).await;
    node.admin.until(WEBHOOK, |webhook| webhook["old_keys_expire_at"].is_null()).await;

    assert!(!is_accepted(&node, &old).await);
    assert!(is_accepted(&node, &new).await);
    let forever = json!({"keep_old_key_seconds": 8 * 86_400});
    assert_eq!(node.admin.post(&format!("{WEBHOOK}/keys"), &forever).await.status, 400);
}

#[tokio::test]
async fn a_registration_outlives_changes_to_rules_and_keys() {
    let node = TestNode::start().await;
    webhook(&node, json!([]), "allow").await;
    let path = format!("{WEBHOOK}/registration");
    let mut options = json!({"url": "https://kedge.kedge.svc", "agent": false, "ca_base64": "",
        "timeout_seconds": 5, "fail_open": true, "exempt": ["ingress"], "image_policy": false,
        "mutating": false});
    node.admin.put(&path, &options).await.ok();

    rotate(&node, 60).await;
    let known = node.admin.get(WEBHOOK).await.ok();
    assert_eq!(node.admin.put(WEBHOOK, &known).await.ok()["registration"], options);

    options["timeout_seconds"] = 31.into();
    assert_eq!(node.admin.put(&path, &options).await.status, StatusCode::BAD_REQUEST);
}

#[tokio::test]
async fn a_rule_never_names_a_missing_policy() {
    let node = TestNode::start().await;
    let rules = json!([{"name": "all", "policy_id": "strict"}]);

    let refused = node.admin.put(WEBHOOK, &json!({"rules": rules, "unmatched": "allow"})).await;
    assert_eq!(refused.status, StatusCode::BAD_REQUEST);
    assert!(refused.text.contains("policy strict, which does not exist"), "{}", refused.text);

    stop_high(&node, "strict", "*").await;
    webhook(&node, rules, "allow").await;
    assert_eq!(node.admin.delete("/v2/policies/strict").await.status, StatusCode::CONFLICT);

    node.admin.delete(WEBHOOK).await.ok();
    node.admin.delete("/v2/policies/strict").await.ok();
}
