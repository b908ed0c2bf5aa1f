use kedge_testkit::image::{base64, debian, debian_layers, dpkg_status};
use kedge_testkit::node::TestNode;
use kedge_testkit::registry::FakeRegistry;
use reqwest::StatusCode;
use serde_json::{Value, json};

fn policy(id: &str, action: &str) -> Value {
    json!({
        "id": id, "name": id, "version": "2",
        "rule_sets": [{"id": "rs", "name": "rs", "version": "2", "artifact_type": "image", "rules": [
            {"id": "r", "gate": "always", "trigger": "always", "action": action, "params": []}]}],
        "allowlists": [],
        "mappings": [{"id": "m", "name": "m", "registry": "*", "repository": "*",
            "image": {"type": "tag", "value": "*"}, "rule_set_ids": ["rs"], "allowlist_ids": []}],
        "allowlisted_images": [], "denylisted_images": []
    })
}

#[tokio::test]
async fn another_policy_gives_another_verdict() {
    let node = TestNode::start().await;
    let registry = FakeRegistry::open().await;
    node.admin.post("/v2/registries", &json!({"registry": registry.host()})).await;
    let reference = registry.push("a", "1", &debian());
    let image = node.analyze(&reference).await;
    let digest = image["image_digest"].as_str().unwrap();
    let added = node.admin.post("/v2/policies", &policy("lenient", "WARN")).await;
    assert_eq!(added.status, StatusCode::OK, "{}", added.text);
    assert_eq!(added.json()["active"], false, "a new policy is not active");
    let check = async |query: &str| {
        let path = format!("/v2/images/{digest}/check?tag={reference}{query}");
        let answer = node.admin.get(&path).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.text);
        answer.json()["evaluations"][0]["final_action"].as_str().unwrap().to_owned()
    };
    assert_eq!(check("&policy_id=lenient").await, "warn");
    let mut record = added.json();
    record["policy"] = policy("lenient", "STOP");
    let activated = node.admin.put("/v2/policies/lenient?active=true", &record).await;
    assert_eq!(activated.status, StatusCode::OK, "{}", activated.text);
    assert_eq!(check("").await, "stop", "the changed document counts at once");
    let path = format!("/v2/images/{digest}/check?tag={reference}&history=true");
    let history = node.admin.get(&path).await.json();
    let history = history["evaluations"].as_array().unwrap();
    assert!(history.iter().any(|it| it["kedge_changed"][0] == "policy"), "{history:?}");
    assert!(history.last().unwrap()["kedge_changed"].is_null(), "nothing was before it");
    let refused = node.admin.delete("/v2/policies/lenient").await;
    assert_eq!(refused.status, StatusCode::BAD_REQUEST);
    assert!(refused.text.contains("cannot delete an active policy"), "{}", refused.text);
}

#[tokio::test]
async fn a_policy_that_maps_nothing_does_not_pass() {
    let node = TestNode::start().await;
    let registry = FakeRegistry::open().await;
    node.admin.post("/v2/registries", &json!({"registry": registry.host()})).await;
    node.sync_feeds().await;
    let reference = registry.push("a", "1", &debian());
    let image = node.analyze(&reference).await;
    let digest = image["image_digest"].as_str().unwrap();
    let mut elsewhere = policy("elsewhere", "STOP");
    elsewhere["mappings"][0]["registry"] = json!("registry.example.com");
    node.admin.post("/v2/policies", &elsewhere).await;
    let path = format!("/v2/images/{digest}/check?tag={reference}&policy_id=elsewhere");
    let check = node.admin.get(&path).await.json();
    let verdict = &check["evaluations"][0];
    assert_eq!((&verdict["final_action"], &verdict["status"]), (&json!("stop"), &json!("fail")));
    let gaps = verdict["kedge_not_checked"].to_string();
    assert!(gaps.contains("policy_mapping_missing"), "{verdict}");
}

