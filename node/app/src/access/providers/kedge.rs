//! Identity providers, and logging in through them.

use crate::Context;
use crate::access::credentials::LoginAttempt;
use crate::access::providers;
use crate::access::providers::{ProviderInput, description, redirect_url, saml_settings};
use crate::access::saml;
use crate::access::sessions::kedge::{own, with_cookie};
use crate::access::sign_on;
use crate::access::sign_on::{Departure, Returned, openid};
use crate::error::AppError;
use crate::handler::{Handlers, Request, Response};
use crate::identity::Identity;
use http::header::USER_AGENT;
use kedge_api::anchore::users::Secret;
use kedge_api::kedge::providers::{
    BeginSignOn, DeleteIdentityProvider, FinishSignOn, GetIdentityProvider,
    GetIdentityProviderMetadata, IdentityProvider, IdentityProviderList, IdentityProviderRequest,
    LdapSettings, ListIdentityProviders, ListSignOn, OpenIdSettings, Operations, ProviderGroup,
    PutIdentityProvider, SamlSettings, SignOn, SignOnBegun, SignOnList, SignOnReturned,
    ValidateQuery,
};
use kedge_model::provider::{Ldap, OpenId, Protocol, Provider, Saml};

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(list_identity_providers)
        .add(get_identity_provider)
        .add(put_identity_provider)
        .add(delete_identity_provider)
        .add_http(get_identity_provider_metadata)
        .add_http(list_sign_on)
        .add_http(begin_sign_on)
        .add_http(finish_sign_on)
}

/// One of these, by what the provider speaks.
type Settings = (Option<OpenIdSettings>, Option<LdapSettings>, Option<SamlSettings>);

fn protocol((open_id, ldap, saml): Settings) -> Result<Protocol, AppError> {
    match (open_id, ldap, saml) {
        (Some(it), None, None) => {
            let OpenIdSettings { issuer, client_id, console_url, scopes, user_claim, groups_claim } =
                it;
            Ok(Protocol::OpenId(OpenId {
                issuer,
                client_id,
                console_url,
                scopes,
                user_claim,
                groups_claim,
            }))
        }
        (None, Some(it), None) => {
            let LdapSettings {
                url,
                bind_dn,
                base,
                filter,
                user_attribute,
                groups_attribute,
                group_base,
            } = it;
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
        (None, None, Some(it)) => Ok(Protocol::Saml(read_saml(it)?)),
        _ => {
            Err(AppError::Malformed("exactly one of open_id, ldap and saml is required".to_owned()))
        }
    }
}

fn read_saml(it: SamlSettings) -> Result<Saml, AppError> {
    let SamlSettings {
        metadata_url,
        metadata,
        console_url,
        entity_id,
        user_attribute,
        groups_attribute,
    } = it;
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
    saml_settings(metadata.as_deref(), settings)
}

fn settings(protocol: Protocol) -> Settings {
    match protocol {
        Protocol::OpenId(it) => {
            let settings = OpenIdSettings {
                issuer: it.issuer,
                client_id: it.client_id,
                console_url: it.console_url,
                scopes: it.scopes,
                user_claim: it.user_claim,
                groups_claim: it.groups_claim,
            };
            (Some(settings), None, None)
        }
        Protocol::Ldap(it) => {
            let settings = LdapSettings {
                url: it.url,
                bind_dn: it.bind_dn,
                base: it.base,
                filter: it.filter,
                user_attribute: it.user_attribute,
                groups_attribute: it.groups_attribute,
                group_base: it.group_base,
            };
            (None, Some(settings), None)
        }
        Protocol::Saml(it) => {
            let settings = SamlSettings {
                metadata: description(&it),
                metadata_url: Some(it.metadata_url).filter(|url| !url.is_empty()),
                console_url: it.console_url,
                entity_id: it.entity_id,
                user_attribute: it.user_attribute,
                groups_attribute: it.groups_attribute,
            };
            (None, None, Some(settings))
        }
    }
}

fn shown(cx: &Context, provider: Provider) -> Result<IdentityProvider, AppError> {
    let mut groups = Vec::with_capacity(provider.groups.len());
    for mapping in provider.groups {
        let group = providers::group_name(cx, &mapping.group)?;
        groups.push(ProviderGroup { group, provider_group: mapping.name });
    }
    let (open_id, ldap, saml) = settings(provider.protocol);
    let console_url = open_id.as_ref().map(|it| &it.console_url);
    let console_url = console_url.or(saml.as_ref().map(|it| &it.console_url));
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
        created_at: provider.created_at,
        last_updated: provider.last_updated,
    })
}

