//! Saved contexts (node, user and account), and the selection of the node for a command.

use crate::environment as env;
use crate::exit::{Exit, Failure};
use crate::job_login;
use crate::limits::CONFIG_BYTES_MAX;
use kedge_api::anchore::users::Secret;
use kedge_client::JobLogin;
use kedge_fetch::Draft;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read, Write};
#[cfg(unix)]
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use url::Url;

/// The username to send when the password is an API key.
pub(crate) const KEY_USER: &str = "_api_key";

/// Default node URL.
pub(crate) const DEFAULT_URL: &str = "http://127.0.0.1:8228";

/// The configuration file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Config {
    /// Name of the context in use.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) current: Option<String>,
    /// All contexts by name.
    #[serde(default)]
    pub(crate) contexts: BTreeMap<String, Context>,
}

/// A node and its credentials.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Context {
    /// Node URL, or a comma-separated list of nodes in one cluster.
    pub(crate) url: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) username: Option<String>,
    /// The token of a session, or an API key. Earlier releases saved the password.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) password: Option<Secret>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) account: Option<String>,
    /// PEM file with CA certificates to trust.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) cacert: Option<PathBuf>,
    /// Do not verify certificates.
    #[serde(default)]
    pub(crate) insecure: bool,
}

impl Config {
    pub(crate) fn path() -> Result<PathBuf, Failure> {
        env::config_file().ok_or_else(|| Failure::error("neither XDG_CONFIG_HOME nor HOME is set"))
    }

    /// Reads the file. A missing file is an empty configuration.
    pub(crate) fn load() -> Result<Self, Failure> {
        match env::config_file() {
            Some(path) => Self::read(&path),
            None => Ok(Self::default()),
        }
    }

    fn read(path: &Path) -> Result<Self, Failure> {
        let mut text = String::new();
        match File::open(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Self::default()),
            Err(error) => return Err(Failure::file(path, &error)),
            Ok(file) => file
                .take(CONFIG_BYTES_MAX + 1)
                .read_to_string(&mut text)
                .map_err(|error| Failure::file(path, &error))?,
        };
        // Reject an oversized file: if only a part of it were read, saving would lose the rest.
        if text.len() as u64 > CONFIG_BYTES_MAX {
            let what = format!("the file is larger than {CONFIG_BYTES_MAX} bytes");
            return Err(Failure::error(format!("{}: {what}", path.display())));
        }
        // The parser's own message would quote the line, which may hold a password.
        toml::from_str(&text).map_err(|error| {
            let line = error.span().map_or(1, |span| {
                text.as_bytes()[..span.start.min(text.len())]
                    .iter()
                    .filter(|b| **b == b'\n')
                    .count()
                    + 1
            });
            Failure::error(format!("{}: line {line}: {}", path.display(), error.message()))
        })
    }

    /// Writes the file atomically, readable only by its owner.
    pub(crate) fn save(&self) -> Result<PathBuf, Failure> {
        let path = Self::path()?;
        self.write(&path).map_err(|error| Failure::file(&path, &error))?;
        Ok(path)
    }

    fn write(&self, path: &Path) -> io::Result<()> {
        let text = toml::to_string(self).map_err(io::Error::other)?;
        if let Some(folder) = path.parent() {
            fs::create_dir_all(folder)?;
        }
        let mut draft = Draft::next_to(path, Draft::PRIVATE)?;
        draft.file().write_all(text.as_bytes())?;
        draft.publish()
    }

    /// Writes the certificates of a context's nodes next to the configuration file.
    pub(crate) fn save_certificates(context: &str, pem: &str) -> Result<PathBuf, Failure> {
        let is_plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '.');
        let name = context.replace(|c| !is_plain(c), "_");
        let path = Self::path()?.with_file_name(format!("{name}.crt"));
        let write = || {
            if let Some(folder) = path.parent() {
                fs::create_dir_all(folder)?;
            }
            fs::write(&path, pem)
        };
        write().map_err(|error| Failure::file(&path, &error))?;
        Ok(path)
    }

    /// Whether others can read the file.
    #[cfg(unix)]
    pub(crate) fn is_exposed(path: &Path) -> bool {
        fs::metadata(path).is_ok_and(|metadata| metadata.permissions().mode() & 0o077 != 0)
    }

    /// Access control lists are not checked. The default directory is in the user's private profile.
    #[cfg(windows)]
    pub(crate) fn is_exposed(_path: &Path) -> bool {
        false
    }
}

