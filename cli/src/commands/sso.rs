//! `kedgectl sso`: identity providers.

mod replaced;
mod update;

use crate::Session;
use crate::exit::{Exit, Failure};
use crate::input;
use crate::output::list::{ListOutput, column};
use clap::{Args, Subcommand};
use kedge_api::kedge::providers::{
    DeleteIdentityProvider, GetIdentityProvider, IdentityProvider, IdentityProviderRequest,
    LdapSettings, ListIdentityProviders, OpenIdSettings, ProviderGroup, PutIdentityProvider,
    SamlSettings, ValidateQuery,
};
use kedge_client::Client;
use std::path::{Path, PathBuf};

/// Variable for a provider's secret, which is separate from the login password.
const SECRETS: [&str; 1] = ["KEDGE_SSO_SECRET"];

/// Manage single sign-on (OpenID Connect, LDAP, SAML)
#[derive(Debug, Subcommand)]
pub(crate) enum SsoCommand {
    /// List identity providers
    List(ListOutput),
    /// Show an identity provider, without its secret
    Get(ShowArgs),
    /// Add or replace an OpenID Connect provider
    #[command(name = "openid")]
    OpenId(OpenIdArgs),
    /// Add or replace an LDAP provider
    Ldap(LdapArgs),
    /// Add or replace a SAML provider
    Saml(SamlArgs),
    /// Change the secret or some settings of an identity provider, and keep the others
    Update(Box<update::UpdateArgs>),
    /// Delete an identity provider and all its users
    Delete(DeleteArgs),
}

#[derive(Debug, Args)]
pub(crate) struct ShowArgs {
    /// Provider name
    name: String,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct DeleteArgs {
    /// Provider name
    name: String,
}

/// Options for all protocols
#[derive(Debug, Args)]
pub(crate) struct CommonArgs {
    /// Provider name (lowercase letters, digits and hyphens)
    name: String,
    /// Text of the login button (default: the provider name)
    #[arg(long, value_name = "TEXT")]
    label: Option<String>,
    /// Create users in this account at first login (default: only existing users can log in).
    /// They get their roles from --group
    #[arg(long, value_name = "ACCOUNT")]
    new_users: Option<String>,
    /// Map a provider group to a kedge user group (repeatable)
    #[arg(long = "group", value_name = "USER_GROUP=PROVIDER_GROUP", value_parser = group)]
    groups: Vec<ProviderGroup>,
    /// PEM file with additional CA certificates to trust for the provider
    #[arg(long, value_name = "FILE")]
    provider_cacert: Option<PathBuf>,
    /// Read the client secret or the password of --bind-dn from standard input
    #[arg(long)]
    secret_stdin: bool,
    /// Skip the connection test
    #[arg(long)]
    no_validate: bool,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct OpenIdArgs {
    #[command(flatten)]
    common: CommonArgs,
    /// Issuer URL, exactly as the provider reports it
    #[arg(long, value_name = "URL")]
    issuer: String,
    /// Client ID registered with the provider
    #[arg(long, value_name = "ID")]
    client_id: String,
    #[arg(
        help = "Public URL of the console, such as https://kedge.example.com",
        long,
        value_name = "URL"
    )]
    console_url: String,
    /// Scope to request in addition to openid (repeatable)
    #[arg(long = "scope", value_name = "SCOPE", default_values = ["profile", "email"])]
    scopes: Vec<String>,
    /// Claim that contains the username; for Google with --domain, the default selects email
    #[arg(long, value_name = "CLAIM", default_value = "preferred_username")]
    user_claim: String,
    /// Claim that contains the groups; dots select a nested claim
    #[arg(long, value_name = "CLAIM", default_value = "groups")]
    groups_claim: String,
    /// Allow only users of this Google Workspace or verified email domain (repeatable; default:
    /// unchanged)
    #[arg(long = "domain", value_name = "DOMAIN")]
    domains: Option<Vec<String>>,
    /// Remove the restriction to domains
    #[arg(long, conflicts_with = "domains")]
    any_domain: bool,
}

#[derive(Debug, Args)]
pub(crate) struct LdapArgs {
    #[command(flatten)]
    common: CommonArgs,
    /// Server URL: ldaps://host, or ldap://host for StartTLS
    #[arg(long, value_name = "URL")]
    server: String,
    /// DN to bind as for searches; anonymous if empty
    #[arg(long, value_name = "DN", default_value = "")]
    bind_dn: String,
    /// Base DN for user searches
    #[arg(long, value_name = "DN")]
    base: String,
    /// LDAP filter for the users who may log in
    #[arg(long, value_name = "FILTER", default_value = "(objectClass=person)")]
    filter: String,
    /// Attribute that contains the username
    #[arg(long, value_name = "NAME", default_value = "uid")]
    user_attribute: String,
    /// User attribute that lists the user's groups
    #[arg(long, value_name = "NAME", default_value = "memberOf")]
    groups_attribute: String,
    /// Base DN for group searches, for groups that list their members
    #[arg(long, value_name = "DN", default_value = "")]
    group_base: String,
}