async fn list_identity_providers(
    cx: &Context,
    caller: &Identity,
    _: ListIdentityProviders,
) -> Result<IdentityProviderList, AppError> {
    let found = providers::list_providers(cx, caller).await?;
    let providers = found.into_iter().map(|provider| shown(cx, provider));
    Ok(IdentityProviderList { providers: providers.collect::<Result<_, _>>()? })
}

async fn get_identity_provider(
    cx: &Context,
    caller: &Identity,
    GetIdentityProvider { provider: name }: GetIdentityProvider,
) -> Result<IdentityProvider, AppError> {
    shown(cx, providers::get_provider(cx, caller, &name).await?)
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
    } = body;
    let groups =
        groups.into_iter().map(|ProviderGroup { group, provider_group }| (group, provider_group));
    let input = ProviderInput {
        name,
        label,
        protocol: protocol((open_id, ldap, saml))?,
        secret: secret.map(Secret::into_text),
        certificates,
        new_users: new_users.filter(|account| !account.is_empty()),
        groups: groups.collect(),
        requires_signed_assertion: None,
        requires_signed_response: None,
    };
    let validate = validate.unwrap_or(true);
    shown(cx, providers::put_provider(cx, caller, input, validate).await?)
}

async fn delete_identity_provider(
    cx: &Context,
    caller: &Identity,
    DeleteIdentityProvider { provider: name }: DeleteIdentityProvider,
) -> Result<(), AppError> {
    providers::delete_provider(cx, caller, &name).await?;
    Ok(())
}

async fn get_identity_provider_metadata(
    cx: &Context,
    _: Request,
    GetIdentityProviderMetadata { provider: name }: GetIdentityProviderMetadata,
) -> Result<Response, AppError> {
    let text = saml::saml_metadata(cx, &name)?;
    Ok(Response::bytes("application/samlmetadata+xml", text))
}

async fn list_sign_on(cx: &Context, _: Request, _: ListSignOn) -> Result<SignOnList, AppError> {
    let choice = |choice: crate::access::sign_on::Choice| {
        let url = choice.console_url.trim_end_matches('/');
        let url = format!("{url}/console/sign-in/{}", choice.name);
        SignOn { name: choice.name, label: choice.label, url }
    };
    let providers = sign_on::login_choices(cx)?.into_iter().map(choice).collect();
    Ok(SignOnList { providers })
}

async fn begin_sign_on(
    cx: &Context,
    _: Request,
    BeginSignOn { provider }: BeginSignOn,
) -> Result<SignOnBegun, AppError> {
    let Departure { url, back, pending, is_form } = sign_on::begin_sign_on(cx, &provider).await?;
    let pending = Secret::new(pending);
    Ok(SignOnBegun { url, console_url: back, pending, returns_with_form: is_form })
}

async fn finish_sign_on(
    cx: &Context,
    request: Request,
    FinishSignOn { provider, body }: FinishSignOn,
) -> Result<Response, AppError> {
    let SignOnReturned { pending, state, code, issuer, error, saml_response } = body;
    let agent = request.header(USER_AGENT).unwrap_or_default();
    let returned = match saml_response {
        Some(form) => Returned::Saml(form.into_text()),
        None => Returned::OpenId(openid::CallbackParams {
            state,
            code: code.map(Secret::into_text),
            issuer,
            error,
        }),
    };
    (request.record_login)(LoginAttempt::Refused);
    let pending = pending.expose();
    let begun =
        sign_on::finish_sign_on(cx, &provider, pending, &returned, (request.client.address, agent));
    let (session, account, value) = begun.await?;
    (request.record_login)(LoginAttempt::None);
    Ok(with_cookie(Response::json(&own(&session, account, &value))?, &value, request.client))
}
