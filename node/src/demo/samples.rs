//! Converts the sample data to feed files and API requests.

use anyhow::{Context as _, Result};
use kedge_artifact::digest::Digest;
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

const ESTATE: &str = include_str!("../../demo/estate.toml");
const ADVISORIES: &str = include_str!("../../demo/advisories.jsonl");
const KEV: &str = include_str!("../../demo/kev.json");
const KEV_PATH: &str =
    "www.cisa.gov/sites/default/files/feeds/known_exploited_vulnerabilities.json";
/// A reserved name, so that no sample can be mistaken for a real image.
const REGISTRY: &str = "samples.example";

/// Returns the path and content of each file of the feed mirror.
pub(super) fn feed_files() -> Result<Vec<(String, &'static str)>> {
    let mut files = vec![(KEV_PATH.to_owned(), KEV)];
    for line in ADVISORIES.lines() {
        let record: Value = serde_json::from_str(line)?;
        let ecosystem = record["affected"][0]["package"]["ecosystem"].as_str();
        let (ecosystem, id) = ecosystem.zip(record["id"].as_str()).context("invalid sample")?;
        let path = format!("osv-vulnerabilities.storage.googleapis.com/{ecosystem}/{id}.json");
        files.push((path, line));
    }
    Ok(files)
}

#[derive(Deserialize)]
pub(super) struct Estate {
    #[serde(rename = "image")]
    images: Vec<Image>,
    /// The license of each package, by its name.
    licenses: BTreeMap<String, String>,
}

#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
struct Image {
    /// `TEAM/APPLICATION:TAG`.
    name: String,
    /// The tags of superseded builds with the same packages.
    #[serde(default)]
    earlier: Vec<String>,
    /// The host of its Ingress.
    host: Option<String>,
    /// The number of pods in each cluster.
    #[serde(default)]
    clusters: BTreeMap<String, usize>,
    /// Package URLs without `pkg:`.
    packages: Vec<String>,
}

impl Image {
    fn team(&self) -> &str {
        self.name.split('/').next().unwrap_or_default()
    }

    fn application(&self) -> &str {
        self.name.split(['/', ':']).nth(1).unwrap_or_default()
    }

    fn reference(&self) -> String {
        format!("{REGISTRY}/{}", self.name)
    }

    /// Returns the image itself, and then its earlier builds.
    fn builds(&self) -> impl Iterator<Item = Self> {
        let repository = self.name.split(':').next().unwrap_or_default();
        let earlier = move |tag| Self { name: format!("{repository}:{tag}"), ..self.clone() };
        std::iter::once(self.clone()).chain(self.earlier.iter().map(earlier))
    }

    /// Returns a made-up digest.
    fn digest(&self) -> String {
        Digest::of(self.name.as_bytes()).to_string()
    }

    fn sbom(&self, licenses: &BTreeMap<String, String>) -> Value {
        let component = |package: &String| {
            let (path, version) = package.rsplit_once('@').unwrap_or_default();
            let name = path.split_once('/').unwrap_or_default().1.replace("%40", "@");
            let (group, name) = name.rsplit_once('/').unwrap_or(("", &name));
            let purl = format!("pkg:{package}");
            let license = licenses.get(name).map(|expression| json!({"expression": expression}));

            json!({
                "type": "library", "group": group, "name": name, "version": version, "purl": purl,
                "licenses": license.as_slice(),
            })
        };
        json!({
            "bomFormat": "CycloneDX",
            "specVersion": "1.5",
            "metadata": {"component": {"type": "container", "name": self.reference()}},
            "components": self.packages.iter().map(component).collect::<Vec<_>>(),
        })
    }
}

impl Estate {
    pub(super) fn load() -> Result<Self> {
        Ok(toml::from_str(ESTATE)?)
    }

    pub(super) fn current_count(&self) -> u64 {
        self.images.len() as u64
    }

