//! The search by vulnerability and the preview of an exception agree with the findings list.

use super::fixture::{Fixture, column, get, post, put, python_image, text};
use super::triage::accept;
use super::{DJANGO, REQUESTS};
use kedge_model::tokens::{AccountName, Caller};
use kedge_testkit::image::{ImageBuilder, dpkg_status};
use serde_json::{Value, json};
use std::fs;

const DJANGO_CVE: &str = "CVE-2030-0100";
const ESM_CVE: &str = "CVE-2030-0900";

impl Fixture {
    async fn search_images(&self, id: &str, query: &str) -> Value {
        let path = format!("/kedge/v1/query/images/by-vulnerability?vulnerability_id={id}&{query}");
        get(&self.node.admin, &path).await
    }

    async fn preview_exception(&self, subject: Value) -> Value {
        post(&self.node.admin, "/kedge/v1/exceptions/preview", &subject).await
    }

    /// Adds an advisory that only Ubuntu's extended support fixes.
    async fn add_esm_advisory(&self) {
        let events = json!([{"introduced": "0"}, {"fixed": "1.0-1+esm1"}]);
        let record = json!({"id": "UBUNTU-CVE-2030-0900", "upstream": [ESM_CVE],
            "modified": "2030-01-02T00:00:00Z",
            "affected": [{"package": {"ecosystem": "Ubuntu:Pro:22.04:LTS", "name": "widget"},
                "ranges": [{"type": "ECOSYSTEM", "events": events}]}]});

        let directory = self.node.path("mirror/security-metadata.canonical.com");
        fs::create_dir_all(directory.join("osv")).unwrap();
        fs::create_dir_all(directory.join("vex")).unwrap();
        fs::write(directory.join("osv/UBUNTU-CVE-2030-0900.json"), record.to_string()).unwrap();
        self.node.sync_feeds().await;
    }

    /// Imports a copy of an image whose SBOM cannot be parsed.
    async fn add_unreadable_copy(&self, digest: &str) {
        let system = self.node.node().system();
        let digest = digest.parse().unwrap();
        let image =
            system.handle().read(|it| kedge_state::image::get(it, AccountName::admin(), &digest));
        let image = image.unwrap().unwrap();

        let command = super::rebuild::import_unreadable(&image, 0);
        system.handle().propose(Caller::Node(system.node()), command).await.unwrap();
    }
}

/// Returns the name under which `kedgectl vuln images` shows the first image.
fn first_name(page: &Value) -> String {
    let image = &page["images"][0]["image"];
    text(image.get("kedge_name").unwrap_or(&image["tag_history"][0]["full_tag"]))
}

fn digests(page: &Value) -> Vec<String> {
    let images = page["images"].as_array().unwrap();
    images.iter().map(|row| text(&row["image"]["image_digest"])).collect()
}

#[tokio::test]
async fn the_search_honors_the_annotation_for_extended_support() {
    let fixture = Fixture::start().await;
    fixture.add_esm_advisory().await;

    let status = dpkg_status(&[("widget", "1.0-1", "widget")]);
    let files = [
        ("etc/os-release", &b"ID=ubuntu\nVERSION_ID=\"22.04\"\n"[..]),
        ("var/lib/dpkg/status", status.as_bytes()),
    ];
    let tag = fixture.registry.push("shop/web", "1", &ImageBuilder::new().layer(&files).build());
    let request = json!({"source": {"tag": {"pull_string": tag}},
        "annotations": {"kedge.extended_support": "true"}});
    let image = text(&post(&fixture.node.admin, "/v2/images", &request).await["image_digest"]);
    fixture.node.wait_analyzed(&image).await;

    let listed = fixture.list(&format!("group=finding&vulnerability={ESM_CVE}")).await;
    assert_eq!(column(&listed, "/asset/id"), [&*image]);

    let found = fixture.search_images(ESM_CVE, "").await;
    let previewed = fixture.preview_exception(json!({"vulnerability": ESM_CVE})).await;
    for page in [found, previewed] {
        assert_eq!(digests(&page), [&*image]);
        assert_eq!(page["images"][0]["affected_packages"][0]["fix"], json!(["1.0-1+esm1"]));
    }
}

