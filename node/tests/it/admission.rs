//! Admission requests from a Kubernetes API server.

mod changes;
mod quorum;
mod responses;

use crate::stream::Stream;
use kedge_testkit::image::{Image, ImageBuilder, attestation, debian, debian_layers};
use kedge_testkit::node::{TestNode, TestResponse};
use kedge_testkit::registry::FakeRegistry;
use reqwest::StatusCode;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

/// Creates a webhook and returns its path.
pub(crate) async fn webhook(node: &TestNode, rules: Value, unmatched: &str) -> String {
    let body = json!({"rules": rules, "unmatched": unmatched});
    let made = node.admin.put("/kedge/v1/admission/prod", &body).await;
    assert_eq!(made.status, StatusCode::OK, "{}", made.text);
    made.json()["path"].as_str().unwrap().to_owned()
}

pub(crate) fn pod(image: &str) -> Value {
    json!({"kind": "Pod", "apiVersion": "v1", "metadata": {"name": "web", "namespace": "shop"},
        "spec": {"containers": [{"name": "web", "image": image}]}})
}

pub(crate) fn review(object: &Value, old: &Value, dry_run: bool) -> Value {
    json!({"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "request": {
        "uid": "705ab4f5-6393-11e8-b7cc-42010a800002", "operation": "CREATE", "namespace": "shop",
        "kind": {"group": "", "version": "v1", "kind": "Pod"}, "dryRun": dry_run,
        "object": object, "oldObject": old}})
}

/// Sends a review without credentials, as the API server does.
pub(crate) async fn ask(node: &TestNode, path: &str, body: &Value) -> TestResponse {
    node.admin.anonymous().post(&format!("{path}?timeout=25s"), body).await
}

pub(crate) async fn answer(node: &TestNode, path: &str, object: &Value) -> Value {
    let answer = ask(node, path, &review(object, &Value::Null, false)).await;
    assert_eq!(answer.status, StatusCode::OK, "{}", answer.text);
    let answer = answer.json();
    assert_eq!(answer["apiVersion"], "admission.k8s.io/v1");
    assert_eq!(answer["response"]["uid"], "705ab4f5-6393-11e8-b7cc-42010a800002");
    answer["response"].clone()
}

/// Lets the node reach a registry on loopback.
pub(crate) async fn add(node: &TestNode, registry: &FakeRegistry) {
    let entry = json!({"registry": registry.host()});
    let added = node.admin.post("/v2/registries?validate=false", &entry).await;
    assert_eq!(added.status, StatusCode::OK, "{}", added.text);
}

/// Adds a policy that stops fixable high findings and maps only these tags.
pub(crate) async fn stop_high(node: &TestNode, id: &str, tags: &str) {
    let mapping = json!({"id": "m", "name": "m", "registry": "*", "repository": "*",
        "image": {"type": "tag", "value": tags}, "rule_set_ids": ["r"], "allowlist_ids": []});
    let params = json!([{"name": "package_type", "value": "all"},
        {"name": "severity_comparison", "value": ">="}, {"name": "severity", "value": "high"}]);
    let rule = json!({"id": "1", "gate": "vulnerabilities", "trigger": "package",
        "action": "STOP", "params": params});
    let document = json!({"id": id, "name": id, "version": "2", "mappings": [mapping],
        "allowlists": [], "allowlisted_images": [], "denylisted_images": [],
        "rule_sets": [{"id": "r", "name": "r", "version": "2", "artifact_type": "image", "rules": [rule]}]});
    let made = node.admin.post("/v2/policies", &document).await;
    assert_eq!(made.status, StatusCode::OK, "{}", made.text);
}

/// An image without findings.
pub(crate) fn harmless() -> Image {
    let status = kedge_testkit::image::dpkg_status(&[("base-files", "12.4", "")]);
    let layers = ImageBuilder::new().layer(&[
        ("etc/os-release", kedge_testkit::image::DEBIAN_12.as_bytes()),
        ("var/lib/dpkg/status", status.as_bytes()),
    ]);
    layers.build()
}

