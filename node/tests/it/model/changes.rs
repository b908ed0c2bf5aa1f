//! Random changes. Each updates the world and sends the matching requests.

use super::advisories::{Advisory, Database, PYTHON_PACKAGES};
use super::answers::Comparison;
use super::world::{Asset, Name, Policy, SOURCE_HOST, SOURCE_REPOSITORY};
use super::{Scenario, documents, is_enabled, text};
use kedge_actors::limits::DELIVERY_LEASE_MS;
use kedge_artifact::time::{HOUR_MS, Timestamp};
use reqwest::Method;
use serde_json::json;
use std::time::SystemTime;

#[derive(Debug, Clone, Copy)]
enum Change {
    AddImage,
    /// Gives an image another tag, in any repository.
    Retag,
    /// Adds an image index with two platforms, and may release it.
    AddIndex,
    ToggleExtendedSupport,
    AddSource,
    UpdateFeed,
    /// Gives an advisory a further CVE.
    AddAlias,
    AddSecondRecord,
    EditPolicy,
    AddVex,
    AddException,
    AddDecision,
    ToggleAnnotation,
    OpenTicket,
    DeleteWaiver,
    ToggleCorrection,
    Run,
    /// Reports the workload without a container.
    Stop,
    Declare,
    SilenceAgent,
    ToggleIngress,
    /// Switches between the targets by severity and those by exposure.
    TogglePreset,
    /// Moves a tag to a new image.
    Rebuild,
    /// Rebuilds an image on the other release of Debian.
    UpgradeRelease,
    /// Adds two builds of one line with the same findings.
    RepeatBuild,
    EndSupport,
    Release,
    PassTime,
    Restart,
    /// Adds a build that replaces a tag `1.1`.
    AddNewerBuild,
    ToggleSuperseding,
    TogglePin,
    ToggleApproval,
    Review,
}

/// A change that is listed twice is twice as likely.
const CHANGES: [Change; 46] = [
    Change::ToggleIngress,
    Change::ToggleIngress,
    Change::TogglePreset,
    Change::AddIndex,
    Change::AddIndex,
    Change::ToggleExtendedSupport,
    Change::AddSecondRecord,
    Change::ToggleAnnotation,
    Change::OpenTicket,
    Change::UpgradeRelease,
    Change::UpgradeRelease,
    Change::RepeatBuild,
    Change::AddImage,
    Change::Retag,
    Change::Retag,
    Change::AddSource,
    Change::UpdateFeed,
    Change::AddAlias,
    Change::EditPolicy,
    Change::EditPolicy,
    Change::AddVex,
    Change::AddException,
    Change::AddException,
    Change::AddDecision,
    Change::DeleteWaiver,
    Change::DeleteWaiver,
    Change::ToggleCorrection,
    Change::Run,
    Change::Stop,
    Change::Declare,
    Change::SilenceAgent,
    Change::Rebuild,
    Change::Rebuild,
    Change::Rebuild,
    Change::EndSupport,
    Change::Release,
    Change::PassTime,
    Change::PassTime,
    Change::Restart,
    Change::AddNewerBuild,
    Change::AddNewerBuild,
    Change::ToggleSuperseding,
    Change::TogglePin,
    Change::ToggleApproval,
    Change::Review,
    Change::Review,
];

impl Scenario {
    pub(super) async fn fill(&mut self) {
        use Change::{AddImage, AddSource, Release, Retag, Run};

        self.sync_feeds(&self.world.advisories).await;
        self.change_policy().await;
        self.prepare_due_dates().await;

        for change in [AddImage, AddImage, Retag, AddSource, Run, Release] {
            self.apply(change).await;
        }
        self.wait_for(Comparison::Marks).await;

        // The findings so far become overdue.
        self.pass_hours(super::dates::TARGET_HOURS + 1).await;
        self.report_workloads().await;

        for change in [
            Change::OpenTicket,
            Change::ToggleSuperseding,
            Change::ToggleApproval,
            Change::TogglePreset,
        ] {
            if self.random.coin() {
                self.apply(change).await;
            }
        }
        self.compare_lists().await;
    }

    pub(super) async fn change(&mut self) {
        let change = self.pick(&CHANGES).unwrap();
        if is_enabled(change) {
            self.apply(change).await;
        }
    }

