//! Watched repositories: polling and push notifications.

use kedge_testkit::image::{Blob, Image, ImageBuilder, debian};
use kedge_testkit::node::TestNode;
use kedge_testkit::registry::FakeRegistry;
use reqwest::StatusCode;
use serde_json::{Value, json};

async fn start() -> (TestNode, FakeRegistry) {
    let (node, registry) = (TestNode::start().await, FakeRegistry::open().await);
    let entry = json!({"registry": registry.host(), "registry_verify": false});
    assert_eq!(node.admin.post("/v2/registries", &entry).await.status, StatusCode::OK);
    (node, registry)
}

/// Waits until a tag points to an analyzed image.
async fn wait_for_analysis(node: &TestNode, tag: &str, image: &Image) {
    let path = format!("/v2/images/{}", image.manifest.digest);
    let is_it =
        |image: &Value| image["analysis_status"] == "analyzed" && image.to_string().contains(tag);
    node.admin.until(&path, is_it).await;
}

async fn notice(node: &TestNode, secret: &str, registry: &FakeRegistry, tag: &str) -> Value {
    let event = json!({"action": "push", "target": {"repository": "team/app", "tag": tag},
        "request": {"host": registry.host()}});
    let path = format!("/kedge/v1/registry-notices?secret={secret}");
    let answer = node.admin.anonymous().post(&path, &json!({"events": [event]})).await;
    assert_eq!(answer.status, StatusCode::OK, "{}", answer.text);
    answer.json()
}

#[tokio::test]
async fn new_and_updated_tags_are_analyzed() {
    let (node, registry) = start().await;
    let first = debian();
    let tag = registry.push("team/app", "1", &first);
    let name = format!("{}/team/app", registry.host());
    let watch = |dry_run| json!({"repository": name, "follow_tags": true, "dry_run": dry_run});
    let preview = node.admin.post("/kedge/v1/repositories", &watch(true)).await.json();
    assert_eq!((&preview["active"], &preview["preview"]["new_count"]), (&json!(false), &json!(1)));
    let none = node.admin.get("/kedge/v1/repositories").await.json();
    assert_eq!(none["repositories"], json!([]), "a dry run stores nothing");
    let added = node.admin.post("/kedge/v1/repositories", &watch(false)).await;
    assert_eq!(added.status, StatusCode::OK, "{}", added.text);
    wait_for_analysis(&node, &tag, &first).await;

    let hook = node.admin.post("/kedge/v1/registry-hook", &json!({})).await.json();
    let secret = hook["secret"].as_str().unwrap();
    let (accepted, ignored) =
        (json!({"accepted": 1, "ignored": 0}), json!({"accepted": 0, "ignored": 1}));
    let second = ImageBuilder::new().layer(&[("second", b"another image")]).build();
    let tag = registry.push("team/app", "2", &second);
    assert_eq!(notice(&node, secret, &registry, "2").await, accepted);
    wait_for_analysis(&node, &tag, &second).await;
    let tag = registry.push("team/app", "1", &second);
    assert_eq!(notice(&node, secret, &registry, "1").await, accepted);
    wait_for_analysis(&node, &tag, &second).await;
    registry.untag("team/app", "2");
    notice(&node, secret, &registry, "2").await;
    let is_told = |events: &Value| events["results"] != json!([]);
    node.admin.until("/v2/events?event_type=user.image.tag.deleted", is_told).await;

    let id = added.json()["subscription_id"].as_str().unwrap().to_owned();
    let off = node.admin.put(&format!("/v2/subscriptions/{id}"), &json!({"active": false})).await;
    assert_eq!(off.status, StatusCode::OK, "{}", off.text);
    assert_eq!(notice(&node, secret, &registry, "3").await, ignored, "it is switched off");
}

