//! Registry credentials for local scans.
//!
//! Environment variables take precedence. Next come the Docker and Podman configuration files and
//! the credential helpers that they name, which `helper` runs.

mod helper;

use crate::environment as env;
use crate::exit::Failure;
use crate::limits::CONFIG_BYTES_MAX;
use crate::ui::warn_once;
use base64::Engine;
use kedge_api::anchore::users::Secret;
use kedge_artifact::reference::Reference;
use kedge_registry::{Credential, Endpoint, Password};
use serde::{Deserialize, Deserializer};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

/// The fields of Docker's `config.json` and Podman's `auth.json` that kedge uses.
#[derive(Default, Deserialize)]
struct AuthFile {
    #[serde(default, deserialize_with = "entries")]
    auths: BTreeMap<String, AuthEntry>,
    /// Default credential helper.
    #[serde(default, rename = "credsStore", deserialize_with = "null_as_default")]
    store: String,
    /// Credential helpers for individual registries.
    #[serde(default, rename = "credHelpers", deserialize_with = "null_as_default")]
    helpers: BTreeMap<String, String>,
}

#[derive(Default, Deserialize)]
struct AuthEntry {
    #[serde(default, alias = "Auth")]
    auth: String,
    #[serde(default)]
    username: String,
    #[serde(default)]
    password: String,
    /// Identity token that a registry issued in place of the password.
    #[serde(default, rename = "identitytoken")]
    identity: String,
    /// Bearer token for the registry itself.
    #[serde(default, rename = "registrytoken")]
    token: String,
}

fn entries<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<BTreeMap<String, AuthEntry>, D::Error> {
    let entries: BTreeMap<String, Option<AuthEntry>> = null_as_default(deserializer)?;
    Ok(entries.into_iter().map(|(key, entry)| (key, entry.unwrap_or_default())).collect())
}

/// Go reads `null` as an empty value.
fn null_as_default<'de, D, T>(deserializer: D) -> Result<T, D::Error>
where
    D: Deserializer<'de>,
    T: Default + Deserialize<'de>,
{
    Ok(Option::deserialize(deserializer)?.unwrap_or_default())
}

/// Returns the endpoint for an image that the user named. Private and loopback addresses are
/// allowed because the user chose the registry explicitly.
pub(crate) fn endpoint(
    reference: &Reference,
    tls_verify: bool,
    is_other_registry: bool,
) -> Result<Endpoint, Failure> {
    let credential = match from_environment(&reference.registry, is_other_registry)? {
        Some(credential) => credential,
        None => from_files(reference)?,
    };
    let host = reference.registry.rsplit_once(':').map_or(&*reference.registry, |(host, _)| host);
    Ok(Endpoint {
        credential,
        tls_verify,
        // Allow a token server on any port of the registry's host, as Docker does for its own
        // credentials.
        token_hosts: vec![format!("{host}:*")],
        ..Endpoint::explicit(reference.registry.clone())
    })
}

/// Without a host, the variables are for the target's registry, and no other registry receives them.
fn from_environment(
    registry: &str,
    is_other_registry: bool,
) -> Result<Option<Credential>, Failure> {
    let username = env::get("KEDGE_REGISTRY_AUTH_USERNAME");
    let password = env::get("KEDGE_REGISTRY_AUTH_PASSWORD");
    let host = env::get("KEDGE_REGISTRY_AUTH_HOST");
    if host.map_or(is_other_registry, |host| !host.eq_ignore_ascii_case(registry)) {
        return Ok(None);
    }
    match (username, password) {
        (None, None) => Ok(None),
        (Some(username), Some(password)) => {
            Ok(Some(Credential::Basic { username, password: Password::new(password) }))
        }
        (Some(_), None) | (None, Some(_)) => Err(Failure::usage(
            "KEDGE_REGISTRY_AUTH_USERNAME and KEDGE_REGISTRY_AUTH_PASSWORD must be set together",
        )),
    }
}

fn from_files(reference: &Reference) -> Result<Credential, Failure> {
    for file in default_files() {
        if let Some(credential) = from_helpers(&file, &reference.registry)? {
            return Ok(credential);
        }
        if let Some(credential) = choose(&file, reference) {
            return Ok(credential);
        }
    }
    Ok(Credential::Anonymous)
}

