//! The changes that hide findings.

use super::advisories::{Advisory, PYTHON_PACKAGES};
use super::answers::rows;
use super::world::{FIXED_VERSION, Hiding, Scope, VULNERABLE_VERSION, Waiver};
use super::{Scenario, documents, text};
use serde_json::json;

impl Scenario {
    fn pick_id(&mut self, advisory: &Advisory) -> String {
        self.pick(&advisory.possible_ids()).unwrap()
    }

    pub(super) async fn toggle_annotation(&mut self) {
        let (name, image) = self.pick_tag();
        let asset = self.world.images[image].clone();
        let path = format!("/v2/images/{}/vuln-annotations", asset.id);

        if self.world.images[image].annotated.take().is_some() {
            self.note(format!("removed from image {image}"));
            let id = text(&rows(&self.get(&path).await, "items")[0]["annotation"]["uuid"]);
            return self.delete(&format!("{path}/{id}")).await;
        }

        // A successor would inherit the annotation at its next evaluation, whose time is not defined.
        let has_successor = self.world.current_names(image).len() < asset.names.len();
        if has_successor || self.world.requires_approval {
            return;
        }

        let mut open = self.world.open(&asset, name.repository);
        open.retain(|finding| PYTHON_PACKAGES.contains(&finding.package));
        let Some(finding) = self.pick(&open) else { return };
        self.note(format!("{} of image {image}", finding.describe()));

        let request = json!({
            "annotation": {"vulnerability_id": finding.advisory.displayed_id(),
                "status": "not_affected", "justification": "component_not_present"},
            "package_identifier":
                {"name": finding.package.name(), "version": VULNERABLE_VERSION, "type": "python"}
        });
        self.post(&path, &request).await;
        self.world.images[image].annotated = Some(finding.package);
        self.world.images[image].was_annotated = true;
    }

    pub(super) async fn add_vex(&mut self) {
        let advisory = self.pick_python_advisory();
        let vulnerability = self.pick_id(&advisory);
        let package = advisory.packages[0];
        let name = format!("triage-{}", self.log.len());
        let document = documents::vex(&name, &vulnerability, package);
        self.post(&format!("/kedge/v1/vex?name={name}"), &document).await;

        let path = format!("/kedge/v1/vex/{name}");
        let waiver = Waiver {
            vulnerability,
            package: Some(package),
            scope: Scope::Account,
            expires: None,
            path,
        };
        self.request(format!("vex:{name}"), Hiding::Waiver(waiver));
    }

    pub(super) async fn add_exception(&mut self) {
        let advisory = self.pick_advisory();
        let vulnerability = self.pick_id(&advisory);
        let (name, image) = self.pick_tag();
        let mut subject = json!({"vulnerability": vulnerability});
        let scope = match self.below(4) {
            0 => Scope::Account,
            1 => {
                subject["image"] = json!(self.world.images[image].id);
                Scope::Asset(self.world.images[image].id.clone())
            }
            _ => {
                subject["repository"] =
                    json!(format!("{}/{}", self.world.registry, name.repository));
                Scope::Repository(name.repository)
            }
        };

        let hour = self.pick_hour();
        let expires = self.random.coin().then_some(hour);
        let request = json!({"subject": subject, "reason": "not reachable",
            "expires_at": expires.map(|hour| self.expiry(hour))});
        if self.world.requires_approval {
            let refused = self.admin().post("/kedge/v1/exceptions", &request).await;
            return assert!(refused.status.is_client_error(), "{:#?}", self.log);
        }
        let added = self.post("/kedge/v1/exceptions", &request).await;

        let path = format!("/kedge/v1/exceptions/{}", text(&added["id"]));
        let waiver = Waiver { vulnerability, package: None, scope, expires, path: path.clone() };
        self.request(path, Hiding::Waiver(waiver));
    }

    pub(super) async fn add_decision(&mut self) {
        let (name, image) = self.pick_tag();
        let asset = self.world.images[image].clone();
        let Some(finding) = self.pick(&self.world.open(&asset, name.repository)) else { return };

        let (word, scope) = if self.random.coin() {
            ("asset", Scope::Asset(asset.id.clone()))
        } else {
            ("repository", Scope::Repository(name.repository))
        };
        let vulnerability = finding.advisory.id();
        let filter = format!(
            "asset={}&repository={}&vulnerability={vulnerability}",
            asset.id, name.repository
        );

        let hour = self.pick_hour();
        let expires = self.random.coin().then_some(hour);
        let request = json!({"selection": {"filter": filter}, "action": "accept", "scope": word,
            "reason": "not reachable", "expires_at": expires.map(|hour| self.expiry(hour))});
        let added = self.post("/kedge/v1/decisions", &request).await;

        let path = format!("/kedge/v1/decisions/{}", added["id"]);
        let waiver = Waiver { vulnerability, package: Some(finding.package), scope, expires, path };
        self.request(format!("decision:{}", added["id"]), Hiding::Waiver(waiver));
    }

    pub(super) async fn delete_waiver(&mut self) {
        let mut active = self.world.waivers.clone();
        active.retain(|waiver| waiver.expires.is_none_or(|hour| self.world.hour < hour));
        let Some(Waiver { path, .. }) = self.pick(&active) else { return };

        self.delete(&path).await;
        self.world.waivers.retain(|waiver| waiver.path != path);
        self.note(path);
    }

    pub(super) async fn toggle_correction(&mut self) {
        if let Some((_, path)) = self.world.corrections.pop() {
            return self.delete(&path).await;
        }

        let package = self.pick(&PYTHON_PACKAGES).unwrap();
        self.note(package.name().to_owned());

        let request = json!({"type": "package",
            "match": {"type": "python",
                "field_matches": [{"field_name": "package", "field_value": package.name()}]},
            "replace": [{"field_name": "version", "field_value": FIXED_VERSION}]});
        let added = self.post("/v2/corrections", &request).await;
        let id = text(&added["uuid"]);
        let path = format!("/v2/corrections/{id}");
        self.request(format!("correction:{id}"), Hiding::Correction(package, path));
    }
}