#[tokio::test]
async fn new_tags_wait_when_others_have_used_up_the_pulls() {
    let (node, registry) = start().await;
    registry.set_pulls_left(90);
    node.analyze(&registry.push("team/base", "1", &debian())).await;
    // Other nodes use up pulls without this node's knowledge.
    registry.set_pulls_left(7);
    registry.push("team/app", "1", &ImageBuilder::new().layer(&[("a", b"another")]).build());
    let watch = json!({"repository": format!("{}/team/app", registry.host())});
    let added = node.admin.post("/kedge/v1/repositories", &watch).await;
    assert_eq!(added.status, StatusCode::OK, "{}", added.text);
    let waits = |list: &Value| list["repositories"][0]["failure_code"] == "pull_budget_low";
    let list = node.admin.until("/kedge/v1/repositories", waits).await;
    assert!(list.to_string().contains("7 of 100 pulls left"), "{list}");
    let images = node.admin.get("/v2/images").await.json();
    assert_eq!(images["items"].as_array().unwrap().len(), 1, "{images}");
}

#[tokio::test]
async fn a_repository_shows_that_one_of_its_tags_cannot_be_read() {
    let (node, registry) = start().await;
    let image = debian();
    registry.push("team/app", "1", &image);
    registry.limit(&image.blobs.last().unwrap().digest, 600);

    let watch = json!({"repository": format!("{}/team/app", registry.host())});
    node.admin.post("/kedge/v1/repositories", &watch).await.ok();

    let is_failing = |list: &Value| list["repositories"][0]["failure_code"] == "rate_limited";
    let list = node.admin.until("/kedge/v1/repositories", is_failing).await;

    let warning = format!("these repositories: {}/team/app in admin", registry.host());
    let doctor = node.admin.get("/kedge/v1/system/doctor").await.text;
    assert!(doctor.contains(&warning), "{doctor}");

    let id = list["repositories"][0]["subscription_id"].as_str().unwrap();
    node.admin.put(&format!("/v2/subscriptions/{id}"), &json!({"active": false})).await.ok();
    let doctor = node.admin.get("/kedge/v1/system/doctor").await.text;
    assert!(!doctor.contains(&warning), "{doctor}");
}

#[tokio::test]
async fn a_registry_shows_the_pulls_that_are_left_to_its_login_alone() {
    let (node, registry) =
        (TestNode::start().await, FakeRegistry::with_login("bob", "right").await);
    let entry = |password: &str| {
        json!({"registry": registry.host(), "registry_user": "bob", "registry_pass": password,
            "registry_verify": false})
    };
    let added = node.admin.post("/v2/registries", &entry("right")).await;
    assert_eq!(added.status, StatusCode::OK, "{}", added.text);
    assert!(!added.text.contains("registry_pull_budget"), "{}", added.text);
    registry.set_pulls_left(90);
    node.analyze(&registry.push("team/app", "1", &debian())).await;
    let place = format!("/v2/registries/{}", registry.host());
    let left = json!({"limit": 100, "remaining": 90, "window_s": 0});
    for path in ["/v2/registries", place.as_str()] {
        assert_eq!(node.admin.get(path).await.json()[0]["registry_pull_budget"], left, "{path}");
    }
    let other = node.admin.put(&format!("{place}?validate=false"), &entry("wrong")).await;
    assert_eq!(other.status, StatusCode::OK, "{}", other.text);
    assert!(!other.text.contains("registry_pull_budget"), "a name is no login: {}", other.text);
}

#[tokio::test]
async fn an_analysis_is_notified_only_while_its_subscription_is_active() {
    let (node, registry) = start().await;
    let tag = registry.push("team/app", "1", &debian());
    node.analyze(&tag).await;
    let list = node.admin.get("/v2/subscriptions?subscription_type=analysis_update").await.json();
    let place = format!("/v2/subscriptions/{}", list[0]["subscription_id"].as_str().unwrap());
    let off = node.admin.put(&place, &json!({"active": false})).await;
    assert_eq!(off.json()[0]["active"], false, "{}", off.text);
    registry.push("team/app", "1", &ImageBuilder::new().layer(&[("a", b"another")]).build());
    node.analyze(&tag).await;
    let events = node.admin.get("/v2/events?event_type=user.image.analysis.completed").await.json();
    assert_eq!(events["results"].as_array().unwrap().len(), 1, "{events}");
    let details = &events["results"][0]["event"]["details"];
    assert_eq!(details["subscription_type"], "analysis_update", "{events}");
    assert_eq!(details["subscription_key"], list[0]["subscription_key"], "{events}");
}

