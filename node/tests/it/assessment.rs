//! Results while inputs are damaged, old or missing, and the facts that all views share.

use crate::admission::{add, answer, pod, webhook};
use kedge_artifact::time::DAY_MS;
use kedge_model::tokens::AccountName;
use kedge_state::first_seen;
use kedge_storage::blobs::BlobDigest;
use kedge_storage::kv::View;
use kedge_testkit::image::{DEBIAN_12, Image, ImageBuilder, debian, debian_layers, dpkg_status};
use kedge_testkit::node::TestNode;
use kedge_testkit::registry::FakeRegistry;
use reqwest::StatusCode;
use serde_json::{Value, json};

struct Fixture {
    node: TestNode,
    registry: FakeRegistry,
}

impl Fixture {
    async fn start() -> Self {
        let node = TestNode::start().await;
        let registry = FakeRegistry::open().await;
        add(&node, &registry).await;
        node.sync_feeds().await;
        Self { node, registry }
    }

    /// Returns the tag and the path of its check.
    async fn add(&self, repository: &str, image: &Image) -> (String, String) {
        let tag = self.registry.push(repository, "1", image);
        self.node.analyze(&tag).await;
        let check = format!("/v2/images/{}/check?tag={tag}", image.manifest.digest);
        (tag, check)
    }

    /// Returns the ID of a source with Django 3.2.0.
    async fn add_source(&self) -> String {
        let request = json!({"host": "git.example.com", "repository_name": "acme/shop",
            "revision": "1", "contents": {"sbom": ""}});
        let sbom = json!({"bomFormat": "CycloneDX", "specVersion": "1.6", "components": [
            {"type": "library", "name": "django", "purl": "pkg:pypi/django@3.2.0"}]});

        let parts = [("request", &request), ("sbom", &sbom)];
        let added =
            crate::imports::send(&self.node.admin, "/kedge/v1/imports/sources", &parts).await;
        added.json()["uuid"].as_str().unwrap().to_owned()
    }

    async fn text(&self, path: &str) -> String {
        let response = self.node.admin.get(path).await;
        assert_eq!(response.status, StatusCode::OK, "{path}: {}", response.text);
        response.text
    }

    async fn json(&self, path: &str) -> Value {
        serde_json::from_str(&self.text(path).await).unwrap()
    }
}

#[tokio::test]
async fn damaged_feed_data_fails_requests_until_a_sync_replaces_it() {
    let mut it = Fixture::start().await;
    let handle = it.node.node().handle().clone();
    let mut files = Vec::new();
    for blob in handle.read(kedge_state::feed_sync::active_blobs).unwrap() {
        files.push(handle.fetch_blob(&BlobDigest::new(*blob.as_bytes())).await.unwrap());
    }
    drop(handle);
    it.node.stop().await;

    // The blocks of advisories follow a segment's header, and are read only for a match.
    let zstd_magic = [0x28, 0xb5, 0x2f, 0xfd];
    let mut damaged_count = 0;
    for path in files {
        let mut bytes = std::fs::read(&path).unwrap();
        let Some(block) = bytes.windows(4).position(|it| it == zstd_magic) else { continue };
        bytes[block + 12] ^= 0xff;
        std::fs::remove_file(&path).unwrap();
        std::fs::write(&path, bytes).unwrap();
        damaged_count += 1;
    }
    assert!(damaged_count > 0);
    it.node.restart().await;

    let (_, check) = it.add("shop/web", &debian()).await;
    let findings = format!("/v2/images/{}/vuln/all", debian().manifest.digest);
    for path in [&findings, &check] {
        let response = it.node.admin.get(path).await;
        assert!(response.status.is_server_error(), "{path}: {}", response.text);
    }

    it.node.sync_feeds().await;
    it.node.admin.until(&findings, |list| list.to_string().contains("CVE-2030-0001")).await;
    assert_eq!(it.json(&check).await["evaluations"][0]["status"], "fail");
}

#[tokio::test]
async fn every_gate_mentions_old_feed_data() {
    let it = Fixture::start().await;
    let (tag, check) = it.add("shop/base", &crate::admission::harmless()).await;
    let source = it.add_source().await;
    let path = webhook(&it.node, json!([{"name": "all"}]), "block").await;

    for is_stale in [false, true] {
        let review = answer(&it.node, &path, &pod(&tag)).await.to_string();
        let source_check = it.text(&format!("/v2/sources/{source}/check")).await;
        for text in [it.text(&check).await, source_check, review] {
            assert_eq!(text.contains("was last fetched at"), is_stale, "{text}");
        }

        let listed = it.json(&format!("/v2/sources/{source}/vuln/all")).await;
        assert_eq!(listed["kedge_stale_feed"].is_object(), is_stale, "{listed}");
        it.node.config().clock_offset.add_ms(4 * DAY_MS);
    }
}

