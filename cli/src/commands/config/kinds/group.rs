//! User groups. Their members are a setting of the users.

use super::grant::{self, Grant, Holder};
use super::{Kind, Mistake, Reference, Settings, Update, mistake};
use crate::commands::config::node::Node;
use crate::commands::config::resource::{Key, Resource};
use crate::exit::Failure;
use kedge_api::anchore::groups::{
    AddUserGroupRoles, CreateUserGroup, DeleteUserGroup, DeleteUserGroupRole, ListUserGroupRoles,
    RoleName, UpdateUserGroup, UserGroupPatch, UserGroupPost, UserGroupRolePost,
    UserGroupRolesQuery,
};
use kedge_client::Client;
use serde::{Deserialize, Serialize};

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Group {
    pub(crate) description: String,
    pub(crate) roles: Vec<Grant>,
}

impl Settings for Group {
    const KIND: Kind = Kind::Group;

    async fn list(node: &Node, _: &Client, _: &str) -> Result<Vec<Resource>, Failure> {
        let grants = node.grants().await?;

        let resources = grants.groups.iter().map(|(group, _)| {
            let roles = grants.of(&Holder::Group(group.name.clone()));
            let settings = Self { description: group.description.clone(), roles };
            Resource::new("", &group.name, &settings).with_id(group.group_uuid.clone())
        });
        Ok(resources.collect())
    }

    async fn put(self, update: Update<'_, Self>) -> Result<(), Failure> {
        let client = update.client;
        let holder = Holder::Group(update.name());

        let group = if update.current.is_some() {
            let body = UserGroupPatch { description: self.description };
            client.call(UpdateUserGroup { group_uuid: update.id.to_owned(), body }).await?
        } else {
            let body = UserGroupPost { name: update.name(), description: self.description };
            client.call(CreateUserGroup { body }).await?
        };
        let current = update.current.unwrap_or_default().roles;

        for grant in current.iter().filter(|it| !self.roles.iter().any(|new| new.is_same_role(it)))
        {
            if grant.team.is_empty() {
                revoke(client, &group.group_uuid, grant).await?;
            } else {
                grant.revoke_in_team(client, &holder).await?;
            }
        }

        for grant in self.roles.iter().filter(|it| !current.contains(it)) {
            if grant.team.is_empty() {
                let roles = vec![RoleName { role: grant.role.clone() }];
                let body = UserGroupRolePost {
                    for_account: None,
                    domain_name: Some(grant.account.clone()),
                    roles,
                };
                client
                    .send(AddUserGroupRoles { group_uuid: group.group_uuid.clone(), body })
                    .await?;
            } else {
                grant.add_in_team(client, &holder).await?;
            }
        }
        Ok(())
    }

    async fn delete(update: Update<'_, Self>) -> Result<(), Failure> {
        Ok(update.client.send(DeleteUserGroup { group_uuid: update.id.to_owned() }).await?)
    }

    fn normalize(&mut self, _: &mut Key) -> Result<(), Mistake> {
        let is_temporary = |it: &Grant| it.expires_at.is_some() && it.team.is_empty();
        if let Some(index) = self.roles.iter().position(is_temporary) {
            let field = format!("spec.roles[{index}].expires_at");
            return Err(mistake(
                &field,
                "a group's role can expire only if it is limited to a team",
            ));
        }

        grant::normalize(&mut self.roles, "")
    }

    fn references(&self, _: &Key) -> Vec<Reference> {
        grant::references(&self.roles)
    }
}

async fn revoke(client: &Client, group_uuid: &str, grant: &Grant) -> Result<(), Failure> {
    let domains =
        client.call(ListUserGroupRoles { group_uuid: group_uuid.to_owned() }).await?.items;
    let roles =
        domains.into_iter().filter(|it| it.domain_name == grant.account).flat_map(|it| it.roles);
    let membership_id =
        roles.filter(|it| it.role == grant.role).map(|it| it.membership_id).collect();

    let query = UserGroupRolesQuery { membership_id, all_roles_for_account: Vec::new() };
    Ok(client.send(DeleteUserGroupRole { group_uuid: group_uuid.to_owned(), query }).await?)
}
