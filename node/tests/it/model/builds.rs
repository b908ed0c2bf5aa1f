//! The changes that add images and move tags.

use super::advisories::{GO_PACKAGES, OS_PACKAGES, PYTHON_PACKAGES, Package};
use super::world::{Asset, Name, REPOSITORIES, TAGS};
use super::{Scenario, documents};
use serde_json::json;
use std::collections::BTreeSet;
use std::sync::Arc;

impl Scenario {
    pub(super) fn pick_python_packages(&mut self) -> Vec<Package> {
        let first = self.pick(&PYTHON_PACKAGES).unwrap();
        let second = self.pick(&PYTHON_PACKAGES).unwrap();
        BTreeSet::from([first, second]).into_iter().collect()
    }

    pub(super) fn pick_packages(&mut self) -> Vec<Package> {
        let mut packages = self.pick_python_packages();
        packages.truncate(1 + self.below(2));
        packages.extend(GO_PACKAGES.get(self.below(GO_PACKAGES.len() + 4)));
        packages.extend(OS_PACKAGES.get(self.below(OS_PACKAGES.len() + 3)));
        packages
    }

    pub(super) fn pick_name(&mut self) -> Name {
        Name { repository: self.pick(&REPOSITORIES).unwrap(), tag: self.pick(&TAGS).unwrap() }
    }

    fn build(&mut self, packages: Vec<Package>, architecture: &'static str) -> usize {
        let index = self.world.images.len();
        let image = documents::image(&packages, architecture, index);
        self.note(format!("{architecture} {packages:?}"));

        self.world.images.push(Asset {
            id: image.manifest.digest.clone(),
            packages,
            image: Some(Arc::new(image)),
            added_hour: self.world.hour,
            is_arm: architecture == "arm64",
            ..Asset::default()
        });
        index
    }

    pub(super) async fn add_build(&mut self, packages: Vec<Package>, name: Name) -> usize {
        let image = self.build(packages, "amd64");
        self.tag(image, name).await;
        image
    }

    pub(super) async fn add_image(&mut self) {
        let packages = self.pick_packages();
        let name = self.pick_name();
        self.add_build(packages, name).await;
    }

    pub(super) async fn add_index(&mut self) {
        let [amd, arm] = ["amd64", "arm64"].map(|architecture| {
            let packages = self.pick_packages();
            self.build(packages, architecture)
        });
        self.world.images[amd].other_platform = Some(arm);
        self.world.images[arm].other_platform = Some(amd);

        let name = self.pick_name();
        self.tag(amd, name).await;

        if self.random.coin() {
            self.release(name).await;
            self.compare_release(self.world.releases.last().unwrap()).await;
        }
    }

    pub(super) async fn add_newer_build(&mut self) {
        let repository = self.pick(&REPOSITORIES).unwrap();
        for tag in ["1.0.1", "1.0.2"] {
            let packages = self.pick_packages();
            self.add_build(packages, Name { repository, tag }).await;
        }
    }

    pub(super) async fn rebuild(&mut self) {
        let packages = self.pick_packages();
        let (name, _) = self.pick_tag();
        self.add_build(packages, name).await;
    }

    /// Picks a tag whose image has one of these packages, or else any tag.
    fn pick_tag_with(&mut self, packages: &[Package]) -> (Name, usize) {
        let mut tags: Vec<_> = self.world.tags.clone().into_iter().collect();
        tags.retain(|(_, image)| {
            self.world.images[*image].packages.iter().any(|package| packages.contains(package))
        });
        self.pick(&tags).unwrap_or_else(|| self.pick_tag())
    }

    pub(super) async fn upgrade_release(&mut self) {
        let (name, earlier) = self.pick_tag_with(&[Package::Libssl3, Package::Libssl3t64]);
        let open = self.world.open(&self.world.images[earlier], name.repository);
        let renamed = open.iter().find(|finding| finding.package.renamed() != finding.package);
        if let Some(finding) = renamed.filter(|_| self.random.coin()) {
            self.open_ticket(name.repository, finding.advisory).await;
        }

        let packages = self.world.images[earlier].packages.iter().map(|it| it.renamed()).collect();
        let image = self.add_build(packages, name).await;

        self.compare_overdue_gate(name, image).await;
        self.compare_baseline(name, image, earlier).await;
    }

    pub(super) async fn retag(&mut self) {
        let mut images: Vec<usize> = (0..self.world.images.len()).collect();
        images.retain(|image| !self.world.images[*image].is_arm);
        let image = self.pick(&images).unwrap();
        let name = self.pick_name();

        // Only a new image inherits annotations at a defined time.
        let mut involved = self.world.histories.get(&name).cloned().unwrap_or_default();
        involved.push(image);
        if !involved.iter().any(|image| self.world.images[*image].was_annotated) {
            self.tag(image, name).await;
        }
    }

    pub(super) async fn toggle_extended_support(&mut self) {
        let (name, image) = self.pick_tag_with(&[Package::Zlib]);
        let asset = &mut self.world.images[image];
        if asset.other_platform.is_some() {
            return;
        }

        asset.has_extended_support ^= true;
        let setting = asset.has_extended_support.to_string();
        self.note(format!("image {image}: {setting}"));

        let request = json!({"source": {"tag": {"pull_string": self.world.full(name)}},
            "annotations": {"kedge.extended_support": setting}});
        self.post("/v2/images", &request).await;
    }

    /// Points a tag to an image for amd64, or to its index.
    async fn tag(&mut self, image: usize, name: Name) {
        self.note(format!("image {image} as {}:{}", name.repository, name.tag));
        let platforms = self.world.platforms(image);
        self.push(&platforms, name).await;

        let previous = self.world.tags.insert(name, image);
        if let Some(previous) = previous.filter(|_| self.world.images[image].names.is_empty()) {
            self.inherit_annotation(previous, image).await;
        }

        for platform in platforms {
            self.world.images[platform].names.insert(name);

            let history = self.world.histories.entry(name).or_default();
            history.retain(|known| *known != platform);
            history.insert(0, platform);
        }
        self.observe_tickets();
    }

    async fn push(&self, platforms: &[usize], Name { repository, tag }: Name) {
        let images = platforms.iter().map(|it| self.world.images[*it].image.as_deref().unwrap());
        let images: Vec<_> = images.collect();

        let mut reference = String::new();
        for image in &images {
            reference = self.registry.push(repository, tag, image);
        }

        let mut path = "/v2/images";
        if images.len() > 1 {
            self.registry.push_index(repository, tag, &images);
            path = "/v2/images?kedge_platforms=all";
        }
        self.post(path, &json!({"source": {"tag": {"pull_string": reference}}})).await;

        for image in images {
            self.node().wait_analyzed(&image.manifest.digest).await;
        }
    }

    async fn inherit_annotation(&mut self, previous: usize, image: usize) {
        let annotated = self.world.images[previous].annotated;
        let asset = &mut self.world.images[image];
        asset.annotated = annotated.filter(|package| asset.packages.contains(package));
        asset.was_annotated = asset.annotated.is_some();

        if asset.was_annotated {
            let path = format!("/v2/images/{}/vuln-annotations", asset.id);
            self.admin().until(&path, |page| page["items"][0].is_object()).await;
        }
    }
}