/// Imports an SBOM without findings and without a manifest under any digest.
pub(crate) async fn import_harmless(node: &TestNode, tag: &str, digest: &str) {
    let package = json!({"type": "library", "name": "base-files", "version": "12.4",
        "purl": "pkg:deb/debian/base-files@12.4?distro=debian-12"});
    let sbom = json!({"bomFormat": "CycloneDX", "specVersion": "1.6", "components": [package]});
    let part = |name: &str, value: Value| {
        format!("--x\r\nContent-Disposition: form-data; name=\"{name}\"\r\n\r\n{value}\r\n")
    };
    let request = json!({"tags": [tag], "digest": digest});
    let form = format!("{}{}--x--\r\n", part("request", request), part("sbom", sbom));
    let media_type = "multipart/form-data; boundary=x";
    let imported = node.admin.send_text("/kedge/v1/imports/images", media_type, form).await;
    assert_eq!(imported.status, StatusCode::OK, "{}", imported.text);
}

/// Descriptor fields that once caused a second amd64 image to be overlooked.
pub(crate) fn hiding_places() -> [Value; 4] {
    let amd64 = json!({"os": "linux", "architecture": "amd64"});
    let annotations = json!({"vnd.docker.reference.type": "attestation-manifest"});
    [
        json!({"platform": amd64}),
        json!({}),
        json!({"platform": amd64, "annotations": annotations}),
        json!({"platform": {"os": "unknown", "architecture": "unknown"}, "annotations": annotations}),
    ]
}

/// Returns a node with feed data and the `strict` policy, and a registry that it can reach.
async fn strict() -> (TestNode, FakeRegistry) {
    let node = TestNode::start().await;
    node.sync_feeds().await;
    stop_high(&node, "strict", "*").await;
    let registry = FakeRegistry::open().await;
    add(&node, &registry).await;
    (node, registry)
}

#[tokio::test]
async fn an_unknown_image_is_analyzed_and_evaluated_in_time() {
    let (node, registry) = strict().await;
    let bad = registry.push("shop/web", "1", &debian());
    let good = registry.push("shop/base", "1", &harmless());
    let rules = json!([
        {"name": "emergency", "labels": ["incident=*"], "mode": "breakglass"},
        {"name": "warned", "namespaces": ["test-*"], "policy_id": "strict", "failed": "warn"},
        {"name": "shop", "images": [format!("{}/shop/*", registry.host())], "policy_id": "strict"},
    ]);
    let path = webhook(&node, rules, "allow").await;

    let blocked = answer(&node, &path, &pod(&bad)).await;
    assert_eq!(blocked["allowed"], false, "{blocked}");
    let message = blocked["status"]["message"].as_str().unwrap();
    assert!(message.contains(&bad) && message.contains("policy strict"), "{message}");
    assert!(message.contains(". Fix plan: kedgectl image fix sha256:"), "{message}");
    // A denial does not wait for a slow plan.
    let has_fix = async {
        while !answer(&node, &path, &pod(&bad)).await.to_string().contains("this image") {}
    };
    let waited = tokio::time::timeout(std::time::Duration::from_secs(60), has_fix).await;
    waited.expect("a later denial has the plan's summary");
    assert_eq!(answer(&node, &path, &pod(&good)).await["allowed"], true);
    let other = answer(&node, &path, &pod("q.io/none:1")).await;
    assert_eq!(other["allowed"], true, "no rule is for it: {other}");

    let mut warned = pod(&bad);
    warned["metadata"]["namespace"] = "test-1".into();
    let warned = answer(&node, &path, &warned).await;
    assert_eq!(warned["allowed"], true);
    assert!(warned["warnings"][0].as_str().unwrap().contains("policy strict"), "{warned}");
    let mut emergency = pod(&bad);
    emergency["metadata"]["labels"] = json!({"incident": "4711"});
    assert_eq!(answer(&node, &path, &emergency).await["allowed"], true);

    // An image that is already in the object must not block an update.
    let kept = ask(&node, &path, &review(&pod(&bad), &pod(&bad), false)).await;
    assert_eq!(kept.json()["response"]["allowed"], true);

    let events = node.admin.until("/v2/events?event_type=user.admission.", |events| {
        events["results"].as_array().unwrap().len() >= 5
    });
    let events = events.await.to_string();
    for part in ["user.admission.blocked", "user.admission.warned", "shop/Pod/web", "emergency"] {
        assert!(events.contains(part), "{part}: {events}");
    }
}