/// Connection settings from flags.
#[derive(Debug, Clone, Default)]
pub(crate) struct Overrides {
    pub(crate) url: Option<String>,
    pub(crate) context: Option<String>,
    pub(crate) account: Option<String>,
    pub(crate) cacert: Option<PathBuf>,
    pub(crate) insecure: bool,
}

/// The resolved connection settings of a command.
#[derive(Debug, Clone)]
pub(crate) struct Connection {
    /// Nodes of one cluster, the preferred one first; never empty.
    pub(crate) urls: Vec<Url>,
    pub(crate) login: Option<(String, Secret)>,
    /// Is used if there is no `login`.
    pub(crate) job_login: Option<JobLogin>,
    pub(crate) account: Option<String>,
    pub(crate) cacert: Option<PathBuf>,
    pub(crate) insecure: bool,
}

impl Connection {
    /// Resolves the settings. Precedence: flags, environment, saved context, then the local
    /// default.
    pub(crate) fn resolve(flags: &Overrides, config: &Config) -> Result<Self, Failure> {
        let url = flags.url.clone().or_else(|| env::first(&["KEDGE_URL", "ANCHORECTL_URL"]));
        // A context that a flag or variable names must exist. The current context may have been
        // deleted.
        let named = flags.context.clone().or_else(|| env::get("KEDGE_CONTEXT"));
        let saved = match &named {
            Some(name) => Some(config.contexts.get(name).ok_or_else(|| unknown(name, config))?),
            None => config.current.as_ref().and_then(|name| config.contexts.get(name)),
        };
        let saved_urls = saved.map(|saved| parse_urls(&saved.url)).transpose()?;
        let urls = match (&url, &saved_urls) {
            (Some(url), _) => parse_urls(url)?,
            (None, Some(saved)) => saved.clone(),
            (None, None) => parse_urls(DEFAULT_URL)?,
        };
        // A saved password is sent only to the nodes that it was saved for.
        let known = saved_urls.unwrap_or_default();
        let saved = saved.filter(|_| urls.iter().all(|url| known.contains(url)));
        let username = env::first(&["KEDGE_USERNAME", "ANCHORECTL_USERNAME"]);
        let password = env::first(&["KEDGE_PASSWORD", "ANCHORECTL_PASSWORD"]).map(Secret::new);
        let kept_name = saved.and_then(|saved| saved.username.clone());
        let kept_password = saved
            .filter(|_| !job_login::is_named())
            .filter(|_| username.is_none() || username == kept_name)
            .and_then(|saved| saved.password.clone());
        let key = env::get("KEDGE_API_KEY")
            .map(|key| (KEY_USER.to_owned(), Secret::new(key.trim().to_owned())));
        let login = key.or_else(|| username.or(kept_name).zip(password.or(kept_password)));
        let account = flags
            .account
            .clone()
            .or_else(|| env::first(&["KEDGE_ACCOUNT", "ANCHORECTL_ACCOUNT"]))
            .or_else(|| saved.and_then(|saved| saved.account.clone()));
        let cacert = flags.cacert.clone().or_else(|| saved.and_then(|saved| saved.cacert.clone()));
        let insecure = flags.insecure || saved.is_some_and(|saved| saved.insecure);
        let job_login = job_login::find(&urls[0]);
        Ok(Self { urls, login, job_login, account, cacert, insecure })
    }
}

fn unknown(name: &str, config: &Config) -> Failure {
    let names: Vec<&str> = config.contexts.keys().map(String::as_str).collect();
    let failure = Failure::new(Exit::NotFound, format!("context '{name}' not found"));
    match names.as_slice() {
        [] => failure.hint("log in first: kedgectl login URL --username NAME"),
        names => failure.hint(format!("available contexts: {}", names.join(", "))),
    }
}

/// Maximum URLs in one list. A cluster has at most a few dozen nodes.
const URLS_MAX: usize = 64;

/// Parses a comma-separated list of node URLs.
pub(crate) fn parse_urls(text: &str) -> Result<Vec<Url>, Failure> {
    let urls: Vec<Url> =
        text.split(',').map(|part| parse_url(part.trim())).collect::<Result<_, _>>()?;
    if urls.len() > URLS_MAX {
        return Err(Failure::usage(format!("more than {URLS_MAX} node URLs")));
    }
    Ok(urls)
}

/// Formats URLs for saving and display.
pub(crate) fn join_urls(urls: &[Url]) -> String {
    let texts: Vec<&str> = urls.iter().map(|url| url.as_str().trim_end_matches('/')).collect();
    texts.join(",")
}

