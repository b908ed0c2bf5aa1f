//! Watches poll registries for new and changed tags, and add their images automatically.
//!
//! On the leader, one actor for each registry (`poller`) runs the checks (`list`, `check`). It owns
//! its schedule (`agenda`, `schedule`), which derives from the state (`plan`), names and the clock, so
//! a restarted actor or a new leader continues it. A stored failure stays until the repository's tags
//! have been read again (`failures`). Observed digests are stored in the state, which accepts each
//! change once. A push notification (`push`) is handled by the node that receives it.

pub(crate) mod actors;
mod agenda;
mod artifacts;
mod budget;
mod check;
pub mod choice;
mod failures;
mod list;
mod machines;
mod plan;
mod poller;
mod preview;
mod push;
mod references;
mod running;
mod schedule;

pub use machines::Machines;
pub(crate) use machines::node_platform;
pub use preview::Preview;
pub use push::{Push, PushOutcome};
pub use references::RunningInputs;
pub use running::{ANALYZE_RUNNING, RunningAnalysis};

use crate::limits::{PUSHES_MAX, RUNNING_ACCOUNTS_CACHED_MAX};
use crate::registries::lookup::Registries;
use crate::runtime::fault::Fault;
use crate::runtime::shared::Shared;
use agenda::Item;
use kedge_artifact::image::Platform;
use kedge_model::command::{Command, Response, entities};
use kedge_model::subscription::{Answer, Change, WatchedTag};
use kedge_model::tokens::AccountName;
use kedge_state::row::StateError;
use kedge_state::subscription;
use parking_lot::Mutex;
use quick_cache::sync::Cache;
use std::sync::{Arc, OnceLock};
use tokio::sync::Semaphore;

/// Defaults for automatically added images.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Defaults {
    /// The platform to select from an image index.
    pub platform: Platform,
    /// Maximum compressed image size; 0 for no limit.
    pub image_bytes_max: u64,
}

/// The operations on watches that actors and handlers share. Cheap to share.
pub struct Watches {
    shared: Arc<Shared>,
    registries: Arc<Registries>,
    defaults: OnceLock<Defaults>,
    plans: Mutex<Arc<plan::Plans>>,
    pushes: Arc<Semaphore>,
    summaries: Mutex<running::Summaries>,
    references: Cache<AccountName, references::KnownReferences>,
}

impl Watches {
    pub(crate) fn new(shared: Arc<Shared>, registries: Arc<Registries>) -> Self {
        Self {
            shared,
            registries,
            defaults: OnceLock::new(),
            plans: Mutex::default(),
            pushes: Arc::new(Semaphore::new(PUSHES_MAX)),
            summaries: Mutex::default(),
            references: Cache::new(RUNNING_ACCOUNTS_CACHED_MAX),
        }
    }

    /// Sets the defaults. Nothing is checked before this call, and only the first call has an
    /// effect.
    pub fn set_defaults(&self, defaults: Defaults) {
        // A second call would pass the same values.
        let _ = self.defaults.set(defaults);
    }

    fn now(&self) -> i64 {
        self.shared.now().0
    }

    /// Returns the registries that have watches.
    fn hosts(&self) -> Result<Vec<String>, Fault> {
        if self.defaults.get().is_none() {
            return Ok(Vec::new());
        }
        Ok(self.plans()?.by_host.keys().cloned().collect())
    }

    fn seen(&self, item: &Item) -> Result<Option<WatchedTag>, StateError> {
        self.shared.handle.read(|view| subscription::seen(view, &item.account, &item.place))
    }

    async fn propose(&self, change: Change) -> Result<Answer, Fault> {
        let change = entities::Change::Subscription(change);
        let response = self.shared.propose(Command::Entity(Box::new(change))).await?;
        if let Response::Entity(answer) = response
            && let entities::Answer::Subscription(answer) = *answer
        {
            return Ok(answer);
        }
        Err(Fault::permanent("unexpected_answer", 500, "unexpected response to the command"))
    }
}
