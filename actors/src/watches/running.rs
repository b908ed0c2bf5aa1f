//! Automatically analyzes the running and declared images that were never added.
//!
//! On the leader, one actor for each account does this. A new actor starts with no retries pending
//! and a full hourly limit.

use super::{Defaults, Machines, Watches};
use crate::accounts;
use crate::limits::{
    INVENTORY_CURRENT_MS, RUNNING_FAILURES_BEFORE_EVENT, RUNNING_FOUND_MAX, RUNNING_NAMES_MAX,
    RUNNING_REQUESTS_MAX, RUNNING_RETRY_MAX_MS, RUNNING_RETRY_MIN_MS,
};
use crate::registries::credentials;
use crate::registries::lookup::ResolvedImage;
use crate::runtime::fault::Fault;
use crate::runtime::shared::blocking;
use futures::{FutureExt as _, StreamExt as _, stream};
use kedge_artifact::digest::Digest;
use kedge_artifact::image::Platform;
use kedge_artifact::reference::Reference;
use kedge_artifact::time::HOUR_MS;
use kedge_cluster::ReadSet;
use kedge_model::command::{AddImage, Command, entities};
use kedge_model::inventory::{Change, Inventory, Runtime, Unreadable};
use kedge_model::tokens::AccountName;
use kedge_state::row::StateError;
use kedge_state::{image, inventory};
use kedge_storage::kv::View;
use parking_lot::Mutex;
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;

/// The name of the periodic task.
pub const ANALYZE_RUNNING: &str = "analyze_running";

const PLATFORM_NOT_FOUND: &str = "platform_not_found";

/// An image as agents report it, with its node's platform if known.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Name {
    pub(super) image_tag: String,
    pub(super) image_digest: String,
    pub(super) platform: Option<Platform>,
}

