//! Registries and the credentials for them. Passwords are write-only: they arrive here in clear,
//! leave sealed, and no answer holds them.

mod access;
pub(crate) mod anchore;
pub(crate) mod kedge;
mod kinds;
mod name;

pub(crate) use kedge_state::reach::Entry as RegistryEntry;
pub(crate) use kinds::KINDS;
pub(crate) use name::check_registry_name;

use crate::Context;
use crate::access::accounts;
use crate::assets::registries::access::{Access, access, check_newer_password, kept_password};
use crate::assets::registries::name::host_has_form;
use crate::error::{AppError, contract_code};
use crate::identity::Identity;
use crate::limits::REGISTRY_PASSWORD_BYTES_MAX;
use crate::repeat;
use kedge_actors::registries::credentials::Candidate;
use kedge_actors::registries::passes::{guess, takes_identity};
use kedge_actors::registries::{Budget, Proxy, Step, TemporaryCredentials, certificates};
use kedge_actors::runtime::fault::Fault;
use kedge_actors::runtime::vault::registry_place;
use kedge_artifact::reference::Reference;
use kedge_artifact::text::truncate_chars;
use kedge_model::command::entities::{Answer, Change};
use kedge_model::command::{Command, PutRegistry, Response};
use kedge_model::permission::Permission;
use kedge_model::reach::{self, Reach};
use kedge_model::registry::{Registry, RegistryKind};
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_state::{registry, version};

/// A registry entry as a client sends it. No `Debug`: it holds a password.
#[derive(Default)]
pub(crate) struct RegistryInput {
    /// `host[:port][/path][/*]`.
    pub registry: Option<String>,
    /// For people; the registry itself when absent.
    pub name: Option<String>,
    /// User name.
    pub user: Option<String>,
    /// Password. Absent in an update: the stored one stays.
    pub password: Option<String>,
    /// `docker_v2` when absent.
    pub kind: Option<String>,
    /// Verify TLS certificates; true when absent.
    pub verify_tls: Option<bool>,
    /// Certificates (PEM) to trust for it besides the usual ones.
    pub certificates: Option<String>,
    /// `HOST[:PORT]` of token servers that may be told the login.
    pub token_hosts: Option<Vec<String>>,
    /// `HOST[:PORT][/PATH]` of registries to ask first.
    pub mirrors: Option<Vec<String>>,
    /// `http://HOST:PORT` of the proxy that it is reached through; empty for none.
    pub proxy: Option<String>,
}

/// The kind that is named; without one, that of the address.
fn kind_of(input: &RegistryInput, registry: &str, user: &str) -> Result<RegistryKind, AppError> {
    let Some(name) = input.kind.as_deref().filter(|kind| !["", "auto"].contains(kind)) else {
        return Ok(guess(registry.split('/').next().unwrap_or(registry), user));
    };
    RegistryKind::parse(name).ok_or_else(|| {
        let known = RegistryKind::ALL.map(RegistryKind::as_str).join(", ");
        let text = format!(
            "registry type '{}' is not supported; expected one of {known}",
            truncate_chars(name, 60)
        );
        AppError::invalid(text).with_codes(&["REGISTRY_NOT_SUPPORTED"])
    })
}

/// What holds for a registry that an earlier release stored: a token server on any port of its host may
/// be told the login.
fn before(registry: &str) -> Reach {
    let host = registry.split('/').next().unwrap_or(registry);
    let is_port = |port: &str| port.bytes().all(|byte| byte.is_ascii_digit());
    let name = host.rsplit_once(':').filter(|(_, port)| is_port(port)).map_or(host, |it| it.0);
    Reach { token_hosts: vec![format!("{name}:*")], ..Reach::default() }
}

