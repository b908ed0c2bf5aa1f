//! Checks the credentials of each stored registry, and renews short-lived tokens halfway through
//! their lifetime.
//!
//! A failure of the registry is recorded on the registry, for its account. It does not fail the task.

use crate::registries::health::{self, Check};
use crate::registries::lookup::Registries;
use crate::registries::{credentials, passes};
use crate::runtime::fault::Fault;
use crate::runtime::shared::Shared;
use kedge_model::registry::Registry;
use kedge_model::tokens::AccountName;
use kedge_state::row::StateError;
use kedge_state::{account, registry};
use std::fmt;

/// Identifies a stored registry.
pub(super) struct RegistryId {
    account: AccountName,
    registry: String,
}

impl RegistryId {
    fn of(entry: Registry) -> Self {
        Self { account: entry.account, registry: entry.registry }
    }

    /// Returns the registry with its account's key, or `None` if it was deleted.
    fn read(&self, shared: &Shared) -> Result<Option<(Registry, Vec<u8>)>, StateError> {
        shared.handle.read(|view| {
            let entry = registry::get(view, &self.account, &self.registry)?;
            let data_key = account::get(view, &self.account)?.map(|account| account.data_key);
            Ok(entry.zip(data_key))
        })
    }
}

impl fmt::Display for RegistryId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} ({})", self.registry, self.account)
    }
}

/// Returns the registries to check, and forgets the checks of deleted registries.
pub(super) fn checked_registries(registries: &Registries) -> Result<Vec<RegistryId>, Fault> {
    let shared = &registries.shared;
    if !shared.options.registries.check_logins {
        return Ok(Vec::new());
    }

    let entries = health::entries(shared)?;
    registries.health().retain(&entries);
    registries.health().publish(&shared.metrics);
    Ok(entries.into_iter().map(RegistryId::of).collect())
}

pub(super) async fn check(registries: &Registries, id: &RegistryId) -> Result<u64, Fault> {
    let shared = &registries.shared;
    let Some((entry, data_key)) = id.read(shared)? else { return Ok(0) };
    let is_leader = shared.handle.is_leader();

    let mut result = try_login(shared, &entry, &data_key).await;
    let is_refused = result.as_ref().is_err_and(|fault| fault.code == "registry_auth_failed");
    if is_leader && is_refused && matches!(passes::renew(shared, &entry, true).await, Ok(true)) {
        result = try_login(shared, &entry, &data_key).await;
    }

    let failure = result.as_ref().err();
    let was_up = registries.health().get(&entry).is_none_or(|check| check.plain_http.is_ok());
    if was_up && let Some(fault) = failure {
        tracing::warn!(
            account = id.account.0,
            registry = id.registry,
            code = fault.code,
            error = fault.message,
            "registry check failed"
        );
    }

    // Only the leader records results. A token that could not be renewed still works for a
    // while, so a successful check with that token does not clear the recorded renewal failure.
    let is_lasting = !passes::is_renewed(&entry) || passes::is_fresh(shared, &entry)?;
    if is_leader && (failure.is_some() || is_lasting) {
        health::record_result(shared, &entry, failure).await;
    }

    let plain_http = result.map_err(|fault| fault.message);
    let check = Check { at: shared.now(), revision: entry.last_updated, plain_http };
    registries.health().insert(&entry, check);
    registries.health().publish(&shared.metrics);
    Ok(1)
}

/// Returns true if the registry uses plain HTTP.
async fn try_login(shared: &Shared, entry: &Registry, data_key: &[u8]) -> Result<bool, Fault> {
    let endpoint = credentials::of_entry(shared, entry, data_key).await?;
    shared.registry.ping(&endpoint).await?;
    Ok(shared.registry.is_plain_http(&endpoint).await?)
}

/// Returns the registries that use short-lived tokens.
pub(super) fn renewed_registries(shared: &Shared) -> Result<Vec<RegistryId>, Fault> {
    let entries = health::entries(shared)?.into_iter();
    Ok(entries.filter(passes::is_renewed).map(RegistryId::of).collect())
}

/// Returns 1 if the token was renewed.
pub(super) async fn renew(shared: &Shared, id: &RegistryId) -> Result<u64, Fault> {
    let Some((entry, _)) = id.read(shared)? else { return Ok(0) };

    match passes::renew(shared, &entry, false).await {
        Ok(false) => Ok(0),
        Ok(true) => {
            health::record_result(shared, &entry, None).await;
            Ok(1)
        }
        // Report the failure now, while half of the token's lifetime is left to fix it.
        Err(error) => {
            health::record_result(shared, &entry, Some(&Fault::from(error))).await;
            Ok(0)
        }
    }
}
