//! Aggregates the inventory by image, and links each reported image to the account's stored image.

use super::ContextReport;
use super::clusters::idle_namespaces;
use crate::Context;
use crate::error::AppError;
use crate::identity::Identity;
use crate::limits::{INVENTORY_CURRENT_MS, RUNNING_COUNTS_EXACT_MAX, RUNNING_COUNTS_TTL};
use crate::reuse::{Computed, Freshness};
use crate::runtime::inventory;
use kedge_actors::estate::finding_list::{Namespace, Namespaces};
use kedge_actors::reports::NotAdded;
use kedge_actors::watches::{Machines, RunningInputs};
use kedge_artifact::digest::Digest;
use kedge_artifact::image::Platform;
use kedge_artifact::time::Timestamp;
use kedge_cluster::{Handle, ReadSet};
use kedge_model::image::Image;
use kedge_model::inventory::{Inventory, Runtime};
use kedge_model::permission::Permission;
use kedge_model::tokens::AccountName;
use kedge_state::row::StateError;
use kedge_state::{image, inventory as state};
use kedge_storage::keyspaces::Keyspace;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

/// A reported image and the contexts that run it.
#[derive(Debug, Clone)]
pub(super) struct ImageUsage {
    /// The reported digest, of either the image or its index. Empty until the image is pulled.
    pub digest: String,
    /// The first name under which the image was reported.
    pub tag: String,
    /// Ordered by runtime and context.
    pub locations: Vec<Location>,
    /// The total of all locations.
    pub container_count: u64,
    /// Whether a recent report has a container with this image.
    pub is_current: bool,
    pub last_seen: Timestamp,
    /// The stored image, if it has been added to the account.
    pub image: Option<Box<Image>>,
}

/// A context that runs an image.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Location {
    pub runtime: Runtime,
    pub cluster: String,
    /// Empty for ECS.
    pub namespace: String,
    /// Zero if the image no longer runs in this context.
    pub container_count: u64,
    pub last_seen: Timestamp,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct RunningFilter {
    pub cluster: Option<String>,
    pub namespace: Option<String>,
    pub digest: Option<Digest>,
    /// Whether to include images that are no longer reported.
    pub history: bool,
}

const LOST_REPORT: &str = "Some running images may be missing or not marked as running: an \
                           inventory report is lost. The agent's next report replaces it.";

/// Returns the matching images, in descending order of container count, and a warning if some may
/// be missing.
pub(super) async fn list_running(
    cx: &Context,
    account: &AccountName,
    filter: &RunningFilter,
) -> Result<(Vec<ImageUsage>, Option<String>), AppError> {
    let since = cx.now().plus_ms(-INVENTORY_CURRENT_MS);
    let is_match = |it: &Inventory| {
        (filter.history || it.last_seen >= since)
            && filter.cluster.as_ref().is_none_or(|cluster| it.cluster == *cluster)
            && filter.namespace.as_ref().is_none_or(|name| it.namespace == *name)
    };
    let contexts = inventory::load_readable_contexts(cx, account, is_match).await?;
    let warning = (contexts.lost_count > 0).then(|| LOST_REPORT.to_owned());
    Ok((usages(cx, account, &contexts.reports, filter, cx.handle().read_set()).await?, warning))
}

async fn usages(
    cx: &Context,
    account: &AccountName,
    contexts: &[ContextReport],
    filter: &RunningFilter,
    images: ReadSet,
) -> Result<Vec<ImageUsage>, AppError> {
    let machines = load_node_platforms(cx, account, contexts).await?;
    let mut found = group_by_image(contexts, &machines, filter.history, cx.now());
    if let Some(digest) = filter.digest {
        let image = cx.handle().read(|view| image::brief(view, account, &digest))?;
        let (digest_text, names) = (digest.to_string(), aliases(image.as_ref()));
        found.retain(|(platform, it)| {
            let platforms = platform.as_ref().zip(image.as_ref());
            let is_same_platform =
                platforms.is_none_or(|(node, image)| state::is_same_machine(node, &image.platform));
            it.digest == digest_text || (is_same_platform && matches_alias(&it.digest, &names))
        });
    }
    let account = account.clone();
    let look_up = move |handle: &Handle| {
        handle.read(|view| {
            for (platform, usage) in &mut found {
                let reported = (usage.digest.as_str(), usage.tag.as_str());
                let image = images.record(view, |view| {
                    state::image_on(view, &account, reported, platform.as_ref())
                })?;
                usage.image = image.map(Box::new);
            }
            Ok::<_, StateError>(merge(found))
        })
    };
    cx.read_blocking(look_up).await
}

