//! `kedgectl sso update`: reads a provider, changes some settings and writes it back.

use super::{group, mapping_text, protocol, read_certificates, read_metadata, show};
use crate::Session;
use crate::exit::Failure;
use crate::input;
use crate::output::list::ListOutput;
use clap::Args;
use kedge_api::kedge::providers::{
    GetIdentityProvider, IdentityProvider, IdentityProviderRequest, ProviderGroup,
    PutIdentityProvider, ValidateQuery,
};
use kedge_client::Client;
use std::path::PathBuf;

#[derive(Debug, Args)]
pub(crate) struct UpdateArgs {
    /// Provider name
    name: String,
    #[command(flatten)]
    common: CommonChanges,
    #[command(flatten)]
    specific: ProtocolChanges,
    /// Skip the connection test
    #[arg(long)]
    no_validate: bool,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Default, PartialEq, Args)]
struct CommonChanges {
    /// Read a new client secret or bind password from standard input
    #[arg(long)]
    secret_stdin: bool,
    /// Set the text of the login button
    #[arg(long, value_name = "TEXT")]
    label: Option<String>,
    /// Create users in this account at first login. They get their roles from --group
    #[arg(long, value_name = "ACCOUNT")]
    new_users: Option<String>,
    /// Allow only existing users to log in
    #[arg(long, conflicts_with = "new_users")]
    no_new_users: bool,
    /// Add a group mapping (repeatable)
    #[arg(long, value_name = "USER_GROUP=PROVIDER_GROUP", value_parser = group)]
    group: Vec<ProviderGroup>,
    /// Remove a group mapping (repeatable)
    #[arg(long, value_name = "USER_GROUP=PROVIDER_GROUP", value_parser = group)]
    remove_group: Vec<ProviderGroup>,
    /// Replace the additional CA certificates with this PEM file
    #[arg(long, value_name = "FILE")]
    provider_cacert: Option<PathBuf>,
    /// Replace the allowed domains (OpenID Connect; repeatable)
    #[arg(long = "domain", value_name = "DOMAIN")]
    domains: Option<Vec<String>>,
    /// Remove the restriction to domains
    #[arg(long, conflicts_with = "domains")]
    any_domain: bool,
}

#[derive(Debug, Default, PartialEq, Args)]
struct ProtocolChanges {
    /// Replace the scopes (OpenID Connect; repeatable)
    #[arg(long = "scope", value_name = "SCOPE")]
    scopes: Option<Vec<String>>,
    /// Set the client ID (OpenID Connect)
    #[arg(long, value_name = "ID")]
    client_id: Option<String>,
    /// Set the public URL of the console (OpenID Connect, SAML)
    #[arg(long, value_name = "URL")]
    console_url: Option<String>,
    /// Set the claim that contains the username (OpenID Connect)
    #[arg(long, value_name = "CLAIM")]
    user_claim: Option<String>,
    /// Set the claim that contains the groups (OpenID Connect)
    #[arg(long, value_name = "CLAIM")]
    groups_claim: Option<String>,
    /// Set the server URL (LDAP)
    #[arg(long, value_name = "URL")]
    server: Option<String>,
    /// Set the DN to bind as for searches (LDAP)
    #[arg(long, value_name = "DN")]
    bind_dn: Option<String>,
    /// Set the filter for the users who may log in (LDAP)
    #[arg(long, value_name = "FILTER")]
    filter: Option<String>,
    /// Set the base DN for group searches (LDAP)
    #[arg(long, value_name = "DN")]
    group_base: Option<String>,
    /// Set the attribute that contains the username (LDAP, SAML)
    #[arg(long, value_name = "NAME")]
    user_attribute: Option<String>,
    /// Set the attribute that contains the groups (LDAP, SAML)
    #[arg(long, value_name = "NAME")]
    groups_attribute: Option<String>,
    /// Set the provider metadata (SAML)
    #[arg(long, value_name = "URL|FILE")]
    metadata: Option<String>,
    /// Set the entity ID of kedge (SAML)
    #[arg(long, value_name = "ID")]
    entity_id: Option<String>,
}

