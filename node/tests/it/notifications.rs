//! End-to-end delivery of events to notification endpoints.

use kedge_testkit::image::debian_layers;
use kedge_testkit::node::TestNode;
use kedge_testkit::registry::FakeRegistry;
use reqwest::{Method, StatusCode};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

/// A received request: its lowercase headers and its body.
pub(crate) type Received = (BTreeMap<String, String>, Value);

/// Starts a receiver that responds with these statuses in order.
pub(crate) async fn receiver(statuses: &'static [u16]) -> (String, UnboundedReceiver<Received>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/hook?token=not-to-be-shown", listener.local_addr().unwrap());
    let (sender, received) = unbounded_channel();
    tokio::spawn(async move {
        for status in statuses {
            let mut stream = BufReader::new(listener.accept().await.unwrap().0);
            let mut headers = BTreeMap::new();
            loop {
                let mut line = String::new();
                stream.read_line(&mut line).await.unwrap();
                match line.trim().split_once(": ") {
                    Some((name, value)) => headers.insert(name.to_lowercase(), value.to_owned()),
                    None if line.trim().is_empty() => break,
                    None => None,
                };
            }
            let mut body = vec![0; headers["content-length"].parse().unwrap()];
            stream.read_exact(&mut body).await.unwrap();
            let answer =
                format!("HTTP/1.1 {status} x\r\ncontent-length: 0\r\nconnection: close\r\n\r\n");
            stream.write_all(answer.as_bytes()).await.unwrap();
            let _ = sender.send((headers, serde_json::from_slice(&body).unwrap()));
        }
    });
    (url, received)
}

/// Triggers a policy event.
async fn an_event(node: &TestNode) {
    let mut record = node.admin.get("/v2/policies?detail=true").await.json()[0].clone();
    record["policy"]["description"] = json!("another text");
    let path = format!("/v2/policies/{}?active=true", record["policy_id"].as_str().unwrap());
    let answer = node.admin.put(&path, &record).await;
    assert_eq!(answer.status, StatusCode::OK, "{}", answer.text);
}

#[tokio::test]
async fn an_event_reaches_a_webhook_and_what_it_refused_is_sent_again() {
    let node = TestNode::start().await;
    let (url, mut received) = receiver(&[200, 422, 204]).await;
    let body = json!({
        "kind": "webhook",
        "configuration": {"description": "siem", "url": url},
        "selectors": [{"type": "user.policy.*"}],
        "pace": {"every": "event"},
    });
    let mut wrong = body.clone();
    wrong["selectors"][0]["type"] = json!("user.polcy.*");
    let refused = node.admin.post("/kedge/v1/notifications/endpoints", &wrong).await;
    assert!(refused.status == 400 && refused.text.contains("user.policy.*"), "{}", refused.text);
    let added = node.admin.post("/kedge/v1/notifications/endpoints", &body).await.json();
    let id = added["id"].as_str().unwrap();
    assert!(added["signing_secret"].as_str().unwrap().starts_with("whsec_"), "{added}");
    let one = format!("/kedge/v1/notifications/endpoints/{id}");
    let shown = node.admin.get(&one).await;
    assert!(!shown.text.contains("whsec_") && !shown.text.contains("not-to-be"), "{}", shown.text);

    let tested = node.admin.post(&format!("{one}/test"), &Value::Null).await.json();
    assert_eq!(tested["status"], "success", "{tested}");
    assert_eq!(received.recv().await.unwrap().1["type"], "user.notification.test");

    an_event(&node).await;
    let (first, body) = received.recv().await.unwrap();
    assert!(first["webhook-signature"].starts_with("v1,"), "{first:?}");
    assert_eq!(body["data"]["topics"][0]["resource_type"], "policy", "{body}");
    let dead = "/kedge/v1/notifications/messages?state=dead";
    let dead = node.admin.until(dead, |list| !list["messages"][0].is_null()).await;
    assert_eq!(dead["messages"][0]["id"], first["webhook-id"].as_str());
    let doctor = node.admin.get("/kedge/v1/system/doctor").await.text;
    assert!(doctor.contains("dead-lettered in the last 7 days: 1 in admin"), "{doctor}");
    assert!(doctor.contains("the latest delivery failed for these endpoints"), "{doctor}");
    let metrics = node.admin.get("/metrics").await.text;
    assert!(metrics.contains("\nkedge_notifications_dead 1\n"), "{metrics}");
    let again = json!({"endpoint": id});
    node.admin.post("/kedge/v1/notifications/messages/send", &again).await;
    let doctor = node.admin.get("/kedge/v1/system/doctor").await.text;
    assert!(!doctor.contains("dead-lettered"), "{doctor}");
    let (second, _) = received.recv().await.unwrap();
    assert_eq!(second["webhook-id"], first["webhook-id"], "a repeat has the key of the first");
    let page = node.admin.get("/console/notifications").await.text;
    assert!(page.contains("siem"), "{page}");
}

