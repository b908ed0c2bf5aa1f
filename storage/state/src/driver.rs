//! Feed drivers: their settings and their latest sync results.

use crate::apply::{Result, Work, cut, reject};
use crate::row::{self, StateError, at};
use crate::{event, feed};
use kedge_model::command::{PutDriver, Response};
use kedge_model::event::EventLevel;
use kedge_model::feed::{Driver, DriverReport, DriverSettings, DriverStatus};
use kedge_model::limits::{
    DRIVER_ADDRESS_BYTES_MAX, DRIVER_CA_BYTES_MAX, DRIVERS_MAX, ERROR_BYTES_MAX, SEALED_BYTES_MAX,
};
use kedge_model::message;
use kedge_model::rejection::RejectionCode;
use kedge_model::tokens::AccountName;
use kedge_storage::kv::View;

type Read<T> = std::result::Result<T, StateError>;

pub(crate) fn put(work: &mut Work<'_, '_>, command: &PutDriver) -> Result<Response> {
    let admin = AccountName::from(AccountName::ADMIN);
    check(&command.name, &command.settings)?;
    let known = row::get::<Driver>(&work.txn, at::driver(&command.name))?;
    let version = known.as_ref().map_or(0, |known| known.version);
    if command.expect.is_some_and(|expected| expected != version) {
        return reject(RejectionCode::VersionConflict, message::driver_changed(&command.name));
    }
    if known.is_none() && row::keys(&work.txn, &at::drivers(), DRIVERS_MAX)?.len() >= DRIVERS_MAX {
        return reject(RejectionCode::Limit, message::too_many_drivers(&DRIVERS_MAX));
    }
    let mut driver = Driver {
        name: command.name.clone(),
        settings: command.settings.clone(),
        version: work.index,
        last_updated: work.at(),
    };
    row::put(&mut work.txn, at::driver(&driver.name), &driver)?;
    let draft = event::Draft {
        kind: "system.feeds.driver.updated",
        level: EventLevel::Info,
        resource: ("feeds", &driver.name),
        message: message::driver_updated(),
        details: Vec::new(),
        service: "policy_engine",
    };
    event::record_for(work, &admin, draft)?;
    // Responses are stored for a day, so omit the token to avoid a second copy.
    driver.settings.sealed_token = Vec::new();
    Ok(Response::Driver(Box::new(driver)))
}

fn check(name: &str, settings: &DriverSettings) -> Result<()> {
    let DriverSettings { enabled: _, schedule, base_url, proxy, ca_pem, .. } = settings;
    let addresses = [schedule, base_url, proxy].into_iter().flatten().map(String::as_str);
    if addresses.chain([name]).any(|text| text.len() > DRIVER_ADDRESS_BYTES_MAX) || name.is_empty()
    {
        return reject(
            RejectionCode::Limit,
            message::driver_text_too_long(&DRIVER_ADDRESS_BYTES_MAX),
        );
    }
    if ca_pem.as_ref().is_some_and(|pem| pem.len() > DRIVER_CA_BYTES_MAX)
        || settings.sealed_token.len() > SEALED_BYTES_MAX / 2
    {
        return reject(
            RejectionCode::Limit,
            message::driver_credentials_too_long(&DRIVER_CA_BYTES_MAX),
        );
    }
    Ok(())
}

/// Stores the results of the drivers that a sync tried. The proposer reports only this attempt;
/// values that depend on the previous attempt are computed here.
pub(crate) fn report(work: &mut Work<'_, '_>, reports: &[DriverReport]) -> Result<()> {
    if reports.len() > DRIVERS_MAX {
        return reject(RejectionCode::Limit, message::driver_batch_too_large(&DRIVERS_MAX));
    }
    let known = self::reports(&work.txn)?;
    for incoming in reports {
        let before = known.iter().find(|before| before.name == incoming.name);
        let mut report = incoming.clone();
        report.error = cut(&incoming.error, ERROR_BYTES_MAX);
        report.record_change = change(before, incoming.record_count);
        if !report.error.is_empty() {
            report.failure_count = before.map_or(0, |before| before.failure_count) + 1;
            report.last_success =
                incoming.last_success.or(before.and_then(|before| before.last_success));
        }
        row::put(&mut work.txn, at::driver_report(&report.name), &report)?;
    }
    Ok(())
}

/// Returns the change in the record count. If the count is the same, the previous change is kept.
fn change(before: Option<&DriverReport>, record_count: u64) -> i64 {
    let Some(before) = before else { return i64::try_from(record_count).unwrap_or(i64::MAX) };
    let signed = |count: u64| i64::try_from(count).unwrap_or(i64::MAX);
    match signed(record_count) - signed(before.record_count) {
        0 => before.record_change,
        change => change,
    }
}

/// Stores the driver statuses of an imported generation. An import does not count as a sync
/// attempt.
pub(crate) fn imported(work: &mut Work<'_, '_>, drivers: &[DriverStatus]) -> Result<()> {
    let known = reports(&work.txn)?;
    for status in drivers.iter().take(DRIVERS_MAX) {
        let before = known.iter().find(|before| before.name == status.name);
        let report = DriverReport {
            name: status.name.clone(),
            record_count: status.record_count,
            record_change: change(before, status.record_count),
            last_attempt: before.and_then(|before| before.last_attempt),
            last_success: status.last_success,
            received_bytes: 0,
            failure_count: 0,
            not_before: None,
            error: String::new(),
        };
        row::put(&mut work.txn, at::driver_report(&report.name), &report)?;
    }
    Ok(())
}

/// Returns the configured driver settings, sorted by name.
pub fn drivers(view: &dyn View) -> Read<Vec<Driver>> {
    row::all(view, &at::drivers())
}

/// Returns the configured settings of one driver.
pub fn driver(view: &dyn View, name: &str) -> Read<Option<Driver>> {
    row::get(view, at::driver(name))
}

/// Returns each driver's latest sync result, sorted by name.
pub fn reports(view: &dyn View) -> Read<Vec<DriverReport>> {
    let mut reports: Vec<DriverReport> = row::all(view, &at::driver_reports())?;
    // Statuses from before the cluster had a version.
    for status in feed::state(view)?.drivers {
        if !reports.iter().any(|report| report.name == status.name) {
            reports.push(DriverReport {
                name: status.name,
                record_count: status.record_count,
                last_success: status.last_success,
                error: status.error,
                ..DriverReport::default()
            });
        }
    }
    reports.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(reports)
}