#[tokio::test]
async fn each_breakglass_decision_names_its_user_and_label() {
    let node = TestNode::start().await;
    let rules = json!([{"name": "emergency", "labels": ["incident=*"], "mode": "breakglass"}]);
    let path = webhook(&node, rules, "block").await;
    let requests = [("ann", "1"), ("bob", "2")];
    for (user, incident) in requests {
        let mut object = pod("shop/web:1");
        object["metadata"]["labels"] = json!({"incident": incident, "app": "web"});
        let mut body = review(&object, &Value::Null, false);
        body["request"]["userInfo"] = json!({"username": user});
        assert_eq!(ask(&node, &path, &body).await.json()["response"]["allowed"], true);
    }
    let events = node.admin.until("/v2/events?event_type=user.admission.", |events| {
        events["results"].as_array().unwrap().len() == requests.len()
    });
    let events = events.await;
    for (event, (user, incident)) in
        events["results"].as_array().unwrap().iter().rev().zip(requests)
    {
        let details = &event["event"]["details"];
        assert_eq!(details["user"], user, "{event}");
        assert_eq!(details["labels"], format!("incident={incident}"), "{event}");
    }
}

#[tokio::test]
async fn a_dry_run_changes_nothing_and_tags_are_evaluated_by_their_current_digest() {
    let node = TestNode::start().await;
    let registry = FakeRegistry::open().await;
    add(&node, &registry).await;
    let image = registry.push("shop/web", "1", &debian());
    let path = webhook(&node, json!([{"name": "all", "mode": "analysis"}]), "block").await;
    let dry = ask(&node, &path, &review(&pod(&image), &Value::Null, true)).await.json();
    assert_eq!(dry["response"]["allowed"], false);
    assert!(dry["response"]["status"]["message"].as_str().unwrap().contains("dry run"), "{dry}");
    assert_eq!(node.admin.get("/v2/images").await.json()["items"], json!([]));

    let wet = answer(&node, &path, &pod(&image)).await;
    assert_eq!(wet["allowed"], true, "{wet}");
    assert!(wet["auditAnnotations"]["judged"].as_str().unwrap().contains("=sha256:"), "{wet}");
    let none = format!("{}/none:1", registry.host());
    let kind = json!({"apiVersion": "imagepolicy.k8s.io/v1alpha1", "kind": "ImageReview",
        "spec": {"containers": [{"image": image}, {"image": none}], "namespace": "a"}});
    let images = ask(&node, &path, &kind).await.json();
    assert_eq!(
        (&images["kind"], &images["status"]["allowed"]),
        (&json!("ImageReview"), &json!(false))
    );
    assert!(images["status"]["reason"].as_str().unwrap().starts_with(&format!("{none}: ")));
}

#[tokio::test]
async fn decisions_that_are_larger_than_a_command_are_recorded() {
    let node = TestNode::start().await;
    let path = webhook(&node, json!([]), "block").await;
    let image = |number: usize| format!("q.io/{}:{number}", "a".repeat(200));
    let many: Vec<Value> = (0..400).map(|n| json!({"name": "a", "image": image(n)})).collect();
    let mut large = pod("a");
    large["spec"]["containers"] = many.into();
    // Each decision exceeds the size limit. Even after each is truncated to the size of an event,
    // their total exceeds the limit.
    for number in 0..40 {
        large["metadata"]["name"] = format!("large-{number}").into();
        assert_eq!(answer(&node, &path, &large).await["allowed"], false);
    }
    let events = node.admin.until("/v2/events?event_type=user.admission.", |events| {
        events["results"].as_array().unwrap().len() == 40
    });
    assert!(events.await.to_string().contains("shop/Pod/large-39"));
}

