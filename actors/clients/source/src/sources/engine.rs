//! Reads an image from a container engine.
//!
//! Docker and Podman both serve the Docker Engine API on a Unix socket, and `GET
//! /images/{name}/get` returns the output of `docker save`. Requests use HTTP/1.0, so that the body
//! is not chunked and ends with the connection. `selection` finds the engine that the user's own
//! commands reach, and `command` runs the engine's client if that engine has no local socket. containerd
//! has another API, so it is always read through its client.

mod command;
pub(super) mod selection;

use crate::error::TargetError;
use crate::limits::{ENGINE_HEAD_BYTES_MAX, ENGINE_TIMEOUT};
use crate::os;
use crate::source::ImageSource;
use crate::sources::{blocking, from_stream};
use command::CommandError;
use selection::{EngineAddress, EngineSettings};
use std::fmt;
use std::io::{self, BufRead, BufReader, Read, Write as _};
use std::path::Path;
use std::sync::Arc;

/// A container engine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Engine {
    Docker,
    Podman,
    Containerd,
}

impl Engine {
    /// Returns the engine's name, which is also its target scheme.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Docker => "docker",
            Self::Podman => "podman",
            Self::Containerd => "containerd",
        }
    }

    /// Returns the engine's command-line client.
    const fn program(self) -> &'static str {
        match self {
            Self::Docker | Self::Podman => self.as_str(),
            Self::Containerd => "ctr",
        }
    }

    /// Returns the default socket path (see the Docker and Podman manuals).
    #[must_use]
    pub fn socket(self) -> &'static Path {
        Path::new(match self {
            Self::Docker if cfg!(windows) => r"\\.\pipe\docker_engine",
            Self::Docker => "/var/run/docker.sock",
            Self::Podman => "/run/podman/podman.sock",
            Self::Containerd => "/run/containerd/containerd.sock",
        })
    }
}

impl fmt::Display for Engine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// Exports an image from the selected engine. Fails if the engine is unreachable, lacks the image
/// or returns an invalid archive.
pub async fn from_engine(
    engine: Engine,
    name: &str,
    settings: EngineSettings,
) -> Result<Arc<dyn ImageSource>, TargetError> {
    let place = format!("{engine}:{name}");
    let name = name.to_owned();
    let archive = blocking(&place, move || export(engine, &name, &settings)).await?;
    from_stream(archive, &place, None).await
}

fn export(
    engine: Engine,
    name: &str,
    settings: &EngineSettings,
) -> Result<Box<dyn Read + Send>, TargetError> {
    let address = settings.select(engine)?;
    let sockets = match &address {
        EngineAddress::Socket(path) => return Ok(Box::new(request_image(engine, name, path)?)),
        EngineAddress::Remote(_) => &[][..],
        EngineAddress::Unconfigured(sockets) => sockets,
    };

    match (
        command::save(engine, &address, name),
        sockets.iter().find(|path| os::socket_exists(path)),
    ) {
        (Ok(archive), _) => Ok(Box::new(archive)),
        (Err(CommandError::NotInstalled), Some(path)) => {
            Ok(Box::new(request_image(engine, name, path)?))
        }
        (Err(CommandError::NoSuchImage), _) => {
            Err(not_found(engine, name, Path::new(engine.as_str())))
        }
        (Err(error), _) => Err(unavailable(engine, format!("{address}: {error}"))),
    }
}

fn not_found(engine: Engine, name: &str, place: &Path) -> TargetError {
    let available = match engine {
        Engine::Docker | Engine::Podman => format!("see `{engine} images`"),
        Engine::Containerd => {
            "see `ctr images list`; for Kubernetes, set CONTAINERD_NAMESPACE=k8s.io".to_owned()
        }
    };
    TargetError::ImageNotFound { path: place.to_owned(), wanted: name.to_owned(), available }
}

fn unavailable(engine: Engine, what: impl Into<String>) -> TargetError {
    TargetError::Engine { engine: engine.as_str(), what: what.into() }
}

/// Returns false if Docker lacks the image, or if no engine is configured or running. Fails if the
/// selected engine does not respond.
pub async fn is_in_docker(name: &str, settings: EngineSettings) -> Result<bool, TargetError> {
    let place = format!("docker:{name}");
    let name = name.to_owned();
    blocking(&place, move || inspect(&name, &settings.select(Engine::Docker)?)).await
}

fn inspect(name: &str, address: &EngineAddress) -> Result<bool, TargetError> {
    let engine = Engine::Docker;
    match address {
        EngineAddress::Socket(path) => {
            match get(engine, path, &format!("/images/{}/json", escaped(name)))? {
                (200, _) => Ok(true),
                (404, _) => Ok(false),
                (status, _) => Err(unavailable(engine, format!("unexpected HTTP status {status}"))),
            }
        }
        EngineAddress::Remote(_) => command::has_image(engine, address, name)
            .map_err(|error| unavailable(engine, format!("{address}: {error}"))),
        // `docker` may be a wrapper for Podman, which needs no socket.
        EngineAddress::Unconfigured(_) => match command::has_image(engine, address, name) {
            Err(error) if error.is_without_docker() => Ok(false),
            result => result.map_err(|error| unavailable(engine, format!("{address}: {error}"))),
        },
    }
}