/// The parts of a stored inventory report that identify images and their nodes.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Document {
    nodes: Vec<Node>,
    pods: Vec<Pod>,
    containers: Vec<Container>,
    declared: Vec<Container>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Node {
    uid: String,
    labels: BTreeMap<String, String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Pod {
    uid: String,
    node_uid: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Container {
    /// UID of the container's pod.
    of: String,
    image_tag: String,
    image_digest: String,
}

/// The cached summary of an inventory report.
#[derive(Default)]
pub(super) struct ReportSummary {
    /// UIDs of the nodes that run each image, by image name and digest.
    images: BTreeMap<(String, String), BTreeSet<String>>,
    /// The name and digest of each declared image.
    declared: BTreeSet<(String, String)>,
    machines: Machines,
}

impl ReportSummary {
    fn new(document: Document) -> Self {
        let Document { nodes, pods, containers, declared } = document;
        let places: HashMap<String, String> =
            pods.into_iter().map(|pod| (pod.uid, pod.node_uid)).collect();
        let mut images: BTreeMap<(String, String), BTreeSet<String>> = BTreeMap::new();
        for it in containers.into_iter().filter(|it| !it.image_tag.is_empty()) {
            let node = places.get(&it.of).cloned().unwrap_or_default();
            images.entry((it.image_tag, it.image_digest)).or_default().insert(node);
        }
        let machines = Machines::new(nodes.iter().map(|it| (it.uid.as_str(), &it.labels)));
        let declared = declared.into_iter().map(|it| (it.image_tag, it.image_digest)).collect();
        Self { images, declared, machines }
    }

    /// Adds the declared images to `names`, once per platform, because a pod can start on any node.
    fn name_declared(&self, machines: &Machines, names: &mut BTreeSet<Name>) {
        for platform in machines.platforms() {
            names.extend(self.declared.iter().map(|(tag, digest)| Name {
                image_tag: tag.clone(),
                image_digest: digest.clone(),
                platform: platform.cloned(),
            }));
        }
    }

    /// Adds the report's images to `names`, once per platform that runs them.
    fn name_images(&self, machines: &Machines, names: &mut BTreeSet<Name>) {
        for ((tag, digest), nodes) in &self.images {
            let platforms: BTreeSet<Option<&Platform>> =
                nodes.iter().map(|uid| machines.of(uid)).collect();
            names.extend(platforms.into_iter().map(|platform| Name {
                image_tag: tag.clone(),
                image_digest: digest.clone(),
                platform: platform.cloned(),
            }));
        }
    }
}

/// Retry state for an image that could not be added.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Retry {
    count: u32,
    at: i64,
}

/// Number of images that an account has added in the current hour.
#[derive(Debug, Clone, Copy, Default)]
struct HourlyUsage {
    since: i64,
    count: u32,
}

/// The summaries of each account's stored reports, which are immutable.
pub(super) type Summaries = HashMap<AccountName, HashMap<Digest, Arc<ReportSummary>>>;

/// An account's state between rounds.
#[derive(Default)]
pub(super) struct Memory {
    failed: HashMap<Name, Retry>,
    spent: HourlyUsage,
}

impl Memory {
    /// Returns how many more images the account may add in this hour.
    fn room(&mut self, images_an_hour: u32, now: i64) -> usize {
        let spent = &mut self.spent;
        if (now - spent.since).abs() >= HOUR_MS {
            *spent = HourlyUsage { since: now, count: 0 };
        }
        images_an_hour.saturating_sub(spent.count) as usize
    }

    fn is_due(&self, name: &Name, now: i64) -> bool {
        let known = self.failed.get(name);
        // A retry beyond the longest backoff was scheduled by a clock that was ahead.
        known.is_none_or(|retry| retry.at <= now || retry.at > now + RUNNING_RETRY_MAX_MS)
    }

    /// Records a failure. Returns true once, when the failure should be reported as persistent.
    fn fail(&mut self, name: &Name, fault: &Fault, now: i64) -> bool {
        let count = self.failed.get(name).map_or(0, |retry| retry.count) + 1;
        let pause = RUNNING_RETRY_MIN_MS.saturating_mul(1 << count.min(20));
        let at = now + pause.min(RUNNING_RETRY_MAX_MS);
        self.failed.insert(name.clone(), Retry { count, at });
        count == if fault.transient { RUNNING_FAILURES_BEFORE_EVENT } else { 1 }
    }

    /// Records the outcome of an attempt. The outcome is either a failure, or whether the added
    /// image can be found by its name. Returns the fault to report, if any.
    fn note(&mut self, name: &Name, found: Result<bool, Fault>, now: i64) -> Option<Fault> {
        if found.is_ok() {
            self.spent.count += 1;
        }
        let fault = match found {
            Ok(true) => {
                self.failed.remove(name);
                return None;
            }
            // Back off, or the image would be added again every round. The cause can be transient:
            // analysis was just disabled, or an upgrade is not finalized.
            Ok(false) => {
                let text =
                    "the image was added, but cannot be found by its reported name and digest";
                Fault::transient("image_not_found", 404, text)
            }
            Err(fault) => fault,
        };
        self.fail(name, &fault, now).then_some(fault)
    }
}

/// Returns the reference to pull. The digest takes precedence, because the tag may have moved.
fn reference(name: &Name) -> Result<Reference, Fault> {
    let bad = |text: String| Fault::permanent("invalid_reference", 400, text);
    let reference: Reference = name.image_tag.parse().map_err(|error| bad(format!("{error}")))?;
    if name.image_digest.is_empty() {
        return Ok(reference);
    }
    let digest = name.image_digest.parse::<Digest>().map_err(|error| bad(error.to_string()))?;
    Ok(Reference { digest: Some(digest), ..reference })
}

/// An account's settings for automatic analysis of running images.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RunningAnalysis {
    pub is_on: bool,
    /// Maximum images added per hour.
    pub images_an_hour: u32,
}

impl Watches {
    /// Returns the account's settings, or the node's defaults.
    pub fn running_analysis(&self, account: &AccountName) -> Result<RunningAnalysis, StateError> {
        let own = self.shared.handle.read(|view| inventory::settings(view, account))?;
        let options = &self.shared.options.running;
        let (is_on, images_an_hour) = (options.analyze, options.images_an_hour);
        Ok(own.map_or(RunningAnalysis { is_on, images_an_hour }, |own| RunningAnalysis {
            is_on: own.is_on,
            images_an_hour: own.images_an_hour,
        }))
    }

    /// Returns the enabled accounts, and forgets the summaries of other accounts.
    pub(super) fn enabled_accounts(&self) -> Result<Vec<AccountName>, Fault> {
        if self.defaults.get().is_none() {
            return Ok(Vec::new());
        }

        let accounts = accounts::enabled(&self.shared.handle)?;
        self.summaries.lock().retain(|account, _| accounts.contains(account));
        Ok(accounts)
    }

