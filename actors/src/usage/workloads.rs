//! The images that workloads use, according to the reports of agents.

use super::{AssetsInUse, exposure};
use crate::archives::running::Container;
use crate::limits::{INVENTORY_CURRENT_MS, REPORTS_CACHED_MAX, RUNNING_ACCOUNTS_CACHED_MAX};
use crate::runtime::fault::Fault;
use crate::runtime::shared::{Shared, blocking};
use crate::watches::node_platform;
use kedge_artifact::digest::Digest;
use kedge_artifact::image::Platform;
use kedge_artifact::reference::Reference;
use kedge_artifact::time::Timestamp;
use kedge_cluster::ReadSet;
use kedge_model::exposure::{Assessment, Place, Routing, Settings};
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
    routing: Option<Routing>,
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

pub struct ReportCache {
    /// By the digest of their document.
    parsed: Cache<Digest, Arc<Report>>,
    resolved: Cache<AccountName, Arc<ResolvedReports>>,
}

impl Default for ReportCache {
    fn default() -> Self {
        Self {
            parsed: Cache::new(REPORTS_CACHED_MAX),
            resolved: Cache::new(RUNNING_ACCOUNTS_CACHED_MAX),
        }
    }
}

/// The images that an account's workloads use, with the inputs of that result.
struct ResolvedReports {
    clusters: Vec<Vec<DatedReport>>,
    images: ReadSet,
    in_use: AssetsInUse,
}

/// A report at one time. Equal values have the same images in use.
struct DatedReport {
    report: Arc<Report>,
    cluster: String,
    namespace: String,
    recency: Recency,
    /// The number of ended images that still count.
    recent_count: usize,
}

impl DatedReport {
    fn new(report: Arc<Report>, recency: Recency, since: Timestamp) -> Self {
        let recent_count = report.ended.iter().filter(|ended| ended.last_seen >= since).count();
        Self { report, cluster: String::new(), namespace: String::new(), recency, recent_count }
    }

    fn assess(&self, settings: &Settings, reference: &str) -> Assessment {
        let place = Place {
            cluster: &self.cluster,
            namespace: &self.namespace,
            routing: self.report.routing.as_ref(),
            is_current: self.recency == Recency::Current,
        };

        let repository = exposure::repository_of(reference);
        settings.assess(&place, &repository, |route| route.images.contains(reference))
    }
}

impl PartialEq for DatedReport {
    fn eq(&self, other: &Self) -> bool {
        let Self { report, cluster, namespace, recency, recent_count } = self;
        Arc::ptr_eq(report, &other.report)
            && (cluster, namespace) == (&other.cluster, &other.namespace)
            && *recency == other.recency
            && *recent_count == other.recent_count
    }
}

/// Each distinct image with the platform of the nodes that can run it, if that is known.
type ReportedImages = HashMap<(Container, Option<Platform>), ReportedUse>;

/// The first reason, and the worst exposure unless the image has only run earlier.
type ReportedUse = (UseReason, Option<Assessment>);

/// The state of the last report of a namespace.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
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
    if let Some(report) = shared.reports.parsed.get(&document) {
        return Ok(report);
    }

    let bytes = shared.get_document(document).await?;
    let report = Arc::new(blocking(move || Ok(Report::parse(&bytes))).await??);
    shared.reports.parsed.insert(document, Arc::clone(&report));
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

/// Returns the images of all readable reports.
pub(super) async fn read(
    shared: &Shared,
    account: &AccountName,
    since: Timestamp,
) -> Result<AssetsInUse, Fault> {
    let (clusters, lost_report) = read_clusters(shared, account, since).await?;
    let last = shared.reports.resolved.get(account);

    let handle = shared.handle.clone();
    let owner = account.clone();
    let update = move || {
        let resolved =
            match last.filter(|last| last.clusters == clusters && last.images.is_unchanged()) {
                Some(last) => last,
                None => {
                    let images = handle.read_set();
                    let look_up = |view: &dyn View| resolve(view, &owner, &clusters, since);
                    let in_use = handle.read(|view| images.record(view, look_up))?;
                    Arc::new(ResolvedReports { clusters, images, in_use })
                }
            };
        Ok::<_, StateError>((resolved.in_use.clone(), resolved))
    };
    let (in_use, resolved) = blocking(move || Ok(update())).await??;

    shared.reports.resolved.insert(account.clone(), resolved);
    Ok(AssetsInUse { lost_report, ..in_use })
}

