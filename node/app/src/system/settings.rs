//! This node's settings, for operators without shell access. Only the log filter can be changed
//! through the API.

use crate::Context;
use crate::error::AppError;
use crate::handler::Handlers;
use crate::identity::Identity;
use crate::system::logging;
use crate::system::logging::{LogChange, current, service_filter};
use kedge_api::anchore::settings::{
    ConfigurationSource, DeleteConfiguration, GetConfiguration, GetConfigurationSchema,
    ListConfigurations, LoggingLevel, Operations, PatchConfiguration, PutConfiguration,
    SetNewLogLevel, SystemConfiguration, SystemConfigurationList, SystemConfigurationPut,
};
use kedge_model::permission::Permission;
use serde_json::{Map, Value, json};

/// The only setting that can be changed at run time.
const LOG_FILTER: &str = "log.filter";

const READ_ONLY_REASON: &str = "must be changed in each node's configuration file or with its KEDGE_ environment variable, \
     and takes effect after a restart";

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(list_configurations)
        .add(patch_configuration)
        .add(get_configuration_schema)
        .add(get_configuration)
        .add(put_configuration)
        .add(delete_configuration)
        .add(set_new_log_level)
}

struct Setting {
    /// The full key, such as `log.filter`.
    key: String,
    /// Empty for a top-level setting.
    section: String,
    /// `null` for a secret.
    value: Value,
    is_secret: bool,
    is_editable: bool,
}

/// Returns true if the name indicates a secret, as opposed to the path of a secret.
fn is_secret(name: &str) -> bool {
    let is_path = name.ends_with("_file") || name.ends_with("_path");
    let words = ["password", "passphrase", "secret", "token", "credential"];
    !is_path && words.iter().any(|word| name.contains(word))
}

/// Adds the settings of a section and its subsections. Tables inside arrays count as values.
fn collect(section: &str, table: &Map<String, Value>, found: &mut Vec<Setting>) {
    for (name, value) in table {
        let key = if section.is_empty() { name.clone() } else { format!("{section}.{name}") };
        if let Value::Object(inner) = value {
            collect(&key, inner, found);
            continue;
        }
        let is_secret = is_secret(name);
        found.push(Setting {
            is_editable: key == LOG_FILTER,
            section: section.to_owned(),
            value: if is_secret { Value::Null } else { value.clone() },
            is_secret,
            key,
        });
    }
}

/// Parses a configuration file. The result is sorted by key.
fn parse_settings(text: &str) -> Result<Vec<Setting>, AppError> {
    let invalid = |error: toml::de::Error| AppError::internal(format!("settings: {error}"));
    let table: Map<String, Value> = toml::from_str(text).map_err(invalid)?;
    let mut found = Vec::new();
    collect("", &table, &mut found);
    found.sort_by(|one, other| one.key.cmp(&other.key));
    Ok(found)
}

fn list_settings(cx: &Context, caller: &Identity) -> Result<Vec<Setting>, AppError> {
    cx.allow_system(caller, Permission::GetSystemConfig)?;
    let mut settings = parse_settings(&cx.options().settings)?;
    let filter = current().filter;
    for setting in settings.iter_mut().filter(|it| it.is_editable && !filter.is_empty()) {
        setting.value = json!(filter);
    }
    Ok(settings)
}

fn get_setting(cx: &Context, caller: &Identity, key: &str) -> Result<Setting, AppError> {
    let found = list_settings(cx, caller)?.into_iter().find(|setting| setting.key == key);
    found.ok_or_else(|| {
        AppError::not_found("setting_not_found", format!("setting '{key}' not found"))
    })
}

/// Applies the changes if all keys are editable. A missing value restores the configured value.
async fn change_settings(
    cx: &Context,
    caller: &Identity,
    changes: &[(String, Option<Value>)],
) -> Result<(), AppError> {
    cx.allow_system(caller, Permission::UpdateSystemConfig)?;
    for (key, _) in changes {
        if !get_setting(cx, caller, key)?.is_editable {
            return Err(AppError::invalid(format!("'{key}' {READ_ONLY_REASON}")));
        }
    }
    for (key, value) in changes {
        let filter = match value {
            None | Some(Value::Null) => None,
            Some(Value::String(filter)) => Some(filter.clone()),
            Some(_) => return Err(AppError::invalid(format!("'{key}' must be a string"))),
        };
        logging::set_log_filter(cx, caller, None, LogChange { filter, minutes: 0 }).await?;
    }
    Ok(())
}

/// Joins a list into one string, because generated clients decode a string in a list as two types
/// at once.
fn flatten_value(value: Value) -> Value {
    match value {
        // A secret is returned as an empty string.
        Value::Null => json!(""),
        Value::Array(items) => {
            let text = |item: &Value| item.as_str().map_or_else(|| item.to_string(), str::to_owned);
            json!(items.iter().map(text).collect::<Vec<_>>().join(","))
        }
        Value::Bool(_) | Value::Number(_) | Value::String(_) | Value::Object(_) => value,
    }
}