/// Returns the node platforms of each Kubernetes cluster in `contexts`.
pub(super) async fn load_node_platforms(
    cx: &Context,
    account: &AccountName,
    contexts: &[ContextReport],
) -> Result<HashMap<String, Machines>, AppError> {
    let mut found = HashMap::new();
    for ContextReport { inventory, .. } in contexts {
        if inventory.runtime != Runtime::Kubernetes || found.contains_key(&inventory.cluster) {
            continue;
        }
        let key = (Runtime::Kubernetes, inventory.cluster.as_str(), "");
        let stored = cx.handle().read(|view| state::get(view, account, key))?;
        let document = match stored {
            Some(stored) => {
                inventory::load_unless_lost(cx, stored.document).await?.unwrap_or_default()
            }
            None => Arc::default(),
        };
        let nodes = document.nodes.iter().map(|it| (it.uid.as_str(), &it.labels));
        found.insert(inventory.cluster.clone(), Machines::new(nodes));
    }
    Ok(found)
}

/// Returns the cached number of running containers for each of the account's images. The result is
/// empty if the caller lacks permission to list the inventory.
pub(crate) async fn running_counts(
    cx: &Context,
    caller: &Identity,
) -> Result<Arc<ContainerCounts>, AppError> {
    let Ok(limit) = cx.team_limit(caller, Permission::ListRuntimeInventories) else {
        return Ok(Arc::default());
    };
    let (all, _) = placement(cx, &caller.account).await?;
    let Some(teams) = limit else { return Ok(all) };
    let own = cx.team_images(&caller.account, teams).await?.into_iter();
    Ok(Arc::new(own.filter_map(|digest| Some((digest, *all.get(&digest)?))).collect()))
}

/// The number of running containers of each image, and the namespaces that use it.
pub(crate) type Placement = (Arc<ContainerCounts>, Arc<Namespaces>);

#[derive(Clone)]
pub(super) struct CachedPlacement {
    placement: Placement,
    /// The revisions before the computation, and the time after it.
    inputs: Inputs,
    /// Slower to compare than `inputs`, but unaffected by other accounts and by images that do not run.
    exact_inputs: Arc<RunningInputs>,
    container_count: usize,
    lost_report_count: usize,
}

/// What a placement depends on.
#[derive(Clone, Copy)]
struct Inputs {
    /// Each is `None` during a write.
    revisions: [Option<u64>; 3],
    now: Timestamp,
}

impl Inputs {
    fn read(cx: &Context) -> Self {
        let keyspaces = [Keyspace::Inventories, Keyspace::Images, Keyspace::Tags];
        Self { revisions: keyspaces.map(|it| cx.handle().revision(it)), now: cx.now() }
    }

    /// Only a large inventory is too slow to recompute after each change.
    fn freshness(&self, last: &Computed<CachedPlacement>) -> Freshness {
        let CachedPlacement { inputs, container_count, .. } = &last.value;
        let is_unchanged = inputs.revisions == self.revisions && !self.revisions.contains(&None);
        let is_large = *container_count > RUNNING_COUNTS_EXACT_MAX;

        // Reports expire by the clock, which can jump.
        let age = last.age().max(Duration::from_millis(self.now.0.abs_diff(inputs.now.0)));
        if age >= RUNNING_COUNTS_TTL || !(is_unchanged || is_large) {
            Freshness::Expired
        } else if is_large && age >= RUNNING_COUNTS_TTL / 2 {
            Freshness::Due
        } else {
            Freshness::Current
        }
    }
}

/// Returns the cached placement of the account's images. Does not check permissions.
pub(crate) async fn placement(cx: &Context, account: &AccountName) -> Result<Placement, AppError> {
    Ok(cached_placement(cx, account).await?.placement)
}

/// Returns a warning if the placement lacks some containers.
pub(crate) async fn placement_warning(
    cx: &Context,
    account: &AccountName,
) -> Result<Option<String>, AppError> {
    let lost_count = cached_placement(cx, account).await?.lost_report_count;
    Ok((lost_count > 0).then(|| LOST_REPORT.to_owned()))
}

/// Fails if the placement lacks some containers. For results that select by it and have no warnings.
pub(crate) async fn require_placement(cx: &Context, account: &AccountName) -> Result<(), AppError> {
    let refuse = |warning| Err(AppError::refused(500, "document_unreadable", warning));
    placement_warning(cx, account).await?.map_or(Ok(()), refuse)
}

async fn cached_placement(
    cx: &Context,
    account: &AccountName,
) -> Result<CachedPlacement, AppError> {
    let key = cx.account_key(account)?;
    let inputs = Inputs::read(cx);

    let context = cx.clone();
    let account = account.clone();
    let computation = Box::pin(async move { compute_placement(&context, &account).await });
    cx.runtime.inventories.counts.get(&key, |last| inputs.freshness(last), computation).await
}

