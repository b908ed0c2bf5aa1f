//! Logging in through an identity provider, from its settings to the session.

use crate::provider::{Provider, Signer};
use crate::world::{ADMIN, ALICE, Answer, World};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use std::time::{SystemTime, UNIX_EPOCH};
use url::Url;

const PLACE: &str = "/kedge/v1/identity-providers/corp";

fn settings(provider: &Provider) -> Value {
    json!({
        "label": "Corp",
        "open_id": {
            "issuer": provider.issuer(), "client_id": "kedge", "console_url": "https://kedge.example",
        },
        "secret": "s3cret of kedge",
        "new_users": "team-a",
        "groups": [{ "group": "platform", "provider_group": "theirs" }],
    })
}

/// A node with a provider and a user group that may read what `team-a` has.
async fn start() -> (World, Provider, Signer) {
    let (provider, signer) = Provider::start().await;
    let world = World::start().await;
    let groups = "/v2/system/user-groups";
    world.send("POST", groups, ADMIN, &json!({ "name": "platform" })).await.expect(201);
    let roles = json!({ "domain_name": "team-a", "roles": [{ "role": "read-only" }] });
    world.send("POST", &format!("{groups}/platform/roles"), ADMIN, &roles).await.expect(201);
    let stored = world.send("PUT", PLACE, ADMIN, &settings(&provider)).await.expect(200);
    let redirect = "https://kedge.example/console/sign-in/corp/callback";
    assert_eq!(stored.json()["redirect_url"], redirect);
    assert!(!stored.text.contains("s3cret"), "a secret is never answered");
    (world, provider, signer)
}

fn asked(url: &str, name: &str) -> String {
    let url = Url::parse(url).unwrap();
    let found = url.query_pairs().find(|(known, _)| known == name);
    found.map(|(_, value)| value.into_owned()).unwrap_or_default()
}

/// Logs a user in. The test may modify `pending` before the login finishes.
async fn log_in(
    (world, provider, signer): &(World, Provider, Signer),
    (name, subject): (&str, &str),
    change: impl FnOnce(&mut Value),
) -> Answer {
    let begun = world.call("POST", "/kedge/v1/sign-on/corp").send().await.expect(200).json();
    let url = begun["url"].as_str().unwrap();
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
    let token = signer.sign(&json!({
        "iss": provider.issuer(), "aud": "kedge", "sub": subject, "iat": now, "exp": now + 60,
        "nonce": asked(url, "nonce"), "preferred_username": name, "groups": ["theirs", "unknown"],
        "email": name, "email_verified": true,
    }));
    provider.answer_tokens(&token).await;
    let mut body =
        json!({ "pending": begun["pending"], "state": asked(url, "state"), "code": "c" });
    change(&mut body);
    world.call("POST", "/kedge/v1/sign-on/corp/session").json(&body).send().await
}

