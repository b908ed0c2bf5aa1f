//! A pipeline with five builds and two branch builds a day. Production stays one day behind.
//!
//! `KEDGE_PIPELINE_DAYS` sets the number of days. The nightly run has more than a month.

use super::DJANGO;
use super::fixture::{Fixture, column, post, put};
use crate::github::FakeGitHub;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::{DAY_MS, HOUR_MS};
use serde_json::{Value, json};

const FIXED_DJANGO: (&str, &str) = ("django", "3.2.5");
const BUILDS_PER_DAY: i64 = 5;
const INACTIVE_DAYS: usize = 30;

fn commit(seed: &str) -> String {
    Digest::of(seed.as_bytes()).to_string()["sha256:".len()..][..8].to_owned()
}

impl Fixture {
    /// Returns the last builds of the main branch and of the day's new branch, which tries the fix.
    async fn build_for_a_day(&self, day: i64) -> (String, String) {
        let clock = &self.node.config().clock_offset;
        let build = async |branch: &str, number: i64, package| {
            clock.add_ms(HOUR_MS);
            let tag = format!("{branch}-{}", commit(&format!("{branch} {day} {number}")));
            self.add_build("shop/app", &[&tag], &[package]).await
        };

        let mut main = String::new();
        for number in 0..BUILDS_PER_DAY {
            main = build("main", number, DJANGO).await;
        }

        let branch = format!("topic{day}");
        build(&branch, 0, FIXED_DJANGO).await;
        let topic = build(&branch, 1, FIXED_DJANGO).await;

        clock.add_ms(DAY_MS - (BUILDS_PER_DAY + 2) * HOUR_MS);
        (main, topic)
    }

    async fn fixed_count(&self) -> Value {
        self.list("state=fixed").await["finding_count"].clone()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn daily_builds_cause_one_issue_a_bounded_backlog_and_no_false_fix() {
    let day_count: i64 = std::env::var("KEDGE_PIPELINE_DAYS").map_or(2, |it| it.parse().unwrap());
    let fixture = Fixture::start().await;
    let admin = &fixture.node.admin;

    // The node distrusts a clock that jumps ahead, so the run begins in the past.
    let clock = &fixture.node.config().clock_offset;
    clock.add_ms(-(day_count + 1) * DAY_MS);
    let settings = json!({"supersede": true, "retire_inactive": true});
    put(admin, "/kedge/v1/build-settings", &settings).await;

    let github = FakeGitHub::start().await;
    let endpoint = json!({"kind": "github", "configuration": github.configuration(),
        "selectors": [{"type": "user.alert.*"}], "pace": {"every": "event"}});
    post(admin, "/kedge/v1/notifications/endpoints", &endpoint).await;

    let mut deployed = fixture.add_build("shop/app", &["main-4be1f0a7"], &[DJANGO]).await;
    let mut topics = Vec::new();
    for day in 0..day_count {
        fixture.report_running("prod", "shop", &[&deployed]).await;
        let (main, topic) = fixture.build_for_a_day(day).await;
        topics.push(topic);

        let mut expected = vec![&deployed, &main];
        expected.extend(topics.iter().rev().take(INACTIVE_DAYS));
        let is_expected = |page: &Value| {
            let ids = column(page, "/id");
            ids.len() == expected.len() && expected.iter().all(|id| ids.contains(id))
        };
        fixture.settle("/kedge/v1/assets?limit=100", is_expected).await;

        fixture.expect_alerts(&[&deployed, &main]).await;
        assert_eq!(github.issue_count(), 1, "day {day}");
        assert_eq!(fixture.fixed_count().await, 0, "day {day}");
        deployed = main;
    }

    fixture.report_running("prod", "shop", &[&deployed]).await;
    let fixed = fixture.add_build("shop/app", &["main-90c2d1e3"], &[FIXED_DJANGO]).await;
    fixture.expect_alerts(&[&deployed]).await;
    assert_eq!(fixture.fixed_count().await, 0);
    assert!(github.states().is_empty());

    fixture.report_running("prod", "shop", &[&fixed]).await;
    fixture.expect_alerts(&[]).await;
    assert_eq!(github.states(), ["closed"]);
    fixture.settle("/kedge/v1/findings?state=fixed", |page| page["finding_count"] != 0).await;
}
