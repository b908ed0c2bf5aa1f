//! A finding stays the same finding under another name, and is fixed only with evidence.

use super::fixture::{Fixture, column, delete, get, post, put, python_image, with_python};
use super::triage::accept;
use super::waivers::correction;
use super::{DJANGO, REQUESTS};
use crate::github::FakeGitHub;
use kedge_actors::estate::finding_list::{AssetFilter, TicketFindings};
use kedge_artifact::package::PackageKind;
use kedge_artifact::time::DAY_MS;
use kedge_model::first_seen::FindingKey;
use kedge_model::tokens::AccountName;
use kedge_state::first_seen;
use kedge_testkit::image::{DEBIAN_12, Image, ImageBuilder, dpkg_status};
use serde_json::{Value, json};

const REPOSITORY: &str = "shop/web";
const CVE: &str = "CVE-2030-0001";

impl Fixture {
    /// Adds an image with vulnerable packages of the source `openssl`.
    async fn add_openssl(&self, release: &str, names: &[&str]) -> String {
        let packages: Vec<_> = names.iter().map(|name| (*name, "3.0.9-1", "openssl")).collect();
        let status = dpkg_status(&packages);
        let files =
            [("etc/os-release", release.as_bytes()), ("var/lib/dpkg/status", status.as_bytes())];

        self.add_image(REPOSITORY, &ImageBuilder::new().layer(&files).build()).await
    }

    async fn wait_for_sighting(&self, package: &str) {
        let repository = format!("{}/{REPOSITORY}", self.registry.host());
        let key = FindingKey::new(CVE, PackageKind::Deb, package);
        let is_recorded = |_: &Value| {
            let handle = self.node.node().handle();
            let sightings = handle
                .read(|view| first_seen::of_repository(view, AccountName::admin(), &repository));
            sightings.unwrap().iter().flatten().any(|sighting| sighting.key == key)
        };

        self.node.admin.until("/v2/status", is_recorded).await;
    }

    /// Adds an image whose `libssl3` was first seen 20 days ago, and a policy that stops overdue findings.
    async fn add_overdue_image(&self) -> String {
        let params =
            json!([{"name": "package_type", "value": "all"}, {"name": "overdue", "value": "true"}]);
        let policy = json!({"id": "p", "name": "p", "version": "2", "allowlists": [],
            "rule_sets": [{"id": "rs", "name": "rs", "version": "2", "rules": [{"id": "r",
                "gate": "vulnerabilities", "trigger": "package", "action": "STOP", "params": params}]}],
            "mappings": [{"id": "m", "name": "m", "registry": "*", "repository": "*",
                "image": {"type": "tag", "value": "*"}, "rule_set_ids": ["rs"], "allowlist_ids": []}]});
        post(&self.node.admin, "/v2/policies", &policy).await;

        let image = self.add_openssl(DEBIAN_12, &["libssl3"]).await;
        self.wait_for_sighting("libssl3").await;
        self.node.config().clock_offset.add_ms(20 * DAY_MS);
        image
    }

    async fn overdue_triggers(&self, image: &str) -> Vec<Value> {
        let tag = format!("{}/{REPOSITORY}:1", self.registry.host());
        let path = format!("/v2/images/{image}/check?tag={tag}&policy_id=p&detail=true");
        let check = get(&self.node.admin, &path).await;

        let findings = check["evaluations"][0]["details"]["findings"].as_array().unwrap();
        findings.iter().map(|finding| finding["trigger_id"].clone()).collect()
    }

    async fn packages_with_cve(&self, filter: &str) -> Vec<String> {
        column(
            &self.list(&format!("group=finding&vulnerability={CVE}&{filter}")).await,
            "/package/name",
        )
    }

    /// The ticket must be the first decision.
    async fn create_ticket(&self, filter: &str) -> FakeGitHub {
        let github = FakeGitHub::start().await;
        post(
            &self.node.admin,
            "/v2/notifications/endpoints/github/configurations",
            &github.configuration(),
        )
        .await;

        self.decide(
            &json!({"selection": {"filter": filter}, "action": "ticket", "endpoint": "issues"}),
        )
        .await;
        github
    }