#[tokio::test]
async fn an_endpoint_with_the_default_selectors_can_be_edited() {
    let node = TestNode::start().await;
    let body = json!({"kind": "webhook", "configuration": {"url": "http://127.0.0.1:9/hook"}});
    let added = node.admin.post("/kedge/v1/notifications/endpoints", &body).await.json();
    let id = added["id"].as_str().unwrap();
    let page = node.admin.get(&format!("/console/notifications?edit={id}")).await;
    assert!(page.status == 200 && page.text.contains("Filter vulnerabilities"), "{}", page.text);
}

#[tokio::test]
async fn a_redisplayed_form_requires_its_secrets_again() {
    let node = TestNode::start().await;
    for (page, action, kind, field) in [
        ("notifications", "preview", "slack", "url"),
        ("notifications", "add", "jira", "password"),
        ("notifications", "preview", "smtp", "client_secret"),
        ("notifications", "preview", "smtp", "refresh_token"),
        ("access/sign-on", "openid", "", "secret_password"),
    ] {
        let fields =
            [("action", action), ("kind", kind), (field, "http://127.0.0.1/?not-to-be-shown")];
        let page = node.admin.submit(&format!("/console/{page}"), &fields).await.text;
        assert!(!page.contains("not-to-be-shown"), "{field}: {page}");
        let input = page.split('<').find(|tag| tag.contains("Enter it again")).expect(field);
        assert!(input.contains(field) && input.contains(" required"), "{input}");
    }
}

#[tokio::test]
async fn the_console_offers_pagerduty_with_the_default_events() {
    let node = TestNode::start().await;
    let page = node.admin.get("/console/notifications?add=pagerduty").await.text;
    for text in
        [">PagerDuty</option>", "Routing key", "\"verdicts\" checked", "\"sources\" checked"]
    {
        assert!(page.contains(text), "{text}: {page}");
    }
}

#[tokio::test]
async fn links_use_the_base_url_if_it_is_public() {
    for (url, is_public) in
        [("https://kedge.example", true), ("http://kedge.kedge.svc:8228", false)]
    {
        let node = TestNode::start_with(|config| config.app.base_url = url.into()).await;
        let body =
            json!({"kind": "slack", "selectors": [], "configuration": {"url": node.admin.base()}});
        let added = node.admin.post("/kedge/v1/notifications/endpoints", &body).await.json();
        assert_eq!(added["console_url"], if is_public { url } else { node.admin.base() });
    }
}

#[tokio::test]
async fn the_routes_of_the_contract_serve_the_same_endpoints() {
    let node = TestNode::start().await;
    let admin = &node.admin;
    let place = "/v2/notifications/endpoints";
    let kinds = admin.get(place).await.json();
    assert_eq!(kinds.as_array().unwrap().len(), 6);
    let mail = json!({"host": "mail.invalid", "port": 587, "from": "a@b.example", "to": "c@d.example",
        "username": "kedge", "password": "a secret"});
    let configurations = format!("{place}/smtp/configurations");
    let made = admin.post(&configurations, &mail).await.json();
    let one = format!("{configurations}/{}", made["uuid"].as_str().unwrap());
    assert_eq!((&made["port"], made.get("password")), (&json!(587), None), "{made}");
    let selector = json!({"scope": "account",
        "event": {"level": "error", "resource_type": "*", "type": "system.*"}});
    let selector = admin.post(&format!("{one}/selectors"), &selector).await.json();
    assert_eq!(selector["configuration_uuid"], made["uuid"]);
    let all = admin.get("/v2/notifications/selectors").await.json();
    assert_eq!(all, json!([selector]));
    assert_eq!(admin.get(&format!("{one}/status")).await.json(), json!({"status": "unknown"}));
    let wrong = json!({"host": "mail.invalid", "port": 587, "from": "nobody", "to": "c@d.example"});
    let refused = admin.post(&configurations, &wrong).await;
    assert_eq!(refused.status, StatusCode::BAD_REQUEST);
    assert!(refused.text.contains("from: "), "{}", refused.text);
    let missing = admin.post(&format!("{place}/slack/configurations"), &json!({})).await;
    assert!(missing.text.contains("'url' is a required property"), "{}", missing.text);
    let off = json!({"enabled": false});
    let off = admin.call(Method::PUT, &format!("{place}/smtp"), Some(&off)).await.json();
    assert_eq!(off["enabled"], false);
    assert_eq!(admin.delete(&one).await.status, StatusCode::OK);
    assert_eq!(admin.get(&one).await.status, StatusCode::NOT_FOUND);
}

