//! Registry credentials. The password arrives encrypted and cannot be decrypted here.

use crate::apply::{Result, Work, reject};
use crate::row::{self, StateError, at};
use crate::{reach, subscription};
use kedge_model::command::{PutRegistry, Response};
use kedge_model::limits::{REGISTRIES_MAX, REGISTRY_BYTES_MAX, SEALED_BYTES_MAX};
use kedge_model::message;
use kedge_model::registry::{Registry, best_fit};
use kedge_model::rejection::RejectionCode;
use kedge_model::tokens::AccountName;
use kedge_storage::kv::View;

type Read<T> = std::result::Result<T, StateError>;

pub(crate) fn put(work: &mut Work<'_, '_>, command: &PutRegistry) -> Result<Response> {
    let account = &command.account;
    check(command)?;
    let known = row::get::<Registry>(&work.txn, at::registry(account, &command.registry))?;
    let (created_at, kept) = match (&known, command.create) {
        // The contract fixes both texts.
        (Some(_), true) => {
            return reject(RejectionCode::RegistryExists, message::registry_exists());
        }
        (None, false) => {
            return reject(
                RejectionCode::RegistryNotFound,
                message::registry_to_update_not_found(),
            );
        }
        (Some(known), false) => (known.created_at, known.sealed_password.clone()),
        (None, true) => (work.at(), Vec::new()),
    };
    if known.is_none()
        && row::keys(&work.txn, &at::registries(account), REGISTRIES_MAX)?.len() >= REGISTRIES_MAX
    {
        return reject(RejectionCode::Limit, message::too_many_registries(&REGISTRIES_MAX));
    }
    let registry = Registry {
        account: account.clone(),
        registry: command.registry.clone(),
        name: command.name.clone(),
        kind: command.kind,
        user: command.user.clone(),
        sealed_password: command.sealed_password.clone().unwrap_or(kept),
        verify_tls: command.verify_tls,
        created_at,
        last_updated: work.at(),
    };
    row::put(&mut work.txn, at::registry(account, &command.registry), &registry)?;
    reach::forget(work, account, &command.registry)?;
    Ok(Response::Registry(Box::new(registry)))
}

fn check(command: &PutRegistry) -> Result<()> {
    let texts = [&command.registry, &command.name, &command.user];
    if texts.iter().any(|text| text.len() > REGISTRY_BYTES_MAX) {
        return reject(RejectionCode::Limit, message::registry_field_too_long(&REGISTRY_BYTES_MAX));
    }
    if command.sealed_password.as_ref().is_some_and(|sealed| sealed.len() > SEALED_BYTES_MAX) {
        return reject(
            RejectionCode::Limit,
            message::registry_password_too_long(&SEALED_BYTES_MAX),
        );
    }
    Ok(())
}

pub(crate) fn delete(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    registry: &str,
) -> Result<Response> {
    let Some(deleted) = row::get::<Registry>(&work.txn, at::registry(account, registry))? else {
        return reject(RejectionCode::RegistryNotFound, message::registry_not_found());
    };
    row::delete(&mut work.txn, at::registry(account, registry))?;
    reach::forget(work, account, registry)?;
    subscription::registry_deleted(work, &deleted)?;
    Ok(Response::Done)
}

pub fn get(view: &dyn View, account: &AccountName, registry: &str) -> Read<Option<Registry>> {
    row::get(view, at::registry(account, registry))
}

/// Returns an account's entries, sorted by registry.
pub fn list(view: &dyn View, account: &AccountName) -> Read<Vec<Registry>> {
    row::all(view, &at::registries(account))
}

/// Returns the entry that best matches `host/repository`.
pub fn fitting(
    view: &dyn View,
    account: &AccountName,
    host: &str,
    repository: &str,
) -> Read<Option<Registry>> {
    let entries = list(view, account)?;
    Ok(best_fit(&entries, host, repository).cloned())
}
