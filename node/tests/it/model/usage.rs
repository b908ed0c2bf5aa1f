//! The changes that start and end the use of an asset, and the invariants that protect such assets.

use super::answers::rows;
use super::world::{Asset, Name, Release};
use super::{Scenario, documents, text};
use kedge_model::usage::LastAdmission;
use kedge_state::usage;
use reqwest::Method;
use serde_json::{Value, json};

impl Scenario {
    /// Picks an image under a name that it has had. If the tag has moved, deploying it is a rollback.
    fn pick_build(&mut self) -> (Name, usize) {
        let (name, _) = self.pick_tag();
        let mut history = self.world.histories[&name].clone();
        history.retain(|image| !self.world.images[*image].is_arm);
        (name, self.pick(&history).unwrap())
    }

    pub(super) async fn deploy(&mut self) {
        let (name, image) = self.pick_build();
        self.note(format!("image {image} as {name:?}"));

        self.world.running = Some((name, image));
        self.world.deployed = Some((name, image));
        self.report_workloads().await;
    }

    pub(super) async fn declare(&mut self) {
        let build = self.pick_build();
        self.world.declared = (self.below(4) > 0).then_some(build);
        self.note(format!("{:?}", self.world.declared));
        self.report_workloads().await;
    }

    pub(super) async fn report_workloads(&mut self) {
        self.world.is_silent = false;

        let world = &self.world;
        let reported =
            |(name, image): (Name, usize)| (world.full(name), world.images[image].id.clone());

        let report = documents::inventory(
            world.running.map(reported),
            world.declared.map(reported),
            world.has_ingress,
            self.now(),
        );
        self.post("/v2/kubernetes-inventory", &report).await;
    }

    pub(super) async fn toggle_pin(&mut self) {
        let (_, image) = self.pick_build();
        self.note(format!("image {image}"));

        let path = format!("/kedge/v1/images/{}/pin", self.world.images[image].id);
        if self.world.pinned.remove(&image).is_some() {
            return self.delete(&path).await;
        }
        self.world.pinned.insert(image, self.world.current_names(image));
        self.send(Method::PUT, &path, Some(&json!({}))).await;
    }

    pub(super) async fn release(&mut self, name: Name) {
        let image = self.world.tags[&name];
        let source = self.world.sources.len() - 1;
        let version = self.log.len().to_string();
        self.note(format!("{version}: image {image} as {name:?}"));

        let path = format!("/v2/applications/{}/versions", self.application);
        self.post(&path, &json!({"version_name": version})).await;

        let path = format!("/kedge/v1/applications/shop/versions/{version}/artifacts");
        let members =
            json!({"images": [self.world.full(name)], "sources": [self.world.sources[source].id]});
        self.post(&path, &members).await;
        self.world.releases.push(Release { version, name, image, source, is_supported: true });
    }

    pub(super) async fn end_support(&mut self) {
        let index = self.below(self.world.releases.len());
        let release = &mut self.world.releases[index];
        release.is_supported = false;

        let path = format!("/kedge/v1/applications/shop/versions/{}/support", release.version);
        self.send(Method::PUT, &path, Some(&json!({"supported": false}))).await;
        self.note(path);
    }

    /// Returns the images of the stored admissions, sorted. The amd64 image stands for its index.
    pub(super) fn stored_admissions(&self) -> Vec<usize> {
        let images = &self.world.images;
        let image_of = |admission: &LastAdmission| {
            let index = images.iter().position(|it| it.id == admission.image.to_string()).unwrap();
            self.world.platforms(index).into_iter().find(|it| !images[*it].is_arm).unwrap()
        };

        let handle = self.node().node().handle();
        let stored = handle.read(|view| usage::admissions(view, &"admin".into())).unwrap();

        let mut admitted: Vec<usize> = stored.iter().map(image_of).collect();
        admitted.sort_unstable();
        admitted
    }

    /// Returns the findings that are listed as fixed, although a current asset of their repository has them.
    pub(super) async fn false_fixes(&self) -> Vec<String> {
        let world = &self.world;
        let images = world.current_images().into_iter().map(|it| &world.images[it]);
        let sources = (0..world.sources.len()).filter(|it| world.is_current_source(*it));
        let current: Vec<&Asset> = images.chain(sources.map(|it| &world.sources[it])).collect();

        let has_finding = |asset: &Asset, id: &Value| {
            let mut advisories = world.advisories.iter().filter(|it| *id == it.displayed_id());
            advisories.any(|it| it.packages.iter().any(|package| asset.packages.contains(package)))
        };
        let is_false = |row: &&Value| {
            let fixed =
                world.images.iter().chain(&world.sources).find(|it| row["asset"]["id"] == it.id);
            let mut related =
                current.iter().filter(|asset| asset.shares_repository(fixed.unwrap()));
            related.any(|asset| has_finding(asset, &row["vulnerability"]["id"]))
        };

        let page = self.get("/kedge/v1/findings?group=finding&state=fixed&limit=500").await;
        let describe = |row: &Value| {
            format!("{} is fixed in {}", row["vulnerability"]["id"], row["asset"]["name"])
        };
        rows(&page, "rows").iter().filter(is_false).map(describe).collect()
    }

    /// A rule that matches every image must not take one in use.
    pub(super) async fn compare_archive_rules(&self) {
        let rule = json!({"rule": {"transition": "archive", "analysis_age_days": 0}});
        let preview = self.post("/kedge/v1/archives/preview", &rule).await;

        for planned in rows(&preview, "images") {
            let image =
                self.world.images.iter().position(|it| it.id == text(&planned["image_digest"]));
            assert!(!self.world.is_in_use(image.unwrap()), "{planned} after {:#?}", self.log);
        }
    }
}
