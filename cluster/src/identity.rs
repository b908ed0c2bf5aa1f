//! This node's identity: its cluster ID and node ID.
//!
//! The file is written once, before the log exists, and never changed. A node that lost its log
//! must return under a new ID, because the old ID may have cast a vote that is no longer recorded.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use kedge_model::tokens::NodeId;
use kedge_peer::pki::credentials;
use kedge_peer::{ClusterId, Identity};
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::first_start;

const FILE: &str = "identity.json";
const FORMAT: u32 = 1;
/// The file has two short fields, so a larger file is invalid.
const FILE_BYTES_MAX: u64 = 4 * 1024;

/// The hint for an identity that cannot be recovered.
const RECOVERY_HINT: &str = "restore the file from a copy of the directory, replace this node (run kedgectl cluster \
     replace on another node), or, if there is no other node, create a new cluster from this \
     node's data (kedge recover)";

/// The ID of the node that creates a cluster. Every other node derives its ID from the log index of
/// its join, which is always greater.
pub(crate) const FIRST_NODE: NodeId = NodeId(1);

#[derive(Debug, Error)]
pub enum IdentityError {
    #[error("identity file {path} is corrupt: {reason}; {RECOVERY_HINT}")]
    Damaged { path: PathBuf, reason: String },
    #[error(
        "identity file {path} has format {found}, but this version of kedge supports only \
         formats up to {known}"
    )]
    NewerFormat { path: PathBuf, found: u32, known: u32 },
    /// There is a log or state but no identity, and the owner cannot be inferred.
    #[error(
        "identity file {path} is missing, but the directory contains node data; {RECOVERY_HINT}"
    )]
    Missing { path: PathBuf },
    /// The directory has only unrelated files, so it may be on the wrong disk.
    #[error(
        "data directory {folder} contains {name} but no node data; empty it or use another \
         directory"
    )]
    NoNode {
        folder: PathBuf,
        /// An unrelated file or directory.
        name: String,
    },
    #[error("cannot generate a random cluster ID: {0}")]
    Random(getrandom::Error),
    #[error("cannot {operation} identity file {path}: {source}")]
    Io {
        operation: &'static str,
        path: PathBuf,
        #[source]
        source: io::Error,
    },
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Stored {
    format: u32,
    cluster: String,
    node: u64,
}

#[derive(Deserialize)]
struct StoredFormat {
    format: u32,
}

/// Reads the identity in a data directory, or generates one if the directory is new. Restores a
/// corrupt or missing file from the node's certificate if possible.
pub(crate) fn load_or_create(root: &Path, is_new: bool) -> Result<Identity, IdentityError> {
    match find(root)? {
        IdentitySource::InFile(identity) => Ok(identity),
        IdentitySource::InCertificate(identity) => {
            let path = root.join(FILE);
            tracing::warn!(path = %path.display(), "identity file restored from the certificate");
            write(root, identity)?;
            Ok(identity)
        }
        IdentitySource::Nowhere if is_new => create(root),
        IdentitySource::Nowhere => Err(IdentityError::Missing { path: root.join(FILE) }),
    }
}

enum IdentitySource {
    InFile(Identity),
    InCertificate(Identity),
    Nowhere,
}

fn find(root: &Path) -> Result<IdentitySource, IdentityError> {
    let in_certificate =
        || credentials::identity_in(&root.join("keys")).map(IdentitySource::InCertificate);
    match read(root) {
        Ok(Some(identity)) => Ok(IdentitySource::InFile(identity)),
        Ok(None) => Ok(in_certificate().unwrap_or(IdentitySource::Nowhere)),
        Err(error @ IdentityError::Damaged { .. }) => in_certificate().ok_or(error),
        Err(error) => Err(error),
    }
}

fn read(root: &Path) -> Result<Option<Identity>, IdentityError> {
    let path = root.join(FILE);
    let io = |operation| {
        let path = path.clone();
        move |source| IdentityError::Io { operation, path, source }
    };
    let file = match File::open(&path) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(io("open")(error)),
    };
    let mut text = String::new();
    match file.take(FILE_BYTES_MAX).read_to_string(&mut text) {
        Ok(_) => parse(&path, &text).map(Some),
        Err(error) if error.kind() == io::ErrorKind::InvalidData => {
            Err(IdentityError::Damaged { path, reason: "not valid UTF-8".to_owned() })
        }
        Err(error) => Err(io("read")(error)),
    }
}

/// Files that a first start creates before the identity, or that a new file system contains.
const BEFORE_IDENTITY: [&str; 9] = [
    ".gitignore",
    ".gitignore.tmp",
    "FORMAT",
    "FORMAT.tmp",
    "LOCK",
    "lost+found",
    first_start::FILE,
    "first-start.tmp",
    "identity.json.tmp",
];
/// Subdirectories that are non-empty once a node has run.
const WORKED_IN: [&str; 3] = ["log", "snapshots", "state"];
/// Subdirectories that may be non-empty earlier, because a join starts by creating a key.
const PREPARED: [&str; 3] = ["keys", "cache", "blobs"];

/// Returns the identity in a data directory without locking or creating it, or `None` if no node
/// has run there.
///
/// # Errors
/// Fails if the identity is unreadable or missing despite node data, or the directory has unrelated
/// files.
pub fn identity_of(root: &Path) -> Result<Option<Identity>, IdentityError> {
    if let IdentitySource::InFile(identity) | IdentitySource::InCertificate(identity) = find(root)?
    {
        return Ok(Some(identity));
    }
    let io = |source| IdentityError::Io { operation: "look for", path: root.join(FILE), source };
    let entries = match root.read_dir() {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(io(error)),
    };
    let mut other = None;
    for entry in entries {
        let entry = entry.map_err(io)?;
        let name = entry.file_name();
        let is_one_of = |names: &[&str]| names.iter().any(|known| name == **known);
        if is_one_of(&WORKED_IN) {
            if entry.path().read_dir().map_err(io)?.next().is_some() {
                return Err(IdentityError::Missing { path: root.join(FILE) });
            }
        } else if !is_one_of(&BEFORE_IDENTITY) && !is_one_of(&PREPARED) {
            other = Some(name.to_string_lossy().into_owned());
        }
    }
    // Checked last: node data takes precedence over unrelated files.
    match other {
        Some(name) => Err(IdentityError::NoNode { folder: root.to_owned(), name }),
        None => Ok(None),
    }
}

