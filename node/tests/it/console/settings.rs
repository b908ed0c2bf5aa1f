//! The settings pages. One node serves all tasks, and the audit log then has their records.

use super::start_node;
use crate::feeds::KEV;
use kedge_testkit::image::debian;
use kedge_testkit::node::{Client, TestNode, TestResponse};
use kedge_testkit::registry::FakeRegistry;
use reqwest::StatusCode;
use serde_json::{Value, json};

#[track_caller]
fn assert_shows(page: &TestResponse, texts: &[&str]) {
    let html = page.text.replace("&#x2f;", "/");
    for text in texts {
        assert!(html.contains(text), "{text}: {html}");
    }
}

#[track_caller]
fn assert_saved(answer: &TestResponse) {
    assert_eq!(answer.status, StatusCode::SEE_OTHER, "{}", answer.text);
}

#[tokio::test]
async fn an_administrator_sets_up_an_account_without_the_cli() {
    let node = start_node().await;
    let registry = FakeRegistry::with_login("ci", "registry-secret").await;
    add_registry(&node.admin, &registry.host()).await;
    watch_a_pattern(&node.admin, &registry).await;
    manage_a_service_user(&node).await;
    connect_a_cluster(&node.admin).await;
    search_the_audit_log(&node.admin).await;
    view_as_a_reader(&node).await;
}

async fn add_registry(admin: &Client, host: &str) {
    // Credentials that are limited to a path also apply to the catalog.
    let name = format!("{host}/shop/*");
    let add = async |password: &str| {
        let login = [("registry", name.as_str()), ("username", "ci"), ("password", password)];
        let fields = [[("action", "add"), ("validate", "on")].as_slice(), &login].concat();
        admin.submit("/console/registries", &fields).await
    };
    let rejected = add("wrong-secret").await;
    assert_shows(&rejected, &["Login failed:", "Save anyway"]);
    assert!(!rejected.text.contains("wrong-secret"));
    assert_eq!(admin.get("/v2/registries").await.json(), json!([]));
    assert_saved(&add("registry-secret").await);
    let edit = [("action", "edit"), ("validate", "on"), ("registry", &name), ("username", "ci")];
    let edit = [edit.as_slice(), &[("password", "wrong-secret")]].concat();
    assert_shows(&admin.submit("/console/registries", &edit).await, &["The test failed: "]);
    // Certificate verification is on, but a loopback registry may use plain HTTP.
    assert_shows(&admin.get("/console/settings").await, &["Not encrypted", "Plain HTTP"]);
}

async fn watch_a_pattern(admin: &Client, registry: &FakeRegistry) {
    let (host, image) = (registry.host(), debian());
    for repository in ["shop/cart", "shop/web", "data/etl"] {
        registry.push(repository, "1", &image);
    }
    let [pattern, web, gone] = ["*", "web", "gone"].map(|name| format!("{host}/shop/{name}"));
    let mut fields =
        vec![("action", "add"), ("repository", pattern.as_str()), ("exclude_existing", "on")];
    let preview = admin.submit("/console/repositories", &fields).await;
    assert_shows(&preview, &["2 repositories match", "shop/cart\" checked", "0 of 2 tags"]);
    assert_eq!(admin.get("/kedge/v1/repositories").await.json()["repositories"], json!([]));

    fields.extend([
        ("listed", pattern.as_str()),
        ("selected", gone.as_str()),
        ("selected", web.as_str()),
    ]);
    let partial = admin.submit("/console/repositories", &fields).await;
    assert_shows(&partial, &["1 of 2 repositories are now watched", &gone]);
    let catalog = admin.get(&format!("/kedge/v1/repositories/catalog?pattern={pattern}")).await;
    let cart = json!({"repository": format!("{host}/shop/cart"), "has_watch": false});
    let expected = json!([cart, {"repository": web, "has_watch": true}]);
    assert_eq!(catalog.json()["repositories"], expected);

    // The registry is optional while only one stored registry applies to the pattern.
    let list = async |pattern: &str| {
        admin.get(&format!("/kedge/v1/repositories/catalog?pattern={pattern}")).await
    };
    assert_eq!(list("shop/*").await.json()["repositories"], expected);
    assert_shows(&list("data/*").await, &["no stored registry applies"]);

    let without = FakeRegistry::open().await.host();
    admin.post("/v2/registries", &json!({"registry": without})).await;
    assert_shows(&list("shop/*").await, &["several stored registries apply"]);
    let page = admin.get(&format!("/console/repositories?browse={without}/*")).await;
    assert_shows(&page, &["does not list its repositories"]);
}