/// Queries the registry's credential helper, or else the default helper.
fn from_helpers(file: &AuthFile, registry: &str) -> Result<Option<Credential>, Failure> {
    let own = file.helpers.iter().find(|(key, _)| normal(key) == registry).map(|(_, name)| name);
    let Some(name) = own.or(Some(&file.store)).filter(|name| !name.is_empty()) else {
        return Ok(None);
    };
    // Helpers store Docker Hub under its legacy URL.
    let server = if registry == "docker.io" { "https://index.docker.io/v1/" } else { registry };

    // `docker login` adds an empty entry when the default helper stores the credentials.
    let is_expected = own.is_some() || file.auths.keys().any(|key| normal(key) == registry);
    helper::get_credential(name, server, is_expected)
}

/// An unusable file only causes a warning, because a public image needs no credentials.
fn default_files() -> impl Iterator<Item = AuthFile> {
    let variable = "DOCKER_AUTH_CONFIG";
    let inline = env::get(variable).map(|text| (variable.to_owned(), Ok(text.into_bytes())));
    let files = env::registry_auth_files().into_iter();
    let files = files.map(|path| (path.display().to_string(), read(&path)));

    inline.into_iter().chain(files).filter_map(|(place, bytes)| {
        let file = bytes.map_err(|error| error.to_string()).and_then(|bytes| parse(&bytes));
        let warn = |cause: &String| warn_once(&format!("{place} is ignored: {cause}"));
        file.inspect_err(warn).ok()
    })
}

