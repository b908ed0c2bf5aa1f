//! Registries and their credentials.
//!
//! Passwords are write-only: a request contains the plaintext, the state stores it encrypted, and
//! no response includes it.
//!
//! `anchore` manages the entries, with the validation and storage functions in this module. `name`
//! validates registry names, and `access` detects changes that could expose stored credentials.
//! `kedge` tests an entry and serves the help texts in `kinds`.

mod access;
pub(super) mod anchore;
pub(super) mod kedge;
mod kinds;
mod name;

use crate::Context;
use crate::access::accounts;
use crate::error::{AppError, contract_code};
use crate::identity::Identity;
use crate::limits::REGISTRY_PASSWORD_BYTES_MAX;
use access::Access;
use kedge_actors::registries::credentials::Candidate;
use kedge_actors::registries::passes::{guess, takes_identity};
use kedge_actors::registries::{Proxy, TemporaryCredentials, certificates};
use kedge_actors::runtime::fault::Fault;
use kedge_actors::runtime::vault::registry_place;
use kedge_artifact::text::truncate_chars;
use kedge_model::command::{Command, PutRegistry, Response};
use kedge_model::permission::Permission;
use kedge_model::reach::{self, Reach};
use kedge_model::registry::RegistryKind;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_state::reach::Entry as RegistryEntry;
use kedge_state::{registry, version};
use name::{check_registry_name, is_valid_host};

/// The connection settings in a request. An absent setting keeps its stored value.
struct ReachUpdate {
    /// Additional trusted CA certificates (PEM).
    certificates: Option<String>,
    /// Token servers (`HOST[:PORT]`) that may receive the credentials.
    token_hosts: Option<Vec<String>>,
    /// Mirrors (`HOST[:PORT][/PATH]`) to try before the registry.
    mirrors: Option<Vec<String>>,
    /// `http://HOST:PORT`, or empty for no proxy.
    proxy: Option<String>,
}