    async fn ticket_findings(&self) -> TicketFindings {
        // A query waits for the index.
        self.list("").await;

        let estate = self.node.node().system().estate();
        let assets = AssetFilter::default();
        estate
            .ticket_findings(AccountName::admin(), &assets, [1].into(), true)
            .await
            .unwrap()
            .remove(&1)
            .unwrap()
    }

    async fn closing_comment(&self, github: &FakeGitHub) -> String {
        self.node.admin.until("/v2/status", |_| !github.comments().is_empty()).await;
        github.comments().remove(0)
    }

    async fn changes(&self, from: &str, to: &str) -> Value {
        get(&self.node.admin, &format!("/kedge/v1/images/{to}/changes?from={from}")).await
    }

    async fn changes_page(&self, from: &str, to: &str) -> String {
        self.node.admin.get(&format!("/console/images/{to}/changes?from={from}")).await.text
    }

    async fn fixed_this_week(&self) -> Value {
        get(&self.node.admin, "/kedge/v1/weekly-report").await["changes"]["fixed"].clone()
    }

    /// Adds data for Debian 9 and 10, which have both ended.
    async fn add_ended_releases(&self) {
        let path = self.node.path("mirror/security-tracker.debian.org/tracker/data/json");
        let mut tracker: Value = serde_json::from_slice(&std::fs::read(&path).unwrap()).unwrap();

        let open = json!({"status": "open", "urgency": "low", "repositories": {}});
        tracker["tar"] = json!({"CVE-2030-0900": {"releases": {"stretch": open, "buster": open}}});
        std::fs::write(path, tracker.to_string()).unwrap();

        let releases = json!([
            {"name": "9", "releaseDate": "2017-06-17", "isEol": true, "eolFrom": "2022-07-01"},
            {"name": "10", "releaseDate": "2019-07-06", "isEol": true, "eolFrom": "2024-06-30"},
        ]);
        let products = json!({"result": [{"name": "debian", "releases": releases}]});
        let directory = self.node.path("mirror/endoflife.date/api/v1/products");
        std::fs::create_dir_all(&directory).unwrap();
        std::fs::write(directory.join("full"), products.to_string()).unwrap();

        self.node.sync_feeds().await;
    }

    async fn edit_django_advisory(&self, field: &str, value: Value) {
        let path = self
            .node
            .path("mirror/osv-vulnerabilities.storage.googleapis.com/PyPI/PYSEC-2030-1.json");
        let mut record: Value = serde_json::from_slice(&std::fs::read(&path).unwrap()).unwrap();
        record[field] = value;
        record["modified"] = json!("2030-01-03T00:00:00Z");

        std::fs::write(path, record.to_string()).unwrap();
        self.node.sync_feeds().await;
    }
}

fn assign(filter: &str) -> Value {
    json!({"selection": {"filter": filter}, "action": "assign", "assignee": "ann"})
}

#[tokio::test]
async fn a_renamed_package_stays_overdue_after_the_earlier_image_is_deleted() {
    let mut fixture = Fixture::start().await;
    let old = fixture.add_overdue_image().await;
    delete(&fixture.node.admin, &format!("/v2/images/{old}?force=true")).await;
    fixture.node.restart().await;

    let rebuilt = fixture.add_openssl(DEBIAN_12, &["libssl3t64"]).await;
    for _ in ["before the sighting", "after the sighting"] {
        assert_eq!(fixture.overdue_triggers(&rebuilt).await, ["CVE-2030-0001+libssl3t64"]);
        assert_eq!(fixture.packages_with_cve("overdue=true").await, ["libssl3t64"]);
        fixture.wait_for_sighting("libssl3t64").await;
    }
}

#[tokio::test]
async fn a_package_that_is_added_beside_another_is_new() {
    let fixture = Fixture::start().await;
    fixture.add_overdue_image().await;
    fixture.decide(&assign("")).await;

    let rebuilt = fixture.add_openssl(DEBIAN_12, &["libssl3", "libssl-dev"]).await;
    for _ in ["before the sighting", "after the sighting"] {
        assert_eq!(fixture.overdue_triggers(&rebuilt).await, ["CVE-2030-0001+libssl3"]);
        assert_eq!(fixture.packages_with_cve("overdue=true").await, ["libssl3"]);
        fixture.wait_for_sighting("libssl-dev").await;
    }
    assert_eq!(fixture.packages_with_cve("assignee=ann").await, ["libssl3"]);
}

