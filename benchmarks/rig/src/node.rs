//! A node's directory, addresses and process.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use serde_json::Value;

use crate::kedge::{Kedge, PASSWORD};
use crate::process::Process;
use crate::wait;

/// Startup timeout, allowing for a debug build on a loaded machine.
pub const START_TIMEOUT: Duration = Duration::from_secs(60);
pub const STOP_TIMEOUT: Duration = Duration::from_secs(40);

/// Settings for every node: no feed syncs, and a minimal disk reserve.
const SETTINGS: &str = "[store]\ndisk_reserve_mib = 1\n[work.feeds]\ninterval_hours = 0\n";

/// How nodes are started.
#[derive(Debug, Clone)]
pub struct Program {
    pub kedge: PathBuf,
    /// TOML settings appended to the rig's own.
    pub settings: String,
    pub log: String,
}

impl Program {
    #[must_use]
    pub fn new(kedge: impl Into<PathBuf>) -> Self {
        let log = "info,openraft=warn".to_owned();
        Self { kedge: kedge.into(), settings: String::new(), log }
    }
}

#[derive(Debug, Clone, Copy)]
pub enum StartMode<'a> {
    /// Start from the existing data directory, or create a new cluster.
    Up,
    /// Join an existing cluster.
    Join {
        /// Peer address of any node.
        at: SocketAddr,
        token: &'a str,
    },
}

/// A node, running or not.
#[derive(Debug)]
pub struct Node {
    /// Zero-based index in the rig.
    pub index: usize,
    pub api: SocketAddr,
    pub peer: SocketAddr,
    /// The address advertised to peers.
    pub advertised: SocketAddr,
    /// The administrator's client.
    pub client: Kedge,
    /// Peer addresses passed with `--peer-seed`.
    pub seeds: Vec<SocketAddr>,
    /// Additional environment variables.
    pub environment: Vec<(String, String)>,
    folder: PathBuf,
    /// The settings last written to the config file. The node also modifies that file.
    settings: Option<String>,
    process: Option<Process>,
}

impl Node {
    /// Creates a node under `folder` without starting it.
    pub fn new(folder: &Path, index: usize) -> Result<Self> {
        let folder = folder.join(format!("node-{index}"));
        fs::create_dir_all(&folder)?;
        let addresses = wait::free_addresses(2)?;
        let (api, peer) = (addresses[0], addresses[1]);
        let client = Kedge::new(api);
        Ok(Self {
            index,
            api,
            peer,
            advertised: peer,
            client,
            seeds: Vec::new(),
            environment: Vec::new(),
            folder,
            settings: None,
            process: None,
        })
    }

    #[must_use]
    pub fn data_dir(&self) -> PathBuf {
        self.folder.join("data")
    }

    /// Returns the path of the config file, which is written on the first start.
    #[must_use]
    pub fn config(&self) -> PathBuf {
        self.folder.join("kedge.toml")
    }

    /// Returns a directory for auxiliary files.
    #[must_use]
    pub fn side(&self) -> PathBuf {
        self.folder.join("side")
    }

    /// Assigns new addresses. The node must be stopped.
    pub fn move_away(&mut self) -> Result<()> {
        let addresses = wait::free_addresses(2)?;
        (self.api, self.peer, self.advertised) = (addresses[0], addresses[1], addresses[1]);
        self.client = Kedge::new(self.api);
        Ok(())
    }

    /// Starts the process without waiting.
    pub fn spawn(&mut self, program: &Program, way: StartMode<'_>) -> Result<()> {
        let (config, settings) = (self.config(), format!("{SETTINGS}{}", program.settings));
        if self.settings.as_ref() != Some(&settings) {
            fs::write(&config, &settings)?;
            self.settings = Some(settings);
        }
        let mut command = Command::new(&program.kedge);
        command.env_clear().env("PATH", "/usr/bin:/bin").env("KEDGE_ADMIN_PASSWORD", PASSWORD);
        command.env("KEDGE_LOG", &program.log).envs(self.environment.iter().cloned());
        match way {
            StartMode::Up => command.arg("up"),
            StartMode::Join { at, token } => {
                command.arg("join").arg(at.to_string()).args(["--token", token])
            }
        };
        command.arg("--config").arg(config).arg("--data-dir").arg(self.data_dir());
        for (flag, address) in [
            ("--listen", self.api),
            ("--peer-listen", self.peer),
            ("--peer-advertise", self.advertised),
        ] {
            command.arg(flag).arg(address.to_string());
        }
        for seed in &self.seeds {
            command.arg("--peer-seed").arg(seed.to_string());
        }
        self.process = Some(Process::start(command, &self.folder.join("log"))?);
        Ok(())
    }

    /// Waits until the node is ready.
    ///
    /// # Errors
    /// If the node exits or times out. The error includes the end of its log.
    pub async fn ready(&mut self) -> Result<()> {
        let end = std::time::Instant::now() + START_TIMEOUT;
        loop {
            // Check for an exit first. If the node has exited, a response would come from another
            // process.
            let process = self.process.as_mut().context("node was not started")?;
            if let Some(status) = process.ended() {
                bail!("node {} exited with {status}:\n{}", self.index, process.tail());
            }
            if self.client.is_ready().await {
                return Ok(());
            }
            if std::time::Instant::now() > end {
                bail!(
                    "timed out waiting for node {} to become ready:\n{}",
                    self.index,
                    process.tail()
                );
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Starts the node and waits until it is ready.
    pub async fn start(&mut self, program: &Program, way: StartMode<'_>) -> Result<()> {
        self.spawn(program, way)?;
        self.ready().await
    }

    /// Returns the process.
    ///
    /// # Panics
    /// If the node was never started.
    pub fn process(&mut self) -> &mut Process {
        self.process.as_mut().expect("the node was started")
    }

    pub fn is_running(&mut self) -> bool {
        self.process.as_mut().is_some_and(|process| process.ended().is_none())
    }

    /// Sends SIGTERM and waits for a clean exit.
    pub async fn stop(&mut self) -> Result<()> {
        self.process().terminate();
        let status = self.process().wait(STOP_TIMEOUT).await?;
        if !status.success() {
            let tail = self.process().tail();
            bail!("node {} exited with {status}:\n{tail}", self.index);
        }
        Ok(())
    }

    /// Returns the node's ID, if it responds.
    pub async fn name(&self) -> Option<String> {
        self.client.status().await.ok()?["node"].as_str().map(str::to_owned)
    }

    /// Returns the term if the node claims to be the leader.
    pub async fn leads(&self) -> Option<u64> {
        let status: Value = self.client.status().await.ok()?;
        let (node, leader) = (status["node"].as_str()?, status["leader"].as_str()?);
        (node == leader).then(|| status["term"].as_u64()).flatten()
    }
}
