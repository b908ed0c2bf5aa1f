//! The results of the latest checks of stored registry credentials.

use crate::metrics::Metrics;
use crate::runtime::fault::Fault;
use crate::runtime::shared::Shared;
use kedge_artifact::time::Timestamp;
use kedge_model::command::{Command, entities};
use kedge_model::image::Failure;
use kedge_model::reach;
use kedge_model::registry::Registry;
use kedge_state::row::StateError;
use kedge_state::{account, registry, version};
use parking_lot::Mutex;
use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

/// The latest check of one registry's credentials.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Check {
    pub at: Timestamp,
    /// `last_updated` of the entry that was checked.
    pub revision: Timestamp,
    /// Whether the registry uses plain HTTP, or the error message.
    pub plain_http: Result<bool, String>,
}

type Checks = BTreeMap<(String, String), Check>;

/// The latest checks, by account and registry. Clones share the data.
#[derive(Debug, Clone, Default)]
pub struct RegistryHealth(Arc<Mutex<Checks>>);

impl RegistryHealth {
    /// Returns the latest check, or `None` if the entry was not checked since its last change.
    #[must_use]
    pub fn get(&self, entry: &Registry) -> Option<Check> {
        let checks = self.0.lock();
        let check = checks.get(&(entry.account.0.clone(), entry.registry.clone()));
        check.filter(|check| check.revision == entry.last_updated).cloned()
    }

    pub(crate) fn insert(&self, entry: &Registry, check: Check) {
        self.0.lock().insert((entry.account.0.clone(), entry.registry.clone()), check);
    }

    /// Forgets the checks of other registries than `entries`.
    pub(crate) fn retain(&self, entries: &[Registry]) {
        let current: HashSet<(&str, &str)> = entries
            .iter()
            .map(|entry| (entry.account.0.as_str(), entry.registry.as_str()))
            .collect();
        self.0.lock().retain(|(account, registry), _| current.contains(&(account, registry)));
    }

    /// Sets the numbers of registries that are up and down.
    pub(crate) fn publish(&self, metrics: &Metrics) {
        let checks = self.0.lock();
        let up_count = checks.values().filter(|check| check.plain_http.is_ok()).count();
        metrics.registries(up_count, checks.len() - up_count);
    }
}

/// Returns every stored registry.
pub(crate) fn entries(shared: &Shared) -> Result<Vec<Registry>, StateError> {
    shared.handle.read(|view| {
        let mut entries = Vec::new();
        for account in account::list(view)? {
            entries.extend(registry::list(view, &account.name)?);
        }
        Ok(entries)
    })
}

/// Records whether a registry's credentials work, if that has changed. Transient failures are
/// ignored.
pub(crate) async fn record_result(shared: &Shared, entry: &Registry, fault: Option<&Fault>) {
    if fault.is_some_and(|fault| fault.transient) {
        return;
    }
    let read = shared.handle.read(|view| {
        let is_known = version::level(view)? >= reach::LEVEL;
        Ok::<_, StateError>((is_known, kedge_state::reach::trouble(view, entry)?))
    });
    let Ok((true, known)) = read else { return };
    let known = known.map(|trouble| trouble.failure.message);
    if known.as_deref() == fault.map(|fault| fault.message.as_str()) {
        return;
    }
    let failure =
        fault.map(|fault| Failure { code: fault.code.clone(), message: fault.message.clone() });
    let change = reach::Change::Tried {
        account: entry.account.clone(),
        registry: entry.registry.clone(),
        of: entry.last_updated,
        failure,
    };
    let command = Command::Entity(Box::new(entities::Change::Reach(change)));
    if let Err(error) = shared.propose(command).await {
        tracing::debug!(registry = entry.registry, %error, "failed to store registry check result");
    }
}