#[tokio::test]
async fn a_renamed_package_keeps_its_ticket_and_assignee_and_is_not_fixed() {
    let fixture = Fixture::start().await;
    fixture.add_openssl(DEBIAN_12, &["libssl3", "openssl"]).await;
    fixture.create_ticket("package=libssl3").await;
    fixture.decide(&assign("package=libssl3")).await;
    fixture.record_day(&json!(2)).await;

    fixture.add_openssl(DEBIAN_12, &["libssl3t64", "openssl"]).await;
    assert_eq!(fixture.ticket_findings().await.open_count, 2);
    assert_eq!(fixture.packages_with_cve("decision=1").await, ["libssl3t64"]);
    assert_eq!(fixture.packages_with_cve("assignee=ann").await, ["libssl3t64"]);
    assert_eq!(fixture.list("state=fixed").await["finding_count"], 0);
    assert_eq!(fixture.fixed_this_week().await, 0);
}

#[tokio::test]
async fn removing_one_package_of_a_source_fixes_its_findings() {
    let fixture = Fixture::start().await;
    fixture.add_openssl(DEBIAN_12, &["libssl3", "libssl-dev"]).await;
    let github = fixture.create_ticket("package=libssl-dev").await;
    fixture.record_day(&json!(2)).await;

    fixture.add_openssl(DEBIAN_12, &["libssl3"]).await;
    assert_eq!(fixture.packages_with_cve("state=fixed").await, ["libssl-dev"]);
    assert_eq!(fixture.fixed_this_week().await, 1);

    let comment = fixture.closing_comment(&github).await;
    assert!(comment.contains("fixed in all current assets"), "{comment}");
}

#[tokio::test]
async fn a_rename_announces_only_the_finding_that_loses_its_waiver() {
    let fixture = Fixture::start().await;
    let endpoint = fixture.add_endpoint("chat").await;
    let view = json!({"filter": "package_type=deb", "endpoints": [endpoint]});
    put(&fixture.node.admin, "/kedge/v1/views/os", &view).await;

    fixture.add_openssl(DEBIAN_12, &["libssl3"]).await;
    fixture.wait_for_sighting("libssl3").await;
    fixture.decide(&accept("vulnerability=CVE-2030-0002", "repository")).await;

    fixture.add_openssl(DEBIAN_12, &["libssl3t64"]).await;
    let message = fixture.messages(&endpoint, 2).await.remove(0);
    assert!(message.contains("CVE-2030-0002 in libssl3t64"), "{message}");
    assert!(!message.contains(CVE), "{message}");
}

#[tokio::test]
async fn a_second_cve_keeps_the_decision_and_the_assignee() {
    let fixture = Fixture::start().await;
    let image = fixture.add_image(REPOSITORY, &python_image(&[DJANGO])).await;
    fixture.decide(&assign("")).await;
    fixture.decide(&accept("", "repository")).await;

    fixture.edit_django_advisory("aliases", json!(["CVE-2030-0099", "CVE-2030-0100"])).await;
    let has_new_id = |page: &Value| page["rows"][0]["vulnerability"]["id"] == "PYSEC-2030-1";
    fixture.node.admin.until("/kedge/v1/findings?state=all", has_new_id).await;

    assert_eq!(fixture.list("state=accepted&assignee=ann").await["finding_count"], 1);
    let findings = get(&fixture.node.admin, &format!("/kedge/v1/images/{image}/findings")).await;
    assert_eq!(findings["findings"], json!([]));
}

#[tokio::test]
async fn a_successor_without_data_for_its_distribution_fixes_nothing() {
    let fixture = Fixture::start().await;
    fixture.add_openssl(DEBIAN_12, &["libssl3"]).await;
    fixture.create_ticket("").await;
    fixture.record_day(&json!(1)).await;

    fixture.add_openssl("ID=ubuntu\nVERSION_ID=\"24.04\"\n", &["libssl3t64"]).await;
    assert_eq!(fixture.list("state=fixed").await["finding_count"], 0);
    assert!(fixture.ticket_findings().await.is_partial);
    assert_eq!(fixture.fixed_this_week().await, 0);
}

