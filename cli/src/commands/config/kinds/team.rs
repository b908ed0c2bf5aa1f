//! The settings of teams, and the rules that assign assets to teams.

use super::{
    Kind, Mistake, Reference, Settings, Update, endpoint, mistake, omit, one_of, previewed, some,
};
use crate::commands::config::node::Node;
use crate::commands::config::resource::{Key, Resource};
use crate::exit::Failure;
use kedge_api::kedge::teams::{
    self, DeleteTeam, GetTeamRules, ListTeams, PreviewTeamRules, PutTeam, PutTeamRules, TeamRule,
    TeamSettings,
};
use kedge_client::Client;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

const DEFAULT_SEVERITY: &str = "high";

/// An account has one list of rules.
const RULES_NAME: &str = "teams";

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Team {
    description: String,
    /// The names of notification endpoints.
    endpoints: BTreeSet<String>,
    min_severity: String,
}

impl Settings for Team {
    const KIND: Kind = Kind::Team;

    async fn list(_: &Node, client: &Client, account: &str) -> Result<Vec<Resource>, Failure> {
        let endpoints = endpoint::by_name(client).await?;

        let resources = client.call(ListTeams {}).await?.teams.into_iter().map(|team| {
            let used = endpoints.iter().filter(|(_, it)| team.endpoints.contains(&it.id));
            let endpoints = used.map(|(name, _)| name.clone()).collect();

            let mut settings =
                Self { description: team.description, endpoints, min_severity: team.min_severity };
            omit(&mut settings.min_severity, DEFAULT_SEVERITY);
            Resource::new(account, &team.name, &settings)
        });
        Ok(resources.collect())
    }

    async fn put(self, update: Update<'_, Self>) -> Result<(), Failure> {
        let known = endpoint::by_name(update.client).await?;
        let id = |name: String| known.get(&name).map_or(name, |it| it.id.clone());

        let body = TeamSettings {
            description: self.description,
            endpoints: self.endpoints.into_iter().map(id).collect(),
            min_severity: some(&self.min_severity),
        };
        Ok(update.client.send(PutTeam { name: update.name(), body }).await?)
    }

    /// A team that a rule names stays, with the default settings.
    async fn delete(update: Update<'_, Self>) -> Result<(), Failure> {
        let rules = update.client.call(GetTeamRules {}).await?.rules;
        if rules.iter().any(|rule| rule.team == update.key.name) {
            return Self::default().put(update).await;
        }
        Ok(update.client.send(DeleteTeam { name: update.name() }).await?)
    }

    fn normalize(&mut self, _: &mut Key) -> Result<(), Mistake> {
        self.min_severity.make_ascii_lowercase();
        omit(&mut self.min_severity, DEFAULT_SEVERITY);

        let severities = ["critical", "high", "medium", "low", "negligible", "unknown"];
        one_of("spec.min_severity", &self.min_severity, &severities)
    }

    fn references(&self, key: &Key) -> Vec<Reference> {
        let references = self.endpoints.iter().map(|name| Reference {
            field: "spec.endpoints".to_owned(),
            key: Key::new(Kind::NotificationEndpoint, &key.account, name),
        });
        references.collect()
    }
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct TeamRules {
    rules: Vec<TeamRule>,
}

impl Settings for TeamRules {
    const KIND: Kind = Kind::TeamRules;

    async fn list(_: &Node, client: &Client, account: &str) -> Result<Vec<Resource>, Failure> {
        let rules = client.call(GetTeamRules {}).await?.rules;
        if rules.is_empty() {
            return Ok(Vec::new());
        }
        Ok(vec![Resource::new(account, RULES_NAME, &Self { rules })])
    }

    async fn put(self, update: Update<'_, Self>) -> Result<(), Failure> {
        let body = teams::TeamRules { rules: self.rules, revision: None };
        Ok(update.client.send(PutTeamRules { body }).await?)
    }

    async fn delete(update: Update<'_, Self>) -> Result<(), Failure> {
        Self::default().put(update).await
    }

    fn normalize(&mut self, key: &mut Key) -> Result<(), Mistake> {
        if self.rules.is_empty() {
            return Err(mistake(
                "spec.rules",
                "the list is empty; delete the document and use --prune",
            ));
        }
        one_of("name", &key.name, &[RULES_NAME])
    }

    async fn check(self, client: &Client, _: Option<&Self>) -> Result<Option<Mistake>, Failure> {
        let body = teams::TeamRules { rules: self.rules, revision: None };
        previewed("spec.rules", client.send(PreviewTeamRules { body }).await)
    }
}
