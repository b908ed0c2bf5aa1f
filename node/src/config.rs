//! The node's settings. Flags override `KEDGE_*` variables, which override the TOML file.
//!
//! All settings are validated before a port is bound or a file is written. An unknown key is an
//! error that suggests the closest known key. `cluster` has the peer settings, and `adapter` reads
//! the variables of Anchore's Harbor adapter.

pub(crate) mod adapter;
mod clock_offset;
mod cluster;

pub use clock_offset::ClockOffset;
pub use cluster::ClusterConfig;

use crate::environment::{self, Environment, nearest};
use crate::stateful_set::StatefulSet;
use crate::tls::TlsConfig;
use kedge_actors::proxy::ProxyVariables;
use kedge_actors::registries::options::IdentityEnvironment;
use kedge_egress::bindable;
use serde::{Deserialize, Serialize};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

/// Anchore's port, so that its clients work unchanged.
const DEFAULT_LISTEN: &str = "127.0.0.1:8228";
/// Relative to the working directory, where it is easy to find and needs no privileges.
const DEFAULT_DATA_DIR: &str = "kedge-data";
/// Maximum size of the configuration file.
const CONFIG_BYTES_MAX: u64 = 1 << 20;

/// All settings. Field names are the keys in the configuration file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// Whether the node was started by `kedge demo`.
    #[serde(skip)]
    pub is_demo: bool,
    /// Whether the node leaves its data directory to the commands that need a stopped node.
    #[serde(skip)]
    pub is_in_maintenance: bool,
    #[serde(skip)]
    pub stateful_set: Option<StatefulSet>,
    /// Lets tests move the node's clock.
    #[serde(skip)]
    pub clock_offset: ClockOffset,
    /// Directory for all of the node's data.
    pub data_dir: PathBuf,
    /// `ADDR:PORT` of the REST API.
    pub listen: String,
    pub tls: TlsConfig,
    pub cluster: ClusterConfig,
    pub log: LogConfig,
    pub store: StoreConfig,
    /// Analysis, feeds and other background work.
    pub work: kedge_actors::options::Options,
    /// Limits and defaults for requests.
    pub app: kedge_app::options::Options,
    pub rest: kedge_rest::Options,
    #[serde(skip)]
    pub source: Source,
}

/// Origin of the settings that the node may have to update.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Source {
    pub file: Option<PathBuf>,
    /// The flag or variable that set `cluster.id`, or `None` if it came from the file.
    pub cluster_id: Option<&'static str>,
}

impl Source {
    /// Describes where `cluster.id` was set, for error messages.
    #[must_use]
    pub fn of_cluster_id(&self) -> String {
        match (self.cluster_id, &self.file) {
            (Some(given), _) => given.to_owned(),
            (None, Some(file)) => format!("cluster.id in {}", file.display()),
            (None, None) => "cluster.id".to_owned(),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct LogConfig {
    /// `error`, `warn`, `info`, `debug`, `trace`, or directives such as `kedge_actors=debug,info`.
    pub filter: String,
    /// `text` or `json`.
    pub format: LogFormat,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LogFormat {
    Text,
    /// One JSON object per line.
    Json,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct StoreConfig {
    /// Page cache of the state store in MiB.
    pub cache_mib: u64,
    /// Commands are rejected while free disk space is below this value, in MiB.
    pub disk_reserve_mib: u64,
    /// Number of log entries after which a snapshot is taken and the log is truncated.
    pub snapshot_every_entries: u64,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            is_demo: false,
            is_in_maintenance: false,
            stateful_set: None,
            clock_offset: ClockOffset::default(),
            data_dir: DEFAULT_DATA_DIR.into(),
            listen: DEFAULT_LISTEN.into(),
            tls: TlsConfig::default(),
            cluster: ClusterConfig::default(),
            log: LogConfig::default(),
            store: StoreConfig::default(),
            work: kedge_actors::options::Options::default(),
            app: kedge_app::options::Options::default(),
            rest: kedge_rest::Options::default(),
            source: Source::default(),
        }
    }
}

impl Default for LogConfig {
    fn default() -> Self {
        Self { filter: "info".into(), format: LogFormat::Text }
    }
}

impl Default for StoreConfig {
    fn default() -> Self {
        Self { cache_mib: 64, disk_reserve_mib: 256, snapshot_every_entries: 100_000 }
    }
}

/// Command-line flags, which override the file and the environment.
#[derive(Debug, Clone, Default)]
pub struct Flags {
    pub config: Option<PathBuf>,
    pub data_dir: Option<PathBuf>,
    pub listen: Option<String>,
    pub peer_listen: Option<String>,
    pub peer_advertise: Option<String>,
    pub peer_seeds: Vec<String>,
    pub cluster_secret_file: Option<PathBuf>,
    pub node_name: Option<String>,
    pub cluster_id: Option<String>,
}

/// An invalid setting.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigError {
    /// File, variable or flag.
    pub place: String,
    pub what: String,
    /// Suggested fix. May be empty.
    pub hint: String,
}

impl std::fmt::Display for ConfigError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}: {}", self.place, self.what)?;
        if !self.hint.is_empty() {
            write!(f, "\n  hint: {}", self.hint)?;
        }
        Ok(())
    }
}

