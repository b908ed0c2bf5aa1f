//! Retired builds, and what they do to alerts, tickets and the weekly report.

use super::fixture::{Fixture, column, delete, get, post, put, text, with_python};
use super::{DJANGO, REQUESTS};
use crate::github::FakeGitHub;
use kedge_artifact::time::DAY_MS;
use kedge_state::ledger;
use kedge_testkit::image::ImageBuilder;
use kedge_testkit::node::Client;
use serde_json::{Value, json};

const FIXED_DJANGO: (&str, &str) = ("django", "3.2.5");
/// Has two high findings.
const OLD_DJANGO: (&str, &str) = ("django", "3.2.1");

impl Fixture {
    pub(super) async fn supersede_builds(&self) {
        put(&self.node.admin, "/kedge/v1/build-settings", &json!({"supersede": true})).await;
    }

    /// Adds an image with all of the tags, and returns its digest.
    pub(super) async fn add_build(
        &self,
        repository: &str,
        tags: &[&str],
        packages: &[(&str, &str)],
    ) -> String {
        let builder = ImageBuilder::new().label("build", &format!("{repository}:{}", tags[0]));
        let image = with_python(builder, packages).build();

        let mut digest = String::new();
        for tag in tags {
            let added = self.node.analyze(&self.registry.push(repository, tag, &image)).await;
            digest = text(&added["image_digest"]);
        }
        digest
    }

    /// Repeats a request, and runs the tasks that it may depend on, until it meets the condition.
    pub(super) async fn settle(&self, path: &str, is_met: impl Fn(&Value) -> bool) -> Value {
        let request = |client: Client| async move {
            for task in ["supersede_builds", "reconcile_verdicts"] {
                self.node.node().system().tasks().run_now(task);
            }
            client.get(path).await
        };
        self.node.admin.until_answer(request, |response| is_met(&response.json())).await.json()
    }

    async fn expect_current(&self, digests: &[&String]) {
        let is_current = |page: &Value| {
            let ids = column(page, "/id");
            let are_checked = column(page, "/status").iter().all(|it| it == "checked");
            are_checked && ids.len() == digests.len() && digests.iter().all(|it| ids.contains(it))
        };
        self.settle("/kedge/v1/assets", is_current).await;
    }

    async fn build_status(&self, digest: &str) -> Value {
        get(&self.node.admin, &format!("/kedge/v1/images/{digest}/build")).await
    }

    /// Ends the ledger's current period. Leaves no run queued, which would record a part of the next day.
    pub(super) async fn record_day(&self, open_count: &Value) {
        let node = self.node.node();
        let tasks = node.system().tasks();
        let status = || tasks.status().into_iter().find(|it| it.name == "record_days").unwrap();
        let closing = || {
            let periods =
                node.handle().read(|view| ledger::periods(view, &"admin".into())).unwrap();
            Some(periods.last()?.teams.iter().map(|(_, it)| it.closing()).sum::<u64>())
        };

        loop {
            let last = status().last;
            tasks.run_now("record_days");
            self.node.admin.until("/v2/status", |_| status().last != last).await;
            if closing().is_none_or(|count| count == *open_count) {
                return;
            }
        }
    }
}

