//! A single-node cluster: status, members, parameters, retries, stale reads and lanes.

use crate::world::{ADMIN, ALICE, Answer, BOB, World};
use axum::body::Body;
use kedge_rest::Options;
use serde_json::json;

const PARAMETERS: &str = "/kedge/v1/parameters";

async fn put(world: &World, name: &str, value: &str, headers: &[(&str, &str)]) -> Answer {
    let call = world.call("PUT", &format!("{PARAMETERS}/{name}")).by(ADMIN);
    let call = call.header("content-type", "application/octet-stream");
    let call = headers.iter().fold(call, |call, (header, value)| call.header(header, value));
    call.body(Body::from(value.to_owned())).send().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_parameter_is_a_register_with_a_version() {
    let world = World::start().await;
    world.get(&format!("{PARAMETERS}/a/b"), ADMIN).await.expect(404);
    let first = put(&world, "a/b", "one", &[("if-none-match", "*")]).await.expect(200);
    let version = first.json()["version"].as_u64().unwrap();
    assert_eq!(first.json()["bytes"], 3);
    let again = put(&world, "a/b", "two", &[("if-none-match", "*")]).await.expect(412);
    assert_eq!(again.json()["code"], "version_conflict");
    let read = world.get(&format!("{PARAMETERS}/a/b"), ADMIN).await.expect(200);
    assert_eq!(
        (read.text.as_str(), read.header("etag")),
        ("one", format!("\"{version}\"").as_str())
    );
    let tag = format!("\"{version}\"");
    let second = put(&world, "a/b", "two", &[("if-match", &tag)]).await.expect(200);
    assert!(second.json()["version"].as_u64().unwrap() > version);
    put(&world, "a/b", "three", &[("if-match", &tag)]).await.expect(412);
    put(&world, "a/b", "three", &[("if-match", "7")]).await.expect(400);
    put(&world, "a/b", &"x".repeat(20_000), &[]).await.expect(413);
    put(&world, "z", "", &[]).await.expect(200);
    let short = put(&world, "z", "", &[("prefer", "wait=5, Return=Minimal")]).await.expect(204);
    assert!(short.text.is_empty() && short.header("etag").len() > 2);
    assert!(!short.header("anchore-request-id").is_empty());
    let list = world.get(&format!("{PARAMETERS}?prefix=a"), ADMIN).await.expect(200).json();
    assert_eq!(list["parameters"].as_array().unwrap().len(), 1);
    assert_eq!(list["parameters"][0]["name"], "a/b");
    let page = world.get(&format!("{PARAMETERS}?limit=1"), ADMIN).await.expect(200).json();
    assert_eq!(page["next"], "a/b");
    let rest =
        world.get(&format!("{PARAMETERS}?limit=1&after=a/b"), ADMIN).await.expect(200).json();
    assert_eq!((&rest["parameters"][0]["name"], &rest["next"]), (&json!("z"), &json!(null)));
    let delete = |tag: &str| {
        let call = world.call("DELETE", &format!("{PARAMETERS}/a/b")).by(ADMIN);
        call.header("if-match", tag).send()
    };
    delete(&tag).await.expect(412);
    delete(second.header("etag")).await.expect(204);
    delete(second.header("etag")).await.expect(404);
    world.get(PARAMETERS, ALICE).await.expect(403);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stale_answers_are_given_only_when_asked_for_by_the_right_word() {
    let world = World::start().await;
    world.get("/v2/images?stale=ok", ALICE).await.expect(200);
    let tagged = "/v2/images?stale=ok&full_tag=q.io/team/app:1";
    let found = world.get(tagged, ALICE).await.expect(200).json();
    assert_eq!(found["items"].as_array().unwrap().len(), 1);
    world.get(&world.image_path("?stale=ok"), ALICE).await.expect(200);
    let word = world.get("/v2/images?stale=maybe", ALICE).await.expect(400);
    assert!(word.text.contains("stale"), "{}", word.text);
    let call = world.call("GET", "/v2/images").by(ALICE).header("kedge-stale", "ok");
    call.send().await.expect(200);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_change_with_a_key_happens_once() {
    let world = World::start().await;
    let account = json!({"name": "team-c"});
    let send = |key: &str, body: serde_json::Value| {
        world
            .call("POST", "/v2/accounts")
            .by(ADMIN)
            .header("idempotency-key", key)
            .json(&body)
            .send()
    };
    let first = send("k-1", account.clone()).await.expect(200);
    let again = send("k-1", account.clone()).await.expect(200);
    assert_eq!(first.json(), again.json());
    assert_eq!(
        (first.header("idempotency-replayed"), again.header("idempotency-replayed")),
        ("", "true")
    );
    let other = send("k-1", json!({"name": "team-d"})).await.expect(422);
    assert!(other.text.contains("idempotency_key_reused"), "{}", other.text);
    send("k-2", account.clone()).await.expect(409);
    send("k-2", account).await.expect(409);
    send("bad key", json!({"name": "team-e"})).await.expect(400);
    // A retry is not rejected by checks that the first request passed.
    let user = json!({"username": "carol", "password": "correct horse 8"});
    let create = |user: &serde_json::Value| {
        let call = world.call("POST", "/v2/accounts/team-c/users").by(ADMIN);
        call.header("idempotency-key", "k-3").json(user).send()
    };
    let made = create(&user).await.expect(200).json();
    assert_eq!(create(&user).await.expect(200).json(), made);
    let registry = json!({"registry": "a.example.com", "registry_user": "u", "registry_pass": "p"});
    let add = || {
        let call = world.call("POST", "/v2/registries?validate=false").by(ALICE);
        call.header("idempotency-key", "k-4").json(&registry).send()
    };
    assert_eq!(add().await.expect(200).json(), add().await.expect(200).json());
    // Idempotency keys are scoped to the user.
    let bobs = world.call("POST", "/v2/registries?validate=false").by(BOB);
    let bobs = bobs.header("idempotency-key", "k-4").json(&registry).send().await.expect(200);
    assert_eq!(
        (bobs.header("idempotency-replayed"), &bobs.json()[0]["account_name"]),
        ("", &json!("team-b"))
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_node_is_a_cluster_of_one() {
    let world = World::start().await;
    let status = world.get("/kedge/v1/cluster/status", ADMIN).await.expect(200).json();
    assert_eq!((&status["quorum"], &status["voters_to_spare"]), (&json!(1), &json!(0)));
    assert_eq!((&status["writable"], &status["leader"]), (&json!(true), &json!("node-1")));
    assert_eq!(status["nodes"][0]["leader"], true);
    world.get("/kedge/v1/cluster/status", ALICE).await.expect(403);
    world.get("/kedge/v1/cluster/members/node-77", ADMIN).await.expect(404);
    let empty = json!({});
    let snapshot =
        world.send("POST", "/kedge/v1/cluster/snapshot", ADMIN, &empty).await.expect(200);
    assert!(snapshot.json()["index"].as_u64().unwrap() > 0);
    let transfer = json!({"to": "node-9"});
    world.send("POST", "/kedge/v1/cluster/transfer", ADMIN, &transfer).await.expect(404);
    let unknown = world.call("DELETE", "/kedge/v1/cluster/tokens/abcdef").by(ADMIN).send().await;
    assert_eq!(unknown.expect(404).json()["code"], "join_token_not_found");
    let long = json!({"valid_minutes": 61});
    let long = world.send("POST", "/kedge/v1/cluster/tokens", ADMIN, &long).await.expect(400);
    assert!(long.text.contains("valid_minutes must be 1 to 60"), "{}", long.text);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn operators_get_through_when_nothing_else_does() {
    let world = World::start_with(&Options { requests_max: 0, ..Options::default() }).await;
    let turned_away = world.get("/v2/images", ADMIN).await.expect(503);
    assert!(turned_away.json()["detail"].as_str().unwrap().contains("rest.requests_max"));
    world.get("/kedge/v1/cluster/status", ADMIN).await.expect(200);
    world.call("GET", "/health/ready").send().await.expect(200);
}
