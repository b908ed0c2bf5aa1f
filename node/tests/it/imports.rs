//! Imported SBOMs of images and source repositories, and applications built from them.

use kedge_testkit::image::debian_layers;
use kedge_testkit::node::{Client, TestNode, TestResponse};
use kedge_testkit::registry::FakeRegistry;
use reqwest::StatusCode;
use serde_json::{Value, json};

/// The vulnerabilities of `libssl3`.
const OPENSSL: [&str; 2] = ["CVE-2030-0001", "CVE-2030-0002"];

/// Returns an SBOM from an unknown tool.
pub(crate) fn sbom(name: &str) -> Value {
    json!({
        "bomFormat": "CycloneDX", "specVersion": "1.6",
        "metadata": {"tools": {"components": [{"type": "application", "name": "other", "version": "7"}]}},
        "components": [
            {"type": "library", "name": "libssl3", "version": "3.0.9-1",
             "purl": "pkg:deb/debian/libssl3@3.0.9-1?upstream=openssl&distro=debian-12"},
            {"type": "library", "name": name, "version": "1", "purl": format!("pkg:npm/{name}@1")}
        ]
    })
}

/// Returns a multipart form with these documents.
fn form(parts: &[(&str, &Value)]) -> String {
    let part = |(name, value): &(&str, &Value)| {
        format!("--x\r\nContent-Disposition: form-data; name=\"{name}\"\r\n\r\n{value}\r\n")
    };
    parts.iter().map(part).collect::<String>() + "--x--\r\n"
}

pub(crate) async fn send(client: &Client, path: &str, parts: &[(&str, &Value)]) -> TestResponse {
    client.send_text(path, "multipart/form-data; boundary=x", form(parts)).await
}

async fn ok(client: &Client, path: &str, body: &Value) -> Value {
    let answer = client.post(path, body).await;
    assert_eq!(answer.status, StatusCode::OK, "{path}: {}", answer.text);
    answer.json()
}

fn ids(found: &Value, list: &str, name: &str) -> Vec<String> {
    let all = found[list].as_array().unwrap().iter();
    all.map(|it| it[name].as_str().unwrap().to_owned()).collect()
}

/// Uploads an image's documents one by one, as Anchore's clients do.
async fn import_image(admin: &Client) -> (Value, Value) {
    let import = ok(admin, "/v2/imports/images", &json!({})).await;
    assert_eq!(import["status"], "pending");
    let id = import["uuid"].as_str().unwrap();
    let config = json!({"architecture": "arm64", "os": "linux", "rootfs": {"type": "layers", "diff_ids": []},
        "history": [{"created_by": "EXPOSE 22", "empty_layer": true}]});
    let digest = format!("sha256:{}", "4".repeat(64));
    let manifest = json!({"schemaVersion": 2, "layers": [],
        "mediaType": "application/vnd.oci.image.manifest.v1+json",
        "config": {"mediaType": "application/vnd.oci.image.config.v1+json", "digest": digest, "size": 2}});
    let mut contents = json!({});
    for (name, path, document) in [
        ("packages", "packages", sbom("first")),
        ("image_config", "image-config", config),
        ("manifest", "manifest", manifest),
    ] {
        let path = format!("/v2/imports/images/{id}/{path}");
        contents[name] = ok(admin, &path, &document).await["digest"].clone();
        assert_eq!(admin.get(&path).await.json(), json!([contents[name]]));
    }
    let bad = admin.post(&format!("/v2/imports/images/{id}/packages"), &json!({"a": 1})).await;
    assert_eq!(bad.status, StatusCode::BAD_REQUEST, "{}", bad.text);
    let request = json!({"source": {"import": {"operation_uuid": id, "digest": digest,
        "tags": ["q.io/team/app:1", "q.io/team/app:latest"], "contents": contents}}});
    let image = ok(admin, "/v2/images", &request).await;
    assert_eq!(image["analysis_status"], "analyzed");
    let again = ok(admin, "/v2/images", &request).await;
    assert_eq!(again["image_digest"], image["image_digest"]);
    assert_eq!(admin.get(&format!("/v2/imports/images/{id}")).await.json()["status"], "complete");
    (image, request)
}

