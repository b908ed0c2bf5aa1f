//! Images that run, with what is known of them.

use super::ContextReport;
use crate::Context;
use crate::error::AppError;
use crate::identity::Identity;
use crate::limits::{INVENTORY_CURRENT_MS, RUNNING_REUSED};
use crate::runtime::inventory;
use kedge_actors::reports::NotAdded;
use kedge_actors::watches::Machines;
use kedge_artifact::digest::Digest;
use kedge_artifact::image::Platform;
use kedge_artifact::time::Timestamp;
use kedge_cluster::Handle;
use kedge_model::image::Image;
use kedge_model::inventory::{Inventory, Runtime};
use kedge_model::permission::Permission;
use kedge_model::tokens::AccountName;
use kedge_state::row::StateError;
use kedge_state::{image, inventory as state};
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use tokio::time::Instant;

/// An image in use.
#[derive(Debug, Clone)]
pub(crate) struct Running {
    /// Its digest as it was reported: that of the image or of its index. Empty when it is not pulled
    /// yet.
    pub digest: String,
    /// The first name under which it was reported.
    pub tag: String,
    /// Where, by runtime and context.
    pub places: Vec<Place>,
    /// Containers of it, everywhere.
    pub container_count: u64,
    /// Whether a part of a cluster with it was reported lately.
    pub is_current: bool,
    /// When it was last reported.
    pub last_seen: Timestamp,
    /// The image, when the account has it.
    pub image: Option<Box<Image>>,
}

/// A part of a cluster that runs an image.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Place {
    /// What runs it.
    pub runtime: Runtime,
    /// The cluster.
    pub cluster: String,
    /// The namespace; empty for ECS.
    pub namespace: String,
    /// Containers of it there; none when it has ended.
    pub container_count: u64,
    /// When that was last reported.
    pub last_seen: Timestamp,
}

/// Which of them are wanted.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct RunningFilter {
    /// Only in this cluster.
    pub cluster: Option<String>,
    /// Only in this namespace.
    pub namespace: Option<String>,
    /// Only this image.
    pub digest: Option<Digest>,
    /// Also what ran earlier and is not reported any more.
    pub history: bool,
}

/// Images in use, those with the most containers first.
///
/// # Errors
/// 403, or when an inventory cannot be read.
pub(crate) async fn running(
    cx: &Context,
    caller: &Identity,
    filter: &RunningFilter,
) -> Result<Vec<Running>, AppError> {
    cx.allow(caller, Permission::ListRuntimeInventories)?;
    running_of(cx, &caller.account, filter).await
}

async fn running_of(
    cx: &Context,
    account: &AccountName,
    filter: &RunningFilter,
) -> Result<Vec<Running>, AppError> {
    let since = cx.now().plus_ms(-INVENTORY_CURRENT_MS);
    let is_wanted = |it: &Inventory| {
        (filter.history || it.last_seen >= since)
            && filter.cluster.as_ref().is_none_or(|cluster| it.cluster == *cluster)
            && filter.namespace.as_ref().is_none_or(|name| it.namespace == *name)
    };
    let contexts = inventory::contexts_of(cx, account, is_wanted).await?;
    let machines = machines_of(cx, account, &contexts).await?;
    let mut found = gather(&contexts, &machines, filter.history, cx.now());
    if let Some(digest) = filter.digest {
        let image = cx.handle().read(|view| image::brief(view, account, &digest))?;
        let (own, names) = (digest.to_string(), names_of(image.as_ref()));
        found.retain(|(platform, it)| {
            let both = platform.as_ref().zip(image.as_ref());
            let fits = both.is_none_or(|(one, of)| state::is_same_machine(one, &of.platform));
            it.digest == own || (fits && is_among(&it.digest, &names))
        });
    }
    let account = account.clone();
    let look_up = move |handle: &Handle| {
        handle.read(|view| {
            for (platform, running) in &mut found {
                let reported = (running.digest.as_str(), running.tag.as_str());
                let image = state::image_on(view, &account, reported, platform.as_ref())?;
                running.image = image.map(Box::new);
            }
            Ok::<_, StateError>(merge(found))
        })
    };
    cx.read_blocking(look_up).await
}

/// The platforms of the nodes of the Kubernetes clusters that these parts belong to.
async fn machines_of(
    cx: &Context,
    account: &AccountName,
    contexts: &[ContextReport],
) -> Result<HashMap<String, Machines>, AppError> {
    let mut found = HashMap::new();
    for ContextReport { inventory, .. } in contexts {
        if inventory.runtime != Runtime::Kubernetes || found.contains_key(&inventory.cluster) {
            continue;
        }
        let place = (Runtime::Kubernetes, inventory.cluster.as_str(), "");
        let known = cx.handle().read(|view| state::get(view, account, place))?;
        let document = match known {
            Some(known) => inventory::inventory_document(cx, known.document).await?,
            None => Arc::default(),
        };
        let nodes = document.nodes.iter().map(|it| (it.uid.as_str(), &it.labels));
        found.insert(inventory.cluster.clone(), Machines::new(nodes));
    }
    Ok(found)
}

/// How many containers run of each image of the account; nothing for who may not see that.
///
/// # Errors
/// When an inventory cannot be read.
pub(crate) async fn running_counts(
    cx: &Context,
    caller: &Identity,
) -> Result<Arc<Counts>, AppError> {
    if cx.allow(caller, Permission::ListRuntimeInventories).is_err() {
        return Ok(Arc::default());
    }
    let account = &caller.account;
    let known = &cx.runtime.inventories.counts;
    let key = cx.account_key(account)?;
    if let Some((at, counts)) = known.get(&key)
        && at.elapsed() < RUNNING_REUSED
    {
        return Ok(counts);
    }
    let counts = Arc::new(running_counts_of(cx, account).await?.0);
    known.insert(key, (Instant::now(), Arc::clone(&counts)));
    Ok(counts)
}