impl std::error::Error for ConfigError {}

fn error(
    place: impl Into<String>,
    what: impl Into<String>,
    hint: impl Into<String>,
) -> ConfigError {
    ConfigError { place: place.into(), what: what.into(), hint: hint.into() }
}

/// Loads and validates all settings, failing at the first error.
pub fn load(flags: &Flags, environment: &Environment) -> Result<Config, ConfigError> {
    if let Some((name, near)) = environment::unknown(environment) {
        let hint = near.map(|near| format!("did you mean {near}?")).unwrap_or_default();
        return Err(error(name, "unknown environment variable", hint));
    }
    let file =
        flags.config.clone().or_else(|| environment.get(environment::CONFIG).map(PathBuf::from));
    let mut config = match &file {
        Some(path) => read_file(path)?,
        None => Config::default(),
    };
    config.source.file = file;
    adapter::overlay(&mut config, environment)?;
    overlay(&mut config, environment)?;
    if let Some(data_dir) = &flags.data_dir {
        config.data_dir.clone_from(data_dir);
    }
    if let Some(listen) = &flags.listen {
        config.listen.clone_from(listen);
    }
    let cluster = &mut config.cluster;
    if let Some(listen) = &flags.peer_listen {
        cluster.listen.clone_from(listen);
    }
    if let Some(advertise) = &flags.peer_advertise {
        cluster.advertise.clone_from(advertise);
    }
    if let Some(name) = &flags.node_name {
        cluster.name.clone_from(name);
    }
    if !flags.peer_seeds.is_empty() {
        cluster.seeds.clone_from(&flags.peer_seeds);
    }
    if let Some(file) = &flags.cluster_secret_file {
        cluster.secret_file.clone_from(file);
    }
    if let Some(id) = &flags.cluster_id {
        cluster.id.clone_from(id);
        config.source.cluster_id = Some("--cluster-id");
    }
    check(&config)?;
    config.stateful_set = StatefulSet::read(environment, &config.cluster.advertise)
        .map_err(|what| error(environment::STATEFUL_SET, what, ""))?;
    // Resolve a relative path against the current working directory now.
    let mirror = &mut config.work.feeds.mirror;
    if !mirror.is_empty() && !mirror.contains("://") {
        let place = error("work.feeds.mirror", "is not a valid path", "");
        *mirror = std::path::absolute(&*mirror).map_err(|_| place)?.display().to_string();
    }
    Ok(config)
}

/// Sets the options in which a real node differs from a node in a test.
#[must_use]
pub fn for_this_process(mut config: Config) -> Config {
    config.work.isolation.program = Some(crate::procfs::program());
    config.work.isolation.detect_memory_limit(Path::new("/"));
    config.work.registries.addresses.public = true;
    config
}

fn read_file(path: &Path) -> Result<Config, ConfigError> {
    let place = path.display().to_string();
    let unreadable = |e: std::io::Error| error(&place, format!("cannot be read: {e}"), "");
    let size = std::fs::metadata(path).map_err(unreadable)?.len();
    if size > CONFIG_BYTES_MAX {
        let what = format!("file is too large: {size} bytes (limit: {CONFIG_BYTES_MAX})");
        return Err(error(place, what, ""));
    }
    let bytes = std::fs::read(path).map_err(unreadable)?;
    let text = kedge_artifact::encoding::to_utf8(&bytes);
    let Ok(text) = std::str::from_utf8(text.as_deref().unwrap_or(&bytes)) else {
        return Err(error(place, "is not valid UTF-8 or UTF-16".to_owned(), ""));
    };
    parse(&place, text)
}

