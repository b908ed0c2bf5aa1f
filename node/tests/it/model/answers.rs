//! Compares the node's lists, reports and gates with the world.

use super::advisories::Finding;
use super::world::{LENIENT_TAG, Name, Release, SOURCE_REPOSITORY, Verdict};
use super::{Scenario, is_enabled, text};
use crate::admission::{answer, ask, pod, review};
use kedge_state::{build, usage};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fmt::Debug;
use std::time::Duration;
use tokio::time::{Instant, interval};

/// Generous, because tests share their processors. `benchmarks/` measures the delay.
const LIST_TIMEOUT: Duration = Duration::from_secs(90);
/// Requests take most of this test's processor time, so the interval doubles after each attempt.
const POLL_INTERVAL_MIN: Duration = Duration::from_millis(60);
const POLL_INTERVAL_MAX: Duration = Duration::from_secs(1);

/// An answer that follows a change after a delay.
#[derive(Debug, Clone, Copy)]
pub(super) enum Comparison {
    Marks,
    Verdicts,
    Alerts,
    Findings,
    FalseFixes,
    Totals,
    Workload,
    /// The search for an ID of the advisory with this number.
    Search(usize),
    Sightings,
    Exposures,
    Tickets,
    Announcements,
    Issues,
}

impl Comparison {
    /// Returns the periodic tasks that update the answer.
    const fn tasks(self) -> &'static [&'static str] {
        match self {
            Self::Marks => &["record_admissions", "supersede_builds"],
            Self::Verdicts | Self::Alerts | Self::Workload => &["reconcile_verdicts"],
            Self::Findings | Self::FalseFixes | Self::Totals | Self::Search(_) => &[],
            Self::Sightings => &["update_triage"],
            Self::Exposures => &["supersede_builds"],
            Self::Tickets => &["update_triage", "send_notifications"],
            Self::Announcements => &["announce_alerts"],
            Self::Issues => &["announce_alerts", "send_notifications"],
        }
    }
}

/// The answers that are not as expected.
#[derive(Debug, Default)]
pub(super) struct Differences(pub(super) Vec<String>);

impl Differences {
    pub(super) fn compare<T: PartialEq + Debug>(&mut self, place: &str, answer: &T, expected: &T) {
        if answer != expected {
            self.0.push(format!("{place} is {answer:?}, not {expected:?}"));
        }
    }
}

pub(super) fn rows<'a>(page: &'a Value, field: &str) -> &'a [Value] {
    page[field].as_array().unwrap_or_else(|| panic!("no {field} in {page}"))
}

/// Anchore's format has no word for an incomplete verdict. It is a stop with one of two problems, unless the
/// request allows gaps.
pub(super) fn verdict_of(evaluation: &Value, action: &str) -> String {
    let action = text(&evaluation[action]);
    let gaps = ["kedge_not_checked", "not_checked"].map(|field| evaluation[field].as_array());
    let has_gaps = gaps.into_iter().flatten().any(|gaps| !gaps.is_empty());

    let problems = evaluation["evaluation_problems"].to_string();
    let is_stopped_by_gaps =
        ["FeedsNotSyncedError", "EvidenceMissingError"].iter().any(|it| problems.contains(it));

    if has_gaps && action != "stop" || is_stopped_by_gaps {
        "incomplete".to_owned()
    } else {
        action
    }
}

fn verdict_in(row: &Value) -> Option<&str> {
    if row["verdict_outdated"] == true { Some("outdated") } else { row["verdict"].as_str() }
}

impl Scenario {
    /// Waits until an answer is right.
    pub(super) async fn wait_for(&self, comparison: Comparison) {
        let deadline = Instant::now() + LIST_TIMEOUT;
        let mut pause = POLL_INTERVAL_MIN;

        while is_enabled(comparison) {
            let Differences(wrong) = self.differences(comparison).await;
            if wrong.is_empty() {
                return;
            }
            assert!(Instant::now() < deadline, "{comparison:?}: {wrong:#?} after {:#?}", self.log);

            self.run_tasks(comparison, pause).await;
            pause = (pause * 2).min(POLL_INTERVAL_MAX);
        }
    }

    /// This only shortens the wait for the next pass.
    async fn run_tasks(&self, comparison: Comparison, pause: Duration) {
        for node in &self.nodes {
            for task in comparison.tasks() {
                node.node().system().tasks().run_now(task);
            }
        }

        let mut poll = interval(pause);
        poll.reset();
        poll.tick().await;
    }

