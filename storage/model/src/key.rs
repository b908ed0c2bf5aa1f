//! API keys: how programs log in as a user, each with an end and, if wanted, with fewer permissions.

use crate::account::Role;
use crate::command::Needs;
use crate::command::entities::Rules;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};

/// The cluster version that knows API keys.
const LEVEL: u32 = 7;

/// The cluster version that supports keys that are valid in one account only.
pub const ACCOUNT_ONLY_LEVEL: u32 = 10;

/// An API key. Its value is shown once, when it is made, and is nowhere after that.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiKey {
    /// Whose it is: it may do what this user may.
    pub user: String,
    /// Its name, unique among those of the user.
    pub name: String,
    /// For people; may be empty.
    pub description: String,
    /// SHA-256 of the value, which is 256 random bits: a slow hash would protect it no better.
    pub hash: [u8; 32],
    /// Only what this role permits, too; `None` for all that the user may.
    pub scope: Option<Role>,
    /// When it was made.
    pub created_at: Timestamp,
    /// When it last changed.
    pub updated_at: Timestamp,
    /// When it ends by itself.
    pub expires_at: Timestamp,
    /// Whether it was revoked.
    pub is_revoked: bool,
}

/// When a key was last used: apart, because it changes often and says nothing of who may do what.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyUse {
    /// To within some minutes.
    pub at: Timestamp,
}

/// What can be done to API keys.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Make one.
    Create {
        /// Whose.
        user: String,
        /// Its name.
        name: String,
        /// For people.
        description: String,
        /// SHA-256 of the value.
        hash: [u8; 32],
        /// Only what this role permits, too.
        scope: Option<Role>,
        /// When it ends by itself.
        expires_at: Timestamp,
    },
    /// Change what people read; absent leaves it.
    Update {
        /// Whose.
        user: String,
        /// Which.
        name: String,
        /// Its new name.
        new_name: Option<String>,
        /// Its new description.
        description: Option<String>,
    },
    /// End it now; it stays in lists.
    Revoke {
        /// Whose.
        user: String,
        /// Which.
        name: String,
    },
    /// Remove it; it ends now as well.
    Delete {
        /// Whose.
        user: String,
        /// Which.
        name: String,
    },
    /// Keys that a node was shown: user, name, when. At most `KEYS_USED_MAX`.
    Used(Vec<(String, String, Timestamp)>),
    /// Create a key that is valid only in its user's own account.
    CreateAccountOnly {
        /// Name of the user.
        user: String,
        /// Name of the key.
        name: String,
        /// Free text; may be empty.
        description: String,
        /// SHA-256 of the value.
        hash: [u8; 32],
        /// The role that limits the key.
        scope: Role,
        /// Expiry time.
        expires_at: Timestamp,
    },
}

/// What such a change answers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    /// The key as it is now.
    Key(ApiKey),
    /// Done.
    Done,
}

impl Rules for Change {
    fn needs(&self) -> Needs<'_> {
        match self {
            // Everybody may deal with their own keys.
            Self::Create { .. }
            | Self::CreateAccountOnly { .. }
            | Self::Update { .. }
            | Self::Revoke { .. }
            | Self::Delete { .. } => Needs::Row,
            Self::Used(_) => Needs::Node,
        }
    }

    fn level(&self) -> u32 {
        if matches!(self, Self::CreateAccountOnly { .. }) { ACCOUNT_ONLY_LEVEL } else { LEVEL }
    }

    fn is_relief(&self) -> bool {
        matches!(self, Self::Revoke { .. } | Self::Delete { .. })
    }
}
