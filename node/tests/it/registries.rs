use kedge::config::Config;
use kedge_testkit::cloud::FakeEcr;
use kedge_testkit::image::debian;
use kedge_testkit::node::{PASSWORD, TestNode};
use kedge_testkit::registry::FakeRegistry;
use reqwest::StatusCode;
use serde_json::json;
use tokio::net::{TcpListener, TcpStream};

#[tokio::test]
async fn credentials_are_checked_when_they_are_added() {
    let node = TestNode::start().await;
    let registry = FakeRegistry::with_login("bob", "right").await;
    let entry = |password: &str| json!({"registry": registry.host(), "registry_user": "bob", "registry_pass": password});
    let refused = node.admin.post("/v2/registries", &entry("wrong")).await;
    assert_eq!(refused.status, StatusCode::NOT_ACCEPTABLE, "{}", refused.text);
    assert!(refused.text.contains("cannot ping supplied registry"), "{}", refused.text);
    assert_eq!(node.admin.get("/v2/registries").await.text.trim(), "[]", "nothing was stored");
    let unchecked = node.admin.post("/v2/registries?validate=false", &entry("wrong")).await;
    assert_eq!(unchecked.status, StatusCode::OK, "{}", unchecked.text);
    let twice = node.admin.post("/v2/registries", &entry("right")).await;
    assert!(twice.text.contains("registry already exists in DB"), "{}", twice.text);
    let path = format!("/v2/registries/{}", registry.host());
    let updated = node.admin.put(&path, &entry("right")).await;
    assert_eq!(updated.status, StatusCode::OK, "{}", updated.text);
    let image = node.analyze(&registry.push("private", "1", &debian())).await;
    assert_eq!(image["analysis_status"], "analyzed", "the stored password was used");
    assert_eq!(node.admin.delete(&path).await.status, StatusCode::NO_CONTENT);
    assert_eq!(node.admin.get(&path).await.status, StatusCode::NOT_FOUND);
}

#[tokio::test]
async fn the_longest_repository_path_decides_which_credential_is_used() {
    let node = TestNode::start().await;
    let registry = FakeRegistry::with_login("bob", "right").await;
    let add = async |place: String, password: &str| {
        let entry = json!({"registry": place, "registry_user": "bob", "registry_pass": password});
        let answer = node.admin.post("/v2/registries?validate=false", &entry).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.text);
    };
    add(registry.host(), "wrong").await;
    add(format!("{}/team/*", registry.host()), "right").await;
    let inside = registry.push("team/app", "1", &debian());
    let beside = registry.push("team-b/app", "1", &debian());
    let body = |pull: &str| json!({"source": {"tag": {"pull_string": pull}}});
    assert_eq!(node.admin.post("/v2/images", &body(&inside)).await.status, StatusCode::OK);
    let refused = node.admin.post("/v2/images", &body(&beside)).await;
    assert_eq!(refused.status, StatusCode::BAD_REQUEST, "{}", refused.text);
    assert!(refused.text.contains("REGISTRY_PERMISSION_DENIED"), "{}", refused.text);
}

#[tokio::test]
async fn malformed_registry_strings_are_refused() {
    let node = TestNode::start().await;
    for registry in ["https://h.io", "h.io/", "h.io/te*", "h.io/*/app", "", "h.io/*x", "[::1]junk"]
    {
        let answer =
            node.admin.post("/v2/registries?validate=false", &json!({"registry": registry})).await;
        assert!(answer.status.is_client_error(), "{registry}: {} {}", answer.status, answer.text);
    }
}

#[tokio::test]
async fn loopback_is_out_of_reach_unless_the_registry_was_added() {
    let node = TestNode::start().await;
    let registry = FakeRegistry::open().await;
    let reference = registry.push("a", "1", &debian());
    let body = json!({"source": {"tag": {"pull_string": reference}}});
    let refused = node.admin.post("/v2/images", &body).await;
    assert_eq!(refused.status, StatusCode::BAD_REQUEST, "{}", refused.text);
    assert!(refused.text.contains("egress"), "{}", refused.text);
}

/// Points all provider endpoints at the fake and sets the region.
fn asking(ecr: &FakeEcr) -> impl FnOnce(&mut Config) + use<> {
    let url = ecr.url();
    move |config| {
        let registries = &mut config.work.registries;
        registries.surroundings.aws_region = "eu-west-1".into();
        let addresses = &mut registries.addresses;
        for address in [
            &mut addresses.aws_ecr,
            &mut addresses.aws_sts,
            &mut addresses.aws_metadata,
            &mut addresses.aws_containers,
            &mut addresses.azure_login,
            &mut addresses.azure_metadata,
            &mut addresses.google_metadata,
        ] {
            address.clone_from(&url);
        }
    }
}

