//! Sessions of browsers, and the audit log.

use crate::world::{ADMIN, ALICE, Answer, PASSWORD, World};
use kedge_app::access::sessions::csrf_token;
use kedge_rest::Source;
use serde_json::{Value, json};

const SESSION: &str = "/kedge/v1/session";

async fn begin(world: &World, user: &str, password: &str) -> Answer {
    let body = json!({"username": user, "password": password});
    world.call("POST", SESSION).header("user-agent", "a browser").json(&body).send().await
}

/// The cookie that a browser sends back.
fn cookie(answer: &Answer) -> String {
    answer.header("set-cookie").split(';').next().unwrap().to_owned()
}

async fn with(world: &World, method: &str, path: &str, cookie: &str, token: &str) -> Answer {
    let call = world.call(method, path).header("cookie", cookie).header("x-csrf-token", token);
    call.json(&json!({})).send().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_browser_logs_in_and_out() {
    let world = World::start().await;
    begin(&world, "alice", "wrong").await.expect(401);
    let begun = begin(&world, "alice", PASSWORD).await.expect(200);
    let header = begun.header("set-cookie");
    assert!(header.contains("; HttpOnly; SameSite=Strict"), "{header}");
    assert!(!header.contains("Secure") && !header.contains("__Host-"), "plain HTTP: {header}");
    let (cookie, report) = (cookie(&begun), begun.json());
    let token = report["csrf_token"].as_str().unwrap();
    assert_eq!((&report["username"], &report["account"]), (&json!("alice"), &json!("team-a")));

    let read = async |path: &str| with(&world, "GET", path, &cookie, "").await;
    read("/v2/images").await.expect(200);
    assert_eq!(read(SESSION).await.expect(200).json(), report);
    let list = read("/kedge/v1/sessions").await.expect(200).json();
    assert_eq!(list["sessions"][0]["user_agent"], "a browser");
    assert_eq!(list["sessions"][0]["is_current"], true);

    // Another site can make the browser send the cookie, but nothing else.
    let delete = "/v2/registries/none";
    for wrong in ["", "guess", &csrf_token("another cookie")] {
        let refused = with(&world, "DELETE", delete, &cookie, wrong).await.expect(403);
        assert!(refused.text.contains("X-CSRF-Token"), "{}", refused.text);
    }
    with(&world, "DELETE", delete, &cookie, token).await.expect(404);

    let ended = with(&world, "DELETE", SESSION, &cookie, token).await.expect(204);
    assert!(ended.header("set-cookie").contains("Max-Age=0"));
    read("/v2/images").await.expect(401);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sessions_are_ended_from_elsewhere() {
    let world = World::start().await;
    let (one, other) =
        (begin(&world, "alice", PASSWORD).await, begin(&world, "alice", PASSWORD).await);
    let (one, other) = (cookie(&one), cookie(&other));
    let list = world.get("/kedge/v1/sessions", ALICE).await.expect(200).json();
    let ids: Vec<&str> =
        list["sessions"].as_array().unwrap().iter().map(|it| it["id"].as_str().unwrap()).collect();
    assert_eq!(ids.len(), 2);
    assert!(!one.contains(ids[0]) && !one.contains(ids[1]), "a session ID is not a credential");
    let end = format!("/kedge/v1/sessions/{}", ids[0]);
    world.call("DELETE", &end).by(crate::world::BOB).send().await.expect(404);
    world.call("DELETE", &end).by(ALICE).send().await.expect(204);
    let open = [
        with(&world, "GET", "/v2/user", &one, "").await.status,
        with(&world, "GET", "/v2/user", &other, "").await.status,
    ];
    assert_eq!(open.iter().filter(|status| status.is_success()).count(), 1, "{open:?}");
    // A password change ends the other sessions.
    let change = json!({"type": "password", "value": "another one"});
    world.send("POST", "/v2/user/credentials", ALICE, &change).await.expect(200);
    for cookie in [&one, &other] {
        with(&world, "GET", "/v2/user", cookie, "").await.expect(401);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn over_tls_the_cookie_is_bound_to_the_host() {
    let mut world = World::start().await;
    world.interface = world.interface.to(Source { address: None, is_secure: true });
    let begun = begin(&world, "alice", PASSWORD).await.expect(200);
    let header = begun.header("set-cookie");
    assert!(header.starts_with("__Host-") && header.contains("; Secure"), "{header}");
    assert_eq!(begun.header("strict-transport-security"), "max-age=31536000");
    with(&world, "GET", "/v2/user", &cookie(&begun), "").await.expect(200);
}

/// Waits for an audit record that contains these words. Rejections are recorded asynchronously.
async fn until(world: &World, operation: &str, outcome: &str) -> Value {
    loop {
        let page = world.get("/kedge/v1/audit?after=0", ADMIN).await.expect(200).json();
        let records = page["records"].as_array().unwrap();
        let found =
            records.iter().find(|it| it["operation"] == operation && it["outcome"] == outcome);
        if let Some(found) = found {
            return found.clone();
        }
        tokio::task::yield_now().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn changes_and_refused_requests_are_in_the_audit_log() {
    let world = World::start().await;
    let carol = json!({"username": "carol", "password": "first password"});
    let create = world.call("POST", "/v2/accounts/team-a/users").by(ADMIN).json(&carol);
    create.header("anchore-request-id", "r-77").send().await.expect(200);
    let made = until(&world, "create_user", "done").await;
    assert_eq!((&made["user"], &made["subject"]), (&json!("admin"), &json!("carol")));
    assert_eq!(made["request_id"], "r-77");
    assert!(!made.to_string().contains("first password"));
    let record: kedge_api::kedge::audit::AuditRecord = serde_json::from_value(made).unwrap();
    assert!(record.is_intact());
    world.get("/v2/accounts", ALICE).await.expect(403);
    world.call("DELETE", "/v2/accounts/team-b").by(ALICE).send().await.expect(403);
    let refused = until(&world, "delete_account", "forbidden").await;
    assert_eq!((&refused["user"], &refused["account"]), (&json!("alice"), &json!("team-a")));
    world.call("GET", "/v2/images").login("alice", "wrong").send().await.expect(401);
    assert_eq!(until(&world, "list_images", "unauthenticated").await["user"], "alice");
    // A request without credentials only gets a challenge, and is not audited.
    world.call("GET", "/v2/policies").send().await.expect(401);
    let page = world.get("/kedge/v1/audit", ADMIN).await.expect(200);
    for unrecorded in ["list_policies", "list_accounts"] {
        assert!(!page.text.contains(unrecorded), "{}", page.text);
    }
    world.get("/kedge/v1/audit", ALICE).await.expect(403);
}
