//! Tests a registry connection step by step: name, connection, certificate, login, scope.

use crate::registries::credentials::{Candidate, CredentialError, StoredRegistry};
use crate::registries::health::Check;
use crate::registries::lookup::Registries;
use crate::registries::passes;
use crate::runtime::fault::Fault;
use kedge_artifact::reference::Reference;
use kedge_model::registry::{Registry, RegistryKind};
use kedge_registry::{Credential, Endpoint, Error, Step, StepName, StepResult};
use kedge_state::account;

impl Registries {
    /// Tests a stored registry and, given an image, whether the credentials may pull it. Registry
    /// failures are reported in the steps; an error means that the stored entry is unreadable.
    pub async fn try_stored(
        &self,
        entry: &Registry,
        image: Option<&Reference>,
    ) -> Result<Vec<Step>, Fault> {
        let owner = self.shared.handle.read(|view| account::get(view, &entry.account))?;
        let owner = owner.ok_or_else(|| CredentialError::NoAccount(entry.account.clone()))?;
        let stored = StoredRegistry::read(&self.shared, entry.clone(), owner.data_key)?;
        let endpoint = stored.endpoint(&self.shared)?;
        let steps = self.try_steps(&entry.account.0, entry.kind, endpoint, image).await;
        // An image that cannot be pulled does not mean that the credentials are invalid.
        let failed = steps.iter().find(|step| step.result == StepResult::Failed);
        let failed = failed.filter(|step| step.name != StepName::Scope);
        self.record_check(entry, failed.map(|step| step.text.clone())).await;
        Ok(steps)
    }

    /// Tests a registry that is not stored yet.
    pub async fn try_candidate(&self, candidate: &Candidate<'_>) -> Result<Vec<Step>, Fault> {
        let endpoint = candidate.endpoint(&self.shared)?;
        Ok(self.try_steps(&candidate.account.0, candidate.kind, endpoint, None).await)
    }

    /// Records the result of a check that this node has just made.
    pub async fn record_check(&self, entry: &Registry, failure: Option<String>) {
        let plain_http = match (failure, self.stored_endpoint(entry)) {
            (Some(message), _) | (None, Err(Fault { message, .. })) => Err(message),
            (None, Ok(endpoint)) => {
                let is_plain = self.shared.registry.is_plain_http(&endpoint).await;
                is_plain.map_err(|error| error.to_string())
            }
        };
        let check = Check { at: self.shared.now(), revision: entry.last_updated, plain_http };
        self.health().insert(entry, check);
    }

    async fn try_steps(
        &self,
        account: &str,
        kind: RegistryKind,
        endpoint: Endpoint,
        image: Option<&Reference>,
    ) -> Vec<Step> {
        let client = &self.shared.registry;
        let mut steps = client.try_connection(&endpoint).await;
        if steps.iter().all(|step| step.result != StepResult::Failed) {
            // Always obtain a new token, because a stored one would hide that its key was revoked.
            match passes::make(&self.shared, account, kind, &endpoint).await {
                Ok(made) => {
                    let credential = made.map(|pass| Credential::Basic {
                        username: pass.username,
                        password: pass.password,
                    });
                    let credential = credential.unwrap_or_else(|| endpoint.credential.clone());
                    let endpoint = Endpoint { credential, ..endpoint };
                    steps.push(self.log_in(&endpoint).await);
                    if steps.iter().all(|step| step.result != StepResult::Failed) {
                        steps.push(self.reach_image(&endpoint, image).await);
                    }
                }
                Err(error) => steps.push(Step::failed(StepName::Login, error.to_string())),
            }
        }
        for name in StepName::ALL.into_iter().skip(steps.len()) {
            steps.push(Step::skipped(name, "skipped because an earlier step failed"));
        }
        steps
    }

    async fn log_in(&self, endpoint: &Endpoint) -> Step {
        let is_anonymous = matches!(endpoint.credential, Credential::Anonymous);
        match self.shared.registry.ping(endpoint).await {
            Ok(()) if is_anonymous => {
                Step::skipped(StepName::Login, "no credentials are configured or required")
            }
            Ok(()) => {
                let anonymous = Endpoint { credential: Credential::Anonymous, ..endpoint.clone() };
                // Many registries allow anonymous access here and require credentials only for
                // pulls.
                if self.shared.registry.ping(&anonymous).await.is_ok() {
                    let text = "the registry allows anonymous access, so the credentials were not \
                         verified";
                    return Step::passed(StepName::Login, text);
                }
                Step::passed(StepName::Login, "accepted")
            }
            Err(Error::AuthFailed { .. }) if is_anonymous => Step::failed(
                StepName::Login,
                "the registry requires credentials, but none are configured",
            ),
            Err(error) => Step::failed(StepName::Login, error.to_string()),
        }
    }

    async fn reach_image(&self, endpoint: &Endpoint, image: Option<&Reference>) -> Step {
        let Some(image) = image else {
            return Step::skipped(
                StepName::Scope,
                "specify an image to test whether it can be pulled",
            );
        };
        match self.shared.registry.resolve(endpoint, image).await {
            Ok(found) => {
                if !endpoint.mirrors.is_empty() {
                    // A mirror may have responded, so query the registry for its pull budget. On
                    // failure, the budget is just missing or stale.
                    let _ = self.shared.registry.digest(endpoint, image).await;
                }
                let budget = self.shared.registry.budget(endpoint);
                let left = budget.map(|budget| format!("; {budget}")).unwrap_or_default();
                Step::passed(StepName::Scope, format!("{image} is {}{left}", found.digest))
            }
            Err(error) => Step::failed(StepName::Scope, error.to_string()),
        }
    }
}