/// The controller looks up the image by the pod's reference and evaluates it under that name.
#[tokio::test]
async fn the_controller_of_anchore_may_name_an_image_with_its_digest() {
    let (node, registry) = strict().await;
    let image = debian();
    let tag = registry.push("shop/web", "1", &image);
    node.analyze(&tag).await;
    let (host, digest) = (registry.host(), &image.manifest.digest);
    let check = format!("/v2/images/{digest}/check?interactive=true&policy_id=strict&tag=");
    for name in [format!("{host}/shop/web@{digest}"), format!("{tag}@{digest}")] {
        let listed = node.admin.get(&format!("/v2/images?full_tag={name}")).await.json();
        assert_eq!(listed["items"][0]["image_digest"], digest.as_str(), "{listed}");
        let checked = node.admin.get(&format!("{check}{name}")).await.json();
        assert_eq!(checked["evaluated_tag"], tag.as_str(), "{checked}");
        assert_eq!(checked["evaluations"][0]["status"], "fail", "{checked}");
    }
    let other = format!("{tag}@{}", harmless().manifest.digest);
    for name in [other.clone(), format!("{host}/shop/else@{digest}")] {
        let listed = node.admin.get(&format!("/v2/images?full_tag={name}")).await;
        assert_eq!(listed.status, StatusCode::NOT_FOUND, "{name}");
    }
    assert_eq!(node.admin.get(&format!("{check}{other}")).await.status, StatusCode::BAD_REQUEST);
}

#[tokio::test]
async fn unauthenticated_and_malformed_reviews_are_rejected() {
    let node = TestNode::start().await;
    let path = webhook(&node, json!([]), "allow").await;
    let good = review(&pod("a"), &Value::Null, false);
    assert_eq!(ask(&node, &path, &good).await.status, StatusCode::OK);
    let end = path.len() - 1;
    for wrong in [&path[..end], "/kedge/v1/admission/admin/other/kwh_x"] {
        assert_eq!(ask(&node, wrong, &good).await.status, StatusCode::NOT_FOUND, "{wrong}");
    }
    for bad in [json!({}), json!({"kind": "AdmissionReview"}), json!({"kind": "Pod"}), json!([1])] {
        assert_eq!(ask(&node, &path, &bad).await.status, StatusCode::BAD_REQUEST, "{bad}");
    }
    let many: Vec<Value> =
        (0..600).map(|n| json!({"name": "a", "image": format!("a:{n}")})).collect();
    let mut large = pod("a");
    large["spec"]["containers"] = many.into();
    assert_eq!(answer(&node, &path, &large).await["allowed"], false, "not judged is not good");
    let rules = json!({"rules": [], "unmatched": "allow"});
    let renewed = node.admin.put("/kedge/v1/admission/prod?renew=true", &rules).await;
    assert_ne!(renewed.json()["path"], path);
    assert_eq!(
        ask(&node, &path, &good).await.status,
        StatusCode::NOT_FOUND,
        "the old key has ended"
    );
    let bad = json!({"rules": [{"name": "a", "mode": "perhaps"}], "unmatched": "allow"});
    let refused = node.admin.put("/kedge/v1/admission/prod", &bad).await;
    assert_eq!(refused.status, StatusCode::BAD_REQUEST, "{}", refused.text);
}

