//! Identity providers as administrators set them up.

pub(crate) mod kedge;

use crate::Context;
use crate::access::groups;
use crate::access::groups::group_text;
use crate::access::roles;
use crate::access::saml;
pub(crate) use crate::access::saml::{console_of, description, saml_settings};
use crate::error::AppError;
use crate::identity::Identity;
use crate::limits::{PROVIDER_LABEL_CHARS_MAX, PROVIDER_NAME_BYTES_MAX, PROVIDER_SECRET_BYTES_MAX};
use kedge_actors::identities::Source;
pub(crate) use kedge_actors::identities::redirect_url;
use kedge_identity::{ldap, openid};
use kedge_model::command::entities::{Answer, Change};
use kedge_model::command::{Command, Response};
use kedge_model::permission::Permission;
use kedge_model::provider::{self, GroupMapping, Protocol, Provider, RequiredSignatures};
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::role::Profile;
use kedge_model::tokens::{AccountName, Caller};
use kedge_state::{group, provider as state, user};

/// Settings of a provider as somebody writes them.
pub(crate) struct ProviderInput {
    /// Its name; part of addresses.
    pub name: String,
    /// What people read on the button; the name when empty.
    pub label: String,
    /// How it is spoken to.
    pub protocol: Protocol,
    /// Password or client secret; `None` keeps the one before, empty removes it.
    pub secret: Option<String>,
    /// Certificates (PEM) to trust besides the public ones.
    pub certificates: String,
    /// The account of users who are made at their first login; `None`: only known users get in.
    pub new_users: Option<String>,
    /// Our groups, each with one of the provider's whose members its members are.
    pub groups: Vec<(String, String)>,
    /// Whether SAML assertions must be signed; `None` keeps the stored setting.
    pub requires_signed_assertion: Option<bool>,
    /// Whether SAML responses must be signed; `None` keeps the stored setting.
    pub requires_signed_response: Option<bool>,
}

