//! The configuration of identity providers.
//!
//! This module validates and stores the settings, for the handlers in `kedge` and for the Anchore
//! API's handlers in `access::saml`. Logins through a provider are in `access::sign_on`.

pub(super) mod kedge;

use crate::Context;
use crate::access::groups;
use crate::access::groups::group_uuid;
use crate::access::roles;
use crate::access::saml;
use crate::error::AppError;
use crate::identity::Identity;
use crate::limits::{
    NAME_BYTES_MAX, PROVIDER_DOMAIN_BYTES_MAX, PROVIDER_DOMAINS_MAX, PROVIDER_LABEL_CHARS_MAX,
    PROVIDER_NAME_BYTES_MAX, PROVIDER_SECRET_BYTES_MAX,
};
use kedge_actors::identities::Source;
use kedge_api::names::is_domain;
use kedge_identity::{Error, ldap, openid};
use kedge_model::group::GroupId;
use kedge_model::permission::Permission;
use kedge_model::provider::{self, GroupMapping, Protocol, Provider, RequiredSignatures};
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::role::Profile;
use kedge_model::tokens::{AccountName, Caller};
use kedge_state::{group, provider as state, user};

/// The settings of a provider in a request, before validation.
pub(super) struct ProviderInput {
    /// The name, which is part of URLs.
    pub name: String,
    /// The text on the login button. Defaults to the name if empty.
    pub label: String,
    pub protocol: Protocol,
    /// The password or client secret. `None` keeps the stored secret, and an empty string removes
    /// it.
    pub secret: Option<String>,
    /// CA certificates (PEM) to trust in addition to the public CAs.
    pub certificates: String,
    /// The account in which users are created at their first login. With `None`, only existing
    /// users can log in.
    pub new_users: Option<String>,
    /// Pairs of a kedge group (UUID or name) and the provider's group that supplies its members.
    pub groups: Vec<(String, String)>,
    /// The domains whose users may log in; `None` keeps the stored setting.
    pub domains: Option<Vec<String>>,
    /// Whether SAML assertions must be signed; `None` keeps the stored setting.
    pub requires_signed_assertion: Option<bool>,
    /// Whether SAML responses must be signed; `None` keeps the stored setting.
    pub requires_signed_response: Option<bool>,
}

impl From<Provider> for ProviderInput {
    fn from(provider: Provider) -> Self {
        let groups =
            provider.groups.into_iter().map(|mapping| (group_uuid(&mapping.group), mapping.name));
        Self {
            groups: groups.collect(),
            name: provider.name,
            label: provider.label,
            protocol: provider.protocol,
            secret: None,
            domains: None,
            certificates: provider.certificates,
            new_users: provider.new_users.map(|account| account.0),
            requires_signed_assertion: None,
            requires_signed_response: None,
        }
    }
}

pub(crate) fn provider_not_found() -> AppError {
    Rejection::new(RejectionCode::ProviderNotFound, "identity provider not found").into()
}

fn check_name(name: &str) -> Result<(), AppError> {
    let is_plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    if (1..=PROVIDER_NAME_BYTES_MAX).contains(&name.len()) && name.bytes().all(is_plain) {
        return Ok(());
    }
    Err(AppError::invalid(format!(
        "the identity provider name must be 1 to {PROVIDER_NAME_BYTES_MAX} lowercase letters, \
         digits or dashes"
    )))
}

/// Returns true if browsers can be redirected to this URL. Plain HTTP is allowed, as it is for
/// password logins.
fn is_console_url(text: &str) -> bool {
    let host = text.strip_prefix("https://").or_else(|| text.strip_prefix("http://"));
    let is_plain = |byte: u8| byte.is_ascii_graphic() && !b"@?#\\".contains(&byte);
    host.is_some_and(|host| {
        !host.is_empty() && !host.starts_with('/') && host.bytes().all(is_plain)
    })
}

