//! Reserves the last pulls of a rate-limited registry for users and push notifications. The
//! registry counts the pulls of all nodes, so it is queried for the remaining number each time.

use super::Watches;
use crate::runtime::fault::Fault;
use kedge_artifact::reference::Reference;
use kedge_registry::{Budget, Endpoint};

impl Watches {
    /// Fails if the registry's pull budget is low.
    pub(super) async fn check_pull_budget(
        &self,
        endpoint: &Endpoint,
        reference: &Reference,
    ) -> Result<(), Fault> {
        let budget = self.shared.registry.budget_now(endpoint, reference).await?;
        let Some(budget) = budget.filter(Budget::is_low) else { return Ok(()) };
        let registry = &endpoint.host;
        let text = format!(
            "registry {registry}: {budget}; new tags are deferred to reserve the remaining pulls"
        );
        Err(Fault::transient("pull_budget_low", 429, text))
    }
}
