//! `kedge worker`: leases analyses through the REST API until it receives a signal.
//!
//! `connection` sends the requests, `attempt` runs one job, and `health` serves the probes.

mod attempt;
mod connection;
mod health;

use crate::base_url::machine_name;
use crate::config::{Config, Flags};
use anyhow::{Context as _, Result, anyhow, bail};
use connection::{Connection, RETRY_DELAY};
use futures::FutureExt as _;
use health::Health;
use kedge_actors::limits::{CACHE_BYTES_MAX, STALL_POLL_INTERVAL};
use kedge_actors::remote::runner::Runner;
use kedge_actors::runtime::cache::Cache;
use kedge_api::kedge::leases::LeaseRequest;
use std::net::SocketAddr;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use url::Url;

/// Interval between evictions from the cache.
const SHRINK_INTERVAL: Duration = Duration::from_secs(30);
/// Delay after a node has rejected this worker, for example during an upgrade.
const REJECTED_DELAY: Duration = Duration::from_secs(5);
/// Timeout for returning jobs. The default grace period is shorter than a lease, so a job that was
/// granted just as the signal arrived is also returned before it expires.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(8);

#[derive(clap::Args)]
#[command(after_help = "Set KEDGE_WORKER_KEY to a key from `kedgectl cluster worker-key add`.")]
pub struct Arguments {
    /// URL of a node or load balancer; can be repeated for failover
    #[arg(long = "url", required = true, value_name = "URL", value_delimiter = ',')]
    urls: Vec<Url>,
    /// PEM file with CA certificates for these URLs
    #[arg(long, value_name = "FILE")]
    cacert: Option<PathBuf>,
    /// Allow http:// URLs other than loopback; the key and registry credentials are sent unencrypted
    #[arg(long)]
    allow_http: bool,
    /// Display name of this worker [default: the host name]
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// Configuration file (TOML)
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Directory for the layer cache [default: kedge-data]
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Size of the layer cache
    #[arg(long, value_name = "MIB", default_value_t = CACHE_BYTES_MAX >> 20)]
    cache_mib: u64,
    /// Address and port for /livez and /readyz [default: none]
    #[arg(long, value_name = "ADDR:PORT")]
    health_listen: Option<SocketAddr>,
    /// Time for running jobs to finish after SIGTERM, before they are requeued
    #[arg(long, value_name = "SECONDS", default_value_t = 10)]
    grace_s: u32,
}

impl Arguments {
    #[must_use]
    pub fn flags(&self) -> Flags {
        Flags { config: self.config.clone(), data_dir: self.data_dir.clone(), ..Flags::default() }
    }
}

pub struct Worker {
    connection: Connection,
    runner: Runner,
    health: Health,
    health_listen: Option<SocketAddr>,
    cache: Cache,
    cache_bytes: u64,
    permits: usize,
    grace: Duration,
}