/// Validates settings that would otherwise fail only at the first login.
fn check_protocol(protocol: &Protocol) -> Result<(), AppError> {
    let invalid = |name: &str, reason: &str| Err(AppError::invalid(format!("{name}: {reason}")));
    match protocol {
        Protocol::OpenId(settings) => {
            if let Err(reason) = openid::check_url(&settings.issuer) {
                return invalid("issuer", &reason);
            }
            if !is_console_url(&settings.console_url) {
                return invalid("console_url", "must be a URL such as https://kedge.example.com");
            }
            let required =
                [("client_id", &settings.client_id), ("user_claim", &settings.user_claim)];
            for (name, text) in required {
                if text.is_empty() {
                    return invalid(name, "must not be empty");
                }
            }
            let is_token =
                |scope: &String| !scope.is_empty() && !scope.contains(char::is_whitespace);
            if !settings.scopes.iter().all(is_token) {
                return invalid("scopes", "each scope must be a single word");
            }
        }
        Protocol::Saml(settings) => {
            // Browsers keep the cookie for the return from the provider only on a secure origin.
            if let Err(reason) = openid::check_url(&settings.console_url) {
                return invalid("console_url", &reason);
            }
            if !is_console_url(&settings.console_url) {
                return invalid("console_url", "must be a URL such as https://kedge.example.com");
            }
        }
        Protocol::Ldap(settings) => {
            if let Err(reason) = ldap::check_url(&settings.url) {
                return invalid("url", &reason);
            }
            if !ldap::is_filter(&settings.filter) {
                return invalid("filter", "must be an LDAP filter such as (objectClass=person)");
            }
            let is_attribute = |text: &str| {
                text.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.'))
            };
            if settings.user_attribute.is_empty() || !is_attribute(&settings.user_attribute) {
                return invalid("user_attribute", "must be an attribute name such as uid");
            }
            if !is_attribute(&settings.groups_attribute) {
                return invalid("groups_attribute", "must be an attribute name");
            }
            if settings.base.is_empty() {
                return invalid("base", "must not be empty");
            }
        }
    }
    Ok(())
}

/// Validates allowed domains, and returns them in lowercase, sorted and without duplicates.
fn normalize_domains(
    mut domains: Vec<String>,
    protocol: &Protocol,
) -> Result<Vec<String>, AppError> {
    if !domains.is_empty() && !matches!(protocol, Protocol::OpenId(_)) {
        return Err(AppError::invalid("domains: supported only for OpenID Connect"));
    }
    let is_valid = |domain: &String| domain.len() <= PROVIDER_DOMAIN_BYTES_MAX && is_domain(domain);
    if domains.len() > PROVIDER_DOMAINS_MAX || !domains.iter().all(is_valid) {
        return Err(AppError::invalid(format!(
            "domains: must be up to {PROVIDER_DOMAINS_MAX} names such as example.com, each with at \
             most {PROVIDER_DOMAIN_BYTES_MAX} characters and without @ or wildcards"
        )));
    }
    for domain in &mut domains {
        domain.make_ascii_lowercase();
    }
    domains.sort_unstable();
    domains.dedup();
    Ok(domains)
}

/// Returns the stored secret for an update that has none. Rejects a change that would let another
/// server receive the secret.
fn kept_secret(
    stored: Provider,
    protocol: &Protocol,
    certificates: &str,
) -> Result<Vec<u8>, AppError> {
    let changed = match (&stored.protocol, protocol) {
        (Protocol::Ldap(old), Protocol::Ldap(new)) => (old.url != new.url).then_some("url"),
        (Protocol::OpenId(old), Protocol::OpenId(new)) => {
            (old.issuer != new.issuer).then_some("issuer")
        }
        (Protocol::Saml(_), Protocol::Saml(_)) => return Ok(stored.secret),
        (Protocol::Ldap(_) | Protocol::OpenId(_) | Protocol::Saml(_), _) => Some("protocol"),
    };
    // Browsers change the line endings of a PEM text when they submit a form.
    let is_same = certificates.split_whitespace().eq(stored.certificates.split_whitespace());
    let trusts_more = !is_same && !certificates.trim().is_empty();
    let is_unused = match protocol {
        Protocol::Ldap(ldap) => ldap.bind_dn.is_empty(),
        Protocol::OpenId(_) => false,
        Protocol::Saml(_) => true,
    };
    match changed.or(trusts_more.then_some("certificates")) {
        // The secret is discarded, so that a later change cannot send it to the new server.
        Some(_) if is_unused => Ok(Vec::new()),
        Some(field) if !stored.secret.is_empty() => Err(AppError::invalid(format!(
            "identity provider {}: this change of {field} can send the stored password or client \
             secret to another server; provide it again (secret, or kedgectl --secret-stdin)",
            stored.name
        ))),
        Some(_) | None => Ok(stored.secret),
    }
}

/// Returns the signatures that a SAML provider must send.
pub(super) fn required_signatures(
    cx: &Context,
    provider: &str,
) -> Result<RequiredSignatures, AppError> {
    Ok(cx.handle().read(|view| state::required_signatures(view, provider))?)
}

