//! Settings and log levels of the responding node.

use crate::routes::Access::InSystem;
use crate::routes::{ApiFamily, Reads};
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
use serde_json::Value;
#[cfg(test)]
use utoipa::ToSchema;

operations! {
    ApiFamily::Anchore;

    /// List this node's settings
    ListConfigurations: GET "/v2/system/configurations", InSystem(Permission::GetSystemConfig)
        => SystemConfigurationList,
        .reads(Reads::Node);

    /// Update multiple settings atomically
    PatchConfiguration: PATCH "/v2/system/configurations", InSystem(Permission::UpdateSystemConfig),
        body: Vec<SystemConfigurationPut> => SystemConfigurationList;

    /// Get the JSON schema of the settings
    GetConfigurationSchema: GET "/v2/system/configurations/schema",
        InSystem(Permission::GetSystemConfig) => Value,
        .reads(Reads::Node);

    /// Get a setting
    GetConfiguration: GET "/v2/system/configurations/{config_key}",
        InSystem(Permission::GetSystemConfig),
        path(config_key: String) => SystemConfiguration,
        .reads(Reads::Node);

    /// Update a setting
    PutConfiguration: PUT "/v2/system/configurations/{config_key}",
        InSystem(Permission::UpdateSystemConfig),
        path(config_key: String), body: SystemConfigurationPut => SystemConfiguration;

    /// Reset a setting to its value in the configuration file
    DeleteConfiguration: DELETE "/v2/system/configurations/{config_key}",
        InSystem(Permission::UpdateSystemConfig),
        path(config_key: String),
        .status(204);

    /// Set the log level on all nodes until they restart
    SetNewLogLevel: POST "/v2/system/logging", InSystem(Permission::UpdateLoggingLevel),
        body: LoggingLevel => Vec<LoggingLevel>;
}

/// All settings.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct SystemConfigurationList {
    /// Settings, sorted by key.
    pub items: Vec<SystemConfiguration>,
}

/// Source of a setting's value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum ConfigurationSource {
    /// Set through the API. Lasts until the node restarts.
    Api,
    /// Set in the node's configuration file, environment or flags.
    ConfigFile,
}

/// A setting.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct SystemConfiguration {
    /// Dotted key in the configuration file, such as `work.feeds.mirror`.
    pub key: String,
    #[cfg_attr(test, schema(value_type = ConfigurationValue))]
    pub value: Value,
    /// Configuration section.
    pub category: String,
    pub source: ConfigurationSource,
    /// Whether the setting can be changed through the API.
    pub is_editable: bool,
    /// Why the setting cannot be changed through the API, and how to change it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub editable_reason: Option<String>,
    /// Whether a change requires a restart.
    pub requires_system_restart: bool,
    /// Whether the value is hidden because it is a secret.
    pub is_secret: bool,
}

/// A string, number, boolean or list of strings.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(untagged)]
pub enum ConfigurationValue {
    Text(String),
    Number(f64),
    Flag(bool),
    List(Vec<String>),
}

/// A setting and its new value.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct SystemConfigurationPut {
    pub key: String,
    #[cfg_attr(test, schema(value_type = ConfigurationValue))]
    pub value: Value,
}

/// The log level of a service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct LoggingLevel {
    /// `all`, `analyzer`, `api`, `catalog`, `notifications`, `reports`, `reports_worker`, `simplequeue` or
    /// `policy_engine`.
    pub service_name: String,
    /// `default`, `trace`, `debug`, `info`, `warning`, `error` or `critical`.
    pub logging_level: String,
}