async fn with_cookie(world: &World, cookie: &Answer, method: &str, path: &str) -> Answer {
    let pair = cookie.header("set-cookie").split(';').next().unwrap();
    let token = cookie.json()["csrf_token"].as_str().unwrap().to_owned();
    world.call(method, path).header("cookie", pair).header("x-csrf-token", &token).send().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn somebody_new_gets_in_with_the_roles_of_their_groups() {
    let all = start().await;
    let world = &all.0;
    let choices = world.call("GET", "/kedge/v1/sign-on").send().await.expect(200).json();
    assert_eq!(choices["providers"][0]["url"], "https://kedge.example/console/sign-in/corp");
    let session = log_in(&all, ("eve.smith", "1"), |_| {}).await.expect(200);
    assert_eq!(session.json()["username"], "eve.smith");
    let user = with_cookie(world, &session, "GET", "/v2/user").await.expect(200).json();
    assert_eq!((&user["type"], &user["idp_name"]), (&json!("saml"), &json!("corp")));
    let role = &user["unified_roles"][0];
    assert_eq!(role["grant_type"], "sso_group_membership");
    assert_eq!((&role["granter"], &role["role_name"]), (&json!("platform"), &json!("read-only")));
    with_cookie(world, &session, "GET", "/v2/images").await.expect(200);
    with_cookie(world, &session, "DELETE", "/v2/registries/x").await.expect(403);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_login_is_for_one_browser_and_one_person() {
    let all = start().await;
    log_in(&all, ("eve.smith", "1"), |it| it["state"] = json!("x")).await.expect(403);
    for wrong in ["", "x", "AAAA"] {
        log_in(&all, ("eve.smith", "1"), |it| it["pending"] = json!(wrong)).await.expect(403);
    }
    // A local user already has this name.
    let taken = log_in(&all, ("alice", "2"), |_| {}).await.expect(403);
    assert!(taken.text.contains("is taken by another user"), "{}", taken.text);
    let strange = log_in(&all, ("a/b", "3"), |_| {}).await.expect(403);
    assert!(strange.text.contains("user name"), "{}", strange.text);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn settings_are_checked_before_they_are_kept() {
    let (world, provider, _) = start().await;
    world.send("PUT", PLACE, ALICE, &settings(&provider)).await.expect(403);
    let put = async |change: &dyn Fn(&mut Value)| {
        let mut body = settings(&provider);
        change(&mut body);
        world.send("PUT", "/kedge/v1/identity-providers/new", ADMIN, &body).await
    };
    put(&|it| it["open_id"]["issuer"] = json!("http://id.example")).await.expect(400);
    put(&|it| it["ldap"] = json!({ "url": "ldaps://a", "base": "b" })).await.expect(400);
    let unknown = put(&|it| it["groups"][0]["group"] = json!("none")).await.expect(404);
    assert!(unknown.text.contains("user group 'none' not found"), "{}", unknown.text);
    put(&|it| it["new_users"] = json!("no-such")).await.expect(404);
    provider.be_broken().await;
    let down = put(&|_| {}).await.expect(502);
    assert!(down.text.contains("is unavailable"), "{}", down.text);
    world.send("DELETE", PLACE, ADMIN, &json!({})).await.expect(204);
    world.call("POST", "/kedge/v1/sign-on/corp").send().await.expect(404);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stored_secret_is_not_sent_to_another_server() {
    let world = World::start().await;
    let put = async |body: &Value| {
        world.send("PUT", &format!("{PLACE}?validate=false"), ADMIN, body).await
    };
    let ldap = |port: u16| {
        json!({"ldap": {"url": format!("ldaps://127.0.0.1:{port}"), "base": "https://127.0.0.1:1",
            "bind_dn": "cn=kedge"}})
    };
    let with = |mut body: Value, field: &str, value: &str| {
        body[field] = json!(value);
        body
    };
    put(&with(ldap(1), "secret", "bind password")).await.expect(200);
    assert_eq!(put(&with(ldap(1), "label", "New")).await.expect(200).json()["has_secret"], true);
    let open_id = json!({"open_id": {"issuer": "https://127.0.0.1:1", "client_id": "kedge",
        "console_url": "https://kedge.example"}});
    let pem = format!("-----BEGIN CERTIFICATE-----\n{CERTIFICATE}\n-----END CERTIFICATE-----\n");
    for (body, field) in [
        (ldap(2), "url"),
        (open_id, "protocol"),
        (with(ldap(1), "certificates", &pem), "certificates"),
    ] {
        let refused = put(&body).await.expect(400);
        assert!(refused.text.contains(&format!("change of {field}")), "{}", refused.text);
    }
    put(&with(ldap(2), "secret", "bind password")).await.expect(200);
    let mut anonymous = ldap(3);
    anonymous["ldap"]["bind_dn"] = json!("");
    assert_eq!(put(&anonymous).await.expect(200).json()["has_secret"], false);
}

/// Self-signed for `id.example`; the private key was discarded.
const CERTIFICATE: &str = "\
    MIIBgTCCASegAwIBAgIUZl4ljFmW+B1wPsl7+NjsrXf+OgQwCgYIKoZIzj0EAwIwFTETMBEGA1UEAwwKaWQuZXhhbXBs\
    ZTAgFw0yNjEyMjYwNzU1NTFaGA8yMTI2MTIwMjA3NTU1MVowFTETMBEGA1UEAwwKaWQuZXhhbXBsZTBZMBMGByqGSM49\
    AgEGCCqGSM49AwEHA0IABL8KXWVEyNRYISZuRT3a09o/HLuiw44LSiYNCOkdjL4KC9Jl7olxplGiynP/6NMJAjmJVp+Z\
    fomUGc8rCpYlxZmjUzBRMB0GA1UdDgQWBBSB14UYqBD/xLd9iIo64Tywzw0YYjAfBgNVHSMEGDAWgBSB14UYqBD/xLd9\
    iIo64Tywzw0YYjAPBgNVHRMBAf8EBTADAQH/MAoGCCqGSM49BAMCA0gAMEUCIQDXzB3O04Clz3d9aCT0jnhXdzgLWtpJ\
    BdqZDGGHzhxuJgIgVewSqborTAbe4Q1e79CeOOX1IdG7DiIrNR1y97qTEcY=";

/// Returns why a SAML login is refused whose assertion has an invalid signature and whose response has
/// none.
async fn saml_refusal(world: &World) -> String {
    let begun = world.call("POST", "/kedge/v1/sign-on/corp").send().await.expect(200).json();
    let response = r#"<Response xmlns="urn:oasis:names:tc:SAML:2.0:protocol"><Status><StatusCode
        Value="urn:oasis:names:tc:SAML:2.0:status:Success"/></Status><Assertion
        xmlns="urn:oasis:names:tc:SAML:2.0:assertion"><Signature
        xmlns="http://www.w3.org/2000/09/xmldsig#"/></Assertion></Response>"#;
    let body = json!({"pending": begun["pending"], "saml_response": STANDARD.encode(response)});
    world.call("POST", "/kedge/v1/sign-on/corp/session").json(&body).send().await.expect(403).text
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn required_saml_signatures_are_stored_and_enforced() {
    let world = World::start().await;
    let (all, one) = ("/v2/rbac-manager/saml/idps", "/v2/rbac-manager/saml/idps/corp");
    let metadata = format!(
        r#"<EntityDescriptor xmlns="urn:oasis:names:tc:SAML:2.0:metadata" entityID="id.example">
        <IDPSSODescriptor><KeyDescriptor><KeyInfo xmlns="http://www.w3.org/2000/09/xmldsig#"><X509Data>
        <X509Certificate>{CERTIFICATE}</X509Certificate></X509Data></KeyInfo></KeyDescriptor>
        <SingleSignOnService Binding="urn:oasis:names:tc:SAML:2.0:bindings:HTTP-Redirect"
        Location="https://id.example/login"/></IDPSSODescriptor></EntityDescriptor>"#
    );
    let plain = json!({"name": "corp", "enabled": true, "sp_entity_id": "kedge",
        "acs_url": "https://kedge.example", "idp_metadata_xml": metadata});
    let required = async |method, path, body: &Value| {
        let stored = world.send(method, path, ADMIN, body).await.expect(200).json();
        ["require_signed_assertions", "require_signed_response"].map(|field| stored[field] == true)
    };
    assert_eq!(required("POST", all, &plain).await, [false, false]);
    assert!(!saml_refusal(&world).await.contains("require_signed_response"));

    let mut strict = plain.clone();
    strict["require_signed_response"] = json!(true);
    assert_eq!(required("PUT", one, &strict).await, [false, true]);
    assert!(saml_refusal(&world).await.contains("require_signed_response"));
    assert_eq!(required("PUT", one, &plain).await, [false, true], "absent keeps the setting");
    strict["require_signed_response"] = json!(false);
    strict["require_signed_assertions"] = json!(true);
    assert_eq!(required("PUT", one, &strict).await, [true, false]);

    world.call("DELETE", one).by(ADMIN).send().await.expect(204);
    assert_eq!(required("POST", all, &plain).await, [false, false]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn names_from_a_provider_are_kept_whole() {
    let all = start().await;
    for name in ["li", "o'neil", r"CORP\alice", r"OTHER\alice", "alice@example.com"] {
        let session = log_in(&all, (name, name), |_| {}).await.expect(200);
        assert_eq!(session.json()["username"], name);
    }
    for name in ["_api_key", "..", "alice ", "\u{430}lice", r"CORP\", &"x".repeat(129)] {
        log_in(&all, (name, "1"), |_| {}).await.expect(403);
    }
    for (api, name) in [("/v2", "wu"), ("/kedge/v1", "d'a")] {
        let path = format!("{api}/accounts/team-a/users");
        let local = json!({"username": name, "password": "ten green kettles hum"});
        all.0.send("POST", &path, ADMIN, &local).await.expect(400);
        let invited = json!({"username": name, "idp_name": "corp"});
        assert_eq!(all.0.send("POST", &path, ADMIN, &invited).await.json()["username"], name);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn allowed_domains_apply_until_they_are_removed() {
    let all = start().await;
    let put = async |domains: Value| {
        let mut body = settings(&all.1);
        body["domains"] = domains;
        all.0.send("PUT", PLACE, ADMIN, &body).await
    };
    for invalid in ["", "@example.com", "*.example.com", &"a.b".repeat(90)] {
        put(json!([invalid])).await.expect(400);
    }
    put(json!(vec!["example.com"; 201])).await.expect(400);
    put(json!(["Example.com"])).await.expect(200);
    assert_eq!(put(Value::Null).await.expect(200).json()["domains"], json!(["example.com"]));
    log_in(&all, ("ann@example.com", "1"), |_| {}).await.expect(200);
    let refused = log_in(&all, ("ann@example.org", "2"), |_| {}).await.expect(403);
    assert!(refused.text.contains("example.org is not allowed"), "{}", refused.text);
    put(json!([])).await.expect(200);
    log_in(&all, ("ann@example.org", "2"), |_| {}).await.expect(200);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_user_of_admin_has_only_the_roles_of_their_groups() {
    let all = start().await;
    let mut body = settings(&all.1);
    body["new_users"] = json!("admin");
    all.0.send("PUT", PLACE, ADMIN, &body).await.expect(200);

    let session = log_in(&all, ("ann", "1"), |_| {}).await.expect(200);
    for path in ["/v2/images", "/v2/accounts"] {
        with_cookie(&all.0, &session, "GET", path).await.expect(403);
    }
}
