//! All access to environment variables goes through this module.

use crate::anchorectl;
use crate::exit::Failure;
use kedge_artifact::image::Platform;
use kedge_egress::{PROXY_VARIABLES, ProxyConfig, ProxyVariables};
use kedge_source::MavenRepository;
use std::path::PathBuf;

pub(crate) const CHECK_DETAILS: &str = "ANCHORECTL_CHECK_DETAILS";
pub(crate) const FAIL_BASED_ON_RESULTS: &str = "ANCHORECTL_FAIL_BASED_ON_RESULTS";
pub(crate) const SOURCE_DATE_EPOCH: &str = "SOURCE_DATE_EPOCH";
pub(crate) const COSIGN_PASSWORD: &str = "COSIGN_PASSWORD";

/// Names and meanings, for `kedgectl help environment`.
pub(crate) const TABLE: &[(&str, &str)] = &[
    ("KEDGE_URL", "node URL, or a comma-separated list of nodes"),
    ("KEDGE_RETRIES", "number of retries when a node is busy or unreachable (default: 4)"),
    ("KEDGE_USERNAME", "username for the node"),
    ("KEDGE_PASSWORD", "password for the node"),
    ("KEDGE_API_KEY", "API key, instead of a username and password"),
    ("KEDGE_ID_TOKEN", "OpenID token of a pipeline, instead of an API key (kedgectl trust)"),
    ("KEDGE_ID_TOKEN_FILE", "file with the OpenID token of a pod"),
    ("KEDGE_TRUST_RULE", "trust rule to log in with, if several accept the token"),
    ("KEDGE_AUDIENCE", "audience of the token from GitHub Actions (default: the node's URL)"),
    (
        "ACTIONS_ID_TOKEN_REQUEST_URL",
        "token service of GitHub Actions, used without other credentials",
    ),
    ("ACTIONS_ID_TOKEN_REQUEST_TOKEN", "credential for that service"),
    ("KEDGE_ACCOUNT", "account to run commands in (default: the user's own)"),
    ("KEDGE_CONTEXT", "saved context to use (kedgectl context list)"),
    ("KEDGE_CACERT", "PEM file with additional CA certificates to trust for the node"),
    ("SSL_CERT_FILE", "PEM file with additional CA certificates to trust, except for git:URL"),
    ("KEDGE_INSECURE", "if true, skip verification of the node's TLS certificate"),
    ("ANCHORECTL_URL", "fallback for KEDGE_URL"),
    ("ANCHORECTL_USERNAME", "fallback for KEDGE_USERNAME"),
    ("ANCHORECTL_PASSWORD", "fallback for KEDGE_PASSWORD"),
    ("ANCHORECTL_ACCOUNT", "fallback for KEDGE_ACCOUNT"),
    (FAIL_BASED_ON_RESULTS, "if true, same as --gate for image, source and application checks"),
    (CHECK_DETAILS, "'findings' selects details.findings in the JSON of 'anchorectl image check'"),
    ("KEDGE_DB_DIR", "directory of the local vulnerability database"),
    ("KEDGE_LAYER_CACHE", "directory of the layer cache (same as --layer-cache)"),
    ("KEDGE_NO_LAYER_CACHE", "read every layer (same as --no-layer-cache)"),
    (
        "KEDGE_FEEDS_MIRROR",
        "directory or URL that scans and 'db update' read instead of the upstreams",
    ),
    ("KEDGE_FEEDS_FROM", "shared copy of the vulnerability data (same as --feeds-from)"),
    ("KEDGE_FEEDS_FALLBACK", "use public sources if that copy fails (same as --feeds-fallback)"),
    ("KEDGE_ENABLE_FEEDS", "optional feeds for scans (same as --enable-feed)"),
    ("KEDGE_NO_THIRD_PARTY_FEEDS", "get NVD only from NVD (same as --no-third-party-feeds)"),
    ("KEDGE_FEEDS_KEYS", "public keys of the shared copy's publisher (same as --feeds-keys)"),
    ("KEDGE_NO_CVE_LOOKUP", "never send CVE IDs to NVD"),
    ("KEDGE_NVD_API_KEY", "NVD API key"),
    ("NVD_API_KEY", "fallback for KEDGE_NVD_API_KEY"),
    ("KEDGE_ORGANIZATION", "author of generated SBOMs (same as --organization)"),
    (SOURCE_DATE_EPOCH, "date of the SBOM of a target without one, in seconds since 1970"),
    ("KEDGE_OFFLINE", "if true, connect only to the target's registry"),
    ("KEDGE_REGISTRY_AUTH_HOST", "registry for the next two variables (default: the target's)"),
    ("KEDGE_REGISTRY_AUTH_USERNAME", "registry username for local scans"),
    ("KEDGE_REGISTRY_AUTH_PASSWORD", "registry password for local scans"),
    ("KEDGE_REGISTRY_PASSWORD", "password for 'registry add' and 'registry update'"),
    ("ANCHORECTL_REGISTRY_PASSWORD", "fallback for KEDGE_REGISTRY_PASSWORD"),
    ("KEDGE_USER_PASSWORD", "new password for 'user add' and 'user set-password'"),
    ("ANCHORECTL_USER_PASSWORD", "fallback for KEDGE_USER_PASSWORD"),
    ("ANCHORE_PASSWORD", "password or API key that 'migrate' uses for Anchore"),
    ("CS_DEFAULT_BRANCH_IMAGE", "image of the default branch, for '-o gitlab'"),
    ("KEDGE_BACKUP_PASSPHRASE", "passphrase for 'system backup', 'verify' and 'restore'"),
    (COSIGN_PASSWORD, "password of the private key for 'attest' and 'application export'"),
    ("DOCKER_CONFIG", "directory of Docker's registry credentials and contexts"),
    ("REGISTRY_AUTH_FILE", "Podman's registry credentials file"),
    ("DOCKER_AUTH_CONFIG", "registry credentials, in the format of Docker's config.json"),
    ("DOCKER_DEFAULT_PLATFORM", "default of --platform for an image in a registry"),
    ("DOCKER_HOST", "address of the Docker engine, for docker:NAME and --prefer-docker"),
    ("DOCKER_CONTEXT", "Docker context, if DOCKER_HOST is not set (default: the current one)"),
    ("CONTAINER_HOST", "address of the Podman service, for podman:NAME"),
    ("CONTAINER_CONNECTION", "Podman connection, for podman:NAME"),
    ("SSH_AUTH_SOCK", "passed to git for git:URL, along with PATH, HOME and the proxy variables"),
    ("GIT_SSL_CAINFO", "PEM file with the CA certificates that git trusts for git:URL"),
    ("MAVEN_OPTS", "Maven's local repository, as -Dmaven.repo.local=DIR; MAVEN_ARGS also works"),
    ("MAVEN_ARGS", "Maven's settings for --fetch-poms, as -s FILE (default: ~/.m2/settings.xml)"),
    ("CI", "if set, --baseline fetches the commits that it needs; 'auto' reads the CI's variables"),
    ("AWS_REGION", "region for 'agent ecs' (fallback: AWS_DEFAULT_REGION)"),
    (
        "AWS_ACCESS_KEY_ID",
        "credentials for 'agent ecs', with AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN \
         (default: the machine's role)",
    ),
    (
        "KUBERNETES_SERVICE_HOST",
        "API server for 'agent kubernetes' in a pod, with KUBERNETES_SERVICE_PORT",
    ),
    ("HOSTNAME", "instance name that an agent reports"),
    ("KEDGE_COLOR", "auto, always or never"),
    ("KEDGE_PROGRESS", "auto, plain, json or none"),
    ("NO_COLOR", "if set, disable color"),
    ("CLICOLOR_FORCE", "if 1, use color even when output is piped"),
    ("COLUMNS", "width of the terminal"),
    ("XDG_CONFIG_HOME", "base directory of kedge/config.toml (default: ~/.config)"),
    ("XDG_CACHE_HOME", "base directory of kedge/db (default: ~/.cache)"),
    ("XDG_RUNTIME_DIR", "base directory of containers/auth.json"),
    ("HTTPS_PROXY", "proxy for https:// URLs of nodes, feeds and registries; lowercase also works"),
    ("HTTP_PROXY", "proxy for http:// URLs"),
    ("ALL_PROXY", "fallback for HTTPS_PROXY and HTTP_PROXY; must be an HTTP proxy"),
    ("NO_PROXY", "hosts, domains and networks that bypass the proxy, separated by commas"),
];

