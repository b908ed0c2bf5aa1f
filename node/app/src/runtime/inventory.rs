//! What runs: reports of agents, and what is asked of them.
//!
//! A namespace, or an ECS cluster, is one row and one document. An agent says the same again every few
//! minutes; as long as nothing changes only the time in the row does.

mod analysis;
pub(crate) mod anchore;
mod document;
mod ended;
pub(crate) mod kedge;
pub(crate) mod running;

pub(crate) use analysis::RunningAnalysis;
pub(crate) use document::{Container, Document, Namespace, Node, Pod, Service, Task};
pub(crate) use ended::Ended;
pub(crate) use running::{Counts, Place, Running, RunningFilter};

use crate::Context;
use crate::error::AppError;
use crate::identity::Identity;
use crate::limits::{ACCOUNTS_COUNTED_MAX, INVENTORY_DOCUMENTS_CACHED, NODE_FORGOTTEN_H};
use kedge_artifact::digest::Digest;
use kedge_model::command::{Command, entities};
use kedge_model::inventory::{Change, Inventory, Part};
use kedge_model::limits::INVENTORY_PARTS_MAX;
use kedge_model::permission::Permission;
use kedge_model::tokens::AccountName;
use kedge_state::account::AccountKey;
use kedge_state::inventory as state;
use quick_cache::sync::Cache;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::time::Instant;

pub(crate) use kedge_model::inventory::Runtime;

/// What was read lately.
pub(crate) struct Documents {
    /// They never change.
    documents: Cache<Digest, Arc<Document>>,
    /// Containers by image, and when they were counted.
    counts: Cache<AccountKey, (Instant, Arc<running::Counts>)>,
}

impl Default for Documents {
    fn default() -> Self {
        let counts = Cache::new(ACCOUNTS_COUNTED_MAX);
        Self { documents: Cache::new(INVENTORY_DOCUMENTS_CACHED), counts }
    }
}

/// What is known of a part of a cluster.
#[derive(Debug, Clone)]
pub(crate) struct ContextReport {
    /// The row.
    pub inventory: Inventory,
    /// What was reported.
    pub document: Arc<Document>,
}

impl ContextReport {
    /// Its name in the contract: `CLUSTER/NAMESPACE`, or the cluster.
    pub(crate) fn name(&self) -> String {
        name(&self.inventory)
    }
}

fn name(inventory: &Inventory) -> String {
    let Inventory { cluster, namespace, .. } = inventory;
    if namespace.is_empty() { cluster.clone() } else { format!("{cluster}/{namespace}") }
}

fn change(change: Change) -> Command {
    Command::Entity(Box::new(entities::Change::Inventory(change)))
}

const HOUR_MS: i64 = 3_600_000;

/// Takes a report about some namespaces of a Kubernetes cluster. Others stay as they are.
///
/// # Errors
/// 400 for a report that makes no sense, 403.
pub(crate) async fn report_kubernetes(
    cx: &Context,
    caller: &Identity,
    cluster: &str,
    reported: Document,
    namespaces: Vec<Namespace>,
) -> Result<(), AppError> {
    cx.allow(caller, Permission::SyncInventory)?;
    let hour = cx.now().0 / HOUR_MS;
    let mut parts = document::by_namespace(reported, namespaces);
    // Nodes are of no namespace, and a report names those only that have something to do with it.
    if let Some(shared) = parts.get_mut("") {
        let place = (Runtime::Kubernetes, cluster, "");
        let known = cx.handle().read(|view| state::get(view, &caller.account, place))?;
        let known = match known {
            Some(known) => Some(inventory_document(cx, known.document).await?),
            None => None,
        };
        shared.merge_nodes(known.as_deref(), hour, NODE_FORGOTTEN_H);
    }
    ended::carry_ended(cx, &caller.account, Runtime::Kubernetes, cluster, &mut parts).await?;
    store_report(cx, caller, Runtime::Kubernetes, cluster, parts).await
}

/// Takes a report about an ECS cluster, whole.
///
/// # Errors
/// 400 for a report that makes no sense, 403.
pub(crate) async fn report_ecs(
    cx: &Context,
    caller: &Identity,
    cluster: &str,
    reported: Document,
) -> Result<(), AppError> {
    cx.allow(caller, Permission::SyncInventory)?;
    let mut parts = BTreeMap::from([(String::new(), reported)]);
    ended::carry_ended(cx, &caller.account, Runtime::Ecs, cluster, &mut parts).await?;
    store_report(cx, caller, Runtime::Ecs, cluster, parts).await
}

