//! No node admits an image because of a deleted signer.

use super::{REQUEST_TIMEOUT, program};
use kedge_artifact::attestation::SIGNATURE;
use kedge_rig::cluster::{Cluster, Topology};
use kedge_rig::wait;
use kedge_signature::SigningKey;
use kedge_testkit::image::debian;
use kedge_testkit::policy::signed_by_release;
use kedge_testkit::registry::FakeRegistry;
use reqwest::Method;
use serde_json::{Value, json};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_missed_the_deletion_of_a_signer_does_not_admit() {
    let (mirror, mut program) = (tempfile::tempdir().unwrap(), program());
    kedge_testkit::feeds::write(mirror.path());
    // The rig's settings end with the table `work.feeds`.
    program.settings = format!("mirror = '{}'\n", mirror.path().display());
    let cluster = Cluster::form(program, 3, Topology::Proxies).await.unwrap();
    let leader = cluster.wait_leader().await.unwrap();
    let send = async |method: Method, path: &str, body: Option<Value>| {
        cluster.nodes[leader].client.ok(method, path, body.as_ref()).await.unwrap()
    };
    let (registry, key) = (FakeRegistry::open().await, SigningKey::generate().unwrap());
    let (image, digest) = (registry.push("web", "1", &debian()), debian().manifest.digest);
    let signed = key.attest("web", digest.parse().unwrap(), SIGNATURE, b"{}").unwrap();
    registry.attach("web", &digest, &signed.bundle);
    let signer = "/kedge/v1/signers/release";
    send(Method::POST, "/v2/registries", Some(json!({"registry": registry.host()}))).await;
    send(Method::POST, "/v2/system/feeds", None).await;
    send(Method::POST, "/v2/policies", Some(signed_by_release())).await;
    send(Method::PUT, signer, Some(json!({"public_key": key.public_key_pem()}))).await;
    let rule = json!({"name": "all", "policy_id": "signed", "unknown": "block"});
    let rules = json!({"rules": [rule], "unmatched": "block"});
    let webhook = send(Method::PUT, "/kedge/v1/admission/prod", Some(rules)).await;
    let path = format!("{}?timeout=4s", webhook["path"].as_str().unwrap());
    let pod = json!({"kind": "Pod", "spec": {"containers": [{"image": image}]}});
    let review = json!({"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview",
        "request": {"uid": "1", "operation": "CREATE", "namespace": "shop", "object": pod}});
    let is_allowed = async |node: usize| {
        let response = cluster.nodes[node].client.ok(Method::POST, &path, Some(&review)).await;
        response.ok()?["response"]["allowed"].as_bool()
    };
    for node in 0..3 {
        let look = || async { is_allowed(node).await?.then_some(()) };
        wait::until("the signed image to be admitted", REQUEST_TIMEOUT, look).await.unwrap();
    }
    cluster.isolate(&[(leader + 1) % 3]);
    send(Method::DELETE, signer, None).await;
    for node in 0..3 {
        assert_eq!(is_allowed(node).await, Some(false), "node {node}, leader {leader}");
    }
}