/// Sends a request, and returns the status and the unread body.
fn get(engine: Engine, path: &Path, resource: &str) -> Result<(u16, Body), TargetError> {
    if !os::socket_exists(path) {
        let what = format!("no socket found at {}; is the engine running?", path.display());
        return Err(unavailable(engine, what));
    }

    let failed = |error: io::Error| unavailable(engine, format!("{}: {error}", path.display()));
    let mut socket = os::connect(path, ENGINE_TIMEOUT).map_err(failed)?;
    let request = format!("GET {resource} HTTP/1.0\r\nHost: localhost\r\n\r\n");
    socket.write_all(request.as_bytes()).map_err(failed)?;
    let mut answer = BufReader::with_capacity(1 << 20, socket);
    let (status, left) = head(&mut answer).map_err(failed)?;
    Ok((status, Body { answer, left }))
}

fn request_image(engine: Engine, name: &str, path: &Path) -> Result<Body, TargetError> {
    match get(engine, path, &format!("/images/{}/get", escaped(name)))? {
        (200, body) => Ok(body),
        (404, _) => Err(not_found(engine, name, path)),
        (status, _) => Err(unavailable(engine, format!("unexpected HTTP status {status}"))),
    }
}

/// Percent-encodes an image name for a URL path, preserving `/`, `:` and `@`.
fn escaped(name: &str) -> String {
    let mut text = String::new();
    for byte in name.bytes() {
        match byte {
            b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' | b'.' | b'_' | b'/' | b':' | b'@' => {
                text.push(char::from(byte));
            }
            _ => text.push_str(&format!("%{byte:02X}")),
        }
    }
    text
}

/// Reads the response head, and returns the status and the content length, if any.
fn head(answer: &mut impl BufRead) -> io::Result<(u16, Option<u64>)> {
    let malformed = |what: &str| io::Error::new(io::ErrorKind::InvalidData, what.to_owned());
    let mut head = answer.take(ENGINE_HEAD_BYTES_MAX);
    let mut line = String::new();
    head.read_line(&mut line)?;
    let mut words = line.split_whitespace();
    let is_http = words.next().is_some_and(|word| word.starts_with("HTTP/1."));
    let status = words.next().and_then(|word| word.parse().ok());
    let Some(status) = status.filter(|_| is_http) else {
        return Err(malformed("invalid HTTP response from the engine"));
    };
    let mut length = None;
    loop {
        line.clear();
        if head.read_line(&mut line)? == 0 {
            return Err(malformed("response headers are incomplete or too long"));
        }
        let Some((name, value)) = line.trim_end().split_once(':') else {
            return if line.trim_end().is_empty() {
                Ok((status, length))
            } else {
                Err(malformed("malformed response header"))
            };
        };
        match name.to_ascii_lowercase().as_str() {
            "content-length" => length = value.trim().parse().ok(),
            "transfer-encoding" => {
                return Err(malformed("unexpected transfer encoding in the response"));
            }
            _ => {}
        }
    }
}

/// The response body. Fails if it is shorter than its content length.
struct Body {
    answer: BufReader<os::Socket>,
    left: Option<u64>,
}

impl Read for Body {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let Some(left) = self.left else { return self.answer.read(into) };
        let most = into.len().min(usize::try_from(left).unwrap_or(usize::MAX));
        let count = self.answer.read(&mut into[..most])?;
        if count == 0 && left > 0 && !into.is_empty() {
            return Err(io::Error::new(
                io::ErrorKind::UnexpectedEof,
                "the engine closed the connection early",
            ));
        }
        self.left = Some(left - count as u64);
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn response_heads_are_parsed_and_validated() {
        let read = |text: &str| head(&mut text.as_bytes()).map_err(|error| error.to_string());
        assert_eq!(read("HTTP/1.1 200 OK\r\nA: b\r\n\r\nbody"), Ok((200, None)));
        assert_eq!(read("HTTP/1.0 404 x\r\ncontent-length: 7\r\n\r\n"), Ok((404, Some(7))));
        assert!(read("SSH-2.0\r\n").unwrap_err().contains("invalid HTTP response"));
        assert!(read("HTTP/1.1 200 OK\r\n").unwrap_err().contains("incomplete or too long"));
        assert!(read("HTTP/1.1 200 OK\r\nx\r\n\r\n").unwrap_err().contains("malformed"));
        let chunked = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n";
        assert!(read(chunked).unwrap_err().contains("encoding"));
        let endless = format!("HTTP/1.1 200 OK\r\n{}", "a: b\r\n".repeat(100_000));
        assert!(read(&endless).is_err());
        assert_eq!(escaped("a/b:1@x?y#z 1"), "a/b:1@x%3Fy%23z%201");
    }
}