/// The same as it is now, for who needs no permission; and what runs that the account does not have.
pub(crate) async fn running_counts_of(
    cx: &Context,
    account: &AccountName,
) -> Result<(Counts, Vec<NotAdded>), AppError> {
    let running = running_of(cx, account, &RunningFilter::default()).await?;
    let (mut counts, mut others) = (Counts::new(), Vec::new());
    for Running { image, container_count, tag, digest, .. } in running {
        match image {
            Some(image) => *counts.entry(image.digest).or_default() += container_count,
            None => others.push(NotAdded { name: tag, digest, container_count }),
        }
    }
    Ok((counts, others))
}

/// The names by which an image can be reported beside its digest: that of its index, and its tags,
/// which may stand for earlier indexes.
fn names_of(image: Option<&Image>) -> Vec<String> {
    let Some(image) = image else { return Vec::new() };
    let tags = image.tags.iter().map(|seen| seen.tag.clone());
    tags.chain([image.parent_digest.to_string()]).collect()
}

/// Whether a digest that was reported is one of the names of an image.
fn is_among(reported: &str, names: &[String]) -> bool {
    reported.parse::<Digest>().is_ok_and(|digest| {
        names.contains(&digest.to_string()) || names.contains(&state::untagged(&digest))
    })
}

/// Containers by image.
pub(crate) type Counts = HashMap<Digest, u64>;

/// An image in use on the nodes of one platform, when that is known.
type OnPlatform = (Option<Platform>, Running);

/// The images in these parts of clusters; with `history` also those that have ended there.
fn gather(
    contexts: &[ContextReport],
    clusters: &HashMap<String, Machines>,
    history: bool,
    now: Timestamp,
) -> Vec<OnPlatform> {
    let since = now.plus_ms(-INVENTORY_CURRENT_MS);
    let mut found: BTreeMap<(&str, &str, Option<&Platform>), Running> = BTreeMap::new();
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
        let ended = document.ended.iter().filter(|it| history && it.is_kept(now));
        let ended = ended.map(|it| (&it.image_digest, &it.image_tag, "", 0, it.last_seen));
        for (digest, tag, node, container_count, last_seen) in containers.chain(ended) {
            let platform = machines.and_then(|machines| machines.of(node));
            let key = (digest.as_str(), name(digest, tag), platform);
            let running = found.entry(key).or_insert_with(|| Running {
                digest: digest.clone(),
                tag: tag.clone(),
                places: Vec::new(),
                container_count: 0,
                is_current: false,
                last_seen: Timestamp(0),
                image: None,
            });
            running.is_current |= container_count > 0 && last_seen >= since;
            count(running, inventory, container_count, last_seen);
        }
    }
    found.into_iter().map(|((_, _, platform), running)| (platform.cloned(), running)).collect()
}

/// What tells images apart beside their digest: without one the name is all there is.
fn name<'a>(digest: &str, tag: &'a str) -> &'a str {
    if digest.is_empty() { tag } else { "" }
}

/// Makes one of what is the same image on several platforms; those with the most containers first.
fn merge(found: Vec<OnPlatform>) -> Vec<Running> {
    let mut merged: BTreeMap<(String, String, Option<Digest>), Running> = BTreeMap::new();
    for (_, it) in found {
        let image = it.image.as_ref().map(|image| image.digest);
        let key = (it.digest.clone(), name(&it.digest, &it.tag).to_owned(), image);
        match merged.entry(key) {
            Entry::Vacant(entry) => {
                entry.insert(it);
            }
            Entry::Occupied(entry) => entry.into_mut().absorb(it),
        }
    }
    let mut merged: Vec<Running> = merged.into_values().collect();
    merged.sort_by_key(|it| (std::cmp::Reverse(it.container_count), it.tag.clone()));
    merged
}

impl Running {
    fn absorb(&mut self, other: Self) {
        self.container_count += other.container_count;
        self.is_current |= other.is_current;
        self.last_seen = self.last_seen.max(other.last_seen);
        self.places.extend(other.places);
        self.places.sort_by(|a, b| a.key().cmp(&b.key()));
        self.places.dedup_by(|next, kept| {
            let is_same = next.key() == kept.key();
            if is_same {
                kept.container_count += next.container_count;
                kept.last_seen = kept.last_seen.max(next.last_seen);
            }
            is_same
        });
    }
}

fn count(running: &mut Running, inventory: &Inventory, container_count: u64, last_seen: Timestamp) {
    running.container_count += container_count;
    running.last_seen = running.last_seen.max(last_seen);
    let is_here = |place: &Place| {
        place.runtime == inventory.runtime
            && place.cluster == inventory.cluster
            && place.namespace == inventory.namespace
    };
    // Contexts come one after the other.
    if let Some(place) = running.places.last_mut().filter(|place| is_here(place)) {
        place.container_count += container_count;
        return;
    }
    running.places.push(Place {
        runtime: inventory.runtime,
        cluster: inventory.cluster.clone(),
        namespace: inventory.namespace.clone(),
        container_count,
        last_seen,
    });
}

impl Place {
    fn key(&self) -> (Runtime, &str, &str) {
        (self.runtime, self.cluster.as_str(), self.namespace.as_str())
    }

    /// Its name in the contract.
    pub(crate) fn context(&self) -> String {
        match self.namespace.as_str() {
            "" => self.cluster.clone(),
            namespace => format!("{}/{namespace}", self.cluster),
        }
    }
}
