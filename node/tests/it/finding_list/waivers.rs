//! The list of waivers, their reviews and their approval.

use super::fixture::{Fixture, KEV, delete, get, post, put, python_image, text};
use super::triage::accept;
use super::{DJANGO, FLASK, REQUESTS};
use crate::imports::send;
use crate::notifications::receiver;
use kedge_state::{View, first_seen};
use kedge_testkit::node::Client;
use reqwest::StatusCode;
use serde_json::{Value, json};
use std::fs;

const WAIVERS: &str = "/kedge/v1/waivers";

fn vex(vulnerability: &str, purl: &str) -> Value {
    let statement = json!({"vulnerability": {"name": vulnerability}, "products": [{"@id": purl}],
        "status": "not_affected", "justification": "vulnerable_code_not_present"});
    json!({"@context": "https://openvex.dev/ns/v0.2.0", "@id": "vendor", "author": "vendor",
        "timestamp": "2026-01-01T00:00:00Z", "version": 1, "statements": [statement]})
}

pub(super) fn correction(package: &str) -> Value {
    let fields = [json!({"field_name": "package", "field_value": package})];
    json!({"type": "package", "match": {"type": "python", "field_matches": fields},
        "replace": [{"field_name": "version", "field_value": "99"}]})
}

async fn waivers(client: &Client, query: &str) -> Vec<Value> {
    get(client, &format!("{WAIVERS}?{query}")).await["waivers"].as_array().unwrap().clone()
}

async fn approve(client: &Client, waiver: &Value) -> StatusCode {
    let request = json!({"revision": waiver["request"]["revision"], "approve": true});
    client.post(&format!("{WAIVERS}/{}/review", text(&waiver["id"])), &request).await.status
}

impl Fixture {
    async fn expect_open(&self, count: u64) {
        let is_met =
            |page: &Value| page["finding_count"] == count && page["coverage"]["pending"] == 0;
        self.node.admin.until("/kedge/v1/findings", is_met).await;
    }

    async fn require_approval(&self) {
        let mut settings = get(&self.node.admin, "/kedge/v1/triage-settings").await;
        settings["require_approval"] = json!(true);
        put(&self.node.admin, "/kedge/v1/triage-settings", &settings).await;
    }
}

#[tokio::test]
async fn each_kind_of_waiver_is_listed_with_its_findings_and_can_be_revoked() {
    let fixture = Fixture::start().await;
    let admin = &fixture.node.admin;
    let packages = [("django", "3.2.1"), FLASK, ("requests", "2.4.0")];
    let image = fixture.add_image("shop/web", &python_image(&packages)).await;
    fixture.expect_open(5).await;

    fixture.decide(&accept("vulnerability=CVE-2030-0100", "repository")).await;
    let exception = json!({"subject": {"vulnerability": "CVE-2030-0500"}, "reason": "unused"});
    post(admin, "/kedge/v1/exceptions", &exception).await;
    let annotation = json!({"vulnerability_id": "PYSEC-2030-4", "status": "fixed"});
    let path = format!("/v2/images/{image}/vuln-annotations");
    post(admin, &path, &json!({"annotation": annotation})).await;
    post(admin, "/kedge/v1/vex?name=vendor", &vex("CVE-2030-0300", "pkg:pypi/requests")).await;
    post(admin, "/v2/corrections", &correction("flask")).await;
    fixture.expect_open(0).await;

    for (reopened, kind) in (1..).zip(["decision", "exception", "annotation", "vex", "correction"])
    {
        let waiver = waivers(admin, &format!("kind={kind}")).await.remove(0);
        assert_eq!(
            (&waiver["finding_count"], &waiver["author"]),
            (&json!(1), &json!("admin")),
            "{waiver}"
        );
        assert_eq!(waiver["exploited_count"], u8::from(kind == "correction"), "{waiver}");
        if let Some(filter) = waiver["filter"].as_str() {
            assert_eq!(fixture.list(filter).await["finding_count"], 1, "{waiver}");
        }

        let path = format!("{WAIVERS}/{}", text(&waiver["id"]));
        if waiver["renewable"] == true {
            let end = json!({"expires_at": "2099-01-01T00:00:00Z"});
            let renewed = post(admin, &format!("{path}/renew"), &end).await;
            assert_eq!(
                [&renewed["expires_at"], &renewed["id"]],
                [&end["expires_at"], &waiver["id"]]
            );
        }

        delete(admin, &path).await;
        fixture.expect_open(reopened).await;
    }
    assert_eq!(waivers(admin, "").await, [Value::Null; 0]);
}