#[tokio::test]
async fn a_comparison_follows_a_renamed_package() {
    let fixture = Fixture::start().await;
    let old = fixture.add_openssl(DEBIAN_12, &["libssl3"]).await;
    let new = fixture.add_openssl(DEBIAN_12, &["libssl3t64"]).await;

    let changes = fixture.changes(&old, &new).await;
    assert_eq!(changes["gone_findings"], json!([]));
    assert_eq!(changes["new_findings"], json!([]));
    assert!(fixture.changes_page(&old, &new).await.contains("Resolved findings"));
}

#[tokio::test]
async fn a_comparison_does_not_list_an_accepted_finding_as_gone() {
    let fixture = Fixture::start().await;
    let old = fixture.add_openssl(DEBIAN_12, &["libssl3"]).await;
    let new = fixture.add_openssl(DEBIAN_12, &["libssl3", "openssl"]).await;

    let subject = json!({"vulnerability": CVE, "package": "pkg:deb/debian/libssl3", "image": new});
    let exception = json!({"subject": subject, "reason": "unused", "owner": "ann",
        "expires_at": "2999-01-31T00:00:00Z"});
    post(&fixture.node.admin, "/kedge/v1/exceptions", &exception).await;

    assert_eq!(fixture.changes(&old, &new).await["gone_findings"], json!([]));
}

#[tokio::test]
async fn a_comparison_with_an_unchecked_image_resolves_nothing() {
    let fixture = Fixture::start().await;
    let old = fixture.add_openssl(DEBIAN_12, &["libssl3"]).await;
    let new = fixture.add_openssl("ID=ubuntu\nVERSION_ID=\"24.04\"\n", &["libssl3t64"]).await;

    let changes = fixture.changes(&old, &new).await;
    assert_eq!(changes["gone_findings"][0]["vulnerability"], CVE);
    assert_eq!(changes["new_gaps"][0]["code"], "advisory_data_missing");

    let page = fixture.changes_page(&old, &new).await;
    assert!(page.contains("No longer reported"), "{page}");
    assert!(!page.contains("Resolved findings"), "{page}");
}

#[tokio::test]
async fn a_rebuild_on_another_ended_release_is_an_estimate() {
    let on_debian = |version: u8, packages: &[(&str, &str)]| {
        let release = format!("ID=debian\nVERSION_ID=\"{version}\"\n");
        let status = dpkg_status(&[("libssl1.1", "1.1.1-1", "openssl")]);
        let files =
            [("etc/os-release", release.as_bytes()), ("var/lib/dpkg/status", status.as_bytes())];

        with_python(ImageBuilder::new().layer(&files), packages).build()
    };

    for (version, removes) in [(9, "Removes <a"), (10, "May remove <a")] {
        let fixture = Fixture::start().await;
        fixture.add_ended_releases().await;

        fixture.add_image("base/python", &on_debian(9, &[DJANGO])).await;
        fixture.add_image(REPOSITORY, &on_debian(9, &[DJANGO, REQUESTS])).await;
        fixture.add_image("base/python", &on_debian(version, &[("six", "1.0")])).await;

        let list = fixture.list("group=upgrade").await;
        assert_eq!(list["base_images"][0]["newer"]["estimate"], version == 10, "{list}");

        let page = fixture.node.admin.get("/console/findings?group=upgrade").await.text;
        assert!(page.contains(removes), "{page}");
    }
}

#[tokio::test]
async fn a_deleted_image_closes_its_ticket_without_a_fix() {
    let fixture = Fixture::start().await;
    let image = fixture.add_image(REPOSITORY, &python_image(&[DJANGO])).await;
    let github = fixture.create_ticket("").await;

    delete(&fixture.node.admin, &format!("/v2/images/{image}?force=true")).await;
    let comment = fixture.closing_comment(&github).await;
    assert!(comment.contains("were deleted"), "{comment}");
}

