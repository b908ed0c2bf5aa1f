//! The issues that alerts open. One belongs to a line of builds, so a rebuild is not news.

use super::Scenario;
use super::answers::{Comparison, Differences};
use super::world::{Name, Verdict};
use kedge_model::alert::OPENED_EVENT;
use kedge_model::notification::{Delivery, Topic};
use kedge_state::alert::series;
use kedge_state::notification;
use serde_json::json;

/// More messages than a seed causes.
const DELIVERIES_MAX: usize = 10_000;

impl Scenario {
    pub(super) async fn add_trackers(&self) {
        let path = "/v2/notifications/endpoints/github/configurations";
        self.post(path, &self.ticket_tracker.configuration()).await;

        let mut configuration = self.alert_tracker.configuration();
        configuration["description"] = json!("alerts");
        let endpoint = json!({"kind": "github", "configuration": configuration,
            "selectors": [{"type": "user.alert.*"}], "pace": {"every": "event"}});
        self.post("/kedge/v1/notifications/endpoints", &endpoint).await;
    }

    fn deliveries(&self) -> Vec<Delivery> {
        let handle = self.node().node().handle();
        handle
            .read(|view| notification::deliveries(view, &"admin".into(), None, DELIVERIES_MAX))
            .unwrap()
    }

    /// Counts the queued messages, because kedge sends GitHub only one request in a second.
    async fn issue_count(&self, image: usize) -> usize {
        self.compare_lists().await;
        self.wait_for(Comparison::Announcements).await;

        let digest = &self.world.images[image].id;
        let is_about_image = |topic: &&Topic| {
            topic.event == OPENED_EVENT && topic.details.iter().any(|(_, value)| value == digest)
        };
        self.deliveries().iter().flat_map(|it| &it.topics).filter(is_about_image).count()
    }

    pub(super) async fn repeat_build(&mut self) {
        let name = self.pick_name();
        let is_next_version = name.tag == "1.0.1" && self.random.coin();
        let next = if is_next_version { Name { tag: "1.0.2", ..name } } else { name };

        let packages = self.pick_packages();
        let upgraded = packages.iter().map(|package| package.renamed()).collect();

        let first = self.add_build(packages, name).await;
        let issue_count = self.issue_count(first).await;
        let causes = self.world.violations(&self.world.images[first], name.repository);

        let is_new = |number: &usize| {
            let earlier = self.world.images[..first].iter().filter(|it| it.was_in(name.repository));
            let mut packages = earlier.flat_map(|image| &image.packages);
            packages.all(|package| !self.world.advisories[*number].packages.contains(package))
        };
        if self.world.has_alert(first) && causes.iter().any(is_new) {
            assert_eq!(issue_count, 1, "issues for a new cause after {:#?}", self.log);
        }

        let had_alert = self.world.has_alert(first);
        let second = self.add_build(upgraded, next).await;
        let world = &self.world;
        let is_known = world.violations(&world.images[second], name.repository).is_subset(&causes);

        if had_alert && is_known || world.image_verdict(second, next) != Verdict::Stop {
            let issue_count = self.issue_count(second).await;
            assert_eq!(issue_count, 0, "issues for a rebuild after {:#?}", self.log);
        }
    }

    pub(super) fn pending_alerts(&self) -> Differences {
        let handle = self.node().node().handle();
        let pending = handle.read(|view| series::all_pending(view, &"admin".into())).unwrap();

        let describe = |it: &_| format!("not announced: {it:?}");
        Differences(pending.iter().map(describe).collect())
    }

    /// After all messages are sent, an issue is open if, and only if, an alert is.
    pub(super) fn wrong_issues(&self) -> Differences {
        let mut wrong = self.pending_alerts();
        let unsent = self.deliveries().into_iter().filter(|it| !it.state.is_final());
        wrong.compare("number of unsent messages", &unsent.count(), &0);

        let has_alert = (0..self.world.images.len()).any(|image| self.world.has_alert(image));
        let has_issue = self.alert_tracker.issues().iter().any(|issue| !issue.is_closed);
        wrong.compare("presence of an open issue", &has_issue, &has_alert);
        wrong
    }
}
