//! What the product can do, one file a resource: authorise, validate, then propose or query.
//!
//! Every face of the node (REST now; the adapters and the console later) calls these use cases and
//! adds only its own words. Nothing here knows HTTP: a refusal carries the number of the status it
//! means because the contract counts in those numbers, and that is all.
//!
//! Every use case reads this node's state, which may lag behind the cluster's by the time of a
//! replication. A face that wants its reads linearizable calls [`App::confirm`] once for a request,
//! before anything else: from then on this node has everything that was acknowledged before.

pub mod limits;
pub mod options;

mod callers;
mod cursor;
pub mod error;
pub mod identity;
pub mod passwords;
mod probes;
pub mod repeat;
mod report;
mod throttle;
mod write;

pub mod accounts;
pub mod actions;
pub mod admission;
pub mod alerts;
pub mod annotations;
pub mod applications;
pub mod archives;
pub mod audit;
pub mod backup;
pub mod bootstrap;
pub mod changes;
pub mod checks;
pub mod cluster;
pub mod content;
pub mod corrections;
pub mod diagnosis;
pub mod event_types;
pub mod events;
pub mod exceptions;
pub mod feeds;
pub mod follow;
pub mod generations;
pub mod groups;
pub mod harbor;
pub mod images;
pub mod imports;
pub mod integrations;
pub mod inventory;
pub mod jobs;
pub mod keys;
pub mod lifecycle;
pub mod logging;
pub mod logins;
pub mod notifications;
pub mod packages;
pub mod parameters;
pub mod policies;
pub mod providers;

pub mod pushes;
pub mod registries;
pub mod relationships;
pub mod reports;
pub mod repositories;
pub mod roles;
mod saml;
pub mod sboms;
pub mod search;
pub mod sessions;
pub mod settings;
pub mod sign_on;
pub mod sources;
pub mod stigs;
pub mod subscriptions;
pub mod summary;
pub mod support;
pub mod system;
pub mod upload;
pub mod usage;
pub mod users;
pub mod vex;
pub mod vulnerabilities;
pub mod warnings;

mod text;

pub use kedge_model::cluster::LEVEL as CLUSTER_VERSION;

use crate::audit::Attempts;
use crate::callers::Callers;
use crate::error::AppError;
use crate::follow::Journal;
use crate::keys::KeyUses;
use crate::limits::{DRAIN_WAIT, LISTS_READ_MAX, UPLOADS_MAX};
use crate::options::Options;
use crate::passwords::Passwords;
use crate::probes::Probes;
use crate::sessions::SessionUses;
use crate::system::Statistics;
use kedge_actors::system::System;
use kedge_actors::watches::Defaults;
use kedge_artifact::image::Platform;
use kedge_cluster::Handle;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use tokio::sync::{Mutex, Semaphore};
use tokio::time::Instant;

/// The use cases of one node. Cheap to clone.
#[derive(Clone)]
pub struct App {
    inner: Arc<Inner>,
}

/// The last counts and when they were made.
type Counted = Option<(Instant, Arc<Statistics>)>;

struct Inner {
    system: System,
    options: Options,
    platform: Platform,
    passwords: Passwords,
    callers: Callers,
    attempts: Attempts,
    admission: admission::Memory,
    scan_lookups: harbor::Lookups,
    inventories: inventory::Documents,
    report_runs: reports::Runs,
    key_uses: KeyUses,
    session_uses: SessionUses,
    draining: AtomicBool,
    probes: Probes,
    /// Held by whoever counts.
    counted: Arc<Mutex<Counted>>,
    uploads: Arc<Semaphore>,
    documents: upload::Limits,
    lists: Arc<Semaphore>,
    journal: Journal,
    warnings: warnings::Cache,
    metrics: OnceLock<support::MetricsText>,
}

impl App {
    /// The use cases over a running system. To be called inside of a runtime.
    ///
    /// # Errors
    /// When an option is malformed or the operating system gives no random bytes.
    pub fn new(system: System, options: Options) -> Result<Self, AppError> {
        let platform = options.platform()?;
        let image_bytes_max = options.image_compressed_mb_max.saturating_mul(1 << 20);
        system.watches().set_defaults(Defaults { platform: platform.clone(), image_bytes_max });
        let inner = Inner {
            system,
            options,
            platform,
            passwords: Passwords::new()?,
            callers: Callers::default(),
            attempts: Attempts::default(),
            admission: admission::Memory::default(),
            scan_lookups: harbor::Lookups::default(),
            inventories: inventory::Documents::default(),
            report_runs: reports::Runs::default(),
            key_uses: KeyUses::default(),
            session_uses: SessionUses::default(),
            draining: AtomicBool::new(false),
            probes: Probes::default(),
            counted: Arc::default(),
            uploads: Arc::new(Semaphore::new(UPLOADS_MAX)),
            documents: upload::Limits::default(),
            lists: Arc::new(Semaphore::new(LISTS_READ_MAX)),
            journal: Journal::default(),
            warnings: warnings::Cache::default(),
            metrics: OnceLock::new(),
        };
        let app = Self { inner: Arc::new(inner) };
        app.delete_stale_uploads();
        report::run(&app.inner);
        support::run(&app.inner);
        reports::run(&app.inner);
        follow::run(&app.inner);
        keys::run(&app.inner);
        admission::run(&app.inner);
        Ok(app)
    }

    /// The running system.
    #[must_use]
    pub fn system(&self) -> &System {
        &self.inner.system
    }

    /// The settings.
    #[must_use]
    pub fn options(&self) -> &Options {
        &self.inner.options
    }

    /// From now on the node says that it is not ready, so that load balancers turn away before it
    /// stops.
    pub fn drain(&self) {
        self.inner.draining.store(true, Ordering::Relaxed);
        self.inner.journal.wake();
    }

    /// After [`App::drain`]: when somebody asks for readiness regularly, waits until they were
    /// told, but not for long. Then ends what goes on for Harbor's scans.
    pub async fn drained(&self) {
        self.inner.probes.refused(DRAIN_WAIT).await;
        self.inner.scan_lookups.end().await;
    }

    /// Whether [`App::drain`] was called.
    #[must_use]
    pub fn is_draining(&self) -> bool {
        self.inner.draining.load(Ordering::Relaxed)
    }

    fn handle(&self) -> &Handle {
        self.inner.system.handle()
    }

    /// A read of a list: rows are decoded one by one, and a thread of the runtime must
    /// not be kept that long. In bounded numbers.
    async fn read_blocking<R, E>(
        &self,
        read: impl FnOnce(&Handle) -> Result<R, E> + Send + 'static,
    ) -> Result<R, AppError>
    where
        R: Send + 'static,
        E: Into<AppError> + Send + 'static,
    {
        let permit = Arc::clone(&self.inner.lists).acquire_owned().await;
        let permit = permit.expect("the semaphore is never closed");
        let handle = self.handle().clone();
        // The permit goes with the work: a caller that goes away must not let another one in.
        blocking(move || {
            let _permit = permit;
            read(&handle)
        })
        .await?
        .map_err(Into::into)
    }
}

/// Work that takes a processor for long, off the threads of the runtime.
async fn blocking<R: Send + 'static>(
    work: impl FnOnce() -> R + Send + 'static,
) -> Result<R, AppError> {
    let result = kedge_task::spawn_blocking(work).await;
    result.map_err(|error| AppError::internal(format!("blocking task failed: {error}")))
}
