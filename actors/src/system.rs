//! Starts the actors, and gives the rest of the node access to them.

use crate::archives::Archives;
use crate::backups::Backups;
use crate::checks::evaluator::Evaluator;
use crate::checks::joined::Joiner;
use crate::checks::matcher::Matcher;
use crate::estate::{self, Estate};
use crate::feeds::Feeds;
use crate::feeds::transfer::GenerationDifferences;
use crate::identities::Identities;
use crate::images::imported::Imports;
use crate::images::reanalysis::Reanalysis;
use crate::images::results::Results;
use crate::notifications::Notifications;
use futures::future::BoxFuture;

use crate::limits::Pace;
use crate::metrics::Metrics;
use crate::options::Options;
use crate::registries::lookup::Registries;
use crate::remote::dispatch::Dispatcher;
use crate::repairs::Repairs;
use crate::reports::Reports;
use crate::runtime::cache::Cache;
use crate::runtime::duty::{self, Duty};
use crate::runtime::fault::Fault;
use crate::runtime::periodic::Tasks;
use crate::runtime::shared::Shared;
use crate::runtime::vault::Vault;
use crate::services::Services;
use crate::signatures::Signatures;
use crate::tree::Tree;
use crate::watches::Watches;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_cluster::Handle;
use kedge_egress::{Network, NetworkError};
use kedge_model::tokens::NodeId;
use kedge_registry::Client;
use kedge_state::row::StateError;
use std::path::PathBuf;
use std::sync::Arc;