#[tokio::test]
async fn expired_feed_data_stops_new_images_but_not_admitted_ones() {
    let it = Fixture::start().await;
    let harmless = |step| {
        let status = dpkg_status(&[("base-files", "12.4", "")]);
        let files =
            [("etc/os-release", DEBIAN_12.as_bytes()), ("var/lib/dpkg/status", status.as_bytes())];
        ImageBuilder::new().layer(&files).step(step).build()
    };
    let (running, running_check) = it.add("shop/running", &harmless("EXPOSE 80")).await;
    let (new, new_check) = it.add("shop/new", &harmless("EXPOSE 81")).await;
    let path = webhook(&it.node, json!([{"name": "all"}]), "block").await;

    assert_eq!(answer(&it.node, &path, &pod(&running)).await["allowed"], true);
    let history = format!("{running_check}&history=true");
    it.node.admin.until(&history, |check| check.to_string().contains("kedge_admitted_at")).await;
    it.node.config().clock_offset.add_ms(8 * DAY_MS);

    let denial = answer(&it.node, &path, &pod(&new)).await;
    assert_eq!(denial["allowed"], false, "{denial}");
    assert!(denial.to_string().contains("expired at"), "{denial}");
    assert_eq!(it.json(&new_check).await["evaluations"][0]["status"], "fail");

    assert_eq!(answer(&it.node, &path, &pod(&running)).await["allowed"], true);
    assert_eq!(it.json(&running_check).await["evaluations"][0]["status"], "pass");

    // A pipeline's gate has the gap for every image.
    let listing = format!("/v2/images/{}/vuln/all", harmless("EXPOSE 80").manifest.digest);
    for path in [format!("{running_check}&kedge_allow_incomplete=true"), listing] {
        assert!(it.text(&path).await.contains("advisory_data_outdated"), "{path}");
    }

    it.node.sync_feeds().await;
    assert_eq!(answer(&it.node, &path, &pod(&new)).await["allowed"], true);
}

#[tokio::test]
async fn an_image_is_incomplete_until_one_lookup_for_signed_sboms_has_succeeded() {
    let it = Fixture::start().await;
    let image = crate::admission::harmless();
    let (_, check) = it.add("shop/base", &image).await;
    let digest = &image.manifest.digest;

    let expect_gap = async |has_gap: bool| {
        let is_listed = |page: &Value| (page["rows"][0]["verdict"] == "incomplete") == has_gap;
        it.node.admin.until("/kedge/v1/assets", is_listed).await;
        let plan = format!("/kedge/v1/images/{digest}/fix-plan");
        for path in [&check, &plan, &format!("/v2/images/{digest}/vuln/all")] {
            assert_eq!(
                it.text(path).await.contains("attachment_lookup_missing"),
                has_gap,
                "{path}"
            );
        }
    };
    let look_up = async || {
        it.node
            .admin
            .post(&format!("/kedge/v1/images/{digest}/signatures/refresh"), &json!({}))
            .await
    };

    it.registry.deny(true);
    let key = kedge_signature::SigningKey::generate().unwrap().public_key_pem();
    let signer = "/kedge/v1/signers/vendor";
    it.node.admin.put(signer, &json!({"public_key": key, "trusted_for": ["signature"]})).await;
    expect_gap(false).await;

    it.node.admin.put(signer, &json!({"public_key": key})).await;
    expect_gap(true).await;

    for is_denying in [false, true, true] {
        it.registry.deny(is_denying);
        look_up().await;
        expect_gap(false).await;
    }
}

#[tokio::test]
async fn a_source_has_the_routes_of_an_image_and_names_the_cve() {
    let it = Fixture::start().await;
    let id = it.add_source().await;

    let findings = it.json(&format!("/kedge/v1/sources/{id}/findings")).await;
    let finding = &findings["findings"][0];
    assert_eq!([&finding["vulnerability"], &finding["cve"]], ["PYSEC-2030-1", "CVE-2030-0100"]);

    let explanation = it.json(&format!("/kedge/v1/sources/{id}/explain/CVE-2030-0100")).await;
    assert_eq!(explanation["findings"], findings["findings"]);

    for format in ["json", "xml"] {
        let document =
            it.text(&format!("/kedge/v1/sources/{id}/vuln/all/cyclonedx-{format}")).await;
        assert!(document.contains("PYSEC-2030-1") && document.contains("acme/shop"), "{document}");
    }
}