/// What is set besides the login: what is given, over what is stored.
fn reach_of(input: &mut RegistryInput, stored: Reach) -> Result<Reach, AppError> {
    let pem = input.certificates.take().unwrap_or(stored.certificates);
    certificates(&pem).map_err(|error| AppError::invalid(format!("registry_cacert: {error}")))?;
    let token_hosts = input.token_hosts.take().unwrap_or(stored.token_hosts);
    for host in &token_hosts {
        if !host_has_form(host.strip_suffix(":*").unwrap_or(host)) {
            let text = format!(
                "invalid token server '{}'; expected HOST[:PORT]",
                truncate_chars(host, 60)
            );
            return Err(AppError::invalid(text));
        }
    }
    let mirrors = input.mirrors.take().unwrap_or(stored.mirrors);
    let mirrors = mirrors.iter().map(|mirror| match check_registry_name(mirror) {
        Ok(mirror) if !mirror.ends_with('*') => Ok(mirror),
        Ok(_) | Err(_) => {
            let text = format!(
                "invalid mirror '{}'; expected HOST[:PORT][/PATH]",
                truncate_chars(mirror, 60)
            );
            Err(AppError::invalid(text))
        }
    });
    let mirrors = mirrors.collect::<Result<_, _>>()?;
    let proxy = match input.proxy.take() {
        Some(named) if named.is_empty() => named,
        Some(named) => {
            let wrong = |what| AppError::invalid(format!("registry_proxy: {what}"));
            Proxy::parse(&named).map_err(wrong)?.as_str().to_owned()
        }
        None => stored.proxy,
    };
    Ok(Reach { certificates: pem, token_hosts, mirrors, proxy })
}

fn cannot_ping(kind: RegistryKind, fault: &Fault) -> AppError {
    // What is broken here is not the registry's fault and must not be told as if it were.
    if fault.status == 500 {
        return fault.clone().into();
    }
    if fault.code == "registry_identity_disabled" {
        return AppError::refused(406, "registry_identity_disabled", fault.message.clone());
    }
    // The contract fixes how these texts begin.
    let text = match kind {
        RegistryKind::AwsEcr => {
            "cannot refresh credentials for supplied registry, with supplied credentials"
        }
        RegistryKind::DockerV2 | RegistryKind::Acr | RegistryKind::Gcr => {
            "cannot ping supplied registry with supplied credentials"
        }
    };
    let text = format!("{text} - exception: {}", fault.message);
    let error = AppError::refused(406, "registry_not_validated", text)
        .with_detail("code", fault.code.clone().into());
    match contract_code(&fault.code) {
        Some(code) => error.with_codes(&[code]),
        None => error,
    }
}

fn registry_not_found(text: &'static str) -> AppError {
    Rejection::new(RejectionCode::RegistryNotFound, text).into()
}

fn registry_of(response: Response) -> Result<Registry, AppError> {
    if let Response::Registry(registry) = response {
        return Ok(*registry);
    }
    if let Response::Entity(answer) = response
        && let Answer::Reach(reach::Answer::Registry(registry)) = *answer
    {
        return Ok(*registry);
    }
    Err(AppError::unexpected("a registry"))
}

/// Registries of the account, by name.
///
/// # Errors
/// 403 without the permission.
pub(crate) async fn list_registries(
    cx: &Context,
    caller: &Identity,
) -> Result<Vec<RegistryEntry>, AppError> {
    cx.allow(caller, Permission::ListRegistries)?;
    let account = caller.account.clone();
    cx.read_blocking(move |handle| {
        handle.read(|view| {
            let rows = registry::list(view, &account)?;
            rows.into_iter().map(|row| kedge_state::reach::entry(view, row)).collect()
        })
    })
    .await
}

/// One registry.
///
/// # Errors
/// 403, 404.
pub(crate) async fn get_registry(
    cx: &Context,
    caller: &Identity,
    name: &str,
) -> Result<RegistryEntry, AppError> {
    cx.allow(caller, Permission::GetRegistry)?;
    stored_registry(cx, caller, name)?.ok_or_else(|| registry_not_found("registry not found in DB"))
}

/// The pulls that are left at a registry which the caller was answered, as this node last heard.
pub(crate) fn registry_budget(cx: &Context, entry: &RegistryEntry) -> Option<Budget> {
    cx.system().registries().budget(&entry.row)
}

fn stored_registry(
    cx: &Context,
    caller: &Identity,
    name: &str,
) -> Result<Option<RegistryEntry>, AppError> {
    // A name that could not have been stored is not there.
    let Ok(name) = check_registry_name(name) else { return Ok(None) };
    let found = cx.handle().read(|view| {
        let row = registry::get(view, &caller.account, &name)?;
        row.map(|row| kedge_state::reach::entry(view, row)).transpose()
    });
    Ok(found?)
}

