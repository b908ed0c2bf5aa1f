//! Selects the engine that the user's `docker` or `podman` command uses. Another engine may have
//! another image of the same name, so an unusable setting is an error.

use super::{Engine, unavailable};
use crate::error::TargetError;
use crate::limits::ENGINE_CONFIG_BYTES_MAX;
use crate::os;
use kedge_artifact::digest::Digest;
use serde_json::Value;
use std::fmt;
use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

/// The environment that selects an engine. An empty variable is `None`.
#[derive(Debug, Clone, Default)]
pub struct EngineSettings {
    pub docker_host: Option<String>,
    pub docker_context: Option<String>,
    /// The directory with Docker's `config.json` and contexts.
    pub docker_config: Option<PathBuf>,
    pub container_host: Option<String>,
    pub container_connection: Option<String>,
    pub xdg_runtime_dir: Option<PathBuf>,
}

pub(super) enum EngineAddress {
    Socket(PathBuf),
    /// Only the engine's client can connect. The text names the setting, because its value may
    /// contain a password.
    Remote(String),
    /// The engine's client decides. These sockets apply if it is not installed.
    Unconfigured(Vec<PathBuf>),
}

impl EngineAddress {
    fn of_host(host: &str, setting: &str) -> Self {
        let scheme = if cfg!(windows) { "npipe://" } else { "unix://" };
        let path = host.strip_prefix(scheme).map(PathBuf::from).filter(|path| path.is_absolute());
        path.map_or_else(|| Self::Remote(setting.to_owned()), Self::Socket)
    }
}

impl fmt::Display for EngineAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Socket(path) => write!(f, "{}", path.display()),
            Self::Remote(setting) => write!(f, "cannot use the engine that {setting} selects"),
            Self::Unconfigured(sockets) => {
                let paths: Vec<_> = sockets.iter().map(|path| path.to_string_lossy()).collect();
                write!(f, "cannot use the local engine ({})", paths.join(" or "))
            }
        }
    }
}

impl EngineSettings {
    pub(super) fn select(&self, engine: Engine) -> Result<EngineAddress, TargetError> {
        match engine {
            Engine::Docker => self.select_docker(),
            Engine::Podman => Ok(self.select_podman()),
            Engine::Containerd => Ok(EngineAddress::Remote("ctr".to_owned())),
        }
    }

    /// The order is that of `resolveContextName` in docker/cli.
    fn select_docker(&self) -> Result<EngineAddress, TargetError> {
        if let Some(host) = &self.docker_host {
            return Ok(EngineAddress::of_host(host, "DOCKER_HOST"));
        }

        let context = match &self.docker_context {
            Some(name) => Some(name.clone()),
            None => self.docker_setting("config.json", "/currentContext")?,
        };
        if let Some(name) = context.filter(|name| name != "default") {
            let file = format!("contexts/meta/{}/meta.json", Digest::of(name.as_bytes()).hex());
            let Some(host) = self.docker_setting(&file, "/Endpoints/docker/Host")? else {
                let what = format!("context '{name}' not found; see `docker context ls`");
                return Err(unavailable(Engine::Docker, what));
            };
            return Ok(EngineAddress::of_host(&host, &format!("context '{name}'")));
        }

        let socket = Engine::Docker.socket().to_owned();
        if os::socket_exists(&socket) {
            return Ok(EngineAddress::Socket(socket));
        }
        Ok(EngineAddress::Unconfigured(vec![socket]))
    }

    fn select_podman(&self) -> EngineAddress {
        if self.container_connection.is_some() {
            return EngineAddress::Remote("CONTAINER_CONNECTION".to_owned());
        }
        if let Some(host) = &self.container_host {
            return EngineAddress::of_host(host, "CONTAINER_HOST");
        }

        let rootless = self.xdg_runtime_dir.iter().map(|base| base.join("podman/podman.sock"));
        EngineAddress::Unconfigured(rootless.chain([Engine::Podman.socket().to_owned()]).collect())
    }

    /// Returns `None` if the file or the value is missing or empty.
    fn docker_setting(&self, file: &str, pointer: &str) -> Result<Option<String>, TargetError> {
        let Some(directory) = &self.docker_config else { return Ok(None) };
        let path = directory.join(file);
        let document = read_json(&path)
            .map_err(|error| unavailable(Engine::Docker, format!("{}: {error}", path.display())))?;

        let Some(value) = document.pointer(pointer).filter(|value| !value.is_null()) else {
            return Ok(None);
        };
        let invalid = || format!("{}: {pointer} must be a string", path.display());
        let text = value.as_str().ok_or_else(|| unavailable(Engine::Docker, invalid()))?;
        Ok((!text.is_empty()).then(|| text.to_owned()))
    }
}

fn read_json(path: &Path) -> io::Result<Value> {
    let file = match File::open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Value::Null),
        file => file?,
    };

    let mut bytes = Vec::new();
    file.take(ENGINE_CONFIG_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > ENGINE_CONFIG_BYTES_MAX {
        let what = format!("the file exceeds the limit of {ENGINE_CONFIG_BYTES_MAX} bytes");
        return Err(io::Error::other(what));
    }

    if bytes.trim_ascii().is_empty() {
        Ok(Value::Null)
    } else {
        Ok(serde_json::from_slice(&bytes)?)
    }
}