#[tokio::test]
async fn an_accepted_risk_needs_a_review_when_it_becomes_exploited() {
    let fixture = Fixture::start().await;
    let admin = &fixture.node.admin;
    let chat = fixture.add_endpoint("chat").await;
    fixture.set_rules(json!([{"team": "shop", "repository": "shop/*"}])).await;
    fixture.add_image("shop/web", &python_image(&[REQUESTS])).await;
    fixture.decide(&accept("", "repository")).await;
    put(admin, "/kedge/v1/teams/shop", &json!({"endpoints": [chat]})).await;

    let account = "admin".into();
    let repository = format!("{}/shop/web", fixture.registry.host());
    let is_recorded = || {
        let read = |view: &dyn View| first_seen::of_repository(view, &account, &repository);
        fixture.node.node().handle().read(read).unwrap().is_some()
    };
    admin.until(WAIVERS, |_| is_recorded()).await;

    let catalog = fs::read_to_string(fixture.node.path(KEV)).unwrap();
    fs::write(fixture.node.path(KEV), catalog.replace("CVE-2030-0200", "CVE-2030-0300")).unwrap();
    fixture.node.sync_feeds().await;

    let list = admin.until(WAIVERS, |list| list["counts"]["needs_review"] == 1).await;
    let expected = json!([{"vulnerability": "CVE-2030-0300", "cause": "exploited"}]);
    assert_eq!(list["waivers"][0]["review"]["changes"], expected);
    let message = fixture.messages(&chat, 1).await.remove(0);
    assert!(message.contains("CVE-2030-0300") && message.contains("exploited"), "{message}");
    let overview = admin.get("/console/").await.text;
    assert!(overview.contains("CVE-2030-0300 is now known to be exploited"), "{overview}");

    let renewed = post(admin, &format!("{WAIVERS}/decision:1/renew"), &json!({})).await;
    assert_eq!(renewed["review"], Value::Null);
}

#[tokio::test]
async fn no_single_user_can_hide_a_finding_when_approval_is_required() {
    let fixture = Fixture::start().await;
    let admin = &fixture.node.admin;
    let bob = fixture.add_user("admin", "bob", "read-write").await;
    let image = fixture.add_image("shop/web", &python_image(&[DJANGO, FLASK, REQUESTS])).await;
    fixture.require_approval().await;

    let held =
        post(&bob, "/kedge/v1/vex?name=vendor", &vex("CVE-2030-0100", "pkg:pypi/django")).await;
    assert_eq!(held["pending_approval"], "vex:vendor");
    post(&bob, "/v2/corrections", &correction("flask")).await;

    let tag = format!("{}/shop/web:1", fixture.registry.host());
    let request = json!({"tags": [tag], "digest": image, "force": true});
    let component =
        json!({"type": "library", "name": "six", "version": "1", "purl": "pkg:pypi/six@1"});
    let sbom = json!({"bomFormat": "CycloneDX", "specVersion": "1.6", "components": [component]});
    let imported =
        send(&bob, "/kedge/v1/imports/images", &[("request", &request), ("sbom", &sbom)]).await;
    assert_eq!(imported.json()["kedge_pending_approval"], format!("sbom:{image}"));

    let own = get(admin, &format!("/kedge/v1/images/{image}/findings")).await;
    assert_eq!(own["findings"].as_array().unwrap().len(), 3);

    for (open, kind) in [(2, "vex"), (1, "correction"), (0, "sbom")] {
        let waiver = waivers(admin, &format!("kind={kind}&status=pending")).await.remove(0);
        assert_eq!(waiver["finding_count"], json!((kind != "sbom").then_some(1)), "{waiver}");
        assert!(approve(&bob, &waiver).await.is_client_error(), "{kind}");
        fixture.expect_open(open + 1).await;

        assert_eq!(approve(admin, &waiver).await, StatusCode::NO_CONTENT, "{kind}");
        fixture.expect_open(open).await;
    }
}

#[tokio::test]
async fn an_import_with_another_digest_needs_approval_to_take_over_an_analyzed_tag() {
    let fixture = Fixture::start().await;
    fixture.add_image("shop/web", &python_image(&[DJANGO])).await;
    fixture.require_approval().await;

    let sbom = json!({"bomFormat": "CycloneDX", "specVersion": "1.6", "components": []});
    for (digit, name, is_held) in [
        ("1", "web:1", true),
        ("2", "web:1", true),
        ("3", "new:1", false),
        ("4", "web:1.0.1", true),
    ] {
        let tag = format!("{}/shop/{name}", fixture.registry.host());
        let request = json!({"tags": [tag], "digest": format!("sha256:{}", digit.repeat(64))});
        let parts = [("request", &request), ("sbom", &sbom)];
        let image = send(&fixture.node.admin, "/kedge/v1/imports/images", &parts).await.json();

        assert_eq!(image["kedge_pending_approval"].is_string(), is_held, "{image}");
        assert_eq!(image["analysis_status"] == "analyzed", !is_held, "{image}");
    }
}

