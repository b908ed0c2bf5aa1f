//! Identity providers, and logging in through them.

use super::sessions::{own, with_cookie};
use crate::frame::context::{self, Login, source};
use crate::frame::dispatch::Handlers;
use crate::frame::errors::Failure;
use axum::Json;
use axum::extract::Request;
use axum::http::HeaderValue;
use axum::http::header::{CONTENT_TYPE, USER_AGENT};
use axum::response::{IntoResponse, Response};
use kedge_api::anchore::users::Secret;
use kedge_api::kedge::providers::{
    BeginSignOn, DeleteIdentityProvider, FinishSignOn, GetIdentityProvider,
    GetIdentityProviderMetadata, IdentityProvider, IdentityProviderList, IdentityProviderRequest,
    LdapSettings, ListIdentityProviders, ListSignOn, OpenIdSettings, Operations, ProviderGroup,
    PutIdentityProvider, SamlSettings, SignOn, SignOnBegun, SignOnList, SignOnReturned,
    ValidateQuery,
};
use kedge_app::App;
use kedge_app::identity::Identity;
use kedge_app::providers::{ProviderInput, description, redirect_url, saml_settings};
use kedge_app::sign_on::{Departure, Returned, openid};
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

fn protocol((open_id, ldap, saml): Settings) -> Result<Protocol, Failure> {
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
            Err(Failure::Malformed("exactly one of open_id, ldap and saml is required".to_owned()))
        }
    }
}

fn read_saml(it: SamlSettings) -> Result<Saml, Failure> {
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
    Ok(saml_settings(metadata.as_deref(), settings)?)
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

fn shown(app: &App, provider: Provider) -> Result<IdentityProvider, Failure> {
    let mut groups = Vec::with_capacity(provider.groups.len());
    for mapping in provider.groups {
        let group = app.group_name(&mapping.group)?;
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
    app: &App,
    caller: &Identity,
    _: ListIdentityProviders,
) -> Result<IdentityProviderList, Failure> {
    let found = app.list_providers(caller).await?;
    let providers = found.into_iter().map(|provider| shown(app, provider));
    Ok(IdentityProviderList { providers: providers.collect::<Result<_, _>>()? })
}

async fn get_identity_provider(
    app: &App,
    caller: &Identity,
    GetIdentityProvider { provider: name }: GetIdentityProvider,
) -> Result<IdentityProvider, Failure> {
    shown(app, app.get_provider(caller, &name).await?)
}

async fn put_identity_provider(
    app: &App,
    caller: &Identity,
    PutIdentityProvider { provider: name, query, body }: PutIdentityProvider,
) -> Result<IdentityProvider, Failure> {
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
    shown(app, app.put_provider(caller, input, validate).await?)
}

async fn delete_identity_provider(
    app: &App,
    caller: &Identity,
    DeleteIdentityProvider { provider: name }: DeleteIdentityProvider,
) -> Result<(), Failure> {
    app.delete_provider(caller, &name).await?;
    Ok(())
}

async fn get_identity_provider_metadata(
    app: &App,
    _: Request,
    GetIdentityProviderMetadata { provider: name }: GetIdentityProviderMetadata,
) -> Result<Response, Failure> {
    let text = app.saml_metadata(&name)?;
    Ok(([(CONTENT_TYPE, "application/samlmetadata+xml")], text).into_response())
}

async fn list_sign_on(app: &App, _: Request, _: ListSignOn) -> Result<SignOnList, Failure> {
    let choice = |choice: kedge_app::sign_on::Choice| {
        let url = choice.console_url.trim_end_matches('/');
        let url = format!("{url}/console/sign-in/{}", choice.name);
        SignOn { name: choice.name, label: choice.label, url }
    };
    let providers = app.login_choices()?.into_iter().map(choice).collect();
    Ok(SignOnList { providers })
}

async fn begin_sign_on(
    app: &App,
    _: Request,
    BeginSignOn { provider }: BeginSignOn,
) -> Result<SignOnBegun, Failure> {
    let Departure { url, back, pending, is_form } = app.begin_sign_on(&provider).await?;
    let pending = Secret::new(pending);
    Ok(SignOnBegun { url, console_url: back, pending, returns_with_form: is_form })
}

async fn finish_sign_on(
    app: &App,
    request: Request,
    FinishSignOn { provider, body }: FinishSignOn,
) -> Result<Response, Failure> {
    let SignOnReturned { pending, state, code, issuer, error, saml_response } = body;
    let headers = request.headers();
    let agent = headers.get(USER_AGENT).map(HeaderValue::to_str);
    let agent = agent.and_then(Result::ok).unwrap_or_default();
    let returned = match saml_response {
        Some(form) => Returned::Saml(form.into_text()),
        None => Returned::OpenId(openid::CallbackParams {
            state,
            code: code.map(Secret::into_text),
            issuer,
            error,
        }),
    };
    context::set_login(Login::Refused);
    let pending = pending.expose();
    let begun = app.finish_sign_on(&provider, pending, &returned, (source(), agent));
    let (session, account, value) = begun.await?;
    context::set_login(Login::None);
    Ok(with_cookie(Json(own(&session, account, &value)), &value))
}