#[tokio::test]
async fn notices_need_the_secret() {
    let (node, _) = start().await;
    let hook = async || node.admin.post("/kedge/v1/registry-hook", &json!({})).await.json();
    let (old, new) = (hook().await, hook().await);
    let tell = async |secret: &Value| {
        let secret = secret.as_str().unwrap();
        let path = format!("/kedge/v1/registry-notices?secret={secret}");
        node.admin.anonymous().post(&path, &json!({"action": "ping"})).await.status
    };
    assert_eq!(tell(&new["secret"]).await, StatusCode::OK);
    for bad in [&old["secret"], &json!(""), &json!("YWRtaW4.x"), &json!("...")] {
        assert_eq!(tell(bad).await, StatusCode::FORBIDDEN, "{bad}");
    }
    assert_eq!(node.admin.delete("/kedge/v1/registry-hook").await.status, StatusCode::NO_CONTENT);
    assert_eq!(tell(&new["secret"]).await, StatusCode::FORBIDDEN);
}

#[tokio::test]
async fn auto_subscribe_watches_the_added_tag() {
    let (node, registry) = start().await;
    let active = async || {
        let list = node.admin.get("/v2/subscriptions?subscription_type=tag_update").await.json();
        let active = list.as_array().unwrap().iter().filter(|it| it["active"] == true);
        active.map(|it| it["subscription_key"].as_str().unwrap().to_owned()).collect::<Vec<_>>()
    };
    let tag = registry.push("team/app", "1", &debian());
    let body = json!({"source": {"tag": {"pull_string": tag}}});
    let unwatched = ["/v2/images", "/v2/images?auto_subscribe=false"];
    for path in unwatched {
        assert_eq!(node.admin.post(path, &body).await.status, StatusCode::OK);
        assert!(active().await.is_empty(), "{path}");
    }
    let password = "vT7-pq2M-xk94-Lr5z";
    let user = json!({"username": "builder", "password": password, "role": "image-analyzer"});
    let entry = json!({"registry": registry.host(), "registry_verify": false});
    let setup = [
        node.admin.post("/v2/accounts", &json!({"name": "builds"})).await,
        node.admin.post("/kedge/v1/accounts/builds/users", &user).await,
        node.admin.acting_in("builds").post("/v2/registries", &entry).await,
    ];
    for response in setup {
        assert!(response.status.is_success(), "{}", response.text);
    }
    let builder = node.client("builder", password);
    let added = builder.post("/v2/images?auto_subscribe=true", &body).await;
    assert_eq!(added.status, StatusCode::OK, "{}", added.text);
    let listed = builder.get("/v2/subscriptions?subscription_type=tag_update").await;
    assert!(listed.status.is_success(), "{}", listed.text);
    assert!(!listed.text.contains("\"active\":true"), "the role may add images, but not subscribe");

    // Adding the image again without the parameter does not end the subscription.
    for path in ["/v2/images?auto_subscribe=true", "/v2/images?auto_subscribe=True", unwatched[1]] {
        assert_eq!(node.admin.post(path, &body).await.status, StatusCode::OK);
        assert_eq!(active().await, [tag.as_str()], "{path}");
    }

    let hook = node.admin.post("/kedge/v1/registry-hook", &json!({})).await.json();
    let moved = ImageBuilder::new().layer(&[("second", b"another image")]).build();
    registry.push("team/app", "1", &moved);
    notice(&node, hook["secret"].as_str().unwrap(), &registry, "1").await;
    wait_for_analysis(&node, &tag, &moved).await;
}

