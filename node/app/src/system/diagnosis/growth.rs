//! Forecasts when an account or an application will reach a limit.

use super::{Finding, Level};
use crate::limits::{FORECAST_DAYS, GROWTH_DAYS};
use kedge_artifact::time::{DAY_MS, Timestamp};
use kedge_cluster::Handle;
use kedge_model::limits::{APPLICATION_VERSIONS_MAX, EXCEPTIONS_MAX, SOURCES_MAX};
use kedge_state::row::StateError;
use kedge_state::{account, application, exception, retention, source};

const CHECK: &str = "limits";

struct Limit {
    noun: &'static str,
    max: usize,
    /// The flag of the retention setting, and its value.
    retention: (&'static str, u32),
}

impl Limit {
    /// `created` has the creation time of each object.
    fn check(&self, owner: &str, created: Vec<Timestamp>, now: Timestamp) -> Option<Finding> {
        let Self { noun, max, retention: (flag, kept) } = *self;
        let (count, since) = (created.len(), now.plus_ms(-GROWTH_DAYS * DAY_MS));
        let recent = created.into_iter().filter(|at| *at > since).count();
        let room = max.saturating_sub(count);
        // With retention, new objects replace old ones, so their rate is not the growth.
        let days = (room as i64 * GROWTH_DAYS).checked_div(recent as i64).filter(|_| kept == 0);
        let (level, forecast) = match days.filter(|days| *days <= FORECAST_DAYS) {
            _ if room == 0 => (Level::Fail, ", so new ones are rejected".to_owned()),
            Some(0 | 1) => (Level::Warn, ", and will reach the limit in about a day".to_owned()),
            Some(days) => (Level::Warn, format!(", and will reach the limit in about {days} days")),
            None if room < max / 10 => (Level::Warn, String::new()),
            None => return None,
        };
        let advice = format!("delete old {noun}, or run: kedgectl lifecycle retention {flag} N");
        Some(Finding::new(
            level,
            CHECK,
            format!("{owner} has {count} of {max} {noun}{forecast}"),
            advice,
        ))
    }
}

/// Reads all sources, so it blocks.
pub(super) fn check(handle: &Handle, now: Timestamp) -> Result<Vec<Finding>, StateError> {
    let kept = handle.read(retention::settings)?;
    let limit = |noun, max, flag, kept| Limit { noun, max, retention: (flag, kept) };
    let sources =
        limit("sources", SOURCES_MAX as usize, "--source-revisions", kept.source_revisions);
    let exceptions = limit(
        "exceptions",
        EXCEPTIONS_MAX,
        "--expired-exception-days",
        kept.expired_exception_days,
    );
    let versions = limit(
        "versions",
        APPLICATION_VERSIONS_MAX,
        "--application-versions",
        kept.application_versions,
    );
    let mut findings = Vec::new();
    for account in handle.read(account::list)?.into_iter().map(|it| it.name) {
        let owner = format!("account {account}");
        let created = handle
            .read(|view| source::list(view, &account))?
            .iter()
            .map(|it| it.created_at)
            .collect();
        findings.extend(sources.check(&owner, created, now));
        let created = handle
            .read(|view| exception::list(view, &account))?
            .iter()
            .map(|it| it.created_at)
            .collect();
        findings.extend(exceptions.check(&owner, created, now));
        for one in handle.read(|view| application::list(view, &account))? {
            let all = handle.read(|view| application::versions(view, &account, &one.id))?;
            let owner = format!("application {} of {owner}", one.name);
            findings.extend(versions.check(
                &owner,
                all.iter().map(|it| it.created_at).collect(),
                now,
            ));
        }
    }
    if findings.is_empty() {
        findings.push(Finding::new(Level::Ok, CHECK, "no problems found", ""));
    }
    Ok(findings)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_forecast_extrapolates_recent_growth() {
        let now = Timestamp(100 * DAY_MS);
        for (old, recent, kept, expected) in [
            (100, 30, 0, None),
            (350, 60, 0, Some("410 of 500 versions, and will reach the limit in about 45 days")),
            (0, 200, 200, None),
            (460, 0, 0, Some("460 of 500 versions")),
            (500, 0, 0, Some("500 of 500 versions, so new ones are rejected")),
        ] {
            let limit = Limit { noun: "versions", max: 500, retention: ("--flag", kept) };
            let created = [vec![Timestamp(0); old], vec![now; recent]].concat();
            let message = limit.check("shop", created, now).map(|it| it.message);
            assert_eq!(message, expected.map(|it| format!("shop has {it}")));
        }
    }
}