    async fn differences(&self, comparison: Comparison) -> Differences {
        match comparison {
            Comparison::Marks => self.wrong_marks(),
            Comparison::Verdicts => self.wrong_verdicts().await,
            Comparison::Alerts => self.wrong_alerts().await,
            Comparison::Findings => self.wrong_findings().await,
            Comparison::FalseFixes => Differences(self.false_fixes().await),
            Comparison::Totals => self.wrong_totals().await,
            Comparison::Workload => self.wrong_workload().await,
            Comparison::Search(advisory) => self.wrong_search(advisory).await,
            Comparison::Sightings => self.missing_sightings(),
            Comparison::Exposures => self.wrong_exposures().await,
            Comparison::Tickets => self.wrong_tickets(),
            Comparison::Announcements => self.pending_alerts(),
            Comparison::Issues => self.wrong_issues(),
        }
    }

    /// Compares the lists that a later change or comparison depends on.
    pub(super) async fn compare_lists(&self) {
        use Comparison::{Alerts, Exposures, Findings, Marks, Tickets, Verdicts};

        self.wait_for(Marks).await;
        self.run_tasks(Verdicts, POLL_INTERVAL_MIN).await;
        for comparison in [Verdicts, Alerts, Exposures, Findings, Tickets] {
            self.wait_for(comparison).await;
        }
    }

    /// Compares a sample of the other answers, so that more seeds fit into a run.
    pub(super) async fn compare_sample(&mut self) {
        use Comparison::{FalseFixes, Search, Totals, Workload};

        let search = Search(self.pick_advisory().number);
        for comparison in [FalseFixes, Totals, Workload, search] {
            if self.below(3) == 0 {
                self.wait_for(comparison).await;
            }
        }

        match self.below(4) {
            0 => self.compare_report().await,
            1 => self.compare_archive_rules().await,
            _ => {}
        }
    }

    fn wrong_marks(&self) -> Differences {
        let world = &self.world;
        let mut wrong = Differences::default();
        for (index, image) in world.images.iter().enumerate() {
            let place = format!("use of image {index}");
            wrong.compare(&place, &self.is_marked_in_use(&image.id), &world.is_in_use(index));

            let place = format!("supersession of image {index}");
            wrong.compare(&place, &self.is_marked(&image.id), &world.is_superseded(index));
        }

        // An image that is in use for another reason has its mark before its admission is stored.
        let mut admitted: Vec<usize> = world.admitted.values().copied().collect();
        admitted.sort_unstable();
        wrong.compare("list of admitted images", &self.stored_admissions(), &admitted);
        wrong
    }

    async fn wrong_verdicts(&self) -> Differences {
        let world = &self.world;
        let assets = self.get("/kedge/v1/assets?limit=500").await;
        let row = |id: &str| rows(&assets, "rows").iter().find(|row| row["id"] == id);

        let mut wrong = Differences::default();
        for (index, image) in world.images.iter().enumerate() {
            let expected = world.is_current(index).then(|| world.worst_verdict(index).word());
            let place = format!("verdict of image {index}");
            wrong.compare(&place, &row(&image.id).and_then(verdict_in), &expected);

            let shown = row(&image.id).and_then(|row| row["verdict_name"].as_str());
            let mut names = world.listed_names(index).into_iter();
            let name = names.find(|name| shown == Some(world.full(*name).as_str()));
            let under_name = name.map(|name| world.image_verdict(index, name).word());
            wrong.compare(&format!("{place} as {shown:?}"), &under_name, &expected);
        }

        for (index, source) in world.sources.iter().enumerate() {
            let expected =
                world.is_current_source(index).then(|| world.source_verdict(source).word());
            let place = format!("verdict of source {index}");
            wrong.compare(&place, &row(&source.id).and_then(verdict_in), &expected);
        }
        wrong
    }

    async fn wrong_alerts(&self) -> Differences {
        let world = &self.world;
        let alerts = self.get("/kedge/v1/alerts").await;
        let is_listed = |image: usize| {
            rows(&alerts, "alerts").iter().any(|it| it["image_digest"] == *world.images[image].id)
        };

        let mut wrong = Differences::default();
        for image in 0..world.images.len() {
            let has_alert = world.platforms(image).into_iter().any(is_listed);
            wrong.compare(&format!("alert of image {image}"), &has_alert, &world.has_alert(image));
        }
        wrong
    }