#[tokio::test]
async fn an_imported_image_is_evaluated_like_any_other() {
    let node = TestNode::start().await;
    node.sync_feeds().await;
    let admin = &node.admin;
    let (image, _) = import_image(admin).await;
    let digest = image["image_digest"].as_str().unwrap();
    assert_eq!(image["image_content"]["metadata"]["arch"], "arm64");
    let listed = admin.get("/v2/images").await.json();
    assert_eq!(listed["items"].as_array().unwrap().len(), 1);
    let found = admin.get(&format!("/kedge/v1/images/{digest}/findings")).await.json();
    assert!(ids(&found, "findings", "vulnerability").contains(&"CVE-2030-0001".to_owned()));
    let problems = ids(&found, "problems", "code");
    for code in ["sbom_foreign", "file_list_missing"] {
        assert!(problems.contains(&code.to_owned()), "{problems:?}");
    }
    assert!(!problems.contains(&"config_missing".to_owned()), "{problems:?}");
    let check = format!("/v2/images/{digest}/check?tag=q.io/team/app:1&detail=true");
    let check = admin.get(&check).await.json();
    assert_eq!(check["evaluations"][0]["final_action"], "stop", "{check}");

    // Import in one request, twice, with a VEX document that suppresses the only finding.
    let vex = json!({"@context": "https://openvex.dev/ns/v0.2.0", "@id": "https://q.io/vex/1",
        "author": "q", "timestamp": "2030-01-01T00:00:00Z", "version": 1, "statements": [{
            "vulnerability": {"name": "CVE-2030-0001"}, "status": "not_affected",
            "justification": "vulnerable_code_not_present",
            "products": [{"@id": "pkg:oci/web?repository_url=q.io/team/web"}]}]});
    let other = format!("sha256:{}", "5".repeat(64));
    let about = json!({"tags": ["q.io/team/web:1"], "digest": other});
    for _ in 0..2 {
        let parts = [("request", &about), ("sbom", &sbom("web")), ("vex", &vex)];
        let made = send(admin, "/kedge/v1/imports/images", &parts).await;
        assert_eq!(made.status, StatusCode::OK, "{}", made.text);
        assert_eq!(made.json()["image_digest"], other);
    }
    let found = admin.get(&format!("/kedge/v1/images/{other}/findings")).await.json();
    assert!(!ids(&found, "findings", "vulnerability").contains(&"CVE-2030-0001".to_owned()));
    assert!(ids(&found, "problems", "code").contains(&"config_missing".to_owned()), "{found}");
    let bad = send(admin, "/kedge/v1/imports/images", &[("request", &about)]).await;
    assert!(bad.status == StatusCode::BAD_REQUEST && bad.text.contains("sbom"), "{}", bad.text);
}

async fn import_source(admin: &Client) -> String {
    let import = ok(admin, "/v2/imports/sources", &json!({})).await;
    let id = import["uuid"].as_str().unwrap();
    let taken = ok(admin, &format!("/v2/imports/sources/{id}/sbom"), &sbom("shop")).await;
    let about = json!({"host": "github.com", "repository_name": "acme/shop", "revision": "4f",
        "branch_name": "main", "contents": {"sbom": taken["digest"]}});
    let path = format!("/v2/imports/sources/{id}/finalize");
    let source = ok(admin, &path, &about).await;
    assert_eq!(ok(admin, &path, &about).await, source, "sent again");
    assert_eq!((&source["vcs_type"], &source["host"]), (&json!("git"), &json!("github.com")));
    source["uuid"].as_str().unwrap().to_owned()
}

