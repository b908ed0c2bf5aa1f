//! A local database that scans fill with only the data that they need. It records when each feed was
//! last checked for each scope, so that a scan with fresh data makes no request.

use crate::limits::{ON_DEMAND_INTERVAL_MS, ON_DEMAND_RETRY_MS};
use crate::options::Options;
use crate::outcome::{DriverState, SyncOutcome};
use kedge_artifact::advisory::Scope;
use kedge_artifact::time::Timestamp;
use kedge_feeds::dataset::Manifest;
use kedge_feeds::source::Format;
use kedge_feeds::{SOURCES, Source};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// When feeds are due again.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OnDemand {
    /// By `FEED SCOPE`, or by `FEED` for the tables that every scan uses.
    due: BTreeMap<String, Timestamp>,
}

fn interval_ms(source: &Source) -> i64 {
    (i64::from(source.interval_minutes) * 60_000).max(ON_DEMAND_INTERVAL_MS)
}

fn keys(source: &Source, scopes: &BTreeSet<Scope>) -> Vec<String> {
    if source.is_table() {
        return vec![source.name.to_owned()];
    }
    let used = scopes.iter().filter(|scope| source.is_used_for("", scope));
    used.map(|scope| format!("{} {}", source.name, scope.label())).collect()
}

const fn can_cause_gap(source: &Source) -> bool {
    source.is_table() || matches!(source.format, Format::NvdOverrides)
}

fn has_feed(manifest: Option<&Manifest>, name: &str) -> bool {
    manifest.is_some_and(|manifest| manifest.drivers.iter().any(|driver| driver.name == name))
}

impl OnDemand {
    /// Restricts `options` to the feeds of `scopes` that are missing or stale. Returns false if
    /// there are none. NVD is deferred unless `scopes` contains [`Scope::Cpe`] or the database
    /// already has NVD's data.
    pub fn select(
        &self,
        options: &mut Options,
        mut scopes: BTreeSet<Scope>,
        current: Option<&Manifest>,
    ) -> bool {
        if has_feed(current, "nvd") {
            scopes.insert(Scope::Cpe);
        }
        let now = options.now;
        let is_due = |source: &&Source| {
            let is_fresh = |key: &String| {
                // A time too far in the future was recorded with a wrong clock.
                let left = self.due.get(key).filter(|_| current.is_some()).map(|due| due.0 - now.0);
                left.is_some_and(|left| (1..=interval_ms(source)).contains(&left))
            };
            (source.default_enabled || has_feed(current, source.name))
                && !keys(source, &scopes).iter().all(is_fresh)
        };
        options.drivers = SOURCES.iter().filter(is_due).map(|it| it.name.to_owned()).collect();
        if current.is_none() {
            options.deferred.insert("nvd".to_owned());
        }
        options.scopes = Some(scopes);
        !options.drivers.is_empty()
    }

    /// Records the result of a sync with the options of [`OnDemand::select`].
    pub fn record(&mut self, options: &Options, outcome: &SyncOutcome) {
        let scopes = options.scopes.clone().unwrap_or_default();
        for result in &outcome.drivers {
            let Some(source) = Source::named(result.driver) else { continue };
            let is_lacking = |scope: &Scope| {
                source.is_required_for("", scope)
                    && outcome.dataset.as_ref().map_or(result.records == 0, |dataset| {
                        !dataset.coverage_all().contains_key(scope)
                    })
            };
            let wait_ms = match result.state {
                DriverState::Updated | DriverState::Unchanged => interval_ms(source),
                DriverState::Failed { .. } if scopes.iter().any(is_lacking) => 0,
                DriverState::Failed { .. } if result.records == 0 && can_cause_gap(source) => 0,
                // Scans can produce a result without this feed, so they should not each wait for a
                // broken upstream.
                DriverState::Failed { .. } | DriverState::Absent { .. } => ON_DEMAND_RETRY_MS,
                DriverState::NotRequested | DriverState::Disabled => continue,
            };
            let due = options.now.plus_ms(wait_ms);
            self.due.extend(keys(source, &scopes).into_iter().map(|key| (key, due)));
        }
    }
}
