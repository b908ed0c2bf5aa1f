//! Valid and invalid logins against a mock provider on loopback.

// In tests, a panic is a failed assertion.
#![allow(clippy::unwrap_used)]

mod provider;
mod saml;
mod vendors;

use kedge_egress::{Client, Options, Reach, Rules, Trust};
use kedge_identity::jwt::TokenError;
use kedge_identity::openid::{CallbackParams, OpenId, PendingLogin, Settings};
use kedge_identity::{Error, Person, Secret, UserStatus};
use provider::{NOW, Provider, Signer};
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;

fn egress() -> Client {
    let options = Options {
        user_agent: "test".into(),
        reach: Reach::Guarded(Rules {
            networks: Arc::new([]),
            explicit: true,
            is_for_tenant: false,
        }),
        trust: Trust::Roots(Vec::new()),
        connect_timeout: Duration::from_secs(5),
        read_timeout: Duration::from_millis(500),
    };
    Client::new(&options).unwrap()
}

fn client(provider: &Provider) -> OpenId {
    client_with(provider, |_| {})
}

fn client_with(provider: &Provider, change: impl FnOnce(&mut Settings)) -> OpenId {
    let mut settings = Settings {
        issuer: provider.issuer(),
        client_id: "kedge".into(),
        secret: Some(Secret::new("s3cr:t".into())),
        redirect_url: "https://kedge.example/back".into(),
        scopes: vec!["profile".into()],
        user_claim: "preferred_username".into(),
        groups_claim: "groups".into(),
        mapped_groups: vec!["platform".into()],
        domains: Vec::new(),
    };
    change(&mut settings);
    OpenId::new(egress(), settings)
}

/// Runs a login in which `change` modifies the provider's token.
async fn log_in(
    provider: &Provider,
    client: &OpenId,
    signer: &Signer,
    change: impl FnOnce(&mut Value),
) -> Result<(Person, Option<Secret>), Error> {
    let (url, begun) = client.begin().await?;
    let asked = |name: &str| {
        let found = url.query_pairs().find(|(known, _)| known == name);
        found.map(|(_, value)| value.into_owned()).unwrap_or_default()
    };
    let mut claims = json!({
        "iss": provider.issuer(), "aud": "kedge", "sub": "1234", "exp": NOW + 300, "iat": NOW,
        "nonce": asked("nonce"), "preferred_username": "ann", "groups": ["platform", "on-call"],
    });
    change(&mut claims);
    provider.answer_tokens(&signer.sign(&claims)).await;
    let returned = CallbackParams {
        state: asked("state"),
        code: Some("the code".into()),
        ..CallbackParams::default()
    };
    client.finish(&begun, &returned, NOW).await
}

async fn refused(change: impl FnOnce(&mut Value)) -> Error {
    let (provider, signer) = Provider::start().await;
    log_in(&provider, &client(&provider), &signer, change).await.expect_err("refused")
}

#[tokio::test]
async fn a_login_returns_the_user() {
    let (provider, signer) = Provider::start().await;
    let (person, token) =
        log_in(&provider, &client(&provider), &signer, |_| {}).await.expect("a login");
    let groups = vec!["platform".to_owned(), "on-call".to_owned()];
    assert_eq!(person, Person { subject: "1234".into(), name: "ann".into(), groups });
    assert_eq!(token.expect("a refresh token").expose(), "refresh 1");
    let asked = provider.token_request().await;
    for part in ["grant_type=authorization_code", "code=the+code", "code_verifier="] {
        assert!(asked.contains(part), "{asked}");
    }
}

#[tokio::test]
async fn tokens_for_others_are_refused() {
    let claim = |text| Error::Token(TokenError::Claim(text));
    let aud = "audience (aud) does not match the client ID";
    assert_eq!(refused(|it| it["aud"] = json!("other")).await, claim(aud));
    assert_eq!(refused(|it| it["aud"] = json!(["other", "kedge"])).await, claim(aud));
    assert_eq!(refused(|it| it["azp"] = json!("other")).await, claim(aud));
    let iss = "issuer (iss) does not match the configured issuer";
    assert_eq!(refused(|it| it["iss"] = json!("https://other.example")).await, claim(iss));
    // A replayed token from an earlier login.
    let nonce = "nonce does not match this login";
    assert_eq!(refused(|it| it["nonce"] = json!("of an earlier login")).await, claim(nonce));
    let sub = "subject (sub) is missing or exceeds the limit of 255 bytes";
    assert_eq!(refused(|it| it["sub"] = json!("")).await, claim(sub));
}

