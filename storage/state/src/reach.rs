//! Registry connection settings, short-lived registry tokens, and login failures.

use crate::apply::{Result, Work, reject};
use crate::event::{self, Draft};
use crate::row::{self, StateError, at, rows};
use crate::{job, registry};
use kedge_model::command::Response;
use kedge_model::event::EventLevel;
use kedge_model::image::Failure;
use kedge_model::limits::{
    ERROR_BYTES_MAX, REACH_BYTES_MAX, REACH_HOSTS_MAX, REGISTRY_BYTES_MAX, SEALED_BYTES_MAX,
};
use kedge_model::message;
use kedge_model::reach::{Answer, Change, LEVEL, LoginFailure, Reach, RegistryToken};
use kedge_model::registry::Registry;
use kedge_model::rejection::RejectionCode;
use kedge_model::tokens::AccountName;
use kedge_storage::kv::View;

rows! {
    Reach => RegistryReach, 1, "registry reach", [];
    RegistryToken => RegistryPasses, 1, "registry pass", [];
    LoginFailure => RegistryTroubles, 1, "registry trouble", [];
}

/// A stored registry with its connection settings and login status.
#[derive(Debug, Clone)]
pub struct Entry {
    pub row: Registry,
    /// Connection settings other than the credentials.
    pub reach: Reach,
    /// The current login failure, if any.
    pub trouble: Option<LoginFailure>,
}

type Read<T> = std::result::Result<T, StateError>;

/// Returns a registry's connection settings; `None` if an older release stored the registry.
pub fn get(view: &dyn View, account: &AccountName, registry: &str) -> Read<Option<Reach>> {
    row::get(view, at::registry_reach(account, registry))
}

/// Returns the latest token issued for the registry's current credentials. It may have expired.
pub fn pass(view: &dyn View, registry: &Registry) -> Read<Option<RegistryToken>> {
    let found: Option<RegistryToken> =
        row::get(view, at::registry_pass(&registry.account, &registry.registry))?;
    Ok(found.filter(|pass| pass.of == registry.last_updated))
}

/// Returns the login failure for the registry's current credentials; `None` if none is known.
pub fn trouble(view: &dyn View, registry: &Registry) -> Read<Option<LoginFailure>> {
    let found: Option<LoginFailure> =
        row::get(view, at::registry_trouble(&registry.account, &registry.registry))?;
    Ok(found.filter(|trouble| trouble.of == registry.last_updated))
}

/// Loads a registry's connection settings and login status.
pub fn entry(view: &dyn View, row: Registry) -> Read<Entry> {
    let reach = get(view, &row.account, &row.registry)?.unwrap_or_default();
    let trouble = trouble(view, &row)?;
    Ok(Entry { row, reach, trouble })
}

pub(crate) fn apply(work: &mut Work<'_, '_>, change: &Change) -> Result<Answer> {
    match change {
        Change::Put { entry, reach } => {
            check(reach)?;
            let stored = registry::put(work, entry)?;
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
            // Discard the token if its credentials have since been changed or deleted.
            if stored(work, account, registry)?.is_some_and(|row| row.last_updated == pass.of) {
                row::put(&mut work.txn, at::registry_pass(account, registry), pass)?;
            }
            Ok(Answer::Done)
        }
        Change::Tried { account, registry, of, failure } => {
            let current = stored(work, account, registry)?.filter(|row| row.last_updated == *of);
            if let Some(current) = current {
                record_login(work, &current, failure.as_ref())?;
            }
            Ok(Answer::Done)
        }
        Change::Wait { job, epoch, failure, until } => {
            job::postpone(work, *job, *epoch, failure, *until)?;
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

/// Stores the result of a login. Records an event on the first failure and on recovery.
fn record_login(
    work: &mut Work<'_, '_>,
    registry: &Registry,
    failure: Option<&Failure>,
) -> Result<()> {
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
            let row = LoginFailure { of: registry.last_updated, since, failure };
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
    event::record_for(work, account, draft)
}

/// Removes the related rows of a registry that was deleted, or replaced by an older node.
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
