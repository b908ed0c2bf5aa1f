//! Checks all stored registry credentials, and records the results for the API and metrics.

use crate::limits::REGISTRY_CHECK_INTERVAL;
use crate::registries::health::{self, Check};
use crate::registries::{credentials, passes};
use crate::runtime::fault::Fault;
use crate::runtime::periodic::{RunsOn, Task};
use crate::runtime::shared::Shared;
use crate::services::Services;
use kedge_model::registry::Registry;
use std::collections::BTreeMap;
use std::sync::Arc;

pub(super) const TASK: Task<Services> = Task {
    name: "check_registries",
    interval: REGISTRY_CHECK_INTERVAL,
    // Each node may have a different network route to a registry.
    runs_on: RunsOn::AllNodes,
    is_eager: false,
    failure: "failed to check registries",
    run: |services| Box::pin(check(services)),
};

/// Returns true if the registry uses plain HTTP.
async fn try_login(shared: &Shared, entry: &Registry, data_key: &[u8]) -> Result<bool, Fault> {
    let endpoint = credentials::of_entry(shared, entry, data_key).await?;
    shared.registry.ping(&endpoint).await?;
    Ok(shared.registry.is_plain_http(&endpoint).await?)
}

async fn check(services: Arc<Services>) -> Result<u64, Fault> {
    let (shared, health) = (&services.shared, services.registries.health());
    if !shared.options.registries.check_logins {
        return Ok(0);
    }
    let mut checks = BTreeMap::new();
    let (mut up, mut down) = (0, 0);
    for (entry, data_key) in health::entries(shared)? {
        let is_leader = shared.handle.is_leader();
        let mut result = try_login(shared, &entry, &data_key).await;
        let is_refused = result.as_ref().is_err_and(|fault| fault.code == "registry_auth_failed");
        if is_leader && is_refused && matches!(passes::renew(shared, &entry, true).await, Ok(true))
        {
            result = try_login(shared, &entry, &data_key).await;
        }
        let failure = result.as_ref().err();
        let key = (entry.account.0.clone(), entry.registry.clone());
        let before = health.get(&entry);
        if let (Some(fault), true) = (failure, before.is_none_or(|check| check.plain_http.is_ok()))
        {
            tracing::warn!(
                account = key.0,
                registry = key.1,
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
        match failure {
            None => up += 1,
            Some(_) => down += 1,
        }
        let plain_http = result.map_err(|fault| fault.message);
        checks.insert(key, Check { at: shared.now(), revision: entry.last_updated, plain_http });
    }
    health.replace(checks);
    shared.metrics.registries(up, down);
    Ok((up + down) as u64)
}
