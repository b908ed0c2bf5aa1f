//! The REST API over TLS, including certificate rotation under load.

use kedge_testkit::node::{PASSWORD, TestNode};
use reqwest::{Certificate, Client, StatusCode, Version};
use std::path::Path;

/// Writes a loopback certificate and its key, and returns the certificate.
fn write(dir: &Path) -> Certificate {
    let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let params = rcgen::CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
    let certificate = params.self_signed(&key).unwrap();
    // Write the key first. A mismatched pair is not loaded.
    std::fs::write(dir.join("tls.key"), key.serialize_pem()).unwrap();
    std::fs::write(dir.join("tls.crt"), certificate.pem()).unwrap();
    Certificate::from_pem(certificate.pem().as_bytes()).unwrap()
}

async fn ask(client: &Client, url: &str) -> reqwest::Result<(StatusCode, Version, bool)> {
    let answer = client.get(url).basic_auth("admin", Some(PASSWORD)).send().await?;
    let is_strict = answer.headers().contains_key("strict-transport-security");
    Ok((answer.status(), answer.version(), is_strict))
}

#[tokio::test]
async fn a_node_makes_its_own_certificate_and_keeps_it() {
    let mut node = TestNode::start_with(|config| config.tls.self_signed = true).await;
    let first = node.node().fingerprint().unwrap().to_owned();
    let pem = std::fs::read(node.data_dir().join("keys/api.crt")).unwrap();
    let root = Certificate::from_pem(&pem).unwrap();
    let client = Client::builder().tls_certs_only([root]).build().unwrap();
    let url = format!("https://{}/v2/user", node.node().address());
    assert_eq!(ask(&client, &url).await.unwrap().0, StatusCode::OK);
    node.restart().await;
    assert_eq!(node.node().fingerprint(), Some(first.as_str()));
}

#[tokio::test]
async fn a_certificate_is_replaced_without_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let first = write(dir.path());
    let node = TestNode::start_with(|config| {
        config.tls.certificate_file = dir.path().join("tls.crt");
        config.tls.key_file = dir.path().join("tls.key");
    })
    .await;
    let url = format!("https://{}/v2/user", node.node().address());
    // Use a new client each time, because an open connection keeps its original certificate.
    let ask_trusting = async |root: &Certificate| {
        ask(&Client::builder().tls_certs_only([root.clone()]).build().unwrap(), &url).await
    };
    let (status, version, is_strict) = ask_trusting(&first).await.unwrap();
    assert_eq!((status, version, is_strict), (StatusCode::OK, Version::HTTP_2, true));
    let second = write(dir.path());
    // One of the two certificates is valid at all times.
    while ask_trusting(&second).await.is_err() {
        if ask_trusting(&first).await.is_err() {
            assert!(ask_trusting(&second).await.is_ok(), "neither certificate is in force");
        }
    }
    assert!(ask_trusting(&first).await.is_err());
    let plain = reqwest::get(url.replace("https", "http")).await;
    assert!(plain.is_err(), "nothing is answered unencrypted");
}