#[tokio::test]
async fn a_bad_policy_is_refused_with_every_reason() {
    let node = TestNode::start().await;
    let mut bad = policy("bad", "STOP");
    bad["rule_sets"][0]["rules"][0]["gate"] = json!("vulnerabilites");
    bad["mappings"][0]["rule_set_ids"] = json!(["absent"]);
    let answer = node.admin.post("/v2/policies", &bad).await;
    assert_eq!(answer.status, StatusCode::BAD_REQUEST, "{}", answer.text);
    let details = answer.json()["detail"]["validation_details"].to_string();
    assert!(details.contains("vulnerabilites") && details.contains("absent"), "{details}");
}

/// The second analysis has the same SBOM but a new Dockerfile, which the policy evaluates.
#[tokio::test]
async fn a_verdict_does_not_outlive_the_analysis_that_it_rests_on() {
    let node = TestNode::start().await;
    let registry = FakeRegistry::open().await;
    node.admin.post("/v2/registries", &json!({"registry": registry.host()})).await;
    let reference = registry.push("a", "1", &debian());
    let image = node.analyze(&reference).await;
    let digest = image["image_digest"].as_str().unwrap();
    let mut strict = policy("strict", "STOP");
    let param = |name: &str, value: &str| json!({"name": name, "value": value});
    strict["rule_sets"][0]["rules"][0] = json!({
        "id": "r", "gate": "dockerfile", "trigger": "instruction", "action": "STOP",
        "params": [param("instruction", "USER"), param("check", "="), param("value", "root")]
    });
    let added = node.admin.post("/v2/policies", &strict).await;
    assert_eq!(added.status, StatusCode::OK, "{}", added.text);
    let check = async || {
        let path = format!("/v2/images/{digest}/check?tag={reference}&policy_id=strict");
        node.admin.get(&path).await.json()["evaluations"][0]["final_action"].clone()
    };
    assert_eq!(check().await, "go");
    let dockerfile = base64(b"FROM debian\nUSER root\n");
    let source = json!({"pull_string": reference, "dockerfile": dockerfile});
    let again = json!({"source": {"tag": source}});
    let again = node.admin.post("/v2/images?force=true", &again).await;
    assert_eq!(again.status, StatusCode::OK, "{}", again.text);
    node.wait_analyzed(digest).await;
    assert_eq!(check().await, "stop");
}

/// A preview covers all images, is paginated and stores nothing.
#[tokio::test]
async fn a_preview_reports_verdict_changes() {
    let node = TestNode::start().await;
    let registry = FakeRegistry::open().await;
    node.admin.post("/v2/registries", &json!({"registry": registry.host()})).await;
    for name in ["a", "b", "c"] {
        let image = debian_layers().label("name", name).build();
        node.analyze(&registry.push(name, "1", &image)).await;
    }
    let path = "/kedge/v1/policies/preview";
    let mut strict = policy("strict", "STOP");
    strict["mappings"][0]["repository"] = json!("a");
    let everywhere = policy("everywhere", "STOP");
    let first = node.admin.post(path, &json!({"policy": everywhere, "limit": 2})).await;
    assert_eq!(first.status, StatusCode::OK, "{}", first.text);
    let first = first.json();
    assert_eq!(first["looked_at"]["images"], 3);
    assert_eq!((&first["newly"]["stop"], &first["newly"]["unchanged"]), (&json!(3), &json!(0)));
    assert_eq!(first["rules"][0]["rule_id"], "r");
    assert_eq!(first["changes"][0]["causes"][0]["gate"], "always");
    let next = json!({"policy": everywhere, "limit": 2, "after": first["next"]});
    let second = node.admin.post(path, &next).await.json();
    assert_eq!(second["changes"].as_array().unwrap().len(), 1);
    assert_eq!(second["next"], Value::Null);
    assert!(!first["changes"].as_array().unwrap().contains(&second["changes"][0]));
    // Only mapped images are evaluated, and the others are reported separately.
    let one = node.admin.post(path, &json!({"policy": strict, "verdict": "stop"})).await.json();
    assert_eq!((&one["total"], &one["newly"]["stop"]), (&json!(1), &json!(1)));
    assert!(one["changes"][0]["tag"].as_str().unwrap().ends_with("/a:1"));
    let known = node.admin.get("/v2/policies").await;
    assert!(!known.text.contains("strict"), "nothing is stored");
    for bad in
        [json!({}), json!({"policy": strict, "policy_id": "x"}), json!({"policy": {"id": "x"}})]
    {
        assert_eq!(node.admin.post(path, &bad).await.status, StatusCode::BAD_REQUEST, "{bad}");
    }
    let gone = node.admin.post(path, &json!({"policy_id": "nobody"})).await;
    assert_eq!(gone.status, StatusCode::NOT_FOUND);
}