/// Consumes the change, so that only changes for other protocols remain.
fn apply<T>(change: &mut Option<T>, setting: &mut T) {
    if let Some(value) = change.take() {
        *setting = value;
    }
}

impl ProtocolChanges {
    fn apply_to(mut self, provider: &mut IdentityProvider) -> Result<(), Failure> {
        if let Some(settings) = &mut provider.open_id {
            apply(&mut self.scopes, &mut settings.scopes);
            apply(&mut self.client_id, &mut settings.client_id);
            apply(&mut self.console_url, &mut settings.console_url);
            apply(&mut self.user_claim, &mut settings.user_claim);
            apply(&mut self.groups_claim, &mut settings.groups_claim);
        }
        if let Some(settings) = &mut provider.ldap {
            apply(&mut self.server, &mut settings.url);
            apply(&mut self.bind_dn, &mut settings.bind_dn);
            apply(&mut self.filter, &mut settings.filter);
            apply(&mut self.group_base, &mut settings.group_base);
            apply(&mut self.user_attribute, &mut settings.user_attribute);
            apply(&mut self.groups_attribute, &mut settings.groups_attribute);
        }
        if let Some(settings) = &mut provider.saml {
            apply(&mut self.console_url, &mut settings.console_url);
            apply(&mut self.entity_id, &mut settings.entity_id);
            apply(&mut self.user_attribute, &mut settings.user_attribute);
            apply(&mut self.groups_attribute, &mut settings.groups_attribute);

            if let Some(source) = self.metadata.take() {
                (settings.metadata_url, settings.metadata) = read_metadata(source)?;
            }
        }
        if self == Self::default() {
            return Ok(());
        }
        let text = format!(
            "{} uses {}, but a flag is for another protocol",
            provider.name,
            protocol(provider)
        );
        Err(Failure::usage(text)
            .hint("'kedgectl sso update --help' shows the protocol of each flag"))
    }
}

impl CommonChanges {
    fn into_request(
        self,
        session: &Session,
        provider: IdentityProvider,
    ) -> Result<IdentityProviderRequest, Failure> {
        let (name, mut groups) = (provider.name, provider.groups);
        if let Some(unknown) = self.remove_group.iter().find(|mapping| !groups.contains(mapping)) {
            let text = format!("{name} has no group mapping {}", mapping_text(unknown));
            return Err(Failure::usage(text).hint(format!("run 'kedgectl sso get {name}'")));
        }
        groups.retain(|it| !self.remove_group.contains(it) && !self.group.contains(it));
        groups.extend(self.group);
        // The environment is not read, because it may still hold another provider's secret.
        let secret = match self.secret_stdin {
            true if provider.saml.is_some() => {
                return Err(Failure::usage("a SAML provider has no secret; omit --secret-stdin"));
            }
            true => input::password(session.ui, true, &[], "secret")?,
            false => None,
        };
        let certificates = self.provider_cacert.as_deref().map(read_certificates).transpose()?;
        Ok(IdentityProviderRequest {
            label: self.label.unwrap_or(provider.label),
            open_id: provider.open_id,
            ldap: provider.ldap,
            saml: provider.saml,
            secret,
            certificates: certificates.unwrap_or(provider.certificates),
            new_users: self.new_users.or(provider.new_users).filter(|_| !self.no_new_users),
            groups,
            domains: self.any_domain.then(Vec::new).or(self.domains),
            require_signed_assertions: None,
            require_signed_response: None,
        })
    }
}

pub(super) async fn run(
    session: &Session,
    client: &Client,
    args: UpdateArgs,
) -> Result<(), Failure> {
    let UpdateArgs { name, common, specific, no_validate, output } = args;
    if common == CommonChanges::default() && specific == ProtocolChanges::default() {
        return Err(Failure::usage("nothing to change; pass a flag such as --secret-stdin"));
    }
    let mut provider = client.call(GetIdentityProvider { provider: name.clone() }).await?;
    specific.apply_to(&mut provider)?;
    let body = common.into_request(session, provider)?;
    let query = ValidateQuery { validate: no_validate.then_some(false) };
    show(session, &output, &client.call(PutIdentityProvider { provider: name, query, body }).await?)
}
