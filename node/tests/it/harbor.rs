//! A node as Harbor's scanner. The test client behaves like Harbor's specification and job service:
//! a five-second timeout, no redirects, and only 202 starts a scan.

mod gate;

use crate::admission::{harmless, hiding_places, import_harmless};
use kedge_artifact::time::Timestamp;
use kedge_testkit::image::{ImageBuilder, attestation, base64, debian, debian_layers, dpkg_status};
use kedge_testkit::node::{PASSWORD, TestNode};
use kedge_testkit::registry::FakeRegistry;
use reqwest::header::{ACCEPT, CONTENT_TYPE};
use reqwest::{RequestBuilder, StatusCode};
use serde_json::{Value, json};
use std::time::Duration;

const VULNERABILITIES: &str = "application/vnd.security.vulnerability.report; version=1.1";
const SBOM: &str = "application/vnd.security.sbom.report+json; version=1.0";

/// How Harbor authenticates.
#[derive(Clone)]
enum Login {
    None,
    Basic(&'static str, String),
    Bearer(String),
    Key(String),
}

struct Harbor {
    http: reqwest::Client,
    base: String,
    login: Login,
}

impl Harbor {
    fn new(node: &TestNode, login: Login) -> Self {
        let http = reqwest::Client::builder()
            .redirect(reqwest::redirect::Policy::none())
            .timeout(Duration::from_secs(5));
        Self { http: http.build().unwrap(), base: format!("{}/api/v1", node.admin.base()), login }
    }

    async fn send(&self, request: RequestBuilder) -> (StatusCode, Option<String>, Value) {
        let request = match &self.login {
            Login::None => request,
            Login::Basic(user, password) => request.basic_auth(user, Some(password)),
            Login::Bearer(value) => request.bearer_auth(value),
            Login::Key(value) => request.header("X-ScannerAdapter-API-Key", value),
        };
        let response = request.send().await.unwrap();
        let (status, headers) = (response.status(), response.headers().clone());
        let after = headers.get("refresh-after").map(|it| it.to_str().unwrap().to_owned());
        let text = response.text().await.unwrap();
        let body = match text.as_str() {
            "" => Value::Null,
            // Harbor reads every body as JSON.
            text => serde_json::from_str(text).unwrap_or_else(|_| panic!("{status}: {text}")),
        };
        (status, after, body)
    }

    async fn metadata(&self) -> (StatusCode, Value) {
        let accept = "application/vnd.scanner.adapter.metadata+json; version=1.1";
        let request = self.http.get(format!("{}/metadata", self.base)).header(ACCEPT, accept);
        let (status, _, body) = self.send(request).await;
        (status, body)
    }

    async fn scan(&self, registry: &str, login: &str, artifact: Value) -> (StatusCode, Value) {
        let body = json!({
            "registry": {"url": format!("http://{registry}"), "authorization": login},
            "artifact": artifact,
            "enabled_capabilities": [{"type": "vulnerability", "produces_mime_types": [VULNERABILITIES]}],
        });
        let media = "application/vnd.scanner.adapter.scan.request+json; version=1.0";
        let request = self.http.post(format!("{}/scan", self.base)).header(CONTENT_TYPE, media);
        let (status, _, body) = self.send(request.body(body.to_string())).await;
        (status, body)
    }

    async fn ask(&self, id: &str, media: &str, query: &str) -> (StatusCode, Option<String>, Value) {
        let url = format!("{}/scan/{id}/report{query}", self.base);
        self.send(self.http.get(url).header(ACCEPT, media)).await
    }

