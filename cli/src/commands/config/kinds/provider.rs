//! Identity providers for single sign-on.

use super::{Kind, Mistake, Reference, Settings, Update, mistake, omit, some, without_defaults};
use crate::commands::config::node::Node;
use crate::commands::config::resource::{Key, Resource};
use crate::exit::Failure;
use kedge_api::kedge::providers::{
    self, DeleteIdentityProvider, IdentityProviderRequest, LdapSettings, ListIdentityProviders,
    OpenIdSettings, ProviderGroup, PutIdentityProvider, SamlSettings, ValidateQuery,
};
use kedge_client::Client;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// The client secret, or the password for LDAP's bind.
const SECRET: &str = "secret";

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct IdentityProvider {
    label: String,
    open_id: Option<OpenIdSettings>,
    ldap: Option<LdapSettings>,
    saml: Option<SamlSettings>,
    certificates: String,
    new_users: String,
    groups: Vec<ProviderGroup>,
    domains: Vec<String>,
    require_signed_assertions: bool,
    require_signed_response: bool,
}

impl Settings for IdentityProvider {
    const KIND: Kind = Kind::IdentityProvider;
    const SECRETS: &[&str] = &[SECRET];

    async fn list(node: &Node, client: &Client, _: &str) -> Result<Vec<Resource>, Failure> {
        let user_groups = &node.grants().await?.groups;

        let mut resources = Vec::new();
        for provider in client.call(ListIdentityProviders {}).await?.providers {
            let providers::IdentityProvider {
                name,
                label,
                open_id,
                ldap,
                saml,
                has_secret,
                certificates,
                new_users,
                mut groups,
                domains,
                require_signed_assertions,
                require_signed_response,
                redirect_url: _,
                warnings: _,
                created_at: _,
                last_updated: _,
            } = provider;

            // A group has another ID in each cluster.
            for mapping in &mut groups {
                if let Some((group, _)) =
                    user_groups.iter().find(|(group, _)| group.group_uuid == mapping.group)
                {
                    mapping.group.clone_from(&group.name);
                }
            }

            let new_users = new_users.unwrap_or_default();
            let mut settings = Self {
                label,
                open_id,
                ldap,
                saml,
                certificates,
                new_users,
                groups,
                domains,
                require_signed_assertions,
                require_signed_response,
            };
            settings.omit_defaults(&name);

            let resource = Resource::new("", &name, &settings);
            resources.push(if has_secret { resource.with_secret(SECRET) } else { resource });
        }
        Ok(resources)
    }

    async fn put(self, update: Update<'_, Self>) -> Result<(), Failure> {
        // A provider that is down must not hold up a rebuild, or a change of who may log in. A new connection or a
        // rotated secret is tested, because it could lock out the users.
        let connection = |it: &Self| json!([it.open_id, it.ldap, it.saml, it.certificates]);
        let is_tested = |current: &Self| {
            connection(current) != connection(&self) || json!(current) == json!(self)
        };
        let query =
            ValidateQuery { validate: Some(update.current.as_ref().is_some_and(is_tested)) };

        let body = IdentityProviderRequest {
            label: self.label,
            domains: self.open_id.is_some().then_some(self.domains),
            require_signed_assertions: self
                .saml
                .is_some()
                .then_some(self.require_signed_assertions),
            require_signed_response: self.saml.is_some().then_some(self.require_signed_response),
            open_id: self.open_id,
            ldap: self.ldap,
            saml: self.saml,
            secret: update.secret(SECRET),
            certificates: self.certificates,
            new_users: some(&self.new_users),
            groups: self.groups,
        };
        Ok(update.client.send(PutIdentityProvider { provider: update.name(), query, body }).await?)
    }

    async fn delete(update: Update<'_, Self>) -> Result<(), Failure> {
        Ok(update.client.send(DeleteIdentityProvider { provider: update.name() }).await?)
    }

    fn normalize(&mut self, key: &mut Key) -> Result<(), Mistake> {
        let protocols = [self.open_id.is_some(), self.ldap.is_some(), self.saml.is_some()];
        if protocols.into_iter().filter(|is_set| *is_set).count() != 1 {
            return Err(mistake("spec", "expected exactly one of open_id, ldap and saml"));
        }

        self.omit_defaults(&key.name);
        Ok(())
    }

    fn references(&self, _: &Key) -> Vec<Reference> {
        let account = some(&self.new_users).map(|name| Reference {
            field: "spec.new_users".to_owned(),
            key: Key::new(Kind::Account, "", &name),
        });
        let groups = self.groups.iter().map(|mapping| Reference {
            field: "spec.groups".to_owned(),
            key: Key::new(Kind::Group, "", &mapping.group),
        });
        groups.chain(account).collect()
    }

    /// A protocol keeps its empty fields, because their defaults are not empty.
    fn to_spec(&self) -> Value {
        let all = json!(self);
        let mut spec = without_defaults(all.clone());

        for protocol in ["open_id", "ldap", "saml"].into_iter().filter(|it| !all[it].is_null()) {
            spec[protocol] = all[protocol].clone();
        }
        spec
    }
}

impl IdentityProvider {
    fn omit_defaults(&mut self, name: &str) {
        omit(&mut self.label, name);
        self.groups
            .sort_by(|a, b| (&a.group, &a.provider_group).cmp(&(&b.group, &b.provider_group)));
        self.domains.iter_mut().for_each(|domain| domain.make_ascii_lowercase());
        self.domains.sort();

        if let Some(saml) = &mut self.saml {
            omit(
                &mut saml.entity_id,
                &format!("{}/console/sign-in/{name}/metadata", saml.console_url),
            );

            // The node refreshes the metadata from its URL.
            if saml.metadata_url.is_some() {
                saml.metadata = None;
            }
        }
    }
}
