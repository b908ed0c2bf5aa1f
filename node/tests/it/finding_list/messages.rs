//! The content of messages about a new vulnerability.

use super::fixture::{Fixture, Upload, get, post, put, text, upload};
use crate::github::FakeGitHub;
use crate::notifications::{Received, receiver};
use kedge_artifact::time::DAY_MS;
use kedge_model::alert::OPENED_EVENT;
use kedge_model::notification::{RELEASE_DETAIL, Topic, VULNERABILITIES_EVENT};
use kedge_state::{notification, usage};
use serde_json::{Value, json};
use tokio::sync::mpsc::UnboundedReceiver;

const CVE: &str = "CVE-2031-1000";
const AFFECTED: (&str, &str) = ("alpha", "1.0");
const UNAFFECTED: (&str, &str) = ("alpha", "2.0");

impl Fixture {
    /// Adds the image to a supported release, and waits until it is in use.
    async fn release_as(&self, application: &str, version: &str, image: &str) {
        self.add_release(application, version, &json!({"images": [image]})).await;

        let digest = image.parse().unwrap();
        let handle = self.node.node().handle();
        let is_marked = |_: &Value| {
            handle.read(|it| usage::reason(it, &"admin".into(), &digest)).unwrap().is_some()
        };
        self.settle("/v2/status", is_marked).await;
    }

    async fn add_release(&self, application: &str, version: &str, members: &Value) {
        let admin = &self.node.admin;
        post(admin, "/v2/applications", &json!({"name": application})).await;
        let versions = format!("/v2/applications/{application}/versions");
        post(admin, &versions, &json!({"version_name": version})).await;
        let artifacts =
            format!("/kedge/v1/applications/{application}/versions/{version}/artifacts");
        post(admin, &artifacts, members).await;
    }

    async fn deny_vulnerability(&self) {
        let admin = &self.node.admin;
        let rule = json!({"id": "r", "gate": "vulnerabilities", "trigger": "denylist", "action": "STOP",
            "params": [{"name": "vulnerability_ids", "value": CVE}]});
        let mut record = get(admin, "/v2/policies?detail=true").await[0].clone();
        record["policy"]["rule_sets"][0]["rules"] = json!([rule]);

        let path = format!("/v2/policies/{}?active=true", text(&record["policy_id"]));
        put(admin, &path, &record).await;
    }

    async fn add_chat(&self, mut endpoint: Value) -> UnboundedReceiver<Received> {
        let (url, received) = receiver(&[200; 4]).await;
        endpoint["kind"] = json!("slack");
        endpoint["configuration"] = json!({"url": url});
        post(&self.node.admin, "/kedge/v1/notifications/endpoints", &endpoint).await;
        received
    }

    async fn publish_vulnerability(&self) {
        self.write_advisory(0, UNAFFECTED.1, "LOW", 0);
        self.node.sync_feeds().await;
    }

