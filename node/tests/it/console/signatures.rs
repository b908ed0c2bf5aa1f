//! Trusted signers, and the signatures of an image.

use super::findings::page;
use super::{MARKUP, node_with_image, start_node};
use kedge_artifact::attestation::{SIGNATURE, SLSA_V1};
use kedge_signature::SigningKey;
use serde_json::json;

const SIGNERS: &str = "/console/signers";

#[tokio::test]
async fn an_image_appears_signed_only_while_its_signer_is_trusted() {
    let (node, registry, digest) = node_with_image().await;
    let plan = format!("/console/images/{digest}");
    let path = format!("{plan}/signatures");
    let refresh = async || {
        node.admin.submit(&path, &[("action", "refresh")]).await;
        page(&node, &path).await
    };
    assert!(page(&node, &path).await.contains("Signature not checked"));
    assert!(refresh().await.contains("Not signed"));

    let key = SigningKey::generate().unwrap();
    let provenance = json!({"buildDefinition": {}, "runDetails": {"builder": {"id": format!("runner-7{MARKUP}")}}});
    for (kind, predicate) in [(SIGNATURE, json!({})), (SLSA_V1, provenance)] {
        let signed =
            key.attest("app", digest.parse().unwrap(), kind, predicate.to_string().as_bytes());
        registry.attach("team/app", &digest, &signed.unwrap().bundle);
    }
    let text = refresh().await;
    assert!(text.contains("Signature not verified") && !text.contains("Verified<"), "{text}");
    assert!(!page(&node, &plan).await.contains("runner-7"));

    let pem = key.public_key_pem();
    let add = [
        ("action", "add"),
        ("name", "ci"),
        ("public_key", &pem),
        ("signature", "on"),
        ("provenance", "on"),
    ];
    assert!(node.admin.submit(SIGNERS, &add[..3]).await.text.contains("Select at least one"));
    node.admin.submit(SIGNERS, &add).await;
    let added = node.admin.get("/kedge/v1/signers/ci").await.json();
    assert_eq!(added["trusted_for"], json!(["signature", "provenance"]));
    for text in [refresh().await, page(&node, &plan).await] {
        assert!(text.contains("Signed by ci") && text.contains("runner-7"), "{text}");
    }
    registry.deny(true);
    assert!(refresh().await.contains("may be out of date"));
    node.admin.submit(SIGNERS, &[("action", "delete"), ("name", "ci")]).await;
    assert!(!page(&node, &path).await.contains("Signed by"));
}

#[tokio::test]
async fn the_form_neither_replaces_a_signer_nor_returns_a_private_key() {
    let node = start_node().await;
    let key = [
        ("action", "add"),
        ("name", "ci"),
        ("public_key", "-----BEGIN PRIVATE KEY-----\ncanary"),
        ("vex", "on"),
    ];
    let refused = node.admin.submit(SIGNERS, &key).await;
    assert!(
        refused.status.is_client_error() && !refused.text.contains("canary"),
        "{}",
        refused.text
    );

    let identity = [
        ("signing", "keyless"),
        ("issuer", "https://id.example.com"),
        ("identity", "ci@example.com"),
    ];
    let keyless = [&key[..], &identity].concat();
    node.admin.submit(SIGNERS, &keyless).await;
    assert!(page(&node, SIGNERS).await.contains("ci@example.com"));
    assert!(node.admin.submit(SIGNERS, &keyless).await.text.contains("already exists"));
}