#[tokio::test]
async fn the_first_search_after_a_restart_pages_through_older_images() {
    let mut fixture = Fixture::start().await;
    let mut affected = Vec::new();
    for packages in [&[DJANGO][..], &[DJANGO, REQUESTS], &[DJANGO, DJANGO]] {
        affected.push(fixture.add_image("shop/web", &python_image(packages)).await);
    }
    affected.sort();
    fixture.add_image("shop/web", &python_image(&[REQUESTS])).await;
    fixture.node.restart().await;

    let first = fixture.search_images(DJANGO_CVE, "limit=2").await;
    assert_eq!(digests(&first), affected[..2]);
    assert_eq!(first["looked_at"], json!({"indexed": 4, "images": 4}));
    assert_eq!(first["next_page"], "2");

    let second = fixture.search_images(DJANGO_CVE, "limit=2&page=2").await;
    assert_eq!(digests(&second), affected[2..]);
    assert_eq!(second["next_page"], "");
}

#[tokio::test]
async fn an_image_that_cannot_be_matched_is_reported() {
    let fixture = Fixture::start().await;
    let image = fixture.add_image("shop/web", &python_image(&[REQUESTS])).await;
    fixture.add_unreadable_copy(&image).await;

    let found = fixture.search_images(DJANGO_CVE, "").await;
    assert_eq!(found["looked_at"], json!({"indexed": 1, "images": 2}));
    assert!(found["warnings"].to_string().contains("could not be matched"), "{found}");

    let everywhere = fixture.preview_exception(json!({"vulnerability": DJANGO_CVE})).await;
    assert_eq!(everywhere["warnings"], json!(["images that could not be checked: 1"]));

    let subject = json!({"vulnerability": DJANGO_CVE, "image": image});
    let in_one_image = fixture.preview_exception(subject).await;
    assert!(!in_one_image.to_string().contains("could not be checked"), "{in_one_image}");

    let page = fixture.node.admin.get("/console/vulnerabilities").await.text;
    assert!(page.contains("the search is incomplete"), "{page}");
}

#[tokio::test]
async fn a_hidden_finding_has_the_rule_of_its_waiver() {
    let fixture = Fixture::start().await;
    fixture.add_image("shop/web", &python_image(&[DJANGO, REQUESTS])).await;
    fixture.decide(&accept("package=requests", "repository")).await;

    let statement = json!({"vulnerability": {"name": DJANGO_CVE}, "status": "fixed",
        "products": [{"@id": "pkg:pypi/django"}]});
    let document = json!({"@context": "https://openvex.dev/ns/v0.2.0", "@id": "vendor",
        "author": "vendor", "timestamp": "2026-01-01T00:00:00Z", "version": 1,
        "statements": [statement]});
    post(&fixture.node.admin, "/kedge/v1/vex?name=vendor", &document).await;

    for (id, rule, reason) in [
        (DJANGO_CVE, "vex_fixed", "fixed according to vendor (vendor)"),
        ("CVE-2030-0300", "accepted_risk", "accepted by admin: isolated (decision 1)"),
    ] {
        assert_eq!(fixture.search_images(id, "").await["returned_count"], 0);

        let found = fixture.search_images(id, "include_suppressed=true").await;
        let package = &found["images"][0]["affected_packages"][0];
        assert_eq!(package["suppressed_by"], rule);
        assert_eq!(package["suppression_reason"], reason);
    }
}

#[tokio::test]
async fn a_preview_has_only_the_package_version_of_the_exception() {
    let fixture = Fixture::start().await;
    let image = fixture.add_image("shop/web", &python_image(&[DJANGO])).await;
    fixture.add_image("shop/cart", &python_image(&[("django", "3.2.1")])).await;

    let subject = json!({"vulnerability": DJANGO_CVE, "package": "pkg:pypi/django@3.2.4"});
    assert_eq!(digests(&fixture.preview_exception(subject).await), [image]);
}

#[tokio::test]
async fn an_open_finding_is_listed_under_a_name_without_a_waiver() {
    let fixture = Fixture::start().await;
    let host = fixture.registry.host();
    let image = python_image(&[DJANGO, REQUESTS]);
    for repository in ["sandbox/web", "staging/web", "prod/web"] {
        fixture.add_image(repository, &image).await;
    }
    let expect_name = async |repository: &str| {
        let name = format!("{host}/{repository}:1");
        for group in ["finding", "asset", "vulnerability"] {
            let page = fixture.list(&format!("vulnerability={DJANGO_CVE}&group={group}")).await;
            assert_eq!(column(&page, "/asset/name"), [&*name], "{group}");
        }
        assert_eq!(first_name(&fixture.search_images(DJANGO_CVE, "").await), name);
    };
    expect_name("sandbox/web").await;

    let subject = json!({"vulnerability": DJANGO_CVE, "repository": format!("{host}/sandbox/web")});
    let exception = json!({"subject": subject, "reason": "isolated"});
    post(&fixture.node.admin, "/kedge/v1/exceptions", &exception).await;
    expect_name("staging/web").await;

    fixture.decide(&accept("package=django&repository=staging/web", "repository")).await;
    expect_name("prod/web").await;

    // The other findings are still open under the usual name.
    let all = fixture.list("group=asset").await;
    assert_eq!(column(&all, "/asset/name"), [format!("{host}/sandbox/web:1")]);
}

