//! Blobs that no node has, and whose loss an administrator has accepted. Rows such as old verdicts
//! may still reference such a blob, but a backup is complete without it.

use crate::command::Needs;
use crate::command::entities::Rules;
use crate::permission::Permission;
use kedge_artifact::digest::Digest;
use serde::{Deserialize, Serialize};

/// The first cluster version that supports these commands.
pub const LEVEL: u32 = 20;

/// The commands of this module.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    Drop(Digest),
    /// The blob was stored again, so another loss must be reported.
    Forget(Digest),
}

/// The result of a [`Change`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    Done,
}

impl Rules for Change {
    fn needs(&self) -> Needs<'_> {
        match self {
            Self::Drop(_) => Needs::System(Permission::ManageCluster),
            Self::Forget(_) => Needs::Node,
        }
    }

    fn level(&self) -> u32 {
        LEVEL
    }

    fn allowed_when_disk_full(&self) -> bool {
        true
    }
}