/// Returns the readable reports of each cluster, and the error of one that is lost.
async fn read_clusters(
    shared: &Shared,
    account: &AccountName,
    since: Timestamp,
) -> Result<(Vec<Vec<DatedReport>>, Option<Fault>), Fault> {
    let parts = shared.handle.read(|view| inventory::list(view, account))?;
    let is_same_cluster =
        |a: &Inventory, b: &Inventory| a.runtime == b.runtime && a.cluster == b.cluster;

    let mut clusters = Vec::new();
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
                Ok(report) => reports.push(DatedReport {
                    cluster: part.cluster.clone(),
                    namespace: part.namespace.clone(),
                    ..DatedReport::new(report, recency, since)
                }),
                Err(error) if error.is_lost_document() => lost_report = Some(error),
                Err(error) => return Err(error),
            }
        }
        clusters.push(reports);
    }
    Ok((clusters, lost_report))
}

fn add_cluster(
    images: &mut ReportedImages,
    reports: &[DatedReport],
    settings: &Settings,
    since: Timestamp,
) {
    // A pod can move to any node.
    let known = reports.iter().flat_map(|dated| &dated.report.platforms);
    let mut platforms: Vec<Option<&Platform>> = known.map(Some).collect();
    if platforms.is_empty() {
        platforms.push(None);
    }

    for dated in reports {
        for (image, reason) in dated.report.images(dated.recency, since) {
            let is_present = reason != UseReason::RanRecently;
            let assessment = is_present.then(|| dated.assess(settings, &image.image_tag));

            for platform in &platforms {
                let key = (image.clone(), platform.cloned());
                let (first, worst) = images.entry(key).or_insert((reason.clone(), None));
                *first = reason.clone().min(first.clone());
                if assessment > *worst {
                    worst.clone_from(&assessment);
                }
            }
        }
    }
}

/// Resolves the reported names to the account's images. Blocks.
fn resolve(
    view: &dyn View,
    account: &AccountName,
    clusters: &[Vec<DatedReport>],
    since: Timestamp,
) -> Result<AssetsInUse, StateError> {
    let settings = kedge_state::exposure::settings(view, account)?;
    let mut reported = ReportedImages::new();
    clusters.iter().for_each(|reports| add_cluster(&mut reported, reports, &settings, since));

    let mut in_use = AssetsInUse::default();
    let mut exposures = HashMap::new();
    for ((Container { image_tag, mut image_digest }, platform), (reason, assessment)) in reported {
        // An image that has not been pulled may have a digest in its reference.
        if image_digest.is_empty()
            && let Ok(Reference { digest: Some(digest), .. }) = image_tag.parse()
        {
            image_digest = digest.to_string();
        }

        let name = (image_digest.as_str(), image_tag.as_str());
        if let Some(image) = inventory::image_on(view, account, name, platform.as_ref())? {
            if let Some(assessment) = &assessment {
                exposure::offer(&mut exposures, image.digest, &image_tag, assessment);
            }
            in_use.insert(image.digest, reason);
            in_use.references.entry(image.digest).or_default().insert(image_tag);
        }
    }
    Ok(AssetsInUse { exposures: Arc::new(exposures), ..in_use })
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
    fn a_report_differs_once_an_ended_image_has_expired() {
        let ended = EndedImage { last_seen: Timestamp(10), ..EndedImage::default() };
        let report = Arc::new(Report { ended: vec![ended], ..Report::default() });
        let since = |time| DatedReport::new(Arc::clone(&report), Recency::Current, Timestamp(time));

        assert!(since(0) == since(10));
        assert!(since(10) != since(11));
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