#[tokio::test]
async fn a_tag_is_pinned_to_the_evaluated_digest() {
    let node = TestNode::start().await;
    let registry = FakeRegistry::open().await;
    add(&node, &registry).await;
    let image = registry.push("shop/web", "1", &debian());
    let rules = json!([
        {"name": "tried", "namespaces": ["test"], "mode": "analysis", "pin": "dry-run"},
        {"name": "all", "images": [image], "mode": "analysis", "pin": "on"},
    ]);
    let path = webhook(&node, rules, "block").await;
    let mut tried = pod(&image);
    tried["metadata"]["namespace"] = "test".into();
    let tried = answer(&node, &path, &tried).await;
    assert_eq!((&tried["allowed"], &tried["patch"]), (&json!(true), &Value::Null), "{tried}");
    let pinned = tried["auditAnnotations"]["would-pin"].as_str().unwrap();
    assert!(pinned.starts_with(&format!("{image}@sha256:")), "{pinned}");

    let plain = answer(&node, &path, &pod(&image)).await;
    assert_eq!(plain["patch"], Value::Null, "Kubernetes takes none of what only validates");
    let path = format!("{path}/pin");
    let answered = answer(&node, &path, &pod(&image)).await;
    assert_eq!(answered["patchType"], "JSONPatch", "{answered}");
    assert!(answered["patch"].is_string(), "{answered}");
    let again = answer(&node, &path, &pod(pinned)).await;
    assert_eq!((&again["allowed"], &again["patch"]), (&json!(true), &Value::Null), "{again}");
}

#[tokio::test]
async fn an_old_digest_does_not_move_its_tag() {
    let (node, registry) = strict().await;
    let (old, new) = (harmless(), debian());
    registry.push("shop/web", "1", &old);
    let name = registry.push("shop/web", "1", &new);
    node.analyze(&name).await;
    let path = webhook(&node, json!([{"name": "all", "policy_id": "strict"}]), "block").await;

    let pinned = answer(&node, &path, &pod(&format!("{name}@{}", old.manifest.digest))).await;

    assert_eq!(pinned["allowed"], true, "{pinned}");
    let newest = node.admin.get(&format!("/v2/images?full_tag={name}")).await.json();
    assert_eq!(newest["items"][0]["image_digest"], new.manifest.digest, "{newest}");
}

#[tokio::test]
async fn a_tag_selects_a_mapping_or_rule_only_for_a_digest_that_it_has_had() {
    let (node, registry) = strict().await;
    stop_high(&node, "by-tag", "1").await;
    let [former, current, other] = ["a", "b", "c"].map(|it| debian_layers().label("n", it).build());
    node.analyze(&registry.push("shop/web", "1", &former)).await;
    let name = registry.push("shop/web", "1", &current);
    node.analyze(&name).await;
    registry.push("shop/web", "2", &other);

    let is_allowed = async |path: &str, image: &Image| {
        let pinned = format!("{name}@{}", image.manifest.digest);
        answer(&node, path, &pod(&pinned)).await["allowed"] == true
    };

    // Only a verdict under the tag's mapping is conclusive, and so only warns.
    let by_mapping =
        json!([{"name": "all", "policy_id": "by-tag", "failed": "warn", "unknown": "block"}]);
    let by_rule = json!([{"name": "exempt", "images": [&name], "mode": "breakglass"},
        {"name": "all", "policy_id": "strict"}]);
    for rules in [by_mapping, by_rule] {
        node.admin.delete("/kedge/v1/admission/prod").await;
        let path = webhook(&node, rules.clone(), "block").await;

        assert!(is_allowed(&path, &former).await && is_allowed(&path, &current).await, "{rules}");
        assert!(!is_allowed(&path, &other).await, "{rules}");
    }
}

#[tokio::test]
async fn an_index_is_as_bad_as_its_worst_platform() {
    let (node, registry) = strict().await;
    let (amd, arm) = (harmless(), debian_layers().architecture("arm64").build());
    registry.push("shop/web", "amd", &amd);
    registry.push("shop/web", "arm", &arm);
    let (name, _) = registry.push_index("shop/web", "1", &[&amd, &arm]);
    let path = webhook(&node, json!([{"name": "all", "policy_id": "strict"}]), "block").await;
    let blocked = answer(&node, &path, &pod(&name)).await;
    assert_eq!(blocked["allowed"], false, "{blocked}");
    let message = blocked["status"]["message"].as_str().unwrap();
    assert!(message.contains("linux/arm64: policy strict"), "{message}");
}

