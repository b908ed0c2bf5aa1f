//! Teams, and the ordered rules that assign an account's assets to them.

use crate::command::Needs;
use crate::command::entities::Rules;
use crate::limits::TEAM_NAME_BYTES_MAX;
use crate::permission::Permission;
use crate::tokens::AccountName;
use crate::triage::LEVEL;
use kedge_artifact::advisory::SeverityRank;
use serde::{Deserialize, Serialize};

/// The name that selects the assets without a team.
pub const NO_TEAM: &str = "none";

/// The settings of a team. A team that a rule names need not have any.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Team {
    pub name: String,
    pub description: String,
    /// IDs of the notification endpoints that receive the team's new findings.
    pub endpoints: Vec<String>,
    /// New findings below this severity are sent only if they are known to be exploited.
    pub min_severity: SeverityRank,
}

/// The first rule that matches an asset determines its team.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TeamRules {
    pub rules: Vec<TeamRule>,
    /// Increases with each change.
    pub revision: u32,
}

/// All conditions that are not empty must match. In each, `*` matches any text.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TeamRule {
    /// If empty, the value of `label` or `namespace_label` names the team.
    pub team: String,
    /// With or without the host.
    pub repository: String,
    /// An image label or annotation, as `KEY` or `KEY=VALUE`.
    pub label: String,
    pub cluster: String,
    pub namespace: String,
    /// `KEY` or `KEY=VALUE`.
    pub namespace_label: String,
}

impl TeamRule {
    /// Returns true if the rule matches only running images.
    #[must_use]
    pub const fn needs_workload(&self) -> bool {
        !(self.cluster.is_empty() && self.namespace.is_empty() && self.namespace_label.is_empty())
    }
}

const fn is_name_char(c: char) -> bool {
    matches!(c, 'a'..='z' | '0'..='9' | '-' | '_' | '.')
}

#[must_use]
pub fn is_team_name(name: &str) -> bool {
    name.len() <= TEAM_NAME_BYTES_MAX
        && name.starts_with(|c: char| c.is_ascii_alphanumeric())
        && name.chars().all(is_name_char)
        && name != NO_TEAM
}

/// Derives a team name from a label's value, such as `data-platform` from `Data Platform`.
#[must_use]
pub fn team_name_from(value: &str) -> Option<String> {
    let lowercase = value.to_ascii_lowercase();
    let words: Vec<&str> =
        lowercase.split(|c| !is_name_char(c)).filter(|word| !word.is_empty()).collect();
    // Dropping other alphabets could give different teams the same name.
    Some(words.join("-")).filter(|name| value.is_ascii() && is_team_name(name))
}

/// The commands of this module.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    Put {
        account: AccountName,
        team: Team,
    },
    /// Deletes a team that no rule names.
    Delete {
        account: AccountName,
        name: String,
    },
    /// Replaces all rules. If `revision` is set, it must be that of the stored rules.
    SetRules {
        account: AccountName,
        rules: Vec<TeamRule>,
        revision: Option<u32>,
    },
}

/// The result of a [`Change`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    /// The new revision of the rules.
    Revision(u32),
    Done,
}

impl Rules for Change {
    /// Rules determine which assets a team's roles cover, so they are part of access control.
    fn needs(&self) -> Needs<'_> {
        let (Self::Put { account, .. }
        | Self::Delete { account, .. }
        | Self::SetRules { account, .. }) = self;
        Needs::Account(account, Permission::CreateRoleMember)
    }

    fn level(&self) -> u32 {
        LEVEL
    }

    fn allowed_when_disk_full(&self) -> bool {
        matches!(self, Self::Delete { .. })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn label_values_become_team_names() {
        for (value, name) in [("Data Platform", "data-platform"), ("@acme/web", "acme-web")] {
            assert_eq!(team_name_from(value).as_deref(), Some(name));
        }
        for value in ["", " ", "None", "..", "équipe", &"a".repeat(TEAM_NAME_BYTES_MAX + 1)] {
            assert_eq!(team_name_from(value), None, "{value}");
        }
    }
}