#[tokio::test]
async fn clocks_may_differ_by_a_minute() {
    let (provider, signer) = Provider::start().await;
    let client = client(&provider);
    for iat in [NOW - 59, NOW + 59] {
        let change = |it: &mut Value| (it["iat"], it["exp"]) = (json!(iat), json!(iat + 5));
        assert!(log_in(&provider, &client, &signer, change).await.is_ok(), "{iat}");
    }
    let expired = refused(|it| it["exp"] = json!(NOW - 61)).await;
    assert_eq!(expired, Error::Token(TokenError::Expired(61)));
    assert!(expired.to_string().contains("clock"), "{expired}");
    assert_eq!(
        refused(|it| it["iat"] = json!(NOW + 61)).await,
        Error::Token(TokenError::Future(61))
    );
    assert_eq!(
        refused(|it| it["nbf"] = json!(NOW + 90)).await,
        Error::Token(TokenError::Future(90))
    );
    let old = refused(|it| (it["iat"], it["exp"]) = (json!(NOW - 9_000), json!(NOW + 9_000)));
    assert_eq!(old.await, Error::Token(TokenError::Old(9_000)));
    let endless = refused(|it| it["exp"] = Value::Null).await;
    assert_eq!(endless, Error::Token(TokenError::Claim("expiry (exp) is missing")));
}

#[tokio::test]
async fn only_the_providers_keys_sign() {
    let (provider, signer) = Provider::start().await;
    let client = client(&provider);
    let log_in = async |signer: &Signer| {
        log_in(&provider, &client, signer, |_| {}).await.map(drop).expect_err("refused")
    };
    let algorithm = |name: &str| Error::Token(TokenError::Algorithm(name.to_owned()));
    assert_eq!(log_in(&signer.with_header("none", Some("one"))).await, algorithm("none"));
    // The public key used as a shared secret.
    assert_eq!(log_in(&signer.with_header("HS256", Some("one"))).await, algorithm("HS256"));
    // The correct key with a different algorithm.
    let unknown = Error::Token(TokenError::UnknownKey);
    assert_eq!(log_in(&signer.with_header("RS256", Some("one"))).await, unknown);
    assert_eq!(log_in(&signer.with_header("ES256", Some("../one"))).await, unknown);
    // A foreign key with the correct key ID, and with no key ID.
    let wrong = Error::Token(TokenError::Signature);
    assert_eq!(log_in(&Signer::new("one")).await, wrong);
    assert_eq!(log_in(&Signer::new("one").with_header("ES256", None)).await, wrong);
}

#[tokio::test]
async fn rotated_keys_are_fetched() {
    let (provider, old) = Provider::start().await;
    let client = client(&provider);
    assert!(log_in(&provider, &client, &old, |_| {}).await.is_ok());
    let new = Signer::new("two");
    provider.publish(&[&new]).await;
    assert!(log_in(&provider, &client, &new, |_| {}).await.is_ok());
    let withdrawn = log_in(&provider, &client, &old, |_| {}).await.expect_err("refused");
    assert_eq!(withdrawn, Error::Token(TokenError::UnknownKey));
}

#[tokio::test]
async fn the_callback_must_match_the_login() {
    let (provider, _) = Provider::start().await;
    let client = client(&provider);
    let (_, begun) = client.begin().await.expect("a login");
    let finish = async |begun: &PendingLogin, returned: CallbackParams| match client
        .finish(begun, &returned, NOW)
        .await
    {
        Err(Error::Refused(why)) => why,
        other => panic!("{other:?}"),
    };
    let of_another =
        CallbackParams { state: "x".into(), code: Some("c".into()), ..CallbackParams::default() };
    assert_eq!(finish(&begun, of_another).await, "this login was not started in this browser");
    let state = serde_json::to_value(&begun).unwrap()["state"].as_str().unwrap().to_owned();
    let denied = CallbackParams {
        state: state.clone(),
        error: Some("access_denied\n".into()),
        ..CallbackParams::default()
    };
    assert_eq!(finish(&begun, denied).await, "access_denied ");
    let mixed = CallbackParams {
        state,
        issuer: Some("https://other.example".into()),
        ..CallbackParams::default()
    };
    assert_eq!(finish(&begun, mixed).await, "the response is from a different provider");
}

