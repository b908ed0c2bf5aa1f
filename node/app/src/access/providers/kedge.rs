//! The kedge API for identity providers.

use crate::Context;
use crate::access::providers::{self, ProviderInput};
use crate::access::saml::{self, apply_metadata, idp_metadata};
use crate::access::sign_on;
use crate::error::AppError;
use crate::handler::Handlers;
use crate::identity::Identity;
use kedge_actors::identities::redirect_url;
use kedge_api::anchore::users::Secret;
use kedge_api::kedge::providers::{
    DeleteIdentityProvider, GetIdentityProvider, IdentityProvider, IdentityProviderList,
    IdentityProviderRequest, LdapSettings, ListIdentityProviders, OpenIdSettings, Operations,
    ProviderGroup, PutIdentityProvider, SamlSettings, ValidateQuery,
};
use kedge_model::provider::{Ldap, OpenId, Protocol, Provider, Saml};

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(list_identity_providers)
        .add(get_identity_provider)
        .add(put_identity_provider)
        .add(delete_identity_provider)
        .add_http(saml::get_identity_provider_metadata)
        .add_http(sign_on::list_sign_on)
        .add_http(sign_on::begin_sign_on)
        .add_http(sign_on::finish_sign_on)
}

fn protocol_from_api(
    open_id: Option<OpenIdSettings>,
    ldap: Option<LdapSettings>,
    saml: Option<SamlSettings>,
) -> Result<Protocol, AppError> {
    match (open_id, ldap, saml) {
        (Some(settings), None, None) => {
            let OpenIdSettings { issuer, client_id, console_url, scopes, user_claim, groups_claim } =
                settings;
            Ok(Protocol::OpenId(OpenId {
                issuer,
                client_id,
                console_url,
                scopes,
                user_claim,
                groups_claim,
            }))
        }
        (None, Some(settings), None) => {
            let LdapSettings {
                url,
                bind_dn,
                base,
                filter,
                user_attribute,
                groups_attribute,
                group_base,
            } = settings;
            Ok(Protocol::Ldap(Ldap {
                url,
                bind_dn,
                base,
                filter,
                user_attribute,
                groups_attribute,
                group_base,
            }))
        }
        (None, None, Some(settings)) => Ok(Protocol::Saml(saml_from_api(settings)?)),
        _ => {
            Err(AppError::Malformed("exactly one of open_id, ldap and saml is required".to_owned()))
        }
    }
}

fn saml_from_api(settings: SamlSettings) -> Result<Saml, AppError> {
    let SamlSettings {
        metadata_url,
        metadata,
        console_url,
        entity_id,
        user_attribute,
        groups_attribute,
    } = settings;
    let settings = Saml {
        issuer: String::new(),
        metadata_url: metadata_url.unwrap_or_default(),
        sign_on_url: String::new(),
        certificates: Vec::new(),
        entity_id,
        console_url,
        user_attribute,
        groups_attribute,
    };
    apply_metadata(metadata.as_deref(), settings)
}

/// Returns the settings of each protocol. Exactly one is `Some`.
fn protocol_to_api(
    protocol: Protocol,
) -> (Option<OpenIdSettings>, Option<LdapSettings>, Option<SamlSettings>) {
    match protocol {
        Protocol::OpenId(settings) => {
            let settings = OpenIdSettings {
                issuer: settings.issuer,
                client_id: settings.client_id,
                console_url: settings.console_url,
                scopes: settings.scopes,
                user_claim: settings.user_claim,
                groups_claim: settings.groups_claim,
            };
            (Some(settings), None, None)
        }
        Protocol::Ldap(settings) => {
            let settings = LdapSettings {
                url: settings.url,
                bind_dn: settings.bind_dn,
                base: settings.base,
                filter: settings.filter,
                user_attribute: settings.user_attribute,
                groups_attribute: settings.groups_attribute,
                group_base: settings.group_base,
            };
            (None, Some(settings), None)
        }
        Protocol::Saml(settings) => {
            let settings = SamlSettings {
                metadata: idp_metadata(&settings),
                metadata_url: Some(settings.metadata_url).filter(|url| !url.is_empty()),
                console_url: settings.console_url,
                entity_id: settings.entity_id,
                user_attribute: settings.user_attribute,
                groups_attribute: settings.groups_attribute,
            };
            (None, None, Some(settings))
        }
    }
}

fn warnings(provider: &Provider, domains: &[String]) -> Vec<String> {
    let is_google = provider.protocol.authority() == "https://accounts.google.com";
    let mut warnings = Vec::new();
    if is_google && domains.is_empty() && provider.new_users.is_some() {
        warnings.push("Google accounts from any domain can log in; set the allowed domains".into());
    }
    if is_google && !provider.groups.is_empty() {
        warnings.push("Google sends no groups; add its users to user groups in kedge".into());
    }
    warnings
}