    fn queued_topics(&self) -> Vec<Topic> {
        let handle = self.node.node().handle();
        let messages = handle.read(|it| notification::deliveries(it, &"admin".into(), None, 100));
        messages.unwrap().into_iter().flat_map(|message| message.topics).collect()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_denylisted_vulnerability_is_named_once_with_its_fix_and_releases() {
    let fixture = Fixture::start().await;
    let admin = &fixture.node.admin;
    let clock = &fixture.node.config().clock_offset;
    clock.add_ms(-7 * DAY_MS);

    fixture.deny_vulnerability().await;
    let image = fixture.add_build("shop/app", &["1.4.0"], &[AFFECTED]).await;
    fixture.release_as("shop", "1.4", &image).await;
    fixture.settle("/kedge/v1/assets", |page| page["rows"][0]["verdict"] == "go").await;

    let sbom = Upload { host: "", name: "firmware", version: "1", packages: &[AFFECTED] };
    fixture.add_release("device", "1", &json!({"sources": [upload(admin, &sbom).await]})).await;

    // A digest has all three topics, however slowly the tasks run.
    let mut chat = fixture.add_chat(json!({"pace": {"every": "week"}})).await;
    let template = "{% for topic in topics %}{% for it in topic.vulnerabilities %}new {{ it.id }}\
                    {% endfor %}{% endfor %}";
    let mut custom =
        fixture.add_chat(json!({"pace": {"every": "week"}, "body_template": template})).await;

    fixture.publish_vulnerability().await;
    let has_topic =
        |event: &str| fixture.queued_topics().iter().filter(|it| it.event == event).count() == 2;
    fixture
        .settle("/v2/status", |_| has_topic(OPENED_EVENT) && has_topic(VULNERABILITIES_EVENT))
        .await;
    clock.add_ms(7 * DAY_MS);

    let message = chat.recv().await.unwrap().1;
    let title = format!("{}/shop/app:1.4.0 is blocked by {CVE} (low)", fixture.registry.host());
    assert!(text(&message["text"]).starts_with(&title), "{message}");

    let body = message["blocks"].to_string();
    for part in ["in alpha 1.0", "Fix: Upgrade alpha 1.0 → 2.0", "releases: device@1, shop@1.4"] {
        assert_eq!(body.matches(part).count(), 1, "{part}: {body}");
    }

    let custom = custom.recv().await.unwrap().1.to_string();
    assert!(custom.contains(&format!("new {CVE}")), "{custom}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_alert_names_the_earlier_build_of_a_tag_that_passes() {
    let fixture = Fixture::start().await;
    fixture.deny_vulnerability().await;
    let released = fixture.add_build("shop/app", &["live"], &[AFFECTED]).await;
    fixture.release_as("shop", "1.4", &released).await;
    fixture.add_build("shop/app", &["live"], &[UNAFFECTED]).await;

    let endpoint = json!({"selectors": [{"type": OPENED_EVENT}], "pace": {"every": "event"},
        "console_url": "https://kedge.example"});
    let mut chat = fixture.add_chat(endpoint).await;
    fixture.publish_vulnerability().await;

    let message = chat.recv().await.unwrap().1;
    let name =
        format!("{}/shop/app:live (earlier build {})", fixture.registry.host(), &released[7..19]);
    assert_eq!(message["text"], format!("{name} is blocked by {CVE} (low)"));

    let link = format!("asset?name=sha256%3A{}", &released[7..]);
    assert!(message.to_string().contains(&link), "{message}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn people_get_a_new_vulnerability_of_a_released_image_whose_tag_has_moved() {
    let fixture = Fixture::start().await;
    fixture.add_build("shop/app", &["live"], &[AFFECTED, ("unused", "1")]).await;
    let released = fixture.add_build("shop/app", &["live"], &[AFFECTED]).await;
    fixture.release_as("shop", "1.4", &released).await;
    fixture.add_build("shop/app", &["live"], &[UNAFFECTED]).await;

    let endpoint =
        json!({"selectors": [{"type": VULNERABILITIES_EVENT}], "pace": {"every": "event"}});
    let mut chat = fixture.add_chat(endpoint).await;
    fixture.publish_vulnerability().await;

    let message = chat.recv().await.unwrap().1.to_string();
    let name = format!("shop/app:live (earlier build {})", &released[7..19]);
    for part in [CVE, &name, &released[7..], "Supported releases: shop@1.4"] {
        assert!(message.contains(part), "{part}: {message}");
    }
    assert_eq!(fixture.queued_topics().len(), 1);

    let events = fixture.node.admin.get("/v2/events").await.text;
    assert!(!events.contains(VULNERABILITIES_EVENT), "{events}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_ticket_names_only_the_releases_of_its_findings() {
    let fixture = Fixture::start().await;
    let admin = &fixture.node.admin;
    fixture.publish_vulnerability().await;
    for (name, package) in [("shop", AFFECTED), ("data", AFFECTED), ("shopping", UNAFFECTED)] {
        let image = fixture.add_build(&format!("{name}/app"), &["1"], &[package]).await;
        fixture.release_as(name, "1.4", &image).await;
    }

    let github = FakeGitHub::start().await;
    post(admin, "/v2/notifications/endpoints/github/configurations", &github.configuration()).await;
    let selection = json!({"filter": "repository=shop*"});
    let request = json!({"selection": selection, "action": "ticket", "endpoint": "issues"});
    post(admin, "/kedge/v1/decisions", &request).await;

    let mut details = fixture.queued_topics().remove(0).details;
    details.retain(|(key, _)| key == RELEASE_DETAIL);
    assert_eq!(details, [(RELEASE_DETAIL.to_owned(), "shop@1.4".to_owned())]);
}
