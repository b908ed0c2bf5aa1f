//! Custom roles: named sets of permissions. Like built-in roles, they are granted to users in an
//! account or to user groups.

use crate::account::Role;
use crate::command::Needs;
use crate::command::entities::Rules;
use crate::permission::Permission;
use crate::tokens::AccountName;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};

/// The first cluster version that supports these commands.
pub const LEVEL: u32 = 8;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CustomRole {
    /// Must differ from the built-in role names.
    pub name: String,
    /// Free text; may be empty.
    pub description: String,
    /// Actions, as returned by [`Permission::as_str`].
    pub permissions: Vec<String>,
    pub created_at: Timestamp,
    pub last_updated: Timestamp,
}

/// A built-in or custom role.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AnyRole {
    BuiltIn(Role),
    Custom(CustomRole),
}

impl AnyRole {
    #[must_use]
    pub fn as_str(&self) -> &str {
        match self {
            Self::BuiltIn(role) => role.as_str(),
            Self::Custom(role) => &role.name,
        }
    }

    #[must_use]
    pub fn description(&self) -> &str {
        match self {
            Self::BuiltIn(role) => role.description(),
            Self::Custom(role) => &role.description,
        }
    }

    #[must_use]
    pub fn permits(&self, permission: Permission) -> bool {
        match self {
            Self::BuiltIn(role) => role.permits(permission),
            Self::Custom(role) => {
                !permission.is_system_wide()
                    && role.permissions.iter().any(|action| action == permission.as_str())
            }
        }
    }

    pub fn permissions(&self) -> impl Iterator<Item = Permission> {
        Permission::ALL.iter().copied().filter(|permission| self.permits(*permission))
    }
}

impl From<Role> for AnyRole {
    fn from(role: Role) -> Self {
        Self::BuiltIn(role)
    }
}

/// All custom role grants of a user, in one row.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CustomGrants {
    pub user: String,
    pub grants: Vec<CustomGrant>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CustomGrant {
    pub account: AccountName,
    pub role: String,
    pub granted_at: Timestamp,
    pub granted_by: String,
    /// Expiry time.
    pub expires_at: Option<Timestamp>,
}

/// The commands of this module.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Creates or updates a role. Changes apply immediately to all its members.
    Put {
        name: String,
        description: String,
        permissions: Vec<String>,
    },
    /// Deletes a role and all its grants.
    Delete {
        name: String,
    },
    /// Grants a role or changes the grant's expiry.
    Grant {
        user: String,
        account: AccountName,
        role: String,
        /// Expiry time.
        expires_at: Option<Timestamp>,
    },
    Revoke {
        user: String,
        account: AccountName,
        role: String,
    },
}

/// The result of a [`Change`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    Role(CustomRole),
    Granted(CustomGrant),
    Done,
}

impl Rules for Change {
    fn needs(&self) -> Needs<'_> {
        match self {
            Self::Put { .. } | Self::Delete { .. } => Needs::System(Permission::ManageRoles),
            Self::Grant { account, .. } => Needs::Account(account, Permission::CreateRoleMember),
            Self::Revoke { account, .. } => Needs::Account(account, Permission::DeleteRoleMember),
        }
    }

    fn level(&self) -> u32 {
        let is_approval = |action: &String| action == Permission::ApproveVulnAnnotation.as_str();
        let can_approve =
            matches!(self, Self::Put { permissions, .. } if permissions.iter().any(is_approval));
        if can_approve { crate::approval::LEVEL } else { LEVEL }
    }

    fn allowed_when_disk_full(&self) -> bool {
        matches!(self, Self::Put { .. } | Self::Delete { .. } | Self::Revoke { .. })
    }
}
