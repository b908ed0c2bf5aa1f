//! Stored verdicts after feed updates.

use super::fixture::{Fixture, get, post, put, python_image, text};
use kedge_model::evaluation::{Action, Evaluation};
use kedge_model::image::Image;
use kedge_model::tokens::AccountName;
use kedge_policy::default::DEFAULT_POLICY_ID;
use kedge_rig::random::Random;
use kedge_state::{evaluation, image};
use kedge_storage::blobs::BlobDigest;
use serde_json::{Value, json};
use std::fs;

pub(super) const PACKAGES: [&str; 4] = ["alpha", "beta", "gamma", "delta"];
pub(super) const VERSIONS: [&str; 4] = ["1.0", "2.0", "3.0", "4.0"];
pub(super) const SEVERITIES: [&str; 4] = ["LOW", "MODERATE", "HIGH", "CRITICAL"];

impl Fixture {
    /// Writes advisory `number`, which is about `PACKAGES[number]`. `revision` must increase.
    pub(super) fn write_advisory(
        &self,
        number: usize,
        fixed: &str,
        severity: &str,
        revision: usize,
    ) {
        let id = format!("PYSEC-2031-{number}");
        let events = json!([{"introduced": "0"}, {"fixed": fixed}]);
        let record = json!({"id": id, "aliases": [format!("CVE-2031-100{number}")],
            "modified": format!("2031-01-01T00:{revision:02}:00Z"),
            "database_specific": {"severity": severity},
            "affected": [{"package": {"ecosystem": "PyPI", "name": PACKAGES[number]},
                "ranges": [{"type": "ECOSYSTEM", "events": events}]}]});
        let path = format!("mirror/osv-vulnerabilities.storage.googleapis.com/PyPI/{id}.json");
        fs::write(self.node.path(&path), record.to_string()).unwrap();
    }

    pub(super) fn write_scores(&self, scores: &[&str]) {
        let mut table =
            "#model_version:v1,score_date:2030-01-01T00:00:00Z\ncve,epss,percentile\n".to_owned();
        table.extend(
            scores.iter().enumerate().map(|(i, it)| format!("CVE-2031-100{i},{it},{it}\n")),
        );
        let path = self.node.path("mirror/epss.empiricalsecurity.com/epss_scores-current.csv.gz");
        fs::write(path, table).unwrap();
    }

    async fn finish_jobs(&self) {
        let is_idle = |page: &Value| {
            page["jobs"].as_array().unwrap().iter().all(|job| job["state"] == "done")
        };
        self.node.admin.until("/kedge/v1/jobs?limit=1000", is_idle).await;
    }

    async fn wait_for_verdicts(&self) {
        let is_current = |page: &Value| {
            self.node.node().system().tasks().run_now("reconcile_verdicts");
            page["rows"].as_array().unwrap().iter().all(|row| row["verdict_outdated"] == false)
        };
        self.node.admin.until("/kedge/v1/assets", is_current).await;
    }

    async fn refresh(&self) {
        self.node.sync_feeds().await;
        self.finish_jobs().await;
    }

    fn stored(&self, digest: &str, policy: &str) -> (Image, Vec<Evaluation>) {
        let (account, digest) = (AccountName::admin(), digest.parse().unwrap());
        self.node.node().handle().read(|view| {
            let image = image::get(view, account, &digest).unwrap().unwrap();
            let history =
                evaluation::history(view, account, &digest, &image.tags[0].full_tag(), policy);
            (image, history.unwrap())
        })
    }

    /// Activates a policy that stops at an EPSS score of 0.5, and warns at high severity.
    async fn activate_epss_policy(&self) {
        let rule = |action: &str, name: &str, value: &str| {
            json!({"id": name, "gate": "vulnerabilities", "trigger": "package", "action": action,
                "params": [{"name": "package_type", "value": "all"}, {"name": name, "value": value}]})
        };
        let rules = [rule("STOP", "epss_score", "0.5"), rule("WARN", "severity", "medium")];
        let policy = json!({"id": "epss", "name": "epss", "version": "2",
            "mappings": [{"id": "m", "name": "m", "registry": "*", "repository": "*",
                "image": {"type": "tag", "value": "*"}, "rule_set_ids": ["r"], "allowlist_ids": []}],
            "rule_sets": [{"id": "r", "name": "r", "version": "2", "artifact_type": "image",
                "rules": rules}]});
        let record = post(&self.node.admin, "/v2/policies", &policy).await;
        put(&self.node.admin, "/v2/policies/epss?active=true", &record).await;
    }
}

