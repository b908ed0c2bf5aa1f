//! Runs `docker`, `podman` or `ctr`. The client inherits the environment, and so connects with the user's
//! own TLS and SSH settings.

use super::Engine;
use super::selection::EngineAddress;
use crate::limits::{ENGINE_CHUNK_BYTES, ENGINE_MESSAGE_BYTES_MAX, ENGINE_TIMEOUT};
use crate::sources::without_password;
use kedge_artifact::reference::Reference;
use std::fs::File;
use std::io::{self, Cursor, Read, Seek as _, SeekFrom};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};

/// How Docker, Podman and containerd report a missing image, in lowercase. No exit code distinguishes it.
const NO_SUCH_IMAGE: [&str; 3] = ["no such image", "image not known", "\": not found"];

/// How Docker's own client reports that no daemon runs, in lowercase.
const NO_DAEMON: [&str; 3] = [
    "cannot connect to the docker daemon",
    "failed to connect to the docker api",
    "error during connect",
];

#[derive(Debug, thiserror::Error)]
pub(super) enum CommandError {
    #[error("the engine's command-line client is not installed")]
    NotInstalled,
    #[error("no such image")]
    NoSuchImage,
    #[error("no response within {} s", ENGINE_TIMEOUT.as_secs())]
    Timeout,
    #[error("{0}")]
    Failed(String),
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl CommandError {
    /// Returns true if Docker is not installed or not running, so that no local image can exist.
    pub(super) fn is_without_docker(&self) -> bool {
        let message = self.to_string().to_lowercase();
        matches!(self, Self::NotInstalled) || NO_DAEMON.iter().any(|text| message.contains(text))
    }
}

/// The standard output of a client. Reading it fails at the end if the client has failed.
pub(super) struct CommandOutput {
    child: Child,
    stderr: File,
    chunks: Receiver<io::Result<Vec<u8>>>,
    chunk: Cursor<Vec<u8>>,
}

pub(super) fn has_image(
    engine: Engine,
    address: &EngineAddress,
    name: &str,
) -> Result<bool, CommandError> {
    let result = run(engine, address, &["image", "inspect", "--", name]).and_then(|mut output| {
        while output.advance()? {}
        Ok(true)
    });

    if matches!(result, Err(CommandError::NoSuchImage)) { Ok(false) } else { result }
}

/// Returns the image as an archive.
pub(super) fn save(
    engine: Engine,
    address: &EngineAddress,
    name: &str,
) -> Result<CommandOutput, CommandError> {
    match engine {
        Engine::Docker | Engine::Podman => run(engine, address, &["image", "save", "--", name]),
        Engine::Containerd => {
            run(engine, address, &["images", "export", "--", "-", &qualified(name)])
        }
    }
}

/// containerd knows only complete names, such as `docker.io/library/alpine:latest`, and `sha256:ID`.
fn qualified(name: &str) -> String {
    match name.parse::<Reference>() {
        Ok(reference) if !name.starts_with("sha256:") => reference.to_string(),
        Ok(_) | Err(_) => name.to_owned(),
    }
}

/// Runs the engine's client, and waits for its first output.
fn run(
    engine: Engine,
    address: &EngineAddress,
    arguments: &[&str],
) -> Result<CommandOutput, CommandError> {
    let mut command = Command::new(engine.program());
    if engine == Engine::Podman && matches!(address, EngineAddress::Remote(_)) {
        command.arg("--remote");
    }
    command.args(arguments);

    let stderr = tempfile::tempfile()?;
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(stderr.try_clone()?);
    let mut child = match command.spawn() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return Err(CommandError::NotInstalled);
        }
        child => child?,
    };

    // A pipe has no read timeout, but a channel has one.
    let stdout = child.stdout.take().expect("standard output is piped");
    let (sender, chunks) = sync_channel(1);
    let mut output = CommandOutput { child, stderr, chunks, chunk: Cursor::default() };
    std::thread::Builder::new().spawn(move || forward(stdout, &sender))?;

    output.advance()?;
    Ok(output)
}

fn forward(mut stdout: ChildStdout, sender: &SyncSender<io::Result<Vec<u8>>>) {
    loop {
        let mut chunk = Vec::new();
        let result = stdout.by_ref().take(ENGINE_CHUNK_BYTES).read_to_end(&mut chunk);
        if matches!(result, Ok(0)) || sender.send(result.map(|_| chunk)).is_err() {
            return;
        }
    }
}

impl CommandOutput {
    /// Receives the next chunk. Returns false if the client has exited successfully.
    fn advance(&mut self) -> Result<bool, CommandError> {
        match self.chunks.recv_timeout(ENGINE_TIMEOUT) {
            Ok(chunk) => {
                self.chunk = Cursor::new(chunk?);
                Ok(true)
            }
            Err(RecvTimeoutError::Timeout) => Err(CommandError::Timeout),
            Err(RecvTimeoutError::Disconnected) => self.check_exit().map(|()| false),
        }
    }

    fn check_exit(&mut self) -> Result<(), CommandError> {
        let status = self.child.wait()?;
        if status.success() {
            return Ok(());
        }

        // The error follows any warnings and progress.
        let start = self.stderr.metadata()?.len().saturating_sub(ENGINE_MESSAGE_BYTES_MAX);
        self.stderr.seek(SeekFrom::Start(start))?;
        let mut bytes = Vec::new();
        (&self.stderr).take(ENGINE_MESSAGE_BYTES_MAX).read_to_end(&mut bytes)?;

        let message = String::from_utf8_lossy(&bytes).replace(char::is_control, " ");
        if NO_SUCH_IMAGE.iter().any(|text| message.to_lowercase().contains(text)) {
            return Err(CommandError::NoSuchImage);
        }
        Err(CommandError::Failed(format!("{} ({status})", without_password(message.trim()))))
    }
}

impl Read for CommandOutput {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        if self.chunk.position() == self.chunk.get_ref().len() as u64 {
            self.advance().map_err(io::Error::other)?;
        }
        self.chunk.read(into)
    }
}

impl Drop for CommandOutput {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failing_wrapper_for_podman_is_not_a_machine_without_docker() {
        let is_without_docker =
            |text: &str| CommandError::Failed(text.to_owned()).is_without_docker();

        assert!(is_without_docker(
            "Cannot connect to the Docker daemon at unix:///var/run/docker.sock."
        ));
        assert!(!is_without_docker("Cannot connect to Podman. Please verify your connection"));
    }
}
