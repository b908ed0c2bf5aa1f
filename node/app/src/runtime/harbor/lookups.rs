//! Registry lookups for scans. A lookup outlives Harbor's request. If each request restarted it, a
//! lookup in a slow registry would never finish and would add to the registry's load.

use crate::Context;
use crate::error::AppError;
use crate::limits::{SCAN_LOOKUP_WAIT, SCAN_LOOKUPS_MAX};
use kedge_actors::registries::lookup::ResolvedImage;
use kedge_artifact::digest::Digest;
use kedge_model::scan::Scan;
use kedge_model::tokens::AccountName;
use kedge_state::account::AccountKey;
use quick_cache::sync::Cache;
use std::sync::Arc;
use tokio::sync::{Mutex, watch};
use tokio::task::JoinHandle;
use tokio::time::timeout;

/// The account, digest, `host/repository` and encrypted credentials.
type Key = (AccountName, Digest, String, Vec<u8>);
type LookupResult = Result<Vec<ResolvedImage>, AppError>;
/// Locked by the request that waits for the result.
type Lookup = Arc<Mutex<Option<Task>>>;

/// Aborted once it is neither cached nor awaited, so [`SCAN_LOOKUPS_MAX`] also limits the work.
struct Task(JoinHandle<LookupResult>);

impl Drop for Task {
    fn drop(&mut self) {
        self.0.abort();
    }
}

struct TaskContext {
    /// Dropped before `stop`, so that no task holds the data directory after `cancel_all` returns.
    cx: Context,
    stop: watch::Receiver<bool>,
}

/// This node's lookups whose result no request has consumed.
pub(crate) struct Lookups {
    pending: Cache<Key, Lookup>,
    /// The images of each scanned digest. Inserted after all of them are submitted.
    pub(super) members: Cache<(AccountKey, Digest), Arc<[Digest]>>,
    /// Each task holds a receiver.
    stop: watch::Sender<bool>,
}

impl Default for Lookups {
    fn default() -> Self {
        Self {
            pending: Cache::new(SCAN_LOOKUPS_MAX),
            members: Cache::new(SCAN_LOOKUPS_MAX),
            stop: watch::Sender::new(false),
        }
    }
}

impl Lookups {
    /// Discards a scan's lookup. A new scan must not receive the result of an earlier scan.
    pub(super) fn remove(&self, scan: &Scan) {
        self.pending.remove(&key(scan));
    }

    /// Cancels all lookups and waits for them. The next node that Harbor polls resumes the scan.
    pub(crate) async fn cancel_all(&self) {
        self.stop.send_replace(true);
        self.stop.closed().await;
    }

    fn get_or_insert(&self, scan: &Scan) -> Lookup {
        let Ok(lookup) =
            self.pending.get_or_insert_with(&key(scan), || Ok::<_, !>(Lookup::default()));
        lookup
    }
}

fn key(scan: &Scan) -> Key {
    let repository = format!("{}/{}", scan.host, scan.repository);
    (scan.account.clone(), scan.digest, repository, scan.sealed_login.clone())
}

/// Returns all images of a scan. If a call is canceled, the next call waits for the same lookup.
pub(super) async fn resolve_images(cx: &Context, scan: &Scan) -> LookupResult {
    let lookups = &cx.runtime.scan_lookups;
    let lookup = lookups.get_or_insert(scan);
    let mut slot = lookup.lock().await;
    let task = slot.get_or_insert_with(|| {
        let context = TaskContext { cx: cx.clone(), stop: lookups.stop.subscribe() };
        Task(kedge_task::spawn(run_lookup(context, scan.clone())))
    });
    let result = (&mut task.0).await;
    *slot = None;
    lookups.remove(scan);
    result.map_err(|error| AppError::internal(error.to_string()))?
}

async fn run_lookup(mut context: TaskContext, scan: Scan) -> LookupResult {
    let TaskContext { cx, stop } = &mut context;
    let stopped = async {
        let _ = stop.wait_for(|is_stopped| *is_stopped).await;
    };
    let request = timeout(SCAN_LOOKUP_WAIT, cx.system().registries().resolve_scan(&scan));
    let result = tokio::select! {
        result = request => result.ok(),
        () = stopped => None,
    };
    let Some(result) = result else {
        let text = format!("the request to registry {} timed out", scan.host);
        return Err(AppError::refused(504, "registry_unreachable", text));
    };
    Ok(result?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::sync::Semaphore;

    /// Inserts a lookup that never finishes and holds a permit until it is aborted.
    fn insert_stalled(lookups: &Lookups, number: usize, running: &Arc<Semaphore>) -> Key {
        let permit = Arc::clone(running).try_acquire_owned().unwrap();
        let task = Task(tokio::spawn(async move {
            let _permit = permit;
            std::future::pending::<LookupResult>().await
        }));
        let key = (AccountName::from("acme"), Digest::of(b"index"), number.to_string(), Vec::new());
        lookups.pending.insert(key.clone(), Arc::new(Mutex::new(Some(task))));
        key
    }

    #[tokio::test(start_paused = true)]
    async fn a_removed_lookup_is_aborted_after_its_last_waiter() {
        let (lookups, running) = (Lookups::default(), Arc::new(Semaphore::new(1)));
        let key = insert_stalled(&lookups, 0, &running);
        let waiting = lookups.pending.get(&key).unwrap();
        lookups.pending.remove(&key);
        assert!(timeout(SCAN_LOOKUP_WAIT, running.acquire()).await.is_err());
        drop(waiting);
        assert!(timeout(SCAN_LOOKUP_WAIT, running.acquire()).await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn evicted_lookups_are_aborted() {
        let count = 3 * SCAN_LOOKUPS_MAX;
        let (lookups, running) = (Lookups::default(), Arc::new(Semaphore::new(count)));
        for number in 0..count {
            insert_stalled(&lookups, number, &running);
        }
        let ended = u32::try_from(count - lookups.pending.len()).unwrap();
        assert!(ended > 0);
        assert!(timeout(SCAN_LOOKUP_WAIT, running.acquire_many(ended)).await.is_ok());
    }
}