    /// Adds an account's running images and returns the number of attempts.
    pub(super) async fn analyze_running(
        &self,
        account: &AccountName,
        memory: &mut Memory,
    ) -> Result<u64, Fault> {
        self.forget_replaced_reports(account)?;
        let RunningAnalysis { is_on, images_an_hour } = self.running_analysis(account)?;
        if !is_on {
            return Ok(0);
        }

        let running = self.running_names(account).await?;
        let names = &running | &self.declared_names(account, &running).await?;
        memory.failed.retain(|name, _| names.contains(name));
        if names.is_empty() {
            return Ok(0);
        }

        let now = self.now();
        let images = self.shared.handle.read_set();
        let resolved = self.resolve_names(account, names.clone(), images).await?.into_iter();
        let missing = resolved.filter(|(_, image)| image.is_none()).map(|(name, _)| name);
        let room = memory.room(images_an_hour, now).min(RUNNING_FOUND_MAX);
        let mut due: Vec<Name> = missing.filter(|name| memory.is_due(name, now)).collect();
        due.sort_by_key(|name| !running.contains(name));
        due.truncate(room);
        let count = due.len() as u64;

        // Boxed individually, because the compiler cannot prove that a closure's futures are
        // `Send`.
        let memory = Mutex::new(memory);
        let add = |name| {
            // A declared image need not exist for every platform of the cluster.
            let is_running = running.contains(&name);
            let is_problem = move |it: &Unreadable| is_running || it.code != PLATFORM_NOT_FOUND;
            let failure = self.add_running(account, name, &names, &memory);
            failure.map(move |failure| failure.filter(is_problem)).boxed()
        };
        let adding: Vec<_> = due.into_iter().map(add).collect();
        let failures: Vec<Option<Unreadable>> =
            stream::iter(adding).buffer_unordered(RUNNING_REQUESTS_MAX).collect().await;

        let failures: Vec<Unreadable> = failures.into_iter().flatten().collect();
        if !failures.is_empty() {
            self.propose_running(Change::Unreadable(failures)).await?;
        }
        Ok(count)
    }

    fn forget_replaced_reports(&self, account: &AccountName) -> Result<(), StateError> {
        let reports = self.shared.handle.read(|view| inventory::list(view, account))?;
        let current: HashSet<Digest> = reports.iter().map(|report| report.document).collect();

        if let Some(summaries) = self.summaries.lock().get_mut(account) {
            summaries.retain(|digest, _| current.contains(digest));
        }
        Ok(())
    }

    /// Returns each name with the image of the account that it identifies, if any.
    pub(super) async fn resolve_names(
        &self,
        account: &AccountName,
        names: BTreeSet<Name>,
        images: ReadSet,
    ) -> Result<Vec<(Name, Option<Digest>)>, Fault> {
        let handle = self.shared.handle.clone();
        let account = account.clone();

        let resolve = move |name: Name| {
            let reported = (name.image_digest.as_str(), name.image_tag.as_str());
            let platform = name.platform.as_ref();
            let look_up = |view: &dyn View| inventory::image_on(view, &account, reported, platform);
            let image = handle.read(|view| images.record(view, look_up))?;
            Ok((name, image.map(|image| image.digest)))
        };
        blocking(move || Ok(names.into_iter().map(resolve).collect())).await?
    }

    /// Returns an account's distinct running images.
    pub(super) async fn running_names(
        &self,
        account: &AccountName,
    ) -> Result<BTreeSet<Name>, Fault> {
        self.collect_names(account, |part| part.container_count > 0, ReportSummary::name_images)
            .await
    }

    /// Omits the references that pods have resolved, which would count twice toward the hourly limit.
    async fn declared_names(
        &self,
        account: &AccountName,
        running: &BTreeSet<Name>,
    ) -> Result<BTreeSet<Name>, Fault> {
        let declared = self.collect_names(account, |_| true, ReportSummary::name_declared).await?;
        let resolved = declared.iter().filter(|name| !name.image_digest.is_empty()).chain(running);
        let resolved: HashSet<&str> = resolved.map(|name| name.image_tag.as_str()).collect();

        let is_needed =
            |name: &&Name| !name.image_digest.is_empty() || !resolved.contains(&*name.image_tag);
        Ok(declared.iter().filter(is_needed).cloned().collect())
    }