async fn manage_a_service_user(node: &TestNode) {
    let (admin, path) = (&node.admin, "/console/access/users/robot");
    let user = json!({"username": "robot", "password": "first password"});
    admin.post("/v2/accounts/admin/users", &user).await;
    let reset = async |password: &str| {
        admin.submit(path, &[("action", "reset-password"), ("password", password)]).await
    };
    assert_eq!(reset("1234567").await.status, StatusCode::BAD_REQUEST);
    assert_saved(&reset("x7#Kq9!vTz2m").await);
    assert_eq!(node.client("robot", "x7#Kq9!vTz2m").get("/v2/user").await.status, StatusCode::OK);

    let until = (jiff::Timestamp::now() + jiff::SignedDuration::from_hours(72)).to_string();
    let fields = [("action", "new-key"), ("name", "ci"), ("until", &until[..10])];
    let page = admin.submit(path, &fields).await.text;
    let key = page.split("data-copy=\"").nth(1).unwrap().split('"').next().unwrap();
    assert_eq!(node.client("_api_key", key).get("/v2/user").await.json()["username"], "robot");
    assert!(!admin.get(path).await.text.contains(key));
    assert_saved(&admin.submit(path, &[("action", "revoke-key"), ("name", "ci")]).await);
    assert_saved(&admin.submit(path, &[("action", "remove-password")]).await);
    for (user, secret) in [("_api_key", key), ("robot", "x7#Kq9!vTz2m")] {
        let status = node.client(user, secret).get("/v2/user").await.status;
        assert_eq!(status, StatusCode::UNAUTHORIZED, "{user}");
    }
}

async fn connect_a_cluster(admin: &Client) {
    let path = "/console/admission";
    let url = ("url", "https://kedge.example.com");
    let fields = [("action", "add"), ("webhook", "prod"), ("mode", "warn"), url];
    let texts = ["https://kedge.example.com/kedge/v1/admission/admin/prod/kwh_", "Policy: Fail"];
    assert_shows(&admin.submit(path, &fields).await, &texts);
    assert_shows(&admin.submit(path, &fields).await, &["prod already exists"]);
    let rule = [("webhook", "prod"), ("rule", "default"), ("mode", "policy"), ("failed", "block")];
    let fields = [[("action", "set-mode")].as_slice(), &rule].concat();
    assert_saved(&admin.submit(path, &fields).await);
    let rule = &admin.get("/kedge/v1/admission/prod").await.json()["rules"][0];
    assert_eq!((&rule["failed"], &rule["unknown"]), (&json!("block"), &json!("block")));

    let exempt = ("exempt", "kedge, ingress");
    let fields = [("action", "renew"), ("webhook", "prod"), ("keep_old_key", "on"), url, exempt];
    assert_shows(&admin.submit(path, &fields).await, &["Register prod"]);
    assert_shows(&admin.get(path).await, &["value=\"kedge, ingress\""]);
    assert!(
        admin.get("/kedge/v1/admission/prod").await.json()["old_keys_expire_at"][0].is_string()
    );
}

async fn search_the_audit_log(admin: &Client) {
    let list = async |query: &str| admin.get(&format!("/kedge/v1/audit?{query}")).await.json();
    let filter = "text=ADMISSION_webhook&username=admin&outcome=done&limit=1";
    let (mut page, mut found) = (list(filter).await, Vec::<Value>::new());
    loop {
        found.extend_from_slice(page["records"].as_array().unwrap());
        let Some(before) = page["next_before"].as_u64() else { break };
        page = list(&format!("{filter}&before={before}")).await;
    }
    let mut expected = list("after=0").await["records"].as_array().unwrap().clone();
    expected.retain(|record| record["operation"] == "put_admission_webhook");
    expected.reverse();
    assert_eq!((found.len(), found), (2, expected));
    let page = admin.get("/console/audit?text=admission").await;
    assert_shows(&page, &["Put admission webhook", "kedgectl audit list --text=admission"]);
    assert!(!page.text.contains("Create registry"));
}