#[tokio::test]
async fn ready_policies_can_be_added_as_they_are() {
    let node = TestNode::start().await;
    let packs = node.admin.get("/kedge/v1/policies/packs").await.json();
    let packs = packs["packs"].as_array().unwrap().clone();
    assert!(packs.len() >= 5);
    for pack in packs.iter().filter(|pack| pack["id"] != "default") {
        let added = node.admin.post("/v2/policies", &pack["policy"]).await;
        assert_eq!(added.status, StatusCode::OK, "{}: {}", pack["id"], added.text);
    }
}

/// Policy versions are stored, compared and restored.
#[tokio::test]
async fn a_policy_has_versions_and_a_way_back() {
    let node = TestNode::start().await;
    let added = node.admin.post("/v2/policies", &policy("strict", "STOP")).await.json();
    let mut record = added.clone();
    record["policy"] = policy("strict", "WARN");
    let changed = node.admin.put("/v2/policies/strict?active=true", &record).await;
    assert_eq!(changed.status, StatusCode::OK, "{}", changed.text);
    let path = "/kedge/v1/policies/strict/versions";
    let versions = async || {
        let list = node.admin.get(path).await.json()["versions"].as_array().unwrap().clone();
        list.iter()
            .map(|row| (row["version"].clone(), row["changed_by"].clone()))
            .collect::<Vec<_>>()
    };
    assert_eq!(versions().await, [(json!(2), json!("admin")), (json!(1), json!("admin"))]);
    let first = node.admin.get(&format!("{path}/1")).await.json();
    assert_eq!(first["policy"]["rule_sets"][0]["rules"][0]["action"], "STOP");
    let changes = node.admin.get(&format!("{path}/1/changes")).await.json();
    assert_eq!((&changes["from"], &changes["to"]), (&json!(1), &json!(2)));
    assert_eq!(changes["changes"][0]["text"], "stop always/always -> warn always/always");
    let back = node.admin.post(&format!("{path}/1/restore"), &json!({})).await;
    assert_eq!(back.status, StatusCode::OK, "{}", back.text);
    let back = back.json();
    assert_eq!((&back["active"], &back["policy"]), (&json!(true), &first["policy"]));
    assert_eq!(versions().await.len(), 3, "the way back is a change, too");
    for gone in ["/kedge/v1/policies/nobody/versions", "/kedge/v1/policies/strict/versions/9"] {
        assert_eq!(node.admin.get(gone).await.status, StatusCode::NOT_FOUND, "{gone}");
    }
}

/// Returns a policy with one `stop` rule.
fn stops(id: &str, gate: &str, trigger: &str, params: &Value) -> Value {
    let mut policy = policy(id, "STOP");
    policy["rule_sets"][0]["rules"][0] =
        json!({"id": "r", "gate": gate, "trigger": trigger, "action": "STOP", "params": params});
    policy
}

