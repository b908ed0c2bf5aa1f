//! Roles and keys do not reach further than they appear to.

use crate::world::{ADMIN, ALICE, Answer, BOB, Call, World};
use serde_json::{Value, json};
use std::time::Duration;
use wiremock::MockServer;

const ENDPOINTS: &str = "/kedge/v1/notifications/endpoints";
const KEYS: &str = "/kedge/v1/api-keys";
const MESSAGES: &str = "/kedge/v1/notifications/messages";

async fn grant(world: &World, user: &str, role: &str, account: &str) {
    let body = json!({"username": user, "role": role, "account": account});
    world.send("POST", "/kedge/v1/role-members", ADMIN, &body).await.expect(200);
}

/// A request for a key that expires in a day, with these additional fields.
fn key_request(mut fields: Value) -> Value {
    let now = kedge_cluster::options::system_clock()();
    fields["expires_at"] = json!(kedge_artifact::time::Timestamp(now + 86_400_000).to_string());
    fields
}

fn value(created: Answer) -> String {
    created.expect(201).json()["value"].as_str().unwrap().to_owned()
}

/// Bob of `team-b`, acting in `admin`.
fn as_guest(world: &World, method: &str, path: &str) -> Call {
    world.call(method, path).by(BOB).acting_in("admin")
}