#[tokio::test]
async fn a_second_name_never_relaxes_the_verdict_of_a_release() {
    let it = Fixture::start().await;
    let admin = &it.node.admin;
    let (prod, _) = it.add("prod/app", &debian()).await;
    let (staging, _) = it.add("staging/app", &debian()).await;
    let decision = json!({"selection": {"filter": "repository=staging/app"}, "action": "accept",
        "reason": "not exposed"});
    admin.post("/kedge/v1/decisions", &decision).await;

    let application = admin.post("/v2/applications", &json!({"name": "shop"})).await.json();
    let id = application["application_id"].as_str().unwrap();
    admin.post(&format!("/v2/applications/{id}/versions"), &json!({"version_name": "1"})).await;

    let version = "/kedge/v1/applications/shop/versions/1";
    for (name, passes) in [(&staging, true), (&prod, false), (&staging, false)] {
        let member = format!("{name}@{}", debian().manifest.digest);
        admin.post(&format!("{version}/artifacts"), &json!({"images": [member]})).await;

        let verdict = it.json(&format!("{version}/verdict")).await;
        assert_eq!(verdict["passed"], passes, "{verdict}");
    }

    let covered = it.json("/kedge/v1/findings?decision=1&state=all").await;
    assert_eq!(covered["rows"][0]["state"], "open", "{covered}");
}

#[tokio::test]
async fn an_exception_in_one_repository_and_a_decision_in_the_other_close_a_finding() {
    let it = Fixture::start().await;
    let admin = &it.node.admin;
    let (prod, _) = it.add("prod/app", &debian()).await;
    it.add("staging/app", &debian()).await;
    let is_open = async || {
        let listed = it.json("/kedge/v1/findings?vulnerability=CVE-2030-0001").await;
        let own = it.text(&format!("/v2/images/{}/vuln/all", debian().manifest.digest)).await;
        (listed["finding_count"] != 0, own.contains("CVE-2030-0001"))
    };

    let (repository, _) = prod.rsplit_once(':').unwrap();
    let exception = json!({"reason": "not reachable",
        "subject": {"vulnerability": "CVE-2030-0001", "repository": repository}});
    assert!(admin.post("/kedge/v1/exceptions", &exception).await.status.is_success());
    assert_eq!(is_open().await, (true, true));

    let decision = json!({"selection": {"filter": "repository=staging/app"}, "action": "accept",
        "reason": "not exposed"});
    assert!(admin.post("/kedge/v1/decisions", &decision).await.status.is_success());
    assert_eq!(is_open().await, (false, false));
}

#[tokio::test]
async fn an_annotation_does_not_carry_over_to_an_image_in_another_repository() {
    let it = Fixture::start().await;
    let [first, second] = ["1", "2"].map(|it| debian_layers().label("build", it).build());
    let annotations =
        |image: &Image| format!("/v2/images/{}/vuln-annotations", image.manifest.digest);
    it.add("staging/app", &first).await;
    let annotation =
        json!({"annotation": {"vulnerability_id": "CVE-2030-0001", "status": "fixed"}});
    assert!(it.node.admin.post(&annotations(&first), &annotation).await.status.is_success());

    it.add("prod/app", &second).await;
    it.add("staging/app", &second).await;
    let is_done = |job: &Value| job["state"] == "done";
    let are_done = |page: &Value| page["jobs"].as_array().unwrap().iter().all(is_done);
    it.node.admin.until("/kedge/v1/jobs", are_done).await;

    assert_eq!(it.json(&annotations(&second)).await["items"], json!([]));
}

#[tokio::test]
async fn a_team_cannot_decide_for_an_image_in_the_repository_of_another_team() {
    let it = Fixture::start().await;
    let admin = &it.node.admin;
    it.add("staging/app", &debian()).await;
    it.add("prod/app", &debian()).await;
    let rules = json!({"rules": [{"team": "test", "repository": "staging/*"},
        {"team": "shop", "repository": "prod/*"}]});
    admin.put("/kedge/v1/team-rules", &rules).await;

    let password = "x7#Kq9!vTz2m";
    admin.post("/v2/accounts", &json!({"name": "people"})).await;
    let user = json!({"username": "ann", "password": password, "role": "read-only"});
    admin.post("/kedge/v1/accounts/people/users", &user).await;
    let grant = json!({"username": "ann", "role": "full-control"});
    let granted = admin.post("/kedge/v1/teams/test/members", &grant).await;
    assert!(granted.status.is_success(), "{}", granted.text);
    let member = it.node.client("ann", password).acting_in("admin");

    for (scope, is_allowed) in [("asset", false), ("repository", true)] {
        let decision = json!({"selection": {"filter": "repository=staging/app"}, "action": "accept",
            "scope": scope, "reason": "not exposed"});
        let response = member.post("/kedge/v1/decisions", &decision).await;
        assert_eq!(response.status.is_success(), is_allowed, "{scope}: {}", response.text);
    }
}

