//! Starts a node's components in order and stops them in reverse order.

mod join;

use crate::base_url;
use crate::cluster_id;
use crate::config::Config;
use crate::discovery;
use crate::own_certificate::SelfSignedCertificate;
use crate::rejoining;
use crate::serve::{self, Frontends, Listener, StartupServer};
use crate::stateful_set::StatefulSet;
use crate::tls;
use anyhow::{Context, Result, bail};
use kedge_actors::runtime::periodic::Task;
use kedge_actors::runtime::vault::Vault;
use kedge_actors::system::{Parts, System};
use kedge_actors::tree::Group;
use kedge_app::access::bootstrap;
use kedge_app::access::passwords::{check_password, without_line_break};
use kedge_app::system::probes;
use kedge_cluster::{Engine, Handle, PeerOptions, Peering, Report, StartError};
use kedge_rest::{Interface, Starting};
use kedge_storage::secrets::{NodeKey, WAY_OUT};
use prometheus_client::registry::Registry;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::Instant;

pub use join::{JoinOutcome, join};
pub(crate) use join::{Token, admit, advertised};
pub use kedge_app::access::bootstrap::ADMIN;

/// Grace period for open connections at shutdown.
const CONNECTION_GRACE: Duration = Duration::from_secs(15);
/// How long shutdown waits for other users of the data directory, and how often it checks.
const RELEASE_GRACE: Duration = Duration::from_secs(2);
const RELEASE_POLL: Duration = Duration::from_millis(2);
/// How long a newly joined node waits for the cluster's state, which may be a large snapshot.
const JOIN_TIMEOUT: Duration = Duration::from_secs(900);
/// Timeout for the first election. Generous, because there is only one voter.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(30);

/// Secrets passed at startup. Each is used at most once.
#[derive(Clone, Default)]
pub struct StartupSecrets {
    /// Initial administrator password (default: random). Used only if the data directory is new.
    pub password: Option<String>,
    /// Lets a node that lost its data directory rejoin its cluster.
    pub join_token: Option<String>,
}

impl From<Option<String>> for StartupSecrets {
    fn from(password: Option<String>) -> Self {
        Self { password, join_token: None }
    }
}

/// A running node.
pub struct Node {
    address: SocketAddr,
    fingerprint: Option<String>,
    first_password: Option<String>,
    handle: Handle,
    system: System,
    app: kedge_app::Context,
    pub(crate) interface: Interface,
    stop: watch::Sender<bool>,
    server: JoinHandle<()>,
    remembering: JoinHandle<()>,
    stateful_set: Option<StatefulSet>,
}

impl Node {
    /// Starts a node. A cluster member with an empty data directory waits for its disk. On failure,
    /// nothing is left running.
    pub async fn start(config: &Config, given: impl Into<StartupSecrets>) -> Result<Self> {
        let StartupSecrets { password, join_token } = given.into();
        let password = password.as_deref().map(initial_password).transpose()?;
        install_crypto();
        config.work.trust_ca_bundle().map_err(anyhow::Error::msg)?;
        config.work.install_proxy().map_err(anyhow::Error::msg)?;
        // Bind before opening the store, so that a port conflict is reported before time is spent
        // on recovering the store.
        let (listener, reload_certificate) = listen(config).await?;
        let address = listener.port.local_addr()?;
        let starting = Starting::default();
        let early = StartupServer::begin(listener, starting.clone());
        if config.is_in_maintenance {
            starting.say("in maintenance mode, so it does not open its data directory");
            tracing::warn!("in maintenance mode, waiting for a signal to stop");
            std::future::pending::<()>().await;
        }

        let mut config = config.clone();
        if let Some(stateful_set) = &config.stateful_set {
            let is_new = !matches!(kedge_cluster::identity_of(&config.data_dir), Ok(Some(_)));
            if let Some(seeds) = stateful_set.seeds(is_new).await {
                config.cluster.seeds = seeds;
            }
        }

        if let Some(cluster) = cluster_id::wait_for_data_dir(&config, join_token, &starting).await?
        {
            config.cluster.id = cluster.to_string();
        }
        let config = &config;
        starting.say("reading its state");
        let handle =
            wait_until_usable(rejoining::start(config, &starting).await?, &starting).await?;
        let started = finish_start(config, password, handle.clone(), early, address).await;
        if started.is_err() {
            // Report the original error.
            let _ = handle.shutdown().await;
        }

        let node = started?;
        if let Some(task) = reload_certificate {
            node.system.tree().add(Group::Maintenance, task);
        }
        if let Some(stateful_set) = &node.stateful_set {
            for task in stateful_set.tasks(&node.handle, &node.app) {
                node.system.tree().add(Group::Maintenance, task);
            }
        }
        Ok(node)
    }

