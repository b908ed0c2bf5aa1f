//! Detects that this node was removed from its cluster.
//!
//! The leader stops replicating to a removed node, so the node's own state may never show the
//! removal. Its peers reject it with `NotMember` instead. That refusal is authenticated and follows
//! from committed state, so a single refusal is proof. The node records the removal and stops.
//! Otherwise it would serve stale data and report a lost quorum.

use std::fmt;
use std::path::Path;

use kedge_model::tokens::NodeId;
use kedge_peer::Identity;
use kedge_storage::private_files;
use serde::{Deserialize, Serialize};

use crate::blocking::blocking;
use crate::inner::Inner;

/// Name of the record in the data directory.
pub(crate) const FILE: &str = "removed.json";
const FILE_BYTES_MAX: u64 = 4 * 1024;

/// The record that a node ID was removed or replaced.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Removal {
    /// The removed ID.
    pub node: NodeId,
    /// True if the node was running and in contact with its peers. In that case, an operator
    /// removed it. A node that was down may instead have been replaced automatically.
    pub was_running: bool,
}

impl fmt::Display for Removal {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            out,
            "{} was removed from the cluster or replaced; to add this machine again, create a token \
             with `kedgectl cluster token` and run `kedge join`",
            self.node
        )
    }
}

impl Removal {
    /// Reads the record for `identity`, if the data directory has one.
    pub(crate) fn read(root: &Path, identity: Identity) -> Option<Self> {
        // Without a readable record, the peers report the removal again.
        let bytes = private_files::read_open(&root.join(FILE), FILE_BYTES_MAX).ok()??;
        serde_json::from_slice::<Self>(&bytes).ok().filter(|found| found.node == identity.node)
    }

    /// Writes the record into the data directory.
    pub(crate) async fn save(self, root: &Path) {
        let path = root.join(FILE);
        let text = serde_json::to_vec(&self).expect("a number and a flag are JSON");
        if let Ok(Err(error)) = blocking(move || private_files::write_open(&path, &text)).await {
            tracing::warn!(%error, "failed to record the removal of this node");
        }
    }
}

/// Returns the removal that the node in this data directory has recorded, if any.
#[must_use]
pub fn removal_of(root: &Path) -> Option<Removal> {
    Removal::read(root, crate::identity_of(root).ok()??)
}

impl Inner {
    /// Stops the node because `peer` reported that it is not a member.
    pub(crate) async fn stop_as_removed(&self, peer: NodeId) {
        // Several peers report the removal at once, and only one of the reports may cause the file
        // to be written.
        if self.roster.note_removed() {
            return;
        }
        let was_running = !self.roster.last_pulses().is_empty();
        let removal = Removal { node: self.identity.node, was_running };
        removal.save(self.storage.data.root()).await;
        tracing::error!(peer = peer.0, "this node was removed from the cluster, stopping");
        self.lifecycle.fail(removal.to_string());
    }
}