async fn store_report(
    cx: &Context,
    caller: &Identity,
    runtime: Runtime,
    cluster: &str,
    documents: BTreeMap<String, Document>,
) -> Result<(), AppError> {
    let mut parts = Vec::with_capacity(documents.len());
    for (namespace, document) in documents {
        let container_count = u32::try_from(document.containers.len()).unwrap_or(u32::MAX);
        let bytes = crate::blocking(move || document.write()).await?;
        let bytes = bytes.map_err(|error| AppError::internal(error.to_string()))?;
        let document = cx.system().put_document(bytes).await?;
        parts.push(Part { namespace, document, container_count });
    }
    for parts in parts.chunks(INVENTORY_PARTS_MAX) {
        let report = Change::Report {
            account: caller.account.clone(),
            runtime,
            cluster: cluster.to_owned(),
            parts: parts.to_vec(),
        };
        cx.propose(caller.caller(), change(report)).await?;
    }
    analysis::look_at_running(cx);
    Ok(())
}

async fn inventory_document(cx: &Context, digest: Digest) -> Result<Arc<Document>, AppError> {
    let documents = &cx.runtime.inventories.documents;
    if let Some(known) = documents.get(&digest) {
        return Ok(known);
    }
    let bytes = cx.system().get_document(digest).await?;
    let read = crate::blocking(move || Document::read(&bytes)).await?;
    let read = read.map_err(|error| AppError::internal(format!("inventory: {error}")))?;
    let read = Arc::new(read);
    documents.insert(digest, Arc::clone(&read));
    Ok(read)
}

async fn inventories(cx: &Context, account: &AccountName) -> Result<Vec<Inventory>, AppError> {
    let account = account.clone();
    cx.read_blocking(move |handle| handle.read(|view| state::list(view, &account))).await
}

/// What is known to run, or to have run, by runtime, cluster and namespace.
///
/// # Errors
/// 403, or when a document cannot be read.
pub(crate) async fn contexts(
    cx: &Context,
    caller: &Identity,
    permission: Permission,
    is_wanted: impl Fn(&Inventory) -> bool + Send,
) -> Result<Vec<ContextReport>, AppError> {
    cx.allow(caller, permission)?;
    contexts_of(cx, &caller.account, is_wanted).await
}

async fn contexts_of(
    cx: &Context,
    account: &AccountName,
    is_wanted: impl Fn(&Inventory) -> bool + Send,
) -> Result<Vec<ContextReport>, AppError> {
    let mut found = Vec::new();
    for inventory in inventories(cx, account).await? {
        if is_wanted(&inventory) {
            let document = inventory_document(cx, inventory.document).await?;
            found.push(ContextReport { inventory, document });
        }
    }
    Ok(found)
}

/// Deletes what is known of a context, or of one image there.
///
/// # Errors
/// 403, 404.
pub(crate) async fn delete_context(
    cx: &Context,
    caller: &Identity,
    runtime: Runtime,
    context: &str,
    image: Option<&str>,
) -> Result<(), AppError> {
    cx.allow(caller, Permission::DeleteInventory)?;
    let known = inventories(cx, &caller.account).await?;
    let found = known.into_iter().find(|it| it.runtime == runtime && name(it) == context);
    let Some(inventory) = found else {
        return Err(AppError::not_found("inventory_not_found", "inventory context not found"));
    };
    let Inventory { account, cluster, namespace, .. } = inventory.clone();
    let Some(image) = image else {
        let namespace = Some(namespace);
        let delete = Change::Delete { account, runtime, cluster, namespace };
        return cx.propose(caller.caller(), change(delete)).await.map(drop);
    };
    let mut document = (*inventory_document(cx, inventory.document).await?).clone();
    document.containers.retain(|container| container.image_digest != image);
    document.ended.retain(|ended| ended.image_digest != image);
    let documents = BTreeMap::from([(namespace, document)]);
    store_report(cx, caller, runtime, &cluster, documents).await
}

/// Deletes what is known of the namespaces of a Kubernetes cluster, or of all.
///
/// # Errors
/// 403.
pub(crate) async fn delete_namespaces(
    cx: &Context,
    caller: &Identity,
    cluster: Option<&str>,
) -> Result<(), AppError> {
    cx.allow(caller, Permission::DeleteKubernetesNamespaces)?;
    let is_meant = |it: &Inventory| {
        it.runtime == Runtime::Kubernetes && cluster.is_none_or(|name| it.cluster == name)
    };
    for inventory in inventories(cx, &caller.account).await?.into_iter().filter(is_meant) {
        let Inventory { account, runtime, cluster, namespace, .. } = inventory;
        let namespace = Some(namespace);
        let delete = Change::Delete { account, runtime, cluster, namespace };
        cx.propose(caller.caller(), change(delete)).await?;
    }
    Ok(())
}
