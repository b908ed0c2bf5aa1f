//! Damaged documents on a single node: their effect on requests and backups, and their repair.

use kedge_artifact::digest::Digest;
use kedge_state::loss::{Object, Owner};
use kedge_testkit::documents::{Added, add_each_kind, damage};
use kedge_testkit::node::TestNode;
use kedge_testkit::registry::FakeRegistry;
use serde_json::{Value, json};
use std::collections::{BTreeSet, HashSet};
use std::mem::discriminant;

const BACKUPS: &str = "/kedge/v1/system/backups";
const LOST: &str = "/kedge/v1/system/lost-documents";
const FINDINGS: &str = "/kedge/v1/findings";

struct World {
    node: TestNode,
    image: Added,
    other: Added,
    _registry: FakeRegistry,
}

impl World {
    /// Starts a node that keeps one scheduled backup.
    async fn start() -> Self {
        let node = TestNode::start_with(|config| {
            let backups = &mut config.work.backups;
            backups.to = config.data_dir.with_file_name("backups").display().to_string();
            backups.passphrase_file = config.data_dir.with_file_name("passphrase");
            std::fs::write(&backups.passphrase_file, "a long example passphrase").unwrap();

            backups.keep_last = 1;
            backups.keep_days = 0;
            backups.keep_weeks = 0;
            backups.keep_months = 0;
            backups.test_restore_days = 0;
        });
        let node = node.await;

        let registry = FakeRegistry::open().await;
        let (image, other) = add_each_kind(&node.admin, &registry).await;
        Self { node, image, other, _registry: registry }
    }

    /// Returns every row that has documents, with all of them as `lost`.
    fn owners(&self) -> Vec<Owner> {
        let handle = self.node.node().handle();
        let all = handle.read(kedge_state::blobs::referenced).unwrap();
        handle.read(|view| kedge_state::loss::owners(view, &all)).unwrap()
    }

    fn documents_of(&self, is_selected: impl Fn(&Object) -> bool) -> BTreeSet<Digest> {
        let owners = self.owners().into_iter().filter(|owner| is_selected(&owner.object));
        owners.flat_map(|owner| owner.lost).collect()
    }

    fn is_other(&self, object: &Object) -> bool {
        matches!(object, Object::Image(image) if image.digest.to_string() == self.other.digest)
    }

    async fn damage(&mut self, digests: &BTreeSet<Digest>) {
        self.node.stop().await;
        damage(self.node.data_dir(), |it| digests.contains(&Digest::from_bytes(*it.as_bytes())));
        self.node.restart().await;
    }

    /// Returns the documents that are still lost.
    async fn repair(&self, source: &str) -> Vec<Value> {
        let body = json!({"source": source});
        let report = self.node.admin.post("/kedge/v1/system/repairs", &body).await.ok();
        assert_eq!(report["errors"], json!([]));
        report["documents"].as_array().unwrap().clone()
    }

    /// Returns whether each kept backup is incomplete.
    async fn back_up(&self) -> Vec<bool> {
        self.node.admin.post(BACKUPS, &json!({})).await;

        let listed = self.node.admin.get(BACKUPS).await.ok();
        let backups = listed["backups"].as_array().unwrap();
        let mut flags: Vec<bool> = backups.iter().map(|it| it["incomplete"] == true).collect();
        flags.sort_unstable();
        flags
    }

    async fn failures(&self, paths: &[String]) -> Vec<String> {
        let mut failures = Vec::new();
        for path in paths {
            let response = self.node.admin.get(path).await;
            if !response.status.is_success() {
                failures.push(format!("{path}: {}", response.status));
            }
        }
        failures
    }