#[tokio::test]
async fn an_audit_allows_and_records_what_it_would_block() {
    let (node, registry) = strict().await;
    let bad = registry.push("shop/web", "1", &debian());
    let rules = json!([{"name": "all", "mode": "audit", "policy_id": "strict"}]);
    let path = webhook(&node, rules, "block").await;
    let allowed = answer(&node, &path, &pod(&bad)).await;
    assert_eq!((&allowed["allowed"], &allowed["warnings"]), (&json!(true), &Value::Null));
    let events = "/v2/events?event_type=user.admission.allowed";
    let events = node.admin.until(events, |events| events["results"][0].is_object()).await;
    assert!(events.to_string().contains("audit, would block: policy strict"), "{events}");
}

/// Creates the account `team` once the name is free, and returns the path of its new webhook.
async fn new_team(node: &TestNode) -> String {
    let made = node.admin.until_answer(
        |admin| async move { admin.post("/v2/accounts", &json!({"name": "team"})).await },
        |answer| answer.status == StatusCode::OK,
    );
    made.await;
    let body = json!({"rules": [{"name": "emergency", "labels": ["incident=*"], "mode": "breakglass"},
        {"name": "all", "mode": "analysis"}], "unmatched": "block"});
    let made = node.admin.acting_in("team").put("/kedge/v1/admission/prod", &body).await;
    made.json()["path"].as_str().unwrap().to_owned()
}

#[tokio::test]
async fn a_new_account_gets_nothing_of_a_deleted_one_with_its_name() {
    let node = TestNode::start().await;
    let (team, registry) = (node.admin.acting_in("team"), FakeRegistry::open().await);
    let (entry, image) = (json!({"registry": registry.host()}), harmless());
    let name = registry.push("shop/private", "1", &image);
    let digest = image.manifest.digest.as_str();
    let mut emergency = pod(&name);
    emergency["metadata"]["labels"] = json!({"incident": "4711"});
    let is_told = |events: &Value| events.to_string().contains("emergency");

    let path = new_team(&node).await;
    team.post("/v2/registries?validate=false", &entry).await;
    let mut stream = Stream::open_in(&node, "team", "", None).await;
    assert_eq!(answer(&node, &path, &pod(&name)).await["allowed"], true);
    let begun = stream.until(|kind, _| kind == "image").await;
    drop(stream);
    answer(&node, &path, &emergency).await;
    team.until("/v2/events?event_type=user.admission.", is_told).await;
    let policy = team.get("/v2/policies").await.json()[0]["policy_id"].clone();
    let first = team.post("/kedge/v1/policies/preview", &json!({"policy_id": policy})).await;
    assert_eq!(first.json()["looked_at"]["images"], 1, "{}", first.text);
    node.admin.put("/v2/accounts/team/state", &json!({"state": "disabled"})).await;
    assert!(node.admin.delete("/v2/accounts/team").await.status.is_success());

    let path = new_team(&node).await;
    // `MQ` is the cursor after the first change.
    let further = json!({"policy_id": policy, "after": "MQ"});
    let further = team.post("/kedge/v1/policies/preview", &further).await;
    assert_eq!(further.json()["looked_at"]["images"], 0, "{}", further.text);
    // The new account has not added the registry.
    answer(&node, &path, &pod(&format!("{}/shop/private@{digest}", registry.host()))).await;
    assert_eq!(team.get("/v2/images").await.json()["items"], json!([]));
    answer(&node, &path, &emergency).await;
    team.until("/v2/events?event_type=user.admission.", is_told).await;

    let mut stream = Stream::open_in(&node, "team", &format!("?after={begun}"), None).await;
    team.post("/v2/registries?validate=false", &entry).await;
    answer(&node, &path, &pod(&registry.push("shop/own", "1", &debian()))).await;
    let is_own = |kind: &str, data: &Value| {
        assert!(!data.to_string().contains(digest), "{kind}: {data}");
        kind == "image"
    };
    stream.until(is_own).await;
}

