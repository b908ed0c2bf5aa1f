//! Identity providers that speak SAML, in the contract's words.

use crate::Context;
use crate::access::groups::group_text;
use crate::access::providers;
use crate::access::providers::{
    ProviderInput, console_of, description, redirect_url, saml_settings,
};
use crate::access::saml;
use crate::error::AppError;
use crate::handler::{Handlers, Request, Response};
use crate::identity::Identity;
use http::header::LOCATION;
use kedge_api::anchore::saml::{
    AddIdp, AddIdpUserGroups, DeleteIdp, DeleteIdpUserGroup, GetIdp, GetIdpUserGroups,
    IdpUserGroup, IdpUserGroupPost, IdpUserGroupsQuery, ListIdps, Operations, SamlConfiguration,
    SamlLogin, SamlSso, SamlUserGroup, UpdateIdp,
};
use kedge_model::provider::{Protocol, Provider, Saml};

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(list_idps)
        .add(add_idp)
        .add(get_idp)
        .add(update_idp)
        .add(delete_idp)
        .add(get_idp_user_groups)
        .add(add_idp_user_groups)
        .add(delete_idp_user_group)
        .add_http(saml_login)
        .add_http(saml_sso)
}

fn given(text: Option<String>) -> Option<String> {
    text.filter(|text| !text.is_empty())
}

/// What is asked for, as settings of ours.
fn input(body: SamlConfiguration) -> Result<ProviderInput, AppError> {
    let SamlConfiguration {
        name,
        enabled,
        sp_entity_id,
        acs_url,
        idp_metadata_url,
        idp_metadata_xml,
        idp_username_attribute,
        idp_account_attribute,
        idp_role_attribute,
        idp_groups_attribute,
        default_account,
        default_role,
        require_signed_assertions,
        require_signed_response,
        require_existing_users,
        created_at: _,
        last_updated: _,
        user_groups: _,
    } = body;
    let unsupported = [
        (!enabled, "enabled: delete the identity provider to disable it"),
        (
            given(idp_account_attribute).is_some(),
            "idp_account_attribute: users belong to default_account",
        ),
        (
            given(idp_role_attribute).or(given(default_role)).is_some(),
            "idp_role_attribute, default_role: roles come from user groups; add them under \
             user-group-mappings",
        ),
    ];
    if let Some((_, why)) = unsupported.into_iter().find(|(is_asked, _)| *is_asked) {
        return Err(AppError::Malformed(format!("not supported: {why}")));
    }
    let settings = Saml {
        issuer: String::new(),
        metadata_url: idp_metadata_url.unwrap_or_default(),
        sign_on_url: String::new(),
        certificates: Vec::new(),
        entity_id: sp_entity_id,
        console_url: console_of(&acs_url)?,
        user_attribute: idp_username_attribute.unwrap_or_default(),
        groups_attribute: given(idp_groups_attribute).unwrap_or_else(|| "memberOf".to_owned()),
    };
    let settings = saml_settings(given(idp_metadata_xml).as_deref(), settings)?;
    let new_users = given(default_account).filter(|_| !require_existing_users);
    Ok(ProviderInput {
        name,
        label: String::new(),
        protocol: Protocol::Saml(settings),
        secret: None,
        certificates: String::new(),
        new_users,
        groups: Vec::new(),
        requires_signed_assertion: require_signed_assertions,
        requires_signed_response: require_signed_response,
    })
}

fn mapped(cx: &Context, provider: &Provider) -> Result<Vec<IdpUserGroup>, AppError> {
    let mapped_on = provider.last_updated;
    let shown = |group| {
        Ok(IdpUserGroup {
            user_group_uuid: group_text(group),
            user_group_name: providers::group_name(cx, group)?,
            mapped_on,
        })
    };
    provider.groups.iter().map(|it| shown(&it.group)).collect()
}

