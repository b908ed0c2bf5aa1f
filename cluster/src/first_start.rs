//! Distinguishes the first start of a node ID from a start after the Raft log was lost.
//!
//! In both cases the log is empty, but the node may vote only on its first start. A node that lost
//! its log has no record of the votes it cast and the writes it acknowledged.
//!
//! The code that assigns an ID writes a marker file before the identity. The first start writes an
//! initial vote into the log and deletes the marker, both before the consensus engine runs. If the
//! log has no vote and there is no marker, the log was therefore lost, regardless of which other
//! files remain.

use std::fs;
use std::io;
use std::path::Path;

use kedge_peer::Identity;
use kedge_storage::log::Log;
use kedge_storage::private_files;

use crate::consensus::offline::save_initial_vote;
use crate::errors::StartError;

/// Name of the marker in the data directory.
pub(crate) const FILE: &str = "first-start";
const FILE_BYTES_MAX: u64 = 4 * 1024;

/// The marker contains the cluster ID and node ID, so that it does not apply to another node's keys
/// that are copied in later.
fn marker(identity: Identity) -> String {
    format!("{} {}\n", identity.cluster, identity.node)
}

/// Records that `identity` was just assigned and has never run.
pub(crate) fn allow(root: &Path, identity: Identity) -> io::Result<()> {
    private_files::write_open(&root.join(FILE), marker(identity).as_bytes())
        .map_err(io::Error::other)
}

/// Checks that `log` is the log that `identity` has always had, and initializes it on the first
/// start.
///
/// # Errors
/// [`StartError::LogLost`], or the file system failed.
pub(crate) fn check_log(root: &Path, identity: Identity, log: &Log) -> Result<(), StartError> {
    let path = root.join(FILE);
    let found = private_files::read_open(&path, FILE_BYTES_MAX)
        .map_err(|error| StartError::State(io::Error::other(error)))?;
    if log.vote().is_none() {
        if found.as_deref() != Some(marker(identity).as_bytes()) {
            let log = root.join("log").display().to_string();
            return Err(StartError::LogLost { log, node: identity.node });
        }
        save_initial_vote(log, identity.node)?;
    }
    if found.is_some() {
        let deleted = fs::remove_file(&path).and_then(|()| kedge_storage::sync_dir(root));
        deleted.map_err(StartError::State)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_model::tokens::NodeId;
    use kedge_peer::ClusterId;
    use kedge_storage::log::LogOptions;

    const NODE: Identity = Identity { cluster: ClusterId([7; 16]), node: NodeId(5) };

    fn start(root: &Path, identity: Identity) -> Result<(), StartError> {
        check_log(root, identity, &Log::open(&root.join("log"), LogOptions::default()).unwrap())
    }

    #[test]
    fn an_empty_log_is_accepted_only_once() {
        let dir = tempfile::tempdir().unwrap();
        allow(dir.path(), NODE).unwrap();
        start(dir.path(), NODE).unwrap();
        start(dir.path(), NODE).expect("a restart before the first election is no loss");
        fs::remove_dir_all(dir.path().join("log")).unwrap();
        // The first refused start leaves an empty segment behind.
        for _ in 0..2 {
            assert!(matches!(start(dir.path(), NODE), Err(StartError::LogLost { .. })));
        }
    }

    #[test]
    fn the_marker_of_another_id_does_not_count() {
        let dir = tempfile::tempdir().unwrap();
        allow(dir.path(), Identity { node: NodeId(6), ..NODE }).unwrap();
        assert!(matches!(start(dir.path(), NODE), Err(StartError::LogLost { .. })));
    }
}
