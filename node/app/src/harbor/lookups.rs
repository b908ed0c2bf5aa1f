//! Questions to the registry about a scan. They go on when Harbor's request has no more time: begun anew
//! with each request, they would never get an answer from a slow registry, and make it slower.

use crate::App;
use crate::error::AppError;
use crate::limits::{SCAN_LOOKUP_WAIT, SCAN_LOOKUPS_MAX};
use kedge_actors::registries::lookup::ResolvedImage;
use kedge_artifact::digest::Digest;
use kedge_model::scan::Scan;
use kedge_model::tokens::AccountName;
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
type Lookup = Arc<Mutex<Option<JoinHandle<Found>>>>;

/// The lookups of this node whose answer no request has taken yet.
pub(crate) struct Lookups {
    open: Cache<Key, Lookup>,
    /// Each task has a receiver.
    stop: watch::Sender<bool>,
}

impl Default for Lookups {
    fn default() -> Self {
        Self { open: Cache::new(SCAN_LOOKUPS_MAX), stop: watch::Sender::new(false) }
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

impl App {
    /// Every image that a scan is about. When a call is dropped, the next one waits for the same lookup.
    pub(super) async fn look_up_scan(&self, scan: &Scan) -> Found {
        let lookups = &self.inner.scan_lookups;
        let lookup = lookups.of(scan);
        let mut held = lookup.lock().await;
        let task = held.get_or_insert_with(|| {
            tokio::spawn(ask(self.clone(), scan.clone(), lookups.stop.subscribe()))
        });
        let found = task.await;
        *held = None;
        lookups.forget(scan);
        found.map_err(|error| AppError::internal(error.to_string()))?
    }
}

async fn ask(app: App, scan: Scan, mut stop: watch::Receiver<bool>) -> Found {
    let stopped = async {
        let _ = stop.wait_for(|is_stopped| *is_stopped).await;
    };
    let asking = timeout(SCAN_LOOKUP_WAIT, app.system().registries().resolve_scan(&scan));
    let found = tokio::select! {
        found = asking => found.ok(),
        () = stopped => None,
    };
    // Before `stop`: `Lookups::end` promises that nothing holds the data folder any more.
    drop(app);
    let Some(found) = found else {
        let text = format!("registry {} did not answer in time (SCAN_LOOKUP_WAIT)", scan.host);
        return Err(AppError::refused(504, "registry_unreachable", text));
    };
    Ok(found?)
}
