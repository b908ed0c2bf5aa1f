//! Resolves each driver's effective settings. Settings made at run time by an administrator
//! override the configuration file, which overrides the driver's defaults.

use crate::options::FeedOptions;
use crate::runtime::fault::Fault;
use crate::runtime::pinned::Priority;
use crate::runtime::shared::Shared;
use kedge_artifact::time::Timestamp;
use kedge_feeds::{SOURCES, Source};
use kedge_fetch::schedule::{Schedule, retry};
use kedge_fetch::{Connection, Location, Token};
use kedge_model::command::PutDriver;
use kedge_model::feed::{Driver, DriverReport, DriverSettings};
use kedge_model::tokens::AccountName;
use kedge_state::{account, driver};
use std::collections::BTreeMap;
use std::path::Path;

/// A change to a driver's settings. `None` leaves a setting unchanged; an empty string or 0 reverts
/// it to the configuration file.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct DriverUpdate {
    /// Clear all existing overrides first.
    pub reset: bool,
    /// Whether the feed is fetched and used.
    pub enabled: Option<bool>,
    pub schedule: Option<String>,
    /// URL that replaces the upstream.
    pub base_url: Option<String>,
    /// Proxy for requests to the source.
    pub proxy: Option<String>,
    /// Additional trusted CA certificates, in PEM format.
    pub ca_pem: Option<String>,
    /// Download rate limit.
    pub bytes_per_second: Option<u64>,
    /// Token for the source.
    pub token: Option<String>,
    /// Apply only if the settings currently have this version; 0 means that there are none.
    pub expect: Option<u64>,
}

/// A driver's effective settings, for display. URLs have no credentials.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FeedDriver {
    pub name: String,
    pub description: String,
    /// SPDX ID of the data's license.
    pub license: String,
    /// The effective source URL.
    pub base_url: String,
    pub enabled: bool,
    /// `None` if the feed is only fetched on request.
    pub schedule: Option<String>,
    /// Proxy for requests to the source.
    pub proxy: Option<String>,
    /// Whether additional CA certificates are configured.
    pub has_ca: bool,
    /// Download rate limit.
    pub bytes_per_second: Option<u64>,
    /// Whether a token is configured.
    pub has_token: bool,
    /// Version of the administrator's overrides; 0 if there are none.
    pub version: u64,
}

/// A driver with its effective settings.
pub(crate) struct DriverConfig {
    pub(crate) source: &'static Source,
    pub(crate) enabled: bool,
    pub(crate) schedule: Option<Schedule>,
    pub(crate) settings: DriverSettings,
    version: u64,
}

/// Returns the effective settings of all drivers, in the order of `SOURCES`.
pub(crate) fn driver_configs(options: &FeedOptions, set: &[Driver]) -> Vec<DriverConfig> {
    let config = |source: &'static Source| {
        let known = set.iter().find(|driver| driver.name == source.name);
        let settings = known.map(|driver| driver.settings.clone()).unwrap_or_default();
        let off = options.disabled.iter().any(|name| name == source.name);
        // A stored schedule was valid when it was accepted, so parsing fails only if a newer
        // version wrote the schedule.
        let own = settings.schedule.as_ref().and_then(|text| text.parse().ok());
        let minutes = (options.interval_hours.saturating_mul(60)).max(source.interval_minutes);
        let default = (options.interval_hours > 0).then_some(Schedule::Every { minutes });
        DriverConfig {
            source,
            enabled: settings.enabled.unwrap_or(source.default_enabled && !off),
            schedule: own.or(default),
            settings,
            version: known.map_or(0, |driver| driver.version),
        }
    };
    SOURCES.iter().map(config).collect()
}

impl DriverConfig {
    /// Returns the settings for display. `options` are the options for a sync.
    pub(crate) fn describe(&self, options: &kedge_fetch::Options) -> FeedDriver {
        let settings = &self.settings;
        let proxy = settings.proxy.as_ref().and_then(|text| text.parse::<Location>().ok());
        FeedDriver {
            name: self.source.name.to_owned(),
            description: self.source.description.to_owned(),
            license: self.source.license.to_owned(),
            base_url: options.base(self.source).to_string(),
            enabled: self.enabled,
            schedule: self.schedule.as_ref().map(ToString::to_string),
            proxy: proxy.map(|proxy| proxy.to_string()),
            has_ca: settings.ca_pem.is_some(),
            bytes_per_second: settings.bytes_per_second,
            has_token: !settings.sealed_token.is_empty(),
            version: self.version,
        }
    }

    /// Returns true if a sync has work to do for this driver at `now`.
    pub(crate) fn is_due(
        &self,
        cluster: &str,
        report: Option<&DriverReport>,
        now: Timestamp,
    ) -> bool {
        if !self.enabled {
            // A disabled driver whose data is still active needs a new generation without it.
            return report.is_some_and(|report| report.record_count > 0);
        }
        let Some(schedule) = &self.schedule else { return false };
        let Some((report, last)) = report.and_then(|report| Some((report, report.last_attempt?)))
        else {
            return true;
        };
        let name = self.source.name;
        // An attempt in the future was recorded by a wrong clock.
        last > now
            || match report.failure_count {
                0 => schedule.next(cluster, name, last) <= now,
                failures => retry((cluster, name), failures, last, report.not_before) <= now,
            }
    }
}