fn parse(place: &str, text: &str) -> Result<Config, ConfigError> {
    toml::from_str(text).map_err(|fault| {
        let line = fault.span().map_or(1, |span| text[..span.start].matches('\n').count() + 1);
        let message = fault.message().to_owned();
        let hint = anchore_hint(text).unwrap_or_else(|| suggestion(&message));
        error(format!("{place}, line {line}"), message, hint)
    })
}

/// Returns a hint for a file with the settings of Anchore's `config.yaml`.
fn anchore_hint(text: &str) -> Option<String> {
    const ECR_ROLE: &str = "allow_awsecr_iam_auto";

    let is_key = |c: char| c.is_ascii_alphanumeric() || c == '_';
    let mut before_tables = text.lines().take_while(|line| !line.starts_with('['));
    let is_yaml =
        |line: &str| line.starts_with(is_key) && line.trim_start_matches(is_key).starts_with(':');

    if text.lines().any(|line| line.starts_with(ECR_ROLE) && is_yaml(line))
        || before_tables.clone().any(|line| line.starts_with(ECR_ROLE))
    {
        return Some(format!(
            "the file is TOML; write `{ECR_ROLE} = true` in the table `[work.registries]`"
        ));
    }
    before_tables.any(is_yaml).then(|| "the file is TOML, not YAML; write `key = value`".to_owned())
}

/// Derives a "did you mean" hint from serde's "unknown field `x`, expected one of `a`, `b`".
fn suggestion(message: &str) -> String {
    let mut quoted = message.split('`').skip(1).step_by(2);
    match (message.starts_with("unknown field"), quoted.next()) {
        (true, Some(unknown)) => nearest(unknown, quoted)
            .map(|near| format!("did you mean `{near}`?"))
            .unwrap_or_default(),
        (_, _) => String::new(),
    }
}

fn overlay(config: &mut Config, environment: &Environment) -> Result<(), ConfigError> {
    let get = |name: &str| environment.get(name).cloned();
    let number = |name: &str| {
        get(name)
            .map(|text| text.parse::<u32>().map_err(|_| error(name, "must be a whole number", "")))
            .transpose()
    };
    if let Some(value) = get(environment::DATA_DIR) {
        config.data_dir = value.into();
    }
    if let Some(value) = get(environment::LISTEN) {
        config.listen = value;
    }
    if let Some(value) = get(environment::BASE_URL).filter(|value| !value.is_empty()) {
        let is_http = value.starts_with("http://") || value.starts_with("https://");
        if !is_http || crate::base_url::url_host(&value).is_none() {
            let hint = "for example: https://kedge.example.com";
            return Err(error(environment::BASE_URL, "must be an HTTP or HTTPS URL", hint));
        }
        config.app.base_url = value;
    }
    if let Some(value) = get(environment::TLS_CERTIFICATE) {
        config.tls.certificate_file = value.into();
    }
    if let Some(value) = get(environment::TLS_KEY) {
        config.tls.key_file = value.into();
    }
    cluster::overlay(config, environment);
    if let Some(value) = get(environment::MAINTENANCE) {
        let invalid = |_| error(environment::MAINTENANCE, "must be true or false", "");
        config.is_in_maintenance = value.parse().map_err(invalid)?;
    }
    if let Some(value) = get(environment::LOG) {
        check_log_filter(environment::LOG, &value)?;
        config.log.filter = value;
    }
    if let Some(value) = get(environment::LOG_FORMAT) {
        config.log.format = match value.as_str() {
            "text" => LogFormat::Text,
            "json" => LogFormat::Json,
            _ => return Err(error(environment::LOG_FORMAT, "must be text or json", "")),
        };
    }
    if let Some(value) = get(environment::CA_BUNDLE).or_else(|| get(environment::SSL_CERT_FILE)) {
        config.work.ca_bundle = value;
    }
    config.work.proxy_variables = ProxyVariables::read(get);
    config.work.registries.surroundings = IdentityEnvironment::read(get);
    config.work.registries.addresses.read_environment(|name| environment.get(name).cloned());
    if let Some(value) = get(environment::FEEDS_MIRROR) {
        config.work.feeds.mirror = value;
    }
    if let Some(value) = number(environment::FEEDS_INTERVAL_HOURS)? {
        config.work.feeds.interval_hours = value;
    }
    if let Some(value) = number(environment::ANALYZER_COUNT)? {
        config.work.analyzer_count = value;
    }
    Ok(())
}

