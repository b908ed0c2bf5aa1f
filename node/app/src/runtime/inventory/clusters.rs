//! The last report of each cluster. It stays valid while the cluster is *silent*, because the end of
//! reports does not show that anything has stopped running.

use super::declared::declared_and_run;
use super::running::load_node_platforms;
use super::{ContextReport, list_inventories, load_unless_lost};
use crate::Context;
use crate::error::AppError;
use crate::limits::{INVENTORY_CLUSTERS_LISTED_MAX, INVENTORY_CURRENT_MS};
use crate::system::diagnosis::{Finding, Level};
use kedge_actors::accounts;
use kedge_actors::estate::finding_list::Namespaces;
use kedge_actors::usage::Recency;
use kedge_actors::watches::Machines;
use kedge_cluster::{Handle, ReadSet};
use kedge_model::inventory::{Inventory, Runtime};
use kedge_model::tokens::AccountName;
use kedge_state::inventory as state;
use kedge_state::row::StateError;
use kedge_storage::kv::View;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

const CHECK: &str = "inventory";

/// What an agent reads from some kinds, and the consequence if it cannot.
const TEMPLATES: (&str, &str) = ("pod templates", "the images of idle workloads may be missing");
const ROUTES: (&str, &str) = ("routes", "no workload counts as internal");

/// Returns the contexts of each cluster, without the namespaces that its later reports omit.
async fn last_reports(
    cx: &Context,
    account: &AccountName,
) -> Result<Vec<Vec<Inventory>>, AppError> {
    let inventories = list_inventories(cx, account).await?;
    let clusters = inventories.chunk_by(|a, b| a.runtime == b.runtime && a.cluster == b.cluster);

    let reports = clusters.map(|contexts| {
        let last_seen = contexts.iter().map(|context| context.last_seen).max().unwrap_or_default();
        let recency = |context: &Inventory| Recency::new(context.last_seen, last_seen, cx.now());
        contexts.iter().filter(|it| !matches!(recency(it), Recency::Omitted(_))).cloned().collect()
    });
    Ok(reports.collect())
}

/// Returns the namespaces that ran each image and still declare it, or ran it when their cluster went
/// silent. Also returns the number of containers that were read for this.
pub(super) async fn idle_namespaces(
    cx: &Context,
    account: &AccountName,
    images: ReadSet,
) -> Result<(Namespaces, usize), AppError> {
    let since = cx.now().plus_ms(-INVENTORY_CURRENT_MS);
    let mut contexts = Vec::new();
    for inventory in last_reports(cx, account).await?.concat() {
        if let Some(document) = load_unless_lost(cx, inventory.document).await? {
            contexts.push(ContextReport { inventory, document });
        }
    }
    let machines = load_node_platforms(cx, account, &contexts).await?;

    let account = account.clone();
    let resolve = move |handle: &Handle| {
        let mut container_count = 0;
        let mut by_name: HashMap<_, Vec<_>> = HashMap::new();
        for context @ ContextReport { inventory, document } in &contexts {
            let silent = if inventory.last_seen < since { &document.containers[..] } else { &[] };
            container_count += silent.len() + document.declared.len();

            let silent = silent.iter().map(|it| (&*it.image_digest, &*it.image_tag));
            let declared =
                declared_and_run(document).into_iter().map(|(tag, digest)| (digest, tag));
            let namespace = Arc::new(context.namespace(false));
            let platforms =
                machines.get(&inventory.cluster).map_or(vec![None], Machines::platforms);
            for name in silent.chain(declared).collect::<HashSet<_>>() {
                for platform in &platforms {
                    by_name.entry((name, *platform)).or_default().push(Arc::clone(&namespace));
                }
            }
        }

        let mut by_image = Namespaces::new();
        for ((name, platform), namespaces) in by_name {
            let look_up = |view: &dyn View| state::image_on(view, &account, name, platform);
            if let Some(image) = handle.read(|view| images.record(view, look_up))? {
                by_image.entry(image.digest).or_default().extend(namespaces);
            }
        }
        Ok::<_, StateError>((by_image, container_count))
    };
    cx.read_blocking(resolve).await
}

/// The check of `doctor` for silent clusters, and for agents that cannot read all workloads.
pub(crate) async fn check(cx: &Context) -> Vec<Finding> {
    let mut findings = check_accounts(cx).await.unwrap_or_else(|error| {
        let message = format!("the inventory was not checked: {error}");
        vec![Finding::new(Level::Warn, CHECK, message, "check the node's log")]
    });

    if findings.len() > INVENTORY_CLUSTERS_LISTED_MAX {
        let count = findings.split_off(INVENTORY_CLUSTERS_LISTED_MAX).len();
        let message = format!("more clusters with an outdated or incomplete inventory: {count}");
        findings.push(Finding::new(Level::Warn, CHECK, message, "fix the listed clusters first"));
    }
    findings
}

async fn check_accounts(cx: &Context) -> Result<Vec<Finding>, AppError> {
    let mut findings = Vec::new();
    for account in accounts::enabled(cx.handle())? {
        for contexts in last_reports(cx, &account).await? {
            // Of equal times, the last one wins, so this is a namespace if the report had one.
            let Some(newest) = contexts.iter().max_by_key(|it| it.last_seen) else { continue };

            if newest.last_seen < cx.now().plus_ms(-INVENTORY_CURRENT_MS) {
                findings.push(silent_cluster(newest));
            } else if let Some(document) = load_unless_lost(cx, newest.document).await? {
                let routes = document.routing.as_ref().map(|routing| &*routing.unreadable_kinds);
                findings.extend(unreadable_kinds(newest, &document.unreadable_kinds, TEMPLATES));
                findings.extend(unreadable_kinds(newest, routes.unwrap_or_default(), ROUTES));
            }
        }
    }
    Ok(findings)
}

fn silent_cluster(Inventory { account, runtime, cluster, last_seen, .. }: &Inventory) -> Finding {
    let message = format!(
        "cluster {cluster} of account {account} has not reported since {last_seen}; its last report \
         keeps images in use until its inventory is deleted"
    );
    let arguments = match runtime {
        Runtime::Kubernetes => "CLUSTER",
        Runtime::Ecs => "--type ecs --inventory-context ARN",
    };
    let advice = format!(
        "check the agent; if the cluster no longer exists: kedgectl inventory delete {arguments} \
         --account {account}"
    );
    Finding::new(Level::Warn, CHECK, message, advice)
}

fn unreadable_kinds(
    Inventory { account, cluster, .. }: &Inventory,
    kinds: &[String],
    (content, consequence): (&str, &str),
) -> Option<Finding> {
    if kinds.is_empty() {
        return None;
    }

    let message = format!(
        "the agent of cluster {cluster} of account {account} cannot read the {content} of {}; \
         {consequence}",
        kinds.join(", ")
    );
    let advice = "allow list and watch for these kinds in the agent's ClusterRole; see \
                  docs/reference/kubernetes.md";
    Some(Finding::new(Level::Warn, CHECK, message, advice))
}
