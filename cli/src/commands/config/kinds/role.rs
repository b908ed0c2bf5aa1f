//! Custom roles.

use super::{Kind, Mistake, Settings, Update, mistake};
use crate::commands::config::node::Node;
use crate::commands::config::resource::Resource;
use crate::exit::Failure;
use kedge_api::anchore::roles::{GetRole, ListRoles};
use kedge_api::kedge::roles::{AccessQuery, DeleteRole, ExplainAccess, PutRole, RoleRequest};
use kedge_client::Client;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Role {
    pub(crate) description: String,
    pub(crate) permissions: BTreeSet<String>,
}

impl Settings for Role {
    const KIND: Kind = Kind::Role;

    async fn list(_: &Node, client: &Client, _: &str) -> Result<Vec<Resource>, Failure> {
        let mut resources = Vec::new();
        for summary in client.call(ListRoles {}).await? {
            let role = client.call(GetRole { role_name: summary.name }).await?;
            if !role.immutable {
                let permissions = role.permissions.into_iter().map(|it| it.action).collect();
                let settings = Self { description: role.description, permissions };
                resources.push(Resource::new("", &role.name, &settings));
            }
        }
        Ok(resources)
    }

    async fn put(self, update: Update<'_, Self>) -> Result<(), Failure> {
        let permissions = self.permissions.into_iter().collect();
        let body = RoleRequest { description: self.description, permissions };
        Ok(update.client.send(PutRole { role_name: update.name(), body }).await?)
    }

    async fn delete(update: Update<'_, Self>) -> Result<(), Failure> {
        Ok(update.client.send(DeleteRole { role_name: update.name() }).await?)
    }

    async fn check(self, client: &Client, _: Option<&Self>) -> Result<Option<Mistake>, Failure> {
        if self.permissions.is_empty() {
            return Ok(Some(mistake("spec.permissions", "a role needs at least one permission")));
        }

        for permission in self.permissions {
            let query = AccessQuery { permission, username: None, account: None };
            let result = client.send(ExplainAccess { query }).await;
            if let Some(mistake) = super::previewed("spec.permissions", result)? {
                return Ok(Some(mistake));
            }
        }
        Ok(None)
    }
}
