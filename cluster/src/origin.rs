//! Records that a cluster was restored from a backup or recovered from a lost quorum.
//!
//! Such a cluster has a newly generated ID. The settings may still name the previous cluster, and
//! nodes of the previous cluster may still connect. The origin file records that both are expected.

use std::path::Path;

use kedge_peer::ClusterId;
use kedge_storage::private_files::{self, PrivateFileError};
use serde::{Deserialize, Serialize};

use crate::handle::Handle;

/// Stored next to the identity file.
pub(crate) const FILE: &str = "origin.json";
/// The file has two short fields.
const FILE_BYTES_MAX: u64 = 4 * 1024;

#[derive(Debug, Default, Serialize, Deserialize)]
struct Origin {
    /// `system.restored` or `system.recovered`.
    kind: String,
    /// The cluster that the settings named on the first start.
    #[serde(default)]
    instead_of: Option<String>,
    /// True for a restore drill, whose node does no background work that reaches other systems.
    #[serde(default)]
    is_drill: bool,
}

/// Records that a new cluster was created from another cluster's state.
pub(crate) fn write(root: &Path, kind: &str) -> Result<(), PrivateFileError> {
    save(root, &Origin { kind: kind.to_owned(), ..Origin::default() })
}

/// Marks a freshly restored data directory as a restore drill.
pub fn mark_drill(root: &Path) -> Result<(), PrivateFileError> {
    save(root, &Origin { is_drill: true, ..read(root)?.unwrap_or_default() })
}

impl Handle {
    /// Returns true if the data directory was written by `kedge restore --drill`.
    #[must_use]
    pub fn is_drill(&self) -> bool {
        self.inner().is_drill
    }
}

/// See [`Handle::is_drill`].
pub(crate) fn is_drill(root: &Path) -> Result<bool, PrivateFileError> {
    Ok(read(root)?.is_some_and(|origin| origin.is_drill))
}

/// Returns `None` if the file is missing or corrupt.
fn read(root: &Path) -> Result<Option<Origin>, PrivateFileError> {
    let bytes = private_files::read_open(&root.join(FILE), FILE_BYTES_MAX)?;
    Ok(bytes.and_then(|bytes| serde_json::from_slice(&bytes).ok()))
}

fn save(root: &Path, origin: &Origin) -> Result<(), PrivateFileError> {
    let text = serde_json::to_vec(origin).expect("strings serialize to JSON");
    private_files::write_open(&root.join(FILE), &text)
}

pub(crate) fn exists(root: &Path) -> bool {
    root.join(FILE).is_file()
}

/// Returns true if this directory's cluster replaces the cluster named in the settings. Only the
/// first cluster named after a restore or recovery qualifies.
pub fn replaces_cluster(root: &Path, named: ClusterId) -> Result<bool, PrivateFileError> {
    let Some(mut origin) = read(root)? else { return Ok(false) };
    let named = named.to_string();
    match &origin.instead_of {
        Some(known) => Ok(*known == named),
        None => {
            origin.instead_of = Some(named);
            save(root, &origin)?;
            Ok(true)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restored_cluster_replaces_only_one_cluster() {
        let dir = tempfile::tempdir().unwrap();
        let (one, two) = (ClusterId([1; 16]), ClusterId([2; 16]));
        assert!(!replaces_cluster(dir.path(), one).unwrap(), "it was founded");
        write(dir.path(), "system.restored").unwrap();
        assert!(replaces_cluster(dir.path(), one).unwrap());
        assert!(!replaces_cluster(dir.path(), two).unwrap());
        assert!(replaces_cluster(dir.path(), one).unwrap());
        std::fs::write(dir.path().join(FILE), "{").unwrap();
        assert!(!replaces_cluster(dir.path(), one).unwrap());
    }
}