fn shown(cx: &Context, provider: Provider) -> Result<SamlConfiguration, AppError> {
    let groups = mapped(cx, &provider)?.into_iter();
    let groups = groups
        .map(|it| SamlUserGroup {
            user_group: it.user_group_name,
            added_on: it.mapped_on.to_string(),
        })
        .collect();
    let required = providers::required_signatures(cx, &provider.name)?;
    let Protocol::Saml(saml) = provider.protocol else {
        return Err(AppError::no_such_provider());
    };
    Ok(SamlConfiguration {
        acs_url: redirect_url(&saml.console_url, &provider.name),
        name: provider.name,
        enabled: true,
        idp_metadata_xml: description(&saml),
        sp_entity_id: saml.entity_id,
        idp_metadata_url: given(Some(saml.metadata_url)),
        idp_username_attribute: given(Some(saml.user_attribute)),
        idp_groups_attribute: given(Some(saml.groups_attribute)),
        require_existing_users: provider.new_users.is_none(),
        default_account: provider.new_users.map(|account| account.0),
        require_signed_assertions: Some(required.assertion),
        require_signed_response: Some(required.response),
        created_at: Some(provider.created_at.to_string()),
        last_updated: Some(provider.last_updated.to_string()),
        user_groups: groups,
        ..SamlConfiguration::default()
    })
}

async fn list_idps(cx: &Context, caller: &Identity, _: ListIdps) -> Result<Vec<String>, AppError> {
    let found = providers::list_providers(cx, caller).await?.into_iter();
    let found = found.filter(|it| matches!(it.protocol, Protocol::Saml(_)));
    Ok(found.map(|it| it.name).collect())
}

async fn add_idp(
    cx: &Context,
    caller: &Identity,
    AddIdp { body }: AddIdp,
) -> Result<SamlConfiguration, AppError> {
    let made = providers::add_provider(cx, caller, input(body)?).await?;
    shown(cx, made)
}

async fn get_idp(
    cx: &Context,
    caller: &Identity,
    GetIdp { name }: GetIdp,
) -> Result<SamlConfiguration, AppError> {
    shown(cx, saml::get_saml_provider(cx, caller, &name).await?)
}

async fn update_idp(
    cx: &Context,
    caller: &Identity,
    UpdateIdp { name, body }: UpdateIdp,
) -> Result<SamlConfiguration, AppError> {
    let input = input(SamlConfiguration { name, ..body })?;
    shown(cx, saml::update_saml_provider(cx, caller, input).await?)
}

async fn delete_idp(
    cx: &Context,
    caller: &Identity,
    DeleteIdp { name }: DeleteIdp,
) -> Result<(), AppError> {
    saml::get_saml_provider(cx, caller, &name).await?;
    providers::delete_provider(cx, caller, &name).await?;
    Ok(())
}

async fn get_idp_user_groups(
    cx: &Context,
    caller: &Identity,
    GetIdpUserGroups { name }: GetIdpUserGroups,
) -> Result<Vec<IdpUserGroup>, AppError> {
    let provider = saml::get_saml_provider(cx, caller, &name).await?;
    mapped(cx, &provider)
}

async fn add_idp_user_groups(
    cx: &Context,
    caller: &Identity,
    AddIdpUserGroups { name, body }: AddIdpUserGroups,
) -> Result<Vec<IdpUserGroup>, AppError> {
    let IdpUserGroupPost { user_group_uuids } = body;
    let groups = (user_group_uuids.as_slice(), [].as_slice());
    let provider = saml::map_saml_groups(cx, caller, &name, groups).await?;
    mapped(cx, &provider)
}

async fn delete_idp_user_group(
    cx: &Context,
    caller: &Identity,
    DeleteIdpUserGroup { name, query }: DeleteIdpUserGroup,
) -> Result<(), AppError> {
    let IdpUserGroupsQuery { user_group } = query;
    let groups = ([].as_slice(), user_group.as_slice());
    saml::map_saml_groups(cx, caller, &name, groups).await?;
    Ok(())
}

async fn saml_login(
    cx: &Context,
    _: Request,
    SamlLogin { idp_name: name }: SamlLogin,
) -> Result<Response, AppError> {
    Ok(Response::empty(303).with_header(LOCATION, saml::saml_login_url(cx, &name)?))
}

async fn saml_sso(
    _: &Context,
    _: Request,
    SamlSso { idp_name: _ }: SamlSso,
) -> Result<(), AppError> {
    Err(AppError::no_saml_tokens())
}