#[tokio::test]
async fn refreshed_verdicts_equal_a_full_evaluation_after_random_updates() {
    let (fixture, mut random) = (Fixture::start().await, Random::new(1));
    let mut pick = || random.below(4) as usize;
    fixture.activate_epss_policy().await;
    let mut digests = Vec::new();
    for (i, version) in VERSIONS.iter().cycle().take(8).enumerate() {
        let packages = [(PACKAGES[i / 2], *version), (PACKAGES[pick()], VERSIONS[pick()])];
        // The tags of the first images move to later ones.
        digests.push(fixture.add_image(&format!("team/{}", i % 5), &python_image(&packages)).await);
    }
    fixture.report_running("prod", "shop", &[&digests[0], &digests[7]]).await;
    let (mut scores, mut actions) = (["0.01"; 4], std::collections::BTreeSet::new());
    for round in 0..24 {
        match round < 4 || pick() < 2 {
            true => fixture.write_advisory(round % 4, VERSIONS[pick()], SEVERITIES[pick()], round),
            false => scores = scores.map(|_| ["0.01", "0.4", "0.5", "0.9"][pick()]),
        }
        fixture.write_scores(&scores);
        fixture.refresh().await;
        fixture.wait_for_verdicts().await;

        // The others have lost their tags and do not run.
        for digest in digests.iter().take(1).chain(&digests[3..]) {
            let (image, history) = fixture.stored(digest, "epss");
            let evaluator = fixture.node.node().system().evaluator();
            let memory = evaluator.memory_budget();
            let full = evaluator.evaluate(&image, &history[0].tag, None, false, &memory).await;
            assert_eq!(history[0].details, full.unwrap().evaluation.details, "round {round}");
            actions.insert(history[0].action);
        }
    }
    assert_eq!(actions.len(), 3, "the updates must cause every kind of verdict");
}

#[tokio::test]
async fn an_unchanged_outcome_is_not_stored_and_never_admits_after_a_change() {
    let fixture = Fixture::start().await;
    let admin = &fixture.node.admin;
    fixture.write_advisory(0, "2.0", "LOW", 0);
    fixture.refresh().await;
    let digest = fixture.add_image("team/app", &python_image(&[("alpha", "1.0")])).await;
    fixture.finish_jobs().await;
    let history = || fixture.stored(&digest, DEFAULT_POLICY_ID).1;
    let first = history();
    let rules = json!({"rules": [{"name": "all", "mode": "policy"}], "unmatched": "block"});
    let path = text(&put(admin, "/kedge/v1/admission/prod", &rules).await["path"]);
    let review = json!({"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview",
        "request": {"uid": "1", "operation": "CREATE", "namespace": "shop",
            "kind": {"group": "", "version": "v1", "kind": "Pod"},
            "object": {"kind": "Pod", "spec": {"containers": [{"name": "a", "image": first[0].tag}]}}}});
    let is_allowed = async || post(admin, &path, &review).await["response"]["allowed"] == true;

    fixture.write_scores(&["0.9"; 4]);
    fixture.write_advisory(0, "3.0", "LOW", 1);
    fixture.refresh().await;
    get(admin, &format!("/v2/images/{digest}/check?tag={}", first[0].tag)).await;
    assert!(is_allowed().await);
    assert_eq!(history(), first);

    fixture.write_advisory(0, "3.0", "CRITICAL", 2);
    fixture.node.sync_feeds().await;
    assert!(!is_allowed().await);
    assert_eq!(history()[0].action, Action::Stop);

    let path = format!("/v2/images/{digest}/check?history=true&tag={}", first[0].tag);
    let marks = |check: &Value| -> Vec<bool> {
        let all = check["evaluations"].as_array().unwrap().iter();
        all.map(|it| it["kedge_admitted_at"].is_string()).collect()
    };
    assert!(!marks(&admin.until(&path, |check| marks(check).contains(&true)).await)[0]);
}

#[tokio::test]
async fn a_running_image_keeps_its_verdict_after_its_tag_has_moved() {
    let fixture = Fixture::start().await;
    let older = fixture.add_image("team/app", &python_image(&[("django", "3.2.0")])).await;
    fixture.add_image("team/app", &python_image(&[("alpha", "1.0")])).await;
    fixture.finish_jobs().await;
    fixture.report_running("prod", "shop", &[&older]).await;
    let path = "/kedge/v1/findings?group=asset&running=true";
    fixture.node.admin.until(path, |page| page["rows"][0]["asset"]["verdict"] == "stop").await;
}

