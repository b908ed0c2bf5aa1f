//! Triage settings, saved views, and messages to teams.

use crate::kedge::decisions::Selection;
use crate::routes::Access::InAccount;
use crate::routes::{ApiFamily, Reads};
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::ToSchema;

operations! {
    ApiFamily::Kedge;

    /// Get the remediation targets and the approval setting
    GetTriageSettings: GET "/kedge/v1/triage-settings", InAccount(Permission::ListImages)
        => TriageSettings;

    /// Replace the triage settings. Changing `require_approval` also needs `createRoleMember`
    PutTriageSettings: PUT "/kedge/v1/triage-settings", InAccount(Permission::UpdatePolicy),
        body: TriageSettings => TriageSettings;

    /// Get the exposure rules and the preset of remediation targets
    GetExposureSettings: GET "/kedge/v1/exposure-settings", InAccount(Permission::ListImages)
        => ExposureSettings;

    /// Replace the exposure rules and the preset of remediation targets
    PutExposureSettings: PUT "/kedge/v1/exposure-settings", InAccount(Permission::UpdatePolicy),
        body: ExposureSettings => ExposureSettings;

    /// List saved views
    ListViews: GET "/kedge/v1/views", InAccount(Permission::ListImages) => ViewList;

    /// Save a view, replacing any view with the same name
    PutView: PUT "/kedge/v1/views/{name}", InAccount(Permission::CreateVulnAnnotation),
        path(name: String), body: ViewRequest => SavedView,
        .read_only(&["name", "updated_by", "updated_at"]);

    /// Delete a saved view
    DeleteView: DELETE "/kedge/v1/views/{name}", InAccount(Permission::CreateVulnAnnotation),
        path(name: String),
        .reads(Reads::Nothing).status(204);

    /// Send each team a message about its share of the selected findings
    NotifyTeams: POST "/kedge/v1/findings/notify", InAccount(Permission::CreateVulnAnnotation),
        body: NotifyRequest => NotifyResult;
}

/// An account's triage settings.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct TriageSettings {
    pub target_days: TargetDays,
    /// Whether `accept` and `not_affected` need a second user's approval. New exceptions, and
    /// annotations that close findings, are then refused.
    pub require_approval: bool,
}

/// Remediation targets, in days after a finding was first seen. The shortest that applies sets the
/// due date. An omitted target sets none.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(default, deny_unknown_fields)]
pub struct TargetDays {
    /// For known exploited vulnerabilities and malware.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exploited: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub critical: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub high: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub medium: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub low: Option<u32>,
}

states! {
    /// Whether the internet can reach a workload, according to declared routing and the account's
    /// rules. This is not a network test.
    Exposure { Exposed = "exposed", Internal = "internal", Unknown = "unknown" }
}

states! {
    /// The exposure that a rule sets.
    RuleExposure { Exposed = "exposed", Internal = "internal" }
}

states! {
    /// `bod-26-04` sets due dates from known exploitation, exposure and SSVC ratings, after CISA's
    /// directive of that name. With `none`, the `target_days` of the triage settings apply.
    TargetPreset { None = "none", Bod2604 = "bod-26-04" }
}

/// An account's exposure rules, and the preset that uses exposure.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct ExposureSettings {
    #[cfg_attr(test, schema(inline))]
    pub preset: TargetPreset,
    /// The first rule that matches overrides what the agent reports.
    pub rules: Vec<ExposureRule>,
}

/// All conditions that are set must match, and at least one must be set. In each, `*` matches any text.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct ExposureRule {
    #[cfg_attr(test, schema(inline))]
    pub exposure: RuleExposure,
    /// The name of a Kubernetes cluster, or the ARN of an ECS cluster.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub cluster: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub namespace: String,
    /// The class of an Ingress or a Gateway. The rule then overrides only the routes of that class.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub ingress_class: String,
    /// With or without the host. Alone, it also matches assets that no workload uses.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub repository: String,
}

