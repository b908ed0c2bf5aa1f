//! Roles that are limited to the assets of one team.

use crate::routes::Access::InAccount;
use crate::routes::ApiFamily;
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

operations! {
    ApiFamily::Kedge;

    /// List the users and user groups that have a role in a team
    ListTeamMembers: GET "/kedge/v1/teams/{name}/members", InAccount(Permission::ListRoleMembers),
        path(name: String) => TeamMemberList;

    /// Grant a user or user group a role that is limited to a team's assets
    GrantTeamRole: POST "/kedge/v1/teams/{name}/members", InAccount(Permission::CreateRoleMember),
        path(name: String), body: TeamGrantRequest => TeamMember;

    /// Revoke a role in a team from a user or user group
    RevokeTeamRole: DELETE "/kedge/v1/teams/{name}/members",
        InAccount(Permission::DeleteRoleMember),
        path(name: String), query: RevokeTeamRoleQuery,
        .status(204);
}

/// Body of `POST /kedge/v1/teams/{name}/members`. Set either `username` or `group`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct TeamGrantRequest {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub username: Option<String>,
    /// Name of a user group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// A built-in or custom role. Only its permissions for assets and findings apply.
    pub role: String,
    /// Expiration time. If omitted, the grant never expires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(format = DateTime))]
    pub expires_at: Option<String>,
}

/// Query of `DELETE /kedge/v1/teams/{name}/members`. Set either `username` or `group`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
#[serde(deny_unknown_fields)]
pub struct RevokeTeamRoleQuery {
    /// User who has the role.
    pub username: Option<String>,
    /// Name of the user group that has the role.
    pub group: Option<String>,
    /// Role to revoke.
    pub role: String,
}

/// A user or user group that has a role in a team.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct TeamMember {
    pub team: String,
    /// Omitted for a user group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub username: Option<String>,
    /// Name of the user group. Omitted for a user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    pub role: String,
    pub granted_at: Timestamp,
    /// User who granted the role.
    pub granted_by: String,
    /// Expiration time of the grant.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<Timestamp>,
}

/// Response of `GET /kedge/v1/teams/{name}/members`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct TeamMemberList {
    pub members: Vec<TeamMember>,
}
