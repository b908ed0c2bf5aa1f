//! How registries are reached besides their logins, the logins that were made, and whether they work.

use crate::apply::{Draft, Result, Work, postpone_job, put_registry, record_event, reject};
use crate::row::{self, StateError, at, rows};
use kedge_model::command::Response;
use kedge_model::event::EventLevel;
use kedge_model::image::Failure;
use kedge_model::limits::{
    ERROR_BYTES_MAX, REACH_BYTES_MAX, REACH_HOSTS_MAX, REGISTRY_BYTES_MAX, SEALED_BYTES_MAX,
};
use kedge_model::message;
use kedge_model::reach::{Answer, Change, LEVEL, Pass, Reach, Trouble};
use kedge_model::registry::Registry;
use kedge_model::rejection::RejectionCode;
use kedge_model::tokens::AccountName;
use kedge_storage::kv::View;

rows! {
    Reach => RegistryReach, 1, "registry reach", [];
    Pass => RegistryPasses, 1, "registry pass", [];
    Trouble => RegistryTroubles, 1, "registry trouble", [];
}

/// A stored registry with what else is known of it.
#[derive(Debug, Clone)]
pub struct Entry {
    /// What is stored.
    pub row: Registry,
    /// What is set besides the login.
    pub reach: Reach,
    /// What is wrong with the login, if anything is.
    pub trouble: Option<Trouble>,
}

type Read<T> = std::result::Result<T, StateError>;

/// What is set for a registry; `None` for one of an older release.
///
/// # Errors
/// When the store fails.
pub fn get(view: &dyn View, account: &AccountName, registry: &str) -> Read<Option<Reach>> {
    row::get(view, at::registry_reach(account, registry))
}

/// The login that was last made for a registry as it is stored now; it may have ended.
///
/// # Errors
/// When the store fails.
pub fn pass(view: &dyn View, registry: &Registry) -> Read<Option<Pass>> {
    let found: Option<Pass> =
        row::get(view, at::registry_pass(&registry.account, &registry.registry))?;
    Ok(found.filter(|pass| pass.of == registry.last_updated))
}

/// Why the login of a registry as it is stored now does not work; `None` when nothing is known to be
/// wrong.
///
/// # Errors
/// When the store fails.
pub fn trouble(view: &dyn View, registry: &Registry) -> Read<Option<Trouble>> {
    let found: Option<Trouble> =
        row::get(view, at::registry_trouble(&registry.account, &registry.registry))?;
    Ok(found.filter(|trouble| trouble.of == registry.last_updated))
}

/// A registry with what else is known of it.
///
/// # Errors
/// When the store fails.
pub fn entry(view: &dyn View, row: Registry) -> Read<Entry> {
    let reach = get(view, &row.account, &row.registry)?.unwrap_or_default();
    let trouble = trouble(view, &row)?;
    Ok(Entry { row, reach, trouble })
}

pub(crate) fn apply(work: &mut Work<'_, '_>, change: &Change) -> Result<Answer> {
    match change {
        Change::Put { entry, reach } => {
            check(reach)?;
            let stored = put_registry(work, entry)?;
            let key = at::registry_reach(&entry.account, &entry.registry);
            row::put(&mut work.txn, key, reach)?;
            let Response::Registry(registry) = stored else { return Ok(Answer::Done) };
            Ok(Answer::Registry(registry))
        }
        Change::Made { account, registry, pass } => {
            if pass.sealed_password.len() > SEALED_BYTES_MAX || pass.user.len() > REGISTRY_BYTES_MAX
            {
                return reject(RejectionCode::Limit, message::registry_token_too_long());
            }
            // Changed or deleted meanwhile: it was made from what is stored no more.
            if stored(work, account, registry)?.is_some_and(|row| row.last_updated == pass.of) {
                row::put(&mut work.txn, at::registry_pass(account, registry), pass)?;
            }
            Ok(Answer::Done)
        }
        Change::Tried { account, registry, of, failure } => {
            let current = stored(work, account, registry)?.filter(|row| row.last_updated == *of);
            if let Some(current) = current {
                tried(work, &current, failure.as_ref())?;
            }
            Ok(Answer::Done)
        }
        Change::Wait { job, epoch, failure, until } => {
            postpone_job(work, (*job, *epoch), failure, *until)?;
            Ok(Answer::Done)
        }
    }
}

fn stored(work: &Work<'_, '_>, account: &AccountName, registry: &str) -> Read<Option<Registry>> {
    row::get(&work.txn, at::registry(account, registry))
}

fn check(reach: &Reach) -> Result<()> {
    let hosts = || reach.token_hosts.iter().chain(&reach.mirrors).chain([&reach.proxy]);
    if reach.certificates.len() > REACH_BYTES_MAX {
        return reject(
            RejectionCode::Limit,
            message::registry_certificates_too_large(&REACH_BYTES_MAX),
        );
    }
    if hosts().count() > REACH_HOSTS_MAX || hosts().any(|host| host.len() > REGISTRY_BYTES_MAX) {
        return reject(RejectionCode::Limit, message::too_many_registry_hosts(&REACH_HOSTS_MAX));
    }
    Ok(())
}

/// Keeps what is wrong with a login, and tells of the first time and of the end.
fn tried(work: &mut Work<'_, '_>, registry: &Registry, failure: Option<&Failure>) -> Result<()> {
    let (account, name) = (&registry.account, &registry.registry);
    let key = at::registry_trouble(account, name);
    let before = trouble(&work.txn, registry)?;
    let (kind, level, message) = match (&before, failure) {
        (None, None) => return Ok(()),
        (_, Some(failure)) => {
            let message = crate::apply::cut(&failure.message, ERROR_BYTES_MAX);
            let failure = Failure { code: crate::apply::cut(&failure.code, 64), message };
            let since = before.as_ref().map_or(work.at(), |before| before.since);
            let text = message::registry_login_failed(&name, &failure.message);
            let row = Trouble { of: registry.last_updated, since, failure };
            row::put(&mut work.txn, key, &row)?;
            ("user.registry.login.failed", EventLevel::Error, text)
        }
        (Some(_), None) => {
            row::delete(&mut work.txn, key)?;
            let text = message::registry_login_restored(&name);
            ("user.registry.login.restored", EventLevel::Info, text)
        }
    };
    if before.is_some() && failure.is_some() {
        return Ok(());
    }
    let draft = Draft {
        kind,
        level,
        resource: ("registry", name),
        message,
        details: Vec::new(),
        service: "catalog",
    };
    record_event(work, account, draft)
}

/// Removes what belongs to a registry that is deleted, or replaced by an older node.
pub(crate) fn forget(work: &mut Work<'_, '_>, account: &AccountName, registry: &str) -> Result<()> {
    if !work.knows(LEVEL) {
        return Ok(());
    }
    for key in [
        at::registry_reach(account, registry),
        at::registry_pass(account, registry),
        at::registry_trouble(account, registry),
    ] {
        row::delete(&mut work.txn, key)?;
    }
    Ok(())
}
