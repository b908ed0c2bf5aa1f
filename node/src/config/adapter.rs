//! Reads the environment variables of Anchore's Harbor adapter, so that a node can replace the
//! adapter without changes to its environment or to Harbor. `KEDGE_*` variables take precedence.
//! The variables for the adapter's caches and its connection to Anchore are ignored, because a node
//! needs neither.
//!
//! Names and defaults: <https://github.com/anchore/harbor-scanner-adapter#environment-variables>.

use super::{Config, ConfigError, LogFormat, error};
use crate::environment::{ADAPTER, ADAPTER_USER, Environment};

/// Minimum length of the key. Unlike password attempts, key attempts are not rate-limited.
const KEY_CHARS_MIN: usize = 16;

/// The variables that [`overlay`] reads, and those that a node does not need. The caches are omitted.
const KNOWN: [&str; 10] = [
    "LISTEN_ADDR",
    "LOG_LEVEL",
    "LOG_FORMAT",
    "TLS_CERT_FILE",
    "TLS_KEY_FILE",
    "FILTER_VENDOR_IGNORED",
    "REGISTRY_TLS_VERIFY",
    "APIKEY",
    "TLS_VERIFY",
    "FULL_VULN_DESCRIPTIONS",
];

pub(crate) fn is_unsupported(variable: &str) -> bool {
    let name = variable.strip_prefix(ADAPTER);
    name.is_some_and(|name| !KNOWN.contains(&name) && !name.contains("_CACHE_"))
}

/// Applies the variables on top of the file's settings.
pub(super) fn overlay(config: &mut Config, environment: &Environment) -> Result<(), ConfigError> {
    let get = |name: &str| {
        let name = format!("{ADAPTER}{name}");
        let value = environment.get(&name).map(|value| value.trim().to_owned());
        value.filter(|value| !value.is_empty()).map(|value| (name, value))
    };
    if let Some((_, address)) = get("LISTEN_ADDR") {
        // In Go, `:8080` means all addresses.
        config.listen =
            if address.starts_with(':') { format!("0.0.0.0{address}") } else { address };
    }
    if let Some((name, level)) = get("LOG_LEVEL") {
        config.log.filter = log_level(&level).ok_or_else(|| {
            error(name, format!("'{level}' is not a log level"), "for example: info")
        })?;
    }
    if let Some((_, format)) = get("LOG_FORMAT") {
        let is_json = format.eq_ignore_ascii_case("json");
        config.log.format = if is_json { LogFormat::Json } else { LogFormat::Text };
    }
    if let Some((_, file)) = get("TLS_CERT_FILE") {
        config.tls.certificate_file = file.into();
    }
    if let Some((_, file)) = get("TLS_KEY_FILE") {
        config.tls.key_file = file.into();
    }
    let harbor = &mut config.app.harbor;
    if let Some((name, value)) = get("FILTER_VENDOR_IGNORED") {
        harbor.hide_wont_fix = flag(&name, &value)?;
    }
    if let Some((name, value)) = get("REGISTRY_TLS_VERIFY") {
        harbor.insecure = !flag(&name, &value)?;
    }
    let Some((name, key)) = get("APIKEY") else { return Ok(()) };
    if key.chars().count() < KEY_CHARS_MIN {
        let what = format!("must have at least {KEY_CHARS_MIN} characters");
        return Err(error(name, what, "choose a longer key and update it in Harbor too"));
    }
    if let Some(user) = environment.get(ADAPTER_USER) {
        harbor.guest.clone_from(user);
    }
    if harbor.guest.is_empty() {
        let hint = format!("set {ADAPTER_USER} or app.harbor.guest");
        return Err(error(name, "no user is configured for this key", hint));
    }
    harbor.set_guest_key(&key);
    Ok(())
}

/// Maps a logrus level to a log filter.
fn log_level(level: &str) -> Option<String> {
    let level = match level.to_ascii_lowercase().as_str() {
        "panic" | "fatal" | "error" => "error",
        "warn" | "warning" => "warn",
        "info" => "info",
        "debug" => "debug",
        "trace" => "trace",
        _ => return None,
    };
    Some(level.to_owned())
}

fn flag(name: &str, value: &str) -> Result<bool, ConfigError> {
    match value.to_ascii_lowercase().as_str() {
        "true" | "y" | "yes" => Ok(true),
        "false" | "n" | "no" => Ok(false),
        _ => Err(error(name, "must be true or false", "")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{Flags, load};

    fn with(variables: &[(&str, &str)]) -> Result<Config, ConfigError> {
        let set = variables.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        load(&Flags::default(), &set.collect())
    }

    #[test]
    fn the_environment_of_the_adapter_is_understood() {
        // The environment of the adapter's Kubernetes example, plus a key.
        let variables = [
            ("SCANNER_ADAPTER_LISTEN_ADDR", ":8080"),
            ("SCANNER_ADAPTER_FILTER_VENDOR_IGNORED", "true"),
            ("SCANNER_ADAPTER_LOG_LEVEL", "debug"),
            ("SCANNER_ADAPTER_REGISTRY_TLS_VERIFY", "false"),
            ("SCANNER_ADAPTER_REPORT_CACHE_TTL", "180"),
            ("SCANNER_ADAPTER_APIKEY", "a secret of Harbor"),
            ("ANCHORE_USERNAME", "harbor"),
        ];
        let config = with(&variables).unwrap();
        assert_eq!((config.listen.as_str(), config.log.filter.as_str()), ("0.0.0.0:8080", "debug"));
        let harbor = &config.app.harbor;
        assert!(harbor.hide_wont_fix && harbor.insecure);
        assert_eq!(harbor.guest, "harbor");
        assert!(harbor.is_guest_key("a secret of Harbor") && !harbor.is_guest_key(""));
        assert!(!config.to_toml().unwrap().contains("guest_key"), "it is no setting of the file");
        let ours = [&variables[..], &[("KEDGE_LISTEN", "127.0.0.1:1")]].concat();
        assert_eq!(with(&ours).unwrap().listen, "127.0.0.1:1");
    }

    #[test]
    fn invalid_values_are_rejected() {
        let key = ("SCANNER_ADAPTER_APIKEY", "a secret of Harbor");
        assert!(with(&[key]).unwrap_err().hint.contains("ANCHORE_USERNAME"));
        let short =
            with(&[("SCANNER_ADAPTER_APIKEY", "apikey123"), ("ANCHORE_USERNAME", "harbor")]);
        assert!(short.unwrap_err().what.contains("at least 16 characters"));
        let strange = with(&[("SCANNER_ADAPTER_REGISTRY_TLS_VERIFY", "maybe")]).unwrap_err();
        assert_eq!(strange.place, "SCANNER_ADAPTER_REGISTRY_TLS_VERIFY");
        // A username without a key grants no access.
        let named = with(&[("ANCHORE_USERNAME", "harbor")]).unwrap().app.harbor;
        assert_eq!(named.guest, "");
    }
}