#[tokio::test]
async fn a_key_of_amazon_is_exchanged_once_for_all_pulls() {
    let ecr = FakeEcr::start("AKIDEXAMPLE", "twelve-hours").await;
    let mut node = TestNode::start_with(asking(&ecr)).await;
    let registry = FakeRegistry::with_login("AWS", "twelve-hours").await;
    let entry = |key: &str| json!({"registry": registry.host(), "registry_type": "awsecr", "registry_user": key, "registry_pass": "secret"});
    let refused = node.admin.post("/v2/registries", &entry("AKIDOTHER")).await;
    assert_eq!(refused.status, StatusCode::NOT_ACCEPTABLE, "{}", refused.text);
    assert!(refused.text.contains("cannot refresh credentials"), "{}", refused.text);
    assert!(refused.text.contains("ecr:GetAuthorizationToken is missing"), "{}", refused.text);
    let added = node.admin.post("/v2/registries", &entry("AKIDEXAMPLE")).await;
    assert_eq!(added.status, StatusCode::OK, "{}", added.text);
    assert_eq!(added.json()[0]["registry_type"], "awsecr");
    let image = node.analyze(&registry.push("team/app", "1", &debian())).await;
    assert_eq!(image["analysis_status"], "analyzed");
    node.restart().await;
    let body =
        json!({"source": {"tag": {"pull_string": registry.push("team/two", "1", &debian())}}});
    assert_eq!(node.admin.post("/v2/images", &body).await.status, StatusCode::OK);
    assert_eq!(ecr.given(), 1, "the login outlives the process that made it");
}

#[tokio::test]
async fn the_role_of_the_machine_is_for_accounts_that_may_use_it() {
    let ecr = FakeEcr::start("AKIDEXAMPLE", "x").await;
    let node = TestNode::start_with(asking(&ecr)).await;
    let entry = json!({"registry": "127.0.0.1:1", "registry_type": "awsecr", "registry_user": "awsauto", "registry_pass": "awsauto"});
    for path in ["/v2/registries", "/v2/registries?validate=false"] {
        let refused = node.admin.post(path, &entry).await;
        assert_eq!(refused.status, StatusCode::NOT_ACCEPTABLE, "{}", refused.text);
        assert!(refused.text.contains("'awsauto' is not enabled in service configuration"));
    }
    assert_eq!(ecr.given(), 0);
}

#[tokio::test]
async fn a_stored_password_goes_to_no_new_server() {
    let node = TestNode::start().await;
    let entry =
        json!({"registry": "127.0.0.1:1", "registry_user": "bob", "registry_pass": "secret"});
    node.admin.post("/v2/registries?validate=false", &entry).await;
    let path = "/v2/registries/127.0.0.1:1?validate=false";
    for (field, value) in [
        ("registry_proxy", json!("127.0.0.1:2")),
        ("registry_token_hosts", json!(["127.0.0.1:3"])),
        ("registry_verify", json!(false)),
        ("registry_type", json!("awsecr")),
    ] {
        let mut change = json!({"registry": "127.0.0.1:1"});
        change[field] = value;
        let refused = node.admin.put(path, &change).await;
        assert_eq!(refused.status, StatusCode::BAD_REQUEST, "{}", refused.text);
        assert!(refused.text.contains(field), "{}", refused.text);
        // An ECR login would be sent to Amazon's own address.
        if field == "registry_type" {
            continue;
        }
        let mut with_password = change.clone();
        with_password["registry_pass"] = json!("secret");
        assert_eq!(node.admin.put(path, &with_password).await.status, StatusCode::OK, "{field}");
        assert_eq!(node.admin.put(path, &change).await.status, StatusCode::OK, "{field} unchanged");
    }
}