async fn sealed(
    cx: &Context,
    caller: &Identity,
    registry: &str,
    password: &str,
) -> Result<Vec<u8>, AppError> {
    if password.is_empty() {
        return Ok(Vec::new());
    }
    if password.len() > REGISTRY_PASSWORD_BYTES_MAX {
        return Err(AppError::invalid(format!(
            "registry_pass exceeds the limit of {REGISTRY_PASSWORD_BYTES_MAX} bytes"
        )));
    }
    let account = accounts::existing_account(cx, &caller.account).await?;
    let place = registry_place(registry);
    cx.system()
        .vault()
        .seal(&caller.account, &account.data_key, &place, password.as_bytes())
        .map_err(|error| AppError::internal(error.to_string()))
}

/// Tries a login before it is stored; answers the one that was made from it, if it takes one.
async fn check_candidate(
    cx: &Context,
    entry: &PutRegistry,
    password: &str,
    reach: &Reach,
) -> Result<Option<TemporaryCredentials>, AppError> {
    let candidate = Candidate {
        account: &entry.account,
        registry: &entry.registry,
        kind: entry.kind,
        user: &entry.user,
        password: password.to_owned().into(),
        verify_tls: entry.verify_tls,
        reach,
    };
    let checked = cx.system().registries().check(&candidate).await;
    checked.map_err(|fault| cannot_ping(entry.kind, &fault))
}

/// Refuses a login of the node's identity to who may not use it, also when it is not tried.
fn check_identity(cx: &Context, entry: &PutRegistry, password: &str) -> Result<(), AppError> {
    let login = (entry.kind, entry.user.as_str(), password);
    let checked = cx.system().registries().check_identity(&entry.account, login);
    checked.map_err(|fault| cannot_ping(entry.kind, &fault))
}

/// The identity of the machine is the operator's: who may only use it does not say who sees it.
fn check_identity_access(
    cx: &Context,
    caller: &Identity,
    entry: &PutRegistry,
    password: &str,
    reach: &Reach,
    was: Option<Access<'_>>,
) -> Result<(), AppError> {
    if !takes_identity(entry.kind, &entry.user, password) {
        return Ok(());
    }
    let (now, usual) = (access(entry, reach), before(&entry.registry));
    // What was set for another login was not allowed for this one.
    let allowed = was.filter(|was| was.kind == now.kind && takes_identity(was.kind, was.user, ""));
    let allowed = allowed.unwrap_or(Access { verify_tls: true, reach: &usual, ..now });
    match now.widened(&allowed) {
        Some(_) => cx.allow_system(caller, Permission::UpdateSystemConfig),
        None => Ok(()),
    }
}

async fn put_registry(
    cx: &Context,
    caller: &Identity,
    entry: PutRegistry,
    reach: Reach,
    pass: Option<TemporaryCredentials>,
) -> Result<RegistryEntry, AppError> {
    let is_default = reach == Reach::default() || reach == before(&entry.registry);
    let is_plain = entry.kind == RegistryKind::DockerV2 && is_default;
    let level = cx.handle().read(version::level)?;
    // Older nodes know no more, while a cluster is upgraded.
    let command = if is_plain && level < reach::LEVEL {
        Command::PutRegistry(Box::new(entry))
    } else {
        let change = reach::Change::Put { entry, reach: reach.clone() };
        Command::Entity(Box::new(Change::Reach(change)))
    };
    let row = registry_of(cx.propose(caller.caller(), command).await?)?;
    if let Some(pass) = pass {
        cx.system().registries().store_pass(&row, &pass).await;
    }
    Ok(RegistryEntry { row, reach, trouble: None })
}