impl std::fmt::Display for ExposureRule {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let conditions = [
            ("cluster", &self.cluster),
            ("namespace", &self.namespace),
            ("ingress-class", &self.ingress_class),
            ("repository", &self.repository),
        ];
        let set = conditions.into_iter().filter(|(_, pattern)| !pattern.is_empty());
        let texts: Vec<_> = set.map(|(name, pattern)| format!("{name}={pattern}")).collect();

        write!(f, "{}:{}", self.exposure.as_str(), texts.join(","))
    }
}

impl std::str::FromStr for ExposureRule {
    type Err = String;

    /// Parses a text such as `internal:cluster=prod,namespace=batch-*`.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let invalid = || {
            format!(
                "invalid exposure rule '{text}': use exposed:KEY=PATTERN or internal:KEY=PATTERN, \
                 with one or more of the keys cluster, namespace, ingress-class and repository"
            )
        };
        let (exposure, conditions) = match text.trim().split_once(':') {
            Some(("exposed", conditions)) => (RuleExposure::Exposed, conditions),
            Some(("internal", conditions)) => (RuleExposure::Internal, conditions),
            Some(_) | None => return Err(invalid()),
        };

        let [cluster, namespace, ingress_class, repository] = Default::default();
        let mut rule = Self { exposure, cluster, namespace, ingress_class, repository };
        for condition in conditions.split(',') {
            let (key, pattern) = condition.split_once('=').ok_or_else(invalid)?;
            let field = match key.trim() {
                "cluster" => &mut rule.cluster,
                "namespace" => &mut rule.namespace,
                "ingress-class" => &mut rule.ingress_class,
                "repository" => &mut rule.repository,
                _ => return Err(invalid()),
            };

            // An unset variable in a script must not widen the rule.
            if pattern.trim().is_empty() || !field.is_empty() {
                return Err(invalid());
            }
            pattern.trim().clone_into(field);
        }
        Ok(rule)
    }
}

/// Body of `PUT /kedge/v1/views/{name}`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct ViewRequest {
    /// The query string of `GET /kedge/v1/findings`, such as `min_severity=high&team=payments`.
    pub filter: String,
    /// IDs or names of notification endpoints. They make the view a notification rule, which needs
    /// `updateNotificationEndpointConfiguration`.
    #[serde(default)]
    pub endpoints: Vec<String>,
}

/// A named findings filter, visible to the whole account.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct SavedView {
    pub name: String,
    /// The query string of `GET /kedge/v1/findings`.
    pub filter: String,
    /// IDs of the notification endpoints that receive the view's new findings.
    pub endpoints: Vec<String>,
    pub updated_by: String,
    pub updated_at: Timestamp,
}

/// Response of `GET /kedge/v1/views`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ViewList {
    /// Sorted by name.
    pub views: Vec<SavedView>,
}

/// Body of `POST /kedge/v1/findings/notify`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct NotifyRequest {
    pub selection: Selection,
    /// Text to include in each message.
    #[serde(default)]
    pub note: String,
    /// Return the recipients without sending anything.
    #[serde(default)]
    pub dry_run: bool,
}

/// Response of `POST /kedge/v1/findings/notify`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct NotifyResult {
    /// The teams that have a selected finding, including `none`.
    pub teams: Vec<NotifiedTeam>,
    /// Names the teams and assets that no message reaches.
    pub warnings: Vec<String>,
}

/// A team's share of the selected findings.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct NotifiedTeam {
    pub name: String,
    pub finding_count: u64,
    pub asset_count: u64,
    /// Names of the team's enabled notification endpoints. Without any, nothing is sent.
    pub endpoints: Vec<String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rule_is_parsed_from_its_text() {
        let text = "internal:cluster=arn:aws:ecs:*:cluster/batch,repository=shop/*";
        assert_eq!(text.parse::<ExposureRule>().unwrap().to_string(), text);

        for text in
            ["internal", "unknown:cluster=a", "internal:cluster=a,namespace=", "exposed:team=a"]
        {
            assert!(text.parse::<ExposureRule>().is_err(), "{text}");
        }
    }
}
