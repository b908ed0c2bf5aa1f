//! The runtime inventory: the containers that agents report from Kubernetes and ECS.
//!
//! A *context* is a Kubernetes namespace or an ECS cluster. Each has one row and one `document`.
//! Agents report every few minutes, and an unchanged report updates only the row's timestamp.
//! `ended` keeps the history of images across reports, `running` aggregates the documents by
//! image, and `owners` by workload. `declared` has the images that workloads need but do not run.
//! `clusters` finds the clusters whose inventory is outdated or incomplete.

pub(super) mod anchore;
pub(crate) mod clusters;
mod declared;
mod document;
mod ended;
pub(super) mod kedge;
pub(super) mod owners;
pub(crate) mod running;
mod slots;

use crate::Context;
use crate::blocking;
use crate::error::AppError;
use crate::identity::Identity;
use crate::limits::INVENTORY_CURRENT_MS;
use crate::limits::{ACCOUNTS_COUNTED_MAX, INVENTORY_DOCUMENTS_CACHED};
use crate::reuse::Reused;
use document::Document;
use kedge_actors::estate::finding_list::Namespace;
use kedge_actors::watches::ANALYZE_RUNNING;
use kedge_artifact::digest::Digest;
use kedge_model::inventory::{Change, Inventory, Part, Runtime};
use kedge_model::limits::INVENTORY_PARTS_MAX;
use kedge_model::tokens::AccountName;
use kedge_state::account::AccountKey;
use kedge_state::inventory as state;
use quick_cache::sync::Cache;
use std::collections::BTreeMap;
use std::sync::Arc;

pub(super) struct Caches {
    /// Entries never expire, because documents are immutable.
    documents: Cache<Digest, Arc<Document>>,
    /// Each account's running images.
    counts: Reused<running::CachedPlacement>,
    /// Each account's workloads, which are valid as long as these entries of `counts`.
    workloads: Cache<AccountKey, (Arc<running::ContainerCounts>, Arc<owners::Fleet>)>,
}

impl Default for Caches {
    fn default() -> Self {
        Self {
            documents: Cache::new(INVENTORY_DOCUMENTS_CACHED),
            counts: Reused::default(),
            workloads: Cache::new(ACCOUNTS_COUNTED_MAX),
        }
    }
}

/// A context's row and its latest document.
#[derive(Debug, Clone)]
struct ContextReport {
    inventory: Inventory,
    document: Arc<Document>,
}

impl ContextReport {
    fn name(&self) -> String {
        context_name(&self.inventory)
    }

    fn namespace(&self, is_running: bool) -> Namespace {
        let labels = self.document.namespace.as_ref().map(|namespace| namespace.labels.clone());
        Namespace {
            cluster: self.inventory.cluster.clone(),
            name: self.inventory.namespace.clone(),
            labels: labels.unwrap_or_default(),
            is_running,
        }
    }
}

/// Returns a context's name in the API contract: `CLUSTER/NAMESPACE`, or only the cluster.
fn context_name(inventory: &Inventory) -> String {
    let Inventory { cluster, namespace, .. } = inventory;
    if namespace.is_empty() { cluster.clone() } else { format!("{cluster}/{namespace}") }
}

/// Replaces the documents of these namespaces. The cluster's other namespaces are unchanged.
async fn store_report(
    cx: &Context,
    caller: &Identity,
    runtime: Runtime,
    cluster: &str,
    documents: BTreeMap<String, Document>,
) -> Result<(), AppError> {
    let mut parts = Vec::with_capacity(documents.len());
    for (namespace, document) in documents {
        parts.push(store_part(cx, namespace, document).await?);
    }
    for parts in parts.chunks(INVENTORY_PARTS_MAX) {
        let report = Change::Report {
            account: caller.account.clone(),
            runtime,
            cluster: cluster.to_owned(),
            parts: parts.to_vec(),
        };
        cx.propose(caller.caller(), report.into()).await?;
    }
    trigger_analysis(cx);
    Ok(())
}

async fn store_part(cx: &Context, namespace: String, document: Document) -> Result<Part, AppError> {
    let container_count = u32::try_from(document.containers.len()).unwrap_or(u32::MAX);
    let bytes = blocking(move || document.encode()).await?;
    let bytes = bytes.map_err(|error| AppError::internal(error.to_string()))?;

    let document = cx.system().put_document(bytes).await?;
    Ok(Part { namespace, document, container_count })
}

/// Starts the task that submits running images for analysis. This takes effect only on the leader.
/// Otherwise, the task runs at its next interval.
fn trigger_analysis(cx: &Context) {
    cx.system().tasks().run_now(ANALYZE_RUNNING);
}

async fn load_document(cx: &Context, digest: Digest) -> Result<Arc<Document>, AppError> {
    let documents = &cx.runtime.inventories.documents;
    if let Some(cached) = documents.get(&digest) {
        return Ok(cached);
    }
    let bytes = cx.system().get_document(digest).await?;
    let document = blocking(move || Document::decode(&bytes)).await?;
    let document = document.map_err(|error| AppError::internal(format!("inventory: {error}")))?;
    let document = Arc::new(document);
    documents.insert(digest, Arc::clone(&document));
    Ok(document)
}

async fn list_inventories(cx: &Context, account: &AccountName) -> Result<Vec<Inventory>, AppError> {
    let account = account.clone();
    cx.read_blocking(move |handle| handle.read(|view| state::list(view, &account))).await
}

/// Loads the matching contexts, ordered by runtime, cluster and namespace.
async fn load_contexts(
    cx: &Context,
    account: &AccountName,
    filter: impl Fn(&Inventory) -> bool + Send,
) -> Result<Vec<ContextReport>, AppError> {
    let mut contexts = Vec::new();
    for inventory in list_inventories(cx, account).await? {
        if filter(&inventory) {
            let document = load_document(cx, inventory.document).await?;
            contexts.push(ContextReport { inventory, document });
        }
    }
    Ok(contexts)
}

struct ReadableContexts {
    reports: Vec<ContextReport>,
    /// Contexts whose document is lost. As with an outdated report, their containers are unknown.
    lost_count: usize,
}

/// Loads the contexts that were reported recently.
async fn load_current_contexts(
    cx: &Context,
    account: &AccountName,
) -> Result<ReadableContexts, AppError> {
    let since = cx.now().plus_ms(-INVENTORY_CURRENT_MS);
    load_readable_contexts(cx, account, |it| it.last_seen >= since).await
}

async fn load_readable_contexts(
    cx: &Context,
    account: &AccountName,
    filter: impl Fn(&Inventory) -> bool + Send,
) -> Result<ReadableContexts, AppError> {
    let mut contexts = ReadableContexts { reports: Vec::new(), lost_count: 0 };

    for inventory in list_inventories(cx, account).await? {
        if filter(&inventory) {
            match load_unless_lost(cx, inventory.document).await? {
                Some(document) => contexts.reports.push(ContextReport { inventory, document }),
                None => contexts.lost_count += 1,
            }
        }
    }
    Ok(contexts)
}

async fn load_unless_lost(cx: &Context, digest: Digest) -> Result<Option<Arc<Document>>, AppError> {
    match load_document(cx, digest).await {
        Err(AppError::Fault(fault)) if fault.is_lost_document() => Ok(None),
        loaded => loaded.map(Some),
    }
}
