//! Handlers that manage registry entries. The API contract requires a list in the response even
//! for a single entry.

use super::access::{Access, check_newer_password, kept_password};
use super::name::check_registry_name;
use super::{
    ReachUpdate, RegistryEntry, check_candidate, check_hosts, check_identity,
    check_identity_access, check_key_file, find_registry, get_entry, legacy_reach, merge_reach,
    parse_kind, put_registry, registry_not_found, seal_password, validation_error,
};
use crate::error::AppError;
use crate::handler::Handlers;
use crate::identity::Identity;
use crate::{Context, repeat};
use kedge_api::anchore::registries::{
    CreateRegistry, DeleteRegistry, GetRegistry, ListRegistries, Operations, RegistryCheck,
    RegistryConfiguration, RegistryConfigurationRequest, RegistryProblem, RegistryPullBudget,
    UpdateRegistry, ValidateQuery,
};
use kedge_api::anchore::users::Secret;
use kedge_model::command::{Command, PutRegistry};
use kedge_model::reach::Reach;
use kedge_model::registry::{Registry, RegistryKind};
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_state::{reach, registry};

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(list_registries)
        .add(create_registry)
        .add(get_registry)
        .add(update_registry)
        .add(delete_registry)
}

fn to_api_registry(cx: &Context, entry: RegistryEntry) -> RegistryConfiguration {
    // The pull budget is the latest value that this node received from the registry.
    let budget = cx.system().registries().budget(&entry.row);
    let check = cx.system().registries().health().get(&entry.row);
    let RegistryEntry { row, reach, trouble } = entry;
    RegistryConfiguration {
        registry: row.registry,
        registry_name: row.name,
        registry_user: row.user,
        registry_type: row.kind.as_str().to_owned(),
        registry_verify: row.verify_tls,
        account_name: row.account.0,
        created_at: row.created_at,
        last_updated: row.last_updated,
        registry_cacert: reach.certificates,
        registry_token_hosts: reach.token_hosts,
        registry_mirrors: reach.mirrors,
        registry_proxy: reach.proxy,
        registry_problem: trouble.map(|trouble| RegistryProblem {
            code: trouble.failure.code,
            message: trouble.failure.message,
            since: trouble.since,
        }),
        registry_pull_budget: budget.map(|budget| RegistryPullBudget {
            limit: budget.limit,
            remaining: budget.remaining,
            window_s: budget.window_s,
        }),
        registry_check: check.map(|check| RegistryCheck {
            checked_at: check.at,
            plain_http: check.plain_http.as_ref().ok().copied(),
            failure: check.plain_http.err(),
        }),
    }
}

async fn list_registries(
    cx: &Context,
    caller: &Identity,
    _: ListRegistries,
) -> Result<Vec<RegistryConfiguration>, AppError> {
    let account = caller.account.clone();
    let entries = cx.read_blocking(move |handle| {
        handle.read(|view| {
            let rows = registry::list(view, &account)?;
            rows.into_iter().map(|row| reach::entry(view, row)).collect::<Result<Vec<_>, _>>()
        })
    });
    Ok(entries.await?.into_iter().map(|entry| to_api_registry(cx, entry)).collect())
}

async fn create_registry(
    cx: &Context,
    caller: &Identity,
    CreateRegistry { query, body }: CreateRegistry,
) -> Result<Vec<RegistryConfiguration>, AppError> {
    let ValidateQuery { validate } = query;
    let validate = validate.unwrap_or(true);
    let NewRegistry { entry, password, reach } = parse_new_registry(cx, caller, body).await?;
    let temporary =
        if validate { check_candidate(cx, &entry, &password, &reach).await? } else { None };
    Ok(respond(cx, put_registry(cx, caller, entry, reach, temporary).await?, validate).await)
}

/// Returns the response for a stored entry, whose validation counts as its first check.
async fn respond(cx: &Context, entry: RegistryEntry, is_valid: bool) -> Vec<RegistryConfiguration> {
    if is_valid {
        cx.system().registries().record_check(&entry.row, None).await;
    }
    vec![to_api_registry(cx, entry)]
}

/// A registry that the caller is allowed to add.
pub(super) struct NewRegistry {
    pub(super) entry: PutRegistry,
    pub(super) password: String,
    pub(super) reach: Reach,
}

/// Validates a request without contacting the registry.
pub(super) async fn parse_new_registry(
    cx: &Context,
    caller: &Identity,
    body: RegistryConfigurationRequest,
) -> Result<NewRegistry, AppError> {
    let RegistryConfigurationRequest {
        registry,
        registry_name,
        registry_user,
        registry_pass,
        registry_type,
        registry_verify,
        registry_cacert: certificates,
        registry_token_hosts: token_hosts,
        registry_mirrors: mirrors,
        registry_proxy: proxy,
    } = body;
    let Some(registry) = registry.filter(|name| !name.is_empty()) else {
        return Err(AppError::invalid("'registry' is a required property"));
    };
    let registry = check_registry_name(&registry)?;
    let user = registry_user.unwrap_or_default();
    let kind = parse_kind(registry_type.as_deref(), &registry, &user)?;
    let update = ReachUpdate { certificates, token_hosts, mirrors, proxy };
    let reach = merge_reach(update, Reach::default())?;
    if find_registry(cx, caller, &registry)?.is_some() && !repeat::is_repeated() {
        // The API contract fixes this message. Clients match it to fall back to an update.
        let text = "registry already exists in DB";
        return Err(Rejection::new(RejectionCode::RegistryExists, text).into());
    }
    let password = registry_pass.map(Secret::into_text).unwrap_or_default();
    check_key_file(&user, &password)?;
    let sealed = seal_password(cx, caller, &registry, &password).await?;
    let entry = PutRegistry {
        account: caller.account.clone(),
        name: registry_name.filter(|name| !name.is_empty()).unwrap_or_else(|| registry.clone()),
        kind,
        user,
        sealed_password: Some(sealed),
        verify_tls: registry_verify.unwrap_or(true),
        create: true,
        registry,
    };
    check_hosts(cx, caller, &entry.registry, &reach)?;
    check_identity(cx, &entry, &password)?;
    check_identity_access(cx, caller, &entry, &password, &reach, None)?;
    Ok(NewRegistry { entry, password, reach })
}

