//! All environment variables that the node reads.

use kedge_actors::proxy::PROXY_VARIABLES;
use kedge_actors::registries::options::IdentityEnvironment;
use kedge_egress::ProxyVariables;
use std::collections::BTreeMap;

/// Path of the configuration file.
pub const CONFIG: &str = "KEDGE_CONFIG";
/// Data directory (`data_dir`).
pub const DATA_DIR: &str = "KEDGE_DATA_DIR";
/// Address and port to listen on (`listen`).
pub const LISTEN: &str = "KEDGE_LISTEN";
/// URL at which users reach kedge (`app.base_url`).
pub const BASE_URL: &str = "KEDGE_BASE_URL";
/// PEM file with the certificate of the REST API (`tls.certificate_file`).
pub const TLS_CERTIFICATE: &str = "KEDGE_TLS_CERTIFICATE";
/// PEM file with the certificate's private key (`tls.key_file`).
pub const TLS_KEY: &str = "KEDGE_TLS_KEY";
/// Address and port for peer connections (`cluster.listen`).
pub const PEER_LISTEN: &str = "KEDGE_PEER_LISTEN";
/// `HOST:PORT` at which peers reach this node (`cluster.advertise`).
pub const PEER_ADVERTISE: &str = "KEDGE_PEER_ADVERTISE";
/// Comma-separated peer addresses to try if no known peer responds (`cluster.seeds`).
pub const PEER_SEEDS: &str = "KEDGE_PEER_SEEDS";
/// File with the cluster's shared secret (`cluster.secret_file`).
pub const CLUSTER_SECRET_FILE: &str = "KEDGE_CLUSTER_SECRET_FILE";
/// Display name of this node (`cluster.name`).
pub const NODE_NAME: &str = "KEDGE_NODE_NAME";
/// ID of this node's cluster (`cluster.id`).
pub const CLUSTER_ID: &str = "KEDGE_CLUSTER_ID";
/// `NAMESPACE/NAME` of the StatefulSet whose replicas the membership follows. The Helm chart sets it.
pub const STATEFUL_SET: &str = "KEDGE_STATEFUL_SET";
/// If `true`, `kedge up` waits without opening the data directory. The Helm chart sets it.
pub const MAINTENANCE: &str = "KEDGE_MAINTENANCE";
/// Alternative to `kedge join --token`. `kedge up` uses it to rejoin.
pub const JOIN_TOKEN: &str = "KEDGE_JOIN_TOKEN";
/// The key with which `kedge worker` leases jobs.
pub const WORKER_KEY: &str = "KEDGE_WORKER_KEY";
/// Log filter (`log.filter`), such as `info` or `kedge_actors=debug,info`.
pub const LOG: &str = "KEDGE_LOG";
/// `text` or `json` (`log.format`).
pub const LOG_FORMAT: &str = "KEDGE_LOG_FORMAT";
/// Initial administrator password (default: random). Used only at the first start.
pub const ADMIN_PASSWORD: &str = "KEDGE_ADMIN_PASSWORD";
/// Passphrase that decrypts (`kedge restore`) and encrypts (`kedgectl system backup`) backups.
pub const BACKUP_PASSPHRASE: &str = "KEDGE_BACKUP_PASSPHRASE";
/// PEM file with CA certificates for outbound connections (`work.ca_bundle`).
pub const CA_BUNDLE: &str = "KEDGE_CA_BUNDLE";
/// Standard variable used if `KEDGE_CA_BUNDLE` is not set.
pub const SSL_CERT_FILE: &str = "SSL_CERT_FILE";
/// Directory or URL of a feed mirror (`work.feeds.mirror`).
pub const FEEDS_MIRROR: &str = "KEDGE_FEEDS_MIRROR";
/// Hours between feed syncs (`work.feeds.interval_hours`).
pub const FEEDS_INTERVAL_HOURS: &str = "KEDGE_FEEDS_INTERVAL_HOURS";
/// Number of concurrent analyses (`work.analyzer_count`).
pub const ANALYZER_COUNT: &str = "KEDGE_ANALYZER_COUNT";

/// Prefix of the variables of Anchore's Harbor adapter (`app.harbor`). See `config/adapter.rs`.
pub const ADAPTER: &str = "SCANNER_ADAPTER_";
/// The user that requests with the adapter's key are authenticated as.
pub const ADAPTER_USER: &str = "ANCHORE_USERNAME";

