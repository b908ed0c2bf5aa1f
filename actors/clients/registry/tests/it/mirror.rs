//! Mirrors, per-registry CA certificates and `HEAD` requests.

use crate::fake::{CANARY, Fake, MANIFEST, Reply, client, open_client, options};
use kedge_registry::{Client, Credential, Endpoint, Mirror, Options};

#[tokio::test]
async fn mirror_is_tried_first_with_its_own_credentials() {
    let mirror = Fake::http(|seen| match seen.path.as_str() {
        "/v2/hub/library/alpine/manifests/3" => Reply::ok(MANIFEST),
        _ => Reply::not_found(),
    })
    .await;
    let own = Fake::http(|_| Reply::ok(MANIFEST)).await;
    let mirrors = vec![Mirror { endpoint: mirror.endpoint(), prefix: "hub".into() }];
    let endpoint = Endpoint { mirrors, ..own.endpoint_as_bob() };
    let client = client();
    client.resolve(&endpoint, &own.reference("library/alpine:3")).await.unwrap();
    assert_eq!((mirror.seen().len(), own.seen_all()), (1, 0));
    // An image that the mirror lacks comes from the registry.
    client.resolve(&endpoint, &own.reference("library/alpine:4")).await.unwrap();
    assert_eq!((mirror.seen().len(), own.seen().len()), (2, 1));
    assert!(mirror.seen_with_probes().iter().all(|seen| seen.authorization().is_none()));
}

#[tokio::test]
async fn failed_mirror_is_skipped_during_cooldown() {
    let mirror = Fake::http(|_| Reply::new(403, &[], "")).await;
    let own = Fake::http(|_| Reply::ok(MANIFEST)).await;
    let mirrors = vec![Mirror { endpoint: mirror.endpoint(), prefix: String::new() }];
    let endpoint = Endpoint { mirrors, ..own.endpoint() };
    let client = client();
    for _ in 0..3 {
        client.resolve(&endpoint, &own.reference("a")).await.unwrap();
    }
    assert_eq!((mirror.seen().len(), own.seen().len()), (1, 3));
}

#[tokio::test]
async fn certificates_of_one_registry_are_for_that_one() {
    let (fake, der) = Fake::https(|_| Reply::ok(MANIFEST)).await;
    let client = Client::new(Options { retries_max: 0, ..options() }).unwrap();
    let trusting = Endpoint { roots: vec![der].into(), ..fake.endpoint() };
    client.ping(&trusting).await.unwrap();
    let error = client.ping(&fake.endpoint()).await.unwrap_err();
    assert_eq!(error.code(), "registry_tls_failed", "a connection is not shared either");
}

#[tokio::test]
async fn a_digest_costs_no_more_than_a_head() {
    let digest = format!("sha256:{}", "a".repeat(64));
    let there = digest.clone();
    let elsewhere = Fake::http_at("127.0.0.2", move |seen| {
        assert!(seen.head.starts_with("HEAD "), "{seen:?}");
        Reply::new(200, &[("Docker-Content-Digest", &there)], "")
    })
    .await;
    // As registry.k8s.io does.
    let to = elsewhere.url("/v2/a/manifests/latest");
    let fake = Fake::http(move |_| Reply::redirect(&to)).await;
    let found = open_client().digest(&fake.endpoint(), &fake.reference("a")).await.unwrap();
    assert_eq!(found.unwrap().to_string(), digest);
}

#[tokio::test]
async fn an_identity_token_is_exchanged_at_the_token_server() {
    let fake = Fake::http(|seen| {
        let host = seen.header("host").unwrap();
        match (seen.path.as_str(), seen.authorization()) {
            ("/token", _) => {
                assert!(seen.head.starts_with("POST "));
                assert!(seen.body.contains("grant_type=refresh_token"), "{seen:?}");
                assert!(seen.body.contains(CANARY) && seen.body.contains("repository%3Aa%3Apull"));
                Reply::ok(r#"{"access_token":"t"}"#)
            }
            (_, Some("Bearer t")) => Reply::ok(MANIFEST),
            _ => {
                let challenge = format!("Bearer realm=\"http://{host}/token\"");
                Reply::new(401, &[("WWW-Authenticate", &challenge)], "")
            }
        }
    })
    .await;
    let credential = Credential::Identity { token: CANARY.to_owned().into() };
    let endpoint = Endpoint { credential, ..fake.endpoint() };
    client().resolve(&endpoint, &fake.reference("a")).await.unwrap();
    // The token is not sent to a registry that requires basic authentication.
    let basic = Fake::http(|_| Reply::new(401, &[("WWW-Authenticate", "Basic realm=\"x\"")], ""));
    let basic = basic.await;
    let endpoint = Endpoint { credential: endpoint.credential, ..basic.endpoint() };
    let error = client().ping(&endpoint).await.unwrap_err();
    assert_eq!(error.code(), "registry_auth_failed");
    assert!(basic.seen_with_probes().iter().all(|seen| seen.authorization().is_none()));
}