#[derive(Debug, Args)]
pub(crate) struct SamlArgs {
    #[command(flatten)]
    common: CommonArgs,
    /// Provider metadata: a URL, which is refreshed periodically, or a file
    #[arg(long, value_name = "URL|FILE")]
    metadata: String,
    #[arg(
        help = "Public URL of the console, such as https://kedge.example.com",
        long,
        value_name = "URL"
    )]
    console_url: String,
    /// Entity ID of kedge; if empty, the URL of kedge's metadata
    #[arg(long, value_name = "ID", default_value = "")]
    entity_id: String,
    /// Attribute that contains the username; if empty, the subject (NameID)
    #[arg(long, value_name = "NAME", default_value = "")]
    user_attribute: String,
    /// Attribute that contains the groups
    #[arg(long, value_name = "NAME", default_value = "groups")]
    groups_attribute: String,
}

impl SamlArgs {
    fn settings(self) -> Result<(CommonArgs, SamlSettings), Failure> {
        let (metadata_url, metadata) = read_metadata(self.metadata)?;
        let settings = SamlSettings {
            metadata_url,
            metadata,
            console_url: self.console_url,
            entity_id: self.entity_id,
            user_attribute: self.user_attribute,
            groups_attribute: self.groups_attribute,
        };
        Ok((self.common, settings))
    }
}

/// Returns either the URL or the file's content.
fn read_metadata(source: String) -> Result<(Option<String>, Option<String>), Failure> {
    if source.starts_with("https://") || source.starts_with("http://") {
        return Ok((Some(source), None));
    }
    let text = String::from_utf8(input::text(source.as_ref())?)
        .map_err(|_| Failure::usage("--metadata: the file must be UTF-8 XML"))?;
    Ok((None, Some(text)))
}

fn read_certificates(path: &Path) -> Result<String, Failure> {
    String::from_utf8(input::text(path)?)
        .map_err(|_| Failure::usage("--provider-cacert: not a PEM file"))
}

fn mapping_text(mapping: &ProviderGroup) -> String {
    format!("{}={}", mapping.group, mapping.provider_group)
}

fn group(text: &str) -> Result<ProviderGroup, String> {
    let pair = text.split_once('=').filter(|(ours, theirs)| !ours.is_empty() && !theirs.is_empty());
    let (group, provider_group) = pair.ok_or("expected USER_GROUP=PROVIDER_GROUP")?;
    Ok(ProviderGroup { group: group.to_owned(), provider_group: provider_group.to_owned() })
}

pub(crate) async fn run(session: &Session, command: SsoCommand) -> Result<Exit, Failure> {
    let client = session.client_for_own_account()?;
    match command {
        SsoCommand::List(output) => {
            let list = client.call(ListIdentityProviders {}).await?;
            let columns = [
                column("NAME", |row: &IdentityProvider| row.name.as_str().into()),
                column("PROTOCOL", |row: &IdentityProvider| protocol(row).into()),
                column("AT", |row: &IdentityProvider| at(row).into()),
                column("NEW USERS IN", |row: &IdentityProvider| {
                    row.new_users.clone().unwrap_or_default().into()
                }),
            ];
            output.list(session.out, "IdentityProviderList", &list.providers, &columns)?;
            for provider in &list.providers {
                warn(session, provider);
            }
        }
        SsoCommand::Get(args) => {
            let provider = client.call(GetIdentityProvider { provider: args.name }).await?;
            show(session, &args.output, &provider)?;
        }
        SsoCommand::OpenId(args) => {
            let open_id = OpenIdSettings {
                issuer: args.issuer,
                client_id: args.client_id,
                console_url: args.console_url,
                scopes: args.scopes,
                user_claim: args.user_claim,
                groups_claim: args.groups_claim,
            };
            let domains = args.any_domain.then(Vec::new).or(args.domains);
            set(session, &client, args.common, Some(open_id), None, None, domains).await?;
        }
        SsoCommand::Ldap(args) => {
            let ldap = LdapSettings {
                url: args.server,
                bind_dn: args.bind_dn,
                base: args.base,
                filter: args.filter,
                user_attribute: args.user_attribute,
                groups_attribute: args.groups_attribute,
                group_base: args.group_base,
            };
            set(session, &client, args.common, None, Some(ldap), None, None).await?;
        }
        SsoCommand::Saml(args) => {
            let (common, saml) = args.settings()?;
            set(session, &client, common, None, None, Some(saml), None).await?;
        }
        SsoCommand::Update(args) => update::run(session, &client, *args).await?,
        SsoCommand::Delete(args) => {
            let question = "delete identity provider {} and all its users?";
            session.confirm(&question.replace("{}", &args.name))?;
            client.send(DeleteIdentityProvider { provider: args.name.clone() }).await?;
            session.ui.note(&format!("deleted identity provider {}", args.name));
        }
    }
    Ok(Exit::Ok)
}