/// Why the actors failed to start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error("failed to create cache directory {path}: {source}")]
    Cache { path: PathBuf, source: std::io::Error },
    #[error("registry client: {0}")]
    Registry(#[from] kedge_registry::Error),
    #[error("feeds: {0}")]
    Feeds(String),
    #[error("allowed_networks: {0}")]
    Network(String),
    #[error(transparent)]
    State(#[from] StateError),
    #[error("supervisor: {0}")]
    Supervisor(#[from] ractor::SpawnErr),
}

struct Inner {
    services: Arc<Services>,
    tree: Tree,
}

/// A node's actors and services. Cheap to clone.
#[derive(Clone)]
pub struct System {
    inner: Arc<Inner>,
}

/// The inputs to [`System::start`].
pub struct Parts {
    pub handle: Handle,
    pub vault: Vault,
    pub options: Options,
    /// Directory for derived results.
    pub cache_dir: PathBuf,
}

impl System {
    /// Starts the supervision tree. On failure, nothing is left running.
    pub fn start(parts: Parts) -> BoxFuture<'static, Result<Self, StartError>> {
        // Boxed, or every crate that awaits this would compile the whole tree again.
        Box::pin(async move {
            let shared = share(parts)?;
            let index = estate::open(shared.cache.dir())
                .map_err(|(path, source)| StartError::Cache { path, source })?;
            let services = Services::new(Arc::clone(&shared), index).map_err(StartError::Feeds)?;
            let services = Arc::new(services);
            let duty = shared.handle.read(|view| duty::read(view, shared.node))?;

            shared.handle.peer_blobs().set_differences(Arc::new(GenerationDifferences));
            shared.handle.peer_blobs().set_derived(Arc::new(shared.cache.clone()));
            let tree = Tree::start(&services, duty).await?;

            kedge_task::spawn(crate::images::analyzer::log_isolation(shared.options.clone()));
            services.backups.clean_up();
            Ok(Self { inner: Arc::new(Inner { services, tree }) })
        })
    }

    /// Waits until an actor exceeds the restart limit, and returns the reason. The process must
    /// then exit.
    pub async fn fatal(&self) -> String {
        self.inner.tree.fatal().await
    }

    /// Stops the actors. No new work is accepted, and running jobs are released after a grace
    /// period.
    pub async fn stop(&self) {
        self.inner.tree.stop().await;
    }
}

/// Services for the API's handlers.
impl System {
    fn shared(&self) -> &Shared {
        &self.inner.services.shared
    }

    #[must_use]
    pub fn handle(&self) -> &Handle {
        &self.shared().handle
    }

    #[must_use]
    pub fn vault(&self) -> &Vault {
        &self.shared().vault
    }

    /// Returns the current time by the cluster's clock.
    #[must_use]
    pub fn now(&self) -> Timestamp {
        self.shared().now()
    }

    /// See [`Shared::guarded_now`].
    pub fn guarded_now(&self) -> Result<Timestamp, kedge_state::row::StateError> {
        self.shared().guarded_now()
    }

    #[must_use]
    pub fn node(&self) -> NodeId {
        self.shared().node
    }

    /// Returns this node's current role and state.
    #[must_use]
    pub fn duty(&self) -> Duty {
        self.inner.tree.duty()
    }

    /// Returns true if this node's settings and role allow it to run feed syncs.
    #[must_use]
    pub fn runs_feed_syncs(&self) -> bool {
        crate::feeds::actors::has_sync_pool(self.shared()) && self.duty().is_member()
    }

    #[must_use]
    pub fn tasks(&self) -> &Tasks {
        self.inner.tree.tasks()
    }

    #[must_use]
    pub fn tree(&self) -> &Tree {
        &self.inner.tree
    }

    pub fn register_metrics(&self, registry: &mut prometheus_client::registry::Registry) {
        self.shared().metrics.register(registry);
    }

    #[must_use]
    pub fn registries(&self) -> &Registries {
        &self.inner.services.registries
    }

    #[must_use]
    pub fn watches(&self) -> &Arc<Watches> {
        &self.inner.services.watches
    }

    #[must_use]
    pub fn archives(&self) -> &Archives {
        &self.inner.services.archives
    }

    #[must_use]
    pub fn dispatcher(&self) -> &Dispatcher {
        &self.inner.services.dispatcher
    }

    #[must_use]
    pub fn reanalysis(&self) -> &Reanalysis {
        &self.inner.services.reanalysis
    }

    #[must_use]
    pub fn results(&self) -> &Results {
        &self.inner.services.results
    }

    #[must_use]
    pub fn matcher(&self) -> &Matcher {
        &self.inner.services.matcher
    }

    #[must_use]
    pub fn signatures(&self) -> &Arc<Signatures> {
        &self.inner.services.evaluator.signatures
    }

    #[must_use]
    pub fn evaluator(&self) -> &Evaluator {
        &self.inner.services.evaluator
    }

    #[must_use]
    pub fn joiner(&self) -> &Joiner {
        &self.inner.services.joiner
    }

    #[must_use]
    pub fn imports(&self) -> &Imports {
        &self.inner.services.imports
    }

    #[must_use]
    pub fn feeds(&self) -> &Feeds {
        &self.inner.services.feeds
    }

    #[must_use]
    pub fn identities(&self) -> &Identities {
        &self.inner.services.identities
    }

    #[must_use]
    pub fn notifications(&self) -> &Notifications {
        &self.inner.services.notifications
    }

    #[must_use]
    pub fn repairs(&self) -> Repairs<'_> {
        Repairs(&self.inner.services)
    }

    #[must_use]
    pub fn backups(&self) -> &Backups {
        &self.inner.services.backups
    }

    #[must_use]
    pub fn estate(&self) -> &Estate {
        &self.inner.services.estate
    }

    #[must_use]
    pub fn reports(&self) -> &Arc<Reports> {
        &self.inner.services.reports
    }

    /// Stores bytes. On success, they survive the loss of any minority of nodes.
    pub async fn put_blob(&self, bytes: Vec<u8>) -> Result<Digest, Fault> {
        Ok(self.shared().put_blob(bytes).await?)
    }

    /// Like [`System::put_blob`], with compression.
    pub async fn put_document(&self, bytes: Vec<u8>) -> Result<Digest, Fault> {
        Ok(self.shared().put_document(bytes).await?)
    }

    /// Reads a document stored by [`System::put_document`].
    pub async fn get_document(&self, digest: Digest) -> Result<Vec<u8>, Fault> {
        Ok(self.shared().get_document(digest).await?)
    }

    /// Reads and verifies a blob, fetching it from a peer if necessary.
    pub async fn get_blob(&self, digest: Digest) -> Result<Vec<u8>, Fault> {
        Ok(self.shared().get_blob(digest).await?)
    }
}

/// Creates the resources shared by all actors and services.
fn share(parts: Parts) -> Result<Arc<Shared>, StartError> {
    let Parts { handle, vault, options, cache_dir } = parts;
    let cache = Cache::open(&cache_dir)
        .map_err(|source| StartError::Cache { path: cache_dir.clone(), source })?;
    Ok(Arc::new(Shared {
        running: Default::default(),
        reports: Default::default(),
        exceptions: Default::default(),
        node: handle.identity().node,
        registry: registry_client(&options)?,
        metrics: Metrics::default(),
        pace: Pace::default(),
        handle,
        vault,
        cache,
        options,
    }))
}

pub(crate) fn registry_client(options: &Options) -> Result<Client, StartError> {
    let networks: Result<Vec<Network>, _> =
        options.allowed_networks.iter().map(|text| text.parse()).collect();
    let allowed_networks =
        networks.map_err(|error: NetworkError| StartError::Network(error.to_string()))?;
    let registries = &options.registries;
    let registry_options = kedge_registry::Options {
        allowed_networks,
        addresses: registries.addresses.clone(),
        environment: registries.surroundings.clone(),
        identity_hosts: registries.identity_hosts.clone(),
        ..Default::default()
    };
    Ok(Client::new(registry_options)?)
}
