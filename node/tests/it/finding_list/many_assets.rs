//! A change to more assets than a query reads the first-seen times of.

use super::DJANGO;
use super::fixture::{Fixture, Upload, upload};
use kedge_actors::limits::REPOSITORIES_PER_TURN;
use kedge_artifact::time::DAY_MS;
use kedge_model::tokens::AccountName;
use kedge_state::first_seen;
use serde_json::Value;

const SOURCE_COUNT: usize = REPOSITORIES_PER_TURN + 2;
const ADVISORY: &str = "mirror/osv-vulnerabilities.storage.googleapis.com/PyPI/PYSEC-2030-1.json";
const LIST: &str = "/kedge/v1/findings";

/// Adds sources with one finding each, and waits until all are recorded.
async fn add_sources(fixture: &Fixture) {
    let names: Vec<String> = (0..SOURCE_COUNT).map(|number| format!("app-{number}")).collect();
    for name in &names {
        let source = Upload { host: "git.example.com", name, version: "1", packages: &[DJANGO] };
        upload(&fixture.node.admin, &source).await;
    }

    let is_recorded = |name: &String| {
        let repository = format!("git.example.com/{name}");
        let handle = fixture.node.node().handle();
        let sightings =
            handle.read(|view| first_seen::of_repository(view, AccountName::admin(), &repository));
        sightings.unwrap().is_some_and(|all| !all.is_empty())
    };
    fixture.node.admin.until(LIST, |_| names.iter().all(is_recorded)).await;
}

#[tokio::test]
async fn findings_stay_overdue_when_their_advisory_changes_or_returns() {
    let fixture = Fixture::start().await;
    add_sources(&fixture).await;
    fixture.node.config().clock_offset.add_ms(35 * DAY_MS);

    let path = fixture.node.path(ADVISORY);
    let original = std::fs::read_to_string(&path).unwrap();
    let publish = async |modified: &str, fixed_in: &str| {
        let text = original.replace("2030-01-02", modified).replace("3.2.5", fixed_in);
        std::fs::write(&path, text).unwrap();
        fixture.node.sync_feeds().await;
    };

    // The first response with the changed advisory already has the earlier times.
    publish("2030-01-03", "3.2.6").await;
    let is_changed = |page: &Value| page["rows"][0]["package"]["fixed_in"] == "3.2.6";
    let page = fixture.node.admin.until(LIST, is_changed).await;
    assert_eq!(page["rows"][0]["overdue_count"], SOURCE_COUNT, "{page}");

    // Only the sightings have the times of a finding that returns.
    publish("2030-01-04", "3.2.4").await;
    fixture.node.admin.until(LIST, |page| page["finding_count"] == 0).await;
    publish("2030-01-05", "3.2.7").await;
    let page = fixture.node.admin.until(LIST, |page| page["finding_count"] == SOURCE_COUNT).await;
    assert_eq!(page["rows"][0]["overdue_count"], SOURCE_COUNT, "{page}");
}