/// A missing file is empty.
fn read(path: &Path) -> io::Result<Vec<u8>> {
    if !path.exists() {
        return Ok(Vec::new());
    }

    let mut bytes = Vec::new();
    File::open(path)?.take(CONFIG_BYTES_MAX).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// The error omits the parser's message, which may quote a password.
fn parse(bytes: &[u8]) -> Result<AuthFile, String> {
    if bytes.trim_ascii().is_empty() {
        return Ok(AuthFile::default());
    }
    serde_json::from_slice(bytes).map_err(|error| {
        format!("line {} is not valid in Docker's configuration format", error.line())
    })
}

/// Credentials that Docker or Podman stored.
pub(crate) struct StoredLogin {
    /// Host, with a path if the credentials are limited to it.
    pub(crate) registry: String,
    pub(crate) username: String,
    /// The password, or the reason that a node cannot use these credentials.
    pub(crate) password: Result<Secret, String>,
}

/// Returns the credentials in `file`, or in all default files. The first entry for a registry wins.
pub(crate) fn stored(file: Option<&Path>) -> Result<Vec<StoredLogin>, Failure> {
    let files = match file {
        Some(path) => {
            let bytes = crate::input::document(path)?;
            let read = serde_json::from_slice(&bytes).map_err(|_| {
                Failure::error(format!(
                    "{}: not a Docker or Podman configuration file",
                    path.display()
                ))
            });
            vec![read?]
        }
        None => default_files().collect(),
    };
    let mut found: BTreeMap<String, StoredLogin> = BTreeMap::new();
    for file in &files {
        let names = file.auths.keys().chain(file.helpers.keys()).map(|key| normal(key));
        for registry in names.collect::<BTreeSet<String>>() {
            if found.contains_key(&registry) {
                continue;
            }
            if let Some(login) = stored_login(file, &registry) {
                found.insert(registry, login);
            }
        }
    }
    Ok(found.into_values().collect())
}

fn stored_login(file: &AuthFile, registry: &str) -> Option<StoredLogin> {
    let login = |username: String, password| {
        Some(StoredLogin { registry: registry.to_owned(), username, password })
    };
    let own = file.auths.iter().find(|(key, _)| normal(key) == registry).map(|(_, entry)| entry);
    let credential = match from_helpers(file, registry) {
        Ok(found) => found.or_else(|| own.and_then(credential))?,
        Err(failure) => return login(String::new(), Err(failure.message)),
    };
    match credential {
        Credential::Basic { username, password } => {
            login(username, Ok(Secret::new(password.expose().to_owned())))
        }
        Credential::Identity { .. } | Credential::Token { .. } => {
            let text = "only a temporary session token is stored; add the registry with a password";
            login(String::new(), Err(text.to_owned()))
        }
        Credential::Anonymous => None,
    }
}

/// Returns the entry with the longest path that contains the repository.
fn choose(file: &AuthFile, reference: &Reference) -> Option<Credential> {
    let wanted = reference.name();
    let matching = file.auths.iter().filter_map(|(key, entry)| {
        let name = normal(key);
        let inside = wanted == name || wanted.strip_prefix(&name)?.starts_with('/');
        inside.then_some(((name.len(), name == *key), entry))
    });

    // Among equal names, the exact spelling wins over a URL.
    let (_, entry) = matching.max_by_key(|(rank, _)| *rank)?;
    let found = credential(entry);
    if found.is_none() && !entry.auth.is_empty() {
        let registry = &reference.registry;
        warn_once(&format!("the stored credentials for {registry} are invalid; log in again"));
    }
    found
}

/// Normalizes a key. A key is a host, a host with a path, or a URL that an old version of Docker
/// wrote.
fn normal(key: &str) -> String {
    // Docker and Podman ignore the path of a URL.
    let host_of_url = key.split_once("://").and_then(|(_, rest)| rest.split('/').next());
    let key = host_of_url.unwrap_or(key);
    let key = key.trim_end_matches('/');
    let key = key.strip_suffix("/v1").or_else(|| key.strip_suffix("/v2")).unwrap_or(key);
    let (host, path) = key.split_once('/').map_or((key, ""), |(host, path)| (host, path));
    let host = match host.to_ascii_lowercase().as_str() {
        "index.docker.io" | "registry-1.docker.io" => "docker.io".to_owned(),
        other => other.to_owned(),
    };
    if path.is_empty() { host } else { format!("{host}/{path}") }
}

fn credential(entry: &AuthEntry) -> Option<Credential> {
    if !entry.token.is_empty() {
        return Some(Credential::Token { token: Password::new(entry.token.clone()) });
    }
    if !entry.identity.is_empty() {
        return Some(Credential::Identity { token: Password::new(entry.identity.clone()) });
    }
    let (username, password) = if entry.auth.is_empty() {
        (entry.username.clone(), entry.password.clone())
    } else {
        let bytes = base64::engine::general_purpose::STANDARD.decode(entry.auth.trim()).ok()?;
        let text = String::from_utf8(bytes).ok()?;
        let (username, password) = text.split_once(':')?;
        (username.to_owned(), password.trim_end_matches('\0').to_owned())
    };
    helper::login(username, password)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn user(file: &str, reference: &str) -> Option<String> {
        let file: AuthFile = serde_json::from_str(file).unwrap();
        match choose(&file, &reference.parse().unwrap())? {
            Credential::Basic { username, .. } => Some(username),
            Credential::Identity { .. } => Some("identity".to_owned()),
            Credential::Token { .. } => Some("token".to_owned()),
            Credential::Anonymous => None,
        }
    }

    #[test]
    fn stored_logins_are_those_that_a_node_can_use() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("config.json");
        let text = r#"{"auths":{
            "q.io/team":{"auth":"Yjp4"},
            "https://index.docker.io/v1/":{"auth":"Yzp4"},
            "store.io":{},
            "shop.azurecr.io":{"auth":"YTp4","identitytoken":"x"}}}"#;
        std::fs::write(&path, text).unwrap();
        let found = stored(Some(&path)).unwrap();
        let names: Vec<_> = found
            .iter()
            .map(|it| (&*it.registry, &*it.username, it.password.as_ref().map(Secret::expose).ok()))
            .collect();
        let expected = [
            ("docker.io", "c", Some("x")),
            ("q.io/team", "b", Some("x")),
            ("shop.azurecr.io", "", None),
        ];
        assert_eq!(names, expected);
        std::fs::write(&path, "[").unwrap();
        assert!(stored(Some(&path)).is_err());
    }

    #[test]
    fn entries_are_read_as_docker_reads_them() {
        let file = r#"{"credHelpers":null,"auths":{
            "z.io":null,
            "a.io":{"auth":"YTp4"},
            "https://a.io":{"auth":"Yjp4"},
            "https://c.io/path":{"Auth":"Yzp4"},
            "t.io":{"registrytoken":"x"}}}"#;

        for (reference, expected) in [("a.io/app", "a"), ("c.io/app", "c"), ("t.io/app", "token")] {
            assert_eq!(user(file, reference).as_deref(), Some(expected), "{reference}");
        }
    }

    #[test]
    fn the_longest_path_wins_on_whole_segments() {
        // a:x, b:x, c:x in base64.
        let file = r#"{"auths":{
            "q.io":{"auth":"YTp4"},
            "q.io/team":{"auth":"Yjp4"},
            "https://index.docker.io/v1/":{"auth":"Yzp4"},
            "bad.io":{"auth":"%%%"},
            "shop.azurecr.io":{"auth":"YTp4","identitytoken":"x"},
            "store.io":{}}}"#;
        let check = |reference: &str, expect: Option<&str>| {
            assert_eq!(user(file, reference).as_deref(), expect, "{reference}");
        };
        check("q.io/other/app:1", Some("a"));
        check("q.io/team/app", Some("b"));
        check("q.io/teamwork/app", Some("a"));
        check("alpine", Some("c"));
        check("shop.azurecr.io/a", Some("identity"));
        check("bad.io/a", None);
        check("store.io/a", None);
        check("q.io:5000/a", None);
    }
}