/// Verdicts and previews use an image's context: its base image, its tag's previous image and
/// uploaded documents.
#[tokio::test]
async fn previews_use_the_context_of_an_image() {
    let node = TestNode::start().await;
    let registry = FakeRegistry::open().await;
    node.admin.post("/v2/registries", &json!({"registry": registry.host()})).await;
    let base = registry.push("base", "1", &debian());
    node.analyze(&base).await;
    let first = debian_layers().layer(&[("app/one", b"1")]).build();
    node.analyze(&registry.push("app", "1", &first)).await;
    let status = dpkg_status(&[("openssl", "3.0.11-1", "openssl"), ("telnet", "1.0", "telnet")]);
    let files: &[(&str, &[u8])] = &[("var/lib/dpkg/status", status.as_bytes())];
    let app = registry.push("app", "1", &debian_layers().layer(files).build());
    let digest = node.analyze(&app).await["image_digest"].as_str().unwrap().to_owned();
    let none = json!([]);
    let tag = |name: &str, tag: &str| json!([{"name": name, "value": tag}]);
    for (gate, trigger, params, verdict, text) in [
        ("stig", "no_stig_evaluations_available", &none, "stop", "No STIG evaluations"),
        ("image_source_drift", "no_related_sources", &none, "stop", "No source repositories"),
        ("tag_drift", "packages_added", &none, "stop", "telnet"),
        (
            "ancestry",
            "denylist_ancestor_image_tag",
            &tag("ancestor_tag", &base),
            "stop",
            "built on",
        ),
        ("ancestry", "allowed_base_image_tag", &tag("base_tag", &base), "go", ""),
        ("ancestry", "no_ancestors_analyzed", &none, "go", ""),
    ] {
        let policy = stops(&format!("{gate}-{trigger}"), gate, trigger, params);
        node.admin.post("/v2/policies", &policy).await;
        let id = policy["id"].as_str().unwrap();
        let path = format!("/v2/images/{digest}/check?tag={app}&policy_id={id}&detail=true");
        let check = node.admin.get(&path).await.json()["evaluations"][0].clone();
        assert_eq!(check["final_action"], verdict, "{check}");
        assert!(check.to_string().contains(text), "{check}");
        let wanted = json!({"policy_id": id});
        let preview = node.admin.post("/kedge/v1/policies/preview", &wanted).await.json();
        let changes = preview["changes"].as_array().unwrap().iter();
        let is_stopped = changes.clone().any(|it| it["tag"] == app && it["after"] == "stop");
        assert_eq!(is_stopped, verdict == "stop", "{id}: {preview}");
    }
}

/// Covers every trigger with every parameter.
#[tokio::test]
async fn a_policy_of_all_gates_is_imported_exported_and_evaluated() {
    let node = TestNode::start().await;
    let registry = FakeRegistry::open().await;
    node.admin.post("/v2/registries", &json!({"registry": registry.host()})).await;
    let reference = registry.push("a", "1", &debian());
    let digest = node.analyze(&reference).await["image_digest"].as_str().unwrap().to_owned();
    let (gates, mut rules) = (node.admin.get("/v2/system/policy-spec").await.json(), Vec::new());
    for gate in gates.as_array().unwrap() {
        for trigger in gate["triggers"].as_array().unwrap() {
            let params = trigger["parameters"].as_array().unwrap().iter();
            let params: Vec<Value> =
                params.map(|it| json!({"name": it["name"], "value": it["example"]})).collect();
            let id = rules.len().to_string();
            rules.push(json!({"id": id, "gate": gate["name"], "trigger": trigger["name"],
                "action": "STOP", "params": params}));
        }
    }
    assert!(rules.len() > 50, "{gates}");
    let mut document = policy("all", "STOP");
    document["rule_sets"][0]["rules"] = json!(rules);
    let added = node.admin.post("/v2/policies", &document).await;
    assert_eq!(added.status, StatusCode::OK, "{}", added.text);
    let exported = node.admin.get("/v2/policies/all?detail=true").await.json();
    for (name, value) in document.as_object().unwrap() {
        assert_eq!(&exported["policy"][name], value, "{name}");
    }
    let path = format!("/v2/images/{digest}/check?tag={reference}&policy_id=all&detail=true");
    let verdict = node.admin.get(&path).await.json()["evaluations"][0].clone();
    assert_eq!(verdict["final_action"], "stop", "{verdict}");
    let findings = verdict["details"]["findings"].as_array().unwrap();
    assert!(findings.iter().any(|it| it["gate"] == "always"), "{verdict}");
}

/// The verdict is updated if the base image is added after the image.
#[tokio::test]
async fn a_rule_leaves_out_the_vulnerabilities_of_the_base_image() {
    let node = TestNode::start().await;
    let registry = FakeRegistry::open().await;
    node.admin.post("/v2/registries", &json!({"registry": registry.host()})).await;
    node.sync_feeds().await;
    let app = registry.push("app", "1", &debian_layers().layer(&[("app/one", b"1")]).build());
    let digest = node.analyze(&app).await["image_digest"].as_str().unwrap().to_owned();
    let params = json!([{"name": "package_type", "value": "os"},
        {"name": "inherited_from_base", "value": "false"}]);
    node.admin.post("/v2/policies", &stops("own", "vulnerabilities", "package", &params)).await;
    let path = format!("/v2/images/{digest}/check?tag={app}&policy_id=own");
    let check = async || node.admin.get(&path).await.json()["evaluations"][0].clone();
    assert_eq!(check().await["final_action"], "stop");
    node.analyze(&registry.push("base", "1", &debian())).await;
    let verdict = check().await;
    assert_eq!(verdict["status"], "pass", "{verdict}");
}

