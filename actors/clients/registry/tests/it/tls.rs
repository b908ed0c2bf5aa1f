//! TLS verification and the fallback to plain HTTP.

use crate::fake::{Fake, MANIFEST, Reply, client, descriptor, open_options, options};
use kedge_registry::{Client, Endpoint, Options, PlainHttp};

#[tokio::test]
async fn an_unknown_certificate_is_refused_and_not_circumvented() {
    let (fake, der) = Fake::https(|_| Reply::ok(MANIFEST)).await;
    let error = client().ping(&fake.endpoint()).await.unwrap_err();
    assert_eq!(error.code(), "registry_tls_failed");
    assert!(error.to_string().contains(&fake.host()), "{error}");
    assert_eq!(fake.seen_all(), 0);
    // Succeeds if verification is disabled for this registry.
    let unverified = Endpoint { tls_verify: false, ..fake.endpoint_as_bob() };
    client().ping(&unverified).await.unwrap();
    // Also succeeds if the certificate is trusted.
    let client = Client::new(Options { extra_roots: vec![der], ..options() }).unwrap();
    client.ping(&fake.endpoint()).await.unwrap();
}

#[tokio::test]
async fn disabled_verification_is_not_inherited() {
    let (storage, _) = Fake::https(|_| Reply::ok("x")).await;
    let to = format!("https://{}/blob", storage.host());
    let (fake, _) = Fake::https(move |_| Reply::redirect(&to)).await;
    let endpoint = Endpoint { tls_verify: false, ..fake.endpoint() };
    let client = Client::new(Options { retries_max: 0, ..open_options() }).unwrap();
    let error = client.blob_bytes(&endpoint, "a", &descriptor(b"x"), 10).await.unwrap_err();
    assert_eq!(error.code(), "registry_tls_failed");
    assert_eq!(storage.seen_all(), 0);
}

#[tokio::test]
async fn https_does_not_lead_to_http() {
    let plain = Fake::http(|_| Reply::ok("x")).await;
    let to = plain.url("/blob");
    let (fake, der) = Fake::https(move |_| Reply::redirect(&to)).await;
    let client = Client::new(Options { extra_roots: vec![der], ..open_options() }).unwrap();
    let blob = descriptor(b"x");
    let error = client.blob_bytes(&fake.endpoint(), "a", &blob, 10).await.unwrap_err();
    assert_eq!(error.code(), "registry_redirect_refused");
    assert_eq!(plain.seen_all(), 0);
}

#[tokio::test]
async fn https_registry_requires_an_https_token_server() {
    let realm = Fake::http(|_| Reply::ok(r#"{"token":"t"}"#)).await;
    let challenge = format!("Bearer realm=\"{}\"", realm.url("/token"));
    let (fake, der) =
        Fake::https(move |_| Reply::new(401, &[("WWW-Authenticate", &challenge)], "")).await;
    let client = Client::new(Options { extra_roots: vec![der], ..open_options() }).unwrap();
    let error = client.ping(&fake.endpoint_as_bob()).await.unwrap_err();
    assert_eq!(error.code(), "registry_auth_failed");
    assert_eq!(realm.seen_all(), 0);
}

#[tokio::test]
async fn plain_http_is_for_loopback_and_can_be_forbidden() {
    let fake = Fake::http(|_| Reply::ok(MANIFEST)).await;
    client().ping(&fake.endpoint()).await.unwrap();
    let never = Endpoint { plain_http: PlainHttp::Never, ..fake.endpoint() };
    let client = Client::new(Options { retries_max: 0, ..options() }).unwrap();
    let error = client.ping(&never).await.unwrap_err();
    assert!(["registry_tls_failed", "registry_unreachable"].contains(&error.code()), "{error}");
    assert_eq!(fake.seen().len(), 1);
}
