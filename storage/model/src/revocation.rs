//! Revoked refresh tokens. Tokens are not stored, only their revocations.

use crate::command::Needs;
use crate::command::entities::Rules;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};

/// The first cluster version that supports these commands.
pub const LEVEL: u32 = 8;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Revocation {
    /// The token's expiry, after which the row is no longer needed.
    pub ends_at: Timestamp,
}

/// The commands of this module.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Revokes a token. Anyone who holds the token may revoke it, so a node proposes the command on
    /// the holder's behalf.
    Revoke {
        hash: [u8; 32],
        /// See [`Revocation::ends_at`].
        ends_at: Timestamp,
    },
}

/// The result of a [`Change`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    Done,
}

impl Rules for Change {
    fn needs(&self) -> Needs<'_> {
        Needs::Node
    }

    fn level(&self) -> u32 {
        LEVEL
    }

    fn allowed_when_disk_full(&self) -> bool {
        true
    }
}