#[tokio::test]
async fn exploited_vulnerabilities_in_a_new_image_are_notified_once_per_tag() {
    let node = TestNode::start().await;
    node.sync_feeds().await;
    let registry = FakeRegistry::open().await;
    node.admin.post("/v2/registries?validate=false", &json!({"registry": registry.host()})).await;
    let (url, mut received) = receiver(&[200, 200]).await;
    let selector =
        json!({"type": "user.checks.tag.vulnerabilities.update", "known_exploited": true});
    let body = json!({"kind": "webhook", "configuration": {"description": "siem", "url": url},
        "selectors": [selector], "pace": {"every": "event"}});
    let added = node.admin.post("/kedge/v1/notifications/endpoints", &body).await;
    assert!(added.status.is_success(), "{}", added.text);
    for (build, repository, is_told) in
        [("1", "web", true), ("2", "web", false), ("3", "api", true)]
    {
        let name = registry.push(repository, "1", &debian_layers().label("build", build).build());
        node.analyze(&name).await;
        if is_told {
            let message = received.recv().await.unwrap().1.to_string();
            assert!(message.contains(&name) && message.contains("CVE-2030-0001"), "{message}");
        }
    }
}

/// Starts a node with feeds, a registry, and a webhook that receives each event of these types.
async fn watched(types: &[&str]) -> (TestNode, FakeRegistry, UnboundedReceiver<Received>) {
    let node = TestNode::start().await;
    node.sync_feeds().await;
    let registry = FakeRegistry::open().await;
    node.admin.post("/v2/registries?validate=false", &json!({"registry": registry.host()})).await;
    let (url, received) = receiver(&[200; 8]).await;
    let selectors: Vec<Value> = types.iter().map(|it| json!({"type": it})).collect();
    let body = json!({"kind": "webhook", "configuration": {"description": "siem", "url": url},
        "selectors": selectors, "pace": {"every": "event"}});
    let added = node.admin.post("/kedge/v1/notifications/endpoints", &body).await;
    assert!(added.status.is_success(), "{}", added.text);
    (node, registry, received)
}

async fn message_count(node: &TestNode) -> usize {
    let list = node.admin.get("/kedge/v1/notifications/messages").await.json();
    list["messages"].as_array().unwrap().len()
}

async fn check(node: &TestNode, digest: &str, tag: &str) -> Value {
    let verdict = node.admin.get(&format!("/v2/images/{digest}/check?tag={tag}")).await.json();
    verdict["evaluations"][0]["final_action"].clone()
}

#[tokio::test]
async fn a_message_names_the_image_and_a_repeated_analysis_sends_nothing() {
    let types = ["user.image.analysis.completed", "user.checks.tag.vulnerabilities.update"];
    let (node, registry, mut received) = watched(&types).await;
    let name = registry.push("web", "1", &debian_layers().build());
    let image = node.analyze(&name).await;
    for _ in types {
        let message = received.recv().await.unwrap().1;
        assert!(message["data"]["title"].as_str().unwrap().contains(&name), "{message}");
        let finding = &message["data"]["topics"][0]["resources"][0]["findings"][0];
        assert_eq!(finding["id"] == "CVE-2030-0001", message["type"] == types[1], "{message}");
    }
    let digest = image["image_digest"].as_str().unwrap();
    check(&node, digest, &name).await;
    let again = json!({"source": {"tag": {"pull_string": name}}});
    assert_eq!(node.admin.post("/v2/images?force=true", &again).await.status, StatusCode::OK);
    node.wait_analyzed(digest).await;
    let other = registry.push("api", "1", &debian_layers().label("build", "2").build());
    node.analyze(&other).await;
    for _ in types {
        let message = received.recv().await.unwrap().1;
        assert!(message["data"]["title"].as_str().unwrap().contains(&other), "{message}");
    }
    assert_eq!(message_count(&node).await, 4);
}

