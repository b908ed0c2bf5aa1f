//! Authentication: which credentials are sent, to which hosts, and how often.

use crate::fake::{
    CANARY, Fake, MANIFEST, RecordedRequest, Reply, client, open_client, open_options,
};
use kedge_registry::{Client, Endpoint, Options};
use std::sync::atomic::{AtomicUsize, Ordering};

/// `bob:CANARY`, as basic authentication sends it.
const BASIC: &str = "Basic Ym9iOmNhbmFyeS03ZjNhLXBhc3N3b3Jk";

fn unauthorized(challenge: &str) -> Reply {
    Reply::new(401, &[("WWW-Authenticate", challenge)], "")
}

#[tokio::test]
async fn basic_authentication_answers_a_challenge_once() {
    let fake = Fake::http(|seen| match seen.authorization() {
        Some(BASIC) => Reply::ok(MANIFEST),
        _ => unauthorized("Basic realm=\"x\""),
    })
    .await;
    let client = client();
    let endpoint = fake.endpoint_as_bob();
    client.resolve(&endpoint, &fake.reference("a")).await.unwrap();
    client.resolve(&endpoint, &fake.reference("a")).await.unwrap();
    let sent: Vec<bool> = fake.seen().iter().map(|seen| seen.authorization().is_some()).collect();
    // Credentials are sent only after a challenge, and are then cached.
    assert_eq!(sent, [false, true, true]);
    // Another caller of the same client does not get the cached credentials.
    let error = client.resolve(&fake.endpoint(), &fake.reference("a")).await.unwrap_err();
    assert_eq!(error.code(), "registry_auth_failed");
}

#[tokio::test]
async fn authentication_errors_omit_the_password() {
    let fake = Fake::http(|_| unauthorized("Basic realm=\"x\"")).await;
    let error = client().ping(&fake.endpoint_as_bob()).await.unwrap_err();
    assert_eq!(error.code(), "registry_auth_failed");
    assert!(error.to_string().contains("bob") && !error.to_string().contains(CANARY));
    assert_eq!(fake.seen().len(), 2);
}