/// Adds a registry. With `validate` its credentials are tried first.
///
/// # Errors
/// 400 and 409 for a bad name, 403, 406 when the credentials do not work, 409 when it exists.
pub(crate) async fn create_registry(
    cx: &Context,
    caller: &Identity,
    mut input: RegistryInput,
    validate: bool,
) -> Result<RegistryEntry, AppError> {
    cx.allow(caller, Permission::CreateRegistry)?;
    let Some(registry) = input.registry.as_deref().filter(|name| !name.is_empty()) else {
        return Err(AppError::invalid("'registry' is a required property"));
    };
    let registry = check_registry_name(registry)?;
    let user = input.user.take().unwrap_or_default();
    let kind = kind_of(&input, &registry, &user)?;
    let reach = reach_of(&mut input, Reach::default())?;
    if stored_registry(cx, caller, &registry)?.is_some() && !repeat::is_repeated() {
        // The contract fixes this text; a client goes on with an update when it reads it.
        let text = "registry already exists in DB";
        return Err(Rejection::new(RejectionCode::RegistryExists, text).into());
    }
    let password = input.password.unwrap_or_default();
    check_key_file(&user, &password)?;
    let sealed = sealed(cx, caller, &registry, &password).await?;
    let entry = PutRegistry {
        account: caller.account.clone(),
        name: input.name.filter(|name| !name.is_empty()).unwrap_or_else(|| registry.clone()),
        kind,
        user,
        sealed_password: Some(sealed),
        verify_tls: input.verify_tls.unwrap_or(true),
        create: true,
        registry,
    };
    check_identity(cx, &entry, &password)?;
    check_identity_access(cx, caller, &entry, &password, &reach, None)?;
    let pass = if validate { check_candidate(cx, &entry, &password, &reach).await? } else { None };
    put_registry(cx, caller, entry, reach, pass).await
}

/// Replaces a registry; an absent password keeps the stored one. With `validate` the
/// credentials are tried first, and the old entry stays when they do not work.
///
/// # Errors
/// 400 without a password for a change that can send the stored one to another server, 403, 404,
/// 406 when the credentials do not work, 409 when the body names another registry or the
/// change could send a password that was stored meanwhile to another server.
pub(crate) async fn update_registry(
    cx: &Context,
    caller: &Identity,
    name: &str,
    mut input: RegistryInput,
    validate: bool,
) -> Result<RegistryEntry, AppError> {
    cx.allow(caller, Permission::UpdateRegistry)?;
    let Some(RegistryEntry { row: stored, reach, .. }) = stored_registry(cx, caller, name)? else {
        return Err(registry_not_found("could not find existing registry to update"));
    };
    let same = |body: &str| check_registry_name(body).is_ok_and(|body| body == stored.registry);
    if input.registry.as_deref().is_some_and(|body| !same(body)) {
        let text = "registry name in path does not equal registry name in body";
        return Err(AppError::refused(409, "registry_name", text));
    }
    let user = input.user.take().unwrap_or_else(|| stored.user.clone());
    let kind = match (&input.kind, kind_of(&input, &stored.registry, &user)?) {
        // Neither the request nor the address says another one.
        (None, RegistryKind::DockerV2) => stored.kind,
        (None, _) if user == stored.user => stored.kind,
        (_, kind) => kind,
    };
    let known = cx
        .handle()
        .read(|view| kedge_state::reach::get(view, &stored.account, &stored.registry))?;
    let old = if known.is_none() { before(&stored.registry) } else { reach };
    let reach = reach_of(&mut input, old.clone())?;
    let mut entry = PutRegistry {
        account: caller.account.clone(),
        registry: stored.registry.clone(),
        name: input.name.filter(|name| !name.is_empty()).unwrap_or(stored.name.clone()),
        kind,
        user,
        sealed_password: None,
        verify_tls: input.verify_tls.unwrap_or(stored.verify_tls),
        create: false,
    };
    let (user, verify_tls) = (stored.user.as_str(), stored.verify_tls);
    let was = Access { kind: stored.kind, user, verify_tls, reach: &old };
    let is_kept = input.password.is_none();
    if is_kept {
        entry.sealed_password = kept_password(&stored, &access(&entry, &reach), &was)?;
    }
    let password = match input.password {
        Some(password) => {
            check_key_file(&entry.user, &password)?;
            let sealed = sealed(cx, caller, &stored.registry, &password).await?;
            entry.sealed_password = Some(sealed);
            password
        }
        None if validate => {
            let opened = cx.system().registries().password(&stored);
            opened.map_err(|fault| cannot_ping(kind, &fault))?
        }
        None => String::new(),
    };
    check_identity(cx, &entry, &password)?;
    check_identity_access(cx, caller, &entry, &password, &reach, Some(was))?;
    let pass = if validate { check_candidate(cx, &entry, &password, &reach).await? } else { None };
    if is_kept && let Some(latest) = stored_registry(cx, caller, name)? {
        check_newer_password(&entry, &reach, &stored, &latest)?;
    }
    put_registry(cx, caller, entry, reach, pass).await
}