/// Returns a variable's value, treating an empty one as unset. Under the name `anchorectl`, its
/// configuration file is the fallback.
pub(crate) fn get(name: &str) -> Option<String> {
    std::env::var_os(name)
        .map(|value| value.to_string_lossy().into_owned())
        .filter(|value| !value.is_empty())
        .or_else(|| anchorectl::config::value(name))
}

/// Returns true if a variable is set to the empty string.
pub(crate) fn is_empty(name: &str) -> bool {
    std::env::var_os(name).is_some_and(|value| value.is_empty())
}

/// The first of several variables that is set.
pub(crate) fn first(names: &[&str]) -> Option<String> {
    names.iter().find_map(|name| get(name))
}

/// Returns true if a failed policy check must fail the command. A value that is not a boolean is an
/// error, so that a typo cannot disable the gate.
pub(crate) fn is_gate_enabled(flag: bool) -> Result<bool, Failure> {
    Ok(flag || boolean(FAIL_BASED_ON_RESULTS)? == Some(true))
}

pub(crate) fn boolean(name: &str) -> Result<Option<bool>, Failure> {
    let invalid = || Failure::usage(format!("{name} must be true or false"));
    get(name).map(|value| parse_boolean(&value).ok_or_else(invalid)).transpose()
}

/// Accepts the spellings of Go's `strconv.ParseBool`.
pub(crate) fn parse_boolean(text: &str) -> Option<bool> {
    match text.trim().to_ascii_lowercase().as_str() {
        "true" | "t" | "1" => Some(true),
        "false" | "f" | "0" => Some(false),
        _ => None,
    }
}