/// Variables that cloud providers set to describe a machine's identity.
pub const IDENTITY: &[&str] = &[
    "AWS_REGION",
    "AWS_ROLE_ARN",
    "AWS_WEB_IDENTITY_TOKEN_FILE",
    "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
    "AWS_CONTAINER_CREDENTIALS_FULL_URI",
    "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
    "AWS_EC2_METADATA_DISABLED",
    "AZURE_AUTHORITY_HOST",
    "AZURE_TENANT_ID",
    "AZURE_CLIENT_ID",
    "AZURE_FEDERATED_TOKEN_FILE",
    "IDENTITY_ENDPOINT",
    "IDENTITY_HEADER",
    "IDENTITY_SERVER_THUMBPRINT",
];

/// The address of the Kubernetes API server, which Kubernetes sets in every pod.
pub const KUBERNETES_HOST: &str = "KUBERNETES_SERVICE_HOST";
pub const KUBERNETES_PORT: &str = "KUBERNETES_SERVICE_PORT";

/// The service manager's notification socket (`sd_notify(3)`).
pub const NOTIFY_SOCKET: &str = "NOTIFY_SOCKET";
/// Watchdog timeout, in microseconds.
pub const WATCHDOG_USEC: &str = "WATCHDOG_USEC";
/// ID of the process that the watchdog applies to.
pub const WATCHDOG_PID: &str = "WATCHDOG_PID";
/// Directory of the service manager's credentials (`LoadCredential`).
pub const CREDENTIALS_DIRECTORY: &str = "CREDENTIALS_DIRECTORY";

/// Variables that service managers set.
const SERVICE_MANAGER_VARIABLES: &[&str] = &[
    NOTIFY_SOCKET,
    WATCHDOG_USEC,
    WATCHDOG_PID,
    CREDENTIALS_DIRECTORY,
    KUBERNETES_HOST,
    KUBERNETES_PORT,
];

/// The node's own variables.
pub const KNOWN: &[&str] = &[
    CONFIG,
    DATA_DIR,
    LISTEN,
    BASE_URL,
    TLS_CERTIFICATE,
    TLS_KEY,
    PEER_LISTEN,
    PEER_ADVERTISE,
    PEER_SEEDS,
    CLUSTER_SECRET_FILE,
    NODE_NAME,
    CLUSTER_ID,
    STATEFUL_SET,
    MAINTENANCE,
    JOIN_TOKEN,
    WORKER_KEY,
    LOG,
    LOG_FORMAT,
    ADMIN_PASSWORD,
    BACKUP_PASSPHRASE,
    CA_BUNDLE,
    SSL_CERT_FILE,
    FEEDS_MIRROR,
    FEEDS_INTERVAL_HOURS,
    ANALYZER_COUNT,
];

/// Variables that only `kedgectl` reads. They are tolerated so that both binaries can share an
/// environment. A `.ci/tidy` test compares this list with `cli/src/environment.rs`.
const KEDGECTL_VARIABLES: &[&str] = &[
    "KEDGE_URL",
    "KEDGE_RETRIES",
    "KEDGE_USERNAME",
    "KEDGE_PASSWORD",
    "KEDGE_API_KEY",
    "KEDGE_ID_TOKEN",
    "KEDGE_ID_TOKEN_FILE",
    "KEDGE_TRUST_RULE",
    "KEDGE_AUDIENCE",
    "KEDGE_ACCOUNT",
    "KEDGE_CONTEXT",
    "KEDGE_TOKEN_FILE",
    "KEDGE_OFFLINE",
    "KEDGE_DB_DIR",
    "KEDGE_ORGANIZATION",
    "KEDGE_LAYER_CACHE",
    "KEDGE_NO_LAYER_CACHE",
    "KEDGE_FEEDS_FROM",
    "KEDGE_FEEDS_KEYS",
    "KEDGE_FEEDS_FALLBACK",
    "KEDGE_ENABLE_FEEDS",
    "KEDGE_NO_THIRD_PARTY_FEEDS",
    "KEDGE_NO_CVE_LOOKUP",
    "KEDGE_NVD_API_KEY",
    "KEDGE_CACHE_DIR",
    "KEDGE_COLOR",
    "KEDGE_PROGRESS",
    "KEDGE_CACERT",
    "KEDGE_INSECURE",
    "KEDGE_REGISTRY_PASSWORD",
    "KEDGE_USER_PASSWORD",
    "KEDGE_REGISTRY_AUTH_USERNAME",
    "KEDGE_REGISTRY_AUTH_PASSWORD",
    "KEDGE_REGISTRY_AUTH_HOST",
];

/// Environment variables by name. Treat all values as secrets.
pub type Environment = BTreeMap<String, String>;

