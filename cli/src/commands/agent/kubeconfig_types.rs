//! Checks the types in a kubeconfig, because the YAML parser would read a value of a wrong type as unset.
//!
//! Source: `tools/clientcmd/api/v1/types.go` in client-go 0.34.

use kedge_catalogers::yaml::Yaml;
use std::collections::BTreeSet;

const NAMED_LISTS: [&str; 3] = ["clusters", "contexts", "users"];
const LISTS: [&str; 3] = ["args", "as-groups", "env"];
const MAPS: [&str; 2] = ["as-user-extra", "exec"];
const BOOLEANS: [&str; 2] = ["insecure-skip-tls-verify", "provideClusterInfo"];
const STRINGS: [&str; 12] = [
    "as",
    "as-uid",
    "certificate-authority",
    "certificate-authority-data",
    "client-certificate",
    "client-certificate-data",
    "client-key",
    "client-key-data",
    "proxy-url",
    "tls-server-name",
    "token",
    "tokenFile",
];

/// Accepts the booleans of YAML 1.1, as `kubectl` does.
pub(super) fn parse_boolean(text: &str) -> Option<bool> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "yes" | "y" | "on" => Some(true),
        "false" | "no" | "n" | "off" => Some(false),
        _ => None,
    }
}

pub(super) fn check(config: &Yaml<'_>) -> Result<(), String> {
    check_fields(config)?;

    for list in NAMED_LISTS {
        let items = config.get(list).map(Yaml::items).unwrap_or_default();
        check_unique(items.iter().filter_map(|item| item.field("name")))?;

        let sections = items.iter().filter_map(|item| item.get(list.trim_end_matches('s')));
        for section in sections {
            check_fields(section)?;
            section.get("exec").map_or(Ok(()), check_fields)?;
        }
    }
    Ok(())
}

fn check_unique<'a>(mut names: impl Iterator<Item = &'a str>) -> Result<(), String> {
    let mut seen = BTreeSet::new();
    let repeated = names.find(|name| !seen.insert(*name));
    repeated.map_or(Ok(()), |name| Err(format!("'{name}' is defined twice")))
}

fn check_fields(map: &Yaml<'_>) -> Result<(), String> {
    check_unique(map.entries().iter().map(|(key, _)| &**key))?;

    for (key, value) in map.entries().iter().filter(|(_, value)| *value != Yaml::Null) {
        let key = &**key;
        let expected = if LISTS.contains(&key) && !matches!(value, Yaml::List(_)) {
            "a list"
        } else if MAPS.contains(&key) && !matches!(value, Yaml::Map(_)) {
            "a map"
        } else if BOOLEANS.contains(&key) && value.text().and_then(parse_boolean).is_none() {
            "true or false"
        } else if STRINGS.contains(&key) && value.text().is_none() {
            "a string"
        } else {
            continue;
        };
        return Err(format!("'{key}' must be {expected}"));
    }
    Ok(())
}