/// Returns the names of the drivers that are due at `now`.
pub(crate) fn due(
    driver_configs: &[DriverConfig],
    reports: &[DriverReport],
    cluster: &str,
    now: Timestamp,
) -> Vec<String> {
    let is_due = |config: &&DriverConfig| {
        let report = reports.iter().find(|report| report.name == config.source.name);
        config.is_due(cluster, report, now)
    };
    driver_configs.iter().filter(is_due).map(|config| config.source.name.to_owned()).collect()
}

fn vault_context(driver: &str) -> String {
    format!("feed\0{driver}")
}

fn refused(what: impl Into<String>) -> Fault {
    Fault::permanent("invalid", 400, what)
}

/// Looks up a driver by name.
pub(crate) fn named(name: &str) -> Result<&'static Source, Fault> {
    Source::named(name).ok_or_else(|| {
        let known: Vec<&str> = SOURCES.iter().map(|source| source.name).collect();
        let text = format!("unknown feed driver '{name}'; available drivers: {}", known.join(", "));
        Fault::permanent("feed_driver_not_found", 404, text)
    })
}

/// Validates a driver update and builds its command. The token is encrypted.
pub(crate) fn command(
    shared: &Shared,
    name: &str,
    update: DriverUpdate,
) -> Result<PutDriver, Fault> {
    named(name)?;
    check(&update)?;
    let known = shared.handle.read(|view| driver::driver(view, name))?;
    let version = known.as_ref().map_or(0, |known| known.version);
    let known = known.map(|known| known.settings).filter(|_| !update.reset).unwrap_or_default();
    let sealed_token = match update.token.as_deref() {
        None => known.sealed_token,
        Some("") => Vec::new(),
        Some(token) => {
            let (admin, key) = admin_key(shared)?;
            let sealed = shared.vault.seal(&admin, &key, &vault_context(name), token.as_bytes());
            sealed.map_err(|error| Fault::permanent("vault", 500, error.to_string()))?
        }
    };
    let text = |new: Option<String>, old: Option<String>| match new {
        None => old,
        Some(new) => Some(new).filter(|new| !new.is_empty()),
    };
    let settings = DriverSettings {
        enabled: update.enabled.or(known.enabled),
        schedule: text(update.schedule, known.schedule),
        base_url: text(update.base_url, known.base_url),
        proxy: text(update.proxy, known.proxy),
        ca_pem: text(update.ca_pem, known.ca_pem),
        bytes_per_second: update.bytes_per_second.or(known.bytes_per_second).filter(|n| *n > 0),
        sealed_token,
    };
    // The write must fail if the settings changed after they were read.
    let expect = Some(update.expect.unwrap_or(version));
    Ok(PutDriver { name: name.to_owned(), settings, expect })
}

fn check(update: &DriverUpdate) -> Result<(), Fault> {
    let given = |text: &Option<String>| text.clone().filter(|text| !text.is_empty());
    if let Some(Err(error)) = given(&update.schedule).map(|text| text.parse::<Schedule>()) {
        return Err(refused(format!("invalid schedule: {error}")));
    }
    for (field, text) in [("base_url", &update.base_url), ("proxy", &update.proxy)] {
        match given(text).map(|text| text.parse::<Location>()) {
            None | Some(Ok(Location::Web(_))) => {}
            // API users must not be able to read the node's disk.
            Some(Ok(Location::Directory(_))) => {
                let text = "must be a URL; a directory can only be set in the configuration file";
                return Err(refused(format!("{field} {text}")));
            }
            Some(Err(error)) => return Err(refused(format!("{field}: {error}"))),
        }
    }
    if given(&update.ca_pem).is_some_and(|pem| !pem.contains("-----BEGIN CERTIFICATE-----")) {
        return Err(refused("ca_pem contains no PEM certificate"));
    }
    Ok(())
}

fn admin_key(shared: &Shared) -> Result<(AccountName, Vec<u8>), Fault> {
    let admin = AccountName::from(AccountName::ADMIN);
    let account = shared.handle.read(|view| account::get(view, &admin))?;
    let account = account
        .ok_or_else(|| Fault::permanent("internal", 500, "the admin account does not exist"))?;
    Ok((admin, account.data_key))
}

