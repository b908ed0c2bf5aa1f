//! Changes that hide findings, which take effect at once or after a second user's approval.

use super::world::Hiding;
use super::{APPROVER, Scenario};
use reqwest::Method;
use serde_json::json;

impl Scenario {
    pub(super) async fn toggle_approval(&mut self) {
        self.world.requires_approval ^= true;
        self.note(self.world.requires_approval.to_string());

        let mut settings = self.get("/kedge/v1/triage-settings").await;
        settings["require_approval"] = json!(self.world.requires_approval);
        self.send(Method::PUT, "/kedge/v1/triage-settings", Some(&settings)).await;
    }

    /// Records a change that the node has accepted as the waiver `id`.
    pub(super) fn request(&mut self, id: String, change: Hiding) {
        self.note(format!("{id} {change:?}"));
        self.world.requests.retain(|(known, _)| *known != id);
        match self.world.requires_approval {
            true => self.world.requests.push((id, change)),
            false => self.world.hide(change),
        }
    }

    pub(super) async fn review(&mut self) {
        let hour = self.world.hour;
        self.world.requests.retain(|(_, change)| match change {
            Hiding::Waiver(waiver) => waiver.expires.is_none_or(|end| hour < end),
            Hiding::Correction(..) => true,
        });
        let Some((id, change)) = self.pick(&self.world.requests.clone()) else { return };
        let approve = self.below(4) > 0;
        self.note(format!("{id} {approve}"));

        let revision = &self.get(&format!("/kedge/v1/waivers/{id}")).await["request"]["revision"];
        let path = format!("/kedge/v1/waivers/{id}/review");
        let own = self.admin().post(&path, &json!({"revision": revision, "approve": true})).await;
        assert!(own.status.is_client_error(), "{}\n{:#?}", own.text, self.log);

        let approver = self.node().client(APPROVER.0, APPROVER.1);
        let reviewed =
            approver.post(&path, &json!({"revision": revision, "approve": approve})).await;
        assert!(reviewed.status.is_success(), "{}\n{:#?}", reviewed.text, self.log);

        self.world.requests.retain(|(known, _)| *known != id);
        if approve {
            self.world.hide(change);
        }
    }
}