    /// Returns the paths that must work without the documents of `object`.
    fn unrelated_paths(&self, object: &Object, is_policy: bool) -> Vec<String> {
        let mut paths: Vec<String> =
            ["/v2/images", "/v2/sources", "/kedge/v1/decisions", "/kedge/v1/reports"]
                .map(str::to_owned)
                .into();

        // Every finding depends on these, and every verdict on the active policy.
        if matches!(object, Object::ActiveFeeds | Object::Vex(_)) {
            return paths;
        }
        let [findings, verdict] = self.other.paths();
        paths.extend([findings, FINDINGS.to_owned(), "/kedge/v1/waivers".to_owned()]);
        if !is_policy {
            paths.extend([
                verdict,
                "/console".to_owned(),
                format!("/console/images/{}", self.other.digest),
            ]);
        }
        paths
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_kind_of_document_is_named_and_restored_and_stops_no_other_request() {
    let mut world = World::start().await;
    assert_eq!(world.back_up().await, [false]);

    let mut kinds = HashSet::new();
    let mut owners = world.owners();
    owners.retain(|it| !world.is_other(&it.object) && kinds.insert(discriminant(&it.object)));
    let shared = world.documents_of(|it| world.is_other(it));
    // Verdicts also reference their policy.
    let policies = world.documents_of(|it| matches!(it, Object::Policy(_)));
    assert!(owners.len() >= 12, "{owners:?}");

    let mut failures = Vec::new();
    for Owner { object, lost, .. } in owners {
        let own = lost.into_iter().filter(|digest| !shared.contains(digest));
        let digest = own.min_by_key(|digest| policies.contains(digest)).unwrap();
        world.damage(&[digest].into()).await;

        let listed = world.repair("peers").await;
        let doctor = world.node.admin.get("/kedge/v1/system/doctor").await.text;
        for document in &listed {
            assert_eq!(document["digest"], digest.to_string());
            assert!(doctor.contains(document["owners"][0]["object"].as_str().unwrap()), "{doctor}");
        }
        // Some documents are computed again as soon as they are needed.
        assert!(!listed.is_empty() || matches!(object, Object::Verdict(_)), "{object:?}");
        for failure in
            world.failures(&world.unrelated_paths(&object, policies.contains(&digest))).await
        {
            failures.push(format!("without {}: {failure}", listed[0]["owners"][0]["object"]));
        }

        assert_eq!(world.repair("backups").await, [] as [Value; 0]);
        let paths = [&world.image.paths()[..], &[FINDINGS.to_owned()]].concat();
        for failure in world.failures(&paths).await {
            failures.push(format!(
                "after the repair of {}: {failure}",
                listed[0]["owners"][0]["object"]
            ));
        }
    }
    assert!(failures.is_empty(), "{failures:#?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_incomplete_backup_is_restorable_and_displaces_no_complete_backup() {
    let mut world = World::start().await;
    world.back_up().await;
    let digests = world.documents_of(|it| matches!(it, Object::ReportRun { .. } | Object::Stig(_)));
    world.damage(&digests).await;

    assert_eq!(world.back_up().await, [false, true]);
    let admin = &world.node.admin;
    let tested = admin.post(&format!("{BACKUPS}/test"), &json!({})).await.ok();
    assert!(tested["backups"][0]["restored_at"].is_string(), "{tested}");
    assert!(admin.get("/kedge/v1/system/doctor").await.text.contains("is incomplete"));

    // A client that does not know incomplete backups must not take one for complete.
    let response = crate::backup::download(&world.node).await;
    assert!(!response.status().is_success() || response.bytes().await.is_err());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_analysis_and_a_sync_recreate_their_documents() {
    let mut world = World::start().await;
    let [path, _] = world.other.paths();
    let before = world.node.admin.get(&path).await.ok();
    let digests = world.documents_of(|it| world.is_other(it) || *it == Object::ActiveFeeds);
    world.damage(&digests).await;

    assert_eq!(world.repair("peers").await.len(), digests.len());
    world.repair("analysis").await;

    let admin = &world.node.admin;
    admin.until(LOST, |lost| !lost.to_string().contains("\"active vulnerability data")).await;
    assert_eq!(admin.get(&path).await.ok()["vulnerabilities"], before["vulnerabilities"]);
    let found = admin.get(&world.image.paths()[0]).await.ok();
    assert!(found.to_string().contains("CVE-2030-0001"), "{found}");
    let lost = admin.get(LOST).await.text;
    assert!(!lost.contains("\"image "), "{lost}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dropping_documents_releases_their_owners_and_completes_backups() {
    let mut world = World::start().await;
    let digests = world.documents_of(|object| {
        matches!(
            object,
            Object::Decision(_) | Object::Vex(_) | Object::Inventory(_) | Object::ReportRun { .. }
        )
    });
    world.damage(&digests).await;
    world.repair("peers").await;

    let admin = world.node.admin.sending("idempotency-key", "as-kedgectl-sends-it");

    // A document that is intact must survive a mistaken request.
    let intact = world.documents_of(|object| matches!(object, Object::Image(_)));
    let body = json!({"digests": digests.union(&intact).collect::<Vec<_>>()});
    let report = admin.post(&format!("{LOST}/drop"), &body).await.ok();
    assert_eq!(report["errors"], json!([]));
    assert_eq!(report["documents"], json!([]));

    let found = world.node.admin.get(&world.image.paths()[0]).await.ok();
    assert!(found.to_string().contains("CVE-2030-0002"), "the VEX document is gone: {found}");
    assert_eq!(world.back_up().await, [false]);
    world.node.admin.post(&format!("{BACKUPS}/test"), &json!({})).await.ok();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_acceptance_closes_no_finding_until_it_is_uploaded() {
    let mut world = World::start().await;
    let acceptance = json!({"selection": {"filter": "vulnerability=CVE-2030-0100"},
        "action": "accept", "scope": "asset", "reason": "isolated"});
    let known = world.documents_of(|object| matches!(object, Object::Decision(_)));
    world.node.admin.post("/kedge/v1/decisions", &acceptance).await.ok();
    let digests = &world.documents_of(|object| matches!(object, Object::Decision(_))) - &known;

    let digest = *digests.first().unwrap();
    let blob = kedge_storage::blobs::BlobDigest::new(*digest.as_bytes());
    let content = world.node.node().handle().blobs().get(&blob).unwrap();
    world.damage(&digests).await;
    let query = format!("{FINDINGS}?vulnerability=CVE-2030-0100");
    world.node.admin.until(&query, |page| page["finding_count"] == 1).await;

    let url = format!("{}{LOST}/{digest}", world.node.admin.base());
    for (body, status) in [(b"other content".to_vec(), 400), (content, 204)] {
        let request = reqwest::Client::new().put(&url).body(body);
        let request = request.basic_auth("admin", Some(kedge_testkit::node::PASSWORD));
        let response = request.header("content-type", "application/octet-stream").send().await;
        assert_eq!(response.unwrap().status(), status);
    }
    world.node.admin.until(&query, |page| page["finding_count"] == 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lists_warn_about_a_lost_inventory() {
    let mut world = World::start().await;
    let digests = world.documents_of(|object| matches!(object, Object::Inventory(_)));
    world.damage(&digests).await;

    for path in [
        "/kedge/v1/findings?running=true",
        "/kedge/v1/workloads",
        "/kedge/v1/running-images",
        "/kedge/v1/assets",
    ] {
        let page = world.node.admin.get(path).await.ok();
        assert!(page["warnings"].to_string().contains("inventory report is lost"), "{page}");
    }
    assert_eq!(world.node.admin.get("/kedge/v1/images?running=true").await.status, 500);
}
