//! Alerts and their messages across rebuilds and deployments.

use super::DJANGO;
use super::fixture::{Fixture, column, delete, get, post, put, python_image, text};
use crate::admission;
use crate::github::FakeGitHub;
use kedge_model::alert::{CLOSED_EVENT, OPENED_EVENT};
use kedge_state::alert::series;
use kedge_state::{notification, usage};
use serde_json::{Value, json};

const FIXED_DJANGO: (&str, &str) = ("django", "3.2.5");
/// Has a known exploited vulnerability.
const FLASK: (&str, &str) = ("flask", "2.0.1");

impl Fixture {
    /// Waits until exactly these images have alerts, and all messages are delivered. Returns the event
    /// types of the messages.
    pub(super) async fn expect_alerts(&self, digests: &[&String]) -> Vec<String> {
        let node = self.node.node();
        let account = "admin".into();
        let pending = || node.handle().read(|view| series::all_pending(view, &account)).unwrap();
        let messages = || {
            node.handle().read(|view| notification::deliveries(view, &account, None, 100)).unwrap()
        };

        let is_settled = |page: &Value| {
            for task in ["announce_alerts", "send_notifications"] {
                node.system().tasks().run_now(task);
            }
            let alerts = page["alerts"].as_array().unwrap();
            alerts.len() == digests.len()
                && alerts.iter().all(|alert| digests.contains(&&text(&alert["image_digest"])))
                && pending().is_empty()
                && messages().iter().all(|message| message.state.is_final())
        };
        self.settle("/kedge/v1/alerts", is_settled).await;
        messages().iter().map(|message| message.topics[0].event.clone()).collect()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rebuild_is_news_only_with_a_new_cause() {
    let fixture = Fixture::start().await;
    let admin = &fixture.node.admin;
    let rule = json!({"id": "r", "gate": "vulnerabilities", "trigger": "kev_list", "action": "STOP",
        "params": []});
    let mut record = get(admin, "/v2/policies?detail=true").await[0].clone();
    record["policy"]["rule_sets"][0]["rules"].as_array_mut().unwrap().push(rule);
    put(admin, &format!("/v2/policies/{}?active=true", text(&record["policy_id"])), &record).await;

    let github = FakeGitHub::start().await;
    let endpoint = json!({"kind": "github", "configuration": github.configuration(), "pace": {"every": "event"}});
    post(admin, "/kedge/v1/notifications/endpoints", &endpoint).await;
    let count =
        |messages: &[String], event: &str| messages.iter().filter(|it| *it == event).count();

    let first = fixture.add_build("shop/app", &["1.0.1"], &[FLASK]).await;
    let messages = fixture.expect_alerts(&[&first]).await;
    assert_eq!(count(&messages, OPENED_EVENT), 1);
    assert_eq!(count(&messages, "user.checks.tag.vulnerabilities.update"), 1);

    let second = fixture.add_build("shop/app", &["1.0.2"], &[FLASK]).await;
    assert_eq!(fixture.expect_alerts(&[&first, &second]).await, messages);

    fixture.supersede_builds().await;
    let third = fixture.add_build("shop/app", &["1.0.3"], &[FLASK]).await;
    assert_eq!(fixture.expect_alerts(&[&third]).await, messages);

    let worse = fixture.add_build("shop/app", &["1.0.4"], &[FLASK, DJANGO]).await;
    let messages = fixture.expect_alerts(&[&worse]).await;
    assert_eq!(count(&messages, OPENED_EVENT), 2);
    assert_eq!(count(&messages, CLOSED_EVENT), 0);

    fixture.add_build("shop/app", &["1.0.5"], &[FIXED_DJANGO]).await;
    fixture.expect_alerts(&[]).await;
    assert_eq!(github.states(), ["closed", "closed"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_shared_image_does_not_connect_the_later_builds_of_two_repositories() {
    let fixture = Fixture::start().await;
    let github = FakeGitHub::start().await;
    let endpoint = json!({"kind": "github", "configuration": github.configuration(), "pace": {"every": "event"}});
    post(&fixture.node.admin, "/kedge/v1/notifications/endpoints", &endpoint).await;
    let opened = |messages: Vec<String>| messages.iter().filter(|it| *it == OPENED_EVENT).count();

    let image = python_image(&[DJANGO]);
    let shared = &image.manifest.digest;
    for repository in ["shop/app", "tools/cli"] {
        let tag = fixture.registry.push(repository, "live", &image);
        fixture.node.analyze(&tag).await;
        get(&fixture.node.admin, &format!("/v2/images/{shared}/check?tag={tag}")).await;
        assert_eq!(opened(fixture.expect_alerts(&[shared]).await), 1);
    }

    fixture.add_build("shop/app", &["live"], &[FIXED_DJANGO]).await;
    let has_moved = |page: &Value| page["alerts"].to_string().contains("tools/cli:live");
    fixture.settle("/kedge/v1/alerts", has_moved).await;

    let tool = fixture.add_build("tools/cli", &["live"], &[DJANGO]).await;
    assert_eq!(opened(fixture.expect_alerts(&[&tool]).await), 2);
    assert_eq!(github.states(), ["closed"]);

    let app = fixture.add_build("shop/app", &["live"], &[DJANGO]).await;
    assert_eq!(opened(fixture.expect_alerts(&[&tool, &app]).await), 3);
}

impl Fixture {
    /// Adds a build that fails as `prod/app:live`, and passes as `staging/app:1`.
    async fn add_promoted_build(&self) -> String {
        let admin = &self.node.admin;
        let mut record = get(admin, "/v2/policies?detail=true").await[0].clone();
        let staging = json!({"id": "staging", "name": "staging", "registry": "*", "repository": "staging/*",
            "image": {"type": "tag", "value": "*"}, "rule_set_ids": ["none"], "allowlist_ids": []});
        let no_rules = json!({"id": "none", "name": "none", "version": "2", "rules": []});
        record["policy"]["mappings"].as_array_mut().unwrap().insert(0, staging);
        record["policy"]["rule_sets"].as_array_mut().unwrap().push(no_rules);
        put(admin, &format!("/v2/policies/{}?active=true", text(&record["policy_id"])), &record)
            .await;

        let image = python_image(&[DJANGO]);
        for (repository, tag) in [("staging/app", "1"), ("prod/app", "live")] {
            self.node.analyze(&self.registry.push(repository, tag, &image)).await;
        }

        let digest = image.manifest.digest.clone();
        self.expect_alerts(&[&digest]).await;
        digest
    }

    /// Moves `prod/app:live` to a fixed build, once the old one is marked as in use.
    async fn expect_alert_after_rebuild(&self, old: &String) {
        let handle = self.node.node().handle();
        let reason =
            || handle.read(|view| usage::reason(view, &"admin".into(), &old.parse().unwrap()));
        self.settle("/v2/status", |_| reason().unwrap().is_some()).await;

        self.add_build("prod/app", &["live"], &[FIXED_DJANGO]).await;
        let has_verdicts = |page: &Value| {
            let rows = page["rows"].as_array().unwrap();
            rows.len() == 2 && rows.iter().all(|row| row["verdict"].is_string())
        };
        self.settle("/kedge/v1/assets", has_verdicts).await;

        let is_stopped = |page: &Value| column(page, "/id") == [old.as_str()];
        self.settle("/kedge/v1/assets?verdict=stop", is_stopped).await;
        self.expect_alerts(&[old]).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pinned_image_keeps_the_alert_of_a_moved_tag_although_it_passes_under_another() {
    let fixture = Fixture::start().await;
    let old = fixture.add_promoted_build().await;
    let pin = format!("/kedge/v1/images/{old}/pin");
    put(&fixture.node.admin, &pin, &json!({})).await;

    fixture.expect_alert_after_rebuild(&old).await;

    delete(&fixture.node.admin, &pin).await;
    fixture.expect_alerts(&[]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_declared_image_keeps_the_alert_of_the_tag_in_its_template() {
    let fixture = Fixture::start().await;
    let old = fixture.add_promoted_build().await;
    let declare = async |name: &str| {
        let image = format!("{}/{name}@{old}", fixture.registry.host());
        let declared = json!({"owner": {"kind": "CronJob", "name": "report"}, "container": "main",
            "is_template": true, "image_tag": image});
        let namespace = json!({"uid": "00000000-0000-4000-8000-000000000001", "name": "shop",
            "declared": [declared]});
        let report = json!({"cluster_name": "prod", "timestamp": "2026-01-01T10:00:00Z",
            "namespaces": [namespace], "nodes": [], "pods": [], "containers": []});
        post(&fixture.node.admin, "/v2/kubernetes-inventory", &report).await;
    };

    declare("prod/app:live").await;
    fixture.expect_alert_after_rebuild(&old).await;

    declare("staging/app:1").await;
    fixture.expect_alerts(&[]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_fix_that_is_pushed_right_after_a_deployment_closes_no_alert() {
    let fixture = Fixture::start().await;
    let old = fixture.add_build("shop/app", &["live"], &[DJANGO]).await;
    fixture.expect_alerts(&[&old]).await;

    fixture.report_running("prod", "shop", &[&old]).await;
    let fixed = fixture.add_build("shop/app", &["live"], &[FIXED_DJANGO]).await;
    let tag = format!("{}/shop/app:live", fixture.registry.host());
    get(&fixture.node.admin, &format!("/v2/images/{fixed}/check?tag={tag}")).await;

    fixture.expect_alerts(&[&old]).await;
    let closed = get(&fixture.node.admin, "/kedge/v1/alerts?state=closed").await;
    assert_eq!(closed["alerts"], json!([]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_alert_of_a_moved_tag_follows_a_rollback_and_the_next_deployment() {
    let fixture = Fixture::start().await;
    let old = fixture.add_build("shop/app", &["live"], &[DJANGO]).await;
    fixture.expect_alerts(&[&old]).await;
    let fixed = fixture.add_build("shop/app", &["live"], &[FIXED_DJANGO]).await;
    fixture.expect_alerts(&[]).await;

    fixture.report_running("prod", "shop", &[&old]).await;
    fixture.expect_alerts(&[&old]).await;

    fixture.report_running("prod", "shop", &[&fixed]).await;
    fixture.expect_alerts(&[]).await;
    let closed = get(&fixture.node.admin, "/kedge/v1/alerts?state=closed").await;
    assert_eq!(closed["alerts"].as_array().unwrap().len(), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_breakglass_image_keeps_the_alert_of_a_moved_tag() {
    let fixture = Fixture::start().await;
    let old = fixture.add_promoted_build().await;
    let rules = json!([{"name": "emergency", "mode": "breakglass"}]);
    let webhook = admission::webhook(&fixture.node, rules, "block").await;

    let pod = admission::pod(&format!("{}/prod/app:live", fixture.registry.host()));
    admission::answer(&fixture.node, &webhook, &pod).await;

    fixture.expect_alert_after_rebuild(&old).await;
}

impl Fixture {
    async fn open_issues_for_alerts(&self) -> FakeGitHub {
        let github = FakeGitHub::start().await;
        let endpoint = json!({"kind": "github", "configuration": github.configuration(),
            "pace": {"every": "event"}});

        post(&self.node.admin, "/kedge/v1/notifications/endpoints", &endpoint).await;
        github
    }

    /// Runs a new build of `shop/app` that only automatic analysis adds. `tag` is empty or starts with `:`.
    async fn run_unknown_build(&self, build: &str, tag: &str) -> String {
        let image = python_image(&[DJANGO, (build, "1")]);
        let digest = image.manifest.digest.clone();
        self.registry.push("shop/app", build, &image);

        let id = |number: u32| format!("00000000-0000-4000-8000-{number:012}");
        let container = json!({"id": build, "name": "main", "pod_uid": id(2), "image_digest": digest,
            "image_tag": format!("{}/shop/app{tag}@{digest}", self.registry.host())});
        let report = json!({"cluster_name": build, "timestamp": "2026-01-01T10:00:00Z",
            "namespaces": [{"uid": id(1), "name": "shop"}], "nodes": [], "containers": [container],
            "pods": [{"uid": id(2), "name": "app", "namespace_uid": id(1)}]});

        post(&self.node.admin, "/v2/kubernetes-inventory", &report).await;

        let is_added = |image: &Value| {
            self.node.node().system().tasks().run_now("analyze_running");
            image["analysis_status"] == "analyzed"
        };
        self.settle(&format!("/v2/images/{digest}"), is_added).await;
        digest
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_build_that_runs_before_it_is_added_continues_its_line() {
    let fixture = Fixture::start().await;
    let _github = fixture.open_issues_for_alerts().await;
    let analysis = json!({"enabled": true, "images_an_hour": 200});
    put(&fixture.node.admin, "/kedge/v1/running-images/analysis", &analysis).await;

    let first = fixture.add_build("shop/app", &["live"], &[DJANGO]).await;
    let messages = fixture.expect_alerts(&[&first]).await;
    assert_eq!(messages, [OPENED_EVENT]);

    let second = fixture.run_unknown_build("second", ":live").await;
    assert_eq!(fixture.expect_alerts(&[&first, &second]).await, messages);

    let untagged = fixture.run_unknown_build("untagged", "").await;
    assert_eq!(fixture.expect_alerts(&[&first, &second, &untagged]).await, messages);

    // Another tag is another line.
    let canary = fixture.run_unknown_build("third", ":canary").await;
    let messages = fixture.expect_alerts(&[&first, &second, &untagged, &canary]).await;
    assert_eq!(messages, [OPENED_EVENT; 2]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn daily_builds_keep_their_issue_in_the_next_year() {
    let fixture = Fixture::start().await;
    let _github = fixture.open_issues_for_alerts().await;
    let december = fixture.add_build("shop/app", &["2026.12.31"], &[DJANGO]).await;
    fixture.expect_alerts(&[&december]).await;

    let january = fixture.add_build("shop/app", &["2027.01.01"], &[DJANGO]).await;
    assert_eq!(fixture.expect_alerts(&[&december, &january]).await, [OPENED_EVENT]);
}
