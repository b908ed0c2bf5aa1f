//! Registries and their credentials.

use super::{Kind, Mistake, Settings, Update, omit, one_of, some};
use crate::commands::config::node::Node;
use crate::commands::config::resource::{Key, Resource};
use crate::exit::Failure;
use kedge_api::anchore::registries::{
    CreateRegistry, DeleteRegistry, ListRegistries, RegistryConfigurationRequest, UpdateRegistry,
    ValidateQuery,
};
use kedge_api::anchore::users::Secret;
use kedge_client::{Client, Error};
use serde::{Deserialize, Serialize};

const UNREACHABLE: [&str; 3] = ["registry_unreachable", "registry_timeout", "registry_unavailable"];

const PASSWORD: &str = "password";

/// The usernames that select the node's own cloud identity.
const IDENTITIES: [&str; 3] = ["awsauto", "_managed_identity", "_workload_identity"];

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Registry {
    pub(crate) display_name: String,
    #[serde(rename = "type")]
    pub(crate) kind: String,
    pub(crate) username: String,
    pub(crate) skip_tls_verify: bool,
    pub(crate) cacert: String,
    pub(crate) token_hosts: Vec<String>,
    pub(crate) mirrors: Vec<String>,
    pub(crate) proxy: String,
}

impl Settings for Registry {
    const KIND: Kind = Kind::Registry;
    const SECRETS: &[&str] = &[PASSWORD];
    const KEPT_IF_OMITTED: &[&str] = &["type"];

    async fn list(_: &Node, client: &Client, account: &str) -> Result<Vec<Resource>, Failure> {
        let resources = client.call(ListRegistries {}).await?.into_iter().map(|row| {
            let mut settings = Self {
                display_name: row.registry_name,
                kind: row.registry_type,
                username: row.registry_user,
                skip_tls_verify: !row.registry_verify,
                cacert: row.registry_cacert,
                token_hosts: row.registry_token_hosts,
                mirrors: row.registry_mirrors,
                proxy: row.registry_proxy,
            };
            omit(&mut settings.display_name, &row.registry);
            Resource::new(account, &row.registry, &settings)
        });
        Ok(resources.collect())
    }

    async fn put(self, update: Update<'_, Self>) -> Result<(), Failure> {
        // The password of a cloud identity is optional, and selects one of several identities.
        let keeps_password = update
            .current
            .as_ref()
            .is_some_and(|it| it.uses_identity() && it.username == self.username);
        let password = update.secret(PASSWORD).or((!keeps_password).then(|| Secret::new("")));

        let body = RegistryConfigurationRequest {
            registry: Some(update.name()),
            registry_name: some(&self.display_name).or(Some(update.name())),
            registry_pass: password,
            registry_user: Some(self.username),
            registry_type: some(&self.kind),
            registry_verify: Some(!self.skip_tls_verify),
            registry_cacert: Some(self.cacert),
            registry_token_hosts: Some(self.token_hosts),
            registry_mirrors: Some(self.mirrors),
            registry_proxy: Some(self.proxy),
        };

        let send = async |validate: Option<bool>| {
            let query = ValidateQuery { validate };
            let body = body.clone();

            if update.current.is_none() {
                return update.client.send(CreateRegistry { query, body }).await;
            }
            update.client.send(UpdateRegistry { registry: update.name(), query, body }).await
        };

        // Wrong credentials fail, but a registry that is down does not hold up a rebuild.
        match send(None).await {
            Err(Error::Refused(refusal))
                if refusal
                    .kedge_code
                    .as_deref()
                    .is_some_and(|code| UNREACHABLE.contains(&code)) =>
            {
                update.ui.warn(&format!("{} is unreachable, so it was not validated", update.key));
                Ok(send(Some(false)).await?)
            }
            result => Ok(result?),
        }
    }

    async fn delete(update: Update<'_, Self>) -> Result<(), Failure> {
        Ok(update.client.send(DeleteRegistry { registry: update.name() }).await?)
    }

    fn normalize(&mut self, key: &mut Key) -> Result<(), Mistake> {
        if key.name.contains("://") {
            return Err(super::mistake("name", "expected HOST[:PORT][/PATH], without a scheme"));
        }

        omit(&mut self.display_name, &key.name);
        one_of("spec.type", &self.kind, &["docker_v2", "awsecr", "acr", "gcr"])
    }

    fn required_secrets(&self) -> Vec<&'static str> {
        if self.username.is_empty() || self.uses_identity() { Vec::new() } else { vec![PASSWORD] }
    }
}

impl Registry {
    fn uses_identity(&self) -> bool {
        IDENTITIES.contains(&self.username.as_str())
    }
}