impl ProviderInput {
    /// What somebody would write to get this provider.
    pub(crate) fn of(provider: Provider) -> Self {
        let groups = provider.groups.into_iter().map(|it| (group_text(&it.group), it.name));
        Self {
            groups: groups.collect(),
            name: provider.name,
            label: provider.label,
            protocol: provider.protocol,
            secret: None,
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

/// Whether browsers can be sent there. Plain HTTP is as good or bad as it is for passwords.
fn is_console_url(text: &str) -> bool {
    let host = text.strip_prefix("https://").or_else(|| text.strip_prefix("http://"));
    let is_plain = |byte: u8| byte.is_ascii_graphic() && !b"@?#\\".contains(&byte);
    host.is_some_and(|host| {
        !host.is_empty() && !host.starts_with('/') && host.bytes().all(is_plain)
    })
}

/// Checks what the protocol's client would only find out when somebody logs in.
fn check_protocol(protocol: &Protocol) -> Result<(), AppError> {
    let wrong = |name: &str, what: &str| Err(AppError::invalid(format!("{name}: {what}")));
    match protocol {
        Protocol::OpenId(it) => {
            if let Err(what) = openid::check_url(&it.issuer) {
                return wrong("issuer", &what);
            }
            if !is_console_url(&it.console_url) {
                return wrong("console_url", "must be a URL such as https://kedge.example.com");
            }
            let needed = [("client_id", &it.client_id), ("user_claim", &it.user_claim)];
            for (name, text) in needed {
                if text.is_empty() {
                    return wrong(name, "must not be empty");
                }
            }
            let is_token =
                |scope: &String| !scope.is_empty() && !scope.contains(char::is_whitespace);
            if !it.scopes.iter().all(is_token) {
                return wrong("scopes", "each scope must be a single word");
            }
        }
        Protocol::Saml(it) => {
            // Browsers keep what is needed on the way back only for a secure address.
            if let Err(what) = openid::check_url(&it.console_url) {
                return wrong("console_url", &what);
            }
            if !is_console_url(&it.console_url) {
                return wrong("console_url", "must be a URL such as https://kedge.example.com");
            }
        }
        Protocol::Ldap(it) => {
            if let Err(what) = ldap::check_url(&it.url) {
                return wrong("url", &what);
            }
            if !ldap::is_filter(&it.filter) {
                return wrong("filter", "must be an LDAP filter such as (objectClass=person)");
            }
            let is_attribute = |text: &str| {
                text.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.'))
            };
            if it.user_attribute.is_empty() || !is_attribute(&it.user_attribute) {
                return wrong("user_attribute", "must be an attribute name such as uid");
            }
            if !is_attribute(&it.groups_attribute) {
                return wrong("groups_attribute", "must be an attribute name");
            }
            if it.base.is_empty() {
                return wrong("base", "must not be empty");
            }
        }
    }
    Ok(())
}

/// Returns the stored secret for an update that has none. Refuses a change that would let another
/// server receive it.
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
        // Discarded, so that a later change cannot send it to the new server.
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
///
/// # Errors
/// When the state cannot be read.
pub(crate) fn required_signatures(
    cx: &Context,
    provider: &str,
) -> Result<RequiredSignatures, AppError> {
    Ok(cx.handle().read(|view| state::required_signatures(view, provider))?)
}

/// All providers, by name. Their secrets are sealed.
///
/// # Errors
/// 403 without the permission.
pub(crate) async fn list_providers(
    cx: &Context,
    caller: &Identity,
) -> Result<Vec<Provider>, AppError> {
    cx.allow_system(caller, Permission::GetSystemConfig)?;
    Ok(cx.handle().read(state::list)?)
}

/// One provider.
///
/// # Errors
/// 403, 404.
pub(crate) async fn get_provider(
    cx: &Context,
    caller: &Identity,
    name: &str,
) -> Result<Provider, AppError> {
    cx.allow_system(caller, Permission::GetSystemConfig)?;
    provider(cx, name)
}

pub(crate) fn provider(cx: &Context, name: &str) -> Result<Provider, AppError> {
    let found = cx.handle().read(|view| state::get(view, name))?;
    found.ok_or_else(provider_not_found)
}

/// The name of a user group; its id when it was deleted.
///
/// # Errors
/// When the state cannot be read.
pub(crate) fn group_name(
    cx: &Context,
    id: &kedge_model::group::GroupId,
) -> Result<String, AppError> {
    let found = cx.handle().read(|view| group::get(view, id))?;
    Ok(found.map_or_else(|| group_text(id), |group| group.name))
}

/// Sets a new provider up.
///
/// # Errors
/// As [`Context::put_provider`], and 409 when there is one of this name.
pub(crate) async fn add_provider(
    cx: &Context,
    caller: &Identity,
    input: ProviderInput,
) -> Result<Provider, AppError> {
    cx.allow_system(caller, Permission::UpdateSystemConfig)?;
    if cx.handle().read(|view| state::get(view, &input.name))?.is_some() {
        let text = format!("identity provider {} already exists", input.name);
        return Err(AppError::refused(409, "provider_exists", text));
    }
    put_provider(cx, caller, input, true).await
}

/// Sets a provider up or changes it. With `validate` it is asked first whether it is there.
///
/// # Errors
/// 400 for a wrong setting, 403, 404 for an unknown account or group, 502 when the provider does not
/// answer as it should.
pub(crate) async fn put_provider(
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
    for (ours, theirs) in input.groups {
        groups.push(GroupMapping { name: theirs, group: groups::find_group(cx, &ours)?.id });
    }
    let known = cx.handle().read(|view| state::get(view, &input.name))?;
    let secret = match &input.secret {
        Some(secret) if secret.len() > PROVIDER_SECRET_BYTES_MAX => {
            let text = format!("secret exceeds the limit of {PROVIDER_SECRET_BYTES_MAX} bytes");
            return Err(AppError::invalid(text));
        }
        Some(secret) => cx.system().identities().seal_secret(&input.name, secret)?,
        None => {
            let kept = known.map(|known| kept_secret(known, &input.protocol, &input.certificates));
            kept.transpose()?.unwrap_or_default()
        }
    };
    let stored = required_signatures(cx, &input.name)?;
    let required = RequiredSignatures {
        assertion: input.requires_signed_assertion.unwrap_or(stored.assertion),
        response: input.requires_signed_response.unwrap_or(stored.response),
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
    saml::describe_provider(cx, &mut provider).await?;
    if validate {
        try_provider(cx, &provider).await?;
    }
    // The older command keeps working before the upgrade is finalized.
    let change = match required == stored {
        true => provider::Change::Put(Box::new(provider)),
        false => provider::Change::PutWithSignatures(Box::new(provider), required),
    };
    match change_provider(cx, caller.caller(), change).await? {
        provider::Answer::Provider(provider) => Ok(*provider),
        provider::Answer::User(_) | provider::Answer::Done => {
            Err(AppError::unexpected("an identity provider"))
        }
    }
}

/// Asks a provider for something that it answers without anybody who logs in.
async fn try_provider(cx: &Context, provider: &Provider) -> Result<(), AppError> {
    let failed = |error: kedge_identity::Error| AppError::Fault(error.into());
    match cx.system().identities().connect(provider)? {
        Source::OpenId(client) => client.begin().await.map(drop).map_err(failed),
        Source::Saml(client) => client.begin(cx.now().0 / 1_000).await.map(drop).map_err(failed),
        Source::Ldap(directory) => {
            directory.known(&["kedge".to_owned()]).await.map(drop).map_err(failed)
        }
    }
}

/// Removes a provider and all users who come from it.
///
/// # Errors
/// 403, 404.
pub(crate) async fn delete_provider(
    cx: &Context,
    caller: &Identity,
    name: &str,
) -> Result<(), AppError> {
    cx.allow_system(caller, Permission::UpdateSystemConfig)?;
    let change = provider::Change::Delete { name: name.to_owned() };
    change_provider(cx, caller.caller(), change).await.map(drop)
}

/// Makes a user who will log in through an identity provider.
pub(crate) async fn invite(
    cx: &Context,
    caller: &Identity,
    account: AccountName,
    user: String,
    provider: String,
) -> Result<Profile, AppError> {
    let change = provider::Change::Invite { user, account, provider };
    let name = external_user(cx, caller.caller(), change).await?;
    let user = cx.handle().read(|view| user::user(view, &name))?;
    roles::profile(cx, user.ok_or_else(|| AppError::unexpected("a user"))?, None)
}

/// The user whom a change of external users is about.
pub(crate) async fn external_user(
    cx: &Context,
    caller: Caller,
    change: provider::Change,
) -> Result<String, AppError> {
    match change_provider(cx, caller, change).await? {
        provider::Answer::User(name) => Ok(name),
        provider::Answer::Provider(_) | provider::Answer::Done => {
            Err(AppError::unexpected("a user"))
        }
    }
}

async fn change_provider(
    cx: &Context,
    caller: Caller,
    change: provider::Change,
) -> Result<provider::Answer, AppError> {
    let command = Command::Entity(Box::new(Change::Provider(change)));
    if let Response::Entity(answer) = cx.propose(caller, command).await?
        && let Answer::Provider(answer) = *answer
    {
        return Ok(answer);
    }
    Err(AppError::unexpected("an identity provider"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_model::provider::{Ldap, OpenId};

    #[test]
    fn names_are_parts_of_addresses() {
        assert!(check_name("corp-2").is_ok());
        for bad in ["", "a/b", "A", "a b", "..", &"a".repeat(PROVIDER_NAME_BYTES_MAX + 1)] {
            assert!(check_name(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn wrong_settings_are_named() {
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
        assert_eq!(changed(|it| it.issuer = "http://id.example".into()), "issuer");
        for bad in ["kedge.example", "https://", "https:///x", "https://a@b", "javascript://a b"] {
            assert!(!is_console_url(bad), "{bad}");
        }
        assert_eq!(changed(|it| it.console_url = "kedge.example".into()), "console_url");
        assert_eq!(changed(|it| it.console_url = "http://kedge.example:8228".into()), "");
        assert_eq!(changed(|it| it.client_id.clear()), "client_id");
        assert_eq!(changed(|it| it.scopes.push("a b".into())), "scopes");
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