/// Repeats a request of `admin` until the response meets the condition.
async fn until(world: &World, path: &str, account: &str, is_met: impl Fn(&Value) -> bool) -> Value {
    let mut tick = tokio::time::interval(Duration::from_millis(20));
    let wait = async {
        loop {
            tick.tick().await;
            let call = world.call("GET", path).by(ADMIN).acting_in(account);
            let body = call.send().await.expect(200).json();
            if is_met(&body) {
                return body;
            }
        }
    };
    tokio::time::timeout(Duration::from_secs(120), wait).await.unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn global_archive_rules_need_a_system_permission() {
    let world = World::start().await;
    grant(&world, "bob", "read-write", "admin").await;
    let rules = "/v2/archives/rules";
    let rule = |is_global: bool| {
        json!({"transition": "delete", "analysis_age_days": 9, "tag_versions_newer": 0,
            "selector": {"registry": "*", "repository": "*", "tag": "*"}, "system_global": is_global})
    };
    as_guest(&world, "POST", rules).json(&rule(false)).send().await.expect(200);
    let refused = as_guest(&world, "POST", rules).json(&rule(true)).send().await.expect(403);
    assert!(refused.text.contains("domain=system"), "{}", refused.text);
    let created = world.send("POST", rules, ADMIN, &rule(true)).await.expect(200).json();
    let path = format!("{rules}/{}", created["rule_id"].as_str().unwrap());
    as_guest(&world, "DELETE", &path).send().await.expect(403);
    assert!(world.call("DELETE", &path).by(ADMIN).send().await.status.is_success());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn events_of_all_accounts_need_a_system_permission() {
    let (world, receiver) = (World::start().await, MockServer::start().await);
    grant(&world, "bob", "read-write", "admin").await;
    let selectors = |all: bool| json!([{"type": "user.policy.*", "all_accounts": all}]);
    let endpoint = |all: bool| {
        json!({"kind": "webhook", "configuration": {"url": receiver.uri()},
            "selectors": selectors(all), "pace": {"every": "event"}})
    };
    let path = |created: Answer| format!("{ENDPOINTS}/{}", created.json()["id"].as_str().unwrap());
    as_guest(&world, "POST", ENDPOINTS).json(&endpoint(true)).send().await.expect(403);
    let local = path(as_guest(&world, "POST", ENDPOINTS).json(&endpoint(false)).send().await);
    let widen = json!({"selectors": selectors(true)});
    as_guest(&world, "PATCH", &local).json(&widen).send().await.expect(403);

    let global = path(world.send("POST", ENDPOINTS, ADMIN, &endpoint(true)).await);
    let redirect = json!({"configuration": {"url": format!("{}/mine", receiver.uri())}});
    as_guest(&world, "PATCH", &global).json(&redirect).send().await.expect(403);
    as_guest(&world, "DELETE", &global).send().await.expect(403);

    let mut policy = world.get("/v2/policies?detail=true", ALICE).await.json()[0].clone();
    policy["policy"]["description"] = json!("changed");
    let place = format!("/v2/policies/{}?active=true", policy["policy_id"].as_str().unwrap());
    world.send("PUT", &place, ALICE, &policy).await.expect(200);
    let sent = until(&world, MESSAGES, "admin", |list| list["messages"][0].is_object()).await;
    let id = sent["messages"][0]["id"].as_str().unwrap();
    let is_hidden = async || {
        let list = as_guest(&world, "GET", MESSAGES).send().await.expect(200).json();
        assert_eq!(list["messages"], json!([]));
        as_guest(&world, "GET", &format!("{MESSAGES}/{id}")).send().await.expect(404);
        let resend = as_guest(&world, "POST", &format!("{MESSAGES}/send"));
        resend.json(&json!({"ids": [id]})).send().await.expect(404);
    };
    is_hidden().await;
    world.send("PATCH", &global, ADMIN, &json!({"selectors": selectors(false)})).await.expect(200);
    is_hidden().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_account_only_key_of_admin_stays_in_admin() {
    let world = World::start().await;
    let create = async |fields| world.send("POST", KEYS, ADMIN, &key_request(fields)).await;
    create(json!({"name": "x", "account_only": true})).await.expect(400);
    let wide = value(create(json!({"name": "wide", "scope": "full-control"})).await);
    let limited = json!({"name": "limited", "scope": "full-control", "account_only": true});
    let limited = value(create(limited).await);
    let listed = world.get(KEYS, ADMIN).await.json();
    assert_eq!(listed["keys"][0]["account_only"], true);
    assert_eq!(listed["keys"][1]["account_only"], false);

    let token = world.call("POST", "/v2/oauth/token").login("_api_key", &limited).send().await;
    let token = format!("Bearer {}", token.expect(200).json()["access_token"].as_str().unwrap());
    for (path, account, wide_status, limited_status) in [
        ("/v2/images", "admin", 200, 200),
        ("/v2/images", "team-a", 200, 403),
        ("/v2/images", "no-such", 404, 403),
        ("/v2/accounts/team-a", "admin", 200, 403),
        ("/v2/accounts/admin/users", "admin", 200, 403),
        ("/kedge/v1/role-members?account=team-a", "admin", 200, 403),
        ("/v2/reporting/reports/global/scheduled-query-results/x", "admin", 404, 403),
    ] {
        let call = || world.call("GET", path).acting_in(account);
        call().login("_api_key", &wide).send().await.expect(wide_status);
        call().login("_api_key", &limited).send().await.expect(limited_status);
        call().header("authorization", &token).send().await.expect(limited_status);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_key_cannot_change_the_keys_of_its_user() {
    let world = World::start().await;
    let key = value(world.send("POST", KEYS, ALICE, &key_request(json!({"name": "ci"}))).await);
    let path = "/v2/accounts/team-a/users/alice/api-keys/ci";
    let call = |method| world.call(method, path).login("_api_key", &key);
    call("PATCH").json(&json!({"status": "revoked"})).send().await.expect(403);
    call("DELETE").send().await.expect(403);
    assert_eq!(call("GET").send().await.expect(200).json()["status"], "active");
    world.call("DELETE", path).by(ALICE).send().await.expect(204);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn explaining_access_does_not_reveal_users_of_other_accounts() {
    let world = World::start().await;
    let path =
        |name| format!("/kedge/v1/access?permission=getImage&account=team-a&username={name}");
    let missing = world.get(&path("no-such"), ALICE).await.expect(404).json();
    for name in ["bob", "admin"] {
        let hidden = world.get(&path(name), ALICE).await.expect(404).json();
        assert_eq!(hidden["detail"], missing["detail"]);
    }
    assert_eq!(world.get(&path("bob"), ADMIN).await.expect(200).json()["allowed"], false);
    grant(&world, "bob", "read-only", "team-a").await;
    assert_eq!(world.get(&path("bob"), ALICE).await.expect(200).json()["allowed"], true);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn statistics_count_other_accounts_only_for_administrators() {
    let world = World::start().await;
    for (user, expected) in [(ADMIN, [3, 3, 1, 1]), (ALICE, [1, 1, 1, 1]), (BOB, [1, 1, 0, 0])] {
        let list = world.get("/v2/system/statistics", user).await.expect(200).json();
        let count = |name: &str| {
            let mut items = list["items"].as_array().unwrap().iter();
            items.find(|item| item["name"] == name).unwrap()["value"].as_u64().unwrap()
        };
        let names = ["account_inventory", "user_inventory", "image_inventory", "image_analysis"];
        assert_eq!(names.map(count), expected, "{}", user.0);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stored_result_is_authorized_by_its_own_definition() {
    let world = World::start().await;
    let role = json!({"permissions": ["viewReports"]});
    world.send("PUT", "/kedge/v1/roles/reports", ADMIN, &role).await.expect(200);
    grant(&world, "bob", "reports", "team-a").await;
    let save = async |columns: &[&str], filters: Value| {
        let body =
            json!({"name": "r", "template": "images", "columns": columns, "filters": filters});
        let saved = world.send("POST", "/kedge/v1/reports", ALICE, &body).await;
        assert!(saved.status.is_success(), "{}", saved.text);
    };
    let mut runs = Vec::new();
    for (columns, filters, status) in [
        (["image"].as_slice(), json!({}), 200),
        (&["image", "containers"], json!({}), 403),
        (&["image"], json!({"registry": "q.io", "running": "true"}), 403),
    ] {
        save(columns, filters).await;
        let run = world.call("POST", "/kedge/v1/reports/r/results").by(ALICE).send().await;
        runs.push((run.expect(202).json()["id"].as_str().unwrap().to_owned(), status));
        let has_ended = |list: &Value| list["reports"][0]["runs"][0]["state"] != "running";
        until(&world, "/kedge/v1/reports", "team-a", has_ended).await;
    }
    for columns in ["containers", "image"] {
        save(&[columns], json!({})).await;
        for (id, status) in &runs {
            for route in ["/kedge/v1/reports/r/results", "/v2/reporting/scheduled-query-results"] {
                let call = world.call("GET", &format!("{route}/{id}"));
                call.by(BOB).acting_in("team-a").send().await.expect(*status);
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn doctor_warns_about_integration_keys_that_reach_every_account() {
    let world = World::start().await;
    let warning = async || {
        let report = world.get("/kedge/v1/system/doctor", ADMIN).await.expect(200);
        report.text.contains("valid in every account: admin/integration")
    };
    let key = |account_only: bool| {
        let scope = "image-analyzer";
        key_request(json!({"name": "integration", "scope": scope, "account_only": account_only}))
    };
    let path = "/v2/user/api-keys/integration";
    world.send("POST", KEYS, ADMIN, &key(true)).await.expect(201);
    assert!(!warning().await);
    world.call("DELETE", path).by(ADMIN).send().await.expect(204);
    world.send("POST", KEYS, ADMIN, &key(false)).await.expect(201);
    assert!(warning().await);
    world.send("PATCH", path, ADMIN, &json!({"status": "revoked"})).await.expect(200);
    assert!(!warning().await);
}