#[tokio::test]
async fn subscriptions_are_those_of_the_contract() {
    let (node, registry) = start().await;
    let tag = registry.push("team/app", "1", &debian());
    node.analyze(&tag).await;
    let list = node.admin.get("/v2/subscriptions").await.json();
    let kinds: Vec<(&Value, &Value)> = list
        .as_array()
        .unwrap()
        .iter()
        .map(|it| (&it["subscription_type"], &it["active"]))
        .collect();
    let expected = json!([
        ["tag_update", false],
        ["vuln_update", false],
        ["policy_eval", false],
        ["analysis_update", true]
    ]);
    assert_eq!(json!(kinds), expected);
    let body = json!({"subscription_key": tag, "subscription_type": "tag_update"});
    let twice = node.admin.post("/v2/subscriptions", &body).await;
    assert_eq!(twice.status, StatusCode::CONFLICT);
    assert!(twice.text.contains("subscription already exists in DB"), "{}", twice.text);
    let place = format!("/v2/subscriptions/{}", list[0]["subscription_id"].as_str().unwrap());
    let mut record = list[0].clone();
    record["active"] = json!(true);
    let changed = node.admin.put(&place, &record).await;
    assert_eq!(changed.json()[0]["active"], true, "{}", changed.text);
    assert_eq!(node.admin.delete(&place).await.status, StatusCode::NO_CONTENT);
    assert_eq!(node.admin.get(&place).await.json(), json!([]));
    assert_eq!(node.admin.put(&place, &record).await.status, StatusCode::NOT_FOUND);

    let alerts = json!({"subscription_key": tag, "subscription_type": "alerts"});
    assert_eq!(node.admin.post("/v2/subscriptions", &alerts).await.json()[0]["active"], true);

    let unknown = json!({"subscription_key": tag, "subscription_type": "news"});
    let refused = node.admin.post("/v2/subscriptions", &unknown).await;
    assert!(refused.text.contains("news is not a supported subscription type"));
    let missing = format!("/v2/repositories?repository={}/no/such", registry.host());
    let refused = node.admin.post(&missing, &json!({})).await;
    assert_eq!(refused.status, StatusCode::NOT_FOUND);
    assert!(refused.text.contains("no tags could be added from input regrepo"), "{}", refused.text);
}

#[tokio::test]
async fn artifacts_are_skipped_and_unreadable_images_are_reported() {
    let (node, registry) = start().await;
    let empty = Blob::new(b"{}".to_vec()).digest;
    let part = |kind: &str| json!({"mediaType": format!("application/vnd.{kind}"), "digest": empty, "size": 2});
    let manifest = |config, layer| json!({"schemaVersion": 2, "config": part(config), "layers": [part(layer)]});
    let index = |kinds: [&str; 2]| json!({"schemaVersion": 2, "manifests": kinds.map(part)});
    let (config, layer) = ("oci.image.config.v1+json", "oci.image.layer.v1.tar+gzip");
    let named = |digit: &str, suffix: &str| format!("sha256-{}{suffix}", digit.repeat(64));
    let copy = registry.push("team/app", &named("b", ""), &debian());
    let watch = json!({"repository": format!("{}/team/app", registry.host())});
    node.admin.post("/kedge/v1/repositories", &watch).await;
    wait_for_analysis(&node, &copy, &debian()).await;
    let hook = node.admin.post("/kedge/v1/registry-hook", &json!({})).await.json();
    for (tag, document) in [
        (named("a", ".sig"), manifest(config, "dev.cosign.simplesigning.v1+json")),
        (named("a", ""), index(["oci.image.manifest.v1+json"; 2])),
        (
            "0.1.0".into(),
            manifest("cncf.helm.config.v1+json", "cncf.helm.chart.content.v1.tar+gzip"),
        ),
        ("cache".into(), manifest("buildkit.cacheconfig.v0", layer)),
        ("cache-index".into(), index([layer, "buildkit.cacheconfig.v0"])),
        ("encrypted".into(), manifest(config, "oci.image.layer.v1.tar+gzip+encrypted")),
    ] {
        let manifest = Blob::new(document.to_string().into_bytes());
        registry.push("team/app", &tag, &Image { manifest, blobs: vec![], architecture: "amd64" });
        notice(&node, hook["secret"].as_str().unwrap(), &registry, &tag).await;
    }
    let path = "/v2/events?event_type=system.image_analysis.registry_lookup_failed";
    let events = node.admin.until(path, |it| it.to_string().contains("app:encrypted")).await;
    assert_eq!(events["results"].as_array().unwrap().len(), 1, "{events}");
}