/// Returns the names of all variables that have a value.
pub(crate) fn names() -> impl Iterator<Item = String> {
    let set = std::env::vars_os().filter(|(_, value)| !value.is_empty());
    set.map(|(name, _)| name.to_string_lossy().into_owned())
}

/// Names of the `ANCHORECTL_*` variables that are set but have no effect, sorted.
pub(crate) fn ignored_anchorectl_variables() -> Vec<String> {
    let mut names: Vec<String> = names()
        .chain(anchorectl::config::variables())
        .filter(|name| name.starts_with("ANCHORECTL_"))
        .filter(|name| !(anchorectl::is_invoked() && anchorectl::defaults::is_supported(name)))
        .filter(|name| TABLE.iter().all(|(known, _)| known != name))
        .collect();
    names.sort_unstable();
    names
}

/// Returns the proxy configuration. The Kubernetes API of the pod's own cluster bypasses the proxy.
pub(crate) fn proxy_config() -> ProxyConfig {
    let variables = ProxyVariables::read(get);
    let cluster = get("KUBERNETES_SERVICE_HOST");
    ProxyConfig::from_variables(&variables)
        .with_no_proxy(variables.no_proxy().chain(cluster.as_deref()))
        .with_loopback_tunnel()
}

pub(crate) fn home() -> Option<PathBuf> {
    get(if cfg!(windows) { "USERPROFILE" } else { "HOME" }).map(PathBuf::from)
}

fn docker_config_dir() -> Option<PathBuf> {
    get("DOCKER_CONFIG").map(PathBuf::from).or_else(|| Some(home()?.join(".docker")))
}

pub(crate) fn docker_default_platform() -> Result<Option<Platform>, Failure> {
    let name = "DOCKER_DEFAULT_PLATFORM";
    let text = get(name).map(|text| text.to_ascii_lowercase()).filter(|text| text != "linux");

    let platform = text.map(|text| normalize_platform(&text).parse()).transpose();
    platform.map_err(|error| Failure::usage(format!("{name}: {error}")))
}