    /// Collects the names that `add` takes from each relevant, current report.
    async fn collect_names(
        &self,
        account: &AccountName,
        is_relevant: fn(&Inventory) -> bool,
        add: fn(&ReportSummary, &Machines, &mut BTreeSet<Name>),
    ) -> Result<BTreeSet<Name>, Fault> {
        let since = self.shared.now().plus_ms(-INVENTORY_CURRENT_MS);
        let known = self.shared.handle.read(|view| inventory::list(view, account))?;
        // The nodes of a Kubernetes cluster are in the cluster's report that has no namespace.
        let of_nodes: HashMap<&str, Digest> = known
            .iter()
            .filter(|it| it.runtime == Runtime::Kubernetes && it.namespace.is_empty())
            .map(|it| (it.cluster.as_str(), it.document))
            .collect();
        let mut names = BTreeSet::new();
        for part in &known {
            if part.last_seen < since || !is_relevant(part) {
                continue;
            }
            let found = self.reported(account, part.document).await?;
            let nodes = match (part.runtime, of_nodes.get(part.cluster.as_str()).copied()) {
                (Runtime::Kubernetes, Some(digest)) => self.reported(account, digest).await?,
                (Runtime::Kubernetes, None) | (Runtime::Ecs, _) => Arc::default(),
            };
            add(&found, &nodes.machines, &mut names);
            if names.len() > RUNNING_NAMES_MAX {
                tracing::warn!(%account, "too many running images, skipping the rest");
                break;
            }
        }
        Ok(names)
    }

    /// Returns the summary of a stored report.
    async fn reported(
        &self,
        account: &AccountName,
        digest: Digest,
    ) -> Result<Arc<ReportSummary>, Fault> {
        let known = self.summaries.lock().get(account).and_then(|it| it.get(&digest).cloned());
        if let Some(found) = known {
            return Ok(found);
        }
        let bytes = self.shared.get_document(digest).await?;
        let read = serde_json::from_slice::<Document>(&bytes).map_err(|error| {
            Fault::permanent(
                "document_unreadable",
                500,
                format!("failed to parse inventory report: {error}"),
            )
        })?;
        let found = Arc::new(ReportSummary::new(read));
        self.summaries
            .lock()
            .entry(account.clone())
            .or_default()
            .insert(digest, Arc::clone(&found));
        Ok(found)
    }

    /// Resolves the image that a node of this platform pulls, or the image for `default` if the
    /// platform is unknown.
    async fn resolve_running(
        &self,
        account: &AccountName,
        reference: &Reference,
        (platform, default): (Option<&Platform>, &Platform),
    ) -> Result<ResolvedImage, Fault> {
        let Some(platform) = platform else {
            return self.registries.resolve_default(account, reference, default).await;
        };
        let image = match self.registries.resolve(account, reference, platform).await {
            // The tag may point to a single image, which a node pulls whatever its platform.
            Err(fault) if fault.code == PLATFORM_NOT_FOUND && reference.digest.is_none() => {
                return self.registries.resolve(account, reference, default).await;
            }
            found => found?,
        };
        let is_of_index = image.parent_digest != image.digest;
        if is_of_index && !inventory::is_same_machine(platform, &image.platform) {
            let text = format!(
                "the node's platform is {platform}, but the image index has only {}",
                image.platform
            );
            return Err(Fault::permanent(PLATFORM_NOT_FOUND, 400, text));
        }
        Ok(image)
    }

    /// Adds an image. Returns the failure to report, if any.
    async fn add_running(
        &self,
        account: &AccountName,
        name: Name,
        all: &BTreeSet<Name>,
        memory: &Mutex<&mut Memory>,
    ) -> Option<Unreadable> {
        let added = self.try_running(account, &name, all).await;
        let found = added.and_then(|()| self.is_running_known(account, &name));
        let fault = memory.lock().note(&name, found, self.now())?;
        Some(Unreadable {
            account: account.clone(),
            image: name.image_tag,
            digest: name.image_digest,
            code: fault.code,
            reason: format!("the running image cannot be analyzed: {}", fault.message),
        })
    }

    fn is_running_known(&self, account: &AccountName, name: &Name) -> Result<bool, Fault> {
        let reported = (name.image_digest.as_str(), name.image_tag.as_str());
        let platform = name.platform.as_ref();
        let image = self
            .shared
            .handle
            .read(|view| inventory::image_on(view, account, reported, platform))?;
        Ok(image.is_some())
    }

