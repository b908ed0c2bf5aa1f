//! Settings of the node that answers, and what it logs.

use crate::Context;
use crate::error::AppError;
use crate::handler::Handlers;
use crate::identity::Identity;
use crate::system::settings;
use crate::system::settings::{ELSEWHERE, Setting};
use kedge_api::anchore::settings::{
    ConfigurationSource, DeleteConfiguration, GetConfiguration, GetConfigurationSchema,
    ListConfigurations, LoggingLevel, Operations, PatchConfiguration, PutConfiguration,
    SetNewLogLevel, SystemConfiguration, SystemConfigurationList, SystemConfigurationPut,
};
use serde_json::{Map, Value, json};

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

/// A value as generated clients can read it: in a list they take each text for two things at once.
fn readable(value: Value) -> Value {
    match value {
        // A secret is an empty text.
        Value::Null => json!(""),
        Value::Array(items) => {
            let text = |item: &Value| item.as_str().map_or_else(|| item.to_string(), str::to_owned);
            json!(items.iter().map(text).collect::<Vec<_>>().join(","))
        }
        Value::Bool(_) | Value::Number(_) | Value::String(_) | Value::Object(_) => value,
    }
}

fn configuration(setting: Setting) -> SystemConfiguration {
    let is_editable = setting.is_editable;
    SystemConfiguration {
        key: setting.key,
        value: readable(setting.value),
        category: setting.section,
        source: if is_editable {
            ConfigurationSource::Api
        } else {
            ConfigurationSource::ConfigFile
        },
        is_editable,
        editable_reason: (!is_editable).then(|| format!("this setting {ELSEWHERE}")),
        requires_system_restart: !is_editable,
        is_secret: setting.is_secret,
    }
}

fn list(cx: &Context, caller: &Identity) -> Result<SystemConfigurationList, AppError> {
    let settings = settings::list_settings(cx, caller)?;
    Ok(SystemConfigurationList { items: settings.into_iter().map(configuration).collect() })
}

async fn list_configurations(
    cx: &Context,
    caller: &Identity,
    _: ListConfigurations,
) -> Result<SystemConfigurationList, AppError> {
    list(cx, caller)
}

async fn patch_configuration(
    cx: &Context,
    caller: &Identity,
    PatchConfiguration { body }: PatchConfiguration,
) -> Result<SystemConfigurationList, AppError> {
    let changes: Vec<_> =
        body.into_iter().map(|SystemConfigurationPut { key, value }| (key, Some(value))).collect();
    settings::change_settings(cx, caller, &changes).await?;
    list(cx, caller)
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
    let settings = settings::list_settings(cx, caller)?;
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
    Ok(configuration(settings::get_setting(cx, caller, &key)?))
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
    settings::change_settings(cx, caller, &[(body_key, Some(value))]).await?;
    Ok(configuration(settings::get_setting(cx, caller, &key)?))
}

async fn delete_configuration(
    cx: &Context,
    caller: &Identity,
    DeleteConfiguration { config_key: key }: DeleteConfiguration,
) -> Result<(), AppError> {
    settings::change_settings(cx, caller, &[(key, None)]).await?;
    Ok(())
}

async fn set_new_log_level(
    cx: &Context,
    caller: &Identity,
    SetNewLogLevel { body }: SetNewLogLevel,
) -> Result<Vec<LoggingLevel>, AppError> {
    let LoggingLevel { service_name, logging_level } = &body;
    settings::set_service_log(cx, caller, service_name, logging_level).await?;
    Ok(vec![body])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_plain() {
        for (value, expect) in [
            (json!(null), json!("")),
            (json!(["a", "b"]), json!("a,b")),
            (json!([1, 2]), json!("1,2")),
            (json!([]), json!("")),
            (json!(true), json!(true)),
        ] {
            assert_eq!(readable(value), expect);
        }
    }
}