/// Accepts the spellings of `Parse` in containerd/platforms. Every variant of amd64 runs the plain image.
fn normalize_platform(text: &str) -> String {
    let (os, machine) = text.split_once('/').unwrap_or(("linux", text));
    let machine = match machine.split('/').next().unwrap_or_default() {
        "amd64" | "x86_64" | "x86-64" => "amd64",
        "aarch64" => "arm64",
        "armhf" => "arm/v7",
        "armel" => "arm/v6",
        "i386" => "386",
        _ => machine,
    };
    format!("{os}/{machine}")
}

pub(crate) fn engine_settings() -> kedge_source::EngineSettings {
    kedge_source::EngineSettings {
        docker_host: get("DOCKER_HOST"),
        docker_context: get("DOCKER_CONTEXT"),
        docker_config: docker_config_dir(),
        container_host: get("CONTAINER_HOST"),
        container_connection: get("CONTAINER_CONNECTION"),
        xdg_runtime_dir: get("XDG_RUNTIME_DIR").map(PathBuf::from),
    }
}

/// Returns the engine settings, Git environment and Maven repository that local targets need.
pub(crate) fn surroundings() -> kedge_source::LocalEnvironment {
    let passed = ["PATH", "HOME", "SSH_AUTH_SOCK", "SYSTEMROOT", "USERPROFILE"];
    let passed =
        passed.into_iter().chain(["GIT_SSL_CAINFO", "GIT_SSL_CAPATH"]).chain(PROXY_VARIABLES);
    let with_value = |name: &str| get(name).map(|value| (name.to_owned(), value));
    kedge_source::LocalEnvironment {
        engines: engine_settings(),
        git_environment: passed.filter_map(with_value).collect(),
        maven: maven_repository(),
    }
}

/// Returns the user's Maven settings, and whether the user has named the file.
pub(crate) fn maven_settings() -> Option<(PathBuf, bool)> {
    let arguments = get("MAVEN_ARGS").unwrap_or_default().replace("--settings=", "-s ");
    let mut words =
        arguments.split_whitespace().skip_while(|word| !matches!(*word, "-s" | "--settings"));

    let named = words.nth(1).map(|path| (PathBuf::from(path.trim_matches(['"', '\''])), true));
    named.or_else(|| Some((home()?.join(".m2/settings.xml"), false)))
}

/// Returns true in a CI job. Jenkins, Azure Pipelines and TeamCity may not set `CI`.
pub(crate) fn is_ci() -> bool {
    let is_set = |name: &str| get(name).is_some_and(|value| parse_boolean(&value) != Some(false));
    ["CI", "JENKINS_URL", "TF_BUILD", "TEAMCITY_VERSION"].into_iter().any(is_set)
}

pub(crate) fn maven_repository() -> Option<MavenRepository> {
    let mut options = ["MAVEN_ARGS", "MAVEN_OPTS"].into_iter().filter_map(get);
    let named = options.find_map(|options| MavenRepository::of_options(&options));
    named.or_else(|| MavenRepository::of_user(&home()?))
}

/// Returns the options for discovering this machine's AWS identity.
pub(crate) fn amazon() -> kedge_registry::Options {
    use kedge_registry::login::{Addresses, IdentityEnvironment};
    let addresses = Addresses { public: true, ..Addresses::default() };
    kedge_registry::Options {
        addresses,
        environment: IdentityEnvironment::read(get),
        ..kedge_registry::Options::default()
    }
}

/// Returns an XDG base directory. Relative paths are ignored, as the XDG specification requires.
fn xdg(name: &str, below_home: &str) -> Option<PathBuf> {
    let named = get(name).map(PathBuf::from).filter(|path| path.is_absolute());
    named.or_else(|| Some(home()?.join(below_home)))
}

pub(crate) fn config_file() -> Option<PathBuf> {
    Some(xdg("XDG_CONFIG_HOME", ".config")?.join("kedge/config.toml"))
}