#[tokio::test]
async fn every_runnable_child_of_an_index_is_evaluated() {
    let (node, registry) = strict().await;
    let (good, bad) = (harmless(), debian());
    registry.push("shop/web", "good", &good);
    registry.push("shop/web", "bad", &bad);
    let path = webhook(&node, json!([{"name": "all", "policy_id": "strict"}]), "block").await;
    let [amd64, ..] = hiding_places();
    for (number, fields) in hiding_places().into_iter().enumerate() {
        let children = [(&good, amd64.clone()), (&bad, fields)];
        let (name, _) = registry.push_children("shop/web", &number.to_string(), &children);
        let blocked = answer(&node, &path, &pod(&name)).await;
        assert!(
            blocked["status"]["message"].to_string().contains("CVE-2030"),
            "{number}: {blocked}"
        );
    }
}

#[tokio::test]
async fn attestations_do_not_block_unless_a_runtime_would_pick_them() {
    let (node, registry) = strict().await;
    let good = harmless();
    let [(classic, classic_fields), (artifact, artifact_fields)] =
        [false, true].map(|is_artifact| attestation(&good, is_artifact));
    for image in [&good, &classic, &artifact] {
        registry.push("shop/web", "child", image);
    }
    let path = webhook(&node, json!([{"name": "all", "policy_id": "strict"}]), "block").await;
    let ([amd64, ..], not_mirrored) = (hiding_places(), debian());
    for (tag, child, is_allowed) in [
        ("classic", (&classic, classic_fields.clone()), true),
        ("artifact", (&artifact, artifact_fields), true),
        ("not-mirrored", (&not_mirrored, classic_fields), true),
        ("artifact-with-platform", (&artifact, amd64.clone()), true),
        ("unreadable-image", (&classic, amd64.clone()), false),
    ] {
        let (name, _) = registry.push_children("shop/web", tag, &[(&good, amd64.clone()), child]);
        let answered = answer(&node, &path, &pod(&name)).await;
        assert_eq!(answered["allowed"], is_allowed, "{tag}: {answered}");
    }
}

#[tokio::test]
async fn an_sbom_imported_under_an_index_digest_does_not_stand_for_the_index() {
    let (node, registry) = strict().await;
    let (amd, arm) = (harmless(), debian_layers().architecture("arm64").build());
    let single = registry.push("shop/web", "amd", &amd);
    registry.push("shop/web", "arm", &arm);
    let (name, index) = registry.push_index("shop/web", "1", &[&amd, &arm]);
    import_harmless(&node, &name, &index).await;
    let rules = json!([{"name": "test", "namespaces": ["test"], "mode": "analysis"},
        {"name": "all", "policy_id": "strict"}]);
    let path = webhook(&node, rules, "block").await;
    let blocked = answer(&node, &path, &pod(&name)).await;
    let message = blocked["status"]["message"].to_string();
    assert!(message.contains("linux/arm64: policy strict"), "{blocked}");

    // An import counts only if the registry confirms that its digest is a manifest.
    let other = debian();
    let confirmed = registry.push("shop/web", "imported", &other);
    import_harmless(&node, &confirmed, &other.manifest.digest).await;
    let absent = kedge_testkit::image::digest(b"not in the registry");
    import_harmless(&node, &single, &absent).await;
    for (image, is_allowed) in [(confirmed, true), (format!("{single}@{absent}"), false)] {
        let mut pod = pod(&image);
        pod["metadata"]["namespace"] = "test".into();
        let answered = answer(&node, &path, &pod).await;
        assert_eq!(answered["allowed"], is_allowed, "{answered}");
        assert!(is_allowed || answered.to_string().contains("without a manifest"), "{answered}");
    }
}