/// Starts a registry and a token server on the same host and port.
fn with_token_server(
    token: impl Fn() -> String,
    good: impl Fn(&str) -> bool,
) -> impl Fn(&RecordedRequest) -> Reply {
    move |seen| {
        if seen.path.starts_with("/token") {
            return Reply::ok(format!(r#"{{"token":"{}","expires_in":300}}"#, token()));
        }
        let host = seen.header("host").unwrap();
        match seen.authorization().and_then(|value| value.strip_prefix("Bearer ")) {
            Some(token) if good(token) => Reply::ok(MANIFEST),
            _ => unauthorized(&format!(
                r#"Bearer realm="http://{host}/token",service="svc",scope="repository:other/secret:push,pull""#
            )),
        }
    }
}

#[tokio::test]
async fn a_catalog_without_a_challenge_is_listed_with_the_credentials() {
    let login = with_token_server(|| "t1".into(), |token| token == "t1");
    let quay = Fake::http(move |seen| match (seen.path.split('?').next(), seen.authorization()) {
        (Some("/v2/_catalog"), None) => Reply::ok(r#"{"repositories":["public"]}"#),
        (Some("/v2/_catalog"), Some("Bearer t1")) => {
            Reply::ok(r#"{"repositories":["private","public"]}"#)
        }
        _ if seen.path.contains("scope=") => Reply::new(400, &[], ""),
        _ => login(seen),
    })
    .await;
    let client = client();
    for _ in 0..2 {
        assert_eq!(client.catalog(&quay.endpoint_as_bob()).await.unwrap(), ["private", "public"]);
        assert_eq!(client.catalog(&quay.endpoint()).await.unwrap(), ["public"]);
    }
}

#[tokio::test]
async fn bearer_tokens_are_fetched_for_our_scope_and_kept() {
    let handler = with_token_server(|| "t1".into(), |token| token == "t1");
    let fake = Fake::http(handler).await;
    let client = client();
    client.resolve(&fake.endpoint_as_bob(), &fake.reference("team/app")).await.unwrap();
    client.resolve(&fake.endpoint_as_bob(), &fake.reference("team/app")).await.unwrap();
    let asked: Vec<RecordedRequest> = fake
        .seen_with_probes()
        .into_iter()
        .filter(|seen| seen.path.starts_with("/token"))
        .collect();
    assert_eq!(asked.len(), 1);
    assert_eq!(
        asked[0].path,
        "/token?service=svc&scope=repository%3Ateam%2Fapp%3Apull&account=bob"
    );
    assert_eq!(asked[0].authorization(), Some(BASIC));
    // Another repository needs another token.
    client.resolve(&fake.endpoint_as_bob(), &fake.reference("team/two")).await.unwrap();
    let tokens = fake.seen_with_probes();
    assert_eq!(tokens.iter().filter(|seen| seen.path.starts_with("/token")).count(), 2);
}

#[tokio::test]
async fn an_expired_token_is_replaced_once() {
    static MADE: AtomicUsize = AtomicUsize::new(0);
    static REVOKED: AtomicUsize = AtomicUsize::new(0);
    let handler = with_token_server(
        || format!("t{}", MADE.fetch_add(1, Ordering::SeqCst)),
        |token| token[1..].parse::<usize>().unwrap() >= REVOKED.load(Ordering::SeqCst),
    );
    let fake = Fake::http(handler).await;
    let client = client();
    client.resolve(&fake.endpoint(), &fake.reference("a")).await.unwrap();
    REVOKED.store(1, Ordering::SeqCst);
    client.resolve(&fake.endpoint(), &fake.reference("a")).await.unwrap();
    assert_eq!(MADE.load(Ordering::SeqCst), 2);
    // A registry that rejects every token is not retried indefinitely.
    REVOKED.store(usize::MAX, Ordering::SeqCst);
    let error = client.resolve(&fake.endpoint(), &fake.reference("a")).await.unwrap_err();
    assert_eq!(error.code(), "registry_auth_failed");
    assert_eq!(MADE.load(Ordering::SeqCst), 3);
}

#[tokio::test]
async fn passwords_are_not_sent_to_untrusted_token_servers() {
    let strange = Fake::http_at("127.0.0.2", |_| Reply::ok(r#"{"token":"t"}"#)).await;
    let challenge = format!("Bearer realm=\"{}\"", strange.url("/token"));
    let fake = Fake::http(move |seen| match seen.authorization() {
        Some("Bearer t") => Reply::ok(MANIFEST),
        _ => unauthorized(&challenge),
    })
    .await;
    // The address is allowed, so the error comes from the token server check.
    let error = open_client().ping(&fake.endpoint_as_bob()).await.unwrap_err();
    assert_eq!(error.code(), "registry_realm_refused");
    assert!(error.to_string().contains("127.0.0.1") && error.to_string().contains("127.0.0.2"));
    assert_eq!(strange.seen_all(), 0);
    // An anonymous request has no password to leak.
    open_client().resolve(&fake.endpoint(), &fake.reference("a")).await.unwrap();
    assert_eq!(strange.seen_with_probes()[0].authorization(), None);
    // A configured token server receives the password, but only on the configured port.
    let named = |host: String| Endpoint { token_hosts: vec![host], ..fake.endpoint_as_bob() };
    let reference = fake.reference("a");
    for other in ["127.0.0.2".to_owned(), format!("127.0.0.2:{}", strange.address.port() ^ 1)] {
        let error = client().resolve(&named(other), &reference).await.unwrap_err();
        assert_eq!(error.code(), "registry_realm_refused");
    }
    client().resolve(&named(strange.host()), &reference).await.unwrap();
    assert_eq!(strange.seen_with_probes()[1].authorization(), Some(BASIC));
}

#[tokio::test]
async fn egress_rules_apply_to_token_servers() {
    let inside = Fake::http(|_| Reply::ok(r#"{"token":"t"}"#)).await;
    let challenge = format!("Bearer realm=\"{}\"", inside.url("/token"));
    let fake = Fake::http(move |_| unauthorized(&challenge)).await;
    // The egress rules allow the registry's port, but not the token server's port on the same host.
    // Listing `HOST:*` in `token_hosts` does not change that.
    let token_hosts = vec!["127.0.0.1:*".to_owned()];
    let as_bob = Endpoint { token_hosts, ..fake.endpoint_as_bob() };
    for endpoint in [fake.endpoint(), as_bob] {
        let error = client().ping(&endpoint).await.unwrap_err();
        assert_eq!(error.code(), "egress_refused", "{error}");
    }
    let error = client().ping(&fake.endpoint_as_bob()).await.unwrap_err();
    assert_eq!(error.code(), "registry_realm_refused", "another port is another server");
    assert_eq!(inside.seen_all(), 0);
}

#[tokio::test]
async fn odd_realms_are_refused() {
    // Every realm points at the fake registry, so no other host is contacted if the client accepts
    // a realm.
    for realm in [
        "file:///x",
        "gopher://HOST/x",
        "ftp://HOST/x",
        "https://user:pass@HOST/token",
        "/token",
        "",
        "http://",
    ] {
        let at = move |seen: &RecordedRequest| realm.replace("HOST", seen.header("host").unwrap());
        let fake =
            Fake::http(move |seen| unauthorized(&format!("Bearer realm=\"{}\"", at(seen)))).await;
        let error = open_client().ping(&fake.endpoint_as_bob()).await.unwrap_err();
        assert_eq!(error.code(), "registry_auth_failed", "{realm}: {error}");
        assert_eq!(fake.seen().len(), 1, "{realm}");
    }
}

#[tokio::test]
async fn a_token_server_does_not_redirect_a_password() {
    let elsewhere = Fake::http_at("127.0.0.2", |_| Reply::ok(r#"{"token":"t"}"#)).await;
    let to = elsewhere.url("/token");
    let fake = Fake::http(move |seen| {
        if seen.path.starts_with("/token") {
            return Reply::redirect(&to);
        }
        let realm = format!("http://{}/token", seen.header("host").unwrap());
        unauthorized(&format!("Bearer realm=\"{realm}\""))
    })
    .await;
    let error = open_client().ping(&fake.endpoint_as_bob()).await.unwrap_err();
    assert_eq!(error.code(), "registry_auth_failed");
    assert_eq!(elsewhere.seen_all(), 0);
}

#[tokio::test]
async fn errors_repeat_no_secret() {
    // A registry that echoes the credentials in every part of its response.
    let body = format!(r#"{{"errors":[{{"code":"{CANARY}","message":"{CANARY} {BASIC}"}}]}}"#);
    let storage = Fake::http_at("127.0.0.2", |_| Reply::new(404, &[], "")).await.host();
    let answers: Vec<(u16, Vec<(&str, String)>)> = vec![
        (401, vec![("WWW-Authenticate", format!("Basic realm=\"{CANARY}\""))]),
        (403, vec![]),
        (404, vec![]),
        (418, vec![]),
        (429, vec![("Retry-After", CANARY.into())]),
        (500, vec![]),
        (200, vec![("Docker-Content-Digest", CANARY.into()), ("Content-Type", CANARY.into())]),
        (307, vec![("Location", format!("http://u:{CANARY}@{storage}/?sig={CANARY}"))]),
        (307, vec![("Location", format!("http://{storage}/{CANARY}?sig={CANARY}"))]),
        (307, vec![("Location", format!("gopher://{CANARY}/"))]),
    ];
    for (status, headers) in answers {
        let body = body.clone();
        let fake = Fake::http(move |seen| {
            if seen.authorization().is_none() {
                return unauthorized("Basic realm=\"x\"");
            }
            let headers: Vec<(&str, &str)> =
                headers.iter().map(|(name, value)| (*name, value.as_str())).collect();
            Reply::new(status, &headers, &body)
        })
        .await;
        let options = Options { retries_max: 0, ..open_options() };
        let client = Client::new(options).unwrap();
        let error =
            client.resolve(&fake.endpoint_as_bob(), &fake.reference("a")).await.unwrap_err();
        let blob = crate::fake::descriptor(b"x");
        let second = client.blob_bytes(&fake.endpoint_as_bob(), "a", &blob, 10).await.unwrap_err();
        for text in [format!("{error} {error:?}"), format!("{second} {second:?}")] {
            assert!(!text.contains(CANARY) && !text.contains(&BASIC[6..]), "{status}: {text}");
        }
    }
}

/// Google Artifact Registry and Quay have their token servers below `/v2/`.
#[tokio::test]
async fn credentials_for_some_repositories_reach_a_token_server_below_v2() {
    for realm in ["/v2/token", "/v2/auth"] {
        let fake = Fake::http(move |seen| match seen.authorization() {
            Some(BASIC) if seen.path.starts_with(realm) => Reply::ok(r#"{"token":"t"}"#),
            Some("Bearer t") => Reply::ok(MANIFEST),
            _ => {
                let host = seen.header("host").unwrap();
                unauthorized(&format!(r#"Bearer realm="http://{host}{realm}",service="{host}""#))
            }
        })
        .await;
        let endpoint = Endpoint { repositories: "project/*".into(), ..fake.endpoint_as_bob() };
        client().ping(&endpoint).await.unwrap();
        let found = client().resolve(&endpoint, &fake.reference("project/app")).await.unwrap();
        assert_eq!(found.bytes.len(), MANIFEST.len());
    }
}

#[tokio::test]
async fn a_pull_token_is_for_one_repository_and_is_never_the_password() {
    let fake = Fake::http(with_token_server(|| "t1".into(), |token| token == "t1")).await;
    let token = client().pull_token(&fake.endpoint_as_bob(), "a").await.unwrap();
    assert_eq!(token.expose(), "t1");
    assert!(fake.seen_with_probes().last().unwrap().path.contains("scope=repository%3Aa%3Apull&"));
    let basic = Fake::http(|_| unauthorized("Basic realm=\"x\"")).await;
    let error = client().pull_token(&basic.endpoint_as_bob(), "a").await.unwrap_err();
    assert!(error.to_string().contains("no token server"), "{error}");
}