async fn view_as_a_reader(node: &TestNode) {
    let user = json!({"username": "reader", "password": "x7#Kq9!vTz2m", "role": "read-only"});
    node.admin.post("/kedge/v1/accounts/admin/users", &user).await;
    let reader = node.client("reader", "x7#Kq9!vTz2m");
    for (page, button) in [
        ("registries", "Add New Registry"),
        ("repositories", "Watch repositories"),
        ("feeds", "Import bundle"),
        ("admission", "Connect a cluster"),
        ("access", "Add user"),
    ] {
        let path = format!("/console/{page}");
        assert_shows(&node.admin.get(&path).await, &[button]);
        let page = reader.get(&path).await;
        assert!(page.status.is_success() && !page.text.contains(button), "{path}: {}", page.text);
    }
    assert_eq!(reader.get("/console/audit").await.status, StatusCode::FORBIDDEN);
    let reset = [("action", "reset-password"), ("password", "x7#Kq9!vTz2m")];
    let rejected = reader.submit("/console/access/users/admin", &reset).await;
    assert_eq!(rejected.status, StatusCode::FORBIDDEN);

    let (upload, kind) = ("/console/upload/kedge/v1/feeds/bundle", "application/octet-stream");
    for (client, status) in
        [(&reader, StatusCode::FORBIDDEN), (&node.admin, StatusCode::BAD_REQUEST)]
    {
        let answer = client.send_text(upload, kind, "not a bundle".to_owned()).await;
        assert_eq!(answer.status, status, "{}", answer.text);
    }
}

#[tokio::test]
async fn alerts_events_and_jobs_show_names_and_saving_keeps_an_alert_open() {
    let (node, registry, digest) = super::node_with_image().await;
    let (admin, tag) = (&node.admin, format!("{}/team/app:1", registry.host()));
    let id = "7d1e0c52-3f0a-4c6b-9d55-0b8f6f1c2a41";
    let rule =
        json!({"id": "r", "gate": "always", "trigger": "always", "action": "STOP", "params": []});
    let policy = json!({
        "id": id, "name": "Strict", "version": "2", "allowlists": [],
        "rule_sets": [{"id": "rs", "name": "rs", "version": "2", "rules": [rule]}],
        "mappings": [{"id": "m", "name": "m", "registry": "*", "repository": "*",
            "image": {"type": "tag", "value": "*"}, "rule_set_ids": ["rs"], "allowlist_ids": []}],
    });
    let mut record = admin.post("/v2/policies", &policy).await.json();
    record["policy"] = policy;
    admin.put(&format!("/v2/policies/{id}?active=true"), &record).await;
    admin.get(&format!("/v2/images/{digest}/check?tag={tag}")).await;
    let is_raised = |list: &Value| list["alerts"][0]["policy_id"] == id;
    let alerts = admin.until("/kedge/v1/alerts", is_raised).await;
    assert_shows(&admin.get("/console/alerts").await, &["Policy: Strict"]);
    for path in ["/console/jobs", "/console/events"] {
        assert_shows(&admin.get(path).await, &[&format!("title=\"{digest}\">{tag}</a>")]);
    }

    let id = alerts["alerts"][0]["id"].as_str().unwrap();
    for (action, days, state) in [
        ("save", "", "open"),
        ("save", "7", "snoozed"),
        ("save", "", "snoozed"),
        ("save", "0", "open"),
        ("close", "", "closed"),
    ] {
        let fields =
            [("action", action), ("id", id), ("assignee", "web"), ("days", days), ("reason", "r")];
        assert_saved(&admin.submit("/console/alerts", &fields).await);
        let alert = admin.get(&format!("/kedge/v1/alerts/{id}")).await.json();
        assert_eq!((&alert["state"], &alert["assignee"]), (&json!(state), &json!("web")));
    }
}

async fn page_after_sync(admin: &Client) -> TestResponse {
    let answer = admin.submit("/console/feeds", &[("action", "sync")]).await;
    assert_saved(&answer);

    admin.get(answer.headers["location"].to_str().unwrap()).await
}

#[tokio::test]
async fn a_sync_with_a_failed_feed_is_not_confirmed() {
    let node = TestNode::start().await;
    assert_shows(&page_after_sync(&node.admin).await, &["Synced."]);

    std::fs::write(node.path("mirror").join(KEV), "<html>busy</html>").unwrap();
    let page = page_after_sync(&node.admin).await;

    assert_shows(&page, &["Some feeds failed to sync."]);
    assert!(!page.text.contains("Synced."));
}

#[tokio::test]
async fn an_unfinished_sync_is_not_confirmed() {
    let silent_mirror = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let node = TestNode::start_with(|config| {
        config.app.feed_sync_wait_s = 0;
        config.work.feeds.mirror = format!("http://{}", silent_mirror.local_addr().unwrap());
    })
    .await;

    let page = page_after_sync(&node.admin).await;

    assert_shows(&page, &["The sync has not finished."]);
    assert!(!page.text.contains("Synced."));
}