#[tokio::test]
async fn a_version_reflects_its_current_members() {
    let node = TestNode::start().await;
    let registry = FakeRegistry::open().await;
    let login = json!({"registry": registry.host(), "registry_user": "u", "registry_pass": "p"});
    node.admin.post("/v2/registries?validate=false", &login).await;
    node.sync_feeds().await;
    let admin = &node.admin;
    let image = node.analyze(&registry.push("team/app", "1", &debian_layers().build())).await;
    let digest = image["image_digest"].as_str().unwrap();
    let id = import_source(admin).await;
    let found = admin.get(&format!("/v2/sources/{id}/vuln/all")).await.json();
    assert_eq!(ids(&found, "vulnerabilities", "vuln"), OPENSSL);
    let check = admin.get(&format!("/v2/sources/{id}/check")).await.json();
    assert_eq!((&check["final_action"], &check["status"]), (&json!("stop"), &json!("fail")));
    for format in ["native-json", "cyclonedx-json", "spdx-json"] {
        let sbom = admin.get(&format!("/v2/sources/{id}/sbom/{format}")).await;
        assert!(sbom.text.contains("libssl3"), "{format}");
    }

    let application = ok(admin, "/v2/applications", &json!({"name": "shop"})).await;
    let place = format!("/v2/applications/{}", application["application_id"].as_str().unwrap());
    let taken = admin.post("/v2/applications", &json!({"name": "shop"})).await;
    assert_eq!(taken.status, StatusCode::CONFLICT);
    let version = ok(admin, &format!("{place}/versions"), &json!({"version_name": "1"})).await;
    let place = format!("{place}/versions/{}", version["application_version_id"].as_str().unwrap());
    let artifacts = format!("{place}/artifacts");
    let add = json!({"artifact_type": "image", "artifact_keys": {"image_digest": digest}});
    let added = ok(admin, &artifacts, &add).await;
    assert_eq!(added["image"]["image_digest"], digest);
    let add = json!({"artifact_type": "source", "artifact_keys": {"uuid": id}});
    assert_eq!(ok(admin, &artifacts, &add).await["source"]["uuid"], id.as_str());

    let ours = "/kedge/v1/applications/shop/versions/1";
    let found = admin.get(&format!("{ours}/findings")).await.json();
    let row = found["findings"].as_array().unwrap().iter().find(|row| row["package"] == "libssl3");
    assert_eq!(row.unwrap()["members"].as_array().unwrap().len(), 2, "{found}");
    let report = admin.get(&format!("{place}/vulnerabilities")).await.json();
    assert!(ids(&report, "vulnerabilities", "id").len() > 1, "{report}");
    let verdict = admin.get(&format!("{ours}/verdict")).await.json();
    assert_eq!((&verdict["action"], &verdict["passed"]), (&json!("stop"), &json!(false)));
    let sbom = admin.get(&format!("{ours}/sbom?format=cyclonedx-json")).await;
    assert!(sbom.text.contains("Django") && sbom.text.contains("pkg:npm/shop@1"));
    let say =
        json!({"annotation": {"vulnerability_id": OPENSSL[0], "status": "under_investigation"}});
    let said = admin.post(&format!("/v2/images/{digest}/vuln-annotations"), &say).await;
    assert_eq!(said.status, StatusCode::CREATED, "{}", said.text);
    let vex = admin.get(&format!("{ours}/vex")).await.json();
    let statement = &vex["statements"][0];
    assert_eq!(statement["vulnerability"]["name"], OPENSSL[0], "{vex}");
    let about = statement["products"][0]["@id"].as_str().unwrap();
    assert!(about.starts_with("pkg:oci/app@sha256:"), "it is said of the image alone: {vex}");

    // Removing the image removes its packages from the next response.
    let association = &added["artifact_association_metadata"]["association_id"];
    let gone = admin.delete(&format!("{artifacts}/{}", association.as_str().unwrap())).await;
    assert_eq!(gone.status, StatusCode::NO_CONTENT, "{}", gone.text);
    let found = admin.get(&format!("{ours}/findings")).await.json();
    let mut left = ids(&found, "findings", "vulnerability");
    left.sort();
    assert_eq!(left, OPENSSL);
    let all = admin.get("/console/applications").await;
    assert!(all.text.contains("shop"), "{}", all.text);
}

#[tokio::test]
async fn auto_subscribe_applies_to_imported_and_restored_images() {
    let node = TestNode::start().await;
    let admin = &node.admin;
    let (image, request) = import_image(admin).await;
    let digest = &image["image_digest"];
    let active = async || {
        let subscriptions = admin.get("/v2/subscriptions").await.ok();
        let all = subscriptions.as_array().unwrap().iter();
        let active =
            all.filter(|it| it["active"] == true && it["subscription_type"] == "tag_update");
        active.map(|it| it["subscription_id"].as_str().unwrap().to_owned()).collect::<Vec<_>>()
    };
    assert_eq!(active().await.len(), 0);

    ok(admin, "/v2/images?auto_subscribe=true", &request).await;
    assert_eq!(active().await.len(), 2);

    for id in active().await {
        admin.delete(&format!("/v2/subscriptions/{id}")).await.ok();
    }
    ok(admin, "/v2/archives/images", &json!([digest])).await;
    let archive = json!({"source": {"archive": {"digest": digest}}});
    ok(admin, "/v2/images?auto_subscribe=true", &archive).await;
    assert_eq!(active().await.len(), 2);
}

