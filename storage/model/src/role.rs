//! Role grants: which user has which role in which account, and until when.
//!
//! A user's initial role is in the user's row ([`crate::account::User::roles`]). Later grants have
//! their own rows.

use crate::account::{Role, User};
use crate::command::Needs;
use crate::command::entities::Rules;
use crate::own_role::AnyRole;
use crate::permission::Permission;
use crate::team_role::TeamRole;
use crate::tokens::AccountName;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};

/// The first cluster version that supports these commands.
const LEVEL: u32 = 7;

/// The first cluster version in which [`Role::Administrator`] determines who is an administrator.
pub const ADMINISTRATOR_LEVEL: u32 = 28;

/// The expiry of a grant that never expires.
pub const FOREVER: Timestamp = Timestamp(i64::MAX);

/// A grant of a built-in role.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoleMember {
    pub user: String,
    pub account: AccountName,
    pub role: Role,
    pub granted_at: Timestamp,
    /// The granting user or node; empty for the initial role.
    pub granted_by: String,
    /// Expiry time.
    pub expires_at: Option<Timestamp>,
}

impl RoleMember {
    /// Returns the expiry, or [`FOREVER`].
    #[must_use]
    pub fn end(&self) -> Timestamp {
        self.expires_at.unwrap_or(FOREVER)
    }
}

/// A grant of a built-in or custom role.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    pub user: String,
    pub account: AccountName,
    pub role: AnyRole,
    pub granted_at: Timestamp,
    /// The granting user, node or group; empty for the initial role.
    pub granted_by: String,
    /// Expiry time.
    pub expires_at: Option<Timestamp>,
}

impl Member {
    /// Returns the expiry, or [`FOREVER`].
    #[must_use]
    pub fn end(&self) -> Timestamp {
        self.expires_at.unwrap_or(FOREVER)
    }
}

impl From<RoleMember> for Member {
    fn from(row: RoleMember) -> Self {
        let RoleMember { user, account, role, granted_at, granted_by, expires_at } = row;
        Self { user, account, role: role.into(), granted_at, granted_by, expires_at }
    }
}

/// A user's role and its origin.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HeldRole {
    pub member: Member,
    pub through: RoleOrigin,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RoleOrigin {
    Grant,
    Group {
        /// True if the membership comes only from the identity provider.
        is_provided: bool,
    },
}

impl<M: Into<Member>> From<M> for HeldRole {
    fn from(member: M) -> Self {
        Self { member: member.into(), through: RoleOrigin::Grant }
    }
}

/// A user with all roles, for display.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Profile {
    /// The user's row, which has only the initial role.
    pub user: User,
    /// All roles, in one account or in all.
    pub held: Vec<HeldRole>,
    pub team_roles: Vec<TeamRole>,
    pub provider: Option<String>,
    pub is_administrator: bool,
    pub has_trust_rule: bool,
}

/// The commands of this module.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Grants a role or changes the grant's expiry.
    Grant {
        user: String,
        account: AccountName,
        role: Role,
        /// Expiry time.
        expires_at: Option<Timestamp>,
    },
    Revoke {
        user: String,
        account: AccountName,
        role: Role,
    },
}

/// The result of a [`Change`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    Granted(RoleMember),
    Revoked,
}

impl Rules for Change {
    fn needs(&self) -> Needs<'_> {
        match self {
            Self::Grant { account, .. } => Needs::Account(account, Permission::CreateRoleMember),
            Self::Revoke { account, .. } => Needs::Account(account, Permission::DeleteRoleMember),
        }
    }

    fn level(&self) -> u32 {
        let (Self::Grant { role, .. } | Self::Revoke { role, .. }) = self;
        if *role == Role::Administrator { ADMINISTRATOR_LEVEL } else { LEVEL }
    }

    fn allowed_when_disk_full(&self) -> bool {
        matches!(self, Self::Revoke { .. })
    }
}