fn alert_count(page: &Value) -> usize {
    page["alerts"].as_array().unwrap().len()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_fixed_build_closes_the_findings_and_alerts_of_older_builds() {
    let fixture = Fixture::start().await;
    let admin = &fixture.node.admin;
    let old = fixture.add_build("shop/app", &["1.0.9"], &[DJANGO]).await;
    let fixed = fixture.add_build("shop/app", &["1.0.10"], &[FIXED_DJANGO]).await;
    let older = fixture.add_build("shop/app", &["1.0.1"], &[DJANGO]).await;
    fixture.settle("/kedge/v1/alerts", |page| alert_count(page) == 2).await;

    let preview =
        post(admin, "/kedge/v1/build-settings/preview", &json!({"supersede": true})).await;
    assert_eq!(
        [&preview["image_count"], &preview["finding_count"], &preview["alert_count"]],
        [2; 3]
    );
    assert_eq!(fixture.list("").await["finding_count"], 2);
    assert_eq!(fixture.build_status(&fixed).await["previous"], old);

    fixture.supersede_builds().await;
    fixture.expect_current(&[&fixed]).await;
    fixture.settle("/kedge/v1/alerts", |page| alert_count(page) == 0).await;
    let search = fixture.list("vulnerability=CVE-2030-0100").await;
    assert_eq!([&search["finding_count"], &search["superseded_count"]], [0, 2]);
    assert_eq!(fixture.build_status(&older).await["superseded_by"], fixed);

    let tag = format!("{}/shop/app:1.0.1", fixture.registry.host());
    let check = get(admin, &format!("/v2/images/{older}/check?tag={tag}")).await;
    assert_eq!(check["evaluations"][0]["final_action"], "stop");
    assert_eq!(alert_count(&get(admin, "/kedge/v1/alerts").await), 0);

    post(admin, "/v2/applications", &json!({"name": "shop"})).await;
    post(admin, "/v2/applications/shop/versions", &json!({"version_name": "1"})).await;
    let version = "/kedge/v1/applications/shop/versions/1";
    post(admin, &format!("{version}/artifacts"), &json!({"images": [older]})).await;
    fixture.expect_current(&[&fixed, &older]).await;
    put(admin, &format!("{version}/support"), &json!({"supported": false})).await;
    fixture.expect_current(&[&fixed]).await;

    put(admin, &format!("/kedge/v1/images/{older}/pin"), &json!({})).await;
    fixture.report_running("prod", "shop", &[&old]).await;
    fixture.expect_current(&[&fixed, &old, &older]).await;
    fixture.settle("/kedge/v1/alerts", |page| alert_count(page) == 2).await;
    assert_eq!(fixture.build_status(&old).await["status"], "running");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_ticket_closes_with_a_fix_and_reopens_with_a_rollback() {
    let fixture = Fixture::start().await;
    let admin = &fixture.node.admin;
    let github = FakeGitHub::start().await;
    post(admin, "/v2/notifications/endpoints/github/configurations", &github.configuration()).await;
    fixture.supersede_builds().await;
    let old = fixture.add_build("shop/app", &["1.0.5"], &[DJANGO]).await;

    let request = json!({"selection": {"filter": ""}, "action": "ticket", "endpoint": "issues"});
    post(admin, "/kedge/v1/decisions", &request).await;
    let has_issue = |page: &Value| page["rows"][0]["ticket_issue"].is_object();
    let page = admin.until("/kedge/v1/findings?group=finding", has_issue).await;
    let issue = &page["rows"][0]["ticket_issue"];
    assert_eq!([&issue["key"], &issue["url"]], ["#1", "https://github.example/corp/app/issues/1"]);
    let title = github.title();
    assert!(title.contains("CVE-2030-0100") && title.contains("shop/app"), "{title}");

    fixture.add_build("shop/app", &["1.0.6"], &[FIXED_DJANGO]).await;
    fixture.settle("/kedge/v1/decisions/1", |_| github.states() == ["closed"]).await;

    fixture.report_running("prod", "shop", &[&old]).await;
    fixture.settle("/kedge/v1/decisions/1", |_| github.states() == ["closed", "open"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_build_is_inactive_until_it_is_pushed_checked_or_used() {
    let fixture = Fixture::start().await;
    let admin = &fixture.node.admin;
    let clock = &fixture.node.config().clock_offset;
    clock.add_ms(-31 * DAY_MS);
    let pushed = fixture.add_build("shop/app", &["1"], &[DJANGO]).await;
    let checked = fixture.add_build("shop/app", &["2"], &[DJANGO]).await;
    let used = fixture.add_build("shop/app", &["3"], &[DJANGO]).await;
    let newest = fixture.add_build("shop/app", &["4"], &[FIXED_DJANGO]).await;
    clock.add_ms(31 * DAY_MS);

    let settings = json!({"supersede": false, "retire_inactive": true});
    let preview = post(admin, "/kedge/v1/build-settings/preview", &settings).await;
    assert_eq!(preview["repositories"][0]["inactive_tags"], json!(["3", "2", "1"]));

    put(admin, "/kedge/v1/build-settings", &settings).await;
    fixture.expect_current(&[&newest]).await;
    fixture.settle("/kedge/v1/alerts", |page| alert_count(page) == 0).await;
    assert_eq!(fixture.list("vulnerability=CVE-2030-0100").await["superseded_count"], 3);
    assert_eq!(fixture.build_status(&used).await["inactive"], true);

    // An earlier client does not send the setting, and the console only displays a verdict.
    fixture.supersede_builds().await;
    get(admin, &format!("/v2/images/{used}/check?tag={used}&kedge_passive=true")).await;
    get(admin, &format!("/v2/images/{checked}/check?tag={checked}")).await;
    fixture.add_build("shop/app", &["1"], &[DJANGO]).await;
    fixture.expect_current(&[&newest, &checked, &pushed]).await;

    put(admin, &format!("/kedge/v1/images/{used}/pin"), &json!({})).await;
    delete(admin, &format!("/kedge/v1/images/{used}/pin")).await;
    assert_eq!(fixture.build_status(&used).await["status"], "own_line");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_an_inventory_the_last_build_that_passed_stays_current() {
    let fixture = Fixture::start().await;
    fixture.supersede_builds().await;
    let passed = fixture.add_build("shop/app", &["1.0.0"], &[FIXED_DJANGO]).await;
    fixture.add_build("shop/app", &["1.0.1"], &[DJANGO]).await;
    let blocked = fixture.add_build("shop/app", &["1.0.2"], &[DJANGO]).await;
    fixture.expect_current(&[&passed, &blocked]).await;

    // A stricter policy does not undo the deployment.
    let admin = &fixture.node.admin;
    let rule =
        json!({"id": "r", "gate": "always", "trigger": "always", "action": "STOP", "params": []});
    let policy = json!({"id": "strict", "name": "strict", "version": "2",
        "rule_sets": [{"id": "s", "name": "s", "version": "2", "rules": [rule]}],
        "mappings": [{"id": "m", "name": "m", "registry": "*", "repository": "*",
            "image": {"type": "tag", "value": "*"}, "rule_set_ids": ["s"], "allowlist_ids": []}]});
    let record = post(admin, "/v2/policies", &policy).await;
    put(admin, "/v2/policies/strict?active=true", &record).await;

    let blocked = fixture.add_build("shop/app", &["1.0.3"], &[DJANGO]).await;
    fixture.expect_current(&[&passed, &blocked]).await;

    fixture.report_running("prod", "shop", &[&blocked]).await;
    fixture.expect_current(&[&blocked]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_version_tag_that_has_moved_stays_current() {
    let fixture = Fixture::start().await;
    fixture.supersede_builds().await;
    fixture.add_build("shop/app", &["3.11.0", "3.11"], &[DJANGO]).await;
    let moved = fixture.add_build("shop/app", &["3.11.1", "3.11"], &[DJANGO]).await;
    let newest = fixture.add_build("shop/app", &["3.12.0"], &[DJANGO]).await;

    fixture.expect_current(&[&moved, &newest]).await;
    assert_eq!(fixture.build_status(&moved).await["status"], "own_line");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_build_is_inactive_while_its_watched_tag_is_deleted() {
    let fixture = Fixture::start().await;
    let admin = &fixture.node.admin;
    let host = fixture.registry.host();
    put(admin, "/kedge/v1/build-settings", &json!({"supersede": false, "retire_inactive": true}))
        .await;
    let branch = fixture.add_build("shop/app", &["topic"], &[DJANGO]).await;
    let main = fixture.add_build("shop/app", &["main"], &[DJANGO]).await;

    fixture.registry.untag("shop/app", "topic");
    let key = format!("{host}/shop/app:topic");
    let path = format!("/v2/subscriptions?subscription_type=tag_update&subscription_key={key}");
    let id = text(&get(admin, &path).await[0]["subscription_id"]);
    put(admin, &format!("/v2/subscriptions/{id}"), &json!({"active": true})).await;

    let secret = text(&post(admin, "/kedge/v1/registry-hook", &json!({})).await["secret"]);
    let event = json!({"action": "push", "target": {"repository": "shop/app", "tag": "topic"},
        "request": {"host": host}});
    let path = format!("/kedge/v1/registry-notices?secret={secret}");
    post(&admin.anonymous(), &path, &json!({"events": [event]})).await;
    fixture.expect_current(&[&main]).await;

    fixture.add_build("shop/app", &["topic"], &[DJANGO]).await;
    fixture.expect_current(&[&main, &branch]).await;
}

/// The packages of a day's build in the maintained line 2.
fn packages_on(day: i64) -> Vec<(&'static str, &'static str)> {
    match day {
        ..10 => vec![OLD_DJANGO, REQUESTS],
        10..20 => vec![DJANGO, REQUESTS],
        20.. => vec![FIXED_DJANGO, REQUESTS],
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn in_a_month_of_builds_each_weekly_report_balances() {
    let fixture = Fixture::start().await;
    let admin = &fixture.node.admin;
    // The node distrusts a clock that jumps ahead, so the month begins in the past.
    let clock = &fixture.node.config().clock_offset;
    clock.add_ms(-28 * DAY_MS);
    fixture.supersede_builds().await;

    let mut maintained = fixture.add_build("shop/app", &["1.4.0"], &[OLD_DJANGO]).await;
    let mut tool = Some(fixture.add_build("data/tool", &["latest"], &[DJANGO]).await);
    let mut builds = Vec::new();
    let mut reports = Vec::new();
    for day in 0..=28 {
        let tags = [format!("2.0.{day}"), format!("sha-{:07x}", 0x0a1b_2c3d + day * 7_919)];
        builds.push(fixture.add_build("shop/app", &[&tags[0], &tags[1]], &packages_on(day)).await);
        match day {
            3 => delete(admin, &format!("/v2/images/{}?force=true", tool.take().unwrap())).await,
            12 => maintained = fixture.add_build("shop/app", &["1.4.1"], &[OLD_DJANGO]).await,
            16 => {
                let selection = json!({"filter": format!("asset={maintained}")});
                let request = json!({"selection": selection, "action": "accept", "scope": "asset",
                    "reason": "isolated"});
                post(admin, "/kedge/v1/decisions", &request).await;
            }
            _ => {}
        }

        // Days 21 to 24 are a rollback to a build that still has the finding.
        let newest = &builds[builds.len() - 1];
        let running = if (21..25).contains(&day) { &builds[19] } else { newest };
        fixture.report_running("prod", "shop", &[running]).await;
        let mut current = vec![newest, &maintained];
        current.extend(tool.iter().chain((running != newest).then_some(running)));
        fixture.expect_current(&current).await;

        let open = fixture.list("severity=critical,high").await["finding_count"].clone();
        fixture.record_day(&open).await;
        if day > 0 && day % 7 == 0 {
            let changes = get(admin, "/kedge/v1/weekly-report").await["changes"].clone();
            assert_eq!(changes["closing"], open, "day {day}: {changes}");
            reports.push(changes);
        }
        clock.add_ms(DAY_MS);
    }

    let fields = ["opening", "opened", "fixed", "accepted", "superseded", "deleted", "closing"];
    let numbers = |report: &Value| fields.map(|field| report[field].as_u64().unwrap());
    let expected = [
        [5, 0, 0, 0, 0, 1, 4],
        [4, 0, 1, 0, 0, 0, 3],
        [3, 1, 1, 2, 0, 0, 1],
        [1, 0, 1, 0, 0, 0, 0],
    ];
    assert_eq!(reports.iter().map(numbers).collect::<Vec<_>>(), expected, "{reports:#?}");
}