fn check_log_filter(place: &str, filter: &str) -> Result<(), ConfigError> {
    crate::log_filter::check(filter).map_err(|(what, hint)| error(place, what, hint))
}

fn check(config: &Config) -> Result<(), ConfigError> {
    if config.data_dir.as_os_str().is_empty() {
        return Err(error("data_dir", "must not be empty", ""));
    }
    config.listen_address()?;
    cluster::check(config)?;
    config.tls.check().map_err(|what| error("tls", what, ""))?;
    if let Some(proxy) = config.rest.malformed_proxy() {
        let what = format!("'{proxy}' is neither an address nor a network");
        return Err(error("rest.trusted_proxies", what, "for example: 10.0.0.0/8"));
    }
    check_log_filter("log.filter", &config.log.filter)?;
    let work = &config.work;
    if work.layers_at_a_time == 0 {
        return Err(error("work.layers_at_a_time", "must be at least 1", ""));
    }
    let least = kedge_actors::limits::ANALYSIS_BYTES >> 20;
    if work.analyzer_memory_mib < least {
        let what = format!("one analysis needs up to {least} MiB");
        return Err(error("work.analyzer_memory_mib", what, format!("set it to at least {least}")));
    }
    if config.store.snapshot_every_entries == 0 {
        return Err(error("store.snapshot_every_entries", "must be at least 1", ""));
    }
    if let Err(fault) = config.app.platform() {
        return Err(error("app.platform", fault.to_string(), "for example: linux/amd64"));
    }
    work.check().map_err(|(key, what)| error(format!("work.{key}"), what, ""))
}

impl Config {
    /// Parses the peer address. Returns `None` if peering is disabled.
    pub fn peer_listen_address(&self) -> Result<Option<SocketAddr>, ConfigError> {
        let listen = &self.cluster.listen;
        if listen.is_empty() {
            return Ok(None);
        }
        let hint = format!("for example: {}", cluster::DEFAULT_LISTEN);
        let address = listen.parse();
        let what = || format!("'{listen}' is not ADDR:PORT");
        address.map(bindable).map(Some).map_err(|_| error("cluster.listen", what(), hint))
    }

    /// Parses the API address.
    pub fn listen_address(&self) -> Result<SocketAddr, ConfigError> {
        let hint = format!("for example: {DEFAULT_LISTEN}");
        self.listen
            .parse()
            .map(bindable)
            .map_err(|_| error("listen", format!("'{}' is not ADDR:PORT", self.listen), hint))
    }