async fn compute_placement(
    cx: &Context,
    account: &AccountName,
) -> Result<CachedPlacement, AppError> {
    let inputs = Inputs::read(cx);
    let exact_inputs = Arc::new(cx.system().watches().running_inputs(account).await?);
    match cx.system().watches().running_references(account).await {
        Err(fault) if !fault.is_lost_document() => return Err(fault.into()),
        Ok(_) | Err(_) => {}
    }

    if let Some(last) = cx.runtime.inventories.counts.last(&cx.account_key(account)?)
        && last.lost_report_count == 0
        && exact_inputs.confirms(&last.exact_inputs)
    {
        return Ok(CachedPlacement { inputs, ..last });
    }

    let images = &exact_inputs.images;
    let current = inventory::load_current_contexts(cx, account).await?;
    let (mut namespaces, mut container_count) =
        idle_namespaces(cx, account, images.clone()).await?;
    let mut known: HashMap<(Runtime, String, String), Arc<Namespace>> = HashMap::new();
    for report in &current.reports {
        container_count += report.document.containers.len();
        let Inventory { runtime, cluster, namespace: name, .. } = report.inventory.clone();
        known.insert((runtime, cluster, name), Arc::new(report.namespace(true)));
    }

    let mut counts = ContainerCounts::new();
    for usage in
        usages(cx, account, &current.reports, &RunningFilter::default(), images.clone()).await?
    {
        let Some(image) = usage.image else { continue };
        *counts.entry(image.digest).or_default() += usage.container_count;
        let keys = usage.locations.into_iter().map(|it| (it.runtime, it.cluster, it.namespace));
        let own = namespaces.entry(image.digest).or_default();
        own.extend(keys.filter_map(|key| known.get(&key).cloned()));
    }

    // The order does not depend on what runs, so that an image keeps its team between runs.
    for places in namespaces.values_mut() {
        places.sort_by(|a, b| {
            (&a.cluster, &a.name, !a.is_running).cmp(&(&b.cluster, &b.name, !b.is_running))
        });
        places.dedup_by(|a, b| a.cluster == b.cluster && a.name == b.name);
    }

    let placement = (Arc::new(counts), Arc::new(namespaces));
    let inputs = Inputs { now: cx.now(), ..inputs };
    Ok(CachedPlacement {
        placement,
        inputs,
        exact_inputs,
        container_count,
        lost_report_count: current.lost_count,
    })
}

/// Returns the account's images that run in a cluster or namespace. Does not check permissions.
pub(crate) async fn images_running_in(
    cx: &Context,
    account: &AccountName,
    cluster: Option<String>,
    namespace: Option<String>,
) -> Result<HashSet<Digest>, AppError> {
    let filter = RunningFilter { cluster, namespace, ..RunningFilter::default() };
    let (usages, _) = list_running(cx, account, &filter).await?;
    Ok(usages.into_iter().filter_map(|usage| Some(usage.image?.digest)).collect())
}

/// Returns the current container counts, and the running images that have not been added to the
/// account. Does not check permissions.
pub(crate) async fn count_running_containers(
    cx: &Context,
    account: &AccountName,
) -> Result<(ContainerCounts, Vec<NotAdded>), AppError> {
    let (usages, _) = list_running(cx, account, &RunningFilter::default()).await?;
    let (mut counts, mut not_added) = (ContainerCounts::new(), Vec::new());
    for ImageUsage { image, container_count, tag, digest, .. } in usages {
        match image {
            Some(image) => *counts.entry(image.digest).or_default() += container_count,
            None => not_added.push(NotAdded { name: tag, digest, container_count }),
        }
    }
    Ok((counts, not_added))
}

/// Returns the other names under which an image can be reported: its index's digest, and its tags,
/// which may represent earlier indexes.
fn aliases(image: Option<&Image>) -> Vec<String> {
    let Some(image) = image else { return Vec::new() };
    let tags = image.tags.iter().map(|seen| seen.tag.clone());
    tags.chain([image.parent_digest.to_string()]).collect()
}

fn matches_alias(reported: &str, names: &[String]) -> bool {
    reported.parse::<Digest>().is_ok_and(|digest| {
        names.contains(&digest.to_string()) || names.contains(&state::untagged(&digest))
    })
}

/// The number of running containers by image digest.
pub(crate) type ContainerCounts = HashMap<Digest, u64>;

/// An image's usage on the nodes of one platform, if the platform is known.
type PlatformUsage = (Option<Platform>, ImageUsage);