    fn teams(&self) -> BTreeSet<&str> {
        self.images.iter().map(Image::team).collect()
    }

    pub(super) fn team_rules(&self) -> Value {
        let rule = |team| json!({"team": team, "repository": format!("{team}/*")});
        json!({"rules": self.teams().into_iter().map(rule).collect::<Vec<_>>()})
    }

    /// Returns the members of the sample release: the images of the teams that make the shop.
    pub(super) fn release(&self) -> Value {
        let images = self.images.iter().filter(|image| matches!(image.team(), "shop" | "payments"));
        json!({"images": images.map(Image::reference).collect::<Vec<_>>()})
    }

    /// Returns the parts of each image's import.
    pub(super) fn imports(&self) -> Vec<[(&'static str, Value); 3]> {
        // Without a history, the policy's Dockerfile rules could not be evaluated.
        let history = ["USER app", "HEALTHCHECK CMD [\"/app/health\"]"]
            .map(|instruction| json!({"created_by": instruction, "empty_layer": true}));
        let config = json!({
            "architecture": "amd64", "os": "linux", "config": {"User": "app"},
            "rootfs": {"type": "layers", "diff_ids": []}, "history": history,
        });
        let import = |image: Image| {
            let (tags, digest) = ([image.reference()], image.digest());
            let request = json!({"tags": tags, "digest": digest, "platform": "linux/amd64"});
            [("request", request), ("sbom", image.sbom(&self.licenses)), ("config", config.clone())]
        };
        self.images.iter().flat_map(Image::builds).map(import).collect()
    }

    /// Returns the report of each cluster's agent.
    pub(super) fn inventories(&self, now: jiff::Timestamp) -> Vec<Value> {
        let clusters: BTreeSet<_> = self.images.iter().flat_map(|it| it.clusters.keys()).collect();
        clusters.into_iter().map(|cluster| self.inventory(cluster, now)).collect()
    }

    fn inventory(&self, cluster: &str, now: jiff::Timestamp) -> Value {
        let (mut pods, mut containers) = (Vec::new(), Vec::new());
        let mut routes: BTreeMap<&str, Vec<Value>> = BTreeMap::new();
        for image in &self.images {
            let mut uids = Vec::new();
            for letter in "bcdfghjklm".chars().take(image.clusters.get(cluster).map_or(0, |it| *it))
            {
                let name = format!("{}-7d9f8c6b5-x2k4{letter}", image.application());
                let uid = format!("{cluster}-{name}");
                containers.push(json!({
                    "id": uid, "name": image.application(), "pod_uid": uid,
                    "image_tag": image.reference(), "image_digest": image.digest(),
                }));
                pods.push(json!({
                    "uid": uid, "name": name, "node_uid": cluster,
                    "namespace_uid": format!("{cluster}-{}", image.team()),
                    "labels": {"pod-template-hash": "7d9f8c6b5"},
                }));
                uids.push(uid);
            }

            if let Some(host) =
                image.host.as_ref().filter(|_| cluster != "staging" && !uids.is_empty())
            {
                let description =
                    format!("Ingress {}/{}, host {host}", image.team(), image.application());
                routes.entry(image.team()).or_default().push(json!({
                    "exposure": "exposed", "description": description, "class": "nginx",
                    "pod_uids": uids, "images": [image.reference()],
                }));
            }
        }

        let namespace = |team| {
            let routing = json!({"unreadable_kinds": [], "routes": routes.get(team).map_or(&[][..], Vec::as_slice)});
            json!({"uid": format!("{cluster}-{team}"), "name": team, "routing": routing})
        };
        json!({
            "cluster_name": cluster,
            "timestamp": now.to_string(),
            "nodes": [{"uid": cluster, "name": "worker-1", "arch": "amd64"}],
            "namespaces": self.teams().into_iter().map(namespace).collect::<Vec<_>>(),
            "pods": pods,
            "containers": containers,
        })
    }
}