    /// Returns the bound API address, including the actual port if port 0 was configured.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns the SHA-256 fingerprint of the self-signed certificate, if any.
    #[must_use]
    pub fn fingerprint(&self) -> Option<&str> {
        self.fingerprint.as_deref()
    }

    /// Returns the peer address, or `None` if peering is disabled.
    #[must_use]
    pub fn peer_address(&self) -> Option<SocketAddr> {
        self.handle.peer_address()
    }

    /// Returns the administrator's password if this start generated it. It is not stored.
    #[must_use]
    pub fn first_password(&self) -> Option<&str> {
        self.first_password.as_deref()
    }

    #[must_use]
    pub fn handle(&self) -> &Handle {
        &self.handle
    }

    /// The actors and their periodic tasks.
    #[must_use]
    pub fn system(&self) -> &System {
        &self.system
    }

    /// Waits for a fatal error and returns its description.
    pub async fn fatal(&mut self) -> String {
        tokio::select! {
            reason = self.handle.fatal() => reason,
            reason = self.system.fatal() => reason,
            ended = &mut self.server => match ended {
                Ok(()) => "the HTTP server exited".to_owned(),
                Err(error) => format!("the HTTP server exited: {error}"),
            },
        }
    }

    /// Stops accepting requests, gives running requests and jobs a grace period, and closes the
    /// store. Acknowledged writes are durable even if closing fails.
    pub async fn stop(self) -> Result<()> {
        let data = Arc::clone(self.handle.data_dir());
        self.shut_down().await?;
        // Aborted tasks drop their handles on other threads. Wait for them, so that the data
        // directory is unlocked on return and a new node can open it.
        let (mut tick, started) = (tokio::time::interval(RELEASE_POLL), Instant::now());
        while Arc::strong_count(&data) > 1 && started.elapsed() < RELEASE_GRACE {
            tick.tick().await;
        }
        Ok(())
    }

    async fn shut_down(mut self) -> Result<()> {
        probes::drain(&self.app);
        // Transfer leadership so that the next write does not wait for an election.
        if self.handle.is_leader()
            && !is_founder(&self.handle)
            && let Err(error) = self.handle.transfer_leadership(None).await
        {
            tracing::warn!(%error, "failed to transfer leadership");
        }
        // Let load balancers see that the node is not ready before connections close.
        probes::drained(&self.app).await;
        self.stop.send_replace(true);
        let served = tokio::time::timeout(CONNECTION_GRACE, &mut self.server).await;
        if served.is_err() {
            tracing::warn!("connections are still open, closing them");
            self.server.abort();
        }
        kedge_app::flush(&self.app).await;
        self.system.stop().await;
        self.remembering.abort();
        // Wait for the task to end, so that it no longer holds the data directory.
        let _ = self.remembering.await;

        if let Some(stateful_set) = &self.stateful_set {
            stateful_set.leave_if_scaled_down(&self.handle).await;
        }
        self.handle.shutdown().await.context("failed to close the store")
    }
}

/// Validates `KEDGE_ADMIN_PASSWORD`, and removes its final line break. A password that is too short without
/// it stays valid, because nodes read the variable at every start.
fn initial_password(given: &str) -> Result<String> {
    let line = without_line_break(given);
    let password = if check_password(line).is_ok() { line } else { given };

    check_password(password).map_err(|error| anyhow::anyhow!("KEDGE_ADMIN_PASSWORD: {error}"))?;
    Ok(password.to_owned())
}

/// Also returns the task that reloads the certificate, if it comes from files.
async fn listen(config: &Config) -> Result<(Listener, Option<Task>)> {
    let own = config.tls.self_signed.then(|| SelfSignedCertificate::open(config)).transpose()?;
    let served = &config.app.api_certificate;
    let (tls, reload) = match &own {
        Some(own) => (Some(tls::acceptor_of(&config.tls, &own.files, served)?), None),
        None if config.tls.is_on() => {
            let (acceptor, reload) = tls::acceptor(&config.tls, served)?;
            (Some(acceptor), Some(reload))
        }
        None => (None, None),
    };
    let port = TcpListener::bind(config.listen_address()?).await.with_context(|| {
        format!("cannot listen on {} (use --listen to choose another address)", config.listen)
    })?;
    Ok((Listener { port, tls, own }, reload))
}

