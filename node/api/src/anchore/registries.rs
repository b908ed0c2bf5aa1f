//! Registries and their credentials. Responses are lists, even for a single registry.

use crate::anchore::users::Secret;
use crate::query::flag;
use crate::routes::Access::InAccount;
use crate::routes::ApiFamily;
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

// `{registry}` may contain slashes and an asterisk.
operations! {
    ApiFamily::Anchore;

    /// List registries
    ListRegistries: GET "/v2/registries", InAccount(Permission::ListRegistries)
        => Vec<RegistryConfiguration>;

    /// Add a registry
    CreateRegistry: POST "/v2/registries", InAccount(Permission::CreateRegistry),
        query: ValidateQuery, body: RegistryConfigurationRequest => Vec<RegistryConfiguration>;

    /// Get a registry
    GetRegistry: GET "/v2/registries/{registry}", InAccount(Permission::GetRegistry),
        path(registry: String) => Vec<RegistryConfiguration>,
        .tail();

    /// Replace a registry's configuration
    UpdateRegistry: PUT "/v2/registries/{registry}", InAccount(Permission::UpdateRegistry),
        path(registry: String), query: ValidateQuery, body: RegistryConfigurationRequest
        => Vec<RegistryConfiguration>,
        .tail();

    /// Delete a registry, but not its images
    DeleteRegistry: DELETE "/v2/registries/{registry}", InAccount(Permission::DeleteRegistry),
        path(registry: String),
        .status(204).tail();
}

/// A registry configuration, without the password.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct RegistryConfiguration {
    /// Host and port, optionally with a repository or a repository prefix followed by `*`.
    pub registry: String,
    /// Display name.
    pub registry_name: String,
    /// Username. Empty for anonymous access.
    pub registry_user: String,
    /// `docker_v2`, `awsecr`, `acr` or `gcr`.
    pub registry_type: String,
    /// Whether TLS certificates are verified.
    pub registry_verify: bool,
    pub account_name: String,
    pub created_at: Timestamp,
    pub last_updated: Timestamp,
    /// Additional trusted CA certificates (PEM).
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub registry_cacert: String,
    /// Token servers that may receive the credentials.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub registry_token_hosts: Vec<String>,
    /// Mirrors that are tried before the registry.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub registry_mirrors: Vec<String>,
    /// Proxy used to connect to the registry.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub registry_proxy: String,
    /// Reason why the credentials do not work. Omitted if there is no known problem.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub registry_problem: Option<RegistryProblem>,
    /// Pull rate limit for the credentials, as last seen by the responding node. Omitted if the
    /// registry has reported none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub registry_pull_budget: Option<RegistryPullBudget>,
    /// The responding node's latest connection check. Omitted if the node has not checked the
    /// registry since its last change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub registry_check: Option<RegistryCheck>,
}

/// The result of connecting and logging in to a registry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct RegistryCheck {
    pub checked_at: Timestamp,
    /// Whether the connection uses plain HTTP. Omitted if the check failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plain_http: Option<bool>,
    /// The error message. Omitted if the check passed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<String>,
}

/// A registry's pull rate limit for a set of credentials.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct RegistryPullBudget {
    /// Number of pulls allowed per window.
    pub limit: u32,
    /// Number of pulls remaining.
    pub remaining: u32,
    /// Window length in seconds, or 0 if the registry does not report it.
    pub window_s: u32,
}

/// A problem with a registry's credentials.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct RegistryProblem {
    /// Stable error code.
    pub code: String,
    pub message: String,
    /// Time at which the problem began.
    pub since: Timestamp,
}

/// Request to add or replace a registry.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct RegistryConfigurationRequest {
    /// Host and port, optionally with a repository or a repository prefix followed by `*`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub registry: Option<String>,
    /// Display name (default: the value of `registry`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub registry_name: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub registry_user: Option<String>,
    /// Password. Never returned in responses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(value_type = Option<String>, format = Password))]
    pub registry_pass: Option<Secret>,
    /// `docker_v2`, `awsecr`, `acr` or `gcr`. Inferred from the address if omitted or `auto`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub registry_type: Option<String>,
    /// Verify TLS certificates (default: true).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub registry_verify: Option<bool>,
    /// Additional trusted CA certificates (PEM). Empty for none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub registry_cacert: Option<String>,
    /// Token servers (`HOST[:PORT]`), other than the registry itself, that may receive the
    /// credentials.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub registry_token_hosts: Option<Vec<String>>,
    /// Mirrors (`HOST[:PORT][/PATH]`) to try before the registry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub registry_mirrors: Option<Vec<String>>,
    /// Proxy (`http://HOST:PORT`) used to connect to the registry. Empty for none. The proxy's
    /// credentials are taken from the registry entry `HOST:PORT`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub registry_proxy: Option<String>,
}

/// Query for adding or replacing a registry.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct ValidateQuery {
    /// Test the credentials before storing them (default: true).
    #[serde(default, deserialize_with = "flag")]
    pub validate: Option<bool>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn registry_password_is_never_printed_or_returned() {
        let body = r#"{"registry":"q.io","registry_user":"bob","registry_pass":"canary-8",
            "registry_type":"docker_v2","registry_verify":true,"registry_name":"office"}"#;
        let request: RegistryConfigurationRequest = serde_json::from_str(body).unwrap();
        assert!(!format!("{request:?}").contains("canary-8"));
        // The response type has no password field, so the request body does not parse as a
        // response.
        assert!(serde_json::from_str::<RegistryConfiguration>(body).is_err());
    }
}