    /// Serializes the settings as TOML. They contain no secrets, which a test enforces. Fails if a
    /// path is not UTF-8.
    pub fn to_toml(&self) -> Result<String, ConfigError> {
        toml::to_string_pretty(self).map_err(|fault| error("settings", fault.to_string(), ""))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fault(text: &str) -> ConfigError {
        parse("kedge.toml", text).and_then(|config| check(&config)).unwrap_err()
    }

    #[test]
    fn a_file_in_the_format_of_anchore_names_our_setting() {
        let hint = fault("service_dir: /anchore\nallow_awsecr_iam_auto: True\n").hint;
        assert!(hint.contains("`allow_awsecr_iam_auto = true` in the table `[work.registries]`"));
        assert!(parse("x", "[work.registries]\nallow_awsecr_iam_auto = true\n").is_ok());

        assert!(fault("log_level: INFO\n").hint.contains("not YAML"));
    }

    #[test]
    fn defaults_are_valid_and_round_trip() {
        let config = load(&Flags::default(), &Environment::new()).unwrap();
        assert_eq!(config, Config::default());
        let text = config.to_toml().unwrap();
        assert_eq!(parse("x", &text).unwrap(), config);
        // The secret scan is a setting, and the classifier key is public.
        let text = text.replace("[work.analyzers.secrets]", "");
        let text = text.replace("\nsecret_file = \"\"", "");
        let text = text.replace("[work.analyzers.classifiers]\nfile = \"\"\nkey = \"\"", "");
        for word in ["password", "secret", "token", "key ="] {
            assert!(!text.contains(word), "{word} in {text}");
        }
    }

    #[test]
    fn proxy_variables_are_read_and_not_printed() {
        let variable = ("https_proxy".to_owned(), "http://bob:canary@proxy:3128".to_owned());
        let config = load(&Flags::default(), &Environment::from([variable])).unwrap();
        assert_ne!(config.work.proxy_variables, ProxyVariables::default());
        assert!(!format!("{config:?} {}", config.to_toml().unwrap()).contains("canary"));
        let fault = fault("[work]\nproxy = \"http://bob:canary@proxy:3128\"");
        assert!(fault.place == "work.proxy" && !fault.to_string().contains("canary"), "{fault}");
    }

    #[test]
    fn unknown_keys_report_their_location_and_a_suggestion() {
        let fault = fault("data_dir = \"x\"\nlisen = \"127.0.0.1:1\"\n");
        assert_eq!(fault.place, "kedge.toml, line 2");
        assert_eq!(fault.hint, "did you mean `listen`?");
        let nested = super::parse("f", "[work.feeds]\nmirorr = \"/x\"").unwrap_err();
        assert_eq!(nested.hint, "did you mean `mirror`?");
    }

    #[test]
    fn bad_values_are_refused_before_anything_starts() {
        assert_eq!(fault("listen = \"8228\"").place, "listen");
        assert_eq!(fault("[log]\nfilter = \"kedge=loud\"").place, "log.filter");
        assert_eq!(fault("[work]\nlayers_at_a_time = 0").place, "work.layers_at_a_time");
        assert_eq!(fault("[cluster]\nlisten = \"8229\"").place, "cluster.listen");
        assert_eq!(fault("[cluster]\nlisten = \"0.0.0.0:8229\"").place, "cluster.advertise");
        assert_eq!(fault("[cluster]\nseeds = [\"x\"]").place, "cluster.seeds");
        let unreachable = "[cluster]\nlisten = \"\"\nsecret_file = \"/run/secret\"";
        assert_eq!(fault(unreachable).place, "cluster.secret_file");
        assert_eq!(fault("[cluster]\nname = \"a b\"").place, "cluster.name");
        assert_eq!(fault("[work]\nanalyzer_memory_mib = 1").place, "work.analyzer_memory_mib");
        assert_eq!(
            fault("[work]\nallowed_networks = [\"10.0.0/8\"]").place,
            "work.allowed_networks"
        );
        assert!(fault("listen = 5").what.contains("invalid type"));
    }

    #[test]
    fn flags_override_variables_which_override_the_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("kedge.toml");
        std::fs::write(&path, "listen = \"127.0.0.1:1\"\ndata_dir = \"file\"\n").unwrap();
        let mut environment = Environment::from([
            (environment::CONFIG.to_owned(), path.display().to_string()),
            (environment::LISTEN.to_owned(), "127.0.0.1:2".to_owned()),
        ]);
        let flags = Flags { data_dir: Some("flag".into()), ..Flags::default() };
        let config = load(&flags, &environment).unwrap();
        assert_eq!((config.listen.as_str(), config.data_dir), ("127.0.0.1:2", "flag".into()));
        environment.insert("KEDGE_LISTN".into(), "x".into());
        assert!(load(&flags, &environment).unwrap_err().hint.contains("KEDGE_LISTEN"));
        environment.remove("KEDGE_LISTN");
        let folder = dir.path().display().to_string();
        environment.insert(environment::CREDENTIALS_DIRECTORY.into(), folder);
        let secret = dir.path().join("cluster-secret");
        for (content, expect) in [("\n", PathBuf::new()), ("a secret", secret.clone())] {
            std::fs::write(&secret, content).unwrap();
            assert_eq!(load(&flags, &environment).unwrap().cluster.secret_file, expect);
        }
        environment.insert(environment::CONFIG.into(), "/absent/kedge.toml".into());
        assert!(load(&flags, &environment).unwrap_err().place.contains("/absent/"));
    }
}
