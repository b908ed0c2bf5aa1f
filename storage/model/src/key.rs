//! API keys: expiring credentials with which programs act as a user, optionally with fewer
//! permissions.

use crate::account::Role;
use crate::command::Needs;
use crate::command::entities::Rules;
use crate::tokens::AccountName;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};

/// The first cluster version that supports these commands.
const LEVEL: u32 = 7;

/// The cluster version that supports keys that are valid in one account only.
pub const ACCOUNT_ONLY_LEVEL: u32 = 10;

/// The first cluster version with the scope [`Role::ReadAll`].
const READ_ALL_LEVEL: u32 = 26;

/// The first cluster version with keys for any one account, and with the last use of users.
pub const IN_ACCOUNT_LEVEL: u32 = 28;

/// An API key. Its value is shown once at creation and never stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiKey {
    pub user: String,
    /// Unique per user.
    pub name: String,
    /// Free text; may be empty.
    pub description: String,
    /// SHA-256 of the value. The value is 256 random bits, so a slow hash would add no protection.
    pub hash: [u8; 32],
    /// Limits the key to this role's permissions; `None` for all of the user's permissions.
    pub scope: Option<Role>,
    pub created_at: Timestamp,
    pub updated_at: Timestamp,
    /// Expiry time.
    pub expires_at: Timestamp,
    pub is_revoked: bool,
}

/// A key's last use. It has its own row because it changes often and does not affect permissions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyUse {
    /// Accurate to a few minutes.
    pub at: Timestamp,
}

/// The user who created a key, and so has seen its value. Keys from before cluster version 19 have no
/// row.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyCreator(pub String);

/// The commands of this module.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    Create {
        user: String,
        name: String,
        description: String,
        /// SHA-256 of the value.
        hash: [u8; 32],
        /// Limits the key to this role's permissions; `None` for all of the user's permissions.
        scope: Option<Role>,
        /// Expiry time.
        expires_at: Timestamp,
    },
    /// Changes the name or description; `None` keeps the current value.
    Update {
        user: String,
        name: String,
        new_name: Option<String>,
        description: Option<String>,
    },
    /// Revokes a key. It remains listed.
    Revoke {
        user: String,
        name: String,
    },
    Delete {
        user: String,
        name: String,
    },
    /// Records key uses as user, key name and time; at most `KEYS_USED_MAX`.
    Used(Vec<(String, String, Timestamp)>),
    /// Create a key that is valid only in its user's own account.
    CreateAccountOnly {
        user: String,
        name: String,
        description: String,
        /// SHA-256 of the value.
        hash: [u8; 32],
        /// The role that limits the key.
        scope: Role,
        expires_at: Timestamp,
    },
    /// Create a key that is valid only in `account`.
    CreateInAccount {
        user: String,
        name: String,
        description: String,
        /// SHA-256 of the value.
        hash: [u8; 32],
        scope: Option<Role>,
        expires_at: Timestamp,
        account: AccountName,
    },
    /// Records the times at which users were authenticated without a key; at most `KEYS_USED_MAX`.
    LoggedIn(Vec<(String, Timestamp)>),
}

/// The result of a [`Change`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    Key(ApiKey),
    Done,
}

impl Rules for Change {
    fn needs(&self) -> Needs<'_> {
        match self {
            // Users may manage their own keys.
            Self::Create { .. }
            | Self::CreateAccountOnly { .. }
            | Self::CreateInAccount { .. }
            | Self::Update { .. }
            | Self::Revoke { .. }
            | Self::Delete { .. } => Needs::Row,
            Self::Used(_) | Self::LoggedIn(_) => Needs::Node,
        }
    }

    fn level(&self) -> u32 {
        if matches!(self, Self::CreateInAccount { .. } | Self::LoggedIn(_)) {
            return IN_ACCOUNT_LEVEL;
        }
        if let Self::Create { scope: Some(Role::ReadAll), .. }
        | Self::CreateAccountOnly { scope: Role::ReadAll, .. } = self
        {
            return READ_ALL_LEVEL;
        }

        if matches!(self, Self::CreateAccountOnly { .. }) { ACCOUNT_ONLY_LEVEL } else { LEVEL }
    }

    fn allowed_when_disk_full(&self) -> bool {
        matches!(self, Self::Revoke { .. } | Self::Delete { .. })
    }
}
