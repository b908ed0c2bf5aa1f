//! Settings of the actors.

use crate::backups::options::BackupOptions;
use crate::images::analyzers::AnalyzersOptions;
use crate::limits::CHILD_MEMORY_MIB;
use crate::registries::options::RegistryOptions;
use kedge_egress::ProxyVariables;
use kedge_fetch::bundle::PublicKey;
use kedge_source::ContainerMemory;
use serde::{Deserialize, Serialize};
use std::ops::Range;
use std::path::{Path, PathBuf};

/// Settings for a node's background work. Field names are the keys in the configuration file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Options {
    /// Whether this node reads image layers. If false, other nodes or remote workers must.
    pub analyze: bool,
    /// Concurrent analyses; 0 means one per CPU, up to 4.
    pub analyzer_count: u32,
    /// Memory for analyses, in MiB. Analyses of large layers wait until enough is free.
    pub analyzer_memory_mib: u64,
    /// Layers of one image that are read concurrently.
    pub layers_at_a_time: u32,
    /// Networks (`10.0.0.0/8`) in which registries are allowed without being added explicitly.
    pub allowed_networks: Vec<String>,
    /// PEM file with additional CA certificates for all outbound connections.
    pub ca_bundle: String,
    /// Proxy URL for outbound HTTP and HTTPS, without credentials, or `none`. If empty, the proxy
    /// environment variables apply.
    pub proxy: String,
    /// File with `USER:PASSWORD` for `proxy`.
    pub proxy_credentials_file: String,
    /// Hosts, domains and networks that bypass the proxy. If empty, `NO_PROXY` applies.
    pub no_proxy: Vec<String>,
    /// The proxy variables of the environment; the binary sets them.
    #[serde(skip)]
    pub proxy_variables: ProxyVariables,
    pub isolation: IsolationOptions,
    pub analyzers: AnalyzersOptions,
    pub feeds: FeedOptions,
    pub registries: RegistryOptions,
    /// Scheduled backups.
    pub backups: BackupOptions,
    pub running: RunningOptions,
    /// Re-analysis of stored images after an upgrade.
    pub reanalysis: ReanalysisOptions,
}

/// Background re-analysis of images whose result is from an older analyzer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ReanalysisOptions {
    /// Whether this node re-analyzes images while it is the leader.
    pub enabled: bool,
    /// Rate limit for all accounts together.
    pub images_an_hour: u32,
}

impl Default for ReanalysisOptions {
    fn default() -> Self {
        Self { enabled: true, images_an_hour: 240 }
    }
}

/// Automatic analysis of running images. Accounts can override these defaults.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct RunningOptions {
    pub analyze: bool,
    /// Maximum images added per hour and account.
    pub images_an_hour: u32,
}

impl Default for RunningOptions {
    fn default() -> Self {
        Self { analyze: true, images_an_hour: 200 }
    }
}

/// Isolation settings. Each analysis reads layers in its own child process.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct IsolationOptions {
    /// If false, layers are read in the node process.
    pub enabled: bool,
    /// Memory limit per process, in MiB. A process that exceeds it is terminated, and its analysis
    /// fails.
    pub memory_mib: u64,
    /// CPU time limit per process, in seconds.
    pub cpu_s: u64,
    /// Memory in MiB of the process that parses an uploaded SBOM. An SBOM that needs more is rejected.
    pub sbom_memory_mib: u64,
    /// The executable to start, which must support [`crate::images::analyzer::CHILD_COMMAND`]. The
    /// binary sets it. If unset, as in tests, layers are read in the node process.
    #[serde(skip)]
    pub program: Option<PathBuf>,
    /// The memory that this process shares with its children. The binary sets it.
    #[serde(skip)]
    pub container: ContainerMemory,
}

impl Default for IsolationOptions {
    fn default() -> Self {
        let budget = kedge_source::ChildBudget::default();
        Self {
            enabled: true,
            memory_mib: budget.memory_bytes >> 20,
            cpu_s: budget.cpu_seconds,
            sbom_memory_mib: crate::limits::SBOM_MEMORY_MIB,
            program: None,
            container: ContainerMemory::default(),
        }
    }
}

impl IsolationOptions {
    /// Reads the memory limit of this process. `root` is the directory that contains `proc` and `sys`.
    pub fn detect_memory_limit(&mut self, root: &Path) {
        self.container = ContainerMemory::detect(root);
    }

    /// Returns how to start a child process, or `None` if layers are read in the node process.
    #[must_use]
    pub fn isolation(&self) -> Option<kedge_source::Isolation> {
        let program = self.program.clone().filter(|_| self.enabled)?;
        Some(kedge_source::Isolation {
            program,
            arguments: vec![crate::images::analyzer::CHILD_COMMAND.into()],
            budget: kedge_source::ChildBudget {
                memory_bytes: self.memory_mib << 20,
                cpu_seconds: self.cpu_s,
            },
            container: self.container.clone(),
        })
    }
}

impl Default for Options {
    fn default() -> Self {
        Self {
            analyze: true,
            analyzer_count: 0,
            analyzer_memory_mib: 1_024,
            layers_at_a_time: 2,
            allowed_networks: Vec::new(),
            ca_bundle: String::new(),
            proxy: String::new(),
            proxy_credentials_file: String::new(),
            no_proxy: Vec::new(),
            proxy_variables: ProxyVariables::default(),
            isolation: IsolationOptions::default(),
            analyzers: AnalyzersOptions::default(),
            feeds: FeedOptions::default(),
            registries: RegistryOptions::default(),
            backups: BackupOptions::default(),
            running: RunningOptions::default(),
            reanalysis: ReanalysisOptions::default(),
        }
    }
}

