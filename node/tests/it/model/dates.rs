//! First-seen times and due dates. Neither a rebuild nor a new name resets them.

use super::advisories::{Database, Finding};
use super::answers::{Comparison, Differences, rows, verdict_of};
use super::world::{Name, Verdict, World};
use super::{Scenario, documents, text};
use kedge_artifact::package::PackageKind;
use kedge_artifact::time::{HOUR_MS, Timestamp};
use kedge_model::first_seen::FindingKey;
use kedge_state::first_seen;
use reqwest::Method;
use serde_json::{Value, json};

/// The remediation target for high findings. Low findings have none.
pub(super) const TARGET_HOURS: i64 = 24;
/// The targets of the preset for a vulnerability without SSVC ratings.
const EXPOSED_HOURS: i64 = 3 * 24;
const INTERNAL_HOURS: i64 = 60 * 24;
const OVERDUE_POLICY: &str = "overdue";

impl World {
    fn is_internal(&self, image: usize) -> bool {
        let [is_running, is_declared] =
            [self.running, self.declared].map(|used| used.is_some_and(|(_, own)| own == image));

        !self.is_silent && if is_running { !self.has_ingress } else { is_declared }
    }

    fn target_hours(&self, image: usize, finding: &Finding) -> Option<i64> {
        if !self.has_preset {
            return finding.advisory.is_high.then_some(TARGET_HOURS);
        }
        Some(if self.is_internal(image) { INTERNAL_HOURS } else { EXPOSED_HOURS })
    }

    /// Returns the open findings of the current images, with their repositories.
    fn open_by_repository(&self) -> Vec<(&'static str, Finding)> {
        let mut all = Vec::new();
        for image in self.current_images() {
            for Name { repository, .. } in self.listed_names(image) {
                let open = self.open(&self.images[image], repository);
                all.extend(open.into_iter().map(|finding| (repository, finding)));
            }
        }
        all
    }

    /// Returns the hour in which the first image with a finding's package was added to any of an
    /// image's repositories.
    fn earliest_hour(&self, image: usize, finding: &Finding) -> i64 {
        let related = self.images.iter().filter(|other| {
            other.shares_repository(&self.images[image])
                && other.packages.iter().any(|package| finding.advisory.packages.contains(package))
        });
        related.map(|other| other.added_hour).min().unwrap()
    }

    fn latest_hour(&self, repository: &'static str, finding: &Finding) -> i64 {
        self.first_seen.get(&(repository, finding.advisory.number)).copied().unwrap_or(self.hour)
    }
}

impl Scenario {
    pub(super) async fn prepare_due_dates(&self) {
        let mut settings = self.get("/kedge/v1/triage-settings").await;
        settings["target_days"]["high"] = json!(TARGET_HOURS / 24);
        self.send(Method::PUT, "/kedge/v1/triage-settings", Some(&settings)).await;

        self.post("/v2/policies", &documents::overdue_policy(OVERDUE_POLICY)).await;
    }

    pub(super) async fn toggle_preset(&mut self) {
        self.world.has_preset ^= true;
        let preset = if self.world.has_preset { "bod-26-04" } else { "none" };
        let settings = json!({"preset": preset, "rules": []});
        self.send(Method::PUT, "/kedge/v1/exposure-settings", Some(&settings)).await;

        // The oldest findings become overdue, unless they are internal.
        if self.world.hour <= EXPOSED_HOURS {
            self.pass_hours(EXPOSED_HOURS + 1 - self.world.hour).await;
            self.report_workloads().await;
        }
    }

    pub(super) async fn wrong_exposures(&self) -> Differences {
        let page = self.get("/kedge/v1/assets?assets=all&exposure=internal&limit=500").await;
        let is_listed = |id: &str| rows(&page, "rows").iter().any(|row| row["id"] == id);

        let mut wrong = Differences::default();
        for (index, image) in self.world.images.iter().enumerate() {
            let subject = format!("whether image {index} is internal");
            wrong.compare(&subject, &is_listed(&image.id), &self.world.is_internal(index));
        }
        wrong
    }

