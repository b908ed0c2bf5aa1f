//! Exposure in lists, due dates, notifications and reviews.

use super::fixture::{Fixture, KEV, column, get, post, put, python_image, text};
use super::triage::accept;
use super::{DJANGO, FLASK, assets};
use kedge_artifact::time::{DAY_MS, Timestamp};
use kedge_state::{exposure, first_seen};
use reqwest::StatusCode;
use serde_json::{Value, json};
use std::fs;

const SETTINGS: &str = "/kedge/v1/exposure-settings";
const INGRESS: &str = "Ingress shop/web, host shop.example.com";

impl Fixture {
    /// Runs each image in a pod with the name of its repository. An Ingress leads to `web`.
    async fn report_routes(&self, images: &[(&str, &str)], has_ingress: bool) {
        let reference = |name: &str| format!("{}/shop/{name}:1", self.registry.host());
        let route = json!({"exposure": "exposed", "description": INGRESS, "class": "nginx",
            "pod_uids": ["web"], "images": [reference("web")]});
        let routing =
            json!({"unreadable_kinds": [], "routes": has_ingress.then_some(route).as_slice()});

        let pod =
            |(name, _): &(&str, &str)| json!({"uid": name, "name": name, "namespace_uid": "1"});
        let container = |(name, digest): &(&str, &str)| {
            json!({"id": name, "name": "main", "pod_uid": name, "image_tag": reference(name),
                "image_digest": digest})
        };
        let report = json!({
            "cluster_name": "prod", "timestamp": "2026-01-01T10:00:00Z",
            "namespaces": [{"uid": "1", "name": "shop", "routing": routing}],
            "pods": images.iter().map(pod).collect::<Vec<_>>(),
            "containers": images.iter().map(container).collect::<Vec<_>>(),
        });
        post(&self.node.admin, "/v2/kubernetes-inventory", &report).await;
    }

    async fn expect_assets(&self, exposure: &str, expected: &[&str]) -> Value {
        let path = format!("/kedge/v1/findings?group=asset&exposure={exposure}");
        self.node.admin.until(&path, |page| assets(page) == expected).await
    }

    async fn wait_for_sightings(&self, repository: &str) {
        let name = format!("{}/{repository}", self.registry.host());
        let handle = self.node.node().handle();
        let sightings =
            || handle.read(|view| first_seen::of_repository(view, &"admin".into(), &name));
        self.node.admin.until(SETTINGS, |_| sightings().unwrap().is_some()).await;
    }
}

fn days_to_fix(row: &Value) -> i64 {
    let time = |field: &str| text(&row[field]).parse::<Timestamp>().unwrap().0;
    (time("due_at") - time("first_seen")) / DAY_MS
}

#[tokio::test]
async fn lists_filter_and_rank_by_exposure() {
    let fixture = Fixture::start().await;
    let admin = &fixture.node.admin;
    let batch = fixture.add_image("shop/batch", &python_image(&[FLASK, DJANGO])).await;
    let idle = fixture.add_image("shop/idle", &python_image(&[DJANGO])).await;
    let web = fixture.add_image("shop/web", &python_image(&[FLASK])).await;
    fixture.report_routes(&[("batch", &batch), ("web", &web)], true).await;

    let exposed = fixture.expect_assets("exposed", &[&web]).await;
    assert_eq!(exposed["rows"][0]["asset"]["exposure_reason"], INGRESS);
    fixture.expect_assets("internal", &[&batch]).await;
    fixture.expect_assets("unknown", &[&idle]).await;
    assert_eq!(assets(&fixture.list("group=asset").await), [&*web, &batch, &idle]);
    assert_eq!(assets(&fixture.list("group=finding&exploited=true").await), [&*web, &batch]);
    assert_eq!(fixture.list("").await["rows"][0]["exposed_asset_count"], 1);

    assert_eq!(column(&get(admin, "/kedge/v1/assets?exposure=exposed").await, "/id"), [&*web]);
    let workloads = get(admin, "/kedge/v1/workloads?exposure=exposed").await;
    assert_eq!(column(&workloads, "/exposure_reason"), [INGRESS]);
    assert!(admin.get("/console/workloads").await.text.contains("host shop.example.com"));

    let rules = json!([{"exposure": "internal", "ingress_class": "nginx"},
        {"exposure": "exposed", "repository": "shop/idle"}]);
    put(admin, SETTINGS, &json!({"preset": "none", "rules": rules})).await;
    fixture.expect_assets("exposed", &[&idle]).await;
    assert_eq!(get(admin, "/kedge/v1/workloads?exposure=internal").await["row_count"], 2);
}

#[tokio::test]
async fn an_agent_without_routes_leaves_exposure_unknown() {
    let fixture = Fixture::start().await;
    let web = fixture.add_image("shop/web", &python_image(&[FLASK])).await;
    fixture.report_routes(&[("web", &web)], false).await;
    fixture.expect_assets("internal", &[&web]).await;

    fixture.report_running("other", "shop", &[&web]).await;
    let page = fixture.expect_assets("unknown", &[&web]).await;
    let reason = "The agent of cluster other does not report routes";
    assert_eq!(page["rows"][0]["asset"]["exposure_reason"], reason);

    for list in ["findings", "assets", "workloads"] {
        let page = get(&fixture.node.admin, &format!("/kedge/v1/{list}?exposure=exposed")).await;
        assert!(page["warnings"].to_string().contains("with unknown exposure"), "{page}");
    }
}