#[tokio::test]
async fn a_key_that_the_requester_created_cannot_approve() {
    let fixture = Fixture::start().await;
    let admin = &fixture.node.admin;
    let bob = fixture.add_user("admin", "bob", "read-write").await;
    let reader = fixture.add_user("admin", "eve", "read-only").await;
    fixture.add_image("shop/web", &python_image(&[DJANGO])).await;
    fixture.require_approval().await;
    fixture.decide(&accept("", "account")).await;
    let waiver = waivers(admin, "").await.remove(0);

    let end = fixture.node.node().system().now().plus_ms(86_400_000);
    let key = |name| json!({"name": name, "expires_at": end});
    let foreign = post(admin, "/v2/accounts/admin/users/bob/api-keys", &key("foreign")).await;
    let foreign = fixture.node.client("_api_key", &text(&foreign["value"]));
    assert_eq!(approve(&foreign, &waiver).await, StatusCode::FORBIDDEN);
    assert_eq!(approve(&reader, &waiver).await, StatusCode::FORBIDDEN);

    let own = post(&bob, "/kedge/v1/api-keys", &key("own")).await;
    let own = fixture.node.client("_api_key", &text(&own["value"]));
    assert_eq!(approve(&own, &waiver).await, StatusCode::NO_CONTENT);
}

#[tokio::test]
async fn a_developer_adds_only_images_of_their_team_and_cannot_take_one_over() {
    let fixture = Fixture::start().await;
    let admin = &fixture.node.admin;
    let rules =
        json!([{"team": "shop", "repository": "shop/*"}, {"team": "data", "repository": "data/*"}]);
    fixture.set_rules(rules).await;
    let form = [
        ("action", "add-user"),
        ("account", "admin"),
        ("username", "dev"),
        ("password", "x7#Kq9!vTz2m"),
        ("role", "read-write"),
        ("team", "shop"),
    ];
    assert_eq!(admin.submit("/console/access", &form).await.status, StatusCode::SEE_OTHER);
    let developer = fixture.node.client("dev", "x7#Kq9!vTz2m");

    let foreign = python_image(&[FLASK]);
    let foreign_digest = fixture.add_image("data/etl", &foreign).await;
    let own = fixture.add_image_as(&developer, "shop/web", &python_image(&[DJANGO])).await;
    let reference = fixture.registry.push("data/other", "1", &python_image(&[REQUESTS]));
    let request = json!({"source": {"tag": {"pull_string": reference}}});
    assert_eq!(developer.post("/v2/images", &request).await.status, StatusCode::FORBIDDEN);

    fixture.add_image("shop/copy", &foreign).await;
    let copied = get(admin, &format!("/kedge/v1/assets?asset={foreign_digest}")).await;
    assert_eq!(copied["rows"][0]["team"], "data");

    let alerts = developer.until("/kedge/v1/alerts", |page| page["alerts"][0].is_object()).await;
    let mut alerts = alerts["alerts"].as_array().unwrap().iter();
    assert!(alerts.all(|alert| alert["image_digest"] == own));
    for page in ["/policies", "/alerts", "/waivers", &format!("/images/{own}/changes")] {
        let response = developer.get(&format!("/console{page}")).await;
        assert_eq!(response.status, StatusCode::OK, "{page}: {}", response.text);
    }
}

#[tokio::test]
async fn the_approver_sees_the_preview_of_the_requester() {
    let fixture = Fixture::start().await;
    let admin = &fixture.node.admin;
    let running = fixture.add_image("shop/web", &python_image(&[DJANGO, FLASK])).await;
    fixture.add_image("shop/api", &python_image(&[FLASK])).await;
    fixture.add_image("shop/old", &python_image(&[FLASK, REQUESTS])).await;
    fixture.report_running("prod", "shop", &[&running]).await;
    fixture.decide(&accept("repository=shop/old", "repository")).await;
    fixture.require_approval().await;

    let (url, mut chat) = receiver(&[200]).await;
    let endpoint = json!({"kind": "slack", "configuration": {"url": url},
        "selectors": [{"type": "user.decision.requested"}], "pace": {"every": "event"}});
    post(admin, "/kedge/v1/notifications/endpoints", &endpoint).await;

    let request = json!({"selection": {"filter": "package=flask&repository=shop/web"},
        "action": "accept", "scope": "account"});
    let preview = post(admin, "/kedge/v1/decisions/preview", &request).await;
    let id =
        fixture.decide(&accept("package=flask&repository=shop/web", "account")).await["id"].clone();

    let lead = fixture.add_user("admin", "lead", "full-control").await;
    let decision = get(&lead, &format!("/kedge/v1/decisions/{id}")).await;
    let reviewed = &decision["request"]["preview"];
    assert_eq!(reviewed["exploited_count"], 2);
    assert_eq!(reviewed["running_finding_count"], 1);
    assert!(reviewed["warnings"].to_string().contains("another decision closes"), "{reviewed}");

    for name in
        ["covered", "findings", "exploited_vulnerabilities", "container_count", "repositories"]
    {
        assert_eq!(reviewed[name], preview[name], "{name}");
    }

    let message = chat.recv().await.unwrap().1.to_string();
    assert!(message.contains("exploited: 2 findings (CVE-2030-0200)"), "{message}");
    assert!(message.contains("running: "), "{message}");
}
