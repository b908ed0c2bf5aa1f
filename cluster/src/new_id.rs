//! Switches a data directory to a new node ID in the same cluster.
//!
//! Blobs and the cluster key stay. Log, snapshots and state belong to the old ID: they are set aside,
//! and the node receives them again from its peers.

use std::fs;
use std::path::{Path, PathBuf};

use kedge_peer::Identity;
use kedge_peer::pki::{Credentials, NodeKeyPair};
use kedge_peer::rpc::wire::IssuedCredentials;
use kedge_storage::data_dir::DataDir;

use crate::join::{JoinClusterError, io_error, save_addresses};
use crate::membership::removal;
use crate::{first_start, identity};

/// Holds the new identity and certificate until they are activated.
const STAGED: &str = "rejoin";

/// Replaces the node's ID with the ID that the cluster issued.
///
/// # Errors
/// The file system failed. If the new ID was staged, the next start completes the change.
pub(crate) fn adopt(
    data: &DataDir,
    identity: Identity,
    key: NodeKeyPair,
    issued: IssuedCredentials,
) -> Result<(), JoinClusterError> {
    save_addresses(data, identity, &issued.book)?;
    stage(data, identity, key, issued)?;
    finish(data)
}

/// Writes the new identity and certificate next to the old files. The final rename is the commit
/// point.
fn stage(
    data: &DataDir,
    identity: Identity,
    key: NodeKeyPair,
    issued: IssuedCredentials,
) -> Result<(), JoinClusterError> {
    let trust = issued.trust.into_iter().map(|certificate| certificate.0);
    let credentials =
        Credentials::new(identity, key, issued.certificate.0, issued.authority.0, trust)?;
    let unfinished = data.root().join(format!("{STAGED}.tmp"));
    if unfinished.exists() {
        fs::remove_dir_all(&unfinished).map_err(io_error("remove", &unfinished))?;
    }
    let keys = unfinished.join("keys");
    fs::create_dir_all(&keys).map_err(io_error("create", &keys))?;
    credentials.save(&keys)?;
    first_start::allow(&unfinished, identity).map_err(io_error("write to", &unfinished))?;
    identity::write(&unfinished, identity)?;
    let staged = data.root().join(STAGED);
    fs::rename(&unfinished, &staged)
        .map_err(io_error("rename a temporary directory to", &staged))?;
    sync(data.root())
}

/// Activates a staged ID, if there is one. Safe to repeat after a crash at any point.
pub(crate) fn finish(data: &DataDir) -> Result<(), JoinClusterError> {
    let staged = data.root().join(STAGED);
    if !staged.exists() {
        return Ok(());
    }
    set_aside(data)?;
    let keys = staged.join("keys");
    let mut moves: Vec<(PathBuf, PathBuf)> = Vec::new();
    for entry in fs::read_dir(&keys).map_err(io_error("list", &keys))? {
        let entry = entry.map_err(io_error("list", &keys))?;
        moves.push((entry.path(), data.keys().join(entry.file_name())));
    }
    moves.push((staged.join(first_start::FILE), data.root().join(first_start::FILE)));
    moves.push((identity::path(&staged), identity::path(data.root())));
    for (from, to) in moves.into_iter().filter(|(from, _)| from.exists()) {
        fs::rename(&from, &to).map_err(io_error("move", &from))?;
    }
    // The removal record names the old ID, so it has no effect if it cannot be deleted.
    let _ = fs::remove_file(data.root().join(removal::FILE));
    sync(&data.keys())?;
    sync(data.root())?;
    // Renamed first: a start must not find a half-deleted staging directory.
    let done = data.root().join(format!("{STAGED}.tmp"));
    fs::rename(&staged, &done).map_err(io_error("rename", &staged))?;
    sync(data.root())?;
    fs::remove_dir_all(&done).map_err(io_error("remove", &done))
}

fn sync(folder: &Path) -> Result<(), JoinClusterError> {
    kedge_storage::sync_dir(folder).map_err(io_error("sync", folder))
}

/// Moves the log, snapshots and state of the old ID to `set-aside/`, replacing any earlier contents
/// of that directory.
fn set_aside(data: &DataDir) -> Result<(), JoinClusterError> {
    let is_empty =
        |folder: &Path| folder.read_dir().map_or(true, |mut names| names.next().is_none());
    let folders = [data.log(), data.snapshots(), data.state()];
    if folders.iter().all(|folder| is_empty(folder)) {
        return Ok(());
    }
    let aside = data.root().join("set-aside");
    if aside.exists() {
        fs::remove_dir_all(&aside).map_err(io_error("remove", &aside))?;
    }
    fs::create_dir(&aside).map_err(io_error("create", &aside))?;
    for folder in folders {
        let Some(name) = folder.file_name() else { continue };
        if folder.exists() {
            fs::rename(&folder, aside.join(name)).map_err(io_error("set aside", &folder))?;
        }
        fs::create_dir(&folder).map_err(io_error("create", &folder))?;
    }
    tracing::warn!(path = %aside.display(), "log and state set aside, restoring them from peers");
    sync(data.root())
}