fn api_configuration(setting: Setting) -> SystemConfiguration {
    let is_editable = setting.is_editable;
    SystemConfiguration {
        key: setting.key,
        value: flatten_value(setting.value),
        category: setting.section,
        source: if is_editable {
            ConfigurationSource::Api
        } else {
            ConfigurationSource::ConfigFile
        },
        is_editable,
        editable_reason: (!is_editable).then(|| format!("this setting {READ_ONLY_REASON}")),
        requires_system_restart: !is_editable,
        is_secret: setting.is_secret,
    }
}

fn configuration_list(
    cx: &Context,
    caller: &Identity,
) -> Result<SystemConfigurationList, AppError> {
    let settings = list_settings(cx, caller)?;
    Ok(SystemConfigurationList { items: settings.into_iter().map(api_configuration).collect() })
}

async fn list_configurations(
    cx: &Context,
    caller: &Identity,
    _: ListConfigurations,
) -> Result<SystemConfigurationList, AppError> {
    configuration_list(cx, caller)
}

async fn patch_configuration(
    cx: &Context,
    caller: &Identity,
    PatchConfiguration { body }: PatchConfiguration,
) -> Result<SystemConfigurationList, AppError> {
    let changes: Vec<_> =
        body.into_iter().map(|SystemConfigurationPut { key, value }| (key, Some(value))).collect();
    change_settings(cx, caller, &changes).await?;
    configuration_list(cx, caller)
}

async fn get_configuration_schema(
    cx: &Context,
    caller: &Identity,
    _: GetConfigurationSchema,
) -> Result<Value, AppError> {
    let property = |setting: Setting| {
        let kind = match setting.value {
            Value::Bool(_) => "boolean",
            Value::Number(_) => "number",
            Value::Null | Value::String(_) | Value::Array(_) | Value::Object(_) => "string",
        };
        (setting.key, json!({"type": kind, "readOnly": !setting.is_editable}))
    };
    let settings = list_settings(cx, caller)?;
    let properties: Map<String, Value> = settings.into_iter().map(property).collect();
    Ok(json!({
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "type": "object",
        "properties": properties,
    }))
}

async fn get_configuration(
    cx: &Context,
    caller: &Identity,
    GetConfiguration { config_key: key }: GetConfiguration,
) -> Result<SystemConfiguration, AppError> {
    get_setting(cx, caller, &key).map(api_configuration)
}

async fn put_configuration(
    cx: &Context,
    caller: &Identity,
    PutConfiguration { config_key: key, body }: PutConfiguration,
) -> Result<SystemConfiguration, AppError> {
    let SystemConfigurationPut { key: body_key, value } = body;
    if body_key != key {
        let text = format!("'key' must match the key in the path, '{key}'");
        return Err(AppError::Malformed(text));
    }
    change_settings(cx, caller, &[(body_key, Some(value))]).await?;
    get_setting(cx, caller, &key).map(api_configuration)
}

async fn delete_configuration(
    cx: &Context,
    caller: &Identity,
    DeleteConfiguration { config_key: key }: DeleteConfiguration,
) -> Result<(), AppError> {
    change_settings(cx, caller, &[(key, None)]).await
}

async fn set_new_log_level(
    cx: &Context,
    caller: &Identity,
    SetNewLogLevel { body }: SetNewLogLevel,
) -> Result<Vec<LoggingLevel>, AppError> {
    let LoggingLevel { service_name, logging_level } = &body;
    let filter = service_filter(service_name, logging_level)?;
    logging::set_log_filter(cx, caller, None, LogChange { filter, minutes: 0 }).await?;
    Ok(vec![body])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_are_read_with_their_sections_and_without_secrets() {
        let text = "listen = \"a:1\"\n[log]\nfilter = \"info\"\n[work.feeds]\ninterval_hours = 6\n\
                    token = \"canary\"\nsecret_file = \"/f\"\nkeys = [\"a\"]\n";
        let settings = parse_settings(text).unwrap();
        let pairs: Vec<(&str, Value)> =
            settings.iter().map(|it| (it.key.as_str(), it.value.clone())).collect();
        assert_eq!(
            pairs,
            [
                ("listen", json!("a:1")),
                ("log.filter", json!("info")),
                ("work.feeds.interval_hours", json!(6)),
                ("work.feeds.keys", json!(["a"])),
                ("work.feeds.secret_file", json!("/f")),
                ("work.feeds.token", Value::Null),
            ]
        );
        assert_eq!(settings[1].section, "log");
        let editable: Vec<_> = settings.iter().filter(|it| it.is_editable).collect();
        assert_eq!(editable.len(), 1);
        assert!(parse_settings("not toml").is_err() && parse_settings("").unwrap().is_empty());
    }

    #[test]
    fn lists_and_secrets_become_strings() {
        for (value, expect) in [
            (json!(null), json!("")),
            (json!(["a", "b"]), json!("a,b")),
            (json!([1, 2]), json!("1,2")),
            (json!([]), json!("")),
            (json!(true), json!(true)),
        ] {
            assert_eq!(flatten_value(value), expect);
        }
    }
}
