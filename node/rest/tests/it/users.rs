//! New users with a chosen role, and the response to a password change.

use crate::world::{ADMIN, ALICE, Answer, BOB, PASSWORD, User, World};
use serde_json::{Value, json};

const USERS: &str = "/kedge/v1/accounts/team-a/users";

async fn create(world: &World, by: User, name: &str, role: Option<&str>) -> Answer {
    world
        .send("POST", USERS, by, &json!({"username": name, "password": PASSWORD, "role": role}))
        .await
}

fn roles(user: &Value) -> Vec<&str> {
    let roles = user["unified_roles"].as_array().unwrap();
    roles.iter().map(|role| role["role_name"].as_str().unwrap()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_user_has_only_the_chosen_role() {
    let world = World::start().await;
    for (name, role) in
        [("carol", Some("read-only")), ("dave", Some("full-control")), ("eve", None)]
    {
        let created = create(&world, ALICE, name, role).await.expect(201).json();
        assert_eq!(roles(&created), Vec::from_iter(role));
        let own = world.get("/v2/user", User(name)).await.expect(200).json();
        assert_eq!(roles(&own), Vec::from_iter(role));
    }
    world.call("DELETE", &world.image_path("")).by(User("carol")).send().await.expect(403);
    create(&world, BOB, "mallory", None).await.expect(403);
    // The existing user is neither changed nor rolled back.
    create(&world, ALICE, "carol", Some("read-write")).await.expect(400);
    assert_eq!(roles(&world.get("/v2/user", User("carol")).await.json()), ["read-only"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_repeated_request_creates_the_user_once() {
    let world = World::start().await;
    let body = json!({"username": "carol", "password": PASSWORD, "role": "read-only"});
    for _ in 0..2 {
        let call = world.call("POST", USERS).by(ALICE).header("idempotency-key", "k");
        assert_eq!(roles(&call.json(&body).send().await.expect(201).json()), ["read-only"]);
    }
    world.get("/v2/images", User("carol")).await.expect(200);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_refused_request_leaves_no_user() {
    let world = World::start().await;
    create(&world, ALICE, "helpdesk", Some("account-user-admin")).await.expect(201);
    create(&world, User("helpdesk"), "carol", Some("read-only")).await.expect(403);
    create(&world, ALICE, "carol", Some("king")).await.expect(404);
    for (password, reason) in [("123456", "too short"), ("Password1234!", "easy to guess")] {
        let body = json!({"username": "carol", "password": password});
        let refused = world.send("POST", USERS, ALICE, &body).await.expect(400);
        assert!(
            refused.text.contains(reason) && !refused.text.contains(password),
            "{}",
            refused.text
        );
    }
    world.send("POST", USERS, ALICE, &json!({"username": "carol"})).await.expect(400);
    let body = json!({"username": "carol", "idp_name": "sso", "role": "read-only"});
    let refused = world.send("POST", "/kedge/v1/accounts/admin/users", ADMIN, &body).await;
    refused.expect(404);

    // The name is still free, and the released route keeps its rules.
    let body = json!({"username": "carol", "password": "123456"});
    let created = world.send("POST", "/v2/accounts/team-a/users", ALICE, &body).await;
    assert_eq!(roles(&created.expect(200).json()), ["full-control"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_role_limits_a_new_user_of_the_admin_account() {
    let world = World::start().await;
    let body = json!({"username": "carol", "password": PASSWORD, "role": "read-only"});
    let created = world.send("POST", "/kedge/v1/accounts/admin/users", ADMIN, &body).await;
    assert_eq!(created.expect(201).json()["kedge_limited"], true);
    let carol = User("carol");
    world.get("/v2/images", carol).await.expect(200);
    for path in ["/v2/accounts", "/v2/accounts/team-a/users", "/kedge/v1/cluster/status"] {
        world.get(path, carol).await.expect(403);
    }
    let own = world.get("/kedge/v1/access/permissions", carol).await.expect(200).json();
    let has = |name: &str| own["permissions"].as_array().unwrap().contains(&json!(name));
    assert!(own["administrator"] == false && has("listImages") && !has("createImage"), "{own}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_password_change_returns_the_credential_and_the_user() {
    let world = World::start().await;
    let body = json!({"type": "password", "value": PASSWORD});
    for path in ["/v2/user/credentials", "/v2/accounts/team-a/users/alice/credentials"] {
        let changed = world.send("POST", path, ALICE, &body).await.expect(200).json();
        assert_eq!((&changed["type"], &changed["value"]), (&json!("password"), &json!("********")));
        let user = world.get("/v2/user", ALICE).await.json();
        for field in
            ["username", "account_name", "last_updated", "password_last_updated", "unified_roles"]
        {
            assert!(!user[field].is_null() && changed[field] == user[field], "{field}: {changed}");
        }
    }
}