/// Returns all providers, sorted by name. Their secrets stay encrypted.
pub(super) fn list_providers(cx: &Context, caller: &Identity) -> Result<Vec<Provider>, AppError> {
    cx.allow_system(caller, Permission::GetSystemConfig)?;
    Ok(cx.handle().read(state::list)?)
}

pub(super) fn get_provider(
    cx: &Context,
    caller: &Identity,
    name: &str,
) -> Result<Provider, AppError> {
    cx.allow_system(caller, Permission::GetSystemConfig)?;
    find_provider(cx, name)
}

/// Returns the provider, or a 404 error. Checks no permission.
pub(super) fn find_provider(cx: &Context, name: &str) -> Result<Provider, AppError> {
    let found = cx.handle().read(|view| state::get(view, name))?;
    found.ok_or_else(provider_not_found)
}

/// Returns the name of a user group, or its UUID if the group was deleted.
pub(super) fn group_name(cx: &Context, id: &GroupId) -> Result<String, AppError> {
    let found = cx.handle().read(|view| group::get(view, id))?;
    Ok(found.map_or_else(|| group_uuid(id), |group| group.name))
}

fn resolve_mapping(
    cx: &Context,
    group: &str,
    provider_group: String,
) -> Result<GroupMapping, AppError> {
    match groups::find_group(cx, group) {
        Err(AppError::Rejected(_)) => {
            let name: String = group.chars().take(NAME_BYTES_MAX).collect();
            let text = format!(
                "user group '{name}' not found; create it, or check the order of the mapping: \
                 USER_GROUP=PROVIDER_GROUP"
            );
            Err(Rejection::new(RejectionCode::GroupNotFound, text).into())
        }
        found => Ok(GroupMapping { name: provider_group, group: found?.id }),
    }
}

/// Creates or replaces a provider. With `validate`, first tests the connection, and fails with 502
/// if the provider does not respond correctly, or with 400 if a setting cannot work.
pub(super) async fn put_provider(
    cx: &Context,
    caller: &Identity,
    input: ProviderInput,
    validate: bool,
) -> Result<Provider, AppError> {
    cx.allow_system(caller, Permission::UpdateSystemConfig)?;
    check_name(&input.name)?;
    check_protocol(&input.protocol)?;
    if input.label.chars().count() > PROVIDER_LABEL_CHARS_MAX {
        let text = format!("label exceeds the limit of {PROVIDER_LABEL_CHARS_MAX} characters");
        return Err(AppError::invalid(text));
    }
    let mut groups = Vec::with_capacity(input.groups.len());
    for (group, provider_group) in input.groups {
        groups.push(resolve_mapping(cx, &group, provider_group)?);
    }
    let existing = cx.handle().read(|view| state::get(view, &input.name))?;
    let secret = match &input.secret {
        Some(secret) if secret.len() > PROVIDER_SECRET_BYTES_MAX => {
            let text = format!("secret exceeds the limit of {PROVIDER_SECRET_BYTES_MAX} bytes");
            return Err(AppError::invalid(text));
        }
        Some(secret) => cx.system().identities().seal_secret(&input.name, secret)?,
        None => {
            let kept =
                existing.map(|stored| kept_secret(stored, &input.protocol, &input.certificates));
            kept.transpose()?.unwrap_or_default()
        }
    };
    let stored = required_signatures(cx, &input.name)?;
    let required = RequiredSignatures {
        assertion: input.requires_signed_assertion.unwrap_or(stored.assertion),
        response: input.requires_signed_response.unwrap_or(stored.response),
    };
    let stored_domains = cx.handle().read(|view| state::domains(view, &input.name))?;
    let domains = match input.domains {
        Some(domains) => normalize_domains(domains, &input.protocol)?,
        None => stored_domains.clone(),
    };
    let label = if input.label.is_empty() { input.name.clone() } else { input.label };
    let mut provider = Provider {
        name: input.name,
        label,
        protocol: input.protocol,
        secret,
        certificates: input.certificates,
        new_users: input.new_users.map(AccountName),
        groups,
        created_at: cx.now(),
        last_updated: cx.now(),
    };
    saml::complete_settings(cx, &mut provider).await?;
    if validate {
        test_connection(cx, &provider, domains.clone()).await?;
    }
    // The older command keeps working before the upgrade is finalized. No route sets both the
    // signatures and the domains.
    let change = match required == stored {
        true if domains == stored_domains => provider::Change::Put(Box::new(provider)),
        true => provider::Change::PutWithDomains(Box::new(provider), domains),
        false => provider::Change::PutWithSignatures(Box::new(provider), required),
    };
    match cx.change(caller.caller(), change).await? {
        provider::Answer::Provider(provider) => Ok(*provider),
        provider::Answer::User(_) | provider::Answer::Done => {
            Err(AppError::unexpected("an identity provider"))
        }
    }
}