/// Updates a registry that trusts a token server and has no password. While the update tests the
/// login, a second request stores a password with these token servers. Returns the update's status
/// and the registry's path.
async fn update_during_a_new_password(
    node: &TestNode,
    (field, value): (&str, serde_json::Value),
    token_hosts: &[&str],
) -> (StatusCode, String) {
    let registry = FakeRegistry::open().await;
    // A proxy in front of the registry that responds only when the test releases it.
    let front = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let host = front.local_addr().unwrap().to_string();
    let entry = json!({"registry": host, "registry_verify": false,
        "registry_token_hosts": ["127.0.0.1:2"]});
    let added = node.admin.post("/v2/registries?validate=false", &entry).await;
    assert_eq!(added.status, StatusCode::OK, "{}", added.text);
    let path = format!("/v2/registries/{host}");
    let mut change = json!({"registry": host});
    change[field] = value;
    let login = json!({"registry": host, "registry_user": "bob", "registry_pass": "secret",
        "registry_token_hosts": token_hosts});
    let meanwhile = async {
        let (mut asking, _) = front.accept().await.unwrap();
        let stored = node.admin.put(&format!("{path}?validate=false"), &login).await;
        assert_eq!(stored.status, StatusCode::OK, "{}", stored.text);
        tokio::spawn(async move {
            loop {
                let mut asked = TcpStream::connect(registry.host()).await.unwrap();
                tokio::spawn(async move {
                    tokio::io::copy_bidirectional(&mut asking, &mut asked).await
                });
                let Ok((next, _)) = front.accept().await else { break };
                asking = next;
            }
        });
    };
    let (answer, ()) = tokio::join!(node.admin.put(&path, &change), meanwhile);
    (answer.status, path)
}

#[tokio::test]
async fn a_password_that_is_stored_during_an_update_gets_none_of_its_servers() {
    let node = TestNode::start().await;
    // The first update adds a token server. The second update would restore the token server that
    // was removed when the password was stored.
    let changes = [
        (("registry_token_hosts", json!(["127.0.0.1:3"])), "\"127.0.0.1:3\""),
        (("registry_name", json!("renamed")), "\"127.0.0.1:2\""),
    ];
    for (change, server) in changes {
        let (status, path) = update_during_a_new_password(&node, change, &[]).await;
        assert_eq!(status, StatusCode::CONFLICT, "{server}");
        let kept = node.admin.get(&path).await.text;
        assert!(kept.contains("bob") && !kept.contains(server), "{kept}");
    }
}

#[tokio::test]
async fn a_password_that_is_stored_during_a_harmless_update_is_kept() {
    let node = TestNode::start().await;
    let change = ("registry_name", json!("renamed"));
    let (status, path) = update_during_a_new_password(&node, change, &["127.0.0.1:2"]).await;
    assert_eq!(status, StatusCode::OK);
    // Responses never contain the password. Only a registry with a password rejects this change, so
    // the rejection proves that the password is still stored.
    let host = path.rsplit('/').next().unwrap();
    let wider = json!({"registry": host, "registry_token_hosts": ["127.0.0.1:3"]});
    let refused = node.admin.put(&format!("{path}?validate=false"), &wider).await;
    assert!(refused.text.contains("stored password"), "{}", refused.text);
}

#[tokio::test]
async fn only_operators_say_who_sees_the_role_of_the_machine() {
    let ecr = FakeEcr::start("AKIDEXAMPLE", "x").await;
    let node = TestNode::start_with(|config| {
        asking(&ecr)(config);
        config.work.registries.allow_awsecr_iam_auto = true;
        config.work.registries.identity_accounts = vec!["team".into()];
        config.work.allowed_networks = vec!["127.0.0.0/8".into()];
    })
    .await;
    node.admin.post("/v2/accounts", &json!({"name": "team"})).await;
    let user = json!({"username": "team-lead", "password": PASSWORD});
    assert_eq!(node.admin.post("/v2/accounts/team/users", &user).await.status, StatusCode::OK);
    let (lead, operator) = (node.client("team-lead", PASSWORD), node.admin.acting_in("team"));
    let (add, path) =
        ("/v2/registries?validate=false", "/v2/registries/127.0.0.1:1?validate=false");
    let role = json!({"registry": "127.0.0.1:1", "registry_type": "awsecr", "registry_user": "awsauto", "registry_pass": "awsauto"});
    let mut through = role.clone();
    through["registry_proxy"] = json!("127.0.0.1:2");
    assert_eq!(lead.post(add, &through).await.status, StatusCode::FORBIDDEN);
    // The same change is also rejected if it is split into two requests.
    let anonymous = json!({"registry": "127.0.0.1:1", "registry_proxy": "127.0.0.1:2"});
    assert_eq!(lead.post(add, &anonymous).await.status, StatusCode::OK);
    assert_eq!(lead.put(path, &role).await.status, StatusCode::FORBIDDEN);
    assert_eq!(operator.put(path, &role).await.status, StatusCode::OK);
    assert_eq!(lead.put(path, &through).await.status, StatusCode::OK, "as the operator set it");
}

