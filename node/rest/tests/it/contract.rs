//! What clients of the Anchore API expect of all responses.

use crate::world::{ADMIN, ALICE, PASSWORD, TAG, World};
use serde_json::json;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_is_left_out_says_why() {
    let world = World::start().await;
    let answer = world.call("DELETE", "/v2/system/feeds/packages").by(ADMIN).send().await;
    let document = answer.expect(501).json();
    let detail = document["detail"].as_str().unwrap();
    assert!(detail.starts_with("kedge does not support this operation: "), "{detail}");
    assert_eq!(
        (&document["error_type"], &document["httpcode"]),
        (&json!("not_implemented"), &json!(501))
    );
    world.call("DELETE", "/v2/system/no-such/packages").by(ADMIN).send().await.expect(404);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn credentials_are_answered_masked_and_names_may_have_colons() {
    let world = World::start().await;
    let users = "/v2/accounts/team-a/users";
    // Generated clients also send fields that have no value.
    let new = json!({"username": "ci:main", "password": PASSWORD, "idp_name": "", "extra": 1});
    world.send("POST", users, ALICE, &new).await.expect(200);
    let get = |name: &'static str, password: &'static str| {
        world.call("GET", "/v2/user/").login(name, password).send()
    };
    assert_eq!(get("ci:main", PASSWORD).await.expect(200).json()["username"], "ci:main");
    get("ci:main", "wrong").await.expect(401);
    get("ci", PASSWORD).await.expect(401);
    let change = json!({"type": "password", "value": "another password"});
    let path = format!("{users}/ci%3Amain/credentials");
    let credential = world.send("POST", &path, ALICE, &change).await.expect(200).json();
    assert_eq!(
        (&credential["type"], &credential["value"]),
        (&json!("password"), &json!("********"))
    );
    let own = world.call("POST", "/v2/user/credentials").login("ci:main", "another password");
    assert_eq!(own.json(&change).send().await.expect(200).json()["value"], "********");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn accounts_that_are_not_enabled_take_no_changes() {
    let world = World::start().await;
    let registry = json!({"registry": "q.io", "registry_user": "u", "registry_pass": "p"});
    let add = || {
        let call = world.call("POST", "/v2/registries?validate=false").by(ADMIN);
        call.acting_in("team-b").json(&registry).send()
    };
    add().await.expect(200);
    let state = json!({"state": "disabled"});
    world.send("PUT", "/v2/accounts/team-b/state", ADMIN, &state).await.expect(200);
    let refused = add().await.expect(403).json();
    assert_eq!(refused["message"], "Not authorized. Account team-b not enabled.");
    let seen = world.call("GET", "/v2/registries").by(ADMIN).acting_in("team-b").send().await;
    assert_eq!(seen.expect(200).json()[0]["registry"], "q.io", "looking changes nothing");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tags_are_listed_and_counted() {
    let world = World::start().await;
    let tags = |query: &str| {
        let (path, world) = (format!("/v2/summaries/image-tags{query}"), &world);
        async move { world.get(&path, ALICE).await }
    };
    let all = tags("").await.expect(200).json();
    assert_eq!((&all["total_rows"], &all["items"][0]["full_tag"]), (&json!(1), &json!(TAG)));
    assert!(all["items"][0]["created_at"].is_i64(), "{all}");
    for (query, count) in [
        ("?repository=team/app&tag=1&order_by=full_tag,created_at&order_by_descending=true", 1),
        ("?analysis_status=analyzed,analyzing&image_status=all", 1),
        ("?analysis_status=analysis_failed", 0),
        ("?image_status=deleting", 0),
        ("?filter=no-such", 0),
        ("?runtime=true", 0),
        ("?runtime=false", 1),
    ] {
        assert_eq!(tags(query).await.expect(200).json()["total_rows"], count, "{query}");
    }
    assert!(tags("?page=2").await.expect(200).json()["items"].as_array().unwrap().is_empty());
    for query in ["?order_by=size", "?image_status=gone", "?page=0", "?limit=-1"] {
        tags(query).await.expect(400);
    }
    let counts = world.get("/v2/summaries/image-counts?repo=team/app", ALICE).await.expect(200);
    let expect =
        json!({"tags": 1, "images": 1, "analyzed": 1, "analyzing": 0, "pending": 0, "failed": 0});
    assert_eq!(counts.json(), expect);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_system_tells_how_much_there_is() {
    let world = World::start().await;
    let statistics = world.get("/v2/system/statistics", ADMIN).await.expect(200).json();
    let value = |name: &str| {
        let items = statistics["items"].as_array().unwrap();
        items.iter().find(|item| item["name"] == name).unwrap()["value"].clone()
    };
    assert_eq!([value("account_inventory"), value("user_inventory")], [json!(3), json!(3)]);
    assert_eq!(value("image_inventory"), 1);
    let limits = world.get("/v2/system/resource-limits", ADMIN).await.expect(200).json();
    assert_eq!(limits["items"][0]["limit_exceeded"], false);
    world.get("/v2/system/resource-limits", ALICE).await.expect(403);
    let history = world.get("/v2/system/deployment-history", ALICE).await.expect(200).json();
    assert_eq!(history["items"][0]["outcome"], "success");
    world.get("/v2/system/stig-entitlement", ALICE).await.expect(200);
    let program = "/v2/system/anchorectl?operating_system=linux&architecture=amd64";
    assert!(world.get(program, ALICE).await.expect(404).text.contains("kedgectl"));
    world.get("/v2/system/configurations", ADMIN).await.expect(200);
    world.get("/v2/system/configurations/no.such", ADMIN).await.expect(404);
    let level = json!({"service_name": "nginx", "logging_level": "debug"});
    world.send("POST", "/v2/system/logging", ADMIN, &level).await.expect(400);
}

fn form(parts: &[(&str, &str)]) -> String {
    let part = |(name, value): &(&str, &str)| {
        format!("--x\r\nContent-Disposition: form-data; name=\"{name}\"\r\n\r\n{value}\r\n")
    };
    parts.iter().map(part).collect::<String>() + "--x--\r\n"
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stig_evaluations_are_kept_and_judged() {
    let world = World::start().await;
    let rule = json!({"id": "r", "gate": "stig", "trigger": "no_stig_evaluations_available",
        "action": "STOP", "params": []});
    let policy = json!({"id": "stig", "name": "stig", "version": "2",
        "rule_sets": [{"id": "s", "name": "s", "version": "2", "rules": [rule]}],
        "mappings": [{"id": "m", "name": "m", "registry": "*", "repository": "*",
            "image": {"type": "tag", "value": "*"}, "rule_set_ids": ["s"], "allowlist_ids": []}]});
    world.send("POST", "/v2/policies", ALICE, &policy).await.expect(200);
    let verdict = || async {
        let path = world.image_path(&format!("/check?tag={TAG}&policy_id=stig"));
        world.get(&path, ALICE).await.expect(200).json()["evaluations"][0]["status"].clone()
    };
    assert_eq!(verdict().await, "fail");
    let file = r#"{"profiles":[{"controls":[{"results":[{"status":"passed"}]}]}]}"#;
    let send = |method: &str, path: &str, file: &str| {
        let body = form(&[("stig_profile", "ubi9"), ("file", file)]);
        let call = world.call(method, &world.image_path(path)).by(ALICE);
        call.text("multipart/form-data; boundary=x", &body).send()
    };
    let made = send("POST", "/stig", file).await.expect(201).json();
    assert_eq!((&made["stig_profile"], &made["kedge_passed"]), (&json!("ubi9"), &json!(1)));
    assert_eq!(verdict().await, "pass", "the verdict of before does not count any more");
    send("POST", "/stig", "{}").await.expect(400);
    let id = made["evaluation_uuid"].as_str().unwrap();
    let place = format!("/stig/{id}");
    send("PUT", &place, file).await.expect(201);
    let kept = world.get(&world.image_path(&format!("{place}/file")), ALICE).await.expect(200);
    assert_eq!(kept.text, file);
    let listed = world.get(&world.image_path("/stig"), ALICE).await.expect(200).json();
    assert_eq!(listed["items"].as_array().unwrap().len(), 1);
    world.call("DELETE", &world.image_path(&place)).by(ALICE).send().await.expect(204);
    assert_eq!(verdict().await, "fail");
    world.get(&world.image_path(&format!("{place}/file")), ALICE).await.expect(404);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn relationships_tell_how_two_images_differ() {
    let world = World::start().await;
    let side = |id: &str, kind: &str| json!({"artifact_id": id, "artifact_type": kind});
    let image = side(&world.image.to_string(), "image");
    let body = json!({"source": image, "target": side("repository", "source"),
        "relationship_type": "contains", "user_metadata": {"build": 7}});
    let path = "/v2/artifact-relationships";
    let made = world.send("POST", path, ALICE, &body).await.expect(200).json();
    assert_eq!(made["user_metadata"], json!({"build": 7}));
    let again = world.send("POST", path, ALICE, &body).await.expect(200).json();
    assert_eq!(made, again);
    let id = made["relationship_id"].as_str().unwrap();
    assert_eq!(world.get(&format!("{path}/{id}"), ALICE).await.expect(200).json(), made);
    world.get(&format!("{path}/{id}/diffs/sbom"), ALICE).await.expect(404);
    for (query, count) in [("", 1), ("?artifact_id=repository", 1), ("?artifact_id=none", 0)] {
        let found = world.get(&format!("{path}{query}"), ALICE).await.expect(200).json();
        assert_eq!(found.as_array().unwrap().len(), count, "{query}");
    }
    let delete = |ids: &str| {
        world.call("DELETE", &format!("{path}?relationship_ids={ids}")).by(ALICE).send()
    };
    delete("none").await.expect(404);
    delete(id).await.expect(200);
    let itself = json!({"source": image, "target": image, "relationship_type": "contains"});
    world.send("POST", path, ALICE, &itself).await.expect(400);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sboms_are_scanned_without_being_kept() {
    let world = World::start().await;
    let sbom = world.get(&world.image_path("/sboms/native-json"), ALICE).await.expect(200).json();
    let scan = world.send("POST", "/v2/vulnerability-scan", ALICE, &sbom).await.expect(200).json();
    assert!(scan["sbom_id"].as_str().unwrap().starts_with("sha256:"));
    let body = json!({"sbom": sbom});
    let path = format!("/v2/scan?tag={TAG}");
    let evaluated = world.send("POST", &path, ALICE, &body).await.expect(200).json();
    assert_eq!(evaluated["policy_scan"]["evaluated_tag"], TAG);
    assert!(evaluated["policy_scan"]["evaluations"][0]["details"]["findings"].is_array());
    let images = world.get("/v2/images", ALICE).await.expect(200).json();
    assert_eq!(images["items"].as_array().unwrap().len(), 1);
    for bad in [json!({}), json!({"sbom": {}})] {
        world.send("POST", &path, ALICE, &bad).await.expect(400);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn vulnerabilities_are_documents_too() {
    let world = World::start().await;
    let json = world.get(&world.image_path("/vuln/all/cyclonedx-json"), ALICE).await.expect(200);
    let document = json.json();
    assert_eq!(
        (&document["bomFormat"], &document["vulnerabilities"]),
        (&json!("CycloneDX"), &json!([]))
    );
    let xml = world.get(&world.image_path("/vuln/all/cyclonedx-xml"), ALICE).await.expect(200);
    assert_eq!(xml.header("content-type"), "application/xml");
    assert!(xml.text.ends_with("<vulnerabilities></vulnerabilities></bom>"), "{}", xml.text);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn version_1_is_a_translation() {
    let world = World::start().await;
    let get = |path: String| {
        let world = &world;
        async move { world.get(&path, ALICE).await.expect(200).json() }
    };
    assert_eq!(world.call("GET", "/v1/").send().await.expect(200).json(), json!("v1"));
    let digest = world.image.to_string();
    for path in [
        "/v1/images".to_owned(),
        format!("/v1/images?fulltag={TAG}"),
        format!("/v1/images/{digest}"),
    ] {
        let images = get(path.clone()).await;
        assert_eq!(
            (&images[0]["imageDigest"], &images[0]["image_type"]),
            (&json!(digest), &json!("docker")),
            "{path}"
        );
        assert_eq!(images[0]["image_detail"][0]["fulltag"], TAG);
    }
    let id = get(format!("/v1/images/{digest}")).await[0]["image_detail"][0]["imageId"].clone();
    let by_id = get(format!("/v1/images/by_id/{}", id.as_str().unwrap())).await;
    assert_eq!(by_id[0]["imageDigest"], json!(digest));
    let policies = get("/v1/policies?detail=True".to_owned()).await;
    assert_eq!(policies[0]["policybundle"]["version"], "1_0");
    // Like `policy activate`, send back the record that was read.
    let path = format!("/v1/policies/{}", policies[0]["policyId"].as_str().unwrap());
    let put = world.send("PUT", &path, ALICE, &policies[0]).await.expect(200).json();
    assert_eq!(put[0]["active"], true);
    let check = get(format!("/v1/images/{digest}/check?tag={TAG}&detail=true")).await;
    let verdict = &check[0][&digest][TAG][0];
    let result = &verdict["detail"]["result"]["result"][id.as_str().unwrap()]["result"];
    assert_eq!(result["header"][2], "Trigger_Id", "{check}");
    assert!(result["rows"].as_array().unwrap().iter().all(|row| row[1] == TAG));
    let services = get("/v1/system".to_owned()).await;
    assert_eq!(services["service_states"][0]["servicename"], "apiext");
    let missing = world.get("/v1/images?fulltag=q.io/none:1", ALICE).await.expect(404).json();
    assert_eq!(missing["httpcode"], 404);
    world.get("/v1/no/such", ALICE).await.expect(404);
    world.call("PATCH", "/v1/images").by(ALICE).send().await.expect(405);
    world.call("GET", "/v1/images").send().await.expect(401);
}
