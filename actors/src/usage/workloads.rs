//! The images that workloads use, according to the reports of agents.

use super::AssetsInUse;
use crate::archives::running::Container;
use crate::limits::{INVENTORY_CURRENT_MS, REPORTS_CACHED_MAX};
use crate::runtime::fault::Fault;
use crate::runtime::shared::{Shared, blocking};
use crate::watches::node_platform;
use kedge_artifact::digest::Digest;
use kedge_artifact::image::Platform;
use kedge_artifact::reference::Reference;
use kedge_artifact::time::Timestamp;
use kedge_model::inventory::Inventory;
use kedge_model::tokens::AccountName;
use kedge_model::usage::UseReason;
use kedge_state::inventory;
use kedge_state::row::StateError;
use kedge_storage::kv::View;
use quick_cache::sync::Cache;
use serde::{Deserialize, Deserializer};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;

/// The relevant part of a document that `kedge_app::runtime::inventory` writes.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Report {
    #[serde(rename = "nodes", deserialize_with = "platforms_of_nodes")]
    platforms: BTreeSet<Platform>,
    containers: HashSet<Container>,
    declared: HashSet<Container>,
    ended: Vec<EndedImage>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct EndedImage {
    #[serde(flatten)]
    image: Container,
    last_seen: Timestamp,
    /// The workloads in which no other image has replaced it.
    workloads: Vec<serde::de::IgnoredAny>,
}

fn platforms_of_nodes<'de, D: Deserializer<'de>>(nodes: D) -> Result<BTreeSet<Platform>, D::Error> {
    #[derive(Deserialize)]
    struct Node {
        #[serde(default)]
        labels: BTreeMap<String, String>,
    }

    Ok(Vec::<Node>::deserialize(nodes)?
        .iter()
        .filter_map(|node| node_platform(&node.labels))
        .collect())
}

/// Parsed reports, by the digest of their document.
pub struct ReportCache(Cache<Digest, Arc<Report>>);

impl Default for ReportCache {
    fn default() -> Self {
        Self(Cache::new(REPORTS_CACHED_MAX))
    }
}

/// Each distinct image with the platform of the nodes that can run it, if that is known.
pub(super) type ReportedImages = HashMap<(Container, Option<Platform>), UseReason>;

/// The state of the last report of a namespace.
#[derive(Debug, Clone, Copy)]
pub enum Recency {
    Current,
    /// The whole cluster has stopped reporting, which does not show that anything has stopped running.
    Silent,
    /// The cluster's later reports lack the namespace, which was probably deleted after this time.
    Omitted(Timestamp),
}

impl Recency {
    #[must_use]
    pub fn new(last_seen: Timestamp, cluster_last_seen: Timestamp, now: Timestamp) -> Self {
        if last_seen >= now.plus_ms(-INVENTORY_CURRENT_MS) {
            Self::Current
        } else if last_seen >= cluster_last_seen.plus_ms(-INVENTORY_CURRENT_MS) {
            Self::Silent
        } else {
            Self::Omitted(last_seen)
        }
    }
}

impl Report {
    /// An image that stopped before `since` is not in use.
    fn images(&self, recency: Recency, since: Timestamp) -> Vec<(&Container, UseReason)> {
        let (running, declared) = match recency {
            Recency::Current => (UseReason::Running, UseReason::Declared),
            Recency::Silent => (UseReason::LastReported, UseReason::LastReported),
            Recency::Omitted(time) if time < since => return Vec::new(),
            Recency::Omitted(_) => (UseReason::RanRecently, UseReason::RanRecently),
        };

        let running = self.containers.iter().map(|image| (image, running.clone()));
        let declared = self.declared.iter().map(|image| (image, declared.clone()));
        let ended = self.ended.iter().filter(|ended| ended.last_seen >= since);
        let ended = ended.map(|ended| (&ended.image, UseReason::RanRecently));
        running.chain(declared).chain(ended).collect()
    }

    fn parse(bytes: &[u8]) -> Result<Self, Fault> {
        let mut report: Self = serde_json::from_slice(bytes).map_err(|error| {
            let text = format!("failed to parse inventory report: {error}");
            Fault::permanent("document_unreadable", 500, text)
        })?;

        report.ended.retain(|ended| !ended.workloads.is_empty());
        report.ended.shrink_to_fit();
        Ok(report)
    }
}

async fn load(shared: &Shared, document: Digest) -> Result<Arc<Report>, Fault> {
    if let Some(report) = shared.reports.0.get(&document) {
        return Ok(report);
    }

    let bytes = shared.get_document(document).await?;
    let report = Arc::new(blocking(move || Ok(Report::parse(&bytes))).await??);
    shared.reports.0.insert(document, Arc::clone(&report));
    Ok(report)
}