#[tokio::test]
async fn the_key_is_checked_before_the_body_is_read() {
    let node = TestNode::start().await;
    webhook(&node, json!([]), "allow").await;
    let address = node.admin.base().trim_start_matches("http://");
    let mut stream = tokio::net::TcpStream::connect(address).await.unwrap();
    // A server that reads the body first sends "100 Continue".
    let head = "POST /kedge/v1/admission/admin/prod/kwh_wrong HTTP/1.1\r\nhost: node\r\n\
                content-type: application/json\r\ncontent-length: 4000000\r\nexpect: 100-continue\r\n\r\n";
    stream.write_all(head.as_bytes()).await.unwrap();
    let mut status = [0; 12];
    stream.read_exact(&mut status).await.unwrap();
    assert_eq!(String::from_utf8_lossy(&status), "HTTP/1.1 404");
}

#[tokio::test]
async fn an_object_that_needs_too_much_memory_is_denied() {
    let node = TestNode::start().await;
    let path = webhook(&node, json!([]), "allow").await;
    let mut large = pod("a");
    large["spec"]["padding"] = vec![json!({"": 0}); 400_000].into();
    assert_eq!(answer(&node, &path, &large).await["allowed"], true, "unread parts cost nothing");
    large["spec"]["padding"] = vec![json!({"image": 0}); 20_000].into();
    let denied = answer(&node, &path, &large).await;
    assert!(denied["status"]["message"].to_string().contains("too large to evaluate"), "{denied}");
}

#[tokio::test]
async fn the_key_may_be_encoded_for_a_service_or_sent_as_a_bearer_token() {
    let node = TestNode::start().await;
    let path = webhook(&node, json!([]), "allow").await;
    let (place, key) = path.rsplit_once('/').unwrap();
    let hex: String = key.bytes().skip("kwh_".len()).map(|byte| format!("{byte:02x}")).collect();
    let encoded = format!("/kedge/v1/admission/x-61646d696e/prod/kwh-{hex}");
    assert_eq!(answer(&node, &encoded, &pod("a")).await["allowed"], true);
    let body = review(&pod("a"), &Value::Null, false);
    for (token, status) in [(key, StatusCode::OK), ("kwh_wrong", StatusCode::NOT_FOUND)] {
        let client = node.admin.anonymous().sending("authorization", &format!("Bearer {token}"));
        assert_eq!(client.post(&format!("{place}/bearer"), &body).await.status, status);
    }
}

#[tokio::test]
async fn a_cluster_shows_the_mode_of_the_webhook_with_its_name() {
    let node = TestNode::start().await;
    let admin = &node.admin;
    let report = json!({"cluster_name": "prod", "timestamp": "2026-01-01T10:00:00Z", "nodes": [],
        "namespaces": [{"uid": "n", "name": "shop"}], "pods": [], "containers": []});
    assert!(admin.post("/v2/kubernetes-inventory", &report).await.status.is_success());
    admin.until("/kedge/v1/workloads", |page| page["clusters"][0]["name"] == "prod").await;
    assert!(admin.get("/console/workloads").await.text.contains("/admission\">none</a>"));
    let (block, audit) = (json!({"name": "all"}), json!({"name": "trial", "mode": "audit"}));
    let warn = json!({"name": "tests", "namespaces": ["test-*"], "failed": "warn"});
    for (name, rules, expected) in [
        ("staging", json!([block]), "none with this name"),
        ("prod", json!([audit, block]), "audit"),
        ("prod", json!([warn, block]), "block or warn"),
        ("prod", json!([warn]), "allow or warn"),
        ("prod", json!([{"name": "all", "mode": "analysis"}]), "analysis only"),
    ] {
        let webhook = json!({"rules": rules, "unmatched": "allow"});
        let saved = admin.put(&format!("/kedge/v1/admission/{name}"), &webhook).await;
        assert!(saved.status.is_success(), "{}", saved.text);
        let page = admin.get("/console/workloads").await.text;
        assert!(page.contains(&format!("/admission\">{expected}</a>")), "{expected}: {page}");
    }
}
