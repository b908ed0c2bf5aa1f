//! File attributes, local sockets and process groups on Linux and macOS.

use rustix::process::{Pid, Signal, kill_process_group};
use std::borrow::Cow;
use std::fs::{File, Metadata};
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, Command};
use std::time::Duration;

pub(crate) type Socket = UnixStream;

pub(crate) fn socket_exists(path: &Path) -> bool {
    path.exists()
}

pub(crate) fn connect(path: &Path, timeout: Duration) -> io::Result<Socket> {
    let socket = UnixStream::connect(path)?;
    socket.set_read_timeout(Some(timeout))?;
    socket.set_write_timeout(Some(timeout))?;
    Ok(socket)
}

/// Returns a path as a layer would store it.
pub(crate) fn layer_path(path: &Path) -> Cow<'_, [u8]> {
    Cow::Borrowed(path.as_os_str().as_bytes())
}

/// Returns the permission bits, the user ID and the group ID.
pub(crate) fn access(file: &Metadata) -> (u32, u32, u32) {
    (file.mode() & 0o7777, file.uid(), file.gid())
}

pub(crate) fn is_same_file(a: &Metadata, b: &Metadata) -> bool {
    (a.dev(), a.ino()) == (b.dev(), b.ino())
}

/// Starts a process whose descendants [`kill_group`] can stop.
pub(crate) fn spawn_group(command: &mut Command) -> io::Result<Child> {
    command.process_group(0).spawn()
}

pub(crate) fn kill_group(child: &Child) {
    if let Some(group) = i32::try_from(child.id()).ok().and_then(Pid::from_raw) {
        let _ = kill_process_group(group, Signal::KILL);
    }
}

/// Creates a file that does not exist yet.
pub(crate) fn create_file(path: &Path, mode: u32) -> io::Result<File> {
    File::options().write(true).create_new(true).mode(mode).open(path)
}
