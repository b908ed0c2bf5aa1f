//! A client can read an object, and write it back or delete it.

use crate::world::{ADMIN, World};
use serde_json::json;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_response_to_get_can_be_put_back() {
    let world = World::start().await;
    let ldap = json!({"url": "ldaps://id.example", "base": "dc=example"});

    for (path, body) in [
        ("signers/ci", json!({"issuer": "https://id.example", "identity": "ci@example.com"})),
        (
            "admission/prod",
            json!({"rules": [{"name": "all", "mode": "audit"}], "unmatched": "warn"}),
        ),
        ("views/mine", json!({"filter": "fixable=true"})),
        ("identity-providers/corp", json!({"ldap": ldap})),
    ] {
        let path = format!("/kedge/v1/{path}");
        let query = if path.contains("providers") { "?validate=false" } else { "" };
        let mut stored =
            world.send("PUT", &format!("{path}{query}"), ADMIN, &body).await.expect(200).json();
        // A webhook's key is returned only once.
        stored.as_object_mut().unwrap().remove("path");

        let mut again =
            world.send("PUT", &format!("{path}{query}"), ADMIN, &stored).await.expect(200).json();
        for field in ["last_updated", "updated_at"] {
            stored[field].take();
            again[field].take();
        }
        assert_eq!(again, stored, "{path}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_object_named_with_dots_can_be_deleted() {
    let world = World::start().await;
    let mut policy =
        world.get("/v2/policies?detail=true", ADMIN).await.expect(200).json()[0]["policy"].take();
    policy["id"] = "..".into();
    world.send("POST", "/v2/policies", ADMIN, &policy).await.expect(200);

    let deleted = world.call("DELETE", "/v2/policies/%00..").by(ADMIN).send().await;
    assert!(deleted.status.is_success(), "{}", deleted.text);
    assert_eq!(world.get("/v2/policies", ADMIN).await.json().as_array().unwrap().len(), 1);
}