/// Sends the provider a request that needs no user.
async fn test_connection(
    cx: &Context,
    provider: &Provider,
    domains: Vec<String>,
) -> Result<(), AppError> {
    let result = match cx.system().identities().connect(provider, domains)? {
        Source::OpenId(client) => client.begin().await.map(drop),
        Source::Saml(client) => client.begin(cx.now().0 / 1_000).await.map(drop),
        Source::Ldap(directory) => directory.test().await,
    };
    if let Err(Error::Settings(text) | Error::Groups(text)) = result {
        return Err(AppError::invalid(text));
    }
    result.map_err(|error| AppError::Fault(error.into()))
}

/// Deletes a provider and all of its users.
pub(super) async fn delete_provider(
    cx: &Context,
    caller: &Identity,
    name: &str,
) -> Result<(), AppError> {
    cx.allow_system(caller, Permission::UpdateSystemConfig)?;
    let change = provider::Change::Delete { name: name.to_owned() };
    cx.change(caller.caller(), change).await.map(drop)
}

/// Creates a user who will log in through an identity provider.
pub(super) async fn invite(
    cx: &Context,
    caller: &Identity,
    account: AccountName,
    user: String,
    provider: String,
) -> Result<Profile, AppError> {
    let change = provider::Change::Invite { user, account, provider };
    let name = change_external_user(cx, caller.caller(), change).await?;
    let user = cx.handle().read(|view| user::user(view, &name))?;
    roles::profile(cx, user.ok_or_else(|| AppError::unexpected("a user"))?, None)
}

/// Proposes a change to an external user, and returns that user's name.
pub(super) async fn change_external_user(
    cx: &Context,
    caller: Caller,
    change: provider::Change,
) -> Result<String, AppError> {
    match cx.change(caller, change).await? {
        provider::Answer::User(name) => Ok(name),
        provider::Answer::Provider(_) | provider::Answer::Done => {
            Err(AppError::unexpected("a user"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_model::provider::{Ldap, OpenId};

    #[test]
    fn names_must_be_safe_in_urls() {
        assert!(check_name("corp-2").is_ok());
        for bad in ["", "a/b", "A", "a b", "..", &"a".repeat(PROVIDER_NAME_BYTES_MAX + 1)] {
            assert!(check_name(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn errors_name_the_invalid_setting() {
        let refused = |protocol: Protocol| match check_protocol(&protocol) {
            Ok(()) => String::new(),
            Err(error) => error.to_string().split(':').next().unwrap().to_owned(),
        };
        let open_id = OpenId {
            issuer: "https://id.example".into(),
            client_id: "kedge".into(),
            console_url: "https://kedge.example".into(),
            scopes: vec!["profile".into()],
            user_claim: "email".into(),
            groups_claim: String::new(),
        };
        assert_eq!(refused(Protocol::OpenId(open_id.clone())), "");
        let changed = |change: fn(&mut OpenId)| {
            let mut changed = open_id.clone();
            change(&mut changed);
            refused(Protocol::OpenId(changed))
        };
        assert_eq!(changed(|settings| settings.issuer = "http://id.example".into()), "issuer");
        for bad in ["kedge.example", "https://", "https:///x", "https://a@b", "javascript://a b"] {
            assert!(!is_console_url(bad), "{bad}");
        }
        assert_eq!(
            changed(|settings| settings.console_url = "kedge.example".into()),
            "console_url"
        );
        assert_eq!(
            changed(|settings| settings.console_url = "http://kedge.example:8228".into()),
            ""
        );
        assert_eq!(changed(|settings| settings.client_id.clear()), "client_id");
        assert_eq!(changed(|settings| settings.scopes.push("a b".into())), "scopes");
        let ldap = Ldap {
            url: "ldaps://id.example".into(),
            bind_dn: String::new(),
            base: "dc=example".into(),
            filter: "(objectClass=person)".into(),
            user_attribute: "uid".into(),
            groups_attribute: String::new(),
            group_base: String::new(),
        };
        assert_eq!(refused(Protocol::Ldap(ldap.clone())), "");
        let filter = Ldap { filter: "(a=b))(|(a=*".into(), ..ldap.clone() };
        assert_eq!(refused(Protocol::Ldap(filter)), "filter");
        let attribute = Ldap { user_attribute: "uid=*)(".into(), ..ldap };
        assert_eq!(refused(Protocol::Ldap(attribute)), "user_attribute");
    }
}