impl Worker {
    /// Validates the settings and opens the cache, without connecting.
    pub fn new(arguments: &Arguments, key: Option<String>, config: Config) -> Result<Self> {
        let Some(key) = key.filter(|key| !key.trim().is_empty()) else {
            bail!(
                "KEDGE_WORKER_KEY is not set; create a key with `kedgectl cluster worker-key add NAME`"
            );
        };
        config.work.trust_ca_bundle().map_err(anyhow::Error::msg)?;
        config.work.install_proxy().map_err(anyhow::Error::msg)?;
        let name =
            arguments.name.clone().or_else(|| Some(machine_name())).filter(|it| !it.is_empty());
        let connection = Connection::new(arguments, name.unwrap_or("worker".into()), key.trim())?;
        // Not `cache`, so that a node with the same data directory never reads these entries.
        let directory = config.data_dir.join("worker-cache");
        let cache = std::fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&directory)
            .and_then(|()| Cache::open(&directory))
            .with_context(|| format!("failed to create {}", directory.display()))?;
        Ok(Self {
            connection,
            permits: config.work.analyzer_permits(),
            runner: Runner::new(config.work, cache.clone()),
            health: Health::default(),
            health_listen: arguments.health_listen,
            cache,
            cache_bytes: arguments.cache_mib.saturating_mul(1 << 20),
            grace: Duration::from_secs(arguments.grace_s.into()),
        })
    }

    /// Runs until a signal arrives, or a node rejects the key or the name.
    pub fn run(self) -> Result<()> {
        let runtime = tokio::runtime::Runtime::new()?;
        let outcome = runtime.block_on(Arc::new(self).serve());
        // A thread that is still reading a layer must not delay the exit.
        runtime.shutdown_background();
        outcome
    }

    async fn serve(self: Arc<Self>) -> Result<()> {
        let mut terminate = signal(SignalKind::terminate())?;
        let mut interrupt = signal(SignalKind::interrupt())?;
        let mut stop =
            async || tokio::select! { _ = terminate.recv() => {}, _ = interrupt.recv() => {} };
        if let Some(address) = self.health_listen {
            self.health.listen(address).await?;
        }
        kedge_task::spawn(shrink(self.cache.clone(), self.cache_bytes));
        let mut jobs = JoinSet::new();
        tokio::select! {
            error = self.lease_all(&mut jobs) => return Err(error),
            () = stop() => {}
        }
        self.health.set_ready(false);
        tracing::info!("stopping");
        tokio::select! {
            () = async { while jobs.join_next().await.is_some() {} } => {}
            () = sleep(self.grace) => {}
            () = stop() => {}
        }
        jobs.shutdown().await;
        if !matches!(timeout(RELEASE_TIMEOUT, self.connection.release()).await, Ok(Ok(()))) {
            tracing::warn!("failed to return jobs; their leases will expire");
        }
        Ok(())
    }

    /// Starts a job whenever a permit is free. Returns only an error that a retry cannot fix.
    async fn lease_all(self: &Arc<Self>, jobs: &mut JoinSet<()>) -> anyhow::Error {
        let mut last_error = String::new();
        loop {
            while jobs.len() >= self.permits + self.runner.exempt_count() {
                // Nothing announces that a pull has stalled.
                let _ = timeout(STALL_POLL_INTERVAL, jobs.join_next()).await;
            }

            let has_malware_scanner = self.runner.has_malware_scanner().await;
            let request = LeaseRequest { has_malware_scanner, wait: self.health.is_ready() };
            let response = self.connection.lease(&request).await;
            self.health.set_ready(response.is_ok());
            match response {
                Ok(lease) => {
                    if !request.wait {
                        tracing::info!(permits = self.permits, "connected");
                        last_error.clear();
                    }
                    if let Some(lease) = lease {
                        jobs.spawn(attempt::run(Arc::clone(self), lease).boxed());
                    }
                }
                Err(error) if error.status == Some(401) => {
                    return anyhow!(
                        "the node rejected KEDGE_WORKER_KEY; create a key with `kedgectl cluster \
                         worker-key add NAME`"
                    );
                }
                Err(error) if error.code == "invalid" => {
                    return anyhow!("--name: {}", error.message);
                }
                Err(error) => {
                    if last_error != error.message {
                        let hint = error.hint();
                        tracing::warn!(
                            error = error.message,
                            hint,
                            "failed to lease a job, retrying"
                        );
                    }
                    sleep(if error.is_transient() { RETRY_DELAY } else { REJECTED_DELAY }).await;
                    last_error = error.message;
                }
            }
        }
    }
}

async fn shrink(cache: Cache, bytes_max: u64) {
    loop {
        let cache = cache.clone();
        if let Ok(Err(error)) = kedge_task::spawn_blocking(move || cache.shrink_to(bytes_max)).await
        {
            tracing::warn!(%error, "failed to evict cache entries");
        }
        sleep(SHRINK_INTERVAL).await;
    }
}