    async fn wrong_findings(&self) -> Differences {
        let world = &self.world;
        let page = self.get("/kedge/v1/findings?group=finding&limit=500").await;
        let describe = |row: &Value| {
            format!("{} in {}", text(&row["vulnerability"]["id"]), text(&row["package"]["name"]))
        };
        let listed = |id: &str| -> BTreeSet<String> {
            rows(&page, "rows")
                .iter()
                .filter(|row| row["asset"]["id"] == id)
                .map(describe)
                .collect()
        };
        let expected = |findings: Vec<Finding>, is_current: bool| -> BTreeSet<String> {
            findings.iter().filter(|_| is_current).map(Finding::describe).collect()
        };

        let mut wrong = Differences::default();
        for (index, image) in world.images.iter().enumerate() {
            let open = expected(world.listed_findings(index), world.is_current(index));
            wrong.compare(&format!("list of image {index}"), &listed(&image.id), &open);
        }
        for (index, source) in world.sources.iter().enumerate() {
            let open =
                expected(world.open(source, SOURCE_REPOSITORY), world.is_current_source(index));
            wrong.compare(&format!("list of source {index}"), &listed(&source.id), &open);
        }

        wrong.0.extend(rows(&page, "rows").iter().filter_map(|row| self.wrong_date(row)));
        wrong
    }

    async fn wrong_totals(&self) -> Differences {
        let summary = self.get("/kedge/v1/summary").await;
        let current = self.world.current_images();

        let mut wrong = Differences::default();
        for verdict in [Verdict::Go, Verdict::Warn, Verdict::Stop] {
            let images = current.iter().filter(|it| self.world.worst_verdict(**it) == verdict);
            let word = verdict.word();
            wrong.compare(word, &summary["verdicts"][word], &json!(images.count()));
        }
        wrong
    }

    async fn wrong_workload(&self) -> Differences {
        let mut wrong = Differences::default();
        if let Some((name, image)) = self.world.running {
            let workloads = self.get("/kedge/v1/workloads").await;
            let listed = workloads.pointer("/rows/0/images/0").and_then(verdict_in);
            wrong.compare("verdict", &listed, &Some(self.world.image_verdict(image, name).word()));
        }
        wrong
    }

    /// Lists show a superseded build as soon as it runs, but reports wait until its mark is removed.
    fn is_marked(&self, digest: &str) -> bool {
        let digest = digest.parse().unwrap();
        let handle = self.node().node().handle();
        let mark = handle.read(|view| build::supersession(view, &"admin".into(), &digest));
        mark.unwrap().is_some()
    }

    fn is_marked_in_use(&self, digest: &str) -> bool {
        let digest = digest.parse().unwrap();
        let handle = self.node().node().handle();
        handle.read(|view| usage::reason(view, &"admin".into(), &digest)).unwrap().is_some()
    }

    pub(super) fn expect(&self, place: &str, answer: &str, expected: Verdict) {
        assert_eq!(answer, expected.word(), "{place} after {:#?}", self.log);
    }

    async fn compare_report(&self) {
        let report = self.get("/kedge/v1/report-templates/compliance/report?format=json").await;
        let mut named: Vec<(Name, usize)> = Vec::new();
        for (image, asset) in self.world.images.iter().enumerate() {
            let mut names = self.world.current_names(image);
            if names.is_empty() {
                names.extend(&asset.names);
            }
            named.extend(names.into_iter().map(|name| (name, image)));
        }

        for (name, image) in &named {
            let full = self.world.full(*name);
            let digest = &self.world.images[*image].id;
            let row = rows(&report, "rows")
                .iter()
                .find(|row| row["image"] == full && row["digest"] == **digest);
            if !self.world.is_current(*image) {
                assert_eq!(row, None, "{:#?}", self.log);
                continue;
            }

            let verdict = row.and_then(|row| row["verdict"].as_str()).unwrap_or_default();
            self.expect(
                &format!("report, {full}"),
                verdict,
                self.world.image_verdict(*image, *name),
            );
        }
    }

    pub(super) async fn compare_gates(&mut self) {
        // A gate for every name would also repair the verdicts that the next step must find outdated.
        let (name, image) = self.pick_tag();
        let platform = self.pick(&self.world.platforms(image)).unwrap();
        match self.below(3) {
            0 => self.compare_checks(name, platform).await,
            1 => self.compare_overdue_gate(name, platform).await,
            _ => {
                let baseline = self.below(self.world.images.len());
                self.compare_baseline(name, platform, baseline).await;
            }
        }

        if self.random.coin() && self.compare_admission(name, image).await {
            self.note(format!("; admitted image {image} as {name:?}"));
            self.world.admitted.insert(name.repository, image);
            self.world.images[image].admitted_names.insert(name);
            self.observe_tickets();

            // The next change may move the tag, or decide on the findings of current images.
            self.wait_for(Comparison::Marks).await;
        }

        match self.below(4) {
            0 => {
                let source = self.world.sources.last().unwrap();
                let check = self.get(&format!("/v2/sources/{}/check", source.id)).await;
                let verdict = verdict_of(&check, "final_action");
                self.expect("source check", &verdict, self.world.source_verdict(source));
            }
            1 => {
                let release = self.pick(&self.world.releases.clone()).unwrap();
                self.compare_release(&release).await;
            }
            _ => {}
        }
    }