pub(crate) fn parse_url(text: &str) -> Result<Url, Failure> {
    let bad = |why: &str| {
        Failure::usage(format!("the node URL {why}")).hint("use the form https://host:port")
    };
    // Never include the URL in a message: it may contain a password.
    let mut url = Url::parse(text).map_err(|_| bad("is invalid"))?;
    if !matches!(url.scheme(), "http" | "https") || !url.has_host() {
        return Err(bad("must begin with http:// or https://"));
    }
    if !url.username().is_empty() || url.password().is_some() {
        return Err(bad("must not contain a username or password"));
    }
    url.set_query(None);
    url.set_fragment(None);
    // anchorectl users often include the API version in the URL.
    let path = url.path().trim_end_matches('/');
    let path = path.strip_suffix("/v2").unwrap_or(path).to_owned();
    url.set_path(&path);
    Ok(url)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses() {
        let check = |text: &str, expect: &str| {
            assert_eq!(parse_url(text).unwrap().as_str(), expect, "{text}");
        };
        check("http://127.0.0.1:8228", "http://127.0.0.1:8228/");
        check("https://k.example.com/v2/", "https://k.example.com/");
        check("https://k.example.com/base/", "https://k.example.com/base");
        for bad in ["k.example.com", "ftp://x", "https://u:canary@x", ""] {
            let failure = parse_url(bad).unwrap_err();
            assert_eq!(failure.exit, Exit::Usage);
            assert!(!failure.message.contains("canary"));
        }
    }

    #[test]
    fn the_file_is_private_and_whole() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("kedge/config.toml");
        let mut config = Config { current: Some("a".into()), contexts: BTreeMap::new() };
        let password = Some(Secret::new("canary"));
        let context = Context { url: DEFAULT_URL.into(), password, ..Context::default() };
        config.contexts.insert("a".into(), context);
        config.write(&path).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o644)).unwrap();
        assert!(Config::is_exposed(&path));
        config.write(&path).unwrap();
        assert!(!Config::is_exposed(&path));
        assert_eq!(Config::read(&path).unwrap(), config);
    }

    #[test]
    fn a_damaged_file_names_the_line_and_no_password() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("config.toml");
        fs::write(&path, "[contexts.a]\nurl = \"x\"\npasword = \"canary\"\n").unwrap();
        let message = Config::read(&path).unwrap_err().message;
        assert!(message.contains("line") && !message.contains("canary"), "{message}");
    }

    /// A truncated read must not be mistaken for the whole file and then saved.
    #[test]
    fn a_file_over_the_limit_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("config.toml");
        fs::write(&path, "# a comment\n".repeat(CONFIG_BYTES_MAX as usize / 12 + 1)).unwrap();
        let message = Config::read(&path).unwrap_err().message;
        assert!(message.contains(&format!("larger than {CONFIG_BYTES_MAX} bytes")), "{message}");
    }

    #[test]
    fn a_saved_password_stays_with_its_node() {
        let mut config = Config { current: Some("a".into()), contexts: BTreeMap::new() };
        let context = Context {
            url: "https://a.example.com".into(),
            username: Some("bob".into()),
            password: Some(Secret::new("canary")),
            ..Context::default()
        };
        config.contexts.insert("a".into(), context);
        let elsewhere =
            Overrides { url: Some("https://b.example.com".into()), ..Overrides::default() };
        assert!(Connection::resolve(&elsewhere, &config).unwrap().login.is_none());
        let here = Connection::resolve(&Overrides::default(), &config).unwrap();
        assert_eq!(here.login.unwrap().0, "bob");
        assert!(parse_urls("http://a,,http://b").is_err());
        let config = {
            let mut config = config;
            let context = config.contexts.get_mut("a").unwrap();
            context.url = "https://a.example.com, https://c.example.com/v2".into();
            config
        };
        let both = Connection::resolve(&Overrides::default(), &config).unwrap();
        assert_eq!(join_urls(&both.urls), "https://a.example.com,https://c.example.com");
        let login = |url: &str| {
            let flags = Overrides { url: Some(url.into()), ..Overrides::default() };
            Connection::resolve(&flags, &config).unwrap().login.is_some()
        };
        assert!(login("https://c.example.com"), "one of the nodes it was saved for");
        assert!(!login("https://c.example.com,https://b.example.com"), "b would get it too");
        let gone = Overrides { context: Some("x".into()), ..Overrides::default() };
        assert_eq!(Connection::resolve(&gone, &config).unwrap_err().exit, Exit::NotFound);
    }
}