/// Returns the containers in the account's reports that were last seen at or after `since`.
pub(crate) async fn containers(
    shared: &Shared,
    account: &AccountName,
    since: Timestamp,
) -> Result<HashSet<Container>, Fault> {
    let mut parts = shared.handle.read(|view| inventory::list(view, account))?;
    parts.retain(|part| part.container_count > 0 && part.last_seen >= since);

    let mut containers = HashSet::new();
    for part in parts {
        containers.extend(load(shared, part.document).await?.containers.iter().cloned());
    }
    Ok(containers)
}

/// Returns the images of all readable reports, and the error of one that is lost.
pub(super) async fn read(
    shared: &Shared,
    account: &AccountName,
    since: Timestamp,
) -> Result<(ReportedImages, Option<Fault>), Fault> {
    let parts = shared.handle.read(|view| inventory::list(view, account))?;
    let is_same_cluster =
        |a: &Inventory, b: &Inventory| a.runtime == b.runtime && a.cluster == b.cluster;

    let mut images = ReportedImages::new();
    let mut lost_report = None;
    for cluster in parts.chunk_by(is_same_cluster).collect::<Vec<_>>() {
        let cluster_last_seen = cluster.iter().map(|part| part.last_seen).max().unwrap_or_default();

        let mut reports = Vec::new();
        for part in cluster {
            let recency = Recency::new(part.last_seen, cluster_last_seen, shared.now());
            if matches!(recency, Recency::Omitted(time) if time < since) {
                continue;
            }

            match load(shared, part.document).await {
                Ok(report) => reports.push((report, recency)),
                Err(error) if error.is_lost_document() => lost_report = Some(error),
                Err(error) => return Err(error),
            }
        }
        add_cluster(&mut images, &reports, since);
    }
    Ok((images, lost_report))
}

fn add_cluster(images: &mut ReportedImages, reports: &[(Arc<Report>, Recency)], since: Timestamp) {
    // A pod can move to any node.
    let known = reports.iter().flat_map(|(report, _)| &report.platforms);
    let mut platforms: Vec<Option<&Platform>> = known.map(Some).collect();
    if platforms.is_empty() {
        platforms.push(None);
    }

    for (image, reason) in
        reports.iter().flat_map(|(report, recency)| report.images(*recency, since))
    {
        for platform in &platforms {
            let known = images.entry((image.clone(), platform.cloned())).or_insert(reason.clone());
            *known = reason.clone().min(known.clone());
        }
    }
}

/// Resolves the reported names to the account's images. Blocks.
pub(super) fn add(
    in_use: &mut AssetsInUse,
    view: &dyn View,
    account: &AccountName,
    reported: ReportedImages,
) -> Result<(), StateError> {
    for ((Container { image_tag, mut image_digest }, platform), reason) in reported {
        // An image that has not been pulled may have a digest in its reference.
        if image_digest.is_empty()
            && let Ok(Reference { digest: Some(digest), .. }) = image_tag.parse()
        {
            image_digest = digest.to_string();
        }

        let name = (image_digest.as_str(), image_tag.as_str());
        if let Some(image) = inventory::image_on(view, account, name, platform.as_ref())? {
            in_use.insert(image.digest, reason);
            in_use.references.entry(image.digest).or_default().insert(image_tag);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::RECENT_USE_MS;
    use kedge_artifact::time::DAY_MS;
    use serde_json::json;

    /// Returns the reasons of a namespace that was last reported on day 0.
    fn reasons(cluster_day: i64, today: i64) -> Vec<UseReason> {
        let day = |number: i64| Timestamp((20_000 + number) * DAY_MS);
        let document = json!({
            "containers": [{"image_tag": "web"}],
            "declared": [{"image_tag": "init"}],
            "ended": [
                {"image_tag": "job", "last_seen": day(-3), "workloads": ["CronJob/report"]},
                {"image_tag": "replaced", "last_seen": day(-1)},
            ],
        });

        let report = Report::parse(document.to_string().as_bytes()).unwrap();
        let recency = Recency::new(day(0), day(cluster_day), day(today));
        let images = report.images(recency, day(today).plus_ms(-RECENT_USE_MS));
        images.into_iter().map(|(_, reason)| reason).collect()
    }

    #[test]
    fn a_replaced_image_is_not_in_use() {
        assert_eq!(
            reasons(0, 0),
            [UseReason::Running, UseReason::Declared, UseReason::RanRecently]
        );
    }

    #[test]
    fn the_last_report_of_a_silent_cluster_does_not_expire() {
        assert_eq!(reasons(0, 100), vec![UseReason::LastReported; 2]);
    }

    #[test]
    fn a_namespace_that_later_reports_omit_expires() {
        assert_eq!(reasons(14, 14), vec![UseReason::RanRecently; 2]);
        assert_eq!(reasons(15, 15), []);
    }
}