#[tokio::test]
async fn a_list_counts_the_findings_that_it_hides() {
    let it = Fixture::start().await;
    it.add("shop/web", &debian()).await;
    let path = format!("/v2/images/{}/vuln/all", debian().manifest.digest);
    assert_eq!(it.json(&path).await["kedge_hidden"], Value::Null);

    for (id, action) in [("CVE-2030-0001", "accept"), ("CVE-2030-0002", "not_affected")] {
        let decision = json!({"selection": {"filter": format!("vulnerability={id}")},
            "action": action, "reason": "not reachable"});
        it.node.admin.post("/kedge/v1/decisions", &decision).await;
    }

    let listed = it.json(&path).await;
    assert_eq!(listed["kedge_accepted_count"], 1, "{listed}");
    assert_eq!(listed["kedge_hidden"], json!({"not_affected": 1, "suppressed": 0, "wont_fix": 0}));
}

#[tokio::test]
async fn lists_advise_the_version_of_the_fix_plan_whatever_they_select() {
    let it = Fixture::start().await;
    let first =
        it.node.path("mirror/osv-vulnerabilities.storage.googleapis.com/PyPI/PYSEC-2030-1.json");
    let second = std::fs::read_to_string(&first).unwrap().replace("3.2.5", "3.2.9");
    let second = second.replace("PYSEC-2030-1", "PYSEC-2030-9").replace("-0100", "-0900");
    std::fs::write(first.with_file_name("PYSEC-2030-9.json"), second).unwrap();
    it.node.sync_feeds().await;
    let id = it.add_source().await;

    let expect = async |version: &str| {
        let page = it.json("/kedge/v1/findings?vulnerability=CVE-2030-0100").await;
        let package = &page["rows"][0]["package"];
        assert_eq!([&package["fixed_in"], &package["upgrade_to"]], ["3.2.5", version]);

        let listed = it.json(&format!("/v2/sources/{id}/vuln/all")).await;
        let mut rows = listed["vulnerabilities"].as_array().unwrap().iter();
        let row = rows.find(|row| row["vuln"] == "PYSEC-2030-1").unwrap();
        assert_eq!(row["kedge_upgrade_to"].as_str().unwrap_or("3.2.5"), version);

        let plan = it.json(&format!("/kedge/v1/sources/{id}/fix-plan")).await;
        assert!(
            plan["steps"][0]["title"] == "Upgrade django" && plan["steps"][0]["to"] == version,
            "{}",
            plan["steps"][0]
        );
    };
    expect("3.2.9").await;

    let decision = json!({"selection": {"filter": "vulnerability=CVE-2030-0900"},
        "action": "accept", "reason": "not reachable"});
    it.node.admin.post("/kedge/v1/decisions", &decision).await;
    expect("3.2.5").await;
}

#[tokio::test]
async fn a_finding_keeps_its_age_after_a_new_alias_and_a_wrong_clock() {
    let it = Fixture::start().await;
    let path =
        it.node.path("mirror/osv-vulnerabilities.storage.googleapis.com/PyPI/PYSEC-2030-1.json");
    let with_alias = std::fs::read_to_string(&path).unwrap();
    std::fs::write(&path, with_alias.replace(r#""CVE-2030-0100""#, "")).unwrap();
    it.node.sync_feeds().await;
    it.add_source().await;

    let system = it.node.node().system();
    let recorded = || {
        let read = |view: &dyn View| {
            first_seen::of_repository(view, AccountName::admin(), "git.example.com/acme/shop")
        };
        system.handle().read(read).unwrap()
    };
    let list = "/kedge/v1/findings?group=finding";
    it.node.admin.until(list, |_| recorded().is_some_and(|it| !it.is_empty())).await;
    let before = it.json(list).await["rows"][0].clone();
    assert_eq!(before["vulnerability"]["id"], "PYSEC-2030-1");

    let clock = &it.node.config().clock_offset;
    clock.add_ms(-365 * DAY_MS);
    assert_eq!(it.json(list).await["rows"][0]["first_seen"], before["first_seen"]);

    clock.add_ms(400 * DAY_MS);
    std::fs::write(&path, with_alias.replace("2030-01-02", "2030-01-03")).unwrap();
    it.node.sync_feeds().await;

    let has_cve = |page: &Value| page["rows"][0]["vulnerability"]["id"] == "CVE-2030-0100";
    let after = &it.node.admin.until(list, has_cve).await["rows"][0];
    assert_eq!([&after["first_seen"], &after["overdue_count"]], [&before["first_seen"], &json!(1)]);
}
