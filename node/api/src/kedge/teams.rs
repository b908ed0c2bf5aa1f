//! Teams, and the ordered rules that assign assets to them.

use crate::routes::Access::InAccount;
use crate::routes::{ApiFamily, Reads, Repeat};
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::ToSchema;

pub use kedge_model::team::NO_TEAM;

/// Ends the message of a 403 error if the caller has the missing permission only in teams.
pub const LIMITED_TO_TEAMS: &str =
    "your role is limited to teams, and this operation requires a role in the whole account";

operations! {
    ApiFamily::Kedge;

    /// List teams with their number of current assets
    ListTeams: GET "/kedge/v1/teams", InAccount(Permission::ListImages) => TeamList;

    /// Set a team's description and notification endpoints
    PutTeam: PUT "/kedge/v1/teams/{name}", InAccount(Permission::CreateRoleMember),
        path(name: String), body: TeamSettings,
        .reads(Reads::Nothing).status(204);

    /// Delete the settings of a team that no rule names
    DeleteTeam: DELETE "/kedge/v1/teams/{name}", InAccount(Permission::CreateRoleMember),
        path(name: String),
        .reads(Reads::Nothing).status(204);

    /// Get the rules that assign assets to teams
    GetTeamRules: GET "/kedge/v1/team-rules", InAccount(Permission::ListImages) => TeamRules;

    /// Replace the rules that assign assets to teams
    PutTeamRules: PUT "/kedge/v1/team-rules", InAccount(Permission::CreateRoleMember),
        body: TeamRules => TeamRules;

    /// Preview how rules would assign the current assets
    PreviewTeamRules: POST "/kedge/v1/team-rules/preview", InAccount(Permission::ListImages),
        body: TeamRules => TeamRulesPreview,
        .repeat(Repeat::Idempotent).unaudited();
}

/// Body of `PUT /kedge/v1/teams/{name}`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(default, deny_unknown_fields)]
pub struct TeamSettings {
    pub description: String,
    /// IDs or names of the notification endpoints that receive the team's new findings.
    pub endpoints: Vec<String>,
    /// Minimum severity of those findings (default: `high`). Known exploited ones are always sent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_severity: Option<String>,
}

/// A team. It exists if it has settings, a rule names it, or a label gives it an asset.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct Team {
    pub name: String,
    pub description: String,
    /// IDs of the notification endpoints that receive the team's new findings.
    pub endpoints: Vec<String>,
    /// Minimum severity of those findings, in lowercase.
    pub min_severity: String,
    /// Number of current assets.
    pub asset_count: u64,
}

/// Response of `GET /kedge/v1/teams`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct TeamList {
    /// Sorted by name.
    pub teams: Vec<Team>,
    /// Number of current assets without a team.
    pub unassigned_count: u64,
    pub warnings: Vec<String>,
}

/// Ordered rules. The first rule that matches an asset determines its team.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct TeamRules {
    pub rules: Vec<TeamRule>,
    /// Increases with each change. If set in a request, the stored rules must have this revision.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<u32>,
}

/// A rule with at least one condition. All conditions must match, and `*` matches any text.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(default, deny_unknown_fields)]
pub struct TeamRule {
    /// If omitted, the value of `label` or `namespace_label` names the team.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub team: String,
    /// A repository with or without its host, or the name of an uploaded SBOM.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub repository: String,
    /// An image label or annotation, as `KEY` or `KEY=VALUE`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub label: String,
    /// A cluster in which the image runs.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub cluster: String,
    /// A Kubernetes namespace in which the image runs.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub namespace: String,
    /// A label of that namespace, as `KEY` or `KEY=VALUE`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub namespace_label: String,
}

/// How rules would assign the current assets.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct TeamRulesPreview {
    /// The teams with the number of assets that they would have.
    pub teams: Vec<Team>,
    /// Number of assets that would have no team.
    pub unassigned_count: u64,
    /// The number of assets that each rule would assign.
    pub rule_counts: Vec<u64>,
    /// Number of assets whose team would change.
    pub move_count: u64,
    /// The first 100 of those assets, sorted by name.
    pub moves: Vec<TeamMove>,
    pub warnings: Vec<String>,
}

/// An asset whose team would change. `none` stands for no team.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct TeamMove {
    /// The asset's name.
    pub asset: String,
    pub from: String,
    pub to: String,
}