/// Parses a registry type. If it is absent, empty or `auto`, infers it from the address and user.
fn parse_kind(kind: Option<&str>, registry: &str, user: &str) -> Result<RegistryKind, AppError> {
    let Some(name) = kind.filter(|kind| !["", "auto"].contains(kind)) else {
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

/// Returns the implicit settings of an entry that an earlier release stored: a token server on any
/// port of the registry's host may receive the credentials.
fn legacy_reach(registry: &str) -> Reach {
    let host = registry.split('/').next().unwrap_or(registry);
    let is_port = |port: &str| port.bytes().all(|byte| byte.is_ascii_digit());
    let name = host.rsplit_once(':').filter(|(_, port)| is_port(port)).map_or(host, |it| it.0);
    Reach { token_hosts: vec![format!("{name}:*")], ..Reach::default() }
}

/// Applies `update` to the stored settings and validates the result.
fn merge_reach(update: ReachUpdate, stored: Reach) -> Result<Reach, AppError> {
    let pem = update.certificates.unwrap_or(stored.certificates);
    certificates(&pem).map_err(|error| AppError::invalid(format!("registry_cacert: {error}")))?;
    let token_hosts = update.token_hosts.unwrap_or(stored.token_hosts);
    for host in &token_hosts {
        if !is_valid_host(host.strip_suffix(":*").unwrap_or(host)) {
            let text = format!(
                "invalid token server '{}'; expected HOST[:PORT]",
                truncate_chars(host, 60)
            );
            return Err(AppError::invalid(text));
        }
    }
    let mirrors = update.mirrors.unwrap_or(stored.mirrors);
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
    let proxy = match update.proxy {
        Some(url) if url.is_empty() => url,
        Some(url) => {
            let invalid = |reason| AppError::invalid(format!("registry_proxy: {reason}"));
            Proxy::parse(&url).map_err(invalid)?.as_str().to_owned()
        }
        None => stored.proxy,
    };
    Ok(Reach { certificates: pem, token_hosts, mirrors, proxy })
}

fn validation_error(kind: RegistryKind, fault: &Fault) -> AppError {
    // An internal error must not be reported as a failure of the registry.
    if fault.status == 500 {
        return fault.clone().into();
    }
    if fault.code == "registry_identity_disabled" {
        return AppError::refused(406, "registry_identity_disabled", fault.message.clone());
    }
    // The API contract fixes the beginning of these messages.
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

/// Splits `[HOST/]PATTERN` or `HOST` into the canonical host and the repository pattern. Without a
/// host, exactly one of the account's registries must apply to the pattern.
pub(super) fn parse_pattern<'a>(
    cx: &Context,
    caller: &Identity,
    text: &'a str,
) -> Result<(String, &'a str), AppError> {
    let invalid = |cause: &str| {
        AppError::invalid(format!(
            "pattern '{}' {cause}; expected a pattern such as registry.example.com/shop/*",
            truncate_chars(text, 60)
        ))
    };
    let (host, pattern) = text.split_once('/').unwrap_or((text, ""));
    // As in an image reference, any other first segment is part of the repository.
    if host.contains(['.', ':']) || host == "localhost" {
        let host = check_registry_name(host).map_err(|_| invalid("has an invalid registry"))?;
        return Ok((host, if pattern.is_empty() { "*" } else { pattern }));
    }
    let entries = cx.handle().read(|view| registry::list(view, &caller.account))?;
    let fitting = entries.iter().filter(|entry| entry.fit(entry.host(), text).is_some());
    let mut hosts = fitting.map(|entry| entry.host().to_owned());
    match hosts.next() {
        Some(host) if hosts.all(|other| other == host) => Ok((host, text)),
        Some(_) => Err(invalid("has no registry, and several stored registries apply")),
        None => Err(invalid("has no registry, and no stored registry applies")),
    }
}

fn registry_not_found(text: &'static str) -> AppError {
    Rejection::new(RejectionCode::RegistryNotFound, text).into()
}

fn get_entry(cx: &Context, caller: &Identity, name: &str) -> Result<RegistryEntry, AppError> {
    cx.allow(caller, Permission::GetRegistry)?;
    find_registry(cx, caller, name)?.ok_or_else(|| registry_not_found("registry not found in DB"))
}

fn find_registry(
    cx: &Context,
    caller: &Identity,
    name: &str,
) -> Result<Option<RegistryEntry>, AppError> {
    // An invalid name cannot have been stored.
    let Ok(name) = check_registry_name(name) else { return Ok(None) };
    let found = cx.handle().read(|view| {
        let row = registry::get(view, &caller.account, &name)?;
        row.map(|row| kedge_state::reach::entry(view, row)).transpose()
    });
    Ok(found?)
}

async fn seal_password(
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

/// Validates credentials before they are stored. Returns the temporary credentials that they were
/// exchanged for, if the registry type requires an exchange.
async fn check_candidate(
    cx: &Context,
    entry: &PutRegistry,
    password: &str,
    reach: &Reach,
) -> Result<Option<TemporaryCredentials>, AppError> {
    let checked = cx.system().registries().check(&candidate(entry, password, reach)).await;
    checked.map_err(|fault| validation_error(entry.kind, &fault))
}

fn candidate<'a>(entry: &'a PutRegistry, password: &str, reach: &'a Reach) -> Candidate<'a> {
    Candidate {
        account: &entry.account,
        registry: &entry.registry,
        kind: entry.kind,
        user: &entry.user,
        password: password.to_owned().into(),
        verify_tls: entry.verify_tls,
        reach,
    }
}

/// Rejects the node's own identity if the account may not use it, even if validation is off.
fn check_identity(cx: &Context, entry: &PutRegistry, password: &str) -> Result<(), AppError> {
    let login = (entry.kind, entry.user.as_str(), password);
    let checked = cx.system().registries().check_identity(&entry.account, login);
    checked.map_err(|fault| validation_error(entry.kind, &fault))
}

/// Keeps tenants from reaching the services that listen only on a node's own addresses.
pub(crate) fn check_host(cx: &Context, caller: &Identity, host: &str) -> Result<(), AppError> {
    if caller.is_administrator
        || caller.account.is_admin()
        || !cx.system().registries().is_local_host(host)
    {
        return Ok(());
    }

    let text = format!(
        "{} is a loopback or link-local address of the node; ask an administrator to add the registry, \
         or to list the address in work.allowed_networks",
        truncate_chars(host, 60)
    );
    Err(Rejection::new(RejectionCode::Forbidden, text).into())
}

/// Applies [`check_host`] to every host that an entry names.
fn check_hosts(
    cx: &Context,
    caller: &Identity,
    registry: &str,
    reach: &Reach,
) -> Result<(), AppError> {
    let proxy = reach.proxy.rsplit("://").next();
    let others = reach.token_hosts.iter().chain(&reach.mirrors).map(String::as_str);

    let mut places = [registry].into_iter().chain(others).chain(proxy);
    places.try_for_each(|place| {
        let host = place.split('/').next().unwrap_or(place);
        check_host(cx, caller, host.strip_suffix(":*").unwrap_or(host))
    })
}

/// Requires a system permission for settings that could expose the node's own identity. The
/// identity belongs to the operator, and permission to use it does not include disclosing it.
fn check_identity_access(
    cx: &Context,
    caller: &Identity,
    entry: &PutRegistry,
    password: &str,
    reach: &Reach,
    previous: Option<Access<'_>>,
) -> Result<(), AppError> {
    if !takes_identity(entry.kind, &entry.user, password) {
        return Ok(());
    }
    let (current, legacy) = (Access::new(entry, reach), legacy_reach(&entry.registry));
    // Settings that were stored with other credentials were not approved for the node's identity.
    let allowed = previous.filter(|previous| {
        previous.kind == current.kind && takes_identity(previous.kind, previous.user, "")
    });
    let allowed = allowed.unwrap_or(Access { verify_tls: true, reach: &legacy, ..current });
    match current.widened_field(&allowed) {
        Some(_) => cx.allow_system(caller, Permission::UpdateSystemConfig),
        None => Ok(()),
    }
}

async fn put_registry(
    cx: &Context,
    caller: &Identity,
    entry: PutRegistry,
    reach: Reach,
    temporary: Option<TemporaryCredentials>,
) -> Result<RegistryEntry, AppError> {
    let is_default = reach == Reach::default() || reach == legacy_reach(&entry.registry);
    let is_plain = entry.kind == RegistryKind::DockerV2 && is_default;
    let level = cx.handle().read(version::level)?;
    // During a rolling upgrade, older nodes support only `PutRegistry`.
    let row = if is_plain && level < reach::LEVEL {
        let command = Command::PutRegistry(Box::new(entry));
        let Response::Registry(row) = cx.propose(caller.caller(), command).await? else {
            return Err(AppError::unexpected("a registry"));
        };
        *row
    } else {
        let change = reach::Change::Put { entry, reach: reach.clone() };
        let reach::Answer::Registry(row) = cx.change(caller.caller(), change).await? else {
            return Err(AppError::unexpected("a registry"));
        };
        *row
    };
    if let Some(temporary) = temporary {
        cx.system().registries().store_pass(&row, &temporary).await;
    }
    Ok(RegistryEntry { row, reach, trouble: None })
}

/// Checks that the password of the user `_json_key` is a complete key file, and not a path or a
/// fragment.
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
    fn validation_errors_use_the_contract_messages() {
        let error = validation_error(
            RegistryKind::DockerV2,
            &Fault::permanent("registry_auth_failed", 401, "q.io refused"),
        );
        assert_eq!(error.status(), 406);
        assert_eq!(
            error.to_string(),
            "cannot ping supplied registry with supplied credentials - exception: q.io refused"
        );
        assert_eq!(error.error_codes(), ["REGISTRY_PERMISSION_DENIED"]);
        let inside = validation_error(
            RegistryKind::DockerV2,
            &Fault::permanent("state_unreadable", 500, "/data"),
        );
        assert_eq!((inside.status(), inside.to_string().as_str()), (500, "internal error"));
    }

    #[test]
    fn kinds_are_explicit_or_inferred_from_the_address() {
        let parse = |kind: &str, registry: &str| parse_kind(Some(kind), registry, "x");
        let ecr = "123456789012.dkr.ecr.us-east-1.amazonaws.com/team/*";
        assert_eq!(parse("docker_v2", ecr).unwrap(), RegistryKind::DockerV2);
        assert_eq!(parse("", ecr).unwrap(), RegistryKind::AwsEcr);
        assert_eq!(parse("auto", "q.io").unwrap(), RegistryKind::DockerV2);
        assert!(parse("ecr", ecr).unwrap_err().to_string().contains("awsecr"));
    }

    #[test]
    fn key_files_are_validated() {
        let file =
            r#"{"type":"service_account","client_email":"a@b","private_key":"-----BEGIN\n\"x"}"#;
        assert!(check_key_file("_json_key", file).is_ok());
        assert!(check_key_file("bob", "key.json").is_ok());
        for invalid in ["key.json", "{}", &file[..40]] {
            assert!(check_key_file("_json_key", invalid).is_err(), "{invalid}");
        }
    }
}