fn parse(path: &Path, text: &str) -> Result<Identity, IdentityError> {
    let damaged = |reason: String| IdentityError::Damaged { path: path.to_owned(), reason };
    let StoredFormat { format } =
        serde_json::from_str(text).map_err(|error| damaged(error.to_string()))?;
    if format > FORMAT {
        let (path, known) = (path.to_owned(), FORMAT);
        return Err(IdentityError::NewerFormat { path, found: format, known });
    }
    let stored: Stored = serde_json::from_str(text).map_err(|error| damaged(error.to_string()))?;
    let cluster = stored.cluster.parse();
    let cluster = cluster.map_err(|_| damaged("cluster must be 32 hex digits".to_owned()))?;
    if stored.node == 0 {
        return Err(damaged("node must not be 0".to_owned()));
    }
    Ok(Identity { cluster, node: NodeId(stored.node) })
}

fn create(root: &Path) -> Result<Identity, IdentityError> {
    let mut cluster = [0; 16];
    crate::simulation::fill(&mut cluster).map_err(IdentityError::Random)?;
    let identity = Identity { cluster: ClusterId(cluster), node: FIRST_NODE };
    first_start::allow(root, identity).map_err(|source| IdentityError::Io {
        operation: "prepare",
        path: path(root),
        source,
    })?;
    write(root, identity)?;
    Ok(identity)
}

pub(crate) fn path(root: &Path) -> PathBuf {
    root.join(FILE)
}

pub(crate) fn exists(root: &Path) -> bool {
    root.join(FILE).exists()
}

/// Writes an assigned identity into a new data directory.
pub(crate) fn write(root: &Path, identity: Identity) -> Result<(), IdentityError> {
    let path = root.join(FILE);
    let stored =
        Stored { format: FORMAT, cluster: identity.cluster.to_string(), node: identity.node.0 };
    let text = serde_json::to_string(&stored).expect("two strings and a number are JSON");
    let temporary = root.join("identity.json.tmp");
    let written = File::create(&temporary).and_then(|mut file| {
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        fs::rename(&temporary, &path)?;
        kedge_storage::sync_dir(root)
    });
    written.map_err(|source| IdentityError::Io { operation: "write", path, source })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_identity_is_drawn_once() {
        let dir = tempfile::tempdir().unwrap();
        let first = load_or_create(dir.path(), true).unwrap();
        assert_eq!(first.node, NodeId(1));
        assert_eq!(load_or_create(dir.path(), false).unwrap(), first);
        let other = tempfile::tempdir().unwrap();
        assert_ne!(load_or_create(other.path(), true).unwrap().cluster, first.cluster);
    }

    #[test]
    fn identity_is_read_without_locking_the_directory() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().join("data");
        assert_eq!(identity_of(&root).unwrap(), None);
        assert!(!root.exists(), "nothing is made below the place of a missing disk");
        drop(kedge_storage::data_dir::DataDir::open(&root).unwrap());
        fs::write(root.join("keys/peer.key"), "of a join that failed").unwrap();
        assert_eq!(identity_of(&root).unwrap(), None);
        fs::write(root.join("log/1.log"), "").unwrap();
        assert!(matches!(identity_of(&root), Err(IdentityError::Missing { .. })));
        let identity = create(&root).unwrap();
        assert_eq!(identity_of(&root).unwrap(), Some(identity));
        let other = dir.path().join("restoring");
        fs::create_dir_all(other.join("restoring")).unwrap();
        let error = identity_of(&other).unwrap_err();
        assert!(
            matches!(error, IdentityError::NoNode { .. }),
            "a restore that was cut short: {error}"
        );
        fs::create_dir(other.join("log")).unwrap();
        fs::write(other.join("log/1.log"), "").unwrap();
        let error = identity_of(&other).unwrap_err();
        assert!(
            matches!(error, IdentityError::Missing { .. }),
            "a node's data counts first: {error}"
        );
    }

    #[test]
    fn data_without_identity_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let error = load_or_create(dir.path(), false).unwrap_err();
        assert!(matches!(error, IdentityError::Missing { .. }), "{error}");
    }

    #[test]
    fn bad_files_are_named() {
        let cluster = "00112233445566778899aabbccddeeff";
        let check = |text: &str, expect: &str| {
            let dir = tempfile::tempdir().unwrap();
            fs::write(dir.path().join(FILE), text).unwrap();
            let error = load_or_create(dir.path(), true).unwrap_err().to_string();
            assert!(error.contains(expect) && error.contains(FILE), "{text}: {error}");
        };
        check("", "corrupt");
        check("{\"format\":1}", "corrupt");
        check(&format!("{{\"format\":1,\"cluster\":\"{cluster}\",\"node\":0}}"), "node");
        check("{\"format\":1,\"cluster\":\"00\",\"node\":1}", "32 hex digits");
        check("{\"format\":2,\"era\":\"later\"}", "has format 2");
        let extra = format!("{{\"format\":1,\"cluster\":\"{cluster}\",\"node\":1,\"x\":1}}");
        check(&extra, "unknown field");
        check(&"x".repeat(100_000), "corrupt");
    }
}
