//! Roles that are limited to the assets of one team.
//!
//! Such a grant never gives a permission in the account. It counts only where a route or command
//! explicitly asks for the caller's teams.

use crate::command::entities::Rules;
use crate::command::{AddImage, Needs};
use crate::group::GroupId;
use crate::image::Image;
use crate::permission::Permission;
use crate::role::FOREVER;
use crate::tokens::AccountName;
use crate::triage::LEVEL;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};

/// The permissions that a role can have within a team. Its other permissions do not apply.
pub const TEAM_PERMISSIONS: [Permission; 25] = [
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
    Permission::ApproveVulnAnnotation,
    Permission::CreateImage,
    Permission::ListPolicies,
    Permission::GetPolicy,
    Permission::ListAlerts,
    Permission::GetAlert,
    Permission::UpdateAlert,
    Permission::ImportSource,
    Permission::GetApplication,
    Permission::CreateApplication,
    Permission::UpdateApplication,
    Permission::DeleteApplication,
    Permission::ViewReports,
];

/// The first cluster version with the permissions of [`is_for_own_work`].
pub const OWN_WORK_LEVEL: u32 = 28;

/// Returns true if a role in a team can propose the commands that need this permission in the account.
/// The state does not know the teams of assets, so the proposer checks them.
#[must_use]
pub fn is_for_own_work(permission: Permission) -> bool {
    TEAM_PERMISSIONS[team_permissions(OWN_WORK_LEVEL - 1).len()..].contains(&permission)
}

/// The first cluster version with the first 18 of [`TEAM_PERMISSIONS`]. Earlier versions have the first 12.
pub const DEVELOPER_LEVEL: u32 = 19;

/// Returns the permissions that make a role useful in a team.
#[must_use]
pub fn team_permissions(level: u32) -> &'static [Permission] {
    if level < DEVELOPER_LEVEL {
        &TEAM_PERMISSIONS[..12]
    } else if level < crate::alert::SERIES_LEVEL {
        &TEAM_PERMISSIONS[..18]
    } else if level < OWN_WORK_LEVEL {
        &TEAM_PERMISSIONS[..19]
    } else {
        &TEAM_PERMISSIONS
    }
}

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
    /// Adds an image for a caller who may add images only in some teams. Teams are not known here, so
    /// the proposer checks the repository.
    AddImage(Box<AddImage>),
}

/// The result of a [`Change`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    Granted(TeamGrant),
    Revoked,
    Image(Box<Image>),
}

impl Rules for Change {
    fn needs(&self) -> Needs<'_> {
        match self {
            Self::Grant { of, .. } => Needs::Account(&of.account, Permission::CreateRoleMember),
            Self::Revoke { of } => Needs::Account(&of.account, Permission::DeleteRoleMember),
            Self::AddImage(_) => Needs::Row,
        }
    }

    fn level(&self) -> u32 {
        if matches!(self, Self::AddImage(_)) { DEVELOPER_LEVEL } else { LEVEL }
    }

    fn allowed_when_disk_full(&self) -> bool {
        matches!(self, Self::Revoke { .. })
    }
}