impl Options {
    /// Returns the number of concurrent analyses. Analyses of large layers also wait for memory;
    /// see [`kedge_source::Admission`].
    #[must_use]
    pub fn analyzer_permits(&self) -> usize {
        match self.analyzer_count {
            0 => std::thread::available_parallelism().map_or(1, |cpus| cpus.get().min(4)),
            count => count as usize,
        }
    }

    /// Trusts the certificates in `ca_bundle`. Call it once, before any outbound connection. Fails
    /// if the file is unreadable or has no certificates.
    pub fn trust_ca_bundle(&self) -> Result<(), String> {
        if self.ca_bundle.is_empty() {
            return Ok(());
        }
        let read = std::fs::read(&self.ca_bundle).map_err(|error| error.to_string());
        let count = read.and_then(|pem| kedge_egress::trust_everywhere(&pem));
        let count = count.map_err(|error| format!("CA bundle {}: {error}", self.ca_bundle))?;
        tracing::info!(count, file = self.ca_bundle, "loaded CA bundle");
        Ok(())
    }
}

/// Sources and schedule for vulnerability data.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct FeedOptions {
    /// Whether this node may fetch feeds. Disable it on nodes that cannot reach the sources. One
    /// node that fetches feeds is enough, because the other nodes get the data from it.
    pub sync: bool,
    /// Hours between syncs; 0 disables scheduled syncs.
    pub interval_hours: u32,
    /// Directory or URL of a mirror, laid out by host and path. If empty, each feed is fetched from
    /// its source.
    pub mirror: String,
    /// A shared copy to sync from instead of the upstream sources, as written by `kedgectl db
    /// publish`: a directory, a URL, or `oci://REGISTRY/REPOSITORY:TAG`. It must be signed with one
    /// of `keys`.
    pub from: String,
    /// Whether to use a feed's public sources if `from` is unavailable, is stale or lacks the feed.
    pub fallback: bool,
    /// Whether NVD may be downloaded from a third party's faster copy.
    pub third_parties: bool,
    /// Base URL or directory by driver name. Takes precedence over `mirror`.
    pub base: std::collections::BTreeMap<String, String>,
    /// Names of disabled drivers.
    pub disabled: Vec<String>,
    /// Files with public keys (PEM). If set, only data signed with one of the keys can be imported.
    pub keys: Vec<String>,
    /// Days after which synced data that its source has not confirmed is a gap; 0 means never.
    pub max_age_days: u32,
    /// Days after which the data of an imported bundle is a gap; 0 means never.
    pub imported_max_age_days: u32,
}

impl FeedOptions {
    /// Reads the files in `keys`. Fails if one is unreadable or contains no key.
    pub(crate) fn public_keys(&self) -> Result<Vec<PublicKey>, String> {
        let mut keys = Vec::new();
        for path in &self.keys {
            let pem = std::fs::read(path).map_err(|error| format!("{path}: {error}"))?;
            let found = PublicKey::all_from_pem(&pem);
            keys.extend(found.map_err(|error| format!("{path}: {error}"))?);
        }
        Ok(keys)
    }
}

impl Default for FeedOptions {
    fn default() -> Self {
        Self {
            sync: true,
            interval_hours: 6,
            mirror: String::new(),
            from: String::new(),
            fallback: false,
            third_parties: true,
            base: std::collections::BTreeMap::new(),
            disabled: Vec::new(),
            keys: Vec::new(),
            max_age_days: kedge_feeds::limits::DATA_AGE_DAYS_MAX,
            imported_max_age_days: kedge_feeds::limits::IMPORTED_DATA_AGE_DAYS_MAX,
        }
    }
}

impl Options {
    /// Validates the settings. On failure, returns the invalid key and the reason.
    pub fn check(&self) -> Result<(), (String, String)> {
        let Range { start, end } = CHILD_MEMORY_MIB;
        if !(start..end).contains(&self.isolation.memory_mib) {
            let text = format!("memory_mib must be from {start} to {}", end - 1);
            return Err(("isolation".into(), text));
        }
        if !(start..end).contains(&self.isolation.sbom_memory_mib) {
            let text = format!("sbom_memory_mib must be from {start} to {}", end - 1);
            return Err(("isolation".into(), text));
        }
        if self.isolation.cpu_s == 0 {
            return Err(("isolation".into(), "cpu_s must be at least 1".into()));
        }
        self.analyzers.check()?;
        self.proxy_config()?;
        self.backups.check().map_err(|(key, text)| (key.to_owned(), text))?;
        let addresses = self.registries.addresses.check();
        addresses.map_err(|(name, text)| (format!("registries.addresses.{name}"), text))?;
        for text in &self.allowed_networks {
            if let Err(error) = text.parse::<kedge_egress::Network>() {
                return Err(("allowed_networks".into(), error.to_string()));
            }
        }
        let places = [&self.feeds.mirror].into_iter().filter(|mirror| !mirror.is_empty());
        for place in places.chain(self.feeds.base.values()) {
            if let Err(error) = place.parse::<kedge_fetch::Location>() {
                return Err(("feeds".into(), error.to_string()));
            }
        }
        self.feeds.public_keys().map_err(|text| ("feeds.keys".to_owned(), text))?;
        let known: Vec<&str> = kedge_feeds::SOURCES.iter().map(|source| source.name).collect();
        let named = self.feeds.base.keys().chain(&self.feeds.disabled);
        for name in named {
            if !known.contains(&name.as_str()) {
                let text = format!(
                    "unknown feed driver '{name}'; available drivers: {}",
                    known.join(", ")
                );
                return Err(("feeds".into(), text));
            }
        }
        Ok(())
    }
}
