//! Granting roles through both APIs, and explaining permissions.

use crate::world::{ADMIN, ALICE, BOB, World};
use serde_json::{Value, json};

const MEMBERS: &str = "/v2/rbac-manager/roles/read-only/members";

async fn grant(world: &World, role: &str) -> Value {
    let body = json!({"username": "bob", "domain_name": "team-a"});
    let path = format!("/v2/rbac-manager/roles/{role}/members");
    world.send("POST", &path, ALICE, &body).await.expect(200).json()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_person_with_two_accounts() {
    let world = World::start().await;
    let images = || world.call("GET", "/v2/images").by(BOB).acting_in("team-a").send();
    images().await.expect(403);
    let made = grant(&world, "read-only").await;
    assert_eq!((&made["username"], &made["for_account"]), (&json!("bob"), &json!("team-a")));
    let list = images().await.expect(200).json();
    assert_eq!(list["items"].as_array().unwrap().len(), 1);
    let delete = world.call("DELETE", &world.image_path("")).by(BOB).acting_in("team-a");
    delete.send().await.expect(403);
    let own = world.get("/v2/rbac-manager/my-roles", BOB).await.expect(200).json();
    let domains =
        |index: usize| (own[index]["domain_name"].clone(), own[index]["roles"]["name"].clone());
    assert_eq!(domains(0), (json!("team-b"), json!("full-control")));
    assert_eq!(domains(1), (json!("team-a"), json!("read-only")));
    let with_roles = world.get("/v2/accounts/team-a/users-with-roles", ALICE).await.expect(200);
    assert_eq!(with_roles.json()["total_rows"], 2);
    let user = world.get("/v2/user", BOB).await.expect(200).json();
    assert_eq!(user["unified_roles"].as_array().unwrap().len(), 2);
    let seen = world.get("/v2/accounts/team-b/users", BOB).await.expect(200).json();
    assert_eq!(seen[0]["unified_roles"].as_array().unwrap().len(), 1, "of that account only");

    let remove = format!("{MEMBERS}?username=bob&for_account=team-a");
    world.call("DELETE", &remove).by(BOB).send().await.expect(403);
    world.call("DELETE", &remove).by(ALICE).send().await.expect(204);
    world.call("DELETE", &remove).by(ALICE).send().await.expect(404);
    images().await.expect(403);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_are_seen_where_one_may_know_them() {
    let world = World::start().await;
    grant(&world, "read-only").await;
    let members = async |user| {
        let list = world.get("/kedge/v1/role-members", user).await.expect(200).json();
        let names = list["members"].as_array().unwrap().iter();
        names.map(|it| format!("{}@{}", it["username"], it["account"]).replace('"', "")).collect()
    };
    let all: Vec<String> = members(ADMIN).await;
    assert_eq!(all, ["admin@admin", "admin@admin", "alice@team-a", "bob@team-a", "bob@team-b"]);
    let of_alice: Vec<String> = members(ALICE).await;
    assert_eq!(of_alice, ["alice@team-a", "bob@team-a"]);
    world.get("/kedge/v1/role-members?account=team-a", BOB).await.expect(403);

    // Alice sees only Bob's permissions in her account, and cannot tell whether other users exist.
    let roles = |name: &str| format!("/v2/rbac-manager/users/{name}/roles");
    let bob = world.get(&roles("bob"), ALICE).await.expect(200).json();
    assert_eq!(bob.as_array().unwrap().len(), 1, "{bob}");
    let (theirs, none) =
        (world.get(&roles("alice"), BOB).await, world.get(&roles("nobody"), BOB).await);
    let (theirs, none) = (theirs.expect(404).json(), none.expect(404).json());
    assert_eq!(theirs["message"], none["message"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_role_until_a_time() {
    let world = World::start().await;
    let body = |until: &str| json!({"username": "bob", "role": "read-only", "account": "team-a", "expires_at": until});
    let path = "/kedge/v1/role-members";
    let made = world.send("POST", path, ALICE, &body("2999-01-01T00:00:00Z")).await.expect(200);
    assert_eq!(made.json()["expires_at"], "2999-01-01T00:00:00Z");
    assert_eq!(made.json()["granted_by"], "alice");
    world.send("POST", path, ALICE, &body("1999-01-01T00:00:00Z")).await.expect(400);
    let bad = world.send("POST", path, ALICE, &body("soon")).await.expect(400);
    assert!(bad.text.contains("expires_at"), "{}", bad.text);
    let mut unknown = body("2999-01-01T00:00:00Z");
    unknown["role"] = json!("king");
    let text = world.send("POST", path, ALICE, &unknown).await.expect(404).text;
    assert!(text.contains("read-write"), "{text}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_refusal_is_explained() {
    let world = World::start().await;
    grant(&world, "read-only").await;
    let why = async |user, query: &str| world.get(&format!("/kedge/v1/access?{query}"), user).await;
    let own = why(BOB, "permission=createImage&account=team-a").await.expect(200).json();
    assert_eq!(own["allowed"], false);
    assert!(own["reason"].as_str().unwrap().contains("action=createImage"), "{own}");
    assert_eq!(own["roles"], json!(["full-control", "read-write", "image-analyzer"]));
    assert_eq!(own["held"][0]["role"], "read-only");
    assert!(own.get("holders").is_none(), "{own}");
    let query = "permission=createImage&account=team-a&username=bob";
    let seen = why(ALICE, query).await.expect(200).json();
    assert_eq!(seen["holders"][0]["username"], "alice");
    let may = why(ALICE, "permission=getImage&username=bob").await.expect(200).json();
    assert_eq!((&may["allowed"], &may["account"]), (&json!(true), &json!("team-a")));
    assert_eq!(may["reason"], "allowed by the role read-only in team-a");
    let system = why(ALICE, "permission=createAccount").await.expect(200).json();
    assert_eq!((&system["allowed"], &system["roles"]), (&json!(false), &json!(["administrator"])));
    why(BOB, "permission=getImage&username=alice&account=team-a").await.expect(404);
    why(BOB, "permission=fly").await.expect(400);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_roles_themselves() {
    let world = World::start().await;
    let list = world.get("/v2/rbac-manager/roles", ALICE).await.expect(200).json();
    assert_eq!(list.as_array().unwrap().len(), 9);
    let role = world.get("/v2/rbac-manager/roles/image-analyzer", ALICE).await.expect(200).json();
    assert_eq!(role["immutable"], true);
    assert!(role["permissions"].to_string().contains("createImage"), "{role}");
    world.get("/v2/rbac-manager/roles/king", ALICE).await.expect(404);
    let body = json!({"username": "bob"});
    let text = world.send("POST", MEMBERS, ALICE, &body).await.expect(400).text;
    assert!(text.contains("'domain_name' is a required property"), "{text}");
}
