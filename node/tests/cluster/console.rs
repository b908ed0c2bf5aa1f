//! The console of a node without a quorum.

use super::{REQUEST_TIMEOUT, three};
use bytes::Bytes;
use kedge_rig::cluster::Topology;
use kedge_rig::kedge::{Kedge, Method, PASSWORD};
use kedge_rig::wait;
use serde_json::json;

/// Returns the cookie, or the status of the refusal.
async fn sign_in(node: &Kedge, username: &str) -> Result<String, u16> {
    let body = json!({"username": username, "password": PASSWORD}).to_string();
    let request = node.request(Method::POST, "/kedge/v1/session");
    let request = request.header("content-type", "application/json");

    let response = node.send(request, Bytes::from(body), REQUEST_TIMEOUT).await.unwrap();
    let cookie = response.headers.get("set-cookie").ok_or(response.status)?;
    Ok(cookie.to_str().unwrap().split(';').next().unwrap().to_owned())
}

/// Returns the page of findings once it has this text.
async fn page_with(node: &Kedge, cookie: &str, text: &str) -> String {
    let read = || async {
        let mut request = node.request(Method::GET, "/console/findings").header("cookie", cookie);
        request.headers_mut()?.remove("authorization");

        let response = node.send(request, Bytes::new(), REQUEST_TIMEOUT).await.ok()?;
        String::from_utf8(response.body.to_vec()).ok().filter(|page| page.contains(text))
    };
    wait::until(&format!("a page with '{text}'"), 2 * REQUEST_TIMEOUT, read).await.unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_an_administrator_sees_the_unreachable_nodes() {
    let mut cluster = three(Topology::Loopback).await;
    cluster.wait_leader().await.unwrap();

    let node = &cluster.nodes[0].client;
    node.ok(Method::POST, "/v2/accounts", Some(&json!({"name": "shop"}))).await.unwrap();
    let user = json!({"username": "developer", "password": PASSWORD});
    node.ok(Method::POST, "/v2/accounts/shop/users", Some(&user)).await.unwrap();
    let administrator = sign_in(node, "admin").await.unwrap();
    let developer = sign_in(node, "developer").await.unwrap();
    cluster.wait_caught_up().await.unwrap();

    for index in [1, 2] {
        cluster.nodes[index].process().kill();
    }

    let node = &cluster.nodes[0].client;
    let (detailed, plain) = tokio::join!(
        page_with(node, &administrator, "Reachable voters: 1 of 3"),
        page_with(node, &developer, "The cluster has no quorum"),
    );
    assert_eq!(detailed.matches(">Unreachable<").count(), 2);
    assert!(!detailed.contains("stale=ok"), "{detailed}");
    assert!(!plain.contains("127.0.0.1"), "{plain}");

    // The other nodes may have created this user.
    assert_eq!(sign_in(node, "new-user").await, Err(503));
}