#[tokio::test]
async fn a_test_names_the_step_that_fails() {
    let node = TestNode::start().await;
    let registry = FakeRegistry::with_login("bob", "right").await;
    let pushed = registry.push("team/app", "1", &debian());
    let entry = |password: &str| json!({"registry": registry.host(), "registry_user": "bob", "registry_pass": password});
    node.admin.post("/v2/registries?validate=false", &entry("wrong")).await;
    let test = async |image: &str| {
        let body = json!({"registry": registry.host(), "image": image});
        let answer = node.admin.post("/kedge/v1/registries/test", &body).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.text);
        let steps = answer.json();
        let steps = steps.as_array().unwrap().iter();
        steps.map(|step| step["result"].as_str().unwrap().to_owned()).collect::<Vec<_>>()
    };
    assert_eq!(test("team/app:1").await, ["skipped", "passed", "skipped", "failed", "skipped"]);
    let path = format!("/v2/registries/{}", registry.host());
    node.admin.put(&path, &entry("right")).await;
    assert_eq!(test(&pushed).await, ["skipped", "passed", "skipped", "passed", "passed"]);
    assert_eq!(test("team/none:1").await[4], "failed");
}

#[tokio::test]
async fn what_is_set_besides_the_login_is_kept_and_checked() {
    let node = TestNode::start().await;
    let path = "/v2/registries?validate=false";
    let wrong = json!({"registry": "q.io", "registry_cacert": "no certificate"});
    assert_eq!(node.admin.post(path, &wrong).await.status, StatusCode::BAD_REQUEST);
    let entry = json!({"registry": "q.io", "registry_token_hosts": ["tokens.q.io:8443"], "registry_mirrors": ["m.io/hub"], "registry_proxy": "proxy.q.io:3128"});
    let added = node.admin.post(path, &entry).await;
    assert_eq!(added.status, StatusCode::OK, "{}", added.text);
    let rename = json!({"registry": "q.io", "registry_name": "office"});
    node.admin.put("/v2/registries/q.io?validate=false", &rename).await;
    let stored = node.admin.get("/v2/registries/q.io").await.json();
    assert_eq!(stored[0]["registry_name"], "office");
    assert_eq!(stored[0]["registry_token_hosts"], json!(["tokens.q.io:8443"]));
    assert_eq!(stored[0]["registry_mirrors"], json!(["m.io/hub"]));
    assert_eq!(stored[0]["registry_proxy"], "http://proxy.q.io:3128");
    let none = json!({"registry": "q.io", "registry_proxy": ""});
    let changed = node.admin.put("/v2/registries/q.io?validate=false", &none).await.json();
    assert_eq!(changed[0].get("registry_proxy"), None);
    let with_password = json!({"registry": "p.io", "registry_proxy": "http://bob:canary@h:1"});
    let refused = node.admin.post(path, &with_password).await;
    assert_eq!(refused.status, StatusCode::BAD_REQUEST, "{}", refused.text);
    assert!(!refused.text.contains("canary"), "{}", refused.text);
}

#[tokio::test]
async fn a_job_waits_as_long_as_the_registry_asks() {
    let node = TestNode::start().await;
    let registry = FakeRegistry::open().await;
    node.admin.post("/v2/registries", &json!({"registry": registry.host()})).await;
    let image = debian();
    // The last blob is the configuration, which is read before the job exists.
    registry.limit(&image.blobs[0].digest, 3_600);
    let body = json!({"source": {"tag": {"pull_string": registry.push("team/app", "1", &image)}}});
    assert_eq!(node.admin.post("/v2/images", &body).await.status, StatusCode::OK);
    let is_told = |jobs: &serde_json::Value| jobs["jobs"][0]["last_error"].is_string();
    let jobs = node.admin.until("/kedge/v1/jobs?kind=analyze", is_told).await;
    let job = &jobs["jobs"][0];
    assert_eq!((&job["state"], &job["attempts"]), (&json!("ready"), &json!(0)), "{job}");
    assert!(job["last_error"].as_str().unwrap().contains("rate limit exceeded"), "{job}");
    assert!(job["last_error"].as_str().unwrap().contains("'kedgectl registry add'"), "{job}");
    assert!(job["not_before"].is_string(), "{job}");
}
