//! Roles that are limited to the assets of one team.
//!
//! Such a grant never gives a permission in the account. It counts only where a route or command
//! explicitly asks for the caller's teams.

use crate::command::Needs;
use crate::command::entities::Rules;
use crate::group::GroupId;
use crate::permission::Permission;
use crate::role::FOREVER;
use crate::tokens::AccountName;
use crate::triage::LEVEL;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};

/// The permissions that a role can have within a team. Its other permissions do not apply.
pub const TEAM_PERMISSIONS: [Permission; 12] = [
    Permission::ListImages,
    Permission::GetImage,
    Permission::GetImageEvaluation,
    Permission::ListSources,
    Permission::GetSource,
    Permission::GetSourceEvaluation,
    Permission::ListRuntimeInventories,
    Permission::ListVulnAnnotations,
    Permission::GetVulnAnnotation,
    Permission::CreateVulnAnnotation,
    Permission::UpdateVulnAnnotation,
    Permission::DeleteVulnAnnotation,
];

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Holder {
    User(String),
    Group(GroupId),
}

/// Identifies a grant.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TeamRole {
    pub account: AccountName,
    pub team: String,
    pub holder: Holder,
    /// The name of a built-in or custom role.
    pub role: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TeamGrant {
    pub of: TeamRole,
    pub granted_at: Timestamp,
    pub granted_by: String,
    pub expires_at: Option<Timestamp>,
}

impl TeamGrant {
    /// Returns the expiry, or [`FOREVER`].
    #[must_use]
    pub fn end(&self) -> Timestamp {
        self.expires_at.unwrap_or(FOREVER)
    }
}

/// The commands of this module.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Grants a role or changes the grant's expiry.
    Grant {
        of: TeamRole,
        expires_at: Option<Timestamp>,
    },
    Revoke {
        of: TeamRole,
    },
}

/// The result of a [`Change`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    Granted(TeamGrant),
    Revoked,
}

impl Rules for Change {
    fn needs(&self) -> Needs<'_> {
        match self {
            Self::Grant { of, .. } => Needs::Account(&of.account, Permission::CreateRoleMember),
            Self::Revoke { of } => Needs::Account(&of.account, Permission::DeleteRoleMember),
        }
    }

    fn level(&self) -> u32 {
        LEVEL
    }

    fn allowed_when_disk_full(&self) -> bool {
        matches!(self, Self::Revoke { .. })
    }
}
