//! Redirects: allowed targets and forwarded credentials.

use crate::fake::{
    Fake, MANIFEST, RecordedRequest, Reply, client, content, descriptor, open_client,
};

const BASIC_CHALLENGE: (&str, &str) = ("WWW-Authenticate", "Basic realm=\"x\"");

#[tokio::test]
async fn manifest_redirect_to_another_host_omits_credentials() {
    let other = Fake::http_at("127.0.0.2", |_| Reply::ok(MANIFEST)).await;
    let to = other.url("/v2/a/manifests/latest");
    let fake = Fake::http(move |seen| match seen.authorization() {
        Some(_) => Reply::redirect(&to),
        None => Reply::new(401, &[BASIC_CHALLENGE], ""),
    })
    .await;
    open_client().resolve(&fake.endpoint_as_bob(), &fake.reference("a")).await.unwrap();
    assert_eq!(other.seen()[0].authorization(), None);
    // Credentials may follow a redirect on the same host.
    let fake = Fake::http(|seen| match seen.path.as_str() {
        "/v2/b/manifests/latest" => Reply::ok(MANIFEST),
        _ => Reply::redirect("/v2/b/manifests/latest"),
    })
    .await;
    client().resolve(&fake.endpoint(), &fake.reference("a")).await.unwrap();
}

#[tokio::test]
async fn blob_redirect_omits_credentials() {
    let bytes = content(100_000);
    let served = bytes.clone();
    let storage = Fake::http_at("127.0.0.2", move |_| Reply::ok(&served)).await;
    let to = storage.url("/bucket/blob?sig=abc");
    let fake = Fake::http(move |seen| match seen.authorization() {
        Some(_) => Reply::redirect(&to),
        None => Reply::new(401, &[BASIC_CHALLENGE], ""),
    })
    .await;
    let blob = descriptor(&bytes);
    let got = open_client().blob_bytes(&fake.endpoint_as_bob(), "a", &blob, 1 << 20).await.unwrap();
    assert_eq!(got, bytes);
    let seen = storage.seen();
    assert_eq!(seen[0].path, "/bucket/blob?sig=abc");
    assert_eq!(seen[0].authorization(), None);
    assert_eq!(seen[0].header("cookie"), None);
    assert_eq!(seen[0].header("referer"), None);
}

#[tokio::test]
async fn the_login_does_not_come_back_after_a_detour() {
    let bytes = content(1000);
    let served = bytes.clone();
    let home = std::sync::Arc::new(std::sync::OnceLock::<String>::new());
    let back = home.clone();
    let other = Fake::http_at("127.0.0.2", move |_| Reply::redirect(back.get().unwrap())).await;
    let to = other.url("/detour");
    let fake = Fake::http(move |seen| match (seen.path.as_str(), seen.authorization()) {
        ("/back", _) => Reply::ok(&served),
        (_, Some(_)) => Reply::redirect(&to),
        (_, None) => Reply::new(401, &[BASIC_CHALLENGE], ""),
    })
    .await;
    home.set(fake.url("/back")).unwrap();
    let blob = descriptor(&bytes);
    let got = open_client().blob_bytes(&fake.endpoint_as_bob(), "a", &blob, 1 << 20).await.unwrap();
    assert_eq!(got, bytes);
    let last = fake.seen().pop().unwrap();
    assert_eq!((last.path.as_str(), last.authorization()), ("/back", None));
}

#[tokio::test]
async fn a_challenge_from_the_storage_is_not_answered() {
    let storage = Fake::http_at("127.0.0.2", |_| Reply::new(401, &[BASIC_CHALLENGE], "")).await;
    let to = storage.url("/blob");
    let fake = Fake::http(move |_| Reply::redirect(&to)).await;
    let blob = descriptor(b"x");
    let error =
        open_client().blob_bytes(&fake.endpoint_as_bob(), "a", &blob, 10).await.unwrap_err();
    assert_eq!(error.code(), "registry_auth_failed");
    assert_eq!(storage.seen().len(), 1);
    assert_eq!(storage.seen()[0].authorization(), None);
}

#[tokio::test]
async fn a_redirect_inherits_no_allowance() {
    let inside = Fake::http(|_| Reply::ok("x")).await;
    let to = inside.url("/internal");
    let fake = Fake::http(move |_| Reply::redirect(&to)).await;
    let blob = descriptor(b"x");
    let error = client().blob_bytes(&fake.endpoint(), "a", &blob, 10).await.unwrap_err();
    assert_eq!(error.code(), "egress_refused");
    assert_eq!(inside.seen_all(), 0);
}

#[tokio::test]
async fn redirects_end() {
    let fake = Fake::http(|seen| Reply::redirect(&format!("{}x", seen.path))).await;
    let error =
        client().blob_bytes(&fake.endpoint(), "a", &descriptor(b"x"), 10).await.unwrap_err();
    assert_eq!(error.code(), "registry_redirect_refused");
    assert!(error.to_string().contains("exceeds the limit of 5 redirects"));
    assert_eq!(fake.seen().len(), 6);
}

#[tokio::test]
async fn odd_targets_are_refused() {
    // Every target points at the fake registry, so no other host is contacted if the client follows
    // a redirect.
    for to in ["file:///x", "ftp://HOST/x", "http://u:p@HOST/x", "http://[x/"] {
        let at = move |seen: &RecordedRequest| to.replace("HOST", seen.header("host").unwrap());
        let fake = Fake::http(move |seen| Reply::redirect(&at(seen))).await;
        let blob = descriptor(b"x");
        let error = open_client().blob_bytes(&fake.endpoint(), "a", &blob, 10).await.unwrap_err();
        assert_eq!(error.code(), "registry_redirect_refused", "{to}");
        assert_eq!(fake.seen().len(), 1, "{to}");
    }
    let fake = Fake::http(|_| Reply::new(302, &[], "")).await;
    let error =
        client().blob_bytes(&fake.endpoint(), "a", &descriptor(b"x"), 10).await.unwrap_err();
    assert_eq!(error.code(), "registry_redirect_refused");
}

#[tokio::test]
async fn a_second_registry_gets_an_anonymous_token() {
    let tokens = Fake::http_at("127.0.0.2", |_| Reply::ok(r#"{"token":"second"}"#)).await;
    let challenge = format!("Bearer realm=\"{}\"", tokens.url("/token"));
    let second = Fake::http_at("127.0.0.2", move |seen| match seen.authorization() {
        Some("Bearer second") => Reply::ok(MANIFEST),
        _ => Reply::new(401, &[("WWW-Authenticate", &challenge)], ""),
    })
    .await;
    let to = second.url("/v2/b/manifests/latest");
    let first = Fake::http(move |seen| match seen.authorization() {
        Some(_) => Reply::redirect(&to),
        None => Reply::new(401, &[BASIC_CHALLENGE], ""),
    })
    .await;

    open_client().resolve(&first.endpoint_as_bob(), &first.reference("a")).await.unwrap();

    assert_eq!(second.seen()[0].authorization(), None);
    assert_eq!(tokens.seen_with_probes()[0].authorization(), None);
    assert_eq!(tokens.seen_with_probes()[0].path, "/token?scope=repository%3Ab%3Apull");
}
