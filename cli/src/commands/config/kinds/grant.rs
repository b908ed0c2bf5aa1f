//! The roles of users and groups, in an account or in one of its teams.

use super::{Kind, Mistake, Reference, mistake};
use crate::commands::config::node::Node;
use crate::commands::config::resource::Key;
use crate::exit::Failure;
use crate::text;
use kedge_api::anchore::groups::{ListUserGroupUsers, ListUserGroups, UserGroup, UserGroupsQuery};
use kedge_api::kedge::roles::{ListAccountsMembers, MembersQuery};
use kedge_api::kedge::team_roles::{
    GrantTeamRole, ListTeamMembers, RevokeTeamRole, RevokeTeamRoleQuery, TeamGrantRequest,
};
use kedge_api::kedge::teams::ListTeams;
use kedge_artifact::time::Timestamp;
use kedge_client::Client;
use serde::{Deserialize, Deserializer, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The domain of roles that apply to the whole node.
pub(crate) const SYSTEM: &str = "system";

#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Grant {
    /// For a user, the default is the user's own account.
    #[serde(deserialize_with = "not_empty")]
    pub(crate) account: String,
    #[serde(deserialize_with = "not_empty")]
    pub(crate) team: String,
    pub(crate) role: String,
    pub(crate) expires_at: Option<Timestamp>,
}

/// An empty variable in a template must not widen a role from a team to its account.
fn not_empty<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    let name = String::deserialize(deserializer)?;
    if name.is_empty() {
        return Err(serde::de::Error::custom("the name is empty"));
    }
    Ok(name)
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Holder {
    User(String),
    Group(String),
}

impl Holder {
    /// Returns the fields `username` and `group` of a request.
    fn fields(&self) -> (Option<String>, Option<String>) {
        match self {
            Self::User(name) => (Some(name.clone()), None),
            Self::Group(name) => (None, Some(name.clone())),
        }
    }
}

impl Grant {
    /// Returns true if the grants differ at most in their expiry.
    pub(super) fn is_same_role(&self, other: &Self) -> bool {
        self.account == other.account && self.team == other.team && self.role == other.role
    }

    pub(super) async fn add_in_team(
        &self,
        client: &Client,
        holder: &Holder,
    ) -> Result<(), Failure> {
        let (username, group) = holder.fields();
        let expires_at = self.expires_at.map(|time| time.to_string());
        let body = TeamGrantRequest { username, group, role: self.role.clone(), expires_at };

        let operation = GrantTeamRole { name: self.team.clone(), body };
        Ok(client.in_account(&self.account).send(operation).await?)
    }

    pub(super) async fn revoke_in_team(
        &self,
        client: &Client,
        holder: &Holder,
    ) -> Result<(), Failure> {
        let (username, group) = holder.fields();
        let query = RevokeTeamRoleQuery { username, group, role: self.role.clone() };

        let operation = RevokeTeamRole { name: self.team.clone(), query };
        Ok(client.in_account(&self.account).send(operation).await?)
    }
}

/// Fills in the account and removes the grants that have expired.
pub(super) fn normalize(grants: &mut Vec<Grant>, account: &str) -> Result<(), Mistake> {
    for (index, grant) in grants.iter_mut().enumerate() {
        if grant.account.is_empty() {
            account.clone_into(&mut grant.account);
        }
        if grant.role.is_empty() || grant.account.is_empty() {
            let field = if grant.role.is_empty() { "role" } else { "account" };
            return Err(mistake(
                &format!("spec.roles[{index}]"),
                format!("missing field `{field}`"),
            ));
        }
    }

    grants.retain(|grant| grant.expires_at.is_none_or(|time| time > text::now()));
    grants.sort();
    grants.dedup_by(|a, b| a.is_same_role(b));
    Ok(())
}

pub(super) fn references(grants: &[Grant]) -> Vec<Reference> {
    let mut keys = BTreeSet::new();
    for grant in grants {
        keys.insert(Key::new(Kind::Role, "", &grant.role));
        keys.extend((grant.account != SYSTEM).then(|| Key::new(Kind::Account, "", &grant.account)));
        keys.extend(
            (!grant.team.is_empty()).then(|| Key::new(Kind::Team, &grant.account, &grant.team)),
        );
    }

    keys.into_iter().map(|key| Reference { field: "spec.roles".to_owned(), key }).collect()
}

/// The direct grants and the groups of a node.
pub(crate) struct Grants {
    by_holder: BTreeMap<Holder, Vec<Grant>>,
    /// Each group with the names of its members.
    pub(super) groups: Vec<(UserGroup, BTreeSet<String>)>,
}

impl Grants {
    pub(crate) async fn read(node: &Node) -> Result<Self, Failure> {
        let client = &node.client;
        let mut grants = Self { by_holder: BTreeMap::new(), groups: Vec::new() };

        let members = client.call(ListAccountsMembers { query: MembersQuery::default() }).await?;
        for it in members.members.into_iter().filter(|member| member.group.is_none()) {
            let grant = Grant {
                account: it.account,
                role: it.role,
                expires_at: it.expires_at,
                ..Grant::default()
            };
            grants.add(Holder::User(it.username), grant);
        }

        for group in client.call(ListUserGroups { query: UserGroupsQuery::default() }).await? {
            for domain in &group.account_roles.items {
                for role in &domain.roles {
                    let grant = Grant {
                        account: domain.domain_name.clone(),
                        role: role.role.clone(),
                        ..Grant::default()
                    };
                    grants.add(Holder::Group(group.name.clone()), grant);
                }
            }

            let users =
                client.call(ListUserGroupUsers { group_uuid: group.group_uuid.clone() }).await?;
            grants.groups.push((group, users.items.into_iter().map(|it| it.username).collect()));
        }

        for account in &node.accounts {
            grants.read_teams(&client.in_account(&account.name), &account.name).await?;
        }
        Ok(grants)
    }

    async fn read_teams(&mut self, client: &Client, account: &str) -> Result<(), Failure> {
        for team in client.call(ListTeams {}).await?.teams {
            for it in client.call(ListTeamMembers { name: team.name }).await?.members {
                let holder = it.username.map(Holder::User).or(it.group.map(Holder::Group));
                let grant = Grant {
                    account: account.to_owned(),
                    team: it.team,
                    role: it.role,
                    expires_at: it.expires_at,
                };
                if let Some(holder) = holder {
                    self.add(holder, grant);
                }
            }
        }
        Ok(())
    }

    fn add(&mut self, holder: Holder, grant: Grant) {
        if grant.expires_at.is_none_or(|time| time > text::now()) {
            let grants = self.by_holder.entry(holder).or_default();
            grants.push(grant);
            grants.sort();
        }
    }

    pub(super) fn of(&self, holder: &Holder) -> Vec<Grant> {
        self.by_holder.get(holder).cloned().unwrap_or_default()
    }
}