#[tokio::test]
async fn a_decision_on_a_row_covers_the_repository_that_the_row_names() {
    let fixture = Fixture::start().await;
    let host = fixture.registry.host();
    let image = python_image(&[DJANGO]);
    let digest = fixture.add_image("staging/web", &image).await;
    fixture.add_image("prod/web", &image).await;
    fixture.decide(&accept("repository=staging/web", "repository")).await;

    let covered = async |selection: Value| {
        let request = json!({"selection": selection, "action": "accept", "scope": "repository"});
        let preview = post(&fixture.node.admin, "/kedge/v1/decisions/preview", &request).await;
        preview["repositories"].clone()
    };
    for filter in ["group=finding", "group=asset"] {
        let rows = column(&fixture.list(filter).await, "/key");
        let repositories = covered(json!({"filter": filter, "rows": rows})).await;
        assert_eq!(repositories, json!([format!("{host}/prod/web")]), "{filter}");
    }

    // Repeating a command must not extend its decision to another repository.
    let by_digest = covered(json!({"filter": format!("asset={digest}")})).await;
    assert_eq!(by_digest, json!([format!("{host}/staging/web")]));
}

#[tokio::test]
async fn an_earlier_build_is_current_and_has_a_verdict_only_while_it_is_in_use() {
    let fixture = Fixture::start().await;
    let admin = &fixture.node.admin;
    let pinned = fixture.add_image("shop/web", &python_image(&[DJANGO])).await;
    put(admin, &format!("/kedge/v1/images/{pinned}/pin"), &json!({"reason": "rollback"})).await;
    let replaced = fixture.add_image("shop/web", &python_image(&[DJANGO, REQUESTS])).await;
    fixture.add_image("shop/web", &python_image(&[REQUESTS])).await;

    let path = format!("/kedge/v1/findings?vulnerability={DJANGO_CVE}&group=asset");
    let listed =
        fixture.settle(&path, |page| page["rows"][0]["asset"]["verdict"].is_string()).await;
    assert_eq!(column(&listed, "/asset/id"), [&*pinned]);

    let found = fixture.search_images(DJANGO_CVE, "").await;
    let previewed = fixture.preview_exception(json!({"vulnerability": DJANGO_CVE})).await;
    let row = |page: &Value, digest: &String| {
        page["images"][digests(page).iter().position(|own| own == digest).unwrap()].clone()
    };
    for page in [&found, &previewed] {
        assert_eq!(row(page, &pinned)["current"], true);
        assert_eq!(row(page, &replaced)["current"], false);
    }
    assert_eq!(row(&found, &pinned)["verdict"], listed["rows"][0]["asset"]["verdict"]);
    assert_eq!(row(&found, &replaced)["verdict"], Value::Null);
}

#[tokio::test]
async fn the_refusal_of_a_team_role_gives_the_reason() {
    let fixture = Fixture::start().await;
    fixture.set_rules(json!([{"team": "shop", "repository": "shop/*"}])).await;
    let developer = fixture.add_account("dev").await.sending("x-anchore-account", "admin");
    let path = format!("/kedge/v1/query/images/by-vulnerability?vulnerability_id={DJANGO_CVE}");

    let without_role = developer.get(&path).await;
    assert_eq!(without_role.status, 403);
    assert!(!without_role.text.contains("limited to teams"), "{}", without_role.text);

    let member = json!({"username": "dev-owner", "role": "read-only"});
    post(&fixture.node.admin, "/kedge/v1/teams/shop/members", &member).await;
    let in_team = developer.get(&path).await;
    assert_eq!(in_team.status, 403);
    assert!(in_team.text.contains("target=*; your role is limited to teams"), "{}", in_team.text);
}
