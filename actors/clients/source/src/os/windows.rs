//! The Windows equivalents of the functions in `unix.rs`.

use std::borrow::Cow;
use std::fs::{File, Metadata};
use std::io;
use std::os::windows::fs::MetadataExt as _;
use std::path::Path;
use std::process::{Child, Command};
use std::time::{Duration, Instant};

/// The server has not yet created the pipe instance for the next client.
const ERROR_PIPE_BUSY: i32 = 231;
const PIPE_RETRY_INTERVAL: Duration = Duration::from_millis(20);

/// A named pipe.
pub(crate) type Socket = File;

pub(crate) fn socket_exists(path: &Path) -> bool {
    !connect(path, Duration::ZERO).is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
}

/// The timeout covers only the connection, because a blocking pipe has no read timeout.
pub(crate) fn connect(path: &Path, timeout: Duration) -> io::Result<Socket> {
    let started = Instant::now();
    loop {
        let pipe = File::options().read(true).write(true).open(path);
        let is_busy = pipe.as_ref().is_err_and(|it| it.raw_os_error() == Some(ERROR_PIPE_BUSY));
        if !is_busy || started.elapsed() >= timeout {
            return pipe;
        }
        std::thread::sleep(PIPE_RETRY_INTERVAL);
    }
}

pub(crate) fn layer_path(path: &Path) -> Cow<'_, [u8]> {
    Cow::Owned(path.to_string_lossy().replace('\\', "/").into_bytes())
}

/// Windows has no execute bit. Every file counts as executable, so that no binary is missed.
pub(crate) fn access(_file: &Metadata) -> (u32, u32, u32) {
    (0o755, 0, 0)
}

/// Stable Rust does not expose file IDs on Windows.
pub(crate) fn is_same_file(a: &Metadata, b: &Metadata) -> bool {
    (a.file_type(), a.creation_time(), a.len()) == (b.file_type(), b.creation_time(), b.len())
}

pub(crate) fn spawn_group(command: &mut Command) -> io::Result<Child> {
    command.spawn()
}

pub(crate) fn kill_group(child: &Child) {
    let _ = Command::new("taskkill").args(["/F", "/T", "/PID", &child.id().to_string()]).output();
}

pub(crate) fn create_file(path: &Path, _mode: u32) -> io::Result<File> {
    File::create_new(path)
}
