//! Assets in use, and the platforms of releases. The model test covers their findings and alerts.

use super::fixture::{Fixture, column, get, post, put, python_image, with_python};
use super::{DJANGO, REQUESTS};
use crate::admission;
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

    let handle = fixture.node.node().handle();
    let is_in_use = |image: &String| {
        let reason =
            handle.read(|view| usage::reason(view, &"admin".into(), &image.parse().unwrap()));
        reason.unwrap().is_some()
    };
    fixture.settle("/v2/status", |_| is_in_use(&first) && is_in_use(&second)).await;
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
