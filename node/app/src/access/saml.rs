//! Identity providers that speak SAML, as far as they are not like all others.

pub(crate) mod anchore;

use crate::Context;
use crate::access::groups;
use crate::access::groups::group_text;
use crate::access::providers;
use crate::access::providers::{ProviderInput, provider_not_found, redirect_url};
use crate::error::AppError;
use crate::identity::Identity;
use kedge_identity::saml;
use kedge_model::provider::{Protocol, Provider, Saml};

/// Settings of a provider with what its description says, unless it is to be asked for that.
///
/// # Errors
/// 400 with what is wrong.
pub(crate) fn saml_settings(description: Option<&str>, settings: Saml) -> Result<Saml, AppError> {
    match description {
        None if !settings.metadata_url.is_empty() => Ok(settings),
        Some(text) if settings.metadata_url.is_empty() => {
            let found = saml::Metadata::read(text)
                .map_err(|what| AppError::invalid(format!("metadata: {what}")))?;
            Ok(Saml {
                issuer: found.entity_id,
                sign_on_url: found.sign_on_url.into(),
                certificates: found.certificates,
                ..settings
            })
        }
        Some(_) | None => {
            let text = "the identity provider's metadata is required: specify either the document or \
                 its URL";
            Err(AppError::invalid(text))
        }
    }
}

/// How a provider describes itself, as far as it is kept; `None` when it is asked for that.
pub(crate) fn description(settings: &Saml) -> Option<String> {
    let (entity_id, sign_on_url) = (settings.issuer.clone(), settings.sign_on_url.parse().ok()?);
    let certificates = settings.certificates.clone();
    Some(saml::Metadata { entity_id, sign_on_url, certificates }.write())
}

/// Where the console is that has this address of an assertion consumer service.
///
/// # Errors
/// 400 when it is no address.
pub(crate) fn console_of(acs_url: &str) -> Result<String, AppError> {
    let url = kedge_identity::openid::check_url(acs_url)
        .map_err(|what| AppError::invalid(format!("acs_url: {what}")))?;
    Ok(url.origin().ascii_serialization())
}

/// Our name at a provider when nobody chose one: where we describe ourselves.
fn entity_id(console_url: &str, provider: &str) -> String {
    let back = redirect_url(console_url, provider);
    format!("{}/metadata", back.trim_end_matches("/callback"))
}

fn settings(provider: &Provider) -> Result<&Saml, AppError> {
    match &provider.protocol {
        Protocol::Saml(settings) => Ok(settings),
        Protocol::OpenId(_) | Protocol::Ldap(_) => Err(provider_not_found()),
    }
}

/// Completes the settings of a SAML provider with what it says of itself and how we are named there.
pub(crate) async fn describe_provider(
    cx: &Context,
    provider: &mut Provider,
) -> Result<(), AppError> {
    let Protocol::Saml(settings) = &provider.protocol else { return Ok(()) };
    let mut settings = settings.clone();
    if settings.entity_id.is_empty() {
        settings.entity_id = entity_id(&settings.console_url, &provider.name);
    }
    if !settings.metadata_url.is_empty() {
        let place = settings.metadata_url.as_str();
        let found = cx.system().identities().describe(provider, place).await?;
        settings.issuer = found.entity_id;
    }
    provider.protocol = Protocol::Saml(settings);
    Ok(())
}

/// What a provider has to know of us (XML).
///
/// # Errors
/// 404 when there is no such SAML provider.
pub(crate) fn saml_metadata(cx: &Context, provider: &str) -> Result<String, AppError> {
    let provider = providers::provider(cx, provider)?;
    let settings = settings(&provider)?;
    let back = redirect_url(&settings.console_url, &provider.name);
    Ok(saml::own_metadata(&settings.entity_id, &back))
}

/// Where a browser begins to log in.
///
/// # Errors
/// 404 when there is no such SAML provider.
pub(crate) fn saml_login_url(cx: &Context, provider: &str) -> Result<String, AppError> {
    let provider = providers::provider(cx, provider)?;
    let back = redirect_url(&settings(&provider)?.console_url, &provider.name);
    Ok(back.trim_end_matches("/callback").to_owned())
}

/// A provider that speaks SAML.
///
/// # Errors
/// 403, 404.
pub(crate) async fn get_saml_provider(
    cx: &Context,
    caller: &Identity,
    name: &str,
) -> Result<Provider, AppError> {
    let provider = providers::get_provider(cx, caller, name).await?;
    settings(&provider)?;
    Ok(provider)
}

/// Changes a provider and leaves its groups, its label and its certificates as they are.
///
/// # Errors
/// As [`Context::put_provider`], and 404 when there is no such SAML provider.
pub(crate) async fn update_saml_provider(
    cx: &Context,
    caller: &Identity,
    input: ProviderInput,
) -> Result<Provider, AppError> {
    let known = ProviderInput::of(get_saml_provider(cx, caller, &input.name).await?);
    let ProviderInput { groups, label, certificates, .. } = known;
    let input = ProviderInput { groups, label, certificates, ..input };
    providers::put_provider(cx, caller, input, true).await
}

/// Lets a provider name members of these user groups, by the groups' own names, and of those no more.
///
/// # Errors
/// As [`Context::put_provider`], and 404 for an unknown group or SAML provider.
pub(crate) async fn map_saml_groups(
    cx: &Context,
    caller: &Identity,
    name: &str,
    (added, removed): (&[String], &[String]),
) -> Result<Provider, AppError> {
    let mut input = ProviderInput::of(get_saml_provider(cx, caller, name).await?);
    for group in removed {
        let id = group_text(&groups::find_group(cx, group)?.id);
        input.groups.retain(|(ours, _)| *ours != id);
    }
    for group in added {
        let group = groups::find_group(cx, group)?;
        let id = group_text(&group.id);
        if !input.groups.iter().any(|(ours, _)| *ours == id) {
            input.groups.push((id, group.name));
        }
    }
    providers::put_provider(cx, caller, input, false).await
}