    /// Polls for a report. Harbor retries only after a 302.
    async fn report(&self, id: &str, media: &str, query: &str) -> Value {
        let ask = async {
            loop {
                let (status, after, body) = self.ask(id, media, query).await;
                if status != StatusCode::FOUND {
                    assert_eq!(status, StatusCode::OK, "{body}");
                    return body;
                }
                let after: i8 = after.unwrap().parse().unwrap();
                assert!(after > 0 && body.is_null());
            }
        };
        tokio::time::timeout(Duration::from_secs(60), ask).await.unwrap()
    }
}

fn admin(node: &TestNode) -> Harbor {
    Harbor::new(node, Login::Basic("admin", PASSWORD.to_owned()))
}

fn artifact(repository: &str, tag: &str, digest: &str) -> Value {
    json!({"repository": repository, "tag": tag, "digest": digest, "size": 1,
        "mime_type": "application/vnd.oci.image.manifest.v1+json"})
}

fn basic(user: &str, password: &str) -> String {
    format!("Basic {}", base64(format!("{user}:{password}").as_bytes()))
}

fn found(report: &Value) -> Vec<(String, String)> {
    let items = report["vulnerabilities"].as_array().unwrap();
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    items.iter().map(|item| (text(&item["id"]), text(&item["severity"]))).collect()
}

#[tokio::test]
async fn harbor_logs_in_as_it_offers() {
    let node = TestNode::start_with(|config| config.app.harbor.guest = "admin".into()).await;
    let expires_at = Timestamp(node.node().handle().now_ms() + 86_400_000).to_string();
    let key = json!({"name": "harbor", "expires_at": expires_at});
    let made = node.admin.post("/kedge/v1/api-keys", &key).await;
    let key = made.json()["value"].as_str().unwrap().to_owned();
    for login in [
        Login::None,
        Login::Basic("admin", PASSWORD.to_owned()),
        Login::Basic("_api_key", key.clone()),
        Login::Bearer(key.clone()),
        Login::Key(key),
    ] {
        let (status, body) = Harbor::new(&node, login).metadata().await;
        assert_eq!(status, StatusCode::OK, "{body}");
        assert_eq!(body["capabilities"][0]["type"], "vulnerability");
        assert_eq!(body["capabilities"][1]["type"], "sbom");
        assert!(body["properties"].as_object().unwrap().values().all(Value::is_string));
    }
    let strict = TestNode::start().await;
    for login in [Login::None, Login::Key("wrong".into()), Login::Basic("admin", "wrong".into())] {
        let (status, body) = Harbor::new(&strict, login).metadata().await;
        assert_eq!(status, StatusCode::UNAUTHORIZED);
        assert!(!body["error"]["message"].as_str().unwrap().is_empty(), "{body}");
    }
}

/// As with the environment of Anchore's adapter, Harbor keeps using its existing secret.
#[tokio::test]
async fn a_secret_stands_for_a_user_and_findings_without_a_fix_to_come_are_hidden() {
    let node = TestNode::start_with(|config| {
        let harbor = &mut config.app.harbor;
        (harbor.guest, harbor.hide_wont_fix) = ("admin".into(), true);
        harbor.set_guest_key("a secret of Harbor");
        let tracker = "security-tracker.debian.org/tracker/data/json";
        let path = std::path::Path::new(&config.work.feeds.mirror).join(tracker);
        let text = std::fs::read_to_string(&path).unwrap();
        let ignored = r#""nodsa_reason":"ignored","status":"open""#;
        std::fs::write(&path, text.replace(r#""status":"open""#, ignored)).unwrap();
    });
    let node = node.await;
    node.sync_feeds().await;
    for (login, expected) in [
        (Login::Key("a secret of Harbor".into()), StatusCode::OK),
        (Login::None, StatusCode::UNAUTHORIZED),
        (Login::Bearer("a secret of harbor".into()), StatusCode::UNAUTHORIZED),
        (Login::Basic("admin", "a secret of Harbor".into()), StatusCode::UNAUTHORIZED),
    ] {
        let (status, body) = Harbor::new(&node, login).metadata().await;
        assert_eq!(status, expected, "{body}");
    }
    let registry = FakeRegistry::open().await;
    let image = debian();
    registry.push("library/app", "1", &image);
    let harbor = Harbor::new(&node, Login::Bearer("a secret of Harbor".into()));
    let wanted = artifact("library/app", "1", &image.manifest.digest);
    let (_, body) = harbor.scan(&registry.host(), "", wanted).await;
    let report = harbor.report(body["id"].as_str().unwrap(), VULNERABILITIES, "").await;
    let ids: Vec<String> = found(&report).into_iter().map(|(id, _)| id).collect();
    assert!(ids.contains(&"CVE-2030-0001".to_owned()), "{ids:?}");
    assert!(!ids.contains(&"CVE-2030-0002".to_owned()), "it will not be fixed: {ids:?}");
    let path = format!("/v2/images/{}/vuln/all?vendor_only=false", image.manifest.digest);
    let all = node.admin.get(&path).await;
    assert!(all.text.contains("CVE-2030-0002"), "the node itself tells it");
}

/// The credentials apply to one scan, the node restarts between scan and report, and the second
/// scan pulls nothing.
#[tokio::test]
async fn an_image_is_scanned_with_the_login_that_comes_along() {
    let mut node = TestNode::start().await;
    node.sync_feeds().await;
    let registry = FakeRegistry::with_login("robot$scan", "a:\"b\\").await;
    let image = debian();
    registry.push("library/app", "1", &image);
    let wanted = artifact("library/app", "1", &image.manifest.digest);
    let harbor = admin(&node);
    let (status, body) =
        harbor.scan(&registry.host(), &basic("robot$scan", "x"), wanted.clone()).await;
    assert!(status.is_client_error(), "{status} {body}");
    assert!(body["error"]["message"].as_str().unwrap().contains("were rejected"), "{body}");

    let gate = registry.hold_blobs();
    let login = basic("robot$scan", "a:\"b\\");
    let (status, body) = harbor.scan(&registry.host(), &login, wanted.clone()).await;
    assert_eq!(status, StatusCode::ACCEPTED, "{body}");
    let id = body["id"].as_str().unwrap().to_owned();
    let (status, ..) = harbor.ask(&id, VULNERABILITIES, "").await;
    assert_eq!(status, StatusCode::FOUND);
    node.restart().await;
    registry.release_blobs();
    drop(gate);
    let harbor = admin(&node);
    let report = harbor.report(&id, VULNERABILITIES, "").await;
    assert_eq!(report["severity"], "Critical", "{report}");
    assert_eq!(report["scanner"]["name"], "kedge");
    let severities = found(&report);
    assert!(severities.contains(&("CVE-2030-0001".into(), "High".into())), "{severities:?}");
    assert_eq!(
        harbor.report(&id, VULNERABILITIES, "").await["vulnerabilities"],
        report["vulnerabilities"]
    );
    let older = "application/vnd.scanner.adapter.vuln.report.harbor+json; version=1.0";
    assert_eq!(found(&harbor.report(&id, older, "").await), severities);

    let pulled = || image.blobs.iter().map(|blob| registry.served(&blob.digest)).sum::<usize>();
    let before = pulled();
    let again = artifact("other/copy", "2", &image.manifest.digest);
    let (status, body) = harbor.scan(&registry.host(), "", again).await;
    assert_eq!(status, StatusCode::ACCEPTED, "{body}");
    let copy = harbor.report(body["id"].as_str().unwrap(), VULNERABILITIES, "").await;
    assert_eq!(found(&copy), severities);
    assert_eq!(pulled(), before, "a known image is not pulled again");
    let view = node.admin.get(&format!("/v2/images/{}", image.manifest.digest)).await.text;
    assert!(view.contains("other/copy:2"), "policies go by its name: {view}");
}

/// Harbor's requests time out before the registry responds.
#[tokio::test]
async fn polling_does_not_repeat_requests_to_a_slow_registry() {
    let node = TestNode::start().await;
    let registry = FakeRegistry::open().await;
    let image = debian();
    registry.push("library/app", "1", &image);
    let gate = registry.hold_blobs();
    let harbor = admin(&node);
    let wanted = artifact("library/app", "1", &image.manifest.digest);
    let (status, body) = harbor.scan(&registry.host(), "", wanted).await;
    assert_eq!(status, StatusCode::ACCEPTED, "{body}");
    let id = body["id"].as_str().unwrap();
    assert_eq!(harbor.ask(id, VULNERABILITIES, "").await.0, StatusCode::FOUND);
    let asked: usize = image.blobs.iter().map(|blob| registry.served(&blob.digest)).sum();
    assert_eq!(asked, 1, "the configuration, once");
    registry.release_blobs();
    drop(gate);
    let report = harbor.report(id, VULNERABILITIES, "").await;
    assert_eq!(report["artifact"]["digest"], image.manifest.digest);
}

/// Harbor abandons a scan if it gets a response such as 503 instead of "not ready" (302).
#[tokio::test]
async fn a_busy_node_responds_that_the_report_is_not_ready() {
    // Allow one such request at a time.
    let node = TestNode::start_with(|config| config.rest.requests_max = 4).await;
    let registry = FakeRegistry::open().await;
    let image = debian();
    registry.push("library/app", "1", &image);
    let gate = registry.hold_blobs();
    let harbor = admin(&node);
    let wanted = artifact("library/app", "1", &image.manifest.digest);
    let (_, body) = harbor.scan(&registry.host(), "", wanted).await;
    let id = body["id"].as_str().unwrap();
    let asked = || harbor.ask(id, VULNERABILITIES, "");
    let (first, second) = tokio::join!(asked(), asked());
    for (status, after, body) in [first, second] {
        assert_eq!(status, StatusCode::FOUND, "{body}");
        assert!(after.is_some());
    }
    registry.release_blobs();
    drop(gate);
}

#[tokio::test]
async fn sboms_and_what_never_was() {
    let node = TestNode::start().await;
    let registry = FakeRegistry::open().await;
    let image = debian();
    registry.push("library/app", "1", &image);
    let harbor = admin(&node);
    let wanted = artifact("library/app", "", &image.manifest.digest);
    let (_, body) = harbor.scan(&registry.host(), "", wanted).await;
    let id = body["id"].as_str().unwrap();
    let report = harbor.report(id, SBOM, "?sbom_media_type=application%2Fspdx%2Bjson").await;
    assert_eq!(report["media_type"], "application/spdx+json");
    assert_eq!(report["sbom"]["spdxVersion"], "SPDX-2.3");
    let query = "?sbom_media_type=application%2Fvnd.cyclonedx%2Bjson";
    assert_eq!(harbor.report(id, SBOM, query).await["sbom"]["bomFormat"], "CycloneDX");
    assert_eq!(harbor.ask(id, SBOM, "").await.0, StatusCode::BAD_REQUEST);
    assert_eq!(harbor.ask(id, "text/html", "").await.0, StatusCode::NOT_IMPLEMENTED);
    // Without feeds nothing was matched, which must not look like a clean image.
    let report = harbor.report(id, VULNERABILITIES, "").await;
    assert_eq!(found(&report), [("NOT-CHECKED".to_owned(), "Unknown".to_owned())]);

    let strange = format!("{}.{}", "0".repeat(64), id.split_once('.').unwrap().1);
    for never in [strange.as_str(), "3fa85f64-5717-4562-b3fc-2c963f66afa6", "%00"] {
        let (status, _, body) = harbor.ask(never, VULNERABILITIES, "").await;
        assert_eq!(status, StatusCode::NOT_FOUND, "{never}: {body}");
    }
    let bad = harbor.scan("", "", artifact("library/app", "1", &image.manifest.digest)).await;
    assert_eq!(bad.0, StatusCode::UNPROCESSABLE_ENTITY, "{}", bad.1);
}

/// A "critical" threshold in Harbor blocks exactly the images that fail the policy.
#[tokio::test]
async fn severities_follow_the_policy() {
    let policy = kedge_app::runtime::harbor::Severities::Policy;
    let node = TestNode::start_with(|config| config.app.harbor.severities = policy).await;
    node.sync_feeds().await;
    let rule = |id: &str, gate: &str, trigger: &str, params: Value| json!({"id": id, "gate": gate, "trigger": trigger, "action": "STOP", "params": params});
    let mapping = json!({"id": "m", "name": "m", "registry": "*", "repository": "*",
        "image": {"type": "tag", "value": "*"}, "rule_set_ids": ["r"], "allowlist_ids": []});
    let severity = json!([{"name": "package_type", "value": "os"},
        {"name": "severity_comparison", "value": "="}, {"name": "severity", "value": "medium"}]);
    let port = json!([{"name": "ports", "value": "8080"}, {"name": "type", "value": "denylist"}]);
    let document = json!({"id": "strict", "name": "strict", "version": "2", "mappings": [mapping],
    "allowlists": [], "allowlisted_images": [], "denylisted_images": [],
    "rule_sets": [{"id": "r", "name": "r", "version": "2", "artifact_type": "image", "rules": [
        rule("1", "vulnerabilities", "package", severity),
        rule("2", "dockerfile", "exposed_ports", port),
    ]}]});
    let made = node.admin.post("/v2/policies", &document).await;
    assert_eq!(made.status, StatusCode::OK, "{}", made.text);
    let active = json!({"policy_id": "strict", "active": true});
    let active = node.admin.put("/v2/policies/strict?active=true", &active).await;
    assert!(active.status.is_success(), "{}", active.text);
    let registry = FakeRegistry::open().await;
    let image = debian();
    registry.push("library/app", "1", &image);
    let harbor = admin(&node);
    let wanted = artifact("library/app", "1", &image.manifest.digest);
    let (_, body) = harbor.scan(&registry.host(), "", wanted).await;
    let report = harbor.report(body["id"].as_str().unwrap(), VULNERABILITIES, "").await;
    let critical: Vec<String> = found(&report)
        .into_iter()
        .filter(|(_, severity)| severity == "Critical")
        .map(|(id, _)| id)
        .collect();
    assert_eq!(critical, ["POLICY-CVE-2030-0002", "POLICY-exposed_ports"], "{report}");

    // The policy finds nothing, because there is no advisory data for the distribution.
    let status = dpkg_status(&[("openssl", "1.0", "")]);
    let strange = ImageBuilder::new().layer(&[
        ("etc/os-release", b"ID=strange\nVERSION_ID=1\n"),
        ("var/lib/dpkg/status", status.as_bytes()),
    ]);
    let strange = strange.build();
    registry.push("library/strange", "1", &strange);
    let wanted = artifact("library/strange", "1", &strange.manifest.digest);
    let (_, body) = harbor.scan(&registry.host(), "", wanted).await;
    let report = harbor.report(body["id"].as_str().unwrap(), VULNERABILITIES, "").await;
    let stop = ("POLICY-not_checked".to_owned(), "Critical".to_owned());
    assert!(found(&report).contains(&stop), "{report}");
}

#[tokio::test]
async fn an_index_is_reported_with_all_its_platforms() {
    let node = TestNode::start().await;
    node.sync_feeds().await;
    let registry = FakeRegistry::open().await;
    let (amd, arm) = (debian(), debian_layers().architecture("arm64").build());
    let packages = dpkg_status(&[("libssl3", "3.0.9-1", "openssl")]);
    let nameless = ImageBuilder::new().layer(&[("var/lib/dpkg/status", packages.as_bytes())]);
    let nameless = nameless.architecture("s390x").build();
    for (tag, image) in [("amd", &amd), ("arm", &arm), ("nameless", &nameless)] {
        registry.push("library/app", tag, image);
    }
    let (_, index) = registry.push_index("library/app", "1", &[&amd, &arm, &nameless]);
    let harbor = admin(&node);
    let (status, body) =
        harbor.scan(&registry.host(), "", artifact("library/app", "1", &index)).await;
    assert_eq!(status, StatusCode::ACCEPTED, "{body}");
    let report = harbor.report(body["id"].as_str().unwrap(), VULNERABILITIES, "").await;
    let ids: Vec<String> = found(&report).into_iter().map(|(id, _)| id).collect();
    let once = ids.iter().filter(|id| *id == "CVE-2030-0001").count();
    assert_eq!(once, 1, "Harbor keeps one: {ids:?}");
    assert!(ids.contains(&"NOT-CHECKED".to_owned()), "one has no known distribution: {ids:?}");
    for image in [&amd, &arm, &nameless] {
        let found = node.admin.get(&format!("/v2/images/{}", image.manifest.digest)).await;
        assert_eq!(found.json()["analysis_status"], "analyzed");
    }
}

/// Starts a scan in `library/app` and returns its ID.
async fn begin(harbor: &Harbor, registry: &FakeRegistry, tag: &str, digest: &str) -> String {
    let (status, body) =
        harbor.scan(&registry.host(), "", artifact("library/app", tag, digest)).await;
    assert_eq!(status, StatusCode::ACCEPTED, "{body}");
    body["id"].as_str().unwrap().to_owned()
}

async fn severity_of(harbor: &Harbor, id: &str, vulnerability: &str) -> Option<String> {
    let report = harbor.report(id, VULNERABILITIES, "").await;
    found(&report).into_iter().find(|(id, _)| id == vulnerability).map(|(_, severity)| severity)
}

#[tokio::test]
async fn every_runnable_child_of_an_index_is_reported() {
    let (node, registry) = (TestNode::start().await, FakeRegistry::open().await);
    node.sync_feeds().await;
    let (good, bad, harbor) = (harmless(), debian(), admin(&node));
    let (attested, attested_fields) = attestation(&good, false);
    for image in [&good, &bad, &attested] {
        registry.push("library/app", "child", image);
    }
    let [amd64, ..] = hiding_places();
    for fields in hiding_places() {
        let children =
            [(&good, amd64.clone()), (&attested, attested_fields.clone()), (&bad, fields)];
        let (_, index) = registry.push_children("library/app", "1", &children);
        let id = begin(&harbor, &registry, "1", &index).await;
        assert!(severity_of(&harbor, &id, "CVE-2030-0001").await.is_some(), "{}", children[2].1);
    }
}

#[tokio::test]
async fn an_imported_sbom_stands_for_a_manifest_but_not_for_an_index() {
    let (mut node, registry) = (TestNode::start().await, FakeRegistry::open().await);
    node.sync_feeds().await;
    let (amd, arm) = (harmless(), debian_layers().architecture("arm64").build());
    let imported = debian();
    for image in [&amd, &arm, &imported] {
        registry.push("library/app", "child", image);
    }
    let (name, index) = registry.push_index("library/app", "1", &[&amd, &arm]);
    for (digest, is_vulnerable) in [(&index, true), (&imported.manifest.digest, false)] {
        import_harmless(&node, &name, digest).await;
        let id = begin(&admin(&node), &registry, "1", digest).await;
        // After a restart the lookup is not cached, as on another node.
        node.restart().await;
        assert_eq!(severity_of(&admin(&node), &id, "CVE-2030-0001").await.is_some(), is_vulnerable);
    }
}

#[tokio::test]
async fn a_report_keeps_a_child_that_a_newer_index_shares() {
    let (mut node, registry) = (TestNode::start().await, FakeRegistry::open().await);
    node.sync_feeds().await;
    let (amd, shared) = (harmless(), debian_layers().architecture("arm64").build());
    let rebuilt = debian_layers().label("build", "2").build();
    for image in [&amd, &shared, &rebuilt] {
        registry.push("library/app", "child", image);
    }
    let (_, older) = registry.push_index("library/app", "1", &[&shared, &amd]);
    let (name, newer) = registry.push_index("library/app", "1", &[&shared, &rebuilt]);
    let harbor = admin(&node);
    let id = begin(&harbor, &registry, "1", &older).await;
    harbor.report(&id, VULNERABILITIES, "").await;
    harbor.report(&begin(&harbor, &registry, "1", &newer).await, VULNERABILITIES, "").await;
    assert!(severity_of(&harbor, &id, "CVE-2030-0001").await.is_some());
    node.restart().await;
    assert!(severity_of(&admin(&node), &id, "CVE-2030-0001").await.is_some());
    let tagged = node.admin.get(&format!("/v2/images?full_tag={name}")).await.json();
    assert_eq!(tagged["items"][0]["parent_digest"], newer, "a report does not move the tag");
}

#[tokio::test]
async fn a_finding_that_the_policy_stops_in_one_child_is_critical_for_the_index() {
    let severities = kedge_app::runtime::harbor::Severities::Policy;
    let node = TestNode::start_with(|config| config.app.harbor.severities = severities).await;
    node.sync_feeds().await;
    let (lenient, strict) = (debian(), debian_layers().architecture("arm64").build());
    let mapping = |id: &str, kind: &str, value: &str| {
        json!({"id": id, "name": id, "registry": "*", "repository": "*",
        "image": {"type": kind, "value": value}, "rule_set_ids": [id], "allowlist_ids": []})
    };
    let rule_set = |id: &str, action: &str| {
        json!({"id": id, "name": id, "version": "2", "artifact_type": "image",
        "rules": [{"id": id, "gate": "vulnerabilities", "trigger": "package", "action": action,
            "params": [{"name": "package_type", "value": "all"}]}]})
    };
    let document = json!({"id": "p", "name": "p", "version": "2",
        "mappings": [mapping("stop", "digest", &strict.manifest.digest), mapping("warn", "tag", "*")],
        "rule_sets": [rule_set("stop", "STOP"), rule_set("warn", "WARN")],
        "allowlists": [], "allowlisted_images": [], "denylisted_images": []});
    let made = node.admin.post("/v2/policies", &document).await;
    assert_eq!(made.status, StatusCode::OK, "{}", made.text);
    node.admin.put("/v2/policies/p?active=true", &json!({"policy_id": "p", "active": true})).await;
    let (registry, harbor) = (FakeRegistry::open().await, admin(&node));
    for image in [&lenient, &strict] {
        registry.push("library/app", "child", image);
    }
    let (_, index) = registry.push_index("library/app", "1", &[&lenient, &strict]);
    let id = begin(&harbor, &registry, "1", &index).await;
    let severity = severity_of(&harbor, &id, "POLICY-CVE-2030-0002").await;
    assert_eq!(severity.as_deref(), Some("Critical"));
}