/// Returns the default directory of the local database.
pub(crate) fn database_dir() -> Option<PathBuf> {
    Some(xdg("XDG_CACHE_HOME", ".cache")?.join("kedge/db"))
}

pub(crate) fn layer_cache_dir() -> Option<PathBuf> {
    Some(xdg("XDG_CACHE_HOME", ".cache")?.join("kedge/layers"))
}

pub(crate) fn pom_cache_dir() -> Option<PathBuf> {
    Some(xdg("XDG_CACHE_HOME", ".cache")?.join("kedge/poms"))
}

/// Files that may hold registry credentials, the most specific first.
pub(crate) fn registry_auth_files() -> Vec<PathBuf> {
    let mut files = Vec::new();
    files.extend(get("REGISTRY_AUTH_FILE").map(PathBuf::from));
    files.extend(docker_config_dir().map(|directory| directory.join("config.json")));
    files.extend(podman_runtime_dir().map(|directory| directory.join("auth.json")));
    files.extend(xdg("XDG_CONFIG_HOME", ".config").map(|base| base.join("containers/auth.json")));
    files.extend(home().map(|home| home.join(".config/containers/auth.json")));
    files.dedup();
    files
}

/// Source: `getPathToAuthWithOS` in containers/image.
fn podman_runtime_dir() -> Option<PathBuf> {
    let named = get("XDG_RUNTIME_DIR").map(|base| PathBuf::from(base).join("containers"));

    #[cfg(target_os = "linux")]
    let named = named.or_else(|| {
        let user = std::os::unix::fs::MetadataExt::uid(&std::fs::metadata("/proc/self").ok()?);
        Some(format!("/run/containers/{user}").into())
    });
    named
}

/// Returns Podman's `registries.conf`, and the directories of its drop-in files.
pub(crate) fn registries_conf_places() -> (Option<PathBuf>, Vec<PathBuf>) {
    let system = PathBuf::from("/etc/containers");
    let user = home().map(|home| home.join(".config/containers"));

    // The user's file hides the system's file and its drop-in files.
    let has_user_file = user.as_ref().is_some_and(|base| base.join("registries.conf").exists());
    let bases: Vec<PathBuf> = (!has_user_file).then_some(system).into_iter().chain(user).collect();

    let named = get("CONTAINERS_REGISTRIES_CONF").map(PathBuf::from);
    let main = named.or_else(|| Some(bases.first()?.join("registries.conf")));
    (main, bases.iter().map(|base| base.join("registries.conf.d")).collect())
}

/// Grype's configuration files outside the working directory.
pub(crate) fn grype_files() -> Vec<PathBuf> {
    let in_home = home().map(|home| home.join(".grype.yaml"));
    let in_config = xdg("XDG_CONFIG_HOME", ".config").map(|base| base.join("grype/config.yaml"));
    in_home.into_iter().chain(in_config).collect()
}

/// AnchoreCTL's configuration files, in its search order.
pub(crate) fn anchorectl_files() -> Vec<PathBuf> {
    let names = [".anchorectl.yaml", "anchorectl.yaml"];
    let mut files = names.map(PathBuf::from).to_vec();
    files.push(".anchorectl/config.yaml".into());
    files.extend(home().into_iter().flat_map(|home| names.map(|name| home.join(name))));
    files.extend(xdg("XDG_CONFIG_HOME", ".config").map(|base| base.join("anchorectl/config.yaml")));
    files
}

#[cfg(test)]
mod tests {
    use super::{TABLE, normalize_platform};
    use std::collections::BTreeSet;

    #[test]
    fn the_platform_spellings_of_docker_are_accepted() {
        for (text, expected) in [
            ("linux/x86_64", "linux/amd64"),
            ("linux/amd64/v2", "linux/amd64"),
            ("aarch64", "linux/arm64"),
            ("linux/arm/v7", "linux/arm/v7"),
        ] {
            assert_eq!(normalize_platform(text), expected);
        }
    }

    #[test]
    fn names_are_unique() {
        let names: BTreeSet<_> = TABLE.iter().map(|(name, _)| name).collect();
        assert_eq!(names.len(), TABLE.len());
    }
}
