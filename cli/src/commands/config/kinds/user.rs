//! Users, with their roles and groups.

use super::grant::{self, Grant, Holder};
use super::{Kind, Mistake, Reference, Settings, Update, mistake, some};
use crate::commands::config::node::{ADMIN, Node};
use crate::commands::config::resource::{Key, Resource};
use crate::exit::{Exit, Failure};
use kedge_api::anchore::groups::{
    AddUserGroupUsers, DeleteUserGroupUsers, ListUserGroups, MemberName, UserGroupUsersPost,
    UserGroupUsersQuery, UserGroupsQuery,
};
use kedge_api::anchore::roles::{DeleteMemberQuery, DeleteRoleUser};
use kedge_api::anchore::users::{
    CreateUserCredential, CredentialKind, CredentialRequest, DeleteCredentialQuery, DeleteUser,
    DeleteUserCredential, ListUsers, Secret,
};
use kedge_api::kedge::roles::{GrantRequest, GrantRole};
use kedge_api::kedge::users::{CreateUserWithRole, NewUserRequest};
use kedge_client::Client;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

pub(crate) const PASSWORD: &str = "password";
const FULL_CONTROL: &str = "full-control";
const ADMINISTRATOR: &str = "administrator";

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct User {
    /// Has every permission in every account.
    pub(crate) administrator: bool,
    /// The identity provider that the user logs in through.
    pub(crate) provider: String,
    pub(crate) roles: Vec<Grant>,
    pub(crate) groups: BTreeSet<String>,
}

impl Settings for User {
    const KIND: Kind = Kind::User;
    const SECRETS: &[&str] = &[PASSWORD];

    async fn list(node: &Node, client: &Client, account: &str) -> Result<Vec<Resource>, Failure> {
        let grants = node.grants().await?;

        let mut resources = Vec::new();
        for user in client.call(ListUsers { account_name: account.to_owned() }).await? {
            // Pruning such a user would delete its rule.
            if user.kedge_trust_rule {
                continue;
            }

            let groups =
                grants.groups.iter().filter(|(_, members)| members.contains(&user.username));
            let mut settings = Self {
                administrator: false,
                provider: user.idp_name.unwrap_or_default(),
                roles: grants.of(&Holder::User(user.username.clone())),
                groups: groups.map(|(group, _)| group.name.clone()).collect(),
            };
            settings.omit_implied_role();

            let resource = Resource::new(account, &user.username, &settings);
            let has_password = settings.provider.is_empty() && user.password_last_updated.is_some();
            resources.push(if has_password { resource.with_secret(PASSWORD) } else { resource });
        }
        Ok(resources)
    }

    async fn put(self, mut update: Update<'_, Self>) -> Result<(), Failure> {
        let current = update.current.take();
        if current.is_none() {
            self.create(&update).await?;
        } else if let Some(value) = update.secret(PASSWORD) {
            let body =
                CredentialRequest { kind: CredentialKind::Password, value, created_at: None };
            let account_name = update.key.account.clone();
            update
                .client
                .send(CreateUserCredential { account_name, username: update.name(), body })
                .await?;
        }

        let current = current.unwrap_or_default();
        if current.administrator && !self.administrator {
            revoke_implied_role(update.client, &update.key.name).await?;
        }
        set_roles(update.client, &update.key.name, &current.all_roles(), &self.all_roles()).await?;

        for group in self.groups.symmetric_difference(&current.groups) {
            set_membership(update.client, &update.key.name, group, self.groups.contains(group))
                .await?;
        }
        Ok(())
    }

    async fn delete(update: Update<'_, Self>) -> Result<(), Failure> {
        let account_name = update.key.account.clone();
        Ok(update.client.send(DeleteUser { account_name, username: update.name() }).await?)
    }

    fn normalize(&mut self, key: &mut Key) -> Result<(), Mistake> {
        grant::normalize(&mut self.roles, &key.account)?;
        self.omit_implied_role();

        if self.administrator && key.account != ADMIN {
            return Err(mistake(
                "spec.administrator",
                "only users of the account admin are administrators",
            ));
        }
        Ok(())
    }

    async fn check(self, _: &Client, current: Option<&Self>) -> Result<Option<Mistake>, Failure> {
        let is_changed = current.is_some_and(|current| current.provider != self.provider);
        let text = "the node has another value, which cannot change; delete the user first";
        Ok(is_changed.then(|| mistake("spec.provider", text)))
    }

