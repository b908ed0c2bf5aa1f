//! A waiver needs a review when the rename of a package ends its effect.

use super::fixture::{Fixture, column, get, post, put, text};
use super::triage::accept;
use kedge_artifact::package::PackageKind;
use kedge_model::first_seen::FindingKey;
use kedge_model::tokens::AccountName;
use kedge_state::first_seen;
use kedge_testkit::image::{DEBIAN_12, ImageBuilder, dpkg_status};
use serde_json::{Value, json};

const WAIVERS: &str = "/kedge/v1/waivers";
const REASON: &str = "CVE-2030-0001 is open again, because libssl3t64 has replaced libssl3";

impl Fixture {
    /// Adds a build, and waits until the reviews for its first package have been requested.
    async fn rebuild_with(&self, names: &[&str]) {
        let packages: Vec<_> = names.iter().map(|name| (*name, "3.0.9-1", "openssl")).collect();
        let status = dpkg_status(&packages);
        let files =
            [("etc/os-release", DEBIAN_12.as_bytes()), ("var/lib/dpkg/status", status.as_bytes())];
        self.add_image("shop/web", &ImageBuilder::new().layer(&files).build()).await;

        // Sightings are recorded after the reviews.
        let repository = format!("{}/shop/web", self.registry.host());
        let key = FindingKey::new("CVE-2030-0001", PackageKind::Deb, names[0]);
        let is_recorded = |_: &Value| {
            let handle = self.node.node().handle();
            let sightings = handle
                .read(|view| first_seen::of_repository(view, AccountName::admin(), &repository));
            sightings.unwrap().iter().flatten().any(|sighting| sighting.key == key)
        };
        self.node.admin.until("/v2/status", is_recorded).await;
    }

    async fn waivers_to_review(&self) -> Vec<Value> {
        let list = get(&self.node.admin, &format!("{WAIVERS}?needs_review=true")).await;
        list["waivers"].as_array().unwrap().clone()
    }
}

fn rename(vulnerability: &str) -> Value {
    json!([{"vulnerability": vulnerability, "from": "libssl3", "to": "libssl3t64"}])
}

#[tokio::test]
async fn a_decision_for_a_replaced_package_needs_a_review_and_does_not_widen() {
    let fixture = Fixture::start().await;
    let admin = &fixture.node.admin;
    let chat = fixture.add_endpoint("chat").await;
    fixture.set_rules(json!([{"team": "shop", "repository": "shop/*"}])).await;

    fixture.rebuild_with(&["libssl3", "libssl-dev"]).await;
    fixture
        .decide(&json!({"selection": {"filter": "vulnerability=CVE-2030-0001&package=libssl3"},
            "action": "not_affected", "justification": "vulnerable_code_not_present",
            "scope": "repository", "reason": "unused"}))
        .await;
    put(admin, "/kedge/v1/teams/shop", &json!({"endpoints": [chat]})).await;
    fixture.rebuild_with(&["libssl3t64"]).await;

    let review = &fixture.waivers_to_review().await[0]["review"];
    assert_eq!(review["renames"], rename("CVE-2030-0001"));
    assert_eq!(review["changes"], json!([]), "older clients reject a new cause");
    assert_eq!(review["teams"], json!(["shop"]));

    let open = fixture.list("group=finding&vulnerability=CVE-2030-0001").await;
    assert_eq!(column(&open, "/package/name"), ["libssl3t64"]);

    let message = fixture.messages(&chat, 1).await.remove(0);
    assert!(message.contains("CVE-2030-0001 in libssl3t64"), "{message}");

    let events = get(admin, "/v2/events?event_type=user.waiver.review").await;
    assert!(events.to_string().contains("libssl3t64 has replaced libssl3"), "{events}");

    for path in ["/console/", "/console/waivers", "/console/decisions/1"] {
        let page = admin.get(path).await.text;
        assert!(page.contains(REASON), "{path}: {page}");
    }

    let renewed = post(admin, &format!("{WAIVERS}/decision:1/renew"), &json!({})).await;
    assert_eq!(renewed["review"], Value::Null);
}

#[tokio::test]
async fn an_exception_needs_a_review_only_if_it_names_the_replaced_package() {
    let fixture = Fixture::start().await;
    fixture.rebuild_with(&["libssl3"]).await;

    let mut ids = Vec::new();
    for subject in [
        json!({"vulnerability": "CVE-2030-0002", "package": "pkg:deb/debian/libssl3"}),
        json!({"vulnerability": "CVE-2030-0002", "package": "pkg:deb/debian/libssl3",
            "repository": "registry.example.com/other"}),
        json!({"vulnerability": "CVE-2030-0001"}),
    ] {
        let request = json!({"subject": subject, "reason": "unused"});
        ids.push(text(&post(&fixture.node.admin, "/kedge/v1/exceptions", &request).await["id"]));
    }
    fixture.rebuild_with(&["libssl3t64"]).await;

    let waivers = fixture.waivers_to_review().await;
    assert_eq!(waivers.len(), 1, "{waivers:?}");
    assert_eq!(waivers[0]["id"], format!("exception:{}", ids[0]));
    assert_eq!(waivers[0]["review"]["renames"], rename("CVE-2030-0002"));
}

#[tokio::test]
async fn a_package_that_is_added_beside_a_waived_package_needs_no_review() {
    let fixture = Fixture::start().await;
    fixture.rebuild_with(&["libssl3"]).await;
    fixture.decide(&accept("", "repository")).await;

    fixture.rebuild_with(&["libssl-dev", "libssl3"]).await;
    assert_eq!(fixture.waivers_to_review().await, Vec::<Value>::new());
}