fn to_api(cx: &Context, provider: Provider) -> Result<IdentityProvider, AppError> {
    let domains = match provider.protocol {
        Protocol::OpenId(_) => {
            cx.handle().read(|view| kedge_state::provider::domains(view, &provider.name))?
        }
        Protocol::Ldap(_) | Protocol::Saml(_) => Vec::new(),
    };
    let required = providers::required_signatures(cx, &provider.name)?;
    let warnings = warnings(&provider, &domains);
    let mut groups = Vec::with_capacity(provider.groups.len());
    for mapping in provider.groups {
        let group = providers::group_name(cx, &mapping.group)?;
        groups.push(ProviderGroup { group, provider_group: mapping.name });
    }
    let (open_id, ldap, saml) = protocol_to_api(provider.protocol);
    let console_url = open_id.as_ref().map(|settings| &settings.console_url);
    let console_url = console_url.or(saml.as_ref().map(|settings| &settings.console_url));
    let redirect = console_url.map(|url| redirect_url(url, &provider.name));
    Ok(IdentityProvider {
        name: provider.name,
        label: provider.label,
        open_id,
        ldap,
        saml,
        has_secret: !provider.secret.is_empty(),
        redirect_url: redirect,
        certificates: provider.certificates,
        new_users: provider.new_users.map(|account| account.0),
        groups,
        domains,
        require_signed_assertions: required.assertion,
        require_signed_response: required.response,
        warnings,
        created_at: provider.created_at,
        last_updated: provider.last_updated,
    })
}

async fn list_identity_providers(
    cx: &Context,
    caller: &Identity,
    _: ListIdentityProviders,
) -> Result<IdentityProviderList, AppError> {
    let found = providers::list_providers(cx, caller)?;
    let providers = found.into_iter().map(|provider| to_api(cx, provider));
    Ok(IdentityProviderList { providers: providers.collect::<Result<_, _>>()? })
}

async fn get_identity_provider(
    cx: &Context,
    caller: &Identity,
    GetIdentityProvider { provider: name }: GetIdentityProvider,
) -> Result<IdentityProvider, AppError> {
    to_api(cx, providers::get_provider(cx, caller, &name)?)
}

async fn put_identity_provider(
    cx: &Context,
    caller: &Identity,
    PutIdentityProvider { provider: name, query, body }: PutIdentityProvider,
) -> Result<IdentityProvider, AppError> {
    let ValidateQuery { validate } = query;
    let IdentityProviderRequest {
        label,
        open_id,
        ldap,
        saml,
        secret,
        certificates,
        new_users,
        groups,
        domains,
        require_signed_assertions,
        require_signed_response,
    } = body;
    if saml.is_none() && [require_signed_assertions, require_signed_response].contains(&Some(true))
    {
        return Err(AppError::invalid(
            "only a SAML provider can require signatures; omit these fields",
        ));
    }

    let groups =
        groups.into_iter().map(|ProviderGroup { group, provider_group }| (group, provider_group));
    let input = ProviderInput {
        name,
        label,
        protocol: protocol_from_api(open_id, ldap, saml)?,
        secret: secret.map(Secret::into_text),
        certificates,
        new_users: new_users.filter(|account| !account.is_empty()),
        groups: groups.collect(),
        domains,
        requires_signed_assertion: require_signed_assertions,
        requires_signed_response: require_signed_response,
    };
    let validate = validate.unwrap_or(true);
    to_api(cx, providers::put_provider(cx, caller, input, validate).await?)
}

async fn delete_identity_provider(
    cx: &Context,
    caller: &Identity,
    DeleteIdentityProvider { provider: name }: DeleteIdentityProvider,
) -> Result<(), AppError> {
    providers::delete_provider(cx, caller, &name).await
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_artifact::time::Timestamp;
    use kedge_model::provider::GroupMapping;

    #[test]
    fn google_without_domains_or_with_groups_has_warnings() {
        let settings = serde_json::json!({"issuer": "https://accounts.google.com",
            "client_id": "kedge", "console_url": "https://kedge.example"});
        let settings = serde_json::from_value(settings).unwrap();
        let mut provider = Provider {
            name: "corp".into(),
            label: String::new(),
            protocol: protocol_from_api(Some(settings), None, None).unwrap(),
            secret: Vec::new(),
            certificates: String::new(),
            new_users: Some("team-a".into()),
            groups: Vec::new(),
            created_at: Timestamp(0),
            last_updated: Timestamp(0),
        };
        let domains = ["example.com".to_owned()];
        assert!(warnings(&provider, &[])[0].contains("any domain"));
        assert!(warnings(&provider, &domains).is_empty());
        provider.groups.push(GroupMapping { name: "platform".into(), group: [0; 16] });
        assert!(warnings(&provider, &domains)[0].contains("no groups"));
    }
}