/// Groups the containers by image and platform. `history` includes the images that have ended.
fn group_by_image(
    contexts: &[ContextReport],
    clusters: &HashMap<String, Machines>,
    history: bool,
    now: Timestamp,
) -> Vec<PlatformUsage> {
    let since = now.plus_ms(-INVENTORY_CURRENT_MS);
    let mut found: BTreeMap<(&str, &str, Option<&Platform>), ImageUsage> = BTreeMap::new();
    for ContextReport { inventory, document } in contexts {
        let machines =
            clusters.get(&inventory.cluster).filter(|_| inventory.runtime == Runtime::Kubernetes);
        let mut nodes: HashMap<&str, &str> = HashMap::new();
        if machines.is_some_and(Machines::is_mixed) {
            nodes.extend(document.pods.iter().map(|it| (it.uid.as_str(), it.node_uid.as_str())));
        }
        let containers = document.containers.iter().map(|it| {
            let node = nodes.get(it.of.as_str()).copied().unwrap_or_default();
            (&it.image_digest, &it.image_tag, node, 1, inventory.last_seen)
        });
        let ended = document.ended.iter().filter(|it| history && it.is_retained(now));
        let ended = ended.map(|it| (&it.image_digest, &it.image_tag, "", 0, it.last_seen));
        for (digest, tag, node, container_count, last_seen) in containers.chain(ended) {
            let platform = machines.and_then(|machines| machines.of(node));
            let key = (digest.as_str(), fallback_name(digest, tag), platform);
            let usage = found.entry(key).or_insert_with(|| ImageUsage {
                digest: digest.clone(),
                tag: tag.clone(),
                locations: Vec::new(),
                container_count: 0,
                is_current: false,
                last_seen: Timestamp(0),
                image: None,
            });
            usage.is_current |= container_count > 0 && last_seen >= since;
            add_containers(usage, inventory, container_count, last_seen);
        }
    }
    found.into_iter().map(|((_, _, platform), usage)| (platform.cloned(), usage)).collect()
}

/// Returns the tag if there is no digest, because only the tag then identifies the image.
fn fallback_name<'a>(digest: &str, tag: &'a str) -> &'a str {
    if digest.is_empty() { tag } else { "" }
}

/// Merges the entries that resolve to the same image, and sorts by descending container count.
fn merge(found: Vec<PlatformUsage>) -> Vec<ImageUsage> {
    let mut merged: BTreeMap<(String, String, Option<Digest>), ImageUsage> = BTreeMap::new();
    for (_, it) in found {
        let image = it.image.as_ref().map(|image| image.digest);
        let key = (it.digest.clone(), fallback_name(&it.digest, &it.tag).to_owned(), image);
        match merged.entry(key) {
            Entry::Vacant(entry) => {
                entry.insert(it);
            }
            Entry::Occupied(entry) => entry.into_mut().absorb(it),
        }
    }
    let mut merged: Vec<ImageUsage> = merged.into_values().collect();
    merged
        .sort_by(|a, b| b.container_count.cmp(&a.container_count).then_with(|| a.tag.cmp(&b.tag)));
    merged
}

impl ImageUsage {
    fn absorb(&mut self, other: Self) {
        self.container_count += other.container_count;
        self.is_current |= other.is_current;
        self.last_seen = self.last_seen.max(other.last_seen);
        self.locations.extend(other.locations);
        self.locations.sort_by(|a, b| a.key().cmp(&b.key()));
        self.locations.dedup_by(|next, kept| {
            let is_same = next.key() == kept.key();
            if is_same {
                kept.container_count += next.container_count;
                kept.last_seen = kept.last_seen.max(next.last_seen);
            }
            is_same
        });
    }
}

fn add_containers(
    usage: &mut ImageUsage,
    inventory: &Inventory,
    container_count: u64,
    last_seen: Timestamp,
) {
    usage.container_count += container_count;
    usage.last_seen = usage.last_seen.max(last_seen);
    let is_same_context = |location: &Location| {
        location.runtime == inventory.runtime
            && location.cluster == inventory.cluster
            && location.namespace == inventory.namespace
    };
    // Contexts are processed in order, so only the last location can match.
    if let Some(location) = usage.locations.last_mut().filter(|location| is_same_context(location))
    {
        location.container_count += container_count;
        return;
    }
    usage.locations.push(Location {
        runtime: inventory.runtime,
        cluster: inventory.cluster.clone(),
        namespace: inventory.namespace.clone(),
        container_count,
        last_seen,
    });
}

impl Location {
    fn key(&self) -> (Runtime, &str, &str) {
        (self.runtime, self.cluster.as_str(), self.namespace.as_str())
    }
}
