//! Entra ID, Google and Keycloak. The mocks follow Microsoft's references for ID token claims, error
//! codes and `checkMemberGroups`, Google's discovery document, and Keycloak's built-in mappers.

use crate::provider::{NOW, Provider, Signer};
use crate::{client, client_with, log_in};
use kedge_identity::openid::{CallbackParams, OpenId};
use kedge_identity::{Error, Secret, UserStatus};
use serde_json::{Value, json};
use wiremock::{Request, ResponseTemplate};

const GRAPH: &str = "/v1.0/me/checkMemberGroups";

fn object_id(number: u32) -> String {
    format!("00000000-0000-0000-0000-{number:012}")
}

/// Returns a change that removes the groups from a token and adds `extra`.
fn with(extra: Value) -> impl FnOnce(&mut Value) {
    move |claims| {
        let Value::Object(extra) = extra else { panic!("not an object") };
        claims.as_object_mut().unwrap().remove("groups");
        claims.as_object_mut().unwrap().extend(extra);
    }
}

fn claims(provider: &Provider, extra: Value) -> Value {
    let mut claims = json!({"iss": provider.issuer(), "aud": "kedge", "sub": "1234",
        "exp": NOW + 300, "iat": NOW});
    with(extra)(&mut claims);
    claims
}

fn overage(provider: &Provider) -> Value {
    let source = json!({"endpoint": format!("{}/unused", provider.issuer())});
    json!({"_claim_names": {"groups": "src1"}, "_claim_sources": {"src1": source}})
}

async fn start() -> (Provider, Signer) {
    let (provider, signer) = Provider::start().await;
    provider.answer_userinfo(&json!({"sub": "1234"})).await;
    (provider, signer)
}

async fn entra() -> (Provider, Signer) {
    let (provider, signer) = start().await;
    let host = provider.issuer().replace("http://", "");
    provider.answer_discovery(|it| it["msgraph_host"] = json!(host)).await;
    (provider, signer)
}

async fn refresh(client: &OpenId) -> Result<UserStatus, Error> {
    client.check_user(&Secret::new("refresh 0".into()), "1234", NOW).await
}

async fn refreshed_groups(client: &OpenId) -> Result<Option<Vec<String>>, Error> {
    let Ok(UserStatus::Known { groups, .. }) = refresh(client).await else { panic!("not known") };
    groups
}

fn check_member_groups(request: &Request) -> ResponseTemplate {
    let mut ids = request.body_json::<Value>().unwrap()["groupIds"].as_array().unwrap().clone();
    let is_json = request.headers["content-type"] == "application/json";
    if ids.len() > 20 || !is_json || request.headers["authorization"] != "Bearer a" {
        return ResponseTemplate::new(400);
    }
    ids.retain(|id| *id == object_id(3) || *id == object_id(44));
    ResponseTemplate::new(200).set_body_json(json!({"value": ids}))
}

#[tokio::test]
async fn entra_group_overage_is_resolved_with_graph() {
    let (provider, signer) = entra().await;
    provider.answer("POST", GRAPH, check_member_groups).await;
    let client = client_with(&provider, |it| it.mapped_groups = (0..45).map(object_id).collect());
    for marker in [overage(&provider), json!({"hasgroups": true})] {
        let (person, _) = log_in(&provider, &client, &signer, with(marker)).await.unwrap();
        assert_eq!(person.groups, [object_id(3), object_id(44)]);
        assert_eq!(refreshed_groups(&client).await, Ok(Some(person.groups)));
    }
    provider.answer("POST", GRAPH, ResponseTemplate::new(429)).await;
    assert!(refreshed_groups(&client).await.is_err(), "an outage must not remove roles");
}

#[tokio::test]
async fn unresolved_overage_rejects_the_login() {
    let (provider, signer) = entra().await;
    provider.answer("POST", GRAPH, ResponseTemplate::new(403)).await;
    let reason = async |group: String| {
        let client = client_with(&provider, |it| it.mapped_groups = vec![group]);
        let result = log_in(&provider, &client, &signer, with(overage(&provider))).await;
        result.unwrap_err().to_string()
    };
    assert!(reason(object_id(1)).await.contains("User.Read"));
    assert!(reason("platform".into()).await.contains("'platform' is not an object ID"));
    provider.answer_discovery(|_| {}).await;
    assert!(reason(object_id(1)).await.contains("distributed claim"));
}

#[tokio::test]
async fn entra_sign_in_frequency_does_not_remove_the_user() {
    let (provider, _) = entra().await;
    let client = client(&provider);
    for (error, codes, expected) in [
        ("invalid_grant", json!([70_043]), Some(UserStatus::LoginRequired)),
        ("interaction_required", json!([70_043]), Some(UserStatus::LoginRequired)),
        ("invalid_grant", json!([50_078]), Some(UserStatus::LoginRequired)),
        ("invalid_grant", json!([50_196]), None),
        // A disabled user, and revoked sessions.
        ("invalid_grant", json!([50_057]), Some(UserStatus::Gone)),
        ("invalid_grant", json!([70_043, 50_173]), Some(UserStatus::Gone)),
        ("invalid_grant", json!([]), Some(UserStatus::Gone)),
    ] {
        let body = json!({"error": error, "error_codes": codes});
        provider.answer("POST", "/token", ResponseTemplate::new(400).set_body_json(&body)).await;
        assert_eq!(refresh(&client).await.ok(), expected, "{body}");
    }
}

