//! Sessions of browsers and of `kedgectl login`.

use crate::command::Needs;
use crate::command::entities::Rules;
use crate::limits::SESSION_MS_MAX;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};

/// The first cluster version that supports these commands.
const LEVEL: u32 = 7;

/// The first cluster version with [`Change::BeginCli`].
pub const CLI_LEVEL: u32 = 28;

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

impl Session {
    /// Returns true for a session of `kedgectl login`, which lasts longer than any browser's.
    #[must_use]
    pub fn is_of_cli(&self) -> bool {
        self.expires_at > self.created_at.plus_ms(SESSION_MS_MAX)
    }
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
    /// Like `Begin`, for a session that has no idle timeout.
    BeginCli { hash: [u8; 32], password: [u8; 16], address: String, agent: String },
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
            Self::Begin { .. } | Self::BeginCli { .. } | Self::End { .. } => Needs::Row,
            Self::Used(_) => Needs::Node,
        }
    }

    fn level(&self) -> u32 {
        if matches!(self, Self::BeginCli { .. }) { CLI_LEVEL } else { LEVEL }
    }

    fn allowed_when_disk_full(&self) -> bool {
        // An administrator must be able to sign in and free space.
        true
    }
}