    fn references(&self, _: &Key) -> Vec<Reference> {
        let groups = self.groups.iter().map(|name| Reference {
            field: "spec.groups".to_owned(),
            key: Key::new(Kind::Group, "", name),
        });
        let provider = some(&self.provider).map(|name| Reference {
            field: "spec.provider".to_owned(),
            key: Key::new(Kind::IdentityProvider, "", &name),
        });
        groups.chain(provider).chain(grant::references(&self.roles)).collect()
    }
}

fn in_admin(role: &str) -> Grant {
    Grant { account: ADMIN.to_owned(), role: role.to_owned(), ..Grant::default() }
}

/// Files do not show the full control that an administrator may also have.
async fn revoke_implied_role(client: &Client, name: &str) -> Result<(), Failure> {
    let revoked = set_roles(client, name, &[in_admin(FULL_CONTROL)], &[]).await;
    revoked.or_else(|failure| if failure.exit == Exit::NotFound { Ok(()) } else { Err(failure) })
}

impl User {
    /// Replaces the role `administrator` with the field of that name.
    fn omit_implied_role(&mut self) {
        self.administrator |= self.roles.contains(&in_admin(ADMINISTRATOR));
        if self.administrator {
            self.roles.retain(|grant| ![ADMINISTRATOR, FULL_CONTROL].map(in_admin).contains(grant));
        }
    }

    fn all_roles(&self) -> Vec<Grant> {
        let administrator = self.administrator.then(|| in_admin(ADMINISTRATOR));
        self.roles.iter().cloned().chain(administrator).collect()
    }

    /// Without a password or provider, the user can log in only with API keys.
    async fn create(&self, update: &Update<'_, Self>) -> Result<(), Failure> {
        let account_name = update.key.account.clone();
        let password = update.secret(PASSWORD);

        // The operation requires a password, so such a user briefly has a random one.
        let has_no_login = password.is_none() && self.provider.is_empty();
        let random = Secret::new(kedge_client::fresh_key()?);

        let body = NewUserRequest {
            username: update.name(),
            password: password.or(has_no_login.then_some(random)),
            idp_name: some(&self.provider),
            role: None,
        };
        update.client.send(CreateUserWithRole { account_name: account_name.clone(), body }).await?;

        if has_no_login {
            let query = DeleteCredentialQuery { credential_type: CredentialKind::Password };
            update
                .client
                .send(DeleteUserCredential { account_name, username: update.name(), query })
                .await?;
        }
        Ok(())
    }
}

async fn set_roles(
    client: &Client,
    name: &str,
    current: &[Grant],
    desired: &[Grant],
) -> Result<(), Failure> {
    let holder = Holder::User(name.to_owned());

    // A grant with another expiry is revoked too, because granting does not shorten a role.
    for grant in current.iter().filter(|it| !desired.contains(it)) {
        if grant.team.is_empty() {
            let domain_name = Some(grant.account.clone());
            let query =
                DeleteMemberQuery { username: name.to_owned(), for_account: None, domain_name };
            client.send(DeleteRoleUser { role_name: grant.role.clone(), query }).await?;
        } else {
            grant.revoke_in_team(client, &holder).await?;
        }
    }

    for grant in desired.iter().filter(|it| !current.contains(it)) {
        if grant.team.is_empty() {
            let body = GrantRequest {
                username: name.to_owned(),
                role: grant.role.clone(),
                account: Some(grant.account.clone()),
                expires_at: grant.expires_at.map(|time| time.to_string()),
            };
            client.send(GrantRole { body }).await?;
        } else {
            grant.add_in_team(client, &holder).await?;
        }
    }
    Ok(())
}

async fn set_membership(
    client: &Client,
    user: &str,
    group: &str,
    is_member: bool,
) -> Result<(), Failure> {
    let groups = client.call(ListUserGroups { query: UserGroupsQuery::default() }).await?;
    let found = groups.into_iter().find(|it| it.name == group);
    let group_uuid =
        found.ok_or_else(|| Failure::not_found(format!("group '{group}' not found")))?.group_uuid;

    if is_member {
        let body = UserGroupUsersPost { usernames: vec![MemberName { username: user.to_owned() }] };
        return Ok(client.send(AddUserGroupUsers { group_uuid, body }).await?);
    }

    let query = UserGroupUsersQuery { username: vec![user.to_owned()] };
    Ok(client.send(DeleteUserGroupUsers { group_uuid, query }).await?)
}
