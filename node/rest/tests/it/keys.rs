//! API keys and access tokens, as clients use them.

use crate::world::{ADMIN, ALICE, Answer, BOB, PASSWORD, World};
use serde_json::{Value, json};

const OWN: &str = "/v2/user/api-keys";
const OURS: &str = "/kedge/v1/api-keys";

/// A time within the next year.
fn soon() -> String {
    let now = kedge_cluster::options::system_clock()();
    let end = kedge_artifact::time::Timestamp((now / 1000 + 30 * 86_400) * 1000);
    end.to_string()
}

async fn create(world: &World, path: &str, more: Value) -> Value {
    let mut body = json!({"name": "ci", "expires_at": soon()});
    body.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    world.send("POST", path, ALICE, &body).await.expect(201).json()
}

async fn with_key(world: &World, method: &str, path: &str, key: &str) -> Answer {
    world.call(method, path).login("_api_key", key).json(&json!({})).send().await
}

async fn with_token(world: &World, path: &str, token: &str) -> Answer {
    world.call("GET", path).header("authorization", &format!("Bearer {token}")).send().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_key_lets_in_until_it_is_revoked() {
    let world = World::start().await;
    let made = create(&world, OWN, json!({"description": "builds"})).await;
    assert_eq!((&made["status"], &made["version"]), (&json!("active"), &json!("1")));
    let value = made["value"].as_str().unwrap().to_owned();
    let user = with_key(&world, "GET", "/v2/user", &value).await.expect(200).json();
    assert_eq!(user["username"], "alice");
    with_token(&world, "/v2/user", &value).await.expect(200);
    with_key(&world, "GET", &world.image_path(""), &value).await.expect(200);
    for wrong in [&value[..value.len() - 1], "", "kedge_", PASSWORD] {
        with_key(&world, "GET", "/v2/user", wrong).await.expect(401);
        with_token(&world, "/v2/user", wrong).await.expect(401);
    }

    let listed = world.get(OWN, ALICE).await.expect(200);
    assert!(!listed.text.contains("value"), "{}", listed.text);
    assert_eq!(listed.json()["items"][0]["description"], "builds");
    world.get(&format!("{OWN}/ci"), BOB).await.expect(404);
    let one = format!("{OWN}/ci");
    for bad in [json!({}), json!({"status": "active"}), json!({"name": "a", "description": "b"})] {
        world.send("PATCH", &one, ALICE, &bad).await.expect(400);
    }
    world.send("PATCH", &one, ALICE, &json!({"name": "build"})).await.expect(200);
    let revoke = json!({"status": "revoked"});
    let one = format!("{OWN}/build");
    let revoked = world.send("PATCH", &one, ALICE, &revoke).await.expect(200).json();
    assert_eq!(revoked["status"], "revoked");
    with_key(&world, "GET", "/v2/user", &value).await.expect(401);
    world.call("DELETE", &one).by(ALICE).send().await.expect(204);
    world.get(&one, ALICE).await.expect(404);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_key_does_less_than_its_user() {
    let world = World::start().await;
    let all = create(&world, OWN, json!({})).await;
    let few = create(&world, OURS, json!({"name": "read", "scope": "read-only"})).await;
    let (all, few) = (all["value"].as_str().unwrap(), few["value"].as_str().unwrap());
    // A key cannot extend its lifetime or lock out its user.
    let password = json!({"type": "password", "value": "another one"});
    for (method, path) in [("POST", OWN), ("DELETE", "/v2/user/api-keys/ci"), ("POST", OURS)] {
        with_key(&world, method, path, all).await.expect(403);
    }
    for path in ["/v2/user/credentials", "/v2/accounts/team-a/users/alice/credentials"] {
        let change = world.call("POST", path).login("_api_key", all);
        change.json(&password).send().await.expect(403);
    }
    let of_alice = "/v2/accounts/team-a/users/alice/api-keys";
    let again = json!({"name": "again", "expires_at": soon()});
    let again = world.call("POST", of_alice).login("_api_key", all).json(&again).send().await;
    again.expect(403);
    with_key(&world, "DELETE", "/v2/registries/none", all).await.expect(404);

    with_key(&world, "GET", "/v2/images", few).await.expect(200);
    let refused = with_key(&world, "DELETE", "/v2/registries/none", few).await.expect(403);
    assert!(refused.text.contains("limited to the role read-only"), "{}", refused.text);
    with_key(&world, "GET", "/v2/accounts/team-a/users", few).await.expect(403);

    // An administrator's limited key is limited too, and cannot grant access to others.
    let body = json!({"name": "a", "expires_at": soon(), "scope": "full-control"});
    let admin = world.send("POST", OURS, ADMIN, &body).await.expect(201).json();
    let admin = admin["value"].as_str().unwrap();
    with_key(&world, "GET", "/v2/accounts", admin).await.expect(403);
    with_key(&world, "GET", "/v2/images", admin).await.expect(200);
    let users = "/v2/accounts/admin/users";
    let eve = json!({"username": "eve", "password": "secret 7"});
    world.call("POST", users).login("_api_key", admin).json(&eve).send().await.expect(403);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn keys_of_other_users() {
    let world = World::start().await;
    let path = "/v2/accounts/team-a/users/alice/api-keys";
    let body = json!({"name": "harbor", "expires_at": soon()});
    let made = world.send("POST", path, ADMIN, &body).await.expect(201).json();
    let value = made["value"].as_str().unwrap();
    let user = with_key(&world, "GET", "/v2/user", value).await.expect(200).json();
    assert_eq!(user["username"], "alice");
    world.send("POST", path, BOB, &body).await.expect(403);
    world.get("/v2/accounts/team-b/users/alice/api-keys", ADMIN).await.expect(404);
    let query = format!("{OURS}?username=alice&account=team-a");
    let seen = world.get(&query, ADMIN).await.expect(200).json();
    assert_eq!(seen["keys"][0]["name"], "harbor");
    world.get(&query, BOB).await.expect(403);
    world.call("DELETE", &format!("{path}/harbor")).by(ADMIN).send().await.expect(204);
    with_key(&world, "GET", "/v2/user", value).await.expect(401);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tokens_in_exchange_for_a_password() {
    let world = World::start().await;
    let form = |path: &str, text: &str| {
        world.call("POST", path).text("application/x-www-form-urlencoded", text).send()
    };
    let login =
        format!("grant_type=password&username=alice&password={PASSWORD}&client_id=anonymous");
    let login = login.replace(' ', "+");
    let tokens = form("/v2/oauth/token", &login).await.expect(200).json();
    assert_eq!((&tokens["token_type"], &tokens["expires_in"]), (&json!("Bearer"), &json!(900)));
    let access = tokens["access_token"].as_str().unwrap();
    let refresh = tokens["refresh_token"].as_str().unwrap();
    with_token(&world, "/v2/images", access).await.expect(200);
    with_token(&world, "/v2/images", refresh).await.expect(401);
    let again = format!("grant_type=refresh_token&refresh_token={refresh}");
    let again = form("/v2/oauth/token", &again).await.expect(200).json();
    with_token(&world, "/v2/images", again["access_token"].as_str().unwrap()).await.expect(200);
    let v1 = form("/v1/oauth/token", &login).await.expect(200).json();
    with_token(&world, "/v2/images", v1["token"].as_str().unwrap()).await.expect(200);
    let by_header = world.call("POST", "/v2/oauth/token").by(ALICE).send().await;
    by_header.expect(200);

    for (text, error) in [
        ("username=alice&password=wrong", "invalid_grant"),
        ("grant_type=refresh_token&refresh_token=abc", "invalid_grant"),
        (&format!("grant_type=refresh_token&refresh_token={access}"), "invalid_grant"),
        ("grant_type=refresh_token", "invalid_request"),
        ("", "invalid_request"),
        ("grant_type=client_credentials", "unsupported_grant_type"),
    ] {
        assert_eq!(
            form("/v2/oauth/token", text).await.expect(400).json()["error"],
            error,
            "{text}"
        );
    }

    // A password change revokes the tokens.
    let change = json!({"type": "password", "value": "another one"});
    world.send("POST", "/v2/user/credentials", ALICE, &change).await.expect(200);
    with_token(&world, "/v2/images", access).await.expect(401);
    form("/v2/oauth/token", &format!("grant_type=refresh_token&refresh_token={refresh}"))
        .await
        .expect(400);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tokens_that_are_none() {
    let world = World::start().await;
    let tokens = world.call("POST", "/v2/oauth/token").by(ALICE).send().await.expect(200).json();
    let access = tokens["access_token"].as_str().unwrap();
    let (mut flipped, middle) = (access.to_owned(), access.len() / 2);
    let other = if access.as_bytes()[middle] == b'A' { "B" } else { "A" };
    flipped.replace_range(middle..=middle, other);
    // {"alg":"none"}.{"sub":"admin"}.
    let none = "eyJhbGciOiJub25lIn0.eyJzdWIiOiJhZG1pbiJ9.";
    for bad in [&access[1..], &access[..access.len() - 4], &flipped, none, "x", &"A".repeat(5_000)]
    {
        with_token(&world, "/v2/user", bad).await.expect(401);
    }
    // Issued by another cluster.
    let other = World::start().await;
    with_token(&other, "/v2/user", access).await.expect(401);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn doctor_names_an_expired_key_until_it_is_deleted() {
    let world = World::start().await;
    let expires_at = world.app.system().now().plus_ms(2 * 86_400_000);
    let key = json!({"name": "nightly", "expires_at": expires_at});
    world.send("POST", "/v2/user/api-keys", ALICE, &key).await.expect(201);
    world.ahead.fetch_add(3 * 86_400_000, std::sync::atomic::Ordering::Relaxed);

    let doctor = world.get("/kedge/v1/system/doctor", ADMIN).await.expect(200).text;
    assert!(doctor.contains("API keys have expired: nightly of user alice"), "{doctor}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn doctor_names_an_integration_key_that_can_change_admission() {
    let world = World::start().await;
    for (name, scope) in [("integration", "read-write"), ("pipeline", "image-analyzer")] {
        let key = json!({"name": name, "expires_at": soon(), "scope": scope,
            "description": "made by kedgectl integration create"});
        world.send("POST", "/kedge/v1/api-keys", ALICE, &key).await.expect(201);
    }

    let doctor = world.get("/kedge/v1/system/doctor", ADMIN).await.expect(200).text;
    assert!(doctor.contains("admission rules: alice/integration in team-a\""), "{doctor}");
}
