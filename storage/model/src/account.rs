//! Accounts and users.

use crate::tokens::AccountName;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};

/// A tenant.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Account {
    /// Can be reused once all data of a deleted account is gone.
    pub name: AccountName,
    pub kind: AccountKind,
    pub state: AccountState,
    /// Contact address; may be empty.
    pub email: String,
    pub created_at: Timestamp,
    pub last_updated: Timestamp,
    /// The key that encrypts the account's secrets, wrapped by the cluster key.
    pub data_key: Vec<u8>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum AccountKind {
    /// The administrators.
    Admin,
    User,
    /// An account internal to kedge.
    Service,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum AccountState {
    Enabled,
    /// Users are rejected; data is kept.
    Disabled,
    /// The data is being removed; the name stays reserved.
    Deleting,
}

/// Placeholder hash for a user without a password. No password matches it.
pub const NO_PASSWORD: &str = "!";

/// A user. Names are unique in the whole deployment.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct User {
    pub name: String,
    pub account: AccountName,
    /// argon2id hash in PHC string form.
    pub password_hash: String,
    pub roles: Vec<Grant>,
    pub created_at: Timestamp,
    pub last_updated: Timestamp,
    pub password_updated_at: Timestamp,
}

/// A role granted in an account.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grant {
    pub role: Role,
    pub account: AccountName,
    pub granted_at: Timestamp,
}

/// The built-in roles of the REST contract (api.md 1.3).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Role {
    FullControl,
    AccountUserAdmin,
    ReadWrite,
    ReadOnly,
    PolicyEditor,
    ImageAnalyzer,
    VulnAnnotatorViewer,
    VulnAnnotatorEditor,
    /// Only a scope of API keys. It cannot be granted.
    ReadAll,
    /// Has every permission in every account. It is granted in `admin`, to users of `admin`.
    Administrator,
}

impl Role {
    /// The roles that can be granted.
    pub const ALL: [Self; 9] = [
        Self::FullControl,
        Self::AccountUserAdmin,
        Self::ReadWrite,
        Self::ReadOnly,
        Self::PolicyEditor,
        Self::ImageAnalyzer,
        Self::VulnAnnotatorViewer,
        Self::VulnAnnotatorEditor,
        Self::Administrator,
    ];

    /// Returns the name used in the API.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::FullControl => "full-control",
            Self::AccountUserAdmin => "account-user-admin",
            Self::ReadWrite => "read-write",
            Self::ReadOnly => "read-only",
            Self::PolicyEditor => "policy-editor",
            Self::ImageAnalyzer => "image-analyzer",
            Self::VulnAnnotatorViewer => "vuln-annotator-viewer",
            Self::VulnAnnotatorEditor => "vuln-annotator-editor",
            Self::ReadAll => "read-all",
            Self::Administrator => "administrator",
        }
    }

    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|role| role.as_str() == name)
    }

    /// Returns a one-line description.
    #[must_use]
    pub const fn description(self) -> &'static str {
        match self {
            Self::FullControl => "Full access to the account",
            Self::AccountUserAdmin => "Manage the account's users and their roles",
            Self::ReadWrite => "View and change images, policies, registries and subscriptions",
            Self::ReadOnly => "View images, policies, registries and subscriptions",
            Self::PolicyEditor => "Change policies; view images and their verdicts",
            Self::ImageAnalyzer => "Add images and view their results",
            Self::VulnAnnotatorViewer => "View vulnerability annotations",
            Self::VulnAnnotatorEditor => "View and change vulnerability annotations",
            Self::ReadAll => "View everything, including users and system settings",
            Self::Administrator => "Full access to every account and to the system",
        }
    }
}