#[tokio::test]
async fn a_provider_that_fails_is_named() {
    let (provider, _) = Provider::start().await;
    let begin =
        async || client(&provider).begin().await.map(drop).expect_err("refused").to_string();
    provider.answer_discovery(|it| it["issuer"] = json!("https://other.example")).await;
    assert!(begin().await.contains("the provider's issuer is https://other.example"));
    provider.answer_discovery(|it| it["token_endpoint"] = json!("http://id.example/token")).await;
    assert!(begin().await.contains("token_endpoint: must start with https://"));
    provider.answer_rubbish("<html>").await;
    assert!(begin().await.contains("not the expected JSON document"));
    provider.answer_rubbish(&" ".repeat(300 << 10)).await;
    assert!(begin().await.contains("exceeds the limit of 262144 bytes"));
    provider.be_silent().await;
    assert!(begin().await.contains("is unavailable"));
    provider.be_broken().await;
    assert!(begin().await.contains("status 502"));
}

#[tokio::test]
async fn a_refresh_reports_whether_the_user_is_active() {
    let (provider, signer) = Provider::start().await;
    let client = client(&provider);
    let token = Secret::new("refresh 0".into());
    provider.answer_tokens(&signer.sign(&json!({}))).await;
    let ask = async || client.check_user(&token, "1234", NOW).await;
    // An invalid ID token must not discard the next refresh token.
    let Ok(UserStatus::Known { token: next, groups }) = ask().await else { panic!("not known") };
    assert_eq!((next.expose(), groups.is_err()), ("refresh 1", true));
    provider.refuse_tokens(400, "invalid_grant").await;
    assert_eq!(ask().await, Ok(UserStatus::Gone));
    // This error concerns the client, not the user.
    provider.refuse_tokens(401, "invalid_client").await;
    assert!(matches!(ask().await, Err(Error::Refused(_))));
    provider.refuse_tokens(503, "").await;
    assert!(matches!(ask().await, Err(Error::Unreachable(_))));
}

#[tokio::test]
async fn a_refresh_returns_the_current_groups() {
    let (provider, signer) = Provider::start().await;
    let (client, token) = (client(&provider), Secret::new("refresh 0".into()));
    let groups = async |id_token: &str, subject: &str| {
        provider.answer_tokens(id_token).await;
        match client.check_user(&token, subject, NOW).await.unwrap() {
            UserStatus::Known { groups, .. } => groups,
            UserStatus::Gone | UserStatus::LoginRequired => panic!("not known"),
        }
    };
    let mut claims = json!({"iss": provider.issuer(), "aud": "kedge", "sub": "1234", "exp": NOW + 300, "iat": NOW});
    let without = signer.sign(&claims);
    claims["groups"] = json!(["one"]);
    let (with, one) = (signer.sign(&claims), Ok(Some(vec!["one".to_owned()])));
    assert_eq!(groups(&with, "1234").await, one);
    assert!(groups(&with, "somebody else").await.is_err());
    provider.answer_userinfo(&json!({ "sub": "1234" })).await;
    assert_eq!(groups(&without, "1234").await, Ok(Some(Vec::new())), "in no group any more");
    assert_eq!(groups("", "1234").await, Ok(None), "only an ID token would tell");
    provider.answer_userinfo(&json!({ "sub": "1234", "groups": "one" })).await;
    assert_eq!(groups(&without, "1234").await, one);
    assert_eq!(groups("", "1234").await, one);
}

#[tokio::test]
async fn missing_claims_are_fetched_from_userinfo() {
    let (provider, signer) = Provider::start().await;
    let lacks = |it: &mut Value| {
        it.as_object_mut().unwrap().remove("groups");
    };
    provider.answer_userinfo(&json!({ "sub": "1234", "groups": "one", "iss": "x" })).await;
    let (person, _) = log_in(&provider, &client(&provider), &signer, lacks).await.expect("a login");
    assert_eq!(person.groups, ["one"]);
    provider.answer_userinfo(&json!({ "sub": "somebody else", "groups": "admins" })).await;
    let other = log_in(&provider, &client(&provider), &signer, lacks).await.expect_err("refused");
    assert!(other.to_string().contains("a different subject"), "{other}");
    provider.answer_userinfo(&json!({ "sub": "1234" })).await;
    let nameless = |it: &mut Value| it["preferred_username"] = json!("");
    let nameless = log_in(&provider, &client(&provider), &signer, nameless).await;
    assert!(nameless.expect_err("refused").to_string().contains("'preferred_username'"));
}