    /// Call this before the clock moves. The node records a finding within seconds, not within an hour.
    pub(super) async fn record_first_seen(&mut self) {
        self.wait_for(Comparison::Sightings).await;

        let hour = self.world.hour;
        for (repository, finding) in self.world.open_by_repository() {
            self.world.first_seen.entry((repository, finding.advisory.number)).or_insert(hour);
        }
    }

    pub(super) fn missing_sightings(&self) -> Differences {
        let is_recorded = |(repository, finding): &(&str, Finding)| {
            let kind = match finding.advisory.database {
                Database::GitHub => PackageKind::Python,
                Database::Go => PackageKind::Go,
                Database::Debian | Database::Ubuntu => PackageKind::Deb,
                Database::AlmaLinux => PackageKind::Rpm,
            };
            let key =
                FindingKey::new(&finding.advisory.displayed_id(), kind, finding.package.name());

            let repository = format!("{}/{repository}", self.world.registry);
            let handle = self.node().node().handle();
            let sightings =
                handle.read(|view| first_seen::of_repository(view, &"admin".into(), &repository));
            sightings.unwrap().iter().flatten().any(|sighting| sighting.key == key)
        };

        let missing = self.world.open_by_repository().into_iter().filter(|it| !is_recorded(it));
        let describe = |(repository, finding): (&str, Finding)| {
            format!("{} has no first-seen time in {repository}", finding.describe())
        };
        Differences(missing.map(describe).collect())
    }

    /// Checks the dates in a row of the findings list.
    pub(super) fn wrong_date(&self, row: &Value) -> Option<String> {
        let world = &self.world;
        let image = world.images.iter().position(|image| row["asset"]["id"] == image.id)?;
        let mut findings = world.listed_findings(image).into_iter();
        let finding =
            findings.find(|it| row["vulnerability"]["id"] == it.advisory.displayed_id())?;
        let place = format!("{} of image {image}", finding.describe());

        // A seed takes far less than half an hour.
        let first_seen: Timestamp = text(&row["first_seen"]).parse().unwrap();
        let hour = (first_seen.0 - self.started.0 + HOUR_MS / 2).div_euclid(HOUR_MS);

        let names = world.listed_names(image).into_iter();
        let latest = names.map(|name| world.latest_hour(name.repository, &finding)).min()?;
        let expected = world.earliest_hour(image, &finding)..=latest;
        if !expected.contains(&hour) {
            return Some(format!("{place} was first seen in hour {hour}, not in {expected:?}"));
        }

        let due: Option<Timestamp> = row["due_at"].as_str().map(|time| time.parse().unwrap());
        let expected =
            world.target_hours(image, &finding).map(|it| first_seen.plus_ms(it * HOUR_MS));
        (due != expected).then(|| format!("{place} is due at {due:?}, not at {expected:?}"))
    }

    pub(super) async fn compare_overdue_gate(&self, name: Name, image: usize) {
        let world = &self.world;
        let asset = &world.images[image];
        if world.has_preset {
            self.wait_for(Comparison::Exposures).await;
        }

        let open = world.open(asset, name.repository);
        let limit = |finding| Some((finding, world.hour - world.target_hours(image, finding)?));
        let due: Vec<_> = open.iter().filter_map(limit).collect();

        let expected =
            if due.iter().any(|(it, limit)| world.latest_hour(name.repository, it) < *limit) {
                Verdict::Stop
            } else if due.iter().all(|(it, limit)| world.earliest_hour(image, it) > *limit) {
                Verdict::Go
            } else {
                return;
            };

        let query = format!("tag={}&policy_id={OVERDUE_POLICY}&interactive=true", world.full(name));
        let check = self.get(&format!("/v2/images/{}/check?{query}", asset.id)).await;
        let verdict = verdict_of(&check["evaluations"][0], "final_action");
        self.expect(&format!("overdue gate of image {image} as {name:?}"), &verdict, expected);
    }
}
