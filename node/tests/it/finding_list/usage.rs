//! Assets in use, and the platforms of releases. The model test covers their findings and alerts.

use super::fixture::{Fixture, column, delete, get, post, put, python_image, text, with_python};
use super::{DJANGO, REQUESTS};
use crate::admission;
use crate::github::FakeGitHub;
use kedge_actors::estate::finding_list::{AssetFilter, Departure};
use kedge_model::tokens::AccountName;
use kedge_state::usage;
use kedge_testkit::image::{Image, ImageBuilder};
use serde_json::{Value, json};

const VERSION: &str = "/kedge/v1/applications/shop/versions/1";
const FIXED_DJANGO: (&str, &str) = ("django", "3.2.5");

async fn release(fixture: &Fixture, image: &str) {
    let admin = &fixture.node.admin;
    post(admin, "/v2/applications", &json!({"name": "shop"})).await;
    post(admin, "/v2/applications/shop/versions", &json!({"version_name": "1"})).await;
    post(admin, &format!("{VERSION}/artifacts"), &json!({"images": [image]})).await;
}

async fn verdict(fixture: &Fixture) -> Value {
    get(&fixture.node.admin, &format!("{VERSION}/verdict")).await
}

/// Pushes an index whose amd64 image is always the same. Returns its name and its arm64 image.
fn push_index(fixture: &Fixture, arm_package: (&str, &str)) -> (String, Image) {
    let amd = python_image(&[FIXED_DJANGO]);
    let arm = with_python(ImageBuilder::new().architecture("arm64"), &[arm_package]).build();

    fixture.registry.push("shop/web", "amd", &amd);
    fixture.registry.push("shop/web", "arm", &arm);
    (fixture.registry.push_index("shop/web", "lts", &[&amd, &arm]).0, arm)
}