/// Reads this process's `KEDGE_*` variables and the other known variables.
#[must_use]
pub fn read() -> Environment {
    let text = |(name, value): (std::ffi::OsString, std::ffi::OsString)| {
        Some((name.into_string().ok()?, value.into_string().ok()?))
    };
    std::env::vars_os().filter_map(text).filter(|(name, _)| is_ours(name)).collect()
}

fn is_ours(name: &str) -> bool {
    name.starts_with("KEDGE_")
        || name == SSL_CERT_FILE
        || is_of_adapter(name)
        || IDENTITY.contains(&name)
        || IdentityEnvironment::is_unsupported(name)
        || PROXY_VARIABLES.contains(&name)
        || SERVICE_MANAGER_VARIABLES.contains(&name)
}

fn is_of_adapter(name: &str) -> bool {
    name.starts_with(ADAPTER) || name == ADAPTER_USER
}

/// Returns the variables of other tools that are set, and that a user could expect to have an effect.
#[must_use]
pub fn ignored(environment: &Environment) -> Vec<&str> {
    let is_ignored = |name: &&str| {
        IdentityEnvironment::is_unsupported(name) || crate::config::adapter::is_unsupported(name)
    };
    let set = environment.iter().filter(|(_, value)| !value.is_empty());
    let mut names: Vec<&str> = set.map(|(name, _)| name.as_str()).filter(is_ignored).collect();

    if ProxyVariables::read(|name| environment.get(name).cloned()).ignores_all_proxy() {
        names.push("ALL_PROXY");
    }
    names
}

/// Returns the first unknown variable and the closest known name.
#[must_use]
pub fn unknown(environment: &Environment) -> Option<(String, Option<&'static str>)> {
    let strange = environment.keys().find(|name| {
        let name = name.as_str();
        // Kubernetes injects these for services named `kedge` or `kedge-*`.
        let injected =
            ["_SERVICE_HOST", "_SERVICE_PORT", "_PORT_"].iter().any(|part| name.contains(part))
                || name.ends_with("_PORT");
        !injected
            && !is_of_adapter(name)
            && !KNOWN.contains(&name)
            && !IDENTITY.contains(&name)
            && !IdentityEnvironment::is_unsupported(name)
            && !PROXY_VARIABLES.contains(&name)
            && !SERVICE_MANAGER_VARIABLES.contains(&name)
            && !KEDGECTL_VARIABLES.contains(&name)
    })?;
    Some((strange.clone(), nearest(strange, KNOWN.iter().copied())))
}

/// Returns the candidate most similar to `word`, if any is similar enough.
pub fn nearest<'a>(word: &str, candidates: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    candidates
        .into_iter()
        .map(|candidate| (strsim::normalized_damerau_levenshtein(word, candidate), candidate))
        .filter(|(likeness, _)| *likeness > 0.5)
        .max_by(|a, b| a.0.total_cmp(&b.0))
        .map(|(_, candidate)| candidate)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unsupported_variables_of_other_tools_are_ignored_but_not_unknown() {
        let variables = [
            ("ALL_PROXY", "socks5://127.0.0.1:1"),
            ("AWS_ENDPOINT_URL_S3", "http://127.0.0.1:1"),
            ("AWS_PROFILE", ""),
            ("AWS_REGION", "eu-west-1"),
            ("SCANNER_ADAPTER_API_KEY", "misspelled"),
            ("SCANNER_ADAPTER_REPORT_CACHE_TTL", "180"),
        ];
        let environment = variables.map(|(name, value)| (name.to_owned(), value.to_owned())).into();

        let expected = ["AWS_ENDPOINT_URL_S3", "SCANNER_ADAPTER_API_KEY", "ALL_PROXY"];
        assert_eq!(ignored(&environment), expected);
        assert_eq!(unknown(&environment), None);
    }

    #[test]
    fn a_misspelled_variable_gets_a_suggestion() {
        let set = |name: &str| Environment::from([(name.to_owned(), "x".to_owned())]);
        assert_eq!(
            unknown(&set("KEDGE_LISTN")),
            Some(("KEDGE_LISTN".into(), Some("KEDGE_LISTEN")))
        );
        assert_eq!(unknown(&set("KEDGE_LISTEN")), None);
        for name in ["KEDGE_SERVICE_HOST", "KEDGE_PORT", "KEDGE_PEERS_PORT_8229_TCP_ADDR"] {
            assert_eq!(unknown(&set(name)), None, "Kubernetes sets it");
        }
        for name in ["KEDGE_URL", "KEDGE_RETRIES"] {
            assert_eq!(unknown(&set(name)), None, "kedgectl reads it");
        }
    }
}