    async fn apply(&mut self, change: Change) {
        self.log.push(format!("{change:?}"));
        match change {
            Change::AddImage => self.add_image().await,
            Change::AddIndex => self.add_index().await,
            Change::AddNewerBuild => self.add_newer_build().await,
            Change::Rebuild => self.rebuild().await,
            Change::UpgradeRelease => self.upgrade_release().await,
            Change::RepeatBuild => self.repeat_build().await,
            Change::Retag => self.retag().await,
            Change::ToggleExtendedSupport => self.toggle_extended_support().await,
            Change::ToggleSuperseding => {
                self.world.supersedes ^= true;
                let settings = json!({"supersede": self.world.supersedes});
                self.note(settings.to_string());
                self.send(Method::PUT, "/kedge/v1/build-settings", Some(&settings)).await;
            }
            Change::TogglePin => self.toggle_pin().await,
            Change::ToggleApproval => self.toggle_approval().await,
            Change::Review => self.review().await,
            Change::AddSource => self.add_source().await,
            Change::UpdateFeed => self.reassess_advisory().await,
            Change::AddAlias => {
                let advisory = self.pick_python_advisory();
                let cve_count = (advisory.cve_count + 1).min(2);
                self.update_feed(Advisory { cve_count, ..advisory }).await;
            }
            Change::AddSecondRecord => {
                let advisory = self.pick_python_advisory();
                self.update_feed(Advisory { has_second_record: true, ..advisory }).await;
            }
            Change::EditPolicy => self.change_policy().await,
            Change::AddVex => self.add_vex().await,
            Change::AddException => self.add_exception().await,
            Change::AddDecision => self.add_decision().await,
            Change::ToggleAnnotation => self.toggle_annotation().await,
            Change::OpenTicket => self.open_any_ticket().await,
            Change::DeleteWaiver => self.delete_waiver().await,
            Change::ToggleCorrection => self.toggle_correction().await,
            Change::Run => self.deploy().await,
            Change::Stop => {
                self.world.running = None;
                self.report_workloads().await;
            }
            Change::Declare => self.declare().await,
            Change::Release => {
                let (name, _) = self.pick_tag();
                self.release(name).await;
            }
            Change::EndSupport => self.end_support().await,
            Change::PassTime => {
                self.pass_hours(1).await;
                self.report_workloads().await;
            }
            Change::SilenceAgent => {
                self.pass_hours(1).await;
                self.world.running = None;
                self.world.is_silent = true;
            }
            Change::ToggleIngress => {
                self.world.has_ingress ^= true;
                self.report_workloads().await;
            }
            Change::TogglePreset => self.toggle_preset().await,
            Change::Restart => {
                self.nodes[self.selected].restart().await;

                // An interrupted delivery is repeated when its lease expires.
                self.clock.add_ms(DELIVERY_LEASE_MS);
            }
        }
        self.observe_tickets();
    }

    pub(super) fn note(&mut self, detail: String) {
        self.log.last_mut().unwrap().push_str(&format!(" {detail}"));
    }

    pub(super) async fn pass_hours(&mut self, count: i64) {
        self.record_first_seen().await;

        self.world.hour += count;
        self.clock.add_ms(count * HOUR_MS);
    }

    pub(super) fn now(&self) -> Timestamp {
        let elapsed = SystemTime::UNIX_EPOCH.elapsed().unwrap();
        Timestamp(i64::try_from(elapsed.as_millis()).unwrap() + self.clock.ms())
    }

    /// Returns a time half an hour before the world reaches `hour`.
    pub(super) fn expiry(&self, hour: i64) -> Timestamp {
        self.now().plus_ms((hour - self.world.hour) * HOUR_MS - HOUR_MS / 2)
    }

    pub(super) fn pick_hour(&mut self) -> i64 {
        self.world.hour + 1 + self.below(2) as i64
    }

    pub(super) fn pick_tag(&mut self) -> (Name, usize) {
        let tags: Vec<_> = self.world.tags.clone().into_iter().collect();
        self.pick(&tags).unwrap()
    }

    pub(super) fn pick_advisory(&mut self) -> Advisory {
        self.pick(&self.world.advisories.clone()).unwrap()
    }

    pub(super) fn pick_python_advisory(&mut self) -> Advisory {
        let number = self.below(PYTHON_PACKAGES.len());
        self.world.advisories[number]
    }

    async fn add_source(&mut self) {
        let packages = self.pick_python_packages();
        self.note(format!("{packages:?}"));

        let request = json!({"host": SOURCE_HOST, "repository_name": SOURCE_REPOSITORY,
            "revision": self.log.len().to_string(), "contents": {"sbom": ""}});
        let parts = [("request", &request), ("sbom", &documents::sbom(&packages))];
        let added = crate::imports::send(self.admin(), "/kedge/v1/imports/sources", &parts).await;

        let id = text(&added.json()["uuid"]);
        let added_hour = self.world.hour;
        self.world.sources.push(Asset { id, packages, added_hour, ..Asset::default() });
    }

    async fn reassess_advisory(&mut self) {
        let mut advisory = self.pick_advisory();
        if advisory.database == Database::GitHub && self.random.coin() {
            advisory.is_withdrawn ^= true;
        } else {
            advisory.is_high ^= true;
        }
        self.update_feed(advisory).await;
    }

    async fn update_feed(&mut self, advisory: Advisory) {
        self.note(format!("{advisory:?}"));
        self.world.advisories[advisory.number] = advisory;
        self.sync_feeds(&[advisory]).await;
    }

    async fn sync_feeds(&self, changed: &[Advisory]) {
        for advisory in changed {
            for (path, record) in documents::records(advisory, self.log.len()) {
                let path = self.mirror().join(path);
                std::fs::create_dir_all(path.parent().unwrap()).unwrap();
                std::fs::write(path, record.to_string()).unwrap();
            }
        }
        self.node().sync_feeds().await;
    }

    /// Edits one of two policies and activates it.
    async fn change_policy(&mut self) {
        let allowlist_item = (self.pick_advisory().id(), self.pick_hour());
        let denylisted = self.pick(&self.world.images.clone()).map(|image| image.id);
        self.world.policy = Policy {
            has_lenient_tag: self.random.coin(),
            maps_only_apps: self.below(3) == 0,
            allowlist_item: self.random.coin().then_some(allowlist_item),
            denylisted: denylisted.filter(|_| self.below(4) == 0),
        };

        let id = self.pick(&["one", "two"]).unwrap();
        self.note(format!("{id} {:?}", self.world.policy));

        let document = documents::policy(id, &self.world.policy, |hour| self.expiry(hour));
        let path = format!("/v2/policies/{id}");
        if !self.admin().get(&path).await.status.is_success() {
            self.post("/v2/policies", &document).await;
        }
        let record = json!({"policy_id": id, "active": true, "policy": document});
        self.send(Method::PUT, &format!("{path}?active=true"), Some(&record)).await;
    }
}