#[tokio::test]
async fn an_image_that_fails_under_two_tags_sends_each_message_once() {
    let types = ["user.alert.opened", "user.checks.tag.policy_evaluation.update"];
    let (node, registry, mut received) = watched(&types).await;
    let policy = |action: &str| {
        let params = json!([{"name": "package_type", "value": "all"},
            {"name": "overdue", "value": "false"}]);
        json!({"id": "p", "name": "p", "version": "2", "allowlists": [],
            "rule_sets": [{"id": "rs", "name": "rs", "version": "2", "rules": [{"id": "r",
                "gate": "vulnerabilities", "trigger": "package", "action": action, "params": params}]}],
            "mappings": [{"id": "m", "name": "m", "registry": "*", "repository": "*",
                "image": {"type": "tag", "value": "*"}, "rule_set_ids": ["rs"], "allowlist_ids": []}]})
    };
    let mut record = node.admin.post("/v2/policies", &policy("WARN")).await.json();
    let image = debian_layers().build();
    let tags = ["1", "latest"].map(|tag| registry.push("web", tag, &image));
    for (action, verdict) in [("WARN", "warn"), ("STOP", "stop")] {
        record["policy"] = policy(action);
        let stored = node.admin.put("/v2/policies/p?active=true", &record).await;
        assert_eq!(stored.status, StatusCode::OK, "{}", stored.text);
        for tag in &tags {
            let image = node.analyze(tag).await;
            assert_eq!(check(&node, image["image_digest"].as_str().unwrap(), tag).await, verdict);
        }
    }
    assert_eq!(message_count(&node).await, types.len());
    for _ in types {
        let message = received.recv().await.unwrap().1;
        let asset = &message["data"]["topics"][0]["resources"][0];
        assert_eq!(asset["failed_rules"], json!(["vulnerabilities/package"]), "{message}");
        assert_eq!(asset["findings"][0]["id"], "CVE-2030-0001", "{message}");
        assert!(asset["fixes"][0]["change"].to_string().contains("Upgrade"), "{message}");
        assert!(asset["running"].is_null(), "no agent reports an inventory: {message}");
    }
}

#[tokio::test]
async fn only_the_admin_account_delivers_to_a_private_address() {
    let node = TestNode::start().await;
    node.admin.post("/v2/accounts", &json!({"name": "shop"})).await;
    let (url, _received) = receiver(&[200, 200]).await;
    let body = json!({
        "kind": "webhook",
        "configuration": {"description": "siem", "url": url},
        "selectors": [{"type": "user.policy.*"}],
    });

    let mut results = Vec::new();
    for account in ["shop", "admin"] {
        let client = node.admin.acting_in(account);
        let added = client.post("/kedge/v1/notifications/endpoints", &body).await.json();
        let test =
            format!("/kedge/v1/notifications/endpoints/{}/test", added["id"].as_str().unwrap());
        results.push(client.post(&test, &Value::Null).await.json()["status"] == "success");
    }
    assert_eq!(results, [false, true]);
}

#[tokio::test]
async fn an_endpoint_of_an_administrator_receives_audit_records() {
    let node = TestNode::start().await;
    node.admin.post("/v2/accounts", &json!({"name": "shop"})).await.ok();
    let (url, mut received) = receiver(&[200]).await;
    let body = json!({
        "kind": "webhook",
        "configuration": {"description": "siem", "url": url},
        "selectors": [{"type": "audit.create_account"}],
        "pace": {"every": "event"},
    });

    let path = "/kedge/v1/notifications/endpoints";
    assert_eq!(node.admin.acting_in("shop").post(path, &body).await.status, StatusCode::FORBIDDEN);
    assert!(node.admin.post(path, &body).await.status.is_success());
    node.admin.post("/v2/accounts", &json!({"name": "bank"})).await.ok();

    let message = tokio::time::timeout(std::time::Duration::from_secs(60), received.recv()).await;
    let message = message.unwrap().unwrap().1.to_string();
    assert!(
        message.contains("audit.create_account") && message.contains("account bank"),
        "{message}"
    );
}
