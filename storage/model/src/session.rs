//! Browser sessions.

use crate::command::Needs;
use crate::command::entities::Rules;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};

/// The first cluster version that supports these commands.
const LEVEL: u32 = 7;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Session {
    /// SHA-256 of the cookie value, which is 256 random bits.
    pub hash: [u8; 32],
    pub user: String,
    /// Identifies the password used to log in. Changing the password ends the session.
    pub password: [u8; 16],
    pub created_at: Timestamp,
    /// Accurate to a few minutes.
    pub used_at: Timestamp,
    /// Absolute expiry, regardless of use.
    pub expires_at: Timestamp,
    /// Client address at login; may be empty.
    pub address: String,
    /// User agent; may be empty.
    pub agent: String,
}

/// The commands of this module.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    Begin {
        /// SHA-256 of the cookie's value.
        hash: [u8; 32],
        /// See [`Session::password`].
        password: [u8; 16],
        address: String,
        agent: String,
    },
    End {
        /// SHA-256 of the cookie's value.
        hash: [u8; 32],
    },
    /// Records session uses; at most `SESSIONS_USED_MAX`.
    Used(Vec<([u8; 32], Timestamp)>),
}

/// The result of a [`Change`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    Session(Session),
    Done,
}

impl Rules for Change {
    fn needs(&self) -> Needs<'_> {
        match self {
            // Users may start and end their own sessions.
            Self::Begin { .. } | Self::End { .. } => Needs::Row,
            Self::Used(_) => Needs::Node,
        }
    }

    fn level(&self) -> u32 {
        LEVEL
    }

    fn allowed_when_disk_full(&self) -> bool {
        // An administrator must be able to sign in and free space.
        true
    }
}