/// Imports a source with `libssl3` of a Debian release, and returns the body that adds it to an
/// application version.
async fn debian_source(admin: &Client, release: &str) -> Value {
    let sbom = sbom("shop").to_string().replace("debian-12", &format!("debian-{release}"));
    let sbom: Value = serde_json::from_str(&sbom).unwrap();
    let request = json!({"host": "git.example", "repository_name": release, "revision": "4f"});

    let parts = [("request", &request), ("sbom", &sbom)];
    let source = send(admin, "/kedge/v1/imports/sources", &parts).await.ok();
    json!({"artifact_type": "source", "artifact_keys": {"uuid": source["uuid"]}})
}

/// Creates an application version and returns its path.
async fn new_version(admin: &Client, name: &str) -> String {
    let application = ok(admin, "/v2/applications", &json!({"name": name})).await;
    let path =
        format!("/v2/applications/{}/versions", application["application_id"].as_str().unwrap());
    let version = ok(admin, &path, &json!({"version_name": "1"})).await;
    format!("{path}/{}", version["application_version_id"].as_str().unwrap())
}

#[tokio::test]
async fn adding_an_artifact_again_returns_that_artifact() {
    let node = TestNode::start().await;
    let admin = &node.admin;
    let path = format!("{}/artifacts", new_version(admin, "shop").await);
    let mut images = Vec::new();
    for (tag, digit) in [("q.io/my-app:1", "1"), ("q.io/app:1", "2"), ("q.io/web:1", "3")] {
        let digest = format!("sha256:{}", digit.repeat(64));
        crate::admission::import_harmless(&node, tag, &digest).await;
        images.push((tag, digest));
    }

    for (tag, digest) in images.iter().chain(&images) {
        for keys in [
            json!({"image_digest": digest}),
            json!({"image_digest": format!("{tag}@{digest}")}),
            json!({"tag": tag}),
        ] {
            let added =
                ok(admin, &path, &json!({"artifact_type": "image", "artifact_keys": keys})).await;
            assert_eq!(added["image"]["image_digest"], *digest, "{keys}");
        }
    }
}

#[tokio::test]
async fn will_not_fix_in_an_application_report_holds_for_every_match() {
    let node = TestNode::start().await;
    let open = json!({"status": "open", "urgency": "medium", "repositories": {}});
    let mut ignored = open.clone();
    ignored["nodsa_reason"] = "ignored".into();
    let releases = json!({"bullseye": ignored, "bookworm": open});
    let tracker = json!({"openssl": {"CVE-2030-0002": {"description": "x", "releases": releases}}});
    let path = node.path("mirror/security-tracker.debian.org/tracker/data/json");
    std::fs::write(path, tracker.to_string()).unwrap();
    node.sync_feeds().await;

    let admin = &node.admin;
    for (releases, expected) in
        [(&["11"][..], true), (&["11", "12"], false), (&["12", "11"], false)]
    {
        let version = new_version(admin, &releases.join("-")).await;
        for release in releases {
            ok(admin, &format!("{version}/artifacts"), &debian_source(admin, release).await).await;
        }

        let path = format!("{version}/vulnerabilities?will_not_fix=true");
        let report = admin.get(&path).await.ok();
        assert_eq!(
            report["vulnerabilities"][0]["vendor_data"]["will_not_fix"], expected,
            "{releases:?}"
        );
    }
}

#[tokio::test]
async fn a_large_vex_document_is_accepted_inside_an_attestation() {
    let node = TestNode::start().await;
    let statement = |number: usize| {
        json!({"vulnerability": {"name": format!("CVE-2030-{number}")}, "status": "fixed",
            "status_notes": "n".repeat(1_000)})
    };
    let statements: Vec<Value> = (1_000..5_500).map(statement).collect();
    let vex = json!({"@context": "https://openvex.dev/ns/v0.2.0", "@id": "d", "author": "us",
        "timestamp": "2026-01-01T00:00:00Z", "version": 1, "statements": statements});
    let attestation = json!({"_type": "https://in-toto.io/Statement/v1", "predicate": vex,
        "subject": [{"name": "app", "digest": {"sha256": "a".repeat(64)}}],
        "predicateType": "https://openvex.dev/ns/v0.2.0"});
    let payload = kedge_testkit::image::base64(attestation.to_string().as_bytes());
    let envelope = json!({"payloadType": "application/vnd.in-toto+json", "payload": payload});

    let added = node.admin.post("/kedge/v1/vex?name=vendor", &envelope).await.ok();
    assert_eq!(added["statement_count"], 4_500, "{added}");
}