async fn set(
    session: &Session,
    client: &Client,
    args: CommonArgs,
    open_id: Option<OpenIdSettings>,
    ldap: Option<LdapSettings>,
    saml: Option<SamlSettings>,
    domains: Option<Vec<String>>,
) -> Result<(), Failure> {
    let question = format!("secret for {} (leave empty to keep the current one)", args.name);
    let secret = match saml {
        // SAML needs no secret: the provider signs its responses, and our requests are unsigned.
        Some(_) => None,
        None => input::password(session.ui, args.secret_stdin, &SECRETS, &question)?,
    };
    let certificates = args.provider_cacert.as_deref().map(read_certificates).transpose()?;
    let body = IdentityProviderRequest {
        label: args.label.unwrap_or_default(),
        open_id,
        ldap,
        saml,
        secret: secret.filter(|secret| !secret.expose().is_empty()),
        certificates: certificates.unwrap_or_default(),
        new_users: args.new_users,
        groups: args.groups,
        domains,
        require_signed_assertions: None,
        require_signed_response: None,
    };
    let query = ValidateQuery { validate: args.no_validate.then_some(false) };
    let previous = client.call(GetIdentityProvider { provider: args.name.clone() }).await;
    let previous = match previous.map_err(Failure::from) {
        // A scoped key may be allowed to write providers but not to read them.
        Err(failure) if matches!(failure.exit, Exit::NotFound | Exit::Auth) => None,
        result => Some(result?),
    };
    let provider = client.call(PutIdentityProvider { provider: args.name, query, body }).await?;
    if let Some(warning) = previous.and_then(|previous| replaced::warning(&previous, &provider)) {
        session.ui.warn(&warning);
    }
    show(session, &args.output, &provider)
}

fn protocol(provider: &IdentityProvider) -> &'static str {
    match provider {
        IdentityProvider { open_id: Some(_), .. } => "OpenID Connect",
        IdentityProvider { saml: Some(_), .. } => "SAML",
        _ => "LDAP",
    }
}

fn at(provider: &IdentityProvider) -> String {
    let issuer = provider.open_id.as_ref().map(|it| it.issuer.clone());
    let issuer = issuer.or_else(|| provider.ldap.as_ref().map(|it| it.url.clone()));
    let metadata = || provider.saml.as_ref().and_then(|it| it.metadata_url.clone());
    issuer.or_else(metadata).unwrap_or_default()
}

fn warn(session: &Session, provider: &IdentityProvider) {
    for warning in &provider.warnings {
        session.ui.warn(&format!("{}: {warning}", provider.name));
    }
}

fn protocol_facts(provider: &IdentityProvider) -> Vec<(&'static str, String)> {
    match provider {
        IdentityProvider { open_id: Some(settings), .. } => vec![
            ("client ID", settings.client_id.clone()),
            ("scopes", settings.scopes.join(" ")),
            ("user claim", settings.user_claim.clone()),
            ("groups claim", settings.groups_claim.clone()),
        ],
        IdentityProvider { ldap: Some(settings), .. } => vec![
            ("bind DN", settings.bind_dn.clone()),
            ("base", settings.base.clone()),
            ("filter", settings.filter.clone()),
            ("user attribute", settings.user_attribute.clone()),
            ("groups attribute", settings.groups_attribute.clone()),
            ("group base", settings.group_base.clone()),
        ],
        IdentityProvider { saml: Some(settings), .. } => vec![
            ("user attribute", settings.user_attribute.clone()),
            ("groups attribute", settings.groups_attribute.clone()),
        ],
        _ => Vec::new(),
    }
}

fn show(
    session: &Session,
    output: &ListOutput,
    provider: &IdentityProvider,
) -> Result<(), Failure> {
    let groups = provider.groups.iter().map(mapping_text);
    let new_users = provider.new_users.as_ref().map(|account| format!("created in {account}"));
    let mut facts = vec![
        ("provider", provider.name.as_str().into()),
        ("protocol", protocol(provider).into()),
        ("at", at(provider).into()),
        ("redirect URI", provider.redirect_url.clone().unwrap_or_default().into()),
        ("entity ID", provider.saml.as_ref().map_or("", |it| &it.entity_id).into()),
        ("secret", if provider.has_secret { "stored" } else { "none" }.into()),
        ("new users", new_users.unwrap_or_else(|| "not allowed".to_owned()).into()),
        ("groups", groups.collect::<Vec<_>>().join(", ").into()),
        ("domains", provider.domains.join(", ").into()),
    ];
    facts.extend(protocol_facts(provider).into_iter().map(|(name, value)| (name, value.into())));
    warn(session, provider);
    output.object(session.out, "IdentityProvider", provider, facts)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_in_directories_hold_equals_signs() {
        let found = group("platform=cn=platform,ou=groups").unwrap();
        assert_eq!((&*found.group, &*found.provider_group), ("platform", "cn=platform,ou=groups"));
        assert!(group("platform").is_err() && group("=a").is_err() && group("a=").is_err());
    }
}
