//! Setup help for each registry type, and step-by-step connection tests.

use crate::anchore::registries::RegistryConfigurationRequest;
use crate::routes::Access::InAccount;
use crate::routes::ApiFamily;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::ToSchema;

operations! {
    ApiFamily::Kedge;

    /// List registry types and the settings that each requires
    ListRegistryTypes: GET "/kedge/v1/registries/types", InAccount(Permission::ListRegistries)
        => Vec<RegistryTypeHelp>;

    /// Test a registry's name resolution, connection, certificate, login and scope
    TestRegistry: POST "/kedge/v1/registries/test", InAccount(Permission::GetRegistry),
        body: RegistryTestRequest => Vec<RegistryStep>;

    /// Test the settings of a new registry without storing them
    PreviewRegistry: POST "/kedge/v1/registries/preview", InAccount(Permission::CreateRegistry),
        body: RegistryConfigurationRequest => Vec<RegistryStep>;
}

/// Setup help for one registry type.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct RegistryTypeHelp {
    /// Display name.
    pub title: String,
    /// Value to use for `registry_type`.
    pub registry_type: String,
    /// Example registry address.
    pub registry: String,
    /// Describes the username to enter.
    pub username: String,
    /// Describes the password to enter.
    pub password: String,
}

/// Request to test a registry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct RegistryTestRequest {
    /// The registry, as it was added.
    pub registry: String,
    /// An image (`REPOSITORY:TAG`) with which to test pull access.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
}

/// The result of one test step.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct RegistryStep {
    /// `name`, `connection`, `certificate`, `login` or `scope`.
    pub step: String,
    /// `passed`, `failed` or `skipped`.
    pub result: String,
    /// Details of the result or failure.
    pub message: String,
}