#[tokio::test]
async fn claims_may_be_nested_and_contain_dots() {
    let (provider, signer) = start().await;
    let groups = async |path: &str| {
        let client = client_with(&provider, |it| it.groups_claim = path.into());
        let extra = json!({"realm_access": {"roles": ["a"]}, "https://example.com/roles": ["b"],
            "resource_access": {"kedge.example": {"roles": ["c"]}}});
        log_in(&provider, &client, &signer, with(extra)).await.map(|(person, _)| person.groups)
    };
    assert_eq!(groups("realm_access.roles").await.unwrap(), ["a"]);
    assert_eq!(groups("https://example.com/roles").await.unwrap(), ["b"]);
    assert_eq!(groups("resource_access.kedge.example.roles").await.unwrap(), ["c"]);
    assert!(groups("resource_access.other.roles").await.unwrap().is_empty());
    assert!(matches!(groups("realm_access").await, Err(Error::Groups(_))));
}

#[tokio::test]
async fn keycloak_roles_come_from_a_verified_access_token() {
    let (provider, signer) = start().await;
    let client = client_with(&provider, |it| it.groups_claim = "realm_access.roles".into());
    let groups = async |access_signer: &Signer, change: Value| {
        let extra = json!({"aud": "account", "azp": "kedge", "realm_access": {"roles": ["a"]}});
        let mut access = claims(&provider, extra);
        with(change)(&mut access);
        let body = json!({"id_token": signer.sign(&claims(&provider, json!({}))),
            "access_token": access_signer.sign(&access)});
        provider.answer("POST", "/token", ResponseTemplate::new(200).set_body_json(body)).await;
        refreshed_groups(&client).await
    };
    assert_eq!(groups(&signer, json!({})).await, Ok(Some(vec!["a".to_owned()])));
    let parent = client_with(&provider, |it| it.groups_claim = "realm_access".into());
    assert!(refreshed_groups(&parent).await.unwrap_err().to_string().contains("no strings"));
    assert!(groups(&Signer::new("one"), json!({})).await.is_err());
    for change in [json!({"sub": "5"}), json!({"azp": "x"}), json!({"iss": "x"}), json!({"exp": 1})]
    {
        assert!(groups(&signer, change.clone()).await.is_err(), "{change}");
    }
}

#[tokio::test]
async fn google_needs_only_a_domain() {
    let (provider, signer) = start().await;
    // Only a browser would open this URL.
    let endpoint = json!("https://accounts.google.com/o/oauth2/v2/auth");
    provider.answer_discovery(|it| it["authorization_endpoint"] = endpoint).await;
    assert!(matches!(client(&provider).begin().await, Err(Error::Settings(_))));
    assert!(client_with(&provider, |it| it.user_claim = "email".into()).begin().await.is_ok());

    let client = client_with(&provider, |it| it.domains = vec!["example.com".into()]);
    let (url, _) = client.begin().await.unwrap();
    assert!(url.as_str().ends_with("&access_type=offline&prompt=consent&hd=example.com"), "{url}");
    let name = async |domain: Option<&str>| {
        let extra = json!({"email": "ann@example.com", "email_verified": true, "hd": domain});
        log_in(&provider, &client, &signer, with(extra)).await.map(|(person, _)| person.name)
    };
    assert_eq!(name(Some("example.com")).await.unwrap(), "ann@example.com");
    for domain in [None, Some("example.org")] {
        assert!(matches!(name(domain).await, Err(Error::Domain(_))), "{domain:?}");
    }
}

#[tokio::test]
async fn other_providers_need_a_verified_address_in_the_domain() {
    let (provider, signer) = start().await;
    let client = client_with(&provider, |it| it.domains = vec!["example.com".into()]);
    for (extra, is_allowed) in [
        (json!({"email": "ann@Example.com", "email_verified": true}), true),
        (json!({"email": "ann@example.com", "email_verified": false}), false),
        (json!({"email": "ann@example.com", "hd": "example.com"}), false),
        (json!({"email": "ann@eu.example.com", "email_verified": true}), false),
        (json!({"email": "ann@example.com@example.org", "email_verified": true}), false),
    ] {
        let result = log_in(&provider, &client, &signer, with(extra.clone())).await;
        assert_eq!(result.is_ok(), is_allowed, "{extra}");
    }
}

#[tokio::test]
async fn keycloak_setup_mistakes_name_their_fix() {
    let (provider, _) = start().await;
    let old_path = client_with(&provider, |it| it.issuer.push_str("/auth/realms/corp"));
    assert!(old_path.begin().await.unwrap_err().to_string().contains("remove /auth"));

    let client = client(&provider);
    let (_, begun) = client.begin().await.unwrap();
    let state = serde_json::to_value(&begun).unwrap()["state"].as_str().unwrap().to_owned();
    let callback = CallbackParams { state, code: Some("c".into()), ..CallbackParams::default() };
    let reason = async || client.finish(&begun, &callback, NOW).await.unwrap_err().to_string();
    let body = json!({"error": "not_allowed",
        "error_description": "Offline tokens not allowed for the user or client"});
    provider.answer("POST", "/token", ResponseTemplate::new(400).set_body_json(body)).await;
    assert!(reason().await.contains("realm role offline_access"));
    provider.refuse_tokens(401, "invalid_client").await;
    assert!(reason().await.contains("client secret"));
}