#[tokio::test]
async fn a_user_who_may_not_list_workloads_sees_no_exposure() {
    let fixture = Fixture::start().await;
    let web = fixture.add_image("shop/web", &python_image(&[FLASK])).await;
    fixture.report_routes(&[("web", &web)], true).await;
    fixture.expect_assets("exposed", &[&web]).await;

    put(&fixture.node.admin, "/kedge/v1/roles/viewer", &json!({"permissions": ["listImages"]}))
        .await;
    let user = fixture.add_user("admin", "bob", "viewer").await;
    for path in ["/kedge/v1/findings", "/kedge/v1/assets"] {
        let page = get(&user, path).await;
        assert!(page["row_count"] == 1 && !page.to_string().contains("exposure"), "{page}");
        assert_eq!(
            user.get(&format!("{path}?exposure=exposed")).await.status,
            StatusCode::FORBIDDEN
        );
    }
}

#[tokio::test]
async fn the_preset_follows_an_ingress_without_restarting_the_clock() {
    let fixture = Fixture::start().await;
    let web = fixture.add_image("shop/web", &python_image(&[DJANGO])).await;
    fixture.report_routes(&[("web", &web)], false).await;
    fixture.wait_for_sightings("shop/web").await;

    let before = fixture.expect_assets("internal", &[&web]).await["rows"][0].clone();
    assert_eq!(before["due_reason"], "15 days from first seen: critical severity");
    assert_eq!(days_to_fix(&fixture.list("preset=bod-26-04").await["rows"][0]), 60);

    put(&fixture.node.admin, SETTINGS, &json!({"preset": "bod-26-04", "rules": []})).await;
    for (exposure, days) in [("exposed", 3), ("internal", 60), ("exposed", 3)] {
        fixture.report_routes(&[("web", &web)], exposure == "exposed").await;
        let row = &fixture.expect_assets(exposure, &[&web]).await["rows"][0];

        assert_eq!((days_to_fix(row), &row["first_seen"]), (days, &before["first_seen"]));
        assert!(text(&row["due_reason"]).contains(&format!("exploited, {exposure}, ")), "{row}");
    }
}

#[tokio::test]
async fn under_the_preset_an_old_listing_is_overdue_in_lists_and_gates() {
    let fixture = Fixture::start().await;
    let admin = &fixture.node.admin;
    let catalog = fs::read_to_string(fixture.node.path(KEV)).unwrap();
    fs::write(fixture.node.path(KEV), catalog.replace("2030-01-01", "2020-01-01")).unwrap();
    fixture.node.sync_without_nvd().await;

    let policy = crate::model::overdue_policy("overdue");
    post(admin, "/v2/policies", &policy).await;
    let web = fixture.add_image("shop/web", &python_image(&[FLASK])).await;
    let tag = format!("{}/shop/web:1", fixture.registry.host());
    let check = format!("/v2/images/{web}/check?tag={tag}&policy_id=overdue");

    for (preset, count, action) in [("none", 0, "go"), ("bod-26-04", 1, "stop")] {
        put(admin, SETTINGS, &json!({"preset": preset, "rules": []})).await;
        assert_eq!(fixture.list("overdue=true").await["finding_count"], count);
        assert_eq!(get(admin, &check).await["evaluations"][0]["final_action"], action);
    }

    let detail = get(admin, &format!("{check}&detail=true")).await.to_string();
    assert!(detail.contains("(target=3 days from its KEV listing, "), "{detail}");
    assert_eq!(fixture.list("").await["rows"][0]["due_at"], "2020-01-04T00:00:00Z");
}

#[tokio::test]
async fn a_new_exposure_is_announced_once_and_needs_a_review() {
    let fixture = Fixture::start().await;
    let admin = &fixture.node.admin;
    let chat = fixture.add_endpoint("chat").await;
    let web = fixture.add_image("shop/web", &python_image(&[DJANGO, FLASK])).await;
    fixture.decide(&accept("package=django", "repository")).await;
    fixture.wait_for_sightings("shop/web").await;
    put(admin, "/kedge/v1/views/edge", &json!({"filter": "exposure=exposed", "endpoints": [chat]}))
        .await;

    fixture.report_routes(&[("web", &web)], true).await;
    let list = admin.until("/kedge/v1/waivers", |list| list["counts"]["needs_review"] == 1).await;
    assert_eq!(list["waivers"][0]["review"]["exposed"], json!(["CVE-2030-0100"]));
    assert!(
        admin.get("/console/").await.text.contains("CVE-2030-0100 is now in an exposed workload")
    );
    assert!(fixture.messages(&chat, 1).await[0].contains("CVE-2030-0200"));

    let handle = fixture.node.node().handle();
    let announced = || handle.read(|view| exposure::announced(view, &"admin".into())).unwrap();
    let wait_for_route = async |is_present: bool| {
        let is_met =
            |_: &Value| announced().first().is_some_and(|it| it.left_at.is_none() == is_present);
        admin.until(SETTINGS, is_met).await;
    };
    wait_for_route(true).await;
    post(admin, "/kedge/v1/waivers/decision:1/renew", &json!({})).await;

    for has_ingress in [false, true] {
        fixture.report_routes(&[("web", &web)], has_ingress).await;
        wait_for_route(has_ingress).await;
    }
    assert_eq!(get(admin, "/kedge/v1/waivers").await["counts"]["needs_review"], 0);
}