async fn add_all_platforms(fixture: &Fixture, name: &str, arm: &Image) {
    let request = json!({"source": {"tag": {"pull_string": name}}});
    post(&fixture.node.admin, "/v2/images?kedge_platforms=all", &request).await;
    fixture.node.wait_analyzed(&arm.manifest.digest).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_release_keeps_the_platforms_of_its_own_index() {
    let fixture = Fixture::start().await;
    let (name, released) = push_index(&fixture, DJANGO);
    fixture.node.analyze(&name).await;
    release(&fixture, &name).await;

    let incomplete = verdict(&fixture).await;
    assert_eq!(incomplete["verdict"], "incomplete", "{incomplete}");
    assert_eq!(incomplete["members"][1]["name"], format!("{name}[linux/arm64]"));
    assert_eq!(incomplete["verdicts"][1]["not_checked"][0]["code"], "platform_not_checked");

    add_all_platforms(&fixture, &name, &released).await;
    let (_, rebuilt) = push_index(&fixture, FIXED_DJANGO);
    add_all_platforms(&fixture, &name, &rebuilt).await;

    fixture.registry.deny(true);
    assert_eq!(verdict(&fixture).await["verdict"], "stop");

    let admin = &fixture.node.admin;
    let has_finding =
        |page: &Value| column(page, "/asset/id") == [released.manifest.digest.as_str()];
    admin.until("/kedge/v1/findings?group=finding", has_finding).await;

    let packages = get(admin, &format!("{VERSION}/packages")).await;
    assert_eq!(packages["packages"].as_array().unwrap().len(), 2, "{packages}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_release_does_not_pass_until_the_registry_has_listed_its_platforms() {
    let fixture = Fixture::start().await;
    let (name, arm) = push_index(&fixture, FIXED_DJANGO);
    fixture.node.analyze(&name).await;
    add_all_platforms(&fixture, &name, &arm).await;

    fixture.registry.deny(true);
    release(&fixture, &name).await;
    assert_eq!(verdict(&fixture).await["verdict"], "incomplete");

    fixture.registry.deny(false);
    assert_eq!(verdict(&fixture).await["passed"], true);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn retention_keeps_and_counts_pinned_and_released_images() {
    let fixture = Fixture::start().await;
    let admin = &fixture.node.admin;
    let unused = fixture.add_image("unused", &python_image(&[("a", "1")])).await;
    let pinned = fixture.add_image("pinned", &python_image(&[("b", "1")])).await;
    let released = fixture.add_image("released", &python_image(&[("c", "1")])).await;
    put(admin, &format!("/kedge/v1/images/{pinned}/pin"), &json!({})).await;
    release(&fixture, &released).await;

    let rule = json!({"rule": {"transition": "archive", "analysis_age_days": 0}});
    let policy = json!({"artifact_type": "image", "days_since_analyzed": 0,
        "even_if_exists_in_runtime_inventory": true});
    for (route, request) in [("archives", rule), ("lifecycle", policy)] {
        let preview = post(admin, &format!("/kedge/v1/{route}/preview"), &request).await;

        assert_eq!(preview["images"].as_array().unwrap().len(), 1, "{preview}");
        assert_eq!(preview["images"][0]["image_digest"], unused);
        assert_eq!(preview["in_use_count"], 2);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_search_names_a_release_from_the_console_whose_other_platform_is_affected() {
    let fixture = Fixture::start().await;
    let admin = &fixture.node.admin;
    let (name, arm) = push_index(&fixture, DJANGO);
    fixture.node.analyze(&name).await;
    add_all_platforms(&fixture, &name, &arm).await;

    post(admin, "/v2/applications", &json!({"name": "shop"})).await;
    post(admin, "/v2/applications/shop/versions", &json!({"version_name": "1"})).await;
    let fields = [("action", "put"), ("version", "1"), ("type", "image"), ("artifact", &name)];
    let added = admin.submit("/console/applications/shop", &fields).await;
    assert!(added.status.is_redirection(), "{}", added.text);

    // Both the tag and the amd64 image move to another index.
    let (_, rebuilt) = push_index(&fixture, FIXED_DJANGO);
    add_all_platforms(&fixture, &name, &rebuilt).await;

    let of_release = fixture.list("application=shop@1&group=finding").await;
    assert_eq!(column(&of_release, "/asset/id"), [arm.manifest.digest.as_str()]);

    let search = "vulnerability=CVE-2030-0100&state=all";
    let affected = async || fixture.list(search).await["supported_releases"].clone();
    assert_eq!(affected().await["releases"][0]["name"], "shop@1");

    let unrelated = fixture.list("vulnerability=CVE-2030-0200").await;
    assert_eq!(unrelated["supported_releases"]["count"], 0);

    put(admin, &format!("{VERSION}/support"), &json!({"supported": false})).await;
    assert_eq!(affected().await["count"], 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_archive_rule_deletes_no_platform_of_a_release() {
    let fixture = Fixture::start().await;
    let admin = &fixture.node.admin;
    let (name, arm) = push_index(&fixture, DJANGO);
    let amd = fixture.node.analyze(&name).await["image_digest"].clone();
    add_all_platforms(&fixture, &name, &arm).await;
    release(&fixture, &name).await;
    post(admin, "/v2/archives/images", &json!([amd, arm.manifest.digest])).await;

    let rule = json!({"rule": {"transition": "delete", "analysis_age_days": 0}});
    let preview = post(admin, "/kedge/v1/archives/preview", &rule).await;
    assert_eq!(preview["images"], json!([]));
    assert_eq!(preview["in_use_count"], 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_summary_counts_the_assets_of_the_list() {
    let fixture = Fixture::start().await;
    let admin = &fixture.node.admin;
    let pinned = fixture.add_image("web", &python_image(&[DJANGO])).await;
    let is_blocked = |page: &Value| page["verdicts"]["stop"] == 1;
    admin.until("/kedge/v1/assets", is_blocked).await;
    put(admin, &format!("/kedge/v1/images/{pinned}/pin"), &json!({})).await;
    fixture.add_image("web", &python_image(&[REQUESTS])).await;

    let broken = ImageBuilder::new().layer(&[("app/lib.jar", b"PK\x03\x04 truncated")]);
    fixture.add_image("broken", &with_python(broken, &[REQUESTS]).build()).await;

    let is_evaluated = |page: &Value| {
        (0..3).all(|i| page["rows"][i]["verdict_name"].is_string()) && is_blocked(page)
    };
    let listed = admin.until("/kedge/v1/assets", is_evaluated).await["verdicts"].clone();

    let summary = get(admin, "/kedge/v1/summary").await;
    assert_eq!(summary["analysis"]["analyzed"], 3);
    assert_eq!(
        summary["verdicts"],
        json!({"go": listed["go"], "warn": listed["warn"], "stop": 1, "none": 1})
    );
    assert_eq!(summary["incomplete_assets"], 1);

    let overview = admin.get("/console/").await.text;
    assert!(overview.contains("1 asset with an incomplete verdict"), "{overview}");
}

async fn fixed_count(fixture: &Fixture) -> Value {
    fixture.list("state=fixed").await["finding_count"].clone()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_platform_is_not_fixed_until_its_successor_is_added() {
    let fixture = Fixture::start().await;
    let (name, vulnerable) = push_index(&fixture, DJANGO);
    add_all_platforms(&fixture, &name, &vulnerable).await;

    // Without a platform, a request adds those of the tag's previous index.
    let (_, rebuilt) = push_index(&fixture, ("django", "3.2.3"));
    fixture.node.analyze(&name).await;
    fixture.node.wait_analyzed(&rebuilt.manifest.digest).await;
    assert_eq!(fixed_count(&fixture).await, 0);

    let (_, fixed) = push_index(&fixture, FIXED_DJANGO);
    let request = json!({"source": {"tag": {"pull_string": name}}});
    post(&fixture.node.admin, "/v2/images?kedge_platforms=linux/amd64", &request).await;
    assert_eq!(fixed_count(&fixture).await, 0);

    let path = "/kedge/v1/report-templates/time-to-fix/report?format=json";
    let report = get(&fixture.node.admin, path).await;
    let rows = report["rows"].as_array().unwrap();
    assert!(!rows.is_empty(), "{report}");
    assert!(rows.iter().all(|row| row["fixed"].is_null()), "{report}");

    add_all_platforms(&fixture, &name, &fixed).await;
    assert_ne!(fixed_count(&fixture).await, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_admitted_images_of_one_repository_are_in_use() {
    let fixture = Fixture::start().await;
    let first = fixture.add_build("shop/app", &["1.0.0"], &[DJANGO]).await;
    let second = fixture.add_build("shop/app", &["1.0.1"], &[]).await;
    let webhook =
        admission::webhook(&fixture.node, json!([{"name": "all", "mode": "analysis"}]), "block")
            .await;

    let container = |tag: &str| json!({"name": tag.replace('.', "-"), "image": format!("{}/shop/app:{tag}", fixture.registry.host())});
    let mut pod = admission::pod("");
    pod["spec"]["containers"] = json!([container("1.0.0"), container("1.0.1")]);
    assert_eq!(admission::answer(&fixture.node, &webhook, &pod).await["allowed"], true);

    expect_in_use(&fixture, &first).await;
    expect_in_use(&fixture, &second).await;
}

async fn expect_in_use(fixture: &Fixture, image: &str) {
    let handle = fixture.node.node().handle();
    let image = image.parse().unwrap();
    let reason = || handle.read(|view| usage::reason(view, AccountName::admin(), &image)).unwrap();

    fixture.settle("/v2/status", |_| reason().is_some()).await;
}

async fn admit(fixture: &Fixture, webhook: &str, image: &str) {
    let pod = admission::pod(&format!("{}/{image}", fixture.registry.host()));
    let answer = admission::answer(&fixture.node, webhook, &pod).await;

    assert_eq!(answer["allowed"], true, "{answer}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_image_that_is_admitted_without_a_check_is_in_use() {
    let fixture = Fixture::start().await;
    let rules = json!([
        {"name": "emergency", "images": ["*/emergency/*"], "mode": "breakglass"},
        {"name": "audited", "images": ["*/audited/*"], "mode": "audit"},
    ]);
    let webhook = admission::webhook(&fixture.node, rules, "allow").await;

    for repository in ["emergency/app", "unmatched/app", "audited/app"] {
        let old = fixture.add_build(repository, &["live"], &[DJANGO]).await;

        fixture.registry.deny(true);
        admit(&fixture, &webhook, &format!("{repository}:live")).await;
        expect_in_use(&fixture, &old).await;

        fixture.registry.deny(false);
        fixture.add_build(repository, &["live"], &[FIXED_DJANGO]).await;
    }
    assert_eq!(fixed_count(&fixture).await, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_admitted_image_that_is_added_later_is_in_use() {
    let fixture = Fixture::start().await;
    let webhook = admission::webhook(&fixture.node, json!([]), "allow").await;
    let (name, arm) = push_index(&fixture, DJANGO);
    let (_, index) = fixture.registry.push_index("shop/web", "lts", &[&arm]);

    let known = fixture.add_build("shop/known", &["1"], &[]).await;
    admit(&fixture, &webhook, &format!("shop/web@{index}")).await;
    admit(&fixture, &webhook, "shop/app:1.0.0").await;
    admit(&fixture, &webhook, "shop/known:1").await;

    // The first lookup of the earlier admissions has then failed.
    expect_in_use(&fixture, &known).await;

    let tagged = fixture.add_build("shop/app", &["1.0.0"], &[DJANGO]).await;
    add_all_platforms(&fixture, &name, &arm).await;
    expect_in_use(&fixture, &tagged).await;
    expect_in_use(&fixture, &arm.manifest.digest).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_image_that_is_admitted_during_its_analysis_is_in_use() {
    let fixture = Fixture::start().await;
    let rules = json!([{"name": "all", "unknown": "allow"}]);
    let webhook = admission::webhook(&fixture.node, rules, "block").await;

    let image = python_image(&[DJANGO]);
    let pod = admission::pod(&fixture.registry.push("shop/app", "live", &image));
    fixture.registry.stall(&image.blobs[0].digest);

    let review = admission::review(&pod, &Value::Null, false);
    let path = format!("{webhook}?timeout=4s");
    let answer = fixture.node.admin.anonymous().post(&path, &review).await.json();
    assert_eq!(answer["response"]["allowed"], true, "{answer}");

    expect_in_use(&fixture, &image.manifest.digest).await;
}

/// Returns the digests of the amd64 image and the arm64 image, and the name of their index.
async fn add_index(fixture: &Fixture) -> (String, String, String) {
    let (name, arm) = push_index(fixture, DJANGO);
    let amd = text(&fixture.node.analyze(&name).await["image_digest"]);
    add_all_platforms(fixture, &name, &arm).await;

    (amd, arm.manifest.digest, name)
}

/// Creates a ticket for `shop/web`, and fixes its findings in a new build.
async fn fix_ticket(fixture: &Fixture) -> FakeGitHub {
    let admin = &fixture.node.admin;
    let github = FakeGitHub::start().await;
    post(admin, "/v2/notifications/endpoints/github/configurations", &github.configuration()).await;

    fixture.add_image("shop/web", &python_image(&[("flask", "2.0.0")])).await;
    let selection = json!({"filter": "package=flask"});
    let request = json!({"selection": selection, "action": "ticket", "endpoint": "issues"});
    post(admin, "/kedge/v1/decisions", &request).await;

    fixture.add_image("shop/web", &python_image(&[("flask", "2.0.5")])).await;
    github
}

async fn mentions_release(fixture: &Fixture) -> bool {
    // A query waits for the index.
    fixture.list("").await;

    let estate = fixture.node.node().system().estate();
    let assets = AssetFilter::default();
    let tickets = estate.ticket_findings(AccountName::admin(), &assets, [1].into(), true).await;
    tickets.unwrap()[&1].departures.contains(&Departure::ReleaseNotChecked)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_ticket_mentions_a_missing_image_that_was_released_by_digest() {
    let fixture = Fixture::start().await;
    let admin = &fixture.node.admin;
    let released = fixture.add_build("shop/web", &["lts"], &[]).await;
    let unrelated = fixture.add_build("shop/other", &["lts"], &[]).await;
    release(&fixture, &released).await;
    post(admin, &format!("{VERSION}/artifacts"), &json!({"images": [unrelated]})).await;
    let _github = fix_ticket(&fixture).await;

    post(admin, "/v2/archives/images", &json!([unrelated])).await;
    assert!(!mentions_release(&fixture).await);

    post(admin, "/v2/archives/images", &json!([released])).await;
    assert!(mentions_release(&fixture).await);

    delete(admin, &format!("/v2/archives/images/{released}?force=true")).await;
    assert!(mentions_release(&fixture).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_ticket_mentions_a_deleted_platform_of_a_release() {
    let fixture = Fixture::start().await;
    let (_, arm, name) = add_index(&fixture).await;
    release(&fixture, &name).await;
    let _github = fix_ticket(&fixture).await;
    assert!(!mentions_release(&fixture).await);

    delete(&fixture.node.admin, &format!("/v2/images/{arm}?force=true")).await;
    assert!(mentions_release(&fixture).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deleting_a_released_image_keeps_its_other_platform_in_use() {
    let fixture = Fixture::start().await;
    let (amd, arm, _) = add_index(&fixture).await;
    release(&fixture, &amd).await;
    verdict(&fixture).await;

    delete(&fixture.node.admin, &format!("/v2/images/{amd}?force=true")).await;

    // Saving the settings updates the marks.
    fixture.supersede_builds().await;
    let build = get(&fixture.node.admin, &format!("/kedge/v1/images/{arm}/build")).await;
    assert_eq!(build["use_reason"], "it belongs to the supported version shop@1");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_platform_shows_and_removes_the_pin_of_its_index() {
    let fixture = Fixture::start().await;
    let admin = &fixture.node.admin;
    let (amd, arm, _) = add_index(&fixture).await;
    let build = async |image: &str| get(admin, &format!("/kedge/v1/images/{image}/build")).await;

    put(admin, &format!("/kedge/v1/images/{amd}/pin"), &json!({"reason": "customer"})).await;
    expect_in_use(&fixture, &arm).await;
    assert_eq!(build(&arm).await["pin"]["reason"], "customer");

    let page = admin.get(&format!("/console/images/{arm}")).await.text;
    assert!(page.contains("This image is in use, because it is pinned."), "{page}");

    let are_in_use = |page: &Value| (0..2).all(|i| page["rows"][i]["in_use"] == true);
    admin.until("/kedge/v1/assets", are_in_use).await;

    delete(admin, &format!("/kedge/v1/images/{arm}/pin")).await;
    assert_eq!(build(&amd).await["pin"], Value::Null);
    assert_eq!(build(&arm).await["use_reason"], Value::Null);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_package_without_a_readable_version_is_not_fixed() {
    let mut fixture = Fixture::start().await;
    let old = fixture.add_image("shop/web", &python_image(&[DJANGO])).await;
    fixture.expect_alerts(&[&old]).await;

    fixture.add_image("shop/web", &python_image(&[("django", "UNKNOWN")])).await;
    fixture.expect_alerts(&[]).await;
    let closed = get(&fixture.node.admin, "/kedge/v1/alerts?state=closed").await.to_string();
    assert!(closed.contains("it is incomplete"), "{closed}");
    assert_eq!(fixed_count(&fixture).await, 0);

    fixture.node.restart().await;
    assert_eq!(fixed_count(&fixture).await, 0);

    fixture.add_image("shop/web", &python_image(&[FIXED_DJANGO, ("flask", "UNKNOWN")])).await;
    assert_eq!(fixed_count(&fixture).await, 1);
}