/// Installs the process-wide TLS provider.
pub fn install_crypto() {
    // Fails only if an earlier node in this process installed the same provider.
    let _ = kedge_egress::tls_provider().install_default();
}

pub(crate) fn cluster_options(config: &Config) -> Result<kedge_cluster::Options> {
    let mut options = kedge_cluster::Options::new(&config.data_dir);
    options.engine = Engine::Sled { cache_bytes: config.store.cache_mib << 20 };
    options.disk_reserve_bytes = config.store.disk_reserve_mib << 20;
    options.snapshot_every_entries = config.store.snapshot_every_entries;
    crate::VERSION.clone_into(&mut options.version);

    let system_clock = options.clock;
    let offset = config.clock_offset.clone();
    options.clock = std::sync::Arc::new(move || system_clock().saturating_add(offset.ms()));

    if let Some(listen) = config.peer_listen_address()? {
        options.peering = Peering::Listen(PeerOptions {
            listen,
            advertise: config.cluster.advertise.clone(),
            name: config.cluster.name.clone(),
            seeds: config.cluster.seeds.clone(),
            secret: discovery::secret(config)?,
            replace_after: Duration::from_secs(config.cluster.replace_after_s),
            cluster: cluster_id::cluster(config),
        });
    }
    Ok(options)
}

pub(crate) fn peer_port_taken(address: String, source: std::io::Error) -> anyhow::Error {
    let what = "(use --peer-listen to choose another address)";
    anyhow::Error::new(source).context(format!("cannot listen for peers on {address} {what}"))
}

pub(crate) fn start_failed(config: &Config, error: StartError) -> anyhow::Error {
    if let StartError::Listen { address, source } = error {
        return peer_port_taken(address, source);
    }
    let folder = config.data_dir.display();
    anyhow::Error::new(error).context(format!("cannot open the data directory {folder}"))
}

/// Waits until the node can serve, and shuts it down if that fails.
async fn wait_until_usable(handle: Handle, starting: &Starting) -> Result<Handle> {
    let settled = wait_for_leadership_or_state(&handle, starting).await;
    if let Err(error) = settled {
        // Report the original error.
        let _ = handle.shutdown().await;
        return Err(error);
    }
    Ok(handle)
}

/// Waits until a single node is the leader, or a newly joined node has the cluster's state. An
/// existing member of a larger cluster does not wait for its peers.
async fn wait_for_leadership_or_state(handle: &Handle, starting: &Starting) -> Result<()> {
    if is_founder(handle) {
        let led = handle.wait_for(|metrics| metrics.is_leader);
        match tokio::time::timeout(ELECTION_TIMEOUT, led).await {
            Ok(led) => led?,
            Err(_) => bail!("no leader was elected within {} s", ELECTION_TIMEOUT.as_secs()),
        }
        return Ok(handle.wait_founded().await?);
    }
    let has_state = || bootstrap::is_cluster_initialized(handle).unwrap_or(false);
    if has_state() {
        return Ok(());
    }
    starting.say("waiting for the cluster's state");
    tracing::info!("waiting for the cluster's state");
    let caught_up = handle.wait_for(|_| has_state());
    match tokio::time::timeout(JOIN_TIMEOUT, caught_up).await {
        Ok(caught_up) => Ok(caught_up?),
        Err(_) => bail!(
            "no state was received from the cluster within {} s; check that the leader and this \
             node can reach each other's peer addresses",
            JOIN_TIMEOUT.as_secs()
        ),
    }
}

/// Warning shown when passwords would cross the network unencrypted.
pub const PLAIN_HTTP_WARNING: &str = "serving plain HTTP on a non-loopback address, so passwords can be intercepted; configure \
     [tls]";

/// Returns true if the REST API serves plain HTTP on a non-loopback address.
#[must_use]
pub fn is_exposed(config: &Config, address: SocketAddr) -> bool {
    !config.tls.is_on() && !address.ip().is_loopback()
}

/// Returns true if this node is the only voter.
fn is_founder(handle: &Handle) -> bool {
    handle.metrics().voters == [handle.identity().node]
}