/// Tries a stored registry step by step; with an image, whether its login may pull that.
///
/// # Errors
/// 400 for a malformed image, 403, 404.
pub(crate) async fn test_registry(
    cx: &Context,
    caller: &Identity,
    name: &str,
    image: Option<&str>,
) -> Result<Vec<Step>, AppError> {
    let row = get_registry(cx, caller, name).await?.row;
    let image = image.filter(|image| !image.is_empty());
    let image = image.map(|image| image_at(row.host(), image)).transpose()?;
    Ok(cx.system().registries().try_stored(&row, image.as_ref()).await?)
}

/// Removes a registry; its images stay.
///
/// # Errors
/// 403, 404.
pub(crate) async fn delete_registry(
    cx: &Context,
    caller: &Identity,
    name: &str,
) -> Result<(), AppError> {
    cx.allow(caller, Permission::DeleteRegistry)?;
    let registry =
        check_registry_name(name).map_err(|_| registry_not_found("registry not found in DB"))?;
    let account = caller.account.clone();
    cx.propose(caller.caller(), Command::DeleteRegistry { account, registry }).await?;
    Ok(())
}

/// An image of a registry, named with or without its host.
fn image_at(host: &str, image: &str) -> Result<Reference, AppError> {
    let rest = image.strip_prefix(host).and_then(|rest| rest.strip_prefix('/')).unwrap_or(image);
    let named = format!("{host}/{rest}").parse::<Reference>();
    named.map_err(|error| {
        AppError::invalid(format!("image '{}': {error}", truncate_chars(image, 60)))
    })
}

/// Refuses what is not the key file that the user name says it is: a path, for instance, or half of it.
fn check_key_file(user: &str, password: &str) -> Result<(), AppError> {
    #[derive(serde::Deserialize)]
    struct KeyFile {
        client_email: String,
        private_key: String,
    }
    if user != "_json_key" || password.is_empty() {
        return Ok(());
    }
    let file = serde_json::from_str::<KeyFile>(password);
    if file.is_ok_and(|file| !file.client_email.is_empty() && !file.private_key.is_empty()) {
        return Ok(());
    }
    let text =
        "the password of _json_key must be the content of a service account's key file (JSON)";
    Err(AppError::invalid(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_check_says_the_contracts_words() {
        let error = cannot_ping(
            RegistryKind::DockerV2,
            &Fault::permanent("registry_auth_failed", 401, "q.io refused"),
        );
        assert_eq!(error.status(), 406);
        assert_eq!(
            error.to_string(),
            "cannot ping supplied registry with supplied credentials - exception: q.io refused"
        );
        assert_eq!(error.error_codes(), ["REGISTRY_PERMISSION_DENIED"]);
        let inside = cannot_ping(
            RegistryKind::DockerV2,
            &Fault::permanent("state_unreadable", 500, "/data"),
        );
        assert_eq!((inside.status(), inside.to_string().as_str()), (500, "internal error"));
    }

    #[test]
    fn kinds_are_named_or_follow_from_the_address() {
        let of = |kind: &str, registry: &str| {
            let input = RegistryInput { kind: Some(kind.into()), ..Default::default() };
            kind_of(&input, registry, "x")
        };
        let ecr = "123456789012.dkr.ecr.us-east-1.amazonaws.com/team/*";
        assert_eq!(of("docker_v2", ecr).unwrap(), RegistryKind::DockerV2);
        assert_eq!(of("", ecr).unwrap(), RegistryKind::AwsEcr);
        assert_eq!(of("auto", "q.io").unwrap(), RegistryKind::DockerV2);
        assert!(of("ecr", ecr).unwrap_err().to_string().contains("awsecr"));
    }

    #[test]
    fn a_key_file_is_one() {
        let file =
            r#"{"type":"service_account","client_email":"a@b","private_key":"-----BEGIN\n\"x"}"#;
        assert!(check_key_file("_json_key", file).is_ok());
        assert!(check_key_file("bob", "key.json").is_ok());
        for wrong in ["key.json", "{}", &file[..40]] {
            assert!(check_key_file("_json_key", wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn images_are_named_with_or_without_their_host() {
        let of = |image: &str| image_at("q.io:5000", image).unwrap().to_string();
        assert_eq!(of("team/cx:1"), "q.io:5000/team/cx:1");
        assert_eq!(of("q.io:5000/team/cx:1"), "q.io:5000/team/cx:1");
        assert!(image_at("q.io", "a b").is_err());
    }
}