/// Decrypts the drivers' tokens for one sync.
pub(crate) fn tokens(
    shared: &Shared,
    driver_configs: &[DriverConfig],
) -> Result<BTreeMap<String, Token>, Fault> {
    let mut tokens = BTreeMap::new();
    for config in driver_configs
        .iter()
        .filter(|config| config.enabled && !config.settings.sealed_token.is_empty())
    {
        let (name, (admin, key)) = (config.source.name, admin_key(shared)?);
        let sealed = &config.settings.sealed_token;
        let opened =
            shared.vault.open(&admin, &key, &vault_context(name), sealed).map_err(|error| {
                let text = format!("failed to decrypt the token of feed driver {name}: {error}");
                Fault::permanent("credential_unreadable", 500, text)
            })?;
        let text = opened.expose_text().unwrap_or_default().to_owned();
        tokens.insert(name.to_owned(), Token::new(text));
    }
    Ok(tokens)
}

/// Builds the `kedge-fetch` options for a sync; listings pass no tokens. This is the only place
/// that configures `kedge-fetch`.
pub(crate) fn fetch_options(
    driver_configs: &[DriverConfig],
    file: &super::FeedLocations,
    output: &Path,
    now: Timestamp,
    tokens: &BTreeMap<String, Token>,
) -> kedge_fetch::Options {
    let mut options = kedge_fetch::Options::new(file.raw.clone(), output.to_owned(), now);
    options.mirror.clone_from(&file.mirror);
    options.bases.clone_from(&file.bases);
    options.spawn_parser =
        |work| kedge_task::on_blocking_thread(Box::new(|| Priority::Background.run(work)));

    for config in driver_configs {
        let (name, settings) = (config.source.name.to_owned(), &config.settings);
        if let Some(Ok(base)) = settings.base_url.as_ref().map(|text| text.parse()) {
            options.bases.insert(name.clone(), base);
        }
        let connection = Connection {
            proxy: settings.proxy.clone(),
            extra_roots_pem: settings.ca_pem.clone().unwrap_or_default().into_bytes(),
            bytes_per_second: settings.bytes_per_second,
            token: tokens.get(&name).cloned(),
        };
        if connection != Connection::default() {
            options.connections.insert(name.clone(), connection);
        }
        let side = if config.enabled { &mut options.enabled } else { &mut options.disabled };
        side.insert(name);
    }
    options
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(name: &str, settings: DriverSettings) -> Driver {
        Driver { name: name.into(), settings, version: 7, last_updated: Timestamp(0) }
    }

    fn due_at(
        driver_configs: &[DriverConfig],
        reports: &[DriverReport],
        minutes: i64,
    ) -> Vec<String> {
        due(driver_configs, reports, "c", Timestamp(minutes * 60_000))
    }

    #[test]
    fn overrides_take_precedence_over_the_file_and_the_file_over_defaults() {
        let options =
            FeedOptions { disabled: vec!["osv".into(), "kev".into()], ..Default::default() };
        let on = DriverSettings { enabled: Some(true), ..DriverSettings::default() };
        let daily = DriverSettings { schedule: Some("1d".into()), ..DriverSettings::default() };
        let ways = driver_configs(&options, &[set("osv", on), set("debian", daily)]);
        let config = |name: &str| ways.iter().find(|config| config.source.name == name).unwrap();
        assert!(config("osv").enabled && !config("kev").enabled && config("debian").enabled);
        assert_eq!(config("debian").schedule.as_ref().unwrap().to_string(), "1d");
        assert_eq!(config("osv").schedule.as_ref().unwrap().to_string(), "6h", "as the file says");
        assert_eq!(config("epss").schedule.as_ref().unwrap().to_string(), "1d", "it changes daily");
    }

    #[test]
    fn each_driver_is_due_at_its_own_time() {
        let hourly = DriverSettings { schedule: Some("1h".into()), ..DriverSettings::default() };
        let options = FeedOptions { interval_hours: 0, ..FeedOptions::default() };
        let ways = driver_configs(&options, &[set("osv", hourly)]);
        assert_eq!(due_at(&ways, &[], 600), ["osv"], "the others wait for a request");
        let report = |failure_count, record_count| DriverReport {
            name: "osv".into(),
            last_attempt: Some(Timestamp(600 * 60_000)),
            failure_count,
            record_count,
            ..DriverReport::default()
        };
        assert!(due_at(&ways, &[report(0, 1)], 600).is_empty());
        assert_eq!(due_at(&ways, &[report(0, 1)], 661), ["osv"]);
        assert_eq!(due_at(&ways, &[report(1, 1)], 607), ["osv"], "a failure is tried again soon");
        assert!(due_at(&ways, &[report(1, 1)], 604).is_empty(), "but not at once");
        let asked = DriverReport { not_before: Some(Timestamp(900 * 60_000)), ..report(1, 1) };
        assert!(
            due_at(&ways, std::slice::from_ref(&asked), 800).is_empty(),
            "the source said when"
        );
        assert_eq!(due_at(&ways, &[asked], 901), ["osv"]);

        let off = DriverSettings { enabled: Some(false), ..DriverSettings::default() };
        let ways = super::driver_configs(&options, &[set("osv", off)]);
        assert_eq!(due_at(&ways, &[report(0, 5)], 601), ["osv"], "its data is to be left out");
        assert!(due_at(&ways, &[report(0, 0)], 601).is_empty());
    }
}