async fn get_registry(
    cx: &Context,
    caller: &Identity,
    GetRegistry { registry: name }: GetRegistry,
) -> Result<Vec<RegistryConfiguration>, AppError> {
    Ok(vec![to_api_registry(cx, get_entry(cx, caller, &name)?)])
}

/// Updates an entry, unless validation fails. A request without a password keeps the stored
/// password, and is rejected if the change could send that password to another server.
async fn update_registry(
    cx: &Context,
    caller: &Identity,
    UpdateRegistry { registry: name, query, body }: UpdateRegistry,
) -> Result<Vec<RegistryConfiguration>, AppError> {
    let ValidateQuery { validate } = query;
    let validate = validate.unwrap_or(true);
    let RegistryConfigurationRequest {
        registry,
        registry_name,
        registry_user,
        registry_pass,
        registry_type,
        registry_verify,
        registry_cacert: certificates,
        registry_token_hosts: token_hosts,
        registry_mirrors: mirrors,
        registry_proxy: proxy,
    } = body;
    let Some(RegistryEntry { row: stored, reach, .. }) = find_registry(cx, caller, &name)? else {
        return Err(registry_not_found("could not find existing registry to update"));
    };
    let is_same = |body: &str| check_registry_name(body).is_ok_and(|body| body == stored.registry);
    if registry.as_deref().is_some_and(|body| !is_same(body)) {
        let text = "registry name in path does not equal registry name in body";
        return Err(AppError::refused(409, "registry_name", text));
    }
    let user = registry_user.unwrap_or_else(|| stored.user.clone());
    let kind = updated_kind(registry_type.as_deref(), &stored, &user)?;
    let stored_reach =
        cx.handle().read(|view| reach::get(view, &stored.account, &stored.registry))?;
    let old = if stored_reach.is_none() { legacy_reach(&stored.registry) } else { reach };
    let update = ReachUpdate { certificates, token_hosts, mirrors, proxy };
    let reach = merge_reach(update, old.clone())?;
    let mut entry = PutRegistry {
        account: caller.account.clone(),
        registry: stored.registry.clone(),
        name: registry_name.filter(|name| !name.is_empty()).unwrap_or(stored.name.clone()),
        kind,
        user,
        sealed_password: None,
        verify_tls: registry_verify.unwrap_or(stored.verify_tls),
        create: false,
    };
    let (user, verify_tls) = (stored.user.as_str(), stored.verify_tls);
    let previous = Access { kind: stored.kind, user, verify_tls, reach: &old };
    let keeps_password = registry_pass.is_none();
    if keeps_password {
        entry.sealed_password = kept_password(&stored, &Access::new(&entry, &reach), &previous)?;
    }
    let password = match registry_pass.map(Secret::into_text) {
        Some(password) => {
            check_key_file(&entry.user, &password)?;
            let sealed = seal_password(cx, caller, &stored.registry, &password).await?;
            entry.sealed_password = Some(sealed);
            password
        }
        None if validate => {
            let opened = cx.system().registries().password(&stored);
            opened.map_err(|fault| validation_error(kind, &fault))?
        }
        None => String::new(),
    };
    check_hosts(cx, caller, &entry.registry, &reach)?;
    check_identity(cx, &entry, &password)?;
    check_identity_access(cx, caller, &entry, &password, &reach, Some(previous))?;
    let temporary =
        if validate { check_candidate(cx, &entry, &password, &reach).await? } else { None };
    if keeps_password && let Some(latest) = find_registry(cx, caller, &name)? {
        check_newer_password(&entry, &reach, &stored, &latest)?;
    }
    Ok(respond(cx, put_registry(cx, caller, entry, reach, temporary).await?, validate).await)
}

/// Returns the registry type after an update. If the request has no type, the stored type is kept,
/// unless the user changes and a cloud provider's type is inferred.
fn updated_kind(
    requested: Option<&str>,
    stored: &Registry,
    user: &str,
) -> Result<RegistryKind, AppError> {
    Ok(match (requested, parse_kind(requested, &stored.registry, user)?) {
        (None, RegistryKind::DockerV2) => stored.kind,
        (None, _) if user == stored.user => stored.kind,
        (_, kind) => kind,
    })
}

async fn delete_registry(
    cx: &Context,
    caller: &Identity,
    DeleteRegistry { registry: name }: DeleteRegistry,
) -> Result<(), AppError> {
    let registry =
        check_registry_name(&name).map_err(|_| registry_not_found("registry not found in DB"))?;
    let account = caller.account.clone();
    cx.propose(caller.caller(), Command::DeleteRegistry { account, registry }).await?;
    Ok(())
}