#[tokio::test]
async fn alerts_follow_a_tag_between_analyzed_images() {
    let fixture = Fixture::start().await;
    let [failing, passing] = ["django", "alpha"].map(|name| python_image(&[(name, "3.2.0")]));
    fixture.add_image("team/base", &passing).await;
    for (image, open_count) in [(&failing, 1), (&passing, 0), (&failing, 1)] {
        fixture.add_image("team/app", image).await;
        fixture.finish_jobs().await;
        let open = get(&fixture.node.admin, "/kedge/v1/alerts").await;
        assert_eq!(open["alerts"].as_array().unwrap().len(), open_count, "{open}");
    }
}

#[tokio::test]
async fn changes_reach_current_verdicts_and_mark_older_ones_as_outdated() {
    let fixture = Fixture::start().await;
    let admin = &fixture.node.admin;
    fixture.write_advisory(0, "3.0", "LOW", 0);
    fixture.write_scores(&["0.9"]);
    fixture.refresh().await;
    let older = fixture.add_image("team/app", &python_image(&[("alpha", "1.0")])).await;
    let newer = fixture.add_image("team/app", &python_image(&[("alpha", "4.0")])).await;
    fixture.finish_jobs().await;
    let row = async |digest: &str| {
        let page = get(admin, &format!("/kedge/v1/assets?assets=all&asset={digest}")).await;
        (text(&page["rows"][0]["verdict"]), page["rows"][0]["verdict_outdated"] == true)
    };
    assert_eq!(row(&older).await, ("warn".to_owned(), false));

    fixture.write_advisory(0, "5.0", "CRITICAL", 1);
    fixture.node.sync_feeds().await;
    fixture.wait_for_verdicts().await;
    assert_eq!(row(&newer).await, ("stop".to_owned(), false));
    assert_eq!(row(&older).await, ("warn".to_owned(), true));
    assert_eq!(get(admin, "/kedge/v1/assets?assets=all").await["verdicts_outdated"], false);

    get(admin, &format!("/v2/images/{older}/check?tag={older}")).await;
    assert_eq!(row(&older).await, ("stop".to_owned(), false));

    fixture.finish_jobs().await;
    let jobs = get(admin, "/kedge/v1/jobs").await;
    fixture.activate_epss_policy().await;
    admin.until("/kedge/v1/jobs", |_| !fixture.stored(&newer, "epss").1.is_empty()).await;
    assert_eq!(get(admin, "/kedge/v1/jobs").await, jobs);
}

#[tokio::test]
async fn a_changed_verdict_is_stored_as_a_small_delta() {
    let fixture = Fixture::start().await;
    fixture.activate_epss_policy().await;
    fixture.write_advisory(0, "9.0", "HIGH", 0);
    fixture.refresh().await;

    let versions: Vec<String> = (0..80).map(|patch| format!("1.{}", patch * 7919)).collect();
    let mut packages: Vec<_> = versions.iter().map(|it| (PACKAGES[0], it.as_str())).collect();
    packages.push((PACKAGES[1], "1.0"));
    let digest = fixture.add_image("team/app", &python_image(&packages)).await;
    fixture.finish_jobs().await;

    fixture.write_advisory(1, "9.0", "HIGH", 1);
    fixture.refresh().await;
    fixture.wait_for_verdicts().await;

    let (_, history) = fixture.stored(&digest, "epss");
    let node = fixture.node.node();
    let mut sizes = Vec::new();
    for verdict in &history {
        let blob = BlobDigest::new(*verdict.details.as_bytes());
        let evaluator = node.system().evaluator();
        let loaded = evaluator.load_verdict(verdict, &evaluator.memory_budget()).await.unwrap();
        let bytes = node.handle().blobs().stored_bytes(&blob).unwrap().unwrap();
        sizes.push((loaded.detail.findings.len(), bytes));
    }

    let [(changed, delta_bytes), (first, full_bytes)] = sizes[..] else { panic!("{sizes:?}") };
    assert_eq!(changed, first + 1);
    assert!(3 * delta_bytes < full_bytes, "{sizes:?}");
}
