//! Questions to the registry about a scan. They go on when Harbor's request has no more time: begun anew
//! with each request, they would never get an answer from a slow registry, and make it slower.

use crate::Context;
use crate::error::AppError;
use crate::limits::{SCAN_LOOKUP_WAIT, SCAN_LOOKUPS_MAX};
use kedge_actors::registries::lookup::ResolvedImage;
use kedge_artifact::digest::Digest;
use kedge_model::scan::Scan;
use kedge_model::tokens::AccountName;
use kedge_state::account::AccountKey;
use quick_cache::sync::Cache;
use std::convert::Infallible;
use std::sync::Arc;
use tokio::sync::{Mutex, watch};
use tokio::task::JoinHandle;
use tokio::time::timeout;

/// Who asks for what, where, and with which sealed login.
type Key = (AccountName, Digest, String, Vec<u8>);
type Found = Result<Vec<ResolvedImage>, AppError>;
/// Held by the request that waits for the answer.
type Lookup = Arc<Mutex<Option<Task>>>;

/// It ends when it is neither kept nor waited for, so [`SCAN_LOOKUPS_MAX`] bounds the work, too.
struct Task(JoinHandle<Found>);

impl Drop for Task {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// What a task holds.
struct Asking {
    /// Dropped before `stop`: [`Lookups::end`] promises that nothing holds the data folder any more.
    cx: Context,
    stop: watch::Receiver<bool>,
}

/// The lookups of this node whose answer no request has taken yet.
pub(crate) struct Lookups {
    open: Cache<Key, Lookup>,
    /// The images behind a scanned digest, once all of them are submitted.
    pub(super) members: Cache<(AccountKey, Digest), Arc<[Digest]>>,
    /// Each task has a receiver.
    stop: watch::Sender<bool>,
}

impl Default for Lookups {
    fn default() -> Self {
        Self {
            open: Cache::new(SCAN_LOOKUPS_MAX),
            members: Cache::new(SCAN_LOOKUPS_MAX),
            stop: watch::Sender::new(false),
        }
    }
}

impl Lookups {
    /// A scan that begins must not get the answer that an earlier one left behind.
    pub(super) fn forget(&self, scan: &Scan) {
        self.open.remove(&key(scan));
    }

    /// Ends all lookups, and waits for that. The next node that is asked for the report goes on.
    pub(crate) async fn end(&self) {
        self.stop.send_replace(true);
        self.stop.closed().await;
    }

    fn of(&self, scan: &Scan) -> Lookup {
        let Ok(lookup) =
            self.open.get_or_insert_with(&key(scan), || Ok::<_, Infallible>(Lookup::default()));
        lookup
    }
}

fn key(scan: &Scan) -> Key {
    let place = format!("{}/{}", scan.host, scan.repository);
    (scan.account.clone(), scan.digest, place, scan.sealed_login.clone())
}

/// Every image that a scan is about. When a call is dropped, the next one waits for the same lookup.
pub(super) async fn look_up_scan(cx: &Context, scan: &Scan) -> Found {
    let lookups = &cx.runtime.scan_lookups;
    let lookup = lookups.of(scan);
    let mut held = lookup.lock().await;
    let task = held.get_or_insert_with(|| {
        let asking = Asking { cx: cx.clone(), stop: lookups.stop.subscribe() };
        Task(kedge_task::spawn(ask(asking, scan.clone())))
    });
    let found = (&mut task.0).await;
    *held = None;
    lookups.forget(scan);
    found.map_err(|error| AppError::internal(error.to_string()))?
}

async fn ask(mut held: Asking, scan: Scan) -> Found {
    let Asking { cx, stop } = &mut held;
    let stopped = async {
        let _ = stop.wait_for(|is_stopped| *is_stopped).await;
    };
    let asking = timeout(SCAN_LOOKUP_WAIT, cx.system().registries().resolve_scan(&scan));
    let found = tokio::select! {
        found = asking => found.ok(),
        () = stopped => None,
    };
    let Some(found) = found else {
        let text = format!("the request to registry {} timed out", scan.host);
        return Err(AppError::refused(504, "registry_unreachable", text));
    };
    Ok(found?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::sync::Semaphore;

    /// Keeps a lookup that gets no answer, and has a permit while it runs.
    fn begin(lookups: &Lookups, number: usize, running: &Arc<Semaphore>) -> Key {
        let permit = Arc::clone(running).try_acquire_owned().unwrap();
        let task = Task(tokio::spawn(async move {
            let _permit = permit;
            std::future::pending::<Found>().await
        }));
        let key = (AccountName::from("acme"), Digest::of(b"index"), number.to_string(), Vec::new());
        lookups.open.insert(key.clone(), Arc::new(Mutex::new(Some(task))));
        key
    }

    #[tokio::test(start_paused = true)]
    async fn a_forgotten_lookup_ends_when_nobody_waits_for_it() {
        let (lookups, running) = (Lookups::default(), Arc::new(Semaphore::new(1)));
        let key = begin(&lookups, 0, &running);
        let waiting = lookups.open.get(&key).unwrap();
        lookups.open.remove(&key);
        assert!(timeout(SCAN_LOOKUP_WAIT, running.acquire()).await.is_err());
        drop(waiting);
        assert!(timeout(SCAN_LOOKUP_WAIT, running.acquire()).await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn lookups_that_have_no_room_end() {
        let count = 3 * SCAN_LOOKUPS_MAX;
        let (lookups, running) = (Lookups::default(), Arc::new(Semaphore::new(count)));
        for number in 0..count {
            begin(&lookups, number, &running);
        }
        let ended = u32::try_from(count - lookups.open.len()).unwrap();
        assert!(ended > 0);
        assert!(timeout(SCAN_LOOKUP_WAIT, running.acquire_many(ended)).await.is_ok());
    }
}