    pub(super) async fn compare_release(&self, release: &Release) {
        let path = format!("/kedge/v1/applications/shop/versions/{}/verdict", release.version);
        let check = self.get(&path).await;
        let expected = self.world.release_verdict(release);

        self.expect(&format!("application check {check}"), &text(&check["verdict"]), expected);
        assert_eq!(check["passed"], expected <= Verdict::Warn, "{check} after {:#?}", self.log);
    }

    async fn compare_checks(&self, name: Name, image: usize) {
        let digest = &self.world.images[image].id;
        let full = self.world.full(name);
        let expected = self.world.image_verdict(image, name);
        let verdict = |check: &Value| verdict_of(&check["evaluations"][0], "final_action");

        let check = self.get(&format!("/v2/images/{digest}/check?tag={full}")).await;
        self.expect(&format!("check of {full}"), &verdict(&check), expected);
        self.compare_surfaces(&full, digest, &check).await;

        let check = self.get(&format!("/v2/images/{digest}/check?tag={digest}")).await;
        self.expect("check of the digest", &verdict(&check), self.world.worst_verdict(image));

        let sbom = self.get(&format!("/v2/images/{digest}/sboms/native-json")).await;
        let asset = &self.world.images[image];
        let path = format!("/v2/scan?tag={full}&extended_support={}", asset.has_extended_support);
        let scan = self.post(&path, &json!({"sbom": sbom})).await;

        // An annotation belongs to the stored image.
        if asset.annotated.is_none() {
            let place = format!("one-time scan of {full}");
            self.expect(&place, &verdict(&scan["policy_scan"]), expected);
        }

        let path = format!("/v2/images/{digest}/vuln/all?vendor_only=false");
        let query = format!("&kedge_repository={}/{}", self.world.registry, name.repository);
        let open = self.world.open(&self.world.images[image], name.repository);
        let listed = self.get(&format!("{path}{query}")).await;
        assert_eq!(
            rows(&listed, "vulnerabilities").len(),
            open.len(),
            "{listed} after {:#?}",
            self.log
        );

        let listed = self.get(&path).await;
        let count = rows(&listed, "vulnerabilities").len();
        assert_eq!(
            count,
            self.world.listed_findings(image).len(),
            "{listed} after {:#?}",
            self.log
        );
    }

    /// No surface passes what another stops, and allowing gaps never turns a pass into a failure.
    async fn compare_surfaces(&self, full: &str, digest: &str, check: &Value) {
        let passes = |check: &Value| check["evaluations"][0]["status"] == "pass";

        let lenient = self
            .get(&format!("/v2/images/{digest}/check?tag={full}&kedge_allow_incomplete=true"))
            .await;
        assert!(passes(&lenient) || !passes(check), "{lenient} after {:#?}", self.log);

        // This is the gate of `image check`.
        let has_gaps = !rows(&lenient["evaluations"][0], "kedge_not_checked").is_empty();
        assert_eq!(passes(check), passes(&lenient) && !has_gaps, "{check} after {:#?}", self.log);

        let dry_run = review(&pod(&format!("{full}@{digest}")), &Value::Null, true);
        let response = &ask(self.node(), &self.webhook, &dry_run).await.json()["response"];
        assert_eq!(response["allowed"], passes(check), "{response} after {:#?}", self.log);
    }

    /// Returns true if the image was admitted.
    async fn compare_admission(&self, name: Name, image: usize) -> bool {
        let world = &self.world;
        let asset = &world.images[image];
        let passes = |name: Name| world.image_verdict(image, name) <= Verdict::Warn;

        // The runtime ignores the tag, so it must not help unless the image has had it.
        let lenient = Name { tag: LENIENT_TAG, ..name };
        let mut in_repository = world.current_names(image);
        in_repository.retain(|other| other.repository == name.repository);
        let is_true = asset.names.contains(&lenient);
        let lenient_passes = passes(lenient) && (is_true || in_repository.into_iter().all(passes));

        let pod_of = |name: Name| pod(&format!("{}@{}", world.full(name), asset.id));
        let dry_run = review(&pod_of(lenient), &Value::Null, true);
        let response = &ask(self.node(), &self.webhook, &dry_run).await.json()["response"];
        assert_eq!(response["allowed"], lenient_passes, "{response} after {:#?}", self.log);

        let response = answer(self.node(), &self.webhook, &pod_of(name)).await;
        assert_eq!(response["allowed"], passes(name), "{response} after {:#?}", self.log);
        passes(name)
    }
}
