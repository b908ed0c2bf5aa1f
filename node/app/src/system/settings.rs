//! Settings of this node, for who wants to see them without a shell. They are changed where they are
//! written; only what is logged can be changed while nodes run.

pub(crate) mod anchore;

use crate::Context;
use crate::error::AppError;
use crate::identity::Identity;
use crate::system::logging;
use crate::system::logging::{LogChange, current, filter_of_service};
use kedge_model::permission::Permission;
use serde_json::{Map, Value, json};

/// The one setting that can be changed here.
const LOG_FILTER: &str = "log.filter";

/// A setting.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Setting {
    /// Key with the sections before it.
    pub key: String,
    /// Its section; empty for those before the first.
    pub section: String,
    /// Its value; `null` for a secret.
    pub value: Value,
    /// Whether the value is left out.
    pub is_secret: bool,
    /// Whether it can be changed while nodes run.
    pub is_editable: bool,
}

/// Whether a name says that the value itself is a secret, and not the place of one.
fn is_secret(name: &str) -> bool {
    let is_place = name.ends_with("_file") || name.ends_with("_path");
    let words = ["password", "passphrase", "secret", "token", "credential"];
    !is_place && words.iter().any(|word| name.contains(word))
}

/// Adds the settings of a section and of those in it. Tables without a name of their own are values.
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

/// Reads settings from the text of a settings file.
fn read(text: &str) -> Result<Vec<Setting>, AppError> {
    let broken = |error: toml::de::Error| AppError::internal(format!("settings: {error}"));
    let table: Map<String, Value> = toml::from_str(text).map_err(broken)?;
    let mut found = Vec::new();
    collect("", &table, &mut found);
    found.sort_by(|one, other| one.key.cmp(&other.key));
    Ok(found)
}

/// All settings of this node, by key.
///
/// # Errors
/// 403.
pub(crate) fn list_settings(cx: &Context, caller: &Identity) -> Result<Vec<Setting>, AppError> {
    cx.allow_system(caller, Permission::GetSystemConfig)?;
    let mut settings = read(&cx.options().settings)?;
    let filter = current().filter;
    for setting in settings.iter_mut().filter(|it| it.is_editable && !filter.is_empty()) {
        setting.value = json!(filter);
    }
    Ok(settings)
}

/// One setting.
///
/// # Errors
/// 403, 404.
pub(crate) fn get_setting(cx: &Context, caller: &Identity, key: &str) -> Result<Setting, AppError> {
    let found = list_settings(cx, caller)?.into_iter().find(|setting| setting.key == key);
    found.ok_or_else(|| {
        AppError::not_found("setting_not_found", format!("setting '{key}' not found"))
    })
}

/// Changes settings, all or none; without a value one is again what the settings file says.
///
/// # Errors
/// 400 for one that is changed elsewhere, 403, 404.
pub(crate) async fn change_settings(
    cx: &Context,
    caller: &Identity,
    changes: &[(String, Option<Value>)],
) -> Result<(), AppError> {
    cx.allow_system(caller, Permission::UpdateSystemConfig)?;
    for (key, _) in changes {
        if !get_setting(cx, caller, key)?.is_editable {
            return Err(AppError::invalid(format!("'{key}' {ELSEWHERE}")));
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

/// Changes what a service of the contract logs, on all nodes.
///
/// # Errors
/// 400 for an unknown service or level, 403.
pub(crate) async fn set_service_log(
    cx: &Context,
    caller: &Identity,
    service: &str,
    level: &str,
) -> Result<(), AppError> {
    let filter = filter_of_service(service, level)?;
    logging::set_log_filter(cx, caller, None, LogChange { filter, minutes: 0 }).await?;
    Ok(())
}

/// What is said of settings that are changed elsewhere.
pub(crate) const ELSEWHERE: &str = "must be changed in each node's configuration file or with its KEDGE_ environment variable, \
     and takes effect after a restart";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_are_read_with_their_sections_and_without_secrets() {
        let text = "listen = \"a:1\"\n[log]\nfilter = \"info\"\n[work.feeds]\ninterval_hours = 6\n\
                    token = \"canary\"\nsecret_file = \"/f\"\nkeys = [\"a\"]\n";
        let settings = read(text).unwrap();
        let short: Vec<(&str, Value)> =
            settings.iter().map(|it| (it.key.as_str(), it.value.clone())).collect();
        assert_eq!(
            short,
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
        assert!(read("not toml").is_err() && read("").unwrap().is_empty());
    }
}