async fn finish_start(
    config: &Config,
    password: Option<String>,
    handle: Handle,
    early: StartupServer,
    address: SocketAddr,
) -> Result<Node> {
    let vault = open_vault(&handle)?;
    let first_password = match is_founder(&handle) {
        true => bootstrap::bootstrap(&handle, &vault, password).await?,
        false => None,
    };
    let cache_dir = handle.data_dir().cache();
    let system = System::start(Parts {
        handle: handle.clone(),
        vault,
        options: config.work.clone(),
        cache_dir,
    })
    .await?;
    let mut options = base_url::resolve(config, address, &base_url::machine_name());
    if options.is_base_url_guessed {
        tracing::info!(
            url = options.base_url,
            "using a host name in links; set app.base_url to change it"
        );
    }
    if is_exposed(config, address) {
        options.notice = PLAIN_HTTP_WARNING.to_owned();
    }
    if handle.is_drill() {
        options.notice = crate::offline::DRILL_NOTICE.to_owned();
    }
    if config.is_demo {
        options.notice = crate::demo::NOTICE.to_owned();
    }
    options.settings = config.to_toml()?;
    let options_url = options.base_url.clone();
    let app = kedge_app::start(system.clone(), options)?;
    let mut metrics = Registry::with_prefix("kedge");
    system.register_metrics(&mut metrics);
    handle.set_report(Report { api_url: options_url, ..Report::default() });
    let interface = Interface::new(app.clone(), metrics, &config.rest);
    let (stop, stopped) = watch::channel(false);
    let listener = early.end().await?;
    let fingerprint = listener.own.as_ref().map(|own| own.fingerprint.clone());
    if let Some(own) = &listener.own {
        own.save(&handle.data_dir().keys())
            .context("failed to save the self-signed certificate")?;
    }
    let frontends = Frontends::new(interface.clone(), config.is_demo);
    let server = kedge_task::spawn(serve::serve(listener, frontends, stopped));
    let remembering = cluster_id::remember_when_joined(config.clone(), handle.clone());
    let remembering = kedge_task::spawn(remembering);
    Ok(Node {
        address,
        fingerprint,
        first_password,
        handle,
        system,
        app,
        interface,
        stop,
        server,
        remembering,
        stateful_set: config.stateful_set.clone(),
    })
}

fn open_vault(handle: &Handle) -> Result<Vault> {
    let path = handle.data_dir().keys().join("node.key");
    let key = if handle.peer_address().is_some() || bootstrap::is_cluster_initialized(handle)? {
        // Generating a new key would silently make existing secrets unreadable.
        NodeKey::open(&path)
    } else {
        NodeKey::open_or_create(&path)
    };
    let vault = Vault::new(key.context("cannot open the node key")?);
    let is_proven = bootstrap::check_vault(handle, &vault).with_context(|| {
        let path = path.display();
        format!("node key {path} cannot decrypt the cluster's secrets; {WAY_OUT}")
    })?;
    // Data directories of earlier releases have no check file for the key.
    if is_proven && let Err(error) = vault.write_check(&path) {
        tracing::warn!(%error, "failed to write the node key's check file; later corruption will not be detected \
             from the key alone");
    }
    Ok(vault)
}

/// Returns the generated first password of `admin`. The node may be running.
pub fn first_password(config: &Config) -> Result<String> {
    let path = config.data_dir.join("keys/node.key");
    if !path.exists() {
        let directory = config.data_dir.display();
        bail!("{directory} has no node key; start the node first, or pass its --data-dir");
    }

    let key = NodeKey::open(&path).context("cannot open the node key")?;
    Ok(bootstrap::first_password(&Vault::new(key)))
}

/// Resets a user's password in a stopped node's data directory and returns the new password.
pub async fn reset_password(config: &Config, user: &str) -> Result<String> {
    install_crypto();
    if kedge_cluster::identity_of(&config.data_dir)?.is_none() {
        bail!("{} is not a node's data directory", config.data_dir.display());
    }
    let started = kedge_cluster::start(cluster_options(config)?).await;
    let handle = started.map_err(|error| start_failed(config, error))?;
    let handle = wait_until_usable(handle, &Starting::default()).await?;

    // Without a leader, the reset fails with the reason.
    let led = handle.wait_for(|metrics| metrics.leader.is_some());
    let _ = tokio::time::timeout(ELECTION_TIMEOUT, led).await;

    let outcome = bootstrap::reset_password(&handle, user).await;
    handle.shutdown().await.context("failed to close the store")?;
    Ok(outcome?)
}