#[tokio::test]
async fn files_are_hashed_when_the_active_policy_asks_for_a_checksum() {
    let node = TestNode::start().await;
    let registry = FakeRegistry::open().await;
    node.admin.post("/v2/registries", &json!({"registry": registry.host()})).await;
    let params = json!([{"name": "filename", "value": "/app/one"},
        {"name": "checksum", "value": "00"}, {"name": "checksum_match", "value": "not_equals"}]);
    let document = stops("sums", "files", "attribute_match", &params);
    let record = node.admin.post("/v2/policies", &document).await.json();
    let check = async |tag: &str| {
        // The first layers are identical, so the second analysis finds them cached without
        // checksums.
        let files: &[(&str, &[u8])] = &[("app/one", b"1"), ("app/tag", tag.as_bytes())];
        let app = registry.push("app", tag, &debian_layers().layer(files).build());
        let digest = node.analyze(&app).await["image_digest"].as_str().unwrap().to_owned();
        let path = format!("/v2/images/{digest}/check?tag={app}&policy_id=sums");
        node.admin.get(&path).await.json()["evaluations"][0]["details"]["findings"][0].to_string()
    };
    let before = check("1").await;
    assert!(before.contains("while a policy with this rule is active"), "{before}");
    let activated = node.admin.put("/v2/policies/sums?active=true", &record).await;
    assert_eq!(activated.status, StatusCode::OK, "{}", activated.text);
    let after = check("2").await;
    assert!(after.contains("and checksum=6b86b273ff34fce1"), "{after}");
}

#[tokio::test]
async fn a_new_account_gets_no_answer_that_a_deleted_one_with_its_name_got() {
    let node = TestNode::start().await;
    let team = node.admin.acting_in("team");
    let once = team.sending("idempotency-key", "once");
    let document = json!({"id": "p", "name": "p", "version": "2", "rule_sets": [], "mappings": []});
    for _ in 0..2 {
        let made = node.admin.until_answer(
            |admin| async move { admin.post("/v2/accounts", &json!({"name": "team"})).await },
            |answer| answer.status.is_success(),
        );
        made.await;
        for is_replayed in [false, true] {
            let added = once.post("/v2/policies", &document).await;
            assert!(added.status.is_success(), "{}", added.text);
            assert_eq!(added.headers.contains_key("idempotency-replayed"), is_replayed);
        }
        assert!(team.get("/v2/policies/p").await.status.is_success());
        node.admin.put("/v2/accounts/team/state", &json!({"state": "disabled"})).await;
        assert!(node.admin.delete("/v2/accounts/team").await.status.is_success());
    }
}

#[tokio::test]
async fn a_stored_verdict_changes_when_the_warning_period_ends() {
    let node = TestNode::start().await;
    let registry = FakeRegistry::open().await;
    node.admin.post("/v2/registries", &json!({"registry": registry.host()})).await;
    let reference = registry.push("a", "1", &debian());
    let image = node.analyze(&reference).await;
    let digest = image["image_digest"].as_str().unwrap();
    let check = format!("/v2/images/{digest}/check?tag={reference}&policy_id=p");
    let date = jiff::Timestamp::now() + jiff::SignedDuration::from_secs(3);
    let mut document = policy("p", "STOP");
    document["rule_sets"][0]["rules"][0]["warn_until"] = json!(date.to_string());
    assert_eq!(node.admin.post("/v2/policies", &document).await.status, StatusCode::OK);
    let action = |check: &Value| check["evaluations"][0]["final_action"].clone();
    let first = action(&node.admin.get(&check).await.json());
    assert!(first == "warn" || jiff::Timestamp::now() >= date, "{first}");
    node.admin.until(&check, |check| action(check) == "stop").await;
}