#[tokio::test]
async fn only_a_new_unread_file_prevents_a_fix() {
    let image = |archives: &[&str], packages: &[(&str, &str)]| {
        let files: Vec<(&str, &[u8])> =
            archives.iter().map(|path| (*path, &b"PK\x03\x04 truncated"[..])).collect();
        with_python(ImageBuilder::new().layer(&files), packages).build()
    };
    let fixture = Fixture::start().await;
    let old = fixture.add_image(REPOSITORY, &image(&["a.jar"], &[DJANGO])).await;
    fixture.create_ticket("").await;

    for archives in [&["a.jar", "b.jar"][..], &["b.jar"]] {
        let new = fixture.add_image(REPOSITORY, &image(archives, &[REQUESTS])).await;
        assert_ne!(fixture.changes(&old, &new).await["new_gaps"], json!([]));
        assert_eq!(fixture.list("state=fixed").await["finding_count"], 0);
        assert!(fixture.ticket_findings().await.is_partial);
    }

    let new = fixture.add_image(REPOSITORY, &image(&["a-1.1.jar"], &[REQUESTS])).await;
    assert_eq!(fixture.changes(&old, &new).await["new_gaps"], json!([]));
    assert_eq!(fixture.list("state=fixed").await["finding_count"], 1);
    assert!(!fixture.ticket_findings().await.is_partial);
}

#[tokio::test]
async fn the_ledger_counts_no_fix_while_an_older_build_runs() {
    let fixture = Fixture::start().await;
    let running = fixture.add_image(REPOSITORY, &python_image(&[DJANGO])).await;
    fixture.report_running("prod", "shop", &[&running]).await;
    fixture.add_image(REPOSITORY, &python_image(&[DJANGO, REQUESTS])).await;
    fixture.record_day(&json!(2)).await;

    fixture.add_image(REPOSITORY, &python_image(&[REQUESTS])).await;
    assert_eq!(fixture.fixed_this_week().await, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_omitted_platform_is_no_fix_for_its_ticket_alert_or_week() {
    let mut fixture = Fixture::start().await;
    let arm = with_python(ImageBuilder::new().architecture("arm64"), &[DJANGO]).build();
    let add_index = async |fixture: &Fixture, amd: &Image, platforms: &str| {
        fixture.registry.push(REPOSITORY, "amd", amd);
        fixture.registry.push(REPOSITORY, "arm", &arm);
        let (name, _) = fixture.registry.push_index(REPOSITORY, "live", &[amd, &arm]);

        let request = json!({"source": {"tag": {"pull_string": name}}});
        let path = format!("/v2/images?kedge_platforms={platforms}");
        post(&fixture.node.admin, &path, &request).await;
        fixture.node.wait_analyzed(&amd.manifest.digest).await;
    };

    add_index(&fixture, &python_image(&[("six", "1")]), "all").await;
    fixture.expect_alerts(&[&arm.manifest.digest]).await;
    fixture.record_day(&json!(1)).await;
    let github = fixture.create_ticket("package=django").await;

    add_index(&fixture, &python_image(&[("six", "2")]), "linux/amd64").await;
    fixture.expect_alerts(&[]).await;
    let closed = get(&fixture.node.admin, "/kedge/v1/alerts?state=closed").await.to_string();
    assert!(closed.contains("was not checked on linux/arm64"), "{closed}");
    assert_eq!(fixture.fixed_this_week().await, 0);

    // A correction discards the table, which then has only the current images.
    post(&fixture.node.admin, "/v2/corrections", &correction("flask")).await;
    fixture.node.restart().await;
    assert!(fixture.ticket_findings().await.is_partial);
    assert_eq!(github.comments(), Vec::<String>::new());
}

#[tokio::test]
async fn a_withdrawn_advisory_closes_its_ticket_without_a_fix() {
    let fixture = Fixture::start().await;
    fixture.add_image(REPOSITORY, &python_image(&[DJANGO])).await;
    let github = fixture.create_ticket("").await;

    fixture.edit_django_advisory("withdrawn", json!("2026-01-01T00:00:00Z")).await;
    let comment = fixture.closing_comment(&github).await;
    assert!(comment.contains("An advisory was withdrawn"), "{comment}");
    assert!(!comment.contains("fixed"), "{comment}");
}