    async fn try_running(
        &self,
        account: &AccountName,
        name: &Name,
        all: &BTreeSet<Name>,
    ) -> Result<(), Fault> {
        let Some(Defaults { platform, image_bytes_max }) = self.defaults.get() else {
            return Err(Fault::transient("starting", 503, "the node is starting"));
        };
        let reference = reference(name)?;
        let (registry, repository) = (&reference.registry, &reference.repository);
        let endpoint =
            credentials::for_repository(&self.shared, account, registry, repository).await?;
        self.check_pull_budget(&endpoint, &reference).await?;
        let platforms = (name.platform.as_ref(), platform);
        let image = self.resolve_running(account, &reference, platforms).await?;
        if *image_bytes_max > 0 && image.size_bytes > *image_bytes_max {
            let text =
                format!("the image size is {} bytes (limit: {image_bytes_max})", image.size_bytes);
            return Err(Fault::permanent("image_too_large", 400, text));
        }
        let reported = reference.digest.unwrap_or(image.parent_digest);
        // An image records only one index. If the recorded index is running too, the two indexes
        // would replace each other forever. In that case, keep the recorded index and record the
        // reported index as a tag.
        let known = self.shared.handle.read(|view| image::brief(view, account, &image.digest))?;
        let kept = known.map(|known| known.parent_digest).filter(|index| {
            let text = index.to_string();
            reference.digest.is_some_and(|own| own != *index)
                && *index != image.digest
                && all.iter().any(|other| other.image_digest == text)
        });
        let tag = reference.tag.filter(|_| kept.is_none());
        let command = AddImage {
            account: account.clone(),
            digest: image.digest,
            parent_digest: kept.unwrap_or(reported),
            image_id: Some(image.image_id),
            tag: tag.unwrap_or_else(|| inventory::untagged(&reported)),
            registry: reference.registry,
            repository: reference.repository,
            platform: image.platform,
            annotations: Vec::new(),
            dockerfile: None,
            force: false,
            created_at: None,
        };
        self.propose_running(Change::Analyze(Box::new(command))).await
    }

    async fn propose_running(&self, change: Change) -> Result<(), Fault> {
        let change = entities::Change::Inventory(change);
        self.shared.propose(Command::Entity(Box::new(change))).await?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(tag: &str, digest: &str) -> Name {
        Name { image_tag: tag.into(), image_digest: digest.into(), platform: None }
    }

    #[test]
    fn the_digest_that_runs_is_pulled() {
        let digest = Digest::of(b"x");
        let found = reference(&name("q.io/a:1", &digest.to_string())).unwrap();
        assert_eq!((found.tag.as_deref(), found.digest), (Some("1"), Some(digest)));
        assert_eq!(reference(&name("q.io/a:1", "")).unwrap().digest, None);
        for (tag, digest) in [("sha256:", ""), ("q.io/a:1", "sha256:x"), ("", "")] {
            assert!(!reference(&name(tag, digest)).unwrap_err().transient, "{tag}");
        }
    }

    #[test]
    fn an_image_that_is_added_and_not_found_is_left_alone_for_a_while() {
        let mut memory = Memory::default();
        let one = name("a", "");
        assert_eq!(memory.note(&one, Ok(false), 0), None);
        assert!(!memory.is_due(&one, RUNNING_RETRY_MIN_MS));
        assert_eq!(memory.note(&one, Ok(true), 0), None);
        assert!(memory.is_due(&one, 0));
        assert_eq!(memory.room(5, 0), 3, "both were added");
    }

    #[test]
    fn the_hourly_limit_applies_and_failures_are_reported_once() {
        let mut memory = Memory::default();
        assert_eq!(memory.room(5, HOUR_MS), 5);
        memory.spent.count = 4;
        assert_eq!(memory.room(5, HOUR_MS + 1), 1);
        assert_eq!(memory.room(3, HOUR_MS + 1), 0, "it was lowered");
        assert_eq!(memory.room(5, 2 * HOUR_MS), 5);

        let (lasting, passing) = (Fault::permanent("a", 404, "a"), Fault::transient("b", 503, "b"));
        let (one, other) = (name("a", ""), name("b", ""));
        assert!(memory.is_due(&one, 0));
        let observed = [0, 1, 2].map(|now| memory.fail(&one, &lasting, now));
        assert_eq!(observed, [true, false, false]);
        assert!(!memory.is_due(&one, 60_000), "it is left alone for a while");
        assert!(memory.is_due(&one, RUNNING_RETRY_MAX_MS + 2));
        let observed = (0..6).filter(|now| memory.fail(&other, &passing, *now)).count();
        assert_eq!(observed, 1, "a registry that restarts is none");
    }

    #[test]
    fn budget_and_retries_recover_after_a_clock_correction() {
        let mut memory = Memory::default();
        let (image_tag, image_digest) = ("q.io/app:1".to_owned(), String::new());
        let name = Name { image_tag, image_digest, platform: None };
        let jumped = 100_000 * HOUR_MS;
        memory.spent = HourlyUsage { since: jumped, count: 5 };
        memory.fail(&name, &Fault::transient("timeout", 504, "timeout"), jumped);
        assert_eq!(memory.room(5, jumped), 0);
        assert!(!memory.is_due(&name, jumped));
        assert_eq!(memory.room(5, 0), 5);
        assert!(memory.is_due(&name, 0));
    }
}
